//! Log checkpoints: the producer state at recent offsets, from which a truncation or a recovery reads.
//!
//! A log keeps a few in memory, because a truncation needs nothing on disk. From time to time, one that is committed and
//! below the recovery point is [stored](file) together with the state of the indexes. Checkpoints are derived data.
//! Without a valid one, the log is read from its last producer snapshot and from the start of a segment.

mod file;

pub(super) use file::CHECKPOINT_FILE;

use super::deferred::Deferred;
use super::disk::{Disk, DiskResult};
use super::names::remove_optional;
use super::partition::Log;
use super::segment::Segment;
use crate::types::{Epoch, Millis, Offset};
use file::StoredCheckpoint;
use std::sync::{Arc, Weak};

/// The most checkpoints that a log keeps while its followers lag.
const RECENT_MAX: usize = 8;
/// Each multiple of this size in the producer state adds one interval to the distance between two checkpoints.
const STATE_BYTES_PER_INTERVAL: usize = 16 << 10;

/// The producer state after all records below `offset`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogCheckpoint {
    pub offset: Offset,
    /// See [`Producers::encode_whole`](crate::record::producer::Producers::encode_whole).
    pub producers: Vec<u8>,
}

/// Stores a checkpoint. It may run on any thread.
pub(crate) type CheckpointWrite = Arc<Deferred<DiskResult<()>>>;

#[derive(Default)]
pub(super) struct Checkpoints {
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
    pub fn newest_up_to(&self, offset: Offset) -> Option<&Arc<LogCheckpoint>> {
        self.stored.iter().chain(&self.recent).filter(|it| it.offset <= offset).max_by_key(|it| it.offset)
    }

    /// Does the write that is queued, or waits for it, before the log's files change. Its job reports any error.
    pub fn finish_write(&self) {
        if let Some(write) = self.write.upgrade() {
            let _ = write.run();
        }
    }
}

impl<D: Disk> Log<D> {
    /// Whether the active segment has grown by `interval_bytes` since this last returned true.
    pub(crate) fn take_checkpoint_turn(&mut self, interval_bytes: u64) -> bool {
        let Segment { base, size, .. } = *self.active_segment();
        let checkpoints = &mut self.checkpoints;
        let (last_base, last_size) = checkpoints.requested_at;
        let grown = if base == last_base { size.saturating_sub(last_size) } else { size };
        let intervals = 1 + checkpoints.recent.last().map_or(0, |it| it.producers.len() / STATE_BYTES_PER_INTERVAL);

        let is_due = u64::from(grown) >= interval_bytes * intervals as u64;
        if is_due {
            checkpoints.requested_at = (base, size);
        }
        is_due
    }

    /// Adds a checkpoint, and drops those that neither a truncation nor the file can need.
    pub(crate) fn add_checkpoint(&mut self, checkpoint: LogCheckpoint, high_watermark: Offset) {
        if self.needs_replay() {
            return;
        }
        let checkpoints = &mut self.checkpoints;
        checkpoints.high_watermark = high_watermark;
        checkpoints.recent.retain(|it| it.offset < checkpoint.offset);
        checkpoints.recent.truncate(RECENT_MAX - 1);
        checkpoints.recent.push(Arc::new(checkpoint));

        let limits = [high_watermark, high_watermark.min(self.recovery_point)];
        let needed = limits.map(|limit| checkpoints.newest_up_to(limit).map(|it| it.offset));
        checkpoints.recent.retain(|it| it.offset > high_watermark || needed.contains(&Some(it.offset)));
    }

    /// Chooses the checkpoint to store, and returns whether there is a new one. Recovery uses it only if the present
    /// recovery point is recorded too.
    pub(crate) fn choose_checkpoint(&mut self, high_watermark: Offset) -> bool {
        self.choose_checkpoint_up_to(high_watermark, self.recordable_recovery_point())
    }

    pub(crate) fn has_chosen_checkpoint(&self) -> bool {
        self.checkpoints.chosen.is_some()
    }

    fn choose_checkpoint_up_to(&mut self, high_watermark: Offset, synced: Offset) -> bool {
        let checkpoints = &mut self.checkpoints;
        let newest = checkpoints.newest_up_to(high_watermark.max(checkpoints.high_watermark).min(synced));
        checkpoints.chosen =
            newest.filter(|it| checkpoints.has_write_failed || checkpoints.stored.as_ref() != Some(it)).cloned();
        checkpoints.chosen.is_some()
    }

    /// The work that stores the chosen checkpoint. A log has one such write at a time.
    pub(crate) fn defer_store_checkpoint(&mut self) -> Option<CheckpointWrite> {
        if self.checkpoints.write.strong_count() > 0 {
            self.checkpoints.chosen = None;
        }
        let stored = self.take_chosen_checkpoint()?;
        let disk = self.disk.clone();
        let dir = self.dir.clone();
        let write = Deferred::shared(move || stored.write_synced(&disk, &dir));
        self.checkpoints.write = Arc::downgrade(&write);
        Some(write)
    }

    /// The work that stores a checkpoint of a log that is about to be closed. It must run once all files of the log are
    /// synced, and syncs nothing itself.
    pub(crate) fn last_checkpoint(&mut self, high_watermark: Offset) -> Option<CheckpointWrite> {
        self.choose_checkpoint_up_to(high_watermark, self.end);
        let stored = self.take_chosen_checkpoint()?;
        let disk = self.disk.clone();
        let dir = self.dir.clone();
        Some(Deferred::shared(move || stored.write(&disk, &dir)))
    }

    fn take_chosen_checkpoint(&mut self) -> Option<StoredCheckpoint> {
        let checkpoint = self.checkpoints.chosen.take()?;
        let segment = &self.segments[self.segment_floor(checkpoint.offset)];
        if checkpoint.offset < segment.base || !segment.indexed || segment.is_staged {
            return None;
        }

        self.checkpoints.stored = Some(Arc::clone(&checkpoint));
        self.checkpoints.has_write_failed = false;
        Some(StoredCheckpoint {
            epoch: epoch_before(&self.epochs.entries, checkpoint.offset),
            has_transactions: self.has_transactions(),
            segment: segment.clone(),
            checkpoint,
        })
    }

    /// Lets the last checkpoint be chosen again, because its write has failed.
    pub(crate) fn store_checkpoint_again(&mut self) {
        self.checkpoints.has_write_failed = true;
    }

    /// The offset of the stored checkpoint.
    pub(crate) fn stored_checkpoint(&self) -> Option<Offset> {
        self.checkpoints.stored.as_ref().map(|it| it.offset)
    }

    /// Reads the stored checkpoint, and returns the part of its segment that needs no scan.
    pub(super) fn load_checkpoint(&mut self, recovery_point: Offset, now: Millis) -> DiskResult<Option<Segment>> {
        let Some(stored) = StoredCheckpoint::read(&self.disk, &self.dir, now)? else { return Ok(None) };
        let offset = stored.checkpoint.offset;
        let epochs = self.stored_epochs()?.unwrap_or_default();
        if offset > recovery_point || stored.epoch != epoch_before(&epochs, offset) {
            return self.remove_checkpoint_file().map(|()| None);
        }

        if stored.has_transactions {
            self.transactions.get_or_insert_default();
        }
        self.checkpoints.requested_at = (stored.segment.base, stored.segment.size);
        self.checkpoints.stored = Some(stored.checkpoint);
        Ok(Some(stored.segment).filter(|segment| self.damaged_regions_of(segment.base).is_empty()))
    }

    /// Drops the checkpoints above `end`, because other batches will take those offsets.
    pub(super) fn drop_checkpoints_above(&mut self, end: Offset) -> DiskResult<()> {
        let size = self.active_segment().size;
        let checkpoints = &mut self.checkpoints;
        checkpoints.recent.retain(|it| it.offset <= end);
        checkpoints.chosen = None;
        checkpoints.high_watermark = checkpoints.high_watermark.min(end);
        checkpoints.requested_at.1 = checkpoints.requested_at.1.min(size);

        if checkpoints.stored.take_if(|it| it.offset > end).is_some() {
            self.remove_checkpoint_file()?;
        }
        Ok(())
    }

    fn remove_checkpoint_file(&mut self) -> DiskResult<()> {
        self.dir_dirty = true;
        remove_optional(&self.disk, &format!("{}/{CHECKPOINT_FILE}", self.dir))
    }
}

/// The leader epoch of the record before `offset`, or -1.
fn epoch_before(epochs: &[(Epoch, Offset)], offset: Offset) -> Epoch {
    epochs.iter().rfind(|(_, start)| *start < offset).map_or(-1, |(epoch, _)| *epoch)
}
