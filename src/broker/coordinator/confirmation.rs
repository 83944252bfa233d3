//! [`Confirmations`]: a coordinator makes sure that it still leads its partition before it answers a read.
//!
//! It asks the followers that a commit would wait for. Its successor would be one of them, unless the ISR is below its
//! minimum, so the coordinator still leads if all are in its leader epoch. If they cannot say so, the controller decides.

use crate::broker::continuation::to_confirmations;
use crate::broker::purgatory::{Callback, PARKED_REQUESTS_MAX, Token, Waiting, fan_out, map};
use crate::broker::{Cx, EpochEnd, EpochQuery, LeadershipChecks, PeerQueue, Replicas};
use kq_base::simulation::Flaw;
use kq_base::types::{Epoch, LogId, Millis, NodeId};
use std::collections::BTreeMap;

/// The controller is asked too once a follower has left a query unanswered for this long.
const FOLLOWERS_WAIT_MS: Millis = 100;

/// A log that this broker leads, and the leader epoch in which it does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Tenure {
    pub log: LogId,
    pub epoch: Epoch,
}

/// The confirmations in progress. A tenure has one at a time.
#[derive(Debug, Default)]
pub(crate) struct Confirmations {
    rounds: BTreeMap<Tenure, Round>,
    last_round_id: u64,
}

#[derive(Debug)]
struct Round {
    id: u64,
    /// The operations that arrived before the round began.
    served: Vec<Callback<bool>>,
    /// Those that arrived later, and need another round.
    next: Vec<Callback<bool>>,
    followers: Inquiry,
    controller: Inquiry,
    timers: [Token; 2],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Inquiry {
    Unsent,
    Sent,
    Failed,
}

#[derive(Clone, Copy)]
enum RoundEvent {
    Confirmed,
    FollowersFailed,
    FollowersLate,
    ControllerFailed,
    TimedOut,
}

/// What a round needs of the rest of the broker.
pub(crate) struct Witnesses<'a> {
    pub replicas: &'a Replicas,
    pub queries: &'a mut PeerQueue<EpochQuery>,
}

/// Something that has happened in a round, which may be over by now.
pub(crate) struct RoundNews {
    tenure: Tenure,
    id: u64,
    event: RoundEvent,
}

impl Confirmations {
    /// `operation` learns whether the tenure has lasted until this call.
    pub(crate) fn confirm(
        &mut self,
        cx: &mut Cx<'_, '_>,
        witnesses: Witnesses<'_>,
        tenure: Tenure,
        operation: Callback<bool>,
    ) {
        if Flaw::OffsetsUnconfirmed.is_planted() {
            return cx.complete(operation, true);
        }
        match self.rounds.get_mut(&tenure) {
            Some(round) if round.next.len() < PARKED_REQUESTS_MAX => round.next.push(operation),
            Some(_) => cx.complete(operation, false),
            None => self.begin_round(cx, witnesses, tenure, vec![operation]),
        }
    }

    fn begin_round(
        &mut self,
        cx: &mut Cx<'_, '_>,
        witnesses: Witnesses<'_>,
        tenure: Tenure,
        served: Vec<Callback<bool>>,
    ) {
        let Ok(leader) = witnesses.replicas.leader_at(tenure.log, tenure.epoch) else {
            return answer_all(cx, served, false);
        };
        let replicas = leader.follower_lags().map(|(node, _)| node);
        let followers: Vec<NodeId> = replicas.filter(|node| leader.waits_for(*node)).collect();
        // A replica that has left the ISR may be elected (KIP-966).
        let needs_controller = leader.has_followers() && leader.is_under_min_isr();
        if followers.is_empty() && !needs_controller {
            return answer_all(cx, served, true);
        }

        self.last_round_id += 1;
        let id = self.last_round_id;
        let timeout_ms = cx.settings.groups.offsets_commit_timeout_ms;
        // A follower that has not answered an earlier round is not waited for again.
        let waited_ms = followers.iter().map(|node| witnesses.queries.waited_ms(cx.now, *node)).max().unwrap_or(0);
        let timers =
            [((FOLLOWERS_WAIT_MS - waited_ms).max(0), RoundEvent::FollowersLate), (timeout_ms, RoundEvent::TimedOut)];
        let timers = timers.map(|(delay_ms, event)| {
            let waiting = Waiting::Fetch { operation: to_round(tenure, id, move |_| event) };
            cx.purgatory.put(waiting, Some(cx.now.saturating_add(delay_ms)))
        });
        let round =
            Round { id, served, next: Vec::new(), followers: Inquiry::Sent, controller: Inquiry::Unsent, timers };
        self.rounds.insert(tenure, round);

        if needs_controller {
            return self.on_news(cx, witnesses, RoundNews { tenure, id, event: RoundEvent::FollowersFailed });
        }
        ask_followers(Witnesses { replicas: witnesses.replicas, queries: witnesses.queries }, tenure, id, &followers);
        if waited_ms >= FOLLOWERS_WAIT_MS {
            self.on_news(cx, witnesses, RoundNews { tenure, id, event: RoundEvent::FollowersLate });
        }
    }

    pub(crate) fn on_news(&mut self, cx: &mut Cx<'_, '_>, witnesses: Witnesses<'_>, news: RoundNews) {
        let RoundNews { tenure, id, event } = news;
        // The slower of the two answers arrives after its round.
        let Some(round) = self.rounds.get_mut(&tenure).filter(|round| round.id == id) else { return };
        match event {
            RoundEvent::Confirmed => return self.end_round(cx, witnesses, tenure, true),
            RoundEvent::TimedOut => return self.end_round(cx, witnesses, tenure, false),
            RoundEvent::FollowersFailed => round.followers = Inquiry::Failed,
            RoundEvent::ControllerFailed => round.controller = Inquiry::Failed,
            RoundEvent::FollowersLate => {}
        }

        let is_hopeless = round.followers == Inquiry::Failed && round.controller == Inquiry::Failed;
        if is_hopeless || witnesses.replicas.leader_at(tenure.log, tenure.epoch).is_err() {
            self.end_round(cx, witnesses, tenure, false);
        } else if round.controller == Inquiry::Unsent {
            round.controller = Inquiry::Sent;
            ask_controller(cx, witnesses.replicas, tenure, id);
        }
    }

    fn end_round(&mut self, cx: &mut Cx<'_, '_>, witnesses: Witnesses<'_>, tenure: Tenure, is_confirmed: bool) {
        let round = self.rounds.remove(&tenure).expect("the round is in progress");
        for timer in round.timers {
            cx.purgatory.take(timer);
        }
        answer_all(cx, round.served, is_confirmed);
        if is_confirmed && !round.next.is_empty() {
            self.begin_round(cx, witnesses, tenure, round.next);
        } else {
            answer_all(cx, round.next, false);
        }
    }
}

fn ask_followers(witnesses: Witnesses<'_>, tenure: Tenure, id: u64, followers: &[NodeId]) {
    let name = &witnesses.replicas.hosted(tenure.log).expect("the log is led here").name;
    let query = EpochQuery {
        topic: name.topic.clone(),
        partition: name.partition,
        current_epoch: tenure.epoch,
        epoch: tenure.epoch,
    };
    let answered = to_round(tenure, id, |answers: Vec<EpochEnd>| match answers.iter().all(Result::is_ok) {
        true => RoundEvent::Confirmed,
        false => RoundEvent::FollowersFailed,
    });
    for (part, node) in fan_out(followers.len(), answered).zip(followers) {
        witnesses.queries.push(*node, query.clone(), part);
    }
}

fn ask_controller(cx: &mut Cx<'_, '_>, replicas: &Replicas, tenure: Tenure, id: u64) {
    let answered = to_round(tenure, id, |confirmed: Vec<LogId>| match confirmed.is_empty() {
        true => RoundEvent::ControllerFailed,
        false => RoundEvent::Confirmed,
    });
    LeadershipChecks::confirm_partitions(cx, replicas, &[tenure.log], answered);
}

fn answer_all(cx: &mut Cx<'_, '_>, operations: Vec<Callback<bool>>, is_confirmed: bool) {
    operations.into_iter().for_each(|operation| cx.complete(operation, is_confirmed));
}

fn to_round<T>(tenure: Tenure, id: u64, event: impl FnOnce(T) -> RoundEvent + Send + 'static) -> Callback<T> {
    map(to_confirmations(), move |result| RoundNews { tenure, id, event: event(result) })
}
