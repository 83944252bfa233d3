//! `Writeback`: makes sure that closing an unsynced file hides no write error.
//!
//! Linux records a writeback error in the inode, and may drop an inode that has no descriptor. An `fdatasync` after
//! reopening the file would then succeed. The error is also recorded for the file system, where `syncfs` reports it
//! once. So an unsynced file may be closed only while `syncfs` can be trusted, and its next sync includes a `syncfs`.
//!
//! Writes are numbered by epoch. Each `syncfs` ends an epoch, and epoch 0 stands for no write.

use super::handle::lock;
use kq::log::{DiskError, DiskResult};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

pub(super) struct Writeback {
    epoch: AtomicU64,
    /// Held during `syncfs`, because only one of two concurrent calls would report an error.
    running: Mutex<()>,
    state: Mutex<State>,
}

struct State {
    /// Whether a successful `syncfs` is as good as an `fdatasync` of every file. After a failure it is not, because the
    /// next call does not report the error again.
    trusts_syncfs: bool,
    /// All writes up to this epoch are on disk.
    synced: u64,
    /// The latest epoch in which a file was written that was then closed without a sync.
    closed: u64,
    /// Writes to a closed file may be lost.
    failure: Option<DiskError>,
}

impl Writeback {
    pub fn new(trusts_syncfs: bool) -> Writeback {
        let state = State { trusts_syncfs, synced: 0, closed: 0, failure: None };
        Writeback { epoch: AtomicU64::new(1), running: Mutex::new(()), state: Mutex::new(state) }
    }

    /// The epoch of a write that has just finished.
    pub fn epoch(&self) -> u64 {
        self.epoch.load(Ordering::SeqCst)
    }

    /// Runs `syncfs` if it can be trusted, and returns whether everything is now on disk.
    pub fn sync_file_system(&self, syncfs: impl FnOnce() -> DiskResult<()>) -> bool {
        let _running = lock(&self.running);
        if !lock(&self.state).trusts_syncfs {
            return false;
        }
        let epoch = self.epoch.fetch_add(1, Ordering::SeqCst);
        let result = syncfs();
        let mut state = lock(&self.state);
        state.trusts_syncfs = result.is_ok();
        match result {
            Ok(()) => state.synced = epoch,
            // The error may be another program's, but the closed files can no longer prove that.
            Err(error) if state.closed > state.synced => state.failure = Some(error.unsynced()),
            Err(_) => {}
        }
        state.trusts_syncfs
    }

    /// Must be called before closing a file that was last written in epoch `written`. Calls `sync` if a later `syncfs`
    /// cannot replace it, and returns whether the file still needs that `syncfs`.
    pub fn before_close(&self, written: u64, sync: impl FnOnce() -> DiskResult<()>) -> bool {
        let mut state = lock(&self.state);
        if written <= state.synced {
            return false;
        } else if state.trusts_syncfs {
            state.closed = state.closed.max(written);
            return true;
        }
        drop(state);
        if let Err(error) = sync() {
            lock(&self.state).failure = Some(error.unsynced());
        }
        false
    }

    /// The last synced epoch, if files with later writes have been closed.
    pub fn closed_unsynced_after(&self) -> Option<u64> {
        let state = lock(&self.state);
        (state.closed > state.synced).then_some(state.synced)
    }

    /// Fails for good once writes to a closed file may have been lost.
    pub fn check(&self) -> DiskResult<()> {
        lock(&self.state).failure.clone().map_or(Ok(()), Err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq::log::DiskErrorKind;

    fn fail() -> DiskResult<()> {
        Err(DiskError { kind: DiskErrorKind::Io, what: "write error".to_owned() })
    }

    #[test]
    fn a_failed_syncfs_is_fatal_only_if_an_unsynced_file_was_closed() {
        for is_synced in [false, true] {
            let writeback = Writeback::new(true);
            assert!(writeback.before_close(writeback.epoch(), fail));
            if is_synced {
                assert!(writeback.sync_file_system(|| Ok(())));
            }
            assert_eq!(writeback.closed_unsynced_after().is_none(), is_synced);
            assert!(!writeback.sync_file_system(fail));
            assert!(!writeback.sync_file_system(|| Ok(())), "the error is reported only once");
            assert_eq!(writeback.check().is_ok(), is_synced);
        }
    }

    #[test]
    fn without_syncfs_a_written_file_is_synced_before_it_is_closed() {
        let writeback = Writeback::new(false);
        assert!(!writeback.before_close(0, fail));
        assert_eq!(writeback.check(), Ok(()));
        assert!(!writeback.before_close(writeback.epoch(), fail));
        assert_eq!(writeback.check(), fail());
    }
}
