//! A member of a consumer group and the partitions it holds.

use kq_base::collections::CollectMap;
use kq_base::types::{Epoch, Partition, TopicId};
use std::collections::{BTreeMap, BTreeSet};

/// The epoch with which a member joins.
pub const JOIN_EPOCH: Epoch = 0;
/// The epoch with which a member leaves.
pub(crate) const LEAVE_EPOCH: Epoch = -1;
/// The epoch with which a static member leaves temporarily and keeps its partitions (KIP-345, KIP-848).
pub const STATIC_LEAVE_EPOCH: Epoch = -2;

/// Partitions by topic.
pub type Partitions = BTreeMap<TopicId, BTreeSet<Partition>>;
/// Partitions by topic, each with the group epoch in which it was assigned to the member.
pub(crate) type Held = BTreeMap<TopicId, BTreeMap<Partition, Epoch>>;

/// A member's reconciliation state.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum MemberState {
    /// The member has the full assignment of its epoch.
    #[default]
    Stable,
    /// The member must revoke partitions and has not acknowledged that yet.
    UnrevokedPartitions,
    /// The member is at the target epoch and waits for partitions that other members still hold.
    UnreleasedPartitions,
    /// Written by a newer broker.
    Unknown,
}

impl MemberState {
    /// The state's numeric code in Kafka.
    pub fn code(self) -> i8 {
        match self {
            MemberState::Stable => 0,
            MemberState::UnrevokedPartitions => 1,
            MemberState::UnreleasedPartitions => 2,
            MemberState::Unknown => 127,
        }
    }

    /// Decodes Kafka's numeric state code.
    pub fn from_code(code: i8) -> MemberState {
        match code {
            0 => MemberState::Stable,
            1 => MemberState::UnrevokedPartitions,
            2 => MemberState::UnreleasedPartitions,
            _ => MemberState::Unknown,
        }
    }
}

/// JoinGroup metadata of a classic protocol member.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ClassicMetadata {
    pub session_timeout_ms: i32,
    /// Supported assignors by name, each with its serialized subscription. Never empty.
    pub protocols: Vec<(String, Vec<u8>)>,
}

/// A member of a consumer group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Member {
    pub id: String,
    /// The `group.instance.id` of a static member (KIP-345).
    pub instance_id: Option<String>,
    /// Informational only: the assignors ignore racks.
    pub rack_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    /// Subscribed topic names.
    pub topic_names: BTreeSet<String>,
    /// Subscribed regular expression, or empty if none.
    pub topic_regex: String,
    /// Maximum time the member may take to revoke partitions, or -1 if never set.
    pub rebalance_timeout_ms: i32,
    /// The preferred server-side assignor.
    pub assignor: Option<String>,
    /// Set if the member uses the classic protocol.
    pub classic: Option<ClassicMetadata>,
    /// The member epoch. -2 while a static member has left temporarily.
    pub epoch: Epoch,
    /// Kept in case the response with the new epoch was lost.
    pub previous_epoch: Epoch,
    pub state: MemberState,
    /// Partitions that the member may consume.
    pub assigned: Held,
    /// Partitions pending revocation.
    pub revoking: Held,
}

impl Member {
    /// Creates a member with no subscription or assignment.
    pub fn new(id: &str) -> Member {
        Member {
            id: id.to_owned(),
            instance_id: None,
            rack_id: None,
            client_id: String::new(),
            client_host: String::new(),
            topic_names: BTreeSet::new(),
            topic_regex: String::new(),
            rebalance_timeout_ms: -1,
            assignor: None,
            classic: None,
            epoch: JOIN_EPOCH,
            previous_epoch: LEAVE_EPOCH,
            state: MemberState::Stable,
            assigned: Held::new(),
            revoking: Held::new(),
        }
    }

    /// The subscribed regular expression, if any.
    pub fn regex(&self) -> Option<&str> {
        Some(self.topic_regex.as_str()).filter(|regex| !regex.is_empty())
    }

    /// Whether the member has its full assignment for `epoch`.
    pub(crate) fn is_reconciled_to(&self, epoch: Epoch) -> bool {
        self.state == MemberState::Stable && self.epoch == epoch
    }

    /// Moves to `epoch` and saves the previous epoch.
    pub fn enter(&mut self, epoch: Epoch) {
        self.previous_epoch = self.epoch;
        self.epoch = epoch;
    }

    /// The epoch in which a partition was assigned, if the member still holds it.
    pub fn assignment_epoch(&self, topic: TopicId, partition: Partition) -> Option<Epoch> {
        let of = |held: &Held| held.get(&topic).and_then(|partitions| partitions.get(&partition)).copied();
        of(&self.assigned).or_else(|| of(&self.revoking))
    }

    /// All partitions that the member may still be consuming, including those pending revocation.
    pub fn held(&self) -> Partitions {
        let mut held = without_epochs(&self.assigned);
        for (topic, partitions) in &self.revoking {
            held.entry(*topic).or_default().extend(partitions.keys());
        }
        held
    }

    /// The supported client-side assignors. Empty for a consumer protocol member.
    pub fn protocols(&self) -> impl Iterator<Item = &str> {
        self.classic.iter().flat_map(|classic| classic.protocols.iter().map(|(name, _)| name.as_str()))
    }
}

/// Whether `held` has the partition.
pub(crate) fn holds(held: &Held, topic: TopicId, partition: Partition) -> bool {
    held.get(&topic).is_some_and(|partitions| partitions.contains_key(&partition))
}

/// Iterates over the partitions of `held`.
pub(crate) fn held_partitions(held: &Held) -> impl Iterator<Item = (TopicId, Partition)> {
    held.iter().flat_map(|(topic, partitions)| partitions.keys().map(|partition| (*topic, *partition)))
}

/// The partitions without their epochs.
pub(crate) fn without_epochs(held: &Held) -> Partitions {
    held.iter().map(|(topic, partitions)| (*topic, partitions.keys().copied().collect())).collect_map()
}

/// Tags every partition with the assignment epoch `epoch`.
pub(crate) fn with_epoch(partitions: &Partitions, epoch: Epoch) -> Held {
    partitions
        .iter()
        .map(|(topic, of)| (*topic, of.iter().map(|partition| (*partition, epoch)).collect_map()))
        .collect_map()
}
