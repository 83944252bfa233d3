//! `ReplayGaps`: the damage that the last replay of producer and transaction state had to skip.
//!
//! State with a gap holds back the last stable offset and is never saved. The node reopens the log once the damage is
//! repaired.

use crate::disk::Disk;
use crate::segments::Segments;
use kq_base::types::Offset;
use std::ops::Range;

#[derive(Default)]
pub struct ReplayGaps {
    /// Damage after the producer snapshot.
    state: Option<StateGap>,
    /// Damage before the producer snapshot, whose batches a producer may still retry.
    retries: Option<Range<Offset>>,
}

struct StateGap {
    /// From the first damage that was skipped to the last.
    offsets: Range<Offset>,
    /// The outcome of every transaction below this offset is known.
    stable: Offset,
}

impl ReplayGaps {
    pub(crate) fn has_state_gap(&self) -> bool {
        self.state.is_some()
    }

    /// Whether the last replay has missed batches.
    pub fn needs_replay(&self) -> bool {
        self.has_state_gap() || self.retries.is_some()
    }

    /// The start of the damage after the producer snapshot.
    pub(crate) fn state_gap_start(&self) -> Option<Offset> {
        self.state.as_ref().map(|gap| gap.offsets.start)
    }

    /// The end of the damage after the producer snapshot.
    pub fn state_gap_end(&self) -> Option<Offset> {
        self.state.as_ref().map(|gap| gap.offsets.end)
    }

    /// The offset from which the outcome of a transaction may be unknown.
    pub(crate) fn unknown_from(&self) -> Option<Offset> {
        self.state.as_ref().map(|gap| gap.stable)
    }

    /// Whether another replay would still miss batches that the last one has missed.
    pub fn is_still_damaged<D: Disk>(&self, segments: &Segments<D>) -> bool {
        let offsets = self.state.as_ref().map(|gap| &gap.offsets).or(self.retries.as_ref());
        offsets.is_some_and(|offsets| {
            segments.damaged_ranges().any(|range| range.start < offsets.end && offsets.start < range.end)
        })
    }

    pub(crate) fn begin_replay(&mut self) {
        self.state = None;
        self.retries = None;
    }

    /// Notes any damage in `offsets`, which precede the producer snapshot.
    pub(crate) fn note_missed_retries<D: Disk>(&mut self, segments: &Segments<D>, offsets: Range<Offset>) {
        if segments.damage().first_overlap(offsets.start.max(segments.start())..offsets.end).is_some() {
            self.retries = Some(self.retries.as_ref().map_or(offsets.start, |known| known.start)..offsets.end);
        }
    }

    /// Notes the damaged regions in `offsets`, given the replay's last stable offset so far. Returns whether one lies
    /// below the log start offset, where it is never repaired.
    pub(crate) fn note_state_gap<D: Disk>(
        &mut self,
        segments: &Segments<D>,
        offsets: Range<Offset>,
        stable_at: impl Fn(Offset) -> Offset,
    ) -> bool {
        let mut is_trimmed = false;
        for region in segments.damage().regions() {
            let Range { start, end } = region.offsets;
            if start.max(offsets.start) >= end.min(offsets.end) {
                continue;
            }
            if end <= segments.start() {
                is_trimmed = true;
                continue;
            }
            let stable = stable_at(start);
            let gap = self.state.get_or_insert(StateGap { offsets: start..end, stable });
            gap.offsets = gap.offsets.start.min(start)..gap.offsets.end.max(end);
            gap.stable = gap.stable.min(stable);
        }
        is_trimmed
    }
}
