//! The group configs that make a share group's records wait, and their conflicts with a topic's configs.

use super::key::declared;
use super::{ConfigError, ShareGroupSettings, TimestampType, TopicSettings, excerpt, setting};
use kq_base::limits::Backoff;
use kq_base::types::Millis;
use std::collections::BTreeMap;

const BACKOFF: &str = declared!(Group, "share.retry.backoff.ms");
const BACKOFF_MAX: &str = declared!(Group, "share.retry.backoff.max.ms");
const DELAY: &str = declared!(Group, "share.delivery.delay.ms");
pub(super) const ORDERING: &str = declared!(Group, "share.ordering");
pub const NAMES: [&str; 4] = [BACKOFF, BACKOFF_MAX, DELAY, ORDERING];

/// A year. The limit catches a point in time that is given as a duration, and keeps sums from overflowing.
pub(super) const WAIT_MS_MAX: Millis = 365 * 86_400_000;
const DEFAULT_BACKOFF_MAX_MS: Millis = 900_000;

type Configs = BTreeMap<String, String>;

/// How long a group's records wait.
#[derive(Clone, Copy, Debug)]
pub(super) struct WaitTimes {
    pub backoff: Millis,
    pub backoff_max: Millis,
    pub delay: Millis,
}

impl WaitTimes {
    pub(crate) fn read(group: &Configs) -> WaitTimes {
        let millis = |name: &str, default: Millis| number(group, name).unwrap_or(default).clamp(0, WAIT_MS_MAX);
        let backoff = millis(BACKOFF, 0);
        let backoff_max = millis(BACKOFF_MAX, DEFAULT_BACKOFF_MAX_MS).max(backoff);
        WaitTimes { backoff, backoff_max, delay: millis(DELAY, 0) }
    }

    /// The waits before a record's last delivery, with the largest jitter and without the time for processing.
    fn total(self, deliveries: i64) -> Millis {
        let backoff = Backoff::new(self.backoff, self.backoff_max);
        let waits = std::iter::successors(Some(self.backoff), |wait| Some(backoff.next_ms(*wait)));
        let retries = deliveries.clamp(1, i64::from(i16::MAX)) as usize - 1;
        self.delay + waits.take(retries).map(|wait| wait + wait / 5).sum::<Millis>()
    }

    /// The warning that records expire while they wait. `retention` has the topic's limits in milliseconds and in bytes, if it
    /// deletes records.
    fn expiry_conflict(self, deliveries: i64, topic: &str, retention: Option<(Millis, i64)>) -> Option<String> {
        let total = self.total(deliveries);
        let (retention_ms, _) = retention.filter(|(ms, _)| total > 0 && (0..=total).contains(ms))?;
        Some(format!(
            "topic {} may delete records that still wait: its retention.ms is {retention_ms}, and the group's \
             delay and retries take up to {total} ms; raise retention.ms or shorten the waits",
            excerpt(topic)
        ))
    }

    fn warnings(
        self,
        deliveries: i64,
        topic: &str,
        retention: Option<(Millis, i64)>,
        is_create_time: bool,
    ) -> Vec<String> {
        let mut warnings = Vec::from_iter(self.expiry_conflict(deliveries, topic, retention));
        if let Some((_, bytes)) = retention.filter(|(_, bytes)| self.delay > 0 && *bytes >= 0) {
            warnings.push(format!(
                "topic {} deletes delayed records if a partition gets more than its retention.bytes of {bytes} within \
                 the delay; set retention.bytes=-1 on it",
                excerpt(topic)
            ));
        }
        if self.delay > 0 && is_create_time {
            warnings.push(format!(
                "topic {} has its producers' timestamps, so a wrong clock makes delayed records early or late; set \
                 message.timestamp.type=LogAppendTime on it",
                excerpt(topic)
            ));
        }
        warnings
    }
}

impl ShareGroupSettings {
    /// As [`share_wait_warnings`], for typed settings.
    pub fn wait_warnings(&self, topic_name: &str, topic: &TopicSettings) -> Vec<String> {
        let backoff = self.retry_backoff_ms;
        let backoff_max = self.retry_backoff_max_ms;
        let delay = self.delivery_delay_ms;
        let times = WaitTimes { backoff, backoff_max, delay };
        let retention = topic.delete.then_some((topic.retention_ms, topic.retention_bytes));
        let is_create_time = topic.timestamp_type == TimestampType::CreateTime;
        times.warnings(i64::from(self.delivery_count_limit), topic_name, retention, is_create_time)
    }
}

/// The conflicts between a share group's waits and a topic that it reads, each with its remedy. `group` and `topic` are
/// the values of DescribeConfigs by name, including the defaults.
pub fn share_wait_warnings(topic_name: &str, group: &Configs, topic: &Configs) -> Vec<String> {
    let is_create_time =
        topic.get(declared!(Topic, "message.timestamp.type")).is_some_and(|kind| kind.trim() == "CreateTime");
    WaitTimes::read(group).warnings(deliveries(group), topic_name, retention(topic), is_create_time)
}

/// The one of [`share_wait_warnings`] that is certain to cost records: they expire while they wait.
pub fn share_wait_expiry(topic_name: &str, group: &Configs, topic: &Configs) -> Option<String> {
    WaitTimes::read(group).expiry_conflict(deliveries(group), topic_name, retention(topic))
}

fn deliveries(group: &Configs) -> i64 {
    number(group, declared!(Group, "share.delivery.count.limit")).unwrap_or(5)
}

fn retention(topic: &Configs) -> Option<(Millis, i64)> {
    let policy = topic.get(declared!(Topic, "cleanup.policy"));
    if policy.is_some_and(|policy| !setting::list_contains(policy, "delete")) {
        return None;
    }
    let limit = |name| number(topic, name).unwrap_or(-1);
    Some((limit(declared!(Topic, "retention.ms")), limit(declared!(Topic, "retention.bytes"))))
}

/// Whether a group overrides one of these configs. Any value counts, because a release that does not know a stored
/// name also refuses changes to the group's other configs.
pub fn are_set(group: &Configs) -> bool {
    NAMES.iter().any(|name| group.contains_key(*name))
}

/// Checks a group's overrides against each other.
pub(super) fn check(group: &Configs) -> Result<(), ConfigError> {
    match (number(group, BACKOFF), number(group, BACKOFF_MAX)) {
        (Some(first), Some(max)) if max < first => {
            Err(ConfigError::new(format!("{BACKOFF_MAX} ({max}) must be greater than or equal to {BACKOFF} ({first})")))
        }
        _ => Ok(()),
    }
}

fn number(configs: &Configs, name: &str) -> Option<i64> {
    configs.get(name)?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BrokerSettings, group_config};

    fn configs(text: &str) -> Configs {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn wrong_values_are_explained() {
        for (group, expected) in [
            ("share.ordering=fifo", "one of: none, key"),
            ("share.retry.backoff.ms=-1", "at least 0"),
            ("share.delivery.delay.ms=1800000000000", "no more than 31536000000"),
            ("share.retry.backoff.ms=2 share.retry.backoff.max.ms=1", "or equal to share.retry.backoff.ms (2)"),
        ] {
            let message = group_config::check(&BrokerSettings::default(), &configs(group)).unwrap_err().message;
            assert!(message.contains(expected), "{message}");
        }
    }

    #[test]
    fn the_broker_and_the_cli_find_the_same_conflicts() {
        let broker = BrokerSettings::default();
        // 1,000 + 1.2 * (100 + 200 + 300 + 300) = 2,080
        let waits = "share.delivery.delay.ms=1000 share.retry.backoff.ms=100 share.retry.backoff.max.ms=300";
        for (group, topic, count) in [
            (waits, "retention.ms=2080", 1),
            (waits, "retention.ms=2081", 0),
            (waits, "retention.ms=-1", 0),
            (waits, "retention.ms=-1 retention.bytes=1000000", 1),
            (waits, "retention.ms=1 cleanup.policy=compact", 0),
            (waits, "retention.ms=1 message.timestamp.type=CreateTime", 2),
            ("share.ordering=key", "retention.ms=0 message.timestamp.type=CreateTime", 0),
        ] {
            let group = configs(group);
            let topic = configs(&format!("message.timestamp.type=LogAppendTime {topic}"));
            let warnings = share_wait_warnings("t", &group, &topic);
            assert_eq!(warnings.len(), count, "{topic:?}");
            let topic = TopicSettings::in_force(&broker, &topic);
            assert_eq!(ShareGroupSettings::in_force(&broker, &group).wait_warnings("t", &topic), warnings);
        }
    }
}
