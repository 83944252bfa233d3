//! Locates the batches for a fetch. A read returns whole batches from one segment, and decodes no records.

use super::Segments;
use crate::disk::{Disk, DiskFile, DiskResult};
use crate::scanner::{BatchScanner, BatchSummary, HEADER_BYTES, HEADER_SCAN_BYTES};
use kq_base::collections::resize_with_zeros;
use kq_base::event::Read;
use kq_base::types::{FileRange, Offset};

/// Maximum number of empty batches that one read skips, which bounds how long it blocks other requests.
const SKIPPED_MAX: usize = 1_000;
/// Up to this length, the end of a read is found by scanning batch headers instead of using the index.
pub(super) const WALKED_BYTES_MAX: u64 = 128 << 10;

impl<D: Disk> Segments<D> {
    /// Locates a run of whole batches in one segment. The first batch contains `offset`, or follows it if compaction
    /// removed that offset.
    ///
    /// Returns `None` if there is no batch below `upto`, or if the first batch exceeds `max_bytes` and `at_least_one`
    /// is not set. Also returns `None` if `offset` is below the log start offset: the caller may not know the new start
    /// yet, and must not silently skip records.
    ///
    /// # Errors
    /// Any disk error.
    pub fn locate(&mut self, read: &Read) -> DiskResult<Option<FileRange>> {
        if read.offset < self.start { Ok(None) } else { self.next_run(read) }
    }

    /// Like [`Segments::locate`], but also accepts an `offset` below the log start offset.
    ///
    /// # Errors
    /// Any disk error.
    pub fn next_run(&mut self, read: &Read) -> DiskResult<Option<FileRange>> {
        let Some(upto) = self.damage.first_overlap(read.offset..read.upto).map(|region| region.offsets.start) else {
            return RunSearch::new(self, read).find();
        };
        let intact = Read { upto, at_least_one: true, ..*read };
        let found = RunSearch::new(self, &intact).find()?;
        match found {
            Some(run) => Ok(if read.at_least_one || run.len <= read.max_bytes {
                Some(FileRange { more: true, ..run })
            } else {
                None
            }),
            None => self.check_readable(read.offset..read.upto).map(|()| None),
        }
    }

    /// Reads the batches of `read` into memory. The result is empty if none is in range.
    ///
    /// # Errors
    /// Any disk error, or a file that was unexpectedly truncated.
    pub fn content(&mut self, read: &Read) -> DiskResult<Vec<u8>> {
        let Some(range) = self.next_run(read)? else { return Ok(Vec::new()) };
        let file = self.file(range.segment)?;
        let mut bytes = vec![0; range.len as usize];
        let n = file.read_at(&mut bytes, range.position)?;
        if n < bytes.len() {
            return Err(self.corruption_error("a segment file was unexpectedly truncated within a batch"));
        }
        Ok(bytes)
    }

    /// Fast path of [`Segments::locate`] for a sequential read of at most `bytes_max` from the page cache. Reads the
    /// batches into `buffer` and parses their headers there. On `None`, fall back to [`Segments::locate`].
    pub fn load(&mut self, bytes_max: u32, read: &Read, buffer: &mut Vec<u8>) -> DiskResult<Option<FileRange>> {
        let upto = read.upto.min(self.end);
        let segment = &self.list[self.floor(read.offset)];
        let base = segment.base;
        let size = segment.size;
        if read.offset >= upto || self.damage.first_overlap(read.offset..Offset::MAX).is_some() {
            return Ok(None);
        }
        let Some(position) = self.read_positions.take(base, read.offset) else { return Ok(None) };
        let len = read.max_bytes.min(size - position);
        if len > bytes_max {
            return Ok(None);
        }
        resize_with_zeros(buffer, len as usize);
        let cached = self.file(base)?.read_cached(buffer, u64::from(position));
        buffer.truncate(cached);
        let mut end = 0;
        let mut next = read.offset;
        while let Some(head) = BatchSummary::parse(&buffer[end..]) {
            if head.base_offset >= upto || head.size as usize > buffer.len() - end {
                break;
            }
            if end == 0 && read.skip_empty && head.is_empty() {
                return Ok(None);
            }
            end += head.size as usize;
            next = head.last_offset + 1;
        }
        if end == 0 || cached < len as usize {
            return Ok(None);
        }
        buffer.truncate(end);
        self.read_positions.insert(base, next, position + end as u32);
        let position = u64::from(position);
        let len = end as u32;
        let more = next < upto;
        Ok(Some(FileRange { log: read.log, segment: base, position, len, more }))
    }

    /// Reads the raw batches from the log start offset to the end. Only for small logs.
    ///
    /// # Errors
    /// Any disk error.
    pub fn read_all(&mut self) -> DiskResult<Vec<u8>> {
        let mut content = Vec::with_capacity(self.size_bytes as usize);
        for i in self.floor(self.start)..self.list.len() {
            let base = self.list[i].base;
            let size = self.list[i].size as usize;
            let from = match self.first_batch(i, self.start)? {
                Some((position, _)) => position as usize,
                None => continue,
            };
            let file = self.file(base)?;
            let at = content.len();
            content.resize(at + size - from, 0);
            let read = file.read_at(&mut content[at..], from as u64)?;
            if read < size - from {
                return Err(self.corruption_error(&format!("segment {base} was unexpectedly truncated")));
            }
        }
        Ok(content)
    }

    /// Position and header of the first batch of a segment that ends at or after `offset`.
    pub(crate) fn first_batch(&mut self, i: usize, offset: Offset) -> DiskResult<Option<(u64, BatchSummary)>> {
        self.look_for_batch(i, offset).map(|(found, _)| found)
    }

    /// Like `first_batch`, but also returns where the scan stopped. Stopping early without a batch indicates
    /// corruption.
    pub(crate) fn look_for_batch(
        &mut self,
        i: usize,
        offset: Offset,
    ) -> DiskResult<(Option<(u64, BatchSummary)>, u64)> {
        let (position, chunk) = match self.read_positions.take(self.list[i].base, offset) {
            Some(position) => (position, HEADER_BYTES),
            None => {
                self.ensure_indexed(i)?;
                (self.list[i].position_of(&self.disk, &self.dir, offset)?, HEADER_SCAN_BYTES)
            }
        };
        let size = self.list[i].size;
        let file = self.file(self.list[i].base)?;
        let regions = self.damage.regions_in(self.list[i].base);
        let mut walk = BatchScanner::new(&file, u64::from(position), u64::from(size), chunk).skipping(regions);
        while let Some((at, head)) = walk.next()? {
            if head.last_offset >= offset {
                return Ok((Some((at, head)), at));
            }
        }
        Ok((None, walk.position()))
    }
}

/// The search for the batches of one read, none of whose offsets may be in a damaged region.
struct RunSearch<'a, D: Disk> {
    segments: &'a mut Segments<D>,
    read: &'a Read,
    /// The read's limit, or the log end offset if that is lower.
    upto: Offset,
}

impl<'a, D: Disk> RunSearch<'a, D> {
    fn new(segments: &'a mut Segments<D>, read: &'a Read) -> Self {
        let upto = read.upto.min(segments.end);
        RunSearch { segments, read, upto }
    }

    fn find(&mut self) -> DiskResult<Option<FileRange>> {
        let RunSearch { read, upto, .. } = *self;
        if read.offset >= upto {
            return Ok(None);
        }
        let mut i = self.segments.floor(read.offset);
        let mut offset = read.offset;
        let mut skipped = 0;
        let recent = &self.segments.read_positions.recent;
        if let Some(run) = recent.run(&self.segments.list[i], offset, upto, read.max_bytes) {
            if run.len > read.max_bytes && !read.at_least_one {
                return Ok(None);
            }
            let segment = self.segments.list[i].base;
            let position = u64::from(run.position);
            // The reader needs its position if it falls behind the recent batches.
            self.segments.read_positions.take(segment, offset);
            self.segments.read_positions.insert(segment, run.next, run.position + run.len);
            return Ok(Some(FileRange { log: read.log, segment, position, len: run.len, more: run.next < upto }));
        }
        while i < self.segments.list.len() && self.segments.list[i].base < upto {
            let base = self.segments.list[i].base;
            let (found, stopped) = self.segments.look_for_batch(i, offset)?;
            if let Some((position, head)) = found {
                if read.skip_empty && head.is_empty() && head.last_offset + 1 < upto && skipped < SKIPPED_MAX {
                    offset = head.last_offset + 1;
                    skipped += 1;
                    self.segments.read_positions.insert(base, offset, position as u32 + head.size);
                    continue;
                }
                if head.base_offset >= upto || (head.size > read.max_bytes && !read.at_least_one) {
                    return Ok(None);
                }
                let (len, next) = self.run_bytes(i, position, &head)?;
                if let Some(next) = next {
                    self.segments.read_positions.insert(base, next, position as u32 + len);
                }
                let more = next.is_none_or(|next| next < upto);
                return Ok(Some(FileRange { log: read.log, segment: base, position, len, more }));
            }
            let segment = &self.segments.list[i];
            if stopped < u64::from(segment.size) {
                // Continuing in the next segment would silently skip records.
                let message = format!("the batch at byte {stopped} of segment {} cannot be read", segment.base);
                return Err(self.segments.corruption_error(&message));
            }
            self.check_segment_end(i, offset)?;
            i += 1;
        }
        Ok(None)
    }

    /// Fails if segment `i`, which has no batch at or after `offset`, was cut short.
    fn check_segment_end(&self, i: usize, offset: Offset) -> DiskResult<()> {
        let base = self.segments.list[i].base;
        if offset.max(self.segments.start) < self.segments.end_of(i) && self.segments.must_reach_next_segment(i) {
            return Err(self.segments.corruption_error(&format!("segment {base} ends before offset {offset}")));
        }
        Ok(())
    }

    /// The length of the run of whole batches that starts with `first` at `position`, fits `max_bytes` and has base
    /// offsets below `upto`. Also returns the next offset, if known.
    fn run_bytes(&mut self, i: usize, position: u64, first: &BatchSummary) -> DiskResult<(u32, Option<Offset>)> {
        let upto = self.upto;
        let segment = &self.segments.list[i];
        let size = u64::from(segment.size);
        let limit = (position + u64::from(self.read.max_bytes.max(first.size))).min(size);
        // A damaged header may claim any offset, so `upto` alone does not exclude it.
        let regions = self.segments.damage.regions();
        let region = regions.iter().find(|region| region.segment == segment.base && region.bytes.start > position);
        let limit = region.map_or(limit, |region| limit.min(region.bytes.start));
        if limit == size && upto >= self.segments.end_of(i) {
            return Ok(((size - position) as u32, Some(self.segments.end_of(i))));
        }
        let mut end = position + u64::from(first.size);
        let mut next = Some(first.last_offset + 1);
        // For a short range, scanning headers is faster than an index lookup.
        if limit - position > WALKED_BYTES_MAX {
            self.segments.ensure_indexed(i)?;
            let Segments { disk, dir, list, .. } = &*self.segments;
            let near = u64::from(list[i].indexed_before(disk, dir, limit as u32, upto)?);
            if near > end {
                end = near;
                next = None;
            }
        }
        let base = self.segments.list[i].base;
        let file = self.segments.file(base)?;
        let mut walk = BatchScanner::new(&file, end, limit, HEADER_SCAN_BYTES).with_expected_size(first.size);
        while let Some((_, head)) = walk.next()? {
            if head.base_offset >= upto {
                break;
            }
            end = walk.position();
            next = Some(head.last_offset + 1);
        }
        if next.is_none() {
            // The run ends at the indexed batch. Knowing its offset saves the reader's next index lookups.
            next = BatchScanner::new(&file, end, size, HEADER_BYTES).next()?.map(|(_, head)| head.base_offset);
        }
        Ok(((end - position) as u32, next))
    }
}
