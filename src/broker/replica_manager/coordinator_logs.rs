//! Keeps the coordinators' topics near their live size.
//!
//! Compaction skips the active segment. So that segment rolls once it is as large as the closed ones, which hold about the live
//! records after a compaction. Half of the log is then dirty, which starts the next one.

use super::cleanup::request_cleanup;
use super::{HostedReplica, ReplicaManager};
use crate::broker::context::{Cx, NodeState};
use crate::config::key::declared;
use crate::error::ErrorCode;
use crate::group::OFFSETS_TOPIC;
use crate::removal::EarlyRoll;
use crate::share::SHARE_STATE_TOPIC;
use crate::txn::STATE_TOPIC;
use crate::types::{LogId, Partition};

/// Each topic, and the setting that gives it its `segment.bytes`.
const TOPICS: [(&str, &str); 3] = [
    (OFFSETS_TOPIC, declared!(Broker, "offsets.topic.segment.bytes")),
    (STATE_TOPIC, declared!(Broker, "transaction.state.log.segment.bytes")),
    (SHARE_STATE_TOPIC, declared!(Broker, "share.coordinator.state.topic.segment.bytes")),
];
/// The default of those settings. A broker stores it on the topic, so it shows no choice of the operator.
const DEFAULT_SEGMENT_BYTES: u32 = 100 << 20;
/// The less space is left, the sooner a log is compacted. On a full disk, commits may be waiting for that.
const USUAL: EarlyRoll = EarlyRoll { bytes_min: 1 << 20, closed_divisor: 1 };
const NEARLY_FULL: EarlyRoll = EarlyRoll { bytes_min: 64 << 10, closed_divisor: 1 };
const FULL: EarlyRoll = EarlyRoll { bytes_min: 4 << 10, closed_divisor: 8 };
/// The space that a compaction needs besides the live records.
const WORKING_BYTES: u64 = 1 << 20;

/// When a replica's active segment rolls early. `None` if its segment size is the operator's.
pub(super) fn early_roll(state: &NodeState, hosted: &HostedReplica) -> Option<EarlyRoll> {
    let (_, setting) = TOPICS.iter().find(|(topic, _)| *topic == hosted.name.topic)?;
    if hosted.settings.segment_bytes != DEFAULT_SEGMENT_BYTES || state.settings.is_set(setting) {
        return None;
    }
    Some(match hosted.dir.and_then(|dir| state.dir_health.get(&dir)) {
        Some(dir) if dir.is_full => FULL,
        Some(dir) if dir.is_nearly_full() => NEARLY_FULL,
        _ => USUAL,
    })
}

impl ReplicaManager {
    /// The open logs of a topic in one directory.
    fn logs_in(&self, state: &NodeState, topic: &str, dir: usize) -> impl Iterator<Item = (LogId, &HostedReplica)> {
        let logs = state.image.topic(topic).into_iter().flat_map(|topic| self.replicas.of_topic(topic.id));
        let hosted = logs.map(|log| (log, self.replicas.expect(log)));
        hosted.filter(move |(_, hosted)| hosted.dir == Some(dir) && hosted.open_replica().is_some())
    }

    /// On a disk that is nearly full, compaction does not wait for `log.cleaner.backoff.ms`.
    pub(super) fn compact_coordinator_logs(&self, cx: &mut Cx<'_, '_>, dir: usize) {
        let state = cx.state;
        for (log, hosted) in TOPICS.iter().flat_map(|(topic, _)| self.logs_in(state, topic, dir)) {
            request_cleanup(cx, log, hosted);
        }
    }

    /// Refuses a commit to a partition of `__consumer_offsets` that would take the part of the reserve that one compaction
    /// needs. As for a producer, leadership is then handed over if enough replicas remain.
    pub(crate) fn check_space_for_commit(
        &mut self,
        cx: &Cx<'_, '_>,
        partition: Partition,
        live_bytes: impl FnOnce() -> usize,
    ) -> Result<(), ErrorCode> {
        if !cx.state.dir_health.values().any(|dir| dir.is_full) {
            return Ok(());
        }
        let Some(log) = cx.image.topic(OFFSETS_TOPIC).and_then(|topic| self.replicas.find(topic.id, partition)) else {
            return Ok(());
        };
        let Some(space) = super::space::full_dir(cx, self.replicas.expect(log)).and_then(|health| health.space) else {
            return Ok(());
        };
        // A compaction that needs more cannot be helped by refusing commits.
        let kept_bytes_max = cx.state.settings.healing.reserve_of(space.total_bytes) / 2;
        let usable_bytes = space.usable_bytes.saturating_sub(self.full_dirs.internal_bytes());
        if usable_bytes >= (live_bytes() as u64 + WORKING_BYTES).min(kept_bytes_max) {
            return Ok(());
        }
        self.resignations.failed(cx.now, log);
        Err(ErrorCode::CoordinatorNotAvailable)
    }

    /// The hint for a directory of which a coordinator's topic takes more than a third.
    pub(crate) fn internal_topics_hint(&self, state: &NodeState, dir: usize) -> Option<String> {
        let total_bytes = state.dir_health.get(&dir)?.space?.total_bytes;
        let bytes_of = |topic: &str| -> u64 {
            self.logs_in(state, topic, dir).filter_map(|(log, _)| Some(state.log_sizes.get(log)?.bytes)).sum()
        };
        let (topic, _) = TOPICS.iter().find(|(topic, _)| bytes_of(topic) > total_bytes / 3)?;
        Some(format!(
            "{topic} takes much of it; add space, or lower that topic's segment.bytes, and check with `kq logs --grep \
             compact` that it is compacted"
        ))
    }
}
