//! In-memory cluster with lossless, instant connections and disks. Time advances only to the nodes' deadlines.

use super::disk::Disk;
use crate::node::{node_config, parse_settings};
use kq::api::produce::summarize;
use kq::api::{Api, verify_fetch_response};
use kq::engine::Engine;
use kq_base::event::*;
use kq_base::types::*;
use kq_base::wire::header::{RequestHeader, decode_response};
use kq_base::wire::{Message, Reader, Writer};
use kq_step::{Channel, ConnectionFact, Effect, Input, SourceRequest, TelemetryPush};
use std::collections::{BTreeMap, VecDeque};

/// The listener for clients and brokers, and the one for controllers.
const PLAINTEXT: usize = 0;
pub const CONTROLLER: usize = 1;

/// A message in flight.
enum InFlight {
    Frame { to: NodeId, conn: ConnId, slot: u64, peer: Peer, bytes: Vec<u8> },
    Gone { to: NodeId, conn: ConnId },
    Reply { to: NodeId, node: NodeId, channel: Channel, bytes: Vec<u8> },
    Lost { to: NodeId, node: NodeId, channel: Channel, loss: DisconnectReason },
    Completion { to: NodeId, input: Box<Input<'static>> },
}

/// A connection between two nodes, or of a client.
#[derive(Default)]
struct Connection {
    next_slot: u64,
    /// Responses by slot, sent in slot order.
    ready: BTreeMap<u64, Vec<u8>>,
    answered: u64,
    /// For a client's connection: its listener and address, unless they are the defaults.
    peer: Option<Peer>,
}

/// The initiator of a connection.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Caller {
    Client,
    Node(NodeId, Channel),
}

/// Messages that are delayed until [`World::release`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Hold {
    RequestsTo(NodeId, Channel),
    RepliesFrom(NodeId, Channel),
    /// The results of a node's appends to partitions.
    Appends(NodeId),
    /// The results of a node's syncs of partitions.
    Syncs(NodeId),
    /// The results of a node's syncs of its metadata log.
    MetadataSyncs(NodeId),
}

#[derive(Default)]
struct NodeSlot {
    node: Option<Engine>,
    disk: Disk,
    stopped: bool,
    source_requests: Vec<SourceRequest>,
    pushes: Vec<TelemetryPush>,
    incarnation: u64,
    has_authorizer: bool,
    peers: BTreeMap<(NodeId, Channel), ()>,
}

pub struct World {
    pub now: Millis,
    nodes: BTreeMap<NodeId, NodeSlot>,
    in_flight: VecDeque<InFlight>,
    connections: BTreeMap<ConnId, (Connection, NodeId, Caller)>,
    conns: u64,
    replies: VecDeque<(ConnId, Vec<u8>)>,
    holds: Vec<Hold>,
    held: Vec<InFlight>,
    /// Additional broker properties for the next start of a node.
    pub properties: String,
    /// For the next start of a node.
    pub memory_limit: kq_base::limits::MemoryLimit,
    pub log_lines: Vec<String>,
    /// The user of new control connections to a node with an authorizer. The other channels connect as `node`.
    pub control_user: &'static str,
    /// The client id of clients' requests.
    pub client_id: &'static str,
    /// How long the last response on each connection has muted it, in milliseconds.
    pub throttle_ms: BTreeMap<ConnId, u32>,
    /// Batches are checked before a node gets them, as on a network thread.
    pub checks_ahead: bool,
    /// Every effect since this was set.
    pub trace: Option<Vec<String>>,
    /// After this many more appends, no effect of any node is performed, as in a power cut.
    pub appends_left: Option<usize>,
    cluster_id: Uuid,
}

fn default_peer(listener: usize) -> Peer {
    Peer { listener, host: "h".to_owned() }
}

/// Sends a request and returns its response. The frame is leaked, so that the response can borrow from it.
pub fn call<A: Api>(world: &mut World, conn: ConnId, version: i16, request: &A::Request<'_>) -> A::Response<'static> {
    let body: &'static [u8] = world.ask(conn, version, request, <[u8]>::to_vec).leak();
    <A::Response<'static> as Message<'static>>::read(body, version).expect("a valid response")
}

impl World {
    pub fn new(ids: &[NodeId]) -> World {
        World::with_properties(ids, "")
    }

    pub fn with_properties(ids: &[NodeId], properties: &str) -> World {
        World::with_cluster_id(ids, properties, Uuid([1; 16]))
    }

    pub fn with_cluster_id(ids: &[NodeId], properties: &str, cluster_id: Uuid) -> World {
        let nodes = ids.iter().map(|id| (*id, NodeSlot::default())).collect();
        let message = VecDeque::new();
        let replies = VecDeque::new();
        let mut world = World {
            now: 1_000,
            nodes,
            in_flight: message,
            connections: BTreeMap::new(),
            conns: 0,
            replies,
            holds: Vec::new(),
            held: Vec::new(),
            properties: properties.to_owned(),
            memory_limit: Default::default(),
            log_lines: Vec::new(),
            control_user: "node",
            client_id: "c",
            throttle_ms: BTreeMap::new(),
            checks_ahead: false,
            trace: None,
            appends_left: None,
            cluster_id,
        };
        ids.iter().for_each(|id| world.start(*id));
        world
    }

    pub fn start(&mut self, id: NodeId) {
        let voters: Vec<String> = self.nodes.keys().map(|id| format!("{id}@n{id}:9093")).collect();
        let voters =
            if voters.len() > 1 { format!("controller.quorum.voters={}\n", voters.join(",")) } else { String::new() };
        let text = format!(
            "node.id={id}\n{voters}listeners=PLAINTEXT://n{id}:9092,CONTROLLER://n{id}:9093\n\
             auto.create.topics.enable=false\noffsets.topic.num.partitions=3\n\
             group.initial.rebalance.delay.ms=0\nmin.insync.replicas={}\n{}",
            if self.nodes.len() > 1 { 2 } else { 1 },
            self.properties
        );
        let settings = parse_settings(&text);
        let node_slot = self.nodes.get_mut(&id).expect("a known node");
        node_slot.incarnation += 1;
        node_slot.stopped = false;
        node_slot.has_authorizer = settings.security.authorizer.is_some();
        node_slot.disk.open(&settings);
        let mut config = node_config(&settings, self.cluster_id, [id as u64, node_slot.incarnation]);
        config.log_dirs.ids = vec![Uuid([id as u8; 16])];
        config.memory_limit = self.memory_limit;
        config.hard_memory_limit = self.memory_limit;
        config.token_validator = Some(std::sync::Arc::new(crate::security::Validator));
        node_slot.source_requests.clear();
        let mut node = Engine::new(config);
        let mut effects = Vec::new();
        node.step(self.now, Input::Start, &mut effects);
        node_slot.node = Some(node);
        self.perform(id, effects);
    }

    /// Crashes a node and drops its unsynced writes.
    pub fn kill(&mut self, id: NodeId) {
        let node_slot = self.nodes.get_mut(&id).expect("a known node");
        node_slot.node = None;
        node_slot.disk.crash();
        self.cut_off(id);
    }

    fn cut_off(&mut self, id: NodeId) {
        self.in_flight.retain(|message| match message {
            InFlight::Frame { to, .. }
            | InFlight::Gone { to, .. }
            | InFlight::Reply { to, .. }
            | InFlight::Completion { to, .. }
            | InFlight::Lost { to, .. } => *to != id,
        });
        let conns: Vec<ConnId> = self.connections.keys().copied().collect();
        for conn in conns {
            let (_, at, caller) = &self.connections[&conn];
            match (*at, *caller) {
                (at, Caller::Node(from, channel)) if at == id => {
                    self.in_flight.push_back(InFlight::Lost {
                        to: from,
                        node: id,
                        channel,
                        loss: DisconnectReason::Broken,
                    });
                    self.connections.remove(&conn);
                }
                (at, Caller::Node(from, _)) if from == id => {
                    self.in_flight.push_back(InFlight::Gone { to: at, conn });
                    self.connections.remove(&conn);
                }
                (at, Caller::Client) if at == id => {
                    self.connections.remove(&conn);
                }
                _ => {}
            }
        }
    }

    pub fn stop(&mut self, id: NodeId) {
        self.step(id, Input::Stop);
        assert!(self.run(10_000, |world| world.nodes[&id].stopped), "{id} does not stop: {:#?}", self.log_lines);
        let node_slot = self.nodes.get_mut(&id).expect("a known node");
        node_slot.node = None;
        node_slot.disk.close();
        self.cut_off(id);
    }

    pub fn hold(&mut self, hold: Hold) {
        self.holds.push(hold);
    }

    /// Ends all holds. Requests on connections that have closed meanwhile are lost.
    pub fn release(&mut self) {
        self.holds.clear();
        for message in std::mem::take(&mut self.held).into_iter().rev() {
            if !matches!(&message, InFlight::Frame { conn, .. } if !self.connections.contains_key(conn)) {
                self.in_flight.push_front(message);
            }
        }
    }

    fn is_held(&self, message: &InFlight) -> bool {
        match message {
            InFlight::Frame { to, conn, .. } => match self.connections.get(conn) {
                Some((_, _, Caller::Node(_, channel))) => self.holds.contains(&Hold::RequestsTo(*to, *channel)),
                _ => false,
            },
            InFlight::Reply { node, channel, .. } => self.holds.contains(&Hold::RepliesFrom(*node, *channel)),
            InFlight::Gone { .. } | InFlight::Lost { .. } | InFlight::Completion { .. } => false,
        }
    }

    /// Removes the first response to a node that is being held.
    pub fn take_held_reply(&mut self, id: NodeId) -> Vec<u8> {
        let at = self.held.iter().position(|message| matches!(message, InFlight::Reply { to, .. } if *to == id));
        let Some(InFlight::Reply { bytes, .. }) = at.map(|at| self.held.remove(at)) else { panic!("none is held") };
        bytes
    }

    pub fn disk(&mut self, id: NodeId) -> &mut Disk {
        &mut self.nodes.get_mut(&id).expect("a known node").disk
    }

    pub fn is_ready(&self, id: NodeId) -> bool {
        self.nodes[&id].node.as_ref().is_some_and(|node| node.status().is_ready())
    }

    /// The running nodes, each with the number of its starts.
    pub fn running(&self) -> Vec<(NodeId, u64)> {
        self.nodes.iter().filter(|(_, slot)| slot.node.is_some()).map(|(id, slot)| (*id, slot.incarnation)).collect()
    }

    pub fn is_open(&self, conn: ConnId) -> bool {
        self.connections.contains_key(&conn)
    }

    /// The open connection from one node to another on a channel.
    pub fn peer_connection(&self, from: NodeId, node: NodeId, channel: Channel) -> Option<ConnId> {
        let caller = Caller::Node(from, channel);
        self.connections.iter().find(|(_, (_, to, by))| *to == node && *by == caller).map(|(conn, _)| *conn)
    }

    /// The ready node with the lowest id.
    pub fn first_ready(&self) -> NodeId {
        self.nodes.keys().copied().find(|id| self.is_ready(*id)).expect("a ready node")
    }

    /// Whether a response waits on a client's connection.
    pub fn has_reply(&self, conn: ConnId) -> bool {
        self.replies.iter().any(|(to, _)| *to == conn)
    }

    pub fn unclean_elections(&self) -> u64 {
        self.nodes
            .values()
            .filter_map(|node_slot| node_slot.node.as_ref())
            .map(|node| node.status().unclean_elections())
            .sum()
    }

    pub fn parked(&self, id: NodeId) -> usize {
        self.nodes[&id].node.as_ref().map_or(0, |node| node.status().parked())
    }

    /// A client's connection to a node.
    pub fn connect(&mut self, id: NodeId) -> ConnId {
        self.open_connection(id, Caller::Client)
    }

    /// A client's connection from `host` to a listener of a node.
    pub fn connect_from(&mut self, id: NodeId, listener: usize, host: &str) -> ConnId {
        let conn = self.connect(id);
        let (connection, ..) = self.connections.get_mut(&conn).expect("an open connection");
        connection.peer = Some(Peer { listener, host: host.to_owned() });
        conn
    }

    /// Closes a client's connection. The requests that it has sent still arrive.
    pub fn disconnect(&mut self, conn: ConnId) {
        let (_, to, _) = self.connections.remove(&conn).expect("an open connection");
        self.in_flight.push_back(InFlight::Gone { to, conn });
    }

    /// A running node.
    pub fn node(&mut self, id: NodeId) -> &mut Engine {
        self.nodes.get_mut(&id).and_then(|slot| slot.node.as_mut()).expect("a running node")
    }

    fn open_connection(&mut self, to: NodeId, caller: Caller) -> ConnId {
        self.conns += 1;
        let conn = ConnId(self.conns);
        self.connections.insert(conn, (Connection::default(), to, caller));
        if let Caller::Node(_, channel) = caller
            && self.nodes[&to].has_authorizer
        {
            let user = if channel == Channel::Control { self.control_user } else { "node" };
            self.set_fact(to, conn, ConnectionFact::CertificateUser(user));
        }
        conn
    }

    /// Sends a request and waits for its reply; `read` takes its body.
    pub fn ask<'m, M: Message<'m>, T>(
        &mut self,
        conn: ConnId,
        version: i16,
        request: &M,
        read: impl FnOnce(&[u8]) -> T,
    ) -> T {
        self.send(conn, version, request);
        self.reply(conn, M::KEY, version >= M::FLEXIBLE_FROM, read)
    }

    pub fn send<'m, M: Message<'m>>(&mut self, conn: ConnId, version: i16, request: &M) {
        self.send_frame(conn, self.frame(version, request));
    }

    /// Encodes a request with correlation id 7, without the length prefix.
    pub fn frame<'m, M: Message<'m>>(&self, version: i16, request: &M) -> Vec<u8> {
        let client_id = Some(self.client_id.into());
        let header = RequestHeader { api_key: M::KEY, api_version: version, correlation_id: 7, client_id };
        let mut writer = Writer::new();
        header.encode(&mut writer, version >= M::FLEXIBLE_FROM);
        request.write(&mut writer, version);
        writer.into_bytes()
    }

    pub fn send_frame(&mut self, conn: ConnId, bytes: Vec<u8>) {
        let (line, to, _) = self.connections.get_mut(&conn).expect("an open connection");
        let slot = line.next_slot;
        let to = *to;
        line.next_slot += 1;
        let peer = line.peer.clone().unwrap_or_else(|| default_peer(PLAINTEXT));
        self.in_flight.push_back(InFlight::Frame { to, conn, slot, peer, bytes });
    }

    /// Waits for the next response frame. `None` if the node closes the connection instead.
    pub fn next_frame(&mut self, conn: ConnId) -> Option<Vec<u8>> {
        let position = |world: &World| world.replies.iter().position(|(to, _)| *to == conn);
        let is_done = self.run(60_000, |world| position(world).is_some() || !world.connections.contains_key(&conn));
        assert!(is_done, "no response, and the connection is open: {:#?}", self.log_lines);
        let at = position(self)?;
        self.replies.remove(at).map(|(_, bytes)| bytes)
    }

    pub fn reply<T>(&mut self, conn: ConnId, key: i16, flexible: bool, read: impl FnOnce(&[u8]) -> T) -> T {
        let has_reply = self.run(60_000, |world| world.has_reply(conn));
        assert!(has_reply, "no reply to request {key}: {:#?}", self.log_lines);
        let at = self.replies.iter().position(|(to, _)| *to == conn).expect("a response");
        let (_, bytes) = self.replies.remove(at).expect("a response");
        let mut reader = Reader::new(&bytes);
        assert_eq!(decode_response(&mut reader, key, flexible), Ok(7));
        read(&bytes[reader.position()..])
    }

    /// Runs until `done` holds, for at most `ms` milliseconds. Returns whether it held.
    pub fn run(&mut self, ms: Millis, done: impl Fn(&World) -> bool) -> bool {
        let until = self.now + ms;
        loop {
            let mut steps = 0;
            while let Some(message) = self.in_flight.pop_front() {
                self.deliver(message);
                steps += 1;
                assert!(steps < 200_000, "livelock: {:#?}", self.log_lines);
            }
            if done(self) {
                return true;
            }
            if self.now >= until {
                return false;
            }
            let deadlines = self.nodes.values().filter_map(|node_slot| node_slot.node.as_ref()?.deadline());
            self.now = deadlines.min().unwrap_or(until).clamp(self.now + 1, until);
            let ids: Vec<NodeId> = self.nodes.keys().copied().collect();
            for id in ids {
                let due = self.nodes[&id].node.as_ref().and_then(Engine::deadline).is_some_and(|at| at <= self.now);
                if due {
                    self.step(id, Input::Tick);
                }
            }
        }
    }

    fn deliver(&mut self, message: InFlight) {
        if self.is_held(&message) {
            return self.held.push(message);
        }
        match message {
            InFlight::Frame { to, conn, slot, peer, bytes } => {
                self.step(to, Input::Frame { conn, slot, peer: &peer, bytes: &bytes, summary: None });
            }
            InFlight::Gone { to, conn } => self.step(to, Input::Disconnected { conn }),
            InFlight::Reply { to, node, channel, bytes } => {
                self.step(to, Input::PeerReply { node, channel, bytes: &bytes, verified: None })
            }
            InFlight::Lost { to, node, channel, loss } => self.step(to, Input::PeerLost { node, channel, loss }),
            InFlight::Completion { to, input } => self.step(to, *input),
        }
    }

    pub fn set_fact(&mut self, id: NodeId, conn: ConnId, fact: ConnectionFact<'_>) {
        let now = self.now;
        self.node(id).step(now, Input::Connection { conn, fact }, &mut Vec::new());
    }

    pub fn take_source_requests(&mut self, id: NodeId) -> Vec<SourceRequest> {
        std::mem::take(&mut self.nodes.get_mut(&id).expect("a known node").source_requests)
    }

    pub fn take_telemetry(&mut self, id: NodeId) -> Vec<TelemetryPush> {
        std::mem::take(&mut self.nodes.get_mut(&id).expect("a known node").pushes)
    }

    pub fn step(&mut self, id: NodeId, input: Input<'_>) {
        self.step_once(id, input);
        self.complete_storage(id);
    }

    fn step_once(&mut self, id: NodeId, mut input: Input<'_>) {
        let mut effects = Vec::new();
        let Some(node) = self.nodes.get_mut(&id).and_then(|node_slot| node_slot.node.as_mut()) else { return };
        match &mut input {
            Input::Frame { bytes, summary, .. } if self.checks_ahead => *summary = summarize(bytes, &mut (1 << 20)),
            Input::PeerReply { channel: Channel::Fetch, bytes, verified, .. } if self.checks_ahead => {
                *verified = Some(verify_fetch_response(bytes).expect("an intact response"));
            }
            _ => {}
        }
        node.step(self.now, input, &mut effects);
        node.check_invariants();
        self.perform_effects(id, effects);
    }

    pub fn perform(&mut self, id: NodeId, effects: Vec<Effect<'_>>) {
        self.perform_effects(id, effects);
        self.complete_storage(id);
    }

    fn perform_effects(&mut self, id: NodeId, effects: Vec<Effect<'_>>) {
        if let Some(trace) = &mut self.trace {
            trace.extend(effects.iter().map(|effect| format!("{id} {effect:?}")));
        }
        for effect in effects {
            match &mut self.appends_left {
                Some(0) => return,
                Some(left) => *left -= usize::from(matches!(effect, Effect::Append { .. })),
                None => {}
            }
            let node_slot = self.nodes.get_mut(&id).expect("a known node");
            let Some(effect) = node_slot.disk.perform(self.now, effect) else { continue };
            match effect {
                Effect::Reply { conn, slot, chunks, throttle_ms } => {
                    let bytes = node_slot.disk.bytes_of(&chunks);
                    self.throttle_ms.insert(conn, throttle_ms);
                    self.answer(id, conn, slot, bytes);
                }
                Effect::Close { conn, reason, .. } => self.close(id, conn, &reason),
                Effect::Peer { node, channel, address: Some((host, _)) } => {
                    assert_eq!(host, format!("n{node}"));
                    node_slot.peers.insert((node, channel), ());
                }
                Effect::Peer { node, channel, address: None } => {
                    node_slot.peers.remove(&(node, channel));
                    self.hang_up(id, node, channel);
                }
                Effect::Send { node, channel, frame } => self.send_to_node(id, node, channel, frame),
                Effect::Redispatch { conn, slot, peer, bytes } => {
                    self.in_flight.push_back(InFlight::Frame { to: id, conn, slot, peer, bytes });
                }
                Effect::Log { level, message } => {
                    self.log_lines.push(format!("{} {id} {level:?}: {message}", self.now))
                }
                Effect::Source(request) => node_slot.source_requests.push(request),
                Effect::Telemetry(push) => node_slot.pushes.push(push),
                Effect::Fatal { reason } => panic!("{id}: {reason}"),
                Effect::Stopped => node_slot.stopped = true,
                _ => {}
            }
        }
    }

    /// Storage completions are delivered immediately, in order, unless they are held.
    fn complete_storage(&mut self, id: NodeId) {
        while self.appends_left != Some(0)
            && let Some(done) = self.nodes.get_mut(&id).and_then(|node_slot| node_slot.disk.next_completion())
        {
            let is_held = match done {
                Input::Appended { log, .. } => log != META_LOG && self.holds.contains(&Hold::Appends(id)),
                Input::Synced { log: META_LOG, .. } => self.holds.contains(&Hold::MetadataSyncs(id)),
                Input::Synced { .. } => self.holds.contains(&Hold::Syncs(id)),
                _ => false,
            };
            if is_held {
                self.held.push(InFlight::Completion { to: id, input: Box::new(done) });
            } else {
                self.step_once(id, done);
            }
        }
    }

    fn send_to_node(&mut self, from: NodeId, node: NodeId, channel: Channel, bytes: Vec<u8>) {
        assert!(self.nodes[&from].peers.contains_key(&(node, channel)), "{from} has no address for {node} {channel:?}");
        if self.nodes[&node].node.is_none() {
            return self.in_flight.push_back(InFlight::Lost {
                to: from,
                node,
                channel,
                loss: DisconnectReason::Refused,
            });
        }
        let known = self.peer_connection(from, node, channel);
        let conn = known.unwrap_or_else(|| self.open_connection(node, Caller::Node(from, channel)));
        let (line, ..) = self.connections.get_mut(&conn).expect("an open connection");
        let slot = line.next_slot;
        line.next_slot += 1;
        let listener = match channel {
            Channel::Quorum | Channel::Observe | Channel::Control => CONTROLLER,
            _ => PLAINTEXT,
        };
        self.in_flight.push_back(InFlight::Frame { to: node, conn, slot, peer: default_peer(listener), bytes });
    }

    fn answer(&mut self, at: NodeId, conn: ConnId, slot: u64, bytes: Vec<u8>) {
        let Some((line, _, caller)) = self.connections.get_mut(&conn) else { return };
        line.ready.insert(slot, bytes);
        while let Some(bytes) = line.ready.remove(&line.answered) {
            line.answered += 1;
            match *caller {
                _ if bytes.is_empty() => {}
                Caller::Client => self.replies.push_back((conn, bytes)),
                Caller::Node(from, channel) => {
                    self.in_flight.push_back(InFlight::Reply { to: from, node: at, channel, bytes })
                }
            }
        }
    }

    fn close(&mut self, at: NodeId, conn: ConnId, reason: &str) {
        self.log_lines.push(format!("{} {at} closes {conn:?}: {reason}", self.now));
        if let Some((_, _, Caller::Node(from, channel))) = self.connections.remove(&conn) {
            self.in_flight.push_back(InFlight::Lost { to: from, node: at, channel, loss: DisconnectReason::Broken });
        }
        self.in_flight.push_back(InFlight::Gone { to: at, conn });
    }

    fn hang_up(&mut self, from: NodeId, node: NodeId, channel: Channel) {
        if let Some(conn) = self.peer_connection(from, node, channel) {
            self.connections.remove(&conn);
            self.in_flight.push_back(InFlight::Gone { to: node, conn });
        }
    }
}
