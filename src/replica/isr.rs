//! Who is in sync, as the leader of a partition sees it: what followers have fetched in this leader epoch, which change
//! of the in-sync set (ISR) is under way at the controller, and how far all of the set are.
//!
//! - A replica counts by what it fetched *in this leader epoch*, never by what an earlier leader knew of it.
//! - One change is under way at a time (KIP-497). Who is to join counts at once: from the proposal until the controller
//!   has refused it, the high watermark waits for the larger, *maximal* set. Who is to leave counts until it has left.
//! - An answer counts for the proposal that is open, and for no other.

use crate::error::ErrorCode;
use crate::flaw::Flaw;
use crate::types::{Epoch, Millis, NodeId, Offset};

/// Who asks less often than this does not keep up, in milliseconds.
const NEAR_MS: Millis = 1_000;

/// What the controller says of a partition, for the node that leads it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Assignment {
    /// The leader.
    pub node: NodeId,
    /// Grows with every change of leader.
    pub leader_epoch: Epoch,
    /// Grows with every change at all.
    pub partition_epoch: Epoch,
    /// Who holds a copy.
    pub replicas: Vec<NodeId>,
    /// Who of them is in sync.
    pub isr: Vec<NodeId>,
    /// `min.insync.replicas`; more than there are replicas asks for all of them.
    pub min_isr: usize,
    /// What this node had proposed, and nobody had answered, when its log was to be opened anew.
    pub proposed: Option<IsrChange>,
}

/// A change of the in-sync set that the leader proposes (AlterPartition, KIP-497).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrChange {
    /// The leader epoch it holds in.
    pub leader_epoch: Epoch,
    /// The partition epoch that it replaces: the controller takes no change of another one.
    pub partition_epoch: Epoch,
    /// The set, with the broker epoch that each one's latest fetch carried (KIP-903). -1 where none is known, and for
    /// the leader itself, whose own epoch the sender of the request knows.
    pub isr: Vec<(NodeId, i64)>,
}

/// What a follower has fetched in this leader epoch.
#[derive(Clone, Copy, Debug)]
pub(super) struct Progress {
    pub node: NodeId,
    broker_epoch: i64,
    /// It holds everything below, safely; -1 before its first fetch.
    pub fetched: Offset,
    /// Where its log begins; -1 before its first fetch.
    start: Offset,
    /// When it had last all that there was.
    caught_up_at: Millis,
    /// Where the leader's log ended at its latest fetch, and when that came.
    seen: (Offset, Millis),
    /// It keeps up: it has what there was when it last asked, a moment ago.
    near: bool,
    /// It is about to join: another change is to be answered first, or it has yet to ask for what comes at the high watermark,
    /// which would always be ahead of it otherwise. It counts as if it had been proposed.
    waits: bool,
}

impl Progress {
    fn unknown(node: NodeId, caught_up_at: Millis) -> Progress {
        Progress {
            node,
            broker_epoch: -1,
            fetched: -1,
            start: -1,
            caught_up_at,
            seen: (-1, Millis::MIN),
            near: false,
            waits: false,
        }
    }

    /// Takes in a fetch from `offset`, where the leader's log ends at `end`.
    fn fetched(&mut self, now: Millis, broker_epoch: i64, offset: Offset, end: Offset) {
        // It has what there was when it last asked.
        let had = offset >= self.seen.0 && self.seen.0 >= 0;
        if offset >= end || had {
            let since = if offset >= end { now } else { self.seen.1 };
            self.caught_up_at = self.caught_up_at.max(since);
        }
        self.near = offset >= end || (had && now.saturating_sub(self.seen.1) <= NEAR_MS);
        (self.seen, self.fetched, self.broker_epoch) = ((end, now), offset, broker_epoch);
        self.start = self.start.max(0);
    }

    fn is_behind(&self, now: Millis, lag_max_ms: i64, end: Offset) -> bool {
        self.fetched != end && now.saturating_sub(self.caught_up_at) > lag_max_ms
    }
}

#[derive(Debug)]
struct Pending {
    change: IsrChange,
    /// It is to be sent (again).
    send: bool,
}

/// The in-sync set.
#[derive(Debug)]
pub(super) struct Isr {
    partition_epoch: Epoch,
    /// As the controller has it.
    members: Vec<NodeId>,
    /// All replicas but this node.
    followers: Vec<Progress>,
    min: usize,
    pending: Option<Pending>,
}

impl Isr {
    /// Nothing is known of the followers; those in the set get the time to fetch.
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

    /// No other node has a copy.
    pub(super) fn is_alone(&self) -> bool {
        self.followers.is_empty()
    }

    pub(super) fn has_follower(&self, node: NodeId) -> bool {
        self.followers.iter().any(|follower| follower.node == node)
    }

    /// From where and up to where a member has the log, as it said in this leader epoch.
    pub(super) fn member_has(&self, node: NodeId) -> Option<(Offset, Offset)> {
        let said = |follower: &&Progress| follower.node == node && follower.fetched >= 0 && follower.start >= 0;
        let follower = self.followers.iter().find(said)?;
        self.members.contains(&node).then_some((follower.start, follower.fetched))
    }

    /// The proposal that is open.
    pub(super) fn proposed(&self) -> Option<&IsrChange> {
        self.pending.as_ref().map(|pending| &pending.change)
    }

    pub(super) fn partition_epoch(&self) -> Epoch {
        self.partition_epoch
    }

    pub(super) fn members(&self) -> &[NodeId] {
        &self.members
    }

    /// Fewer are in sync than `min.insync.replicas` asks for.
    pub(super) fn is_under_min(&self) -> bool {
        self.members.len() < self.min
    }

    pub(super) fn set_min(&mut self, min_isr: usize) {
        self.min = min_isr.min(self.followers.len() + 1);
    }

    /// Up to where everybody in the maximal set is, this node being safe below `own`; `None` while the set is too small
    /// for anything to be committed (KIP-966).
    pub(super) fn committed(&self, own: Offset) -> Option<Offset> {
        if self.is_under_min() && !Flaw::TooFewCommit.is_planted() {
            return None;
        }
        let counts = |follower: &&Progress| match Flaw::JoiningNotCounted.is_planted() {
            false => self.counts(follower),
            true => self.members.contains(&follower.node),
        };
        Some(self.followers.iter().filter(counts).map(|follower| follower.fetched).fold(own, Offset::min))
    }

    pub(super) fn begins_at(&mut self, node: NodeId, start: Offset) {
        self.followers.iter_mut().filter(|follower| follower.node == node).for_each(|follower| follower.start = start);
    }

    pub(super) fn lowest_start(&self, own: Offset) -> Offset {
        if self.is_under_min() {
            // Who left the set may lead yet (KIP-966).
            return -1;
        }
        let in_sync = self.followers.iter().filter(|follower| self.is_maximal_member(follower.node));
        in_sync.map(|follower| follower.start).fold(own, Offset::min)
    }

    fn counts(&self, follower: &Progress) -> bool {
        follower.waits || self.is_maximal_member(follower.node)
    }

    /// Whether the high watermark waits for a follower.
    pub(super) fn waits_for(&self, node: NodeId) -> bool {
        self.followers.iter().any(|follower| follower.node == node && self.counts(follower))
    }

    fn is_maximal_member(&self, node: NodeId) -> bool {
        self.members.contains(&node)
            || self.pending.as_ref().is_some_and(|p| p.change.isr.iter().any(|(joining, _)| *joining == node))
    }

    /// A follower asks for what comes at `offset`.
    pub(super) fn fetched(
        &mut self,
        now: Millis,
        node: NodeId,
        broker_epoch: i64,
        offset: Offset,
        end: Offset,
    ) -> Result<(), ErrorCode> {
        let follower = self.followers.iter_mut().find(|follower| follower.node == node);
        match follower {
            // An earlier life of that node, or one that was not told of its assignment yet.
            Some(follower) if broker_epoch < follower.broker_epoch => Err(ErrorCode::NotLeaderOrFollower),
            None => Err(ErrorCode::NotLeaderOrFollower),
            Some(follower) => {
                follower.fetched(now, broker_epoch, offset, end);
                Ok(())
            }
        }
    }

    /// More comes after `end`: who has everything below has had all that there was until now, though it may not have said
    /// so for long.
    pub(super) fn grows(&mut self, now: Millis, end: Offset) {
        for follower in self.followers.iter_mut().filter(|follower| follower.fetched == end) {
            follower.caught_up_at = follower.caught_up_at.max(now);
        }
    }

    /// Whether a follower's latest fetch may change the set.
    pub(super) fn may_grow_by(&self, node: NodeId, high_watermark: Offset, epoch_start: Offset) -> bool {
        let follower = self.followers.iter().find(|follower| follower.node == node);
        let is_there = |f: &Progress| f.fetched >= high_watermark.max(epoch_start) || (f.near && !f.waits);
        follower.is_some_and(|f| !self.is_maximal_member(node) && is_there(f))
    }

    /// Whether somebody in the set is behind, or a proposal is to be sent.
    pub(super) fn wants_change(&self, now: Millis, lag_max_ms: i64, end: Offset) -> bool {
        match &self.pending {
            Some(pending) => pending.send,
            None => {
                let counts = |f: &&Progress| self.members.contains(&f.node) || f.waits;
                self.followers.iter().filter(counts).any(|f| f.is_behind(now, lag_max_ms, end))
            }
        }
    }

    /// The change to propose now, if any. `may_join` knows which broker, with which broker epoch, is neither fenced nor
    /// shutting down (KIP-841).
    pub(super) fn change(
        &mut self,
        at: Moment,
        leader_epoch: Epoch,
        may_join: &dyn Fn(NodeId, i64) -> bool,
    ) -> Option<IsrChange> {
        let floor = at.high_watermark.max(at.epoch_start);
        if let Some(pending) = self.pending.as_mut().filter(|pending| pending.send) {
            pending.send = false;
            return Some(pending.change.clone());
        }
        let (members, busy) = (self.members.clone(), self.pending.is_some());
        let mut isr = Vec::with_capacity(self.followers.len() + 1);
        for node in &members {
            let follower = self.followers.iter().find(|follower| follower.node == *node);
            if follower.is_none_or(|f| !f.is_behind(at.now, at.lag_max_ms, at.end)) {
                isr.push((*node, follower.map_or(-1, |f| f.broker_epoch)));
            }
        }
        for follower in self.followers.iter_mut().filter(|f| !members.contains(&f.node)) {
            let may = follower.start >= at.start
                && !follower.is_behind(at.now, at.lag_max_ms, at.end)
                && may_join(follower.node, follower.broker_epoch);
            let joins = may && follower.fetched >= floor;
            follower.waits = if joins { busy } else { may && follower.near };
            if joins {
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

    /// The controller has published another state of the partition; true when it was news.
    pub(super) fn published(&mut self, now: Millis, assignment: &Assignment) -> bool {
        if assignment.partition_epoch <= self.partition_epoch {
            return false;
        }
        let before = std::mem::take(&mut self.followers);
        let members = std::mem::replace(self, Isr::new(now, assignment)).members;
        for follower in &mut self.followers {
            if let Some(known) = before.iter().find(|known| known.node == follower.node) {
                *follower = Progress { waits: false, ..*known };
            }
            if members.contains(&follower.node) && !self.members.contains(&follower.node) {
                // It may have resigned: that it kept up a moment ago is no reason to wait for it.
                (follower.near, follower.seen, follower.caught_up_at) = (false, (-1, Millis::MIN), Millis::MIN);
            }
        }
        true
    }

    /// The controller took a change: this is the set now.
    pub(super) fn taken(&mut self, partition_epoch: Epoch, isr: Vec<NodeId>) -> bool {
        if partition_epoch <= self.partition_epoch {
            return false;
        }
        (self.partition_epoch, self.members, self.pending) = (partition_epoch, isr, None);
        self.followers.iter_mut().for_each(|follower| follower.waits = false);
        true
    }

    /// The controller did not take `asked`, or nobody knows whether it did.
    pub(super) fn refused(&mut self, asked: &IsrChange, code: ErrorCode) -> Refused {
        let Some(pending) = self.pending.as_mut().filter(|pending| pending.change == *asked) else {
            return Refused::Late;
        };
        match code {
            // It was looked at and not taken: the set is what it was. Who was to join has to fetch again.
            ErrorCode::IneligibleReplica | ErrorCode::OperationNotAttempted => {
                self.pending = None;
                let joining = |f: &&mut Progress| !self.members.contains(&f.node);
                self.followers
                    .iter_mut()
                    .filter(joining)
                    .for_each(|f| (f.fetched, f.near, f.waits) = (-1, false, false));
                Refused::Dropped
            }
            // The controller knows more than we do: its records are on their way.
            ErrorCode::FencedLeaderEpoch
            | ErrorCode::InvalidUpdateVersion
            | ErrorCode::NewLeaderElected
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::UnknownTopicId
            | ErrorCode::InvalidRequest => Refused::Waits,
            // It may have been taken, so it goes on to count; the same again finds out.
            _ => {
                pending.send = true;
                Refused::Again
            }
        }
    }
}

/// Where the leader stands when a change is looked for.
#[derive(Clone, Copy, Debug)]
pub(super) struct Moment {
    pub now: Millis,
    pub lag_max_ms: i64,
    pub end: Offset,
    pub high_watermark: Offset,
    pub epoch_start: Offset,
    /// Where the leader's log begins.
    pub start: Offset,
}

/// What a refusal of a proposed change means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refused {
    /// It is for a proposal that is not open any more.
    Late,
    /// The proposal is gone.
    Dropped,
    /// It stays until the controller's records come.
    Waits,
    /// It is to be sent again.
    Again,
}
