//! [`Repairs`]: obtains intact batches for the damage that storage has found, and serves them to other replicas.
//!
//! A damaged replica stays in the ISR, because the rest of its log may be another replica's only source. In each round
//! it asks every source about every damaged range, with one operation per log at a time.

mod round;
mod serve;
mod status;

pub(crate) use serve::{Action, ReplicaCall, ReplicaResult};
pub use status::RangeState;

use super::continuation::repair_call;
use super::{Cx, META_LOG, MetadataLog, PeerQueue, RemoteLogManager, ReplicaManager, Replicas};
use crate::broker::replica_manager::damage;
use kq_base::event::Level;
use kq_base::monitoring::health::DamagedRange;
use kq_base::types::{LogId, Millis, NodeId};
use kq_step::{Effect, RepairError, ScrubCommand, ScrubEvent, ScrubProgress};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Maximum number of logs with an operation in flight.
const RUNNING_MAX: usize = 4;
/// Maximum size of one read from a source, unless its first batch is larger.
const READ_BYTES_MAX: u32 = 1 << 20;

#[derive(Debug, Default)]
pub(crate) struct Repairs {
    tasks: BTreeMap<LogId, Task>,
    /// Each task is either here or in `running`.
    due: BTreeSet<(Millis, LogId)>,
    running: BTreeMap<LogId, Operation>,
    peers: PeerQueue<ReplicaCall>,
    server: serve::Server,
    progress: ScrubProgress,
    /// The ranges whose damage has ended since an operator last started a pass.
    resolved: VecDeque<(LogId, DamagedRange, RangeState)>,
    repaired_ranges: u64,
    given_up_ranges: u64,
}

/// The repair of one log.
#[derive(Debug, Default)]
struct Task {
    entries: Vec<Entry>,
    due_at: Millis,
    backoff_ms: Millis,
}

#[derive(Clone, Debug)]
struct Entry {
    range: DamagedRange,
    /// The range before parts of it were repaired.
    found: DamagedRange,
    found_at: Millis,
    state: RangeState,
    /// The sources that this round has asked.
    tried: BTreeMap<Source, Outcome>,
    /// The operator accepts the loss, if one more round finds no copy.
    is_loss_accepted: bool,
    /// A part of `found` holds a placeholder from another source.
    has_loss: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Replica(NodeId),
    Bucket,
}

/// Why a source has not repaired a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// It may have a copy.
    Unavailable,
    /// Its log ends before the range.
    Behind,
    /// Its copy is damaged or deleted, or has another history.
    Missing,
    /// Its copy is intact, but compacted differently.
    Mismatch,
    /// It has a placeholder, because an operator has given up its copy.
    GivenUp,
}

#[derive(Debug)]
enum Operation {
    /// A read from a replica or the bucket, or a request for the leader's approval of a new copy.
    Request,
    Repair(DamagedRange, Source),
    CopyPlaceholder(DamagedRange, Source),
    GiveUp,
}

impl Repairs {
    pub(crate) fn peers(&self) -> &PeerQueue<ReplicaCall> {
        &self.peers
    }

    pub(crate) fn peers_mut(&mut self) -> &mut PeerQueue<ReplicaCall> {
        &mut self.peers
    }

    pub(crate) fn progress(&self) -> ScrubProgress {
        self.progress
    }

    #[inline]
    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.due.first().filter(|_| self.running.len() < RUNNING_MAX).map(|(at, _)| *at)
    }

    #[inline]
    pub(crate) fn tick(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, remote: &RemoteLogManager) {
        while self.deadline().is_some_and(|at| at <= cx.now)
            && let Some((_, log)) = self.due.pop_first()
        {
            self.advance(cx, replicas, remote, log);
        }
    }

    pub(crate) fn on_event(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        metadata: &mut MetadataLog,
        event: ScrubEvent,
    ) {
        match event {
            ScrubEvent::Damage { log, ranges } => {
                if log == META_LOG && !ranges.is_empty() {
                    metadata.request_snapshot(cx);
                }
                self.on_damage(cx, replicas.table(), log, &ranges);
                damage::set_damaged_ranges(cx, replicas.table_mut(), log, ranges);
            }
            ScrubEvent::Verified { log, offsets, is_complete } => self.on_verified(cx, log, &offsets, is_complete),
            ScrubEvent::Read { token, result } => self.on_read(cx, token, result),
            ScrubEvent::Repaired { log, result } => match (self.finish(cx.now, log), result) {
                (
                    Some(Operation::Repair(range, source) | Operation::CopyPlaceholder(range, source)),
                    Err(RepairError::Mismatch),
                ) => {
                    self.record(log, &range, source, Outcome::Mismatch);
                }
                (_, Err(RepairError::Failed(reason))) => {
                    cx.log(Level::Warn, format!("cannot repair {}: {reason}", status::log_name(replicas.table(), log)));
                }
                _ => {}
            },
            ScrubEvent::StateOutdated { log, generation } => replicas.reload_producers(cx, log, generation),
            ScrubEvent::Progress(progress) => self.progress = progress,
        }
    }

    /// Starts a pass over these logs or over all, and tries their known damage again.
    pub(crate) fn start_pass(&mut self, cx: &mut Cx<'_, '_>, logs: Option<Vec<LogId>>) {
        let is_chosen = |log: &LogId| logs.as_ref().is_none_or(|logs| logs.contains(log));
        self.resolved.retain(|(log, ..)| !is_chosen(log));
        let mut retried = Vec::new();
        for (log, task) in self.tasks.iter_mut().filter(|(log, _)| is_chosen(log)) {
            task.entries.iter_mut().for_each(|entry| entry.state = RangeState::Repairing);
            retried.push(*log);
        }
        retried.into_iter().for_each(|log| self.schedule(log, cx.now));
        if logs.as_ref().is_none_or(|logs| !logs.is_empty()) {
            self.progress.is_running = true;
            send(cx, ScrubCommand::Start { logs });
        }
    }

    /// Accepts the loss of exactly this range, provided that every source was tried.
    pub(crate) fn give_up(&mut self, now: Millis, log: LogId, range: &DamagedRange) {
        if let Some(entry) = self.entry(log, range).filter(|entry| entry.state.can_be_given_up()) {
            entry.is_loss_accepted = true;
            entry.state = RangeState::Repairing;
            self.schedule(log, now);
        }
    }

    pub(crate) fn check_invariants(&self) {
        assert!(self.running.len() <= RUNNING_MAX, "operations are limited");
        assert!(self.due.iter().all(|(_, log)| self.tasks.contains_key(log)), "only a task is due");
        for (log, task) in &self.tasks {
            let is_due = self.due.contains(&(task.due_at, *log));
            assert_ne!(is_due, self.running.contains_key(log), "a task is either due or running");
            assert!(!task.entries.is_empty(), "a task ends with its last range");
            for Entry { range, found, .. } in &task.entries {
                assert!(found.start <= range.start && range.end <= found.end, "{range:?} is a part of {found:?}");
            }
        }
    }

    fn on_damage(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, log: LogId, ranges: &[DamagedRange]) {
        self.server.forget(log);
        let mut former = self.tasks.remove(&log).unwrap_or_default();
        if let Some(Operation::CopyPlaceholder(range, _)) = self.running.get(&log)
            && !ranges.contains(range)
        {
            former.entries.iter_mut().for_each(|entry| entry.has_loss |= entry.range == *range);
        }
        self.due.remove(&(former.due_at, log));
        let overlaps = |a: &DamagedRange, b: &DamagedRange| a == b || (a.start < b.end && b.start < a.end);
        for gone in former.entries.iter().filter(|entry| !ranges.iter().any(|range| overlaps(range, &entry.range))) {
            let (range, state) = match self.running.get(&log) {
                Some(Operation::GiveUp) => (&gone.range, RangeState::GivenUp),
                _ if gone.has_loss => (&gone.found, RangeState::GivenUp),
                Some(Operation::Repair(..)) => (&gone.found, RangeState::Repaired),
                _ if log == META_LOG || replicas.is_recopying(log) => (&gone.found, RangeState::Replaced),
                _ => (&gone.found, RangeState::Deleted),
            };
            self.resolve(cx, replicas, log, range.clone(), state);
        }
        let mut entries = Vec::new();
        let mut has_new = false;
        for range in ranges {
            let found = match former.entries.iter().find(|entry| overlaps(range, &entry.range)) {
                Some(known) if known.range == *range => {
                    entries.push(known.clone());
                    continue;
                }
                Some(known) => known.found.start.min(range.start)..known.found.end.max(range.end),
                None => {
                    status::log_state(cx, replicas, log, range, RangeState::Repairing);
                    has_new = true;
                    range.clone()
                }
            };
            let has_loss = former.entries.iter().any(|entry| entry.has_loss && overlaps(range, &entry.range));
            let range = range.clone();
            let state = RangeState::Repairing;
            let tried = BTreeMap::new();
            entries.push(Entry { range, found, found_at: cx.now, state, tried, is_loss_accepted: false, has_loss });
        }
        if !entries.is_empty() {
            self.tasks.insert(log, Task { entries, ..Task::default() });
            self.schedule(log, cx.now);
        }
        if has_new {
            round::step_aside(cx, replicas, log);
        }
    }

    fn entry(&mut self, log: LogId, range: &DamagedRange) -> Option<&mut Entry> {
        self.tasks.get_mut(&log)?.entries.iter_mut().find(|entry| entry.range == *range)
    }

    fn record(&mut self, log: LogId, range: &DamagedRange, source: Source, outcome: Outcome) {
        if let Some(entry) = self.entry(log, range) {
            entry.tried.insert(source, outcome);
        }
    }

    /// Sets the time at which a task continues, unless it waits for an operation.
    fn schedule(&mut self, log: LogId, at: Millis) {
        if let Some(task) = self.tasks.get_mut(&log).filter(|_| !self.running.contains_key(&log)) {
            self.due.remove(&(std::mem::replace(&mut task.due_at, at), log));
            self.due.insert((at, log));
        }
    }

    /// Ends a log's operation. Its task continues at once.
    fn finish(&mut self, now: Millis, log: LogId) -> Option<Operation> {
        let operation = self.running.remove(&log);
        self.schedule(log, now);
        operation
    }
}

fn send(cx: &mut Cx<'_, '_>, command: ScrubCommand) {
    cx.out.push(Effect::Scrub(Box::new(command)));
}

/// The longest pause between two rounds, and the time that passing obstacles are given.
fn retry_interval_ms_max(cx: &Cx<'_, '_>) -> Millis {
    cx.settings.cluster.broker_session_timeout_ms.max(1)
}
