//! Delivers the markers of decided transactions to the partitions' leaders. A marker is retried without limit, because
//! its partition cannot be read past the transaction until it arrives. Only a deleted partition is skipped.

use super::marker_writer::MarkerWrite;
use super::peers::TxnPeers;
use crate::broker::Cx;
use crate::broker::context::Event;
use crate::broker::purgatory::Callback;
use kq_base::event::Level;
use kq_base::limits::Backoff;
use kq_base::record::Marker;
use kq_base::simulation::Flaw;
use kq_base::types::{Epoch, ErrorCode, Millis, NodeId, Partition};
use kq_txn::{Markers, TopicPartition};
use std::collections::BTreeMap;

/// Backoff before a marker is sent again.
const RETRY_BACKOFF: Backoff = Backoff::new(10, 250);

/// Markers on their way to some of a transaction's partitions.
#[derive(Debug)]
pub(crate) struct MarkerDelivery {
    /// The partition of the state topic, and the term of its shard.
    pub(super) partition: Partition,
    pub(super) term: u64,
    coordinator_epoch: Epoch,
    markers: Markers,
    backoff_ms: Millis,
}

impl MarkerDelivery {
    pub(super) fn new(partition: Partition, term: u64, coordinator_epoch: Epoch, markers: Markers) -> Self {
        MarkerDelivery { partition, term, coordinator_epoch, markers, backoff_ms: 0 }
    }

    fn for_partitions(&self, partitions: Vec<TopicPartition>) -> MarkerDelivery {
        let transactional_id = self.markers.transactional_id.clone();
        MarkerDelivery { markers: Markers { transactional_id, partitions, ..self.markers }, ..*self }
    }

    fn to_write(&self) -> MarkerWrite {
        let Markers { producer_id, epoch: producer_epoch, commit, protocol, .. } = self.markers;
        let marker = Marker { producer_id, producer_epoch, coordinator_epoch: self.coordinator_epoch, commit };
        MarkerWrite { marker, protocol, partitions: self.markers.partitions.clone() }
    }
}

/// Where a marker goes.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Destination {
    Deleted,
    NoLeader,
    Leader(NodeId),
}

#[derive(Debug, Default)]
pub(super) struct MarkerSender {
    /// Deliveries by the time at which they are due.
    due: BTreeMap<Millis, Vec<MarkerDelivery>>,
}

impl MarkerSender {
    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.due.first_key_value().map(|(at, _)| *at)
    }

    pub(crate) fn add(&mut self, at: Millis, delivery: MarkerDelivery) {
        self.due.entry(at).or_default().push(delivery);
    }

    /// Sends the deliveries that are due. At shutdown they are dropped, and the next coordinator sends them.
    pub(crate) fn send_due(
        &mut self,
        cx: &mut Cx<'_, '_>,
        peers: &mut TxnPeers,
        is_current: impl Fn(&MarkerDelivery) -> bool,
    ) {
        while let Some(entry) = self.due.first_entry().filter(|entry| *entry.key() <= cx.now) {
            for delivery in entry.remove().into_iter().filter(&is_current) {
                if !cx.status.is_shut_down {
                    send(cx, peers, delivery);
                }
            }
        }
    }

    /// Schedules a retry for the partitions that failed, and returns the markers that need no further attempt.
    pub(crate) fn on_result(
        &mut self,
        cx: &mut Cx<'_, '_>,
        mut delivery: MarkerDelivery,
        codes: &[ErrorCode],
    ) -> Option<Markers> {
        let mut failed = Vec::new();
        for (partition, code) in std::mem::take(&mut delivery.markers.partitions).into_iter().zip(codes) {
            match code {
                ErrorCode::None => {}
                // A later coordinator has ended the transaction. This one is deposed, and can commit nothing more.
                ErrorCode::InvalidProducerEpoch | ErrorCode::TransactionCoordinatorFenced => {
                    let id = delivery.markers.transactional_id.escape_debug();
                    let (topic, index) = &partition;
                    cx.log(Level::Warn, format!("{topic}-{index} refused the marker of transactional id {id}: {code}"));
                }
                _ if Flaw::MarkerNotRetried.is_planted() => {}
                _ => {
                    failed.push(partition);
                    continue;
                }
            }
            delivery.markers.partitions.push(partition);
        }
        if failed.is_empty() {
            return Some(delivery.markers);
        }
        let backoff_ms = RETRY_BACKOFF.next_ms(delivery.backoff_ms);
        self.add(cx.now.saturating_add(backoff_ms), MarkerDelivery { backoff_ms, ..delivery.for_partitions(failed) });
        (!delivery.markers.partitions.is_empty()).then_some(delivery.markers)
    }
}

fn send(cx: &mut Cx<'_, '_>, peers: &mut TxnPeers, mut delivery: MarkerDelivery) {
    let mut by_destination: BTreeMap<Destination, Vec<TopicPartition>> = BTreeMap::new();
    for (topic, index) in std::mem::take(&mut delivery.markers.partitions) {
        let destination = match cx.image.topic(&topic).and_then(|topic| cx.image.partition(topic.id, index)) {
            None => Destination::Deleted,
            Some(partition) if partition.leader < 0 => Destination::NoLeader,
            Some(partition) => Destination::Leader(partition.leader),
        };
        by_destination.entry(destination).or_default().push((topic, index));
    }
    if by_destination.is_empty() {
        return cx.complete(Box::new(delivery), Vec::new());
    }
    for (destination, partitions) in by_destination {
        let part = delivery.for_partitions(partitions);
        let write = part.to_write();
        let count = write.partitions.len();
        let operation: Callback<Vec<ErrorCode>> = Box::new(part);
        match destination {
            Destination::Deleted => cx.complete(operation, vec![ErrorCode::None; count]),
            Destination::NoLeader => cx.complete(operation, vec![ErrorCode::LeaderNotAvailable; count]),
            Destination::Leader(node) if node == cx.node => cx.emit(Event::WriteMarkers(Box::new((write, operation)))),
            Destination::Leader(node) => peers.markers().push(node, write, operation),
        }
    }
}
