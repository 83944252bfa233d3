//! Asks other brokers for their log end offsets, for group lag. The request is OffsetForLeaderEpoch with the current
//! epoch: unlike ListOffsets, it needs no right other than CLUSTER_ACTION.

use super::{call_response, request};
use crate::api::offset_for_leader_epoch::{
    OffsetForLeaderEpoch, OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use crate::broker::Broker;
use kq_base::types::NodeId;
use kq_step::{Channel, Effect};

const CHANNEL: Channel = Channel::EndOffsets;

pub(super) fn send_due(broker: &mut Broker, out: &mut Vec<Effect<'_>>) {
    while let Some(node) = broker.end_offsets.next_destination() {
        let image = &broker.state.image;
        let is_live = image.broker(node).is_some_and(|known| !known.fenced);
        if !is_live || !broker.cluster.peers.has_address(node, CHANNEL) {
            broker.end_offsets.on_disconnect(node);
            continue;
        }
        let ids = &mut broker.correlation_ids;
        let (correlation_id, partitions) = broker.end_offsets.take_request(broker.state.now, ids, node);
        let mut topics: Vec<OffsetForLeaderTopic<'_>> = Vec::new();
        for (id, partition) in partitions {
            let (Some(topic), Some(known)) = (image.topic_by_id(id), image.partition(id, partition)) else { continue };
            let epoch = known.leader_epoch;
            let wanted = OffsetForLeaderPartition { partition, current_leader_epoch: epoch, leader_epoch: epoch };
            match topics.last_mut() {
                Some(last) if last.topic == topic.name.as_str() => last.partitions.push(wanted),
                _ => topics.push(OffsetForLeaderTopic { topic: topic.name.as_str().into(), partitions: vec![wanted] }),
            }
        }
        let body = OffsetForLeaderEpochRequest { replica_id: broker.state.node, topics };
        let frame = request::<OffsetForLeaderEpoch>(correlation_id, &body);
        out.push(Effect::Send { node, channel: CHANNEL, frame });
    }
}

pub(super) fn reply(broker: &mut Broker, node: NodeId, bytes: &[u8], out: &mut Vec<Effect<'_>>) {
    let decoded = match call_response::<OffsetForLeaderEpoch>(broker.end_offsets.expected(node), bytes) {
        Ok(decoded) => decoded,
        Err(reason) => return broker.on_invalid_response(node, CHANNEL, &reason, out),
    };
    let mut ends = Vec::new();
    for result in &decoded.topics {
        let Some(topic) = broker.state.image.topic(&result.topic) else { continue };
        let found = result.partitions.iter().filter(|part| part.error_code == 0 && part.end_offset >= 0);
        ends.extend(found.map(|part| ((topic.id, part.partition), part.end_offset)));
    }
    broker.end_offsets.on_response(broker.state.now, node, ends);
}
