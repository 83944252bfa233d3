//! Polling, retrying and pausing, with a deadline and Ctrl-C. Other modules do not sleep by themselves.
//!
//! A loop that polls for a limited time takes a [`Wait`]. The loop stays with the caller, who knows what the last
//! attempt found and which failure to report:
//!
//! ```text
//! let wait = Wait::every(POLL_INTERVAL).within(timeout);
//! while !is_ready(kafka)? {
//!     if !wait.next_attempt() {
//!         return Err(Failure::timed_out("the topic is not ready"));
//!     }
//! }
//! ```
//!
//! Use [`pause`] or [`pause_unless`] where there is no deadline, or the pause is not between two attempts. Kafka
//! requests are retried with `Retry` in `kq_client::connection`, which adds exponential backoff to [`pause`].
//!
//! Ctrl-C kills a command that has installed no handler, also while it waits. A command with a handler has a stop flag
//! from [`crate::signal`], and a wait ends early only if it is given that flag. No wait reads a global flag, because
//! some steps must finish after an interrupt, such as a consumer's last commit.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The longest sleep between two checks of a stop flag. A signal handler only sets the flag, and wakes no thread.
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// The interval, deadline and stop flag of a polling loop.
///
/// The deadline does not shorten a pause. So a loop makes its last attempt at or after the deadline, and does not
/// report a timeout for something that happened in time.
pub struct Wait<'a> {
    interval: Duration,
    began: Instant,
    /// Counts from `began`. It is `Duration::MAX` without a deadline.
    timeout: Duration,
    stop: Option<&'a AtomicBool>,
}

/// Why [`pause_unless`] has returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PauseEnd {
    Elapsed,
    Interrupted,
}

impl<'a> Wait<'a> {
    /// Begins a wait that pauses for `interval` between attempts. It has no deadline and no stop flag yet.
    #[must_use]
    pub fn every(interval: Duration) -> Self {
        Wait { interval, began: Instant::now(), timeout: Duration::MAX, stop: None }
    }

    /// Sets the deadline to `timeout` after the beginning. `None` means no deadline.
    #[must_use]
    pub fn within(self, timeout: impl Into<Option<Duration>>) -> Self {
        let timeout: Option<Duration> = timeout.into();
        Wait { timeout: timeout.unwrap_or(Duration::MAX), ..self }
    }

    /// Like [`Wait::within`], for a point in time.
    #[must_use]
    pub fn until(self, deadline: impl Into<Option<Instant>>) -> Self {
        let deadline: Option<Instant> = deadline.into();
        let timeout = deadline.map(|deadline| deadline.saturating_duration_since(self.began));
        self.within(timeout)
    }

    /// Ends the pauses early once `stop` is set. The loop must then end too, or it would spin.
    #[must_use]
    pub fn stop_on(self, stop: &'a AtomicBool) -> Self {
        Wait { stop: Some(stop), ..self }
    }

    /// Pauses and returns true if another attempt may follow. Returns false at once if the deadline has passed or the
    /// stop flag is set. An interrupt during the pause leaves one last attempt.
    #[must_use]
    pub fn next_attempt(&self) -> bool {
        if self.is_expired() || self.is_interrupted() {
            return false;
        }
        self.pause();
        true
    }

    /// Pauses even after the deadline. For a loop that has work to do between [`Wait::is_expired`] and the pause.
    pub fn pause(&self) {
        match self.stop {
            Some(stop) => {
                pause_unless(stop, self.interval);
            }
            None => pause(self.interval),
        }
    }

    /// Grants the whole timeout again, for a wait that only ends when progress stops.
    pub fn restart(&mut self) {
        self.began = Instant::now();
    }

    /// Changes the length of the following pauses.
    pub fn set_interval(&mut self, interval: Duration) {
        self.interval = interval;
    }

    /// When the wait began, or was last restarted.
    pub fn began(&self) -> Instant {
        self.began
    }

    /// The time since [`Wait::began`].
    pub fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    /// The time until the deadline. Without one, it is too long to add to an `Instant`.
    pub fn left(&self) -> Duration {
        self.timeout.saturating_sub(self.elapsed())
    }

    pub fn is_expired(&self) -> bool {
        self.left().is_zero()
    }

    pub fn is_interrupted(&self) -> bool {
        self.stop.is_some_and(|stop| stop.load(Ordering::Relaxed))
    }
}

/// Sleeps for the whole `duration`, even if a handler catches Ctrl-C.
pub fn pause(duration: Duration) {
    std::thread::sleep(duration);
}

/// Sleeps for `duration`, or until `stop` is set. Even a pause of zero reports the flag, so that a loop
/// whose work takes longer than its interval can be interrupted.
pub fn pause_unless(stop: &AtomicBool, duration: Duration) -> PauseEnd {
    let began = Instant::now();
    while !stop.load(Ordering::Relaxed) {
        let left = duration.saturating_sub(began.elapsed());
        if left.is_zero() {
            return PauseEnd::Elapsed;
        }
        pause(left.min(STOP_CHECK_INTERVAL));
    }
    PauseEnd::Interrupted
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHORT: Duration = Duration::from_millis(30);
    /// No test waits this long, even on a busy machine.
    const LONG: Duration = Duration::from_secs(60);

    /// Runs `work` with a flag that another thread sets soon.
    fn with_interrupt(work: impl FnOnce(&AtomicBool)) {
        let stop = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                pause(SHORT);
                stop.store(true, Ordering::Relaxed);
            });
            work(&stop);
        });
    }

    #[test]
    fn attempts_are_an_interval_apart_and_end_at_the_deadline() {
        let wait = Wait::every(SHORT).within(3 * SHORT);
        let mut pauses: u32 = 0;
        while wait.next_attempt() {
            pauses += 1;
            assert!(wait.elapsed() >= SHORT * pauses);
            assert!(pauses <= 3);
        }
        assert!(wait.elapsed() >= 3 * SHORT);
        assert!(wait.is_expired() && !wait.is_interrupted());
    }

    #[test]
    fn an_expired_wait_does_not_pause() {
        let past = Instant::now() - SHORT;
        for wait in [Wait::every(LONG).within(Duration::ZERO), Wait::every(LONG).until(past)] {
            assert!(!wait.next_attempt());
            assert_eq!(wait.left(), Duration::ZERO);
            assert!(wait.elapsed() < LONG);
        }
    }

    #[test]
    fn the_deadline_does_not_shorten_a_pause() {
        let wait = Wait::every(SHORT).within(Duration::ZERO);
        wait.pause();
        assert!(wait.elapsed() >= SHORT);
    }

    #[test]
    fn the_deadline_is_optional() {
        let new = || Wait::every(Duration::ZERO);
        for wait in [new(), new().within(None::<Duration>), new().until(None::<Instant>), new().within(Duration::MAX)] {
            assert!(wait.next_attempt());
            assert!(wait.left() > LONG);
        }
        let wait = new().until(Instant::now() + LONG);
        assert!(wait.next_attempt());
        assert!(wait.left() < 2 * LONG);
    }

    #[test]
    fn a_restart_grants_the_whole_timeout_again() {
        let mut wait = Wait::every(SHORT).within(LONG);
        wait.pause();
        let restarted = Instant::now();
        wait.restart();
        assert!(wait.began() >= restarted);
        assert!(wait.left() + restarted.elapsed() >= LONG);
    }

    #[test]
    fn the_interval_can_change() {
        let mut wait = Wait::every(LONG);
        wait.set_interval(SHORT);
        assert!(wait.next_attempt());
        assert!((SHORT..LONG).contains(&wait.elapsed()));
    }

    #[test]
    fn an_interrupt_ends_the_pause_and_the_wait() {
        with_interrupt(|stop| {
            let wait = Wait::every(LONG).stop_on(stop);
            wait.pause();
            assert!(wait.is_interrupted() && !wait.is_expired());
            assert!(!wait.next_attempt());
            assert!(wait.elapsed() < LONG);
        });
    }

    #[test]
    fn a_single_pause_reports_why_it_ended() {
        let began = Instant::now();
        assert_eq!(pause_unless(&AtomicBool::new(false), SHORT), PauseEnd::Elapsed);
        assert!(began.elapsed() >= SHORT);

        with_interrupt(|stop| assert_eq!(pause_unless(stop, LONG), PauseEnd::Interrupted));
        assert_eq!(pause_unless(&AtomicBool::new(true), Duration::MAX), PauseEnd::Interrupted);
    }

    #[test]
    fn a_pause_of_zero_reports_an_interrupt() {
        assert_eq!(pause_unless(&AtomicBool::new(true), Duration::ZERO), PauseEnd::Interrupted);
        assert_eq!(pause_unless(&AtomicBool::new(false), Duration::ZERO), PauseEnd::Elapsed);
    }
}
