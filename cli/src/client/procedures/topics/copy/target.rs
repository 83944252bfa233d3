//! The topic that a copy writes to, as it is or as it is going to be created.

use super::placement::KeyPlacement;
use super::size::largest_partition;
use super::{READ_UNCOMMITTED, Side};
use crate::admin::configs::{Entity, ResourceKind};
use crate::admin::propagation::await_logs;
use crate::admin::topics::create::{NewTopics, create};
use crate::connection::{To, check};
use crate::records::consumer::range::Point;
use kq::api::describe_configs::{DescribeConfigs, DescribeConfigsRequest, DescribeConfigsResource};
use kq::mirror::copied_settings;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_config::declared;
use std::collections::BTreeMap;
use std::ops::Range;

pub(super) const BYTES_MAX: &str = declared!(Topic, "max.message.bytes");
pub(super) const TIMESTAMP_TYPE: &str = declared!(Topic, "message.timestamp.type");
pub(super) const PAST_MS_MAX: &str = declared!(Topic, "message.timestamp.before.max.ms");
pub(super) const FUTURE_MS_MAX: &str = declared!(Topic, "message.timestamp.after.max.ms");
/// Before Kafka 3.6, this setting limits both directions.
pub(super) const DIFFERENCE_MS_MAX: &str = "message.timestamp.difference.max.ms";

/// A topic's settings by name.
#[derive(Clone, Default)]
pub(crate) struct Settings(BTreeMap<String, String>);

impl Settings {
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// `None` if the setting is missing or unlimited.
    pub(crate) fn limit(&self, name: &str) -> Option<i64> {
        self.get(name)?.parse().ok().filter(|limit| (0..i64::MAX).contains(limit))
    }

    /// The `retention.bytes`, if it applies.
    pub(crate) fn size_limit(&self) -> Option<i64> {
        if self.has_policy("delete") { self.limit(declared!(Topic, "retention.bytes")) } else { None }
    }

    pub(crate) fn has_policy(&self, policy: &str) -> bool {
        self.get(declared!(Topic, "cleanup.policy")).is_some_and(|policies| policies.contains(policy))
    }
}

pub struct Target {
    pub is_new: bool,
    pub(super) partitions: usize,
    /// Of a new topic. `None` leaves it to the broker.
    replication_factor: Option<i16>,
    /// The offsets of each partition before the copy. A new topic has none.
    pub(super) earlier_offsets: Vec<Range<i64>>,
    /// The size of its largest partition before the copy, if that is known.
    pub(super) earlier_bytes: Option<i64>,
    pub(super) placement: KeyPlacement,
    /// All settings of an existing topic, or the overrides of a new one.
    pub(super) settings: Settings,
    pub(super) source_partitions: usize,
    pub(super) source_settings: Settings,
}

impl Target {
    /// Describes the target, or has its broker validate the topic that it would become.
    ///
    /// # Errors
    /// A topic cannot be described, or the target cannot be created.
    pub fn find(source: &mut Side, target: &mut Side, reporter: &dyn Reporter) -> Result<Target, Failure> {
        let source_partitions = source.kafka.topic(&source.topic)?.partitions.len();
        let (source_settings, copied) = describe(source)?;
        let mut found = Target {
            is_new: true,
            partitions: source_partitions,
            replication_factor: None,
            earlier_offsets: Vec::new(),
            earlier_bytes: Some(0),
            placement: KeyPlacement::Kept,
            settings: overrides(copied, &source_settings),
            source_partitions,
            source_settings,
        };

        let known = target.kafka.cluster.topics.get(&target.topic);
        if known.is_none_or(|topic| topic.error == ErrorCode::UnknownTopicOrPartition) {
            found.replication_factor = replication_factor(source, target, &found)?;
            found.drop_refused_settings(target, reporter)?;
            return Ok(found);
        }
        let mut found =
            Target { source_partitions, source_settings: found.source_settings, ..Target::existing(target)? };
        if found.partitions != source_partitions {
            found.placement = KeyPlacement::find(source, source_partitions)?;
        }
        Ok(found)
    }

    /// Describes a target that exists, as if its source were alike.
    pub(super) fn existing(target: &mut Side) -> Result<Target, Failure> {
        let indexes: Vec<i32> = target.kafka.topic(&target.topic)?.partitions.iter().map(|it| it.index).collect();
        let starts = target.offsets(&indexes, Point::Start, READ_UNCOMMITTED)?;
        let ends = target.offsets(&indexes, Point::End, READ_UNCOMMITTED)?;
        let settings = describe(target)?.0;
        let mut found = Target {
            is_new: false,
            partitions: indexes.len(),
            replication_factor: None,
            earlier_offsets: starts.into_iter().zip(ends).map(|(start, end)| start..end).collect(),
            earlier_bytes: Some(0),
            placement: KeyPlacement::Kept,
            source_partitions: indexes.len(),
            source_settings: settings.clone(),
            settings,
        };
        if !found.is_empty() && found.settings.size_limit().is_some() {
            found.earlier_bytes = largest_partition(target, &indexes);
        }
        Ok(found)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.earlier_offsets.iter().all(Range::is_empty)
    }

    /// The sum of its end offsets before the copy.
    pub fn earlier_end(&self) -> i64 {
        self.earlier_offsets.iter().map(|offsets| offsets.end).sum()
    }

    /// Another product or release may not know a setting.
    fn drop_refused_settings(&mut self, target: &mut Side, reporter: &dyn Reporter) -> Result<(), Failure> {
        while let Err(failure) = self.request_creation(target, true) {
            let is_named = |name: &&String| failure.is(ErrorCode::InvalidConfig) && failure.message.contains(*name);
            let Some(name) = self.settings.0.keys().filter(is_named).max_by_key(|name| name.len()).cloned() else {
                return Err(failure);
            };
            self.settings.0.remove(&name);
            if name == PAST_MS_MAX {
                self.settings.0.insert(DIFFERENCE_MS_MAX.to_owned(), i64::MAX.to_string());
            } else if name != FUTURE_MS_MAX && name != DIFFERENCE_MS_MAX {
                reporter.warn(&format!("{name} is not copied: {failure}"));
            }
        }
        Ok(())
    }

    /// Creates the topic if it is new.
    ///
    /// # Errors
    /// The broker refuses.
    pub fn ensure(&self, target: &mut Side) -> Result<(), Failure> {
        if self.is_new {
            self.request_creation(target, false)?;
            let names = [target.topic.clone()];
            target.kafka.await_topics(&names)?;
            await_logs(&mut target.kafka, &names);
        }
        Ok(())
    }

    fn request_creation(&self, target: &mut Side, dry_run: bool) -> Result<(), Failure> {
        let configs: Vec<(&str, &str)> = self.settings.0.iter().map(|(name, value)| (&**name, &**value)).collect();
        let new = NewTopics {
            names: std::slice::from_ref(&target.topic),
            partitions: i32::try_from(self.partitions).ok(),
            replication_factor: self.replication_factor,
            assignments: &[],
            configs: &configs,
            if_not_exists: false,
            dry_run,
        };
        target.kafka.reset_deadline();
        create(&mut target.kafka, &new)?.1.into_iter().next().map_or(Ok(()), Err)
    }
}

/// The source's factor as far as the target has brokers, or `None` if the target's default is at least that.
fn replication_factor(source: &Side, target: &mut Side, found: &Target) -> Result<Option<i16>, Failure> {
    // A partition that is being moved has more replicas.
    let of_source = source.kafka.topic(&source.topic)?.partitions.iter().map(|it| it.replicas.len()).min().unwrap_or(1);
    let factor = i16::try_from(of_source.min(target.kafka.cluster.brokers.len())).unwrap_or(i16::MAX);
    let trial = NewTopics {
        names: std::slice::from_ref(&target.topic),
        partitions: i32::try_from(found.partitions).ok(),
        replication_factor: None,
        assignments: &[],
        configs: &[],
        if_not_exists: false,
        dry_run: true,
    };
    target.kafka.reset_deadline();
    let default = create(&mut target.kafka, &trial)?.0.first().and_then(|row| row.replication_factor);
    // A broker may not show its default, which is at least 1.
    Ok(if factor > default.unwrap_or(1) { Some(factor) } else { None })
}

/// The settings that a mirror copies, and those with which a topic takes every record as it is.
fn overrides(Settings(mut copied): Settings, source: &Settings) -> Settings {
    copied.extend(source.get(BYTES_MAX).map(|bytes| (BYTES_MAX.to_owned(), bytes.to_owned())));
    copied.remove(DIFFERENCE_MS_MAX);
    copied.insert(TIMESTAMP_TYPE.to_owned(), "CreateTime".to_owned());
    copied.extend([PAST_MS_MAX, FUTURE_MS_MAX].map(|name| (name.to_owned(), i64::MAX.to_string())));
    Settings(copied)
}

/// All settings of a topic, and those that a mirror copies.
fn describe(side: &mut Side) -> Result<(Settings, Settings), Failure> {
    let resource = DescribeConfigsResource {
        resource_type: ResourceKind::Topic as i8,
        resource_name: side.topic.clone().into(),
        configuration_keys: None,
    };
    side.kafka.reset_deadline();
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let answer = side.kafka.call::<DescribeConfigs>(To::Any, &request)?;
    let response = answer.read()?;
    let result =
        response.results.first().ok_or_else(|| Failure::new("BAD_ANSWER", "the broker has described no topic"))?;
    check(result.error_code, Entity::Topic(side.topic.clone()), result.error_message.as_deref())?;
    let all =
        result.configs.iter().filter_map(|entry| Some((entry.name.to_string(), entry.value.as_deref()?.to_owned())));
    Ok((Settings(all.collect()), Settings(copied_settings(&result.configs).copied)))
}
