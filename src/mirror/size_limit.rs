//! Finds the copies that have outgrown the `retention.bytes` of their source.

use super::partition::Copy;
use crate::broker::log_sizes::LogSize;
use crate::broker::{NodeState, Replicas};
use kq_base::types::{LogId, Offset};
use std::ops::Range;

const MIB: u64 = 1 << 20;
/// Low enough that adding the margin does not overflow an `i64`.
const BYTES_MAX: u64 = 1 << 62;

/// The `retention.bytes` with which a partition that is led here keeps all that its source has, if it has less.
pub(super) fn needed_bytes(state: &NodeState, replicas: &Replicas, log: LogId, copy: &Copy) -> Option<i64> {
    let hosted = replicas.hosted(log).filter(|hosted| hosted.settings.delete)?;
    let limit = u64::try_from(hosted.settings.retention_bytes).ok()?;
    let leader = hosted.leader().ok().filter(|_| hosted.has_copied_size_limit(&state.image))?;
    let size = state.log_sizes.get(log)?;

    // Only a converted copy grows, so for that the records count too that it still lacks.
    let end = if copy.has_converted { leader.end().max(copy.source_end) } else { leader.end() };
    let kept = copy.source_start.clamp(leader.start(), leader.end())..end;
    let bytes = estimate_bytes(size, copy.first_offset, kept)?;
    // A full source exceeds its limit by up to a segment, and the copy's first segment may begin earlier.
    let margin = if copy.may_have_converted() { 0 } else { 2 * u64::from(hosted.settings.segment_bytes) };
    (bytes > limit.saturating_add(margin)).then(|| (bytes + bytes / 10).next_multiple_of(MIB) as i64)
}

/// The size of the records at `offsets`, if they are like the measured ones. There are none below `first_offset`.
fn estimate_bytes(size: &LogSize, first_offset: Offset, offsets: Range<Offset>) -> Option<u64> {
    let measured = u128::try_from(size.offsets.end - size.offsets.start.max(first_offset)).ok()?;
    let wanted = u128::try_from(offsets.end - offsets.start).ok()?;
    let bytes = (u128::from(size.bytes) * wanted).checked_div(measured)?;
    Some(bytes.min(BYTES_MAX.into()) as u64)
}

fn subject(topic: &str) -> String {
    format!("{topic}: the copy outgrows its retention.bytes")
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

/// The `retention.bytes` that such a warning asks for.
pub fn needed_by(warning: &str) -> Option<i64> {
    warning.rsplit_once("retention.bytes=")?.1.trim_end_matches(['`', ')']).parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_carries_its_topic_and_the_limit() {
        let text = warning("orders", 1 << 40);
        assert!(is_warning_of("orders", &text) && !is_warning_of("order", &text));
        assert_eq!(needed_by(&text), Some(1 << 40));
    }

    #[test]
    fn the_estimate_includes_records_that_were_not_measured() {
        let size = LogSize { log: LogId(1), bytes: 5_000, offsets: 0..1_100 };
        assert_eq!(estimate_bytes(&size, 1_000, 1_000..1_400), Some(20_000));
        assert_eq!(estimate_bytes(&size, 1_000, 1_050..1_100), Some(2_500));
        assert_eq!(estimate_bytes(&size, 1_100, 1_100..1_400), None);
        assert_eq!(estimate_bytes(&size, 2_000, 2_000..2_400), None);
    }
}
