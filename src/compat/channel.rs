//! Maps the internal channels to the released [`PeerChannel`], which has fewer variants.
//!
//! A driver of the released node has one connection for each `PeerChannel`. End offsets share that of `Markers`.
//! Repairs, lag queries and epoch queries share that of `DeadLetters`. A response on a shared connection is matched to
//! its channel by the correlation id, and all of the connection's channels fail when it closes.

use super::event::PeerChannel;
use crate::broker::Broker;
use crate::event::DisconnectReason;
use crate::step::{Channel, Effect};
use crate::types::NodeId;
use crate::wire::Reader;

/// The internal channel of the same name.
pub(super) fn internal(channel: PeerChannel) -> Channel {
    match channel {
        PeerChannel::Quorum => Channel::Quorum,
        PeerChannel::Observe => Channel::Observe,
        PeerChannel::Control => Channel::Control,
        PeerChannel::Fetch => Channel::Fetch,
        PeerChannel::Verify => Channel::Verify,
        PeerChannel::Markers => Channel::Markers,
        PeerChannel::Share => Channel::Share,
        PeerChannel::DeadLetters => Channel::DeadLetters,
    }
}

/// The released channel whose connection carries the requests of an internal one.
pub(super) fn released(channel: Channel) -> PeerChannel {
    match channel {
        Channel::Quorum => PeerChannel::Quorum,
        Channel::Observe => PeerChannel::Observe,
        Channel::Control => PeerChannel::Control,
        Channel::Fetch => PeerChannel::Fetch,
        Channel::Verify => PeerChannel::Verify,
        Channel::Markers | Channel::EndOffsets => PeerChannel::Markers,
        Channel::Share => PeerChannel::Share,
        Channel::DeadLetters | Channel::Repair | Channel::LagTimes | Channel::EpochQueries => PeerChannel::DeadLetters,
    }
}

/// Whether the released enum has a variant of the same name.
pub(super) fn is_released(channel: Channel) -> bool {
    internal(released(channel)) == channel
}

/// The channel that expects a response. An unexpected one goes to the channel of the same name, which rejects it.
pub(super) fn of_response(broker: &mut Broker, node: NodeId, connection: PeerChannel, bytes: &[u8]) -> Channel {
    let Ok(correlation_id) = Reader::new(bytes).i32() else { return internal(connection) };
    added_channels(connection)
        .find(|channel| broker.expected_response(node, *channel) == Some(correlation_id))
        .unwrap_or(internal(connection))
}

/// Reports the loss of a connection to its channels, except to the one of the same name.
pub(super) fn lose_added_channels(
    broker: &mut Broker,
    node: NodeId,
    connection: PeerChannel,
    reason: DisconnectReason,
    out: &mut Vec<Effect<'_>>,
) {
    for channel in added_channels(connection) {
        broker.on_peer_lost(node, channel, reason, out);
    }
}

/// Resets all channels of each shared connection on which `effects` close a channel. Returns whether there was one.
///
/// The reset follows all other effects, so it also covers the requests that were sent after the first close.
pub(super) fn reset_shared_connections(broker: &mut Broker, effects: &mut Vec<Effect<'_>>) -> bool {
    let mut closed = Vec::new();
    for effect in effects.iter() {
        if let Effect::Peer { node, channel, address: None } = effect
            && added_channels(released(*channel)).next().is_some()
            && !closed.contains(&(*node, released(*channel)))
        {
            closed.push((*node, released(*channel)));
        }
    }

    for &(node, connection) in &closed {
        broker.reset_channel(node, internal(connection), effects);
        for channel in added_channels(connection) {
            broker.reset_channel(node, channel, effects);
        }
    }
    !closed.is_empty()
}

/// The channels that use a connection in addition to the one of the same name.
fn added_channels(connection: PeerChannel) -> impl Iterator<Item = Channel> {
    Channel::CALLS.into_iter().filter(move |channel| released(*channel) == connection && !is_released(*channel))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::lag::Position;
    use crate::config::BrokerSettings;
    use crate::types::{TopicId, Uuid};
    use std::sync::Arc;

    const LEADER: NodeId = 2;

    /// A broker with a lag query in flight to [`LEADER`], and the query's correlation id.
    fn broker_with_lag_query() -> (Broker, i32) {
        let mut broker = Broker::new(Arc::new(BrokerSettings::default()), Uuid([1; 16]), Vec::new(), [1, 2]);
        let position =
            Position { topic: TopicId::default(), partition: 0, offset: 0, group: "g".into(), is_share_group: false };
        broker.lag_times.request(LEADER, position);
        let (_, correlation_id, _) = broker.lag_times.next_request(0, &mut broker.correlation_ids, |_| true).unwrap();
        (broker, correlation_id)
    }

    #[test]
    fn a_response_on_a_shared_connection_goes_to_the_channel_that_expects_it() {
        let (mut broker, correlation_id) = broker_with_lag_query();
        let mut route = |connection, id: i32| of_response(&mut broker, LEADER, connection, &id.to_be_bytes());
        assert_eq!(route(PeerChannel::DeadLetters, correlation_id), Channel::LagTimes);
        assert_eq!(route(PeerChannel::DeadLetters, correlation_id + 1), Channel::DeadLetters);
        assert_eq!(route(PeerChannel::Markers, correlation_id), Channel::Markers);
    }

    #[test]
    fn a_reset_of_one_channel_fails_the_others_on_its_connection() {
        let (mut broker, correlation_id) = broker_with_lag_query();
        let close = |channel| vec![Effect::Peer { node: LEADER, channel, address: None }];

        assert!(!reset_shared_connections(&mut broker, &mut close(Channel::Share)));
        assert_eq!(broker.expected_response(LEADER, Channel::LagTimes), Some(correlation_id));

        assert!(reset_shared_connections(&mut broker, &mut close(Channel::Repair)));
        assert_eq!(broker.expected_response(LEADER, Channel::LagTimes), None);
    }
}
