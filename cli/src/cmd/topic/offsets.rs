//! `kq topic offsets`.

use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_cli_base::time::{format_time, now_ms, parse_position_time};
use kq_client::admin::topics::lookup::split;
use kq_client::connection::TopicPartition;
use kq_client::records::offsets::{
    EARLIEST, LATEST, MAX_TIMESTAMP, OffsetAndTimestamp, list_offsets, select_partitions,
};
use serde_json::json;

/// Show the start and end offset of each partition, or the offset at a given time
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Examples:\n  kq topic offsets orders\n  kq topic offsets orders --time @2026-11-23T08:00:00Z\n  kq topic offsets orders --time @-1h -p 0"
)]
pub(crate) struct Args {
    /// Topic name
    #[arg(value_name = "NAME")]
    name: String,
    /// Offset to look up: earliest, latest, max (the record with the largest timestamp), or @TIME (the first record at
    /// or after it)
    #[arg(long, value_name = "WHEN", allow_hyphen_values = true)]
    time: Option<String>,
    /// Only these partitions
    #[arg(short = 'p', long = "partition", value_name = "P", value_delimiter = ',')]
    partitions: Vec<i32>,
    #[command(flatten)]
    pub common: CommonArgs,
}

struct OffsetRangeRow {
    partition: i32,
    start: Option<i64>,
    end: Option<i64>,
}

struct OffsetAtTimeRow {
    partition: i32,
    found: Option<OffsetAndTimestamp>,
}

const ENDS: &[Column<OffsetRangeRow>] = &[
    Column::new("partition", "integer: partition index", |r| json!(r.partition)),
    Column::new("start", "integer or null: log start offset", |r| json!(r.start)),
    Column::new("end", "integer or null: the offset after the last record", |r| json!(r.end)),
    Column::new("offsets", "integer or null: end minus start; a compacted log has fewer records", |r| {
        json!(r.start.zip(r.end).map(|(start, end)| end - start))
    }),
];

const AT: &[Column<OffsetAtTimeRow>] = &[
    Column::new("partition", "integer: partition index", |r| json!(r.partition)),
    Column::new("offset", "integer or null: the offset found", |r| json!(found_offset(r).map(|f| f.0))),
    Column::new("timestamp", "string or null: timestamp of that record", |r| {
        json!(found_offset(r).filter(|f| f.1 >= 0).map(|f| format_time(f.1)))
    }),
];

fn found_offset(row: &OffsetAtTimeRow) -> Option<OffsetAndTimestamp> {
    row.found.filter(|found| found.0 >= 0)
}

pub(crate) fn schema(args: &Args) -> OutputSchema {
    match wanted_timestamp(args) {
        Ok(Some(_)) => OutputSchema::rows(AT),
        Ok(None) => OutputSchema::rows(ENDS),
        Err(failure) => OutputSchema::Invalid(failure),
    }
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let timestamp = wanted_timestamp(args)?;
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    kafka.refresh(&[&args.name])?;
    kafka.topic(&args.name)?;
    let wanted = select_partitions(&kafka, &args.name, &args.partitions)?;
    let mut failures = Vec::new();
    if let Some(timestamp) = timestamp {
        let found = split(list_offsets(&mut kafka, &wanted, timestamp)?, &mut failures);
        let row = |key: &TopicPartition| OffsetAtTimeRow { partition: key.1, found: found.get(key).copied() };
        ui.rows(AT, &wanted.iter().map(row).collect::<Vec<_>>())?;
    } else {
        let starts = split(list_offsets(&mut kafka, &wanted, EARLIEST)?, &mut failures);
        let ends = split(list_offsets(&mut kafka, &wanted, LATEST)?, &mut Vec::new());
        let row = |key: &TopicPartition| OffsetRangeRow {
            partition: key.1,
            start: starts.get(key).map(|found| found.0),
            end: ends.get(key).map(|found| found.0),
        };
        ui.rows(ENDS, &wanted.iter().map(row).collect::<Vec<_>>())?;
    }
    Failure::of_many(failures, wanted.len())
}

/// The timestamp that `--time` asks for, as ListOffsets takes it.
fn wanted_timestamp(args: &Args) -> Result<Option<i64>, Failure> {
    Ok(match args.time.as_deref() {
        None => None,
        Some("earliest" | "start" | "beginning") => Some(EARLIEST),
        Some("latest" | "end") => Some(LATEST),
        Some("max" | "max-timestamp") => Some(MAX_TIMESTAMP),
        Some(text) => {
            let ms = parse_position_time(text, now_ms());
            Some(
                ms.map_err(|why| Failure::usage(format!("--time: {why}; earliest, latest and max are also accepted")))?,
            )
        }
    })
}
