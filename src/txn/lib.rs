//! The transaction coordinator (KIP-98, KIP-890). A [`Shard`] is the coordinator for one partition of
//! `__transaction_state`.
//!
//! Begin with [`Command`] below, and follow it into `shard.rs`.
//!
//! An operation changes the shard at once and yields an [`Outcome`]. Its replies and markers leave only when all
//! records up to that point are committed, so nobody observes a state that could be lost. After a failed append, the
//! shard is discarded and reloaded from the log.

#![warn(unreachable_pub)]

mod entry;
mod initialized_from;
pub mod record;
mod shard;
mod waiting;

pub(crate) use record::Record;
pub use record::State;
pub use shard::{ID_BYTES_MAX, Shard};

use kq_base::types::{ErrorCode, Millis, Partition, ProducerId};
use kq_config::TransactionSettings;
use std::ops::Range;

/// The topic that holds the state of all transactional ids.
pub const STATE_TOPIC: &str = "__transaction_state";

/// Identifies a waiting request.
pub type Token = u64;

/// A topic name and a partition index.
pub type TopicPartition = (String, Partition);

/// The transaction protocol of a request, which follows from its API version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// The client adds partitions itself, and keeps its epoch between transactions.
    V1,
    /// Partition leaders add partitions, and every transaction ends with an epoch bump (KIP-890).
    V2,
}

/// The context in which an operation is evaluated.
pub struct Cx<'a> {
    pub now: Millis,
    /// The timestamp for new records. It comes from the clock that is ahead, while expiry uses the one that is behind.
    pub written_at: Millis,
    pub settings: &'a TransactionSettings,
    /// The level of `transaction.version`.
    pub level: i16,
    /// Maximum size of a record.
    pub record_bytes_max: usize,
    /// Unused producer ids. An operation that needs one and finds none is refused with a retriable error.
    pub producer_ids: &'a mut Range<ProducerId>,
}

/// A request about one transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Answered with [`Reply::Producer`]. `current` is the id and epoch of a producer that asks for a bump (KIP-360).
    Init { timeout_ms: i32, current: Option<(ProducerId, i16)> },
    /// Answered with [`Reply::Added`].
    Add(AddPartitions),
    /// Answered with [`Reply::Producer`]: the id and epoch for the next transaction.
    End { producer_id: ProducerId, epoch: i16, commit: bool, protocol: Protocol },
    /// Answered with [`Reply::Described`].
    Describe,
}

/// Adds partitions to a transaction, or verifies that they are in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddPartitions {
    pub producer_id: ProducerId,
    pub epoch: i16,
    pub partitions: Vec<TopicPartition>,
    pub verify_only: bool,
    pub protocol: Protocol,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    Producer {
        id: ProducerId,
        epoch: i16,
    },
    /// One code for each requested partition, in order.
    Added(Vec<ErrorCode>),
    Described(Box<Description>),
    /// The codes are those of the latest API versions. The API layer converts them for older ones.
    Refused(ErrorCode),
}

/// The state of one transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    pub transactional_id: String,
    pub producer_id: ProducerId,
    pub epoch: i16,
    pub state: State,
    pub timeout_ms: i32,
    /// -1 if no transaction has begun.
    pub start_time: Millis,
    /// In a Prepare state, only the partitions that still lack a marker.
    pub partitions: Vec<TopicPartition>,
}

/// The markers that end a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Markers {
    pub transactional_id: String,
    pub producer_id: ProducerId,
    pub epoch: i16,
    pub commit: bool,
    /// [`Protocol::V2`] if `epoch` was bumped as KIP-890 specifies.
    pub protocol: Protocol,
    /// May be empty. The result must be reported with [`Shard::markers_written`] even then.
    pub partitions: Vec<TopicPartition>,
}

/// The result of an operation.
#[derive(Debug, Default)]
pub struct Outcome {
    /// Records to append. The shard has already applied them.
    pub records: Vec<Record>,
    /// Replies to send once all records up to this point are committed.
    pub replies: Vec<(Token, Reply)>,
    /// Markers to write once all records up to this point are committed.
    pub markers: Vec<Markers>,
}

#[cfg(test)]
mod tests;
