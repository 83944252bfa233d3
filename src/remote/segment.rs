//! A segment object: record batches as in a `.log` file, followed by one index.
//!
//! The index divides the batches into blocks. Each has its own checksum, because a batch's does not cover its offset.
//! The index also lists every aborted transaction that overlaps the segment, wherever its marker is, so a read needs no
//! later segment. That is known in time, since only offsets below the last stable offset are uploaded.

use super::format::{damaged, read_bytes, read_list, read_size, read_text, seal, unseal, write_bytes, write_list};
use super::manifest::{Manifest, RemoteSegment};
use super::read::RemoteLog;
use super::store::{Store, StoreError, StoreErrorKind, StoreResult, Upload};
use kq_base::record::batch;
use kq_base::record::crc::crc32c;
use kq_base::record::producer::Producers;
use kq_base::record::transactions::AbortedTxn;
use kq_base::types::{Millis, Offset, changes_producers};
use kq_log::{BatchSource, DiskError};
use std::ops::Range;

pub(super) const INDEX_MAGIC: &[u8; 4] = b"KQRI";
/// A block ends with the batch that takes it to this size.
const BLOCK_BYTES: usize = 64 << 10;
/// The size of one read from a segment that is uploaded again.
const CHUNK_BYTES: u32 = 1 << 20;

/// Consecutive whole batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Block {
    /// The offset after the last batch.
    pub end: Offset,
    /// The position after the last batch.
    pub end_position: u64,
    pub max_timestamp: Millis,
    pub crc: u32,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct SegmentIndex {
    pub blocks: Vec<Block>,
    pub aborted: Vec<AbortedTxn>,
    /// The producer snapshot at the segment's end.
    pub producers: Vec<u8>,
}

impl SegmentIndex {
    /// The position of a block, or of the end of the batches.
    pub(crate) fn position(&self, block: usize) -> u64 {
        block.checked_sub(1).map_or(0, |before| self.blocks[before].end_position)
    }

    /// Whether `bytes` are the content of these blocks.
    pub(crate) fn verifies(&self, blocks: Range<usize>, bytes: &[u8]) -> bool {
        let first = self.position(blocks.start);
        let at = |block: usize| (self.position(block) - first) as usize;
        let is_intact = |block: usize| crc32c(&bytes[at(block)..at(block + 1)]) == self.blocks[block].crc;
        bytes.len() == at(blocks.end) && (blocks.start..blocks.end).all(is_intact)
    }

    fn encode(&self, name: &str) -> Vec<u8> {
        seal(INDEX_MAGIC, |w| {
            write_bytes(w, name.as_bytes());
            write_list(w, self.blocks.iter(), |w, block| {
                w.i64(block.end);
                w.i64(block.end_position as i64);
                w.i64(block.max_timestamp);
                w.u32(block.crc);
            });
            write_bytes(w, &AbortedTxn::encode_all(&self.aborted));
            write_bytes(w, &self.producers);
        })
    }

    pub(crate) fn decode(key: &str, segment: &RemoteSegment, bytes: &[u8]) -> StoreResult<SegmentIndex> {
        let (name, index) = unseal(key, INDEX_MAGIC, bytes, |r| {
            let name = read_text(r)?;
            let blocks = read_list(r, |r| {
                Ok(Block { end: r.i64()?, end_position: read_size(r)?, max_timestamp: r.i64()?, crc: r.u32()? })
            })?;
            let aborted = AbortedTxn::decode_all(read_bytes(r)?).collect();
            Ok((name, SegmentIndex { blocks, aborted, producers: read_bytes(r)?.to_vec() }))
        })?;
        let fits = index.blocks.is_sorted_by_key(|block| block.end_position)
            && index.position(index.blocks.len()) == segment.bytes;
        if name != segment.name || !fits {
            return Err(damaged(key, "it has the content of another segment"));
        }
        Ok(index)
    }
}

/// Where the batches of an upload come from.
pub(super) enum Source<'a> {
    Local(&'a mut dyn BatchSource),
    /// The offsets that are yet to be read.
    Remote(&'a RemoteLog, Range<Offset>),
}

impl Source<'_> {
    /// The next whole batches. Empty at the end.
    async fn next_chunk(&mut self) -> StoreResult<Vec<u8>> {
        match self {
            Source::Local(source) => source.next_chunk().map_err(local_error),
            Source::Remote(log, offsets) => {
                let chunk = log.read(offsets.start, offsets.end, CHUNK_BYTES, true).await?.batches;
                let ends = batch::batches(&chunk).map_while(Result::ok).map(|(header, _)| header.next_offset());
                offsets.start = ends.max().unwrap_or(offsets.end);
                Ok(chunk)
            }
        }
    }
}

/// Uploads consecutive segments, and adds them to a manifest that is yet to be written.
pub(super) struct SegmentUploader<'a> {
    pub store: &'a Store,
    pub manifest: &'a mut Manifest,
    /// The state at the manifest's end.
    pub producers: Producers,
    /// At least the aborted transactions that overlap the uploads.
    pub aborted: &'a [AbortedTxn],
    pub now: Millis,
    pub producer_expiration_ms: Millis,
}

impl SegmentUploader<'_> {
    /// Uploads the batches from the manifest's end up to `end` as the object `name`, and returns their size.
    pub(crate) async fn upload(&mut self, name: String, end: Offset, source: Source<'_>) -> StoreResult<u64> {
        assert!(end > self.manifest.end, "an upload extends the manifest");
        let store = self.store;
        let key = self.manifest.key_of(&name);
        let mut upload = store.upload(&key);
        let segment = match self.write(&mut *upload, name, end, source).await {
            Ok(segment) => segment,
            Err(error) => {
                // If this fails too, the bucket's lifecycle rule removes the parts.
                let _ = upload.abort().await;
                return Err(error);
            }
        };
        upload.finish().await?;
        let bytes = segment.bytes;
        self.manifest.end = end;
        self.manifest.segments.push(segment);
        Ok(bytes)
    }

    async fn write(
        &mut self,
        upload: &mut (dyn Upload + '_),
        name: String,
        end: Offset,
        mut source: Source<'_>,
    ) -> StoreResult<RemoteSegment> {
        let base = self.manifest.end;
        let mut index = SegmentIndex::default();
        let mut has_untimed = false;
        loop {
            let chunk = source.next_chunk().await?;
            if chunk.is_empty() {
                break;
            }
            has_untimed |= self.index_chunk(&mut index, base..end, &chunk)?;
            upload.write(chunk).await?;
        }
        let max_timestamp = index.blocks.iter().map(|block| block.max_timestamp).fold(-1, Millis::max);
        // A record without a timestamp is as old as its upload.
        let retention_time = if has_untimed { max_timestamp.max(self.now) } else { max_timestamp };
        // Idle time is measured by record timestamps, so that old records do not expire each other's producers.
        self.producers.expire(retention_time.min(self.now), self.producer_expiration_ms);
        self.producers.forget_committed(end);
        index.producers = self.producers.encode();
        let overlaps = |txn: &&AbortedTxn| txn.first_offset < end && txn.marker_offset >= base;
        index.aborted = self.aborted.iter().filter(overlaps).copied().collect();
        let bytes = index.position(index.blocks.len());
        let encoded = index.encode(&name);
        let index_bytes = encoded.len() as u64;
        upload.write(encoded).await?;
        Ok(RemoteSegment { name, base, end, bytes, index_bytes, max_timestamp, retention_time })
    }

    /// Verifies batches of `offsets` and accounts for them. Returns whether one has no timestamp.
    fn index_chunk(&mut self, index: &mut SegmentIndex, offsets: Range<Offset>, chunk: &[u8]) -> StoreResult<bool> {
        let chunk_position = index.position(index.blocks.len());
        let mut next = index.blocks.last().map(|block| block.end);
        let mut from = 0;
        let mut to = 0;
        let mut max_timestamp = -1;
        let mut has_untimed = false;
        for found in batch::batches(chunk) {
            let checked = found.and_then(|(_, bytes)| Ok((batch::check(bytes)?, bytes))).ok();
            // The checksum does not cover the offsets.
            let in_order = checked.filter(|(header, _)| {
                next.is_none_or(|next| header.base_offset >= next) && offsets.contains(&header.last_offset())
            });
            let Some((header, bytes)) = in_order else {
                let message = format!("the local batch at offset {} is corrupt", next.unwrap_or(offsets.start));
                return Err(StoreError::new(StoreErrorKind::Local, message));
            };
            let manifest = &mut *self.manifest;
            let last_epoch = manifest.epochs.last().map_or(-1, |(epoch, _)| *epoch);
            if changes_producers(last_epoch, header.leader_epoch) {
                self.producers.forget_mirrored();
            }
            if last_epoch < header.leader_epoch {
                manifest.epochs.push((header.leader_epoch, header.base_offset.max(offsets.start)));
            }
            manifest.max_producer_id = manifest.max_producer_id.max(header.producer_id);
            self.producers.apply_batch(&header, bytes, header.base_offset, self.now);
            has_untimed |= header.max_timestamp < 0 && header.count > 0;
            max_timestamp = header.max_timestamp.max(max_timestamp);
            next = Some(header.next_offset());
            to += bytes.len();
            if to - from >= BLOCK_BYTES || to == chunk.len() {
                let end_position = chunk_position + to as u64;
                let crc = crc32c(&chunk[from..to]);
                index.blocks.push(Block { end: header.next_offset(), end_position, max_timestamp, crc });
                from = to;
                max_timestamp = -1;
            }
        }
        Ok(has_untimed)
    }
}

pub(super) fn local_error(error: DiskError) -> StoreError {
    StoreError::new(StoreErrorKind::Local, format!("cannot read the local log: {error}"))
}
