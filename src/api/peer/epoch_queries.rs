//! The wire format of epoch queries. They share the dead-letter channel, which is idle in most clusters.

use super::{request, response};
use crate::api::offset_for_leader_epoch::{
    OffsetForLeaderEpoch, OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use crate::broker::{Broker, CORRELATION_ID_MAX, EpochQuery, cx};
use crate::error::ErrorCode;
use crate::event::PeerChannel;
use crate::step::Effect;
use crate::types::NodeId;
use crate::wire::Reader;

const CHANNEL: PeerChannel = PeerChannel::DeadLetters;
/// Added to the queue's correlation ids, so that they differ from those of dead letters.
const ID_OFFSET: i32 = CORRELATION_ID_MAX + 1;

pub(super) fn pump(broker: &mut Broker, out: &mut Vec<Effect<'_>>) {
    while let Some((node, correlation_id, calls)) = broker.epoch_queries.next_request(broker.state.now) {
        let body = OffsetForLeaderEpochRequest { replica_id: broker.state.node, topics: calls.map(topic).collect() };
        let frame = request::<OffsetForLeaderEpoch>(correlation_id + ID_OFFSET, &body);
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

pub(super) fn is_response(bytes: &[u8]) -> bool {
    Reader::new(bytes).i32().is_ok_and(|correlation_id| correlation_id >= ID_OFFSET)
}

pub(super) fn reply(broker: &mut Broker, node: NodeId, bytes: &[u8], out: &mut Vec<Effect<'_>>) {
    let expected = broker.epoch_queries.expected(node).ok_or_else(|| "no request is in flight".to_owned());
    let decoded = match expected.and_then(|id| response::<OffsetForLeaderEpoch>(id + ID_OFFSET, bytes)) {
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
