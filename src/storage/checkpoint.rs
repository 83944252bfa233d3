//! A log directory's offset checkpoints: when they are rewritten, and what they contain.
//!
//! Each directory's [`OffsetCheckpoints`](super::offset_checkpoints::OffsetCheckpoints) knows which files are due.
//! Before each round of group commit, [`queue_due_checkpoints`] builds those from the logs. [`Checkpoints`] has the two
//! timers: for the periodic checkpoint of the recovery points, and for a retry on a full disk.

use super::context::Cx;
use super::flush::{FirstSync, LogOffset, Task};
use super::log_checkpoints::{PAUSE_MS, choose_log_checkpoints, only_disk_failure, store_due_log_checkpoints};
use super::logs::{Entry, Logs};
use super::moves::Moves;
use super::start_reasons::start_reasons;
use super::wal::Request;
use super::{checkpoint_key, storage_error};
use kq_base::collections::CollectMap;
use kq_base::simulation::Flaw;
use kq_base::types::{LogId, Millis, Offset};
use kq_log::checkpoint::{CLEANED, Offsets, RECOVERY_POINTS};
use kq_log::{Disk, DiskError, DiskErrorKind, DiskResult, Log, LogCheckpoint};
use kq_step::Input;

/// Delay before checkpoints that failed on a full disk are written again.
const RETRY_MS: Millis = 1_000;
/// An urgent log checkpoint that is not committed yet is stored after this fraction of the usual delay.
const URGENT_DIVISOR: Millis = 8;

pub(super) struct Checkpoints {
    /// `log.flush.offset.checkpoint.interval.ms`.
    delay_ms: Millis,
    /// When the recovery points are recorded next. `None` while no log has changed.
    due_at: Option<Millis>,
    /// When checkpoints that failed on a full disk are written again.
    retry_at: Option<Millis>,
}

impl Checkpoints {
    pub(crate) fn new(delay_ms: Millis) -> Checkpoints {
        Checkpoints { delay_ms, due_at: None, retry_at: None }
    }

    pub(crate) fn set_delay(&mut self, delay_ms: Millis) {
        self.delay_ms = delay_ms;
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.due_at.into_iter().chain(self.retry_at).min()
    }

    /// Starts the delay after which the recovery points are recorded, unless it is running.
    pub(crate) fn schedule(&mut self, now: Millis) {
        self.due_at.get_or_insert(now + self.delay_ms);
    }

    pub(crate) fn tick<D: Disk>(&mut self, cx: &mut Cx<'_, D>, now: Millis) {
        if self.due_at.take_if(|at| *at <= now).is_some() {
            checkpoint_recovery_points(cx);
            choose_log_checkpoints(cx);
        }
        store_due_log_checkpoints(cx, now);
        if self.retry_at.take_if(|at| *at <= now).is_some() {
            retry_checkpoints(cx);
        }
    }

    /// A round could not write its checkpoints, which were to make the log start offsets in `advanced` durable.
    pub(crate) fn write_failed<D: Disk>(
        &mut self,
        cx: &mut Cx<'_, D>,
        now: Millis,
        dir: usize,
        error: &DiskError,
        advanced: Vec<LogOffset>,
    ) {
        let is_full = error.kind == DiskErrorKind::Full;
        cx.dirs[dir].checkpoints.on_write_failed(if is_full { advanced } else { Vec::new() });
        cx.disk_failed(dir, error);
        if is_full {
            self.retry_at.get_or_insert(now + RETRY_MS);
        }
    }

    /// The checkpoints still mention the deleted log of this name, so after a crash a new log would inherit its entries.
    pub(crate) fn retry_deletion<D: Disk>(&mut self, cx: &mut Cx<'_, D>, now: Millis, dir: usize, name: String) {
        cx.dirs[dir].checkpoints.on_deletion_failed(name);
        self.retry_at.get_or_insert(now + RETRY_MS);
    }

    /// Takes a [checkpoint of one log](super::log_checkpoints), which is stored after the next recovery points.
    pub(crate) fn add_log_checkpoint<D: Disk>(
        &mut self,
        cx: &mut Cx<'_, D>,
        now: Millis,
        (log, generation): (LogId, u32),
        checkpoint: LogCheckpoint,
        high_watermark: Offset,
        is_urgent: bool,
    ) {
        let Ok((_, open)) = cx.open_log(log, generation) else { return };
        let is_storable = checkpoint.offset <= high_watermark.min(open.recovery_point());
        open.add_checkpoint(checkpoint, high_watermark);

        self.schedule(now);
        if is_urgent {
            let delay_ms = if is_storable { PAUSE_MS } else { self.delay_ms / URGENT_DIVISOR };
            self.due_at = self.due_at.min(Some(now + delay_ms));
        }
    }

    pub(crate) fn log_checkpoint_stored<D: Disk>(
        &mut self,
        cx: &mut Cx<'_, D>,
        now: Millis,
        dir: usize,
        log: LogId,
        result: DiskResult<()>,
    ) {
        cx.dirs[dir].log_checkpoints.write_done(now);
        if result.as_ref().is_err_and(|error| error.kind == DiskErrorKind::Full) {
            cx.log_mut(log).into_iter().for_each(|open| open.checkpoints.on_write_failed());
            self.schedule(now);
        }
        if let Err(error) = only_disk_failure(result) {
            cx.disk_failed(dir, &error);
        }
    }
}

/// Adds the checkpoint files that are due to the directory's next round.
pub(super) fn queue_due_checkpoints<D: Disk>(cx: &mut Cx<'_, D>, moves: &Moves<D>, dir: usize) {
    let Some(due) = cx.dirs[dir].checkpoints.take_due() else { return };
    let mut tasks = Vec::new();
    if due.log_starts {
        let starts = log_starts(cx, moves, dir);
        tasks.push(Task::LogStarts { reasons: start_reasons(cx, dir, &starts), starts, advanced: due.advanced_starts });
    }
    if due.recovery_points {
        let points = recovery_points(cx, dir);
        for synced in due.first_syncs {
            let point = cx.entry(synced.0).and_then(|entry| points.get(&checkpoint_key(entry.name())));
            tasks.push(Task::FirstSync(FirstSync { synced, is_checkpointed: point > Some(&0) }));
        }
        tasks.push(Task::Checkpoint(RECOVERY_POINTS, points));
    }
    if due.cleaner_offsets {
        tasks.push(Task::Checkpoint(CLEANED, cleaner_offsets(cx, dir)));
    }
    let state = &mut cx.dirs[dir];
    if due.high_watermarks {
        tasks.push(state.checkpoints.high_watermarks_task());
    }
    state.tasks.append(&mut tasks);
    state.tasks.extend(due.deleted.into_iter().map(Task::Release));
    state.tasks.extend(due.opens.into_iter().map(Task::Open));
}

/// Reports the log start offsets that a round has checkpointed, or the `error` that prevented it.
pub(super) fn report_advanced_starts<D: Disk>(cx: &mut Cx<'_, D>, advanced: &[LogOffset], error: Option<&DiskError>) {
    let start_error = error.map(storage_error);
    for &(log, generation, start) in advanced {
        if let (None, Some(entry)) = (&start_error, cx.entry(log)) {
            entry.on_start_checkpointed(start);
        }
        cx.out.inputs.push(Input::Trimmed { log, generation, result: start_error.clone().map_or(Ok(start), Err) });
    }
}

fn checkpoint_recovery_points<D: Disk>(cx: &mut Cx<'_, D>) {
    for dir in cx.dirs.iter_mut().filter(|dir| dir.is_online()) {
        dir.checkpoints.on_interval();
        dir.tasks.push(Task::WriteAhead(Request::Checkpoint));
    }
}

fn retry_checkpoints<D: Disk>(cx: &mut Cx<'_, D>) {
    let logs = &*cx.logs;
    for dir in cx.dirs.iter_mut() {
        dir.checkpoints.retry(|log, generation| logs.get(log).is_some_and(|entry| entry.generation() == generation));
    }
}

/// Replaces the high watermark checkpoints with exactly these offsets.
pub(super) fn save_high_watermarks<D: Disk>(cx: &mut Cx<'_, D>, offsets: &[(LogId, Offset)]) {
    let mut by_dir = vec![Offsets::new(); cx.dirs.len()];
    for (log, offset) in offsets {
        if let Some(entry) = cx.entry(*log) {
            by_dir[entry.dir()].insert(checkpoint_key(entry.name()), *offset);
        }
    }
    for (dir, offsets) in cx.dirs.iter_mut().zip(by_dir) {
        if dir.is_online() {
            dir.tasks.extend(dir.checkpoints.replace_high_watermarks(offsets));
        }
    }
}

pub(super) fn log_starts<D: Disk>(cx: &Cx<'_, D>, moves: &Moves<D>, dir: usize) -> Offsets {
    let stored = &cx.dirs[dir].checkpoints.stored().log_starts;
    let start = |entry: &Entry<D>| match entry.log() {
        // An operator may put the missing partition directory back.
        Some(log) if entry.loss.is_unresolved() && log.end() == 0 => stored.get(&checkpoint_key(entry.name())).copied(),
        log => log.map(Log::start).or(entry.checkpointed_start()),
    };
    let arriving = moves.future_log_starts(dir);
    offsets_in(cx.logs, dir, start).chain(cx.dirs[dir].inventory.of_unopened(stored)).chain(arriving).collect_map()
}

fn recovery_points<D: Disk>(cx: &Cx<'_, D>, dir: usize) -> Offsets {
    let point = |entry: &Entry<D>| match entry.log() {
        Some(log) if Flaw::CheckpointBeforeSync.is_planted() => Some(log.end()),
        Some(log) => Some(entry.loss.recovery_point(log.end(), log.recordable_recovery_point())),
        None => entry.kept_recovery_point(),
    };
    let stored = &cx.dirs[dir].checkpoints.stored().recovery_points;
    // A partition's first sync waits for this map. The logs are nearly in order, so sorting them is quicker than insertion.
    offsets_in(cx.logs, dir, point).chain(cx.dirs[dir].inventory.of_unopened(stored)).collect()
}

fn cleaner_offsets<D: Disk>(cx: &Cx<'_, D>, dir: usize) -> Offsets {
    let mut offsets = cx.dirs[dir].checkpoints.stored().cleaner_offsets.clone();
    offsets.extend(offsets_in(cx.logs, dir, |entry| entry.log().map(|open| open.compactor.cleaned_to())));
    offsets
}

fn offsets_in<D: Disk>(
    logs: &Logs<D>,
    dir: usize,
    offset: impl Fn(&Entry<D>) -> Option<Offset>,
) -> impl Iterator<Item = ((String, i32), Offset)> {
    let entries = logs.entries().filter(move |entry| entry.may_be_in(dir));
    entries.filter_map(move |entry| offset(entry).map(|offset| (checkpoint_key(entry.name()), offset)))
}
