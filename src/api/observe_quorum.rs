//! ObserveQuorum (16001, kq only), v0. An observer's long poll of the metadata quorum: the request carries zero or more
//! Raft messages, and is answered when there are messages for the observer. Served on controller listeners only.

use super::peer::frame;
use crate::broker::{Broker, ReplyTo, cx};
use kq_base::message;
use kq_base::types::NodeId;
use kq_base::wire::header::{RequestHeader, decode_response};
use kq_base::wire::{Bytes, Message, Reader, WireError};
use kq_step::{Channel, Effect};

message! {
    ObserveQuorumRequest<'a>: key 16001, versions 0..=0, flexible 0;
    struct ObserveQuorumRequest<'a> {
        observer: i64 [0..],
        messages: Vec<ObserverMessage<'a>> [0..],
    }
    /// A Raft message from the observer.
    struct ObserverMessage<'a> {
        message: Bytes<'a> [0..],
    }
}

message! {
    ObserveQuorumResponse<'a>: key 16001, versions 0..=0, flexible 0;
    struct ObserveQuorumResponse<'a> {
        messages: Vec<VoterMessage<'a>> [0..],
    }
    /// A Raft message for the observer.
    struct VoterMessage<'a> {
        message: Bytes<'a> [0..],
    }
}

/// Decodes a request, passes its messages to the quorum and holds it open. An invalid message closes the connection.
///
/// # Errors
/// The frame cannot be decoded.
pub(super) fn handle_frame(
    broker: &mut Broker,
    to: ReplyTo,
    frame: &[u8],
    out: &mut Vec<Effect<'_>>,
) -> Result<(), WireError> {
    let mut reader = Reader::new(frame);
    RequestHeader::decode(&mut reader, true)?;
    let request = ObserveQuorumRequest::read(&frame[reader.position()..], 0)?;
    for envelope in &request.messages {
        if let Err(e) = broker.metadata.on_quorum_message(cx!(broker, out), &envelope.message) {
            out.push(Effect::close_invalid(to.conn, format!("invalid message from a quorum observer: {e}")));
            return Ok(());
        }
    }
    broker.metadata.hold_observer_request(request.observer as u64, to);
    Ok(())
}

/// Sends due responses to observers and this node's own observer requests. Called after every step.
pub(super) fn send_due(broker: &mut Broker, out: &mut Vec<Effect<'_>>) {
    while let Some((to, messages)) = broker.metadata.next_observer_response() {
        let messages = messages.into_iter().map(|message| VoterMessage { message: message.into() }).collect();
        to.reply(&ObserveQuorumResponse { messages }, out);
    }
    while let Some((node, observer, messages)) = broker.metadata.next_observer_request(&broker.cluster.peers) {
        let messages = messages.into_iter().map(|message| ObserverMessage { message: message.into() }).collect();
        let request = ObserveQuorumRequest { observer: observer as i64, messages };
        out.push(Effect::Send { node, channel: Channel::Observe, frame: frame(0, 0, &request) });
    }
}

/// Handles a voter's response.
pub(super) fn reply(broker: &mut Broker, node: NodeId, bytes: &[u8], out: &mut Vec<Effect<'_>>) {
    if !broker.metadata.count_observer_response(node) {
        return broker.on_invalid_response(node, Channel::Observe, "no request is in flight", out);
    }
    let mut reader = Reader::new(bytes);
    let read = decode_response(&mut reader, ObserveQuorumResponse::KEY, true)
        .and_then(|_| ObserveQuorumResponse::read(&bytes[reader.position()..], 0));
    let received = read.map_err(|e| e.to_string()).and_then(|response| {
        let mut received = response.messages.iter();
        received
            .try_for_each(|received| broker.metadata.on_quorum_message(cx!(broker, out), &received.message).map(drop))
            .map_err(|e| e.to_string())
    });
    if let Err(reason) = received {
        broker.on_invalid_response(node, Channel::Observe, &reason, out);
    }
}
