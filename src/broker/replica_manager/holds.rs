//! Keeps the records that a restore to the last restore point needs. It aborts later transactions, so compaction must
//! not have dropped values in their favour, and Kafka Streams reads its repartition topics again.

use super::{HostedReplica, Replicas};
use crate::broker::context::NodeState;
use kq_base::types::{LogId, Millis, Offset};
use kq_log::removal::CommittedLog;
use kq_remote::RewriteLimit;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

/// Deletions wait for a complete restore point for at most this long, and not at all on a disk that is short of space.
const DELETION_HOLD_MS_MAX: Millis = 3_600_000;
/// Compaction waits for twice the backup's maximum age after a point has begun, and at least this long. On a disk that
/// is short of space, it waits only this long.
const COMPACTION_HOLD_MS_MIN: Millis = 10_000;
const FREE_PERCENT_MIN: u64 = 15;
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
    /// When the latest restore point began, and for how long it holds compaction.
    began: Option<(Millis, Millis)>,
    /// Compaction has been allowed beyond the latest point. That is noticed when a cleanup is requested.
    /// A `Cell` would take `Sync` from [`HostedReplica`].
    is_released: AtomicBool,
    deletion_until: Option<Millis>,
    requested_start: Offset,
    /// At the latest restore point, and at the latest complete one.
    latest: Limits,
    complete: Option<Limits>,
}

impl HostedReplica {
    /// Whether this is the leader of a compacted log in which a restore may abort transactions.
    fn may_roll_back(&self) -> bool {
        self.settings.compact
            && self.remote.settings.is_backed_up
            && self.leader().is_ok_and(|leader| {
                leader.producers().iter().any(|one| one.coordinator_epoch >= 0 || one.txn_first_offset.is_some())
            })
    }

    /// The offset below which retention and compaction may work.
    pub(super) fn cleanable_end(&self, state: &NodeState) -> Offset {
        let end = self.durable_high_watermark();
        let holds = &self.remote.holds;
        let Some((at, hold_ms)) = holds.began else { return end };
        if holds.is_released.load(Relaxed) || !self.may_roll_back() {
            return end;
        }
        let hold_ms = if self.is_short_of_space(state) { COMPACTION_HOLD_MS_MIN } else { hold_ms };
        holds.is_released.store(state.now - at >= hold_ms, Relaxed);
        if holds.is_released.load(Relaxed) { end } else { end.min(holds.latest.compaction) }
    }

    /// Whether compaction may have removed values that the latest restore point needs.
    pub(crate) fn has_lost_hold(&self) -> bool {
        self.remote.holds.is_released.load(Relaxed)
    }

    fn is_short_of_space(&self, state: &NodeState) -> bool {
        let space = self.dir.and_then(|dir| state.dir_health.get(&dir)?.space);
        space.is_some_and(|space| space.usable_bytes < space.total_bytes / 100 * FREE_PERCENT_MIN)
    }

    /// How far the log may be compacted when it replaces its backup. Followers compact freely, so a new leader must
    /// complete a point of its own first.
    pub(crate) fn rewrite_limit(&self) -> RewriteLimit {
        if !self.may_roll_back() {
            return RewriteLimit::Unlimited;
        }
        match self.remote.holds.complete {
            Some(complete) => RewriteLimit::CleanedTo(complete.compaction),
            None => RewriteLimit::AwaitsPoint,
        }
    }
}

/// Keeps the records of a restore point that begins now from compaction and DeleteRecords.
pub(crate) fn hold_for_point(replicas: &mut Replicas, now: Millis, log: LogId, max_age_ms: Millis) {
    // A replica that no longer leads holds nothing. Its successor completes a point of its own.
    let Some(hosted) = replicas.hosted_mut(log) else { return };
    let Ok(compaction) = hosted.leader().map(|leader| leader.last_stable_offset()) else { return };
    let holds = &mut hosted.remote.holds;
    holds.latest = Limits { compaction, deletion: holds.requested_start };
    holds.began = Some((now, max_age_ms.saturating_mul(2).max(COMPACTION_HOLD_MS_MIN)));
    holds.is_released.store(false, Relaxed);
}

pub(crate) fn on_point_complete(replicas: &mut Replicas, now: Millis, log: LogId) {
    if let Some(holds) = replicas.hosted_mut(log).map(|hosted| &mut hosted.remote.holds) {
        holds.complete = Some(holds.latest);
        holds.deletion_until = Some(now + DELETION_HOLD_MS_MAX);
    }
}

/// The log start offset that DeleteRecords may set in place of `start`. Kafka Streams repeats its request.
pub(crate) fn limit_deletion(state: &NodeState, replicas: &mut Replicas, log: LogId, start: Offset) -> Offset {
    let hosted = replicas.hosted_mut(log).filter(|hosted| hosted.remote.settings.is_backed_up);
    let Some(hosted) = hosted.filter(|hosted| hosted.name.topic.ends_with(REPARTITION_SUFFIX)) else {
        return start;
    };
    let log_start = hosted.leader().map_or(0, |leader| leader.log_start());
    let has_space = !hosted.is_short_of_space(state);
    let holds = &mut hosted.remote.holds;
    holds.requested_start = start;
    let is_held = has_space && state.now < *holds.deletion_until.get_or_insert(state.now + DELETION_HOLD_MS_MAX);
    if is_held { start.min(holds.complete.unwrap_or_default().deletion.max(log_start)) } else { start }
}
