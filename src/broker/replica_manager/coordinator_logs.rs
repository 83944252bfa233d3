//! Keeps the coordinators' topics near their live size.
//!
//! Compaction skips the active segment. So that segment rolls once it is as large as the closed ones, which hold about the live
//! records after a compaction. Half of the log is then dirty, which starts the next one.

use super::cleanup::request_cleanup;
use super::{HostedReplica, Replicas};
use crate::broker::context::{Cx, NodeState};
use kq_base::types::LogId;
use kq_group::OFFSETS_TOPIC;
use kq_log::removal::EarlyRoll;
use kq_share::SHARE_STATE_TOPIC;
use kq_txn::STATE_TOPIC;

const TOPICS: [&str; 3] = [OFFSETS_TOPIC, STATE_TOPIC, SHARE_STATE_TOPIC];
/// The default of the settings that give these topics their `segment.bytes`. A broker stores it on the topic, so it shows no
/// choice of the operator.
const DEFAULT_SEGMENT_BYTES: u32 = 100 << 20;
/// The less space is left, the sooner a log is compacted. On a full disk, commits may be waiting for that.
const USUAL: EarlyRoll = EarlyRoll { bytes_min: 1 << 20, closed_divisor: 1 };
const NEARLY_FULL: EarlyRoll = EarlyRoll { bytes_min: 64 << 10, closed_divisor: 1 };
const FULL: EarlyRoll = EarlyRoll { bytes_min: 4 << 10, closed_divisor: 8 };

/// When a replica's active segment rolls early. `None` if its segment size is the operator's.
pub(super) fn early_roll(state: &NodeState, hosted: &HostedReplica) -> Option<EarlyRoll> {
    let explicit = &state.settings.explicit;
    let is_configured = match &*hosted.name.topic {
        OFFSETS_TOPIC => explicit.offsets_segment_bytes,
        STATE_TOPIC => explicit.transaction_state_segment_bytes,
        SHARE_STATE_TOPIC => explicit.share_state_segment_bytes,
        _ => return None,
    };
    if hosted.settings.segment_bytes != DEFAULT_SEGMENT_BYTES || is_configured {
        return None;
    }
    Some(match hosted.dir.and_then(|dir| state.dir_health.get(&dir)) {
        Some(dir) if dir.is_full => FULL,
        Some(dir) if dir.is_nearly_full() => NEARLY_FULL,
        _ => USUAL,
    })
}

/// The open logs of a topic in one directory.
fn logs_in<'r>(
    state: &NodeState,
    replicas: &'r Replicas,
    topic: &str,
    dir: usize,
) -> impl Iterator<Item = (LogId, &'r HostedReplica)> {
    let logs = state.image.topic(topic).into_iter().flat_map(move |topic| replicas.of_topic(topic.id));
    let hosted = logs.map(move |log| (log, replicas.expect(log)));
    hosted.filter(move |(_, hosted)| hosted.dir == Some(dir) && hosted.open_replica().is_some())
}

/// On a disk that is nearly full, compaction does not wait for `log.cleaner.backoff.ms`.
pub(super) fn compact(cx: &mut Cx<'_, '_>, replicas: &Replicas, dir: usize) {
    let state = cx.state;
    for (log, hosted) in TOPICS.iter().flat_map(|topic| logs_in(state, replicas, topic, dir)) {
        request_cleanup(cx, log, hosted);
    }
}

/// The hint for a directory of which a coordinator's topic takes more than a third.
pub(crate) fn internal_topics_hint(state: &NodeState, replicas: &Replicas, dir: usize) -> Option<String> {
    let total_bytes = state.dir_health.get(&dir)?.space?.total_bytes;
    let bytes_of = |topic: &str| -> u64 {
        logs_in(state, replicas, topic, dir).filter_map(|(log, _)| Some(state.log_sizes.get(log)?.bytes)).sum()
    };
    let topic = TOPICS.iter().find(|topic| bytes_of(topic) > total_bytes / 3)?;
    Some(format!(
        "{topic} takes much of it; add space, or lower that topic's segment.bytes, and check with `kq logs --grep \
             compact` that it is compacted"
    ))
}
