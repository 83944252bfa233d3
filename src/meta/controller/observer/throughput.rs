//! How many bytes each broker's disks have recently moved.

use kq_base::collections::SmallMap;
use kq_base::types::{Millis, NodeId};
use std::collections::VecDeque;

/// Each broker's disk throughput, as a sliding-window average over the cumulative byte counts in its reports.
#[derive(Debug, Default)]
pub(super) struct Throughput {
    /// Each broker's recent totals, oldest first.
    samples: SmallMap<NodeId, VecDeque<(Millis, u64)>>,
}

impl Throughput {
    /// Keeps the samples that span the last `span_ms`.
    pub(crate) fn record(&mut self, now: Millis, id: NodeId, moved: u64, span_ms: Millis) {
        let samples = self.samples.get_or_insert_default(id);
        samples.push_back((now, moved));
        while samples.get(1).is_some_and(|(at, _)| *at <= now.saturating_sub(span_ms)) {
            samples.pop_front();
        }
    }

    /// Drops the samples of a broker that has restarted or is gone.
    pub(crate) fn retain(&mut self, keeps: impl Fn(NodeId) -> bool) {
        self.samples.retain(|id, _| keeps(*id));
    }

    /// In bytes per second.
    pub(crate) fn rate(&self, id: NodeId) -> u64 {
        let ends = self.samples.get(&id).and_then(|samples| samples.front().zip(samples.back()));
        let Some(((start, before), (end, after))) = ends else { return 0 };
        after.saturating_sub(*before).saturating_mul(1_000) / end.abs_diff(*start).max(1)
    }
}
