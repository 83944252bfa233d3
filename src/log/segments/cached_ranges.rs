//! Remembers which parts of a log's files were recently found in the page cache, so that most reads need no probe.

use super::read_positions::READ_POSITIONS_MAX;
use kq_base::types::{Millis, Offset};
use std::ops::Range;

/// How long a probe is trusted. A page that is evicted sooner costs a blocking read.
const VALID_MS: Millis = 1_000;
/// Maximum number of ranges per log: a segment and its index for each reader.
const RANGES_MAX: usize = 2 * READ_POSITIONS_MAX;

/// A segment's base offset and the extension of one of its files.
type SegmentFile = (Offset, &'static str);

#[derive(Clone, Debug)]
struct CachedRange {
    file: SegmentFile,
    bytes: Range<u64>,
    expires_at: Millis,
}

/// Oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct CachedRanges(Vec<CachedRange>);

impl CachedRanges {
    /// The end of the cached range that contains `position`.
    pub(super) fn end(&self, now: Millis, file: SegmentFile, position: u64) -> Option<u64> {
        self.find(now, file, position).map(|i| self.0[i].bytes.end)
    }

    /// Adds a range, or extends the one that contains its start without postponing that one's expiry.
    pub(super) fn insert(&mut self, now: Millis, file: SegmentFile, bytes: Range<u64>) {
        if let Some(i) = self.find(now, file, bytes.start) {
            self.0[i].bytes.end = bytes.end;
            return;
        }
        self.0.retain(|range| now < range.expires_at);
        if self.0.len() == RANGES_MAX {
            self.0.remove(0);
        }
        // Most logs only ever need one.
        self.0.reserve_exact(1);
        self.0.push(CachedRange { file, bytes, expires_at: now.saturating_add(VALID_MS) });
    }

    fn find(&self, now: Millis, file: SegmentFile, position: u64) -> Option<usize> {
        self.0.iter().position(|range| now < range.expires_at && range.bytes.contains(&position) && range.file == file)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_extended_range_expires_with_its_first_probe() {
        let mut cached = CachedRanges::default();
        let file = (7, "log");
        cached.insert(0, file, 100..200);
        cached.insert(VALID_MS - 1, file, 150..300);
        assert_eq!([99, 100, 299, 300].map(|at| cached.end(1, file, at)), [None, Some(300), Some(300), None]);
        assert_eq!(cached.end(1, (7, "index"), 100), None);
        assert_eq!(cached.end(VALID_MS, file, 250), None);
    }

    #[test]
    fn every_reader_with_a_cached_position_keeps_its_probes() {
        let mut cached = CachedRanges::default();
        let files = || (0..READ_POSITIONS_MAX as Offset).flat_map(|base| [(base, "log"), (base, "index")]);
        files().for_each(|file| cached.insert(0, file, 0..10));
        assert!(files().all(|file| cached.end(1, file, 0) == Some(10)));
    }
}
