//! Moving a log to another log directory (KIP-113). A job copies it to a future log while it is in use. Its
//! [promotion](promotion) then completes the move.
//!
//! A throttled copy is a series of jobs. The promotion copies whatever is left, so the series may end at any point.

mod promotion;
mod relief;
#[cfg(test)]
mod tests;

pub(super) use promotion::PromoteJob;
#[cfg(test)]
pub(super) use relief::relief_target;

use crate::checkpoint_key;
use crate::context::Cx;
use crate::job::{Outcome, Work, Worker};
use crate::logs::Logs;
use kq_base::event::{Level, LogName};
use kq_base::types::{LogId, Millis, Offset};
use kq_config::BrokerSettings;
use kq_log::{Disk, DiskError, DiskErrorKind, DiskResult, Transfer};
use kq_step::Input;
use promotion::Promotion;
use relief::Relief;
use std::collections::{BTreeMap, VecDeque};

/// A future log has caught up once a round copies no more than this.
const CAUGHT_UP_BYTES: u64 = 4 << 20;
/// A log that grows as fast as it is copied is paused anyway after this many rounds.
const COPY_ROUNDS_MAX: usize = 16;
const UNTHROTTLED_STEP_BYTES: u64 = 64 << 20;
const STEPS_PER_SECOND: u64 = 4;
const STEP_MS: Millis = 1_000 / STEPS_PER_SECOND as Millis;

/// Throttled copies, which share the node's rate.
struct Pacer<D: Disk> {
    /// `replica.alter.log.dirs.io.max.bytes.per.second`, if it sets a limit.
    rate: Option<u64>,
    /// Copies that wait for their next step. Those that have begun come first, so that they finish early.
    waiting: VecDeque<Box<CopyJob<D>>>,
    next_at: Millis,
}

pub(crate) struct Moves<D: Disk> {
    /// The target directory of each log that is moving.
    targets: BTreeMap<LogId, usize>,
    pacer: Pacer<D>,
    relief: Relief,
    /// Future logs that have caught up and wait to be promoted.
    future_logs: BTreeMap<LogId, FutureLog<D>>,
    promotions: BTreeMap<LogId, Promotion<D>>,
}

/// The target directory of a log's move that starts once the log's current job is done.
#[derive(Clone, Copy, Default)]
pub(crate) struct DeferredMove(Option<usize>);

impl DeferredMove {
    pub(crate) fn is_waiting(self) -> bool {
        self.0.is_some()
    }
}

/// A copy that has nearly caught up, or the reason why there is none.
pub(crate) struct FutureLog<D: Disk> {
    log: LogId,
    generation: u32,
    name: LogName,
    dir: usize,
    copy: DiskResult<Transfer<D>>,
    /// Once its promotion is requested: the id of the latest checkpoint for it, and the log start offset in that.
    checkpoint: Option<(u64, Offset)>,
    /// The part of its time that the last step did not need.
    unused_ms: Millis,
}

pub(crate) struct CopyJob<D: Disk> {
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
    pub(crate) fn run(mut self: Box<Self>) -> Outcome<D> {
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
                Ok(if unused > 0 { Some((unused / bytes.div_ceil(STEP_MS as u64)) as Millis) } else { None })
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
            let step_bytes = free.min(UNTHROTTLED_STEP_BYTES);
            let before = bytes;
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

impl<D: Disk> Moves<D> {
    pub(crate) fn new() -> Self {
        let pacer = Pacer { rate: None, waiting: VecDeque::new(), next_at: 0 };
        Moves {
            targets: BTreeMap::new(),
            pacer,
            relief: Relief::default(),
            future_logs: BTreeMap::new(),
            promotions: BTreeMap::new(),
        }
    }

    pub(crate) fn configure(&mut self, settings: &BrokerSettings) {
        let rate = settings.log_dir_move_bytes_per_second;
        self.pacer.rate = if rate < i64::MAX { u64::try_from(rate).ok() } else { None };
    }

    /// When [`Moves::pace`] is due.
    pub(crate) fn deadline(&self) -> Option<Millis> {
        if self.pacer.waiting.is_empty() { None } else { Some(self.pacer.next_at) }
    }

    pub(crate) fn is_moving(&self, log: LogId) -> bool {
        self.targets.contains_key(&log)
    }

    /// The logs that are moving to a directory.
    pub(crate) fn arriving(&self, dir: usize) -> impl Iterator<Item = LogId> {
        self.targets.iter().filter(move |(_, to)| **to == dir).map(|(log, _)| *log)
    }

    /// A log has been opened, which ends its move.
    pub(crate) fn opened(&mut self, log: LogId) {
        self.targets.remove(&log);
    }

    /// Starts to move a log to `dir`. If it is there already, this cancels a move in progress.
    pub(crate) fn start(&mut self, cx: &mut Cx<'_, D>, log: LogId, generation: u32, dir: usize) {
        self.abandon_future_log(cx, log);
        let is_busy = cx.logs.are_segments_locked(log);
        let is_online = cx.dirs.get(dir).is_some_and(|dir| dir.is_online());
        // The log may have been deleted since the move was requested.
        let Some(entry) = cx.entry(log) else { return };
        let name = entry.name().clone();
        if !is_online {
            let message = format!("cannot move {}: the target log directory is offline", name.dir_name());
            return cx.report(Level::Warn, message);
        }
        if is_busy || entry.log().is_none_or(|open| open.compactor.has_unfinished_swap()) {
            entry.deferred_move.0 = Some(dir);
            return;
        }
        let Ok((from, open)) = cx.open_log(log, generation) else { return };
        let is_preallocated = open.roller.is_preallocated() || open.config().preallocate;
        let preallocated = if is_preallocated { open.segments.sizes().last() } else { None };
        let log_bytes = open.size_bytes();
        if from == dir {
            return;
        }
        // Compaction would replace a copied segment with another file of the same name.
        cx.logs.lock_segments(log);
        self.targets.insert(log, dir);
        cx.report(Level::Info, format!("moving {} to {}", name.dir_name(), cx.dirs[dir].path.display()));
        let source = cx.dirs[from].disk.clone();
        let target = cx.dirs[dir].prepare_for_writes().map(|()| cx.dirs[dir].disk.clone());
        let copy = None;
        let step_bytes = None;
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
        if self.copy_rate(cx, &job).is_some() {
            self.pacer.waiting.push_back(Box::new(job));
        } else {
            spawn_copy(cx, Box::new(job), None);
        }
    }

    pub(crate) fn copy_paused(&mut self, cx: &mut Cx<'_, D>, now: Millis, job: Box<CopyJob<D>>) {
        self.pacer.waiting.push_front(job);
        self.pace(cx, now);
    }

    /// Starts the next step of a throttled copy, if that is due.
    pub(crate) fn pace(&mut self, cx: &mut Cx<'_, D>, now: Millis) {
        if self.deadline().is_none_or(|at| at > now) {
            return;
        }
        for mut job in std::mem::take(&mut self.pacer.waiting) {
            let log_bytes = cx.open_log(job.log, job.generation).map(|(_, open)| open.size_bytes());
            let is_redirected =
                cx.entry(job.log).and_then(|entry| entry.deferred_move.0).is_some_and(|to| to != job.dir);
            let log_bytes = match log_bytes {
                Ok(bytes) if !is_redirected && cx.dirs[job.dir].is_online() => bytes,
                _ => {
                    spawn_copy(cx, job, Some(0));
                    continue;
                }
            };
            match self.copy_rate(cx, &job) {
                None => spawn_copy(cx, job, None),
                Some(_) if self.pacer.next_at > now => self.pacer.waiting.push_back(job),
                Some(rate) => {
                    // No operator watches an automatic move, so it has to outrun the producers.
                    let growth = if self.is_relief(&job) { log_bytes.saturating_sub(job.log_bytes) } else { 0 };
                    job.log_bytes = log_bytes;
                    self.pacer.next_at = now + STEP_MS;
                    spawn_copy(cx, job, Some((rate / STEPS_PER_SECOND).max(1) + growth));
                }
            }
        }
    }

    fn is_relief(&self, job: &CopyJob<D>) -> bool {
        self.relief.current == Some((job.log, job.dir))
    }

    fn copy_rate(&self, cx: &Cx<'_, D>, job: &CopyJob<D>) -> Option<u64> {
        if self.is_relief(job) { Some(cx.options.healing.copy_bytes_per_second) } else { self.pacer.rate }
    }

    pub(crate) fn start_deferred(&mut self, cx: &mut Cx<'_, D>, log: LogId) {
        let Some(entry) = cx.entry(log) else { return };
        if let Some(dir) = entry.deferred_move.0.take() {
            let generation = entry.generation();
            self.start(cx, log, generation, dir);
        }
    }

    pub(crate) fn copied(&mut self, cx: &mut Cx<'_, D>, future: FutureLog<D>) {
        let log = future.log;
        let generation = future.generation;
        let dir = future.dir;
        self.pacer.next_at -= future.unused_ms;
        cx.logs.unlock_segments(log);
        self.targets.remove(&log);
        let failure = match &future.copy {
            // Either disk may be at fault. Normal use will show which.
            Err(error) => Some(error.what.clone()),
            Ok(_) => {
                if !cx.dirs[dir].is_online() {
                    Some("the log directory is offline".to_owned())
                } else {
                    None
                }
            }
        };
        self.future_logs.insert(log, future);
        let Some(entry) = cx.entry(log) else { return self.abandon_future_log(cx, log) };
        let name = entry.name().dir_name();
        let is_redirected = entry.deferred_move.0.is_some_and(|other| other != dir);
        if let Some(reason) = failure {
            cx.report(Level::Error, format!("cannot move {name} to {}: {reason}", cx.dirs[dir].path.display()));
        } else if !is_redirected {
            self.targets.insert(log, dir);
            return cx.out.inputs.push(Input::FutureLogCaughtUp { log, generation, dir });
        }
        self.abandon_future_log(cx, log);
        self.start_deferred(cx, log);
    }

    /// Whether compaction must leave a log alone.
    pub(crate) fn is_busy(&self, logs: &Logs<D>, log: LogId) -> bool {
        logs.are_segments_locked(log) || self.future_logs.contains_key(&log)
    }

    pub(crate) fn abandon_future_log(&mut self, cx: &mut Cx<'_, D>, log: LogId) {
        let Some(FutureLog { name, dir, copy, checkpoint, .. }) = self.future_logs.remove(&log) else { return };
        self.targets.remove(&log);
        if checkpoint.is_some() {
            cx.dirs[dir].checkpoints.on_moved(&checkpoint_key(&name));
        }
        if let Ok(copy) = copy {
            cx.spawn(Worker::Mover(dir), Work::AbandonCopy(Box::new(copy)));
        }
    }
}

fn spawn_copy<D: Disk>(cx: &mut Cx<'_, D>, mut job: Box<CopyJob<D>>, step_bytes: Option<u64>) {
    if cx.dirs[job.dir].reserve.is_full() {
        job.target = Err(at_reserve());
    }
    job.reserve_bytes =
        cx.dirs[job.dir].reserve.space().map_or(0, |space| cx.options.healing.reserve_of(space.total_bytes));
    job.step_bytes = step_bytes;
    cx.spawn(Worker::Mover(job.dir), Work::Copy(job));
}

/// A promotion has ended with the log in another directory than `dir`.
pub(super) fn left_dir<D: Disk>(cx: &mut Cx<'_, D>, dir: usize, name: &LogName) {
    cx.dirs[dir].inventory.on_log_removed();
    cx.dirs[dir].checkpoints.on_moved(&checkpoint_key(name));
}
