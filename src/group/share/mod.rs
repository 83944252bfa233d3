//! Share groups (KIP-932): membership, assignment, and the list of share-partitions that have state.
//!
//! The epochs work as in a consumer group, but a partition may have several members, so nothing is revoked: a member
//! moves to its target assignment with its next heartbeat.
//!
//! An operation first validates its request, then applies its records at once and adds them to the group's
//! [`Outcome`]. As for every group, the caller replies only after they are committed.
//!
//! - `command`: commands and replies.
//! - `heartbeat`: joining, leaving, sessions and the target assignment.
//! - `assign`: the assignor.
//! - `partitions`: initializing and deleting the state of share-partitions.
//! - `record`: keys and values of the log.

mod assign;
mod command;
mod heartbeat;
mod partitions;
mod record;

#[cfg(test)]
mod tests;

pub use assign::ASSIGNOR_NAME;
pub use command::{Command, CommandResult, Reply};
pub(crate) use heartbeat::HeartbeatReply;
pub use heartbeat::{Heartbeat, Settings, check_heartbeat};
pub use partitions::{Initialization, MirrorWrite};
pub(crate) use record::Record;

use super::consumer::{Partitions, metadata_hash};
use super::counts::{Counts, NAME_BYTES, add_all, sub_all};
use super::{Alarm, Cause, Cx, GroupId, Refusal};
use kq_base::types::{Epoch, ErrorCode, Millis, Partition, TopicId};
use partitions::Attempt;
use record::{Current, StatePartitions, Subscription};
use std::collections::{BTreeMap, BTreeSet};

/// The memory of a member with its session, its target and its assignment.
const MEMBER_BYTES: usize = 1_800;

/// The group epoch and assignment epoch of a new group.
const INITIAL_EPOCH: Epoch = 1;

pub type TopicPartition = (TopicId, Partition);

/// What the operations on a group have produced.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    /// Records to append. The group has already applied them.
    pub records: Vec<Record>,
    pub alarms: Vec<(Millis, Alarm)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    pub subscription: Subscription,
    pub current: Current,
}

/// A group in a ShareGroupDescribe response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    pub state: &'static str,
    pub group_epoch: Epoch,
    pub assignment_epoch: Epoch,
    pub members: BTreeMap<String, Member>,
}

#[derive(Debug, Default)]
pub struct ShareGroup {
    id: String,
    epoch: Epoch,
    metadata_hash: i64,
    members: BTreeMap<String, Member>,
    /// The number of members that subscribe to each topic.
    subscribed: Counts,
    assignment_epoch: Epoch,
    /// When the target assignment was computed; 0 if never.
    assigned_at: Millis,
    targets: BTreeMap<String, Partitions>,
    state: StatePartitions,

    // The remaining fields are soft state.
    /// When each member's session expires.
    sessions: BTreeMap<String, Millis>,
    /// The target assignment has been compared with `state` since that last changed.
    is_target_checked: bool,
    /// The latest call to initialize each share-partition, until it succeeds.
    attempts: BTreeMap<TopicPartition, Attempt>,
    /// A new target assignment waits for initializing partitions until this time.
    initializing_until: Millis,
    /// Calls that delete state may be in flight until this time.
    deleting_until: Millis,
    /// The hash of the subscribed topics, at a version of the metadata.
    cached_hash: Option<(u64, i64)>,
    /// The subscribed topics with uninitialized partitions and their partition counts, at a version of the metadata.
    uninitialized: Option<(u64, Vec<(TopicId, i32)>)>,
    rebalance: Option<Cause>,
    outcome: Outcome,
}

impl ShareGroup {
    pub fn new(id: &GroupId) -> ShareGroup {
        ShareGroup { id: id.to_string(), epoch: INITIAL_EPOCH, assignment_epoch: INITIAL_EPOCH, ..Default::default() }
    }

    /// Applies a record. After compaction, a member's records may come in any order.
    pub fn replay(&mut self, record: Record) {
        match record {
            Record::Member(id, Some(subscription)) => {
                self.count_topics(add_all, &subscription);
                let old = std::mem::replace(&mut self.members.entry(id).or_default().subscription, subscription);
                self.count_topics(sub_all, &old);
            }
            Record::Member(id, None) => {
                if let Some(member) = self.members.remove(&id) {
                    self.count_topics(sub_all, &member.subscription);
                }
            }
            Record::Epoch(value) => (self.epoch, self.metadata_hash) = value.unwrap_or((INITIAL_EPOCH, 0)),
            Record::TargetEpoch(value) => {
                (self.assignment_epoch, self.assigned_at) = value.unwrap_or((INITIAL_EPOCH, 0));
            }
            Record::Target(id, Some(target)) => {
                self.targets.insert(id, target);
            }
            Record::Target(id, None) => {
                self.targets.remove(&id);
            }
            Record::Current(id, Some(current)) => self.members.entry(id).or_default().current = current,
            Record::Current(id, None) => {
                if let Some(member) = self.members.get_mut(&id) {
                    member.current = Current::default();
                }
            }
            Record::State(value) => {
                self.state = value.unwrap_or_default();
                self.is_target_checked = false;
                self.uninitialized = None;
            }
        }
    }

    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    pub fn size(&self) -> usize {
        self.members.len()
    }

    /// Estimates the memory of the members from the first one.
    pub(crate) fn member_bytes(&self) -> usize {
        let topics = self.members.values().next().map_or(0, |member| member.subscription.topic_names.len());
        let names = self.members.len() * topics + self.subscribed.len();
        self.members.len() * MEMBER_BYTES + names * NAME_BYTES
    }

    pub(crate) fn state_name(&self) -> &'static str {
        if self.members.is_empty() { "Empty" } else { "Stable" }
    }

    pub fn describe(&self) -> Description {
        Description {
            state: self.state_name(),
            group_epoch: self.epoch,
            assignment_epoch: self.assignment_epoch,
            members: self.members.clone(),
        }
    }

    /// Writes the tombstones of the group, which the caller must then drop.
    ///
    /// # Errors
    /// NON_EMPTY_GROUP, or a retriable error if the group still has share-partitions, whose state would be orphaned.
    pub fn delete(&mut self) -> Result<(), Refusal> {
        self.check_empty()?;
        if !self.state.names.is_empty() {
            return Err(self.concurrent_change());
        }
        for record in [Record::TargetEpoch(None), Record::State(None), Record::Epoch(None)] {
            self.write(record);
        }
        Ok(())
    }

    pub(crate) fn take_outcome(&mut self) -> Outcome {
        std::mem::take(&mut self.outcome)
    }

    /// Takes the cause of the group epoch that the last operation has started.
    pub(super) fn take_rebalance(&mut self) -> Option<Cause> {
        self.rebalance.take()
    }

    fn write(&mut self, record: Record) {
        self.outcome.records.push(record.clone());
        self.replay(record);
    }

    fn current_hash(&mut self, cx: &Cx<'_>) -> i64 {
        self.cached_hash.take_if(|(version, _)| *version != cx.topics.version());
        let names = self.subscribed.keys().map(String::as_str);
        self.cached_hash.get_or_insert_with(|| (cx.topics.version(), metadata_hash(names, cx.topics))).1
    }

    fn bump_epoch(&mut self, cx: &Cx<'_>) {
        let record = Record::Epoch(Some((self.epoch.saturating_add(1), self.current_hash(cx))));
        self.write(record);
    }

    fn count_topics(&mut self, change: fn(&mut Counts, &BTreeSet<String>), subscription: &Subscription) {
        let before = self.subscribed.len();
        change(&mut self.subscribed, &subscription.topic_names);
        if self.subscribed.len() != before {
            self.cached_hash = None;
            self.uninitialized = None;
        }
    }

    fn check_empty(&self) -> Result<(), Refusal> {
        if self.members.is_empty() {
            return Ok(());
        }
        Err(Refusal::new(ErrorCode::NonEmptyGroup, "The group is not empty."))
    }

    /// An error that clients retry.
    fn concurrent_change(&self) -> Refusal {
        let message = format!("Another request is changing the state of share group {}. Try again.", self.id);
        Refusal::new(ErrorCode::CoordinatorLoadInProgress, message)
    }
}
