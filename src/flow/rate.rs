//! [`Rate`]: a moving average of bytes over time.

use super::Tuning;
use kq_base::types::Millis;

/// An exponentially weighted moving average (EWMA) of a byte rate, for samples at irregular intervals.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Rate {
    /// Bytes per `Tuning::period_ms`.
    pub bytes: u64,
}

impl Rate {
    /// Adds `bytes` that were counted over `elapsed_ms`. The sample's weight is `elapsed_ms / span_ms`, at most 1.
    pub(crate) fn add(&mut self, bytes: u64, elapsed_ms: Millis, span_ms: Millis, tuning: &Tuning) {
        let kept_ms = (span_ms - elapsed_ms.max(1)).max(0) as u64;
        self.bytes = (self.bytes * kept_ms + bytes * tuning.period_ms as u64) / span_ms.max(elapsed_ms) as u64;
    }

    pub(crate) fn bytes_in(self, ms: Millis, tuning: &Tuning) -> u64 {
        self.bytes * ms as u64 / tuning.period_ms as u64
    }
}
