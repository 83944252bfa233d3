//! The replication state machine of one partition.
//!
//! Begin with [`Leader`], which assigns offsets and decides when they are committed. Its `Isr` tracks the followers, and
//! [`Follower`] decides what to fetch and when to truncate. These types hold offsets and no records, and the broker's
//! `ReplicaManager` carries out what they return.

#![warn(unreachable_pub)]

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

pub use commit_set::{CommitSet, Reached, can_spare_sync};
pub use epochs::Epochs;
pub use follower::{FOLLOW_BACKOFF_MS, FetchPartitionResponse, Follower, Position, ReplicatedBatch, Step};
pub use isr::{Assignment, IsrChange, Refused};
pub use leader::{Accepted, Durability, Leader, Moved};
pub use view::ReplicaView;
