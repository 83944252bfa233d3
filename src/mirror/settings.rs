//! Which of a source's topics and topic settings are copied.

use crate::api::describe_configs::DescribeConfigsResourceResult;
use kq_config::{Source, declared, excerpt, topic};
use kq_group::OFFSETS_TOPIC;
use kq_meta::METADATA_TOPIC;
use kq_meta::controller::mirror::settings::{EFFECTIVE, is_local_setting};
use kq_share::SHARE_STATE_TOPIC;
use kq_txn::STATE_TOPIC;
use std::collections::BTreeMap;

/// Before Kafka 4.0, this applies in place of each of [`TIMESTAMP_LIMITS`] that is absent or unlimited.
const TIMESTAMP_DIFFERENCE: &str = "message.timestamp.difference.max.ms";
const TIMESTAMP_LIMITS: [&str; 2] =
    [declared!(Topic, "message.timestamp.after.max.ms"), declared!(Topic, "message.timestamp.before.max.ms")];

/// The result of [`copied_settings`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopiedSettings {
    /// The overrides that the copy gets, whatever the defaults of its cluster.
    pub copied: BTreeMap<String, String>,
    /// The names of the source's other overrides.
    pub skipped: Vec<String>,
    /// The source's `min.insync.replicas`, whether it is an override or a default.
    pub min_isr: Option<usize>,
    /// The values of all settings that could be copied, including defaults.
    pub(crate) effective: BTreeMap<String, String>,
    /// The names in `copied` that are the source's defaults.
    pub(crate) defaults: Vec<String>,
}

/// Selects from a source's description of a topic the settings that its copy gets.
pub fn copied_settings(described: &[DescribeConfigsResourceResult<'_>]) -> CopiedSettings {
    let mut settings = CopiedSettings::default();
    let difference = described.iter().find(|entry| entry.name == TIMESTAMP_DIFFERENCE);
    let difference = difference.and_then(|entry| entry.value.as_deref()?.parse::<i64>().ok()).filter(|ms| *ms >= 0);
    for entry in described.iter().filter(|entry| difference.is_none() || entry.name != TIMESTAMP_DIFFERENCE) {
        let name = &*entry.name;
        if name == declared!(Topic, "min.insync.replicas") {
            settings.min_isr = entry.value.as_deref().and_then(|value| value.trim().parse().ok());
        }
        let setting = topic::find(name).filter(|_| !is_local_setting(name));
        let value = entry.value.as_deref().map(|value| current_spelling(name, value));
        let value = value.filter(|value| setting.is_some_and(|setting| setting.check(value).is_ok()));
        settings.effective.extend(value.map(|value| (name.to_owned(), value.to_owned())));
        if entry.config_source != Source::DynamicTopic as i8 {
            if !EFFECTIVE.contains(&name) {
                continue;
            }
            settings.defaults.extend(value.map(|_| name.to_owned()));
        }
        match value {
            Some(value) => drop(settings.copied.insert(name.to_owned(), value.to_owned())),
            None => settings.skipped.push(excerpt(name)),
        }
    }
    for name in TIMESTAMP_LIMITS {
        let is_unlimited = settings.effective.get(name).is_none_or(|value| value.parse::<i64>() == Ok(i64::MAX));
        if let Some(ms) = difference.filter(|_| is_unlimited) {
            settings.copied.remove(name);
            settings.effective.insert(name.to_owned(), ms.to_string());
        }
    }
    settings.skipped.sort();
    settings
}

/// Old brokers take any negative `retention.ms` as unlimited. If it were skipped, the default would delete records.
fn current_spelling<'a>(name: &str, value: &'a str) -> &'a str {
    if name == declared!(Topic, "retention.ms") && value.parse::<i64>().is_ok_and(i64::is_negative) {
        "-1"
    } else {
        value
    }
}

/// Whether a topic holds a cluster's own state, and is never mirrored. Old brokers do not mark all of them.
pub fn is_internal_topic(name: &str) -> bool {
    [OFFSETS_TOPIC, STATE_TOPIC, SHARE_STATE_TOPIC, METADATA_TOPIC, "__remote_log_metadata"].contains(&name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retention_and_overrides_are_copied_except_those_for_the_sources_brokers() {
        let entry = |name: &'static str, value: &'static str, source: Source| DescribeConfigsResourceResult {
            name: name.into(),
            value: Some(value.into()),
            config_source: source as i8,
            ..Default::default()
        };
        let settings = copied_settings(&[
            entry("retention.ms", "-1000", Source::StaticBroker),
            entry("segment.ms", "5", Source::StaticBroker),
            entry("max.message.bytes", "9", Source::DynamicTopic),
            entry("min.insync.replicas", "2", Source::DynamicTopic),
            entry("flush.messages", "1000", Source::DynamicTopic),
            entry("confluent.tier.enable", "true", Source::DynamicTopic),
            entry("segment.bytes", "many", Source::DynamicTopic),
            entry(TIMESTAMP_DIFFERENCE, "7", Source::DynamicTopic),
            entry(TIMESTAMP_LIMITS[1], "8", Source::StaticBroker),
        ]);
        assert_eq!(TIMESTAMP_LIMITS.map(|name| settings.effective[name].as_str()), ["7", "8"]);
        assert_eq!(settings.copied["retention.ms"], "-1");
        assert_eq!(settings.defaults, ["retention.ms"]);
        assert_eq!(settings.copied.keys().collect::<Vec<_>>(), ["max.message.bytes", "retention.ms"]);
        assert_eq!(
            settings.skipped,
            ["confluent.tier.enable", "flush.messages", "min.insync.replicas", "segment.bytes"]
        );
    }
}
