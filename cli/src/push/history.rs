//! The recent responses of the receiver, which show whether a failure is a record's own.

/// The number of first attempts whose outcome shows that the receiver works, or that it does not.
const EVIDENCE_REQUESTS: usize = 3;

/// Requests are numbered by their first attempt, in their sequence number. Attempts are numbered separately.
#[derive(Default)]
pub struct History {
    /// One bit per first attempt, set for a failure. The lowest bit is the latest. Retries are left out, because
    /// failing records dominate them.
    failures: u64,
    first_attempts: u32,
    /// The highest sequence numbers whose first attempt succeeded, ascending.
    accepted: [u64; EVIDENCE_REQUESTS],
    /// The highest number of an attempt that succeeded.
    accepted_attempt: u64,
    /// The highest number of an attempt with which a request began to fail or to be refused.
    failed_attempt: u64,
}

impl History {
    pub fn record_first_attempt(&mut self, sequence: u64, has_failed: bool) {
        self.failures = (self.failures << 1) | u64::from(has_failed);
        self.first_attempts = (self.first_attempts + 1).min(u64::BITS);
        if !has_failed {
            self.accepted[0] = self.accepted[0].max(sequence);
            self.accepted.sort_unstable();
        }
    }

    pub fn record_success(&mut self, attempt: u64) {
        self.accepted_attempt = self.accepted_attempt.max(attempt);
    }

    pub fn record_new_failure(&mut self, attempt: u64) {
        self.failed_attempt = self.failed_attempt.max(attempt);
    }

    /// Whether the receiver accepted requests that started after request `sequence`, and has not begun to fail since.
    pub fn works_since(&self, sequence: u64) -> bool {
        self.accepted[0] > sequence && (self.failures.trailing_ones() as usize) < EVIDENCE_REQUESTS
    }

    /// Whether the receiver accepted the first attempt of any request that started after request `sequence`.
    pub fn has_accepted_since(&self, sequence: u64) -> bool {
        self.accepted[EVIDENCE_REQUESTS - 1] > sequence
    }

    /// Whether the receiver has worked after a refusal that arrived when `attempts` attempts had started. A request
    /// that was in flight by then may have overtaken the start of an outage, so it counts only if no later one failed.
    pub fn works_after_refusal(&self, attempts: u64) -> bool {
        self.accepted_attempt > attempts.min(self.failed_attempt)
    }

    pub fn failure_rate(&self) -> f64 {
        f64::from(self.failures.count_ones()) / f64::from(self.first_attempts.max(1))
    }
}
