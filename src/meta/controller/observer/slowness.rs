//! Finds a broker that commits keep waiting for, while a peer carries a like load with ease.
//!
//! Each leader reports how long its commits wait for each member. A broker is compared only with the members of the same
//! reports, so brokers that share no partition are judged apart.

use super::{FaultHistory, Observer};
use crate::collections::SmallMap;
use crate::config::excerpt;
use crate::health::Problem;
use crate::meta::controller::context::Context;
use crate::meta::healing::{HealthReport, SLOW_FACTOR};
use crate::types::{Millis, NodeId};
use std::collections::BTreeSet;

/// The highest load that is like a peer's, in percent of that, for the disks and for the link. Replicas store the same bytes,
/// so the first allows only for reports from different times, and a broker that catches up counts as busy. The bytes that
/// a broker sends depend on the few partitions that it leads.
const LIKE_LOAD_PERCENT: [u64; 2] = [125, 200];

pub(super) struct Slowness {
    pub cause: String,
    /// It is also slow as a follower.
    pub delays_writes: bool,
    /// The brokers that have no such delay.
    peers: Vec<NodeId>,
}

/// How the leaders' commits wait for each follower.
#[derive(Default)]
pub(super) struct LongWaits(SmallMap<NodeId, FollowerWaits>);

#[derive(Default)]
struct FollowerWaits {
    /// The number of leaders that have waited for it.
    leaders: usize,
    /// Those that wait much less for another follower, each with its wait for this one.
    long: Vec<(NodeId, Millis)>,
}

impl LongWaits {
    pub fn new(observer: &Observer, cx: &dyn Context, reports: &[(NodeId, &HealthReport)]) -> LongWaits {
        let mut all = LongWaits::default();
        for &(leader, report) in reports {
            let shortest_ms = observer.follower_delays(cx, report).map(|(_, ms)| ms).min();
            for (&follower, &ms) in report.round_trips_ms.iter().filter(|(follower, _)| **follower != leader) {
                let waits = all.0.get_or_insert_default(follower);
                waits.leaders += 1;
                if ms > cx.tuning().slow_ms && shortest_ms.is_some_and(|shortest_ms| is_far_below(shortest_ms, ms)) {
                    waits.long.push((leader, ms));
                }
            }
        }
        all
    }
}

fn probe_ms(report: &HealthReport) -> Millis {
    report.slowest_dir().map_or(0, |dir| dir.probe_ms)
}

fn is_far_below(ms: Millis, slow_ms: Millis) -> bool {
    ms.saturating_mul(SLOW_FACTOR) <= slow_ms
}

/// A broker's own view of its disk.
fn disk_ms(report: &HealthReport) -> Millis {
    probe_ms(report).max(report.own_wait_ms.unwrap_or(0))
}

fn has_idle_disk(report: &HealthReport, slow_ms: Millis) -> bool {
    is_far_below(disk_ms(report), slow_ms)
}

impl Observer {
    /// Returns the reason to demote a broker.
    pub(super) fn judge_speed(
        &self,
        cx: &dyn Context,
        waits: &LongWaits,
        id: NodeId,
        history: &mut FaultHistory,
    ) -> Option<Slowness> {
        let since = history.slow_since.take().unwrap_or(cx.now());
        let slowness = self.slowness(cx, waits, id)?;
        if !slowness.peers.iter().any(|peer| self.has_like_load(cx, *peer, id)) {
            return None;
        }

        history.slow_since = Some(since);
        let is_lasting = cx.now().saturating_sub(since) >= cx.tuning().lasting_ms;
        (is_lasting && leaves_enough_peers(cx, id, &slowness)).then_some(slowness)
    }

    /// The warning about a slow broker that is not demoted.
    pub(super) fn slowness_warning(&self, cx: &dyn Context, waits: &LongWaits, node: NodeId) -> Option<Problem> {
        let cause =
            self.slowness(cx, waits, node).map(|slowness| slowness.cause).or_else(|| self.slow_probes(cx, node))?;
        let hint =
            format!("unless its load explains that, run `kq broker demote {node}` and check its disk and network");
        Some(Problem { node, kind: "broker_slow", is_warning: true, cause, hint })
    }

    /// Describes a disk that is much slower than another broker's, whether or not a client waits for it.
    pub(super) fn slow_probes(&self, cx: &dyn Context, id: NodeId) -> Option<String> {
        let dir = self.report(cx, id)?.slowest_dir().filter(|dir| dir.probe_ms > cx.tuning().slow_ms)?;
        let is_faster = |report: &HealthReport| is_far_below(probe_ms(report), dir.probe_ms);
        self.peer_reports(cx, id).find(|(_, report)| is_faster(report))?;
        Some(format!("synced writes in log directory {} are much slower than on another broker", excerpt(&dir.path)))
    }

    fn slowness(&self, cx: &dyn Context, waits: &LongWaits, id: NodeId) -> Option<Slowness> {
        let own = self.report(cx, id)?;
        self.slow_member(cx, waits, id, own).or_else(|| self.slow_leader(cx, id, own))
    }

    /// Each follower of a leader, with the longer of the leader's wait for it and its own view of its disk.
    fn follower_delays<'a>(
        &'a self,
        cx: &'a dyn Context,
        leader: &'a HealthReport,
    ) -> impl Iterator<Item = (NodeId, Millis)> {
        leader.round_trips_ms.iter().filter_map(move |(id, ms)| Some((*id, disk_ms(self.report(cx, *id)?).max(*ms))))
    }

    /// A long wait may be the fault of the leader's link. It counts if most leaders agree, or if the follower is known to have a
    /// fault. One slow disk among several delays only a few leaders.
    fn is_wait_confirmed(&self, cx: &dyn Context, id: NodeId, waits: &FollowerWaits) -> bool {
        let is_demoted = || cx.image().tables().demotions.get(&id).is_some_and(|mark| mark.cause.is_some());
        match waits.long.len() {
            0 => false,
            count => count * 2 > waits.leaders || is_demoted() || self.slow_probes(cx, id).is_some(),
        }
    }

    /// Whether its own commits, or those of the leaders that it follows, wait much less for another follower.
    fn slow_member(&self, cx: &dyn Context, waits: &LongWaits, id: NodeId, own: &HealthReport) -> Option<Slowness> {
        let mut peers = BTreeSet::new();
        let mut add_faster = |report: &HealthReport, slow_ms: Millis| {
            let faster = self.follower_delays(cx, report).filter(|(_, ms)| is_far_below(*ms, slow_ms));
            peers.extend(faster.map(|(peer, _)| peer));
            !peers.is_empty()
        };
        let is_own_disk_slow = own.own_wait_ms.is_some_and(|ms| ms > cx.tuning().slow_ms && add_faster(own, ms));
        let waits = waits.0.get(&id);
        let cause = match is_own_disk_slow {
            true => "its synced writes took much longer than those of its followers",
            false if waits.is_some_and(|waits| self.is_wait_confirmed(cx, id, waits)) => {
                "it took much longer to acknowledge records than other followers"
            }
            false => return None,
        };

        for (leader, ms) in waits.into_iter().flat_map(|waits| &waits.long) {
            if let Some(report) = self.report(cx, *leader) {
                add_faster(report, *ms);
            }
        }
        Some(Slowness { cause: cause.to_owned(), delays_writes: true, peers: peers.into_iter().collect() })
    }

    /// Whether it waits for all of its followers, although they and its own disk are at ease. With one follower, either may be at fault.
    fn slow_leader(&self, cx: &dyn Context, id: NodeId, own: &HealthReport) -> Option<Slowness> {
        let followers = &own.round_trips_ms;
        let ms = *followers.values().min().filter(|ms| followers.len() > 1 && **ms > cx.tuning().slow_ms)?;
        // A follower that waits as long for all of its own followers has a full link too.
        let has_idle_link = |report: &HealthReport| {
            let waits = report.round_trips_ms.iter().filter(|(other, _)| **other != id);
            waits.map(|(_, wait_ms)| *wait_ms).min().is_none_or(|wait_ms| is_far_below(wait_ms, ms))
        };
        let is_at_ease =
            |id: &NodeId| self.report(cx, *id).is_some_and(|it| has_idle_disk(it, ms) && has_idle_link(it));
        (has_idle_disk(own, ms) && followers.keys().all(is_at_ease)).then(|| Slowness {
            cause: "its records took long to reach each of its followers".to_owned(),
            delays_writes: false,
            peers: followers.keys().copied().collect(),
        })
    }

    /// Whether neither the disks nor the link of broker `id` have much more to do than those of `peer`.
    fn has_like_load(&self, cx: &dyn Context, peer: NodeId, id: NodeId) -> bool {
        let limits = self.throughput.rates(peer).into_iter().zip(LIKE_LOAD_PERCENT);
        let limits = limits.map(|(rate, percent)| cx.tuning().idle_rate.max(rate.saturating_mul(percent) / 100));
        self.throughput.rates(id).into_iter().zip(limits).all(|(rate, limit)| rate <= limit)
    }
}

/// The brokers that share its partitions take over its load, so at least half of them must stay in service.
fn leaves_enough_peers(cx: &dyn Context, id: NodeId, slowness: &Slowness) -> bool {
    let is_out = |other: &&NodeId| {
        let mark = cx.image().tables().demotions.get_or_default(*other);
        let is_in_the_way = mark.cause.is_some() && (mark.is_slow || !slowness.delays_writes);
        **other != id && is_in_the_way && cx.is_active_broker(**other)
    };
    if !cx.image().tables().demotions.iter().any(|(other, _)| is_out(&other)) {
        return true;
    }

    let partitions = cx.image().topics().flat_map(|topic| &topic.partitions);
    let group: BTreeSet<&NodeId> =
        partitions.filter(|it| it.replicas.contains(&id)).flat_map(|it| &it.replicas).collect();
    group.iter().copied().filter(is_out).count() < group.len() / 2
}
