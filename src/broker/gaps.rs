//! Gaps in an idempotent producer's sequence that this node has made itself, by telling it to send a batch again.
//!
//! A producer has several batches on their way. When one is refused for now and the trouble ends before the next one is looked
//! at, that one does not fit. Apache Kafka answers OUT_OF_ORDER_SEQUENCE_NUMBER. librdkafka then raises its epoch and numbers
//! anew all that is not acknowledged, in all partitions (`rd_kafka_handle_idempotent_Produce_error`): what a leader before
//! had taken, and not answered, is in the log twice. So a batch directly behind a refused one is to be sent again as well, and
//! the producer hears of a gap only when it is not about to fill it.

use crate::record::BatchHeader;
use crate::record::batch::add_sequence;
use crate::types::{Partition, ProducerId, TopicId};
use std::collections::BTreeSet;

/// At least so many refusals are remembered, and at most twice as many. One matters while the next batch is on its way.
const REFUSALS_MAX: usize = 10_000;

/// Where a batch begins, among all batches of all producers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    producer: ProducerId,
    epoch: i16,
    /// Zero where this node does not know the topic yet.
    topic: TopicId,
    partition: Partition,
    sequence: i32,
}

/// A batch of an idempotent producer: where it begins, and where the next one does.
#[derive(Clone, Copy, Debug)]
pub struct Sequenced {
    at: Place,
    next_sequence: i32,
}

impl Sequenced {
    /// `None` for bytes that are no batch, or one without a producer. `topic` is none where it is not known here.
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

/// The places directly behind refused batches.
#[derive(Debug, Default)]
pub struct Gaps {
    recent: BTreeSet<Place>,
    older: BTreeSet<Place>,
}

impl Gaps {
    /// Its producer is told to send this batch again.
    pub fn open(&mut self, refused: Sequenced) {
        if self.recent.len() == REFUSALS_MAX {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.insert(Place { sequence: refused.next_sequence, ..refused.at });
    }

    /// Whether the batch before this one was refused. It says so once for each refusal: if this one comes again and still
    /// does not fit, its producer has nothing to put before it, and must hear that.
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
        Sequenced::of(topic, 0, &builder.finish()).expect("it has a producer")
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
