//! [`DirFlow`]: decides who may append to one log directory.

use super::{Backlog, CongestionWindow, Tuning, Turns};
use crate::types::{ConnId, Millis};

#[derive(Debug, Default)]
pub(crate) struct DirFlow {
    /// Since the start of the process.
    pub appended_bytes: u64,
    pub backlog: Backlog,
    pub turns: Turns,
    window: CongestionWindow,
    renewed_at: Millis,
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

    /// Returns whether the window is full now.
    #[inline]
    pub fn add(&mut self, now: Millis, bytes: u64, tuning: &Tuning) -> bool {
        self.window.add(now, bytes, tuning);
        self.window.free_bytes(tuning) == 0
    }

    pub fn complete(&mut self, now: Millis, bytes: u64, tuning: &Tuning) {
        // If no client waits, long rounds are better, because they need fewer writes.
        let queue_ms = if self.is_depended_on(now) { tuning.queue_ms } else { tuning.lasting_ms };
        let has_drained = self.window.complete(now, bytes, queue_ms, tuning);
        // Many light clients must not outrun the device together.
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
