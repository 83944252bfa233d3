//! Guard rails: the cluster's limits for topics, and a topic's protection from losing records.
//!
//! The controller enforces them, and `kq diff` applies the same rules to the values that DescribeConfigs returns. Each
//! error is the message of a POLICY_VIOLATION, and names the setting.

use super::key::declared;
use super::setting::{list, list_contains, parse_bool, parse_limit};
use super::{BrokerSettings, table, topic};
use kq_base::collections::CollectMap;
use std::collections::BTreeMap;

const CLEANUP_POLICY: &str = declared!(Topic, "cleanup.policy");
const DELETE_RETENTION_MS: &str = declared!(Topic, "delete.retention.ms");
const MIN_COMPACTION_LAG_MS: &str = declared!(Topic, "min.compaction.lag.ms");
const REMOTE_LOG_DELETE_ON_DISABLE: &str = declared!(Topic, "remote.log.delete.on.disable");
const REMOTE_STORAGE_ENABLE: &str = declared!(Topic, "remote.storage.enable");
const RETENTION_BYTES: &str = declared!(Topic, "retention.bytes");
const RETENTION_MS: &str = declared!(Topic, "retention.ms");

pub(crate) const MIN_REPLICATION_FACTOR: &str = declared!(Broker, "topic.policy.min.replication.factor");
pub(crate) const MIN_INSYNC_REPLICAS: &str = declared!(Broker, "topic.policy.min.insync.replicas");
pub(crate) const MAX_PARTITIONS: &str = declared!(Broker, "topic.policy.max.partitions");
/// The broker settings.
pub const LIMITS: [&str; 3] = [MAX_PARTITIONS, MIN_INSYNC_REPLICAS, MIN_REPLICATION_FACTOR];
/// The topic config.
pub const PROTECTION: &str = declared!(Topic, "deletion.protection.enable");

/// The topic configs that decide how long records are kept.
pub const RETENTION: [&str; 7] = [
    CLEANUP_POLICY,
    DELETE_RETENTION_MS,
    MIN_COMPACTION_LAG_MS,
    REMOTE_LOG_DELETE_ON_DISABLE,
    REMOTE_STORAGE_ENABLE,
    RETENTION_BYTES,
    RETENTION_MS,
];

/// Config values by name.
pub type Configs = BTreeMap<String, String>;

/// The limits for topics. 0 means that there is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TopicLimits {
    pub min_replication_factor: usize,
    pub min_insync_replicas: usize,
    pub max_partitions: usize,
}

impl TopicLimits {
    /// Reads the limits through `value`, which looks up a broker setting.
    pub fn read<'a>(value: impl Fn(&str) -> Option<&'a str>) -> TopicLimits {
        let [max_partitions, min_insync_replicas, min_replication_factor] =
            LIMITS.map(|name| value(name).and_then(|text| text.trim().parse().ok()).unwrap_or(0));
        TopicLimits { min_replication_factor, min_insync_replicas, max_partitions }
    }

    pub fn is_off(&self) -> bool {
        *self == TopicLimits::default()
    }

    /// The fewest replicas that satisfy both minimums. A partition's minimum ISR never exceeds its replicas.
    pub fn fewest_replicas(&self) -> usize {
        self.min_replication_factor.max(self.min_insync_replicas)
    }

    /// # Errors
    /// The replication factor is too low.
    pub fn check_replication_factor(&self, factor: usize) -> Result<(), String> {
        let limit = self.fewest_replicas();
        let name = if factor < self.min_replication_factor { MIN_REPLICATION_FACTOR } else { MIN_INSYNC_REPLICAS };
        let value = if factor < self.min_replication_factor { self.min_replication_factor } else { limit };
        if factor >= limit {
            return Ok(());
        }
        Err(format!("A replication factor of {factor} is below {name}={value}. Use {limit} or more replicas."))
    }

    /// # Errors
    /// `min.insync.replicas` is too low.
    pub fn check_min_isr(&self, min_isr: usize) -> Result<(), String> {
        let limit = self.min_insync_replicas;
        if min_isr >= limit {
            return Ok(());
        }
        Err(format!("min.insync.replicas={min_isr} is below {MIN_INSYNC_REPLICAS}={limit}. Set it to {limit} or more."))
    }

    /// # Errors
    /// There are too many partitions.
    pub fn check_partitions(&self, partitions: usize) -> Result<(), String> {
        let limit = self.max_partitions;
        if limit == 0 || partitions <= limit {
            return Ok(());
        }
        Err(format!("{partitions} partitions are more than {MAX_PARTITIONS}={limit} allows for a topic."))
    }
}

/// Whether a topic with these configs is protected.
pub fn is_protected(configs: &Configs) -> bool {
    configs.get(PROTECTION).is_some_and(|value| parse_bool(value.trim()) == Some(true))
}

/// The message for an action that a topic's protection forbids.
pub fn protection_message(topic: &str, action: &str) -> String {
    format!("Topic '{topic}' has {PROTECTION}=true, which forbids {action}. Switch that off first, in a separate step.")
}

/// Checks a change of a protected topic's effective configs. A value that is missing on one side is unknown there.
///
/// # Errors
/// The topic would keep fewer records, or may.
pub fn check_retention(topic: &str, before: &Configs, after: &Configs) -> Result<(), String> {
    let has_policy = |item: &str| after.get(CLEANUP_POLICY).is_none_or(|policy| list_contains(policy, item));
    for name in RETENTION {
        let applies = match name {
            RETENTION_BYTES | RETENTION_MS => has_policy("delete"),
            DELETE_RETENTION_MS | MIN_COMPACTION_LAG_MS => has_policy("compact"),
            _ => true,
        };
        let action = match (before.get(name), after.get(name)) {
            _ if !applies => continue,
            (Some(old), Some(new)) if keeps_fewer(name, old, new) => format!("changing {name} from {old} to {new}"),
            (None, Some(new)) if keeps_fewer(name, "", new) => format!("replacing the brokers' {name} with {new}"),
            (Some(old), None) => format!("replacing {name}={old} with the brokers' default"),
            _ => continue,
        };
        return Err(protection_message(topic, &action));
    }
    Ok(())
}

/// Whether a topic keeps fewer records with the value `new` than with `old`. An empty `old` keeps all.
pub fn keeps_fewer(name: &str, old: &str, new: &str) -> bool {
    let limit = |value: &str| parse_limit(value).unwrap_or(u64::MAX);
    let is_on = |value: &str| parse_bool(value.trim()) == Some(true);
    match name {
        CLEANUP_POLICY => list(new).any(|item| !list_contains(old, item)),
        REMOTE_LOG_DELETE_ON_DISABLE => is_on(new) && !is_on(old),
        REMOTE_STORAGE_ENABLE => is_on(old) && !is_on(new),
        _ => RETENTION.contains(&name) && limit(new) < limit(old),
    }
}

/// The defaults for retention that a broker's file changes, by topic config.
pub fn retention_in_file(file: &BrokerSettings) -> Configs {
    let [_, _, in_file] = file.layers();
    let is_set = |name: &&str| table::topic::synonyms(name).iter().any(|(default, _)| in_file.get(default).is_some());
    RETENTION
        .into_iter()
        .filter(is_set)
        .map(|name| (name.to_owned(), topic::value(file, &Configs::new(), name)))
        .collect_map()
}

/// The values for [`check_retention`] that a broker applies to a topic with `overrides`. `dynamic` has the broker's own
/// dynamic configs and then the cluster's.
pub fn retention_of(in_file: &Configs, dynamic: [&Configs; 2], overrides: &Configs) -> Configs {
    let value = |name: &'static str| {
        let defaults = table::topic::synonyms(name);
        let set = dynamic.iter().find_map(|layer| defaults.iter().find_map(|(default, _)| layer.get(*default)));
        // The synonyms in other units cannot be dynamic.
        let value = overrides.get(name).or(set).or(in_file.get(name)).map(String::as_str);
        Some((name.to_owned(), value.or(topic::find(name)?.default)?.to_owned()))
    };
    RETENTION.into_iter().filter_map(value).collect_map()
}

/// Whether a broker setting is the default of one of the topic configs for retention.
pub fn is_retention_default(setting: &str) -> bool {
    RETENTION.iter().flat_map(|name| table::topic::synonyms(name)).any(|(default, _)| *default == setting)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changes_that_keep_fewer_records_are_refused() {
        let configs = |text: &str| -> Configs {
            let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
            pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
        };
        for (before, after, is_allowed) in [
            ("retention.ms=10", "retention.ms=9", false),
            ("retention.ms=10", "retention.ms=11", true),
            ("retention.ms=10", "retention.ms=-0", false),
            ("remote.storage.enable=true", "remote.storage.enable=false", false),
            ("remote.storage.enable=false", "remote.storage.enable=true", true),
            ("retention.ms=10", "retention.ms=-1", true),
            ("retention.bytes=-1", "retention.bytes=9223372036854775807", false),
            ("cleanup.policy=compact retention.ms=10", "cleanup.policy=compact retention.ms=1", true),
            ("cleanup.policy=compact", "cleanup.policy=compact,delete", false),
            ("cleanup.policy=delete", "cleanup.policy=compact", false),
            ("cleanup.policy=compact,delete", "cleanup.policy=compact", true),
            ("cleanup.policy=compact min.compaction.lag.ms=5", "cleanup.policy=compact min.compaction.lag.ms=0", false),
            ("remote.log.delete.on.disable=false", "remote.log.delete.on.disable=true", false),
            // A dedicated controller does not know what the topic inherits.
            ("", "retention.ms=10", false),
            ("", "retention.ms=-1", true),
            ("retention.ms=10", "", false),
            ("", "", true),
        ] {
            let result = check_retention("t", &configs(before), &configs(after));
            assert_eq!(result.is_ok(), is_allowed, "{before} to {after}: {result:?}");
        }
    }
}
