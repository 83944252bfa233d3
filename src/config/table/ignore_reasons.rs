//! Reasons why a known setting has no effect, as they appear in the log.

pub(super) const ASSERTIONS: &str = "kq obtains OAuth tokens with client credentials, not with assertions";

pub(super) const BUFFER: &str = "kq does not keep a coordinator buffer between writes";

pub(super) const CONNECT: &str = "connection attempts time out after two seconds and are retried";

pub(super) const JAVA_TLS: &str = "it configures Java's TLS implementation, which kq does not use";

pub(super) const KERBEROS: &str = "kq gets Kerberos tickets itself, when a login needs them";

pub(super) const LINGER: &str = "kq writes immediately and batches the records that arrive during a write";

pub(super) const LOOP: &str = "this work runs on kq's single event loop";

pub(super) const METADATA_LOG: &str = "the metadata log is trimmed after each snapshot";

pub(super) const METRICS: &str = "metrics are served over HTTP; see http.listener";

pub(super) const OAUTH: &str = "kq's OAuth client has fixed values for this";

pub(super) const PURGATORY: &str = "kq removes a waiting request as soon as it completes";

pub(super) const QUORUM: &str = "all quorum timing is derived from controller.quorum.fetch.timeout.ms";

pub(super) const QUORUM_SENDS: &str = "kq's quorum leader pushes records, so followers do not fetch";

pub(super) const RECORD_SIZE: &str = "kq limits each produced batch to 256 MiB after decompression";

pub(super) const REPLICATION_QUOTAS: &str = "kq's replication throttles do not use this setting";

pub(super) const RETIRED: &str = "it was removed in Kafka 4 or earlier";

pub(super) const SHARE_ASSIGNOR: &str = "share groups always use the simple assignor";

pub(super) const SHARE_PERSISTER: &str = "the state of share groups is always stored in __share_group_state";

pub(super) const STREAMS_ASSIGNOR: &str = "streams groups always use the sticky assignor, which has no warm-up tasks";

pub(super) const STREAMS_PLUGIN: &str = "kq loads no plugin, and stores no topology descriptions";

pub(super) const STORE_PLUGIN: &str = "kq has its own client for the remote store, and loads no plugin";
pub(super) const MANIFESTS: &str = "the remote store itself records its segments";
pub(super) const REMOTE_TASKS: &str = "one task per partition uploads and expires its remote segments";
pub(super) const REMOTE_QUOTAS: &str = "remote quotas delay the next transfer, and keep no samples";

pub(super) const ZOOKEEPER: &str = "kq's ZooKeeper client does not support this option; see zookeeper.connect";
