//! QuorumMessage (16000, kq only), v0. Carries a Raft message between nodes of the metadata quorum. It has no response
//! and is served on controller listeners only.

use super::describe_health::{HealthProblem, own_problems};
use super::peer::frame;
use crate::broker::{Broker, ReplyTo, cx};
use kq_base::message;
use kq_base::wire::header::RequestHeader;
use kq_base::wire::{Bytes, Message, Reader, WireError};
use kq_step::{Channel, Effect};

message! {
    QuorumMessageRequest<'a>: key 16000, versions 0..=0, flexible 0;
    struct QuorumMessageRequest<'a> {
        message: Bytes<'a> [0..],
        // The problems of a dedicated controller, which no client can ask.
        problems: Vec<HealthProblem<'a>> [0.., tag 0],
        supports_commit_sets: bool [0.., tag 1],
        supports_leave_isrs: bool [0.., tag 2],
    }
}

/// Decodes a request and passes its message to the quorum. An invalid message closes the connection.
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
    let request = QuorumMessageRequest::read(&frame[reader.position()..], 0)?;
    if let Some(first) = request.problems.first() {
        let problems = request.problems.iter().map(HealthProblem::detached).collect();
        broker.health.set_standby_problems(broker.state.now, first.node_id, problems);
    }
    let ReplyTo { conn, slot, .. } = to;
    match broker.metadata.on_quorum_message(cx!(broker, out), &request.message) {
        Ok(sender) => {
            if let Some(node) = sender {
                broker.metadata.set_commit_set_support(node, request.supports_commit_sets);
                broker.metadata.set_leave_isrs_support(node, request.supports_leave_isrs);
            }
            out.push(Effect::Reply { conn, slot, chunks: Vec::new(), throttle_ms: 0 });
        }
        Err(e) => out.push(Effect::close_invalid(conn, format!("invalid quorum message: {e}"))),
    }
    Ok(())
}

/// Sends the quorum's outgoing messages. Called after every step.
pub(crate) fn send_due(broker: &mut Broker, out: &mut Vec<Effect<'_>>) {
    for (node, message) in broker.metadata.take_quorum_messages() {
        let is_for_controller = !broker.state.settings.cluster.roles.broker && broker.status().controller == Some(node);
        let problems = if is_for_controller { own_problems(broker) } else { Vec::new() };
        let request = QuorumMessageRequest {
            message: message.into(),
            problems,
            supports_commit_sets: true,
            supports_leave_isrs: true,
        };
        out.push(Effect::Send { node, channel: Channel::Quorum, frame: frame(0, 0, &request) });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_survives_its_frame() {
        let frame = frame(0, 0, &QuorumMessageRequest { message: vec![1, 2, 3].into(), ..Default::default() });
        let mut reader = Reader::new(&frame);
        let header = RequestHeader::decode(&mut reader, true).expect("a header");
        assert_eq!((header.api_key, header.api_version), (16000, 0));
        let request = QuorumMessageRequest::read(&frame[reader.position()..], 0).expect("a body");
        assert_eq!(request.message.as_ref(), [1, 2, 3]);
    }
}
