//! The phases of a round of group commit, in the order in which they run.

use super::{FlushResult, Flusher, Task};
use crate::dir::{FirstWrite, sync_each_log};
use crate::ignore_missing;
use crate::probe::Probe;
use crate::reserve::{Purpose, ensure_working_space, release_part};
use crate::wal::{BackgroundWaits, Limits, Request, Round, RoundReport, sync_tails};
use kq_base::simulation::Flaw;
use kq_base::types::Offset;
use kq_log::checkpoint::{CACHE_TRUSTED, LOG_STARTS, Offsets, RECOVERY_POINTS, write_offsets};
use kq_log::start_reasons::{self, StartReasons};
use kq_log::{
    DeferredIo, DirEpoch, Disk, DiskError, DiskErrorKind, DiskFile, DiskResult, Log, StagedEpochs, TailAppend,
    UnsyncedTail, WholeLog, synced_end,
};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A deleted log, and how it is set aside if its records must be kept.
type DeletedLog<D> = (Box<Log<D>>, Option<WholeLog>);

/// The work of a round's tasks, by the phase that does it.
pub(super) struct FlushPlan<D: Disk> {
    pub syncs: PlannedSyncs<D>,
    /// The directory of the metadata log, and the offset up to which this round syncs it.
    pub metadata_end: Option<(String, Offset)>,
    pub deletions: Vec<DeletedLog<D>>,
    pub checkpoints: PlannedCheckpoints,
    pub has_probe: bool,
}

pub(super) struct PlannedSyncs<D: Disk> {
    dirty_set: DirtySet<D>,
    appends: Vec<TailAppend<D::File>>,
    /// The names of the logs whose earlier appends must not be replayed.
    cancelled: BTreeSet<String>,
    requests: Vec<Request<D::File>>,
    /// The write-ahead log is to be overwritten after the appends.
    erases: bool,
    load: Round,
}

impl<D: Disk> PlannedSyncs<D> {
    fn count_append(&mut self, bytes: u64, limits: Limits) {
        self.load.appended_bytes += bytes;
        if bytes > limits.bypass_append_bytes() {
            self.load.large_bytes += bytes;
        }
    }
}

/// The latest version of each file.
#[derive(Default)]
pub(super) struct PlannedCheckpoints {
    log_starts: Option<(Offsets, StartReasons)>,
    others: Vec<(&'static str, Offsets)>,
    dir_epoch: Option<DirEpoch>,
}

impl<D: Disk> FlushPlan<D> {
    fn with_capacity(appends: usize) -> Self {
        let dirty_set =
            DirtySet { files: Vec::new(), dirs: Vec::new(), epochs: Vec::new(), tails: Vec::new(), everything: false };
        FlushPlan {
            syncs: PlannedSyncs {
                dirty_set,
                appends: Vec::with_capacity(appends),
                cancelled: BTreeSet::new(),
                requests: Vec::new(),
                erases: false,
                load: Round::default(),
            },
            metadata_end: None,
            deletions: Vec::new(),
            checkpoints: PlannedCheckpoints::default(),
            has_probe: false,
        }
    }
}

/// A round in progress. [`FlushJob::run`](super::FlushJob::run) calls its phases in order.
pub(super) struct FlushRound<'a, D: Disk> {
    pub disk: &'a D,
    pub flusher: &'a mut Flusher<D>,
    pub started_us: u64,
    pub wal_limits: Limits,
    pub background_waits: BackgroundWaits,
    /// The round may use the [reserve](crate::reserve) file, because it trims or deletes a log.
    pub frees_space: bool,
    pub result: FlushResult<D>,
}

impl<D: Disk> FlushRound<'_, D> {
    fn has_failed(&self) -> bool {
        self.result.failure.is_some()
    }

    /// Does the directory's first write, and releases a part of the reserve for a round that frees space.
    pub(crate) fn prepare_dir(&mut self, first_write: &FirstWrite) {
        if self.has_failed() {
            return;
        }
        self.result.failure = first_write.ensure(self.disk).err();
        if self.frees_space && !self.has_failed() {
            // Producer snapshots and renames get only one attempt.
            ensure_working_space(self.disk, Purpose::Freeing);
        }
    }

    /// Runs the file operations that precede the syncs, in the order of their tasks, and plans the other phases. A
    /// failed round takes its tasks too, because its result has to report each of them.
    pub(crate) fn take_tasks(&mut self, tasks: Vec<Task<D>>) -> FlushPlan<D> {
        let mut plan = FlushPlan::with_capacity(tasks.len());
        let syncs = &mut plan.syncs;
        for task in tasks {
            match task {
                Task::Sync { log, generation, dirty, tail, bytes } => {
                    self.result.synced.push((log, generation, dirty.end));
                    syncs.count_append(bytes, self.wal_limits);
                    syncs.dirty_set.tails.extend(tail);
                    syncs.dirty_set.files.extend(dirty.files);
                    syncs.dirty_set.dirs.extend(dirty.dirs);
                    syncs.dirty_set.epochs.extend(dirty.epochs);
                }
                Task::Append { log, generation, append } => {
                    self.result.synced.push((log, generation, append.end));
                    syncs.count_append(append.positions.len() as u64, self.wal_limits);
                    syncs.appends.push(append);
                }
                Task::FirstSync(sync) => self.result.first_syncs.push(sync),
                Task::CancelAppends(name) => _ = syncs.cancelled.insert(name),
                Task::WriteAhead(request) => syncs.requests.push(request),
                Task::Deferred(io) => self.run_deferred(io, &mut syncs.dirty_set),
                Task::Reserve { path, bytes } => {
                    if let Ok(file) = self.disk.open(&path) {
                        file.reserve(bytes);
                    }
                }
                Task::RecordSynced(dir, end) => plan.metadata_end = Some((dir, end)),
                Task::Erase(token) => {
                    syncs.erases = true;
                    self.result.erased.push(token);
                }
                Task::SyncEverything => syncs.dirty_set.everything = true,
                Task::DirEpoch(epoch) => plan.checkpoints.dir_epoch = Some(epoch),
                Task::LogStarts { starts, reasons, advanced } => {
                    self.result.advanced_starts.extend(advanced);
                    plan.checkpoints.log_starts = Some((starts, reasons));
                }
                Task::Checkpoint(name, offsets) => {
                    plan.checkpoints.others.retain(|(other, _)| *other != name);
                    plan.checkpoints.others.push((name, offsets));
                }
                Task::Release(name) => {
                    syncs.cancelled.insert(name.clone());
                    self.result.released.push(name);
                }
                Task::CancelWrite(write) => write.cancel(),
                Task::Delete(log, kept) => plan.deletions.push((log, kept)),
                Task::Truncate(log) => self.result.truncations.push(*log),
                Task::Promote { log, id } => self.result.promotions.push((log, id)),
                Task::Open(job) => self.result.opens.push(*job),
                Task::Probe => plan.has_probe = true,
                Task::DistrustCache => _ = self.disk.remove(CACHE_TRUSTED),
            }
        }
        plan
    }

    fn run_deferred(&mut self, io: DeferredIo<D>, dirty_set: &mut DirtySet<D>) {
        if self.has_failed() {
            return;
        }
        match io.work.run() {
            Ok(files) => dirty_set.files.extend(files),
            Err(error) if error.kind == DiskErrorKind::Io => self.result.failure = Some(error),
            Err(error) => self.result.deferred_errors.push(error),
        }
        dirty_set.dirs.push(io.dir);
    }

    /// Makes the appends and the changed files durable, through the write-ahead log or by syncing them.
    pub(crate) fn sync_logs(&mut self, syncs: PlannedSyncs<D>) {
        if self.has_failed() {
            return;
        }
        match self.try_sync_logs(syncs) {
            Ok(report) => self.result.wal = Some(report),
            Err(error) => self.result.failure = Some(error),
        }
    }

    fn try_sync_logs(&mut self, syncs: PlannedSyncs<D>) -> DiskResult<RoundReport<D::File>> {
        let PlannedSyncs { dirty_set, mut appends, cancelled, requests, erases, load } = syncs;
        self.flusher.wal.begin_round(self.disk, self.wal_limits, requests)?;
        let bypassing = self.flusher.wal.take_bypassing(&mut appends);
        let has_appends = !appends.is_empty();

        dirty_set.sync_with(self.disk, self.flusher, appends, &bypassing, &cancelled)?;
        let round = Round { started_us: self.started_us, ..load };
        self.flusher.wal.note_round(self.disk, round, self.background_waits);
        if erases {
            self.flusher.wal.erase().map_err(DiskError::unsynced)?;
        }
        Ok(self.flusher.wal.end_round(has_appends))
    }

    /// Records how far the metadata log is on disk. Only an IO error fails the round.
    pub(crate) fn record_metadata_end(&mut self, metadata_end: Option<(String, Offset)>) {
        if let Some((dir, end)) = metadata_end
            && !self.has_failed()
        {
            let written = synced_end::write(self.disk, &dir, end);
            self.result.failure = written.err().filter(|error| error.kind == DiskErrorKind::Io);
        }
    }

    /// Renames the directories of deleted logs, and makes that durable with one sync.
    pub(crate) fn rename_deleted(&mut self, logs: Vec<DeletedLog<D>>) {
        if logs.is_empty() {
            return;
        }
        let disk = self.disk;
        let result = &mut self.result;
        let names: Vec<String> = logs.iter().map(|(log, _)| log.name().dir_name()).collect();
        if result.failure.is_none() {
            let rename = |(log, kept): DeletedLog<D>| {
                if let Some(kept) = kept {
                    result.set_aside.extend(kept.set_aside(disk, log.name())?);
                }
                Ok((log.name().dir_name(), log.move_away()?))
            };
            let renamed: DiskResult<Vec<_>> = logs.into_iter().map(rename).collect();
            match renamed.and_then(|renamed| disk.sync_dir("").map(|()| renamed)) {
                Ok(renamed) => result.renamed = renamed,
                Err(error) => result.failure = Some(error),
            }
        }
        if result.failure.is_some() {
            // The directory goes offline, so nothing has to wait for these names.
            result.released.extend(names);
        }
        for (name, _) in &result.renamed {
            self.flusher.wal.discard(name);
        }
    }

    /// Writes the reasons for the log start offsets, those offsets, the other checkpoints and the directory's epoch. The
    /// first error stops the rest.
    pub(crate) fn write_checkpoints(&mut self, checkpoints: PlannedCheckpoints) {
        if self.has_failed() {
            return;
        }
        let PlannedCheckpoints { log_starts, others, dir_epoch } = checkpoints;
        let disk = self.disk;
        let frees_space = self.frees_space;
        let write = |replace: &dyn Fn() -> DiskResult<()>| loop {
            match replace() {
                Err(error) if frees_space && release_part(disk, &error) => {}
                written => break written,
            }
        };

        let (starts, reasons) = log_starts.unzip();
        let mut written = Ok(());
        if let Some(reasons) = reasons.filter(|reasons| self.flusher.start_reasons.as_ref() != Some(reasons)) {
            written = write(&|| start_reasons::write(disk, &reasons));
            self.flusher.start_reasons = if written.is_ok() { Some(reasons) } else { None };
        }
        for (name, offsets) in starts.map(|starts| (LOG_STARTS, starts)).iter().chain(&others) {
            written = written.and_then(|()| write(&|| write_offsets(disk, name, offsets)));
        }

        let result = &mut self.result;
        result.dir_epoch = dir_epoch.map(|epoch| written.clone().and_then(|()| epoch.write(disk)).map(|()| epoch));
        result.checkpoint_failure = written.err();
        result.has_recorded_recovery_points =
            result.checkpoint_failure.is_none() && others.iter().any(|(name, _)| *name == RECOVERY_POINTS);
    }

    /// Keeps a failure for the later rounds. The probe comes last, so that it does not count as time of the round.
    pub(crate) fn finish(self, has_probe: bool) -> FlushResult<D> {
        let FlushRound { disk, flusher, started_us, mut result, .. } = self;
        // Writing a checkpoint syncs the log directory, so its IO errors are reported only once as well.
        let epoch_error = result.dir_epoch.as_ref().and_then(|written| written.as_ref().err());
        let checkpoint_error =
            result.checkpoint_failure.iter().chain(epoch_error).find(|error| error.kind == DiskErrorKind::Io).cloned();
        flusher.failure = result.failure.clone().or(checkpoint_error);

        result.elapsed_us = disk.elapsed_us() - started_us;
        result.probe = if has_probe && flusher.failure.is_none() { Some(Probe::run(disk)) } else { None };
        result
    }
}

/// Everything that a round has to sync.
struct DirtySet<D: Disk> {
    files: Vec<D::File>,
    dirs: Vec<String>,
    epochs: Vec<StagedEpochs>,
    /// The unsynced tails of the logs in `files`.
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
