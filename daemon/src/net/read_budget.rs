//! The time that a pass gives to readers, after everything else.

use std::time::{Duration, Instant};

/// A write passes the event loop about six times, and waits this long for readers each time.
const BUDGET_MIN: Duration = Duration::from_millis(1);
const BUDGET_MAX: Duration = Duration::from_millis(10);

/// When the readers' turns end, if they begin now. They get as long as the pass has taken so far, so that they keep a share
/// under any load of writes.
pub(crate) fn end_of_turns(pass_started: Instant) -> Instant {
    let now = Instant::now();
    now + (now - pass_started).clamp(BUDGET_MIN, BUDGET_MAX)
}
