//! `RealDisk`: one log directory on a real file system. Every error names the operation and the full path.

use super::file_cache::FileCache;
use super::handle::{Directory, Handle};
use super::page_cache;
use super::progress::Progress;
use super::tmpfs;
use crate::runtime::uninitialized;
use kq_base::types::{DiskSpace, Millis};
use kq_log::{Disk, DiskError, DiskErrorKind, DiskFile, DiskResult};
use kq_meta::METADATA_TOPIC;
use rustix::fd::{AsFd, OwnedFd};
use rustix::fs::{AtFlags, Dir, FileType, Mode, OFlags};
use rustix::io::{Errno, retry_on_intr};
use std::fs::File;
use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

/// Linux's limit on the number of buffers in one vectored write.
const IOV_MAX: usize = 1024;
/// The magic numbers of ext4, XFS and Btrfs. On others `syncfs` may do less than `fdatasync`; on FUSE it does nothing.
const SYNCFS_FILE_SYSTEMS: [u32; 3] = [0xef53, 0x5846_5342, 0x9123_683e];
/// The first Linux version whose `syncfs` reports the failures of writes, those of the file system's journal included.
const SYNCFS_LINUX_MIN: (u32, u32) = (5, 17);

/// The metadata log holds SCRAM credentials, so only its owner may read it.
pub(super) const METADATA_DIR_MODE: u32 = 0o700;

/// An open log directory.
#[derive(Clone)]
pub(crate) struct RealDisk {
    dir: Arc<Directory>,
    opened: Instant,
}

/// A file of a log directory. The [`FileCache`] may close its descriptor between operations.
#[derive(Clone, Debug)]
pub(crate) struct RealFile {
    handle: Arc<Handle>,
}

/// Converts the `errno` of an operation on `path` to a [`DiskError`].
pub(super) fn disk_error(errno: Errno, operation: &str, path: &Path) -> DiskError {
    let kind = match errno {
        Errno::NOENT => DiskErrorKind::NotFound,
        Errno::EXIST | Errno::NOTEMPTY => DiskErrorKind::Exists,
        // EFBIG means that RLIMIT_FSIZE was reached. Like a full disk, it is not a disk failure.
        Errno::NOSPC | Errno::DQUOT | Errno::FBIG => DiskErrorKind::Full,
        // Running out of file descriptors is not a disk failure either.
        Errno::MFILE | Errno::NFILE => DiskErrorKind::Full,
        _ => DiskErrorKind::Io,
    };
    DiskError { kind, what: format!("cannot {operation} {}: {errno}", path.display()) }
}

/// The size and the free space of a log directory, or `None` if it has no size.
///
/// # Errors
/// The file system cannot be queried.
pub(crate) fn space_of(dir: &Path) -> DiskResult<Option<DiskSpace>> {
    let stat = rustix::fs::statvfs(dir).map_err(|e| disk_error(e, "stat", dir))?;
    let share = tmpfs::share_of(dir);
    // Some file systems report no size, such as a tmpfs without a limit.
    if stat.f_blocks == 0 {
        return Ok(share);
    }

    let bytes = |blocks: u64| blocks.saturating_mul(stat.f_frsize);
    let mut space = DiskSpace { total_bytes: bytes(stat.f_blocks), usable_bytes: bytes(stat.f_bavail) };
    if let Some(share) = share {
        space.total_bytes = space.total_bytes.min(share.total_bytes);
        space.usable_bytes = space.usable_bytes.min(share.usable_bytes);
    }
    Ok(Some(space))
}

/// A failed read costs only its range. A disk that has failed altogether also fails the next write.
fn read_error(errno: Errno, path: &Path) -> DiskError {
    let error = disk_error(errno, "read", path);
    // The block layer's codes for a bad sector and a failed integrity check, and those of ext4 and XFS for corruption.
    let is_damage =
        [Errno::IO, Errno::NODATA, Errno::ILSEQ, Errno::REMOTEIO, Errno::BADMSG, Errno::UCLEAN].contains(&errno);
    if is_damage { DiskError { kind: DiskErrorKind::Damaged, ..error } } else { error }
}

impl RealDisk {
    /// Opens an existing directory.
    ///
    /// # Errors
    /// Fails if the directory cannot be opened.
    pub(crate) fn open_root(root: &Path) -> DiskResult<RealDisk> {
        RealDisk::open_with_cache(root, FileCache::shared())
    }

    pub(super) fn open_with_cache(root: &Path, cache: Arc<FileCache>) -> DiskResult<RealDisk> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let dir = rustix::fs::open(root, flags, Mode::empty()).map_err(|e| disk_error(e, "open", root))?;
        let magic = rustix::fs::fstatfs(&dir).map_or(0, |stat| stat.f_type as u32);
        let trusts_syncfs = is_syncfs_reliable(magic, &rustix::system::uname().release().to_string_lossy());
        let dir = Arc::new(Directory::new(root.to_owned(), dir, cache, trusts_syncfs));
        Ok(RealDisk { dir, opened: Instant::now() })
    }

    pub(super) fn progress(&self) -> &Progress {
        &self.dir.progress
    }

    fn open_with(&self, path: &str, flags: OFlags, operation: &str) -> DiskResult<RealFile> {
        Handle::open(&self.dir, path, flags, operation).map(|handle| RealFile { handle })
    }

    fn open_dir(&self, path: &str) -> DiskResult<OwnedFd> {
        let path = if path.is_empty() { "." } else { path };
        self.dir.open(path, OFlags::RDONLY | OFlags::DIRECTORY, "open")
    }
}

fn is_syncfs_reliable(file_system_magic: u32, kernel_release: &str) -> bool {
    SYNCFS_FILE_SYSTEMS.contains(&file_system_magic) && is_at_least(kernel_release, SYNCFS_LINUX_MIN)
}

/// Whether a kernel release such as `6.1.0-13-amd64` is at least `version`. False if it cannot be parsed.
fn is_at_least(release: &str, version: (u32, u32)) -> bool {
    let mut numbers = release.split(|c: char| !c.is_ascii_digit()).map(str::parse);
    matches!((numbers.next(), numbers.next()), (Some(Ok(major)), Some(Ok(minor))) if (major, minor) >= version)
}

impl Disk for RealDisk {
    type File = RealFile;

    fn create_dir(&self, path: &str) -> DiskResult<()> {
        let mode = if path.strip_prefix(METADATA_TOPIC).is_some_and(|rest| rest == "-0" || rest.starts_with("-0.")) {
            METADATA_DIR_MODE
        } else {
            0o755
        };
        match rustix::fs::mkdirat(&self.dir.fd, path, Mode::from_raw_mode(mode)) {
            Ok(()) | Err(Errno::EXIST) => Ok(()),
            Err(e) => Err(disk_error(e, "make", &self.dir.path.join(path))),
        }
    }

    fn list(&self, path: &str) -> DiskResult<Vec<String>> {
        let whole = self.dir.path.join(path);
        let dir = Dir::new(self.open_dir(path)?).map_err(|e| disk_error(e, "list", &whole))?;
        let mut names = Vec::new();
        for entry in dir {
            let entry = entry.map_err(|e| disk_error(e, "list", &whole))?;
            // Logs never create names that are not UTF-8.
            if let Ok(name) = entry.file_name().to_str()
                && name != "."
                && name != ".."
            {
                names.push(name.to_owned());
            }
        }
        names.sort();
        Ok(names)
    }

    fn open(&self, path: &str) -> DiskResult<RealFile> {
        self.open_with(path, OFlags::empty(), "open")
    }

    fn create(&self, path: &str) -> DiskResult<RealFile> {
        self.open_with(path, OFlags::CREATE | OFlags::TRUNC, "create")
    }

    fn rename(&self, from: &str, to: &str) -> DiskResult<()> {
        self.dir.rename(from, to).map_err(|e| disk_error(e, &format!("rename to {to}:"), &self.dir.path.join(from)))
    }

    fn remove(&self, path: &str) -> DiskResult<()> {
        // The last close frees the blocks, so hold the file open and close it on the reaper thread.
        let held = self.dir.open(path, OFlags::RDWR, "open").ok();
        let unlink = || rustix::fs::unlinkat(&self.dir.fd, path, AtFlags::empty());
        self.dir.unlinking(path, unlink).map_err(|e| disk_error(e, "remove", &self.dir.path.join(path)))?;
        if let Some(held) = held {
            self.dir.cache.close_on(&self.dir.reaper, held);
        }
        Ok(())
    }

    fn remove_dir(&self, path: &str) -> DiskResult<()> {
        let whole = self.dir.path.join(path);
        let remove = || std::fs::remove_dir_all(&whole).map_err(|e| Errno::from_io_error(&e).unwrap_or(Errno::IO));
        self.dir.unlinking(path, || self.dir.cache.with_descriptor(remove)).map_err(|e| disk_error(e, "remove", &whole))
    }

    fn sync_dir(&self, path: &str) -> DiskResult<()> {
        let Some(dir) = self.dir.open_for_sync(|| self.open_dir(path))? else { return Ok(()) };
        self.dir
            .syncs
            .run(path, || rustix::fs::fsync(&dir).map_err(|e| disk_error(e, "sync", &self.dir.path.join(path))))
    }

    fn is_dir(&self, path: &str) -> bool {
        let stat = rustix::fs::statat(&self.dir.fd, path, AtFlags::empty());
        stat.is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::Directory)
    }

    fn try_sync_file_system(&self) -> bool {
        self.dir.sync_file_system()
    }

    fn try_link(&self, from: &str, to: &str) -> bool {
        rustix::fs::linkat(&self.dir.fd, from, &self.dir.fd, to, AtFlags::empty()).is_ok()
    }

    fn check_allocation(&self) -> DiskResult<()> {
        const NAME: &str = ".kq_probe.new";
        let allocate = || {
            let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::CLOEXEC;
            let file = rustix::fs::openat(&self.dir.fd, NAME, flags, Mode::from_raw_mode(0o644))?;
            rustix::fs::unlinkat(&self.dir.fd, NAME, AtFlags::empty())?;
            // The page is never written, but counts against a quota at once.
            rustix::io::write(&file, &[1; 4096])
        };
        match allocate() {
            Err(e @ (Errno::NOSPC | Errno::DQUOT)) => Err(disk_error(e, "create a file in", &self.dir.path)),
            // The probe's own write finds any other fault.
            _ => Ok(()),
        }
    }

    fn space(&self) -> DiskResult<Option<DiskSpace>> {
        space_of(&self.dir.path)
    }

    fn file_system(&self) -> Option<u64> {
        self.progress().device
    }

    fn flush_progress(&self) -> u64 {
        self.progress().value()
    }

    fn privileged_bytes(&self) -> u64 {
        let stat = rustix::fs::statvfs(&self.dir.path);
        stat.map_or(0, |stat| stat.f_bfree.saturating_sub(stat.f_bavail).saturating_mul(stat.f_frsize))
    }

    fn elapsed_us(&self) -> u64 {
        self.opened.elapsed().as_micros() as u64
    }

    fn scheduled_us(&self) -> u64 {
        // The first two fields are the nanoseconds on a core and in its queue.
        let fields = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
        fields.split(' ').take(2).filter_map(|ns| ns.parse::<u64>().ok()).sum::<u64>() / 1_000
    }
}

impl RealFile {
    /// The absolute path at the time the file was opened.
    pub(crate) fn path(&self) -> &Path {
        &self.handle.path
    }

    /// The descriptor, reopened if necessary. It stays open while the result lives, so do not store it.
    ///
    /// # Errors
    /// The file cannot be reopened.
    pub(crate) fn descriptor(&self) -> DiskResult<Arc<File>> {
        self.handle.descriptor()
    }

    /// The `len` bytes at `position`, if all of them are available without waiting for the disk.
    pub(crate) fn read_all_cached(&self, position: u64, len: usize) -> Option<Vec<u8>> {
        let file = self.descriptor().ok()?;
        page_cache::read_all_cached(file.as_fd(), position, len)
    }

    fn write_all_at(&self, file: &File, parts: &[&[u8]], mut position: u64) -> DiskResult<()> {
        if let [head, batch] = parts {
            // Most appends are one batch, which needs no allocation.
            return self.write_slices(file, &mut [IoSlice::new(head), IoSlice::new(batch)], &mut position);
        }
        parts.chunks(IOV_MAX).try_for_each(|group| {
            let mut slices: Vec<IoSlice<'_>> = group.iter().map(|part| IoSlice::new(part)).collect();
            self.write_slices(file, &mut slices, &mut position)
        })
    }

    fn write_slices(&self, file: &File, mut rest: &mut [IoSlice<'_>], position: &mut u64) -> DiskResult<()> {
        // This drops leading empty slices, so that a write of nothing means a full disk.
        IoSlice::advance_slices(&mut rest, 0);
        while !rest.is_empty() {
            match retry_on_intr(|| rustix::io::pwritev(file, rest, *position)) {
                Ok(0) => return Err(disk_error(Errno::NOSPC, "write", self.path())),
                Ok(n) => {
                    *position += n as u64;
                    IoSlice::advance_slices(&mut rest, n);
                }
                Err(e) => return Err(disk_error(e, "write", self.path())),
            }
        }
        Ok(())
    }
}

impl DiskFile for RealFile {
    fn len(&self) -> DiskResult<u64> {
        let stat = rustix::fs::fstat(self.descriptor()?).map_err(|e| disk_error(e, "stat", self.path()))?;
        Ok(u64::try_from(stat.st_size).unwrap_or(0))
    }

    fn modified(&self) -> DiskResult<Option<Millis>> {
        let stat = rustix::fs::fstat(self.descriptor()?).map_err(|e| disk_error(e, "stat", self.path()))?;
        Ok(Some(stat.st_mtime.saturating_mul(1000).saturating_add((stat.st_mtime_nsec / 1_000_000) as i64)))
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> DiskResult<usize> {
        let file = self.descriptor()?;
        let mut done = 0;
        while done < buffer.len() {
            let at = position + done as u64;
            match retry_on_intr(|| rustix::io::pread(&*file, &mut buffer[done..], at)) {
                Ok(0) => break,
                Ok(n) => done += n,
                Err(e) => return Err(read_error(e, self.path())),
            }
        }
        Ok(done)
    }

    fn read_onto(&self, buffer: &mut Vec<u8>, position: u64, len: usize) -> DiskResult<usize> {
        let file = self.descriptor()?;
        uninitialized::read(file.as_fd(), buffer, position, len).map_err(|e| read_error(e, self.path()))
    }

    fn read_uncached(&self, buffer: &mut [u8], position: u64) -> DiskResult<usize> {
        let file = self.descriptor()?;
        let read = super::direct::read(file.as_fd(), buffer, position).map_err(|e| read_error(e, self.path()))?;
        read.map_or_else(|| self.read_at(buffer, position), Ok)
    }

    fn read_cached(&self, buffer: &mut [u8], position: u64) -> usize {
        self.descriptor().map_or(0, |file| page_cache::read_cached(file.as_fd(), buffer, position))
    }

    fn is_cached(&self, position: u64, len: u64) -> bool {
        self.descriptor().is_ok_and(|file| page_cache::is_cached(file.as_fd(), position, len))
    }

    fn prefetch(&self, position: u64, len: u64) {
        let Ok(file) = self.descriptor() else { return };
        page_cache::prefetch(file.as_fd(), position, len);
    }

    fn write_at(&self, parts: &[&[u8]], position: u64) -> DiskResult<()> {
        self.handle.modify(|file| self.write_all_at(file, parts, position))
    }

    fn write_uncached(&self, bytes: &[u8], position: u64) -> DiskResult<()> {
        if self.handle.write_direct(bytes, position)? { Ok(()) } else { self.write_at(&[bytes], position) }
    }

    fn set_len(&self, bytes: u64) -> DiskResult<()> {
        self.handle.modify(|file| rustix::fs::ftruncate(file, bytes).map_err(|e| disk_error(e, "cut", self.path())))
    }

    fn sync(&self) -> DiskResult<()> {
        self.handle.sync()
    }

    fn drop_cache(&self) {
        let Ok(file) = self.descriptor() else { return };
        // This is only advice. Pages that cannot be dropped are dirty and will still be written.
        let _ = rustix::fs::fadvise(&*file, 0, None, rustix::fs::Advice::DontNeed);
    }

    fn reserve(&self, bytes: u64) {
        // The kernel does not know the share, and would allocate up to the kill.
        if tmpfs::share_of(self.path()).is_some_and(|share| share.usable_bytes < bytes) {
            return;
        }
        let Ok(file) = self.descriptor() else { return };
        // If preallocation fails, a full disk affects this file like any other.
        let _ = rustix::fs::fallocate(&*file, rustix::fs::FallocateFlags::KEEP_SIZE, 0, bytes);
    }

    fn is_sparse(&self) -> bool {
        let stat = self.descriptor().ok().and_then(|file| rustix::fs::fstat(file).ok());
        stat.is_some_and(|stat| i128::from(stat.st_blocks) * 512 < i128::from(stat.st_size))
    }

    fn start_writeback(&self) {
        use std::os::fd::AsRawFd;
        let Some(file) = self.handle.if_open() else { return };
        // rustix has no sync_file_range.
        #[allow(unsafe_code, reason = "one system call on a file descriptor that this handle keeps open")]
        // SAFETY: the descriptor is open while `file` lives; the call touches no memory of ours.
        unsafe {
            // The following fdatasync reports any failure again.
            let _ = libc::sync_file_range(file.as_raw_fd(), 0, 0, libc::SYNC_FILE_RANGE_WRITE);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn syncfs_is_trusted_on_known_file_systems_of_recent_kernels() {
        let ext4 = 0xef53;
        let fuse = 0x6573_5546;
        let nfs = 0x6969;
        let overlay = 0x794c_7630;
        assert!(["5.17.0", "5.19-rc1", "6.1.0-13-amd64"].iter().all(|release| is_syncfs_reliable(ext4, release)));
        assert!(!["5.15.0-91-generic", "4.18.0-553.el8_10", "", "x"].iter().any(|r| is_syncfs_reliable(ext4, r)));
        assert!(![fuse, nfs, overlay].iter().any(|magic| is_syncfs_reliable(*magic, "6.1.0")));
    }

    #[test]
    fn a_failed_sync_fails_every_later_one() {
        let dir = tempfile::tempdir().unwrap();
        let disk = RealDisk::open_root(dir.path()).unwrap();
        let file = disk.create("a").unwrap();
        // The kernel refuses to sync a pipe.
        rustix::fs::mkfifoat(&disk.dir.fd, "pipe", Mode::RWXU).unwrap();
        let failure = disk.open("pipe").unwrap().sync().unwrap_err();
        assert_eq!((file.sync(), disk.sync_dir("")), (Err(failure.clone()), Err(failure)));
        assert!(!disk.try_sync_file_system());
    }

    #[test]
    fn a_sync_learns_the_error_of_a_concurrent_one() {
        let guard = kq_log::SyncGuard::default();
        let inside = std::sync::Barrier::new(2);
        let slow_failure = || {
            inside.wait();
            std::thread::sleep(std::time::Duration::from_millis(50));
            Err(disk_error(Errno::NOSPC, "sync", Path::new("0.log")))
        };
        std::thread::scope(|scope| {
            scope.spawn(|| guard.run("0.log", slow_failure));
            inside.wait();
            assert_eq!(guard.run("0.log", || Ok(())).unwrap_err().kind, DiskErrorKind::Io);
        });
    }

    #[test]
    fn an_uncached_write_works_with_any_alignment_and_beside_ordinary_io() {
        let dir = tempfile::tempdir().unwrap();
        let file = RealDisk::open_root(dir.path()).unwrap().create("a").unwrap();
        let memory: Vec<u8> = (0..3 * 4096_u32).map(|i| (i % 251) as u8).collect();
        let aligned = memory.as_ptr().addr().wrapping_neg() % 4096;
        for (start, length, position) in [(aligned, 4096, 4096), (aligned + 1, 4096, 0), (aligned, 100, 7)] {
            file.write_at(&[&[9; 8191]], 1).unwrap();
            let bytes = &memory[start..start + length];
            file.write_uncached(bytes, position).unwrap();
            let mut read = vec![0; length];
            assert_eq!(file.read_at(&mut read, position), Ok(length));
            assert_eq!(read, bytes);
        }
    }

    #[test]
    fn files_follow_the_contract_of_the_trait() {
        let dir = tempfile::tempdir().unwrap();
        let disk = RealDisk::open_root(dir.path()).unwrap();
        disk.create_dir("t-0").unwrap();
        disk.create_dir("t-0").unwrap();
        let file = disk.create("t-0/a").unwrap();
        let parts: Vec<Vec<u8>> = (0..3000u32).map(|i| i.to_be_bytes().to_vec()).collect();
        file.write_at(&parts.iter().map(Vec::as_slice).collect::<Vec<_>>(), 5).unwrap();
        assert_eq!(file.len(), Ok(12_005));
        let mut last = [0; 8];
        assert_eq!(file.read_at(&mut last, 12_001), Ok(4));
        assert_eq!(last[..4], 2999u32.to_be_bytes());
        assert!((file.modified().unwrap().unwrap() - crate::runtime::clock::wall_us() / 1000).abs() < 600_000);
        file.start_writeback();
        file.sync().unwrap();
        disk.rename("t-0/a", "t-0/b").unwrap();
        disk.sync_dir("t-0").unwrap();
        disk.sync_dir("").unwrap();
        assert_eq!(disk.list("t-0").unwrap(), ["b"]);
        let missing = disk.open("t-0/a").unwrap_err();
        assert_eq!(missing.kind, DiskErrorKind::NotFound);
        assert!(missing.what.contains(&format!("{}/t-0/a", dir.path().display())), "{missing}");
        assert!(disk.is_dir("t-0") && !disk.is_dir("t-0/b"));
        assert!(disk.space().unwrap().is_some_and(|space| space.usable_bytes <= space.total_bytes));
        disk.remove_dir("t-0").unwrap();
        assert_eq!(disk.list("").unwrap(), [""; 0]);
        assert_eq!(file.read_at(&mut last, 5), Ok(8));
    }
}
