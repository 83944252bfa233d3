//! Builds a classic group from a consumer group (KIP-848 online downgrade).

use super::{CONSUMER_PROTOCOL, ClassicGroup, Member, State};
use crate::GroupId;
use kq_base::types::Millis;
use std::sync::Arc;

impl ClassicGroup {
    /// Creates a group from `members`, each assigned the partitions it may still hold. All must rejoin. The group has
    /// no leader, which also tells a coordinator that loads its record to rebalance.
    pub(crate) fn of_members(
        id: GroupId,
        now: Millis,
        generation: i32,
        protocol: String,
        members: impl Iterator<Item = (Arc<str>, Member)>,
    ) -> ClassicGroup {
        let mut group = ClassicGroup::new(id);
        group.generation = generation;
        group.protocol_type = Some(CONSUMER_PROTOCOL.to_owned());
        group.protocol = Some(protocol);
        members.for_each(|(id, member)| group.insert(id, member));
        group.transition_to(now, State::Stable);
        group.was_empty = false;
        group.update_subscribed_topics();
        group
    }

    /// Whether the group was downgraded from a consumer group and its members have yet to rejoin.
    pub(crate) fn needs_rebalance(&self) -> bool {
        self.leader.is_none() && !self.members.is_empty()
    }

    /// Makes the first member the leader if the group has none.
    pub(crate) fn ensure_leader(&mut self) {
        self.leader = self.leader.take().or_else(|| self.members.keys().next().cloned());
    }
}
