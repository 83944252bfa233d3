//! Keeps key order across a planned change of leader.
//!
//! A member goes on working when its lock ends with the leader. So the old leader stores which records are locked, and
//! the new one lets those wait for a lock duration. Older releases load such a record as available.

use super::SharePartition;
use super::ranges::Delivery;
use crate::{RecordState, StateBatch};
use kq_base::types::{Epoch, Millis};

impl SharePartition {
    /// Makes later writes carry a new epoch of the same leader.
    pub fn continue_in(&mut self, leader_epoch: Epoch) {
        self.leader_epoch = leader_epoch;
    }

    /// Whether members hold records of a group with key order, or their acknowledgements are not stored yet.
    pub fn has_ordered_locks(&self) -> bool {
        self.waits.orders_by_key && self.ranges.index().is_some_and(|index| index.locked_count > 0)
    }

    /// The stored form of the locks. It has the previous delivery count, so the next delivery's result replaces it.
    pub fn locked_batches(&self) -> impl Iterator<Item = StateBatch> {
        let locks = self.ranges.index().into_iter().flat_map(|index| &index.locks);
        locks.filter_map(|(_, first)| self.ranges.containing(*first)).map(|(offsets, delivery)| StateBatch {
            first_offset: offsets.start,
            last_offset: offsets.end - 1,
            state: RecordState::Acquired,
            delivery_count: delivery.count - 1,
        })
    }

    /// Lets the records that were locked at the previous leader wait. Call it once, after the first configuration.
    pub fn hold_inherited(&mut self, until: Millis) {
        if !self.waits.orders_by_key {
            return self.inherited.clear();
        }
        for offsets in &self.inherited {
            self.ranges.update(offsets.clone(), |delivery| {
                if delivery.is_available() {
                    delivery.retry_at = delivery.retry_at.max(Some(until));
                }
            });
        }
        self.ranges.normalize();
    }

    /// Another load would make these records wait again.
    pub(super) fn has_inherited_records(&self) -> bool {
        self.inherited.iter().any(|offsets| self.ranges.count(offsets.clone(), Delivery::is_available) > 0)
    }
}
