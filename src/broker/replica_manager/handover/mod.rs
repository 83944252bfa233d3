//! The leader's side of a planned change of leader (rule 34).
//!
//! The leader waits until its successor has nearly caught up, pauses appends, and makes an [`Offer`] once the successor
//! has the log. If the controller's answer takes long, appends resume, and are acknowledged only once they are committed.

mod drain;
mod stop;
mod wait;

use super::space::full_dir;
use super::{HostedReplica, ReplicaManager, State};
use crate::broker::context::{Cx, Event, NodeState};
use crate::broker::purgatory::{PartitionStatus, Token};
use crate::event::Level;
use crate::flow::Backlog;
use crate::health::Problem;
use crate::meta::handover::{Offer, OfferKind};
use crate::pacing::Backoff;
use crate::replica::Leader;
use crate::types::{LogId, Millis, NodeId};
use std::collections::BTreeMap;
use wait::Wait;

const DEADLINE_MS_MAX: Millis = 3_000;
const POLL_MS: Millis = 2;
/// Each poll visits all partitions, so every this many add a millisecond between two polls.
const LOGS_PER_POLL_MS: usize = 200;
/// The backoff starts with the length of an attempt, and grows to this multiple of it.
const BACKOFF_FACTOR_MAX: Millis = 16;

/// The times of a handover. The values in the comments are those of the default session timeout.
#[derive(Clone, Copy)]
struct Timing {
    /// After 3 s in which no successor has gained, a stop or a demotion for a fault proceeds. Damage waits no longer at all.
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
pub(super) struct Handovers {
    /// The handovers that the controller has asked for, each with the time at which its stage began.
    pending: BTreeMap<LogId, (Stage, Millis)>,
    /// Since when there has been one.
    pending_since: Millis,
    /// All pending handovers share one attempt, and the back-off after it.
    attempt_end: Millis,
    failed_attempts: u32,
    /// The handovers of a slow leader share one wait, because they share its disk and its link.
    slow_wait: Option<Wait>,
    stop: Option<stop::Stop>,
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

impl Handovers {
    pub fn deadline(&self) -> Option<Millis> {
        self.poll_at
    }

    #[inline]
    pub fn is_active(&self) -> bool {
        self.poll_at.is_some()
    }

    pub fn enqueue(&mut self, log: LogId, token: Token) {
        self.waiting.push((log, token));
    }
}

impl ReplicaManager {
    /// The metadata may have begun or ended a handover.
    pub(crate) fn check_handovers(&mut self, now: Millis) {
        self.handovers.poll_at = Some(now);
    }

    /// Whether producers have to wait before they append to a log.
    pub(super) fn is_paused(&self, state: &NodeState, log: LogId) -> bool {
        let Some(leader) = self.replaceable_leader(state, log) else { return false };
        let is_paused = match self.handovers.pending.get(&log) {
            Some((Stage::Paused, _)) => true,
            Some((Stage::Offered(_), since)) => state.now < since + Timing::of(state).attempt_ms,
            Some((Stage::CatchingUp, _)) | None => false,
        };
        is_paused || self.handovers.stop.is_some_and(|stop| stop.pauses(state, leader))
    }

    /// Whether another replica may have been elected already, so that only committed records may be acknowledged.
    #[inline]
    pub(crate) fn has_open_offer(&self, state: &NodeState, log: LogId) -> bool {
        self.handovers.is_active()
            && (self.is_stop_offered() || matches!(self.handovers.pending.get(&log), Some((Stage::Offered(_), _))))
            && self.replaceable_leader(state, log).is_some()
    }

    /// The offers for the next heartbeat.
    pub(crate) fn offers(&self, state: &NodeState) -> Vec<Offer> {
        let mut offers = self.stop_offers(state);
        for (stage, _) in self.handovers.pending.values() {
            if let Stage::Offered(offer) = stage {
                offers.push(offer.clone());
            }
        }
        offers
    }

    /// Names the first handover that stays pending.
    pub(crate) fn handover_warning(&self, state: &NodeState) -> Option<Problem> {
        if state.now - self.handovers.pending_since < state.tuning.wait_span_ms() {
            return None;
        }
        let (log, _) = self.handovers.pending.first_key_value()?;
        let name = &self.replicas.hosted(*log)?.name;
        let successor = state.image.successor(name.topic_id, name.partition)?;
        let cause = format!("the handover of {} to broker {successor} stays pending", name.dir_name());
        let hint =
            format!("`kq topic describe {}` shows the replicas; check that broker's disk and network", name.topic);
        Some(Problem { node: state.node, kind: "handover_pending", is_warning: true, cause, hint })
    }

    pub(super) fn poll_handovers(&mut self, cx: &mut Cx<'_, '_>) {
        self.add_requested_handovers(cx);
        self.update_slow_wait(cx.state);
        let mut pending = std::mem::take(&mut self.handovers.pending);
        pending.retain(|log, handover| self.advance_handover(cx, *log, handover).is_some());
        self.handovers.pending = pending;
        self.retry_handovers(cx);
        self.advance_stop(cx);

        for (log, token) in std::mem::take(&mut self.handovers.waiting) {
            if self.is_paused(cx.state, log) {
                self.handovers.enqueue(log, token);
            } else {
                cx.complete_part(token, 0, PartitionStatus::Done);
            }
        }

        let handovers = &mut self.handovers;
        let is_pausing = handovers.pending.values().any(|(stage, _)| matches!(stage, Stage::Paused));
        let is_urgent = is_pausing || handovers.stop.is_some() || cx.now < handovers.attempt_end;
        let interval_ms = if is_urgent { POLL_MS } else { Timing::of(cx.state).grace_ms };
        let logs = if handovers.stop.is_some() { self.replicas.led().len() } else { handovers.pending.len() };
        let is_active = handovers.stop.is_some() || !handovers.pending.is_empty();
        handovers.poll_at =
            if is_active { Some(cx.now + interval_ms + (logs / LOGS_PER_POLL_MS) as Millis) } else { None };
    }

    /// A new handover starts a new attempt, unless one is running.
    fn add_requested_handovers(&mut self, cx: &Cx<'_, '_>) {
        let count = self.handovers.pending.len();
        for (&topic, row) in cx.image.tables().handovers.iter() {
            for &index in row.successors.keys() {
                let leads = cx.image.partition(topic, index).is_some_and(|known| known.leader == cx.node);
                if leads
                    && cx.status.is_ready()
                    && let Some(log) = self.replicas.find(topic, index)
                {
                    self.handovers.pending.entry(log).or_insert((Stage::CatchingUp, cx.now));
                }
            }
        }

        let handovers = &mut self.handovers;
        if count == 0 {
            handovers.pending_since = cx.now;
        }
        if handovers.pending.len() > count && (count == 0 || cx.now >= handovers.attempt_end) {
            handovers.attempt_end = cx.now + Timing::of(cx.state).attempt_ms;
            handovers.failed_attempts = 0;
        }
    }

    fn update_slow_wait(&mut self, state: &NodeState) {
        let waiting = self.handovers.pending.iter().filter(|(_, (stage, _))| !matches!(stage, Stage::Offered(_)));
        let slow = waiting
            .filter_map(|(log, _)| self.replicas.hosted(*log))
            .filter(|hosted| self.is_slow_leader(state, hosted));
        let lag = slow.filter_map(|hosted| hosted.leader().ok()).map(Leader::successor_lag).reduce(|a, b| a + b);
        match lag {
            Some(lag) => self.handovers.slow_wait.get_or_insert_with(|| Wait::begin(state)).note_lag(state, lag),
            None => self.handovers.slow_wait = None,
        }
    }

    /// Whether the controller has demoted this broker, or the replica's disk lags.
    fn is_slow_leader(&self, state: &NodeState, hosted: &HostedReplica) -> bool {
        state.image.tables().demotions.get_or_default(&state.node).cause.is_some()
            || hosted.dir.and_then(|dir| self.flow.backlog(dir)).is_some_and(Backlog::is_at_limit)
    }

    fn retry_handovers(&mut self, cx: &mut Cx<'_, '_>) {
        let handovers = &mut self.handovers;
        let attempt_ms = Timing::of(cx.state).attempt_ms;
        let backoff = Backoff::new(attempt_ms, BACKOFF_FACTOR_MAX * attempt_ms);
        let retry_at = handovers.attempt_end + backoff.delay_ms(handovers.failed_attempts);
        let lagging = handovers.pending.values().filter(|(stage, _)| matches!(stage, Stage::CatchingUp)).count();
        if lagging > 0 && cx.now >= retry_at {
            handovers.attempt_end = cx.now + attempt_ms;
            handovers.failed_attempts += 1;
            cx.log(Level::Info, format!("the handover of {lagging} partitions waits for their successors to catch up"));
        }
    }

    /// Returns `None` once the handover is over.
    fn advance_handover(&self, cx: &mut Cx<'_, '_>, log: LogId, handover: &mut (Stage, Millis)) -> Option<()> {
        let hosted = self.replicas.hosted(log)?;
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
                self.await_successor(cx, (hosted, leader), successor, handover)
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
        (hosted, leader): (&HostedReplica, &Leader),
        successor: NodeId,
        handover: &mut (Stage, Millis),
    ) -> Option<OfferKind> {
        let timing = Timing::of(cx.state);
        let is_damaged = !hosted.integrity.damaged_ranges().is_empty();
        let has_fault = is_damaged || self.is_slow_leader(cx.state, hosted);
        let was_paused = matches!(handover.0, Stage::Paused);
        let is_near = was_paused || leader.is_nearly_caught_up(successor, cx.now, timing.lag_ms);
        let is_safe = leader.has_acknowledged(successor);

        let pauses = is_safe || has_fault || (is_near && cx.now < self.handovers.attempt_end);
        if pauses != was_paused {
            *handover = (if pauses { Stage::Paused } else { Stage::CatchingUp }, cx.now);
        }

        let paused_ms = cx.now - handover.1;
        if leader.has_produced(successor) || (is_safe && paused_ms >= timing.grace_ms) {
            return Some(OfferKind::Ready);
        }
        let is_gaining = leader.successor_lag() > 0 && self.handovers.slow_wait.is_some_and(|it| cx.now < it.deadline);
        let is_overdue = has_fault && paused_ms >= timing.deadline_ms && (is_damaged || !is_gaining);
        if is_overdue { Some(OfferKind::Overdue) } else { None }
    }

    /// The local leader of a log for which the controller could elect another replica now.
    fn replaceable_leader(&self, state: &NodeState, log: LogId) -> Option<&Leader> {
        let hosted = self.replicas.hosted(log).filter(|hosted| !hosted.is_suspended())?;
        let known = state.image.partition(hosted.name.topic_id, hosted.name.partition)?;
        let is_active = |id: &NodeId| state.image.broker(*id).is_some_and(|broker| broker.is_active());
        if known.isr.len() > 1 || known.elr.iter().any(is_active) { hosted.leader().ok() } else { None }
    }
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
