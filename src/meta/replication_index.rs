//! The image's partitions by replication factor and `min.insync.replicas`, so that a health check needs no scan.

use super::PartitionImage;
use kq_base::types::TopicId;
use std::collections::BTreeMap;

/// How a partition is replicated. A cluster has only a few distinct values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Replication {
    pub factor: usize,
    /// `None` if the topic inherits `min.insync.replicas`.
    pub min_isr: Option<usize>,
}

/// The partitions with one [`Replication`]. There is at least one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionCounts {
    pub total: usize,
    pub by_topic: BTreeMap<TopicId, usize>,
}

/// Equal images have equal indexes, whichever records have built them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplicationIndex {
    counts: BTreeMap<Replication, PartitionCounts>,
    min_isr_overrides: BTreeMap<TopicId, usize>,
}

/// Like [`PartitionImage::replication_factor`], but a malformed record must not stop a replay.
pub(super) fn factor_of(partition: &PartitionImage) -> usize {
    partition.replicas.len().saturating_sub(partition.adding.len())
}

impl ReplicationIndex {
    /// The lowest replication factor comes first.
    pub fn iter(&self) -> impl Iterator<Item = (&Replication, &PartitionCounts)> {
        self.counts.iter()
    }

    /// The lowest replication factor among a topic's partitions.
    pub fn lowest_factor(&self, topic: TopicId) -> Option<usize> {
        let (replication, _) = self.iter().find(|(_, counts)| counts.by_topic.contains_key(&topic))?;
        Some(replication.factor)
    }

    pub(super) fn add_partition(&mut self, topic: TopicId, factor: usize) {
        let replication = self.replication(topic, factor);
        let counts = self.counts.entry(replication).or_default();
        counts.total += 1;
        *counts.by_topic.entry(topic).or_default() += 1;
    }

    /// Records a change of one partition.
    pub(super) fn change_factor(&mut self, topic: TopicId, old: usize, new: usize) {
        if old != new {
            self.remove_partition(topic, old);
            self.add_partition(topic, new);
        }
    }

    pub(super) fn set_min_isr(&mut self, topic: TopicId, partitions: &[PartitionImage], min_isr: Option<usize>) {
        self.remove_topic(topic, partitions);
        if let Some(min_isr) = min_isr {
            self.min_isr_overrides.insert(topic, min_isr);
        }
        for partition in partitions {
            self.add_partition(topic, factor_of(partition));
        }
    }

    pub(super) fn remove_topic(&mut self, topic: TopicId, partitions: &[PartitionImage]) {
        for partition in partitions {
            self.remove_partition(topic, factor_of(partition));
        }
        self.min_isr_overrides.remove(&topic);
    }

    fn remove_partition(&mut self, topic: TopicId, factor: usize) {
        let replication = self.replication(topic, factor);
        let counts = self.counts.get_mut(&replication).expect("every partition is indexed");
        let of_topic = counts.by_topic.get_mut(&topic).expect("every partition is indexed");
        *of_topic -= 1;
        if *of_topic == 0 {
            counts.by_topic.remove(&topic);
        }
        counts.total -= 1;
        if counts.total == 0 {
            self.counts.remove(&replication);
        }
    }

    fn replication(&self, topic: TopicId, factor: usize) -> Replication {
        Replication { factor, min_isr: self.min_isr_overrides.get(&topic).copied() }
    }
}

#[cfg(test)]
mod tests {
    use crate::record::PartitionChangeRecord;
    use crate::{Image, MetadataRecord, ResourceType};
    use kq_base::types::{NodeId, TopicId, Uuid};

    const TOPIC: TopicId = Uuid([7; 16]);

    fn min_isr(value: Option<&str>) -> MetadataRecord {
        MetadataRecord::config(ResourceType::Topic, "t", "min.insync.replicas".into(), value.map(str::to_owned))
    }

    fn third_replica(adding: Vec<NodeId>) -> MetadataRecord {
        MetadataRecord::PartitionChange(PartitionChangeRecord {
            topic_id: TOPIC,
            partition_id: 0,
            replicas: Some(vec![1, 2, 3]),
            adding_replicas: Some(adding),
            ..PartitionChangeRecord::default()
        })
    }

    #[test]
    fn the_index_follows_the_records_and_equals_that_of_a_snapshot() {
        let mut image = Image::default();
        for (record, expected) in [
            (MetadataRecord::topic("t", TOPIC), vec![]),
            (MetadataRecord::partition(TOPIC, 0, vec![1, 2]), vec![(2, None, 1)]),
            (min_isr(Some("2")), vec![(2, Some(2), 1)]),
            (MetadataRecord::partition(TOPIC, 1, vec![1, 2]), vec![(2, Some(2), 2)]),
            (third_replica(vec![3]), vec![(2, Some(2), 2)]),
            (third_replica(vec![]), vec![(2, Some(2), 1), (3, Some(2), 1)]),
            (min_isr(None), vec![(2, None, 1), (3, None, 1)]),
            (MetadataRecord::partition(TOPIC, 1, vec![1, 2, 3]), vec![(3, None, 2)]),
            (min_isr(Some("3")), vec![(3, Some(3), 2)]),
            (MetadataRecord::remove_topic(TOPIC), vec![]),
        ] {
            image.apply(&record);
            let found: Vec<_> =
                image.replication().iter().map(|(key, counts)| (key.factor, key.min_isr, counts.total)).collect();
            assert_eq!(found, expected, "{record:?}");

            let mut restored = Image::default();
            image.snapshot().iter().for_each(|record| restored.apply(record));
            assert_eq!(restored.replication(), image.replication(), "{record:?}");
        }
    }
}
