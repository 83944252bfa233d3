//! `kq set-aside`: lists, copies and discards the records that brokers have set aside.

use super::{Ctx, perform};
use crate::args::{ChangeArgs, CommonArgs, DataLossArgs};
use crate::output::{Column, OutputSchema, Ui};
use kq_base::collections::CollectSet;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::format_time;
use kq_client::procedures::retention::unknown_loss;
use kq_client::procedures::set_aside::copy::{Summary, copy};
use kq_client::procedures::set_aside::{self, Entry};
use kq_client::procedures::topics::copy::{Side, loss_of_adding};
use serde_json::json;

/// Subcommands of `kq set-aside`.
#[derive(clap::Subcommand, Debug)]
pub(crate) enum Verb {
    /// List the records that brokers have removed from a log without deleting them
    #[command(after_help = "Exits with 1 if a broker cannot be asked.\n\nExample:\n  kq set-aside list --topic orders")]
    List(ListArgs),
    /// Produce such records to a topic, with their keys, headers and timestamps
    #[command(
        after_help = "Needs READ on the original topic. The records stay set aside. Those of aborted transactions are \
        skipped.\n\nExample:\n  kq set-aside copy 2-3fa94c1e07b2 --to orders-recovered"
    )]
    Copy(CopyArgs),
    /// Delete such records
    #[command(after_help = "Example:\n  kq set-aside discard 2-3fa94c1e07b2")]
    Discard(DiscardArgs),
}

#[derive(clap::Args, Debug)]
pub(crate) struct ListArgs {
    /// List only the records of this topic
    #[arg(long, value_name = "TOPIC")]
    topic: Option<String>,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(clap::Args, Debug)]
pub(crate) struct CopyArgs {
    /// An ID from `kq set-aside list`
    #[arg(value_name = "ID")]
    id: String,
    /// The topic to produce to, which must exist
    #[arg(long, value_name = "TOPIC")]
    to: String,
    /// Also copy the records of transactions whose outcome is not among the records
    #[arg(long)]
    include_undecided: bool,
    /// Only count the records
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    loss: DataLossArgs,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(clap::Args, Debug)]
pub(crate) struct DiscardArgs {
    /// IDs from `kq set-aside list`
    #[arg(required = true, value_name = "ID")]
    ids: Vec<String>,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    common: CommonArgs,
}

const ENTRIES: &[Column<Entry>] = &[
    Column::new("id", "string: the ID for copy and discard", |e| json!(e.id())),
    Column::new("broker", "integer: broker id", |e| json!(e.broker)),
    Column::new("topic", "string: topic name", |e| json!(e.topic)),
    Column::new("partition", "integer: partition number", |e| json!(e.partition)),
    Column::new("first_offset", "integer or null: first offset", |e| json!(e.offsets.clone().next())),
    Column::new("last_offset", "integer or null: last offset", |e| json!(e.offsets.clone().next_back())),
    Column::new("size_bytes", "integer: size on disk", |e| json!(e.bytes)),
    Column::new(
        "cause",
        "string: election, diverged, failback, damage, damaged-metadata, missing-log, unknown-replica, log-start or outdated",
        |e| json!(e.cause),
    ),
    Column::new("expires", "string or null: when the broker deletes them; null if it never does", |e| {
        json!(e.expires_at.map(format_time))
    }),
    Column::wide("set_aside", "string or null: when they were set aside", |e| json!(e.set_aside_at.map(format_time))),
    Column::wide("topic_id", "string: topic id", |e| json!(e.topic_id.to_text())),
    Column::wide("path", "string: the directory on the broker", |e| json!(e.path)),
];

const COPIED: &[Column<Summary>] = &[
    Column::new("copied", "integer: records that were copied, or would be (--dry-run)", |s| json!(s.copied)),
    Column::new("aborted", "integer: skipped records of aborted transactions", |s| json!(s.aborted)),
    Column::new("undecided", "integer: skipped records of transactions without a marker", |s| json!(s.undecided)),
    Column::new("damaged_bytes", "integer: skipped bytes that are no intact batch", |s| json!(s.damaged_bytes)),
];

impl Verb {
    /// Runs the subcommand and returns the exit code.
    pub(crate) fn run(self, ctx: &Ctx) -> u8 {
        match self {
            Verb::List(args) => perform("set-aside.list", args.common.settings(), OutputSchema::rows(ENTRIES), |ui| {
                list(ui, ctx, &args)
            }),
            Verb::Copy(args) => perform("set-aside.copy", args.common.settings(), OutputSchema::rows(COPIED), |ui| {
                copy_records(ui, ctx, &args)
            }),
            Verb::Discard(args) => {
                perform("set-aside.discard", args.common.settings(), OutputSchema::rows(ENTRIES), |ui| {
                    discard(ui, ctx, &args)
                })
            }
        }
    }
}

fn list(ui: &mut Ui, ctx: &Ctx, args: &ListArgs) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let (mut entries, failures) = set_aside::list(&mut kafka)?;
    entries.retain(|entry| args.topic.as_ref().is_none_or(|topic| *topic == entry.topic));
    ui.rows(ENTRIES, &entries)?;
    let count = failures.len().max(kafka.cluster.brokers.len());
    Failure::of_many(failures, count)
}

fn copy_records(ui: &mut Ui, ctx: &Ctx, args: &CopyArgs) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let entry = set_aside::find(&mut kafka, std::slice::from_ref(&args.id))?.remove(0);
    kafka.topic(&args.to)?;
    if args.to == entry.topic {
        ui.warn(format!("the records follow the newer ones of {}, and some may be there already", args.to));
    }
    let mut summary = copy(&mut kafka, &*ui, &entry, None, args.include_undecided)?;
    let mut target = Side { kafka, topic: args.to.clone() };
    let loss =
        loss_of_adding(&mut target, summary.oldest, entry.bytes).unwrap_or_else(|failure| unknown_loss(&failure));
    ui.accept(loss.filter(|_| summary.copied > 0), &args.loss.consent(args.dry_run))?;
    if !args.dry_run {
        target.kafka.reset_deadline();
        summary = copy(&mut target.kafka, &*ui, &entry, Some(&args.to), args.include_undecided)?;
    }
    if summary.undecided > 0 {
        ui.warn(format!(
            "{} record(s) of transactions without a marker were skipped; see --include-undecided",
            summary.undecided
        ));
    }
    ui.rows(COPIED, &[summary])
}

fn discard(ui: &mut Ui, ctx: &Ctx, args: &DiscardArgs) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let ids: std::collections::BTreeSet<String> = args.ids.iter().cloned().collect_set();
    let entries = set_aside::find(&mut kafka, &Vec::from_iter(ids))?;
    if !args.change.dry_run {
        let names: Vec<String> = entries.iter().map(|entry| format!("{}-{}", entry.topic, entry.partition)).collect();
        args.change
            .confirm(ui, &format!("permanently delete the records that were set aside from {}?", names.join(", ")))?;
        set_aside::discard(&mut kafka, &entries)?;
    }
    ui.rows(ENTRIES, &entries)
}
