//! [`Cleaner`]: applies [retention](super::retention) at each check of a log, and schedules compaction: which log runs
//! next, on how many threads and how fast.
//!
//! Logs with work take turns, one round each. A round runs as a series of short jobs. Between two of them it waits here
//! for the throttle, or is cancelled, so no thread sleeps and nothing has to wait for a throttled round. The
//! flusher then swaps the files, while lookups in the replaced segments wait. A swap that finds no space or
//! file descriptor is resumed at the log's next check.

use super::checkpoint_key;
use super::context::Cx;
use super::flush::Task;
use super::in_flight::Operation;
use super::job::{Outcome, Work, Worker};
use super::lookup::Lookup;
use super::moves::Moves;
use super::retention::apply_retention;
use super::roll::roll_before_cleaning;
use super::sync::sync_if_dirty;
use super::write::write_side_files;
use kq_base::event::{Level, Tombstones};
use kq_base::limits::RateLimiter;
use kq_base::monitoring::change_log::ChangeLog;
use kq_base::types::{LogId, META_LOG, Millis, Offset};
use kq_config::BrokerSettings;
use kq_log::compact::{PendingSwap, Round};
use kq_log::removal::Cleanup;
use kq_log::{Compacted, Disk, DiskError, DiskErrorKind, DiskResult};
use kq_step::Input;
use std::collections::{BTreeMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// How long retention waits for a log's running round.
const RETENTION_WAIT_MS: Millis = 3_600_000;
/// The most that one job reads and writes, unless a single batch is larger.
const STEP_BYTES_MAX: i64 = 16 << 20;
/// How far compaction may run ahead of its rate limit.
const BURST_MS: Millis = 100;

/// The arguments of the latest [`Effect::Retain`](kq_step::Effect::Retain) for a log.
#[derive(Clone, Copy)]
pub(crate) struct CleanRequest {
    pub generation: u32,
    pub cleanup: Cleanup,
    pub tombstones: Tombstones,
}

pub(crate) struct Cleaner<D: Disk> {
    limits: Limits,
    throttle: CleanerThrottle,
    /// Logs that have work and wait for a thread, in order.
    queue: VecDeque<LogId>,
    /// The request of each log in `queue`, and when the log was queued.
    queued: BTreeMap<LogId, (CleanRequest, Millis)>,
    /// Logs that are checked again once their recovery point reaches the offset.
    awaiting_sync: BTreeMap<LogId, (CleanRequest, Offset)>,
    running: BTreeMap<LogId, RunningRound>,
    /// The running rounds that are between two jobs, in order.
    paused: VecDeque<(LogId, Box<Round<D>>)>,
    /// The running rounds whose last part is being installed.
    installing: BTreeMap<LogId, Box<Round<D>>>,
    /// The logs whose files the flusher is swapping.
    swapping: BTreeMap<LogId, Swap>,
    /// When a check last synced each compacted log.
    synced_at: BTreeMap<LogId, Millis>,
    retention_interval_ms: Millis,
    /// The lines about deleted segments for `server.log`.
    changes: ChangeLog,
}

struct Swap {
    pending: PendingSwap,
    generation: u32,
    freed_bytes: u64,
    /// The line for `server.log`.
    summary: String,
}

/// A swap that is done or has stopped, for [`Cleaner::continue_after_swap`].
pub(super) struct EndedSwap {
    log: LogId,
    generation: u32,
    may_continue: bool,
}

/// The cleaner no longer uses a log's segments. A move that has waited for them goes first, and then
/// [`Cleaner::continue_after_round`].
pub(crate) struct EndedRound {
    pub log: LogId,
    /// The retention that has waited for the round.
    retention: Option<CleanRequest>,
    /// The log is queued again with this request, if it has more work.
    next_round: Option<CleanRequest>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Limits {
    /// The number of concurrent rounds; 0 if compaction is disabled.
    threads: usize,
    /// The memory limit of one round's key map.
    keys_bytes_max: usize,
}

struct RunningRound {
    /// The generation that the round was planned for.
    generation: u32,
    dir_name: String,
    limits: Limits,
    queued_at: Millis,
    started_at: Millis,
    request: CleanRequest,
    is_retention_postponed: bool,
    freed_bytes: u64,
}

/// `log.cleaner.io.max.bytes.per.second`, shared by all rounds.
#[derive(Default)]
struct CleanerThrottle {
    bytes_per_second: i64,
    limiter: RateLimiter,
}

impl CleanerThrottle {
    fn new(bytes_per_second: i64) -> Self {
        CleanerThrottle { bytes_per_second, limiter: RateLimiter::with_burst(BURST_MS, Millis::MIN) }
    }

    fn record(&mut self, now: Millis, bytes: u64) {
        self.limiter.charge(now, self.bytes_per_second, bytes);
    }

    fn deadline(&self) -> Millis {
        self.limiter.deadline()
    }

    fn step_bytes(&self) -> u64 {
        (self.bytes_per_second.saturating_mul(BURST_MS) / 1_000).clamp(1, STEP_BYTES_MAX).unsigned_abs()
    }
}

impl<D: Disk> Default for Cleaner<D> {
    fn default() -> Self {
        Cleaner {
            limits: Limits::default(),
            throttle: CleanerThrottle::default(),
            queue: VecDeque::new(),
            queued: BTreeMap::new(),
            awaiting_sync: BTreeMap::new(),
            running: BTreeMap::new(),
            paused: VecDeque::new(),
            installing: BTreeMap::new(),
            swapping: BTreeMap::new(),
            synced_at: BTreeMap::new(),
            retention_interval_ms: 0,
            changes: ChangeLog::default(),
        }
    }
}

impl<D: Disk> Cleaner<D> {
    pub(crate) fn configure(&mut self, settings: &BrokerSettings) {
        let threads = usize::try_from(settings.log_cleaner_threads).unwrap_or(0);
        self.limits = Limits {
            threads: if settings.log_cleaner_enable { threads } else { 0 },
            keys_bytes_max: usize::try_from(settings.log_cleaner_dedupe_buffer_size).unwrap_or(0) / threads.max(1),
        };
        self.retention_interval_ms = settings.log_retention_check_interval_ms;
        let bytes_per_second = settings.log_cleaner_io_max_bytes_per_second.max(1.0) as i64;
        if bytes_per_second != self.throttle.bytes_per_second {
            self.throttle = CleanerThrottle::new(bytes_per_second);
        }
    }

    fn is_enabled(&self) -> bool {
        self.limits.threads > 0
    }

    /// Whether a check may sync a compacted log. Such logs are checked far more often than others, but one that
    /// acknowledges from the page cache should not be synced more often for that.
    fn take_sync_turn(&mut self, now: Millis, log: LogId) -> bool {
        let is_due = self.synced_at.get(&log).is_none_or(|at| now.saturating_sub(*at) >= self.retention_interval_ms);
        if is_due {
            self.synced_at.insert(log, now);
        }
        is_due
    }

    /// Whether a read from `offset` needs a segment whose files are being swapped.
    pub(crate) fn is_swapping(&self, log: LogId, offset: Offset) -> bool {
        self.swapping.get(&log).is_some_and(|swap| offset < swap.pending.end)
    }

    /// The first log of which a lookup needs such a segment.
    pub(crate) fn conflicting_swap(&self, lookup: &Lookup<D>) -> Option<LogId> {
        self.swapping.iter().find(|(log, swap)| lookup.reads_below(**log, swap.pending.end)).map(|(log, _)| *log)
    }

    /// When [`Cleaner::log_changes`] is due.
    pub(crate) fn changes_deadline(&self) -> Option<Millis> {
        self.changes.deadline()
    }

    pub(crate) fn log_changes(&mut self, cx: &mut Cx<'_, D>, now: Millis) {
        cx.out.log_events.extend(self.changes.take(now));
    }

    /// When the throttle lets a paused round continue.
    pub(crate) fn deadline(&self) -> Option<Millis> {
        if self.paused.is_empty() { None } else { Some(self.throttle.deadline()) }
    }

    /// When each queued or running compaction was queued.
    pub(crate) fn backlog(&self) -> impl Iterator<Item = Millis> {
        self.queued.values().map(|(_, at)| *at).chain(self.running.values().map(|round| round.queued_at))
    }

    /// Postpones retention until the end of the log's running round, which deleting segments would waste. Returns
    /// false if there is no such round, or it has taken too long.
    fn postpone_retention(&mut self, now: Millis, log: LogId, request: CleanRequest) -> bool {
        let Some(round) = self.running.get_mut(&log) else { return false };
        round.request = request;
        round.is_retention_postponed =
            now.saturating_sub(round.started_at) < RETENTION_WAIT_MS || self.swapping.contains_key(&log);
        round.is_retention_postponed
    }
}

pub(crate) struct CompactJob<D: Disk> {
    log: LogId,
    round: Box<Round<D>>,
    /// How much to read and write, or `None` to cancel the round.
    step_bytes: Option<u64>,
}

pub(crate) struct CompactResult<D: Disk> {
    log: LogId,
    io_bytes: u64,
    state: RoundState<D>,
}

enum RoundState<D: Disk> {
    Paused(Box<Round<D>>),
    /// The last part comes with a round that is done.
    Part(Box<Round<D>>, Compacted),
    Failed(DiskError),
    Cancelled,
}

impl<D: Disk> CompactJob<D> {
    pub(crate) fn run(self) -> Outcome<D> {
        let CompactJob { log, mut round, step_bytes } = self;
        let before = round.io_bytes();
        // The round must end even if a codec panics, because other logs wait for its thread.
        let stepped = step_bytes.map(|bytes| {
            catch_unwind(AssertUnwindSafe(|| round.step(bytes))).unwrap_or_else(|_| Err(round.fail_after_panic()))
        });
        let io_bytes = round.io_bytes() - before;
        let state = match stepped {
            Some(Ok(false)) => match round.take_part() {
                Some(part) => RoundState::Part(round, part),
                None => RoundState::Paused(round),
            },
            Some(Ok(true)) => {
                let last = round.finish();
                RoundState::Part(round, last)
            }
            Some(Err(error)) => RoundState::Failed(error),
            None => {
                round.remove_files();
                RoundState::Cancelled
            }
        };
        Outcome::Compacted(Box::new(CompactResult { log, io_bytes, state }))
    }
}

/// The check of a log. Each of its three steps may have to wait for a job of that log.
impl<D: Disk> Cleaner<D> {
    /// Takes an [`Effect::Retain`](kq_step::Effect::Retain), which follows the log's writes.
    pub(crate) fn check(
        &mut self,
        cx: &mut Cx<'_, D>,
        moves: &Moves<D>,
        now: Millis,
        log: LogId,
        request: CleanRequest,
    ) {
        if cx.admit_after_writes(log, Operation::Retain(request)).is_some() {
            self.roll_and_clean(cx, moves, now, log, request);
        }
    }

    /// Starts a roll if the log needs one, and cleans the log after it.
    pub(crate) fn roll_and_clean(
        &mut self,
        cx: &mut Cx<'_, D>,
        moves: &Moves<D>,
        now: Millis,
        log: LogId,
        request: CleanRequest,
    ) {
        let may_clean =
            self.is_swapping(log, 0) || roll_before_cleaning(cx, now, log, request.generation, request.cleanup);
        if may_clean && cx.in_flight.admit(log, Operation::Clean(request)).is_some() {
            self.clean(cx, moves, now, log, request);
        }
    }

    /// Applies retention and schedules compaction.
    pub(crate) fn clean(
        &mut self,
        cx: &mut Cx<'_, D>,
        moves: &Moves<D>,
        now: Millis,
        log: LogId,
        request: CleanRequest,
    ) {
        let CleanRequest { generation, cleanup, .. } = request;
        if self.postpone_retention(now, log, request) {
            return;
        }
        let Ok((dir, _)) = cx.open_log(log, generation) else { return };
        let cleaned = cx.dirs[dir].prepare_for_writes().and_then(|()| {
            apply_retention(cx, &mut self.changes, now, log, generation, cleanup)?;
            self.queue_compaction(cx, moves, now, log, request)
        });
        if let Err(error) = cleaned {
            return cx.disk_failed(dir, &error);
        }
        if let Some(offset) = cx.log_mut(log).and_then(|open| open.segments.take_new_gap()) {
            cx.suspect_damage(log, offset..offset + 1);
        }
        // A quiet log, or one that acknowledges from the page cache, may never ask for a sync. But a deleted file keeps
        // its space while it waits for one.
        let (_, open) = cx.expect_open(log, generation);
        let is_dirty = open.is_dirty();
        let may_skip = open.config().compact && open.deleted.sweep_due(&open.segments).is_none();
        if log != META_LOG && is_dirty && (!may_skip || self.take_sync_turn(now, log)) {
            sync_if_dirty(cx, log, generation);
        }
    }
}

/// Rounds of compaction, from the queue to the swap.
impl<D: Disk> Cleaner<D> {
    /// Queues an open log for compaction if it has work. [`Cleaner::run`] starts the round.
    fn queue_compaction(
        &mut self,
        cx: &mut Cx<'_, D>,
        moves: &Moves<D>,
        now: Millis,
        log: LogId,
        request: CleanRequest,
    ) -> DiskResult<()> {
        if moves.is_busy(cx.logs, log) || self.resume_swap(cx, log, request.generation) || !self.is_enabled() {
            return Ok(());
        }
        if let Some((queued, _)) = self.queued.get_mut(&log) {
            *queued = request;
            return Ok(());
        }
        let clock = cx.options.record_clock;
        let generation = request.generation;
        let (_, open) = cx.expect_open(log, generation);
        if !open.config().compact {
            return Ok(());
        }
        let synced = open.recovery_point();
        let closed = open.segments.closed_end();
        if open.segments_to_compact(clock, request.cleanup.upto())? > 0 {
            self.awaiting_sync.remove(&log);
            self.queued.insert(log, (request, now));
            self.queue.push_back(log);
        } else if synced < closed {
            // Only synced segments are compacted.
            self.awaiting_sync.insert(log, (request, closed));
            sync_if_dirty(cx, log, generation);
        }
        Ok(())
    }

    /// Starts, continues and cancels rounds, as far as the limits allow.
    pub(crate) fn run(&mut self, cx: &mut Cx<'_, D>, moves: &Moves<D>, now: Millis) {
        while self.running.len() < self.limits.threads && self.start_next_round(cx, moves, now) {}
        for _ in 0..self.paused.len() {
            let (log, round) = self.paused.pop_front().expect("each pass takes one paused round");
            let step_bytes = if !round.is_discarded() && !self.must_cancel(cx, log) {
                Some(self.throttle.step_bytes())
            } else {
                None
            };
            if step_bytes.is_some() && now < self.throttle.deadline() {
                self.paused.push_back((log, round));
            } else {
                cx.spawn(Worker::Cleaner, Work::Compact(Box::new(CompactJob { log, round, step_bytes })));
            }
        }
    }

    /// Checks the logs that waited for a round of group commit.
    pub(crate) fn queue_synced_logs(&mut self, cx: &mut Cx<'_, D>, moves: &Moves<D>, now: Millis) {
        if self.awaiting_sync.is_empty() {
            return;
        }
        let mut awaiting = std::mem::take(&mut self.awaiting_sync);
        let mut synced = Vec::new();
        awaiting.retain(|log, (request, offset)| {
            let Ok((_, open)) = cx.open_log(*log, request.generation) else { return false };
            let is_synced = open.recovery_point() >= *offset;
            if is_synced {
                synced.push((*log, *request));
            }
            !is_synced
        });
        self.awaiting_sync = awaiting;
        synced.into_iter().for_each(|(log, request)| self.requeue(cx, moves, now, log, request));
    }

    fn requeue(&mut self, cx: &mut Cx<'_, D>, moves: &Moves<D>, now: Millis, log: LogId, request: CleanRequest) {
        if let Ok((dir, _)) = cx.open_log(log, request.generation)
            && let Err(error) = self.queue_compaction(cx, moves, now, log, request)
        {
            cx.disk_failed(dir, &error);
        }
    }

    /// Takes the first log from the queue, and starts a round if it still has work. Returns false if none was queued.
    fn start_next_round(&mut self, cx: &mut Cx<'_, D>, moves: &Moves<D>, now: Millis) -> bool {
        let Some(log) = self.queue.pop_front() else { return false };
        let (request, queued_at) = self.queued.remove(&log).expect("a queued log has a request");
        let clock = cx.options.record_clock;
        let generation = request.generation;
        let limits = self.limits;
        let Ok((dir, open)) = cx.open_log(log, generation) else { return true };
        let dir_name = open.name().dir_name();
        let planned = open.compaction_plan(clock, request.cleanup.upto());
        // A round of a deleted log with the same name would use the same files.
        let is_busy = moves.is_busy(cx.logs, log) || self.running.values().any(|other| other.dir_name == dir_name);
        match planned {
            Ok(Some(plan)) if !is_busy => {
                let plan = plan
                    .with_tombstones(request.tombstones)
                    .with_tombstones_upto(request.cleanup.tombstones_upto())
                    .with_keys_bytes_max(limits.keys_bytes_max);
                let running = RunningRound {
                    generation,
                    dir_name,
                    limits,
                    queued_at,
                    started_at: now,
                    request,
                    is_retention_postponed: false,
                    freed_bytes: 0,
                };
                cx.logs.lock_segments(log);
                self.running.insert(log, running);
                self.paused.push_back((log, Box::new(Round::in_parts(plan))));
            }
            Ok(_) => {}
            Err(error) => cx.disk_failed(dir, &error),
        }
        true
    }

    /// Whether a round's log was deleted, truncated or reconfigured, or waits to be moved. As in Kafka, new limits also
    /// restart the round.
    fn must_cancel(&self, cx: &mut Cx<'_, D>, log: LogId) -> bool {
        let Some(&RunningRound { generation, limits, .. }) = self.running.get(&log) else {
            cx.out.report_bug(log, "a paused round of compaction is not running");
            return true;
        };
        limits != self.limits
            || !cx.open_log(log, generation).is_ok_and(|(_, open)| open.config().compact)
            || cx.entry(log).is_some_and(|entry| entry.deferred_move.is_waiting())
    }

    pub(crate) fn job_done(&mut self, cx: &mut Cx<'_, D>, now: Millis, result: CompactResult<D>) -> Option<EndedRound> {
        let CompactResult { log, io_bytes, state } = result;
        self.throttle.record(now, io_bytes);
        let Some(&RunningRound { generation, .. }) = self.running.get(&log) else {
            cx.out.report_bug(log, "a compaction job belongs to no running round");
            return None;
        };
        let result = match state {
            RoundState::Paused(round) => {
                self.paused.push_back((log, round));
                return None;
            }
            RoundState::Cancelled => return self.end_round(cx, log, true),
            RoundState::Failed(error) => Err(error),
            RoundState::Part(round, part) => {
                self.installing.insert(log, round);
                Ok(part)
            }
        };
        // A write in flight may have indexes of the old segments.
        match cx.admit_after_writes(log, Operation::Swap { generation, result: Box::new(result) }) {
            Some(Operation::Swap { result, .. }) => self.install(cx, log, generation, *result),
            _ => None,
        }
    }

    /// Starts to install the result of a round.
    pub(crate) fn install(
        &mut self,
        cx: &mut Cx<'_, D>,
        log: LogId,
        generation: u32,
        result: DiskResult<Compacted>,
    ) -> Option<EndedRound> {
        // The result is useless if the log was deleted or reopened meanwhile. Its files may be newer than the reopening,
        // which would have removed them.
        if let Some(mut round) = self.installing.remove(&log) {
            if cx.open_log(log, generation).is_err() {
                round.discard();
                self.paused.push_back((log, round));
                return None;
            }
            if !round.is_done() {
                self.installing.insert(log, round);
            }
        }
        let Ok((dir, open)) = cx.open_log(log, generation) else { return self.end_round(cx, log, true) };
        let name = open.name().dir_name();
        let closed = open.start()..open.segments.closed_end();
        let mut compacted = match result {
            Ok(compacted) => compacted,
            Err(error) => {
                if error.kind == DiskErrorKind::Full {
                    cx.report(Level::Warn, format!("{name}: not enough disk space to compact: {error}"));
                } else {
                    cx.disk_failed(dir, &error);
                }
                if error.kind == DiskErrorKind::Damaged {
                    cx.suspect_damage(log, closed);
                }
                return self.end_round(cx, log, false);
            }
        };
        // Their batches were gone before this round, so they are obsolete even if it cannot be installed.
        let markers = compacted.removed_aborts().to_vec();
        let warnings = std::mem::take(&mut compacted.notes);
        let kept = compacted.records_kept;
        let dropped = compacted.records_dropped;
        let is_stale = open.compactor.is_stale(&open.segments, &compacted);
        let freed = open.start_swap(compacted);
        if is_stale {
            self.installing.remove(&log);
        }
        if !markers.is_empty() {
            cx.out.inputs.push(Input::AbortsRemoved { log, generation, markers });
        }
        warnings.into_iter().for_each(|warning| cx.report(Level::Warn, warning));
        let freed = self.running.get_mut(&log).map_or(freed, |round| {
            round.freed_bytes += freed;
            round.freed_bytes
        });
        let summary = format!("{name}: compaction dropped {dropped} records, kept {kept}, freed {freed} bytes");
        self.queue_swap(cx, log, generation, freed, summary);
        None
    }

    /// Has the flusher continue a swap that stopped earlier. Returns false if the log has no unfinished swap.
    fn resume_swap(&mut self, cx: &mut Cx<'_, D>, log: LogId, generation: u32) -> bool {
        let (_, open) = cx.expect_open(log, generation);
        if !open.compactor.has_unfinished_swap() {
            return false;
        }
        let summary = format!("{}: completed the interrupted swap of compacted segments", open.name().dir_name());
        if !self.swapping.contains_key(&log) {
            self.queue_swap(cx, log, generation, 0, summary);
        }
        true
    }

    fn queue_swap(&mut self, cx: &mut Cx<'_, D>, log: LogId, generation: u32, freed_bytes: u64, summary: String) {
        let (dir, open) = cx.expect_open(log, generation);
        let (pending, io) =
            open.compactor.defer_swap(&open.segments, &mut open.deferred).expect("the log has an unfinished swap");
        cx.dirs[dir].tasks.push(Task::Deferred(io));
        self.swapping.insert(log, Swap { pending, generation, freed_bytes, summary });
    }

    /// The logs whose files are being swapped, each with the flusher's result once there is one.
    pub(crate) fn swap_outcomes(&self) -> Vec<(LogId, Option<DiskResult<()>>)> {
        self.swapping.iter().map(|(log, swap)| (*log, swap.pending.outcome())).collect()
    }

    /// Ends a swap that is done or has stopped. One whose log was closed ends at once, because it precedes the next open.
    pub(crate) fn end_swap(
        &mut self,
        cx: &mut Cx<'_, D>,
        log: LogId,
        outcome: Option<DiskResult<()>>,
    ) -> Option<EndedSwap> {
        let generation = self.swapping.get(&log)?.generation;
        if outcome.is_none() && cx.open_log(log, generation).is_ok() {
            return None;
        }
        let swap = self.swapping.remove(&log)?;
        let may_continue = outcome.is_none_or(|outcome| self.apply_swap(cx, log, &swap, outcome));
        Some(EndedSwap { log, generation, may_continue })
    }

    /// Goes on with the round's next part, or ends the round.
    pub(crate) fn continue_after_swap(&mut self, cx: &mut Cx<'_, D>, swap: EndedSwap) -> Option<EndedRound> {
        let EndedSwap { log, generation, may_continue } = swap;
        let is_installed = cx.open_log(log, generation).is_ok_and(|(_, open)| !open.compactor.has_unfinished_swap());
        if let Some(round) = self.installing.remove(&log)
            && is_installed
        {
            self.paused.push_back((log, round));
            None
        } else if self.running.contains_key(&log) {
            self.end_round(cx, log, may_continue)
        } else {
            // The swap was resumed after its round had ended.
            Some(EndedRound { log, retention: None, next_round: None })
        }
    }

    /// Applies the outcome of an attempt to swap. Returns whether the log may be queued again at once.
    fn apply_swap(&self, cx: &mut Cx<'_, D>, log: LogId, swap: &Swap, outcome: DiskResult<()>) -> bool {
        let Ok((dir, open)) = cx.open_log(log, swap.generation) else { return true };
        let was_cleaned_to = open.compactor.cleaned_to();
        let has_transactions = open.txn_index.has_transactions();
        let outcome = outcome.map(|()| open.queue_txn_indexes()).and_then(|()| write_side_files(cx, log));
        let (_, open) = cx.expect_open(log, swap.generation);
        if let Err(error) = outcome {
            if error.kind == DiskErrorKind::Full {
                let message = format!("{}: compaction continues at the next check: {error}", open.name().dir_name());
                cx.report(Level::Warn, message);
            } else {
                cx.disk_failed(dir, &error);
            }
            return false;
        }
        open.finish_swap();
        let key = checkpoint_key(open.name());
        let cleaned_to = open.compactor.cleaned_to();
        cx.dirs[dir].checkpoints.on_compacted(key, cleaned_to);
        if !self.installing.contains_key(&log) {
            cx.report(Level::Info, swap.summary.clone());
        }
        // Until the new transaction indexes are synced, a crash would make recovery rebuild them.
        if has_transactions
            && cx.admit_after_writes(log, Operation::SyncIfDirty { generation: swap.generation }).is_some()
        {
            sync_if_dirty(cx, log, swap.generation);
        }
        cleaned_to > was_cleaned_to || swap.freed_bytes > 0
    }

    /// Frees a round's thread. With `may_continue`, the log is queued again at once if it has more work. A log whose
    /// round achieved nothing waits for the node's next request instead.
    fn end_round(&mut self, cx: &mut Cx<'_, D>, log: LogId, may_continue: bool) -> Option<EndedRound> {
        let Some(RunningRound { request, is_retention_postponed, .. }) = self.running.remove(&log) else {
            cx.out.report_bug(log, "a round of compaction has ended twice");
            return None;
        };
        self.installing.remove(&log);
        cx.logs.unlock_segments(log);
        let retention = if is_retention_postponed { Some(request) } else { None };
        let next_round = if may_continue { Some(request) } else { None };
        Some(EndedRound { log, retention, next_round })
    }

    pub(crate) fn continue_after_round(
        &mut self,
        cx: &mut Cx<'_, D>,
        moves: &Moves<D>,
        now: Millis,
        round: EndedRound,
    ) {
        if let Some(request) = round.retention {
            self.check(cx, moves, now, round.log, request);
        }
        if let Some(request) = round.next_round {
            self.requeue(cx, moves, now, round.log, request);
        }
    }
}

#[cfg(test)]
mod tests;
