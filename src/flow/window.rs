//! [`CongestionWindow`]: limits the bytes queued for a disk or a follower to what it completes in a short time.

use super::Tuning;
use kq_base::types::Millis;

/// A delay-based congestion window, modelled as in TCP BBR: the limit is the measured delivery rate times a target
/// delay.
///
/// Each measurement times how long the bytes queued at one moment take to complete. The target is `queue_ms`, or twice
/// the minimum delay if that is longer, up to twice `queue_ms`. As in slow start, the limit at most doubles per
/// measurement, and only if half of it was in use. It restarts at the floor after an idle period, and every `memory_ms`
/// to measure the minimum delay again.
#[derive(Debug, Default)]
pub struct CongestionWindow {
    queued_bytes: u64,
    /// The measured limit. `Tuning::floor_bytes` applies if it is higher.
    limit_bytes: u64,
    measurement: Measurement,
    /// The minimum delay since the last restart: the latency that a smaller window would not remove.
    shortest_ms: Option<Millis>,
    /// When the window last restarted at the floor.
    restarted_at: Millis,
}

/// Times the bytes that were queued at one moment.
#[derive(Debug, Default)]
struct Measurement {
    since: Millis,
    bytes: u64,
    completed_bytes: u64,
}

impl CongestionWindow {
    pub(crate) fn limit_bytes(&self, tuning: &Tuning) -> u64 {
        self.limit_bytes.max(tuning.floor_bytes)
    }

    /// A request of any size may be added while this is not zero.
    #[inline]
    pub fn free_bytes(&self, tuning: &Tuning) -> u64 {
        self.limit_bytes(tuning).saturating_sub(self.queued_bytes)
    }

    #[inline]
    pub fn add(&mut self, now: Millis, bytes: u64, tuning: &Tuning) {
        let was_idle = self.queued_bytes == 0 && now - self.measurement.since > tuning.period_ms;
        if was_idle || now - self.restarted_at > tuning.memory_ms {
            self.limit_bytes = 0;
            self.shortest_ms = None;
            self.restarted_at = now;
        }
        if self.queued_bytes == 0 {
            self.measurement = Measurement { since: now, ..Measurement::default() };
        }
        self.queued_bytes += bytes;
        if self.measurement.since == now {
            self.measurement.bytes += bytes;
        }
    }

    /// Removes completed bytes from the window, whose target delay is `queue_ms`. Returns whether a measurement ended.
    pub fn complete(&mut self, now: Millis, bytes: u64, queue_ms: Millis, tuning: &Tuning) -> bool {
        let was_in_use = self.queued_bytes.max(self.measurement.bytes) >= self.limit_bytes(tuning) / 2;
        self.queued_bytes -= bytes;
        self.measurement.completed_bytes += bytes;
        // The completions of one round arrive together, and say nothing about the time of the next.
        if self.measurement.since == now {
            self.measurement = Measurement { since: now, bytes: self.queued_bytes, completed_bytes: 0 };
            return false;
        }
        if self.measurement.completed_bytes < self.measurement.bytes {
            return false;
        }

        let elapsed_ms = (now - self.measurement.since).max(1);
        let shortest_ms = self.shortest_ms.map_or(elapsed_ms, |ms| ms.min(elapsed_ms));
        let allowed_ms = queue_ms.max(2 * shortest_ms.min(queue_ms));
        let sustained = self.measurement.completed_bytes * allowed_ms as u64 / elapsed_ms as u64;

        // Bound the change. A small write may have run at a device's burst rate, which overestimates it, and a write
        // that met the target may not have saturated the device, which underestimates it.
        let limit = self.limit_bytes(tuning);
        let highest = if was_in_use { (2 * limit).min(tuning.window_bytes_max) } else { limit };
        let lowest = if elapsed_ms > allowed_ms { 0 } else { limit / 4 * 3 };
        self.limit_bytes = sustained.clamp(lowest, highest);
        self.shortest_ms = Some(shortest_ms);
        self.measurement = Measurement { since: now, bytes: self.queued_bytes, completed_bytes: 0 };
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TUNING: &Tuning = &Tuning::DEFAULT;

    /// Keeps the window full on a device, and returns its limit.
    fn fill(window: &mut CongestionWindow, now: &mut Millis, latency_ms: Millis, bytes_per_ms: u64) -> u64 {
        for _ in 0..20 {
            let bytes = window.free_bytes(TUNING);
            window.add(*now, bytes, TUNING);
            *now += latency_ms + (bytes / bytes_per_ms) as Millis;
            window.complete(*now, bytes, TUNING.queue_ms, TUNING);
        }
        window.limit_bytes(TUNING)
    }

    #[test]
    fn the_limit_follows_the_rate_of_the_device() {
        let window = &mut CongestionWindow::default();
        let now = &mut 0;
        assert_eq!(fill(window, now, 0, 100_000) / 100_000, 150);
        assert_eq!(fill(window, now, 0, 20_000) / 20_000, 150);
        assert_eq!(fill(window, now, 0, 100), TUNING.floor_bytes);
        assert_eq!(fill(window, now, 1, 1_000_000), TUNING.window_bytes_max);
    }

    #[test]
    fn a_latency_that_has_grown_is_learned_anew() {
        let window = &mut CongestionWindow::default();
        let now = &mut 0;
        fill(window, now, 1, 100_000);
        while *now < TUNING.memory_ms {
            fill(window, now, 160, 100_000);
        }
        assert!(fill(window, now, 160, 100_000) > 10_000_000);
    }

    #[test]
    fn a_long_latency_does_not_close_the_window() {
        assert!(fill(&mut CongestionWindow::default(), &mut 0, 160, 100_000) > 10_000_000);
    }
}
