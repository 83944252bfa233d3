//! [`Rate`]: a moving average of bytes over time.

use super::Tuning;
use crate::types::Millis;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Rate {
    /// In one period.
    pub bytes: u64,
}

impl Rate {
    /// Adds a sample to an average over `span_ms`. It replaces as large a part of the average as it has lasted.
    pub fn add(&mut self, bytes: u64, elapsed_ms: Millis, span_ms: Millis, tuning: &Tuning) {
        let kept_ms = (span_ms - elapsed_ms.max(1)).max(0) as u64;
        self.bytes = (self.bytes * kept_ms + bytes * tuning.period_ms as u64) / span_ms.max(elapsed_ms) as u64;
    }

    pub fn bytes_in(self, ms: Millis, tuning: &Tuning) -> u64 {
        self.bytes * ms as u64 / tuning.period_ms as u64
    }
}
