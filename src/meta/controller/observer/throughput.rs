//! How many bytes each broker moves, and how many the brokers have shown that they can.

use crate::collections::SmallMap;
use crate::meta::healing::{HealthReport, MovedBytes};
use crate::types::{Millis, NodeId};
use std::collections::VecDeque;

/// A broker is busy unless it moves less than the sustained rate divided by this.
const FACTOR: u64 = 8;
/// A rate is sustained over this many stall timeouts, which is longer than a burst into the page cache.
const SUSTAINED_TIMEOUTS: Millis = 2;
/// The current rate is that of the last stall timeout divided by this.
const CURRENT_DIVISOR: Millis = 3;
/// Any sound disk or link moves this many bytes in a second, so a slow broker is found in a cluster that was never busy.
const BUSY_RATE_MIN: u64 = 3_000_000;
/// A shorter stall timeout makes shorter waits count as slow, which a lower rate can cause.
const FULL_RATE_TIMEOUT_MS: Millis = 15_000;

#[derive(Debug, Default)]
pub(super) struct Throughput {
    /// Each broker's recent totals, oldest first.
    samples: SmallMap<NodeId, VecDeque<(Millis, MovedBytes)>>,
    /// The highest rates that any broker has sustained, in bytes per second. The first is per log directory.
    disk_rate: u64,
    network_rate: u64,
}

/// Which of a broker's devices move enough bytes to explain long waits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Load {
    pub is_disk_busy: bool,
    pub is_network_busy: bool,
}

impl Load {
    pub fn is_busy(self) -> bool {
        self.is_disk_busy || self.is_network_busy
    }
}

impl Throughput {
    pub fn record(&mut self, now: Millis, id: NodeId, report: &HealthReport, stall_timeout_ms: Millis) {
        let moved = report.moved;
        let start = now.saturating_sub(stall_timeout_ms.saturating_mul(SUSTAINED_TIMEOUTS));
        let samples = self.samples.get_or_insert_default(id);
        samples.push_back((now, moved));
        while samples.get(1).is_some_and(|(at, _)| *at <= start) {
            samples.pop_front();
        }

        if samples[0].0 <= start {
            let rates = rates(samples[0], (now, moved));
            // Many volumes read much faster than they write.
            self.disk_rate = self.disk_rate.max(rates.written / report.dirs.len().max(1) as u64);
            self.network_rate = self.network_rate.max(rates.written.max(rates.sent));
        }
    }

    /// Drops the samples of a broker that has restarted or is gone.
    pub fn retain(&mut self, keeps: impl Fn(NodeId) -> bool) {
        self.samples.retain(|id, _| keeps(*id));
    }

    /// The bytes per second that a broker's disks have moved over all its recent samples.
    pub fn mean_disk_rate(&self, id: NodeId) -> u64 {
        self.samples.get(&id).map_or(0, |samples| rates(samples[0], samples[samples.len() - 1]).disk)
    }

    pub fn load(&self, id: NodeId, stall_timeout_ms: Millis) -> Load {
        let Some(samples) = self.samples.get(&id) else { return Load::default() };
        let last = samples[samples.len() - 1];
        let start = last.0.saturating_sub(stall_timeout_ms / CURRENT_DIVISOR);
        let first = samples.iter().rfind(|(at, _)| *at <= start).unwrap_or(&samples[0]);
        let MovedBytes { written, sent, disk } = rates(*first, last);

        let floor =
            BUSY_RATE_MIN * stall_timeout_ms.clamp(1, FULL_RATE_TIMEOUT_MS) as u64 / FULL_RATE_TIMEOUT_MS as u64;
        Load {
            is_disk_busy: disk >= floor.max(self.disk_rate / FACTOR),
            is_network_busy: written.max(sent) >= floor.max(self.network_rate / FACTOR),
        }
    }
}

/// The bytes per second between two samples.
fn rates((start, before): (Millis, MovedBytes), (end, after): (Millis, MovedBytes)) -> MovedBytes {
    let rate =
        |before: u64, after: u64| after.saturating_sub(before).saturating_mul(1_000) / end.abs_diff(start).max(1);
    MovedBytes {
        written: rate(before.written, after.written),
        sent: rate(before.sent, after.sent),
        disk: rate(before.disk, after.disk),
    }
}
