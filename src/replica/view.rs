//! A read-only view of the local replica in either role, since consumers may also fetch from followers (KIP-392).

use super::follower::Follower;
use super::leader::Leader;
use super::local::Local;
use kq_base::record::producer::Producers;
use kq_base::types::{Epoch, LogId, Offset};

/// A replica to read from.
#[derive(Clone, Copy, Debug)]
pub enum ReplicaView<'r> {
    Leader(&'r Leader),
    /// Readable up to the follower's own high watermark.
    Follower(&'r Follower),
}

impl ReplicaView<'_> {
    fn local(&self) -> &Local {
        match self {
            ReplicaView::Leader(leader) => &leader.local,
            ReplicaView::Follower(follower) => &follower.local,
        }
    }

    pub fn check_invariants(&self) {
        self.local().check_invariants();
        if let ReplicaView::Leader(leader) = self {
            assert!(leader.epochs().latest() <= leader.epoch, "a leader has no records of a later epoch");
            leader.isr.check_invariants(leader.end());
        }
    }

    pub fn log(&self) -> LogId {
        match self {
            ReplicaView::Leader(leader) => leader.log,
            ReplicaView::Follower(follower) => follower.log,
        }
    }

    /// The log start offset.
    pub fn start(&self) -> Offset {
        self.local().start
    }

    /// The first offset of the partition, which is below [`ReplicaView::start`] if it is tiered.
    #[inline]
    pub fn log_start(&self) -> Offset {
        self.local().log_start()
    }

    /// The first offset that consumers may not read yet.
    pub fn high_watermark(&self) -> Offset {
        self.local().high_watermark
    }

    /// The part of the committed records that a crash cannot remove from this replica, under its durability setting.
    pub fn durable_high_watermark(&self) -> Offset {
        self.local().durable_high_watermark()
    }

    /// The end of the records that count as synced under the durability setting.
    pub fn synced(&self) -> Offset {
        self.local().synced()
    }

    /// The end of the committed records that every member has synced, if this replica has learned it.
    pub fn synced_by_all(&self) -> Option<Offset> {
        let offset = self.local().synced_by_all;
        if offset < 0 { None } else { Some(offset) }
    }

    /// Producer state, with the open and aborted transactions.
    pub fn producers(&self) -> &Producers {
        &self.local().producers
    }

    /// The first offset that `read_committed` consumers may not read yet.
    #[inline]
    pub fn last_stable_offset(&self) -> Offset {
        self.local().last_stable_offset()
    }

    /// The log end offset.
    pub fn end(&self) -> Offset {
        self.local().end
    }

    /// The first offset that has not been written to the page cache.
    pub fn appended(&self) -> Offset {
        self.local().appended
    }

    /// Checks a log that ends at `offset` with last epoch `last_epoch` for divergence. If it diverges, returns the
    /// largest local epoch that is at most `last_epoch`, and its end offset (KIP-279, KIP-595).
    pub fn diverging(&self, last_epoch: Epoch, offset: Offset) -> Option<(Epoch, Offset)> {
        self.local().diverging(last_epoch, offset)
    }
}
