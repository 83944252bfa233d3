//! [`Window`]: limits the bytes that are queued for a disk or a follower to what it completes in a short time.

use super::NodeState;
use crate::types::Millis;

const QUEUE_MS_MAX: Millis = 100;
/// A queue takes at most the stall timeout divided by this.
const STALL_DIVISOR: Millis = 100;
/// The rate that the smallest window assumes.
const FLOOR_BYTES_PER_MS: u64 = 8 << 10;
const LIGHT_DIVISOR: u64 = 16;
/// A device may slow down at any time, for example when a cloud volume has used up its credits.
const LIMIT_BYTES_MAX: u64 = 64 << 20;
/// For the same reason, a window starts again from its floor after it has been empty for this long.
const IDLE_MS: Millis = 1_000;

/// The times and sizes that separate live traffic from bulk traffic.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QueueLimits {
    /// The time for which bulk traffic may delay live traffic.
    pub queue_ms: Millis,
    /// The smallest window, which is the guaranteed share of bulk traffic.
    pub floor_bytes: u64,
}

impl QueueLimits {
    pub fn of(state: &NodeState) -> QueueLimits {
        let queue_ms = (state.internal.healing.stall_timeout_ms / STALL_DIVISOR).clamp(1, QUEUE_MS_MAX);
        QueueLimits { queue_ms, floor_bytes: queue_ms as u64 * FLOOR_BYTES_PER_MS }
    }

    /// Up to this size, traffic does not wait for a window.
    pub fn light_bytes(self) -> u64 {
        self.floor_bytes / LIGHT_DIVISOR
    }
}

#[derive(Debug, Default)]
pub(crate) struct Window {
    queued_bytes: u64,
    /// The floor applies if it is higher.
    limit_bytes: u64,
    measurement: Measurement,
    /// The shortest measurement, which is the part of the delay that no smaller window removes.
    shortest_ms: Option<Millis>,
    recent_ms: Millis,
}

/// Times the bytes that were queued at one moment.
#[derive(Debug, Default)]
struct Measurement {
    since: Millis,
    bytes: u64,
    completed_bytes: u64,
}

impl Window {
    pub fn limit_bytes(&self, limits: QueueLimits) -> u64 {
        self.limit_bytes.max(limits.floor_bytes)
    }

    /// About the longest time that the queue has recently taken.
    pub fn recent_ms(&self) -> Millis {
        self.recent_ms
    }

    /// A request of any size may be added while this is not zero.
    pub fn free_bytes(&self, limits: QueueLimits) -> u64 {
        self.limit_bytes(limits).saturating_sub(self.queued_bytes)
    }

    #[inline]
    pub fn add(&mut self, now: Millis, bytes: u64) {
        if self.queued_bytes == 0 {
            if now - self.measurement.since > IDLE_MS {
                self.limit_bytes = 0;
            }
            self.measurement = Measurement { since: now, ..Measurement::default() };
        }
        self.queued_bytes += bytes;
        if self.measurement.since == now {
            self.measurement.bytes += bytes;
        }
    }

    /// Takes completed bytes out of the window.
    pub fn complete(&mut self, now: Millis, bytes: u64, limits: QueueLimits) {
        let was_in_use = self.queued_bytes.max(self.measurement.bytes) >= self.limit_bytes(limits) / 2;
        self.queued_bytes -= bytes;
        self.measurement.completed_bytes += bytes;
        // The completions of one round arrive together, and say nothing about the time of the next.
        if self.measurement.since == now {
            self.measurement = Measurement { since: now, bytes: self.queued_bytes, completed_bytes: 0 };
            return;
        }
        if self.measurement.completed_bytes < self.measurement.bytes {
            return;
        }

        let elapsed_ms = (now - self.measurement.since).max(1);
        let shortest_ms = self.shortest_ms.map_or(elapsed_ms, |ms| ms.min(elapsed_ms));
        let allowed_ms = limits.queue_ms.max(2 * shortest_ms.min(limits.queue_ms));
        let sustained = self.measurement.completed_bytes * allowed_ms as u64 / elapsed_ms as u64;

        // A small write may have had a burst's speed, and a quick one may not have used the device fully.
        let limit = self.limit_bytes(limits);
        let highest = if was_in_use { (2 * limit).min(LIMIT_BYTES_MAX) } else { limit };
        let lowest = if elapsed_ms > allowed_ms { 0 } else { limit / 4 * 3 };
        self.limit_bytes = sustained.clamp(lowest, highest);
        self.shortest_ms = Some(shortest_ms);
        self.recent_ms = elapsed_ms.max(self.recent_ms * 3 / 4);
        self.measurement = Measurement { since: now, bytes: self.queued_bytes, completed_bytes: 0 };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: QueueLimits = QueueLimits { queue_ms: 150, floor_bytes: 1_000_000 };

    /// Keeps the window full on a device, and returns its limit.
    fn fill(window: &mut Window, now: &mut Millis, latency_ms: Millis, bytes_per_ms: u64) -> u64 {
        for _ in 0..20 {
            let bytes = window.free_bytes(LIMITS);
            window.add(*now, bytes);
            *now += latency_ms + (bytes / bytes_per_ms) as Millis;
            window.complete(*now, bytes, LIMITS);
        }
        window.limit_bytes(LIMITS)
    }

    #[test]
    fn the_limit_follows_the_rate_of_the_device() {
        let window = &mut Window::default();
        let now = &mut 0;
        assert_eq!(fill(window, now, 0, 100_000), 15_000_000);
        assert_eq!(fill(window, now, 0, 20_000), 3_000_000);
        assert_eq!(fill(window, now, 0, 100), LIMITS.floor_bytes);
        assert_eq!(fill(window, now, 0, 1_000_000), LIMIT_BYTES_MAX);
    }

    #[test]
    fn a_long_latency_does_not_close_the_window() {
        assert!(fill(&mut Window::default(), &mut 0, 160, 100_000) > 10_000_000);
    }
}
