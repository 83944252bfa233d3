//! Builds the dead letters of a range, one batch at a time.
//!
//! A member acquires ranges of offsets, which may include transaction markers and offsets that compaction has removed.
//! A marker gets no dead letter. A removed offset gets one only if a member rejected it, having seen a record there.

use super::{DeadLetterCause, DeadLetters};
use kq_base::record::builder::HeaderRef;
use kq_base::record::{Builder, Codec, HEADER_BYTES, Record, decode};
use kq_base::types::{Millis, Offset};

/// A batch takes no further dead letter at this size.
const BATCH_BYTES_MAX: usize = 1 << 20;
/// The header with the timestamp of the record that failed. It distinguishes a later record at the same offset.
const TIMESTAMP_HEADER: &str = "__dlq.errors.timestamp";

#[derive(Debug)]
pub(super) struct Batcher {
    topic: String,
    topic_id: String,
    partition: String,
    group: String,
    delivery_count: String,
    cause: DeadLetterCause,
    next_offset: Offset,
    last_offset: Offset,
    builder: Builder,
    timestamp: Millis,
    /// The dead-letter topic's `max.message.bytes`.
    max_bytes: usize,
    /// Dead letters get the keys and values of their records.
    copies_records: bool,
    is_full: bool,
    /// The number of dead letters in all batches so far.
    count: u64,
}

impl Batcher {
    /// `topic` is the name of the source topic.
    pub(crate) fn new(topic: &str, range: &DeadLetters) -> Batcher {
        Batcher {
            topic: topic.to_owned(),
            topic_id: range.key.topic_id.to_text(),
            partition: range.key.partition.to_string(),
            group: range.key.group.to_string(),
            delivery_count: range.delivery_count.to_string(),
            cause: range.cause,
            next_offset: range.first_offset,
            last_offset: range.last_offset,
            builder: Builder::new(Codec::None, None),
            timestamp: 0,
            max_bytes: 0,
            copies_records: false,
            is_full: false,
            count: 0,
        }
    }

    /// The first offset that remains to be handled.
    pub(crate) fn next_offset(&self) -> Offset {
        self.next_offset
    }

    /// The offsets that remain to be handled.
    pub(crate) fn remaining(&self) -> std::ops::Range<Offset> {
        self.next_offset..self.last_offset + 1
    }

    pub(crate) fn count(&self) -> u64 {
        self.count
    }

    pub(crate) fn copies_records(&self) -> bool {
        self.copies_records
    }

    /// Whether every offset of the range is handled.
    pub(crate) fn is_done(&self) -> bool {
        self.next_offset > self.last_offset
    }

    /// Whether the current batch takes no more dead letters.
    pub(crate) fn is_batch_complete(&self) -> bool {
        self.is_full || self.is_done()
    }

    pub(crate) fn begin_batch(&mut self, timestamp: Millis, max_bytes: usize, copies_records: bool) {
        self.timestamp = timestamp;
        self.max_bytes = max_bytes;
        self.copies_records = copies_records;
        self.is_full = false;
    }

    /// `None` if the batch has no dead letter.
    pub(crate) fn take_batch(&mut self) -> Option<Vec<u8>> {
        let builder = std::mem::replace(&mut self.builder, Builder::new(Codec::None, None));
        (!builder.is_empty()).then(|| builder.finish())
    }

    /// Adds dead letters with only headers for the offsets below `end`, as far as they fit.
    pub(crate) fn push_headers_until(&mut self, end: Offset) {
        while self.next_offset < end && !self.is_batch_complete() {
            self.push(None);
        }
    }

    /// Passes over the offsets below `end`.
    pub(crate) fn skip_until(&mut self, end: Offset) {
        if !self.is_full {
            self.next_offset = self.next_offset.max(end);
        }
    }

    /// Handles the offsets below `end`, which compaction has removed.
    pub(crate) fn push_compacted_until(&mut self, end: Offset) {
        match self.cause {
            DeadLetterCause::Rejected => self.push_headers_until(end),
            DeadLetterCause::DeliveryLimit => self.skip_until(end),
        }
    }

    /// Adds dead letters for the records of `source`, an uncompressed batch that ends at `end`, as far as they fit.
    pub(crate) fn push_records(&mut self, source: &[u8], end: Offset) {
        let Ok(decoded) = decode(source, 0) else { return self.push_headers_until(end) };
        for record in decoded.iter() {
            let Ok(record) = record else { return self.push_headers_until(end) };
            self.push_compacted_until(record.offset);
            if self.is_batch_complete() {
                return;
            }
            if record.offset == self.next_offset {
                self.push(Some(&record));
            }
        }
        self.push_compacted_until(end);
    }

    /// Adds the next dead letter, or marks the batch as full. A record that the topic would refuse is left out.
    fn push(&mut self, record: Option<&Record<'_>>) {
        let (key, value) = record.map_or((None, None), |record| (record.key, record.value));
        let timestamp = record.map(|record| record.timestamp.to_string());
        let offset = self.next_offset.to_string();
        // Kafka's texts, which applications match on.
        let message = match self.cause {
            DeadLetterCause::Rejected => "Offset rejected by client.",
            DeadLetterCause::DeliveryLimit => "Offset delivery count exceeded the threshold.",
        };
        let headers = [
            ("__dlq.errors.topic", self.topic.as_str()),
            ("__dlq.errors.partition", self.partition.as_str()),
            ("__dlq.errors.offset", offset.as_str()),
            ("__dlq.errors.group", self.group.as_str()),
            ("__dlq.errors.delivery.count", self.delivery_count.as_str()),
            ("__dlq.errors.message", message),
            ("__dlq.errors.topic.id", self.topic_id.as_str()),
        ];
        let headers = headers.into_iter().chain(timestamp.as_deref().map(|text| (TIMESTAMP_HEADER, text)));
        let headers: Vec<HeaderRef<'_>> =
            headers.map(|(name, text)| (name.as_bytes(), Some(text.as_bytes()))).collect();
        let fits = HEADER_BYTES + Builder::size_of(key, value, &headers) <= self.max_bytes;
        let (key, value) = if self.copies_records && fits { (key, value) } else { (None, None) };
        let size = self.builder.size() + Builder::size_of(key, value, &headers);
        if size > self.max_bytes.min(BATCH_BYTES_MAX) && !self.builder.is_empty() {
            self.is_full = true;
            return;
        }
        self.builder.push(self.timestamp, key, value, &headers);
        self.next_offset += 1;
        self.count += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::DeadLetterCause::{DeliveryLimit, Rejected};
    use super::*;
    use kq_base::types::Uuid;
    use kq_share::SharePartitionKey;

    fn batcher(first_offset: Offset, last_offset: Offset, cause: DeadLetterCause) -> Batcher {
        let key = SharePartitionKey { group: "g".into(), topic_id: Uuid::ZERO, partition: 3 };
        Batcher::new("t", &DeadLetters { key, first_offset, last_offset, delivery_count: 2, cause })
    }

    /// A batch at offset 10, from the offset delta and the value size of each record.
    fn source(records: &[(i32, usize)]) -> Vec<u8> {
        let mut builder = Builder::new(Codec::None, None);
        builder.set_position(10, 0);
        for &(delta, size) in records {
            builder.push_at(delta, 0, Some("k".as_bytes()), Some(vec![0; size].as_slice()), &[]);
        }
        builder.finish()
    }

    /// The value sizes of the dead letters for offsets 9 to 14, by batch.
    fn value_sizes(source: &[u8], max_bytes: usize, cause: DeadLetterCause) -> Vec<Vec<Option<usize>>> {
        let mut batcher = batcher(9, 14, cause);
        let mut batches = Vec::new();
        while !batcher.is_done() {
            batcher.begin_batch(0, max_bytes, true);
            batcher.push_records(source, 15);
            let Some(batch) = batcher.take_batch() else { break };
            assert!(batch.len() <= max_bytes);
            let decoded = decode(&batch, 0).unwrap();
            batches.push(decoded.iter().map(|record| record.unwrap().value.map(<[u8]>::len)).collect());
        }
        batches
    }

    #[test]
    fn a_dead_letter_has_its_origin_and_a_copy_of_only_its_record() {
        let mut batcher = batcher(11, 11, Rejected);
        batcher.begin_batch(77, 1_000, true);
        batcher.push_records(&source(&[(0, 1), (1, 2), (2, 3)]), 13);
        let batch = batcher.take_batch().unwrap();
        let decoded = decode(&batch, 0).unwrap();
        let record = decoded.iter().next().unwrap().unwrap();
        assert_eq!((decoded.header.count, record.timestamp), (1, 77));
        assert_eq!((record.key, record.value), (Some("k".as_bytes()), Some([0_u8; 2].as_slice())));
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let headers: Vec<String> =
            record.headers.map(|(name, value)| format!("{}={}", text(name), text(value.unwrap()))).collect();
        let expected = [
            "topic=t",
            "partition=3",
            "offset=11",
            "group=g",
            "delivery.count=2",
            "message=Offset rejected by client.",
            "topic.id=AAAAAAAAAAAAAAAAAAAAAA",
            "timestamp=0",
        ];
        assert_eq!(headers, expected.map(|header| format!("__dlq.errors.{header}")));
    }

    #[test]
    fn missing_and_unreadable_records_get_headers_only() {
        let compacted = source(&[(0, 5), (3, 6)]);
        assert_eq!(value_sizes(&compacted, 9_000, Rejected), [[None, Some(5), None, None, Some(6), None]]);
        for cause in [Rejected, DeliveryLimit] {
            assert_eq!(value_sizes(&[0; 100], 9_000, cause), [[None; 6]]);
        }
    }

    #[test]
    fn compacted_offsets_do_not_reach_the_delivery_limit() {
        assert_eq!(value_sizes(&source(&[(0, 5), (3, 6)]), 9_000, DeliveryLimit), [[Some(5), Some(6)]]);
        let large = source(&[(0, 3_000), (3, 3_001)]);
        assert_eq!(value_sizes(&large, 5_000, DeliveryLimit), [[Some(3_000)], [Some(3_001)]]);
        assert!(value_sizes(&source(&[(7, 1)]), 9_000, DeliveryLimit).is_empty());
    }

    #[test]
    fn batches_stay_within_the_topics_limit() {
        let large = source(&[(0, 3_000), (1, 3_001), (2, 5_000)]);
        assert_eq!(
            value_sizes(&large, 5_000, Rejected),
            [vec![None, Some(3_000)], vec![Some(3_001), None, None, None]]
        );
    }
}
