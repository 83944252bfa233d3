//! Moving a log to another log directory (KIP-113). A job copies it to a future log while it is in use. The node then
//! stops using it, and a second job copies the rest and opens the copy.

use super::flush::{Flusher, Task};
use super::job::{Work, Worker};
use super::recover::{OpenResult, describe};
use super::{LogManager, checkpoint_key};
use crate::event::{Input, Level, LogName, Opened, StorageError};
use crate::log::{Disk, DiskError, DiskErrorKind, DiskResult, Log, Opening, Transfer};
use crate::types::{LogId, Millis, Offset};
use std::sync::{Arc, Mutex};

/// A future log has caught up once a round copies no more than this.
const CAUGHT_UP_BYTES: u64 = 4 << 20;
/// A log that grows as fast as it is copied is paused anyway after this many rounds.
const COPY_ROUNDS_MAX: usize = 16;

/// A copy that has nearly caught up, or the reason why there is none.
pub(super) struct FutureLog<D: Disk> {
    log: LogId,
    generation: u32,
    dir: usize,
    copy: DiskResult<Transfer<D>>,
}

pub(super) struct CopyJob<D: Disk> {
    log: LogId,
    generation: u32,
    name: LogName,
    dir: usize,
    source: D,
    target: DiskResult<D>,
    /// See [`Transfer::with_preallocation`].
    preallocated: Option<(Offset, u32)>,
}

impl<D: Disk> CopyJob<D> {
    pub fn run(self) -> FutureLog<D> {
        let copy = self.target.and_then(|target| Transfer::begin(self.source, target, &self.name));
        let copy = copy.and_then(|copy| catch_up(copy.with_preallocation(self.preallocated)));
        FutureLog { log: self.log, generation: self.generation, dir: self.dir, copy }
    }
}

/// Copies and syncs until little is left. A failed copy is removed.
fn catch_up<D: Disk>(mut copy: Transfer<D>) -> DiskResult<Transfer<D>> {
    for _ in 0..COPY_ROUNDS_MAX {
        match copy.catch_up().and_then(|bytes| copy.sync().map(|()| bytes)) {
            Ok(bytes) if bytes <= CAUGHT_UP_BYTES => break,
            Ok(_) => {}
            Err(error) => {
                let _ = copy.abandon();
                return Err(error);
            }
        }
    }
    Ok(copy)
}

pub(super) struct PromoteJob<D: Disk> {
    log: LogId,
    generation: u32,
    old: Log<D>,
    copy: Transfer<D>,
    source: (usize, D),
    target: (usize, D),
    target_flusher: Arc<Mutex<Flusher>>,
    /// Why the target's checkpoints do not have the log start offset.
    checkpoint_error: Option<DiskError>,
    now: Millis,
}

impl<D: Disk> PromoteJob<D> {
    pub fn after_checkpoint(self, checkpoint_error: Option<DiskError>) -> Self {
        PromoteJob { checkpoint_error, ..self }
    }

    /// Opens the log in the target directory, or in the source directory again if the move fails.
    pub fn run(self) -> OpenResult<D> {
        let PromoteJob { log, generation, mut old, copy, source: (from, source), target: (to, target), now, .. } = self;
        let name = old.name().clone();
        let swapped = old.complete_swap();
        let fatal = swapped.clone().err().filter(|error| error.kind != DiskErrorKind::Full);
        if let Err(error) = fatal.map_or_else(|| sync_source(&mut old, &source), Err) {
            // Writes through the old handle may be lost, so the log must not be opened as if they were there.
            let _ = copy.abandon();
            return OpenResult::new(log, generation, name, from, Err(error.unsynced()));
        }
        // A sync error is reported only once. If the flusher got it, this job's sync of the same directory proves nothing.
        let finished = self.checkpoint_error.or(swapped.err()).map_or_else(|| copy.finish(), Err);
        let finished = finished.and_then(|()| Flusher::failure(&self.target_flusher).map_or(Ok(()), Err));
        match finished.and_then(|()| old.move_folder_away()) {
            Ok(old_copy) => {
                if let Err(error) = source.sync_dir("") {
                    // The old copy may come back and be chosen after a crash, so neither copy may be written to.
                    return OpenResult::new(log, generation, name, from, Err(error.unsynced()));
                }
                let result = reopen(target, to, &old, now);
                let moved_from = result.is_ok().then_some((from, old_copy));
                OpenResult { moved_from, ..OpenResult::new(log, generation, name, to, result) }
            }
            Err(error) => {
                // The next startup could take a finished copy for the log, and an unfinished one takes space.
                let _ = target.remove_dir(&name.dir_name());
                let _ = Transfer::begin(source.clone(), target, &name).and_then(Transfer::abandon);
                let warnings = vec![format!("{} was not moved: {error}", name.dir_name())];
                OpenResult { warnings, ..OpenResult::new(log, generation, name, from, reopen(source, from, &old, now)) }
            }
        }
    }
}

fn sync_source<D: Disk>(old: &mut Log<D>, source: &D) -> DiskResult<()> {
    match old.finish() {
        Ok(dirty) => dirty.sync(source)?,
        // Indexes and leader epochs are rebuilt when the log is opened.
        Err(error) if error.kind == DiskErrorKind::Full => {}
        Err(error) => return Err(error),
    }
    old.sync_all()
}

fn reopen<D: Disk>(disk: D, dir: usize, old: &Log<D>, now: Millis) -> DiskResult<(Log<D>, Opened)> {
    let opening = Opening { clean: true, recovery_point: old.end(), log_start: old.start() };
    let (mut log, found) = Log::open(disk, old.name(), old.config().clone(), opening, now)?;
    let epochs = log.inherit_epochs(old.epochs().clone());
    Ok((log, Opened { epochs, damaged: found.damaged, ..describe(dir, found) }))
}

impl<D: Disk> LogManager<D> {
    /// Starts to move a log to `dir`. If it is there already, this cancels a move in progress.
    pub(super) fn start_move(&mut self, log: LogId, generation: u32, dir: usize) {
        self.abandon_future_log(log);
        let is_busy = self.busy.contains(&log);
        let is_online = self.dirs.get(dir).is_some_and(|dir| dir.online);
        let Some(entry) = self.entry(log) else { return };
        let name = entry.name.clone();
        if !is_online {
            let message = format!("cannot move {}: the target log directory is offline", name.dir_name());
            return self.report(Level::Warn, message);
        }
        if is_busy || entry.log.as_ref().is_none_or(Log::has_unfinished_swap) {
            entry.deferred_move = Some(dir);
            return;
        }
        let Ok((from, open)) = self.open_log(log, generation) else { return };
        let is_preallocated = open.has_spare_room() || open.config().preallocate;
        let preallocated = open.segments().last().filter(|_| is_preallocated);
        if from == dir {
            return;
        }
        // Compaction would replace a copied segment with another file of the same name.
        self.busy.insert(log);
        self.move_targets.insert(log, dir);
        self.report(Level::Info, format!("moving {} to {}", name.dir_name(), self.dirs[dir].path.display()));
        let source = self.dirs[from].disk.clone();
        let target = self.dirs[dir].mark_in_use().map(|()| self.dirs[dir].disk.clone());
        let job = CopyJob { log, generation, name, dir, source, target, preallocated };
        self.spawn(Worker::Mover(dir), Work::Copy(Box::new(job)));
    }

    pub(super) fn start_deferred_move(&mut self, log: LogId) {
        let Some(entry) = self.entry(log) else { return };
        if let Some(dir) = entry.deferred_move.take() {
            let generation = entry.generation;
            self.start_move(log, generation, dir);
        }
    }

    pub(super) fn copied(&mut self, future: FutureLog<D>) {
        let (log, generation, dir) = (future.log, future.generation, future.dir);
        self.busy.remove(&log);
        self.move_targets.remove(&log);
        let failure = match &future.copy {
            // Either disk may be at fault. Normal use will show which.
            Err(error) => Some(error.what.clone()),
            Ok(_) => (!self.dirs[dir].online).then(|| "the log directory is offline".to_owned()),
        };
        self.future_logs.insert(log, future);
        let Some(entry) = self.entry(log) else { return self.abandon_future_log(log) };
        let (name, is_redirected) = (entry.name.dir_name(), entry.deferred_move.is_some_and(|other| other != dir));
        if let Some(reason) = failure {
            self.report(Level::Error, format!("cannot move {name} to {}: {reason}", self.dirs[dir].path.display()));
        } else if !is_redirected {
            self.move_targets.insert(log, dir);
            return self.out.inputs.push(Input::Carried { log, generation, dir });
        }
        self.abandon_future_log(log);
        self.start_deferred_move(log);
    }

    pub(super) fn abandon_future_log(&mut self, log: LogId) {
        if let Some(FutureLog { dir, copy: Ok(copy), .. }) = self.future_logs.remove(&log) {
            self.spawn(Worker::Mover(dir), Work::AbandonCopy(Box::new(copy)));
        }
    }

    pub(super) fn promote_future_log(&mut self, now: Millis, log: LogId, generation: u32) {
        let future = self.future_logs.remove(&log);
        let Some(entry) = self.entry(log) else { return };
        entry.generation = generation;
        let (from, name) = (entry.dir, entry.name.clone());
        let (Some(old), Some(FutureLog { dir, copy: Ok(copy), .. })) = (entry.log.take(), future) else {
            let fault = StorageError::new(format!("cannot move {}: the log is not open", name.dir_name()));
            return self.out.inputs.push(Input::Opened { log, generation, result: Err(fault) });
        };
        (entry.dir, entry.leaving, entry.start, entry.in_job) = (dir, Some(from), Some(old.start()), true);
        // The copy may replace a stale directory of the same name.
        let target = &mut self.dirs[dir];
        target.log_count -= usize::from(target.unopened.remove(&name.dir_name()));
        self.forget_in_checkpoints(dir, &name);
        // Until the job is done, the log counts in both directories.
        self.dirs[dir].log_count += 1;
        let (source, target) = ((from, self.dirs[from].disk.clone()), (dir, self.dirs[dir].disk.clone()));
        let target_flusher = Arc::clone(&self.dirs[dir].flusher);
        let job =
            PromoteJob { log, generation, old, copy, source, target, target_flusher, checkpoint_error: None, now };
        // The log start offset must be durable in the target before the copy gets its name.
        self.dirs[dir].tasks.push(Task::Promote(Box::new(job)));
    }

    /// A promotion has ended with the log in another directory than `dir`.
    pub(super) fn left_dir(&mut self, dir: usize, name: &LogName) {
        self.dirs[dir].log_count = self.dirs[dir].log_count.saturating_sub(1);
        self.forget_in_checkpoints(dir, name);
    }

    fn forget_in_checkpoints(&mut self, dir: usize, name: &LogName) {
        let (dir, key) = (&mut self.dirs[dir], checkpoint_key(name));
        dir.forget(&key);
        dir.high_watermarks.remove(&key);
        (dir.due.log_starts, dir.due.recovery_points, dir.due.cleaner_offsets) = (true, true, true);
    }
}
