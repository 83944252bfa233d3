//! How many bytes each broker has recently moved.

use crate::collections::SmallMap;
use crate::meta::healing::MovedBytes;
use crate::types::{Millis, NodeId};
use std::collections::VecDeque;

#[derive(Debug, Default)]
pub(super) struct Throughput {
    /// Each broker's recent totals, oldest first.
    samples: SmallMap<NodeId, VecDeque<(Millis, MovedBytes)>>,
}

impl Throughput {
    /// Keeps the samples that span the last `span_ms`.
    pub fn record(&mut self, now: Millis, id: NodeId, moved: MovedBytes, span_ms: Millis) {
        let samples = self.samples.get_or_insert_default(id);
        samples.push_back((now, moved));
        while samples.get(1).is_some_and(|(at, _)| *at <= now.saturating_sub(span_ms)) {
            samples.pop_front();
        }
    }

    /// Drops the samples of a broker that has restarted or is gone.
    pub fn retain(&mut self, keeps: impl Fn(NodeId) -> bool) {
        self.samples.retain(|id, _| keeps(*id));
    }

    /// The bytes per second that a broker's disks have moved, and those that it has sent.
    pub fn rates(&self, id: NodeId) -> [u64; 2] {
        let ends = self.samples.get(&id).and_then(|samples| samples.front().zip(samples.back()));
        let Some(((start, before), (end, after))) = ends else { return [0; 2] };
        [(before.disk, after.disk), (before.sent, after.sent)]
            .map(|(before, after)| after.saturating_sub(before).saturating_mul(1_000) / end.abs_diff(*start).max(1))
    }
}
