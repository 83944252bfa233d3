//! Gaps in an idempotent producer's sequence that this broker caused by rejecting a batch with a retriable error.
//!
//! A producer has several batches in flight. If one is rejected and the condition clears before the next is handled,
//! the next is out of sequence, and Apache Kafka returns OUT_OF_ORDER_SEQUENCE_NUMBER. librdkafka then bumps its epoch
//! and renumbers all unacknowledged batches in all partitions (`rd_kafka_handle_idempotent_Produce_error`), which
//! duplicates batches that a previous leader appended but did not acknowledge. So the batch right after a rejected one
//! also gets a retriable error, and a gap is reported only when the producer is not about to fill it.

use kq_base::record::BatchHeader;
use kq_base::record::batch::add_sequence;
use kq_base::types::{Partition, ProducerId, TopicId};
use std::collections::BTreeSet;

/// Minimum number of rejections remembered; the maximum is twice that. An entry matters only while the next batch is in
/// flight.
const REJECTIONS_MAX: usize = 10_000;

/// Identifies a batch by producer, partition and base sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct BatchKey {
    producer: ProducerId,
    epoch: i16,
    /// Zero if this node does not know the topic yet.
    topic: TopicId,
    partition: Partition,
    sequence: i32,
}

/// The sequence range of an idempotent producer's batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SequenceRange {
    start: BatchKey,
    next_sequence: i32,
}

impl SequenceRange {
    /// `None` if the bytes are not a batch or have no producer id. `topic` is `None` if it is unknown here.
    pub(crate) fn of(topic: Option<TopicId>, partition: Partition, batch: &[u8]) -> Option<SequenceRange> {
        let header = BatchHeader::peek(batch).ok().filter(BatchHeader::has_producer)?;
        let at = BatchKey {
            producer: header.producer_id,
            epoch: header.producer_epoch,
            topic: topic.unwrap_or(TopicId::ZERO),
            partition,
            sequence: header.base_sequence,
        };
        Some(SequenceRange { start: at, next_sequence: add_sequence(header.last_sequence(), 1) })
    }
}

/// The keys of the batches that directly follow rejected ones.
#[derive(Debug, Default)]
pub(crate) struct RejectedSequences {
    recent: BTreeSet<BatchKey>,
    older: BTreeSet<BatchKey>,
}

impl RejectedSequences {
    /// Records a batch that was rejected with a retriable error.
    pub(crate) fn record(&mut self, refused: SequenceRange) {
        if self.recent.len() == REJECTIONS_MAX {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.insert(BatchKey { sequence: refused.next_sequence, ..refused.start });
    }

    /// Whether this batch directly follows a rejected one. True once per rejection: if its retry is still out of
    /// sequence, the gap is real and the producer must be informed.
    pub(crate) fn take_if_follows_rejected(&mut self, batch: SequenceRange) -> bool {
        let keys = [batch.start, BatchKey { topic: TopicId::ZERO, ..batch.start }];
        keys.iter().any(|key| self.recent.remove(key) || self.older.remove(key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::record::{Builder, Codec};

    const TOPIC: Option<TopicId> = Some(kq_base::types::Uuid([1; 16]));

    /// A batch of two records.
    fn batch(topic: Option<TopicId>, producer: ProducerId, sequence: i32) -> SequenceRange {
        let mut builder = Builder::new(Codec::None, None);
        builder.set_producer(producer, 0, sequence);
        (0..2).for_each(|_| builder.push(0, None, None, &[]));
        SequenceRange::of(topic, 0, &builder.finish()).expect("the batch has a producer id")
    }

    #[test]
    fn only_the_batch_after_a_rejected_one_matches_and_only_once() {
        let mut gaps = RejectedSequences::default();
        gaps.record(batch(TOPIC, 7, i32::MAX - 1));
        let other_topic = Some(kq_base::types::Uuid([2; 16]));
        for other in [batch(TOPIC, 7, i32::MAX - 1), batch(TOPIC, 7, 2), batch(TOPIC, 8, 0), batch(other_topic, 7, 0)] {
            assert!(!gaps.take_if_follows_rejected(other), "{other:?}");
        }
        assert_eq!([(); 2].map(|()| gaps.take_if_follows_rejected(batch(TOPIC, 7, 0))), [true, false]);
    }

    #[test]
    fn the_oldest_rejections_are_evicted() {
        let mut gaps = RejectedSequences::default();
        let last = 2 * REJECTIONS_MAX as ProducerId;
        (0..=last).for_each(|producer| gaps.record(batch(TOPIC, producer, 0)));
        assert_eq!(
            [0, last / 2, last].map(|producer| gaps.take_if_follows_rejected(batch(TOPIC, producer, 2))),
            [false, true, true]
        );
    }
}
