//! `kq broker decommission`.

use crate::args::{CommonArgs, UncheckedArgs};
use crate::cmd::Ctx;
use crate::output::reassignment::COLUMNS;
use crate::output::{OutputSchema, Ui};
use kq_base::collections::CollectMap;
use kq_cli_base::failure::Failure;
use kq_client::admin::moves::{Results, unregister_broker};
use kq_client::admin::quorum;
use kq_client::connection::{Kafka, TopicPartition};
use kq_client::procedures::decommission::{
    DecommissionState, await_leaders, cancel_moves, check_hidden_replicas, fetch_state, leaving, move_replicas,
    plan_remaining,
};
use kq_client::procedures::handover::{await_cancellations, warn_of_pending};
use kq_client::procedures::placement::Assignments;
use kq_client::procedures::reassignment::{MoveState, Row, format_partitions};
use kq_client::procedures::throttle;

/// Move all replicas off a broker and unregister it. Shows the plan; -y runs it
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Replicas move to the least loaded brokers that have room, preferring other racks. When the broker is \
         empty, stop it and run the command again: a broker is only unregistered while it is down. After an \
         interruption, run the command again to continue.\n\nExamples:\n  kq broker decommission 3\n  kq broker \
         decommission 3 -y\n  kq broker decommission 3 --status\n  kq broker decommission 3 --cancel -y"
)]
pub(crate) struct Args {
    /// Broker id
    #[arg(value_name = "ID")]
    id: i32,
    /// Show the progress of the decommission
    #[arg(long, conflicts_with_all = ["cancel", "yes", "dry_run"])]
    status: bool,
    /// Cancel reassignments in progress; completed ones are kept
    #[arg(long)]
    cancel: bool,
    /// Run the plan
    #[arg(short = 'y', long)]
    yes: bool,
    /// Show the plan without changing anything (the default without -y)
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    #[command(flatten)]
    unchecked: UncheckedArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let state = match args.cancel || args.status {
        true => fetch_state(&mut kafka, args.id)?,
        false => await_leaders(&mut kafka, args.id)?,
    };
    if args.cancel {
        return cancel(ui, &mut kafka, args, &state);
    }
    let leaves = leaving(&state, args.id);
    let safety = check_hidden_replicas(&mut kafka, args.id);
    if args.status {
        safety.advise(ui);
        return show(ui, &state, &leaves, &Results::new(), MoveState::Moving);
    }
    safety.enforce(ui, args.unchecked.as_override())?;
    if !state.leaderless.is_empty() {
        let what = format!(
            "broker {} has replicas of partitions without a leader: {}",
            args.id,
            format_partitions(&state.leaderless)
        );
        return Err(Failure::new("LEADER_NOT_AVAILABLE", what).hint(
            "start the brokers with the other replicas, or delete these topics; a reassignment needs a leader \
                 to copy from",
        ));
    }
    if !args.yes {
        let plan = plan_remaining(ui, &mut kafka, &state, args.id)?;
        let mut all = leaves;
        all.extend(plan);
        show(ui, &state, &all, &Results::new(), MoveState::Planned)?;
        let last = if state.up { "then you can stop the broker" } else { "the broker is then unregistered" };
        ui.note(format!("dry run: nothing was changed; add -y to run the plan, and {last}"));
        return Ok(());
    }
    execute(ui, &mut kafka, args, state)
}

fn show(
    ui: &mut Ui,
    state: &DecommissionState,
    to: &Assignments,
    results: &Results,
    result: MoveState,
) -> Result<(), Failure> {
    ui.rows(COLUMNS, &rows_of(state, to, results, result))
}

fn rows_of(state: &DecommissionState, to: &Assignments, results: &Results, result: MoveState) -> Vec<Row> {
    let row = |(partition, after): (&TopicPartition, &Vec<i32>)| Row {
        partition: partition.clone(),
        before: state.hosted.get(partition).cloned().unwrap_or_default(),
        after: after.clone(),
        result: match results.get(partition) {
            Some(Err(failure)) => MoveState::Other(failure.code.clone()),
            Some(Ok(())) => result.clone(),
            None if state.moves.contains_key(partition) && result == MoveState::Planned => MoveState::Moving,
            None => result.clone(),
        },
    };
    to.iter().map(row).collect()
}

fn cancel(ui: &mut Ui, kafka: &mut Kafka, args: &Args, state: &DecommissionState) -> Result<(), Failure> {
    let leaves = leaving(state, args.id);
    let origins: Assignments = leaves
        .keys()
        .map(|topic_partition| (topic_partition.clone(), state.moves[topic_partition].origin()))
        .collect_map();
    if !args.yes {
        show(ui, state, &origins, &Results::new(), MoveState::Planned)?;
        ui.note("dry run: nothing was changed; add -y to apply");
        return Ok(());
    }
    let results = cancel_moves(kafka, &origins)?;
    let pending = await_cancellations(kafka, &results)?;
    let mut topics: Vec<String> = origins.keys().map(|partition| partition.0.clone()).collect();
    topics.dedup();
    if !topics.is_empty() {
        // A move or a rebalance may have started these reassignments with a throttle.
        throttle::remove_leftover(ui, kafka, &topics);
    }
    let mut rows = rows_of(state, &origins, &results, MoveState::CalledOff);
    for row in rows.iter_mut().filter(|row| pending.contains(&row.partition)) {
        row.result = MoveState::Moving;
    }
    ui.rows(COLUMNS, &rows)?;
    warn_of_pending(&*ui, &pending);
    let total = origins.len();
    Failure::of_many(results.into_values().filter_map(Result::err).collect(), total)
}

/// Moves all replicas off the broker, including any created meanwhile, then unregisters the broker if it is down.
fn execute(ui: &mut Ui, kafka: &mut Kafka, args: &Args, mut state: DecommissionState) -> Result<(), Failure> {
    let (rows, failures) = move_replicas(ui, kafka, args.id, args.common.timeout.get(), &mut state)?;
    ui.rows(COLUMNS, &rows)?;
    let total = rows.len();
    if !failures.is_empty() {
        return Failure::of_many(failures, total);
    }
    let id = args.id;
    // A topic may have been created during the moves.
    if total > 0 {
        check_hidden_replicas(kafka, id).enforce(ui, args.unchecked.as_override())?;
    }
    if state.up {
        ui.note(format!("broker {id} has no replicas left: stop it, and run `kq broker decommission {id} -y` again"));
        return Ok(());
    }
    unregister_broker(kafka, id)?;
    ui.note(format!("broker {id} was unregistered from the cluster"));
    if quorum::is_voter(kafka, id) {
        ui.warn(format!(
            "node {id} is down but still a voter in the metadata quorum, so it counts toward the quorum size; \
             remove it with `kq quorum remove {id}`"
        ));
    }
    Ok(())
}
