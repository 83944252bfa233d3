//! Fetches the metadata, settings, offsets and replica sizes of topics.

use super::lookup::split;
use super::select::full_match_regex;
use crate::admin::configs::{Documented, Entity, Setting, Source, describe_configs, describe_named_configs};
use crate::admin::eligible::Eligible;
use crate::admin::guard_rails;
use crate::admin::moves::{Reassignment, Reassignments, is_under_min_isr, is_under_replicated};
use crate::connection::{Kafka, To, TopicPartition};
use crate::records::offsets::{EARLIEST, LATEST, list_offsets};
use kq::api::describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirs, DescribeLogDirsRequest};
use kq::client::{Partition, Topic};
use kq_base::collections::SharedSort;
use kq_cli_base::failure::Failure;
use std::collections::BTreeMap;

const ALL_BUT_ONE: &str = "all-but-one";

/// A topic's metadata and settings.
pub struct TopicDescription {
    pub topic: Topic,
    settings: Option<Vec<Setting>>,
    /// Its `flush.replicas`, which may be inherited. `None` if the cluster has no such setting.
    flush_replicas: Option<String>,
}

impl TopicDescription {
    fn setting(&self, name: &str) -> Option<&Setting> {
        self.settings.as_ref()?.iter().find(|setting| setting.name == name)
    }

    /// The effective settings by name, if the user may read them.
    pub(crate) fn values(&self) -> Option<BTreeMap<String, String>> {
        self.settings.as_deref().map(guard_rails::values)
    }

    pub fn changed(&self) -> impl Iterator<Item = &Setting> {
        self.settings.iter().flatten().filter(|setting| setting.source != Source::DEFAULT)
    }

    /// The value of `flush.replicas` that applies now. Other settings or small ISRs can rule out `all-but-one`.
    pub fn commit_rule(&self) -> Option<&'static str> {
        let value = |name: &str| self.setting(name)?.value.as_deref();
        let min_isr: usize = value(kq_config::declared!(Topic, "min.insync.replicas"))?.parse().ok()?;
        let is_on_disk = value(kq_config::declared!(Topic, "flush.messages")) == Some("1");
        let spares_one = self.flush_replicas.as_ref().filter(|_| is_on_disk)? == ALL_BUT_ONE
            && min_isr >= 2
            && self.topic.partitions.iter().any(|partition| partition.isr.len() > min_isr)
            && value(kq_config::declared!(Topic, "unclean.leader.election.enable")) != Some("true");
        Some(if spares_one { ALL_BUT_ONE } else { "all" })
    }

    /// Describes what acks=all guarantees for this topic. A broker whose default is `flush.messages=1` uses group
    /// commit.
    pub fn durability(&self) -> Option<String> {
        let flush = self.setting(kq_config::declared!(Topic, "flush.messages"))?;
        Some(match (flush.value.as_deref(), flush.default.as_deref()) {
            _ if self.commit_rule() == Some(ALL_BUT_ONE) => {
                "acks=all: on disk on all in-sync replicas but one".to_string()
            }
            (Some("1"), Some("1")) => "acks=all: on disk (group commit)".to_string(),
            (Some("1"), _) => "acks=all: on disk (flush.messages=1)".to_string(),
            _ => "acks=all: page cache".to_string(),
        })
    }
}

/// The data for one row of the partition table.
pub struct PartitionRow {
    pub topic: String,
    pub partition: Partition,
    /// `min.insync.replicas`, if known.
    pub min_isr: Option<usize>,
    pub eligible: Eligible,
    pub moving: Option<Reassignment>,
}

impl PartitionRow {
    pub fn is_under_replicated(&self) -> bool {
        is_under_replicated(&self.partition, self.moving.as_ref())
    }

    pub fn is_under_min_isr(&self) -> bool {
        self.min_isr.is_some_and(|min| is_under_min_isr(&self.partition, min, self.moving.as_ref()))
    }

    /// Returns the most severe condition that applies.
    pub fn health(&self) -> &'static str {
        match self.partition.leader {
            None => "unavailable",
            _ if self.is_under_min_isr() => "under-min-isr",
            _ if self.is_under_replicated() => "under-replicated",
            _ if self.moving.is_some() => "moving",
            _ => "ok",
        }
    }
}

/// A partition's start and end offsets.
pub struct Offsets {
    pub key: TopicPartition,
    pub start: Option<i64>,
    pub end: Option<i64>,
}

/// The size of one replica.
pub struct Size {
    pub key: TopicPartition,
    pub broker: i32,
    pub bytes: i64,
    pub dir: String,
}

/// Describes the named topics. Without names, describes those that match `regex`, or all except internal ones.
pub fn describe(
    kafka: &mut Kafka,
    names: &[String],
    regex: Option<&str>,
    with_overrides: bool,
) -> Result<Vec<TopicDescription>, Failure> {
    if names.is_empty() {
        kafka.refresh_all()?;
    } else {
        kafka.refresh(names)?;
    }
    let regex = regex.map(full_match_regex).transpose()?;
    let mut failures = Vec::new();
    let mut topics = Vec::new();
    let named: Vec<String> = if names.is_empty() {
        let all = kafka.cluster.topics.values();
        let shown = |topic: &&Topic| match &regex {
            Some(regex) => regex.is_match(&topic.name),
            None => !topic.internal,
        };
        all.filter(shown).map(|topic| topic.name.clone()).collect()
    } else {
        names.to_vec()
    };
    for name in &named {
        match kafka.topic(name) {
            Ok(topic) => topics.push(topic.clone()),
            Err(failure) => failures.push(failure),
        }
    }
    Failure::of_many(failures, named.len())?;
    let entities: Vec<Entity> = topics.iter().map(|topic| Entity::Topic(topic.name.clone())).collect();
    let settings = describe_configs(kafka, &entities, Documented::No)?;
    let mut rules = flush_replicas(kafka, &entities)?.into_iter();
    let described = topics.into_iter().zip(settings).map(|(topic, settings)| TopicDescription {
        topic,
        settings: settings.ok(),
        flush_replicas: rules.next().flatten(),
    });
    Ok(described.filter(|d| !with_overrides || d.changed().any(|s| s.source == Source(1))).collect())
}

/// Empty unless the cluster is kqd.
fn flush_replicas(kafka: &mut Kafka, topics: &[Entity]) -> Result<Vec<Option<String>>, Failure> {
    if !kafka.is_kqd() {
        return Ok(Vec::new());
    }
    let name = kq_config::declared!(Topic, "flush.replicas");
    let all = describe_named_configs(kafka, To::Any, topics, Some(name), Documented::No)?;
    Ok(all.into_iter().map(|settings| settings.ok()?.pop()?.value).collect())
}

/// Returns one row for each partition of the described topics.
pub fn partition_rows(
    described: &[TopicDescription],
    eligible: &BTreeMap<TopicPartition, Eligible>,
    moves: &Reassignments,
) -> Vec<PartitionRow> {
    let mut lines: Vec<PartitionRow> = Vec::new();
    for d in described {
        for partition in &d.topic.partitions {
            let topic_partition = (d.topic.name.clone(), partition.index);
            lines.push(PartitionRow {
                partition: partition.clone(),
                min_isr: d
                    .setting(kq_config::declared!(Topic, "min.insync.replicas"))
                    .and_then(|setting| setting.value.as_ref()?.parse().ok()),
                eligible: eligible.get(&topic_partition).cloned().unwrap_or_default(),
                moving: moves.get(&topic_partition).cloned(),
                topic: topic_partition.0,
            });
        }
    }
    lines
}

/// Returns the start and end offsets of `keys`. They are known only for `led`, the partitions with a leader.
pub fn offsets(
    kafka: &mut Kafka,
    keys: &[TopicPartition],
    led: &[TopicPartition],
    failures: &mut Vec<Failure>,
) -> Result<Vec<Offsets>, Failure> {
    let starts = split(list_offsets(kafka, led, EARLIEST)?, failures);
    let ends = split(list_offsets(kafka, led, LATEST)?, &mut Vec::new());
    let row = |key: &TopicPartition| Offsets {
        key: key.clone(),
        start: starts.get(key).map(|found| found.0),
        end: ends.get(key).map(|found| found.0),
    };
    Ok(keys.iter().map(row).collect())
}

/// Asks every broker for the size of its replicas of `keys`.
pub fn sizes(kafka: &mut Kafka, keys: &[TopicPartition]) -> Result<Vec<Size>, Failure> {
    let mut asked: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for (topic, partition) in keys {
        asked.entry(topic).or_default().push(*partition);
    }
    let mut rows = Vec::new();
    for id in kafka.cluster.brokers.keys().copied().collect::<Vec<_>>() {
        let topics = asked
            .iter()
            .map(|(topic, partitions)| DescribableLogDirTopic {
                topic: (*topic).into(),
                partitions: partitions.clone(),
            })
            .collect();
        let answer = kafka.call::<DescribeLogDirs>(To::Broker(id), &DescribeLogDirsRequest { topics: Some(topics) })?;
        for dir in &answer.read()?.results {
            for topic in &dir.topics {
                rows.extend(topic.partitions.iter().map(|partition| Size {
                    key: (topic.name.to_string(), partition.partition_index),
                    broker: id,
                    bytes: partition.partition_size,
                    dir: dir.log_dir.to_string(),
                }));
            }
        }
    }
    rows.shared_sort_by(|a, b| (&a.key, a.broker).cmp(&(&b.key, b.broker)));
    Ok(rows)
}
