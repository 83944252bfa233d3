//! The socket options that rustix lacks.
#![allow(unsafe_code, reason = "rustix has no TCP_NOTSENT_LOWAT, TCP_INFO or SO_BUF_LOCK")]

use libc::{c_int, socklen_t};
use rustix::fd::{AsRawFd, OwnedFd};

/// The positions of two fields in `struct tcp_info`, in words of 32 bits. Not every libc declares them.
const NOTSENT_BYTES_WORD: usize = 36;
const MIN_RTT_WORD: usize = 37;

/// A part of `TCP_INFO`. A field that the kernel does not supply is 0.
pub(super) struct TcpInfo {
    pub unsent_bytes: usize,
    pub rtt_us_min: u32,
}

impl TcpInfo {
    pub(super) fn of(socket: &OwnedFd) -> TcpInfo {
        let mut words = [0u32; MIN_RTT_WORD + 1];
        let mut length = size_of_val(&words) as socklen_t;
        let buffer = words.as_mut_ptr().cast();
        // SAFETY: the socket is open, and the call writes at most `length` bytes to `words`.
        unsafe { libc::getsockopt(socket.as_raw_fd(), libc::IPPROTO_TCP, libc::TCP_INFO, buffer, &raw mut length) };
        // Until its first sample, the kernel reports the largest value.
        let rtt_us_min = if words[MIN_RTT_WORD] == u32::MAX { 0 } else { words[MIN_RTT_WORD] };
        TcpInfo { unsent_bytes: words[NOTSENT_BYTES_WORD] as usize, rtt_us_min }
    }
}

/// Sets an option that takes an integer, and returns whether the kernel has accepted it.
pub(super) fn set(socket: &OwnedFd, level: c_int, name: c_int, value: c_int) -> bool {
    let buffer = std::ptr::from_ref(&value).cast();
    // SAFETY: the socket is open, and the call reads only the bytes of `value`.
    unsafe { libc::setsockopt(socket.as_raw_fd(), level, name, buffer, size_of::<c_int>() as socklen_t) == 0 }
}
