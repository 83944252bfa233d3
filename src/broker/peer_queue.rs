//! [`PeerQueue`]: batches the calls that go to other brokers on one channel, and matches responses to them.

use super::Cx;
use super::in_flight::{CorrelationIds, InFlightRequests};
use super::purgatory::Callback;
use kq_base::collections::SmallMap;
use kq_base::types::{Millis, NodeId};
use std::collections::VecDeque;

/// Requests in flight to one broker. Calls that arrive while it is reached share the next request.
const IN_FLIGHT_MAX: usize = 32;
/// Maximum number of calls in one request.
const BATCH_CALLS_MAX: usize = 1_000;
/// A request takes no further calls once it has this many bytes.
const BATCH_BYTES_MAX: usize = 1 << 20;

/// A call to another broker. Several calls may share a request.
pub(crate) trait PeerCall {
    type Output: Send + 'static;
    /// Whether a call may be sent before an earlier one that did not fit into the request.
    const ALLOWS_REORDERING: bool = false;

    /// The result if the connection is lost.
    fn lost(&self) -> Self::Output;
    /// Whether the two calls cannot share a request.
    fn conflicts_with(&self, other: &Self) -> bool;
    /// The approximate encoded size. Calls that are always small need not report it.
    fn size_bytes(&self) -> usize {
        0
    }
}

type Pending<T> = (T, Callback<<T as PeerCall>::Output>);

/// The calls on one channel, by broker.
#[derive(Debug)]
pub(crate) struct PeerQueue<T: PeerCall> {
    /// The calls that have not been sent. No queue is empty.
    queued: SmallMap<NodeId, VecDeque<Pending<T>>>,
    in_flight: InFlightRequests<Vec<Pending<T>>>,
}

impl<T: PeerCall> Default for PeerQueue<T> {
    fn default() -> Self {
        PeerQueue { queued: SmallMap::new(), in_flight: InFlightRequests::default() }
    }
}

impl<T: PeerCall> PeerQueue<T> {
    pub(crate) fn push(&mut self, node: NodeId, call: T, operation: Callback<T::Output>) {
        self.queued.get_or_insert_default(node).push_back((call, operation));
    }

    /// Takes the next request to send: its destination, correlation id and calls.
    pub(crate) fn next_request(
        &mut self,
        now: Millis,
        ids: &mut CorrelationIds,
    ) -> Option<(NodeId, i32, impl Iterator<Item = &T>)> {
        let (&node, queued) = self.queued.iter_mut().find(|(node, _)| self.in_flight.count(**node) < IN_FLIGHT_MAX)?;
        let calls = take_batch(queued);
        if queued.is_empty() {
            self.queued.remove(&node);
        }

        let correlation_id = self.in_flight.push(now, ids, node, calls);
        let sent = self.in_flight.newest(node).expect("the request was just added");
        Some((node, correlation_id, sent.iter().map(|(call, _)| call)))
    }

    /// The correlation id of the response that is expected next from a broker.
    pub(crate) fn expected(&self, node: NodeId) -> Option<i32> {
        self.in_flight.expected(node)
    }

    /// How long a broker's oldest request has been waiting for its response.
    pub(crate) fn waited_ms(&self, now: Millis, node: NodeId) -> Millis {
        self.in_flight.oldest_sent_at(node).map_or(0, |at| now - at)
    }

    /// The calls of the request whose response is expected next from a broker.
    pub(crate) fn expected_calls(&self, node: NodeId) -> impl Iterator<Item = &T> {
        self.in_flight.oldest(node).into_iter().flatten().map(|(call, _)| call)
    }

    /// Completes the oldest request to a broker. `result` is called for each of its calls, in order.
    pub(crate) fn on_response(&mut self, cx: &mut Cx<'_, '_>, node: NodeId, mut result: impl FnMut(&T) -> T::Output) {
        for (call, operation) in self.in_flight.pop(node).into_iter().flatten() {
            cx.complete(operation, result(&call));
        }
    }

    /// Fails all calls to a broker.
    pub(crate) fn on_disconnect(&mut self, cx: &mut Cx<'_, '_>, node: NodeId) {
        let sent = self.in_flight.remove_all(node).into_iter().flatten();
        let unsent = self.queued.remove(&node).into_iter().flatten();
        for (call, operation) in sent.chain(unsent) {
            cx.complete(operation, call.lost());
        }
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.in_flight.deadline()
    }

    /// The brokers whose answers are not worth waiting for: they are late, fenced or have no address.
    pub(crate) fn stalled(&self, cx: &Cx<'_, '_>, has_address: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
        let is_stalled = |node: &NodeId| {
            self.in_flight.is_overdue(cx.now, *node)
                || cx.image.broker(*node).is_none_or(|broker| broker.fenced)
                || !has_address(*node)
        };
        let called = self.in_flight.nodes().chain(self.queued.keys().copied());
        let mut stalled: Vec<NodeId> = called.filter(is_stalled).collect();
        stalled.sort_unstable();
        stalled.dedup();
        stalled
    }
}

/// Takes the calls of one request from the front of a queue.
fn take_batch<T: PeerCall>(queued: &mut VecDeque<Pending<T>>) -> Vec<Pending<T>> {
    let mut calls: Vec<Pending<T>> = Vec::new();
    let mut skipped = Vec::new();
    let mut bytes = 0;
    while calls.len() + skipped.len() < BATCH_CALLS_MAX
        && bytes < BATCH_BYTES_MAX
        && (T::ALLOWS_REORDERING || skipped.is_empty())
        && let Some((call, operation)) = queued.pop_front()
    {
        if calls.iter().any(|(other, _)| other.conflicts_with(&call)) {
            skipped.push((call, operation));
        } else {
            bytes += call.size_bytes();
            calls.push((call, operation));
        }
    }
    skipped.into_iter().rev().for_each(|pending| queued.push_front(pending));
    calls
}
