//! Asks the node for each log's checkpoints, and stores them whenever the recovery points are recorded. A directory
//! stores one at a time, with pauses and off its flusher, so that live traffic does not wait for their syncs.

use super::checkpoint_key;
use super::context::Cx;
use super::in_flight::Operation;
use super::job::{Work, Worker};
use super::sync::sync_if_dirty;
use super::write::write_side_files;
use kq_base::types::{LogId, META_LOG, Millis};
use kq_log::{Disk, DiskErrorKind, DiskResult};
use kq_step::Input;
use std::collections::VecDeque;

/// The distance between two checkpoints of a log.
pub(super) const INTERVAL_BYTES: u64 = 256 << 10;
/// The same for the small logs of a simulation.
pub(super) const SCALED_INTERVAL_BYTES: u64 = 200;
pub(super) const PAUSE_MS: Millis = 10;

/// The logs of one directory whose chosen checkpoint is yet to be stored.
#[derive(Default)]
pub(super) struct CheckpointQueue {
    logs: VecDeque<LogId>,
    is_writing: bool,
    /// The flusher has yet to record the recovery points without which the new checkpoints do not count.
    awaits_recovery_points: bool,
    pause_end: Millis,
}

impl CheckpointQueue {
    pub(crate) fn recovery_points_recorded(&mut self) {
        self.awaits_recovery_points = false;
    }

    pub(crate) fn write_done(&mut self, now: Millis) {
        self.is_writing = false;
        self.pause_end = now + PAUSE_MS;
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        if !self.logs.is_empty() && !self.is_writing && !self.awaits_recovery_points {
            Some(self.pause_end)
        } else {
            None
        }
    }
}

pub(super) fn request_checkpoint_if_due<D: Disk>(cx: &mut Cx<'_, D>, log: LogId, generation: u32) {
    if log != META_LOG
        && let Some(interval_bytes) = cx.options.checkpoint_interval_bytes
        && cx.log_mut(log).is_some_and(|open| open.checkpoints.request_if_due(&open.segments, interval_bytes))
    {
        cx.out.inputs.push(Input::CheckpointDue { log, generation });
    }
}

/// Chooses the checkpoints that the recovery points, which are about to be recorded, allow.
pub(super) fn choose_log_checkpoints<D: Disk>(cx: &mut Cx<'_, D>) {
    for (log, entry) in cx.logs.with_ids_mut() {
        let dir = &mut cx.dirs[entry.dir()];
        let Some(open) = entry.log_mut() else { continue };
        let was_queued = open.checkpoints.has_chosen();
        let high_watermark = dir.checkpoints.recorded_high_watermark(&checkpoint_key(open.name()));
        if open.choose_checkpoint(high_watermark) && !was_queued {
            dir.log_checkpoints.logs.push_back(log);
        }
        dir.log_checkpoints.awaits_recovery_points = true;
    }
}

pub(super) fn store_due_log_checkpoints<D: Disk>(cx: &mut Cx<'_, D>, now: Millis) {
    for dir in 0..cx.dirs.len() {
        let queue = &mut cx.dirs[dir].log_checkpoints;
        if queue.deadline().is_some_and(|at| at <= now)
            && let Some(log) = queue.logs.pop_front()
        {
            queue.pause_end = now + PAUSE_MS;
            if cx.in_flight.admit(log, Operation::StoreCheckpoint).is_some() {
                store_log_checkpoint(cx, log);
            }
        }
    }
}

pub(super) fn store_log_checkpoint<D: Disk>(cx: &mut Cx<'_, D>, log: LogId) {
    // The log may have been deleted, closed or truncated since it was queued.
    let Some(generation) = cx.entry(log).map(|entry| entry.generation()) else { return };
    let Ok((dir, open)) = cx.open_log(log, generation) else { return };
    let Some(write) = open.checkpoints.defer_store(&open.segments, &open.epochs, &open.txn_index) else { return };

    if open.txn_index.has_transactions() {
        // Recovery takes the aborts below the checkpoint from the transaction indexes.
        open.queue_txn_checkpoint();
        if let Err(error) = write_side_files(cx, log) {
            cx.disk_failed(dir, &error);
        } else if cx.in_flight.admit(log, Operation::SyncIfDirty { generation }).is_some() {
            sync_if_dirty(cx, log, generation);
        }
    }
    cx.dirs[dir].log_checkpoints.is_writing = true;
    cx.spawn(Worker::Recovery(dir), Work::StoreCheckpoint { dir, log, write });
}

/// A checkpoint that finds no space, or whose segment has just been deleted, only makes the next recovery longer.
pub(super) fn only_disk_failure(result: DiskResult<()>) -> DiskResult<()> {
    result.or_else(|error| if error.kind == DiskErrorKind::Io { Err(error) } else { Ok(()) })
}
