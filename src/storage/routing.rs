//! Connects the scrubber, the moves and the write-ahead logs with the manager's other work.

use super::StorageManager;
use super::context::cx;
use super::flush::Task;
use super::job::{Job, Work, Worker};
use super::moves::Promoted;
use super::scrub::{FollowUp, ScrubJob};
use super::wal::BackgroundResult;
use crate::log::{Disk, DiskError, DiskErrorKind};
use crate::types::{LogId, Millis};

impl<D: Disk> StorageManager<D> {
    /// Enables background scrubs. `seed` decides the order of the logs, which should differ between replicas.
    pub(crate) fn use_scrubber(&mut self, seed: u64) {
        self.scrubber.start(cx!(self), seed);
    }

    pub(super) fn run_scrubber(&mut self, now: Millis) {
        self.scrubber.run(cx!(self), now, &self.moves);
    }

    pub(super) fn scrub_job_done(&mut self, now: Millis, job: ScrubJob<D>) {
        match self.scrubber.job_done(cx!(self), now, job) {
            Some(FollowUp::WriteSideFiles { log, dir }) => {
                if let Err(error) = self.write_side_files(log) {
                    self.disk_failed(dir, &error);
                }
            }
            Some(FollowUp::ReadFailed { dir, error }) => self.read_failed(&self.dirs[dir].path.clone(), &error),
            None => {}
        }
    }

    /// Starts the write-ahead logs' background jobs that are due.
    pub(super) fn run_write_ahead_jobs(&mut self, now: Millis) {
        for (index, dir) in self.dirs.iter_mut().enumerate().filter(|(_, dir)| dir.online) {
            if let Some(job) = dir.wal.next_job(now, index, &dir.disk) {
                self.out.jobs.push(Job { worker: Worker::Recovery(index), work: Work::WriteAhead(job) });
            }
        }
    }

    pub(super) fn write_ahead_job_done(&mut self, now: Millis, done: BackgroundResult<D>) {
        let dir = done.dir();
        match self.dirs[dir].wal.job_done(now, done) {
            Ok(requests) => self.dirs[dir].tasks.extend(requests.into_iter().map(Task::WriteAhead)),
            Err(error) => self.disk_failed(dir, &error),
        }
    }

    /// The flusher has written checkpoint `id` of a future log, or has failed to.
    pub(super) fn future_log_checkpointed(&mut self, now: Millis, log: LogId, id: u64, error: Option<DiskError>) {
        // The move may have been cancelled, or a later checkpoint may have replaced this one.
        let Some((generation, dir, start)) = self.moves.checkpointed(log, id) else { return };
        let offline = || DiskError { kind: DiskErrorKind::Io, what: self.dirs[dir].offline_error().message };
        let error = if error.is_none() && !self.dirs[dir].online { Some(offline()) } else { error };
        // The job must not meet a half-created segment. With writers, this call was held until the log had no job.
        self.wait_for_jobs(now, log);
        match self.open_log(log, generation).map(|(_, open)| open.start()) {
            Ok(current) if current == start || error.is_some() => {
                self.moves.start_promotion(cx!(self), now, log, error)
            }
            Ok(_) => self.moves.checkpoint_future_log(cx!(self), log),
            // The log was truncated or reopened meanwhile, so the copy is stale.
            Err(_) => {
                let current = self.entry(log).map_or(generation, |entry| entry.generation);
                self.moves.start(cx!(self), log, current, dir);
            }
        }
    }

    /// Postpones the deletion of a log until its promotion is done, and returns false if it has none. A new log of the
    /// same name waits from now on.
    pub(super) fn delete_after_promotion(&mut self, log: LogId) -> bool {
        let Some(name) = self.moves.postpone_deletion(cx!(self), log) else { return false };
        self.deleting.entry(name).or_default();
        true
    }

    /// Reopens a log after its promotion, if it has one. The caller runs the held operations afterwards.
    pub(super) fn finish_promotion(&mut self, now: Millis, log: LogId) {
        let Some(Promoted { done, queries }) = self.moves.finish_promotion(log) else { return };
        self.opened(done);
        for (token, query) in queries {
            self.resume_query(now, token, query);
        }
    }
}
