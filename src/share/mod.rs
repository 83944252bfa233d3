//! Share groups (KIP-932): the delivery state of records. Membership is in `group::share`.
//!
//! - [`partition`]: the locks and record states that a partition's leader keeps in memory.
//! - [`session`]: share sessions.
//! - [`state`]: the share coordinator, which stores record states in `__share_group_state`.

pub mod partition;
pub mod session;
pub mod state;
mod types;

pub use types::{
    RecordState, SHARE_STATE_TOPIC, ShareError, SharePartitionKey, ShareState, StateBatch, StateCommand, StateResult,
};
