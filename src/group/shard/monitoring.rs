//! The view of a shard that metrics and log messages need: recent rebalances, groups, and committed offsets.

use super::{Group, Shard};
use crate::history::{Event, EventKind};
use crate::offsets::Stored;
use crate::{GroupId, Rebalance};
use kq_base::types::Partition;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

/// Maximum number of rebalances kept for a caller that does not take them.
const REBALANCES_MAX: usize = 100_000;

impl Shard {
    /// Notes the members that the last operation on a group has removed, and the rebalance that it has completed, if any.
    pub(super) fn note_rebalance(&mut self, id: &GroupId) {
        let completed = match self.groups.get_mut(id) {
            Some(Group::Classic(group)) => {
                for (kind, cause) in group.take_removals() {
                    self.histories.record(id, kind, &cause);
                }
                group.take_rebalance().map(|cause| ("classic", group.generation(), group.members().len(), cause))
            }
            Some(Group::Consumer(group)) => {
                if let Some(cause) = group.take_eviction() {
                    self.histories.record(id, EventKind::Eviction, &cause);
                }
                group.take_rebalance().map(|(epoch, cause)| ("consumer", epoch, group.size(), cause))
            }
            Some(Group::Share(group)) => {
                group.take_rebalance().map(|cause| ("share", group.epoch(), group.size(), cause))
            }
            Some(Group::Streams(group)) => {
                group.take_rebalance().map(|cause| ("streams", group.epoch(), group.size(), cause))
            }
            None => None,
        };
        let Some((protocol, generation, members, cause)) = completed else { return };
        if matches!(self.groups.get(id), Some(Group::Classic(_) | Group::Consumer(_))) {
            self.histories.record(id, EventKind::Rebalance { generation, members }, &cause);
        }
        if self.rebalances.len() < REBALANCES_MAX {
            self.rebalances.push(Rebalance { group: Arc::clone(id), protocol, generation, members, cause });
        }
    }

    /// Takes the rebalances since the last call.
    pub fn take_rebalances(&mut self) -> Vec<Rebalance> {
        std::mem::take(&mut self.rebalances)
    }

    /// The recent rebalances and evictions of a classic or consumer group, oldest first.
    pub fn history(&self, group: &str) -> &[Event] {
        self.histories.of(group)
    }

    /// The id, state and member count of each group from `first` on.
    pub fn groups_from(&self, first: &str) -> impl Iterator<Item = (&GroupId, &'static str, usize)> {
        self.groups.range::<str, _>((Bound::Included(first), Bound::Unbounded)).map(|(id, group)| match group {
            Group::Classic(group) => (id, group.state().name(), group.members().len()),
            Group::Consumer(group) => (id, group.group_state().name(), group.size()),
            Group::Share(group) => (id, group.state_name(), group.size()),
            Group::Streams(group) => (id, group.state_name(), group.size()),
        })
    }

    /// The topics for which a group's members are expected to commit offsets. A topic may occur more than once.
    pub fn subscribed_topics(&self, group: &str) -> Vec<&String> {
        match self.groups.get(group) {
            Some(Group::Classic(group)) => group.subscribed_topics().collect(),
            Some(Group::Consumer(group)) => group.subscribed_topics().collect(),
            Some(Group::Streams(group)) => group.subscribed_topics().collect(),
            Some(Group::Share(_)) | None => Vec::new(),
        }
    }

    /// A group's committed offsets, by topic, from the topic `first` on.
    pub fn offsets_from(&self, group: &str, first: &str) -> impl Iterator<Item = (&str, &BTreeMap<Partition, Stored>)> {
        self.offsets.of_group_from(group, first)
    }
}
