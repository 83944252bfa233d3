//! The arithmetic of client quotas: sampled rates, token buckets, and a bounded table of either.
//!
//! Limits are per second. They are passed to each call, so a changed quota applies to the usage recorded so far.

mod rate;
mod sensors;
mod token_bucket;

pub use rate::SampledRate;
pub use sensors::Sensors;
pub use token_bucket::TokenBucket;

use kq_base::types::Millis;

/// The period over which usage is measured: `samples` samples of `sample_ms` each.
#[derive(Clone, Copy, Debug)]
pub struct QuotaWindow {
    samples: i64,
    sample_ms: Millis,
}

impl QuotaWindow {
    pub fn new(samples: i32, sample_ms: Millis) -> QuotaWindow {
        QuotaWindow { samples: i64::from(samples.max(1)), sample_ms: sample_ms.max(1) }
    }

    pub fn sample_ms(self) -> Millis {
        self.sample_ms
    }

    /// The amount that an idle client can use at once without exceeding a rate of `limit`.
    pub fn allowance(self, limit: f64) -> f64 {
        limit * seconds(self.measured_ms_min())
    }

    fn length_ms(self) -> Millis {
        self.samples.saturating_mul(self.sample_ms)
    }

    /// A rate is averaged over at least this time, so that a client's first request does not look like a high rate.
    fn measured_ms_min(self) -> Millis {
        (self.samples - 1).max(1).saturating_mul(self.sample_ms)
    }
}

fn seconds(ms: Millis) -> f64 {
    ms as f64 / 1000.0
}

/// The time that `amount` takes at a rate of `limit`. It saturates if the limit is 0.
fn duration_ms(amount: f64, limit: f64) -> Millis {
    (amount / limit * 1000.0).round() as Millis
}
