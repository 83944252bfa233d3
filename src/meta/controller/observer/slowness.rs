//! Finds a broker that commits keep waiting for, by outlier detection against its peers.
//!
//! The broker is demoted only if its own measurements show a slow disk, while a peer under a comparable load is
//! `slow_factor` times faster. Network distance, load and CPU starvation cause the same waits as seen from a leader, so
//! a leader's waits alone only raise a warning.
//!
//! Each leader reports how long its commits wait for each ISR member. These waits are compared only within one leader's
//! report, and thus only between brokers that share partitions with that leader.

use super::{FaultHistory, Observer};
use crate::controller::ControllerContext;
use crate::healing::HealthReport;
use kq_base::collections::SmallMap;
use kq_base::monitoring::health::Problem;
use kq_base::types::{Millis, NodeId};
use kq_config::excerpt;
use std::collections::BTreeSet;

/// The leaders' reported commit waits, tallied by follower.
#[derive(Default)]
pub(super) struct LongWaits(SmallMap<NodeId, FollowerWaits>);

/// How many leaders see one follower as slow.
#[derive(Default)]
struct FollowerWaits {
    /// The number of leaders that report a wait for this follower.
    leaders: usize,
    /// The number of those whose wait exceeds `Tuning::slow_ms`.
    overdue: usize,
    /// The number of the overdue ones that wait much less for another follower.
    singled_out: usize,
}

impl LongWaits {
    pub(crate) fn new(observer: &Observer, cx: &ControllerContext, reports: &[(NodeId, &HealthReport)]) -> LongWaits {
        let mut all = LongWaits::default();
        for &(leader, report) in reports {
            let shortest_ms = observer.follower_delays(cx, report).map(|(_, ms)| ms).min();
            for (&follower, &ms) in report.follower_waits_ms.iter().filter(|(follower, _)| **follower != leader) {
                let waits = all.0.get_or_insert_default(follower);
                waits.leaders += 1;
                if ms > cx.tuning().slow_ms {
                    waits.overdue += 1;
                    waits.singled_out +=
                        usize::from(shortest_ms.is_some_and(|shortest_ms| is_far_below(cx, shortest_ms, ms)));
                }
            }
        }
        all
    }
}

fn probe_ms(report: &HealthReport) -> Millis {
    report.slowest_dir().map_or(0, |dir| dir.probe_ms)
}

fn is_far_below(cx: &ControllerContext, ms: Millis, slow_ms: Millis) -> bool {
    ms.saturating_mul(cx.tuning().slow_factor) <= slow_ms
}

/// A broker's disk latency by its own measurements. Commit and sync waits count half, because flow control lets even a
/// healthy disk queue `slow_ms` of work.
fn disk_ms(report: &HealthReport) -> Millis {
    probe_ms(report).max(report.own_wait_ms.unwrap_or(0).max(report.sync_wait_ms) / 2)
}

fn has_idle_disk(cx: &ControllerContext, report: &HealthReport, slow_ms: Millis) -> bool {
    is_far_below(cx, disk_ms(report), slow_ms)
}

impl Observer {
    /// Returns the cause if a broker is to be demoted for a slow disk.
    pub(super) fn judge_speed(
        &self,
        cx: &ControllerContext,
        waits: &LongWaits,
        id: NodeId,
        history: &mut FaultHistory,
    ) -> Option<String> {
        let since = history.slow_since.take().unwrap_or(cx.now());
        let own = self.report(cx, id)?;
        let waits = waits.0.get(&id);
        let do_commits_wait =
            own.own_wait_ms.is_some_and(|ms| ms > cx.tuning().slow_ms) || waits.is_some_and(|waits| waits.overdue > 0);
        // Waits stay in the reports for a while after their load has ended.
        let is_slow_now = probe_ms(own).max(own.sync_wait_ms) > cx.tuning().slow_ms;
        if !do_commits_wait || disk_ms(own) <= cx.tuning().slow_ms || !is_slow_now {
            return None;
        }
        let is_fast_peer =
            |(peer, report)| has_idle_disk(cx, report, disk_ms(own)) && self.has_comparable_load(cx, peer, id);
        if !self.peer_reports(cx, id).any(is_fast_peer) {
            return None;
        }

        history.slow_since = Some(since);
        let is_lasting = cx.now().saturating_sub(since) >= cx.tuning().lasting_ms;
        (is_lasting && leaves_enough_peers(cx, id))
            .then(|| "its synced writes took much longer than a peer's".to_owned())
    }

    /// Whether a leader still waits much longer for a broker that was demoted as slow than for another follower. That
    /// prolongs the demotion, because a demoted broker has few measurements of its own.
    pub(super) fn is_still_waited_for(&self, cx: &ControllerContext, waits: &LongWaits, id: NodeId) -> bool {
        cx.image().is_slow_broker(id) && waits.0.get(&id).is_some_and(|waits| waits.singled_out > 0)
    }

    /// The warning about a slow broker that is not demoted.
    pub(super) fn slowness_warning(&self, cx: &ControllerContext, waits: &LongWaits, node: NodeId) -> Option<Problem> {
        let own = self.report(cx, node)?;
        let as_member = self.slow_member(cx, waits, node, own);
        let cause = as_member.or_else(|| self.slow_leader(cx, node, own)).or_else(|| self.slow_probes(cx, node))?;
        let hint = if cx.image().tables().demotions.contains(&node) {
            "it is demoted, but writes wait for it as a follower; check its disk and network, or stop it meanwhile"
                .to_owned()
        } else {
            format!("unless its load explains that, run `kq broker demote {node}` and check its disk and network")
        };
        Some(Problem { node, kind: "broker_slow", is_warning: true, cause, hint })
    }

    /// Describes a disk that is much slower than another broker's, whether or not a client waits for it.
    pub(super) fn slow_probes(&self, cx: &ControllerContext, id: NodeId) -> Option<String> {
        let dir = self.report(cx, id)?.slowest_dir().filter(|dir| dir.probe_ms > cx.tuning().slow_ms)?;
        let is_faster = |report: &HealthReport| is_far_below(cx, probe_ms(report), dir.probe_ms);
        self.peer_reports(cx, id).find(|(_, report)| is_faster(report))?;
        Some(format!("synced writes in log directory {} are much slower than on another broker", excerpt(&dir.path)))
    }

    /// Each follower of a leader, with the longer of the leader's wait for it and its own view of its disk.
    fn follower_delays<'a>(
        &'a self,
        cx: &'a ControllerContext,
        leader: &'a HealthReport,
    ) -> impl Iterator<Item = (NodeId, Millis)> {
        leader.follower_waits_ms.iter().filter_map(move |(id, ms)| Some((*id, disk_ms(self.report(cx, *id)?).max(*ms))))
    }

    /// Returns the cause if the broker's own commits, or those of most leaders that it follows, wait much longer for it
    /// than for another follower. A single leader's wait may be the fault of that leader's link.
    fn slow_member(&self, cx: &ControllerContext, waits: &LongWaits, id: NodeId, own: &HealthReport) -> Option<String> {
        let own_ms = own.own_wait_ms.unwrap_or(0);
        if own_ms > cx.tuning().slow_ms && self.follower_delays(cx, own).any(|(_, ms)| is_far_below(cx, ms, own_ms)) {
            return Some("its synced writes took much longer than those of its followers".to_owned());
        }
        let is_singled_out = waits.0.get(&id).is_some_and(|waits| waits.singled_out * 2 > waits.leaders);
        is_singled_out.then(|| "it took much longer to acknowledge records than other followers".to_owned())
    }

    /// Returns the cause if a leader waits long for all of its followers although its disk is fast, and so are their
    /// disks and links. That points to the leader's network. With only one follower, either end may be at fault.
    fn slow_leader(&self, cx: &ControllerContext, id: NodeId, own: &HealthReport) -> Option<String> {
        let followers = &own.follower_waits_ms;
        let ms = *followers.values().min().filter(|ms| followers.len() > 1 && **ms > cx.tuning().slow_ms)?;
        // A follower that waits as long for all of its own followers has a saturated link too.
        let has_idle_link = |report: &HealthReport| {
            let waits = report.follower_waits_ms.iter().filter(|(other, _)| **other != id);
            waits.map(|(_, wait_ms)| *wait_ms).min().is_none_or(|wait_ms| is_far_below(cx, wait_ms, ms))
        };
        let is_fast_peer =
            |id: &NodeId| self.report(cx, *id).is_some_and(|it| has_idle_disk(cx, it, ms) && has_idle_link(it));
        let is_link_slow = has_idle_disk(cx, own, ms) && followers.keys().all(is_fast_peer);
        is_link_slow.then(|| "its records took long to reach each of its followers".to_owned())
    }

    /// Whether the disk throughput of broker `id` is comparable to that of `peer`, or too low to explain any delay.
    fn has_comparable_load(&self, cx: &ControllerContext, peer: NodeId, id: NodeId) -> bool {
        let comparable_rate = self.throughput.rate(peer).saturating_mul(cx.tuning().comparable_load_percent) / 100;
        self.throughput.rate(id) <= comparable_rate.max(cx.tuning().idle_rate)
    }
}

/// Whether a broker may be demoted as slow. The brokers that share its partitions take over its load, so at least half
/// of that group must stay in service.
fn leaves_enough_peers(cx: &ControllerContext, id: NodeId) -> bool {
    let is_out = |other: &&NodeId| **other != id && cx.image().is_slow_broker(**other) && cx.is_active_broker(**other);
    if !cx.image().tables().demotions.iter().any(|(other, _)| is_out(&other)) {
        return true;
    }

    let partitions = cx.image().topics().flat_map(|topic| &topic.partitions);
    let group: BTreeSet<&NodeId> =
        partitions.filter(|it| it.replicas.contains(&id)).flat_map(|it| &it.replicas).collect();
    group.iter().copied().filter(is_out).count() < group.len() / 2
}
