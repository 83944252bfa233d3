//! The Archiving state (KIP-1191). A record is stored as Archiving before its dead letter is written, and as Archived
//! afterwards. A new leader therefore writes the dead letter again rather than losing it.

use super::{DeadLetterRange, SharePartition};
use crate::RecordState;
use kq_base::types::Millis;

/// Ranges of one share-partition that are written to the dead-letter topic at the same time.
pub(super) const DEAD_LETTER_RANGES_IN_FLIGHT_MAX: usize = 16;

impl SharePartition {
    /// The next range whose dead letters are due. Each must be completed with [`Self::complete_dead_letters`].
    pub fn take_dead_letters(&mut self) -> Option<DeadLetterRange> {
        if self.dead_letters_in_flight >= DEAD_LETTER_RANGES_IN_FLIGHT_MAX
            || self.dead_letter_backoff.deadline().is_some()
        {
            return None;
        }
        let (offsets, delivery) = match self.ranges.index() {
            Some(index) => self.ranges.containing(*index.dead_letters.values().next()?)?,
            None => self.ranges.iter().find(|(_, delivery)| delivery.needs_dead_letter())?,
        };
        let range = DeadLetterRange {
            first_offset: offsets.start,
            last_offset: offsets.end - 1,
            delivery_count: delivery.count,
            rejected: delivery.rejected,
        };
        self.ranges.update(offsets, |delivery| delivery.dead_letter_in_flight = true);
        self.dead_letters_in_flight += 1;
        Some(range)
    }

    /// Archives the range or, after a failure, offers it again after a backoff.
    pub fn complete_dead_letters(&mut self, now: Millis, range: DeadLetterRange, succeeded: bool) {
        self.dead_letters_in_flight = self.dead_letters_in_flight.saturating_sub(1);
        self.dead_letter_backoff.record(now, succeeded);
        let write = self.next_write;
        self.ranges.update(range.first_offset..range.last_offset + 1, |delivery| {
            delivery.dead_letter_in_flight = false;
            if succeeded {
                delivery.rejected = false;
                delivery.transition(RecordState::Archived, write);
            }
        });
        self.ranges.normalize();
    }
}
