//! The number of requests that may be in flight, adjusted to the receiver's latency and errors much as TCP adjusts
//! its congestion window.

use std::time::{Duration, Instant};

/// Each sample contributes one part in this many to the average latency.
const LATENCY_SMOOTHING: u32 = 8;
/// The receiver counts as slow if its average latency exceeds twice the baseline by this much.
const LATENCY_TOLERANCE: Duration = Duration::from_millis(20);

pub(crate) struct ConcurrencyLimit {
    limit: usize,
    max: usize,
    /// Below this, the limit grows with every success. From here on, it grows once per `limit` successes.
    threshold: usize,
    successes: usize,
    /// Requests that started before this time do not reflect the current limit.
    decreased_at: Instant,
    /// The average latency, and the baseline: the lowest average since the limit was last 1.
    latency: Option<(Duration, Duration)>,
}

impl ConcurrencyLimit {
    pub(crate) fn new(max: usize, now: Instant) -> ConcurrencyLimit {
        ConcurrencyLimit { limit: 1, max, threshold: max, successes: 0, decreased_at: now, latency: None }
    }

    pub(crate) fn get(&self) -> usize {
        self.limit
    }

    pub(crate) fn succeeded(&mut self, started_at: Instant, now: Instant) {
        let sample = now.saturating_duration_since(started_at);
        let (average, baseline) = self.latency.unwrap_or((sample, sample));
        let average = (average * (LATENCY_SMOOTHING - 1) + sample) / LATENCY_SMOOTHING;
        // The latency of a single request is not caused by concurrency.
        let baseline = if self.limit == 1 { average } else { baseline.min(average) };
        self.latency = Some((average, baseline));
        if average > baseline * 2 + LATENCY_TOLERANCE {
            self.decrease(self.limit * 3 / 4, started_at, now);
        } else if started_at >= self.decreased_at {
            self.successes += 1;
            if self.limit < self.threshold || self.successes >= self.limit {
                self.limit = (self.limit + 1).min(self.max);
                self.successes = 0;
            }
        }
    }

    pub(crate) fn failed(&mut self, started_at: Instant, now: Instant) {
        self.decrease(self.limit / 2, started_at, now);
    }

    fn decrease(&mut self, limit: usize, started_at: Instant, now: Instant) {
        if started_at >= self.decreased_at {
            self.limit = limit.max(1);
            self.threshold = self.limit;
            self.successes = 0;
            self.decreased_at = now;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The limits of 40 rounds of requests, whose latency in milliseconds depends on their number.
    fn rounds(limit: &mut ConcurrencyLimit, now: &mut Instant, latency_ms: fn(u64) -> u64) -> Vec<usize> {
        let round = |_| {
            let started_at = *now;
            let requests = limit.get();
            *now += Duration::from_millis(latency_ms(requests as u64));
            (0..requests).for_each(|_| limit.succeeded(started_at, *now));
            requests
        };
        (0..40).map(round).collect()
    }

    #[test]
    fn the_limit_follows_the_capacity_of_the_receiver() {
        let mut now = Instant::now();
        let mut limit = ConcurrencyLimit::new(16, now);
        assert_eq!(rounds(&mut limit, &mut now, |_| 10)[..6], [1, 2, 4, 8, 16, 16]);
        // The receiver handles one request at a time.
        assert!(rounds(&mut limit, &mut now, |requests| 50 * requests)[20..].iter().all(|requests| *requests <= 10));
        // The receiver is far away, but handles any number.
        rounds(&mut limit, &mut now, |_| 500);
        assert_eq!(rounds(&mut limit, &mut now, |_| 500)[39], 16);
        // Requests that fail together halve the limit once.
        (0..16).for_each(|_| limit.failed(now, now + Duration::from_secs(1)));
        assert_eq!(limit.get(), 8);
    }
}
