//! Group commit: one round makes everything that waits in a log directory durable.
//!
//! A round runs the logs' deferred file operations, writes small appends to the [write-ahead log](super::wal), syncs
//! other data, renames deleted logs and writes checkpoints, in that order.
//!
//! After a failed sync every later round fails too: Linux reports the error once and then treats
//! the lost pages as clean.

mod round;

use super::dir::FirstWrite;
use super::job::SharedJob;
use super::probe::Probe;
use super::recover::OpenJob;
use super::truncate::TruncatedLog;
use super::wal::{BackgroundWaits, Limits, Request, RoundReport, WriteAheadLog};
use super::write::WriteJob;
use kq_base::types::{LogId, Offset};
use kq_log::checkpoint::Offsets;
use kq_log::start_reasons::StartReasons;
use kq_log::{DeferredIo, DirEpoch, DirtyFiles, Disk, DiskError, DiskResult, Log, TailAppend, UnsyncedTail, WholeLog};
use round::FlushRound;
use std::sync::{Arc, Mutex, PoisonError};

/// A log, its generation, and an offset in it.
pub(crate) type LogOffset = (LogId, u32, Offset);

/// A sync that has waited for a checkpoint.
pub(crate) struct FirstSync {
    pub synced: LogOffset,
    /// That checkpoint shows that the log has records.
    pub is_checkpointed: bool,
}

pub(crate) enum Task<D: Disk> {
    /// Reports a sync after the recovery points that precede this task.
    FirstSync(FirstSync),
    Sync {
        log: LogId,
        generation: u32,
        dirty: DirtyFiles<D>,
        tail: Option<Arc<UnsyncedTail<D::File>>>,
        /// What the active segment has gained since its last sync, if that is known.
        bytes: u64,
    },
    /// Like [`Task::Sync`], through the write-ahead log if it has space.
    Append {
        log: LogId,
        generation: u32,
        append: TailAppend<D::File>,
    },
    /// Keep the write-ahead log from replaying the earlier appends of the log with this name.
    CancelAppends(String),
    WriteAhead(Request<D::File>),
    /// Write or remove files in a log's directory, and sync the change.
    Deferred(DeferredIo<D>),
    /// Allocate space for a file, if possible.
    Reserve {
        path: String,
        bytes: u64,
    },
    /// Record that the metadata log in this directory is on disk up to an offset, once it is.
    RecordSynced(String, Offset),
    /// Overwrite the write-ahead log, and report that with this token.
    Erase(u64),
    /// Sync every log, because the recovered logs have too many files to keep open.
    SyncEverything,
    /// Replace the log start checkpoint, and report the starts in `advanced` as durable.
    LogStarts {
        starts: Offsets,
        reasons: StartReasons,
        advanced: Vec<LogOffset>,
    },
    DirEpoch(DirEpoch),
    /// Replace another checkpoint file.
    Checkpoint(&'static str, Offsets),
    /// Report that the checkpoints no longer mention the deleted log of this name.
    Release(String),
    /// Drop the write of a deleted log, or wait for it. Run later, it could create files in a new log of the same name.
    CancelWrite(SharedJob<WriteJob<D>>),
    /// Rename a deleted log's directory. The flusher does it so that no sync of the log is in progress.
    Delete(Box<Log<D>>, Option<WholeLog>),
    /// Hand a log back for its truncation once the checkpoints of this round are written.
    Truncate(Box<TruncatedLog<D>>),
    /// Report that the checkpoints of this round are written, which a future log waits for.
    Promote {
        log: LogId,
        id: u64,
    },
    /// Hand a log that is about to be created back once they are.
    Open(Box<OpenJob<D>>),
    /// End the round with a [`Probe`].
    Probe,
    /// The I/O of [`LogDir::distrust_cache`](super::LogDir::distrust_cache).
    DistrustCache,
}

impl<D: Disk> Task<D> {
    fn frees_space(&self) -> bool {
        match self {
            Task::LogStarts { advanced, .. } => !advanced.is_empty(),
            _ => matches!(self, Task::Delete(..)),
        }
    }
}

/// The state that a directory's flusher keeps between rounds.
pub(crate) struct Flusher<D: Disk> {
    wal: WriteAheadLog<D::File>,
    failure: Option<DiskError>,
    /// As last written.
    start_reasons: Option<StartReasons>,
}

impl<D: Disk> Flusher<D> {
    pub(crate) fn new() -> Self {
        Flusher { wal: WriteAheadLog::default(), failure: None, start_reasons: None }
    }

    /// Empties and removes the write-ahead log, after the last round.
    pub(crate) fn close(flusher: &Mutex<Self>, disk: &D) -> DiskResult<()> {
        flusher.lock().unwrap_or_else(PoisonError::into_inner).wal.close(disk)
    }

    pub(crate) fn check_invariants(flusher: &Mutex<Self>) {
        let flusher = flusher.lock().unwrap_or_else(PoisonError::into_inner);
        // A failed round stops half-way, and is the last.
        if flusher.failure.is_none() {
            flusher.wal.check_invariants();
        }
    }

    /// The error of the first round that failed. Waits for a round in progress.
    pub(crate) fn failure(flusher: &Mutex<Flusher<D>>) -> Option<DiskError> {
        flusher.lock().unwrap_or_else(PoisonError::into_inner).failure.clone()
    }
}

pub(crate) struct FlushJob<D: Disk> {
    pub dir: usize,
    pub disk: D,
    pub first_write: Arc<FirstWrite>,
    pub flusher: Arc<Mutex<Flusher<D>>>,
    pub wal_limits: Limits,
    pub background_waits: BackgroundWaits,
    pub tasks: Vec<Task<D>>,
    /// The number of jobs that are merged in this one.
    pub jobs: u64,
}

pub(crate) struct FlushResult<D: Disk> {
    pub dir: usize,
    pub elapsed_us: u64,
    pub jobs: u64,
    pub probe: Option<Probe>,
    /// The round had no work for a log.
    pub is_watch_only: bool,
    /// The offset up to which each log is on disk.
    pub synced: Vec<LogOffset>,
    pub advanced_starts: Vec<LogOffset>,
    pub released: Vec<String>,
    pub erased: Vec<u64>,
    /// The old and the new name of each deleted log's directory.
    pub renamed: Vec<(String, String)>,
    pub truncations: Vec<TruncatedLog<D>>,
    pub promotions: Vec<(LogId, u64)>,
    pub opens: Vec<OpenJob<D>>,
    pub wal: Option<RoundReport<D::File>>,
    /// Deferred operations that failed although the disk works, such as for lack of space.
    pub deferred_errors: Vec<DiskError>,
    /// Nothing in this round counts, and the directory goes offline.
    pub failure: Option<DiskError>,
    /// Only the checkpoints were not written, so `advanced_starts` and `released` do not count.
    pub checkpoint_failure: Option<DiskError>,
    pub has_recorded_recovery_points: bool,
    pub first_syncs: Vec<FirstSync>,
    pub dir_epoch: Option<DiskResult<DirEpoch>>,
    /// A line for each deleted log that was set aside.
    pub set_aside: Vec<String>,
}

impl<D: Disk> FlushJob<D> {
    pub(crate) fn merge(&mut self, later: FlushJob<D>) {
        self.tasks.extend(later.tasks);
        self.jobs += later.jobs;
        self.wal_limits = later.wal_limits;
        self.background_waits = later.background_waits;
    }

    /// Each phase relies on the earlier ones: a checkpoint, for example, may only name what is synced. After a failure,
    /// nothing more is made durable.
    pub(crate) fn run(self) -> FlushResult<D> {
        let mut flusher = self.flusher.lock().unwrap_or_else(PoisonError::into_inner);
        let mut round = FlushRound {
            disk: &self.disk,
            started_us: self.disk.elapsed_us(),
            wal_limits: self.wal_limits,
            background_waits: self.background_waits,
            frees_space: self.tasks.iter().any(Task::frees_space),
            result: FlushResult::new(&self, flusher.failure.clone()),
            flusher: &mut flusher,
        };

        round.prepare_dir(&self.first_write);
        let plan = round.take_tasks(self.tasks);
        round.sync_logs(plan.syncs);
        round.record_metadata_end(plan.metadata_end);
        round.rename_deleted(plan.deletions);
        round.write_checkpoints(plan.checkpoints);
        round.finish(plan.has_probe)
    }
}

impl<D: Disk> FlushResult<D> {
    /// The result before the first phase. `failure` is that of an earlier round.
    fn new(job: &FlushJob<D>, failure: Option<DiskError>) -> Self {
        FlushResult {
            dir: job.dir,
            elapsed_us: 0,
            jobs: job.jobs,
            probe: None,
            is_watch_only: !job.tasks.is_empty()
                && job.tasks.iter().all(|task| matches!(task, Task::Probe | Task::DistrustCache)),
            synced: Vec::with_capacity(job.tasks.len()),
            advanced_starts: Vec::new(),
            released: Vec::new(),
            erased: Vec::new(),
            renamed: Vec::new(),
            truncations: Vec::new(),
            promotions: Vec::new(),
            opens: Vec::new(),
            wal: None,
            deferred_errors: Vec::new(),
            failure,
            checkpoint_failure: None,
            has_recorded_recovery_points: false,
            first_syncs: Vec::new(),
            dir_epoch: None,
            set_aside: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::LogDir;
    use kq_base::event::LogName;
    use kq_base::record::{Builder, Codec};
    use kq_base::types::Uuid;
    use kq_log::AppendBatch;
    use kq_log::memory::MemoryDisk;

    fn round(dir: &LogDir<MemoryDisk>, files: usize, dirs: &[&str]) -> FlushResult<MemoryDisk> {
        let files = vec![dir.disk.create("f").unwrap(); files];
        let dirty =
            DirtyFiles { files, dirs: dirs.iter().map(|dir| (*dir).to_owned()).collect(), epochs: None, end: 7 };
        run(dir, vec![Task::Sync { log: LogId(1), generation: 2, dirty, tail: None, bytes: 0 }])
    }

    fn run(dir: &LogDir<MemoryDisk>, tasks: Vec<Task<MemoryDisk>>) -> FlushResult<MemoryDisk> {
        FlushJob {
            dir: 0,
            disk: dir.disk.clone(),
            first_write: dir.first_write.clone(),
            flusher: dir.flusher.clone(),
            wal_limits: Limits::default(),
            background_waits: BackgroundWaits::default(),
            tasks,
            jobs: 1,
        }
        .run()
    }

    #[test]
    fn a_failed_sync_is_never_retried_into_a_success() {
        let dir = LogDir::load("/data".into(), MemoryDisk::new(), None).unwrap();
        let good = round(&dir, 1, &[""]);
        assert_eq!((good.synced.as_slice(), good.failure), (&[(LogId(1), 2, 7)][..], None));
        assert_eq!(round(&dir, 1, &["moved-0"]).failure, None, "a log that moved has nothing to lose here");
        dir.disk.fail_sync(1);
        let failure = round(&dir, 1, &[]).failure;
        assert!(failure.is_some());
        assert_eq!(round(&dir, 1, &[]).failure, failure);
    }

    #[test]
    fn appends_get_the_space_that_the_requests_of_their_round_give() {
        let dir = LogDir::load("/data".into(), MemoryDisk::new(), None).unwrap();
        let name = LogName { topic: "t".to_owned(), topic_id: Uuid([1; 16]), partition: 0 };
        let mut log = Log::create(dir.disk.clone(), &name, Arc::default(), 0).unwrap();
        let mut builder = Builder::new(Codec::None, None);
        builder.push(0, None, Some(b"value".as_slice()), &[]);
        let batch = builder.finish();
        let write = |log: &mut Log<MemoryDisk>| {
            log.append(0, &[AppendBatch { base_offset: log.end(), epoch: 0, bytes: &batch }]).unwrap();
        };
        // A log's first sync covers its new files.
        write(&mut log);
        log.take_dirty_deferred();
        let mut overflows_after = |request| {
            write(&mut log);
            let append = Task::Append { log: LogId(1), generation: 0, append: log.take_tail(1_000).unwrap() };
            run(&dir, vec![append, Task::WriteAhead(request)]).wal.unwrap().overflows
        };

        // The file has space for one entry.
        let file = dir.disk.create("write-ahead.0").unwrap();
        assert_eq!(overflows_after(Request::Add { file, bytes: 4096 }), 0);
        assert_eq!(overflows_after(Request::Free(1)), 0);
        assert_eq!(overflows_after(Request::StopGrowing), 1);
    }

    #[test]
    fn each_file_of_a_large_round_decides() {
        let dir = LogDir::load("/data".into(), MemoryDisk::new(), None).unwrap();
        assert_eq!(round(&dir, 17, &[]).failure, None);
        dir.disk.fail_sync(17);
        assert!(round(&dir, 17, &[]).failure.is_some());
    }
}
