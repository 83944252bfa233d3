//! The producers that partition leaders know, and the search for hanging transactions (KIP-664).
//!
//! A transaction hangs if it is open in a partition, but no coordinator will write its marker there.

use super::{Filter, check};
use crate::client::offsets::TopicPartition;
use crate::client::{Kafka, To, unknown_broker};
use crate::failure::Failure;
use crate::time::now_ms;
use kq::api::describe_producers::{DescribeProducers, DescribeProducersRequest, TopicRequest};
use kq::error::ErrorCode;
use kq::types::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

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

impl Kafka {
    /// Returns the producers of the selected partitions, sorted by partition and producer ID.
    ///
    /// # Errors
    /// If the topic, partition or broker does not exist, or a partition has no leader by the command's deadline.
    pub fn describe_producers(&mut self, scope: &Scope<'_>) -> Result<Vec<Producer>, Failure> {
        self.refresh_scope(scope)?;
        let mut is_retry = false;
        self.with_retries(|kafka| {
            if std::mem::replace(&mut is_retry, true) {
                kafka.refresh_scope(scope)?;
            }
            let mut producers = Vec::new();
            for (leader, topics) in kafka.topics_by_leader(scope)? {
                producers.extend(kafka.producers_at(leader, topics)?);
            }
            producers.sort_by(|a, b| (&a.partition, a.id).cmp(&(&b.partition, b.id)));
            Ok(producers)
        })
    }

    /// Returns the hanging transactions whose last record is at least `older_than` old.
    ///
    /// # Errors
    /// Those of [`Kafka::describe_producers`], or if a coordinator is unavailable.
    pub fn find_hanging(&mut self, scope: &Scope<'_>, older_than: Duration) -> Result<Vec<Producer>, Failure> {
        let mut open = self.describe_producers(scope)?;
        open.retain(|producer| {
            producer.start_offset.is_some() && u128::from(producer.idle_ms()) >= older_than.as_millis()
        });
        let tracked = self.tracked_partitions(open.iter().map(|producer| producer.id).collect())?;
        let suspects: BTreeSet<(TopicPartition, i64, Option<i64>)> = open
            .into_iter()
            .filter(|producer| !tracked.contains_key(&(producer.id, producer.partition.clone())))
            .map(|producer| (producer.partition, producer.id, producer.start_offset))
            .collect();
        if suspects.is_empty() {
            return Ok(Vec::new());
        }
        // A transaction that ended normally in the meantime is also unknown to its coordinator, but no longer open.
        let mut hanging = self.describe_producers(scope)?;
        hanging.retain(|producer| suspects.contains(&(producer.partition.clone(), producer.id, producer.start_offset)));
        Ok(hanging)
    }

    /// Returns the producer IDs and partitions for which a coordinator will write a marker, with the transactional id.
    pub(super) fn tracked_partitions(
        &mut self,
        producer_ids: BTreeSet<i64>,
    ) -> Result<BTreeMap<(i64, TopicPartition), String>, Failure> {
        let mut tracked = BTreeMap::new();
        if producer_ids.is_empty() {
            return Ok(tracked);
        }
        let filter = Filter { producer_ids: producer_ids.into_iter().collect(), ..Filter::default() };
        for listing in self.list_transactions(&filter)? {
            let description = match self.describe_transaction(&listing.id) {
                Err(failure) if failure.code == ErrorCode::TransactionalIdNotFound.name() => continue,
                result => result?,
            };
            for partition in description.partitions {
                tracked.insert((description.producer_id, partition), listing.id.clone());
            }
        }
        Ok(tracked)
    }

    /// Refreshes the metadata and checks that everything named in `scope` exists.
    fn refresh_scope(&mut self, scope: &Scope<'_>) -> Result<(), Failure> {
        if let Some(name) = scope.topic {
            self.refresh(&[name])?;
            let partitions = &self.topic(name)?.partitions;
            if let Some(index) = scope.partition.filter(|index| !partitions.iter().any(|found| found.index == *index)) {
                return Err(Failure::from_error_code(
                    ErrorCode::UnknownTopicOrPartition,
                    format!("{name}-{index}"),
                    None,
                ));
            }
        } else {
            self.refresh_all()?;
        }
        match scope.leader {
            Some(id) if !self.cluster.brokers.contains_key(&id) => Err(unknown_broker(id)),
            _ => Ok(()),
        }
    }

    fn topics_by_leader(&self, scope: &Scope<'_>) -> Result<BTreeMap<NodeId, Vec<TopicRequest<'static>>>, Failure> {
        let mut requests: BTreeMap<NodeId, Vec<TopicRequest<'static>>> = BTreeMap::new();
        for topic in self.cluster.topics.values().filter(|topic| scope.topic.is_none_or(|name| name == topic.name)) {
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

    fn producers_at(&mut self, leader: NodeId, topics: Vec<TopicRequest<'_>>) -> Result<Vec<Producer>, Failure> {
        let answer = self.call::<DescribeProducers>(To::Broker(leader), &DescribeProducersRequest { topics })?;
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
}
