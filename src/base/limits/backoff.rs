//! [`Backoff`]: the delays of an exponential backoff.

use crate::types::Millis;
use std::time::Duration;

/// A delay that doubles with each retry, up to a maximum. The maximum also applies to the first delay.
///
/// Like Kafka's `ExponentialBackoff`, it has no state, so it can be a constant or follow a setting that changes. The
/// caller keeps either the previous delay or the number of retries, and adds jitter if it needs any.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    initial_ms: Millis,
    max_ms: Millis,
}

impl Backoff {
    pub const fn new(initial_ms: Millis, max_ms: Millis) -> Backoff {
        Backoff { initial_ms, max_ms }
    }

    /// For a caller that limits the retries or the delay itself.
    pub const fn uncapped(initial_ms: Millis) -> Backoff {
        Backoff::new(initial_ms, Millis::MAX)
    }

    /// The delay that follows `previous_ms`. Pass 0 for the first delay.
    #[must_use]
    pub fn next_ms(self, previous_ms: Millis) -> Millis {
        previous_ms.saturating_mul(2).max(self.initial_ms).min(self.max_ms)
    }

    /// The delay that follows `retries` earlier retries. Pass 0 for the first delay.
    #[must_use]
    pub fn delay_ms(self, retries: u32) -> Millis {
        self.initial_ms.saturating_mul(2_i64.saturating_pow(retries)).min(self.max_ms)
    }

    /// [`Backoff::delay_ms`] as a [`Duration`].
    #[must_use]
    pub fn delay(self, retries: u32) -> Duration {
        Duration::from_millis(u64::try_from(self.delay_ms(retries)).unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks that counting the retries and passing the previous delay give the same delays.
    #[track_caller]
    fn check(backoff: Backoff, expected_ms: &[Millis]) {
        let mut previous_ms = 0;
        for (retries, &delay_ms) in (0..).zip(expected_ms) {
            assert_eq!(backoff.delay_ms(retries), delay_ms);
            assert_eq!(backoff.delay(retries), Duration::from_millis(delay_ms.unsigned_abs()));
            assert_eq!(backoff.next_ms(previous_ms), delay_ms);
            previous_ms = delay_ms;
        }
    }

    #[test]
    fn the_delay_doubles_up_to_the_maximum() {
        check(Backoff::new(5, 50), &[5, 10, 20, 40, 50, 50]);
        check(Backoff::uncapped(100), &[100, 200, 400, 800]);
        check(Backoff::new(0, 50), &[0, 0, 0]);
    }

    #[test]
    fn the_maximum_applies_to_the_first_delay() {
        check(Backoff::new(100, 30), &[30, 30]);
    }

    #[test]
    fn the_next_delay_follows_changed_limits() {
        assert_eq!(Backoff::new(500, 1_000).next_ms(20), 500);
        assert_eq!(Backoff::new(10, 100).next_ms(800), 100);
    }

    #[test]
    fn a_long_outage_does_not_overflow() {
        assert_eq!([62, 63, 64, u32::MAX].map(|retries| Backoff::new(20, 1_000).delay_ms(retries)), [1_000; 4]);
        assert_eq!(Backoff::uncapped(1).delay_ms(u32::MAX), Millis::MAX);
        assert_eq!(Backoff::uncapped(1).next_ms(Millis::MAX), Millis::MAX);
    }
}
