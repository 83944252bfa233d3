//! Explains why a topic has its size: how much it holds, since when, and what retention or compaction waits for.
//!
//! Brokers report neither their segments nor the progress of compaction. The explanation therefore compares what is
//! measured with the settings and states the conditions for a deletion, but predicts no time for it.

use super::policy::{Policy, Values};
use crate::admin::topics::describe::{TopicDescription, sizes};
use crate::connection::{Kafka, To, TopicPartition};
use crate::records::offsets::offsets_at;
use kq::client::Topic;
use kq_base::types::NodeId;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::{format_age, now_ms};
use kq_cli_base::units::format_size;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a silent leader may delay the result.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);

/// A value is `None` unless it is known for every partition.
pub struct Storage {
    pub topic: String,
    /// The size of the leaders' replicas on local disks.
    pub leader_bytes: Option<i64>,
    /// The earliest timestamp among the first records of the partitions. Also `None` if there are no records, and for a
    /// tiered topic, whose leaders would have to read the remote store.
    pub oldest_ms: Option<i64>,
    /// What retention and compaction wait for. Empty if the topic's settings cannot be read.
    pub cleanup: Vec<String>,
}

/// One number for each partition whose leader has reported it.
type Measured = BTreeMap<TopicPartition, i64>;

/// Describes each topic's storage. The failures of leaders are appended to `failures`.
pub fn describe_storage(kafka: &mut Kafka, topics: &[TopicDescription], failures: &mut Vec<Failure>) -> Vec<Storage> {
    let all: Vec<&Topic> = topics.iter().map(|it| &it.topic).collect();
    let is_local = |it: &&TopicDescription| it.values().is_none_or(|values| !Policy::as_described(&values).is_tiered);
    let local: Vec<&Topic> = topics.iter().filter(is_local).map(|it| &it.topic).collect();
    let bytes = ask_leaders(kafka, &all, failures, partition_sizes);
    let timestamps = ask_leaders(kafka, &local, failures, first_timestamps);

    let now = now_ms();
    let mut rows = Vec::new();
    for described in topics {
        let topic = &described.topic;
        let largest = of_all_partitions(topic, &bytes).and_then(|all| all.into_iter().max());
        let first = of_all_partitions(topic, &timestamps).unwrap_or_default();
        let oldest_ms = first.into_iter().filter(|timestamp| *timestamp >= 0).min();
        let age_ms = oldest_ms.map(|oldest| now - oldest);
        rows.push(Storage {
            topic: topic.name.clone(),
            leader_bytes: total(topic, &bytes),
            oldest_ms,
            cleanup: described.values().map(|values| explain(&values, age_ms, largest)).unwrap_or_default(),
        });
    }
    rows
}

/// The [`Storage::leader_bytes`] of each topic, in the same order.
pub fn leader_bytes(kafka: &mut Kafka, topics: &[&Topic], failures: &mut Vec<Failure>) -> Vec<Option<i64>> {
    let bytes = ask_leaders(kafka, topics, failures, partition_sizes);
    topics.iter().map(|topic| total(topic, &bytes)).collect()
}

/// Asks all leaders in parallel, and without retries, so that one that is down leaves out only its own partitions.
fn ask_leaders(
    kafka: &mut Kafka,
    topics: &[&Topic],
    failures: &mut Vec<Failure>,
    ask: fn(&mut Kafka, NodeId, &[TopicPartition]) -> Result<Measured, Failure>,
) -> Measured {
    let mut by_leader: BTreeMap<NodeId, Vec<TopicPartition>> = BTreeMap::new();
    for topic in topics {
        for partition in &topic.partitions {
            let Some(leader) = partition.leader else { continue };
            by_leader.entry(leader).or_default().push((topic.name.clone(), partition.index));
        }
    }
    let answers = kafka.ask_each_broker(LEADER_TIMEOUT, |kafka, to| {
        let To::Broker(id) = to else { return None };
        by_leader.get(&id).map(|keys| ask(kafka, id, keys))
    });

    let mut measured = Measured::new();
    for answer in answers.into_iter().filter_map(|(_, answer)| answer) {
        match answer {
            Ok(found) => measured.extend(found),
            Err(failure) => failures.push(failure),
        }
    }
    measured
}

/// `kafka` knows only the leader.
fn partition_sizes(kafka: &mut Kafka, _: NodeId, keys: &[TopicPartition]) -> Result<Measured, Failure> {
    let mut measured = Measured::new();
    for size in sizes(kafka, keys)? {
        // A replica that is moving between directories is listed twice.
        let largest = measured.entry(size.key).or_default();
        *largest = size.bytes.max(*largest);
    }
    Ok(measured)
}

/// The timestamp is -1 for a partition without records.
fn first_timestamps(kafka: &mut Kafka, leader: NodeId, keys: &[TopicPartition]) -> Result<Measured, Failure> {
    let mut measured = Measured::new();
    for (key, found) in offsets_at(kafka, leader, keys, 0)? {
        if let Ok((_, timestamp)) = found {
            measured.insert(key, timestamp);
        }
    }
    Ok(measured)
}

fn of_all_partitions(topic: &Topic, measured: &Measured) -> Option<Vec<i64>> {
    topic.partitions.iter().map(|partition| measured.get(&(topic.name.clone(), partition.index)).copied()).collect()
}

fn total(topic: &Topic, bytes: &Measured) -> Option<i64> {
    Some(of_all_partitions(topic, bytes)?.into_iter().fold(0, i64::saturating_add))
}

/// `age_ms` is that of the oldest record, and `largest` is the local size of the largest partition.
fn explain(settings: &Values, age_ms: Option<i64>, largest: Option<i64>) -> Vec<String> {
    let policy = Policy::as_described(settings);
    let expires = policy.deletes && policy.retention_ms < i64::MAX;
    let is_capped = policy.deletes && policy.retention_bytes < i64::MAX;
    // The limit of a tiered topic includes its remote segments.
    let largest = if policy.is_tiered { None } else { largest };
    let is_too_old = expires && age_ms.is_some_and(|age| age > policy.retention_ms);
    let is_too_large = is_capped && largest.is_some_and(|bytes| bytes > policy.retention_bytes);

    let mut lines = Vec::new();
    if expires {
        lines.push(explain_age(policy.retention_ms, age_ms));
    }
    if is_capped {
        lines.push(explain_size(policy.retention_bytes, largest));
    }
    if policy.compacts {
        lines.push(explain_compaction(settings, &policy));
    }
    if lines.is_empty() {
        lines.push("no retention limit or compaction applies, so all records are kept".to_owned());
    }
    if is_too_old || is_too_large || policy.compacts {
        lines.extend(explain_rolling(settings));
    }
    if policy.is_tiered {
        lines.push("a segment leaves the local disk after its upload, once local retention allows it".to_owned());
    }
    lines
}

fn explain_age(retention_ms: i64, age_ms: Option<i64>) -> String {
    let limit = format!("retention.ms ({})", exact_duration(retention_ms));
    match age_ms {
        None => format!("records are kept for {limit}"),
        Some(age) if age > retention_ms => {
            format!("the oldest record is past {limit}, but a segment expires only with its newest record")
        }
        Some(age) => format!(
            "the oldest record reaches {limit} in {}, but a segment expires only with its latest timestamp",
            format_age(retention_ms.saturating_sub(age))
        ),
    }
}

fn explain_size(retention_bytes: i64, largest: Option<i64>) -> String {
    let limit = format!("retention.bytes ({})", size(retention_bytes));
    match largest {
        None => format!("each partition keeps {limit}"),
        Some(bytes) if bytes > retention_bytes => format!(
            "the largest partition ({}) exceeds {limit}, but a segment is deleted only if that much remains",
            size(bytes)
        ),
        Some(bytes) => format!("the largest partition ({}) is within {limit}", size(bytes)),
    }
}

fn explain_compaction(settings: &Values, policy: &Policy) -> String {
    let mut text = "compaction skips the active segment".to_owned();
    if policy.min_compaction_lag_ms > 0 {
        let lag = exact_duration(policy.min_compaction_lag_ms);
        text += &format!(" and records younger than min.compaction.lag.ms ({lag})");
    }
    if let Some(ratio) = settings.get(kq_config::declared!(Topic, "min.cleanable.dirty.ratio")) {
        text += &format!(", and is due when the uncompacted share reaches min.cleanable.dirty.ratio ({ratio})");
        let lag_max = number(settings, kq_config::declared!(Topic, "max.compaction.lag.ms"));
        if let Some(lag) = lag_max.filter(|lag| *lag < i64::MAX) {
            text += &format!(" or after max.compaction.lag.ms ({})", exact_duration(lag));
        }
    }
    text
}

fn explain_rolling(settings: &Values) -> Option<String> {
    let bytes = size(number(settings, kq_config::declared!(Topic, "segment.bytes"))?);
    let age = exact_duration(number(settings, kq_config::declared!(Topic, "segment.ms"))?);
    Some(format!("a segment takes records up to segment.bytes ({bytes}) or segment.ms ({age})"))
}

fn number(settings: &Values, name: &str) -> Option<i64> {
    settings.get(name)?.trim().parse().ok()
}

fn size(bytes: i64) -> String {
    format_size(bytes.unsigned_abs())
}

/// A setting's duration in the largest unit that needs no rounding.
fn exact_duration(ms: i64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1_000, "s")];
    let (unit_ms, unit) = units.into_iter().find(|(unit_ms, _)| ms % unit_ms == 0).unwrap_or((1, "ms"));
    format!("{}{unit}", ms / unit_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_explanation_compares_only_what_is_measured() {
        let hourly = "cleanup.policy=delete retention.ms=3600000 segment.bytes=1024 segment.ms=1500";
        let capped = "cleanup.policy=delete retention.bytes=100";
        let tiered = "cleanup.policy=delete retention.bytes=100 remote.storage.enable=true";
        let compacted = "cleanup.policy=compact retention.ms=1 min.cleanable.dirty.ratio=0.5";
        for (settings, age_ms, largest, expected) in [
            (hourly, None, None, "records are kept for retention.ms (1h)"),
            (hourly, Some(600_000), None, "the oldest record reaches retention.ms (1h) in 50m, but a segment"),
            (hourly, Some(3_600_001), None, "newest record; a segment takes records up to segment.bytes (1.00 KiB)"),
            (capped, None, Some(100), "the largest partition (100 B) is within retention.bytes (100 B)"),
            (capped, None, Some(101), "the largest partition (101 B) exceeds"),
            (tiered, None, Some(5), "each partition keeps retention.bytes (100 B); a segment leaves the local disk"),
            (compacted, Some(9), None, "compaction skips the active segment, and is due"),
            ("cleanup.policy=delete retention.ms=-1", Some(9), Some(9), "all records are kept"),
        ] {
            let pairs = settings.split(' ').filter_map(|pair| pair.split_once('='));
            let values: Values = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
            let text = explain(&values, age_ms, largest).join("; ");
            assert!(text.contains(expected), "{settings}: {text}");
        }
    }
}
