//! Sums a group's lag, and finds partitions whose lag is unknown.

use super::positions::{GroupOffsets, PartitionLag};
use crate::client::Kafka;
use crate::client::offsets::TopicPartition;
use kq::error::ErrorCode;
use std::collections::BTreeSet;

/// Lag totals over some of a group's partitions.
#[derive(Debug, PartialEq, Eq)]
pub struct LagSummary {
    pub group: String,
    pub topic: Option<String>,
    pub state: String,
    pub members: usize,
    pub partitions: usize,
    pub uncommitted: usize,
    pub lag: i64,
    pub max_lag: i64,
}

/// Sums the lag of a group, or of one of its topics.
pub fn sum(standing: &GroupOffsets, topic: Option<&str>) -> LagSummary {
    let mine =
        |line: &&PartitionLag| line.partition.as_ref().is_some_and(|place| topic.is_none_or(|topic| topic == place.0));
    let lines: Vec<&PartitionLag> = standing.partitions.iter().filter(mine).collect();
    let lags = || lines.iter().filter_map(|line| line.lag());
    let members = standing.described.members.iter();
    LagSummary {
        group: standing.described.group.clone(),
        topic: topic.map(str::to_string),
        state: standing.described.state.clone(),
        members: members.filter(|member| topic.is_none_or(|topic| member.assigned.contains_key(topic))).count(),
        partitions: lines.len(),
        uncommitted: lines.len() - lags().count(),
        lag: lags().fold(0, i64::saturating_add),
        max_lag: lags().max().unwrap_or(0),
    }
}

/// Sums the lag of each of a group's topics.
pub fn by_topic(standing: &GroupOffsets) -> Vec<LagSummary> {
    let topics: BTreeSet<&str> =
        standing.partitions.iter().filter_map(|line| line.partition.as_ref()).map(|place| place.0.as_str()).collect();
    topics.into_iter().map(|topic| sum(standing, Some(topic))).collect()
}

/// Returns the first existing partition that has a committed offset but no known log end offset.
pub fn first_unknown_lag(kafka: &Kafka, standings: &[GroupOffsets]) -> Option<TopicPartition> {
    let is_dark = |line: &&PartitionLag| {
        let place = line.partition.as_ref().filter(|_| line.committed.is_some() && line.lag().is_none());
        place.is_some_and(|(topic, partition)| {
            kafka.cluster.leader(topic, *partition).err() != Some(ErrorCode::UnknownTopicOrPartition)
        })
    };
    let dark = standings.iter().flat_map(|standing| &standing.partitions).find(is_dark);
    dark.and_then(|line| line.partition.clone())
}
