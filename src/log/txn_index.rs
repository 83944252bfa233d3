//! `TxnIndex`: each segment's `.txnindex` file, and the checkpoint that proves these files complete.
//!
//! A missing or short `.txnindex` looks like one with fewer aborts, and would expose aborted records. So a log that has
//! seen a transaction keeps a checkpoint with the length and checksum of every index. It is rewritten with each
//! producer snapshot, and whenever truncation or compaction changes an index. When the log is opened, aborts after the
//! snapshot come from replaying the batches. Earlier ones come from the indexes as far as they match the checkpoint,
//! and from a scan of the batch headers otherwise. A crash or a full disk can therefore cost time, but no abort.

use super::damage::ReplayGaps;
use super::disk::{Disk, DiskError, DiskFile, DiskResult};
use super::names::{TXN_CHECKPOINT_FILE, TXN_INDEX, read_optional, segment_path};
use super::scanner::BatchSummary;
use super::segment::open_optional;
use super::segments::Segments;
use super::side_writes::{SideWrite, SideWriteQueue};
use kq_base::collections::CollectMap;
use kq_base::record::BatchHeader;
use kq_base::record::crc::crc32c;
use kq_base::record::producer::Producers;
use kq_base::record::transactions::{AbortedTxn, Transactions};
use kq_base::types::Offset;
use kq_base::wire::{Reader, Writer};
use std::collections::BTreeMap;

/// Maximum size of a file that is read. An index is less than half as large as its segment.
pub(super) const FILE_BYTES_MAX: usize = 1 << 30;
const CHECKPOINT_VERSION: i16 = 0;
const CHECKPOINT_CRC_AT: usize = 2;
const CHECKPOINT_CRC_FROM: usize = 6;

/// A log's transactions in memory, from which the files are written.
#[derive(Default)]
pub struct TxnIndex {
    /// `None` until the log has seen a transaction.
    transactions: Option<Box<Transactions>>,
    /// The base offset of the index that was last extended, and its number of entries once the queued writes are done.
    indexed_aborts: Option<(Offset, usize)>,
}

/// The state of the indexes for the offsets `from..upto`.
struct TxnCheckpoint {
    from: Offset,
    upto: Offset,
    /// The length and checksum of each index that had entries, by base offset. An index may have grown since.
    indexes: BTreeMap<Offset, (u32, u32)>,
}

impl TxnCheckpoint {
    fn encode(&self) -> Vec<u8> {
        let mut w = Writer::new();
        w.i16(CHECKPOINT_VERSION);
        w.u32(0);
        w.i64(self.from);
        w.i64(self.upto);
        for (&base, &(length, crc)) in &self.indexes {
            w.i64(base);
            w.u32(length);
            w.u32(crc);
        }
        let crc = crc32c(&w.as_bytes()[CHECKPOINT_CRC_FROM..]);
        w.patch_u32(CHECKPOINT_CRC_AT, crc);
        w.into_bytes()
    }

    fn decode(bytes: &[u8]) -> Option<TxnCheckpoint> {
        let mut r = Reader::new(bytes);
        let version = r.i16().ok()?;
        let crc = r.u32().ok()?;
        if version != CHECKPOINT_VERSION || crc != crc32c(&bytes[CHECKPOINT_CRC_FROM..]) {
            return None;
        }
        let from = r.i64().ok()?;
        let upto = r.i64().ok()?;
        let mut indexes = BTreeMap::new();
        while r.remaining() > 0 {
            indexes.insert(r.i64().ok()?, (r.u32().ok()?, r.u32().ok()?));
        }
        Some(TxnCheckpoint { from, upto, indexes })
    }
}

/// The state.
impl TxnIndex {
    /// Whether the log has ever held a transaction.
    pub fn has_transactions(&self) -> bool {
        self.transactions.is_some()
    }

    pub(super) fn last_stable_offset(&self, high_watermark: Offset) -> Offset {
        let transactions = self.transactions.as_ref();
        transactions.map_or(high_watermark, |transactions| transactions.last_stable_offset(high_watermark))
    }

    /// The aborts whose marker is in segment `i`.
    pub(super) fn aborts_of<D: Disk>(&self, segments: &Segments<D>, i: usize) -> &[AbortedTxn] {
        match &self.transactions {
            Some(transactions) => transactions.aborts_in(segments.all()[i].base..segments.end_of(i)),
            None => &[],
        }
    }

    /// The base offset and the contents of each index that has entries.
    fn encode_indexes<D: Disk>(&self, segments: &Segments<D>) -> impl Iterator<Item = (Offset, Vec<u8>)> {
        let all = (0..segments.all().len())
            .map(move |i| (segments.all()[i].base, AbortedTxn::encode_all(self.aborts_of(segments, i))));
        all.filter(|(_, bytes)| !bytes.is_empty())
    }

    /// Syncs the indexes that may have entries above the recovery point.
    pub(super) fn sync_from<D: Disk>(&self, segments: &Segments<D>, recovery_point: Offset) -> DiskResult<()> {
        for i in segments.floor(recovery_point)..segments.all().len() {
            if !self.aborts_of(segments, i).is_empty()
                && let Some(file) =
                    open_optional(segments.disk(), &segment_path(segments.dir(), segments.all()[i].base, TXN_INDEX))?
            {
                file.sync().map_err(DiskError::unsynced)?;
            }
        }
        Ok(())
    }

    /// Queues the checkpoint for the whole log. It must be written before a compaction is swapped in, or it could undo
    /// its invalidation by that.
    pub(super) fn queue_checkpoint<D: Disk>(
        &self,
        segments: &Segments<D>,
        gaps: &ReplayGaps,
        queue: &mut SideWriteQueue<D::File>,
    ) {
        if self.transactions.is_none() {
            return;
        }
        let indexes = self.encode_indexes(segments).map(|(base, bytes)| (base, (bytes.len() as u32, crc32c(&bytes))));
        let upto = gaps.state_gap_start().map_or(segments.end(), |start| start.min(segments.end()));
        let checkpoint = TxnCheckpoint { from: segments.all()[0].base, upto, indexes: indexes.collect_map() };
        queue.push(SideWrite::Replace { path: checkpoint_path(segments.dir()), bytes: checkpoint.encode() });
    }
}

/// The transitions.
impl TxnIndex {
    /// Notes that the log has held a transaction.
    pub(super) fn enable(&mut self) {
        self.transactions.get_or_insert_default();
    }

    /// Applies a transactional batch that has been appended. Returns whether it aborts a transaction.
    pub(super) fn track_batch(&mut self, head: &BatchSummary, bytes: &[u8]) -> bool {
        let transactions = self.transactions.get_or_insert_default();
        BatchHeader::peek(bytes).is_ok_and(|header| transactions.apply(&header, bytes, head.base_offset))
    }

    /// Ends an append with transactional batches, and queues the new entries of the active segment's index.
    pub(super) fn on_appended<D: Disk>(
        &mut self,
        segments: &Segments<D>,
        queue: &mut SideWriteQueue<D::File>,
        has_aborts: bool,
    ) {
        let base = segments.active().base;
        if let Some(transactions) = &mut self.transactions {
            // Compaction takes whole segments, so a transaction within one segment cannot limit it.
            transactions.forget_ended_from(base);
        }
        if has_aborts {
            let all = self.aborts_of(segments, segments.all().len() - 1);
            let indexed = self.indexed_aborts.filter(|(other, _)| *other == base).map_or(0, |(_, count)| count);
            let first = indexed.min(all.len());
            let count = all.len();
            let entries = AbortedTxn::encode_all(&all[first..]);
            queue.push(SideWrite::Aborts { base, first, entries });
            self.indexed_aborts = Some((base, count));
        }
    }

    /// Queues the writes that make the indexes and the checkpoint match the segments and the aborts in memory.
    pub(super) fn queue_rewrite<D: Disk>(
        &mut self,
        segments: &Segments<D>,
        gaps: &ReplayGaps,
        queue: &mut SideWriteQueue<D::File>,
    ) {
        if self.transactions.is_none() {
            return;
        }
        let indexes: Vec<(Offset, Vec<u8>)> = self.encode_indexes(segments).collect();
        queue.push(SideWrite::KeepTxnIndexes(indexes.iter().map(|(base, _)| *base).collect()));
        for (base, bytes) in indexes {
            queue.push(SideWrite::Replace { path: segment_path(segments.dir(), base, TXN_INDEX), bytes });
        }
        self.indexed_aborts = None;
        self.queue_checkpoint(segments, gaps, queue);
    }

    /// The next write of an index starts with its first entry, because an earlier write may be missing.
    pub(super) fn on_write_failed(&mut self) {
        self.indexed_aborts = None;
    }

    /// Drops what neither compaction nor a reader needs any more, given the first segment's base offset.
    pub(super) fn trim(&mut self, high_watermark: Offset, first_base: Offset) {
        if let Some(transactions) = &mut self.transactions {
            transactions.forget_committed(high_watermark);
            transactions.trim(first_base);
        }
    }

    /// Drops the aborts with these ascending marker offsets, whose batches compaction has removed.
    pub(super) fn forget_aborts(&mut self, markers: &[Offset]) {
        if let Some(transactions) = &mut self.transactions {
            transactions.forget_aborts(markers);
        }
    }

    /// Gives replayed `producers` all aborts of the log, and takes over their transactions.
    pub(super) fn restore<D: Disk>(
        &mut self,
        segments: &Segments<D>,
        gaps: &ReplayGaps,
        aborted: Vec<AbortedTxn>,
        producers: &mut Producers,
    ) {
        let transactions = producers.transactions_mut();
        transactions.set_aborts(aborted);
        transactions.set_unknown_from(gaps.unknown_from());
        self.transactions = Some(Box::new(transactions.clone()));
        producers.trim(segments.start());
    }

    /// Like `restore` for a log that has been open, whose aborts are in memory.
    pub(super) fn reload<D: Disk>(&mut self, segments: &Segments<D>, gaps: &ReplayGaps, producers: &mut Producers) {
        if let Some(known) = self.transactions.take() {
            let aborted = known.aborts_in(segments.all()[0].base..segments.end()).to_vec();
            self.restore(segments, gaps, aborted, producers);
        }
    }
}

/// Durably empties the checkpoint. Call it before aborts are removed, or a crash could bring back the old indexes
/// together with a checkpoint that matches them.
pub(super) fn invalidate_txn_checkpoint<D: Disk>(disk: &D, dir: &str) -> DiskResult<()> {
    let Some(file) = open_optional(disk, &checkpoint_path(dir))? else { return Ok(()) };
    file.set_len(0)?;
    file.sync().map_err(DiskError::unsynced)
}

/// Reads the indexes as far as they match the checkpoint. Returns the aborts, and the offset that they cover.
pub(super) fn read_txn_indexes<D: Disk>(segments: &Segments<D>) -> DiskResult<(Vec<AbortedTxn>, Offset)> {
    let mut aborted = Vec::new();
    let first_base = segments.all()[0].base;
    let bytes = read_optional(segments.disk(), &checkpoint_path(segments.dir()), FILE_BYTES_MAX)?.unwrap_or_default();
    let Some(checkpoint) = TxnCheckpoint::decode(&bytes) else { return Ok((aborted, first_base)) };
    if checkpoint.upto > segments.end() {
        // Other batches are about to take the offsets that were lost.
        invalidate_txn_checkpoint(segments.disk(), segments.dir())?;
    }
    if checkpoint.from > first_base {
        // A crash undid the deletion of segments.
        return Ok((aborted, first_base));
    }
    let mut verified_to = checkpoint.upto.max(first_base);
    for (&base, &(length, crc)) in checkpoint.indexes.range(first_base..) {
        let segment_base = segments.all()[segments.floor(base)].base;
        let path = segment_path(segments.dir(), base, TXN_INDEX);
        let bytes = read_optional(segments.disk(), &path, FILE_BYTES_MAX)?.unwrap_or_default();
        match bytes.get(..length as usize) {
            Some(entries) if segment_base == base && crc32c(entries) == crc => {
                aborted.extend(AbortedTxn::decode_all(entries));
            }
            _ => {
                verified_to = verified_to.min(segment_base);
                break;
            }
        }
    }
    aborted.retain(|entry| entry.marker_offset < verified_to);
    Ok((aborted, verified_to))
}

fn checkpoint_path(dir: &str) -> String {
    format!("{dir}/{TXN_CHECKPOINT_FILE}")
}
