//! [`Traffic`]: counts the bytes and records that the local replicas receive and send.

use kq_base::types::TopicId;
use kq_replica::Accepted;
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TopicTraffic {
    pub bytes_in: u64,
    pub records_in: u64,
    pub bytes_out: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Traffic {
    /// A topic stays until it is deleted, so that its counters do not fall when a replica moves away.
    topics: BTreeMap<TopicId, TopicTraffic>,
    replication_bytes_in: u64,
    replication_bytes_out: u64,
    produced_bytes: u64,
    consumed_bytes: u64,
}

impl Traffic {
    /// Counts a batch that a leader has accepted, unless it is a duplicate.
    pub(super) fn count_accepted(&mut self, topic: TopicId, accepted: Accepted, bytes: usize) {
        if let (Accepted::Append { base, end, .. }, Some(traffic)) = (accepted, self.topics.get_mut(&topic)) {
            self.produced_bytes += bytes as u64;
            traffic.bytes_in += bytes as u64;
            traffic.records_in += end.abs_diff(base);
        }
    }

    pub(super) fn count_fetched(&mut self, bytes: usize) {
        self.replication_bytes_in += bytes as u64;
    }

    pub(super) fn count_sent_to_follower(&mut self, bytes: u64) {
        self.replication_bytes_out += bytes;
    }

    pub(super) fn count_consumed(&mut self, topic: TopicId, bytes: u64) {
        let traffic = self.topics.get_mut(&topic).expect("a hosted topic is counted");
        traffic.bytes_out += bytes;
        self.consumed_bytes += bytes;
    }

    pub(super) fn add_topic(&mut self, topic: TopicId) {
        self.topics.entry(topic).or_default();
    }

    pub(super) fn remove_topic(&mut self, topic: TopicId) {
        self.topics.remove(&topic);
    }

    /// `None` if this process has never had a replica of the topic.
    pub(crate) fn of_topic(&self, topic: TopicId) -> Option<TopicTraffic> {
        self.topics.get(&topic).copied()
    }

    /// The record bytes that all replicas have received, and those that they have sent.
    pub(crate) fn network_bytes(&self) -> (u64, u64) {
        (self.produced_bytes + self.replication_bytes_in, self.consumed_bytes + self.replication_bytes_out)
    }

    /// Record bytes fetched from leaders, and sent to followers.
    pub(crate) fn replication_bytes(&self) -> (u64, u64) {
        (self.replication_bytes_in, self.replication_bytes_out)
    }
}
