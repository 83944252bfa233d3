//! The delivery state of each offset from the start offset on, kept as ranges.

use super::{DeliverySettings, WriteId};
use crate::share::{RecordState, UNCOUNTED_MEMBER_PREFIX};
use crate::types::{Millis, Offset};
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
}

static UNDELIVERED: Delivery = Delivery {
    state: RecordState::Available,
    count: 0,
    lock: None,
    write: None,
    first_delivery: 0..0,
    rejected: false,
    dead_letter_in_flight: false,
};

impl Delivery {
    pub fn is_available(&self) -> bool {
        self.state == RecordState::Available && self.lock.is_none()
    }

    /// Whether the state is final and cannot be rolled back.
    pub fn is_complete(&self) -> bool {
        self.state.is_final() && self.lock.is_none()
    }

    /// The lock, unless its holder has acknowledged the records.
    pub fn active_lock(&self) -> Option<&Lock> {
        self.lock.as_ref().filter(|_| self.state == RecordState::Acquired)
    }

    pub fn is_held_by(&self, member: &str) -> bool {
        self.active_lock().is_some_and(|lock| *lock.member == *member)
    }

    /// The state after a failed delivery attempt.
    pub fn released_state(&self, settings: &DeliverySettings) -> RecordState {
        if self.count < settings.delivery_count_limit { RecordState::Available } else { discarded_state(settings) }
    }

    /// Ends a delivery whose share session has closed or whose lock has expired.
    pub fn abandon(&mut self, settings: &DeliverySettings, write: WriteId) {
        if self.lock.as_ref().is_some_and(|lock| lock.member.starts_with(UNCOUNTED_MEMBER_PREFIX)) {
            self.cancel();
        } else {
            self.transition(self.released_state(settings), write);
        }
    }

    /// Undoes an acquisition. That needs no write, because acquisitions are not stored.
    pub fn cancel(&mut self) {
        self.state = RecordState::Available;
        self.count -= 1;
        self.lock = None;
    }

    /// Makes a transition that stands even if its write fails.
    pub fn transition(&mut self, state: RecordState, write: WriteId) {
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
}

impl Ranges {
    pub fn new(start: Offset) -> Self {
        Ranges { start, by_end: BTreeMap::new() }
    }

    pub fn start(&self) -> Offset {
        self.start
    }

    /// The offset after the last range.
    pub fn end(&self) -> Offset {
        self.by_end.last_key_value().map_or(self.start, |(end, _)| *end)
    }

    pub fn iter(&self) -> impl Iterator<Item = (Range<Offset>, &Delivery)> {
        self.within(self.start..self.end())
    }

    pub fn deliveries(&self) -> impl Iterator<Item = &Delivery> {
        self.by_end.values()
    }

    /// The ranges cut to `offsets`, including the undelivered offsets after the last one.
    pub fn within(&self, offsets: Range<Offset>) -> impl Iterator<Item = (Range<Offset>, &Delivery)> {
        let (mut from, upto) = (offsets.start.max(self.start), offsets.end);
        let known = self.by_end.range((Bound::Excluded(from), Bound::Unbounded));
        known.map(|(end, delivery)| (*end, delivery)).chain([(Offset::MAX, &UNDELIVERED)]).map_while(
            move |(end, delivery)| {
                let part = from..end.min(upto);
                from = part.end;
                (part.start < part.end).then_some((part, delivery))
            },
        )
    }

    /// Changes the state of `offsets`, ignoring those below the start offset. Call [`Self::normalize`] afterwards.
    pub fn update(&mut self, offsets: Range<Offset>, mut change: impl FnMut(&mut Delivery)) {
        let (from, upto) = (offsets.start.max(self.start), offsets.end);
        if from >= upto {
            return;
        }
        if upto > self.end() {
            self.by_end.insert(upto, UNDELIVERED.clone());
        }
        self.split(from);
        self.split(upto);
        for (_, delivery) in self.by_end.range_mut(from + 1..=upto) {
            change(delivery);
        }
    }

    /// Changes every range. `change` also receives the number of offsets.
    pub fn update_all(&mut self, mut change: impl FnMut(i64, &mut Delivery)) {
        let mut from = self.start;
        for (end, delivery) in &mut self.by_end {
            change(*end - from, delivery);
            from = *end;
        }
        self.normalize();
    }

    /// Moves the start offset over the complete ranges at the front.
    pub fn advance_start(&mut self) {
        while let Some(first) = self.by_end.first_entry().filter(|first| first.get().is_complete()) {
            self.start = first.remove_entry().0;
        }
    }

    /// Advances the start offset and merges equal neighbours.
    pub fn normalize(&mut self) {
        self.advance_start();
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

    /// Makes `offset`, which is not after the last range, a boundary between ranges.
    fn split(&mut self, offset: Offset) {
        if offset == self.start || self.by_end.contains_key(&offset) {
            return;
        }
        let containing = self.by_end.range(offset..).next().map(|(_, delivery)| delivery.clone());
        self.by_end.extend(containing.map(|delivery| (offset, delivery)));
    }
}
