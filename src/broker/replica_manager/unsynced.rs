//! Bounds the unsynced bytes of each log directory, because every sync waits for all of them.
//!
//! While a directory's [`Window`] is full, each connection may still append a little for each round of syncs. Further
//! requests wait in order, so only the clients that cause the queue are slowed down. A topic that acknowledges from the
//! page cache takes part only while clients depend on the directory's syncs.

use super::{ReplicaManager, State};
use crate::broker::context::{Cx, NodeState};
use crate::broker::purgatory::{PartitionStatus, Token};
use crate::broker::window::{QueueLimits, Window};
use crate::replica::Durability;
use crate::types::{ConnId, LogId, Millis, Offset};
use std::collections::{BTreeMap, VecDeque};

/// For how long after an append in disk mode clients count as depending on a directory's syncs.
const DEPENDENCE_MS: Millis = 60_000;

#[derive(Debug, Default)]
pub(super) struct UnsyncedDirs {
    /// By the index of the log directory.
    dirs: Vec<UnsyncedDir>,
    /// A window may be full, or requests may be waiting.
    pub is_congested: bool,
    /// When to admit more requests, in case the last ones have appended nothing.
    pub admit_at: Option<Millis>,
}

#[derive(Debug, Default)]
struct UnsyncedDir {
    window: Window,
    depended_on_until: Millis,
    /// What each connection has asked to append beyond the window since the last sync.
    excess_bytes: BTreeMap<ConnId, u64>,
    /// Requests with their sizes, oldest first.
    waiting: VecDeque<(Token, u64)>,
}

/// One log's part in its directory's window.
#[derive(Debug, Default)]
pub(super) struct UnsyncedLog {
    dir: usize,
    bytes: u64,
    /// The offsets that have those bytes.
    start: Offset,
    end: Offset,
    /// What a log in page-cache mode has appended after `end`.
    uncounted_bytes: u64,
    /// The bytes and the records of the last append.
    last_append: (u64, u64),
}

/// Who has caused an append.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Appender {
    Producer,
    /// A coordinator, which is never slowed down, or a leader, which has a window for this follower.
    Broker,
}

impl UnsyncedDirs {
    fn dir(&mut self, index: usize) -> &mut UnsyncedDir {
        if self.dirs.len() <= index {
            self.dirs.resize_with(index + 1, UnsyncedDir::default);
        }
        &mut self.dirs[index]
    }

    /// Whether a connection's request has to wait for its turn.
    pub fn is_over_limit(&mut self, state: &NodeState, dir: usize, conn: ConnId, bytes: u64) -> bool {
        let limits = QueueLimits::of(state);
        let dir = self.dir(dir);
        if dir.waiting.is_empty() && dir.window.free_bytes(limits) > 0 {
            return false;
        }

        let share = dir.window.limit_bytes(limits) / (dir.excess_bytes.len() as u64 + 1);
        let excess = dir.excess_bytes.entry(conn).or_default();
        *excess += bytes;
        *excess > limits.light_bytes().min(share)
    }

    pub fn enqueue(&mut self, dir: usize, token: Token, bytes: u64) {
        self.dir(dir).waiting.push_back((token, bytes));
    }

    /// Continues the requests that fit into their windows.
    pub fn admit(&mut self, cx: &mut Cx<'_, '_>) {
        let limits = QueueLimits::of(cx.state);
        self.admit_at = None;
        for (index, dir) in self.dirs.iter_mut().enumerate() {
            // The replicas of a stalled directory refuse the requests.
            let is_stalled = cx.state.dir_health.get(&index).is_some_and(|health| health.stalled_since.is_some());
            let mut free_bytes = if is_stalled { u64::MAX } else { dir.window.free_bytes(limits) };
            while let Some((token, bytes)) = dir.waiting.pop_front_if(|_| free_bytes > 0) {
                free_bytes = free_bytes.saturating_sub(bytes);
                cx.complete_part(token, 0, PartitionStatus::Done);
                self.admit_at = Some(cx.now + 1);
            }
        }
        self.is_congested = self.dirs.iter().any(|dir| !dir.waiting.is_empty() || dir.window.free_bytes(limits) == 0);
    }
}

impl ReplicaManager {
    /// Counts batches that are about to be written at the offsets from `start` to `end`.
    #[inline]
    pub(super) fn count_unsynced(
        &mut self,
        state: &NodeState,
        log: LogId,
        (start, end): (Offset, Offset),
        mut bytes: u64,
        appender: Appender,
    ) {
        let hosted = self.hosted[log.0 as usize].as_mut().expect("the partition is hosted");
        let is_disk_mode = hosted.durability() == Durability::Disk;
        let unsynced = &mut hosted.unsynced;
        unsynced.last_append = (bytes, end.abs_diff(start));
        if unsynced.bytes == 0 {
            unsynced.dir = hosted.dir.unwrap_or(0);
            unsynced.start = start;
        }

        let dir = self.unsynced.dir(unsynced.dir);
        if is_disk_mode {
            dir.depended_on_until = state.now + DEPENDENCE_MS;
        } else if state.now >= dir.depended_on_until {
            return;
        } else {
            // Small amounts are left to the kernel, so that page-cache mode does not sync for each request.
            unsynced.uncounted_bytes += bytes;
            if unsynced.uncounted_bytes < QueueLimits::of(state).floor_bytes {
                return;
            }
            bytes = std::mem::take(&mut unsynced.uncounted_bytes);
        }

        unsynced.end = end;
        if appender == Appender::Producer {
            unsynced.bytes += bytes;
            dir.window.add(state.now, bytes);
            let is_full = dir.window.free_bytes(QueueLimits::of(state)) == 0;
            self.unsynced.is_congested |= is_full;
        }
    }

    /// Whether the caller must start a sync for counted bytes, which page-cache mode would not do by itself.
    pub(super) fn request_sync_for_window(&mut self, log: LogId) -> bool {
        let hosted = self.expect_hosted_mut(log);
        let is_due = hosted.unsynced.end > 0;
        match &mut hosted.state {
            State::Online(leader) => is_due && leader.request_sync(),
            State::Following(follower) => is_due && follower.request_sync(),
            State::Opening | State::Offline(_) => false,
        }
    }

    /// Takes the bytes below `synced` out of the window. A log that closes passes [`Offset::MAX`].
    pub(super) fn count_synced(&mut self, state: &NodeState, log: LogId, synced: Offset) {
        let Some(hosted) = self.hosted.get_mut(log.0 as usize).and_then(Option::as_mut) else { return };
        let unsynced = &mut hosted.unsynced;
        let bytes = if synced >= unsynced.end {
            unsynced.end = 0;
            unsynced.bytes
        } else if synced > unsynced.start {
            // The records count as equally large.
            let part = u128::from(unsynced.bytes) * u128::from(synced.abs_diff(unsynced.start));
            (part / u128::from(unsynced.end.abs_diff(unsynced.start))) as u64
        } else {
            return;
        };
        unsynced.start = synced;
        unsynced.bytes -= bytes;

        if bytes > 0 {
            let dir = self.unsynced.dir(unsynced.dir);
            dir.window.complete(state.now, bytes, QueueLimits::of(state));
            dir.excess_bytes.clear();
        }
    }

    /// The approximate size of this many records of a log, or 0 if nothing is known of them.
    pub(crate) fn estimate_bytes(&self, state: &NodeState, log: LogId, records: Offset) -> u64 {
        let Some(hosted) = self.hosted(log) else { return 0 };
        let whole_log = || {
            let (replica, _) = hosted.open_replica()?;
            let index = state.log_sizes.binary_search_by_key(&log, |(other, _)| *other).ok()?;
            Some((state.log_sizes[index].1, replica.end().abs_diff(replica.start())))
        };
        let sample = Some(hosted.unsynced.last_append).filter(|(_, count)| *count > 0).or_else(whole_log);
        sample.map_or(0, |(bytes, count)| bytes.saturating_mul(records.max(0) as u64) / count.max(1))
    }
}
