//! The window of a group whose records may wait: for a back-off, the group's delay, or an earlier record of their key.
//!
//! It limits the number of unfinished records, and not their distance from the start offset.

use super::admission::SKIPPED_OFFSETS_MAX;
use super::ranges::Delivery;
use super::{DeliverySettings, SharePartition};
use crate::planted::Flaw;
use crate::types::{Millis, Offset};
use std::ops::Range;

/// Unfinished records that a share-partition may have in addition to `share.partition.max.record.locks`.
pub(super) const WAITING_RECORDS_MAX: i64 = 10_000;
/// Each unfinished record can need two of the 40,000 state batches that the share coordinator stores.
const UNFINISHED_RECORDS_MAX: i64 = 16_000;

/// The group settings that make records wait. By default all are off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct WaitSettings {
    pub backoff_ms: Millis,
    pub backoff_max_ms: Millis,
    pub delay_ms: Millis,
    pub orders_by_key: bool,
}

/// What the records of a share-partition wait for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ShareWaits {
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
        let wait_ms = self.backoff_ms.saturating_mul(1_i64 << (delivery.count - 1).min(62)).min(self.backoff_max_ms);
        // Records that were first delivered together get the same jitter, so their range stays whole.
        let seed = delivery.first_delivery.start.unsigned_abs() ^ (u64::from(delivery.count.unsigned_abs()) << 48);
        let fraction = (seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 56) as Millis;
        let jitter_ms = (wait_ms / 5).saturating_mul(fraction) / 256;
        delivery.retry_at = Some(now.saturating_add(wait_ms).saturating_add(jitter_ms));
    }
}

impl SharePartition {
    /// Whether any of the [`WaitSettings`] is on.
    pub(crate) fn may_wait(&self) -> bool {
        self.ranges.index().is_some()
    }

    /// Applies the group's settings, and returns whether they have changed. Call it before each acquisition.
    ///
    /// The time of a release is not kept, so after a load or a change of the back-off every wait starts again.
    pub(crate) fn configure(&mut self, now: Millis, waits: WaitSettings) -> bool {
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
    pub(crate) fn set_budget(&mut self, records: i64) {
        self.waiting_max = records.clamp(0, WAITING_RECORDS_MAX);
    }

    /// The records that count against the broker's budget.
    pub(crate) fn budget_used(&self, settings: &DeliverySettings) -> i64 {
        (self.unfinished() - settings.max_record_locks).max(0)
    }

    /// Whether waiting records keep new ones out of the window.
    pub(crate) fn is_paused(&self, settings: &DeliverySettings) -> bool {
        self.room(settings) == 0 && self.ranges.index().is_some_and(|index| index.locked_count < self.unfinished())
    }

    /// `None` unless records may wait. `is_paused` is left to the owner, which has the settings.
    pub(crate) fn waits(&self) -> Option<ShareWaits> {
        let (index, admission) = (self.ranges.index()?, self.admission.as_deref());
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

    /// The offsets below `end` to read for up to `max_records` records, and the number that can be acquired there.
    pub(crate) fn next_read(
        &self,
        end: Offset,
        max_records: i64,
        settings: &DeliverySettings,
    ) -> Option<(Range<Offset>, i64)> {
        let index = self.ranges.index().filter(|_| self.start_offset_stored)?;
        let (end, wanted) = (end.min(self.window_end(settings)), max_records.min(self.free_locks(settings)));
        let undelivered = std::iter::once(self.ranges.end()..Offset::MAX);
        let mut ready = index.ready.iter().map(|(end, first)| *first..*end).chain(undelivered).peekable();
        let from = ready.peek()?.start;
        let (mut upto, mut count) = (from, 0);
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
            Some(admission) => admission.end,
            None => self.ranges.end().saturating_add(self.room(settings)),
        }
    }

    /// Unlimited if records cannot wait, because the span limits the locks then.
    pub(super) fn free_locks(&self, settings: &DeliverySettings) -> i64 {
        self.ranges.index().map_or(i64::MAX, |index| settings.max_record_locks - index.locked_count)
    }

    /// The number of records that may still enter the window.
    pub(super) fn room(&self, settings: &DeliverySettings) -> i64 {
        let size = settings.max_record_locks.saturating_add(self.waiting_max).min(UNFINISHED_RECORDS_MAX);
        (size - self.unfinished()).max(0)
    }

    fn unfinished(&self) -> i64 {
        self.ranges.index().map_or(0, |index| self.ranges.end() - self.ranges.start() - index.complete_count)
    }
}
