//! `kq topic alter`.

use crate::args::{CommonArgs, setting};
use crate::client::configs::{Change, Entity};
use crate::client::share::ordering_warnings;
use crate::client::topic_admin::alter::alter;
use crate::cmd::Ctx;
use crate::failure::Failure;
use crate::output::{Column, Ui};
use serde_json::json;

/// Change the settings or partition count of topics
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Examples:\n  kq topic alter orders --set retention.ms=7d --unset segment.bytes\n  kq topic alter orders --append cleanup.policy=compact\n  kq topic alter orders --partitions 24"
)]
#[group(id = "what", required = true, multiple = true, args = ["set", "unset", "append", "subtract", "partitions", "add_partitions"])]
pub struct Args {
    /// Topic names
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    /// Set a topic setting
    #[arg(long, value_name = "K=V")]
    set: Vec<String>,
    /// Reset a setting to its default
    #[arg(long, value_name = "K")]
    unset: Vec<String>,
    /// Add values to a list setting
    #[arg(long, value_name = "K=V")]
    append: Vec<String>,
    /// Remove values from a list setting
    #[arg(long, value_name = "K=V")]
    subtract: Vec<String>,
    /// Increase the partition count to this total
    #[arg(long, value_name = "TOTAL", conflicts_with = "add_partitions", value_parser = clap::value_parser!(i32).range(1..))]
    partitions: Option<i32>,
    /// Add this many partitions
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    add_partitions: Option<i32>,
    /// Validate the change on the broker without applying it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

struct Row {
    topic: String,
    result: String,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("topic", "string: topic name", |r| json!(r.topic)),
    Column::new("result", "string: altered, valid (--dry-run), or the Kafka error name", |r| json!(r.result)),
];

/// Parses `--set`, `--unset`, `--append` and `--subtract`.
///
/// # Errors
/// A usage error if a pair has no `=`, or its value does not fit the setting's unit.
pub fn changes(
    set: &[String],
    unset: &[String],
    append: &[String],
    subtract: &[String],
) -> Result<Vec<(Change, String, Option<String>)>, Failure> {
    let mut all = Vec::new();
    for (change, flag, texts) in
        [(Change::Set, "--set", set), (Change::Append, "--append", append), (Change::Subtract, "--subtract", subtract)]
    {
        for text in texts {
            let (name, value) = setting(flag, text)?;
            all.push((change, name.to_string(), Some(value)));
        }
    }
    all.extend(unset.iter().map(|name| (Change::Unset, name.clone(), None)));
    Ok(all)
}

pub fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    if ui.wants_schema() {
        return ui.rows(COLUMNS, &[]);
    }
    let changes = changes(&args.set, &args.unset, &args.append, &args.subtract)?;
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    // Do not wait for leaders: a leaderless partition must not block a config change.
    kafka.refresh(&args.names)?;
    args.names.iter().try_for_each(|name| kafka.topic(name).map(drop))?;
    if args.partitions.or(args.add_partitions).is_some() {
        let warnings: Vec<String> = args.names.iter().flat_map(|name| ordering_warnings(&mut kafka, name)).collect();
        warnings.iter().for_each(|warning| ui.warn(warning));
        if !warnings.is_empty() && !args.dry_run && ui.can_prompt() {
            ui.confirm("add the partitions now?")?;
        }
        kafka.reset_deadline();
    }
    let (mut rows, mut failures) = (Vec::new(), Vec::new());
    for name in &args.names {
        let result = alter(&mut kafka, name, &changes, args.partitions, args.add_partitions, args.dry_run);
        let word = match &result {
            Ok(()) if args.dry_run => "valid".to_string(),
            Ok(()) => "altered".to_string(),
            Err(failure) => failure.code.clone(),
        };
        rows.push(Row { topic: name.clone(), result: word });
        failures.extend(result.err());
    }
    let set = changes.iter().filter(|change| change.2.is_some()).map(|change| &*change.1);
    for warning in kafka.ineffective_settings(&Entity::Topic(String::new()), set) {
        ui.warn(warning);
    }
    ui.rows(COLUMNS, &rows)?;
    Failure::of_many(failures, args.names.len())
}
