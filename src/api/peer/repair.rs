//! The wire format of repair calls. They share the dead-letter channel, on which their correlation ids are negative.

use super::{request, response};
use crate::api::repair_replica::{RepairReplica, RepairReplicaRequest};
use crate::broker::{Broker, cx};
use crate::error::ErrorCode;
use crate::event::PeerChannel;
use crate::step::Effect;
use crate::types::NodeId;
use crate::wire::Reader;

const CHANNEL: PeerChannel = PeerChannel::DeadLetters;

pub(super) fn pump(broker: &mut Broker, out: &mut Vec<Effect<'_>>) {
    while let Some((node, correlation_id, mut calls)) = broker.repairs.peers_mut().next_request(broker.state.now) {
        let call = calls.next().expect("a request has one call");
        let body = RepairReplicaRequest {
            broker_id: call.caller,
            topic_id: call.topic_id,
            partition_index: call.partition,
            action: call.action as i8,
            start_offset: call.offsets.start,
            end_offset: call.offsets.end,
        };
        out.push(Effect::Send { node, channel: CHANNEL, frame: request::<RepairReplica>(!correlation_id, &body) });
    }
}

pub(super) fn is_response(bytes: &[u8]) -> bool {
    Reader::new(bytes).i32().is_ok_and(|correlation_id| correlation_id < 0)
}

pub(super) fn reply(broker: &mut Broker, node: NodeId, bytes: &[u8], out: &mut Vec<Effect<'_>>) {
    let expected = broker.repairs.peers().expected(node).ok_or_else(|| "no request is in flight".to_owned());
    let decoded = match expected.and_then(|correlation_id| response::<RepairReplica>(!correlation_id, bytes)) {
        Ok(decoded) => decoded,
        Err(reason) => return broker.on_invalid_response(node, CHANNEL, &reason, out),
    };
    let code = ErrorCode::from_code(decoded.error_code);
    let cx = cx!(broker, out);
    broker
        .repairs
        .peers_mut()
        .on_response(cx, node, |_| if code.is_none() { Ok(decoded.batches.to_vec()) } else { Err(code) });
}
