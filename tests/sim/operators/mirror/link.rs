//! The connections from the target's nodes to the source. Their traffic crosses the source's network like a client's,
//! and waits while the target's node is paused or partitioned from its own clients.

use crate::world::host::DATA_PORT;
use crate::world::net::{Direction, Initiator, Packet};
use crate::world::{CLIENT_LOCATIONS, Cluster};
use kq::mirror::check_response;
use kq_step::{Input, ResponseCheck, SourceEvent, SourceId, SourceRequest};
use std::collections::{BTreeMap, VecDeque};

struct Connection {
    /// The connection's number in the source's network.
    conn: u64,
    /// The incarnation of the node that opened it.
    incarnation: u64,
    /// The request in flight.
    request: Option<Vec<u8>>,
}

#[derive(Default)]
pub struct Link {
    /// By the target's host index and the node's id for the connection.
    connections: BTreeMap<(usize, SourceId), Connection>,
    /// No response reaches the target any more.
    pub is_cut: bool,
}

impl Cluster {
    /// Connects to a broker from one of the client locations.
    pub fn connect_from_outside(&mut self, host: usize) -> u64 {
        let location = self.hosts.len() + self.rng.below(CLIENT_LOCATIONS);
        self.connect(Initiator::Outside(location), host, DATA_PORT, self.now)
    }

    pub fn close_from_outside(&mut self, conn: u64) {
        self.outbox.remove(&conn);
        self.hang_up(conn);
    }
}

impl Link {
    /// Delivers the responses that have arrived, and carries out the nodes' new requests.
    pub fn exchange(&mut self, source: &mut Cluster, target: &mut Cluster) {
        self.connections.retain(|(host, _), connection| {
            let is_alive = target.hosts[*host].incarnation == connection.incarnation;
            if !is_alive {
                source.close_from_outside(connection.conn);
            }
            is_alive
        });
        for host in 0..target.hosts.len() {
            let requests =
                target.hosts[host].process.as_mut().map(|process| std::mem::take(&mut process.source_requests));
            for request in requests.unwrap_or_default() {
                self.perform(source, (host, target.hosts[host].incarnation), request);
            }
        }
        if !self.is_cut && !source.outbox.is_empty() {
            self.deliver(source, target);
        }
    }

    fn perform(&mut self, source: &mut Cluster, (h, incarnation): (usize, u64), request: SourceRequest) {
        match request {
            SourceRequest::Connect { id, host, port, .. } => {
                let node: Option<usize> = host.strip_prefix("node").and_then(|id| id.parse().ok());
                let node = node.filter(|_| port == DATA_PORT).expect("the address of a source's broker");
                let connection = Connection { conn: source.connect_from_outside(node - 1), incarnation, request: None };
                assert!(self.connections.insert((h, id), connection).is_none(), "{id:?} is used twice");
            }
            SourceRequest::Send { id, frame } => {
                let connection = self.connections.get_mut(&(h, id)).expect("an open connection");
                source.post(connection.conn, Direction::ToServer, Packet::Frame(frame[4..].to_vec()));
                assert!(connection.request.replace(frame).is_none(), "two requests in flight on {id:?}");
            }
            SourceRequest::Close { id } => {
                if let Some(connection) = self.connections.remove(&(h, id)) {
                    source.close_from_outside(connection.conn);
                }
            }
        }
    }

    /// Delivers one event to each node at most, so that its requests are taken before the next.
    fn deliver(&mut self, source: &mut Cluster, target: &mut Cluster) {
        let outside = target.hosts.len();
        for host in 0..outside {
            let is_blocked = target.faults.is_blocked((host, outside)) || target.faults.is_blocked((outside, host));
            if is_blocked || target.hosts[host].paused_until > target.now {
                continue;
            }
            let mut own = self.connections.iter_mut().filter(|((other, _), _)| *other == host);
            let Some((&(_, id), connection)) = own.find(|(_, known)| source.outbox.contains_key(&known.conn)) else {
                continue;
            };
            let mut arrived: VecDeque<_> = source.outbox.remove(&connection.conn).unwrap_or_default();
            let response = arrived.pop_front().flatten();
            if !arrived.is_empty() {
                source.outbox.insert(connection.conn, arrived);
            }
            let event = match &response {
                Some(bytes) => {
                    let request = connection.request.take().expect("a request in flight");
                    let is_checked = target.rng.one_in(2);
                    let check = if is_checked { check_response(&request, bytes) } else { ResponseCheck::default() };
                    SourceEvent::Response { bytes, check }
                }
                None => {
                    self.connections.remove(&(host, id));
                    SourceEvent::Lost { reason: "connection reset".to_owned() }
                }
            };
            target.oracle.trace(|| {
                let length = response.as_ref().map(Vec::len);
                format!("{} n{} response of {length:?} bytes on {id:?}", target.now, host + 1)
            });
            target.step(host, Input::Source { id, event });
            target.flush(host);
        }
    }
}
