//! The token bucket of the controller mutation quota (KIP-599). It holds one window's worth of tokens, starts full and
//! may become negative.

use super::sensors::Sensor;
use super::{QuotaWindow, duration_ms, seconds};
use kq_base::types::Millis;

#[derive(Debug, Default)]
pub struct TokenBucket {
    /// The tokens that were missing from a full bucket at `updated_at`.
    missing: f64,
    updated_at: Millis,
    full_at: Millis,
}

impl TokenBucket {
    pub fn take(&mut self, now: Millis, limit: f64, tokens: f64) {
        self.missing = self.missing_at(now, limit) + tokens;
        self.updated_at = now;
        self.full_at = now.saturating_add(duration_ms(self.missing, limit));
    }

    /// The time until the bucket is no longer negative.
    pub fn delay_ms(&self, now: Millis, window: QuotaWindow, limit: f64) -> Millis {
        duration_ms(self.missing_at(now, limit), limit).saturating_sub(window.length_ms()).max(0)
    }

    fn missing_at(&self, now: Millis, limit: f64) -> f64 {
        (self.missing - limit * seconds(now - self.updated_at)).max(0.0)
    }
}

impl Sensor for TokenBucket {
    fn expires_at(&self) -> Millis {
        self.full_at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bucket_goes_negative_and_refills_up_to_its_burst() {
        let mut bucket = TokenBucket::default();
        let window = QuotaWindow::new(10, 1_000);
        bucket.take(0, 2.0, 20.0);
        assert_eq!(bucket.delay_ms(0, window, 2.0), 0);
        bucket.take(0, 2.0, 10.0);
        assert_eq!([0, 2_000, 5_000].map(|now| bucket.delay_ms(now, window, 2.0)), [5_000, 3_000, 0]);
        assert_eq!(bucket.expires_at(), 15_000);
        bucket.take(1_000_000, 2.0, 21.0);
        assert_eq!(bucket.delay_ms(1_000_000, window, 2.0), 500);
    }
}
