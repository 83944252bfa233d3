//! A fixed-size latency histogram. It covers 1 ns to 584 years with an error of less than 1 percent.

use serde_json::{Map, Value, json};
use std::fmt::Write;
use std::time::Duration;

const SIGNIFICANT_DIGITS: u8 = 2;
/// The first bar holds all latencies below 2 to this power, in nanoseconds.
const FIRST_BAR_BITS: u32 = 6;
const BAR_CHARS: u64 = 40;

/// Counts of latencies, in nanoseconds.
#[derive(Clone)]
pub struct Histogram {
    buckets: hdrhistogram::Histogram<u64>,
    /// The sum, minimum and maximum are exact. The buckets would round them.
    sum_ns: u128,
    min_ns: u64,
    max_ns: u64,
}

impl Default for Histogram {
    fn default() -> Self {
        let buckets =
            hdrhistogram::Histogram::<u64>::new_with_max(u64::MAX, SIGNIFICANT_DIGITS).expect("the bounds are valid");
        Histogram { buckets, sum_ns: 0, min_ns: u64::MAX, max_ns: 0 }
    }
}

fn ms(ns: u64) -> f64 {
    ns as f64 / 1e6
}

impl Histogram {
    /// Records `latency` with a weight of `times`.
    pub fn add(&mut self, latency: Duration, times: u64) {
        let ns = u64::try_from(latency.as_nanos()).unwrap_or(u64::MAX);
        // hdrhistogram cannot merge a histogram that holds `u64::MAX`.
        self.buckets.saturating_record_n(ns.min(u64::MAX - 1), times);
        self.sum_ns += u128::from(ns) * u128::from(times);
        self.min_ns = self.min_ns.min(ns);
        self.max_ns = self.max_ns.max(ns);
    }

    /// Adds the samples of another histogram.
    pub fn merge(&mut self, other: &Histogram) {
        self.buckets.add(&other.buckets).expect("all histograms have the same bounds");
        self.sum_ns += other.sum_ns;
        self.min_ns = self.min_ns.min(other.min_ns);
        self.max_ns = self.max_ns.max(other.max_ns);
    }

    /// The number of samples.
    pub fn count(&self) -> u64 {
        self.buckets.len()
    }

    pub fn mean_ms(&self) -> f64 {
        if self.count() == 0 { 0.0 } else { self.sum_ns as f64 / self.count() as f64 / 1e6 }
    }

    pub(crate) fn min_ms(&self) -> f64 {
        if self.count() == 0 { 0.0 } else { ms(self.min_ns) }
    }

    pub(crate) fn max_ms(&self) -> f64 {
        ms(self.max_ns)
    }

    /// The latency at quantile `part` (0 to 1), in milliseconds.
    pub fn quantile_ms(&self, part: f64) -> f64 {
        ms(self.buckets.value_at_quantile(part).min(self.max_ns))
    }

    /// Mean, minimum, maximum and percentiles, as fields of a JSON object.
    pub fn to_json(&self) -> Map<String, Value> {
        let mut fields = Map::new();
        for (name, value) in [("avg_ms", self.mean_ms()), ("min_ms", self.min_ms()), ("max_ms", self.max_ms())] {
            fields.insert(name.into(), json!(value));
        }
        for (name, part) in [
            ("p50_ms", 0.5),
            ("p90_ms", 0.9),
            ("p95_ms", 0.95),
            ("p99_ms", 0.99),
            ("p999_ms", 0.999),
            ("p9999_ms", 0.9999),
        ] {
            fields.insert(name.into(), json!(self.quantile_ms(part)));
        }
        fields
    }

    /// Renders one line per power of two between the minimum and maximum, with a count, a cumulative percentage and a
    /// bar.
    pub fn bars(&self) -> String {
        let mut text = String::new();
        let end_ns = |bar: usize| u64::MAX >> (u64::BITS - FIRST_BAR_BITS - bar as u32);
        let start_ns = |bar: usize| if bar == 0 { 0 } else { end_ns(bar - 1) + 1 };
        let counts: Vec<u64> = (0..=(u64::BITS - FIRST_BAR_BITS) as usize)
            .map(|bar| self.buckets.count_between(start_ns(bar), end_ns(bar)))
            .collect();
        let seen = |at: Option<usize>| at.unwrap_or(0);
        let first = seen(counts.iter().position(|&count| count > 0));
        let last = seen(counts.iter().rposition(|&count| count > 0));
        let most = counts.iter().copied().max().unwrap_or(0).max(1);
        let mut so_far = 0;
        for (doubling, &count) in counts.iter().enumerate().take(last + 1).skip(first).filter(|_| self.count() > 0) {
            so_far += count;
            let to = ms(end_ns(doubling));
            let bar = "#".repeat((u128::from(count) * u128::from(BAR_CHARS)).div_ceil(u128::from(most)) as usize);
            let part = 100.0 * so_far as f64 / self.count() as f64;
            let _ = writeln!(text, "  < {to:>10.3} ms {count:>10} {part:>7.3} % {bar}");
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_latency_is_kept_within_one_percent() {
        for ns in [0, 1, 63, 64, 65, 127, 128, 129, 1_000, 65_535, 65_536, 123_456_789, u64::MAX / 3, u64::MAX] {
            let mut histogram = Histogram::default();
            let mut slowest = Histogram::default();
            histogram.add(Duration::from_nanos(ns), 3);
            slowest.add(Duration::MAX, 1);
            histogram.merge(&slowest);
            let median = histogram.quantile_ms(0.5);
            assert!((ms(ns)..=ms(ns) * 1.01).contains(&median), "{ns}: {median}");
            assert_eq!((histogram.count(), histogram.min_ms(), histogram.max_ms()), (4, ms(ns), ms(u64::MAX)));
        }
    }

    #[test]
    fn quantiles_are_close() {
        let mut histogram = Histogram::default();
        (1..=1_000u64).for_each(|ms| histogram.add(Duration::from_millis(ms), 1));
        for (part, want) in [(0.5, 500.0), (0.95, 950.0), (0.99, 990.0), (1.0, 1_000.0)] {
            let got = histogram.quantile_ms(part);
            assert!((want..want * 1.02).contains(&got), "{part}: {got}");
        }
        assert_eq!((histogram.count(), histogram.mean_ms(), histogram.max_ms()), (1_000, 500.5, 1_000.0));
        assert_eq!(histogram.min_ms(), 1.0);
        assert_eq!(Histogram::default().quantile_ms(0.5), 0.0);
    }

    #[test]
    fn a_bar_for_each_doubling() {
        let mut histogram = Histogram::default();
        assert_eq!(histogram.bars(), "");
        histogram.add(Duration::from_micros(100), 30);
        histogram.add(Duration::from_micros(400), 10);
        let bars = histogram.bars();
        let lines: Vec<&str> = bars.lines().collect();
        assert_eq!(lines.len(), 3, "{bars}");
        assert!(lines[0].ends_with(&"#".repeat(40)) && lines[0].contains("75.000 %"), "{bars}");
        assert!(lines[1].contains(" 0 ") && lines[2].contains("100.000 %"), "{bars}");
    }
}
