//! The metadata log stored in ZooKeeper instead of an embedded Raft quorum.
//!
//! A state machine that emits [`ZkRequest`]s and consumes [`ZkEvent`]s. It guarantees:
//!
//! - An entry delivered as committed is in the log in ZooKeeper, and no other entry will ever have its index.
//! - The controller holds `/controller` in a live session and incremented `/controller_epoch` when it was elected. Each
//!   of its writes checks the epoch in the same multi-operation, so a former controller cannot change anything.
//! - The writer numbers the log chunks, not ZooKeeper. Each index is used once, and followers watch for the next index
//!   instead of listing children, which would not fit in a response.
//! - A controller stops making decisions as soon as it loses contact with ZooKeeper. If its session turns out to have
//!   survived, it reads what it may have appended in the meantime and resumes.
//! - A node uses the log only while it contains the last chunk that the node has read.
//!
//! As with the embedded quorum, the controller tracks broker liveness through heartbeats. The znodes under
//! `/brokers/ids` are for external tools. When one disappears, the controller only treats it as a reason to check on
//! that broker.

mod continuity;
mod copy;
mod election;
mod log;
pub mod recovery;
mod snapshot;
mod znodes;

#[cfg(test)]
mod tests;

pub use znodes::{BROKERS, CLUSTER_ID, Endpoint, broker_address_of, broker_path, cluster_id_node, cluster_id_of};

pub(crate) use continuity::Position;
pub use copy::{CopyRecord, LocalCopy};

use super::quorum::{self, Entry, Index, NotLeader, QuorumStatus, Ready, SnapshotData, Term};
use continuity::Discontinuity;
use kq_base::event::{Level, ZkCreateMode, ZkError, ZkEvent, ZkOp, ZkRequest, ZkResponse};
use kq_base::types::{Millis, NodeId};
use log::ReadState;
use snapshot::SnapshotJob;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use znodes::SnapshotPointer;

/// Delay before all state is read again after an error that is not followed by a disconnect.
const RESYNC_BACKOFF_MS: i64 = 500;

/// Startup parameters of the ZooKeeper backend.
#[derive(Clone, Debug)]
pub struct ZkMetadataLogConfig {
    /// This node's id.
    pub node: NodeId,
    /// This node's advertised listeners.
    pub endpoints: Vec<Endpoint>,
    /// `broker.rack`.
    pub rack: Option<String>,
}

/// The ZooKeeper backend of the metadata log. See the module documentation.
pub struct ZkMetadataLog {
    config: ZkMetadataLogConfig,
    now: Millis,
    requests: Vec<ZkRequest>,
    last_request_id: u64,
    /// The purpose of each pending request, by id. Responses to other ids are stale.
    pending: BTreeMap<u64, Purpose>,
    /// The session id, while connected.
    session: Option<i64>,
    /// When the connection to ZooKeeper was lost, or its log became unusable.
    disconnected_since: Option<Millis>,
    candidacy: Candidacy,
    abstained_at: Option<Millis>,
    abstains_until: Option<Millis>,
    /// The last seen holder of `/controller`.
    controller: Option<NodeId>,
    claim: Option<Claim>,
    /// When to read all state again.
    resync_at: Option<Millis>,
    /// Index of the last known log chunk.
    known: Index,
    /// The furthest position read. During startup it is that of the previous run, and so ahead of `known`.
    position: Position,
    discontinuity: Option<Discontinuity>,
    /// Index of the last chunk delivered.
    delivered: Index,
    /// The term and data of an entry whose remaining chunks have not been read yet.
    partial_entry: Option<(i32, Vec<u8>)>,
    reading: ReadState,
    /// Whether the log has been read to its end at least once.
    loaded: bool,
    /// Chunks waiting to be appended. The first is in flight.
    append_queue: VecDeque<Vec<u8>>,
    /// The latest snapshot in ZooKeeper.
    pointer: SnapshotPointer,
    snapshot_job: SnapshotJob,
    /// Brokers whose znodes the controller watches. `gone` lists those whose znode is missing.
    watched: BTreeSet<NodeId>,
    gone: Vec<NodeId>,
    bytes_since: i64,
    chunks_since: u64,
    installed: Option<SnapshotData>,
    committed: Vec<Entry>,
    confirmed: u64,
    log_messages: Vec<(Level, String)>,
    broken: Option<String>,
    /// Whether the duplicate broker id warning has been logged.
    duplicate_id_logged: bool,
    /// The number of sessions that have expired.
    expirations: u64,
}

/// Whether this node is a candidate for controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Candidacy {
    NotYet,
    Candidate,
    Leaving,
}

/// This node's possibly unverified hold on `/controller`.
#[derive(Clone, Copy, Debug)]
struct Claim {
    session: i64,
    term: i32,
    /// The znode version of `/controller_epoch` while the claim is valid.
    version: i32,
    /// Whether a response in this session has confirmed the claim.
    verified: bool,
    /// The log end when the claim was confirmed. This node becomes active once it has delivered that index.
    caught_up: Option<Index>,
}

/// The purpose of a pending request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    Path,
    Publish,
    Published,
    Broker(NodeId),
    Controller,
    EpochForElection,
    EpochOfClaim,
    Elect,
    Resign,
    LastChunk,
    Barrier,
    Pointer,
    OwnPointer,
    Entry(Index),
    SnapshotChunk(u32),
    Append,
    Confirm(u64),
    PutChunk,
    PutPointer,
    ListOld,
    Trim,
}

impl ZkMetadataLog {
    /// Creates a backend that has not connected yet.
    pub fn new(config: ZkMetadataLogConfig, now: Millis) -> ZkMetadataLog {
        ZkMetadataLog {
            config,
            now,
            requests: vec![ZkRequest::Begin],
            last_request_id: 0,
            pending: BTreeMap::new(),
            session: None,
            disconnected_since: None,
            candidacy: Candidacy::NotYet,
            abstained_at: None,
            abstains_until: None,
            controller: None,
            claim: None,
            resync_at: None,
            known: 0,
            position: Position::default(),
            discontinuity: None,
            delivered: 0,
            partial_entry: None,
            reading: ReadState::default(),
            loaded: false,
            append_queue: VecDeque::new(),
            pointer: SnapshotPointer::default(),
            snapshot_job: SnapshotJob::Idle,
            watched: BTreeSet::new(),
            gone: Vec::new(),
            bytes_since: 0,
            chunks_since: 0,
            installed: None,
            committed: Vec::new(),
            confirmed: 0,
            log_messages: Vec::new(),
            broken: None,
            duplicate_id_logged: false,
            expirations: 0,
        }
    }

    /// Whether the log has been read to its end at least once, so that the node can start.
    pub fn is_loaded(&self) -> bool {
        self.loaded
    }

    /// Index of the last entry delivered.
    pub fn applied(&self) -> Index {
        self.delivered
    }

    /// The controller, reported as the only voter. Its log end is included if it is this node.
    pub fn status(&self) -> QuorumStatus {
        let leader = self.leader();
        let own = leader.filter(|leader| *leader == self.config.node);
        let progress = |node| quorum::NodeProgress { node, end: own.map(|_| self.known), ..Default::default() };
        let voters = leader.map(progress).into_iter().collect();
        let term = self.claim.map_or(0, |claim| term_of(claim.term));
        QuorumStatus { leader, term, committed: self.known, voters, observers: Vec::new() }
    }

    /// When [`ZkMetadataLog::tick`] is next due.
    pub fn deadline(&self) -> Option<Millis> {
        self.resync_at.into_iter().chain(self.abstains_until).min()
    }

    /// Fires the timers that are due.
    pub fn tick(&mut self, now: Millis) {
        self.now = now;
        if self.abstains_until.take_if(|at| *at <= now).is_some() {
            // The resignation may still be under way, so the old claim must not become active again.
            self.step_down();
            self.candidacy = Candidacy::NotYet;
            self.become_candidate();
        }
        if self.resync_at.is_some_and(|at| at <= now) {
            self.resync_at = None;
            if let Some(session) = self.session {
                self.resync(session);
            }
        }
    }

    pub fn node(&self) -> NodeId {
        self.config.node
    }

    pub fn is_connected(&self) -> bool {
        self.session.is_some()
    }

    pub fn expirations(&self) -> u64 {
        self.expirations
    }

    /// How long ZooKeeper has been unreachable.
    pub fn silent_ms(&self, now: Millis) -> Millis {
        self.disconnected_since.map_or(0, |since| now.saturating_sub(since))
    }

    /// Handles an event from the ZooKeeper client.
    pub fn handle_event(&mut self, now: Millis, event: ZkEvent) {
        self.now = now;
        match event {
            ZkEvent::Session { id } => self.resync(id),
            ZkEvent::Silence => {
                self.disconnected_since.get_or_insert(now);
                self.clear_pending();
                self.session = None;
                self.unverify_claim();
            }
            ZkEvent::Expired => {
                self.expirations += 1;
                if self.claim.is_some_and(|claim| claim.verified) {
                    self.log(Level::Warn, "resigned as controller: the ZooKeeper session has expired");
                }
                self.clear_pending();
                self.session = None;
                self.controller = None;
                self.claim = None;
            }
            ZkEvent::Answer { id, result } => {
                if let Some(purpose) = self.pending.remove(&id) {
                    self.on_response(purpose, result);
                }
            }
            ZkEvent::Changed { path } => self.changed(&path),
        }
    }

    /// Returns pending work, or `None` if there is none. Requests are returned by [`ZkMetadataLog::take_requests`].
    pub fn ready(&mut self) -> Option<Ready> {
        let snapshot = self.installed.take();
        let committed = std::mem::take(&mut self.committed);
        let confirmed = std::mem::take(&mut self.confirmed);
        if snapshot.is_none() && committed.is_empty() && confirmed == 0 {
            return None;
        }
        self.delivered = self.known;
        Some(Ready { snapshot, committed, confirmed, ..Ready::default() })
    }

    /// Starts a leadership check. [`Ready::confirmed`] reports `check_id` if no other node has taken `/controller`.
    /// Check ids must increase.
    pub fn confirm(&mut self, check_id: u64) {
        if let Some(claim) = self.claim {
            let check = ZkOp::Check { path: znodes::EPOCH.to_owned(), version: claim.version };
            self.write(Purpose::Confirm(check_id), vec![check]);
        }
    }

    /// Takes the requests to send to ZooKeeper, in order.
    pub fn take_requests(&mut self) -> Vec<ZkRequest> {
        std::mem::take(&mut self.requests)
    }

    /// Takes the log messages produced since the last call.
    pub fn take_notes(&mut self) -> Vec<(Level, String)> {
        std::mem::take(&mut self.log_messages)
    }

    /// The fatal error that stopped reading of the log, if any.
    pub fn broken(&self) -> Option<&str> {
        self.broken.as_deref()
    }

    /// Reads all state again after connecting or reconnecting, because earlier observations may be stale.
    fn resync(&mut self, session: i64) {
        self.clear_pending();
        self.session = Some(session);
        if self.discontinuity.is_none() {
            self.disconnected_since = None;
        }
        self.claim = self.claim.filter(|claim| claim.session == session);
        self.unverify_claim();
        for (path, data) in znodes::PATHS {
            let make = ZkOp::Make { path: path.to_owned(), data: data.into(), life: ZkCreateMode::Lasting };
            self.write(Purpose::Path, vec![make]);
        }
        self.publish();
        self.check_controller();
        self.restart_reading();
    }

    fn clear_pending(&mut self) {
        self.pending.clear();
        self.append_queue.clear();
        self.snapshot_job = SnapshotJob::Idle;
        self.watched.clear();
        self.gone.clear();
        self.reading = ReadState::default();
        self.resync_at = None;
    }

    /// Marks the controller claim as unverified.
    fn unverify_claim(&mut self) {
        if let Some(claim) = &mut self.claim {
            claim.verified = false;
            claim.caught_up = None;
        }
    }

    fn schedule_resync(&mut self) {
        if self.resync_at.is_none() {
            self.resync_at = Some(self.now.saturating_add(RESYNC_BACKOFF_MS));
        }
    }

    fn on_response(&mut self, purpose: Purpose, result: Result<ZkResponse, ZkError>) {
        use ZkError::{Exists, Missing, Version};
        match (purpose, result) {
            (Purpose::Path, Ok(_) | Err(Exists)) => {}
            // The chroot was deleted, which has been reported.
            (Purpose::Path | Purpose::Publish, Err(Missing)) if self.discontinuity.is_some() => {}
            (Purpose::Publish, Ok(_)) => {}
            // The znode usually belongs to an earlier session of this node and disappears when that session expires.
            (Purpose::Publish, Err(Exists)) => self.watch(Purpose::Published, znodes::broker_path(self.config.node)),
            (Purpose::Published, Ok(ZkResponse::Nothing)) => self.publish(),
            (Purpose::Published, Ok(ZkResponse::Node { owner, data, .. })) => {
                let is_ours = self.session == Some(owner);
                if !is_ours && !std::mem::replace(&mut self.duplicate_id_logged, true) {
                    let id = self.config.node;
                    let address = broker_address_of(&data).map(|(host, port)| format!(" for {host}:{port}"));
                    self.log(
                        Level::Warn,
                        &format!(
                            "broker.id {id} is already registered in ZooKeeper{}: a duplicate id, or a session that \
                             has not expired (hint: every broker needs its own broker.id)",
                            address.unwrap_or_default()
                        ),
                    );
                }
            }
            (Purpose::Published, Ok(_)) => {}
            (Purpose::Broker(id), Ok(found)) => {
                // The watch stays set, because the broker may return.
                self.gone.extend((found == ZkResponse::Nothing && self.watched.contains(&id)).then_some(id));
            }
            (Purpose::Controller, Ok(found)) => self.on_controller_read(found),
            (Purpose::EpochForElection, Ok(ZkResponse::Node { data, version, .. })) => {
                self.try_become_controller(&data, version)
            }
            (Purpose::EpochOfClaim, Ok(ZkResponse::Node { version, .. })) => self.verify_claim(version),
            (Purpose::Elect, Ok(_)) => self.elected(),
            (Purpose::Elect, Err(Exists | Version)) => {
                self.claim = None;
                self.check_controller();
            }
            (Purpose::Resign, Ok(_) | Err(Missing | Version)) => {
                if self.abstains_until.is_some() {
                    self.step_down();
                }
                self.claim = None;
                self.check_controller();
            }
            (Purpose::LastChunk, Ok(found)) => self.reading.continuity.chunk = Some(found),
            (Purpose::Barrier, Ok(_) | Err(Missing | Version)) => self.on_barrier_passed(),
            (Purpose::OwnPointer, Ok(found)) => self.on_own_pointer_read(found),
            (Purpose::Pointer, Ok(found)) => self.on_pointer_read(found),
            (Purpose::Entry(index), Ok(found)) => self.on_entry_read(index, found),
            (Purpose::SnapshotChunk(number), Ok(found)) => self.on_snapshot_chunk_read(number, found),
            (Purpose::Append, Ok(_)) => self.appended(),
            (Purpose::Confirm(check_id), Ok(_)) => self.confirmed = self.confirmed.max(check_id),
            (Purpose::PutChunk | Purpose::PutPointer | Purpose::ListOld, Ok(found)) => self.advance_snapshot_job(found),
            (Purpose::Trim, Ok(_) | Err(Missing)) => self.trimmed(),
            (
                Purpose::Append | Purpose::Confirm(_) | Purpose::PutChunk | Purpose::PutPointer | Purpose::Trim,
                Err(Version),
            ) => self.fenced(),
            (Purpose::Append | Purpose::PutChunk, Err(Exists)) => self.fenced(),
            // The next read shows whether a snapshot has replaced the previous chunk, or ZooKeeper has lost it.
            (Purpose::Append, Err(Missing)) => self.on_unknown_outcome(),
            (_, Err(ZkError::Lost)) => self.on_unknown_outcome(),
            (purpose, Err(error)) => {
                self.log(Level::Error, &format!("ZooKeeper request {purpose:?} failed: {error:?}"));
                self.on_unknown_outcome();
            }
            (purpose, Ok(found)) => {
                self.log(Level::Error, &format!("unexpected ZooKeeper response to request {purpose:?}: {found:?}"));
                self.on_unknown_outcome();
            }
        }
    }

    /// Handles a request with an unknown outcome. A disconnect event usually follows. If not, all state is read again.
    fn on_unknown_outcome(&mut self) {
        self.stop_writing();
        self.unverify_claim();
        self.schedule_resync();
    }

    /// Abandons the controller's in-flight writes. Reading the log shows whether they were applied.
    fn stop_writing(&mut self) {
        use Purpose::{Append, ListOld, PutChunk, PutPointer, Trim};
        self.append_queue.clear();
        self.snapshot_job = SnapshotJob::Idle;
        self.pending.retain(|_, purpose| !matches!(purpose, Append | PutChunk | PutPointer | ListOld | Trim));
    }

    fn changed(&mut self, path: &str) {
        if self.session.is_none() {
            return;
        }
        if path == znodes::CONTROLLER {
            self.check_controller();
        } else if path == znodes::SNAPSHOT {
            self.snapshot_changed();
        } else if path == znodes::log_path(self.known + 1) {
            // The chunk was created, since only missing chunks are watched.
            self.reading.batch_size = self.reading.batch_size.max(2);
            self.read_next();
        } else if path == znodes::broker_path(self.config.node) {
            self.publish();
        } else if let Some(id) = self.watched.iter().copied().find(|id| path == znodes::broker_path(*id)) {
            self.watch(Purpose::Broker(id), path.to_owned());
        }
    }

    fn publish(&mut self) {
        if !self.is_pending(&[Purpose::Publish, Purpose::Published]) {
            let data = znodes::broker(&self.config.endpoints, self.config.rack.as_deref(), self.now);
            let path = znodes::broker_path(self.config.node);
            self.write(Purpose::Publish, vec![ZkOp::Make { path, data, life: ZkCreateMode::Session }]);
        }
    }

    fn is_pending(&self, purposes: &[Purpose]) -> bool {
        self.pending.values().any(|purpose| purposes.contains(purpose))
    }

    fn send(&mut self, purpose: Purpose, request: impl FnOnce(u64) -> ZkRequest) {
        self.last_request_id += 1;
        self.pending.insert(self.last_request_id, purpose);
        self.requests.push(request(self.last_request_id));
    }

    fn read(&mut self, purpose: Purpose, path: String) {
        self.send(purpose, |id| ZkRequest::Read { id, path });
    }

    fn watch(&mut self, purpose: Purpose, path: String) {
        self.send(purpose, |id| ZkRequest::Watch { id, path });
    }

    fn write(&mut self, purpose: Purpose, changes: Vec<ZkOp>) {
        self.send(purpose, |id| ZkRequest::Write { id, changes });
    }

    /// Writes `changes` on condition that the claimed controller epoch is still current.
    fn write_fenced(&mut self, purpose: Purpose, changes: Vec<ZkOp>) {
        let Some(claim) = self.claim else { return };
        let mut all = vec![ZkOp::Check { path: znodes::EPOCH.to_owned(), version: claim.version }];
        all.extend(changes);
        self.write(purpose, all);
    }

    fn log(&mut self, level: Level, message: &str) {
        self.log_messages.push((level, message.to_owned()));
    }
}

fn term_of(epoch: i32) -> Term {
    Term::try_from(epoch).unwrap_or(0)
}

impl std::fmt::Debug for ZkMetadataLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let ZkMetadataLog { session, controller, claim, known, delivered, .. } = self;
        write!(
            f,
            "ZkMetadataLog({session:?}, controller {controller:?}, {claim:?}, known {known}, delivered {delivered})"
        )
    }
}
