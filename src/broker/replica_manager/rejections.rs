//! [`Rejections`]: the batches of idempotent producers that this broker has rejected with a retriable error, as far as no
//! single replica can remember them. The producer retries such a batch, and its later batches are already in flight.
//!
//! Those must not be accepted ahead of the retry, even if this node did not host the partition when the first one arrived.
//! Nor must they get [a fatal sequence error](super::rejected_sequences).

use super::first_batches::IN_FLIGHT_WINDOW_MS;
use super::{BatchRejection, RejectedSequences, SequenceRange};
use kq_base::event::LogName;
use kq_base::record::BatchHeader;
use kq_base::record::producer::Producers;
use kq_base::types::{ErrorCode, Millis, Partition, TopicId};
use std::collections::VecDeque;

/// Maximum number of batches remembered. The oldest are evicted first.
const BATCHES_MAX: usize = 10_000;
/// Kafka's limit on the length of a topic name.
const NAME_BYTES_MAX: usize = 249;

/// How a Produce request identifies a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TopicRef {
    /// By name, up to v12.
    Name(String),
    /// By id, from v13.
    Id(TopicId),
}

#[derive(Debug, Default)]
pub(crate) struct Rejections {
    /// The first batches for partitions that were not hosted, oldest first.
    unhosted: VecDeque<(Millis, TopicRef, Partition, BatchHeader)>,
    sequences: RejectedSequences,
}

impl Rejections {
    /// Tracks the sequence gap left by a retriable error, and makes the next batch's sequence error retriable too.
    pub(crate) fn track_sequence_gap(
        &mut self,
        batch: Option<SequenceRange>,
        mut rejection: BatchRejection,
    ) -> BatchRejection {
        let Some(batch) = batch else { return rejection };
        if rejection.code == ErrorCode::OutOfOrderSequenceNumber && self.sequences.take_if_follows_rejected(batch) {
            // Every client treats this error as "nothing was written, retry".
            rejection =
                BatchRejection::new(ErrorCode::NotEnoughReplicas, "the previous batch was rejected; retry both");
        }
        if rejection.code.is_retriable() {
            self.sequences.record(batch);
        }
        rejection
    }

    /// Records a batch that was rejected because this node does not host its partition yet.
    pub(crate) fn record_unhosted_batch(&mut self, now: Millis, topic: TopicRef, partition: Partition, batch: &[u8]) {
        // Bytes that are no batch name no producer.
        let Ok(header) = BatchHeader::peek(batch) else { return };
        let is_name_too_long = matches!(&topic, TopicRef::Name(name) if name.len() > NAME_BYTES_MAX);
        if header.base_sequence != 0 || is_name_too_long {
            return;
        }
        self.expire(now);
        if self.unhosted.len() == BATCHES_MAX {
            self.unhosted.pop_front();
        }
        self.unhosted.push_back((now, topic, partition, header));
    }

    /// The producers whose first batch a newly hosted partition must expect.
    pub(super) fn take_unhosted(&mut self, now: Millis, name: &LogName) -> Producers {
        self.expire(now);
        let mut rejected_producers = Producers::new();
        self.unhosted.retain(|(at, topic, partition, header)| {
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
        rejected_producers
    }

    fn expire(&mut self, now: Millis) {
        while self.unhosted.pop_front_if(|(at, ..)| now.saturating_sub(*at) >= IN_FLIGHT_WINDOW_MS).is_some() {}
    }
}
