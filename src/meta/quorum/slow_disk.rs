//! Keeps the metadata current on a node whose disk is busy. A committed entry is on a majority of disks, so it is delivered
//! without waiting long for this one. After a crash the node starts from older metadata, and catches up before it serves.
//!
//! raft-rs delivers such an entry again once it is on disk, so the caller must skip the entries that it has had.

use super::ready::entry;
use super::{Index, Quorum, Ready};
use kq_base::types::Millis;
use raft::eraftpb::EntryType;

#[derive(Debug, Default)]
pub(super) struct UnsyncedDelivery {
    /// `None` if entries always wait for the disk.
    after_ms: Option<Millis>,
    /// The last entry that was delivered before it was on disk.
    last: Index,
}

impl Quorum {
    /// Delivers committed entries that are not on the local disk, once a write has taken this long.
    pub fn deliver_unsynced_after(&mut self, ms: Millis) {
        self.unsynced_delivery.after_ms = Some(ms);
    }

    /// Whether the metadata cannot advance until a write ends: that of a new term, a snapshot or a change of the voters.
    pub fn waits_for_disk(&self) -> bool {
        let has_majority = !self.votes() || self.voters.len() > 2;
        self.left_behind_since().is_some() || (!has_majority && !self.pending_writes.is_empty())
    }

    /// The start of a write that keeps this node from learning what the others may have committed.
    pub fn left_behind_since(&self) -> Option<Millis> {
        let raft = &self.node.raft;
        let is_behind = self.last_delivered() < raft.raft_log.committed || self.is_writing_snapshot();
        self.pending_writes.front().filter(|_| is_behind || self.persisted_term < raft.term).map(|write| write.since)
    }

    pub(super) fn unsynced_deadline(&self) -> Option<Millis> {
        self.slow_write_at().filter(|at| *at > self.clock && self.last_delivered() < self.node.raft.raft_log.committed)
    }

    /// Returns the last entry that has been delivered in either way.
    pub(super) fn deliver_unsynced(&mut self, ready: &mut Ready) -> Index {
        if self.slow_write_at().is_some_and(|at| at <= self.clock) && !self.is_writing_snapshot() {
            let wanted = self.last_delivered() + 1..=self.node.raft.raft_log.committed;
            let stored = self.node.store().entries();
            let due = stored[stored.partition_point(|it| it.index < *wanted.start())..].iter();
            // A change of the voters must survive a restart.
            for next in due.take_while(|it| wanted.contains(&it.index) && it.entry_type == EntryType::EntryNormal) {
                self.unsynced_delivery.last = next.index;
                ready.committed.push(entry(next));
            }
        }
        self.last_delivered()
    }

    fn last_delivered(&self) -> Index {
        self.applied().max(self.unsynced_delivery.last)
    }

    fn slow_write_at(&self) -> Option<Millis> {
        Some(self.pending_writes.front()?.since.saturating_add(self.unsynced_delivery.after_ms?))
    }

    fn is_writing_snapshot(&self) -> bool {
        self.pending_writes.iter().any(|write| write.snapshot.is_some())
    }
}
