//! The node's interface: [`Input`] and [`Effect`]. The broker has no other way to interact with the outside world.
//!
//! Events are addressed by connection or by log. Record bytes are borrowed from their request frame, so an effect lives
//! only for the event loop pass that processed its input.

mod close;
mod deprecated;
mod zookeeper;

pub use close::CloseKind;
pub use deprecated::*;
pub use zookeeper::{ZkCreateMode, ZkError, ZkEvent, ZkOp, ZkRequest, ZkResponse};

use crate::error::ErrorCode;
use crate::record::inspect::{LogValidator, ValidationResult};
use crate::record::producer::Producers;
use crate::types::{ConnId, Epoch, FileRange, LogId, Millis, NodeId, Offset, Partition, TopicId};
use crate::wire::Chunk;
use std::borrow::Cow;
use std::sync::Arc;

/// An external event.
#[derive(Debug)]
pub enum Input<'a> {
    /// A complete request frame, without the four-byte length prefix.
    Frame {
        conn: ConnId,
        /// The frame's sequence number on its connection, from 0. Replies are sent in this order.
        slot: u64,
        /// The client's address and listener.
        peer: &'a Peer,
        /// Header and body.
        bytes: &'a [u8],
    },
    /// The connection has closed. Nothing more may be sent on it.
    Disconnected { conn: ConnId },
    /// Completes [`Effect::Open`], [`Effect::Truncate`], [`Effect::Restart`] or [`Effect::Settle`].
    Opened {
        log: LogId,
        /// The generation from the effect.
        generation: u32,
        /// The state of the log, or the error.
        result: Result<Opened, StorageError>,
    },
    /// Completes [`Effect::Append`]: the bytes are in the page cache.
    Appended {
        log: LogId,
        /// The generation from the effect.
        generation: u32,
        /// The log end offset after the append, or the error.
        result: Result<Appended, StorageError>,
    },
    /// Completes [`Effect::Sync`].
    Synced {
        log: LogId,
        /// The generation from the effect.
        generation: u32,
        /// The first offset not known to be on disk, or the error.
        result: Result<Offset, StorageError>,
    },
    /// Completes [`Effect::Ask`] with the query result.
    Answer {
        /// The token from the effect.
        token: u64,
        answer: QueryResult,
    },
    /// The log start offset has advanced, through retention or a durable [`Effect::Trim`].
    Trimmed {
        log: LogId,
        generation: u32,
        /// The new log start offset, or the error.
        result: Result<Offset, StorageError>,
    },
    /// Compaction has removed all batches of some aborted transactions, and will later remove their markers. Fetch
    /// responses must no longer list them.
    AbortsRemoved {
        log: LogId,
        generation: u32,
        /// The offsets of their markers, ascending.
        markers: Vec<Offset>,
    },
    /// The next response on a peer channel. Responses arrive in the order of their requests ([`Effect::Send`]).
    PeerReply {
        node: NodeId,
        /// The peer channel.
        lane: PeerChannel,
        /// Header and body, without the length prefix.
        bytes: &'a [u8],
    },
    /// A peer channel closed or failed to connect. Unanswered requests may or may not have arrived. The next
    /// [`Effect::Send`] reconnects.
    PeerLost {
        node: NodeId,
        /// The peer channel.
        lane: PeerChannel,
        /// The disconnect reason.
        loss: DisconnectReason,
    },
    /// An event from the ZooKeeper ensemble that stores the metadata.
    Ensemble(ZkEvent),
    /// Completes [`Effect::Carry`]: the future log has nearly caught up, and [`Effect::Settle`] may follow.
    Carried {
        log: LogId,
        /// The generation of the log that was copied.
        generation: u32,
        /// The index of the destination directory.
        dir: usize,
    },
    /// A log directory went offline after an I/O error.
    DirFailed {
        /// Its index among `log.dirs`.
        dir: usize,
    },
    /// [`Node::deadline`](crate::node::Node::deadline) has been reached.
    Tick,
    /// Shutdown was requested: finish delayed requests and accept no new ones.
    Stop,
}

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
}

impl StorageError {
    /// A non-retriable error.
    pub fn new(message: impl Into<String>) -> Self {
        StorageError { code: ErrorCode::KafkaStorageError, message: message.into(), passes: false }
    }
}

/// An action that the node asks the daemon to perform.
#[derive(Debug)]
pub enum Effect<'a> {
    /// Send a reply, in request order. Empty `chunks` mean that the request has no reply (acks=0).
    Reply {
        conn: ConnId,
        /// The sequence number of the request.
        slot: u64,
        /// The frame, without the length prefix.
        chunks: Vec<Chunk>,
        /// How long to mute the connection after sending the reply (KIP-219), in milliseconds.
        throttle_ms: u32,
    },
    /// Close the connection after sending earlier replies.
    Close {
        conn: ConnId,
        /// The reason, for the server log.
        reason: String,
    },
    /// Redispatch this request as [`Input::Frame`], after all other pending effects are performed.
    Again {
        conn: ConnId,
        /// The request's sequence number on its connection.
        slot: u64,
        peer: Peer,
        /// Header and body.
        bytes: Vec<u8>,
    },
    /// Open a log, creating it if necessary. Completed by [`Input::Opened`].
    Open {
        log: LogId,
        /// The generation that later completions must carry.
        generation: u32,
        name: LogName,
        /// The index of the log directory assigned in the metadata, if any.
        dir: Option<usize>,
        config: Arc<crate::log::LogConfig>,
        /// Return the log's whole content. Used only for the metadata log.
        replay: bool,
        /// Fail if the log is missing, instead of creating it.
        must_exist: bool,
    },
    /// Copy a live log to a future log in another directory (KIP-113). Completed by [`Input::Carried`], or never if it
    /// fails.
    Carry {
        log: LogId,
        generation: u32,
        /// The index of the destination directory.
        dir: usize,
    },
    /// Copy the rest and promote the future log. On failure the log stays in its directory. Completed by
    /// [`Input::Opened`], unless the move is cancelled or the log is reopened first. With its current generation, the
    /// log remains usable: its other effects are only delayed.
    Settle {
        log: LogId,
        /// The generation that later completions must carry.
        generation: u32,
    },
    /// Delete a log and its files.
    Delete { log: LogId },
    /// Change a log's settings, effective immediately.
    Configure { log: LogId, config: Arc<crate::log::LogConfig> },
    /// Append one batch. Completed by [`Input::Appended`].
    Append {
        log: LogId,
        generation: u32,
        /// The offset of the batch's first record; equal to the log's end.
        base_offset: Offset,
        /// The leader epoch to stamp.
        epoch: Epoch,
        /// One record batch whose base offset and leader epoch are still to be patched (bytes 0..8 and 12..16).
        batch: Cow<'a, [u8]>,
    },
    /// Flush all appended data to disk, batched with other pending flushes. Completed by [`Input::Synced`].
    Sync { log: LogId, generation: u32 },
    /// Durably advance the log start offset to `start` (DeleteRecords). Completed by [`Input::Trimmed`].
    Trim {
        log: LogId,
        generation: u32,
        /// The new log start offset.
        start: Offset,
    },
    /// Apply retention and compaction below `upto`. Completed by [`Input::Trimmed`] if the log start offset moves.
    Retain {
        log: LogId,
        generation: u32,
        /// Records at or above this offset (the high watermark) must be kept. Compaction also stops at the last
        /// stable offset, which the log derives from it.
        upto: Offset,
        /// Whether compaction may remove expired tombstones and transaction markers.
        tombstones: Tombstones,
    },
    /// Write the producer snapshot for `offset`.
    SaveProducers {
        log: LogId,
        generation: u32,
        /// The snapshot covers all records below this offset.
        offset: Offset,
        /// The state, in the snapshot file's format.
        bytes: Vec<u8>,
    },
    /// Write a log's leader epoch checkpoint.
    SaveEpochs {
        log: LogId,
        generation: u32,
        /// Epochs and start offsets, oldest first.
        epochs: Vec<(Epoch, Offset)>,
    },
    /// Replace the high watermark checkpoint with these entries. Has no completion.
    SaveHighWatermarks { offsets: Vec<(LogId, Offset)> },
    /// Durably remove all records at or above `to`. Completed by [`Input::Opened`] with the remaining state.
    Truncate {
        log: LogId,
        /// The generation that later completions must carry.
        generation: u32,
        /// The new log end offset. If it falls inside a batch, the whole batch is removed.
        to: Offset,
    },
    /// Truncate the log fully and start it at `start`, because the leader has nothing older. Completed by
    /// [`Input::Opened`].
    Restart {
        log: LogId,
        /// The generation that later completions must carry.
        generation: u32,
        /// Start and end offset of the empty log.
        start: Offset,
    },
    /// Set a node's address for a peer channel. `None` removes the address and closes the connection.
    Peer {
        node: NodeId,
        /// The peer channel.
        lane: PeerChannel,
        /// Host and port.
        address: Option<(String, u16)>,
    },
    /// Send a request to another node, in order on its channel, connecting first if necessary. Completed by
    /// [`Input::PeerReply`] (requests on [`PeerChannel::Quorum`] have no reply) or [`Input::PeerLost`].
    Send {
        node: NodeId,
        /// The peer channel.
        lane: PeerChannel,
        /// The request frame, without the length prefix.
        frame: Vec<u8>,
    },
    /// A request to the ZooKeeper ensemble that stores the metadata. Completed by [`Input::Ensemble`].
    Ensemble(ZkRequest),
    /// Query storage or validate batches. Completed by [`Input::Answer`] with the same token.
    Ask {
        /// Identifies the query.
        token: u64,
        /// The query.
        question: StorageQuery,
    },
    /// Write a log message to `server.log`.
    Note { level: Level, message: String },
    /// Dynamic broker configuration has changed. The daemon must apply the settings that it uses.
    Settings {
        /// All broker settings.
        settings: Arc<crate::config::BrokerSettings>,
    },
    /// A fatal error: log the reason and exit.
    Fatal { reason: String },
    /// All requests received before [`Input::Stop`] are answered. The daemon may close the logs and exit.
    Stopped,
}

/// How compaction treats tombstones older than `delete.retention.ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tombstones {
    /// Remove them: every replica has them.
    Expire,
    /// Keep them: a lagging replica would retain the deleted values and bring them back if it became the leader.
    Stay,
}

/// The purpose of a connection to another node. Each channel has its own connection, to avoid head-of-line blocking.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PeerChannel {
    /// One-way Raft messages of the metadata quorum.
    Quorum,
    /// An observer's long polls of the quorum.
    Observe,
    /// Requests to the active controller: registration, heartbeats, ISR changes and forwarded client requests.
    Control,
    /// Replica fetches.
    Fetch,
    /// A partition leader's requests to a transaction coordinator.
    Verify,
    /// A transaction coordinator's markers for a partition leader.
    Markers,
    /// Requests to a share coordinator, from partition leaders and group coordinators.
    Share,
    /// Records that a share-partition's leader produces to a dead-letter topic.
    DeadLetters,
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
    let (mut left, mut found_none) = (max_bytes, true);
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
