//! Completes the [handovers](crate::meta::handover) that leaders offer, and ends those that other changes overtake.

use super::Controller;
use super::elect::{ElectionMode, PartitionChangeBuilder};
use crate::collections::CollectMap;
use crate::meta::handover::{Offer, OfferKind, successor_record};
use crate::meta::record::PartitionChangeRecord;
use crate::meta::{LEADER_UNCHANGED, MetadataRecord};
use crate::types::{NodeId, Partition, TopicId};
use std::collections::BTreeMap;

/// The offers of a broker that is shutting down. Its other partitions have only committed records acknowledged.
pub(super) type StopOffers = BTreeMap<(TopicId, Partition), Offer>;

impl Controller {
    /// Takes the offers of a heartbeat, before the heartbeat itself.
    pub(crate) fn on_offers(&mut self, id: NodeId, epoch: i64, offers: Vec<Offer>) {
        if !self.active || self.check_broker_epoch(id, epoch).is_err() {
            return;
        }
        let (stops, others): (Vec<_>, Vec<_>) = offers.into_iter().partition(|offer| offer.kind.is_stop());
        self.stop_offers
            .insert(id, stops.into_iter().map(|offer| ((offer.topic, offer.partition), offer)).collect_map());
        for offer in others {
            self.apply(self.decide_offer(id, offer));
        }
    }

    /// A current offer always bumps the partition epoch, so the leader knows that any duplicate of it is stale.
    fn decide_offer(&self, id: NodeId, offer: Offer) -> Vec<MetadataRecord> {
        let Offer { topic, partition: index, partition_epoch, .. } = offer;
        let current =
            self.state.partition(topic, index).filter(|it| (it.leader, it.partition_epoch) == (id, partition_epoch));
        let Some((known, partition)) = self.state.topic_by_id(topic).zip(current) else { return Vec::new() };

        let policy = self.replication_policy(&known.name);
        let mut change = PartitionChangeBuilder::new(&self.state, (topic, index), partition, &policy);
        let is_preferred = self.state.successor(topic, index) == partition.replicas.first().copied();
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
        match change.build(&|id, directory| self.may_serve(id, directory)) {
            Some(mut built) => {
                built.record.get_or_insert(next_epoch);
                records.extend(built.into_records(&self.state));
            }
            None => records.push(MetadataRecord::PartitionChange(next_epoch)),
        }
        records
    }

    /// The record that ends a pending handover, if `record` changes its leader or its replicas, or drops its successor.
    pub(super) fn end_of_handover(&self, record: &MetadataRecord) -> Option<MetadataRecord> {
        let MetadataRecord::PartitionChange(change) = record else { return None };
        let successor = self.state.successor(change.topic_id, change.partition_id)?;
        let is_overtaken = change.leader != LEADER_UNCHANGED
            || change.replicas.is_some()
            || change.isr.as_ref().is_some_and(|isr| !isr.contains(&successor));
        is_overtaken.then(|| successor_record(change.topic_id, change.partition_id, None))
    }
}
