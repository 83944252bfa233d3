//! The channel to the active controller, for this broker's own requests and forwarded client requests.
//!
//! A request is kept until it is answered or its deadline passes. After a controller change or a connection failure it
//! is sent again, so every request must tolerate being executed twice. `api::peer` encodes and decodes the frames.

use super::PeerAddresses;
use crate::broker::context::{Cx, Event};
use crate::broker::continuation::ControllerCall;
use crate::broker::purgatory::{Callback, Token, Waiting};
use crate::broker::{Caller, DeferredRequest};
use kq_base::collections::SmallMap;
use kq_base::limits::Backoff;
use kq_base::types::{ConnId, ErrorCode, Millis, NodeId};
use kq_meta::{Command, Created, Refusal, Reply};
use kq_step::Channel;
use std::collections::VecDeque;

/// APIs from this key on are always sent in an Envelope. A controller that lacks them then refuses the one request,
/// and keeps the connection that also carries the heartbeats.
const ENVELOPED_KEY_MIN: i16 = 16020;
/// CreateTopics, AlterConfigs and IncrementalAlterConfigs are always sent in an Envelope too, because the controller logs
/// the address of the client that changes a setting.
const SETTING_KEYS: [i16; 3] = [19, 33, 44];
/// Maximum number of queued requests. Further ones fail immediately.
const QUEUED_REQUESTS_MAX: usize = 10_000;
/// Maximum number of in-flight requests per node.
const IN_FLIGHT_MAX: usize = 256;
/// Backoff after a request fails to reach the controller.
const RETRY_BACKOFF: Backoff = Backoff::new(5, 50);
/// Backoff after the controller has denied a request of this node, in milliseconds.
const DENIED_RETRY_MS: i64 = 1_000;
/// A forwarded request is abandoned after it is blamed for this many connection failures.
const DISCONNECTS_MAX: u32 = 3;
/// Maximum time that a CreateTopics reply waits for the topics to appear in the local image, in milliseconds.
const TOPIC_VISIBLE_WAIT_MS: i64 = 1_000;

/// The body of a request to the controller.
#[derive(Clone, Debug)]
pub(crate) enum RequestBody {
    /// A command issued by this broker.
    Command(Command),
    /// A forwarded client request.
    Forwarded(DeferredRequest),
    /// The body of a ReportMirrors request.
    MirrorReport(Vec<u8>),
    /// This broker's part in a restore point.
    BackupReport(crate::broker::backup::Report),
}

/// A queued or in-flight request to the controller.
#[derive(Debug)]
pub(crate) struct ControllerRequest {
    pub body: RequestBody,
    /// The client of a forwarded request that is sent in an Envelope.
    pub(crate) client: Option<Caller>,
    /// The correlation id that a command or an Envelope was sent with. A forwarded request keeps the client's.
    pub correlation_id: i32,
    token: Token,
    /// Appended to a forwarded request before its second attempt.
    repeat_suffix: Box<[u8]>,
    /// Number of connection failures during which this was the oldest forwarded request in flight.
    disconnects: u32,
}

impl ControllerRequest {
    /// Prepares the next attempt of a request that may have been executed.
    fn repeated(mut self) -> ControllerRequest {
        if let RequestBody::Forwarded(frame) = &mut self.body {
            frame.bytes.extend(std::mem::take(&mut self.repeat_suffix));
        }
        self
    }
}

/// The result of matching a response on the control channel to its request.
#[derive(Debug)]
pub(crate) enum ResponseMatch {
    /// The response answers this request.
    Request(ControllerRequest),
    /// The request has since been redirected to another controller.
    Late,
    /// No request is in flight.
    Unsolicited,
}

/// All queued and in-flight requests to the controller.
#[derive(Debug, Default)]
pub(crate) struct ControllerChannel {
    outbox: VecDeque<ControllerRequest>,
    /// In-flight requests by node, oldest first, which is the order of responses. `None` marks a redirected request.
    in_flight: SmallMap<NodeId, InFlightRequests>,
    /// CreateTopics replies waiting for the topics to appear in the local image.
    delayed_replies: Vec<DelayedCreateReply>,
    /// End of the current backoff; 0 if there is none.
    not_before: Millis,
    /// The last backoff; reset to 0 when a controller responds.
    backoff_ms: i64,
    /// The controller at the last poll.
    controller: Option<NodeId>,
    correlation_id: i32,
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
        let sent = self.in_flight.values().flat_map(|queue| queue.sent.iter().flatten());
        let size = |request: &ControllerRequest| match &request.body {
            RequestBody::Forwarded(frame) => frame.bytes.len(),
            RequestBody::Command(_) | RequestBody::MirrorReport(_) | RequestBody::BackupReport(_) => 0,
        };
        self.outbox.iter().chain(sent).map(size).sum()
    }

    /// The next time a backoff, a delayed reply or a socket timeout expires.
    pub(crate) fn deadline(&self, timeout_ms: i64) -> Option<Millis> {
        let retry = (!self.outbox.is_empty() && self.not_before > 0).then_some(self.not_before);
        let delayed = self.delayed_replies.iter().map(|delayed| delayed.until).min();
        let timed_out = self.in_flight.values().filter(|queue| !queue.sent.is_empty());
        let timed_out = timed_out.map(|queue| queue.since.saturating_add(timeout_ms)).min();
        [retry, delayed, timed_out].into_iter().flatten().min()
    }
}

impl ControllerChannel {
    /// Queues a command for the active controller. `operation` gets the reply, or `None` on timeout.
    pub(crate) fn send(
        &mut self,
        cx: &mut Cx<'_, '_>,
        deadline: Millis,
        command: Command,
        operation: Callback<Option<Reply>>,
    ) {
        self.send_body(cx, deadline, RequestBody::Command(command), operation);
    }

    /// As [`ControllerChannel::send`], for any request of this broker.
    pub(crate) fn send_body(
        &mut self,
        cx: &mut Cx<'_, '_>,
        deadline: Millis,
        body: RequestBody,
        operation: Callback<Option<Reply>>,
    ) {
        if self.outbox.len() >= QUEUED_REQUESTS_MAX || cx.status.is_shut_down {
            return cx.complete(operation, None);
        }
        let token = cx.purgatory.put(Waiting::Controller(operation), Some(deadline));
        self.outbox.push_back(ControllerRequest {
            body,
            client: None,
            correlation_id: 0,
            token,
            repeat_suffix: Box::default(),
            disconnects: 0,
        });
    }

    /// Forwards a client request to the remote active controller and relays the response unchanged. On timeout the
    /// client's connection is closed.
    pub(crate) fn forward_to_controller(
        &mut self,
        cx: &mut Cx<'_, '_>,
        frame: DeferredRequest,
        repeat_suffix: Vec<u8>,
        client: Caller,
    ) {
        // An Envelope carries the client's identity, which the controller needs for security and quotas.
        let needs_envelope = cx.settings.security.authorizer.is_some()
            || !client.principal.is_anonymous()
            || !cx.image.quotas().is_empty();
        let key = frame.bytes.first_chunk().map(|key| i16::from_be_bytes(*key));
        let is_always_enveloped = key.is_some_and(|key| key >= ENVELOPED_KEY_MIN || SETTING_KEYS.contains(&key));
        let client = (needs_envelope || is_always_enveloped).then_some(client);
        let on_timeout = Box::new(ControllerCall::Forwarded(frame.conn));
        if self.outbox.len() >= QUEUED_REQUESTS_MAX
            || self.forwarded_bytes() >= cx.state.memory.limit.of(kq_base::limits::Pool::ForwardedRequests)
            || cx.status.is_shut_down
        {
            return cx.complete(on_timeout, None);
        }
        let deadline = cx.now.saturating_add(cx.settings.cluster.request_timeout_ms.max(1));
        let token = cx.purgatory.put(Waiting::Controller(on_timeout), Some(deadline));
        self.outbox.push_back(ControllerRequest {
            body: RequestBody::Forwarded(frame),
            client,
            correlation_id: 0,
            token,
            repeat_suffix: repeat_suffix.into(),
            disconnects: 0,
        });
    }

    /// Cancels the forwarded requests of a closed connection. The client may have retried elsewhere, so executing them
    /// later could be wrong.
    pub(crate) fn cancel_forwarded_requests(&mut self, cx: &mut Cx<'_, '_>, conn: ConnId) {
        let sent = self.in_flight.values().flat_map(|queue| queue.sent.iter().flatten());
        for request in self.outbox.iter().chain(sent) {
            if matches!(&request.body, RequestBody::Forwarded(frame) if frame.conn == conn) {
                cx.purgatory.take(request.token);
            }
        }

        self.outbox.retain(|request| cx.purgatory.holds(request.token));
    }

    /// Returns the next request to send and its destination, and marks it as in flight.
    pub(crate) fn next_controller_request(
        &mut self,
        cx: &mut Cx<'_, '_>,
        peers: &PeerAddresses,
    ) -> Option<(NodeId, &ControllerRequest)> {
        if self.outbox.is_empty() || cx.now < self.not_before {
            return None;
        }
        let node = cx.status.controller.filter(|node| *node != cx.node)?;
        if !peers.has_address(node, Channel::Control) {
            return None;
        }
        if self.in_flight.get(&node).is_some_and(|queue| queue.sent.len() >= IN_FLIGHT_MAX) {
            return None;
        }
        let mut request = loop {
            let request = self.outbox.pop_front()?;
            if cx.purgatory.holds(request.token) {
                break request;
            }
        };
        self.correlation_id = self.correlation_id.wrapping_add(1) & i32::MAX;
        request.correlation_id = self.correlation_id;
        let queue = self.in_flight.get_or_insert_default(node);
        if queue.sent.is_empty() {
            queue.since = cx.now;
        }
        queue.sent.push_back(Some(request));
        Some((node, queue.sent.back()?.as_ref()?))
    }

    /// Matches a node's next response to its request.
    pub(crate) fn match_controller_response(&mut self, now: Millis, node: NodeId) -> ResponseMatch {
        let Some(queue) = self.in_flight.get_mut(&node) else { return ResponseMatch::Unsolicited };
        queue.since = now;
        match queue.sent.pop_front() {
            Some(Some(request)) => ResponseMatch::Request(request),
            Some(None) => ResponseMatch::Late,
            None => ResponseMatch::Unsolicited,
        }
    }

    /// Completes a request with the controller's reply.
    pub(crate) fn complete_controller_request(
        &mut self,
        cx: &mut Cx<'_, '_>,
        request: ControllerRequest,
        reply: Reply,
    ) {
        self.backoff_ms = 0;
        match reply {
            // The caller looks up the topics next, and the reply may arrive before their metadata records.
            Reply::Topics(results) if !self.has_created_topics(cx, &results) => {
                let until = cx.now.saturating_add(TOPIC_VISIBLE_WAIT_MS);
                self.delayed_replies.push(DelayedCreateReply { until, token: request.token, results });
            }
            reply => cx.complete_command(request.token, Some(reply)),
        }
    }

    /// Completes a forwarded request. Returns false if it has already timed out.
    pub(crate) fn complete_forwarded_request(&mut self, cx: &mut Cx<'_, '_>, request: &ControllerRequest) -> bool {
        self.backoff_ms = 0;
        cx.purgatory.take(request.token).is_some()
    }

    /// Requeues a request that did not reach the active controller, with backoff.
    pub(crate) fn retry_controller_request(&mut self, now: Millis, request: ControllerRequest) {
        if self.not_before <= now {
            self.backoff_ms = RETRY_BACKOFF.next_ms(self.backoff_ms);
            self.not_before = now.saturating_add(self.backoff_ms);
        }
        self.outbox.push_front(request.repeated());
    }

    /// Requeues a request that the controller has denied. The others would be denied too, so all of them wait.
    pub(crate) fn retry_denied_request(&mut self, now: Millis, request: ControllerRequest) {
        self.not_before = now.saturating_add(DENIED_RETRY_MS);
        self.outbox.push_front(request);
    }

    /// Fails a request as if it had timed out.
    pub(crate) fn fail_controller_request(&self, cx: &mut Cx<'_, '_>, request: &ControllerRequest) {
        cx.complete_command(request.token, None);
    }

    /// Blames a connection failure on the oldest forwarded request, which an older controller may not support. Other
    /// requests share the connection, so its retries are limited.
    pub(crate) fn count_forwarding_failure(&mut self, cx: &mut Cx<'_, '_>, node: NodeId) {
        let Some(queue) = self.in_flight.get_mut(&node) else { return };
        let mut sent = queue.sent.iter_mut().enumerate().filter_map(|(at, request)| Some((at, request.as_mut()?)));
        let Some((at, first)) = sent.find(|(_, request)| matches!(request.body, RequestBody::Forwarded(_))) else {
            return;
        };
        first.disconnects += 1;
        if first.disconnects >= DISCONNECTS_MAX {
            let token = first.token;
            queue.sent.remove(at);
            cx.complete_command(token, None);
        }
    }

    /// Requeues all in-flight requests after the control channel fails. They may already have been executed.
    pub(crate) fn on_control_disconnect(&mut self, cx: &mut Cx<'_, '_>, node: NodeId) {
        // The controller soon fences a broker whose connection has closed.
        cx.emit(Event::HeartbeatDue);
        let Some(queue) = self.in_flight.remove(&node) else { return };
        for request in queue.sent.into_iter().rev().flatten() {
            self.retry_controller_request(cx.now, request);
        }
    }

    /// Redirects requests sent to a former controller. Returns a node whose oldest request has timed out.
    pub(crate) fn poll_controller_requests(&mut self, cx: &Cx<'_, '_>) -> Option<NodeId> {
        let controller = cx.status.controller;
        if self.controller != controller {
            self.controller = controller;
            self.not_before = 0;
        }
        if self.not_before <= cx.now {
            self.not_before = 0;
        }
        let timeout_ms = cx.settings.cluster.controller_socket_timeout_ms.max(1);
        let mut timed_out = None;
        let ControllerChannel { outbox, in_flight, .. } = self;
        for (node, queue) in in_flight.iter_mut().filter(|(_, queue)| !queue.sent.is_empty()) {
            if controller.is_some_and(|id| id != *node) {
                let moved: Vec<ControllerRequest> = queue.sent.iter_mut().filter_map(Option::take).collect();
                moved.into_iter().rev().for_each(|request| outbox.push_front(request.repeated()));
            }
            if cx.now >= queue.since.saturating_add(timeout_ms) {
                timed_out = Some(*node);
            }
        }
        timed_out
    }

    /// Fails all pending requests at shutdown.
    pub(crate) fn fail_controller_requests(&mut self, cx: &mut Cx<'_, '_>) {
        let in_flight = std::mem::take(&mut self.in_flight);
        let sent = in_flight.into_iter().flat_map(|(_, queue)| queue.sent).flatten();
        let all: Vec<Token> = self.outbox.drain(..).chain(sent).map(|request| request.token).collect();
        let delayed: Vec<Token> = self.delayed_replies.drain(..).map(|delayed| delayed.token).collect();
        for token in all.into_iter().chain(delayed) {
            cx.complete_command(token, None);
        }
    }

    /// If this node is the controller: takes the next command to execute here. Forwarded requests are dispatched again.
    pub(crate) fn next_local_command(&mut self, cx: &mut Cx<'_, '_>) -> Option<(Command, ControllerRequest)> {
        while cx.now >= self.not_before && cx.status.is_controller {
            let request = self.outbox.pop_front()?;
            match &request.body {
                _ if !cx.purgatory.holds(request.token) => {}
                RequestBody::Command(command) => return Some((command.clone(), request)),
                // The next report is delivered directly.
                RequestBody::MirrorReport(_) | RequestBody::BackupReport(_) => cx.complete_command(request.token, None),
                RequestBody::Forwarded(frame) => {
                    cx.out.push(frame.clone().redispatch());
                    cx.purgatory.take(request.token);
                }
            }
        }
        None
    }

    /// Handles the local controller's reply.
    pub(crate) fn on_local_reply(&mut self, cx: &mut Cx<'_, '_>, request: ControllerRequest, reply: Option<Reply>) {
        match reply {
            Some(Reply::Refused(refusal)) if refusal.code == ErrorCode::NotController => {
                self.retry_controller_request(cx.now, request)
            }
            Some(reply) => self.complete_controller_request(cx, request, reply),
            None => self.retry_controller_request(cx.now, request),
        }
    }

    /// Completes the CreateTopics replies whose topics have appeared, or that have waited long enough.
    pub(crate) fn release_delayed_replies(&mut self, cx: &mut Cx<'_, '_>) {
        let mut index = 0;
        while let Some(delayed) = self.delayed_replies.get(index) {
            if cx.now < delayed.until && !self.has_created_topics(cx, &delayed.results) {
                index += 1;
                continue;
            }
            let delayed = self.delayed_replies.swap_remove(index);
            cx.complete_command(delayed.token, Some(Reply::Topics(delayed.results)));
        }
    }

    fn has_created_topics(&self, cx: &Cx<'_, '_>, results: &[(String, Result<Created, Refusal>)]) -> bool {
        let exists = |result: &Result<Created, Refusal>| match result {
            Ok(_) => true,
            Err(refusal) => refusal.code == ErrorCode::TopicAlreadyExists,
        };
        results.iter().all(|(name, result)| !exists(result) || cx.image.topic(name).is_some())
    }
}
