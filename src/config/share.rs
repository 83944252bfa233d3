//! The settings of share groups (KIP-932) and their dead-letter topics (KIP-1191), typed.

use super::broker::BrokerSettings;
use super::duration::by_duration_ms;
use super::error::ConfigError;
use super::key::{Key, Table, declared, read};
use super::share_waits::{ORDERING, WaitTimes};
use kq_base::types::Millis;
use std::collections::BTreeMap;

/// The group config that names the dead-letter topic.
pub(crate) const DEAD_LETTER_TOPIC: &str = declared!(Group, "errors.deadletterqueue.topic.name");
/// The topic config that allows share groups to write dead letters to the topic.
pub const DEAD_LETTERS_ENABLE: &str = declared!(Topic, "errors.deadletterqueue.group.enable");
const MAX_SIZE: &str = declared!(Broker, "group.share.max.size");
const MAX_SESSIONS: &str = declared!(Broker, "group.share.max.share.sessions");

/// A broker's default for a group config, and the inclusive range in which a group may override it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Bounded {
    default: i32,
    min: i32,
    max: i32,
}

/// The broker's settings of share groups. Those that a group can override are read through [`ShareGroupSettings`].
#[derive(Clone, Debug, PartialEq)]
pub struct ShareSettings {
    /// `group.share.max.size`: the number of members per group.
    pub max_size: i32,
    /// `group.share.max.share.sessions`: the number of share sessions per broker.
    pub max_share_sessions: i32,
    /// `group.share.initialize.retry.interval.ms`.
    pub initialize_retry_interval_ms: Millis,
    /// `share.coordinator.state.topic.num.partitions`, used when `__share_group_state` is created.
    pub state_topic_num_partitions: i32,
    /// `share.coordinator.state.topic.replication.factor`, used when the topic is created.
    pub state_topic_replication_factor: i16,
    /// `share.coordinator.state.topic.min.isr`, used when the topic is created.
    pub state_topic_min_isr: i32,
    /// `share.coordinator.state.topic.segment.bytes`, used when the topic is created.
    pub state_topic_segment_bytes: i32,
    /// `share.coordinator.state.topic.compression.codec`: a numeric codec id.
    pub state_topic_codec: i16,
    /// `share.coordinator.state.topic.prune.interval.ms`.
    pub prune_interval_ms: Millis,
    /// `share.coordinator.cold.partition.snapshot.interval.ms`.
    pub cold_snapshot_interval_ms: Millis,
    /// `share.coordinator.snapshot.update.records.per.snapshot`.
    pub updates_per_snapshot: i32,
    /// `share.coordinator.load.buffer.size`: the read size when a coordinator loads a partition.
    pub load_buffer_bytes: i32,
    /// `share.coordinator.write.timeout.ms`.
    pub write_timeout_ms: Millis,
    /// `errors.deadletterqueue.auto.create.topics.enable`.
    pub dead_letter_auto_create: bool,
    /// `errors.deadletterqueue.topic.name.prefix`. If it is empty, any name is allowed.
    pub dead_letter_prefix: String,
    session_timeout_ms: Bounded,
    heartbeat_interval_ms: Bounded,
    assignment_interval_ms: Bounded,
    record_lock_duration_ms: Bounded,
    delivery_count_limit: Bounded,
    partition_max_record_locks: Bounded,
}

/// Where a share group starts to read a partition (`share.auto.offset.reset`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShareOffsetReset {
    Earliest,
    Latest,
    /// At the first record that is at most this old, in ms.
    ByDuration(Millis),
}

/// The effective settings of one share group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareGroupSettings {
    /// `share.session.timeout.ms`.
    pub session_timeout_ms: i32,
    /// `share.heartbeat.interval.ms`.
    pub heartbeat_interval_ms: i32,
    /// `share.assignment.interval.ms`.
    pub assignment_interval_ms: i32,
    /// `share.record.lock.duration.ms`.
    pub record_lock_duration_ms: i32,
    /// `share.delivery.count.limit`.
    pub delivery_count_limit: i16,
    /// `share.partition.max.record.locks`.
    pub partition_max_record_locks: i32,
    /// `share.renew.acknowledge.enable`.
    pub renew_acknowledge_enable: bool,
    /// `share.auto.offset.reset`.
    pub auto_offset_reset: ShareOffsetReset,
    /// Whether `share.isolation.level` is `read_committed`.
    pub read_committed: bool,
    /// `errors.deadletterqueue.topic.name`, unless it is empty.
    pub dead_letter_topic: Option<String>,
    /// `errors.deadletterqueue.copy.record.enable`.
    pub dead_letter_copy_record: bool,
    /// `share.retry.backoff.ms`. 0 is off.
    pub retry_backoff_ms: Millis,
    /// `share.retry.backoff.max.ms`, and at least the first wait.
    pub retry_backoff_max_ms: Millis,
    /// `share.delivery.delay.ms`. 0 is off.
    pub delivery_delay_ms: Millis,
    /// Whether `share.ordering` is `key`.
    pub orders_by_key: bool,
}

/// The keys of `group.share.SUFFIX`, of its minimum and of its maximum.
macro_rules! with_bounds {
    ($suffix:literal) => {
        const {
            [
                Key::of(Table::Broker, concat!("group.share.", $suffix)),
                Key::of(Table::Broker, concat!("group.share.min.", $suffix)),
                Key::of(Table::Broker, concat!("group.share.max.", $suffix)),
            ]
        }
    };
}

impl ShareSettings {
    /// Reads the settings and checks them against each other, as Kafka does. `raw` returns the text of a setting.
    pub(super) fn read<'v>(raw: impl Fn(&str) -> &'v str) -> Result<ShareSettings, ConfigError> {
        let require = |holds: bool, name: &str, relation: &str, other: &str| {
            let why = || format!("It must be {relation} {other}, which is {}", raw(other));
            if holds { Ok(()) } else { Err(ConfigError::invalid(name, raw(name), why())) }
        };
        let bounded = |[name, min, max]: [Key<i32>; 3]| -> Result<Bounded, ConfigError> {
            let value = Bounded { default: name.read(&raw)?, min: min.read(&raw)?, max: max.read(&raw)? };
            require(value.default >= value.min, name.name(), "greater than or equal to", min.name())?;
            require(value.default <= value.max, name.name(), "less than or equal to", max.name())?;
            Ok(value)
        };
        let settings = ShareSettings {
            max_size: read!(raw, Broker, MAX_SIZE)?,
            max_share_sessions: read!(raw, Broker, MAX_SESSIONS)?,
            initialize_retry_interval_ms: read!(raw, Broker, "group.share.initialize.retry.interval.ms", i32)?.into(),
            state_topic_num_partitions: read!(raw, Broker, "share.coordinator.state.topic.num.partitions")?,
            state_topic_replication_factor: read!(raw, Broker, "share.coordinator.state.topic.replication.factor")?,
            state_topic_min_isr: read!(raw, Broker, "share.coordinator.state.topic.min.isr")?,
            state_topic_segment_bytes: read!(raw, Broker, "share.coordinator.state.topic.segment.bytes")?,
            state_topic_codec: read!(raw, Broker, "share.coordinator.state.topic.compression.codec")?,
            prune_interval_ms: read!(raw, Broker, "share.coordinator.state.topic.prune.interval.ms", i32)?.into(),
            cold_snapshot_interval_ms: read!(
                raw,
                Broker,
                "share.coordinator.cold.partition.snapshot.interval.ms",
                i32
            )?
            .into(),
            updates_per_snapshot: read!(raw, Broker, "share.coordinator.snapshot.update.records.per.snapshot")?,
            load_buffer_bytes: read!(raw, Broker, "share.coordinator.load.buffer.size")?,
            write_timeout_ms: read!(raw, Broker, "share.coordinator.write.timeout.ms", i32)?.into(),
            dead_letter_auto_create: read!(raw, Broker, "errors.deadletterqueue.auto.create.topics.enable")?,
            dead_letter_prefix: raw(declared!(Broker, "errors.deadletterqueue.topic.name.prefix")).to_owned(),
            session_timeout_ms: bounded(with_bounds!("session.timeout.ms"))?,
            heartbeat_interval_ms: bounded(with_bounds!("heartbeat.interval.ms"))?,
            assignment_interval_ms: bounded(with_bounds!("assignment.interval.ms"))?,
            record_lock_duration_ms: bounded(with_bounds!("record.lock.duration.ms"))?,
            delivery_count_limit: bounded(with_bounds!("delivery.count.limit"))?,
            partition_max_record_locks: bounded(with_bounds!("partition.max.record.locks"))?,
        };
        let is_frequent = settings.heartbeat_interval_ms.default < settings.session_timeout_ms.default;
        require(
            is_frequent,
            declared!(Broker, "group.share.heartbeat.interval.ms"),
            "less than",
            declared!(Broker, "group.share.session.timeout.ms"),
        )?;
        require(settings.max_share_sessions >= settings.max_size, MAX_SESSIONS, "greater than or equal to", MAX_SIZE)?;
        Ok(settings)
    }

    /// Checks the name of a group's dead-letter topic.
    pub fn check_dead_letter_topic(&self, topic: &str) -> Result<(), ConfigError> {
        let invalid = |why: &str| Err(ConfigError::invalid(DEAD_LETTER_TOPIC, topic, why));
        let prefix = &self.dead_letter_prefix;
        if topic.starts_with("__") {
            return invalid("The name must not start with __, which is reserved for internal topics");
        }
        if !topic.starts_with(prefix.as_str()) {
            return invalid(&format!("The name must start with {prefix} (errors.deadletterqueue.topic.name.prefix)"));
        }
        Ok(())
    }
}

impl ShareGroupSettings {
    /// The settings of a group with these stored overrides. The broker's bounds may have changed since the overrides
    /// were validated, so each is clamped to the current range, as in Kafka.
    pub fn in_force(broker: &BrokerSettings, overrides: &BTreeMap<String, String>) -> ShareGroupSettings {
        let share = &broker.share;
        let text = |name: &str| overrides.get(name).map_or("", |value| value.trim());
        let number = |name: &str, bounded: Bounded| {
            text(name).parse::<i32>().map_or(bounded.default, |value| value.clamp(bounded.min, bounded.max))
        };
        let delivery_count_limit = number(declared!(Group, "share.delivery.count.limit"), share.delivery_count_limit);
        let waits = WaitTimes::read(overrides);
        ShareGroupSettings {
            session_timeout_ms: number(declared!(Group, "share.session.timeout.ms"), share.session_timeout_ms),
            heartbeat_interval_ms: number(declared!(Group, "share.heartbeat.interval.ms"), share.heartbeat_interval_ms),
            assignment_interval_ms: number(
                declared!(Group, "share.assignment.interval.ms"),
                share.assignment_interval_ms,
            ),
            record_lock_duration_ms: number(
                declared!(Group, "share.record.lock.duration.ms"),
                share.record_lock_duration_ms,
            ),
            delivery_count_limit: i16::try_from(delivery_count_limit).unwrap_or(i16::MAX),
            partition_max_record_locks: number(
                declared!(Group, "share.partition.max.record.locks"),
                share.partition_max_record_locks,
            ),
            renew_acknowledge_enable: read!(text, Group, "share.renew.acknowledge.enable").unwrap_or(true),
            auto_offset_reset: match text(declared!(Group, "share.auto.offset.reset")) {
                "earliest" => ShareOffsetReset::Earliest,
                other => by_duration_ms(other).map_or(ShareOffsetReset::Latest, ShareOffsetReset::ByDuration),
            },
            read_committed: text(declared!(Group, "share.isolation.level")) == "read_committed",
            dead_letter_topic: Some(text(DEAD_LETTER_TOPIC)).filter(|name| !name.is_empty()).map(str::to_owned),
            dead_letter_copy_record: read!(text, Group, "errors.deadletterqueue.copy.record.enable").unwrap_or(false),
            retry_backoff_ms: waits.backoff,
            retry_backoff_max_ms: waits.backoff_max,
            delivery_delay_ms: waits.delay,
            orders_by_key: text(ORDERING) == "key",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{group_config, parse_properties};

    fn load(text: &str) -> Result<BrokerSettings, ConfigError> {
        Ok(BrokerSettings::load(&parse_properties(text)?)?.0)
    }

    fn overrides(text: &str) -> BTreeMap<String, String> {
        parse_properties(text).unwrap().into_iter().map(|entry| (entry.key, entry.value)).collect()
    }

    fn in_force(broker: &str, group: &str) -> ShareGroupSettings {
        ShareGroupSettings::in_force(&load(broker).unwrap(), &overrides(group))
    }

    #[test]
    fn the_defaults_are_kafkas() {
        let expected = ShareGroupSettings {
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            assignment_interval_ms: 1_000,
            record_lock_duration_ms: 30_000,
            delivery_count_limit: 5,
            partition_max_record_locks: 2_000,
            renew_acknowledge_enable: true,
            auto_offset_reset: ShareOffsetReset::Latest,
            read_committed: false,
            dead_letter_topic: None,
            dead_letter_copy_record: false,
            retry_backoff_ms: 0,
            retry_backoff_max_ms: 900_000,
            delivery_delay_ms: 0,
            orders_by_key: false,
        };
        assert_eq!(in_force("", ""), expected);
        assert_eq!(in_force("", "errors.deadletterqueue.topic.name="), expected);
    }

    #[test]
    fn overrides_apply_within_the_brokers_bounds() {
        let group = "share.session.timeout.ms=50000\nshare.heartbeat.interval.ms=1\nshare.assignment.interval.ms=0\n\
                     share.record.lock.duration.ms=1000\nshare.delivery.count.limit=10\n\
                     share.partition.max.record.locks=9000\nshare.renew.acknowledge.enable=FALSE\n\
                     share.auto.offset.reset=by_duration:PT1M\nshare.isolation.level=read_committed\n\
                     share.retry.backoff.ms=1000000\nshare.delivery.delay.ms=7\nshare.ordering=key\n\
                     errors.deadletterqueue.topic.name=dlq.a\nerrors.deadletterqueue.copy.record.enable=true";
        let expected = ShareGroupSettings {
            session_timeout_ms: 50_000,
            heartbeat_interval_ms: 5_000,
            assignment_interval_ms: 0,
            record_lock_duration_ms: 2_000,
            delivery_count_limit: 7,
            partition_max_record_locks: 4_000,
            renew_acknowledge_enable: false,
            auto_offset_reset: ShareOffsetReset::ByDuration(60_000),
            read_committed: true,
            dead_letter_topic: Some("dlq.a".to_owned()),
            dead_letter_copy_record: true,
            retry_backoff_ms: 1_000_000,
            retry_backoff_max_ms: 1_000_000,
            delivery_delay_ms: 7,
            orders_by_key: true,
        };
        let broker = "group.share.min.record.lock.duration.ms=2000\ngroup.share.max.delivery.count.limit=7";
        assert_eq!(in_force(broker, group), expected);
        assert_eq!(in_force("", "share.auto.offset.reset=earliest").auto_offset_reset, ShareOffsetReset::Earliest);
    }

    #[test]
    fn conflicting_broker_settings_are_rejected() {
        for (text, expected) in [
            ("record.lock.duration.ms=1000", "or equal to group.share.min.record.lock.duration.ms, which is 15000"),
            ("partition.max.record.locks=5000", "less than or equal to group.share.max.partition.max.record.locks"),
            ("min.session.timeout.ms=1\ngroup.share.session.timeout.ms=5000", "less than group.share.session.timeout"),
            ("max.share.sessions=199", "greater than or equal to group.share.max.size"),
        ] {
            let message = load(&format!("group.share.{text}")).unwrap_err().message;
            assert!(message.contains(expected), "{message}");
        }
    }

    #[test]
    fn a_dead_letter_topic_needs_the_prefix_and_is_not_internal() {
        let any = "errors.deadletterqueue.topic.name.prefix=";
        for (broker, topic, is_valid) in [
            ("", "dlq.a", true),
            ("", "", true),
            ("", "a", false),
            (any, "a", true),
            (any, "__consumer_offsets", false),
        ] {
            let result =
                group_config::check(&load(broker).unwrap(), &overrides(&format!("{DEAD_LETTER_TOPIC}={topic}")));
            assert_eq!(result.is_ok(), is_valid, "{topic}: {result:?}");
        }
    }
}
