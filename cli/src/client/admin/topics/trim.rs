//! Deletes a topic's oldest records, or predicts the result for a dry run.

use super::lookup::split;
use crate::admin::configs::{Documented, Entity, describe_configs};
use crate::admin::guard_rails::{protection_failure, protections, values};
use crate::connection::{Kafka, To, TopicPartition};
use crate::records::consumer::range::Point;
use crate::records::offsets::{EARLIEST, LATEST, call_leaders, list_offsets};
use kq::api::delete_records::{DeleteRecords, DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_config::guard_rails::is_protected;
use std::collections::BTreeMap;

/// The result for one partition.
pub struct Row {
    pub partition: i32,
    pub start: Option<i64>,
    pub result: &'static str,
}

/// The `time` and the `number` of [`target_offsets`] for a position. A count from the end is refused, because `-1` is the
/// end of the log in Kafka's tools.
pub fn bound(point: Point) -> Option<(Option<i64>, Option<i64>)> {
    match point {
        Point::Start => Some((Some(EARLIEST), None)),
        Point::End => Some((Some(LATEST), None)),
        Point::Time(ms) => Some((Some(ms), None)),
        Point::At(offset) | Point::AfterStart(offset) => Some((None, Some(offset))),
        Point::BeforeEnd(_) => None,
    }
}

/// Returns each partition's new log start offset: the offset at `time` if given, otherwise `number`.
pub fn target_offsets(
    kafka: &mut Kafka,
    wanted: &[TopicPartition],
    time: Option<i64>,
    number: Option<i64>,
    failures: &mut Vec<Failure>,
) -> Result<BTreeMap<TopicPartition, i64>, Failure> {
    let mut targets: BTreeMap<TopicPartition, i64> = BTreeMap::new();
    match time {
        Some(time) => {
            // Fetch the end offsets first, so that records appended after the time lookup are kept.
            let ends = split(list_offsets(kafka, wanted, LATEST)?, &mut Vec::new());
            let found = split(list_offsets(kafka, wanted, time)?, failures);
            // If no record is at or after the time, delete up to the end.
            for (key, (offset, _)) in found {
                let end = ends.get(&key).map_or(0, |end| end.0);
                targets.insert(key, if offset < 0 { end } else { offset });
            }
        }
        None => targets.extend(wanted.iter().map(|key| (key.clone(), number.unwrap_or(0)))),
    }
    Ok(targets)
}

/// Deletes the records below the target offsets, and returns the new log start offsets. The topics must be in the
/// metadata ([`Kafka::refresh`]). An unknown partition fails at once.
pub fn delete_below(
    kafka: &mut Kafka,
    targets: &BTreeMap<TopicPartition, i64>,
) -> Result<BTreeMap<TopicPartition, Result<i64, ErrorCode>>, Failure> {
    let (known, unknown): (Vec<_>, Vec<_>) = targets.keys().cloned().partition(|key| kafka.partition(key).is_some());
    let mut results = call_leaders(kafka, &known, |kafka, leader, asked| {
        let partition = |key: &TopicPartition| DeleteRecordsPartition { partition_index: key.1, offset: targets[key] };
        let topics = asked.chunk_by(|a, b| a.0 == b.0).map(|keys| DeleteRecordsTopic {
            name: keys[0].0.clone().into(),
            partitions: keys.iter().map(partition).collect(),
        });
        let request = DeleteRecordsRequest { topics: topics.collect(), timeout_ms: kafka.timeout_ms() };
        let answer = kafka.call::<DeleteRecords>(To::Broker(leader), &request)?;
        let response = answer.read()?;
        let mut starts = Vec::new();
        for topic in &response.topics {
            for result in &topic.partitions {
                let code = ErrorCode::from_code(result.error_code);
                let start = if code.is_none() { Ok(result.low_watermark) } else { Err(code) };
                starts.push(((topic.name.to_string(), result.partition_index), start));
            }
        }
        Ok(starts)
    })?;
    for key in unknown {
        let code = kafka.cluster.leader(&key.0, key.1).err().unwrap_or(ErrorCode::UnknownTopicOrPartition);
        results.insert(key, Err(code));
    }
    Ok(results)
}

/// Like [`delete_below`], as the rows of one topic.
pub fn delete_records(
    kafka: &mut Kafka,
    name: &str,
    targets: &BTreeMap<TopicPartition, i64>,
    failures: &mut Vec<Failure>,
) -> Result<Vec<Row>, Failure> {
    let results = delete_below(kafka, targets)?;
    // The response has no message that could name the setting.
    let is_refused = results.values().any(|start| *start == Err(ErrorCode::PolicyViolation));
    let is_protected = is_refused && matches!(protections(kafka, &[name.to_owned()]).get(name), Some(Ok(true)));
    let row = |((_, partition), start): (TopicPartition, Result<i64, ErrorCode>)| {
        failures.extend(start.err().map(|code| trim_failure(code, name, partition, is_protected)));
        Row { partition, start: start.ok(), result: start.map_or_else(ErrorCode::name, |_| "trimmed") }
    };
    Ok(results.into_iter().map(row).collect())
}

fn trim_failure(code: ErrorCode, topic: &str, partition: i32, is_protected: bool) -> Failure {
    if is_protected {
        return protection_failure(topic, &format!("trimming its partition {partition}"));
    }
    Failure::from_error_code(code, format!("topic {topic}, partition {partition}"), None).hint(match code {
        ErrorCode::PolicyViolation => "only topics whose cleanup.policy includes delete can be trimmed, unless they have deletion.protection.enable",
        _ => "run `kq topic offsets` to see the valid offsets",
    })
}

/// Computes the rows of a dry run. DeleteRecords has no validate-only mode, so this repeats the broker's checks.
pub fn dry_run_rows(
    kafka: &mut Kafka,
    topic: &str,
    targets: &BTreeMap<TopicPartition, i64>,
    failures: &mut Vec<Failure>,
) -> Result<Vec<Row>, Failure> {
    let configs = describe_configs(kafka, &[Entity::Topic(topic.into())], Documented::No)?.remove(0)?;
    let is_protected = is_protected(&values(&configs));
    let policy = configs
        .into_iter()
        .find(|config| config.name == kq_config::declared!(Topic, "cleanup.policy"))
        .and_then(|config| config.value);
    let only_compacts = policy.is_some_and(|policy| policy.contains("compact") && !policy.contains("delete"));
    let partitions: Vec<TopicPartition> = targets.keys().cloned().collect();
    let starts = list_offsets(kafka, &partitions, EARLIEST)?;
    let ends = list_offsets(kafka, &partitions, LATEST)?;
    let row = |(partition, &offset): (&TopicPartition, &i64)| {
        let start = match (starts.get(partition), ends.get(partition)) {
            _ if only_compacts || is_protected => Err(ErrorCode::PolicyViolation),
            (Some(Ok((start, _))), Some(Ok((end, _)))) if offset <= *end => Ok(offset.max(*start)),
            (Some(Err(code)), _) | (_, Some(Err(code))) => Err(*code),
            _ => Err(ErrorCode::OffsetOutOfRange),
        };
        failures.extend(start.err().map(|code| trim_failure(code, topic, partition.1, is_protected)));
        Row { partition: partition.1, start: start.ok(), result: start.map_or_else(ErrorCode::name, |_| "valid") }
    };
    Ok(targets.iter().map(row).collect())
}
