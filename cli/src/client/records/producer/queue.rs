//! The sender's state: a batch queue for each partition and a connection to each leader.

use super::config::Compression;
use crate::connection::Link;
use kq_base::record::batch::add_sequence;
use kq_base::record::{BatchHeader, Builder, Codec, decode};
use std::collections::VecDeque;
use std::ops::Range;
use std::time::Instant;

/// The codecs that are tried for a record that is too large. One of them is the best for almost any data.
const STRONGEST: [Compression; 3] = [
    Compression { codec: Codec::None, level: None },
    Compression { codec: Codec::Gzip, level: Some(9) },
    Compression { codec: Codec::Zstd, level: Some(12) },
];

/// A sealed batch.
pub(crate) struct Batch {
    /// The encoded batch.
    pub bytes: Vec<u8>,
    /// Number of records sealed before this batch, used to restore the order on retry.
    pub order: u64,
    /// When the batch was sealed.
    pub sealed_at: Instant,
    /// Number of times that the broker has rejected the batch.
    pub tries: u64,
}

impl Batch {
    pub(crate) fn header(&self) -> BatchHeader {
        BatchHeader::peek(&self.bytes).expect("a sealed batch has a header")
    }

    pub(crate) fn records(&self) -> u64 {
        self.header().count as u64
    }

    /// Splits the batch in two, keeping the sequence numbers. Returns no batches if it cannot be decoded.
    pub(crate) fn halves(&self, compression: Compression) -> Vec<Batch> {
        let count = self.header().count;
        [0..count / 2, count / 2..count].into_iter().filter_map(|records| self.part(records, compression)).collect()
    }

    /// The same records with the codec that suits them best, if that makes the batch smaller.
    pub(crate) fn shrunk(&self) -> Option<Batch> {
        let all = STRONGEST.into_iter().filter_map(|compression| self.part(0..self.header().count, compression));
        all.min_by_key(|batch| batch.bytes.len()).filter(|batch| batch.bytes.len() < self.bytes.len())
    }

    fn part(&self, records: Range<i32>, compression: Compression) -> Option<Batch> {
        let decoded = decode(&self.bytes, usize::MAX).ok()?;
        let header = decoded.header;
        let mut builder = Builder::new(compression.codec, compression.level);
        for record in decoded.iter().flatten().skip(records.start as usize).take(records.len()) {
            let headers: Vec<_> = record.headers.clone().collect();
            builder.push(record.timestamp, record.key, record.value, &headers);
        }
        if header.has_producer() {
            let sequence = add_sequence(header.base_sequence, records.start);
            builder.set_producer(header.producer_id, header.producer_epoch, sequence);
        }
        if header.is_transactional() {
            builder.set_transactional();
        }
        let order = self.order + records.start as u64;
        Some(Batch { bytes: builder.finish(), order, sealed_at: self.sealed_at, tries: 0 })
    }
}

/// The batches of one partition that have not been sent yet.
pub(crate) struct PartitionQueue {
    pub index: i32,
    /// The batch being filled, and when it was opened.
    pub open: Option<(Builder, Instant)>,
    /// Sealed batches, in send order.
    pub ready: VecDeque<Batch>,
    /// The sequence number of the next batch's first record.
    pub next_sequence: i32,
    /// Whether the partition has a leader according to the latest metadata.
    pub has_leader: bool,
}

impl PartitionQueue {
    pub(crate) fn new(index: i32) -> PartitionQueue {
        PartitionQueue { index, open: None, ready: VecDeque::new(), next_sequence: 0, has_leader: true }
    }
}

/// A connection to a leader, with its in-flight requests.
pub(crate) struct LeaderConnection {
    pub link: Link,
    /// The in-flight requests, oldest first. Each holds its batches and their partition queue indexes.
    pub in_flight: VecDeque<Vec<(usize, Batch)>>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::record::check_produced;

    #[test]
    fn halves_keep_records_and_sequence_numbers() {
        let mut builder = Builder::new(Codec::Gzip, None);
        (0..5).for_each(|i| builder.push(i, Some(b"k"), Some(&[i as u8]), &[(b"h", None)]));
        builder.set_producer(9, 2, i32::MAX - 1);
        builder.set_transactional();
        let batch = Batch { bytes: builder.finish(), order: 3, sealed_at: Instant::now(), tries: 1 };
        let halves = batch.halves(Compression { codec: Codec::Zstd, level: None });
        assert!(halves.iter().all(|half| half.header().is_transactional()));
        let shown: Vec<_> = halves
            .iter()
            .map(|half| check_produced(&half.bytes).unwrap())
            .map(|h| (h.count, h.producer_id, h.base_sequence, h.last_sequence()))
            .collect();
        assert_eq!(shown, [(2, 9, i32::MAX - 1, i32::MAX), (3, 9, 0, 2)]);
        assert_eq!(
            halves.iter().map(|half| half.order).collect::<Vec<_>>(),
            [3, 5],
            "the halves keep their position relative to other batches"
        );
        let values: Vec<u8> = halves
            .iter()
            .flat_map(|half| {
                decode(&half.bytes, 1000).unwrap().iter().map(|r| r.unwrap().value.unwrap()[0]).collect::<Vec<_>>()
            })
            .collect();
        assert_eq!(values, [0, 1, 2, 3, 4]);
    }
}
