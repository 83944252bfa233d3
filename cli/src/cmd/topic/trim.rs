//! `kq topic trim`.

use crate::args::{ChangeArgs, CommonArgs, UncheckedArgs};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_cli_base::time::now_ms;
use kq_client::admin::topics::trim::{Row, bound, delete_records, dry_run_rows, plan};
use kq_client::records::consumer::range::{POSITIONS, Point};
use kq_client::records::offsets::select_partitions;
use serde_json::json;

/// Delete a topic's oldest records
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Deletes all records below the offset. The record at the offset is kept.\n\nExamples:\n  kq topic \
         trim orders --to -7d\n  kq topic trim orders --to 1000 -p 0\n  kq topic trim orders --to end"
)]
pub(crate) struct Args {
    /// Topic name
    #[arg(value_name = "NAME")]
    name: String,
    /// New log start offset: an offset, end, or a time such as -7d or a date (the first record at or after it)
    #[arg(long, value_name = "PLACE", allow_hyphen_values = true)]
    to: String,
    /// Only these partitions
    #[arg(short = 'p', long = "partition", value_name = "P", value_delimiter = ',')]
    partitions: Vec<i32>,
    #[command(flatten)]
    unchecked: UncheckedArgs,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("partition", "integer: partition index", |r| json!(r.partition)),
    Column::new("start", "integer or null: new log start offset", |r| json!(r.start)),
    Column::new("result", "string: trimmed, valid (--dry-run), or the Kafka error name", |r| json!(r.result)),
    Column::wide("records", "integer or null: number of offsets deleted", |r| json!(r.records)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let point = Point::parse(&args.to, now_ms()).map_err(|why| Failure::usage(format!("--to: {why}")))?;
    let bound = bound(point).ok_or_else(|| Failure::usage(format!("--to {}: expected {POSITIONS}", args.to)))?;
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    kafka.require_topics(&[&args.name])?;
    let wanted = select_partitions(&kafka, &args.name, &args.partitions)?;
    let mut failures = Vec::new();
    let targets = plan(&mut kafka, ui, &wanted, bound, args.unchecked.as_override(), &mut failures)?;
    if args.change.dry_run {
        let rows = dry_run_rows(&mut kafka, &args.name, &targets, &mut failures)?;
        ui.rows(COLUMNS, &rows)?;
        return Failure::of_many(failures, wanted.len());
    }
    let name = &args.name;
    let to = &args.to;
    let count = targets.len();
    args.change.confirm(ui, &format!("delete the records of topic {name} below {to} in {count} partition(s)?"))?;
    kafka.reset_deadline();
    let rows = delete_records(&mut kafka, &args.name, &targets, &mut failures)?;
    ui.rows(COLUMNS, &rows)?;
    Failure::of_many(failures, wanted.len())
}
