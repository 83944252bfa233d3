//! Completes the [handovers](crate::handover) that leaders offer, and ends those that other changes overtake.

use super::ControllerContext;
use super::elect::{ElectionMode, PartitionChangeBuilder};
use super::replication_policy::ReplicationPolicy;
use crate::handover::{Offer, OfferKind, successor_record};
use crate::record::PartitionChangeRecord;
use crate::{Image, LEADER_UNCHANGED, MetadataRecord};
use kq_base::collections::CollectMap;
use kq_base::types::{NodeId, Partition, TopicId};
use std::collections::BTreeMap;

/// The offers of a broker that is shutting down. Its other partitions have only committed records acknowledged.
pub(super) type StopOffers = BTreeMap<(TopicId, Partition), Offer>;

/// Handles the offers that arrive with a heartbeat. Those for a shutdown are kept until the heartbeat asks for one.
pub(super) fn on_offers(cx: &mut ControllerContext, id: NodeId, epoch: i64, offers: Vec<Offer>) {
    if cx.check_broker_epoch(id, epoch).is_err() {
        return;
    }
    let (stops, others): (Vec<_>, Vec<_>) = offers.into_iter().partition(|offer| offer.kind.is_stop());
    let stops = stops.into_iter().map(|offer| ((offer.topic, offer.partition), offer)).collect_map();
    cx.keep_stop_offers(id, stops);
    for offer in others {
        cx.apply(decide_offer(cx, id, offer));
    }
}

/// A current offer always bumps the partition epoch, so the leader knows that any duplicate of it is stale.
fn decide_offer(cx: &ControllerContext, id: NodeId, offer: Offer) -> Vec<MetadataRecord> {
    let Offer { topic, partition: index, partition_epoch, .. } = offer;
    let current =
        cx.image().partition(topic, index).filter(|it| (it.leader, it.partition_epoch) == (id, partition_epoch));
    let Some((known, partition)) = cx.image().topic_by_id(topic).zip(current) else { return Vec::new() };

    let policy = ReplicationPolicy::of(cx, &known.name);
    let mut change = PartitionChangeBuilder::new(cx.image(), (topic, index), partition, &policy);
    let is_preferred = cx.image().successor(topic, index) == partition.replicas.first().copied();
    // A leader that cannot wait is followed by a replica that has its records, if there is one.
    if is_preferred
        && (offer.kind == OfferKind::Ready
            || offer.successors.is_empty()
            || offer.successors.contains(&partition.replicas[0]))
    {
        change.mode = ElectionMode::Preferred;
    }
    change.offer = Some(offer);

    let mut records = vec![successor_record(topic, index, None)];
    let next_epoch = PartitionChangeRecord { topic_id: topic, partition_id: index, ..Default::default() };
    match change.build(&|id, directory| cx.may_serve(id, directory)) {
        Some(mut built) => {
            built.record.get_or_insert(next_epoch);
            records.extend(built.into_records(cx.image()));
        }
        None => records.push(MetadataRecord::PartitionChange(next_epoch)),
    }
    records
}

/// The record that ends a pending handover, if `record` changes its leader or its replicas, or drops its successor.
pub(super) fn end_of_handover(image: &Image, record: &MetadataRecord) -> Option<MetadataRecord> {
    let MetadataRecord::PartitionChange(change) = record else { return None };
    let successor = image.successor(change.topic_id, change.partition_id)?;
    let is_overtaken = change.leader != LEADER_UNCHANGED
        || change.replicas.is_some()
        || change.isr.as_ref().is_some_and(|isr| !isr.contains(&successor));
    is_overtaken.then(|| successor_record(change.topic_id, change.partition_id, None))
}
