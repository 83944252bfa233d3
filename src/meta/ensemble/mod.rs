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
//!
//! As with the embedded quorum, the controller tracks broker liveness through heartbeats. The znodes under
//! `/brokers/ids` are for external tools. When one disappears, the controller only treats it as a reason to check on
//! that broker.

mod election;
mod log;
mod snapshot;
mod text;

#[cfg(test)]
mod tests;

pub use text::{CLUSTER_ID, Endpoint, cluster_id_node, cluster_id_of};

use super::quorum::{self, Entry, Index, NotLeader, QuorumStatus, Ready, SnapshotData, Term};
use crate::event::{Ask, Change, EnsembleFault, Found, Heard, Level, Life};
use crate::types::{Millis, NodeId};
use log::Reading;
use snapshot::Job;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use text::Pointer;

/// Delay before all state is read again after an error that is not followed by a disconnect.
const AGAIN_MS: i64 = 500;

/// Startup parameters of the ZooKeeper backend.
#[derive(Clone, Debug)]
pub struct EnsembleConfig {
    /// This node's id.
    pub node: NodeId,
    /// This node's advertised listeners.
    pub endpoints: Vec<Endpoint>,
    /// `broker.rack`.
    pub rack: Option<String>,
}

/// The ZooKeeper backend of the metadata log. See the module documentation.
pub struct Ensemble {
    config: EnsembleConfig,
    now: Millis,
    asks: Vec<Ask>,
    asked: u64,
    /// The purpose of each pending request, by id. Responses to other ids are stale.
    pending: BTreeMap<u64, Purpose>,
    /// The session id, while connected.
    session: Option<i64>,
    /// When the connection to ZooKeeper was lost.
    silent_since: Option<Millis>,
    standing: Standing,
    /// The last seen holder of `/controller`.
    controller: Option<NodeId>,
    claim: Option<Claim>,
    /// When to read all state again.
    again_at: Option<Millis>,
    /// Index of the last known log chunk.
    known: Index,
    /// Index of the last chunk delivered.
    handed: Index,
    /// The term and data of an entry whose remaining chunks have not been read yet.
    begun: Option<(i32, Vec<u8>)>,
    reading: Reading,
    /// Whether the log has been read to its end at least once.
    loaded: bool,
    /// Chunks waiting to be appended. The first is in flight.
    flight: VecDeque<Vec<u8>>,
    /// The latest snapshot in ZooKeeper.
    pointer: Pointer,
    job: Job,
    /// Brokers whose znodes the controller watches. `gone` lists those whose znode is missing.
    watched: BTreeSet<NodeId>,
    gone: Vec<NodeId>,
    bytes_since: i64,
    pieces_since: u64,
    installed: Option<SnapshotData>,
    committed: Vec<Entry>,
    confirmed: u64,
    notes: Vec<(Level, String)>,
    broken: Option<String>,
    /// Whether the duplicate broker id warning has been logged.
    told_of_other: bool,
}

/// Whether this node is a candidate for controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    NotYet,
    Yes,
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
    sure: bool,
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
    EpochToStand,
    EpochOfClaim,
    Stand,
    Resign,
    Pointer,
    Entry(Index),
    Piece(u32),
    Append,
    Confirm(u64),
    PutPiece,
    PutPointer,
    ListOld,
    Trim,
}

impl Ensemble {
    /// Creates a backend that has not connected yet.
    pub fn new(config: EnsembleConfig, now: Millis) -> Ensemble {
        Ensemble {
            config,
            now,
            asks: vec![Ask::Begin],
            asked: 0,
            pending: BTreeMap::new(),
            session: None,
            silent_since: None,
            standing: Standing::NotYet,
            controller: None,
            claim: None,
            again_at: None,
            known: 0,
            handed: 0,
            begun: None,
            reading: Reading::default(),
            loaded: false,
            flight: VecDeque::new(),
            pointer: Pointer::default(),
            job: Job::Idle,
            watched: BTreeSet::new(),
            gone: Vec::new(),
            bytes_since: 0,
            pieces_since: 0,
            installed: None,
            committed: Vec::new(),
            confirmed: 0,
            notes: Vec::new(),
            broken: None,
            told_of_other: false,
        }
    }

    /// Whether the log has been read to its end at least once, so that the node can start.
    pub fn is_loaded(&self) -> bool {
        self.loaded
    }

    /// Index of the last entry delivered.
    pub fn applied(&self) -> Index {
        self.handed
    }

    /// The controller, reported as the only voter. Its log end is included if it is this node.
    pub fn status(&self) -> QuorumStatus {
        let leader = self.leader();
        let own = leader.filter(|leader| *leader == self.config.node);
        let standing = |node| quorum::Standing { node, end: own.map(|_| self.known), ..Default::default() };
        let voters = leader.map(standing).into_iter().collect();
        let term = self.claim.map_or(0, |claim| term_of(claim.term));
        QuorumStatus { leader, term, committed: self.known, voters, observers: Vec::new() }
    }

    /// When [`ZkMetadataLog::tick`] is next due.
    pub fn deadline(&self) -> Option<Millis> {
        self.again_at
    }

    /// Fires the retry timer if it is due.
    pub fn tick(&mut self, now: Millis) {
        self.now = now;
        if self.again_at.is_some_and(|at| at <= now) {
            self.again_at = None;
            if let Some(session) = self.session {
                self.begin_again(session);
            }
        }
    }

    /// How long ZooKeeper has been unreachable.
    pub fn silent_ms(&self, now: Millis) -> Millis {
        self.silent_since.map_or(0, |since| now.saturating_sub(since))
    }

    /// Handles an event from the ZooKeeper client.
    pub fn hear(&mut self, now: Millis, heard: Heard) {
        self.now = now;
        match heard {
            Heard::Session { id } => self.begin_again(id),
            Heard::Silence => {
                self.silent_since.get_or_insert(now);
                self.forget_questions();
                self.session = None;
                self.doubt();
            }
            Heard::Expired => {
                if self.claim.is_some_and(|claim| claim.sure) {
                    self.note(Level::Warn, "resigned as controller: the ZooKeeper session has expired");
                }
                self.forget_questions();
                (self.session, self.controller, self.claim) = (None, None, None);
            }
            Heard::Answer { id, result } => {
                if let Some(purpose) = self.pending.remove(&id) {
                    self.answered(purpose, result);
                }
            }
            Heard::Changed { path } => self.changed(&path),
        }
    }

    /// Returns pending work, or `None` if there is none. Requests are returned by [`ZkMetadataLog::take_requests`].
    pub fn ready(&mut self) -> Option<Ready> {
        let (snapshot, committed) = (self.installed.take(), std::mem::take(&mut self.committed));
        let confirmed = std::mem::take(&mut self.confirmed);
        if snapshot.is_none() && committed.is_empty() && confirmed == 0 {
            return None;
        }
        self.handed = self.known;
        Some(Ready { snapshot, committed, confirmed, ..Ready::default() })
    }

    /// Starts a leadership check. [`Ready::confirmed`] reports `question` if no other node has taken `/controller`.
    /// Check ids must increase.
    pub fn confirm(&mut self, question: u64) {
        if let Some(claim) = self.claim {
            let check = Change::Check { path: text::EPOCH.to_owned(), version: claim.version };
            self.write(Purpose::Confirm(question), vec![check]);
        }
    }

    /// Takes the requests to send to ZooKeeper, in order.
    pub fn take_asks(&mut self) -> Vec<Ask> {
        std::mem::take(&mut self.asks)
    }

    /// Takes the log messages produced since the last call.
    pub fn take_notes(&mut self) -> Vec<(Level, String)> {
        std::mem::take(&mut self.notes)
    }

    /// The fatal error that stopped reading of the log, if any.
    pub fn broken(&self) -> Option<&str> {
        self.broken.as_deref()
    }

    /// Reads all state again after connecting or reconnecting, because earlier observations may be stale.
    fn begin_again(&mut self, session: i64) {
        self.forget_questions();
        (self.session, self.silent_since) = (Some(session), None);
        self.claim = self.claim.filter(|claim| claim.session == session);
        self.doubt();
        for (path, data) in text::PATHS {
            let make = Change::Make { path: path.to_owned(), data: data.into(), life: Life::Lasting };
            self.write(Purpose::Path, vec![make]);
        }
        self.publish();
        self.look_at_controller();
        self.look_at_log();
    }

    fn forget_questions(&mut self) {
        self.pending.clear();
        self.flight.clear();
        self.job = Job::Idle;
        self.watched.clear();
        self.gone.clear();
        self.reading = Reading::default();
        self.again_at = None;
    }

    /// Marks the controller claim as unverified.
    fn doubt(&mut self) {
        if let Some(claim) = &mut self.claim {
            (claim.sure, claim.caught_up) = (false, None);
        }
    }

    fn look_again_later(&mut self) {
        if self.again_at.is_none() {
            self.again_at = Some(self.now.saturating_add(AGAIN_MS));
        }
    }

    fn answered(&mut self, purpose: Purpose, result: Result<Found, EnsembleFault>) {
        use EnsembleFault::{Exists, Missing, Version};
        match (purpose, result) {
            (Purpose::Path, Ok(_) | Err(Exists)) => {}
            (Purpose::Publish, Ok(_)) => {}
            // The znode usually belongs to an earlier session of this node and disappears when that session expires.
            (Purpose::Publish, Err(Exists)) => self.watch(Purpose::Published, text::broker_path(self.config.node)),
            (Purpose::Published, Ok(Found::Nothing)) => self.publish(),
            (Purpose::Published, Ok(Found::Node { owner, .. })) => {
                let is_ours = self.session == Some(owner);
                if !is_ours && !std::mem::replace(&mut self.told_of_other, true) {
                    let id = self.config.node;
                    self.note(
                        Level::Warn,
                        &format!(
                            "node.id {id} is already registered in ZooKeeper, by another broker or by a session \
                             that has not expired (hint: every broker needs a unique node.id)"
                        ),
                    );
                }
            }
            (Purpose::Published, Ok(_)) => {}
            (Purpose::Broker(id), Ok(found)) => {
                // The watch stays set, because the broker may return.
                self.gone.extend((found == Found::Nothing && self.watched.contains(&id)).then_some(id));
            }
            (Purpose::Controller, Ok(found)) => self.controller_seen(found),
            (Purpose::EpochToStand, Ok(Found::Node { data, version, .. })) => self.stand_with(&data, version),
            (Purpose::EpochOfClaim, Ok(Found::Node { version, .. })) => self.verify_claim(version),
            (Purpose::Stand, Ok(_)) => self.elected(),
            (Purpose::Stand, Err(Exists | Version)) => {
                self.claim = None;
                self.look_at_controller();
            }
            (Purpose::Resign, Ok(_) | Err(Missing | Version)) => {
                self.claim = None;
                self.look_at_controller();
            }
            (Purpose::Pointer, Ok(found)) => self.pointer_seen(found),
            (Purpose::Entry(index), Ok(found)) => self.entry_seen(index, found),
            (Purpose::Piece(number), Ok(found)) => self.piece_seen(number, found),
            (Purpose::Append, Ok(_)) => self.appended(),
            (Purpose::Confirm(question), Ok(_)) => self.confirmed = self.confirmed.max(question),
            (Purpose::PutPiece | Purpose::PutPointer | Purpose::ListOld, Ok(found)) => self.job_goes_on(found),
            (Purpose::Trim, Ok(_) | Err(Missing)) => self.trimmed(),
            (
                Purpose::Append | Purpose::Confirm(_) | Purpose::PutPiece | Purpose::PutPointer | Purpose::Trim,
                Err(Version),
            ) => self.fenced(),
            (Purpose::Append | Purpose::PutPiece, Err(Exists)) => self.fenced(),
            (Purpose::Append, Err(Missing)) => {
                // Another controller may have just deleted the chunk, in which case the next read finds its snapshot.
                let message = format!(
                    "chunk {} of the metadata log is missing in ZooKeeper (hint: if ZooKeeper was restored from a \
                     backup, restart all brokers)",
                    self.known
                );
                self.note(Level::Warn, &message);
                self.lost();
            }
            (_, Err(EnsembleFault::Lost)) => self.lost(),
            (purpose, Err(fault)) => {
                self.note(Level::Error, &format!("ZooKeeper request {purpose:?} failed: {fault:?}"));
                self.lost();
            }
            (purpose, Ok(found)) => {
                self.note(Level::Error, &format!("unexpected ZooKeeper response to request {purpose:?}: {found:?}"));
                self.lost();
            }
        }
    }

    /// Handles a request with an unknown outcome. A disconnect event usually follows. If not, all state is read again.
    fn lost(&mut self) {
        self.stop_writing();
        self.doubt();
        self.look_again_later();
    }

    /// Abandons the controller's in-flight writes. Reading the log shows whether they were applied.
    fn stop_writing(&mut self) {
        use Purpose::{Append, ListOld, PutPiece, PutPointer, Trim};
        self.flight.clear();
        self.job = Job::Idle;
        self.pending.retain(|_, purpose| !matches!(purpose, Append | PutPiece | PutPointer | ListOld | Trim));
    }

    fn changed(&mut self, path: &str) {
        if self.session.is_none() {
            return;
        }
        if path == text::CONTROLLER {
            self.look_at_controller();
        } else if path == text::SNAPSHOT {
            self.snapshot_changed();
        } else if path == text::log_path(self.known + 1) {
            // The chunk was created, since only missing chunks are watched.
            self.reading.run = self.reading.run.max(2);
            self.read_on();
        } else if path == text::broker_path(self.config.node) {
            self.publish();
        } else if let Some(id) = self.watched.iter().copied().find(|id| path == text::broker_path(*id)) {
            self.watch(Purpose::Broker(id), path.to_owned());
        }
    }

    fn publish(&mut self) {
        if !self.is_asked(&[Purpose::Publish, Purpose::Published]) {
            let data = text::broker(&self.config.endpoints, self.config.rack.as_deref(), self.now);
            let path = text::broker_path(self.config.node);
            self.write(Purpose::Publish, vec![Change::Make { path, data, life: Life::Session }]);
        }
    }

    fn is_asked(&self, purposes: &[Purpose]) -> bool {
        self.pending.values().any(|purpose| purposes.contains(purpose))
    }

    fn ask(&mut self, purpose: Purpose, ask: impl FnOnce(u64) -> Ask) {
        self.asked += 1;
        self.pending.insert(self.asked, purpose);
        self.asks.push(ask(self.asked));
    }

    fn read(&mut self, purpose: Purpose, path: String) {
        self.ask(purpose, |id| Ask::Read { id, path });
    }

    fn watch(&mut self, purpose: Purpose, path: String) {
        self.ask(purpose, |id| Ask::Watch { id, path });
    }

    fn write(&mut self, purpose: Purpose, changes: Vec<Change>) {
        self.ask(purpose, |id| Ask::Write { id, changes });
    }

    /// Writes `changes` on condition that the claimed controller epoch is still current.
    fn write_fenced(&mut self, purpose: Purpose, changes: Vec<Change>) {
        let Some(claim) = self.claim else { return };
        let mut all = vec![Change::Check { path: text::EPOCH.to_owned(), version: claim.version }];
        all.extend(changes);
        self.write(purpose, all);
    }

    fn note(&mut self, level: Level, message: &str) {
        self.notes.push((level, message.to_owned()));
    }
}

fn term_of(epoch: i32) -> Term {
    Term::try_from(epoch).unwrap_or(0)
}

impl std::fmt::Debug for Ensemble {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Ensemble { session, controller, claim, known, handed, .. } = self;
        write!(f, "ZkMetadataLog({session:?}, controller {controller:?}, {claim:?}, known {known}, delivered {handed})")
    }
}
