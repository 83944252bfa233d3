//! Leadership checks, which prevent stale reads. A deposed controller or partition leader may not know that it was
//! replaced, and would answer clients from outdated state. The controller therefore confirms its leadership with the
//! quorum before it responds (like Raft's read index), and a partition leader confirms with the controller.

use super::Broker;
use crate::event::{Effect, Peer};
use crate::meta::{self, Command, Reply};
use crate::purgatory::{Callback, Token, Waiting};
use crate::types::{ConnId, LogId, Millis};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Maximum number of requests waiting for a check. Further requests close their connection.
const WAITING_MAX: usize = 10_000;
/// Timeout for confirming partition leadership, in milliseconds.
const LEADER_CHECK_TIMEOUT_MS: Millis = 1_000;

/// A request frame that is buffered to be dispatched again later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeferredRequest {
    pub conn: ConnId,
    /// The request's sequence number on its connection.
    pub slot: u64,
    pub peer: Peer,
    /// Header and body.
    pub bytes: Vec<u8>,
}

impl DeferredRequest {
    /// The effect that dispatches the request again.
    pub(super) fn redispatch(self) -> Effect<'static> {
        let DeferredRequest { conn, slot, peer, bytes } = self;
        Effect::Again { conn, slot, peer, bytes }
    }
}

/// Requests waiting for confirmation that this node is still the controller.
#[derive(Debug, Default)]
pub(super) struct LeadershipChecks {
    /// The id of the latest check.
    last_check_id: u64,
    /// Deferred requests, each with the id of the check it waits for.
    waiting: VecDeque<(u64, DeferredRequest)>,
    /// Requests whose check succeeded. They are handled when they are dispatched again.
    confirmed: BTreeSet<(ConnId, u64)>,
    /// The request being handled. It is kept because it may have to be forwarded to a new controller.
    current_request: Option<DeferredRequest>,
    /// Requests whose commands the local controller is processing.
    submitted_requests: BTreeMap<Token, DeferredRequest>,
    /// Callbacks in the purgatory that wait for a check, with its id.
    waiting_callbacks: VecDeque<(u64, Token)>,
}

impl LeadershipChecks {
    /// Drops the requests of a closed connection.
    pub(super) fn disconnected(&mut self, conn: ConnId) {
        self.waiting.retain(|(_, frame)| frame.conn != conn);
        self.confirmed.retain(|(of, _)| *of != conn);
        // Submitted commands still complete, but are not retried on a new controller.
        self.submitted_requests.retain(|_, frame| frame.conn != conn);
    }
}

impl Broker {
    /// Whether the leadership check for this request has succeeded. Consumes the confirmation.
    pub fn take_leadership_confirmation(&mut self, conn: ConnId, slot: u64) -> bool {
        self.leadership_checks.confirmed.remove(&(conn, slot))
    }

    /// Defers a request until this node's controller leadership is confirmed or lost. It is then dispatched again
    /// ([`Effect::Again`]).
    pub fn defer_until_confirmed(&mut self, now: Millis, frame: DeferredRequest, out: &mut Vec<Effect<'_>>) {
        if self.leadership_checks.waiting.len() >= WAITING_MAX {
            let reason = "too many requests are waiting for the controller".to_owned();
            return out.push(Effect::Close { conn: frame.conn, reason });
        }
        let Some(log) = &mut self.meta.log else { return out.push(frame.redispatch()) };
        self.leadership_checks.last_check_id += 1;
        self.leadership_checks.waiting.push_back((self.leadership_checks.last_check_id, frame));
        log.confirm(self.leadership_checks.last_check_id);
        self.drive_quorum(now, out);
    }

    /// Asks the controller whether this node still leads the given partitions. `then` gets the logs whose leadership
    /// was confirmed at some point after this call.
    pub fn confirm_partition_leadership(
        &mut self,
        now: Millis,
        logs: Vec<LogId>,
        then: Callback<Vec<LogId>>,
        out: &mut Vec<Effect<'_>>,
    ) {
        // Propose the unchanged ISR: the controller rejects it if the leader has changed.
        let part = |log: &LogId| {
            let hosted = self.hosted(*log)?;
            let known = self.image.partition(hosted.name.topic_id, hosted.name.partition)?;
            Some(meta::IsrChange {
                topic: hosted.name.topic_id,
                partition: hosted.name.partition,
                leader_epoch: hosted.leader().ok()?.epoch,
                partition_epoch: known.partition_epoch,
                isr: known.isr.iter().map(|id| (*id, -1)).collect(),
                recovering: known.recovering,
            })
        };
        let (logs, parts): (Vec<LogId>, Vec<_>) = logs.iter().filter_map(|log| Some((*log, part(log)?))).unzip();
        let answered = move |broker: &mut Broker, reply: Option<Reply>, out: &mut Vec<Effect<'_>>| {
            let Some(Reply::Altered(results)) = reply else { return then(broker, Vec::new(), out) };
            let leads =
                logs.into_iter().zip(results).filter(|(_, result)| result.is_ok()).map(|(log, _)| log).collect();
            match broker.is_controller() {
                // The reply may be from the local controller, which may itself be deposed.
                true => broker.confirm_controller_leadership(leads, then, out),
                false => then(broker, leads, out),
            }
        };
        let command = Command::AlterPartition { broker: self.node, epoch: self.broker_epoch(), parts };
        self.ask_controller_until(now, now.saturating_add(LEADER_CHECK_TIMEOUT_MS), command, Box::new(answered), out);
    }

    /// Passes `leads` to `then` if this node is confirmed as the controller, and an empty list otherwise.
    fn confirm_controller_leadership(
        &mut self,
        leads: Vec<LogId>,
        then: Callback<Vec<LogId>>,
        out: &mut Vec<Effect<'_>>,
    ) {
        let Some(log) = &mut self.meta.log else { return then(self, Vec::new(), out) };
        let answered = move |broker: &mut Broker, reply: Option<Reply>, out: &mut Vec<Effect<'_>>| {
            then(broker, if reply.is_some() { leads } else { Vec::new() }, out);
        };
        let until = self.now.saturating_add(LEADER_CHECK_TIMEOUT_MS);
        let token = self.purgatory.put(Waiting::Meta(Box::new(answered)), Some(until));
        self.leadership_checks.last_check_id += 1;
        self.leadership_checks.waiting_callbacks.push_back((self.leadership_checks.last_check_id, token));
        log.confirm(self.leadership_checks.last_check_id);
        self.drive_quorum(self.now, out);
    }

    /// Marks the start of handling a client's controller request.
    pub fn set_current_request(&mut self, frame: DeferredRequest) {
        self.leadership_checks.current_request = Some(frame);
    }

    /// Marks the end of the handler call. Its command may still be pending.
    pub fn clear_current_request(&mut self) {
        self.leadership_checks.current_request = None;
    }

    /// Takes the request being handled, if any, to associate it with the command about to be submitted.
    pub(super) fn take_current_request(&mut self) -> Option<DeferredRequest> {
        self.leadership_checks.current_request.take()
    }

    pub(super) fn track_submitted_request(&mut self, token: Token, frame: Option<DeferredRequest>) {
        self.leadership_checks.submitted_requests.extend(frame.map(|frame| (token, frame)));
    }

    /// Removes and returns the request behind a command that was completed or abandoned.
    pub(super) fn take_submitted_request(&mut self, token: Token) -> Option<DeferredRequest> {
        self.leadership_checks.submitted_requests.remove(&token)
    }

    /// The check with this id is confirmed: releases the requests that wait on it or on an earlier one.
    pub(super) fn on_leadership_confirmed(&mut self, question: u64, out: &mut Vec<Effect<'_>>) {
        while let Some((_, token)) =
            self.leadership_checks.waiting_callbacks.pop_front_if(|(number, _)| *number <= question)
        {
            if let Some(Waiting::Meta(then)) = self.purgatory.take(token) {
                then(self, Some(Reply::Done), out);
            }
        }
        while let Some((_, frame)) = self.leadership_checks.waiting.pop_front_if(|(number, _)| *number <= question) {
            self.leadership_checks.confirmed.insert((frame.conn, frame.slot));
            out.push(frame.redispatch());
        }
    }

    /// Controller leadership is lost: redispatches waiting requests so that they are forwarded, and fails waiting
    /// callbacks.
    pub(super) fn abort_leadership_checks(&mut self, out: &mut Vec<Effect<'_>>) {
        out.extend(self.leadership_checks.waiting.drain(..).map(|(_, frame)| frame.redispatch()));
        for (_, token) in std::mem::take(&mut self.leadership_checks.waiting_callbacks) {
            if let Some(Waiting::Meta(then)) = self.purgatory.take(token) {
                then(self, None, out);
            }
        }
    }
}
