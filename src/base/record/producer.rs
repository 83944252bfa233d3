//! A partition's idempotent producer state (KIP-98, KIP-360): the five latest batches of each producer.
//!
//! A batch is checked and applied when it is accepted, before it is appended, so that in-flight batches are included. A
//! duplicate gets its original base offset, a sequence gap is rejected, and a lower epoch is fenced. An unknown
//! producer (whose state was lost or expired) may start at any sequence. The state is derived from the log: recovery
//! reads the newest snapshot and replays the batches after it.

mod snapshot;
mod transactional;

use super::batch::{BatchHeader, NO_SEQUENCE, sub_sequence};
use super::transactions::Transactions;
use crate::simulation::Flaw;
use crate::types::{Epoch, ErrorCode, Millis, Offset, ProducerId};
use std::collections::{BTreeMap, VecDeque};

/// Number of batches retained per producer, which matches the maximum number in flight.
pub const BATCHES_KEPT_MAX: usize = 5;

/// Soft limit on the number of producers. Above it, the longest-idle producers expire early.
const PRODUCERS_MAX: usize = 1_000_000;
/// How long a producer may still retry a batch. Early expiry never removes a producer that was active within this time.
/// It also limits how long a producer without a batch in the log is kept.
pub const RETRY_MS: Millis = 600_000;

/// The memory of a producer and of each of its batches, with their copies in two checkpoints.
const PRODUCER_BYTES: usize = 190;
const BATCH_BYTES: usize = 120;
const SAMPLED_PRODUCERS: usize = 32;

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
    /// Offset and producer epoch of the last marker. It is not in the snapshot.
    last_marker: Option<(Offset, i16)>,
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

    /// Offset and producer epoch of the last marker, unless that is older than the snapshot that was loaded.
    pub fn last_marker(&self) -> Option<(Offset, i16)> {
        self.last_marker
    }

    fn has_marker(&self) -> bool {
        self.last_marker.is_some() || self.coordinator_epoch >= 0
    }

    /// Whether the producer is known only from a batch that was rejected or lost.
    fn is_only_expected(&self) -> bool {
        self.batches.is_empty() && !self.has_marker()
    }

    #[inline]
    fn push_batch(&mut self, batch: &BatchHeader, base_offset: Offset) {
        // After a sequence gap or wraparound, earlier sequence numbers are not known to be in the log.
        if self.batches.is_empty() || self.last_sequence().checked_add(1) != Some(batch.base_sequence) {
            self.first_sequence = batch.base_sequence;
        }
        if self.batches.len() == BATCHES_KEPT_MAX {
            self.batches.pop_front();
        }
        // Most short-lived producers write one batch to a partition.
        self.batches.reserve_exact(1);
        self.batches.push_back(BatchMetadata {
            last_sequence: batch.last_sequence(),
            last_offset: base_offset.saturating_add(i64::from(batch.last_offset_delta)),
            offset_delta: batch.last_offset_delta,
            timestamp: batch.max_timestamp,
        });
    }
}

/// State of all producers of one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Producers {
    /// The nodes of a map are only half full when IDs ascend, so they hold pointers.
    by_id: BTreeMap<ProducerId, Box<Producer>>,
    /// `None` until there is a transaction. Its open transactions are the producers' `txn_first_offset`s.
    transactions: Option<Box<Transactions>>,
    /// The lower bound of the last stable offset.
    log_start: Offset,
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
        self.by_id.get(&id).map(Box::as_ref)
    }

    /// All producers, by id.
    pub fn iter(&self) -> impl Iterator<Item = &Producer> {
        self.by_id.values().map(Box::as_ref)
    }

    /// Estimates the memory of this state and of the log's checkpoints of it, from the oldest and the newest producers.
    pub fn memory_bytes(&self) -> usize {
        let count = self.by_id.len();
        let batches = if count < SAMPLED_PRODUCERS {
            count * BATCHES_KEPT_MAX
        } else {
            let half = SAMPLED_PRODUCERS / 2;
            let sample = self.by_id.values().take(half).chain(self.by_id.values().rev().take(half));
            count * sample.map(|producer| producer.batches.len()).sum::<usize>() / SAMPLED_PRODUCERS
        };
        let transaction_bytes = self.transactions.as_deref().map_or(0, Transactions::memory_bytes);
        count * PRODUCER_BYTES + batches * BATCH_BYTES + transaction_bytes
    }

    /// Whether replaying the log from `start` would miss state: a batch that may still be retried, the start of an open
    /// transaction, or the marker that set a producer's epochs.
    pub fn have_sent_below(&self, start: Offset) -> bool {
        self.by_id.values().any(|producer| {
            producer.batches.front().is_some_and(|sent| sent.last_offset < start)
                || producer.txn_first_offset.is_some_and(|first| first < start)
                || (producer.has_marker() && producer.last_marker.is_none_or(|(offset, _)| offset < start))
        })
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
        let first = batch.base_sequence;
        let last = batch.last_sequence();
        if batch.producer_epoch == known.epoch {
            for sent in &known.batches {
                if sent.first_sequence() == first && sent.last_sequence == last {
                    let base_offset = sent.first_offset();
                    let timestamp = sent.timestamp;
                    return Ok(SequenceCheck::Duplicate { base_offset, timestamp });
                }
            }
            if first != known.next_sequence() {
                return known.is_past(first, last).ok_or(ErrorCode::OutOfOrderSequenceNumber);
            }
        } else if first != 0 {
            return Err(ErrorCode::OutOfOrderSequenceNumber);
        }
        if known.txn_first_offset.is_some() && !batch.is_transactional() {
            return Err(ErrorCode::InvalidTxnState);
        }
        Ok(SequenceCheck::New)
    }

    /// Records a batch at `base_offset`. The batch was either accepted by [`Producers::check`] or read from the log.
    /// A header does not have a marker's type, so this takes every marker for a commit: use
    /// [`Producers::apply_batch`] where there may be markers.
    pub fn apply(&mut self, batch: &BatchHeader, base_offset: Offset, now: Millis) {
        if !batch.has_producer() {
            return;
        }
        if batch.is_control() {
            return self.end_transaction(batch, base_offset, true, now);
        }
        let producer = active_producer(&mut self.by_id, batch, now);
        if batch.is_transactional() && producer.txn_first_offset.is_none() {
            producer.txn_first_offset = Some(base_offset);
            self.transactions.get_or_insert_default().begin(batch.producer_id, base_offset);
        }
        producer.push_batch(batch, base_offset);
    }

    /// Records a batch that is not in the log, in a set that is meant for [`Producers::expect_first`]. It opens no
    /// transaction, so its producer expires like any other.
    pub fn apply_rejected(&mut self, batch: &BatchHeader, now: Millis) {
        if batch.has_producer() && !batch.is_control() {
            active_producer(&mut self.by_id, batch, now).push_batch(batch, 0);
        }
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
            self.by_id.entry(old.id).or_insert_with(|| {
                Box::new(Producer {
                    batches: VecDeque::new(),
                    coordinator_epoch: -1,
                    txn_first_offset: None,
                    last_marker: None,
                    ..**old
                })
            });
        }
    }

    /// Raises every producer's last activity time to at least `at`. After recovery the times come from record
    /// timestamps, which may be old even if the records arrived recently.
    pub fn mark_all_active(&mut self, at: Millis) {
        self.by_id.values_mut().for_each(|producer| producer.last_active = producer.last_active.max(at));
    }

    /// Number of known producers that have neither a batch nor a marker in the log.
    pub fn count_without_batches(&self) -> usize {
        self.by_id.values().filter(|producer| producer.is_only_expected()).count()
    }

    /// Removes producers that have been idle for `expiration_ms` and have no open transaction. Returns the highest
    /// removed id.
    pub fn expire(&mut self, now: Millis, expiration_ms: Millis) -> Option<ProducerId> {
        let mut after_ms = expiration_ms;
        let mut last = self.remove_idle(now, expiration_ms);
        while self.by_id.len() > PRODUCERS_MAX && after_ms / 2 >= RETRY_MS {
            after_ms /= 2;
            last = last.max(self.remove_idle(now, after_ms));
        }
        last
    }

    fn remove_idle(&mut self, now: Millis, expiration_ms: Millis) -> Option<ProducerId> {
        let mut last = None;
        self.by_id.retain(|id, producer| {
            let for_ms = if producer.is_only_expected() { expiration_ms.min(RETRY_MS) } else { expiration_ms };
            let is_retained = producer.txn_first_offset.is_some() || now.saturating_sub(producer.last_active) < for_ms;
            last = if is_retained { last } else { Some(*id) };
            is_retained
        });
        last
    }

    /// Removes a producer, unless it has an open transaction, or a batch or marker at or above `below`. Returns whether it
    /// was removed.
    pub fn forget(&mut self, id: ProducerId, below: Offset) -> bool {
        let is_idle = self.get(id).is_some_and(|producer| {
            producer.txn_first_offset.is_none()
                && producer.last_offset() < below
                && producer.last_marker.is_none_or(|(offset, _)| offset < below)
        });
        is_idle && self.by_id.remove(&id).is_some()
    }

    /// Forgets the producers of a mirror's source, so that a local producer with the same id is not taken for one of
    /// them. An open transaction stays until it is aborted, with no epoch or sequence. Returns whether there were any.
    pub fn forget_mirrored(&mut self) -> bool {
        if Flaw::SourceProducersKept.is_planted() {
            return false;
        }
        let has_any = self.by_id.values().any(|producer| !producer.is_only_expected());
        self.by_id.retain(|_, producer| producer.is_only_expected() || producer.txn_first_offset.is_some());
        for producer in self.by_id.values_mut().filter(|producer| producer.txn_first_offset.is_some()) {
            producer.batches.clear();
            producer.epoch = 0;
            producer.first_sequence = 0;
            producer.coordinator_epoch = -1;
            producer.last_marker = None;
        }
        has_any
    }

    /// Clears the state, so that it can be rebuilt after the log was truncated.
    pub fn reset(&mut self) {
        *self = Producers::new();
    }
}

/// The state of a batch's producer, created if necessary, with the batch's epoch and time.
#[inline]
fn active_producer<'a>(
    by_id: &'a mut BTreeMap<ProducerId, Box<Producer>>,
    batch: &BatchHeader,
    now: Millis,
) -> &'a mut Producer {
    let producer = by_id.entry(batch.producer_id).or_insert_with(|| {
        Box::new(Producer {
            id: batch.producer_id,
            epoch: batch.producer_epoch,
            batches: VecDeque::new(),
            first_sequence: batch.base_sequence,
            last_timestamp: batch.max_timestamp,
            coordinator_epoch: -1,
            txn_first_offset: None,
            last_marker: None,
            last_active: now,
        })
    });
    if producer.epoch != batch.producer_epoch {
        producer.batches.clear();
        producer.epoch = batch.producer_epoch;
        producer.first_sequence = 0;
    }
    producer.last_timestamp = batch.max_timestamp;
    producer.last_active = now;
    producer
}

#[cfg(test)]
mod tests;
