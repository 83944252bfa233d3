//! [`RateLimiter`]: limits transfers to a number of bytes per second.

use crate::types::Millis;

const US_PER_MS: i64 = 1_000;
const US_PER_SECOND: i64 = 1_000_000;

/// A leaky bucket in its virtual scheduling form. Bytes are charged after their transfer and delay the next one, so a
/// single transfer may exceed one second's worth.
///
/// The rate is passed with each charge, so a new rate does not apply to earlier bytes. The default allows no burst.
#[derive(Debug, Default)]
pub struct RateLimiter {
    burst_ms: Millis,
    /// The time at which the bytes charged so far are within the rate.
    free_at_us: i64,
}

impl RateLimiter {
    /// A limiter that lets transfers catch up on at most `burst_ms` of the time that they leave unused after `start`.
    pub fn with_burst(burst_ms: Millis, start: Millis) -> RateLimiter {
        RateLimiter { burst_ms, free_at_us: start.saturating_mul(US_PER_MS) }
    }

    /// The earliest time of the next transfer, which may be in the past.
    pub fn deadline(&self) -> Millis {
        self.free_at_us.saturating_add(US_PER_MS - 1).div_euclid(US_PER_MS)
    }

    /// Like [`RateLimiter::deadline`], but never before `now`.
    pub fn free_at(&self, now: Millis) -> Millis {
        now.max(self.deadline())
    }

    /// Accounts for a transfer of `bytes`. A rate below 1 counts as 1.
    pub fn charge(&mut self, now: Millis, bytes_per_second: i64, bytes: u64) {
        let bytes = i64::try_from(bytes).unwrap_or(i64::MAX);
        let cost_us = bytes.saturating_mul(US_PER_SECOND) / bytes_per_second.max(1);
        let earliest_us = now.saturating_sub(self.burst_ms).saturating_mul(US_PER_MS);
        self.free_at_us = self.free_at_us.max(earliest_us).saturating_add(cost_us);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn charges_add_up_and_unused_time_is_lost() {
        let mut limiter = RateLimiter::default();
        assert_eq!(limiter.free_at(5_000), 5_000);
        limiter.charge(5_000, 1_000, 500);
        limiter.charge(5_000, 1_000, 1);
        assert_eq!(limiter.free_at(5_000), 5_501);

        assert_eq!(limiter.free_at(9_000), 9_000);
        assert_eq!(limiter.deadline(), 5_501);
        limiter.charge(9_000, 1_000, 100);
        assert_eq!(limiter.deadline(), 9_100);
    }

    #[test]
    fn fractions_of_a_millisecond_add_up_before_they_are_rounded() {
        let mut limiter = RateLimiter::default();
        let deadlines = [400, 400, 200, 1].map(|bytes| {
            limiter.charge(0, 1_000_000, bytes);
            limiter.deadline()
        });
        assert_eq!(deadlines, [1, 1, 1, 2]);
    }

    #[test]
    fn a_burst_uses_only_recent_time_after_the_start() {
        for (start, now, deadline) in [(0, 0, 30), (0, 5_000, 4_930), (Millis::MIN, 0, -70)] {
            let mut limiter = RateLimiter::with_burst(100, start);
            limiter.charge(now, 1_000, 30);
            assert_eq!(limiter.deadline(), deadline, "started at {start}, charged at {now}");
        }
    }

    #[test]
    fn extreme_rates_and_sizes_do_not_overflow() {
        let mut limiter = RateLimiter::default();
        limiter.charge(9_000, i64::MAX, 1 << 30);
        assert_eq!(limiter.free_at(9_000), 9_000);
        limiter.charge(9_000, 0, 2);
        assert_eq!(limiter.free_at(9_000), 11_000);
        limiter.charge(9_000, 1, u64::MAX);
        assert_eq!(limiter.free_at(9_000), i64::MAX / US_PER_MS);
    }
}
