//! Duration histogram with doubling buckets (100 µs, 200 µs, … 52 s). Unlike that of `prometheus-client`, it takes no
//! lock, because every request records a value.

const BUCKETS: usize = 20;
const FIRST_US: u64 = 100;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Histogram {
    buckets: [u64; BUCKETS + 1],
    count: u64,
    sum_us: u64,
}

impl Histogram {
    /// Records one duration, in microseconds.
    pub(crate) fn record(&mut self, us: u64) {
        let index = us.saturating_sub(1) / FIRST_US;
        let index = (u64::BITS - index.leading_zeros()) as usize;
        self.buckets[index.min(BUCKETS)] += 1;
        self.count += 1;
        self.sum_us = self.sum_us.saturating_add(us);
    }

    /// Adds the durations of another histogram.
    pub(crate) fn add(&mut self, other: &Histogram) {
        self.buckets.iter_mut().zip(other.buckets).for_each(|(count, more)| *count += more);
        self.count += other.count;
        self.sum_us = self.sum_us.saturating_add(other.sum_us);
    }

    /// Number of recorded durations.
    pub(crate) fn count(&self) -> u64 {
        self.count
    }

    pub(crate) fn sum_seconds(&self) -> f64 {
        self.sum_us as f64 / 1e6
    }

    /// Each bucket's upper bound in seconds, and its own count. `f64::MAX` stands for infinity.
    pub(crate) fn buckets(&self) -> [(f64, u64); BUCKETS + 1] {
        std::array::from_fn(|i| (if i == BUCKETS { f64::MAX } else { (FIRST_US << i) as f64 / 1e6 }, self.buckets[i]))
    }
}

#[cfg(test)]
mod tests {
    use super::Histogram;

    #[test]
    fn bounds_are_inclusive() {
        let mut h = Histogram::default();
        [0, 100, 101, 200, 201, u64::MAX].into_iter().for_each(|us| h.record(us));
        assert_eq!(h.buckets()[..3], [(0.0001, 2), (0.0002, 2), (0.0004, 1)]);
        assert_eq!(h.buckets().last(), Some(&(f64::MAX, 1)));
    }
}
