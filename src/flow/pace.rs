//! [`Pace`]: throttles heavy producers so that a lagging broker can keep up.
//!
//! The congestion window covers only uncommitted records. It does not protect a replica that commits do not wait for:
//! one outside the ISR, or the one whose sync `all-but-one` skips. So a leader keeps a pace for each broker, including
//! itself, and picks one of these modes at every replication scan:
//!
//! - Credit-based flow control, once the broker lags by `slow_ms`. It may lag by a fixed credit, which appends spend
//!   and its syncs return. Producers wait while the credit is exhausted.
//! - A token bucket, if the credit stays exhausted or the broker is catching up to join an ISR. Producers get half of
//!   their unthrottled rate, or half of the broker's rate if that is more. During a catch-up they get half of the
//!   broker's rate, if that rate is more than a third of theirs.
//! - A token bucket at half of the broker's rate, if the broker is too slow to gain even then. It applies only to the
//!   partitions whose overdue commits wait for this broker.
//! - No throttling, if the broker keeps up or makes no progress at all.

use super::rate::Rate;
use super::{Tuning, Turns};
use kq_base::types::{ConnId, Millis};

/// One broker's replication progress since the last scan, summed over the partitions that the local broker leads.
#[derive(Clone, Copy, Debug, Default)]
pub struct Replicated {
    /// The bytes that have left the congestion window since the last scan.
    pub released: u64,
    /// The bytes that the broker has synced since the last scan.
    pub stored: u64,
    /// The bytes that the broker has yet to sync.
    pub lag: u64,
    /// The broker lacks records that had left the window at the last scan.
    pub is_late: bool,
    /// The broker is late in a partition whose ISR it has yet to join. A credit would not let it close that gap.
    pub is_catching_up: bool,
}

impl Replicated {
    /// The lag that counts against the credit. Unless the broker is late, the window already limits its lag.
    fn counted_lag(&self) -> u64 {
        if self.is_late { self.lag } else { 0 }
    }
}

/// The partitions whose producers a pace throttles.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scope {
    #[default]
    None,
    /// Those whose commits are overdue and wait for this broker.
    Overdue,
    /// All that are replicated to this broker, unless that replica is kept behind on purpose.
    All,
}

/// The producer throttle for one lagging broker: a token bucket whose refill rate follows moving averages of the
/// producers' rate and the broker's. In credit mode the rate is zero, and each scan sets the tokens to the unused
/// credit.
#[derive(Debug, Default)]
pub struct Pace {
    pub turns: Turns,
    /// The estimated rate of the producers if they were not throttled. Throttling does not lower it.
    offered: Rate,
    /// The times of the first and the latest wait of a producer. `None` after a period without waits.
    waits: Option<(Millis, Millis)>,
    /// The broker's sync rate. It is sampled only when the broker progresses, because a sync may span several scans.
    stored: Rate,
    progressed_at: Millis,
    /// Throttling stops if the broker has not progressed by this time.
    progress_due_at: Millis,
    /// Since when the broker's lag has been limited by a credit.
    credit_since: Option<Millis>,
    /// Since when the broker's lag has exceeded the credit, or the broker has been catching up.
    overdrawn_since: Option<Millis>,
    scope: Scope,
    updated_at: Millis,
    /// The bucket's refill rate in bytes per period. Zero in credit mode and without throttling.
    limit: u64,
    /// The bytes that producers may append now, scaled by `period_ms` to keep refills exact. Negative for a debt.
    tokens: i64,
    refilled_at: Millis,
}

impl Pace {
    /// Sets the limit until the next scan, and renews the allowances of light clients.
    pub fn update(&mut self, now: Millis, found: Replicated, tuning: &Tuning) {
        self.measure_offered(now, found, tuning);
        self.measure_stored(now, found, tuning);

        // The broker's rate, or half of the producers' if that is more.
        let granted = Rate { bytes: self.stored.bytes.max(self.offered.bytes / 2) };
        let credit = granted.bytes_in(tuning.credit_ms, tuning).max(tuning.floor_bytes);
        self.update_credit(now, found, credit, tuning);

        // While its rounds of group commit grow, a disk writes much more than its completed syncs show, so the broker's
        // rate counts only after a period. In credit mode that rate is noisy, so it must be clearly too low.
        let age_ms = |since: Option<Millis>| since.map_or(0, |since| now - since);
        let overdrawn_ms = age_ms(self.overdrawn_since);
        let is_held_too_low =
            self.stored.bytes < self.offered.bytes / 3 && age_ms(self.credit_since) >= tuning.period_ms;
        let does_credit_suffice = overdrawn_ms < tuning.period_ms && !is_held_too_low;
        // After the broker rejoins, it bounds the producers' rate anyway. So a catch-up is worth more throttling.
        let lowest_rate = self.offered.bytes / if found.is_catching_up { 3 } else { 2 };
        let is_fast_enough = self.stored.bytes > lowest_rate;
        let may_gain = overdrawn_ms < tuning.lasting_ms || is_fast_enough;
        let half_of_stored = self.stored.bytes.max(tuning.floor_bytes) / 2;
        let is_waited_for = self.credit_since.is_some() && now <= self.progress_due_at;

        let former_limit = self.limit;
        (self.scope, self.limit) = if !is_waited_for || (found.is_catching_up && self.is_probing(now, tuning)) {
            (Scope::None, 0)
        } else if does_credit_suffice && !found.is_catching_up {
            (Scope::All, 0)
        } else if found.is_catching_up && is_fast_enough {
            (Scope::All, half_of_stored)
        } else if may_gain {
            (Scope::All, lowest_rate.max(half_of_stored))
        } else {
            (Scope::Overdue, half_of_stored)
        };
        if self.limit == 0 || former_limit == 0 {
            self.tokens = credit.saturating_sub(found.counted_lag()) as i64 * tuning.period_ms;
            self.refilled_at = now;
        }
        self.turns.renew_allowances();
    }

    /// Starts credit mode when the broker falls behind, and ends it when producers no longer exhaust the credit.
    fn update_credit(&mut self, now: Millis, found: Replicated, credit: u64, tuning: &Tuning) {
        let lag_max = self.stored.bytes_in(tuning.slow_ms, tuning).max(tuning.floor_bytes);
        if found.is_catching_up || found.counted_lag() > lag_max {
            self.credit_since.get_or_insert(now);
        }
        let Some(credit_since) = self.credit_since else { return };
        if found.is_catching_up && now > self.progress_due_at {
            // The broker may be down. Restart the clock: whether it gains shows only once it runs and producers are
            // throttled.
            self.overdrawn_since = Some(now);
            return;
        }
        if found.is_catching_up || found.counted_lag() > credit {
            self.overdrawn_since.get_or_insert(now);
            return;
        }
        self.overdrawn_since = None;
        if self.waits.is_none() && now - credit_since > tuning.period_ms {
            self.credit_since = None;
        }
    }

    /// Whether throttling is suspended to measure the producers' unthrottled rate, like bandwidth probing in BBR.
    ///
    /// A catch-up may last for hours, and a heavy producer may start at any time. So a probe of one period runs when
    /// producers first wait, and again once a minute. Each probe costs the broker a few seconds of its gain.
    fn is_probing(&self, now: Millis, tuning: &Tuning) -> bool {
        self.waits.is_some_and(|(first_at, _)| (now - first_at) % tuning.memory_ms < tuning.period_ms)
    }

    fn note_wait(&mut self, now: Millis, tuning: &Tuning) {
        // Producers whose rate is known to be heavy skip the first probe.
        let is_known =
            self.offered.bytes > (self.stored.bytes / 2).max(tuning.idle_rate * tuning.period_ms as u64 / 1_000);
        let first_at = self.waits.map_or(if is_known { now - tuning.period_ms } else { now }, |(first_at, _)| first_at);
        self.waits = Some((first_at, now));
    }

    fn measure_offered(&mut self, now: Millis, found: Replicated, tuning: &Tuning) {
        if !self.turns.is_empty() || (found.is_catching_up && self.is_probing(now, tuning)) {
            self.note_wait(now, tuning);
        }
        self.waits.take_if(|(_, last_at)| now - *last_at > tuning.period_ms);
        let elapsed_ms = now - std::mem::replace(&mut self.updated_at, now);
        let before = self.offered.bytes;
        if !found.is_catching_up {
            // The requests that have waited come in a burst, which says nothing about the rate.
            if self.waits.is_none() || self.scope == Scope::Overdue {
                self.offered.add(found.released, elapsed_ms, tuning.credit_ms, tuning);
            }
            if self.waits.is_some() {
                self.offered.bytes = self.offered.bytes.max(before);
            }
            return;
        }

        // Other leaders throttle too. A producer that waits for them seems slower here, so the estimate must not fall.
        // One that does not wait for them takes their share during later probes, so only half of that sample counts.
        let is_throttling = self.scope == Scope::All || self.is_probing(now, tuning);
        let is_later_probe = self.waits.is_some_and(|(first_at, _)| now - first_at >= tuning.memory_ms);
        self.offered.add(
            if is_later_probe { found.released / 2 } else { found.released },
            elapsed_ms,
            tuning.period_ms,
            tuning,
        );
        if is_throttling {
            self.offered.bytes = self.offered.bytes.max(before);
        }
    }

    fn measure_stored(&mut self, now: Millis, found: Replicated, tuning: &Tuning) {
        if found.stored == 0 && found.lag > 0 {
            return;
        }

        self.stored.add(found.stored, now - self.progressed_at, tuning.period_ms, tuning);
        self.progressed_at = now;
        // The broker's next sync covers at most its lag, which it must store at half of the producers' rate or faster.
        // A broker in credit mode is known to have long syncs, and gets more time.
        let lag_ms = found.lag.saturating_mul(tuning.period_ms as u64) / self.offered.bytes.max(1);
        let round_ms = if self.credit_since.is_some() { tuning.lasting_ms / 2 } else { tuning.slow_ms };
        let needed_ms = round_ms + 2 * lag_ms.min(tuning.lasting_ms as u64) as Millis;
        self.progress_due_at = now + needed_ms.min(tuning.lasting_ms);
    }

    pub fn scope(&self) -> Scope {
        self.scope
    }

    /// Whether a connection's request has to wait for its turn. If not, it is charged.
    pub fn must_wait(&mut self, now: Millis, conn: ConnId, bytes: u64, tuning: &Tuning) -> bool {
        let is_congested = !self.turns.is_empty() || self.free_bytes(now, tuning) == 0;
        let must_wait =
            is_congested && !self.turns.may_pass(conn, bytes, tuning.light_bytes, tuning.floor_bytes.max(self.limit));
        if must_wait {
            self.note_wait(now, tuning);
        } else {
            self.charge(bytes, tuning);
        }
        must_wait
    }

    /// The token of the next request whose turn has come.
    pub fn take_next(&mut self, now: Millis, tuning: &Tuning) -> Option<u64> {
        if self.turns.is_empty() || self.free_bytes(now, tuning) == 0 {
            return None;
        }
        let (token, bytes) = self.turns.take_next()?;
        self.charge(bytes, tuning);
        Some(token)
    }

    /// When the bucket has tokens for the next request. `None` in credit mode, where only a scan adds tokens.
    pub fn free_at(&self) -> Option<Millis> {
        let debt_ms = (-self.tokens).max(0).checked_div(self.limit as Millis)?;
        Some(self.refilled_at + 1 + debt_ms)
    }

    /// Spends tokens. Light clients skip the queue and overdraw the bucket, so the debt is capped at one period's
    /// refill, or at this request's size if that is more.
    fn charge(&mut self, bytes: u64, tuning: &Tuning) {
        let debt_max = self.limit.max(bytes) as i64 * tuning.period_ms;
        self.tokens = (self.tokens - bytes as i64 * tuning.period_ms).max(-debt_max.max(-self.tokens));
    }

    fn free_bytes(&mut self, now: Millis, tuning: &Tuning) -> u64 {
        if self.scope == Scope::None {
            return u64::MAX;
        }
        let limit = self.limit as i64;
        self.tokens = (self.tokens + limit * (now - self.refilled_at)).min(self.tokens.max(limit * tuning.queue_ms));
        self.refilled_at = now;
        (self.tokens.max(0) as u64).div_ceil(tuning.period_ms as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TUNING: &Tuning = &Tuning::DEFAULT;
    const MB: u64 = 1_000_000;
    const SCANS: u64 = 400;

    /// Runs producers against a broker with this rate and lag. They offer 1 MB/s, and 30 MB/s from `heavy_scan` on.
    /// Returns their rate since then, and the largest lag in the second half of the run, both in MB.
    fn run(broker_rate: u64, mut lag: u64, heavy_scan: u64) -> (u64, u64) {
        let in_scan = |rate: u64| rate * TUNING.queue_ms as u64 / 1_000;
        let offered = Rate { bytes: if heavy_scan == 0 { 30 * MB } else { MB } };
        let mut pace = Pace { offered, ..Pace::default() };
        let mut is_catching_up = lag > 0;
        let mut total = 0;
        let mut lag_max = 0;
        for scan in 1..=heavy_scan + SCANS {
            let now = scan as Millis * TUNING.queue_ms;
            let offered = in_scan(if scan > heavy_scan { 30 * MB } else { MB });
            let mut released = 0;
            while released < offered
                && (pace.scope() != Scope::All || !pace.must_wait(now - 1, ConnId(1), 75_000, TUNING))
            {
                released += 75_000;
            }
            let stored = in_scan(broker_rate * MB).min(lag + released);
            let is_late = stored < lag;
            is_catching_up &= is_late;
            lag = lag + released - stored;
            pace.update(now, Replicated { released, stored, lag, is_late, is_catching_up }, TUNING);
            total += if scan > heavy_scan { released } else { 0 };
            lag_max = if scan > heavy_scan + SCANS / 2 { lag_max.max(lag) } else { 0 };
        }
        (total / in_scan(SCANS * MB), lag_max / MB)
    }

    #[test]
    fn a_slower_broker_stays_within_about_half_a_second() {
        let (rate, lag) = run(20, 0, 0);
        assert!((15..=20).contains(&rate) && lag <= 12, "{rate} MB/s, {lag} MB");
    }

    #[test]
    fn a_broker_that_is_far_behind_catches_up() {
        let (rate, lag) = run(30, 300 * MB, 0);
        assert!(rate >= 24 && lag <= 15, "{rate} MB/s, {lag} MB");
    }

    #[test]
    fn producers_are_not_throttled_if_that_is_needless_or_futile() {
        // Only half of the rate counts for a producer that starts during the catch-up.
        for (broker_rate, heavy_scan) in [(0, 0), (3, 0), (8, 0), (70, 0), (0, 50), (4, 50), (70, 50)] {
            let (rate, _) = run(broker_rate, 10_000 * MB, heavy_scan);
            assert!(rate >= 26, "{rate} MB/s beside a broker at {broker_rate} MB/s, from scan {heavy_scan}");
        }
    }

    #[test]
    fn a_producer_that_begins_during_a_catch_up_keeps_half_of_the_brokers_rate() {
        let (rate, _) = run(20, 10_000 * MB, 50);
        assert!((10..=17).contains(&rate), "{rate} MB/s");
    }

    #[test]
    fn a_broker_that_hangs_holds_nobody_back() {
        let mut pace = Pace::default();
        let found = Replicated { released: 4 * MB, stored: MB, lag: 1_000 * MB, is_late: true, is_catching_up: false };
        pace.update(TUNING.queue_ms, found, TUNING);
        assert_eq!(pace.scope(), Scope::All);
        pace.update(2 * TUNING.queue_ms + TUNING.lasting_ms, Replicated { stored: 0, ..found }, TUNING);
        assert_eq!(pace.scope(), Scope::None);
    }

    #[test]
    fn producers_are_throttled_for_a_broker_that_returns_however_long_it_was_down() {
        let mut pace = Pace { offered: Rate { bytes: 30 * MB }, ..Pace::default() };
        let down = Replicated { released: 4_500_000, stored: 0, lag: 500 * MB, is_late: true, is_catching_up: true };
        (1..100).for_each(|scan| pace.update(scan * TUNING.queue_ms, down, TUNING));
        assert_eq!(pace.scope(), Scope::None);
        pace.update(100 * TUNING.queue_ms, Replicated { stored: MB, ..down }, TUNING);
        assert_eq!(pace.scope(), Scope::All);
    }

    #[test]
    fn the_limit_holds_for_requests_of_any_size() {
        for request_bytes in [16_000, MB] {
            let mut pace = Pace { scope: Scope::All, limit: 15 * MB, ..Pace::default() };
            let mut total = 0;
            for now in 0..10_000 {
                while pace.free_bytes(now, TUNING) > 0 {
                    pace.charge(request_bytes, TUNING);
                    total += request_bytes;
                }
            }
            assert!((149 * MB..=151 * MB).contains(&total), "{total} bytes in requests of {request_bytes}");
        }
    }
}
