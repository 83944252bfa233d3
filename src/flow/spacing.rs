//! [`Spacing`]: spaces out a flusher's sparse rounds.
//!
//! On a quick disk, records that trickle in for many partitions would each get a round of their own, and use up the
//! writes that a cloud volume allows. Busy rounds and a lone producer's are not spaced out.

use super::Tuning;

/// What a round of group commit has synced.
#[derive(Clone, Copy, Debug, Default)]
pub struct RoundSize {
    pub synced_logs: usize,
    /// The logs that have appends in the write-ahead log.
    pub written_logs: usize,
}

#[derive(Debug, Default)]
pub struct Spacing {
    overlap_rounds: u32,
}

impl Spacing {
    /// The time from the start of a round to the earliest start of the next. `has_overlap`: a job has waited for this round.
    pub fn interval_us(&mut self, round: RoundSize, has_overlap: bool, tuning: &Tuning) -> u64 {
        let tuning = &tuning.spacing;
        self.overlap_rounds = if has_overlap { tuning.overlap_rounds } else { self.overlap_rounds.saturating_sub(1) };
        let is_sparse =
            (1..=tuning.synced_logs_max).contains(&round.synced_logs) && round.written_logs >= tuning.written_logs_min;
        if is_sparse && self.overlap_rounds > 0 { tuning.interval_us } else { 0 }
    }
}
