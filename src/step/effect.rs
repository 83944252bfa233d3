//! The actions that the core asks of its driver.

use super::{Channel, RemoteJob, SourceRequest};
use kq_base::event::{CloseKind, Level, LogName, Peer, StorageQuery, Tombstones, ZkRequest};
use kq_base::record::Codec;
use kq_base::record::job::RecordJob;
use kq_base::types::{ConnId, Epoch, ErrorCode, LogId, Millis, NodeId, Offset};
use kq_base::wire::Chunk;
use kq_log::removal::{Cleanup, Removal, Trim};
use kq_log::{DirEpoch, LogSeed};
use std::borrow::Cow;
use std::sync::Arc;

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
        kind: CloseKind,
        /// The reason, for the server log.
        reason: String,
    },
    /// Redispatch this request as `Input::Frame`, after all other pending effects are performed.
    Redispatch {
        conn: ConnId,
        /// The request's sequence number on its connection.
        slot: u64,
        peer: Peer,
        /// Header and body.
        bytes: Vec<u8>,
    },
    /// Open a log, creating it if necessary. Completed by `Input::Opened`.
    Open {
        log: LogId,
        /// The generation that later completions must carry.
        generation: u32,
        name: LogName,
        /// The index of the log directory assigned in the metadata, if any.
        dir: Option<usize>,
        config: Arc<kq_log::LogConfig>,
        /// Return the log's whole content. Used only for the metadata log.
        replay: bool,
        /// Fail if the log is missing, instead of creating it.
        must_exist: bool,
    },
    /// Copy a live log to a future log in another directory (KIP-113). Completed by `Input::FutureLogCaughtUp`, or never if it
    /// fails.
    CopyToFutureLog {
        log: LogId,
        generation: u32,
        /// The index of the destination directory.
        dir: usize,
    },
    /// Start a move as `CopyToFutureLog` does, if this directory's disk is nearly full and another has space.
    RelieveDir {
        dir: usize,
    },
    /// Copy the rest and promote the future log. On failure the log stays in its directory. Completed by
    /// `Input::Opened`, unless the move is cancelled or the log is reopened first. With its current generation, the
    /// log remains usable: its other effects are only delayed.
    PromoteFutureLog {
        log: LogId,
        /// The generation that later completions must carry.
        generation: u32,
    },
    /// Delete a log and its files.
    Delete {
        log: LogId,
        removal: Removal,
    },
    /// Keep the checkpoint entries which show that a log has lost records, even at a clean shutdown.
    KeepLoss {
        log: LogId,
    },
    /// The loss is repaired or accepted.
    ForgetLoss {
        log: LogId,
    },
    /// Store whether a log keeps records that its leader lacks, in case it is reassigned while the broker is down.
    StoreOlderRecordsFlag {
        log: LogId,
        are_kept: bool,
    },
    /// Store a log directory's epoch. `Input::DirHealth` has it once it is durable.
    SaveDirEpoch {
        dir: usize,
        epoch: DirEpoch,
    },
    /// Change a log's settings, effective immediately.
    Configure {
        log: LogId,
        config: Arc<kq_log::LogConfig>,
    },
    /// Append one batch. Completed by `Input::Appended`.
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
    /// Flush all appended data to disk, batched with other pending flushes. Completed by `Input::Synced`.
    Sync {
        log: LogId,
        generation: u32,
    },
    /// Durably advance the log start offset. Completed by `Input::Trimmed`.
    Trim {
        log: LogId,
        generation: u32,
        trim: Trim,
    },
    /// Apply retention and compaction. Completed by `Input::Trimmed` if the log start offset moves.
    Retain {
        log: LogId,
        generation: u32,
        /// Compaction also stops at the last stable offset, which the log derives from it.
        cleanup: Cleanup,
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
    /// Keep the producer state, so that a truncation or a recovery need not read the earlier batches.
    Checkpoint {
        log: LogId,
        generation: u32,
        checkpoint: kq_log::LogCheckpoint,
        high_watermark: Offset,
        /// Producers have expired, and a replay from an earlier checkpoint would bring them back.
        is_urgent: bool,
    },
    /// Write a log's leader epoch checkpoint.
    SaveEpochs {
        log: LogId,
        generation: u32,
        /// Epochs and start offsets, oldest first.
        epochs: Vec<(Epoch, Offset)>,
    },
    /// Replace the high watermark checkpoint with these entries. Has no completion.
    SaveHighWatermarks {
        offsets: Vec<(LogId, Offset)>,
    },
    /// Durably remove all records at or above `to`. Completed by `Input::Opened` with the remaining state.
    Truncate {
        log: LogId,
        /// The generation that later completions must carry.
        generation: u32,
        /// The new log end offset. If it falls inside a batch, the whole batch is removed.
        to: Offset,
        removal: Removal,
    },
    /// Truncate the log fully and start it at `start`, because the leader has nothing older. Completed by
    /// `Input::Opened`.
    Restart {
        log: LogId,
        /// The generation that later completions must carry.
        generation: u32,
        /// Start and end offset of the empty log.
        start: Offset,
        /// The state of the remote records before `start`.
        seed: Option<Box<LogSeed>>,
        /// Applies to the records from `start` on. The leader or the bucket has moved past the others.
        removal: Removal,
    },
    /// Set a node's address for a peer channel. `None` removes the address and closes the connection.
    Peer {
        node: NodeId,
        channel: Channel,
        /// Host and port.
        address: Option<(String, u16)>,
    },
    /// Send a request to another node, in order on its channel, connecting first if necessary. Completed by
    /// `Input::PeerReply` (requests on [`Channel::Quorum`] have no reply) or `Input::PeerLost`.
    Send {
        node: NodeId,
        channel: Channel,
        /// The request frame, without the length prefix.
        frame: Vec<u8>,
    },
    /// A request to the ZooKeeper ensemble that stores the metadata. Completed by `Input::ZooKeeper`.
    ZooKeeper(ZkRequest),
    /// Query storage or validate batches. Completed by `Input::Answer` with the same token.
    Query {
        /// Identifies the query.
        token: u64,
        /// The query.
        question: StorageQuery,
    },
    /// Find the first record that a consumer gets from an offset on. Completed by `Input::FoundRecord`.
    FindRecord {
        token: u64,
        log: LogId,
        search: Box<kq_log::RecordSearch>,
    },
    /// Run a job on a worker thread. Completed by `Input::Processed` with the same token.
    Process {
        token: u64,
        job: Box<RecordJob>,
    },
    /// Run a job on the remote store at once. Storage first adds a snapshot of its log. Completed by `Input::Remote`.
    Remote(Box<RemoteJob>),
    Scrub(Box<super::ScrubCommand>),
    SetAside(Box<super::SetAsideCommand>),
    /// Act on a connection to a mirror's source. Completed by `Input::Source`.
    Source(SourceRequest),
    /// Forward a client's metrics to the collector.
    Telemetry(TelemetryPush),
    /// Step with `Input::ResponsesSent` once the responses so far have left this machine.
    AwaitSent {
        conn: ConnId,
    },
    /// Let a new connection proceed, or repeat `Input::Accepted` after the delay.
    Admit {
        conn: ConnId,
        delay_ms: Option<Millis>,
    },
    /// A response has an error code `count` times. The step counts and removes these, so no driver sees one.
    RequestFailed {
        conn: ConnId,
        api: &'static str,
        code: ErrorCode,
        count: u64,
    },
    /// Write a log message to `server.log`.
    Log {
        level: Level,
        message: String,
    },
    /// Dynamic broker configuration has changed. The daemon must apply the settings that it uses.
    Settings {
        /// All broker settings.
        settings: Arc<kq_config::BrokerSettings>,
    },
    /// A fatal error: log the reason and exit.
    Fatal {
        reason: String,
    },
    /// All requests received before `Input::Stop` are answered. The daemon may close the logs and exit.
    Stopped,
}

impl Effect<'_> {
    pub fn is_append(&self) -> bool {
        matches!(self, Self::Append { .. })
    }

    /// Closes a connection whose request is malformed, or cannot be answered.
    pub fn close_invalid(conn: ConnId, reason: String) -> Self {
        Effect::Close { conn, kind: CloseKind::InvalidRequest, reason }
    }

    /// Closes a connection for another reason.
    pub fn close(conn: ConnId, kind: CloseKind, detail: impl std::fmt::Display) -> Self {
        Effect::Close { conn, kind, reason: format!("{kind}: {detail}") }
    }
}

/// A client's metrics, to be sent to the collector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TelemetryPush {
    /// The names and values that identify the client and this broker.
    pub attributes: Vec<(&'static str, String)>,
    pub codec: Codec,
    /// OTLP `MetricsData`, compressed with `codec`. Only its size has been checked.
    pub metrics: Vec<u8>,
}
