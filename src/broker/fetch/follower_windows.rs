//! Limits the backlog that is on its way to each follower, so that a partition with little to send does not wait long
//! for the follower's link and disk.
//!
//! A follower sends its next position once it has stored the records, which takes them out of the window. Replicas in
//! the ISR may build a longer queue than those that catch up and than the follower's own producers. Those others
//! therefore give way, down to the floor of their windows.

use crate::broker::context::NodeState;
use crate::broker::window::{QueueLimits, Window};
use crate::collections::SmallMap;
use crate::types::{LogId, Millis, NodeId};
use std::collections::BTreeMap;

/// The queue of replicas in the ISR, relative to the others.
const IN_SYNC_QUEUE_PERCENT: Millis = 150;
/// Records leave the window after this many queue times, because the follower may have left their partition.
const EXPIRY_QUEUES: Millis = 8;

/// The kind of replica that lacks more than a few records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Backlog {
    InSync,
    CatchingUp,
}

#[derive(Debug, Default)]
pub(crate) struct FollowerWindows {
    by_node: SmallMap<NodeId, Follower>,
    /// When an in-sync replica last took longer than its queue may.
    late_at: Option<Millis>,
}

#[derive(Debug, Default)]
struct Follower {
    /// By [`Backlog`].
    windows: [Window; 2],
    sent: BTreeMap<LogId, Sent>,
}

#[derive(Clone, Copy, Debug)]
struct Sent {
    backlog: Backlog,
    bytes: u64,
    at: Millis,
}

/// The bytes that one response may still have, by [`Backlog`].
pub(crate) struct ResponseBudget([u64; 2]);

impl Backlog {
    /// `None` for a replica that lacks so little that it never waits.
    pub fn of(state: &NodeState, lag_bytes: u64, is_in_sync: bool) -> Option<Backlog> {
        let backlog = if is_in_sync { Backlog::InSync } else { Backlog::CatchingUp };
        (lag_bytes > QueueLimits::of(state).light_bytes()).then_some(backlog)
    }

    fn limits(self, state: &NodeState) -> QueueLimits {
        let limits = QueueLimits::of(state);
        match self {
            Backlog::InSync => QueueLimits { queue_ms: limits.queue_ms * IN_SYNC_QUEUE_PERCENT / 100, ..limits },
            Backlog::CatchingUp => limits,
        }
    }
}

impl ResponseBudget {
    /// Returns whether the response may have a read of this size.
    pub fn take(&mut self, backlog: Backlog, bytes: u64) -> bool {
        let free = &mut self.0[backlog as usize];
        std::mem::replace(free, free.saturating_sub(bytes)) > 0
    }
}

impl FollowerWindows {
    pub fn late_at(&self) -> Option<Millis> {
        self.late_at
    }

    /// Forgets a follower that starts a new session.
    pub fn reset(&mut self, node: NodeId) {
        self.by_node.remove(&node);
    }

    /// Each kind of backlog gets less than half of `max_bytes`, which leaves space for the other partitions.
    pub fn budget(&mut self, state: &NodeState, node: NodeId, max_bytes: u32) -> ResponseBudget {
        let expired_at = state.now - EXPIRY_QUEUES * QueueLimits::of(state).queue_ms;
        let sent = self.by_node.get_or_insert_default(node).sent.iter();
        let expired: Vec<LogId> = sent.filter(|(_, sent)| sent.at < expired_at).map(|(log, _)| *log).collect();
        expired.into_iter().for_each(|log| self.on_position(state, node, log));

        let windows = &self.by_node.get_or_insert_default(node).windows;
        let share = u64::from(max_bytes) * 2 / 5 + 1;
        let free = |backlog: Backlog| windows[backlog as usize].free_bytes(backlog.limits(state)).min(share);
        ResponseBudget([Backlog::InSync, Backlog::CatchingUp].map(free))
    }

    pub fn on_sent(&mut self, state: &NodeState, node: NodeId, log: LogId, backlog: Backlog, bytes: u64) {
        self.on_position(state, node, log);
        let follower = self.by_node.get_or_insert_default(node);
        follower.sent.insert(log, Sent { backlog, bytes, at: state.now });
        follower.windows[backlog as usize].add(state.now, bytes);
    }

    pub fn on_position(&mut self, state: &NodeState, node: NodeId, log: LogId) {
        let Some(follower) = self.by_node.get_mut(&node) else { return };
        let Some(Sent { backlog, bytes, at }) = follower.sent.remove(&log) else { return };
        let limits = backlog.limits(state);
        follower.windows[backlog as usize].complete(state.now, bytes, limits);
        if backlog == Backlog::InSync && state.now - at > limits.queue_ms {
            self.late_at = Some(state.now);
        }
    }
}
