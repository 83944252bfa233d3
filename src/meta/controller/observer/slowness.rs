//! Finds a broker whose disk or network is persistently much slower than those of the others.
//!
//! Load alone causes long waits too, so a broker is slow only while it also moves [few bytes](super::throughput), or
//! while its disk is unhealthy under a load that another broker carries with ease.

use super::{FaultHistory, Observer};
use crate::config::excerpt;
use crate::meta::controller::context::Context;
use crate::meta::healing::{SLOW_FACTOR, SLOW_FLOOR_DIVISOR, UNHEALTHY_PROBE_DIVISOR};
use crate::types::{Millis, NodeId};

/// A bulk load delays all followers of a sound leader, so without other leaders to compare, it is slow only
/// beyond this many times the floor.
const LEADER_FLOORS: Millis = 2;
/// It must stay slow for the stall timeout divided by this. Each report is already the median of five measurements.
const PERIOD_DIVISOR: Millis = 5;
/// A load is comparable with one that is up to this many times as high.
const COMPARABLE_LOAD_FACTOR: u64 = 2;

pub(super) struct Slowness {
    pub cause: String,
    /// It is also slow as a follower.
    pub delays_writes: bool,
}

fn median(mut values: Vec<Millis>) -> Option<Millis> {
    values.sort_unstable();
    values.get(values.len() / 2).copied()
}

impl Observer {
    pub(super) fn judge_speed(
        &self,
        cx: &dyn Context,
        id: NodeId,
        history: &mut FaultHistory,
        stall_timeout_ms: Millis,
    ) -> Option<Slowness> {
        let since = history.slow_since.take().unwrap_or(cx.now());
        let floor_ms = stall_timeout_ms / SLOW_FLOOR_DIVISOR;

        let load = |id: NodeId| self.throughput.load(id, stall_timeout_ms);
        if load(id).is_disk_busy {
            history.disk_busy_at = Some(cx.now());
        }
        // The followers of a sound leader may all be busy with other brokers' traffic.
        let followers = self.report(cx, id).map(|report| &report.round_trips_ms).filter(|trips| !trips.is_empty());
        if load(id).is_busy() || followers.is_some_and(|trips| trips.keys().all(|id| load(*id).is_disk_busy)) {
            history.busy_at = Some(cx.now());
        }

        let slowness = self.slow_disk(cx, id, floor_ms).or_else(|| self.slow_replication(cx, id, floor_ms))?;
        // Records that it sends from the page cache do not explain why it is slow to store others.
        let busy_at = if slowness.delays_writes { history.disk_busy_at } else { history.busy_at };
        // The reports have the waits of a load for up to a stall timeout after its end.
        let is_busy = busy_at.is_some_and(|at| cx.now().saturating_sub(at) <= stall_timeout_ms);
        if is_busy && !self.is_too_slow_for_load(cx, id, stall_timeout_ms) {
            return None;
        }

        history.slow_since = Some(since);
        // The other brokers take over the load, which must not get them demoted in turn.
        let mut marks = cx.image().tables().demotions.iter();
        let is_first = marks.all(|(other, mark)| {
            let is_in_the_way = mark.cause.is_some() && (mark.is_slow || !slowness.delays_writes);
            !is_in_the_way || *other == id || !cx.is_active_broker(*other)
        });
        (is_first && cx.now().saturating_sub(since) >= stall_timeout_ms / PERIOD_DIVISOR).then_some(slowness)
    }

    /// Whether requests may time out on its disk, although another broker's disk is fast under a comparable load.
    fn is_too_slow_for_load(&self, cx: &dyn Context, id: NodeId, stall_timeout_ms: Millis) -> bool {
        let probe_ms = self.report(cx, id).and_then(|report| report.slowest_dir()).map_or(0, |dir| dir.probe_ms);
        if probe_ms <= stall_timeout_ms / UNHEALTHY_PROBE_DIVISOR {
            return false;
        }
        let rate_min = self.throughput.mean_disk_rate(id) / COMPARABLE_LOAD_FACTOR;
        self.peer_reports(cx, id).any(|(peer, report)| {
            let is_fast = report.slowest_dir().is_some_and(|dir| dir.probe_ms <= probe_ms / SLOW_FACTOR);
            is_fast && self.throughput.mean_disk_rate(peer) / report.dirs.len() as u64 >= rate_min
        })
    }

    fn slow_disk(&self, cx: &dyn Context, id: NodeId, floor_ms: Millis) -> Option<Slowness> {
        let dir = self.report(cx, id)?.slowest_dir().filter(|dir| dir.probe_ms > floor_ms)?;
        let others_ms =
            median(self.peer_reports(cx, id).filter_map(|(_, report)| Some(report.slowest_dir()?.probe_ms)).collect())?;
        (dir.probe_ms >= others_ms.saturating_mul(SLOW_FACTOR)).then(|| {
            let (path, probe_ms) = (excerpt(&dir.path), dir.probe_ms);
            let cause = format!(
                "synced writes took {probe_ms} ms in log directory {path}, and {others_ms} ms on other brokers"
            );
            Slowness { cause, delays_writes: true }
        })
    }

    /// Compares the replication to and from a broker with that between the others.
    fn slow_replication(&self, cx: &dyn Context, id: NodeId, floor_ms: Millis) -> Option<Slowness> {
        let (mut as_follower, mut between_others) = (Vec::new(), Vec::new());
        for (follower, ms) in self.peer_reports(cx, id).flat_map(|(_, report)| &report.round_trips_ms) {
            if *follower == id { &mut as_follower } else { &mut between_others }.push(*ms);
        }
        let others_ms = median(between_others);
        let limit_ms = floor_ms.max(others_ms.unwrap_or(0).saturating_mul(SLOW_FACTOR));
        let are_most_slow = as_follower.iter().filter(|ms| **ms > limit_ms).count() * 2 > as_follower.len();
        if let (true, Some(others_ms), Some(ms)) = (are_most_slow, others_ms, median(as_follower)) {
            let cause = format!("it took {ms} ms to acknowledge records, and other followers {others_ms} ms");
            return Some(Slowness { cause, delays_writes: true });
        }
        // With one follower, either may be at fault. Once it follows, it can be compared with the others.
        let followers = &self.report(cx, id)?.round_trips_ms;
        let limit_ms = if others_ms.is_some() { limit_ms } else { floor_ms.saturating_mul(LEADER_FLOORS) };
        let ms = *followers.values().min().filter(|ms| **ms > limit_ms)?;
        // The delay is the leader's only if the followers' own disks do not explain it.
        let has_fast_disk = |id: &NodeId| {
            let dir = self.report(cx, *id).and_then(|it| it.slowest_dir());
            dir.is_some_and(|dir| dir.probe_ms <= floor_ms.max(ms / SLOW_FACTOR))
        };
        (followers.len() > 1 && followers.keys().all(has_fast_disk)).then(|| Slowness {
            cause: format!("its records took at least {ms} ms to reach each of its followers"),
            delays_writes: false,
        })
    }
}
