//! `kq topic alter`.

use crate::args::{CommonArgs, key_value};
use crate::client::configs::{Change, Entity, ValidateOnly};
use crate::client::{Kafka, To};
use crate::cmd::Ctx;
use crate::output::failure::Failure;
use crate::output::{Column, Ui};
use kq::api::create_partitions::{CreatePartitions, CreatePartitionsRequest, CreatePartitionsTopic};
use kq::error::ErrorCode;
use serde_json::json;

/// Change the settings or partition count of topics
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Examples:\n  kq topic alter orders --set retention.ms=86400000 --unset segment.bytes\n  kq topic alter orders --append cleanup.policy=compact\n  kq topic alter orders --partitions 24"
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
/// A usage error if a pair has no `=`.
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
            let (name, value) = key_value(flag, text)?;
            all.push((change, name.to_string(), Some(value.to_string())));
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
    let (mut rows, mut failures) = (Vec::new(), Vec::new());
    for name in &args.names {
        let result = alter(&mut kafka, args, name, &changes);
        let word = match &result {
            Ok(()) if args.dry_run => "valid".to_string(),
            Ok(()) => "altered".to_string(),
            Err(failure) => failure.code.clone(),
        };
        rows.push(Row { topic: name.clone(), result: word });
        failures.extend(result.err());
    }
    let set = changes.iter().filter(|change| change.2.is_some()).map(|change| &*change.1);
    kafka.warn_ineffective(ui, &Entity::Topic(String::new()), set);
    ui.rows(COLUMNS, &rows)?;
    Failure::of_many(failures, args.names.len())
}

fn alter(
    kafka: &mut Kafka,
    args: &Args,
    name: &str,
    changes: &[(Change, String, Option<String>)],
) -> Result<(), Failure> {
    if !changes.is_empty() {
        let validate = if args.dry_run { ValidateOnly::Yes } else { ValidateOnly::No };
        kafka.alter_configs(&Entity::Topic(name.to_string()), changes, validate)?;
    }
    let now = kafka.cluster.topics.get(name).map_or(0, |topic| topic.partitions.len());
    let now = i32::try_from(now).unwrap_or(i32::MAX);
    let Some(count) = args.partitions.or(args.add_partitions.map(|add| now.saturating_add(add))) else { return Ok(()) };
    let request = CreatePartitionsRequest {
        topics: vec![CreatePartitionsTopic { name: name.into(), count, assignments: None }],
        timeout_ms: kafka.timeout_ms(),
        validate_only: args.dry_run,
    };
    let answer = kafka.call::<CreatePartitions>(To::Controller, &request)?;
    for result in &answer.read()?.results {
        let code = ErrorCode::from_code(result.error_code);
        if !code.is_none() {
            return Err(Failure::from_error_code(code, format!("topic {name}"), result.error_message.as_deref()));
        }
    }
    // Wait until the new partitions appear in the metadata.
    let mut retry = kafka.retry();
    let wanted = usize::try_from(count).unwrap_or(0);
    while !args.dry_run && kafka.cluster.topics.get(name).is_none_or(|topic| topic.partitions.len() < wanted) {
        if !kafka.pause(&mut retry) {
            return Err(Failure::timed_out(format!("topic {name}: the new partitions did not appear")));
        }
        kafka.refresh(&[name])?;
    }
    kafka.require_topics(&[name])
}
