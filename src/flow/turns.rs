//! [`Turns`]: the requests that wait for a window or a pace, in the order of fair queueing.
//!
//! While others wait, each connection may still append a little. So only the clients that cause the queue wait in it.

use crate::types::ConnId;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(crate) struct Turns {
    /// What each connection has asked to append out of turn, since the allowances were renewed.
    excess_bytes: BTreeMap<ConnId, u64>,
    /// The sizes of the requests by their tokens, in the order in which they would end if all connections got bytes at the
    /// same rate.
    waiting: BTreeMap<(u64, u64), u64>,
    /// The bytes that a connection which always waits would have got that way.
    fair_bytes: u64,
}

impl Turns {
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Whether a request may go out of turn. Each connection may use `light_bytes`, and no more than its part of `total_bytes`.
    pub fn may_pass(&mut self, conn: ConnId, bytes: u64, light_bytes: u64, total_bytes: u64) -> bool {
        let share = total_bytes / (self.excess_bytes.len() as u64 + 1);
        let excess = self.excess_bytes.entry(conn).or_default();
        *excess += bytes;
        *excess <= light_bytes.min(share)
    }

    pub fn renew_allowances(&mut self) {
        self.excess_bytes.clear();
    }

    pub fn enqueue(&mut self, token: u64, bytes: u64) {
        self.waiting.insert((self.fair_bytes + bytes, token), bytes);
    }

    /// The token of the next request, if any bytes are free. It may be larger than those.
    pub fn take_next(&mut self, free_bytes: &mut u64) -> Option<u64> {
        let ((_, token), bytes) = self.waiting.first_entry().filter(|_| *free_bytes > 0)?.remove_entry();
        *free_bytes = free_bytes.saturating_sub(bytes);
        self.fair_bytes += bytes / (self.waiting.len() as u64 + 1);
        Some(token)
    }
}
