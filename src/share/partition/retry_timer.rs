//! The delay before a failed write is repeated.

use kq_base::limits::Backoff;
use kq_base::types::Millis;

const RETRY_BACKOFF: Backoff = Backoff::new(100, 10_000);

/// A delay that doubles until a write succeeds.
#[derive(Debug, Default)]
pub(super) struct RetryTimer {
    delay_ms: Millis,
    deadline: Option<Millis>,
}

impl RetryTimer {
    /// The end of the current delay, if there is one.
    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.deadline
    }

    /// Records the result of a write. Writes that fail during a delay do not extend it.
    pub(crate) fn record(&mut self, now: Millis, succeeded: bool) {
        if succeeded {
            self.delay_ms = 0;
        } else if self.deadline.is_none() {
            self.delay_ms = RETRY_BACKOFF.next_ms(self.delay_ms);
            self.deadline = Some(now.saturating_add(self.delay_ms));
        }
    }

    pub(crate) fn tick(&mut self, now: Millis) {
        self.deadline = self.deadline.filter(|deadline| *deadline > now);
    }
}
