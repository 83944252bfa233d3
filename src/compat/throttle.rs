//! A replication quota in bytes per second, shared by throttled replicas (KIP-73). Bytes are charged after they are
//! copied and delay the next transfer, so a single batch may exceed one second's quota.

use crate::pacing::RateLimiter;
use crate::types::Millis;

/// A rate limiter for replication traffic.
#[derive(Debug, Default)]
pub struct Throttle {
    limiter: RateLimiter,
}

impl Throttle {
    /// The earliest time at which more may be copied. Never before `now`.
    pub fn free_at(&self, now: Millis) -> Millis {
        self.limiter.free_at(now)
    }

    /// Charges `bytes` against a quota of `rate` bytes per second.
    pub fn copied(&mut self, now: Millis, rate: i64, bytes: u64) {
        self.limiter.charge(now, rate, bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::Throttle;

    #[test]
    fn replicated_bytes_are_throttled_at_the_rate() {
        let mut throttle = Throttle::default();
        assert_eq!(throttle.free_at(5_000), 5_000);
        throttle.copied(5_000, 1_000, 500);
        throttle.copied(5_000, 1_000, 1);
        assert_eq!((throttle.free_at(5_000), throttle.free_at(9_000)), (5_501, 9_000));
        // The default rate is effectively unlimited.
        throttle.copied(9_000, i64::MAX, 1 << 30);
        assert_eq!(throttle.free_at(9_000), 9_000);
    }
}
