//! Requests to other brokers about transactions. Verifications and markers have a channel each: a verification may wait
//! for markers, and responses on one connection arrive in order.

use super::coordinator::TxnCoordinator;
use super::marker_writer::MarkerWrite;
use crate::broker::purgatory::Callback;
use crate::broker::{Cx, ReplicaManager};
use crate::error::ErrorCode;
use crate::event::PeerChannel;
use crate::txn::AddPartitions;
use crate::types::{Millis, NodeId};
use std::collections::{BTreeMap, VecDeque};

/// A channel is reset when its oldest request has waited this long.
const RESPONSE_TIMEOUT_MS: Millis = 10_000;
/// Requests in flight to one broker. Calls that arrive while it is reached share the next request.
const IN_FLIGHT_MAX: usize = 32;
/// Maximum number of calls in one request.
const BATCH_CALLS_MAX: usize = 1_000;

/// A partition leader's question to the coordinator, before the first batch of a transaction (KIP-890).
#[derive(Clone, Debug)]
pub struct Verification {
    pub transactional_id: String,
    pub request: AddPartitions,
}

/// A call that concerns some partitions, and results in one code for each.
pub trait PeerCall {
    fn partition_count(&self) -> usize;
    /// Whether the results of the two calls could not be distinguished in one response.
    fn conflicts_with(&self, other: &Self) -> bool;
}

impl PeerCall for Verification {
    fn partition_count(&self) -> usize {
        self.request.partitions.len()
    }

    fn conflicts_with(&self, other: &Self) -> bool {
        self.transactional_id == other.transactional_id
    }
}

impl PeerCall for MarkerWrite {
    fn partition_count(&self) -> usize {
        self.partitions.len()
    }

    fn conflicts_with(&self, other: &Self) -> bool {
        self.marker.producer_id == other.marker.producer_id
    }
}

type Pending<T> = (T, Callback<Vec<ErrorCode>>);

#[derive(Debug)]
struct SentRequest<T> {
    correlation_id: i32,
    sent_at: Millis,
    calls: Vec<Pending<T>>,
}

#[derive(Debug)]
struct Peer<T> {
    queued: VecDeque<Pending<T>>,
    in_flight: VecDeque<SentRequest<T>>,
}

/// The calls on one channel, by broker.
#[derive(Debug)]
pub struct PeerQueue<T> {
    peers: BTreeMap<NodeId, Peer<T>>,
    last_correlation_id: i32,
}

impl<T> Default for PeerQueue<T> {
    fn default() -> Self {
        PeerQueue { peers: BTreeMap::new(), last_correlation_id: 0 }
    }
}

impl<T: PeerCall> PeerQueue<T> {
    pub fn push(&mut self, node: NodeId, call: T, operation: Callback<Vec<ErrorCode>>) {
        let empty = || Peer { queued: VecDeque::new(), in_flight: VecDeque::new() };
        self.peers.entry(node).or_insert_with(empty).queued.push_back((call, operation));
    }

    /// Takes the next request to send: its destination, correlation id and calls.
    pub fn next_request(&mut self, now: Millis) -> Option<(NodeId, i32, impl Iterator<Item = &T>)> {
        let (node, peer) =
            self.peers.iter_mut().find(|(_, peer)| !peer.queued.is_empty() && peer.in_flight.len() < IN_FLIGHT_MAX)?;
        let mut calls: Vec<Pending<T>> = Vec::new();
        while let Some(call) = peer.queued.pop_front_if(|(call, _)| {
            calls.len() < BATCH_CALLS_MAX && !calls.iter().any(|(other, _)| other.conflicts_with(call))
        }) {
            calls.push(call);
        }
        // Negative ids are left to other requests that share the channel.
        self.last_correlation_id = self.last_correlation_id.wrapping_add(1) & i32::MAX;
        peer.in_flight.push_back(SentRequest { correlation_id: self.last_correlation_id, sent_at: now, calls });
        let sent = peer.in_flight.back()?;
        Some((*node, sent.correlation_id, sent.calls.iter().map(|(call, _)| call)))
    }

    /// The correlation id of the response that is expected next from a broker.
    pub fn expected(&self, node: NodeId) -> Option<i32> {
        Some(self.peers.get(&node)?.in_flight.front()?.correlation_id)
    }

    /// Completes the oldest request to a broker. `codes` gives a call's result, with one code for each partition.
    pub fn on_response(&mut self, cx: &mut Cx<'_, '_>, node: NodeId, codes: impl Fn(&T) -> Vec<ErrorCode>) {
        let Some(peer) = self.peers.get_mut(&node) else { return };
        for (call, operation) in peer.in_flight.pop_front().into_iter().flat_map(|request| request.calls) {
            cx.complete(operation, codes(&call));
        }
        if peer.queued.is_empty() && peer.in_flight.is_empty() {
            self.peers.remove(&node);
        }
    }

    /// Fails all calls to a broker.
    pub fn on_disconnect(&mut self, cx: &mut Cx<'_, '_>, node: NodeId) {
        let Some(peer) = self.peers.remove(&node) else { return };
        for (call, operation) in peer.in_flight.into_iter().flat_map(|request| request.calls).chain(peer.queued) {
            cx.complete(operation, vec![ErrorCode::NetworkException; call.partition_count()]);
        }
    }

    fn deadline(&self) -> Option<Millis> {
        let oldest = self.peers.values().filter_map(|peer| peer.in_flight.front()).map(|request| request.sent_at);
        oldest.min().map(|sent_at| sent_at.saturating_add(RESPONSE_TIMEOUT_MS))
    }

    /// The brokers whose answers are not worth waiting for: they are late, fenced or have no address.
    fn stalled(&self, cx: &Cx<'_, '_>, has_address: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
        let is_stalled = |(node, peer): &(&NodeId, &Peer<T>)| {
            peer.in_flight.front().is_some_and(|request| request.sent_at.saturating_add(RESPONSE_TIMEOUT_MS) <= cx.now)
                || cx.image.broker(**node).is_none_or(|broker| broker.fenced)
                || !has_address(**node)
        };
        self.peers.iter().filter(is_stalled).map(|(node, _)| *node).collect()
    }
}

#[derive(Debug, Default)]
pub struct TxnPeers {
    verifications: PeerQueue<Verification>,
    markers: PeerQueue<MarkerWrite>,
}

impl TxnPeers {
    pub fn verifications(&mut self) -> &mut PeerQueue<Verification> {
        &mut self.verifications
    }

    pub fn markers(&mut self) -> &mut PeerQueue<MarkerWrite> {
        &mut self.markers
    }

    pub fn deadline(&self) -> Option<Millis> {
        [self.verifications.deadline(), self.markers.deadline()].into_iter().flatten().min()
    }

    /// The channels to reset.
    pub fn stalled(
        &self,
        cx: &Cx<'_, '_>,
        has_address: impl Fn(NodeId, PeerChannel) -> bool,
    ) -> Vec<(NodeId, PeerChannel)> {
        let (verify, markers) = (PeerChannel::Verify, PeerChannel::Markers);
        let verifying = self.verifications.stalled(cx, |node| has_address(node, verify));
        let marking = self.markers.stalled(cx, |node| has_address(node, markers));
        verifying
            .into_iter()
            .map(|node| (node, verify))
            .chain(marking.into_iter().map(|node| (node, markers)))
            .collect()
    }

    /// Asks a transaction's coordinator, on this broker or another. `operation` gets one code for each partition.
    pub fn verify(
        &mut self,
        cx: &mut Cx<'_, '_>,
        coordinator: &mut TxnCoordinator,
        replicas: &mut ReplicaManager,
        verification: Verification,
        operation: Callback<Vec<ErrorCode>>,
    ) {
        match TxnCoordinator::locate(cx.image, &verification.transactional_id).map(|(node, _)| node) {
            None => cx.complete(operation, vec![ErrorCode::CoordinatorNotAvailable; verification.partition_count()]),
            Some(node) if node == cx.node => {
                let Verification { transactional_id, request } = verification;
                coordinator.add_partitions(cx, replicas, &transactional_id, request, operation);
            }
            Some(node) => self.verifications.push(node, verification, operation),
        }
    }
}
