//! `BatchScanner`: iterates over the batch headers of a segment file with minimal reads.

use super::damage::DamagedRegion;
use super::disk::{DiskFile, DiskResult, read_or_zeros};
use kq_base::collections::resize_with_zeros;
use kq_base::record::{BatchHeader, check};
use kq_base::types::{Epoch, Millis, Offset, ProducerId};

/// Size of a batch header.
pub(super) const HEADER_BYTES: usize = 61;
/// Size of the base offset and length fields, which the length excludes.
pub(super) const LENGTH_PREFIX_BYTES: usize = 12;
/// Read size when only headers are needed.
pub(super) const HEADER_SCAN_BYTES: usize = 8 << 10;
/// Read size when whole batches are needed.
pub(super) const SCAN_BYTES: usize = 256 << 10;

/// No transaction marker is larger.
const MARKER_BYTES_MAX: u64 = 128;

const TRANSACTIONAL_FLAG: i16 = 0x10;
const CONTROL_FLAG: i16 = 0x20;

/// The batch header fields that the log uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BatchSummary {
    pub base_offset: Offset,
    pub last_offset: Offset,
    /// Size of the whole batch in bytes.
    pub size: u32,
    pub epoch: Epoch,
    pub attributes: i16,
    pub max_timestamp: Millis,
    pub producer_id: ProducerId,
}

impl BatchSummary {
    /// Whether the batch has no records.
    pub(super) fn is_empty(&self) -> bool {
        self.size as usize == HEADER_BYTES
    }

    #[inline]
    pub(super) fn is_transactional(&self) -> bool {
        self.attributes & TRANSACTIONAL_FLAG != 0
    }

    pub(super) fn is_control(&self) -> bool {
        self.attributes & CONTROL_FLAG != 0
    }

    /// Parses a header. Returns `None` if `bytes` does not start with a v2 batch header.
    #[inline]
    pub(super) fn parse(bytes: &[u8]) -> Option<BatchSummary> {
        let h: &[u8; HEADER_BYTES] = bytes.get(..HEADER_BYTES)?.try_into().ok()?;
        let int = |at: usize| i32::from_be_bytes([h[at], h[at + 1], h[at + 2], h[at + 3]]);
        let long = |at: usize| i64::from(int(at)) << 32 | i64::from(int(at + 4) as u32);
        let base_offset = long(0);
        let length = int(8);
        let delta = int(23);
        if h[16] != 2 || base_offset < 0 || length < (HEADER_BYTES - LENGTH_PREFIX_BYTES) as i32 || delta < 0 {
            return None;
        }
        Some(BatchSummary {
            base_offset,
            last_offset: base_offset.checked_add(i64::from(delta))?,
            size: length as u32 + LENGTH_PREFIX_BYTES as u32,
            epoch: int(12),
            attributes: i16::from_be_bytes([h[21], h[22]]),
            max_timestamp: long(35),
            producer_id: long(43),
        })
    }
}

/// Iterates over the batches of a file between two positions.
pub(super) struct BatchScanner<'a, F> {
    file: &'a F,
    next: u64,
    end: u64,
    buffer: Vec<u8>,
    buffer_at: u64,
    chunk: usize,
    /// Read size for the next header.
    stride: usize,
    /// The damage ahead. The nearest is last.
    regions: Vec<DamagedRegion>,
    salvages: bool,
}

impl<'a, F: DiskFile> BatchScanner<'a, F> {
    /// Scans from the batch at `position` up to `end`, reading `chunk` bytes at a time.
    pub(super) fn new(file: &'a F, position: u64, end: u64, chunk: usize) -> Self {
        BatchScanner {
            file,
            next: position,
            end,
            buffer: Vec::new(),
            buffer_at: position,
            chunk,
            stride: chunk,
            regions: Vec::new(),
            salvages: false,
        }
    }

    /// Passes over these ascending regions.
    pub(super) fn skipping(mut self, mut regions: Vec<DamagedRegion>) -> Self {
        regions.reverse();
        self.regions = regions;
        self
    }

    /// Like `skipping`, but returns a damaged batch whose header fits its region, because producer state needs every
    /// batch.
    pub(super) fn salvaging(mut self, regions: Vec<DamagedRegion>) -> Self {
        self.salvages = true;
        self.skipping(regions)
    }

    /// The header of a region that is one batch. In a batch as small as a marker, the checksum also locates a flipped
    /// bit, which is corrected in the buffer.
    fn salvage(&mut self, region: &DamagedRegion) -> DiskResult<Option<BatchSummary>> {
        let at = region.bytes.start;
        let size = region.bytes.end - region.bytes.start;
        let len = size.min(MARKER_BYTES_MAX) as usize;
        if len < HEADER_BYTES || !self.fill(at, len, self.chunk)? {
            return Ok(None);
        }
        let bytes = &mut self.buffer[(at - self.buffer_at) as usize..][..len];
        if size <= MARKER_BYTES_MAX && check(bytes).is_err() {
            for bit in 0..8 * len {
                bytes[bit / 8] ^= 1 << (bit % 8);
                if check(bytes).is_ok() {
                    break;
                }
                bytes[bit / 8] ^= 1 << (bit % 8);
            }
        }
        bytes[..8].copy_from_slice(&region.offsets.start.to_be_bytes());
        bytes[8..12].copy_from_slice(&(size as u32 - LENGTH_PREFIX_BYTES as u32).to_be_bytes());
        Ok(BatchSummary::parse(bytes).filter(|head| head.last_offset + 1 == region.offsets.end))
    }

    /// Tunes the read size for batches of about `size` bytes.
    pub(super) fn with_expected_size(mut self, size: u32) -> Self {
        self.expect(size);
        self
    }

    /// For large batches, read only the headers.
    fn expect(&mut self, size: u32) {
        let sparse = self.chunk <= HEADER_SCAN_BYTES && size as usize >= self.chunk;
        self.stride = if sparse { HEADER_BYTES } else { self.chunk };
    }

    /// The position of the next batch, or where the scan stopped.
    pub(super) fn position(&self) -> u64 {
        self.next
    }

    /// The next batch's position and header. Returns `None` at the end, or at an invalid or incomplete batch.
    pub(super) fn next(&mut self) -> DiskResult<Option<(u64, BatchSummary)>> {
        while let Some(region) = self.regions.pop_if(|region| region.bytes.start <= self.next) {
            let at = self.next;
            self.next = at.max(region.bytes.end);
            if self.salvages
                && at == region.bytes.start
                && let Some(head) = self.salvage(&region)?
            {
                return Ok(Some((at, head)));
            }
        }
        let at = self.next;
        if self.end.saturating_sub(at) < HEADER_BYTES as u64 || !self.fill(at, HEADER_BYTES, self.stride)? {
            return Ok(None);
        }
        let from = (at - self.buffer_at) as usize;
        match BatchSummary::parse(&self.buffer[from..]) {
            Some(head) if u64::from(head.size) <= self.end - at => {
                self.next = at + u64::from(head.size);
                self.expect(head.size);
                Ok(Some((at, head)))
            }
            _ => Ok(None),
        }
    }

    /// The raw header of the batch last returned by [`BatchScanner::next`].
    pub(super) fn header(&self, at: u64) -> Option<&[u8]> {
        let from = at.checked_sub(self.buffer_at)? as usize;
        self.buffer.get(from..from + HEADER_BYTES)
    }

    /// The raw batch last returned by [`BatchScanner::next`], or `None` if the file is too short.
    pub(super) fn batch(&mut self, at: u64, head: &BatchSummary) -> DiskResult<Option<&[u8]>> {
        let size = head.size as usize;
        if !self.fill(at, size, self.chunk)? {
            return Ok(None);
        }
        let from = (at - self.buffer_at) as usize;
        Ok(self.buffer.get(from..from + size))
    }

    /// The header of the batch last returned by [`BatchScanner::next`], with the whole batch if it is a control batch.
    /// Producer state needs no more.
    pub(super) fn header_and_control_batch(
        &mut self,
        at: u64,
        head: &BatchSummary,
    ) -> DiskResult<Option<(BatchHeader, &[u8])>> {
        let bytes = if head.is_control() { self.batch(at, head)? } else { self.header(at) };
        Ok(bytes.and_then(|bytes| Some((BatchHeader::peek(bytes).ok()?, bytes))))
    }

    /// Buffers `need` bytes from `at`, reading ahead up to `chunk` bytes. Returns false if the file is too short.
    fn fill(&mut self, at: u64, need: usize, chunk: usize) -> DiskResult<bool> {
        let have_to = self.buffer_at + self.buffer.len() as u64;
        if at >= self.buffer_at && at + need as u64 <= have_to {
            return Ok(true);
        }
        let want = need.max(chunk).min((self.end - at).try_into().unwrap_or(usize::MAX));
        resize_with_zeros(&mut self.buffer, want);
        let read = read_or_zeros(self.file, &mut self.buffer, at)?;
        self.buffer.truncate(read);
        self.buffer_at = at;
        Ok(read >= need)
    }
}
