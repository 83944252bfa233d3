//! Locates the batches for a fetch and looks up offsets by timestamp. A read returns whole batches from one segment.
//! Records are decoded only for timestamp lookups.

use super::disk::{Disk, DiskErrorKind, DiskFile, DiskResult};
use super::partition::Log;
use super::scanner::{BatchScanner, BatchSummary, HEADER_BYTES, HEADER_SCAN_BYTES};
use super::segment::Segment;
use crate::collections::resize_with_zeros;
use crate::event::Read;
use crate::record::records;
use crate::types::{FileRange, Millis, Offset};

/// Maximum decompressed size of a batch in a timestamp lookup.
pub(super) const DECODED_BYTES_MAX: usize = 256 << 20;
/// Maximum size of a read by [`Log::load`].
const LOADED_BYTES_MAX: u32 = 64 << 10;
/// Maximum number of empty batches that one read skips, which bounds how long it blocks other requests.
const SKIPPED_MAX: usize = 1_000;
/// Up to this length, the end of a read is found by scanning batch headers instead of using the index.
pub(super) const WALKED_BYTES_MAX: u64 = 128 << 10;

impl<D: Disk> Log<D> {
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

    /// Like [`Log::locate`], but also accepts an `offset` below the log start offset.
    ///
    /// # Errors
    /// Any disk error.
    pub fn next_run(&mut self, read: &Read) -> DiskResult<Option<FileRange>> {
        let Some(upto) = self.first_barrier(read.offset..read.upto).map(|mark| mark.offsets.start) else {
            return self.next_intact_run(read);
        };
        match self.next_intact_run(&Read { upto, at_least_one: true, ..*read })? {
            Some(run) => Ok(if read.at_least_one || run.len <= read.max_bytes {
                Some(FileRange { more: true, ..run })
            } else {
                None
            }),
            None => self.check_readable(read.offset..read.upto).map(|()| None),
        }
    }

    /// No offset of `read` may be marked.
    fn next_intact_run(&mut self, read: &Read) -> DiskResult<Option<FileRange>> {
        let upto = read.upto.min(self.end);
        if read.offset >= upto {
            return Ok(None);
        }
        let mut i = self.segment_floor(read.offset);
        let mut offset = read.offset;
        let mut skipped = 0;
        if let Some(run) = self.read_positions.recent.run(&self.segments[i], offset, upto, read.max_bytes) {
            if run.len > read.max_bytes && !read.at_least_one {
                return Ok(None);
            }
            let segment = self.segments[i].base;
            let position = u64::from(run.position);
            // The reader needs its position if it falls behind the recent batches.
            self.read_positions.take(segment, offset);
            self.read_positions.insert(segment, run.next, run.position + run.len);
            return Ok(Some(FileRange { log: read.log, segment, position, len: run.len, more: run.next < upto }));
        }
        while i < self.segments.len() && self.segments[i].base < upto {
            let (found, stopped) = self.look_for_batch(i, offset)?;
            if let Some((position, head)) = found {
                if read.skip_empty && head.is_empty() && head.last_offset + 1 < upto && skipped < SKIPPED_MAX {
                    offset = head.last_offset + 1;
                    skipped += 1;
                    self.read_positions.insert(self.segments[i].base, offset, position as u32 + head.size);
                    continue;
                }
                if head.base_offset >= upto || (head.size > read.max_bytes && !read.at_least_one) {
                    return Ok(None);
                }
                let (len, next) = self.run_bytes(i, position, &head, upto, read.max_bytes)?;
                let base = self.segments[i].base;
                if let Some(next) = next {
                    self.read_positions.insert(base, next, position as u32 + len);
                }
                let more = next.is_none_or(|next| next < upto);
                return Ok(Some(FileRange { log: read.log, segment: base, position, len, more }));
            }
            let segment = &self.segments[i];
            if stopped < u64::from(segment.size) {
                // Continuing in the next segment would silently skip records.
                let message = format!("the batch at byte {stopped} of segment {} cannot be read", segment.base);
                return Err(self.corruption_error(&message));
            }
            self.check_segment_end(i, offset)?;
            i += 1;
        }
        Ok(None)
    }

    /// Records the position of a batch that is about to be added to the active segment.
    pub(super) fn remember_batch(&mut self, head: &BatchSummary) {
        let base = self.active_segment().base;
        let size = self.active_segment().size;
        self.read_positions.recent.push(base, size, head);
    }

    /// Reads the batches of `read` into memory. The result is empty if none is in range.
    ///
    /// # Errors
    /// Any disk error, or a file that was unexpectedly truncated.
    pub fn content(&mut self, read: &Read) -> DiskResult<Vec<u8>> {
        let Some(range) = self.next_run(read)? else { return Ok(Vec::new()) };
        let file = self.segment_file(range.segment)?;
        let mut bytes = vec![0; range.len as usize];
        let n = file.read_at(&mut bytes, range.position)?;
        if n < bytes.len() {
            return Err(self.corruption_error("a segment file was unexpectedly truncated within a batch"));
        }
        Ok(bytes)
    }

    /// Fast path of [`Log::locate`] for a small sequential read from the page cache. Reads the batches into `buffer`
    /// and parses their headers there. On `None`, fall back to [`Log::locate`].
    ///
    /// # Errors
    /// Any disk error.
    pub fn load(&mut self, read: &Read, buffer: &mut Vec<u8>) -> DiskResult<Option<FileRange>> {
        self.load_up_to(LOADED_BYTES_MAX, read, buffer)
    }

    /// Like [`Log::load`], for a read of at most `bytes_max`.
    pub(crate) fn load_up_to(
        &mut self,
        bytes_max: u32,
        read: &Read,
        buffer: &mut Vec<u8>,
    ) -> DiskResult<Option<FileRange>> {
        let upto = read.upto.min(self.end);
        let segment = &self.segments[self.segment_floor(read.offset)];
        let base = segment.base;
        let size = segment.size;
        if read.offset >= upto || self.first_barrier(read.offset..Offset::MAX).is_some() {
            return Ok(None);
        }
        let Some(position) = self.read_positions.take(base, read.offset) else { return Ok(None) };
        let len = read.max_bytes.min(size - position);
        if len > bytes_max {
            return Ok(None);
        }
        resize_with_zeros(buffer, len as usize);
        let cached = self.segment_file(base)?.read_cached(buffer, u64::from(position));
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

    /// The offset and timestamp of the first record at or after `timestamp`, from the log start offset up to `upto`
    /// (exclusive).
    ///
    /// # Errors
    /// Any disk error or a corrupt batch.
    pub fn find_time(&mut self, timestamp: Millis, upto: Offset) -> DiskResult<Option<(Offset, Millis)>> {
        for i in self.segment_floor(self.start)..self.segments.len() {
            if self.segments[i].base >= upto {
                break;
            }
            self.ensure_indexed(i)?;
            let segment = &self.segments[i];
            if segment.max.is_none_or(|(max, _)| max < timestamp) {
                continue;
            }
            let floor = segment.time_floor(&self.disk, &self.dir, |t, _| t <= timestamp)?;
            let from = floor.map_or(self.start, |(_, offset)| offset).max(self.start);
            let position = segment.position_of(&self.disk, &self.dir, from)?;
            let file = self.segment_file(self.segments[i].base)?;
            let size = self.segments[i].size;
            let mut walk = BatchScanner::new(&file, u64::from(position), u64::from(size), HEADER_SCAN_BYTES)
                .skipping(self.damaged_regions_of(self.segments[i].base));
            while let Some((at, head)) = walk.next()? {
                // The record may be among the damaged ones.
                self.check_readable(from.max(self.segments[i].base)..head.base_offset.min(upto))?;
                if head.base_offset >= upto {
                    return Ok(None);
                }
                if head.max_timestamp < timestamp || head.last_offset < self.start {
                    continue;
                }
                let batch = walk.batch(at, &head)?.unwrap_or(&[]);
                let found = records::find_time(batch, timestamp, self.start, DECODED_BYTES_MAX).map_err(|why| {
                    self.corruption_error(&format!("the batch at offset {} is corrupt: {why}", head.base_offset))
                })?;
                if let Some((offset, timestamp)) = found {
                    return Ok(if offset < upto { Some((offset, timestamp)) } else { None });
                }
            }
            self.check_readable(from.max(self.segments[i].base)..self.segment_end(i).min(upto))?;
        }
        Ok(None)
    }

    /// The offset and timestamp of the first record with the largest timestamp, from the log start offset up to `upto`
    /// (exclusive).
    ///
    /// # Errors
    /// Any disk error or a corrupt batch.
    pub fn max_timestamp(&mut self, upto: Offset) -> DiskResult<Option<(Offset, Millis)>> {
        let mut best: Option<Millis> = None;
        for i in self.segment_floor(self.start)..self.segments.len() {
            if self.segments[i].base >= upto {
                break;
            }
            best = best.max(self.segment_max(i, upto)?);
        }
        // The headers give only the timestamp. Search for the first record that has it.
        match best {
            Some(timestamp) => self.find_time(timestamp, upto),
            None => Ok(None),
        }
    }

    /// The largest timestamp of a segment's batches that begin below `upto` and end at or after the log's start.
    fn segment_max(&mut self, i: usize, upto: Offset) -> DiskResult<Option<Millis>> {
        self.ensure_indexed(i)?;
        let segment = &self.segments[i];
        let Some((max, _)) = segment.max else { return Ok(None) };
        if segment.base >= self.start && self.segment_end(i) <= upto {
            return Ok(Some(max));
        }
        // Start at the last time index entry below `upto`, which covers all earlier batches, then scan headers.
        let floor = segment.time_floor(&self.disk, &self.dir, |_, offset| offset < upto)?;
        let floor = floor.filter(|(_, offset)| *offset >= self.start);
        let from = floor.map_or(self.start, |(_, offset)| offset);
        let position = segment.position_of(&self.disk, &self.dir, from)?;
        let file = self.segment_file(self.segments[i].base)?;
        let size = self.segments[i].size;
        let mut walk = BatchScanner::new(&file, u64::from(position), u64::from(size), HEADER_SCAN_BYTES)
            .skipping(self.damaged_regions_of(self.segments[i].base));
        let mut best = None;
        while let Some((at, head)) = walk.next()? {
            if head.base_offset >= upto {
                break;
            }
            if head.last_offset < self.start {
                continue;
            }
            if head.last_offset >= upto || head.base_offset < self.start {
                // The batch is only partly in range.
                let batch = walk.batch(at, &head)?.unwrap_or(&[]);
                best = best.max(self.partial_max(batch, upto)?);
            } else if head.max_timestamp >= 0 {
                best = best.max(Some(head.max_timestamp));
            }
        }
        Ok(best)
    }

    fn partial_max(&self, batch: &[u8], upto: Offset) -> DiskResult<Option<Millis>> {
        let damaged = |why| self.corruption_error(&format!("a batch is corrupt: {why}"));
        let mut best = None;
        for record in &records::decode(batch, DECODED_BYTES_MAX).map_err(damaged)? {
            let record = record.map_err(damaged)?;
            if record.offset >= self.start && record.offset < upto && record.timestamp >= 0 {
                best = best.max(Some(record.timestamp));
            }
        }
        Ok(best)
    }

    /// Reads the raw batches from the log start offset to the end. Only for small logs.
    ///
    /// # Errors
    /// Any disk error.
    pub fn read_all(&mut self) -> DiskResult<Vec<u8>> {
        let mut content = Vec::with_capacity(self.sizes_bytes as usize);
        for i in self.segment_floor(self.start)..self.segments.len() {
            let base = self.segments[i].base;
            let size = self.segments[i].size as usize;
            let from = match self.first_batch(i, self.start)? {
                Some((position, _)) => position as usize,
                None => continue,
            };
            let file = self.segment_file(base)?;
            let at = content.len();
            content.resize(at + size - from, 0);
            let read = file.read_at(&mut content[at..], from as u64)?;
            if read < size - from {
                return Err(self.corruption_error(&format!("segment {base} was unexpectedly truncated")));
            }
        }
        Ok(content)
    }

    /// The index of the segment that contains `offset`, or 0 if it precedes all segments.
    pub(super) fn segment_floor(&self, offset: Offset) -> usize {
        self.segments.partition_point(|s| s.base <= offset).saturating_sub(1)
    }

    /// The exclusive end offset of a segment.
    pub(super) fn segment_end(&self, i: usize) -> Offset {
        self.segments.get(i + 1).map_or(self.end, |next| next.base)
    }

    /// Position and header of the first batch of a segment that ends at or after `offset`.
    pub(super) fn first_batch(&mut self, i: usize, offset: Offset) -> DiskResult<Option<(u64, BatchSummary)>> {
        self.look_for_batch(i, offset).map(|(found, _)| found)
    }

    /// Like `first_batch`, but also returns where the scan stopped. Stopping early without a batch indicates
    /// corruption.
    pub(super) fn look_for_batch(
        &mut self,
        i: usize,
        offset: Offset,
    ) -> DiskResult<(Option<(u64, BatchSummary)>, u64)> {
        let (position, chunk) = match self.read_positions.take(self.segments[i].base, offset) {
            Some(position) => (position, HEADER_BYTES),
            None => {
                self.ensure_indexed(i)?;
                (self.segments[i].position_of(&self.disk, &self.dir, offset)?, HEADER_SCAN_BYTES)
            }
        };
        let size = self.segments[i].size;
        let file = self.segment_file(self.segments[i].base)?;
        let marks = self.damaged_regions_of(self.segments[i].base);
        let mut walk = BatchScanner::new(&file, u64::from(position), u64::from(size), chunk).skipping(marks);
        while let Some((at, head)) = walk.next()? {
            if head.last_offset >= offset {
                return Ok((Some((at, head)), at));
            }
        }
        Ok((None, walk.position()))
    }

    /// The length of the run of whole batches that starts with `first` at `position`, fits `max_bytes` and has base
    /// offsets below `upto`. Also returns the next offset, if known.
    fn run_bytes(
        &mut self,
        i: usize,
        position: u64,
        first: &BatchSummary,
        upto: Offset,
        max_bytes: u32,
    ) -> DiskResult<(u32, Option<Offset>)> {
        let segment = &self.segments[i];
        let size = u64::from(segment.size);
        let limit = (position + u64::from(max_bytes.max(first.size))).min(size);
        // A damaged header may claim any offset, so `upto` alone does not exclude it.
        let mark = self.damage.marks.iter().find(|mark| mark.segment == segment.base && mark.bytes.start > position);
        let limit = mark.map_or(limit, |mark| limit.min(mark.bytes.start));
        if limit == size && upto >= self.segment_end(i) {
            return Ok(((size - position) as u32, Some(self.segment_end(i))));
        }
        let mut end = position + u64::from(first.size);
        let mut next = Some(first.last_offset + 1);
        // For a short range, scanning headers is faster than an index lookup.
        if limit - position > WALKED_BYTES_MAX {
            self.ensure_indexed(i)?;
            let near = u64::from(self.segments[i].indexed_before(&self.disk, &self.dir, limit as u32, upto)?);
            if near > end {
                end = near;
                next = None;
            }
        }
        let file = self.segment_file(self.segments[i].base)?;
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

    /// Loads a closed segment's indexes, rebuilding them if they are missing or corrupt.
    pub(super) fn ensure_indexed(&mut self, i: usize) -> DiskResult<()> {
        let interval = self.config.index_interval_bytes;
        if self.segments[i].indexed {
            return Ok(());
        }
        if self.segments[i].load_indexes(&self.disk, &self.dir, interval)? {
            return self.find_segment_end(i);
        }
        let base = self.segments[i].base;
        let size = self.segments[i].size;
        let (segment, end) = self.index_batches(i, Offset::MAX)?;
        if segment.size != size {
            let at = segment.size;
            return Err(self.corruption_error(&format!("segment {base} is corrupt at byte {at}: invalid batch header")));
        }
        self.store_rebuilt_indexes(i, segment)?;
        self.note_segment_end(i, end);
        Ok(())
    }

    /// Replaces segment `i` with one whose index entries are all in memory, and writes them.
    fn store_rebuilt_indexes(&mut self, i: usize, mut segment: Segment) -> DiskResult<()> {
        if self.is_snapshot {
            // The files may belong to another segment by now.
            segment.seal();
            self.segments[i] = segment;
            return Ok(());
        }
        match segment.rewrite_indexes(&self.disk, &self.dir) {
            // On a full disk, the in-memory entries are enough for reads and retention.
            Err(error) if error.kind != DiskErrorKind::Full => return Err(error),
            Ok(_) | Err(_) => self.segments[i] = segment,
        }
        Ok(())
    }
}
