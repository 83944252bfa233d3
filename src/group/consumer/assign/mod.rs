//! Server-side partition assignors. As in Apache Kafka 4, they ignore racks.
//!
//! Every partition of a subscribed topic goes to exactly one of its subscribers. Assignment is deterministic.

mod heterogeneous;
mod range;
mod uniform;

#[cfg(test)]
mod tests;

use super::member::Partitions;
use kq_base::types::{Partition, TopicId};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// A partition assignment strategy.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Assignor {
    /// Balances partitions across all topics and keeps existing assignments where the balance allows.
    Uniform,
    /// Gives each member a contiguous range of each topic, using the same member order for every topic.
    Range,
}

impl Assignor {
    /// The assignor's name in Kafka.
    pub fn name(self) -> &'static str {
        match self {
            Assignor::Uniform => "uniform",
            Assignor::Range => "range",
        }
    }

    /// Looks up an assignor by its name in `group.consumer.assignors`.
    pub fn from_name(name: &str) -> Option<Assignor> {
        [Assignor::Uniform, Assignor::Range].into_iter().find(|assignor| assignor.name() == name)
    }

    /// Computes the target assignment of each member, in the order of `members`.
    ///
    /// `counts` holds the partition count of each existing topic. Other topics are not assigned.
    pub fn assign(self, members: &[Subscriber<'_>], counts: &BTreeMap<TopicId, i32>) -> Vec<Partitions> {
        if members.is_empty() {
            return Vec::new();
        }
        match self {
            Assignor::Range => range::assign(members, counts),
            Assignor::Uniform if is_homogeneous(members) => uniform::assign(members, counts),
            Assignor::Uniform => heterogeneous::assign(members, counts),
        }
    }
}

/// A member as input to an assignor.
#[derive(Clone, Debug)]
pub struct Subscriber<'a> {
    pub id: &'a str,
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<&'a str>,
    /// The subscribed topics. Members with the same subscription may share one set.
    pub topics: Rc<BTreeSet<TopicId>>,
    /// The member's current target assignment.
    pub current: &'a Partitions,
}

fn is_homogeneous(members: &[Subscriber<'_>]) -> bool {
    let first = &members[0].topics;
    members.iter().all(|member| Rc::ptr_eq(&member.topics, first) || member.topics == *first)
}

/// Maps each partition to its current owner's index in `members`, omitting partitions the owner may not keep.
fn owners(members: &[Subscriber<'_>], counts: &BTreeMap<TopicId, i32>) -> BTreeMap<(TopicId, Partition), usize> {
    let mut owners = BTreeMap::new();
    for (at, member) in members.iter().enumerate() {
        for (topic, partitions) in member.current.iter().filter(|(topic, _)| member.topics.contains(topic)) {
            let count = counts.get(topic).copied().unwrap_or(0);
            for partition in partitions.range(0..count) {
                owners.entry((*topic, *partition)).or_insert(at);
            }
        }
    }
    owners
}

/// Inverts a partition-to-owner map into partitions per member.
fn by_member(members: usize, owners: BTreeMap<(TopicId, Partition), usize>) -> Vec<Partitions> {
    let mut targets = vec![Partitions::new(); members];
    for ((topic, partition), at) in owners {
        targets[at].entry(topic).or_default().insert(partition);
    }
    targets
}

/// Iterates over all partitions of `topics`.
fn all<'c>(
    topics: impl Iterator<Item = &'c TopicId> + 'c,
    counts: &'c BTreeMap<TopicId, i32>,
) -> impl Iterator<Item = (TopicId, Partition)> + 'c {
    topics.flat_map(|topic| (0..counts.get(topic).copied().unwrap_or(0)).map(|partition| (*topic, partition)))
}
