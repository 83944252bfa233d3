//! The phases of a shutdown.

use super::Engine;
use crate::broker::cx;
use kq_base::types::Millis;
use kq_step::Effect;

/// How long pending requests may wait for other nodes during shutdown, in milliseconds. Those nodes may be down, and
/// clients retry elsewhere.
const DRAIN_MS: Millis = 1_000;

/// Shutdown progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ShutdownPhase {
    /// No shutdown was requested.
    Running,
    /// Controlled shutdown is moving leaderships to other brokers.
    MovingLeaders,
    /// Pending requests are being completed. A standalone node waits only for its own disk, and has no deadline.
    Draining {
        /// When the remaining requests are completed as timed out.
        until: Option<Millis>,
    },
    /// All requests are answered.
    Done,
}

impl Engine {
    pub(super) fn stop_if_due(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        let broker = &mut self.broker;
        if self.stop == ShutdownPhase::MovingLeaders && broker.status().is_shut_down {
            let until = broker.state.settings.cluster.is_cluster().then(|| now.saturating_add(DRAIN_MS));
            self.stop = ShutdownPhase::Draining { until };
            broker.readers.is_driven = false;
            // Requests that wait for the disk are left to finish.
            broker.expire_all(broker.purgatory.fetches(), out);
            broker.groups.drain(cx!(broker, out));
            broker.txns.drain(cx!(broker, out));
            broker.persister.drain(cx!(broker, out));
            broker.route(out);
        }
        let ShutdownPhase::Draining { until } = self.stop else { return };
        let is_late = until.is_some_and(|until| until <= now);
        if is_late {
            broker.expire_all(broker.purgatory.all(), out);
        }
        // Stopping while a log is being opened or truncated would force recovery on the next start.
        let is_opening = || broker.state.settings.cluster.is_cluster() && broker.replicas.table().is_opening_logs();
        if is_late || (broker.purgatory.is_empty() && !broker.connections.has_appends() && !is_opening()) {
            self.stop = ShutdownPhase::Done;
            let cx = cx!(broker, out);
            let parts = broker.replicas.parts_mut();
            parts.checkpoints.save_at_shutdown(cx, parts.table);
            broker.state.flush_changes(Millis::MAX, out);
            out.push(Effect::Stopped);
        }
    }
}
