//! `kq topic create`.

use crate::args::{CommonArgs, setting};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq::api::create_topics::CreatableReplicaAssignment;
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::{Entity, ineffective_settings};
use kq_client::admin::propagation::await_logs;
use kq_client::admin::topics::create::{Creation, NewTopics, Row, create};
use serde_json::json;

/// Create topics
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Examples:\n  kq topic create orders -p 12 -c retention.ms=7d\n  kq topic create a b c --if-not-exists\n  kq topic create pinned --replica-assignment 1:2,2:3"
)]
pub(crate) struct Args {
    /// Topic names
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    /// Number of partitions [default: the broker's num.partitions]
    #[arg(short = 'p', long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    partitions: Option<i32>,
    /// Number of replicas per partition [default: the broker's default.replication.factor]
    #[arg(short = 'r', long, value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    /// Set a topic setting; can be repeated
    #[arg(short = 'c', long = "config", value_name = "K=V")]
    configs: Vec<String>,
    /// Replicas of each partition: 1:2,2:3 puts partition 0 on brokers 1 and 2, and partition 1 on 2 and 3
    #[arg(long, value_name = "LIST", conflicts_with_all = ["partitions", "replication_factor"])]
    replica_assignment: Option<String>,
    /// Do not fail if a topic already exists
    #[arg(long)]
    if_not_exists: bool,
    /// Wait until every partition has a leader
    #[arg(long)]
    wait: bool,
    /// Validate the request on the broker without creating anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("topic", "string: topic name", |r| json!(r.topic)),
    Column::new("partitions", "integer or null: number of partitions", |r| json!(r.partitions)),
    Column::new("replication_factor", "integer or null: number of replicas per partition", |r| {
        json!(r.replication_factor)
    }),
    Column::new("result", "string: created, exists, valid (--dry-run), or the Kafka error name", |r| {
        json!(r.result.name())
    }),
    Column::wide("id", "string or null: topic id", |r| json!(r.id)),
];

fn assignment(text: &str) -> Result<Vec<CreatableReplicaAssignment>, Failure> {
    let wrong = || Failure::usage(format!("--replica-assignment {text}: expected broker ids such as 1:2,2:3"));
    let partition = |(index, brokers): (usize, &str)| {
        let broker_ids =
            brokers.split(':').map(|id| id.trim().parse::<i32>().map_err(|_| wrong())).collect::<Result<_, _>>()?;
        Ok(CreatableReplicaAssignment { partition_index: i32::try_from(index).map_err(|_| wrong())?, broker_ids })
    };
    text.split(',').enumerate().map(partition).collect()
}

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let assignments = args.replica_assignment.as_deref().map(assignment).transpose()?.unwrap_or_default();
    let configs = args.configs.iter().map(|text| setting("-c", text)).collect::<Result<Vec<_>, _>>()?;
    let configs: Vec<(&str, &str)> = configs.iter().map(|(name, value)| (*name, value.as_str())).collect();
    let new = NewTopics {
        names: &args.names,
        partitions: args.partitions,
        replication_factor: args.replication_factor,
        assignments: &assignments,
        configs: &configs,
        if_not_exists: args.if_not_exists,
        dry_run: args.dry_run,
    };
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let (rows, failures) = create(&mut kafka, &new)?;
    for warning in
        ineffective_settings(&mut kafka, &Entity::Topic(String::new()), configs.iter().map(|(name, _)| *name))
    {
        ui.warn(warning);
    }
    for warning in rows.iter().filter_map(|row| row.warning.as_deref()) {
        ui.warn(warning);
    }
    if args.wait {
        let there = rows.iter().filter(|row| matches!(row.result, Creation::Created | Creation::Exists));
        let names: Vec<String> = there.map(|row| row.topic.clone()).collect();
        kafka.await_topics(&names)?;
        await_logs(&mut kafka, &names);
    }
    ui.rows(COLUMNS, &rows)?;
    Failure::of_many(failures, args.names.len())
}
