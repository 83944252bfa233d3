//! The delivery state of each offset from the start offset on, kept as ranges.

use super::index::Index;
use super::{DeliverySettings, WaitSettings, WriteId};
use crate::{RecordState, UNCOUNTED_MEMBER_PREFIX};
use kq_base::types::{Millis, Offset};
use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::Arc;

/// An acquisition lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Lock {
    pub member: Arc<str>,
    pub deadline: Millis,
}

/// The state that all offsets of a range have in common.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Delivery {
    pub state: RecordState,
    pub count: i16,
    /// Set while the state is Acquired, and while an acknowledgement is pending, since that may be rolled back.
    pub lock: Option<Lock>,
    /// The write that carries this state, until it has succeeded. It may not have been started yet.
    pub write: Option<WriteId>,
    /// The range in which these offsets were first delivered. Later deliveries shrink relative to its size.
    pub first_delivery: Range<Offset>,
    /// Whether the state is Archiving because a member rejected the records.
    pub rejected: bool,
    pub dead_letter_in_flight: bool,
    /// The end of the back-off of available records.
    pub retry_at: Option<Millis>,
    /// An earlier record with the same key is unfinished.
    pub is_blocked: bool,
}

static UNDELIVERED: Delivery = Delivery {
    state: RecordState::Available,
    count: 0,
    lock: None,
    write: None,
    first_delivery: 0..0,
    rejected: false,
    dead_letter_in_flight: false,
    retry_at: None,
    is_blocked: false,
};

impl Delivery {
    /// Whether the records are available and wait for nothing.
    pub(crate) fn is_ready(&self) -> bool {
        self.is_available() && self.retry_at.is_none() && !self.is_blocked
    }

    /// Whether the state is final and stored.
    pub(crate) fn is_settled(&self) -> bool {
        self.is_complete() && self.write.is_none()
    }

    pub(crate) fn needs_dead_letter(&self) -> bool {
        self.state == RecordState::Archiving && self.write.is_none() && !self.dead_letter_in_flight
    }

    /// Drops what the state does not need, so that neighbours merge. All settled records get the highest count and
    /// state, which no late write can replace at the share coordinator.
    pub(crate) fn simplify(&mut self) {
        if self.is_settled() {
            *self = Delivery { state: RecordState::Archived, count: i16::MAX, ..UNDELIVERED.clone() };
        } else if self.lock.is_none() && self.state != RecordState::Available {
            self.first_delivery = 0..0;
            self.retry_at = None;
            self.is_blocked = false;
        }
    }

    pub(crate) fn is_available(&self) -> bool {
        self.state == RecordState::Available && self.lock.is_none()
    }

    /// Whether the state is final and cannot be rolled back.
    pub(crate) fn is_complete(&self) -> bool {
        self.state.is_final() && self.lock.is_none()
    }

    /// The lock, unless its holder has acknowledged the records.
    pub(crate) fn active_lock(&self) -> Option<&Lock> {
        self.lock.as_ref().filter(|_| self.state == RecordState::Acquired)
    }

    pub(crate) fn is_held_by(&self, member: &str) -> bool {
        self.active_lock().is_some_and(|lock| *lock.member == *member)
    }

    /// The state after a failed delivery attempt.
    pub(crate) fn released_state(&self, settings: &DeliverySettings) -> RecordState {
        if self.count < settings.delivery_count_limit { RecordState::Available } else { discarded_state(settings) }
    }

    /// Ends a delivery whose share session has closed or whose lock has expired.
    pub(crate) fn abandon(&mut self, now: Millis, settings: &DeliverySettings, waits: &WaitSettings, write: WriteId) {
        if self.lock.as_ref().is_some_and(|lock| lock.member.starts_with(UNCOUNTED_MEMBER_PREFIX)) {
            self.cancel();
        } else {
            self.transition(self.released_state(settings), write);
            waits.start_backoff(now, self);
        }
    }

    /// Undoes an acquisition. That needs no write, because acquisitions are not stored.
    pub(crate) fn cancel(&mut self) {
        self.state = RecordState::Available;
        self.count -= 1;
        self.lock = None;
    }

    /// Makes a transition that stands even if its write fails.
    pub(crate) fn transition(&mut self, state: RecordState, write: WriteId) {
        self.state = state;
        self.lock = None;
        self.write = Some(write);
    }
}

/// The state of a record that was rejected or has reached the delivery limit.
pub(super) fn discarded_state(settings: &DeliverySettings) -> RecordState {
    if settings.dead_letters { RecordState::Archiving } else { RecordState::Archived }
}

/// Contiguous ranges that begin at the start offset. The offsets after the last range are undelivered.
#[derive(Debug)]
pub(super) struct Ranges {
    start: Offset,
    /// Keyed by the offset after the range, where the next range begins.
    by_end: BTreeMap<Offset, Delivery>,
    /// Present while records may wait.
    index: Option<Box<Index>>,
}

impl Ranges {
    pub(crate) fn new(start: Offset) -> Self {
        Ranges { start, by_end: BTreeMap::new(), index: None }
    }

    pub(crate) fn index(&self) -> Option<&Index> {
        self.index.as_deref()
    }

    pub(crate) fn check_invariants(&self) {
        let mut rebuilt = Index::default();
        for (offsets, delivery) in self.iter() {
            assert!(!offsets.is_empty() && delivery.count >= 0, "{offsets:?} is {delivery:?}");
            let is_acquired = delivery.state == RecordState::Acquired;
            assert!(!is_acquired || (delivery.lock.is_some() && delivery.count > 0), "{delivery:?} has a holder");
            assert!(!delivery.dead_letter_in_flight || !is_acquired, "a dead letter is not delivered");
            rebuilt.add(offsets, delivery);
        }
        if let Some(index) = self.index() {
            rebuilt.touched.clone_from(&index.touched);
            assert_eq!(*index, rebuilt, "the index matches the ranges");
        }
    }

    pub(crate) fn set_indexed(&mut self, is_indexed: bool) {
        self.index = is_indexed.then(|| {
            let mut index = Box::<Index>::default();
            self.iter().for_each(|(offsets, delivery)| index.add(offsets, delivery));
            index
        });
    }

    /// The first offset at or after `from` whose final state is not stored.
    pub(crate) fn first_unsettled(&self, from: Offset) -> Offset {
        let unsettled = self.within(from..Offset::MAX).find(|(_, delivery)| !delivery.is_settled());
        unsettled.map_or(Offset::MAX, |(offsets, _)| offsets.start)
    }

    /// The whole range that contains `offset`.
    pub(crate) fn containing(&self, offset: Offset) -> Option<(Range<Offset>, &Delivery)> {
        let (end, delivery) = self.by_end.range((Bound::Excluded(offset), Bound::Unbounded)).next()?;
        let first = self.by_end.range(..=offset).next_back().map_or(self.start, |(first, _)| *first);
        (first <= offset).then_some((first..*end, delivery))
    }

    /// Adds the undelivered offsets below `upto` as a range.
    pub(crate) fn extend_to(&mut self, upto: Offset) {
        let end = self.end();
        if upto > end {
            self.by_end.insert(upto, UNDELIVERED.clone());
            if let Some(index) = &mut self.index {
                index.add(end..upto, &UNDELIVERED);
                index.touched.push(end);
            }
        }
    }

    pub(crate) fn start(&self) -> Offset {
        self.start
    }

    /// The offset after the last range.
    pub(crate) fn end(&self) -> Offset {
        self.by_end.last_key_value().map_or(self.start, |(end, _)| *end)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Range<Offset>, &Delivery)> {
        self.within(self.start..self.end())
    }

    pub(crate) fn deliveries(&self) -> impl Iterator<Item = &Delivery> {
        self.by_end.values()
    }

    /// The ranges cut to `offsets`, including the undelivered offsets after the last one.
    pub(crate) fn within(&self, offsets: Range<Offset>) -> impl Iterator<Item = (Range<Offset>, &Delivery)> {
        let mut from = offsets.start.max(self.start);
        let upto = offsets.end;
        let known = self.by_end.range((Bound::Excluded(from), Bound::Unbounded));
        known.map(|(end, delivery)| (*end, delivery)).chain([(Offset::MAX, &UNDELIVERED)]).map_while(
            move |(end, delivery)| {
                let part = from..end.min(upto);
                from = part.end;
                (part.start < part.end).then_some((part, delivery))
            },
        )
    }

    /// The number of `offsets` in the chosen states.
    pub(crate) fn count(&self, offsets: Range<Offset>, is_chosen: impl Fn(&Delivery) -> bool) -> u64 {
        self.within(offsets)
            .filter(|(_, delivery)| is_chosen(delivery))
            .map(|(part, _)| part.end.abs_diff(part.start))
            .sum()
    }

    /// Changes the state of `offsets`, ignoring those below the start offset. Call [`Self::normalize`] afterwards.
    pub(crate) fn update(&mut self, offsets: Range<Offset>, mut change: impl FnMut(&mut Delivery)) {
        let from = offsets.start.max(self.start);
        let upto = offsets.end;
        if from >= upto {
            return;
        }
        self.extend_to(upto);
        self.split(from);
        self.split(upto);
        let mut first = from;
        for (end, delivery) in self.by_end.range_mut(from + 1..=upto) {
            match &mut self.index {
                Some(index) => index.change(first..*end, delivery, &mut change),
                None => change(delivery),
            }
            first = *end;
        }
    }

    /// Changes every range. `change` also receives the number of offsets.
    pub(crate) fn update_all(&mut self, mut change: impl FnMut(i64, &mut Delivery)) {
        let mut from = self.start;
        for (end, delivery) in &mut self.by_end {
            match &mut self.index {
                Some(index) => index.change(from..*end, delivery, |delivery| change(*end - from, delivery)),
                None => change(*end - from, delivery),
            }
            from = *end;
        }
        self.normalize();
    }

    /// As [`Self::update_all`], but with an index only for the ranges that `select` finds in it.
    pub(crate) fn update_selected(
        &mut self,
        select: impl FnOnce(&Index) -> Vec<Range<Offset>>,
        mut change: impl FnMut(i64, &mut Delivery),
    ) {
        let Some(index) = self.index.as_deref_mut() else { return self.update_all(change) };
        for Range { start, end } in select(index) {
            let delivery = self.by_end.get_mut(&end).expect("the index lists whole ranges");
            index.change(start..end, delivery, |delivery| change(end - start, delivery));
        }
        self.normalize();
    }

    /// Moves the start offset over the complete ranges at the front.
    pub(crate) fn advance_start(&mut self) {
        while let Some(first) = self.by_end.first_entry().filter(|first| first.get().is_complete()) {
            if let Some(index) = &mut self.index {
                // A record holds its key until its final state is stored.
                if !first.get().is_settled() {
                    return;
                }
                index.remove(self.start..*first.key(), first.get());
            }
            self.start = first.remove_entry().0;
        }
    }

    /// Advances the start offset and merges equal neighbours.
    pub(crate) fn normalize(&mut self) {
        self.advance_start();
        if self.index.is_some() {
            return self.merge_touched();
        }
        for delivery in self.by_end.values_mut() {
            if delivery.lock.is_none() && delivery.state != RecordState::Available {
                delivery.first_delivery = 0..0;
            }
        }
        let neighbours = self.by_end.iter().zip(self.by_end.values().skip(1));
        let merged: Vec<Offset> =
            neighbours.filter_map(|((end, left), right)| (left == right).then_some(*end)).collect();
        for end in merged {
            self.by_end.remove(&end);
        }
    }

    fn merge_touched(&mut self) {
        let Some(index) = &mut self.index else { return };
        let mut touched = std::mem::take(&mut index.touched);
        touched.dedup();
        for boundary in touched {
            let mut after = self.by_end.range(boundary..);
            let (Some((&middle, left)), Some((&end, right))) = (after.next(), after.next()) else { continue };
            if left == right {
                let first = self.by_end.range(..middle).next_back().map_or(self.start, |(first, _)| *first);
                index.remove(first..middle, left);
                index.remove(middle..end, right);
                index.add(first..end, right);
                self.by_end.remove(&middle);
            }
        }
    }

    /// Makes `offset`, which is not after the last range, a boundary between ranges.
    fn split(&mut self, offset: Offset) {
        if offset == self.start || self.by_end.contains_key(&offset) {
            return;
        }
        let Some((&end, delivery)) = self.by_end.range(offset..).next() else { return };
        let delivery = delivery.clone();
        if let Some(index) = &mut self.index {
            let first = self.by_end.range(..offset).next_back().map_or(self.start, |(first, _)| *first);
            index.remove(first..end, &delivery);
            index.add(first..offset, &delivery);
            index.add(offset..end, &delivery);
        }
        self.by_end.insert(offset, delivery);
    }
}
