//! Share groups (KIP-932): the delivery state of records. Membership is in `kq_group::share`.
//!
//! Begin with [`partition`], which hands out records and takes their acknowledgements.
//!
//! - [`partition`]: the locks and record states that a partition's leader keeps in memory.
//! - [`session`]: share sessions.
//! - [`state`]: the share coordinator, which stores record states in `__share_group_state`.

#![warn(unreachable_pub)]

pub mod partition;
pub mod session;
pub mod state;
mod types;

#[cfg(test)]
#[path = "../../tests/support/rng.rs"]
pub mod rng;

pub use types::{
    LogEpochs, RecordState, SHARE_STATE_TOPIC, ShareError, SharePartitionKey, ShareState, StateBatch, StateCommand,
    StateRequest, StateResult,
};

/// The start of a member ID that keeps its delivery attempts: if such a member's share session closes or its lock
/// expires, the delivery count returns to its previous value. A release and a rejection count as usual.
///
/// `kq push` holds records while its receiver is down, and must be able to restart meanwhile. Kafka has no such rule,
/// and treats the ID like any other.
pub const UNCOUNTED_MEMBER_PREFIX: &str = "kq-push-";
