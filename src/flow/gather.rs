//! Lets rounds of group commit grow while they bypass the write-ahead log.
//!
//! Such a round costs nearly the same number of writes whatever its size, and an append during it costs another commit
//! of the file system's journal. So syncs wait until the producers have sent all that they keep in flight.

use super::tuning::GatherTuning;
use kq_base::types::{LogId, Millis};
use std::collections::BTreeSet;

/// The syncs of one directory that linger for a larger round, as a producer's batch does with `linger.ms`.
///
/// A decaying maximum estimates the bytes that producers keep in flight. The round starts when nearly that much is
/// appended, when it is large enough anyway, when the producers go quiet, or after a maximum wait.
#[derive(Debug, Default)]
pub struct Gathering {
    is_on: bool,
    /// Logs with their generations.
    syncs: Vec<(LogId, u32)>,
    logs: BTreeSet<LogId>,
    /// The flush jobs that have not ended.
    jobs: u64,
    /// The decaying maximum of the bytes that the producers had in flight.
    window: Option<u64>,
    /// The bytes of the running round, and those appended since.
    released: u64,
    appended: u64,
    copy_round_us: u64,
    began_at: Millis,
    appended_at: Millis,
}

impl Gathering {
    pub fn note_append(&mut self, now: Millis, bytes: u64) {
        self.appended += bytes;
        self.appended_at = now;
    }

    pub fn note_job(&mut self) {
        self.jobs += 1;
    }

    /// If the next rounds bypass the write-ahead log, `copy_round_us` is the time from one round to the next with it.
    pub fn note_round(&mut self, now: Millis, jobs: u64, copy_round_us: Option<u64>) {
        self.jobs -= jobs;
        if !self.is_on {
            self.window = None;
            self.released = 0;
            self.appended = 0;
        } else if self.released > 0 {
            let in_flight = std::mem::take(&mut self.released) + self.appended;
            self.window = Some(in_flight.max(self.window.map_or(0, nearly)));
            // Producers can send more only now, so the wait starts here. Other rounds, such as the metadata log's, must
            // not prolong it.
            self.began_at = now;
            self.appended_at = now;
        }
        self.is_on = copy_round_us.is_some();
        self.copy_round_us = copy_round_us.unwrap_or(0);
    }

    /// Holds a sync back for the next round. Returns false if gathering is off, and the caller must start the sync.
    pub fn hold(&mut self, now: Millis, log: LogId, generation: u32) -> bool {
        if self.is_on {
            if self.syncs.is_empty() {
                self.began_at = now;
                self.appended_at = now;
            }
            self.syncs.push((log, generation));
            self.logs.insert(log);
        }
        self.is_on
    }

    pub fn deadline(&self, tuning: &GatherTuning) -> Option<Millis> {
        if self.syncs.is_empty() || (self.is_on && self.released > 0 && self.jobs > 0) {
            return None;
        }
        let bytes_max = tuning.round_bytes_max.min(self.logs.len() as u64 * tuning.log_bytes_max);
        let is_full = !self.is_on || self.appended >= self.window.map_or(bytes_max, nearly).min(bytes_max);
        let wait_ms = tuning.wait_ms_max.min((self.copy_round_us * tuning.wait_rounds_max).div_ceil(1_000) as Millis);
        Some(if is_full { self.began_at } else { (self.began_at + wait_ms).min(self.appended_at + tuning.quiet_ms) })
    }

    pub fn take_due(&mut self, now: Millis, tuning: &GatherTuning) -> Vec<(LogId, u32)> {
        if self.deadline(tuning).is_none_or(|at| at > now) {
            return Vec::new();
        }
        self.released = std::mem::take(&mut self.appended);
        self.logs.clear();
        std::mem::take(&mut self.syncs)
    }
}

/// 15/16 of `bytes`. This is both the tolerance for batches of varying size and the decay of the in-flight estimate.
fn nearly(bytes: u64) -> u64 {
    bytes / 16 * 15
}

#[cfg(test)]
mod tests {
    use super::*;

    const TUNING: &GatherTuning = &crate::Tuning::DEFAULT.gather;
    const LOG: LogId = LogId(1);

    /// The state at time 100, after one round of 5,000 bytes.
    fn after_a_round() -> Gathering {
        let mut gathering = Gathering::default();
        assert!(!gathering.hold(0, LOG, 0));
        gathering.note_round(0, 0, Some(20_000));
        gathering.note_append(0, 5_000);
        assert!(gathering.hold(0, LOG, 0));
        assert_eq!(gathering.take_due(TUNING.quiet_ms, TUNING), [(LOG, 0)]);
        gathering.note_job();
        gathering.note_round(100, 1, Some(20_000));
        assert!(gathering.hold(100, LOG, 0));
        gathering
    }

    #[test]
    fn a_round_starts_when_the_producers_have_refilled_their_window() {
        let mut gathering = after_a_round();
        gathering.note_append(100, 4_000);
        assert_eq!(gathering.take_due(100, TUNING), []);
        gathering.note_append(101, 1_000);
        assert_eq!(gathering.take_due(101, TUNING), [(LOG, 0)]);
    }

    #[test]
    fn the_wait_is_bounded() {
        let mut gathering = after_a_round();
        assert_eq!(gathering.deadline(TUNING), Some(100 + TUNING.quiet_ms));
        (100..200).for_each(|now| gathering.note_append(now, 1));
        assert_eq!(gathering.deadline(TUNING), Some(100 + TUNING.wait_ms_max));
    }

    #[test]
    fn a_round_with_much_for_each_log_does_not_wait() {
        let mut gathering = Gathering::default();
        gathering.note_round(0, 0, Some(20_000));
        gathering.note_append(0, TUNING.log_bytes_max);
        assert!(gathering.hold(0, LOG, 0));
        assert_eq!(gathering.deadline(TUNING), Some(0));
        assert!(gathering.hold(0, LogId(2), 0));
        assert_eq!(gathering.deadline(TUNING), Some(TUNING.quiet_ms));
    }

    #[test]
    fn quick_copies_shorten_the_wait() {
        let mut gathering = after_a_round();
        gathering.note_round(100, 0, Some(400));
        assert_eq!(gathering.deadline(TUNING), Some(102));
    }

    #[test]
    fn syncs_wait_for_a_running_round_but_not_after_the_bypass() {
        let mut gathering = after_a_round();
        gathering.note_append(100, 5_000);
        assert_eq!(gathering.take_due(100, TUNING), [(LOG, 0)]);
        gathering.note_job();
        assert!(gathering.hold(100, LOG, 0));
        assert_eq!(gathering.deadline(TUNING), None);
        gathering.note_round(101, 1, None);
        assert_eq!(gathering.take_due(101, TUNING), [(LOG, 0)]);
    }

    #[test]
    fn other_rounds_do_not_prolong_the_wait() {
        let mut gathering = after_a_round();
        gathering.note_job();
        gathering.note_round(105, 1, Some(20_000));
        gathering.note_job();
        assert_eq!(gathering.deadline(TUNING), Some(100 + TUNING.quiet_ms));
    }
}
