//! Transport for quorum observers (nodes without a vote). Observers connect to voters, because a broker-only node has
//! no controller listener. Their requests are long polls and some are always outstanding, so messages arrive as quickly
//! as between voters. `api::observe_quorum` encodes and decodes the frames.

use super::{Broker, ReplyTo};
use crate::event::DisconnectReason;
use crate::meta::MetaLog;
use crate::meta::quorum::Peer;
use crate::types::{ConnId, NodeId};
use std::collections::{BTreeMap, VecDeque};

/// Number of requests that an observer keeps outstanding with the leader, and the most that a node holds per observer.
const OUTSTANDING_MAX: usize = 2;
/// Maximum number of messages queued per observer. Older ones are dropped, and the quorum resends them.
const WAITING_MAX: usize = 64;
/// Maximum size of a response, unless a single message is larger.
const RESPONSE_BYTES_MAX: usize = 4 << 20;

/// State for both the voter side and the observer side.
#[derive(Debug, Default)]
pub(super) struct ObserverTransport {
    /// Observers that poll this node.
    sessions: BTreeMap<Peer, ObserverSession>,
    /// Messages that this node, as an observer, has to send.
    outbox: BTreeMap<NodeId, Vec<Vec<u8>>>,
    /// Number of this node's outstanding requests, by destination.
    outstanding: BTreeMap<NodeId, usize>,
}

#[derive(Debug, Default)]
struct ObserverSession {
    /// Outstanding requests, available to carry a response.
    requests: VecDeque<ReplyTo>,
    messages: VecDeque<Vec<u8>>,
}

impl ObserverTransport {
    /// Queues the quorum's outgoing messages.
    pub(super) fn enqueue(&mut self, asks: Vec<(NodeId, Vec<u8>)>, answers: Vec<(Peer, Vec<u8>)>) {
        for (node, message) in asks {
            self.outbox.entry(node).or_default().push(message);
        }
        for (peer, message) in answers {
            let desk = self.sessions.entry(peer).or_default();
            if desk.messages.len() == WAITING_MAX {
                desk.messages.pop_front();
            }
            desk.messages.push_back(message);
        }
    }

    /// Drops the requests of a closed connection, and the sessions left without any.
    pub(super) fn disconnected(&mut self, conn: ConnId) {
        self.sessions.retain(|_, desk| {
            let before = desk.requests.len();
            desk.requests.retain(|to| to.conn != conn);
            // A full queue without requests means that the observer is gone. Dropped messages are resent.
            let is_left = before == 0 && desk.messages.len() == WAITING_MAX;
            (before == desk.requests.len() || !desk.requests.is_empty()) && !is_left
        });
    }
}

impl Broker {
    /// Holds an observer's request until there is a message for it.
    pub fn hold_observer_request(&mut self, observer: Peer, to: ReplyTo) {
        let desks = &mut self.observers.sessions;
        let is_its = |open: &ReplyTo| open.conn == to.conn;
        if !desks.get(&observer).is_some_and(|desk| desk.requests.iter().any(is_its)) {
            // A node's peer id changes when it bootstraps the cluster. Its earlier requests must be answered first.
            let before = desks.extract_if(.., |_, desk| desk.requests.iter().any(is_its));
            let asked: Vec<ReplyTo> = before.flat_map(|(_, desk)| desk.requests).collect();
            desks.entry(observer).or_default().requests.extend(asked);
        }
        desks.entry(observer).or_default().requests.push_back(to);
    }

    /// The next response to an observer. It is empty if it only releases a surplus request.
    pub fn next_observer_response(&mut self) -> Option<(ReplyTo, Vec<Vec<u8>>)> {
        let due = |desk: &&mut ObserverSession| {
            desk.requests.len() > OUTSTANDING_MAX || (!desk.requests.is_empty() && !desk.messages.is_empty())
        };
        let desk = self.observers.sessions.values_mut().find(due)?;
        let to = desk.requests.pop_front()?;
        let (mut messages, mut bytes) = (Vec::new(), 0);
        while let Some(next) = desk.messages.pop_front() {
            bytes += next.len();
            if !messages.is_empty() && bytes > RESPONSE_BYTES_MAX {
                desk.messages.push_front(next);
                break;
            }
            messages.push(next);
        }
        Some((to, messages))
    }

    /// The next request that this node sends as an observer: destination, own peer id and messages.
    pub fn next_observer_request(&mut self) -> Option<(NodeId, Peer, Vec<Vec<u8>>)> {
        let Some(MetaLog::Quorum(quorum)) = &self.meta.log else { return None };
        let (peer, votes, leader) = (quorum.peer(), quorum.votes(), quorum.leader());
        let Broker { observers: observing, peer_addresses: lanes, .. } = self;
        while let Some((node, messages)) = observing.outbox.pop_first() {
            if lanes.has_address(node, crate::event::PeerChannel::Observe) {
                *observing.outstanding.entry(node).or_default() += 1;
                return Some((node, peer, messages));
            }
        }
        let leader = leader.filter(|id| !votes && lanes.has_address(*id, crate::event::PeerChannel::Observe))?;
        let open = observing.outstanding.entry(leader).or_default();
        (*open < OUTSTANDING_MAX).then(|| {
            *open += 1;
            (leader, peer, Vec::new())
        })
    }

    /// Counts a response. Returns false if no request was outstanding.
    pub fn count_observer_response(&mut self, node: NodeId) -> bool {
        let open = self.observers.outstanding.get_mut(&node).filter(|open| **open > 0);
        open.map(|open| *open -= 1).is_some()
    }

    /// Handles the loss of this node's observer connection to `node`.
    pub fn on_observer_disconnect(&mut self, node: NodeId, loss: DisconnectReason) {
        self.observers.outstanding.remove(&node);
        if let Some(quorum) = self.quorum_mut() {
            quorum.on_request_connection_lost(node, loss);
        }
    }
}
