//! Chooses the follower from which a consumer should fetch instead of the leader (KIP-392).

use super::consumer::DelayedFetch;
use super::replica::FOLLOWER_FETCH_MIN_VERSION;
use crate::broker::{Broker, SessionPart};
use kq_base::types::NodeId;
use kq_replica::Leader;

/// The most caught-up in-sync replica in the consumer's rack, unless the leader is in that rack (KIP-392, Kafka's
/// `RackAwareReplicaSelector`).
pub(super) fn preferred_read_replica(
    broker: &Broker,
    fetch: &DelayedFetch,
    leader: &Leader,
    part: &SessionPart,
) -> Option<NodeId> {
    // The leader must report an out-of-range offset itself: clients treat that error from a follower as the follower's
    // fault.
    if !is_in_other_rack(broker, fetch) || part.fetch_offset < leader.start() {
        return None;
    }
    let candidates = brokers_in_rack(broker, fetch).filter_map(|id| Some((leader.in_sync_range(id)?, id)));
    // Retention may have deleted more on that replica.
    let candidates = candidates.filter(|((start, end), _)| (*start..=*end).contains(&part.fetch_offset));
    candidates.map(|((_, end), id)| (end, id)).max().map(|(_, id)| id)
}

/// Whether a follower's progress alone can make it the preferred replica.
pub(super) fn has_replica_in_rack(broker: &Broker, fetch: &DelayedFetch, leader: &Leader) -> bool {
    is_in_other_rack(broker, fetch) && brokers_in_rack(broker, fetch).any(|id| leader.has_replica(id))
}

fn is_in_other_rack(broker: &Broker, fetch: &DelayedFetch) -> bool {
    let rack = &fetch.options.rack;
    fetch.to.version >= FOLLOWER_FETCH_MIN_VERSION
        && !rack.is_empty()
        && broker.state.do_followers_serve_consumers()
        && broker.state.settings.rack.as_ref() != Some(rack)
}

fn brokers_in_rack(broker: &Broker, fetch: &DelayedFetch) -> impl Iterator<Item = NodeId> {
    let active = broker.state.image.brokers().filter(|other| other.is_active());
    active.filter(|other| other.rack.as_ref() == Some(&fetch.options.rack)).map(|other| other.id)
}
