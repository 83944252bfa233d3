//! Opening logs: chooses the directory, starts the recovery job, and reconciles the checkpoints with its result.

use super::context::cx;
use super::delete::DirRemoval;
use super::flush::Task;
use super::job::{Work, Worker};
use super::recover::{OpenJob, OpenMode, OpenResult};
use super::{Entry, StorageManager, checkpoint_key, storage_error};
use crate::event::{Level, LogName, Opened, StorageError};
use crate::log::checkpoint::HIGH_WATERMARKS;
use crate::log::{Checks, DiskErrorKind};
use crate::log::{Disk, Log, LogConfig, Opening, aside_dir_name};
use crate::removal::Cause;
use crate::step::{Findings, Input};
use crate::types::{LogId, META_LOG, Millis, Offset};
use std::sync::Arc;

/// The number of recovered logs whose files stay open until their first sync. Beyond it, everything is synced at once.
const AWAITING_SYNC_MAX: usize = 1024;

/// The fields of [`Effect::Open`](crate::step::Effect::Open).
#[derive(Clone)]
pub(super) struct OpenRequest {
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

impl<D: Disk> StorageManager<D> {
    pub(super) fn open(&mut self, now: Millis, request: OpenRequest) {
        if let Some(waiting) = self.deleting.get_mut(&request.name.dir_name()) {
            return waiting.push(request);
        }
        let log = request.log;
        let generation = request.generation;
        let index = log.0 as usize;
        if self.entries.len() <= index {
            self.entries.resize_with(index + 1, || None);
        }
        let previous = self.entries[index].take();
        let is_new = previous.is_none() && self.candidates(&request).next().is_none();
        let dir = previous.as_ref().map(|entry| entry.dir).or_else(|| self.choose_dir(&request));
        if let Some(dir) = dir {
            let key = checkpoint_key(&request.name);
            if is_new && self.dirs[dir].has_orphan_entry(&key) {
                self.dirs[dir].mark_stale(key.clone());
            }
            let has_candidates = previous.is_none() && self.candidates(&request).next().is_some();
            let deferred_move = previous.as_ref().and_then(|entry| entry.deferred_move);
            let start_reason = previous.as_ref().and_then(|entry| entry.start_reason);
            if let Some(entry) = &previous {
                // Recovery may truncate the log.
                self.dirs[dir].tasks.push(Task::CancelAppends(entry.name.dir_name()));
            }
            let (mode, start, recovery_point) = self.open_mode(dir, &request.name, previous);
            // An offline directory gets the entry too: a checkpoint that is still written there must keep the start.
            let online = self.dirs[dir].online;
            self.entries[index] = Some(Box::new(Entry {
                generation,
                name: request.name.clone(),
                dir,
                log: None,
                start,
                recovery_point,
                missing_range: None,
                keeps_loss: false,
                start_reason,
                unsynced_recovery: None,
                is_checkpointed: recovery_point > Some(0),
                in_job: online,
                leaving: None,
                promotions: 0,
                deferred_move,
            }));
            if online {
                let disk = self.dirs[dir].disk.clone();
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
                if self.dirs[dir].stale.contains(&key) && job.is_empty_by_checkpoints() {
                    return self.dirs[dir].opens_after_checkpoint.push(job);
                }
                return self.spawn(Worker::Recovery(dir), Work::Open(job));
            }
        }
        let message = match request.must_exist {
            true => "its log directory is missing (hint: check that every disk is mounted; if the disk is lost, start \
                     kqd once with --accept-lost-logs to recreate the partition empty)"
                .to_owned(),
            false => format!("no log directory is online for {}", request.name.dir_name()),
        };
        self.out.inputs.push(Input::Opened { log, generation, result: Err(StorageError::new(message)) });
    }

    /// How to open a log, with the log start offset and the recovery point that the checkpoints keep meanwhile.
    fn open_mode(
        &self,
        dir: usize,
        name: &LogName,
        mut previous: Option<Box<Entry<D>>>,
    ) -> (OpenMode<D>, Option<Offset>, Option<Offset>) {
        if let Some(entry) = &mut previous
            && let Some(log) = entry.log.take()
        {
            // The checkpointed start, because the node must not learn of one that is not durable.
            let start = entry.start.unwrap_or(0);
            let expected_end = entry.checkpointed_point(log.end(), 0);
            let recovery_point = log.recovery_point().max(expected_end);
            return (OpenMode::Reopen { log: Box::new(log), start, expected_end }, Some(start), Some(recovery_point));
        }
        let state = &self.dirs[dir];
        let key = checkpoint_key(name);
        // After an earlier attempt, what the last shutdown left may no longer be true.
        let recovery_point = match &previous {
            Some(entry) => entry.recovery_point,
            None => state.recovery_points.get(&key).copied(),
        };
        let clean = previous.is_none() && recovery_point.is_some() && state.was_clean;
        let start = previous.and_then(|entry| entry.start).or_else(|| state.log_starts.get(&key).copied());
        let opening = Opening { clean, recovery_point: recovery_point.unwrap_or(0), log_start: start.unwrap_or(0) };
        let high_watermark = state.high_watermarks.get(&key).copied().unwrap_or(0);
        (OpenMode::Recover { opening, high_watermark, has_start: start.is_some() }, start, recovery_point)
    }

    /// The directory that holds the log; the one that the metadata names if several do. A new log goes where the
    /// metadata wants it, or else to [`StorageManager::dir_for_new_log`].
    fn choose_dir(&mut self, request: &OpenRequest) -> Option<usize> {
        let assigned = request.dir.filter(|dir| self.dirs.get(*dir).is_some_and(|dir| !dir.is_metadata_only));
        let name = request.name.dir_name();
        let is_assigned = |dir: &usize| Some(*dir) == assigned;
        if let Some(dir) = self.candidates(request).min_by_key(|dir| !is_assigned(dir)) {
            self.dirs[dir].unopened.remove(&name);
            self.list_strays(dir);
            return Some(dir);
        }
        if !self.metadata_is_current && self.dirs.len() > 1 {
            let aside = aside_dir_name(&request.name);
            if let Some(dir) = self
                .dirs
                .iter()
                .position(|dir| dir.online && dir.disk.is_dir(&aside))
                .filter(|dir| !request.searched.contains(dir))
            {
                return Some(dir);
            }
        }
        if request.must_exist {
            return None;
        }
        let dir = assigned.or_else(|| self.dir_for_new_log(request.log))?;
        self.dirs[dir].log_count += 1;
        Some(dir)
    }

    /// The log directories that have an unopened partition directory with the log's name.
    fn candidates(&self, request: &OpenRequest) -> impl Iterator<Item = usize> {
        let name = request.name.dir_name();
        (0..self.dirs.len())
            .filter(move |dir| self.dirs[*dir].unopened.contains(&name) && !request.searched.contains(dir))
    }

    /// Looks for the log in the next candidate, or else creates it here once the checkpoints have dropped the name.
    pub(super) fn found_foreign(&mut self, now: Millis, dir: usize, mut request: OpenRequest) {
        let name = request.name.dir_name();
        let is_current = self.entry(request.log).is_some_and(|entry| entry.generation == request.generation);
        if self.deleting.contains_key(&name) {
            return self.release_name(now, &name);
        } else if !is_current {
            return;
        }
        let index = request.log.0 as usize;
        if request.must_exist || self.candidates(&request).next().is_some() {
            self.entries[index] = None;
            self.dirs[dir].unopened.insert(name);
            request.searched.push(dir);
        } else if let Some(entry) = &mut self.entries[index] {
            entry.start = None;
            entry.recovery_point = None;
            self.dirs[dir].mark_stale(checkpoint_key(&request.name));
        }
        self.open(now, request);
    }

    /// A job has opened, truncated or promoted a log.
    pub(super) fn opened(&mut self, mut done: OpenResult<D>) {
        let log = done.log;
        let generation = done.generation;
        let dir = done.dir;
        self.moves.opened(log);
        if !done.warnings.is_empty() {
            self.list_strays(dir);
        }
        done.warnings.drain(..).for_each(|warning| self.report(Level::Warn, warning));
        if let Some((source, name)) = done.moved_from.take() {
            let removal = DirRemoval::with_directory(self.dirs[source].disk.clone(), name);
            self.spawn(Worker::Recovery(dir), Work::Remove(removal));
        }
        let dir_name = done.name.dir_name();
        if self.deleting.contains_key(&dir_name) {
            // The log was deleted while the job ran.
            return match done.result {
                Ok((open, _)) => {
                    self.dirs[dir].tasks.push(Task::Delete(Box::new(open), self.setting_aside.remove(&dir_name)))
                }
                Err(_) => self.discard(dir, done.name),
            };
        }
        // The checkpoint entries under a restored log's name describe the log that took its place.
        self.dirs[dir].due.recovery_points |= done.restored;
        self.dirs[dir].due.log_starts |= done.restored;
        if let Some(entry) = self.entry(log).filter(|entry| entry.generation == generation) {
            // After a failed move, this is the source directory again.
            let abandoned = entry.leaving.take().map(|source| if dir == source { entry.dir } else { source });
            entry.in_job = false;
            entry.dir = dir;
            if done.result.is_err() {
                // Either copy may be the one that the next start finds, so both keep their log start offset.
                entry.leaving = abandoned;
            } else if let Some(other) = abandoned {
                super::moves::left_dir(cx!(self), other, &done.name);
            }
            match done.result {
                Ok(_) if !self.dirs[dir].online => {
                    let result = Err(self.dirs[dir].offline_error());
                    self.out.inputs.push(Input::Opened { log, generation, result });
                }
                Ok((open, opened)) => self.install(log, generation, open, opened, done.is_new),
                Err(error) => {
                    self.make_room_after(dir, &error);
                    self.disk_failed(dir, &error);
                    let mut fault = storage_error(&error);
                    if log == META_LOG && error.kind == DiskErrorKind::Damaged {
                        fault.message += "; nothing was changed (hint: restore its directory from a backup, or start once with kqd --accept-damaged-metadata to continue with the records before the damage)";
                    }
                    self.out.inputs.push(Input::Opened { log, generation, result: Err(fault) });
                }
            }
        }
        self.moves.start_deferred(cx!(self), log);
    }

    fn install(&mut self, log: LogId, generation: u32, mut open: Log<D>, mut opened: Opened, is_new: bool) {
        let state = &mut self.dirs[opened.dir];
        let key = checkpoint_key(open.name());
        let replayed_end = state.replayed.missing_logs.remove(&(open.name().topic_id, open.name().partition));
        let lacks_appends =
            log != META_LOG && ((state.replayed.is_damaged && opened.unclean) || replayed_end > Some(opened.end));
        opened.damaged |= lacks_appends;
        let mut had_high_watermark = false;
        if open.end() == 0 && !opened.damaged {
            // The checkpoints may have entries of an earlier topic of this name.
            state.due.recovery_points |= state.recovery_points.get(&key).is_some_and(|point| *point > 0);
            state.due.cleaner_offsets |= state.cleaner_offsets.remove(&key).is_some_and(|offset| offset > 0);
            if opened.high_watermark == 0 && state.high_watermarks.remove(&key).is_some_and(|offset| offset > 0) {
                state.tasks.push(Task::Checkpoint(HIGH_WATERMARKS, state.high_watermarks.clone()));
                had_high_watermark = true;
            }
        }
        // So may the log start checkpoint, if a crash interrupted the deletion of that topic.
        state.due.log_starts |= state.log_starts.get(&key).is_some_and(|start| *start > opened.start);
        // Only a recorded start shows that segments are missing. The next periodic checkpoint adds it.
        state.failed.log_starts |= !state.log_starts.contains_key(&key);
        let cleaned_to = state.cleaner_offsets.get(&key).copied().unwrap_or(0);
        open.set_cleaned_to(cleaned_to.min(open.end()));
        if cleaned_to > open.end() {
            // The records that replace the lost tail are not compacted.
            state.cleaner_offsets.insert(key, open.end());
            state.due.cleaner_offsets = true;
        }
        // The node may use the log only once recovered data is on disk and a stale high watermark is gone.
        let must_wait = had_high_watermark || open.recovery_point() < open.end();
        self.awaiting_sync += usize::from(must_wait);
        // A new log is synced too, although nothing waits for it yet.
        if had_high_watermark || open.is_dirty() {
            let is_over_limit = self.awaiting_sync > AWAITING_SYNC_MAX;
            // The flusher would keep the staged leader epoch files of a whole round open.
            let (mut dirty, staging) =
                if is_over_limit { (open.take_dirty(), None) } else { open.take_dirty_deferred() };
            state.tasks.extend(staging.map(Task::Deferred));
            if is_over_limit {
                dirty.files = Vec::new();
                dirty.dirs = Vec::new();
                state.tasks.push(Task::SyncEverything);
            }
            state.tasks.push(Task::Sync { log, generation, dirty, tail: None, bytes: 0 });
        }
        self.record_found_start(log, opened.start);
        let entry = self.entries[log.0 as usize].as_mut().expect("only a log with an entry is installed");
        let recovery_point = entry.recovery_point.take().unwrap_or(0);
        let findings = Findings {
            is_new: is_new && log != META_LOG,
            is_short: lacks_appends || (opened.damaged && opened.end < recovery_point),
            lacks_batches: open.needs_replay(),
            state_gap_end: open.state_gap_end(),
        };
        if findings != Findings::default() {
            self.out.inputs.push(Input::Recovered { log, generation, findings });
        }
        entry.missing_range =
            if opened.damaged { Some((opened.end, recovery_point.max(opened.end + 1))) } else { None };
        entry.start = Some(opened.start);
        entry.log = Some(open);
        if must_wait {
            entry.unsynced_recovery = Some(Box::new(opened));
        } else {
            self.out.inputs.push(Input::Opened { log, generation, result: Ok(opened) });
            self.request_checkpoint_if_due(log, generation);
        }
        self.scrubber.watch_damage(cx!(self), log);
        if log == META_LOG {
            self.reserve_metadata_space();
        }
    }
}
