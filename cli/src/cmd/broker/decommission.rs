//! `kq broker decommission`.

use crate::args::CommonArgs;
use crate::client::moves::{Reassignments, ReplicationFactorPolicy, Results};
use crate::client::offsets::TopicPartition;
use crate::client::placement::{Assignments, drain};
use crate::client::reassignment;
use crate::client::reassignment::{COLUMNS, Row, format_partitions};
use crate::client::{Kafka, brokers, quorum, unknown_broker};
use crate::cmd::Ctx;
use crate::output::Ui;
use crate::output::failure::Failure;
use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// How long to wait for leaderless partitions to get a leader.
const LEADER_WAIT: Duration = Duration::from_secs(5);
/// Poll interval during that wait.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Move all replicas off a broker and unregister it. Shows the plan; -y runs it
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Replicas move to the brokers with the fewest replicas, preferring other racks. When the broker is \
         empty, stop it and run the command again: a broker is only unregistered while it is down. After an \
         interruption, run the command again to continue.\n\nExamples:\n  kq broker decommission 3\n  kq broker \
         decommission 3 -y\n  kq broker decommission 3 --status\n  kq broker decommission 3 --cancel -y"
)]
pub struct Args {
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
    pub common: CommonArgs,
}

/// Current state of the broker's decommission.
struct DecommissionState {
    up: bool,
    /// Target replicas of every partition in the cluster.
    targets: Assignments,
    /// Current replicas of every partition hosted on this broker.
    hosted: Assignments,
    /// Hosted partitions without a leader. A new replica would have no source to copy from.
    leaderless: Vec<TopicPartition>,
    moves: Reassignments,
}

pub fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    if ui.wants_schema() {
        return ui.rows(COLUMNS, &[]);
    }
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let mut standing = fetch_state(&mut kafka, args.id)?;
    let leader_deadline = Instant::now() + LEADER_WAIT;
    while !standing.leaderless.is_empty() && !args.cancel && !args.status && Instant::now() < leader_deadline {
        sleep(POLL_INTERVAL);
        standing = fetch_state(&mut kafka, args.id)?;
    }
    if args.cancel {
        return cancel(ui, &mut kafka, args, &standing);
    }
    let leaves = leaving(&standing, args.id);
    if args.status {
        return show(ui, &standing, &leaves, &Results::new(), "moving");
    }
    if !standing.leaderless.is_empty() {
        let what = format!(
            "broker {} has replicas of partitions without a leader: {}",
            args.id,
            format_partitions(&standing.leaderless)
        );
        return Err(Failure::new("LEADER_NOT_AVAILABLE", what).hint(
            "start the brokers with the other replicas, or delete these topics; a reassignment needs a leader \
                 to copy from",
        ));
    }
    if !args.yes {
        let plan = plan_remaining(&kafka, &standing, args.id)?;
        let mut all = leaves;
        all.extend(plan);
        show(ui, &standing, &all, &Results::new(), "planned")?;
        let last = if standing.up { "then you can stop the broker" } else { "the broker is then unregistered" };
        ui.note(format!("dry run: nothing was changed; add -y to run the plan, and {last}"));
        return Ok(());
    }
    execute(ui, &mut kafka, args, standing)
}

/// Plans new replicas for the partitions that are not yet being moved off the broker.
fn plan_remaining(kafka: &Kafka, standing: &DecommissionState, id: i32) -> Result<Assignments, Failure> {
    drain(&standing.targets, id, &reassignment::live_brokers(kafka)).map_err(|stuck| {
        Failure::new(
            "INVALID_REPLICATION_FACTOR",
            format!("no other broker is available for {}", format_partitions(&stuck)),
        )
        .hint(
            "start another broker first, or reduce the replication factor of these partitions: kq topic move \
                 NAME -p 0:1,2",
        )
    })
}

fn fetch_state(kafka: &mut Kafka, id: i32) -> Result<DecommissionState, Failure> {
    // List reassignments first, so that one that completes between the two calls is not mistaken for extra replicas.
    let moves = kafka.moves()?;
    let brokers = brokers::rows(kafka)?;
    let names: Vec<String> = kafka.cluster.topics.keys().cloned().collect();
    let all = reassignment::assignments(kafka, &names);
    let mut here = all.clone();
    here.retain(|_, replicas| replicas.contains(&id));
    let known = brokers.iter().find(|row| row.broker.id == id);
    // If the cluster does not report fenced brokers, this broker may be registered even though it is not listed.
    if known.is_none() && here.is_empty() && brokers::reports_fenced_brokers(kafka)? {
        return Err(unknown_broker(id));
    }
    let up = known.is_some_and(|row| !row.fenced);
    let mut stranded = Vec::new();
    for topic in kafka.cluster.topics.values() {
        let alone = topic.partitions.iter().filter(|p| p.replicas.contains(&id) && p.leader.is_none());
        stranded.extend(alone.map(|p| (topic.name.clone(), p.index)));
    }
    let mut goes = all;
    goes.extend(moves.iter().map(|(place, moving)| (place.clone(), moving.target())));
    Ok(DecommissionState { up, targets: goes, hosted: here, leaderless: stranded, moves })
}

/// The partitions still on the broker that are being moved off it, with their target replicas.
fn leaving(standing: &DecommissionState, id: i32) -> Assignments {
    let leaves = standing.hosted.keys().filter_map(|place| {
        let target = standing.targets.get(place)?;
        (!target.contains(&id)).then(|| (place.clone(), target.clone()))
    });
    leaves.collect()
}

fn show(
    ui: &mut Ui,
    standing: &DecommissionState,
    to: &Assignments,
    results: &Results,
    word: &str,
) -> Result<(), Failure> {
    let row = |(place, after): (&TopicPartition, &Vec<i32>)| Row {
        partition: place.clone(),
        before: standing.hosted.get(place).cloned().unwrap_or_default(),
        after: after.clone(),
        result: match results.get(place) {
            Some(Err(failure)) => failure.code.clone(),
            Some(Ok(())) => word.into(),
            None if standing.moves.contains_key(place) && word == "planned" => "moving".into(),
            None => word.into(),
        },
    };
    let rows: Vec<Row> = to.iter().map(row).collect();
    ui.rows(COLUMNS, &rows)
}

fn cancel(ui: &mut Ui, kafka: &mut Kafka, args: &Args, standing: &DecommissionState) -> Result<(), Failure> {
    let leaves = leaving(standing, args.id);
    let origins: Assignments = leaves.keys().map(|place| (place.clone(), standing.moves[place].origin())).collect();
    if !args.yes {
        show(ui, standing, &origins, &Results::new(), "planned")?;
        ui.note("dry run: nothing was changed; add -y to apply");
        return Ok(());
    }
    let results = match origins.is_empty() {
        true => Results::new(),
        false => kafka.reassign(
            &origins.keys().map(|place| (place.clone(), None)).collect(),
            ReplicationFactorPolicy::MayChange,
        )?,
    };
    show(ui, standing, &origins, &results, "called-off")?;
    let total = origins.len();
    Failure::of_many(results.into_values().filter_map(Result::err).collect(), total)
}

/// Moves all replicas off the broker, including any created meanwhile, then unregisters the broker if it is down.
fn execute(ui: &mut Ui, kafka: &mut Kafka, args: &Args, mut standing: DecommissionState) -> Result<(), Failure> {
    let deadline = args.common.timeout.get().map(|timeout| Instant::now() + timeout);
    let mut rows: BTreeMap<TopicPartition, Row> = BTreeMap::new();
    let mut failures = Vec::new();
    while !standing.hosted.is_empty() && failures.is_empty() {
        let plan = plan_remaining(kafka, &standing, args.id)?;
        let results = match plan.is_empty() {
            true => Results::new(),
            false => {
                let orders = plan.iter().map(|(place, to)| (place.clone(), Some(to.clone())));
                // A reassignment in progress may change the replication factor, and the plan is based on its target.
                let replans = plan.keys().any(|place| standing.moves.contains_key(place));
                kafka.reassign(
                    &orders.collect(),
                    if replans { ReplicationFactorPolicy::MayChange } else { ReplicationFactorPolicy::Fixed },
                )?
            }
        };
        let mut wanted = leaving(&standing, args.id);
        wanted.extend(plan);
        for (place, after) in &wanted {
            let before = standing.hosted.get(place).cloned().unwrap_or_default();
            let result = match results.get(place) {
                Some(Err(failure)) => failure.code.clone(),
                _ => "moving".into(),
            };
            rows.insert(place.clone(), Row { partition: place.clone(), before, after: after.clone(), result });
        }
        failures.extend(results.into_values().filter_map(Result::err));
        wanted.retain(|place, _| rows.get(place).is_some_and(|row| row.result == "moving"));
        match reassignment::wait(ui, kafka, &wanted, deadline) {
            Ok(words) => {
                for (place, word) in words {
                    rows.entry(place).and_modify(|row| row.result = word.into());
                }
            }
            Err(failure) => failures.push(failure),
        }
        if failures.is_empty() {
            standing = fetch_state(kafka, args.id)?;
            // Do not resubmit a reassignment that another client cancelled.
            let is_off = |row: &&Row| row.result == "called-off" && standing.hosted.contains_key(&row.partition);
            let off = rows.values().filter(is_off).filter(|row| !standing.moves.contains_key(&row.partition));
            let text = |row: &Row| format!("topic {}, partition {} did not move", row.partition.0, row.partition.1);
            failures.extend(off.map(|row| Failure::new("CALLED_OFF", text(row))));
        }
    }
    let rows: Vec<Row> = rows.into_values().collect();
    ui.rows(COLUMNS, &rows)?;
    let total = rows.len();
    if !failures.is_empty() {
        return Failure::of_many(failures, total);
    }
    let id = args.id;
    if standing.up {
        ui.note(format!("broker {id} has no replicas left: stop it, and run `kq broker decommission {id} -y` again"));
        return Ok(());
    }
    kafka.unregister(id)?;
    ui.note(format!("broker {id} was unregistered from the cluster"));
    if quorum::is_voter(kafka, id) {
        ui.warn(format!(
            "node {id} is down but still a voter in the metadata quorum, so it counts toward the quorum size"
        ));
    }
    Ok(())
}
