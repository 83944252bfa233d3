//! [`Throttles`]: limits the rate at which replicas outside the ISR are copied.
//!
//! The operator throttles leaders and followers with settings (KIP-73). The throttle of self-healing applies while the metadata
//! has the move, so there is no setting to remove afterwards. Only progress on a replica's backlog is charged to it, so a move
//! ends however fast its partition is written.

use super::partition::partition_of;
use super::{HostedReplica, Replicas, State};
use crate::broker::context::Cx;
use kq_base::limits::RateLimiter;
use kq_base::types::{LogId, Millis, NodeId, Offset};
use kq_replica::FetchPartitionResponse;
use std::collections::BTreeMap;
use std::ops::Range;

#[derive(Debug, Default)]
pub(crate) struct Throttles {
    leader: RateLimiter,
    follower: RateLimiter,
    healing: HealingThrottle,
}

#[derive(Debug, Default)]
struct HealingThrottle {
    throttle: RateLimiter,
    /// The rate at which the bytes so far were charged.
    rate: i64,
    /// The lowest number of offsets by which each replica has been behind its leader.
    lowest_lags: BTreeMap<LogId, i64>,
}

impl HealingThrottle {
    /// The part of `bytes` that has shortened the backlog. `copied` must not be empty.
    fn backlog_bytes(&mut self, log: LogId, copied: Range<Offset>, high_watermark: Offset, bytes: u64) -> u64 {
        let count = copied.end - copied.start;
        let lag = (high_watermark - copied.end).max(0);
        let lowest = self.lowest_lags.entry(log).or_insert(high_watermark - copied.start);
        let gained = (*lowest - lag).clamp(0, count);
        *lowest = lag.min(*lowest);
        bytes.saturating_mul(gained.unsigned_abs()) / count.unsigned_abs()
    }
}

impl Throttles {
    /// When a throttled replica may fetch again, and how many bytes at once.
    pub(crate) fn fetch_quota(&self, cx: &Cx<'_, '_>, hosted: &HostedReplica) -> Option<(Millis, u32)> {
        let mut quota = None;
        if is_follower_throttled(cx, hosted) {
            quota = Some((self.follower.free_at(cx.now), cx.settings.cluster.replica.follower_throttled_rate));
        }
        if let Some(rate) = healing_rate(cx, hosted) {
            let free_at = if rate == self.healing.rate { self.healing.throttle.free_at(cx.now) } else { cx.now };
            quota = Some(quota.map_or((free_at, rate), |(at, lowest)| (at.max(free_at), lowest.min(rate))));
        }
        quota.map(|(free_at, rate)| (free_at, bytes_per_second(rate)))
    }

    pub(super) fn charge_follower(&mut self, cx: &Cx<'_, '_>, hosted: &HostedReplica, bytes: usize) {
        if bytes > 0 && is_follower_throttled(cx, hosted) {
            self.follower.charge(cx.now, cx.settings.cluster.replica.follower_throttled_rate, bytes as u64);
        }
    }

    /// Charges a response whose batches were appended at `from`.
    pub(super) fn charge_healing(
        &mut self,
        cx: &Cx<'_, '_>,
        hosted: &HostedReplica,
        from: Offset,
        response: &FetchPartitionResponse<'_>,
    ) {
        let State::Following(follower) = &hosted.state else { unreachable!("only a follower gets responses") };
        let copied = from..follower.end();
        if let Some(rate) = healing_rate(cx, hosted)
            && !copied.is_empty()
            && !response.batches.is_empty()
            && response.high_watermark >= 0
        {
            let own = &mut self.healing;
            if own.rate != rate {
                own.throttle = RateLimiter::default();
                own.rate = rate;
            }
            let bytes = own.backlog_bytes(follower.log, copied, response.high_watermark, response.batches.len() as u64);
            own.throttle.charge(cx.now, rate, bytes);
        }
    }

    pub(super) fn forget_lag(&mut self, log: LogId) {
        self.healing.lowest_lags.remove(&log);
    }

    /// Forgets the bytes replicated so far, so that they are not charged against a new rate.
    pub(crate) fn reset(&mut self) {
        self.leader = RateLimiter::default();
        self.follower = RateLimiter::default();
    }

    /// When a follower may be sent more data, and how many bytes at once.
    pub(crate) fn follower_quota(
        &self,
        cx: &Cx<'_, '_>,
        replicas: &Replicas,
        log: LogId,
        node: NodeId,
    ) -> (Millis, u32) {
        if replicas.hosted(log).is_some_and(|hosted| is_leader_throttled(cx, hosted, node)) {
            (self.leader.free_at(cx.now), bytes_per_second(cx.settings.cluster.replica.leader_throttled_rate))
        } else {
            (cx.now, u32::MAX)
        }
    }

    /// Charges bytes that were sent to a follower.
    pub(super) fn charge_leader(&mut self, cx: &Cx<'_, '_>, replicas: &Replicas, log: LogId, node: NodeId, bytes: u64) {
        if replicas.hosted(log).is_some_and(|hosted| is_leader_throttled(cx, hosted, node)) {
            self.leader.charge(cx.now, cx.settings.cluster.replica.leader_throttled_rate, bytes);
        }
    }
}

fn is_leader_throttled(cx: &Cx<'_, '_>, hosted: &HostedReplica, follower: NodeId) -> bool {
    hosted.settings.leader_throttled.has(hosted.name.partition, cx.node)
        && hosted.leader().is_ok_and(|leader| !leader.waits_for(follower))
}

fn is_follower_throttled(cx: &Cx<'_, '_>, hosted: &HostedReplica) -> bool {
    hosted.settings.follower_throttled.has(hosted.name.partition, cx.node)
        && partition_of(cx.state, hosted).is_some_and(|known| !known.isr.contains(&cx.node))
}

/// Capping each fetch at one second's worth of bytes enforces the rate from the first byte.
fn bytes_per_second(rate: i64) -> u32 {
    u32::try_from(rate.max(1)).unwrap_or(u32::MAX)
}

/// `None` unless self-healing is copying this replica.
fn healing_rate(cx: &Cx<'_, '_>, hosted: &HostedReplica) -> Option<i64> {
    let topic = hosted.name.topic_id;
    let index = hosted.name.partition;
    let is_copying =
        cx.image.healing_move(topic, index)?.to == cx.node && !cx.image.partition(topic, index)?.isr.contains(&cx.node);
    if is_copying {
        Some(i64::try_from(cx.state.settings.healing.copy_bytes_per_second).unwrap_or(i64::MAX))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_writes_are_not_charged() {
        let mut throttle = HealingThrottle::default();
        let fetches = [(0..100, 1_000), (100..200, 1_250), (200..300, 1_250), (300..400, 1_250), (400..500, 1_250)];
        let charged = fetches.map(|(copied, end)| throttle.backlog_bytes(LogId(1), copied, end, 1_000));
        assert_eq!(charged, [1_000, 0, 0, 500, 1_000]);
    }
}
