//! [`Opener`]: chooses a log's directory, starts its [recovery job](super::recover), and reconciles the checkpoints with
//! the result.
//!
//! The checkpoints identify a log only by its name, so their entries may describe an earlier topic. Until the node's
//! metadata has caught up, a partition directory of another topic may also belong to a later one, and is kept.

use super::balance::dir_for_new_log;
use super::context::Cx;
use super::delete::DirRemoval;
use super::flush::Task;
use super::job::{Work, Worker};
use super::log_checkpoints::request_checkpoint_if_due;
use super::logs::Entry;
use super::moves::left_dir;
use super::recover::{OpenJob, OpenMode, OpenResult};
use super::reserve::release_space_after;
use super::roll::reserve_metadata_space;
use super::set_aside::list_strays;
use super::start_reasons::record_found_start;
use super::{LogDir, checkpoint_key, storage_error};
use kq_base::event::{Level, LogName, Opened, StorageError};
use kq_base::types::{LogId, META_LOG, Millis, Offset};
use kq_log::removal::Cause;
use kq_log::{Checks, Disk, DiskErrorKind, Log, LogConfig, Opening, aside_dir_name};
use kq_step::{Findings, Input};
use std::sync::Arc;

/// The number of recovered logs whose files stay open until their first sync. Beyond it, everything is synced at once.
const AWAITING_SYNC_MAX: usize = 1024;

/// The fields of [`Effect::Open`](kq_step::Effect::Open).
#[derive(Clone)]
pub(crate) struct OpenRequest {
    pub log: LogId,
    pub generation: u32,
    pub name: LogName,
    pub dir: Option<usize>,
    pub config: Arc<LogConfig>,
    pub replay: bool,
    pub must_exist: bool,
    /// Log directories in which the name turned out to belong to another topic.
    pub searched: Vec<usize>,
}

pub(super) struct Opener {
    /// The metadata is at least as new as the logs, so a directory with another topic ID belongs to no live topic.
    metadata_is_current: bool,
    /// No other node has the metadata, and the operator has not accepted a loss of it.
    refuses_damaged_metadata: bool,
    /// Why the end of a damaged metadata log is set aside.
    metadata_cause: Cause,
}

impl Opener {
    pub(crate) fn new() -> Opener {
        Opener { metadata_is_current: false, refuses_damaged_metadata: false, metadata_cause: Cause::Damage }
    }

    pub(crate) fn is_metadata_current(&self) -> bool {
        self.metadata_is_current
    }

    pub(crate) fn metadata_caught_up(&mut self) {
        self.metadata_is_current = true;
    }

    /// For a node that has the only copy of the metadata.
    pub(crate) fn guard_metadata(&mut self, accepts_damage: bool) {
        self.refuses_damaged_metadata = !accepts_damage;
        self.metadata_cause = if accepts_damage { Cause::DamagedMetadata } else { Cause::Damage };
    }

    /// Gives the log a new entry and starts its job, or reports that it has no directory. No deletion may have its name.
    pub(crate) fn open<D: Disk>(&self, cx: &mut Cx<'_, D>, now: Millis, request: OpenRequest) {
        let log = request.log;
        let generation = request.generation;
        let mut previous = cx.logs.take_for_reopening(log);
        let is_new = previous.is_none() && candidates(cx.dirs, &request).next().is_none();
        let dir = previous.as_ref().map(|entry| entry.dir()).or_else(|| self.choose_dir(cx, &request));
        if let Some(dir) = dir {
            let key = checkpoint_key(&request.name);
            if is_new {
                cx.dirs[dir].checkpoints.invalidate_if_orphaned(&key);
            }
            let has_candidates = previous.is_none() && candidates(cx.dirs, &request).next().is_some();
            if let Some(entry) = &previous {
                // Recovery may truncate the log.
                cx.dirs[dir].tasks.push(Task::CancelAppends(entry.name().dir_name()));
            }
            let (mode, start, recovery_point) = open_mode(&cx.dirs[dir], &request.name, previous.as_deref_mut());
            // An offline directory gets the entry too: a checkpoint that is still written there must keep the start.
            let online = cx.dirs[dir].is_online();
            cx.logs.insert(log, Entry::new(&request, dir, previous.as_deref(), start, recovery_point, online));
            if online {
                let disk = cx.dirs[dir].disk.clone();
                let metadata_is_current = self.metadata_is_current;
                let is_metadata = log == META_LOG;
                let checks = Checks {
                    reads_all: is_metadata,
                    refuses_loss: is_metadata && self.refuses_damaged_metadata,
                    sets_aside: Some(if is_metadata { self.metadata_cause } else { Cause::Damage }),
                    ..Checks::default()
                };
                let job = Box::new(OpenJob {
                    checks,
                    disk,
                    dir,
                    request,
                    mode,
                    now,
                    metadata_is_current,
                    has_candidates,
                    checkpoint_error: None,
                });
                if let Some(job) = cx.dirs[dir].checkpoints.admit_open(&key, job) {
                    cx.spawn(Worker::Recovery(dir), Work::Open(job));
                }
                return;
            }
        }
        let message = match request.must_exist {
            true => "its log directory is missing (hint: check that every disk is mounted; if the disk is lost, start \
                     kqd once with --accept-lost-logs to recreate the partition empty)"
                .to_owned(),
            false => format!("no log directory is online for {}", request.name.dir_name()),
        };
        let fault = StorageError { is_missing: request.must_exist, ..StorageError::new(message) };
        cx.out.inputs.push(Input::Opened { log, generation, result: Err(fault) });
    }

    /// The directory that holds the log; the one that the metadata names if several do. A new log goes where the
    /// metadata wants it, or else to [`dir_for_new_log`].
    fn choose_dir<D: Disk>(&self, cx: &mut Cx<'_, D>, request: &OpenRequest) -> Option<usize> {
        let assigned = request.dir.filter(|dir| cx.dirs.get(*dir).is_some_and(|dir| !dir.is_metadata_only()));
        let name = request.name.dir_name();
        let is_assigned = |dir: &usize| Some(*dir) == assigned;
        let found = candidates(cx.dirs, request).min_by_key(|dir| !is_assigned(dir));
        if let Some(dir) = found {
            cx.dirs[dir].inventory.claim(&name);
            list_strays(cx, dir);
            return Some(dir);
        }
        if !self.metadata_is_current && (cx.dirs.len() > 1 || request.must_exist) {
            let aside = aside_dir_name(&request.name);
            if let Some(dir) = cx
                .dirs
                .iter()
                .position(|dir| dir.is_online() && dir.disk.is_dir(&aside))
                .filter(|dir| !request.searched.contains(dir))
            {
                return Some(dir);
            }
        }
        if request.must_exist {
            return None;
        }
        let dir = assigned.or_else(|| dir_for_new_log(cx.dirs, request.log))?;
        cx.dirs[dir].inventory.on_log_created();
        Some(dir)
    }
}

/// How to open a log, with the log start offset and the recovery point that the checkpoints keep meanwhile.
fn open_mode<D: Disk>(
    state: &LogDir<D>,
    name: &LogName,
    mut previous: Option<&mut Entry<D>>,
) -> (OpenMode<D>, Option<Offset>, Option<Offset>) {
    if let Some(entry) = &mut previous
        && let Some(log) = entry.close()
    {
        // The checkpointed start, because the node must not learn of one that is not durable.
        let start = entry.checkpointed_start().unwrap_or(0);
        let expected_end = entry.loss.recovery_point(log.end(), 0);
        let recovery_point = log.recovery_point().max(expected_end);
        return (OpenMode::Reopen { log: Box::new(log), start, expected_end }, Some(start), Some(recovery_point));
    }
    let key = checkpoint_key(name);
    let stored = state.checkpoints.stored();
    // After an earlier attempt, what the last shutdown left may no longer be true.
    let recovery_point = match &previous {
        Some(entry) => entry.kept_recovery_point(),
        None => stored.recovery_points.get(&key).copied(),
    };
    let clean = previous.is_none() && recovery_point.is_some() && state.was_clean();
    let start = previous.and_then(|entry| entry.checkpointed_start()).or_else(|| stored.log_starts.get(&key).copied());
    let opening = Opening { clean, recovery_point: recovery_point.unwrap_or(0), log_start: start.unwrap_or(0) };
    let high_watermark = stored.high_watermarks.get(&key).copied().unwrap_or(0);
    (OpenMode::Recover { opening, high_watermark, has_start: start.is_some() }, start, recovery_point)
}

/// The log directories that have an unopened partition directory with the log's name.
fn candidates<D: Disk>(dirs: &[LogDir<D>], request: &OpenRequest) -> impl Iterator<Item = usize> {
    let name = request.name.dir_name();
    (0..dirs.len())
        .filter(move |dir| dirs[*dir].inventory.unopened().contains(&name) && !request.searched.contains(dir))
}

/// The job has found another topic under the log's name in `dir`. Returns the request to try next, which looks in the
/// next candidate, or else creates the log here once the checkpoints have dropped the name.
pub(super) fn found_foreign<D: Disk>(cx: &mut Cx<'_, D>, dir: usize, mut request: OpenRequest) -> Option<OpenRequest> {
    let entry = cx.logs.get_mut(request.log).filter(|entry| entry.generation() == request.generation)?;
    if request.must_exist || candidates(cx.dirs, &request).next().is_some() {
        cx.logs.take_for_reopening(request.log);
        cx.dirs[dir].inventory.unclaim(request.name.dir_name());
        request.searched.push(dir);
    } else {
        entry.on_foreign_log_found();
        cx.dirs[dir].checkpoints.invalidate(checkpoint_key(&request.name));
    }
    Some(request)
}

/// Logs the job's warnings, and removes the old copy of a moved log. This is due even if the log was deleted meanwhile.
pub(super) fn clean_up_after_open<D: Disk>(cx: &mut Cx<'_, D>, done: &mut OpenResult<D>) {
    let dir = done.dir;
    if !done.warnings.is_empty() {
        list_strays(cx, dir);
    }
    done.warnings.drain(..).for_each(|warning| cx.report(Level::Warn, warning));
    if let Some((source, name)) = done.moved_from.take() {
        let removal = DirRemoval::with_directory(cx.dirs[source].disk.clone(), name);
        cx.spawn(Worker::Recovery(dir), Work::Remove(removal));
    }
}

/// Takes the result of a job that has opened, truncated or promoted a log. Returns whether the log is now open.
pub(super) fn finish_open<D: Disk>(cx: &mut Cx<'_, D>, done: OpenResult<D>) -> bool {
    let log = done.log;
    let generation = done.generation;
    let dir = done.dir;
    if done.restored {
        // The checkpoint entries under its name describe the log that took its place.
        cx.dirs[dir].checkpoints.request_recovery_points();
        cx.dirs[dir].checkpoints.request_log_starts();
    }
    let Some(entry) = cx.entry(log).filter(|entry| entry.generation() == generation) else { return false };
    if let Some(other) = entry.on_job_done(dir, done.result.is_err()) {
        left_dir(cx, other, &done.name);
    }

    let fault = match done.result {
        Ok(_) if !cx.dirs[dir].is_online() => cx.dirs[dir].offline_error(),
        Ok((open, opened)) => {
            install(cx, log, generation, open, opened, done.is_new);
            return true;
        }
        Err(error) => {
            release_space_after(cx, dir, &error);
            cx.disk_failed(dir, &error);
            let mut fault = storage_error(&error);
            if log == META_LOG && error.kind == DiskErrorKind::Damaged {
                fault.message += "; nothing was changed (hint: restore its directory from a backup, or start once with kqd --accept-damaged-metadata to continue with the records before the damage)";
            }
            fault
        }
    };
    cx.out.inputs.push(Input::Opened { log, generation, result: Err(fault) });
    false
}

fn install<D: Disk>(
    cx: &mut Cx<'_, D>,
    log: LogId,
    generation: u32,
    mut open: Log<D>,
    mut opened: Opened,
    is_new: bool,
) {
    let state = &mut cx.dirs[opened.dir];
    let key = checkpoint_key(open.name());
    let lacks_appends = state.replayed.on_opened(open.name(), &opened) && log != META_LOG;
    opened.damaged |= lacks_appends;
    let high_watermark_removal = state.checkpoints.on_opened(&key, &opened, open.end());
    let had_high_watermark = high_watermark_removal.is_some();
    state.tasks.extend(high_watermark_removal);
    open.compactor.set_cleaned_to(state.checkpoints.stored().cleaner_offsets.get(&key).copied().unwrap_or(0));
    // The node may use the log only once recovered data is on disk and a stale high watermark is gone.
    let must_wait = had_high_watermark || open.recovery_point() < open.end();
    // A new log is synced too, although nothing waits for it yet.
    if had_high_watermark || open.is_dirty() {
        let is_over_limit = cx.logs.awaiting_sync() + usize::from(must_wait) > AWAITING_SYNC_MAX;
        // The flusher would keep the staged leader epoch files of a whole round open.
        let (mut dirty, staging) = if is_over_limit { (open.take_dirty(), None) } else { open.take_dirty_deferred() };
        state.tasks.extend(staging.map(Task::Deferred));
        if is_over_limit {
            dirty.files = Vec::new();
            dirty.dirs = Vec::new();
            state.tasks.push(Task::SyncEverything);
        }
        state.tasks.push(Task::Sync { log, generation, dirty, tail: None, bytes: 0 });
    }
    record_found_start(cx, log, opened.start);
    let entry = cx.logs.get_mut(log).expect("only a log with an entry is installed");
    let recovery_point = entry.kept_recovery_point().unwrap_or(0);
    let findings = Findings {
        is_new: is_new && log != META_LOG,
        is_short: lacks_appends || (opened.damaged && opened.end < recovery_point),
        lacks_batches: open.gaps.needs_replay(),
        state_gap_end: open.gaps.state_gap_end(),
    };
    if findings != Findings::default() {
        cx.out.inputs.push(Input::Recovered { log, generation, findings });
    }
    entry.install(open, &opened);
    if must_wait {
        cx.logs.withhold_recovery(log, opened);
    } else {
        cx.out.inputs.push(Input::Opened { log, generation, result: Ok(opened) });
        request_checkpoint_if_due(cx, log, generation);
    }
    if log == META_LOG {
        reserve_metadata_space(cx);
    }
}
