//! Verifies the batches and indexes of a segment. All of this blocks.
//!
//! The scrub checks a snapshot in steps, and a repair reads verified batches from one. Recovery and truncation check a
//! whole segment of the log itself, with [`DamageMut`](super::damage::DamageMut).

use super::{Indexer, LogSnapshot, Segments};
use crate::damage::{Boundary, DamagedRegion, FileBuffer, Part, Verifier};
use crate::disk::{Disk, DiskErrorKind, DiskResult};
use crate::index::{read_offset_entry, read_time_entry};
use crate::names::{INDEX, LOG, TIME_INDEX};
use crate::scanner::{BatchSummary, SCAN_BYTES};
use crate::segment::Segment;
use crate::side_writes::{IndexFile, SideWriteQueue};
use kq_base::types::{Epoch, Offset};
use std::ops::Range;

/// Where a check continues. It is valid while the [layout](Segments::layout_version) is the same.
#[derive(Clone, Copy)]
pub struct SegmentCursor {
    at: Boundary,
    indexes: Indexes,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Indexes {
    /// This many entries of the offset index and of the time index match the batches so far.
    Matched(u32, u32),
    Bad,
    Unchecked,
}

pub struct CheckStep {
    /// What is left to check. A step stays in the segment of the first offset.
    pub offsets: Range<Offset>,
    pub cursor: Option<SegmentCursor>,
    pub bytes: u64,
    pub bypasses_cache: bool,
    pub rebuilds_indexes: bool,
}

pub struct Checked {
    pub next: Offset,
    pub cursor: Option<SegmentCursor>,
    pub bytes: u64,
    pub regions: Vec<DamagedRegion>,
    rebuilt: Option<Segment>,
}

impl<D: Disk> LogSnapshot<D> {
    /// Checks the next part of a segment. Damage counts only if a second read finds it too.
    pub fn check_step(&mut self, step: &CheckStep, epochs: &[(Epoch, Offset)]) -> DiskResult<Checked> {
        let first = match self.check_once(step, epochs) {
            Ok(checked) if checked.regions.is_empty() => return Ok(checked),
            Ok(checked) => checked,
            Err(_) => self.check_once(step, epochs)?,
        };
        let mut second = self.check_once(step, epochs)?;
        second.regions.retain(|region| first.regions.contains(region));
        Ok(second)
    }

    fn check_once(&mut self, step: &CheckStep, epochs: &[(Epoch, Offset)]) -> DiskResult<Checked> {
        let i = self.segments.floor(step.offsets.start);
        let mut verifier = self.verifier(i, epochs, step.bytes, step.bypasses_cache)?;
        let mut indexes = Indexes::Unchecked;
        if let Some(cursor) = step.cursor {
            verifier.at = cursor.at;
            indexes = cursor.indexes;
        } else {
            self.seek(i, &mut verifier, step.offsets.start)?;
            if verifier.at.position == 0 {
                indexes = Indexes::Matched(0, 0);
            }
        }
        let from = verifier.at.position;
        let mut heads = Vec::new();
        let mut regions = Vec::new();
        while let Some(part) = verifier.next_part()? {
            let mut size = 0;
            match part {
                Part::Batch(position, head) => {
                    size = u64::from(head.size);
                    heads.push((position, head));
                }
                Part::Damage(region) => regions.push(region),
            }
            // Stopping early saves a second read for the last batch, if the batches are of similar size.
            let is_spent = verifier.at.position - from + 2 * size >= step.bytes;
            if verifier.at.offset >= step.offsets.end || (is_spent && verifier.at.offset > step.offsets.start) {
                break;
            }
        }
        let at = verifier.at;
        let end = verifier.end;
        let is_at_end = (at.position >= end.position && !verifier.must_reach_end) || at.offset >= end.offset;
        if let Indexes::Matched(offsets, times) = indexes {
            indexes = match regions.is_empty() && self.segments.list[i].indexed {
                true => self.match_indexes(i, (offsets, times), &heads, is_at_end).unwrap_or(Indexes::Bad),
                false => Indexes::Unchecked,
            };
        }
        regions.retain(|region| !verifier.regions.contains(region));
        let mut rebuilt = None;
        if is_at_end && regions.is_empty() && (indexes == Indexes::Bad || step.rebuilds_indexes) {
            rebuilt = Some(Indexer::new(&mut self.segments, i).index_batches(Offset::MAX)?.0);
        }
        let (next, cursor) =
            if is_at_end { (end.offset, None) } else { (at.offset, Some(SegmentCursor { at, indexes })) };
        Ok(Checked { next, cursor, bytes: at.position - from, regions, rebuilt })
    }

    /// Matches the next index entries with `heads`. A wrong entry matches no batch, so it is left over at the end.
    fn match_indexes(
        &self,
        i: usize,
        (offsets, times): (u32, u32),
        heads: &[(u64, BatchSummary)],
        is_at_end: bool,
    ) -> DiskResult<Indexes> {
        let segment = &self.segments.list[i];
        let open = |ext: &str| segment.open_file(&self.segments.disk, &self.segments.dir, ext);
        let offset_entries = segment.offsets.entries(|| open(INDEX), offsets, heads.len())?;
        let time_entries = segment.times.entries(|| open(TIME_INDEX), times, heads.len())?;
        let mut by_offset = 0;
        let mut by_time = 0;
        for (position, head) in heads {
            let relative = head.last_offset - segment.base;
            let entry = offset_entries.get(by_offset).map(read_offset_entry);
            by_offset += usize::from(entry == Some((relative as u32, *position as u32)));
            let entry = time_entries.get(by_time).map(read_time_entry);
            by_time += usize::from(entry == Some((head.max_timestamp, relative)));
        }
        let offsets = offsets + by_offset as u32;
        let times = times + by_time as u32;
        let is_bad = is_at_end && (offsets, times) != (segment.offsets.len(), segment.times.len());
        Ok(if is_bad { Indexes::Bad } else { Indexes::Matched(offsets, times) })
    }

    /// The intact batches that overlap `offsets`, up to the first damage. Fails if that comes first.
    pub fn read_verified(
        &mut self,
        offsets: &Range<Offset>,
        bytes_max: u32,
        epochs: &[(Epoch, Offset)],
    ) -> DiskResult<Vec<u8>> {
        let mut batches = Vec::new();
        for i in self.segments.floor(offsets.start)..=self.segments.floor(offsets.end.saturating_sub(1)) {
            let mut verifier = self.verifier(i, epochs, SCAN_BYTES as u64, false)?;
            self.seek(i, &mut verifier, offsets.start)?;
            while verifier.at.offset < offsets.end
                && let Some(part) = verifier.next_part()?
            {
                match part {
                    _ if verifier.at.offset <= offsets.start => {}
                    Part::Damage(region) if batches.is_empty() => {
                        let message = format!("offset {} is damaged", region.offsets.start);
                        return Err(self.segments.corruption_error(&message));
                    }
                    Part::Damage(_) => return Ok(batches),
                    Part::Batch(position, head) => {
                        let is_full = !batches.is_empty() && batches.len() + head.size as usize > bytes_max as usize;
                        if is_full || head.base_offset >= offsets.end {
                            return Ok(batches);
                        }
                        batches.extend_from_slice(verifier.buffer.get(position, u64::from(head.size))?);
                    }
                }
            }
        }
        Ok(batches)
    }

    fn verifier<'a>(
        &mut self,
        i: usize,
        epochs: &'a [(Epoch, Offset)],
        chunk_bytes: u64,
        bypasses_cache: bool,
    ) -> DiskResult<Verifier<'a, D::File>> {
        let segments = &mut self.segments;
        let Segment { base, size, .. } = segments.list[i];
        // An open file may have lost its name, so a closed segment is opened again. The result is dropped if the
        // segment has left the log.
        let may_be_lost = segments.must_reach_next_segment(i);
        let file = match may_be_lost {
            true => segments.list[i].open_file(&segments.disk, &segments.dir, LOG),
            false => segments.file(base),
        };
        let file = match file {
            Err(error) if may_be_lost && error.kind == DiskErrorKind::NotFound => None,
            file => Some(file?),
        };
        let buffer = FileBuffer::new(file, u64::from(size), chunk_bytes, bypasses_cache);
        Ok(verifier_of(segments, i, buffer, epochs))
    }

    /// Moves a new verifier to an indexed batch below `offset`, if the entry and the batch confirm each other.
    fn seek(&mut self, i: usize, verifier: &mut Verifier<'_, D::File>, offset: Offset) -> DiskResult<()> {
        if self.segments.ensure_indexed(i).is_err() || offset <= verifier.segment {
            return Ok(());
        }
        let segment = &self.segments.list[i];
        let open = || segment.open_file(&self.segments.disk, &self.segments.dir, INDEX);
        let entry =
            segment.offsets.last_where(open, |entry| segment.base + i64::from(read_offset_entry(entry).0) < offset);
        let Ok(Some(entry)) = entry else { return Ok(()) };
        let (relative, position) = read_offset_entry(&entry);
        let position = u64::from(position);
        let end = verifier.end;
        if let Some(head) = verifier.intact(Boundary::new(position, segment.base), end)?
            && head.last_offset == segment.base + i64::from(relative)
            && head.last_offset < offset
        {
            let position = position + u64::from(head.size);
            verifier.at = Boundary { position, offset: head.last_offset + 1, epoch: Some(head.epoch) };
        }
        Ok(())
    }
}

impl<D: Disk> Segments<D> {
    /// Takes over the indexes that a check has rebuilt, queues their writes, and returns their base offset. While the
    /// log `is_writing`, the indexes of its last two segments are left for a later check.
    pub fn adopt_rebuilt(
        &mut self,
        queue: &mut SideWriteQueue<D::File>,
        checked: &mut Checked,
        is_writing: bool,
    ) -> Option<Offset> {
        let mut segment = checked.rebuilt.take()?;
        let i = self.list.binary_search_by_key(&segment.base, |other| other.base).ok()?;
        let is_in_use = (is_writing || !queue.is_empty()) && i + 2 >= self.list.len();
        if is_in_use || self.staged.is_some() || segment.size != self.list[i].size {
            return None;
        }
        if i + 1 < self.list.len() {
            segment.seal();
        }
        segment.last_write = self.list[i].last_write;
        self.list[i] = segment;
        queue.push_indexes(&self.list[i], [IndexFile::Rebuilt, IndexFile::Rebuilt]);
        self.read_positions.clear();
        Some(self.list[i].base)
    }
}

/// A verifier at the start of segment `i`, whose file is in `buffer`.
pub(super) fn verifier_of<'a, D: Disk>(
    segments: &Segments<D>,
    i: usize,
    buffer: FileBuffer<D::File>,
    epochs: &'a [(Epoch, Offset)],
) -> Verifier<'a, D::File> {
    let segment = segments.list[i].base;
    let at = Boundary::new(0, segment);
    let end = Boundary::new(u64::from(segments.list[i].size), segments.end_of(i));
    let must_reach_end = segments.must_reach_next_segment(i);
    Verifier { buffer, segment, at, end, must_reach_end, regions: segments.damage.regions_in(segment), epochs }
}
