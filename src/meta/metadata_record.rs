//! The record that the controller produces and the image applies.

use super::record::{
    BrokerEndpoint, BrokerFeature, BrokerRegistrationChangeRecord, ClearElrRecord, ConfigRecord, FeatureLevelRecord,
    PartitionChangeRecord, PartitionRecord, ProducerIdsRecord, RegisterBrokerRecord, RemoveTopicRecord, TopicRecord,
    UnregisterBrokerRecord,
};
use super::tables::TableRecord;
use super::{LEADER_UNCHANGED, NO_LEADER, Registration, ResourceType, SecurityChange, directory};
use kq_base::types::{NodeId, Partition, ProducerId, TopicId, Uuid};

/// One record of the metadata log.
#[allow(private_interfaces, reason = "only the core reads and writes tables")]
#[derive(Clone, Debug, PartialEq)]
pub enum MetadataRecord {
    /// A topic is created.
    Topic(TopicRecord<'static>),
    /// A partition is created.
    Partition(PartitionRecord),
    /// A config is set or deleted.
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
    /// An ACL, a quota or a SCRAM credential changes, or an initial user is created.
    Security(SecurityChange),
    /// A field of a mirror, a backup or a delegation token changes.
    Table(TableRecord),
}

impl MetadataRecord {
    /// Creates a topic.
    pub fn topic(name: &str, id: TopicId) -> MetadataRecord {
        MetadataRecord::Topic(TopicRecord { name: name.to_owned().into(), topic_id: id })
    }

    /// Creates a partition with all replicas in sync and the first one as the leader.
    pub fn partition(id: TopicId, partition: Partition, replicas: Vec<NodeId>) -> MetadataRecord {
        let isr = replicas.clone();
        let directories = vec![directory::UNASSIGNED; replicas.len()];
        MetadataRecord::new_partition(id, partition, replicas, isr, directories)
    }

    /// Creates a partition with the first ISR member as the leader.
    pub fn new_partition(
        id: TopicId,
        partition: Partition,
        replicas: Vec<NodeId>,
        isr: Vec<NodeId>,
        directories: Vec<Uuid>,
    ) -> MetadataRecord {
        MetadataRecord::Partition(PartitionRecord {
            partition_id: partition,
            topic_id: id,
            leader: isr.first().copied().unwrap_or(NO_LEADER),
            isr,
            leader_epoch: 0,
            partition_epoch: 0,
            directories,
            replicas,
            ..PartitionRecord::default()
        })
    }

    /// Sets the leader and bumps the leader epoch.
    pub(crate) fn new_leader(id: TopicId, partition: Partition, leader: NodeId) -> MetadataRecord {
        assert!(leader != LEADER_UNCHANGED, "a new leader cannot be LEADER_UNCHANGED");
        MetadataRecord::PartitionChange(PartitionChangeRecord {
            partition_id: partition,
            topic_id: id,
            leader,
            ..PartitionChangeRecord::default()
        })
    }

    /// Deletes a topic.
    pub fn remove_topic(id: TopicId) -> MetadataRecord {
        MetadataRecord::RemoveTopic(RemoveTopicRecord { topic_id: id })
    }

    /// Sets a config, or deletes it if `value` is `None`.
    pub fn config(resource: ResourceType, resource_name: &str, name: String, value: Option<String>) -> MetadataRecord {
        MetadataRecord::Config(ConfigRecord {
            resource_type: resource.code(),
            resource_name: resource_name.to_owned().into(),
            name: name.into(),
            value: value.map(Into::into),
        })
    }

    /// Sets a feature level.
    pub fn feature(name: &str, level: i16) -> MetadataRecord {
        MetadataRecord::FeatureLevel(FeatureLevelRecord { name: name.to_owned().into(), feature_level: level })
    }

    /// Marks the producer ids below `next` as allocated.
    pub fn producer_ids(broker: NodeId, next: ProducerId) -> MetadataRecord {
        MetadataRecord::ProducerIds(ProducerIdsRecord { broker_id: broker, broker_epoch: -1, next_producer_id: next })
    }

    /// Registers a broker with the given epoch. It starts fenced.
    pub fn register(registration: &Registration, epoch: i64) -> MetadataRecord {
        let endpoint = |(name, host, port): &(String, String, u16)| BrokerEndpoint {
            name: name.clone().into(),
            host: host.clone().into(),
            port: *port,
            security_protocol: registration.security_protocol(name),
        };
        let feature = |(name, min, max): &(String, i16, i16)| BrokerFeature {
            name: name.clone().into(),
            min_supported_version: *min,
            max_supported_version: *max,
        };
        MetadataRecord::RegisterBroker(RegisterBrokerRecord {
            broker_id: registration.id,
            incarnation_id: registration.incarnation,
            broker_epoch: epoch,
            end_points: registration.endpoints.iter().map(endpoint).collect(),
            features: registration.features.iter().map(feature).collect(),
            rack: registration.rack.clone().map(Into::into),
            fenced: true,
            log_dirs: registration.log_dirs.clone(),
            ..RegisterBrokerRecord::default()
        })
    }

    /// Unregisters a broker. If no broker has this epoch, the record only marks the epoch as used.
    pub fn unregister(broker: NodeId, epoch: i64) -> MetadataRecord {
        MetadataRecord::UnregisterBroker(UnregisterBrokerRecord { broker_id: broker, broker_epoch: epoch })
    }

    /// `fenced` is 1 to fence, -1 to unfence and 0 for no change. `stops` is 1 to start a controlled shutdown.
    fn broker_change(broker: NodeId, epoch: i64, fenced: i8, stops: i8) -> MetadataRecord {
        MetadataRecord::BrokerChange(BrokerRegistrationChangeRecord {
            broker_id: broker,
            broker_epoch: epoch,
            fenced,
            in_controlled_shutdown: stops,
            ..BrokerRegistrationChangeRecord::default()
        })
    }

    /// Fences a broker.
    pub fn fence(broker: NodeId, epoch: i64) -> MetadataRecord {
        MetadataRecord::broker_change(broker, epoch, 1, 0)
    }

    /// Unfences a broker.
    pub fn unfence(broker: NodeId, epoch: i64) -> MetadataRecord {
        MetadataRecord::broker_change(broker, epoch, -1, 0)
    }

    /// Starts a broker's controlled shutdown.
    pub fn shutting_down(broker: NodeId, epoch: i64) -> MetadataRecord {
        MetadataRecord::broker_change(broker, epoch, 0, 1)
    }

    /// Sets a broker's online log directories.
    pub fn log_dirs(broker: NodeId, epoch: i64, log_dirs: Vec<Uuid>) -> MetadataRecord {
        MetadataRecord::BrokerChange(BrokerRegistrationChangeRecord {
            broker_id: broker,
            broker_epoch: epoch,
            log_dirs,
            ..BrokerRegistrationChangeRecord::default()
        })
    }

    /// Clears a topic's eligible leader replicas. The empty name means all topics.
    pub(crate) fn clear_elr(topic: &str) -> MetadataRecord {
        MetadataRecord::ClearElr(ClearElrRecord { topic_name: topic.to_owned().into() })
    }
}
