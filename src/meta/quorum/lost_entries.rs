//! A node whose Raft log is an outdated copy lacks entries that it has acknowledged. Raft never sends those again in the
//! same term, so the node asks for them. The sooner it has them back, the sooner a majority has every committed entry.

use super::Quorum;
use kq_base::event::Level;
use raft::eraftpb::{Message, MessageType};

/// Marks a rejection that withdraws earlier acknowledgements. Leaders of earlier releases ignore it as a stale one.
const WITHDRAWAL: &[u8] = b"lost entries";

impl Quorum {
    /// Whether this process has found that its Raft log lacked entries which it had acknowledged.
    pub fn has_lost_entries(&self) -> bool {
        self.has_lost_entries
    }

    /// Answers a heartbeat that counts on entries after the end of the local log.
    pub(super) fn withdraw_acknowledgements(&mut self, heartbeat: &Message) {
        let raft = &mut self.node.raft;
        if heartbeat.term < raft.term {
            return;
        }
        self.has_lost_entries = true;
        if heartbeat.term > raft.term || raft.leader_id != heartbeat.from {
            raft.become_follower(heartbeat.term, heartbeat.from);
            let message = "the metadata log lacks entries that this node has acknowledged, as an outdated copy of its \
                           directory does; asking for them again (hint: if this repeats, restart the active controller)";
            self.log_messages.push((Level::Warn, message.to_owned()));
        }

        let rejection = Message {
            msg_type: MessageType::MsgAppendResponse,
            from: self.peer,
            to: heartbeat.from,
            term: heartbeat.term,
            index: heartbeat.commit,
            reject: true,
            reject_hint: raft.raft_log.last_index(),
            context: WITHDRAWAL.into(),
            ..Message::default()
        };
        raft.msgs.push(rejection);
        self.reset_election_timeout();
    }

    /// Probes the sender's log again, if the message withdraws its acknowledgements.
    pub(super) fn apply_withdrawal(&mut self, message: &Message) {
        let is_withdrawal = message.msg_type == MessageType::MsgAppendResponse && message.context == WITHDRAWAL;
        if !is_withdrawal || !self.leads() || message.term != self.node.raft.term {
            return;
        }
        let raft = &mut self.node.raft;
        if let Some(progress) = raft.mut_prs().get_mut(message.from)
            && progress.matched > message.reject_hint
        {
            progress.become_probe();
            progress.matched = 0;
            raft.send_append(message.from);
        }
    }
}
