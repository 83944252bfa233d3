//! Share group records in `__consumer_offsets`: key types 10 to 15, as in Apache Kafka 4.3.

use crate::consumer::Partitions;
use crate::record::{BadRecord, decode_value, encode_key, encode_value};
use kq_base::collections::CollectMap;
use kq_base::message;
use kq_base::types::{Epoch, Millis, Offset, Partition, TopicId, Uuid};
use kq_base::wire::{Message, Reader, Str};
use std::collections::{BTreeMap, BTreeSet};

/// The only state of a member, because it never has to revoke partitions.
const MEMBER_STABLE: i8 = 0;

message! {
    ShareGroupMemberMetadataKey<'a>: key 10, versions 0..=0, flexible none;
    struct ShareGroupMemberMetadataKey<'a> {
        group_id: Str<'a> [0..=0],
        member_id: Str<'a> [0..=0],
    }
}

message! {
    ShareGroupMemberMetadataValue<'a>: key 10, versions 0..=0, flexible 0;
    struct ShareGroupMemberMetadataValue<'a> {
        rack_id: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        client_id: Str<'a> [0..],
        client_host: Str<'a> [0..],
        subscribed_topic_names: Vec<Str<'a>> [0..],
    }
}

message! {
    ShareGroupMetadataKey<'a>: key 11, versions 0..=0, flexible none;
    struct ShareGroupMetadataKey<'a> {
        group_id: Str<'a> [0..=0],
    }
}

message! {
    ShareGroupMetadataValue: key 11, versions 0..=0, flexible 0;
    struct ShareGroupMetadataValue {
        epoch: i32 [0..],
        metadata_hash: i64 [0..],
    }
}

message! {
    ShareGroupTargetAssignmentMetadataKey<'a>: key 12, versions 0..=0, flexible none;
    struct ShareGroupTargetAssignmentMetadataKey<'a> {
        group_id: Str<'a> [0..=0],
    }
}

message! {
    ShareGroupTargetAssignmentMetadataValue: key 12, versions 0..=0, flexible 0;
    struct ShareGroupTargetAssignmentMetadataValue {
        assignment_epoch: i32 [0..],
        assignment_timestamp: i64 [0.., tag 0],
    }
}

message! {
    ShareGroupTargetAssignmentMemberKey<'a>: key 13, versions 0..=0, flexible none;
    struct ShareGroupTargetAssignmentMemberKey<'a> {
        group_id: Str<'a> [0..=0],
        member_id: Str<'a> [0..=0],
    }
}

message! {
    ShareGroupTargetAssignmentMemberValue: key 13, versions 0..=0, flexible 0;
    struct ShareGroupTargetAssignmentMemberValue {
        topic_partitions: Vec<TopicPartitions> [0..],
    }
    struct TopicPartitions {
        topic_id: Uuid [0..],
        partitions: Vec<i32> [0..],
    }
}

message! {
    ShareGroupCurrentMemberAssignmentKey<'a>: key 14, versions 0..=0, flexible none;
    struct ShareGroupCurrentMemberAssignmentKey<'a> {
        group_id: Str<'a> [0..=0],
        member_id: Str<'a> [0..=0],
    }
}

message! {
    ShareGroupCurrentMemberAssignmentValue: key 14, versions 0..=0, flexible 0;
    struct ShareGroupCurrentMemberAssignmentValue {
        member_epoch: i32 [0..],
        previous_member_epoch: i32 [0..],
        state: i8 [0..],
        assigned_partitions: Vec<TopicPartitions> [0..],
    }
}

message! {
    ShareGroupStatePartitionMetadataKey<'a>: key 15, versions 0..=0, flexible none;
    struct ShareGroupStatePartitionMetadataKey<'a> {
        group_id: Str<'a> [0..=0],
    }
}

message! {
    ShareGroupStatePartitionMetadataValue<'a>: key 15, versions 0..=0, flexible 0;
    struct ShareGroupStatePartitionMetadataValue<'a> {
        initializing_topics: Vec<TopicPartitionsInfo<'a>> [0..],
        initialized_topics: Vec<TopicPartitionsInfo<'a>> [0..],
        deleting_topics: Vec<TopicInfo<'a>> [0..],
        /// kq only. The tag is far from those that Kafka may add.
        mirrored_offsets: Vec<MirroredOffset> [0.., tag 10000],
    }
    struct MirroredOffset {
        topic_id: Uuid [0..],
        partition: i32 [0..],
        start_offset: i64 [0..],
    }
    struct TopicPartitionsInfo<'a> {
        topic_id: Uuid [0..],
        topic_name: Str<'a> [0..],
        partitions: Vec<i32> [0..],
    }
    struct TopicInfo<'a> {
        topic_id: Uuid [0..],
        topic_name: Str<'a> [0..],
    }
}

/// A member's subscription and client details.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subscription {
    pub rack_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    pub topic_names: BTreeSet<String>,
}

/// A member's epoch and current assignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Current {
    pub epoch: Epoch,
    pub previous_epoch: Epoch,
    pub assigned: Partitions,
}

/// The share-partitions for which the share coordinator has, or may have, state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StatePartitions {
    pub initializing: Partitions,
    pub initialized: Partitions,
    pub deleting: BTreeSet<TopicId>,
    /// The start offsets that a mirror has last set. A group that is beyond one has advanced in this cluster.
    pub mirrored: BTreeMap<(TopicId, Partition), Offset>,
    /// The name of every topic in the other fields.
    pub names: BTreeMap<TopicId, String>,
}

/// A share group record. A `None` value is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// Type 10.
    Member(String, Option<Subscription>),
    /// Type 11: the group epoch and metadata hash. Its tombstone deletes the group.
    Epoch(Option<(Epoch, i64)>),
    /// Type 12: the epoch and timestamp of the target assignment.
    TargetEpoch(Option<(Epoch, Millis)>),
    /// Type 13: a member's target assignment.
    Target(String, Option<Partitions>),
    /// Type 14.
    Current(String, Option<Current>),
    /// Type 15.
    State(Option<StatePartitions>),
}

impl Record {
    /// Serializes the key and value.
    pub fn encode(&self, group: &str) -> (Vec<u8>, Option<Vec<u8>>) {
        let group_id = Str::Borrowed(group);
        match self {
            Record::Member(id, value) => (
                encode_key(&ShareGroupMemberMetadataKey { group_id, member_id: id.into() }),
                value.as_ref().map(encode_subscription),
            ),
            Record::Epoch(value) => (
                encode_key(&ShareGroupMetadataKey { group_id }),
                value.map(|(epoch, metadata_hash)| encode_value(&ShareGroupMetadataValue { epoch, metadata_hash }, 0)),
            ),
            Record::TargetEpoch(value) => (
                encode_key(&ShareGroupTargetAssignmentMetadataKey { group_id }),
                value.map(|(assignment_epoch, assignment_timestamp)| {
                    encode_value(&ShareGroupTargetAssignmentMetadataValue { assignment_epoch, assignment_timestamp }, 0)
                }),
            ),
            Record::Target(id, value) => (
                encode_key(&ShareGroupTargetAssignmentMemberKey { group_id, member_id: id.into() }),
                value.as_ref().map(|target| {
                    encode_value(&ShareGroupTargetAssignmentMemberValue { topic_partitions: to_list(target) }, 0)
                }),
            ),
            Record::Current(id, value) => (
                encode_key(&ShareGroupCurrentMemberAssignmentKey { group_id, member_id: id.into() }),
                value.as_ref().map(encode_current),
            ),
            Record::State(value) => {
                (encode_key(&ShareGroupStatePartitionMetadataKey { group_id }), value.as_ref().map(encode_state))
            }
        }
    }

    /// Decodes a record along with its group id. Returns `None` if it is not a share group record.
    ///
    /// # Errors
    /// [`BadRecord`] if the record is malformed.
    pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<(String, Record)>, BadRecord> {
        let mut reader = Reader::new(key);
        let kind = reader.i16()?;
        let key = &key[reader.position()..];
        let (group, record) = match kind {
            10 => {
                let key = ShareGroupMemberMetadataKey::read(key, 0)?;
                (key.group_id, Record::Member(key.member_id.into_owned(), value.map(decode_subscription).transpose()?))
            }
            11 => {
                let value: Option<ShareGroupMetadataValue> = value.map(decode_value).transpose()?;
                let record = Record::Epoch(value.map(|value| (value.epoch, value.metadata_hash)));
                (ShareGroupMetadataKey::read(key, 0)?.group_id, record)
            }
            12 => {
                let value: Option<ShareGroupTargetAssignmentMetadataValue> = value.map(decode_value).transpose()?;
                let record =
                    Record::TargetEpoch(value.map(|value| (value.assignment_epoch, value.assignment_timestamp)));
                (ShareGroupTargetAssignmentMetadataKey::read(key, 0)?.group_id, record)
            }
            13 => {
                let key = ShareGroupTargetAssignmentMemberKey::read(key, 0)?;
                let value: Option<ShareGroupTargetAssignmentMemberValue> = value.map(decode_value).transpose()?;
                let target = value.map(|value| from_list(value.topic_partitions));
                (key.group_id, Record::Target(key.member_id.into_owned(), target))
            }
            14 => {
                let key = ShareGroupCurrentMemberAssignmentKey::read(key, 0)?;
                (key.group_id, Record::Current(key.member_id.into_owned(), value.map(decode_current).transpose()?))
            }
            15 => {
                let key = ShareGroupStatePartitionMetadataKey::read(key, 0)?;
                (key.group_id, Record::State(value.map(decode_state).transpose()?))
            }
            _ => return Ok(None),
        };
        Ok(Some((group.into_owned(), record)))
    }

    pub(crate) fn is_tombstone(&self) -> bool {
        matches!(
            self,
            Record::Member(_, None)
                | Record::Epoch(None)
                | Record::TargetEpoch(None)
                | Record::Target(_, None)
                | Record::Current(_, None)
                | Record::State(None)
        )
    }
}

fn to_list(partitions: &Partitions) -> Vec<TopicPartitions> {
    let topics = partitions.iter();
    topics.map(|(id, set)| TopicPartitions { topic_id: *id, partitions: set.iter().copied().collect() }).collect()
}

fn from_list(topics: Vec<TopicPartitions>) -> Partitions {
    topics.into_iter().map(|topic| (topic.topic_id, topic.partitions.into_iter().collect())).collect_map()
}

fn encode_subscription(subscription: &Subscription) -> Vec<u8> {
    let value = ShareGroupMemberMetadataValue {
        rack_id: subscription.rack_id.as_ref().map(Str::from),
        client_id: Str::from(&subscription.client_id),
        client_host: Str::from(&subscription.client_host),
        subscribed_topic_names: subscription.topic_names.iter().map(Str::from).collect(),
    };
    encode_value(&value, 0)
}

fn decode_subscription(bytes: &[u8]) -> Result<Subscription, BadRecord> {
    let value: ShareGroupMemberMetadataValue<'_> = decode_value(bytes)?;
    Ok(Subscription {
        rack_id: value.rack_id.map(Str::into_owned),
        client_id: value.client_id.into_owned(),
        client_host: value.client_host.into_owned(),
        topic_names: value.subscribed_topic_names.into_iter().map(Str::into_owned).collect(),
    })
}

fn encode_current(current: &Current) -> Vec<u8> {
    let value = ShareGroupCurrentMemberAssignmentValue {
        member_epoch: current.epoch,
        previous_member_epoch: current.previous_epoch,
        state: MEMBER_STABLE,
        assigned_partitions: to_list(&current.assigned),
    };
    encode_value(&value, 0)
}

fn decode_current(bytes: &[u8]) -> Result<Current, BadRecord> {
    let value: ShareGroupCurrentMemberAssignmentValue = decode_value(bytes)?;
    let assigned = from_list(value.assigned_partitions);
    Ok(Current { epoch: value.member_epoch, previous_epoch: value.previous_member_epoch, assigned })
}

fn encode_state(state: &StatePartitions) -> Vec<u8> {
    let name = |id: TopicId| state.names.get(&id).map(Str::from).unwrap_or_default();
    let info = |topic: TopicPartitions| TopicPartitionsInfo {
        topic_id: topic.topic_id,
        topic_name: name(topic.topic_id),
        partitions: topic.partitions,
    };
    let value = ShareGroupStatePartitionMetadataValue {
        initializing_topics: to_list(&state.initializing).into_iter().map(info).collect(),
        initialized_topics: to_list(&state.initialized).into_iter().map(info).collect(),
        deleting_topics: state.deleting.iter().map(|id| TopicInfo { topic_id: *id, topic_name: name(*id) }).collect(),
        mirrored_offsets: state
            .mirrored
            .iter()
            .map(|(&(topic_id, partition), &start_offset)| MirroredOffset { topic_id, partition, start_offset })
            .collect(),
    };
    encode_value(&value, 0)
}

fn decode_state(bytes: &[u8]) -> Result<StatePartitions, BadRecord> {
    let value: ShareGroupStatePartitionMetadataValue<'_> = decode_value(bytes)?;
    let mut state = StatePartitions::default();
    for (topics, partitions) in
        [(value.initializing_topics, &mut state.initializing), (value.initialized_topics, &mut state.initialized)]
    {
        for topic in topics {
            partitions.insert(topic.topic_id, topic.partitions.into_iter().collect());
            state.names.insert(topic.topic_id, topic.topic_name.into_owned());
        }
    }
    state.mirrored.extend(value.mirrored_offsets.iter().map(|at| ((at.topic_id, at.partition), at.start_offset)));
    for topic in value.deleting_topics {
        state.deleting.insert(topic.topic_id);
        state.names.insert(topic.topic_id, topic.topic_name.into_owned());
    }
    Ok(state)
}
