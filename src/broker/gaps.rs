//! Gaps in an idempotent producer's sequence that this broker caused by rejecting a batch with a retriable error.
//!
//! A producer has several batches in flight. If one is rejected and the condition clears before the next is handled,
//! the next is out of sequence, and Apache Kafka returns OUT_OF_ORDER_SEQUENCE_NUMBER. librdkafka then bumps its epoch
//! and renumbers all unacknowledged batches in all partitions (`rd_kafka_handle_idempotent_Produce_error`), which
//! duplicates batches that a previous leader appended but did not acknowledge. So the batch right after a rejected one
//! also gets a retriable error, and a gap is reported only when the producer is not about to fill it.

use crate::record::BatchHeader;
use crate::record::batch::add_sequence;
use crate::types::{Partition, ProducerId, TopicId};
use std::collections::BTreeSet;

/// Minimum number of rejections remembered; the maximum is twice that. An entry matters only while the next batch is in
/// flight.
const REFUSALS_MAX: usize = 10_000;

/// Identifies a batch by producer, partition and base sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    producer: ProducerId,
    epoch: i16,
    /// Zero if this node does not know the topic yet.
    topic: TopicId,
    partition: Partition,
    sequence: i32,
}

/// The sequence range of an idempotent producer's batch.
#[derive(Clone, Copy, Debug)]
pub struct Sequenced {
    at: Place,
    next_sequence: i32,
}

impl Sequenced {
    /// `None` if the bytes are not a batch or have no producer id. `topic` is `None` if it is unknown here.
    pub fn of(topic: Option<TopicId>, partition: Partition, batch: &[u8]) -> Option<Sequenced> {
        let header = BatchHeader::peek(batch).ok().filter(BatchHeader::has_producer)?;
        let at = Place {
            producer: header.producer_id,
            epoch: header.producer_epoch,
            topic: topic.unwrap_or(TopicId::ZERO),
            partition,
            sequence: header.base_sequence,
        };
        Some(Sequenced { at, next_sequence: add_sequence(header.last_sequence(), 1) })
    }
}

/// The keys of the batches that directly follow rejected ones.
#[derive(Debug, Default)]
pub struct Gaps {
    recent: BTreeSet<Place>,
    older: BTreeSet<Place>,
}

impl Gaps {
    /// Records a batch that was rejected with a retriable error.
    pub fn open(&mut self, refused: Sequenced) {
        if self.recent.len() == REFUSALS_MAX {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.insert(Place { sequence: refused.next_sequence, ..refused.at });
    }

    /// Whether this batch directly follows a rejected one. True once per rejection: if its retry is still out of
    /// sequence, the gap is real and the producer must be informed.
    pub fn excuse(&mut self, batch: Sequenced) -> bool {
        let places = [batch.at, Place { topic: TopicId::ZERO, ..batch.at }];
        places.iter().any(|place| self.recent.remove(place) || self.older.remove(place))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{Builder, Codec};

    const TOPIC: Option<TopicId> = Some(crate::types::Uuid([1; 16]));

    /// A batch of two records.
    fn batch(topic: Option<TopicId>, producer: ProducerId, sequence: i32) -> Sequenced {
        let mut builder = Builder::new(Codec::None, None);
        builder.set_producer(producer, 0, sequence);
        (0..2).for_each(|_| builder.push(0, None, None, &[]));
        Sequenced::of(topic, 0, &builder.finish()).expect("the batch has a producer id")
    }

    #[test]
    fn only_the_next_batch_is_excused_and_only_once() {
        let mut gaps = Gaps::default();
        gaps.open(batch(TOPIC, 7, i32::MAX - 1));
        let other_topic = Some(crate::types::Uuid([2; 16]));
        for other in [batch(TOPIC, 7, i32::MAX - 1), batch(TOPIC, 7, 2), batch(TOPIC, 8, 0), batch(other_topic, 7, 0)] {
            assert!(!gaps.excuse(other), "{other:?}");
        }
        assert_eq!([(); 2].map(|()| gaps.excuse(batch(TOPIC, 7, 0))), [true, false]);
    }

    #[test]
    fn the_oldest_refusals_are_forgotten() {
        let mut gaps = Gaps::default();
        let last = 2 * REFUSALS_MAX as ProducerId;
        (0..=last).for_each(|producer| gaps.open(batch(TOPIC, producer, 0)));
        assert_eq!([0, last / 2, last].map(|producer| gaps.excuse(batch(TOPIC, producer, 2))), [false, true, true]);
    }
}
