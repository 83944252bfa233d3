//! Estimates when a copy catches up, from the rate at which its lag has shrunk.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The rate is averaged over this time.
const WINDOW: Duration = Duration::from_secs(30);

/// The recent lag of a topic or a mirror.
#[derive(Default)]
pub struct LagHistory(VecDeque<(Instant, i64)>);

impl LagHistory {
    /// Adds a sample and returns the seconds left. `None` if the lag is unknown or does not shrink.
    pub fn seconds_left(&mut self, now: Instant, lag: Option<i64>) -> Option<u64> {
        let lag = lag?;
        // A lag that has grown says nothing about the rate of the copy, so the estimate starts at the peak.
        if self.0.front().is_some_and(|&(_, first)| first < lag) {
            self.0.clear();
        }
        while self.0.get(1).is_some_and(|&(time, _)| now.duration_since(time) >= WINDOW) {
            self.0.pop_front();
        }
        self.0.push_back((now, lag));
        if lag == 0 {
            return Some(0);
        }
        let &(since, first) = self.0.front().filter(|&&(_, first)| first > lag)?;
        Some((now.duration_since(since).as_secs_f64() * lag as f64 / (first - lag) as f64).ceil() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_estimate_follows_the_recent_rate() {
        let mut history = LagHistory::default();
        let start = Instant::now();
        let samples = [(0, 500), (1, 1_000), (2, 900), (3, 800), (40, 700), (80, 600), (120, 600), (121, 0)];
        let left = samples.map(|(seconds, lag)| history.seconds_left(start + Duration::from_secs(seconds), Some(lag)));
        assert_eq!(left, [None, None, Some(9), Some(8), Some(259), Some(240), None, Some(0)]);
        assert_eq!(history.seconds_left(start, None), None);
    }
}
