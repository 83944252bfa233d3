//! The embedded consumer protocol of classic groups: subscriptions and assignments.
//!
//! JoinGroup and SyncGroup carry them as opaque bytes: a two-byte version followed by the message. As in Kafka, a
//! version newer than [`VERSION`] is read as `VERSION` and trailing bytes are ignored, because newer versions only
//! append fields.

use super::{Bytes, Message, Reader, Str, WireError, Writer};
use crate::message;

/// The protocol type of groups that use this protocol.
pub const PROTOCOL_TYPE: &str = "consumer";

/// The highest fully supported version.
pub const VERSION: i16 = 3;

message! {
    /// A member's subscription. v1 adds owned partitions (KIP-429), v2 the generation in which they were assigned
    /// (KIP-792), and v3 the rack (KIP-881). The key is a placeholder.
    ConsumerProtocolSubscription<'a>: key 0, versions 0..=3, flexible none;
    struct ConsumerProtocolSubscription<'a> {
        topics: Vec<Str<'a>> [0..],
        user_data: Option<Bytes<'a>> [0.., null 0..],
        owned_partitions: Vec<OwnedPartitions<'a>> [1..],
        generation_id: i32 [2.., default -1],
        rack_id: Option<Str<'a>> [3.., null 3..],
    }
    struct OwnedPartitions<'a> {
        topic: Str<'a> [1..],
        partitions: Vec<i32> [1..],
    }
}

message! {
    /// The partitions assigned to a member. The key is a placeholder.
    ConsumerProtocolAssignment<'a>: key 1, versions 0..=3, flexible none;
    struct ConsumerProtocolAssignment<'a> {
        assigned_partitions: Vec<AssignedPartitions<'a>> [0..],
        user_data: Option<Bytes<'a>> [0.., null 0..],
    }
    struct AssignedPartitions<'a> {
        topic: Str<'a> [0..],
        partitions: Vec<i32> [0..],
    }
}

/// Decodes a version-prefixed message and returns it with the declared version.
fn read<'a, M: Message<'a>>(bytes: &'a [u8]) -> Result<(i16, M), WireError> {
    let mut reader = Reader::new(bytes);
    let version = reader.i16()?;
    if version < 0 {
        return Err(WireError::BadVersion(version));
    }
    let message = M::decode(&mut reader, M::cx(version.min(VERSION)))?;
    Ok((version, message))
}

fn write<'a, M: Message<'a>>(message: &M, version: i16) -> Vec<u8> {
    let mut writer = Writer::new();
    writer.i16(version);
    message.write(&mut writer, version);
    writer.into_bytes()
}

impl<'a> ConsumerProtocolSubscription<'a> {
    /// Decodes JoinGroup member metadata and returns it with the declared version.
    ///
    /// # Errors
    /// [`WireError`] if the bytes are malformed, [`WireError::BadVersion`] if the version is negative.
    pub fn from_bytes(bytes: &'a [u8]) -> Result<(i16, Self), WireError> {
        read(bytes)
    }

    /// Encodes JoinGroup member metadata. `version` must be between 0 and [`VERSION`].
    pub fn to_bytes(&self, version: i16) -> Vec<u8> {
        write(self, version)
    }
}

impl<'a> ConsumerProtocolAssignment<'a> {
    /// Decodes a SyncGroup assignment and returns it with the declared version. Empty input, which a member without
    /// partitions may receive, is an empty assignment.
    ///
    /// # Errors
    /// [`WireError`] if the bytes are malformed, [`WireError::BadVersion`] if the version is negative.
    pub fn from_bytes(bytes: &'a [u8]) -> Result<(i16, Self), WireError> {
        if bytes.is_empty() {
            return Ok((0, Self::default()));
        }
        read(bytes)
    }

    /// Encodes a SyncGroup assignment. `version` must be between 0 and [`VERSION`].
    pub fn to_bytes(&self, version: i16) -> Vec<u8> {
        write(self, version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn subscription() -> ConsumerProtocolSubscription<'static> {
        ConsumerProtocolSubscription {
            topics: vec!["a".into(), "b".into()],
            user_data: Some(vec![1, 2].into()),
            owned_partitions: vec![OwnedPartitions { topic: "a".into(), partitions: vec![0, 7] }],
            generation_id: 5,
            rack_id: Some("r1".into()),
        }
    }

    #[test]
    fn a_subscription_round_trips_in_every_version() {
        for version in 0..=VERSION {
            let bytes = subscription().to_bytes(version);
            let (read_version, read) = ConsumerProtocolSubscription::from_bytes(&bytes).unwrap();
            assert_eq!(read_version, version);
            assert_eq!(read.topics, subscription().topics);
            assert_eq!(read.owned_partitions.is_empty(), version < 1);
            assert_eq!(read.generation_id, if version < 2 { -1 } else { 5 });
            assert_eq!(read.rack_id.is_some(), version >= 3);
            assert_eq!(read.to_bytes(version), bytes);
        }
    }

    #[test]
    fn a_newer_version_is_read_as_the_latest_supported_one() {
        let mut bytes = subscription().to_bytes(VERSION);
        bytes[..2].copy_from_slice(&9i16.to_be_bytes());
        bytes.extend_from_slice(b"fields of the future");
        let (version, read) = ConsumerProtocolSubscription::from_bytes(&bytes).unwrap();
        assert_eq!((version, read), (9, subscription()));
    }

    #[test]
    fn an_assignment_round_trips_and_a_missing_one_is_empty() {
        let assignment = ConsumerProtocolAssignment {
            assigned_partitions: vec![AssignedPartitions { topic: "a".into(), partitions: vec![1] }],
            user_data: None,
        };
        let bytes = assignment.to_bytes(1);
        assert_eq!(ConsumerProtocolAssignment::from_bytes(&bytes), Ok((1, assignment)));
        assert_eq!(ConsumerProtocolAssignment::from_bytes(&[]), Ok((0, ConsumerProtocolAssignment::default())));
    }

    #[test]
    fn hostile_bytes_are_errors() {
        let read = |bytes: &[u8]| ConsumerProtocolSubscription::from_bytes(bytes).map(|_| ());
        assert_eq!(read(&[]), Err(WireError::Truncated { need: 2, have: 0 }));
        assert_eq!(read(&[0xff, 0xff, 0, 0, 0, 0]), Err(WireError::BadVersion(-1)));
        assert_eq!(read(&[0, 0, 0x7f, 0xff, 0xff, 0xff]), Err(WireError::Truncated { need: 0x7fff_ffff, have: 0 }));
        assert_eq!(read(&[0, 0, 0xff, 0xff, 0xff, 0xff]), Err(WireError::UnexpectedNull("array")));
        let whole = subscription().to_bytes(VERSION);
        for end in 0..whole.len() {
            assert!(read(&whole[..end]).is_err(), "cut at {end}");
        }
    }
}
