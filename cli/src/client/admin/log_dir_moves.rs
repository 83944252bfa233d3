//! Moves replicas between the log directories of one broker (KIP-113).

use super::brokers::log_dirs;
use crate::connection::{Kafka, Retry, To, TopicPartition};
use kq::api::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirs, AlterReplicaLogDirsRequest,
};
use kq_base::collections::CollectSet;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A broker and a partition.
pub type Replica = (i32, TopicPartition);

/// A log directory for each replica.
pub type ReplicaDirs = BTreeMap<Replica, String>;

/// The log directories that hold replicas.
#[derive(Default)]
pub struct Locations {
    pub current: ReplicaDirs,
    /// The destinations of the moves in progress.
    pub future: ReplicaDirs,
}

/// Returns the brokers of these replicas.
pub fn brokers_of(replicas: &ReplicaDirs) -> BTreeSet<i32> {
    replicas.keys().map(|replica| replica.0).collect_set()
}

/// Locates all replicas on these brokers. Skips brokers that are down.
///
/// # Errors
/// If a request fails.
pub fn locate(kafka: &mut Kafka, brokers: &BTreeSet<i32>) -> Result<Locations, Failure> {
    let mut found = Locations::default();
    for &broker in brokers {
        if !kafka.cluster.brokers.contains_key(&broker) {
            continue;
        }
        for dir in log_dirs(kafka, broker)? {
            for log in dir.parts {
                let dirs = if log.is_future { &mut found.future } else { &mut found.current };
                dirs.insert((broker, (log.topic, log.partition)), dir.path.clone());
            }
        }
    }
    Ok(found)
}

/// Starts the moves. A broker refuses until it has created a newly assigned replica, so this retries for `wait_ms`.
/// Returns the moves that have not started by then.
///
/// # Errors
/// If a request fails, or a broker rejects a move.
pub fn start(kafka: &mut Kafka, wanted: &ReplicaDirs, wait_ms: i64) -> Result<ReplicaDirs, Failure> {
    let mut retry = Retry::within(Duration::from_millis(u64::try_from(wait_ms).unwrap_or(0)));
    let mut pending = wanted.clone();
    loop {
        kafka.reset_deadline();
        for broker in brokers_of(&pending) {
            start_on(kafka, broker, &mut pending)?;
        }
        if pending.is_empty() || !retry.pause("a broker has not created its new replica yet") {
            return Ok(pending);
        }
    }
}

/// Sends one broker its moves, and removes those that have started from `pending`.
fn start_on(kafka: &mut Kafka, broker: i32, pending: &mut ReplicaDirs) -> Result<(), Failure> {
    let mut by_dir: BTreeMap<String, BTreeMap<String, Vec<i32>>> = BTreeMap::new();
    for ((_, (topic, index)), dir) in pending.iter().filter(|(replica, _)| replica.0 == broker) {
        by_dir.entry(dir.clone()).or_default().entry(topic.clone()).or_default().push(*index);
    }
    let dirs = by_dir.into_iter().map(|(path, topics)| AlterReplicaLogDir {
        path: path.into(),
        topics: topics
            .into_iter()
            .map(|(name, partitions)| AlterReplicaLogDirTopic { name: name.into(), partitions })
            .collect(),
    });
    let request = AlterReplicaLogDirsRequest { dirs: dirs.collect() };
    let answer = kafka.call::<AlterReplicaLogDirs>(To::Broker(broker), &request)?;
    let response = answer.read()?;
    for topic in &response.results {
        for result in &topic.partitions {
            let name = topic.topic_name.to_string();
            let index = result.partition_index;
            match ErrorCode::from_code(result.error_code) {
                ErrorCode::None => drop(pending.remove(&(broker, (name, index)))),
                ErrorCode::ReplicaNotAvailable => {}
                code => {
                    let what = format!("cannot move {name}-{index} to another log directory of broker {broker}");
                    let failure = Failure::from_error_code(code, what, None);
                    return Err(match code {
                        ErrorCode::LogDirNotFound => failure.hint("`kq broker logdirs` lists the log directories"),
                        _ => failure,
                    });
                }
            }
        }
    }
    Ok(())
}
