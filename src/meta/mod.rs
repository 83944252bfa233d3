//! Cluster metadata as a log of records. The [`Controller`] produces the records, and replaying them builds an
//! [`Image`].

mod backend;
pub(crate) mod backup;
pub(crate) mod backup_state;
mod cluster_id;
pub(crate) mod codec;
pub(crate) mod commit_set;
pub mod comparison;
pub(crate) mod controller;
mod decoy_key;
pub(crate) mod delegation_token;
mod dir_epochs;
pub mod directory;
pub mod election_waits;
pub mod feature;
mod first_use;
pub(crate) mod guard_rails;
pub(crate) mod handover;
pub(crate) mod healing;
pub(crate) mod healing_move;
mod image;
mod initial_features;
pub(crate) mod isr_intent;
mod kind;
pub(crate) mod local_log;
mod metadata_record;
pub(crate) mod mirror;
pub mod owners;
pub mod quorum;
pub mod record;
pub mod recovery;
pub(crate) mod replication_index;
pub(crate) mod retention_defaults;
mod rows;
mod security;
mod snapshot;
pub(crate) mod stored_features;
pub(crate) mod tables;
pub(crate) mod topic_history;
pub(crate) mod topic_usage;
pub mod zookeeper;

pub use backend::MetaLog;
pub use codec::has_secret_value;
pub use controller::{
    Command, ConfigChange, Controller, Created, DirectoryAssignment, DryRun, Election, FactorChange, FeatureUpdate,
    Heartbeat, IsrChange, LevelChange, LogEnds, MorePartitions, NewTopic, OngoingReassignment, PRODUCER_ID_BLOCK,
    PartitionResult, PartitionSelection, PartitionState, Reassignment, Refusal, Registration, Reply,
    TOPIC_NAME_BYTES_MAX, TOPIC_PARTITIONS_MAX, check_topic_name, splitmix, static_config_features,
};
pub use image::{BrokerImage, Image, Overrides, PartitionImage, ResourceType, TopicImage};
pub use initial_features::InitialFeatures;
pub use security::{InitialCredential, SCRAM_MECHANISMS, SecurityChange};

pub use codec::{decode_records, encode_records};
pub use commit_set::commit_set_record;
pub use metadata_record::MetadataRecord;

pub(crate) use controller::ControllerContext;
pub(crate) use controller::security::SECURITY_CHANGES_MAX;
pub(crate) use first_use::FirstUse;
pub(crate) use security::SCRAM_USER_BYTES_MAX;

/// The topic name used for the metadata log's directory, as in Kafka.
pub const METADATA_TOPIC: &str = "__cluster_metadata";

/// The leader value in a partition change record that keeps the current leader.
pub const LEADER_UNCHANGED: i32 = -2;

/// The leader value of a partition without a leader.
pub const NO_LEADER: i32 = -1;

#[cfg(test)]
mod tests;
