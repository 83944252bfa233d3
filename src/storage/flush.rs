//! Group commit: one round makes everything that waits in a log directory durable.
//!
//! A round runs the logs' deferred file operations, writes small appends to the [write-ahead log](super::wal), syncs
//! other data, renames deleted logs and writes checkpoints, in that order.
//!
//! After a failed sync every later round fails too: Linux reports the error once and then treats
//! the lost pages as clean.

use super::dir::{InUseMark, sync_each_log};
use super::ignore_missing;
use super::job::SharedJob;
use super::probe::Probe;
use super::recover::OpenJob;
use super::reserve::{Purpose, make_room, release_part};
use super::truncate::TruncatedLog;
use super::wal::{Limits, Request, RoundReport, WriteAheadLog, sync_tails};
use super::write::WriteJob;
use crate::flow::{BypassTuning, Load};
use crate::log::checkpoint::{CACHE_TRUSTED, LOG_STARTS, Offsets, RECOVERY_POINTS, write_offsets};
use crate::log::start_reasons::{self, StartReasons};
use crate::log::{
    DeferredIo, DirtyFiles, Disk, DiskError, DiskErrorKind, DiskFile, DiskResult, Log, StagedEpochs, TailAppend,
    UnsyncedTail,
};
use crate::log::{DirEpoch, WholeLog, synced_end};
use crate::planted::Flaw;
use crate::types::{LogId, Offset};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

/// A log, its generation, and an offset in it.
pub(super) type LogOffset = (LogId, u32, Offset);

pub(super) enum Task<D: Disk> {
    Sync {
        log: LogId,
        generation: u32,
        dirty: DirtyFiles<D>,
        tail: Option<Arc<UnsyncedTail<D::File>>>,
        /// What the active segment has gained since its last sync, if that is known.
        bytes: u64,
    },
    /// Like [`Task::Sync`], through the write-ahead log if it has room.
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
    /// The I/O of [`LogDir::take_offline`](super::LogDir::take_offline).
    DistrustCache,
}

/// The state that a directory's flusher keeps between rounds.
pub(super) struct Flusher<D: Disk> {
    wal: WriteAheadLog<D::File>,
    failure: Option<DiskError>,
    /// As last written.
    start_reasons: Option<StartReasons>,
}

impl<D: Disk> Flusher<D> {
    pub fn new() -> Self {
        Flusher { wal: WriteAheadLog::default(), failure: None, start_reasons: None }
    }

    /// Empties and removes the write-ahead log, after the last round.
    pub fn close(flusher: &Mutex<Self>, disk: &D) -> DiskResult<()> {
        flusher.lock().unwrap_or_else(PoisonError::into_inner).wal.close(disk)
    }

    pub fn check_invariants(flusher: &Mutex<Self>) {
        let flusher = flusher.lock().unwrap_or_else(PoisonError::into_inner);
        // A failed round stops half-way, and is the last.
        if flusher.failure.is_none() {
            flusher.wal.check_invariants();
        }
    }

    /// The error of the first round that failed. Waits for a round in progress.
    pub fn failure(flusher: &Mutex<Flusher<D>>) -> Option<DiskError> {
        flusher.lock().unwrap_or_else(PoisonError::into_inner).failure.clone()
    }
}

pub(super) struct FlushJob<D: Disk> {
    pub dir: usize,
    pub disk: D,
    pub in_use: Arc<InUseMark>,
    pub flusher: Arc<Mutex<Flusher<D>>>,
    pub wal_limits: Limits,
    pub bypass: BypassTuning,
    pub tasks: Vec<Task<D>>,
    /// The number of jobs that are merged in this one.
    pub jobs: u64,
}

pub(super) struct FlushResult<D: Disk> {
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
    pub dir_epoch: Option<DiskResult<DirEpoch>>,
    /// A line for each deleted log that was set aside.
    pub set_aside: Vec<String>,
}

impl<D: Disk> FlushJob<D> {
    pub fn merge(&mut self, later: FlushJob<D>) {
        self.tasks.extend(later.tasks);
        self.jobs += later.jobs;
        self.wal_limits = later.wal_limits;
    }

    pub fn run(self) -> FlushResult<D> {
        let disk = &self.disk;
        let mut flusher = self.flusher.lock().unwrap_or_else(PoisonError::into_inner);
        let started = disk.elapsed_us();
        let mut result = FlushResult {
            dir: self.dir,
            elapsed_us: 0,
            jobs: self.jobs,
            probe: None,
            is_watch_only: !self.tasks.is_empty()
                && self.tasks.iter().all(|task| matches!(task, Task::Probe | Task::DistrustCache)),
            synced: Vec::with_capacity(self.tasks.len()),
            advanced_starts: Vec::new(),
            released: Vec::new(),
            erased: Vec::new(),
            renamed: Vec::new(),
            truncations: Vec::new(),
            promotions: Vec::new(),
            opens: Vec::new(),
            wal: None,
            deferred_errors: Vec::new(),
            failure: flusher.failure.clone(),
            checkpoint_failure: None,
            has_recorded_recovery_points: false,
            dir_epoch: None,
            set_aside: Vec::new(),
        };
        let mut dirty_set =
            DirtySet { files: Vec::new(), dirs: Vec::new(), epochs: Vec::new(), tails: Vec::new(), everything: false };
        let mut appends = Vec::with_capacity(self.tasks.len());
        let mut cancelled = BTreeSet::new();
        let mut requests = Vec::new();
        let (mut log_starts, mut checkpoints) = (None, Vec::new());
        let mut deletions = Vec::new();
        let mut dir_epoch = None;
        if result.failure.is_none() {
            result.failure = self.in_use.ensure(disk).err();
        }
        let frees_space = self.tasks.iter().any(|task| match task {
            Task::LogStarts { advanced, .. } => !advanced.is_empty(),
            _ => matches!(task, Task::Delete(..)),
        });
        if frees_space && result.failure.is_none() {
            // Producer snapshots and renames get only one attempt.
            make_room(disk, Purpose::Freeing);
        }
        let (mut has_probe, mut metadata_end, mut load) = (false, None, Load::default());
        for task in self.tasks {
            match task {
                Task::Sync { log, generation, dirty, tail, bytes } => {
                    load.appends += u64::from(bytes > 0);
                    load.bytes += bytes;
                    dirty_set.tails.extend(tail);
                    result.synced.push((log, generation, dirty.end));
                    dirty_set.files.extend(dirty.files);
                    dirty_set.dirs.extend(dirty.dirs);
                    dirty_set.epochs.extend(dirty.epochs);
                }
                Task::Append { log, generation, append } => {
                    result.synced.push((log, generation, append.end));
                    load.appends += 1;
                    load.bytes += append.positions.len() as u64;
                    appends.push(append);
                }
                Task::CancelAppends(name) => _ = cancelled.insert(name),
                Task::WriteAhead(request) => requests.push(request),
                Task::Deferred(io) => result.run_deferred(io, &mut dirty_set),
                Task::Reserve { path, bytes } => {
                    if let Ok(file) = disk.open(&path) {
                        file.reserve(bytes);
                    }
                }
                Task::RecordSynced(dir, end) => metadata_end = Some((dir, end)),
                Task::Erase(token) => {
                    requests.push(Request::Erase);
                    result.erased.push(token);
                }
                Task::SyncEverything => dirty_set.everything = true,
                Task::DirEpoch(epoch) => dir_epoch = Some(epoch),
                Task::LogStarts { starts, reasons, advanced } => {
                    result.advanced_starts.extend(advanced);
                    log_starts = Some((starts, reasons));
                }
                Task::Checkpoint(name, offsets) => {
                    // The latest version of a file replaces the earlier ones.
                    checkpoints.retain(|(other, _)| *other != name);
                    checkpoints.push((name, offsets));
                }
                Task::Release(name) => {
                    cancelled.insert(name.clone());
                    result.released.push(name);
                }
                Task::CancelWrite(write) => write.cancel(),
                Task::Delete(log, kept) => deletions.push((log, kept)),
                Task::Truncate(log) => result.truncations.push(*log),
                Task::Promote { log, id } => result.promotions.push((log, id)),
                Task::Open(job) => result.opens.push(*job),
                Task::Probe => has_probe = true,
                Task::DistrustCache => _ = disk.remove(CACHE_TRUSTED),
            }
        }
        if result.failure.is_none() {
            flusher.wal.set_limits(self.wal_limits);
            let bypassing = flusher.wal.take_bypassing(&mut appends, load, &self.bypass);
            let has_appends = !appends.is_empty();
            let synced = dirty_set.sync_with(disk, &mut flusher, appends, &bypassing, &cancelled);
            flusher.wal.note_round(started, disk.elapsed_us(), load, &self.bypass);
            match synced.and_then(|()| flusher.wal.end_round(disk, requests, has_appends)) {
                Ok(report) => result.wal = Some(report),
                Err(error) => result.failure = Some(error),
            }
        }
        if let Some((dir, end)) = metadata_end.filter(|_| result.failure.is_none()) {
            result.failure = synced_end::write(disk, &dir, end).err().filter(|error| error.kind == DiskErrorKind::Io);
        }
        if !deletions.is_empty() {
            result.rename_deleted(disk, deletions);
            result.renamed.iter().for_each(|(name, _)| flusher.wal.discard(name));
        }
        if result.failure.is_none() {
            let write = |replace: &dyn Fn() -> DiskResult<()>| loop {
                match replace() {
                    Err(error) if frees_space && release_part(disk, &error) => {}
                    written => break written,
                }
            };
            let (starts, reasons) = log_starts.unzip();
            let mut written = Ok(());
            if let Some(reasons) = reasons.filter(|reasons| flusher.start_reasons.as_ref() != Some(reasons)) {
                written = write(&|| start_reasons::write(disk, &reasons));
                flusher.start_reasons = written.is_ok().then_some(reasons);
            }
            for (name, offsets) in starts.map(|starts| (LOG_STARTS, starts)).iter().chain(&checkpoints) {
                written = written.and_then(|()| write(&|| write_offsets(disk, name, offsets)));
            }
            result.dir_epoch = dir_epoch.map(|epoch| written.clone().and_then(|()| epoch.write(disk)).map(|()| epoch));
            result.checkpoint_failure = written.err();
            result.has_recorded_recovery_points =
                result.checkpoint_failure.is_none() && checkpoints.iter().any(|(name, _)| *name == RECOVERY_POINTS);
        }
        // Writing a checkpoint syncs the log directory, so its IO errors are reported only once as well.
        let epoch_error = result.dir_epoch.as_ref().and_then(|written| written.as_ref().err());
        let checkpoint_error =
            result.checkpoint_failure.iter().chain(epoch_error).find(|error| error.kind == DiskErrorKind::Io).cloned();
        flusher.failure = result.failure.clone().or(checkpoint_error);
        result.elapsed_us = disk.elapsed_us() - started;
        result.probe = (has_probe && flusher.failure.is_none()).then(|| Probe::run(disk));
        result
    }
}

impl<D: Disk> FlushResult<D> {
    fn run_deferred(&mut self, io: DeferredIo<D>, dirty_set: &mut DirtySet<D>) {
        if self.failure.is_some() {
            return;
        }
        match io.work.run() {
            Ok(files) => dirty_set.files.extend(files),
            Err(error) if error.kind == DiskErrorKind::Io => self.failure = Some(error),
            Err(error) => self.deferred_errors.push(error),
        }
        dirty_set.dirs.push(io.dir);
    }

    /// Renames the directories of deleted logs, and makes that durable with one sync.
    fn rename_deleted(&mut self, disk: &D, logs: Vec<(Box<Log<D>>, Option<WholeLog>)>) {
        let names: Vec<String> = logs.iter().map(|(log, _)| log.name().dir_name()).collect();
        if self.failure.is_none() {
            let rename = |(log, kept): (Box<Log<D>>, Option<WholeLog>)| {
                if let Some(kept) = kept {
                    self.set_aside.extend(kept.set_aside(disk, log.name())?);
                }
                Ok((log.name().dir_name(), log.move_away()?))
            };
            let renamed: DiskResult<Vec<_>> = logs.into_iter().map(rename).collect();
            match renamed.and_then(|renamed| disk.sync_dir("").map(|()| renamed)) {
                Ok(renamed) => self.renamed = renamed,
                Err(error) => self.failure = Some(error),
            }
        }
        if self.failure.is_some() {
            // The directory goes offline, so nothing has to wait for these names.
            self.released.extend(names);
        }
    }
}

/// Everything that a round has to sync.
struct DirtySet<D: Disk> {
    files: Vec<D::File>,
    dirs: Vec<String>,
    epochs: Vec<StagedEpochs>,
    /// Those of the logs in `files`.
    tails: Vec<Arc<UnsyncedTail<D::File>>>,
    everything: bool,
}

impl<D: Disk> DirtySet<D> {
    /// Makes this set, `appends` and the segments of `bypassing` durable.
    fn sync_with(
        mut self,
        disk: &D,
        flusher: &mut Flusher<D>,
        mut appends: Vec<TailAppend<D::File>>,
        bypassing: &[Arc<UnsyncedTail<D::File>>],
        cancelled: &BTreeSet<String>,
    ) -> DiskResult<()> {
        self.dirs.sort();
        self.dirs.dedup();
        // An append may precede its log's cancellation or follow it. And if its segment is new in this round, an entry
        // could outlive that in a power cut, which would look like a lost segment.
        let needs_sync = |dir: &String| cancelled.contains(dir) || self.dirs.binary_search(dir).is_ok();
        let unordered: Vec<_> = appends.extract_if(.., |append| needs_sync(&append.tail.dir)).collect();
        flusher.wal.cancel(cancelled)?;
        for append in flusher.wal.append(appends)?.into_iter().chain(unordered) {
            self.files.push(append.file);
            self.tails.push(append.tail);
        }
        if !bypassing.is_empty() && !Flaw::BypassNotSynced.is_planted() {
            // One commit of the file system's journal then covers all files.
            self.files.iter().for_each(DiskFile::start_writeback);
            sync_tails(bypassing)?;
        }
        let tails = std::mem::take(&mut self.tails);
        self.sync(disk)?;
        tails.iter().try_for_each(|tail| tail.check())
    }

    /// Only a start uses `syncfs`, because that also waits for all that other programs have written to the file system.
    fn sync(self, disk: &D) -> DiskResult<()> {
        let install_epochs = || self.epochs.iter().try_for_each(|epochs| ignore_missing(epochs.put_in_place(disk)));
        if self.everything && disk.try_sync_file_system() {
            install_epochs()?;
            if !self.epochs.is_empty() && !disk.try_sync_file_system() {
                sync_each_log(disk)?;
            }
            return Ok(());
        }
        if self.files.len() > 1 {
            self.files.iter().for_each(DiskFile::start_writeback);
        }
        // See `sync_tails` for the order.
        self.files.iter().rev().try_for_each(DiskFile::sync)?;
        if self.everything {
            sync_each_log(disk)?;
        }
        install_epochs()?;
        self.dirs.iter().try_for_each(|dir| ignore_missing(disk.sync_dir(dir)))?;
        if self.everything && !self.epochs.is_empty() {
            // The directories in which the epoch files were renamed are not listed either.
            sync_each_log(disk)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::memory::MemoryDisk;
    use crate::storage::LogDir;

    fn round(dir: &LogDir<MemoryDisk>, files: usize, dirs: &[&str]) -> FlushResult<MemoryDisk> {
        let files = vec![dir.disk.create("f").unwrap(); files];
        let dirty =
            DirtyFiles { files, dirs: dirs.iter().map(|dir| (*dir).to_owned()).collect(), epochs: None, end: 7 };
        let tasks = vec![Task::Sync { log: LogId(1), generation: 2, dirty, tail: None, bytes: 0 }];
        FlushJob {
            dir: 0,
            disk: dir.disk.clone(),
            in_use: dir.in_use.clone(),
            flusher: dir.flusher.clone(),
            wal_limits: Limits::default(),
            bypass: crate::flow::Tuning::DEFAULT.bypass,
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
    fn each_file_of_a_large_round_decides() {
        let dir = LogDir::load("/data".into(), MemoryDisk::new(), None).unwrap();
        assert_eq!(round(&dir, 17, &[]).failure, None);
        dir.disk.fail_sync(17);
        assert!(round(&dir, 17, &[]).failure.is_some());
    }
}
