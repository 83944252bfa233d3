//! [`EndOffsets`]: the log end offsets of partitions on other brokers, for group lag. They are requested only during a
//! scrape or for DescribeShareGroupOffsets, with one request in flight to each broker.

use crate::broker::in_flight::{CorrelationIds, InFlightRequests};
use kq_base::collections::SmallMap;
use kq_base::types::{Millis, NodeId, Offset, Partition, TopicId};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of partitions in one request, which bounds the time to encode and answer it.
const REQUEST_PARTITIONS_MAX: usize = 1_000;
/// If a leader does not respond in time, a scrape uses an earlier end offset up to this age.
const AGE_MS_MAX: Millis = 60_000;

type TopicPartition = (TopicId, Partition);

#[derive(Debug, Default)]
pub(crate) struct EndOffsets {
    /// The partitions to request, by leader. No set is empty.
    queued: SmallMap<NodeId, BTreeSet<TopicPartition>>,
    /// A response names its partitions, so nothing of a request is kept.
    in_flight: InFlightRequests<()>,
    /// Each end offset, with the time of its arrival.
    received: BTreeMap<TopicPartition, (Offset, Millis)>,
}

impl EndOffsets {
    /// Queues a partition, unless its end offset has arrived after `since`.
    pub(crate) fn request(&mut self, leader: NodeId, partition: TopicPartition, since: Millis) {
        if self.received.get(&partition).is_none_or(|(_, at)| *at <= since) {
            self.queued.get_or_insert_default(leader).insert(partition);
        }
    }

    pub(super) fn get(&self, partition: TopicPartition) -> Option<Offset> {
        self.received.get(&partition).map(|(end, _)| *end)
    }

    pub(crate) fn expire(&mut self, now: Millis) {
        self.received.retain(|_, (_, at)| now.saturating_sub(*at) < AGE_MS_MAX);
    }

    pub(super) fn is_waiting(&self) -> bool {
        !self.queued.is_empty() || !self.in_flight.is_empty()
    }

    /// An end offset that has arrived at `since` or later.
    pub(crate) fn get_since(&self, partition: TopicPartition, since: Millis) -> Option<Offset> {
        self.received.get(&partition).filter(|(_, at)| *at >= since).map(|(end, _)| *end)
    }

    pub(crate) fn is_waiting_for(&self, node: NodeId) -> bool {
        self.queued.contains_key(&node) || self.in_flight.count(node) > 0
    }

    /// A broker that a request can be sent to now.
    pub(crate) fn next_destination(&self) -> Option<NodeId> {
        self.queued.keys().copied().find(|node| self.in_flight.count(*node) == 0)
    }

    /// Takes the next request to a broker: its correlation id, and its partitions, sorted by topic.
    pub(crate) fn take_request(
        &mut self,
        now: Millis,
        ids: &mut CorrelationIds,
        node: NodeId,
    ) -> (i32, Vec<TopicPartition>) {
        let mut queued = self.queued.remove(&node).unwrap_or_default();
        let partitions = std::iter::from_fn(|| queued.pop_first()).take(REQUEST_PARTITIONS_MAX).collect();
        if !queued.is_empty() {
            self.queued.insert(node, queued);
        }
        let correlation_id = self.in_flight.push(now, ids, node, ());
        (correlation_id, partitions)
    }

    /// The correlation id of the response that is expected from a broker.
    pub(crate) fn expected(&self, node: NodeId) -> Option<i32> {
        self.in_flight.expected(node)
    }

    pub(crate) fn on_response(&mut self, now: Millis, node: NodeId, ends: Vec<(TopicPartition, Offset)>) {
        if self.in_flight.pop(node).is_some() {
            self.received.extend(ends.into_iter().map(|(partition, end)| (partition, (end, now))));
        }
    }

    /// Gives up on a broker until the next scrape.
    pub(crate) fn on_disconnect(&mut self, node: NodeId) {
        self.queued.remove(&node);
        self.in_flight.remove_all(node);
    }

    /// A broker whose response is overdue.
    pub(crate) fn timed_out(&self, now: Millis) -> Option<NodeId> {
        self.in_flight.nodes().find(|node| self.in_flight.is_overdue(now, *node))
    }

    pub(crate) fn deadline(&self, now: Millis) -> Option<Millis> {
        if self.next_destination().is_some() { Some(now) } else { self.in_flight.deadline() }
    }
}
