//! [`Observer`]: detects faulty brokers from their health reports. Reports arrive with heartbeats and trigger the
//! reviews, so no timer is needed.

mod demotion;
mod links;
mod slowness;

pub(super) use demotion::{manual_demotion_records, stale_flag_records};

use crate::controller::ControllerContext;
use crate::healing::HealthReport;
use demotion::DemotionChange;
use kq_base::collections::SmallMap;
use kq_base::types::{Millis, NodeId};
use kq_config::{BrokerSettings, excerpt};
use links::{Links, first_few};

/// How long a broker must stay unreachable to be demoted, in heartbeat intervals. If it was only paused, its followers
/// withdraw their reports sooner than that.
const UNREACHABLE_HEARTBEATS: Millis = 2;

/// The active controller's failure detector for brokers that still send heartbeats. It keeps each broker's latest
/// report and fault history in memory. A review checks each broker for a stalled disk, unreachability and broken links,
/// and proposes to start or end its automatic demotion. A slow broker only causes a warning.
#[derive(Debug, Default)]
pub(super) struct Observer {
    reports: SmallMap<NodeId, ReceivedReport>,
    histories: SmallMap<NodeId, FaultHistory>,
    /// A new controller acts once all brokers have had time to report, or leadership would move to the last of them.
    first_review_at: Millis,
    next_review_at: Millis,
    /// Since when there have been broken links that no demotion explains.
    unexplained_since: Option<Millis>,
}

/// The cluster-wide view of all reports. It is built once per review, which keeps a review linear in their size.
pub(super) struct Overview {
    links: Links,
}

#[derive(Debug)]
struct ReceivedReport {
    at: Millis,
    epoch: i64,
    report: HealthReport,
}

/// Since when each kind of fault has been observed on one broker. A fault must persist before it causes a demotion.
#[derive(Clone, Copy, Debug, Default)]
struct FaultHistory {
    /// Since when its followers have failed to reach it while its heartbeats arrived.
    suspected_since: Option<Millis>,
    /// Stays set until all followers that try reach the broker, or it has been free of faults for long enough to end a
    /// demotion.
    is_unreachable: bool,
    /// Since when this broker has been an end of all the broken links in question.
    common_since: Option<Millis>,
    good_since: Option<Millis>,
    /// The number of recent automatic demotions.
    demotions: u32,
}

/// The result of the review of one broker.
pub(super) struct Review {
    id: NodeId,
    history: FaultHistory,
    pub demotion_change: Option<DemotionChange>,
}

impl Observer {
    pub(crate) fn new(cx: &ControllerContext, now: Millis) -> Observer {
        Observer { first_review_at: now.saturating_add(report_interval_ms(cx)), ..Observer::default() }
    }

    /// Stores a broker's report, and returns whether a review is due. A report without replica sizes keeps the previous
    /// ones.
    pub(crate) fn receive(&mut self, now: Millis, id: NodeId, epoch: i64, mut report: HealthReport) -> bool {
        let previous = self.reports.remove(&id).filter(|previous| previous.epoch == epoch);
        let previous = previous.map(|previous| previous.report).unwrap_or_default();
        let is_urgent = previous.damaged != report.damaged
            || !previous.lagging_dirs().eq(report.lagging_dirs())
            || !previous.stalled_dirs().map(|dir| dir.id).eq(report.stalled_dirs().map(|dir| dir.id));
        if report.other_bytes_max.is_none() {
            report.sizes = previous.sizes;
            report.other_bytes_max = previous.other_bytes_max;
        }
        self.reports.insert(id, ReceivedReport { at: now, epoch, report });
        now >= self.first_review_at && (is_urgent || now >= self.next_review_at)
    }

    /// Begins a review of the registered brokers, and forgets the others. `brokers` is sorted.
    pub(crate) fn begin_review(
        &mut self,
        now: Millis,
        settings: &BrokerSettings,
        brokers: &[NodeId],
        overview: &Overview,
    ) {
        self.next_review_at = now.saturating_add(settings.cluster.broker_heartbeat_interval_ms.max(1) / 2);
        let is_registered = |id: NodeId| brokers.binary_search(&id).is_ok();
        self.reports.retain(|id, _| is_registered(*id));
        self.histories.retain(|id, _| is_registered(*id));
        self.unexplained_since = overview.links.has_unexplained().then_some(self.unexplained_since.unwrap_or(now));
    }

    pub(crate) fn overview(&self, cx: &ControllerContext) -> Overview {
        let reports: Vec<_> = self.sound_reports(cx).collect();
        Overview { links: Links::new(cx, &reports) }
    }

    /// Checks one broker for faults. Call [`Observer::conclude`] before the next broker's review, which depends on the
    /// result.
    pub(crate) fn review(&self, cx: &ControllerContext, overview: &Overview, id: NodeId) -> Review {
        let mut history = self.histories.get(&id).copied().unwrap_or_default();
        let unreachable = self.judge_reachability(cx, &overview.links, id, &mut history);
        let broken_link = judge_links(cx, &overview.links, id, &mut history);
        let stalled = self.report(cx, id).and_then(|report| report.stalled_dirs().next());
        let stalled = stalled.map(|dir| format!("writes to log directory {} stalled", excerpt(&dir.path)));
        let fault = stalled.or(unreachable).or(broken_link);
        let demotion_change = self.review_demotion(cx, id, &mut history, fault);
        Review { id, history, demotion_change }
    }

    pub(crate) fn conclude(&mut self, review: &Review) {
        self.histories.insert(review.id, review.history);
    }

    /// Forgets a broker's past faults.
    pub(crate) fn forget(&mut self, id: NodeId) {
        self.histories.remove(&id);
    }

    pub(crate) fn is_unreachable(&self, id: NodeId) -> bool {
        self.histories.get(&id).is_some_and(|history| history.is_unreachable)
    }

    pub(crate) fn has_reported_after(&self, id: NodeId, time: Millis) -> bool {
        self.reports.get(&id).is_some_and(|received| received.at > time)
    }

    /// A broker's latest report; `None` if it is stale.
    pub(crate) fn report(&self, cx: &ControllerContext, id: NodeId) -> Option<&HealthReport> {
        let cluster = &cx.settings().cluster;
        // A standalone node sends no heartbeats, and reports whenever storage does.
        self.report_within(cx, id, if cluster.is_cluster() { cluster.broker_session_timeout_ms } else { Millis::MAX })
    }

    pub(crate) fn report_within(
        &self,
        cx: &ControllerContext,
        id: NodeId,
        age_max_ms: Millis,
    ) -> Option<&HealthReport> {
        let received = self.reports.get(&id)?;
        let is_current = cx.image().broker(id)?.epoch == received.epoch;
        (is_current && cx.now().saturating_sub(received.at) <= age_max_ms).then_some(&received.report)
    }

    pub(crate) fn is_suspected_unreachable(&self, id: NodeId) -> bool {
        self.histories.get(&id).is_some_and(|history| history.suspected_since.is_some())
    }

    /// The reports of the active brokers, except stalled ones, whose metadata may be stale.
    fn sound_reports<'a>(&'a self, cx: &'a ControllerContext) -> impl Iterator<Item = (NodeId, &'a HealthReport)> {
        let active = cx.image().brokers().filter(|broker| broker.is_active());
        let reports = active.filter_map(move |broker| Some((broker.id, self.report(cx, broker.id)?)));
        reports.filter(|(_, report)| report.stalled_dirs().next().is_none())
    }

    fn peer_reports<'a>(
        &'a self,
        cx: &'a ControllerContext,
        id: NodeId,
    ) -> impl Iterator<Item = (NodeId, &'a HealthReport)> {
        self.sound_reports(cx).filter(move |(peer, _)| *peer != id)
    }

    /// Returns the cause if most of a broker's followers cannot reach it.
    fn judge_reachability(
        &self,
        cx: &ControllerContext,
        links: &Links,
        id: NodeId,
        history: &mut FaultHistory,
    ) -> Option<String> {
        let window_ms = report_interval_ms(cx).saturating_mul(UNREACHABLE_HEARTBEATS);
        let is_running = cx.is_active_broker(id) && self.report_within(cx, id, window_ms).is_some();
        let failing = links.failing_majority(id).filter(|_| is_running);
        if links.is_reached_by_all(id) {
            history.is_unreachable = false;
        }

        history.suspected_since = failing.map(|_| history.suspected_since.unwrap_or(cx.now()));
        if cx.now().saturating_sub(history.suspected_since?) < window_ms {
            return None;
        }
        history.is_unreachable = true;
        let followers = first_few(failing?.iter().map(NodeId::to_string));
        Some(format!("its followers ({followers}) could not reach it while its heartbeats arrived"))
    }
}

/// Returns the cause if broken links require this broker to be demoted, or to stay demoted.
fn judge_links(cx: &ControllerContext, links: &Links, id: NodeId, history: &mut FaultHistory) -> Option<String> {
    history.common_since = links.is_common(id).then_some(history.common_since.unwrap_or(cx.now()));
    let is_auto_demoted = cx.image().tables().demotions.get_or_default(&id).cause.is_some();
    let is_due = match is_auto_demoted {
        true => links.needs_demotion(cx, id),
        false => is_lasting(cx, history.common_since) && links.culprit() == Some(id),
    };
    is_due.then(|| links.cause(id))
}

/// Whether more than a session timeout has passed. By then all broken links are reported, and a broker that has simply
/// stopped is fenced.
fn is_lasting(cx: &ControllerContext, since: Option<Millis>) -> bool {
    since.is_some_and(|since| cx.now().saturating_sub(since) > cx.settings().cluster.broker_session_timeout_ms)
}

fn report_interval_ms(cx: &ControllerContext) -> Millis {
    cx.settings().cluster.broker_heartbeat_interval_ms.max(1)
}
