//! Decodes a request frame and routes it to its handler. A request that cannot be answered closes the connection, as in
//! Kafka.

use super::incremental_alter_configs::{self, IncrementalAlterConfigs};
use super::observe_quorum::{self, ObserveQuorumRequest};
use super::quorum_message::{self, QuorumMessageRequest};
use super::{Api, ServedBy, Visitor, alter_partition, api_versions, find, handle, produce, visit};
use crate::broker::{Broker, DeferredRequest, OrderingClass, ReplyTo};
use crate::event::{Effect, Peer};
use crate::types::{ConnId, Millis};
use crate::wire::header::RequestHeader;
use crate::wire::{Chunk, Message, Reader, WireError};

/// An incoming request frame.
#[derive(Clone, Copy, Debug)]
pub struct Frame<'a> {
    pub conn: ConnId,
    /// The request's sequence number on its connection.
    pub slot: u64,
    pub peer: &'a Peer,
    /// Header and body.
    pub bytes: &'a [u8],
}

impl Frame<'_> {
    fn to_deferred(&self) -> DeferredRequest {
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
pub fn dispatch<'a>(broker: &mut Broker, now: Millis, frame: Frame<'a>, out: &mut Vec<Effect<'a>>) {
    if let Err(reason) = try_dispatch(broker, now, frame, out) {
        out.push(Effect::Close { conn: frame.conn, reason });
        broker.sequencer.release(frame.conn, frame.slot, out);
    }
}

fn try_dispatch<'a>(
    broker: &mut Broker,
    now: Millis,
    frame: Frame<'a>,
    out: &mut Vec<Effect<'a>>,
) -> Result<(), String> {
    let bad = |e: WireError| format!("bad request header: {e}");
    let (key, version, correlation_id) = RequestHeader::peek(frame.bytes).map_err(bad)?;
    let for_nodes = broker.settings.is_controller_listener(frame.peer.listener);
    let to = ReplyTo { conn: frame.conn, slot: frame.slot, version, correlation_id };
    if for_nodes && key == QuorumMessageRequest::KEY {
        return quorum_message::handle_frame(broker, now, to, frame.bytes, out).map_err(bad);
    }
    if for_nodes && key == ObserveQuorumRequest::KEY {
        return observe_quorum::handle_frame(broker, now, to, frame.bytes, out).map_err(bad);
    }
    let Some(row) = find(key) else {
        return Err(format!("API key {key} version {version} is not supported"));
    };
    // ZooKeeper mode has no controller listener. Brokers reach the controller on the inter-broker listener, which
    // clients may also use.
    let shared = broker.settings.is_shared_with_nodes(frame.peer.listener);
    match for_nodes {
        true if !row.is_for_nodes() => return Err(format!("{} is not supported on a controller listener", row.name)),
        false if !row.is_for_clients() && !shared => {
            return Err(format!("{} is an internal API and is not supported on a client listener", row.name));
        }
        _ => {}
    }
    let of_node = for_nodes || (shared && broker.is_broker_connection(frame.conn));
    if for_nodes && key == api_versions::ApiVersions::KEY {
        broker.mark_controller_client(frame.conn);
    }
    if !row.serves(version) {
        if key == api_versions::ApiVersions::KEY {
            // KIP-511: return the version ranges in v0, which every client can parse.
            let to = ReplyTo { version: 0, ..to };
            api_versions::refuse(broker, to, frame.peer.listener, out);
            return Ok(());
        }
        return Err(format!(
            "{} version {version} is not supported (supported versions: {} to {})",
            row.name, row.served.0, row.served.1
        ));
    }
    let mut reader = Reader::new(frame.bytes);
    let header = RequestHeader::decode(&mut reader, version >= row.flexible_from).map_err(bad)?;
    let body = &frame.bytes[reader.position()..];
    let bad_body = |e: WireError| format!("bad {} v{version} request: {e}", row.name);
    if key == produce::Produce::KEY
        && broker.sequencer.defer_if_blocked(OrderingClass::Produce, frame.conn, frame.slot, || frame.to_deferred())
    {
        return Ok(());
    }
    let is_local = key == IncrementalAlterConfigs::KEY && incremental_alter_configs::is_local(body, version);
    let for_controller = row.at == ServedBy::Controller && !is_local;
    if for_controller && !of_node && broker.settings.cluster.is_cluster() {
        if broker.sequencer.defer_if_blocked(OrderingClass::Controller, frame.conn, frame.slot, || frame.to_deferred())
        {
            return Ok(());
        }
        broker.sequencer.acquire(OrderingClass::Controller, frame.conn, frame.slot, frame.bytes.len());
    }
    // Requests from other nodes are never forwarded, to avoid loops during a controller change. On a standalone node
    // the handler reports the error.
    let elsewhere = broker.settings.cluster.is_cluster() && !broker.is_controller();
    // Leaders also use AlterPartition to confirm their leadership.
    let asks = for_controller || key == alter_partition::AlterPartition::KEY;
    let certain = asks && broker.take_leadership_confirmation(frame.conn, frame.slot);
    if for_controller && !of_node && elsewhere {
        // Validate first: on a malformed body the controller would close the connection that all forwarded requests
        // share.
        visit(key, DecodeCheck { body, version }).unwrap_or(Ok(())).map_err(bad_body)?;
        broker.forward_to_controller(now, frame.to_deferred(), out);
        return Ok(());
    }
    if for_controller && elsewhere && broker.is_controller_client(frame.conn) {
        // The client rediscovers the controller when it reconnects.
        return Err(format!("{} must be sent to the active controller, which is another node", row.name));
    }
    if for_controller && of_node && elsewhere {
        // Local metadata may be stale, so the request is not handled. A response without a body makes the sender retry
        // on the controller.
        let chunks = vec![Chunk::Bytes(correlation_id.to_be_bytes().to_vec())];
        out.push(Effect::Reply { conn: frame.conn, slot: frame.slot, chunks, throttle_ms: 0 });
        return Ok(());
    }
    if asks && broker.settings.cluster.is_cluster() && !elsewhere && !certain {
        broker.defer_until_confirmed(now, frame.to_deferred(), out);
        return Ok(());
    }
    let cx = Context { now, to, peer: frame.peer, client_id: header.client_id.as_deref().unwrap_or_default() };
    if for_controller && broker.settings.cluster.is_cluster() {
        broker.set_current_request(frame.to_deferred());
    }
    let handled = handle(key, broker, cx, body, out);
    broker.clear_current_request();
    match handled {
        Some(Ok(())) => Ok(()),
        Some(Err(e)) => Err(bad_body(e)),
        None => Err(format!("{} has no handler", row.name)),
    }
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
