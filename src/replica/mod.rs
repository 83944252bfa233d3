//! The replication state machine of one partition.

mod commit_set;
mod epochs;
mod follower;
mod isr;
mod leader;
mod local;
mod progress;
mod succession;
#[cfg(test)]
mod tests;
mod tiered;
mod view;

pub(crate) use commit_set::{CommitSet, Reached, can_spare_sync};
pub use epochs::Epochs;
pub use follower::{
    FOLLOW_BACKOFF_MS, FOLLOW_RETRY_MS, FetchPartitionResponse, Follower, Position, ReplicatedBatch, Step,
};
pub use isr::{Assignment, IsrChange, Refused};
pub use leader::{Accepted, Durability, Leader, Moved};
pub use view::ReplicaView;
