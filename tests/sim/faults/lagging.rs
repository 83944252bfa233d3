//! A disk whose syncs lag while commits go on without it, and the crashes that then cost it committed records.

use super::{Condition, NodeFault};
use crate::rng::Rng;
use crate::world::host::StopKind;
use crate::world::{Cluster, Event};
use kq_base::types::Millis;

impl Cluster {
    pub(super) fn let_disk_lag(&mut self, h: usize, rng: &mut Rng, ms: Millis) {
        self.impose(Condition::HeldSyncs(h), ms);
        if rng.one_in(3) {
            return;
        }

        // The others fail a little earlier, so that one of them may lead meanwhile.
        let crash_at = self.now + ms - 1;
        let session_ms = self.scenario.settings["broker.session.timeout.ms"];
        let crashes_all = rng.one_in(2);
        for host in 0..self.brokers {
            if host == h {
                self.schedule_outages(host, crash_at, rng);
            } else if crashes_all || rng.one_in(3) {
                self.schedule_outages(host, crash_at - rng.below(ms.min(session_ms)), rng);
            }
        }
    }

    /// Cuts a host's power. Half of the time, it fails again soon after its return.
    fn schedule_outages(&mut self, host: usize, mut at: Millis, rng: &mut Rng) {
        let session_ms = self.scenario.settings["broker.session.timeout.ms"];
        for _ in 0..1 + rng.below(2_u8) {
            let down_ms = 1 + rng.below(3 * session_ms);
            let kind = *rng.pick(&[StopKind::TotalPowerCut, StopKind::TotalPowerCut, StopKind::PowerCut]);
            self.at(at, Event::NodeFault { host, fault: NodeFault::Outage(kind, down_ms) });
            at += down_ms + rng.below(session_ms);
        }
    }
}
