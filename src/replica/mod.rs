//! The replication state machine of one partition.

mod epochs;
mod follower;
mod isr;
mod leader;
mod local;
mod reading;
#[cfg(test)]
mod tests;
mod throttle;

pub use epochs::Epochs;
pub use follower::{
    FOLLOW_BACKOFF_MS, FOLLOW_RETRY_MS, FetchPartitionResponse, Follower, Position, ReplicatedBatch, Step,
};
pub use isr::{Assignment, IsrChange, Refused};
pub use leader::{Accepted, Durability, Leader, Moved};
pub use reading::ReplicaView;
pub use throttle::Throttle;
