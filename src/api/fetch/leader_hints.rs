//! Gives a consumer a partition's new leader.

use super::{FetchResponse, LeaderIdAndEpoch, NodeEndpoint};
use crate::broker::{Broker, LiveBroker};
use crate::error::ErrorCode;

/// Adds the current leader and its endpoint for partitions that this node no longer leads (KIP-951).
pub(super) fn add_leader_hints(broker: &Broker, listener: usize, response: &mut FetchResponse<'_>) {
    let moved = [ErrorCode::NotLeaderOrFollower, ErrorCode::FencedLeaderEpoch].map(ErrorCode::code);
    let mut hints = broker.cache().leader_hints(listener);
    for topic in &mut response.responses {
        for part in topic.partitions.iter_mut().filter(|part| moved.contains(&part.error_code)) {
            if let Some((leader_id, leader_epoch)) = hints.leader_of(topic.topic_id, part.partition_index) {
                part.current_leader = LeaderIdAndEpoch { leader_id, leader_epoch };
            }
        }
    }
    response.node_endpoints = hints.referenced().map(endpoint).collect();
}

fn endpoint(of: LiveBroker) -> NodeEndpoint<'static> {
    let LiveBroker { id, endpoint, rack, .. } = of;
    NodeEndpoint { node_id: id, host: endpoint.host.into(), port: i32::from(endpoint.port), rack: rack.map(Into::into) }
}
