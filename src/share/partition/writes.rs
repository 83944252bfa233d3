//! State writes. Several may be in flight and reach the share coordinator in any order, and one that has failed may
//! still have been stored.
//!
//! That is safe because the coordinator never lowers the start offset and keeps, for each offset, the highest delivery
//! count and then the highest state. The successive states of a record ascend in that order.

use super::ranges::Delivery;
use super::{SharePartition, WriteId};
use crate::share::{RecordState, ShareState, StateBatch};
use crate::types::{Millis, Offset};

/// The values from which a share-partition's lag is computed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Summary {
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
        let (id, summary) = (self.next_write, self.next_summary());
        let mut batches: Vec<StateBatch> = Vec::new();
        // The start offset stands for the changes below it.
        for (offsets, delivery) in self.ranges.within(summary.start_offset..self.ranges.end()) {
            if delivery.write != Some(id) {
                continue;
            }
            let (state, delivery_count, last_offset) = (delivery.state, delivery.count, offsets.end - 1);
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
        }
        let next_write = self.next_write;
        self.ranges.update_all(|_, delivery| {
            if delivery.write != Some(id) {
                return;
            }
            delivery.write = None;
            if succeeded {
                delivery.lock = None;
            } else if delivery.lock.is_some() {
                delivery.state = RecordState::Acquired;
                delivery.rejected = false;
            } else {
                delivery.write = Some(next_write);
            }
        });
    }

    /// Overlapping writes cannot count each other's acknowledgements, so one more write follows the last of them and
    /// makes the stored summary exact.
    pub(super) fn has_unwritten_changes(&self) -> bool {
        self.ranges.deliveries().any(|delivery| delivery.write == Some(self.next_write))
            || (self.writes_in_flight == 0 && self.written_summary != Some(self.next_summary()))
    }

    /// The summary if the ranges that satisfy `is_complete` are complete.
    pub(super) fn summary(&self, is_complete: impl Fn(&Delivery) -> bool) -> Summary {
        let (mut start_offset, mut count) = (self.ranges.start(), 0_i64);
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

    /// The summary for the next write. It includes that write's acknowledgements, but not those of writes in flight,
    /// which may still be rolled back.
    fn next_summary(&self) -> Summary {
        let write = Some(self.next_write);
        self.summary(|delivery| delivery.is_complete() || (delivery.state.is_final() && delivery.write == write))
    }
}
