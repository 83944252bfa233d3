//! [`RemoteLog`]: reads and lookups in the segments of one manifest. Nothing is returned unless its checksum matches.

use super::cache::{Cache, Cached};
use super::format::damaged;
use super::manifest::{Manifest, PageSummary, RemoteSegment, are_disjoint, decode_page};
use super::segment::SegmentIndex;
use super::store::{Store, StoreError, StoreErrorKind, StoreResult};
use kq_base::record::batch::{self, UNPACKED_BYTES_MAX};
use kq_base::record::transactions::AbortedTxn;
use kq_base::record::{RecordError, records};
use kq_base::types::{Millis, Offset, ProducerId};
use kq_log::LogSeed;
use std::ops::Range;
use std::panic::catch_unwind;
use std::sync::Arc;

/// Maximum number of later segments that one read asks the store to prefetch.
const PREFETCHED_SEGMENTS_MAX: usize = 32;

/// The result of a read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RemoteRead {
    /// Whole batches of one segment.
    pub batches: Vec<u8>,
    /// The producer and first offset of each aborted transaction that overlaps them, by first offset.
    pub aborted: Vec<(ProducerId, Offset)>,
}

/// A partition's records in the bucket, as of one version of its manifest.
pub struct RemoteLog {
    store: Store,
    pub(super) manifest: Arc<Manifest>,
    cache: Cache,
    read_ahead_bytes: u64,
}

impl RemoteLog {
    pub fn new(store: Store, manifest: Arc<Manifest>, cache: Cache) -> Self {
        RemoteLog { store, manifest, cache, read_ahead_bytes: 0 }
    }

    /// Lets a read near the end of a segment prefetch the following ones.
    pub fn with_read_ahead(self, read_ahead_bytes: u64) -> Self {
        RemoteLog { read_ahead_bytes, ..self }
    }

    /// Reads from the batch that contains `offset`, or follows it in a compacted log. The result is empty if no batch
    /// begins below `upto`, or if the first exceeds `max_bytes` and `at_least_one` is not set.
    pub async fn read(
        &self,
        mut offset: Offset,
        upto: Offset,
        max_bytes: u32,
        at_least_one: bool,
    ) -> StoreResult<RemoteRead> {
        while offset < upto {
            let Some(segment) = self.segment_at(offset).await? else { break };
            let index = self.index(&segment).await?;
            let first = index.blocks.partition_point(|block| block.end <= offset);
            if first == index.blocks.len() {
                offset = segment.end;
                continue;
            }
            let limit = index.position(first) + u64::from(max_bytes);
            let fitting = index.blocks.partition_point(|block| block.end_position <= limit);
            let wanted = index.blocks.partition_point(|block| block.end < upto) + 1;
            let blocks = first..fitting.min(wanted).max(first + 1);
            self.prefetch_after(&segment, segment.bytes - index.position(blocks.end)).await;
            let cache = self.cache.blocks();
            let key = format!("{}#{first}", self.manifest.key_of(&segment.name));
            let mut batches = match cache.get(&key) {
                Some(Cached::Block(block)) if blocks.len() == 1 => block.to_vec(),
                Some(Cached::Block(block)) => {
                    let rest = self.blocks(&segment, &index, first + 1..blocks.end, true).await?;
                    [&block[..], &rest[..]].concat()
                }
                _ => self.blocks(&segment, &index, blocks, true).await?,
            };
            let mut kept = 0_usize..0;
            let mut next = offset;
            for found in batch::batches(&batches) {
                let (header, bytes) = found.map_err(|error| self.bad_batch(&segment, &error))?;
                let fits = kept.len() + bytes.len() <= max_bytes as usize || (at_least_one && kept.is_empty());
                if header.next_offset() <= offset {
                    kept = kept.end + bytes.len()..kept.end + bytes.len();
                } else if header.base_offset < upto && fits {
                    kept.end += bytes.len();
                    next = header.next_offset();
                } else {
                    break;
                }
            }
            // The next fetch continues in a partly read block, for which the store's cache may have no space. Later
            // blocks are only read if they fit whole.
            let first_bytes = (index.position(first + 1) - index.position(first)) as usize;
            if kept.end >= first_bytes {
                cache.remove(&key);
            } else if cache.get(&key).is_none() {
                cache.insert(&key, first_bytes as u64, Cached::Block(Arc::from(&batches[..first_bytes])));
            }
            batches.truncate(kept.end);
            batches.drain(..kept.start);
            return Ok(RemoteRead { batches, aborted: self.aborted(&index, offset..next) }.rolled_back(&self.manifest));
        }
        Ok(RemoteRead::default())
    }

    /// The offset and timestamp of the first record at or after `timestamp`, from the log start offset up to `upto`.
    pub async fn find_time(&self, timestamp: Millis, upto: Offset) -> StoreResult<Option<(Offset, Millis)>> {
        for page in self.manifest.pages.iter().filter(|page| page.max_timestamp >= timestamp) {
            let segments = self.page(page).await?;
            if let Some(found) = self.find_time_in(&segments, timestamp, upto).await? {
                return Ok((found.0 < upto).then_some(found));
            }
        }
        Ok(self.find_time_in(&self.manifest.segments, timestamp, upto).await?.filter(|found| found.0 < upto))
    }

    async fn find_time_in(
        &self,
        segments: &[RemoteSegment],
        timestamp: Millis,
        upto: Offset,
    ) -> StoreResult<Option<(Offset, Millis)>> {
        let start = self.manifest.start;
        for segment in segments.iter().filter(|s| s.max_timestamp >= timestamp && s.end > start && s.base < upto) {
            let index = self.index(segment).await?;
            for (at, block) in index.blocks.iter().enumerate() {
                if block.max_timestamp < timestamp || block.end <= start {
                    continue;
                }
                let bytes = self.blocks(segment, &index, at..at + 1, false).await?;
                for found in batch::batches(&bytes) {
                    let (header, bytes) = found.map_err(|error| self.bad_batch(segment, &error))?;
                    let found = catch_unwind(|| records::find_time(bytes, timestamp, start, UNPACKED_BYTES_MAX));
                    let Ok(Ok(found)) = found else {
                        let why = format!("the batch at offset {} cannot be decoded", header.base_offset);
                        return Err(damaged(&self.manifest.key_of(&segment.name), &why));
                    };
                    if found.is_some() {
                        return Ok(found);
                    }
                }
            }
        }
        Ok(None)
    }

    /// The error for a block that matches its checksum, but has a malformed batch.
    fn bad_batch(&self, segment: &RemoteSegment, error: &RecordError) -> StoreError {
        damaged(&self.manifest.key_of(&segment.name), &error.to_string())
    }

    /// The first segment that ends above `offset` and the log start offset.
    pub async fn segment_at(&self, offset: Offset) -> StoreResult<Option<RemoteSegment>> {
        let manifest = &self.manifest;
        let offset = offset.max(self.manifest.start);
        let find = |all: &[RemoteSegment]| all.get(all.partition_point(|segment| segment.end <= offset)).cloned();
        Ok(match manifest.pages.get(manifest.pages.partition_point(|page| page.end <= offset)) {
            Some(page) => find(&self.page(page).await?),
            None => find(&manifest.segments),
        })
    }

    /// The state with which an empty log continues after `segment`.
    pub(super) async fn seed_after(&self, segment: &RemoteSegment) -> StoreResult<LogSeed> {
        let epochs = self.manifest.epochs.iter().filter(|(_, start)| *start < segment.end).copied().collect();
        Ok(LogSeed { start: segment.end, epochs, producers: self.index(segment).await?.producers.clone() })
    }

    /// The aborted transactions that overlap `offsets` of a segment, by first offset.
    pub(super) fn aborted(&self, index: &SegmentIndex, offsets: Range<Offset>) -> Vec<(ProducerId, Offset)> {
        let overlaps = |txn: &&AbortedTxn| txn.first_offset < offsets.end && txn.marker_offset >= offsets.start;
        let all = index.aborted.iter().chain(&self.manifest.aborted).filter(overlaps);
        let mut found: Vec<(ProducerId, Offset)> = all.map(|txn| (txn.producer_id, txn.first_offset)).collect();
        found.sort_unstable_by_key(|(producer, first_offset)| (*first_offset, *producer));
        found.dedup();
        found
    }

    /// All entries of a page, also those below the log start offset.
    pub(super) async fn page(&self, page: &PageSummary) -> StoreResult<Arc<Vec<RemoteSegment>>> {
        let key = self.manifest.key_of(&page.name);
        if let Some(Cached::Page(segments)) = self.cache.get(&key) {
            return Ok(segments);
        }
        let (bytes, _) = self.store.get(&key).await?;
        let segments = Arc::new(decode_page(&key, &bytes)?);
        if !are_disjoint(&segments, 0) || segments.last().is_none_or(|last| last.end != page.end) {
            return Err(damaged(&key, "its segments do not match the manifest"));
        }
        self.cache.insert(&key, 2 * bytes.len() as u64, Cached::Page(Arc::clone(&segments)));
        Ok(segments)
    }

    pub(super) async fn index(&self, segment: &RemoteSegment) -> StoreResult<Arc<SegmentIndex>> {
        let key = self.manifest.key_of(&segment.name);
        if let Some(Cached::Index(index)) = self.cache.get(&key) {
            return Ok(index);
        }
        let range = segment.bytes..segment.bytes + segment.index_bytes;
        let decode = |bytes: Vec<u8>| SegmentIndex::decode(&key, segment, &bytes);
        let index = Arc::new(self.read_checked(&key, segment, range, false, decode).await?);
        self.cache.insert(&key, segment.index_bytes, Cached::Index(Arc::clone(&index)));
        Ok(index)
    }

    async fn blocks(
        &self,
        segment: &RemoteSegment,
        index: &SegmentIndex,
        blocks: Range<usize>,
        is_sequential: bool,
    ) -> StoreResult<Vec<u8>> {
        let key = self.manifest.key_of(&segment.name);
        let from = index.position(blocks.start);
        let to = index.position(blocks.end);
        let verify = |bytes: Vec<u8>| match index.verifies(blocks.clone(), &bytes) {
            true => Ok(bytes),
            false => Err(damaged(&key, &format!("the checksum of bytes {from} to {to} does not match"))),
        };
        self.read_checked(&key, segment, from..to, is_sequential, verify).await
    }

    /// Reads a range, and once more if `check` finds damage, which may be only in the store's cache.
    async fn read_checked<T>(
        &self,
        key: &str,
        segment: &RemoteSegment,
        range: Range<u64>,
        is_sequential: bool,
        check: impl Fn(Vec<u8>) -> StoreResult<T>,
    ) -> StoreResult<T> {
        let object_bytes = segment.bytes + segment.index_bytes;
        match check(self.store.read(key, object_bytes, range.clone(), is_sequential).await?) {
            Err(error) if error.kind == StoreErrorKind::Damaged => self.store.evict(key),
            checked => return checked,
        }
        check(self.store.read(key, object_bytes, range, false).await?).inspect_err(|_| self.store.evict(key))
    }

    /// Continues the store's read-ahead in the segments after one of which `left_bytes` are unread.
    async fn prefetch_after(&self, segment: &RemoteSegment, left_bytes: u64) {
        let mut budget = self.read_ahead_bytes.saturating_sub(left_bytes);
        let mut offset = segment.end;
        for _ in 0..PREFETCHED_SEGMENTS_MAX {
            if budget == 0 {
                return;
            }
            // The read that needs the segment reports a failure.
            let Ok(Some(next)) = self.segment_at(offset).await else { return };
            let key = self.manifest.key_of(&next.name);
            let object_bytes = next.bytes + next.index_bytes;
            self.store.prefetch(&key, object_bytes, 0..object_bytes.min(budget));
            if budget < object_bytes {
                self.store.prefetch(&key, object_bytes, next.bytes..object_bytes);
            }
            budget = budget.saturating_sub(object_bytes);
            offset = next.end;
        }
    }
}
