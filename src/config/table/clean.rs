//! Broker settings for compaction, retention and segment rolling. Most are the default of a topic config.

use crate::setting::{Kind, Rule, Setting};

/// Sorted by name.
#[rustfmt::skip] // one row per line
pub(super) const ROWS: &[Setting] = &[
    Setting::new("log.cleaner.backoff.ms", Kind::Long, Some("15000"), Rule::AtLeast(0), "How often compacted logs are checked for work; values below 100 count as 100. Rounds follow each other at once while there is work.").cluster_wide(),
    Setting::new("log.cleaner.dedupe.buffer.size", Kind::Long, Some("134217728"), Rule::Any, "Memory limit for the key maps, divided among the cleaner threads. It is allocated only as needed. The default is at most a sixteenth of the memory limit.").cluster_wide(),
    Setting::new("log.cleaner.delete.retention.ms", Kind::Long, Some("86400000"), Rule::AtLeast(0), "How long compaction retains a tombstone, so that lagging consumers can still read it.").cluster_wide().topic("delete.retention.ms"),
    Setting::new("log.cleaner.enable", Kind::Boolean, Some("true"), Rule::Any, "Whether log compaction runs."),
    Setting::new("log.cleaner.io.buffer.load.factor", Kind::Double, Some("0.9"), Rule::Any, "Maximum load factor of the cleaner's key map.").cluster_wide().ignored("the key map has a fixed load factor"),
    Setting::new("log.cleaner.io.buffer.size", Kind::Int, Some("524288"), Rule::AtLeast(0), "Total memory for the I/O buffers of all cleaner threads.").cluster_wide().ignored("kq sizes the compaction buffers for each log"),
    Setting::new("log.cleaner.io.max.bytes.per.second", Kind::Double, Some("1.7976931348623157E308"), Rule::Any, "Rate limit for the reads and writes of all cleaner threads together.").cluster_wide(),
    Setting::new("log.cleaner.max.compaction.lag.ms", Kind::Long, Some("9223372036854775807"), Rule::AtLeast(1), "Age at which a record makes its log due for compaction, regardless of the dirty ratio.").cluster_wide().topic("max.compaction.lag.ms"),
    Setting::new("log.cleaner.min.cleanable.ratio", Kind::Double, Some("0.5"), Rule::Fraction(0.0, 1.0), "Fraction of a log that must be uncompacted before the log is compacted.").cluster_wide().topic("min.cleanable.dirty.ratio"),
    Setting::new("log.cleaner.min.compaction.lag.ms", Kind::Long, Some("0"), Rule::AtLeast(0), "Minimum age of a record before compaction may remove it.").cluster_wide().topic("min.compaction.lag.ms"),
    Setting::new("log.cleaner.threads", Kind::Int, Some("1"), Rule::AtLeast(0), "Number of logs that are compacted at once; 0 in the file disables compaction.").cluster_wide(),
    Setting::new("log.cleanup.policy", Kind::List, Some("delete"), Rule::OneOf(&["compact", "delete"]), "How old records are removed: delete (by retention limits), compact (keep the latest record per key), or both.").cluster_wide().topic("cleanup.policy"),
    Setting::new("log.retention.bytes", Kind::Long, Some("-1"), Rule::Any, "Size limit per partition, above which its oldest segments are deleted; -1 for no limit.").cluster_wide().topic("retention.bytes"),
    Setting::new("log.retention.check.interval.ms", Kind::Long, Some("300000"), Rule::AtLeast(1), "How often logs are checked for retention."),
    Setting::new("log.retention.hours", Kind::Int, Some("168"), Rule::Any, "A segment is deleted when its newest record is older than this; -1 for no limit.").topic("retention.ms"),
    Setting::new("log.retention.minutes", Kind::Int, None, Rule::Any, "A segment is deleted when its newest record is older than this; -1 for no limit. Overrides log.retention.hours.").topic("retention.ms"),
    Setting::new("log.retention.ms", Kind::Long, None, Rule::Any, "A segment is deleted when its newest record is older than this; -1 for no limit. Overrides log.retention.minutes and log.retention.hours.").cluster_wide().topic("retention.ms"),
    Setting::new("log.roll.hours", Kind::Int, Some("168"), Rule::AtLeast(1), "Age at which the active segment is rolled, even if it is not full.").topic("segment.ms"),
    Setting::new("log.roll.jitter.hours", Kind::Int, Some("0"), Rule::AtLeast(0), "Maximum random amount subtracted from the roll age, so that segments do not all roll at once.").topic("segment.jitter.ms"),
    Setting::new("log.roll.jitter.ms", Kind::Long, None, Rule::AtLeast(0), "Maximum random amount subtracted from the roll age, so that segments do not all roll at once. Overrides log.roll.jitter.hours.").cluster_wide().topic("segment.jitter.ms"),
    Setting::new("log.roll.ms", Kind::Long, None, Rule::AtLeast(1), "Age at which the active segment is rolled, even if it is not full. Overrides log.roll.hours.").cluster_wide().topic("segment.ms"),
];
