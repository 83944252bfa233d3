//! A bandwidth limit shared by all hosts, so that hosts that have finished leave their share to the others.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Maximum unused time that can be caught up, which limits the burst after a pause.
const BURST_MAX: Duration = Duration::from_millis(100);

/// A rate limit, and the time at which the bytes sent so far are paid for.
pub struct RateLimiter {
    bytes_per_s: u64,
    free: Mutex<Instant>,
}

impl RateLimiter {
    pub fn new(bytes_per_s: u64) -> RateLimiter {
        RateLimiter { bytes_per_s: bytes_per_s.max(1), free: Mutex::new(Instant::now()) }
    }

    /// Accounts for `bytes` sent and sleeps until more may be sent.
    pub fn throttle(&self, bytes: u64) {
        std::thread::sleep(self.delay(bytes, Instant::now()));
    }

    fn delay(&self, bytes: u64, now: Instant) -> Duration {
        let mut free = self.free.lock().unwrap_or_else(PoisonError::into_inner);
        let begins = now.checked_sub(BURST_MAX).map_or(now, |earliest| earliest.max(*free));
        *free = begins + Duration::from_secs_f64(bytes as f64 / self.bytes_per_s as f64);
        free.saturating_duration_since(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_senders_share_one_limit() {
        let (pace, now) = (RateLimiter::new(1_000), Instant::now() + Duration::from_secs(9));
        let ms = |ms| Duration::from_millis(ms);
        assert_eq!(pace.delay(100, now), ms(0), "a small burst is allowed after a pause");
        assert_eq!(pace.delay(1_000, now), ms(1_000));
        assert_eq!(pace.delay(1_000, now), ms(2_000), "the limit is shared by all senders");
        assert_eq!(pace.delay(500, now + ms(2_000)), ms(500));
        assert_eq!(pace.delay(500, now + ms(60_000)), ms(400), "the burst is capped after a long pause");
    }
}
