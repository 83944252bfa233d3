//! `kq topic delete`.

use super::matching;
use crate::args::{ChangeArgs, CommonArgs};
use crate::client::Kafka;
use crate::client::To;
use crate::client::configs::{Documented, Entity};
use crate::cmd::Ctx;
use crate::output::failure::Failure;
use crate::output::{Column, Ui};
use kq::api::delete_topics::{DeleteTopicState, DeleteTopics, DeleteTopicsRequest};
use kq::client::{Verdict, verdict};
use kq::error::ErrorCode;
use serde_json::json;

/// Delete topics and all their records
#[derive(clap::Args, Debug)]
#[command(after_help = "Names are not treated as patterns. Asks for confirmation; without a terminal, -y is \
         required.\n\nExamples:\n  kq topic delete orders\n  kq topic delete -y -r 'test-.*'\n  kq topic delete -y \
         orders --if-exists")]
pub struct Args {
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

struct Row {
    topic: String,
    result: &'static str,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("topic", "string: topic name", |r| json!(r.topic)),
    Column::new("result", "string: deleted, absent (--if-exists), exists (--dry-run), or the Kafka error name", |r| {
        json!(r.result)
    }),
];

pub fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    if ui.wants_schema() {
        return ui.rows(COLUMNS, &[]);
    }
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
    let existed: Vec<&String> = names.iter().filter(|name| kafka.topic(name).is_ok()).collect();
    if args.change.dry_run {
        let row = |name: &String| Row {
            topic: name.clone(),
            result: if existed.contains(&name) { "exists" } else { "absent" },
        };
        ui.rows(COLUMNS, &names.iter().map(row).collect::<Vec<_>>())?;
        let is_disabled = is_deletion_disabled(&mut kafka);
        let failure = |name: &String| match existed.contains(&name) {
            _ if is_disabled => Some(delete_failure(ErrorCode::TopicDeletionDisabled, name)),
            false if !args.if_exists => Some(delete_failure(ErrorCode::UnknownTopicOrPartition, name)),
            _ => None,
        };
        return Failure::of_many(names.iter().filter_map(failure).collect(), names.len());
    }
    args.change.confirm_delete(ui, "topic", &names, "all records")?;
    kafka.reset_deadline();
    let mut retry = kafka.retry();
    let (mut rows, mut failures) = (Vec::new(), Vec::new());
    let mut open = names.clone();
    while !open.is_empty() {
        let request = DeleteTopicsRequest {
            topics: open
                .iter()
                .map(|name| DeleteTopicState { name: Some(name.as_str().into()), ..Default::default() })
                .collect(),
            topic_names: open.iter().map(|name| name.as_str().into()).collect(),
            timeout_ms: kafka.timeout_ms(),
        };
        let answer = kafka.call::<DeleteTopics>(To::Controller, &request)?;
        let response = answer.read()?;
        let mut again = Vec::new();
        for result in &response.responses {
            let name = result.name.as_deref().unwrap_or_default().to_string();
            let code = match ErrorCode::from_code(result.error_code) {
                // If the controller fails over before responding, the retry finds the topic already deleted.
                ErrorCode::UnknownTopicOrPartition if existed.contains(&&name) => ErrorCode::None,
                code => code,
            };
            let missing = code == ErrorCode::UnknownTopicOrPartition;
            if !missing && verdict(code) == Verdict::Elsewhere && kafka.pause(&mut retry) {
                again.push(name);
                continue;
            }
            let fine = code.is_none() || (missing && args.if_exists);
            if !fine {
                failures.push(delete_failure(code, &name));
            }
            let result = match code {
                ErrorCode::None => "deleted",
                _ if fine => "absent",
                code => code.name(),
            };
            rows.push(Row { topic: name, result });
        }
        if !again.is_empty() {
            kafka.refresh::<&str>(&[])?;
        }
        open = again;
    }
    rows.sort_by_key(|row| names.iter().position(|name| *name == row.topic));
    ui.rows(COLUMNS, &rows)?;
    Failure::of_many(failures, names.len())
}

fn delete_failure(code: ErrorCode, topic: &str) -> Failure {
    let failure = Failure::from_error_code(code, format!("topic {topic}"), None);
    if code == ErrorCode::UnknownTopicOrPartition {
        failure.hint("add --if-exists to ignore missing topics")
    } else {
        failure
    }
}

/// Whether the first broker has `delete.topic.enable=false`. Returns false if its settings cannot be read.
fn is_deletion_disabled(kafka: &mut Kafka) -> bool {
    let brokers: Vec<Entity> = kafka.cluster.brokers.keys().take(1).map(|id| Entity::Broker(*id)).collect();
    let mut settings = kafka.describe_configs(&brokers, Documented::No).into_iter().flatten().flatten().flatten();
    settings.any(|setting| {
        setting.name == "delete.topic.enable" && setting.value.is_some_and(|value| value.eq_ignore_ascii_case("false"))
    })
}
