//! Tracks the connections that have not logged in yet, and bounds their number and memory.
//!
//! At a limit, the new connection is not refused: the oldest one from the address with the most is closed. Idle
//! connections therefore cannot lock out real clients, and each listener has its own limits, so clients cannot lock
//! out nodes.

use kq::types::ConnId;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// Maximum number of connections per listener that have not logged in.
const CONNECTIONS_MAX: usize = 1024;
/// How many of them may fill more than one read buffer, and so use the memory budget for large requests.
const LARGE_REQUESTS_MAX: usize = 16;

/// How far a connection has come on its way to being served, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Admission {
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
pub struct PendingConnections {
    all: ByAddress,
    large: ByAddress,
}

#[derive(Debug, Default)]
struct ByAddress {
    /// A lower id is an older connection.
    connections: BTreeMap<IpAddr, BTreeSet<ConnId>>,
    count: usize,
}

impl PendingConnections {
    /// Adds a connection. Returns one that must be closed to stay within the limit.
    pub fn insert(&mut self, ip: IpAddr, id: ConnId) -> Option<ConnId> {
        self.all.insert(ip, id, CONNECTIONS_MAX)
    }

    /// Records that a connection is sending a large request. Returns one that must be closed to stay within the limit.
    pub fn mark_large(&mut self, ip: IpAddr, id: ConnId) -> Option<ConnId> {
        self.large.insert(ip, id, LARGE_REQUESTS_MAX)
    }

    /// Forgets a connection that was admitted or closed.
    pub fn remove(&mut self, ip: IpAddr, id: ConnId) {
        self.all.remove(ip, id);
        self.large.remove(ip, id);
    }
}

impl ByAddress {
    fn insert(&mut self, ip: IpAddr, id: ConnId, count_max: usize) -> Option<ConnId> {
        self.count += usize::from(self.connections.entry(ip).or_default().insert(id));
        if self.count <= count_max {
            return None;
        }
        let (ip, ids) = self.connections.iter().max_by_key(|&(_, ids)| (ids.len(), Reverse(ids.first())))?;
        let (ip, oldest) = (*ip, *ids.first()?);
        self.remove(ip, oldest);
        Some(oldest)
    }

    fn remove(&mut self, ip: IpAddr, id: ConnId) {
        let Some(ids) = self.connections.get_mut(&ip) else { return };
        self.count -= usize::from(ids.remove(&id));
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
        let (client, flood) = (IpAddr::from([192, 0, 2, 1]), IpAddr::from([192, 0, 2, 2]));
        let mut pending = PendingConnections::default();
        assert_eq!(pending.insert(client, ConnId(0)), None);
        assert!((1..CONNECTIONS_MAX as u64).all(|id| pending.insert(flood, ConnId(id)).is_none()));
        assert_eq!(pending.insert(flood, ConnId(5_000)), Some(ConnId(1)));
        assert_eq!(pending.insert(client, ConnId(5_001)), Some(ConnId(2)));
        pending.remove(flood, ConnId(2));
        pending.remove(client, ConnId(0));
        assert_eq!(pending.insert(flood, ConnId(5_002)), None);
        assert_eq!(pending.insert(flood, ConnId(5_003)), Some(ConnId(3)));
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
}
