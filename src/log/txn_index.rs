//! `TxnIndex`: each segment's `.txnindex` file, which together are the authority on a log's aborted transactions.
//!
//! A missing or short `.txnindex` looks like one with fewer aborts, and would expose aborted records. So the log keeps a
//! summary with checksums of every index in memory, and every read is verified against it. A read that does not match
//! fails, and the log is then reloaded.
//!
//! A checkpoint has the length and checksum of every index. It is rewritten with each producer snapshot, and whenever
//! truncation or compaction changes an index. When the log is opened, aborts after the snapshot come from replaying the
//! batches. Earlier ones come from the indexes as far as they match the checkpoint, and from a scan of the batch headers
//! otherwise. A crash or a full disk can therefore cost time, but no abort.

mod checkpoint;
mod ranges;
mod reader;
mod summary;

pub(super) use checkpoint::invalidate_txn_checkpoint;
pub(super) use ranges::AbortedRanges;
pub use reader::AbortReader;

use super::damage::ReplayGaps;
use super::disk::{Disk, DiskError, DiskFile, DiskResult};
use super::names::{TXN_INDEX, read_optional, segment_path};
use super::scanner::BatchSummary;
use super::segment::open_optional;
use super::segments::Segments;
use super::side_writes::{SideWrite, SideWriteQueue};
use checkpoint::{TxnCheckpoint, checkpoint_path};
use kq_base::collections::CollectMap;
use kq_base::record::BatchHeader;
use kq_base::record::producer::Producers;
use kq_base::record::transactions::{AbortedTxn, Transactions};
use kq_base::types::Offset;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use summary::IndexSummary;

/// Maximum size of a checkpoint that is read.
pub(super) const FILE_BYTES_MAX: usize = 1 << 30;
/// The number of last blocks whose aborts hold the last stable offset one by one after a reload.
const EXACT_BLOCKS: usize = 2;

/// See the [module documentation](self).
#[derive(Default)]
pub struct TxnIndex {
    /// The open and ended transactions, without the aborts. `None` until the log has seen a transaction.
    transactions: Option<Box<Transactions>>,
    /// The indexes that have entries, oldest first.
    indexes: Vec<IndexSummary>,
    revision: Revision,
}

/// Identifies the indexes until entries are removed or move to another file. Readers and writes carry it, so that a late
/// result can be ignored.
#[derive(Clone, Default)]
pub(crate) struct Revision {
    is_damaged: Arc<AtomicBool>,
}

impl Revision {
    fn is_same(&self, other: &Revision) -> bool {
        Arc::ptr_eq(&self.is_damaged, &other.is_damaged)
    }

    fn report_damage(&self) {
        self.is_damaged.store(true, Ordering::Relaxed);
    }
}

/// The state.
impl TxnIndex {
    /// Whether the log has ever held a transaction.
    pub fn has_transactions(&self) -> bool {
        self.transactions.is_some()
    }

    /// Whether a read has found an index damaged. [`Log::reload_state`](crate::Log::reload_state) rebuilds it.
    pub fn is_damaged(&self) -> bool {
        self.revision.is_damaged.load(Ordering::Relaxed)
    }

    pub(super) fn last_stable_offset(&self, high_watermark: Offset) -> Offset {
        let transactions = self.transactions.as_ref();
        transactions.map_or(high_watermark, |transactions| transactions.last_stable_offset(high_watermark))
    }

    /// The offset after the last abort marker, or 0 if there is none.
    pub(super) fn end(&self) -> Offset {
        self.indexes.last().map_or(0, IndexSummary::end)
    }

    /// A reader for searches that begin at or above `from`.
    pub fn reader<D: Disk>(&self, segments: &Segments<D>, from: Offset) -> AbortReader<D> {
        let earlier = self.indexes.partition_point(|index| index.end() <= from);
        AbortReader {
            disk: segments.disk().clone(),
            dir: segments.dir().to_owned(),
            from,
            indexes: self.indexes[earlier..].to_vec(),
            revision: self.revision.clone(),
        }
    }

    /// Whether the indexes have at most grown since the reader was made.
    pub fn is_current<D: Disk>(&self, reader: &AbortReader<D>) -> bool {
        self.revision.is_same(&reader.revision)
    }

    /// Syncs the indexes that may have entries above the recovery point.
    pub(super) fn sync_from<D: Disk>(&self, segments: &Segments<D>, recovery_point: Offset) -> DiskResult<()> {
        let first_base = segments.all()[segments.floor(recovery_point)].base;
        for index in self.indexes.iter().filter(|index| index.base >= first_base) {
            if let Some(file) = open_optional(segments.disk(), &segment_path(segments.dir(), index.base, TXN_INDEX))? {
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
        let indexes = self.indexes.iter().map(|index| (index.base, index.length_and_crc()));
        let upto = gaps.state_gap_start().map_or(segments.end(), |start| start.min(segments.end()));
        let checkpoint = TxnCheckpoint { from: segments.all()[0].base, upto, indexes: indexes.collect_map() };
        queue.push(SideWrite::Replace { path: checkpoint_path(segments.dir()), bytes: checkpoint.encode() });
    }

    /// Queues the write of the entries that the last index may lack.
    pub(super) fn queue_last<F: DiskFile>(&self, queue: &mut SideWriteQueue<F>) {
        if let Some(index) = self.indexes.last().filter(|index| !index.unwritten().is_empty()) {
            queue.push(self.write_of(index));
        }
    }

    /// Queues the writes that make the files and the checkpoint match the summaries. No stored entry is written again.
    pub(super) fn queue_rewrite<D: Disk>(
        &self,
        segments: &Segments<D>,
        gaps: &ReplayGaps,
        queue: &mut SideWriteQueue<D::File>,
    ) {
        if self.transactions.is_none() {
            return;
        }
        queue.push(SideWrite::KeepTxnIndexes(self.indexes.iter().map(|index| index.base).collect()));
        for index in &self.indexes {
            queue.push(self.write_of(index));
        }
        self.queue_checkpoint(segments, gaps, queue);
    }

    fn write_of<F>(&self, index: &IndexSummary) -> SideWrite<F> {
        SideWrite::Aborts {
            base: index.base,
            first: index.stored_count(),
            entries: AbortedTxn::encode_all(index.unwritten()),
            revision: self.revision.clone(),
        }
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
        let transactions = self.transactions.get_or_insert_default();
        // Compaction takes whole segments, so a transaction within one segment cannot limit it.
        transactions.forget_ended_from(segments.active().base);
        if has_aborts {
            let aborts = transactions.take_aborts();
            self.add(segments, &aborts);
            self.queue_last(queue);
        }
    }

    /// Adds aborts, whose markers ascend and follow the known ones, to the indexes of their segments.
    pub(super) fn add<D: Disk>(&mut self, segments: &Segments<D>, aborts: &[AbortedTxn]) {
        let base_of = |entry: &AbortedTxn| segments.all()[segments.floor(entry.marker_offset)].base;
        for entries in aborts.chunk_by(|a, b| base_of(a) == base_of(b)) {
            let base = base_of(&entries[0]);
            if self.indexes.last().is_none_or(|index| index.base != base) {
                self.indexes.push(IndexSummary::new(base));
            }
            self.indexes.last_mut().expect("the segment has an index").extend(entries);
        }
    }

    /// Frees the first `count` entries of an index, which a write has stored.
    pub(super) fn on_stored(&mut self, revision: &Revision, base: Offset, count: usize) {
        if self.revision.is_same(revision)
            && let Ok(i) = self.indexes.binary_search_by_key(&base, |index| index.base)
        {
            self.indexes[i].on_stored(count);
        }
    }

    /// Stops tracking the ended transactions whose marker is below `high_watermark`.
    pub(super) fn forget_committed(&mut self, high_watermark: Offset) {
        if let Some(transactions) = &mut self.transactions {
            transactions.forget_committed(high_watermark);
        }
    }

    /// Drops the indexes of the segments that have left the start of the log.
    pub(super) fn on_segments_removed<D: Disk>(&mut self, segments: &Segments<D>) {
        let removed = self.indexes.partition_point(|index| index.base < segments.all()[0].base);
        if removed > 0 {
            self.indexes.drain(..removed);
            self.revision = Revision::default();
        }
    }

    /// Drops the aborts whose marker a truncation has removed. An index that is too damaged for that is left to the reload
    /// that follows. Blocks.
    pub(super) fn on_truncated<D: Disk>(&mut self, segments: &Segments<D>) -> DiskResult<()> {
        self.revision = Revision::default();
        self.indexes.retain(|index| (segments.all()[0].base..segments.end()).contains(&index.base));
        if let Some(last) = self.indexes.last_mut()
            && !last.truncate(segments.disk(), segments.dir(), segments.end())?
        {
            self.revision.report_damage();
        }
        self.indexes.retain(|index| !index.blocks().is_empty());
        Ok(())
    }

    /// Replaces the indexes of the compacted segments, which end at `end`. `aborts` must have all that remain there.
    pub(super) fn on_compacted<D: Disk>(&mut self, segments: &Segments<D>, end: Offset, mut aborts: Vec<AbortedTxn>) {
        self.revision = Revision::default();
        aborts.retain(|entry| (segments.all()[0].base..end).contains(&entry.marker_offset));
        let compacted = self.indexes.partition_point(|index| index.base < end);
        let later = self.indexes.split_off(compacted);
        self.indexes.clear();
        self.add(segments, &aborts);
        self.indexes.extend(later);
    }

    /// Rebuilds the summaries of the aborts below `upto`, as far as the files match the checkpoint. Returns the offset
    /// below which they are complete. Blocks.
    pub(super) fn load<D: Disk>(&mut self, segments: &Segments<D>, upto: Offset) -> DiskResult<Offset> {
        self.revision = Revision::default();
        self.indexes.clear();
        let disk = segments.disk();
        let dir = segments.dir();
        let first_base = segments.all()[0].base;
        let bytes = read_optional(disk, &checkpoint_path(dir), FILE_BYTES_MAX)?.unwrap_or_default();
        let Some(checkpoint) = TxnCheckpoint::decode(&bytes) else { return Ok(first_base) };
        if checkpoint.upto > segments.end() {
            // Other batches are about to take the offsets that were lost.
            invalidate_txn_checkpoint(disk, dir)?;
        }
        if checkpoint.from > first_base {
            // A crash undid the deletion of segments.
            return Ok(first_base);
        }

        let verified_to = checkpoint.upto.min(upto).max(first_base);
        for (&base, &expected) in checkpoint.indexes.range(first_base..verified_to) {
            let i = segments.floor(base);
            let segment_base = segments.all()[i].base;
            match IndexSummary::load(disk, dir, base, expected, verified_to)? {
                Some(index) if segment_base == base && index.end() <= segments.end_of(i) => {
                    if !index.blocks().is_empty() {
                        self.indexes.push(index);
                    }
                }
                _ => {
                    self.indexes.retain(|index| index.base < segment_base);
                    return Ok(segment_base);
                }
            }
        }
        Ok(verified_to)
    }

    /// Takes over the transactions of replayed `producers`, and leaves their aborts to the indexes. Blocks.
    pub(super) fn restore<D: Disk>(
        &mut self,
        segments: &Segments<D>,
        gaps: &ReplayGaps,
        producers: &mut Producers,
    ) -> DiskResult<()> {
        let transactions = producers.transactions_mut();
        transactions.take_aborts();
        transactions.list_aborts_from(self.end());
        // It is unknown which markers are replicated.
        transactions.hold(&self.aborted_ranges(segments)?);
        transactions.set_unknown_from(gaps.unknown_from());

        let mut own = transactions.clone();
        own.forget_ended_from(segments.active().base);
        own.forget_committed(segments.all()[0].base);
        self.transactions = Some(Box::new(own));
        producers.trim(segments.start());
        Ok(())
    }

    /// Ranges from a first offset to a marker that cover all aborts. One range stands for a whole block, except near
    /// the end of the log, where the high watermark usually is.
    fn aborted_ranges<D: Disk>(&self, segments: &Segments<D>) -> DiskResult<Vec<Range<Offset>>> {
        let mut ranges = Vec::new();
        let blocks = self.indexes.iter().flat_map(|index| (0..index.blocks().len()).map(move |number| (index, number)));
        for (age, (index, number)) in blocks.rev().enumerate() {
            if age < EXACT_BLOCKS
                && let Some(entries) = index.read_block(segments.disk(), segments.dir(), number)?
            {
                ranges.extend(entries.iter().map(|entry| entry.first_offset..entry.marker_offset));
            } else {
                let block = index.blocks()[number];
                ranges.push(block.first_offset..block.last_marker);
            }
        }
        Ok(ranges)
    }
}
