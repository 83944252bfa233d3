//! Warns of a broker that commits keep waiting for, by outlier detection against its peers.
//!
//! A slow broker is never demoted automatically. Load, network distance and CPU starvation cause the same waits as a
//! failing disk, and the reports cannot tell them apart, so the operator decides.
//!
//! Each leader reports how long its commits wait for each ISR member. These waits are compared only within one leader's
//! report, and thus only between brokers that share partitions with that leader.

use super::Observer;
use crate::controller::ControllerContext;
use crate::healing::{DirReport, HealthReport};
use kq_base::collections::SmallMap;
use kq_base::monitoring::health::Problem;
use kq_base::types::{Millis, NodeId};
use kq_config::excerpt;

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

    fn is_overdue(&self, follower: NodeId) -> bool {
        self.0.get(&follower).is_some_and(|waits| waits.overdue > 0)
    }

    /// Whether most leaders of a follower wait much longer for it than for another one. A single leader's wait may be
    /// the fault of that leader's link.
    fn is_singled_out(&self, follower: NodeId) -> bool {
        self.0.get(&follower).is_some_and(|waits| waits.singled_out * 2 > waits.leaders)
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
    /// The warning about a slow broker.
    pub(super) fn slowness_warning(&self, cx: &ControllerContext, waits: &LongWaits, node: NodeId) -> Option<Problem> {
        let cause = self.slowness_cause(cx, waits, node)?;
        let hint = if cx.image().is_slow_broker(node) {
            "it is only in the ISRs that need it; check its disk and network, or stop it meanwhile".to_owned()
        } else {
            format!(
                "unless its load explains that, run `kq broker demote {node} --leave-isrs` and check its disk and \
                 network; `kq broker promote {node}` undoes the demotion"
            )
        };
        Some(Problem { node, kind: "broker_slow", is_warning: true, cause, hint })
    }

    /// Names the log directory if the broker's own measurements explain the waits, and otherwise describes the waits.
    fn slowness_cause(&self, cx: &ControllerContext, waits: &LongWaits, id: NodeId) -> Option<String> {
        let own = self.report(cx, id)?;
        if self.do_commits_wait_for_disk(cx, waits, id, own) {
            let cause = slow_dir_cause(own.slowest_dir()?);
            // Leaders also measure a broker that has left their ISRs, although their commits do not wait for it.
            return Some(if cx.image().is_slow_broker(id) {
                cause
            } else {
                format!("{cause}, and commits wait for them")
            });
        }
        if let Some(dir) = self.slow_probes(cx, id) {
            return Some(slow_dir_cause(dir));
        }
        if waits.is_singled_out(id) {
            return Some("it took much longer to acknowledge records than other followers".to_owned());
        }
        self.slow_leader(cx, id, own)
    }

    /// The log directory that is much slower than another broker's, whether or not a client waits for it.
    pub(super) fn slow_probes(&self, cx: &ControllerContext, id: NodeId) -> Option<&DirReport> {
        let dir = self.report(cx, id)?.slowest_dir().filter(|dir| dir.probe_ms > cx.tuning().slow_ms)?;
        let is_faster = |report: &HealthReport| is_far_below(cx, probe_ms(report), dir.probe_ms);
        self.peer_reports(cx, id).find(|(_, report)| is_faster(report))?;
        Some(dir)
    }

    /// Each follower of a leader, with the longer of the leader's wait for it and its own view of its disk.
    fn follower_delays<'a>(
        &'a self,
        cx: &'a ControllerContext,
        leader: &'a HealthReport,
    ) -> impl Iterator<Item = (NodeId, Millis)> {
        leader.follower_waits_ms.iter().filter_map(move |(id, ms)| Some((*id, disk_ms(self.report(cx, *id)?).max(*ms))))
    }

    /// Whether commits wait for a broker's disk, as a leader or as a follower, while another broker is much faster.
    fn do_commits_wait_for_disk(
        &self,
        cx: &ControllerContext,
        waits: &LongWaits,
        id: NodeId,
        own: &HealthReport,
    ) -> bool {
        let slow_ms = cx.tuning().slow_ms;
        let own_ms = own.own_wait_ms.unwrap_or(0);
        if own_ms > slow_ms && self.follower_delays(cx, own).any(|(_, ms)| is_far_below(cx, ms, own_ms)) {
            return true;
        }

        // Waits stay in the reports for a while after their load has ended.
        let is_slow_now = probe_ms(own).max(own.sync_wait_ms) > slow_ms;
        let is_overdue = own_ms > slow_ms || waits.is_overdue(id);
        if !is_slow_now || !is_overdue {
            return false;
        }
        let has_fast_peer = self.peer_reports(cx, id).any(|(_, peer)| has_idle_disk(cx, peer, disk_ms(own)));
        waits.is_singled_out(id) || (disk_ms(own) > slow_ms && has_fast_peer)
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
}

fn slow_dir_cause(dir: &DirReport) -> String {
    format!("synced writes in log directory {} are much slower than on another broker", excerpt(&dir.path))
}
