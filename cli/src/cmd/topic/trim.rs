//! `kq topic trim`.

use super::offsets::{select_partitions, split};
use crate::args::{ChangeArgs, CommonArgs};
use crate::client::Kafka;
use crate::client::To;
use crate::client::configs::{Documented, Entity};
use crate::client::offsets::{EARLIEST, LATEST, TopicPartition};
use crate::cmd::Ctx;
use crate::output::failure::Failure;
use crate::output::{Column, Ui};
use crate::time::{now_ms, parse_time};
use kq::api::delete_records::{DeleteRecords, DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use kq::error::ErrorCode;
use kq::types::NodeId;
use serde_json::json;
use std::collections::BTreeMap;

/// Delete a topic's oldest records
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Deletes all records below the offset. The record at the offset is kept.\n\nExamples:\n  kq topic \
         trim orders --to @-7d\n  kq topic trim orders --to 1000 -p 0\n  kq topic trim orders --to end"
)]
pub struct Args {
    /// Topic name
    #[arg(value_name = "NAME")]
    name: String,
    /// New log start offset: a number, end, or @TIME (the first record at or after it)
    #[arg(long, value_name = "OFFSET|@TIME|end")]
    to: String,
    /// Only these partitions
    #[arg(short = 'p', long = "partition", value_name = "P", value_delimiter = ',')]
    partitions: Vec<i32>,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

struct Row {
    partition: i32,
    start: Option<i64>,
    result: &'static str,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("partition", "integer: partition index", |r| json!(r.partition)),
    Column::new("start", "integer or null: new log start offset", |r| json!(r.start)),
    Column::new("result", "string: trimmed, valid (--dry-run), or the Kafka error name", |r| json!(r.result)),
];

pub fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    if ui.wants_schema() {
        return ui.rows(COLUMNS, &[]);
    }
    let time = match args.to.as_str() {
        "end" | "latest" => Some(LATEST),
        text if text.starts_with('@') => {
            Some(parse_time(text, now_ms()).map_err(|why| Failure::usage(format!("--to: {why}")))?)
        }
        _ => None,
    };
    let number = args.to.parse::<i64>().ok().filter(|&n| n >= 0);
    if time.is_none() && number.is_none() {
        return Err(Failure::usage(format!("--to {}: expected an offset, end, or @TIME", args.to)));
    }
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    kafka.require_topics(&[&args.name])?;
    let wanted = select_partitions(&kafka, &args.name, &args.partitions)?;
    let mut failures = Vec::new();
    let mut targets: BTreeMap<TopicPartition, i64> = BTreeMap::new();
    match time {
        Some(time) => {
            // Fetch the end offsets first, so that records appended after the time lookup are kept.
            let ends = split(kafka.list_offsets(&wanted, LATEST)?, &mut Vec::new());
            let found = split(kafka.list_offsets(&wanted, time)?, &mut failures);
            // If no record is at or after the time, delete up to the end.
            for (key, (offset, _)) in found {
                let end = ends.get(&key).map_or(0, |end| end.0);
                targets.insert(key, if offset < 0 { end } else { offset });
            }
        }
        None => targets.extend(wanted.iter().map(|key| (key.clone(), number.unwrap_or(0)))),
    }
    if args.change.dry_run {
        let rows = dry_run_rows(&mut kafka, &args.name, &targets, &mut failures)?;
        ui.rows(COLUMNS, &rows)?;
        return Failure::of_many(failures, wanted.len());
    }
    let (name, to, count) = (&args.name, &args.to, targets.len());
    args.change.confirm(ui, &format!("delete the records of topic {name} below {to} in {count} partition(s)?"))?;
    kafka.reset_deadline();
    let mut by_leader: BTreeMap<NodeId, Vec<DeleteRecordsPartition>> = BTreeMap::new();
    for ((topic, partition_index), &offset) in &targets {
        match kafka.cluster.leader(topic, *partition_index) {
            Ok(broker) => by_leader
                .entry(broker.id)
                .or_default()
                .push(DeleteRecordsPartition { partition_index: *partition_index, offset }),
            Err(code) => failures.push(Failure::from_error_code(code, format!("partition {partition_index}"), None)),
        }
    }
    let mut rows = Vec::new();
    for (leader, partitions) in by_leader {
        let topics = vec![DeleteRecordsTopic { name: args.name.as_str().into(), partitions }];
        let request = DeleteRecordsRequest { topics, timeout_ms: kafka.timeout_ms() };
        let answer = kafka.call::<DeleteRecords>(To::Broker(leader), &request)?;
        let response = answer.read()?;
        let mut results: Vec<_> = response.topics.iter().flat_map(|topic| &topic.partitions).collect();
        results.sort_by_key(|result| result.partition_index);
        for result in results {
            let code = ErrorCode::from_code(result.error_code);
            if !code.is_none() {
                failures.push(trim_failure(code, &args.name, result.partition_index));
            }
            rows.push(Row {
                partition: result.partition_index,
                start: Some(result.low_watermark).filter(|_| code.is_none()),
                result: if code.is_none() { "trimmed" } else { code.name() },
            });
        }
    }
    rows.sort_by_key(|row| row.partition);
    ui.rows(COLUMNS, &rows)?;
    Failure::of_many(failures, wanted.len())
}

fn trim_failure(code: ErrorCode, topic: &str, partition: i32) -> Failure {
    Failure::from_error_code(code, format!("topic {topic}, partition {partition}"), None).hint(match code {
        ErrorCode::PolicyViolation => "only topics whose cleanup.policy includes delete can be trimmed",
        _ => "run `kq topic offsets` to see the valid offsets",
    })
}

/// Computes the rows of a dry run. DeleteRecords has no validate-only mode, so this repeats the broker's checks.
fn dry_run_rows(
    kafka: &mut Kafka,
    topic: &str,
    targets: &BTreeMap<TopicPartition, i64>,
    failures: &mut Vec<Failure>,
) -> Result<Vec<Row>, Failure> {
    let configs = kafka.describe_configs(&[Entity::Topic(topic.into())], Documented::No)?.remove(0)?;
    let policy = configs.into_iter().find(|config| config.name == "cleanup.policy").and_then(|config| config.value);
    let only_compacts = policy.is_some_and(|policy| policy.contains("compact") && !policy.contains("delete"));
    let places: Vec<TopicPartition> = targets.keys().cloned().collect();
    let (starts, ends) = (kafka.list_offsets(&places, EARLIEST)?, kafka.list_offsets(&places, LATEST)?);
    let row = |(place, &offset): (&TopicPartition, &i64)| {
        let start = match (starts.get(place), ends.get(place)) {
            _ if only_compacts => Err(ErrorCode::PolicyViolation),
            (Some(Ok((start, _))), Some(Ok((end, _)))) if offset <= *end => Ok(offset.max(*start)),
            (Some(Err(code)), _) | (_, Some(Err(code))) => Err(*code),
            _ => Err(ErrorCode::OffsetOutOfRange),
        };
        failures.extend(start.err().map(|code| trim_failure(code, topic, place.1)));
        Row { partition: place.1, start: start.ok(), result: start.map_or_else(ErrorCode::name, |_| "valid") }
    };
    Ok(targets.iter().map(row).collect())
}
