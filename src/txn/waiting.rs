//! Requests to add partitions that wait for the previous transaction of their id to complete.
//!
//! Kafka refuses them with CONCURRENT_TRANSACTIONS, and the sender retries after a backoff. Holding them here lets the
//! next transaction begin as soon as the last marker is written.

use super::{AddPartitions, Token};
use kq_base::types::Millis;
use std::collections::BTreeMap;

/// Maximum number of waiting requests in one shard.
pub(crate) const WAITING_ADDS_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub(super) struct WaitingAdds {
    /// The requests of each transactional id, each with its deadline. No inner map is empty.
    by_id: BTreeMap<String, BTreeMap<Token, (Millis, AddPartitions)>>,
    /// The transactional id of each request, in the order of the deadlines.
    by_deadline: BTreeMap<(Millis, Token), String>,
}

impl WaitingAdds {
    pub(crate) fn is_full(&self) -> bool {
        self.by_deadline.len() >= WAITING_ADDS_MAX
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.by_deadline.first_key_value().map(|((at, _), _)| *at)
    }

    pub(crate) fn insert(&mut self, transactional_id: &str, token: Token, deadline: Millis, request: AddPartitions) {
        self.by_id.entry(transactional_id.to_owned()).or_default().insert(token, (deadline, request));
        self.by_deadline.insert((deadline, token), transactional_id.to_owned());
    }

    /// Removes the requests of one transactional id.
    pub(crate) fn take(&mut self, transactional_id: &str) -> Vec<(Token, AddPartitions)> {
        let mut requests = Vec::new();
        for (token, (deadline, request)) in self.by_id.remove(transactional_id).unwrap_or_default() {
            self.by_deadline.remove(&(deadline, token));
            requests.push((token, request));
        }
        requests
    }

    /// Removes the requests whose deadline is not after `now`.
    pub(crate) fn take_due(&mut self, now: Millis) -> Vec<Token> {
        let mut tokens = Vec::new();
        while let Some(due) = self.by_deadline.first_entry().filter(|first| first.key().0 <= now) {
            let ((_, token), transactional_id) = due.remove_entry();
            if let Some(requests) = self.by_id.get_mut(&transactional_id) {
                requests.remove(&token);
                if requests.is_empty() {
                    self.by_id.remove(&transactional_id);
                }
            }
            tokens.push(token);
        }
        tokens
    }
}
