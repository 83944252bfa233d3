//! Kafka's scripts in a release's `bin` directory. Each is a copy of one shell script that runs `kq`, because
//! `sh kafka-topics.sh` cannot run a link to an executable.

/// The contents of every script.
pub(crate) const TEXT: &str = include_str!("../../../../config/release/kafka-script.sh");

pub const NAMES: &[&str] = &[
    "kafka-acls.sh",
    "kafka-broker-api-versions.sh",
    "kafka-configs.sh",
    "kafka-console-consumer.sh",
    "kafka-console-producer.sh",
    "kafka-consumer-groups.sh",
    "kafka-consumer-perf-test.sh",
    "kafka-delegation-tokens.sh",
    "kafka-delete-records.sh",
    "kafka-dump-log.sh",
    "kafka-get-offsets.sh",
    "kafka-leader-election.sh",
    "kafka-log-dirs.sh",
    "kafka-metadata-quorum.sh",
    "kafka-producer-perf-test.sh",
    "kafka-reassign-partitions.sh",
    "kafka-run-class.sh",
    "kafka-server-start.sh",
    "kafka-server-stop.sh",
    "kafka-storage.sh",
    "kafka-topics.sh",
];
