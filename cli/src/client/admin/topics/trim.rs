//! Deletes a topic's oldest records, or predicts the result for a dry run.

use super::lookup::split;
use super::trim_age::check_ages;
use crate::admin::configs::{Documented, Entity, describe_configs};
use crate::admin::guard_rails::{protection_failure, protections, values};
use crate::connection::{Kafka, To, TopicPartition};
use crate::records::consumer::range::Point;
use crate::records::offsets::{EARLIEST, LATEST, call_leaders, list_offsets, start_offsets_once};
use kq::api::delete_records::{DeleteRecords, DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_cli_base::safety::Override;
use kq_cli_base::time::now_ms;
use kq_config::guard_rails::is_protected;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

/// Time limit for the old start offsets, which a trim needs only to count the records.
const COUNT_TIMEOUT: Duration = Duration::from_secs(2);

/// The result for one partition.
pub struct Row {
    pub partition: i32,
    pub start: Option<i64>,
    pub result: &'static str,
    /// The difference between the new and the old start offset, if both are known.
    pub records: Option<i64>,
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

/// Returns the new log start offsets for a [`bound`], after the checks and warnings that precede every trim.
pub fn plan(
    kafka: &mut Kafka,
    reporter: &dyn Reporter,
    wanted: &[TopicPartition],
    (time, number): (Option<i64>, Option<i64>),
    on_unknown: Override<'_>,
    failures: &mut Vec<Failure>,
) -> Result<BTreeMap<TopicPartition, i64>, Failure> {
    let targets = target_offsets(kafka, wanted, time, number, failures)?;
    check_ages(kafka, time, &targets).enforce(reporter, on_unknown)?;
    if time.is_some_and(|time| time > now_ms()) {
        reporter.warn("the time is in the future, so even the newest records are deleted");
    }
    Ok(targets)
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
    send_deletions(kafka, targets, &RefCell::default())
}

/// `confirmed` receives each new log start offset at once, so that a later failure does not lose it.
fn send_deletions(
    kafka: &mut Kafka,
    targets: &BTreeMap<TopicPartition, i64>,
    confirmed: &RefCell<BTreeMap<TopicPartition, i64>>,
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
                let key = (topic.name.to_string(), result.partition_index);
                if let Ok(start) = start {
                    confirmed.borrow_mut().insert(key.clone(), start);
                }
                starts.push((key, start));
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

/// Like [`delete_below`], as the rows of one topic. Once a partition is trimmed, the loss of another leader fails only
/// that leader's rows.
pub fn delete_records(
    kafka: &mut Kafka,
    name: &str,
    targets: &BTreeMap<TopicPartition, i64>,
    failures: &mut Vec<Failure>,
) -> Result<Vec<Row>, Failure> {
    let partitions: Vec<TopicPartition> = targets.keys().cloned().collect();
    let old_starts = start_offsets_once(kafka, &partitions, COUNT_TIMEOUT).found;

    let confirmed = RefCell::default();
    let sent = send_deletions(kafka, targets, &confirmed);
    let confirmed = confirmed.into_inner();
    let outcome = |key: &TopicPartition| (key.clone(), confirmed.get(key).copied().ok_or(ErrorCode::NetworkException));
    let results: BTreeMap<TopicPartition, Result<i64, ErrorCode>> = match sent {
        Ok(results) => results,
        Err(failure) if confirmed.is_empty() => return Err(failure),
        Err(_) => partitions.iter().map(outcome).collect(),
    };

    // The response has no message that could name the setting.
    let is_refused = results.values().any(|start| *start == Err(ErrorCode::PolicyViolation));
    let is_protected = is_refused && matches!(protections(kafka, &[name.to_owned()]).get(name), Some(Ok(true)));
    let row = |(key, start): (TopicPartition, Result<i64, ErrorCode>)| {
        let partition = key.1;
        failures.extend(start.err().map(|code| trim_failure(code, name, partition, is_protected)));
        let records = count(old_starts.get(&key), start.ok());
        Row { partition, start: start.ok(), result: start.map_or_else(ErrorCode::name, |_| "trimmed"), records }
    };
    Ok(results.into_iter().map(row).collect())
}

fn count(old_start: Option<&Result<(i64, i64), ErrorCode>>, new_start: Option<i64>) -> Option<i64> {
    let (old_start, _) = old_start?.as_ref().ok()?;
    Some(new_start?.saturating_sub(*old_start).max(0))
}

fn trim_failure(code: ErrorCode, topic: &str, partition: i32, is_protected: bool) -> Failure {
    if is_protected {
        return protection_failure(topic, &format!("trimming its partition {partition}"));
    }
    Failure::from_error_code(code, format!("topic {topic}, partition {partition}"), None).hint(match code {
        ErrorCode::PolicyViolation => "only topics whose cleanup.policy includes delete can be trimmed, unless they have deletion.protection.enable",
        ErrorCode::NetworkException => "run `kq topic offsets` to see whether the partition was trimmed",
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
        let records = count(starts.get(partition), start.ok());
        Row {
            partition: partition.1,
            start: start.ok(),
            result: start.map_or_else(ErrorCode::name, |_| "valid"),
            records,
        }
    };
    Ok(targets.iter().map(row).collect())
}
