//! [`Spacing`]: keeps a minimum interval between sparse rounds of group commit.
//!
//! On a fast disk, records that trickle in for many partitions would each get a round of their own, and use up a cloud
//! volume's IOPS. Busy rounds and those of a single producer are not delayed.

use super::Tuning;

/// What a round of group commit has synced.
#[derive(Clone, Copy, Debug, Default)]
pub struct RoundSize {
    pub synced_logs: usize,
    /// The logs that have appends in the write-ahead log.
    pub written_logs: usize,
}

/// A commit delay, like PostgreSQL's `commit_delay`: it applies only while flush jobs have recently overlapped, because
/// a pause gains nothing without concurrent writers.
#[derive(Debug, Default)]
pub struct Spacing {
    /// Counts down the rounds since a flush job last had to queue behind a round.
    overlap_rounds: u32,
}

impl Spacing {
    /// The time from the start of a round to the earliest start of the next. `has_overlap` is true if a flush job
    /// queued up while this round ran.
    pub fn interval_us(&mut self, round: RoundSize, has_overlap: bool, tuning: &Tuning) -> u64 {
        let tuning = &tuning.spacing;
        self.overlap_rounds = if has_overlap { tuning.overlap_rounds } else { self.overlap_rounds.saturating_sub(1) };
        let is_sparse =
            (1..=tuning.synced_logs_max).contains(&round.synced_logs) && round.written_logs >= tuning.written_logs_min;
        if is_sparse && self.overlap_rounds > 0 { tuning.interval_us } else { 0 }
    }
}
