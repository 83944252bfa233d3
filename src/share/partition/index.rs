//! Indexes over the ranges of a share-partition whose records may wait. Its window is too large to walk per request.

use super::WriteId;
use super::ranges::Delivery;
use crate::RecordState;
use kq_base::types::{Millis, Offset};
use std::collections::BTreeMap;
use std::ops::Range;

/// Each map leads from the end of a range to its first offset. The counts are in offsets.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Index {
    pub ready: BTreeMap<Offset, Offset>,
    pub dead_letters: BTreeMap<Offset, Offset>,
    pub locks: BTreeMap<(Millis, Offset), Offset>,
    pub retries: BTreeMap<(Millis, Offset), Offset>,
    writes: BTreeMap<(WriteId, Offset), Offset>,
    pub complete_count: i64,
    pub locked_count: i64,
    pub backing_off_count: i64,
    pub blocked_count: i64,
    /// The number of ranges that make up `blocked_count`.
    pub blocked_ranges: i64,
    pub ready_count: i64,
    /// The boundaries at which neighbours may have become equal.
    pub touched: Vec<Offset>,
}

impl Index {
    pub(crate) fn add(&mut self, offsets: Range<Offset>, delivery: &Delivery) {
        self.set(offsets, delivery, true);
    }

    pub(crate) fn remove(&mut self, offsets: Range<Offset>, delivery: &Delivery) {
        self.set(offsets, delivery, false);
    }

    /// Applies `change` to one whole range.
    pub(crate) fn change(
        &mut self,
        offsets: Range<Offset>,
        delivery: &mut Delivery,
        change: impl FnOnce(&mut Delivery),
    ) {
        self.remove(offsets.clone(), delivery);
        change(delivery);
        delivery.simplify();
        self.touched.extend([offsets.start, offsets.end]);
        self.add(offsets, delivery);
    }

    /// The ranges that a write carries, in ascending order.
    pub(crate) fn carried_by(&self, id: WriteId) -> impl Iterator<Item = Range<Offset>> {
        self.writes.range((id, Offset::MIN)..=(id, Offset::MAX)).map(|((_, end), first)| *first..*end)
    }

    /// The ranges that can have a lock.
    pub(crate) fn locked_or_unstored(&self) -> Vec<Range<Offset>> {
        let unstored = self.writes.iter().map(|((_, end), first)| *first..*end);
        self.locks.iter().map(|((_, end), first)| *first..*end).chain(unstored).collect()
    }

    /// The earliest end of a lock or a back-off.
    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.locks.keys().take(1).chain(self.retries.keys().take(1)).map(|(at, _)| *at).min()
    }

    /// The ranges whose lock or back-off has ended.
    pub(crate) fn due(&self, now: Millis) -> Vec<Range<Offset>> {
        let last = (now, Offset::MAX);
        self.locks.range(..=last).chain(self.retries.range(..=last)).map(|((_, end), first)| *first..*end).collect()
    }

    fn set(&mut self, Range { start, end }: Range<Offset>, delivery: &Delivery, is_present: bool) {
        let (first, count) = if is_present { (Some(start), end - start) } else { (None, start - end) };
        if delivery.is_complete() {
            self.complete_count += count;
        } else if delivery.lock.is_some() {
            self.locked_count += count;
        } else if let Some(at) = delivery.retry_at {
            self.backing_off_count += count;
            set_entry(&mut self.retries, (at, end), first);
        } else if delivery.is_ready() {
            self.ready_count += count;
            set_entry(&mut self.ready, end, first);
        } else if delivery.state == RecordState::Available {
            self.blocked_count += count;
            self.blocked_ranges += count.signum();
        }
        if let Some(lock) = delivery.active_lock() {
            set_entry(&mut self.locks, (lock.deadline, end), first);
        }
        if let Some(write) = delivery.write {
            set_entry(&mut self.writes, (write, end), first);
        }
        if delivery.needs_dead_letter() {
            set_entry(&mut self.dead_letters, end, first);
        }
    }
}

fn set_entry<K: Ord>(map: &mut BTreeMap<K, Offset>, key: K, value: Option<Offset>) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}
