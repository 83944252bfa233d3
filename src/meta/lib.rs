//! Cluster metadata as a log of records. The [`Controller`] produces the records, and replaying them builds an
//! [`Image`].
//!
//! Begin with [`Command`], which lists what the controller can be asked. `controller/state_machine` decides each command.
//! [`MetaLog`] stores the records, in the Raft [`quorum`] or in [`zookeeper`].

#![warn(unreachable_pub)]

mod backend;
pub mod backup;
pub mod backup_state;
mod cluster_id;
pub(crate) mod codec;
pub mod commit_set;
pub mod comparison;
pub mod controller;
mod decoy_key;
pub mod delegation_token;
mod dir_epochs;
pub mod directory;
pub mod election_waits;
pub mod feature;
mod first_use;
pub(crate) mod guard_rails;
pub mod handover;
pub mod healing;
pub(crate) mod healing_move;
mod image;
mod initial_features;
pub mod isr_intent;
mod kind;
pub mod local_log;
mod metadata_record;
pub mod mirror;
pub mod owners;
pub mod quorum;
pub mod record;
pub mod recovery;
pub mod replication_index;
pub mod retention_defaults;
mod rows;
mod security;
mod snapshot;
pub mod stored_features;
pub mod tables;
pub mod topic_history;
pub mod topic_usage;
pub mod zookeeper;

pub use backend::MetaLog;
pub use codec::has_secret_value;
pub use controller::{
    Command, ConfigChange, Controller, Created, DirectoryAssignment, DryRun, Election, FactorChange, FeatureUpdate,
    Heartbeat, IsrChange, LevelChange, LogEnds, MorePartitions, NewTopic, PRODUCER_ID_BLOCK, PartitionResult,
    PartitionState, Reassignment, Refusal, Registration, Reply, TOPIC_NAME_BYTES_MAX, TOPIC_PARTITIONS_MAX,
    check_topic_name, static_config_features,
};
pub use image::{BrokerImage, Image, Overrides, PartitionImage, ResourceType, TopicImage};
pub use initial_features::InitialFeatures;
pub use security::{InitialCredential, SCRAM_MECHANISMS, SecurityChange};

pub use codec::{decode_records, encode_records};
pub use commit_set::commit_set_record;
pub use metadata_record::MetadataRecord;

pub use controller::ControllerContext;
pub use controller::security::SECURITY_CHANGES_MAX;
pub use first_use::FirstUse;
pub use security::SCRAM_USER_BYTES_MAX;

/// The topic name used for the metadata log's directory, as in Kafka.
pub const METADATA_TOPIC: &str = "__cluster_metadata";

/// The leader value in a partition change record that keeps the current leader.
pub const LEADER_UNCHANGED: i32 = -2;

/// The leader value of a partition without a leader.
pub const NO_LEADER: i32 = -1;

#[cfg(test)]
mod tests;

#[cfg(test)]
#[path = "../../tests/support/rng.rs"]
pub mod rng;
