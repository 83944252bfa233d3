//! Formations keep the logs of two quorums apart, even if both have the same cluster id and the same voters.
//!
//! A formation begins when voters with empty Raft logs form a cluster, or when an operator recovers a lost quorum. Its
//! number is the high half of the Raft term, so every entry and every Raft message names it, in a format that all
//! releases read. Clusters that were formed before 0.3.0 have formation 0.
//!
//! Founders that saw different participants choose different numbers. As in any election, the higher term then wins
//! among the nodes without entries, and a node without entries follows any leader that has committed some.

use super::message::{BadMessage, Codec, check};
use super::voters::Voter;
use super::{Index, Quorum, Term, node_of};
use kq_base::simulation::splitmix;
use kq_base::types::Uuid;
use raft::eraftpb::{Message, MessageType};

/// Number of low bits of a term that count elections.
const EPOCH_BITS: u32 = 32;
/// The highest number of a new cluster's formation. The numbers above it are left for recoveries.
const FIRST_FORMATION_MAX: u64 = 1 << 29;
/// A recovery raises the number by at most this much, at random, so that two recoveries of one quorum differ.
const RECOVERY_STEP_MAX: u64 = 1 << 16;

/// The formation that a term belongs to.
pub(crate) fn formation_of(term: Term) -> u64 {
    term >> EPOCH_BITS
}

/// The number of a term within its formation. Clients see it as the quorum's leader epoch.
pub fn epoch_of(term: Term) -> u64 {
    term & ((1 << EPOCH_BITS) - 1)
}

/// The term before a new cluster's first election.
pub(super) fn initial_term(mut seed: u64) -> Term {
    (1 + splitmix(&mut seed) % FIRST_FORMATION_MAX) << EPOCH_BITS
}

/// A seed that all founders with the same view compute: it combines the random peer ids under which they met.
pub(super) fn shared_seed(voters: &[Voter]) -> u64 {
    voters.iter().fold(0, |seed, voter| splitmix(&mut (seed ^ voter.was)))
}

/// The first term of a formation that replaces the one of `term`.
pub(super) fn recovered_term(term: Term, mut seed: u64) -> Term {
    (formation_of(term) + 1 + splitmix(&mut seed) % RECOVERY_STEP_MAX) << EPOCH_BITS | 1
}

impl Quorum {
    /// The formation that this node belongs to, once it has a committed entry.
    pub fn formation(&self) -> Option<u64> {
        let raft = &self.node.raft;
        (raft.raft_log.committed > 0).then(|| formation_of(raft.term))
    }

    /// Whether this node is still to learn its cluster id from the log. A cluster of formation 0 keeps the placeholder.
    pub fn awaits_cluster_id(&self) -> bool {
        self.has_placeholder_id && self.formation() != Some(0)
    }

    /// Sets the cluster id, and the placeholder that initial voters use until they learn it. They may be the same.
    pub fn set_cluster_id(&mut self, id: Uuid, placeholder: Option<Uuid>, is_placeholder: bool) {
        self.codec = Codec::new(id);
        self.placeholder_id = placeholder;
        self.has_placeholder_id = is_placeholder;
    }

    /// Whether a message whose sender uses `codec` is meant for this cluster.
    pub(super) fn accepts_cluster(&self, codec: Codec) -> bool {
        let has_recorded_id = self.formation().is_some_and(|formation| formation > 0);
        codec == self.codec
            || self.awaits_cluster_id()
            || (has_recorded_id && self.placeholder_id.map(Codec::new) == Some(codec))
    }

    /// Validates a Raft message, as [`check`] does, and returns whether to handle it.
    ///
    /// # Errors
    /// The message is invalid, or its sender has the log of another formation.
    pub(super) fn admit(&mut self, message: &Message, last: Index, sent: Index) -> Result<bool, BadMessage> {
        use MessageType::{MsgAppend, MsgAppendResponse, MsgHeartbeat, MsgSnapshot};
        check(message, self.peer, sent)?;
        if message.msg_type == MsgHeartbeat && message.commit > last {
            if last > 0 && formation_of(self.node.raft.term) != formation_of(message.term) {
                return Err(BadMessage::new("a heartbeat of another formation counts on entries that this node lacks"));
            }
            self.withdraw_acknowledgements(message);
            return Ok(false);
        }
        self.apply_withdrawal(message);

        let raft = &mut self.node.raft;
        let own = formation_of(raft.term);
        let other = formation_of(message.term);
        if own == other {
            return Ok(true);
        }
        let kind = message.get_msg_type();
        if raft.raft_log.last_index() == 0 {
            if other < own && (kind == MsgSnapshot || (kind == MsgAppend && message.commit > 0)) {
                // A majority has that leader's entries, so no election that this node took part in can succeed.
                raft.become_follower(message.term, message.from);
            }
            return Ok(true);
        }
        let is_from_leader = matches!(kind, MsgAppend | MsgHeartbeat | MsgSnapshot);
        if raft.raft_log.committed == 0 {
            return Ok(is_from_leader && other > own);
        }
        if kind == MsgAppendResponse && self.leads() {
            // The sender may be a founder without entries, which needs to see that this leader has committed some.
            if let Some(progress) = self.node.raft.mut_prs().get_mut(message.from) {
                // raft-rs sends a snapshot only to a node that has responded.
                progress.recent_active = true;
                progress.become_probe();
                self.node.raft.send_append(message.from);
            }
        }
        // A node that can still join this formation is harmless, and so is a response to this node's earlier messages.
        let can_join = message.log_term == 0 || (other < own && message.commit == 0);
        if !is_from_leader && can_join {
            return Ok(false);
        }
        let node = node_of(message.from).unwrap_or(-1);
        Err(BadMessage::new(format!(
            "node {node} belongs to another formation of this cluster ({other}, and this node to {own}), so their \
             metadata cannot be merged (hint: a majority of the quorum has lost its disks or was recovered; run kq \
             cluster recover, or see kqd --recover-quorum)"
        )))
    }
}
