//! Keeps a command on many hosts within this process's limit on open files.
//!
//! A run needs two ssh sessions for each host: one for its lock, and one for its agent. If the hard limit is too low for
//! that, agents disconnect after each request, and the hosts are handled in batches.

use kq_cli_base::failure::Failure;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Three pipes and the control connection.
const FILES_PER_SESSION: u64 = 4;
/// The files that are open for other purposes, or only while a session starts.
const FILES_RESERVED: u64 = 128;
/// A batch must hold a majority of the controllers, because none of them is ready without it.
const BATCH_MIN: usize = 8;

/// The number of hosts that can be handled at once.
static BATCH_MAX: AtomicUsize = AtomicUsize::new(usize::MAX);

/// Raises the soft limit to the hard one. Child processes inherit it.
pub fn raise_limit() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
}

/// Prepares this process for a command that may contact the given number of hosts.
pub(crate) fn reserve(hosts: usize) {
    let batch = || batch_for(hosts, getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX));
    if batch().is_some() {
        raise_limit();
    }
    BATCH_MAX.fetch_min(batch().unwrap_or(usize::MAX), Ordering::Relaxed);
}

/// The number of hosts that can be handled at once, unless all of them can.
pub fn batch_max() -> Option<usize> {
    Some(BATCH_MAX.load(Ordering::Relaxed)).filter(|hosts| *hosts < usize::MAX)
}

fn batch_for(hosts: usize, files_max: u64) -> Option<usize> {
    let sessions = usize::try_from(files_max.saturating_sub(FILES_RESERVED) / FILES_PER_SESSION).unwrap_or(usize::MAX);
    // A session that is starting has both ends of its pipes open.
    (hosts.saturating_mul(3) > sessions).then(|| (sessions.saturating_sub(hosts) / 2).max(BATCH_MIN))
}

/// The failure of this machine, if `error` says that the limit is reached.
pub(super) fn exhaustion(error: &io::Error) -> Option<Failure> {
    (error.raw_os_error() == Some(rustix::io::Errno::MFILE.raw_os_error())).then(|| {
        let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        Failure::new("OPEN_FILES", format!("kq has reached its limit of {limit} open files on this machine"))
            .hint("raise the hard limit, which `ulimit -Hn` shows, or select fewer hosts with -N")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_low_limit_needs_batches() {
        assert_eq!(batch_for(60, 1024), None);
        assert_eq!(batch_for(130, 1024), Some(47));
        assert_eq!(batch_for(130, 4096), None);
        assert_eq!(batch_for(1_000, 1024), Some(BATCH_MIN));
    }
}
