//! The positions of a log's most recently appended batches, so that reads near its end are located without I/O.

use crate::scanner::BatchSummary;
use crate::segment::Segment;
use kq_base::types::Offset;
use std::collections::VecDeque;

/// The number of batches that even a small log keeps.
const BATCHES_MIN: usize = 16;
/// Maximum number of batches per log, which take 16 KiB.
const BATCHES_MAX: usize = 2048;
/// Between those limits, a log keeps one batch for this many appended bytes, so that small logs cost little memory.
const APPENDED_BYTES_PER_BATCH: usize = 8 << 10;

/// The start of a batch, or the end of the last one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Boundary {
    /// The offset, relative to the segment's base offset.
    relative: u32,
    position: u32,
}

/// Consecutive whole batches.
#[derive(Clone, Copy, Debug)]
pub(super) struct Run {
    pub position: u32,
    pub len: u32,
    /// The offset after the last batch.
    pub next: Offset,
}

/// The last batches of one segment. None is empty, and their offsets have no gaps.
#[derive(Clone, Debug, Default)]
pub(super) struct RecentBatches {
    base: Offset,
    starts: VecDeque<Boundary>,
    end: Boundary,
    /// The position of the first batch that was recorded.
    first_position: u32,
}

impl RecentBatches {
    /// Records a batch that is appended at `position` in the segment `base`.
    pub(super) fn push(&mut self, base: Offset, position: u32, head: &BatchSummary) {
        // Reads may have to skip an empty batch, so it is left to the scan of the file.
        let next = match u32::try_from(head.last_offset + 1 - base) {
            Ok(next) if !head.is_empty() => next,
            _ => {
                *self = RecentBatches::default();
                return;
            }
        };
        let start = Boundary { relative: (head.base_offset - base) as u32, position };
        if (base, start) != (self.base, self.end) {
            *self = RecentBatches { base, first_position: position, ..RecentBatches::default() };
        }
        let allowed = (position - self.first_position) as usize / APPENDED_BYTES_PER_BATCH;
        if self.starts.len() >= allowed.clamp(BATCHES_MIN, BATCHES_MAX) {
            self.starts.pop_front();
        }
        self.starts.push_back(start);
        self.end = Boundary { relative: next, position: position + head.size };
    }

    /// The position of the batch that contains `offset`, if it is recorded.
    pub(super) fn position(&self, segment: &Segment, offset: Offset) -> Option<u32> {
        self.find(segment, offset).map(|i| self.starts[i].position)
    }

    /// The batch that contains `offset`, if it is recorded, and those after it that begin below `upto` and fit
    /// `max_bytes`. The first batch alone may exceed `max_bytes`.
    pub(super) fn run(&self, segment: &Segment, offset: Offset, upto: Offset, max_bytes: u32) -> Option<Run> {
        let first = self.find(segment, offset)?;
        let position = self.starts[first].position;
        let limit = position.saturating_add(max_bytes);
        let mut after = self.starts.len();
        if limit < self.end.position {
            after = self.starts.partition_point(|start| start.position <= limit) - 1;
        }
        if upto < self.offset_of(self.end) {
            after = after.min(self.starts.partition_point(|start| self.offset_of(*start) < upto));
        }
        let end = self.starts.get(after.max(first + 1)).copied().unwrap_or(self.end);
        Some(Run { position, len: end.position - position, next: self.offset_of(end) })
    }

    fn find(&self, segment: &Segment, offset: Offset) -> Option<usize> {
        if (segment.base, segment.size) != (self.base, self.end.position) || offset >= self.offset_of(self.end) {
            return None;
        }
        self.starts.partition_point(|start| self.offset_of(*start) <= offset).checked_sub(1)
    }

    fn offset_of(&self, boundary: Boundary) -> Offset {
        self.base + i64::from(boundary.relative)
    }
}
