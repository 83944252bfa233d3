//! The estimate of a shard's memory.
//!
//! A group's members are estimated again after each of its operations. That must not visit them all, so the first member
//! stands for the others, which mostly have the same subscription.

use super::{Group, Shard};
use crate::GroupId;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The memory of a group without members and offsets.
const GROUP_BYTES: usize = 600;
/// An alarm with its member's ID. It stays until it is due, even if the member leaves.
const ALARM_BYTES: usize = 150;

/// The estimates for the groups that have or have had members.
#[derive(Debug, Default)]
pub(super) struct MemberMemory {
    by_group: BTreeMap<GroupId, usize>,
    total_bytes: usize,
}

impl MemberMemory {
    pub(super) fn remove(&mut self, id: &str) {
        self.total_bytes -= self.by_group.remove(id).unwrap_or(0);
    }
}

impl Shard {
    /// Estimates the memory of the groups, their members, their offsets and their histories.
    pub fn memory_bytes(&self) -> usize {
        let id_bytes = self.groups.first_key_value().map_or(0, |(id, _)| id.len());
        let group_bytes = self.groups.len() * (GROUP_BYTES + id_bytes);
        let member_bytes = self.member_memory.total_bytes + self.alarms.len() * ALARM_BYTES;
        group_bytes + member_bytes + self.offsets.memory_bytes() + self.histories.memory_bytes()
    }

    pub(super) fn recount_members(&mut self, id: &GroupId) {
        // Each map of a group keeps its first node after the last member has left.
        let (size, first_node_bytes, member_bytes) = match self.groups.get(id) {
            Some(Group::Classic(group)) => (group.size(), 3_500, group.member_bytes()),
            Some(Group::Consumer(group)) => (group.size(), 6_500, group.member_bytes()),
            Some(Group::Share(group)) => (group.size(), 4_000, group.member_bytes()),
            Some(Group::Streams(group)) => (group.size(), 8_000, group.member_bytes()),
            None => return,
        };
        let bytes = first_node_bytes + member_bytes;

        let memory = &mut self.member_memory;
        let former_bytes = match memory.by_group.get_mut(id) {
            Some(counted) => std::mem::replace(counted, bytes),
            None if size == 0 => return,
            None => {
                memory.by_group.insert(Arc::clone(id), bytes);
                0
            }
        };
        memory.total_bytes = memory.total_bytes - former_bytes + bytes;
    }
}
