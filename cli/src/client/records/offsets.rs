//! ListOffsets for many partitions, batched by leader and retried on leader changes.

use crate::connection::{DISCONNECTED, Kafka, To, TopicPartition, UNREACHABLE};
use kq::api::list_offsets::{ListOffsets, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use kq::client::{Verdict, verdict};
use kq_base::collections::CollectSet;
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::Failure;
use kq_cli_base::time::compact_date;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Requests the log start offset.
pub const EARLIEST: i64 = -2;
/// Requests the high watermark.
pub const LATEST: i64 = -1;
/// Requests the record with the largest timestamp (KIP-734).
pub const MAX_TIMESTAMP: i64 = -3;

/// An offset and a timestamp. Each is -1 if there is none.
pub type OffsetAndTimestamp = (i64, i64);

/// Per-partition results from one leader.
pub(crate) type PartitionResults<T> = Vec<(TopicPartition, Result<T, ErrorCode>)>;

/// Looks up each partition's offset for `timestamp`: [`EARLIEST`], [`LATEST`], [`MAX_TIMESTAMP`], or a time in
/// milliseconds to find the first record at or after it. The topics must be in the metadata ([`Kafka::refresh`]).
///
/// # Errors
/// If a leader is unreachable. Other errors are returned per partition.
pub fn list_offsets(
    kafka: &mut Kafka,
    partitions: &[TopicPartition],
    timestamp: i64,
) -> Result<BTreeMap<TopicPartition, Result<OffsetAndTimestamp, ErrorCode>>, Failure> {
    call_leaders(kafka, partitions, |kafka, leader, asked| offsets_at(kafka, leader, asked, timestamp))
}

/// The log start offsets that [`start_offsets_once`] has found.
#[derive(Default)]
pub struct StartOffsets {
    pub found: BTreeMap<TopicPartition, Result<OffsetAndTimestamp, ErrorCode>>,
    /// The leaders that did not answer.
    pub silent: BTreeSet<NodeId>,
}

/// Asks all leaders in parallel, and without retries, so that one that is down leaves out only its own partitions.
pub fn start_offsets_once(kafka: &mut Kafka, partitions: &[TopicPartition], timeout: Duration) -> StartOffsets {
    let mut by_leader: BTreeMap<NodeId, Vec<TopicPartition>> = BTreeMap::new();
    for key in partitions {
        if let Ok(leader) = kafka.cluster.leader(&key.0, key.1) {
            by_leader.entry(leader.id).or_default().push(key.clone());
        }
    }
    let answers = kafka.ask_each_broker(timeout, |kafka, to| {
        let To::Broker(id) = to else { return None };
        by_leader.get(&id).map(|keys| offsets_at(kafka, id, keys, EARLIEST))
    });

    let mut starts = StartOffsets::default();
    for (id, answer) in answers {
        match answer {
            Some(Ok(found)) => starts.found.extend(found),
            Some(Err(_)) => starts.silent.extend([id]),
            None => {}
        }
    }
    starts
}

/// Checks an offset that a user has typed. The topics must be in the metadata.
///
/// # Errors
/// If it is past the end of every partition and looks like a date or a time in milliseconds.
pub fn refuse_time_as_offset(kafka: &mut Kafka, partitions: &[TopicPartition], offset: i64) -> Result<(), Failure> {
    let digits = offset.to_string();
    let as_millis = if offset > 0 && digits.len() == 13 { Some(format!("@{digits}")) } else { None };
    let Some(time) = compact_date(&digits).or(as_millis) else { return Ok(()) };
    let ends = list_offsets(kafka, partitions, LATEST)?;
    if ends.is_empty() || !ends.values().all(|found| matches!(found, Ok((end, _)) if *end < offset)) {
        return Ok(());
    }
    Err(Failure::usage(format!("offset {offset} is past the end of the log, and looks like a time"))
        .hint(format!("for that time, write {time}")))
}

/// Makes an idempotent `call` to each leader for its partitions, and retries those whose leader has changed.
pub(crate) fn call_leaders<T>(
    kafka: &mut Kafka,
    partitions: &[TopicPartition],
    call: impl Fn(&mut Kafka, NodeId, &[TopicPartition]) -> Result<PartitionResults<T>, Failure>,
) -> Result<BTreeMap<TopicPartition, Result<T, ErrorCode>>, Failure> {
    let mut found = BTreeMap::new();
    let mut open: Vec<TopicPartition> = partitions.to_vec();
    let mut retry = kafka.retry();
    let mut unreachable = None;
    loop {
        let mut by_leader: BTreeMap<NodeId, Vec<TopicPartition>> = BTreeMap::new();
        for partition in open.drain(..) {
            match kafka.cluster.leader(&partition.0, partition.1) {
                Ok(broker) => by_leader.entry(broker.id).or_default().push(partition),
                Err(code) => drop(found.insert(partition, Err(code))),
            }
        }
        for (leader, asked) in by_leader {
            match call(kafka, leader, &asked) {
                Ok(answers) => found.extend(answers),
                // The leader may be down. Retry, because a new one may be elected soon.
                Err(failure) if matches!(failure.code.as_str(), UNREACHABLE | DISCONNECTED) => {
                    found.extend(asked.into_iter().map(|asked| (asked, Err(ErrorCode::NetworkException))));
                    unreachable = Some(failure);
                }
                Err(failure) => return Err(failure),
            }
        }
        let elsewhere = |result: &Result<T, ErrorCode>| {
            result.as_ref().is_err_and(|code| matches!(verdict(*code), Verdict::Elsewhere | Verdict::Resend))
        };
        open.extend(found.iter().filter(|(_, result)| elsewhere(result)).map(|(partition, _)| partition.clone()));
        let Some(((topic, index), Err(code))) = found.iter().find(|(_, result)| elsewhere(result)) else {
            return Ok(found);
        };
        let reason = unreachable.clone().filter(|_| *code == ErrorCode::NetworkException);
        let reason = reason.unwrap_or_else(|| Failure::from_error_code(*code, format!("{topic}-{index}"), None));
        if !retry.after(&reason) {
            let broken = found.values().any(|result| matches!(result, Err(ErrorCode::NetworkException)));
            return unreachable.filter(|_| broken).map_or(Ok(found), Err);
        }
        let topics: Vec<String> = open.iter().map(|(topic, _)| topic.clone()).collect();
        kafka.refresh(&topics)?;
    }
}

pub(crate) fn offsets_at(
    kafka: &mut Kafka,
    leader: NodeId,
    asked: &[TopicPartition],
    timestamp: i64,
) -> Result<PartitionResults<OffsetAndTimestamp>, Failure> {
    let mut topics: Vec<ListOffsetsTopic<'_>> = Vec::new();
    for (topic, partition_index) in asked {
        if topics.last().is_none_or(|last| last.name != topic.as_str()) {
            topics.push(ListOffsetsTopic { name: topic.as_str().into(), partitions: Vec::new() });
        }
        if let Some(last) = topics.last_mut() {
            last.partitions.push(ListOffsetsPartition {
                partition_index: *partition_index,
                timestamp,
                ..Default::default()
            });
        }
    }
    let request = ListOffsetsRequest { replica_id: -1, topics, timeout_ms: kafka.timeout_ms(), ..Default::default() };
    let answer = kafka.call::<ListOffsets>(To::Broker(leader), &request)?;
    let response = answer.read()?;
    let mut found = PartitionResults::new();
    for topic in &response.topics {
        for partition in &topic.partitions {
            let result = match ErrorCode::from_code(partition.error_code) {
                ErrorCode::None => Ok((partition.offset, partition.timestamp)),
                code => Err(code),
            };
            found.push(((topic.name.to_string(), partition.partition_index), result));
        }
    }
    let answered: BTreeSet<&TopicPartition> = found.iter().map(|(partition, _)| partition).collect_set();
    let missing: Vec<TopicPartition> = asked.iter().filter(|asked| !answered.contains(asked)).cloned().collect();
    found.extend(missing.into_iter().map(|partition| (partition, Err(ErrorCode::UnknownServerError))));
    Ok(found)
}

/// Returns the partitions listed in `chosen`, or all partitions of `topic` if the list is empty.
///
/// # Errors
/// If a listed partition does not exist.
pub fn select_partitions(kafka: &Kafka, topic: &str, chosen: &[i32]) -> Result<Vec<TopicPartition>, Failure> {
    let chosen: BTreeSet<i32> = chosen.iter().copied().collect_set();
    let all: BTreeSet<i32> =
        kafka.cluster.topics.get(topic).map_or(BTreeSet::new(), |t| t.partitions.iter().map(|p| p.index).collect_set());
    if let Some(missing) = chosen.iter().find(|p| !all.contains(*p)) {
        let what = format!("topic {topic} has no partition {missing}");
        return Err(Failure::new(ErrorCode::UnknownTopicOrPartition.name(), what).hint(format!(
            "the topic has {} partition(s), numbered 0 to {}",
            all.len(),
            all.len().saturating_sub(1)
        )));
    }
    let wanted = all.iter().filter(|p| chosen.is_empty() || chosen.contains(*p));
    Ok(wanted.map(|&partition| (topic.to_string(), partition)).collect())
}
