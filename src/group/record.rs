//! The records of `__consumer_offsets`, in Apache Kafka's format. A key starts with a two-byte type and a value with a
//! two-byte version. A null value is a tombstone. Unknown types are skipped.

use super::{GroupId, consumer, share, streams};
use kq_base::message;
use kq_base::types::{Millis, Uuid};
use kq_base::wire::{Bytes, Message, Reader, Str, WireError, Writer};
use std::fmt;

message! {
    OffsetCommitKey<'a>: key 1, versions 0..=0, flexible none;
    struct OffsetCommitKey<'a> {
        group: Str<'a> [0..],
        topic: Str<'a> [0..],
        partition: i32 [0..],
    }
}

message! {
    OffsetCommitValue<'a>: key 1, versions 0..=4, flexible 4;
    struct OffsetCommitValue<'a> {
        offset: i64 [0..],
        leader_epoch: i32 [3.., default -1],
        metadata: Str<'a> [0..],
        commit_timestamp: i64 [0..],
        expire_timestamp: i64 [1..=1, default -1],
        topic_id: Uuid [4.., tag 0],
    }
}

message! {
    GroupMetadataKey<'a>: key 2, versions 0..=0, flexible none;
    struct GroupMetadataKey<'a> {
        group: Str<'a> [0..],
    }
}

message! {
    GroupMetadataValue<'a>: key 2, versions 0..=4, flexible 4;
    struct GroupMetadataValue<'a> {
        protocol_type: Str<'a> [0..],
        generation: i32 [0..],
        protocol: Option<Str<'a>> [0.., null 0..],
        leader: Option<Str<'a>> [0.., null 0..],
        current_state_timestamp: i64 [2.., default -1],
        members: Vec<MemberMetadata<'a>> [0..],
    }
    struct MemberMetadata<'a> {
        member_id: Str<'a> [0..],
        group_instance_id: Option<Str<'a>> [3.., null 3..],
        client_id: Str<'a> [0..],
        client_host: Str<'a> [0..],
        rebalance_timeout: i32 [1.., default -1],
        session_timeout: i32 [0..],
        subscription: Bytes<'a> [0..],
        assignment: Bytes<'a> [0..],
    }
}

/// The offset commit key type of older Kafka versions. Equivalent to type 1.
const LEGACY_OFFSET_COMMIT: i16 = 0;
/// The version in which group metadata is written: the latest that every Kafka version can read.
const GROUP_METADATA_VERSION: i16 = 3;

/// One record of a group of any type.
#[derive(Clone, Debug, PartialEq)]
pub enum GroupRecord<'a> {
    /// A committed offset, or its tombstone.
    Offset(OffsetCommitKey<'a>, Option<OffsetCommitValue<'a>>),
    /// A classic group's members and assignments, or its tombstone.
    Group(GroupMetadataKey<'a>, Option<GroupMetadataValue<'a>>),
    /// A consumer group record (KIP-848) and its group id.
    Consumer(GroupId, consumer::Record),
    Share(GroupId, share::Record),
    Streams(GroupId, streams::Record),
}

/// A record that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadRecord(String);

impl fmt::Display for BadRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<WireError> for BadRecord {
    fn from(e: WireError) -> Self {
        BadRecord(e.to_string())
    }
}

impl<'a> GroupRecord<'a> {
    /// Serializes the key and value.
    pub fn encode(&self) -> (Vec<u8>, Option<Vec<u8>>) {
        match self {
            GroupRecord::Offset(key, value) => {
                // Only old clients set a per-commit expiry time, and only version 1 can store it.
                let version = value.as_ref().map_or(0, |v| if v.expire_timestamp == -1 { 4 } else { 1 });
                (encode_key(key), value.as_ref().map(|value| encode_value(value, version)))
            }
            GroupRecord::Group(key, value) => {
                (encode_key(key), value.as_ref().map(|value| encode_value(value, GROUP_METADATA_VERSION)))
            }
            GroupRecord::Consumer(group, record) => record.encode(group),
            GroupRecord::Share(group, record) => record.encode(group),
            GroupRecord::Streams(group, record) => record.encode(group),
        }
    }

    /// Decodes a log record. Returns `None` for an unknown type.
    ///
    /// # Errors
    /// [`BadRecord`] if the record is malformed.
    pub fn decode(key: &'a [u8], value: Option<&'a [u8]>) -> Result<Option<GroupRecord<'a>>, BadRecord> {
        if let Some(record) = GroupRecord::decode_classic_or_consumer(key, value)? {
            return Ok(Some(record));
        }
        if let Some((group, record)) = streams::Record::decode(key, value)? {
            return Ok(Some(GroupRecord::Streams(group.into(), record)));
        }
        Ok(share::Record::decode(key, value)?.map(|(group, record)| GroupRecord::Share(group.into(), record)))
    }

    /// Decodes an offset, or a record of a classic or consumer group. Returns `None` for any other type.
    fn decode_classic_or_consumer(key: &'a [u8], value: Option<&'a [u8]>) -> Result<Option<Self>, BadRecord> {
        let mut reader = Reader::new(key);
        let kind = reader.i16()?;
        let body = &key[reader.position()..];
        Ok(Some(match kind {
            LEGACY_OFFSET_COMMIT | OffsetCommitKey::KEY => {
                GroupRecord::Offset(OffsetCommitKey::read(body, 0)?, value.map(decode_value).transpose()?)
            }
            GroupMetadataKey::KEY => {
                GroupRecord::Group(GroupMetadataKey::read(body, 0)?, value.map(decode_value).transpose()?)
            }
            _ => {
                let read = consumer::record::decode(key, value)?;
                return Ok(read.map(|(group, record)| GroupRecord::Consumer(group.into(), record)));
            }
        }))
    }
}

/// Serializes a key, prefixed with its type.
pub(crate) fn encode_key<'m, M: Message<'m>>(key: &M) -> Vec<u8> {
    let mut w = Writer::with_capacity(64);
    w.i16(M::KEY);
    key.write(&mut w, 0);
    w.into_bytes()
}

/// Serializes a value, prefixed with its version.
pub(crate) fn encode_value<'m, M: Message<'m>>(value: &M, version: i16) -> Vec<u8> {
    let mut w = Writer::with_capacity(64);
    w.i16(version);
    value.write(&mut w, version);
    w.into_bytes()
}

/// Decodes a value of any supported version.
///
/// # Errors
/// [`BadRecord`] if the version is unknown or the value is malformed.
pub(crate) fn decode_value<'m, M: Message<'m>>(bytes: &'m [u8]) -> Result<M, BadRecord> {
    let mut reader = Reader::new(bytes);
    let version = reader.i16()?;
    if !(M::VERSIONS.0..=M::VERSIONS.1).contains(&version) {
        return Err(BadRecord(format!(
            "{} has unsupported version {version}, possibly written by a newer broker",
            M::NAME
        )));
    }
    Ok(M::read(&bytes[reader.position()..], version)?)
}

/// The offset's expiry time, if the client set one.
pub(crate) fn expires_at(value: &OffsetCommitValue<'_>) -> Option<Millis> {
    (value.expire_timestamp != -1).then_some(value.expire_timestamp)
}
