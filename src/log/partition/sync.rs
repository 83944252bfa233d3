//! Makes a log durable: syncs, the producer state that shortens the next recovery, and closing.
//!
//! A sync has three steps. The log hands out its [dirty files](crate::unsynced), any thread syncs them, and
//! [`Log::synced`] advances the recovery point. Appends go on meanwhile, and belong to the next sync.

use super::Log;
use crate::deferred::DeferredIo;
use crate::disk::{Disk, DiskError, DiskErrorKind, DiskFile, DiskResult};
use crate::names::{INDEX, LOG, METADATA_FILE, TIME_INDEX, remove_optional, segment_path};
use crate::producer_snapshot::write_snapshot;
use crate::resume::{CHECKPOINT_FILE, LogCheckpoint};
use crate::segment::open_or_create;
use crate::segments::Segments;
use crate::tail::TailAppend;
use crate::unsynced::DirtyFiles;
use kq_base::types::Offset;
use std::sync::Weak;

impl<D: Disk> Log<D> {
    /// Whether [`Log::take_dirty`] would return anything.
    pub fn is_dirty(&self) -> bool {
        self.unsynced.is_dirty() || self.epochs.is_due()
    }

    /// Takes the files to sync to make all appends so far durable. Pass their `end` to [`Log::synced`] afterwards.
    pub fn take_dirty(&mut self) -> DirtyFiles<D> {
        let mut dirty = self.unsynced.take(&self.segments);
        if let Some((file, staged)) = self.epochs.stage(self.segments.disk(), self.segments.dir()) {
            dirty.files.push(file);
            if !dirty.dirs.contains(&staged.folder) {
                dirty.dirs.push(staged.folder.clone());
            }
            dirty.epochs = Some(staged);
        }
        dirty
    }

    /// Like [`Log::take_dirty`], but a leader epoch checkpoint that is due is staged by the returned work, which must
    /// run first.
    pub fn take_dirty_deferred(&mut self) -> (DirtyFiles<D>, Option<DeferredIo<D>>) {
        let mut dirty = self.unsynced.take_for_flusher(&self.segments);
        let Some((staging, staged)) = self.epochs.defer_stage(&self.segments, &mut self.deferred) else {
            return (dirty, None);
        };
        dirty.epochs = Some(staged);
        (dirty, Some(staging))
    }

    /// Takes the place of [`Log::take_dirty`] if only the active segment has changed, by at most `bytes_max`.
    pub fn take_tail(&mut self, bytes_max: u64) -> Option<TailAppend<D::File>> {
        if self.roller.has_begun() || self.epochs.is_due() {
            return None;
        }
        self.unsynced.take_tail(&self.segments, bytes_max)
    }

    /// Advances the recovery point to `end` after a sync.
    pub fn synced(&mut self, end: Offset) {
        self.unsynced.on_synced(&self.segments, end);
        self.epochs.on_synced();
    }

    /// The recovery point for the checkpoint file, which must not pass a leader epoch that is not written yet.
    pub fn recordable_recovery_point(&self) -> Offset {
        self.epochs.limit_recovery_point(self.recovery_point())
    }

    /// Syncs everything, including files already returned by [`Log::take_dirty`], whose sync may not have run. The
    /// leader epochs are left for the next sync.
    ///
    /// # Errors
    /// Any disk error. Nothing above the recovery point may then be considered durable.
    pub fn sync_all(&mut self) -> DiskResult<()> {
        self.unsynced.sync_tail()?;
        self.run_deferred()?;
        let dirty = self.unsynced.take(&self.segments);
        let recovery_point = self.recovery_point();
        if recovery_point < dirty.end || !dirty.is_empty() || self.unsynced.is_fresh() {
            self.epochs.stage_again();
            let disk = self.segments.disk();
            let dir = self.segments.dir();
            sync_segments(&self.segments, recovery_point)?;
            self.txn_index.sync_from(&self.segments, recovery_point)?;
            dirty.sync(disk)?;
            disk.sync_dir(dir)?;
            if self.unsynced.is_fresh() {
                open_or_create(disk, &format!("{dir}/{METADATA_FILE}"))?.sync()?;
                disk.sync_dir("")?;
            }
        }
        self.unsynced.on_synced(&self.segments, dirty.end);
        Ok(())
    }

    /// Runs the changes that are still queued, so that none happens after the log is closed, moved or reopened.
    pub(crate) fn run_deferred(&mut self) -> DiskResult<()> {
        self.checkpoints.finish_write();
        for work in self.deferred.take().iter().filter_map(Weak::upgrade) {
            match work.run() {
                Ok(files) => self.unsynced.on_files_written(files),
                Err(error) if error.kind == DiskErrorKind::Io => return Err(error),
                // The flusher reports it.
                Err(_) => {}
            }
            self.unsynced.on_dir_changed();
        }
        self.epochs.retry_if_failed();
        Ok(())
    }

    /// Syncs and closes the log so that it can be reopened without recovery. Returns the log end offset.
    ///
    /// # Errors
    /// Any disk error. The shutdown must then be treated as unclean.
    pub fn close(mut self) -> DiskResult<Offset> {
        self.finish()?.sync(self.segments.disk())?;
        self.sync_all()?;
        self.take_dirty().sync(self.segments.disk())?;
        self.epochs.check_written(self.segments.dir())?;
        Ok(self.end())
    }

    /// Writes all buffered state without syncing, for closing many logs together. The log can be reopened without
    /// recovery once the returned files and all those returned earlier are synced.
    ///
    /// # Errors
    /// See [`Log::close`].
    pub fn finish(&mut self) -> DiskResult<DirtyFiles<D>> {
        self.run_deferred()?;
        let indexes = self.segments.finish_active_indexes()?;
        if self.roller.is_preallocated() {
            self.segments.active_file().set_len(u64::from(self.segments.active().size))?;
            self.roller.set_preallocated(false);
            self.unsynced.on_active_written();
        }
        let mut dirty = self.take_dirty();
        dirty.files.extend(indexes);
        self.epochs.check_written(self.segments.dir())?;
        Ok(dirty)
    }

    /// Writes the producer snapshot for `offset`, durable after the next sync. Deletes snapshots that recovery no
    /// longer needs.
    ///
    /// # Errors
    /// Any disk error.
    pub fn save_producers(&mut self, offset: Offset, bytes: &[u8]) -> DiskResult<()> {
        if self.gaps.has_state_gap() {
            return Ok(());
        }
        self.queue_txn_checkpoint();
        self.write_side_files()?;
        let files = write_snapshot(self.segments.disk(), self.segments.dir(), offset, bytes, self.recovery_point())?;
        if !files.is_empty() {
            self.unsynced.on_dir_changed();
        }
        self.unsynced.on_files_written(files);
        Ok(())
    }

    /// Like [`Log::save_producers`], but leaves the snapshot files to a worker. The caller has written the transaction
    /// checkpoint.
    pub fn defer_save_producers(&mut self, offset: Offset, bytes: Vec<u8>) -> DeferredIo<D> {
        if self.gaps.has_state_gap() {
            return self.deferred.push(&self.segments, |_, _| Ok(Vec::new()));
        }
        let recovery_point = self.recovery_point();
        self.deferred.push(&self.segments, move |disk, dir| write_snapshot(disk, dir, offset, &bytes, recovery_point))
    }

    /// Adds a checkpoint, unless damage has left the producer state incomplete.
    pub fn add_checkpoint(&mut self, checkpoint: LogCheckpoint, high_watermark: Offset) {
        if !self.gaps.needs_replay() {
            self.checkpoints.add(checkpoint, high_watermark, self.unsynced.recovery_point());
        }
    }

    /// Chooses the checkpoint to store, and returns whether there is a new one. Recovery uses it only if the present
    /// recovery point is recorded too.
    pub fn choose_checkpoint(&mut self, high_watermark: Offset) -> bool {
        let synced = self.recordable_recovery_point();
        self.checkpoints.choose(high_watermark, synced)
    }

    pub(crate) fn drop_checkpoints_above(&mut self, end: Offset) -> DiskResult<()> {
        if self.checkpoints.drop_above(&self.segments, end) {
            self.remove_checkpoint_file()?;
        }
        Ok(())
    }

    pub(crate) fn remove_checkpoint_file(&mut self) -> DiskResult<()> {
        self.unsynced.on_dir_changed();
        remove_optional(self.segments.disk(), &format!("{}/{CHECKPOINT_FILE}", self.segments.dir()))
    }
}

/// Syncs the active segment, and the closed segments that may have changed since `recovery_point`. Blocks.
fn sync_segments<D: Disk>(segments: &Segments<D>, recovery_point: Offset) -> DiskResult<()> {
    let first = segments.floor(recovery_point.saturating_sub(1));
    let all = segments.all();
    for segment in &all[first..all.len() - 1] {
        for ext in [LOG, INDEX, TIME_INDEX] {
            let file = open_or_create(segments.disk(), &segment_path(segments.dir(), segment.base, ext))?;
            file.sync().map_err(DiskError::unsynced)?;
        }
    }
    segments.active_file().sync().map_err(DiskError::unsynced)
}
