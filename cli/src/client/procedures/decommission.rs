//! Moves all replicas off a broker, or cancels those reassignments.

use super::placement::{Assignments, Storage};
use super::reassignment::{self, MoveState, Row, format_partitions};
use crate::admin::brokers;
use crate::admin::moves::{Reassignments, ReplicationFactorPolicy, Results, alter_reassignments, list_moves};
use crate::admin::visibility::{hidden_topics, sees_all_topics};
use crate::connection::{Kafka, TopicPartition, unknown_broker};
use kq_base::collections::{CollectMap, CollectSet};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_cli_base::safety::Safety;
use kq_cli_base::wait::Wait;
use kq_config::excerpt;
use kq_meta::METADATA_TOPIC;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// How long to wait for leaderless partitions to get a leader.
const LEADER_WAIT: Duration = Duration::from_secs(5);
/// Poll interval during that wait.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Current state of the broker's decommission.
pub struct DecommissionState {
    pub up: bool,
    /// Target replicas of every partition in the cluster.
    targets: Assignments,
    /// Current replicas of every partition hosted on this broker.
    pub hosted: Assignments,
    /// Hosted partitions without a leader. A new replica would have no source to copy from.
    pub leaderless: Vec<TopicPartition>,
    pub moves: Reassignments,
}

/// Fetches the state, and waits up to [`LEADER_WAIT`] for leaderless partitions to get a leader.
pub fn await_leaders(kafka: &mut Kafka, id: i32) -> Result<DecommissionState, Failure> {
    let mut state = fetch_state(kafka, id)?;
    let wait = Wait::every(POLL_INTERVAL).within(LEADER_WAIT);
    while !state.leaderless.is_empty() && wait.next_attempt() {
        state = fetch_state(kafka, id)?;
    }
    Ok(state)
}

/// Plans new replicas for the partitions that are not yet being moved off the broker.
pub fn plan_remaining(
    reporter: &dyn Reporter,
    kafka: &mut Kafka,
    state: &DecommissionState,
    id: i32,
) -> Result<Assignments, Failure> {
    let storage = Storage::fetch(kafka, &state.moves);
    let plan = storage.drain(&state.targets, id, &reassignment::live_brokers(kafka)).map_err(|stuck| {
        let qualifier = if storage.cordoned.iter().any(|other| *other != id) { " without a cordon" } else { "" };
        Failure::new(
            "INVALID_REPLICATION_FACTOR",
            format!("no other broker{qualifier} is available for {}", format_partitions(&stuck)),
        )
        .hint(
            "start another broker first, or reduce the replication factor of these partitions: kq topic move \
                 NAME -p 0:1,2",
        )
    })?;
    for warning in storage.warnings(&state.targets, &plan) {
        reporter.warn(&warning);
    }
    Ok(plan)
}

/// Fetches the broker's replicas and the reassignments in progress.
pub fn fetch_state(kafka: &mut Kafka, id: i32) -> Result<DecommissionState, Failure> {
    // List reassignments first, so that one that completes between the two calls is not mistaken for extra replicas.
    let moves = list_moves(kafka)?;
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
    goes.extend(moves.iter().map(|(partition, moving)| (partition.clone(), moving.target())));
    Ok(DecommissionState { up, targets: goes, hosted: here, leaderless: stranded, moves })
}

/// Checks that the metadata shows all replicas of a broker. One that is up can list them itself, whatever the ACLs hide.
pub fn check_hidden_replicas(kafka: &mut Kafka, id: i32) -> Safety {
    let seen = sees_all_topics(kafka).or_else(|cause| {
        let Ok(Some(hidden)) = hidden_logs(kafka, id) else { return Err(cause) };
        if hidden.is_empty() {
            return Ok(());
        }
        let names = excerpt(&hidden.join(", "));
        Err(Failure {
            message: format!("it has replicas of topics that this login may not describe: {names}"),
            ..cause
        })
    });
    Safety::if_seen(&format!("all replicas of broker {id} are moved"), seen)
}

/// The hidden topics in a broker's log directories. `None` if a directory is offline.
fn hidden_logs(kafka: &mut Kafka, id: i32) -> Result<Option<Vec<String>>, Failure> {
    kafka.refresh::<&str>(&[])?;
    let dirs = brokers::log_dirs(kafka, id)?;
    if dirs.is_empty() || dirs.iter().any(|dir| !dir.error.is_none()) {
        return Ok(None);
    }
    let topics =
        dirs.into_iter().flat_map(|dir| dir.parts).map(|log| log.topic).filter(|topic| topic != METADATA_TOPIC);
    hidden_topics(kafka, &Vec::from_iter(topics.collect_set())).map(Some)
}

/// The partitions still on the broker that are being moved off it, with their target replicas.
pub fn leaving(state: &DecommissionState, id: i32) -> Assignments {
    let leaves = state.hosted.keys().filter_map(|partition| {
        let target = state.targets.get(partition)?;
        (!target.contains(&id)).then(|| (partition.clone(), target.clone()))
    });
    leaves.collect_map()
}

/// Cancels the reassignments of these partitions.
pub fn cancel_moves(kafka: &mut Kafka, origins: &Assignments) -> Result<Results, Failure> {
    Ok(match origins.is_empty() {
        true => Results::new(),
        false => alter_reassignments(
            kafka,
            &origins.keys().map(|partition| (partition.clone(), None)).collect_map(),
            ReplicationFactorPolicy::MayChange,
        )?,
    })
}

/// Moves all replicas off the broker, including any created meanwhile, and keeps `state` up to date.
pub fn move_replicas(
    reporter: &dyn Reporter,
    kafka: &mut Kafka,
    id: i32,
    timeout: Option<Duration>,
    state: &mut DecommissionState,
) -> Result<(Vec<Row>, Vec<Failure>), Failure> {
    let deadline = timeout.map(|timeout| Instant::now() + timeout);
    let mut rows: BTreeMap<TopicPartition, Row> = BTreeMap::new();
    let mut failures = Vec::new();
    while !state.hosted.is_empty() && failures.is_empty() {
        let plan = plan_remaining(reporter, kafka, state, id)?;
        let results = match plan.is_empty() {
            true => Results::new(),
            false => {
                let reassignments = plan.iter().map(|(partition, to)| (partition.clone(), Some(to.clone())));
                // A reassignment in progress may change the replication factor, and the plan is based on its target.
                let replans = plan.keys().any(|partition| state.moves.contains_key(partition));
                alter_reassignments(
                    kafka,
                    &reassignments.collect_map(),
                    if replans { ReplicationFactorPolicy::MayChange } else { ReplicationFactorPolicy::Fixed },
                )?
            }
        };
        let mut wanted = leaving(state, id);
        wanted.extend(plan);
        for (partition, after) in &wanted {
            let before = state.hosted.get(partition).cloned().unwrap_or_default();
            let result = match results.get(partition) {
                Some(Err(failure)) => MoveState::Other(failure.code.clone()),
                _ => MoveState::Moving,
            };
            rows.insert(partition.clone(), Row { partition: partition.clone(), before, after: after.clone(), result });
        }
        failures.extend(results.into_values().filter_map(Result::err));
        wanted.retain(|partition, _| rows.get(partition).is_some_and(|row| row.result == MoveState::Moving));
        match reassignment::wait(reporter, kafka, &wanted, deadline) {
            Ok(states) => {
                for (partition, result) in states {
                    rows.entry(partition).and_modify(|row| row.result = result);
                }
            }
            Err(failure) => failures.push(failure),
        }
        if failures.is_empty() {
            *state = fetch_state(kafka, id)?;
            // Do not resubmit a reassignment that another client cancelled.
            let is_off = |row: &&Row| row.result == MoveState::CalledOff && state.hosted.contains_key(&row.partition);
            let off = rows.values().filter(is_off).filter(|row| !state.moves.contains_key(&row.partition));
            let text = |row: &Row| format!("topic {}, partition {} did not move", row.partition.0, row.partition.1);
            failures.extend(off.map(|row| Failure::new("CALLED_OFF", text(row))));
        }
    }
    Ok((rows.into_values().collect(), failures))
}
