//! The handover of all partitions before a controlled shutdown. It always proceeds, so the partitions that lag pause at
//! once. The others pause only for the last moment. It waits for as long as their successors gain, up to a limit.

use super::wait::Wait;
use super::{Timing, can_wait, followers, offer};
use crate::broker::context::{Cx, Event, NodeState};
use crate::broker::replica_manager::{HostedReplica, ReplicaManager};
use crate::event::Level;
use crate::meta::handover::{Offer, OfferKind};
use crate::replica::Leader;
use crate::types::Millis;

#[derive(Clone, Copy, Debug)]
pub(super) enum Stop {
    CatchingUp { wait: Wait },
    Paused { wait: Wait, since: Millis },
    Offered { since: Millis },
}

impl Stop {
    pub fn pauses(self, state: &NodeState, leader: &Leader) -> bool {
        match self {
            Stop::CatchingUp { .. } => !has_near_successor(state, leader),
            Stop::Paused { .. } => true,
            Stop::Offered { since } => state.now < since + Timing::of(state).attempt_ms,
        }
    }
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

impl ReplicaManager {
    /// Emits [`Event::ReadyToStop`] once the successors have the acknowledged records, or the deadline has passed.
    pub(crate) fn prepare_stop(&mut self, cx: &mut Cx<'_, '_>) {
        let cluster = &cx.settings.cluster;
        if !cluster.is_cluster() || !cluster.controlled_shutdown_enable || !cx.status.is_ready() {
            return cx.emit(Event::ReadyToStop);
        }
        self.handovers.stop = Some(Stop::CatchingUp { wait: Wait::begin(cx.state) });
        self.poll_handovers(cx);
    }

    pub(super) fn is_stop_offered(&self) -> bool {
        matches!(self.handovers.stop, Some(Stop::Offered { .. }))
    }

    /// The offers for the partitions that have acknowledged records which are not committed.
    pub(super) fn stop_offers(&self, state: &NodeState) -> Vec<Offer> {
        if !self.is_stop_offered() {
            return Vec::new();
        }
        let led = self.replicas.led().iter().filter_map(|log| self.replicas.hosted(*log));
        let uncommitted = led.filter(|hosted| hosted.leader().is_ok_and(|leader| !leader.has_committed_acknowledged()));
        uncommitted.filter_map(|hosted| stop_offer(state, hosted)).collect()
    }

    pub(super) fn advance_stop(&mut self, cx: &mut Cx<'_, '_>) {
        let timing = Timing::of(cx.state);
        if let Some(Stop::CatchingUp { mut wait }) = self.handovers.stop {
            let far = self.waiting_leaders(cx).filter(|leader| !has_near_successor(cx.state, leader));
            wait.note_lag(cx.state, far.map(Leader::successor_lag).sum());
            let is_over = wait.lag == 0 || cx.now >= wait.deadline - timing.lag_ms;
            self.handovers.stop =
                Some(if is_over { Stop::Paused { wait, since: cx.now } } else { Stop::CatchingUp { wait } });
        }
        let Some(Stop::Paused { mut wait, since }) = self.handovers.stop else { return };
        wait.note_lag(cx.state, self.waiting_leaders(cx).map(Leader::successor_lag).sum());
        self.handovers.stop = Some(Stop::Paused { wait, since });

        // If all followers have the log, the controller is free to spread the leaders.
        let uneven = self.count_leaders(cx, |leader| !followers(leader).all(|node| leader.has_produced(node)));
        let lagging = self.count_leaders(cx, |leader| !has_complete_successor(leader));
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
        self.handovers.stop = Some(Stop::Offered { since: cx.now });
        cx.emit(Event::ReadyToStop);
    }

    fn count_leaders(&self, cx: &Cx<'_, '_>, holds: impl Fn(&Leader) -> bool) -> usize {
        self.waiting_leaders(cx).filter(|leader| holds(leader)).count()
    }

    /// The leaders that wait for a successor.
    fn waiting_leaders<'a>(&'a self, cx: &'a Cx<'_, '_>) -> impl Iterator<Item = &'a Leader> {
        let waiting =
            self.replicas.led().iter().filter(|log| self.replicas.hosted(**log).is_some_and(|it| can_wait(cx, it)));
        waiting.filter_map(|log| self.replaceable_leader(cx.state, *log))
    }
}
