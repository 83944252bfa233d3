//! A partition's idempotent producer state (KIP-98, KIP-360): the five latest batches of each producer.
//!
//! A batch is checked and applied when it is accepted, before it is appended, so that in-flight batches are included. A
//! duplicate gets its original base offset, a sequence gap is rejected, and a lower epoch is fenced. An unknown
//! producer (whose state was lost or expired) may start at any sequence. The state is derived from the log: recovery
//! reads the newest snapshot and replays the batches after it.

use super::batch::{BatchHeader, NO_SEQUENCE, sub_sequence};
use super::crc::crc32c;
use super::error::RecordError;
use crate::error::ErrorCode;
use crate::types::{Epoch, Millis, Offset, ProducerId};
use crate::wire::{Reader, Writer};
use std::collections::{BTreeMap, VecDeque};

/// Number of batches retained per producer, which matches the maximum number in flight.
pub const BATCHES_KEPT_MAX: usize = 5;

/// Soft limit on the number of producers. Above it, the longest-idle producers expire early.
const PRODUCERS_MAX: usize = 1_000_000;
/// How long a producer may still retry a batch. Early expiry never removes a producer that was active within this time.
/// It also limits how long a producer without a batch in the log is kept.
const RETRY_MS: Millis = 600_000;

const SNAPSHOT_VERSION: i16 = 1;
const SNAPSHOT_CRC_FROM: usize = 6;
const SNAPSHOT_ENTRY_BYTES: usize = 46;

/// Maximum distance between a retried batch's sequence and the producer's last sequence.
const PAST_SEQUENCES_MAX: i32 = 1 << 30;

/// The result of [`Producers::check`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SequenceCheck {
    /// The batch is new and should be appended.
    New,
    /// The batch is a duplicate. Respond with its original offset and timestamp.
    Duplicate {
        /// The original base offset.
        base_offset: Offset,
        /// The original max timestamp, or the append time for `LogAppendTime` topics.
        timestamp: Millis,
    },
    /// The batch is a duplicate, but too old for its offset to be known. After a leader change, a client may send more
    /// than [`BATCHES_KEPT_MAX`] batches to the new leader before it retries those that the old leader did not
    /// acknowledge.
    Past {
        /// The batch is in the log below this offset.
        below: Offset,
    },
}

/// Metadata of one retained batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchMetadata {
    /// Sequence number of its last record.
    pub last_sequence: i32,
    /// Offset of its last record.
    pub last_offset: Offset,
    /// Last offset minus first offset.
    pub offset_delta: i32,
    /// Its largest timestamp.
    pub timestamp: Millis,
}

impl BatchMetadata {
    fn first_sequence(&self) -> i32 {
        sub_sequence(self.last_sequence, self.offset_delta)
    }

    fn first_offset(&self) -> Offset {
        self.last_offset - i64::from(self.offset_delta)
    }
}

/// The state of one producer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Producer {
    pub id: ProducerId,
    pub epoch: i16,
    /// The latest batches, oldest first.
    pub batches: VecDeque<BatchMetadata>,
    /// Start of the contiguous range of sequence numbers that is known to be in the log.
    first_sequence: i32,
    /// The largest timestamp of its latest batch.
    pub last_timestamp: Millis,
    /// Epoch of the transaction coordinator that wrote the last marker, or -1.
    pub coordinator_epoch: Epoch,
    /// First offset of the producer's open transaction.
    pub txn_first_offset: Option<Offset>,
    /// Time of the last activity, used for expiry. It is not in the snapshot, so the last timestamp is used on load.
    last_active: Millis,
}

impl Producer {
    /// Sequence number of the last record, -1 when there is none.
    pub fn last_sequence(&self) -> i32 {
        self.batches.back().map_or(NO_SEQUENCE, |sent| sent.last_sequence)
    }

    fn next_sequence(&self) -> i32 {
        match self.batches.back() {
            // If the producer's first batch was lost, that batch is expected again.
            None => self.first_sequence.max(0),
            Some(sent) => sent.last_sequence.checked_add(1).unwrap_or(0),
        }
    }

    /// Checks whether these sequence numbers were appended before the oldest retained batch.
    fn is_past(&self, first: i32, last: i32) -> Option<SequenceCheck> {
        let oldest = self.batches.front()?;
        let before = self.first_sequence..oldest.first_sequence();
        // Sequence numbers wrap, so a small number after very large ones is new rather than a duplicate.
        let is_old = before.contains(&first) && before.contains(&last) && first <= last;
        let is_near =
            oldest.first_sequence() <= self.last_sequence() && self.last_sequence() - first < PAST_SEQUENCES_MAX;
        (is_old && is_near).then(|| SequenceCheck::Past { below: oldest.first_offset() })
    }

    /// Offset of the last record, -1 when there is none.
    pub fn last_offset(&self) -> Offset {
        self.batches.back().map_or(-1, |sent| sent.last_offset)
    }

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

/// State of all producers of one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Producers {
    by_id: BTreeMap<ProducerId, Producer>,
}

impl Producers {
    /// Creates an empty state.
    pub fn new() -> Self {
        Producers::default()
    }

    /// Number of known producers.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Looks up a producer's state.
    pub fn get(&self, id: ProducerId) -> Option<&Producer> {
        self.by_id.get(&id)
    }

    /// All producers, by id.
    pub fn iter(&self) -> impl Iterator<Item = &Producer> {
        self.by_id.values()
    }

    /// Whether a batch that may still be retried lies below `start`, where replaying a log from `start` would miss it.
    pub fn have_sent_below(&self, start: Offset) -> bool {
        self.by_id.values().filter_map(|producer| producer.batches.front()).any(|sent| sent.last_offset < start)
    }

    /// The first offset of the oldest open transaction.
    pub fn first_open_txn(&self) -> Option<Offset> {
        self.by_id.values().filter_map(|p| p.txn_first_offset).min()
    }

    /// Checks whether a client's batch may be appended. Batches without a producer id are always new.
    ///
    /// # Errors
    /// Returns `INVALID_PRODUCER_EPOCH` for a fenced epoch, `OUT_OF_ORDER_SEQUENCE_NUMBER` for a gap or a new epoch
    /// that does not start at 0, and `INVALID_TXN_STATE` for a non-transactional batch during an open transaction.
    pub fn check(&self, batch: &BatchHeader) -> Result<SequenceCheck, ErrorCode> {
        if !batch.has_producer() {
            return Ok(SequenceCheck::New);
        }
        let Some(known) = self.by_id.get(&batch.producer_id) else {
            return Ok(SequenceCheck::New);
        };
        if batch.producer_epoch < known.epoch {
            return Err(ErrorCode::InvalidProducerEpoch);
        }
        if batch.producer_epoch > known.epoch {
            return match batch.base_sequence {
                0 => Ok(SequenceCheck::New),
                _ => Err(ErrorCode::OutOfOrderSequenceNumber),
            };
        }
        let (first, last) = (batch.base_sequence, batch.last_sequence());
        for sent in &known.batches {
            if sent.first_sequence() == first && sent.last_sequence == last {
                return Ok(SequenceCheck::Duplicate { base_offset: sent.first_offset(), timestamp: sent.timestamp });
            }
        }
        if first != known.next_sequence() {
            return known.is_past(first, last).ok_or(ErrorCode::OutOfOrderSequenceNumber);
        }
        if known.txn_first_offset.is_some() && !batch.is_transactional() {
            return Err(ErrorCode::InvalidTxnState);
        }
        Ok(SequenceCheck::New)
    }

    /// Records a batch at `base_offset`. The batch was either accepted by [`Producers::check`] or read from the log.
    pub fn apply(&mut self, batch: &BatchHeader, base_offset: Offset, now: Millis) {
        if !batch.has_producer() {
            return;
        }
        let producer = self.by_id.entry(batch.producer_id).or_insert_with(|| Producer {
            id: batch.producer_id,
            epoch: batch.producer_epoch,
            batches: VecDeque::new(),
            first_sequence: batch.base_sequence,
            last_timestamp: batch.max_timestamp,
            coordinator_epoch: -1,
            txn_first_offset: None,
            last_active: now,
        });
        if producer.epoch != batch.producer_epoch {
            producer.batches.clear();
            (producer.epoch, producer.first_sequence) = (batch.producer_epoch, 0);
        }
        producer.last_timestamp = batch.max_timestamp;
        producer.last_active = now;
        if batch.is_control() {
            producer.txn_first_offset = None;
            return;
        }
        if batch.is_transactional() && producer.txn_first_offset.is_none() {
            producer.txn_first_offset = Some(base_offset);
        }
        // After a sequence gap or wraparound, earlier sequence numbers are not known to be in the log.
        if producer.batches.is_empty() || producer.last_sequence().checked_add(1) != Some(batch.base_sequence) {
            producer.first_sequence = batch.base_sequence;
        }
        if producer.batches.len() == BATCHES_KEPT_MAX {
            producer.batches.pop_front();
        }
        producer.batches.push_back(BatchMetadata {
            last_sequence: batch.last_sequence(),
            last_offset: base_offset.saturating_add(i64::from(batch.last_offset_delta)),
            offset_delta: batch.last_offset_delta,
            timestamp: batch.max_timestamp,
        });
    }

    /// Adds the earlier batches that a snapshot lacks, taking them from `older`, a replay of the log before the
    /// snapshot. Without them, a retry of any batch but the last would be rejected after a crash.
    pub fn remember_earlier(&mut self, older: &Producers) {
        for producer in self.by_id.values_mut() {
            let Some(old) = older.by_id.get(&producer.id).filter(|old| old.epoch == producer.epoch) else { continue };
            let Some((first, sequence)) = producer.batches.front().map(|s| (s.first_offset(), s.first_sequence()))
            else {
                continue;
            };
            if old.last_sequence() >= sequence - 1 && old.first_sequence < sequence {
                producer.first_sequence = old.first_sequence;
            }
            for sent in old.batches.iter().rev().filter(|sent| sent.last_offset < first) {
                if producer.batches.len() < BATCHES_KEPT_MAX {
                    producer.batches.push_front(*sent);
                }
            }
        }
    }

    /// Adds the producers of `before` that are missing here, without batches, so that each must resend its lost batch
    /// first. Used after a failed append, so that a later batch from the same producer cannot take the lost one's
    /// place.
    pub fn expect_first(&mut self, before: &Producers) {
        for old in before.by_id.values() {
            self.by_id.entry(old.id).or_insert_with(|| Producer {
                batches: VecDeque::new(),
                txn_first_offset: None,
                ..old.clone()
            });
        }
    }

    /// Raises every producer's last activity time to at least `at`. After recovery the times come from record
    /// timestamps, which may be old even if the records arrived recently.
    pub fn mark_all_active(&mut self, at: Millis) {
        self.by_id.values_mut().for_each(|producer| producer.last_active = producer.last_active.max(at));
    }

    /// Number of known producers that have no batch in the log.
    pub fn count_without_batches(&self) -> usize {
        self.by_id.values().filter(|producer| producer.batches.is_empty()).count()
    }

    /// Removes producers that have been idle for `expiration_ms` and have no open transaction. Returns the highest
    /// removed id.
    pub fn expire(&mut self, now: Millis, expiration_ms: Millis) -> Option<ProducerId> {
        let (mut after_ms, mut last) = (expiration_ms, self.remove_idle(now, expiration_ms));
        while self.by_id.len() > PRODUCERS_MAX && after_ms / 2 >= RETRY_MS {
            after_ms /= 2;
            last = last.max(self.remove_idle(now, after_ms));
        }
        last
    }

    fn remove_idle(&mut self, now: Millis, expiration_ms: Millis) -> Option<ProducerId> {
        let mut last = None;
        self.by_id.retain(|id, producer| {
            let for_ms = if producer.batches.is_empty() { expiration_ms.min(RETRY_MS) } else { expiration_ms };
            let stays = producer.txn_first_offset.is_some() || now.saturating_sub(producer.last_active) < for_ms;
            last = if stays { last } else { Some(*id) };
            stays
        });
        last
    }

    /// Clears the state, so that it can be rebuilt after the log was truncated.
    pub fn reset(&mut self) {
        self.by_id.clear();
    }

    /// Encodes the state as a Kafka `.snapshot` file. Kafka stores only each producer's latest batch. kq stores all
    /// five, because an earlier one may be retried after retention has deleted it. The latest comes last, so Kafka uses
    /// that entry.
    pub fn encode(&self) -> Vec<u8> {
        // The format cannot store the expected sequence of a producer without batches, so omit it unless that is 0.
        let storable =
            || self.by_id.values().filter(|producer| !producer.batches.is_empty() || producer.first_sequence <= 0);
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

    /// Decodes a Kafka `.snapshot` file with one or more entries per producer.
    ///
    /// # Errors
    /// Fails if the snapshot is malformed or corrupt. Recovery then falls back to an older one.
    pub fn decode(bytes: &[u8]) -> Result<Producers, RecordError> {
        let mut producers = Producers::new();
        for mut latest in Producers::decode_entries(bytes)? {
            let earlier = producers.by_id.remove(&latest.id).filter(|earlier| earlier.epoch == latest.epoch);
            for sent in earlier.into_iter().flat_map(|earlier| earlier.batches.into_iter().rev()) {
                if latest.batches.len() < BATCHES_KEPT_MAX {
                    if sent.last_sequence.checked_add(1) == Some(latest.first_sequence) {
                        latest.first_sequence = sent.first_sequence();
                    }
                    latest.batches.push_front(sent);
                }
            }
            producers.by_id.insert(latest.id, latest);
        }
        Ok(producers)
    }

    /// Decodes the entries of a Kafka `.snapshot` file without merging them. Each has at most one batch.
    ///
    /// # Errors
    /// Fails like [`Producers::decode`].
    pub fn decode_entries(bytes: &[u8]) -> Result<Vec<Producer>, RecordError> {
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
        let mut entries = Vec::with_capacity(count as usize);
        for _ in 0..count {
            let (id, epoch) = (r.i64()?, r.i16()?);
            let (last_sequence, last_offset, offset_delta) = (r.i32()?, r.i64()?, r.i32()?);
            let (last_timestamp, coordinator_epoch, txn) = (r.i64()?, r.i32()?, r.i64()?);
            if offset_delta < 0 {
                return Err(RecordError::BadSnapshot("a batch has a negative offset delta"));
            }
            let mut batches = VecDeque::new();
            if last_offset >= 0 {
                batches.push_back(BatchMetadata {
                    last_sequence,
                    last_offset,
                    offset_delta,
                    timestamp: last_timestamp,
                });
            }
            let first_sequence = batches.front().map_or(0, BatchMetadata::first_sequence);
            let txn_first_offset = (txn >= 0).then_some(txn);
            let seen = last_timestamp;
            entries.push(Producer {
                id,
                epoch,
                batches,
                first_sequence,
                last_timestamp,
                coordinator_epoch,
                txn_first_offset,
                last_active: seen,
            });
        }
        Ok(entries)
    }
}

#[deprecated(note = "renamed to `SequenceCheck`")]
pub use self::SequenceCheck as Verdict;
#[deprecated(note = "renamed to `BatchMetadata`")]
pub type Sent = BatchMetadata;

impl Producers {
    #[deprecated(note = "renamed to `mark_all_active`")]
    pub fn heard_at(&mut self, at: Millis) {
        self.mark_all_active(at)
    }

    #[deprecated(note = "renamed to `count_without_batches`")]
    pub fn awaited(&self) -> usize {
        self.count_without_batches()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{Builder, Codec, check as check_batch};

    fn header(id: i64, epoch: i16, base_sequence: i32, count: usize) -> BatchHeader {
        let mut builder = Builder::new(Codec::None, None);
        builder.set_producer(id, epoch, base_sequence);
        (0..count).for_each(|_| builder.push(77, None, None, &[]));
        check_batch(&builder.finish()).unwrap()
    }

    /// Sends the batches of one producer and returns one line with the outcome of each.
    fn run_batches(producers: &mut Producers, batches: &[(i16, i32, usize)]) -> String {
        let mut end = 0;
        let mut out = String::new();
        for &(epoch, sequence, count) in batches {
            let batch = header(9, epoch, sequence, count);
            let result = producers.check(&batch);
            out += &match result {
                Ok(SequenceCheck::New) => {
                    producers.apply(&batch, end, 0);
                    end += count as i64;
                    format!("@{}\n", end - count as i64)
                }
                Ok(SequenceCheck::Duplicate { base_offset, timestamp }) => format!("dup @{base_offset} t{timestamp}\n"),
                Ok(SequenceCheck::Past { below }) => format!("dup below {below}\n"),
                Err(code) => format!("{}\n", code.name()),
            };
        }
        out
    }

    #[test]
    fn duplicates_gaps_and_epochs() {
        let results = run_batches(
            &mut Producers::new(),
            &[
                (0, 0, 2),
                (0, 2, 1),
                (0, 0, 2),
                (0, 2, 1),
                (0, 4, 1),
                (0, 3, 1),
                (1, 4, 1),
                (1, 0, 1),
                (0, 4, 1),
                (1, 1, 1),
            ],
        );
        assert_eq!(
            results,
            "@0\n@2\ndup @0 t77\ndup @2 t77\nOUT_OF_ORDER_SEQUENCE_NUMBER\n@3\nOUT_OF_ORDER_SEQUENCE_NUMBER\n@4\n\
             INVALID_PRODUCER_EPOCH\n@5\n"
        );
    }

    #[test]
    fn five_batches_are_remembered_and_the_sixth_is_not() {
        let mut producers = Producers::new();
        let sent: Vec<_> = (0..6).map(|i| (0, i, 1)).collect();
        run_batches(&mut producers, &sent);
        assert_eq!(run_batches(&mut producers, &[(0, 1, 1), (0, 0, 1)]), "dup @1 t77\ndup below 1\n");
        // Sequences that were never seen are not treated as duplicates.
        let mut producers = Producers::new();
        let sent: Vec<_> = (0..6).map(|i| (0, 10 + 2 * i, 2)).collect();
        run_batches(&mut producers, &sent);
        let results = run_batches(&mut producers, &[(0, 10, 2), (0, 11, 2), (0, 8, 2), (0, 9, 2)]);
        let refused = "OUT_OF_ORDER_SEQUENCE_NUMBER\n";
        assert_eq!(results, format!("dup below 2\n{refused}{refused}{refused}"));
        // The snapshot has five batches, and the log before it supplies the rest.
        let mut loaded = Producers::decode(&producers.encode()).unwrap();
        assert_eq!(run_batches(&mut loaded, &[(0, 10, 2)]), refused);
        loaded.remember_earlier(&producers);
        assert_eq!(run_batches(&mut loaded, &[(0, 10, 2)]), "dup below 2\n");
    }

    #[test]
    fn a_number_that_begins_again_is_not_an_old_one() {
        let mut producers = Producers::new();
        // Simulate a producer that has written from sequence 0 almost up to the maximum.
        producers.apply(&header(9, 0, 0, 1), 0, 0);
        let known = producers.by_id.get_mut(&9).unwrap();
        known.batches.clear();
        known.batches.push_back(BatchMetadata {
            last_sequence: i32::MAX - 10,
            last_offset: 0,
            offset_delta: 0,
            timestamp: 0,
        });
        let sent: Vec<_> = (0..10).map(|i| (0, i32::MAX - 9 + i, 1)).collect();
        run_batches(&mut producers, &sent);
        let results = run_batches(&mut producers, &[(0, 1, 1), (0, i32::MAX - 8, 1), (0, 0, 1), (0, 1, 1)]);
        assert_eq!(results, "OUT_OF_ORDER_SEQUENCE_NUMBER\ndup below 5\n@0\n@1\n");
        // Skipped sequence numbers were never written.
        let mut producers = Producers::new();
        for (offset, sequence) in [0, 1, 2, 4, 5, 6, 7, 8, 9].into_iter().enumerate() {
            producers.apply(&header(9, 0, sequence, 1), offset as i64, 0);
        }
        let results = run_batches(&mut producers, &[(0, 3, 1), (0, 1, 1), (0, 4, 1)]);
        assert_eq!(results, "OUT_OF_ORDER_SEQUENCE_NUMBER\nOUT_OF_ORDER_SEQUENCE_NUMBER\ndup below 4\n");
    }

    #[test]
    fn lost_state_accepts_any_sequence_and_sequences_wrap() {
        let mut producers = Producers::new();
        let results = run_batches(&mut producers, &[(3, i32::MAX - 1, 2), (3, 0, 1), (3, i32::MAX - 1, 2), (3, 1, 1)]);
        assert_eq!(results, "@0\n@2\ndup @0 t77\n@3\n");
        // A batch that spans the wraparound.
        let results = run_batches(&mut Producers::new(), &[(0, i32::MAX, 3), (0, 2, 1), (0, i32::MAX, 3)]);
        assert_eq!(results, "@0\n@3\ndup @0 t77\n");
    }

    #[test]
    fn silent_producers_expire() {
        let mut producers = Producers::new();
        producers.apply(&header(1, 0, 0, 1), 0, 1000);
        producers.apply(&header(2, 0, 0, 1), 1, 1500);
        assert_eq!(producers.expire(2000, 1000), Some(1));
        assert_eq!(producers.iter().map(|p| p.id).collect::<Vec<_>>(), [2]);
        // Its records have old timestamps but arrived recently.
        producers.mark_all_active(9000);
        assert_eq!((producers.expire(9999, 1000), producers.expire(10_000, 1000)), (None, Some(2)));
    }

    #[test]
    fn a_snapshot_keeps_five_batches_the_latest_last() {
        let mut producers = Producers::new();
        run_batches(&mut producers, &[(0, 0, 2), (0, 2, 3)]);
        producers.apply(&header(4, 2, 10, 1), 5, 0);
        let last = |bytes: &[u8]| Producers::decode_entries(bytes).unwrap().pop().map(|entry| entry.last_sequence());
        let bytes = producers.encode();
        let back = Producers::decode(&bytes).unwrap();
        assert_eq!(back.encode(), bytes);
        assert_eq!(back.get(9).unwrap().last_sequence(), 4);
        let mut back2 = back.clone();
        assert_eq!(last(&bytes), Some(4));
        assert_eq!(run_batches(&mut back2, &[(0, 2, 3), (0, 0, 2), (0, 5, 1)]), "dup @2 t77\ndup @0 t77\n@0\n");
        for at in 0..bytes.len() {
            assert!(Producers::decode(&bytes[..at]).is_err(), "cut at {at}");
            let mut bad = bytes.clone();
            bad[at] ^= 0x40;
            assert!(Producers::decode(&bad).is_err(), "byte {at}");
        }
    }
}
