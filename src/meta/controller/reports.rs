//! The brokers' health reports, and the faults that they show. Reports arrive with heartbeats, so no timer is needed.

use super::Controller;
use super::leader_rank::LeaderRanks;
use crate::config::excerpt;
use crate::config::internal::HealingSettings;
use crate::meta::healing::HealthReport;
use crate::types::{Millis, NodeId};
use std::collections::BTreeMap;
use std::sync::Arc;

/// How long a broker must stay unreachable, in heartbeat intervals. After a pause, its followers retract sooner.
const UNREACHABLE_HEARTBEATS: Millis = 2;

/// What the active controller has observed of the brokers' health.
#[derive(Debug, Default)]
pub(super) struct Observations {
    pub reports: BTreeMap<NodeId, ReceivedReport>,
    pub histories: BTreeMap<NodeId, FaultHistory>,
    pub ranks: Arc<LeaderRanks>,
    pub ranked_at: Millis,
    /// A new controller acts once all brokers have had time to report, or leadership would move to the last of them.
    first_review_at: Millis,
    next_review_at: Millis,
}

#[derive(Debug)]
pub(super) struct ReceivedReport {
    pub at: Millis,
    pub epoch: i64,
    pub report: HealthReport,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FaultHistory {
    /// Since when its followers have failed to reach it while its heartbeats arrived.
    pub suspected_since: Option<Millis>,
    /// Lasts until a follower reaches it again, or its mark ends.
    pub is_unreachable: bool,
    pub slow_since: Option<Millis>,
    pub good_since: Option<Millis>,
    /// The number of recent automatic demotions.
    pub demotions: u32,
}

impl Controller {
    pub(super) fn begin_observing(&mut self, now: Millis) {
        let first_review_at = now.saturating_add(self.report_interval_ms());
        self.observed = Observations { first_review_at, ..Observations::default() };
        self.observed.ranks = Arc::new(self.current_ranks());
    }

    /// Takes a broker's report, and acts on it. A report without sizes keeps the previous ones.
    pub(crate) fn on_health_report(&mut self, now: Millis, id: NodeId, epoch: i64, mut report: HealthReport) {
        if !self.active || self.check_broker_epoch(id, epoch).is_err() {
            return;
        }
        self.now = now;
        let previous = self.observed.reports.remove(&id).filter(|previous| previous.epoch == epoch);
        let previous = previous.map(|previous| previous.report).unwrap_or_default();
        let is_urgent = previous.damaged != report.damaged
            || !previous.stalled_dirs().map(|dir| dir.id).eq(report.stalled_dirs().map(|dir| dir.id));
        if report.other_bytes_max.is_none() {
            (report.sizes, report.other_bytes_max) = (previous.sizes, previous.other_bytes_max);
        }
        self.observed.reports.insert(id, ReceivedReport { at: now, epoch, report });
        if now >= self.observed.first_review_at && (is_urgent || now >= self.observed.next_review_at) {
            self.observed.next_review_at = now.saturating_add(self.report_interval_ms() / 2);
            self.review_brokers();
        }
    }

    /// A broker's latest report; `None` if it is stale.
    pub(crate) fn report(&self, id: NodeId) -> Option<&HealthReport> {
        let cluster = &self.settings.cluster;
        // A standalone node sends no heartbeats, and reports whenever storage does.
        self.report_within(id, if cluster.is_cluster() { cluster.broker_session_timeout_ms } else { Millis::MAX })
    }

    pub(super) fn report_within(&self, id: NodeId, age_max_ms: Millis) -> Option<&HealthReport> {
        let received = self.observed.reports.get(&id)?;
        let is_current = self.state.broker(id)?.epoch == received.epoch;
        (is_current && self.now.saturating_sub(received.at) <= age_max_ms).then_some(&received.report)
    }

    pub(super) fn is_suspected_unreachable(&self, id: NodeId) -> bool {
        self.observed.histories.get(&id).is_some_and(|history| history.suspected_since.is_some())
    }

    fn report_interval_ms(&self) -> Millis {
        self.settings.cluster.broker_heartbeat_interval_ms.max(1)
    }

    fn review_brokers(&mut self) {
        let stall_timeout_ms = HealingSettings::of(&self.settings).stall_timeout_ms;
        let ids: Vec<NodeId> = self.state.brokers().map(|broker| broker.id).collect();
        self.observed.reports.retain(|id, _| ids.contains(id));
        self.observed.histories.retain(|id, _| ids.contains(id));
        for id in ids {
            let mut history = self.observed.histories.get(&id).copied().unwrap_or_default();
            let unreachable = self.judge_reachability(id, &mut history);
            let slow = self.judge_speed(id, &mut history, stall_timeout_ms);
            let stalled = self.report(id).and_then(|report| report.stalled_dirs().next());
            let stalled = stalled.map(|dir| format!("writes to log directory {} stalled", excerpt(&dir.path)));
            let (is_slow, slow) = (slow.as_ref().is_some_and(|slow| slow.delays_writes), slow.map(|slow| slow.cause));
            self.update_automatic_mark(id, &mut history, stalled.or(unreachable).or(slow), stall_timeout_ms);
            self.update_slow_mark(id, is_slow);
            self.observed.histories.insert(id, history);
        }
        self.apply_leader_ranks();
    }

    /// The reports of the other active brokers, except stalled ones, whose metadata may be stale.
    pub(super) fn peer_reports(&self, id: NodeId) -> impl Iterator<Item = (NodeId, &HealthReport)> {
        let peers = self.state.brokers().filter(move |peer| peer.id != id && peer.is_active());
        let reports = peers.filter_map(move |peer| Some((peer.id, self.report(peer.id)?)));
        reports.filter(|(_, report)| report.stalled_dirs().next().is_none())
    }

    /// Returns the cause if most of a broker's followers cannot reach it.
    fn judge_reachability(&self, id: NodeId, history: &mut FaultHistory) -> Option<String> {
        let window_ms = self.report_interval_ms().saturating_mul(UNREACHABLE_HEARTBEATS);
        let failing: Vec<_> = self.peer_reports(id).filter(|(_, report)| report.unreachable.contains(&id)).collect();
        let reaching = self.peer_reports(id).filter(|(_, report)| report.reachable.contains(&id)).count();
        // A single follower that reaches no leader is more likely at fault itself.
        let is_credible = failing.len() > 1 || failing.iter().any(|(_, report)| !report.reachable.is_empty());
        let is_running = self.is_active_broker(id) && self.report_within(id, window_ms).is_some();
        let is_suspected = is_running && is_credible && failing.len() > reaching;
        if failing.is_empty() && reaching > 0 {
            history.is_unreachable = false;
        }
        history.suspected_since = is_suspected.then_some(history.suspected_since.unwrap_or(self.now));
        if self.now.saturating_sub(history.suspected_since?) < window_ms {
            return None;
        }
        history.is_unreachable = true;
        let followers: Vec<String> = failing.iter().map(|(follower, _)| follower.to_string()).collect();
        Some(format!("its followers ({}) could not reach it while its heartbeats arrived", followers.join(", ")))
    }
}
