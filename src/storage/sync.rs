//! A sync, from the node's request to [`Input::Synced`].
//!
//! The request may first wait for other logs' requests, and then for its log's job. It becomes a task of the directory's
//! next [round](super::flush), whose result moves the log's recovery point.

use super::context::Cx;
use super::flush::{FirstSync, FlushResult, Task};
use super::in_flight::Operation;
use super::log_checkpoints::request_checkpoint_if_due;
use super::moves::Moves;
use super::storage_error;
use super::write::write_side_files;
use kq_base::types::{LogId, META_LOG, Millis, Offset};
use kq_log::Disk;
use kq_step::Input;

/// Takes an [`Effect::Sync`](kq_step::Effect::Sync). The directory may delay it, so that more logs share a round.
pub(super) fn request_sync<D: Disk>(cx: &mut Cx<'_, D>, now: Millis, log: LogId, generation: u32) {
    let dir = if log == META_LOG { None } else { cx.logs.dir_of(log) };
    if !dir.is_some_and(|dir| cx.dirs[dir].gathering.hold(now, log, generation)) {
        sync_or_queue(cx, log, generation);
    }
}

/// Continues the delayed syncs that are due.
pub(super) fn run_gathered_syncs<D: Disk>(cx: &mut Cx<'_, D>, now: Millis) {
    for dir in 0..cx.dirs.len() {
        for (log, generation) in cx.dirs[dir].gathering.take_due(now, &cx.options.tuning.gather) {
            sync_or_queue(cx, log, generation);
        }
    }
}

fn sync_or_queue<D: Disk>(cx: &mut Cx<'_, D>, log: LogId, generation: u32) {
    if cx.in_flight.admit(log, Operation::Sync { generation }).is_some() {
        sync(cx, log, generation);
    }
}

/// Queues the task that makes the log durable up to its end, or answers at once if it needs none.
pub(super) fn sync<D: Disk>(cx: &mut Cx<'_, D>, log: LogId, generation: u32) {
    let bytes_max = if log == META_LOG { 0 } else { cx.options.wal_limits.append_bytes() };
    let result = match cx.open_log(log, generation) {
        Ok((_, open)) if open.recovery_point() == open.end() => Ok(open.end()),
        Ok((dir, open)) => {
            let Some(mut append) = open.take_tail(bytes_max) else {
                let record =
                    if log == META_LOG { Some(Task::RecordSynced(open.name().dir_name(), open.end())) } else { None };
                cx.dirs[dir].tasks.extend(record);
                return sync_files(cx, log, generation);
            };
            let (open, copies) = cx.logs.with_copies(log).expect("the log is open");
            append.copy = copies.read(&open.segments, append.base, append.positions.clone());
            cx.dirs[dir].wal.note_append(&append);
            return cx.dirs[dir].tasks.push(Task::Append { log, generation, append });
        }
        Err(error) => Err(error),
    };
    cx.out.inputs.push(Input::Synced { log, generation, result });
}

/// Queues a sync that the node did not ask for, if the log has unsynced files.
pub(super) fn sync_if_dirty<D: Disk>(cx: &mut Cx<'_, D>, log: LogId, generation: u32) {
    if cx.open_log(log, generation).is_ok_and(|(_, open)| open.is_dirty()) {
        sync_files(cx, log, generation);
    }
}

fn sync_files<D: Disk>(cx: &mut Cx<'_, D>, log: LogId, generation: u32) {
    let (dir, open) = cx.expect_open(log, generation);
    let bytes = open.unsynced.unqueued_bytes(&open.segments);
    let (dirty, staging) = open.take_dirty_deferred();
    let tail = open.unsynced.tail();
    cx.dirs[dir].tasks.extend(staging.map(Task::Deferred));
    cx.dirs[dir].tasks.push(Task::Sync { log, generation, dirty, tail, bytes });
}

/// Writes the transaction checkpoint, and then has the flusher write a producer snapshot.
pub(super) fn save_producers<D: Disk>(cx: &mut Cx<'_, D>, log: LogId, generation: u32, offset: Offset, bytes: Vec<u8>) {
    let Ok((dir, open)) = cx.open_log(log, generation) else { return };
    if offset > open.end() {
        // The snapshot includes batches whose append has failed. Others will take their offsets.
        return;
    }
    open.queue_txn_checkpoint();
    if let Err(error) = write_side_files(cx, log) {
        return cx.disk_failed(dir, &error);
    }
    if let Some(Operation::Snapshot { bytes, .. }) =
        cx.in_flight.admit(log, Operation::Snapshot { generation, offset, bytes })
    {
        queue_snapshot(cx, log, generation, offset, bytes);
    }
}

pub(super) fn queue_snapshot<D: Disk>(cx: &mut Cx<'_, D>, log: LogId, generation: u32, offset: Offset, bytes: Vec<u8>) {
    if let Ok((dir, open)) = cx.open_log(log, generation) {
        let snapshot = open.defer_save_producers(offset, bytes);
        cx.dirs[dir].tasks.push(Task::Deferred(snapshot));
    }
}

/// Takes the syncs out of a round's result, and reports them to the node.
pub(super) fn report_syncs<D: Disk>(cx: &mut Cx<'_, D>, moves: &Moves<D>, result: &mut FlushResult<D>) {
    let dir = result.dir;
    let sync_error = result.failure.as_ref().map(storage_error);
    // A full disk may have refused the checkpoint. The records are on disk all the same, and coordinators must go on.
    for FirstSync { synced: (log, generation, end), is_checkpointed } in std::mem::take(&mut result.first_syncs) {
        if is_checkpointed
            && result.has_recorded_recovery_points
            && let Some(entry) = cx.entry(log).filter(|entry| entry.generation() == generation)
        {
            entry.on_first_sync_checkpointed();
        }
        cx.out.inputs.push(Input::Synced { log, generation, result: sync_error.clone().map_or(Ok(end), Err) });
    }
    for (log, generation, end) in std::mem::take(&mut result.synced) {
        if moves.is_promoting(log) {
            // A sync error is reported only once, and the promotion's job may have got it.
            sync_or_queue(cx, log, generation);
            continue;
        }
        if let (None, Ok((_, open))) = (&sync_error, cx.open_log(log, generation)) {
            open.synced(end);
        }
        let entry = cx.logs.get(log).filter(|entry| entry.generation() == generation);
        // A log that has moved away meanwhile was synced in its new directory.
        let has_left = entry.is_some_and(|entry| entry.dir() != dir);
        let result = if has_left { Ok(()) } else { sync_error.clone().map_or(Ok(()), Err) };
        if result.is_ok() && end > 0 && entry.is_some_and(|entry| entry.needs_checkpoint()) && !has_left {
            cx.dirs[dir].checkpoints.on_first_sync((log, generation, end));
            continue;
        }
        let input = match cx.logs.release_recovery(log, generation) {
            Some(opened) => {
                let result = result.and_then(|()| cx.open_log(log, generation).map(|_| *opened));
                Input::Opened { log, generation, result }
            }
            None => Input::Synced { log, generation, result: result.map(|()| end) },
        };
        let is_opened = matches!(input, Input::Opened { .. });
        cx.out.inputs.push(input);
        if is_opened {
            request_checkpoint_if_due(cx, log, generation);
        }
    }
}
