//! A replica of a tiered partition (KIP-405). Its `start` is the local log start offset, and the records between the
//! log start offset and that are only in the remote store.

use super::follower::Follower;
use super::leader::Leader;
use super::local::Local;
use kq_base::types::Offset;

impl Local {
    /// The first offset of the partition. While the remote store's is unknown, this is a lower bound.
    #[inline]
    pub(super) fn log_start(&self) -> Offset {
        self.remote_start.map_or(self.start, |remote| remote.min(self.start))
    }

    fn set_tiered(&mut self, is_tiered: bool) {
        self.remote_start = if is_tiered { Some(self.remote_start.unwrap_or(0)) } else { None };
    }
}

impl Leader {
    /// The first offset of the partition, local or remote.
    #[inline]
    pub fn log_start(&self) -> Offset {
        self.local.log_start()
    }

    pub fn is_tiered(&self) -> bool {
        self.local.remote_start.is_some()
    }

    pub fn set_tiered(&mut self, is_tiered: bool) {
        self.local.set_tiered(is_tiered);
    }

    /// Reports the log start offset that the remote store has recorded.
    pub fn set_remote_start(&mut self, start: Offset) {
        self.local.remote_start = self.local.remote_start.and(Some(start));
        self.local.trimmed_to(self.local.start);
    }

    /// The first offset that is not known to be on disk.
    pub fn on_disk(&self) -> Offset {
        self.local.on_disk
    }

    /// Whether the caller should start a sync that the durability setting does not require.
    pub fn request_sync(&mut self) -> bool {
        self.local.request_sync()
    }
}

impl Follower {
    /// See [`Leader::request_sync`].
    pub fn request_sync(&mut self) -> bool {
        self.local.request_sync()
    }

    /// The first offset of the partition, local or remote.
    #[inline]
    pub fn log_start(&self) -> Offset {
        self.local.log_start()
    }

    pub fn set_tiered(&mut self, is_tiered: bool) {
        self.local.set_tiered(is_tiered);
    }
}
