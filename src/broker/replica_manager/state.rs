//! [`State`]: whether a hosted partition's log is open, and its role.

use kq_base::event::StorageError;
use kq_base::types::{ErrorCode, Millis, Offset, ProducerId};
use kq_replica::{Follower, Leader};

/// The state of a hosted partition.
#[derive(Debug)]
pub(crate) enum State {
    /// The log is being opened.
    Opening,
    /// This node is the leader.
    Leading(Box<Leader>),
    /// Another node is the leader, there is no leader, or this node may not lead yet.
    Following(Box<Follower>),
    /// The log directory is offline, or the log could not be opened.
    Offline(StorageError),
}

/// What a part has done to a replica's [`State`]. The replica manager passes that on to the other parts at once, so that
/// effects and events keep the order of their causes.
#[must_use]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Transition {
    None,
    /// A follower's log is closed for a truncation. Requests wait only for leaders, so none fails.
    Truncating,
    /// The log is closed, or its leader has stepped down. The requests that wait for it fail with this code.
    Interrupted(ErrorCode),
}

impl State {
    #[inline]
    pub(crate) fn leader(&self) -> Result<&Leader, ErrorCode> {
        match self {
            State::Leading(leader) => Ok(leader),
            State::Opening => Err(ErrorCode::LeaderNotAvailable),
            State::Following(_) => Err(ErrorCode::NotLeaderOrFollower),
            State::Offline(_) => Err(ErrorCode::KafkaStorageError),
        }
    }

    #[inline]
    pub(crate) fn leader_mut(&mut self) -> Result<&mut Leader, ErrorCode> {
        match self {
            State::Leading(leader) => Ok(leader),
            State::Opening => Err(ErrorCode::LeaderNotAvailable),
            State::Following(_) => Err(ErrorCode::NotLeaderOrFollower),
            State::Offline(_) => Err(ErrorCode::KafkaStorageError),
        }
    }

    #[inline]
    pub(crate) fn high_watermark(&self) -> Option<Offset> {
        match self {
            State::Leading(leader) => Some(leader.high_watermark()),
            State::Following(follower) => Some(follower.high_watermark()),
            State::Opening | State::Offline(_) => None,
        }
    }

    /// When the next time-based flush is due.
    #[inline]
    pub(crate) fn flush_deadline(&self) -> Option<Millis> {
        let at = match self {
            State::Leading(leader) => leader.flush_deadline(),
            State::Following(follower) => follower.flush_deadline(),
            State::Opening | State::Offline(_) => None,
        };
        at.filter(|at| *at < Millis::MAX)
    }

    /// The estimated memory of an open log's producers.
    pub(crate) fn producer_bytes(&self) -> Option<usize> {
        match self {
            State::Leading(leader) => Some(leader.producers().memory_bytes()),
            State::Following(follower) => Some(follower.producers().memory_bytes()),
            State::Opening | State::Offline(_) => None,
        }
    }

    /// Keeps at most `count_max` aborted transactions in memory.
    pub(crate) fn limit_aborts(&mut self, count_max: usize) {
        match self {
            State::Leading(leader) => leader.limit_aborts(count_max),
            State::Following(follower) => follower.limit_aborts(count_max),
            State::Opening | State::Offline(_) => {}
        }
    }

    /// Expires producers that have been idle for `expire_ms`, and returns the highest expired ID.
    pub(crate) fn expire_producers(&mut self, now: Millis, expire_ms: i64) -> Option<ProducerId> {
        match self {
            State::Leading(leader) => leader.expire_producers(now, expire_ms),
            State::Following(follower) => follower.expire_producers(now, expire_ms),
            State::Opening | State::Offline(_) => None,
        }
    }
}
