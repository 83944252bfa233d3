//! Moving a log to another log directory (KIP-113). A job copies it to a future log while it is in use. Its
//! [promotion](super::promotion) then completes the move.

use super::job::{Work, Worker};
use super::{StorageManager, checkpoint_key};
use crate::event::{Level, LogName};
use crate::log::{Disk, DiskResult, Log, Transfer};
use crate::step::Input;
use crate::types::{LogId, Offset};

/// A future log has caught up once a round copies no more than this.
const CAUGHT_UP_BYTES: u64 = 4 << 20;
/// A log that grows as fast as it is copied is paused anyway after this many rounds.
const COPY_ROUNDS_MAX: usize = 16;

/// A copy that has nearly caught up, or the reason why there is none.
pub(super) struct FutureLog<D: Disk> {
    log: LogId,
    pub generation: u32,
    pub name: LogName,
    pub dir: usize,
    pub copy: DiskResult<Transfer<D>>,
    /// Once its promotion is requested: the id of the latest checkpoint for it, and the log start offset in that.
    pub checkpoint: Option<(u64, Offset)>,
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
        FutureLog { log: self.log, generation: self.generation, name: self.name, dir: self.dir, copy, checkpoint: None }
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

impl<D: Disk> StorageManager<D> {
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

    /// Whether compaction must leave a log alone.
    pub(super) fn is_busy(&self, log: LogId) -> bool {
        self.busy.contains(&log) || self.future_logs.contains_key(&log)
    }

    pub(super) fn abandon_future_log(&mut self, log: LogId) {
        let Some(FutureLog { name, dir, copy, checkpoint, .. }) = self.future_logs.remove(&log) else { return };
        self.move_targets.remove(&log);
        if checkpoint.is_some() {
            self.forget_in_checkpoints(dir, &name);
        }
        if let Ok(copy) = copy {
            self.spawn(Worker::Mover(dir), Work::AbandonCopy(Box::new(copy)));
        }
    }

    /// A promotion has ended with the log in another directory than `dir`.
    pub(super) fn left_dir(&mut self, dir: usize, name: &LogName) {
        self.dirs[dir].log_count = self.dirs[dir].log_count.saturating_sub(1);
        self.forget_in_checkpoints(dir, name);
    }

    pub(super) fn forget_in_checkpoints(&mut self, dir: usize, name: &LogName) {
        let (dir, key) = (&mut self.dirs[dir], checkpoint_key(name));
        dir.forget(&key);
        dir.high_watermarks.remove(&key);
        (dir.due.log_starts, dir.due.recovery_points, dir.due.cleaner_offsets) = (true, true, true);
    }
}
