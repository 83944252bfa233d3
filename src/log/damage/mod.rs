//! Marks: the parts of a log that are known to be damaged. Reads end before a mark, fail in it, and work after it.
//!
//! `.kq_damage` has a line `segment first-offset end-offset` per mark. Opening a log checks those segments again, so a
//! stale line, or a file that an operator has restored, cannot make a mark cover the wrong bytes.

mod check;
mod first_read;
mod gap;
mod lost_segment;
mod lost_start;
mod mend;
mod verifier;

pub(crate) use check::{CheckStep, Checked, SegmentCursor};
pub(super) use first_read::VerifiedRanges;
pub(super) use lost_start::mark_lost_start;
pub(crate) use mend::{Mend, PendingMend};
pub(super) use verifier::visit_intact;

use super::deferred::DeferredIo;
use super::disk::{Disk, DiskErrorKind, DiskResult};
use super::names::{read_optional, remove_optional, replace_file};
use super::partition::Log;
use super::scanner::{BatchScanner, HEADER_SCAN_BYTES};
use super::segment::Segment;
use crate::types::Offset;
use std::collections::BTreeSet;
use std::ops::Range;

pub(super) const DAMAGE_FILE: &str = ".kq_damage";
const DAMAGE_FILE_BYTES_MAX: usize = 256 << 20;

/// Everything between two intact batches of a segment, or its ends. `bytes` is empty if the file was cut there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DamagedRegion {
    pub segment: Offset,
    pub bytes: Range<u64>,
    pub offsets: Range<Offset>,
}

#[derive(Default)]
pub(super) struct Damage {
    /// Ascending.
    pub marks: Vec<DamagedRegion>,
    /// Recovery and truncation keep the batches after damage, and compaction fails at it.
    pub is_kept: bool,
    /// Damage was found since the last compaction was planned.
    pub is_new: bool,
    pub gap: Option<gap::StateGap>,
    /// Damage before the producer snapshot, whose batches a producer may still retry.
    pub missed: Option<Range<Offset>>,
    /// Another process has written the lower offsets, so they are [verified](first_read) before they are served.
    pub inherited_end: Offset,
    /// The damage that a snapshot of the log has found.
    pub found: Vec<DamagedRegion>,
    /// The file is out of date.
    is_due: bool,
    /// Segments that were mended during a move, whose copy may have the damaged bytes.
    mended: BTreeSet<Offset>,
}

impl<D: Disk> Log<D> {
    pub(crate) fn keep_damage(&mut self) {
        self.damage.is_kept = true;
    }

    /// Whether the log has marks, in memory or in its file.
    pub(crate) fn has_damaged_regions(&self) -> bool {
        !self.damage.marks.is_empty() || self.damage.is_due
    }

    /// The marks that end after the log start offset.
    pub(crate) fn damaged_ranges(&self) -> impl Iterator<Item = Range<Offset>> {
        self.damaged_ranges_from(self.start)
    }

    pub(crate) fn damaged_ranges_from(&self, start: Offset) -> impl Iterator<Item = Range<Offset>> {
        self.damage.marks.iter().map(|mark| mark.offsets.clone()).filter(move |offsets| offsets.end > start)
    }

    /// The segments to check in a copy of this log.
    pub(crate) fn suspect_segments(&self) -> BTreeSet<Offset> {
        self.damage.marks.iter().map(|mark| mark.segment).chain(self.damage.mended.iter().copied()).collect()
    }

    /// Returns false if the mark overlaps another, or its segment is gone.
    pub(crate) fn add_damaged_region(&mut self, mark: DamagedRegion) -> bool {
        let marks = &mut self.damage.marks;
        let at = marks.partition_point(|other| other.offsets.end <= mark.offsets.start);
        let overlaps = marks.get(at).is_some_and(|next| next.offsets.start < mark.offsets.end);
        if overlaps || mark.segment < self.segments[0].base {
            return false;
        }
        marks.insert(at, mark);
        self.damage.is_due = true;
        self.damage.is_new = true;
        // The cached positions may come from a damaged header.
        self.read_positions.clear();
        true
    }

    /// Drops the marks of deleted segments, and those that end after `end`.
    pub(super) fn prune_damaged_regions(&mut self, end: Offset) {
        let first = self.segments[0].base;
        let count = self.damage.marks.len();
        self.damage.marks.retain(|mark| mark.segment >= first && mark.offsets.end <= end);
        self.damage.is_due |= self.damage.marks.len() < count;
    }

    /// The write of the marks, if they have changed.
    pub(crate) fn defer_save_damaged_regions(&mut self) -> Option<DeferredIo<D>> {
        self.prune_damaged_regions(self.end);
        if !std::mem::take(&mut self.damage.is_due) || !self.damage.is_kept {
            return None;
        }
        let line = |mark: &DamagedRegion| format!("{} {} {}\n", mark.segment, mark.offsets.start, mark.offsets.end);
        let text = self.damage.marks.iter().map(line).collect::<Vec<_>>().concat();
        Some(self.defer(move |disk, dir| {
            match text.is_empty() {
                true => remove_optional(disk, &format!("{dir}/{DAMAGE_FILE}"))?,
                false => replace_file(disk, dir, DAMAGE_FILE, text.as_bytes())?,
            }
            Ok(Vec::new())
        }))
    }

    /// Marks the damage in the segments that the file names, and in `suspects`. `end` is the log end offset, if known.
    pub(super) fn load_damaged_regions(
        &mut self,
        mut suspects: BTreeSet<Offset>,
        end: Option<Offset>,
        recovery_point: Offset,
    ) -> DiskResult<()> {
        let bytes = read_optional(&self.disk, &format!("{}/{DAMAGE_FILE}", self.dir), DAMAGE_FILE_BYTES_MAX)?;
        self.damage.is_kept = true;
        self.damage.is_due = bytes.is_some();
        let mut stored = Vec::new();
        for line in String::from_utf8_lossy(&bytes.unwrap_or_default()).lines() {
            let numbers: Vec<Offset> = line.split(' ').filter_map(|word| word.parse().ok()).collect();
            if let [segment, first, after] = numbers[..] {
                suspects.insert(segment);
                stored.push(first..after);
            }
        }
        // Anything else may be a torn write.
        let is_damage = |found: &Range<Offset>| {
            found.end <= recovery_point
                || stored.iter().any(|known| known.start <= found.start && found.end <= known.end)
        };
        for base in suspects {
            if let Ok(i) = self.segments.binary_search_by_key(&base, |segment| segment.base) {
                self.mark_segment(i, end, &is_damage)?;
            }
        }
        Ok(())
    }

    pub(crate) fn damaged_region_of(&self, offsets: &Range<Offset>) -> Option<&DamagedRegion> {
        self.damage.marks.iter().find(|mark| mark.offsets == *offsets)
    }

    pub(super) fn damaged_regions_of(&self, segment: Offset) -> Vec<DamagedRegion> {
        self.damage.marks.iter().filter(|mark| mark.segment == segment).cloned().collect()
    }

    pub(super) fn damaged_region_at(&self, segment: Offset, position: u64) -> Option<&DamagedRegion> {
        self.damage.marks.iter().find(|mark| mark.segment == segment && mark.bytes.start == position)
    }

    /// Whether missing offsets at the end of segment `i` are damage. A closed segment ends where the next one begins,
    /// because compaction keeps its last batch, and replicas fill gaps with empty batches.
    pub(super) fn must_reach_next_segment(&self, i: usize) -> bool {
        self.damage.is_kept && i + 1 < self.segments.len()
    }

    /// Fails if segment `i`, which has no batch at or after `offset`, was cut short.
    pub(super) fn check_segment_end(&self, i: usize, offset: Offset) -> DiskResult<()> {
        let base = self.segments[i].base;
        if offset.max(self.start) < self.segment_end(i) && self.must_reach_next_segment(i) {
            return Err(self.corruption_error(&format!("segment {base} ends before offset {offset}")));
        }
        Ok(())
    }

    /// The first mark that overlaps `offsets`.
    pub(super) fn first_barrier(&self, offsets: Range<Offset>) -> Option<&DamagedRegion> {
        let mark = self.damage.marks.iter().find(|mark| mark.offsets.end > offsets.start)?;
        if mark.offsets.start < offsets.end && !offsets.is_empty() { Some(mark) } else { None }
    }

    /// Fails if any of these offsets is marked.
    pub(crate) fn check_readable(&self, offsets: Range<Offset>) -> DiskResult<()> {
        let Some(DamagedRegion { offsets, .. }) = self.first_barrier(offsets) else { return Ok(()) };
        Err(self.corruption_error(&format!("offsets {} to {} are damaged", offsets.start, offsets.end - 1)))
    }

    /// Extends a segment that is being indexed over the marks at its end, up to offset `to`. Returns the offset after
    /// them, if there are any.
    pub(super) fn skip_damaged_regions(&self, segment: &mut Segment, to: Offset) -> Option<Offset> {
        let mut end = None;
        while let Some(mark) =
            self.damaged_region_at(segment.base, u64::from(segment.size)).filter(|mark| mark.offsets.end <= to)
        {
            segment.size = mark.bytes.end as u32;
            end = Some(mark.offsets.end);
            if mark.bytes.is_empty() {
                break;
            }
        }
        end
    }

    /// Indexes segment `i` again, up to offset `to` or an invalid header that has no mark. Also returns its end offset.
    pub(super) fn index_batches(&mut self, i: usize, to: Offset) -> DiskResult<(Segment, Offset)> {
        self.index_batches_after(Segment::empty(self.segments[i].base, self.segments[i].created), i, to)
    }

    /// Like [`Log::index_batches`], but keeps the index entries below `to`, and reads only the batches after them.
    pub(super) fn index_up_to(&mut self, i: usize, to: Offset) -> DiskResult<(Segment, Offset)> {
        let rewound = self.ensure_indexed(i).and_then(|()| self.segments[i].rewound(&self.disk, &self.dir, to));
        match rewound {
            Ok(segment) if self.damaged_regions_of(segment.base).is_empty() => self.index_batches_after(segment, i, to),
            Err(error) if error.kind == DiskErrorKind::Io => Err(error),
            Ok(_) | Err(_) => self.index_batches(i, to),
        }
    }

    /// Extends `segment`, which is the first part of segment `i`.
    fn index_batches_after(&mut self, mut segment: Segment, i: usize, to: Offset) -> DiskResult<(Segment, Offset)> {
        let Segment { base, size, .. } = self.segments[i];
        let file = self.segment_file(base)?;
        let mut walk = BatchScanner::new(&file, segment.size.into(), size.into(), HEADER_SCAN_BYTES)
            .skipping(self.damaged_regions_of(base));
        let mut end = self.skip_damaged_regions(&mut segment, to).unwrap_or(base);
        while let Some((_, head)) = walk.next()? {
            if head.last_offset >= to {
                break;
            }
            segment.track_batch(&head, self.config.index_interval_bytes);
            end = self.skip_damaged_regions(&mut segment, to).unwrap_or(head.last_offset + 1);
        }
        Ok((segment, end))
    }
}
