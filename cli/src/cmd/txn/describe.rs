//! `kq txn describe`.

use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::format_time;
use kq_client::admin::transactions::{Description, describe_transaction};
use kq_client::records::producers::{Producer, Scope, describe_producers};
use serde_json::json;

/// Show the state of transactional ids, or the producers of a topic
#[derive(clap::Args, Debug)]
#[command(after_help = "Examples:\n  kq txn describe billing-1\n  kq txn describe --topic orders -p 0")]
pub(crate) struct Args {
    /// Transactional ids
    #[arg(value_name = "ID", required_unless_present = "topic", conflicts_with_all = ["topic", "partition"])]
    ids: Vec<String>,
    /// Show the producers that this topic's partitions know, and where their open transactions start
    #[arg(short = 't', long, value_name = "TOPIC")]
    topic: Option<String>,
    /// Only this partition of the topic
    #[arg(short = 'p', long, value_name = "N", requires = "topic")]
    partition: Option<i32>,
    #[command(flatten)]
    pub common: CommonArgs,
}

const TRANSACTIONS: &[Column<Description>] = &[
    Column::new("transactional_id", "string: transactional id", |t| json!(t.id)),
    Column::new("coordinator", "integer: broker id of the coordinator", |t| json!(t.coordinator)),
    Column::new("producer_id", "integer: producer id", |t| json!(t.producer_id)),
    Column::new("producer_epoch", "integer: producer epoch", |t| json!(t.producer_epoch)),
    Column::new("state", "string: Empty, Ongoing, CompleteCommit, …", |t| json!(t.state)),
    Column::new("timeout_ms", "integer: transaction timeout", |t| json!(t.timeout_ms)),
    Column::new("start_time", "string or null: when the latest transaction began, in UTC", |t| {
        json!(t.start_time.map(format_time))
    }),
    Column::new("partitions", "array: partitions that have no marker yet, as TOPIC-N", |t| {
        t.partitions.iter().map(|(topic, index)| format!("{topic}-{index}")).collect()
    }),
];

pub(super) const PRODUCERS: &[Column<Producer>] = &[
    Column::new("topic", "string: topic name", |p| json!(p.partition.0)),
    Column::new("partition", "integer: partition index", |p| json!(p.partition.1)),
    Column::new("producer_id", "integer: producer id", |p| json!(p.id)),
    Column::new("producer_epoch", "integer: producer epoch", |p| json!(p.epoch)),
    Column::new("start_offset", "integer or null: first offset of the open transaction", |p| json!(p.start_offset)),
    Column::new("last_timestamp", "string or null: timestamp of the last record or marker, in UTC", |p| {
        json!((p.last_timestamp >= 0).then(|| format_time(p.last_timestamp)))
    }),
    Column::wide("last_sequence", "integer: sequence number of the last record, or -1", |p| json!(p.last_sequence)),
    Column::wide("coordinator_epoch", "integer: coordinator epoch of the last marker, or -1", |p| {
        json!(p.coordinator_epoch)
    }),
];

pub(crate) fn schema(args: &Args) -> OutputSchema {
    if args.topic.is_some() { OutputSchema::rows(PRODUCERS) } else { OutputSchema::rows(TRANSACTIONS) }
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    if args.topic.is_some() {
        let scope = Scope { topic: args.topic.as_deref(), partition: args.partition, leader: None };
        return ui.rows(PRODUCERS, &describe_producers(&mut kafka, &scope)?);
    }
    let mut described = Vec::new();
    let mut failures = Vec::new();
    for id in &args.ids {
        match describe_transaction(&mut kafka, id) {
            Err(failure) if failure.is(ErrorCode::TransactionalIdNotFound) => failures.push(failure),
            result => described.push(result?),
        }
    }
    if !described.is_empty() || !ui.is_for_people() {
        ui.rows(TRANSACTIONS, &described)?;
    }
    Failure::of_many(failures, args.ids.len())
}
