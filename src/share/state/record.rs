//! The records of `__share_group_state`, in Apache Kafka's format. A key starts with a two-byte type and a value with a
//! two-byte version. A null value deletes the share-partition.

use crate::{RecordState, SharePartitionKey, ShareState};
use kq_base::message;
use kq_base::types::{Epoch, Millis, Offset, Uuid};
use kq_base::wire::{Message, Str, Writer};

message! {
    ShareSnapshotKey<'a>: key 0, versions 0..=0, flexible none;
    struct ShareSnapshotKey<'a> {
        group_id: Str<'a> [0..=0],
        topic_id: Uuid [0..=0],
        partition: i32 [0..=0],
    }
}

message! {
    ShareSnapshotValue: key 0, versions 0..=0, flexible 0;
    struct ShareSnapshotValue {
        snapshot_epoch: i32 [0..],
        state_epoch: i32 [0..],
        leader_epoch: i32 [0..],
        start_offset: i64 [0..],
        delivery_complete_count: i32 [0.., tag 0, default -1],
        create_timestamp: i64 [0..],
        write_timestamp: i64 [0..],
        state_batches: Vec<StateBatch> [0..],
    }
    struct StateBatch {
        first_offset: i64 [0..],
        last_offset: i64 [0..],
        delivery_state: i8 [0..],
        delivery_count: i16 [0..],
    }
}

/// [`ShareSnapshotValue`] with kq's own tagged field, which other readers skip.
mod extended {
    use super::StateBatch;

    kq_base::message! {
        SnapshotValue: key 0, versions 0..=0, flexible 0;
        struct SnapshotValue {
            snapshot_epoch: i32 [0..],
            state_epoch: i32 [0..],
            leader_epoch: i32 [0..],
            start_offset: i64 [0..],
            delivery_complete_count: i32 [0.., tag 0, default -1],
            create_timestamp: i64 [0..],
            write_timestamp: i64 [0..],
            state_batches: Vec<StateBatch> [0..],
            log_epochs: Vec<EpochStart> [0.., tag 16000],
        }
        struct EpochStart {
            epoch: i32 [0..],
            start_offset: i64 [0..],
        }
    }
}

message! {
    ShareUpdateKey<'a>: key 1, versions 0..=0, flexible none;
    struct ShareUpdateKey<'a> {
        group_id: Str<'a> [0..=0],
        topic_id: Uuid [0..=0],
        partition: i32 [0..=0],
    }
}

message! {
    ShareUpdateValue: key 1, versions 0..=0, flexible 0;
    struct ShareUpdateValue {
        snapshot_epoch: i32 [0..],
        leader_epoch: i32 [0..],
        start_offset: i64 [0..],
        delivery_complete_count: i32 [0.., tag 0, default -1],
        state_batches: Vec<StateBatch> [0..],
    }
}

/// The only version of keys and values.
const VERSION: i16 = 0;

/// The whole state of a share-partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// Counts the snapshots of the share-partition.
    pub epoch: i32,
    pub created_at: Millis,
    /// Later than `created_at` if the snapshot was rewritten only so that the log can be pruned.
    pub written_at: Millis,
    /// The latest epochs of the log that the state refers to, each with its first offset. No record in the state has an
    /// epoch above both the last of these and the leader epoch. Empty if an earlier release has left that unknown.
    pub log_epochs: Vec<(Epoch, Offset)>,
    pub state: ShareState,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    Snapshot(Snapshot),
    /// The state epoch of `change` is not stored.
    Update {
        snapshot_epoch: i32,
        change: ShareState,
    },
    Tombstone,
}

/// One record of the state log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub key: SharePartitionKey,
    pub value: Value,
}

impl Record {
    /// Serializes the key and value.
    pub fn encode(&self) -> (Vec<u8>, Option<Vec<u8>>) {
        let (key_type, value) = match &self.value {
            Value::Snapshot(Snapshot { epoch, created_at, written_at, log_epochs, state }) => {
                let value = extended::SnapshotValue {
                    log_epochs: log_epochs
                        .iter()
                        .map(|&(epoch, start_offset)| extended::EpochStart { epoch, start_offset })
                        .collect(),
                    snapshot_epoch: *epoch,
                    state_epoch: state.state_epoch,
                    leader_epoch: state.leader_epoch,
                    start_offset: state.start_offset,
                    delivery_complete_count: state.delivery_complete_count,
                    create_timestamp: *created_at,
                    write_timestamp: *written_at,
                    state_batches: encode_batches(&state.batches),
                };
                (ShareSnapshotKey::KEY, Some(with_prefix(VERSION, &value)))
            }
            Value::Update { snapshot_epoch, change } => {
                let value = ShareUpdateValue {
                    snapshot_epoch: *snapshot_epoch,
                    leader_epoch: change.leader_epoch,
                    start_offset: change.start_offset,
                    delivery_complete_count: change.delivery_complete_count,
                    state_batches: encode_batches(&change.batches),
                };
                (ShareUpdateKey::KEY, Some(with_prefix(VERSION, &value)))
            }
            Value::Tombstone => (ShareSnapshotKey::KEY, None),
        };
        // The two key types have the same fields.
        let SharePartitionKey { ref group, topic_id, partition } = self.key;
        (with_prefix(key_type, &ShareSnapshotKey { group_id: Str::Borrowed(&**group), topic_id, partition }), value)
    }

    /// Decodes a log record. Returns `None` for an unknown key type.
    ///
    /// # Errors
    /// The reason, if the record is malformed or its value has an unknown version.
    pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Record>, &'static str> {
        const BAD_KEY: &str = "malformed share group state key";
        let (key_type, body) = split_prefix(key).ok_or(BAD_KEY)?;
        if key_type != ShareSnapshotKey::KEY && key_type != ShareUpdateKey::KEY {
            return Ok(None);
        }
        let key = ShareSnapshotKey::read(body, VERSION).map_err(|_| BAD_KEY)?;
        let key =
            SharePartitionKey { group: (&*key.group_id).into(), topic_id: key.topic_id, partition: key.partition };
        let value = value.map_or(Ok(Value::Tombstone), |value| decode_value(key_type, value))?;
        Ok(Some(Record { key, value }))
    }
}

fn decode_value(key_type: i16, value: &[u8]) -> Result<Value, &'static str> {
    const BAD_VALUE: &str = "malformed share group state value";
    let (version, body) = split_prefix(value).ok_or(BAD_VALUE)?;
    if version != VERSION {
        return Err("unsupported share group state version, possibly written by a newer broker");
    }
    if key_type == ShareUpdateKey::KEY {
        let value = ShareUpdateValue::read(body, version).map_err(|_| BAD_VALUE)?;
        let change = ShareState {
            state_epoch: 0,
            leader_epoch: value.leader_epoch,
            start_offset: value.start_offset,
            delivery_complete_count: value.delivery_complete_count,
            batches: decode_batches(&value.state_batches).ok_or(BAD_VALUE)?,
        };
        return Ok(Value::Update { snapshot_epoch: value.snapshot_epoch, change });
    }
    let value = extended::SnapshotValue::read(body, version).map_err(|_| BAD_VALUE)?;
    let state = ShareState {
        state_epoch: value.state_epoch,
        leader_epoch: value.leader_epoch,
        start_offset: value.start_offset,
        delivery_complete_count: value.delivery_complete_count,
        batches: decode_batches(&value.state_batches).ok_or(BAD_VALUE)?,
    };
    let created_at = value.create_timestamp;
    let written_at = value.write_timestamp;
    Ok(Value::Snapshot(Snapshot {
        epoch: value.snapshot_epoch,
        created_at,
        written_at,
        log_epochs: value.log_epochs.iter().map(|start| (start.epoch, start.start_offset)).collect(),
        state,
    }))
}

fn encode_batches(batches: &[crate::StateBatch]) -> Vec<StateBatch> {
    let encode = |&crate::StateBatch { first_offset, last_offset, state, delivery_count }: &crate::StateBatch| {
        StateBatch { first_offset, last_offset, delivery_state: state as i8, delivery_count }
    };
    batches.iter().map(encode).collect()
}

/// `None` if a delivery state is unknown.
fn decode_batches(batches: &[StateBatch]) -> Option<Vec<crate::StateBatch>> {
    let decode = |&StateBatch { first_offset, last_offset, delivery_state, delivery_count }: &StateBatch| {
        let state = RecordState::from_code(delivery_state)?;
        Some(crate::StateBatch { first_offset, last_offset, state, delivery_count })
    };
    batches.iter().map(decode).collect()
}

fn with_prefix<'a>(prefix: i16, body: &impl Message<'a>) -> Vec<u8> {
    let mut writer = Writer::with_capacity(64);
    writer.i16(prefix);
    body.write(&mut writer, VERSION);
    writer.into_bytes()
}

/// Splits a key into its type and body, or a value into its version and body.
fn split_prefix(bytes: &[u8]) -> Option<(i16, &[u8])> {
    bytes.split_first_chunk().map(|(prefix, body)| (i16::from_be_bytes(*prefix), body))
}
