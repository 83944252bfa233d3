//! Estimates the time of a record that is only in the bucket, from the manifest that the leader has in memory.

use kq_base::types::{Millis, Offset};
use kq_log::FoundRecord;
use kq_remote::Manifest;

/// The end offset, the largest timestamp and the size of a segment or a page of segments.
type Span = (Offset, Millis, u64);

pub(super) fn estimate(manifest: &Manifest, offset: Offset) -> Option<FoundRecord> {
    let pages = manifest.pages.iter().map(|page| (page.end, page.max_timestamp, page.bytes));
    let segments = manifest.segments.iter().map(|segment| (segment.end, segment.max_timestamp, segment.bytes));
    interpolate(manifest.start, &pages.chain(segments).collect::<Vec<_>>(), offset)
}

/// Assumes an even pace since the span before. The first span gets the pace of all later ones.
fn interpolate(start: Offset, spans: &[Span], offset: Offset) -> Option<FoundRecord> {
    let index = spans.iter().position(|(end, ..)| offset < *end)?;
    let (end, newest, bytes) = spans[index];
    let before = index.checked_sub(1).map(|index| spans[index]);
    let (other_end, other_time, _) = before.unwrap_or(*spans.last()?);
    let is_timed = other_end != end && newest >= 0 && other_time >= 0;
    let ms_per_offset = if is_timed { ((newest - other_time) as f64 / (end - other_end) as f64).max(0.0) } else { 0.0 };
    let unread = (end - offset) as f64 / (end - before.map_or(start, |(end, ..)| end)).max(1) as f64;
    Some(FoundRecord {
        timestamp: newest - ((end - 1 - offset) as f64 * ms_per_offset).min(newest.max(0) as f64) as Millis,
        remaining_bytes: (bytes as f64 * unread) as u64 + spans[index + 1..].iter().map(|span| span.2).sum::<u64>(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_even_pace_is_estimated_exactly() {
        // Offset N was written at second 1,000 + N, and has ten bytes.
        let spans = [(100, 1_099_000, 1_000), (300, 1_299_000, 2_000), (310, 1_309_000, 100)];
        for offset in [0, 50, 99, 100, 200, 305] {
            let expected =
                FoundRecord { timestamp: (1_000 + offset) * 1_000, remaining_bytes: (310 - offset) as u64 * 10 };
            assert_eq!(interpolate(0, &spans, offset), Some(expected));
        }
        assert_eq!(interpolate(0, &spans, 310), None);
    }
}
