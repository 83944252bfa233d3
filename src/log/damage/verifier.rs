//! `Verifier`: divides a segment into intact batches and damage.
//!
//! The checksum omits the base offset, the length and the leader epoch. A wrong length fails the checksum anyway, and
//! the other two are compared with the neighbours and the leader epoch cache.

use super::DamagedRegion;
use crate::disk::{DiskFile, DiskResult, read_around_damage};
use crate::scanner::{BatchSummary, HEADER_BYTES, SCAN_BYTES};
use kq_base::record::batch;
use kq_base::types::{Epoch, Offset};
use std::ops::Range;

const HEADER: u64 = HEADER_BYTES as u64;
/// A larger batch is read only if a header follows it, because a damaged length can claim a gigabyte.
const TRUSTED_LENGTH_MAX: u32 = 16 << 20;
/// The place of the magic byte in a batch.
const MAGIC_AT: u64 = 16;

/// The place between two batches.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Boundary {
    pub position: u64,
    /// The offset after the previous batch.
    pub offset: Offset,
    /// The previous batch's leader epoch, if known.
    pub epoch: Option<Epoch>,
}

impl Boundary {
    pub(crate) fn new(position: u64, offset: Offset) -> Boundary {
        Boundary { position, offset, epoch: None }
    }
}

pub(crate) enum Part {
    Batch(u64, BatchSummary),
    Damage(DamagedRegion),
}

/// A buffered part of a file. Bytes that are lost or unreadable read as zeros, as do those of a missing file.
pub(crate) struct FileBuffer<F> {
    file: Option<F>,
    size: u64,
    chunk_bytes: u64,
    bypasses_cache: bool,
    start: u64,
    bytes: Vec<u8>,
}

impl<F: DiskFile> FileBuffer<F> {
    pub(crate) fn new(file: Option<F>, size: u64, chunk_bytes: u64, bypasses_cache: bool) -> Self {
        FileBuffer { file, size, chunk_bytes, bypasses_cache, start: 0, bytes: Vec::new() }
    }

    pub(crate) fn get(&mut self, position: u64, len: u64) -> DiskResult<&[u8]> {
        if position < self.start || position + len > self.start + self.bytes.len() as u64 {
            // The next header is needed with every batch.
            let wanted = self.chunk_bytes.max(len + HEADER).min(self.size.saturating_sub(position)).max(len);
            self.start = position;
            self.bytes = vec![0; wanted as usize];
            if let Some(file) = &self.file {
                read_around_damage(
                    file,
                    &mut self.bytes,
                    position,
                    if self.bypasses_cache { F::read_uncached } else { F::read_at },
                )?;
            }
        }
        Ok(&self.bytes[(position - self.start) as usize..][..len as usize])
    }

    /// The first position from `from` on at which a batch could begin.
    fn find_magic(&mut self, mut from: u64, limit: u64) -> DiskResult<Option<u64>> {
        while from + HEADER <= limit {
            self.get(from, HEADER)?;
            let buffered = &self.bytes[(from + MAGIC_AT - self.start) as usize..];
            match buffered.iter().position(|byte| *byte == 2) {
                Some(at) => return Ok(Some(from + at as u64)),
                None => from += buffered.len() as u64,
            }
        }
        Ok(None)
    }
}

pub(crate) struct Verifier<'a, F> {
    pub buffer: FileBuffer<F>,
    pub segment: Offset,
    pub at: Boundary,
    pub end: Boundary,
    /// Offsets between the last batch and `end` are damage.
    pub must_reach_end: bool,
    /// The segment's known damage, which is not read again.
    pub regions: Vec<DamagedRegion>,
    /// Empty if the log has no leader epoch cache.
    pub epochs: &'a [(Epoch, Offset)],
}

pub(super) fn epoch_at(epochs: &[(Epoch, Offset)], offset: Offset) -> Option<Epoch> {
    epochs[..epochs.partition_point(|(_, start)| *start <= offset)].last().map(|(epoch, _)| *epoch)
}

/// Visits the intact batches among `bytes` of a segment that no log has open, until `visit` returns false. Returns where
/// it has stopped, and how many of the bytes before that are damaged.
pub(crate) fn visit_intact<F: DiskFile>(
    file: &F,
    bytes: Range<u64>,
    mut visit: impl FnMut(u64, &BatchSummary, &[u8]) -> bool,
) -> DiskResult<(u64, u64)> {
    let buffer = FileBuffer::new(Some(file.clone()), bytes.end, SCAN_BYTES as u64, false);
    let at = Boundary::new(bytes.start, 0);
    let end = Boundary::new(bytes.end, Offset::MAX);
    let mut verifier =
        Verifier { buffer, segment: 0, at, end, must_reach_end: false, regions: Vec::new(), epochs: &[] };
    let mut damaged_bytes = 0;
    while let Some(part) = verifier.next_part()? {
        match part {
            Part::Damage(region) => damaged_bytes += region.bytes.end - region.bytes.start,
            Part::Batch(at, head) if visit(at, &head, verifier.buffer.get(at, u64::from(head.size))?) => {}
            Part::Batch(..) => break,
        }
    }
    Ok((verifier.at.position, damaged_bytes))
}

impl<F: DiskFile> Verifier<'_, F> {
    pub(crate) fn next_part(&mut self) -> DiskResult<Option<Part>> {
        while self.at.position < self.end.position {
            let from = self.at;
            let limit = match self.regions.iter().find(|region| region.bytes.end > from.position) {
                Some(region) if region.bytes.start <= from.position => {
                    self.at = Boundary::new(region.bytes.end, region.offsets.end);
                    return Ok(Some(Part::Damage(region.clone())));
                }
                Some(region) => Boundary::new(region.bytes.start, region.offsets.start),
                None => self.end,
            };
            if let Some(head) = self.intact(from, limit)? {
                let position = from.position + u64::from(head.size);
                self.at = Boundary { position, offset: head.last_offset + 1, epoch: Some(head.epoch) };
                return Ok(Some(Part::Batch(from.position, head)));
            }
            // Bytes after the last offset, such as preallocated space, hold no records.
            if from.offset >= limit.offset {
                self.at = limit;
                continue;
            }
            self.at = self.next_intact(from, limit)?;
            let bytes = from.position..self.at.position;
            let offsets = from.offset..self.at.offset;
            return Ok(Some(Part::Damage(DamagedRegion { segment: self.segment, bytes, offsets })));
        }
        if self.must_reach_end && self.at.offset < self.end.offset {
            let size = self.end.position;
            let offsets = self.at.offset..self.end.offset;
            self.at = self.end;
            return Ok(Some(Part::Damage(DamagedRegion { segment: self.segment, bytes: size..size, offsets })));
        }
        Ok(None)
    }

    /// The batch at `at`, if nothing is wrong with it.
    pub(crate) fn intact(&mut self, at: Boundary, limit: Boundary) -> DiskResult<Option<BatchSummary>> {
        let Some(head) = self.fitting_header(at, limit)? else { return Ok(None) };
        if (head.size > TRUSTED_LENGTH_MAX && !self.has_successor(at.position, &head, limit)?)
            || batch::check(self.buffer.get(at.position, u64::from(head.size))?).is_err()
        {
            return Ok(None);
        }
        let next = self.header(at.position + u64::from(head.size), limit)?;
        // Compaction leaves gaps. But a batch that overlaps the next one, and would fit into its gap, has moved.
        let earliest_end = at.offset + (head.last_offset - head.base_offset) + 1;
        let has_moved = next.is_some_and(|next| (earliest_end..=head.last_offset).contains(&next.base_offset));
        Ok(if !has_moved && !self.has_wrong_epoch(at, &head, next) { Some(head) } else { None })
    }

    fn has_wrong_epoch(&self, at: Boundary, head: &BatchSummary, next: Option<BatchSummary>) -> bool {
        let Some(expected) = epoch_at(self.epochs, head.base_offset) else {
            return next.is_some_and(|next| at.epoch == Some(next.epoch) && head.epoch != next.epoch);
        };
        // If a neighbour contradicts the cache too, the cache is the likelier to be wrong.
        let agrees = |epoch: Epoch, offset: Offset| epoch_at(self.epochs, offset).is_none_or(|cached| cached == epoch);
        head.epoch != expected
            && at.epoch.is_none_or(|epoch| agrees(epoch, at.offset - 1))
            && next.is_none_or(|next| agrees(next.epoch, next.base_offset))
    }

    /// The start of the first intact batch after the damaged one at `from`, or else `limit`.
    fn next_intact(&mut self, from: Boundary, limit: Boundary) -> DiskResult<Boundary> {
        // A record can hold the bytes of a batch, so the damaged batch's own length is tried before a search.
        if let Some(head) = self.header(from.position, limit)? {
            let offset = from.offset + (head.last_offset - head.base_offset) + 1;
            let at = Boundary::new(from.position + u64::from(head.size), offset);
            if let Some(next) = self.intact(at, limit)?
                && (next.base_offset == offset || next.base_offset - 1 == head.last_offset)
            {
                return Ok(Boundary::new(at.position, next.base_offset));
            }
        }
        let mut position = from.position + HEADER - 1;
        while let Some(next) = self.buffer.find_magic(position + 1, limit.position)? {
            position = next;
            let at = Boundary::new(position, from.offset + 1);
            if let Some(head) = self.fitting_header(at, limit)?
                && self.has_successor(position, &head, limit)?
                && self.intact(at, limit)?.is_some()
            {
                return Ok(Boundary::new(position, head.base_offset));
            }
        }
        Ok(limit)
    }

    fn has_successor(&mut self, position: u64, head: &BatchSummary, limit: Boundary) -> DiskResult<bool> {
        let after = position + u64::from(head.size);
        Ok(after == limit.position || self.header(after, limit)?.is_some())
    }

    /// The header at `at`, if its bytes and offsets lie between the two boundaries.
    fn fitting_header(&mut self, at: Boundary, limit: Boundary) -> DiskResult<Option<BatchSummary>> {
        Ok(self.header(at.position, limit)?.filter(|head| {
            at.position + u64::from(head.size) <= limit.position
                && head.base_offset >= at.offset
                && head.last_offset < limit.offset
        }))
    }

    fn header(&mut self, position: u64, limit: Boundary) -> DiskResult<Option<BatchSummary>> {
        if position + HEADER > limit.position {
            return Ok(None);
        }
        Ok(BatchSummary::parse(self.buffer.get(position, HEADER)?))
    }
}
