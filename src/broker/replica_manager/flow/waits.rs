//! [`CommitWaits`]: times how long commits wait for one broker, in one partition at a time.

use kq_base::types::{LogId, Millis, Offset};
use kq_flow::Tuning;
use std::collections::VecDeque;

/// A sliding window of recent commit waits for one broker. Its median filters out single slow syncs. Only one offset is
/// timed at once, as in TCP's classic RTT sampling, so the cost does not grow with the number of partitions.
#[derive(Debug, Default)]
pub(super) struct CommitWaits {
    pub timed: Option<Timed>,
    /// The broker's partitions had new records in the current scan.
    pub has_traffic: bool,
    recent_ms: VecDeque<Millis>,
    measured_at: Millis,
}

/// The measurement in progress: a commit waits for the broker to sync `log` up to `offset`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timed {
    pub log: LogId,
    pub offset: Offset,
    pub since: Millis,
    /// As of the last scan that found the records still waiting.
    pub waited_ms: Millis,
}

impl CommitWaits {
    pub(crate) fn add(&mut self, now: Millis, waited_ms: Millis, tuning: &Tuning) {
        self.recent_ms.truncate(tuning.wait_samples - 1);
        self.recent_ms.push_front(waited_ms);
        self.measured_at = now;
    }

    pub(crate) fn longest_ms(&self) -> Millis {
        self.recent_ms.iter().copied().fold(self.timed.map_or(0, |timed| timed.waited_ms), Millis::max)
    }

    /// The median of the recent waits. `None` if there are too few, or if none is in progress or has ended at or after
    /// `since`.
    pub(crate) fn median_ms(&self, since: Millis, tuning: &Tuning) -> Option<Millis> {
        if self.timed.is_none() && self.measured_at < since {
            return None;
        }
        let mut sorted = Vec::from(self.recent_ms.clone());
        sorted.sort_unstable_by(|a, b| b.cmp(a));
        sorted.get(tuning.wait_samples / 2).copied()
    }
}
