//! The typed home of new broker, topic and group settings. [`BrokerSettings`], [`TopicSettings`] and the settings of
//! consumer groups are released and exhaustive, so they cannot gain fields. The types here are free to change.
//!
//! Each field is read through a [key](super::key), which the build checks against the setting's declaration.

use super::guard_rails::TopicLimits;
use super::key::{DISK_PERCENT, declared, setting};
use super::remote::TopicRemoteSettings;
use super::security::TokenSettings;
use super::setting::list;
use super::streams::StreamsSettings;
use super::{BrokerSettings, ShareGroupSettings, TopicSettings};
use crate::placement::{DiskLimit, bytes_for_restores, reserve_bytes};
use crate::types::Millis;
use std::collections::BTreeMap;

/// The broker settings that are not fields of [`BrokerSettings`].
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct InternalSettings {
    /// `internal.topics.allow.fewer.replicas`.
    pub allows_fewer_replicas: bool,
    /// Whether `group.coordinator.rebalance.protocols` includes `streams`.
    pub streams_protocol: bool,
    /// Whether `telemetry.otlp.endpoint` names a collector.
    pub exports_client_metrics: bool,
    /// `telemetry.max.bytes`.
    pub telemetry_max_bytes: i32,
    /// `log.write.ahead.max.bytes`.
    pub write_ahead_max_bytes: u64,
    /// `log.flush.offset.checkpoint.interval.ms`.
    pub checkpoint_delay_ms: Millis,
    /// `internal.metadata.log.segment.bytes`.
    pub metadata_segment_bytes: Option<u32>,
    /// Whether this node serves the schema registry.
    pub serves_registry: bool,
    /// `schema.registry.topic`.
    pub registry_topic: String,
    /// `None` if delegation tokens are disabled.
    pub tokens: Option<TokenSettings>,
    pub healing: HealingSettings,
    pub topic_limits: TopicLimits,
    /// Defaults for groups without overrides.
    pub group: InternalGroupSettings,
}

/// The settings with which a cluster notices faults and repairs them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HealingSettings {
    /// `log.dir.reserve.bytes`.
    pub reserve_bytes: i64,
    /// `log.dir.stall.timeout.ms`.
    pub stall_timeout_ms: Millis,
    /// `log.scrub.bytes.per.second`.
    pub scrub_bytes_per_second: u64,
    /// `log.scrub.interval.ms`.
    pub scrub_interval_ms: Millis,
    /// `log.set.aside.grace.ms`.
    pub set_aside_grace_ms: Millis,
    /// `self.healing.bytes.per.second`.
    pub copy_bytes_per_second: u64,
    /// `self.healing.delay.ms`.
    pub delay_ms: Millis,
    /// `self.healing.disk.percent`.
    pub disk_limit: DiskLimit,
    /// `self.healing.enable`.
    pub is_enabled: bool,
}

impl HealingSettings {
    /// The time between two looks at a log directory: every 5 s, and at least three times in a stall timeout.
    pub fn probe_interval_ms(&self) -> Millis {
        (self.stall_timeout_ms / 3).clamp(1, 5_000)
    }

    /// The reserve of a file system of this size.
    pub fn reserve_of(&self, total_bytes: u64) -> u64 {
        reserve_bytes(self.reserve_bytes, total_bytes)
    }

    pub fn has_space_for_restores(&self, total_bytes: u64, usable_bytes: u64) -> bool {
        bytes_for_restores(self.reserve_bytes, total_bytes, usable_bytes) > 0
    }

    /// Whether half of the reserve is used. Followers leave the rest to internal topics.
    pub fn is_reserve_low(&self, total_bytes: u64, usable_bytes: u64) -> bool {
        usable_bytes < self.reserve_of(total_bytes) / 2
    }

    pub fn of(broker: &BrokerSettings) -> HealingSettings {
        HealingSettings {
            reserve_bytes: setting!(broker, "log.dir.reserve.bytes"),
            stall_timeout_ms: setting!(broker, "log.dir.stall.timeout.ms"),
            scrub_bytes_per_second: setting!(broker, "log.scrub.bytes.per.second"),
            scrub_interval_ms: setting!(broker, "log.scrub.interval.ms"),
            set_aside_grace_ms: setting!(broker, "log.set.aside.grace.ms"),
            copy_bytes_per_second: setting!(broker, "self.healing.bytes.per.second"),
            delay_ms: setting!(broker, "self.healing.delay.ms"),
            disk_limit: DiskLimit::new(DISK_PERCENT.get(broker)),
            is_enabled: setting!(broker, "self.healing.enable"),
        }
    }
}

/// The settings of one topic that are not fields of [`TopicSettings`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct InternalTopicSettings {
    pub remote: TopicRemoteSettings,
    /// `flush.replicas`. `None` leaves the choice to the metadata.
    pub commit_rule: Option<CommitRule>,
}

/// Which members of the ISR must have synced a record before it is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommitRule {
    All,
    AllButOne,
}

impl CommitRule {
    /// The name of the topic's setting, and that of the broker's.
    pub const SETTINGS: [&str; 2] = [declared!(Topic, "flush.replicas"), declared!(Broker, "log.flush.replicas")];

    pub fn name(self) -> &'static str {
        match self {
            CommitRule::All => "all",
            CommitRule::AllButOne => "all-but-one",
        }
    }

    pub fn parse(text: &str) -> Option<CommitRule> {
        [CommitRule::All, CommitRule::AllButOne].into_iter().find(|rule| rule.name() == text.trim())
    }

    /// The rule that a topic with these overrides, or its broker, has been given.
    pub fn configured(broker: &BrokerSettings, overrides: &BTreeMap<String, String>) -> Option<CommitRule> {
        let [of_topic, of_broker] = CommitRule::SETTINGS;
        let own = overrides.get(of_topic).and_then(|text| CommitRule::parse(text));
        own.or_else(|| CommitRule::parse(broker.layers().into_iter().find_map(|layer| layer.get(of_broker))?))
    }
}

/// The settings of one group that are not fields of [`GroupSettings`](super::GroupSettings).
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct InternalGroupSettings {
    pub share: ShareGroupSettings,
    pub streams: StreamsSettings,
}

impl InternalSettings {
    pub fn of(broker: &BrokerSettings) -> InternalSettings {
        let segment_bytes: Option<i64> = setting!(broker, "internal.metadata.log.segment.bytes");
        let telemetry_max_bytes: i64 = setting!(broker, "telemetry.max.bytes");
        let registry_topic: &str = setting!(broker, "schema.registry.topic");

        InternalSettings {
            allows_fewer_replicas: setting!(broker, "internal.topics.allow.fewer.replicas"),
            streams_protocol: list(setting!(broker, "group.coordinator.rebalance.protocols"))
                .any(|name| name == "streams"),
            exports_client_metrics: broker.otlp_endpoint().is_some(),
            telemetry_max_bytes: telemetry_max_bytes.try_into().unwrap_or(i32::MAX),
            write_ahead_max_bytes: setting!(broker, "log.write.ahead.max.bytes"),
            checkpoint_delay_ms: setting!(broker, "log.flush.offset.checkpoint.interval.ms"),
            metadata_segment_bytes: segment_bytes
                .and_then(|bytes| u32::try_from(bytes).ok())
                .filter(|bytes| *bytes > 0),
            serves_registry: broker.schema_registry().is_some(),
            registry_topic: registry_topic.to_owned(),
            tokens: TokenSettings::of(broker),
            healing: HealingSettings::of(broker),
            topic_limits: TopicLimits::read(|name| broker.value(name)),
            group: InternalGroupSettings::in_force(broker, &BTreeMap::new()),
        }
    }

    /// Whether this node serves the registry from this topic.
    pub fn is_registry_topic(&self, name: &str) -> bool {
        self.serves_registry && self.registry_topic == name
    }
}

impl InternalTopicSettings {
    /// The settings of the topic `name` with these stored overrides, from which `topic` was read too.
    pub fn in_force(
        broker: &BrokerSettings,
        name: &str,
        overrides: &BTreeMap<String, String>,
        topic: &TopicSettings,
    ) -> Self {
        let remote = match name {
            // These topics are backed up as their coordinators' state.
            "__consumer_offsets" | "__transaction_state" | "__share_group_state" => TopicRemoteSettings::default(),
            _ => TopicRemoteSettings::in_force(broker, overrides, topic),
        };
        InternalTopicSettings { remote, commit_rule: CommitRule::configured(broker, overrides) }
    }
}

impl InternalGroupSettings {
    /// The settings of a group with these stored overrides.
    pub fn in_force(broker: &BrokerSettings, overrides: &BTreeMap<String, String>) -> Self {
        InternalGroupSettings {
            share: ShareGroupSettings::in_force(broker, overrides),
            streams: StreamsSettings::in_force(broker, overrides),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::parse_properties;

    fn broker(text: &str) -> BrokerSettings {
        BrokerSettings::load(&parse_properties(text).unwrap()).unwrap().0
    }

    fn read(text: &str) -> InternalSettings {
        InternalSettings::of(&broker(text))
    }

    #[test]
    fn broker_settings_are_typed() {
        let defaults = read("");
        assert!(defaults.streams_protocol && !defaults.exports_client_metrics && defaults.tokens.is_none());
        assert!(!read("group.coordinator.rebalance.protocols=classic,consumer").streams_protocol);
        assert!(read("telemetry.otlp.endpoint=https://c.example").exports_client_metrics);
        assert!(read("internal.topics.allow.fewer.replicas=true").allows_fewer_replicas);
        assert_eq!(read("telemetry.max.bytes=10").telemetry_max_bytes, 10);
        assert_eq!(read("group.streams.num.standby.replicas=1").group.streams.num_standby_replicas, 1);
    }

    #[test]
    fn only_a_node_that_serves_the_registry_has_its_topic() {
        assert!(!read("").is_registry_topic("_schemas"));
        let serving = read("schema.registry.listener=127.0.0.1:8081\nschema.registry.topic=s");
        assert!(serving.is_registry_topic("s") && !serving.is_registry_topic("_schemas"));
    }

    #[test]
    fn a_coordinators_topic_ignores_the_remote_store() {
        let broker = broker("");
        let own = BTreeMap::from([("remote.storage.enable".to_owned(), "true".to_owned())]);
        let is_tiered = |name| InternalTopicSettings::in_force(&broker, name, &own, &broker.topic).remote.is_tiered;
        assert_eq!(["t", "__consumer_offsets"].map(is_tiered), [true, false]);
    }
}
