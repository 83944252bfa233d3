//! Settings that existing files may contain but Kafka 4.4's own table does not: legacy, plugin and dynamic-only
//! settings.

use super::ignore_reasons::{METRICS, RETIRED, ZOOKEEPER};
use crate::setting::{Kind, Rule, Setting};

/// Sorted by name.
#[rustfmt::skip] // one row per line
pub(super) const ROWS: &[Setting] = &[
    Setting::new("advertised.host.name", Kind::String, None, Rule::Any, "Legacy way to set the advertised host, used only if neither listeners nor advertised.listeners is set.").unlisted(),
    Setting::new("advertised.port", Kind::Int, None, Rule::Any, "Legacy way to set the advertised port, used only if neither listeners nor advertised.listeners is set.").unlisted(),
    Setting::new("auto.include.jmx.reporter", Kind::Boolean, Some("true"), Rule::Any, "Whether the JMX reporter is always enabled.").unlisted().ignored(METRICS),
    Setting::new("broker.id.generation.enable", Kind::Boolean, Some("true"), Rule::Any, "Whether a broker without an id generates one.").unlisted().ignored(RETIRED),
    Setting::new("control.plane.listener.name", Kind::String, None, Rule::Any, "Listener dedicated to requests from the controller.").unlisted().ignored(RETIRED),
    Setting::new("controlled.shutdown.max.retries", Kind::Int, Some("3"), Rule::Any, "Maximum number of retries for a controlled shutdown.").unlisted().ignored(RETIRED),
    Setting::new("controlled.shutdown.retry.backoff.ms", Kind::Long, Some("5000"), Rule::Any, "Backoff before retrying a controlled shutdown.").unlisted().ignored(RETIRED),
    Setting::new("delegation.token.master.key", Kind::Password, None, Rule::Any, "Older name of delegation.token.secret.key.").unlisted(),
    Setting::new("eligible.leader.replicas.enable", Kind::Boolean, Some("false"), Rule::Any, "Whether eligible leader replicas are tracked.").unlisted().ignored(RETIRED),
    Setting::new("follower.replication.throttled.rate", Kind::Long, Some("9223372036854775807"), Rule::AtLeast(0), "Rate limit, in bytes per second, at which this broker fetches throttled replicas as a follower.").unlisted().cluster_wide(),
    Setting::new("group.coordinator.new.enable", Kind::Boolean, Some("true"), Rule::Any, "Whether the new group coordinator is used.").unlisted().ignored(RETIRED),
    Setting::new("group.share.enable", Kind::Boolean, Some("false"), Rule::Any, "Whether share groups are enabled.").unlisted().ignored(RETIRED),
    Setting::new("group.share.max.groups", Kind::Short, Some("10"), Rule::Any, "Maximum number of share groups.").unlisted().ignored(RETIRED),
    Setting::new("host.name", Kind::String, None, Rule::Any, "Legacy way to set the host to listen on, used only if listeners is not set.").unlisted(),
    Setting::new("inter.broker.protocol.version", Kind::String, None, Rule::Any, "Protocol version used between brokers.").unlisted().ignored(RETIRED),
    Setting::new("leader.imbalance.per.broker.percentage", Kind::Int, Some("10"), Rule::Any, "Percentage of leader imbalance per broker that triggers a preferred leader election.").unlisted().ignored(RETIRED),
    Setting::new("leader.replication.throttled.rate", Kind::Long, Some("9223372036854775807"), Rule::AtLeast(0), "Rate limit, in bytes per second, at which this broker sends throttled replicas as a leader.").unlisted().cluster_wide(),
    Setting::new("log.message.downconversion.enable", Kind::Boolean, Some("true"), Rule::Any, "Whether records are converted to older formats for old consumers.").unlisted().cluster_wide().ignored(RETIRED),
    Setting::new("log.message.format.version", Kind::String, None, Rule::Any, "Record format version. kq always writes v2 batches.").unlisted().ignored(RETIRED),
    Setting::new("log.message.timestamp.difference.max.ms", Kind::Long, None, Rule::Any, "Older form of log.message.timestamp.before.max.ms and .after.max.ms.").unlisted().cluster_wide().ignored(RETIRED),
    Setting::new("metadata.log.segment.min.bytes", Kind::Int, None, Rule::Any, "Minimum metadata log segment size, for tests.").unlisted().ignored(RETIRED),
    Setting::new("offsets.commit.required.acks", Kind::Short, Some("-1"), Rule::Any, "Acknowledgements required for an offset commit.").unlisted().ignored(RETIRED),
    Setting::new("password.encoder.cipher.algorithm", Kind::String, None, Rule::Any, "Cipher for encrypting passwords stored in ZooKeeper.").unlisted().ignored(RETIRED),
    Setting::new("password.encoder.iterations", Kind::Int, None, Rule::Any, "Iteration count for encrypting passwords stored in ZooKeeper.").unlisted().ignored(RETIRED),
    Setting::new("password.encoder.key.length", Kind::Int, None, Rule::Any, "Key length for encrypting passwords stored in ZooKeeper.").unlisted().ignored(RETIRED),
    Setting::new("password.encoder.keyfactory.algorithm", Kind::String, None, Rule::Any, "Key derivation algorithm for encrypting passwords stored in ZooKeeper.").unlisted().ignored(RETIRED),
    Setting::new("password.encoder.old.secret", Kind::Password, None, Rule::Any, "Previous secret for encrypting passwords stored in ZooKeeper.").unlisted().ignored(RETIRED),
    Setting::new("password.encoder.secret", Kind::Password, None, Rule::Any, "Secret for encrypting passwords stored in ZooKeeper.").unlisted().ignored(RETIRED),
    Setting::new("port", Kind::Int, None, Rule::Any, "Legacy way to set the port to listen on, used only if listeners is not set.").unlisted(),
    Setting::new("quota.consumer.default", Kind::Long, None, Rule::Any, "Legacy default byte rate quota for consumers.").unlisted().ignored(RETIRED),
    Setting::new("quota.producer.default", Kind::Long, None, Rule::Any, "Legacy default byte rate quota for producers.").unlisted().ignored(RETIRED),
    Setting::new("replica.alter.log.dirs.io.max.bytes.per.second", Kind::Long, Some("9223372036854775807"), Rule::Any, "Rate limit, in bytes per second, at which this broker moves replicas between log directories.").unlisted().cluster_wide(),
    Setting::new("reserved.broker.max.id", Kind::Int, Some("1000"), Rule::Any, "Generated broker ids start above this value.").unlisted().ignored(RETIRED),
    Setting::new("unstable.metadata.versions.enable", Kind::Boolean, Some("false"), Rule::Any, "Whether metadata versions that are still in development are enabled.").unlisted().ignored(RETIRED),
    Setting::new("zookeeper.clientCnxnSocket", Kind::String, None, Rule::Any, "Socket implementation class of the ZooKeeper client.").unlisted().ignored(ZOOKEEPER),
    Setting::new("zookeeper.max.in.flight.requests", Kind::Int, Some("10"), Rule::Any, "Maximum number of unanswered requests to ZooKeeper.").unlisted().ignored(ZOOKEEPER),
    Setting::new("zookeeper.metadata.migration.enable", Kind::Boolean, Some("false"), Rule::Any, "Whether metadata is migrated from ZooKeeper to KRaft.").unlisted().ignored(ZOOKEEPER),
    Setting::new("zookeeper.metadata.migration.min.batch.size", Kind::Int, None, Rule::Any, "Minimum batch size when migrating metadata from ZooKeeper.").unlisted().ignored(RETIRED),
    Setting::new("zookeeper.ssl.protocol", Kind::String, None, Rule::Any, "Preferred TLS version for ZooKeeper connections.").unlisted().ignored(ZOOKEEPER),
    Setting::new("zookeeper.sync.time.ms", Kind::Int, Some("2000"), Rule::Any, "How far a ZooKeeper follower may lag behind its leader.").unlisted().ignored(ZOOKEEPER),
];
