//! The settings of consumer groups, typed. Times in ms and sizes in bytes unless the name says otherwise.

use super::error::ConfigError;
use super::key::{declared, read};
use super::setting::list;

/// Settings of groups and their offsets.
#[derive(Clone, Debug, PartialEq)]
pub struct GroupSettings {
    /// `offsets.topic.num.partitions`, used when `__consumer_offsets` is created.
    pub offsets_topic_num_partitions: i32,
    /// `offsets.topic.replication.factor`, used when the topic is created.
    pub offsets_topic_replication_factor: i16,
    /// `offsets.topic.segment.bytes`, used when the topic is created.
    pub offsets_topic_segment_bytes: i32,
    /// `offsets.topic.compression.codec`: a numeric codec id.
    pub offsets_topic_codec: i16,
    /// `offset.metadata.max.bytes`: the size limit of the metadata string in an offset commit.
    pub offset_metadata_max_bytes: i32,
    /// `offsets.retention.minutes`, in ms: how long unused offsets are kept.
    pub offsets_retention_ms: i64,
    /// `offsets.retention.check.interval.ms`.
    pub offsets_retention_check_interval_ms: i64,
    /// `offsets.load.buffer.size`: the read size when a coordinator loads a partition.
    pub offsets_load_buffer_bytes: i32,
    /// `offsets.commit.timeout.ms`: the timeout of a coordinator write.
    pub offsets_commit_timeout_ms: i64,
    /// `group.min.session.timeout.ms` of classic members.
    pub min_session_timeout_ms: i32,
    /// `group.max.session.timeout.ms` of classic members.
    pub max_session_timeout_ms: i32,
    /// `group.max.size` of classic groups.
    pub max_size: i32,
    /// `group.initial.rebalance.delay.ms`: how long a new classic group waits for members.
    pub initial_rebalance_delay_ms: i32,
    /// Whether `group.coordinator.rebalance.protocols` includes `consumer`.
    pub consumer_protocol: bool,
    /// Settings of the consumer protocol (KIP-848).
    pub consumer: ConsumerGroupSettings,
}

/// Settings of consumer groups (KIP-848). A group can override some of them.
#[derive(Clone, Debug, PartialEq)]
pub struct ConsumerGroupSettings {
    /// `group.consumer.session.timeout.ms`.
    pub session_timeout_ms: i32,
    /// `group.consumer.min.session.timeout.ms`: the lower bound for group overrides.
    pub min_session_timeout_ms: i32,
    /// `group.consumer.max.session.timeout.ms`: the upper bound for group overrides.
    pub max_session_timeout_ms: i32,
    /// `group.consumer.heartbeat.interval.ms`.
    pub heartbeat_interval_ms: i32,
    /// `group.consumer.min.heartbeat.interval.ms`: the lower bound for group overrides.
    pub min_heartbeat_interval_ms: i32,
    /// `group.consumer.max.heartbeat.interval.ms`: the upper bound for group overrides.
    pub max_heartbeat_interval_ms: i32,
    /// `group.consumer.max.size`.
    pub max_size: i32,
    /// `group.consumer.assignors`. The first is the default.
    pub assignors: Vec<String>,
    /// `group.consumer.migration.policy`.
    pub migration_policy: MigrationPolicy,
    /// `group.consumer.assignment.interval.ms`.
    pub assignment_interval_ms: i32,
    /// `group.consumer.min.assignment.interval.ms`: the lower bound for group overrides.
    pub min_assignment_interval_ms: i32,
    /// `group.consumer.max.assignment.interval.ms`: the upper bound for group overrides.
    pub max_assignment_interval_ms: i32,
    /// `group.consumer.regex.refresh.interval.ms`.
    pub regex_refresh_interval_ms: i32,
}

/// The directions in which a non-empty group may change its protocol (`group.consumer.migration.policy`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MigrationPolicy {
    /// Neither direction.
    Disabled,
    /// From consumer to classic, when the last member of the new protocol leaves.
    Downgrade,
    /// From classic to consumer, when the first member of the new protocol joins.
    Upgrade,
    /// Both directions.
    Bidirectional,
}

impl MigrationPolicy {
    /// Whether a classic group may become a consumer group.
    pub fn upgrades(self) -> bool {
        matches!(self, MigrationPolicy::Upgrade | MigrationPolicy::Bidirectional)
    }

    /// Whether a consumer group may become a classic group.
    pub fn downgrades(self) -> bool {
        matches!(self, MigrationPolicy::Downgrade | MigrationPolicy::Bidirectional)
    }
}

impl GroupSettings {
    /// Reads the settings. `raw` returns the text of a setting.
    ///
    /// # Errors
    /// Fails on a value of the wrong type.
    pub fn read<'v>(raw: impl Fn(&str) -> &'v str) -> Result<GroupSettings, ConfigError> {
        let policy = declared!(Broker, "group.consumer.migration.policy");
        Ok(GroupSettings {
            offsets_topic_num_partitions: read!(raw, Broker, "offsets.topic.num.partitions")?,
            offsets_topic_replication_factor: read!(raw, Broker, "offsets.topic.replication.factor")?,
            offsets_topic_segment_bytes: read!(raw, Broker, "offsets.topic.segment.bytes")?,
            offsets_topic_codec: read!(raw, Broker, "offsets.topic.compression.codec")?,
            offset_metadata_max_bytes: read!(raw, Broker, "offset.metadata.max.bytes")?,
            offsets_retention_ms: i64::from(read!(raw, Broker, "offsets.retention.minutes", i32)?) * 60_000,
            offsets_retention_check_interval_ms: read!(raw, Broker, "offsets.retention.check.interval.ms")?,
            offsets_load_buffer_bytes: read!(raw, Broker, "offsets.load.buffer.size")?,
            offsets_commit_timeout_ms: i64::from(read!(raw, Broker, "offsets.commit.timeout.ms", i32)?),
            min_session_timeout_ms: read!(raw, Broker, "group.min.session.timeout.ms")?,
            max_session_timeout_ms: read!(raw, Broker, "group.max.session.timeout.ms")?,
            max_size: read!(raw, Broker, "group.max.size")?,
            initial_rebalance_delay_ms: read!(raw, Broker, "group.initial.rebalance.delay.ms")?,
            consumer_protocol: list(raw(declared!(Broker, "group.coordinator.rebalance.protocols")))
                .any(|name| name == "consumer"),
            consumer: ConsumerGroupSettings {
                session_timeout_ms: read!(raw, Broker, "group.consumer.session.timeout.ms")?,
                min_session_timeout_ms: read!(raw, Broker, "group.consumer.min.session.timeout.ms")?,
                max_session_timeout_ms: read!(raw, Broker, "group.consumer.max.session.timeout.ms")?,
                heartbeat_interval_ms: read!(raw, Broker, "group.consumer.heartbeat.interval.ms")?,
                min_heartbeat_interval_ms: read!(raw, Broker, "group.consumer.min.heartbeat.interval.ms")?,
                max_heartbeat_interval_ms: read!(raw, Broker, "group.consumer.max.heartbeat.interval.ms")?,
                max_size: read!(raw, Broker, "group.consumer.max.size")?,
                assignors: list(raw(declared!(Broker, "group.consumer.assignors"))).map(str::to_owned).collect(),
                migration_policy: match raw(policy).trim().to_ascii_uppercase().as_str() {
                    "DISABLED" => MigrationPolicy::Disabled,
                    "DOWNGRADE" => MigrationPolicy::Downgrade,
                    "UPGRADE" => MigrationPolicy::Upgrade,
                    "BIDIRECTIONAL" => MigrationPolicy::Bidirectional,
                    other => return Err(ConfigError::invalid(policy, other, "Not a migration policy")),
                },
                assignment_interval_ms: read!(raw, Broker, "group.consumer.assignment.interval.ms")?,
                min_assignment_interval_ms: read!(raw, Broker, "group.consumer.min.assignment.interval.ms")?,
                max_assignment_interval_ms: read!(raw, Broker, "group.consumer.max.assignment.interval.ms")?,
                regex_refresh_interval_ms: read!(raw, Broker, "group.consumer.regex.refresh.interval.ms")?,
            },
        })
    }
}
