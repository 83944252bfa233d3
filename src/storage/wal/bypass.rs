//! [`Bypass`]: decides when appends sync their segments although the write-ahead log could take them.
//!
//! The write-ahead log saves I/O operations and CPU time, but stores each byte twice. A bypass therefore needs evidence
//! that the device cannot take each byte twice: the flusher and the background jobs have waited for transfers during
//! more than half of a *sample* of appended bytes, twice in a row. The fixed latency of a sync does not count, and neither
//! does a thread's time on a core or in the queue for one. A stall of the device fills only one sample.
//!
//! Those samples also show the rate that the device allows with copies, and the bypass lasts while it keeps up with that
//! rate. It falls behind when the load ends, or if the syncs of many segments use up the device's operations. A bypass
//! that was never ahead is not repeated for a while, but only during the same load: a short burst ends before it can win.

/// The share of a sample in which a saturated device is seen to transfer bytes. It is well below 100, because the device
/// also works while the threads prepare their next writes.
const SATURATED_PERCENT: u64 = 50;
/// A sample with a lower share contains a break in the load. The distance from saturation keeps noise from counting as one.
const IDLE_PERCENT: u64 = SATURATED_PERCENT / 2;
/// How long a decision holds. The device or the load may have changed by then, so the other way is tried again. That loses
/// about a second on a volume of 30 MB/s, and less on a faster one.
const DECISION_US: u64 = 30_000_000;
/// A bypass may fall behind by the time of one sample, which absorbs a slow round, but by no more than this.
const HEAD_START_US_MAX: u64 = 1_000_000;
/// The longest time that a bypass gets for the backlog of the copies. A volume of 30 MB/s syncs 120 MB in it.
const BACKLOG_US_MAX: u64 = 4_000_000;

/// The part of a round of group commit that makes its appends durable.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Round {
    pub started_us: u64,
    pub ended_us: u64,
    pub appended_bytes: u64,
    /// The part of `appended_bytes` that is in appends which are large enough for a bypass.
    pub large_bytes: u64,
    /// The part of `appended_bytes` that went to the write-ahead log.
    pub copied_bytes: u64,
}

/// The totals of the background jobs since startup.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BackgroundWaits {
    /// The time for which they have waited for the device.
    pub wait_us: u64,
    pub syncs: u64,
}

/// The values that are read only between samples.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Gauges {
    /// The flusher's [`Disk::scheduled_us`](kq_log::Disk::scheduled_us).
    pub scheduled_us: u64,
    pub background: BackgroundWaits,
    /// The bytes that were copied, and are not synced in their segments yet.
    pub backlog_bytes: u64,
    /// The size of the write-ahead log's files, which are filled when they are created.
    pub file_bytes: u64,
}

/// The rounds since `started_us`, in none of which an append bypassed the write-ahead log.
#[derive(Debug, Default)]
struct Sample {
    started_us: u64,
    at_start: Gauges,
    rounds: u64,
    appended_bytes: u64,
    large_bytes: u64,
    copied_bytes: u64,
    /// The durations of the rounds, each without the fixed latency.
    busy_us: u64,
}

impl Sample {
    fn add(&mut self, round: Round, busy_us: u64) {
        self.rounds += 1;
        self.appended_bytes += round.appended_bytes;
        self.large_bytes += round.large_bytes;
        self.copied_bytes += round.copied_bytes;
        self.busy_us += busy_us;
    }

    /// The time for which the flusher and the background jobs have waited for transfers.
    fn transfer_us(&self, latency_us: u64, at_end: Gauges) -> u64 {
        let scheduled_us = at_end.scheduled_us.saturating_sub(self.at_start.scheduled_us);
        let flusher_us = self.busy_us.saturating_sub(scheduled_us);
        let background_syncs = at_end.background.syncs - self.at_start.background.syncs;
        let background_us = at_end.background.wait_us - self.at_start.background.wait_us;
        flusher_us + background_us.saturating_sub(background_syncs * latency_us)
    }

    /// Whether the device was saturated, mostly by appends that a bypass would write once.
    fn calls_for_bypass(&self, length_us: u64, transfer_us: u64) -> bool {
        transfer_us * 100 > length_us * SATURATED_PERCENT && self.large_bytes * 2 > self.appended_bytes
    }

    /// The bytes per second that a saturated device sustains with copies. The sample's own rate is higher than that while
    /// the backlog grows, and lower while the files do.
    fn copy_rate(&self, length_us: u64, at_end: Gauges) -> u64 {
        let needed_bytes = self.appended_bytes + self.copied_bytes;
        let filled_bytes = at_end.file_bytes.saturating_sub(self.at_start.file_bytes);
        let owed_bytes = needed_bytes + filled_bytes + self.at_start.backlog_bytes;
        let written_bytes = owed_bytes.saturating_sub(at_end.backlog_bytes);
        let device_rate = written_bytes * 1_000_000 / length_us;
        (device_rate * (self.appended_bytes * 100 / needed_bytes) / 100).max(1)
    }
}

/// A bypass in progress. It earns time with each byte, at the rate of copies, and is behind once it has spent more.
#[derive(Debug)]
struct Race {
    /// In bytes per second.
    copy_rate: u64,
    /// The time from one round to the next with copies.
    copy_round_us: u64,
    head_start_us: u64,
    /// The rounds before this time also sync the backlog that the copies have left, so they do not count.
    counts_from_us: u64,
    /// The time that it has earned reaches until then.
    behind_at_us: u64,
    /// The bypass has doubled its head start.
    has_won: bool,
    ends_at_us: u64,
}

impl Race {
    fn start(now_us: u64, copy_rate: u64, copy_round_us: u64, sample_bytes: u64, backlog_bytes: u64) -> Race {
        let head_start_us = (sample_bytes * 1_000_000 / copy_rate).min(HEAD_START_US_MAX);
        let device_rate = 2 * copy_rate;
        let backlog_us = backlog_bytes * 1_000_000 / device_rate;
        let counts_from_us = now_us + backlog_us.min(BACKLOG_US_MAX);
        Race {
            copy_rate,
            copy_round_us,
            head_start_us,
            counts_from_us,
            behind_at_us: counts_from_us + head_start_us,
            has_won: false,
            ends_at_us: now_us + DECISION_US,
        }
    }

    /// The lead is limited and small appends earn nothing, so that a bypass ends soon after its load.
    fn add(&mut self, round: Round) {
        if round.ended_us >= self.counts_from_us && round.large_bytes * 2 > round.appended_bytes {
            let earned_us = round.appended_bytes * 1_000_000 / self.copy_rate;
            let limit_us = round.ended_us + 2 * self.head_start_us;
            self.behind_at_us = limit_us.min(self.behind_at_us + earned_us);
            self.has_won |= self.behind_at_us == limit_us;
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Bypass {
    sample: Sample,
    /// The rate of copies in the previous sample, if that has called for a bypass.
    previous_rate: Option<u64>,
    race: Option<Race>,
    /// A bypass has lost its race, and no other begins before this time or the next break in the load.
    paused_until_us: u64,
    /// The fixed latency of a round, estimated as the shortest one.
    latency_us: Option<u64>,
}

impl Bypass {
    pub(super) fn is_on(&self) -> bool {
        self.race.is_some()
    }

    /// During a bypass, the time from one round to the next with the write-ahead log.
    pub(super) fn copy_round_us(&self) -> Option<u64> {
        self.race.as_ref().map(|race| race.copy_round_us)
    }

    pub(super) fn note_round(&mut self, round: Round, sample_bytes: u64, read_gauges: impl FnOnce() -> Gauges) {
        let now_us = round.ended_us;
        let Some(race) = &mut self.race else { return self.add_to_sample(round, sample_bytes, read_gauges) };
        race.add(round);
        let ended_us = race.behind_at_us.min(race.ends_at_us);
        if now_us <= ended_us {
            return;
        }

        if !race.has_won {
            self.paused_until_us = ended_us + DECISION_US;
        }
        self.race = None;
        // This round may be the first after a break, which the next sample must include.
        self.sample = Sample { started_us: ended_us, at_start: read_gauges(), ..Sample::default() };
    }

    fn add_to_sample(&mut self, round: Round, sample_bytes: u64, read_gauges: impl FnOnce() -> Gauges) {
        if round.appended_bytes == 0 {
            return;
        }
        let now_us = round.ended_us;
        let round_us = now_us - round.started_us;
        let latency_us = self.latency_us.map_or(round_us, |shortest_us| shortest_us.min(round_us));
        self.latency_us = Some(latency_us);
        self.sample.add(round, round_us - latency_us);
        if self.sample.appended_bytes < sample_bytes {
            return;
        }

        let gauges = read_gauges();
        let next = Sample { started_us: now_us, at_start: gauges, ..Sample::default() };
        let sample = std::mem::replace(&mut self.sample, next);
        let length_us = (now_us - sample.started_us).max(1);
        let previous_rate = self.previous_rate.take();
        let transfer_us = sample.transfer_us(latency_us, gauges);
        if transfer_us * 100 < length_us * IDLE_PERCENT {
            self.paused_until_us = 0;
        }
        if now_us < self.paused_until_us || !sample.calls_for_bypass(length_us, transfer_us) {
            return;
        }

        let copy_rate = sample.copy_rate(length_us, gauges);
        match previous_rate {
            None => self.previous_rate = Some(copy_rate),
            // The estimates vary by a quarter. A tie should go to the bypass, which writes half as many bytes.
            Some(previous_rate) => {
                let copy_round_us = length_us / sample.rounds;
                let copy_rate = copy_rate.min(previous_rate);
                self.race = Some(Race::start(now_us, copy_rate, copy_round_us, sample_bytes, gauges.backlog_bytes));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAMPLE_BYTES: u64 = 16 << 20;

    /// Rounds of 1 MB, which follow each other as closely as `interval_us` allows.
    #[derive(Clone, Copy)]
    struct Load {
        interval_us: u64,
        /// The duration of a round with copies, the flusher's part of that on a core or in its queue, and the background
        /// jobs' wait and syncs between two such rounds.
        copy_us: u64,
        scheduled_us: u64,
        background_us: u64,
        background_syncs: u64,
        bypass_us: u64,
        has_large_appends: bool,
    }

    /// A volume of 125 MB/s under full load.
    const SATURATED: Load = Load {
        interval_us: 0,
        copy_us: 16_000,
        scheduled_us: 500,
        background_us: 0,
        background_syncs: 0,
        bypass_us: 9_000,
        has_large_appends: true,
    };

    #[derive(Default)]
    struct Flusher {
        bypass: Bypass,
        now_us: u64,
        gauges: Gauges,
    }

    impl Flusher {
        fn with_latency(us: u64) -> Flusher {
            let mut flusher = Flusher::default();
            flusher.round(us, Round { appended_bytes: 100, ..Round::default() });
            flusher
        }

        fn round(&mut self, us: u64, round: Round) {
            let round = Round { started_us: self.now_us, ended_us: self.now_us + us, ..round };
            self.now_us += us;
            self.bypass.note_round(round, SAMPLE_BYTES, || self.gauges);
        }

        /// Returns the percentage of the time in which the bypass was on.
        fn run(&mut self, load: Load, seconds: u64) -> u64 {
            let end_us = self.now_us + seconds * 1_000_000;
            let large_bytes = if load.has_large_appends { 1_000_000 } else { 0 };
            let round = Round { appended_bytes: 1_000_000, large_bytes, ..Round::default() };
            let mut bypassed_us = 0;
            while self.now_us < end_us {
                if self.bypass.is_on() {
                    self.round(load.bypass_us, round);
                    self.now_us += load.interval_us.saturating_sub(load.bypass_us);
                    bypassed_us += load.bypass_us.max(load.interval_us);
                } else {
                    self.gauges.scheduled_us += load.scheduled_us;
                    self.gauges.background.wait_us += load.background_us;
                    self.gauges.background.syncs += load.background_syncs;
                    self.round(load.copy_us, Round { copied_bytes: 1_000_000, ..round });
                    self.now_us += load.interval_us.saturating_sub(load.copy_us).max(load.background_us);
                }
            }
            bypassed_us / seconds / 10_000
        }
    }

    #[test]
    fn a_saturated_device_gets_each_byte_once_unless_that_is_slower() {
        assert!(Flusher::with_latency(300).run(SATURATED, 120) >= 97);
        assert!(Flusher::with_latency(300).run(Load { bypass_us: 32_000, ..SATURATED }, 120) <= 2);
        assert!(Flusher::with_latency(300).run(Load { bypass_us: 16_000, ..SATURATED }, 120) >= 45);
    }

    #[test]
    fn the_waits_of_background_jobs_are_evidence_too() {
        let load = Load { copy_us: 4_000, background_us: 12_000, background_syncs: 1, ..SATURATED };
        assert!(Flusher::with_latency(300).run(load, 10) > 90);
        assert_eq!(Flusher::with_latency(300).run(Load { background_syncs: 30, ..load }, 10), 0);
    }

    #[test]
    fn waits_for_a_core_a_devices_latency_and_small_appends_cause_no_bypass() {
        assert_eq!(Flusher::with_latency(300).run(Load { scheduled_us: 10_000, ..SATURATED }, 60), 0);
        assert_eq!(Flusher::with_latency(12_000).run(SATURATED, 60), 0);
        assert_eq!(Flusher::with_latency(300).run(Load { has_large_appends: false, ..SATURATED }, 60), 0);
    }

    #[test]
    fn a_bypass_ends_with_its_load_and_returns_with_it() {
        let mut flusher = Flusher::with_latency(300);
        flusher.run(SATURATED, 10);
        assert!(flusher.run(Load { interval_us: 200_000, ..SATURATED }, 10) <= 10);
        assert!(flusher.run(SATURATED, 10) >= 90);
        assert!(flusher.run(Load { has_large_appends: false, ..SATURATED }, 10) <= 10);
    }

    #[test]
    fn a_burst_that_ends_before_its_bypass_has_won_does_not_slow_the_next_load() {
        for break_us in [2_000_000, 3_600_000_000] {
            let mut flusher = Flusher::with_latency(300);
            assert!(flusher.run(Load { bypass_us: 17_000, ..SATURATED }, 1) > 0);
            flusher.now_us += break_us;
            assert!(flusher.run(SATURATED, 10) >= 90, "{break_us}");
        }
    }

    #[test]
    fn a_bypass_does_not_lose_because_it_syncs_the_backlog_of_the_copies() {
        let mut flusher = Flusher::with_latency(300);
        flusher.gauges.backlog_bytes = 100_000_000;
        flusher.run(Load { interval_us: 50_000, ..SATURATED }, 2);
        let round = Round { appended_bytes: 1_000_000, large_bytes: 1_000_000, ..Round::default() };
        while !flusher.bypass.is_on() {
            flusher.round(SATURATED.copy_us, Round { copied_bytes: 1_000_000, ..round });
        }
        flusher.round(800_000, round);
        flusher.gauges.backlog_bytes = 0;
        assert_eq!(flusher.run(SATURATED, 10), 100);
    }

    #[test]
    fn a_stall_causes_no_bypass() {
        let moderate = Load { interval_us: 50_000, ..SATURATED };
        let mut flusher = Flusher::with_latency(300);
        for stall_us in [2_000_000, 20_000_000] {
            flusher.round(stall_us, Round { appended_bytes: 100, ..Round::default() });
            assert_eq!(flusher.run(moderate, 10), 0);
        }
    }

    #[test]
    fn copies_whose_segments_are_not_synced_yet_do_not_count_as_sustained() {
        let sample = Sample { appended_bytes: 100_000_000, copied_bytes: 100_000_000, ..Sample::default() };
        assert_eq!(sample.copy_rate(1_000_000, Gauges::default()), 100_000_000);
        assert_eq!(sample.copy_rate(1_000_000, Gauges { backlog_bytes: 100_000_000, ..Gauges::default() }), 50_000_000);
        assert_eq!(sample.copy_rate(1_000_000, Gauges { file_bytes: 100_000_000, ..Gauges::default() }), 150_000_000);
    }
}
