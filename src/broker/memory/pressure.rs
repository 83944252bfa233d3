//! The backstop for memory that the account has missed.
//!
//! When the measured use nears the limit, the broker drops its caches, answers the waiting fetches, and delays clients'
//! writes and reads. No request is blocked, so the requests that free memory still succeed.

use super::MemoryAccount;
use kq_base::types::{ConnId, Millis};
use kq_step::Effect;
use std::collections::BTreeMap;

/// The delay of each write and read when the pressure begins, and at the limit.
const DELAY_MS_MIN: u64 = 50;
const DELAY_MS_MAX: u64 = 2_000;

/// For how long a connection is not read after the response to each of these requests. That takes no memory here,
/// because the client's next request waits in the socket.
#[derive(Debug, Default)]
pub(crate) struct Pauses(BTreeMap<(ConnId, u64), u32>);

impl Pauses {
    pub(crate) fn add(&mut self, conn: ConnId, slot: u64, ms: Millis) {
        let pause_ms = self.0.entry((conn, slot)).or_default();
        *pause_ms = (ms as u32).max(*pause_ms);
    }

    #[inline]
    pub(crate) fn apply(&mut self, effects: &mut [Effect<'_>]) {
        if self.0.is_empty() {
            return;
        }
        for effect in effects {
            if let Effect::Reply { conn, slot, throttle_ms, .. } = effect {
                *throttle_ms = self.0.remove(&(*conn, *slot)).unwrap_or(0).max(*throttle_ms);
            }
        }
    }

    pub(crate) fn disconnected(&mut self, conn: ConnId) {
        while let Some((&key, _)) = self.0.range((conn, 0)..=(conn, u64::MAX)).next() {
            self.0.remove(&key);
        }
    }
}

impl MemoryAccount {
    #[inline]
    pub(crate) fn is_under_pressure(&self) -> bool {
        self.is_under_pressure
    }

    /// Returns whether the pressure has begun or ended. It ends half a margin lower, so that it does not flicker.
    pub(crate) fn update_pressure(&mut self) -> bool {
        let margin = self.limit.margin();
        let free_min = if self.is_under_pressure { 5 * margin / 2 } else { 2 * margin };
        let is_under_pressure = self.measured_bytes + free_min >= self.limit.0;
        std::mem::replace(&mut self.is_under_pressure, is_under_pressure) != is_under_pressure
    }

    /// It grows as the last two margins are used up.
    pub(crate) fn pressure_delay_ms(&self) -> Millis {
        let span = 2 * self.limit.margin();
        let used = (self.measured_bytes + span).saturating_sub(self.limit.0);
        (DELAY_MS_MAX * used / span.max(1)).clamp(DELAY_MS_MIN, DELAY_MS_MAX) as Millis
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::limits::MemoryLimit;

    #[test]
    fn the_delay_grows_towards_the_limit_and_ends_below_its_start() {
        let mut account = MemoryAccount { limit: MemoryLimit(200 << 20), ..MemoryAccount::default() };
        let delays = [179, 180, 190, 300, 176, 174].map(|mib| {
            account.measured_bytes = mib << 20;
            account.update_pressure();
            account.is_under_pressure().then(|| account.pressure_delay_ms())
        });
        assert_eq!(delays, [None, Some(50), Some(1_000), Some(2_000), Some(50), None]);
    }
}
