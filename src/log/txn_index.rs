//! The transaction index: each segment's `.txnindex` file, and the checkpoint that proves these files complete.
//!
//! A missing or short `.txnindex` looks like one with fewer aborts, and would expose aborted records. So a log that has
//! seen a transaction keeps a checkpoint with the length and checksum of every index. It is rewritten with each
//! producer snapshot, and whenever truncation or compaction changes an index. When the log is opened, aborts after the
//! snapshot come from replaying the batches. Earlier ones come from the indexes as far as they match the checkpoint,
//! and from a scan of the batch headers otherwise. A crash or a full disk can therefore cost time, but no abort.

use super::disk::{Disk, DiskError, DiskFile, DiskResult};
use super::names::{SNAPSHOT, TXN_CHECKPOINT_FILE, TXN_INDEX, read_optional, segment_path};
use super::partition::Log;
use super::recover::{Recovered, SNAPSHOT_BYTES_MAX};
use super::scanner::{BatchScanner, HEADER_SCAN_BYTES};
use super::segment::open_optional;
use super::side_writes::SideWrite;
use crate::collections::CollectMap;
use crate::record::crc::crc32c;
use crate::record::producer::Producers;
use crate::record::transactions::{AbortedTxn, Transactions};
use crate::types::Offset;
use crate::wire::{Reader, Writer};
use std::collections::BTreeMap;

/// Maximum size of a file that is read. An index is less than half as large as its segment.
pub(super) const FILE_BYTES_MAX: usize = 1 << 30;
const CHECKPOINT_VERSION: i16 = 0;
const CHECKPOINT_CRC_AT: usize = 2;
const CHECKPOINT_CRC_FROM: usize = 6;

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

impl<D: Disk> Log<D> {
    /// Whether the log has ever held a transaction.
    pub(crate) fn has_transactions(&self) -> bool {
        self.transactions.is_some()
    }

    /// Queues the writes that follow from transactional batches in the active segment.
    pub(super) fn transactions_appended(&mut self, is_first: bool, has_aborts: bool) {
        let base = self.active_segment().base;
        if let Some(transactions) = &mut self.transactions {
            // Compaction takes whole segments, so a transaction within one segment cannot limit it.
            transactions.forget_ended_from(base);
        }
        if has_aborts {
            let all = self.aborts_of(self.segments.len() - 1);
            let indexed = self.indexed_aborts.filter(|(other, _)| *other == base).map_or(0, |(_, count)| count);
            let first = indexed.min(all.len());
            let count = all.len();
            let entries = AbortedTxn::encode_all(&all[first..]);
            self.side_writes.push(SideWrite::Aborts { base, first, entries });
            self.indexed_aborts = Some((base, count));
        }
        if is_first {
            // Without a checkpoint, the next recovery would search all earlier segments for aborts.
            self.queue_txn_checkpoint();
        }
    }

    /// The aborts whose marker is in segment `i`.
    pub(super) fn aborts_of(&self, i: usize) -> &[AbortedTxn] {
        match &self.transactions {
            Some(transactions) => transactions.aborts_in(self.segments[i].base..self.segment_end(i)),
            None => &[],
        }
    }

    /// The base offset and the contents of each index that has entries.
    fn encode_txn_indexes(&self) -> impl Iterator<Item = (Offset, Vec<u8>)> {
        let all =
            (0..self.segments.len()).map(move |i| (self.segments[i].base, AbortedTxn::encode_all(self.aborts_of(i))));
        all.filter(|(_, bytes)| !bytes.is_empty())
    }

    fn txn_checkpoint_path(&self) -> String {
        format!("{}/{TXN_CHECKPOINT_FILE}", self.dir)
    }

    /// Queues the checkpoint for the whole log. It must be written before a compaction is swapped in, or it could undo
    /// its invalidation by that.
    pub(crate) fn queue_txn_checkpoint(&mut self) {
        if self.transactions.is_none() {
            return;
        }
        let indexes = self.encode_txn_indexes().map(|(base, bytes)| (base, (bytes.len() as u32, crc32c(&bytes))));
        let upto = self.damage.gap.as_ref().map_or(self.end, |gap| gap.offsets.start.min(self.end));
        let checkpoint = TxnCheckpoint { from: self.segments[0].base, upto, indexes: indexes.collect_map() };
        let path = self.txn_checkpoint_path();
        self.side_writes.push(SideWrite::Replace { path, bytes: checkpoint.encode() });
    }

    /// Durably empties the checkpoint. Call it before aborts are removed, or a crash could bring back the old indexes
    /// together with a checkpoint that matches them.
    pub(super) fn invalidate_txn_checkpoint(&self) -> DiskResult<()> {
        let Some(file) = open_optional(&self.disk, &self.txn_checkpoint_path())? else { return Ok(()) };
        file.set_len(0)?;
        file.sync().map_err(DiskError::unsynced)
    }

    /// Makes the indexes and the checkpoint match the segments and the aborts in memory, durable after the next sync.
    pub(super) fn rewrite_txn_indexes(&mut self) -> DiskResult<()> {
        self.queue_txn_indexes();
        self.write_side_files()
    }

    /// Queues the writes of [`Log::rewrite_txn_indexes`].
    pub(crate) fn queue_txn_indexes(&mut self) {
        if self.transactions.is_none() {
            return;
        }
        let indexes: Vec<(Offset, Vec<u8>)> = self.encode_txn_indexes().collect();
        self.side_writes.push(SideWrite::KeepTxnIndexes(indexes.iter().map(|(base, _)| *base).collect()));
        for (base, bytes) in indexes {
            self.side_writes.push(SideWrite::Replace { path: segment_path(&self.dir, base, TXN_INDEX), bytes });
        }
        self.indexed_aborts = None;
        self.queue_txn_checkpoint();
    }

    /// Syncs the indexes that may have entries above the recovery point.
    pub(super) fn sync_txn_indexes(&self) -> DiskResult<()> {
        for i in self.segment_floor(self.recovery_point)..self.segments.len() {
            if !self.aborts_of(i).is_empty()
                && let Some(file) =
                    open_optional(&self.disk, &segment_path(&self.dir, self.segments[i].base, TXN_INDEX))?
            {
                file.sync().map_err(DiskError::unsynced)?;
            }
        }
        Ok(())
    }

    /// Adds the aborts below `replayed_from` to the producer state of a log that is being opened, and repairs its
    /// indexes.
    pub(super) fn load_transactions(&mut self, replayed_from: Offset, found: &mut Recovered) -> DiskResult<()> {
        if self.transactions.is_none() && !found.producers.has_seen_transactions() {
            return Ok(());
        }
        let (mut aborted, verified_to) = self.read_txn_indexes()?;
        if verified_to < replayed_from {
            found.notes.push(format!(
                "{}: rebuilding the transaction index from offset {verified_to}: it is missing or does not match \
                 {TXN_CHECKPOINT_FILE}",
                self.dir
            ));
            aborted.extend(self.scan_aborts(verified_to, replayed_from, &mut found.notes)?);
        }
        aborted.retain(|entry| entry.marker_offset < replayed_from);
        aborted.extend_from_slice(found.producers.transactions_mut().aborts_in(replayed_from..self.end));
        self.set_transactions(aborted, &mut found.producers);
        self.rewrite_txn_indexes()?;
        if found.scanned {
            // The process that ended may have left the last entries in the page cache.
            let path = segment_path(&self.dir, self.active_segment().base, TXN_INDEX);
            self.dirty.extend(open_optional(&self.disk, &path)?);
        }
        Ok(())
    }

    /// Like `load_transactions` for a log that has been open, whose aborts are in memory.
    pub(super) fn reload_transactions(&mut self, producers: &mut Producers) {
        if let Some(known) = self.transactions.take() {
            let aborted = known.aborts_in(self.segments[0].base..self.end).to_vec();
            self.set_transactions(aborted, producers);
        }
    }

    fn set_transactions(&mut self, aborted: Vec<AbortedTxn>, producers: &mut Producers) {
        let transactions = producers.transactions_mut();
        transactions.set_aborts(aborted);
        transactions.set_unknown_from(self.damage.gap.as_ref().map(|gap| gap.stable));
        self.transactions = Some(Box::new(transactions.clone()));
        producers.trim(self.start);
    }

    /// Reads the indexes as far as they match the checkpoint. Returns the aborts, and the offset that they cover.
    fn read_txn_indexes(&self) -> DiskResult<(Vec<AbortedTxn>, Offset)> {
        let mut aborted = Vec::new();
        let first_base = self.segments[0].base;
        let bytes = read_optional(&self.disk, &self.txn_checkpoint_path(), FILE_BYTES_MAX)?.unwrap_or_default();
        let Some(checkpoint) = TxnCheckpoint::decode(&bytes) else { return Ok((aborted, first_base)) };
        if checkpoint.upto > self.end {
            // Other batches are about to take the offsets that were lost.
            self.invalidate_txn_checkpoint()?;
        }
        if checkpoint.from > first_base {
            // A crash undid the deletion of segments.
            return Ok((aborted, first_base));
        }
        let mut verified_to = checkpoint.upto.max(first_base);
        for (&base, &(length, crc)) in checkpoint.indexes.range(first_base..) {
            let segment_base = self.segments[self.segment_floor(base)].base;
            let path = segment_path(&self.dir, base, TXN_INDEX);
            let bytes = read_optional(&self.disk, &path, FILE_BYTES_MAX)?.unwrap_or_default();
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

    /// Finds the aborts whose marker is in `from..upto` by replaying batch headers.
    fn scan_aborts(&mut self, from: Offset, upto: Offset, notes: &mut Vec<String>) -> DiskResult<Vec<AbortedTxn>> {
        let (start, mut transactions) = self.transactions_before(from)?;
        for i in self.segment_floor(start)..=self.segment_floor(upto - 1) {
            let base = self.segments[i].base;
            let size = u64::from(self.segments[i].size);
            let file = self.segment_file(base)?;
            let mut walk =
                BatchScanner::new(&file, 0, size, HEADER_SCAN_BYTES).salvaging(self.damaged_regions_of(base));
            let mut next = base;
            let mut is_suspect = false;
            while let Some((at, head)) = walk.next()? {
                let after = head.last_offset.saturating_add(1);
                self.note_state_gap(next.max(start)..after.min(upto), |offset| transactions.last_stable_offset(offset));
                next = after;
                if head.is_transactional()
                    && head.base_offset >= start
                    && let Some((header, batch)) = walk.header_and_control_batch(at, &head)?
                {
                    is_suspect |= head.is_control() && crate::record::check(batch).is_err();
                    transactions.apply(&header, batch, head.base_offset);
                }
            }
            is_suspect |= walk.position() < size || (next < self.segment_end(i) && self.must_reach_next_segment(i));
            if is_suspect && self.mark_for_replay(i)? {
                return self.scan_aborts(from, upto, notes);
            }
            self.note_state_gap(next.max(start)..self.segment_end(i).min(upto), |offset| {
                transactions.last_stable_offset(offset)
            });
            if walk.position() < size {
                let at = walk.position();
                notes.push(format!("{}: segment {base} is corrupt at byte {at}: its later aborts are lost", self.dir));
            }
        }
        Ok(transactions.aborts_in(from..upto).to_vec())
    }

    /// The offset and the open transactions of the newest valid snapshot at or below `offset`, or else the log's base
    /// offset.
    fn transactions_before(&self, offset: Offset) -> DiskResult<(Offset, Transactions)> {
        let first_base = self.segments[0].base;
        for snapshot in self.snapshots()?.into_iter().rev().filter(|at| (first_base..=offset).contains(at)) {
            let path = segment_path(&self.dir, snapshot, SNAPSHOT);
            let bytes = read_optional(&self.disk, &path, SNAPSHOT_BYTES_MAX)?.unwrap_or_default();
            if let Ok(mut producers) = Producers::decode(&bytes) {
                return Ok((snapshot, std::mem::take(producers.transactions_mut())));
            }
        }
        Ok((first_base, Transactions::default()))
    }
}
