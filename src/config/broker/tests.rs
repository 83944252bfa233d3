//! Tests of the broker settings and their effects.

use super::BrokerSettings;
use crate::setting::{Dynamic, Kind, Use};
use crate::{ConfigError, parse_properties, parse_toml, table, topic};
use proptest::prelude::*;
use std::collections::BTreeMap;

fn load(text: &str) -> Result<(BrokerSettings, Vec<String>), ConfigError> {
    BrokerSettings::load(&parse_properties(text)?)
}

fn good(text: &str) -> BrokerSettings {
    load(text).expect(text).0
}

fn bad(text: &str) -> String {
    load(text).expect_err(text).to_string()
}

/// Settings whose default differs from Kafka's, with the reason.
const DIFFERENT_DEFAULTS: &[(&str, &str)] = &[
    ("controller.listener.names", "Kafka requires it"),
    ("controller.quorum.fetch.timeout.ms", "a failover takes less than a second"),
    ("flush.messages", "flush before acknowledging"),
    ("listeners", "loopback avoids accidental exposure"),
    ("log.dir", "/tmp may be emptied by a reboot"),
    ("log.flush.interval.messages", "flush before acknowledging"),
    ("node.id", "Kafka requires it"),
    ("offsets.topic.replication.factor", "a single node"),
    ("process.roles", "Kafka requires it"),
    ("queued.max.request.bytes", "bounds the memory used by requests"),
    ("share.coordinator.state.topic.min.isr", "a single node"),
    ("share.coordinator.state.topic.replication.factor", "a single node"),
    ("socket.listen.backlog.size", "clients that reconnect together would overflow the queue, and wait a second"),
    ("socket.receive.buffer.bytes", "kernel autotuning is better"),
    ("socket.send.buffer.bytes", "kernel autotuning is better"),
    ("transaction.state.log.min.isr", "a single node"),
    ("transaction.state.log.replication.factor", "a single node"),
];

/// Kafka can change listeners dynamically. kqd cannot, so it rejects the change instead of ignoring it.
const STATIC_IN_KQ: &[&str] = &["listener.security.protocol.map", "listeners"];

/// These come from the file only, and the tests of the security settings cover their effects.
fn is_effective_security(name: &str) -> bool {
    table::security_setting(name).is_some_and(|row| row.usage == Use::Effective)
}

#[test]
fn all_kafka_settings_are_known_and_only_listed_defaults_differ() {
    let mut different = Vec::new();
    let mut seen = 0;
    for line in include_str!("../table/kafka-4.4.tsv").lines().filter(|line| !line.starts_with('#')) {
        let fields: Vec<&str> = line.split('\t').collect();
        let [of, name, kind, default, dynamic] = fields[..] else { panic!("{line}") };
        let row = if of == "b" { table::find(name) } else { topic::find(name) };
        let row = row.unwrap_or_else(|| panic!("{name} is not known"));
        let kafka_default = Some(default).filter(|default| !matches!(*default, "\\N" | "\\R"));
        if row.default != kafka_default {
            different.push(name);
        }
        assert_eq!(format!("{:?}", row.kind).to_uppercase(), kind, "{name}");
        let where_dynamic = match row.dynamic {
            Dynamic::ReadOnly => "ro",
            Dynamic::PerBroker => "perbroker",
            Dynamic::ClusterWide => "cluster",
        };
        let dynamic = if STATIC_IN_KQ.contains(&name) || is_effective_security(name) { "ro" } else { dynamic };
        assert!(of == "t" || where_dynamic == dynamic, "{name}: {dynamic}");
        seen += 1;
    }
    assert!(seen > 390, "{seen}");
    different.sort_unstable();
    assert_eq!(different, DIFFERENT_DEFAULTS.iter().map(|(name, _)| *name).collect::<Vec<_>>());
}

#[test]
fn the_defaults() {
    let settings = BrokerSettings::default();
    assert_eq!(settings.listeners[0].url(), "PLAINTEXT://127.0.0.1:9092");
    assert_eq!(settings.advertised_listeners, settings.listeners);
    assert_eq!(settings.log_dirs, ["kq-data"]);
    assert_eq!(settings.server_log_dir(), "kq-data-logs");
    assert_eq!(settings.node_id, 1);
    assert_eq!(settings.http_listener, Some(("127.0.0.1".into(), 9644)));
    assert!(settings.acknowledged_is_on_disk());
    assert!(!good("log.flush.interval.messages=9223372036854775807").acknowledged_is_on_disk());
}

/// For each effective setting, a value that changes the typed settings.
const EFFECTS: &[(&str, &str)] = &[
    ("add.partitions.to.txn.retry.backoff.max.ms", "5"),
    ("advertised.listeners", "PLAINTEXT://example:1"),
    ("auto.create.topics.enable", "false"),
    ("internal.metadata.log.segment.bytes", "1000"),
    ("log.flush.offset.checkpoint.interval.ms", "5"),
    ("auto.leader.rebalance.enable", "false"),
    ("broker.heartbeat.interval.ms", "5"),
    ("broker.id", "7"),
    ("broker.rack", "r1"),
    ("broker.session.timeout.ms", "5"),
    ("cluster.id.file", "f"),
    ("compression.type", "zstd"),
    ("connections.max.idle.ms", "5"),
    ("controlled.shutdown.enable", "false"),
    ("controller.quorum.fetch.timeout.ms", "5"),
    ("controller.quota.window.num", "5"),
    ("controller.quota.window.size.seconds", "5"),
    ("controller.socket.timeout.ms", "5"),
    ("cordoned.log.dirs", "*"),
    ("default.replication.factor", "3"),
    ("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector"),
    ("delete.topic.enable", "false"),
    ("errors.deadletterqueue.auto.create.topics.enable", "true"),
    ("errors.deadletterqueue.topic.name.prefix", "dead."),
    ("fetch.max.bytes", "2048"),
    ("follower.replication.throttled.rate", "5"),
    ("group.consumer.assignment.interval.ms", "5"),
    ("group.consumer.assignors", "range"),
    ("group.consumer.heartbeat.interval.ms", "5"),
    ("group.consumer.max.assignment.interval.ms", "5"),
    ("group.consumer.max.heartbeat.interval.ms", "5"),
    ("group.consumer.max.session.timeout.ms", "5"),
    ("group.consumer.max.size", "5"),
    ("group.consumer.migration.policy", "disabled"),
    ("group.consumer.min.assignment.interval.ms", "5"),
    ("group.consumer.min.heartbeat.interval.ms", "5"),
    ("group.consumer.min.session.timeout.ms", "5"),
    ("group.consumer.regex.refresh.interval.ms", "10000"),
    ("group.consumer.session.timeout.ms", "5"),
    ("group.coordinator.rebalance.protocols", "classic"),
    ("group.initial.rebalance.delay.ms", "5"),
    ("group.max.session.timeout.ms", "5"),
    ("group.max.size", "5"),
    ("group.min.session.timeout.ms", "5"),
    ("group.share.assignment.interval.ms", "5"),
    ("group.share.delivery.count.limit", "3"),
    ("group.share.heartbeat.interval.ms", "6000"),
    ("group.share.initialize.retry.interval.ms", "5"),
    ("group.share.max.assignment.interval.ms", "2000"),
    ("group.share.max.delivery.count.limit", "6"),
    ("group.share.max.heartbeat.interval.ms", "6000"),
    ("group.share.max.partition.max.record.locks", "3000"),
    ("group.share.max.record.lock.duration.ms", "40000"),
    ("group.share.max.session.timeout.ms", "50000"),
    ("group.share.max.share.sessions", "500"),
    ("group.share.max.size", "5"),
    ("group.share.min.assignment.interval.ms", "5"),
    ("group.share.min.delivery.count.limit", "3"),
    ("group.share.min.heartbeat.interval.ms", "5"),
    ("group.share.min.partition.max.record.locks", "500"),
    ("group.share.min.record.lock.duration.ms", "1000"),
    ("group.share.min.session.timeout.ms", "5"),
    ("group.share.partition.max.record.locks", "500"),
    ("group.share.record.lock.duration.ms", "20000"),
    ("group.share.session.timeout.ms", "50000"),
    ("http.listener", ""),
    ("leader.imbalance.check.interval.seconds", "5"),
    ("leader.replication.throttled.rate", "5"),
    ("listeners", "PLAINTEXT://:1"),
    ("log.cleaner.backoff.ms", "5"),
    ("log.cleaner.dedupe.buffer.size", "5"),
    ("log.cleaner.delete.retention.ms", "5"),
    ("log.cleaner.enable", "false"),
    ("log.cleaner.io.max.bytes.per.second", "5"),
    ("log.cleaner.max.compaction.lag.ms", "5"),
    ("log.cleaner.min.cleanable.ratio", "0.1"),
    ("log.cleaner.min.compaction.lag.ms", "5"),
    ("log.cleaner.threads", "5"),
    ("log.cleanup.policy", "compact"),
    ("log.dir", "a"),
    ("log.dirs", "a,b"),
    ("log.flush.interval.messages", "5"),
    ("log.flush.interval.ms", "5"),
    ("log.flush.scheduler.interval.ms", "5"),
    ("log.index.interval.bytes", "5"),
    ("log.index.size.max.bytes", "5"),
    ("log.message.timestamp.after.max.ms", "5"),
    ("log.message.timestamp.before.max.ms", "5"),
    ("log.message.timestamp.type", "LogAppendTime"),
    ("log.preallocate", "true"),
    ("log.retention.bytes", "5"),
    ("log.retention.check.interval.ms", "5"),
    ("log.retention.hours", "5"),
    ("log.retention.minutes", "5"),
    ("log.retention.ms", "5"),
    ("log.roll.hours", "5"),
    ("log.roll.jitter.hours", "5"),
    ("log.roll.jitter.ms", "5"),
    ("log.roll.ms", "5"),
    ("log.segment.bytes", "1048576"),
    ("log.segment.delete.delay.ms", "5"),
    ("max.connection.creation.rate", "5"),
    ("max.connections", "5"),
    ("max.connections.per.ip", "5"),
    ("max.connections.per.ip.overrides", "127.0.0.1:5,[::1]:6"),
    ("max.incremental.fetch.session.cache.slots", "5"),
    ("max.partitions.per.log.dir", "5"),
    ("max.request.partition.size.limit", "5"),
    ("memory.limit.bytes", "268435456"),
    ("message.max.bytes", "5"),
    ("metadata.log.dir", "d"),
    ("metadata.log.max.record.bytes.between.snapshots", "5"),
    ("min.insync.replicas", "5"),
    ("mirror.oauthbearer.allowed.urls", "*"),
    ("node.id", "5"),
    ("num.io.threads", "5"),
    ("num.network.threads", "5"),
    ("num.partitions", "5"),
    ("num.recovery.threads.per.data.dir", "5"),
    ("offset.metadata.max.bytes", "5"),
    ("offsets.commit.timeout.ms", "5"),
    ("offsets.load.buffer.size", "5"),
    ("offsets.retention.check.interval.ms", "5"),
    ("offsets.retention.minutes", "5"),
    ("offsets.topic.compression.codec", "2"),
    ("offsets.topic.num.partitions", "5"),
    ("offsets.topic.replication.factor", "5"),
    ("offsets.topic.segment.bytes", "5"),
    ("producer.id.expiration.check.interval.ms", "5"),
    ("producer.id.expiration.ms", "5"),
    ("queued.max.request.bytes", "5"),
    ("queued.max.requests", "5"),
    ("quota.window.num", "5"),
    ("quota.window.size.seconds", "5"),
    ("replica.fetch.backoff.ms", "5"),
    ("replica.fetch.max.bytes", "5"),
    ("replica.fetch.min.bytes", "5"),
    ("replica.fetch.response.max.bytes", "5"),
    ("replica.fetch.wait.max.ms", "5"),
    ("replica.high.watermark.checkpoint.interval.ms", "5"),
    ("replica.lag.time.max.ms", "5"),
    ("replica.socket.timeout.ms", "5"),
    ("request.timeout.ms", "5"),
    ("server.log.dir", "d"),
    ("server.log.files", "5"),
    ("server.log.format", "json"),
    ("server.log.max.bytes", "65536"),
    ("share.coordinator.cold.partition.snapshot.interval.ms", "5"),
    ("share.coordinator.load.buffer.size", "5"),
    ("share.coordinator.snapshot.update.records.per.snapshot", "5"),
    ("share.coordinator.state.topic.compression.codec", "2"),
    ("share.coordinator.state.topic.min.isr", "5"),
    ("share.coordinator.state.topic.num.partitions", "5"),
    ("share.coordinator.state.topic.prune.interval.ms", "5"),
    ("share.coordinator.state.topic.replication.factor", "5"),
    ("share.coordinator.state.topic.segment.bytes", "5"),
    ("share.coordinator.write.timeout.ms", "5"),
    ("socket.listen.backlog.size", "5"),
    ("socket.receive.buffer.bytes", "5"),
    ("socket.request.max.bytes", "5"),
    ("socket.send.buffer.bytes", "5"),
    ("topic.policy.max.partitions", "100"),
    ("topic.policy.min.insync.replicas", "2"),
    ("topic.policy.min.replication.factor", "3"),
    ("transaction.max.timeout.ms", "5"),
    ("transaction.partition.verification.enable", "false"),
    ("transaction.remove.expired.transaction.cleanup.interval.ms", "5"),
    ("transaction.state.log.load.buffer.size", "5"),
    ("transaction.state.log.min.isr", "5"),
    ("transaction.state.log.num.partitions", "5"),
    ("transaction.state.log.replication.factor", "5"),
    ("transaction.state.log.segment.bytes", "5"),
    ("transactional.id.expiration.ms", "5"),
    ("unclean.leader.election.enable", "true"),
    ("unstable.api.versions.enable", "true"),
];

/// Effective settings that depend on another setting or only cause an error. They are tested below or in the cluster
/// tests.
const EFFECTS_ELSEWHERE: &[&str] = &[
    "advertised.host.name",
    "advertised.port",
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.zstd.level",
    "delegation.token.master.key",
    "config.providers",
    "controller.listener.names",
    "controller.quorum.auto.join.enable",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "host.name",
    "http.security.listener",
    "inter.broker.listener.name",
    "internal.topics.allow.fewer.replicas",
    "listener.security.protocol.map",
    "port",
    "process.roles",
    "replica.alter.log.dirs.io.max.bytes.per.second",
    "schema.registry.listener",
    "schema.registry.security.listener",
    "schema.registry.topic",
    "log.write.ahead.max.bytes",
    "log.dir.reserve.bytes",
    "log.dir.stall.timeout.ms",
    "log.flush.replicas",
    "log.scrub.bytes.per.second",
    "log.scrub.interval.ms",
    "log.set.aside.grace.ms",
    "self.healing.bytes.per.second",
    "self.healing.delay.ms",
    "self.healing.disk.percent",
    "self.healing.enable",
    "telemetry.max.bytes",
    "telemetry.otlp.authorization",
    "telemetry.otlp.endpoint",
    "zookeeper.connect",
    "zookeeper.connection.timeout.ms",
    "zookeeper.session.timeout.ms",
];

#[test]
fn every_effective_setting_has_an_effect() {
    let typed =
        |text: &str| BrokerSettings { static_values: Default::default(), explicit: Default::default(), ..good(text) };
    let defaults = typed("");
    for (name, value) in EFFECTS {
        assert_ne!(typed(&format!("{name}={value}")), defaults, "{name} changes nothing");
    }
    let mut tested: Vec<&str> =
        EFFECTS.iter().map(|(name, _)| *name).chain(EFFECTS_ELSEWHERE.iter().copied()).collect();
    tested.sort_unstable();
    let mut effective: Vec<&str> = table::all().filter(|row| row.usage == Use::Effective).map(|row| row.name).collect();
    // The tests of `crate::remote` cover the settings of the remote store.
    let is_remote = |name: &str| ["remote.", "log.local.", ".tiered."].iter().any(|part| name.contains(part));
    effective.retain(|name| !is_effective_security(name) && !is_remote(name));
    // The tests of `crate::streams` cover these.
    effective.retain(|name| !name.starts_with("group.streams."));
    effective.sort_unstable();
    assert_eq!(tested, effective);
    for (codec, level) in [("gzip", 3), ("lz4", 3), ("zstd", 4)] {
        let with = |level: i32| good(&format!("compression.type={codec}\ncompression.{codec}.level={level}")).topic;
        assert_ne!(with(level), with(5), "{codec}");
    }
}

/// The keys that Kafka's example file for a broker with its own controller has, with other values.
const LIKE_KAFKAS_EXAMPLE: &str = "
process.roles=broker,controller
node.id=3
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL
num.network.threads=3
num.io.threads=8
socket.send.buffer.bytes=102400
socket.receive.buffer.bytes=102400
socket.request.max.bytes=104857600
log.dirs=/tmp/kraft-logs
num.partitions=1
num.recovery.threads.per.data.dir=1
offsets.topic.replication.factor=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
log.retention.hours=168
log.segment.bytes=1073741824
log.retention.check.interval.ms=300000
";

#[test]
fn a_file_like_kafkas_example_is_accepted() {
    let (settings, notes) = load(LIKE_KAFKAS_EXAMPLE).expect("a valid file");
    assert_eq!(settings.node_id, 3);
    assert_eq!(settings.value("broker.id"), Some("3"));
    assert_eq!(settings.listeners.len(), 1);
    assert_eq!(settings.listeners[0].host, "");
    assert_eq!(settings.advertised_listeners[0].url(), "PLAINTEXT://localhost:9092");
    assert_eq!(settings.advertised_listeners.len(), 1);
    assert_eq!(settings.socket_send_buffer_bytes, 102_400);
    assert_eq!(settings.cluster.controller_listeners[0].url(), "CONTROLLER://:9093");
    assert_eq!(settings.cluster.founders(3), [3], "it is its own only bootstrap server");
    assert!(notes.is_empty(), "{notes:#?}");
}

#[test]
fn an_older_file_is_accepted() {
    let text = "broker.id=0\nlog.dirs=/tmp/kafka-logs\nzookeeper.connect=localhost:2181\n\
                zookeeper.connection.timeout.ms=18000\ngroup.initial.rebalance.delay.ms=0\n#listeners=x\n";
    let (settings, notes) = load(text).expect("a valid file");
    assert_eq!(settings.node_id, 0);
    let ensemble = settings.cluster.zookeeper.expect("an ensemble");
    assert_eq!((ensemble.connect().as_str(), ensemble.connection_timeout_ms), ("localhost:2181", 18_000));
    assert_eq!(
        notes,
        [
            "offsets.topic.replication.factor is 3: zookeeper.connect is set",
            "transaction.state.log.replication.factor is 3: it follows offsets.topic.replication.factor",
            "transaction.state.log.min.isr is 2: the topic has 3 replicas",
            "share.coordinator.state.topic.replication.factor is 3: it follows offsets.topic.replication.factor",
            "share.coordinator.state.topic.min.isr is 2: the topic has 3 replicas"
        ]
    );
}

#[test]
fn unknown_names_and_invalid_values_are_reported_with_location_and_hint() {
    assert_eq!(bad("a.b.c=1"), "line 1: unknown setting a.b.c (hint: config/server.toml lists every setting)");
    assert_eq!(
        bad("num.partitions=1\n\nlog.retention.hour=1"),
        "line 3: unknown setting log.retention.hour (hint: did you mean log.retention.hours?)"
    );
    assert!(bad("\nnum.partitions=0").starts_with("line 2: Invalid value 0 for configuration num.partitions: "));
    assert!(bad("retention.ms=5").contains("log.retention.ms") || bad("retention.ms=5").contains("topic config"));
    assert!(bad("node.id=1\nbroker.id=2").starts_with("line 2: "));
    assert!(bad("log.retention.ms=0").contains("unlimited (-1)"));
    assert!(bad("log.dirs=a,a").contains("twice"));
    assert!(bad("log.dirs= \nlog.dir=,").contains("At least one"));
    assert!(bad("http.listener=9644").contains("host:port"));
    assert!(bad("max.connections.per.ip.overrides=a").contains("host:number"));
}

#[test]
fn insecure_or_unusable_listener_settings_are_rejected() {
    assert!(bad("authorizer.class.name=org.example.Authorizer").contains("allow every request"));
    assert!(bad("listeners=SASL_SSL://:9092").contains("has no keystore"));
    assert!(bad("process.roles=controller").contains("is a client listener"));
    assert!(bad("listeners=CONTROLLER://:9093").contains("No client listener"));
    assert!(bad("listeners=QUORUM://:1\ncontroller.listener.names=QUORUM").contains("No client listener"));
    assert!(bad("advertised.listeners=PLAINTEXT://0.0.0.0:9092").starts_with("line 1: "));
    assert!(bad("advertised.listeners=SSL://a:9092").contains("not defined in listeners"));
    assert_eq!(good("listeners=PLAINTEXT://0.0.0.0:9092").advertised_listeners[0].host, "");
    let inside = good("listeners=INSIDE://:1\nlistener.security.protocol.map=INSIDE:PLAINTEXT");
    assert_eq!(inside.listeners[0].name, "INSIDE");
    assert!(bad("listeners=INSIDE://:1").contains("listener.security.protocol.map"));
}

#[test]
fn overridden_values_are_logged_without_passwords() {
    let (settings, notes) = load("num.partitions=1\nnum.partitions=2\nssl.key.password=hunter2").expect("valid");
    assert_eq!(settings.num_partitions, 2);
    assert_eq!(notes[0], "line 2: num.partitions overrides the value on line 1");
    assert!(!notes.join("\n").contains("hunter2"));
    assert_eq!(notes.len(), 2);
}

#[test]
fn toml_and_properties_give_the_same_settings() {
    let toml = "num.partitions = 3\n[log]\ndirs = [\"a\", \"b\"]\nretention.hours = 5\n";
    let from_toml = BrokerSettings::load(&parse_toml(toml).expect("TOML")).expect("valid").0;
    assert_eq!(from_toml, good("num.partitions=3\nlog.dirs=a,b\nlog.retention.hours=5"));
}

#[test]
fn dynamic_values_take_effect_and_the_rest_is_refused() {
    let map = |name: &str, value: &str| BTreeMap::from([(name.to_owned(), value.to_owned())]);
    let none = BTreeMap::new();
    let settings = good("message.max.bytes=10");
    let changed = settings.with_dynamic(&map("message.max.bytes", "20"), &none).expect("cluster wide");
    assert_eq!(changed.topic.max_message_bytes, 20);
    let changed = changed.with_dynamic(&map("message.max.bytes", "20"), &map("message.max.bytes", "30")).expect("both");
    assert_eq!(changed.topic.max_message_bytes, 30);
    assert_eq!(changed.with_dynamic(&none, &none).expect("none"), settings);
    let unverified = settings.with_dynamic(&map("transaction.partition.verification.enable", "false"), &none);
    assert!(!unverified.expect("cluster wide").transactions.partition_verification);
    assert!(settings.with_dynamic(&map("num.partitions", "3"), &none).is_err());
    assert!(settings.with_dynamic(&none, &map("message.max.bytes", "x")).is_err());
    assert!(settings.with_dynamic(&map("listeners", "PLAINTEXT://:1"), &none).is_err());
}

#[test]
fn a_value_that_equals_the_default_is_explicit() {
    let none = BTreeMap::new();
    let threads = BTreeMap::from([("num.network.threads".to_owned(), "3".to_owned())]);
    assert!(good("num.network.threads=3").explicit.num_network_threads);
    let dynamic = good("").with_dynamic(&threads, &none).expect("cluster wide");
    assert!(dynamic.explicit.num_network_threads);
    assert!(!dynamic.with_dynamic(&none, &none).expect("none").explicit.num_network_threads);
}

/// A stored value that a later version rejects is skipped alone, even if only the combined settings reveal the error.
#[test]
fn only_invalid_dynamic_values_are_skipped() {
    let settings = BrokerSettings::default();
    let none = BTreeMap::new();
    let map = |all: &[(&str, &str)]| -> BTreeMap<String, String> {
        all.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    };
    let cluster = map(&[("log.retention.ms", "0"), ("min.insync.replicas", "2"), ("message.max.bytes", "x")]);
    let (held, refused) = settings.with_valid_dynamic(&cluster, &none);
    assert!(refused.is_some());
    assert_eq!(held, settings.with_dynamic(&map(&[("min.insync.replicas", "2")]), &none).ok());
    // A per-broker value masks the invalid cluster-wide value on this broker only.
    let own = map(&[("log.retention.ms", "5")]);
    assert!(settings.with_dynamic(&map(&[("log.retention.ms", "0")]), &own).is_ok());
}

#[test]
fn every_setting_accepts_its_own_default_from_a_file() {
    for row in table::all() {
        let Some(default) = row.default else { continue };
        load(&format!("{}={default}", row.name)).unwrap_or_else(|error| panic!("{error}"));
    }
    assert!(table::all().filter(|row| row.kind == Kind::Password).all(|row| row.sensitive));
}

proptest! {
    #[test]
    fn hostile_text_is_refused_without_panic(bytes in prop::collection::vec(any::<u8>(), 0..400)) {
        let text = String::from_utf8_lossy(&bytes);
        for entries in [parse_properties(&text), parse_toml(&text)].into_iter().flatten() {
            let _ = BrokerSettings::load(&entries);
        }
    }

    #[test]
    fn hostile_values_are_refused_without_panic(at in 0..400usize, value in "\\PC{0,40}|-?[0-9]{1,25}|[A-Z]{1,5}://[^ ]{0,20}") {
        let row = table::all().nth(at).unwrap_or_else(|| table::all().next().expect("rows"));
        let entry = crate::Entry { line: 1, key: row.name.into(), value: value.clone() };
        let _ = BrokerSettings::load(&[entry]);
        let one = BTreeMap::from([(row.name.to_owned(), value)]);
        let _ = BrokerSettings::default().with_dynamic(&BTreeMap::new(), &one);
        let _ = crate::TopicSettings::resolve(&BrokerSettings::default(), &one);
    }
}

#[test]
fn a_setting_that_does_not_fit_in_a_registration_is_refused() {
    let error = bad(&format!("broker.rack={}", "r".repeat(32_768)));
    assert!(error.contains("broker.rack is longer than 32767 bytes"), "{error}");
}

#[test]
fn only_a_node_that_serves_the_registry_has_its_topic() {
    assert!(!good("").is_registry_topic("_schemas"));
    let serving = good("schema.registry.listener=127.0.0.1:8081\nschema.registry.topic=s");
    assert!(serving.is_registry_topic("s") && !serving.is_registry_topic("_schemas"));
}
