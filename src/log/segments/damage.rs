//! [`DamageMut`]: finds the [damage](crate::damage) in a log's segments, and records its repair.
//!
//! Every change to the known damage goes through this type, because it affects the segments too: a new region may
//! invalidate the cached read positions, and a repair may lengthen a segment that was cut short.

use super::Segments;
use super::check::verifier_of;
use crate::damage::{DamagedRegion, FileBuffer, Part};
use crate::disk::{Disk, DiskResult};
use crate::epochs::read_epochs;
use crate::scanner::SCAN_BYTES;
use crate::segment::{LastBatches, Segment};
use kq_base::types::Offset;
use std::collections::BTreeSet;
use std::ops::Range;

/// From [`Segments::damage_mut`].
pub struct DamageMut<'a, D: Disk> {
    pub(super) segments: &'a mut Segments<D>,
}

impl<D: Disk> DamageMut<'_, D> {
    /// From now on, damage is kept for a repair instead of ending the log.
    pub fn keep(&mut self) {
        self.segments.damage.keep();
    }

    /// Finds the damage in the segments that the file of damaged regions names, and in `suspects`. `end` is the log end
    /// offset, if known. Blocks.
    pub(crate) fn load(
        &mut self,
        mut suspects: BTreeSet<Offset>,
        end: Option<Offset>,
        recovery_point: Offset,
    ) -> DiskResult<()> {
        let stored = self.segments.damage.load(&self.segments.disk, &self.segments.dir)?;
        suspects.extend(stored.iter().map(|(segment, _)| *segment));
        // Anything else may be a torn write.
        let is_damage = |found: &Range<Offset>| {
            found.end <= recovery_point
                || stored.iter().any(|(_, known)| known.start <= found.start && found.end <= known.end)
        };
        for base in suspects {
            if let Ok(i) = self.segments.list.binary_search_by_key(&base, |segment| segment.base) {
                self.check_segment(i, end, &is_damage)?;
            }
        }
        Ok(())
    }

    /// Checks all of segment `i`, and records the damage that `is_damage` accepts. If the log's `end` is unknown,
    /// damage that nothing follows is not recorded. Returns whether there are new damaged regions. Blocks.
    pub(crate) fn check_segment(
        &mut self,
        i: usize,
        end: Option<Offset>,
        is_damage: &dyn Fn(&Range<Offset>) -> bool,
    ) -> DiskResult<bool> {
        let segments = &mut *self.segments;
        let epochs = read_epochs(&segments.disk, &segments.dir)?.unwrap_or_default();
        let Segment { base, size, .. } = segments.list[i];
        let buffer = FileBuffer::new(Some(segments.file(base)?), u64::from(size), SCAN_BYTES as u64, true);
        let mut verifier = verifier_of(segments, i, buffer, &epochs);
        if i + 1 == segments.list.len() {
            verifier.end.offset = end.unwrap_or(verifier.segment.saturating_add(1 << 31));
        }
        let has_open_end = end.is_none() && segments.list[i + 1..].iter().all(|later| later.size == 0);
        let mut has_added = false;
        while let Some(part) = verifier.next_part()? {
            if let Part::Damage(region) = part
                && is_damage(&region.offsets)
                && (!has_open_end || region.bytes.end < verifier.end.position)
            {
                has_added |= self.add_region(region);
            }
        }
        // Recovery may delete these segments.
        self.segments.open_files.clear();
        Ok(has_added)
    }

    /// Returns false if the region overlaps another, or its segment is gone.
    pub fn add_region(&mut self, region: DamagedRegion) -> bool {
        let is_added = region.segment >= self.segments.list[0].base && self.segments.damage.add(region);
        if is_added {
            // The cached positions may come from a damaged header.
            self.segments.read_positions.clear();
        }
        is_added
    }

    /// Makes the part of a damaged region readable that has been overwritten, up to this position and offset.
    pub fn commit_repair(&mut self, region: &DamagedRegion, (position, offset): (u64, Offset), is_moving: bool) {
        let segments = &mut *self.segments;
        if !segments.damage.shrink(region, position, offset, is_moving) {
            return;
        }
        if let Some(segment) = segments.list.iter_mut().find(|segment| segment.base == region.segment) {
            let grown = position.saturating_sub(u64::from(segment.size));
            segment.size += grown as u32;
            segments.size_bytes += grown;
            if grown > 0 {
                segment.last_batches = LastBatches::Unindexed;
            }
        }
        segments.read_positions.clear();
    }

    /// Drops the regions of deleted segments, and those that end after `end`.
    pub(crate) fn prune(&mut self, end: Offset) {
        let first_base = self.segments.list[0].base;
        self.segments.damage.prune(first_base, end);
    }

    /// The new text of the file of damaged regions, if they have changed.
    pub(crate) fn take_text(&mut self) -> Option<String> {
        let end = self.segments.end;
        self.prune(end);
        self.segments.damage.take_text()
    }
}
