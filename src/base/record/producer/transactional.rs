//! The transactional part of producer state: markers, the last stable offset and aborted transactions.

use super::{Producer, Producers, active_producer};
use crate::record::batch::BatchHeader;
use crate::record::marker::Marker;
use crate::record::transactions::Transactions;
use crate::types::{ErrorCode, Millis, Offset, ProducerId};

impl Producers {
    /// Like [`Producers::apply`], and understands markers. `batch` is read only if it is a control batch. No marker is
    /// refused here, because a follower must accept whatever its leader has.
    #[inline]
    pub fn apply_batch(&mut self, header: &BatchHeader, batch: &[u8], base_offset: Offset, now: Millis) {
        if !header.is_control() {
            self.apply(header, base_offset, now);
        } else if header.has_producer() {
            let marker = Marker::read(batch);
            let producer = active_producer(&mut self.by_id, header, now);
            producer.last_marker = Some((base_offset, header.producer_epoch));
            // Compaction empties a marker only after its transaction's batches are gone, so it has nothing to end.
            if let Some(marker) = marker {
                producer.coordinator_epoch = marker.coordinator_epoch;
                self.end_transaction(header, base_offset, marker.commit, now);
            }
        }
    }

    pub(super) fn end_transaction(&mut self, header: &BatchHeader, marker_offset: Offset, commit: bool, now: Millis) {
        let producer = active_producer(&mut self.by_id, header, now);
        producer.txn_first_offset = None;
        producer.last_marker = Some((marker_offset, header.producer_epoch));
        if let Some(transactions) = &mut self.transactions {
            transactions.end(header.producer_id, marker_offset, commit);
        }
    }

    /// Checks whether a leader may append a marker. With the second protocol (`is_v2`, KIP-890), a marker raises the
    /// epoch, so one with the current epoch is a retry and must not end the next transaction (KIP-1228).
    ///
    /// # Errors
    /// Returns `INVALID_PRODUCER_EPOCH` or `TRANSACTION_COORDINATOR_FENCED` for a stale marker.
    pub fn check_marker(&self, marker: &Marker, is_v2: bool) -> Result<(), ErrorCode> {
        let Some(known) = self.get(marker.producer_id).filter(|known| !known.is_only_expected()) else { return Ok(()) };
        let is_late_retry = is_v2 && marker.producer_epoch == known.epoch && known.txn_first_offset.is_some();
        if marker.producer_epoch < known.epoch || is_late_retry {
            return Err(ErrorCode::InvalidProducerEpoch);
        }
        if marker.coordinator_epoch < known.coordinator_epoch {
            return Err(ErrorCode::TransactionCoordinatorFenced);
        }
        Ok(())
    }

    /// The first offset of the oldest open transaction.
    pub fn first_open_txn(&self) -> Option<Offset> {
        self.transactions()?.first_open()
    }

    /// The offset below which every transaction has a marker below `high_watermark`. It is never below the offset that
    /// was passed to [`Producers::trim`].
    ///
    /// A snapshot does not list ended transactions, so one that committed before the loaded snapshot counts as stable
    /// at once, as in Kafka. Its outcome cannot change: the coordinator commits its decision before it sends a marker.
    #[inline]
    pub fn last_stable_offset(&self, high_watermark: Offset) -> Offset {
        let Some(transactions) = self.transactions() else { return high_watermark };
        transactions.last_stable_offset(high_watermark).max(self.log_start.min(high_watermark))
    }

    /// Frees the ended transactions whose marker is below `high_watermark`. Their aborts stay listed.
    #[inline]
    pub fn forget_committed(&mut self, high_watermark: Offset) {
        if let Some(transactions) = &mut self.transactions {
            transactions.forget_committed(high_watermark);
        }
    }

    /// Reports that the log start offset has advanced. A transaction stays open even if its batches are deleted.
    pub fn trim(&mut self, log_start: Offset) {
        self.log_start = self.log_start.max(log_start);
        if let Some(transactions) = &mut self.transactions {
            transactions.trim(log_start);
        }
    }

    /// The producer and first offset of each aborted transaction that a fetch of `from..upto` must report, by first
    /// offset. `None` if they must be looked up in the log's transaction indexes.
    pub fn aborted(&self, from: Offset, upto: Offset) -> Option<Vec<(ProducerId, Offset)>> {
        self.transactions().map_or(Some(Vec::new()), |transactions| transactions.aborted(from, upto))
    }

    /// Drops the aborted transactions with these marker offsets, which ascend. This must happen before compaction
    /// removes the markers: a consumer that sees an abort listed skips the producer's batches up to the marker.
    pub fn forget_aborts(&mut self, markers: &[Offset]) {
        if let Some(transactions) = &mut self.transactions {
            transactions.forget_aborts(markers);
        }
    }

    /// Keeps at most `count_max` recent aborts in memory. A reader of stable offsets finds the others in the log's
    /// transaction indexes, because their markers have been appended.
    #[inline]
    pub fn limit_aborts(&mut self, count_max: usize) {
        if let Some(transactions) = &mut self.transactions {
            transactions.limit_aborts(count_max);
        }
    }

    /// A copy of the epochs and sequence numbers, with no open or aborted transaction.
    pub fn without_transactions(&self) -> Producers {
        let mut by_id = self.by_id.clone();
        by_id.values_mut().for_each(|producer| producer.txn_first_offset = None);
        Producers { by_id, ..Producers::default() }
    }

    /// The state for a log that begins at `start`: the earlier batches that may be retried, and no transactions.
    pub fn below(&self, start: Offset) -> Producers {
        let mut earlier = self.without_transactions();
        earlier.by_id.retain(|_, producer| {
            let is_only_marked = producer.batches.is_empty()
                && producer.has_marker()
                && producer.last_marker.is_none_or(|(offset, _)| offset < start);
            let is_sent = !producer.is_only_expected();
            producer.batches.retain(|sent| sent.last_offset < start);
            is_sent && (is_only_marked || !producer.batches.is_empty())
        });
        earlier
    }

    /// Takes over the idempotent producers whose last batch is newer in `kept`. Returns whether there was one.
    pub fn restore_newer(&mut self, mut kept: Producers) -> bool {
        let end = |producer: &Producer| producer.batches.iter().map(|sent| sent.last_offset).max();
        kept.by_id.retain(|id, producer| {
            let is_older =
                |own: &Producer| own.txn_first_offset.is_none() && !own.has_marker() && end(own) < end(producer);
            !producer.has_marker() && self.by_id.get(id).is_none_or(|own| is_older(own))
        });
        let has_any = !kept.by_id.is_empty();
        self.by_id.extend(kept.by_id);
        has_any
    }

    /// Whether the state shows any trace of a transaction.
    pub fn has_seen_transactions(&self) -> bool {
        self.transactions.is_some() || self.iter().any(Producer::has_marker)
    }

    #[inline]
    fn transactions(&self) -> Option<&Transactions> {
        self.transactions.as_deref()
    }

    pub fn transactions_mut(&mut self) -> &mut Transactions {
        self.transactions.get_or_insert_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::producer::SequenceCheck;
    use crate::record::{Builder, Codec};

    /// A partition's producer state and its log end offset.
    #[derive(Default)]
    struct Partition {
        producers: Producers,
        end: Offset,
    }

    fn header(id: ProducerId, epoch: i16, sequence: i32, is_transactional: bool) -> BatchHeader {
        let mut builder = Builder::new(Codec::None, None);
        builder.set_producer(id, epoch, sequence);
        if is_transactional {
            builder.set_transactional();
        }
        builder.push(0, None, None, &[]);
        BatchHeader::peek(&builder.finish()).unwrap()
    }

    fn marker(producer_id: ProducerId, producer_epoch: i16, commit: bool) -> Marker {
        Marker { producer_id, producer_epoch, coordinator_epoch: 5, commit }
    }

    impl Partition {
        /// Appends a transactional batch. Like the group coordinator's, it always has sequence 0.
        fn write(&mut self, id: ProducerId, epoch: i16) {
            self.producers.apply_batch(&header(id, epoch, 0, true), &[], self.end, 0);
            self.end += 1;
        }

        fn mark(&mut self, marker: Marker) {
            let batch = marker.encode(0);
            self.producers.apply_batch(&BatchHeader::peek(&batch).unwrap(), &batch, self.end, 0);
            self.end += 1;
        }

        fn reload(&mut self) {
            self.producers = Producers::decode(&self.producers.encode()).unwrap();
        }
    }

    #[test]
    fn a_transaction_holds_the_last_stable_offset_until_its_marker_is_below_the_high_watermark() {
        let mut partition = Partition { end: 10, ..Partition::default() };
        [1, 2, 3, 1].into_iter().for_each(|id| partition.write(id, 0));
        partition.mark(marker(2, 0, true));
        partition.mark(marker(1, 0, false));
        let producers = &mut partition.producers;
        assert_eq!([9, 12, 14, 15, 16].map(|upto| producers.last_stable_offset(upto)), [9, 10, 10, 10, 12]);
        producers.forget_committed(15);
        assert_eq!(producers.last_stable_offset(15), 10);
        producers.trim(13);
        assert_eq!(producers.last_stable_offset(16), 13, "it is never below the log start offset");
        partition.mark(marker(3, 0, true));
        assert_eq!([16, 17].map(|upto| partition.producers.last_stable_offset(upto)), [13, 17]);
    }

    #[test]
    fn a_fetch_gets_the_aborts_that_overlap_it_by_first_offset() {
        let mut partition = Partition::default();
        [1, 2].into_iter().for_each(|id| partition.write(id, 0));
        partition.mark(marker(2, 0, false));
        partition.mark(marker(4, 0, false));
        partition.write(3, 0);
        partition.mark(marker(1, 0, false));
        partition.mark(marker(3, 0, true));
        partition.write(2, 0);
        partition.mark(marker(2, 0, false));
        let producers = &mut partition.producers;
        assert_eq!(producers.aborted(0, 9).unwrap(), [(1, 0), (2, 1), (2, 7)]);
        assert_eq!(producers.aborted(0, 1).unwrap(), [(1, 0)]);
        assert_eq!(producers.aborted(3, 7).unwrap(), [(1, 0)]);
        assert_eq!(producers.aborted(6, 8).unwrap(), [(2, 7)]);
        producers.trim(3);
        producers.forget_aborts(&[8]);
        assert_eq!(producers.aborted(0, 9).unwrap(), [(1, 0)]);
    }

    #[test]
    fn aborts_count_as_memory_until_they_are_deleted() {
        let mut partition = Partition::default();
        for _ in 0..1_000 {
            partition.write(1, 0);
            partition.mark(marker(1, 0, false));
        }
        let producers = &mut partition.producers;
        producers.forget_committed(2_000);
        assert!((32_000..36_000).contains(&producers.memory_bytes()), "{}", producers.memory_bytes());
        producers.trim(2_000);
        assert!(producers.memory_bytes() < 2_000, "{}", producers.memory_bytes());
    }

    #[test]
    fn a_fetch_that_needs_a_dropped_abort_gets_no_list() {
        let mut partition = Partition::default();
        for _ in 0..3 {
            partition.write(1, 0);
            partition.mark(marker(1, 0, false));
        }
        let producers = &mut partition.producers;
        producers.limit_aborts(3);
        assert_eq!(producers.aborted(0, 6), Some(vec![(1, 0), (1, 2), (1, 4)]));
        producers.limit_aborts(2);
        assert_eq!([3, 4].map(|from| producers.aborted(from, 6)), [None, Some(vec![(1, 4)])]);
    }

    #[test]
    fn markers_are_fenced_by_both_epochs_also_after_a_snapshot() {
        let mut partition = Partition::default();
        partition.mark(marker(1, 3, true));
        partition.reload();
        let old_coordinator = Marker { coordinator_epoch: 4, ..marker(1, 4, true) };
        let fenced = Err(ErrorCode::InvalidProducerEpoch);
        for is_v2 in [false, true] {
            let check = |marker: Marker| partition.producers.check_marker(&marker, is_v2);
            assert_eq!(check(old_coordinator), Err(ErrorCode::TransactionCoordinatorFenced));
            assert_eq!([2, 3, 4].map(|epoch| check(marker(1, epoch, true))), [fenced, Ok(()), Ok(())]);
            assert_eq!(check(marker(2, 0, false)), Ok(()));
        }
        partition.write(1, 3);
        partition.reload();
        assert_eq!(partition.producers.first_open_txn(), Some(1));
        let retry = marker(1, 3, true);
        assert_eq!([false, true].map(|is_v2| partition.producers.check_marker(&retry, is_v2)), [Ok(()), fenced]);
        // A follower refuses no marker.
        partition.mark(old_coordinator);
        assert_eq!(partition.producers.first_open_txn(), None);
    }

    #[test]
    fn a_producer_known_only_from_a_marker_is_fenced_and_starts_at_sequence_zero() {
        let mut partition = Partition::default();
        partition.mark(marker(1, 3, false));
        let producers = &mut partition.producers;
        assert_eq!(producers.get(1).unwrap().last_marker(), Some((0, 3)));
        assert_eq!(producers.check(&header(1, 2, 0, true)), Err(ErrorCode::InvalidProducerEpoch));
        assert_eq!(producers.check(&header(1, 3, 1, true)), Err(ErrorCode::OutOfOrderSequenceNumber));
        assert_eq!(producers.check(&header(1, 3, 0, true)), Ok(SequenceCheck::New));
        assert_eq!([0, 1].map(|start| producers.have_sent_below(start)), [false, true]);
        assert_eq!(producers.count_without_batches(), 0);
        assert_eq!([3_600_000, 86_400_000].map(|now| producers.expire(now, 86_400_000)), [None, Some(1)]);
    }

    #[test]
    fn an_open_transaction_refuses_plain_batches_and_prevents_expiry() {
        let mut partition = Partition::default();
        partition.write(1, 0);
        for plain in [header(1, 0, 1, false), header(1, 1, 0, false)] {
            assert_eq!(partition.producers.check(&plain), Err(ErrorCode::InvalidTxnState));
        }
        assert_eq!(partition.producers.expire(1000, 10), None);
        assert_eq!(partition.producers.without_transactions().expire(1000, 10), Some(1));
        partition.mark(marker(1, 0, true));
        assert_eq!(partition.producers.check(&header(1, 0, 1, false)), Ok(SequenceCheck::New));
    }

    #[test]
    fn a_rejected_batch_opens_no_transaction_and_fences_no_marker() {
        let mut rejected = Producers::new();
        let mut producers = Producers::new();
        rejected.apply_rejected(&header(1, 9, 0, true), 0);
        producers.expect_first(&rejected);
        assert_eq!(producers.check(&header(1, 9, 1, true)), Err(ErrorCode::OutOfOrderSequenceNumber));
        assert_eq!((producers.last_stable_offset(7), producers.check_marker(&marker(1, 2, true), true)), (7, Ok(())));
        assert_eq!(rejected.expire(1000, 10), Some(1));
    }
}
