//! `kq topic elect-leaders`.

use crate::args::{ChangeArgs, CommonArgs};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::safety::Safety;
use kq_client::admin::moves::Results;
use kq_client::admin::visibility::sees_all_topics;
use kq_client::connection::TopicPartition;
use kq_client::procedures::handover::{Pending, warn_of_pending};
use kq_client::procedures::topics::elect::{Kind, elect, leader_of, predict_failures, scope};
use serde_json::json;

/// Run a preferred leader election, or an unclean election for partitions without a leader
#[derive(clap::Args, Debug)]
#[command(after_help = "An unclean election can lose acknowledged records, so it asks for confirmation; without a \
         terminal, -y is required.\n\nExamples:\n  kq topic elect-leaders\n  kq topic elect-leaders orders -p \
         0,3\n  kq topic elect-leaders orders --type unclean -y")]
pub(crate) struct Args {
    /// Topic names [default: all topics]
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Only these partitions; requires exactly one topic
    #[arg(short = 'p', long = "partition", value_name = "P", value_delimiter = ',', requires = "names")]
    partitions: Vec<i32>,
    /// Election type: preferred or unclean
    #[arg(long = "type", value_name = "TYPE", value_enum, default_value_t, hide_possible_values = true)]
    kind: Kind,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

struct Row {
    partition: TopicPartition,
    before: Option<i32>,
    after: Option<i32>,
    preferred: Option<i32>,
    result: String,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("topic", "string: topic name", |r| json!(r.partition.0)),
    Column::new("partition", "integer: partition index", |r| json!(r.partition.1)),
    Column::new("was", "integer or null: previous leader", |r| json!(r.before)),
    Column::new("leader", "integer or null: current leader", |r| json!(r.after)),
    Column::new("preferred", "integer or null: preferred leader (the first replica)", |r| json!(r.preferred)),
    Column::new("result", "string: elected, pending, unneeded, planned (--dry-run), or the Kafka error name", |r| {
        json!(r.result)
    }),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    if !args.partitions.is_empty() && args.names.len() != 1 {
        return Err(Failure::usage("-p requires exactly one topic"));
    }
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let scope = scope(&mut kafka, &args.names, &args.partitions)?;
    let wanted: Vec<TopicPartition> = scope
        .iter()
        .filter(|(_, partition)| args.kind.is_needed(partition))
        .map(|(topic_partition, _)| topic_partition.clone())
        .collect();
    let mut results = Results::new();
    let mut pending = Pending::new();
    if !args.change.dry_run && !wanted.is_empty() {
        if args.kind == Kind::Unclean {
            let what = format!("run an unclean election for {}, which may lose acknowledged records?", {
                match &wanted[..] {
                    [(topic, partition)] => format!("topic {topic}, partition {partition}"),
                    many => format!("{} partitions", many.len()),
                }
            });
            args.change.confirm(ui, &what)?;
            kafka.reset_deadline();
        }
        (results, pending) = elect(&mut kafka, args.kind, &wanted)?;
    }
    if args.change.dry_run {
        results = predict_failures(&kafka, args.kind, &scope);
    }
    let mut failures = Vec::new();
    let mut rows = Vec::new();
    for (topic_partition, before) in &scope {
        // If no topic is named, show only the partitions that need an election.
        if args.names.is_empty() && !args.kind.is_needed(before) {
            continue;
        }
        let result = match results.remove(topic_partition) {
            Some(Ok(())) if pending.contains(topic_partition) => "pending".to_string(),
            Some(Ok(())) => "elected".to_string(),
            Some(Err(failure)) if failure.is(ErrorCode::ElectionNotNeeded) => "unneeded".into(),
            Some(Err(failure)) => {
                let code = failure.code.clone();
                failures.push(failure);
                code
            }
            None if args.kind.is_needed(before) => "planned".into(),
            None => "unneeded".into(),
        };
        let now = leader_of(&kafka, topic_partition);
        let preferred = before.replicas.first().copied();
        rows.push(Row { partition: topic_partition.clone(), before: before.leader, after: now, preferred, result });
    }
    ui.rows(COLUMNS, &rows)?;
    warn_of_pending(&*ui, &pending);
    if args.names.is_empty() {
        kafka.reset_deadline();
        Safety::if_seen("other topics need an election", sees_all_topics(&mut kafka)).advise(ui);
    }
    if wanted.is_empty() && ui.is_for_people() {
        ui.note(match args.kind {
            Kind::Preferred => "every partition is led by its preferred replica",
            Kind::Unclean => "every partition has a leader",
        });
    }
    Failure::of_many(failures, rows.len())
}
