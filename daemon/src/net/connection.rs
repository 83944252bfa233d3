//! The table of accepted connections, with their flow-control state and the connection limits.

use crate::net::admission::Admission;
use crate::net::outbound::Outbound;
use crate::net::transport::Transport;
use kq::config::BrokerSettings;
use kq::log_message::LogMessage;
use kq::types::{ConnId, Millis};
use kq::wire::Reader;
use kq::wire::header::RequestHeader;
use rustix::event::epoll::EventFlags;
use rustix::fd::OwnedFd;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// Low bits of a [`ConnId`] that hold its table index. The rest is a serial number that is never reused.
const INDEX_BITS: u32 = 24;
/// Bytes of an incomplete frame that count as activity.
const PROGRESS_BYTES: usize = 64 * 1024;

/// The sending half of a connection, and its state.
#[derive(Debug)]
pub struct ClientConnection {
    pub id: ConnId,
    /// The client's IP address.
    pub ip: IpAddr,
    pub admission: Admission,
    /// Pending responses.
    pub out: Outbound,
    /// The events registered with epoll.
    pub interest: EventFlags,
    /// Time of the last activity, for the idle timeout.
    pub last_active: Millis,
    /// The connection is throttled and not read until this time (KIP-219).
    pub muted_until: Millis,
    /// The buffer holds frames that cannot be processed yet.
    pub backlog: bool,
    /// The next request is large and is waiting for memory.
    pub memory_throttled: bool,
    /// The next response bytes are being loaded into the page cache.
    pub cold: bool,
    /// Close the connection once the ready responses are sent.
    pub closing: bool,
    /// A network thread is reading the connection, and has its `Inbound`.
    pub is_read_offloaded: bool,
    /// A network thread could not write everything. The next write waits until epoll reports the socket as writable.
    pub awaits_writable: bool,
    dirty: bool,
    progress_bytes: usize,
    /// The client id of the first request, as a field of a log message. Empty if there is none.
    client_id_field: String,
}

impl ClientConnection {
    /// Takes the client id from the start of the first request, for [`ClientConnection::close_message`].
    pub fn identify(&mut self, frame: &[u8]) {
        // Both the API key and the version are small. Other bytes may be a secret that was sent in another protocol.
        if let [0, _, 0, _, ..] = frame
            && let Ok(RequestHeader { client_id: Some(id), .. }) = RequestHeader::decode(&mut Reader::new(frame), false)
        {
            self.client_id_field = LogMessage::new("").field("client_id", id).finish();
        }
    }

    /// The log message for closing this connection. It names the client's address and id.
    pub fn close_message(&self, reason: &str) -> String {
        format!("closed a connection from {}: {reason}{}", self.ip, self.client_id_field)
    }

    /// Whether more requests from this connection may be processed now.
    pub fn accepts_requests(&self, now: Millis) -> bool {
        self.admission >= Admission::Login && !self.closing && !self.out.is_full() && self.muted_until <= now
    }

    /// Whether the socket may be read now, for requests or for the TLS handshake.
    pub fn may_read(&self, now: Millis) -> bool {
        let is_wanted = self.accepts_requests(now) || self.admission == Admission::Handshake;
        is_wanted && !self.backlog && !self.is_read_offloaded && !self.out.transport.is_lent()
    }

    /// Whether the socket may be written now.
    pub fn may_write(&self) -> bool {
        !self.cold && !self.out.is_lent() && !self.out.transport.is_lent()
    }

    /// The events that epoll should watch now.
    pub fn desired_interest(&self, now: Millis) -> EventFlags {
        let mut wanted = EventFlags::empty();
        wanted.set(EventFlags::IN, self.may_read(now) && !self.memory_throttled);
        wanted.set(EventFlags::OUT, self.out.has_unsent() && self.may_write());
        // epoll always reports a hangup. Edge triggering keeps it from doing so on every pass until the read returns.
        wanted.set(EventFlags::ET, self.is_read_offloaded);
        wanted
    }

    /// Records activity: a frame was received or bytes were sent.
    pub fn mark_active(&mut self, now: Millis) {
        self.last_active = now;
        self.progress_bytes = 0;
    }

    /// Records received bytes. Only every [`PROGRESS_BYTES`] count as activity, so a trickle still times out.
    pub fn received(&mut self, bytes: usize, now: Millis) {
        self.progress_bytes += bytes;
        if self.progress_bytes >= PROGRESS_BYTES {
            self.mark_active(now);
        }
    }
}

/// All accepted connections.
#[derive(Debug, Default)]
pub struct ClientConnections {
    table: Vec<Option<ClientConnection>>,
    free: Vec<usize>,
    serial: u64,
    live: usize,
    per_ip: BTreeMap<IpAddr, i32>,
    dirty: Vec<ConnId>,
}

/// A connection's index in the table.
pub fn index_of(id: ConnId) -> usize {
    (id.0 & ((1 << INDEX_BITS) - 1)) as usize
}

impl ClientConnections {
    /// Number of open connections.
    pub fn len(&self) -> usize {
        self.live
    }

    pub fn is_empty(&self) -> bool {
        self.live == 0
    }

    /// Shuts down the write side of every connection. Data that was already sent is still delivered.
    pub fn shutdown_writes(&mut self) {
        for link in self.table.iter_mut().flatten() {
            if let Transport::Tls(session) = &mut link.out.transport {
                session.close();
            }
            // This fails only if the client is already gone.
            let _ = rustix::net::shutdown(&link.out.socket, rustix::net::Shutdown::Write);
        }
    }

    /// Whether `max.connections` allows another connection.
    pub fn is_below_limit(&self, settings: &BrokerSettings) -> bool {
        i32::try_from(self.live).unwrap_or(i32::MAX) < settings.max_connections && self.live < 1 << INDEX_BITS
    }

    /// Whether the per-IP limit allows another connection from `ip`.
    pub fn admits(&self, ip: IpAddr, settings: &BrokerSettings) -> bool {
        let text = ip.to_string();
        let limit = settings.max_connections_per_ip_overrides.get(&text).copied();
        self.per_ip.get(&ip).copied().unwrap_or(0) < limit.unwrap_or(settings.max_connections_per_ip)
    }

    /// Adds a connection and returns its id.
    pub fn insert(&mut self, socket: OwnedFd, ip: IpAddr, now: Millis) -> ConnId {
        let index = self.free.pop().unwrap_or(self.table.len());
        let id = ConnId(self.serial << INDEX_BITS | index as u64);
        self.serial += 1;
        self.live += 1;
        *self.per_ip.entry(ip).or_default() += 1;
        let link = ClientConnection {
            id,
            ip,
            admission: Admission::Admitted,
            out: Outbound::new(socket),
            interest: EventFlags::IN,
            last_active: now,
            muted_until: 0,
            backlog: false,
            memory_throttled: false,
            cold: false,
            closing: false,
            is_read_offloaded: false,
            awaits_writable: false,
            dirty: false,
            progress_bytes: 0,
            client_id_field: String::new(),
        };
        if index == self.table.len() {
            self.table.push(Some(link));
        } else {
            self.table[index] = Some(link);
        }
        id
    }

    /// Returns the connection if it is still open.
    pub fn get(&mut self, id: ConnId) -> Option<&mut ClientConnection> {
        self.table.get_mut(index_of(id))?.as_mut().filter(|link| link.id == id)
    }

    /// Returns the connection at a table index.
    pub fn at(&self, index: usize) -> Option<&ClientConnection> {
        self.table.get(index)?.as_ref()
    }

    /// Whether a connection is open.
    pub fn is_open(&self, id: ConnId) -> bool {
        self.table.get(index_of(id)).and_then(Option::as_ref).is_some_and(|link| link.id == id)
    }

    /// Closes a connection. Returns false if it was already closed.
    pub fn remove(&mut self, id: ConnId) -> bool {
        let Some(link) = self.get(id) else { return false };
        let ip = link.ip;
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

    /// Schedules the connection to be flushed in this pass, because a response is ready or its state changed.
    pub fn mark_dirty(&mut self, id: ConnId) {
        if let Some(link) = self.table.get_mut(index_of(id)).and_then(Option::as_mut)
            && link.id == id
            && !link.dirty
        {
            link.dirty = true;
            self.dirty.push(id);
        }
    }

    /// Takes the next connection that needs flushing.
    pub fn next_dirty(&mut self) -> Option<ConnId> {
        let id = self.dirty.pop()?;
        if let Some(link) = self.get(id) {
            link.dirty = false;
        }
        Some(id)
    }

    /// Closes a connection once its ready responses are sent.
    pub fn close(&mut self, id: ConnId) {
        if let Some(link) = self.get(id) {
            link.closing = true;
            self.mark_dirty(id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;
    use std::os::unix::net::UnixStream;

    #[test]
    fn ids_are_never_used_twice() {
        let mut links = ClientConnections::default();
        let ip = IpAddr::from(Ipv4Addr::LOCALHOST);
        let socket = || UnixStream::pair().unwrap().0.into();
        let first = links.insert(socket(), ip, 0);
        links.mark_dirty(first);
        assert!(links.remove(first) && !links.remove(first));
        let second = links.insert(socket(), ip, 0);
        assert_eq!(index_of(first), index_of(second));
        assert!(links.get(first).is_none());
        links.mark_dirty(second);
        assert_eq!([links.next_dirty(), links.next_dirty()], [Some(second), Some(first)]);
        assert_eq!((links.len(), links.per_ip[&ip]), (1, 1));
    }
}
