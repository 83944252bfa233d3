//! A rate limit for log messages that a client can cause, so that they cannot push other messages out of `server.log`.

use kq::event::Level;
use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The target of audit entries, which are logged whatever the level is.
pub const AUDIT: &str = "kqd::audit";
/// The target of other messages. A program that embeds kqd may filter by it.
const TARGET: &str = "kqd::logging";
/// A message is logged once per interval.
const INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of different messages per interval.
const MESSAGES_MAX: usize = 20;

static SUPPRESSED: AtomicU64 = AtomicU64::new(0);

/// The limit for one kind of message. Each kind has its own, so that a client cannot hide one by causing another.
#[derive(Default)]
pub struct LogLimit(Mutex<RecentMessages>);

#[derive(Default)]
struct RecentMessages {
    /// The times and hashes of the messages that were logged in the last interval, oldest first.
    logged: VecDeque<(Instant, u64)>,
    /// Messages suppressed since the last one that was logged.
    suppressed: u64,
}

/// Logs a message whose level is known only at run time, such as an event of the core.
pub fn emit(level: Level, message: &str) {
    let is_audit = message.starts_with("audit: ");
    match level {
        Level::Debug | Level::Info if is_audit => tracing::info!(target: AUDIT, "{message}"),
        Level::Warn if is_audit => tracing::warn!(target: AUDIT, "{message}"),
        Level::Debug => tracing::debug!(target: TARGET, "{message}"),
        Level::Info => tracing::info!(target: TARGET, "{message}"),
        Level::Warn => tracing::warn!(target: TARGET, "{message}"),
        Level::Error => tracing::error!(target: TARGET, "{message}"),
    }
}

/// The number of messages that a [`LogLimit`] has lowered to DEBUG.
pub fn suppressed_messages() -> u64 {
    SUPPRESSED.load(Ordering::Relaxed)
}

impl LogLimit {
    pub const fn new() -> LogLimit {
        LogLimit(Mutex::new(RecentMessages { logged: VecDeque::new(), suppressed: 0 }))
    }

    /// Logs a message at `level`, or at DEBUG if it is a repeat or exceeds the limit.
    pub fn log(&self, level: Level, message: &str) {
        match self.admit(Instant::now(), message) {
            Some(0) => emit(level, message),
            Some(count) => emit(level, &format!("{message} ({count} similar messages were suppressed)")),
            None => {
                SUPPRESSED.fetch_add(1, Ordering::Relaxed);
                emit(Level::Debug, message);
            }
        }
    }

    /// Returns the number of messages suppressed before this one, or `None` if this one is suppressed too.
    fn admit(&self, now: Instant, message: &str) -> Option<u64> {
        let mut hasher = DefaultHasher::new();
        message.hash(&mut hasher);
        let hash = hasher.finish();
        let mut recent = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        recent.logged.retain(|(at, _)| now.duration_since(*at) < INTERVAL);
        if recent.logged.len() >= MESSAGES_MAX || recent.logged.iter().any(|(_, logged)| *logged == hash) {
            recent.suppressed += 1;
            return None;
        }
        recent.logged.push_back((now, hash));
        Some(std::mem::take(&mut recent.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeats_and_excess_messages_are_counted() {
        let limit = LogLimit::new();
        let start = Instant::now();
        assert_eq!(["a", "a", "a", "b"].map(|message| limit.admit(start, message)), [Some(0), None, None, Some(2)]);
        let admitted = (0..100).filter_map(|n| limit.admit(start, &n.to_string())).count();
        assert_eq!(admitted, MESSAGES_MAX - 2);
        assert_eq!(limit.admit(start + INTERVAL, "a"), Some(100 - admitted as u64));
    }
}
