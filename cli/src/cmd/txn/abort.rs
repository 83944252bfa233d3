//! `kq txn abort`.

use crate::args::{ChangeArgs, CommonArgs};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_client::admin::transactions::abort::{Method, Target, transaction_changed};
use kq_client::connection::Kafka;
use serde_json::json;

/// Abort the transaction of a transactional id, or a hanging transaction in one partition
#[derive(clap::Args, Debug)]
#[command(after_help = "With an id, the coordinator aborts the whole transaction and fences its producer. With \
         --start-offset, the partition leader writes an abort marker. Asks for confirmation; without a terminal, -y is \
         required.\n\nExamples:\n  kq txn abort billing-1\n  \
         kq txn abort --topic orders --partition 0 --start-offset 4711 --dry-run")]
pub(crate) struct Args {
    /// Transactional id
    #[arg(
        value_name = "ID",
        required_unless_present = "topic",
        conflicts_with_all = ["topic", "partition", "start_offset", "force"]
    )]
    id: Option<String>,
    /// Topic of the hanging transaction
    #[arg(short = 't', long, value_name = "TOPIC", requires = "partition", requires = "start_offset")]
    topic: Option<String>,
    /// Partition of the hanging transaction
    #[arg(short = 'p', long, value_name = "N")]
    partition: Option<i32>,
    /// First offset of the hanging transaction, as `kq txn find-hanging` shows it
    #[arg(long, value_name = "OFFSET")]
    start_offset: Option<i64>,
    /// Write the marker without checking that the transaction hangs. Its other partitions may still commit
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

struct Row {
    id: Option<String>,
    topic: Option<String>,
    partition: Option<i32>,
    start_offset: Option<i64>,
    target: Target,
    result: &'static str,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("transactional_id", "string or null: transactional id, if one was given", |r| json!(r.id)),
    Column::new("topic", "string or null: topic of the marker", |r| json!(r.topic)),
    Column::new("partition", "integer or null: partition of the marker", |r| json!(r.partition)),
    Column::new("start_offset", "integer or null: first offset of the transaction", |r| json!(r.start_offset)),
    Column::new("producer_id", "integer: producer id", |r| json!(r.target.producer_id)),
    Column::new("producer_epoch", "integer: producer epoch of the transaction", |r| json!(r.target.producer_epoch)),
    Column::new("result", "string: aborted, or planned (--dry-run)", |r| json!(r.result)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let target = find(&mut kafka, args)?;
    if args.change.dry_run {
        ui.note("dry run: nothing was changed");
    } else {
        let question = match &target.method {
            Method::Fence { id, .. } => format!("abort the transaction of {id} and fence its producer?"),
            Method::Marker { topic, partition, start_offset, .. } => {
                format!("abort the transaction at offset {start_offset} of {topic}-{partition}?")
            }
        };
        args.change.confirm(ui, &question)?;
        kafka.reset_deadline();
        if find(&mut kafka, args)? != target {
            return Err(transaction_changed().hint("check it with `kq txn describe`, then try again"));
        }
        target.abort(&mut kafka)?;
    }
    let row = Row {
        id: args.id.clone(),
        topic: args.topic.clone(),
        partition: args.partition,
        start_offset: args.start_offset,
        target,
        result: if args.change.dry_run { "planned" } else { "aborted" },
    };
    ui.rows(COLUMNS, &[row])
}

fn find(kafka: &mut Kafka, args: &Args) -> Result<Target, Failure> {
    match (&args.id, &args.topic, args.partition, args.start_offset) {
        (Some(id), ..) => Target::of_id(kafka, id),
        (None, Some(topic), Some(partition), Some(offset)) => {
            Target::at_offset(kafka, topic, partition, offset, args.force)
        }
        _ => Err(Failure::usage("give a transactional id, or --topic, --partition and --start-offset")),
    }
}
