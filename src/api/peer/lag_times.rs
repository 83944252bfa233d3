//! Asks partition leaders for groups' lag in seconds.

use super::{call_response, request};
use crate::api::describe_lag_times::{DescribeLagTimes, DescribeLagTimesRequest, LagPosition, PositionTime};
use crate::broker::Broker;
use kq_base::types::NodeId;
use kq_step::{Channel, Effect};

const CHANNEL: Channel = Channel::LagTimes;

pub(super) fn send_due(broker: &mut Broker, out: &mut Vec<Effect<'_>>) {
    let now = broker.state.now;
    let own_id = broker.state.node;
    let ids = &mut broker.correlation_ids;
    while let Some((node, correlation_id, positions)) = broker.lag_times.next_request(now, ids, |id| id != own_id) {
        let is_live = broker.state.image.broker(node).is_some_and(|known| !known.fenced);
        if !is_live || !broker.cluster.peers.has_address(node, CHANNEL) {
            broker.lag_times.on_disconnect(node);
            continue;
        }
        let positions = positions.iter().map(|at| LagPosition {
            topic_id: at.topic,
            partition_index: at.partition,
            offset: at.offset,
            share_group: at.is_share_group.then(|| (*at.group).into()),
        });
        let body = DescribeLagTimesRequest { positions: positions.collect() };
        out.push(Effect::Send { node, channel: CHANNEL, frame: request::<DescribeLagTimes>(correlation_id, &body) });
    }
}

pub(super) fn reply(broker: &mut Broker, node: NodeId, bytes: &[u8], out: &mut Vec<Effect<'_>>) {
    match call_response::<DescribeLagTimes>(broker.lag_times.expected(node), bytes) {
        Ok(decoded) => {
            let results = decoded.times.into_iter().map(PositionTime::into_result).collect();
            broker.lag_times.on_response(broker.state.now, node, results);
        }
        Err(reason) => broker.on_invalid_response(node, CHANNEL, &reason, out),
    }
}
