//! `Damage`: the regions of a log that are known to be damaged. A read ends before a region, fails in it, and works
//! after it. A region shrinks as it is [overwritten](repair), and is dropped with its segment.
//!
//! `.kq_damage` has a line `segment first-offset end-offset` per region. Opening a log checks those segments again, so a
//! stale line, or a file that an operator has restored, cannot make a region cover the wrong bytes.

mod gap;
mod lost_start;
mod repair;
mod verifier;

pub(super) use gap::ReplayGaps;
pub(super) use lost_start::record_lost_start;
pub use repair::{PendingRepair, Repair};
pub(super) use repair::{RepairWrite, erase_lost};
pub(super) use verifier::{Boundary, FileBuffer, Part, Verifier, visit_intact};

use super::disk::{Disk, DiskResult};
use super::names::{read_optional, remove_optional, replace_file};
use super::segment::Segment;
use kq_base::types::Offset;
use std::collections::BTreeSet;
use std::ops::Range;

pub(super) const DAMAGE_FILE: &str = ".kq_damage";
const DAMAGE_FILE_BYTES_MAX: usize = 256 << 20;

/// Everything between two intact batches of a segment, or its ends. `bytes` is empty if the file was cut there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DamagedRegion {
    pub segment: Offset,
    pub bytes: Range<u64>,
    pub offsets: Range<Offset>,
}

#[derive(Default)]
pub struct Damage {
    /// Ascending.
    regions: Vec<DamagedRegion>,
    is_kept: bool,
    added_count: u64,
    /// The file is out of date.
    is_due: bool,
    /// Segments that were repaired during a move, whose copy may have the damaged bytes.
    repaired: BTreeSet<Offset>,
}

/// The state.
impl Damage {
    /// Whether damage is kept for a repair: recovery and truncation keep the batches after it, and compaction fails at
    /// it. That is so in every log but the metadata log.
    pub(super) fn is_kept(&self) -> bool {
        self.is_kept
    }

    /// The number of regions that have been added since the log was opened.
    pub(super) fn added_count(&self) -> u64 {
        self.added_count
    }

    /// Whether the log has damaged regions, in memory or in its file.
    pub fn has_regions(&self) -> bool {
        !self.regions.is_empty() || self.is_due
    }

    /// Ascending.
    pub(super) fn regions(&self) -> &[DamagedRegion] {
        &self.regions
    }

    /// The offsets of the regions that end after `start`.
    pub fn ranges_from(&self, start: Offset) -> impl Iterator<Item = Range<Offset>> {
        self.regions.iter().map(|region| region.offsets.clone()).filter(move |offsets| offsets.end > start)
    }

    /// The segments to check in a copy of this log.
    pub fn suspect_segments(&self) -> BTreeSet<Offset> {
        self.regions.iter().map(|region| region.segment).chain(self.repaired.iter().copied()).collect()
    }

    pub fn region_of(&self, offsets: &Range<Offset>) -> Option<&DamagedRegion> {
        self.regions.iter().find(|region| region.offsets == *offsets)
    }

    pub(super) fn regions_in(&self, segment: Offset) -> Vec<DamagedRegion> {
        self.regions.iter().filter(|region| region.segment == segment).cloned().collect()
    }

    pub(super) fn region_at(&self, segment: Offset, position: u64) -> Option<&DamagedRegion> {
        self.regions.iter().find(|region| region.segment == segment && region.bytes.start == position)
    }

    /// The first region that overlaps `offsets`.
    #[inline]
    pub(super) fn first_overlap(&self, offsets: Range<Offset>) -> Option<&DamagedRegion> {
        let region = self.regions.iter().find(|region| region.offsets.end > offsets.start)?;
        if region.offsets.start < offsets.end && !offsets.is_empty() { Some(region) } else { None }
    }

    /// Extends a segment that is being indexed over the regions at its end, up to offset `to`. Returns the offset after
    /// them, if there are any.
    pub(super) fn skip_regions(&self, segment: &mut Segment, to: Offset) -> Option<Offset> {
        let mut end = None;
        while let Some(region) =
            self.region_at(segment.base, u64::from(segment.size)).filter(|region| region.offsets.end <= to)
        {
            segment.size = region.bytes.end as u32;
            end = Some(region.offsets.end);
            if region.bytes.is_empty() {
                break;
            }
        }
        end
    }

    /// What a reader on another thread needs.
    pub(super) fn snapshot(&self) -> Damage {
        Damage { regions: self.regions.clone(), is_kept: self.is_kept, ..Damage::default() }
    }
}

/// The transitions.
impl Damage {
    pub(super) fn keep(&mut self) {
        self.is_kept = true;
    }

    /// Starts to keep damage, and returns the segment and the offsets of each line of the file. The caller checks those
    /// segments, and adds the regions that it finds.
    pub(super) fn load<D: Disk>(&mut self, disk: &D, dir: &str) -> DiskResult<Vec<(Offset, Range<Offset>)>> {
        let bytes = read_optional(disk, &format!("{dir}/{DAMAGE_FILE}"), DAMAGE_FILE_BYTES_MAX)?;
        self.is_kept = true;
        self.is_due = bytes.is_some();
        let mut stored = Vec::new();
        for line in String::from_utf8_lossy(&bytes.unwrap_or_default()).lines() {
            let numbers: Vec<Offset> = line.split(' ').filter_map(|word| word.parse().ok()).collect();
            if let [segment, first, after] = numbers[..] {
                stored.push((segment, first..after));
            }
        }
        Ok(stored)
    }

    /// Returns false if the region overlaps another.
    pub(super) fn add(&mut self, region: DamagedRegion) -> bool {
        let at = self.regions.partition_point(|other| other.offsets.end <= region.offsets.start);
        if self.regions.get(at).is_some_and(|next| next.offsets.start < region.offsets.end) {
            return false;
        }
        self.regions.insert(at, region);
        self.is_due = true;
        self.added_count += 1;
        true
    }

    /// Drops the regions of the segments below `first_base`, and those that end after `end`.
    pub(super) fn prune(&mut self, first_base: Offset, end: Offset) {
        let count = self.regions.len();
        self.regions.retain(|region| region.segment >= first_base && region.offsets.end <= end);
        self.is_due |= self.regions.len() < count;
    }

    /// Removes the part of a region before `position` and `offset`. Returns false if the region has changed or gone
    /// while the flusher overwrote it.
    pub(super) fn shrink(&mut self, region: &DamagedRegion, position: u64, offset: Offset, is_moving: bool) -> bool {
        let Some(at) = self.regions.iter().position(|other| other == region) else { return false };
        if offset == region.offsets.end {
            self.regions.remove(at);
        } else {
            let left = &mut self.regions[at];
            left.bytes = position..position.max(region.bytes.end);
            left.offsets.start = offset;
        }
        if is_moving {
            self.repaired.insert(region.segment);
        }
        self.is_due = true;
        true
    }

    /// The text to pass to [`write_damage_file`], if the file is out of date.
    pub(super) fn take_text(&mut self) -> Option<String> {
        if !std::mem::take(&mut self.is_due) || !self.is_kept {
            return None;
        }
        let line =
            |region: &DamagedRegion| format!("{} {} {}\n", region.segment, region.offsets.start, region.offsets.end);
        Some(self.regions.iter().map(line).collect::<Vec<_>>().concat())
    }
}

/// Replaces the file, or removes it if there are no regions.
pub(super) fn write_damage_file<D: Disk>(disk: &D, dir: &str, text: &str) -> DiskResult<()> {
    match text.is_empty() {
        true => remove_optional(disk, &format!("{dir}/{DAMAGE_FILE}")),
        false => replace_file(disk, dir, DAMAGE_FILE, text.as_bytes()),
    }
}
