//! [`Turns`]: the queue of produce requests that wait for a congestion window or a pace.

use kq_base::types::{ConnId, LogId};
use std::collections::BTreeMap;

/// Fair queueing by bytes: requests are served in the order of their virtual finish times.
///
/// Each connection also has a small allowance with which it skips the queue, like a sparse flow in FQ-CoDel. So only
/// the clients that cause the queue wait in it.
#[derive(Debug, Default)]
pub struct Turns {
    /// The bytes that each connection has asked to append ahead of the queue since the allowances were reset.
    excess_bytes: BTreeMap<ConnId, u64>,
    /// The requests by virtual finish time and purgatory token. That is the order in which they would finish if all
    /// connections were served at the same byte rate.
    waiting: BTreeMap<(u64, u64), Request>,
    /// The virtual time: the bytes that a connection which is always queued would have been served.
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

    /// Charges a request to its connection's allowance, and returns whether it may skip the queue. The allowance is
    /// `light_bytes`, or an equal share of `total_bytes` if that is less.
    pub(crate) fn may_pass(&mut self, conn: ConnId, bytes: u64, light_bytes: u64, total_bytes: u64) -> bool {
        let share = total_bytes / (self.excess_bytes.len() as u64 + 1);
        let excess = self.excess_bytes.entry(conn).or_default();
        *excess += bytes;
        *excess <= light_bytes.min(share)
    }

    pub(crate) fn renew_allowances(&mut self) {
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
