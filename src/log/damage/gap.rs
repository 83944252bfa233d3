//! Gaps in producer and transaction state: damage that a replay had to pass.
//!
//! Such state holds back the last stable offset and is never saved. The node reopens the log once the damage is gone.

use crate::log::disk::{Disk, DiskErrorKind, DiskResult};
use crate::log::partition::Log;
use crate::types::Offset;
use std::ops::Range;

pub(in crate::log) struct StateGap {
    /// From the first damage that was passed to the last.
    pub offsets: Range<Offset>,
    /// The outcome of every transaction below this offset is known.
    pub stable: Offset,
}

impl<D: Disk> Log<D> {
    pub(crate) fn has_state_gap(&self) -> bool {
        self.damage.gap.is_some()
    }

    /// Whether the last replay has missed batches.
    pub(crate) fn needs_replay(&self) -> bool {
        self.has_state_gap() || self.damage.missed.is_some()
    }

    /// The end of the damage after the producer snapshot.
    pub(crate) fn state_gap_end(&self) -> Option<Offset> {
        self.damage.gap.as_ref().map(|gap| gap.offsets.end)
    }

    /// Whether another replay would still miss batches that the last one has missed.
    pub(crate) fn is_state_gap_damaged(&self) -> bool {
        let offsets = self.damage.gap.as_ref().map(|gap| &gap.offsets).or(self.damage.missed.as_ref());
        offsets.is_some_and(|offsets| {
            self.damaged_ranges().any(|range| range.start < offsets.end && offsets.start < range.end)
        })
    }

    pub(in crate::log) fn note_missed_retries(&mut self, offsets: Range<Offset>) {
        if self.first_barrier(offsets.start.max(self.start)..offsets.end).is_some() {
            self.damage.missed =
                Some(self.damage.missed.as_ref().map_or(offsets.start, |known| known.start)..offsets.end);
        }
    }

    /// Notes the marks in `offsets`, given the replay's last stable offset so far. Returns whether one lies below
    /// the log start offset, where it is never repaired.
    pub(in crate::log) fn note_state_gap(
        &mut self,
        offsets: Range<Offset>,
        stable_at: impl Fn(Offset) -> Offset,
    ) -> bool {
        let mut is_trimmed = false;
        for mark in &self.damage.marks {
            let Range { start, end } = mark.offsets;
            if start.max(offsets.start) >= end.min(offsets.end) {
                continue;
            }
            if end <= self.start {
                is_trimmed = true;
                continue;
            }
            let stable = stable_at(start);
            let gap = self.damage.gap.get_or_insert(StateGap { offsets: start..end, stable });
            gap.offsets = gap.offsets.start.min(start)..gap.offsets.end.max(end);
            gap.stable = gap.stable.min(stable);
        }
        is_trimmed
    }

    /// Checks segment `i`, which a replay could not read. Returns whether there are new marks.
    pub(in crate::log) fn mark_for_replay(&mut self, i: usize) -> DiskResult<bool> {
        Ok(self.damage.is_kept && self.mark_segment(i, Some(self.end), &|_| true)?)
    }

    /// Like `ensure_indexed`, but marks the damage that prevents it.
    pub(in crate::log) fn index_for_replay(&mut self, i: usize) -> DiskResult<()> {
        let result = self.ensure_indexed(i);
        if result.as_ref().is_err_and(|error| error.kind == DiskErrorKind::Damaged) && self.mark_for_replay(i)? {
            return self.ensure_indexed(i);
        }
        result
    }
}
