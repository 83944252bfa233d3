//! Asks partition leaders for groups' lag in seconds. The request may wait for a disk, so it shares the dead-letter
//! channel, which no client's request waits for.

use super::{request, response};
use crate::api::describe_lag_times::{DescribeLagTimes, DescribeLagTimesRequest, LagPosition, PositionTime};
use crate::broker::Broker;
use crate::event::PeerChannel;
use crate::meta::feature::LAG_TIMES_FEATURE;
use crate::step::Effect;
use crate::types::NodeId;

const CHANNEL: PeerChannel = PeerChannel::DeadLetters;
/// No other request on the channel has this one.
const CORRELATION_ID: i32 = i32::MIN;

pub(super) fn pump(broker: &mut Broker, out: &mut Vec<Effect<'_>>) {
    while let Some((node, positions)) = broker.lag_times.next_request(broker.state.now, |id| id != broker.state.node) {
        let live = broker.state.image.broker(node).filter(|known| !known.fenced);
        let is_served = live.is_some_and(|known| known.features.iter().any(|(name, ..)| name == LAG_TIMES_FEATURE));
        if !is_served || !broker.cluster.peers.has_address(node, CHANNEL) {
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
        out.push(Effect::Send { node, channel: CHANNEL, frame: request::<DescribeLagTimes>(CORRELATION_ID, &body) });
    }
}

pub(super) fn is_response(bytes: &[u8]) -> bool {
    bytes.starts_with(&CORRELATION_ID.to_be_bytes())
}

pub(super) fn reply(broker: &mut Broker, node: NodeId, bytes: &[u8], out: &mut Vec<Effect<'_>>) {
    match response::<DescribeLagTimes>(CORRELATION_ID, bytes) {
        Ok(decoded) => {
            let results = decoded.times.into_iter().map(PositionTime::into_result).collect();
            broker.lag_times.on_response(broker.state.now, node, results);
        }
        Err(reason) => broker.on_invalid_response(node, CHANNEL, &reason, out),
    }
}
