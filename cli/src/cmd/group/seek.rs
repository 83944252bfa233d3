//! `kq group seek`: the equivalent of `kafka-consumer-groups.sh --reset-offsets`.

use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_base::collections::CollectMap;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::now_ms;
use kq_client::admin::groups::OffsetKind;
use kq_client::admin::groups::select::TopicSelection;
use kq_client::connection::TopicPartition;
use kq_client::procedures::groups::overwrite::{commit_all, offsets_of_inactive_group};
use kq_client::procedures::groups::reset_plan::{Reset, plan, to_csv};
use kq_client::procedures::groups::reset_target::Target;
use kq_client::records::commits::{Committed, Offsets};
use serde_json::json;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Reset a group's offsets. Shows the changes; -y applies them
#[derive(clap::Args, Debug)]
#[command(
    after_help = "The group must have no members. An offset outside the log is clamped to the log's start or end. \
         CSV files use Kafka's format:\none TOPIC,PARTITION,OFFSET per line, optionally preceded by the \
         group.\n\nIn a share group, the start offset moves and every record from there on is delivered again, even if \
         it was acknowledged.\n\nExamples:\n  kq group seek billing --to earliest\n  kq group seek billing --to \
         @2026-11-23T08:00:00Z --topic orders -y\n  kq group seek billing --to -100 --topic orders:0,1 -y\n  kq \
         group seek billing --to current --export before.csv\n  kq group seek billing --to file:before.csv -y\n  \
         kq group seek workers --share --to earliest --topic jobs -y"
)]
pub(crate) struct Args {
    /// Group id
    #[arg(value_name = "GROUP", required_unless_present = "named")]
    group: Option<String>,
    /// Group id, for compatibility with kafka-consumer-groups.sh
    #[arg(long = "group", value_name = "GROUP", hide = true, conflicts_with = "group")]
    named: Option<String>,
    /// New position: beginning, end, an offset, -1h, a date, @MILLISECONDS, +N or -N (shift by N records), current,
    /// group:GROUP, file:CSV
    #[arg(long, value_name = "PLACE", allow_hyphen_values = true)]
    to: String,
    /// Reset only this topic, or these partitions of it [default: all partitions with a committed offset]
    #[arg(long = "topic", value_name = "T[:0,1]")]
    topics: Vec<TopicSelection>,
    /// Create the group as a share group if it does not exist
    #[arg(long)]
    share: bool,
    /// Write the new offsets to this file as CSV; - is standard output
    #[arg(long, value_name = "FILE")]
    export: Option<PathBuf>,
    /// Apply the changes
    #[arg(short = 'y', long, visible_alias = "execute")]
    yes: bool,
    /// Show the changes without applying them (the default without -y)
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

/// The result of a partition whose offset was committed.
const MOVED: &str = "moved";

struct Row {
    group: String,
    partition: TopicPartition,
    before: Option<i64>,
    after: i64,
    result: String,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("group", "string: group id", |r| json!(r.group)),
    Column::new("topic", "string: topic name", |r| json!(r.partition.0)),
    Column::new("partition", "integer: partition index", |r| json!(r.partition.1)),
    Column::new(
        "current_offset",
        "integer or null: previously committed offset, or start offset of a share group",
        |r| json!(r.before),
    ),
    Column::new("new_offset", "integer: offset that -y commits", |r| json!(r.after)),
    Column::new("result", "string: moved, same, planned (without -y), or the Kafka error name", |r| json!(r.result)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let target = Target::parse(&args.to, now_ms()).map_err(|why| Failure::usage(format!("--to: {why}")))?;
    let group = args.group.as_ref().or(args.named.as_ref()).ok_or_else(|| Failure::usage("no group given"))?;
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let (existing_kind, current) = offsets_of_inactive_group(&mut kafka, group)?;
    let kind = existing_kind.unwrap_or(if args.share { OffsetKind::ShareStart } else { OffsetKind::Committed });
    if args.share && kind != OffsetKind::ShareStart {
        return Err(Failure::new("INCONSISTENT_GROUP_PROTOCOL", format!("group {group} is not a share group"))
            .hint("leave out --share, or choose another group id"));
    }
    let Reset { plan, warnings, .. } = plan(&mut kafka, group, &current, &target, &args.topics)?;
    warnings.iter().for_each(|warning| ui.warn(warning));
    if plan.is_empty() {
        return Err(Failure::new("NO_OFFSET", format!("group {group}: there are no partitions to reset"))
            .hint("select partitions with --topic T; `kq group describe` shows the group's committed offsets"));
    }
    if let Some(path) = args.export.as_ref().filter(|path| path.as_os_str() != "-") {
        std::fs::write(path, to_csv(&plan))
            .map_err(|error| Failure::new("FILE", format!("cannot write {}", path.display())).because(error))?;
    }
    let before = |partition: &TopicPartition| current.get(partition).map(|committed| committed.offset);
    let mut failures = Vec::new();
    let mut results = BTreeMap::new();
    if args.yes {
        let offsets: Offsets =
            plan.iter().map(|(partition, offset)| (partition.clone(), Committed::at(*offset))).collect_map();
        results = commit_all(&mut kafka, ui, group, kind, &offsets, MOVED, &mut failures)?;
    }
    let rows: Vec<Row> = plan
        .iter()
        .map(|(partition, after)| Row {
            group: group.clone(),
            partition: partition.clone(),
            before: before(partition),
            after: *after,
            result: match results.get(partition).map(String::as_str) {
                Some(MOVED) if before(partition) == Some(*after) => "same".into(),
                Some(word) => word.into(),
                None => "planned".into(),
            },
        })
        .collect();
    if args.export.as_ref().is_some_and(|path| path.as_os_str() == "-") {
        ui.text(&to_csv(&plan))?;
    } else {
        ui.rows(COLUMNS, &rows)?;
    }
    if !args.yes {
        ui.note("dry run: nothing was changed; add -y (or --execute) to apply");
    }
    Failure::of_many(failures, rows.len())
}
