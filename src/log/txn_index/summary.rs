//! `IndexSummary`: what a log keeps in memory about one `.txnindex` file.
//!
//! The file is divided into blocks of equally many entries. The summary has the offsets and a checksum of each, so a
//! search reads only the blocks that it needs, and verifies them. Entries stay in memory until their write is confirmed.

use crate::disk::{Disk, DiskResult, read_or_zeros};
use crate::names::{TXN_INDEX, segment_path};
use crate::segment::open_optional;
use kq_base::record::crc::crc32c_append;
use kq_base::record::transactions::AbortedTxn;
use kq_base::types::Offset;

/// A block takes about two pages on disk, and 24 bytes in memory.
const BLOCK_ENTRIES: usize = 256;
const BLOCK_BYTES: usize = BLOCK_ENTRIES * AbortedTxn::BYTES;

#[derive(Clone, Copy)]
pub(super) struct Block {
    /// The lowest first offset of its transactions.
    pub first_offset: Offset,
    pub last_marker: Offset,
    /// The checksum of the file up to the end of this block.
    crc: u32,
}

#[derive(Clone)]
pub(super) struct IndexSummary {
    /// The base offset of the segment that has the markers.
    pub base: Offset,
    blocks: Vec<Block>,
    count: usize,
    /// The last entries, which the file may lack.
    unwritten: Vec<AbortedTxn>,
}

impl IndexSummary {
    pub(super) fn new(base: Offset) -> IndexSummary {
        IndexSummary { base, blocks: Vec::new(), count: 0, unwritten: Vec::new() }
    }

    /// Summarizes a file's entries with a marker below `upto`. Returns `None` unless the file begins with `length`
    /// bytes that have the checksum `crc`.
    pub(super) fn load<D: Disk>(
        disk: &D,
        dir: &str,
        base: Offset,
        (length, crc): (u32, u32),
        upto: Offset,
    ) -> DiskResult<Option<IndexSummary>> {
        let Some(file) = open_optional(disk, &segment_path(dir, base, TXN_INDEX))? else { return Ok(None) };
        let mut summary = IndexSummary::new(base);
        let mut computed = 0;
        for position in (0..length as usize).step_by(BLOCK_BYTES) {
            let mut bytes = vec![0; BLOCK_BYTES.min(length as usize - position)];
            let read = read_or_zeros(&file, &mut bytes, position as u64)?;
            let mut entries: Vec<AbortedTxn> = AbortedTxn::decode_all(&bytes[..read]).collect();
            if entries.len() * AbortedTxn::BYTES != bytes.len() {
                return Ok(None);
            }

            computed = crc32c_append(computed, &bytes);
            entries.retain(|entry| entry.marker_offset < upto);
            summary.extend(&entries);
            summary.on_stored(summary.count);
        }
        Ok(if computed == crc { Some(summary) } else { None })
    }

    pub(super) fn blocks(&self) -> &[Block] {
        &self.blocks
    }

    /// The offset after the last marker, or 0 without entries.
    pub(super) fn end(&self) -> Offset {
        self.blocks.last().map_or(0, |block| block.last_marker + 1)
    }

    /// The length and checksum of the file with all entries.
    pub(super) fn length_and_crc(&self) -> (u32, u32) {
        ((self.count * AbortedTxn::BYTES) as u32, self.crc_before(self.blocks.len()))
    }

    fn crc_before(&self, block: usize) -> u32 {
        self.blocks[..block].last().map_or(0, |earlier| earlier.crc)
    }

    /// The number of entries that are known to be in the file.
    pub(super) fn stored_count(&self) -> usize {
        self.count - self.unwritten.len()
    }

    pub(super) fn unwritten(&self) -> &[AbortedTxn] {
        &self.unwritten
    }

    /// Adds entries with later markers.
    pub(super) fn extend(&mut self, mut entries: &[AbortedTxn]) {
        self.unwritten.extend_from_slice(entries);
        while !entries.is_empty() {
            let used = self.count % BLOCK_ENTRIES;
            let (part, rest) = entries.split_at(entries.len().min(BLOCK_ENTRIES - used));
            let crc = crc32c_append(self.crc_before(self.blocks.len()), &AbortedTxn::encode_all(part));
            let continued = if used > 0 { self.blocks.pop() } else { None };
            let earlier_first = continued.map_or(Offset::MAX, |block| block.first_offset);
            let first_offset = part.iter().map(|entry| entry.first_offset).fold(earlier_first, Offset::min);

            self.blocks.push(Block { first_offset, last_marker: part[part.len() - 1].marker_offset, crc });
            self.count += part.len();
            entries = rest;
        }
    }

    /// Notes that the file has the first `count` entries.
    pub(super) fn on_stored(&mut self, count: usize) {
        let confirmed = count.saturating_sub(self.stored_count());
        self.unwritten = self.unwritten.split_off(confirmed);
    }

    /// Drops the entries with a marker at or above `end`. Changes nothing and returns false if the block that it has
    /// to cut is damaged.
    pub(super) fn truncate<D: Disk>(&mut self, disk: &D, dir: &str, end: Offset) -> DiskResult<bool> {
        let block = self.blocks.partition_point(|block| block.last_marker < end);
        if block == self.blocks.len() {
            return Ok(true);
        }
        let Some(mut entries) = self.read_block(disk, dir, block)? else { return Ok(false) };
        entries.retain(|entry| entry.marker_offset < end);

        let stored = self.stored_count();
        self.blocks.truncate(block);
        self.count = block * BLOCK_ENTRIES;
        self.unwritten.truncate(self.count.saturating_sub(stored));
        self.extend(&entries);
        self.on_stored(stored.min(self.count));
        Ok(true)
    }

    /// The entries of a block, or `None` if the file is missing, short or damaged. Blocks.
    pub(super) fn read_block<D: Disk>(&self, disk: &D, dir: &str, block: usize) -> DiskResult<Option<Vec<AbortedTxn>>> {
        let first = block * BLOCK_ENTRIES;
        let end = self.count.min(first + BLOCK_ENTRIES);
        let stored = self.stored_count();
        let mut bytes = vec![0; end.min(stored).saturating_sub(first) * AbortedTxn::BYTES];
        if !bytes.is_empty() {
            let Some(file) = open_optional(disk, &segment_path(dir, self.base, TXN_INDEX))? else { return Ok(None) };
            if read_or_zeros(&file, &mut bytes, (block * BLOCK_BYTES) as u64)? < bytes.len() {
                return Ok(None);
            }
        }

        let unwritten = &self.unwritten[first.saturating_sub(stored)..end.saturating_sub(stored)];
        bytes.extend(AbortedTxn::encode_all(unwritten));
        if crc32c_append(self.crc_before(block), &bytes) != self.blocks[block].crc {
            return Ok(None);
        }
        Ok(Some(AbortedTxn::decode_all(&bytes).collect()))
    }
}
