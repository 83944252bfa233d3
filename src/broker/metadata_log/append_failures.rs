//! [`AppendFailures`]: what failed appends to the Raft log say about the age of this node's image.

use kq_base::types::{Millis, Offset};
use kq_meta::quorum::Index;

#[derive(Debug, Default)]
pub(super) struct AppendFailures {
    /// The end offset of the last batch that the quorum needed. The node's own snapshots only save space.
    needed_end: Option<Offset>,
    /// The last applied entry when an append last failed.
    applied: Option<Index>,
    /// When a needed batch was last lost, with the image at that entry.
    missed_at: Option<Millis>,
}

impl AppendFailures {
    pub(crate) fn on_needed_write(&mut self, end: Offset) {
        self.needed_end = Some(end);
    }

    /// Records a failure, which loses the batches with these end offsets.
    pub(crate) fn on_failure(&mut self, now: Millis, applied: Index, mut lost_ends: impl Iterator<Item = Offset>) {
        if self.applied.replace(applied) != Some(applied) {
            self.missed_at = None;
        }
        if self.needed_end.take().is_some_and(|needed| lost_ends.any(|end| end == needed)) {
            self.missed_at = Some(now);
        }
    }

    pub(crate) fn is_stuck(&self, applied: Index) -> bool {
        self.applied == Some(applied)
    }

    pub(crate) fn has_missed_since(&self, applied: Index, since: Millis) -> bool {
        self.is_stuck(applied) && self.missed_at.is_some_and(|at| at >= since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_snapshot_misses_nothing() {
        let mut failures = AppendFailures::default();
        failures.on_needed_write(10);
        failures.on_failure(100, 7, [12].into_iter());
        assert!(!failures.has_missed_since(7, 0));
    }

    #[test]
    fn a_lost_batch_counts_until_the_image_advances_or_the_failures_end() {
        let mut failures = AppendFailures::default();
        failures.on_needed_write(10);
        failures.on_failure(100, 7, [10, 12].into_iter());
        assert!(failures.has_missed_since(7, 100));
        assert!(!failures.has_missed_since(8, 100));
        assert!(!failures.has_missed_since(7, 101));
    }
}
