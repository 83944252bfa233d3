//! A monotonic clock in milliseconds since the Unix epoch.
//!
//! The core uses one clock for deadlines and timestamps, so a wall-clock jump must neither fire nor delay timers.
//! Otherwise a broker whose clock is set a day ahead would fence all other brokers and expire their producers. This
//! clock follows `CLOCK_BOOTTIME`, which includes suspend, and slews towards the wall clock by at most an eighth of the
//! elapsed time. It jumps only if the wall clock is more than a year ahead (the machine booted without the time).

use kq_base::types::Millis;
use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;

pub(crate) use kq_connect::clock::wall_us;

const JUMP_US: i64 = 365 * 24 * 3_600_000_000;
/// The wall clock is trusted once it has been ahead for this long.
const STEADY: Duration = Duration::from_secs(3_600);
/// The difference from the wall clock that is logged, and how often.
const DRIFT_WARNING_US: i64 = 60_000_000;
const DRIFT_WARNING_INTERVAL: Duration = Duration::from_secs(3_600);

/// A monotonic clock that slews towards the wall clock.
#[derive(Debug)]
pub(crate) struct Clock {
    last: Duration,
    now_us: i64,
    wall_us: i64,
    /// Time since boot at which the wall clock got ahead of this clock.
    ahead_since: Option<Duration>,
    /// Time since boot of the last warning about drift.
    warned_at: Option<Duration>,
}

impl Clock {
    /// Creates a clock set to the current wall-clock time.
    pub(crate) fn start() -> Clock {
        Clock { last: since_boot(), now_us: wall_us(), wall_us: wall_us(), ahead_since: None, warned_at: None }
    }

    /// Advances the clock and returns the current time.
    pub(crate) fn now(&mut self) -> Millis {
        let since_boot = since_boot();
        let elapsed = since_boot.saturating_sub(self.last);
        self.last = since_boot;
        self.wall_us = wall_us();
        self.advance(elapsed, self.wall_us);
        if let Some(message) = self.drift_warning() {
            tracing::warn!("{message}");
        }
        self.now_us / 1000
    }

    /// Wall-clock time at the last call to [`Clock::now`], in milliseconds since the Unix epoch.
    pub(crate) fn wall(&self) -> Millis {
        self.wall_us / 1000
    }

    /// The time used to compute the age of records, in milliseconds since the Unix epoch. It is the earlier of the two
    /// clocks, so that records never expire early. Once the wall clock has been ahead for [`STEADY`], it is used
    /// instead, so that records do expire eventually.
    pub(crate) fn retention_time(&self) -> Millis {
        let is_steady = self.ahead_since.is_some_and(|since| self.last.saturating_sub(since) >= STEADY);
        if is_steady { self.wall_us / 1000 } else { self.now_us.min(self.wall_us) / 1000 }
    }

    fn drift_warning(&mut self) -> Option<String> {
        let drift_us = self.wall_us - self.now_us;
        let is_recent = self.warned_at.is_some_and(|at| self.last < at + DRIFT_WARNING_INTERVAL);
        if drift_us.abs() < DRIFT_WARNING_US || is_recent {
            return None;
        }
        self.warned_at = Some(self.last);
        let seconds = drift_us.abs() / 1_000_000;
        let side = if drift_us < 0 { "behind" } else { "ahead of" };
        Some(format!(
            "the system clock was changed and is {seconds} s {side} the clock for timeouts, which follows gradually \
             (hint: check NTP; a restart aligns the clocks)"
        ))
    }

    fn advance(&mut self, elapsed: Duration, wall_us: i64) {
        let elapsed_us = elapsed.as_micros() as i64;
        let next = self.now_us + elapsed_us;
        let drift = wall_us - next;
        self.now_us = match drift {
            JUMP_US.. => wall_us,
            _ => next + drift.clamp(-elapsed_us / 8, elapsed_us / 8),
        };
        let is_ahead = wall_us > self.now_us;
        self.ahead_since = if is_ahead { self.ahead_since.or(Some(self.last)) } else { None };
    }
}

/// Microseconds since boot, for timeouts and latencies outside the core.
pub(crate) fn since_boot_us() -> u64 {
    since_boot().as_micros() as u64
}

fn since_boot() -> Duration {
    let time = clock_gettime(ClockId::Boottime);
    Duration::new(time.tv_sec.unsigned_abs(), u32::try_from(time.tv_nsec).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wall_clock_set_back_slows_time_but_never_reverses_it() {
        let mut clock =
            Clock { last: since_boot(), now_us: 1_000_000_000, wall_us: 0, ahead_since: None, warned_at: None };
        clock.advance(Duration::from_secs(8), 1_000_000_000 - 60_000_000);
        assert_eq!(clock.now_us, 1_000_000_000 + 7_000_000);
        clock.advance(Duration::ZERO, 0);
        assert_eq!(clock.now_us, 1_007_000_000);
    }

    #[test]
    fn a_wall_clock_set_ahead_ends_no_lease() {
        let day_us = 24 * 3_600_000_000;
        let mut clock = Clock { last: since_boot(), now_us: 0, wall_us: 0, ahead_since: None, warned_at: None };
        clock.advance(Duration::from_secs(8), day_us);
        assert_eq!(clock.now_us, 9_000_000);
    }

    #[test]
    fn record_age_uses_the_earlier_clock_until_a_forward_jump_has_persisted() {
        let hour_us = 3_600_000_000;
        let hour = Duration::from_secs(3_600);
        let mut clock = Clock { last: hour, now_us: 30 * hour_us, wall_us: 0, ahead_since: None, warned_at: None };
        let mut pass = |elapsed: Duration, wall_us: i64| {
            clock.last += elapsed;
            clock.wall_us = wall_us;
            clock.advance(elapsed, wall_us);
            (clock.retention_time() - clock.now_us / 1000, clock.retention_time() == wall_us / 1000)
        };
        assert!(pass(Duration::from_secs(8), 20 * hour_us).1, "set back by ten hours");
        assert_eq!(pass(Duration::from_secs(8), 60 * hour_us).0, 0, "just set forward");
        assert!(pass(hour, 61 * hour_us).1, "still ahead an hour later");
    }

    #[test]
    fn suspend_time_is_counted() {
        let day_us = 24 * 3_600_000_000;
        let mut clock = Clock { last: since_boot(), now_us: 0, wall_us: 0, ahead_since: None, warned_at: None };
        clock.advance(Duration::from_secs(24 * 3600), day_us + 5);
        assert_eq!(clock.now_us, day_us + 5);
    }

    #[test]
    fn a_machine_that_booted_without_a_clock_is_corrected_immediately() {
        let mut clock = Clock { last: since_boot(), now_us: 0, wall_us: 0, ahead_since: None, warned_at: None };
        clock.advance(Duration::from_secs(1), JUMP_US * 50);
        assert_eq!(clock.now_us, JUMP_US * 50);
    }

    #[test]
    fn a_changed_wall_clock_is_logged_once_an_hour() {
        let mut clock = Clock::start();
        assert_eq!(clock.drift_warning(), None);
        clock.wall_us = clock.now_us - 8 * 3_600_000_000;
        assert!(clock.drift_warning().unwrap().contains("28800 s behind"));
        assert_eq!(clock.drift_warning(), None);
        clock.last += DRIFT_WARNING_INTERVAL;
        assert!(clock.drift_warning().is_some());
    }
}
