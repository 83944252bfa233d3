//! A rate measured over a sliding window of samples (KIP-13).

use super::sensors::Sensor;
use super::{QuotaWindow, duration_ms};
use kq_base::types::Millis;
use std::collections::VecDeque;

#[derive(Debug)]
struct Sample {
    started_at: Millis,
    /// One window after the sample's last value.
    expires_at: Millis,
    total: f64,
}

#[derive(Debug, Default)]
pub struct SampledRate {
    /// Oldest first.
    samples: VecDeque<Sample>,
}

impl SampledRate {
    pub fn record(&mut self, now: Millis, window: QuotaWindow, amount: f64) {
        while self.samples.front().is_some_and(|sample| sample.expires_at <= now) {
            self.samples.pop_front();
        }
        let expires_at = now.saturating_add(window.length_ms());
        match self.samples.back_mut() {
            Some(sample) if now - sample.started_at < window.sample_ms => {
                sample.total += amount;
                sample.expires_at = expires_at;
            }
            _ => self.samples.push_back(Sample { started_at: now, expires_at, total: amount }),
        }
    }

    /// The pause that brings the rate down to `limit`, if `extra` were recorded too: (rate - limit) / limit, times the
    /// measured time. 0 if the rate is within the limit.
    pub fn delay_ms(&self, now: Millis, window: QuotaWindow, limit: f64, extra: f64) -> Millis {
        let current = || self.samples.iter().filter(|sample| sample.expires_at > now);
        let total = extra + current().map(|sample| sample.total).sum::<f64>();
        let elapsed_ms = current().next().map_or(0, |oldest| now - oldest.started_at);
        // As in Kafka, missing samples count as empty ones, and the started sample adds to them.
        let measured_ms = elapsed_ms.max(window.measured_ms_min().saturating_add(elapsed_ms % window.sample_ms));
        duration_ms(total, limit).saturating_sub(measured_ms).max(0)
    }
}

impl Sensor for SampledRate {
    fn expires_at(&self) -> Millis {
        self.samples.back().map_or(0, |sample| sample.expires_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: QuotaWindow = QuotaWindow { samples: 11, sample_ms: 1_000 };

    #[test]
    fn the_delay_is_the_excess_over_the_measured_time() {
        let mut rate = SampledRate::default();
        rate.record(0, WINDOW, WINDOW.allowance(100.0));
        assert_eq!(rate.delay_ms(0, WINDOW, 100.0, 0.0), 0);
        assert_eq!(rate.delay_ms(0, WINDOW, 100.0, 500.0), 5_000);
        rate.record(0, WINDOW, 500.0);
        for (now, delay_ms) in [(0, 5_000), (400, 4_600), (3_400, 4_600), (10_999, 4_001), (11_000, 0)] {
            assert_eq!(rate.delay_ms(now, WINDOW, 100.0, 0.0), delay_ms, "at {now}");
        }
        assert_eq!(rate.delay_ms(0, WINDOW, 150.0, 0.0), 0, "a raised quota applies at once");
    }

    #[test]
    fn a_client_that_obeys_the_delay_gets_its_quota() {
        let mut rate = SampledRate::default();
        let mut now = 0;
        let mut sent = 0.0;
        while now < 600_000 {
            rate.record(now, WINDOW, 100.0);
            sent += 100.0;
            now += rate.delay_ms(now, WINDOW, 1_000.0, 0.0).max(1);
            assert!(rate.samples.len() <= 13);
        }
        assert!((950.0..1_050.0).contains(&(sent / 600.0)), "{sent}");
    }

    #[test]
    fn extreme_limits_and_windows_do_not_overflow() {
        let rate = SampledRate::default();
        assert_eq!(rate.delay_ms(5, WINDOW, 0.0, 0.0), 0);
        assert_eq!(rate.delay_ms(5, WINDOW, 0.0, 1.0), Millis::MAX - 10_000);
        assert_eq!(rate.delay_ms(5, WINDOW, f64::MAX, 1e18), 0);
        assert_eq!(rate.delay_ms(5, QuotaWindow::new(1, 1_000), 10.0, 15.0), 500);
        assert_eq!(rate.delay_ms(5, QuotaWindow::new(i32::MAX, Millis::MAX), 1.0, 1e9), 0);
    }
}
