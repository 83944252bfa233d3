//! The delay before a failed write is repeated.

use crate::types::Millis;

const BACKOFF_MS_MIN: Millis = 100;
const BACKOFF_MS_MAX: Millis = 10_000;

/// A delay that doubles until a write succeeds.
#[derive(Debug, Default)]
pub(super) struct Backoff {
    delay_ms: Millis,
    deadline: Option<Millis>,
}

impl Backoff {
    /// The end of the current delay, if there is one.
    pub fn deadline(&self) -> Option<Millis> {
        self.deadline
    }

    /// Records the result of a write. Writes that fail during a delay do not extend it.
    pub fn record(&mut self, now: Millis, succeeded: bool) {
        if succeeded {
            self.delay_ms = 0;
        } else if self.deadline.is_none() {
            self.delay_ms = (self.delay_ms * 2).clamp(BACKOFF_MS_MIN, BACKOFF_MS_MAX);
            self.deadline = Some(now.saturating_add(self.delay_ms));
        }
    }

    pub fn tick(&mut self, now: Millis) {
        self.deadline = self.deadline.filter(|deadline| *deadline > now);
    }
}
