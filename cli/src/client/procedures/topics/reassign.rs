//! Plans, starts, awaits and cancels the reassignments of selected topics.

use crate::admin::moves::{
    Reassignment, Reassignments, ReplicationFactorPolicy, Results, alter_reassignments, list_moves,
};
use crate::connection::{Kafka, TopicPartition};
use crate::procedures::handover::{Pending, await_cancellations, warn_of_pending};
use crate::procedures::placement::{Assignments, Storage};
use crate::procedures::reassignment::{self, MoveState, Row};
use crate::procedures::{reassignment_file, throttle};
use kq_base::collections::{CollectMap, CollectSet};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, Instant};

/// A partition and its replicas.
#[derive(Clone, Debug)]
pub struct PartitionAssignment {
    pub index: i32,
    pub replicas: Vec<i32>,
}

/// The reassignments to start or cancel.
pub struct MoveRequest<'a> {
    pub names: &'a [String],
    /// Explicit replicas, used if there is no plan file and `brokers` is empty.
    pub parts: &'a [PartitionAssignment],
    /// Brokers to spread the partitions over.
    pub brokers: &'a [i32],
    pub plan: Option<&'a Path>,
    pub cancel: bool,
    /// File that receives the current assignment.
    pub export: Option<&'a Path>,
    pub wait: bool,
    /// Replication limit in bytes per second for each broker.
    pub throttle: Option<u64>,
    /// Apply the plan. Otherwise it is only computed.
    pub yes: bool,
    /// Limit on the wait.
    pub timeout: Option<Duration>,
}

/// The result of a [`MoveRequest`].
pub struct MoveOutcome {
    pub rows: Vec<Row>,
    pub failures: Vec<Failure>,
    /// The wait ended with a failure, such as a timeout.
    pub wait_failed: bool,
}

/// A reassignment in progress.
pub struct Ongoing {
    pub topic: String,
    pub partition: i32,
    pub replicas: Vec<i32>,
    pub target: Vec<i32>,
    pub adding: Vec<i32>,
    pub removing: Vec<i32>,
    pub behind: Vec<i32>,
}

/// The throttle of the reassignments from `before` to `after`, in bytes per second for each broker.
#[derive(Clone, Copy)]
pub struct Throttle<'a> {
    pub rate: u64,
    pub before: &'a Assignments,
    pub after: &'a Assignments,
}

/// Returns `current` without the replicas that reassignments in progress are adding.
pub fn origins(current: &Assignments, moves: &Reassignments) -> Assignments {
    let origin = |(partition, replicas): (&TopicPartition, &Vec<i32>)| {
        (partition.clone(), moves.get(partition).map_or_else(|| replicas.clone(), |moving| moving.origin()))
    };
    current.iter().map(origin).collect_map()
}

/// Like [`alter_reassignments`], but sets the throttle before any data is copied, and removes it if the request fails.
/// Reassignments that are already in progress get the new rate.
pub fn start(
    reporter: &dyn Reporter,
    kafka: &mut Kafka,
    reassignments: &BTreeMap<TopicPartition, Option<Vec<i32>>>,
    factor: ReplicationFactorPolicy,
    limit: Option<Throttle<'_>>,
) -> Result<Results, Failure> {
    let reassign = |kafka: &mut Kafka| {
        if reassignments.is_empty() { Ok(Results::new()) } else { alter_reassignments(kafka, reassignments, factor) }
    };
    let Some(Throttle { rate, before, after }) = limit else { return reassign(kafka) };
    let mut topics: Vec<String> = after.keys().map(|partition| partition.0.clone()).collect();
    topics.dedup();
    let started = throttle::set_for_move(kafka, rate, before, after).and_then(|kept| {
        kept.into_iter().for_each(|id| reporter.warn(&throttle::kept_rate_warning(id)));
        reassign(kafka)
    });
    let results = started.inspect_err(|_| throttle::remove_leftover(reporter, kafka, &topics))?;
    // Until the reassignments had started, another command could remove their throttle as unused.
    if !reassignments.is_empty()
        && let Err(failure) = throttle::set_for_move(kafka, rate, before, after)
    {
        reporter.warn(&format!("cannot check that the throttle is set: {}", failure.message));
    }
    Ok(results)
}

/// Plans the request and applies it if `yes` is set. Returns `None` if it selects no partitions.
pub fn execute(
    reporter: &dyn Reporter,
    kafka: &mut Kafka,
    request: &MoveRequest<'_>,
) -> Result<Option<MoveOutcome>, Failure> {
    let moves = list_moves(kafka)?;
    let (before, wanted) =
        if request.cancel { cancel_targets(request, &moves) } else { targets(reporter, kafka, request, &moves)? };
    if wanted.is_empty() {
        if request.cancel && request.yes {
            // A cancelled or interrupted command may have left a throttle.
            throttle::remove_leftover(reporter, kafka, request.names);
        }
        return Ok(None);
    }
    let origins = origins(&before, &moves);
    if let Some(path) = request.export {
        reassignment_file::write(path, &origins)?;
    }
    let moves_already = |partition: &TopicPartition, target: &Vec<i32>| {
        moves.get(partition).is_some_and(|moving| moving.target() == *target)
    };
    let same = |partition: &TopicPartition, target: &Vec<i32>| {
        before.get(partition) == Some(target) && !moves.contains_key(partition)
    };
    let changed: Assignments = wanted
        .iter()
        .filter(|(partition, target)| request.cancel || !(same(partition, target) || moves_already(partition, target)))
        .map(|(partition, target)| (partition.clone(), target.clone()))
        .collect_map();
    let mut results: Results = BTreeMap::new();
    let mut moving = wanted.clone();
    moving.retain(|partition, target| !same(partition, target));
    let rate = request.throttle.filter(|_| request.yes && !moving.is_empty());
    let mut topics: Vec<String> = wanted.keys().map(|partition| partition.0.clone()).collect();
    topics.dedup();
    if request.yes && request.throttle.is_some() && rate.is_none() {
        // An interrupted command may have left its throttle after all reassignments completed.
        throttle::remove_leftover(reporter, kafka, &topics);
    }
    if request.yes {
        let reassignments =
            changed.iter().map(|(partition, to)| (partition.clone(), (!request.cancel).then(|| to.clone())));
        let replans = changed.keys().any(|partition| moves.contains_key(partition));
        let factor = if request.brokers.is_empty() || replans {
            ReplicationFactorPolicy::MayChange
        } else {
            ReplicationFactorPolicy::Fixed
        };
        let limit = rate.map(|rate| Throttle { rate, before: &origins, after: &moving });
        results = start(reporter, kafka, &reassignments.collect_map(), factor, limit)?;
    }
    let mut pending = Pending::new();
    if request.cancel && request.yes {
        pending = await_cancellations(kafka, &results)?;
        throttle::remove_leftover(reporter, kafka, &topics);
    }
    let refused = |partition: &TopicPartition| matches!(results.get(partition), Some(Err(_)));
    let mut awaited = wanted.clone();
    awaited.retain(|partition, target| !same(partition, target) && !refused(partition));
    let mut late: Option<Failure> = None;
    let mut arrived = BTreeMap::new();
    if request.yes && request.wait && !awaited.is_empty() {
        let deadline = request.timeout.map(|timeout| Instant::now() + timeout);
        match reassignment::wait(reporter, kafka, &awaited, deadline) {
            Ok(states) => arrived = states,
            Err(failure) => late = Some(failure),
        }
    }
    pending.retain(|partition| !arrived.contains_key(partition));
    warn_of_pending(reporter, &pending);
    if rate.is_some() {
        if late.is_none() {
            throttle::remove_unused(kafka, &topics, &[])?;
        }
        let advice = "run the same command again to wait for the reassignments and to remove their throttle";
        late = late.map(|failure| failure.and_hint(advice));
    }
    let state = |partition: &TopicPartition, target: &Vec<i32>| match results.get(partition) {
        Some(Err(failure)) => MoveState::Other(failure.code.clone()),
        _ if pending.contains(partition) => MoveState::Moving,
        _ if request.cancel && request.yes => MoveState::CalledOff,
        _ if same(partition, target) => MoveState::Same,
        _ if arrived.contains_key(partition) => arrived[partition].clone(),
        Some(Ok(())) => MoveState::Moving,
        None if moves_already(partition, target) => MoveState::Moving,
        None => MoveState::Planned,
    };
    let rows: Vec<Row> = wanted
        .iter()
        .map(|(partition, target)| Row {
            partition: partition.clone(),
            before: before.get(partition).cloned().unwrap_or_default(),
            after: target.clone(),
            result: state(partition, target),
        })
        .collect();
    let wait_failed = late.is_some();
    // Another client cancelled the reassignment or deleted the topic. `--wait` must not report success.
    let off = arrived.iter().filter(|(_, state)| !request.cancel && **state == MoveState::CalledOff);
    let off = off.map(|(p, _)| Failure::new("CALLED_OFF", format!("topic {}, partition {} did not move", p.0, p.1)));
    let failures: Vec<Failure> = results.into_values().filter_map(Result::err).chain(late).chain(off).collect();
    Ok(Some(MoveOutcome { rows, failures, wait_failed }))
}

/// Returns the current and the original replicas of the selected reassignments.
fn cancel_targets(request: &MoveRequest<'_>, moves: &Reassignments) -> (Assignments, Assignments) {
    let mine = || moves.iter().filter(|((topic, _), _)| request.names.is_empty() || request.names.contains(topic));
    let before = mine().map(|(partition, moving)| (partition.clone(), moving.replicas.clone())).collect_map();
    (before, mine().map(|(partition, moving)| (partition.clone(), moving.origin())).collect_map())
}

/// Returns the current and the target replicas. A partition that is already being reassigned is planned from its
/// target.
fn targets(
    reporter: &dyn Reporter,
    kafka: &mut Kafka,
    request: &MoveRequest<'_>,
    moves: &Reassignments,
) -> Result<(Assignments, Assignments), Failure> {
    let planned = request.plan.map(reassignment_file::read).transpose()?;
    let mut names: Vec<String> = match &planned {
        Some(plan) => plan.keys().map(|partition| partition.0.clone()).collect(),
        None => request.names.to_vec(),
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
    } else if request.brokers.is_empty() {
        let [name] = &names[..] else {
            return Err(Failure::usage("-p requires exactly one topic"));
        };
        request.parts.iter().map(|part| ((name.clone(), part.index), part.replicas.clone())).collect_map()
    } else {
        let mut goes = now.clone();
        goes.extend(
            moves.iter().filter(|(partition, _)| now.contains_key(*partition)).map(|(p, m)| (p.clone(), m.target())),
        );
        let storage = Storage::fetch(kafka, moves);
        let plan = spread_all(kafka, request, &storage, &goes)?;
        for warning in storage.warnings(&goes, &plan) {
            reporter.warn(&warning);
        }
        plan
    };
    if let Some((partition, _)) = wanted.iter().find(|(partition, _)| !now.contains_key(*partition)) {
        return Err(Failure::usage(format!("topic {} has no partition {}", partition.0, partition.1)));
    }
    let known: BTreeSet<i32> = kafka.cluster.brokers.keys().chain(now.values().flatten()).copied().collect_set();
    if let Some(id) = wanted.values().flatten().find(|id| !known.contains(*id)) {
        return Err(broker_unavailable(*id));
    }
    now.retain(|partition, _| wanted.contains_key(partition));
    Ok((now, wanted))
}

fn broker_unavailable(id: i32) -> Failure {
    Failure::usage(format!("broker {id} does not exist or is down")).hint("see `kq broker list`")
}

fn spread_all(
    kafka: &Kafka,
    request: &MoveRequest<'_>,
    storage: &Storage,
    goes: &Assignments,
) -> Result<Assignments, Failure> {
    let sites = reassignment::live_brokers(kafka);
    let chosen: Vec<_> = sites.iter().filter(|site| request.brokers.contains(&site.id)).cloned().collect();
    if let Some(id) = request.brokers.iter().find(|id| !chosen.iter().any(|site| site.id == **id)) {
        return Err(broker_unavailable(*id));
    }
    storage.spread(goes, &chosen).map_err(|(name, most)| {
        let has = chosen.iter().filter(|site| !storage.cordoned.contains(&site.id)).count();
        let many = if has == 1 { "broker" } else { "brokers" };
        let open = if has < chosen.len() { " without a cordon" } else { "" };
        Failure::usage(format!(
            "topic {name} has a partition with {most} replicas, which do not fit on {has} {many}{open}"
        ))
    })
}

/// Returns the reassignments in progress for these topics, or for all topics if the list is empty.
pub fn ongoing(kafka: &mut Kafka, topics: &[String]) -> Result<Vec<Ongoing>, Failure> {
    let mut moves = list_moves(kafka)?;
    moves.retain(|(topic, _), _| topics.is_empty() || topics.contains(topic));
    let mut names: Vec<&String> = moves.keys().map(|topic_partition| &topic_partition.0).collect();
    names.dedup();
    kafka.refresh(&names)?;
    let row = |((topic, partition), moving): (&(String, i32), &Reassignment)| Ongoing {
        topic: topic.clone(),
        partition: *partition,
        replicas: moving.replicas.clone(),
        target: moving.target(),
        behind: match kafka.partition(&(topic.clone(), *partition)) {
            Some(known) => moving.target().into_iter().filter(|id| !known.isr.contains(id)).collect(),
            None => moving.target(),
        },
        adding: moving.adding.clone(),
        removing: moving.removing.clone(),
    };
    Ok(moves.iter().map(row).collect())
}
