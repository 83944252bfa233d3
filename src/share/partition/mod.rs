//! The record states and acquisition locks of one share-partition, as its leader keeps them in memory.
//!
//! No method performs a write. Changes accumulate, and [`SharePartition::start_write`] collects them, so that the
//! changes of several requests can share one write. After a call that changes the state, the owner checks
//! [`needs_write`](SharePartition::needs_write), [`take_dead_letters`](SharePartition::take_dead_letters),
//! [`deadline`](SharePartition::deadline) and [`next_fetch_offset`](SharePartition::next_fetch_offset).
//!
//! | Change | Takes effect | If its write fails |
//! |---|---|---|
//! | Acquisition, renewal | At once | It is never written |
//! | Acknowledgement | When its write has succeeded | The records are Acquired again |
//! | Any other | At once | It is written again |

mod acknowledge;
mod acquire;
mod admission;
mod dead_letters;
mod handover;
mod index;
mod keys;
mod ranges;
mod retry_timer;
mod types;
mod waits;
mod writes;

pub use acknowledge::validate_acknowledgements;
pub use admission::{Scan, ScannedBatch};
pub use types::{
    AcknowledgeType, Acknowledged, AcknowledgementBatch, AcquireLimits, AcquireMode, AcquiredRange, DeadLetterRange,
    DeliverySettings, Drops, LogBatch, WriteId,
};
pub use waits::{Budget, ShareWaits, WaitSettings};

use crate::{RecordState, ShareState};
use admission::Admission;
use index::Index;
use kq_base::simulation::Flaw;
use kq_base::types::{Epoch, Millis, Offset};
use ranges::{Delivery, Ranges};
use retry_timer::RetryTimer;
use writes::Summary;

/// One group's view of one partition.
#[derive(Debug)]
pub struct SharePartition {
    state_epoch: i32,
    leader_epoch: Epoch,
    ranges: Ranges,
    /// False from an offset reset until a write has succeeded. Until then the next leader could resolve the reset to a
    /// later offset, so nothing is delivered.
    start_offset_stored: bool,
    next_write: WriteId,
    /// Whether a request waits for the next write.
    acknowledgements_queued: bool,
    writes_in_flight: usize,
    /// What the share coordinator has once the writes in flight have succeeded. `None` if that depends on their order,
    /// or after a failure.
    written_summary: Option<Summary>,
    write_backoff: RetryTimer,
    dead_letters_in_flight: usize,
    dead_letter_backoff: RetryTimer,
    waits: WaitSettings,
    budget: Budget,
    /// Present if the group has a delay or key order.
    admission: Option<Box<Admission>>,
    admission_generation: u64,
    /// Offsets in settled ranges that the share coordinator may still hold in pieces. The next write merges them.
    unmerged: Vec<Offset>,
    /// Since the last call of [`SharePartition::take_drops`].
    drops: Drops,
    /// The records that members held when the previous leader [handed over](handover).
    inherited: Vec<std::ops::Range<Offset>>,
}

impl SharePartition {
    /// Restores a share-partition from the share coordinator's state. `reset_offset` is the result of the group's
    /// `share.auto.offset.reset`, and is used only if no start offset is stored.
    pub fn load(stored: &ShareState, leader_epoch: Epoch, reset_offset: Offset, settings: &DeliverySettings) -> Self {
        let start_offset_stored = stored.start_offset >= 0;
        let mut ranges = Ranges::new(if start_offset_stored { stored.start_offset } else { reset_offset.max(0) });
        for batch in &stored.batches {
            let state = if batch.state == RecordState::Acquired { RecordState::Available } else { batch.state };
            let count = batch.delivery_count.max(0);
            let offsets = batch.first_offset.max(0)..batch.last_offset.saturating_add(1);
            ranges.update(offsets.clone(), |delivery| {
                if (count, state) > (delivery.count, delivery.state) {
                    delivery.state = state;
                    delivery.count = count;
                    delivery.first_delivery = offsets.clone();
                    // The cause is not stored, so a record rejected in its last attempt counts as exhausted.
                    delivery.rejected = state == RecordState::Archiving && count < settings.delivery_count_limit;
                }
            });
        }
        if Flaw::UnstoredOffsetsSkipped.is_planted() {
            ranges.update_all(|_, delivery| {
                if delivery.count == 0 {
                    delivery.state = RecordState::Archived;
                }
            });
        }
        ranges.normalize();
        let summary = Summary { start_offset: stored.start_offset, complete_count: stored.delivery_complete_count };
        SharePartition {
            state_epoch: stored.state_epoch,
            leader_epoch,
            ranges,
            start_offset_stored,
            next_write: WriteId(0),
            acknowledgements_queued: false,
            writes_in_flight: 0,
            written_summary: Some(summary),
            write_backoff: RetryTimer::default(),
            dead_letters_in_flight: 0,
            dead_letter_backoff: RetryTimer::default(),
            waits: WaitSettings::default(),
            budget: Budget::PARTITION_MAX,
            drops: Drops::default(),
            inherited: stored
                .batches
                .iter()
                .filter(|batch| batch.state == RecordState::Acquired)
                .map(|batch| batch.first_offset..batch.last_offset.saturating_add(1))
                .collect(),
            admission: None,
            admission_generation: 0,
            unmerged: Vec::new(),
        }
    }

    pub fn check_invariants(&self) {
        self.ranges.check_invariants();
    }

    /// The first offset whose delivery is not complete.
    pub fn start_offset(&self) -> Offset {
        self.ranges.start()
    }

    /// The number of offsets above the start offset whose delivery is complete (KIP-1226).
    pub fn delivery_complete_count(&self) -> i32 {
        self.summary(Delivery::is_complete).complete_count
    }

    /// Archives the offsets that have been deleted from the log. Their holders' acknowledgements are skipped from now
    /// on. A dead letter that is still to be written keeps the start offset back.
    pub fn advance_log_start(&mut self, log_start_offset: Offset) {
        if log_start_offset <= self.ranges.start() {
            return;
        }
        // The holder may still be working on a record, so its key stays taken.
        let holds_key = |delivery: &Delivery| self.waits.orders_by_key && delivery.lock.is_some();
        let expires =
            |it: &Delivery| !holds_key(it) && matches!(it.state, RecordState::Available | RecordState::Acquired);
        self.drops.deleted += self.ranges.count(0..log_start_offset, expires);
        let write = self.next_write;
        self.ranges.update(0..log_start_offset, |delivery| {
            if expires(delivery) {
                delivery.transition(RecordState::Archived, write);
            } else if !holds_key(delivery) {
                delivery.lock = None;
            }
        });
        self.ranges.normalize();
    }

    /// The offsets that have been archived unprocessed and without a dead letter since the last call.
    pub fn take_drops(&mut self) -> Drops {
        std::mem::take(&mut self.drops)
    }

    /// Ends the delivery attempts of a member whose share session has closed.
    pub fn release_member(&mut self, now: Millis, member: &str, settings: &DeliverySettings) {
        let write = self.next_write;
        self.ranges.update_selected(Index::locked_or_unstored, |offsets, delivery| {
            if delivery.is_held_by(member) {
                delivery.abandon(now, settings, &self.waits, write);
                self.drops.exhausted += if delivery.state.is_final() { offsets.unsigned_abs() } else { 0 };
            } else if let Some(lock) = delivery.lock.as_mut().filter(|lock| *lock.member == *member) {
                // If the pending acknowledgement is rolled back, the lock expires at once.
                lock.deadline = now;
            }
        });
    }

    /// When [`Self::tick`] is due: the earliest lock expiry or end of a backoff.
    pub fn deadline(&self) -> Option<Millis> {
        let locks = self.ranges.deliveries().filter_map(Delivery::active_lock).map(|lock| lock.deadline);
        let ranges = self.ranges.index().map_or_else(|| locks.min(), Index::deadline);
        let records = ranges.into_iter().chain(self.admission.as_ref().and_then(|admission| admission.due_at));
        records.chain(self.write_backoff.deadline()).chain(self.dead_letter_backoff.deadline()).min()
    }

    /// Expires locks and backoffs. Returns the number of offsets whose lock expired.
    pub fn tick(&mut self, now: Millis, settings: &DeliverySettings) -> u64 {
        self.write_backoff.tick(now);
        self.dead_letter_backoff.tick(now);
        let write = self.next_write;
        let mut expired = 0;
        self.ranges.update_selected(
            |index| index.due(now),
            |offsets, delivery| {
                delivery.retry_at = delivery.retry_at.filter(|at| *at > now);
                if delivery.active_lock().is_some_and(|lock| lock.deadline <= now) {
                    delivery.abandon(now, settings, &self.waits, write);
                    expired += offsets.unsigned_abs();
                    self.drops.exhausted += if delivery.state.is_final() { offsets.unsigned_abs() } else { 0 };
                }
            },
        );
        expired
    }

    /// Whether no record is locked and nothing remains to be written, so that dropping this value loses nothing.
    pub fn is_idle(&self) -> bool {
        // A load starts each back-off again, even one that has ended. Short-lived members would never get the record.
        let awaits_retry =
            |delivery: &Delivery| self.waits.backoff_ms > 0 && delivery.is_available() && delivery.count > 0;
        let settled = |delivery: &Delivery| {
            delivery.lock.is_none() && delivery.state != RecordState::Archiving && !awaits_retry(delivery)
        };
        self.writes_in_flight == 0
            && !self.has_unwritten_changes()
            && !self.has_inherited_records()
            && self.ranges.deliveries().all(settled)
    }
}

#[cfg(test)]
mod tests;
