//! The record batches of one read: which offsets they cover, which are aborted, and which a response needs.

use crate::record::{self, RecordError};
use crate::share::partition::{AcquiredRange, LogBatch};
use crate::types::{Offset, ProducerId};
use std::collections::BTreeSet;

#[derive(Debug)]
pub(super) struct ReadBatches {
    bytes: Vec<u8>,
    batches: Vec<LogBatch>,
    /// The position of each batch in `bytes`, and then the end of the last one.
    positions: Vec<usize>,
}

impl ReadBatches {
    /// `aborted` has the producer and first offset of each aborted transaction that overlaps the read, by first offset.
    pub fn parse(bytes: Vec<u8>, aborted: &[(ProducerId, Offset)]) -> Result<Self, RecordError> {
        let (mut batches, mut positions, mut end) = (Vec::new(), vec![0], 0);
        let (mut upcoming, mut aborting) = (aborted.iter().peekable(), BTreeSet::new());
        for batch in record::batches(&bytes) {
            let (header, content) = batch?;
            let last_offset = header.last_offset();
            while let Some((producer, _)) = upcoming.next_if(|(_, first)| *first <= last_offset) {
                aborting.insert(*producer);
            }
            if header.is_control() {
                aborting.remove(&header.producer_id);
            }
            let aborted = header.is_transactional() && aborting.contains(&header.producer_id);
            batches.push(LogBatch { first_offset: header.base_offset, last_offset, aborted });
            end += content.len();
            positions.push(end);
        }
        Ok(ReadBatches { bytes, batches, positions })
    }

    pub fn batches(&self) -> &[LogBatch] {
        &self.batches
    }

    /// The average size of an offset, rounded up. `None` if there is no batch.
    pub fn bytes_per_offset(&self) -> Option<u64> {
        let offsets = self.batches.last()?.last_offset.abs_diff(self.batches.first()?.first_offset) + 1;
        Some((self.bytes.len() as u64).div_ceil(offsets))
    }

    /// Only the batches in which something was acquired. Records that wait leave many others between them.
    pub fn into_sparse_records(mut self, acquired: &[AcquiredRange]) -> Vec<u8> {
        let mut length = 0;
        for (batch, bounds) in self.batches.iter().zip(self.positions.windows(2)) {
            let next = acquired.get(acquired.partition_point(|range| range.last_offset < batch.first_offset));
            if next.is_some_and(|range| range.first_offset <= batch.last_offset) {
                if bounds[0] != length {
                    self.bytes.copy_within(bounds[0]..bounds[1], length);
                }
                length += bounds[1] - bounds[0];
            }
        }
        self.bytes.truncate(length);
        self.bytes.shrink_to_fit();
        self.bytes
    }

    /// The bytes without the leading and trailing batches in which nothing was acquired.
    pub fn into_records(self, acquired: &[AcquiredRange]) -> Vec<u8> {
        let (Some(first), Some(last)) = (acquired.first(), acquired.last()) else { return Vec::new() };
        let from = self.batches.partition_point(|batch| batch.last_offset < first.first_offset);
        let upto = self.batches.partition_point(|batch| batch.first_offset <= last.last_offset);
        let (start, end) = (self.positions[from], self.positions[upto]);
        if end - start == self.bytes.len() { self.bytes } else { self.bytes[start..end].to_vec() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{Builder, Codec, Marker};

    /// Transactional batches of one record each, from offset 0. A negative producer stands for that producer's marker.
    fn log(producers: &[ProducerId]) -> Vec<Vec<u8>> {
        let batch = |(offset, producer): (Offset, &ProducerId)| {
            let mut builder = Builder::new(Codec::None, None);
            builder.set_producer(producer.abs(), 0, 0);
            builder.set_transactional();
            builder.push(0, None, None, &[]);
            let marker = Marker { producer_id: producer.abs(), producer_epoch: 0, coordinator_epoch: 0, commit: false };
            let mut bytes = if *producer < 0 { marker.encode(0) } else { builder.finish() };
            bytes[..8].copy_from_slice(&offset.to_be_bytes());
            bytes
        };
        (0..).zip(producers).map(batch).collect()
    }

    #[test]
    fn a_transaction_is_aborted_from_its_first_offset_to_its_marker() {
        let read = ReadBatches::parse(log(&[7, -7, 7, 8, 7, -7, 7]).concat(), &[(7, 2)]).unwrap();
        let aborted = read.batches().iter().filter(|batch| batch.aborted).map(|batch| batch.first_offset);
        assert_eq!(aborted.collect::<Vec<_>>(), [2, 4]);
    }

    #[test]
    fn a_response_has_the_batches_from_the_first_acquired_offset_to_the_last() {
        let batches = log(&[7; 5]);
        let records = |offsets: &[Offset]| {
            let range = |at: &Offset| AcquiredRange { first_offset: *at, last_offset: *at, delivery_count: 1 };
            let acquired: Vec<AcquiredRange> = offsets.iter().map(range).collect();
            ReadBatches::parse(batches.concat(), &[]).unwrap().into_records(&acquired)
        };
        assert_eq!(records(&[1, 3]), batches[1..4].concat());
        assert_eq!(records(&[0, 4]), batches.concat());
        assert!(records(&[]).is_empty());
    }

    #[test]
    fn a_sparse_response_has_only_batches_with_acquired_offsets() {
        let batches = log(&[7; 5]);
        let acquired = [1, 3].map(|at| AcquiredRange { first_offset: at, last_offset: at, delivery_count: 1 });
        let records = ReadBatches::parse(batches.concat(), &[]).unwrap().into_sparse_records(&acquired);
        assert_eq!(records, [&batches[1][..], &batches[3][..]].concat());
    }
}
