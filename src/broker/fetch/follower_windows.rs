//! Limits the backlog that is on its way to each follower, so that a partition with little to send does not wait long
//! for the follower's link and disk.
//!
//! The limit is for the replicas that no directory's window covers: those outside the ISR, and those whose commits are overdue.

use crate::broker::context::NodeState;
use kq_base::collections::SmallMap;
use kq_base::types::{LogId, Millis, NodeId, Offset};
use kq_flow::CongestionWindow;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(crate) struct FollowerWindows {
    by_node: SmallMap<NodeId, Follower>,
}

#[derive(Debug, Default)]
struct Follower {
    window: CongestionWindow,
    sent: BTreeMap<LogId, Vec<Sent>>,
}

#[derive(Clone, Copy, Debug)]
struct Sent {
    bytes: u64,
    at: Millis,
    /// Where the records end, which the follower's next fetch shows.
    end: Option<Offset>,
    /// The records take up the follower's disk. If commits go on without its sync, they count only until they arrive.
    awaits_sync: bool,
}

impl Follower {
    fn complete(&mut self, state: &NodeState, bytes: u64) {
        if bytes > 0 {
            self.window.complete(state.now, bytes, state.tuning.queue_ms, &state.tuning);
        }
    }
}

impl FollowerWindows {
    /// Forgets a follower that starts a new session.
    pub(crate) fn reset(&mut self, node: NodeId) {
        self.by_node.remove(&node);
    }

    /// The bytes of backlog that a response may have. That leaves a part of `max_bytes` to the other partitions.
    pub(crate) fn budget(&mut self, state: &NodeState, node: NodeId, max_bytes: u32) -> u64 {
        let follower = self.by_node.get_or_insert_default(node);
        // The follower may have left the partition.
        let expired_at = state.now - state.tuning.period_ms;
        let mut expired = 0;
        follower.sent.retain(|_, sent| {
            expired += sent.extract_if(.., |it| it.at < expired_at).map(|it| it.bytes).sum::<u64>();
            !sent.is_empty()
        });
        follower.complete(state, expired);
        follower.window.free_bytes(&state.tuning).min(u64::from(max_bytes) * 4 / 5 + 1)
    }

    pub(crate) fn on_sent(&mut self, state: &NodeState, node: NodeId, log: LogId, bytes: u64, awaits_sync: bool) {
        let follower = self.by_node.get_or_insert_default(node);
        follower.sent.entry(log).or_default().push(Sent { bytes, at: state.now, end: None, awaits_sync });
        follower.window.add(state.now, bytes, &state.tuning);
    }

    /// Takes a follower's synced offset, and its fetch offset if it has sent one.
    pub(crate) fn on_progress(
        &mut self,
        state: &NodeState,
        node: NodeId,
        log: LogId,
        offset: Option<Offset>,
        synced: Offset,
    ) {
        let Some(follower) = self.by_node.get_mut(&node) else { return };
        let Some(sent) = follower.sent.get_mut(&log) else { return };
        let is_stored = |it: &mut Sent| {
            it.end = it.end.or(offset);
            it.end.is_some_and(|end| end <= synced || !it.awaits_sync)
        };
        let bytes = sent.extract_if(.., is_stored).map(|it| it.bytes).sum();
        follower.complete(state, bytes);
    }
}
