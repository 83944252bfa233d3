//! A one-line form of the quorum's state, for the messages of failed tests.

use super::{Peer, Quorum};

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
