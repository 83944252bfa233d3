//! Quorum bootstrap: a node either forms a new cluster with the other initial voters or discovers an existing one.
//!
//! An empty journal is ambiguous. The cluster may be new, or the disk may have been replaced and the node's earlier
//! votes forgotten. So the node does not vote, and first queries the others:
//!
//! - If any of them has entries, the cluster exists. The node joins as an observer under a fresh peer id, and the
//!   leader later replaces the node's old voter with it ([`super::reconfiguration`]).
//! - If none has entries, they form the cluster. A node that does so tells the others which journals took part. Any of
//!   those that is still unchanged forms the cluster too.
//! - If some are unreachable, a majority proceeds without them after a delay. This is unsafe if one voter never
//!   started, a second has its disk replaced and the third is down, because the first two cannot tell that a cluster
//!   exists. Starting all voters of a new cluster once rules this out.

use super::message::{Hello, Known};
use super::store::{Base, Store, conf};
use super::voters::{Voter, founder, node_of};
use super::{Peer, Quorum, QuorumConfig, raft_node};
use crate::config::VOTERS_MAX;
use crate::event::{Level, Loss};
use crate::types::{Millis, NodeId};
use raft::eraftpb::HardState;
use std::collections::{BTreeMap, BTreeSet};

/// Number of election timeouts after which a majority forms a cluster without the other initial voters.
const FOUNDING_ELECTIONS: i64 = 4;

/// State of a node that does not know yet whether a cluster exists.
#[derive(Debug)]
pub(super) struct Founding {
    since: Millis,
    /// Initial voters that do not know of a cluster either.
    others: BTreeMap<NodeId, Known>,
    /// Nodes that accept and then close the connection. They may belong to a cluster that this node does not know.
    closed: BTreeSet<NodeId>,
    is_told: bool,
}

impl Founding {
    pub fn new(now: Millis) -> Founding {
        Founding { since: now, others: BTreeMap::new(), closed: BTreeSet::new(), is_told: false }
    }
}

impl Quorum {
    /// When the next `Hello` is due, or `None` if none is needed.
    pub(super) fn greet_deadline(&self) -> Option<Millis> {
        let alone = self.config.alone || (self.votes() && self.voters.len() == 1);
        // A node without a leader may have been removed as a voter, in which case no node contacts it unprompted.
        let wants = match self.leader() {
            Some(id) => id != self.config.node && self.votes() && !self.is_known(),
            None => true,
        };
        (wants && !alone).then_some(self.greet_at)
    }

    pub(super) fn greet_if_due(&mut self, now: Millis) {
        if self.greet_deadline().is_none_or(|at| at > now) {
            return;
        }
        self.greet_at = now.saturating_add((self.config.heartbeat_ms / 2).max(1));
        let hello = self.codec.hello(&Hello {
            peer: self.peer,
            directory: self.config.directory,
            address: self.config.address.clone(),
            joins: self.config.joins && self.config.address.is_some(),
        });
        if let Some(leader) = self.leader() {
            return self.messages.push((leader, hello));
        }
        let QuorumConfig { node, founders, servers, .. } = &self.config;
        let voters = self.voters.iter().chain(&self.heard_of).map(Voter::node);
        let mut all: Vec<NodeId> = founders.iter().chain(servers).copied().chain(voters).collect();
        all.sort_unstable();
        all.dedup();
        self.asks.extend(all.into_iter().filter(|id| id != node).map(|id| (id, hello.clone())));
        self.found_if_ready(now);
    }

    /// Records the loss of a connection on which this node sent a `Hello`.
    pub fn turned_away(&mut self, node: NodeId, loss: Loss) {
        let Some(founding) = &mut self.founding else { return };
        match loss {
            Loss::Broken => founding.closed.insert(node),
            Loss::Refused | Loss::Unreached => founding.closed.remove(&node),
        };
    }

    /// Builds this node's response to a `Hello`.
    pub(super) fn known(&self, to: Peer) -> Known {
        Known {
            to,
            peer: self.peer,
            directory: self.config.directory,
            address: self.config.address.clone(),
            empty: self.node.raft.raft_log.last_index() == 0,
            voters: self.voters.clone(),
        }
    }

    /// Handles another node's description of the quorum.
    pub(super) fn hear_known(&mut self, known: Known) {
        let Some(node) = node_of(known.peer).filter(|_| known.to == self.peer) else { return };
        self.note_where(&known);
        let Some(founding) = &mut self.founding else {
            if !self.votes() && self.node.raft.raft_log.last_index() == 0 && !known.voters.is_empty() {
                self.voters = known.voters;
            } else if self.leader().is_none() {
                for voter in known.voters {
                    let mut others = self.voters.iter().chain(&self.heard_of);
                    if others.all(|other| other.node() != voter.node()) && self.heard_of.len() < VOTERS_MAX {
                        self.heard_of.push(voter);
                    }
                }
            }
            return;
        };
        let own = founder(self.config.node);
        let was_there = known.voters.iter().any(|voter| voter.peer == own && voter.was == self.peer);
        if (known.empty || was_there) && self.config.founders.contains(&node) {
            founding.others.insert(node, known);
        } else if !known.empty {
            let message =
                "joining an existing cluster: this node has no metadata and will fetch it from the other nodes";
            self.notes.push((Level::Info, message.to_owned()));
            self.founding = None;
            self.voters = known.voters;
            return;
        }
        match was_there {
            true => self.found(),
            false => self.found_if_ready(self.clock),
        }
    }

    /// Remembers the address that a voter reports, which may not be in the log yet.
    fn note_where(&mut self, known: &Known) {
        let is_voter = known.voters.iter().any(|voter| voter.peer == known.peer);
        let mut all = self.voters.iter().chain(&self.heard_of);
        let is_known = all.any(|voter| node_of(known.peer) == Some(voter.node()) && voter.address.is_some());
        if is_voter && !is_known && known.address.is_some() && self.heard_of.len() < VOTERS_MAX {
            let Known { peer, directory, address, .. } = known.clone();
            self.heard_of.push(Voter { peer, directory, address, was: 0 });
        }
    }

    /// Drops voters learned from other nodes in favor of the log. The leader is kept, because it must stay reachable
    /// until the log catches up.
    pub(super) fn forget_hearsay(&mut self) {
        let leader = self.leader();
        self.heard_of.retain(|voter| Some(voter.node()) == leader);
    }

    fn found_if_ready(&mut self, now: Millis) {
        let Some(founding) = &mut self.founding else { return };
        let (there, all) = (founding.others.len() + 1, self.config.founders.len());
        if there == all {
            return self.found();
        }
        let patience = self.config.election_ms.saturating_mul(FOUNDING_ELECTIONS);
        if there > all / 2 && now.saturating_sub(founding.since) >= patience {
            let is_absent = |id: &&NodeId| **id != self.config.node && !founding.others.contains_key(id);
            if let Some(id) = self.config.founders.iter().filter(is_absent).find(|id| founding.closed.contains(id)) {
                let message = format!(
                    "cannot form a cluster: node {id} is running but closes the connection, so it may belong to \
                     another cluster (hint: to join that cluster, stop this node, empty its log directories and \
                     start it again)"
                );
                if !std::mem::replace(&mut founding.is_told, true) {
                    self.notes.push((Level::Error, message));
                }
                return;
            }
            let absent: Vec<String> = self.config.founders.iter().filter(is_absent).map(NodeId::to_string).collect();
            let message = format!(
                "forming the cluster without node {}, which is unreachable (hint: this is only safe for a new \
                 cluster)",
                absent.join(" and ")
            );
            self.notes.push((Level::Warn, message));
            self.found();
        }
    }

    /// Forms a new cluster with this node as one of the initial voters.
    fn found(&mut self) {
        let Some(Founding { others, .. }) = self.founding.take() else { return };
        let me = self.known(0);
        let voter = |id: &NodeId| {
            let Some(known) = (if *id == self.config.node { Some(&me) } else { others.get(id) }) else {
                // Another node may have been in contact with it.
                let mut told = others.values().flat_map(|known| &known.voters);
                let told = told.find(|voter| voter.peer == founder(*id)).cloned();
                return told.unwrap_or(Voter { peer: founder(*id), ..Voter::default() });
            };
            // A node that has already formed the cluster reports its new peer id, and knows its earlier one itself.
            let was = if known.peer == founder(*id) { 0 } else { known.peer };
            Voter { peer: founder(*id), directory: known.directory, address: known.address.clone(), was }
        };
        let voters: Vec<Voter> = self.config.founders.iter().map(voter).collect();
        // The journal may hold an earlier attempt under a different peer id.
        (self.peer, self.unmarked) = (founder(self.config.node), true);
        let base = Base { voters: voters.clone(), ..Base::default() };
        let store = Store::new(HardState::default(), conf(&voters, None), base, Vec::new());
        self.node = raft_node(&self.config, self.peer, 0, store);
        self.voters = voters;
        self.retime();
        self.hurry_election(0);
        for (id, other) in &others {
            self.messages.push((*id, self.codec.known(&self.known(other.peer))));
        }
        // The lowest node id campaigns immediately, to avoid waiting for an election timeout.
        if others.keys().all(|id| *id > self.config.node) {
            self.campaign();
        }
    }

    /// Whether the log has this voter's current directory id and address.
    pub(super) fn is_known(&self) -> bool {
        let own = self.voters.iter().find(|voter| voter.peer == self.peer);
        own.is_none_or(|own| own.directory == self.config.directory && own.address == self.config.address)
    }
}
