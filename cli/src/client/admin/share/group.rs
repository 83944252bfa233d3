//! What becomes of a share group's failed records: its delivery limit and its dead-letter topic (KIP-1191).

use super::wait_settings::{BACKOFF, can_wait, has_key_order, has_waits};
use super::waits;
use crate::admin::configs::{Documented, Entity, ResourceKind, describe_configs};
use crate::admin::groups::share::share_offsets_of;
use crate::connection::{Kafka, Settings};
use crate::records::offsets::{LATEST, list_offsets};
use crate::records::share::RecordId;
use kq_base::collections::CollectMap;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::shell::quoted;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

pub(crate) const DEAD_LETTER_TOPIC: &str = kq_config::declared!(Group, "errors.deadletterqueue.topic.name");
pub(crate) const DEAD_LETTERS_ENABLE: &str = kq_config::declared!(Topic, "errors.deadletterqueue.group.enable");
const AUTO_CREATE: &str = kq_config::declared!(Broker, "errors.deadletterqueue.auto.create.topics.enable");
pub(super) const DELIVERY_LIMIT: &str = kq_config::declared!(Group, "share.delivery.count.limit");
const RECORD_LOCKS: &str = kq_config::declared!(Group, "share.partition.max.record.locks");
/// Kafka's default, used if the group's configs cannot be read.
const RECORD_LOCKS_DEFAULT: i64 = 2_000;
/// The lowest delivery limit that a broker allows.
const DELIVERY_LIMIT_MIN: i16 = 2;
/// The group's configs are dynamic, so they are read again after this time.
const CONFIGS_AGE_MAX: Duration = Duration::from_secs(10);
/// Time limit of a lookup, during which the caller delivers nothing.
pub(super) const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The configs of a resource that have a value.
pub struct Configs(pub BTreeMap<String, String>);

impl Configs {
    pub fn read(kafka: &mut Kafka, kind: ResourceKind, name: &str) -> Result<Configs, Failure> {
        let configs = describe_configs(kafka, &[Entity::new(kind, name)], Documented::No)?.remove(0)?.into_iter();
        Ok(Configs(configs.filter_map(|config| Some((config.name, config.value?))).collect_map()))
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    /// The value of a numeric config, if it is above 0.
    pub(crate) fn positive(&self, name: &str) -> Option<i64> {
        self.get(name)?.parse::<i64>().ok().filter(|value| *value > 0)
    }

    pub fn with(mut self, values: &[(&str, &str)]) -> Configs {
        self.0.extend(values.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())));
        self
    }

    pub fn is_compacted(&self) -> bool {
        self.get(kq_config::declared!(Topic, "cleanup.policy")).is_some_and(|policy| policy.contains("compact"))
    }

    pub(super) fn is_true(&self, name: &str) -> bool {
        self.get(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }
}

/// Looks up a share group's configs and progress for one of its members, which may lack the right to read them.
pub struct ShareGroup {
    kafka: Kafka,
    name: String,
    /// The result of the last successful read.
    configs: Option<Configs>,
    read_at: Option<Instant>,
    /// Whether this member may give a failed record up although the group has no dead-letter topic.
    drops_failed: bool,
}

impl ShareGroup {
    pub fn new(settings: &Settings, name: &str, drops_failed: bool) -> ShareGroup {
        ShareGroup {
            kafka: Kafka::new(settings.clone()),
            name: name.to_owned(),
            configs: None,
            read_at: None,
            drops_failed,
        }
    }

    /// A warning, unless the broker can write the group's dead letters.
    pub fn dead_letter_warning(&mut self) -> Option<String> {
        self.kafka.reset_deadline();
        self.find_dead_letter_problem().unwrap_or_else(|failure| {
            let effect =
                if self.drops_failed { "" } else { "; failed records stay in the queue until this login has DESCRIBE_CONFIGS on the group, or you pass --drop-failed" };
            Some(format!("cannot check whether group {} has a usable dead-letter topic: {failure}{effect}", self.name))
        })
    }

    /// Whether the broker drops a record that is released after this delivery. `None` if the limit is unknown.
    pub(crate) fn is_last_delivery(&mut self, delivery_count: i16) -> Option<bool> {
        if delivery_count < DELIVERY_LIMIT_MIN {
            return Some(false);
        }
        let limit: i16 = self.configs()?.get(DELIVERY_LIMIT)?.parse().ok()?;
        Some(delivery_count >= limit)
    }

    /// Whether the broker is known to make a released record wait.
    pub(crate) fn has_backoff(&mut self) -> bool {
        self.configs().is_some_and(|configs| configs.positive(BACKOFF).is_some()) && self.broker_has_waits()
    }

    /// Whether the broker is known to deliver the records of a key one at a time.
    pub fn orders_by_key(&mut self) -> bool {
        self.configs().is_some_and(has_key_order) && self.broker_has_waits()
    }

    /// Whether the group is known to name a dead-letter topic.
    pub(crate) fn has_dead_letter_topic(&mut self) -> bool {
        self.configs().is_some_and(|configs| configs.get(DEAD_LETTER_TOPIC).is_some())
    }

    /// Whether a failed record may be rejected or use up its attempts.
    pub(crate) fn may_give_up(&mut self) -> bool {
        self.drops_failed || self.has_dead_letter_topic()
    }

    /// Whether a release after this delivery could end the record without a dead letter.
    pub(crate) fn may_drop_on_release(&mut self, delivery_count: i16) -> bool {
        !self.has_dead_letter_topic() && self.is_last_delivery(delivery_count) != Some(false)
    }

    pub(crate) fn is_kqd(&mut self) -> bool {
        self.kafka.set_deadline(Instant::now() + LOOKUP_TIMEOUT);
        self.kafka.is_kqd()
    }

    /// Whether records are known to wait for their key in the partition of `record`.
    pub(crate) fn has_blocked_keys(&mut self, topic: &str, record: RecordId) -> bool {
        let partition = (topic.to_owned(), record.position().0);
        self.kafka.set_deadline(Instant::now() + LOOKUP_TIMEOUT);
        if let Err(failure) = self.kafka.refresh(&[topic]) {
            tracing::debug!("cannot look up the leaders of {topic}: {failure}");
            return false;
        }
        let waits = waits::Waits::fetch(&mut self.kafka, &self.name, std::slice::from_ref(&partition));
        waits.partitions.iter().any(|row| row.partition == partition && row.blocked_by_key > 0)
    }

    /// After a rollback, a broker may list a stored setting that it ignores.
    fn broker_has_waits(&mut self) -> bool {
        self.kafka.set_deadline(Instant::now() + LOOKUP_TIMEOUT);
        has_waits(&mut self.kafka).unwrap_or(false)
    }

    /// A warning for a member that leaves for lack of records, if the broker holds some of `topic` back.
    pub fn waiting_warning(&mut self, topic: &str) -> Option<String> {
        let is_enabled = self.configs().map(can_wait);
        if is_enabled == Some(false) {
            return None;
        }
        self.kafka.set_deadline(Instant::now() + LOOKUP_TIMEOUT);
        waits::exit_warning(&mut self.kafka, &self.name, topic).unwrap_or_else(|failure| {
            is_enabled.map(|_| format!("records of group {} may still be waiting: {failure}", self.name))
        })
    }

    /// Describes the release of a record, as in `released after delivery 2: WHY`.
    pub(crate) fn describe_release(&mut self, delivery_count: i16, why: &str) -> String {
        match self.is_last_delivery(delivery_count) {
            Some(false) => format!("released after delivery {delivery_count}: {why}"),
            Some(true) => format!("dropped after delivery {delivery_count}: {why}{}", self.destination()),
            None => format!("released after delivery {delivery_count}, or dropped if that was its last: {why}"),
        }
    }

    /// Describes the rejection of a record.
    pub(crate) fn describe_rejection(&mut self, why: &str) -> String {
        let has_dead_letters = self.configs().is_some_and(|configs| configs.get(DEAD_LETTER_TOPIC).is_some());
        format!("rejected{}: {why}{}", if has_dead_letters { "" } else { " and dropped" }, self.destination())
    }

    /// Whether the partition has stopped for this record: it holds the start offset back, more records wait, and half
    /// of those that the broker can deliver beyond it are complete. An outage does not look like that.
    pub(crate) fn is_blocked_by(&mut self, topic: &str, record: RecordId) -> bool {
        let locks = self.configs().and_then(|configs| configs.get(RECORD_LOCKS)?.parse::<i64>().ok());
        let locks = locks.unwrap_or(RECORD_LOCKS_DEFAULT);
        match self.progress_beyond(topic, record) {
            Ok(progress) => progress.is_some_and(|(offsets, complete)| offsets > locks && complete * 2 >= locks),
            Err(failure) => {
                tracing::debug!("cannot look up the progress of group {}: {failure}", self.name);
                false
            }
        }
    }

    /// The number of offsets from `record` to the end of its partition, and how many of them are complete. `None`
    /// unless the record is at the start offset.
    fn progress_beyond(&mut self, topic: &str, record: RecordId) -> Result<Option<(i64, i64)>, Failure> {
        let (index, offset) = record.position();
        let partition = (topic.to_owned(), index);
        self.kafka.set_deadline(Instant::now() + LOOKUP_TIMEOUT);
        self.kafka.refresh(&[topic])?;
        // The lag is read last, so records that arrive meanwhile do not count as complete.
        let ends = list_offsets(&mut self.kafka, std::slice::from_ref(&partition), LATEST)?;
        let state = share_offsets_of(&mut self.kafka, &self.name)?;
        let is_first = state.start_offsets.get(&partition).is_some_and(|start| start.offset == offset);
        Ok(match (ends.get(&partition), state.lags.get(&partition)) {
            (Some(Ok((end, _))), Some(lag)) if is_first => Some((end - offset, end - offset - lag)),
            _ => None,
        })
    }

    /// Where a dropped record goes, as the end of a message.
    fn destination(&mut self) -> String {
        match self.configs().map(|configs| configs.get(DEAD_LETTER_TOPIC)) {
            Some(Some(topic)) => format!("; its dead letter goes to {topic}"),
            Some(None) => "; the group has no dead-letter topic".to_owned(),
            None => String::new(),
        }
    }

    fn configs(&mut self) -> Option<&Configs> {
        if self.read_at.is_none_or(|at| at.elapsed() >= CONFIGS_AGE_MAX) {
            self.kafka.set_deadline(Instant::now() + LOOKUP_TIMEOUT);
            match Configs::read(&mut self.kafka, ResourceKind::Group, &self.name) {
                Ok(configs) => self.configs = Some(configs),
                Err(failure) => tracing::debug!("cannot read the configs: {failure}"),
            }
            self.read_at = Some(Instant::now());
        }
        self.configs.as_ref()
    }

    fn find_dead_letter_problem(&mut self) -> Result<Option<String>, Failure> {
        let kafka = &mut self.kafka;
        let group = self.name.as_str();
        let configs = Configs::read(kafka, ResourceKind::Group, group)?;
        let Some(topic) = configs.get(DEAD_LETTER_TOPIC) else {
            let effect = match self.drops_failed {
                true => "records that are rejected or use up their delivery attempts are dropped",
                false => "failed records stay in the queue and can block it, unless you pass --drop-failed",
            };
            return Ok(Some(format!(
                "group {group} has no dead-letter topic, so {effect}; name one in the group config {DEAD_LETTER_TOPIC}"
            )));
        };
        let problem = match Configs::read(kafka, ResourceKind::Topic, topic) {
            Ok(found) if !found.is_true(DEAD_LETTERS_ENABLE) => {
                format!("run `kq config set topic {} {DEAD_LETTERS_ENABLE}=true`", quoted(topic))
            }
            Ok(found) if found.is_compacted() => {
                format!("run `kq config set topic {} cleanup.policy=delete`", quoted(topic))
            }
            Ok(_) => return Ok(None),
            Err(failure) if !failure.is(ErrorCode::UnknownTopicOrPartition) => return Err(failure),
            Err(_) if creates_dead_letter_topics(kafka)? => return Ok(None),
            Err(_) => format!("run `kq topic create {} -c {DEAD_LETTERS_ENABLE}=true`", quoted(topic)),
        };
        Ok(Some(format!(
            "the dead-letter topic of group {group} is not usable, so a failed record will stop its partition; \
             {problem}"
        )))
    }
}

pub(crate) fn creates_dead_letter_topics(kafka: &mut Kafka) -> Result<bool, Failure> {
    kafka.refresh::<&str>(&[])?;
    let Some(broker) = kafka.cluster.brokers.keys().next().map(ToString::to_string) else { return Ok(false) };
    Ok(Configs::read(kafka, ResourceKind::Broker, &broker)?.is_true(AUTO_CREATE))
}
