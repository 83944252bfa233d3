//! I/O with `O_DIRECT`. A read shows what the disk holds and neither fills nor empties the page cache. A write saves a copy.

use rustix::fd::{AsRawFd, BorrowedFd};
use rustix::fs::{Mode, OFlags, fcntl_setfl};
use rustix::io::{Errno, retry_on_intr};
use std::io::IoSlice;

/// The alignment of positions, lengths and buffers that all common devices accept.
const BLOCK_BYTES: usize = 4096;

/// Fills `buffer` from `position`, up to the end of the file. Returns `None` if direct I/O is unavailable.
pub(super) fn read(fd: BorrowedFd<'_>, buffer: &mut [u8], position: u64) -> Result<Option<usize>, Errno> {
    // The flag would affect every user of the descriptor, and the file may have been renamed.
    let path = format!("/proc/self/fd/{}", fd.as_raw_fd());
    let flags = OFlags::RDONLY | OFlags::DIRECT | OFlags::CLOEXEC;
    let Ok(file) = rustix::fs::open(path.as_str(), flags, Mode::empty()) else { return Ok(None) };
    let skipped = (position % BLOCK_BYTES as u64) as usize;
    let len = (skipped + buffer.len()).next_multiple_of(BLOCK_BYTES);
    let mut memory = vec![0u8; len + BLOCK_BYTES];
    let start = memory.as_ptr().addr().wrapping_neg() % BLOCK_BYTES;
    match retry_on_intr(|| rustix::io::pread(&file, &mut memory[start..start + len], position - skipped as u64)) {
        Ok(read) if read >= skipped + buffer.len() => {
            buffer.copy_from_slice(&memory[start + skipped..][..buffer.len()]);
            Ok(Some(buffer.len()))
        }
        // An ordinary read distinguishes a short file from a short read, and needs no alignment or pinned memory.
        Err(errno) if !is_refusal(errno) => Err(errno),
        _ => Ok(None),
    }
}

/// Switches direct I/O on or off for every user of a descriptor.
pub(super) fn set(fd: BorrowedFd<'_>, is_direct: bool) -> Result<(), Errno> {
    fcntl_setfl(fd, if is_direct { OFlags::DIRECT } else { OFlags::empty() })
}

/// Writes to a descriptor with direct I/O. Returns false if an ordinary write has to do it.
pub(super) fn write(fd: BorrowedFd<'_>, bytes: &[u8], position: u64) -> Result<bool, Errno> {
    let written = retry_on_intr(|| rustix::io::pwritev(fd, &[IoSlice::new(bytes)], position));
    match written {
        Err(errno) if !is_refusal(errno) => Err(errno),
        written => Ok(written == Ok(bytes.len())),
    }
}

/// Whether an error concerns direct I/O, and not the disk.
fn is_refusal(errno: Errno) -> bool {
    [Errno::INVAL, Errno::OPNOTSUPP, Errno::NOMEM, Errno::AGAIN, Errno::FAULT].contains(&errno)
}
