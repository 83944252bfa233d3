//! `Writeback`: makes sure that closing an unsynced file hides no write error.
//!
//! Linux records a writeback error in the inode, and may drop an inode that has no descriptor. An `fdatasync` after
//! reopening the file would then succeed. An inotify watch keeps the inode in memory and needs no descriptor, so a written
//! file is either watched or synced before it is closed.
//!
//! A file may also have unsynced writes of an earlier process. The `syncfs` at the start covers those.

use super::handle::lock;
use kq_log::{DiskError, DiskResult};
use rustix::fd::{AsRawFd, OwnedFd};
use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
use std::collections::BTreeMap;
use std::fs::File;
use std::sync::Mutex;

pub(super) struct Writeback {
    /// Whether the kernel and the file system are known to report every write error in these ways.
    is_reliable: bool,
    /// Held during `syncfs`, because only one of two concurrent calls would report an error.
    running: Mutex<()>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The next call would not report the error again.
    has_syncfs_failed: bool,
    has_syncfs_succeeded: bool,
    /// A file that an earlier process may have written was closed without a sync.
    has_closed_inherited: bool,
    /// Writes to a closed file may be lost.
    failure: Option<DiskError>,
}

impl Writeback {
    pub(crate) fn new(is_reliable: bool) -> Writeback {
        Writeback { is_reliable, running: Mutex::new(()), state: Mutex::default() }
    }

    /// Runs `syncfs` if it can be trusted, and returns whether everything is now on disk.
    pub(crate) fn sync_file_system(&self, syncfs: impl FnOnce() -> DiskResult<()>) -> bool {
        let _running = lock(&self.running);
        if !self.is_reliable || lock(&self.state).has_syncfs_failed {
            return false;
        }
        let result = syncfs();
        let mut state = lock(&self.state);
        state.has_syncfs_failed = result.is_err();
        match result {
            Ok(()) => state.has_syncfs_succeeded = true,
            // The error may be another program's, but the closed files can no longer prove that.
            Err(error) if state.has_closed_inherited && !state.has_syncfs_succeeded => {
                state.failure = Some(error.unsynced());
            }
            Err(_) => {}
        }
        !state.has_syncfs_failed
    }

    /// Must be called before closing a file with unsynced writes. The caller keeps the watch until it has reopened the file to
    /// sync it.
    pub(crate) fn close_written(&self, file: &File, sync: impl FnOnce() -> DiskResult<()>) -> Option<Watch> {
        let watch = self.is_reliable.then(|| Watch::new(file)).flatten();
        if watch.is_none() {
            self.sync_now(sync);
        }
        watch
    }

    /// Must be called before closing a file that its handle has neither written nor synced.
    pub(crate) fn close_inherited(&self, sync: impl FnOnce() -> DiskResult<()>) {
        let mut state = lock(&self.state);
        if self.is_reliable && (state.has_syncfs_succeeded || !state.has_syncfs_failed) {
            state.has_closed_inherited = true;
        } else {
            drop(state);
            self.sync_now(sync);
        }
    }

    fn sync_now(&self, sync: impl FnOnce() -> DiskResult<()>) {
        if let Err(error) = sync() {
            lock(&self.state).failure = Some(error.unsynced());
        }
    }

    /// Fails for good once writes to a closed file may have been lost.
    pub(crate) fn check(&self) -> DiskResult<()> {
        lock(&self.state).failure.clone().map_or(Ok(()), Err)
    }
}

/// The process's inotify instance, and how many hold each of its watches. Handles of one file get the same watch.
static WATCHES: Mutex<Option<(OwnedFd, BTreeMap<i32, usize>)>> = Mutex::new(None);

/// Keeps a file's inode in memory. Its events are never read.
pub(super) struct Watch(i32);

impl Watch {
    /// `None` at the limit `fs.inotify.max_user_watches`, or without `/proc`.
    fn new(file: &File) -> Option<Watch> {
        let mut watches = lock(&WATCHES);
        if watches.is_none() {
            *watches = Some((inotify::init(CreateFlags::CLOEXEC).ok()?, BTreeMap::new()));
        }
        let (instance, holders) = watches.as_mut()?;
        let path = format!("/proc/self/fd/{}", file.as_raw_fd());
        let id = inotify::add_watch(instance, path, WatchFlags::DELETE_SELF).ok()?;
        *holders.entry(id).or_default() += 1;
        Some(Watch(id))
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let mut watches = lock(&WATCHES);
        let Some((instance, holders)) = watches.as_mut() else { return };
        if let Some(others @ 1..) = holders.remove(&self.0).map(|count| count - 1) {
            holders.insert(self.0, others);
        } else {
            // The kernel has already removed the watch of a deleted file.
            let _ = inotify::remove_watch(instance, self.0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_log::DiskErrorKind;
    use std::os::unix::fs::MetadataExt;

    fn fail() -> DiskResult<()> {
        Err(DiskError { kind: DiskErrorKind::Io, what: "write error".to_owned() })
    }

    fn is_watched(inode: u64) -> bool {
        let instance = lock(&WATCHES).as_ref().unwrap().0.as_raw_fd();
        std::fs::read_to_string(format!("/proc/self/fdinfo/{instance}")).unwrap().contains(&format!(" ino:{inode:x} "))
    }

    #[test]
    fn a_written_file_is_watched_until_its_last_handle_is_done() {
        let writeback = Writeback::new(true);
        let file = tempfile::NamedTempFile::new().unwrap();
        let inode = file.as_file().metadata().unwrap().ino();
        let [first, second] = [(); 2].map(|()| writeback.close_written(&file.reopen().unwrap(), fail).unwrap());
        drop(first);
        assert!(is_watched(inode));
        drop(second);
        assert!(!is_watched(inode));
        assert_eq!(writeback.check(), Ok(()));
    }

    #[test]
    fn a_failed_syncfs_is_fatal_only_if_an_unsynced_file_was_closed() {
        for is_synced in [false, true] {
            let writeback = Writeback::new(true);
            writeback.close_inherited(fail);
            if is_synced {
                assert!(writeback.sync_file_system(|| Ok(())));
            }
            assert!(!writeback.sync_file_system(fail));
            assert!(!writeback.sync_file_system(|| Ok(())), "the error is reported only once");
            assert_eq!(writeback.check().is_ok(), is_synced);
        }
    }

    #[test]
    fn on_other_systems_a_file_is_synced_before_it_is_closed() {
        let written = Writeback::new(false);
        let inherited = Writeback::new(false);
        assert!(written.close_written(&tempfile::tempfile().unwrap(), fail).is_none());
        inherited.close_inherited(fail);
        assert_eq!((written.check(), inherited.check()), (fail(), fail()));
    }
}
