//! [`Logs`]: the table of the node's logs. A log has an [`Entry`] from its first open to its deletion.
//!
//! The entry has the [`Log`] itself only while the log is open. A job that opens, truncates or promotes the log takes it
//! out, and the entry meanwhile keeps the offsets that the directory's checkpoints must not lose. `Entry::new`,
//! `begin_truncation` and `begin_promotion` start such a job, `on_job_done` ends it, and `install` takes the log back.
//! A log that is opened again gets a new entry.

use super::LogDir;
use super::loss::Loss;
use super::moves::DeferredMove;
use super::open::OpenRequest;
use super::start_reasons::KnownStart;
use kq_base::event::{LogName, Opened, StorageError};
use kq_base::simulation::Flaw;
use kq_base::types::{LogId, Offset};
use kq_log::{CopyRing, Disk, Log};
use std::collections::BTreeSet;

pub(crate) struct Logs<D: Disk> {
    /// Indexed by [`LogId`].
    entries: Vec<Option<Box<Entry<D>>>>,
    /// Number of recovered logs that wait for their first sync.
    awaiting_sync: usize,
    /// Logs whose segments a job is reading, for compaction or for a move. A log has one such job at a time.
    locked: BTreeSet<LogId>,
    /// Copies of recent small writes, shared by all logs.
    copies: CopyRing,
}

pub(crate) struct Entry<D: Disk> {
    generation: u32,
    name: LogName,
    dir: usize,
    log: Option<Log<D>>,
    /// A job is opening, truncating or promoting the log.
    in_job: bool,
    /// The source directory, while the log is being promoted in `dir`. The other one, if that ended in a disk error.
    leaving: Option<usize>,
    promotions: u32,
    checkpointed_start: Option<Offset>,
    kept_recovery_point: Option<Offset>,
    /// The checkpoint on disk has a recovery point above 0, so a start would notice that the log's directory is
    /// missing.
    is_checkpointed: bool,
    /// The result of recovery, withheld from the node until the recovered data is on disk.
    unsynced_recovery: Option<Box<Opened>>,

    // The state that other modules keep for each log. Its fields are private to them.
    pub loss: Loss,
    pub known_start: KnownStart,
    pub deferred_move: DeferredMove,
}

/// The state.
impl<D: Disk> Entry<D> {
    pub(crate) fn generation(&self) -> u32 {
        self.generation
    }

    pub(crate) fn name(&self) -> &LogName {
        &self.name
    }

    /// The index of the log's directory.
    pub(crate) fn dir(&self) -> usize {
        self.dir
    }

    /// `None` unless the log is open.
    pub(crate) fn log(&self) -> Option<&Log<D>> {
        self.log.as_ref()
    }

    pub(crate) fn log_mut(&mut self) -> Option<&mut Log<D>> {
        self.log.as_mut()
    }

    /// Whether a job is opening, truncating or promoting the log.
    pub(crate) fn is_in_job(&self) -> bool {
        self.in_job
    }

    /// Whether a start could find the log in `dir`. A crash during a promotion may leave it in either directory.
    pub(crate) fn may_be_in(&self, dir: usize) -> bool {
        self.dir == dir || self.leaving == Some(dir)
    }

    /// Counts the promotions, which reopen the log within a generation.
    pub(crate) fn promotions(&self) -> u32 {
        self.promotions
    }

    /// The checkpointed log start offset. The log is reopened with it, and the checkpoint keeps it meanwhile.
    pub(crate) fn checkpointed_start(&self) -> Option<Offset> {
        self.checkpointed_start
    }

    /// The recovery point that the checkpoint keeps while the log is not open, so that an interrupted startup does not
    /// make the next one scan the whole log.
    pub(crate) fn kept_recovery_point(&self) -> Option<Offset> {
        self.kept_recovery_point
    }

    /// Whether the result of the log's recovery is [withheld](Logs::withhold_recovery) from the node.
    pub(crate) fn is_recovery_withheld(&self) -> bool {
        self.unsynced_recovery.is_some()
    }

    /// Whether the log's records could vanish with its directory, and leave no trace.
    pub(crate) fn needs_checkpoint(&self) -> bool {
        let is_sole_replica = self.log.as_ref().is_some_and(|log| log.config().is_sole_replica);
        is_sole_replica
            && !self.is_checkpointed
            && self.unsynced_recovery.is_none()
            && !Flaw::FirstSyncUnrecorded.is_planted()
    }
}

/// The transitions.
impl<D: Disk> Entry<D> {
    /// The entry of a log that is about to be opened. It is not `in_job` if its directory is offline.
    pub(crate) fn new(
        request: &OpenRequest,
        dir: usize,
        previous: Option<&Entry<D>>,
        start: Option<Offset>,
        recovery_point: Option<Offset>,
        in_job: bool,
    ) -> Self {
        Entry {
            generation: request.generation,
            name: request.name.clone(),
            dir,
            log: None,
            in_job,
            leaving: None,
            promotions: 0,
            checkpointed_start: start,
            kept_recovery_point: recovery_point,
            is_checkpointed: recovery_point > Some(0),
            unsynced_recovery: None,
            loss: Loss::default(),
            known_start: previous.map(|entry| entry.known_start).unwrap_or_default(),
            deferred_move: previous.map(|entry| entry.deferred_move).unwrap_or_default(),
        }
    }

    /// The checkpointed offsets have turned out to describe another topic of the same name.
    pub(crate) fn on_foreign_log_found(&mut self) {
        self.checkpointed_start = None;
        self.kept_recovery_point = None;
    }

    /// A job has opened, truncated or promoted the log in `dir`, or has failed to. Returns the directory in which a
    /// promotion has left no copy: its source, or its target if the log was not moved.
    pub(crate) fn on_job_done(&mut self, dir: usize, has_failed: bool) -> Option<usize> {
        let other = self.leaving.take().map(|source| if dir == source { self.dir } else { source });
        self.in_job = false;
        self.dir = dir;
        if has_failed {
            // Either copy may be the one that the next start finds, so both keep their log start offset.
            self.leaving = other;
            return None;
        }
        other
    }

    /// Takes the log from its job.
    pub(crate) fn install(&mut self, log: Log<D>, opened: &Opened) {
        let recovery_point = self.kept_recovery_point.take().unwrap_or(0);
        self.loss.on_opened(opened, recovery_point);
        self.checkpointed_start = Some(opened.start);
        self.log = Some(log);
    }

    /// Takes the log out for good: it is deleted, opened again with a new entry, or closed at shutdown.
    pub(crate) fn close(&mut self) -> Option<Log<D>> {
        self.log.take()
    }

    /// Begins a generation, and returns the log for the job that truncates it. The checkpoint keeps `recovery_point`
    /// meanwhile. If the log is not open or its directory is not usable, the log ends up closed.
    pub(crate) fn begin_truncation(
        &mut self,
        generation: u32,
        recovery_point: Option<Offset>,
        is_dir_usable: bool,
    ) -> Option<Log<D>> {
        let log = self.log.take().filter(|_| is_dir_usable);
        self.generation = generation;
        self.in_job = log.is_some();
        if self.in_job {
            self.kept_recovery_point = recovery_point;
        }
        log
    }

    pub(crate) fn on_truncation_failed(&mut self) {
        self.in_job = false;
    }

    /// A truncation has emptied the log, which now begins at `start`.
    pub(crate) fn on_restarted(&mut self, start: Offset) {
        self.checkpointed_start = Some(start);
    }

    /// The node asks for a promotion in this generation. Returns the previous generation.
    pub(crate) fn on_promotion_requested(&mut self, generation: u32) -> u32 {
        std::mem::replace(&mut self.generation, generation)
    }

    /// Returns the log for the job that replaces it with its copy in `target`.
    pub(crate) fn begin_promotion(&mut self, target: usize) -> Log<D> {
        let log = self.log.take().expect("only an open log is promoted");
        self.leaving = Some(self.dir);
        self.dir = target;
        self.checkpointed_start = Some(log.start());
        self.in_job = true;
        self.promotions = self.promotions.wrapping_add(1);
        log
    }

    /// A round has written this log start offset.
    pub(crate) fn on_start_checkpointed(&mut self, start: Offset) {
        self.checkpointed_start = self.checkpointed_start.max(Some(start));
    }

    /// A round has written a recovery point above 0.
    pub(crate) fn on_first_sync_checkpointed(&mut self) {
        self.is_checkpointed = true;
    }
}

impl<D: Disk> Logs<D> {
    pub(crate) fn new() -> Self {
        Logs { entries: Vec::new(), awaiting_sync: 0, locked: BTreeSet::new(), copies: CopyRing::default() }
    }

    pub(crate) fn get(&self, log: LogId) -> Option<&Entry<D>> {
        self.entries.get(log.0 as usize)?.as_deref()
    }

    pub(crate) fn get_mut(&mut self, log: LogId) -> Option<&mut Entry<D>> {
        self.entries.get_mut(log.0 as usize)?.as_deref_mut()
    }

    pub(crate) fn log_mut(&mut self, log: LogId) -> Option<&mut Log<D>> {
        self.get_mut(log)?.log.as_mut()
    }

    /// The index of a log's directory.
    pub(crate) fn dir_of(&self, log: LogId) -> Option<usize> {
        self.get(log).map(|entry| entry.dir)
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = &Entry<D>> {
        self.entries.iter().filter_map(|entry| entry.as_deref())
    }

    pub(crate) fn entries_mut(&mut self) -> impl Iterator<Item = &mut Entry<D>> {
        self.entries.iter_mut().filter_map(|entry| entry.as_deref_mut())
    }

    pub(crate) fn with_ids(&self) -> impl Iterator<Item = (LogId, &Entry<D>)> {
        (0..).map(LogId).zip(&self.entries).filter_map(|(id, entry)| Some((id, entry.as_deref()?)))
    }

    pub(crate) fn with_ids_mut(&mut self) -> impl Iterator<Item = (LogId, &mut Entry<D>)> {
        (0..).map(LogId).zip(&mut self.entries).filter_map(|(id, entry)| Some((id, entry.as_deref_mut()?)))
    }

    /// Every open log, with the index of its directory.
    pub(crate) fn open_logs(&self) -> impl Iterator<Item = (LogId, usize, &Log<D>)> {
        self.open_logs_from(LogId(0))
    }

    pub(crate) fn open_logs_from(&self, first: LogId) -> impl Iterator<Item = (LogId, usize, &Log<D>)> {
        (first.0..).zip(self.entries.get(first.0 as usize..).unwrap_or_default()).filter_map(|(id, entry)| {
            let entry = entry.as_ref()?;
            Some((LogId(id), entry.dir, entry.log.as_ref()?))
        })
    }

    /// A log and its directory, if that generation of it is open and online.
    ///
    /// An effect or a completion may arrive after its log was deleted, reopened or taken offline. The node learns of that
    /// separately, so work that needs no answer is dropped when this fails.
    pub(crate) fn open_log(
        &mut self,
        dirs: &[LogDir<D>],
        log: LogId,
        generation: u32,
    ) -> Result<(usize, &mut Log<D>), StorageError> {
        let Some(entry) = self.get_mut(log) else {
            return Err(StorageError::new("the log was deleted"));
        };
        if entry.generation != generation {
            return Err(StorageError::new(format!("{} was reopened", entry.name.dir_name())));
        }
        let dir = &dirs[entry.dir];
        if !dir.is_online() {
            return Err(dir.offline_error());
        }
        match &mut entry.log {
            Some(open) => Ok((entry.dir, open)),
            None => Err(StorageError::new(format!("{} is not open", entry.name.dir_name()))),
        }
    }

    pub(crate) fn insert(&mut self, log: LogId, entry: Entry<D>) {
        let index = log.0 as usize;
        if self.entries.len() <= index {
            self.entries.resize_with(index + 1, || None);
        }
        self.entries[index] = Some(Box::new(entry));
    }

    /// Removes the entry of a log that is about to be opened again.
    pub(crate) fn take_for_reopening(&mut self, log: LogId) -> Option<Box<Entry<D>>> {
        self.entries.get_mut(log.0 as usize)?.take()
    }

    /// Removes the entry of a deleted log.
    pub(crate) fn remove(&mut self, log: LogId) -> Option<Box<Entry<D>>> {
        let entry = self.entries.get_mut(log.0 as usize)?.take()?;
        self.awaiting_sync -= usize::from(entry.unsynced_recovery.is_some());
        Some(entry)
    }

    /// The number of [withheld](Logs::withhold_recovery) results that were neither released nor deleted.
    pub(crate) fn awaiting_sync(&self) -> usize {
        self.awaiting_sync
    }

    /// Keeps the result of a log's recovery from the node until the recovered data is on disk.
    pub(crate) fn withhold_recovery(&mut self, log: LogId, opened: Opened) {
        self.get_mut(log).expect("a recovered log has an entry").unsynced_recovery = Some(Box::new(opened));
        self.awaiting_sync += 1;
    }

    /// Takes the withheld result of that generation, after its sync.
    pub(crate) fn release_recovery(&mut self, log: LogId, generation: u32) -> Option<Box<Opened>> {
        let opened = self.get_mut(log).filter(|entry| entry.generation == generation)?.unsynced_recovery.take()?;
        self.awaiting_sync -= 1;
        Some(opened)
    }

    /// Reserves a log's segments for one round of compaction or one copy. The lock outlasts a deletion of the log.
    pub(crate) fn lock_segments(&mut self, log: LogId) {
        self.locked.insert(log);
    }

    pub(crate) fn unlock_segments(&mut self, log: LogId) {
        self.locked.remove(&log);
    }

    pub(crate) fn are_segments_locked(&self, log: LogId) -> bool {
        self.locked.contains(&log)
    }

    /// An open log, and the copies of recent writes.
    pub(crate) fn with_copies(&mut self, log: LogId) -> Option<(&mut Log<D>, &mut CopyRing)> {
        let open = self.entries.get_mut(log.0 as usize)?.as_mut()?.log.as_mut()?;
        Some((open, &mut self.copies))
    }

    pub(crate) fn clear_copies(&mut self) {
        self.copies.clear();
    }
}
