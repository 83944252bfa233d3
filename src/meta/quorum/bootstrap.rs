//! Quorum bootstrap: a node either forms a new cluster with the other initial voters or discovers an existing one.
//!
//! An empty Raft log is ambiguous. The cluster may be new, or the disk may have been replaced and the node's earlier
//! votes forgotten. So the node does not vote, and first queries the others:
//!
//! - If any of them has entries, the cluster exists. The node joins as an observer under a fresh peer id, and the
//!   leader later replaces the node's old voter with it ([`super::reconfiguration`]).
//! - If none has entries, they form the cluster. A node that does so announces which Raft logs took part. Any of
//!   those that is still unchanged forms the cluster too.
//! - If some are unreachable, a majority proceeds without them after a delay. If those had the only copy of an existing
//!   cluster's metadata, the result is a second cluster. Its [formation](super::formation) keeps the two apart.

use super::formation::{initial_term, shared_seed};
use super::message::HelloResponse;
use super::store::{Base, Store, conf};
use super::voters::{Voter, initial_peer_id, node_of};
use super::{Peer, Quorum, QuorumConfig, raft_node};
use kq_base::collections::SmallMap;
use kq_base::event::{DisconnectReason, Level};
use kq_base::types::{Millis, NodeId};
use kq_config::VOTERS_MAX;
use raft::eraftpb::HardState;
use std::collections::BTreeSet;

/// Number of election timeouts after which a majority forms a cluster without the other initial voters.
const BOOTSTRAP_ELECTION_TIMEOUTS: i64 = 4;

/// State of a node that does not know yet whether a cluster exists.
#[derive(Debug)]
pub(super) struct Bootstrap {
    since: Millis,
    /// Initial voters that do not know of a cluster either.
    others: SmallMap<NodeId, HelloResponse>,
    /// Nodes that accept and then close the connection. They may belong to a cluster that this node does not know.
    closed: BTreeSet<NodeId>,
    error_logged: bool,
}

impl Bootstrap {
    pub(crate) fn new(now: Millis) -> Bootstrap {
        Bootstrap { since: now, others: SmallMap::new(), closed: BTreeSet::new(), error_logged: false }
    }
}

impl Quorum {
    /// Reports a sign that `node` does not lead. A new leader does not know the observers, so one that follows `node`
    /// announces itself to all voters, until a leader sends to it.
    pub fn doubt_leader(&mut self, node: NodeId) {
        self.is_leader_doubted |= !self.votes() && self.leader() == Some(node);
    }

    fn trusted_leader(&self) -> Option<NodeId> {
        if self.is_leader_doubted && !self.votes() { None } else { self.leader() }
    }

    /// When the next `Hello` is due, or `None` if none is needed.
    pub(super) fn hello_deadline(&self) -> Option<Millis> {
        let alone = self.config.alone || (self.votes() && self.voters.len() == 1);
        // A node without a leader may have been removed as a voter, in which case no node contacts it unprompted.
        let needs_hello = match self.trusted_leader() {
            Some(id) => id != self.config.node && self.votes() && !self.is_own_voter_current(),
            None => true,
        };
        (needs_hello && !alone).then_some(self.hello_at)
    }

    pub(super) fn send_hello_if_due(&mut self, now: Millis) {
        if self.hello_deadline().is_none_or(|at| at > now) {
            return;
        }
        self.hello_at = now.saturating_add((self.config.heartbeat_ms / 2).max(1));
        let hello = self.hello();
        if let Some(leader) = self.trusted_leader() {
            return self.messages.push((leader, hello));
        }
        let QuorumConfig { node, founders, servers, .. } = &self.config;
        let voters = self.voters.iter().chain(&self.reported_voters).map(Voter::node);
        let mut all: Vec<NodeId> = founders.iter().chain(servers).copied().chain(voters).collect();
        all.sort_unstable();
        all.dedup();
        self.requests.extend(all.into_iter().filter(|id| id != node).map(|id| (id, hello.clone())));
        self.form_cluster_if_ready(now);
    }

    /// Records the loss of a connection on which this node sent a `Hello`.
    pub fn on_request_connection_lost(&mut self, node: NodeId, reason: DisconnectReason) {
        let Some(bootstrap) = &mut self.bootstrap else { return };
        match reason {
            DisconnectReason::Broken => bootstrap.closed.insert(node),
            DisconnectReason::Refused | DisconnectReason::Unreached => bootstrap.closed.remove(&node),
        };
    }

    /// Keeps this node from forming a cluster, because its directories show that one exists. Returns whether it might
    /// have formed one otherwise.
    pub fn join_only(&mut self) -> bool {
        self.bootstrap.take().is_some()
    }

    /// Builds this node's response to a `Hello`.
    pub(super) fn hello_response(&self, to: Peer) -> HelloResponse {
        // An initial voter that has stopped bootstrapping without forming the cluster knows that one exists.
        let is_joining = self.config.founders.contains(&self.config.node) && self.bootstrap.is_none() && !self.votes();
        HelloResponse {
            to,
            peer: self.peer,
            directory: self.config.directory,
            address: self.config.address.clone(),
            empty: self.node.raft.raft_log.last_index() == 0 && !is_joining,
            voters: self.voters.clone(),
        }
    }

    /// Handles another node's description of the quorum.
    pub(super) fn handle_hello_response(&mut self, known: HelloResponse) {
        let Some(node) = node_of(known.peer).filter(|_| known.to == self.peer) else { return };
        self.record_voter_address(&known);
        self.record_move(known.peer, &known.address);
        let Some(bootstrap) = &mut self.bootstrap else {
            if !self.votes() && self.node.raft.raft_log.last_index() == 0 && !known.voters.is_empty() {
                self.voters = known.voters;
            } else if self.leader().is_none() {
                for voter in known.voters {
                    let mut others = self.voters.iter().chain(&self.reported_voters);
                    if others.all(|other| other.node() != voter.node()) && self.reported_voters.len() < VOTERS_MAX {
                        self.reported_voters.push(voter);
                    }
                }
            }
            return;
        };
        let own = initial_peer_id(self.config.node);
        let is_already_formed = known.voters.iter().any(|voter| voter.peer == own && voter.was == self.peer);
        if (known.empty || is_already_formed) && self.config.founders.contains(&node) {
            bootstrap.others.insert(node, known);
        } else if !known.empty {
            let message =
                "joining an existing cluster: this node has no metadata and will fetch it from the other nodes";
            self.log_messages.push((Level::Info, message.to_owned()));
            self.bootstrap = None;
            self.voters = known.voters;
            return;
        }
        match is_already_formed {
            true => self.form_cluster(),
            false => self.form_cluster_if_ready(self.clock),
        }
    }

    /// Remembers the address that a voter reports, which may not be in the log yet.
    fn record_voter_address(&mut self, known: &HelloResponse) {
        let is_voter = known.voters.iter().any(|voter| voter.peer == known.peer);
        let mut all = self.voters.iter().chain(&self.reported_voters);
        let is_known = all.any(|voter| node_of(known.peer) == Some(voter.node()) && voter.address.is_some());
        if is_voter && !is_known && known.address.is_some() && self.reported_voters.len() < VOTERS_MAX {
            let HelloResponse { peer, directory, address, .. } = known.clone();
            self.reported_voters.push(Voter { peer, directory, address, was: 0 });
        }
    }

    /// Drops voters learned from other nodes in favor of the log. The leader is kept, because it must stay reachable
    /// until the log catches up.
    pub(super) fn clear_reported_voters(&mut self) {
        let leader = self.leader();
        self.reported_voters.retain(|voter| Some(voter.node()) == leader);
        self.forget_recorded_moves();
    }

    fn form_cluster_if_ready(&mut self, now: Millis) {
        let Some(bootstrap) = &mut self.bootstrap else { return };
        let present = bootstrap.others.len() + 1;
        let all = self.config.founders.len();
        if present == all {
            return self.form_cluster();
        }
        let timeout_ms = self.config.election_ms.saturating_mul(BOOTSTRAP_ELECTION_TIMEOUTS);
        if present > all / 2 && now.saturating_sub(bootstrap.since) >= timeout_ms {
            let is_absent = |id: &&NodeId| **id != self.config.node && !bootstrap.others.contains_key(id);
            if let Some(id) = self.config.founders.iter().filter(is_absent).find(|id| bootstrap.closed.contains(id)) {
                let message = format!(
                    "cannot form a cluster: node {id} is running but closes the connection, so it may belong to \
                     another cluster (hint: to join that cluster, stop this node, empty its log directories and \
                     start it again)"
                );
                if !std::mem::replace(&mut bootstrap.error_logged, true) {
                    self.log_messages.push((Level::Error, message));
                }
                return;
            }
            let absent: Vec<String> = self.config.founders.iter().filter(is_absent).map(NodeId::to_string).collect();
            let message = format!(
                "forming the cluster without node {}, which is unreachable (hint: this is only safe for a new \
                 cluster)",
                absent.join(" and ")
            );
            self.log_messages.push((Level::Warn, message));
            self.form_cluster();
        }
    }

    /// Forms a new cluster with this node as one of the initial voters.
    fn form_cluster(&mut self) {
        let Some(Bootstrap { others, .. }) = self.bootstrap.take() else { return };
        let own_response = self.hello_response(0);
        let voter = |id: &NodeId| {
            let Some(known) = (if *id == self.config.node { Some(&own_response) } else { others.get(id) }) else {
                // Another node may have been in contact with it.
                let mut reported = others.values().flat_map(|known| &known.voters);
                let reported = reported.find(|voter| voter.peer == initial_peer_id(*id)).cloned();
                return reported.unwrap_or(Voter { peer: initial_peer_id(*id), ..Voter::default() });
            };
            // A node that has already formed the cluster reports its new peer id, and its earlier one as a voter.
            let formed = known.voters.iter().find(|voter| voter.peer == known.peer);
            let was = formed.map_or(known.peer, |voter| voter.was);
            Voter { peer: initial_peer_id(*id), directory: known.directory, address: known.address.clone(), was }
        };
        let voters: Vec<Voter> = self.config.founders.iter().map(voter).collect();
        // The Raft log may hold an earlier attempt under a different peer id.
        self.peer = initial_peer_id(self.config.node);
        self.base_unwritten = true;
        let base = Base { voters: voters.clone(), ..Base::default() };
        let formed = others.values().map(|known| &known.voters).find(|voters| !voters.is_empty());
        let hard = HardState { term: initial_term(shared_seed(formed.unwrap_or(&voters))), ..HardState::default() };
        let store = Store::new(hard, conf(&voters, None), base, Vec::new());
        self.node = raft_node(&self.config, self.peer, 0, store);
        self.voters = voters;
        self.reset_election_timeout();
        self.expedite_election(0);
        for (id, other) in others.iter() {
            self.messages.push((*id, self.codec.hello_response(&self.hello_response(other.peer))));
        }
        // The lowest node id campaigns immediately, to avoid waiting for an election timeout.
        if others.keys().all(|id| *id > self.config.node) {
            self.campaign();
        }
    }

    /// Whether the log has this voter's current directory id and address.
    pub(super) fn is_own_voter_current(&self) -> bool {
        let own = self.voters.iter().find(|voter| voter.peer == self.peer);
        own.is_none_or(|own| own.directory == self.config.directory && own.address == self.config.address)
    }
}
