//! Finds the first record that a consumer gets from an offset on, for a group's lag in seconds.

use super::disk::{Disk, DiskResult};
use super::scanner::{BatchScanner, HEADER_SCAN_BYTES};
use super::segments::{DECODED_BYTES_MAX, LogSnapshot};
use super::txn_index::{AbortReader, AbortedRanges};
use kq_base::record::{BatchHeader, TimestampType, records};
use kq_base::types::{Millis, Offset};
use std::ops::Range;

/// After this many batches without such a record, the last one's time is taken.
const SKIPPED_BATCHES_MAX: usize = 10_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordSearch {
    pub offsets: Range<Offset>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FoundRecord {
    /// Negative if the record has none.
    pub timestamp: Millis,
    /// The size of the log from its batch on.
    pub remaining_bytes: u64,
}

impl<D: Disk> LogSnapshot<D> {
    /// Passes over transaction markers, aborted records and what compaction has removed. A batch is read only if its
    /// header does not have the answer.
    pub fn first_record(&mut self, search: &RecordSearch, aborts: &AbortReader<D>) -> DiskResult<Option<FoundRecord>> {
        let segments = &mut self.segments;
        let from = search.offsets.start.max(segments.start());
        let upto = search.offsets.end;
        // Each transaction has a batch to skip, so the search ends before it meets one that is left out.
        let (_, near) = aborts.find_at_most(from..upto, SKIPPED_BATCHES_MAX)?;
        let aborted = AbortedRanges::of(&near);
        let mut skipped = 0;
        for i in segments.floor(from)..segments.all().len() {
            let Some((position, _)) = segments.first_batch(i, from)? else { continue };
            let base = segments.all()[i].base;
            let size = u64::from(segments.all()[i].size);
            let from_segment: u64 = segments.all()[i..].iter().map(|segment| u64::from(segment.size)).sum();
            let file = segments.file(base)?;
            let mut walk = BatchScanner::new(&file, position, size, HEADER_SCAN_BYTES)
                .skipping(segments.damage().regions_in(base));
            while let Some((at, head)) = walk.next()? {
                if head.base_offset >= upto {
                    return Ok(None);
                }
                let found = |timestamp| Ok(Some(FoundRecord { timestamp, remaining_bytes: from_segment - at }));
                if !(head.is_control() || head.is_empty() || aborted.contains(&head)) {
                    let header = walk.header(at).and_then(|bytes| BatchHeader::peek(bytes).ok());
                    if let Some(timestamp) = header.and_then(|header| first_timestamp(&header, from)) {
                        return found(timestamp);
                    }
                    let batch = walk.batch(at, &head)?.unwrap_or(&[]);
                    match records::find_time(batch, Millis::MIN, from, DECODED_BYTES_MAX) {
                        Ok(Some((_, timestamp))) => return found(timestamp),
                        Ok(None) => {}
                        // Readers and the scrub report the damage.
                        Err(_) => return found(head.max_timestamp),
                    }
                }
                skipped += 1;
                if skipped >= SKIPPED_BATCHES_MAX {
                    return found(head.max_timestamp);
                }
            }
        }
        Ok(None)
    }
}

/// The timestamp of a batch's first record at or after `from`, if the header shows it.
fn first_timestamp(header: &BatchHeader, from: Offset) -> Option<Millis> {
    let is_whole = i64::from(header.count) == header.next_offset() - header.base_offset && !header.has_delete_horizon();
    match header.timestamp_type() {
        TimestampType::LogAppendTime if is_whole => Some(header.max_timestamp),
        TimestampType::CreateTime if is_whole && from <= header.base_offset => Some(header.base_timestamp),
        _ => None,
    }
}
