//! The settings of streams groups (KIP-1071), typed.

use super::broker::BrokerSettings;
use super::group_config::{bounded, value};
use super::key::declared;
use super::setting::list;
use kq_base::types::Millis;
use std::collections::BTreeMap;

/// The effective settings of one streams group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsSettings {
    /// `group.streams.max.size`.
    pub max_size: usize,
    /// `streams.session.timeout.ms`.
    pub session_timeout_ms: Millis,
    /// `streams.heartbeat.interval.ms`.
    pub heartbeat_interval_ms: i32,
    /// `streams.assignment.interval.ms`.
    pub assignment_interval_ms: Millis,
    /// `streams.initial.rebalance.delay.ms`.
    pub initial_rebalance_delay_ms: Millis,
    /// `streams.num.standby.replicas`.
    pub num_standby_replicas: i32,
    /// `streams.task.offset.interval.ms`.
    pub task_offset_interval_ms: i32,
    /// `streams.acceptable.recovery.lag`.
    pub acceptable_recovery_lag: i64,
    /// `streams.rack.aware.assignment.tags`.
    pub required_tags: Vec<String>,
}

impl StreamsSettings {
    /// The settings of a group with these stored overrides.
    pub fn in_force(broker: &BrokerSettings, overrides: &BTreeMap<String, String>) -> StreamsSettings {
        let long = |name: &str| bounded(broker, overrides, name);
        let int = |name: &str| i32::try_from(long(name)).unwrap_or(i32::MAX);
        let tags = value(broker, overrides, declared!(Group, "streams.rack.aware.assignment.tags"));
        StreamsSettings {
            max_size: broker.streams_max_size,
            session_timeout_ms: long(declared!(Group, "streams.session.timeout.ms")),
            heartbeat_interval_ms: int(declared!(Group, "streams.heartbeat.interval.ms")),
            assignment_interval_ms: long(declared!(Group, "streams.assignment.interval.ms")),
            initial_rebalance_delay_ms: long(declared!(Group, "streams.initial.rebalance.delay.ms")),
            num_standby_replicas: int(declared!(Group, "streams.num.standby.replicas")),
            task_offset_interval_ms: int(declared!(Group, "streams.task.offset.interval.ms")),
            acceptable_recovery_lag: long(declared!(Group, "streams.acceptable.recovery.lag")),
            required_tags: list(&tags).map(str::to_owned).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Use, group_config, parse_properties, table};

    fn broker(text: &str) -> BrokerSettings {
        BrokerSettings::load(&parse_properties(text).unwrap()).unwrap().0
    }

    #[test]
    fn the_defaults_are_kafkas() {
        let expected = StreamsSettings {
            max_size: i32::MAX as usize,
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            assignment_interval_ms: 1_000,
            initial_rebalance_delay_ms: 3_000,
            num_standby_replicas: 0,
            task_offset_interval_ms: 60_000,
            acceptable_recovery_lag: 10_000,
            required_tags: Vec::new(),
        };
        assert_eq!(StreamsSettings::in_force(&broker(""), &BTreeMap::new()), expected);
    }

    #[test]
    fn every_effective_setting_is_a_default_or_a_bound() {
        let all = |value: &str| -> BTreeMap<String, String> {
            group_config::all().iter().map(|row| (row.name.to_owned(), value.to_owned())).collect()
        };
        let groups = [BTreeMap::new(), all("0"), all("999999")];
        let in_force = |text: &str| groups.each_ref().map(|own| StreamsSettings::in_force(&broker(text), own));
        for row in table::all().filter(|row| row.name.starts_with("group.streams.") && row.usage == Use::Effective) {
            assert_ne!(in_force(&format!("{}=7", row.name)), in_force(""), "{} changes nothing", row.name);
        }
        assert_eq!(in_force("").map(|group| group.num_standby_replicas), [0, 0, 2]);
        assert_eq!(in_force("").map(|group| group.session_timeout_ms), [45_000, 45_000, 60_000]);
    }

    #[test]
    fn unknown_assignors_and_repeated_tags_are_rejected() {
        for (name, value, is_valid) in [
            ("streams.assignor.name", "sticky", true),
            ("streams.assignor.name", "range", false),
            ("streams.rack.aware.assignment.tags", "zone,rack", true),
            ("streams.rack.aware.assignment.tags", "zone, zone", false),
            ("streams.rack.aware.assignment.tags", "zone,,rack", false),
        ] {
            let own = BTreeMap::from([(name.to_owned(), value.to_owned())]);
            assert_eq!(group_config::check(&broker(""), &own).is_ok(), is_valid, "{name}={value}");
        }
    }
}
