//! Broker settings for tiered storage.

use super::ignore_reasons::TIERED;
use crate::config::setting::{Kind, Rule, Setting};

/// Sorted by name.
#[rustfmt::skip] // one row per line
pub(super) const ROWS: &[Setting] = &[
    Setting::new("remote.fetch.max.wait.ms", Kind::Int, Some("500"), Rule::AtLeast(1), "How long a fetch waits for data from remote storage.").cluster_wide().ignored(TIERED),
    Setting::new("remote.list.offsets.request.timeout.ms", Kind::Long, Some("30000"), Rule::AtLeast(1), "Timeout for an offset lookup in remote storage.").cluster_wide().ignored(TIERED),
    Setting::new("remote.log.index.file.cache.total.size.bytes", Kind::Long, Some("1073741824"), Rule::AtLeast(1), "Size of the local cache of remote index files.").cluster_wide().ignored(TIERED),
    Setting::new("remote.log.index.file.cache.ttl.ms", Kind::Long, Some("900000"), Rule::AtLeast(-1), "How long an unused remote index stays in the cache.").unlisted().ignored(TIERED),
    Setting::new("remote.log.manager.copier.thread.pool.size", Kind::Int, Some("10"), Rule::AtLeast(1), "Number of threads that copy segments to remote storage.").cluster_wide().ignored(TIERED),
    Setting::new("remote.log.manager.copy.max.bytes.per.second", Kind::Long, Some("9223372036854775807"), Rule::AtLeast(1), "Rate limit for copying to remote storage.").cluster_wide().ignored(TIERED),
    Setting::new("remote.log.manager.copy.quota.window.num", Kind::Int, Some("11"), Rule::AtLeast(1), "Number of samples for the remote copy quota.").ignored(TIERED),
    Setting::new("remote.log.manager.copy.quota.window.size.seconds", Kind::Int, Some("1"), Rule::AtLeast(1), "Length of each sample for the remote copy quota.").ignored(TIERED),
    Setting::new("remote.log.manager.expiration.thread.pool.size", Kind::Int, Some("10"), Rule::AtLeast(1), "Number of threads that delete expired remote segments.").cluster_wide().ignored(TIERED),
    Setting::new("remote.log.manager.fetch.max.bytes.per.second", Kind::Long, Some("9223372036854775807"), Rule::AtLeast(1), "Rate limit for reading from remote storage.").cluster_wide().ignored(TIERED),
    Setting::new("remote.log.manager.fetch.quota.window.num", Kind::Int, Some("11"), Rule::AtLeast(1), "Number of samples for the remote fetch quota.").ignored(TIERED),
    Setting::new("remote.log.manager.fetch.quota.window.size.seconds", Kind::Int, Some("1"), Rule::AtLeast(1), "Length of each sample for the remote fetch quota.").ignored(TIERED),
    Setting::new("remote.log.manager.follower.thread.pool.size", Kind::Int, Some("2"), Rule::AtLeast(1), "Number of threads for follower tasks of tiered partitions.").cluster_wide().ignored(TIERED),
    Setting::new("remote.log.manager.task.interval.ms", Kind::Long, Some("30000"), Rule::AtLeast(1), "How often tiered storage tasks run.").ignored(TIERED),
    Setting::new("remote.log.manager.task.retry.backoff.max.ms", Kind::Long, Some("30000"), Rule::AtLeast(1), "Maximum backoff before retrying a tiered storage task.").unlisted().ignored(TIERED),
    Setting::new("remote.log.manager.task.retry.backoff.ms", Kind::Long, Some("500"), Rule::AtLeast(1), "Initial backoff before retrying a tiered storage task.").unlisted().ignored(TIERED),
    Setting::new("remote.log.manager.task.retry.jitter", Kind::Double, Some("0.2"), Rule::Fraction(0.0, 0.5), "Random jitter applied to the retry backoff of tiered storage tasks.").unlisted().ignored(TIERED),
    Setting::new("remote.log.manager.thread.pool.size", Kind::Int, Some("2"), Rule::AtLeast(1), "Older setting for the number of tiered storage threads.").ignored(TIERED),
    Setting::new("remote.log.metadata.custom.metadata.max.bytes", Kind::Int, Some("128"), Rule::AtLeast(0), "Maximum size of the custom metadata that a storage plugin may keep per segment.").ignored(TIERED),
    Setting::new("remote.log.metadata.manager.class.name", Kind::String, Some("org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager"), Rule::Any, "Class that tracks the metadata of remote segments.").ignored(TIERED),
    Setting::new("remote.log.metadata.manager.class.path", Kind::String, None, Rule::Any, "Class path of the remote metadata manager.").ignored(TIERED),
    Setting::new("remote.log.metadata.manager.impl.prefix", Kind::String, Some("rlmm.config."), Rule::Any, "Prefix of the remote metadata manager's settings.").ignored(TIERED),
    Setting::new("remote.log.metadata.manager.listener.name", Kind::String, None, Rule::Any, "Listener that the remote metadata manager connects to.").ignored(TIERED),
    Setting::new("remote.log.reader.max.pending.tasks", Kind::Int, Some("100"), Rule::AtLeast(1), "Maximum number of queued reads from remote storage.").ignored(TIERED),
    Setting::new("remote.log.reader.threads", Kind::Int, Some("10"), Rule::AtLeast(1), "Number of threads that read from remote storage.").cluster_wide().ignored(TIERED),
    Setting::new("remote.log.storage.manager.class.name", Kind::String, None, Rule::Any, "Class that stores segments in remote storage.").ignored(TIERED),
    Setting::new("remote.log.storage.manager.class.path", Kind::String, None, Rule::Any, "Class path of the remote storage manager.").ignored(TIERED),
    Setting::new("remote.log.storage.manager.impl.prefix", Kind::String, Some("rsm.config."), Rule::Any, "Prefix of the remote storage manager's settings.").ignored(TIERED),
    Setting::new("remote.log.storage.system.enable", Kind::Boolean, Some("false"), Rule::Any, "Whether tiered storage is enabled.").ignored(TIERED),
];
