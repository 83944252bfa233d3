//! The released [`Input`], [`Effect`] and [`PeerChannel`].

use crate::event::{Appended, StorageError, StorageQuery, Tombstones, ZkEvent, ZkRequest};
use crate::event::{CloseKind, DisconnectReason, Level, LogName, Opened, Peer, QueryResult};
use crate::types::{ConnId, Epoch, LogId, NodeId, Offset};
use crate::wire::Chunk;
use std::borrow::Cow;
use std::sync::Arc;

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

impl CloseKind {
    /// The kind of a reason, or `None` for an invalid request.
    pub fn of(reason: &str) -> Option<CloseKind> {
        let all =
            [CloseKind::FailedProduce, CloseKind::ForwardingTimeout, CloseKind::FailedLogin, CloseKind::StaleMetadata];
        all.into_iter().find(|kind| reason.starts_with(&kind.to_string()))
    }
}
