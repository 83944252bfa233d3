//! Reads the state of the cluster that a plan is based on, and checks that the cluster can be rebalanced.

use crate::admin::brokers;
use crate::admin::moves::{Reassignments, list_moves};
use crate::connection::{Kafka, To, TopicPartition};
use crate::procedures::placement::{Assignments, CandidateBroker, Sizes, Storage};
use crate::procedures::reassignment::{assignments, format_partitions, live_brokers};
use kq::api::describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirs, DescribeLogDirsRequest};
use kq_base::collections::CollectSet;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::wait::Wait;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Maximum wait for the assignments to stop changing, and for every partition to have a leader.
const SETTLE_WAIT_MAX: Duration = Duration::from_secs(5);
/// Interval between reads during that wait.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) struct Snapshot {
    /// The live brokers that are not drained.
    pub brokers: Vec<CandidateBroker>,
    /// The replicas of all partitions. Reassignments in progress count as their targets.
    pub assignments: Assignments,
    pub moves: Reassignments,
    pub leaders: BTreeMap<TopicPartition, i32>,
    pub storage: Storage,
    /// Registered brokers that are down.
    fenced: Vec<i32>,
}

impl Snapshot {
    /// Reads the cluster's state, and leaves the metadata of all topics in the client's cache.
    ///
    /// # Errors
    /// See [`super::plan`].
    pub(crate) fn fetch(kafka: &mut Kafka, drain: &[i32]) -> Result<Snapshot, Failure> {
        let wait = Wait::every(POLL_INTERVAL).within(SETTLE_WAIT_MAX);
        let mut snapshot = Snapshot::read(kafka, drain)?;
        // A broker's metadata lags behind the controller, so a reassignment that has just completed may still show both
        // its old and new replicas. That would look like a higher replication factor.
        loop {
            wait.pause();
            let earlier = std::mem::replace(&mut snapshot, Snapshot::read(kafka, drain)?);
            let is_settled = earlier.assignments == snapshot.assignments && snapshot.offline().is_empty();
            if is_settled || wait.is_expired() {
                break;
            }
        }
        snapshot.check(drain)?;
        let mut dirs = BTreeMap::new();
        for broker in live_brokers(kafka) {
            kafka.reset_deadline();
            let described = match brokers::log_dirs(kafka, broker.id) {
                // A dead broker stays in the metadata until its session expires.
                Err(_) if drain.contains(&broker.id) => continue,
                described => described?,
            };
            dirs.insert(broker.id, described);
        }
        snapshot.storage = Storage::of(&dirs, &snapshot.moves).with_limit_of(kafka, &dirs);
        Ok(snapshot)
    }

    fn read(kafka: &mut Kafka, drain: &[i32]) -> Result<Snapshot, Failure> {
        kafka.reset_deadline();
        let moves = list_moves(kafka)?;
        let fenced = brokers::rows(kafka)?.iter().filter(|row| row.fenced).map(|row| row.broker.id).collect();
        let mut all = assignments(kafka, kafka.cluster.topics.keys());
        for (partition, moving) in &moves {
            if let Some(replicas) = all.get_mut(partition) {
                *replicas = moving.target();
            }
        }
        all.retain(|_, replicas| !replicas.is_empty());
        let mut leaders = BTreeMap::new();
        for topic in kafka.cluster.topics.values() {
            for partition in &topic.partitions {
                leaders.extend(partition.leader.map(|leader| ((topic.name.clone(), partition.index), leader)));
            }
        }
        let brokers = live_brokers(kafka).into_iter().filter(|broker| !drain.contains(&broker.id)).collect();
        Ok(Snapshot { brokers, assignments: all, moves, leaders, storage: Storage::default(), fenced })
    }

    fn offline(&self) -> Vec<TopicPartition> {
        self.assignments.keys().filter(|partition| !self.leaders.contains_key(*partition)).cloned().collect()
    }

    fn check(&self, drain: &[i32]) -> Result<(), Failure> {
        // With ZooKeeper, a broker that is down appears only in the assignments.
        let known: BTreeSet<i32> = self.assignments.values().flatten().chain(&self.fenced).copied().collect_set();
        let is_down = |id: &i32| !drain.contains(id) && self.brokers.iter().all(|broker| broker.id != *id);
        if let Some(id) = known.into_iter().find(is_down) {
            return Err(broker_down(id));
        }
        let offline = self.offline();
        if !offline.is_empty() {
            let message = format!("cannot rebalance while partitions are offline: {}", format_partitions(&offline));
            return Err(Failure::new(ErrorCode::LeaderNotAvailable.name(), message).hint(
                "start the brokers that have their data, or delete these topics; a move copies from the leader",
            ));
        }
        let remaining = self.brokers.len();
        if let Some(((topic, _), replicas)) = self.assignments.iter().find(|(_, replicas)| replicas.len() > remaining) {
            let brokers = if remaining == 1 { "broker" } else { "brokers" };
            let message = format!(
                "topic {topic} has replication factor {}, but {remaining} {brokers} would remain",
                replicas.len()
            );
            return Err(Failure::new(ErrorCode::InvalidReplicationFactor.name(), message).hint(
                "add a broker first, or reduce the replication factor with `kq topic alter --replication-factor`",
            ));
        }
        Ok(())
    }
}

/// Returns the failure for a broker that a plan needs but that is down.
pub fn broker_down(id: i32) -> Failure {
    Failure::new(ErrorCode::BrokerNotAvailable.name(), format!("cannot rebalance while broker {id} is down"))
        .hint(format!("start it, or remove it with `kq cluster scale-in` or `kq broker decommission {id}`"))
}

/// Returns the sizes of a broker's replicas: all of them, or those of the given partitions by topic.
///
/// # Errors
/// If the request fails.
pub(crate) fn replica_sizes(
    kafka: &mut Kafka,
    id: i32,
    only: Option<BTreeMap<&str, Vec<i32>>>,
) -> Result<Sizes, Failure> {
    let topics = only.map(|topics| {
        topics.into_iter().map(|(name, partitions)| DescribableLogDirTopic { topic: name.into(), partitions }).collect()
    });
    let answer = kafka.call::<DescribeLogDirs>(To::Broker(id), &DescribeLogDirsRequest { topics })?;
    let response = answer.read()?;
    let code = ErrorCode::from_code(response.error_code);
    if !code.is_none() {
        return Err(Failure::from_error_code(code, format!("cannot read the log sizes of broker {id}"), None));
    }
    let mut sizes = Sizes::new();
    for topic in response.results.iter().flat_map(|dir| &dir.topics) {
        for replica in topic.partitions.iter().filter(|replica| !replica.is_future_key) {
            let size = u64::try_from(replica.partition_size).unwrap_or(0);
            sizes.insert((topic.name.to_string(), replica.partition_index), size);
        }
    }
    Ok(sizes)
}
