//! Explains a wait that lasts, so that a command that cannot make progress says why within five seconds.
//!
//! The explanations are `tracing` events at the level INFO, which the front end prints.

use crate::failure::Failure;
use crate::wait;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, Once, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// How long attempts may fail without a message. A backoff of up to a second comes on top.
pub const RETRY_DELAY: Duration = Duration::from_secs(3);
/// How long a call may block without a message. It exceeds the 3 s for which a new consumer group waits for members.
const BLOCK_DELAY: Duration = Duration::from_secs(4);
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The shortest time between two messages, and between two with the same reason.
const MESSAGE_INTERVAL: Duration = Duration::from_secs(5);
const REPEAT_INTERVAL: Duration = Duration::from_secs(30);

static IS_MUTED: AtomicBool = AtomicBool::new(false);
/// The calls that are blocked, each with the time at which its reason is due.
static BLOCKED: Mutex<BTreeMap<u64, (Instant, String)>> = Mutex::new(BTreeMap::new());

/// Reports why attempts have been failing since `since`, once that has lasted.
pub fn retrying(since: Instant, reason: impl Display) {
    if since.elapsed() >= RETRY_DELAY {
        report(reason.to_string());
    }
}

/// A call that may block. It ends when this is dropped.
#[must_use]
pub struct Blocked(u64);

/// Reports `reason` unless the result is dropped in time.
pub fn blocked(reason: String) -> Blocked {
    blocked_after(Duration::ZERO, reason)
}

/// Like [`blocked`], for a call that is meant to take up to `expected`.
pub fn blocked_after(expected: Duration, reason: String) -> Blocked {
    static WATCHER: Once = Once::new();
    static NEXT_ID: AtomicU64 = AtomicU64::new(0);
    // Without the thread, the command only lacks these messages.
    WATCHER.call_once(|| drop(thread::Builder::new().name("stall".into()).spawn(watch)));
    let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
    lock(&BLOCKED).insert(id, (Instant::now() + expected + BLOCK_DELAY, reason));
    Blocked(id)
}

impl Drop for Blocked {
    fn drop(&mut self) {
        lock(&BLOCKED).remove(&self.0);
    }
}

fn watch() {
    loop {
        wait::pause(CHECK_INTERVAL);
        let now = Instant::now();
        let due: Vec<(Instant, String)> = lock(&BLOCKED).values().filter(|(at, _)| *at <= now).cloned().collect();
        due.into_iter().for_each(|(_, reason)| report(reason));
    }
}

/// Reports the reason for a wait that has lasted, within the rate limits.
pub fn report(reason: String) {
    static RECENT: Mutex<RecentReasons> = Mutex::new(RecentReasons(Vec::new()));
    if !IS_MUTED.load(Ordering::Relaxed) && lock(&RECENT).admit(&reason, Instant::now()) {
        tracing::info!("still waiting: {reason}");
    }
}

/// Turns the messages off, for a command that takes over the screen.
pub fn mute() {
    IS_MUTED.store(true, Ordering::Relaxed);
}

/// A failure on one line, with its causes and its hint.
pub fn describe(failure: &Failure) -> String {
    let text = [std::slice::from_ref(&failure.message), &failure.causes].concat().join(": ");
    // A longer timeout is no advice for a command that is still running.
    match failure.hint.as_ref().filter(|_| failure.hint != Failure::timed_out("").hint) {
        Some(hint) => format!("{text} (hint: {hint})"),
        None => text,
    }
}

struct RecentReasons(Vec<(Instant, String)>);

impl RecentReasons {
    fn admit(&mut self, reason: &str, now: Instant) -> bool {
        self.0.retain(|(at, _)| now < *at + REPEAT_INTERVAL);
        let is_admitted = self.0.iter().all(|(at, other)| now >= *at + MESSAGE_INTERVAL && other != reason);
        self.0.extend(is_admitted.then(|| (now, reason.to_owned())));
        is_admitted
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_reason_waits_less_than_a_repeated_one() {
        let mut recent = RecentReasons(Vec::new());
        let start = Instant::now();
        let attempts = [(0, "a"), (4, "b"), (5, "b"), (29, "a"), (30, "a")];
        let admitted = attempts.map(|(s, reason)| recent.admit(reason, start + Duration::from_secs(s)));
        assert_eq!(admitted, [true, false, true, false, true]);
    }
}
