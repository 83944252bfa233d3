//! Encodes requests to other nodes and decodes their responses, which are treated as untrusted input.
//!
//! Every request uses the highest version that this node supports, which assumes that the other nodes support it too.
//! `broker` holds the state of queued and in-flight requests.

mod control;
mod dead_letters;
mod end_offsets;
mod epoch_queries;
pub(crate) mod fetch;
mod lag_times;
mod old_versions;
mod repair;
mod share;
mod txn;

use super::{Api, observe_quorum, quorum_message};
use crate::broker::Broker;
use kq_base::types::{Millis, NodeId};
use kq_base::wire::header::{RequestHeader, decode_response};
use kq_base::wire::{Message, Reader, Writer};
use kq_step::{Channel, Effect, VerifiedFetch};

/// The client id in requests to other nodes.
pub(super) const CLIENT_ID: &str = "kqd";

/// Sends the requests that are due. Called after every step.
pub(crate) fn send_due(broker: &mut Broker, out: &mut Vec<Effect<'_>>) {
    if !broker.state.settings.cluster.is_cluster() {
        return;
    }
    fetch::send_due(broker, out);
    send_background_requests(broker, out);
}

pub(crate) fn send_background_requests(broker: &mut Broker, out: &mut Vec<Effect<'_>>) {
    if !broker.background.is_due() || !broker.state.settings.cluster.is_cluster() {
        return;
    }
    quorum_message::send_due(broker, out);
    observe_quorum::send_due(broker, out);
    control::send_due(broker, out);
    txn::send_due(broker, out);
    share::send_due(broker, out);
    dead_letters::send_due(broker, out);
    end_offsets::send_due(broker, out);
    repair::send_due(broker, out);
    lag_times::send_due(broker, out);
    epoch_queries::send_due(broker, out);
}

/// Handles the next response on a channel.
pub(crate) fn on_response<'a>(
    broker: &mut Broker,
    now: Millis,
    node: NodeId,
    channel: Channel,
    bytes: &'a [u8],
    verified: Option<VerifiedFetch>,
    out: &mut Vec<Effect<'a>>,
) {
    if channel != Channel::Fetch {
        broker.fetch.fetcher.on_call_response(node, channel);
    }
    match channel {
        Channel::Quorum => broker.on_invalid_response(node, channel, "no request is in flight", out),
        Channel::Observe => observe_quorum::reply(broker, node, bytes, out),
        Channel::Control => control::reply(broker, now, node, bytes, out),
        Channel::Fetch => fetch::reply(broker, now, node, bytes, verified, out),
        Channel::Share => share::reply(broker, node, bytes, out),
        Channel::Verify | Channel::Markers => txn::reply(broker, node, channel, bytes, out),
        Channel::DeadLetters => dead_letters::reply(broker, node, bytes, out),
        Channel::EndOffsets => end_offsets::reply(broker, node, bytes, out),
        Channel::Repair => repair::reply(broker, node, bytes, out),
        Channel::LagTimes => lag_times::reply(broker, node, bytes, out),
        Channel::EpochQueries => epoch_queries::reply(broker, node, bytes, out),
    }
}

/// Encodes a request for an API in the table.
fn request<'m, A: Api>(correlation_id: i32, body: &A::Request<'m>) -> Vec<u8> {
    frame(correlation_id, A::SERVED.1, body)
}

/// Encodes a request frame, without the four-byte length prefix.
pub(super) fn frame<'m, M: Message<'m>>(correlation_id: i32, version: i16, body: &M) -> Vec<u8> {
    let mut w = header::<M>(correlation_id, version);
    body.write(&mut w, version);
    w.into_bytes()
}

/// Begins a request frame.
fn header<'m, M: Message<'m>>(correlation_id: i32, version: i16) -> Writer {
    let header =
        RequestHeader { api_key: M::KEY, api_version: version, correlation_id, client_id: Some(CLIENT_ID.into()) };
    let mut w = Writer::with_capacity(256);
    header.encode(&mut w, version >= M::FLEXIBLE_FROM);
    w
}

/// Decodes the response to a call. `expected` is the correlation id of the oldest request in flight on its channel.
///
/// # Errors
/// No request is in flight, or the response is not valid for that request.
fn call_response<A: Api>(expected: Option<i32>, bytes: &[u8]) -> Result<A::Response<'_>, String> {
    response::<A>(expected.ok_or("no request is in flight")?, bytes)
}

/// Decodes the response to the request with this correlation id.
///
/// # Errors
/// The response is malformed or has a different correlation id.
fn response<'a, A: Api>(correlation_id: i32, bytes: &'a [u8]) -> Result<A::Response<'a>, String> {
    let version = A::SERVED.1;
    let flexible = version >= <A::Response<'a> as Message<'a>>::FLEXIBLE_FROM;
    let mut r = Reader::new(bytes);
    let bad = |e| format!("{}: {e}", A::NAME);
    let number = decode_response(&mut r, A::KEY, flexible).map_err(bad)?;
    if number != correlation_id {
        return Err(format!("{}: got correlation id {number}, expected {correlation_id}", A::NAME));
    }
    let at = r.position();
    A::Response::read(&bytes[at..], version).map_err(bad)
}
