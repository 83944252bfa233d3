//! The file descriptors that connections leave to the logs.

use rustix::fd::AsRawFd;
use rustix::process::{Resource, getrlimit};

/// The file descriptor limit divided by this number is reserved for logs.
const LOG_FD_RESERVE_DIVISOR: u64 = 8;
/// Maximum number of file descriptors reserved for logs.
const LOG_FD_RESERVE_MAX: u64 = 4_096;

/// The number of descriptors reserved for logs.
pub(crate) fn reserved_for_logs() -> u64 {
    getrlimit(Resource::Nofile).current.map_or(LOG_FD_RESERVE_MAX, log_reserve)
}

/// Whether the socket got one of the descriptors reserved for logs. The kernel assigns the lowest free number.
pub(crate) fn is_reserved_for_logs(client: &impl AsRawFd) -> bool {
    let Some(limit) = getrlimit(Resource::Nofile).current else { return false };
    u64::try_from(client.as_raw_fd()).is_ok_and(|number| number >= limit - log_reserve(limit))
}

fn log_reserve(limit: u64) -> u64 {
    (limit / LOG_FD_RESERVE_DIVISOR).min(LOG_FD_RESERVE_MAX)
}
