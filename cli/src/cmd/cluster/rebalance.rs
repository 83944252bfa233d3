//! `kq cluster rebalance`.

use super::fleet::connect_to_topology;
use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::cmd::reassigning::follow;
use crate::output::{Column, Format, OutputSchema, Ui, section};
use kq_cli_base::failure::Failure;
use kq_cli_base::units::format_size;
use kq_client::connection::TopicPartition;
use kq_client::procedures::handover::warn_of_pending;
use kq_client::procedures::rebalance::{self, BrokerChange, Goal, RebalancePlan, THROTTLE_DEFAULT};
use kq_client::procedures::{reassignment_file, throttle};
use serde_json::json;
use std::path::PathBuf;

/// The hint after Ctrl-C or a timeout.
const UNFINISHED_HINT: &str = "unfinished reassignments stay throttled (see `kq topic move --status`); \
     run `kq cluster rebalance` again to move the rest, remove the throttle and elect the leaders";

/// Even out replicas, leaders and bytes over all brokers
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Moves as few replicas as possible, keeps each partition in as many racks as possible, and elects the \
         preferred leaders. -o wide lists the partitions. --timeout also limits the wait for the moves, which is \
         otherwise unlimited. After an interruption, run the command again.\n\nExamples:\n  kq cluster rebalance \
         --dry-run\n  kq cluster rebalance --export before.json -y\n  kq cluster rebalance --topology prod.toml \
         --throttle 200000000"
)]
pub(crate) struct Args {
    /// Limit copying to this many bytes per second into and out of each broker; 0 for no limit. It must exceed the rate
    /// at which the moving partitions are written
    #[arg(long, value_name = "BYTES", default_value_t = THROTTLE_DEFAULT)]
    throttle: u64,
    /// Save the current assignment of all partitions to this file, for `kq topic move --plan`
    #[arg(long, value_name = "FILE")]
    export: Option<PathBuf>,
    /// Do not ask for confirmation
    #[arg(short = 'y', long)]
    yes: bool,
    /// Show the plan without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Connect to the brokers in this topology file, and expect all of them to be up
    #[arg(long, value_name = "FILE", conflicts_with = "bootstrap_server", help_heading = "Connection")]
    topology: Option<PathBuf>,
    #[command(flatten)]
    pub common: CommonArgs,
}

const BROKERS: &[Column<BrokerChange>] = &[
    Column::new("broker", "integer: broker id", |b| json!(b.id)),
    Column::new("rack", "string or null: broker.rack", |b| json!(b.rack)),
    Column::new("replicas", "integer: replicas now, counting reassignments in progress as complete", |b| {
        json!(b.before.replicas)
    }),
    Column::new("replicas_after", "integer: replicas after the rebalance", |b| json!(b.after.replicas)),
    Column::new("leaders", "integer: partitions led now", |b| json!(b.before.leaders)),
    Column::new("leaders_after", "integer: partitions led after the rebalance", |b| json!(b.after.leaders)),
    Column::new("bytes", "integer: total log size now", |b| json!(b.before.bytes)),
    Column::new("bytes_after", "integer: total log size after the rebalance", |b| json!(b.after.bytes)),
];

struct Move {
    partition: TopicPartition,
    replicas: Vec<i32>,
    target: Vec<i32>,
    bytes: u64,
}

const MOVES: &[Column<Move>] = &[
    Column::new("topic", "string: topic name", |m| json!(m.partition.0)),
    Column::new("partition", "integer: partition index", |m| json!(m.partition.1)),
    Column::new("replicas", "list of integers: current replicas, preferred leader first", |m| json!(m.replicas)),
    Column::new("target", "list of integers: replicas after the rebalance", |m| json!(m.target)),
    Column::new("bytes", "integer: size of one replica", |m| json!(m.bytes)),
];

struct Summary {
    result: &'static str,
    replica_moves: usize,
    bytes: u64,
    leader_changes: usize,
}

const SUMMARY: &[Column<Summary>] = &[
    Column::new("result", "string: balanced (nothing to do), planned, rebalanced or unfinished", |s| json!(s.result)),
    Column::new("replica_moves", "integer: replicas to copy to another broker", |s| json!(s.replica_moves)),
    Column::new("bytes", "integer: total size of these replicas", |s| json!(s.bytes)),
    Column::new("leader_changes", "integer: partitions that get another leader", |s| json!(s.leader_changes)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::sections(&[
        section("summary", SUMMARY, &[]),
        section("brokers", BROKERS, &[]),
        section("moves", MOVES, &[]),
    ])
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let (mut kafka, expected) = connect_to_topology(ui, ctx, &args.common, args.topology.as_deref())?;
    let goal = Goal { drain: Vec::new(), throttle: Some(args.throttle).filter(|rate| *rate > 0) };
    let plan = rebalance::plan(&mut kafka, &goal)?;
    if let Some(id) = expected.into_iter().find(|id| !kafka.cluster.brokers.contains_key(id)) {
        return Err(rebalance::broker_down(id));
    }
    if let Some(path) = &args.export {
        reassignment_file::write(path, &plan.current)?;
    }
    show_plan(ui, &plan)?;
    if plan.is_empty() {
        ui.note("the cluster is balanced: nothing to do");
        return show_result(ui, &plan, "balanced");
    }
    describe(ui, &plan, &goal);
    for warning in &plan.warnings {
        ui.warn(warning);
    }
    if args.dry_run {
        ui.note("dry run: nothing was changed");
        return show_result(ui, &plan, "planned");
    }
    if !args.yes {
        ui.confirm("rebalance the cluster?")?;
    }
    let result = follow(ui, &plan, args.common.timeout.get(), "the rebalance", UNFINISHED_HINT, |report| {
        rebalance::execute(&mut kafka, &plan, &goal, report)
    });
    match &result {
        Ok(pending) if pending.is_empty() => ui.note("the cluster is balanced"),
        Ok(pending) => warn_of_pending(&*ui, pending),
        Err(_) => {}
    }
    let shown = show_result(ui, &plan, if result.is_ok() { "rebalanced" } else { "unfinished" });
    result.and(shown)
}

/// Prints the tables that a user needs for the confirmation.
fn show_plan(ui: &mut Ui, plan: &RebalancePlan) -> Result<(), Failure> {
    match ui.format() {
        Format::Table => ui.rows(BROKERS, &plan.brokers)?,
        Format::Wide => {
            ui.sections(&[section("moves", MOVES, &moves(plan)), section("brokers", BROKERS, &plan.brokers)])?;
        }
        _ => {}
    }
    ui.flush()
}

/// Prints the plan and its result in the formats for scripts.
fn show_result(ui: &mut Ui, plan: &RebalancePlan, result: &'static str) -> Result<(), Failure> {
    if ui.is_for_people() {
        return Ok(());
    }
    let summary = Summary {
        result,
        replica_moves: plan.replica_moves(),
        bytes: plan.bytes(),
        leader_changes: plan.leader_changes,
    };
    ui.sections(&[
        section("summary", SUMMARY, &[summary]),
        section("brokers", BROKERS, &plan.brokers),
        section("moves", MOVES, &moves(plan)),
    ])
}

fn moves(plan: &RebalancePlan) -> Vec<Move> {
    let rows = plan.partitions.iter().map(|(partition, change)| Move {
        partition: partition.clone(),
        replicas: change.origin.clone(),
        target: change.target.clone(),
        bytes: change.size_bytes,
    });
    rows.collect()
}

/// Says how much the plan copies, and how fast.
fn describe(ui: &Ui, plan: &RebalancePlan, goal: &Goal) {
    let replicas = plan.replica_moves();
    let size = format_size(plan.bytes());
    ui.note(format!("replicas to move: {replicas} ({size}); leaders to change: {}", plan.leader_changes));
    if plan.leftover_throttle {
        ui.note("the throttle of an earlier command is still set; it is removed when the rebalance finishes");
    }
    if let Some(rate) = goal.throttle.filter(|_| replicas > 0) {
        ui.note(format!("copying is limited to {}/s for each broker; --throttle changes that", format_size(rate)));
        for id in &plan.user_throttled {
            ui.warn(throttle::kept_rate_warning(*id));
        }
    }
}
