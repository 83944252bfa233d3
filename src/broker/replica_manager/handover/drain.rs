//! Prepares for a stop in which no follower stays to take over, as when the whole cluster stops.
//!
//! Any replica may come back first and lead, so only committed records are safe. A draining broker answers `acks=1` like
//! `acks=all`, and says when the records that it has acknowledged earlier are committed.

use crate::broker::replica_manager::ReplicaManager;
use crate::planted::Flaw;
use crate::types::{Millis, Offset};

/// A drain ends by itself, because the stop may never come.
const DRAIN_MS: Millis = 90_000;

impl ReplicaManager {
    pub(crate) fn drain(&mut self, now: Millis) {
        if !Flaw::DrainSkipped.is_planted() {
            self.handovers.drains_until = Some(now + DRAIN_MS);
        }
    }

    #[inline]
    pub(crate) fn is_draining(&self, now: Millis) -> bool {
        self.handovers.drains_until.is_some_and(|until| now < until)
    }

    /// The acknowledged records that are not committed, in the partitions that another replica could come to lead.
    pub(crate) fn undrained_records(&self) -> Offset {
        let leaders = self.replicas.led().iter().filter_map(|log| self.replicas.hosted(*log)?.leader().ok());
        let undrained = leaders.filter(|leader| leader.has_followers() && !Flaw::DrainSkipped.is_planted());
        undrained.map(|leader| leader.uncommitted_acknowledged()).sum()
    }
}
