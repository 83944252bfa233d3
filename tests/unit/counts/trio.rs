//! Three nodes and a client. Each message takes one pass, and nothing is left to chance.

use crate::node::{Node, Output};
use kq_base::event::Peer;
use kq_base::types::{ConnId, Millis, NodeId};
use kq_step::{Channel, Input};
use std::collections::{BTreeMap, VecDeque};

pub const PASSES_PER_MS: u64 = 4;
pub const START_MS: Millis = 1_000_000_000;
const CONTROLLER_PORT: u16 = 9093;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Initiator {
    Client(usize),
    Node(NodeId, Channel),
}

struct Connection {
    initiator: Initiator,
    server: NodeId,
    peer: Peer,
    requests: VecDeque<Vec<u8>>,
    next_request: u64,
    responses: BTreeMap<u64, Vec<u8>>,
    next_response: u64,
}

impl Connection {
    fn take_response(&mut self) -> Option<Vec<u8>> {
        loop {
            let frame = self.responses.remove(&self.next_response)?;
            self.next_response += 1;
            if !frame.is_empty() {
                return Some(frame);
            }
        }
    }
}

pub struct Trio {
    pub nodes: Vec<Node>,
    /// By their ids.
    connections: Vec<Connection>,
    ports: BTreeMap<(NodeId, NodeId, Channel), u16>,
    pub passes: u64,
    /// The requests and responses between the nodes.
    pub messages: u64,
}

impl Trio {
    pub fn start() -> Trio {
        let nodes = (1..=3).map(|id| Node::new(id, &properties(id))).collect();
        let mut trio = Trio { nodes, connections: Vec::new(), ports: BTreeMap::new(), passes: 0, messages: 0 };
        trio.nodes.iter_mut().for_each(|node| node.pass(START_MS, vec![Input::Start]));
        while !trio.nodes.iter().all(|node| node.engine.status().is_ready()) {
            trio.pass();
            assert!(trio.passes < 60_000 * PASSES_PER_MS, "the cluster does not start");
        }
        trio
    }

    /// Sends a request to node 1, on the client's connection with this number.
    pub fn request(&mut self, number: usize, frame: Vec<u8>) {
        self.connection(Initiator::Client(number), 1, 0).requests.push_back(frame);
    }

    pub fn take_response(&mut self, number: usize) -> Option<Vec<u8>> {
        self.connection(Initiator::Client(number), 1, 0).take_response()
    }

    pub fn pass(&mut self) {
        self.passes += 1;
        let now = START_MS + (self.passes / PASSES_PER_MS) as Millis;
        for id in 1..=3 {
            self.deliver(now, id);
        }
        for id in 1..=3 {
            self.post(id);
        }
    }

    fn deliver(&mut self, now: Millis, id: NodeId) {
        let is_ready = self.nodes[id as usize - 1].engine.status().is_ready();
        let mut requests = Vec::new();
        let mut responses = Vec::new();
        for (index, connection) in self.connections.iter_mut().enumerate() {
            if connection.server == id && (is_ready || connection.peer.listener == 1) {
                for frame in connection.requests.drain(..) {
                    requests.push((ConnId(index as u64), connection.next_request, connection.peer.clone(), frame));
                    connection.next_request += 1;
                }
            } else if let Initiator::Node(initiator, channel) = connection.initiator
                && initiator == id
            {
                while let Some(frame) = connection.take_response() {
                    responses.push((connection.server, channel, frame));
                }
            }
        }

        let mut inputs = Vec::new();
        for &(conn, slot, ref peer, ref bytes) in &requests {
            if slot == 0 {
                inputs.push(Input::Accepted {
                    conn,
                    listener: peer.listener,
                    ip: std::net::Ipv4Addr::LOCALHOST.into(),
                });
            }
            inputs.push(Input::Frame { conn, slot, peer, bytes, summary: None });
        }
        for &(node, channel, ref bytes) in &responses {
            inputs.push(Input::PeerReply { node, channel, bytes, verified: None });
        }
        self.nodes[id as usize - 1].pass(now, inputs);
    }

    fn post(&mut self, id: NodeId) {
        for output in std::mem::take(&mut self.nodes[id as usize - 1].outputs) {
            match output {
                Output::Address { node, channel, port } => _ = self.ports.insert((id, node, channel), port),
                Output::Close { reason, .. } => panic!("node {id} has closed a connection: {reason}"),
                Output::Request { node, channel, frame } => {
                    let listener = usize::from(self.ports[&(id, node, channel)] == CONTROLLER_PORT);
                    self.connection(Initiator::Node(id, channel), node, listener).requests.push_back(frame);
                    self.messages += 1;
                }
                Output::Response { conn, slot, frame } => {
                    let connection = &mut self.connections[conn.0 as usize];
                    self.messages +=
                        u64::from(!frame.is_empty() && matches!(connection.initiator, Initiator::Node(..)));
                    connection.responses.insert(slot, frame);
                }
            }
        }
    }

    fn connection(&mut self, initiator: Initiator, server: NodeId, listener: usize) -> &mut Connection {
        let known = self.connections.iter().position(|it| (it.initiator, it.server) == (initiator, server));
        let index = known.unwrap_or_else(|| {
            self.connections.push(Connection {
                initiator,
                server,
                peer: Peer { listener, host: "127.0.0.1".to_owned() },
                requests: VecDeque::new(),
                next_request: 0,
                responses: BTreeMap::new(),
                next_response: 0,
            });
            self.connections.len() - 1
        });
        &mut self.connections[index]
    }
}

fn properties(id: NodeId) -> String {
    format!(
        "process.roles=broker,controller\nmin.insync.replicas=2\n\
         listeners=PLAINTEXT://node{id}:9092,CONTROLLER://node{id}:{CONTROLLER_PORT}\n\
         controller.listener.names=CONTROLLER\ninter.broker.listener.name=PLAINTEXT\n\
         controller.quorum.voters=1@node1:9093,2@node2:9093,3@node3:9093\n"
    )
}
