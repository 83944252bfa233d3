//! Shares a log directory's [`Window`] of unsynced bytes.
//!
//! While it is full, each connection may still append a little for each round of syncs. Further requests wait, so only
//! the clients that cause the queue are slowed down. Replication to this broker's in-sync replicas comes before them,
//! because producers with `acks=1` would otherwise outrun the followers, and empty the ISRs.

use crate::broker::context::{Cx, NodeState};
use crate::broker::purgatory::{PartitionStatus, Token};
use crate::broker::window::{QueueLimits, Window};
use crate::types::{ConnId, Millis};
use std::collections::BTreeMap;

/// For how long clients count as depending on a directory's syncs after the last sign of that.
const DEPENDENCE_MS: Millis = 60_000;
/// Without such clients, the queue may be this many times as long, because large rounds need fewer writes.
const INDEPENDENT_QUEUE_FACTOR: Millis = 30;
/// Producers may always append one byte for this many replicated ones.
const REPLICATED_BYTES_PER_PRODUCED: u64 = 8;
/// Leaders get the queue time divided by this to send more, before producers take their place in the window.
const REFILL_DIVISOR: Millis = 5;

#[derive(Debug, Default)]
pub(crate) struct UnsyncedDirs {
    /// By the index of the log directory.
    dirs: Vec<UnsyncedDir>,
    /// A window may be full, or requests may be waiting.
    pub is_congested: bool,
    /// When to admit more requests, even if no sync ends.
    pub admit_at: Option<Millis>,
}

#[derive(Debug, Default)]
pub(super) struct UnsyncedDir {
    /// Since the start of the process.
    pub appended_bytes: u64,
    window: Window,
    depended_on_until: Millis,
    /// What each connection has asked to append beyond the window since the last sync.
    excess_bytes: BTreeMap<ConnId, u64>,
    /// The sizes of the requests, in the order in which they would end if all connections got bytes at the same rate.
    waiting: BTreeMap<(u64, Token), u64>,
    /// The bytes that a connection which always waits would have got that way.
    fair_bytes: u64,
    /// What the waiting requests may append although replication fills the window.
    guaranteed_bytes: u64,
    refill_until: Millis,
}

impl UnsyncedDirs {
    #[inline]
    pub(super) fn dir(&mut self, index: usize) -> &mut UnsyncedDir {
        if self.dirs.len() <= index {
            self.dirs.resize_with(index + 1, UnsyncedDir::default);
        }
        &mut self.dirs[index]
    }

    pub fn appended_bytes(&self, dir: usize) -> u64 {
        self.dirs.get(dir).map_or(0, |dir| dir.appended_bytes)
    }

    /// Whether a connection's request has to wait for its turn.
    pub fn is_over_limit(&mut self, state: &NodeState, dir: usize, conn: ConnId, bytes: u64) -> bool {
        let limits = QueueLimits::of(state);
        let dir = self.dir(dir);
        if !dir.is_congested(state) {
            return false;
        }

        let share = dir.window.limit_bytes(limits) / (dir.excess_bytes.len() as u64 + 1);
        let excess = dir.excess_bytes.entry(conn).or_default();
        *excess += bytes;
        *excess > limits.light_bytes().min(share)
    }

    pub fn enqueue(&mut self, dir: usize, token: Token, bytes: u64) {
        let dir = self.dir(dir);
        dir.waiting.insert((dir.fair_bytes + bytes, token), bytes);
    }

    /// Continues the requests whose turn has come.
    pub fn admit(&mut self, cx: &mut Cx<'_, '_>) {
        self.admit_at = self.dirs.iter_mut().enumerate().filter_map(|(index, dir)| dir.admit(cx, index)).min();
        self.is_congested = self.dirs.iter().any(|dir| dir.is_congested(cx.state));
    }
}

impl UnsyncedDir {
    pub fn note_dependence(&mut self, now: Millis) {
        self.depended_on_until = now + DEPENDENCE_MS;
    }

    pub fn is_depended_on(&self, now: Millis) -> bool {
        now < self.depended_on_until
    }

    /// Returns whether the window is full now.
    #[inline]
    pub fn add(&mut self, state: &NodeState, bytes: u64) -> bool {
        self.window.add(state.now, bytes);
        self.window.free_bytes(QueueLimits::of(state)) == 0
    }

    pub fn complete(&mut self, state: &NodeState, bytes: u64, is_replication: bool) {
        let mut limits = QueueLimits::of(state);
        if is_replication && !self.waiting.is_empty() {
            self.guaranteed_bytes += bytes / REPLICATED_BYTES_PER_PRODUCED;
            if bytes > limits.light_bytes() {
                // A disk with short rounds must not stand idle for long.
                self.refill_until = state.now + self.window.recent_ms().min(limits.queue_ms) / REFILL_DIVISOR;
            }
        }
        if !self.is_depended_on(state.now) {
            limits.queue_ms *= INDEPENDENT_QUEUE_FACTOR;
        }

        self.window.complete(state.now, bytes, limits);
        if !self.excess_bytes.is_empty() {
            self.excess_bytes.clear();
        }
    }

    fn free_bytes(&self, state: &NodeState) -> u64 {
        if state.now < self.refill_until { 0 } else { self.window.free_bytes(QueueLimits::of(state)) }
    }

    fn is_congested(&self, state: &NodeState) -> bool {
        !self.waiting.is_empty() || self.free_bytes(state) == 0
    }

    /// Returns when to try again.
    fn admit(&mut self, cx: &mut Cx<'_, '_>, index: usize) -> Option<Millis> {
        // The replicas of a stalled directory refuse the requests.
        let is_stalled = cx.state.dir_health.get(&index).is_some_and(|health| health.stalled_since.is_some());
        let mut free_bytes = if is_stalled { u64::MAX } else { self.free_bytes(cx.state) };
        let mut next = Some(self.refill_until).filter(|at| *at > cx.now);

        while let Some(first) =
            self.waiting.first_entry().filter(|it| free_bytes > 0 || *it.get() <= self.guaranteed_bytes)
        {
            let ((_, token), bytes) = first.remove_entry();
            free_bytes = free_bytes.saturating_sub(bytes);
            self.guaranteed_bytes = self.guaranteed_bytes.saturating_sub(bytes);
            self.fair_bytes += bytes / (self.waiting.len() as u64 + 1);
            cx.complete_part(token, 0, PartitionStatus::Done);
            // The request may append nothing, and then no sync follows.
            next = Some(cx.now + 1);
        }
        next
    }
}
