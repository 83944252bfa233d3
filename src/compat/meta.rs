//! The released metadata record, which holds security and table records in their stored form, and the released
//! functions that take or return it.

use crate::meta::record::{
    BadRecord, BrokerRegistrationChangeRecord, ClearElrRecord, ConfigRecord, FeatureLevelRecord, PartitionChangeRecord,
    PartitionRecord, ProducerIdsRecord, RegisterBrokerRecord, RemoveTopicRecord, TopicRecord, UnregisterBrokerRecord,
};
use crate::meta::tables::TableRecord;
use crate::meta::{
    Controller, Image, MetadataRecord, Registration, Reply, ResourceType, SecurityChange, decode_records,
    encode_records,
};
use crate::types::{Millis, NodeId, Offset, Partition, ProducerId, TopicId, Uuid};

/// A committed batch: records to publish, and replies keyed by command token.
pub type Committed = (Vec<Record>, Vec<(u64, Reply)>);

/// One record of the metadata log.
#[derive(Clone, Debug, PartialEq)]
pub enum Record {
    /// A topic is created.
    Topic(TopicRecord<'static>),
    /// A partition is created.
    Partition(PartitionRecord),
    /// A config is set or deleted. With a negative resource type, it holds a [`SecurityChange`] or a table record.
    Config(ConfigRecord<'static>),
    /// A partition's leader, ISR or replicas change.
    PartitionChange(PartitionChangeRecord),
    /// A topic is deleted.
    RemoveTopic(RemoveTopicRecord),
    /// A feature level changes.
    FeatureLevel(FeatureLevelRecord<'static>),
    /// A block of producer ids is allocated.
    ProducerIds(ProducerIdsRecord),
    /// A broker registers.
    RegisterBroker(RegisterBrokerRecord<'static>),
    /// A broker is unregistered.
    UnregisterBroker(UnregisterBrokerRecord),
    /// A broker is fenced or unfenced, starts a controlled shutdown, or loses a log directory.
    BrokerChange(BrokerRegistrationChangeRecord),
    /// A topic's eligible leader replicas are cleared. The empty name means all topics.
    ClearElr(ClearElrRecord<'static>),
}

impl Record {
    /// Creates a topic.
    pub fn topic(name: &str, id: TopicId) -> Record {
        released(MetadataRecord::topic(name, id))
    }

    /// Creates a partition with all replicas in sync and the first one as the leader.
    pub fn partition(id: TopicId, partition: Partition, replicas: Vec<NodeId>) -> Record {
        released(MetadataRecord::partition(id, partition, replicas))
    }

    /// Creates a partition with the first ISR member as the leader.
    pub fn new_partition(
        id: TopicId,
        partition: Partition,
        replicas: Vec<NodeId>,
        isr: Vec<NodeId>,
        directories: Vec<Uuid>,
    ) -> Record {
        released(MetadataRecord::new_partition(id, partition, replicas, isr, directories))
    }

    /// Sets the leader and bumps the leader epoch.
    pub fn new_leader(id: TopicId, partition: Partition, leader: NodeId) -> Record {
        released(MetadataRecord::new_leader(id, partition, leader))
    }

    /// Deletes a topic.
    pub fn remove_topic(id: TopicId) -> Record {
        released(MetadataRecord::remove_topic(id))
    }

    /// Sets a config, or deletes it if `value` is `None`.
    pub fn config(resource: ResourceType, resource_name: &str, name: String, value: Option<String>) -> Record {
        released(MetadataRecord::config(resource, resource_name, name, value))
    }

    /// Sets a feature level.
    pub fn feature(name: &str, level: i16) -> Record {
        released(MetadataRecord::feature(name, level))
    }

    /// Marks the producer ids below `next` as allocated.
    pub fn producer_ids(broker: NodeId, next: ProducerId) -> Record {
        released(MetadataRecord::producer_ids(broker, next))
    }

    /// Registers a broker with the given epoch. It starts fenced.
    pub fn register(registration: &Registration, epoch: i64) -> Record {
        released(MetadataRecord::register(registration, epoch))
    }

    /// Unregisters a broker. If no broker has this epoch, the record only marks the epoch as used.
    pub fn unregister(broker: NodeId, epoch: i64) -> Record {
        released(MetadataRecord::unregister(broker, epoch))
    }

    /// Fences a broker.
    pub fn fence(broker: NodeId, epoch: i64) -> Record {
        released(MetadataRecord::fence(broker, epoch))
    }

    /// Unfences a broker.
    pub fn unfence(broker: NodeId, epoch: i64) -> Record {
        released(MetadataRecord::unfence(broker, epoch))
    }

    /// Starts a broker's controlled shutdown.
    pub fn shutting_down(broker: NodeId, epoch: i64) -> Record {
        released(MetadataRecord::shutting_down(broker, epoch))
    }

    /// Sets a broker's online log directories.
    pub fn log_dirs(broker: NodeId, epoch: i64, log_dirs: Vec<Uuid>) -> Record {
        released(MetadataRecord::log_dirs(broker, epoch, log_dirs))
    }

    /// Clears a topic's eligible leader replicas. The empty name means all topics.
    pub fn clear_elr(topic: &str) -> Record {
        released(MetadataRecord::clear_elr(topic))
    }
}

impl SecurityChange {
    /// The record that makes this change.
    pub fn record(&self) -> Record {
        Record::Config(self.encode())
    }
}

impl Image {
    /// Applies one record. Records for deleted topics are ignored.
    pub fn replay(&mut self, record: &Record) {
        self.apply(&typed(record));
    }

    /// Records that rebuild this image when replayed into an empty one.
    pub fn records(&self) -> Vec<Record> {
        self.snapshot().into_iter().map(released).collect()
    }
}

impl Controller {
    /// Returns the next batch to propose, unless one is in flight. A batch may hold only replies, in which case
    /// [`Controller::committed`] can be called immediately.
    pub fn take_batch(&mut self) -> Option<&[Record]> {
        self.released_batch = self.next_batch()?.iter().cloned().map(released).collect();
        Some(&self.released_batch)
    }

    /// Marks the batch in flight as committed. A broker that has replayed the log up to `end` has seen it.
    pub fn committed(&mut self, end: Offset) -> Option<Committed> {
        let (_, replies) = self.commit_batch(end)?;
        Some((std::mem::take(&mut self.released_batch), replies))
    }
}

/// Encodes records as one batch. The log assigns its base offset and leader epoch.
pub fn encode_batch(now: Millis, records: &[Record]) -> Vec<u8> {
    encode_records(now, &records.iter().map(verbatim).collect::<Vec<_>>())
}

/// Decodes all records from concatenated metadata batches.
///
/// # Errors
/// [`BadRecord`] if a batch is corrupt or this version does not support a record.
pub fn decode_log(content: &[u8]) -> Result<Vec<Record>, BadRecord> {
    Ok(decode_records(content)?.into_iter().map(released).collect())
}

fn released(record: MetadataRecord) -> Record {
    match record {
        MetadataRecord::Topic(r) => Record::Topic(r),
        MetadataRecord::Partition(r) => Record::Partition(r),
        MetadataRecord::Config(r) => Record::Config(r),
        MetadataRecord::PartitionChange(r) => Record::PartitionChange(r),
        MetadataRecord::RemoveTopic(r) => Record::RemoveTopic(r),
        MetadataRecord::FeatureLevel(r) => Record::FeatureLevel(r),
        MetadataRecord::ProducerIds(r) => Record::ProducerIds(r),
        MetadataRecord::RegisterBroker(r) => Record::RegisterBroker(r),
        MetadataRecord::UnregisterBroker(r) => Record::UnregisterBroker(r),
        MetadataRecord::BrokerChange(r) => Record::BrokerChange(r),
        MetadataRecord::ClearElr(r) => Record::ClearElr(r),
        MetadataRecord::Security(change) => Record::Config(change.encode()),
        MetadataRecord::Table(r) => Record::Config(r.encode()),
    }
}

/// A security or table record that cannot be decoded stays a config of an unknown type, which an image ignores.
fn typed(record: &Record) -> MetadataRecord {
    let decoded = match record {
        Record::Config(r) if r.resource_type < 0 => SecurityChange::decode(r)
            .map(MetadataRecord::Security)
            .or_else(|| TableRecord::decode(r).ok().map(MetadataRecord::Table)),
        Record::Config(r) => crate::meta::codec::advisory_record(r).map(MetadataRecord::Table),
        _ => None,
    };
    decoded.unwrap_or_else(|| verbatim(record))
}

/// Leaves security and table records in their stored form.
fn verbatim(record: &Record) -> MetadataRecord {
    match record.clone() {
        Record::Topic(r) => MetadataRecord::Topic(r),
        Record::Partition(r) => MetadataRecord::Partition(r),
        Record::Config(r) => MetadataRecord::Config(r),
        Record::PartitionChange(r) => MetadataRecord::PartitionChange(r),
        Record::RemoveTopic(r) => MetadataRecord::RemoveTopic(r),
        Record::FeatureLevel(r) => MetadataRecord::FeatureLevel(r),
        Record::ProducerIds(r) => MetadataRecord::ProducerIds(r),
        Record::RegisterBroker(r) => MetadataRecord::RegisterBroker(r),
        Record::UnregisterBroker(r) => MetadataRecord::UnregisterBroker(r),
        Record::BrokerChange(r) => MetadataRecord::BrokerChange(r),
        Record::ClearElr(r) => MetadataRecord::ClearElr(r),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::BrokerSettings;
    use crate::meta::Command;
    use crate::meta::codec::tests::{kafka_records, stored_records};
    use std::sync::Arc;

    #[test]
    fn every_kind_round_trips() {
        let all: Vec<Record> = kafka_records().into_iter().chain(stored_records()).map(released).collect();
        let bytes = encode_batch(1, &all);
        assert_eq!(decode_records(&bytes).unwrap(), all.iter().map(typed).collect::<Vec<_>>());
        assert_eq!(decode_log(&bytes).unwrap(), all);
    }

    #[test]
    fn an_image_returns_the_records_that_it_has_replayed() {
        let all: Vec<Record> = stored_records().into_iter().map(released).collect();
        let mut image = Image::default();
        all.iter().for_each(|record| image.replay(record));
        image.replay(&Record::Config(ConfigRecord { resource_type: -100, ..ConfigRecord::default() }));
        assert_eq!(image.records(), all);
    }

    #[test]
    fn a_controller_commits_the_batch_that_it_has_proposed() {
        let mut controller = Controller::new(1, Arc::new(BrokerSettings::default()), [1, 2]);
        controller.activate(0, Image::default(), 0);
        controller.submit(0, 7, Command::AllocateProducerIds { broker: 1, epoch: -1 });
        let proposed = controller.take_batch().unwrap().to_vec();
        assert_eq!(proposed.last(), Some(&Record::producer_ids(1, 1000)));
        assert!(controller.take_batch().is_none());
        let (records, replies) = controller.committed(1).unwrap();
        assert_eq!((records, replies[0].0), (proposed, 7));
    }
}
