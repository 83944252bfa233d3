//! Quorum membership, managed by the leader: tracks observers, restores the vote of a node whose disk was replaced,
//! keeps voter information in the log current, and adds and removes voters. Only one change is in progress at a time.
//!
//! A voter whose disk was replaced is removed before its new Raft log is added. In the other order, a quorum of three
//! would have four voters for a while, and could not lose any of its three nodes.
//!
//! Observers are not recorded in the log. Only the leader knows them, and they announce themselves again to a new
//! leader.

use super::message::Hello;
use super::voters::{Voter, add_voter_change, remove_voter_change, vacate_change};
use super::{NodeProgress, Peer, Quorum, node_of};
use kq_base::types::{Millis, NodeId, Uuid};
use kq_config::VOTERS_MAX;
use raft::eraftpb::{ConfChange, ConfChangeType};
use raft::{Progress, ProgressState, StateRole};

/// Maximum number of observers.
const OBSERVERS_MAX: usize = 1000;
/// An observer is dropped after this many election timeouts without contact.
const OBSERVER_EXPIRY_ELECTION_TIMEOUTS: i64 = 10;
/// Maximum number of entries that a new voter may lag behind, to allow for entries in flight.
const NEW_VOTER_LAG_MAX: u64 = 100;

/// The leader's view of another node.
#[derive(Debug, Default)]
pub(super) struct Contact {
    /// The last `Hello` received from the node.
    pub hello: Option<Hello>,
    pub last_contact: Option<Millis>,
    pub caught_up: Option<Millis>,
}

/// Why a voter change was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoterChangeError {
    /// This node is not the leader, or has not yet applied an entry of its own term.
    NotLeader,
    /// A voter with this node id already exists.
    Duplicate,
    /// No voter or observer has this node id and directory id.
    NotFound,
    /// The change would remove the only voter or exceed the maximum number of voters.
    Impossible,
    /// Another change is in progress, or the new voter is too far behind. The request can be retried.
    NotYet,
}

impl Quorum {
    /// Handles a `Hello`, in which a node identifies itself.
    pub(super) fn handle_hello(&mut self, hello: Hello) {
        self.reset_contacts_on_new_term();
        let peer = hello.peer;
        self.record_move(peer, &hello.address);
        let votes = self.voters.iter().any(|voter| voter.peer == peer);
        if self.leads() && peer != self.peer && (votes || self.contacts.len() < OBSERVERS_MAX + VOTERS_MAX) {
            let contact = self.contacts.entry(peer).or_default();
            contact.hello = Some(hello);
            contact.last_contact = Some(self.clock);
            self.maintain_membership();
        }
        // A voter that asks a bootstrap server may not know this node's address.
        if !votes || !self.config.servers.is_empty() {
            self.responses.push((peer, self.codec.hello_response(&self.hello_response(peer))));
        }
    }

    /// Records that a message was received from another node.
    pub(super) fn record_contact(&mut self, peer: Peer) {
        self.reset_contacts_on_new_term();
        if !self.leads() {
            return;
        }
        let Some(progress) = self.node.raft.prs().get(peer) else { return };
        let has_all = progress.matched >= self.node.raft.raft_log.last_index();
        let contact = self.contacts.entry(peer).or_default();
        contact.last_contact = Some(self.clock);
        if has_all {
            contact.caught_up = contact.last_contact;
        }
    }

    /// Whether the first snapshot is due. An observer learns the voter set only from a snapshot, and a leader cannot
    /// take one later without dropping the vacancies from its log.
    pub fn wants_snapshot(&self) -> bool {
        let mut observers = self.contacts.iter().filter(|(_, contact)| contact.hello.is_some());
        let waits = |(peer, _): (&Peer, &Contact)| self.node.raft.prs().get(*peer).is_none();
        let is_needed = (self.voters.len() > 1 && self.applied() > 0) || (self.leads() && observers.any(waits));
        self.node.store().base().index == 0 && is_needed
    }

    /// Promotes the observer with this node id and directory id to a voter.
    ///
    /// # Errors
    /// The reason why the change was rejected.
    pub fn add_voter(
        &mut self,
        id: NodeId,
        directory: Uuid,
        address: Option<(String, u16)>,
    ) -> Result<(), VoterChangeError> {
        self.may_change()?;
        if self.voters.iter().any(|voter| voter.node() == id) {
            return Err(VoterChangeError::Duplicate);
        }
        if self.voters.len() >= VOTERS_MAX {
            return Err(VoterChangeError::Impossible);
        }
        let observers = self.contacts.values().filter_map(|contact| contact.hello.as_ref());
        let wanted = |hello: &&Hello| node_of(hello.peer) == Some(id) && hello.directory == directory;
        let hello = observers.filter(wanted).max_by_key(|hello| self.contacts[&hello.peer].last_contact);
        let hello = hello.ok_or(VoterChangeError::NotFound)?.clone();
        if !self.has_caught_up(hello.peer) || self.is_unresponsive(hello.peer) {
            return Err(VoterChangeError::NotYet);
        }
        self.change_voters(&add_voter_change(&Voter {
            peer: hello.peer,
            directory,
            address: address.or(hello.address),
            was: 0,
        }))
    }

    /// Removes the voter with this node id and directory id. A zero directory id matches any.
    ///
    /// # Errors
    /// The reason why the change was rejected.
    pub fn remove_voter(&mut self, id: NodeId, directory: Uuid) -> Result<(), VoterChangeError> {
        self.may_change()?;
        let wanted = |voter: &&Voter| voter.node() == id && (directory.is_zero() || voter.directory == directory);
        let peer = self.voters.iter().find(wanted).ok_or(VoterChangeError::NotFound)?.peer;
        if self.voters.len() == 1 {
            return Err(VoterChangeError::Impossible);
        }
        let rest: Vec<Peer> = self.voters.iter().map(|voter| voter.peer).filter(|other| *other != peer).collect();
        let responsive = rest.iter().filter(|other| self.is_responsive(**other)).count();
        // A majority of the remaining voters must be reachable, so that the quorum can still commit and add voters.
        if responsive <= rest.len() / 2 {
            return Err(VoterChangeError::NotYet);
        }
        self.change_voters(&remove_voter_change(peer))
    }

    /// Whether the leader has a voter change in progress.
    pub fn is_changing(&self) -> bool {
        self.node.raft.has_pending_conf()
    }

    /// Transfers leadership to this voter.
    ///
    /// # Errors
    /// The reason why the transfer was rejected.
    pub fn transfer_to(&mut self, id: NodeId) -> Result<(), VoterChangeError> {
        if !self.leads() {
            return Err(VoterChangeError::NotLeader);
        }
        let voters = self.voters.iter().filter(|voter| voter.node() == id);
        let voter = voters.max_by_key(|voter| self.contacts.get(&voter.peer).and_then(|contact| contact.last_contact));
        let peer = voter.ok_or(VoterChangeError::NotFound)?.peer;
        if peer != self.peer {
            self.node.transfer_leader(peer);
            self.reset_election_timeout();
        }
        Ok(())
    }

    /// On the leader, updates the observers and proposes the next voter change, if one is needed.
    pub(super) fn maintain_membership(&mut self) {
        self.reset_contacts_on_new_term();
        if !self.leads() {
            return;
        }
        self.update_observers();
        if self.may_change().is_ok()
            && let Some(change) = self.wanted_change()
        {
            let _ = self.change_voters(&change);
        }
    }

    /// Clears the contacts when leadership changes, because they are valid for one term only.
    fn reset_contacts_on_new_term(&mut self) {
        let term = self.leads().then_some(self.node.raft.term);
        if self.led != term {
            self.led = term;
            self.led_since = self.clock;
            self.contacts.clear();
        }
    }

    /// Starts replication to new observers and stops it for those that have timed out.
    fn update_observers(&mut self) {
        let expiry_ms = self.config.election_ms.saturating_mul(OBSERVER_EXPIRY_ELECTION_TIMEOUTS);
        let mut changes = Vec::new();
        for peer in self.contacts.keys().copied().collect::<Vec<_>>() {
            let is_followed = self.node.raft.prs().get(peer).is_some();
            let votes = self.voters.iter().any(|voter| voter.peer == peer);
            let has_sent_hello = self.contacts.get(&peer).is_some_and(|contact| contact.hello.is_some());
            if !votes && (!has_sent_hello || self.ms_since_contact(peer) >= expiry_ms) {
                self.contacts.remove(&peer);
                changes.extend(is_followed.then_some((ConfChangeType::RemoveNode, peer)));
            } else if !is_followed && self.node.store().base().index > 0 {
                changes.push((ConfChangeType::AddLearnerNode, peer));
            }
        }
        for (change_type, node_id) in changes {
            let change = ConfChange { change_type, node_id, ..ConfChange::default() };
            let _ = self.node.apply_conf_change(&change);
        }
    }

    fn wanted_change(&self) -> Option<ConfChange> {
        let replaced = |voter: &Voter| self.voters.iter().any(|other| other.node() == voter.node() && other != voter);
        // A leader of an earlier release adds the new Raft log first. If a node has two voters, remove the one whose
        // Raft log no longer responds.
        if let Some(old_voter) = self.voters.iter().find(|voter| replaced(voter) && self.is_unresponsive(voter.peer)) {
            return Some(remove_voter_change(old_voter.peer));
        }
        if let Some(own) = self.voters.iter().find(|voter| voter.peer == self.peer)
            && !self.is_own_voter_current()
        {
            let directory = self.config.directory;
            let address = self.config.address.clone();
            return Some(add_voter_change(&Voter { directory, address, ..own.clone() }));
        }
        let hellos = || self.contacts.values().filter_map(|contact| contact.hello.as_ref());
        let voters_of = |hello: &Hello| {
            let node = node_of(hello.peer);
            self.voters.iter().filter(move |voter| Some(voter.node()) == node)
        };
        let is_ready = |hello: &Hello| self.has_caught_up(hello.peer) && !self.is_unresponsive(hello.peer);
        let addition = hellos().find_map(|hello| {
            let Hello { peer, directory, address, .. } = hello;
            let reported = Voter { peer: *peer, directory: *directory, address: address.clone(), was: 0 };
            if let Some(known) = self.voters.iter().find(|voter| voter.peer == *peer) {
                let is_new = known.directory != reported.directory || known.address != reported.address;
                return is_new.then(|| add_voter_change(&Voter { was: known.was, ..reported }));
            }
            let is_wanted = hello.auto_join || (address.is_some() && self.vacancies.contains(reported.node()));
            let can_add_voter = voters_of(hello).next().is_none() && self.voters.len() < VOTERS_MAX;
            (is_wanted && can_add_voter && is_ready(hello)).then(|| add_voter_change(&reported))
        });
        addition.or_else(|| {
            let mut new_raft_logs = hellos().filter(|hello| hello.address.is_some() && is_ready(hello));
            new_raft_logs.find_map(|hello| {
                let lost = voters_of(hello).next()?.peer;
                voters_of(hello).all(|voter| self.is_unresponsive(voter.peer)).then(|| vacate_change(lost))
            })
        })
    }

    fn may_change(&self) -> Result<(), VoterChangeError> {
        let raft = &self.node.raft;
        if !self.leads() || !raft.apply_to_current_term() {
            return Err(VoterChangeError::NotLeader);
        }
        if self.is_changing() || raft.lead_transferee.is_some() {
            return Err(VoterChangeError::NotYet);
        }
        Ok(())
    }

    fn change_voters(&mut self, change: &ConfChange) -> Result<(), VoterChangeError> {
        self.node.propose_conf_change(Vec::new(), change.clone()).map_err(|_| VoterChangeError::NotYet)
    }

    /// Whether the peer has the snapshot and nearly all later entries.
    fn has_caught_up(&self, peer: Peer) -> bool {
        let raft = &self.node.raft;
        let last = raft.raft_log.last_index();
        let has =
            |p: &Progress| p.state != ProgressState::Snapshot && p.matched > 0 && p.matched + NEW_VOTER_LAG_MAX >= last;
        raft.prs().get(peer).is_some_and(has)
    }

    /// Whether the peer has been silent for an election timeout.
    fn is_unresponsive(&self, peer: Peer) -> bool {
        peer != self.peer && self.ms_since_contact(peer) >= self.config.election_ms
    }

    /// Whether this leader had recent contact with the peer, and none since with another Raft log of the same node.
    pub(super) fn is_responsive(&self, peer: Peer) -> bool {
        let last_contact = self.contacts.get(&peer).and_then(|contact| contact.last_contact);
        let mut others = self.contacts.iter().filter(|(other, _)| **other != peer && node_of(**other) == node_of(peer));
        let is_replaced = others.any(|(_, contact)| contact.last_contact > last_contact);
        let is_near =
            last_contact.is_some() && self.ms_since_contact(peer) <= self.config.heartbeat_ms.saturating_mul(2);
        peer == self.peer || (is_near && !is_replaced)
    }

    fn ms_since_contact(&self, peer: Peer) -> Millis {
        let last_contact = self.contacts.get(&peer).and_then(|contact| contact.last_contact);
        self.clock.saturating_sub(last_contact.unwrap_or(self.led_since).max(self.led_since))
    }

    pub(super) fn leads(&self) -> bool {
        self.node.raft.state == StateRole::Leader
    }

    /// The replication progress of a voter or observer.
    pub(super) fn node_progress(&self, voter: &Voter) -> NodeProgress {
        let raft = &self.node.raft;
        let contact = self.contacts.get(&voter.peer);
        let own = voter.peer == self.peer;
        let now = (own && self.leads()).then_some(self.clock);
        let end = match raft.prs().get(voter.peer) {
            _ if own => Some(raft.raft_log.persisted),
            Some(progress) if self.leads() => Some(progress.matched),
            _ => None,
        };
        NodeProgress {
            node: voter.node(),
            directory: voter.directory,
            address: voter.address.clone(),
            end,
            last_contact: now.or_else(|| contact?.last_contact),
            caught_up: now.or_else(|| contact?.caught_up),
        }
    }

    /// The replication progress of all observers.
    pub(super) fn observers(&self) -> Vec<NodeProgress> {
        let hellos = self.contacts.values().filter_map(|contact| contact.hello.as_ref());
        let others = hellos.filter(|hello| self.voters.iter().all(|voter| voter.peer != hello.peer));
        let observer = |hello: &Hello| {
            let Hello { peer, directory, address, .. } = hello.clone();
            self.node_progress(&Voter { peer, directory, address, was: 0 })
        };
        others.map(observer).collect()
    }
}
