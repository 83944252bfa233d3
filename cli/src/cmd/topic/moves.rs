//! `kq topic move`.

use crate::args::CommonArgs;
use crate::client::Kafka;
use crate::client::moves::{Reassignments, ReplicationFactorPolicy, Results};
use crate::client::offsets::TopicPartition;
use crate::client::placement::{Assignments, Load, spread};
use crate::client::reassignment;
use crate::client::reassignment::{COLUMNS, Row};
use crate::client::reassignment_file;
use crate::client::throttle::Throttle;
use crate::cmd::Ctx;
use crate::output::failure::Failure;
use crate::output::{Column, Ui};
use serde_json::json;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Instant;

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
pub struct Args {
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
    /// After an interruption, run the same command again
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

/// A partition and its replicas.
#[derive(Clone, Debug)]
struct PartitionAssignment {
    index: i32,
    replicas: Vec<i32>,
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

struct Ongoing {
    topic: String,
    partition: i32,
    replicas: Vec<i32>,
    target: Vec<i32>,
    adding: Vec<i32>,
    removing: Vec<i32>,
    behind: Vec<i32>,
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

pub fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    if ui.wants_schema() {
        return if args.status { ui.rows(ONGOING, &[]) } else { ui.rows(COLUMNS, &[]) };
    }
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    if args.status {
        return status(ui, &mut kafka, args);
    }
    let moves = kafka.moves()?;
    let (before, wanted) = if args.cancel { cancel_targets(args, &moves) } else { targets(&mut kafka, args, &moves)? };
    if wanted.is_empty() {
        if args.cancel && args.yes {
            // A cancelled or interrupted command may have left a throttle.
            remove_leftover_throttle(ui, &mut kafka, args.names.iter().cloned());
        }
        ui.note("no partitions are being reassigned");
        return ui.rows(COLUMNS, &[]);
    }
    // A partition being reassigned has both old and new replicas. Only the old ones count as its origin.
    let mut origins = before.clone();
    origins.extend(moves.iter().filter(|(place, _)| before.contains_key(*place)).map(|(p, m)| (p.clone(), m.origin())));
    if let Some(path) = &args.export {
        reassignment_file::write(path, &origins)?;
    }
    let moves_already =
        |place: &TopicPartition, target: &Vec<i32>| moves.get(place).is_some_and(|moving| moving.target() == *target);
    let same =
        |place: &TopicPartition, target: &Vec<i32>| before.get(place) == Some(target) && !moves.contains_key(place);
    let changed: Assignments = wanted
        .iter()
        .filter(|(place, target)| args.cancel || !(same(place, target) || moves_already(place, target)))
        .map(|(place, target)| (place.clone(), target.clone()))
        .collect();
    let mut results: Results = BTreeMap::new();
    // Set the throttle before any data is copied. Reassignments already in progress get the new rate.
    let mut moving = wanted.clone();
    moving.retain(|place, target| !same(place, target));
    let rate = args.throttle.filter(|_| args.yes && !moving.is_empty());
    let throttle = rate.map(|rate| Throttle::set(&mut kafka, rate, &origins, &moving)).transpose()?;
    if args.yes && args.throttle.is_some() && throttle.is_none() {
        // An interrupted command may have left its throttle after all reassignments completed.
        remove_leftover_throttle(ui, &mut kafka, wanted.keys().map(|place| place.0.clone()));
    }
    if args.yes && !changed.is_empty() {
        let orders = changed.iter().map(|(place, to)| (place.clone(), (!args.cancel).then(|| to.clone())));
        let replans = changed.keys().any(|place| moves.contains_key(place));
        let factor = if args.brokers.is_empty() || replans {
            ReplicationFactorPolicy::MayChange
        } else {
            ReplicationFactorPolicy::Fixed
        };
        results = match kafka.reassign(&orders.collect(), factor) {
            Ok(results) => results,
            Err(failure) => {
                // No reassignment started, so remove the throttle.
                let _ = throttle.map(|throttle| throttle.remove(&mut kafka));
                return Err(failure);
            }
        };
    }
    if args.cancel && args.yes {
        remove_leftover_throttle(ui, &mut kafka, wanted.keys().map(|place| place.0.clone()));
    }
    let refused = |place: &TopicPartition| matches!(results.get(place), Some(Err(_)));
    let mut awaited = wanted.clone();
    awaited.retain(|place, target| !same(place, target) && !refused(place));
    let mut late = None;
    let mut arrived = BTreeMap::new();
    if args.yes && args.wait && !awaited.is_empty() {
        let deadline = args.common.timeout.get().map(|timeout| Instant::now() + timeout);
        match reassignment::wait(ui, &mut kafka, &awaited, deadline) {
            Ok(words) => arrived = words,
            Err(failure) => late = Some(failure),
        }
    }
    match (throttle, &mut late) {
        (Some(throttle), None) => throttle.remove(&mut kafka)?,
        (Some(_), Some(failure)) => {
            failure.hint = Some(
                "the reassignments continue and stay throttled: see the throttle with `kq config get`, and remove \
                 it with `kq config unset`"
                    .into(),
            );
        }
        (None, _) => {}
    }
    let word = |place: &TopicPartition, target: &Vec<i32>| match results.get(place) {
        Some(Err(failure)) => failure.code.clone(),
        _ if args.cancel && args.yes => "called-off".to_string(),
        _ if same(place, target) => "same".to_string(),
        _ if arrived.contains_key(place) => arrived[place].to_string(),
        Some(Ok(())) => "moving".to_string(),
        None if moves_already(place, target) => "moving".to_string(),
        None => "planned".to_string(),
    };
    let rows: Vec<Row> = wanted
        .iter()
        .map(|(place, target)| Row {
            partition: place.clone(),
            before: before.get(place).cloned().unwrap_or_default(),
            after: target.clone(),
            result: word(place, target),
        })
        .collect();
    ui.rows(COLUMNS, &rows)?;
    if !args.yes {
        ui.note("dry run: nothing was changed; add -y (or --execute) to run the plan");
    } else if rows.iter().any(|row| row.result == "moving") && late.is_none() {
        ui.note("follow the progress with `kq topic move --status`");
    }
    // Another client cancelled the reassignment or deleted the topic. `--wait` must not report success.
    let off = arrived.iter().filter(|(_, word)| !args.cancel && **word == "called-off");
    let off = off.map(|(p, _)| Failure::new("CALLED_OFF", format!("topic {}, partition {} did not move", p.0, p.1)));
    let failures: Vec<Failure> = results.into_values().filter_map(Result::err).chain(late).chain(off).collect();
    Failure::of_many(failures, rows.len())
}

/// Removes any throttle left by an earlier command. A failure is only a warning.
fn remove_leftover_throttle(ui: &Ui, kafka: &mut Kafka, topics: impl Iterator<Item = String>) {
    if let Err(failure) = Throttle::leftover(kafka, topics).and_then(|left| left.remove(kafka)) {
        ui.warn(format!("a throttle may still be set: {}", failure.message));
    }
}

/// Returns the current and the original replicas of the selected reassignments.
fn cancel_targets(args: &Args, moves: &Reassignments) -> (Assignments, Assignments) {
    let mine = || moves.iter().filter(|((topic, _), _)| args.names.is_empty() || args.names.contains(topic));
    let before = mine().map(|(place, moving)| (place.clone(), moving.replicas.clone())).collect();
    (before, mine().map(|(place, moving)| (place.clone(), moving.origin())).collect())
}

/// Returns the current and the target replicas. A partition that is already being reassigned is planned from its
/// target.
fn targets(kafka: &mut Kafka, args: &Args, moves: &Reassignments) -> Result<(Assignments, Assignments), Failure> {
    let planned = args.plan.as_deref().map(reassignment_file::read).transpose()?;
    let mut names: Vec<String> = match &planned {
        Some(plan) => plan.keys().map(|place| place.0.clone()).collect(),
        None => args.names.clone(),
    };
    names.sort();
    names.dedup();
    kafka.refresh(&names)?;
    for name in &names {
        kafka.topic(name)?;
    }
    let mut now = reassignment::assignments(kafka, &names);
    let wanted = if let Some(plan) = planned {
        plan
    } else if args.brokers.is_empty() {
        let [name] = &names[..] else {
            return Err(Failure::usage("-p requires exactly one topic"));
        };
        args.parts.iter().map(|part| ((name.clone(), part.index), part.replicas.clone())).collect()
    } else {
        let mut goes = now.clone();
        goes.extend(moves.iter().filter(|(place, _)| now.contains_key(*place)).map(|(p, m)| (p.clone(), m.target())));
        spread_all(kafka, args, &names, &goes)?
    };
    if let Some((place, _)) = wanted.iter().find(|(place, _)| !now.contains_key(*place)) {
        return Err(Failure::usage(format!("topic {} has no partition {}", place.0, place.1)));
    }
    let known: Vec<i32> = kafka.cluster.brokers.keys().copied().collect();
    if let Some(id) =
        wanted.values().flatten().find(|id| !known.contains(id) && !now.values().flatten().any(|n| n == *id))
    {
        return Err(broker_unavailable(*id));
    }
    now.retain(|place, _| wanted.contains_key(place));
    Ok((now, wanted))
}

fn broker_unavailable(id: i32) -> Failure {
    Failure::usage(format!("broker {id} does not exist or is down")).hint("see `kq broker list`")
}

fn spread_all(kafka: &Kafka, args: &Args, names: &[String], goes: &Assignments) -> Result<Assignments, Failure> {
    let sites = reassignment::live_brokers(kafka);
    let chosen: Vec<_> = sites.iter().filter(|site| args.brokers.contains(&site.id)).cloned().collect();
    if let Some(id) = args.brokers.iter().find(|id| !chosen.iter().any(|site| site.id == **id)) {
        return Err(broker_unavailable(*id));
    }
    let (mut wanted, mut load) = (Assignments::new(), Load::default());
    for name in names {
        let mine = goes.iter().filter(|(place, _)| place.0 == *name).map(|(place, to)| (place.clone(), to.clone()));
        let spread = spread(&mine.collect(), &chosen, &mut load).map_err(|most| {
            let (has, many) = (chosen.len(), if chosen.len() == 1 { "broker" } else { "brokers" });
            Failure::usage(format!(
                "topic {name} has a partition with {most} replicas, which do not fit on {has} {many}"
            ))
        })?;
        wanted.extend(spread);
    }
    Ok(wanted)
}

fn status(ui: &mut Ui, kafka: &mut Kafka, args: &Args) -> Result<(), Failure> {
    let mut moves = kafka.moves()?;
    moves.retain(|(topic, _), _| args.names.is_empty() || args.names.contains(topic));
    let mut names: Vec<&String> = moves.keys().map(|place| &place.0).collect();
    names.dedup();
    kafka.refresh(&names)?;
    let isr = |topic: &str, index: i32| {
        let partitions = kafka.cluster.topics.get(topic).map(|topic| &topic.partitions)?;
        Some(&partitions.iter().find(|partition| partition.index == index)?.isr)
    };
    let row = |((topic, partition), moving): (&(String, i32), &crate::client::moves::Reassignment)| Ongoing {
        topic: topic.clone(),
        partition: *partition,
        replicas: moving.replicas.clone(),
        target: moving.target(),
        behind: match isr(topic, *partition) {
            Some(isr) => moving.target().into_iter().filter(|id| !isr.contains(id)).collect(),
            None => moving.target(),
        },
        adding: moving.adding.clone(),
        removing: moving.removing.clone(),
    };
    let rows: Vec<Ongoing> = moves.iter().map(row).collect();
    ui.rows(ONGOING, &rows)?;
    if rows.is_empty() && ui.is_for_people() {
        ui.note("no partitions are being reassigned");
    }
    Ok(())
}
