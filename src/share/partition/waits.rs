//! The window of a group whose records may wait: for a back-off, the group's delay, or an earlier record of their key.
//!
//! It limits the number of unfinished records, and not their distance from the start offset. Records that only wait for
//! their key need little memory and no stored state, so a backlog of them may exceed that limit.

use super::admission::{Admission, SKIPPED_OFFSETS_MAX};
use super::ranges::Delivery;
use super::{DeliverySettings, SharePartition};
use kq_base::limits::Backoff;
use kq_base::simulation::Flaw;
use kq_base::types::{Millis, Offset};
use std::ops::Range;

/// Unfinished records that a share-partition may have in addition to `share.partition.max.record.locks`.
pub(super) const WAITING_RECORDS_MAX: i64 = 10_000;
/// Each unfinished record can need two of the 40,000 state batches that the share coordinator stores.
const UNFINISHED_RECORDS_MAX: i64 = 16_000;
/// The memory that one share-partition may use for a backlog beyond that, in bytes.
const BACKLOG_BYTES_MAX: i64 = 64 << 20;
/// The memory for a record that waits for its key, and for a run of such records with the finished run after it.
const BLOCKED_RECORD_BYTES: i64 = 24;
const BLOCKED_RANGE_BYTES: i64 = 320;
/// Bounds on [`SharePartition::state_batches_needed`]. At the first, the backlog takes no more records. Its runs still
/// split as other keys pass them, so at the second only the records near the start offset are delivered.
const ADMISSION_BATCHES_MAX: i64 = 28_000;
const DELIVERY_BATCHES_MAX: i64 = 30_000;

/// What a share-partition has of its broker's limits, or may have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Budget {
    /// Unfinished records beyond the locks.
    pub records: i64,
    pub backlog_bytes: i64,
}

impl Budget {
    pub(super) const PARTITION_MAX: Budget = Budget { records: WAITING_RECORDS_MAX, backlog_bytes: BACKLOG_BYTES_MAX };

    pub fn plus(self, other: Budget) -> Budget {
        Budget { records: self.records + other.records, backlog_bytes: self.backlog_bytes + other.backlog_bytes }
    }

    pub fn minus(self, other: Budget) -> Budget {
        Budget { records: self.records - other.records, backlog_bytes: self.backlog_bytes - other.backlog_bytes }
    }
}

/// The group settings that make records wait. By default all are off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WaitSettings {
    pub backoff_ms: Millis,
    pub backoff_max_ms: Millis,
    pub delay_ms: Millis,
    pub orders_by_key: bool,
}

/// What the records of a share-partition wait for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ShareWaits {
    pub backing_off: i64,
    pub blocked_by_key: i64,
    /// The first offset that is not due, once deliveries have come close to it.
    pub delayed_from: Option<Offset>,
    /// By the broker's clock.
    pub next_due: Option<Millis>,
    /// The window is full, so no new record enters it.
    pub is_paused: bool,
    /// The first unfinished record of the key that blocks the most, and the number of records behind it.
    pub worst_key: Option<(Offset, i64)>,
}

impl WaitSettings {
    /// Starts the back-off of records that are available after a failed delivery.
    pub(super) fn start_backoff(&self, now: Millis, delivery: &mut Delivery) {
        if self.backoff_ms <= 0 || delivery.count <= 0 || !delivery.is_available() {
            return;
        }
        let retries = u32::from(delivery.count.unsigned_abs()) - 1;
        let wait_ms = Backoff::new(self.backoff_ms, self.backoff_max_ms).delay_ms(retries);
        // Records that were first delivered together get the same jitter, so their range stays whole.
        let seed = delivery.first_delivery.start.unsigned_abs() ^ (u64::from(delivery.count.unsigned_abs()) << 48);
        let fraction = (seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 56) as Millis;
        let jitter_ms = (wait_ms / 5).saturating_mul(fraction) / 256;
        delivery.retry_at = Some(now.saturating_add(wait_ms).saturating_add(jitter_ms));
    }
}

impl SharePartition {
    /// Whether any of the [`WaitSettings`] is on.
    pub fn may_wait(&self) -> bool {
        self.ranges.index().is_some()
    }

    /// The first offset that is not complete, and waits neither for a retry nor for its key.
    pub fn first_due_offset(&self) -> Offset {
        let Some(index) = self.ranges.index() else { return self.ranges.start() };
        index.ready.values().take(1).chain(index.locks.values()).copied().fold(self.ranges.end(), Offset::min)
    }

    pub fn orders_by_key(&self) -> bool {
        self.waits.orders_by_key
    }

    /// Applies the group's settings, and returns whether they have changed. Call it before each acquisition.
    ///
    /// The time of a release is not kept, so after a load or a change of the back-off every wait starts again.
    pub fn configure(&mut self, now: Millis, waits: WaitSettings) -> bool {
        if waits == self.waits {
            return false;
        }
        let old = std::mem::replace(&mut self.waits, waits);
        let restarts_backoff = (old.backoff_ms, old.backoff_max_ms) != (waits.backoff_ms, waits.backoff_max_ms);
        let restarts_admission = (old.delay_ms, old.orders_by_key) != (waits.delay_ms, waits.orders_by_key);
        let needs_admission = waits.delay_ms > 0 || waits.orders_by_key;
        if restarts_admission {
            self.admission = needs_admission.then(Box::default);
            self.admission_generation += 1;
        }
        self.ranges.set_indexed(needs_admission || waits.backoff_ms > 0);
        self.ranges.update_all(|_, delivery| {
            delivery.is_blocked &= !restarts_admission;
            if restarts_backoff {
                delivery.retry_at = None;
                if !Flaw::BackoffForgotten.is_planted() {
                    waits.start_backoff(now, delivery);
                }
            }
        });
        self.merge_all_stored();
        true
    }

    /// Limits the window to what is left of the broker's budget. The records that are in it stay.
    pub fn set_budget(&mut self, left: Budget) {
        self.budget.records = left.records.clamp(0, WAITING_RECORDS_MAX);
        self.budget.backlog_bytes = left.backlog_bytes.clamp(0, BACKLOG_BYTES_MAX);
    }

    pub fn budget_used(&self, settings: &DeliverySettings) -> Budget {
        let records = (self.unfinished() - settings.max_record_locks).clamp(0, WAITING_RECORDS_MAX);
        let admission = self.admission.as_deref().filter(|_| self.unfinished() > self.window_size(settings));
        Budget { records, backlog_bytes: admission.map_or(0, |admission| self.backlog_bytes(admission)) }
    }

    /// Whether waiting records keep new ones out of the window.
    pub fn is_paused(&self, settings: &DeliverySettings) -> bool {
        // After a load, the blocked records are not known until the scan has passed them.
        self.admission.as_ref().is_none_or(|admission| admission.end >= self.ranges.end())
            && self.free_slots(settings) == 0
            && self.ranges.index().is_some_and(|index| index.locked_count < self.unfinished())
    }

    /// `None` unless records may wait. `is_paused` is left to the owner, which has the settings.
    pub fn waits(&self) -> Option<ShareWaits> {
        let index = self.ranges.index()?;
        let admission = self.admission.as_deref();
        let due_at = admission.and_then(|admission| admission.due_at);
        Some(ShareWaits {
            backing_off: index.backing_off_count,
            blocked_by_key: index.blocked_count,
            delayed_from: due_at.and(admission).map(|admission| admission.end),
            next_due: index.retries.keys().take(1).map(|(at, _)| *at).chain(due_at).min(),
            is_paused: false,
            worst_key: admission.filter(|_| index.blocked_count > 0).and_then(|admission| admission.keys.worst()),
        })
    }

    /// The part of `offsets` to read for up to `max_records` records, and the number that can be acquired there.
    pub fn next_read(
        &self,
        Range { start, end }: Range<Offset>,
        max_records: i64,
        settings: &DeliverySettings,
    ) -> Option<(Range<Offset>, i64)> {
        let index = self.ranges.index().filter(|_| self.start_offset_stored)?;
        let end = end.min(self.window_end(settings));
        let wanted = max_records.min(self.free_locks(settings));
        let undelivered = std::iter::once(self.ranges.end().max(start)..Offset::MAX);
        let ready = index.ready.range(start.saturating_add(1)..).map(|(end, first)| start.max(*first)..*end);
        let mut ready = ready.chain(undelivered).peekable();
        let from = ready.peek()?.start;
        let mut upto = from;
        let mut count = 0;
        for offsets in ready {
            let taken = (offsets.end.min(end) - offsets.start).min(wanted - count);
            if taken <= 0 || offsets.start - upto > SKIPPED_OFFSETS_MAX {
                break;
            }
            upto = offsets.start + taken;
            count += taken;
        }
        (count > 0).then_some((from..upto, count))
    }

    /// No offset from this one on can be acquired.
    pub(super) fn window_end(&self, settings: &DeliverySettings) -> Offset {
        match &self.admission {
            Some(admission) if self.is_fragmented(admission, settings) => {
                admission.end.min(self.ranges.start().saturating_add(settings.max_record_locks))
            }
            Some(admission) => admission.end,
            None => self.ranges.end().saturating_add(self.free_slots(settings)),
        }
    }

    /// Unlimited if records cannot wait, because the span limits the locks then.
    pub(super) fn free_locks(&self, settings: &DeliverySettings) -> i64 {
        self.ranges.index().map_or(i64::MAX, |index| settings.max_record_locks - index.locked_count)
    }

    /// The number of records that may still enter the window.
    fn free_slots(&self, settings: &DeliverySettings) -> i64 {
        self.free_slots_with(self.admission.as_deref(), settings)
    }

    pub(super) fn free_slots_with(&self, admission: Option<&Admission>, settings: &DeliverySettings) -> i64 {
        let size = self.window_size(settings);
        let in_backlog = admission.filter(|_| self.waits.orders_by_key).map_or(0, |admission| {
            // A quarter of the memory is kept for the runs that split later.
            let bytes = self.budget.backlog_bytes / 4 * 3 - self.backlog_bytes(admission);
            let batches = ADMISSION_BATCHES_MAX - self.state_batches_needed();
            (size - self.unblocked()).min(batches / 2).min(bytes / BLOCKED_RECORD_BYTES)
        });
        (size - self.unfinished()).max(in_backlog).max(0)
    }

    /// Whether the state can hold more runs of finished records.
    pub(super) fn may_fragment(&self) -> bool {
        self.may_wait() && self.state_batches_needed() < ADMISSION_BATCHES_MAX
    }

    fn is_fragmented(&self, admission: &Admission, settings: &DeliverySettings) -> bool {
        self.waits.orders_by_key
            && self.unfinished() > self.window_size(settings)
            && (self.state_batches_needed() >= DELIVERY_BATCHES_MAX
                || self.backlog_bytes(admission) > self.budget.backlog_bytes)
    }

    fn window_size(&self, settings: &DeliverySettings) -> i64 {
        settings.max_record_locks.saturating_add(self.budget.records).min(UNFINISHED_RECORDS_MAX)
    }

    /// An upper bound. A blocked run needs one batch for the finished records after it, and another record two.
    fn state_batches_needed(&self) -> i64 {
        2 * self.unblocked() + self.ranges.index().map_or(0, |index| index.blocked_ranges)
    }

    fn backlog_bytes(&self, admission: &Admission) -> i64 {
        let ranges = self.ranges.index().map_or(0, |index| index.blocked_ranges);
        admission.keys.behind_count() * BLOCKED_RECORD_BYTES + ranges * BLOCKED_RANGE_BYTES
    }

    /// The unfinished records that do not wait for their key.
    fn unblocked(&self) -> i64 {
        self.unfinished() - self.ranges.index().map_or(0, |index| index.blocked_count)
    }

    fn unfinished(&self) -> i64 {
        self.ranges.index().map_or(0, |index| self.ranges.end() - self.ranges.start() - index.complete_count)
    }
}
