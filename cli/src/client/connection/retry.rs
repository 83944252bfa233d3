//! Pauses between the attempts of a request, and explains them if they last.

use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::now_ms;
use kq_cli_base::{stall, wait};
use std::fmt::Display;
use std::time::{Duration, Instant};

/// Exponential backoff with a deadline.
pub struct Retry {
    backoff: kq::client::Retry,
    began: Instant,
}

impl Retry {
    /// Allows retries for `time` from now.
    pub fn within(time: Duration) -> Retry {
        let deadline = now_ms().saturating_add(i64::try_from(time.as_millis()).unwrap_or(i64::MAX));
        Retry { backoff: kq::client::Retry::until(deadline), began: Instant::now() }
    }

    /// Sleeps before the next attempt. Returns false if that would exceed the deadline.
    pub fn pause(&mut self, reason: impl Display) -> bool {
        let Some(pause_ms) = self.backoff.pause_ms(now_ms()) else { return false };
        stall::retrying(self.began, reason);
        wait::pause(Duration::from_millis(u64::try_from(pause_ms).unwrap_or(0)));
        true
    }

    /// Like [`Retry::pause`], after an attempt that has failed.
    pub fn after(&mut self, failure: &Failure) -> bool {
        self.pause(stall::describe(failure))
    }

    /// Like [`Retry::pause`], after a broker has answered a request about `what` with an error.
    pub fn after_error(&mut self, code: ErrorCode, what: impl Display) -> bool {
        self.after(&Failure::from_error_code(code, what, None))
    }
}
