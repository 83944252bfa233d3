//! [`InFlightRequests`]: the requests on one channel that wait for a response from another broker.

use kq_base::collections::SmallMap;
use kq_base::types::{Millis, NodeId};
use std::collections::VecDeque;

/// A channel is reset when its oldest request has waited this long.
const RESPONSE_TIMEOUT_MS: Millis = 10_000;

/// The correlation ids of a broker's calls. All channels draw from one sequence, as in Kafka's `NetworkClient`, so no
/// two requests in flight have the same id.
#[derive(Debug, Default)]
pub(crate) struct CorrelationIds {
    last: i32,
}

impl CorrelationIds {
    fn allocate(&mut self) -> i32 {
        self.last = self.last.checked_add(1).unwrap_or(0);
        self.last
    }
}

#[derive(Debug)]
struct SentRequest<R> {
    correlation_id: i32,
    sent_at: Millis,
    contents: R,
}

impl<R> SentRequest<R> {
    fn deadline(&self) -> Millis {
        self.sent_at.saturating_add(RESPONSE_TIMEOUT_MS)
    }
}

/// The requests in flight on one channel. `R` is the part of a request that is needed to handle its response.
#[derive(Debug)]
pub(crate) struct InFlightRequests<R> {
    /// By broker, oldest first, which is the order of the responses. No queue is empty.
    requests: SmallMap<NodeId, VecDeque<SentRequest<R>>>,
}

impl<R> Default for InFlightRequests<R> {
    fn default() -> Self {
        InFlightRequests { requests: SmallMap::new() }
    }
}

impl<R> InFlightRequests<R> {
    /// Records a request that is being sent, and returns its correlation id.
    pub(crate) fn push(&mut self, now: Millis, ids: &mut CorrelationIds, node: NodeId, contents: R) -> i32 {
        let correlation_id = ids.allocate();
        self.requests.get_or_insert_default(node).push_back(SentRequest { correlation_id, sent_at: now, contents });
        correlation_id
    }

    /// Removes the oldest request to a broker, whose response has arrived.
    pub(crate) fn pop(&mut self, node: NodeId) -> Option<R> {
        let queue = self.requests.get_mut(&node)?;
        let oldest = queue.pop_front().expect("no queue is empty");
        if queue.is_empty() {
            self.requests.remove(&node);
        }
        Some(oldest.contents)
    }

    /// Removes all requests to a broker, and returns them from the oldest to the newest.
    pub(crate) fn remove_all(&mut self, node: NodeId) -> Vec<R> {
        self.requests.remove(&node).into_iter().flatten().map(|request| request.contents).collect()
    }

    /// The correlation id of the response that is expected next from a broker.
    pub(crate) fn expected(&self, node: NodeId) -> Option<i32> {
        Some(self.requests.get(&node)?.front()?.correlation_id)
    }

    /// When the oldest request to a broker was sent.
    pub(crate) fn oldest_sent_at(&self, node: NodeId) -> Option<Millis> {
        Some(self.requests.get(&node)?.front()?.sent_at)
    }

    pub(crate) fn oldest(&self, node: NodeId) -> Option<&R> {
        Some(&self.requests.get(&node)?.front()?.contents)
    }

    pub(crate) fn newest(&self, node: NodeId) -> Option<&R> {
        Some(&self.requests.get(&node)?.back()?.contents)
    }

    /// The number of requests in flight to a broker.
    pub(crate) fn count(&self, node: NodeId) -> usize {
        self.requests.get(&node).map_or(0, VecDeque::len)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// The brokers that have a request in flight, in ascending order.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.requests.keys().copied()
    }

    /// The requests to all brokers.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &R> {
        self.requests.values().flatten().map(|request| &request.contents)
    }

    /// The time at which the next request times out.
    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.requests.values().filter_map(VecDeque::front).map(SentRequest::deadline).min()
    }

    /// Whether the oldest request to a broker has timed out.
    pub(crate) fn is_overdue(&self, now: Millis, node: NodeId) -> bool {
        self.requests.get(&node).and_then(VecDeque::front).is_some_and(|oldest| oldest.deadline() <= now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_are_expected_in_order_and_the_oldest_request_sets_the_deadline() {
        let mut ids = CorrelationIds::default();
        let mut requests = InFlightRequests::default();
        let first = requests.push(100, &mut ids, 2, "first");
        let second = requests.push(200, &mut ids, 2, "second");
        assert_eq!(requests.expected(2), Some(first));
        assert!(requests.is_overdue(100 + RESPONSE_TIMEOUT_MS, 2));

        assert_eq!(requests.pop(2), Some("first"));
        assert_eq!(requests.expected(2), Some(second));
        assert_eq!(requests.deadline(), Some(200 + RESPONSE_TIMEOUT_MS));
        assert!(!requests.is_overdue(100 + RESPONSE_TIMEOUT_MS, 2));

        assert_eq!(requests.pop(2), Some("second"));
        assert!(requests.is_empty());
    }

    #[test]
    fn correlation_ids_wrap_to_zero() {
        let mut ids = CorrelationIds { last: i32::MAX };
        assert_eq!(ids.allocate(), 0);
    }
}
