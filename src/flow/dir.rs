//! [`DirFlow`]: admission control for the appends to one log directory.

use super::{Backlog, CongestionWindow, Tuning, Turns};
use kq_base::types::{ConnId, Millis};

/// The flow control state of one log directory. While its congestion window or its backlog is full, produce requests
/// wait in its fair queue.
#[derive(Debug, Default)]
pub struct DirFlow {
    /// The bytes appended since the process started.
    pub appended_bytes: u64,
    pub backlog: Backlog,
    pub turns: Turns,
    window: CongestionWindow,
    /// When the connections' allowances for skipping the queue were last reset.
    renewed_at: Millis,
    /// Until this time, clients are assumed to wait for the directory's syncs.
    depended_on_until: Millis,
}

impl DirFlow {
    /// Notes that a client may wait for the directory's syncs.
    #[inline]
    pub fn note_dependence(&mut self, now: Millis, tuning: &Tuning) {
        self.depended_on_until = now + tuning.memory_ms;
    }

    pub fn is_depended_on(&self, now: Millis) -> bool {
        now < self.depended_on_until
    }

    /// Adds appended bytes to the window. Returns whether it is full now.
    #[inline]
    pub fn add(&mut self, now: Millis, bytes: u64, tuning: &Tuning) -> bool {
        self.window.add(now, bytes, tuning);
        self.window.free_bytes(tuning) == 0
    }

    pub fn complete(&mut self, now: Millis, bytes: u64, tuning: &Tuning) {
        // If no client waits for syncs, allow a longer queue: larger rounds of group commit need fewer writes.
        let queue_ms = if self.is_depended_on(now) { tuning.queue_ms } else { tuning.lasting_ms };
        let has_drained = self.window.complete(now, bytes, queue_ms, tuning);
        // Reset the allowances only after progress, so that many light clients together cannot outrun the device.
        if has_drained && now - self.renewed_at >= tuning.queue_ms {
            self.turns.renew_allowances();
            self.renewed_at = now;
        }
    }

    pub fn free_bytes(&self, tuning: &Tuning) -> u64 {
        if self.backlog.is_full(tuning) { 0 } else { self.window.free_bytes(tuning) }
    }

    pub fn is_congested(&self, tuning: &Tuning) -> bool {
        !self.turns.is_empty() || self.free_bytes(tuning) == 0
    }

    /// Whether a connection's request has to wait for its turn.
    pub fn must_wait(&mut self, conn: ConnId, bytes: u64, tuning: &Tuning) -> bool {
        self.is_congested(tuning)
            && !self.turns.may_pass(conn, bytes, tuning.light_bytes, self.window.limit_bytes(tuning))
    }
}
