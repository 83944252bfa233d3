//! Asks the partition leaders which records of a share group wait for a back-off, a delay or their key.

use super::group::Configs;
use super::wait_settings::{DELAY, can_wait, has_waits, topic_warnings};
use crate::admin::configs::ResourceKind;
use crate::admin::groups::positions::{GroupOffsets, PartitionLag};
use crate::connection::{Kafka, To, TopicPartition, check};
use crate::records::consumer::reader::Reader;
use crate::records::offsets::{OffsetAndTimestamp, list_offsets, select_partitions};
use kq::api::describe_share_waits::{DescribeShareWaits, DescribeShareWaitsRequest};
use kq_base::collections::{CollectSet, SharedSort};
use kq_base::types::NodeId;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::{format_time, now_ms};
use kq_config::excerpt;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Time limit of each request, and for starting to read keys.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Each key costs a fetch, so only those that block the most are read.
const KEYS_MAX: usize = 10;

/// The waiting records of one partition. They are part of its lag.
#[derive(Default)]
pub struct PartitionWaits {
    pub group: String,
    pub partition: TopicPartition,
    pub backing_off: i64,
    pub delayed: i64,
    pub blocked_by_key: i64,
    /// In epoch milliseconds.
    pub next_due: Option<i64>,
    /// Whether first deliveries are paused at the limit of waiting records.
    pub is_paused: bool,
    /// The first unfinished offset of the key that blocks the most, and the number of records behind it.
    pub blocker: Option<(i64, i64)>,
    /// An excerpt of that key, if it was read.
    pub key: Option<String>,
}

impl PartitionWaits {
    pub fn total(&self) -> i64 {
        self.backing_off.saturating_add(self.delayed).saturating_add(self.blocked_by_key)
    }
}

#[derive(Default)]
pub struct Waits {
    pub partitions: Vec<PartitionWaits>,
    pub warnings: BTreeSet<String>,
    /// What is unknown about the partitions that their leaders have not loaded.
    pub notice: Option<String>,
    /// Why a leader's partitions are missing.
    failure: Option<Failure>,
}

impl Waits {
    /// The waiting records of a share group, with their keys, and warnings about the records that it has dropped.
    pub fn of(kafka: &mut Kafka, offsets: &GroupOffsets) -> Waits {
        let mut waits = Waits::without_drops(kafka, offsets);
        if offsets.described.is_share() {
            waits.warnings.extend(super::drops::warnings(kafka, offsets));
        }
        waits
    }

    fn without_drops(kafka: &mut Kafka, offsets: &GroupOffsets) -> Waits {
        let group = offsets.described.group.as_str();
        if !offsets.described.is_share() || !has_waits(kafka).unwrap_or(false) {
            return Waits::default();
        }
        // The leaders also answer a user who may not read the configs.
        let configs = kafka.with_timeout(TIMEOUT, |kafka| Configs::read(kafka, ResourceKind::Group, group));
        let is_enabled = configs.as_ref().ok().map(can_wait);
        if is_enabled == Some(false) {
            return Waits::default();
        }
        let partitions: Vec<TopicPartition> =
            offsets.partitions.iter().filter_map(|row| row.partition.clone()).collect();
        let mut waits = Waits::fetch(kafka, group, &partitions);
        if let Ok(configs) = &configs {
            kafka.with_timeout(TIMEOUT, |kafka| waits.check_topics(kafka, configs, &partitions));
            // A leader that did not answer may have loaded its partitions.
            if waits.failure.is_none() {
                let added = kafka.with_timeout(TIMEOUT, |kafka| waits.add_unloaded(kafka, configs, offsets));
                waits.failure = added.err();
            }
        }
        if let Some(failure) = &waits.failure
            && (is_enabled.is_some() || !waits.partitions.is_empty())
        {
            waits.warnings.insert(format!("cannot count all waiting records of group {group}: {failure}"));
        }
        if waits.partitions.iter().any(|row| row.is_paused) {
            waits.warnings.insert(format!(
                "group {group} has reached the limit of waiting records; a paused partition delivers no new records \
                 until some of them finish"
            ));
        }
        waits.read_keys(kafka);
        waits
    }

    pub fn total(&self) -> i64 {
        self.partitions.iter().map(PartitionWaits::total).fold(0, i64::saturating_add)
    }

    /// Adds the warnings for topics that no leader has reported, if the user may read their configs.
    fn check_topics(&mut self, kafka: &mut Kafka, configs: &Configs, partitions: &[TopicPartition]) {
        let topics: BTreeSet<&str> = partitions.iter().map(|(topic, _)| topic.as_str()).collect_set();
        let reported: BTreeSet<&str> = self.partitions.iter().map(|row| row.partition.0.as_str()).collect_set();
        for topic in topics.difference(&reported) {
            self.warnings.extend(topic_warnings(kafka, configs, topic).unwrap_or_default());
        }
    }

    /// Counts the delayed offsets of partitions with lag that no leader has reported, from the log's timestamps.
    fn add_unloaded(&mut self, kafka: &mut Kafka, configs: &Configs, offsets: &GroupOffsets) -> Result<(), Failure> {
        let loaded: BTreeSet<&TopicPartition> = self.partitions.iter().map(|row| &row.partition).collect_set();
        let (keys, rows): (Vec<TopicPartition>, Vec<&PartitionLag>) = offsets
            .partitions
            .iter()
            .filter_map(|row| Some((row.partition.clone()?, row)))
            .filter(|(key, row)| !loaded.contains(key) && row.lag().is_some_and(|lag| lag > 0))
            .unzip();
        if keys.is_empty() {
            return Ok(());
        }
        self.notice = Some(format!(
            "group {} is not loaded in {} of its partitions; back-offs and blocked keys are known only while it is \
             loaded, which takes a recent fetch",
            excerpt(&offsets.described.group),
            keys.len()
        ));
        let Some(delay) = configs.positive(DELAY) else { return Ok(()) };
        let found = list_offsets(kafka, &keys, now_ms().saturating_sub(delay).max(0))?;
        let mut result = Ok(());
        for (key, row) in keys.into_iter().zip(rows) {
            match found.get(&key) {
                Some(Ok(first)) => self.partitions.push(delayed_from(key, row, *first, delay)),
                Some(Err(code)) => {
                    result = Err(Failure::new(code.name(), format!("cannot search {}-{} by time", key.0, key.1)));
                }
                None => {}
            }
        }
        self.partitions.shared_sort_by(|a, b| a.partition.cmp(&b.partition));
        result
    }

    /// Asks the leaders of `partitions`, which must be in the cached metadata.
    pub(super) fn fetch(kafka: &mut Kafka, group: &str, partitions: &[TopicPartition]) -> Waits {
        let leaders: BTreeSet<NodeId> = partitions.iter().filter_map(|key| kafka.partition(key)?.leader).collect_set();
        let mut waits = Waits::default();
        for leader in leaders {
            if let Err(failure) = kafka.with_timeout(TIMEOUT, |kafka| waits.ask(kafka, group, leader)) {
                waits.failure = Some(failure);
            }
        }
        waits.partitions.shared_sort_by(|a, b| a.partition.cmp(&b.partition));
        waits.partitions.dedup_by(|a, b| a.partition == b.partition);
        waits
    }

    fn ask(&mut self, kafka: &mut Kafka, group: &str, leader: NodeId) -> Result<(), Failure> {
        let request = DescribeShareWaitsRequest { group_id: group.into() };
        let answer = kafka.call::<DescribeShareWaits>(To::Broker(leader), &request)?;
        let response = answer.read()?;
        check(response.error_code, format!("broker {leader}"), None)?;
        for found in &response.partitions {
            self.warnings.extend(found.warnings.iter().map(ToString::to_string));
            self.partitions.push(PartitionWaits {
                group: group.to_owned(),
                partition: (found.topic.to_string(), found.partition_index),
                backing_off: found.backing_off,
                delayed: found.delayed,
                blocked_by_key: found.blocked_by_key,
                next_due: (found.next_due_in_ms >= 0).then(|| now_ms().saturating_add(found.next_due_in_ms)),
                is_paused: found.is_paused,
                blocker: (found.blocking_offset >= 0).then_some((found.blocking_offset, found.blocking_backlog)),
                key: None,
            });
        }
        Ok(())
    }

    /// A key stays unknown if the user may not read the topic, or the record is gone.
    fn read_keys(&mut self, kafka: &Kafka) {
        let mut blocked: Vec<_> = self.partitions.iter_mut().filter_map(|row| Some((row.blocker?, row))).collect();
        blocked.shared_sort_by_key(|((_, backlog), _)| Reverse(*backlog));
        // A reader moves its client's deadline, so it gets a client of its own.
        let mut settings = kafka.settings().clone();
        settings.timeout = TIMEOUT;
        let mut client = Kafka::new(settings);
        let started = Instant::now();
        for ((offset, _), row) in blocked.into_iter().take(KEYS_MAX).take_while(|_| started.elapsed() < TIMEOUT) {
            match read_key(&mut client, &row.partition, offset) {
                Ok(key) => row.key = key,
                Err(failure) => tracing::debug!("cannot read the key at offset {offset}: {failure}"),
            }
        }
    }
}

/// The waits of a partition in which `first` is the first record that is younger than `delay`.
fn delayed_from(
    partition: TopicPartition,
    row: &PartitionLag,
    first: OffsetAndTimestamp,
    delay: i64,
) -> PartitionWaits {
    let (offset, timestamp) = first;
    let young = row.end.filter(|_| offset >= 0).map_or(0, |end| end.saturating_sub(offset).max(0));
    let delayed = young.min(row.lag().unwrap_or(0));
    // A record that the group has passed does not show when the next one is due.
    let is_next = delayed > 0 && row.committed.as_ref().is_none_or(|start| start.offset <= offset);
    let next_due = is_next.then(|| timestamp.min(now_ms()).saturating_add(delay));
    PartitionWaits { group: row.group.clone(), partition, delayed, next_due, ..PartitionWaits::default() }
}

fn read_key(kafka: &mut Kafka, partition: &TopicPartition, offset: i64) -> Result<Option<String>, Failure> {
    kafka.refresh(&[partition.0.as_str()])?;
    let mut reader = Reader::new(kafka)?;
    let mut key = None;
    reader.read(kafka, partition, offset..offset.saturating_add(1), &mut |record| {
        key = record.key.map(|bytes| excerpt(&String::from_utf8_lossy(bytes)));
    })?;
    Ok(key)
}

/// Describes the records of `topic` that wait, for a member that is about to leave.
pub(super) fn exit_warning(kafka: &mut Kafka, group: &str, topic: &str) -> Result<Option<String>, Failure> {
    if !has_waits(kafka)? {
        return Ok(None);
    }
    kafka.refresh(&[topic])?;
    let partitions = select_partitions(kafka, topic, &[])?;
    let mut waits = Waits::fetch(kafka, group, &partitions);
    waits.partitions.retain(|row| row.partition.0 == topic);
    // The broker counts offsets, which include transaction markers and aborted records.
    let records = match waits.total() {
        0 => return waits.failure.map_or(Ok(None), Err),
        1 => "up to 1 record waits".to_owned(),
        total => format!("up to {total} records wait"),
    };
    let due = waits.partitions.iter().filter_map(|row| row.next_due).min();
    let due = due.map(|at| format!("; the next is due at {}", format_time(at))).unwrap_or_default();
    Ok(Some(format!("--timeout-ms has passed while {records} in group {group}{due}")))
}
