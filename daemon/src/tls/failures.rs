//! Logs and counts the TLS failures of incoming and outgoing connections.

use crate::logging::LogLimit;
use kq::event::Level;
use std::sync::atomic::{AtomicU64, Ordering};

/// Anyone who reaches the port can cause a failure.
static FAILURES: LogLimit = LogLimit::new();
static FAILED_HANDSHAKES: AtomicU64 = AtomicU64::new(0);

/// Number of handshakes in this process that ended with an error.
pub(crate) fn failed_handshakes() -> u64 {
    FAILED_HANDSHAKES.load(Ordering::Relaxed)
}

pub(super) fn count_failed_handshake() {
    FAILED_HANDSHAKES.fetch_add(1, Ordering::Relaxed);
}

pub(super) fn log_failure(level: Level, message: &str) {
    FAILURES.log(level, message);
}
