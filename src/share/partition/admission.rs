//! Admission, for groups with a delay or key order: a record can be acquired only once its time and key are known.
//!
//! The owner scans the log ahead in large steps. Scanned records enter the window in offset order, when they are due
//! and the members need more. Nothing of this is stored: a new leader scans the unfinished records again.

use super::keys::KeyQueues;
use super::{DeliverySettings, SharePartition};
use kq_base::types::{Millis, Offset};
use std::collections::VecDeque;
use std::ops::Range;

/// A read ends before a run of more offsets than this that it does not need.
pub(super) const SKIPPED_OFFSETS_MAX: i64 = 1_024;
/// Number of times per delay at which the end of the log is remembered.
const LOG_ENDS_PER_DELAY: Millis = 256;

/// Offsets whose timestamps, and perhaps keys, a share-partition needs.
#[derive(Debug)]
pub struct Scan {
    pub offsets: Range<Offset>,
    pub needs_keys: bool,
    generation: u64,
}

/// The offsets of a scan from the end of the previous batch on.
#[derive(Debug)]
pub struct ScannedBatch {
    pub end: Offset,
    /// By the broker's clock.
    pub written_at: Millis,
    /// The hashes of the records that have a key, by ascending offset. `None` if the batch is unreadable.
    pub keys: Option<Vec<(Offset, u64)>>,
}

#[derive(Debug, Default)]
pub(super) struct Admission {
    /// The offsets below this one are admitted.
    pub end: Offset,
    /// When the batch at `end` is due, if it waits for the delay.
    pub due_at: Option<Millis>,
    pub keys: KeyQueues,
    scanned: VecDeque<ScannedBatch>,
    /// The offset after the last admitted record whose key is unknown. Later records wait until it is finished.
    barrier: Offset,
    /// Ends of the log, each with a time by which it was reached. They limit the effect of timestamps in the future.
    log_ends: VecDeque<(Offset, Millis)>,
}

impl SharePartition {
    /// Notes that the offsets below `end` have been written by now.
    pub fn observe_log_end(&mut self, now: Millis, end: Offset) {
        let delay_ms = self.waits.delay_ms;
        let Some(admission) = self.admission.as_mut().filter(|_| delay_ms > 0) else { return };
        let log_ends = &mut admission.log_ends;
        let step_ms = delay_ms / LOG_ENDS_PER_DELAY + 1;
        match log_ends.back_mut() {
            Some(last) if last.0 >= end => {}
            Some(last) if last.1 / step_ms == now / step_ms => *last = (end, now),
            _ => log_ends.push_back((end, now)),
        }
        while log_ends.get(1).is_some_and(|(_, at)| at.saturating_add(delay_ms) <= now) {
            log_ends.pop_front();
        }
    }

    /// The next scan of at most `step` offsets of `log`, if one is due. Only one may be in flight.
    pub fn next_scan(&self, log: Range<Offset>, step: i64) -> Option<Scan> {
        let admission = self.admission.as_ref().filter(|admission| admission.due_at.is_none())?;
        let scanned_end = admission.scanned.back().map_or(admission.end, |batch| batch.end);
        let needs_keys = self.waits.orders_by_key;
        let from = self.ranges.first_unsettled(if needs_keys { scanned_end } else { scanned_end.max(log.start) });
        // A deleted record that is still in use could have any key, so the scan waits for it.
        if scanned_end - admission.end > step / 2 || !log.contains(&from) {
            return None;
        }
        let upto = from.saturating_add(step).min(log.end);
        let mut settled = self.ranges.within(from..upto).filter(|(_, delivery)| delivery.is_settled());
        let skipped = settled.find(|(offsets, _)| offsets.end - offsets.start > SKIPPED_OFFSETS_MAX);
        let upto = skipped.map_or(upto, |(offsets, _)| offsets.start);
        Some(Scan { offsets: from..upto, needs_keys, generation: self.admission_generation })
    }

    /// Takes the batches of a scan, or its first ones. They are dropped if the settings have changed meanwhile.
    pub fn complete_scan(&mut self, scan: &Scan, batches: Vec<ScannedBatch>) {
        if scan.generation == self.admission_generation
            && let Some(admission) = &mut self.admission
        {
            admission.scanned.extend(batches);
        }
    }

    /// Admits scanned records. Call it after any change.
    pub fn admit(&mut self, now: Millis, settings: &DeliverySettings) {
        let Some(mut admission) = self.admission.take() else { return };
        admission.due_at = None;
        while let Some(end) = self.admit_batch(&mut admission, now, settings) {
            admission.end = end;
        }
        self.admission = Some(admission);
        self.ranges.normalize();
    }

    /// Lets the next record of each key in `offsets` go. Normalize the ranges afterwards.
    pub(super) fn free_keys(&mut self, offsets: Range<Offset>) {
        let Some(admission) = &mut self.admission else { return };
        let freed = admission.keys.finish(offsets, |from| self.ranges.first_unsettled(from));
        self.set_blocked(&freed, false);
    }

    /// Admits the next batch or a part of it, and returns the offset after that.
    fn admit_batch(&mut self, admission: &mut Admission, now: Millis, settings: &DeliverySettings) -> Option<Offset> {
        let from = self.ranges.first_unsettled(admission.end);
        admission.end = from;
        while admission.scanned.front().is_some_and(|batch| batch.end <= from) {
            admission.scanned.pop_front();
        }
        let free_slots = self.free_slots_with(Some(admission), settings);
        let batch = admission.scanned.front_mut()?;
        if self.waits.delay_ms > 0 {
            let index = admission.log_ends.partition_point(|(end, _)| *end < batch.end);
            batch.written_at = batch.written_at.min(admission.log_ends.get(index).map_or(now, |(_, at)| *at));
            admission.due_at = Some(batch.written_at.saturating_add(self.waits.delay_ms)).filter(|at| *at > now);
        }
        let index = self.ranges.index()?;
        // Records that are in the window already pass whatever its size, so that retries go on.
        let has_enough = index.ready_count + index.locked_count >= settings.max_record_locks;
        let free_slots = if has_enough { 0 } else { free_slots };
        let mut upto = batch.end.min(self.ranges.end().saturating_add(free_slots));
        if admission.due_at.is_some() || upto <= from || self.ranges.start() < admission.barrier {
            return None;
        }
        let mut blocked = Vec::new();
        if let Some(keys) = &batch.keys {
            for (offsets, _) in self.ranges.within(from..upto).filter(|(_, delivery)| !delivery.is_settled()) {
                let rest = &keys[keys.partition_point(|(offset, _)| *offset < offsets.start)..];
                for &(offset, key) in rest.iter().take_while(|(offset, _)| *offset < offsets.end) {
                    if admission.keys.push(offset, key) {
                        blocked.push(offset);
                    }
                }
            }
        } else if from == self.ranges.start() {
            upto = from + 1;
            admission.barrier = upto;
        } else {
            return None;
        }
        self.ranges.extend_to(upto);
        self.set_blocked(&blocked, true);
        Some(upto)
    }

    fn set_blocked(&mut self, offsets: &[Offset], is_blocked: bool) {
        for run in offsets.chunk_by(|left, right| left + 1 == *right) {
            self.ranges.update(run[0]..run[0] + run.len() as i64, |delivery| delivery.is_blocked = is_blocked);
        }
    }
}
