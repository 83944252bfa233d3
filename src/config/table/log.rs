//! Broker settings for log storage. Most are the default of a topic config.

use super::ignore_reasons::RECORD_SIZE;
use crate::setting::{Kind, Rule, Setting};

/// Sorted by name.
#[rustfmt::skip] // one row per line
pub(super) const ROWS: &[Setting] = &[
    Setting::new("compression.gzip.level", Kind::Int, Some("-1"), Rule::BetweenOr(1, 9, -1), "Compression level for gzip; -1 selects the default level.").cluster_wide().topic("compression.gzip.level"),
    Setting::new("compression.lz4.level", Kind::Int, Some("9"), Rule::Between(1, 17), "Compression level for lz4.").cluster_wide().topic("compression.lz4.level"),
    Setting::new("compression.type", Kind::String, Some("producer"), Rule::OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]), "Compression of stored batches. producer keeps the producer's codec; any other value converts batches to that codec.").cluster_wide().topic("compression.type"),
    Setting::new("compression.zstd.level", Kind::Int, Some("3"), Rule::Between(-131072, 22), "Compression level for zstd.").cluster_wide().topic("compression.zstd.level"),
    Setting::new("log.dir", Kind::List, Some("kq-data"), Rule::Any, "Data directory used if log.dirs is not set. A relative path is resolved against kqd's working directory (Kafka's default: /tmp/kafka-logs, which a reboot may empty)."),
    Setting::new("log.dir.failure.timeout.ms", Kind::Long, Some("30000"), Rule::AtLeast(1), "How long a broker tries to report a failed log directory before it shuts down.").ignored("a broker reports failed directories in every heartbeat and keeps running"),
    Setting::new("log.dir.reserve.bytes", Kind::Long, Some("-1"), Rule::AtLeast(-1), "Free space below which a log directory takes no records from producers. -1 means 2% of its file system, from 4 MiB to 2 GiB (kq only).").cluster_wide(),
    Setting::new("log.dir.stall.timeout.ms", Kind::Long, Some("15000"), Rule::AtLeast(1), "Time after which a write or sync that has not ended makes the replicas in its log directory step aside (kq only).").cluster_wide(),
    Setting::new("log.dirs", Kind::List, None, Rule::Any, "Comma-separated list of data directories. Missing directories are created."),
    Setting::new("log.flush.interval.messages", Kind::Long, Some("1"), Rule::AtLeast(1), "Number of records after which a partition is flushed to disk. With 1, records are flushed before they are acknowledged, and concurrent writes share one fsync (Kafka's default: never flush, and rely on the page cache).").cluster_wide().topic("flush.messages"),
    Setting::new("log.flush.interval.ms", Kind::Long, None, Rule::Any, "Maximum time that a record stays unflushed. Defaults to log.flush.scheduler.interval.ms.").cluster_wide().topic("flush.ms"),
    Setting::new("log.flush.offset.checkpoint.interval.ms", Kind::Int, Some("60000"), Rule::AtLeast(0), "The delay from a flush to the checkpoint of the recovery points. A start after a crash checks the records since then."),
    Setting::new("log.flush.replicas", Kind::String, Some("all"), Rule::OneOf(&["all", "all-but-one"]), "Which in-sync replicas must have flushed a record before it is committed. all-but-one applies from three in-sync replicas and min.insync.replicas=2. A new cluster defaults to all-but-one, and one that was created without that rule to all (kq only).").cluster_wide().unlisted().topic("flush.replicas"),
    Setting::new("log.flush.scheduler.interval.ms", Kind::Long, Some("9223372036854775807"), Rule::Any, "Maximum time that a record stays unflushed if log.flush.interval.ms is not set.").topic("flush.ms"),
    Setting::new("log.flush.start.offset.checkpoint.interval.ms", Kind::Int, Some("60000"), Rule::AtLeast(0), "How often log start offsets are checkpointed to disk.").ignored("kq checkpoints a log start offset when it changes"),
    Setting::new("log.index.interval.bytes", Kind::Int, Some("4096"), Rule::AtLeast(0), "Amount of log data between two entries of the offset index.").cluster_wide().topic("index.interval.bytes"),
    Setting::new("log.index.size.max.bytes", Kind::Int, Some("10485760"), Rule::AtLeast(4), "Maximum size of a segment's index file. The segment is rolled when its index is full.").cluster_wide().topic("segment.index.bytes"),
    Setting::new("log.initial.task.delay.ms", Kind::Long, Some("30000"), Rule::AtLeast(0), "Delay between startup and the first background work on logs.").unlisted().ignored("kq does not use a configurable startup delay"),
    Setting::new("log.local.retention.bytes", Kind::Long, Some("-2"), Rule::AtLeast(-2), "Size limit for the local part of a tiered partition; -2 uses log.retention.bytes.").cluster_wide().topic("local.retention.bytes"),
    Setting::new("log.local.retention.ms", Kind::Long, Some("-2"), Rule::AtLeast(-2), "Retention time for the local part of a tiered partition; -2 uses log.retention.ms.").cluster_wide().topic("local.retention.ms"),
    Setting::new("log.message.timestamp.after.max.ms", Kind::Long, Some("3600000"), Rule::AtLeast(0), "How far a record's timestamp may be ahead of the broker's clock before the record is rejected.").cluster_wide().topic("message.timestamp.after.max.ms"),
    Setting::new("log.message.timestamp.before.max.ms", Kind::Long, Some("9223372036854775807"), Rule::AtLeast(0), "How far a record's timestamp may be behind the broker's clock before the record is rejected.").cluster_wide().topic("message.timestamp.before.max.ms"),
    Setting::new("log.message.timestamp.type", Kind::String, Some("CreateTime"), Rule::OneOf(&["CreateTime", "LogAppendTime"]), "Source of record timestamps: the producer (CreateTime) or the broker's clock at append (LogAppendTime).").cluster_wide().topic("message.timestamp.type"),
    Setting::new("log.preallocate", Kind::Boolean, Some("false"), Rule::Any, "Whether a new segment file is created at its full size.").cluster_wide().topic("preallocate"),
    Setting::new("log.remote.copy.lag.bytes", Kind::Long, Some("-1"), Rule::AtLeast(-1), "A closed segment of a tiered topic is uploaded once this much follows it, or after log.remote.copy.lag.ms; -1 uses the local retention.").cluster_wide().topic("remote.copy.lag.bytes"),
    Setting::new("log.remote.copy.lag.ms", Kind::Long, Some("0"), Rule::AtLeast(-1), "Age at which a closed segment of a tiered topic is uploaded; -1 uses the local retention.").cluster_wide().topic("remote.copy.lag.ms"),
    Setting::new("log.scrub.bytes.per.second", Kind::Long, Some("4194304"), Rule::AtLeast(0), "Rate at which each log directory is read to find damage. 0 turns the background scrub off (kq only).").cluster_wide(),
    Setting::new("log.scrub.interval.ms", Kind::Long, Some("604800000"), Rule::AtLeast(1), "Minimum time between the starts of two background scrubs of a log directory (kq only).").cluster_wide(),
    Setting::new("log.segment.bytes", Kind::Int, Some("1073741824"), Rule::AtLeast(1048576), "Size at which the active segment is rolled.").cluster_wide().topic("segment.bytes"),
    Setting::new("log.segment.delete.delay.ms", Kind::Long, Some("60000"), Rule::AtLeast(0), "Delay before the files of a deleted segment are removed from disk.").cluster_wide().topic("file.delete.delay.ms"),
    Setting::new("log.set.aside.grace.ms", Kind::Long, Some("604800000"), Rule::AtLeast(0), "How long a broker keeps the records that it has set aside after an election, a failback, damage or the loss of files (kq only).").cluster_wide(),
    Setting::new("log.write.ahead.max.bytes", Kind::Int, Some("134217728"), Rule::AtLeast(0), "Maximum size of each log directory's write-ahead log. With 0, every sync writes to the partitions' own files (kq only)."),
    Setting::new("max.decompressed.message.bytes", Kind::Int, Some("2147483639"), Rule::Between(1, 2_147_483_639), "Maximum size of a record after decompression.").cluster_wide().topic("max.decompressed.message.bytes").ignored(RECORD_SIZE),
    Setting::new("message.max.bytes", Kind::Int, Some("1048588"), Rule::AtLeast(0), "Maximum size of a record batch as stored, after any compression.").cluster_wide().topic("max.message.bytes"),
    Setting::new("min.insync.replicas", Kind::Int, Some("1"), Rule::AtLeast(1), "Minimum number of in-sync replicas required to accept and acknowledge a write with acks=all.").cluster_wide().topic("min.insync.replicas"),
    Setting::new("server.log.dir", Kind::String, None, Rule::Any, "Directory of server.log. Defaults to the path of the first data directory with -logs appended (kq only)."),
    Setting::new("server.log.files", Kind::Int, Some("10"), Rule::Between(0, 1000), "Number of rotated server.log files to keep (kq only)."),
    Setting::new("server.log.format", Kind::String, Some("text"), Rule::OneOf(&["text", "json"]), "Format of the messages in server.log and on stderr: text, or one JSON object per line (kq only)."),
    Setting::new("server.log.max.bytes", Kind::Long, Some("104857600"), Rule::AtLeast(65536), "Size at which server.log is rotated (kq only)."),
];
