//! Overwrites a damaged region in place: with another replica's batches, or with padding if an operator gives it up.
//!
//! The flusher does it, which orders it with truncation and deletion. The region stays until the new bytes are synced.

use super::DamagedRegion;
use super::verifier::epoch_at;
use crate::disk::{Disk, DiskError, DiskErrorKind, DiskFile, DiskResult, read_or_zeros};
use crate::names::{LOG, segment_path};
use crate::segment::{SEGMENT_BYTES_MAX, open_optional, open_or_create};
use crate::segments::Segments;
use crate::tail::UnsyncedTail;
use kq_base::record::batch::{self, BatchHeader, HEADER_BYTES, LENGTH_OVERHEAD_BYTES};
use kq_base::record::compact::filler;
use kq_base::types::{Epoch, Offset};
use std::ops::Range;
use std::sync::{Arc, OnceLock};

/// The checksum's place in a batch. It covers all later bytes.
const CRC: Range<usize> = 17..21;
/// The start of the names of the files with bytes that an operator has given up.
const LOST_PREFIX: &str = ".kq_lost_";
const CHUNK_BYTES: u64 = 512 << 10;
/// A header, and a control record without a value.
const PADDING_BYTES_MIN: u64 = HEADER_BYTES as u64 + 11;
/// Version 0, and a control type that Kafka does not use. Clients ignore unknown types.
const PADDING_KEY: [u8; 4] = [0, 0, 0x7f, 0xff];

type Batch<'a> = (BatchHeader, &'a [u8]);
/// The position and the offset up to which a region was overwritten, or `None` if the batches do not fit.
type Overwritten = DiskResult<Option<(u64, Offset)>>;

pub enum Repair {
    /// Another replica's batches.
    Batches(Vec<u8>),
    /// Padding that consumers skip.
    GiveUp,
}

pub struct PendingRepair {
    pub region: DamagedRegion,
    outcome: Arc<OnceLock<Overwritten>>,
}

impl PendingRepair {
    /// `None` until the flusher has run.
    pub fn outcome(&self) -> Option<Overwritten> {
        self.outcome.get().cloned()
    }
}

/// The flusher's part of a repair.
pub(crate) struct RepairWrite {
    region: DamagedRegion,
    repair: Repair,
    /// The leader epochs that the batches must have.
    epochs: Vec<(Epoch, Offset)>,
    is_compacted: bool,
    /// Another copy may be compacted differently, and no bytes are left that could show it.
    is_unknown: bool,
    /// The region is at the end of a file that may have been cut short, so its size says nothing about its batches.
    may_grow: bool,
    outcome: Arc<OnceLock<Overwritten>>,
}

impl RepairWrite {
    /// Returns `None` if no damaged region has these offsets.
    pub(crate) fn plan<D: Disk>(
        segments: &Segments<D>,
        offsets: &Range<Offset>,
        repair: Repair,
        cleaned_to: Offset,
        epochs: Vec<(Epoch, Offset)>,
    ) -> Option<(PendingRepair, RepairWrite)> {
        let region = segments.damage().region_of(offsets)?.clone();
        let outcome = Arc::new(OnceLock::new());
        let pending = PendingRepair { region: region.clone(), outcome: Arc::clone(&outcome) };
        let is_compacted = segments.config().compact || offsets.start < cleaned_to;
        let i = segments.floor(region.segment);
        let is_cut = (segments.must_reach_next_segment(i) && !is_compacted) || region.bytes.is_empty();
        let is_unknown = region.bytes.is_empty() && segments.config().compact && offsets.start < cleaned_to;
        let may_grow = is_cut && region.bytes.end == u64::from(segments.all()[i].size);
        Some((pending, RepairWrite { region, repair, epochs, is_compacted, is_unknown, may_grow, outcome }))
    }

    /// Writes and syncs the new bytes, and sets the outcome. Only an I/O error is also returned. Blocks.
    pub(crate) fn run<D: Disk>(self, disk: &D, dir: &str, tail: Option<&UnsyncedTail<D::File>>) -> DiskResult<()> {
        let result = self.overwrite(disk, dir, tail);
        let failure = result.clone().err().filter(|error| error.kind == DiskErrorKind::Io);
        let _ = self.outcome.set(result);
        failure.map_or(Ok(()), Err)
    }

    fn overwrite<D: Disk>(&self, disk: &D, dir: &str, tail: Option<&UnsyncedTail<D::File>>) -> Overwritten {
        let RepairWrite { region, epochs, .. } = self;
        let file = open_or_create(disk, &segment_path(dir, region.segment, LOG))?;
        let repaired = match &self.repair {
            Repair::Batches(_) if self.is_unknown => None,
            Repair::Batches(batches) => {
                restore_batches(&file, region, batches, epochs, self.is_compacted, self.may_grow)?
            }
            Repair::GiveUp if self.may_grow => {
                let bytes = region.bytes.start..region.bytes.end.max(region.bytes.start + PADDING_BYTES_MIN);
                give_up(disk, dir, &file, &DamagedRegion { bytes, ..region.clone() }, epochs)?
            }
            Repair::GiveUp => give_up(disk, dir, &file, region, epochs)?,
        };
        if repaired.is_some() {
            file.sync().map_err(DiskError::unsynced)?;
            disk.sync_dir(dir).map_err(DiskError::unsynced)?;
            tail.map_or(Ok(()), |tail| tail.check())?;
        }
        Ok(repaired)
    }
}

/// Removes the files with the bytes that an operator has given up.
pub(crate) fn erase_lost<D: Disk>(disk: &D, dir: &str) -> DiskResult<()> {
    for name in disk.list(dir)?.iter().filter(|name| name.starts_with(LOST_PREFIX)) {
        disk.remove(&format!("{dir}/{name}"))?;
    }
    Ok(())
}

fn restore_batches<F: DiskFile>(
    file: &F,
    region: &DamagedRegion,
    bytes: &[u8],
    epochs: &[(Epoch, Offset)],
    is_compacted: bool,
    may_grow: bool,
) -> Overwritten {
    let mut offered = Vec::new();
    let mut next = region.offsets.start;
    for (header, bytes) in batch::batches(bytes).map_while(Result::ok) {
        // Another epoch at the same offset means other records.
        let has_epoch = epoch_at(epochs, header.base_offset).is_none_or(|epoch| epoch == header.leader_epoch);
        if has_epoch
            && header.base_offset >= next
            && header.next_offset() <= region.offsets.end
            && batch::check(bytes).is_ok()
        {
            next = header.next_offset();
            offered.push((header, bytes));
        }
    }
    let mut chosen = contiguous(region, &offered);
    let position = region.bytes.start + size_of_all(&chosen);
    if may_grow
        && position <= SEGMENT_BYTES_MAX
        && (position >= region.bytes.end || !reaches_end(region, &chosen))
        && let Some((last, _)) = chosen.last()
    {
        write_batches(file, region, &chosen)?;
        return Ok(Some((position, last.next_offset())));
    }
    if end_of(region, &chosen).is_none_or(|end| is_compacted && end != (region.bytes.end, region.offsets.end))
        || (size_of_all(&chosen) == region.bytes.end - region.bytes.start && !reaches_end(region, &chosen))
    {
        let mut local = vec![0; bytes.len().min((region.bytes.end - region.bytes.start) as usize)];
        read_or_zeros(file, &mut local, region.bytes.start)?;
        chosen = recognized(&local, &offered);
    }
    if chosen.is_empty() && is_compacted {
        // A follower has empty batches where its leader has gaps.
        offered.retain(|(header, _)| header.count > 0 || header.has_producer());
        if end_of(region, &offered) == Some((region.bytes.end, region.offsets.end)) {
            chosen = offered;
        }
    }
    let Some(end) = end_of(region, &chosen) else { return Ok(None) };
    write_batches(file, region, &chosen)?;
    // Compaction has removed the offsets for which no bytes are left.
    Ok(Some(if end.0 == region.bytes.end { (end.0, region.offsets.end) } else { end }))
}

fn write_batches<F: DiskFile>(file: &F, region: &DamagedRegion, batches: &[Batch<'_>]) -> DiskResult<()> {
    let parts: Vec<&[u8]> = batches.iter().map(|(_, bytes)| *bytes).collect();
    file.write_at(&parts, region.bytes.start).map_err(confined)
}

/// A write to a part of an unreadable page fails, which says nothing about the rest of the disk.
fn confined(error: DiskError) -> DiskError {
    if error.kind == DiskErrorKind::Io { DiskError { kind: DiskErrorKind::Damaged, ..error } } else { error }
}

fn size_of_all(batches: &[Batch<'_>]) -> u64 {
    batches.iter().map(|(_, bytes)| bytes.len() as u64).sum()
}

fn reaches_end(region: &DamagedRegion, batches: &[Batch<'_>]) -> bool {
    batches.last().is_some_and(|(header, _)| header.next_offset() == region.offsets.end)
}

/// The position and the offset after `batches`, if they fill the region or leave space for another batch.
fn end_of(region: &DamagedRegion, batches: &[Batch<'_>]) -> Option<(u64, Offset)> {
    let position = region.bytes.start + size_of_all(batches);
    let offset = batches.last()?.0.next_offset();
    let leaves_space = position + HEADER_BYTES as u64 <= region.bytes.end && offset < region.offsets.end;
    if position == region.bytes.end || leaves_space { Some((position, offset)) } else { None }
}

/// The batches that follow the region's start without a gap.
fn contiguous<'a>(region: &DamagedRegion, offered: &[Batch<'a>]) -> Vec<Batch<'a>> {
    let mut next = region.offsets.start;
    let batches = offered.iter().copied();
    batches.take_while(|(header, _)| std::mem::replace(&mut next, header.next_offset()) == header.base_offset).collect()
}

/// The batches that the damaged bytes still identify. The source may have others, which compaction has removed here.
fn recognized<'a>(mut local: &[u8], offered: &[Batch<'a>]) -> Vec<Batch<'a>> {
    let mut found = Vec::new();
    for &(header, bytes) in offered {
        let Some((old, rest)) = local.split_at_checked(bytes.len()) else { continue };
        let is_unique = || offered.iter().filter(|(other, _)| other.crc == header.crc).count() == 1;
        let has_content = old[CRC] == bytes[CRC] || old[CRC.end..] == bytes[CRC.end..];
        if has_content && (old[..8] == bytes[..8] || (header.count > 0 && is_unique())) {
            found.push((header, bytes));
            local = rest;
        }
    }
    found
}

/// Saves the damaged bytes, and replaces them with batches of the same size and offsets that consumers skip.
fn give_up<D: Disk>(
    disk: &D,
    dir: &str,
    file: &D::File,
    region: &DamagedRegion,
    epochs: &[(Epoch, Offset)],
) -> Overwritten {
    let size = region.bytes.end - region.bytes.start;
    let Range { start, end } = region.offsets.clone();
    if (size < PADDING_BYTES_MIN && size != HEADER_BYTES as u64) || end - start > i64::from(i32::MAX) {
        let what = format!("no batch fits into the {size} damaged bytes (hint: kq topic trim, up to offset {end})");
        return Err(DiskError { kind: DiskErrorKind::Damaged, what });
    }
    save_bytes(disk, dir, file, region)?;
    let count = size.div_ceil(CHUNK_BYTES).min((end - start) as u64);
    for n in 0..count {
        let position = region.bytes.start + n * (size / count);
        let base = start + n as i64;
        let (bytes, last) = if n + 1 == count { (region.bytes.end - position, end - 1) } else { (size / count, base) };
        let epoch = epoch_at(epochs, base).or(epochs.first().map(|(epoch, _)| *epoch)).unwrap_or(0);
        file.write_at(&[&padding(base, last, epoch, bytes as usize)], position).map_err(confined)?;
    }
    Ok(Some((region.bytes.end, end)))
}

fn save_bytes<D: Disk>(disk: &D, dir: &str, file: &D::File, region: &DamagedRegion) -> DiskResult<()> {
    let path = format!("{dir}/{LOST_PREFIX}{}_{}", region.offsets.start, region.offsets.end - 1);
    // An interrupted attempt has saved the bytes before it overwrote any.
    if open_optional(disk, &path)?.is_none() {
        let staged = format!("{path}.tmp");
        let copy = disk.create(&staged)?;
        for position in region.bytes.clone().step_by(CHUNK_BYTES as usize) {
            let mut chunk = vec![0; CHUNK_BYTES.min(region.bytes.end - position) as usize];
            read_or_zeros(file, &mut chunk, position)?;
            copy.write_at(&[&chunk], position - region.bytes.start)?;
        }
        copy.sync()?;
        disk.rename(&staged, &path)?;
    }
    disk.sync_dir(dir).map_err(DiskError::unsynced)
}

/// A batch of exactly `size` bytes: an empty one, or a control batch without a producer.
fn padding(base: Offset, last: Offset, epoch: Epoch, size: usize) -> Vec<u8> {
    let mut bytes = filler(base, last, epoch);
    if size == HEADER_BYTES {
        return bytes;
    }
    let empty = BatchHeader::peek(&bytes).expect("a filler has a header");
    let length = (size - LENGTH_OVERHEAD_BYTES) as i32;
    bytes = BatchHeader { length, attributes: 0x20, count: 1, base_timestamp: 0, ..empty }.to_bytes().to_vec();
    // Both lengths get the same width, because the shortest varints cannot produce every size.
    let record = size - HEADER_BYTES;
    let width = (2 * record).ilog2() as usize / 7 + 1;
    let varint = |value: usize| {
        (0..width).map(move |n| (((2 * value) >> (7 * n)) & 0x7f) as u8 | (u8::from(n + 1 < width) << 7))
    };
    bytes.extend(varint(record - width));
    // The attributes, the timestamp delta, the offset delta and the key's length.
    bytes.extend([0, 0, 0, 8]);
    bytes.extend(PADDING_KEY);
    bytes.extend(varint(record - 2 * width - 9));
    bytes.resize(size, 0);
    batch::set_max_timestamp(&mut bytes, 0);
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn padding_of_any_size_is_a_valid_batch() {
        for size in (72..300).chain(8240..8280) {
            let bytes = padding(5, 9, 3, size);
            let decoded = kq_base::record::decode(&bytes, size).unwrap();
            assert!(decoded.header.is_control() && decoded.iter().all(|record| record.is_ok()), "{size}");
            assert_eq!((bytes.len(), decoded.header.next_offset()), (size, 10));
        }
    }
}
