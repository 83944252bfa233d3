//! Fetches the state of the remote store, and of the partitions that are tiered or backed up, from their leaders.

use super::backup::backup_status;
use crate::connection::{Kafka, To, TopicPartition};
use kq::api::describe_remote_logs::{DescribeRemoteLogs, DescribeRemoteLogsRequest};
use kq_base::collections::CollectSet;
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::Failure;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Time for one broker's response, so that a frozen broker does not hide the others.
const BROKER_TIMEOUT: Duration = Duration::from_secs(3);

/// A partition's records on its leader's disk and in the remote store.
#[derive(Clone, Debug, Default)]
pub struct RemoteLog {
    pub key: TopicPartition,
    /// Otherwise the store holds a backup of the local log.
    pub is_tiered: bool,
    pub start: i64,
    pub local_start: i64,
    /// The offset after the last uploaded record. Unknown until the leader has read the manifest.
    pub remote_end: Option<i64>,
    pub local_bytes: i64,
    pub remote_bytes: i64,
    pub remote_segments: i64,
    pub copy_lag_bytes: i64,
    pub backup_age_ms: i64,
    pub error: Option<String>,
}

/// One broker's response.
#[derive(Default)]
struct BrokerStatus {
    has_store: bool,
    store_error: Option<String>,
    backup_age_ms: i64,
    backup_max_age_ms: i64,
    logs: Vec<RemoteLog>,
}

impl RemoteLog {
    /// One of the partition's sizes, or `None` if an error has kept the leader from measuring it.
    pub fn measured(&self, size: i64) -> Option<i64> {
        (size != 0 || self.remote_end.is_some() || self.error.is_none()).then_some(size)
    }
}

impl BrokerStatus {
    /// The most basic problem, in words that stay the same while it lasts.
    fn problem(&self, id: NodeId) -> Option<String> {
        if let Some(error) = &self.store_error {
            return Some(format!("broker {id} cannot use the remote store: {error}"));
        }
        let mut failing = self.logs.iter().filter_map(|log| Some((&log.key, log.error.as_ref()?)));
        if let Some(((topic, partition), error)) = failing.next() {
            let others = match failing.count() {
                0 => String::new(),
                count => format!(" and {count} more"),
            };
            return Some(format!("broker {id} has remote storage errors on {topic}-{partition}{others}: {error}"));
        }
        // An upload that is due takes time, which is no reason to report the cluster as unhealthy.
        (self.backup_max_age_ms > 0 && self.backup_age_ms / 2 > self.backup_max_age_ms)
            .then(|| format!("the backup of broker {id} is more than twice as old as remote.log.backup.max.age.ms"))
    }
}

/// Returns the partitions of `topics` that use the remote store, and a failure for each leader that does not
/// respond. Both are empty if the cluster has no store. The topics must be in the metadata ([`Kafka::refresh`]).
///
/// # Errors
/// If no broker is reachable.
pub fn describe_remote_logs(
    kafka: &mut Kafka,
    topics: &[String],
) -> Result<(BTreeMap<TopicPartition, RemoteLog>, Vec<Failure>), Failure> {
    let mut found = BTreeMap::new();
    let mut failures = Vec::new();
    if topics.is_empty() || !has_remote_store(kafka)? {
        return Ok((found, failures));
    }
    let known = topics.iter().filter_map(|name| kafka.cluster.topics.get(name));
    let leaders: BTreeSet<NodeId> =
        known.flat_map(|topic| &topic.partitions).filter_map(|partition| partition.leader).collect_set();
    for id in leaders {
        match kafka.with_timeout(BROKER_TIMEOUT, |kafka| remote_status(kafka, To::Broker(id), Some(topics))) {
            Ok(status) => found.extend(status.logs.into_iter().map(|log| (log.key.clone(), log))),
            Err(failure) => failures.push(failure),
        }
    }
    Ok((found, failures))
}

/// Returns one line for each broker that has a problem with the remote store, and for each of the backup.
///
/// # Errors
/// If no broker is reachable.
pub(crate) fn remote_problems(kafka: &mut Kafka) -> Result<Vec<String>, Failure> {
    let mut problems = Vec::new();
    if kafka.link(To::Any)?.connection().version_of::<DescribeRemoteLogs>().is_err() {
        return Ok(problems);
    }
    let mut is_used = false;
    let mut without = Vec::new();
    for (id, status) in kafka.ask_each_broker(BROKER_TIMEOUT, |kafka, to| remote_status(kafka, to, None)) {
        match status {
            Ok(status) if !status.has_store => without.push(format!("broker {id} has no remote store")),
            Ok(status) => {
                is_used = true;
                problems.extend(status.problem(id));
            }
            // A broker that is down is fenced soon, and is then reported as such.
            Err(failure) => tracing::debug!("cannot read the remote storage status of broker {id}: {failure}"),
        }
    }
    if is_used {
        problems.extend(without);
        match kafka.with_timeout(BROKER_TIMEOUT, backup_status) {
            Ok(status) => problems.extend(status.iter().flat_map(|status| status.problems())),
            Err(failure) if failure.is(ErrorCode::ClusterAuthorizationFailed) => {}
            Err(failure) => problems.push(failure.message),
        }
    }
    Ok(problems)
}

/// The error that the connected broker reports for its remote store, if it responds in time.
pub fn remote_store_error(kafka: &mut Kafka) -> Option<String> {
    kafka.with_timeout(BROKER_TIMEOUT, |kafka| remote_status(kafka, To::Any, Some(&[]))).ok()?.store_error
}

pub(super) fn has_remote_store(kafka: &mut Kafka) -> Result<bool, Failure> {
    let is_served = kafka.link(To::Any)?.connection().version_of::<DescribeRemoteLogs>().is_ok();
    Ok(is_served && remote_status(kafka, To::Any, Some(&[]))?.has_store)
}

/// Asks one broker about the partitions of `topics` that it leads. `None` stands for all topics.
fn remote_status(kafka: &mut Kafka, to: To, topics: Option<&[String]>) -> Result<BrokerStatus, Failure> {
    let topics = topics.map(|names| names.iter().map(|name| name.as_str().into()).collect());
    let answer = kafka.call::<DescribeRemoteLogs>(to, &DescribeRemoteLogsRequest { topics })?;
    let response = answer.read()?;
    let code = ErrorCode::from_code(response.error_code);
    if code != ErrorCode::None {
        return Err(Failure::from_error_code(code, "remote storage".to_owned(), None));
    }
    let logs = response.partitions.iter().map(|partition| RemoteLog {
        key: (partition.topic.to_string(), partition.partition_index),
        is_tiered: partition.is_tiered,
        start: partition.log_start_offset,
        local_start: partition.local_start_offset,
        remote_end: Some(partition.remote_end_offset).filter(|end| *end >= 0),
        local_bytes: partition.local_bytes,
        remote_bytes: partition.remote_bytes,
        remote_segments: partition.remote_segments,
        copy_lag_bytes: partition.copy_lag_bytes,
        backup_age_ms: partition.backup_age_ms,
        error: partition.error.as_ref().map(ToString::to_string),
    });
    Ok(BrokerStatus {
        has_store: response.store_url.is_some(),
        store_error: response.store_error.as_ref().map(ToString::to_string),
        backup_age_ms: response.backup_age_ms,
        backup_max_age_ms: response.backup_max_age_ms,
        logs: logs.collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_reports_its_most_basic_problem() {
        let mut status = BrokerStatus { backup_age_ms: 2_000, backup_max_age_ms: 1_000, ..BrokerStatus::default() };
        status.logs.push(RemoteLog::default());
        assert_eq!(status.problem(1), None);
        status.backup_age_ms = 2_002;
        assert!(status.problem(1).unwrap().starts_with("the backup of broker 1 is more than twice as old"));
        let failing =
            |index| RemoteLog { key: ("a".into(), index), error: Some("damaged".into()), ..RemoteLog::default() };
        status.logs.extend([failing(3), failing(4)]);
        assert_eq!(status.problem(1).unwrap(), "broker 1 has remote storage errors on a-3 and 1 more: damaged");
        status.store_error = Some("timed out".into());
        assert_eq!(status.problem(1).unwrap(), "broker 1 cannot use the remote store: timed out");
    }
}
