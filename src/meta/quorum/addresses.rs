//! Voters that have moved to another address.
//!
//! Only a leader can change an address in the log, and none is elected while the voters look for each other at their old
//! ones. Nodes therefore also exchange their addresses in the `Hello`s that they send to the bootstrap servers.

use super::message::Hello;
use super::{Peer, Quorum, Voter};

impl Quorum {
    /// The voters whose own address differs from the one in the local log, each with its own.
    pub fn moved_voters(&self) -> &[Voter] {
        &self.moved
    }

    /// Records the address that a node reports for itself.
    pub(super) fn record_move(&mut self, peer: Peer, address: &Option<(String, u16)>) {
        if self.config.servers.is_empty() || address.is_none() || peer == self.peer {
            return;
        }
        self.moved.retain(|voter| voter.peer != peer);
        let known = self.voters.iter().chain(&self.reported_voters).find(|voter| voter.peer == peer);
        if let Some(known) = known.filter(|known| known.address != *address) {
            self.moved.push(Voter { address: address.clone(), ..known.clone() });
        }
    }

    /// Forgets the moves that the log now has, and those of removed voters.
    pub(super) fn forget_recorded_moves(&mut self) {
        let known = self.voters.iter().chain(&self.reported_voters);
        self.moved
            .retain(|moved| known.clone().any(|voter| voter.peer == moved.peer && voter.address != moved.address));
    }

    /// Asks the bootstrap servers for their addresses. A follower that still receives from a moved leader needs this.
    pub(super) fn ask_bootstrap_servers(&mut self) {
        let hello = self.hello();
        self.requests.extend(self.config.servers.iter().map(|server| (*server, hello.clone())));
    }

    /// This node's encoded `Hello`.
    pub(super) fn hello(&self) -> Vec<u8> {
        self.codec.hello(&Hello {
            peer: self.peer,
            directory: self.config.directory,
            address: self.config.address.clone(),
            auto_join: self.config.joins && self.config.address.is_some(),
        })
    }
}
