//! Acknowledgements: validation, and the transitions that they start.

use super::ranges::discarded_state;
use super::{AcknowledgeType, Acknowledged, AcknowledgementBatch, DeliverySettings, SharePartition};
use crate::{RecordState, ShareError};
use kq_base::simulation::Flaw;
use kq_base::types::{ErrorCode, Millis, Offset};
use std::ops::Range;

/// Checks the form of one partition's acknowledgements. `renew_allowed` is the request's `IsRenewAck` (KIP-1222).
pub fn validate_acknowledgements(batches: &[AcknowledgementBatch], renew_allowed: bool) -> Result<(), ShareError> {
    let mut previous_last = -1;
    for batch in batches {
        let first = batch.first_offset;
        let last = batch.last_offset;
        let types = &batch.types;
        let problem = if first > last || first <= previous_last {
            "offsets must ascend from 0 and must not overlap"
        } else if types.len() != 1 && types.len() as u64 != last.abs_diff(first) + 1 {
            "it needs one acknowledge type, or one for each offset"
        } else if types.iter().any(|code| AcknowledgeType::from_code(*code).is_none()) {
            "it has an unknown acknowledge type"
        } else if !renew_allowed && types.contains(&(AcknowledgeType::Renew as i8)) {
            "a renewal needs a request with IsRenewAck set"
        } else {
            previous_last = last;
            continue;
        };
        let message = format!("The acknowledgement batch for offsets {first} to {last} is invalid: {problem}.");
        return Err(ShareError::new(ErrorCode::InvalidRequest, message));
    }
    Ok(())
}

impl SharePartition {
    /// Applies all of a member's acknowledgements or, on an error, none. Offsets below the start offset are skipped.
    /// The records go to no other member until the write in the result has succeeded.
    pub fn acknowledge(
        &mut self,
        now: Millis,
        member: &str,
        batches: &[AcknowledgementBatch],
        settings: &DeliverySettings,
    ) -> Result<Acknowledged, ShareError> {
        validate_acknowledgements(batches, true)?;
        let start = self.ranges.start();
        let batches = &batches[batches.partition_point(|batch| batch.last_offset < start)..];
        for batch in batches {
            self.check_holder(now, member, batch)?;
            if !settings.renew_enabled && runs(batch, start).any(|(_, kind)| kind == AcknowledgeType::Renew) {
                return Err(invalid_state("Renewing acquisition locks is not enabled for the group."));
            }
        }
        let write = self.next_write;
        let mut result = Acknowledged::default();
        for (offsets, kind) in batches.iter().flat_map(|batch| runs(batch, start)) {
            result.counts[kind as usize] += offsets.end.abs_diff(offsets.start);
            if kind != AcknowledgeType::Renew {
                result.write = Some(write);
                self.acknowledgements_queued = true;
                if Flaw::KeyFreedEarly.is_planted() {
                    self.free_keys(offsets.clone());
                }
            }
            match kind {
                _ if settings.dead_letters => {}
                AcknowledgeType::Reject => self.drops.rejected += offsets.end.abs_diff(offsets.start),
                AcknowledgeType::Release => {
                    self.drops.exhausted +=
                        self.ranges.count(offsets.clone(), |it| it.released_state(settings).is_final());
                }
                _ => {}
            }
            self.ranges.update(offsets, |delivery| {
                delivery.state = match kind {
                    AcknowledgeType::Gap => RecordState::Archived,
                    AcknowledgeType::Accept => RecordState::Acknowledged,
                    AcknowledgeType::Release => delivery.released_state(settings),
                    AcknowledgeType::Reject => discarded_state(settings),
                    AcknowledgeType::Renew => {
                        if let Some(lock) = &mut delivery.lock {
                            lock.deadline = now.saturating_add(settings.lock_duration_ms);
                        }
                        return;
                    }
                };
                delivery.rejected = kind == AcknowledgeType::Reject && settings.dead_letters;
                delivery.write = Some(write);
            });
        }
        self.ranges.normalize();
        Ok(result)
    }

    /// Checks that `member` holds all offsets of `batch` from the start offset on. The errors are Kafka's.
    fn check_holder(&self, now: Millis, member: &str, batch: &AcknowledgementBatch) -> Result<(), ShareError> {
        let end = self.ranges.end();
        if end == self.ranges.start() {
            return Err(invalid_state("Batch record not found. The request batch offsets are not found in the cache."));
        }
        if batch.last_offset >= end {
            let bound = if batch.first_offset >= end { "first" } else { "last" };
            let message = format!("Batch record not found. The {bound} offset in request is past acquired records.");
            return Err(ShareError::new(ErrorCode::InvalidRequest, message));
        }
        for (_, delivery) in self.ranges.within(batch.first_offset..batch.last_offset + 1) {
            if delivery.active_lock().is_none_or(|lock| lock.deadline <= now) {
                return Err(invalid_state("The batch cannot be acknowledged. The batch is not in the acquired state."));
            }
            if !delivery.is_held_by(member) {
                return Err(invalid_state("Member is not the owner of batch record"));
            }
        }
        Ok(())
    }
}

fn invalid_state(message: &str) -> ShareError {
    ShareError::new(ErrorCode::InvalidRecordState, message)
}

/// The runs of equal acknowledge types at or above `start`. The batch has passed both checks.
fn runs(batch: &AcknowledgementBatch, start: Offset) -> impl Iterator<Item = (Range<Offset>, AcknowledgeType)> {
    let mut from = batch.first_offset;
    batch.types.chunk_by(|left, right| left == right).filter_map(move |run| {
        let upto = if batch.types.len() == 1 { batch.last_offset + 1 } else { from + run.len() as i64 };
        let offsets = from.max(start)..upto;
        from = upto;
        AcknowledgeType::from_code(run[0]).filter(|_| upto > start).map(|kind| (offsets, kind))
    })
}
