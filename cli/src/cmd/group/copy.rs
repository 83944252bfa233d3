//! `kq group copy`.

use crate::args::{ChangeArgs, CommonArgs};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_client::admin::groups::select::TopicSelection;
use kq_client::connection::TopicPartition;
use kq_client::procedures::groups::overwrite::{commit_all, offsets_of_inactive_group, offsets_to_copy};
use kq_client::records::commits::Committed;
use serde_json::json;
use std::collections::BTreeMap;

/// Copy offsets from one group to another
#[derive(clap::Args, Debug)]
#[command(after_help = "Offset metadata and leader epochs are copied too. The target group must have no members. \
         Overwriting its existing offsets requires confirmation or -y. Either group may be a share group, of which \
         only the start offsets are copied. A new target group is a share group if the source \
         is.\n\nExamples:\n  kq group copy billing billing-test\n  kq group copy billing billing-v2 \
         --topic orders -y")]
pub(crate) struct Args {
    /// The group to copy from
    #[arg(value_name = "FROM")]
    from: String,
    /// The group to copy to
    #[arg(value_name = "TO")]
    to: String,
    /// Copy only this topic, or these partitions of it
    #[arg(long = "topic", value_name = "T[:0,1]")]
    topics: Vec<TopicSelection>,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

struct Row {
    partition: TopicPartition,
    before: Option<i64>,
    after: i64,
    result: String,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("topic", "string: topic name", |r| json!(r.partition.0)),
    Column::new("partition", "integer: partition index", |r| json!(r.partition.1)),
    Column::new("current_offset", "integer or null: the target group's previous offset", |r| json!(r.before)),
    Column::new("new_offset", "integer: the source group's offset", |r| json!(r.after)),
    Column::new("result", "string: copied, planned (--dry-run), or the Kafka error name", |r| json!(r.result)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    if args.from == args.to {
        return Err(Failure::usage(format!("{} cannot be copied to itself", args.from)));
    }
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let (source_kind, offsets) = offsets_to_copy(&mut kafka, &args.from, &args.topics)?;
    let (target_kind, current) = offsets_of_inactive_group(&mut kafka, &args.to)?;
    let kind = target_kind.unwrap_or(source_kind);
    let replaced = offsets.keys().filter(|partition| current.contains_key(*partition)).count();
    let mut failures = Vec::new();
    let mut results = BTreeMap::new();
    if !args.change.dry_run {
        if replaced > 0 {
            args.change
                .confirm(ui, &format!("replace the offsets of group {} in {replaced} partition(s)?", args.to))?;
            kafka.reset_deadline();
        }
        results = commit_all(&mut kafka, ui, &args.to, kind, &offsets, "copied", &mut failures)?;
    }
    let row = |(partition, committed): (&TopicPartition, &Committed)| Row {
        partition: partition.clone(),
        before: current.get(partition).map(|committed| committed.offset),
        after: committed.offset,
        result: results.get(partition).cloned().unwrap_or_else(|| "planned".into()),
    };
    let rows: Vec<Row> = offsets.iter().map(row).collect();
    ui.rows(COLUMNS, &rows)?;
    Failure::of_many(failures, rows.len())
}
