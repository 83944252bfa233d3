//! Looks up offsets by timestamp, for ListOffsets. The time indexes narrow the search, and then records are decoded.

use super::Segments;
use crate::log::disk::{Disk, DiskResult};
use crate::log::scanner::{BatchScanner, HEADER_SCAN_BYTES};
use crate::record::records;
use crate::types::{Millis, Offset};

/// Maximum decompressed size of a batch in a timestamp lookup.
pub(in crate::log) const DECODED_BYTES_MAX: usize = 256 << 20;

impl<D: Disk> Segments<D> {
    /// The offset and timestamp of the first record at or after `timestamp`, from the log start offset up to `upto`
    /// (exclusive).
    ///
    /// # Errors
    /// Any disk error or a corrupt batch.
    pub fn find_time(&mut self, timestamp: Millis, upto: Offset) -> DiskResult<Option<(Offset, Millis)>> {
        for i in self.floor(self.start)..self.list.len() {
            if self.list[i].base >= upto {
                break;
            }
            self.ensure_indexed(i)?;
            let segment = &self.list[i];
            if segment.max.is_none_or(|(max, _)| max < timestamp) {
                continue;
            }
            let floor = segment.time_floor(&self.disk, &self.dir, |t, _| t <= timestamp)?;
            let from = floor.map_or(self.start, |(_, offset)| offset).max(self.start);
            let position = segment.position_of(&self.disk, &self.dir, from)?;
            let file = self.file(self.list[i].base)?;
            let size = self.list[i].size;
            let mut walk = BatchScanner::new(&file, u64::from(position), u64::from(size), HEADER_SCAN_BYTES)
                .skipping(self.damage.regions_in(self.list[i].base));
            while let Some((at, head)) = walk.next()? {
                // The record may be among the damaged ones.
                self.check_readable(from.max(self.list[i].base)..head.base_offset.min(upto))?;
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
            self.check_readable(from.max(self.list[i].base)..self.end_of(i).min(upto))?;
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
        for i in self.floor(self.start)..self.list.len() {
            if self.list[i].base >= upto {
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
        let segment = &self.list[i];
        let Some((max, _)) = segment.max else { return Ok(None) };
        if segment.base >= self.start && self.end_of(i) <= upto {
            return Ok(Some(max));
        }
        // Start at the last time index entry below `upto`, which covers all earlier batches, then scan headers.
        let floor = segment.time_floor(&self.disk, &self.dir, |_, offset| offset < upto)?;
        let floor = floor.filter(|(_, offset)| *offset >= self.start);
        let from = floor.map_or(self.start, |(_, offset)| offset);
        let position = segment.position_of(&self.disk, &self.dir, from)?;
        let file = self.file(self.list[i].base)?;
        let size = self.list[i].size;
        let mut walk = BatchScanner::new(&file, u64::from(position), u64::from(size), HEADER_SCAN_BYTES)
            .skipping(self.damage.regions_in(self.list[i].base));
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
}
