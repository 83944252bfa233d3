//! What a leader knows of one follower.

use kq_base::types::{Millis, NodeId, Offset};

/// A follower that fetches less often than this is not considered nearly caught up.
const NEARLY_CAUGHT_UP_MS: Millis = 1_000;

/// A follower's progress in this leader epoch.
#[derive(Clone, Copy, Debug)]
pub(super) struct Progress {
    pub node: NodeId,
    pub broker_epoch: i64,
    /// The end of its log, which is its latest fetch offset. -1 before its first fetch.
    pub appended: Offset,
    /// The end of what it has synced. In page-cache mode, only transaction markers need a sync to count.
    pub synced: Offset,
    /// The first fetch offset with which it would have caught up if it were synced, and the time that it then stands for.
    pub unconfirmed: Option<(Offset, Millis)>,
    /// The follower's log start offset. -1 before its first fetch.
    pub start: Offset,
    /// When it was last caught up to the leader's log end.
    pub caught_up_at: Millis,
    /// The leader's log end offset and the time at its latest fetch.
    pub leader_end_at_fetch: (Offset, Millis),
    /// Whether it has reached the leader's log end as of a recent previous fetch.
    pub nearly_caught_up: bool,
    /// Whether it is about to join the ISR and already holds back the high watermark as if it had been proposed. Either
    /// another change is in flight, or it has yet to reach the high watermark, which would otherwise always stay ahead
    /// of it.
    pub joining: bool,
    /// The wait after the controller's latest refusal to add it, or 0.
    pub backoff_ms: Millis,
    pub may_join_at: Millis,
}

impl Progress {
    pub(crate) fn unknown(node: NodeId, caught_up_at: Millis) -> Progress {
        Progress {
            node,
            broker_epoch: -1,
            appended: -1,
            synced: -1,
            unconfirmed: None,
            start: -1,
            caught_up_at,
            leader_end_at_fetch: (-1, Millis::MIN),
            nearly_caught_up: false,
            joining: false,
            backoff_ms: 0,
            may_join_at: Millis::MIN,
        }
    }

    /// Records a fetch at `offset`. `end` is the leader's log end offset.
    pub(crate) fn record_fetch(
        &mut self,
        now: Millis,
        broker_epoch: i64,
        (offset, synced): (Offset, Offset),
        end: Offset,
    ) {
        if broker_epoch > self.broker_epoch {
            self.end_backoff();
        }
        if offset < self.appended {
            self.unconfirmed = None;
        }
        // The follower has reached the leader's log end as of its previous fetch.
        let reached_previous_end = offset >= self.leader_end_at_fetch.0 && self.leader_end_at_fetch.0 >= 0;
        self.nearly_caught_up = false;
        self.appended = offset;
        self.synced = synced.min(offset);
        self.broker_epoch = broker_epoch;
        self.confirm(now, end);
        if offset >= end || reached_previous_end {
            self.unconfirmed.get_or_insert((offset, if offset >= end { now } else { self.leader_end_at_fetch.1 }));
            self.confirm(now, end);
        }
        self.leader_end_at_fetch = (end, now);
        self.start = self.start.max(0);
    }

    /// Lag is judged by what is synced.
    pub(crate) fn confirm(&mut self, now: Millis, end: Offset) {
        let confirmed = self.unconfirmed.take_if(|(offset, _)| *offset <= self.synced).map(|(_, since)| since);
        if let Some(since) = if self.synced >= end { Some(now) } else { confirmed } {
            self.caught_up_at = self.caught_up_at.max(since);
            self.nearly_caught_up = now.saturating_sub(since) <= NEARLY_CAUGHT_UP_MS;
        }
    }

    /// Makes it fetch again before it can join.
    pub(crate) fn forget_position(&mut self) {
        self.synced = -1;
        self.appended = -1;
        self.unconfirmed = None;
        self.nearly_caught_up = false;
        self.joining = false;
    }

    pub(crate) fn end_backoff(&mut self) {
        self.backoff_ms = 0;
        self.may_join_at = Millis::MIN;
    }

    pub(crate) fn is_behind(&self, now: Millis, lag_max_ms: i64, end: Offset) -> bool {
        self.synced != end && now.saturating_sub(self.caught_up_at) > lag_max_ms
    }
}
