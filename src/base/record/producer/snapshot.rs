//! Producer state in the format of Kafka's `.snapshot` files.

use super::{BATCHES_KEPT_MAX, BatchMetadata, Producer, Producers};
use crate::record::batch::NO_SEQUENCE;
use crate::record::crc::crc32c;
use crate::record::error::RecordError;
use crate::types::{Millis, Offset};
use crate::wire::{Reader, Writer};
use std::collections::VecDeque;

const SNAPSHOT_VERSION: i16 = 1;
const SNAPSHOT_CRC_FROM: usize = 6;
const SNAPSHOT_ENTRY_BYTES: usize = 46;

impl Producer {
    fn encode_entry(
        &self,
        w: &mut Writer,
        sent: Option<&BatchMetadata>,
        timestamp: Millis,
        txn_first_offset: Option<Offset>,
    ) {
        w.i64(self.id);
        w.i16(self.epoch);
        w.i32(sent.map_or(NO_SEQUENCE, |sent| sent.last_sequence));
        w.i64(sent.map_or(-1, |sent| sent.last_offset));
        w.i32(sent.map_or(0, |sent| sent.offset_delta));
        w.i64(timestamp);
        w.i32(self.coordinator_epoch);
        w.i64(txn_first_offset.unwrap_or(-1));
    }
}

impl Producers {
    /// Encodes the state as a Kafka `.snapshot` file. Kafka stores only each producer's latest batch. kq stores all
    /// five, because an earlier one may be retried after retention has deleted it. The latest comes last, so Kafka uses
    /// that entry.
    pub fn encode(&self) -> Vec<u8> {
        // The format cannot store the expected sequence of a producer without batches, so omit it unless that is 0.
        let storable =
            || self.by_id.values().filter(|producer| !producer.is_only_expected() || producer.first_sequence <= 0);
        let count: usize = storable().map(|producer| producer.batches.len().max(1)).sum();
        let mut w = Writer::with_capacity(SNAPSHOT_CRC_FROM + 4 + count * SNAPSHOT_ENTRY_BYTES);
        w.i16(SNAPSHOT_VERSION);
        w.u32(0);
        w.i32(count as i32);
        for producer in storable() {
            let earlier = producer.batches.len().saturating_sub(1);
            for sent in producer.batches.iter().take(earlier) {
                producer.encode_entry(&mut w, Some(sent), sent.timestamp, None);
            }
            producer.encode_entry(&mut w, producer.batches.back(), producer.last_timestamp, producer.txn_first_offset);
        }
        let crc = crc32c(&w.as_bytes()[SNAPSHOT_CRC_FROM..]);
        w.patch_u32(2, crc);
        w.into_bytes()
    }

    /// Encodes a snapshot together with what its format lacks, so that no earlier batch has to be replayed.
    pub fn encode_whole(&self) -> Vec<u8> {
        let snapshot = self.encode();
        let mut w = Writer::new();
        w.u32(snapshot.len() as u32);
        w.put(&snapshot);
        for producer in self.by_id.values() {
            let (marker_offset, marker_epoch) = producer.last_marker.unwrap_or((-1, -1));
            w.i64(producer.id);
            w.i32(producer.first_sequence);
            w.i64(marker_offset);
            w.i16(marker_epoch);
        }
        w.into_bytes()
    }

    /// Decodes the result of [`Producers::encode_whole`]. Like a replay, it has only the producers that are in the log.
    pub fn decode_whole(bytes: &[u8]) -> Result<Producers, RecordError> {
        let mut r = Reader::new(bytes);
        let length = r.u32()? as usize;
        let mut producers = Producers::decode(r.take(length)?)?;
        while r.remaining() > 0 {
            let id = r.i64()?;
            let first_sequence = r.i32()?;
            let last_marker = Some((r.i64()?, r.i16()?)).filter(|(offset, _)| *offset >= 0);
            if let Some(producer) = producers.by_id.get_mut(&id) {
                producer.first_sequence = first_sequence;
                producer.last_marker = last_marker;
            }
        }
        producers.by_id.retain(|_, producer| !producer.is_only_expected() || producer.txn_first_offset.is_some());
        Ok(producers)
    }

    /// Decodes a Kafka `.snapshot` file with one or more entries per producer.
    ///
    /// # Errors
    /// Fails if the snapshot is malformed or corrupt. Recovery then falls back to an older one.
    pub fn decode(bytes: &[u8]) -> Result<Producers, RecordError> {
        let mut producers = Producers::new();
        for entry in entries(bytes)? {
            let mut latest = entry?;
            let earlier = producers.by_id.remove(&latest.id).filter(|earlier| earlier.epoch == latest.epoch);
            for sent in earlier.into_iter().flat_map(|earlier| earlier.batches.into_iter().rev()) {
                if latest.batches.len() < BATCHES_KEPT_MAX {
                    if sent.last_sequence.checked_add(1) == Some(latest.first_sequence) {
                        latest.first_sequence = sent.first_sequence();
                    }
                    latest.batches.reserve_exact(1);
                    latest.batches.push_front(sent);
                }
            }
            producers.by_id.insert(latest.id, Box::new(latest));
        }
        for producer in producers.by_id.values() {
            if let Some(first_offset) = producer.txn_first_offset {
                producers.transactions.get_or_insert_default().begin(producer.id, first_offset);
            }
        }
        Ok(producers)
    }

    /// Decodes the entries of a Kafka `.snapshot` file without merging them. Each has at most one batch.
    ///
    /// # Errors
    /// Fails like [`Producers::decode`].
    pub fn decode_entries(bytes: &[u8]) -> Result<Vec<Producer>, RecordError> {
        entries(bytes)?.collect()
    }
}

/// Checks a snapshot, and decodes its entries one at a time.
fn entries(bytes: &[u8]) -> Result<impl Iterator<Item = Result<Producer, RecordError>>, RecordError> {
    let mut r = Reader::new(bytes);
    if r.i16()? != SNAPSHOT_VERSION {
        return Err(RecordError::BadSnapshot("unknown version"));
    }
    let stored = r.u32()?;
    let computed = crc32c(&bytes[SNAPSHOT_CRC_FROM..]);
    if stored != computed {
        return Err(RecordError::BadCrc { stored, computed });
    }
    let count = r.i32()?;
    if count < 0 || r.remaining() != count as usize * SNAPSHOT_ENTRY_BYTES {
        return Err(RecordError::BadSnapshot("its length does not match its entry count"));
    }
    Ok((0..count).map(move |_| decode_entry(&mut r)))
}

fn decode_entry(r: &mut Reader<'_>) -> Result<Producer, RecordError> {
    let id = r.i64()?;
    let epoch = r.i16()?;
    let last_sequence = r.i32()?;
    let last_offset = r.i64()?;
    let offset_delta = r.i32()?;
    let last_timestamp = r.i64()?;
    let coordinator_epoch = r.i32()?;
    let txn = r.i64()?;
    if offset_delta < 0 {
        return Err(RecordError::BadSnapshot("a batch has a negative offset delta"));
    }
    let mut batches = VecDeque::with_capacity(1);
    if last_offset >= 0 {
        batches.push_back(BatchMetadata { last_sequence, last_offset, offset_delta, timestamp: last_timestamp });
    }
    let first_sequence = batches.front().map_or(0, BatchMetadata::first_sequence);
    let txn_first_offset = if txn >= 0 { Some(txn) } else { None };
    Ok(Producer {
        id,
        epoch,
        batches,
        first_sequence,
        last_timestamp,
        coordinator_epoch,
        txn_first_offset,
        last_marker: None,
        last_active: last_timestamp,
    })
}
