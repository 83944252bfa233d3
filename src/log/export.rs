//! [`LocalLog`]: a snapshot of a log, from which a job on another thread copies batches. Its methods may block.

use super::disk::{Disk, DiskError, DiskErrorKind, DiskFile, DiskResult};
use super::segments::Segments;
use super::txn_index::AbortReader;
use kq_base::record::batch;
use kq_base::record::transactions::AbortedTxn;
use kq_base::types::{Millis, Offset};
use std::ops::Range;

/// The size of one read.
const CHUNK_BYTES: u64 = 1 << 20;

/// The end offset and the size of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentSpan {
    pub end: Offset,
    pub bytes: u64,
}

/// See the [module documentation](self). Segments are numbered as in [`LocalLog::spans`].
pub trait LocalLog: Send {
    /// The first offset on this disk.
    fn start(&self) -> Offset;
    /// All lower offsets are compacted.
    fn cleaned_to(&self) -> Offset;
    /// All segments, oldest first. The last is the active one.
    fn spans(&self) -> Vec<SegmentSpan>;
    /// The time from which segment `i` ages.
    fn newest_time(&mut self, i: usize, now: Millis) -> DiskResult<Millis>;
    /// When segment `i` was last written to.
    fn last_write(&mut self, i: usize) -> DiskResult<Millis>;
    /// The size of the batches that end at or after `offset`.
    fn bytes_from(&mut self, offset: Offset) -> DiskResult<u64>;
    /// Opens the batches that end in `from..upto`, which must lie in one segment.
    fn open(&mut self, from: Offset, upto: Offset) -> DiskResult<Box<dyn BatchSource>>;
    /// The aborted transactions that overlap `offsets`, in marker order.
    fn aborted(&self, offsets: Range<Offset>) -> DiskResult<Vec<AbortedTxn>>;
    /// Whether the log has been compacted or truncated since the snapshot, so that its files may have other content.
    fn is_outdated(&self) -> bool;
}

/// Batches in an open file.
pub trait BatchSource {
    /// The next whole batches, whose checksums are not verified. Empty at the end.
    fn next_chunk(&mut self) -> DiskResult<Vec<u8>>;
}

struct Snapshot<D: Disk> {
    segments: Segments<D>,
    aborts: AbortReader<D>,
    cleaned_to: Offset,
}

struct FileSource<F> {
    file: F,
    left: Range<u64>,
}

pub(super) fn export<D: Disk>(segments: &Segments<D>, aborts: AbortReader<D>, cleaned_to: Offset) -> Box<dyn LocalLog> {
    Box::new(Snapshot { segments: segments.snapshot(0).segments, aborts, cleaned_to })
}

impl<D: Disk> Snapshot<D> {
    /// The position in segment `i` of the first batch that ends at or after `offset`, or the segment's size.
    fn position(&mut self, i: usize, offset: Offset) -> DiskResult<u64> {
        let segments = &mut self.segments;
        let size = u64::from(segments.all()[i].size);
        if offset <= segments.all()[i].base {
            return Ok(0);
        }
        if offset >= segments.end_of(i) {
            return Ok(size);
        }
        if let Some(region) = segments.damage().first_overlap(offset..offset + 1) {
            return Ok(region.bytes.start);
        }
        match segments.look_for_batch(i, offset)? {
            (None, stopped) if stopped < size => {
                Err(segments.corruption_error(&format!("no batch at offset {offset}")))
            }
            (_, position) => Ok(position),
        }
    }
}

impl<D: Disk> LocalLog for Snapshot<D> {
    fn start(&self) -> Offset {
        self.segments.start()
    }

    fn cleaned_to(&self) -> Offset {
        self.cleaned_to
    }

    fn spans(&self) -> Vec<SegmentSpan> {
        let span =
            |i: usize| SegmentSpan { end: self.segments.end_of(i), bytes: u64::from(self.segments.all()[i].size) };
        (0..self.segments.all().len()).map(span).collect()
    }

    fn newest_time(&mut self, i: usize, now: Millis) -> DiskResult<Millis> {
        self.segments.ensure_indexed(i)?;
        self.segments.newest_time(i, now)
    }

    fn last_write(&mut self, i: usize) -> DiskResult<Millis> {
        let segment = &self.segments.all()[i];
        let base = segment.base;
        let created = segment.created;
        match segment.last_write {
            Some(written) => Ok(written),
            None => Ok(self.segments.file(base)?.modified()?.unwrap_or(created)),
        }
    }

    fn bytes_from(&mut self, offset: Offset) -> DiskResult<u64> {
        let i = self.segments.floor(offset);
        let bytes: u64 = self.segments.all()[i..].iter().map(|segment| u64::from(segment.size)).sum();
        Ok(bytes - self.position(i, offset)?)
    }

    fn open(&mut self, from: Offset, upto: Offset) -> DiskResult<Box<dyn BatchSource>> {
        self.segments.check_readable(from..upto)?;
        let i = self.segments.floor(from);
        let left = self.position(i, from)?..self.position(i, upto)?;
        let base = self.segments.all()[i].base;
        Ok(Box::new(FileSource { file: self.segments.file(base)?, left }))
    }

    fn aborted(&self, offsets: Range<Offset>) -> DiskResult<Vec<AbortedTxn>> {
        self.aborts.find(offsets)
    }

    fn is_outdated(&self) -> bool {
        self.segments.is_outdated()
    }
}

impl<F: DiskFile> BatchSource for FileSource<F> {
    fn next_chunk(&mut self) -> DiskResult<Vec<u8>> {
        let left = self.left.end.saturating_sub(self.left.start);
        let mut wanted = left.min(CHUNK_BYTES);
        loop {
            let mut chunk = vec![0; wanted as usize];
            let is_complete = self.file.read_at(&mut chunk, self.left.start)? == chunk.len();
            let batches = batch::batches(&chunk);
            let first_bytes = batches.next_size().unwrap_or(0) as u64;
            let whole: usize = batches.map_while(Result::ok).map(|(_, bytes)| bytes.len()).sum();
            if is_complete && (whole > 0 || left == 0) {
                chunk.truncate(whole);
                self.left.start += whole as u64;
                return Ok(chunk);
            }
            if !is_complete || first_bytes <= wanted || first_bytes > left {
                let what = format!("a segment has no valid batch at byte {}", self.left.start);
                return Err(DiskError { kind: DiskErrorKind::Damaged, what });
            }
            wanted = first_bytes;
        }
    }
}
