//! Consumer group records in `__consumer_offsets` (KIP-848): types 3 to 8 and 16, as in Apache Kafka 4.3.
//!
//! A key is a two-byte type followed by the ids. A value is a two-byte version followed by the fields, or null for a
//! tombstone. Only values use the flexible encoding. Type 4 is only written as a tombstone, because KIP-1101 replaced
//! it with the metadata hash.

use super::member::{ClassicMetadata, Held, Member, MemberState, Partitions};
use kq_base::collections::CollectMap;
use kq_base::message;
use kq_base::types::{Epoch, Millis, Uuid};
use kq_base::wire::{Bytes, Message, Reader, Str, WireError, Writer};
use std::collections::BTreeSet;

message! {
    /// Type 3 key: group metadata.
    ConsumerGroupMetadataKey<'a>: key 3, versions 0..=0, flexible none;
    struct ConsumerGroupMetadataKey<'a> {
        group_id: Str<'a> [0..=0],
    }
}

message! {
    /// Type 3 value: the group epoch and metadata hash.
    ConsumerGroupMetadataValue: key 3, versions 0..=0, flexible 0;
    struct ConsumerGroupMetadataValue {
        epoch: i32 [0..],
        metadata_hash: i64 [0.., tag 0],
    }
}

message! {
    /// Type 4 key: subscribed topic metadata, written before Kafka 4.1.
    ConsumerGroupPartitionMetadataKey<'a>: key 4, versions 0..=0, flexible none;
    struct ConsumerGroupPartitionMetadataKey<'a> {
        group_id: Str<'a> [0..=0],
    }
}

message! {
    /// Type 5 key: member metadata.
    ConsumerGroupMemberMetadataKey<'a>: key 5, versions 0..=0, flexible none;
    struct ConsumerGroupMemberMetadataKey<'a> {
        group_id: Str<'a> [0..=0],
        member_id: Str<'a> [0..=0],
    }
}

message! {
    /// Type 5 value: a member's subscription and client details.
    ConsumerGroupMemberMetadataValue<'a>: key 5, versions 0..=0, flexible 0;
    struct ConsumerGroupMemberMetadataValue<'a> {
        instance_id: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        rack_id: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        client_id: Str<'a> [0..],
        client_host: Str<'a> [0..],
        subscribed_topic_names: Vec<Str<'a>> [0..],
        subscribed_topic_regex: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        rebalance_timeout_ms: i32 [0.., default -1],
        server_assignor: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        classic_member_metadata: Option<ClassicMemberMetadata<'a>> [
            0.., null 0.., tag 0, default Some(ClassicMemberMetadata::default())
        ],
    }
    /// Additional metadata of a classic protocol member.
    struct ClassicMemberMetadata<'a> {
        session_timeout_ms: i32 [0..],
        supported_protocols: Vec<ClassicProtocol<'a>> [0..],
    }
    /// An assignor that a classic protocol member supports.
    struct ClassicProtocol<'a> {
        name: Str<'a> [0..],
        metadata: Bytes<'a> [0..],
    }
}

message! {
    /// Type 6 key: target assignment metadata.
    ConsumerGroupTargetAssignmentMetadataKey<'a>: key 6, versions 0..=0, flexible none;
    struct ConsumerGroupTargetAssignmentMetadataKey<'a> {
        group_id: Str<'a> [0..=0],
    }
}

message! {
    /// Type 6 value: the epoch and timestamp of the target assignment.
    ConsumerGroupTargetAssignmentMetadataValue: key 6, versions 0..=0, flexible 0;
    struct ConsumerGroupTargetAssignmentMetadataValue {
        assignment_epoch: i32 [0..],
        assignment_timestamp: i64 [0.., tag 0],
    }
}

message! {
    /// Type 7 key: a member's target assignment.
    ConsumerGroupTargetAssignmentMemberKey<'a>: key 7, versions 0..=0, flexible none;
    struct ConsumerGroupTargetAssignmentMemberKey<'a> {
        group_id: Str<'a> [0..=0],
        member_id: Str<'a> [0..=0],
    }
}

message! {
    /// Type 7 value: a member's target assignment.
    ConsumerGroupTargetAssignmentMemberValue: key 7, versions 0..=0, flexible 0;
    struct ConsumerGroupTargetAssignmentMemberValue {
        topic_partitions: Vec<TopicPartition> [0..],
    }
    /// Partitions of one topic.
    struct TopicPartition {
        topic_id: Uuid [0..],
        partitions: Vec<i32> [0..],
    }
}

message! {
    /// Type 8 key: a member's current assignment.
    ConsumerGroupCurrentMemberAssignmentKey<'a>: key 8, versions 0..=0, flexible none;
    struct ConsumerGroupCurrentMemberAssignmentKey<'a> {
        group_id: Str<'a> [0..=0],
        member_id: Str<'a> [0..=0],
    }
}

message! {
    /// Type 8 value: a member's current assignment.
    ConsumerGroupCurrentMemberAssignmentValue: key 8, versions 0..=0, flexible 0;
    struct ConsumerGroupCurrentMemberAssignmentValue {
        member_epoch: i32 [0..],
        previous_member_epoch: i32 [0..],
        state: i8 [0..],
        assigned_partitions: Vec<TopicPartitions> [0..],
        partitions_pending_revocation: Vec<TopicPartitions> [0..],
    }
    /// Partitions of one topic with their assignment epochs.
    struct TopicPartitions {
        topic_id: Uuid [0..],
        partitions: Vec<i32> [0..],
        assignment_epochs: Option<Vec<i32>> [0.., null 0.., tag 0, default Some(Vec::new())],
    }
}

message! {
    /// Type 16 key: a subscribed regular expression.
    ConsumerGroupRegularExpressionKey<'a>: key 16, versions 0..=0, flexible none;
    struct ConsumerGroupRegularExpressionKey<'a> {
        group_id: Str<'a> [0..=0],
        regular_expression: Str<'a> [0..=0],
    }
}

message! {
    /// Type 16 value: the topics that match a regular expression.
    ConsumerGroupRegularExpressionValue<'a>: key 16, versions 0..=0, flexible 0;
    struct ConsumerGroupRegularExpressionValue<'a> {
        topics: Vec<Str<'a>> [0..],
        version: i64 [0..],
        timestamp: i64 [0..],
    }
}

/// The topics that match a regular expression at one metadata version.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Resolved {
    pub topics: BTreeSet<String>,
    /// The topic metadata version.
    pub version: i64,
    /// When the expression was resolved.
    pub timestamp: Millis,
}

/// A member's epoch and current assignment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Current {
    pub epoch: Epoch,
    pub previous_epoch: Epoch,
    pub state: MemberState,
    /// Partitions that the member may consume.
    pub assigned: Held,
    /// Partitions pending revocation.
    pub revoking: Held,
}

impl From<&Member> for Current {
    fn from(member: &Member) -> Current {
        Current {
            epoch: member.epoch,
            previous_epoch: member.previous_epoch,
            state: member.state,
            assigned: member.assigned.clone(),
            revoking: member.revoking.clone(),
        }
    }
}

/// A consumer group record. A `None` value is a tombstone.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Record {
    /// Type 3: the group epoch and metadata hash.
    Epoch(Option<(Epoch, i64)>),
    /// Type 4, from Kafka before 4.1: true if it has a value. The value is ignored and only tombstones are written.
    PartitionMetadata(bool),
    /// Type 5: member metadata. The epoch and assignment fields of the [`Member`] are ignored.
    Member(String, Option<Box<Member>>),
    /// Type 6: the epoch and timestamp of the target assignment.
    TargetEpoch(Option<(Epoch, Millis)>),
    /// Type 7: a member's target assignment.
    Target(String, Option<Partitions>),
    /// Type 8: a member's current assignment.
    Current(String, Option<Current>),
    /// Type 16: the topics that match a regular expression.
    Regex(String, Option<Resolved>),
}

impl Record {
    /// Whether the record creates the group if it does not exist.
    pub(crate) fn makes_group(&self) -> bool {
        match self {
            Record::Epoch(value) => value.is_some(),
            Record::PartitionMetadata(exists) => *exists,
            Record::Member(_, value) => value.is_some(),
            Record::TargetEpoch(value) => value.is_some(),
            Record::Target(_, value) => value.is_some(),
            Record::Current(_, value) => value.is_some(),
            Record::Regex(_, value) => value.is_some(),
        }
    }

    /// Whether the record deletes the group.
    pub(crate) fn ends_group(&self) -> bool {
        matches!(self, Record::Epoch(None))
    }

    /// Serializes the key and value.
    pub fn encode(&self, group_id: &str) -> (Vec<u8>, Option<Vec<u8>>) {
        let group_id = Str::Borrowed(group_id);
        match self {
            Record::Epoch(value) => (
                put(3, &ConsumerGroupMetadataKey { group_id }),
                value.map(|(epoch, metadata_hash)| put(0, &ConsumerGroupMetadataValue { epoch, metadata_hash })),
            ),
            Record::PartitionMetadata(_) => (put(4, &ConsumerGroupPartitionMetadataKey { group_id }), None),
            Record::Member(id, value) => (
                put(5, &ConsumerGroupMemberMetadataKey { group_id, member_id: id.into() }),
                value.as_deref().map(|member| put(0, &metadata(member))),
            ),
            Record::TargetEpoch(value) => (
                put(6, &ConsumerGroupTargetAssignmentMetadataKey { group_id }),
                value.map(|(assignment_epoch, assignment_timestamp)| {
                    put(0, &ConsumerGroupTargetAssignmentMetadataValue { assignment_epoch, assignment_timestamp })
                }),
            ),
            Record::Target(id, value) => (
                put(7, &ConsumerGroupTargetAssignmentMemberKey { group_id, member_id: id.into() }),
                value.as_ref().map(|partitions| put(0, &target(partitions))),
            ),
            Record::Current(id, value) => (
                put(8, &ConsumerGroupCurrentMemberAssignmentKey { group_id, member_id: id.into() }),
                value.as_ref().map(|current| put(0, &assignment(current))),
            ),
            Record::Regex(regex, value) => (
                put(16, &ConsumerGroupRegularExpressionKey { group_id, regular_expression: regex.into() }),
                value.as_ref().map(|resolved| {
                    let topics = resolved.topics.iter().map(Str::from).collect();
                    let version = resolved.version;
                    let timestamp = resolved.timestamp;
                    put(0, &ConsumerGroupRegularExpressionValue { topics, version, timestamp })
                }),
            ),
        }
    }
}

fn put<'m, M: Message<'m>>(head: i16, message: &M) -> Vec<u8> {
    let mut w = Writer::new();
    w.i16(head);
    message.write(&mut w, 0);
    w.into_bytes()
}

fn metadata(member: &Member) -> ConsumerGroupMemberMetadataValue<'_> {
    fn text(value: &Option<String>) -> Option<Str<'_>> {
        value.as_ref().map(Str::from)
    }
    ConsumerGroupMemberMetadataValue {
        instance_id: text(&member.instance_id),
        rack_id: text(&member.rack_id),
        client_id: (&member.client_id).into(),
        client_host: (&member.client_host).into(),
        subscribed_topic_names: member.topic_names.iter().map(Str::from).collect(),
        subscribed_topic_regex: Some((&member.topic_regex).into()),
        rebalance_timeout_ms: member.rebalance_timeout_ms,
        server_assignor: text(&member.assignor),
        classic_member_metadata: member.classic.as_ref().map(|classic| ClassicMemberMetadata {
            session_timeout_ms: classic.session_timeout_ms,
            supported_protocols: classic
                .protocols
                .iter()
                .map(|(name, metadata)| ClassicProtocol { name: name.into(), metadata: Bytes::Borrowed(metadata) })
                .collect(),
        }),
    }
}

fn target(partitions: &Partitions) -> ConsumerGroupTargetAssignmentMemberValue {
    let of = |(topic_id, partitions): (&Uuid, &BTreeSet<i32>)| TopicPartition {
        topic_id: *topic_id,
        partitions: partitions.iter().copied().collect(),
    };
    ConsumerGroupTargetAssignmentMemberValue { topic_partitions: partitions.iter().map(of).collect() }
}

fn assignment(current: &Current) -> ConsumerGroupCurrentMemberAssignmentValue {
    let list = |held: &Held| {
        held.iter()
            .map(|(topic_id, partitions)| TopicPartitions {
                topic_id: *topic_id,
                partitions: partitions.keys().copied().collect(),
                assignment_epochs: Some(partitions.values().copied().collect()),
            })
            .collect()
    };
    ConsumerGroupCurrentMemberAssignmentValue {
        member_epoch: current.epoch,
        previous_member_epoch: current.previous_epoch,
        state: current.state.code(),
        assigned_partitions: list(&current.assigned),
        partitions_pending_revocation: list(&current.revoking),
    }
}

/// Decodes a record of the types 3 to 8 or 16 along with its group id. Returns `None` for any other type.
///
/// # Errors
/// [`WireError`] if the record is malformed.
pub(crate) fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<(String, Record)>, WireError> {
    let mut r = Reader::new(key);
    let kind = r.i16()?;
    let key = &key[r.position()..];
    let (group, record) = match kind {
        3 => {
            let k = ConsumerGroupMetadataKey::read(key, 0)?;
            let value = get::<ConsumerGroupMetadataValue>(value)?;
            (k.group_id, Record::Epoch(value.map(|v| (v.epoch, v.metadata_hash))))
        }
        4 => {
            let k = ConsumerGroupPartitionMetadataKey::read(key, 0)?;
            (k.group_id, Record::PartitionMetadata(value.is_some()))
        }
        5 => {
            let k = ConsumerGroupMemberMetadataKey::read(key, 0)?;
            let value = get::<ConsumerGroupMemberMetadataValue<'_>>(value)?;
            let member = value.map(|v| Box::new(member_of(&k.member_id, v)));
            (k.group_id, Record::Member(k.member_id.into_owned(), member))
        }
        6 => {
            let k = ConsumerGroupTargetAssignmentMetadataKey::read(key, 0)?;
            let value = get::<ConsumerGroupTargetAssignmentMetadataValue>(value)?;
            (k.group_id, Record::TargetEpoch(value.map(|v| (v.assignment_epoch, v.assignment_timestamp))))
        }
        7 => {
            let k = ConsumerGroupTargetAssignmentMemberKey::read(key, 0)?;
            let value = get::<ConsumerGroupTargetAssignmentMemberValue>(value)?;
            let of = |t: TopicPartition| (t.topic_id, t.partitions.into_iter().collect());
            let target = value.map(|v| v.topic_partitions.into_iter().map(of).collect_map());
            (k.group_id, Record::Target(k.member_id.into_owned(), target))
        }
        8 => {
            let k = ConsumerGroupCurrentMemberAssignmentKey::read(key, 0)?;
            let value = get::<ConsumerGroupCurrentMemberAssignmentValue>(value)?;
            (k.group_id, Record::Current(k.member_id.into_owned(), value.map(current_of)))
        }
        16 => {
            let k = ConsumerGroupRegularExpressionKey::read(key, 0)?;
            let value = get::<ConsumerGroupRegularExpressionValue<'_>>(value)?;
            let resolved = value.map(|v| Resolved {
                topics: v.topics.into_iter().map(Str::into_owned).collect(),
                version: v.version,
                timestamp: v.timestamp,
            });
            (k.group_id, Record::Regex(k.regular_expression.into_owned(), resolved))
        }
        _ => return Ok(None),
    };
    Ok(Some((group.into_owned(), record)))
}

fn get<'a, M: Message<'a>>(value: Option<&'a [u8]>) -> Result<Option<M>, WireError> {
    let Some(bytes) = value else { return Ok(None) };
    let mut r = Reader::new(bytes);
    let version = r.i16()?;
    if !(M::VERSIONS.0..=M::VERSIONS.1).contains(&version) {
        return Err(WireError::BadLength(version.into()));
    }
    M::read(&bytes[r.position()..], version).map(Some)
}

fn member_of(id: &str, v: ConsumerGroupMemberMetadataValue<'_>) -> Member {
    let owned = |text: Option<Str<'_>>| text.map(Str::into_owned);
    Member {
        instance_id: owned(v.instance_id),
        rack_id: owned(v.rack_id),
        client_id: v.client_id.into_owned(),
        client_host: v.client_host.into_owned(),
        topic_names: v.subscribed_topic_names.into_iter().map(Str::into_owned).collect(),
        topic_regex: owned(v.subscribed_topic_regex).unwrap_or_default(),
        rebalance_timeout_ms: v.rebalance_timeout_ms,
        assignor: owned(v.server_assignor),
        // An omitted field decodes as empty metadata, but a classic protocol member always has a protocol.
        classic: v.classic_member_metadata.filter(|classic| !classic.supported_protocols.is_empty()).map(|classic| {
            ClassicMetadata {
                session_timeout_ms: classic.session_timeout_ms,
                protocols: classic
                    .supported_protocols
                    .into_iter()
                    .map(|protocol| (protocol.name.into_owned(), protocol.metadata.into_owned()))
                    .collect(),
            }
        }),
        ..Member::new(id)
    }
}

fn current_of(v: ConsumerGroupCurrentMemberAssignmentValue) -> Current {
    // Kafka before 4.2 wrote no assignment epochs. Use the member epoch for every partition in that case.
    let since = v.member_epoch.max(0);
    let held = |topics: Vec<TopicPartitions>| {
        let of = |t: TopicPartitions| {
            let epochs = t.assignment_epochs.filter(|epochs| epochs.len() == t.partitions.len());
            let epochs = epochs.unwrap_or_else(|| vec![since; t.partitions.len()]);
            (t.topic_id, t.partitions.into_iter().zip(epochs).collect_map())
        };
        topics.into_iter().map(of).collect_map()
    };
    Current {
        epoch: v.member_epoch,
        previous_epoch: v.previous_member_epoch,
        state: MemberState::from_code(v.state),
        assigned: held(v.assigned_partitions),
        revoking: held(v.partitions_pending_revocation),
    }
}
