//! Acquisition: where to read, and which of the offsets that were read a member gets.

use super::ranges::{Delivery, Lock};
use super::{AcquireLimits, AcquireMode, AcquiredRange, DeliverySettings, LogBatch, SharePartition};
use crate::RecordState;
use kq_base::record::job::Gap;
use kq_base::types::{Millis, Offset};
use std::ops::Range;
use std::sync::Arc;

/// Offsets by which one record batch may exceed `share.partition.max.record.locks` in batch-optimized mode. This bounds
/// the number of ranges, and with it the work of each call.
pub(super) const SPAN_EXCESS_OFFSETS_MAX: i64 = 65_536;

impl SharePartition {
    /// The first offset that can be acquired. `None` if the lock span is full and nothing in it is Available, or if the
    /// start offset is not stored yet.
    pub fn next_fetch_offset(&self, settings: &DeliverySettings) -> Option<Offset> {
        if self.may_wait() {
            return self.next_read(0..Offset::MAX, 1, settings).map(|(offsets, _)| offsets.start);
        }
        self.acquirable_ranges(settings).next().map(|offsets| offsets.start)
    }

    /// The number of offsets that can be acquired if the log has them, not counting the rest of the last batch.
    pub fn acquirable(&self, settings: &DeliverySettings) -> i64 {
        self.acquirable_ranges(settings).map(|offsets| offsets.end - offsets.start).sum()
    }

    /// Locks offsets of `batches` for `member`, and returns them in ascending order.
    ///
    /// `batches` are all the consecutive batches of a read at `fetch_offset`. Aborted batches and the offsets between
    /// batches are archived, so the next fetch offset may advance although nothing is acquired. The state may have
    /// changed since the read began.
    pub fn acquire(
        &mut self,
        now: Millis,
        member: &Arc<str>,
        limits: AcquireLimits,
        fetch_offset: Offset,
        batches: &[LogBatch],
        settings: &DeliverySettings,
    ) -> Vec<AcquiredRange> {
        if !self.start_offset_stored {
            return Vec::new();
        }
        let mut from = fetch_offset;
        for batch in batches {
            let upto = if batch.aborted { batch.last_offset + 1 } else { batch.first_offset };
            if from < upto {
                if from >= self.span_end(settings).max(self.ranges.end()) {
                    break;
                }
                self.drops.missing += self.archive(from..batch.first_offset);
                self.archive(from..upto);
            }
            from = batch.last_offset + 1;
        }
        let acquired = self.select(limits, batches, settings);
        let lock = Lock { member: Arc::clone(member), deadline: now.saturating_add(settings.lock_duration_ms) };
        for range in &acquired {
            let offsets = range.first_offset..range.last_offset + 1;
            self.ranges.update(offsets.clone(), |delivery| {
                if delivery.count == 0 {
                    delivery.first_delivery = offsets.clone();
                }
                delivery.state = RecordState::Acquired;
                delivery.count = range.delivery_count;
                delivery.lock = Some(lock.clone());
                delivery.write = None;
            });
        }
        self.ranges.normalize();
        acquired
    }

    /// Archives committed offsets in which a read found no batch, because compaction has removed them.
    pub fn archive_gap(&mut self, offsets: Range<Offset>) {
        self.drops.missing += self.archive(offsets);
        self.ranges.normalize();
    }

    /// Archives offsets within batches that have no record: those that `member` has just acquired, and waiting ones.
    /// Otherwise each would hold its key until a member has acknowledged it, which Java's consumer may never do.
    pub fn archive_inner_gaps(&mut self, member: &str, gaps: &[Gap]) {
        let write = self.next_write;
        for Gap { offsets, is_marker } in gaps {
            let takes_waiting = self.may_fragment();
            let known = self.ranges.within(offsets.start..offsets.end.min(self.ranges.end()));
            let chosen = known.filter(|(_, it)| it.is_held_by(member) || (takes_waiting && it.is_available()));
            for part in chosen.map(|(part, _)| part).collect::<Vec<_>>() {
                self.drops.missing += if *is_marker { 0 } else { part.end.abs_diff(part.start) };
                self.ranges.update(part, |delivery| delivery.transition(RecordState::Archived, write));
            }
        }
        self.ranges.normalize();
    }

    /// Undoes an acquisition whose response was not sent. The attempt does not count towards the delivery limit.
    pub fn cancel_acquisition(&mut self, member: &str, acquired: &[AcquiredRange]) {
        for range in acquired {
            self.ranges.update(range.first_offset..range.last_offset + 1, |delivery| {
                if delivery.is_held_by(member) && delivery.count == range.delivery_count {
                    delivery.cancel();
                }
            });
        }
        self.ranges.normalize();
    }

    /// Offsets from this one on must wait for their first delivery until the start offset has moved.
    fn span_end(&self, settings: &DeliverySettings) -> Offset {
        if self.may_wait() {
            return self.window_end(settings);
        }
        self.ranges.start().saturating_add(settings.max_record_locks)
    }

    fn acquirable_ranges(&self, settings: &DeliverySettings) -> impl Iterator<Item = Range<Offset>> {
        let span_end = self.span_end(settings);
        self.ranges.within(0..Offset::MAX).filter_map(move |(offsets, delivery)| {
            let upto = if delivery.count == 0 { offsets.end.min(span_end) } else { offsets.end };
            (self.start_offset_stored && delivery.is_ready() && offsets.start < upto).then_some(offsets.start..upto)
        })
    }

    /// Returns the number of offsets that were available.
    fn archive(&mut self, offsets: Range<Offset>) -> u64 {
        let write = self.next_write;
        let count = self.ranges.count(offsets.clone(), Delivery::is_available);
        self.ranges.update(offsets, |delivery| {
            if delivery.is_available() {
                delivery.transition(RecordState::Archived, write);
            }
        });
        self.ranges.advance_start();
        count
    }

    /// Chooses the offsets that a fetch acquires.
    fn select(&self, limits: AcquireLimits, batches: &[LogBatch], settings: &DeliverySettings) -> Vec<AcquiredRange> {
        let max_records = i64::from(limits.max_records).min(self.free_locks(settings));
        let span_end = self.span_end(settings);
        let whole_batches = limits.mode == AcquireMode::BatchOptimized;
        let first_delivery_end = span_end.saturating_add(if whole_batches { SPAN_EXCESS_OFFSETS_MAX } else { 0 });
        // Unlike the span, the window also ends within a batch.
        let window_end = if self.may_wait() { span_end } else { Offset::MAX };
        let acquirable_end = span_end.max(self.ranges.end()).min(window_end);
        let mut selected: Vec<AcquiredRange> = Vec::new();
        let mut total = 0;
        let mut redelivery_limit = None;
        for batch in batches.iter().filter(|batch| !batch.aborted) {
            if total >= max_records || batch.first_offset >= acquirable_end {
                break;
            }
            for (offsets, delivery) in self.ranges.within(batch.first_offset..window_end.min(batch.last_offset + 1)) {
                if !delivery.is_ready() || (delivery.count == 0 && offsets.start >= span_end) {
                    continue;
                }
                // Throttled records share a delivery only with the records that failed together with them.
                if total == 0 {
                    redelivery_limit = RedeliveryLimit::of(delivery, settings);
                } else if redelivery_limit != RedeliveryLimit::of(delivery, settings) {
                    return selected;
                }
                let mut count = offsets.end - offsets.start;
                if delivery.count == 0 {
                    count = count.min(first_delivery_end - offsets.start);
                }
                if let Some(redelivery_limit) = &redelivery_limit {
                    count = count.min(redelivery_limit.max_records - total);
                }
                if !whole_batches {
                    count = count.min(max_records - total);
                }
                if count <= 0 {
                    return selected;
                }
                total += count;
                let first_offset = offsets.start;
                let last_offset = offsets.start + count - 1;
                let delivery_count = delivery.count.saturating_add(1);
                let may_split = whole_batches && first_offset == batch.first_offset;
                let continues = |last: &AcquiredRange| {
                    (last.last_offset + 1, last.delivery_count) == (first_offset, delivery_count)
                        && (!may_split || first_offset - last.first_offset < i64::from(limits.batch_size))
                };
                match selected.last_mut() {
                    Some(last) if continues(last) => last.last_offset = last_offset,
                    _ => selected.push(AcquiredRange { first_offset, last_offset, delivery_count }),
                }
            }
        }
        selected
    }
}

/// The limit on a delivery of records that have failed repeatedly. It keeps one bad record from using up the attempts
/// of the records around it.
#[derive(PartialEq, Eq)]
struct RedeliveryLimit {
    first_delivery: Range<Offset>,
    delivery_count: i16,
    max_records: i64,
}

impl RedeliveryLimit {
    /// From half the delivery limit on, each attempt halves the delivery, and the last attempt has a single record.
    fn of(delivery: &Delivery, settings: &DeliverySettings) -> Option<RedeliveryLimit> {
        let count = i64::from(delivery.count);
        let limit = i64::from(settings.delivery_count_limit);
        let threshold = ((limit + 1) / 2).max(2);
        if count < threshold {
            return None;
        }
        let first_delivery = delivery.first_delivery.clone();
        let halvings = if count + 1 >= limit { 63 } else { (count - threshold + 1).min(63) };
        let max_records = ((first_delivery.end - first_delivery.start) >> halvings).max(1);
        Some(RedeliveryLimit { first_delivery, delivery_count: delivery.count, max_records })
    }
}
