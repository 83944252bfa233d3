//! Moving a log to another log directory (KIP-113). A job copies it to a future log while it is in use. Its
//! [promotion](super::promotion) then completes the move.
//!
//! A throttled copy is a series of jobs. The promotion copies whatever is left, so the series may end at any point.

use super::job::{Outcome, Work, Worker};
use super::{StorageManager, checkpoint_key};
use crate::config::BrokerSettings;
use crate::event::{Level, LogName};
use crate::log::{Disk, DiskError, DiskErrorKind, DiskResult, Log, Transfer};
use crate::step::Input;
use crate::types::{LogId, Millis, Offset};
use std::collections::VecDeque;

/// A future log has caught up once a round copies no more than this.
const CAUGHT_UP_BYTES: u64 = 4 << 20;
/// A log that grows as fast as it is copied is paused anyway after this many rounds.
const COPY_ROUNDS_MAX: usize = 16;
const UNTHROTTLED_STEP_BYTES: u64 = 64 << 20;
const STEPS_PER_SECOND: u64 = 4;
const STEP_MS: Millis = 1_000 / STEPS_PER_SECOND as Millis;

/// Throttled copies, which share the node's rate.
pub(super) struct Pacer<D: Disk> {
    /// `replica.alter.log.dirs.io.max.bytes.per.second`, if it sets a limit.
    rate: Option<u64>,
    /// Copies that wait for their next step. Those that have begun come first, so that they finish early.
    waiting: VecDeque<Box<CopyJob<D>>>,
    next_at: Millis,
}

impl<D: Disk> Pacer<D> {
    pub fn new() -> Self {
        Pacer { rate: None, waiting: VecDeque::new(), next_at: 0 }
    }

    pub fn configure(&mut self, settings: &BrokerSettings) {
        let text = settings.value("replica.alter.log.dirs.io.max.bytes.per.second").unwrap_or_default();
        self.rate = text.trim().parse::<u64>().ok().filter(|rate| *rate < i64::MAX as u64);
    }

    pub fn deadline(&self) -> Option<Millis> {
        (!self.waiting.is_empty()).then_some(self.next_at)
    }
}

/// A copy that has nearly caught up, or the reason why there is none.
pub(super) struct FutureLog<D: Disk> {
    log: LogId,
    pub generation: u32,
    pub name: LogName,
    pub dir: usize,
    pub copy: DiskResult<Transfer<D>>,
    /// Once its promotion is requested: the id of the latest checkpoint for it, and the log start offset in that.
    pub checkpoint: Option<(u64, Offset)>,
    /// The part of its time that the last step did not need.
    unused_ms: Millis,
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
    /// The result of the earlier steps.
    copy: Option<Transfer<D>>,
    /// The most that this step copies. `None` is unthrottled, and 0 ends the copy.
    step_bytes: Option<u64>,
    /// The free space that the target directory must keep.
    reserve_bytes: u64,
    /// The size of the log at the previous step.
    log_bytes: u64,
}

impl<D: Disk> CopyJob<D> {
    /// A failed copy is removed.
    pub fn run(mut self: Box<Self>) -> Outcome<D> {
        let (copy, unused_ms) = match self.advance() {
            Ok(None) => return Outcome::CopyPaused(self),
            Ok(Some(unused_ms)) => (Ok(self.copy.take().expect("the copy has begun")), unused_ms),
            Err(error) => {
                let _ = self.copy.take().map(Transfer::abandon);
                (Err(error), 0)
            }
        };
        let CopyJob { log, generation, name, dir, .. } = *self;
        Outcome::Copied(Box::new(FutureLog { log, generation, name, dir, copy, checkpoint: None, unused_ms }))
    }

    /// Returns the unused time of the step, or `None` if another has to follow.
    fn advance(&mut self) -> DiskResult<Option<Millis>> {
        let target = self.target.clone()?;
        let copy = match self.copy.take() {
            Some(copy) => copy,
            None => {
                Transfer::begin(self.source.clone(), target.clone(), &self.name)?.with_preallocation(self.preallocated)
            }
        };
        let copy = self.copy.insert(copy);
        match self.step_bytes {
            None => catch_up(copy, &target, self.reserve_bytes).map(|()| Some(0)),
            Some(0) => Ok(Some(0)),
            Some(bytes) => {
                let unused = bytes - copy.step(bytes)?;
                Ok((unused > 0).then_some((unused / bytes.div_ceil(STEP_MS as u64)) as Millis))
            }
        }
    }
}

fn at_reserve() -> DiskError {
    let what = "the log directory is full, apart from its reserve (hint: free some space, and start the move again)";
    DiskError { kind: DiskErrorKind::Full, what: what.to_owned() }
}

/// Copies and syncs until little is left.
fn catch_up<D: Disk>(copy: &mut Transfer<D>, target: &D, reserve_bytes: u64) -> DiskResult<()> {
    for _ in 0..COPY_ROUNDS_MAX {
        let mut bytes = 0;
        loop {
            // Producers use the same space meanwhile, so it is measured before each step.
            let free = target.space()?.map_or(u64::MAX, |space| space.usable_bytes.saturating_sub(reserve_bytes));
            if free == 0 {
                return Err(at_reserve());
            }
            let (step_bytes, before) = (free.min(UNTHROTTLED_STEP_BYTES), bytes);
            bytes += copy.step(step_bytes)?;
            if bytes - before < step_bytes {
                break;
            }
        }
        if bytes <= CAUGHT_UP_BYTES {
            break;
        }
    }
    Ok(())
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
        let log_bytes = open.size_bytes();
        if from == dir {
            return;
        }
        // Compaction would replace a copied segment with another file of the same name.
        self.busy.insert(log);
        self.move_targets.insert(log, dir);
        self.report(Level::Info, format!("moving {} to {}", name.dir_name(), self.dirs[dir].path.display()));
        let source = self.dirs[from].disk.clone();
        let target = self.dirs[dir].mark_in_use().map(|()| self.dirs[dir].disk.clone());
        let (copy, step_bytes) = (None, None);
        let job = CopyJob {
            log,
            generation,
            name,
            dir,
            source,
            target,
            preallocated,
            copy,
            step_bytes,
            reserve_bytes: 0,
            log_bytes,
        };
        if self.copy_rate(&job).is_some() {
            self.pacer.waiting.push_back(Box::new(job));
        } else {
            self.spawn_copy(Box::new(job), None);
        }
    }

    pub(super) fn copy_paused(&mut self, now: Millis, job: Box<CopyJob<D>>) {
        self.pacer.waiting.push_front(job);
        self.pace_moves(now);
    }

    /// Starts the next step of a throttled copy, if that is due.
    pub(super) fn pace_moves(&mut self, now: Millis) {
        if self.pacer.deadline().is_none_or(|at| at > now) {
            return;
        }
        for mut job in std::mem::take(&mut self.pacer.waiting) {
            let log_bytes = self.open_log(job.log, job.generation).map(|(_, open)| open.size_bytes());
            let is_redirected =
                self.entry(job.log).and_then(|entry| entry.deferred_move).is_some_and(|to| to != job.dir);
            let Some(log_bytes) = log_bytes.ok().filter(|_| !is_redirected && self.dirs[job.dir].online) else {
                self.spawn_copy(job, Some(0));
                continue;
            };
            match self.copy_rate(&job) {
                None => self.spawn_copy(job, None),
                Some(_) if self.pacer.next_at > now => self.pacer.waiting.push_back(job),
                Some(rate) => {
                    // No operator watches an automatic move, so it has to outrun the producers.
                    let growth = if self.is_relief(&job) { log_bytes.saturating_sub(job.log_bytes) } else { 0 };
                    (job.log_bytes, self.pacer.next_at) = (log_bytes, now + STEP_MS);
                    self.spawn_copy(job, Some((rate / STEPS_PER_SECOND).max(1) + growth));
                }
            }
        }
    }

    fn is_relief(&self, job: &CopyJob<D>) -> bool {
        self.relief.current == Some((job.log, job.dir))
    }

    fn copy_rate(&self, job: &CopyJob<D>) -> Option<u64> {
        if self.is_relief(job) { Some(self.healing.copy_bytes_per_second) } else { self.pacer.rate }
    }

    fn spawn_copy(&mut self, mut job: Box<CopyJob<D>>, step_bytes: Option<u64>) {
        if self.dirs[job.dir].health.is_full {
            job.target = Err(at_reserve());
        }
        job.reserve_bytes =
            self.dirs[job.dir].health.space.map_or(0, |space| self.healing.reserve_of(space.total_bytes));
        job.step_bytes = step_bytes;
        self.spawn(Worker::Mover(job.dir), Work::Copy(job));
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
        self.pacer.next_at -= future.unused_ms;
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
