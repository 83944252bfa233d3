//! Decides whether rounds of group commit bypass the write-ahead log, and sync their segments instead.
//!
//! The write-ahead log saves I/O operations, but stores each byte twice. So large appends bypass it once they queue up
//! and copying them to it takes a significant share of the flusher's time, or nearly all of it if they are single
//! batches. They return to it if their syncs take longer than the copies did, or if throughput falls.

use super::BypassTuning;

/// The appends of one or more rounds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Load {
    pub appends: u64,
    pub bytes: u64,
}

/// The flusher's statistics for one measurement period.
#[derive(Clone, Copy, Debug, Default)]
struct Period {
    length_us: u64,
    load: Load,
    rounds: u64,
    /// The total duration of the rounds.
    busy_us: u64,
    /// The part of `busy_us` beyond each round's fixed sync latency, which is the time spent transferring bytes.
    transfer_us: u64,
    /// The write-ahead log has filled a new file, which made its rounds slower than they will be.
    has_grown: bool,
}

impl Period {
    /// Scales a duration of this period to the bytes of `other`.
    fn scaled(&self, us: u64, other: &Period) -> u64 {
        us.saturating_mul(other.load.bytes) / self.load.bytes.max(1)
    }

    fn round_us(&self) -> u64 {
        self.busy_us / self.rounds.max(1)
    }

    /// Whether the average append is larger than one default batch, which shows that producers' batches queue up.
    fn has_queues(&self, tuning: &BypassTuning) -> bool {
        self.load.bytes >= self.load.appends * tuning.queued_bytes_min
    }

    /// Whether the copies of this period are worth the higher latency of a bypass.
    fn is_costly(&self, tuning: &BypassTuning) -> bool {
        let is_saturated = !self.has_grown && self.busy_us * 100 >= self.length_us * tuning.saturated_percent;
        self.transfer_us * 100 >= self.length_us * tuning.begin_percent
            && self.load.bytes >= self.rounds * tuning.round_bytes_min
            && (self.has_queues(tuning) || is_saturated)
    }

    /// The estimated disk time of a period with the write-ahead log, including the later writes of the segments.
    fn copying_us(&self) -> u64 {
        (2 * self.busy_us).min(self.length_us)
    }
}

/// A switch with hysteresis. A bypass begins after several costly periods in a row, whose median becomes the baseline.
/// A cumulative sum (CUSUM) of the time lost against that baseline ends a bypass that is slower, and a fixed back-off
/// follows. A bypass also ends when the load no longer needs it.
#[derive(Debug, Default)]
pub struct Bypass {
    /// The current run of consecutive costly periods.
    costly: Vec<Period>,
    /// During a bypass, the median of the periods that began it.
    baseline: Option<Period>,
    /// The cumulative time that bypassing has lost against the baseline. Gains reduce it, down to zero.
    loss_us: u64,
    paused_until_us: u64,
    is_bulk: bool,
    /// The fixed latency of a sync, estimated as the shortest round. A period without appends resets it, because the
    /// disk's speed may change.
    fastest_round_us: Option<u64>,
    period_start_us: u64,
    period: Period,
}

impl Bypass {
    /// Whether a round with this load syncs its segments. One with many tiny appends never does.
    pub fn applies_to(&self, load: Load, tuning: &BypassTuning) -> bool {
        self.is_on() && load.appends > 0 && load.bytes >= load.appends * tuning.append_bytes_min
    }

    pub fn is_on(&self) -> bool {
        self.baseline.is_some()
    }

    /// During a bypass, the time that a round took with the write-ahead log.
    pub fn copy_round_us(&self) -> Option<u64> {
        self.baseline.map(|baseline| baseline.round_us())
    }

    /// Whether appends arrive faster than the rate-limited background jobs can sync their segments.
    pub fn is_bulk(&self) -> bool {
        self.is_bulk
    }

    pub fn note_growth(&mut self) {
        self.period.has_grown = true;
    }

    pub fn note_round(&mut self, started_us: u64, ended_us: u64, load: Load, tuning: &BypassTuning) {
        if load.appends > 0 {
            self.add_round(ended_us - started_us, load);
        }
        self.period.length_us = ended_us - self.period_start_us;
        if self.period.length_us < tuning.period_us {
            return;
        }

        let period = std::mem::take(&mut self.period);
        self.period_start_us = ended_us;
        if period.rounds == 0 {
            self.fastest_round_us = None;
        }
        self.is_bulk = period.load.bytes * 1_000_000 / period.length_us > tuning.bulk_rate;
        let is_large = period.load.bytes >= period.load.appends * tuning.append_bytes_min;
        match self.baseline {
            Some(baseline) if is_large => self.check_bypass(&baseline, &period, tuning),
            None if is_large && ended_us >= self.paused_until_us && period.is_costly(tuning) => {
                self.add_costly(period, tuning);
            }
            _ => {
                self.baseline = None;
                self.costly.clear();
            }
        }
    }

    fn add_costly(&mut self, period: Period, tuning: &BypassTuning) {
        self.costly.push(period);
        let have_queues = self.costly.iter().all(|period| period.has_queues(tuning));
        if self.costly.len() == if have_queues { tuning.begin_periods } else { tuning.saturated_periods } {
            let mut costly = std::mem::take(&mut self.costly);
            costly.sort_by_key(Period::round_us);
            self.baseline = Some(costly[costly.len() / 2]);
        }
    }

    fn add_round(&mut self, us: u64, load: Load) {
        // A bypass can find its segments synced already, which takes no time.
        if !self.is_on() {
            self.fastest_round_us = Some(self.fastest_round_us.map_or(us, |fastest| fastest.min(us)));
        }
        let latency_us = self.fastest_round_us.unwrap_or(0);
        self.period.load.appends += load.appends;
        self.period.load.bytes += load.bytes;
        self.period.rounds += 1;
        self.period.busy_us += us;
        self.period.transfer_us += us.saturating_sub(latency_us);
    }

    fn check_bypass(&mut self, baseline: &Period, period: &Period, tuning: &BypassTuning) {
        let add_loss =
            |us: u64, baseline_us: u64| (self.loss_us + us).saturating_sub(baseline.scaled(baseline_us, period));
        let by_syncs = add_loss(period.busy_us, baseline.copying_us());
        // Single batches bypass the log only to raise their rate.
        let rate_percent_min = if baseline.has_queues(tuning) { tuning.rate_percent_min } else { 100 };
        let by_rate = add_loss(period.length_us, baseline.length_us * 100 / rate_percent_min);
        let loss_us = by_syncs.max(by_rate);
        // A disk stall would have delayed the write-ahead log too, so each period adds at most `period_us` to the loss.
        self.loss_us = loss_us.min(self.loss_us + tuning.period_us);
        if self.loss_us > 2 * tuning.period_us {
            self.paused_until_us = self.period_start_us + tuning.pause_us;
            self.loss_us = 0;
            self.baseline = None;
        } else if baseline.scaled(baseline.transfer_us, period) < period.length_us * tuning.end_percent / 100 {
            self.baseline = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TUNING: &BypassTuning = &crate::Tuning::DEFAULT.bypass;
    const ROUND: Load = Load { appends: 3, bytes: 240_000 };

    /// The state for a disk whose smallest sync takes this long.
    fn with_latency(us: u64) -> Bypass {
        let mut bypass = Bypass::default();
        bypass.note_round(0, us, Load { appends: 1, bytes: 100 }, TUNING);
        bypass
    }

    fn now_of(bypass: &Bypass) -> u64 {
        bypass.period_start_us + bypass.period.length_us
    }

    /// Runs rounds back to back for a minute, and returns the percentage of that time that they bypassed the log.
    fn run(bypass: &mut Bypass, load: Load, copying_us: u64, bypassing_us: u64) -> u64 {
        let end = now_of(bypass) + 60_000_000;
        let mut bypassed_us = 0;
        while now_of(bypass) < end {
            let now = now_of(bypass);
            let applies = bypass.applies_to(load, TUNING);
            let us = if applies { bypassing_us } else { copying_us };
            bypass.note_round(now, now + us, load, TUNING);
            bypassed_us += us * u64::from(applies);
        }
        bypassed_us / 600_000
    }

    #[test]
    fn costly_copies_are_bypassed_at_any_rate_unless_that_is_slower() {
        assert!(run(&mut with_latency(300), ROUND, 4_000, 2_500) >= 98);
        assert!(run(&mut with_latency(300), ROUND, 4_000, 3_900) >= 98);
        assert!(run(&mut with_latency(300), ROUND, 40_000, 25_000) >= 98);
        assert!(run(&mut with_latency(300), ROUND, 1_000, 3_000) <= 4);
    }

    #[test]
    fn a_disk_that_changes_is_noticed_but_one_slow_round_is_not() {
        let mut bypass = with_latency(300);
        run(&mut bypass, ROUND, 4_000, 2_500);
        for stall_us in [400_000, 5_000_000] {
            let now = now_of(&bypass);
            bypass.note_round(now, now + stall_us, ROUND, TUNING);
            assert!(run(&mut bypass, ROUND, 4_000, 2_500) >= 98);
        }
        assert!(run(&mut bypass, ROUND, 4_000, 12_000) <= 4);
    }

    #[test]
    fn neither_a_disks_latency_nor_small_appends_cause_a_bypass() {
        assert_eq!(run(&mut with_latency(19_000), ROUND, 20_000, 10_000), 0);
        assert_eq!(run(&mut with_latency(300), Load { appends: 80, bytes: 500_000 }, 20_000, 10_000), 0);
    }

    #[test]
    fn single_batches_are_bypassed_only_if_their_copies_limit_the_rate() {
        let load = Load { appends: 80, bytes: 1_300_000 };
        assert!(run(&mut with_latency(300), load, 20_000, 15_000) >= 95);
        assert!(run(&mut with_latency(300), load, 20_000, 25_000) <= 10);

        let mut bypass = with_latency(300);
        assert!(!pace(&mut bypass, load, 20_000, 30_000));
        for _ in 0..5 {
            let now = now_of(&bypass);
            bypass.note_round(now, now + 300_000, load, TUNING);
        }
        assert!(!pace(&mut bypass, load, 20_000, 30_000), "the stalls of a checkpoint are no limit");
    }

    /// Starts a round at each interval for ten seconds. Returns whether any bypassed the log.
    fn pace(bypass: &mut Bypass, load: Load, round_us: u64, interval_us: usize) -> bool {
        let start = now_of(bypass);
        let mut has_bypassed = false;
        for now in (start..start + 10_000_000).step_by(interval_us) {
            bypass.note_round(now, now + round_us, load, TUNING);
            has_bypassed |= bypass.is_on();
        }
        has_bypassed
    }

    #[test]
    fn appends_that_do_not_queue_up_keep_their_latency() {
        assert!(!pace(&mut with_latency(100), Load { appends: 1, bytes: 30_000 }, 1_500, 2_000));
    }

    #[test]
    fn a_stall_under_a_moderate_load_begins_no_bypass() {
        let mut bypass = with_latency(300);
        assert!(!pace(&mut bypass, ROUND, 1_000, 20_000));
        let now = now_of(&bypass);
        bypass.note_round(now, now + 2_000_000, ROUND, TUNING);
        assert!(!pace(&mut bypass, ROUND, 1_000, 20_000));
    }

    #[test]
    fn a_bypass_that_halves_the_rate_ends_although_its_syncs_are_quick() {
        let mut bypass = with_latency(300);
        run(&mut bypass, ROUND, 4_000, 2_500);
        assert_eq!(bypass.copy_round_us(), Some(4_000));
        assert!(pace(&mut bypass, ROUND, 2_500, 8_000));
        assert!(!bypass.is_on());
    }

    #[test]
    fn a_bypass_ends_with_its_load() {
        let mut bypass = with_latency(300);
        run(&mut bypass, ROUND, 4_000, 2_500);
        assert!(bypass.applies_to(ROUND, TUNING));
        assert!(!bypass.applies_to(Load { appends: 1_000, bytes: 240_000 }, TUNING));
        for _ in 0..2 {
            let now = now_of(&bypass) + TUNING.period_us;
            bypass.note_round(now, now + 2_500, ROUND, TUNING);
        }
        assert!(!bypass.is_on());
    }
}
