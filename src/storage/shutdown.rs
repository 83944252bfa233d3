//! Clean shutdown: syncs every log, writes the checkpoints, and leaves the clean-shutdown file.

use super::checkpoint::log_starts;
use super::context::{Cx, cx};
use super::dir::sync_everything;
use super::flush::Flusher;
use super::log_checkpoints::only_disk_failure;
use super::moves::Moves;
use super::{StorageManager, checkpoint_key};
use kq_base::types::META_LOG;
use kq_log::checkpoint::{LOG_STARTS, Offsets, RECOVERY_POINTS, write_clean_shutdown, write_offsets};
use kq_log::{Disk, DiskErrorKind, DiskResult, start_reasons};

/// The number of logs from which a directory is synced as a whole.
const SYNC_TOGETHER_LOGS: usize = 64;

impl<D: Disk> StorageManager<D> {
    /// Whether [`StorageManager::close`] may be called. A node that never became ready after a crash or a data loss must
    /// not leave a clean-shutdown file, which would hide that from the controller.
    pub fn may_close_cleanly(&self, logs_loaded: bool) -> bool {
        let is_intact = || self.logs.entries().all(|entry| !entry.loss.has_missing_records());
        self.opener.is_metadata_current() || (logs_loaded && self.dirs.iter().all(|dir| dir.was_clean()) && is_intact())
    }

    /// The oldest broker epoch in the clean-shutdown files that were found.
    pub fn stopped_broker_epoch(&self) -> Option<i64> {
        self.dirs.iter().filter_map(|dir| dir.last_run.broker_epoch).min()
    }

    pub fn has_lost_usage(&self) -> bool {
        self.dirs.iter().any(|dir| dir.last_run.has_lost_usage)
    }

    /// Notes in the clean-shutdown files whether uses of topics are unrecorded.
    pub fn set_lost_usage(&mut self, has_lost_usage: bool) {
        self.dirs.iter_mut().for_each(|dir| dir.last_run.has_lost_usage = has_lost_usage);
    }

    /// Sets the epoch for the clean-shutdown files. A broker that has not registered keeps the previous one.
    pub fn set_broker_epoch(&mut self, epoch: Option<i64>) {
        self.dirs.iter_mut().for_each(|dir| dir.last_run.broker_epoch = epoch.or(dir.last_run.broker_epoch));
    }

    /// Closes every log. Blocks. Every job whose worker [blocks shutdown](super::Worker::blocks_shutdown) must have
    /// run; its result may be dropped. Writes that have not run or completed are finished here.
    ///
    /// # Errors
    /// What failed. Those directories get no clean-shutdown file.
    pub fn close(mut self) -> Result<(), String> {
        let is_promoting = self.moves.has_promotions();
        while let Some(log) = self.in_flight.next_at_shutdown() {
            self.finish_job(self.in_flight.last_pass(), log);
        }
        if is_promoting {
            // Opening a promoted log leaves work for the flusher, such as its leader epoch checkpoint.
            self.start_flushes();
            for job in self.out.jobs.drain(..).filter(|job| job.worker().blocks_shutdown()) {
                job.run();
            }
        }
        let mut failures = Vec::new();
        for dir in 0..self.dirs.len() {
            let flush_failure = Flusher::failure(&self.dirs[dir].flusher);
            if !self.dirs[dir].is_online() {
                failures.push(format!("log directory {} is offline", self.dirs[dir].path.display()));
            } else if let Some(error) = flush_failure.or_else(|| close_dir(cx!(self), &self.moves, dir).err()) {
                if error.kind != DiskErrorKind::Full {
                    self.dirs[dir].take_offline();
                    self.dirs[dir].distrust_cache();
                }
                failures.push(error.what);
            }
        }
        if failures.is_empty() { Ok(()) } else { Err(failures.join("; ")) }
    }
}

fn close_dir<D: Disk>(cx: &mut Cx<'_, D>, moves: &Moves<D>, dir: usize) -> DiskResult<()> {
    let state = &cx.dirs[dir];
    let disk = state.disk.clone();
    Flusher::close(&state.flusher, &disk)?;
    let together = cx.logs.entries().filter(|entry| entry.dir() == dir).count() >= SYNC_TOGETHER_LOGS;
    let starts = log_starts(cx, moves, dir);
    let reasons = super::start_reasons::start_reasons(cx, dir, &starts);
    // The clean-shutdown file declares every log that has a recovery point to be intact.
    let stored = &state.checkpoints.stored().recovery_points;
    let mut points = if state.was_clean() { state.inventory.of_unopened(stored) } else { Offsets::new() };
    let mut epochs = Vec::new();
    let mut checkpoints = Vec::new();
    let mut all_closed = true;
    for (log, entry) in cx.logs.with_ids_mut().filter(|(_, entry)| entry.dir() == dir) {
        let Some(mut open) = entry.close() else {
            all_closed = false;
            points.extend(entry.kept_recovery_point().map(|point| (checkpoint_key(entry.name()), point)));
            continue;
        };
        checkpoints.extend(open.checkpoints.defer_store_last(
            &open.segments,
            &open.epochs,
            &open.txn_index,
            state.checkpoints.recorded_high_watermark(&checkpoint_key(entry.name())),
        ));
        let end = if together {
            epochs.extend(open.finish()?.epochs);
            open.end()
        } else {
            open.close()?
        };
        // Any other loss has been reported to the controller, which handles it.
        let point =
            if log == META_LOG || entry.loss.is_unresolved() { entry.loss.recovery_point(end, end) } else { end };
        points.insert(checkpoint_key(entry.name()), point);
    }
    if together {
        sync_everything(&disk)?;
        epochs.iter().try_for_each(|staged| staged.put_in_place(&disk))?;
        sync_everything(&disk)?;
    }
    write_offsets(&disk, RECOVERY_POINTS, &points)?;
    start_reasons::write(&disk, &reasons)?;
    write_offsets(&disk, LOG_STARTS, &starts)?;
    checkpoints.iter().try_for_each(|write| only_disk_failure(write.run()))?;
    // A log that was not open was not closed either, so the next startup has to recover it.
    if all_closed { write_clean_shutdown(&disk, cx.dirs[dir].last_run) } else { Ok(()) }
}
