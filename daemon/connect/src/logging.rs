//! A rate limit for log messages that a client can cause, so that they cannot push other messages out of `server.log`.

use kq_base::event::Level;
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
/// Maximum number of different messages per interval for one cause, and for all causes.
const MESSAGES_MAX: usize = 20;
const TOTAL_MESSAGES_MAX: usize = 60;
/// The first message of a cause is logged beyond that total, up to this one.
const TOTAL_WITH_NEW_CAUSES_MAX: usize = 120;

static SUPPRESSED: AtomicU64 = AtomicU64::new(0);

/// The limit for one kind of message. Each kind has its own, so that a client cannot hide one by causing another.
///
/// Each cause has its own limit too. A cause is the text after the first colon, without the numbers.
#[derive(Default)]
pub struct LogLimit(Mutex<RecentMessages>);

#[derive(Default)]
struct RecentMessages {
    /// The messages that were logged in the last interval, oldest first.
    logged: VecDeque<Logged>,
    /// Messages suppressed since the last one that was logged.
    suppressed: u64,
}

/// The hashes of a message and of its cause.
struct Logged {
    at: Instant,
    message: u64,
    cause: u64,
}

impl Logged {
    fn new(at: Instant, message: &str) -> Logged {
        let mut whole = DefaultHasher::new();
        message.hash(&mut whole);
        let mut cause = DefaultHasher::new();
        let text = message.split_once(": ").map_or("", |(_, cause)| cause);
        text.bytes().filter(|byte| !byte.is_ascii_digit()).for_each(|byte| cause.write_u8(byte));
        Logged { at, message: whole.finish(), cause: cause.finish() }
    }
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
        let new = Logged::new(now, message);
        let mut recent = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        recent.logged.retain(|logged| now.duration_since(logged.at) < INTERVAL);

        let of_cause = recent.logged.iter().filter(|logged| logged.cause == new.cause).count();
        let total_max = if of_cause == 0 { TOTAL_WITH_NEW_CAUSES_MAX } else { TOTAL_MESSAGES_MAX };
        let is_repeat = recent.logged.iter().any(|logged| logged.message == new.message);
        if is_repeat || of_cause >= MESSAGES_MAX || recent.logged.len() >= total_max {
            recent.suppressed += 1;
            return None;
        }
        recent.logged.push_back(new);
        Some(std::mem::take(&mut recent.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frequent_cause_hides_no_other() {
        let limit = LogLimit::new();
        let now = Instant::now();
        let logged = |cause: &str| (0..100).filter_map(|n| limit.admit(now, &format!("from {n}: {cause} {n}"))).count();
        assert_eq!(["corrupt", "too old", "no cipher", "expired"].map(logged), [20, 20, 20, 1]);
    }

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
