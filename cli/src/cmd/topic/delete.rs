//! `kq topic delete`.

use crate::args::{ChangeArgs, CommonArgs};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::safety::Safety;
use kq_client::admin::backup::back_up_before_deletion;
use kq_client::admin::guard_rails::{protection_failure, protections};
use kq_client::admin::propagation::await_partition_counts;
use kq_client::admin::topics::delete::{Deletion, Row, delete, delete_failure, internal_loss, is_deletion_disabled};
use kq_client::admin::topics::select::matching;
use kq_client::connection::Kafka;
use kq_client::procedures::usage::usage_before_deletion;
use serde_json::json;

/// Delete topics and all their records
#[derive(clap::Args, Debug)]
#[command(after_help = "Names are not treated as patterns. Asks for confirmation; without a terminal, -y is \
         required.\n\nExamples:\n  kq topic delete orders\n  kq topic delete -y -r 'test-.*'\n  kq topic delete -y \
         orders --if-exists")]
pub(crate) struct Args {
    /// Topic names
    #[arg(required_unless_present = "regex", value_name = "NAME")]
    names: Vec<String>,
    /// Delete the topics whose full name matches this regex, except internal topics
    #[arg(short = 'r', long, value_name = "RE", conflicts_with = "names")]
    regex: Option<String>,
    /// Do not fail if a topic does not exist
    #[arg(long)]
    if_exists: bool,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("topic", "string: topic name", |r| json!(r.topic)),
    Column::new("result", "string: deleted, absent (--if-exists), exists (--dry-run), or the Kafka error name", |r| {
        json!(r.result.name())
    }),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let names = match &args.regex {
        Some(pattern) => matching(&mut kafka, pattern)?,
        None => args.names.clone(),
    };
    if names.is_empty() {
        ui.note("no topic matches");
        return ui.rows(COLUMNS, &[]);
    }
    kafka.refresh(&names)?;
    warn_of_uses(ui, &mut kafka, &names);
    if args.change.dry_run {
        let row = |name: &String| Row {
            topic: name.clone(),
            result: if kafka.topic(name).is_ok() { Deletion::Exists } else { Deletion::Absent },
        };
        ui.rows(COLUMNS, &names.iter().map(row).collect::<Vec<_>>())?;
        let is_disabled = is_deletion_disabled(&mut kafka);
        let protected = protected_topics(ui, &mut kafka, &names);
        let failure = |name: &String| match kafka.topic(name).is_ok() {
            _ if is_disabled => Some(delete_failure(ErrorCode::TopicDeletionDisabled, name)),
            true if protected.contains(name) => Some(protection_failure(name, "deleting it")),
            false if !args.if_exists => Some(delete_failure(ErrorCode::UnknownTopicOrPartition, name)),
            _ => None,
        };
        return Failure::of_many(names.iter().filter_map(failure).collect(), names.len());
    }
    if let Some(warning) = back_up_before_deletion(&mut kafka, &names) {
        ui.warn(warning);
    }
    args.change.confirm_delete(ui, "topic", &names, "all records")?;
    kafka.reset_deadline();
    let (rows, failures) = delete(&mut kafka, &names, args.if_exists)?;
    // The deletion reaches the brokers asynchronously, and the next command should not list the topics.
    let deleted: Vec<String> =
        rows.iter().filter(|row| row.result == Deletion::Deleted).map(|row| row.topic.clone()).collect();
    if !deleted.is_empty() {
        await_partition_counts(&mut kafka, &deleted, |count| count == 0);
    }
    ui.rows(COLUMNS, &rows)?;
    Failure::of_many(failures, names.len())
}

/// Warns of each existing topic whose protection cannot be read.
fn protected_topics(ui: &Ui, kafka: &mut Kafka, names: &[String]) -> Vec<String> {
    let mut protected = Vec::new();
    for (name, protection) in protections(kafka, names) {
        match protection {
            Ok(true) => protected.push(name),
            Err(cause) if kafka.topic(&name).is_ok() => {
                Safety::unknown(&format!("topic {name} is protected"), cause).advise(ui);
            }
            Ok(false) | Err(_) => {}
        }
    }
    protected
}

fn warn_of_uses(ui: &Ui, kafka: &mut Kafka, names: &[String]) {
    for warning in names.iter().filter_map(|name| internal_loss(name)) {
        ui.warn(warning);
    }
    let report = usage_before_deletion(kafka, names);
    for (name, usage) in &report.topics {
        if let Some(reasons) = usage.reasons() {
            ui.warn(format!("topic {name} is in use: {reasons}"));
        }
    }
    // With Apache Kafka, the check is never complete.
    if let Some(failure) = report.failures.first().filter(|_| kafka.is_kqd()) {
        ui.warn(format!("cannot check all uses of the topics: {}", failure.message));
    }
}
