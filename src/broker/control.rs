//! The channel to the active controller, for this broker's own requests and forwarded client requests.
//!
//! A request is kept until it is answered or its deadline passes. After a controller change or a connection failure it
//! is sent again, so every request must tolerate being executed twice. `api::peer` encodes and decodes the frames.

use super::{Broker, KeptFrame};
use crate::error::ErrorCode;
use crate::event::{Effect, Lane};
use crate::meta::{Command, Created, Refusal, Reply};
use crate::parked::{Then, Token, Waiting};
use crate::types::{ConnId, Millis, NodeId};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Maximum number of queued requests. Further ones fail immediately.
const ERRANDS_MAX: usize = 10_000;
/// Maximum number of in-flight requests per node.
const UNDER_WAY_MAX: usize = 256;
/// Further client requests are rejected while forwarded requests hold this many bytes.
const RELAYED_BYTES_MAX: usize = 256 << 20;
/// Range of the exponential backoff after a request fails to reach the controller, in milliseconds.
const RETRY_MS: std::ops::RangeInclusive<i64> = 5..=50;
/// A forwarded request is abandoned after it is blamed for this many connection failures.
const BREAKS_MAX: u32 = 3;
/// Maximum time that a CreateTopics reply waits for the topics to appear in the local image, in milliseconds.
const KNOWN_MS: i64 = 1_000;

/// The body of a request to the controller.
#[derive(Clone, Debug)]
pub enum Wanted {
    /// A command issued by this broker.
    Command(Command),
    /// A forwarded client request.
    Relay(KeptFrame),
}

/// A queued or in-flight request to the controller.
#[derive(Debug)]
pub struct Errand {
    pub wanted: Wanted,
    /// The correlation id that a command was sent with. A forwarded request keeps the client's.
    pub correlation_id: i32,
    token: Token,
    /// Number of connection failures during which this was the oldest forwarded request in flight.
    broke: u32,
}

/// The result of matching a response on the control channel to its request.
#[derive(Debug)]
pub enum Answered {
    /// The response answers this request.
    Errand(Errand),
    /// The request has since been redirected to another controller.
    Late,
    /// No request is in flight.
    Nobody,
}

/// All queued and in-flight requests to the controller.
#[derive(Debug, Default)]
pub(super) struct Control {
    outbox: VecDeque<Errand>,
    /// In-flight requests by node, oldest first, which is the order of responses. `None` marks a redirected request.
    under_way: BTreeMap<NodeId, UnderWay>,
    /// CreateTopics replies waiting for the topics to appear in the local image.
    until_known: Vec<Known>,
    /// End of the current backoff; 0 if there is none.
    not_before: Millis,
    /// The last backoff; reset to 0 when a controller responds.
    waited_ms: i64,
    /// The controller at the last poll.
    controller: Option<NodeId>,
    correlation_id: i32,
    /// Client connections on a controller listener.
    pub(super) clients: BTreeSet<ConnId>,
}

#[derive(Debug, Default)]
struct UnderWay {
    sent: VecDeque<Option<Errand>>,
    /// When the last response arrived or the oldest request was sent.
    since: Millis,
}

#[derive(Debug)]
struct Known {
    until: Millis,
    token: Token,
    results: Vec<(String, Result<Created, Refusal>)>,
}

impl Control {
    /// Bytes held by forwarded requests that the controller has not answered yet.
    fn relayed_bytes(&self) -> usize {
        let sent = self.under_way.values().flat_map(|way| way.sent.iter().flatten());
        let size = |errand: &Errand| match &errand.wanted {
            Wanted::Relay(frame) => frame.bytes.len(),
            Wanted::Command(_) => 0,
        };
        self.outbox.iter().chain(sent).map(size).sum()
    }

    /// The next time a backoff, a delayed reply or a socket timeout expires.
    pub(super) fn deadline(&self, timeout_ms: i64) -> Option<Millis> {
        let retry = (!self.outbox.is_empty() && self.not_before > 0).then_some(self.not_before);
        let known = self.until_known.iter().map(|known| known.until).min();
        let silent = self.under_way.values().filter(|way| !way.sent.is_empty());
        let silent = silent.map(|way| way.since.saturating_add(timeout_ms)).min();
        [retry, known, silent].into_iter().flatten().min()
    }
}

impl Broker {
    /// Sends a command to the active controller, local or remote. `then` gets the reply, or `None` on timeout.
    pub fn ask_controller(
        &mut self,
        now: Millis,
        command: Command,
        then: Then<Option<Reply>>,
        out: &mut Vec<Effect<'_>>,
    ) {
        let deadline = now.saturating_add(self.settings.cluster.request_timeout_ms.max(1));
        self.ask_controller_until(now, deadline, command, then, out);
    }

    /// Like [`Broker::ask_controller`], with an explicit deadline.
    pub fn ask_controller_until(
        &mut self,
        now: Millis,
        deadline: Millis,
        command: Command,
        then: Then<Option<Reply>>,
        out: &mut Vec<Effect<'_>>,
    ) {
        if !self.settings.cluster.is_cluster() {
            return self.command(now, command, then, out);
        }
        if self.control.outbox.len() >= ERRANDS_MAX || self.has_left() {
            return then(self, None, out);
        }
        let token = self.parked.put(Waiting::Meta(then), Some(deadline));
        self.control.outbox.push_back(Errand { wanted: Wanted::Command(command), correlation_id: 0, token, broke: 0 });
        self.do_errands_here(now, out);
    }

    /// Forwards a client request to the remote active controller and relays the response unchanged. On timeout the
    /// client's connection is closed.
    pub fn pass_on(&mut self, now: Millis, frame: KeptFrame, out: &mut Vec<Effect<'_>>) {
        let conn = frame.conn;
        let close = move |_: &mut Broker, _: Option<Reply>, out: &mut Vec<Effect<'_>>| {
            let reason = "forwarded request timed out: there is no active controller, or it is changing";
            out.push(Effect::Close { conn, reason: reason.to_owned() });
        };
        if self.control.outbox.len() >= ERRANDS_MAX
            || self.control.relayed_bytes() >= RELAYED_BYTES_MAX
            || self.has_left()
        {
            return close(self, None, out);
        }
        let deadline = now.saturating_add(self.settings.cluster.request_timeout_ms.max(1));
        let token = self.parked.put(Waiting::Meta(Box::new(close)), Some(deadline));
        self.control.outbox.push_back(Errand { wanted: Wanted::Relay(frame), correlation_id: 0, token, broke: 0 });
    }

    /// Marks a connection to a controller listener as a client's. Clients are recognized by ApiVersions, which nodes
    /// never send.
    pub fn client_of_controllers(&mut self, conn: ConnId) {
        self.control.clients.insert(conn);
    }

    /// Whether this is a client's connection to a controller listener.
    pub fn is_client_of_controllers(&self, conn: ConnId) -> bool {
        self.control.clients.contains(&conn)
    }

    /// Cancels the forwarded requests of a closed connection. The client may have retried elsewhere, so executing them
    /// later could be wrong.
    pub(super) fn forget_relays(&mut self, conn: ConnId) {
        let sent = self.control.under_way.values().flat_map(|way| way.sent.iter().flatten());
        for errand in self.control.outbox.iter().chain(sent) {
            if matches!(&errand.wanted, Wanted::Relay(frame) if frame.conn == conn) {
                self.parked.take(errand.token);
            }
        }
        let parked = &self.parked;
        self.control.outbox.retain(|errand| parked.holds(errand.token));
    }

    /// Returns the next request to send and its destination, and marks it as in flight.
    pub fn next_errand(&mut self, now: Millis) -> Option<(NodeId, &Errand)> {
        if self.control.outbox.is_empty() || now < self.control.not_before {
            return None;
        }
        let node = self.controller().filter(|node| *node != self.node)?;
        if !self.is_reachable(node, Lane::Control) {
            return None;
        }
        if self.control.under_way.get(&node).is_some_and(|way| way.sent.len() >= UNDER_WAY_MAX) {
            return None;
        }
        let mut errand = loop {
            let errand = self.control.outbox.pop_front()?;
            if self.parked.holds(errand.token) {
                break errand;
            }
        };
        self.control.correlation_id = self.control.correlation_id.wrapping_add(1) & i32::MAX;
        errand.correlation_id = self.control.correlation_id;
        let way = self.control.under_way.entry(node).or_default();
        if way.sent.is_empty() {
            way.since = now;
        }
        way.sent.push_back(Some(errand));
        Some((node, way.sent.back()?.as_ref()?))
    }

    /// Matches a node's next response to its request.
    pub fn errand_answered(&mut self, now: Millis, node: NodeId) -> Answered {
        let Some(way) = self.control.under_way.get_mut(&node) else { return Answered::Nobody };
        way.since = now;
        match way.sent.pop_front() {
            Some(Some(errand)) => Answered::Errand(errand),
            Some(None) => Answered::Late,
            None => Answered::Nobody,
        }
    }

    /// Completes a request with the controller's reply.
    pub fn errand_done(&mut self, errand: Errand, reply: Reply, out: &mut Vec<Effect<'_>>) {
        self.control.waited_ms = 0;
        match reply {
            // The caller looks up the topics next, and the reply may arrive before their metadata records.
            Reply::Topics(results) if !self.knows_all(&results) => {
                let until = self.now.saturating_add(KNOWN_MS);
                self.control.until_known.push(Known { until, token: errand.token, results });
            }
            reply => self.answer_errand(errand.token, Some(reply), out),
        }
    }

    /// Completes a forwarded request. Returns false if it has already timed out.
    pub fn relay_done(&mut self, errand: &Errand) -> bool {
        self.control.waited_ms = 0;
        self.parked.take(errand.token).is_some()
    }

    /// Requeues a request that did not reach the active controller, with backoff.
    pub fn errand_again(&mut self, now: Millis, errand: Errand) {
        if self.control.not_before <= now {
            self.control.waited_ms = (2 * self.control.waited_ms).clamp(*RETRY_MS.start(), *RETRY_MS.end());
            self.control.not_before = now.saturating_add(self.control.waited_ms);
        }
        self.control.outbox.push_front(errand);
    }

    /// Blames a connection failure on the oldest forwarded request, which an older controller may not support. Other
    /// requests share the connection, so its retries are limited.
    pub fn suspect_relay(&mut self, node: NodeId, out: &mut Vec<Effect<'_>>) {
        let Some(way) = self.control.under_way.get_mut(&node) else { return };
        let is_relay = |errand: &Option<Errand>| errand.as_ref().is_some_and(|e| matches!(e.wanted, Wanted::Relay(_)));
        let Some(at) = way.sent.iter().position(is_relay) else { return };
        let Some(Some(first)) = way.sent.get_mut(at) else { return };
        first.broke += 1;
        if first.broke >= BREAKS_MAX {
            let token = first.token;
            way.sent.remove(at);
            self.answer_errand(token, None, out);
        }
    }

    /// Requeues all in-flight requests after the control channel fails. They may already have been executed.
    pub fn control_lost(&mut self, now: Millis, node: NodeId) {
        // The controller soon fences a broker whose connection has closed.
        self.hurry();
        let Some(way) = self.control.under_way.remove(&node) else { return };
        for errand in way.sent.into_iter().rev().flatten() {
            self.errand_again(now, errand);
        }
    }

    /// Runs after every step: redirects requests sent to a former controller, detects timeouts, and executes requests
    /// locally if this node is the controller.
    pub(super) fn mind_errands(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        let controller = self.controller();
        if self.control.controller != controller {
            (self.control.controller, self.control.not_before) = (controller, 0);
        }
        if self.control.not_before <= now {
            self.control.not_before = 0;
        }
        let timeout_ms = self.settings.cluster.controller_socket_timeout_ms.max(1);
        let mut silent = None;
        let Control { outbox, under_way, .. } = &mut self.control;
        for (node, way) in under_way.iter_mut().filter(|(_, way)| !way.sent.is_empty()) {
            if controller.is_some_and(|id| id != *node) {
                let moved: Vec<Errand> = way.sent.iter_mut().filter_map(Option::take).collect();
                moved.into_iter().rev().for_each(|errand| outbox.push_front(errand));
            }
            if now >= way.since.saturating_add(timeout_ms) {
                silent = Some(*node);
            }
        }
        if let Some(node) = silent {
            self.reset_lane(node, Lane::Control, out);
            self.control_lost(now, node);
        }
        self.do_errands_here(now, out);
        self.answer_known(now, out);
    }

    /// Fails all pending requests at shutdown.
    pub(super) fn drop_errands(&mut self, out: &mut Vec<Effect<'_>>) {
        let under_way = std::mem::take(&mut self.control.under_way);
        let sent = under_way.into_values().flat_map(|way| way.sent).flatten();
        let all: Vec<Token> = self.control.outbox.drain(..).chain(sent).map(|errand| errand.token).collect();
        let known: Vec<Token> = self.control.until_known.drain(..).map(|known| known.token).collect();
        for token in all.into_iter().chain(known) {
            self.answer_errand(token, None, out);
        }
    }

    fn do_errands_here(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        while now >= self.control.not_before && !self.control.outbox.is_empty() && self.is_controller() {
            let Some(errand) = self.control.outbox.pop_front() else { break };
            if !self.parked.holds(errand.token) {
                continue;
            }
            let command = match &errand.wanted {
                Wanted::Command(command) => command.clone(),
                Wanted::Relay(frame) => {
                    out.push(frame.clone().again());
                    self.parked.take(errand.token);
                    continue;
                }
            };
            let then = move |broker: &mut Broker, reply: Option<Reply>, out: &mut Vec<Effect<'_>>| match reply {
                Some(Reply::Refused(refusal)) if refusal.code == ErrorCode::NotController => {
                    broker.errand_again(broker.now, errand);
                }
                Some(reply) => broker.errand_done(errand, reply, out),
                None => broker.errand_again(broker.now, errand),
            };
            self.command(now, command, Box::new(then), out);
        }
    }

    fn answer_known(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        let mut index = 0;
        while let Some(known) = self.control.until_known.get(index) {
            if now < known.until && !self.knows_all(&known.results) {
                index += 1;
                continue;
            }
            let known = self.control.until_known.swap_remove(index);
            self.answer_errand(known.token, Some(Reply::Topics(known.results)), out);
        }
    }

    fn knows_all(&self, results: &[(String, Result<Created, Refusal>)]) -> bool {
        let exists = |result: &Result<Created, Refusal>| match result {
            Ok(_) => true,
            Err(refusal) => refusal.code == ErrorCode::TopicAlreadyExists,
        };
        results.iter().all(|(name, result)| !exists(result) || self.image.topic(name).is_some())
    }

    fn answer_errand(&mut self, token: Token, reply: Option<Reply>, out: &mut Vec<Effect<'_>>) {
        if let Some(Waiting::Meta(then)) = self.parked.take(token) {
            then(self, reply, out);
        }
    }
}
