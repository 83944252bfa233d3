//! A bandwidth limit shared by all hosts, so that hosts that have finished leave their share to the others.

use kq_base::limits::RateLimiter;
use kq_base::types::Millis;
use kq_cli_base::wait;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Maximum unused time that can be caught up, which limits the burst after a pause.
const BURST_MS: Millis = 100;

/// A [`RateLimiter`] that threads share and sleep on.
pub(crate) struct BandwidthLimit {
    bytes_per_s: i64,
    /// Time 0 of the limiter.
    began: Instant,
    limiter: Mutex<RateLimiter>,
}

impl BandwidthLimit {
    pub(crate) fn new(bytes_per_s: u64) -> BandwidthLimit {
        BandwidthLimit {
            bytes_per_s: i64::try_from(bytes_per_s).unwrap_or(i64::MAX),
            began: Instant::now(),
            limiter: Mutex::new(RateLimiter::with_burst(BURST_MS, 0)),
        }
    }

    /// Accounts for `bytes` sent and sleeps until more may be sent.
    pub(crate) fn throttle(&self, bytes: u64) {
        wait::pause(self.delay(bytes, Instant::now()));
    }

    fn delay(&self, bytes: u64, now: Instant) -> Duration {
        let now_ms = Millis::try_from(now.duration_since(self.began).as_millis()).unwrap_or(Millis::MAX);
        let mut limiter = self.limiter.lock().unwrap_or_else(PoisonError::into_inner);
        limiter.charge(now_ms, self.bytes_per_s, bytes);
        Duration::from_millis(limiter.free_at(now_ms).abs_diff(now_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_senders_share_one_limit() {
        let pace = BandwidthLimit::new(1_000);
        let now = Instant::now() + Duration::from_secs(9);
        let ms = |ms| Duration::from_millis(ms);
        assert_eq!(pace.delay(100, now), ms(0), "a small burst is allowed after a pause");
        assert_eq!(pace.delay(1_000, now), ms(1_000));
        assert_eq!(pace.delay(1_000, now), ms(2_000), "the limit is shared by all senders");
        assert_eq!(pace.delay(500, now + ms(2_000)), ms(500));
        assert_eq!(pace.delay(500, now + ms(60_000)), ms(400), "the burst is capped after a long pause");
    }
}
