//! Counts the bytes and records that the local replicas receive and send.

use super::ReplicaManager;
use crate::replica::Accepted;
use crate::types::{LogId, TopicId};
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TopicTraffic {
    pub bytes_in: u64,
    pub records_in: u64,
    pub bytes_out: u64,
}

#[derive(Debug, Default)]
pub(super) struct Traffic {
    /// A topic stays until it is deleted, so that its counters do not fall when a replica moves away.
    pub topics: BTreeMap<TopicId, TopicTraffic>,
    pub replication_bytes_in: u64,
    pub replication_bytes_out: u64,
    produced_bytes: u64,
    consumed_bytes: u64,
}

impl Traffic {
    /// Counts a batch that a leader has accepted, unless it is a duplicate.
    pub fn count_accepted(&mut self, topic: TopicId, accepted: Accepted, bytes: usize) {
        if let (Accepted::Append { base, end, .. }, Some(traffic)) = (accepted, self.topics.get_mut(&topic)) {
            self.produced_bytes += bytes as u64;
            traffic.bytes_in += bytes as u64;
            traffic.records_in += end.abs_diff(base);
        }
    }
}

impl ReplicaManager {
    /// Counts record bytes in a response to a consumer.
    pub(crate) fn count_consumed(&mut self, log: LogId, bytes: u64) {
        let Some(hosted) = self.hosted_mut(log) else { return };
        hosted.flow.has_consumers = true;
        let topic = hosted.name.topic_id;
        if let Some(traffic) = self.traffic.topics.get_mut(&topic) {
            traffic.bytes_out += bytes;
            self.traffic.consumed_bytes += bytes;
        }
    }

    /// The record bytes that all replicas have received, and those that they have sent.
    pub(crate) fn network_bytes(&self) -> (u64, u64) {
        let traffic = &self.traffic;
        (traffic.produced_bytes + traffic.replication_bytes_in, traffic.consumed_bytes + traffic.replication_bytes_out)
    }

    pub(crate) fn appended_bytes(&self, dir: usize) -> u64 {
        self.flow.appended_bytes(dir)
    }

    /// `None` if this process has never had a replica of the topic.
    pub(crate) fn traffic(&self, topic: TopicId) -> Option<TopicTraffic> {
        self.traffic.topics.get(&topic).copied()
    }

    /// Record bytes fetched from leaders, and sent to followers.
    pub(crate) fn replication_bytes(&self) -> (u64, u64) {
        (self.traffic.replication_bytes_in, self.traffic.replication_bytes_out)
    }
}
