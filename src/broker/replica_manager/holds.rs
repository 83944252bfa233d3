//! Keeps the records that a restore to the last restore point needs. It aborts later transactions, so compaction must
//! not have dropped values in their favour, and Kafka Streams reads its repartition topics again.

use super::{HostedPartition, ReplicaManager};
use crate::types::{LogId, Millis, Offset};

/// The holds end if no restore point completes for this long, so that an outage of the store does not fill the disk.
const HOLD_MS_MAX: Millis = 3_600_000;
const REPARTITION_SUFFIX: &str = "-repartition";

#[derive(Clone, Copy, Debug, Default)]
struct Limits {
    /// The last stable offset, if the log is compacted and has transactions.
    compaction: Option<Offset>,
    /// What DeleteRecords had asked for.
    deletion: Offset,
}

#[derive(Debug, Default)]
pub(crate) struct PointHolds {
    expires_at: Option<Millis>,
    requested_start: Offset,
    /// At the latest restore point, and at the latest complete one.
    latest: Limits,
    complete: Limits,
}

impl PointHolds {
    fn compaction_limit(&self, now: Millis) -> Option<Offset> {
        self.latest.compaction.filter(|_| self.expires_at.is_some_and(|at| now < at))
    }

    /// How far the log may be compacted when it replaces its backup.
    pub fn rewrite_limit(&self, now: Millis) -> Option<Offset> {
        self.compaction_limit(now).map(|_| self.complete.compaction.unwrap_or(0))
    }
}

impl HostedPartition {
    /// The offset below which retention and compaction may work.
    pub(super) fn cleanable_end(&self, now: Millis) -> Offset {
        let limit = self.remote.holds.compaction_limit(now).filter(|_| self.leader().is_ok());
        self.known_high_watermark().min(limit.unwrap_or(Offset::MAX))
    }
}

impl ReplicaManager {
    pub(crate) fn hold_for_point(&mut self, now: Millis, log: LogId) {
        let Some(hosted) = self.hosted_mut(log) else { return };
        let leader = hosted.leader().ok().filter(|leader| {
            let mut producers = leader.producers().iter();
            hosted.settings.compact
                && hosted.remote.settings.is_backed_up
                && producers.any(|one| one.coordinator_epoch >= 0 || one.txn_first_offset.is_some())
        });
        let compaction = leader.map(|leader| leader.last_stable_offset());
        let holds = &mut hosted.remote.holds;
        holds.latest = Limits { compaction, deletion: holds.requested_start };
        holds.expires_at.get_or_insert(now + HOLD_MS_MAX);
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
