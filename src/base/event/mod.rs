//! The values that the core's inputs and effects carry.

mod close;
mod zookeeper;

pub use close::CloseKind;
pub use zookeeper::{ZkCreateMode, ZkError, ZkEvent, ZkOp, ZkRequest, ZkResponse};

use crate::record::inspect::{LogValidator, ValidationResult};
use crate::record::producer::Producers;
use crate::types::{Epoch, ErrorCode, FileRange, LogId, Millis, Offset, Partition, ProducerId, TopicId};
use std::ops::Range;

/// The remote end of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Index of the listener that accepted it.
    pub listener: usize,
    /// The client's address as text.
    pub host: String,
}

/// The state of a log after it is opened.
#[derive(Clone, Debug, Default)]
pub struct Opened {
    /// Index of the log directory that holds it.
    pub dir: usize,
    /// The log start offset.
    pub start: Offset,
    /// The log end offset.
    pub end: Offset,
    /// All records below this offset are on disk. After an unclean shutdown it equals `end`, because recovery flushes
    /// the log.
    pub synced: Offset,
    /// The last checkpointed high watermark. It may be above `end`, or far below it.
    pub high_watermark: Offset,
    /// Producer state as of `end`.
    pub producers: Producers,
    /// Leader epochs and their start offsets, oldest first.
    pub epochs: Vec<(Epoch, Offset)>,
    /// The last shutdown was unclean, so leader epochs must not be resumed.
    pub unclean: bool,
    /// The log has lost flushed records.
    pub damaged: bool,
    /// For a log opened with `replay`: every batch in it, in order.
    pub content: Vec<u8>,
}

/// The result of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// The new log end offset.
    pub end: Offset,
    /// The segment was rolled before this append, so a producer snapshot is due.
    pub rolled: bool,
}

/// A failed storage operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StorageError {
    /// The error code for clients.
    pub code: ErrorCode,
    /// The message for the server log.
    pub message: String,
    /// Whether the error is retriable: the disk was full.
    pub passes: bool,
    /// An open has not found a log that must exist.
    pub is_missing: bool,
}

impl StorageError {
    /// A non-retriable error.
    pub fn new(message: impl Into<String>) -> Self {
        StorageError { code: ErrorCode::KafkaStorageError, message: message.into(), passes: false, is_missing: false }
    }
}

/// How compaction treats tombstones older than `delete.retention.ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tombstones {
    /// Remove them: every replica has them.
    Expire,
    /// Keep them: a lagging replica would retain the deleted values and bring them back if it became the leader.
    Stay,
}

/// Why a peer channel was lost, and what that implies about the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DisconnectReason {
    /// An established connection closed. The network may be at fault.
    Broken,
    /// No connection could be established. The network may be at fault.
    Unreached,
    /// The host refused the connection, so the process is not running.
    Refused,
}

/// Identifies a log: a topic partition, or the node's metadata log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogName {
    /// Topic name; `__cluster_metadata` for the metadata log.
    pub topic: String,
    pub topic_id: TopicId,
    pub partition: Partition,
}

impl LogName {
    /// The directory name: `topic-partition`.
    pub fn dir_name(&self) -> String {
        format!("{}-{}", self.topic, self.partition)
    }
}

/// The severity of a log message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// Detail for troubleshooting.
    Debug,
    /// Normal operation.
    Info,
    /// An unexpected condition that needs attention.
    Warn,
    /// An operation failed.
    Error,
}

/// A storage lookup, or work that is too slow for the event loop.
#[derive(Clone, Debug)]
pub enum StorageQuery {
    /// Finds the file ranges for these reads. Returns [`QueryResult::Located`] with one entry per read, in order.
    Locate {
        /// In order of priority.
        reads: Vec<Read>,
        /// Lookups stop once this many bytes are found, because they cost time too.
        max_bytes: u32,
    },
    /// The first record whose timestamp is at least `timestamp`. Returns [`QueryResult::Found`].
    FindTime {
        log: LogId,
        timestamp: Millis,
        /// Only records below this offset are considered.
        upto: Offset,
    },
    /// The record with the largest timestamp. Returns [`QueryResult::Found`].
    MaxTimestamp {
        log: LogId,
        /// Only records below this offset are considered.
        upto: Offset,
    },
    /// The bytes of the batches for a read. Returns [`QueryResult::Content`].
    Content(Read),
    /// Aborted transactions from the transaction indexes. Returns [`QueryResult::Aborts`] with one entry per search.
    Aborts(Vec<AbortSearch>),
    /// The usage of all log directories. Returns [`QueryResult::Dirs`].
    Dirs,
    /// Validates record batches. Returns [`QueryResult::Inspected`].
    Inspect(LogValidator),
}

/// A read from one partition's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Read {
    pub log: LogId,
    /// The first offset to read. The whole batch that contains it is returned.
    pub offset: Offset,
    /// Batches that start at or above this offset are excluded.
    pub upto: Offset,
    pub max_bytes: u32,
    /// Return the first batch even if it exceeds `max_bytes` (KIP-74).
    pub at_least_one: bool,
    /// Start at a non-empty batch, if there is one. Some clients (kafkajs) get stuck on a batch that compaction has
    /// emptied.
    pub skip_empty: bool,
}

/// A search for the aborted transactions that overlap some offsets of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AbortSearch {
    pub log: LogId,
    pub offsets: Range<Offset>,
    /// The search ends early if more transactions than this begin after its first offset.
    pub count_max: usize,
}

/// The result of an [`AbortSearch`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundAborts {
    /// The list is complete for the searched offsets below this one.
    pub upto: Offset,
    /// The producer and first offset of each transaction, by first offset.
    pub aborted: Vec<(ProducerId, Offset)>,
}

/// The result of a [`StorageQuery`].
#[derive(Clone, Debug)]
pub enum QueryResult {
    /// For [`StorageQuery::Locate`]: a range of whole batches per read; `None` if there is none or the lookup was
    /// skipped.
    Located(Vec<Result<Option<FileRange>, StorageError>>),
    /// For [`StorageQuery::FindTime`] and [`StorageQuery::MaxTimestamp`]: the record's offset and timestamp.
    Found(Result<Option<(Offset, Millis)>, StorageError>),
    /// For [`StorageQuery::Content`]: whole batches; empty if there are none in range.
    Content(Result<Vec<u8>, StorageError>),
    /// For [`StorageQuery::Aborts`].
    Aborts(Vec<Result<FoundAborts, StorageError>>),
    /// For [`StorageQuery::Dirs`].
    Dirs(Vec<DirUse>),
    /// For [`StorageQuery::Inspect`]: the validation results.
    Inspected(Vec<ValidationResult>),
}

/// Executes [`StorageQuery::Locate`] by calling `locate` for each read.
pub fn locate_each(
    reads: &[Read],
    max_bytes: u32,
    mut locate: impl FnMut(&Read) -> Result<Option<FileRange>, StorageError>,
) -> Vec<Result<Option<FileRange>, StorageError>> {
    let mut left = max_bytes;
    let mut found_none = true;
    let one_is_wanted = reads.iter().any(|read| read.at_least_one);
    let one = |read: &Read| {
        // If the earlier reads are empty or fail, the next one returns at least one batch.
        let read = &Read { at_least_one: read.at_least_one || (one_is_wanted && found_none), ..*read };
        let found = if left > 0 || read.at_least_one { locate(read)? } else { None };
        // The first batch is always returned. Later ranges that do not fit wait for the next fetch.
        found_none &= found.is_none();
        if let Some(range) = found.filter(|range| left == max_bytes || range.len <= left) {
            left = left.saturating_sub(range.len);
        }
        Ok(found)
    };
    reads.iter().map(one).collect()
}

/// The disk usage of a log directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirUse {
    /// Its absolute path.
    pub path: String,
    pub online: bool,
    /// Size of its file system, in bytes.
    pub total_bytes: i64,
    /// Free space available to this process, in bytes.
    pub usable_bytes: i64,
    /// Size of each log in it, in bytes.
    pub logs: Vec<(LogId, i64)>,
    /// Future logs: logs that are being moved to this directory.
    pub coming: Vec<LogId>,
}
