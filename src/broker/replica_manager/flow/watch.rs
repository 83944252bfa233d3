//! Looks at the replication of the partitions that this broker leads and that have new records, once in each queue time.
//!
//! That one look finds the commits that are overdue, the [`Pace`] of each broker that is behind, and how long commits wait for
//! each member. An append only has to put its log on the list.

use super::waits::{CommitWaits, Timed};
use super::{Flow, LogFlow, bytes_of};
use crate::broker::context::{Cx, Event, NodeState};
use crate::broker::replica_manager::{HostedReplica, ReplicaManager, State};
use crate::collections::{CollectMap, SmallMap};
use crate::flow::{Pace, Replicated, Tuning};
use crate::health::Problem;
use crate::replica::{Leader, Reached};
use crate::types::{LogId, Millis, NodeId, Offset};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Watch {
    pub scan_at: Option<Millis>,
    period_end: Millis,
    logs: Vec<LogId>,
    waits: SmallMap<NodeId, CommitWaits>,
    /// When commits last depended on a follower, and when they last waited for one from one scan to the next.
    replicated_at: Option<Millis>,
    late_at: Option<Millis>,
    /// The directories whose backlog was at its limit at the last scan.
    lagging_dirs: Vec<usize>,
}

#[derive(Debug, Default)]
pub(super) struct WatchedLog {
    pub is_overdue: bool,
    /// It was so when this period began.
    was_overdue: bool,
    pub paced_by: Option<NodeId>,
    has_new_records: bool,
    /// The log end at an earlier scan, which is not committed yet, and the time of that scan.
    mark: Option<(Offset, Millis)>,
    /// The bytes and the records that were appended in this period.
    period: (u64, u64),
    /// What each replica had synced when this period began. `start` stands for them in the first one.
    synced: SmallMap<NodeId, Offset>,
    start: Offset,
}

impl Watch {
    #[inline]
    pub fn start(&mut self, now: Millis, tuning: &Tuning) {
        if self.scan_at.is_none() {
            self.scan_at = Some(now + tuning.queue_ms);
            self.period_end = now + tuning.period_ms;
        }
    }
}

impl Flow {
    /// Counts the last append of a leader that has followers. It began at `start`.
    pub(super) fn watch_append(&mut self, state: &NodeState, log: LogId, own: &mut LogFlow, start: Offset) {
        let watched = own.watched.get_or_insert_with(|| {
            self.watch.logs.push(log);
            self.watch.start(state.now, &state.tuning);
            Box::new(WatchedLog { start, ..WatchedLog::default() })
        });
        let (bytes, records) = own.last_append;
        watched.period = (watched.period.0 + bytes, watched.period.1 + records);
        watched.has_new_records = true;
        if let Some(pace) = watched.paced_by.and_then(|node| self.paces.get_mut(&node)) {
            pace.charge(bytes, &state.tuning);
        }
    }
}

impl WatchedLog {
    fn update_mark(&mut self, now: Millis, leader: &Leader, tuning: &Tuning) {
        let is_open = |offset: Offset| leader.high_watermark() < offset && !leader.is_under_min_isr();
        let is_late = self.mark.is_some_and(|(_, since)| now - since > tuning.slow_ms);
        if self.mark.is_some_and(|(offset, _)| is_open(offset) && offset <= leader.appended()) {
            self.is_overdue |= is_late;
        } else {
            self.mark = is_open(leader.appended()).then_some((leader.appended(), now));
            self.is_overdue = is_late && self.mark.is_some();
        }
    }

    /// Of the members that keep the mark from being committed, the one that is farthest from it.
    fn slowest_member(&self, node: NodeId, leader: &Leader) -> Option<NodeId> {
        let (offset, _) = self.mark?;
        let spared = leader.spared_member(node);
        let needed = |it: &Reached| if Some(it.node) == spared { it.appended } else { it.synced };
        let behind = leader.positions(node).filter(|it| it.is_awaited && needed(it) < offset);
        behind.min_by_key(|it| (it.appended.min(offset), it.synced)).map(|it| it.node)
    }
}

impl ReplicaManager {
    pub(super) fn scan_replication(&mut self, cx: &mut Cx<'_, '_>) {
        let now = cx.now;
        let tuning = &cx.state.tuning;
        self.check_backlogs(cx);
        if now >= self.flow.watch.period_end {
            self.flow.watch.period_end = now + tuning.period_ms;
            self.end_period(cx.state);
        }

        self.update_timed_waits(cx.state);
        let mut delaying = Vec::new();
        for index in 0..self.flow.watch.logs.len() {
            let log = self.flow.watch.logs[index];
            delaying.extend(self.scan_log(cx.state, log).filter(|node| !delaying.contains(node)));
            self.count_committed(cx.state, log);
        }

        let Flow { dirs, paces, watch, is_congested, .. } = &mut self.flow;
        for waits in watch.waits.values_mut() {
            if std::mem::take(&mut waits.has_traffic) && waits.timed.is_none() {
                waits.add(now, 0);
            }
        }
        for (node, pace) in paces.iter_mut() {
            pace.update(now, delaying.contains(node), tuning);
            *is_congested |= pace.is_limiting();
        }
        let has_backlog = dirs.iter().any(|dir| dir.backlog.bytes() > 0);
        watch.scan_at = (has_backlog || !watch.logs.is_empty()).then_some(now + tuning.queue_ms);
    }

    /// Notifies the controller at once when a backlog reaches its limit or is worked off.
    fn check_backlogs(&mut self, cx: &mut Cx<'_, '_>) {
        let mut lagging = Vec::new();
        for (index, dir) in self.flow.dirs.iter_mut().enumerate() {
            dir.backlog.check_limits(cx.now, cx.settings.cluster.replica.lag_time_max_ms, &cx.state.tuning);
            lagging.extend(dir.backlog.is_at_limit().then_some(index));
        }
        if lagging != self.flow.watch.lagging_dirs {
            self.flow.watch.lagging_dirs = lagging;
            cx.emit(Event::HeartbeatDue);
        }
    }

    /// Passes each broker's progress to its pace, and drops the logs that were idle.
    fn end_period(&mut self, state: &NodeState) {
        let mut totals: SmallMap<NodeId, Replicated> = SmallMap::new();
        self.flow.watch.logs.retain(|log| {
            let Some(hosted) = self.hosted[log.0 as usize].as_mut() else { return false };
            let (Some(mut watched), State::Online(leader)) = (hosted.flow.watched.take(), &hosted.state) else {
                return false;
            };
            let (offered, records) = std::mem::take(&mut watched.period);
            let sample = if records > 0 { (offered, records) } else { hosted.flow.last_append };
            let stays_overdue = std::mem::replace(&mut watched.was_overdue, watched.is_overdue) && watched.is_overdue;
            for replica in leader.positions(state.node) {
                let before = watched.synced.insert(replica.node, replica.synced).unwrap_or(watched.start);
                if replica.synced < 0 || is_held_back(state, hosted, replica) {
                    continue;
                }
                let stored = if before < 0 { 0 } else { bytes_of(replica.synced - before, sample) };
                let lag = bytes_of(leader.appended() - replica.synced, sample);
                let total = totals.get_or_insert_default(replica.node);
                total.offered += offered;
                total.stored += stored;
                total.lag += lag;
                total.lag_out_of_sync += if replica.is_awaited { 0 } else { lag };
                if stays_overdue && replica.is_awaited {
                    *total.stored_overdue.get_or_insert(0) += stored;
                }
            }
            hosted.flow.watched = Some(watched).filter(|watched| offered > 0 || watched.mark.is_some());
            hosted.flow.watched.is_some()
        });

        for node in totals.keys() {
            self.flow.paces.get_or_insert_default(*node);
        }
        for (node, pace) in self.flow.paces.iter_mut() {
            pace.end_period(totals.get(node).copied().unwrap_or_default(), &state.tuning);
        }
    }

    fn update_timed_waits(&mut self, state: &NodeState) {
        let watch = &mut self.flow.watch;
        for (node, waits) in watch.waits.iter_mut() {
            let Some(timed) = &mut waits.timed else { continue };
            let leader = self.hosted[timed.log.0 as usize].as_ref().and_then(|hosted| hosted.leader().ok());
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
                    waits.add(state.now, waited_ms);
                }
            }
        }
    }

    /// Returns the follower that keeps the log's commits overdue.
    fn scan_log(&mut self, state: &NodeState, log: LogId) -> Option<NodeId> {
        let hosted = self.hosted[log.0 as usize].as_mut()?;
        let State::Online(leader) = &hosted.state else { return None };
        let mut watched = hosted.flow.watched.take()?;
        let Flow { paces, watch, .. } = &mut self.flow;
        watched.update_mark(state.now, leader, &state.tuning);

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

        // The window already follows the local disk.
        let slowest =
            watched.slowest_member(state.node, leader).filter(|node| watched.is_overdue && *node != state.node);
        let delaying = slowest.filter(|node| paces.get(node).is_some_and(Pace::makes_progress));
        let is_given_way = |replica: &Reached| {
            paces.get(&replica.node).is_some_and(Pace::is_giving_way) && !is_held_back(state, hosted, *replica)
        };
        watched.paced_by = delaying.or_else(|| leader.positions(state.node).find(is_given_way).map(|it| it.node));
        hosted.flow.watched = Some(watched);
        delaying
    }

    /// The time for which commits have recently waited for each broker, this one included.
    ///
    /// One long wait does not make a broker slow, but it shows that the broker is not at ease. So the slowest one has its usual
    /// wait, and the others have their longest, up to that.
    pub(crate) fn commit_waits(&self, state: &NodeState) -> BTreeMap<NodeId, Millis> {
        let since = state.now - state.tuning.wait_span_ms();
        let known = || self.flow.watch.waits.iter().filter_map(|(node, it)| Some((*node, it, it.median_ms(since)?)));
        let slowest_ms = known().map(|(.., median_ms)| median_ms).max().unwrap_or(0);
        known().map(|(node, waits, _)| (node, waits.longest_ms().min(slowest_ms))).collect_map()
    }

    /// Whether commits have recently depended on followers.
    #[inline]
    pub(crate) fn is_replicating(&self, state: &NodeState) -> bool {
        self.flow.watch.replicated_at.is_some_and(|at| state.now - at < state.tuning.memory_ms)
    }

    /// Whether they have recently waited longer for one than a queue may take.
    pub(crate) fn is_replication_late(&self, state: &NodeState) -> bool {
        self.flow.watch.late_at.is_some_and(|at| state.now - at < state.tuning.memory_ms)
    }

    /// Names the first partition whose commits have stalled.
    pub(crate) fn stalled_writes_problem(&self, state: &NodeState) -> Option<Problem> {
        let (hosted, slowest) = self.flow.watch.logs.iter().find_map(|log| {
            let hosted = self.hosted(*log)?;
            let watched = hosted.flow.watched.as_ref()?;
            watched.mark.filter(|(_, since)| state.now - since >= state.tuning.wait_span_ms())?;
            Some((hosted, watched.slowest_member(state.node, hosted.leader().ok()?)?))
        })?;
        let cause = format!("writes to {} keep waiting for broker {slowest}", hosted.name.dir_name());
        let hint = format!("check that broker's disk and network; `kq broker demote {slowest}` moves its leaders away");
        Some(Problem { node: state.node, kind: "writes_stalled", is_warning: false, cause, hint })
    }
}

/// A slow broker is timed until it keeps up. Other replicas outside the ISR may be throttled.
fn is_timed(state: &NodeState, replica: Reached) -> bool {
    replica.is_awaited || state.image.is_slow_broker(replica.node)
}

fn is_waited_for(state: &NodeState, leader: &Leader, replica: Reached, offset: Offset) -> bool {
    let is_needed = if replica.is_awaited { leader.high_watermark() < offset } else { is_timed(state, replica) };
    is_needed && replica.synced < offset && offset <= leader.appended()
}

/// Whether a replica is kept behind on purpose, so that producers would give way in vain.
fn is_held_back(state: &NodeState, hosted: &HostedReplica, replica: Reached) -> bool {
    let name = &hosted.name;
    let settings = &hosted.settings;
    let is_healing = || {
        let moves = &state.image.tables().healing_moves.get_or_default(&name.topic_id).moves;
        let is_new =
            state.image.partition(name.topic_id, name.partition).is_some_and(|it| it.adding.contains(&replica.node));
        is_new && moves.contains_key(&name.partition)
    };
    !replica.is_awaited
        && (settings.leader_throttled.has(name.partition, state.node)
            || settings.follower_throttled.has(name.partition, replica.node)
            || state.image.is_slow_broker(replica.node)
            || is_healing())
}
