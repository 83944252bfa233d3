//! `FileCache`: limits the descriptors that the files of all log directories use together.
//!
//! Files are closed by the clock algorithm, which approximates LRU. Using an open file only sets a flag in its handle,
//! so the append path never takes the cache's lock.

use super::handle::{Handle, lock};
use crate::runtime::thread_pool::ThreadPool;
use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock, Mutex, Weak};

/// The descriptor limit divided by this number is the cache's capacity. The rest is left for connections.
const FD_LIMIT_DIVISOR: u64 = 2;
/// The capacity divided by this number limits the descriptors that wait to be closed in the background.
const CLOSING_DIVISOR: usize = 8;

pub(super) struct FileCache {
    /// The number of open files. It is exceeded only while no file can be closed.
    capacity: usize,
    /// Every descriptor that waits to be closed in the background holds a reference.
    closing: Arc<()>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The handles that have a descriptor, by ID.
    open: BTreeMap<u64, Weak<Handle>>,
    /// Those whose file is unlinked, and so cannot be reopened.
    unlinked: BTreeSet<u64>,
    /// The ID at which the search for a file to close resumes.
    cursor: u64,
}

impl FileCache {
    pub(crate) fn new(capacity: usize) -> Arc<FileCache> {
        Arc::new(FileCache { capacity, closing: Arc::default(), state: Mutex::default() })
    }

    /// The cache of this process, sized from the descriptor limit at the first call.
    pub(crate) fn shared() -> Arc<FileCache> {
        static SHARED: LazyLock<Arc<FileCache>> =
            LazyLock::new(|| FileCache::new(usize::try_from(fd_limit() / FD_LIMIT_DIVISOR).unwrap_or(usize::MAX)));
        Arc::clone(&SHARED)
    }

    /// Closes files until another one fits.
    pub(crate) fn make_room(&self) {
        while self.open_count() >= self.capacity && self.close_one(u64::MAX) {}
    }

    /// Runs an operation that needs a descriptor, and closes cached files while the process has none left.
    pub(crate) fn with_descriptor<T>(&self, operation: impl Fn() -> Result<T, Errno>) -> Result<T, Errno> {
        loop {
            match operation() {
                Err(Errno::INTR) => {}
                // If the limit was lowered, closing a descriptor beyond it frees nothing.
                Err(Errno::MFILE | Errno::NFILE) if self.close_one(fd_limit()) => {}
                result => return result,
            }
        }
    }

    /// Closes an unlinked file on `reaper`, or at once if too many are waiting. Otherwise the removal of a large topic
    /// would use up the descriptors.
    pub(crate) fn close_on(&self, reaper: &ThreadPool, file: impl Send + 'static) {
        if Arc::strong_count(&self.closing) <= self.capacity / CLOSING_DIVISOR {
            let counted = Arc::clone(&self.closing);
            reaper.run(move || drop((file, counted)));
        }
    }

    pub(crate) fn insert(&self, id: u64, handle: Weak<Handle>) {
        lock(&self.state).open.insert(id, handle);
    }

    pub(crate) fn remove(&self, id: u64) {
        let mut state = lock(&self.state);
        state.open.remove(&id);
        state.unlinked.remove(&id);
    }

    pub(crate) fn mark_unlinked(&self, id: u64) {
        let mut state = lock(&self.state);
        if state.open.contains_key(&id) {
            state.unlinked.insert(id);
        }
    }

    /// Unlinked files may fill half of the cache, so that slow readers of a deleted topic cannot starve the live logs.
    pub(crate) fn has_too_many_unlinked(&self) -> bool {
        lock(&self.state).unlinked.len() > self.capacity / 2
    }

    pub(crate) fn open_count(&self) -> usize {
        lock(&self.state).open.len()
    }

    /// Closes an idle file whose descriptor number is below `fd_end`. The first pass may only clear the handles' flags.
    fn close_one(&self, fd_end: u64) -> bool {
        (0..2 * self.open_count()).any(|_| self.next_candidate().is_some_and(|handle| handle.try_close(fd_end)))
    }

    fn next_candidate(&self) -> Option<Arc<Handle>> {
        let mut state = lock(&self.state);
        let (id, handle) = state.open.range(state.cursor..).next().or_else(|| state.open.first_key_value())?;
        let cursor = id + 1;
        let handle = handle.upgrade();
        state.cursor = cursor;
        handle
    }
}

fn fd_limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::{RealDisk, RealFile};
    use kq_log::{Disk, DiskErrorKind, DiskFile};
    use tempfile::TempDir;

    const CAPACITY: usize = 8;

    fn disk() -> (TempDir, Arc<FileCache>, RealDisk) {
        let dir = tempfile::tempdir().unwrap();
        let cache = FileCache::new(CAPACITY);
        let disk = RealDisk::open_with_cache(dir.path(), Arc::clone(&cache)).unwrap();
        (dir, cache, disk)
    }

    /// Creates a file that contains its path.
    fn create(disk: &RealDisk, path: &str) -> RealFile {
        let file = disk.create(path).unwrap();
        file.write_at(&[path.as_bytes()], 0).unwrap();
        file
    }

    fn read(file: &RealFile) -> Result<String, DiskErrorKind> {
        let mut buffer = [0; 32];
        let length = file.read_at(&mut buffer, 0).map_err(|error| error.kind)?;
        Ok(String::from_utf8_lossy(&buffer[..length]).into_owned())
    }

    fn close_all(cache: &FileCache) {
        while cache.close_one(u64::MAX) {}
    }

    #[test]
    fn more_files_than_fit_are_written_synced_and_read() {
        let (_dir, cache, disk) = disk();
        let files: Vec<RealFile> = (0..2 * CAPACITY).map(|n| create(&disk, &n.to_string())).collect();
        for (n, file) in files.iter().enumerate() {
            file.sync().unwrap();
            assert_eq!((read(file), cache.open_count()), (Ok(n.to_string()), CAPACITY));
        }
        let in_use = files[0].descriptor().unwrap();
        close_all(&cache);
        assert_eq!(cache.open_count(), 1);
        drop((in_use, files));
        assert_eq!(cache.open_count(), 0);
    }

    #[test]
    fn a_closed_file_stays_readable_after_a_rename_or_removal() {
        let (_dir, cache, disk) = disk();
        for name in ["t-1", "t-10", "t-1-0", "u-0"] {
            disk.create_dir(name).unwrap();
        }
        let paths = ["t-1/new", "t-1/old", "t-1/removed", "t-10/a", "t-1-0/a", "u-0/a"];
        let files = paths.map(|path| create(&disk, path));
        close_all(&cache);
        disk.rename("t-1/new", "t-1/old").unwrap();
        disk.remove("t-1/removed").unwrap();
        disk.rename("t-1", "moved").unwrap();
        disk.remove_dir("u-0").unwrap();
        assert!(disk.rename("t-10", "t-1-0").is_err());
        close_all(&cache);
        assert_eq!(cache.open_count(), 3, "only the unlinked files stay open");
        assert_eq!(files.each_ref().map(read), paths.map(|path| Ok(path.to_owned())));
    }

    #[test]
    fn a_file_that_another_program_replaced_is_never_read_in_its_place() {
        let (dir, cache, disk) = disk();
        let replace = |name: &str| {
            std::fs::write(dir.path().join("other"), "other").unwrap();
            std::fs::rename(dir.path().join("other"), dir.path().join(name)).unwrap();
        };
        let open = create(&disk, "open");
        let closed = create(&disk, "closed");
        replace("open");
        close_all(&cache);
        replace("closed");
        assert_eq!((read(&open), read(&closed)), (Ok("open".to_owned()), Err(DiskErrorKind::NotFound)));
    }

    #[test]
    fn a_stalled_reaper_holds_a_limited_number_of_descriptors() {
        let cache = FileCache::new(4 * CLOSING_DIVISOR);
        let reaper = ThreadPool::new("reaper", 1);
        let (resume, stalled) = std::sync::mpsc::channel();
        reaper.run(move || stalled.recv().unwrap());
        let file = Arc::new(tempfile::tempfile().unwrap());
        (0..100).for_each(|_| cache.close_on(&reaper, Arc::clone(&file)));
        assert_eq!(Arc::strong_count(&file), 1 + 4);
        resume.send(()).unwrap();
        reaper.drain();
        assert_eq!((Arc::strong_count(&file), Arc::strong_count(&cache.closing)), (1, 1));
    }

    #[test]
    fn unlinked_files_do_not_fill_the_cache() {
        let (_dir, cache, disk) = disk();
        let unlinked = |n: usize| {
            let file = create(&disk, &n.to_string());
            disk.remove(&n.to_string()).unwrap();
            file
        };
        let files: Vec<RealFile> = (0..CAPACITY).map(unlinked).collect();
        close_all(&cache);
        assert_eq!(files.iter().filter(|file| read(file).is_ok()).count(), CAPACITY / 2);
        assert_eq!(files.iter().try_for_each(RealFile::sync), Ok(()));
    }
}
