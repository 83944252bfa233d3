//! [`Turns`]: the requests that wait for a window or a pace, in the order of fair queueing.
//!
//! While others wait, each connection may still append a little. So only the clients that cause the queue wait in it.

use crate::types::{ConnId, LogId};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(crate) struct Turns {
    /// What each connection has asked to append out of turn, since the allowances were renewed.
    excess_bytes: BTreeMap<ConnId, u64>,
    /// The requests by their tokens, in the order in which they would end if all connections got bytes at the same rate.
    waiting: BTreeMap<(u64, u64), Request>,
    /// The bytes that a connection which always waits would have got that way.
    fair_bytes: u64,
}

#[derive(Debug)]
struct Request {
    bytes: u64,
    logs: Vec<LogId>,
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

    pub fn enqueue(&mut self, token: u64, bytes: u64, logs: Vec<LogId>) {
        self.waiting.insert((self.fair_bytes + bytes, token), Request { bytes, logs });
    }

    /// The token and the size of the next request.
    pub fn take_next(&mut self) -> Option<(u64, u64)> {
        let ((_, token), Request { bytes, .. }) = self.waiting.pop_first()?;
        self.fair_bytes += bytes / (self.waiting.len() as u64 + 1);
        Some((token, bytes))
    }

    /// Takes the tokens of the requests that have a batch for one of the chosen logs.
    pub fn take_for_logs(&mut self, is_chosen: impl Fn(LogId) -> bool) -> Vec<u64> {
        let taken = self.waiting.extract_if(.., |_, request| request.logs.iter().any(|log| is_chosen(*log)));
        taken.map(|((_, token), _)| token).collect()
    }
}
