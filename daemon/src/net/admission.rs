//! Tracks the connections that have not logged in yet, and bounds their number and memory.
//!
//! At a limit, the address with the most connections loses one: its oldest if that has had time to log in, and
//! otherwise its newest, so that logins finish during a reconnect storm. One address therefore cannot lock out others,
//! and each listener has its own limits, so clients cannot lock out nodes.

use kq_base::types::{ConnId, Millis};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// Maximum number of connections per listener that have not logged in.
const CONNECTIONS_MAX: usize = 1024;
/// How many of them may fill more than one read buffer, and so use the memory budget for large requests.
const LARGE_REQUESTS_MAX: usize = 16;
/// How long a login has priority over newer ones.
const LOGIN_GRACE_MS: Millis = 5_000;

/// How far a connection has come on its way to being served, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Admission {
    /// A connection rate quota is exceeded. The socket is not read.
    Delayed,
    /// The TLS handshake is in progress. No request is taken, because the principal is not known yet.
    Handshake,
    /// SASL is in progress.
    Login,
    Admitted,
}

/// The connections of one listener that are not admitted yet.
#[derive(Debug, Default)]
pub(crate) struct PendingConnections {
    all: ByAddress,
    large: ByAddress,
}

/// A bounded set of connections that is shared fairly between addresses.
#[derive(Debug, Default)]
pub(crate) struct ByAddress {
    /// The end of each connection's grace period. A lower id is an older connection.
    connections: BTreeMap<IpAddr, BTreeMap<ConnId, Millis>>,
    count: usize,
}

impl PendingConnections {
    /// Adds a connection. Returns one that must be closed to stay within the limit.
    pub(crate) fn insert(&mut self, now: Millis, ip: IpAddr, id: ConnId) -> Option<ConnId> {
        self.all.add(ip, id, now + LOGIN_GRACE_MS);
        self.all.evict(now, CONNECTIONS_MAX)
    }

    /// Records that a connection is sending a large request. Returns one that must be closed to stay within the limit.
    pub(crate) fn mark_large(&mut self, ip: IpAddr, id: ConnId) -> Option<ConnId> {
        self.large.insert(ip, id, LARGE_REQUESTS_MAX)
    }

    /// Forgets a connection that was admitted or closed.
    pub(crate) fn remove(&mut self, ip: IpAddr, id: ConnId) {
        self.all.remove(ip, id);
        self.large.remove(ip, id);
    }
}

impl ByAddress {
    /// Adds a connection without a grace period. Returns one that must be closed to stay within `count_max`.
    pub(crate) fn insert(&mut self, ip: IpAddr, id: ConnId, count_max: usize) -> Option<ConnId> {
        self.add(ip, id, 0);
        self.evict(0, count_max)
    }

    fn add(&mut self, ip: IpAddr, id: ConnId, grace_until: Millis) {
        self.count += usize::from(self.connections.entry(ip).or_default().insert(id, grace_until).is_none());
    }

    fn evict(&mut self, now: Millis, count_max: usize) -> Option<ConnId> {
        if self.count <= count_max {
            return None;
        }
        let (ip, ids) = self.connections.iter().max_by_key(|&(_, ids)| (ids.len(), Reverse(ids.keys().next())))?;
        let (oldest, grace_until) = ids.first_key_value()?;
        let (ip, id) = if *grace_until <= now {
            (*ip, *oldest)
        } else {
            let (ip, ids) = self.connections.iter().max_by_key(|&(_, ids)| (ids.len(), ids.keys().next_back()))?;
            (*ip, *ids.keys().next_back()?)
        };
        self.remove(ip, id);
        Some(id)
    }

    pub(crate) fn remove(&mut self, ip: IpAddr, id: ConnId) {
        let Some(ids) = self.connections.get_mut(&ip) else { return };
        self.count -= usize::from(ids.remove(&id).is_some());
        if ids.is_empty() {
            self.connections.remove(&ip);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_busiest_address_loses_its_oldest_connection() {
        let client = IpAddr::from([192, 0, 2, 1]);
        let flood = IpAddr::from([192, 0, 2, 2]);
        let mut pending = PendingConnections::default();
        assert_eq!(pending.insert(0, client, ConnId(0)), None);
        assert!((1..CONNECTIONS_MAX as u64).all(|id| pending.insert(0, flood, ConnId(id)).is_none()));
        assert_eq!(pending.insert(LOGIN_GRACE_MS, flood, ConnId(5_000)), Some(ConnId(1)));
        assert_eq!(pending.insert(LOGIN_GRACE_MS, client, ConnId(5_001)), Some(ConnId(2)));
        pending.remove(flood, ConnId(2));
        pending.remove(client, ConnId(0));
        assert_eq!(pending.insert(LOGIN_GRACE_MS, flood, ConnId(5_002)), None);
        assert_eq!(pending.insert(LOGIN_GRACE_MS, flood, ConnId(5_003)), Some(ConnId(3)));
    }

    #[test]
    fn few_connections_may_send_large_requests() {
        let ip = |id: u64| IpAddr::from([192, 0, 2, id as u8]);
        let mut pending = PendingConnections::default();
        for id in (1..=LARGE_REQUESTS_MAX as u64).chain([1]) {
            assert_eq!(pending.mark_large(ip(id), ConnId(id)), None);
        }
        assert_eq!(pending.mark_large(ip(99), ConnId(99)), Some(ConnId(1)));
    }

    #[test]
    fn a_reconnect_storm_does_not_close_the_logins_in_progress() {
        for addresses in [1, 5_000] {
            let mut pending = PendingConnections::default();
            for id in 0..5_000u64 {
                let ip = IpAddr::from(((id % addresses) as u32).to_be_bytes());
                let expected = (id >= CONNECTIONS_MAX as u64).then_some(ConnId(id));
                assert_eq!(pending.insert(0, ip, ConnId(id)), expected);
            }
        }
    }

    #[test]
    fn a_leak_does_not_displace_another_address() {
        let broker = IpAddr::from([192, 0, 2, 1]);
        let leak = IpAddr::from([192, 0, 2, 2]);
        let mut excess = ByAddress::default();
        assert_eq!(excess.insert(broker, ConnId(0), 4), None);
        for id in 1..100 {
            assert_eq!(excess.insert(leak, ConnId(id), 4), (id > 3).then(|| ConnId(id - 3)));
        }
    }
}
