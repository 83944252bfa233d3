//! [`Pace`]: limits the heavy producers of one broker's replicas, so that those gain on their leader.
//!
//! - While commits are overdue because of that broker, producers get half of what it stores.
//! - While it is behind although no commit waits for it, and gains slowly or not at all, they get half of their own rate. A
//!   broker that could not gain even then is not waited for.

use super::{Tuning, Turns};
use crate::types::{ConnId, Millis};

/// Producers give way for this many periods, except the last, in which the requests that have waited fill the window. The
/// next one shows what rate they would have now.
const GIVE_WAY_PERIODS: u32 = 10;

/// What one broker has done with this leader's records in a period. All are bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Replicated {
    pub offered: u64,
    pub stored: u64,
    pub lag: u64,
    /// The part of the lag that is outside the ISRs.
    pub lag_out_of_sync: u64,
    /// The part of `stored` in partitions whose commits were overdue all through the period, if there are any.
    pub stored_overdue: Option<u64>,
}

#[derive(Debug, Default)]
pub(crate) struct Pace {
    pub turns: Turns,
    /// What the broker stores in a period. Long syncs end in only some of them, so it is a moving average.
    stored: u64,
    /// What it has lately stored in a period of the overdue partitions. It is 0 for one that hangs, whatever it stored before.
    drained: u64,
    /// The periods since it has stored any of that. A large batch or a long sync can take several.
    idle_periods: u64,
    /// While producers give way: what they had appended in a period, and the number of periods that are left.
    giving_way: Option<(u64, u32)>,
    /// What producers may append in a period. 0 if there is no limit.
    limit: u64,
    /// What they may append now, times the length of a period.
    credit: i64,
    credited_at: Millis,
}

impl Pace {
    pub fn end_period(&mut self, period: Replicated, tuning: &Tuning) {
        self.stored = if self.stored == 0 { period.stored } else { (self.stored + period.stored) / 2 };
        match period.stored_overdue {
            Some(bytes) => self.note_drained(bytes, tuning),
            None => {
                self.drained = 0;
                self.idle_periods = 0;
            }
        }

        let is_behind = period.lag_out_of_sync > tuning.light_bytes || period.lag > self.stored;
        let gains_slowly = period.offered > tuning.floor_bytes / 2 && period.offered > self.stored / 3 * 2;
        let can_gain = self.stored > period.offered / 2;
        let wanted = match self.giving_way {
            // Large batches make single periods uneven, so only a clear drop ends it early.
            Some((full, periods)) => (periods > 1 && self.stored > full / 4).then(|| (full, periods - 1)),
            None => (gains_slowly && can_gain).then_some((period.offered, GIVE_WAY_PERIODS)),
        };
        self.giving_way = wanted.filter(|_| is_behind);
    }

    fn note_drained(&mut self, bytes: u64, tuning: &Tuning) {
        if bytes > 0 {
            self.drained = bytes.div_ceil(1 + std::mem::take(&mut self.idle_periods));
        } else if (self.idle_periods + 1) as Millis * tuning.period_ms < tuning.lasting_ms {
            self.idle_periods += 1;
        } else {
            self.drained = 0;
        }
    }

    pub fn is_giving_way(&self) -> bool {
        self.giving_way.is_some()
    }

    pub fn makes_progress(&self) -> bool {
        self.drained > 0
    }

    pub fn is_limiting(&self) -> bool {
        self.limit > 0
    }

    /// Sets the limit until the next call, and renews the allowances of light clients.
    pub fn update(&mut self, now: Millis, delays_commits: bool, tuning: &Tuning) {
        // A long latency alone makes commits overdue, and halving would then never end.
        let draining = (delays_commits && self.makes_progress()).then(|| self.drained.max(tuning.floor_bytes / 2));
        let giving_way = self.giving_way.and_then(|(full, periods)| (periods > 1).then_some(full));
        let full = [draining, giving_way].into_iter().flatten().min();
        if self.limit == 0 {
            self.credit = 0;
            self.credited_at = now;
        }
        self.limit = full.unwrap_or(0) / 2;
        self.turns.renew_allowances();
    }

    /// Counts bytes that were appended under the limit. Light clients leave no debt for longer than a period.
    pub fn charge(&mut self, bytes: u64, tuning: &Tuning) {
        let debt_max = self.limit.max(bytes) as i64 * tuning.period_ms;
        self.credit = (self.credit - bytes as i64 * tuning.period_ms).max(-debt_max);
    }

    pub fn free_bytes(&mut self, now: Millis, tuning: &Tuning) -> u64 {
        if self.limit == 0 {
            return u64::MAX;
        }
        let limit = self.limit as i64;
        self.credit = (self.credit + limit * (now - self.credited_at)).min(limit * tuning.queue_ms);
        self.credited_at = now;
        (self.credit.max(0) as u64).div_ceil(tuning.period_ms as u64)
    }

    /// When the next request may have its turn.
    pub fn free_at(&self) -> Millis {
        self.credited_at + 1 + (-self.credit).max(0) / self.limit.max(1) as Millis
    }

    /// Whether a connection's request has to wait for its turn.
    pub fn must_wait(&mut self, now: Millis, conn: ConnId, bytes: u64, tuning: &Tuning) -> bool {
        let is_congested = !self.turns.is_empty() || self.free_bytes(now, tuning) == 0;
        is_congested && !self.turns.may_pass(conn, bytes, tuning.light_bytes, tuning.floor_bytes.max(self.limit))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TUNING: &Tuning = &Tuning::DEFAULT;
    const MB: u64 = 1_000_000;

    /// The megabytes that producers may append in the next period, after one with these rates and a long lag.
    fn limit_after(pace: &mut Pace, offered: u64, stored: u64, delays_commits: bool) -> u64 {
        let offered = offered * MB;
        let stored = stored * MB;
        let lag = 1_000 * MB;
        let stored_overdue = delays_commits.then_some(stored);
        pace.end_period(Replicated { offered, stored, lag, stored_overdue, lag_out_of_sync: 0 }, TUNING);
        pace.update(0, delays_commits, TUNING);
        pace.limit / MB
    }

    #[test]
    fn producers_give_way_only_if_that_is_needed_and_helps() {
        for (stored, limit) in [(0, 0), (14, 0), (20, 15), (30, 15), (40, 15), (50, 0)] {
            assert_eq!(limit_after(&mut Pace::default(), 30, stored, false), limit, "at {stored} MB/s");
        }
    }

    #[test]
    fn producers_keep_half_of_their_rate_for_any_length_of_time() {
        let mut pace = Pace::default();
        let mut offered = 30;
        for _ in 0..100 {
            offered = Some(limit_after(&mut pace, offered, 30, false)).filter(|limit| *limit > 0).unwrap_or(30);
            assert!(offered >= 15);
        }
    }

    #[test]
    fn overdue_commits_are_followed_while_they_advance() {
        let pace = &mut Pace::default();
        assert_eq!([8, 0, 0, 12, 0, 0, 0].map(|stored| limit_after(pace, 100, stored, true)), [4, 4, 4, 2, 2, 2, 0]);
    }

    #[test]
    fn a_follower_that_hangs_slows_nobody_down() {
        let pace = &mut Pace::default();
        limit_after(pace, 100, 1, false);
        pace.update(0, true, TUNING);
        assert!(!pace.is_limiting());
        assert_eq!(limit_after(pace, 100, 0, true), 0);
    }

    #[test]
    fn the_limit_holds_for_requests_of_any_size() {
        for request_bytes in [16_000, MB] {
            let mut pace = Pace::default();
            limit_after(&mut pace, 30, 30, false);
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
