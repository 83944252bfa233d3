//! Partition reassignments (KIP-455), leader elections and broker unregistration.

use super::quorum;
use crate::connection::{DISCONNECTED, Kafka, Retry, To, TopicPartition};
use kq::api::Api;
use kq::api::alter_partition_reassignments::{
    AlterPartitionReassignments, AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use kq::api::elect_leaders::{ElectLeaders, ElectLeadersRequest, TopicPartitions};
use kq::api::list_partition_reassignments::{ListPartitionReassignments, ListPartitionReassignmentsRequest};
use kq::api::unregister_broker::{UnregisterBroker, UnregisterBrokerRequest};
use kq::client::{Partition, Response, Topic, Verdict, verdict};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use std::collections::BTreeMap;

/// A reassignment in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reassignment {
    /// All replicas, including those being added and removed.
    pub replicas: Vec<i32>,
    pub adding: Vec<i32>,
    pub removing: Vec<i32>,
}

impl Reassignment {
    /// Returns the replicas after the reassignment.
    pub fn target(&self) -> Vec<i32> {
        self.replicas.iter().copied().filter(|id| !self.removing.contains(id)).collect()
    }

    /// Returns the replicas before the reassignment.
    pub fn origin(&self) -> Vec<i32> {
        self.replicas.iter().copied().filter(|id| !self.adding.contains(id)).collect()
    }
}

/// The reassignments in progress, by partition.
pub type Reassignments = BTreeMap<TopicPartition, Reassignment>;

/// Whether a reassignment may change the replication factor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicationFactorPolicy {
    /// Reject a change, which would mean that the plan is based on stale metadata.
    Fixed,
    /// Allow a change.
    MayChange,
}

/// Per-partition results.
pub type Results = BTreeMap<TopicPartition, Result<(), Failure>>;

/// Whether the ISR is smaller than the replication factor. Replicas being added by a reassignment do not count toward
/// the factor, and any in-sync replica counts toward the ISR.
pub fn is_under_replicated(partition: &Partition, moving: Option<&Reassignment>) -> bool {
    partition.isr.len() < replication_factor(partition, moving)
}

fn replication_factor(partition: &Partition, moving: Option<&Reassignment>) -> usize {
    moving.map_or_else(|| partition.replicas.len(), |moving| moving.origin().len())
}

/// Counts a topic's under-replicated partitions.
pub fn under_replicated(topic: &Topic, moves: &Reassignments) -> usize {
    let moving = |index: i32| moves.get(&(topic.name.clone(), index));
    topic.partitions.iter().filter(|partition| is_under_replicated(partition, moving(partition.index))).count()
}

/// Whether acks=all is rejected: the ISR is smaller than `min_isr`, capped at the replication factor.
pub(crate) fn is_under_min_isr(partition: &Partition, min_isr: usize, moving: Option<&Reassignment>) -> bool {
    partition.isr.len() < min_isr.min(replication_factor(partition, moving))
}

fn by_topic<T>(parts: impl IntoIterator<Item = (TopicPartition, T)>) -> BTreeMap<String, Vec<(i32, T)>> {
    let mut topics: BTreeMap<String, Vec<(i32, T)>> = BTreeMap::new();
    for ((topic, partition), value) in parts {
        topics.entry(topic).or_default().push((partition, value));
    }
    topics
}

fn result(partition: &TopicPartition, code: i16, words: Option<&str>) -> Result<(), Failure> {
    let code = ErrorCode::from_code(code);
    let what = || format!("topic {}, partition {}", partition.0, partition.1);
    if code.is_none() { Ok(()) } else { Err(Failure::from_error_code(code, what(), words)) }
}

/// Sends an idempotent request to the controller. Retries after a lost connection, which happens on controller
/// failover.
fn call_controller<A: Api>(
    kafka: &mut Kafka,
    request: &A::Request<'_>,
    retry: &mut Retry,
) -> Result<Response<A>, Failure> {
    loop {
        match kafka.call::<A>(To::Controller, request) {
            Err(failure) if failure.code == DISCONNECTED && retry.after(&failure) => kafka.cluster.controller = None,
            answer => return answer,
        }
    }
}

/// Returns whether to retry. For a retriable `code`, backs off and refreshes the controller first.
///
/// # Errors
/// Any other error code, as a failure about `what` with the controller's message if there is one.
fn should_retry(
    kafka: &mut Kafka,
    code: i16,
    what: &str,
    words: Option<&str>,
    retry: &mut Retry,
) -> Result<bool, Failure> {
    let code = ErrorCode::from_code(code);
    if matches!(verdict(code), Verdict::Elsewhere | Verdict::Resend) && retry.after_error(code, what) {
        kafka.refresh::<&str>(&[])?;
        return Ok(true);
    }
    if code.is_none() { Ok(false) } else { Err(Failure::from_error_code(code, what, words)) }
}

/// Lists all reassignments in progress.
///
/// # Errors
/// Those of [`Kafka::call`], or the controller's error.
pub fn list_moves(kafka: &mut Kafka) -> Result<Reassignments, Failure> {
    let mut retry = kafka.retry();
    loop {
        let request = ListPartitionReassignmentsRequest { timeout_ms: kafka.timeout_ms(), topics: None };
        let answer = call_controller::<ListPartitionReassignments>(kafka, &request, &mut retry)?;
        let response = answer.read()?;
        let code = response.error_code;
        let words = response.error_message.as_deref();
        if should_retry(kafka, code, "cannot list partition reassignments", words, &mut retry)? {
            continue;
        }
        let mut moves = Reassignments::new();
        for topic in &response.topics {
            for part in &topic.partitions {
                let moving = Reassignment {
                    replicas: part.replicas.clone(),
                    adding: part.adding_replicas.clone(),
                    removing: part.removing_replicas.clone(),
                };
                moves.insert((topic.name.to_string(), part.partition_index), moving);
            }
        }
        return Ok(moves);
    }
}

/// Like [`list_moves`], but empty if the broker does not support the API.
///
/// # Errors
/// See [`Kafka::call`].
pub fn moves_if_supported(kafka: &mut Kafka) -> Result<Reassignments, Failure> {
    let supported = kafka.link(To::Any)?.connection().version_of::<ListPartitionReassignments>().is_ok();
    if supported { list_moves(kafka) } else { Ok(Reassignments::new()) }
}

/// Lists reassignments on a best-effort basis, for counting under-replicated partitions of the cached topics. Skips
/// the request if all replicas are in sync, or if the quorum has no leader to respond.
pub fn moves_if_under_replicated(kafka: &mut Kafka) -> Reassignments {
    let mut partitions = kafka.cluster.topics.values().flat_map(|topic| &topic.partitions);
    let behind = partitions.any(|partition| is_under_replicated(partition, None));
    if behind && quorum::has_leader(kafka) {
        moves_if_supported(kafka).unwrap_or_default()
    } else {
        Reassignments::new()
    }
}

/// Reassigns partitions to these replicas. `None` cancels a reassignment.
///
/// # Errors
/// Those of [`Kafka::call`], or the controller's top-level error. Other errors are returned per partition.
pub fn alter_reassignments(
    kafka: &mut Kafka,
    wanted: &BTreeMap<TopicPartition, Option<Vec<i32>>>,
    factor: ReplicationFactorPolicy,
) -> Result<Results, Failure> {
    let mut retry = kafka.retry();
    loop {
        let topics = by_topic(wanted.clone()).into_iter().map(|(name, partitions)| ReassignableTopic {
            name: name.into(),
            partitions: partitions
                .into_iter()
                .map(|(partition_index, replicas)| ReassignablePartition { partition_index, replicas })
                .collect(),
        });
        let request = AlterPartitionReassignmentsRequest {
            timeout_ms: kafka.timeout_ms(),
            allow_replication_factor_change: factor == ReplicationFactorPolicy::MayChange,
            topics: topics.collect(),
        };
        let answer = call_controller::<AlterPartitionReassignments>(kafka, &request, &mut retry)?;
        let response = answer.read()?;
        let code = response.error_code;
        let words = response.error_message.as_deref();
        if should_retry(kafka, code, "cannot reassign partitions", words, &mut retry)? {
            continue;
        }
        let mut results = Results::new();
        for topic in &response.responses {
            for part in &topic.partitions {
                let partition = (topic.name.to_string(), part.partition_index);
                let result = result(&partition, part.error_code, part.error_message.as_deref());
                results.insert(partition, result);
            }
        }
        return Ok(results);
    }
}

/// Triggers leader elections. `kind` is Kafka's election type: 0 for preferred, 1 for unclean. Leadership may
/// move after the response: see `procedures::handover::await_elections`.
///
/// # Errors
/// See [`alter_reassignments`].
pub fn elect_leaders(kafka: &mut Kafka, kind: i8, topic_partitions: &[TopicPartition]) -> Result<Results, Failure> {
    let mut retry = kafka.retry();
    loop {
        let topics = by_topic(topic_partitions.iter().map(|topic_partition| (topic_partition.clone(), ())));
        let topics = topics.into_iter().map(|(topic, partitions)| TopicPartitions {
            topic: topic.into(),
            partitions: partitions.into_iter().map(|(partition, ())| partition).collect(),
        });
        let request = ElectLeadersRequest {
            election_type: kind,
            topic_partitions: Some(topics.collect()),
            timeout_ms: kafka.timeout_ms(),
        };
        let answer = call_controller::<ElectLeaders>(kafka, &request, &mut retry)?;
        let response = answer.read()?;
        if should_retry(kafka, response.error_code, "cannot elect leaders", None, &mut retry)? {
            continue;
        }
        let mut results = Results::new();
        for topic in &response.replica_election_results {
            for part in &topic.partition_result {
                let topic_partition = (topic.topic.to_string(), part.partition_id);
                let result = result(&topic_partition, part.error_code, part.error_message.as_deref());
                results.insert(topic_partition, result);
            }
        }
        return Ok(results);
    }
}

/// Unregisters a broker.
///
/// # Errors
/// Those of [`Kafka::call`], or the controller's error.
pub fn unregister_broker(kafka: &mut Kafka, broker_id: i32) -> Result<(), Failure> {
    let mut retry = kafka.retry();
    loop {
        let answer = call_controller::<UnregisterBroker>(kafka, &UnregisterBrokerRequest { broker_id }, &mut retry)?;
        let response = answer.read()?;
        let code = response.error_code;
        let words = response.error_message.as_deref();
        if should_retry(kafka, code, &format!("broker {broker_id}"), words, &mut retry)? {
            continue;
        }
        return Ok(());
    }
}
