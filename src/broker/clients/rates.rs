//! [`Rates`]: a connection's traffic and throttling over the last 15 to 30 seconds.

use kq_base::types::Millis;

const WINDOW_MS: Millis = 15_000;
/// A young connection's first request must not look like a high rate.
const ELAPSED_MS_MIN: Millis = 1_000;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Measure {
    BytesIn,
    BytesOut,
    ThrottledMs,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Rates {
    window_end: Millis,
    /// Both are indexed by [`Measure`].
    current: [u64; 3],
    previous: [u64; 3],
}

impl Rates {
    pub(crate) fn new(now: Millis) -> Rates {
        Rates { window_end: now.saturating_add(WINDOW_MS), current: [0; 3], previous: [0; 3] }
    }

    #[inline]
    pub(crate) fn add(&mut self, now: Millis, measure: Measure, amount: u64) {
        if now >= self.window_end {
            self.roll(now);
        }
        self.current[measure as usize] += amount;
    }

    /// The amounts per second, indexed by [`Measure`].
    pub(crate) fn per_second(mut self, now: Millis, opened_at: Millis) -> [u64; 3] {
        if now >= self.window_end {
            self.roll(now);
        }
        let elapsed_ms = (now - opened_at.max(self.window_end - 2 * WINDOW_MS)).max(ELAPSED_MS_MIN).unsigned_abs();
        std::array::from_fn(|at| (self.previous[at] + self.current[at]).saturating_mul(1_000).div_ceil(elapsed_ms))
    }

    #[cold]
    fn roll(&mut self, now: Millis) {
        let skipped = (now - self.window_end) / WINDOW_MS;
        self.previous = if skipped == 0 { self.current } else { [0; 3] };
        self.current = [0; 3];
        self.window_end += (skipped + 1) * WINDOW_MS;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_follows_the_last_two_windows() {
        let mut rates = Rates::new(0);
        for second in 0..100 {
            rates.add(second * 1_000, Measure::BytesIn, 500);
            assert_eq!(rates.per_second(second * 1_000 + 999, 0)[0] / 2, 250, "second {second}");
        }
        assert_eq!(rates.per_second(100_000 + 2 * WINDOW_MS, 0), [0; 3]);
    }
}
