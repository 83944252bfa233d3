//! The producers that partition leaders know (KIP-664).

use super::transactions::{check, with_retries};
use crate::connection::{Kafka, To, TopicPartition, unknown_broker};
use kq::api::describe_producers::{DescribeProducers, DescribeProducersRequest, TopicRequest};
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::Failure;
use kq_cli_base::time::now_ms;
use std::collections::BTreeMap;

/// Selects partitions. A field that is `None` matches all.
#[derive(Debug)]
pub struct Scope<'a> {
    pub topic: Option<&'a str>,
    pub partition: Option<i32>,
    pub leader: Option<NodeId>,
}

/// The state of one producer in one partition.
#[derive(Debug)]
pub struct Producer {
    pub partition: TopicPartition,
    pub id: i64,
    pub epoch: i32,
    pub last_sequence: i32,
    /// The timestamp of the last record or marker, or -1.
    pub last_timestamp: i64,
    /// The coordinator epoch of the last marker, or -1.
    pub coordinator_epoch: i32,
    /// The first offset of the open transaction.
    pub start_offset: Option<i64>,
}

impl Producer {
    /// Milliseconds since the last timestamp, or 0 if that is in the future.
    pub fn idle_ms(&self) -> u64 {
        u64::try_from(now_ms().saturating_sub(self.last_timestamp)).unwrap_or(0)
    }
}

/// Returns the producers of the selected partitions, sorted by partition and producer ID.
///
/// # Errors
/// If the topic, partition or broker does not exist, or a partition has no leader by the command's deadline.
pub fn describe_producers(kafka: &mut Kafka, scope: &Scope<'_>) -> Result<Vec<Producer>, Failure> {
    refresh_scope(kafka, scope)?;
    let mut is_retry = false;
    with_retries(kafka, |kafka| {
        if std::mem::replace(&mut is_retry, true) {
            refresh_scope(kafka, scope)?;
        }
        let mut producers = Vec::new();
        for (leader, topics) in topics_by_leader(kafka, scope)? {
            producers.extend(producers_at(kafka, leader, topics)?);
        }
        producers.sort_by(|a, b| (&a.partition, a.id).cmp(&(&b.partition, b.id)));
        Ok(producers)
    })
}

/// Refreshes the metadata and checks that everything named in `scope` exists.
fn refresh_scope(kafka: &mut Kafka, scope: &Scope<'_>) -> Result<(), Failure> {
    if let Some(name) = scope.topic {
        kafka.refresh(&[name])?;
        let partitions = &kafka.topic(name)?.partitions;
        if let Some(index) = scope.partition.filter(|index| !partitions.iter().any(|found| found.index == *index)) {
            return Err(Failure::from_error_code(ErrorCode::UnknownTopicOrPartition, format!("{name}-{index}"), None));
        }
    } else {
        kafka.refresh_all()?;
    }
    match scope.leader {
        Some(id) if !kafka.cluster.brokers.contains_key(&id) => Err(unknown_broker(id)),
        _ => Ok(()),
    }
}

fn topics_by_leader(kafka: &Kafka, scope: &Scope<'_>) -> Result<BTreeMap<NodeId, Vec<TopicRequest<'static>>>, Failure> {
    let mut requests: BTreeMap<NodeId, Vec<TopicRequest<'static>>> = BTreeMap::new();
    for topic in kafka.cluster.topics.values().filter(|topic| scope.topic.is_none_or(|name| name == topic.name)) {
        let selected = topic.partitions.iter().filter(|partition| {
            scope.partition.is_none_or(|index| index == partition.index)
                && (scope.leader.is_none() || scope.leader == partition.leader)
        });
        let mut by_leader: BTreeMap<NodeId, Vec<i32>> = BTreeMap::new();
        for partition in selected {
            let Some(leader) = partition.leader else {
                let what = format!("{}-{}", topic.name, partition.index);
                return Err(Failure::from_error_code(ErrorCode::LeaderNotAvailable, what, None));
            };
            by_leader.entry(leader).or_default().push(partition.index);
        }
        for (leader, partition_indexes) in by_leader {
            requests
                .entry(leader)
                .or_default()
                .push(TopicRequest { name: topic.name.clone().into(), partition_indexes });
        }
    }
    Ok(requests)
}

fn producers_at(kafka: &mut Kafka, leader: NodeId, topics: Vec<TopicRequest<'_>>) -> Result<Vec<Producer>, Failure> {
    let answer = kafka.call::<DescribeProducers>(To::Broker(leader), &DescribeProducersRequest { topics })?;
    let response = answer.read()?;
    let mut producers = Vec::new();
    for topic in &response.topics {
        for partition in &topic.partitions {
            let index = partition.partition_index;
            check(partition.error_code, format_args!("producers of {}-{index}", topic.name))?;
            producers.extend(partition.active_producers.iter().map(|state| Producer {
                partition: (topic.name.to_string(), index),
                id: state.producer_id,
                epoch: state.producer_epoch,
                last_sequence: state.last_sequence,
                last_timestamp: state.last_timestamp,
                coordinator_epoch: state.coordinator_epoch,
                start_offset: Some(state.current_txn_start_offset).filter(|offset| *offset >= 0),
            }));
        }
    }
    Ok(producers)
}
