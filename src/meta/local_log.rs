//! The name and the settings of the log that holds a node's copy of the metadata.

use super::METADATA_TOPIC;
use kq_base::event::LogName;
use kq_base::types::Uuid;
use kq_log::LogConfig;

/// Records covered by a snapshot are deleted in whole segments.
const SEGMENT_BYTES: u32 = 8 << 20;

pub fn name() -> LogName {
    LogName { topic: METADATA_TOPIC.to_owned(), topic_id: Uuid::ZERO, partition: 0 }
}

/// The log has no retention and is only trimmed explicitly.
pub fn config(segment_bytes: Option<u32>) -> LogConfig {
    LogConfig {
        retention_ms: -1,
        retention_bytes: -1,
        segment_ms: i64::MAX,
        segment_bytes: segment_bytes.unwrap_or(SEGMENT_BYTES),
        delete: false,
        ..LogConfig::default()
    }
}
