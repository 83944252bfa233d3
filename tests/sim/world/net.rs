//! Simulated network. Each client or peer connection has two ordered pipes. As in TCP, a blocked link holds bytes back
//! until it is unblocked or the connection times out.

use super::host::{CONTROLLER_PORT, DATA_PORT, StopKind};
use super::{Cluster, Event};
use crate::checks::exemptions::Exemption;
use crate::faults::Condition;
use kq_base::event::{CloseKind, DisconnectReason, Peer};
use kq_base::record::{batches, check};
use kq_base::types::{ConnId, FileRange, Millis, NodeId};
use kq_base::wire::Chunk;
use kq_step::{Channel, Input};
use std::collections::{BTreeMap, VecDeque};

/// Minimum time after which a connection with unacknowledged bytes breaks, in milliseconds. The maximum is twice this.
const STUCK_MS: Millis = 60;
/// Maximum time for one end to detect that the other vanished without closing, in milliseconds.
const SILENCE_MS_MAX: Millis = 600;
/// The longest time that a packet waits for a narrow link, in milliseconds.
const BACKLOG_MS_MAX: Millis = 2_000;
/// The interval at which a follower learns that a response is still arriving, in milliseconds.
const PROGRESS_MS: Millis = 10;
/// Reconnect backoff of a node, in milliseconds.
const RECONNECT_MS: Millis = 10;

/// The initiator of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Initiator {
    /// A client.
    Client(usize),
    /// A node, on a peer channel.
    Node(usize, NodeId, Channel),
    /// A program outside the cluster, at this network location. Its responses go to `Cluster::outbox`.
    Outside(usize),
}

/// Direction within a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Direction {
    /// To the accepting node.
    ToServer,
    /// To the initiator.
    ToClient,
}

/// A unit of transmission.
pub enum Packet {
    /// Opens the connection.
    Syn,
    Frame(Vec<u8>),
    /// Closes the connection.
    Fin,
    /// Connection refused.
    Refusal,
}

pub struct Conn {
    pub initiator: Initiator,
    /// The accepting node.
    pub server: usize,
    port: u16,
    /// The initiator, as the accepting node sees it.
    pub peer: Peer,
    initiator_open: bool,
    server_open: bool,
    /// Sequence number of the next request.
    pub next_slot: u64,
    next_reply: u64,
    /// Responses that wait for earlier ones. `None` for requests without a response.
    ready: BTreeMap<u64, Option<Vec<u8>>>,
    /// Arrival time of the last packet in each direction.
    last_at: [Millis; 2],
    held: [VecDeque<Packet>; 2],
    /// Time since which bytes have been unacknowledged.
    stuck_since: Option<Millis>,
    /// Packets in this direction were lost, and its receiver has not detected the disconnect yet.
    has_gap: [bool; 2],
}

impl Packet {
    /// The size of the payload, in bytes.
    pub fn size(&self) -> usize {
        if let Packet::Frame(frame) = self { frame.len() } else { 0 }
    }
}

impl Conn {
    /// The index of the client that opened the connection, unless a node did.
    pub fn client(&self) -> Option<usize> {
        match self.initiator {
            Initiator::Client(index) => Some(index),
            Initiator::Node(..) | Initiator::Outside(_) => None,
        }
    }

    /// Whether the accepting node has the connection open.
    pub fn is_accepted(&self) -> bool {
        self.server_open
    }

    /// The receiving host in this direction, or `None` for a client.
    pub fn host_at(&self, way: Direction) -> Option<usize> {
        match (way, self.initiator) {
            (Direction::ToServer, _) => Some(self.server),
            (Direction::ToClient, Initiator::Node(host, _, _)) => Some(host),
            (Direction::ToClient, Initiator::Client(_) | Initiator::Outside(_)) => None,
        }
    }
}

impl Cluster {
    /// Opens a connection no earlier than `not_before`. Frames sent on it follow in order.
    pub fn connect(&mut self, initiator: Initiator, server: usize, port: u16, not_before: Millis) -> u64 {
        self.next_conn += 1;
        let id = self.next_conn;
        let host = match initiator {
            Initiator::Client(client_index) => format!("client{client_index}"),
            Initiator::Node(host, _, _) => format!("node{}", host + 1),
            Initiator::Outside(_) => "outside".to_owned(),
        };
        let conn = Conn {
            initiator,
            server,
            port,
            peer: Peer { listener: 0, host },
            initiator_open: true,
            server_open: false,
            next_slot: 0,
            next_reply: 0,
            ready: BTreeMap::new(),
            last_at: [not_before; 2],
            held: [VecDeque::new(), VecDeque::new()],
            stuck_since: None,
            has_gap: [false; 2],
        };
        self.conns.insert(id, conn);
        self.post(id, Direction::ToServer, Packet::Syn);
        id
    }

    /// Sends a request to a broker from its own host, and waits for the response.
    pub fn ask_host(&mut self, host: usize, request: Vec<u8>, timeout_ms: Millis) -> Option<Vec<u8>> {
        let conn = self.connect(Initiator::Outside(host), host, DATA_PORT, self.now);
        self.post(conn, Direction::ToServer, Packet::Frame(request));
        let deadline = self.now + timeout_ms * self.scenario.pace;
        while self.now < deadline && self.oracle.violation.is_none() && !self.outbox.contains_key(&conn) {
            self.advance(self.now + 2 * self.scenario.pace);
        }
        let response = self.outbox.get_mut(&conn).and_then(|arrived| arrived.pop_front()).flatten();
        self.close_from_outside(conn);
        response
    }

    /// Opens a peer connection to the address of a simulated host.
    pub fn connect_peer(
        &mut self,
        h: usize,
        node: NodeId,
        channel: Channel,
        address: Option<(String, u16)>,
    ) -> Option<u64> {
        let (host, port) = address?;
        let server: usize = host.strip_prefix("node")?.parse().ok()?;
        assert!(port == DATA_PORT || port == CONTROLLER_PORT, "no node listens on this port");
        let process = self.hosts[h].process.as_ref()?;
        let lost_at = process.lost_at.get(&(node, channel)).copied().unwrap_or(0);
        let id = self.connect(Initiator::Node(h, node, channel), server - 1, port, lost_at + RECONNECT_MS);
        if let Some(process) = &mut self.hosts[h].process {
            process.peer_conns.insert((node, channel), id);
        }
        Some(id)
    }

    fn link(&self, conn: &Conn, way: Direction) -> (usize, usize) {
        let initiator = match conn.initiator {
            Initiator::Client(client_index) => self.clients[client_index].location,
            Initiator::Node(location, _, _) | Initiator::Outside(location) => location,
        };
        match way {
            Direction::ToServer => (initiator, conn.server),
            Direction::ToClient => (conn.server, initiator),
        }
    }

    fn is_blocked(&self, id: u64, conn: &Conn, way: Direction) -> bool {
        self.faults.is_blocked(self.link(conn, way))
            || self.faults.has(&Condition::ClosedPort(conn.server, conn.port))
            || self.is_firewalled(id, conn)
    }

    fn is_firewalled(&self, id: u64, conn: &Conn) -> bool {
        conn.port == DATA_PORT && self.faults.is_firewalled(self.link(conn, Direction::ToServer), id)
    }

    /// Sends a packet.
    pub fn post(&mut self, id: u64, way: Direction, packet: Packet) {
        let Some(conn) = self.conns.get(&id) else { return };
        self.enqueue(id, way, self.link(conn, way), packet);
    }

    /// Schedules the arrival of a packet that has left its sender.
    pub(super) fn propagate(&mut self, id: u64, way: Direction, packet: Packet) {
        let Some(conn) = self.conns.get(&id) else { return };
        let (latency_ms, transfer_ms) = self.faults.delay_ms(self.link(conn, way), packet.size());
        let queued_ms = if transfer_ms > 0 { (conn.last_at[way as usize] - self.now).max(0) } else { 0 };
        let ms = (queued_ms + transfer_ms).min(BACKLOG_MS_MAX).max(self.rng.below(4) + latency_ms);
        if transfer_ms > 0
            && way == Direction::ToClient
            && matches!(conn.initiator, Initiator::Node(.., Channel::Fetch))
        {
            for after_ms in (queued_ms + PROGRESS_MS..ms).step_by(PROGRESS_MS as usize) {
                self.at(self.now + after_ms, Event::FetchProgress { conn: id });
            }
        }
        self.post_after(id, way, packet, ms);
    }

    /// Tells a follower that a response is still arriving over a narrow link.
    pub fn report_progress(&mut self, id: u64) {
        let way = Direction::ToClient;
        if let Some(conn) = self.conns.get(&id).filter(|conn| conn.initiator_open && !conn.has_gap[way as usize])
            && let Initiator::Node(host, node, _) = conn.initiator
            && !(self.is_blocked(id, conn, way) || self.is_late(conn, way) || self.faults.is_silent(id))
        {
            self.step(host, Input::FetchProgress { node });
        }
    }

    fn post_after(&mut self, id: u64, way: Direction, packet: Packet, ms: Millis) {
        let Some(conn) = self.conns.get_mut(&id) else { return };
        let last_at = &mut conn.last_at[way as usize];
        *last_at = (*last_at).max(self.now + ms);
        let at = *last_at;
        self.at(at, Event::Arrive { conn: id, way, packet });
    }

    /// Delivers a packet, or holds it back if the link is blocked.
    pub fn arrive(&mut self, id: u64, way: Direction, packet: Packet) {
        let Some(conn) = self.conns.get(&id) else { return };
        if self.faults.is_silent(id) {
            // The connection is reset when the silence ends, and must deliver nothing before that.
            return self.conns.get_mut(&id).into_iter().for_each(|conn| conn.has_gap[way as usize] = true);
        }
        // Earlier bytes were lost, so later ones must not be delivered.
        if conn.has_gap[way as usize] && !matches!(packet, Packet::Fin) {
            return;
        }
        let forward = self.is_blocked(id, conn, way);
        let back = self.is_blocked(id, conn, opposite(way));
        let late = matches!(packet, Packet::Frame(_)) && self.is_late(conn, way);
        // The handshake needs both directions.
        let waits = forward || (back && matches!(packet, Packet::Syn));
        if forward || back {
            self.note_stuck(id);
        }
        let Some(conn) = self.conns.get_mut(&id) else { return };
        if waits || late || !conn.held[way as usize].is_empty() {
            conn.held[way as usize].push_back(packet);
        } else {
            self.deliver(id, way, packet);
        }
    }

    fn is_late(&self, conn: &Conn, way: Direction) -> bool {
        let Initiator::Node(follower, _, Channel::Fetch) = conn.initiator else { return false };
        self.faults.has(&match way {
            Direction::ToServer => Condition::HeldFetchRequests((follower, conn.server)),
            Direction::ToClient => Condition::HeldFetchResponses((conn.server, follower)),
        })
    }

    fn note_stuck(&mut self, id: u64) {
        let now = self.now;
        let Some(conn) = self.conns.get_mut(&id).filter(|conn| conn.stuck_since.is_none()) else { return };
        conn.stuck_since = Some(now);
        let at = now + STUCK_MS + self.rng.below(STUCK_MS);
        self.at(at, Event::Stuck { conn: id, since: now });
    }

    /// Times out a connection with unacknowledged bytes. One end detects this later than the other.
    pub fn stuck(&mut self, id: u64, since: Millis) {
        let is_firewalled = self.conns.get(&id).is_some_and(|conn| self.is_firewalled(id, conn));
        let Some(conn) = self.conns.get_mut(&id).filter(|conn| conn.stuck_since == Some(since)) else { return };
        conn.held = [VecDeque::new(), VecDeque::new()];
        let late = self.rng.below(SILENCE_MS_MAX);
        // Behind a firewall, it is the initiator that times out.
        let (first, second) = if self.rng.one_in(2) && !is_firewalled {
            (Direction::ToServer, Direction::ToClient)
        } else {
            (Direction::ToClient, Direction::ToServer)
        };
        self.oracle.trace(|| format!("{} connection {id} breaks", self.now));
        self.deliver(id, first, Packet::Fin);
        if let Some(conn) = self.conns.get_mut(&id) {
            conn.stuck_since = None;
            conn.has_gap[second as usize] = true;
            conn.last_at[second as usize] = conn.last_at[second as usize].max(self.now + late);
            let at = conn.last_at[second as usize];
            self.at(at, Event::Arrive { conn: id, way: second, packet: Packet::Fin });
        }
    }

    /// Resumes held packets after links were unblocked.
    pub fn resume_pipes(&mut self) {
        let mut free = Vec::new();
        for (id, conn) in &self.conns {
            let blocked = |way| self.is_blocked(*id, conn, way);
            let there = blocked(Direction::ToServer);
            let back = blocked(Direction::ToClient);
            if conn.stuck_since.is_some() && !there && !back {
                free.push((*id, Some(Direction::ToServer), Some(Direction::ToClient)));
            } else if !there || !back {
                free.push((*id, (!there).then_some(Direction::ToServer), (!back).then_some(Direction::ToClient)));
            }
        }
        for (id, there, back) in free {
            let delay = self.rng.below(30);
            let Some(conn) = self.conns.get_mut(&id) else { continue };
            if there.is_some() && back.is_some() {
                conn.stuck_since = None;
            }
            let ways = [there, back].into_iter().flatten().filter(|way| !conn.held[*way as usize].is_empty());
            for way in ways.collect::<Vec<_>>() {
                self.at(self.now + delay, Event::Release { conn: id, way });
            }
        }
    }

    /// Delivers held packets, if the link is still unblocked.
    pub fn release(&mut self, id: u64, way: Direction) {
        let Some(conn) = self.conns.get_mut(&id) else { return };
        for packet in std::mem::take(&mut conn.held[way as usize]) {
            self.arrive(id, way, packet);
        }
    }

    fn deliver(&mut self, id: u64, way: Direction, packet: Packet) {
        let Some(conn) = self.conns.get_mut(&id) else { return };
        match (way, packet) {
            (Direction::ToServer, Packet::Syn) => match self.hosts[conn.server].listener(conn.port) {
                Some(listener) if conn.initiator_open => {
                    conn.peer.listener = listener;
                    conn.server_open = true;
                }
                _ => self.post(id, Direction::ToClient, Packet::Refusal),
            },
            (Direction::ToServer, Packet::Frame(bytes)) if conn.server_open => self.frame_for(id, &bytes),
            // The receiver does not know this connection and resets it.
            (Direction::ToServer, Packet::Frame(_)) if conn.initiator_open => {
                self.post(id, Direction::ToClient, Packet::Fin)
            }
            (Direction::ToServer, Packet::Fin) if conn.server_open => {
                let server = conn.server;
                conn.server_open = false;
                self.step(server, Input::Disconnected { conn: ConnId(id) });
            }
            (Direction::ToClient, Packet::Frame(bytes)) if conn.initiator_open => match conn.initiator {
                Initiator::Client(client_index) => self.answered(client_index, id, &bytes),
                Initiator::Outside(_) => self.outbox.entry(id).or_default().push_back(Some(bytes)),
                Initiator::Node(host, node, channel) => {
                    self.trace(|| {
                        format!("n{} reply on {channel:?} of {node}: {:?}", host + 1, &bytes[..bytes.len().min(48)])
                    });
                    let verified = self.verify_peer_response(channel, &bytes);
                    self.step(host, Input::PeerReply { node, channel, bytes: &bytes, verified });
                }
            },
            (Direction::ToClient, packet @ (Packet::Fin | Packet::Refusal)) if conn.initiator_open => {
                let loss = if matches!(packet, Packet::Refusal) {
                    DisconnectReason::Refused
                } else {
                    DisconnectReason::Broken
                };
                let initiator = conn.initiator;
                conn.initiator_open = false;
                match initiator {
                    Initiator::Client(client_index) => self.cut_off(client_index, id),
                    Initiator::Outside(_) => self.outbox.entry(id).or_default().push_back(None),
                    Initiator::Node(host, node, channel) => self.peer_lost(host, node, (channel, loss)),
                }
            }
            _ => {}
        }
        if self.conns.get(&id).is_some_and(|conn| !conn.initiator_open && !conn.server_open) {
            self.conns.remove(&id);
        }
    }

    fn peer_lost(&mut self, h: usize, node: NodeId, (channel, loss): (Channel, DisconnectReason)) {
        let now = self.now;
        self.oracle.trace(|| format!("{now} n{} lost {channel:?} to {node}: {loss:?}", h + 1));
        if let Some(process) = &mut self.hosts[h].process {
            process.peer_conns.remove(&(node, channel));
            process.lost_at.insert((node, channel), now);
        }
        self.step(h, Input::PeerLost { node, channel, loss });
    }

    /// Closes a connection from the initiator's side. Frames in flight may still arrive.
    pub fn hang_up(&mut self, id: u64) {
        if let Some(conn) = self.conns.get_mut(&id) {
            conn.initiator_open = false;
            self.post(id, Direction::ToServer, Packet::Fin);
        }
    }

    /// Closes a connection from the initiator's side and drops frames in flight.
    pub fn hang_up_at_once(&mut self, id: u64) {
        let Some(conn) = self.conns.remove(&id) else { return };
        if conn.server_open {
            let host = conn.server;
            let incarnation = self.hosts[conn.server].incarnation;
            self.at(self.now, Event::Gone { host, incarnation, conn: id });
        }
    }

    /// A node closes a connection.
    pub fn close(&mut self, h: usize, id: u64, kind: CloseKind, reason: &str) {
        if let Some(client) = self.conns.get(&id).and_then(Conn::client).map(|index| &mut self.clients[index].client)
            && kind != CloseKind::StaleMetadata
            && !client.may_be_disconnected()
        {
            let name = client.client().name();
            self.oracle.violated(format!("n{} closed the connection of {name}: {reason}", h + 1));
        }
        self.drop_connection(h, id);
    }

    fn drop_connection(&mut self, h: usize, id: u64) {
        let Some(conn) = self.conns.get_mut(&id).filter(|conn| conn.server_open) else { return };
        conn.server_open = false;
        self.post(id, Direction::ToClient, Packet::Fin);
        let incarnation = self.hosts[h].incarnation;
        self.at(self.now, Event::Gone { host: h, incarnation, conn: id });
    }

    /// Notifies a node that a connection it closed is gone.
    pub fn gone(&mut self, h: usize, incarnation: u64, id: u64) {
        if self.hosts[h].incarnation == incarnation {
            self.step(h, Input::Disconnected { conn: ConnId(id) });
        }
    }

    /// Drops all connections of a stopped host. After a power loss, the other ends detect this late.
    pub fn hang_up_all(&mut self, h: usize, ending: StopKind) {
        let ids: Vec<u64> = self.conns.keys().copied().collect();
        for id in ids {
            let Some(conn) = self.conns.get_mut(&id) else { continue };
            let initiator = matches!(conn.initiator, Initiator::Node(host, _, _) if host == h) && conn.initiator_open;
            let server = conn.server == h && conn.server_open;
            conn.initiator_open &= !initiator;
            conn.server_open &= !server;
            let initiator_open = conn.initiator_open;
            let server_open = conn.server_open;
            for (lost, way) in
                [(initiator && server_open, Direction::ToServer), (server && initiator_open, Direction::ToClient)]
            {
                if lost && ending == StopKind::PowerCut {
                    let ms = self.rng.below(SILENCE_MS_MAX);
                    self.post_after(id, way, Packet::Fin, ms);
                } else if lost {
                    self.post(id, way, Packet::Fin);
                }
            }
            // A connection that was still being opened is refused on arrival.
            if initiator && !server_open {
                self.conns.remove(&id);
            }
        }
    }

    /// Reads records for a response. A broker sends damage that it has not found yet, and a real client then disconnects.
    fn read_range(&mut self, h: usize, id: u64, range: &FileRange) -> Option<Vec<u8>> {
        let host = &mut self.hosts[h];
        let is_for_client = self.conns.get(&id).and_then(Conn::client).is_some();
        let read = host.process.as_mut()?.store.read(range, host.has_lost_data);
        let is_damaged = |bytes: &[u8]| {
            batches(bytes).any(|batch| batch.and_then(|(_, batch)| check(batch)).is_err())
                || host.damaged_batches.iter().any(|batch| bytes.windows(batch.len()).any(|window| window == batch))
        };
        match read {
            Ok(bytes) if !(host.has_lost_data && is_for_client && is_damaged(&bytes)) => return Some(bytes),
            Ok(_) if host.must_notice_damage => self.oracle.violated(format!("n{} serves a damaged batch", h + 1)),
            _ if Exemption::UnnoticedDamage.when(host.has_lost_data) || host.has_bad_disk => {}
            read => self.oracle.violated(format!("n{} cannot read what it has located: {read:?}", h + 1)),
        }
        None
    }

    /// Queues a response. Responses on a connection are sent in request order.
    pub fn replied(&mut self, h: usize, id: u64, slot: u64, chunks: Vec<Chunk>) {
        let mut bytes = Vec::new();
        for chunk in chunks {
            match chunk {
                Chunk::Bytes(part) if bytes.is_empty() => bytes = part,
                Chunk::Bytes(part) => bytes.extend(part),
                Chunk::Range(range) => match self.read_range(h, id, &range) {
                    Some(part) => bytes.extend(part),
                    None => return self.drop_connection(h, id),
                },
            }
        }
        let Some(conn) = self.conns.get_mut(&id).filter(|conn| conn.server_open) else { return };
        let before = conn.ready.insert(slot, Some(bytes).filter(|bytes| !bytes.is_empty()));
        assert!(before.is_none() && slot >= conn.next_reply, "two responses to one request");
        let mut leaving = Vec::new();
        while let Some(reply) = conn.ready.remove(&conn.next_reply) {
            conn.next_reply += 1;
            leaving.extend(reply);
        }
        for bytes in leaving {
            self.post(id, Direction::ToClient, Packet::Frame(bytes));
        }
    }
}

fn opposite(way: Direction) -> Direction {
    match way {
        Direction::ToServer => Direction::ToClient,
        Direction::ToClient => Direction::ToServer,
    }
}
