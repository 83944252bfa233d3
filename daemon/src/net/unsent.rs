//! Limits unsent responses: the memory of all connections, and what the kernel holds for one.

use super::socket_options;
use crate::runtime::memory;
use kq_base::limits::Pool;
use rustix::fd::OwnedFd;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// Fewer bytes of a connection are not counted, so that small responses touch no shared memory.
const COUNTED_BYTES_MIN: usize = 16 * 1024;
/// What the kernel may hold unsent, once that is limited. A link of 1 Gbit/s takes a millisecond for it.
pub(super) const KERNEL_QUEUE_BYTES: libc::c_int = 128 << 10;

static TOTAL_BYTES: AtomicUsize = AtomicUsize::new(0);

/// One connection's part of the total.
#[derive(Debug, Default)]
pub(crate) struct UnsentBytes(usize);

impl UnsentBytes {
    pub(crate) fn total() -> usize {
        TOTAL_BYTES.load(Relaxed)
    }

    /// Whether no more records may be copied into responses.
    pub(crate) fn are_too_many() -> bool {
        UnsentBytes::total() >= memory::limit().of(Pool::UnsentResponses)
    }

    pub(crate) fn set(&mut self, bytes: usize) {
        let bytes = if bytes < COUNTED_BYTES_MIN { 0 } else { bytes };
        if bytes != self.0 {
            TOTAL_BYTES.fetch_add(bytes.wrapping_sub(std::mem::replace(&mut self.0, bytes)), Relaxed);
        }
    }
}

impl Drop for UnsentBytes {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// Keeps the kernel from taking megabytes that the link cannot carry yet, so that an empty send queue means that they have left.
pub(crate) fn limit_kernel_queue(socket: &OwnedFd) {
    // A failure only leaves the queue long.
    socket_options::set(socket, libc::IPPROTO_TCP, libc::TCP_NOTSENT_LOWAT, KERNEL_QUEUE_BYTES);
}
