//! The schemas of metadata log records, in Apache Kafka's format (KIP-631).
//!
//! A record's `key` is its type on disk. The body is preceded by the frame version, the type and the record version,
//! each an unsigned varint.

use kq_base::message;
use kq_base::record::RecordError;
use kq_base::types::Uuid;
use kq_base::wire::Str;
use std::fmt;

/// The type of kq's own record for ACLs, quotas and SCRAM credentials. Its fields are those of a [`ConfigRecord`].
pub const SECURITY_RECORD: i16 = 16_000;
/// The type of kq's own record for mirrors and tiered storage. Its fields are those of a [`ConfigRecord`].
pub const TABLE_RECORD: i16 = 16_001;

message! {
    RegisterBrokerRecord<'a>: key 0, versions 0..=4, flexible 0;
    struct RegisterBrokerRecord<'a> {
        broker_id: i32 [0..],
        is_migrating_zk_broker: bool [2..],
        incarnation_id: Uuid [0..],
        broker_epoch: i64 [0..],
        end_points: Vec<BrokerEndpoint<'a>> [0..],
        features: Vec<BrokerFeature<'a>> [0..],
        rack: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        fenced: bool [0.., default true],
        in_controlled_shutdown: bool [1..],
        log_dirs: Vec<Uuid> [3.., tag 0],
        cordoned_log_dirs: Option<Vec<Uuid>> [4.., null 4.., tag 1],
    }
    struct BrokerEndpoint<'a> {
        name: Str<'a> [0..],
        host: Str<'a> [0..],
        port: u16 [0..],
        security_protocol: i16 [0..],
    }
    struct BrokerFeature<'a> {
        name: Str<'a> [0..],
        min_supported_version: i16 [0..],
        max_supported_version: i16 [0..],
    }
}

message! {
    UnregisterBrokerRecord: key 1, versions 0..=0, flexible 0;
    struct UnregisterBrokerRecord {
        broker_id: i32 [0..],
        broker_epoch: i64 [0..],
    }
}

message! {
    TopicRecord<'a>: key 2, versions 0..=0, flexible 0;
    struct TopicRecord<'a> {
        name: Str<'a> [0..],
        topic_id: Uuid [0..],
    }
}

message! {
    PartitionRecord: key 3, versions 0..=2, flexible 0;
    struct PartitionRecord {
        partition_id: i32 [0.., default -1],
        topic_id: Uuid [0..],
        replicas: Vec<i32> [0..],
        isr: Vec<i32> [0..],
        removing_replicas: Vec<i32> [0..],
        adding_replicas: Vec<i32> [0..],
        leader: i32 [0.., default -1],
        leader_recovery_state: i8 [0.., tag 0],
        leader_epoch: i32 [0.., default -1],
        partition_epoch: i32 [0.., default -1],
        directories: Vec<Uuid> [1..],
        eligible_leader_replicas: Option<Vec<i32>> [2.., null 2.., tag 1],
        last_known_elr: Option<Vec<i32>> [2.., null 2.., tag 2],
    }
}

message! {
    ConfigRecord<'a>: key 4, versions 0..=0, flexible 0;
    struct ConfigRecord<'a> {
        resource_type: i8 [0..],
        resource_name: Str<'a> [0..],
        name: Str<'a> [0..],
        value: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
    }
}

message! {
    PartitionChangeRecord: key 5, versions 0..=2, flexible 0;
    struct PartitionChangeRecord {
        partition_id: i32 [0.., default -1],
        topic_id: Uuid [0..],
        isr: Option<Vec<i32>> [0.., null 0.., tag 0],
        leader: i32 [0.., tag 1, default -2],
        replicas: Option<Vec<i32>> [0.., null 0.., tag 2],
        removing_replicas: Option<Vec<i32>> [0.., null 0.., tag 3],
        adding_replicas: Option<Vec<i32>> [0.., null 0.., tag 4],
        leader_recovery_state: i8 [0.., tag 5, default -1],
        directories: Option<Vec<Uuid>> [1.., null 1.., tag 8],
        eligible_leader_replicas: Option<Vec<i32>> [2.., null 2.., tag 6],
        last_known_elr: Option<Vec<i32>> [2.., null 2.., tag 7],
    }
}

message! {
    RemoveTopicRecord: key 9, versions 0..=0, flexible 0;
    struct RemoveTopicRecord {
        topic_id: Uuid [0..],
    }
}

message! {
    FeatureLevelRecord<'a>: key 12, versions 0..=0, flexible 0;
    struct FeatureLevelRecord<'a> {
        name: Str<'a> [0..],
        feature_level: i16 [0..],
    }
}

message! {
    ProducerIdsRecord: key 15, versions 0..=0, flexible 0;
    struct ProducerIdsRecord {
        broker_id: i32 [0..],
        broker_epoch: i64 [0.., default -1],
        next_producer_id: i64 [0..],
    }
}

message! {
    BrokerRegistrationChangeRecord: key 17, versions 0..=3, flexible 0;
    struct BrokerRegistrationChangeRecord {
        broker_id: i32 [0..],
        broker_epoch: i64 [0..],
        fenced: i8 [0.., tag 0],
        in_controlled_shutdown: i8 [1.., tag 1],
        log_dirs: Vec<Uuid> [2.., tag 2],
        cordoned_log_dirs: Option<Vec<Uuid>> [3.., null 3.., tag 3],
    }
}

message! {
    ClearElrRecord<'a>: key 28, versions 0..=0, flexible 0;
    struct ClearElrRecord<'a> {
        topic_name: Str<'a> [0..],
    }
}

/// Why the metadata log cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadRecord(String);

impl BadRecord {
    pub(super) fn new(reason: impl Into<String>) -> Self {
        BadRecord(reason.into())
    }
}

impl fmt::Display for BadRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<RecordError> for BadRecord {
    fn from(e: RecordError) -> Self {
        BadRecord(e.to_string())
    }
}
