//! The wire format of epoch queries: one OffsetForLeaderEpoch request for each batch of them.

use super::{call_response, request};
use crate::api::offset_for_leader_epoch::{
    OffsetForLeaderEpoch, OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use crate::broker::{Broker, EpochQuery, cx};
use kq_base::types::{ErrorCode, NodeId};
use kq_step::{Channel, Effect};

const CHANNEL: Channel = Channel::EpochQueries;

pub(super) fn send_due(broker: &mut Broker, out: &mut Vec<Effect<'_>>) {
    let ids = &mut broker.correlation_ids;
    while let Some((node, correlation_id, calls)) = broker.epoch_queries.next_request(broker.state.now, ids) {
        let body = OffsetForLeaderEpochRequest { replica_id: broker.state.node, topics: calls.map(topic).collect() };
        let frame = request::<OffsetForLeaderEpoch>(correlation_id, &body);
        out.push(Effect::Send { node, channel: CHANNEL, frame });
    }
}

fn topic(query: &EpochQuery) -> OffsetForLeaderTopic<'_> {
    let partition = OffsetForLeaderPartition {
        partition: query.partition,
        current_leader_epoch: query.current_epoch,
        leader_epoch: query.epoch,
    };
    OffsetForLeaderTopic { topic: query.topic.as_str().into(), partitions: vec![partition] }
}

pub(super) fn reply(broker: &mut Broker, node: NodeId, bytes: &[u8], out: &mut Vec<Effect<'_>>) {
    let decoded = match call_response::<OffsetForLeaderEpoch>(broker.epoch_queries.expected(node), bytes) {
        Ok(decoded) => decoded,
        Err(reason) => return broker.on_invalid_response(node, CHANNEL, &reason, out),
    };

    // The answers are in the order of the queries.
    let mut answers = decoded.topics.iter();
    let cx = cx!(broker, out);
    broker.epoch_queries.on_response(cx, node, |query| {
        let topic = answers.next().filter(|answer| answer.topic == query.topic.as_str());
        let found = topic.and_then(|topic| topic.partitions.first()).filter(|part| part.partition == query.partition);
        found.ok_or(ErrorCode::UnknownServerError)?.to_result()
    });
}
