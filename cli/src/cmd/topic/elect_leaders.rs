//! `kq topic elect-leaders`.

use super::offsets::select_partitions;
use crate::args::{ChangeArgs, CommonArgs};
use crate::client::Kafka;
use crate::client::moves::Results;
use crate::client::offsets::TopicPartition;
use crate::cmd::Ctx;
use crate::output::failure::Failure;
use crate::output::{Column, Ui};
use clap::ValueEnum;
use kq::client::Partition;
use kq::error::ErrorCode;
use serde_json::json;
use std::time::{Duration, Instant};

/// Time allowed for a new leader to appear in broker metadata.
const METADATA_TIMEOUT: Duration = Duration::from_secs(2);

/// Election type.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, ValueEnum)]
enum Kind {
    /// Elect the first replica, if it is in sync
    #[default]
    Preferred,
    /// For partitions without a leader, elect any live replica. Records may be lost
    Unclean,
}

/// Run a preferred leader election, or an unclean election for partitions without a leader
#[derive(clap::Args, Debug)]
#[command(after_help = "An unclean election can lose acknowledged records, so it asks for confirmation; without a \
         terminal, -y is required.\n\nExamples:\n  kq topic elect-leaders\n  kq topic elect-leaders orders -p \
         0,3\n  kq topic elect-leaders orders --type unclean -y")]
pub struct Args {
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
    Column::new("result", "string: elected, unneeded, planned (--dry-run), or the Kafka error name", |r| {
        json!(r.result)
    }),
];

pub fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    if ui.wants_schema() {
        return ui.rows(COLUMNS, &[]);
    }
    if !args.partitions.is_empty() && args.names.len() != 1 {
        return Err(Failure::usage("-p requires exactly one topic"));
    }
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let scope = scope(&mut kafka, args)?;
    let needed = |partition: &Partition| match args.kind {
        Kind::Preferred => partition.leader != partition.replicas.first().copied(),
        Kind::Unclean => partition.leader.is_none(),
    };
    let wanted: Vec<TopicPartition> =
        scope.iter().filter(|(_, partition)| needed(partition)).map(|(place, _)| place.clone()).collect();
    let mut results = Results::new();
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
        let kind = if args.kind == Kind::Unclean { 1 } else { 0 };
        results = kafka.elect(kind, &wanted)?;
        await_new_leaders(&mut kafka, &results)?;
    }
    for (place, partition) in scope.iter().filter(|(_, partition)| args.change.dry_run && needed(partition)) {
        // ElectLeaders has no validate-only mode, so a dry run repeats the controller's check here.
        let is_up = |id: &i32| kafka.cluster.brokers.contains_key(id) && !partition.offline.contains(id);
        let code = match args.kind {
            Kind::Preferred
                if !partition.replicas.first().is_some_and(|id| is_up(id) && partition.isr.contains(id)) =>
            {
                ErrorCode::PreferredLeaderNotAvailable
            }
            Kind::Unclean if !partition.replicas.iter().any(is_up) => ErrorCode::EligibleLeadersNotAvailable,
            _ => continue,
        };
        results.insert(
            place.clone(),
            Err(Failure::from_error_code(code, format!("topic {}, partition {}", place.0, place.1), None)),
        );
    }
    let mut failures = Vec::new();
    let mut rows = Vec::new();
    for (place, before) in &scope {
        // If no topic is named, show only the partitions that need an election.
        if args.names.is_empty() && !wanted.contains(place) {
            continue;
        }
        let result = match results.remove(place) {
            Some(Ok(())) => "elected".to_string(),
            Some(Err(failure)) if failure.code == ErrorCode::ElectionNotNeeded.name() => "unneeded".into(),
            Some(Err(failure)) => {
                let code = failure.code.clone();
                failures.push(failure);
                code
            }
            None if wanted.contains(place) => "planned".into(),
            None => "unneeded".into(),
        };
        let now = leader_of(&kafka, place);
        let preferred = before.replicas.first().copied();
        rows.push(Row { partition: place.clone(), before: before.leader, after: now, preferred, result });
    }
    ui.rows(COLUMNS, &rows)?;
    if wanted.is_empty() && ui.is_for_people() {
        ui.note(match args.kind {
            Kind::Preferred => "every partition is led by its preferred replica",
            Kind::Unclean => "every partition has a leader",
        });
    }
    Failure::of_many(failures, rows.len())
}

/// Returns the selected partitions.
fn scope(kafka: &mut Kafka, args: &Args) -> Result<Vec<(TopicPartition, Partition)>, Failure> {
    if args.names.is_empty() {
        kafka.refresh_all()?;
    } else {
        kafka.refresh(&args.names)?;
    }
    let names: Vec<String> = match &args.names[..] {
        [] => kafka.cluster.topics.keys().cloned().collect(),
        names => names.to_vec(),
    };
    let mut scope = Vec::new();
    for name in &names {
        let partitions = kafka.topic(name)?.partitions.clone();
        let places = select_partitions(kafka, name, &args.partitions)?;
        let of = |place: &TopicPartition| partitions.iter().find(|partition| partition.index == place.1).cloned();
        scope.extend(places.into_iter().filter_map(|place| Some((place.clone(), of(&place)?))));
    }
    Ok(scope)
}

fn leader_of(kafka: &Kafka, place: &TopicPartition) -> Option<i32> {
    let topic = kafka.cluster.topics.get(&place.0)?;
    topic.partitions.iter().find(|partition| partition.index == place.1)?.leader
}

/// Waits briefly for the new leaders to appear in the metadata.
fn await_new_leaders(kafka: &mut Kafka, results: &Results) -> Result<(), Failure> {
    let mut names: Vec<&String> = results.keys().map(|place| &place.0).collect();
    names.dedup();
    let before: Vec<(TopicPartition, Option<i32>)> = results
        .iter()
        .filter(|(_, result)| result.is_ok())
        .map(|(place, _)| (place.clone(), leader_of(kafka, place)))
        .collect();
    let until = Instant::now() + METADATA_TIMEOUT;
    loop {
        kafka.refresh(&names)?;
        let all_changed = before.iter().all(|(place, leader)| leader_of(kafka, place) != *leader);
        if all_changed || Instant::now() >= until {
            return Ok(());
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}
