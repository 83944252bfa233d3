//! The wire format of repair calls: one RepairReplica request for each call.

use super::{call_response, request};
use crate::api::repair_replica::{RepairReplica, RepairReplicaRequest};
use crate::broker::{Broker, cx};
use kq_base::types::{ErrorCode, NodeId};
use kq_step::{Channel, Effect};

const CHANNEL: Channel = Channel::Repair;

pub(super) fn send_due(broker: &mut Broker, out: &mut Vec<Effect<'_>>) {
    let now = broker.state.now;
    let ids = &mut broker.correlation_ids;
    while let Some((node, correlation_id, mut calls)) = broker.repairs.peers_mut().next_request(now, ids) {
        let call = calls.next().expect("a request has one call");
        let body = RepairReplicaRequest {
            broker_id: call.caller,
            topic_id: call.topic_id,
            partition_index: call.partition,
            action: call.action as i8,
            start_offset: call.offsets.start,
            end_offset: call.offsets.end,
        };
        out.push(Effect::Send { node, channel: CHANNEL, frame: request::<RepairReplica>(correlation_id, &body) });
    }
}

pub(super) fn reply(broker: &mut Broker, node: NodeId, bytes: &[u8], out: &mut Vec<Effect<'_>>) {
    let decoded = match call_response::<RepairReplica>(broker.repairs.peers().expected(node), bytes) {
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
