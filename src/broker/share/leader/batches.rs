//! The record batches of one read: which offsets they cover, which are aborted, and which a response needs.

use kq_base::record::{self, RecordError};
use kq_base::types::{Offset, ProducerId};
use kq_share::partition::{AcquiredRange, LogBatch};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug)]
pub(super) struct ReadBatches {
    bytes: Vec<u8>,
    batches: Vec<LogBatch>,
    /// The position of each batch in `bytes`, and then the end of the last one.
    positions: Vec<usize>,
    /// The batches that have an offset without a record, by index, and whether each is a transaction marker.
    sparse: BTreeMap<usize, bool>,
}

/// Up to this many bytes of other records are cheaper to send than to remove.
const SURPLUS_BYTES_MAX: usize = 256;

impl ReadBatches {
    /// `aborted` has the producer and first offset of each aborted transaction that overlaps the read, by first offset.
    pub(crate) fn parse(bytes: Vec<u8>, aborted: &[(ProducerId, Offset)]) -> Result<Self, RecordError> {
        let mut batches = Vec::new();
        let mut positions = vec![0];
        let mut sparse = BTreeMap::new();
        let mut end = 0;
        let mut upcoming = aborted.iter().peekable();
        let mut aborting = BTreeSet::new();
        for batch in record::batches(&bytes) {
            let (header, content) = batch?;
            let last_offset = header.last_offset();
            while let Some((producer, _)) = upcoming.next_if(|(_, first)| *first <= last_offset) {
                aborting.insert(*producer);
            }
            if header.is_control() {
                aborting.remove(&header.producer_id);
            }
            if header.is_control() || header.count <= header.last_offset_delta {
                sparse.insert(batches.len(), header.is_control());
            }
            let aborted = header.is_transactional() && aborting.contains(&header.producer_id);
            batches.push(LogBatch { first_offset: header.base_offset, last_offset, aborted });
            end += content.len();
            positions.push(end);
        }
        Ok(ReadBatches { bytes, batches, positions, sparse })
    }

    pub(crate) fn batches(&self) -> &[LogBatch] {
        &self.batches
    }

    /// The average size of an offset, rounded up. `None` if there is no batch.
    pub(crate) fn bytes_per_offset(&self) -> Option<u64> {
        let offsets = self.batches.last()?.last_offset.abs_diff(self.batches.first()?.first_offset) + 1;
        Some((self.bytes.len() as u64).div_ceil(offsets))
    }

    /// Whether a worker should remove the other records from the batches in which something was acquired: they are a
    /// quarter of the bytes, or an acquired offset may have no record. A marker counts only with `archives_markers`.
    pub(crate) fn needs_selection(&self, acquired: &[AcquiredRange], archives_markers: bool) -> bool {
        let mut total = 0;
        let mut surplus = 0;
        for (index, (batch, bounds)) in self.batches.iter().zip(self.positions.windows(2)).enumerate() {
            let taken = taken(batch, acquired);
            let span = batch.last_offset.abs_diff(batch.first_offset) + 1;
            if taken == 0 {
                continue;
            }
            if self.sparse.get(&index).is_some_and(|is_marker| archives_markers || !is_marker) {
                return true;
            }
            total += bounds[1] - bounds[0];
            surplus += ((bounds[1] - bounds[0]) as u64 * (span - taken) / span) as usize;
        }
        surplus > SURPLUS_BYTES_MAX.max(total / 4)
    }

    /// The batches in which something was acquired.
    pub(crate) fn into_records(mut self, acquired: &[AcquiredRange]) -> Vec<u8> {
        let mut length = 0;
        for (batch, bounds) in self.batches.iter().zip(self.positions.windows(2)) {
            if taken(batch, acquired) > 0 {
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
}

/// The number of acquired offsets in a batch.
fn taken(batch: &LogBatch, acquired: &[AcquiredRange]) -> u64 {
    let later = &acquired[acquired.partition_point(|range| range.last_offset < batch.first_offset)..];
    let overlapping = later.iter().take_while(|range| range.first_offset <= batch.last_offset);
    overlapping
        .map(|it| it.last_offset.min(batch.last_offset).abs_diff(it.first_offset.max(batch.first_offset)) + 1)
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::record::{Builder, Codec, Marker};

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
    fn a_response_has_only_batches_with_acquired_offsets() {
        let batches = log(&[7; 5]);
        let acquired = [1, 3].map(|at| AcquiredRange { first_offset: at, last_offset: at, delivery_count: 1 });
        let records = ReadBatches::parse(batches.concat(), &[]).unwrap().into_records(&acquired);
        assert_eq!(records, [&batches[1][..], &batches[3][..]].concat());
    }
}
