//! Bounds the unsynced bytes of each log directory, because every sync waits for all of them. This file counts them for
//! each log, and [`dir`] decides who may add more.
//!
//! A topic that acknowledges from the page cache takes part only while clients depend on the directory's syncs.

mod dir;

pub(super) use dir::UnsyncedDirs;

use super::{ReplicaManager, State};
use crate::broker::context::NodeState;
use crate::broker::window::QueueLimits;
use crate::replica::Durability;
use crate::types::{LogId, Offset};

/// A log in page-cache mode is synced once it has the floor of a window divided by this. By default, that is just too
/// much for the write-ahead log.
const PAGE_CACHE_DIVISOR: u64 = 5;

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
    /// A consumer has read the log since then. In disk mode, it sees only what is synced.
    pub has_consumers: bool,
}

/// Who has caused an append.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Appender {
    /// A producer that waits for no sync, of a partition with a single replica.
    LoneProducer,
    Producer,
    /// The leader of a replica in the ISR. It never waits here, but takes the place of producers.
    Leader,
    /// A coordinator, or the leader of a replica that catches up.
    Uncounted,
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

        let has_consumers = std::mem::take(&mut unsynced.has_consumers);
        let dir = self.unsynced.dir(unsynced.dir);
        dir.appended_bytes += bytes;
        if is_disk_mode {
            if appender != Appender::LoneProducer || has_consumers {
                dir.note_dependence(state.now);
            }
        } else if !dir.is_depended_on(state.now) {
            return;
        } else {
            // Small amounts are left to the kernel, so that page-cache mode does not sync for each request.
            unsynced.uncounted_bytes += bytes;
            if unsynced.uncounted_bytes < QueueLimits::of(state).floor_bytes / PAGE_CACHE_DIVISOR {
                return;
            }
            bytes = std::mem::take(&mut unsynced.uncounted_bytes);
        }

        unsynced.end = end;
        if appender != Appender::Uncounted {
            unsynced.bytes += bytes;
            let is_full = dir.add(state, bytes);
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
            let is_replication = matches!(hosted.state, State::Following(_));
            self.unsynced.dir(unsynced.dir).complete(state, bytes, is_replication);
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
