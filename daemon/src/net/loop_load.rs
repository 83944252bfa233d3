//! [`LoopLoad`]: whether the event loop has time to spare for its connections.

use kq_base::types::Millis;
use rustix::time::{ClockId, clock_gettime};

/// The time over which the load is measured. A shorter burst is over before a move would help.
const PERIOD_MS: Millis = 500;
/// The share of a core from which the loop is busy.
const BUSY_PERCENT: i64 = 50;

#[derive(Debug, Default)]
pub(super) struct LoopLoad {
    /// When the current period began, and the thread's CPU time then.
    began_at: Millis,
    cpu_ms: Millis,
    is_busy: bool,
}

impl LoopLoad {
    /// Call it on the event loop's thread, in every pass.
    pub(crate) fn update(&mut self, now: Millis) {
        if now - self.began_at < PERIOD_MS {
            return;
        }
        // Unlike the time of the passes, this does not count the waits for a core.
        let cpu = clock_gettime(ClockId::ThreadCPUTime);
        let cpu_ms = cpu.tv_sec * 1_000 + cpu.tv_nsec / 1_000_000;
        let is_busy = (cpu_ms - self.cpu_ms) * 100 >= (now - self.began_at) * BUSY_PERCENT;
        *self = LoopLoad { began_at: now, cpu_ms, is_busy };
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.is_busy
    }
}
