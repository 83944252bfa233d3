//! [`BackgroundPoll`]: decides whether a step polls the components that are not on the path of a record.
//!
//! Most steps only move records: a Produce, a Fetch, a finished write or sync. They cannot change the coordinators, the quorum
//! or the remote store, so polling those would only load their state into the CPU's cache. Every other input, event and
//! completion schedules a poll. The simulator checks that a skipped poll would have found nothing.

use kq_base::types::Millis;

#[derive(Debug)]
pub(crate) struct BackgroundPoll {
    /// A component may have changed since the last poll began.
    is_scheduled: bool,
    /// This step polls them.
    is_running: bool,
    /// Their next timer, as of the last poll.
    deadline: Option<Millis>,
}

impl Default for BackgroundPoll {
    fn default() -> Self {
        BackgroundPoll { is_scheduled: true, is_running: false, deadline: None }
    }
}

impl BackgroundPoll {
    /// A call during a poll also holds for the next step, because a component may queue work for one that was polled
    /// earlier.
    #[inline]
    pub(crate) fn schedule(&mut self) {
        self.is_scheduled = true;
    }

    #[inline]
    pub(crate) fn begin(&mut self, now: Millis) {
        self.is_running |= std::mem::take(&mut self.is_scheduled) || self.deadline.is_some_and(|at| at <= now);
    }

    #[inline]
    pub(crate) fn is_due(&self) -> bool {
        self.is_running || self.is_scheduled
    }

    pub(crate) fn end(&mut self, deadline: Option<Millis>) {
        self.is_running = false;
        self.deadline = deadline;
    }

    /// The next timer. It is valid unless a poll [is due](Self::is_due).
    #[inline]
    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.deadline
    }
}
