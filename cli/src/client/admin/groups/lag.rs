//! Sums a group's lag, and finds partitions whose lag is unknown.

use super::lag_time::LagTime;
use super::positions::{GroupOffsets, PartitionLag};
use super::{GroupDescription, GroupState};
use crate::connection::{Kafka, TopicPartition};
use kq_base::types::ErrorCode;
use kq_base::wire::consumer_protocol::PROTOCOL_TYPE;
use std::collections::BTreeMap;

/// Lag totals over some of a group's partitions.
#[derive(Debug, PartialEq)]
pub struct LagSummary {
    pub group: String,
    pub topic: Option<String>,
    pub state: GroupState,
    pub members: usize,
    pub partitions: usize,
    pub uncommitted: usize,
    pub lag: i64,
    /// Nothing shows what the group's consumers read.
    pub is_unknown: bool,
    pub max_lag: i64,
    /// The largest of the partitions. `None` if one of them is unknown.
    pub time: Option<LagTime>,
}

impl LagSummary {
    fn new(described: &GroupDescription, topic: Option<&str>) -> LagSummary {
        LagSummary {
            group: described.group.clone(),
            topic: topic.map(str::to_string),
            state: described.state.clone(),
            members: 0,
            partitions: 0,
            uncommitted: 0,
            lag: 0,
            is_unknown: false,
            max_lag: 0,
            time: Some(LagTime::NONE),
        }
    }

    fn add(&mut self, line: &PartitionLag) {
        let lag = line.lag();
        self.partitions += 1;
        self.time = self.time.zip(line.time).map(|(most, one)| most.max(one));
        self.uncommitted += usize::from(line.committed.is_none() || lag.is_none());
        self.lag = self.lag.saturating_add(lag.unwrap_or(0));
        self.max_lag = self.max_lag.max(lag.unwrap_or(0));
    }
}

/// Sums the lag of a group.
pub fn sum(offsets: &GroupOffsets) -> LagSummary {
    let described = &offsets.described;
    let mut summary = LagSummary { members: described.members.len(), ..LagSummary::new(described, None) };
    offsets.partitions.iter().filter(|line| line.partition.is_some()).for_each(|line| summary.add(line));
    if described.protocol_type == PROTOCOL_TYPE && offsets.has_unknown_topics() {
        summary.is_unknown = true;
        summary.time = None;
    }
    summary
}

/// Sums the lag of each of a group's topics.
pub fn by_topic(offsets: &GroupOffsets) -> Vec<LagSummary> {
    let mut topics: BTreeMap<&str, LagSummary> = BTreeMap::new();
    for line in &offsets.partitions {
        let Some((topic, _)) = &line.partition else { continue };
        let topic = topic.as_str();
        topics.entry(topic).or_insert_with(|| LagSummary::new(&offsets.described, Some(topic))).add(line);
    }
    for topic in offsets.described.members.iter().flat_map(|member| member.assigned.keys()) {
        if let Some(summary) = topics.get_mut(topic.as_str()) {
            summary.members += 1;
        }
    }
    topics.into_values().collect()
}

/// Returns the first existing partition whose lag is unknown.
pub fn first_unknown_lag(kafka: &Kafka, group_offsets: &[GroupOffsets]) -> Option<TopicPartition> {
    let is_unknown = |line: &&PartitionLag| {
        let topic_partition = line.partition.as_ref().filter(|_| line.lag().is_none());
        topic_partition.is_some_and(|(topic, partition)| {
            kafka.cluster.leader(topic, *partition).err() != Some(ErrorCode::UnknownTopicOrPartition)
        })
    };
    let unknown = group_offsets.iter().flat_map(|offsets| &offsets.partitions).find(is_unknown);
    unknown.and_then(|line| line.partition.clone())
}

/// Returns a notice if some of the lag is that of partitions without a committed offset.
pub fn uncommitted_notice<'a>(lines: impl Iterator<Item = &'a PartitionLag>) -> Option<String> {
    let lag = lines.filter(|line| line.committed.is_none()).filter_map(PartitionLag::lag).fold(0, i64::saturating_add);
    (lag > 0).then(|| format!("partitions without a committed offset count with all their records: {lag} of the lag"))
}
