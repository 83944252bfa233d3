//! Asks the node for each log's checkpoints, and stores them whenever the recovery points are recorded. A directory
//! stores one at a time, with pauses and off its flusher, so that live traffic does not wait for their syncs.

use super::dir::LogDir;
use super::hold::Held;
use super::job::{Work, Worker};
use super::{StorageManager, checkpoint_key};
use crate::event::LogName;
use crate::log::{Disk, DiskErrorKind, DiskResult, Log, LogCheckpoint};
use crate::step::Input;
use crate::types::{LogId, META_LOG, Millis, Offset};
use std::collections::VecDeque;

/// The distance between two checkpoints of a log.
pub(super) const INTERVAL_BYTES: u64 = 256 << 10;
/// The same for the small logs of a simulation.
pub(super) const SCALED_INTERVAL_BYTES: u64 = 200;
const PAUSE_MS: Millis = 10;
/// An urgent checkpoint that is not committed yet is stored after this fraction of the usual delay.
const URGENT_DIVISOR: Millis = 8;

/// The logs of one directory whose chosen checkpoint is yet to be stored.
#[derive(Default)]
pub(super) struct CheckpointQueue {
    logs: VecDeque<LogId>,
    is_writing: bool,
    /// The flusher has yet to record the recovery points without which the new checkpoints do not count.
    pub awaits_recovery_points: bool,
    pause_end: Millis,
}

impl CheckpointQueue {
    pub fn deadline(&self) -> Option<Millis> {
        if !self.logs.is_empty() && !self.is_writing && !self.awaits_recovery_points {
            Some(self.pause_end)
        } else {
            None
        }
    }
}

impl<D: Disk> LogDir<D> {
    /// A log without a recorded high watermark has a single replica, and is never truncated.
    pub(super) fn recorded_high_watermark(&self, name: &LogName) -> Offset {
        self.high_watermarks.get(&checkpoint_key(name)).copied().unwrap_or(Offset::MAX)
    }
}

impl<D: Disk> StorageManager<D> {
    /// Reports [`Input::CheckpointDue`] from now on.
    pub(crate) fn use_log_checkpoints(&mut self) {
        self.checkpoint_interval_bytes = Some(INTERVAL_BYTES);
    }

    pub(super) fn request_checkpoint_if_due(&mut self, log: LogId, generation: u32) {
        if log != META_LOG
            && let Some(interval_bytes) = self.checkpoint_interval_bytes
            && self.log_mut(log).is_some_and(|open| open.take_checkpoint_turn(interval_bytes))
        {
            self.out.inputs.push(Input::CheckpointDue { log, generation });
        }
    }

    pub(super) fn add_checkpoint(
        &mut self,
        now: Millis,
        (log, generation): (LogId, u32),
        checkpoint: LogCheckpoint,
        high_watermark: Offset,
        is_urgent: bool,
    ) {
        let Ok((_, open)) = self.open_log(log, generation) else { return };
        let is_storable = checkpoint.offset <= high_watermark.min(open.recovery_point());
        open.add_checkpoint(checkpoint, high_watermark);

        self.schedule_checkpoint(now);
        if is_urgent {
            let delay_ms = if is_storable { PAUSE_MS } else { self.timers.checkpoint_delay_ms / URGENT_DIVISOR };
            self.timers.checkpoint_at = self.timers.checkpoint_at.min(Some(now + delay_ms));
        }
    }

    /// Chooses the checkpoints that the recovery points, which are about to be recorded, allow.
    pub(super) fn choose_log_checkpoints(&mut self) {
        for (log, entry) in (0..).map(LogId).zip(&mut self.entries) {
            let Some(super::Entry { dir, log: Some(open), .. }) = entry.as_deref_mut() else { continue };
            let dir = &mut self.dirs[*dir];
            let was_queued = open.has_chosen_checkpoint();
            if open.choose_checkpoint(dir.recorded_high_watermark(open.name())) && !was_queued {
                dir.log_checkpoints.logs.push_back(log);
            }
            dir.log_checkpoints.awaits_recovery_points = true;
        }
    }

    pub(super) fn store_due_log_checkpoints(&mut self, now: Millis) {
        for dir in 0..self.dirs.len() {
            let queue = &mut self.dirs[dir].log_checkpoints;
            if queue.deadline().is_some_and(|at| at <= now)
                && let Some(log) = queue.logs.pop_front()
            {
                queue.pause_end = now + PAUSE_MS;
                self.run_or_hold(now, log, Held::StoreCheckpoint);
            }
        }
    }

    pub(super) fn store_log_checkpoint(&mut self, now: Millis, log: LogId) {
        // The log may have been deleted, closed or truncated since it was queued.
        let Some(generation) = self.entry(log).map(|entry| entry.generation) else { return };
        let Ok((dir, open)) = self.open_log(log, generation) else { return };
        let Some(write) = open.defer_store_checkpoint() else { return };

        if open.has_transactions() {
            // Recovery takes the aborts below the checkpoint from the transaction indexes.
            open.queue_txn_checkpoint();
            match self.write_side_files(log) {
                Ok(()) => self.run_or_hold(now, log, Held::SyncIfDirty { generation }),
                Err(error) => self.disk_failed(dir, &error),
            }
        }
        self.dirs[dir].log_checkpoints.is_writing = true;
        self.spawn(Worker::Recovery(dir), Work::StoreCheckpoint { dir, log, write });
    }

    pub(super) fn log_checkpoint_stored(&mut self, now: Millis, dir: usize, log: LogId, result: DiskResult<()>) {
        let queue = &mut self.dirs[dir].log_checkpoints;
        queue.is_writing = false;
        queue.pause_end = now + PAUSE_MS;
        if result.as_ref().is_err_and(|error| error.kind == DiskErrorKind::Full) {
            self.log_mut(log).into_iter().for_each(Log::store_checkpoint_again);
            self.schedule_checkpoint(now);
        }
        if let Err(error) = only_disk_failure(result) {
            self.disk_failed(dir, &error);
        }
    }
}

/// A checkpoint that finds no space, or whose segment has just been deleted, only makes the next recovery longer.
pub(super) fn only_disk_failure(result: DiskResult<()>) -> DiskResult<()> {
    result.or_else(|error| if error.kind == DiskErrorKind::Io { Err(error) } else { Ok(()) })
}
