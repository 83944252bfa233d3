//! The settings that decide how long a topic keeps its records, and the brokers' defaults for them.

use super::{Before, FileChange};
use crate::admin::configs::{Entity, Setting, Source};
use kq_config::setting::{list, parse_bool};
use kq_config::{table, topic};
use std::collections::BTreeMap;

pub(super) const RETENTION_BYTES: &str = kq_config::declared!(Topic, "retention.bytes");
const STATIC_BROKER_CONFIG: Source = Source(kq_config::Source::StaticBroker as i8);

/// Settings by name.
pub(crate) type Values = BTreeMap<String, String>;

/// A limit of `i64::MAX` is none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Policy {
    pub deletes: bool,
    pub compacts: bool,
    pub retention_ms: i64,
    pub retention_bytes: i64,
    pub delete_retention_ms: i64,
    pub min_compaction_lag_ms: i64,
    pub is_tiered: bool,
}

impl Policy {
    /// The policy of a topic with these settings of its own.
    pub(crate) fn of(own: &Values, defaults: &Defaults) -> Policy {
        Policy::read(|name| own.get(name).cloned().or_else(|| defaults.value(name)))
    }

    /// The policy of a topic with these effective settings.
    pub(crate) fn as_described(effective: &Values) -> Policy {
        Policy::read(|name| effective.get(name).cloned())
    }

    fn read(value: impl Fn(&str) -> Option<String>) -> Policy {
        let limit = |name: &str| value(name).and_then(|text| text.trim().parse().ok()).filter(|limit| *limit >= 0);
        let policies = value(kq_config::declared!(Topic, "cleanup.policy")).unwrap_or_default();
        let tiering = value(kq_config::declared!(Topic, "remote.storage.enable")).unwrap_or_default();
        Policy {
            deletes: list(&policies).any(|policy| policy == "delete"),
            compacts: list(&policies).any(|policy| policy == "compact"),
            retention_ms: limit(kq_config::declared!(Topic, "retention.ms")).unwrap_or(i64::MAX),
            retention_bytes: limit(RETENTION_BYTES).unwrap_or(i64::MAX),
            delete_retention_ms: limit(kq_config::declared!(Topic, "delete.retention.ms")).unwrap_or(i64::MAX),
            min_compaction_lag_ms: limit(kq_config::declared!(Topic, "min.compaction.lag.ms")).unwrap_or(0),
            is_tiered: parse_bool(tiering.trim()) == Some(true),
        }
    }
}

/// The three sources of a broker's defaults, in order of precedence.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Defaults {
    pub own: Values,
    pub cluster: Values,
    pub file: Values,
}

impl Defaults {
    pub(crate) fn as_described(settings: &[Setting]) -> Defaults {
        let layer = |source: Source| -> Values {
            let synonyms = settings.iter().flat_map(|setting| &setting.synonyms).filter(|it| it.source == source);
            let relevant = synonyms.filter(|synonym| kq_config::guard_rails::is_retention_default(&synonym.name));
            relevant.filter_map(|synonym| Some((synonym.name.clone(), synonym.value.clone()?))).collect()
        };
        Defaults {
            own: layer(Entity::Broker(0).source()),
            cluster: layer(Entity::Cluster.source()),
            file: layer(STATIC_BROKER_CONFIG),
        }
    }

    /// The default of a topic setting. A synonym in milliseconds takes precedence over one in hours, whatever their sources.
    fn value(&self, name: &str) -> Option<String> {
        let set = table::topic::synonyms(name).iter().find_map(|(synonym, unit)| {
            let value = [&self.own, &self.cluster, &self.file].into_iter().find_map(|layer| layer.get(*synonym))?;
            Some(in_unit(value, *unit))
        });
        set.or_else(|| Some(topic::find(name)?.default?.to_owned()))
    }
}

/// The value that a topic's setting has without the topic's own.
pub(super) fn inherited(setting: &Setting) -> Option<String> {
    let own = Entity::Topic(String::new()).source();
    if setting.source != own {
        return setting.value.clone();
    }
    if table::topic::synonyms(&setting.name).is_empty() {
        return Some(topic::find(&setting.name)?.default?.to_owned());
    }
    setting.inherited.clone()
}

fn in_unit(value: &str, unit: i64) -> String {
    value.trim().parse::<i64>().map_or_else(|_| value.to_owned(), |number| number.saturating_mul(unit).to_string())
}

/// Whether some topic could keep fewer records. Its own settings may combine with any of the defaults.
pub(super) fn may_keep_fewer(before: &Defaults, after: &Defaults) -> bool {
    let before = Policy::of(&Values::new(), before);
    let after = Policy::of(&Values::new(), after);
    (after.deletes && !before.deletes)
        || (after.compacts && !before.compacts)
        || after.retention_ms < before.retention_ms
        || after.retention_bytes < before.retention_bytes
        || after.delete_retention_ms < before.delete_retention_ms
        || after.min_compaction_lag_ms < before.min_compaction_lag_ms
}

/// Whether some topic could keep fewer records once a broker's file has changed so.
pub fn file_keeps_fewer(change: &FileChange) -> bool {
    let Before::Known(before) = &change.before else { return true };
    let of_file =
        |settings: &[(String, String)]| Defaults { file: settings.iter().cloned().collect(), ..Defaults::default() };
    may_keep_fewer(&of_file(before), &of_file(&change.after))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(text: &str) -> Values {
        text.split(' ')
            .filter_map(|pair| pair.split_once('='))
            .map(|(name, value)| (name.into(), value.into()))
            .collect()
    }

    #[test]
    fn a_default_comes_from_the_first_synonym_and_then_from_the_first_source() {
        for (own, cluster, file, expected) in [
            ("", "", "", 604_800_000),
            ("", "", "log.retention.hours=1", 3_600_000),
            ("", "", "log.retention.hours=-1", i64::MAX),
            ("", "", "log.retention.hours=1 log.retention.minutes=1", 60_000),
            ("", "log.retention.ms=5", "log.retention.ms=9", 5),
            ("log.retention.ms=3", "log.retention.ms=5", "", 3),
        ] {
            let defaults = Defaults { own: values(own), cluster: values(cluster), file: values(file) };
            assert_eq!(Policy::of(&Values::new(), &defaults).retention_ms, expected, "{own} {cluster} {file}");
            assert_eq!(Policy::of(&values("retention.ms=7"), &defaults).retention_ms, 7);
        }
    }

    #[test]
    fn only_a_file_that_keeps_fewer_records_needs_a_count() {
        for (before, after, expected) in [
            ("", "log.retention.ms=1000", true),
            ("log.retention.hours=720", "", true),
            ("", "log.retention.bytes=1000", true),
            ("", "log.cleanup.policy=compact", true),
            ("log.retention.hours=1", "log.retention.ms=3600000", false),
            ("", "log.retention.ms=-1", false),
        ] {
            let [before, after] = [before, after].map(|text| values(text).into_iter().collect());
            assert_eq!(file_keeps_fewer(&FileChange { broker: 1, before: Before::Known(before), after }), expected);
        }
    }
}
