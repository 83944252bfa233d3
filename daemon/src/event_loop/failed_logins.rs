//! [`FailedLogins`]: lets the connections of addresses whose last login failed go last.
//!
//! Clients with an old password or certificate retry without end, and each attempt takes a TLS handshake and a part of the
//! connection rate. Their connections wait in a queue, which moves while no other connection waits, and once a second in any case.

use kq_base::types::{ConnId, Millis};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;

/// The time between two connections of the queue, and the same while others wait.
pub(crate) const TURN_MS: Millis = 10;
const BUSY_TURN_MS: Millis = 1_000;
const REMEMBERED_MS: Millis = 300_000;
const ADDRESSES_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub(crate) struct FailedLogins {
    failed_at: BTreeMap<IpAddr, Millis>,
    pruned_at: Millis,
    queue: VecDeque<(IpAddr, ConnId)>,
    last_turn_at: Millis,
    /// The connections that wait for the connection rate.
    pub delayed: BTreeSet<ConnId>,
    /// A timer is set for the next turn.
    pub is_scheduled: bool,
}

impl FailedLogins {
    pub(crate) fn record_failure(&mut self, now: Millis, ip: IpAddr) {
        if self.failed_at.len() >= ADDRESSES_MAX && now - self.pruned_at >= BUSY_TURN_MS {
            self.pruned_at = now;
            self.failed_at.retain(|_, at| now - *at < REMEMBERED_MS);
        }
        if self.failed_at.len() < ADDRESSES_MAX || self.failed_at.contains_key(&ip) {
            self.failed_at.insert(ip, now);
        }
    }

    /// Returns the address's connections that need not wait any more.
    pub(crate) fn record_success(&mut self, ip: IpAddr) -> Vec<ConnId> {
        if self.failed_at.remove(&ip).is_none() {
            return Vec::new();
        }
        let released = self.queue.iter().filter(|(other, _)| *other == ip).map(|(_, id)| *id).collect();
        self.queue.retain(|(other, _)| *other != ip);
        released
    }

    pub(crate) fn has_failed(&self, now: Millis, ip: IpAddr) -> bool {
        self.failed_at.get(&ip).is_some_and(|at| now - at < REMEMBERED_MS)
    }

    pub(crate) fn push(&mut self, ip: IpAddr, id: ConnId) {
        self.queue.push_back((ip, id));
    }

    /// Takes the connection whose turn it is. Closed ones take no turn.
    pub(crate) fn take_next(&mut self, now: Millis, mut is_open: impl FnMut(ConnId) -> bool) -> Option<ConnId> {
        while self.queue.pop_front_if(|(_, id)| !is_open(*id)).is_some() {}
        if !self.delayed.is_empty() && now - self.last_turn_at < BUSY_TURN_MS {
            return None;
        }
        let (_, id) = self.queue.pop_front()?;
        self.last_turn_at = now;
        Some(id)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_goes_last_until_a_login_succeeds_and_still_gets_its_turn() {
        let ip = IpAddr::from([192, 0, 2, 1]);
        let mut logins = FailedLogins::default();
        logins.record_failure(0, ip);
        assert_eq!([1, REMEMBERED_MS].map(|now| logins.has_failed(now, ip)), [true, false]);

        (0..5).for_each(|id| logins.push(ip, ConnId(id)));
        assert_eq!(logins.take_next(10, |id| id != ConnId(0)), Some(ConnId(1)));
        logins.delayed.insert(ConnId(9));
        assert_eq!([20, 1_010].map(|now| logins.take_next(now, |_| true)), [None, Some(ConnId(2))]);

        assert_eq!(logins.record_success(ip), [ConnId(3), ConnId(4)]);
        assert!(!logins.has_failed(1_010, ip) && logins.is_empty());
    }
}
