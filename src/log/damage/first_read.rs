//! Verifies batches on their way from the disk into the page cache, and before an earlier process's are first served.
//! Fetch responses are sent from the file, so nothing else would notice damage before the scrub does.

use super::CheckStep;
use crate::event::Read;
use crate::log::disk::{Disk, DiskFile, DiskResult};
use crate::log::partition::Log;
use crate::log::scanner::{BatchScanner, SCAN_BYTES};
use crate::record::batch::check;
use crate::types::Offset;
use std::ops::Range;

/// The number of readers of one log whose progress is remembered.
const RANGES_MAX: usize = 16;
/// The part of a damaged segment that is in memory at a time.
const STEP_BYTES: u64 = 1 << 20;

/// Positions that were verified, by segment, oldest first.
#[derive(Clone, Debug, Default)]
pub(in crate::log) struct VerifiedRanges(Vec<(Offset, Range<u64>)>);

impl VerifiedRanges {
    /// Where the verified bytes from `position` on end.
    pub fn end(&self, segment: Offset, position: u64) -> u64 {
        let found = self.0.iter().filter(|(base, range)| *base == segment && range.contains(&position));
        found.map(|(_, range)| range.end).max().unwrap_or(position)
    }

    fn insert(&mut self, segment: Offset, mut new: Range<u64>) {
        self.0.retain(|(base, old)| {
            let touches = *base == segment && old.start <= new.end && new.start <= old.end;
            if touches {
                new = old.start.min(new.start)..old.end.max(new.end);
            }
            !touches
        });
        self.0.drain(..(self.0.len() + 1).saturating_sub(RANGES_MAX));
        self.0.push((segment, new));
    }
}

impl<D: Disk> Log<D> {
    /// Verifies `bytes` of segment `i` of a snapshot, which begin at or before the batch of `read`. Blocks.
    pub(in crate::log) fn verify_ahead(&mut self, i: usize, read: &Read, bytes: Range<u64>) -> DiskResult<()> {
        let base = self.segments[i].base;
        let size = u64::from(self.segments[i].size);
        let file = self.segment_file(base)?;
        let known = self.read_positions.verified.end(base, bytes.start);
        let from =
            if known > bytes.start && file.is_cached(bytes.start, known - bytes.start) { known } else { bytes.start };
        file.prefetch(bytes.start, bytes.end - bytes.start);
        if !self.damage.is_kept {
            return Ok(());
        }
        let mut walk = BatchScanner::new(&file, from, size, SCAN_BYTES).skipping(self.damaged_regions_of(base));
        let mut is_intact = true;
        while is_intact && walk.position() < bytes.end {
            is_intact = match walk.next()? {
                Some((at, head)) => walk.batch(at, &head)?.is_some_and(|batch| check(batch).is_ok()),
                None => walk.position() == size,
            };
        }
        let mut end = walk.position();
        if !is_intact {
            self.find_damage(read.offset.max(base)..self.segment_end(i))?;
            end = size;
        }
        self.read_positions.verified.insert(base, bytes.start..end);
        Ok(())
    }

    /// Records all damage in `offsets`, which reach to the end of one segment.
    fn find_damage(&mut self, offsets: Range<Offset>) -> DiskResult<()> {
        let mut step =
            CheckStep { offsets, cursor: None, bytes: STEP_BYTES, bypasses_cache: false, rebuilds_indexes: false };
        loop {
            let checked = self.check_step(&step, &[])?;
            self.damage.found.extend(checked.marks);
            if checked.cursor.is_none() || checked.next <= step.offsets.start {
                return Ok(());
            }
            step.offsets.start = checked.next;
            step.cursor = checked.cursor;
        }
    }

    /// Takes over what `snapshot` has verified. Returns the offsets of the damage that is new.
    pub(crate) fn adopt_verdicts(&mut self, snapshot: &Log<D>) -> Vec<Range<Offset>> {
        if self.was_rewritten_since(snapshot) {
            return Vec::new();
        }
        let marks = snapshot.damage.found.iter().filter(|mark| self.add_damaged_region((*mark).clone()));
        let found = marks.map(|mark| mark.offsets.clone()).collect();
        // A read touches two segments at most.
        for (segment, range) in snapshot.read_positions.verified.0.iter().rev().take(2).cloned() {
            self.read_positions.verified.insert(segment, range);
        }
        found
    }
}
