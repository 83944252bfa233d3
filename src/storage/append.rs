//! [`Appender`]: writes batches to their logs. The batches that one pass of the event loop appends to a log are written
//! with one call.
//!
//! Without writers, the event loop makes that call. With them it is a [job](super::write), which the appender plans and
//! later commits. Batches that cannot be written yet are [queued](super::in_flight), and those of one log never change
//! order.

use super::batch::{Buffers, PendingAppend, SharedBytes};
use super::context::Cx;
use super::in_flight::Operation;
use super::log_checkpoints::request_checkpoint_if_due;
use super::reserve::{count_appended, release_space_after};
use super::roll::start_roll;
use super::write::{WriteResult, spawn_write};
use super::{StorageCounters, storage_error};
use kq_base::event::{Appended, StorageError};
use kq_base::types::{LogId, META_LOG, Millis, Offset};
use kq_log::{AppendBatch, Disk, DiskError, DiskErrorKind, Log};
use kq_step::Input;
use std::collections::VecDeque;

/// The appends and syncs of one pass of the event loop. Record bytes may be borrowed from the requests of that pass.
#[derive(Default)]
pub struct Pass<'a> {
    pub(super) appends: Vec<PendingAppend<'a>>,
    pub(super) syncs: Vec<(LogId, u32)>,
    pub(super) buffers: Buffers<'a>,
}

impl<'a> Pass<'a> {
    /// Declares that borrowed batches of this pass may lie in `buffer`. Those that must outlive the pass then keep a
    /// reference to it until they are written, instead of being copied. Call it before
    /// [`StorageManager::submit`](super::StorageManager::submit).
    pub fn share(&mut self, buffer: &'a SharedBytes) {
        self.buffers.add(buffer);
    }

    /// Copies the borrowed batches that are not shared, so that the pass can outlive its requests.
    pub fn into_owned(self) -> Pass<'static> {
        let Pass { appends, syncs, mut buffers } = self;
        let appends = appends.into_iter().map(|mut append| append.keep(&mut buffers)).collect();
        Pass { appends, syncs, buffers: Buffers::default() }
    }
}

#[derive(Default)]
pub(super) struct Appender {
    counters: StorageCounters,
}

impl Appender {
    pub(crate) fn counters(&self) -> StorageCounters {
        self.counters
    }

    /// Takes the batches that a pass has for one generation of one log. There is at least one.
    pub(crate) fn append<D: Disk>(
        &mut self,
        cx: &mut Cx<'_, D>,
        now: Millis,
        batches: &mut [PendingAppend<'_>],
        buffers: &mut Buffers<'_>,
    ) {
        if let Some(dir) = cx.logs.dir_of(batches[0].log) {
            let bytes = batches.iter().map(|append| append.as_batch().bytes.len() as u64).sum();
            count_appended(cx, dir, bytes);
            cx.dirs[dir].gathering.note_append(now, bytes);
        }
        self.append_or_queue(cx, now, batches, buffers);
    }

    /// Takes batches that were queued until now.
    pub(crate) fn resume<D: Disk>(&mut self, cx: &mut Cx<'_, D>, now: Millis, batches: &mut [PendingAppend<'_>]) {
        cx.in_flight.release_batches(batches);
        self.append_or_queue(cx, now, batches, &mut Buffers::default());
    }

    /// Without writers, appends the batches that fit into the active segment. The others are kept for a write job, or
    /// until the log has rolled. `batches` is not empty and belongs to one log.
    fn append_or_queue<D: Disk>(
        &mut self,
        cx: &mut Cx<'_, D>,
        now: Millis,
        batches: &mut [PendingAppend<'_>],
        buffers: &mut Buffers<'_>,
    ) {
        let log = batches[0].log;
        let generation = batches[0].generation;
        debug_assert!(
            batches.iter().all(|append| append.log == log && append.generation == generation),
            "a write has the batches of one generation of one log"
        );
        let mut written = 0;
        if !cx.options.uses_writers && !cx.in_flight.contains(log) {
            // If the directory fails, the node learns that after the result of the append.
            let position = cx.out.inputs.len();
            let (count, end) = match write_on_loop(cx, now, batches) {
                Ok(appended) => appended,
                Err(error) => {
                    return cx.out.inputs.insert(position, Input::Appended { log, generation, result: Err(error) });
                }
            };
            if count > 0 {
                self.report_appended(cx, log, generation, count, end);
            }
            if count == batches.len() {
                return;
            }
            written = count;
            start_roll(cx, log, generation);
        }
        let rest = cx.in_flight.take_batches(&mut batches[written..], buffers);
        if let Some(rest) = cx.in_flight.admit(log, rest) {
            assert!(cx.options.uses_writers, "without writers, only a job keeps batches from being written");
            let mut queued = VecDeque::from([rest]);
            self.start_write(cx, now, log, &mut queued);
            let has_job = cx.in_flight.requeue(log, &mut queued);
            assert!(has_job || queued.is_empty(), "a batch is written, fails, or waits for a job");
        }
    }

    /// Starts the job that a log without one needs next: a write of its indexes and of the leading appends of `queued`,
    /// or a roll for those. If it starts none, `queued` no longer begins with appends.
    pub(crate) fn start_write<D: Disk>(
        &mut self,
        cx: &mut Cx<'_, D>,
        now: Millis,
        log: LogId,
        queued: &mut VecDeque<Operation>,
    ) {
        debug_assert!(!cx.in_flight.contains(log), "a write is planned only after the previous job of its log");
        while let Some(Operation::Appends(first)) = queued.front() {
            let generation = first[0].generation;
            let position = cx.out.inputs.len();
            let open = match check_append(cx, &first[0]) {
                Ok((_, open)) => open,
                Err(error) => {
                    cx.in_flight.release_batches(first);
                    queued.pop_front();
                    cx.out.inputs.insert(position, Input::Appended { log, generation, result: Err(error) });
                    continue;
                }
            };
            let count =
                open.roller.run_length(&open.segments, now, mergeable(queued, generation).map(PendingAppend::as_batch));
            if count > 0 {
                let position = open.segments.write_position();
                let write = open.plan_write(now);
                let batches = take_appends(queued, count);
                copy_write(cx, position, &batches);
                cx.in_flight.release_batches(&batches);
                return spawn_write(cx, log, Some((write, batches)));
            } else if open.side_writes.is_empty() {
                return start_roll(cx, log, generation);
            }
            break;
        }
        spawn_write(cx, log, None);
    }

    /// Makes a finished write visible to readers and syncs, and reports its result to the node.
    pub(crate) fn commit_write<D: Disk>(
        &mut self,
        cx: &mut Cx<'_, D>,
        log: LogId,
        generation: u32,
        done: WriteResult<D>,
    ) {
        // If the directory fails, the node learns that after the result of the append.
        let position = cx.out.inputs.len();
        let Some((dir, open)) = cx.entry(log).and_then(|entry| Some((entry.dir(), entry.log_mut()?))) else {
            return cx.out.report_bug(log, "the log was closed during a write");
        };
        let side = done.side.map_or(Ok(()), |side| open.commit_side_writes(side));
        let error = match done.appended {
            Some(Ok(written)) => {
                open.commit_write(&written);
                let end = open.end();
                if cx.dirs[dir].is_online() {
                    return self.report_appended(cx, log, generation, written.count(), end);
                }
                cx.dirs[dir].offline_error()
            }
            // This is also the error of the index writes, if they have failed.
            Some(Err(error)) => append_failed(cx, dir, &error),
            None => return side.unwrap_or_else(|error| cx.disk_failed(dir, &error)),
        };
        cx.out.inputs.insert(position, Input::Appended { log, generation, result: Err(error) });
    }

    fn report_appended<D: Disk>(
        &mut self,
        cx: &mut Cx<'_, D>,
        log: LogId,
        generation: u32,
        batches: usize,
        end: Offset,
    ) {
        self.counters.append_writes += 1;
        self.counters.batches_appended += batches as u64;
        cx.out.inputs.push(Input::Appended { log, generation, result: Ok(Appended { end, rolled: false }) });
        request_checkpoint_if_due(cx, log, generation);
    }
}

/// Returns the number of batches that were appended, and the new log end offset.
fn write_on_loop<D: Disk>(
    cx: &mut Cx<'_, D>,
    now: Millis,
    batches: &[PendingAppend<'_>],
) -> Result<(usize, Offset), StorageError> {
    let (dir, open) = check_append(cx, &batches[0])?;
    let list: Vec<AppendBatch<'_>> = batches.iter().map(PendingAppend::as_batch).collect();
    let position = open.segments.write_position();
    let result = open.append_until_roll(now, &list).map(|written| (written, open.end()));
    let (written, end) = result.map_err(|error| append_failed(cx, dir, &error))?;
    copy_write(cx, position, &batches[..written]);
    Ok((written, end))
}

/// Keeps a copy of a small write. `batches` belong to one log. The metadata log has no use for copies.
fn copy_write<D: Disk>(cx: &mut Cx<'_, D>, position: u32, batches: &[PendingAppend<'_>]) {
    let Some(first) = batches.first().filter(|first| first.log != META_LOG) else { return };
    if let Some((open, copies)) = cx.logs.with_copies(first.log)
        && let Some(in_ring) = copies.add_write(batches.iter().map(PendingAppend::as_batch))
    {
        open.segments.record_copy(position, in_ring);
    }
}

/// The log of a batch and its directory, if the batch can be appended next.
fn check_append<'a, D: Disk>(
    cx: &'a mut Cx<'_, D>,
    first: &PendingAppend<'_>,
) -> Result<(usize, &'a mut Log<D>), StorageError> {
    let PendingAppend { log, generation, base_offset, .. } = *first;
    let (dir, open) = cx.open_log(log, generation)?;
    if open.end() != base_offset {
        // These offsets were assigned before the node learned that an earlier append failed.
        let name = open.name().dir_name();
        let end = open.end();
        return Err(StorageError::new(format!("{name} ends at offset {end}, not {base_offset}")));
    }
    if let Err(error) = cx.dirs[dir].prepare_for_writes() {
        return Err(append_failed(cx, dir, &error));
    }
    cx.open_log(log, generation)
}

/// Returns the error for the node, which itself logs an append that failed for lack of space.
fn append_failed<D: Disk>(cx: &mut Cx<'_, D>, dir: usize, error: &DiskError) -> StorageError {
    if error.kind != DiskErrorKind::Full {
        cx.disk_failed(dir, error);
    }
    release_space_after(cx, dir, error);
    storage_error(error)
}

/// The leading appends of `queued`. A sync between two of them does not split the write: it follows both.
fn mergeable(queued: &VecDeque<Operation>, generation: u32) -> impl Iterator<Item = &PendingAppend<'static>> {
    let groups = queued.iter().map_while(move |operation| match operation {
        Operation::Appends(batches) if batches[0].generation == generation => Some(batches.as_slice()),
        Operation::Sync { .. } => Some(Default::default()),
        _ => None,
    });
    groups.flatten()
}

/// Removes the first `count` batches. The syncs between them keep their place ahead of the other batches.
fn take_appends(queued: &mut VecDeque<Operation>, count: usize) -> Vec<PendingAppend<'static>> {
    let mut taken = Vec::new();
    let mut i = 0;
    while taken.len() < count {
        let Operation::Appends(batches) = &mut queued[i] else {
            i += 1;
            continue;
        };
        let wanted = batches.len().min(count - taken.len());
        if taken.is_empty() && wanted == batches.len() {
            std::mem::swap(&mut taken, batches);
        } else {
            taken.extend(batches.drain(..wanted));
        }
        if batches.is_empty() {
            queued.remove(i);
        }
    }
    taken
}
