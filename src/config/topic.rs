//! Topic settings: the broker's defaults combined with the topic's overrides.

use super::broker::BrokerSettings;
use super::commit_rule::CommitRule;
use super::error::ConfigError;
use super::key::{declared, read};
use super::remote::TopicRemoteSettings;
use super::setting::{Setting, list_contains};
use super::share::DEAD_LETTERS_ENABLE;
use super::table::topic::TOPIC;
use super::table::{self, row};
use super::throttled::ThrottledReplicas;
use std::collections::BTreeMap;

/// The compression with which the broker stores produced batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompressionType {
    /// Keeps the producer's compression, so batches are not recompressed.
    Producer,
    /// Stores batches uncompressed.
    Uncompressed,
    /// gzip, from level 1 (fastest) to 9 (smallest), or -1 for the default level.
    Gzip { level: i32 },
    /// snappy, which has no levels.
    Snappy,
    /// lz4, from level 1 to 17.
    Lz4 { level: i32 },
    /// zstd, from level -131072 (fastest) to 22 (smallest).
    Zstd { level: i32 },
}

/// The source of record timestamps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimestampType {
    /// The timestamp set by the producer.
    CreateTime,
    /// The time at which the broker appended the batch.
    LogAppendTime,
}

/// The typed settings of one topic. Times are in ms and sizes in bytes. As in Kafka, -1 means no limit.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicSettings {
    /// `segment.bytes`: the size at which a segment is rolled.
    pub segment_bytes: u32,
    /// `segment.ms`: the age at which a segment is rolled.
    pub segment_ms: i64,
    /// `segment.jitter.ms`: the maximum random reduction of `segment.ms`, so that segments do not all roll at once.
    pub segment_jitter_ms: i64,
    /// `segment.index.bytes`: the maximum size of an index file.
    pub segment_index_bytes: u32,
    /// `index.interval.bytes`: the amount of log data between index entries.
    pub index_interval_bytes: u32,
    /// `retention.ms`; -1 for no limit.
    pub retention_ms: i64,
    /// `retention.bytes` per partition; -1 for no limit.
    pub retention_bytes: i64,
    /// Whether `cleanup.policy` includes `delete`.
    pub delete: bool,
    /// Whether `cleanup.policy` includes `compact`.
    pub compact: bool,
    /// `min.compaction.lag.ms`.
    pub min_compaction_lag_ms: i64,
    /// `max.compaction.lag.ms`.
    pub max_compaction_lag_ms: i64,
    /// `delete.retention.ms`: how long tombstones are retained.
    pub delete_retention_ms: i64,
    /// `min.cleanable.dirty.ratio`.
    pub min_cleanable_dirty_ratio: f64,
    /// `file.delete.delay.ms`.
    pub file_delete_delay_ms: i64,
    /// `preallocate`.
    pub preallocate: bool,
    /// `compression.type` and its level.
    pub compression: CompressionType,
    /// `max.message.bytes`: the maximum batch size.
    pub max_message_bytes: i32,
    /// `min.insync.replicas`.
    pub min_insync_replicas: i32,
    /// `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`: how far a record's timestamp may be in the past.
    pub message_timestamp_before_max_ms: i64,
    /// `message.timestamp.after.max.ms`: how far a record's timestamp may be in the future.
    pub message_timestamp_after_max_ms: i64,
    /// `flush.messages`. With 1, records are flushed before they are acknowledged.
    pub flush_messages: i64,
    /// `flush.ms`: the maximum time that data stays unflushed.
    pub flush_ms: i64,
    /// `unclean.leader.election.enable`.
    pub unclean_leader_election_enable: bool,
    /// `validate.compressed.batches`: compressed batches are decompressed and checked before they are appended.
    pub validate_compressed_batches: bool,
    /// `errors.deadletterqueue.group.enable`: share groups may write dead letters to the topic.
    pub accepts_dead_letters: bool,
    /// `leader.replication.throttled.replicas`, identified by the leader's broker id.
    pub leader_throttled: ThrottledReplicas,
    /// `follower.replication.throttled.replicas`, identified by the follower's broker id.
    pub follower_throttled: ThrottledReplicas,
    /// `flush.replicas`. `None` leaves the choice to the metadata.
    pub commit_rule: Option<CommitRule>,
    /// Tiered storage and backups.
    pub remote: TopicRemoteSettings,
}

impl TopicSettings {
    /// Validates a topic's overrides and combines them with the broker's defaults.
    ///
    /// # Errors
    /// Returns Kafka's message: `Unknown topic config name: NAME` or `Invalid value V for configuration NAME: WHY`.
    pub fn resolve(
        broker: &BrokerSettings,
        overrides: &BTreeMap<String, String>,
    ) -> Result<TopicSettings, ConfigError> {
        for (name, value) in overrides {
            find(name).ok_or_else(|| unknown(name))?.check(value)?;
        }
        let settings = TopicSettings::read(|name| value(broker, overrides, name))?.with_storage(broker, overrides);
        settings.check()?;
        settings.remote.check(broker, &settings)?;
        Ok(settings)
    }

    /// The effective settings of a topic with stored overrides, which were validated when they were set. Overrides
    /// still apply if they conflict with broker settings that changed since. Only unparsable values are ignored.
    pub fn in_force(broker: &BrokerSettings, overrides: &BTreeMap<String, String>) -> TopicSettings {
        let read = |own: &BTreeMap<String, String>| TopicSettings::read(|name| value(broker, own, name));
        let settings = read(overrides).unwrap_or_else(|_| {
            let mut own = overrides.clone();
            own.retain(|name, text| find(name).is_some_and(|row| row.check(text).is_ok()));
            read(&own).unwrap_or_else(|_| broker.topic.clone())
        });
        settings.with_storage(broker, overrides)
    }

    /// Reads all values through `value`, which must handle every topic config name.
    pub(super) fn read(value: impl Fn(&'static str) -> String) -> Result<TopicSettings, ConfigError> {
        let policy = value(declared!(Topic, "cleanup.policy"));
        Ok(TopicSettings {
            segment_bytes: match value(declared!(Topic, "internal.segment.bytes")).trim() {
                "" => read!(value, Topic, "segment.bytes")?,
                _ => read!(value, Topic, "internal.segment.bytes")?,
            },
            segment_ms: read!(value, Topic, "segment.ms")?,
            segment_jitter_ms: read!(value, Topic, "segment.jitter.ms")?,
            segment_index_bytes: read!(value, Topic, "segment.index.bytes")?,
            index_interval_bytes: read!(value, Topic, "index.interval.bytes")?,
            retention_ms: read!(value, Topic, "retention.ms")?,
            retention_bytes: read!(value, Topic, "retention.bytes", i64)?.max(-1),
            delete: list_contains(&policy, "delete"),
            compact: list_contains(&policy, "compact"),
            min_compaction_lag_ms: read!(value, Topic, "min.compaction.lag.ms")?,
            max_compaction_lag_ms: read!(value, Topic, "max.compaction.lag.ms")?,
            delete_retention_ms: read!(value, Topic, "delete.retention.ms")?,
            min_cleanable_dirty_ratio: read!(value, Topic, "min.cleanable.dirty.ratio")?,
            file_delete_delay_ms: read!(value, Topic, "file.delete.delay.ms")?,
            preallocate: read!(value, Topic, "preallocate").unwrap_or(false),
            compression: match value(declared!(Topic, "compression.type")).trim() {
                "gzip" => CompressionType::Gzip { level: read!(value, Topic, "compression.gzip.level")? },
                "lz4" => CompressionType::Lz4 { level: read!(value, Topic, "compression.lz4.level")? },
                "zstd" => CompressionType::Zstd { level: read!(value, Topic, "compression.zstd.level")? },
                "snappy" => CompressionType::Snappy,
                "uncompressed" => CompressionType::Uncompressed,
                _ => CompressionType::Producer,
            },
            max_message_bytes: read!(value, Topic, "max.message.bytes")?,
            min_insync_replicas: read!(value, Topic, "min.insync.replicas")?,
            timestamp_type: match value(declared!(Topic, "message.timestamp.type")).trim() {
                "LogAppendTime" => TimestampType::LogAppendTime,
                _ => TimestampType::CreateTime,
            },
            message_timestamp_before_max_ms: read!(value, Topic, "message.timestamp.before.max.ms")?,
            message_timestamp_after_max_ms: read!(value, Topic, "message.timestamp.after.max.ms")?,
            flush_messages: read!(value, Topic, "flush.messages")?,
            flush_ms: read!(value, Topic, "flush.ms")?,
            unclean_leader_election_enable: read!(value, Topic, "unclean.leader.election.enable").unwrap_or(false),
            validate_compressed_batches: read!(value, Topic, "validate.compressed.batches").unwrap_or(true),
            accepts_dead_letters: read!(value, Topic, DEAD_LETTERS_ENABLE).unwrap_or(false),
            leader_throttled: ThrottledReplicas::read(&value(declared!(
                Topic,
                "leader.replication.throttled.replicas"
            ))),
            follower_throttled: ThrottledReplicas::read(&value(declared!(
                Topic,
                "follower.replication.throttled.replicas"
            ))),
            commit_rule: None,
            remote: TopicRemoteSettings::default(),
        })
    }

    /// Adds the settings that depend on where a value was set, or on the other values.
    pub(super) fn with_storage(mut self, broker: &BrokerSettings, overrides: &BTreeMap<String, String>) -> Self {
        self.commit_rule = CommitRule::configured(broker, overrides);
        self.remote = TopicRemoteSettings::in_force(broker, overrides, &self);
        self
    }

    /// Checks the constraints that involve several configs.
    fn check(&self) -> Result<(), ConfigError> {
        if self.min_compaction_lag_ms > self.max_compaction_lag_ms {
            return Err(ConfigError::new(format!(
                "conflict topic config setting min.compaction.lag.ms ({}) > max.compaction.lag.ms ({})",
                self.min_compaction_lag_ms, self.max_compaction_lag_ms
            )));
        }
        Ok(())
    }
}

/// Looks up a topic config's definition.
pub fn find(name: &str) -> Option<&'static Setting> {
    row(TOPIC, name)
}

/// Whether two texts are the same value of the topic config `name`.
pub fn is_same_value(name: &str, a: &str, b: &str) -> bool {
    a == b || find(name).is_some_and(|setting| setting.kind.is_same_value(a, b))
}

/// All topic config definitions, sorted by name.
pub fn all() -> &'static [Setting] {
    TOPIC
}

/// Kafka's error for an unknown topic config name.
pub fn unknown(name: &str) -> ConfigError {
    table::unknown("topic", TOPIC, name)
}

/// The effective value of one topic config: the topic's override, or else the broker's value, or else the default.
pub(super) fn value(broker: &BrokerSettings, overrides: &BTreeMap<String, String>, name: &'static str) -> String {
    match overrides.get(name) {
        Some(own) => own.trim().to_owned(),
        None => broker.topic_default(name),
    }
}

#[cfg(test)]
mod tests {
    use super::{CompressionType, TimestampType, TopicSettings, all};
    use crate::setting::Dynamic;
    use crate::{BrokerSettings, parse_properties};
    use std::collections::BTreeMap;

    fn map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn broker(text: &str) -> BrokerSettings {
        BrokerSettings::load(&parse_properties(text).expect("properties")).expect("settings").0
    }

    fn resolve(text: &str, own: &[(&str, &str)]) -> TopicSettings {
        TopicSettings::resolve(&broker(text), &map(own)).expect("valid")
    }

    #[test]
    fn overrides_survive_a_conflicting_broker_setting() {
        let own = map(&[("cleanup.policy", "compact"), ("min.compaction.lag.ms", "86400000"), ("retention.ms", "-1")]);
        let broker = broker("log.cleaner.max.compaction.lag.ms=3600000");
        assert!(TopicSettings::resolve(&broker, &own).is_err(), "these overrides would be rejected if set now");
        let settings = TopicSettings::in_force(&broker, &own);
        assert!(settings.compact && !settings.delete && settings.retention_ms == -1);
        let newer = map(&[("cleanup.policy", "compact"), ("segment.ms", "a word")]);
        assert!(TopicSettings::in_force(&broker, &newer).compact);
    }

    #[test]
    fn topic_configs_override_broker_settings_and_defaults() {
        const HOUR_MS: i64 = 3_600_000;
        assert_eq!(resolve("", &[]).retention_ms, 168 * HOUR_MS);
        assert_eq!(resolve("log.retention.hours=2", &[]).retention_ms, 2 * HOUR_MS);
        assert_eq!(resolve("log.retention.hours=2\nlog.retention.minutes=3", &[]).retention_ms, 180_000);
        assert_eq!(resolve("log.retention.ms=7\nlog.retention.minutes=3", &[]).retention_ms, 7);
        assert_eq!(resolve("log.retention.hours=-1", &[]).retention_ms, -1);
        assert_eq!(resolve("log.retention.ms=7", &[("retention.ms", " 9 ")]).retention_ms, 9);
        assert_eq!(resolve("log.roll.hours=1", &[]).segment_ms, HOUR_MS);
        assert_eq!(resolve("log.roll.jitter.hours=1", &[]).segment_jitter_ms, HOUR_MS);
        assert_eq!(resolve("log.flush.scheduler.interval.ms=50", &[]).flush_ms, 50);
        assert_eq!(resolve("", &[("internal.segment.bytes", "100")]).segment_bytes, 100);
    }

    #[test]
    fn every_topic_config_has_its_effect() {
        let before = resolve("", &[]);
        let changed: &[(&str, &str)] = &[
            ("cleanup.policy", "compact"),
            ("compression.type", "snappy"),
            ("delete.retention.ms", "5"),
            ("errors.deadletterqueue.group.enable", "true"),
            ("file.delete.delay.ms", "5"),
            ("flush.messages", "5"),
            ("flush.ms", "5"),
            ("index.interval.bytes", "5"),
            ("internal.segment.bytes", "5"),
            ("max.compaction.lag.ms", "5"),
            ("max.message.bytes", "5"),
            ("message.timestamp.after.max.ms", "5"),
            ("message.timestamp.before.max.ms", "5"),
            ("message.timestamp.type", "LogAppendTime"),
            ("min.cleanable.dirty.ratio", "0.1"),
            ("min.compaction.lag.ms", "5"),
            ("min.insync.replicas", "5"),
            ("preallocate", "true"),
            ("retention.bytes", "5"),
            ("retention.ms", "5"),
            ("segment.bytes", "1048576"),
            ("segment.index.bytes", "5"),
            ("segment.jitter.ms", "5"),
            ("segment.ms", "5"),
            ("unclean.leader.election.enable", "true"),
            ("validate.compressed.batches", "false"),
        ];
        for pair in changed {
            assert_ne!(resolve("", &[*pair]), before, "{pair:?} changes nothing");
        }
        for (codec, level) in [("gzip", "3"), ("lz4", "3"), ("zstd", "4")] {
            let name = format!("compression.{codec}.level");
            let with = |level| resolve("", &[("compression.type", codec), (&name, level)]);
            assert_ne!(with(level), with("5"), "{name} changes nothing");
        }
        assert_eq!(resolve("", &[("compression.type", "gzip")]).compression, CompressionType::Gzip { level: -1 });
        assert_eq!(before.timestamp_type, TimestampType::CreateTime);
        assert!(before.delete && !before.compact && before.flush_messages == 1);
        assert!(all().iter().all(|row| row.dynamic == Dynamic::ClusterWide));
    }

    #[test]
    fn error_messages_match_kafkas() {
        let why = |own: &[(&str, &str)]| {
            TopicSettings::resolve(&BrokerSettings::default(), &map(own)).expect_err("refused").message
        };
        assert_eq!(why(&[("no.such", "1")]), "Unknown topic config name: no.such");
        assert_eq!(
            why(&[("retention.ms", "x")]),
            "Invalid value x for configuration retention.ms: Not a number of type LONG"
        );
        assert!(why(&[("min.compaction.lag.ms", "9"), ("max.compaction.lag.ms", "5")]).contains("conflict"));
        assert!(why(&[("remote.storage.enable", "true")]).contains("Tiered Storage"));
        assert!(why(&[("cleanup.policy", "shred")]).contains("one of: compact, delete"));
    }
}
