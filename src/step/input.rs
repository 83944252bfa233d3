//! The events that a driver passes to the core.

use super::{Channel, RemoteResult, SourceEvent, SourceId};
use kq_base::event::{Appended, DisconnectReason, Opened, Peer, QueryResult, StorageError, ZkEvent};
use kq_base::monitoring::health::CertificateExpiry;
use kq_base::record::ValidationSummary;
use kq_base::record::job::RecordJobResult;
use kq_base::types::{ConnId, LogId, Millis, NodeId, Offset};
use kq_config::BrokerSettings;
use kq_log::removal::LogStart;
use std::net::IpAddr;
use std::sync::Arc;

/// An external event.
#[derive(Debug)]
pub enum Input<'a> {
    /// The first input: open the logs.
    Start,
    /// The wall-clock time. The time of the steps follows a forward jump of the wall clock only slowly.
    WallClock(Millis),
    /// A new connection counts against the connection rate quotas (KIP-612). Answered by `Effect::Admit`.
    Accepted {
        conn: ConnId,
        listener: usize,
        ip: IpAddr,
    },
    /// A connection was closed as soon as it was accepted. Has no effects.
    Refused {
        ip: IpAddr,
        reason: &'a str,
    },
    /// Has no effects.
    Connection {
        conn: ConnId,
        fact: ConnectionFact<'a>,
    },
    /// A complete request frame, without the four-byte length prefix.
    Frame {
        conn: ConnId,
        /// The frame's sequence number on its connection, from 0. Replies are sent in this order.
        slot: u64,
        /// The client's address and listener.
        peer: &'a Peer,
        /// Header and body.
        bytes: &'a [u8],
        /// The result of `kq::api::produce::summarize` for these bytes. The checks that it covers are not repeated.
        summary: Option<ValidationSummary>,
    },
    /// The client has closed its sending side a while ago, and may be gone. Its waiting fetches are answered now.
    FetchesOverdue {
        conn: ConnId,
    },
    /// The connection has closed. Nothing more may be sent on it.
    Disconnected {
        conn: ConnId,
    },
    /// Completes `Effect::Open`, `Effect::Truncate`, `Effect::Restart` or `Effect::PromoteFutureLog`.
    Opened {
        log: LogId,
        /// The generation from the effect.
        generation: u32,
        /// The state of the log, or the error.
        result: Result<Opened, StorageError>,
    },
    /// Precedes `Input::Opened` for a log that is not intact.
    Recovered {
        log: LogId,
        generation: u32,
        findings: Findings,
    },
    /// Why a log starts where it does. Precedes `Input::Opened` and `Input::Trimmed`, if that has changed.
    StartReason {
        log: LogId,
        start: LogStart,
    },
    /// Completes `Effect::Append`: the bytes are in the page cache.
    Appended {
        log: LogId,
        /// The generation from the effect.
        generation: u32,
        /// The log end offset after the append, or the error.
        result: Result<Appended, StorageError>,
    },
    /// Completes `Effect::Sync`.
    Synced {
        log: LogId,
        /// The generation from the effect.
        generation: u32,
        /// The first offset not known to be on disk, or the error.
        result: Result<Offset, StorageError>,
    },
    /// Completes `Effect::Query` with the query result.
    Answer {
        /// The token from the effect.
        token: u64,
        answer: QueryResult,
    },
    /// Completes `Effect::FindRecord`.
    FoundRecord {
        token: u64,
        result: Result<Option<kq_log::FoundRecord>, StorageError>,
    },
    /// Completes `Effect::Process`.
    Processed {
        token: u64,
        result: Box<RecordJobResult>,
    },
    /// The log start offset has advanced, through retention or a durable `Effect::Trim`.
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
    /// The next response on a peer channel. Responses arrive in the order of their requests (`Effect::Send`).
    PeerReply {
        node: NodeId,
        channel: Channel,
        /// Header and body, without the length prefix.
        bytes: &'a [u8],
        /// With this, the checksums of a fetch response are not computed again.
        verified: Option<VerifiedFetch>,
    },
    /// Answers `Effect::AwaitSent`.
    ResponsesSent {
        conn: ConnId,
    },
    /// A part of a large response from a leader has arrived.
    FetchProgress {
        node: NodeId,
    },
    /// A peer channel closed or failed to connect. Unanswered requests may or may not have arrived. The next
    /// `Effect::Send` reconnects.
    PeerLost {
        node: NodeId,
        channel: Channel,
        /// The disconnect reason.
        loss: DisconnectReason,
    },
    /// An event from the ZooKeeper ensemble that stores the metadata.
    ZooKeeper(ZkEvent),
    /// Completes `Effect::CopyToFutureLog`: the future log has nearly caught up, and `Effect::PromoteFutureLog` may follow.
    FutureLogCaughtUp {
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
    /// A log directory was probed, or its state has changed.
    DirHealth {
        dir: usize,
        health: Box<kq_base::monitoring::health::DirHealth>,
    },
    /// The log has grown enough for an `Effect::Checkpoint`.
    CheckpointDue {
        log: LogId,
        generation: u32,
    },
    /// The size of each open log on its disk.
    LogSizes(Vec<(LogId, u64)>),
    Scrub(Box<super::ScrubEvent>),
    SetAside(Box<super::SetAsideEvent>),
    /// Completes `Effect::Remote`.
    Remote(RemoteResult),
    /// An event of a connection to a mirror's source.
    Source {
        id: SourceId,
        event: SourceEvent<'a>,
    },
    /// The configuration file was read again. Only a node that is ready takes this input.
    Reload(Arc<BrokerSettings>),
    /// An entry for the audit log.
    LoginFailed(&'a FailedLogin<'a>),
    /// Why the driver's schema registry cannot read its topic, or `None` once it can.
    RegistryError(Option<String>),
    /// The certificates that the driver uses now, one for each subject.
    Certificates(Vec<CertificateExpiry>),
    /// The memory that counts against the limit and cannot be reclaimed, and the parts of it in the driver's pools.
    MemoryMeasured {
        bytes: u64,
        pools: Vec<(kq_base::limits::Pool, usize)>,
    },
    /// Continues one delayed read. See `Engine::give_reader_turns`.
    ReaderTurn,
    /// `Engine::deadline` has been reached.
    Tick,
    /// This broker is about to stop together with its followers.
    Drain,
    /// Shutdown was requested: finish delayed requests and accept no new ones.
    Stop,
}

/// What a log was found to lack when it was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// It was created, and no clean shutdown shows that it had no records before.
    pub is_new: bool,
    /// It ends before records that were synced.
    pub is_short: bool,
    /// The producer state lacks batches that are damaged.
    pub lacks_batches: bool,
    /// The end of those that no snapshot covers. Each may be the latest of its producer.
    pub state_gap_end: Option<Offset>,
}

/// What only the driver knows about a connection.
#[derive(Clone, Copy, Debug)]
pub enum ConnectionFact<'a> {
    /// The source port, which client metrics subscriptions can match. Before the first frame.
    Port(u16),
    /// The user that the client certificate maps to. Before the first frame.
    CertificateUser(&'a str),
    /// The daemon of a standalone node has opened the connection itself. It needs no login, and has every right.
    Trusted,
    /// How long the step for the last frame took, if a request time quota is configured.
    RequestMicros(u64),
    /// The driver closes the connection for this reason.
    Refused(&'a str),
}

/// A failed login on an HTTP port.
#[derive(Clone, Copy, Debug)]
pub struct FailedLogin<'a> {
    pub user: &'a str,
    pub host: &'a str,
    pub port: &'a str,
    pub scheme: &'a str,
    pub reason: &'a str,
}

/// Proof that every complete batch of one fetch response is intact, from `kq::api::verify_fetch_response`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VerifiedFetch {
    /// These two identify the response, so that a proof that is passed with another one is ignored.
    pub correlation_id: i32,
    pub frame_bytes: usize,
}
