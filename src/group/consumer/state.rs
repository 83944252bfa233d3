//! The durable state of a consumer group and the indexes derived from it. Only [`State::replay`] changes it.

use super::member::{Member, Partitions, held_partitions};
use super::record::{Record, Resolved};
use super::topics::metadata_hash;
use crate::Topics;
use crate::counts::{Counts, add, add_all, all_exceed, sub, sub_all};
use kq_base::types::{Epoch, Millis, Partition, TopicId};
use std::collections::{BTreeMap, BTreeSet};

/// The state built from a group's records.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct State {
    pub epoch: Epoch,
    pub metadata_hash: i64,
    /// Epoch of the target assignment. Never greater than the group epoch.
    pub target_epoch: Epoch,
    pub target_time: Millis,
    pub members: BTreeMap<String, Member>,
    pub targets: BTreeMap<String, Partitions>,
    pub resolved: BTreeMap<String, Resolved>,
    /// A type 4 record from Kafka before 4.1 still needs a tombstone.
    pub has_partition_metadata: bool,

    // The remaining fields are indexes.
    pub static_members: BTreeMap<String, String>,
    pub names: Counts,
    pub regexes: Counts,
    pub assignors: Counts,
    /// Assignors supported by classic protocol members.
    pub protocols: Counts,
    pub classic_members: usize,
    /// The member that holds each partition, including partitions pending revocation.
    pub owners: BTreeMap<(TopicId, Partition), String>,
}

impl Default for State {
    /// As in Kafka, a new group starts at epoch 1, with no members and an empty target assignment.
    fn default() -> State {
        State {
            epoch: 1,
            metadata_hash: 0,
            target_epoch: 1,
            target_time: 0,
            members: BTreeMap::new(),
            targets: BTreeMap::new(),
            resolved: BTreeMap::new(),
            has_partition_metadata: false,
            static_members: BTreeMap::new(),
            names: Counts::new(),
            regexes: Counts::new(),
            assignors: Counts::new(),
            protocols: Counts::new(),
            classic_members: 0,
            owners: BTreeMap::new(),
        }
    }
}

impl State {
    /// Applies one record. Tolerates duplicates and any order that compaction can produce.
    pub(crate) fn replay(&mut self, record: &Record) {
        match record {
            Record::Epoch(Some((epoch, hash))) => {
                self.epoch = *epoch;
                self.metadata_hash = *hash;
            }
            Record::Epoch(None) => *self = State::default(),
            Record::PartitionMetadata(exists) => self.has_partition_metadata = *exists,
            Record::Member(id, Some(recorded)) => self.change(id, |member| {
                *member = Member {
                    epoch: member.epoch,
                    previous_epoch: member.previous_epoch,
                    state: member.state,
                    assigned: std::mem::take(&mut member.assigned),
                    revoking: std::mem::take(&mut member.revoking),
                    ..recorded.as_ref().clone()
                }
            }),
            Record::Member(id, None) => {
                self.take(id);
            }
            Record::TargetEpoch(value) => (self.target_epoch, self.target_time) = value.unwrap_or((-1, 0)),
            Record::Target(id, Some(target)) => {
                self.targets.insert(id.clone(), target.clone());
            }
            Record::Target(id, None) => {
                self.targets.remove(id);
            }
            Record::Current(id, Some(current)) => self.change_assignment(id, |member| {
                member.epoch = current.epoch;
                member.previous_epoch = current.previous_epoch;
                member.state = current.state;
                member.assigned = current.assigned.clone();
                member.revoking = current.revoking.clone();
            }),
            Record::Current(id, None) if self.members.contains_key(id) => self.change_assignment(id, |member| {
                member.epoch = -1;
                member.previous_epoch = -1;
                member.assigned.clear();
                member.revoking.clear();
            }),
            Record::Current(_, None) => {}
            Record::Regex(regex, Some(resolved)) => {
                self.resolved.insert(regex.clone(), resolved.clone());
            }
            Record::Regex(regex, None) => {
                self.resolved.remove(regex);
            }
        }
    }

    /// Like [`State::change`], without counting the member's topic names again.
    fn change_assignment(&mut self, id: &str, f: impl FnOnce(&mut Member)) {
        let names = self.members.get_mut(id).map(|member| std::mem::take(&mut member.topic_names));
        self.change(id, f);
        self.members.get_mut(id).expect("a change keeps the member").topic_names = names.unwrap_or_default();
    }

    fn change(&mut self, id: &str, f: impl FnOnce(&mut Member)) {
        let mut member = self.take(id).unwrap_or_else(|| Member::new(id));
        f(&mut member);
        if let Some(instance) = &member.instance_id {
            self.static_members.insert(instance.clone(), member.id.clone());
        }
        add_all(&mut self.names, &member.topic_names);
        member.regex().into_iter().for_each(|regex| add(&mut self.regexes, regex));
        member.assignor.iter().for_each(|name| add(&mut self.assignors, name));
        member.protocols().for_each(|name| add(&mut self.protocols, name));
        self.classic_members += usize::from(member.classic.is_some());
        for partition in held_partitions(&member.assigned).chain(held_partitions(&member.revoking)) {
            self.owners.insert(partition, member.id.clone());
        }
        self.members.insert(member.id.clone(), member);
    }

    /// Removes a member from the group and its indexes, but keeps its target assignment.
    fn take(&mut self, id: &str) -> Option<Member> {
        let member = self.members.remove(id)?;
        let instance = member.instance_id.as_ref();
        if let Some(instance) = instance.filter(|instance| self.static_members.get(*instance) == Some(&member.id)) {
            self.static_members.remove(instance);
        }
        sub_all(&mut self.names, &member.topic_names);
        member.regex().into_iter().for_each(|regex| sub(&mut self.regexes, regex));
        member.assignor.iter().for_each(|name| sub(&mut self.assignors, name));
        member.protocols().for_each(|name| sub(&mut self.protocols, name));
        self.classic_members -= usize::from(member.classic.is_some());
        for partition in held_partitions(&member.assigned).chain(held_partitions(&member.revoking)) {
            if self.owners.get(&partition) == Some(&member.id) {
                self.owners.remove(&partition);
            }
        }
        Some(member)
    }

    /// Whether more than `members` members have each topic name and the expression of this one.
    pub(crate) fn is_subscription_shared(&self, member: &Member, members: usize) -> bool {
        member.regex().is_none_or(|regex| self.regexes.get(regex).is_some_and(|count| *count > members))
            && all_exceed(&self.names, &member.topic_names, members)
    }

    /// Looks up a static member by instance id.
    pub(crate) fn static_member(&self, instance_id: &str) -> Option<&Member> {
        self.members.get(self.static_members.get(instance_id)?)
    }

    /// A member's target assignment, or an empty one if none was computed.
    pub(crate) fn target(&self, id: &str) -> &Partitions {
        const EMPTY: &Partitions = &Partitions::new();
        self.targets.get(id).unwrap_or(EMPTY)
    }

    /// The tombstones that delete the group.
    pub(crate) fn tombstones(&self) -> Vec<Record> {
        let ids: BTreeSet<&String> = self.members.keys().chain(self.targets.keys()).collect();
        let mut records = Vec::with_capacity(ids.len() * 3 + 3);
        records.extend(self.members.keys().map(|id| Record::Current(id.clone(), None)));
        records.extend(ids.iter().map(|id| Record::Target((*id).clone(), None)));
        records.push(Record::TargetEpoch(None));
        records.extend(self.members.keys().map(|id| Record::Member(id.clone(), None)));
        records.extend(self.resolved.keys().map(|regex| Record::Regex(regex.clone(), None)));
        records.push(Record::PartitionMetadata(false));
        records.push(Record::Epoch(None));
        records
    }

    /// The metadata hash of the topics subscribed to through `names` and `regexes`.
    pub(crate) fn hash(
        names: &Counts,
        regexes: &Counts,
        resolved: &BTreeMap<String, Resolved>,
        topics: &dyn Topics,
    ) -> i64 {
        let matched = resolved.iter().filter(|(regex, _)| regexes.contains_key(*regex));
        let matched = matched.flat_map(|(_, resolved)| resolved.topics.iter());
        let all: BTreeSet<&str> = names.keys().chain(matched).map(String::as_str).collect();
        metadata_hash(all.into_iter(), topics)
    }
}
