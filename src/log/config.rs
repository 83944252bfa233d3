//! `LogConfig`: typed settings of one log, with Kafka's defaults. Fields are named after the topic settings.

use kq_base::types::Millis;

/// A log's settings. Times are in milliseconds and sizes in bytes. As in Kafka, -1 means unlimited where allowed.
#[derive(Clone, Debug, PartialEq)]
pub struct LogConfig {
    /// `segment.bytes`: a segment is closed before it would grow past this.
    pub segment_bytes: u32,
    /// `segment.ms`: a segment is closed when it spans more time than this.
    pub segment_ms: i64,
    /// `segment.jitter.ms`: maximum jitter subtracted from `segment_ms`, so that logs do not all roll at once.
    pub segment_jitter_ms: i64,
    /// `segment.index.bytes`: a segment is closed when one of its indexes reaches this size.
    pub segment_index_bytes: u32,
    /// `index.interval.bytes`: bytes of batches between index entries.
    pub index_interval_bytes: u32,
    /// `retention.ms`: segments whose newest record is older than this are deleted. -1 is unlimited.
    pub retention_ms: i64,
    /// `retention.bytes`: the oldest segments are deleted as long as at least this much remains. -1 is unlimited.
    pub retention_bytes: i64,
    /// `cleanup.policy` includes `delete`.
    pub delete: bool,
    /// `cleanup.policy` includes `compact`.
    pub compact: bool,
    /// `min.compaction.lag.ms`: records newer than this are not compacted.
    pub min_compaction_lag_ms: i64,
    /// `max.compaction.lag.ms`: records older than this are compacted regardless of the dirty ratio.
    pub max_compaction_lag_ms: i64,
    /// `delete.retention.ms`: how long tombstones are kept after their first compaction.
    pub delete_retention_ms: i64,
    /// `min.cleanable.dirty.ratio`: the uncompacted fraction of the log that triggers compaction.
    pub min_cleanable_dirty_ratio: f64,
    /// `file.delete.delay.ms`: how long a deleted segment's files remain readable.
    pub file_delete_delay_ms: i64,
    /// `preallocate`: create segment files at their full size.
    pub preallocate: bool,
    /// The broker's `producer.id.expiration.ms`: producer state expires after this much inactivity.
    pub producer_id_expiration_ms: i64,
    /// `max.message.bytes`: the largest batch that may be appended; the caller enforces it.
    pub max_message_bytes: u32,
    /// No other replica could show that this log has had records, so its first sync counts only once a checkpoint does.
    pub is_sole_replica: bool,
}

const DAY_MS: i64 = 24 * 60 * 60 * 1000;

impl Default for LogConfig {
    fn default() -> Self {
        LogConfig {
            segment_bytes: 1 << 30,
            segment_ms: 7 * DAY_MS,
            segment_jitter_ms: 0,
            segment_index_bytes: 10 << 20,
            index_interval_bytes: 4096,
            retention_ms: 7 * DAY_MS,
            retention_bytes: -1,
            delete: true,
            compact: false,
            min_compaction_lag_ms: 0,
            max_compaction_lag_ms: i64::MAX,
            delete_retention_ms: DAY_MS,
            min_cleanable_dirty_ratio: 0.5,
            file_delete_delay_ms: 60_000,
            preallocate: false,
            producer_id_expiration_ms: DAY_MS,
            max_message_bytes: 1_048_588,
            is_sole_replica: false,
        }
    }
}

impl LogConfig {
    /// `segment_ms` minus jitter. The jitter is deterministic for a given log and segment.
    pub(super) fn roll_ms(&self, seed: u64) -> Millis {
        // Only closed segments are compacted, so the maximum compaction lag also forces a roll (KIP-354).
        let segment_ms = match self.compact {
            true => self.segment_ms.min(self.max_compaction_lag_ms.max(1)),
            false => self.segment_ms,
        };
        if self.segment_jitter_ms <= 0 {
            return segment_ms;
        }
        let mixed = (seed ^ seed >> 31).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 1;
        let jitter = (mixed as i64) % self.segment_jitter_ms.min(segment_ms.max(1));
        segment_ms - jitter
    }
}
