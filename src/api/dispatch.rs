//! Takes a request through its stages: authenticate its connection, admit it on its listener, decode the header, order
//! it on its connection, route it to the node that serves it, authorize it, handle it, and throttle its response. A
//! request that cannot be answered closes the connection, as in Kafka.

use super::add_offsets_to_txn::AddOffsetsToTxn;
use super::add_partitions_to_txn::AddPartitionsToTxn;
use super::authorize::{self, Authorize};
use super::describe_health::{self, DescribeHealth};
use super::end_txn::EndTxn;
use super::erase_records::{self, EraseRecords};
use super::incremental_alter_configs::{self, IncrementalAlterConfigs};
use super::init_producer_id::{self, InitProducerId};
use super::observe_quorum::{self, ObserveQuorumRequest};
use super::offset_commit::OffsetCommit;
use super::quorum_message::{self, QuorumMessageRequest};
use super::txn_offset_commit::TxnOffsetCommit;
use super::{
    Api, Row, ServedBy, Visitor, alter_partition, api_versions, authenticate, delegation_tokens, delete_topics,
    envelope, find, handle, produce, throttle, visit,
};
use crate::broker::security::Quoted;
use crate::broker::{Broker, DeferredRequest, OrderingClass, ReplyTo, cx};
use kq_base::event::{Level, Peer};
use kq_base::types::{ConnId, Millis};
use kq_base::wire::header::RequestHeader;
use kq_base::wire::{Chunk, Message, Reader, WireError};
use kq_step::Effect;
use std::ops::ControlFlow;

/// An incoming request frame.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Frame<'a> {
    pub conn: ConnId,
    /// The request's sequence number on its connection.
    pub slot: u64,
    pub peer: &'a Peer,
    /// Header and body.
    pub bytes: &'a [u8],
}

impl Frame<'_> {
    fn to_deferred(self) -> DeferredRequest {
        DeferredRequest { conn: self.conn, slot: self.slot, peer: self.peer.clone(), bytes: self.bytes.to_vec() }
    }
}

/// The request context passed to every handler.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a> {
    pub now: Millis,
    pub to: ReplyTo,
    pub peer: &'a Peer,
    /// Empty if the client sent none.
    pub client_id: &'a str,
}

impl Context<'_> {
    /// The client's address in the format that Kafka stores for group members.
    pub fn client_host(&self) -> String {
        format!("/{}", self.peer.host)
    }
}

/// Decodes a frame and runs its handler.
pub(crate) fn dispatch_frame<'a>(broker: &mut Broker, now: Millis, frame: Frame<'a>, out: &mut Vec<Effect<'a>>) {
    if let Err(reason) = try_dispatch(broker, now, frame, out) {
        let Frame { conn, slot, .. } = frame;
        if is_enveloped(broker, frame) {
            // Other clients' requests share the connection, so only the Envelope fails.
            out.push(Effect::Log { level: Level::Warn, message: format!("rejected a forwarded request: {reason}") });
            out.push(Effect::Reply { conn, slot, chunks: Vec::new(), throttle_ms: 0 });
        } else {
            out.push(Effect::close_invalid(conn, reason));
        }
        broker.connections.release(conn, slot, out);
    }
}

/// Takes the responses of a step, which begin at `out[earlier]`, through their stages: amend them, throttle them, and
/// wrap those of forwarded requests.
#[inline]
pub(crate) fn finish_replies(broker: &mut Broker, earlier: usize, out: &mut [Effect<'_>]) {
    broker.security.amendments.apply(&broker.state, &mut out[earlier..]);
    throttle::on_replies(broker, earlier, out);
    if broker.security.has_forwarded() {
        envelope::wrap_replies(broker, &mut out[earlier..]);
    }
}

fn is_enveloped(broker: &Broker, frame: Frame<'_>) -> bool {
    broker.security.forwarded(frame.conn, frame.slot).is_some_and(|forwarded| forwarded.envelope.is_some())
}

/// A request whose header is decoded, and whose API and version are served on its listener.
struct Request<'a> {
    frame: Frame<'a>,
    row: &'static Row,
    to: ReplyTo,
    header: RequestHeader<'a>,
    body: &'a [u8],
    /// Another node sent it.
    is_from_node: bool,
    /// Only the active controller may handle it.
    needs_controller: bool,
}

impl Request<'_> {
    fn context(&self, now: Millis) -> Context<'_> {
        let client_id = self.header.client_id.as_deref().unwrap_or_default();
        Context { now, to: self.to, peer: self.frame.peer, client_id }
    }
}

fn bad_body(api: &str, version: i16, error: WireError) -> String {
    format!("bad {api} v{version} request: {error}")
}

fn bad_header(error: WireError) -> String {
    format!("bad request header: {error}")
}

/// A stage ends the request early by answering, deferring or forwarding it. An error is the reason for closing.
fn try_dispatch<'a>(
    broker: &mut Broker,
    now: Millis,
    frame: Frame<'a>,
    out: &mut Vec<Effect<'a>>,
) -> Result<(), String> {
    if frame.slot == 0 {
        broker.clients.identify(frame.conn, frame.bytes);
    }
    let is_secured = broker.security.is_enabled();
    if is_secured && require_login(broker, now, frame, out)?.is_break() {
        return Ok(());
    }
    let (key, version, correlation_id) = RequestHeader::peek(frame.bytes).map_err(bad_header)?;
    let to = ReplyTo { conn: frame.conn, slot: frame.slot, version, correlation_id };
    let Some(row) = admit(broker, frame, key, to, out)? else { return Ok(()) };
    let request = decode(broker, frame, row, to)?;
    if is_secured && request.needs_controller {
        if broker.security.is_closed(frame.conn) {
            // The connection's other controller requests have been cancelled.
            return Ok(());
        }
        authorize::identify_sender(broker, frame)?;
    }
    if order(broker, &request, out).is_break()
        || check_token_request(broker, &request, out)?.is_break()
        || route(broker, &request, out)?.is_break()
    {
        return Ok(());
    }
    run_handler(broker, now, &request, out)
}

/// Passes a new frame on a SASL listener to the connection's session. A redispatched frame has already passed.
fn require_login(
    broker: &mut Broker,
    now: Millis,
    frame: Frame<'_>,
    out: &mut Vec<Effect<'_>>,
) -> Result<ControlFlow<()>, String> {
    let is_redispatch = broker.security.take_redispatch(frame.conn, frame.slot);
    let listener = broker.state.settings.security.listeners.get(frame.peer.listener);
    if is_redispatch || listener.is_none_or(|listener| listener.sasl.is_none()) {
        return Ok(ControlFlow::Continue(()));
    }
    authenticate::authenticate(broker, now, frame, out)
}

/// Checks that the listener serves the API and version. Quorum traffic has no row and is handled here.
fn admit(
    broker: &mut Broker,
    frame: Frame<'_>,
    key: i16,
    to: ReplyTo,
    out: &mut Vec<Effect<'_>>,
) -> Result<Option<&'static Row>, String> {
    let listener = frame.peer.listener;
    let version = to.version;
    let for_nodes = broker.state.settings.is_controller_listener(listener);
    if for_nodes && key == QuorumMessageRequest::KEY {
        authorize::check_quorum_traffic(broker, frame, "QuorumMessage")?;
        return quorum_message::handle_frame(broker, to, frame.bytes, out).map(|()| None).map_err(bad_header);
    }
    if for_nodes && key == ObserveQuorumRequest::KEY {
        authorize::check_quorum_traffic(broker, frame, "ObserveQuorum")?;
        return observe_quorum::handle_frame(broker, to, frame.bytes, out).map(|()| None).map_err(bad_header);
    }
    let row = find(key).ok_or_else(|| format!("API key {key} version {version} is not supported"))?;
    if for_nodes && !row.is_for_nodes() {
        return Err(format!("{} is not supported on a controller listener", row.name));
    }
    if !for_nodes && !row.is_for_clients() {
        admit_internal(broker, frame, row)?;
    }
    if for_nodes && key == api_versions::ApiVersions::KEY {
        broker.connections.mark_controller_client(frame.conn);
    }
    if key == api_versions::ApiVersions::KEY && broker.security.is_enabled() {
        broker.security.mark_client(frame.conn);
    }
    if row.serves(version) || init_producer_id::unstable_version(broker, key) == Some(version) {
        return Ok(Some(row));
    }
    if key == api_versions::ApiVersions::KEY {
        // KIP-511: return the version ranges in v0, which every client can parse.
        api_versions::refuse(broker, ReplyTo { version: 0, ..to }, listener, out);
        return Ok(None);
    }
    let (min, max) = row.served;
    Err(format!("{} version {version} is not supported (supported versions: {min} to {max})", row.name))
}

/// Checks that an internal API is served on a listener that is not a controller's.
///
/// ZooKeeper mode has no controller listener, so brokers reach the controller on the inter-broker listener. While a
/// rolling restart changes that listener, they arrive on another one. An Envelope names any principal, and a
/// registration makes the other brokers log in at any address, so there CLUSTER_ACTION is not enough: the sender must
/// be a super user, who gains nothing.
fn admit_internal(broker: &Broker, frame: Frame<'_>, row: &Row) -> Result<(), String> {
    let settings = &broker.state.settings;
    let listener = frame.peer.listener;
    let refusal = || format!("{} is an internal API and is not supported on a client listener", row.name);
    if !settings.is_shared_with_nodes(listener) {
        return Err(refusal());
    }
    let principal = broker.security.sessions.principal(frame.conn).as_str();
    let is_super_user =
        settings.security.authorizer.as_ref().is_some_and(|authorizer| authorizer.super_users.contains(principal));
    if listener == settings.cluster.inter_broker_listener || is_super_user {
        return Ok(());
    }
    Err(format!(
        "{} (hint: if {} is a broker, add it to super.users while the inter-broker listener changes)",
        refusal(),
        Quoted(principal)
    ))
}

fn decode<'a>(broker: &Broker, frame: Frame<'a>, row: &'static Row, to: ReplyTo) -> Result<Request<'a>, String> {
    let mut reader = Reader::new(frame.bytes);
    let header = RequestHeader::decode(&mut reader, to.version >= row.flexible_from).map_err(bad_header)?;
    let body = &frame.bytes[reader.position()..];
    let settings = &broker.state.settings;
    let listener = frame.peer.listener;
    let is_from_node = settings.is_controller_listener(listener)
        || (settings.is_shared_with_nodes(listener)
            && (broker.connections.is_broker_connection(frame.conn) || is_enveloped(broker, frame)));
    let is_local = row.key == IncrementalAlterConfigs::KEY && incremental_alter_configs::is_local(body, to.version);
    let is_local = is_local || (row.key == DescribeHealth::KEY && describe_health::is_local(broker, body));
    let is_local = is_local || (row.key == EraseRecords::KEY && erase_records::is_local(body));
    // On a standalone node the handler reports a controller that is not available.
    let needs_controller = row.at == ServedBy::Controller && !is_local && settings.cluster.is_cluster();
    Ok(Request { frame, row, to, header, body, is_from_node, needs_controller })
}

/// Defers a request behind an earlier one of its class. Transactional requests share the class of Produce, so that a
/// transaction cannot end ahead of its writes. So does OffsetCommit, because the later commit of an offset wins.
fn order(broker: &mut Broker, request: &Request<'_>, out: &mut Vec<Effect<'_>>) -> ControlFlow<()> {
    let frame = request.frame;
    let key = request.row.key;
    // These take effect in their handler. The others of the class may have to wait, and release it themselves.
    let is_immediate = matches!(key, InitProducerId::KEY | AddPartitionsToTxn::KEY | EndTxn::KEY | OffsetCommit::KEY);
    let class = match key {
        produce::Produce::KEY | AddOffsetsToTxn::KEY | TxnOffsetCommit::KEY => OrderingClass::Produce,
        _ if is_immediate => OrderingClass::Produce,
        _ if request.needs_controller && !request.is_from_node => OrderingClass::Controller,
        _ => return ControlFlow::Continue(()),
    };
    if broker.connections.defer_if_blocked(class, frame.conn, frame.slot, || frame.to_deferred()) {
        return ControlFlow::Break(());
    }
    if class == OrderingClass::Controller {
        broker.connections.acquire(class, frame.conn, frame.slot, frame.bytes.len());
    } else if is_immediate || (key != produce::Produce::KEY && broker.connections.is_orphaned(frame.conn)) {
        return if release_ordering(broker, request.to, out) {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        };
    }
    ControlFlow::Continue(())
}

/// Releases the ordering class of a transactional request, which must then take effect in this step. Returns false if
/// the request must be dropped because its connection has closed: the writes before it may have been dropped too, and
/// the client may have moved on to its next transaction.
pub(super) fn release_ordering(broker: &mut Broker, to: ReplyTo, out: &mut Vec<Effect<'_>>) -> bool {
    let is_orphaned = broker.connections.is_orphaned(to.conn);
    broker.connections.release(to.conn, to.slot, out);
    !is_orphaned
}

/// Refuses a delegation token request that the connection's login does not allow. For a request in an Envelope, the
/// client's broker has done so.
fn check_token_request(
    broker: &mut Broker,
    request: &Request<'_>,
    out: &mut Vec<Effect<'_>>,
) -> Result<ControlFlow<()>, String> {
    let Request { frame, row, to, body, .. } = *request;
    if !delegation_tokens::is_token_api(row.key) || is_enveloped(broker, frame) {
        return Ok(ControlFlow::Continue(()));
    }
    let cx = request.context(broker.state.now);
    delegation_tokens::check_login(broker, &cx, row, body, out).map_err(|error| bad_body(row.name, to.version, error))
}

/// Forwards a controller request to the controller, or holds it until this node has confirmed that it is the controller.
fn route(broker: &mut Broker, request: &Request<'_>, out: &mut Vec<Effect<'_>>) -> Result<ControlFlow<()>, String> {
    let Request { frame, row, to, .. } = *request;
    // Leaders also use AlterPartition to confirm their leadership.
    let confirms = row.key == alter_partition::AlterPartition::KEY && broker.state.settings.cluster.is_cluster();
    if !request.needs_controller && !confirms {
        return Ok(ControlFlow::Continue(()));
    }
    let is_confirmed = broker.connections.take_leadership_confirmation(frame.conn, frame.slot);
    if broker.status().is_controller {
        if is_confirmed {
            return Ok(ControlFlow::Continue(()));
        }
        broker.cluster.checks.defer_until_confirmed(cx!(broker, out), &mut broker.metadata, frame.to_deferred());
    } else if !request.needs_controller {
        return Ok(ControlFlow::Continue(()));
    } else if !request.is_from_node {
        // Validate first: on a malformed body the controller would close the connection that all forwarded requests
        // share.
        let decoded = visit(row.key, DecodeCheck { body: request.body, version: to.version });
        decoded.unwrap_or(Ok(())).map_err(|error| bad_body(row.name, to.version, error))?;
        let cx = request.context(broker.state.now);
        throttle::before_handler(broker, &cx, row, request.body);
        let client = broker.security.caller(frame.conn, frame.slot, frame.peer);
        let repeat_suffix = match row.key {
            delete_topics::DeleteTopics::KEY => delete_topics::repeat_suffix(broker, request.body, to.version),
            _ => Vec::new(),
        };
        broker.cluster.channel.forward_to_controller(cx!(broker, out), frame.to_deferred(), repeat_suffix, client);
    } else if broker.connections.is_controller_client(frame.conn) && !is_enveloped(broker, frame) {
        // The client rediscovers the controller when it reconnects.
        return Err(format!("{} must be sent to the active controller, which is another node", row.name));
    } else {
        // A node's request is never forwarded, which avoids loops during a controller change. A response without a
        // body makes the sender retry on the controller.
        let chunks = vec![Chunk::Bytes(to.correlation_id.to_be_bytes().to_vec())];
        out.push(Effect::Reply { conn: frame.conn, slot: frame.slot, chunks, throttle_ms: 0 });
    }
    Ok(ControlFlow::Break(()))
}

fn run_handler<'a>(
    broker: &mut Broker,
    now: Millis,
    request: &Request<'a>,
    out: &mut Vec<Effect<'a>>,
) -> Result<(), String> {
    let cx = request.context(now);
    throttle::before_handler(broker, &cx, request.row, request.body);
    broker.metadata.set_current_request(request.needs_controller.then(|| request.frame.to_deferred()));
    let handled = handle(request.row.key, broker, cx, request.body, out);
    broker.metadata.set_current_request(None);
    handled
}

/// Decodes a request body and authorizes it. Returns what the handler is to get, or `None` if the request is refused.
#[inline]
pub(super) fn authorized<'a, A: Authorize>(
    broker: &mut Broker,
    cx: &Context<'_>,
    body: &'a [u8],
    out: &mut Vec<Effect<'_>>,
) -> Result<Option<A::Request<'a>>, String> {
    let version = cx.to.version;
    let mut request =
        A::Request::<'a>::read_prefix(body, version).map_err(|error| bad_body(A::NAME, version, error))?;
    if broker.security.is_enabled() && !authorize::check::<A>(broker, cx, body.len(), &mut request, out)? {
        return Ok(None);
    }
    Ok(Some(request))
}

/// Checks that a request body can be decoded.
struct DecodeCheck<'a> {
    body: &'a [u8],
    version: i16,
}

impl<'a> Visitor for DecodeCheck<'a> {
    type Output = Result<(), WireError>;

    fn visit<A: Api>(self) -> Self::Output {
        A::Request::<'a>::read_prefix(self.body, self.version).map(drop)
    }
}
