//! The controller: turns commands into metadata records and publishes them once they are committed.
//!
//! Only the active controller makes decisions. This is the quorum leader, after [`Controller::activate`]. A decision is a
//! function that takes the [`ControllerContext`] and returns records. Each subject has a file of such functions, and
//! `decide` in `state_machine/mod.rs` leads from a [`Command`] to its function.
//!
//! Decisions are based on an image that includes uncommitted records. Nothing in it is exposed before
//! [`Controller::commit_batch`] returns it, and each reply waits for its records. All other state exists only in memory,
//! and replay does not depend on it.
//!
//! [`Controller`] itself only passes inputs and timers to these parts:
//!
//! | Part | State |
//! |---|---|
//! | `UncommittedMetadata` | The image, and the records and replies that wait for a commit |
//! | `BrokerSessions` | The brokers' heartbeats, and how much metadata each has replayed |
//! | `Elections` | The log ends and ranks of candidates, and the timers of periodic elections |
//! | `Observer` | The brokers' health reports and faults |
//! | `Seeds` | The randomness of ids and of replica placement |
//! | `Healer` | The progress of self-healing |
//! | `Bootstrap` | The features and users that a new cluster starts with |
//! | `TokenExpiry` | The timer that deletes expired delegation tokens |
//!
//! The first five are in the context, because decisions depend on them. The others make decisions of their own. Only the
//! files in `state_machine` reach the context's fields. All others read it, and change it through its few transitions.

mod alter;
pub mod backup;
mod bootstrap;
mod command;
mod commit_sets;
mod configs;
pub mod cordon;
mod dirs;
mod elect;
mod features;
mod guard_rails;
mod handover;
pub mod heal;
mod history;
mod limits;
pub mod mirror;
mod observer;
mod place;
mod producer_ids;
mod reassignment;
mod replication_policy;
pub mod security;
mod seeds;
mod sessions;
mod state_machine;
mod token_expiry;
mod topic_usage;
mod topics;
mod uncommitted;
mod voter_support;

#[cfg(test)]
mod tests;

pub use command::{
    Command, ConfigChange, Created, DirectoryAssignment, DryRun, Election, FactorChange, FeatureUpdate, Heartbeat,
    IsrChange, LevelChange, LogEnds, MorePartitions, NewTopic, PartitionResult, PartitionState, Reassignment, Refusal,
    Registration, Reply,
};
pub use producer_ids::PRODUCER_ID_BLOCK;
pub use replication_policy::{registered_min_isr, selects_page_cache, static_config_features, static_min_isr};
pub use state_machine::{Controller, ControllerContext, set_demoted};
pub use topics::{TOPIC_NAME_BYTES_MAX, TOPIC_PARTITIONS_MAX, check_topic_name};
pub use voter_support::{QuorumSupport, VoterSupport};
