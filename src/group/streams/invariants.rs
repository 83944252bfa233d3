//! The rules that a streams group keeps between operations. Only tests check them, because a log that has lost single
//! records can break them, and a broker must still serve such a group.
//!
//! That a process holds a task only once is not among them: a member can change its process id while it has tasks.

use super::record::MemberState;
use super::task::{Role, TaskId};
use super::{INITIAL_EPOCH, Member, MemberId, StreamsGroup, topology};
use crate::consumer::{JOIN_EPOCH, STATIC_LEAVE_EPOCH};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl StreamsGroup {
    /// Panics with the rule that is broken.
    pub fn check_invariants(&self) {
        self.check_owners();
        self.check_indexes();
        self.members.values().for_each(|member| self.check_member(member));
        let epochs = [INITIAL_EPOCH, self.assignment_epoch, self.epoch.number];
        self.require(epochs.is_sorted(), "the assignment epoch is an epoch that the group has had");
        self.require(self.targets.keys().all(|id| self.members.contains_key(id)), "only members have targets");
        self.require(self.is_empty() || self.topology.is_some(), "a group with members has a topology");
        self.require(!self.is_empty() || self.shutdown_requester.is_none(), "an empty group has no shutdown request");
        self.require(self.delayed_until.is_none() || self.configured.is_some(), "a delayed group is configured");
        let is_taken = self.outcome.records.is_empty() && self.outcome.alarms.is_empty();
        self.require(is_taken, "the shard has taken all records and alarms");
    }

    fn check_owners(&self) {
        let currents = self.members.values().map(|member| &member.current);
        let held = currents.flat_map(|current| current.assigned.keys().chain(current.revoking.keys()));
        self.require(are_active_once(held), "an active task has at most one owner");
        self.require(are_active_once(self.targets.values().flatten()), "a task is active in at most one target");
    }

    fn check_indexes(&self) {
        let mut holders: BTreeMap<TaskId, BTreeSet<MemberId>> = BTreeMap::new();
        let mut instances: BTreeMap<String, MemberId> = BTreeMap::new();
        for (id, member) in &self.members {
            for task in member.current.held() {
                holders.entry(task.clone()).or_default().insert(Arc::clone(id));
            }
            if let Some(instance) = &member.metadata.instance_id {
                let other = instances.insert(instance.to_string(), Arc::clone(id));
                self.require(other.is_none(), "an instance id has one member");
            }
        }
        self.require(self.holders == holders, "the index of holders agrees with the members");
        self.require(self.instances == instances, "the index of instances agrees with the members");
        let readers = self.topology.as_ref().map(topology::readers).unwrap_or_default();
        self.require(self.readers == readers, "the index of readers agrees with the topology");
    }

    fn check_member(&self, member: &Member) {
        let Member { metadata, current, session } = member;
        if current.epoch == STATIC_LEAVE_EPOCH {
            self.require(metadata.instance_id.is_some(), "only a static member leaves temporarily");
        } else {
            let epochs = [current.previous_epoch, current.epoch, self.assignment_epoch];
            self.require(epochs.is_sorted(), "a member's epoch grows up to the assignment epoch");
        }
        let newest = current.assigned.values().chain(current.revoking.values()).max();
        let is_ordered = newest.is_none_or(|since| *since <= current.epoch.max(JOIN_EPOCH));
        self.require(is_ordered, "a task's epoch is at most its member's");
        let is_revoking = current.state == MemberState::UnrevokedTasks;
        self.require(is_revoking != current.revoking.is_empty(), "a member's state shows whether it revokes tasks");
        let is_disjoint = current.revoking.keys().all(|key| !current.assigned.contains_key(key));
        self.require(is_disjoint, "a task is not both assigned and revoked in one role");
        self.require(session.has_timely_alarm(), "a member's deadlines have an alarm");
    }

    #[track_caller]
    fn require(&self, holds: bool, rule: &str) {
        assert!(holds, "a streams group breaks the rule that {rule}: {self:?}");
    }
}

fn are_active_once<'t>(tasks: impl Iterator<Item = &'t (Role, TaskId)>) -> bool {
    let mut seen = BTreeSet::new();
    tasks.filter(|(role, _)| *role == Role::Active).all(|(_, task)| seen.insert(task))
}
