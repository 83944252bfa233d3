//! Limits the rate at which this broker copies the replicas that self-healing moves to it.
//!
//! Only progress on a replica's backlog is charged, so a move ends however fast its partition is written. The throttle
//! applies while the metadata has the move, so there is no setting to remove afterwards.

use super::replication::bytes_per_second;
use super::{HostedReplica, ReplicaManager, State};
use crate::broker::context::Cx;
use crate::pacing::RateLimiter;
use crate::replica::FetchPartitionResponse;
use crate::types::{LogId, Millis, Offset};
use std::collections::BTreeMap;
use std::ops::Range;

#[derive(Debug, Default)]
pub(super) struct HealingThrottle {
    throttle: RateLimiter,
    /// The rate at which the bytes so far were charged.
    rate: i64,
    /// The lowest number of offsets by which each replica has been behind its leader.
    pub lowest_lags: BTreeMap<LogId, i64>,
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

impl ReplicaManager {
    /// When a throttled replica may fetch again, and how many bytes at once. An operator's throttle applies too.
    pub fn fetch_quota(&self, cx: &Cx<'_, '_>, hosted: &HostedReplica) -> Option<(Millis, u32)> {
        let manual = Self::is_follower_throttled(cx.image, cx.node, hosted)
            .then(|| (self.follower_throttle_free_at(cx.now), cx.settings.cluster.replica.follower_throttled_rate));
        let own = &self.replication.healing_throttle;
        let healing = healing_rate(cx, hosted)
            .map(|rate| (if rate == own.rate { own.throttle.free_at(cx.now) } else { cx.now }, rate));
        let (free_at, rate) = manual.into_iter().chain(healing).reduce(|a, b| (a.0.max(b.0), a.1.min(b.1)))?;
        Some((free_at, bytes_per_second(rate)))
    }

    /// Charges a response whose batches were appended at `from`.
    pub(super) fn charge_healing(
        &mut self,
        cx: &Cx<'_, '_>,
        log: LogId,
        from: Offset,
        response: &FetchPartitionResponse<'_>,
    ) {
        let Some(hosted) = self.hosted(log) else { return };
        let (Some(rate), State::Following(follower)) = (healing_rate(cx, hosted), &hosted.state) else { return };
        let copied = from..follower.end();
        if copied.is_empty() || response.batches.is_empty() || response.high_watermark < 0 {
            return;
        }
        let own = &mut self.replication.healing_throttle;
        if own.rate != rate {
            own.throttle = RateLimiter::default();
            own.rate = rate;
        }
        let bytes = own.backlog_bytes(log, copied, response.high_watermark, response.batches.len() as u64);
        own.throttle.charge(cx.now, rate, bytes);
    }
}

/// `None` unless self-healing is copying this replica.
fn healing_rate(cx: &Cx<'_, '_>, hosted: &HostedReplica) -> Option<i64> {
    let topic = hosted.name.topic_id;
    let index = hosted.name.partition;
    let is_copying =
        cx.image.healing_move(topic, index)?.to == cx.node && !cx.image.partition(topic, index)?.isr.contains(&cx.node);
    is_copying.then(|| i64::try_from(cx.state.internal.healing.copy_bytes_per_second).unwrap_or(i64::MAX))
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
