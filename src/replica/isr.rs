//! The leader's view of the in-sync replica set (ISR): follower progress in this leader epoch, the ISR change in flight
//! to the controller, and the offset that all members have reached.
//!
//! - A replica's progress counts only fetches *in this leader epoch*, never what an earlier leader knew.
//! - At most one change is in flight (KIP-497). A joining replica counts immediately: from the proposal until the
//!   controller rejects it, the high watermark waits for the larger, *maximal* ISR. A leaving replica counts until the
//!   change is committed.
//! - A response applies only to the pending proposal.

use super::progress::Progress;
use kq_base::limits::Backoff;
use kq_base::simulation::Flaw;
use kq_base::types::{Epoch, ErrorCode, Millis, NodeId, Offset};

/// The wait before a refused follower is proposed again. It doubles with each refusal.
const BACKOFF_MS: Millis = 50;

/// The partition state from the controller, as needed by the leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Assignment {
    /// The leader.
    pub node: NodeId,
    /// Incremented on every leader change.
    pub leader_epoch: Epoch,
    /// Incremented on every change.
    pub partition_epoch: Epoch,
    pub replicas: Vec<NodeId>,
    pub isr: Vec<NodeId>,
    /// `min.insync.replicas`. A value above the number of replicas requires all of them.
    pub min_isr: usize,
    /// An ISR change that was still unanswered when this node's log was reopened.
    pub proposed: Option<IsrChange>,
}

/// An ISR change proposed by the leader (AlterPartition, KIP-497).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrChange {
    /// The leader epoch in which it was proposed.
    pub leader_epoch: Epoch,
    /// The partition epoch that it is based on. The controller rejects the change if the epoch is stale.
    pub partition_epoch: Epoch,
    /// The new ISR, with the broker epoch from each member's latest fetch (KIP-903). The epoch is -1 if unknown, and
    /// for the leader, whose epoch the sender of the request fills in.
    pub isr: Vec<(NodeId, i64)>,
}

#[derive(Debug)]
struct Pending {
    change: IsrChange,
    /// Whether the change needs to be sent again.
    send: bool,
}

/// The ISR of one partition.
#[derive(Debug)]
pub(super) struct Isr {
    partition_epoch: Epoch,
    /// The ISR as committed by the controller.
    members: Vec<NodeId>,
    /// All replicas except this node.
    followers: Vec<Progress>,
    min: usize,
    pending: Option<Pending>,
}

impl Isr {
    /// Starts with no follower progress. ISR members count as caught up at `now`, which gives them time to fetch.
    pub(super) fn new(now: Millis, assignment: &Assignment) -> Isr {
        let others = assignment.replicas.iter().filter(|node| **node != assignment.node);
        let since = |node: &NodeId| if assignment.isr.contains(node) { now } else { Millis::MIN };
        let at = (assignment.leader_epoch, assignment.partition_epoch);
        let holds = |change: &IsrChange| (change.leader_epoch, change.partition_epoch) == at;
        Isr {
            partition_epoch: assignment.partition_epoch,
            members: assignment.isr.clone(),
            followers: others.map(|node| Progress::unknown(*node, since(node))).collect(),
            min: assignment.min_isr.min(assignment.replicas.len()),
            pending: assignment.proposed.clone().filter(holds).map(|change| Pending { change, send: true }),
        }
    }

    /// `end` is the leader's log end offset.
    pub(super) fn check_invariants(&self, end: Offset) {
        let is_follower = |node: &&NodeId| self.followers.iter().any(|follower| follower.node == **node);
        assert!(self.members.iter().filter(is_follower).count() + 1 >= self.members.len(), "the ISR has only replicas");
        assert!(self.followers.iter().all(|follower| follower.appended <= end), "no follower is ahead of its leader");
    }

    /// Whether this node is the only replica.
    pub(super) fn has_no_followers(&self) -> bool {
        self.followers.is_empty()
    }

    pub(super) fn has_follower(&self, node: NodeId) -> bool {
        self.followers.iter().any(|follower| follower.node == node)
    }

    /// The log start offset and fetch offset that an ISR member reported in this leader epoch.
    pub(super) fn member_range(&self, node: NodeId) -> Option<(Offset, Offset)> {
        let has_reported_range =
            |follower: &&Progress| follower.node == node && follower.synced >= 0 && follower.start >= 0;
        let follower = self.followers.iter().find(has_reported_range)?;
        if self.members.contains(&node) { Some((follower.start, follower.appended)) } else { None }
    }

    /// The pending proposal.
    pub(super) fn proposed(&self) -> Option<&IsrChange> {
        self.pending.as_ref().map(|pending| &pending.change)
    }

    pub(super) fn partition_epoch(&self) -> Epoch {
        self.partition_epoch
    }

    pub(super) fn members(&self) -> &[NodeId] {
        &self.members
    }

    /// Whether the ISR is smaller than `min.insync.replicas`.
    pub(super) fn is_under_min(&self) -> bool {
        self.members.len() < self.min
    }

    pub(super) fn is_at_min(&self) -> bool {
        self.members.len() == self.min
    }

    pub(super) fn followers(&self) -> &[Progress] {
        &self.followers
    }

    pub(super) fn set_min(&mut self, min_isr: usize) {
        self.min = min_isr.min(self.followers.len() + 1);
    }

    pub(super) fn can_spare_sync(&self) -> bool {
        super::can_spare_sync(self.members.len(), self.min)
    }

    /// Whether a change is in flight or about to be proposed.
    pub(super) fn is_changing(&self) -> bool {
        self.pending.is_some() || self.followers.iter().any(|follower| follower.joining)
    }

    pub(super) fn have_members_synced(&self, offset: Offset) -> bool {
        self.member_followers().all(|follower| follower.synced >= offset)
    }

    /// The lowest offset reached by the maximal ISR and by `others`, where this node has reached `own`. `None` while the ISR
    /// is below the minimum, because nothing can be committed then (KIP-966).
    pub(super) fn committed(&self, own: Offset, others: &[NodeId]) -> Option<Offset> {
        if self.is_under_min() && !Flaw::TooFewCommit.is_planted() {
            return None;
        }
        let counts = |follower: &&Progress| self.counts(follower) || others.contains(&follower.node);
        Some(self.followers.iter().filter(counts).map(|follower| follower.synced).fold(own, Offset::min))
    }

    pub(super) fn set_follower_start(&mut self, node: NodeId, start: Offset) {
        self.followers.iter_mut().filter(|follower| follower.node == node).for_each(|follower| follower.start = start);
    }

    pub(super) fn lowest_start(&self, own: Offset, commit_set: &[NodeId]) -> Offset {
        if self.is_under_min() {
            // A replica that left the ISR may still be elected (KIP-966).
            return -1;
        }
        let may_lead =
            |follower: &&Progress| self.is_maximal_member(follower.node) || commit_set.contains(&follower.node);
        self.followers.iter().filter(may_lead).map(|follower| follower.start).fold(own, Offset::min)
    }

    pub(super) fn counts(&self, follower: &Progress) -> bool {
        match Flaw::JoiningNotCounted.is_planted() {
            false => follower.joining || self.is_maximal_member(follower.node),
            true => self.members.contains(&follower.node),
        }
    }

    /// Whether the high watermark waits for a follower.
    pub(super) fn waits_for(&self, node: NodeId) -> bool {
        self.followers.iter().any(|follower| follower.node == node && self.counts(follower))
    }

    #[inline]
    fn is_maximal_member(&self, node: NodeId) -> bool {
        self.members.contains(&node)
            || self.pending.as_ref().is_some_and(|p| p.change.isr.iter().any(|(joining, _)| *joining == node))
    }

    /// Records a follower's fetch offset, and how far it has synced.
    pub(super) fn record_fetch(
        &mut self,
        now: Millis,
        node: NodeId,
        broker_epoch: i64,
        offsets: (Offset, Offset),
        end: Offset,
    ) -> Result<(), ErrorCode> {
        let follower = self.followers.iter_mut().find(|follower| follower.node == node);
        match follower {
            // The fetch is from an earlier incarnation of the broker, or from a broker with outdated assignments.
            Some(follower) if broker_epoch < follower.broker_epoch => Err(ErrorCode::NotLeaderOrFollower),
            None => Err(ErrorCode::NotLeaderOrFollower),
            Some(follower) => {
                follower.record_fetch(now, broker_epoch, offsets, end);
                Ok(())
            }
        }
    }

    /// Only the records that its last fetch has shown to match count.
    pub(super) fn record_sync(&mut self, now: Millis, node: NodeId, broker_epoch: i64, synced: Offset, end: Offset) {
        if let Some(follower) = self.followers.iter_mut().find(|it| (it.node, it.broker_epoch) == (node, broker_epoch))
        {
            follower.synced = follower.synced.max(synced.min(follower.appended));
            follower.confirm(now, end);
        }
    }

    /// Called when a write at `end` ends. Followers at `end` were caught up until now, even if they have not fetched
    /// recently.
    pub(super) fn on_append(&mut self, now: Millis, end: Offset) {
        for follower in self.followers.iter_mut().filter(|follower| follower.synced == end) {
            follower.caught_up_at = follower.caught_up_at.max(now);
        }
    }

    fn member_followers(&self) -> impl Iterator<Item = &Progress> {
        self.followers.iter().filter(|follower| self.members.contains(&follower.node))
    }

    pub(super) fn member_activity(&self) -> impl Iterator<Item = (NodeId, Millis)> {
        self.member_followers().map(|f| (f.node, f.caught_up_at.max(f.leader_end_at_fetch.1)))
    }

    pub(super) fn is_member_within(&self, node: NodeId, now: Millis, lag_ms: Millis, end: Offset) -> bool {
        self.member_followers().any(|follower| follower.node == node && !follower.is_behind(now, lag_ms, end))
    }

    pub(super) fn are_all_behind(&self, now: Millis, lag_max_ms: i64, end: Offset) -> bool {
        self.members.len() > 1 && self.member_followers().all(|follower| follower.is_behind(now, lag_max_ms, end))
    }

    pub(super) fn reset_lag(&mut self, now: Millis) {
        for follower in self.followers.iter_mut().filter(|follower| self.members.contains(&follower.node)) {
            follower.caught_up_at = follower.caught_up_at.max(now);
        }
    }

    /// Whether a follower's latest fetch may qualify it for the ISR.
    pub(super) fn may_grow_by(&self, node: NodeId, high_watermark: Offset, epoch_start: Offset) -> bool {
        let follower = self.followers.iter().find(|follower| follower.node == node);
        let is_eligible =
            |f: &Progress| f.synced >= high_watermark.max(epoch_start) || (f.nearly_caught_up && !f.joining);
        follower.is_some_and(|f| !self.is_maximal_member(node) && is_eligible(f))
    }

    /// Whether a member is lagging or a proposal needs to be sent again.
    pub(super) fn wants_change(&self, now: Millis, lag_max_ms: i64, end: Offset) -> bool {
        match &self.pending {
            Some(pending) => pending.send,
            None => {
                let counts = |f: &&Progress| self.members.contains(&f.node) || f.joining;
                self.followers.iter().filter(counts).any(|f| f.is_behind(now, lag_max_ms, end))
            }
        }
    }

    /// Returns the change to propose, if any. `may_join` checks that a broker with the given broker epoch is neither
    /// fenced nor shutting down (KIP-841).
    pub(super) fn change(
        &mut self,
        at: LeaderState,
        leader_epoch: Epoch,
        may_join: &dyn Fn(NodeId, i64) -> bool,
    ) -> Option<IsrChange> {
        let floor = at.high_watermark.max(at.epoch_start);
        if let Some(pending) = self.pending.as_mut().filter(|pending| pending.send) {
            pending.send = false;
            return Some(pending.change.clone());
        }
        let members = self.members.clone();
        let busy = self.pending.is_some();
        let mut isr = Vec::with_capacity(self.followers.len() + 1);
        for node in &members {
            let follower = self.followers.iter().find(|follower| follower.node == *node);
            if follower.is_none_or(|f| !f.is_behind(at.now, at.lag_max_ms, at.end)) {
                isr.push((*node, follower.map_or(-1, |f| f.broker_epoch)));
            }
        }
        // A refusal does not name the replica, so a refused one is proposed alone and cannot keep another out.
        let kept = isr.len();
        let mut has_refused = false;
        for follower in self.followers.iter_mut().filter(|f| !members.contains(&f.node)) {
            let may = follower.start >= at.start
                && at.now >= follower.may_join_at
                && !has_refused
                && (follower.backoff_ms == 0 || isr.len() == kept)
                && !follower.is_behind(at.now, at.lag_max_ms, at.end)
                && may_join(follower.node, follower.broker_epoch);
            let joins = may && follower.synced >= floor;
            follower.joining = if joins { busy } else { may && follower.nearly_caught_up };
            if joins {
                has_refused = follower.backoff_ms > 0;
                isr.push((follower.node, follower.broker_epoch));
            }
        }
        if busy || isr.iter().map(|(node, _)| node).eq(&members) {
            return None;
        }
        let change = IsrChange { leader_epoch, partition_epoch: self.partition_epoch, isr };
        self.pending = Some(Pending { change: change.clone(), send: false });
        Some(change)
    }

    /// Applies partition state published by the controller. Returns false if it is not newer.
    pub(super) fn published(&mut self, now: Millis, assignment: &Assignment) -> bool {
        if assignment.partition_epoch <= self.partition_epoch {
            return false;
        }
        let before = std::mem::take(&mut self.followers);
        let members = std::mem::replace(self, Isr::new(now, assignment)).members;
        for follower in &mut self.followers {
            if let Some(known) = before.iter().find(|known| known.node == follower.node) {
                *follower = Progress { joining: false, ..*known };
            }
            if members.contains(&follower.node) && !self.members.contains(&follower.node) {
                follower.end_backoff();
                // The follower may have removed itself from the ISR, so its earlier progress must not hold back the
                // high watermark.
                follower.unconfirmed = None;
                follower.nearly_caught_up = false;
                follower.leader_end_at_fetch = (-1, Millis::MIN);
                follower.caught_up_at = Millis::MIN;
            }
        }
        true
    }

    /// Applies an ISR that the controller accepted. Returns false if it is not newer.
    pub(super) fn accepted(&mut self, partition_epoch: Epoch, isr: Vec<NodeId>) -> bool {
        if partition_epoch <= self.partition_epoch {
            return false;
        }
        self.partition_epoch = partition_epoch;
        self.members = isr;
        self.pending = None;
        self.followers.iter_mut().for_each(|follower| follower.joining = false);
        true
    }

    /// Makes the followers that a refused proposal would have added wait and fetch again. Returns when each wait ends.
    pub(super) fn back_off(&mut self, now: Millis, proposal: &IsrChange, max_ms: Millis) -> Vec<Millis> {
        let mut ends = Vec::new();
        for f in &mut self.followers {
            if !self.members.contains(&f.node) && proposal.isr.contains(&(f.node, f.broker_epoch)) {
                f.forget_position();
                f.backoff_ms = Backoff::new(BACKOFF_MS, max_ms.max(BACKOFF_MS)).next_ms(f.backoff_ms);
                f.may_join_at = now.saturating_add(f.backoff_ms);
                ends.push(f.may_join_at);
            }
        }
        ends
    }

    /// Handles a proposal that was rejected or whose outcome is unknown.
    pub(super) fn rejected(&mut self, proposal: &IsrChange, code: ErrorCode) -> Refused {
        let Some(pending) = self.pending.as_mut().filter(|pending| pending.change == *proposal) else {
            return Refused::Late;
        };
        match code {
            // The ISR is definitely unchanged. A joining follower has to fetch again.
            ErrorCode::IneligibleReplica | ErrorCode::OperationNotAttempted => {
                self.pending = None;
                let joining = |f: &&mut Progress| !self.members.contains(&f.node);
                self.followers.iter_mut().filter(joining).for_each(Progress::forget_position);
                Refused::Dropped
            }
            // The controller has newer state, which will arrive through the metadata log.
            ErrorCode::FencedLeaderEpoch
            | ErrorCode::InvalidUpdateVersion
            | ErrorCode::NewLeaderElected
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::UnknownTopicId
            | ErrorCode::InvalidRequest => Refused::Waits,
            // The change may have been applied, so it still counts. Sending it again reveals the outcome.
            _ => {
                pending.send = true;
                Refused::Resend
            }
        }
    }
}

/// The leader's state when an ISR change is evaluated.
#[derive(Clone, Copy, Debug)]
pub(super) struct LeaderState {
    pub now: Millis,
    pub lag_max_ms: i64,
    /// The end of the written records. Followers cannot fetch those that wait for the leader's disk.
    pub end: Offset,
    pub high_watermark: Offset,
    pub epoch_start: Offset,
    /// The offset below which every ISR member has deleted its records.
    pub start: Offset,
}

/// The outcome of an error response to an ISR change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refused {
    /// The response is for a proposal that is no longer pending.
    Late,
    /// The proposal was discarded.
    Dropped,
    /// The proposal stays pending until newer metadata arrives.
    Waits,
    /// The proposal must be sent again.
    Resend,
}
