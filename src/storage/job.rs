//! Storage work that may block, as values that a driver runs on the worker that each one names.

use super::compaction::{CompactJob, CompactResult};
use super::delete::{DirRemoval, DiscardJob};
use super::flush::{FlushJob, FlushResult};
use super::lookup::Lookup;
use super::moves::{CopyJob, FutureLog, PromoteJob};
use super::open::OpenRequest;
use super::read_job::ReadJob;
use super::reads;
use super::recover::{OpenJob, OpenResult};
use super::reserve::{SpaceJob, SpaceSample};
use super::scrub::ScrubJob;
use super::set_aside::{SetAsideJob, SetAsideResult};
use super::truncate::TruncatedLog;
use super::wal::{BackgroundJob, BackgroundResult};
use super::write::WriteJob;
use kq_base::event::{QueryResult, StorageError};
use kq_base::record::inspect::LogValidator;
use kq_base::record::job::{RecordJob, RecordJobResult};
use kq_base::types::{FileRange, LogId};
use kq_log::{CheckpointWrite, Disk, DiskResult, PendingRoll, Transfer};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The queue that a job belongs to. The numbers are log directory indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Worker {
    /// Group commit. Jobs run one at a time and in order, and queued ones are combined with [`Job::merge`].
    Flusher(usize),
    /// Creates the files of new segments. Appends wait for it, so it shares no thread with syncs or recovery.
    Roller(usize),
    /// Opens, recovers, truncates and deletes logs, and checkpoints them and the write-ahead log, on
    /// `num.recovery.threads.per.data.dir` threads.
    Recovery(usize),
    /// Copies logs into the directory, one at a time so that the first ones finish early.
    Mover(usize),
    /// Runs the steps of compaction, on `log.cleaner.threads` threads.
    Cleaner,
    /// Reads records and indexes that may not be cached, in any order.
    Reader,
    /// Looks up offsets by time, one at a time, because each lookup may decompress a large batch. Also scrubs.
    TimeLookup(usize),
    /// Validates compressed batches, in any order.
    Validator,
}

impl Worker {
    /// Whether this worker's jobs must have run before [`StorageManager::close`](super::StorageManager::close).
    pub fn blocks_shutdown(self) -> bool {
        matches!(self, Worker::Flusher(_) | Worker::Recovery(_))
    }
}

/// A piece of blocking work.
pub struct Job<D: Disk> {
    pub(super) worker: Worker,
    pub(super) work: Work<D>,
}

/// What a driver needs to know to schedule a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WriteInfo {
    /// The index of the log directory.
    pub dir: usize,
    pub log: LogId,
    /// The size of the batches.
    pub bytes: usize,
}

/// Work for a [`SharedJob`].
pub(crate) trait Blocking {
    type Output;

    fn run(self) -> Self::Output;
}

/// A job that runs once: on its worker, or on the event loop if that needs the result first. `StorageManager` keeps the
/// result, so a driver may drop the completion at shutdown.
pub(crate) struct SharedJob<J: Blocking>(Arc<Mutex<JobState<J>>>);

struct JobState<J: Blocking> {
    job: Option<J>,
    result: Option<J::Output>,
}

impl<J: Blocking> Clone for SharedJob<J> {
    fn clone(&self) -> Self {
        SharedJob(Arc::clone(&self.0))
    }
}

impl<J: Blocking> SharedJob<J> {
    pub(crate) fn new(job: J) -> Self {
        SharedJob(Arc::new(Mutex::new(JobState { job: Some(job), result: None })))
    }

    /// Does the work, or waits for the thread that is doing it.
    pub(crate) fn run(&self) {
        let mut state = self.lock();
        if let Some(job) = state.job.take() {
            state.result = Some(job.run());
        }
    }

    /// Drops the work, or waits for the thread that is doing it.
    pub(crate) fn cancel(&self) {
        self.lock().job = None;
    }

    /// Changes the work unless it has begun. Does not block.
    pub(crate) fn if_queued(&self, change: impl FnOnce(&mut J)) {
        if let Ok(mut state) = self.0.try_lock()
            && let Some(job) = &mut state.job
        {
            change(job);
        }
    }

    pub(crate) fn into_result(self) -> J::Output {
        self.run();
        let result = self.lock().result.take();
        result.expect("a job has one result")
    }

    fn lock(&self) -> MutexGuard<'_, JobState<J>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(crate) enum Work<D: Disk> {
    Write { info: WriteInfo, id: u64, job: SharedJob<WriteJob<D>> },
    Flush(FlushJob<D>),
    WriteAhead(Box<BackgroundJob<D>>),
    Roll { log: LogId, id: u64, files: PendingRoll<D> },
    Open(Box<OpenJob<D>>),
    Truncate(Box<TruncatedLog<D>>),
    Reload(Box<TruncatedLog<D>>),
    StoreCheckpoint { dir: usize, log: LogId, write: CheckpointWrite },
    Copy(Box<CopyJob<D>>),
    Space(SpaceJob<D>),
    Promote { log: LogId, id: u64, job: SharedJob<PromoteJob<D>> },
    AbandonCopy(Box<Transfer<D>>),
    Compact(Box<CompactJob<D>>),
    Discard(DiscardJob<D>),
    Remove(DirRemoval<D>),
    SetAside(Box<SetAsideJob<D>>),
    Read(ReadJob<D>),
    Scrub(Box<ScrubJob<D>>),
    Lookup(Box<Lookup<D>>),
    Validate { token: u64, inspection: LogValidator },
    Process { token: u64, job: Box<RecordJob> },
}

/// The result of a job, for [`StorageManager::complete`](super::StorageManager::complete).
pub struct JobResult<D: Disk>(pub(super) Outcome<D>);

pub(crate) enum Outcome<D: Disk> {
    Opened(Box<OpenResult<D>>),
    /// The directory with the log's name belongs to another topic, and the log has not been created.
    Foreign {
        dir: usize,
        request: OpenRequest,
    },
    Flushed(Box<FlushResult<D>>),
    WriteAhead(Box<BackgroundResult<D>>),
    Written {
        dir: usize,
        log: LogId,
        id: u64,
    },
    /// The job of a roll or a promotion has run.
    Rolled {
        log: LogId,
        id: u64,
    },
    Truncated(Box<TruncatedLog<D>>, DiskResult<()>),
    CheckpointStored {
        dir: usize,
        log: LogId,
        result: DiskResult<()>,
    },
    Copied(Box<FutureLog<D>>),
    CopyPaused(Box<CopyJob<D>>),
    Space(SpaceSample),
    Compacted(Box<CompactResult<D>>),
    Scrubbed(Box<ScrubJob<D>>),
    Discarded {
        dir: usize,
        name: String,
        renamed: DiskResult<Option<String>>,
        /// The log was set aside.
        warning: Option<String>,
    },
    Processed {
        token: u64,
        result: Box<RecordJobResult>,
    },
    Answer {
        token: u64,
        answer: QueryResult,
    },
    Read {
        token: u64,
        range: FileRange,
        result: Result<Vec<u8>, StorageError>,
    },
    LookedUp(Box<Lookup<D>>),
    SetAside(Box<SetAsideResult>),
    Warnings(Vec<String>),
}

impl<D: Disk> Job<D> {
    pub fn worker(&self) -> Worker {
        self.worker
    }

    /// Describes the job if it is a write. These exist only after
    /// [`StorageManager::use_writers`](super::StorageManager::use_writers), and may run in any order, because a log has one at
    /// a time. A write names the [`Worker::Roller`] of its directory, but should get a thread that does nothing else.
    pub fn as_write(&self) -> Option<WriteInfo> {
        match &self.work {
            Work::Write { info, .. } => Some(*info),
            _ => None,
        }
    }

    /// The directory of a [`Worker::Reader`] job that reads only one. Threads for each keep a hung disk from taking all.
    pub fn read_dir(&self) -> Option<usize> {
        match &self.work {
            Work::Read(job) => job.dir,
            Work::Lookup(lookup) => lookup.dir(),
            _ => None,
        }
    }

    /// Adds a later job of the same [`Worker::Flusher`], so that one round of syncs serves both.
    ///
    /// # Panics
    /// If the jobs do not belong to the same flusher.
    #[must_use]
    pub fn merge(mut self, later: Job<D>) -> Job<D> {
        match (&mut self.work, later.work) {
            (Work::Flush(first), Work::Flush(second)) if self.worker == later.worker => first.merge(second),
            _ => panic!("only jobs of one flusher can be merged"),
        }
        self
    }

    /// Does the work. May block.
    pub fn run(self) -> JobResult<D> {
        JobResult(match self.work {
            Work::Write { info, id, job } => {
                job.run();
                Outcome::Written { dir: info.dir, log: info.log, id }
            }
            Work::Flush(job) => Outcome::Flushed(Box::new(job.run())),
            Work::WriteAhead(job) => Outcome::WriteAhead(Box::new(job.run())),
            Work::Roll { log, id, files } => {
                // The log keeps the result.
                let _ = files.run();
                Outcome::Rolled { log, id }
            }
            Work::Open(job) => job.run(),
            Work::StoreCheckpoint { dir, log, write } => Outcome::CheckpointStored { dir, log, result: write.run() },
            Work::Truncate(mut log) => {
                let result = log.truncate();
                Outcome::Truncated(log, result)
            }
            Work::Reload(log) => Outcome::Opened(Box::new(log.reload())),
            Work::Copy(job) => job.run(),
            Work::Space(job) => Outcome::Space(job.run()),
            Work::Promote { log, id, job } => {
                job.run();
                Outcome::Rolled { log, id }
            }
            Work::AbandonCopy(copy) => {
                // The next startup removes whatever is left.
                let _ = copy.abandon();
                Outcome::Warnings(Vec::new())
            }
            Work::Compact(job) => job.run(),
            Work::Discard(job) => job.run(),
            Work::Remove(removal) => Outcome::Warnings(removal.run()),
            Work::SetAside(job) => Outcome::SetAside(Box::new(job.run())),
            Work::Read(job) => job.run(),
            Work::Scrub(job) => job.run(),
            Work::Lookup(lookup) => lookup.run(),
            Work::Process { token, job } => Outcome::Processed { token, result: Box::new(job.run()) },
            Work::Validate { token, inspection } => Outcome::Answer { token, answer: reads::validate(inspection) },
        })
    }
}

impl<D: Disk> JobResult<D> {
    /// Whether the job has loaded the records of a fetch. Completing it locates file ranges, so no other job may
    /// complete until the node's response has taken them.
    pub fn is_cold_fetch(&self) -> bool {
        matches!(&self.0, Outcome::LookedUp(lookup) if matches!(**lookup, Lookup::Locate { .. } | Lookup::Ahead { .. }))
    }

    /// The result is empty unless the job was a round of group commit.
    pub fn round_size(&self) -> kq_flow::RoundSize {
        let Outcome::Flushed(result) = &self.0 else { return Default::default() };
        let written_logs = result.wal.as_ref().map_or(0, |wal| wal.logs);
        kq_flow::RoundSize { synced_logs: result.synced.len(), written_logs }
    }

    /// For a round of group commit: the directory index and the duration in microseconds.
    pub fn flush_duration(&self) -> Option<(usize, u64)> {
        match &self.0 {
            Outcome::Flushed(result) if !result.is_watch_only => Some((result.dir, result.elapsed_us)),
            _ => None,
        }
    }
}
