//! The metrics of the cleaner and the write-ahead logs, collected in slices of bounded size.

use super::StorageManager;
use kq_base::monitoring::metrics::{self, Sink};
use kq_base::types::{LogId, Millis};
use kq_log::{Disk, Log};

/// The number of logs that one slice visits.
const SLICE_LOGS_MAX: usize = 500;

/// The progress of one scrape.
#[derive(Debug, Default)]
pub struct MetricsCursor {
    next_log: u32,
    dirty_bytes: u64,
}

impl<D: Disk> StorageManager<D> {
    /// Collects one slice of the metrics. Returns whether they are complete.
    pub fn collect_metrics(&self, now: Millis, cursor: &mut MetricsCursor, sink: &mut dyn Sink) -> bool {
        for (visited, (id, _, log)) in self.logs_from(LogId(cursor.next_log)).enumerate() {
            if visited == SLICE_LOGS_MAX {
                cursor.next_log = id.0;
                return false;
            }
            if log.config().compact {
                cursor.dirty_bytes += dirty_bytes(log);
            }
        }
        let waited_ms = self.cleaner.backlog().min().map_or(0, |since| now.saturating_sub(since).max(0));
        sink.sample(&metrics::CLEANER_BACKLOG_LOGS, &[], self.cleaner.backlog().count() as f64);
        sink.sample(&metrics::CLEANER_BACKLOG_AGE, &[], waited_ms as f64 / 1000.0);
        sink.sample(&metrics::CLEANER_DIRTY_BYTES, &[], cursor.dirty_bytes as f64);
        self.scrubber.collect_metrics(&self.dirs, sink);
        for dir in &self.dirs {
            dir.wal.collect_metrics(&dir.path.to_string_lossy(), sink);
        }
        true
    }
}

/// The size of the closed segments that end after the last compaction.
fn dirty_bytes<D: Disk>(log: &Log<D>) -> u64 {
    let closed = log.segments.sizes().zip(log.segments.sizes().skip(1));
    closed.filter(|(_, (end, _))| *end > log.compactor.cleaned_to()).map(|((_, bytes), _)| u64::from(bytes)).sum()
}
