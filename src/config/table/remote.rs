//! Broker settings for tiered storage and backups.

use super::ignore_reasons::{MANIFESTS, REMOTE_QUOTAS, REMOTE_TASKS, STORE_PLUGIN};
use crate::setting::{Kind, Rule, Setting};

/// Sorted by name.
#[rustfmt::skip] // one row per line
pub(super) const ROWS: &[Setting] = &[
    Setting::new("log.remote.backup.enable", Kind::Boolean, Some("true"), Rule::Any, "Whether the remote store, if there is one, gets a copy of the records of all topics (kq only).").cluster_wide().topic("remote.backup.enable"),
    Setting::new("remote.fetch.max.wait.ms", Kind::Int, Some("500"), Rule::AtLeast(1), "How long a fetch waits for data from remote storage.").cluster_wide(),
    Setting::new("remote.list.offsets.request.timeout.ms", Kind::Long, Some("30000"), Rule::AtLeast(1), "Timeout for an offset lookup in remote storage.").cluster_wide(),
    Setting::new("remote.log.backup.max.age.ms", Kind::Long, Some("600000"), Rule::AtLeast(1), "Maximum time until a record, an offset commit or a metadata change is in the remote store (kq only).").cluster_wide(),
    Setting::new("remote.log.cache.bytes", Kind::Long, Some("1073741824"), Rule::AtLeast(-1), "Size limit of the disk cache for remote reads; -1 for no limit (kq only)."),
    Setting::new("remote.log.cache.chunk.bytes", Kind::Long, Some("4194304"), Rule::Between(1024, 1 << 30), "Size of one request when the disk cache reads from the remote store (kq only)."),
    Setting::new("remote.log.cache.dir", Kind::String, None, Rule::Any, "Directory of the disk cache for remote reads. Defaults to remote-cache in the first log directory (kq only)."),
    Setting::new("remote.log.cache.read.ahead.bytes", Kind::Long, Some("33554432"), Rule::AtLeast(0), "How far the disk cache reads ahead of a consumer (kq only)."),
    Setting::new("remote.log.delete.grace.ms", Kind::Long, Some("86400000"), Rule::AtLeast(0), "How long the remote store keeps a deleted topic, records that a lowered retention has removed, or a backup that its log no longer continues, so that they can be restored (kq only).").cluster_wide(),
    Setting::new("remote.log.index.file.cache.total.size.bytes", Kind::Long, Some("1073741824"), Rule::AtLeast(1), "Memory for the indexes of remote segments. kq uses at most 64 MiB.").cluster_wide(),
    Setting::new("remote.log.index.file.cache.ttl.ms", Kind::Long, Some("900000"), Rule::AtLeast(-1), "How long an unused remote index stays in the cache.").unlisted().ignored(STORE_PLUGIN),
    Setting::new("remote.log.manager.copier.thread.pool.size", Kind::Int, Some("10"), Rule::AtLeast(1), "Number of threads that copy segments to remote storage.").cluster_wide(),
    Setting::new("remote.log.manager.copy.max.bytes.per.second", Kind::Long, Some("9223372036854775807"), Rule::AtLeast(1), "Rate limit for copying to remote storage.").cluster_wide(),
    Setting::new("remote.log.manager.copy.quota.window.num", Kind::Int, Some("11"), Rule::AtLeast(1), "Number of samples for the remote copy quota.").ignored(REMOTE_QUOTAS),
    Setting::new("remote.log.manager.copy.quota.window.size.seconds", Kind::Int, Some("1"), Rule::AtLeast(1), "Length of each sample for the remote copy quota.").ignored(REMOTE_QUOTAS),
    Setting::new("remote.log.manager.expiration.thread.pool.size", Kind::Int, Some("10"), Rule::AtLeast(1), "Number of threads that delete expired remote segments.").cluster_wide().ignored(REMOTE_TASKS),
    Setting::new("remote.log.manager.fetch.max.bytes.per.second", Kind::Long, Some("9223372036854775807"), Rule::AtLeast(1), "Rate limit for reading from remote storage.").cluster_wide(),
    Setting::new("remote.log.manager.fetch.quota.window.num", Kind::Int, Some("11"), Rule::AtLeast(1), "Number of samples for the remote fetch quota.").ignored(REMOTE_QUOTAS),
    Setting::new("remote.log.manager.fetch.quota.window.size.seconds", Kind::Int, Some("1"), Rule::AtLeast(1), "Length of each sample for the remote fetch quota.").ignored(REMOTE_QUOTAS),
    Setting::new("remote.log.manager.follower.thread.pool.size", Kind::Int, Some("2"), Rule::AtLeast(1), "Number of threads for follower tasks of tiered partitions.").cluster_wide().ignored(REMOTE_TASKS),
    Setting::new("remote.log.manager.task.interval.ms", Kind::Long, Some("30000"), Rule::AtLeast(1), "How often tiered storage tasks run."),
    Setting::new("remote.log.manager.task.retry.backoff.max.ms", Kind::Long, Some("30000"), Rule::AtLeast(1), "Maximum backoff before retrying a tiered storage task.").unlisted(),
    Setting::new("remote.log.manager.task.retry.backoff.ms", Kind::Long, Some("500"), Rule::AtLeast(1), "Initial backoff before retrying a tiered storage task.").unlisted(),
    Setting::new("remote.log.manager.task.retry.jitter", Kind::Double, Some("0.2"), Rule::Fraction(0.0, 0.5), "Random jitter applied to the retry backoff of tiered storage tasks.").unlisted().ignored(REMOTE_TASKS),
    Setting::new("remote.log.manager.thread.pool.size", Kind::Int, Some("2"), Rule::AtLeast(1), "Older setting for the number of tiered storage threads.").ignored(REMOTE_TASKS),
    Setting::new("remote.log.manifest.page.segments", Kind::Int, Some("256"), Rule::Between(1, 65536), "Number of segments in one page of a partition's manifest (kq only).").unlisted(),
    Setting::new("remote.log.metadata.custom.metadata.max.bytes", Kind::Int, Some("128"), Rule::AtLeast(0), "Maximum size of the custom metadata that a storage plugin may keep per segment.").ignored(MANIFESTS),
    Setting::new("remote.log.metadata.manager.class.name", Kind::String, Some("org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager"), Rule::Any, "Class that tracks the metadata of remote segments.").ignored(MANIFESTS),
    Setting::new("remote.log.metadata.manager.class.path", Kind::String, None, Rule::Any, "Class path of the remote metadata manager.").ignored(MANIFESTS),
    Setting::new("remote.log.metadata.manager.impl.prefix", Kind::String, Some("rlmm.config."), Rule::Any, "Prefix of the remote metadata manager's settings.").ignored(MANIFESTS),
    Setting::new("remote.log.metadata.manager.listener.name", Kind::String, None, Rule::Any, "Listener that the remote metadata manager connects to.").ignored(MANIFESTS),
    Setting::new("remote.log.orphan.check.interval.ms", Kind::Long, Some("86400000"), Rule::AtLeast(1), "How often a leader lists its partition's objects and deletes those of interrupted uploads (kq only)."),
    Setting::new("remote.log.reader.max.pending.tasks", Kind::Int, Some("100"), Rule::AtLeast(1), "Maximum number of queued reads from remote storage."),
    Setting::new("remote.log.reader.threads", Kind::Int, Some("10"), Rule::AtLeast(1), "Number of threads that read from remote storage.").cluster_wide(),
    Setting::new("remote.log.storage.access.key.id", Kind::Password, None, Rule::Any, "Access key ID for S3, or the account name for Azure. Without one, the machine's credentials are used (kq only)."),
    Setting::new("remote.log.storage.endpoint", Kind::String, None, Rule::Any, "URL of the remote store's server, if it is not the provider's own (kq only)."),
    Setting::new("remote.log.storage.manager.class.name", Kind::String, None, Rule::Any, "With the class of Aiven's plugin, its rsm.config settings name the remote store. No class is loaded."),
    Setting::new("remote.log.storage.manager.class.path", Kind::String, None, Rule::Any, "Class path of the remote storage manager.").ignored(STORE_PLUGIN),
    Setting::new("remote.log.storage.manager.impl.prefix", Kind::String, Some("rsm.config."), Rule::Any, "Prefix of the remote storage manager's settings.").ignored(STORE_PLUGIN),
    Setting::new("remote.log.storage.part.bytes", Kind::Long, Some("8388608"), Rule::Between(5 << 20, 1 << 31), "Size of the parts in which a large segment is uploaded (kq only)."),
    Setting::new("remote.log.storage.path.style", Kind::Boolean, None, Rule::Any, "Whether requests to S3 have the bucket in the path instead of the hostname. Defaults to true if an endpoint is set (kq only)."),
    Setting::new("remote.log.storage.region", Kind::String, None, Rule::Any, "Region of the S3 bucket (kq only)."),
    Setting::new("remote.log.storage.request.timeout.ms", Kind::Long, Some("30000"), Rule::AtLeast(1), "Timeout for a request to the remote store that makes no progress (kq only)."),
    Setting::new("remote.log.storage.secret.access.key", Kind::Password, None, Rule::Any, "Secret access key for S3, or the account key for Azure (kq only)."),
    Setting::new("remote.log.storage.system.enable", Kind::Boolean, Some("false"), Rule::Any, "Whether the remote store is used. If this is not set, remote.log.storage.url turns it on."),
    Setting::new("remote.log.storage.url", Kind::String, None, Rule::Any, "The remote store for tiered storage and backups: s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX or file:///PATH. Cloud stores (Amazon S3, Google Cloud Storage and Azure) are a preview (kq only)."),
];

/// The start of the names that are passed to the store's client as options.
pub(crate) const OPTION_PREFIX: &str = "remote.log.storage.option.";

/// The settings of Aiven's plugin that are synonyms of kq's own.
pub(crate) const AIVEN: &[(&str, &str)] = &[
    ("rsm.config.chunk.size", "remote.log.cache.chunk.bytes"),
    ("rsm.config.fetch.chunk.cache.path", "remote.log.cache.dir"),
    ("rsm.config.fetch.chunk.cache.prefetch.max.size", "remote.log.cache.read.ahead.bytes"),
    ("rsm.config.fetch.chunk.cache.size", "remote.log.cache.bytes"),
    ("rsm.config.storage.aws.access.key.id", "remote.log.storage.access.key.id"),
    ("rsm.config.storage.aws.credentials.file", "remote.log.storage.option.credentials_file"),
    ("rsm.config.storage.aws.credentials.provider.class", "remote.log.storage.option.credentials_provider"),
    ("rsm.config.storage.aws.secret.access.key", "remote.log.storage.secret.access.key"),
    ("rsm.config.storage.aws.session.token", "remote.log.storage.option.aws_session_token"),
    ("rsm.config.storage.azure.account.key", "remote.log.storage.secret.access.key"),
    ("rsm.config.storage.azure.account.name", "remote.log.storage.access.key.id"),
    ("rsm.config.storage.azure.connection.string", "remote.log.storage.option.connection_string"),
    ("rsm.config.storage.azure.endpoint.url", "remote.log.storage.endpoint"),
    ("rsm.config.storage.azure.sas.token", "remote.log.storage.option.azure_storage_sas_key"),
    ("rsm.config.storage.gcs.credentials.json", "remote.log.storage.option.google_service_account_key"),
    ("rsm.config.storage.gcs.credentials.path", "remote.log.storage.option.google_application_credentials"),
    ("rsm.config.storage.gcs.endpoint.url", "remote.log.storage.endpoint"),
    ("rsm.config.storage.s3.api.call.attempt.timeout", "remote.log.storage.request.timeout.ms"),
    ("rsm.config.storage.s3.endpoint.url", "remote.log.storage.endpoint"),
    ("rsm.config.storage.s3.multipart.upload.part.size", "remote.log.storage.part.bytes"),
    ("rsm.config.storage.s3.path.style.access.enabled", "remote.log.storage.path.style"),
    ("rsm.config.storage.s3.region", "remote.log.storage.region"),
    ("rsm.config.storage.s3.storage.class", "remote.log.storage.option.storage_class"),
];

/// The plugin's other settings that kq reads.
pub(crate) const AIVEN_ONLY: [&str; 10] = [
    "rsm.config.encryption.enabled",
    "rsm.config.key.prefix",
    "rsm.config.storage.aws.certificate.check.enabled",
    "rsm.config.storage.azure.container.name",
    "rsm.config.storage.azure.upload.block.size",
    "rsm.config.storage.backend.class",
    "rsm.config.storage.gcs.bucket.name",
    "rsm.config.storage.gcs.resumable.upload.chunk.size",
    "rsm.config.storage.root",
    "rsm.config.storage.s3.bucket.name",
];

static OPTION: Setting =
    Setting::new("remote.log.storage.option", Kind::Password, None, Rule::Any, "An option of the remote store.");

/// The definition for a name that has an effect, and no row of its own.
pub(super) fn unlisted(name: &str) -> Option<&'static Setting> {
    let own = AIVEN.iter().find(|(aiven, _)| *aiven == name).map_or(name, |(_, own)| *own);
    let is_option = own.starts_with(OPTION_PREFIX) || AIVEN_ONLY.contains(&own);
    if is_option { Some(&OPTION) } else { super::row(ROWS, own) }
}

/// Why a setting of the plugin has no effect, if there is a more specific reason than [`STORE_PLUGIN`].
pub(super) fn ignore_reason(name: &str) -> Option<&'static str> {
    match name.strip_prefix("rsm.config.storage.")? {
        "aws.checksum.check.enabled" | "s3.legacy.md5.plugin.enabled" => {
            Some("kq verifies every read, and remote.log.storage.option.checksum controls the checksums of uploads")
        }
        "s3.api.call.timeout" => Some(
            "a limit on the total time would stop uploads over a slow link; see remote.log.storage.request.timeout.ms",
        ),
        "gcs.credentials.default" => Some("kq uses the default credentials whenever no others are set"),
        _ => None,
    }
}
