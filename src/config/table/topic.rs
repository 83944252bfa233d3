//! Topic configs, and the broker settings that provide their defaults.

use super::ignore_reasons::RECORD_SIZE;
use crate::setting::{Kind, Rule, Setting};

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;

/// Sorted by name.
#[rustfmt::skip] // one row per line
pub(crate) const TOPIC: &[Setting] = &[
    Setting::new("cleanup.policy", Kind::List, Some("delete"), Rule::OneOf(&["compact", "delete"]), "How old records are removed: delete (by retention limits), compact (keep the latest record per key), or both.").cluster_wide(),
    Setting::new("compression.gzip.level", Kind::Int, Some("-1"), Rule::BetweenOr(1, 9, -1), "Compression level for gzip; -1 selects the default level.").cluster_wide(),
    Setting::new("compression.lz4.level", Kind::Int, Some("9"), Rule::Between(1, 17), "Compression level for lz4.").cluster_wide(),
    Setting::new("compression.type", Kind::String, Some("producer"), Rule::OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]), "Compression of stored batches. producer keeps the producer's codec; any other value converts batches to that codec.").cluster_wide(),
    Setting::new("compression.zstd.level", Kind::Int, Some("3"), Rule::Between(-131072, 22), "Compression level for zstd.").cluster_wide(),
    Setting::new("delete.retention.ms", Kind::Long, Some("86400000"), Rule::AtLeast(0), "How long compaction retains a tombstone, so that lagging consumers can still read it.").cluster_wide(),
    Setting::new("deletion.protection.enable", Kind::Boolean, Some("false"), Rule::Any, "Whether requests to delete the topic, trim it or lower its retention are refused (kq only).").cluster_wide().unlisted(),
    Setting::new("errors.deadletterqueue.group.enable", Kind::Boolean, Some("false"), Rule::Any, "Whether share groups may use the topic as their dead-letter topic.").cluster_wide(),
    Setting::new("file.delete.delay.ms", Kind::Long, Some("60000"), Rule::AtLeast(0), "Delay before the files of a deleted segment are removed from disk.").cluster_wide(),
    Setting::new("flush.messages", Kind::Long, Some("1"), Rule::AtLeast(1), "Number of records after which a partition is flushed to disk. With 1, records are flushed before they are acknowledged, and concurrent writes share one fsync (Kafka's default: never flush, and rely on the page cache).").cluster_wide(),
    Setting::new("flush.ms", Kind::Long, Some("9223372036854775807"), Rule::AtLeast(0), "Maximum time that a record stays unflushed.").cluster_wide(),
    Setting::new("flush.replicas", Kind::String, Some("all"), Rule::OneOf(&["all", "all-but-one"]), "Which in-sync replicas must have flushed a record before it is committed. all-but-one applies from three in-sync replicas and min.insync.replicas=2. A new cluster defaults to all-but-one, and one that was created without that rule to all (kq only).").cluster_wide().unlisted(),
    Setting::new("follower.replication.throttled.replicas", Kind::List, Some(""), Rule::ThrottledReplicas, "Replicas whose replication is throttled on the follower side: partition:broker pairs, or * for all.").cluster_wide(),
    Setting::new("index.interval.bytes", Kind::Int, Some("4096"), Rule::AtLeast(0), "Amount of log data between two entries of the offset index.").cluster_wide(),
    Setting::new("internal.segment.bytes", Kind::Int, None, Rule::Any, "Like segment.bytes but without a minimum, for tests.").cluster_wide().unlisted(),
    Setting::new("leader.replication.throttled.replicas", Kind::List, Some(""), Rule::ThrottledReplicas, "Replicas whose replication is throttled on the leader side: partition:broker pairs, or * for all.").cluster_wide(),
    Setting::new("local.retention.bytes", Kind::Long, Some("-2"), Rule::AtLeast(-2), "Size limit for the local part of a tiered partition; -2 uses retention.bytes.").cluster_wide(),
    Setting::new("local.retention.ms", Kind::Long, Some("-2"), Rule::AtLeast(-2), "Retention time for the local part of a tiered partition; -2 uses retention.ms.").cluster_wide(),
    Setting::new("max.compaction.lag.ms", Kind::Long, Some("9223372036854775807"), Rule::AtLeast(1), "Age at which a record makes its log due for compaction, regardless of the dirty ratio.").cluster_wide(),
    Setting::new("max.decompressed.message.bytes", Kind::Int, Some("2147483639"), Rule::Between(1, 2_147_483_639), "Maximum size of a record after decompression.").cluster_wide().ignored(RECORD_SIZE),
    Setting::new("max.message.bytes", Kind::Int, Some("1048588"), Rule::AtLeast(0), "Maximum size of a record batch as stored, after any compression.").cluster_wide(),
    Setting::new("message.timestamp.after.max.ms", Kind::Long, Some("3600000"), Rule::AtLeast(0), "How far a record's timestamp may be ahead of the broker's clock before the record is rejected.").cluster_wide(),
    Setting::new("message.timestamp.before.max.ms", Kind::Long, Some("9223372036854775807"), Rule::AtLeast(0), "How far a record's timestamp may be behind the broker's clock before the record is rejected.").cluster_wide(),
    Setting::new("message.timestamp.type", Kind::String, Some("CreateTime"), Rule::OneOf(&["CreateTime", "LogAppendTime"]), "Source of record timestamps: the producer (CreateTime) or the broker's clock at append (LogAppendTime).").cluster_wide(),
    Setting::new("min.cleanable.dirty.ratio", Kind::Double, Some("0.5"), Rule::Fraction(0.0, 1.0), "Fraction of a log that must be uncompacted before the log is compacted.").cluster_wide(),
    Setting::new("min.compaction.lag.ms", Kind::Long, Some("0"), Rule::AtLeast(0), "Minimum age of a record before compaction may remove it.").cluster_wide(),
    Setting::new("min.insync.replicas", Kind::Int, Some("1"), Rule::AtLeast(1), "Minimum number of in-sync replicas required to accept and acknowledge a write with acks=all.").cluster_wide(),
    Setting::new("preallocate", Kind::Boolean, Some("false"), Rule::Any, "Whether a new segment file is created at its full size.").cluster_wide(),
    Setting::new("remote.backup.enable", Kind::Boolean, Some("true"), Rule::Any, "Whether the remote store, if there is one, gets a copy of all records within remote.log.backup.max.age.ms.").cluster_wide().unlisted(),
    Setting::new("remote.copy.lag.bytes", Kind::Long, Some("-1"), Rule::AtLeast(-1), "A closed segment of a tiered topic is uploaded once this much follows it, or after remote.copy.lag.ms; -1 uses the local retention.").cluster_wide(),
    Setting::new("remote.copy.lag.ms", Kind::Long, Some("0"), Rule::AtLeast(-1), "Age at which a closed segment of a tiered topic is uploaded; -1 uses the local retention.").cluster_wide(),
    Setting::new("remote.log.copy.disable", Kind::Boolean, Some("false"), Rule::Any, "Whether copying new segments to remote storage is suspended.").cluster_wide(),
    Setting::new("remote.log.delete.on.disable", Kind::Boolean, Some("false"), Rule::Any, "Whether remote data is deleted when tiered storage is disabled for the topic.").cluster_wide(),
    Setting::new("remote.storage.enable", Kind::Boolean, Some("false"), Rule::Any, "Whether the topic uses tiered storage.").cluster_wide(),
    Setting::new("retention.bytes", Kind::Long, Some("-1"), Rule::Any, "Size limit per partition, above which its oldest segments are deleted; -1 for no limit.").cluster_wide(),
    Setting::new("retention.ms", Kind::Long, Some("604800000"), Rule::AtLeast(-1), "A segment is deleted when its newest record is older than this; -1 for no limit.").cluster_wide(),
    Setting::new("segment.bytes", Kind::Int, Some("1073741824"), Rule::AtLeast(1048576), "Size at which the active segment is rolled.").cluster_wide(),
    Setting::new("segment.index.bytes", Kind::Int, Some("10485760"), Rule::AtLeast(4), "Maximum size of a segment's index file. The segment is rolled when its index is full.").cluster_wide(),
    Setting::new("segment.jitter.ms", Kind::Long, Some("0"), Rule::AtLeast(0), "Maximum random amount subtracted from segment.ms, so that segments do not all roll at once.").cluster_wide(),
    Setting::new("segment.ms", Kind::Long, Some("604800000"), Rule::AtLeast(1), "Age at which the active segment is rolled, even if it is not full.").cluster_wide(),
    Setting::new("unclean.leader.election.enable", Kind::Boolean, Some("false"), Rule::Any, "Whether an out-of-sync replica may become leader as a last resort. This can lose acknowledged records.").cluster_wide(),
    Setting::new("validate.compressed.batches", Kind::Boolean, Some("true"), Rule::Any, "Whether compressed batches are decompressed and validated before they are appended. false saves CPU, but one bad batch can block the partition's consumers (kq only).").cluster_wide().unlisted(),
];

/// Each topic config with the broker settings that provide its default. The first one that is set applies, multiplied
/// by its factor to convert it to ms.
const SYNONYMS: &[(&str, &[(&str, i64)])] = &[
    ("cleanup.policy", &[("log.cleanup.policy", 1)]),
    ("compression.gzip.level", &[("compression.gzip.level", 1)]),
    ("compression.lz4.level", &[("compression.lz4.level", 1)]),
    ("compression.type", &[("compression.type", 1)]),
    ("compression.zstd.level", &[("compression.zstd.level", 1)]),
    ("delete.retention.ms", &[("log.cleaner.delete.retention.ms", 1)]),
    ("file.delete.delay.ms", &[("log.segment.delete.delay.ms", 1)]),
    ("flush.messages", &[("log.flush.interval.messages", 1)]),
    ("flush.ms", &[("log.flush.interval.ms", 1), ("log.flush.scheduler.interval.ms", 1)]),
    ("flush.replicas", &[("log.flush.replicas", 1)]),
    ("index.interval.bytes", &[("log.index.interval.bytes", 1)]),
    ("local.retention.bytes", &[("log.local.retention.bytes", 1)]),
    ("local.retention.ms", &[("log.local.retention.ms", 1)]),
    ("max.compaction.lag.ms", &[("log.cleaner.max.compaction.lag.ms", 1)]),
    ("max.decompressed.message.bytes", &[("max.decompressed.message.bytes", 1)]),
    ("max.message.bytes", &[("message.max.bytes", 1)]),
    ("message.timestamp.after.max.ms", &[("log.message.timestamp.after.max.ms", 1)]),
    ("message.timestamp.before.max.ms", &[("log.message.timestamp.before.max.ms", 1)]),
    ("message.timestamp.type", &[("log.message.timestamp.type", 1)]),
    ("min.cleanable.dirty.ratio", &[("log.cleaner.min.cleanable.ratio", 1)]),
    ("min.compaction.lag.ms", &[("log.cleaner.min.compaction.lag.ms", 1)]),
    ("min.insync.replicas", &[("min.insync.replicas", 1)]),
    ("preallocate", &[("log.preallocate", 1)]),
    ("remote.backup.enable", &[("log.remote.backup.enable", 1)]),
    ("remote.copy.lag.bytes", &[("log.remote.copy.lag.bytes", 1)]),
    ("remote.copy.lag.ms", &[("log.remote.copy.lag.ms", 1)]),
    ("retention.bytes", &[("log.retention.bytes", 1)]),
    (
        "retention.ms",
        &[("log.retention.ms", 1), ("log.retention.minutes", MINUTE_MS), ("log.retention.hours", HOUR_MS)],
    ),
    ("segment.bytes", &[("log.segment.bytes", 1)]),
    ("segment.index.bytes", &[("log.index.size.max.bytes", 1)]),
    ("segment.jitter.ms", &[("log.roll.jitter.ms", 1), ("log.roll.jitter.hours", HOUR_MS)]),
    ("segment.ms", &[("log.roll.ms", 1), ("log.roll.hours", HOUR_MS)]),
    ("unclean.leader.election.enable", &[("unclean.leader.election.enable", 1)]),
];

/// The broker synonyms of a topic config in order of precedence, each with its unit conversion factor.
pub fn synonyms(topic: &str) -> &'static [(&'static str, i64)] {
    SYNONYMS.iter().find(|(name, _)| *name == topic).map_or(&[], |(_, chain)| *chain)
}
