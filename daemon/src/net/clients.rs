//! The event loop's table of accepted connections, with the connection limits. Their sockets belong to
//! [processors](super::processor).

use crate::net::admission::{Admission, ByAddress};
use kq_base::event::Peer;
use kq_base::monitoring::log_message::LogMessage;
use kq_base::types::ConnId;
use kq_base::wire::Reader;
use kq_base::wire::header::RequestHeader;
use kq_config::BrokerSettings;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

/// Low bits of a [`ConnId`] that hold its table index. The rest is a serial number that is never reused.
const INDEX_BITS: u32 = 24;

#[derive(Debug)]
pub(crate) struct ClientConnection {
    id: ConnId,
    /// The client's IP address.
    pub ip: IpAddr,
    pub peer: Arc<Peer>,
    pub admission: Admission,
    /// The core has closed the connection. Requests that are already on their way are dropped.
    pub is_closing: bool,
    /// The processor has been asked to validate compressed batches.
    pub decompresses: bool,
    /// An authorized follower has fetched on this connection.
    pub is_follower: bool,
    /// The client id of the first request, as a field of a log message. Empty if there is none.
    client_id_field: String,
}

impl ClientConnection {
    /// Takes the client id from the start of the first request, for [`ClientConnection::close_message`].
    pub(crate) fn identify(&mut self, frame: &[u8]) {
        // Both the API key and the version are small. Other bytes may be a secret that was sent in another protocol.
        if let [0, _, 0, _, ..] = frame
            && let Ok(RequestHeader { client_id: Some(id), .. }) = RequestHeader::decode(&mut Reader::new(frame), false)
        {
            self.client_id_field = LogMessage::new("").field("client_id", id).finish();
        }
    }

    /// The log message for closing this connection. It names the client's address and id.
    pub(crate) fn close_message(&self, reason: &str) -> String {
        format!("closed a connection from {}: {reason}{}", self.ip, self.client_id_field)
    }
}

/// All accepted connections.
#[derive(Debug, Default)]
pub(crate) struct ClientConnections {
    table: Vec<Option<ClientConnection>>,
    free: Vec<usize>,
    serial: u64,
    live: usize,
    per_ip: BTreeMap<IpAddr, i32>,
    /// By listener for nodes, the connections that a client listener would have refused.
    excess: BTreeMap<usize, ByAddress>,
}

/// A connection's index in the table.
fn index_of(id: ConnId) -> usize {
    (id.0 & ((1 << INDEX_BITS) - 1)) as usize
}

impl ClientConnections {
    /// Number of open connections.
    pub(crate) fn len(&self) -> usize {
        self.live
    }

    /// Whether `max.connections` allows another connection.
    pub(crate) fn is_below_limit(&self, settings: &BrokerSettings) -> bool {
        i32::try_from(self.live).unwrap_or(i32::MAX) < settings.max_connections && self.live < 1 << INDEX_BITS
    }

    /// Whether the per-IP limit allows another connection from `ip`.
    pub(crate) fn admits(&self, ip: IpAddr, settings: &BrokerSettings) -> bool {
        let text = ip.to_string();
        let limit = settings.max_connections_per_ip_overrides.get(&text).copied();
        self.per_ip.get(&ip).copied().unwrap_or(0) < limit.unwrap_or(settings.max_connections_per_ip)
    }

    pub(crate) fn count_from(&self, ip: IpAddr) -> u64 {
        self.per_ip.get(&ip).map_or(0, |count| count.unsigned_abs().into())
    }

    /// Adds a connection and returns its id.
    pub(crate) fn insert(&mut self, ip: IpAddr, listener: usize) -> ConnId {
        let index = self.free.pop().unwrap_or(self.table.len());
        let id = ConnId(self.serial << INDEX_BITS | index as u64);
        self.serial += 1;
        self.live += 1;
        *self.per_ip.entry(ip).or_default() += 1;
        let link = ClientConnection {
            id,
            ip,
            peer: Arc::new(Peer { listener, host: ip.to_string() }),
            admission: Admission::Delayed,
            is_closing: false,
            decompresses: false,
            is_follower: false,
            client_id_field: String::new(),
        };
        if index == self.table.len() {
            self.table.push(Some(link));
        } else {
            self.table[index] = Some(link);
        }
        id
    }

    /// Counts a connection as beyond the limits. Returns one that must be closed if its listener has too many of those.
    pub(crate) fn mark_excess(&mut self, id: ConnId, count_max: usize) -> Option<ConnId> {
        let (ip, listener) = self.peek(id).map(|link| (link.ip, link.peer.listener))?;
        self.excess.entry(listener).or_default().insert(ip, id, count_max)
    }

    /// Returns the connection if it is still open.
    pub(crate) fn get(&mut self, id: ConnId) -> Option<&mut ClientConnection> {
        self.table.get_mut(index_of(id))?.as_mut().filter(|link| link.id == id)
    }

    /// Like [`ClientConnections::get`], for reading.
    pub(crate) fn peek(&self, id: ConnId) -> Option<&ClientConnection> {
        self.table.get(index_of(id))?.as_ref().filter(|link| link.id == id)
    }

    /// Forgets a connection. Returns false if it was already closed.
    pub(crate) fn remove(&mut self, id: ConnId) -> bool {
        let Some(link) = self.get(id) else { return false };
        let ip = link.ip;
        let listener = link.peer.listener;
        if let Some(excess) = self.excess.get_mut(&listener) {
            excess.remove(ip, id);
        }
        let index = index_of(id);
        self.table[index] = None;
        self.free.push(index);
        self.live -= 1;
        if let Some(count) = self.per_ip.get_mut(&ip) {
            *count -= 1;
            if *count == 0 {
                self.per_ip.remove(&ip);
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    #[test]
    fn ids_are_never_used_twice() {
        let mut links = ClientConnections::default();
        let ip = IpAddr::from(Ipv4Addr::LOCALHOST);
        let first = links.insert(ip, 0);
        assert!(links.remove(first) && !links.remove(first));
        let second = links.insert(ip, 0);
        assert_eq!(index_of(first), index_of(second));
        assert!(links.get(first).is_none());
        assert_eq!((links.len(), links.per_ip[&ip]), (1, 1));
    }
}
