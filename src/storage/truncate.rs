//! Truncating a follower's log where it diverges from the leader's.
//!
//! The flusher first records a recovery point at the log's stored checkpoint, or else at the start of the affected
//! segment, so that recovery after a crash scans from there. Other jobs then truncate and rebuild the producer state.

use super::context::Cx;
use super::delete::Deletions;
use super::flush::Task;
use super::job::{Work, Worker};
use super::recover::{OpenResult, describe};
use super::reserve::release_space_after;
use super::set_aside::report_set_aside;
use super::start_reasons::record_moved_start;
use super::{checkpoint_key, storage_error};
use kq_base::event::{LogName, StorageError};
use kq_base::types::{LogId, Millis, Offset};
use kq_log::removal::{Cause, Removal, StartReason};
use kq_log::{Disk, DiskResult, Log, LogSeed, Truncation};
use kq_step::Input;

/// A log on its way through truncation.
pub(crate) struct TruncatedLog<D: Disk> {
    log: LogId,
    generation: u32,
    dir: usize,
    open: Log<D>,
    truncation: Truncation,
    seed: Option<LogSeed>,
    removal: Removal,
    warning: Option<String>,
    now: Millis,
}

impl<D: Disk> TruncatedLog<D> {
    pub(crate) fn truncate(&mut self) -> DiskResult<()> {
        self.open.unsynced.sync_tail()?;
        let (Truncation::From(from) | Truncation::All(from)) = self.truncation;
        self.warning = match self.removal.cause() {
            Some(cause) if cause.covers_whole_log() => self.open.set_aside_all(from, cause, self.now)?,
            Some(cause) => self.open.set_aside_tail(from, cause, self.now)?,
            None => None,
        };
        match &self.seed {
            Some(seed) => self.open.restart_with(seed, self.now),
            None => self.open.apply_truncation(self.truncation, self.now),
        }
    }

    pub(crate) fn reload(self) -> OpenResult<D> {
        let TruncatedLog { log, generation, dir, mut open, .. } = self;
        let name = open.name().clone();
        OpenResult::new(log, generation, name, dir, open.reload_state().map(|found| (open, describe(dir, found))))
    }
}

/// Takes the log out of its entry, and hands it to the flusher. Returns false if the log is not open.
pub(super) fn start_truncation<D: Disk>(
    cx: &mut Cx<'_, D>,
    now: Millis,
    log: LogId,
    generation: u32,
    truncation: Truncation,
    seed: Option<LogSeed>,
    removal: Removal,
) -> bool {
    assert!(!cx.in_flight.contains(log), "a truncation meets no write, roll or promotion of its log");
    // The log may have been deleted while the truncation was queued. The node then expects no answer.
    let Some(entry) = cx.logs.get_mut(log) else { return false };
    let dir = entry.dir();
    let prepared = cx.dirs[dir].prepare_for_writes();
    let is_usable = prepared.is_ok() && cx.dirs[dir].is_online();
    let recovery_point = entry.log().and_then(|open| recovery_point_during(open, truncation));
    let Some(open) = entry.begin_truncation(generation, recovery_point, is_usable) else {
        let not_open = StorageError::new(format!("cannot truncate {}: the log is not open", entry.name().dir_name()));
        if let Err(error) = prepared {
            cx.disk_failed(dir, &error);
        }
        cx.out.inputs.push(Input::Opened { log, generation, result: Err(not_open) });
        return false;
    };
    let (Truncation::From(end) | Truncation::All(end)) = truncation;
    let state = &mut cx.dirs[dir];
    state.tasks.extend(state.checkpoints.before_truncation(&checkpoint_key(open.name()), end));
    state.tasks.push(Task::CancelAppends(open.name().dir_name()));
    state.tasks.push(Task::Truncate(Box::new(TruncatedLog {
        log,
        generation,
        dir,
        open,
        truncation,
        seed,
        removal,
        warning: None,
        now,
    })));
    true
}

/// The recovery point to checkpoint while a log is truncated.
fn recovery_point_during<D: Disk>(open: &Log<D>, truncation: Truncation) -> Option<Offset> {
    let Truncation::From(to) = truncation else { return None };
    let bases = open.segments.sizes().map(|(base, _)| base);
    let intact_end = bases.chain(open.checkpoints.stored_offset()).filter(|offset| *offset <= to).max()?;
    Some(intact_end.min(open.recovery_point()))
}

/// Starts the job that rebuilds the log's state, or reports the failure. If the truncation has failed and the log was
/// deleted meanwhile, returns its log directory and its name, to be discarded.
pub(super) fn finish_truncation<D: Disk>(
    cx: &mut Cx<'_, D>,
    deletions: &Deletions,
    mut truncated: Box<TruncatedLog<D>>,
    outcome: DiskResult<()>,
) -> Option<(usize, LogName)> {
    report_set_aside(cx, truncated.dir, truncated.warning.take());
    let TruncatedLog { log, generation, dir, ref open, truncation, removal, .. } = *truncated;
    if let Err(error) = outcome {
        release_space_after(cx, dir, &error);
        cx.disk_failed(dir, &error);
        if deletions.is_deleting(&open.name().dir_name()) {
            return Some((dir, open.name().clone()));
        }
        if let Some(entry) = cx.entry(log).filter(|entry| entry.generation() == generation) {
            entry.on_truncation_failed();
        }
        cx.out.inputs.push(Input::Opened { log, generation, result: Err(storage_error(&error)) });
        return None;
    }
    if let (Some(entry), Truncation::All(start)) = (cx.entry(log), truncation)
        && entry.generation() == generation
    {
        entry.on_restarted(start);
        let has_advanced = start > entry.known_start.offset();
        if has_advanced && removal.cause() != Some(Cause::LogStart) {
            record_moved_start(cx, log, start, StartReason::Source);
        }
        cx.dirs[dir].checkpoints.request_log_starts();
    }
    cx.dirs[dir].checkpoints.on_tail_removed(&checkpoint_key(open.name()), open.end());
    cx.spawn(Worker::Recovery(dir), Work::Reload(truncated));
    None
}
