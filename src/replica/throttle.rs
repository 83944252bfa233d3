//! A replication quota in bytes per second, shared by throttled replicas (KIP-73). Bytes are charged after they are
//! copied and delay the next transfer, so a single batch may exceed one second's quota.

use crate::types::Millis;

const US_PER_MS: i64 = 1_000;
const US_PER_SECOND: i64 = 1_000_000;

/// A rate limiter for replication traffic.
#[derive(Debug, Default)]
pub struct Throttle {
    /// The time, in microseconds, at which the bytes copied so far are within the quota.
    throttled_until_us: i64,
}

impl Throttle {
    /// The earliest time at which more may be copied. Never before `now`.
    pub fn free_at(&self, now: Millis) -> Millis {
        now.max(self.throttled_until_us.saturating_add(US_PER_MS - 1) / US_PER_MS)
    }

    /// Charges `bytes` against a quota of `rate` bytes per second.
    pub fn copied(&mut self, now: Millis, rate: i64, bytes: u64) {
        let bytes = i64::try_from(bytes).unwrap_or(i64::MAX);
        let us = bytes.saturating_mul(US_PER_SECOND) / rate.max(1);
        self.throttled_until_us = self.throttled_until_us.max(now.saturating_mul(US_PER_MS)).saturating_add(us);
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
