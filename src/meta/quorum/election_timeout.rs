//! Election timing. A node waits one to two election timeouts, derived from the seed and the term, and much less when
//! it knows that there is no leader.

use super::voters::initial_peer_id;
use super::{Peer, Quorum, node_of};
use kq_base::event::DisconnectReason;
use kq_base::simulation::splitmix;
use kq_base::types::NodeId;
use raft::StateRole;
use raft::eraftpb::{Message, MessageType};

/// Approximate number of ticks until the next election when the leader is known to be gone.
const FAST_ELECTION_TICKS: u64 = 4;

impl Quorum {
    /// Reports that recent messages to `node` may be lost. After a broken or timed-out connection they are sent again
    /// immediately. If the leader refuses connections, an election starts without waiting for the timeout.
    pub fn unreachable(&mut self, node: NodeId, reason: DisconnectReason) {
        if self.leader() == Some(node) {
            self.ask_bootstrap_servers();
        }
        match reason {
            DisconnectReason::Broken | DisconnectReason::Unreached if self.leads() => self.node.ping(),
            DisconnectReason::Broken | DisconnectReason::Unreached if self.leader() == Some(node) => {
                self.send_heartbeat_response()
            }
            DisconnectReason::Refused if self.leader() == Some(node) => self.expedite_election(0),
            DisconnectReason::Broken | DisconnectReason::Unreached | DisconnectReason::Refused => {}
        }
        let peers = self.node.raft.prs().iter().map(|(peer, _)| *peer);
        for peer in peers.filter(|peer| node_of(*peer) == Some(node)).collect::<Vec<Peer>>() {
            self.node.report_unreachable(peer);
            self.snapshot_lost(peer);
        }
    }

    /// Sends an unsolicited heartbeat response to the leader.
    fn send_heartbeat_response(&mut self) {
        let raft = &self.node.raft;
        let mut message = Message::default();
        message.set_msg_type(MessageType::MsgHeartbeatResponse);
        message.from = self.peer;
        message.to = raft.leader_id;
        message.term = raft.term;
        message.commit = raft.raft_log.committed;
        let bytes = self.codec.raft(&message);
        self.send(message.to, bytes);
    }

    /// Shortens elections at startup, before any leader is known. The wait doubles each time so that votes have time to
    /// arrive.
    pub(super) fn expedite_startup_election(&mut self) {
        let Some(elections) = self.startup_elections.filter(|_| self.votes()) else { return };
        if self.leader().is_some() {
            self.startup_elections = None;
        } else if self.node.raft.election_elapsed == 0 {
            self.startup_elections = Some(elections + 1);
            self.expedite_election(elections + 1);
        }
    }

    /// Starts the next election within a few ticks, with jitter, and allows votes to be granted immediately.
    pub(super) fn expedite_election(&mut self, doublings: u32) {
        let seed = self.seed();
        let raft = &mut self.node.raft;
        let mut state = seed ^ raft.term.wrapping_mul(0xa076_1d64_78bd_642f);
        let most = FAST_ELECTION_TICKS << doublings.min(8);
        let wait = (most / 2 + splitmix(&mut state) % most) as usize;
        let mut elapsed = raft.randomized_election_timeout().saturating_sub(1 + wait);
        if raft.leader_id > 0 {
            // A node that has had contact with a leader within the election timeout does not grant votes.
            elapsed = elapsed.max(raft.election_timeout());
        }
        raft.election_elapsed = raft.election_elapsed.max(elapsed);
    }

    /// Clears a silent leader on an observer or a stalled voter. In raft-rs, a non-voter never times out its leader.
    pub(super) fn expire_observed_leader(&mut self) {
        let raft = &mut self.node.raft;
        if (self.is_stalled || !raft.promotable()) && raft.election_elapsed >= raft.randomized_election_timeout() {
            raft.election_elapsed = 0;
            raft.leader_id = 0;
        }
    }

    pub(super) fn ticks_to_event(&self) -> i64 {
        let raft = &self.node.raft;
        let ticks = match raft.state {
            StateRole::Leader => {
                let heartbeat = raft.heartbeat_timeout().saturating_sub(raft.heartbeat_elapsed());
                heartbeat.min(raft.election_timeout().saturating_sub(raft.election_elapsed))
            }
            _ => raft.randomized_election_timeout().saturating_sub(raft.election_elapsed),
        };
        ticks.max(1) as i64
    }

    /// Replaces the election timeout that raft-rs draws from system randomness with one derived from the seed and the
    /// term.
    pub(super) fn reset_election_timeout(&mut self) {
        let seed = self.seed();
        let raft = &mut self.node.raft;
        let ticks = raft.election_timeout();
        let mut state = seed ^ raft.term.wrapping_mul(0xd6e8_feb8_6659_fd93);
        let more = splitmix(&mut state) % ticks as u64;
        raft.set_randomized_election_timeout(ticks + more as usize);
    }

    fn seed(&self) -> u64 {
        self.config.seed ^ initial_peer_id(self.config.node).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }
}
