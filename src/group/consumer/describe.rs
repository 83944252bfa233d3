//! Group state for ConsumerGroupDescribe and ListGroups.

use super::member::Partitions;
use super::update::preferred;
use super::{Assignor, ConsumerGroup};
use crate::Cx;
use crate::counts::NAME_BYTES;
use kq_base::types::Epoch;
use std::fmt;

/// The memory of a member with its timers, and of a partition in the target, the assignment and the index of owners.
const MEMBER_BYTES: usize = 1_300;
const PARTITION_BYTES: usize = 150;

/// State of a consumer group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum GroupState {
    /// The group has no members.
    Empty,
    /// The target assignment for the group epoch has not been computed yet.
    Assigning,
    /// Some members have not reached their target assignment yet.
    Reconciling,
    /// All members have reached their target assignment.
    Stable,
}

impl GroupState {
    /// The state's name in Kafka.
    pub fn name(self) -> &'static str {
        match self {
            GroupState::Empty => "Empty",
            GroupState::Assigning => "Assigning",
            GroupState::Reconciling => "Reconciling",
            GroupState::Stable => "Stable",
        }
    }
}

impl fmt::Display for GroupState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A group in a ConsumerGroupDescribe response.
#[derive(Clone, Debug, PartialEq)]
pub struct Description {
    pub state: GroupState,
    pub group_epoch: Epoch,
    /// Epoch of the target assignment.
    pub assignment_epoch: Epoch,
    /// The assignor that most members request.
    pub assignor: Assignor,
    /// The members, ordered by id.
    pub members: Vec<MemberDescription>,
}

/// A member in a ConsumerGroupDescribe response.
#[derive(Clone, Debug, PartialEq)]
pub struct MemberDescription {
    pub id: String,
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<String>,
    pub rack_id: Option<String>,
    pub epoch: Epoch,
    pub client_id: String,
    pub client_host: String,
    /// Subscribed topic names, sorted.
    pub topic_names: Vec<String>,
    /// Subscribed regular expression, or empty if none.
    pub topic_regex: String,
    /// Current partitions, including those pending revocation.
    pub assignment: Partitions,
    /// The target assignment.
    pub target: Partitions,
    /// Whether the member uses the classic protocol.
    pub is_classic: bool,
}

impl ConsumerGroup {
    /// Whether the group has no members.
    pub(crate) fn is_empty(&self) -> bool {
        self.state.members.is_empty()
    }

    /// Number of members.
    pub(crate) fn size(&self) -> usize {
        self.state.members.len()
    }

    /// Estimates the memory of the members from the first one.
    pub(crate) fn member_bytes(&self) -> usize {
        let state = &self.state;
        let topics = state.members.values().next().map_or(0, |member| member.topic_names.len());
        let names = state.members.len() * topics + state.names.len();
        state.members.len() * MEMBER_BYTES + names * NAME_BYTES + state.owners.len() * PARTITION_BYTES
    }

    /// Whether a member subscribes to `topic`, or might through an unresolved regular expression. Offsets of subscribed
    /// topics do not expire.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        let matched = |regex: &String| self.state.resolved.get(regex).is_none_or(|of| of.topics.contains(topic));
        self.state.names.contains_key(topic) || self.state.regexes.keys().any(matched)
    }

    /// The topics that the members are known to subscribe to. A topic may occur more than once.
    pub(crate) fn subscribed_topics(&self) -> impl Iterator<Item = &String> {
        let resolved = self.state.regexes.keys().filter_map(|regex| self.state.resolved.get(regex));
        self.state.names.keys().chain(resolved.flat_map(|regex| &regex.topics))
    }

    pub(crate) fn group_state(&self) -> GroupState {
        let state = &self.state;
        if state.members.is_empty() {
            GroupState::Empty
        } else if state.epoch > state.target_epoch {
            GroupState::Assigning
        } else if state.members.values().all(|member| member.is_reconciled_to(state.target_epoch)) {
            GroupState::Stable
        } else {
            GroupState::Reconciling
        }
    }

    /// Describes the group and all its members.
    pub(crate) fn describe(&self, cx: &Cx<'_>) -> Description {
        let members = self.state.members.values().map(|member| MemberDescription {
            id: member.id.clone(),
            instance_id: member.instance_id.clone(),
            rack_id: member.rack_id.clone(),
            epoch: member.epoch,
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            topic_names: member.topic_names.iter().cloned().collect(),
            topic_regex: member.topic_regex.clone(),
            assignment: member.held(),
            target: self.state.target(&member.id).clone(),
            is_classic: member.classic.is_some(),
        });
        Description {
            state: self.group_state(),
            group_epoch: self.state.epoch,
            assignment_epoch: self.state.target_epoch,
            assignor: preferred(&self.state.assignors, &cx.settings.consumer.assignors),
            members: members.collect(),
        }
    }
}
