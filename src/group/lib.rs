//! The group coordinator: membership, partition assignment and committed offsets. A [`Shard`] is the coordinator for
//! one partition of `__consumer_offsets`, and [`partition_of`] maps a group to its partition.
//!
//! Begin with [`GroupCommand`], and follow it into `shard.rs`.
//!
//! # Decide, then replay
//!
//! A group's durable state is in its records ([`record`], in Kafka's format). The shard applies them, both
//! while loading the log and in normal operation. A `GroupCommand` is evaluated against that state and yields a
//! `GroupOutcome`: records to append, replies to send and alarms to set. The state includes uncommitted records, but
//! clients never observe them: *every* reply waits until all earlier records are committed (the broker's
//! `CoordinatorRuntime` counts them). After a failed append, the shard is discarded and reloaded from the log.
//!
//! # Soft state
//!
//! As in Kafka, pending joins, pending syncs and member deadlines are never written to the log and are lost on restart.
//! After a load, every known member has a full session timeout to contact the coordinator.
//!
//! Timeouts use [`Alarm`]s, which only prompt a check of the deadlines. An alarm that fires early, because a heartbeat
//! has moved the deadline, sets the next one. An alarm for a removed member or group does nothing. A heartbeat
//! therefore only updates a deadline, and no timer is ever cancelled.
//!
//! # Modules
//!
//! - [`record`]: keys and values of the log.
//! - [`offsets`]: committed offsets, by group, topic and partition, and those of open transactions.
//! - [`classic`]: the classic protocol (JoinGroup, SyncGroup, Heartbeat, LeaveGroup).
//! - [`consumer`]: the KIP-848 protocol (ConsumerGroupHeartbeat), its assignors, and migration between protocols.
//! - `share`: share groups (KIP-932).
//! - `streams`: streams groups (KIP-1071).
//! - [`history`]: the recent rebalances and evictions of each group.
//! - `operation`: the commands, replies and outcomes of all group types, which the broker and the shard exchange.
//! - [`Shard`]: all groups of one partition. Groups of all types have one namespace.
//!
//! The caller supplies topic metadata through [`Topics`], because state machines do not import each other.

#![warn(unreachable_pub)]

mod classic;
pub mod command;
pub mod consumer;
mod counts;
pub mod history;
mod load;
pub mod offsets;
mod operation;
mod pending;
mod rebalance;
pub mod record;
mod shard;
pub mod share;
pub mod streams;

pub(crate) use command::Token;
pub use load::{Loaded, replay_batches};
pub use operation::{GroupCommand, GroupOutcome, GroupReply};
pub use record::GroupRecord;
pub use shard::Shard;

pub use operation::{CoordinatorResult, TypedCommand};
pub(crate) use rebalance::Cause;
pub use rebalance::Rebalance;

use kq_base::types::{ErrorCode, Millis, Offset, Partition, TopicId, Uuid};
use kq_config::GroupSettings;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The topic that holds the records of all groups.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// A reference-counted group id.
pub type GroupId = Arc<str>;

/// The coordinator's view of topic metadata. Implemented by the broker.
pub trait Topics {
    /// The id of a topic, by name.
    fn id_of(&self, name: &str) -> Option<TopicId>;
    /// The name of a topic, by id.
    fn name_of(&self, id: TopicId) -> Option<&str>;
    /// The partition count of a topic, by name.
    fn partitions_of(&self, name: &str) -> Option<i32>;
    /// All topic names in order, for resolving regular expressions.
    fn names(&self) -> Box<dyn Iterator<Item = &str> + '_>;
    /// Increases with every topic change. Equal versions imply equal metadata.
    fn version(&self) -> u64;
    /// The offsets at which a reversed mirror is truncating the topic's partitions now.
    fn truncation(&self, _name: &str) -> Option<BTreeMap<Partition, Offset>> {
        None
    }

    /// Whether a mirror writes the topic. Offsets for such a topic do not expire.
    fn is_mirrored(&self, _name: &str) -> bool {
        false
    }
}

/// Settings of the groups that have overrides, by group id. Other groups use the broker's settings.
pub type GroupOverrides = BTreeMap<String, GroupSettings>;

/// No group has overrides.
pub const NO_OVERRIDES: &GroupOverrides = &GroupOverrides::new();

/// The context in which a command is evaluated.
#[derive(Clone, Copy)]
pub struct Cx<'a> {
    /// The current time.
    pub now: Millis,
    /// The timestamp for new records. It comes from the clock that is ahead, while expiry uses the one that is behind.
    pub written_at: Millis,
    /// The broker's settings, or the group's once the group is known.
    pub settings: &'a GroupSettings,
    /// Per-group setting overrides.
    pub own: &'a GroupOverrides,
    /// Topic metadata.
    pub topics: &'a dyn Topics,
    /// An unused random id, for a new member.
    pub fresh: Uuid,
    /// Maximum size of a record.
    pub record_bytes_max: usize,
}

impl<'a> Cx<'a> {
    /// Returns the context with the settings of `group`.
    fn for_group(&self, group: &str) -> Cx<'a> {
        Cx { settings: self.own.get(group).unwrap_or(self.settings), ..*self }
    }
}

/// A prompt to check deadlines. It does not imply that one has passed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Alarm {
    /// Check the group's join, sync and assignment deadlines.
    Group,
    /// Check a member's session and rebalance timeouts.
    Member(Arc<str>),
}

/// The result of a command to one group. `R` is the protocol's record type and `A` the reply type.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Decision<R, A> {
    /// Records to append and replay.
    pub records: Vec<R>,
    /// Alarms to set.
    pub alarms: Vec<(Millis, Alarm)>,
    /// The reply to send once the records are committed.
    pub reply: A,
}

/// Counts of the objects that a coordinator holds in memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CoordinatorStats {
    pub groups: usize,
    /// Members of all groups, including pending members.
    pub members: usize,
    /// Committed offsets.
    pub offsets: usize,
    /// Pending alarms, including obsolete ones, because alarms are never cancelled.
    pub alarms: usize,
}

impl std::ops::Add for CoordinatorStats {
    type Output = CoordinatorStats;
    fn add(self, other: CoordinatorStats) -> CoordinatorStats {
        CoordinatorStats {
            groups: self.groups + other.groups,
            members: self.members + other.members,
            offsets: self.offsets + other.offsets,
            alarms: self.alarms + other.alarms,
        }
    }
}

/// The error with which a command is rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The error code for the client.
    pub code: ErrorCode,
    /// The error message, for responses that carry one.
    pub message: Option<String>,
}

impl Refusal {
    /// Creates an error with a message.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Refusal { code, message: Some(message.into()) }
    }
}

impl From<ErrorCode> for Refusal {
    fn from(code: ErrorCode) -> Self {
        Refusal { code, message: None }
    }
}

/// The partition of [`OFFSETS_TOPIC`] that a group belongs to. Uses the absolute value of Java's `String.hashCode`,
/// which differs from masking the sign bit.
pub fn partition_of(group: &str, partitions: i32) -> Partition {
    let hash = group.encode_utf16().fold(0i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
    hash.checked_abs().unwrap_or(0) % partitions.max(1)
}

#[cfg(test)]
mod tests;

#[cfg(test)]
#[path = "../../tests/support/rng.rs"]
pub mod rng;
