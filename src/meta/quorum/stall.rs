//! A voter whose disk is stalled neither leads nor stands for election, because it cannot apply entries. It still
//! learns of each new leader, which takes no write.

use super::Quorum;
use kq_base::event::Level;
use raft::StateRole;
use raft::eraftpb::{Message, MessageType};

impl Quorum {
    /// Reports the state of the Raft log's disk. It is repeated while a stall lasts.
    pub fn set_stalled(&mut self, is_stalled: bool) {
        // A sole voter has no successor.
        self.is_stalled = is_stalled && self.voters.iter().any(|voter| voter.peer != self.peer);
        if !self.is_stalled {
            return;
        }
        for write in &mut self.pending_writes {
            // These would pile up behind the write of a new term.
            write.messages.retain(|message| message.get_msg_type() != MessageType::MsgHeartbeatResponse);
        }
        if self.leads() {
            let message = "resigning as the controller, because the directory of the metadata log is stalled";
            self.log_messages.push((Level::Warn, message.to_owned()));
            self.call_successor();
        }
        if self.node.raft.state != StateRole::Follower {
            let term = self.node.raft.term;
            self.node.raft.become_follower(term, 0);
            self.reset_election_timeout();
        }
    }

    /// Has the most up-to-date follower stand for election at once. A transfer of leadership could wait for the disk.
    fn call_successor(&mut self) {
        let Some(successor) = self.best_successor() else { return };
        let mut message = Message { from: self.peer, to: successor, term: self.node.raft.term, ..Message::default() };
        message.set_msg_type(MessageType::MsgTimeoutNow);
        self.released.push(message);
    }
}
