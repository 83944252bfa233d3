//! Offsets that were committed in a transaction that has not ended yet (KIP-447).
//!
//! Of two offsets for one partition, the later record wins, whichever marker comes first. Compaction keeps the later
//! record, so any other order would change the result of a reload.

use super::offsets::Stored;
use kq_base::types::{Partition, ProducerId};
use std::collections::{BTreeMap, BTreeSet};

/// The memory of the first node of each map that a transaction adds, and of an offset without its texts.
const TRANSACTION_BYTES: usize = 1_500;
const WRITE_BYTES: usize = 500;

/// Group, topic and partition.
pub(crate) type Key = (String, String, Partition);

/// One producer's latest offset for a partition.
#[derive(Debug)]
struct Write {
    producer_id: ProducerId,
    /// `None` once a later record has taken effect. As in Kafka, the partition stays unstable until the marker.
    offset: Option<Stored>,
}

/// The writes to each partition, in log order.
type ByPartition = BTreeMap<Partition, Vec<Write>>;

#[derive(Debug, Default)]
struct Transaction {
    /// The keys that it wrote, including those that a tombstone has removed since.
    keys: BTreeSet<Key>,
    /// The estimated memory of the first write to each key.
    write_bytes: usize,
}

/// The pending offsets of a shard.
#[derive(Debug, Default)]
pub(crate) struct PendingOffsets {
    groups: BTreeMap<String, BTreeMap<String, ByPartition>>,
    producers: BTreeMap<ProducerId, Transaction>,
    /// The sum over all transactions.
    write_bytes: usize,
}

impl PendingOffsets {
    /// Adds an offset to the producer's transaction.
    pub(crate) fn put(&mut self, producer_id: ProducerId, key: Key, offset: Stored) {
        let (group, topic, partition) = key.clone();
        let bytes = WRITE_BYTES + group.len() + topic.len() + offset.metadata.len();
        let writes = self.groups.entry(group).or_default().entry(topic).or_default().entry(partition).or_default();
        writes.retain(|write| write.producer_id != producer_id);
        writes.push(Write { producer_id, offset: Some(offset) });

        let transaction = self.producers.entry(producer_id).or_default();
        if transaction.keys.insert(key) {
            transaction.write_bytes += bytes;
            self.write_bytes += bytes;
        }
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.producers.len() * TRANSACTION_BYTES + self.write_bytes
    }

    /// Keeps a partition's pending offsets from taking effect, because a plain commit follows them.
    pub(crate) fn supersede(&mut self, group: &str, topic: &str, partition: Partition) {
        for write in self.writes_mut(group, topic, partition).into_iter().flatten() {
            write.offset = None;
        }
    }

    /// Drops a partition's pending offsets.
    pub(crate) fn remove(&mut self, group: &str, topic: &str, partition: Partition) {
        let Some(topics) = self.groups.get_mut(group) else { return };
        let Some(partitions) = topics.get_mut(topic) else { return };
        partitions.remove(&partition);
        if partitions.is_empty() {
            topics.remove(topic);
        }
        if topics.is_empty() {
            self.groups.remove(group);
        }
    }

    /// Ends the producer's transaction, and returns the offsets that take effect.
    pub(crate) fn end(&mut self, producer_id: ProducerId, commit: bool) -> Vec<(Key, Stored)> {
        let transaction = self.producers.remove(&producer_id).unwrap_or_default();
        self.write_bytes -= transaction.write_bytes;

        let mut committed = Vec::new();
        for (group, topic, partition) in transaction.keys {
            let Some(writes) = self.writes_mut(&group, &topic, partition) else { continue };
            let Some(index) = writes.iter().position(|write| write.producer_id == producer_id) else { continue };
            let offset = writes.remove(index).offset.filter(|_| commit);
            if offset.is_some() {
                writes[..index].iter_mut().for_each(|earlier| earlier.offset = None);
            }
            if writes.is_empty() {
                self.remove(&group, &topic, partition);
            }
            committed.extend(offset.map(|offset| ((group, topic, partition), offset)));
        }
        committed
    }

    pub(crate) fn contains(&self, group: &str, topic: &str, partition: Partition) -> bool {
        self.writes(group, topic, partition).is_some()
    }

    pub(crate) fn has_group(&self, group: &str) -> bool {
        self.groups.contains_key(group)
    }

    /// Whether a partition has a pending offset that is newer than its committed one.
    pub(crate) fn has_newer(&self, group: &str, topic: &str, partition: Partition) -> bool {
        self.writes(group, topic, partition).and_then(newest).is_some()
    }

    /// The topics and partitions for which a group has pending offsets.
    pub(crate) fn of_group(&self, group: &str) -> impl Iterator<Item = (&str, Partition)> {
        let topics = self.groups.get(group).into_iter().flatten();
        topics.flat_map(|(topic, partitions)| partitions.keys().map(move |partition| (topic.as_str(), *partition)))
    }

    /// The keys whose newest offset is pending and satisfies `matches`, which also gets the topic name.
    pub(crate) fn keys_where(&self, matches: impl Fn(&str, &Stored) -> bool) -> Vec<Key> {
        let mut keys = Vec::new();
        for (group, topics) in &self.groups {
            for (topic, partitions) in topics {
                for (partition, writes) in partitions {
                    if newest(writes).is_some_and(|offset| matches(topic, offset)) {
                        keys.push((group.clone(), topic.clone(), *partition));
                    }
                }
            }
        }
        keys
    }

    fn writes(&self, group: &str, topic: &str, partition: Partition) -> Option<&[Write]> {
        self.groups.get(group)?.get(topic)?.get(&partition).map(Vec::as_slice)
    }

    fn writes_mut(&mut self, group: &str, topic: &str, partition: Partition) -> Option<&mut Vec<Write>> {
        self.groups.get_mut(group)?.get_mut(topic)?.get_mut(&partition)
    }
}

fn newest(writes: &[Write]) -> Option<&Stored> {
    writes.last()?.offset.as_ref()
}
