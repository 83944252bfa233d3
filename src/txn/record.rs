//! The records of `__transaction_state`, in Apache Kafka's format. A key starts with a two-byte type and a value with a
//! two-byte version. Each value holds the whole state of its transactional id, and a null value deletes the id.

use super::TopicPartition;
use kq_base::message;
use kq_base::record::RecordError;
use kq_base::types::{Millis, Partition, ProducerId};
use kq_base::wire::{Message, Reader, Str, Writer};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

message! {
    TransactionLogKey<'a>: key 0, versions 0..=0, flexible none;
    struct TransactionLogKey<'a> {
        transactional_id: Str<'a> [0..=0],
    }
}

message! {
    TransactionLogValue<'a>: key 0, versions 0..=1, flexible 1;
    struct TransactionLogValue<'a> {
        producer_id: i64 [0..],
        previous_producer_id: i64 [1.., tag 0, default -1],
        next_producer_id: i64 [1.., tag 1, default -1],
        producer_epoch: i16 [0..],
        next_producer_epoch: i16 [1.., tag 3, default -1],
        transaction_timeout_ms: i32 [0..],
        transaction_status: i8 [0..],
        transaction_partitions: Option<Vec<PartitionsSchema<'a>>> [0.., null 0.., default Some(Vec::new())],
        transaction_last_update_timestamp_ms: i64 [0..],
        transaction_start_timestamp_ms: i64 [0..],
        client_transaction_version: i16 [1.., tag 2],
    }
    struct PartitionsSchema<'a> {
        topic: Str<'a> [0..],
        partition_ids: Vec<i32> [0..],
    }
}

/// The value of a producer id field that is not set.
pub(crate) const NO_PRODUCER_ID: ProducerId = -1;

/// An upper bound on the size of a key and a value in any state and version, without the id and the topics.
const FIXED_BYTES_MAX: usize = 72;
/// An upper bound on the size of a topic in a value, without its name and partitions.
const TOPIC_BYTES_MAX: usize = 8;

/// The state of a transactional id. The discriminants are stored in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The producer is initialized and has not begun a transaction.
    Empty = 0,
    Ongoing = 1,
    /// The commit is decided, and markers are being written.
    PrepareCommit = 2,
    /// The abort is decided, and markers are being written.
    PrepareAbort = 3,
    CompleteCommit = 4,
    CompleteAbort = 5,
    /// Never entered or stored. Clients may name it in a filter.
    Dead = 6,
    /// Never entered or stored. Clients may name it in a filter.
    PrepareEpochFence = 7,
}

impl State {
    /// All states, in the order of their discriminants.
    pub const ALL: [State; 8] = [
        State::Empty,
        State::Ongoing,
        State::PrepareCommit,
        State::PrepareAbort,
        State::CompleteCommit,
        State::CompleteAbort,
        State::Dead,
        State::PrepareEpochFence,
    ];

    /// The name that the protocol and Kafka's tools use.
    pub fn name(self) -> &'static str {
        match self {
            State::Empty => "Empty",
            State::Ongoing => "Ongoing",
            State::PrepareCommit => "PrepareCommit",
            State::PrepareAbort => "PrepareAbort",
            State::CompleteCommit => "CompleteCommit",
            State::CompleteAbort => "CompleteAbort",
            State::Dead => "Dead",
            State::PrepareEpochFence => "PrepareEpochFence",
        }
    }

    /// The inverse of [`State::name`]. Case matters, as in Kafka.
    pub fn from_name(name: &str) -> Option<State> {
        State::ALL.into_iter().find(|state| state.name() == name)
    }

    /// Whether the outcome is decided and markers are being written.
    pub(crate) fn is_prepare(self) -> bool {
        matches!(self, State::PrepareCommit | State::PrepareAbort)
    }

    pub fn is_complete(self) -> bool {
        matches!(self, State::CompleteCommit | State::CompleteAbort)
    }

    fn from_status(status: i8) -> Option<State> {
        let state = State::ALL.get(usize::try_from(status).ok()?).copied();
        state.filter(|state| !matches!(state, State::Dead | State::PrepareEpochFence))
    }
}

/// Everything that is stored about a transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Metadata {
    pub producer_id: ProducerId,
    pub epoch: i16,
    /// The producer id of the last completed transaction, or [`NO_PRODUCER_ID`]. Not stored in version 0.
    pub previous_producer_id: ProducerId,
    /// In a Prepare state, the id that replaces one whose epochs are used up. Otherwise [`NO_PRODUCER_ID`]. Not stored
    /// in version 0.
    pub next_producer_id: ProducerId,
    pub timeout_ms: i32,
    pub state: State,
    /// The partitions of the transaction, by topic.
    pub partitions: BTreeMap<String, BTreeSet<Partition>>,
    pub update_time: Millis,
    /// -1 in [`State::Empty`].
    pub start_time: Millis,
    /// The `transaction.version` with which the transaction was last extended or ended. Not stored in version 0.
    pub client_version: i16,
}

impl Metadata {
    /// The partitions of the transaction, sorted.
    pub fn topic_partitions(&self) -> Vec<TopicPartition> {
        let topics = self.partitions.iter();
        topics.flat_map(|(topic, indexes)| indexes.iter().map(move |index| (topic.clone(), *index))).collect()
    }

    fn to_value(&self) -> TransactionLogValue<'_> {
        let topics = self.partitions.iter().map(|(topic, indexes)| PartitionsSchema {
            topic: Str::Borrowed(topic.as_str()),
            partition_ids: indexes.iter().copied().collect(),
        });
        TransactionLogValue {
            producer_id: self.producer_id,
            previous_producer_id: self.previous_producer_id,
            next_producer_id: self.next_producer_id,
            producer_epoch: self.epoch,
            next_producer_epoch: -1,
            transaction_timeout_ms: self.timeout_ms,
            transaction_status: self.state as i8,
            transaction_partitions: (self.state != State::Empty).then(|| topics.collect()),
            transaction_last_update_timestamp_ms: self.update_time,
            transaction_start_timestamp_ms: self.start_time,
            client_transaction_version: self.client_version,
        }
    }

    fn from_value(value: TransactionLogValue<'_>) -> Result<Metadata, BadRecord> {
        let state = State::from_status(value.transaction_status).ok_or(BadRecord("invalid transaction state"))?;
        let mut partitions: BTreeMap<String, BTreeSet<Partition>> = BTreeMap::new();
        for topic in value.transaction_partitions.into_iter().flatten() {
            partitions.entry(topic.topic.into_owned()).or_default().extend(topic.partition_ids);
        }
        partitions.retain(|_, indexes| !indexes.is_empty());
        Ok(Metadata {
            producer_id: value.producer_id,
            epoch: value.producer_epoch,
            previous_producer_id: value.previous_producer_id,
            next_producer_id: value.next_producer_id,
            timeout_ms: value.transaction_timeout_ms,
            state,
            partitions,
            update_time: value.transaction_last_update_timestamp_ms,
            start_time: value.transaction_start_timestamp_ms,
            client_version: value.client_transaction_version,
        })
    }
}

/// One record of the state log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub transactional_id: String,
    /// The version of the value, or 0 for a tombstone.
    pub version: i16,
    /// `None` for a tombstone.
    pub metadata: Option<Metadata>,
}

impl Record {
    /// Serializes the key and value.
    pub fn encode(&self) -> (Vec<u8>, Option<Vec<u8>>) {
        let mut key = Writer::with_capacity(4 + self.transactional_id.len());
        key.i16(TransactionLogKey::KEY);
        TransactionLogKey { transactional_id: Str::Borrowed(self.transactional_id.as_str()) }.write(&mut key, 0);
        let value = self.metadata.as_ref().map(|metadata| {
            let mut value = Writer::with_capacity(128);
            value.i16(self.version);
            metadata.to_value().write(&mut value, self.version);
            value.into_bytes()
        });
        (key.into_bytes(), value)
    }

    /// Decodes a log record. Returns `None` for an unknown key type.
    ///
    /// # Errors
    /// [`BadRecord`] if the record is malformed or its value has an unknown version.
    pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Record>, BadRecord> {
        const BAD_KEY: BadRecord = BadRecord("malformed transaction state key");
        const BAD_VALUE: BadRecord = BadRecord("malformed transaction state value");
        let (kind, body) = split_prefix(key).ok_or(BAD_KEY)?;
        if kind != TransactionLogKey::KEY {
            return Ok(None);
        }
        let transactional_id = TransactionLogKey::read(body, 0).map_err(|_| BAD_KEY)?.transactional_id.into_owned();
        let Some(value) = value else { return Ok(Some(Record { transactional_id, version: 0, metadata: None })) };
        let (version, body) = split_prefix(value).ok_or(BAD_VALUE)?;
        let (oldest, latest) = TransactionLogValue::VERSIONS;
        if !(oldest..=latest).contains(&version) {
            return Err(BadRecord("unsupported transaction state version, possibly written by a newer broker"));
        }
        let metadata = Metadata::from_value(TransactionLogValue::read(body, version).map_err(|_| BAD_VALUE)?)?;
        Ok(Some(Record { transactional_id, version, metadata: Some(metadata) }))
    }
}

/// The reason why a record cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BadRecord(&'static str);

impl fmt::Display for BadRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

impl std::error::Error for BadRecord {}

impl BadRecord {
    /// The error for the batch in which this record has the given index.
    pub fn at(self, index: u32) -> RecordError {
        RecordError::BadRecord { index, why: self.0 }
    }
}

impl From<BadRecord> for RecordError {
    fn from(bad: BadRecord) -> RecordError {
        bad.at(0)
    }
}

/// An upper bound on the size of the key and value of a transaction with these topics and this many partitions. It
/// holds in every state.
pub(super) fn size_bound<'a>(
    transactional_id: &str,
    topics: impl Iterator<Item = &'a String>,
    partitions: usize,
) -> usize {
    let topic_bytes: usize = topics.map(|topic| TOPIC_BYTES_MAX + topic.len()).sum();
    FIXED_BYTES_MAX + transactional_id.len() + topic_bytes + partitions * size_of::<Partition>()
}

/// Splits a key into its type and body, or a value into its version and body.
fn split_prefix(bytes: &[u8]) -> Option<(i16, &[u8])> {
    let mut reader = Reader::new(bytes);
    let prefix = reader.i16().ok()?;
    Some((prefix, &bytes[reader.position()..]))
}
