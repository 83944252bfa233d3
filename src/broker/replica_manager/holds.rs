//! Keeps the records that a restore to the last restore point needs. It aborts later transactions, so compaction must
//! not have dropped values in their favour, and Kafka Streams reads its repartition topics again.

use super::{HostedPartition, ReplicaManager};
use crate::types::{Epoch, LogId, Millis, Offset};

/// The holds end if no restore point completes for this long, so that an outage of the store does not fill the disk.
const HOLD_MS_MAX: Millis = 3_600_000;
const REPARTITION_SUFFIX: &str = "-repartition";

#[derive(Clone, Copy, Debug, Default)]
struct Limits {
    /// The last stable offset.
    compaction: Offset,
    /// What DeleteRecords had asked for.
    deletion: Offset,
}

#[derive(Debug, Default)]
pub(crate) struct PointHolds {
    /// The leader epoch of the latest restore point.
    epoch: Option<Epoch>,
    expires_at: Option<Millis>,
    requested_start: Offset,
    /// At the latest restore point, and at the latest complete one.
    latest: Limits,
    complete: Limits,
}

impl HostedPartition {
    /// Whether this is the leader of a compacted log in which a restore may abort transactions.
    fn may_roll_back(&self) -> bool {
        self.settings.compact
            && self.remote.settings.is_backed_up
            && self.leader().is_ok_and(|leader| {
                leader.producers().iter().any(|one| one.coordinator_epoch >= 0 || one.txn_first_offset.is_some())
            })
    }

    /// The offset below which retention and compaction may work.
    pub(super) fn cleanable_end(&self, now: Millis) -> Offset {
        let holds = &self.remote.holds;
        let is_held = holds.expires_at.is_some_and(|at| now < at) && self.may_roll_back();
        self.known_high_watermark().min(if is_held { holds.latest.compaction } else { Offset::MAX })
    }

    /// How far the log may be compacted when it replaces its backup. Followers compact freely, so a new leader must
    /// complete a point of its own first.
    pub(crate) fn rewrite_limit(&self) -> Option<Offset> {
        self.may_roll_back().then_some(self.remote.holds.complete.compaction)
    }
}

impl ReplicaManager {
    pub(crate) fn hold_for_point(&mut self, now: Millis, log: LogId) {
        let Some(hosted) = self.hosted_mut(log) else { return };
        let Ok((epoch, compaction)) = hosted.leader().map(|leader| (leader.epoch, leader.last_stable_offset())) else {
            return;
        };
        let holds = &mut hosted.remote.holds;
        holds.latest = Limits { compaction, deletion: holds.requested_start };
        if holds.epoch.replace(epoch) != Some(epoch) {
            holds.expires_at = Some(now + HOLD_MS_MAX);
        }
    }

    pub(crate) fn on_point_complete(&mut self, now: Millis, log: LogId) {
        if let Some(holds) = self.hosted_mut(log).map(|hosted| &mut hosted.remote.holds) {
            (holds.complete, holds.expires_at) = (holds.latest, Some(now + HOLD_MS_MAX));
        }
    }

    /// The log start offset that DeleteRecords may set in place of `start`. Kafka Streams repeats its request.
    pub(crate) fn limit_deletion(&mut self, now: Millis, log: LogId, start: Offset) -> Offset {
        let hosted = self.hosted_mut(log).filter(|hosted| hosted.remote.settings.is_backed_up);
        let Some(hosted) = hosted.filter(|hosted| hosted.name.topic.ends_with(REPARTITION_SUFFIX)) else {
            return start;
        };
        let log_start = hosted.leader().map_or(0, |leader| leader.log_start());
        let holds = &mut hosted.remote.holds;
        holds.requested_start = start;
        let is_held = now < *holds.expires_at.get_or_insert(now + HOLD_MS_MAX);
        if is_held { start.min(holds.complete.deletion.max(log_start)) } else { start }
    }
}
