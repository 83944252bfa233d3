//! The channel to the active controller, for this broker's own requests and forwarded client requests.
//!
//! A request is kept until it is answered or its deadline passes. After a controller change or a connection failure it
//! is sent again, so every request must tolerate being executed twice. `api::peer` encodes and decodes the frames.

use super::{Broker, DeferredRequest};
use crate::error::ErrorCode;
use crate::event::{Effect, PeerChannel};
use crate::meta::{Command, Created, Refusal, Reply};
use crate::purgatory::{Callback, Token, Waiting};
use crate::types::{ConnId, Millis, NodeId};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Maximum number of queued requests. Further ones fail immediately.
const QUEUED_REQUESTS_MAX: usize = 10_000;
/// Maximum number of in-flight requests per node.
const IN_FLIGHT_MAX: usize = 256;
/// Further client requests are rejected while forwarded requests hold this many bytes.
const FORWARDED_BYTES_MAX: usize = 256 << 20;
/// Range of the exponential backoff after a request fails to reach the controller, in milliseconds.
const RETRY_MS: std::ops::RangeInclusive<i64> = 5..=50;
/// A forwarded request is abandoned after it is blamed for this many connection failures.
const DISCONNECTS_MAX: u32 = 3;
/// Maximum time that a CreateTopics reply waits for the topics to appear in the local image, in milliseconds.
const TOPIC_VISIBLE_WAIT_MS: i64 = 1_000;

/// The body of a request to the controller.
#[derive(Clone, Debug)]
pub enum RequestBody {
    /// A command issued by this broker.
    Command(Command),
    /// A forwarded client request.
    Relay(DeferredRequest),
}

/// A queued or in-flight request to the controller.
#[derive(Debug)]
pub struct ControllerRequest {
    pub body: RequestBody,
    /// The correlation id that a command was sent with. A forwarded request keeps the client's.
    pub correlation_id: i32,
    token: Token,
    /// Number of connection failures during which this was the oldest forwarded request in flight.
    disconnects: u32,
}

/// The result of matching a response on the control channel to its request.
#[derive(Debug)]
pub enum ResponseMatch {
    /// The response answers this request.
    Errand(ControllerRequest),
    /// The request has since been redirected to another controller.
    Late,
    /// No request is in flight.
    Nobody,
}

/// All queued and in-flight requests to the controller.
#[derive(Debug, Default)]
pub(super) struct ControllerChannel {
    outbox: VecDeque<ControllerRequest>,
    /// In-flight requests by node, oldest first, which is the order of responses. `None` marks a redirected request.
    in_flight: BTreeMap<NodeId, InFlightRequests>,
    /// CreateTopics replies waiting for the topics to appear in the local image.
    delayed_replies: Vec<DelayedCreateReply>,
    /// End of the current backoff; 0 if there is none.
    not_before: Millis,
    /// The last backoff; reset to 0 when a controller responds.
    backoff_ms: i64,
    /// The controller at the last poll.
    controller: Option<NodeId>,
    correlation_id: i32,
    /// Client connections on a controller listener.
    pub(super) clients: BTreeSet<ConnId>,
}

#[derive(Debug, Default)]
struct InFlightRequests {
    sent: VecDeque<Option<ControllerRequest>>,
    /// When the last response arrived or the oldest request was sent.
    since: Millis,
}

#[derive(Debug)]
struct DelayedCreateReply {
    until: Millis,
    token: Token,
    results: Vec<(String, Result<Created, Refusal>)>,
}

impl ControllerChannel {
    /// Bytes held by forwarded requests that the controller has not answered yet.
    fn forwarded_bytes(&self) -> usize {
        let sent = self.in_flight.values().flat_map(|way| way.sent.iter().flatten());
        let size = |errand: &ControllerRequest| match &errand.body {
            RequestBody::Relay(frame) => frame.bytes.len(),
            RequestBody::Command(_) => 0,
        };
        self.outbox.iter().chain(sent).map(size).sum()
    }

    /// The next time a backoff, a delayed reply or a socket timeout expires.
    pub(super) fn deadline(&self, timeout_ms: i64) -> Option<Millis> {
        let retry = (!self.outbox.is_empty() && self.not_before > 0).then_some(self.not_before);
        let known = self.delayed_replies.iter().map(|known| known.until).min();
        let silent = self.in_flight.values().filter(|way| !way.sent.is_empty());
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
        then: Callback<Option<Reply>>,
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
        then: Callback<Option<Reply>>,
        out: &mut Vec<Effect<'_>>,
    ) {
        if !self.settings.cluster.is_cluster() {
            return self.command(now, command, then, out);
        }
        if self.controller_channel.outbox.len() >= QUEUED_REQUESTS_MAX || self.is_shutdown_complete() {
            return then(self, None, out);
        }
        let token = self.purgatory.put(Waiting::Meta(then), Some(deadline));
        self.controller_channel.outbox.push_back(ControllerRequest {
            body: RequestBody::Command(command),
            correlation_id: 0,
            token,
            disconnects: 0,
        });
        self.run_controller_requests_locally(now, out);
    }

    /// Forwards a client request to the remote active controller and relays the response unchanged. On timeout the
    /// client's connection is closed.
    pub fn forward_to_controller(&mut self, now: Millis, frame: DeferredRequest, out: &mut Vec<Effect<'_>>) {
        let conn = frame.conn;
        let close = move |_: &mut Broker, _: Option<Reply>, out: &mut Vec<Effect<'_>>| {
            let reason = "forwarded request timed out: there is no active controller, or it is changing";
            out.push(Effect::Close { conn, reason: reason.to_owned() });
        };
        if self.controller_channel.outbox.len() >= QUEUED_REQUESTS_MAX
            || self.controller_channel.forwarded_bytes() >= FORWARDED_BYTES_MAX
            || self.is_shutdown_complete()
        {
            return close(self, None, out);
        }
        let deadline = now.saturating_add(self.settings.cluster.request_timeout_ms.max(1));
        let token = self.purgatory.put(Waiting::Meta(Box::new(close)), Some(deadline));
        self.controller_channel.outbox.push_back(ControllerRequest {
            body: RequestBody::Relay(frame),
            correlation_id: 0,
            token,
            disconnects: 0,
        });
    }

    /// Marks a connection to a controller listener as a client's. Clients are recognized by ApiVersions, which nodes
    /// never send.
    pub fn mark_controller_client(&mut self, conn: ConnId) {
        self.controller_channel.clients.insert(conn);
    }

    /// Whether this is a client's connection to a controller listener.
    pub fn is_controller_client(&self, conn: ConnId) -> bool {
        self.controller_channel.clients.contains(&conn)
    }

    /// Cancels the forwarded requests of a closed connection. The client may have retried elsewhere, so executing them
    /// later could be wrong.
    pub(super) fn cancel_forwarded_requests(&mut self, conn: ConnId) {
        let sent = self.controller_channel.in_flight.values().flat_map(|way| way.sent.iter().flatten());
        for errand in self.controller_channel.outbox.iter().chain(sent) {
            if matches!(&errand.body, RequestBody::Relay(frame) if frame.conn == conn) {
                self.purgatory.take(errand.token);
            }
        }
        let parked = &self.purgatory;
        self.controller_channel.outbox.retain(|errand| parked.holds(errand.token));
    }

    /// Returns the next request to send and its destination, and marks it as in flight.
    pub fn next_controller_request(&mut self, now: Millis) -> Option<(NodeId, &ControllerRequest)> {
        if self.controller_channel.outbox.is_empty() || now < self.controller_channel.not_before {
            return None;
        }
        let node = self.controller().filter(|node| *node != self.node)?;
        if !self.is_reachable(node, PeerChannel::Control) {
            return None;
        }
        if self.controller_channel.in_flight.get(&node).is_some_and(|way| way.sent.len() >= IN_FLIGHT_MAX) {
            return None;
        }
        let mut errand = loop {
            let errand = self.controller_channel.outbox.pop_front()?;
            if self.purgatory.holds(errand.token) {
                break errand;
            }
        };
        self.controller_channel.correlation_id = self.controller_channel.correlation_id.wrapping_add(1) & i32::MAX;
        errand.correlation_id = self.controller_channel.correlation_id;
        let way = self.controller_channel.in_flight.entry(node).or_default();
        if way.sent.is_empty() {
            way.since = now;
        }
        way.sent.push_back(Some(errand));
        Some((node, way.sent.back()?.as_ref()?))
    }

    /// Matches a node's next response to its request.
    pub fn match_controller_response(&mut self, now: Millis, node: NodeId) -> ResponseMatch {
        let Some(way) = self.controller_channel.in_flight.get_mut(&node) else { return ResponseMatch::Nobody };
        way.since = now;
        match way.sent.pop_front() {
            Some(Some(errand)) => ResponseMatch::Errand(errand),
            Some(None) => ResponseMatch::Late,
            None => ResponseMatch::Nobody,
        }
    }

    /// Completes a request with the controller's reply.
    pub fn complete_controller_request(&mut self, errand: ControllerRequest, reply: Reply, out: &mut Vec<Effect<'_>>) {
        self.controller_channel.backoff_ms = 0;
        match reply {
            // The caller looks up the topics next, and the reply may arrive before their metadata records.
            Reply::Topics(results) if !self.has_created_topics(&results) => {
                let until = self.now.saturating_add(TOPIC_VISIBLE_WAIT_MS);
                self.controller_channel.delayed_replies.push(DelayedCreateReply {
                    until,
                    token: errand.token,
                    results,
                });
            }
            reply => self.run_controller_callback(errand.token, Some(reply), out),
        }
    }

    /// Completes a forwarded request. Returns false if it has already timed out.
    pub fn complete_forwarded_request(&mut self, errand: &ControllerRequest) -> bool {
        self.controller_channel.backoff_ms = 0;
        self.purgatory.take(errand.token).is_some()
    }

    /// Requeues a request that did not reach the active controller, with backoff.
    pub fn retry_controller_request(&mut self, now: Millis, errand: ControllerRequest) {
        if self.controller_channel.not_before <= now {
            self.controller_channel.backoff_ms =
                (2 * self.controller_channel.backoff_ms).clamp(*RETRY_MS.start(), *RETRY_MS.end());
            self.controller_channel.not_before = now.saturating_add(self.controller_channel.backoff_ms);
        }
        self.controller_channel.outbox.push_front(errand);
    }

    /// Blames a connection failure on the oldest forwarded request, which an older controller may not support. Other
    /// requests share the connection, so its retries are limited.
    pub fn count_forwarding_failure(&mut self, node: NodeId, out: &mut Vec<Effect<'_>>) {
        let Some(way) = self.controller_channel.in_flight.get_mut(&node) else { return };
        let is_relay = |errand: &Option<ControllerRequest>| {
            errand.as_ref().is_some_and(|e| matches!(e.body, RequestBody::Relay(_)))
        };
        let Some(at) = way.sent.iter().position(is_relay) else { return };
        let Some(Some(first)) = way.sent.get_mut(at) else { return };
        first.disconnects += 1;
        if first.disconnects >= DISCONNECTS_MAX {
            let token = first.token;
            way.sent.remove(at);
            self.run_controller_callback(token, None, out);
        }
    }

    /// Requeues all in-flight requests after the control channel fails. They may already have been executed.
    pub fn on_control_disconnect(&mut self, now: Millis, node: NodeId) {
        // The controller soon fences a broker whose connection has closed.
        self.expedite_heartbeat();
        let Some(way) = self.controller_channel.in_flight.remove(&node) else { return };
        for errand in way.sent.into_iter().rev().flatten() {
            self.retry_controller_request(now, errand);
        }
    }

    /// Runs after every step: redirects requests sent to a former controller, detects timeouts, and executes requests
    /// locally if this node is the controller.
    pub(super) fn poll_controller_requests(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        let controller = self.controller();
        if self.controller_channel.controller != controller {
            (self.controller_channel.controller, self.controller_channel.not_before) = (controller, 0);
        }
        if self.controller_channel.not_before <= now {
            self.controller_channel.not_before = 0;
        }
        let timeout_ms = self.settings.cluster.controller_socket_timeout_ms.max(1);
        let mut silent = None;
        let ControllerChannel { outbox, in_flight: under_way, .. } = &mut self.controller_channel;
        for (node, way) in under_way.iter_mut().filter(|(_, way)| !way.sent.is_empty()) {
            if controller.is_some_and(|id| id != *node) {
                let moved: Vec<ControllerRequest> = way.sent.iter_mut().filter_map(Option::take).collect();
                moved.into_iter().rev().for_each(|errand| outbox.push_front(errand));
            }
            if now >= way.since.saturating_add(timeout_ms) {
                silent = Some(*node);
            }
        }
        if let Some(node) = silent {
            self.reset_channel(node, PeerChannel::Control, out);
            self.on_control_disconnect(now, node);
        }
        self.run_controller_requests_locally(now, out);
        self.release_delayed_replies(now, out);
    }

    /// Fails all pending requests at shutdown.
    pub(super) fn fail_controller_requests(&mut self, out: &mut Vec<Effect<'_>>) {
        let under_way = std::mem::take(&mut self.controller_channel.in_flight);
        let sent = under_way.into_values().flat_map(|way| way.sent).flatten();
        let all: Vec<Token> = self.controller_channel.outbox.drain(..).chain(sent).map(|errand| errand.token).collect();
        let known: Vec<Token> = self.controller_channel.delayed_replies.drain(..).map(|known| known.token).collect();
        for token in all.into_iter().chain(known) {
            self.run_controller_callback(token, None, out);
        }
    }

    fn run_controller_requests_locally(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        while now >= self.controller_channel.not_before
            && !self.controller_channel.outbox.is_empty()
            && self.is_controller()
        {
            let Some(errand) = self.controller_channel.outbox.pop_front() else { break };
            if !self.purgatory.holds(errand.token) {
                continue;
            }
            let command = match &errand.body {
                RequestBody::Command(command) => command.clone(),
                RequestBody::Relay(frame) => {
                    out.push(frame.clone().redispatch());
                    self.purgatory.take(errand.token);
                    continue;
                }
            };
            let then = move |broker: &mut Broker, reply: Option<Reply>, out: &mut Vec<Effect<'_>>| match reply {
                Some(Reply::Refused(refusal)) if refusal.code == ErrorCode::NotController => {
                    broker.retry_controller_request(broker.now, errand);
                }
                Some(reply) => broker.complete_controller_request(errand, reply, out),
                None => broker.retry_controller_request(broker.now, errand),
            };
            self.command(now, command, Box::new(then), out);
        }
    }

    fn release_delayed_replies(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        let mut index = 0;
        while let Some(known) = self.controller_channel.delayed_replies.get(index) {
            if now < known.until && !self.has_created_topics(&known.results) {
                index += 1;
                continue;
            }
            let known = self.controller_channel.delayed_replies.swap_remove(index);
            self.run_controller_callback(known.token, Some(Reply::Topics(known.results)), out);
        }
    }

    fn has_created_topics(&self, results: &[(String, Result<Created, Refusal>)]) -> bool {
        let exists = |result: &Result<Created, Refusal>| match result {
            Ok(_) => true,
            Err(refusal) => refusal.code == ErrorCode::TopicAlreadyExists,
        };
        results.iter().all(|(name, result)| !exists(result) || self.image.topic(name).is_some())
    }

    fn run_controller_callback(&mut self, token: Token, reply: Option<Reply>, out: &mut Vec<Effect<'_>>) {
        if let Some(Waiting::Meta(then)) = self.purgatory.take(token) {
            then(self, reply, out);
        }
    }
}
