//! How the manager passes work between its parts: an effect or a released operation to the part that runs it, and each
//! part's result to the parts that it concerns.

use super::checkpoint::{queue_due_checkpoints, report_advanced_starts, save_high_watermarks};
use super::compaction::EndedRound;
use super::context::cx;
use super::flush::{FlushResult, Task};
use super::in_flight::{Awaited, InFlightJob, Operation};
use super::job::{Job, Work, Worker};
use super::log_checkpoints::store_log_checkpoint;
use super::lookup::{Lookup, Snapshot};
use super::open::{self, OpenRequest};
use super::probe::Probe;
use super::reads::{FinishedLookup, parts};
use super::recover::OpenResult;
use super::retention::advance_log_start;
use super::roll::finish_roll;
use super::scrub::{FollowUp, ScrubJob};
use super::start_reasons::record_older_records;
use super::truncate::{TruncatedLog, finish_truncation, start_truncation};
use super::wal::BackgroundResult;
use super::write::write_side_files;
use super::{Pass, StorageManager, checkpoint_key, loss, reserve, set_aside, storage_error, sync};
use kq_base::event::StorageError;
use kq_base::types::{LogId, Millis};
use kq_log::{Disk, DiskError, DiskErrorKind, DiskResult, Truncation};
use kq_step::{Effect, SetAsideCommand};
use std::collections::VecDeque;

/// Effects.
impl<D: Disk> StorageManager<D> {
    pub(super) fn write_appends(&mut self, now: Millis, pass: &mut Pass<'_>) {
        self.in_flight.set_now(now);
        // The sort is stable, so the batches of one log stay in order.
        pass.appends.sort_by_key(|append| append.log);
        for batches in pass.appends.chunk_by_mut(|a, b| a.log == b.log && a.generation == b.generation) {
            let log = batches[0].log;
            self.appender.append(cx!(self), now, batches, &mut pass.buffers);
            if !self.options.uses_writers && self.in_flight.is_over_limit(self.watch.memory_limit()) {
                self.wait_for_jobs(now, log);
            }
        }
        pass.appends.clear();
    }

    /// Carries out an effect other than an append or a sync, in order with the job of its log.
    pub(super) fn change_or_queue<'a>(&mut self, now: Millis, effect: Effect<'a>) -> Option<Effect<'a>> {
        let (log, effect): (LogId, Effect<'static>) = match effect {
            Effect::Delete { log, removal } => {
                self.deletions.prepare(cx!(self), now, log, removal);
                if !(self.options.uses_writers && self.delete_after_promotion(log)) {
                    self.delete_at_once(now, log);
                }
                return None;
            }
            Effect::Trim { log, generation, trim } => (log, Effect::Trim { log, generation, trim }),
            Effect::SaveEpochs { log, generation, epochs } => (log, Effect::SaveEpochs { log, generation, epochs }),
            Effect::SaveProducers { log, generation, offset, bytes } => {
                (log, Effect::SaveProducers { log, generation, offset, bytes })
            }
            // These effects hand the log to another job, which must not meet a write or a half-created segment.
            Effect::Open { log, .. } | Effect::Truncate { log, .. } | Effect::Restart { log, .. }
                if !self.options.uses_writers =>
            {
                self.wait_for_jobs(now, log);
                return self.change_log(now, effect);
            }
            Effect::Open { log, generation, name, dir, config, replay, must_exist } => {
                (log, Effect::Open { log, generation, name, dir, config, replay, must_exist })
            }
            Effect::Truncate { log, generation, to, removal } => {
                (log, Effect::Truncate { log, generation, to, removal })
            }
            Effect::Restart { log, generation, start, seed, removal } => {
                (log, Effect::Restart { log, generation, start, seed, removal })
            }
            // A move may have the generation of an effect that is queued.
            Effect::CopyToFutureLog { log, generation, dir } if self.options.uses_writers => {
                (log, Effect::CopyToFutureLog { log, generation, dir })
            }
            Effect::PromoteFutureLog { log, generation } if self.options.uses_writers => {
                (log, Effect::PromoteFutureLog { log, generation })
            }
            _ => return self.change_log(now, effect),
        };
        if let Some(operation) = self.in_flight.admit(log, Operation::Effect(Box::new(effect))) {
            self.run(now, log, operation);
        }
        None
    }

    fn change_log<'a>(&mut self, now: Millis, effect: Effect<'a>) -> Option<Effect<'a>> {
        match effect {
            Effect::Open { log, generation, name, dir, config, replay, must_exist } => {
                self.open(
                    now,
                    OpenRequest { log, generation, name, dir, config, replay, must_exist, searched: Vec::new() },
                );
            }
            Effect::CopyToFutureLog { log, generation, dir } => self.moves.start(cx!(self), log, generation, dir),
            Effect::RelieveDir { dir } => self.moves.relieve_dir(cx!(self), now, dir),
            Effect::PromoteFutureLog { log, generation } => self.moves.promote_future_log(cx!(self), log, generation),
            Effect::Configure { log, config } => self.moves.configure_log(cx!(self), log, config),
            Effect::Trim { log, generation, trim } => advance_log_start(cx!(self), log, generation, trim),
            Effect::KeepLoss { log } => loss::keep_loss(cx!(self), log),
            Effect::ForgetLoss { log } => loss::forget_loss(cx!(self), log),
            Effect::StoreOlderRecordsFlag { log, are_kept } => record_older_records(cx!(self), log, are_kept),
            Effect::SaveDirEpoch { dir, epoch } => loss::save_dir_epoch(cx!(self), dir, epoch),
            Effect::SaveProducers { log, generation, offset, bytes } => {
                sync::save_producers(cx!(self), log, generation, offset, bytes);
            }
            Effect::SaveEpochs { log, generation, epochs } => {
                if let Ok((_, open)) = self.logs.open_log(&self.dirs, log, generation) {
                    open.epochs.save(epochs);
                }
            }
            Effect::Truncate { log, generation, to, removal } => {
                if start_truncation(cx!(self), now, log, generation, Truncation::From(to), None, removal) {
                    self.checkpoints.schedule(now);
                }
            }
            Effect::Restart { log, generation, start, seed, removal } => {
                let seed = seed.map(|seed| *seed);
                if start_truncation(cx!(self), now, log, generation, Truncation::All(start), seed, removal) {
                    self.checkpoints.schedule(now);
                }
            }
            Effect::SaveHighWatermarks { offsets } => save_high_watermarks(cx!(self), &offsets),
            other => return Some(other),
        }
        None
    }

    pub(super) fn on_set_aside_command(&mut self, now: Millis, command: SetAsideCommand) {
        let cx = cx!(self);
        match command {
            SetAsideCommand::Read { token, dir, folder, from } => set_aside::read_stray(cx, token, dir, folder, from),
            SetAsideCommand::Discard { dir, folder, removal } => {
                self.deletions.discard_stray(cx, now, dir, &folder, removal)
            }
            SetAsideCommand::Erase { token, topic } => set_aside::erase(cx, token, &topic),
        }
    }
}

/// The operations that have [waited](super::in_flight) for a log's job.
impl<D: Disk> StorageManager<D> {
    /// Job `id` has run. The event loop may have finished it already.
    pub(super) fn job_done(&mut self, now: Millis, log: LogId, id: u64) {
        self.watch.job_done(now, id);
        if self.in_flight.awaits(log, id) {
            self.finish_job(now, log);
        }
    }

    /// Blocks until the log has no job in flight.
    fn wait_for_jobs(&mut self, now: Millis, log: LogId) {
        while self.in_flight.contains(log) {
            self.finish_job(now, log);
        }
    }

    /// Applies the result of a log's job, and runs the operations queued behind it. Blocks unless the job has run.
    pub(super) fn finish_job(&mut self, now: Millis, log: LogId) {
        if let Some(name) = self.moves.take_postponed_deletion(log) {
            let waiting = self.deletions.release_name(&name);
            self.delete_at_once(now, log);
            return self.open_logs(now, waiting);
        }
        let InFlightJob { generation, job, mut queued, .. } = self.in_flight.end(log).expect("the log has a job");
        match job {
            Awaited::Write(write) => self.appender.commit_write(cx!(self), log, generation, write.into_result()),
            Awaited::Roll => finish_roll(cx!(self), now, log, generation, &mut queued),
            Awaited::Promotion => self.finish_promotion(now, log),
        }
        self.release(now, log, queued);
    }

    /// Lets the appends go on that have waited too long for the sync of a full segment.
    pub(super) fn postpone_slow_rolls(&mut self, now: Millis) {
        for (log, since) in self.in_flight.take_rolls_to_check(now) {
            let due = since + self.options.tuning.slow_ms;
            if due > now {
                self.in_flight.check_rolls_by(due);
            } else if self.logs.log_mut(log).is_some_and(|open| open.roller.postpone()) {
                self.release_without_roll(now, log);
            }
        }
    }

    /// Runs the operations queued behind a postponed roll, except the cleaning that would roll the log on the event
    /// loop.
    fn release_without_roll(&mut self, now: Millis, log: LogId) {
        let Some(InFlightJob { mut queued, .. }) = self.in_flight.end(log) else {
            return self.out.report_bug(log, "a postponed roll has no job");
        };
        queued.retain(|operation| !matches!(operation, Operation::Clean(_)));
        self.release(now, log, queued);
    }

    /// Runs operations in order, until one starts a job. The others are queued again.
    fn release(&mut self, now: Millis, log: LogId, mut queued: VecDeque<Operation>) {
        loop {
            if self.options.uses_writers && !self.in_flight.contains(log) {
                self.appender.start_write(cx!(self), now, log, &mut queued);
            }
            if self.in_flight.requeue(log, &mut queued) {
                return;
            }
            let Some(operation) = queued.pop_front() else { return };
            self.run(now, log, operation);
        }
    }

    fn run(&mut self, now: Millis, log: LogId, operation: Operation) {
        match operation {
            Operation::Appends(mut batches) => self.appender.resume(cx!(self), now, &mut batches),
            Operation::Sync { generation } => sync::sync(cx!(self), log, generation),
            Operation::SyncIfDirty { generation } => sync::sync_if_dirty(cx!(self), log, generation),
            Operation::Effect(effect) => _ = self.change_log(now, *effect),
            Operation::Retain(request) => self.cleaner.roll_and_clean(cx!(self), &self.moves, now, log, request),
            Operation::Clean(request) => self.cleaner.clean(cx!(self), &self.moves, now, log, request),
            Operation::Snapshot { generation, offset, bytes } => {
                sync::queue_snapshot(cx!(self), log, generation, offset, bytes)
            }
            Operation::StoreCheckpoint => store_log_checkpoint(cx!(self), log),
            Operation::Swap { generation, result } => {
                let ended = self.cleaner.install(cx!(self), log, generation, *result);
                self.after_compaction(now, ended);
            }
            Operation::Promote { id, error } => self.future_log_checkpointed(now, log, id, error),
        }
    }
}

/// Opening, truncating, moving and deleting a log.
impl<D: Disk> StorageManager<D> {
    fn open(&mut self, now: Millis, request: OpenRequest) {
        if let Some(request) = self.deletions.admit(request) {
            self.opener.open(cx!(self), now, request);
        }
    }

    /// Opens the logs that have waited for the name of a deleted one.
    pub(super) fn open_logs(&mut self, now: Millis, waiting: Vec<OpenRequest>) {
        for request in waiting {
            self.open(now, request);
        }
    }

    pub(super) fn found_foreign(&mut self, now: Millis, dir: usize, request: OpenRequest) {
        let name = request.name.dir_name();
        if self.deletions.is_deleting(&name) {
            // The log was deleted while the job ran, and has no files.
            let waiting = self.deletions.release_name(&name);
            return self.open_logs(now, waiting);
        }
        let next = open::found_foreign(cx!(self), dir, request);
        if let Some(request) = next {
            self.open(now, request);
        }
    }

    /// A job has opened, truncated or promoted a log.
    pub(super) fn opened(&mut self, mut done: OpenResult<D>) {
        let log = done.log;
        let cx = cx!(self);
        self.moves.opened(log);
        open::clean_up_after_open(cx, &mut done);
        if self.deletions.is_deleting(&done.name.dir_name()) {
            return self.deletions.delete_after_job(cx, done);
        }
        if open::finish_open(cx, done) {
            self.scrubber.watch_damage(cx, log);
        }
        self.moves.start_deferred(cx, log);
    }

    pub(super) fn truncated(&mut self, log: Box<TruncatedLog<D>>, outcome: DiskResult<()>) {
        let cx = cx!(self);
        if let Some((dir, name)) = finish_truncation(cx, &self.deletions, log, outcome) {
            self.deletions.discard(cx, dir, name);
        }
    }

    /// The flusher has written checkpoint `id` of a future log, or has failed to.
    fn future_log_checkpointed(&mut self, now: Millis, log: LogId, id: u64, error: Option<DiskError>) {
        // The move may have been cancelled, or a later checkpoint may have replaced this one.
        let Some((generation, dir, start)) = self.moves.checkpointed(log, id) else { return };
        let offline = || DiskError { kind: DiskErrorKind::Io, what: self.dirs[dir].offline_error().message };
        let error = if error.is_none() && !self.dirs[dir].is_online() { Some(offline()) } else { error };
        // The job must not meet a half-created segment. With writers, this call was queued until the log had no job.
        self.wait_for_jobs(now, log);
        match self.logs.open_log(&self.dirs, log, generation).map(|(_, open)| open.start()) {
            Ok(current) if current == start || error.is_some() => {
                self.moves.start_promotion(cx!(self), now, log, error)
            }
            Ok(_) => self.moves.checkpoint_future_log(cx!(self), log),
            // The log was truncated or reopened meanwhile, so the copy is stale.
            Err(_) => {
                let current = self.logs.get(log).map_or(generation, |entry| entry.generation());
                self.moves.start(cx!(self), log, current, dir);
            }
        }
    }

    /// Reopens a log after its promotion, if it has one. The caller runs the queued operations afterwards.
    fn finish_promotion(&mut self, now: Millis, log: LogId) {
        let Some(done) = self.moves.finish_promotion(log) else { return };
        self.opened(done);
        self.reads.promotion_done(cx!(self), parts!(self), now, log);
    }

    /// Postpones the deletion of a log until its promotion is done, and returns false if it has none. A new log of the
    /// same name waits from now on.
    fn delete_after_promotion(&mut self, log: LogId) -> bool {
        let Some(name) = self.moves.postpone_deletion(cx!(self), log) else { return false };
        self.deletions.reserve_name(name);
        true
    }

    /// Deletes a log without waiting for its write or roll, which the flusher does before it renames the directory. The
    /// queued operations fail.
    fn delete_at_once(&mut self, now: Millis, log: LogId) {
        let mut queued = VecDeque::new();
        if let Some(pending) = self.in_flight.end(log) {
            queued = pending.queued;
            if let (Awaited::Write(write), Some(dir)) = (pending.job, self.logs.dir_of(log)) {
                self.dirs[dir].tasks.push(Task::CancelWrite(write));
            }
        }
        // A queued `Open` would create the log again.
        queued.retain(
            |operation| !matches!(operation, Operation::Effect(effect) if matches!(**effect, Effect::Open { .. })),
        );
        self.finish_promotion(now, log);
        self.moves.abandon_future_log(cx!(self), log);
        self.deletions.delete(cx!(self), log);
        self.release(now, log, queued);
    }
}

/// Rounds of group commit.
impl<D: Disk> StorageManager<D> {
    /// Starts a flush job for each directory that has tasks or due checkpoints.
    pub(super) fn start_flushes(&mut self) {
        (0..self.dirs.len()).for_each(|dir| self.start_due_flush(dir));
    }

    pub(super) fn start_due_flush(&mut self, dir: usize) {
        queue_due_checkpoints(cx!(self), &self.moves, dir);
        if !self.dirs[dir].tasks.is_empty() {
            self.start_flush(dir);
        }
    }

    pub(super) fn start_flush(&mut self, dir: usize) {
        let job = self.dirs[dir].start_round(dir, &self.options);
        self.watch.flush_started(self.in_flight.now(), dir);
        self.out.jobs.push(Job { worker: Worker::Flusher(dir), work: Work::Flush(job) });
    }

    pub(super) fn flushed(&mut self, now: Millis, mut result: FlushResult<D>) {
        let dir = result.dir;
        self.dirs[dir].round_done(now, &result);
        self.watch.round_done(cx!(self), now, &result);
        if let Some(probe) = result.probe.take() {
            self.probed(now, dir, probe);
        }
        if result.is_watch_only && !self.dirs[dir].is_online() {
            return;
        }

        let cx = cx!(self);
        if !result.advanced_starts.is_empty() || !result.released.is_empty() {
            // Freeing the space may have taken a part of the reserve file.
            reserve::sample_space(cx, dir);
        }
        for error in &result.deferred_errors {
            cx.disk_failed(dir, error);
        }
        if let Some(written) = result.dir_epoch.take() {
            loss::dir_epoch_written(cx, dir, written);
        }
        set_aside::round_done(cx, &mut result);
        if let Some(report) = result.wal.take() {
            cx.dirs[dir].wal.note_round(report);
        }
        if !result.synced.is_empty() {
            self.checkpoints.schedule(now);
        }
        sync::report_syncs(cx, &self.moves, &mut result);
        for (name, renamed) in std::mem::take(&mut result.renamed) {
            self.deletions.renamed(cx, dir, name, renamed);
        }
        self.checkpoints_written(now, result);
    }

    /// Continues the work that has waited for a round's checkpoints, which may have failed.
    fn checkpoints_written(&mut self, now: Millis, result: FlushResult<D>) {
        let dir = result.dir;
        let checkpoint_error = result.failure.clone().or_else(|| result.checkpoint_failure.clone());
        let cx = cx!(self);
        report_advanced_starts(cx, &result.advanced_starts, checkpoint_error.as_ref());
        match (result.failure, &result.checkpoint_failure) {
            // Unsynced data may be lost whatever the kind of error, even lack of space.
            (Some(error), _) => cx.disk_failed(dir, &error.unsynced()),
            // A full disk may refuse the checkpoint files. Nothing was acknowledged, so nothing is lost.
            (None, Some(error)) => {
                self.checkpoints.write_failed(cx, now, dir, error, result.advanced_starts);
                if error.kind == DiskErrorKind::Full {
                    // Free the space of deleted segments at once, so that the retry can succeed.
                    self.sweeper.free_space(cx, now, dir);
                }
            }
            (None, None) if !result.advanced_starts.is_empty() => self.sweeper.sweep_all_dirs(cx, now),
            (None, None) => {}
        }
        for name in result.released {
            if self.dirs[dir].is_online() && result.checkpoint_failure.is_some() {
                self.checkpoints.retry_deletion(cx!(self), now, dir, name);
            } else {
                let waiting = self.deletions.finish(cx!(self), dir, &name, checkpoint_error.is_none());
                self.open_logs(now, waiting);
            }
        }
        for log in result.truncations.into_iter().map(Box::new) {
            // Without the lowered recovery point, recovery after a crash would trust a half-truncated log.
            match &checkpoint_error {
                Some(error) => self.truncated(log, Err(error.clone())),
                None => self.out.jobs.push(Job { worker: Worker::Recovery(dir), work: Work::Truncate(log) }),
            }
        }
        for mut job in result.opens {
            if checkpoint_error.is_none() {
                self.dirs[dir].checkpoints.on_stale_entries_removed(&checkpoint_key(&job.request.name));
            }
            job.checkpoint_error.clone_from(&checkpoint_error);
            self.out.jobs.push(Job { worker: Worker::Recovery(dir), work: Work::Open(Box::new(job)) });
        }
        for (log, id) in result.promotions {
            let cx = cx!(self);
            let promote = Operation::Promote { id, error: checkpoint_error.clone() };
            if let Some(operation) = cx.admit_after_writes(log, promote) {
                self.run(now, log, operation);
            }
        }
    }

    /// A probe is also the occasion for the directory's other periodic work.
    fn probed(&mut self, now: Millis, dir: usize, probe: Probe) {
        let cx = cx!(self);
        let space = probe.unprivileged_space();
        self.watch.probe_done(cx, now, dir, probe);
        if reserve::space_probed(cx, now, dir, space) {
            self.sweeper.sweep_all_dirs(cx, now);
        }
        loss::write_due_dir_epoch(cx, dir);
        if cx.dirs[dir].strays.has_any() {
            set_aside::list_strays(cx, dir);
        }
        cx.report_dir_health(dir);
    }

    /// Starts the write-ahead logs' background jobs that are due.
    pub(super) fn run_write_ahead_jobs(&mut self, now: Millis) {
        for (index, dir) in self.dirs.iter_mut().enumerate().filter(|(_, dir)| dir.is_online()) {
            if let Some(job) = dir.wal.next_job(now, index, &dir.disk) {
                self.out.jobs.push(Job { worker: Worker::Recovery(index), work: Work::WriteAhead(job) });
            }
        }
    }

    pub(super) fn write_ahead_job_done(&mut self, now: Millis, done: BackgroundResult<D>) {
        let dir = done.dir();
        let cx = cx!(self);
        match cx.dirs[dir].wal.job_done(now, done) {
            Ok(requests) => cx.dirs[dir].tasks.extend(requests.into_iter().map(Task::WriteAhead)),
            Err(error) => cx.disk_failed(dir, &error),
        }
    }
}

/// Compaction, lookups and scrubs.
impl<D: Disk> StorageManager<D> {
    pub(super) fn run_cleaner(&mut self, now: Millis) {
        for (log, outcome) in self.cleaner.swap_outcomes() {
            let Some(swap) = self.cleaner.end_swap(cx!(self), log, outcome) else { continue };
            self.reads.swap_done(cx!(self), parts!(self), log);
            let ended = self.cleaner.continue_after_swap(cx!(self), swap);
            self.after_compaction(now, ended);
        }
        self.cleaner.run(cx!(self), &self.moves, now);
    }

    /// Starts the work that has waited for a round of compaction, if one has ended.
    pub(super) fn after_compaction(&mut self, now: Millis, ended: Option<EndedRound>) {
        let Some(round) = ended else { return };
        self.moves.start_deferred(cx!(self), round.log);
        self.cleaner.continue_after_round(cx!(self), &self.moves, now, round);
    }

    pub(super) fn looked_up(&mut self, now: Millis, lookup: Lookup<D>) {
        let Some(lookup) = self.reads.admit(&self.cleaner, lookup) else { return };
        let unverified = lookup.unverified_reads(&self.logs);
        let mut adopted = Ok(());
        for snapshot in lookup.snapshots() {
            adopted = self.adopt(snapshot);
        }

        if let Lookup::Aborts { lookups, .. } = &lookup {
            for done in lookups {
                self.scrubber.check_txn_index(cx!(self), done.search.log);
            }
        }

        let done = FinishedLookup { lookup, unverified, adopted };
        let check = self.reads.lookup_done(cx!(self), parts!(self), now, done);
        if let Some((log, request)) = check {
            self.cleaner.check(cx!(self), &self.moves, now, log, request);
        }
    }

    /// Keeps the indexes that a lookup has loaded or rebuilt, and reports the damage that it has found.
    fn adopt(&mut self, snapshot: &Snapshot<D>) -> Result<(), StorageError> {
        let cx = cx!(self);
        let damage = snapshot.adopt(cx)?;
        self.scrubber.report_damage(cx, snapshot.id, &damage);
        write_side_files(cx, snapshot.id).map_err(|error| {
            cx.disk_failed(snapshot.dir, &error);
            storage_error(&error)
        })
    }

    pub(super) fn scrub_job_done(&mut self, now: Millis, job: ScrubJob<D>) {
        let cx = cx!(self);
        match self.scrubber.job_done(cx, now, job) {
            Some(FollowUp::WriteSideFiles { log, dir }) => {
                if let Err(error) = write_side_files(cx, log) {
                    cx.disk_failed(dir, &error);
                }
            }
            Some(FollowUp::ReadFailed { dir, error }) => self.read_failed(&self.dirs[dir].path.clone(), &error),
            None => {}
        }
    }
}
