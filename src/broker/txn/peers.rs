//! Requests to other brokers about transactions. Verifications and markers have a channel each: a verification may wait
//! for markers, and responses on one connection arrive in order.

use super::coordinator::TxnCoordinator;
use super::marker_writer::MarkerWrite;
use crate::broker::peer_queue::{PeerCall, PeerQueue};
use crate::broker::purgatory::Callback;
use crate::broker::{Cx, ReplicaManager};
use kq_base::types::{ErrorCode, Millis, NodeId};
use kq_step::Channel;
use kq_txn::AddPartitions;

/// A partition leader's question to the coordinator, before the first batch of a transaction (KIP-890).
#[derive(Clone, Debug)]
pub(crate) struct Verification {
    pub transactional_id: String,
    pub request: AddPartitions,
}

impl PeerCall for Verification {
    type Output = Vec<ErrorCode>;

    fn lost(&self) -> Vec<ErrorCode> {
        vec![ErrorCode::NetworkException; self.request.partitions.len()]
    }

    fn conflicts_with(&self, other: &Self) -> bool {
        self.transactional_id == other.transactional_id
    }
}

impl PeerCall for MarkerWrite {
    type Output = Vec<ErrorCode>;

    fn lost(&self) -> Vec<ErrorCode> {
        vec![ErrorCode::NetworkException; self.partitions.len()]
    }

    fn conflicts_with(&self, other: &Self) -> bool {
        self.marker.producer_id == other.marker.producer_id
    }
}

#[derive(Debug, Default)]
pub(crate) struct TxnPeers {
    verifications: PeerQueue<Verification>,
    markers: PeerQueue<MarkerWrite>,
}

impl TxnPeers {
    pub(crate) fn verifications(&mut self) -> &mut PeerQueue<Verification> {
        &mut self.verifications
    }

    pub(crate) fn markers(&mut self) -> &mut PeerQueue<MarkerWrite> {
        &mut self.markers
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        [self.verifications.deadline(), self.markers.deadline()].into_iter().flatten().min()
    }

    /// The channels to reset.
    pub(crate) fn stalled(
        &self,
        cx: &Cx<'_, '_>,
        has_address: impl Fn(NodeId, Channel) -> bool,
    ) -> Vec<(NodeId, Channel)> {
        let verify = Channel::Verify;
        let markers = Channel::Markers;
        let verifying = self.verifications.stalled(cx, |node| has_address(node, verify));
        let marking = self.markers.stalled(cx, |node| has_address(node, markers));
        verifying
            .into_iter()
            .map(|node| (node, verify))
            .chain(marking.into_iter().map(|node| (node, markers)))
            .collect()
    }

    /// Asks a transaction's coordinator, on this broker or another. `operation` gets one code for each partition.
    pub(crate) fn verify(
        &mut self,
        cx: &mut Cx<'_, '_>,
        coordinator: &mut TxnCoordinator,
        replicas: &mut ReplicaManager,
        verification: Verification,
        operation: Callback<Vec<ErrorCode>>,
    ) {
        match TxnCoordinator::locate(cx.image, &verification.transactional_id).map(|(node, _)| node) {
            None => {
                cx.complete(operation, vec![ErrorCode::CoordinatorNotAvailable; verification.request.partitions.len()])
            }
            Some(node) if node == cx.node => {
                let Verification { transactional_id, request } = verification;
                coordinator.add_partitions(cx, replicas, &transactional_id, request, operation);
            }
            Some(node) => self.verifications.push(node, verification, operation),
        }
    }
}
