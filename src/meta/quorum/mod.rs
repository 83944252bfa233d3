//! The Raft quorum that replicates the metadata log and elects the controller.
//!
//! A state machine around raft-rs. Its inputs are the time, messages from other nodes and completed writes.
//! [`Quorum::ready`] returns what to write, what to send and what is committed. It guarantees:
//!
//! - An entry delivered as committed is on disk locally and on a majority, and no other entry will ever have its index.
//! - A vote or acknowledgement is sent only after the write that records it is on disk ([`Quorum::persisted`]).
//! - Heartbeats and their responses wait for no write other than that of their term, so a slow disk causes no election.
//! - A standalone node uses no timers and becomes the leader when [`Quorum::campaign`] is called.
//! - Timeouts are derived from the seed and the term, so runs are reproducible.
//!
//! After every input, call [`Quorum::ready`] until it returns `None`.
//!
//! A voter is identified by its node and its Raft log ([`voters`]), so a node that lost its disk cannot vote again
//! under the same identity. A node with a new Raft log starts as an observer ([`bootstrap`]) until the leader promotes
//! it ([`reconfiguration`]).

mod addresses;
mod bootstrap;
mod election_timeout;
mod formation;
mod lost_entries;
mod message;
mod open;
mod raft_log;
mod raft_logging;
mod ready;
mod reconfiguration;
mod recovery;
mod slow_disk;
mod snapshot_chunks;
mod stall;
mod store;
mod voters;

pub use message::BadMessage;
pub use raft_log::{JournalRecord, has_zookeeper_marker, zookeeper_marker};
pub(crate) use ready::NotLeader;
pub use ready::{Entry, NodeProgress, QuorumConfig, QuorumStatus, Ready, Restored, SnapshotData, Write};
pub use reconfiguration::VoterChangeError;
pub use voters::{Peer, Voter, node_of};

pub use formation::epoch_of;
pub(crate) use formation::formation_of;
pub(crate) use raft_log::{read_zookeeper_markers, zookeeper_marker_with};
pub(crate) use recovery::StoredRaftLog;

use super::record::BadRecord;
use bootstrap::Bootstrap;
use kq_base::event::Level;
use kq_base::types::{Millis, NodeId, Uuid};
use message::{Codec, QuorumMessage};
use open::raft_node;
use raft::eraftpb::{ConfChange, ConfChangeType, EntryType, Message, MessageType, Snapshot};
use raft::{RawNode, ReadState};
use ready::entry;
use reconfiguration::Contact;
use snapshot_chunks::IncomingSnapshot;
use std::collections::{BTreeMap, VecDeque};
use store::{Base, Store};
use voters::Vacancies;

/// The index of an entry in the quorum's log, starting at 1.
pub type Index = u64;
/// A Raft term.
pub type Term = u64;

/// One node's state in the quorum.
pub struct Quorum {
    config: QuorumConfig,
    codec: Codec,
    /// The cluster id that initial voters use until they learn the real one, and whether this node still uses it.
    placeholder_id: Option<Uuid>,
    has_placeholder_id: bool,
    /// This node's peer id.
    peer: Peer,
    /// The voters as of the last entry delivered. Empty while the node knows of no cluster.
    voters: Vec<Voter>,
    /// Voters reported by other nodes that are not in the local log yet. One of them may be the leader.
    reported_voters: Vec<Voter>,
    /// See [`Quorum::moved_voters`].
    moved: Vec<Voter>,
    vacancies: Vacancies,
    node: RawNode<Store>,
    tick_ms: i64,
    ticked: Millis,
    /// The latest time passed in.
    clock: Millis,
    snapshot_retry_ms: i64,
    last_write_id: u64,
    pending_writes: VecDeque<PendingWrite>,
    /// The latest term that is on disk.
    persisted_term: Term,
    /// See [`Quorum::set_stalled`].
    is_stalled: bool,
    unsynced_delivery: slow_disk::UnsyncedDelivery,
    /// Whether the voter set and this node's peer id still have to be written to the Raft log.
    base_unwritten: bool,
    /// Whether the Raft log is non-empty.
    written: bool,
    released: Vec<Message>,
    messages: Vec<(NodeId, Vec<u8>)>,
    requests: Vec<(NodeId, Vec<u8>)>,
    responses: Vec<(Peer, Vec<u8>)>,
    installed: Option<SnapshotData>,
    /// Confirmed leadership checks, each with the commit index at its start. A check is reported once that index is
    /// applied locally, because other nodes may have applied it already.
    confirmed_checks: VecDeque<(Index, u64)>,
    /// Number of elections started before this process first saw a leader. `None` afterwards.
    startup_elections: Option<u32>,
    /// When each follower started waiting for a snapshot or its next chunk.
    installing: BTreeMap<Peer, Millis>,
    /// The snapshot being sent to other nodes in chunks.
    outgoing_snapshot: Option<Snapshot>,
    incoming: Option<IncomingSnapshot>,
    bootstrap: Option<Bootstrap>,
    hello_at: Millis,
    /// See [`Quorum::doubt_leader`].
    is_leader_doubted: bool,
    /// The leader's view of the other nodes.
    contacts: BTreeMap<Peer, Contact>,
    /// The term in which this node was last seen as the leader. `led_since` is when that began.
    led: Option<Term>,
    led_since: Millis,
    log_messages: Vec<(Level, String)>,
    has_lost_entries: bool,
}

/// A write that is not known to be on disk yet, and the work that waits for it.
struct PendingWrite {
    write_id: u64,
    since: Millis,
    /// The last raft-rs `Ready` number that this write covers.
    number: u64,
    term: Term,
    messages: Vec<Message>,
    snapshot: Option<SnapshotData>,
}

impl Quorum {
    /// Whether this node is standalone and can never have peers.
    pub fn is_alone(&self) -> bool {
        self.config.alone
    }

    /// Whether this node is a voter, as far as it knows.
    pub fn votes(&self) -> bool {
        self.voters.iter().any(|voter| voter.peer == self.peer)
    }

    /// Whether this node's lost Raft log was removed as a voter, and its new one is yet to be added.
    pub fn has_vacancy(&self, node: NodeId) -> bool {
        self.config.address.is_some() && self.vacancies.contains(node)
    }

    /// The voters known to this node.
    pub fn voters(&self) -> &[Voter] {
        &self.voters
    }

    /// Voters reported by other nodes that are not in the local log yet.
    pub fn reported_voters(&self) -> &[Voter] {
        &self.reported_voters
    }

    /// This node's peer id.
    pub fn peer(&self) -> Peer {
        self.peer
    }

    /// The current leader, if known.
    #[inline]
    pub fn leader(&self) -> Option<NodeId> {
        node_of(self.node.raft.leader_id)
    }

    /// The term in which this node is the active controller: it is the leader and has delivered all earlier entries.
    pub fn active(&self) -> Option<Term> {
        let raft = &self.node.raft;
        let leads = self.leads() && (self.config.alone || raft.apply_to_current_term());
        leads.then_some(raft.term)
    }

    /// Whether this leader is transferring leadership and therefore rejects proposals.
    pub fn is_handing_over(&self) -> bool {
        self.node.raft.lead_transferee.is_some()
    }

    /// Index of the last entry delivered.
    pub fn applied(&self) -> Index {
        self.node.raft.raft_log.applied
    }

    /// The leader, the members and their replication progress.
    pub fn status(&self) -> QuorumStatus {
        let raft = &self.node.raft;
        QuorumStatus {
            leader: self.leader(),
            term: raft.term,
            committed: raft.raft_log.committed,
            voters: self.voters.iter().map(|voter| self.node_progress(voter)).collect(),
            observers: self.observers(),
        }
    }

    /// When [`Quorum::tick`] is next due. Always `None` for a standalone node.
    pub fn deadline(&self) -> Option<Millis> {
        if self.config.alone {
            return None;
        }
        let raft = self.ticked.saturating_add(self.ticks_to_event().saturating_mul(self.tick_ms));
        let chunk_retry = self.incoming.as_ref().map(|incoming| incoming.retry_at);
        [self.hello_deadline(), chunk_retry, self.unsynced_deadline()].into_iter().flatten().chain([raft]).min()
    }

    /// Fires the timers that are due.
    pub fn tick(&mut self, now: Millis) {
        if self.config.alone {
            return;
        }
        self.clock = now;
        if now < self.ticked {
            self.ticked = now;
        }
        self.send_hello_if_due(now);
        self.retry_chunk_if_due(now);
        let passed = (now - self.ticked) / self.tick_ms;
        if passed == 0 {
            return;
        }
        // A paused process may have unread messages, so advance only as far as the next timer.
        let ticks = passed.min(self.ticks_to_event() + 1);
        self.ticked = if ticks < passed { now } else { self.ticked + passed * self.tick_ms };
        for _ in 0..ticks {
            if self.is_stalled {
                self.node.raft.election_elapsed += 1;
            } else if self.voters.len() > 1 || !self.votes() || !self.is_writing() {
                // A sole voter wins its election immediately, so its entries must be on disk first.
                self.node.tick();
            }
            self.expire_observed_leader();
            self.reset_election_timeout();
            self.expedite_startup_election();
        }
        self.retry_snapshots(now);
        self.maintain_membership();
    }

    /// Handles a message from another node and returns the sender.
    ///
    /// # Errors
    /// The message is invalid. The state is unchanged in that case.
    pub fn receive(&mut self, now: Millis, bytes: &[u8]) -> Result<Option<NodeId>, BadMessage> {
        let codec = Codec::of(bytes).filter(|codec| self.accepts_cluster(*codec)).unwrap_or(self.codec);
        let message = codec.decode(bytes)?;
        self.count_time(now);
        let from = node_of(message.sender());
        self.handle_message(message)?;
        if self.awaits_cluster_id() && from.is_some() && from == self.leader() {
            // The leader may not know this node's placeholder, which depends on the configuration.
            self.codec = codec;
        }
        Ok(from)
    }

    /// Accounts for elapsed time before a follower handles a message, without firing timers. If that time were counted
    /// after the message, the follower could start an election despite a live leader.
    fn count_time(&mut self, now: Millis) {
        let passed = (now - self.ticked) / self.tick_ms;
        if self.config.alone || self.leads() || passed <= 0 {
            return;
        }
        self.ticked += passed * self.tick_ms;
        let raft = &mut self.node.raft;
        let most = raft.randomized_election_timeout().saturating_sub(1);
        raft.election_elapsed = raft.election_elapsed.saturating_add(passed as usize).min(most);
    }

    fn handle_message(&mut self, quorum_message: QuorumMessage) -> Result<(), BadMessage> {
        match quorum_message {
            // The sender is connected to a different node than it expects.
            QuorumMessage::Raft(message) | QuorumMessage::Offer { message, .. }
                if node_of(message.to) != Some(self.config.node) =>
            {
                let recipient = node_of(message.to).unwrap_or(-1);
                Err(BadMessage::new(format!(
                    "a message for node {recipient} was delivered to node {}",
                    self.config.node
                )))
            }
            // The message is for another Raft log of this node, or this node is still bootstrapping.
            QuorumMessage::Raft(message) | QuorumMessage::Offer { message, .. }
                if message.to != self.peer || self.bootstrap.is_some() =>
            {
                Ok(())
            }
            QuorumMessage::Raft(message) => self.handle_raft_message(*message),
            QuorumMessage::Offer { size, message } => self.handle_offer(size, *message),
            QuorumMessage::FetchChunk(position) => {
                self.handle_fetch_chunk(position);
                Ok(())
            }
            QuorumMessage::Chunk { at, data } => self.handle_chunk(at, &data),
            QuorumMessage::Hello(hello) => {
                self.handle_hello(hello);
                Ok(())
            }
            QuorumMessage::HelloResponse(known) => {
                self.handle_hello_response(known);
                Ok(())
            }
        }
    }

    fn handle_raft_message(&mut self, message: Message) -> Result<(), BadMessage> {
        let last = self.node.raft.raft_log.last_index();
        // The current leader has every entry that others acknowledge. Entries sent before a crash may have been lost.
        let sent = if self.leads() && self.node.raft.term == message.term { last } else { Index::MAX };
        if !self.admit(&message, last, sent)? {
            return Ok(());
        }
        if !message.get_snapshot().is_empty() && Base::from_snapshot(message.get_snapshot()).is_none() {
            return Err(BadMessage::new("the snapshot has no valid voter set"));
        }
        let from = message.from;
        if message.get_msg_type() == MessageType::MsgTimeoutNow && (self.is_stalled || self.is_writing()) {
            // The node starts an election later, after its own timeout.
            return Ok(());
        }
        // Errors here are for stale or irrelevant messages, which raft-rs ignores.
        let _ = self.node.step(message);
        self.is_leader_doubted &= from != self.node.raft.leader_id;
        self.reset_election_timeout();
        self.expedite_startup_election();
        self.record_contact(from);
        Ok(())
    }

    /// Starts an election immediately. A sole voter is the leader when this returns.
    pub fn campaign(&mut self) {
        let _ = self.node.campaign();
        self.reset_election_timeout();
    }

    /// Transfers leadership to the most up-to-date follower, if there is one, before this node stops.
    pub fn hand_over(&mut self) {
        if !self.leads() {
            return;
        }
        if let Some(peer) = self.best_successor() {
            self.node.transfer_leader(peer);
            self.reset_election_timeout();
        }
    }

    /// Like [`Quorum::hand_over`], for a leader that cannot act as the controller yet. It waits one election timeout,
    /// so that leadership does not rotate rapidly when no node is ready.
    pub fn hand_over_in_time(&mut self) {
        let is_due = self.led.is_some() && self.clock.saturating_sub(self.led_since) >= self.config.election_ms;
        if is_due && !self.is_handing_over() {
            self.hand_over();
        }
    }

    /// Proposes non-empty `data` and returns the index and term it will have if it commits.
    ///
    /// # Errors
    /// [`NotLeader`], also during a leadership transfer.
    pub fn propose(&mut self, data: Vec<u8>) -> Result<(Index, Term), NotLeader> {
        assert!(!data.is_empty(), "empty entries are reserved for the start of a term");
        if !self.leads() {
            return Err(NotLeader);
        }
        self.node.propose(Vec::new(), data).map_err(|_| NotLeader)?;
        Ok((self.node.raft.raft_log.last_index(), self.node.raft.term))
    }

    /// Starts a leadership check (read index). [`Ready::confirmed`] reports `check_id` once a majority has acknowledged
    /// this leader after this call and all entries committed by then are delivered. Check ids must increase.
    pub fn confirm(&mut self, check_id: u64) {
        self.node.read_index(check_id.to_be_bytes().to_vec());
    }

    /// Replaces all entries up to `index`, the last one delivered, with a snapshot. Returns `None` if there are no such
    /// entries, a snapshot is being installed, or the entries hold a recent vacancy.
    pub fn compact(&mut self, now: Millis, index: Index, data: impl FnOnce() -> Vec<u8>) -> Option<Write> {
        assert!(index <= self.applied(), "a snapshot may only cover delivered entries");
        let busy = self.pending_writes.iter().any(|writing| writing.snapshot.is_some());
        let base = self.node.store().base().index;
        if busy || index <= base || (base > 0 && self.vacancies.delays_snapshot(index)) {
            return None;
        }
        self.node.mut_store().compact(index, data());
        Some(self.write(now, 0, Vec::new(), None, WriteContents::Everything))
    }

    /// Reports that the write with this write_id and all earlier writes are on disk.
    pub fn persisted(&mut self, write_id: u64) {
        while let Some(done) = self.pending_writes.pop_front_if(|writing| writing.write_id <= write_id) {
            self.persisted_term = done.term;
            self.released.extend(done.messages);
            if done.snapshot.is_some() {
                self.installed = done.snapshot;
            }
            if done.number > 0 {
                self.node.on_persist_ready(done.number);
            }
        }
    }

    /// Takes the log messages produced since the last call.
    pub fn take_notes(&mut self) -> Vec<(Level, String)> {
        std::mem::take(&mut self.log_messages)
    }

    /// Returns pending work, or `None` if there is none.
    pub fn ready(&mut self, now: Millis) -> Option<Ready> {
        self.clock = now;
        let mut ready = Ready { snapshot: self.installed.take(), ..Ready::default() };
        let mut messages = std::mem::take(&mut self.released);
        if self.node.has_ready() {
            self.take_ready(now, &mut ready, &mut messages);
        }
        let applied = self.deliver_unsynced(&mut ready);
        while let Some((_, check_id)) = self.confirmed_checks.pop_front_if(|(index, _)| *index <= applied) {
            ready.confirmed = check_id;
        }
        for message in messages {
            let kind = message.get_msg_type();
            let is_leaders =
                matches!(kind, MessageType::MsgAppend | MessageType::MsgHeartbeat | MessageType::MsgSnapshot);
            if is_leaders && !self.leads() && self.voters.iter().all(|voter| voter.peer != message.to) {
                // Queued for an observer before this node lost leadership. The new leader replicates to it.
                continue;
            }
            let bytes = self.encode(&message);
            self.send(message.to, bytes);
        }
        ready.messages = std::mem::take(&mut self.messages);
        ready.asks = std::mem::take(&mut self.requests);
        ready.answers = std::mem::take(&mut self.responses);
        (ready != Ready::default()).then_some(ready)
    }

    fn take_ready(&mut self, now: Millis, ready: &mut Ready, messages: &mut Vec<Message>) {
        let mut raft = self.node.ready();
        let number = raft.number();
        let snapshot = (!raft.snapshot().is_empty())
            .then(|| Base::from_snapshot(raft.snapshot()).expect("the snapshot was validated on receipt"));
        let entries = raft.take_entries();
        messages.append(&mut raft.take_messages());
        let to_check = |state: &ReadState| Some((state.index, u64::from_be_bytes(*state.request_ctx.first_chunk()?)));
        self.confirmed_checks.extend(raft.take_read_states().iter().filter_map(to_check));
        let mut after_sync = raft.take_persisted_messages();
        // raft-rs holds back every message of a follower, but a heartbeat response promises nothing about the log.
        let term = self.persisted_term;
        let is_heartbeat = |m: &mut Message| m.get_msg_type() == MessageType::MsgHeartbeatResponse && m.term <= term;
        messages.extend(after_sync.extract_if(.., is_heartbeat));
        let committed = raft.take_committed_entries();
        ready.committed = committed.iter().map(entry).collect();
        // A commit index change alone can wait for the next write. A committed voter change must survive a restart,
        // because the removed voter may be gone and the change could not be confirmed again.
        let decides_voters = committed.iter().any(|entry| entry.entry_type != EntryType::EntryNormal);
        let must_write = raft.must_sync() || decides_voters;
        let installs = snapshot.as_ref().map(|base| SnapshotData { index: base.index, data: base.data.clone() });
        if let Some(base) = snapshot {
            self.voters.clone_from(&base.voters);
            self.vacancies = Vacancies::default();
            self.clear_reported_voters();
            self.node.mut_store().restart(base);
        }
        self.node.mut_store().append(&entries);
        self.node.advance_append_async(raft);
        if let Some(snapshot) = &installs {
            // Entries covered by the snapshot are not delivered. An election may inspect the entries after it.
            self.node.raft.raft_log.applied = snapshot.index;
        }
        for change in committed.iter().filter_map(|entry| voters::change_in(entry).ok().flatten()) {
            self.voters_changed(&change);
        }
        self.vacancies.apply_all(&committed);
        if let Some(last) = ready.committed.last() {
            self.node.advance_apply_to(last.index);
        }
        if must_write {
            let contents =
                if installs.is_some() { WriteContents::Everything } else { WriteContents::Entries(&entries) };
            ready.journal = Some(self.write(now, number, after_sync, installs, contents));
        } else if let Some(last) = self.pending_writes.back_mut() {
            last.number = number;
            last.messages.extend(after_sync);
        } else {
            messages.extend(after_sync);
            self.node.on_persist_ready(number);
        }
    }

    fn write(
        &mut self,
        now: Millis,
        number: u64,
        messages: Vec<Message>,
        snapshot: Option<SnapshotData>,
        contents: WriteContents<'_>,
    ) -> Write {
        self.last_write_id += 1;
        let hard = self.node.raft.hard_state();
        let store = self.node.store();
        let replaces_all = std::mem::take(&mut self.base_unwritten) || matches!(contents, WriteContents::Everything);
        let batch = match contents {
            WriteContents::Entries(entries) if !replaces_all => raft_log::encode(now, None, entries, &hard),
            _ => raft_log::encode(now, Some((self.peer, store.base())), store.entries(), &hard),
        };
        self.pending_writes.push_back(PendingWrite {
            write_id: self.last_write_id,
            since: now,
            number,
            term: hard.term,
            messages,
            snapshot,
        });
        let replaces_all = std::mem::replace(&mut self.written, true) && replaces_all;
        Write { count: raft_log::count(&batch), batch, write_id: self.last_write_id, replaces_all }
    }

    /// Applies a committed voter change.
    fn voters_changed(&mut self, change: &ConfChange) {
        let led = self.leads();
        if self.node.apply_conf_change(change).is_err() {
            return;
        }
        let before: Vec<NodeId> = self.voters.iter().map(Voter::node).collect();
        voters::apply(&mut self.voters, change);
        self.clear_reported_voters();
        let after: Vec<NodeId> = self.voters.iter().map(Voter::node).collect();
        if before != after {
            let names: Vec<String> = after.iter().map(NodeId::to_string).collect();
            self.log_messages.push((Level::Info, format!("quorum voters changed to {}", names.join(", "))));
        }
        if change.node_id == self.peer && !self.votes() {
            if led {
                if let Some(best) = self.best_successor() {
                    self.node.raft.send_timeout_now(best);
                }
                let term = self.node.raft.term;
                self.node.raft.become_follower(term, 0);
            }
            let change_type = ConfChangeType::AddLearnerNode;
            let listens = ConfChange { change_type, node_id: self.peer, ..ConfChange::default() };
            let _ = self.node.apply_conf_change(&listens);
            self.reset_election_timeout();
        }
    }

    /// The most up-to-date of the other responsive voters. Ties go round-robin, so that repeated transfers reach every
    /// voter.
    fn best_successor(&self) -> Option<Peer> {
        let of = |peer: Peer| self.node.raft.prs().get(peer).filter(|_| self.is_responsive(peer)).map(|p| p.matched);
        let others = self.voters.iter().map(|voter| voter.peer).filter(|peer| *peer != self.peer);
        others
            .filter_map(|peer| Some((of(peer)?, peer)))
            .max_by_key(|(matched, peer)| (*matched, *peer > self.peer, !peer))
            .map(|b| b.1)
    }

    /// Routes a message. Voters send to each other directly, while observers send requests and receive responses.
    fn send(&mut self, to: Peer, bytes: Vec<u8>) {
        // Drop messages for an earlier Raft log of this node.
        let Some(node) = node_of(to).filter(|node| *node != self.config.node) else { return };
        if !self.votes() {
            self.requests.push((node, bytes));
        } else if !self.leads() || self.voters.iter().any(|voter| voter.peer == to) {
            // The recipient is a leader or candidate and therefore a voter, even if the local log does not show that
            // yet.
            self.messages.push((node, bytes));
        } else {
            self.responses.push((to, bytes));
        }
    }

    /// Whether a non-leader has entries that are not on disk yet. They must be persisted before it becomes the leader.
    fn is_writing(&self) -> bool {
        let log = &self.node.raft.raft_log;
        !self.leads() && log.persisted < log.last_index()
    }
}

/// One line, for the messages of failed tests.
impl std::fmt::Debug for Quorum {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let raft = &self.node.raft;
        let voters: Vec<Peer> = self.voters.iter().map(|voter| voter.peer).collect();
        write!(
            f,
            "Quorum({} {:?} of {voters:?} in term {}, leader {:?}, ",
            self.peer,
            raft.state,
            raft.term,
            self.leader()
        )?;
        write!(f, "applied {})", self.applied())
    }
}

/// The contents of a Raft log write.
#[derive(Clone, Copy)]
enum WriteContents<'a> {
    /// New entries.
    Entries(&'a [raft::eraftpb::Entry]),
    /// The snapshot and everything after it.
    Everything,
}

fn raft_index_of(message: &Message) -> Index {
    message.get_snapshot().get_metadata().index
}

#[cfg(test)]
mod tests;
