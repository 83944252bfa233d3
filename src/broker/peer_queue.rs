//! [`PeerQueue`]: batches the calls that go to other brokers on one channel, and matches responses to them.

use super::Cx;
use super::purgatory::Callback;
use crate::collections::SmallMap;
use crate::types::{Millis, NodeId};
use std::collections::VecDeque;

/// A channel is reset when its oldest request has waited this long.
const RESPONSE_TIMEOUT_MS: Millis = 10_000;
/// Requests in flight to one broker. Calls that arrive while it is reached share the next request.
const IN_FLIGHT_MAX: usize = 32;
/// Maximum number of calls in one request.
const BATCH_CALLS_MAX: usize = 1_000;
/// A request takes no further calls once it has this many bytes.
const BATCH_BYTES_MAX: usize = 1 << 20;
/// Higher and negative correlation ids are left to other requests that share the channel.
pub const CORRELATION_ID_MAX: i32 = i32::MAX / 2;

/// A call to another broker. Several calls may share a request.
pub trait PeerCall {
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

#[derive(Debug)]
struct SentRequest<T: PeerCall> {
    correlation_id: i32,
    sent_at: Millis,
    calls: Vec<Pending<T>>,
}

#[derive(Debug)]
struct Peer<T: PeerCall> {
    queued: VecDeque<Pending<T>>,
    in_flight: VecDeque<SentRequest<T>>,
}

/// The calls on one channel, by broker.
#[derive(Debug)]
pub struct PeerQueue<T: PeerCall> {
    peers: SmallMap<NodeId, Peer<T>>,
    last_correlation_id: i32,
}

impl<T: PeerCall> Default for PeerQueue<T> {
    fn default() -> Self {
        PeerQueue { peers: SmallMap::new(), last_correlation_id: 0 }
    }
}

impl<T: PeerCall> PeerQueue<T> {
    pub fn push(&mut self, node: NodeId, call: T, operation: Callback<T::Output>) {
        let empty = || Peer { queued: VecDeque::new(), in_flight: VecDeque::new() };
        self.peers.get_or_insert_with(node, empty).queued.push_back((call, operation));
    }

    /// Takes the next request to send: its destination, correlation id and calls.
    pub fn next_request(&mut self, now: Millis) -> Option<(NodeId, i32, impl Iterator<Item = &T>)> {
        let (node, peer) =
            self.peers.iter_mut().find(|(_, peer)| !peer.queued.is_empty() && peer.in_flight.len() < IN_FLIGHT_MAX)?;
        let mut calls: Vec<Pending<T>> = Vec::new();
        let (mut skipped, mut bytes) = (Vec::new(), 0);
        while calls.len() + skipped.len() < BATCH_CALLS_MAX
            && bytes < BATCH_BYTES_MAX
            && (T::ALLOWS_REORDERING || skipped.is_empty())
            && let Some((call, operation)) = peer.queued.pop_front()
        {
            if calls.iter().any(|(other, _)| other.conflicts_with(&call)) {
                skipped.push((call, operation));
            } else {
                bytes += call.size_bytes();
                calls.push((call, operation));
            }
        }
        skipped.into_iter().rev().for_each(|pending| peer.queued.push_front(pending));
        self.last_correlation_id = self.last_correlation_id.wrapping_add(1) & CORRELATION_ID_MAX;
        peer.in_flight.push_back(SentRequest { correlation_id: self.last_correlation_id, sent_at: now, calls });
        let sent = peer.in_flight.back()?;
        Some((*node, sent.correlation_id, sent.calls.iter().map(|(call, _)| call)))
    }

    /// The correlation id of the response that is expected next from a broker.
    pub fn expected(&self, node: NodeId) -> Option<i32> {
        Some(self.peers.get(&node)?.in_flight.front()?.correlation_id)
    }

    /// The calls of the request whose response is expected next from a broker.
    pub fn expected_calls(&self, node: NodeId) -> impl Iterator<Item = &T> {
        let oldest = self.peers.get(&node).and_then(|peer| peer.in_flight.front());
        oldest.into_iter().flat_map(|request| &request.calls).map(|(call, _)| call)
    }

    /// Completes the oldest request to a broker. `result` is called for each of its calls, in order.
    pub fn on_response(&mut self, cx: &mut Cx<'_, '_>, node: NodeId, mut result: impl FnMut(&T) -> T::Output) {
        let Some(peer) = self.peers.get_mut(&node) else { return };
        for (call, operation) in peer.in_flight.pop_front().into_iter().flat_map(|request| request.calls) {
            cx.complete(operation, result(&call));
        }
        if peer.queued.is_empty() && peer.in_flight.is_empty() {
            self.peers.remove(&node);
        }
    }

    /// Fails all calls to a broker.
    pub fn on_disconnect(&mut self, cx: &mut Cx<'_, '_>, node: NodeId) {
        let Some(peer) = self.peers.remove(&node) else { return };
        for (call, operation) in peer.in_flight.into_iter().flat_map(|request| request.calls).chain(peer.queued) {
            cx.complete(operation, call.lost());
        }
    }

    pub fn deadline(&self) -> Option<Millis> {
        let oldest = self.peers.values().filter_map(|peer| peer.in_flight.front()).map(|request| request.sent_at);
        oldest.min().map(|sent_at| sent_at.saturating_add(RESPONSE_TIMEOUT_MS))
    }

    /// The brokers whose answers are not worth waiting for: they are late, fenced or have no address.
    pub fn stalled(&self, cx: &Cx<'_, '_>, has_address: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
        let is_stalled = |(node, peer): &(&NodeId, &Peer<T>)| {
            peer.in_flight.front().is_some_and(|request| request.sent_at.saturating_add(RESPONSE_TIMEOUT_MS) <= cx.now)
                || cx.image.broker(**node).is_none_or(|broker| broker.fenced)
                || !has_address(**node)
        };
        self.peers.iter().filter(is_stalled).map(|(node, _)| *node).collect()
    }
}
