//! Stops the controller's timers while a commit is overdue. A broker sends a heartbeat only after the reply to its
//! previous one, and replies wait for the commit, so that time says nothing about the brokers.

use super::Controller;
use crate::types::Millis;

impl Controller {
    /// Notes that the batch in flight has been proposed to the log.
    pub(crate) fn begin_commit_wait(&mut self, now: Millis) {
        let cluster = &self.settings.cluster;
        let timeout_ms = cluster.broker_heartbeat_interval_ms.min(cluster.broker_session_timeout_ms / 4).max(1);
        if let Some(batch) = &mut self.in_flight {
            batch.overdue_at = Some(now.saturating_add(timeout_ms));
        }
    }

    /// Takes the time for which the batch in flight was overdue off the brokers' silences and faults. The time before
    /// that counts, so that a busy or slow controller still fences a dead broker.
    pub(crate) fn end_commit_wait(&mut self, now: Millis) {
        let overdue_at = self.in_flight.as_mut().and_then(|batch| batch.overdue_at.take());
        if let Some(overdue_ms) = overdue_at.map(|at| now.saturating_sub(at)).filter(|ms| *ms > 0) {
            self.now = now;
            self.extend_sessions(now, overdue_ms);
            self.healer.postpone(now, overdue_ms);
        }
    }

    pub(super) fn is_commit_overdue(&self, now: Millis) -> bool {
        self.in_flight.as_ref().and_then(|batch| batch.overdue_at).is_some_and(|at| at < now)
    }
}
