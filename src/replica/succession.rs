//! Which followers could take over from a leader without losing a record.

use super::Leader;
use super::progress::Progress;
use kq_base::simulation::Flaw;
use kq_base::types::{Millis, NodeId, Offset};

/// Where the producers' batches end in a leader's log.
#[derive(Debug, Default)]
pub(super) struct Produced {
    end: Offset,
    /// The same for those whose producers do not wait for the ISR.
    acknowledged_end: Offset,
}

impl Leader {
    #[inline]
    pub fn note_produced(&mut self, end: Offset, acks: i16) {
        self.produced.end = self.produced.end.max(end);
        if acks >= 0 {
            self.produced.acknowledged_end = self.produced.end;
        }
    }

    /// Whether every ISR member has all acknowledged records.
    pub fn has_committed_acknowledged(&self) -> bool {
        self.high_watermark() >= self.acknowledged_end()
    }

    /// The number of acknowledged records that an ISR member may lack.
    pub fn uncommitted_acknowledged(&self) -> Offset {
        (self.acknowledged_end() - self.high_watermark()).max(0)
    }

    /// Whether an ISR member has all acknowledged records.
    pub fn has_acknowledged(&self, node: NodeId) -> bool {
        self.has_reached(node, self.acknowledged_end())
    }

    /// Whether it also has those whose producers still wait.
    pub fn has_produced(&self, node: NodeId) -> bool {
        self.has_reached(node, self.acknowledged_end().max(self.produced.end))
    }

    /// Whether an ISR member lacks at most the records of the last `lag_ms`.
    pub fn is_nearly_caught_up(&self, node: NodeId, now: Millis, lag_ms: Millis) -> bool {
        self.has_acknowledged(node) || self.isr.is_member_within(node, now, lag_ms, self.appended())
    }

    /// The number of acknowledged records that the best successor lacks.
    pub fn successor_lag(&self) -> Offset {
        let ends = self.isr.followers().iter().filter_map(|follower| self.in_sync_range(follower.node));
        let reached = ends.map(|(_, end)| end).fold(self.high_watermark(), Offset::max);
        (self.acknowledged_end() - reached).max(0)
    }

    /// The members of the ISR that have the most records, synced or not.
    pub fn longest_followers(&self) -> Vec<NodeId> {
        let members = || self.isr.followers().iter().filter(|follower| self.isr().contains(&follower.node));
        let end = |it: &Progress| if Flaw::MostSyncedSucceeds.is_planted() { it.synced } else { it.appended };
        let longest = members().map(end).max();
        members().filter(|follower| Some(end(follower)) == longest).map(|follower| follower.node).collect()
    }

    /// An earlier leader may have acknowledged any record from before this epoch.
    fn acknowledged_end(&self) -> Offset {
        self.produced.acknowledged_end.max(self.epoch_start)
    }

    fn has_reached(&self, node: NodeId, offset: Offset) -> bool {
        self.high_watermark() >= offset || self.in_sync_range(node).is_some_and(|(_, end)| end >= offset)
    }
}
