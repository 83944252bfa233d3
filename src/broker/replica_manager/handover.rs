//! [`Handovers`]: the leader's side of a planned change of leader (rule 34).
//!
//! The leader waits until its successor has nearly caught up, pauses appends, and makes an [`Offer`] once the successor
//! has the log. If the controller is slow to respond, appends resume, and are acknowledged only once they are committed.

use super::flow::Flow;
use super::space::full_dir;
use super::{AppendWait, HostedReplica, Replicas, State};
use crate::broker::context::{Cx, Event, NodeState};
use crate::broker::purgatory::{PartitionStatus, Token};
use kq_base::event::Level;
use kq_base::limits::Backoff;
use kq_base::monitoring::health::Problem;
use kq_base::simulation::Flaw;
use kq_base::types::{LogId, Millis, NodeId, Offset};
use kq_flow::Backlog;
use kq_meta::handover::{Offer, OfferKind};
use kq_replica::Leader;
use std::collections::BTreeMap;

const DEADLINE_MS_MAX: Millis = 3_000;
const POLL_MS: Millis = 2;
/// Each poll visits all partitions, so every this many add a millisecond between two polls.
const LOGS_PER_POLL_MS: usize = 200;
/// The backoff starts with the length of an attempt, and grows to this multiple of it.
const BACKOFF_FACTOR_MAX: Millis = 16;
/// A drain ends by itself, because the stop may never come.
const DRAIN_MS: Millis = 90_000;

/// The times of a handover. The values in the comments are those of the default session timeout.
#[derive(Clone, Copy)]
struct Timing {
    /// After 3 s in which no successor has gained, a stop or a demotion for a fault proceeds. With damage it proceeds even if one has.
    deadline_ms: Millis,
    /// Any other attempt ends after 1 s. Appends wait no longer than that for the controller.
    attempt_ms: Millis,
    /// A successor that lags by 0.5 s has nearly caught up.
    lag_ms: Millis,
    /// A handover waits 0.1 s for records that are not acknowledged, which saves their producers a retry.
    grace_ms: Millis,
}

impl Timing {
    fn of(state: &NodeState) -> Timing {
        let deadline_ms = (state.settings.cluster.broker_session_timeout_ms / 3).clamp(30, DEADLINE_MS_MAX);
        Timing { deadline_ms, attempt_ms: deadline_ms / 3, lag_ms: deadline_ms / 6, grace_ms: deadline_ms / 30 }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Handovers {
    /// The handovers that the controller has asked for, each with the time at which its stage began.
    pending: BTreeMap<LogId, (Stage, Millis)>,
    /// Since when any handover has been pending.
    pending_since: Millis,
    /// All pending handovers share one attempt, and the back-off after it.
    attempt_end: Millis,
    failed_attempts: u32,
    /// The handovers of a slow leader share one wait, because they share its disk and its link.
    slow_wait: Option<Wait>,
    stop: Option<Stop>,
    drains_until: Option<Millis>,
    /// The requests that wait for the end of a log's pause.
    waiting: Vec<(LogId, Token)>,
    poll_at: Option<Millis>,
}

#[derive(Debug)]
enum Stage {
    CatchingUp,
    Paused,
    Offered(Offer),
}

#[derive(Clone, Copy, Debug)]
enum Stop {
    CatchingUp { wait: Wait },
    Paused { wait: Wait, since: Millis },
    Offered { since: Millis },
}

impl Stop {
    fn pauses(self, state: &NodeState, leader: &Leader) -> bool {
        match self {
            Stop::CatchingUp { .. } => !has_near_successor(state, leader),
            Stop::Paused { .. } => true,
            Stop::Offered { since } => state.now < since + Timing::of(state).attempt_ms,
        }
    }
}

/// A wait lasts for at most this many deadlines, which is a minute by default. In a stop, that leaves half of the time that
/// `kq cluster stop` and the Helm chart allow for closing the logs.
const DEADLINES_MAX: Millis = 20;

/// How long a departing leader waits for its successors: a deadline that moves whenever they gain.
#[derive(Clone, Copy, Debug)]
struct Wait {
    deadline: Millis,
    limit: Millis,
    /// The acknowledged records that they lacked at the last poll, in the partitions that are paused.
    lag: Offset,
}

impl Wait {
    fn begin(state: &NodeState) -> Wait {
        let deadline_ms = Timing::of(state).deadline_ms;
        Wait { deadline: state.now + deadline_ms, limit: state.now + DEADLINES_MAX * deadline_ms, lag: 0 }
    }

    fn note_lag(&mut self, state: &NodeState, lag: Offset) {
        if lag < self.lag {
            self.deadline = (state.now + Timing::of(state).deadline_ms).min(self.limit);
        }
        self.lag = lag;
    }
}

impl Handovers {
    pub(super) fn deadline(&self) -> Option<Millis> {
        self.poll_at
    }

    #[inline]
    pub(super) fn is_active(&self) -> bool {
        self.poll_at.is_some()
    }

    pub(super) fn enqueue(&mut self, log: LogId, token: Token) {
        self.waiting.push((log, token));
    }

    /// The metadata may have begun or ended a handover.
    pub(crate) fn schedule_poll(&mut self, now: Millis) {
        self.poll_at = Some(now);
    }

    /// Prepares for a stop in which no follower stays to take over, as when the whole cluster stops.
    ///
    /// Any replica may come back first and lead, so only committed records are safe. A draining broker therefore
    /// acknowledges `acks=1` like `acks=all`.
    pub(crate) fn drain(&mut self, now: Millis) {
        if !Flaw::DrainSkipped.is_planted() {
            self.drains_until = Some(now + DRAIN_MS);
        }
    }

    #[inline]
    pub(crate) fn is_draining(&self, now: Millis) -> bool {
        self.drains_until.is_some_and(|until| now < until)
    }

    /// The first paused log of a request. `batches` has the log and the size of each of its batches.
    pub(crate) fn find_wait(
        &self,
        state: &NodeState,
        replicas: &Replicas,
        batches: &[(LogId, u64)],
    ) -> Option<AppendWait> {
        batches.iter().map(|(log, _)| *log).find(|log| self.is_paused(state, replicas, *log)).map(AppendWait::Handover)
    }

    /// Whether producers have to wait before they append to a log.
    fn is_paused(&self, state: &NodeState, replicas: &Replicas, log: LogId) -> bool {
        let Some(leader) = replaceable_leader(state, replicas, log) else { return false };
        let is_paused = match self.pending.get(&log) {
            Some((Stage::Paused, _)) => true,
            Some((Stage::Offered(_), since)) => state.now < since + Timing::of(state).attempt_ms,
            Some((Stage::CatchingUp, _)) | None => false,
        };
        is_paused || self.stop.is_some_and(|stop| stop.pauses(state, leader))
    }

    /// Whether another replica may have been elected already, so that only committed records may be acknowledged.
    #[inline]
    pub(crate) fn has_open_offer(&self, state: &NodeState, replicas: &Replicas, log: LogId) -> bool {
        self.is_active()
            && (self.is_stop_offered() || self.is_offered(log))
            && replaceable_leader(state, replicas, log).is_some()
    }

    /// Whether the controller has been told that it may elect the successor that it asked for.
    pub(super) fn is_offered(&self, log: LogId) -> bool {
        matches!(self.pending.get(&log), Some((Stage::Offered(_), _)))
    }

    /// The offers for the next heartbeat.
    pub(crate) fn offers(&self, state: &NodeState, replicas: &Replicas) -> Vec<Offer> {
        let mut offers = self.stop_offers(state, replicas);
        for (stage, _) in self.pending.values() {
            if let Stage::Offered(offer) = stage {
                offers.push(offer.clone());
            }
        }
        offers
    }

    /// Names the first handover that stays pending.
    pub(crate) fn warning(&self, state: &NodeState, replicas: &Replicas) -> Option<Problem> {
        if state.now - self.pending_since < state.tuning.wait_span_ms() {
            return None;
        }
        let (log, _) = self.pending.first_key_value()?;
        let name = &replicas.hosted(*log)?.name;
        let successor = state.image.successor(name.topic_id, name.partition)?;
        let cause = format!("the handover of {} to broker {successor} stays pending", name.dir_name());
        let hint =
            format!("`kq topic describe {}` shows the replicas; check that broker's disk and network", name.topic);
        Some(Problem { node: state.node, kind: "handover_pending", is_warning: true, cause, hint })
    }

    pub(super) fn poll(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, flow: &Flow) {
        self.add_requested(cx, replicas);
        self.update_slow_wait(cx.state, replicas, flow);
        let mut pending = std::mem::take(&mut self.pending);
        pending.retain(|log, handover| self.advance(cx, replicas, flow, *log, handover).is_some());
        self.pending = pending;
        self.retry(cx);
        self.advance_stop(cx, replicas);

        for (log, token) in std::mem::take(&mut self.waiting) {
            if self.is_paused(cx.state, replicas, log) {
                self.enqueue(log, token);
            } else {
                cx.complete_part(token, 0, PartitionStatus::Done);
            }
        }

        let is_pausing = self.pending.values().any(|(stage, _)| matches!(stage, Stage::Paused));
        let is_urgent = is_pausing || self.stop.is_some() || cx.now < self.attempt_end;
        let interval_ms = if is_urgent { POLL_MS } else { Timing::of(cx.state).grace_ms };
        let logs = if self.stop.is_some() { replicas.led().len() } else { self.pending.len() };
        let is_active = self.stop.is_some() || !self.pending.is_empty();
        self.poll_at = if is_active { Some(cx.now + interval_ms + (logs / LOGS_PER_POLL_MS) as Millis) } else { None };
    }

    /// A new handover starts a new attempt, unless one is running.
    fn add_requested(&mut self, cx: &Cx<'_, '_>, replicas: &Replicas) {
        let count = self.pending.len();
        for (&topic, row) in cx.image.tables().handovers.iter() {
            for &index in row.successors.keys() {
                let leads = cx.image.partition(topic, index).is_some_and(|known| known.leader == cx.node);
                if leads
                    && cx.status.is_ready()
                    && let Some(log) = replicas.find(topic, index)
                {
                    self.pending.entry(log).or_insert((Stage::CatchingUp, cx.now));
                }
            }
        }

        if count == 0 {
            self.pending_since = cx.now;
        }
        if self.pending.len() > count && (count == 0 || cx.now >= self.attempt_end) {
            self.attempt_end = cx.now + Timing::of(cx.state).attempt_ms;
            self.failed_attempts = 0;
        }
    }

    fn update_slow_wait(&mut self, state: &NodeState, replicas: &Replicas, flow: &Flow) {
        let waiting = self.pending.iter().filter(|(_, (stage, _))| !matches!(stage, Stage::Offered(_)));
        let slow =
            waiting.filter_map(|(log, _)| replicas.hosted(*log)).filter(|hosted| is_slow_leader(state, flow, hosted));
        let lag = slow.filter_map(|hosted| hosted.leader().ok()).map(Leader::successor_lag).reduce(|a, b| a + b);
        match lag {
            Some(lag) => self.slow_wait.get_or_insert_with(|| Wait::begin(state)).note_lag(state, lag),
            None => self.slow_wait = None,
        }
    }

    fn retry(&mut self, cx: &mut Cx<'_, '_>) {
        let attempt_ms = Timing::of(cx.state).attempt_ms;
        let backoff = Backoff::new(attempt_ms, BACKOFF_FACTOR_MAX * attempt_ms);
        let retry_at = self.attempt_end + backoff.delay_ms(self.failed_attempts);
        let lagging = self.pending.values().filter(|(stage, _)| matches!(stage, Stage::CatchingUp)).count();
        if lagging > 0 && cx.now >= retry_at {
            self.attempt_end = cx.now + attempt_ms;
            self.failed_attempts += 1;
            cx.log(Level::Info, format!("the handover of {lagging} partitions waits for their successors to catch up"));
        }
    }

    /// Returns `None` once the handover is over.
    fn advance(
        &self,
        cx: &mut Cx<'_, '_>,
        replicas: &Replicas,
        flow: &Flow,
        log: LogId,
        handover: &mut (Stage, Millis),
    ) -> Option<()> {
        let hosted = replicas.hosted(log)?;
        let name = &hosted.name;
        let known = cx.image.partition(name.topic_id, name.partition).filter(|known| known.leader == cx.node)?;
        if let Stage::Offered(offer) = &handover.0 {
            if offer.partition_epoch == known.partition_epoch {
                return Some(());
            }
            *handover = (Stage::CatchingUp, cx.now);
        }
        let successor = cx.image.successor(name.topic_id, name.partition)?;

        let kind = match &hosted.state {
            State::Opening => None,
            State::Leading(leader) if can_wait(cx, hosted) => {
                self.await_successor(cx, flow, (hosted, leader), successor, handover)
            }
            State::Leading(_) | State::Following(_) | State::Offline(_) => Some(OfferKind::Overdue),
        };
        if let Some(kind) = kind {
            *handover = (Stage::Offered(offer(cx.state, hosted, kind)?), cx.now);
            cx.emit(Event::HeartbeatDue);
        }
        Some(())
    }

    /// Pauses or resumes appends. Returns the kind of offer to make, once it is time for one.
    fn await_successor(
        &self,
        cx: &Cx<'_, '_>,
        flow: &Flow,
        (hosted, leader): (&HostedReplica, &Leader),
        successor: NodeId,
        handover: &mut (Stage, Millis),
    ) -> Option<OfferKind> {
        let timing = Timing::of(cx.state);
        let is_damaged = !hosted.integrity.damaged_ranges().is_empty();
        let has_fault = is_damaged || is_slow_leader(cx.state, flow, hosted);
        let was_paused = matches!(handover.0, Stage::Paused);
        let is_near = was_paused || leader.is_nearly_caught_up(successor, cx.now, timing.lag_ms);
        let is_safe = leader.has_acknowledged(successor);

        let pauses = is_safe || has_fault || (is_near && cx.now < self.attempt_end);
        if pauses != was_paused {
            *handover = (if pauses { Stage::Paused } else { Stage::CatchingUp }, cx.now);
        }

        let paused_ms = cx.now - handover.1;
        if leader.has_produced(successor) || (is_safe && paused_ms >= timing.grace_ms) {
            return Some(OfferKind::Ready);
        }
        let is_gaining = leader.successor_lag() > 0 && self.slow_wait.is_some_and(|it| cx.now < it.deadline);
        let is_overdue = has_fault && paused_ms >= timing.deadline_ms && (is_damaged || !is_gaining);
        if is_overdue { Some(OfferKind::Overdue) } else { None }
    }
}

/// The handover of all partitions before a controlled shutdown. It always proceeds, so the partitions that lag pause at
/// once. The others pause only for the last moment. It waits for as long as their successors gain, up to a limit.
impl Handovers {
    /// Emits [`Event::ReadyToStop`] once the successors have the acknowledged records, or the deadline has passed.
    pub(crate) fn prepare_stop(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, flow: &Flow) {
        let cluster = &cx.settings.cluster;
        if !cluster.is_cluster() || !cluster.controlled_shutdown_enable || !cx.status.is_ready() {
            return cx.emit(Event::ReadyToStop);
        }
        self.stop = Some(Stop::CatchingUp { wait: Wait::begin(cx.state) });
        self.poll(cx, replicas, flow);
    }

    fn is_stop_offered(&self) -> bool {
        matches!(self.stop, Some(Stop::Offered { .. }))
    }

    /// The offers for the partitions that have acknowledged records which are not committed.
    fn stop_offers(&self, state: &NodeState, replicas: &Replicas) -> Vec<Offer> {
        if !self.is_stop_offered() {
            return Vec::new();
        }
        let led = replicas.led().iter().filter_map(|log| replicas.hosted(*log));
        let uncommitted = led.filter(|hosted| hosted.leader().is_ok_and(|leader| !leader.has_committed_acknowledged()));
        uncommitted.filter_map(|hosted| stop_offer(state, hosted)).collect()
    }

    fn advance_stop(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas) {
        let timing = Timing::of(cx.state);
        if let Some(Stop::CatchingUp { mut wait }) = self.stop {
            let far = waiting_leaders(cx, replicas).filter(|leader| !has_near_successor(cx.state, leader));
            wait.note_lag(cx.state, far.map(Leader::successor_lag).sum());
            let is_over = wait.lag == 0 || cx.now >= wait.deadline - timing.lag_ms;
            self.stop = Some(if is_over { Stop::Paused { wait, since: cx.now } } else { Stop::CatchingUp { wait } });
        }
        let Some(Stop::Paused { mut wait, since }) = self.stop else { return };
        wait.note_lag(cx.state, waiting_leaders(cx, replicas).map(Leader::successor_lag).sum());
        self.stop = Some(Stop::Paused { wait, since });

        // If all followers have the log, the controller is free to spread the leaders.
        let uneven = count_leaders(cx, replicas, |leader| !followers(leader).all(|node| leader.has_produced(node)));
        let lagging = count_leaders(cx, replicas, |leader| !has_complete_successor(leader));
        if (uneven > 0 && cx.now < since + timing.grace_ms) || (lagging > 0 && cx.now < wait.deadline) {
            return;
        }
        if lagging > 0 {
            let message = format!(
                "stopping although no follower of {lagging} partitions has caught up; records that their new leaders \
                 lack are set aside when this broker returns (hint: kq set-aside list)"
            );
            cx.log(Level::Warn, message);
        }
        self.stop = Some(Stop::Offered { since: cx.now });
        cx.emit(Event::ReadyToStop);
    }
}

/// The acknowledged records that are not committed, in the partitions that another replica could come to lead.
pub(crate) fn undrained_records(replicas: &Replicas) -> Offset {
    let leaders = replicas.led().iter().filter_map(|log| replicas.hosted(*log)?.leader().ok());
    let undrained = leaders.filter(|leader| leader.has_followers() && !Flaw::DrainSkipped.is_planted());
    undrained.map(|leader| leader.uncommitted_acknowledged()).sum()
}

/// Whether this broker is demoted for a fault or with `--leave-isrs`, or the replica's disk lags.
fn is_slow_leader(state: &NodeState, flow: &Flow, hosted: &HostedReplica) -> bool {
    state.image.tables().demotions.get_or_default(&state.node).cause.is_some()
        || state.image.is_slow_broker(state.node)
        || hosted.dir.and_then(|dir| flow.backlog(dir)).is_some_and(Backlog::is_at_limit)
}

/// The local leader of a log for which the controller could elect another replica now.
fn replaceable_leader<'r>(state: &NodeState, replicas: &'r Replicas, log: LogId) -> Option<&'r Leader> {
    let hosted = replicas.hosted(log).filter(|hosted| !hosted.is_suspended())?;
    let known = state.image.partition(hosted.name.topic_id, hosted.name.partition)?;
    let is_active = |id: &NodeId| state.image.broker(*id).is_some_and(|broker| broker.is_active());
    if known.isr.len() > 1 || known.elr.iter().any(is_active) { hosted.leader().ok() } else { None }
}

/// The leaders that wait for a successor.
fn waiting_leaders<'a>(cx: &'a Cx<'_, '_>, replicas: &'a Replicas) -> impl Iterator<Item = &'a Leader> {
    let waiting = replicas.led().iter().filter(move |log| replicas.hosted(**log).is_some_and(|it| can_wait(cx, it)));
    waiting.filter_map(move |log| replaceable_leader(cx.state, replicas, *log))
}

fn count_leaders(cx: &Cx<'_, '_>, replicas: &Replicas, passes: impl Fn(&Leader) -> bool) -> usize {
    waiting_leaders(cx, replicas).filter(|leader| passes(leader)).count()
}

/// A leader that is stalled, cut off or full takes no writes, so a wait would only prolong the outage.
fn can_wait(cx: &Cx<'_, '_>, hosted: &HostedReplica) -> bool {
    !hosted.is_suspended() && full_dir(cx, hosted).is_none()
}

fn followers(leader: &Leader) -> impl Iterator<Item = NodeId> {
    leader.in_sync_followers().map(|(node, _)| node)
}

fn offer(state: &NodeState, hosted: &HostedReplica, kind: OfferKind) -> Option<Offer> {
    let name = &hosted.name;
    let complete = |leader: &Leader| followers(leader).filter(|node| leader.has_acknowledged(*node)).collect();
    Some(Offer {
        topic: name.topic_id,
        partition: name.partition,
        partition_epoch: state.image.partition(name.topic_id, name.partition)?.partition_epoch,
        kind,
        successors: hosted.leader().map(complete).unwrap_or_default(),
    })
}

fn has_near_successor(state: &NodeState, leader: &Leader) -> bool {
    leader.has_committed_acknowledged()
        || followers(leader).any(|node| leader.is_nearly_caught_up(node, state.now, Timing::of(state).lag_ms))
}

/// A replica in the ELR counts once it has rejoined the ISR.
fn has_complete_successor(leader: &Leader) -> bool {
    leader.has_committed_acknowledged() || followers(leader).any(|node| leader.has_acknowledged(node))
}

fn stop_offer(state: &NodeState, hosted: &HostedReplica) -> Option<Offer> {
    let complete = offer(state, hosted, OfferKind::Stop)?;
    if !complete.successors.is_empty() {
        return Some(complete);
    }

    let successors = hosted.leader().ok()?.longest_followers();
    Some(Offer { kind: OfferKind::OverdueStop, successors, ..complete })
}
