//! Shared by the commands that reassign partitions: their results, and waiting for completion.

use super::copy_progress::{CopyProgress, UnfinishedReplica};
use super::placement::{Assignments, CandidateBroker};
use crate::admin::moves::{Reassignments, list_moves};
use crate::connection::{Kafka, TopicPartition};
use crate::state_enum;
use kq_base::collections::CollectMap;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_cli_base::wait::Wait;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Interval between polls of the reassignments in progress.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Time allowed for the new replica set to appear in broker metadata after a reassignment ends.
const METADATA_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of partitions listed in a message.
const LISTED_PARTITIONS_MAX: usize = 5;

state_enum! {
    /// The state of a reassignment. One that was refused is `Other`, with the name of the error.
    pub enum MoveState {
        Planned = "planned",
        /// The partition already has its target replicas.
        Same = "same",
        Moving = "moving",
        Moved = "moved",
        CalledOff = "called-off",
    }
}

/// A partition with its current and target replicas.
pub struct Row {
    pub partition: TopicPartition,
    pub before: Vec<i32>,
    pub after: Vec<i32>,
    pub result: MoveState,
}

/// Names the first few partitions, for a message.
pub fn format_partitions(partitions: &[TopicPartition]) -> String {
    let names: Vec<String> =
        partitions.iter().take(LISTED_PARTITIONS_MAX).map(|(topic, index)| format!("{topic}-{index}")).collect();
    let more = partitions.len().saturating_sub(LISTED_PARTITIONS_MAX);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    format!("{}{more}", names.join(", "))
}

/// Returns the live brokers.
pub fn live_brokers(kafka: &Kafka) -> Vec<CandidateBroker> {
    kafka.cluster.brokers.values().map(|broker| CandidateBroker { id: broker.id, rack: broker.rack.clone() }).collect()
}

/// Returns the current replica assignments of these topics.
pub fn assignments<'a>(kafka: &Kafka, topics: impl IntoIterator<Item = &'a String>) -> Assignments {
    let topics = topics.into_iter().filter_map(|name| kafka.cluster.topics.get(name));
    let parts = topics.flat_map(|topic| {
        topic.partitions.iter().map(|p| ((topic.name.clone(), p.index), p.replicas.clone())).collect::<Vec<_>>()
    });
    parts.collect_map()
}

/// Waits until these reassignments end or `deadline` passes. A timeout does not cancel them.
///
/// # Errors
/// If the deadline passes or no broker is reachable.
pub(crate) fn wait(
    reporter: &dyn Reporter,
    kafka: &mut Kafka,
    wanted: &Assignments,
    deadline: Option<Instant>,
) -> Result<BTreeMap<TopicPartition, MoveState>, Failure> {
    let progress = reporter.progress("moving partitions", wanted.len() as u64);
    let wait = Wait::every(POLL_INTERVAL).until(deadline);
    let mut copy = CopyProgress::default();
    loop {
        let poll_timeout = kafka.settings().timeout;
        kafka.set_deadline(Instant::now() + poll_timeout);
        let mut moves = list_moves(kafka)?;
        moves.retain(|partition, _| wanted.contains_key(partition));
        let left = moves.len();
        progress((wanted.len() - left) as u64);
        if left == 0 {
            break;
        }
        copy.measure(kafka, &added_replicas(&moves));
        if !wait.next_attempt() {
            let message = format!("{left} of {} partitions are still being reassigned", wanted.len());
            return Err(Failure::timed_out(message)
                .hint(copy.hint(Instant::now()))
                .and_hint("`kq topic move --status` shows the reassignments, and --cancel cancels them"));
        }
    }
    drop(progress);
    outcomes(kafka, wanted)
}

fn added_replicas(moves: &Reassignments) -> Vec<UnfinishedReplica> {
    let mut replicas = Vec::new();
    for (partition, moving) in moves {
        replicas.extend(moving.adding.iter().map(|id| UnfinishedReplica { broker: *id, partition: partition.clone() }));
    }
    replicas
}

/// Returns the outcome of each finished reassignment, which another client may have cancelled.
fn outcomes(kafka: &mut Kafka, wanted: &Assignments) -> Result<BTreeMap<TopicPartition, MoveState>, Failure> {
    let wait = Wait::every(POLL_INTERVAL).within(METADATA_TIMEOUT);
    let mut names: Vec<String> = wanted.keys().map(|partition| partition.0.clone()).collect();
    names.dedup();
    loop {
        kafka.refresh(&names)?;
        let now = assignments(kafka, &names);
        let there = |partition: &TopicPartition, target: &Vec<i32>| now.get(partition) == Some(target);
        if wanted.iter().all(|(partition, target)| there(partition, target)) || !wait.next_attempt() {
            let state =
                |partition, target| if there(partition, target) { MoveState::Moved } else { MoveState::CalledOff };
            return Ok(wanted
                .iter()
                .map(|(partition, target)| (partition.clone(), state(partition, target)))
                .collect_map());
        }
    }
}
