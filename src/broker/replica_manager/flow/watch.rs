//! Scans the replication of the recently written partitions that this broker leads, once every `Tuning::queue_ms`.
//!
//! One scan finds the overdue commits, updates the [pace](kq_flow::Pace) of each lagging broker, and measures how
//! long commits wait for each ISR member. An append only has to put its log on the list.

use super::waits::{CommitWaits, Timed};
use super::{Flow, LogFlow, bytes_of, released_end};
use crate::broker::context::{Cx, Event, NodeState};
use crate::broker::replica_manager::{HostedReplica, Replicas};
use kq_base::collections::{CollectMap, SmallMap};
use kq_base::types::{LogId, Millis, NodeId, Offset};
use kq_flow::{Replicated, Scope, Tuning};
use kq_meta::ResourceType;
use kq_replica::{Leader, Reached};
use std::collections::BTreeMap;

/// The decay of a log's record size sample keeps at least this many records.
const SAMPLE_RECORDS_MIN: u64 = 8;

/// The state of the periodic replication scan. It lists only the logs with recent appends or pending commits, so idle
/// partitions cost nothing.
#[derive(Debug, Default)]
pub(super) struct Watch {
    pub scan_at: Option<Millis>,
    pub logs: Vec<LogId>,
    waits: SmallMap<NodeId, CommitWaits>,
    /// When a scan last found new records that a follower had to replicate.
    replicated_at: Option<Millis>,
    /// When a commit last waited for a follower from one scan to the next.
    late_at: Option<Millis>,
    /// The directories whose backlog was at its limit at the last scan.
    lagging_dirs: Vec<usize>,
}

/// The scan's state for one leader with followers. It times the commit of one offset at once, and keeps each replica's
/// last position to compute its progress.
#[derive(Debug, Default)]
pub(super) struct WatchedLog {
    /// The timed commit, or the one before it, has waited longer than `Tuning::slow_ms`.
    pub is_overdue: bool,
    /// The brokers whose paces throttle this log's producers.
    pub paced_by: Vec<NodeId>,
    has_new_records: bool,
    appended_at: Millis,
    /// The commit being timed: the log end offset at an earlier scan, which is not committed yet, and that scan's time.
    pub timed_commit: Option<(Offset, Millis)>,
    /// The bytes and the records of recent appends, from which offset differences are converted to bytes.
    sample: (u64, u64),
    /// As of the last scan: the offset below which records had left the window, and each replica's synced offset.
    released: Offset,
    synced: SmallMap<NodeId, Offset>,
}

impl Watch {
    #[inline]
    pub(crate) fn start(&mut self, now: Millis, tuning: &Tuning) {
        self.scan_at.get_or_insert(now + tuning.queue_ms);
    }
}

impl Flow {
    /// Puts a leader that has followers on the scan's list, and samples its last append, which began at `start`.
    pub(super) fn watch_append(&mut self, state: &NodeState, log: LogId, own: &mut LogFlow, start: Offset) {
        let watched = own.watched.get_or_insert_with(|| {
            self.watch.logs.push(log);
            self.watch.start(state.now, &state.tuning);
            Box::new(WatchedLog { released: start, ..WatchedLog::default() })
        });
        let (bytes, records) = own.last_append;
        watched.sample = (watched.sample.0 + bytes, watched.sample.1 + records);
        watched.has_new_records = true;
        watched.appended_at = state.now;
    }
}

impl WatchedLog {
    /// Checks whether the timed commit is overdue. Once it completes, starts to time the current log end offset.
    fn update_timed_commit(&mut self, now: Millis, leader: &Leader, tuning: &Tuning) {
        let is_open = |offset: Offset| leader.high_watermark() < offset && !leader.is_under_min_isr();
        let is_late = self.timed_commit.is_some_and(|(_, since)| now - since > tuning.slow_ms);
        if self.timed_commit.is_some_and(|(offset, _)| is_open(offset) && offset <= leader.appended()) {
            self.is_overdue |= is_late;
        } else {
            self.timed_commit = if is_open(leader.appended()) { Some((leader.appended(), now)) } else { None };
            self.is_overdue = is_late && self.timed_commit.is_some();
        }
    }

    /// Of the ISR members that block the timed commit, the one that is farthest behind.
    pub(crate) fn slowest_member(&self, node: NodeId, leader: &Leader) -> Option<NodeId> {
        let (offset, _) = self.timed_commit?;
        let spared = leader.spared_member(node);
        let needed = |it: &Reached| if Some(it.node) == spared { it.appended } else { it.synced };
        let behind = leader.positions(node).filter(|it| it.is_awaited && needed(it) < offset);
        behind.min_by_key(|it| (it.appended.min(offset), it.synced)).map(|it| it.node)
    }

    /// Adds each replica's progress since the last scan to the totals of its broker.
    fn count_progress(
        &mut self,
        leader: &Leader,
        replicas: impl Iterator<Item = Reached>,
        totals: &mut SmallMap<NodeId, Replicated>,
    ) {
        let released_before = self.released;
        self.released = released_end(leader, self.is_overdue).max(released_before);
        for replica in replicas {
            let synced_before = self.synced.insert(replica.node, replica.synced).unwrap_or(released_before);
            let is_late = replica.synced < released_before;
            let total = totals.get_or_insert_default(replica.node);
            total.released += bytes_of(self.released - released_before, self.sample);
            total.stored += bytes_of(replica.synced - synced_before, self.sample);
            total.lag += bytes_of(leader.appended() - replica.synced, self.sample);
            total.is_late |= is_late;
            total.is_catching_up |= is_late && !replica.is_awaited;
        }

        // Older appends count less, but a few records always stay.
        let (bytes, records) = self.sample;
        let kept = (records / 2).max(records.min(SAMPLE_RECORDS_MIN));
        self.sample = (bytes_of(kept as Offset, (bytes, records)), kept);
    }
}

impl Flow {
    pub(super) fn scan_replication(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut Replicas) {
        let now = cx.now;
        let tuning = &cx.state.tuning;
        self.check_backlogs(cx);
        self.drop_idle_logs(cx.state, replicas);
        self.update_timed_waits(cx.state, replicas);

        let mut totals = SmallMap::new();
        for index in 0..self.watch.logs.len() {
            let log = self.watch.logs[index];
            let hosted = replicas.expect_mut(log);
            self.scan_log(cx.state, log, hosted, &mut totals);
            self.count_committed(cx.state, hosted);
        }
        self.update_paces(cx.state, replicas, &totals);

        let Flow { dirs, watch, .. } = self;
        for waits in watch.waits.values_mut() {
            if std::mem::take(&mut waits.has_traffic) && waits.timed.is_none() {
                waits.add(now, 0, tuning);
            }
        }
        let has_backlog = dirs.iter().any(|dir| dir.backlog.bytes() > 0);
        watch.scan_at = if has_backlog || !watch.logs.is_empty() { Some(now + tuning.queue_ms) } else { None };
    }

    /// Notifies the controller at once when a backlog reaches its limit or has drained.
    fn check_backlogs(&mut self, cx: &mut Cx<'_, '_>) {
        let mut lagging = Vec::new();
        for (index, dir) in self.dirs.iter_mut().enumerate() {
            dir.backlog.check_limits(cx.now, cx.settings.cluster.replica.lag_time_max_ms, &cx.state.tuning);
            if dir.backlog.is_at_limit() {
                lagging.push(index);
            }
        }
        if lagging != self.watch.lagging_dirs {
            self.watch.lagging_dirs = lagging;
            cx.emit(Event::HeartbeatDue);
        }
    }

    fn drop_idle_logs(&mut self, state: &NodeState, replicas: &mut Replicas) {
        let is_busy =
            |log: &WatchedLog| log.timed_commit.is_some() || state.now - log.appended_at <= state.tuning.period_ms;
        self.watch.logs.retain(|log| {
            let Some(hosted) = replicas.hosted_mut(*log) else { return false };
            let leads = hosted.leader().is_ok();
            hosted.flow.watched.take_if(|watched| !leads || !is_busy(watched));
            hosted.flow.watched.is_some()
        });
    }

    /// Passes each broker's progress to its pace, and gives each log the paces that apply to it.
    fn update_paces(&mut self, state: &NodeState, replicas: &mut Replicas, totals: &SmallMap<NodeId, Replicated>) {
        let Flow { paces, watch, is_congested, .. } = self;
        for node in totals.keys() {
            paces.get_or_insert_default(*node);
        }
        for (node, pace) in paces.iter_mut() {
            pace.update(state.now, totals.get(node).copied().unwrap_or_default(), &state.tuning);
        }
        if paces.values().all(|pace| pace.scope() == Scope::None) {
            return;
        }

        *is_congested = true;
        for log in &watch.logs {
            let hosted = replicas.expect_mut(*log);
            let mut watched = hosted.flow.watched.take().expect("the log is on the list");
            let leader = hosted.leader().expect("a watched log leads");
            let slowest = watched.slowest_member(state.node, leader);
            let applies = |node: &NodeId| match paces.get(node).map_or(Scope::None, |pace| pace.scope()) {
                Scope::None => false,
                // The window already follows the local disk.
                Scope::Overdue => watched.is_overdue && slowest == Some(*node) && *node != state.node,
                Scope::All => true,
            };
            let paced_by = paced_replicas(state, hosted, leader).map(|it| it.node).filter(applies).collect();
            watched.paced_by = paced_by;
            hosted.flow.watched = Some(watched);
        }
    }

    fn update_timed_waits(&mut self, state: &NodeState, replicas: &Replicas) {
        let watch = &mut self.watch;
        for (node, waits) in watch.waits.iter_mut() {
            let Some(timed) = &mut waits.timed else { continue };
            let leader = replicas.hosted(timed.log).and_then(|hosted| hosted.leader().ok());
            let replica = leader.and_then(|leader| leader.positions(state.node).find(|it| it.node == *node));
            match leader.zip(replica) {
                Some((leader, replica)) if is_waited_for(state, leader, replica, timed.offset) => {
                    timed.waited_ms = state.now - timed.since;
                    if replica.is_awaited && *node != state.node {
                        watch.late_at = Some(state.now);
                    }
                }
                _ => {
                    let waited_ms = timed.waited_ms;
                    waits.timed = None;
                    waits.add(state.now, waited_ms, &state.tuning);
                }
            }
        }
    }

    fn scan_log(
        &mut self,
        state: &NodeState,
        log: LogId,
        hosted: &mut HostedReplica,
        totals: &mut SmallMap<NodeId, Replicated>,
    ) {
        let mut watched = hosted.flow.watched.take().expect("the log is on the list");
        let leader = hosted.leader().expect("a watched log leads");
        watched.update_timed_commit(state.now, leader, &state.tuning);
        watched.count_progress(leader, paced_replicas(state, hosted, leader), totals);
        watched.paced_by.clear();

        let watch = &mut self.watch;
        let has_traffic = std::mem::take(&mut watched.has_new_records);
        for replica in leader.positions(state.node).filter(|replica| is_timed(state, *replica)) {
            let waits = watch.waits.get_or_insert_default(replica.node);
            waits.has_traffic |= has_traffic;
            if waits.timed.is_none() && is_waited_for(state, leader, replica, leader.appended()) {
                waits.timed = Some(Timed { log, offset: leader.appended(), since: state.now, waited_ms: 0 });
            }
            if has_traffic && replica.node != state.node {
                watch.replicated_at = Some(state.now);
            }
        }
        hosted.flow.watched = Some(watched);
    }

    /// How long commits have recently waited for each broker, this one included, for the health report.
    ///
    /// Each broker is reported with its longest recent wait, capped at the highest median of any broker. The slowest
    /// broker thus gets its median, so one outlier cannot make it look slow. The others get their worst case, so one
    /// with occasional long waits does not pass as the fast peer that the controller compares it with.
    pub(crate) fn commit_waits(&self, state: &NodeState) -> BTreeMap<NodeId, Millis> {
        let since = state.now - state.tuning.wait_span_ms();
        let known =
            || self.watch.waits.iter().filter_map(|(node, it)| Some((*node, it, it.median_ms(since, &state.tuning)?)));
        let slowest_ms = known().map(|(.., median_ms)| median_ms).max().unwrap_or(0);
        known().map(|(node, waits, _)| (node, waits.longest_ms().min(slowest_ms))).collect_map()
    }

    /// Whether commits have recently depended on followers.
    #[inline]
    pub(crate) fn is_replicating(&self, state: &NodeState) -> bool {
        self.watch.replicated_at.is_some_and(|at| state.now - at < state.tuning.memory_ms)
    }

    /// Whether a commit has recently waited for a follower for `Tuning::queue_ms` or longer.
    pub(crate) fn is_replication_late(&self, state: &NodeState) -> bool {
        self.watch.late_at.is_some_and(|at| state.now - at < state.tuning.memory_ms)
    }
}

/// Whether waits for a replica are measured. A broker that is out of the ISRs for its slowness is measured too, because a
/// controller of release 0.8.0 detects its recovery in this way. Other replicas outside the ISR are not, because they may be throttled.
fn is_timed(state: &NodeState, replica: Reached) -> bool {
    replica.is_awaited || state.image.is_slow_broker(replica.node)
}

fn is_waited_for(state: &NodeState, leader: &Leader, replica: Reached, offset: Offset) -> bool {
    let is_needed = if replica.is_awaited { leader.high_watermark() < offset } else { is_timed(state, replica) };
    is_needed && replica.synced < offset && offset <= leader.appended()
}

/// The replicas whose lag may throttle this log's producers.
fn paced_replicas(state: &NodeState, hosted: &HostedReplica, leader: &Leader) -> impl Iterator<Item = Reached> {
    leader.positions(state.node).filter(|replica| replica.synced >= 0 && !is_held_back(state, hosted, *replica))
}

/// Whether a replica is kept behind on purpose, so that throttling producers would not help it: a replication quota
/// applies, its broker is out of the ISRs for its slowness, or self-healing is adding it.
fn is_held_back(state: &NodeState, hosted: &HostedReplica, replica: Reached) -> bool {
    let name = &hosted.name;
    let is_healing = || {
        let moves = &state.image.tables().healing_moves.get_or_default(&name.topic_id).moves;
        let is_new =
            state.image.partition(name.topic_id, name.partition).is_some_and(|it| it.adding.contains(&replica.node));
        is_new && moves.contains_key(&name.partition)
    };
    !replica.is_awaited
        && (is_throttled(state, hosted, replica.node) || state.image.is_slow_broker(replica.node) || is_healing())
}

/// A list of throttled replicas often outlives its reassignment, and means nothing without a rate.
fn is_throttled(state: &NodeState, hosted: &HostedReplica, follower: NodeId) -> bool {
    let rates = &state.settings.cluster.replica;
    let partition = hosted.name.partition;
    let has_follower_rate = || {
        let own = state.image.overrides(ResourceType::Broker, &follower.to_string());
        rates.follower_throttled_rate < i64::MAX
            || own.contains_key(kq_config::declared!(Broker, "follower.replication.throttled.rate"))
    };
    (hosted.settings.leader_throttled.has(partition, state.node) && rates.leader_throttled_rate < i64::MAX)
        || (hosted.settings.follower_throttled.has(partition, follower) && has_follower_rate())
}
