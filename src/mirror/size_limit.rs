//! Finds the copies that have outgrown the `retention.bytes` of their source.
//!
//! This module is internal to kq's crates, and is not a stable interface.

use super::partition::Copy;
use crate::broker::{NodeState, ReplicaManager};
use crate::types::LogId;

const MIB: u64 = 1 << 20;

/// The `retention.bytes` with which a partition that is led here keeps all that its source has, if it has less.
pub(super) fn needed_bytes(state: &NodeState, replicas: &ReplicaManager, log: LogId, copy: &Copy) -> Option<i64> {
    let hosted = replicas.hosted(log).filter(|hosted| hosted.settings.delete)?;
    let limit = u64::try_from(hosted.settings.retention_bytes).ok()?;
    let leader = hosted.leader().ok().filter(|_| hosted.has_copied_size_limit(&state.image))?;
    let at = state.log_sizes.binary_search_by_key(&log, |(other, _)| *other).ok()?;

    let offsets = leader.end().abs_diff(leader.start());
    let shared = leader.end().abs_diff(copy.source_start.clamp(leader.start(), leader.end()));
    let bytes = (u128::from(state.log_sizes[at].1) * u128::from(shared) / u128::from(offsets.max(1))) as u64;
    // A full source exceeds its limit by up to a segment, and the copy's first segment may begin earlier.
    let margin = if copy.has_converted { 0 } else { 2 * u64::from(hosted.settings.segment_bytes) };
    (bytes > limit.saturating_add(margin)).then(|| (bytes + bytes / 10).next_multiple_of(MIB) as i64)
}

fn subject(topic: &str) -> String {
    format!("{topic}: the copy is larger than its retention.bytes")
}

pub(super) fn warning(topic: &str, needed_bytes: i64) -> String {
    format!(
        "{}, which deletes records of the source once the mirror stops \
         (hint: `kq config set topic {topic} retention.bytes={needed_bytes}`)",
        subject(topic)
    )
}

/// Whether one of a mirror's warnings says that the topic needs a larger `retention.bytes`.
pub fn is_warning_of(topic: &str, warning: &str) -> bool {
    warning.starts_with(&subject(topic))
}
