//! First batches of idempotent producers that arrive just before this node learns that it hosts the partition. The
//! producer retries such a batch, and its later batches must not be accepted ahead of the retry.

use super::ReplicaManager;
use super::first_batches::IN_FLIGHT_WINDOW_MS;
use crate::event::LogName;
use crate::record::BatchHeader;
use crate::record::producer::Producers;
use crate::types::{Millis, Partition, TopicId};
use std::collections::VecDeque;

/// Maximum number of batches remembered. The oldest are evicted first.
const BATCHES_MAX: usize = 10_000;
/// Kafka's limit on the length of a topic name.
const NAME_BYTES_MAX: usize = 249;

/// How a Produce request identifies a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TopicRef {
    /// By name, up to v12.
    Name(String),
    /// By id, from v13.
    Id(TopicId),
}

/// The rejected first batches, oldest first.
#[derive(Debug, Default)]
pub(super) struct PreLeadershipBatches(VecDeque<(Millis, TopicRef, Partition, BatchHeader)>);

impl PreLeadershipBatches {
    /// Moves the entries for a newly hosted partition into `overtaken`, the producers whose first batch it must expect.
    pub(super) fn move_to_partition(&mut self, now: Millis, name: &LogName, rejected_producers: &mut Producers) {
        self.expire(now);
        self.0.retain(|(at, topic, partition, header)| {
            let is_match = *partition == name.partition
                && match topic {
                    TopicRef::Name(topic) => *topic == name.topic,
                    TopicRef::Id(id) => *id == name.topic_id,
                };
            if is_match {
                rejected_producers.apply_rejected(header, *at);
            }
            !is_match
        });
    }

    fn expire(&mut self, now: Millis) {
        while self.0.pop_front_if(|(at, ..)| now.saturating_sub(*at) >= IN_FLIGHT_WINDOW_MS).is_some() {}
    }
}

impl ReplicaManager {
    /// Records a batch that was rejected because this node does not host its partition yet.
    pub fn record_unhosted_batch(&mut self, now: Millis, topic: TopicRef, partition: Partition, batch: &[u8]) {
        // Bytes that are no batch name no producer.
        let Ok(header) = BatchHeader::peek(batch) else { return };
        let is_name_too_long = matches!(&topic, TopicRef::Name(name) if name.len() > NAME_BYTES_MAX);
        if header.base_sequence != 0 || is_name_too_long {
            return;
        }
        self.pre_leadership_batches.expire(now);
        if self.pre_leadership_batches.0.len() == BATCHES_MAX {
            self.pre_leadership_batches.0.pop_front();
        }
        self.pre_leadership_batches.0.push_back((now, topic, partition, header));
    }
}
