//! `kq topic move`.

use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::reassignment::COLUMNS;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_client::connection::Kafka;
use kq_client::procedures::reassignment::MoveState;
use kq_client::procedures::topics::reassign::{
    MoveOutcome, MoveRequest, Ongoing, PartitionAssignment, execute, ongoing,
};
use serde_json::json;
use std::path::PathBuf;

/// Reassign partitions to other brokers. Shows the plan; -y runs it
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Plan files use the JSON format of kafka-reassign-partitions. --export writes a plan that restores \
         the current assignment.\n\nExamples:\n  kq topic move orders --brokers 1,2,3\n  kq topic move orders \
         --brokers 1,2,3 --export before.json -y --wait\n  kq topic move orders -p 0:1,2,3 -p 1:2,3,1 -y\n  kq \
         topic move --plan before.json -y\n  kq topic move orders --brokers 2,3,4 --throttle 20000000 -y --wait\n  \
         kq topic move --status\n  kq topic move orders --cancel -y"
)]
#[group(id = "where", required = true, multiple = false, args = ["parts", "brokers", "plan", "status", "cancel"])]
pub(crate) struct Args {
    /// Topic names [default with --status and --cancel: all topics being reassigned]
    #[arg(value_name = "NAME", required_unless_present_any = ["plan", "status", "cancel"], conflicts_with = "plan")]
    names: Vec<String>,
    /// Set a partition's replicas, preferred leader first; can be repeated
    #[arg(short = 'p', long = "partition", value_name = "P:ID,ID…", value_parser = parse_assignment)]
    parts: Vec<PartitionAssignment>,
    /// Spread the partitions over these brokers, moving as few replicas as possible
    #[arg(long, value_name = "ID,ID…", value_delimiter = ',')]
    pub brokers: Vec<i32>,
    /// Read the reassignments from this plan file
    #[arg(long, value_name = "FILE")]
    plan: Option<PathBuf>,
    /// Show the reassignments in progress
    #[arg(long)]
    status: bool,
    /// Cancel reassignments in progress; the partitions keep their original replicas
    #[arg(long)]
    cancel: bool,
    /// Save the current assignment to this file, in the format of --plan
    #[arg(long, value_name = "FILE", conflicts_with_all = ["status", "cancel"])]
    export: Option<PathBuf>,
    /// Wait until the reassignments complete, up to --timeout if given
    #[arg(long, conflicts_with = "status")]
    wait: bool,
    /// Limit replication to this many bytes per second into and out of each broker, until the reassignments complete.
    /// A broker keeps a rate that you have set, or a lower one of another move. After an interruption, run the same
    /// command again
    #[arg(long, value_name = "BYTES", requires = "wait", conflicts_with = "cancel", value_parser = clap::value_parser!(u64).range(1..))]
    throttle: Option<u64>,
    /// Run the plan
    #[arg(short = 'y', long, visible_alias = "execute", conflicts_with = "status")]
    yes: bool,
    /// Show the plan without changing anything (the default without -y)
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

fn parse_assignment(text: &str) -> Result<PartitionAssignment, String> {
    let wrong = || format!("`{text}` is not PARTITION:ID,ID, such as 0:1,2,3");
    let (index, replicas) = text.split_once(':').ok_or_else(wrong)?;
    let replicas: Vec<i32> =
        replicas.split(',').map(|id| id.trim().parse().map_err(|_| wrong())).collect::<Result<_, _>>()?;
    if (1..replicas.len()).any(|at| replicas[..at].contains(&replicas[at])) {
        return Err(format!("`{text}` lists a broker twice"));
    }
    Ok(PartitionAssignment { index: index.trim().parse().map_err(|_| wrong())?, replicas })
}

const ONGOING: &[Column<Ongoing>] = &[
    Column::new("topic", "string: topic name", |r| json!(r.topic)),
    Column::new("partition", "integer: partition index", |r| json!(r.partition)),
    Column::wide("replicas", "list of integers: current replicas, old and new", |r| json!(r.replicas)),
    Column::new("target", "list of integers: replicas after the reassignment", |r| json!(r.target)),
    Column::new("adding", "list of integers: replicas being added", |r| json!(r.adding)),
    Column::new("removing", "list of integers: replicas being removed", |r| json!(r.removing)),
    Column::new("behind", "list of integers: target replicas that are not in sync yet", |r| json!(r.behind)),
];

pub(crate) fn schema(args: &Args) -> OutputSchema {
    if args.status { OutputSchema::rows(ONGOING) } else { OutputSchema::rows(COLUMNS) }
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    if args.status {
        return status(ui, &mut kafka, args);
    }
    let request = MoveRequest {
        names: &args.names,
        parts: &args.parts,
        brokers: &args.brokers,
        plan: args.plan.as_deref(),
        cancel: args.cancel,
        export: args.export.as_deref(),
        wait: args.wait,
        throttle: args.throttle,
        yes: args.yes,
        timeout: args.common.timeout.get(),
    };
    let Some(MoveOutcome { rows, failures, wait_failed }) = execute(ui, &mut kafka, &request)? else {
        ui.note("no partitions are being reassigned");
        return ui.rows(COLUMNS, &[]);
    };
    ui.rows(COLUMNS, &rows)?;
    if !args.yes {
        ui.note("dry run: nothing was changed; add -y (or --execute) to run the plan");
    } else if rows.iter().any(|row| row.result == MoveState::Moving) && !wait_failed {
        ui.note("follow the progress with `kq topic move --status`");
    }
    Failure::of_many(failures, rows.len())
}

fn status(ui: &mut Ui, kafka: &mut Kafka, args: &Args) -> Result<(), Failure> {
    let rows = ongoing(kafka, &args.names)?;
    ui.rows(ONGOING, &rows)?;
    if rows.is_empty() && ui.is_for_people() {
        ui.note("no partitions are being reassigned");
    }
    Ok(())
}
