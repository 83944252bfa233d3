//! [`TimeLookup`]: finds offsets by timestamp, for ListOffsets. The time indexes narrow the search, and then records
//! are decoded.

use super::Segments;
use crate::disk::{Disk, DiskResult};
use crate::scanner::{BatchScanner, HEADER_SCAN_BYTES};
use crate::segment::Segment;
use kq_base::record::records;
use kq_base::types::{Millis, Offset};

/// Maximum decompressed size of a batch in a timestamp lookup.
pub(crate) const DECODED_BYTES_MAX: usize = 256 << 20;

/// A search from the log start offset up to `upto` (exclusive). It blocks.
pub struct TimeLookup<'a, D: Disk> {
    segments: &'a mut Segments<D>,
    upto: Offset,
}

impl<'a, D: Disk> TimeLookup<'a, D> {
    pub fn new(segments: &'a mut Segments<D>, upto: Offset) -> Self {
        TimeLookup { segments, upto }
    }

    /// The offset and timestamp of the first record at or after `timestamp`.
    ///
    /// # Errors
    /// Any disk error or a corrupt batch.
    pub fn find_time(&mut self, timestamp: Millis) -> DiskResult<Option<(Offset, Millis)>> {
        for i in self.segments.floor(self.segments.start)..self.segments.list.len() {
            if self.segments.list[i].base >= self.upto {
                break;
            }
            self.segments.ensure_indexed(i)?;
            let segment = &self.segments.list[i];
            if segment.max.is_none_or(|(max, _)| max < timestamp) {
                continue;
            }
            let floor = segment.time_floor(&self.segments.disk, &self.segments.dir, |t, _| t <= timestamp)?;
            let from = floor.map_or(self.segments.start, |(_, offset)| offset).max(self.segments.start);
            let position = segment.position_of(&self.segments.disk, &self.segments.dir, from)?;
            let Segment { base, size, .. } = *segment;
            let file = self.segments.file(base)?;
            let mut walk = BatchScanner::new(&file, u64::from(position), u64::from(size), HEADER_SCAN_BYTES)
                .skipping(self.segments.damage.regions_in(base));
            while let Some((at, head)) = walk.next()? {
                // The record may be among the damaged ones.
                self.segments.check_readable(from.max(base)..head.base_offset.min(self.upto))?;
                if head.base_offset >= self.upto {
                    return Ok(None);
                }
                if head.max_timestamp < timestamp || head.last_offset < self.segments.start {
                    continue;
                }
                let batch = walk.batch(at, &head)?.unwrap_or(&[]);
                let found = records::find_time(batch, timestamp, self.segments.start, DECODED_BYTES_MAX);
                let found = found.map_err(|why| {
                    let message = format!("the batch at offset {} is corrupt: {why}", head.base_offset);
                    self.segments.corruption_error(&message)
                })?;
                if let Some((offset, timestamp)) = found {
                    return Ok(if offset < self.upto { Some((offset, timestamp)) } else { None });
                }
            }
            self.segments.check_readable(from.max(base)..self.segments.end_of(i).min(self.upto))?;
        }
        Ok(None)
    }

    /// The offset and timestamp of the first record with the largest timestamp.
    ///
    /// # Errors
    /// Any disk error or a corrupt batch.
    pub fn max_timestamp(&mut self) -> DiskResult<Option<(Offset, Millis)>> {
        let mut best: Option<Millis> = None;
        for i in self.segments.floor(self.segments.start)..self.segments.list.len() {
            if self.segments.list[i].base >= self.upto {
                break;
            }
            best = best.max(self.segment_max(i)?);
        }
        // The headers give only the timestamp. Search for the first record that has it.
        match best {
            Some(timestamp) => self.find_time(timestamp),
            None => Ok(None),
        }
    }

    /// The largest timestamp of a segment's batches that begin below `upto` and end at or after the log's start.
    fn segment_max(&mut self, i: usize) -> DiskResult<Option<Millis>> {
        self.segments.ensure_indexed(i)?;
        let segment = &self.segments.list[i];
        let Some((max, _)) = segment.max else { return Ok(None) };
        if segment.base >= self.segments.start && self.segments.end_of(i) <= self.upto {
            return Ok(Some(max));
        }
        // Start at the last time index entry below `upto`, which covers all earlier batches, then scan headers.
        let floor = segment.time_floor(&self.segments.disk, &self.segments.dir, |_, offset| offset < self.upto)?;
        let floor = floor.filter(|(_, offset)| *offset >= self.segments.start);
        let from = floor.map_or(self.segments.start, |(_, offset)| offset);
        let position = segment.position_of(&self.segments.disk, &self.segments.dir, from)?;
        let Segment { base, size, .. } = *segment;
        let file = self.segments.file(base)?;
        let mut walk = BatchScanner::new(&file, u64::from(position), u64::from(size), HEADER_SCAN_BYTES)
            .skipping(self.segments.damage.regions_in(base));
        let mut best = None;
        while let Some((at, head)) = walk.next()? {
            if head.base_offset >= self.upto {
                break;
            }
            if head.last_offset < self.segments.start {
                continue;
            }
            if head.last_offset >= self.upto || head.base_offset < self.segments.start {
                // The batch is only partly in range.
                let batch = walk.batch(at, &head)?.unwrap_or(&[]);
                best = best.max(self.partial_max(batch)?);
            } else if head.max_timestamp >= 0 {
                best = best.max(Some(head.max_timestamp));
            }
        }
        Ok(best)
    }

    fn partial_max(&self, batch: &[u8]) -> DiskResult<Option<Millis>> {
        let damaged = |why| self.segments.corruption_error(&format!("a batch is corrupt: {why}"));
        let mut best = None;
        for record in &records::decode(batch, DECODED_BYTES_MAX).map_err(damaged)? {
            let record = record.map_err(damaged)?;
            if record.offset >= self.segments.start && record.offset < self.upto && record.timestamp >= 0 {
                best = best.max(Some(record.timestamp));
            }
        }
        Ok(best)
    }
}
