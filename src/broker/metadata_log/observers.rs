//! Transport for quorum observers (nodes without a vote). Observers connect to voters, because a broker-only node has
//! no controller listener. Their requests are long polls and some are always outstanding, so messages arrive as quickly
//! as between voters. `api::observe_quorum` encodes and decodes the frames.

use super::MetadataLog;
use crate::broker::ReplyTo;
use crate::broker::cluster::PeerAddresses;
use kq_base::collections::SmallMap;
use kq_base::event::DisconnectReason;
use kq_base::types::{ConnId, NodeId};
use kq_meta::MetaLog;
use kq_meta::quorum::Peer;
use kq_step::Channel;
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
    outbox: SmallMap<NodeId, Vec<Vec<u8>>>,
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
    pub(super) fn enqueue(&mut self, requests: Vec<(NodeId, Vec<u8>)>, responses: Vec<(Peer, Vec<u8>)>) {
        for (node, message) in requests {
            self.outbox.get_or_insert_default(node).push(message);
        }
        for (peer, message) in responses {
            let session = self.sessions.entry(peer).or_default();
            if session.messages.len() == WAITING_MAX {
                session.messages.pop_front();
            }
            session.messages.push_back(message);
        }
    }

    /// Drops the requests of a closed connection, and the sessions left without any.
    pub(super) fn disconnected(&mut self, conn: ConnId) {
        self.sessions.retain(|_, session| {
            let before = session.requests.len();
            session.requests.retain(|to| to.conn != conn);
            // A full queue without requests means that the observer is gone. Dropped messages are resent.
            let is_abandoned = before == 0 && session.messages.len() == WAITING_MAX;
            (before == session.requests.len() || !session.requests.is_empty()) && !is_abandoned
        });
    }
}

impl MetadataLog {
    /// Holds an observer's request until there is a message for it.
    pub(crate) fn hold_observer_request(&mut self, observer: Peer, to: ReplyTo) {
        let sessions = &mut self.observers.sessions;
        let is_same_conn = |open: &ReplyTo| open.conn == to.conn;
        if !sessions.get(&observer).is_some_and(|session| session.requests.iter().any(is_same_conn)) {
            // A node's peer id changes when it bootstraps the cluster. Its earlier requests must be answered first.
            let before = sessions.extract_if(.., |_, session| session.requests.iter().any(is_same_conn));
            let earlier: Vec<ReplyTo> = before.flat_map(|(_, session)| session.requests).collect();
            sessions.entry(observer).or_default().requests.extend(earlier);
        }
        sessions.entry(observer).or_default().requests.push_back(to);
    }

    /// The next response to an observer. It is empty if it only releases a surplus request.
    pub(crate) fn next_observer_response(&mut self) -> Option<(ReplyTo, Vec<Vec<u8>>)> {
        let due = |session: &&mut ObserverSession| {
            session.requests.len() > OUTSTANDING_MAX || (!session.requests.is_empty() && !session.messages.is_empty())
        };
        let session = self.observers.sessions.values_mut().find(due)?;
        let to = session.requests.pop_front()?;
        let mut messages = Vec::new();
        let mut bytes = 0;
        while let Some(next) = session.messages.pop_front() {
            bytes += next.len();
            if !messages.is_empty() && bytes > RESPONSE_BYTES_MAX {
                session.messages.push_front(next);
                break;
            }
            messages.push(next);
        }
        Some((to, messages))
    }

    /// The next request that this node sends as an observer: destination, own peer id and messages.
    pub(crate) fn next_observer_request(&mut self, peers: &PeerAddresses) -> Option<(NodeId, Peer, Vec<Vec<u8>>)> {
        let Some(MetaLog::Quorum(quorum)) = &self.log else { return None };
        let peer = quorum.peer();
        let votes = quorum.votes();
        let leader = quorum.leader();
        let observers = &mut self.observers;
        while let Some((node, messages)) = observers.outbox.pop_first() {
            if peers.has_address(node, Channel::Observe) {
                *observers.outstanding.entry(node).or_default() += 1;
                return Some((node, peer, messages));
            }
        }
        let leader = leader.filter(|id| !votes && peers.has_address(*id, Channel::Observe))?;
        let open = observers.outstanding.entry(leader).or_default();
        (*open < OUTSTANDING_MAX).then(|| {
            *open += 1;
            (leader, peer, Vec::new())
        })
    }

    /// Counts a response. Returns false if no request was outstanding.
    pub(crate) fn count_observer_response(&mut self, node: NodeId) -> bool {
        let open = self.observers.outstanding.get_mut(&node).filter(|open| **open > 0);
        open.map(|open| *open -= 1).is_some()
    }

    /// Handles the loss of this node's observer connection to `node`.
    pub(crate) fn on_observer_disconnect(&mut self, node: NodeId, loss: DisconnectReason) {
        self.observers.outstanding.remove(&node);
        if let Some(quorum) = self.quorum_mut() {
            quorum.on_request_connection_lost(node, loss);
            quorum.doubt_leader(node);
        }
    }

    /// Handles a response in which `node` says that it is not the controller.
    pub(crate) fn on_not_controller(&mut self, node: NodeId) {
        if let Some(quorum) = self.quorum_mut() {
            quorum.doubt_leader(node);
        }
    }
}
