//! The recent responses of the receiver, which show whether a failure is a record's own.

/// This many new records that fail in a row outweigh the earlier successes.
const OUTAGE_FAILURES_MIN: u32 = 3;

/// Attempts are numbered as they start. One that was already in flight when another failed says nothing about the
/// receiver after that failure, so each query takes the number of attempts that had started by then.
#[derive(Default)]
pub(crate) struct History {
    /// One bit per first attempt, set for a failure. The lowest bit is the latest. Retries are left out, because
    /// failing records dominate them.
    failures: u64,
    first_attempts: u32,
    /// The highest number of an attempt that succeeded.
    accepted: u64,
    /// The highest number of a first attempt that succeeded.
    accepted_first: u64,
}

impl History {
    pub(crate) fn record_first_attempt(&mut self, attempt: u64, has_failed: bool) {
        self.failures = (self.failures << 1) | u64::from(has_failed);
        self.first_attempts = (self.first_attempts + 1).min(u64::BITS);
        if !has_failed {
            self.accepted_first = self.accepted_first.max(attempt);
        }
    }

    pub(crate) fn record_success(&mut self, attempt: u64) {
        self.accepted = self.accepted.max(attempt);
    }

    /// Whether an attempt after the first `attempts` has succeeded.
    pub(crate) fn has_accepted_after(&self, attempts: u64) -> bool {
        self.accepted > attempts
    }

    /// Whether a new record has succeeded after the first `attempts`, and the receiver has not begun to fail since.
    pub(crate) fn works_after(&self, attempts: u64) -> bool {
        self.accepted_first > attempts && self.failures.trailing_ones() < OUTAGE_FAILURES_MIN
    }

    pub(crate) fn failure_rate(&self) -> f64 {
        f64::from(self.failures.count_ones()) / f64::from(self.first_attempts.max(1))
    }
}
