//! `Disk`: the file system interface of the log. The daemon implements it with real files, and the simulator with
//! memory that loses unsynced writes.

use kq_base::collections::resize_with_zeros;
use kq_base::types::{DiskSpace, Millis};
use std::fmt;

/// The category of a disk error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskErrorKind {
    /// No such file or directory.
    NotFound,
    /// The file or directory already exists.
    Exists,
    /// The disk is full or the quota is exhausted.
    Full,
    /// The requested data is corrupt. Other data remains readable.
    Damaged,
    /// Any other error. The log directory must be taken offline.
    Io,
}

/// A failed disk operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskError {
    pub kind: DiskErrorKind,
    /// The error message, with the operation and the path.
    pub what: String,
}

impl DiskError {
    /// Makes a sync error fatal. Whatever the cause, data may be lost, and a later sync will not report it again.
    pub fn unsynced(self) -> DiskError {
        DiskError { kind: DiskErrorKind::Io, ..self }
    }
}

impl fmt::Display for DiskError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.what)
    }
}

impl std::error::Error for DiskError {}

/// The result of a disk operation.
pub type DiskResult<T> = Result<T, DiskError>;

/// One log directory. Paths are relative to it and separated by `/`.
///
/// A create, rename or removal survives a power failure only after [`Disk::sync_dir`] on the parent directory.
pub trait Disk: Clone + Send + 'static {
    /// An open file. Clones refer to the same file, which remains readable after it is unlinked.
    type File: DiskFile;

    /// Creates a directory whose parent exists. Succeeds if it already exists.
    fn create_dir(&self, path: &str) -> DiskResult<()>;
    /// Lists the files and subdirectories of a directory, sorted by name.
    fn list(&self, path: &str) -> DiskResult<Vec<String>>;
    /// Opens an existing file.
    fn open(&self, path: &str) -> DiskResult<Self::File>;
    /// Creates an empty file, truncating any existing one.
    fn create(&self, path: &str) -> DiskResult<Self::File>;
    /// Renames a file or directory, replacing any file with the new name.
    fn rename(&self, from: &str, to: &str) -> DiskResult<()>;
    /// Removes a file.
    fn remove(&self, path: &str) -> DiskResult<()>;
    /// Removes a directory recursively.
    fn remove_dir(&self, path: &str) -> DiskResult<()>;
    /// Makes a directory's entries durable.
    fn sync_dir(&self, path: &str) -> DiskResult<()>;

    fn is_dir(&self, path: &str) -> bool {
        self.list(path).is_ok()
    }

    /// Syncs the whole file system, and returns whether that put everything on disk. `false` says nothing about this
    /// directory, because `syncfs` also reports other programs' write errors: sync each file then.
    fn try_sync_file_system(&self) -> bool {
        false
    }

    /// Gives a file a second name, which takes no space. Returns false if the file system cannot.
    fn try_link(&self, _from: &str, _to: &str) -> bool {
        false
    }

    /// Tests that a file can be created and filled. Free bytes do not show a lack of inodes or an exhausted quota.
    fn check_allocation(&self) -> DiskResult<()> {
        Ok(())
    }

    /// The size of the file system, if the disk knows it.
    fn space(&self) -> DiskResult<Option<DiskSpace>> {
        Ok(None)
    }

    /// A number that is equal for the directories on one file system, if the disk knows it.
    fn file_system(&self) -> Option<u64> {
        None
    }

    /// A number that changes while a round of group commit advances. Does not block.
    fn flush_progress(&self) -> u64 {
        0
    }

    /// The free space that only privileged users may use. `df` counts it neither as used nor as available.
    fn privileged_bytes(&self) -> u64 {
        0
    }

    /// A monotonic microsecond counter for timing syncs. It is constant on a disk whose operations take no time.
    fn elapsed_us(&self) -> u64 {
        0
    }

    /// The microseconds for which the calling thread has run or has waited for a core. It takes system calls.
    fn scheduled_us(&self) -> u64 {
        0
    }
}

/// An open file.
pub trait DiskFile: Clone + Send + 'static {
    /// Length in bytes.
    fn len(&self) -> DiskResult<u64>;
    /// Whether the file is empty.
    fn is_empty(&self) -> DiskResult<bool> {
        Ok(self.len()? == 0)
    }
    /// The modification time, if the disk records one.
    fn modified(&self) -> DiskResult<Option<Millis>> {
        Ok(None)
    }
    /// Fills `buffer` from `position`. Returns the number of bytes read, which is short only at the end of the file.
    fn read_at(&self, buffer: &mut [u8], position: u64) -> DiskResult<usize>;
    /// Appends up to `len` bytes from `position` to `buffer`, and returns their number. An error appends nothing.
    fn read_onto(&self, buffer: &mut Vec<u8>, position: u64, len: usize) -> DiskResult<usize> {
        let start = buffer.len();
        resize_with_zeros(buffer, start + len);
        let read = self.read_at(&mut buffer[start..], position);
        buffer.truncate(start + read.as_ref().map_or(0, |read| *read));
        read
    }
    /// Like `read_at`, but reads only bytes that are available without blocking. Returns 0 on error.
    fn read_cached(&self, buffer: &mut [u8], position: u64) -> usize {
        self.read_at(buffer, position).unwrap_or(0)
    }
    /// Like `read_at`, but from the device if possible, because the page cache hides damage.
    fn read_uncached(&self, buffer: &mut [u8], position: u64) -> DiskResult<usize> {
        self.read_at(buffer, position)
    }
    /// Whether `len` bytes from `position` can be read without waiting for the disk. Starts no I/O.
    fn is_cached(&self, _position: u64, _len: u64) -> bool {
        true
    }
    /// Loads `len` bytes from `position` into the page cache, and waits for them. Errors are left to the next read.
    fn prefetch(&self, _position: u64, _len: u64) {}
    /// Writes all parts consecutively at `position`, or fails.
    fn write_at(&self, parts: &[&[u8]], position: u64) -> DiskResult<()>;
    /// Like `write_at`, but past the page cache if the address, the length and the position are multiples of 4 KiB. A sync is
    /// still needed. No other thread may use the file meanwhile.
    fn write_uncached(&self, bytes: &[u8], position: u64) -> DiskResult<()> {
        self.write_at(&[bytes], position)
    }
    /// Truncates or extends the file.
    fn set_len(&self, bytes: u64) -> DiskResult<()>;
    /// Makes the contents and length durable.
    fn sync(&self) -> DiskResult<()>;

    /// Hint: start writing dirty pages, so that a following sync has less to do.
    fn start_writeback(&self) {}

    /// Hint: drop the clean pages from the page cache, so that the next read comes from the disk.
    fn drop_cache(&self) {}

    /// Hint: allocate space for the first `bytes` bytes without changing the length.
    fn reserve(&self, _bytes: u64) {}

    /// Whether the file takes less space than its length.
    fn is_sparse(&self) -> bool {
        false
    }
}

/// The unit in which a bad sector makes a file unreadable.
const PAGE_BYTES: u64 = 4096;

/// Like [`DiskFile::read_at`], but unreadable pages come back as zeros. They then fail the checks of any other damage, so
/// a bad sector costs only the batches that it holds.
#[inline]
pub fn read_or_zeros<F: DiskFile>(file: &F, buffer: &mut [u8], position: u64) -> DiskResult<usize> {
    read_around_damage(file, buffer, position, F::read_at)
}

#[inline]
pub(super) fn read_around_damage<F: DiskFile>(
    file: &F,
    buffer: &mut [u8],
    position: u64,
    read: impl Fn(&F, &mut [u8], u64) -> DiskResult<usize>,
) -> DiskResult<usize> {
    match read(file, buffer, position) {
        Err(error) if error.kind == DiskErrorKind::Damaged => {}
        result => return result,
    }
    let mut at = position;
    let end = file.len()?.clamp(position, position + buffer.len() as u64);
    while at < end {
        let next = end.min((at + 1).next_multiple_of(PAGE_BYTES));
        let page = &mut buffer[(at - position) as usize..(next - position) as usize];
        match read(file, page, at) {
            Err(error) if error.kind == DiskErrorKind::Damaged => page.fill(0),
            result => _ = result?,
        }
        at = next;
    }
    Ok((end - position) as usize)
}
