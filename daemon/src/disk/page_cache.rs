//! Probes and fills the page cache without starting the kernel's readahead.
//!
//! A read cannot serve as the probe, not even with `RWF_NOWAIT`: a miss starts readahead in the calling thread, and
//! each hit on those pages starts more.

use crate::runtime::uninitialized;
use rustix::fd::{AsRawFd, BorrowedFd};
use rustix::fs::Advice;
use rustix::io::{Errno, ReadWriteFlags};
use std::io::IoSliceMut;
use std::num::NonZeroU64;
use std::ops::Range;

/// The number of `cachestat` (Linux 6.5), which libc does not define for every architecture.
const SYS_CACHESTAT: libc::c_long = 451;
/// The kernel shortens `POSIX_FADV_WILLNEED` to the device's readahead or request size. This is the usual minimum.
const CHUNK_BYTES: u64 = 128 << 10;

/// Whether all of `len` bytes from `position` are in the page cache.
pub(super) fn is_cached(fd: BorrowedFd<'_>, position: u64, len: u64) -> bool {
    if len == 0 {
        return true;
    }
    let page_bytes = rustix::param::page_size() as u64;
    let pages = position / page_bytes..(position + len).div_ceil(page_bytes);
    if cached_pages(fd, position, len) == Some(pages.end - pages.start) {
        // `cachestat` also counts pages that another thread is still loading. The last one arrives last.
        return len <= CHUNK_BYTES || are_resident(fd, pages.end - 1..pages.end, page_bytes);
    }
    // `cachestat` may be missing or forbidden, and it finds no pages on overlayfs.
    are_resident(fd, pages, page_bytes)
}

/// Reads the bytes at `position` that are available without waiting for the disk, and returns their number.
pub(super) fn read_cached(fd: BorrowedFd<'_>, buffer: &mut [u8], position: u64) -> usize {
    let read = rustix::io::preadv2(fd, &mut [IoSliceMut::new(buffer)], position, ReadWriteFlags::NOWAIT);
    match read {
        Ok(bytes) => bytes,
        // tmpfs and overlayfs reject the flag, and old kernels lack the system call.
        Err(Errno::OPNOTSUPP | Errno::NOSYS) if is_cached(fd, position, buffer.len() as u64) => {
            rustix::io::pread(fd, buffer, position).unwrap_or(0)
        }
        Err(_) => 0,
    }
}

/// Like [`read_cached`], into a new buffer. Returns `None` unless all `len` bytes are available.
pub(super) fn read_all_cached(fd: BorrowedFd<'_>, position: u64, len: usize) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(len);
    let read = match uninitialized::read_without_waiting(fd, &mut bytes, position, len) {
        Err(Errno::OPNOTSUPP | Errno::NOSYS) if is_cached(fd, position, len as u64) => {
            uninitialized::read(fd, &mut bytes, position, len)
        }
        read => read,
    };
    if read == Ok(len) { Some(bytes) } else { None }
}

/// Loads `len` bytes from `position` into the page cache and waits for them. Errors are left to the read that follows.
pub(super) fn prefetch(fd: BorrowedFd<'_>, position: u64, len: u64) {
    let end = position + len;
    let chunks = (position..end).step_by(CHUNK_BYTES as usize).map(|at| (at, CHUNK_BYTES.min(end - at)));
    for (at, bytes) in chunks.clone() {
        // Unlike a read, this leaves no readahead mark on a page, which would make the event loop load the next ones.
        let _ = rustix::fs::fadvise(fd, at, NonZeroU64::new(bytes), Advice::WillNeed);
    }
    for (at, bytes) in chunks {
        let _ = rustix::io::pread(fd, &mut [0u8; 1][..], at + bytes - 1);
        if !is_cached(fd, at, bytes) {
            // The kernel may ignore the advice.
            let _ = rustix::io::pread(fd, &mut vec![0u8; bytes as usize][..], at);
            if !is_cached(fd, at, bytes) {
                // The read failed, or the file system bypasses the page cache, as ZFS does.
                return;
            }
        }
    }
}

/// The number of pages of a non-empty byte range that `cachestat` finds.
#[allow(unsafe_code, reason = "rustix has no cachestat")]
fn cached_pages(fd: BorrowedFd<'_>, position: u64, len: u64) -> Option<u64> {
    let range = [position, len];
    let mut counts = [0u64; 5];
    let fd: libc::c_long = fd.as_raw_fd().into();
    let flags: libc::c_long = 0;
    // SAFETY: the arrays have the layouts of `struct cachestat_range` and `struct cachestat`, and outlive the call.
    let result = unsafe { libc::syscall(SYS_CACHESTAT, fd, range.as_ptr(), counts.as_mut_ptr(), flags) };
    (result == 0).then_some(counts[0])
}

/// Whether `mincore` finds all of these pages. It works on every kernel, but is slower than `cachestat`.
#[allow(unsafe_code, reason = "rustix has no mincore")]
fn are_resident(fd: BorrowedFd<'_>, pages: Range<u64>, page_bytes: u64) -> bool {
    let mut states = vec![0u8; (pages.end - pages.start) as usize];
    let len = states.len() * page_bytes as usize;
    let offset = (pages.start * page_bytes) as libc::off_t;
    // SAFETY: the mapping is new, is never accessed, and is removed here. `states` has a byte for each of its pages.
    let result = unsafe {
        let map = libc::mmap(std::ptr::null_mut(), len, libc::PROT_NONE, libc::MAP_SHARED, fd.as_raw_fd(), offset);
        if map == libc::MAP_FAILED {
            return false;
        }
        let result = libc::mincore(map, len, states.as_mut_ptr());
        libc::munmap(map, len);
        result
    };
    result == 0 && states.iter().all(|state| state & 1 == 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::fd::AsFd;
    use rustix::fs::MemfdFlags;
    use std::os::unix::fs::FileExt;

    /// A memfd is a tmpfs file, and its holes are missing pages.
    #[test]
    fn tmpfs_is_cached_and_a_missing_page_is_noticed() {
        const MIB: u64 = 1 << 20;
        let file = std::fs::File::from(rustix::fs::memfd_create("segment", MemfdFlags::CLOEXEC).unwrap());
        for position in [0, 8 * MIB] {
            file.write_all_at(&vec![7; MIB as usize], position).unwrap();
        }
        assert!(is_cached(file.as_fd(), 5, MIB - 5) && is_cached(file.as_fd(), 8 * MIB, 1));
        assert!(!is_cached(file.as_fd(), 0, 9 * MIB), "only the first and the last pages exist");
        let mut bytes = [0; 3];
        assert_eq!((read_cached(file.as_fd(), &mut bytes, 4095), bytes), (3, [7; 3]));
    }
}
