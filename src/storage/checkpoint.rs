//! Schedules flush jobs with the checkpoint files that are due, and applies their results.

use super::delete::DirRemoval;
use super::flush::{FirstSync, FlushJob, FlushResult, Task};
use super::hold::Held;
use super::job::{Work, Worker};
use super::wal::Request;
use super::{Entry, StorageManager, checkpoint_key, storage_error};
use crate::collections::CollectMap;
use crate::log::checkpoint::{CLEANED, HIGH_WATERMARKS, Offsets, RECOVERY_POINTS};
use crate::log::{Disk, DiskErrorKind, Log, parse_dir_name};
use crate::planted::Flaw;
use crate::step::Input;
use crate::step::SetAsideEvent;
use crate::types::{LogId, Millis, Offset};
use std::sync::Arc;

/// Delay before checkpoints that failed on a full disk are written again.
const RETRY_MS: Millis = 1_000;

impl<D: Disk> Entry<D> {
    /// Whether the log's records could vanish with its directory, and leave no trace.
    fn needs_checkpoint(&self) -> bool {
        let is_sole_replica = self.log.as_ref().is_some_and(|log| log.config().is_sole_replica);
        is_sole_replica
            && !self.is_checkpointed
            && self.unsynced_recovery.is_none()
            && !Flaw::FirstSyncUnrecorded.is_planted()
    }

    /// The recovery point to checkpoint for a log that ends at `end` and is synced up to `synced`.
    pub(super) fn checkpointed_point(&self, end: Offset, synced: Offset) -> Offset {
        self.missing_range.filter(|range| range.0 == end).map_or(synced, |range| range.1)
    }
}

impl<D: Disk> StorageManager<D> {
    /// Starts a flush job for each directory that has tasks or due checkpoints.
    pub(super) fn start_flushes(&mut self) {
        (0..self.dirs.len()).for_each(|dir| self.start_due_flush(dir));
    }

    pub(super) fn start_due_flush(&mut self, dir: usize) {
        self.queue_due_checkpoints(dir);
        if !self.dirs[dir].tasks.is_empty() {
            self.start_flush(dir);
        }
    }

    pub(super) fn start_flush(&mut self, dir: usize) {
        let state = &mut self.dirs[dir];
        let job = FlushJob {
            dir,
            disk: state.disk.clone(),
            in_use: Arc::clone(&state.in_use),
            flusher: Arc::clone(&state.flusher),
            wal_limits: self.wal_limits,
            bypass: self.tuning.bypass,
            tasks: std::mem::take(&mut state.tasks),
            jobs: 1,
        };
        state.gathering.note_job();
        self.watch.flush_started(self.holds.now, dir);
        self.spawn(Worker::Flusher(dir), Work::Flush(job));
    }

    fn queue_due_checkpoints(&mut self, dir: usize) {
        let state = &mut self.dirs[dir];
        if state.is_writing_starts && state.due.has_only_advanced_starts() && state.opens_after_checkpoint.is_empty() {
            return;
        }
        state.is_writing_starts |= !state.due.advanced_starts.is_empty();
        let due = std::mem::take(&mut state.due);
        // A later topic of the same name must not inherit any checkpoint entry of a deleted one.
        let opens = std::mem::take(&mut self.dirs[dir].opens_after_checkpoint);
        let has_deletions = !due.deleted.is_empty() || !opens.is_empty();
        let mut tasks = Vec::new();
        if due.log_starts || has_deletions || !due.advanced_starts.is_empty() {
            let starts = self.log_starts(dir);
            tasks.push(Task::LogStarts {
                reasons: self.start_reasons(dir, &starts),
                starts,
                advanced: due.advanced_starts,
            });
        }
        if due.recovery_points || has_deletions {
            let points = self.recovery_points(dir);
            for synced in due.first_syncs {
                let point = self.entry(synced.0).and_then(|entry| points.get(&checkpoint_key(&entry.name)));
                tasks.push(Task::FirstSync(FirstSync { synced, is_checkpointed: point > Some(&0) }));
            }
            tasks.push(Task::Checkpoint(RECOVERY_POINTS, points));
        }
        if due.cleaner_offsets || has_deletions {
            tasks.push(Task::Checkpoint(CLEANED, self.cleaner_offsets(dir)));
        }
        let state = &mut self.dirs[dir];
        let before = state.high_watermarks.len();
        for (topic, partition) in due.deleted.iter().filter_map(|name| parse_dir_name(name)) {
            state.high_watermarks.remove(&(topic.to_owned(), partition));
        }
        if state.high_watermarks.len() < before || !opens.is_empty() {
            tasks.push(Task::Checkpoint(HIGH_WATERMARKS, state.high_watermarks.clone()));
        }
        state.tasks.append(&mut tasks);
        state.tasks.extend(due.deleted.into_iter().map(Task::Release));
        state.tasks.extend(opens.into_iter().map(Task::Open));
    }

    pub(super) fn flushed(&mut self, now: Millis, mut result: FlushResult<D>) {
        let dir = result.dir;
        self.dirs[dir].is_writing_starts &= result.advanced_starts.is_empty();
        self.dirs[dir].log_checkpoints.awaits_recovery_points &= !result.has_recorded_recovery_points;
        let copy_round_us = result.wal.as_ref().and_then(|report| report.copy_round_us);
        self.dirs[dir].gathering.note_round(now, result.jobs, copy_round_us);
        self.watch_round(now, &mut result);
        if result.is_watch_only && !self.dirs[dir].online {
            return;
        }
        if !result.advanced_starts.is_empty() || !result.released.is_empty() {
            // Freeing the space may have taken a part of the reserve file.
            self.sample_space(dir);
        }
        let sync_error = result.failure.as_ref().map(storage_error);
        let checkpoint_error = result.failure.clone().or_else(|| result.checkpoint_failure.clone());
        for error in &result.deferred_errors {
            self.disk_failed(dir, error);
        }
        if let Some(written) = result.dir_epoch {
            self.dir_epoch_written(dir, written);
        }
        self.report_set_aside(dir, result.set_aside);
        for token in result.erased {
            let error = sync_error.clone().or_else(|| result.deferred_errors.first().map(storage_error));
            self.send_set_aside_event(SetAsideEvent::Erased { token, result: error.map_or(Ok(()), Err) });
        }
        if let Some(report) = result.wal {
            self.dirs[dir].wal.note_round(report);
        }
        if !result.synced.is_empty() {
            self.schedule_checkpoint(now);
        }
        // A full disk may have refused the checkpoint. The records are on disk all the same, and coordinators must go on.
        for FirstSync { synced: (log, generation, end), is_checkpointed } in result.first_syncs {
            if let Some(entry) = self.entry(log).filter(|entry| entry.generation == generation) {
                entry.is_checkpointed |= is_checkpointed && result.has_recorded_recovery_points;
            }
            self.out.inputs.push(Input::Synced { log, generation, result: sync_error.clone().map_or(Ok(end), Err) });
        }
        for (log, generation, end) in result.synced {
            if self.moves.is_promoting(log) {
                // A sync error is reported only once, and the promotion's job may have got it.
                self.run_or_hold(now, log, Held::Sync { generation });
                continue;
            }
            if let (None, Ok((_, open))) = (&sync_error, self.open_log(log, generation)) {
                open.synced(end);
            }
            let entry = self.entry(log).filter(|entry| entry.generation == generation);
            // A log that has moved away meanwhile was synced in its new directory.
            let has_left = entry.as_ref().is_some_and(|entry| entry.dir != dir);
            let result = if has_left { Ok(()) } else { sync_error.clone().map_or(Ok(()), Err) };
            if result.is_ok() && end > 0 && entry.as_ref().is_some_and(|entry| entry.needs_checkpoint()) && !has_left {
                let due = &mut self.dirs[dir].due;
                due.recovery_points = true;
                due.first_syncs.push((log, generation, end));
                continue;
            }
            let input = match entry.and_then(|entry| entry.unsynced_recovery.take()) {
                Some(opened) => {
                    self.awaiting_sync -= 1;
                    let result = result.and_then(|()| self.open_log(log, generation).map(|_| *opened));
                    Input::Opened { log, generation, result }
                }
                None => Input::Synced { log, generation, result: result.map(|()| end) },
            };
            let is_opened = matches!(input, Input::Opened { .. });
            self.out.inputs.push(input);
            if is_opened {
                self.request_checkpoint_if_due(log, generation);
            }
        }
        for (name, renamed) in result.renamed {
            self.renamed_for_deletion(dir, name, renamed);
        }
        let start_error = checkpoint_error.as_ref().map(storage_error);
        for &(log, generation, start) in &result.advanced_starts {
            if let (None, Some(entry)) = (&start_error, self.entry(log)) {
                entry.start = entry.start.max(Some(start));
            }
            self.out.inputs.push(Input::Trimmed {
                log,
                generation,
                result: start_error.clone().map_or(Ok(start), Err),
            });
        }
        match (result.failure, &result.checkpoint_failure) {
            // Unsynced data may be lost whatever the kind of error, even lack of space.
            (Some(error), _) => self.disk_failed(dir, &error.unsynced()),
            // A full disk may refuse the checkpoint files. Nothing was acknowledged, so nothing is lost.
            (None, Some(error)) => {
                self.dirs[dir].failed.log_starts = true;
                self.disk_failed(dir, error);
                if error.kind == DiskErrorKind::Full {
                    // Free the space of deleted segments at once, so that the retry can succeed.
                    self.sweep(now, Millis::MAX, Some(dir));
                    self.dirs[dir].failed.advanced_starts.extend(result.advanced_starts);
                    self.timers.retry_at.get_or_insert(now + RETRY_MS);
                }
            }
            (None, None) if !result.advanced_starts.is_empty() => self.sweep(now, now, None),
            (None, None) => {}
        }
        for name in result.released {
            if self.dirs[dir].online && result.checkpoint_failure.is_some() {
                // The checkpoints still mention the deleted log: after a crash a new log would inherit its entries.
                self.dirs[dir].failed.deleted.push(name);
                self.timers.retry_at.get_or_insert(now + RETRY_MS);
                continue;
            }
            if let Some(emptied) = self.emptied.remove(&name)
                && checkpoint_error.is_none()
            {
                let removal = DirRemoval::with_directory(self.dirs[dir].disk.clone(), emptied);
                self.spawn(Worker::Recovery(dir), Work::Remove(removal));
            }
            self.release_name(now, &name);
        }
        for log in result.truncations.into_iter().map(Box::new) {
            // Without the lowered recovery point, recovery after a crash would trust a half-truncated log.
            match &checkpoint_error {
                Some(error) => self.truncated(log, Err(error.clone())),
                None => self.spawn(Worker::Recovery(dir), Work::Truncate(log)),
            }
        }
        for mut job in result.opens {
            if checkpoint_error.is_none() {
                self.dirs[dir].stale.remove(&checkpoint_key(&job.request.name));
            }
            job.checkpoint_error.clone_from(&checkpoint_error);
            self.spawn(Worker::Recovery(dir), Work::Open(Box::new(job)));
        }
        for (log, id) in result.promotions {
            self.after_writes(now, log, Held::Promote { id, error: checkpoint_error.clone() });
        }
    }

    pub(super) fn schedule_checkpoint(&mut self, now: Millis) {
        self.timers.checkpoint_at.get_or_insert(now + self.timers.checkpoint_delay_ms);
    }

    pub(super) fn checkpoint_recovery_points(&mut self) {
        for dir in self.dirs.iter_mut().filter(|dir| dir.online) {
            dir.due.recovery_points = true;
            dir.tasks.push(Task::WriteAhead(Request::Checkpoint));
            dir.due.log_starts |= std::mem::take(&mut dir.failed.log_starts);
        }
    }

    pub(super) fn retry_checkpoints(&mut self) {
        for dir in 0..self.dirs.len() {
            let mut starts = std::mem::take(&mut self.dirs[dir].failed.advanced_starts);
            starts.retain(|(log, generation, _)| self.entry(*log).is_some_and(|entry| entry.generation == *generation));
            let state = &mut self.dirs[dir];
            state.due.advanced_starts.append(&mut starts);
            state.due.deleted.append(&mut state.failed.deleted);
        }
    }

    /// Replaces the high watermark checkpoints with exactly these offsets.
    pub(super) fn save_high_watermarks(&mut self, offsets: &[(LogId, Offset)]) {
        let mut by_dir = vec![Offsets::new(); self.dirs.len()];
        for (log, offset) in offsets {
            if let Some(entry) = self.entry(*log) {
                by_dir[entry.dir].insert(checkpoint_key(&entry.name), *offset);
            }
        }
        for (dir, offsets) in self.dirs.iter_mut().zip(by_dir) {
            if dir.online && dir.high_watermarks != offsets {
                dir.high_watermarks.clone_from(&offsets);
                dir.tasks.push(Task::Checkpoint(HIGH_WATERMARKS, offsets));
            }
        }
    }

    pub(super) fn log_starts(&self, dir: usize) -> Offsets {
        let start = |entry: &Entry<D>| match &entry.log {
            // An operator may put the missing partition directory back.
            Some(log) if entry.keeps_loss && log.end() == 0 => {
                self.dirs[dir].log_starts.get(&checkpoint_key(&entry.name)).copied()
            }
            log => log.as_ref().map(Log::start).or(entry.start),
        };
        let arriving = self.moves.future_log_starts(dir);
        self.offsets(dir, start)
            .chain(self.dirs[dir].of_unopened(&self.dirs[dir].log_starts))
            .chain(arriving)
            .collect_map()
    }

    fn recovery_points(&self, dir: usize) -> Offsets {
        let point = |entry: &Entry<D>| match &entry.log {
            Some(log) if Flaw::CheckpointBeforeSync.is_planted() => Some(log.end()),
            Some(log) => Some(entry.checkpointed_point(log.end(), log.recordable_recovery_point())),
            None => entry.recovery_point,
        };
        self.offsets(dir, point).chain(self.dirs[dir].of_unopened(&self.dirs[dir].recovery_points)).collect_map()
    }

    fn cleaner_offsets(&self, dir: usize) -> Offsets {
        let mut offsets = self.dirs[dir].cleaner_offsets.clone();
        offsets.extend(self.offsets(dir, |entry| entry.log.as_ref().map(Log::cleaned_to)));
        offsets
    }

    fn offsets(
        &self,
        dir: usize,
        offset: impl Fn(&Entry<D>) -> Option<Offset>,
    ) -> impl Iterator<Item = ((String, i32), Offset)> {
        // A log that is being promoted may be found in either directory after a crash.
        let entries = self.entries.iter().flatten().filter(move |entry| entry.dir == dir || entry.leaving == Some(dir));
        entries.filter_map(move |entry| offset(entry).map(|offset| (checkpoint_key(&entry.name), offset)))
    }
}
