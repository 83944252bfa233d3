//! State writes. Several may be in flight and reach the share coordinator in any order, and one that has failed may
//! still have been stored.
//!
//! That is safe because the coordinator never lowers the start offset and keeps, for each offset, the highest delivery
//! count and then the highest state. The successive states of a record ascend in that order.

use super::ranges::Delivery;
use super::{SharePartition, WriteId};
use crate::{RecordState, ShareState, StateBatch};
use kq_base::types::{Millis, Offset};
use std::ops::Range;

/// The values from which a share-partition's lag is computed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Summary {
    pub start_offset: Offset,
    pub complete_count: i32,
}

impl SharePartition {
    /// Whether [`Self::start_write`] is due. After a failure only acknowledgements are written without a backoff.
    pub fn needs_write(&self) -> bool {
        self.acknowledgements_queued || (self.write_backoff.deadline().is_none() && self.has_unwritten_changes())
    }

    /// The id that the next call of [`Self::start_write`] returns.
    pub fn next_write_id(&self) -> WriteId {
        self.next_write
    }

    /// Collects the changes that no write carries yet. There may be none: such a write checks that this broker is still
    /// the leader. Each write must be completed with [`Self::complete_write`].
    pub fn start_write(&mut self) -> (WriteId, ShareState) {
        let id = self.next_write;
        let summary = self.next_summary();
        let mut batches: Vec<StateBatch> = Vec::new();
        // The start offset stands for the changes below it.
        for (offsets, delivery) in self.carried_by(id) {
            if offsets.start < summary.start_offset {
                continue;
            }
            let state = delivery.state;
            let delivery_count = delivery.count;
            let last_offset = offsets.end - 1;
            match batches.last_mut() {
                Some(last)
                    if (last.last_offset + 1, last.state, last.delivery_count)
                        == (offsets.start, state, delivery_count) =>
                {
                    last.last_offset = last_offset;
                }
                _ => batches.push(StateBatch { first_offset: offsets.start, last_offset, state, delivery_count }),
            }
        }
        self.add_merged(summary.start_offset, &mut batches);
        let order_is_irrelevant = self.writes_in_flight == 0 || self.written_summary == Some(summary);
        self.written_summary = order_is_irrelevant.then_some(summary);
        self.writes_in_flight += 1;
        self.acknowledgements_queued = false;
        self.next_write = WriteId(id.0 + 1);
        let state = ShareState {
            state_epoch: self.state_epoch,
            leader_epoch: self.leader_epoch,
            start_offset: summary.start_offset,
            delivery_complete_count: summary.complete_count,
            batches,
        };
        (id, state)
    }

    /// Commits or rolls back the acknowledgements that write `id` carried.
    pub fn complete_write(&mut self, now: Millis, id: WriteId, succeeded: bool) {
        self.writes_in_flight = self.writes_in_flight.saturating_sub(1);
        self.write_backoff.record(now, succeeded);
        if succeeded {
            self.start_offset_stored = true;
        } else {
            self.written_summary = None;
            self.merge_all_stored();
        }
        let next_write = self.next_write;
        let mut finished: Vec<Range<Offset>> = Vec::new();
        if succeeded && self.may_wait() {
            let carried = self.carried_by(id).filter(|(_, delivery)| delivery.state.is_final());
            finished.extend(carried.map(|(offsets, _)| offsets));
        }
        self.ranges.update_selected(
            |index| index.carried_by(id).collect(),
            |_, delivery| {
                if delivery.write != Some(id) {
                    return;
                }
                delivery.write = None;
                if succeeded {
                    if delivery.lock.take().is_some() {
                        self.waits.start_backoff(now, delivery);
                    }
                } else if delivery.lock.is_some() {
                    delivery.state = RecordState::Acquired;
                    delivery.rejected = false;
                } else {
                    delivery.write = Some(next_write);
                }
            },
        );
        if !finished.is_empty() {
            for offsets in finished {
                self.unmerged.push(offsets.start);
                self.free_keys(offsets);
            }
            self.ranges.normalize();
        }
    }

    /// Overlapping writes cannot count each other's acknowledgements, so one more write follows the last of them and
    /// makes the stored summary exact.
    pub(super) fn has_unwritten_changes(&self) -> bool {
        let is_queued = match self.ranges.index() {
            Some(index) => index.carried_by(self.next_write).next().is_some(),
            None => self.ranges.deliveries().any(|delivery| delivery.write == Some(self.next_write)),
        };
        is_queued || (self.writes_in_flight == 0 && self.written_summary != Some(self.next_summary()))
    }

    /// The summary if the ranges that satisfy `is_complete` are complete.
    pub(super) fn summary(&self, is_complete: impl Fn(&Delivery) -> bool) -> Summary {
        let mut start_offset = self.ranges.start();
        let mut count = 0_i64;
        if let Some(index) = self.ranges.index() {
            let front = self.ranges.iter().take_while(|(_, delivery)| is_complete(delivery)).last();
            let start_offset = front.map_or(start_offset, |(offsets, _)| offsets.end);
            // Only the next write's acknowledgements can count without being complete.
            let queued = self
                .carried_by(self.next_write)
                .filter(|(_, delivery)| is_complete(delivery) && !delivery.is_complete());
            let queued: i64 = queued.map(|(offsets, _)| offsets.end - offsets.start).sum();
            let count = index.complete_count + queued - (start_offset - self.ranges.start());
            return Summary { start_offset, complete_count: i32::try_from(count).unwrap_or(i32::MAX) };
        }
        for (offsets, delivery) in self.ranges.iter() {
            if !is_complete(delivery) {
                continue;
            }
            if offsets.start == start_offset {
                start_offset = offsets.end;
            } else {
                count += offsets.end - offsets.start;
            }
        }
        Summary { start_offset, complete_count: i32::try_from(count).unwrap_or(i32::MAX) }
    }

    /// Makes the next write merge every settled range, if records may wait.
    pub(super) fn merge_all_stored(&mut self) {
        self.unmerged.clear();
        if self.may_wait() {
            let settled = self.ranges.iter().filter(|(_, delivery)| delivery.is_settled());
            self.unmerged.extend(settled.map(|(offsets, _)| offsets.start));
        }
    }

    /// Adds one batch for each settled range that has grown. It outranks the stored pieces, so a share coordinator of
    /// any release replaces them. An acknowledgement itself keeps its count, because it may be rolled back.
    fn add_merged(&mut self, mut from: Offset, batches: &mut Vec<StateBatch>) {
        if self.unmerged.is_empty() {
            return;
        }
        self.unmerged.sort_unstable();
        for offset in std::mem::take(&mut self.unmerged) {
            if offset >= from
                && let Some((offsets, delivery)) = self.ranges.containing(offset)
            {
                let state = delivery.state;
                let delivery_count = delivery.count;
                batches.push(StateBatch {
                    first_offset: offsets.start,
                    last_offset: offsets.end - 1,
                    state,
                    delivery_count,
                });
                from = offsets.end;
            }
        }
        batches.sort_by_key(|batch| batch.first_offset);
    }

    /// The ranges that write `id` carries, in ascending order.
    fn carried_by(&self, id: WriteId) -> impl Iterator<Item = (Range<Offset>, &Delivery)> {
        let indexed = self.ranges.index().into_iter().flat_map(move |index| index.carried_by(id));
        let candidates = indexed.chain((!self.may_wait()).then_some(self.ranges.start()..self.ranges.end()));
        candidates
            .flat_map(move |offsets| self.ranges.within(offsets))
            .filter(move |(_, delivery)| delivery.write == Some(id))
    }

    /// The summary for the next write. It includes that write's acknowledgements, but not those of writes in flight,
    /// which may still be rolled back.
    fn next_summary(&self) -> Summary {
        let write = Some(self.next_write);
        self.summary(|delivery| delivery.is_complete() || (delivery.state.is_final() && delivery.write == write))
    }
}
