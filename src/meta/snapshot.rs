//! Converts an image to the minimal records that rebuild it. These are the contents of a snapshot.

use super::controller::security::listener_protocol;
use super::image::{Image, PartitionImage};
use super::record::{BrokerEndpoint, BrokerFeature, PartitionRecord, RegisterBrokerRecord};
use super::{BrokerImage, MetadataRecord};
use kq_base::types::{Partition, TopicId};

impl BrokerImage {
    /// The record that restores this registration as it is.
    pub(super) fn record(&self) -> MetadataRecord {
        let endpoint = |(name, host, port): &(String, String, u16)| BrokerEndpoint {
            name: name.clone().into(),
            host: host.clone().into(),
            port: *port,
            security_protocol: listener_protocol(&self.features, name),
        };
        let feature = |(name, min, max): &(String, i16, i16)| BrokerFeature {
            name: name.clone().into(),
            min_supported_version: *min,
            max_supported_version: *max,
        };
        MetadataRecord::RegisterBroker(RegisterBrokerRecord {
            broker_id: self.id,
            incarnation_id: self.incarnation,
            broker_epoch: self.epoch,
            end_points: self.endpoints.iter().map(endpoint).collect(),
            rack: self.rack.clone().map(Into::into),
            fenced: self.fenced,
            in_controlled_shutdown: self.shutting_down,
            log_dirs: self.log_dirs.clone(),
            features: self.features.iter().map(feature).collect(),
            ..RegisterBrokerRecord::default()
        })
    }
}

impl Image {
    /// Records that rebuild this image when replayed into an empty one.
    pub fn snapshot(&self) -> Vec<MetadataRecord> {
        let mut records = Vec::new();
        // The highest broker epoch may belong to an unregistered broker, and must not be reused.
        if self.last_broker_epoch() > 0 {
            records.push(MetadataRecord::unregister(-1, self.last_broker_epoch()));
        }
        records.extend(self.feature_levels().map(|(name, level)| MetadataRecord::feature(name, level)));
        records.extend(self.brokers().map(BrokerImage::record));
        for topic in self.topics() {
            records.push(MetadataRecord::topic(&topic.name, topic.id));
            for (index, partition) in topic.partitions.iter().enumerate() {
                records.push(full_partition_record(topic.id, index as Partition, partition));
            }
        }
        records.extend(self.config_records());
        records.extend(self.security().changes().into_iter().map(MetadataRecord::Security));
        records.extend(self.tables().snapshot(|_| true));
        if self.next_producer_id() > 0 {
            records.push(MetadataRecord::producer_ids(-1, self.next_producer_id()));
        }
        records
    }

    pub(super) fn config_records(&self) -> impl Iterator<Item = MetadataRecord> {
        self.configs().flat_map(|(resource, name, overrides)| {
            overrides
                .iter()
                .map(move |(key, value)| MetadataRecord::config(resource, name, key.clone(), Some(value.clone())))
        })
    }
}

/// A record with the full state of a partition.
pub(super) fn full_partition_record(topic: TopicId, index: Partition, partition: &PartitionImage) -> MetadataRecord {
    let some = |list: &Vec<i32>| (!list.is_empty()).then(|| list.clone());
    MetadataRecord::Partition(PartitionRecord {
        partition_id: index,
        topic_id: topic,
        replicas: partition.replicas.clone(),
        isr: partition.isr.clone(),
        removing_replicas: partition.removing.clone(),
        adding_replicas: partition.adding.clone(),
        leader: partition.leader,
        leader_recovery_state: i8::from(partition.recovering),
        leader_epoch: partition.leader_epoch,
        partition_epoch: partition.partition_epoch,
        directories: partition.directories.clone(),
        eligible_leader_replicas: some(&partition.elr),
        last_known_elr: some(&partition.last_known_elr),
    })
}
