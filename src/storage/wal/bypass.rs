//! Decides whether rounds bypass the write-ahead log, and sync their segments instead.
//!
//! The write-ahead log saves writes, but stores each byte twice. Which costs more depends on the disk and on the load.
//! So while bulk appends keep the flusher busy, it tries the other way now and then, and keeps the faster one.

use super::Limits;

/// A throttled volume grants its writes in slices of up to 100 ms, and a period must span several.
const PERIOD_US: u64 = 250_000;
/// The periods before the first trial, and the bounds for those between two trials.
const FIRST_WAIT: u32 = 2;
const WAIT_MIN: u32 = 16;
const WAIT_MAX: u32 = 512;
/// The write-ahead log has the lower latency, so a bypass must be faster by this much.
const GAIN_PERCENT: u64 = 10;

/// The appends of one or more rounds.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::storage) struct Load {
    pub appends: u64,
    pub bytes: u64,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    /// The busy periods that are left until the next trial.
    Waiting(u32),
    /// A trial's first period pays for what the other way has left unsynced. Both hold that way's bytes per second.
    Settling(u64),
    Measuring(u64),
}

#[derive(Debug)]
pub(in crate::storage) struct Bypass {
    is_on: bool,
    is_bulk: bool,
    stage: Stage,
    /// The periods after a trial that changes nothing.
    wait: u32,
    period_start_us: u64,
    busy_us: u64,
    load: Load,
}

impl Bypass {
    pub fn new() -> Self {
        Bypass {
            is_on: false,
            is_bulk: false,
            stage: Stage::Waiting(FIRST_WAIT),
            wait: WAIT_MIN,
            period_start_us: 0,
            busy_us: 0,
            load: Load::default(),
        }
    }

    /// Whether a round with this load syncs its segments. One with many tiny appends never does.
    pub fn applies_to(&self, load: Load, limits: Limits) -> bool {
        self.is_on && load.appends > 0 && load.bytes >= load.appends * limits.bulk_append_bytes() / 2
    }

    pub fn is_on(&self) -> bool {
        self.is_on
    }

    /// Whether appends arrive faster than the paced background jobs can sync them.
    pub fn is_bulk(&self) -> bool {
        self.is_bulk
    }

    pub fn note_round(&mut self, started_us: u64, ended_us: u64, load: Load, limits: Limits) {
        self.load = Load { appends: self.load.appends + load.appends, bytes: self.load.bytes + load.bytes };
        self.busy_us += ended_us - started_us;
        let length_us = ended_us - self.period_start_us;
        if length_us < PERIOD_US {
            return;
        }
        let (Load { appends, bytes }, busy_us) = (std::mem::take(&mut self.load), std::mem::take(&mut self.busy_us));
        let rate = bytes * 1_000_000 / length_us;
        (self.period_start_us, self.is_bulk) = (ended_us, rate > limits.bulk_rate());
        // The flusher is idle while the rounds of a bypass gather their appends.
        let is_busy = self.is_on || busy_us >= length_us / 3;
        let is_limit = self.is_bulk && is_busy && bytes >= appends * limits.bulk_append_bytes();
        self.stage = if is_limit { self.after_busy_period(rate) } else { self.after_light_period() };
    }

    fn after_busy_period(&mut self, rate: u64) -> Stage {
        match self.stage {
            Stage::Waiting(periods @ 2..) => Stage::Waiting(periods - 1),
            Stage::Waiting(_) => {
                self.is_on = !self.is_on;
                Stage::Settling(rate)
            }
            Stage::Settling(before) => Stage::Measuring(before),
            Stage::Measuring(before) => {
                let (bypassing, copying) = if self.is_on { (rate, before) } else { (before, rate) };
                let pays = bypassing * 100 > copying * (100 + GAIN_PERCENT);
                if pays == self.is_on {
                    self.wait = WAIT_MIN;
                    return Stage::Waiting(WAIT_MIN);
                }
                self.is_on = pays;
                self.back_off()
            }
        }
    }

    fn after_light_period(&mut self) -> Stage {
        match (std::mem::take(&mut self.is_on), self.stage) {
            (false, Stage::Waiting(periods)) => {
                // An earlier load's trials say little about the next load.
                self.wait = (self.wait - 1).max(WAIT_MIN);
                Stage::Waiting(periods.saturating_sub(1).max(FIRST_WAIT))
            }
            (true, Stage::Settling(_) | Stage::Measuring(_)) => self.back_off(),
            _ => Stage::Waiting(FIRST_WAIT),
        }
    }

    fn back_off(&mut self) -> Stage {
        let periods = self.wait;
        self.wait = (periods * 2).min(WAIT_MAX);
        Stage::Waiting(periods)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: Limits = Limits { total_bytes: 128 << 20, scales_bulk: false };
    const ROUND: Load = Load { appends: 3, bytes: 240_000 };

    /// Runs rounds back to back for a minute, and returns the percentage of that time that they bypassed the log.
    fn run(bypass: &mut Bypass, load: Load, copying_us: u64, bypassing_us: u64) -> u64 {
        let (mut now, mut bypassed_us) = (bypass.period_start_us + bypass.busy_us, 0);
        let end = now + 60_000_000;
        while now < end {
            let applies = bypass.applies_to(load, LIMITS);
            let us = if applies { bypassing_us } else { copying_us };
            bypass.note_round(now, now + us, load, LIMITS);
            (now, bypassed_us) = (now + us, bypassed_us + us * u64::from(applies));
        }
        bypassed_us / 600_000
    }

    #[test]
    fn the_faster_way_is_kept_and_a_tie_goes_to_the_log() {
        assert!(run(&mut Bypass::new(), ROUND, 4_000, 2_500) >= 94);
        assert!(run(&mut Bypass::new(), ROUND, 1_000, 3_000) <= 4);
        assert!(run(&mut Bypass::new(), ROUND, 4_000, 3_900) <= 4);
    }

    #[test]
    fn a_disk_that_changes_is_noticed() {
        let mut bypass = Bypass::new();
        run(&mut bypass, ROUND, 4_000, 2_500);
        run(&mut bypass, ROUND, 1_000, 3_000);
        assert!(run(&mut bypass, ROUND, 1_000, 3_000) <= 4);
    }

    #[test]
    fn slow_or_tiny_appends_are_never_tried() {
        assert_eq!(run(&mut Bypass::new(), ROUND, 20_000, 10_000), 0);
        assert_eq!(run(&mut Bypass::new(), Load { appends: 80, bytes: 1_300_000 }, 20_000, 10_000), 0);
    }

    #[test]
    fn a_small_or_absent_log_lowers_no_threshold() {
        for (total_bytes, load) in [(0, ROUND), (1 << 20, Load { appends: 1, bytes: 3_000 })] {
            let mut bypass = Bypass::new();
            for now in (0..10_000_000).step_by(1_000) {
                bypass.note_round(now, now + 1_000, load, Limits { total_bytes, ..LIMITS });
                assert!(!bypass.is_on());
            }
        }
    }

    #[test]
    fn a_bypass_ends_with_its_load() {
        let mut bypass = Bypass::new();
        run(&mut bypass, ROUND, 4_000, 2_500);
        assert!(bypass.applies_to(ROUND, LIMITS));
        assert!(!bypass.applies_to(Load { appends: 1_000, bytes: 240_000 }, LIMITS));
        assert_eq!(run(&mut bypass, ROUND, 20_000, 20_000), 0);
    }
}
