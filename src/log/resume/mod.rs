//! `Checkpoints`: the producer state at recent offsets, from which a truncation or a recovery reads.
//!
//! A log keeps a few in memory, because a truncation needs nothing on disk. From time to time, one that is committed and
//! below the recovery point is [stored](file) together with the state of the indexes. Checkpoints are derived data.
//! Without a valid one, the log is read from its last producer snapshot and from the start of a segment.

mod file;

pub(super) use file::{CHECKPOINT_FILE, StoredCheckpoint};

use super::deferred::Deferred;
use super::disk::{Disk, DiskResult};
use super::epochs::SavedEpochs;
use super::segment::Segment;
use super::segments::Segments;
use super::txn_index::TxnIndex;
use kq_base::types::{Epoch, Offset};
use std::sync::{Arc, Weak};

/// The most checkpoints that a log keeps while its followers lag.
const RECENT_MAX: usize = 8;
/// Each multiple of this size in the producer state adds one interval to the distance between two checkpoints.
const STATE_BYTES_PER_INTERVAL: usize = 16 << 10;

/// The producer state after all records below `offset`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogCheckpoint {
    pub offset: Offset,
    /// See [`Producers::encode_whole`](kq_base::record::producer::Producers::encode_whole).
    pub producers: Vec<u8>,
}

/// Stores a checkpoint. It may run on any thread.
pub type CheckpointWrite = Arc<Deferred<DiskResult<()>>>;

#[derive(Default)]
pub struct Checkpoints {
    /// Oldest first. The last ones may be ahead of the log, while their batches are being written.
    recent: Vec<Arc<LogCheckpoint>>,
    high_watermark: Offset,
    /// The base offset and the size of the active segment when the last one was requested.
    requested_at: (Offset, u32),
    /// The one that is to be stored next.
    chosen: Option<Arc<LogCheckpoint>>,
    /// The one in the file, once `write` has succeeded.
    stored: Option<Arc<LogCheckpoint>>,
    write: Weak<Deferred<DiskResult<()>>>,
    has_write_failed: bool,
}

impl Checkpoints {
    pub(super) fn newest_up_to(&self, offset: Offset) -> Option<&Arc<LogCheckpoint>> {
        self.stored.iter().chain(&self.recent).filter(|it| it.offset <= offset).max_by_key(|it| it.offset)
    }

    /// Does the write that is queued, or waits for it, before the log's files change. Its job reports any error.
    pub(super) fn finish_write(&self) {
        if let Some(write) = self.write.upgrade() {
            let _ = write.run();
        }
    }

    pub fn has_chosen(&self) -> bool {
        self.chosen.is_some()
    }

    /// The offset of the stored checkpoint.
    pub fn stored_offset(&self) -> Option<Offset> {
        self.stored.as_ref().map(|it| it.offset)
    }

    /// Whether the active segment has grown by `interval_bytes` since this last returned true.
    pub fn request_if_due<D: Disk>(&mut self, segments: &Segments<D>, interval_bytes: u64) -> bool {
        let Segment { base, size, .. } = *segments.active();
        let (last_base, last_size) = self.requested_at;
        let grown = if base == last_base { size.saturating_sub(last_size) } else { size };
        let intervals = 1 + self.recent.last().map_or(0, |it| it.producers.len() / STATE_BYTES_PER_INTERVAL);

        let is_due = u64::from(grown) >= interval_bytes * intervals as u64;
        if is_due {
            self.requested_at = (base, size);
        }
        is_due
    }

    /// Adds a checkpoint, and drops those that neither a truncation nor the file can need.
    pub(super) fn add(&mut self, checkpoint: LogCheckpoint, high_watermark: Offset, recovery_point: Offset) {
        self.high_watermark = high_watermark;
        self.recent.retain(|it| it.offset < checkpoint.offset);
        self.recent.truncate(RECENT_MAX - 1);
        self.recent.push(Arc::new(checkpoint));

        let limits = [high_watermark, high_watermark.min(recovery_point)];
        let needed = limits.map(|limit| self.newest_up_to(limit).map(|it| it.offset));
        self.recent.retain(|it| it.offset > high_watermark || needed.contains(&Some(it.offset)));
    }

    /// Chooses the newest checkpoint that is committed and at most `synced`. Returns whether it has yet to be stored.
    pub(super) fn choose(&mut self, high_watermark: Offset, synced: Offset) -> bool {
        let newest = self.newest_up_to(high_watermark.max(self.high_watermark).min(synced));
        self.chosen = newest.filter(|it| self.has_write_failed || self.stored.as_ref() != Some(it)).cloned();
        self.chosen.is_some()
    }

    /// The work that stores the chosen checkpoint. A log has one such write at a time.
    pub fn defer_store<D: Disk>(
        &mut self,
        segments: &Segments<D>,
        epochs: &SavedEpochs,
        txn_index: &TxnIndex,
    ) -> Option<CheckpointWrite> {
        if self.write.strong_count() > 0 {
            self.chosen = None;
        }
        let stored = self.take_chosen(segments, epochs, txn_index)?;
        let disk = segments.disk().clone();
        let dir = segments.dir().to_owned();
        let write = Deferred::shared(move || stored.write_synced(&disk, &dir));
        self.write = Arc::downgrade(&write);
        Some(write)
    }

    /// The work that stores a checkpoint of a log that is about to be closed. It must run once all files of the log are
    /// synced, and syncs nothing itself.
    pub fn defer_store_last<D: Disk>(
        &mut self,
        segments: &Segments<D>,
        epochs: &SavedEpochs,
        txn_index: &TxnIndex,
        high_watermark: Offset,
    ) -> Option<CheckpointWrite> {
        self.choose(high_watermark, segments.end());
        let stored = self.take_chosen(segments, epochs, txn_index)?;
        let disk = segments.disk().clone();
        let dir = segments.dir().to_owned();
        Some(Deferred::shared(move || stored.write(&disk, &dir)))
    }

    fn take_chosen<D: Disk>(
        &mut self,
        segments: &Segments<D>,
        epochs: &SavedEpochs,
        txn_index: &TxnIndex,
    ) -> Option<StoredCheckpoint> {
        let checkpoint = self.chosen.take()?;
        let segment = &segments.all()[segments.floor(checkpoint.offset)];
        if checkpoint.offset < segment.base || !segment.indexed || segment.is_staged {
            return None;
        }

        self.stored = Some(Arc::clone(&checkpoint));
        self.has_write_failed = false;
        Some(StoredCheckpoint {
            epoch: epoch_before(epochs.entries(), checkpoint.offset),
            has_transactions: txn_index.has_transactions(),
            segment: segment.clone(),
            checkpoint,
        })
    }

    /// Lets the last checkpoint be chosen again, because its write has failed.
    pub fn on_write_failed(&mut self) {
        self.has_write_failed = true;
    }

    /// Takes over the checkpoint that recovery has read from the file.
    pub(super) fn restore(&mut self, stored: &StoredCheckpoint) {
        self.requested_at = (stored.segment.base, stored.segment.size);
        self.stored = Some(Arc::clone(&stored.checkpoint));
    }

    /// Drops the checkpoints above `end`, because other batches will take those offsets. Returns whether the stored one
    /// is among them, so that its file must be removed.
    pub(super) fn drop_above<D: Disk>(&mut self, segments: &Segments<D>, end: Offset) -> bool {
        self.recent.retain(|it| it.offset <= end);
        self.chosen = None;
        self.high_watermark = self.high_watermark.min(end);
        self.requested_at.1 = self.requested_at.1.min(segments.active().size);
        self.stored.take_if(|it| it.offset > end).is_some()
    }
}

/// The leader epoch of the record before `offset`, or -1.
fn epoch_before(epochs: &[(Epoch, Offset)], offset: Offset) -> Epoch {
    epochs.iter().rfind(|(_, start)| *start < offset).map_or(-1, |(epoch, _)| *epoch)
}
