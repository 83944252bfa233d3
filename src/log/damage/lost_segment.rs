//! Segments that are missing in the middle of a log. Their offsets seem to belong to the segment before them, but they are
//! younger, so retention must not delete them with it. Otherwise the followers would delete theirs.

use crate::log::disk::{Disk, DiskErrorKind, DiskResult};
use crate::log::names::{LOG, segment_path};
use crate::log::partition::Log;
use crate::log::segment::{LastBatches, Segment};
use crate::planted::Flaw;
use crate::types::Offset;

impl<D: Disk> Log<D> {
    /// Reads the batches after the last index entry of segment `i`, whose indexes were just loaded.
    pub(in crate::log) fn find_segment_end(&mut self, i: usize) -> DiskResult<()> {
        if !self.must_reach_next_segment(i) {
            return Ok(());
        }
        let Segment { base, size, .. } = self.segments[i];
        let position = self.segments[i].last_indexed(&self.disk, &self.dir)?;
        let file = self.disk.open(&segment_path(&self.dir, base, LOG))?;
        match Segment::unread(base, size, 0).catch_up(&file, position) {
            Err(error) if error.kind != DiskErrorKind::Damaged => return Err(error),
            end => self.note_segment_end(i, end.ok().flatten().unwrap_or(base)),
        }
        Ok(())
    }

    /// `end` follows the last batch of segment `i`.
    pub(in crate::log) fn note_segment_end(&mut self, i: usize, end: Offset) {
        if self.must_reach_next_segment(i) && end < self.segment_end(i) && !Flaw::GapExpired.is_planted() {
            self.segments[i].last_batches = LastBatches::Missing;
        }
    }

    /// Whether the timestamps of segment `i` cover its last records.
    pub(in crate::log) fn has_known_age(&self, i: usize) -> bool {
        if !self.must_reach_next_segment(i) || Flaw::GapExpired.is_planted() {
            return true;
        }
        let end = self.segment_end(i);
        self.segments[i].last_batches == LastBatches::Indexed && self.first_barrier(end - 1..end).is_none()
    }

    /// The last missing offset of a gap that has not been reported yet.
    pub(crate) fn take_new_gap(&mut self) -> Option<Offset> {
        let i = self.segments.iter().position(|segment| segment.last_batches == LastBatches::Missing)?;
        self.segments[i].last_batches = LastBatches::Unindexed;
        if self.must_reach_next_segment(i) { Some(self.segment_end(i) - 1) } else { None }
    }
}
