//! `Handle`: a file whose descriptor the [`FileCache`] may close, and that is reopened on demand.
//!
//! A handle always refers to the same file. It follows renames, stays open once its file is unlinked, and refuses to
//! reopen a path at which another program has put another file.
//!
//! A handle's `location` is locked first. The other locks are never held during a system call, so a slow rename does
//! not delay the users of open files.

use super::direct;
use super::file_cache::FileCache;
use super::progress::Progress;
use super::real::disk_error;
use super::writeback::{Watch, Writeback};
use crate::runtime::thread_pool::ThreadPool;
use kq_log::{DiskError, DiskErrorKind, DiskResult, SyncGuard};
use rustix::fd::{AsFd, AsRawFd, OwnedFd};
use rustix::fs::{AtFlags, Mode, OFlags, StatVfsMountFlags, fdatasync, fstat, fstatvfs, openat, statat, syncfs};
use rustix::io::Errno;
use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant, SystemTime};

/// How long a sync waits for a free descriptor if `syncfs` cannot replace it.
const DESCRIPTOR_WAIT_MAX: Duration = Duration::from_secs(30);
const DESCRIPTOR_RETRY: Duration = Duration::from_millis(10);

/// Handles by their current relative path and their ID.
type Handles = BTreeMap<(Arc<str>, u64), Weak<Handle>>;
/// A file's inode number and birth time. The number alone may be reused as soon as the file is removed.
type Identity = (u64, Option<SystemTime>);

/// The state that the files of one log directory share.
pub(super) struct Directory {
    pub path: PathBuf,
    pub fd: OwnedFd,
    pub cache: Arc<FileCache>,
    /// Closes removed files in the background, because freeing the blocks of a large file is slow.
    pub reaper: ThreadPool,
    pub progress: Progress,
    pub syncs: SyncGuard,
    writeback: Writeback,
    handles: Mutex<Handles>,
}

pub(super) struct Handle {
    /// The absolute path at the time the file was opened.
    pub path: PathBuf,
    id: u64,
    dir: Arc<Directory>,
    /// `None` while the file is closed. Every operation holds a clone, which keeps the cache from closing it.
    file: Mutex<Option<Arc<File>>>,
    /// Locked while the file is closed, reopened or renamed.
    location: Mutex<Location>,
    /// The file was used since the cache last looked at it.
    was_used: AtomicBool,
    /// The file was written since this handle last synced or closed it.
    is_written: AtomicBool,
    /// It has done neither yet, and an earlier process may have left unsynced writes.
    is_inherited: AtomicBool,
    /// The descriptor has `O_DIRECT`, which it keeps from one direct write to the next.
    is_direct: AtomicBool,
    /// The file was closed with unsynced writes.
    watch: Mutex<Option<Watch>>,
}

struct Location {
    path: Arc<str>,
    /// Recorded when the file is closed.
    identity: Option<Identity>,
    is_unlinked: bool,
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Directory {
    pub(crate) fn new(path: PathBuf, fd: OwnedFd, cache: Arc<FileCache>, trusts_syncfs: bool) -> Directory {
        let reaper = ThreadPool::new("kqd-reap", 1);
        let writeback = Writeback::new(trusts_syncfs);
        let progress = Progress::new(fstat(&fd).ok().map(|stat| stat.st_dev), &path);
        Directory {
            path,
            fd,
            cache,
            reaper,
            progress,
            syncs: SyncGuard::default(),
            writeback,
            handles: Mutex::default(),
        }
    }

    /// Opens a descriptor that the cache does not count.
    pub(crate) fn open(&self, path: &str, flags: OFlags, operation: &str) -> DiskResult<OwnedFd> {
        self.progress.count();
        let open_with = |flags| openat(&self.fd, path, flags | OFlags::CLOEXEC, Mode::from_raw_mode(0o644));
        // An update of the access time waits for the journal, even if the read does not. Only the owner may forgo it.
        let open = || match open_with(flags | OFlags::NOATIME) {
            Err(rustix::io::Errno::PERM) => open_with(flags),
            opened => opened,
        };
        self.cache.with_descriptor(open).map_err(|e| disk_error(e, operation, &self.path.join(path)))
    }

    /// Opens something in order to sync it. Returns `None` if no descriptor was left and `syncfs` has done the work. A
    /// failed sync takes the directory offline, so without `syncfs` this waits for a descriptor.
    pub(crate) fn open_for_sync<T>(&self, open: impl Fn() -> DiskResult<T>) -> DiskResult<Option<T>> {
        let started = Instant::now();
        loop {
            match open() {
                Err(error) if error.kind == DiskErrorKind::Full && started.elapsed() < DESCRIPTOR_WAIT_MAX => {}
                result => return result.map(Some),
            }
            if self.sync_file_system() {
                return Ok(None);
            }
            std::thread::sleep(DESCRIPTOR_RETRY);
        }
    }

    pub(crate) fn sync_file_system(&self) -> bool {
        // It returns 0 on a file system that has turned read-only, and before Linux 6.13 on an ext4 that was shut down.
        let confirm = |()| match fstatvfs(&self.fd)?.f_flag.contains(StatVfsMountFlags::RDONLY) {
            true => Err(Errno::ROFS),
            false => fdatasync(&self.fd),
        };
        let sync =
            || syncfs(&self.fd).and_then(confirm).map_err(|e| disk_error(e, "sync the file system of", &self.path));
        self.progress.during_syncfs(|| self.writeback.sync_file_system(sync)) && self.syncs.check().is_ok()
    }

    /// Runs an operation that unlinks the file or directory at `path`, and keeps the handles of those files readable.
    pub(crate) fn unlinking(&self, path: &str, unlink: impl FnOnce() -> Result<(), Errno>) -> Result<(), Errno> {
        self.progress.count();
        let handles = self.handles_at(path);
        let _in_use: Vec<Arc<File>> = handles.iter().filter_map(|handle| handle.descriptor().ok()).collect();
        unlink()?;
        for handle in &handles {
            handle.mark_unlinked(&mut lock(&handle.location));
        }
        Ok(())
    }

    /// Renames a file or directory, and updates the handles of the renamed and the replaced files.
    pub(crate) fn rename(&self, from: &str, to: &str) -> Result<(), Errno> {
        self.unlinking(to, || {
            let mut moved = self.handles_at(from);
            // Concurrent renames lock in the same order.
            moved.sort_by_key(|handle| handle.id);
            let locations: Vec<_> = moved.iter().map(|handle| lock(&handle.location)).collect();
            rustix::fs::renameat(&self.fd, from, &self.fd, to)?;
            for (handle, mut location) in moved.iter().zip(locations) {
                let Some(rest) = strip_path(&location.path, from) else { continue };
                let path: Arc<str> = format!("{to}{rest}").into();
                let old = std::mem::replace(&mut location.path, Arc::clone(&path));
                let mut handles = lock(&self.handles);
                handles.remove(&(old, handle.id));
                handles.insert((path, handle.id), Arc::downgrade(handle));
            }
            Ok(())
        })
    }

    /// The handles of the file at `path`, or of the files in that directory.
    fn handles_at(&self, path: &str) -> Vec<Arc<Handle>> {
        // `0` is the character after `/`.
        let start: Arc<str> = path.into();
        let end: Arc<str> = format!("{path}0").into();
        let handles = lock(&self.handles);
        let found = handles.range((start, 0)..(end, 0)).filter(|((other, _), _)| strip_path(other, path).is_some());
        found.filter_map(|(_, handle)| handle.upgrade()).collect()
    }
}

impl Handle {
    pub(crate) fn open(dir: &Arc<Directory>, path: &str, flags: OFlags, operation: &str) -> DiskResult<Arc<Handle>> {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        dir.cache.make_room();
        let file = File::from(dir.open(path, OFlags::RDWR | flags, operation)?);
        let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        let relative = Arc::<str>::from(path);
        let handle = Arc::new(Handle {
            path: dir.path.join(path),
            id,
            dir: Arc::clone(dir),
            file: Mutex::new(Some(Arc::new(file))),
            location: Mutex::new(Location { path: Arc::clone(&relative), identity: None, is_unlinked: false }),
            was_used: AtomicBool::new(true),
            is_written: AtomicBool::new(false),
            is_inherited: AtomicBool::new(true),
            is_direct: AtomicBool::new(false),
            watch: Mutex::new(None),
        });
        lock(&dir.handles).insert((relative, id), Arc::downgrade(&handle));
        dir.cache.insert(id, Arc::downgrade(&handle));
        Ok(handle)
    }

    /// The descriptor, if the file is open.
    pub(crate) fn if_open(&self) -> Option<Arc<File>> {
        self.dir.progress.count();
        lock(&self.file).clone()
    }

    /// The descriptor, for ordinary I/O. Reopens the file if necessary.
    pub(crate) fn descriptor(self: &Arc<Self>) -> DiskResult<Arc<File>> {
        let file = self.any_descriptor()?;
        if self.is_direct.load(Ordering::Relaxed) {
            direct::set(file.as_fd(), false).map_err(|e| disk_error(e, "change the flags of", &self.path))?;
            self.is_direct.store(false, Ordering::Relaxed);
        }
        Ok(file)
    }

    fn any_descriptor(self: &Arc<Self>) -> DiskResult<Arc<File>> {
        self.was_used.store(true, Ordering::Relaxed);
        self.if_open().map_or_else(|| self.reopen(), Ok)
    }

    /// Writes past the page cache. Returns false if an ordinary write has to do it. No other thread may use the file meanwhile.
    pub(crate) fn write_direct(self: &Arc<Self>, bytes: &[u8], position: u64) -> DiskResult<bool> {
        let file = self.any_descriptor()?;
        if !self.is_direct.load(Ordering::Relaxed) {
            if direct::set(file.as_fd(), true).is_err() {
                return Ok(false);
            }
            self.is_direct.store(true, Ordering::Relaxed);
        }
        let written = direct::write(file.as_fd(), bytes, position);
        self.is_written.store(true, Ordering::SeqCst);
        written.map_err(|e| disk_error(e, "write", &self.path))
    }

    /// Runs an operation that changes the file.
    pub(crate) fn modify(self: &Arc<Self>, change: impl FnOnce(&File) -> DiskResult<()>) -> DiskResult<()> {
        let file = self.descriptor()?;
        let result = change(&file);
        self.is_written.store(true, Ordering::SeqCst);
        result
    }

    pub(crate) fn sync(self: &Arc<Self>) -> DiskResult<()> {
        // This comes first, because it waits for a close in progress, which may record a failure.
        let file = match self.dir.open_for_sync(|| self.any_descriptor()) {
            // The file is unlinked, so it has nothing to make durable.
            Err(error) if error.kind == DiskErrorKind::NotFound => None,
            file => file?,
        };
        self.dir.writeback.check()?;
        let Some(file) = file else { return Ok(()) };
        self.is_written.store(false, Ordering::SeqCst);
        self.is_inherited.store(false, Ordering::SeqCst);
        let _watch = lock(&self.watch).take();
        self.sync_data(&file)
    }

    /// Closes the file if it is idle, was not used recently, and has a descriptor number below `fd_end`.
    pub(crate) fn try_close(&self, fd_end: u64) -> bool {
        if self.was_used.swap(false, Ordering::Relaxed) {
            return false;
        }
        let Ok(mut location) = self.location.try_lock() else { return false };
        let is_idle = |file: &mut Arc<File>| {
            u64::try_from(file.as_raw_fd()).is_ok_and(|fd| fd < fd_end) && Arc::get_mut(file).is_some()
        };
        let Some(file) = lock(&self.file).take_if(is_idle) else { return false };
        if !self.may_close(&file, &mut location) {
            *lock(&self.file) = Some(file);
            return false;
        }
        let is_inherited = self.is_inherited.swap(false, Ordering::SeqCst);
        if self.is_written.swap(false, Ordering::SeqCst) {
            let watch = self.dir.writeback.close_written(&file, || self.sync_data(&file));
            let _earlier = std::mem::replace(&mut *lock(&self.watch), watch);
        } else if is_inherited {
            self.dir.writeback.close_inherited(|| self.sync_data(&file));
        }
        self.close(file, &location);
        true
    }

    fn may_close(&self, file: &File, location: &mut Location) -> bool {
        if !location.is_unlinked {
            // Another program may have removed the file, or another thread while this handle was being opened.
            match (fstat(file), statat(&self.dir.fd, &*location.path, AtFlags::empty())) {
                (Ok(ours), Ok(named)) if ours.st_ino == named.st_ino => {
                    location.identity = location.identity.or_else(|| identity(file).ok());
                    return location.identity.is_some();
                }
                (Ok(_), Ok(_) | Err(Errno::NOENT)) => self.mark_unlinked(location),
                _ => return false,
            }
        }
        self.dir.cache.has_too_many_unlinked()
    }

    fn close(&self, file: Arc<File>, location: &Location) {
        self.dir.cache.remove(self.id);
        if location.is_unlinked {
            self.dir.cache.close_on(&self.dir.reaper, file);
        }
    }

    #[cold]
    fn reopen(self: &Arc<Self>) -> DiskResult<Arc<File>> {
        let location = lock(&self.location);
        if let Some(file) = self.if_open() {
            return Ok(file);
        }
        let removed = || {
            let what = format!("cannot reopen {}: the file was removed or replaced", self.path.display());
            DiskError { kind: DiskErrorKind::NotFound, what }
        };
        if location.is_unlinked {
            return Err(removed());
        }
        self.is_direct.store(false, Ordering::Relaxed);
        self.dir.cache.make_room();
        let file = Arc::new(File::from(self.dir.open(&location.path, OFlags::RDWR, "reopen")?));
        if location.identity != Some(identity(&file).map_err(|e| disk_error(e, "stat", &self.path))?) {
            return Err(removed());
        }
        *lock(&self.file) = Some(Arc::clone(&file));
        self.dir.cache.insert(self.id, Arc::downgrade(self));
        Ok(file)
    }

    fn mark_unlinked(&self, location: &mut Location) {
        location.is_unlinked = true;
        self.dir.cache.mark_unlinked(self.id);
    }

    fn sync_data(&self, file: &File) -> DiskResult<()> {
        self.dir
            .syncs
            .run(&self.path.to_string_lossy(), || fdatasync(file).map_err(|e| disk_error(e, "sync", &self.path)))
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        let location = lock(&self.location);
        let file = lock(&self.file).take();
        lock(&self.dir.handles).remove(&(Arc::clone(&location.path), self.id));
        if let Some(file) = file {
            self.close(file, &location);
        }
    }
}

impl fmt::Debug for Handle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Handle({})", self.path.display())
    }
}

fn identity(file: &File) -> Result<Identity, Errno> {
    let metadata = file.metadata().map_err(|e| Errno::from_io_error(&e).unwrap_or(Errno::IO))?;
    Ok((metadata.ino(), metadata.created().ok()))
}

/// The rest of `path`, if it is `prefix` or lies in that directory.
fn strip_path<'a>(path: &'a str, prefix: &str) -> Option<&'a str> {
    path.strip_prefix(prefix).filter(|rest| rest.is_empty() || rest.starts_with('/'))
}
