//! The metadata log backend: an embedded Raft quorum or a ZooKeeper ensemble. The controller, the metadata image and
//! replication work the same way with both.
//!
//! Both backends deliver committed entries in order, track the leader, and accept proposals from it. After every input,
//! call [`MetaLog::ready`] until it returns `None`, and with ZooKeeper then [`ZkMetadataLog::take_requests`].

use super::quorum::{Index, NotLeader, Quorum, QuorumStatus, Ready, Term, Write};
use super::zookeeper::ZkMetadataLog;
use kq_base::event::Level;
use kq_base::types::{Millis, NodeId};

/// The metadata log.
#[derive(Debug)]
pub enum MetaLog {
    /// Replicated among the nodes with Raft.
    Quorum(Box<Quorum>),
    /// Stored in ZooKeeper.
    Ensemble(Box<ZkMetadataLog>),
}

impl MetaLog {
    /// Whether no other node can ever become the leader.
    pub fn is_alone(&self) -> bool {
        match self {
            MetaLog::Quorum(quorum) => quorum.is_alone(),
            MetaLog::Ensemble(_) => false,
        }
    }

    /// The current leader, if known.
    #[inline]
    pub fn leader(&self) -> Option<NodeId> {
        match self {
            MetaLog::Quorum(quorum) => quorum.leader(),
            MetaLog::Ensemble(ensemble) => ensemble.leader(),
        }
    }

    /// The term in which this node is the active controller. Set once all earlier entries have been delivered.
    pub fn active(&self) -> Option<Term> {
        match self {
            MetaLog::Quorum(quorum) => quorum.active(),
            MetaLog::Ensemble(ensemble) => ensemble.active(),
        }
    }

    /// Index of the last entry delivered.
    pub fn applied(&self) -> Index {
        match self {
            MetaLog::Quorum(quorum) => quorum.applied(),
            MetaLog::Ensemble(ensemble) => ensemble.applied(),
        }
    }

    /// The leader, the members and their replication progress.
    pub fn status(&self) -> QuorumStatus {
        match self {
            MetaLog::Quorum(quorum) => quorum.status(),
            MetaLog::Ensemble(ensemble) => ensemble.status(),
        }
    }

    /// When [`MetaLog::tick`] is next due.
    #[inline]
    pub fn deadline(&self) -> Option<Millis> {
        match self {
            MetaLog::Quorum(quorum) => quorum.deadline(),
            MetaLog::Ensemble(ensemble) => ensemble.deadline(),
        }
    }

    /// Fires the timers that are due.
    pub fn tick(&mut self, now: Millis) {
        match self {
            MetaLog::Quorum(quorum) => quorum.tick(now),
            MetaLog::Ensemble(ensemble) => ensemble.tick(now),
        }
    }

    /// Transfers leadership to another node, if there is one, before this node stops.
    pub fn hand_over(&mut self) {
        match self {
            MetaLog::Quorum(quorum) => quorum.hand_over(),
            MetaLog::Ensemble(ensemble) => ensemble.hand_over(),
        }
    }

    /// Proposes non-empty `data` and returns the index and term it will have if it commits. Only one proposal may be in
    /// flight.
    ///
    /// # Errors
    /// [`NotLeader`].
    pub fn propose(&mut self, data: Vec<u8>) -> Result<(Index, Term), NotLeader> {
        match self {
            MetaLog::Quorum(quorum) => quorum.propose(data),
            MetaLog::Ensemble(ensemble) => ensemble.propose(&data),
        }
    }

    /// Starts a leadership check. [`Ready::confirmed`] reports `check_id` once it is certain that no other node was the
    /// leader at the time of this call. Check ids must increase.
    pub fn confirm(&mut self, check_id: u64) {
        match self {
            MetaLog::Quorum(quorum) => quorum.confirm(check_id),
            MetaLog::Ensemble(ensemble) => ensemble.confirm(check_id),
        }
    }

    /// Replaces all entries up to `index`, the last one delivered, with a snapshot. Returns the Raft log write, if the
    /// backend has a Raft log.
    pub fn compact(&mut self, now: Millis, index: Index, data: impl FnOnce() -> Vec<u8>) -> Option<Write> {
        match self {
            MetaLog::Quorum(quorum) => quorum.compact(now, index, data),
            MetaLog::Ensemble(ensemble) => {
                ensemble.compact(index, data);
                None
            }
        }
    }

    /// Returns pending work, or `None` if there is none.
    pub fn ready(&mut self, now: Millis) -> Option<Ready> {
        match self {
            MetaLog::Quorum(quorum) => quorum.ready(now),
            MetaLog::Ensemble(ensemble) => ensemble.ready(),
        }
    }

    /// Takes the log messages produced since the last call.
    pub fn take_notes(&mut self) -> Vec<(Level, String)> {
        match self {
            MetaLog::Quorum(quorum) => quorum.take_notes(),
            MetaLog::Ensemble(ensemble) => ensemble.take_notes(),
        }
    }

    /// The Raft backend, if in use.
    pub fn quorum(&mut self) -> Option<&mut Quorum> {
        match self {
            MetaLog::Quorum(quorum) => Some(quorum),
            MetaLog::Ensemble(_) => None,
        }
    }

    /// The ZooKeeper backend, if in use.
    pub fn ensemble(&mut self) -> Option<&mut ZkMetadataLog> {
        match self {
            MetaLog::Quorum(_) => None,
            MetaLog::Ensemble(ensemble) => Some(ensemble),
        }
    }
}
