//! Log truncation: a follower discards records that its leader does not have.
//!
//! The caller must first durably lower the checkpointed recovery point to the truncation offset or below. After a power
//! failure, recovery then scans from there (rule 19) and discards everything after a missing segment. The truncated log
//! must be synced before it is used again. Until then, a crash may leave it ending anywhere between the new and the old
//! end offset.

use super::Log;
use crate::disk::{Disk, DiskFile, DiskResult};
use crate::names::{SNAPSHOT, START, parse_file_name, remove_optional, segment_path};
use crate::producer_snapshot::remove_snapshots_above;
use crate::removal::Cause;
use crate::stray;
use crate::txn_index::invalidate_txn_checkpoint;
use kq_base::record::producer::Producers;
use kq_base::types::{Epoch, Millis, Offset};

/// The extent of a truncation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Truncation {
    /// Truncate everything at and above this offset. A batch that contains the offset is removed whole.
    From(Offset),
    /// Truncate fully and start an empty log at this offset.
    All(Offset),
}

/// The state of a log that ends at `start`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogSeed {
    pub start: Offset,
    pub epochs: Vec<(Epoch, Offset)>,
    /// A producer snapshot.
    pub producers: Vec<u8>,
}

impl<D: Disk> Log<D> {
    /// Truncates and syncs the log, along with its producer snapshots, leader epochs and transaction indexes. Call
    /// [`Log::reload_state`] afterwards.
    ///
    /// # Errors
    /// Any disk error, including no space for the leader epoch checkpoint. The log must then be reopened.
    pub fn apply_truncation(&mut self, truncation: Truncation, now: Millis) -> DiskResult<()> {
        self.checkpoints.finish_write();
        // A swap that was completed later would bring back truncated records.
        self.complete_swap()?;
        match truncation {
            // Retention has moved the log start past `to`, so nothing remains.
            Truncation::From(to) if to < self.start() => self.truncate_fully_and_start_at(to, now)?,
            Truncation::From(to) => self.truncate(to)?,
            Truncation::All(start) => self.truncate_fully_and_start_at(start, now)?,
        }
        let dirty = self.take_dirty();
        dirty.sync(self.segments.disk())?;
        self.synced(dirty.end);
        self.epochs.check_written(self.segments.dir())
    }

    /// Starts the log again after records that only the remote store has, with their producer state and leader epochs.
    ///
    /// The log is emptied first, then the state is stored, and only then does the log move to its new start. A crash
    /// leaves the old records with their own state, an empty log below the new start, or the complete result.
    pub fn restart_with(&mut self, seed: &LogSeed, now: Millis) -> DiskResult<()> {
        self.apply_truncation(Truncation::All(self.start().min(seed.start)), now)?;
        let snapshot = self.segments.disk().create(&segment_path(self.segments.dir(), seed.start, SNAPSHOT))?;
        snapshot.write_at(&[&seed.producers], 0)?;
        self.unsynced.on_files_written([snapshot]);
        self.unsynced.on_dir_changed();
        self.epochs.save(seed.epochs.clone());
        self.take_dirty().sync(self.segments.disk())?;
        self.epochs.check_written(self.segments.dir())?;
        self.replace_segments(seed.start, now)?;
        if Producers::decode(&seed.producers).is_ok_and(|producers| producers.has_seen_transactions()) {
            self.txn_index.enable();
        }
        self.rewrite_txn_indexes()?;
        self.take_dirty().sync(self.segments.disk())?;
        self.synced(seed.start);
        Ok(())
    }

    /// Sets the records from offset `from` on aside, before a truncation. Returns a warning, unless there are none.
    pub fn set_aside_tail(&mut self, from: Offset, cause: Cause, now: Millis) -> DiskResult<Option<String>> {
        let offsets = from.max(self.start())..self.end();
        if offsets.is_empty() {
            return Ok(None);
        }
        self.complete_swap()?;
        stray::set_aside_tail(&mut self.segments, offsets, cause, now).map(Some)
    }

    /// Sets all records aside, before the log starts again at `new_start`.
    pub fn set_aside_all(&mut self, new_start: Offset, cause: Cause, now: Millis) -> DiskResult<Option<String>> {
        self.complete_swap()?;
        self.run_deferred()?;
        // This brings the file of leader epochs up to date.
        self.take_dirty().sync(self.segments.disk())?;
        stray::set_aside_all(&self.segments, new_start, cause, now)
    }

    fn truncate(&mut self, to: Offset) -> DiskResult<()> {
        if to >= self.end() {
            return Ok(());
        }
        let point = self.segments.plan_truncation(to)?;
        self.unsynced.before_truncation(point.end);
        let indexes = self.segments.truncate(point)?;
        self.unsynced.on_files_written(indexes);
        self.truncate_metadata(self.end())
    }

    fn truncate_fully_and_start_at(&mut self, start: Offset, now: Millis) -> DiskResult<()> {
        self.unsynced.before_truncation(start);
        self.deleted.remove_all(self.segments.disk(), self.segments.dir())?;
        self.restart_at(start, now)?;
        self.truncate_metadata(-1)
    }

    /// Drops all batches and all producer state, and starts the log at `start`.
    pub(crate) fn restart_at(&mut self, start: Offset, now: Millis) -> DiskResult<()> {
        self.replace_segments(start, now)?;
        self.drop_checkpoints_above(-1)?;
        remove_snapshots_above(&self.segments, -1)
    }

    fn replace_segments(&mut self, start: Offset, now: Millis) -> DiskResult<()> {
        self.segments.replace_all(start, now)?;
        self.roller.set_preallocated(self.segments.config().preallocate);
        Ok(())
    }

    /// Drops snapshots, [`START`] files, leader epochs and aborts above `end` (all of them for -1), and clears cached read
    /// positions.
    fn truncate_metadata(&mut self, end: Offset) -> DiskResult<()> {
        for name in self.segments.disk().list(self.segments.dir())? {
            if let Some((offset, ext @ (SNAPSHOT | START))) = parse_file_name(&name)
                && offset > end
            {
                remove_optional(self.segments.disk(), &segment_path(self.segments.dir(), offset, ext))?;
            }
        }
        self.drop_checkpoints_above(end)?;
        self.epochs.truncate(end);
        self.segments.forget_truncated();
        self.compactor.on_truncated(self.segments.end());
        self.unsynced.on_active_written();
        self.unsynced.on_dir_changed();
        if self.txn_index.has_transactions() {
            invalidate_txn_checkpoint(self.segments.disk(), self.segments.dir())?;
        }
        self.txn_index.on_truncated(&self.segments)?;
        self.rewrite_txn_indexes()
    }
}
