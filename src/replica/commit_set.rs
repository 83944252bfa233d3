//! The leader's side of the commit set, which `src/meta/commit_set.rs` explains.
//!
//! The high watermark waits for the set's members, including those that have left the ISR. One member need not have synced a
//! record only while the set is the ISR and no change of it is in flight. So after any change, all members sync again, and
//! the set can be replaced once they have synced what was committed before.

use super::leader::{Durability, Leader};
use super::progress::Progress;
use kq_base::simulation::Flaw;
use kq_base::types::{NodeId, Offset};

/// A committed record is on at least this many disks.
const SYNCED_MIN: usize = 2;

/// What the metadata and the settings say about the commit set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommitSet {
    pub members: Vec<NodeId>,
    /// The settings and the cluster allow one unsynced member.
    pub is_allowed: bool,
    /// This node has proposed a change in the current partition epoch.
    pub is_changing: bool,
    /// The latest broker epoch that `is_allowed` accounts for. A broker that has restarted since may be in page-cache mode.
    pub last_broker_epoch: i64,
}

/// A member's position, as far as the leader knows.
#[derive(Clone, Copy, Debug)]
pub struct Reached {
    pub node: NodeId,
    /// -1 before its first fetch.
    pub appended: Offset,
    pub synced: Offset,
    /// Commits depend on it.
    pub is_awaited: bool,
}

/// Whether an ISR is large enough to commit without the sync of one member.
pub fn can_spare_sync(isr_size: usize, min_isr: usize) -> bool {
    min_isr >= SYNCED_MIN && isr_size > min_isr
}

impl Leader {
    /// Call it before [`Leader::assigned`] or [`Leader::recount`].
    pub fn set_commit_set(&mut self, commit_set: CommitSet) {
        self.commit_set = commit_set;
    }

    /// Whether the set has to be replaced or given up, and that has not been proposed.
    #[inline]
    pub fn has_outdated_commit_set(&self) -> bool {
        !self.spares_sync
            && !self.commit_set.is_changing
            && (self.wants_commit_set() || !self.commit_set.members.is_empty())
    }

    /// Whether the ISR is to become the set, or there is to be none. `None` until a change is due and safe.
    ///
    /// Below the minimum, the ELR has members that may never have synced the last records. `keeps_elr` says that there are
    /// any, and that they are not about to be removed.
    pub fn commit_set_change(&self, keeps_elr: bool) -> Option<bool> {
        if !self.has_outdated_commit_set() || self.isr.is_changing() || (self.isr.is_under_min() && keeps_elr) {
            return None;
        }
        // A new leader's high watermark may be stale.
        let committed = self.local.high_watermark.max(self.epoch_start);
        let is_synced = self.local.synced() >= committed && self.isr.have_members_synced(committed);
        if is_synced || Flaw::CommitSetDroppedEarly.is_planted() { Some(self.wants_commit_set()) } else { None }
    }

    /// The positions of all replicas. `node` is this one.
    pub fn positions(&self, node: NodeId) -> impl Iterator<Item = Reached> {
        let own = Reached { node, appended: self.local.appended, synced: self.local.synced(), is_awaited: true };
        let followers = self.isr.followers().iter().map(|follower| Reached {
            node: follower.node,
            appended: follower.appended,
            synced: follower.synced,
            is_awaited: self.waits_for(follower.node),
        });
        followers.chain([own])
    }

    /// The member whose syncs commits do not wait for now. `node` is this one.
    pub fn spared_member(&self, node: NodeId) -> Option<NodeId> {
        let members = self.positions(node).filter(|it| self.spares_sync && self.commit_set.members.contains(&it.node));
        members.min_by_key(|it| it.synced).map(|it| it.node)
    }

    pub(super) fn update_commit_rule(&mut self) {
        let CommitSet { members, is_changing, .. } = &self.commit_set;
        let isr = self.isr.members();
        self.spares_sync = !is_changing
            && self.wants_commit_set()
            && members.len() == isr.len()
            && isr.iter().all(|node| members.contains(node));
    }

    fn wants_commit_set(&self) -> bool {
        self.commit_set.is_allowed && self.local.durability == Durability::Disk && self.isr.can_spare_sync()
    }

    /// The end of the committed records that this replica and all members of the set have synced.
    pub(super) fn lowest_synced(&self) -> Offset {
        let members = self.isr.followers().iter().filter(|follower| self.commit_set.members.contains(&follower.node));
        members.map(|follower| follower.synced).fold(self.local.durable_high_watermark(), Offset::min)
    }

    /// How far the high watermark may advance.
    pub(super) fn committable(&self) -> Option<Offset> {
        let own = self.local.synced();
        // A restarted broker fetches with the epoch -1 until it has registered.
        let is_unknown = |follower: &Progress| {
            !(0..=self.commit_set.last_broker_epoch).contains(&follower.broker_epoch)
                && self.commit_set.members.contains(&follower.node)
        };
        if !self.spares_sync || self.isr.followers().iter().any(is_unknown) {
            return self.isr.committed(own, &self.commit_set.members);
        }

        // The two lowest synced offsets of the set, and the offset that every other condition allows.
        let mut lowest = own;
        let mut second = Offset::MAX;
        let mut limit = self.local.appended;
        for follower in self.isr.followers() {
            if self.commit_set.members.contains(&follower.node) {
                limit = limit.min(follower.appended);
                second = second.min(lowest.max(follower.synced));
                lowest = lowest.min(follower.synced);
            } else if self.isr.counts(follower) {
                limit = limit.min(follower.synced);
            }
        }
        let committable = second.min(limit);

        let members = self.isr.followers().iter().filter(|follower| self.commit_set.members.contains(&follower.node));
        let unsynced = members.map(|member| member.synced).chain([own]).filter(|synced| *synced < committable).count();
        assert!(unsynced <= 1, "at most one member of the commit set has not synced a committed record");
        Some(committable)
    }
}
