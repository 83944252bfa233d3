//! Reads that append to a `Vec` without zeroing its memory first, which would be another pass over every byte.

#![allow(unsafe_code, reason = "rustix reads either into initialized memory or into all of a Vec's spare capacity")]

use rustix::fd::{AsRawFd, BorrowedFd};
use rustix::io::{Errno, retry_on_intr};

/// Appends up to `len` bytes from `position` with one system call, and returns their number.
pub(crate) fn read(fd: BorrowedFd<'_>, buffer: &mut Vec<u8>, position: u64, len: usize) -> Result<usize, Errno> {
    buffer.reserve(len);
    let spare = &mut buffer.spare_capacity_mut()[..len];
    let read = retry_on_intr(|| rustix::io::pread(fd, &mut *spare, position).map(|(filled, _)| filled.len()))?;
    // SAFETY: the kernel has written this many bytes at the start of the spare capacity.
    unsafe { buffer.set_len(buffer.len() + read) };
    Ok(read)
}

/// Appends up to `len` bytes from a socket, and returns their number.
pub(crate) fn receive(socket: BorrowedFd<'_>, buffer: &mut Vec<u8>, len: usize) -> Result<usize, Errno> {
    buffer.reserve(len);
    let spare = &mut buffer.spare_capacity_mut()[..len];
    let read = retry_on_intr(|| rustix::io::read(socket, &mut *spare).map(|(filled, _)| filled.len()))?;
    // SAFETY: the kernel has written this many bytes at the start of the spare capacity.
    unsafe { buffer.set_len(buffer.len() + read) };
    Ok(read)
}

/// Like [`read`], with `RWF_NOWAIT`.
pub(crate) fn read_without_waiting(
    fd: BorrowedFd<'_>,
    buffer: &mut Vec<u8>,
    position: u64,
    len: usize,
) -> Result<usize, Errno> {
    buffer.reserve(len);
    let target = libc::iovec { iov_base: buffer.spare_capacity_mut().as_mut_ptr().cast(), iov_len: len };
    let fd: libc::c_long = fd.as_raw_fd().into();
    let flags: libc::c_long = libc::RWF_NOWAIT.into();
    // SAFETY: the target is `len` bytes of spare capacity. glibc 2.17 has no wrapper. The position is passed in two
    // halves, of which a 64-bit kernel needs only the first.
    let result = unsafe { libc::syscall(libc::SYS_preadv2, fd, &raw const target, 1_usize, position, 0_usize, flags) };
    let Ok(read) = usize::try_from(result) else {
        return Err(Errno::from_io_error(&std::io::Error::last_os_error()).unwrap_or(Errno::IO));
    };
    // SAFETY: the kernel has written this many bytes at the start of the spare capacity.
    unsafe { buffer.set_len(buffer.len() + read) };
    Ok(read)
}
