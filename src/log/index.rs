//! `Index`: an `.index` or `.timeindex` file, with its newest entries buffered in memory. It costs one write of up to 4
//! KiB per roughly 2 MB of log and keeps no file open. After an unclean shutdown, an index file is trusted only as far
//! as a [checkpoint](super::resume) covers it.

use super::disk::{DiskFile, DiskResult, read_or_zeros};
use kq_base::types::{Millis, Offset};
use kq_base::wire::{Reader, Writer};

/// Size at which buffered entries are written to the file.
const TAIL_BYTES_MAX: usize = 4080;
/// A binary search reads its remaining range in one call once it is this small.
const BLOCK_BYTES: usize = 4080;

/// Bytes of an offset index entry: relative offset (4), position (4).
pub(super) const OFFSET_ENTRY_BYTES: usize = 8;
/// Bytes of a time index entry: timestamp (8), relative offset (4).
pub(super) const TIME_ENTRY_BYTES: usize = 12;

/// An index of `W`-byte entries, sorted by every field.
#[derive(Clone, Debug, Default)]
pub(super) struct Index<const W: usize> {
    /// Number of entries in the file.
    stored: u32,
    /// Later entries that are not written yet.
    tail: Vec<[u8; W]>,
}

pub(super) type OffsetIndex = Index<OFFSET_ENTRY_BYTES>;
pub(super) type TimeIndex = Index<TIME_ENTRY_BYTES>;

impl<const W: usize> Index<W> {
    /// Creates an index for a file of length `bytes`. Returns `None` if that is not a multiple of the entry size.
    pub(super) fn stored(bytes: u64) -> Option<Self> {
        let stored = u32::try_from(bytes / W as u64).ok()?;
        if bytes.is_multiple_of(W as u64) { Some(Index { stored, tail: Vec::new() }) } else { None }
    }

    /// Number of entries.
    pub(super) fn len(&self) -> u32 {
        self.stored + self.tail.len() as u32
    }

    /// Length of the entries in the file.
    pub(super) fn stored_bytes(&self) -> u64 {
        u64::from(self.stored) * W as u64
    }

    /// Whether [`Index::last_where`] needs only the buffered entries.
    pub(super) fn is_buffered(&self, predicate: impl Fn(&[u8; W]) -> bool) -> bool {
        self.stored == 0 || self.tail.first().is_some_and(predicate)
    }

    /// Buffers an entry. Returns true if [`Index::flush`] is due.
    pub(super) fn push(&mut self, entry: [u8; W]) -> bool {
        self.tail.push(entry);
        self.tail.len() >= TAIL_BYTES_MAX / W
    }

    /// Writes the buffered entries to the file.
    pub(super) fn flush<F: DiskFile>(&mut self, file: &F) -> DiskResult<()> {
        if !self.tail.is_empty() {
            file.write_at(&[self.tail.as_flattened()], self.stored_bytes())?;
            self.stored += self.tail.len() as u32;
            // A rebuilt index had all of its entries here.
            self.tail = Vec::new();
        }
        Ok(())
    }

    /// The buffered entries, and their position in the file.
    pub(super) fn buffered(&self) -> (u64, Vec<u8>) {
        (self.stored_bytes(), self.tail.as_flattened().to_vec())
    }

    /// Drops the buffered entries that are among the first `bytes` bytes of the file.
    pub(super) fn on_stored(&mut self, bytes: u64) {
        let count = (bytes.saturating_sub(self.stored_bytes()) as usize / W).min(self.tail.len());
        self.tail.drain(..count);
        self.tail.shrink_to(2 * TAIL_BYTES_MAX / W);
        self.stored += count as u32;
    }

    /// Makes an existing file hold exactly this index. It keeps the blocks that the entries need.
    pub(super) fn overwrite<F: DiskFile>(&mut self, file: &F) -> DiskResult<()> {
        let bytes = u64::from(self.len()) * W as u64;
        // This comes first, so that a later flush replaces all of the old entries if the write fails.
        if file.len()? > bytes {
            file.set_len(bytes)?;
        }
        self.flush(file)
    }

    /// The leading entries that satisfy `predicate`.
    pub(super) fn prefix_where<F: DiskFile>(
        &self,
        open: impl FnOnce() -> DiskResult<F>,
        predicate: impl Fn(&[u8; W]) -> bool,
    ) -> DiskResult<Self> {
        let (count, _) = self.search(open, predicate)?;
        let stored = count.min(self.stored);
        Ok(Index { stored, tail: self.tail[..(count - stored) as usize].to_vec() })
    }

    /// Encodes the number of entries in the file, and the buffered ones.
    pub(super) fn encode(&self, w: &mut Writer) {
        w.u32(self.stored);
        w.u32(self.tail.len() as u32);
        w.put(self.tail.as_flattened());
    }

    pub(super) fn decode(r: &mut Reader<'_>) -> Option<Self> {
        let stored = r.u32().ok()?;
        let buffered = r.u32().ok()? as usize;
        let (tail, _) = r.take(buffered * W).ok()?.as_chunks::<W>();
        Some(Index { stored, tail: tail.to_vec() })
    }

    /// Whether no entries are buffered.
    pub(super) fn is_flushed(&self) -> bool {
        self.tail.is_empty()
    }

    /// The last entry, if any.
    pub(super) fn last<F: DiskFile>(&self, open: impl FnOnce() -> DiskResult<F>) -> DiskResult<Option<[u8; W]>> {
        if let Some(entry) = self.tail.last() {
            return Ok(Some(*entry));
        }
        let Some(last) = self.stored.checked_sub(1) else { return Ok(None) };
        let mut entry = [0; W];
        let read = read_or_zeros(&open()?, &mut entry, u64::from(last) * W as u64)?;
        Ok(if read == W { Some(entry) } else { None })
    }

    /// Up to `count` entries from number `first` on. Those that the file has lost are zeros.
    pub(super) fn entries<F: DiskFile>(
        &self,
        open: impl FnOnce() -> DiskResult<F>,
        first: u32,
        count: usize,
    ) -> DiskResult<Vec<[u8; W]>> {
        let stored = count.min(self.stored.saturating_sub(first) as usize);
        let mut entries = vec![[0u8; W]; stored];
        if stored > 0 {
            open()?.read_uncached(entries.as_flattened_mut(), u64::from(first) * W as u64)?;
        }
        entries.extend(self.tail.iter().skip(first.saturating_sub(self.stored) as usize).take(count - stored));
        Ok(entries)
    }

    /// Binary-searches for the last entry that satisfies `predicate`, which must be true for exactly a prefix of the
    /// entries.
    pub(super) fn last_where<F: DiskFile>(
        &self,
        open: impl FnOnce() -> DiskResult<F>,
        predicate: impl Fn(&[u8; W]) -> bool,
    ) -> DiskResult<Option<[u8; W]>> {
        self.search(open, predicate).map(|(_, last)| last)
    }

    /// The number of entries that satisfy `predicate`, and the last of them.
    fn search<F: DiskFile>(
        &self,
        open: impl FnOnce() -> DiskResult<F>,
        predicate: impl Fn(&[u8; W]) -> bool,
    ) -> DiskResult<(u32, Option<[u8; W]>)> {
        if self.is_buffered(&predicate) {
            let n = self.tail.partition_point(&predicate);
            return Ok((self.stored + n as u32, n.checked_sub(1).map(|i| self.tail[i])));
        }
        let file = open()?;
        // Invariant: entry `low - 1` satisfies `predicate` (or `low` is 0), and entry `high` does not (or is buffered).
        let mut low = 0u32;
        let mut high = self.stored;
        let mut found = None;
        while (high - low) as usize > BLOCK_BYTES / W {
            let middle = low + (high - low) / 2;
            let mut entry = [0; W];
            if read_or_zeros(&file, &mut entry, u64::from(middle) * W as u64)? < W {
                return Ok((low, found));
            }
            if predicate(&entry) {
                found = Some(entry);
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        let mut block = [0; BLOCK_BYTES];
        let block = &mut block[..(high - low) as usize * W];
        let read = read_or_zeros(&file, block, u64::from(low) * W as u64)?;
        let (entries, _) = block[..read].as_chunks::<W>();
        let n = entries.partition_point(&predicate);
        Ok((low + n as u32, n.checked_sub(1).map(|i| entries[i]).or(found)))
    }
}

/// Encodes an offset index entry: a batch's last offset, relative to the base offset, and its file position.
pub(super) fn offset_entry(relative: u32, position: u32) -> [u8; OFFSET_ENTRY_BYTES] {
    (u64::from(relative) << 32 | u64::from(position)).to_be_bytes()
}

/// The fields of an offset index entry: relative offset, position.
pub(super) fn read_offset_entry(entry: &[u8; OFFSET_ENTRY_BYTES]) -> (u32, u32) {
    let both = u64::from_be_bytes(*entry);
    ((both >> 32) as u32, both as u32)
}

/// Encodes a time index entry: the largest timestamp so far and the relative last offset of its batch.
pub(super) fn time_entry(timestamp: Millis, relative: u32) -> [u8; TIME_ENTRY_BYTES] {
    let mut entry = [0; TIME_ENTRY_BYTES];
    entry[..8].copy_from_slice(&timestamp.to_be_bytes());
    entry[8..].copy_from_slice(&relative.to_be_bytes());
    entry
}

/// The fields of a time index entry: timestamp, relative offset.
pub(super) fn read_time_entry(e: &[u8; TIME_ENTRY_BYTES]) -> (Millis, Offset) {
    let timestamp = i64::from_be_bytes([e[0], e[1], e[2], e[3], e[4], e[5], e[6], e[7]]);
    (timestamp, i64::from(u32::from_be_bytes([e[8], e[9], e[10], e[11]])))
}
