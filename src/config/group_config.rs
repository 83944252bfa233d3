//! Per-group config overrides, bounded by the broker's settings (Kafka's `GroupConfig`).

use super::broker::BrokerSettings;
use super::error::ConfigError;
use super::group::GroupSettings;
use super::key::declared;
use super::setting::{Setting, list};
use super::share::{DEAD_LETTER_TOPIC, ShareGroupSettings};
use super::streams::StreamsSettings;
use super::table::group::{BOUNDS, GROUP, synonym};
use super::table::{self, row};
use std::collections::{BTreeMap, BTreeSet};

/// The effective settings of one share group or streams group.
#[derive(Clone, Debug, PartialEq)]
pub struct GroupConfig {
    pub share: ShareGroupSettings,
    pub streams: StreamsSettings,
}

impl GroupConfig {
    /// The settings of a group with these stored overrides.
    pub fn in_force(broker: &BrokerSettings, overrides: &BTreeMap<String, String>) -> Self {
        GroupConfig {
            share: ShareGroupSettings::in_force(broker, overrides),
            streams: StreamsSettings::in_force(broker, overrides),
        }
    }
}

/// Looks up a group config's definition.
pub fn find(name: &str) -> Option<&'static Setting> {
    row(GROUP, name)
}

/// All group config definitions, sorted by name.
pub fn all() -> &'static [Setting] {
    GROUP
}

/// Kafka's error for an unknown group config name.
pub(crate) fn unknown(name: &str) -> ConfigError {
    table::unknown("group", GROUP, name)
}

/// Validates a group's overrides individually, against each other and against the broker's bounds.
///
/// # Errors
/// Returns Kafka's message, such as `Unknown group config name: NAME`, `Invalid value V for configuration NAME: WHY` or
/// `NAME must be greater than or equal to OTHER`.
pub fn check(broker: &BrokerSettings, own: &BTreeMap<String, String>) -> Result<(), ConfigError> {
    for (name, value) in own {
        find(name).ok_or_else(|| unknown(name))?.check(value)?;
    }
    let of_broker = |name: &str| number(broker.value(name)?);
    for (name, least, most) in BOUNDS {
        let Some(value) = own.get(*name).and_then(|text| number(text)) else { continue };
        if let Some(bound) = least.filter(|bound| of_broker(bound).is_some_and(|least| value < least)) {
            return Err(ConfigError::new(format!("{name} must be greater than or equal to {bound}")));
        }
        if let Some(bound) = most.filter(|bound| of_broker(bound).is_some_and(|most| value > most)) {
            return Err(ConfigError::new(format!("{name} must be less than or equal to {bound}")));
        }
    }
    for [session, heartbeat] in [
        [declared!(Group, "consumer.session.timeout.ms"), declared!(Group, "consumer.heartbeat.interval.ms")],
        [declared!(Group, "share.session.timeout.ms"), declared!(Group, "share.heartbeat.interval.ms")],
        [declared!(Group, "streams.session.timeout.ms"), declared!(Group, "streams.heartbeat.interval.ms")],
    ] {
        // Do not reject the group's configs for a conflict that comes only from the broker's settings.
        let is_own = own.contains_key(session) || own.contains_key(heartbeat);
        if is_own && number(&value(broker, own, session)) <= number(&value(broker, own, heartbeat)) {
            return Err(ConfigError::new(format!("{session} must be greater than {heartbeat}")));
        }
    }
    super::share_waits::check(own)?;
    let tags = declared!(Group, "streams.rack.aware.assignment.tags");
    let mut seen = BTreeSet::new();
    if !list(own.get(tags).map_or("", String::as_str)).all(|tag| seen.insert(tag)) {
        return Err(ConfigError::new(format!("{tags} must not contain duplicate tag keys.")));
    }
    if seen.contains("") {
        return Err(ConfigError::new(format!("{tags} must not contain an empty tag key.")));
    }
    match own.get(DEAD_LETTER_TOPIC).map(|topic| topic.trim()) {
        None | Some("") => Ok(()),
        Some(topic) => broker.share.check_dead_letter_topic(topic),
    }
}

/// The effective settings of a group with these overrides. The broker's bounds may have changed since the overrides
/// were set, so each is clamped to the current range, as in Kafka 4.3 and later.
pub fn effective(broker: &GroupSettings, own: &BTreeMap<String, String>) -> GroupSettings {
    let mut settings = broker.clone();
    let consumer = &mut settings.consumer;
    let choose = |of_broker: &mut i32, name: &str, least: i32, most: i32| {
        if let Some(value) = own.get(name).and_then(|text| text.trim().parse::<i32>().ok()) {
            *of_broker = value.max(least).min(most);
        }
    };
    choose(
        &mut consumer.session_timeout_ms,
        declared!(Group, "consumer.session.timeout.ms"),
        consumer.min_session_timeout_ms,
        consumer.max_session_timeout_ms,
    );
    choose(
        &mut consumer.heartbeat_interval_ms,
        declared!(Group, "consumer.heartbeat.interval.ms"),
        consumer.min_heartbeat_interval_ms,
        consumer.max_heartbeat_interval_ms,
    );
    choose(
        &mut consumer.assignment_interval_ms,
        declared!(Group, "consumer.assignment.interval.ms"),
        consumer.min_assignment_interval_ms,
        consumer.max_assignment_interval_ms,
    );
    settings
}

/// The text of one group config: the group's override, or else the broker's value, or else the default.
pub(super) fn value(broker: &BrokerSettings, own: &BTreeMap<String, String>, name: &str) -> String {
    let of_broker = || synonym(name).and_then(|row| broker.value(row.name));
    let default = || find(name).and_then(|row| row.default);
    let text = own.get(name).map(String::as_str).or_else(of_broker).or_else(default);
    text.unwrap_or_default().trim().to_owned()
}

/// The value of a numeric group config that has a broker default. An override is clamped as in [`effective`].
pub(super) fn bounded(broker: &BrokerSettings, own: &BTreeMap<String, String>, name: &str) -> i64 {
    let of_broker = |name: Option<&str>| number(broker.value(name?)?);
    let Some(value) = own.get(name).and_then(|text| number(text)) else {
        return of_broker(synonym(name).map(|row| row.name)).unwrap_or_default();
    };
    let Some((_, least, most)) = BOUNDS.iter().find(|(config, ..)| *config == name) else { return value };
    value.max(of_broker(*least).unwrap_or(i64::MIN)).min(of_broker(*most).unwrap_or(i64::MAX))
}

fn number(text: &str) -> Option<i64> {
    text.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::{all, check, effective, find};
    use crate::setting::Dynamic;
    use crate::table::group::{BOUNDS, synonym};
    use crate::{BrokerSettings, parse_properties, table};
    use std::collections::BTreeMap;

    fn map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn broker(text: &str) -> BrokerSettings {
        BrokerSettings::load(&parse_properties(text).expect("properties")).expect("settings").0
    }

    #[test]
    fn error_messages_match_kafkas() {
        let why = |own: &[(&str, &str)]| match check(&BrokerSettings::default(), &map(own)) {
            Ok(()) => String::new(),
            Err(error) => error.message,
        };
        let session = "consumer.session.timeout.ms";
        let beat = "consumer.heartbeat.interval.ms";
        assert_eq!(why(&[(session, "50000"), (beat, " 6000 "), ("consumer.assignment.interval.ms", "0")]), "");
        assert_eq!(why(&[("no.such", "1")]), "Unknown group config name: no.such");
        assert_eq!(why(&[("consumer.no.such.config", "true")]), "Unknown group config name: consumer.no.such.config");
        assert_eq!(
            why(&[(session, "x")]),
            format!("Invalid value x for configuration {session}: Not a number of type INT")
        );
        assert_eq!(
            why(&[(session, "0")]),
            format!("Invalid value 0 for configuration {session}: Value must be at least 1")
        );
        let bound = |name: &str, value, words: &str, bound: &str| {
            assert_eq!(why(&[(name, value)]), format!("{name} must be {words} than or equal to {bound}"));
        };
        bound(session, "44999", "greater", "group.consumer.min.session.timeout.ms");
        bound(session, "60001", "less", "group.consumer.max.session.timeout.ms");
        bound(beat, "4999", "greater", "group.consumer.min.heartbeat.interval.ms");
        bound("share.delivery.count.limit", "11", "less", "group.share.max.delivery.count.limit");
        bound("streams.num.standby.replicas", "3", "less", "group.streams.max.standby.replicas");
        assert_eq!(
            why(&[("share.auto.offset.reset", "never")]),
            "Invalid value never for configuration share.auto.offset.reset: Invalid value `never` for configuration \
             share.auto.offset.reset. The value must be either 'earliest', 'latest' or of the format \
             'by_duration:<PnDTnHnMn.nS>'."
        );
        assert_eq!(why(&[("share.auto.offset.reset", "by_duration:P1DT2H")]), "");
    }

    #[test]
    fn session_timeout_must_exceed_heartbeat_interval() {
        let broker = broker("group.consumer.min.session.timeout.ms=100\ngroup.consumer.min.heartbeat.interval.ms=1");
        let why = |own: &[(&str, &str)]| check(&broker, &map(own)).err().map(|error| error.message);
        let session = "consumer.session.timeout.ms";
        let beat = "consumer.heartbeat.interval.ms";
        let expected = Some(format!("{session} must be greater than {beat}"));
        assert_eq!(why(&[(session, "5000")]), expected, "the broker's heartbeat interval applies");
        assert_eq!(why(&[(session, "5001")]), None);
        assert_eq!(why(&[(session, "300"), (beat, "300")]), expected);
        assert_eq!(why(&[("share.renew.acknowledge.enable", "false")]), None);
    }

    #[test]
    fn overrides_are_clamped_to_current_broker_bounds() {
        let own = map(&[
            ("consumer.session.timeout.ms", "50000"),
            ("consumer.heartbeat.interval.ms", "15000"),
            ("consumer.assignment.interval.ms", "0"),
            ("share.session.timeout.ms", "50000"),
        ]);
        let clamped = |text: &str| {
            let consumer = effective(&broker(text).groups, &own).consumer;
            (consumer.session_timeout_ms, consumer.heartbeat_interval_ms, consumer.assignment_interval_ms)
        };
        assert_eq!(clamped(""), (50_000, 15_000, 0));
        let strict = "group.consumer.max.heartbeat.interval.ms=9000\ngroup.consumer.min.session.timeout.ms=55000\n\
                      group.consumer.min.assignment.interval.ms=7";
        assert_eq!(clamped(strict), (55_000, 9_000, 7));
        let upside_down = "group.consumer.min.session.timeout.ms=9\ngroup.consumer.max.session.timeout.ms=8";
        assert_eq!(clamped(upside_down).0, 8);
        let broker = broker("group.consumer.session.timeout.ms=47000").groups;
        assert_eq!(effective(&broker, &BTreeMap::new()), broker);
    }

    #[test]
    fn linked_broker_settings_exist() {
        for row in all() {
            if let Some(of_broker) = synonym(row.name).filter(|_| row.default.is_some()) {
                assert_eq!((of_broker.default, of_broker.kind), (row.default, row.kind), "{}", row.name);
            }
            assert_eq!(row.dynamic, Dynamic::ClusterWide);
        }
        for (name, least, most) in BOUNDS {
            assert!(find(name).is_some(), "{name}");
            for bound in [least, most].into_iter().flatten() {
                assert!(table::find(bound).is_some(), "{bound}");
            }
        }
    }
}
