//! Counts the bytes that logs have appended and that are not committed or synced yet.

use super::Tuning;
use kq_base::types::{Millis, Offset};

/// The pending bytes of one log, with the offset range that they occupy. They are released in proportion as the high
/// watermark or the synced offset advances through that range, so no list of batches is needed.
#[derive(Debug, Default)]
pub struct Ledger {
    bytes: u64,
    start: Offset,
    end: Offset,
}

impl Ledger {
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    #[inline]
    pub fn add(&mut self, (start, end): (Offset, Offset), bytes: u64) {
        if self.bytes == 0 {
            self.start = start;
        }
        self.end = end;
        self.bytes += bytes;
    }

    /// Removes and returns the bytes below `offset`, assuming that all records have the same size.
    #[inline]
    pub fn release(&mut self, offset: Offset) -> u64 {
        if offset >= self.end {
            return std::mem::take(&mut self.bytes);
        } else if offset <= self.start {
            return 0;
        }
        let part = u128::from(self.bytes) * u128::from(offset.abs_diff(self.start));
        let bytes = (part / u128::from(self.end.abs_diff(self.start))) as u64;
        self.start = offset;
        self.bytes -= bytes;
        bytes
    }
}

/// The unsynced bytes of a directory's replicated logs. Commits may proceed without the local sync, so the congestion
/// window does not bound them, and they have their own limits on size and age.
#[derive(Debug, Default)]
pub struct Backlog {
    bytes: u64,
    /// The rest of the bytes that were pending at `since`. Once they are synced, timing restarts with the bytes pending
    /// then, so the age is a lower bound.
    oldest_bytes: u64,
    since: Millis,
    /// The longest wait that has ended recently, and when.
    longest_ms: Millis,
    longest_at: Millis,
    is_at_limit: bool,
}

impl Backlog {
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn age_ms(&self, now: Millis) -> Millis {
        if self.bytes > 0 { now - self.since } else { 0 }
    }

    /// The longest wait of the last period. The age alone is low after each sync, however long the syncs take.
    pub fn recent_wait_ms(&self, now: Millis, tuning: &Tuning) -> Millis {
        let ended_ms = if now - self.longest_at <= tuning.period_ms { self.longest_ms } else { 0 };
        ended_ms.max(self.age_ms(now))
    }

    pub fn is_full(&self, tuning: &Tuning) -> bool {
        self.bytes >= tuning.backlog_bytes_max
    }

    /// Whether the backlog has reached its size or age limit, and has not drained since (hysteresis).
    pub fn is_at_limit(&self) -> bool {
        self.is_at_limit
    }

    pub fn add(&mut self, now: Millis, bytes: u64, tuning: &Tuning) {
        if self.bytes == 0 {
            self.oldest_bytes = bytes;
            self.since = now;
        }
        self.bytes += bytes;
        self.is_at_limit |= self.is_full(tuning);
    }

    pub fn complete(&mut self, now: Millis, bytes: u64, tuning: &Tuning) {
        if bytes > 0 && self.age_ms(now) >= self.recent_wait_ms(now, tuning) {
            self.longest_ms = self.age_ms(now);
            self.longest_at = now;
        }
        self.bytes -= bytes;
        self.oldest_bytes = self.oldest_bytes.saturating_sub(bytes);
        if self.oldest_bytes == 0 {
            self.oldest_bytes = self.bytes;
            self.since = now;
        }
    }

    pub fn check_limits(&mut self, now: Millis, age_ms_max: Millis, tuning: &Tuning) {
        if self.age_ms(now) >= age_ms_max {
            self.is_at_limit = true;
        } else if self.bytes <= tuning.floor_bytes.min(tuning.backlog_bytes_max / 2) {
            self.is_at_limit = false;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TUNING: &Tuning = &Tuning::DEFAULT;

    #[test]
    fn a_ledger_releases_each_byte_once() {
        let mut ledger = Ledger::default();
        ledger.add((10, 20), 1_000);
        ledger.add((20, 30), 1_001);
        assert_eq!([5, 15, 15, 30, Offset::MAX].map(|offset| ledger.release(offset)), [0, 500, 0, 1_501, 0]);
    }

    #[test]
    fn a_long_wait_is_reported_for_a_period_after_its_sync() {
        let mut backlog = Backlog::default();
        backlog.add(0, 100, TUNING);
        backlog.complete(900, 100, TUNING);
        backlog.add(900, 1, TUNING);
        backlog.complete(905, 1, TUNING);
        assert_eq!([906, 901 + TUNING.period_ms].map(|now| backlog.recent_wait_ms(now, TUNING)), [900, 0]);
    }

    #[test]
    fn a_limit_holds_until_the_backlog_is_worked_off() {
        let mut backlog = Backlog::default();
        backlog.add(0, TUNING.backlog_bytes_max, TUNING);
        backlog.complete(1_000, TUNING.backlog_bytes_max / 2, TUNING);
        backlog.check_limits(1_000, 30_000, TUNING);
        assert!(backlog.is_at_limit() && !backlog.is_full(TUNING));

        backlog.complete(2_000, TUNING.backlog_bytes_max / 2, TUNING);
        backlog.add(3_000, 1, TUNING);
        backlog.check_limits(32_999, 30_000, TUNING);
        assert!(!backlog.is_at_limit());
        backlog.check_limits(33_000, 30_000, TUNING);
        assert!(backlog.is_at_limit());
    }
}
