//! Transport for quorum observers (nodes without a vote). Observers connect to voters, because a broker-only node has
//! no controller listener. Their requests are long polls and some are always outstanding, so messages arrive as quickly
//! as between voters. `api::observe_quorum` encodes and decodes the frames.

use super::{Broker, ReplyTo};
use crate::event::Loss;
use crate::meta::MetaLog;
use crate::meta::quorum::Peer;
use crate::types::{ConnId, NodeId};
use std::collections::{BTreeMap, VecDeque};

/// Number of requests that an observer keeps outstanding with the leader, and the most that a node holds per observer.
const OPEN_MAX: usize = 2;
/// Maximum number of messages queued per observer. Older ones are dropped, and the quorum resends them.
const WAITING_MAX: usize = 64;
/// Maximum size of a response, unless a single message is larger.
const ANSWER_BYTES_MAX: usize = 4 << 20;

/// State for both the voter side and the observer side.
#[derive(Debug, Default)]
pub(super) struct Observing {
    /// Observers that poll this node.
    desks: BTreeMap<Peer, Desk>,
    /// Messages that this node, as an observer, has to send.
    asks: BTreeMap<NodeId, Vec<Vec<u8>>>,
    /// Number of this node's outstanding requests, by destination.
    open: BTreeMap<NodeId, usize>,
}

#[derive(Debug, Default)]
struct Desk {
    /// Outstanding requests, available to carry a response.
    open: VecDeque<ReplyTo>,
    waiting: VecDeque<Vec<u8>>,
}

impl Observing {
    /// Queues the quorum's outgoing messages.
    pub(super) fn say(&mut self, asks: Vec<(NodeId, Vec<u8>)>, answers: Vec<(Peer, Vec<u8>)>) {
        for (node, message) in asks {
            self.asks.entry(node).or_default().push(message);
        }
        for (peer, message) in answers {
            let desk = self.desks.entry(peer).or_default();
            if desk.waiting.len() == WAITING_MAX {
                desk.waiting.pop_front();
            }
            desk.waiting.push_back(message);
        }
    }

    /// Drops the requests of a closed connection, and the sessions left without any.
    pub(super) fn disconnected(&mut self, conn: ConnId) {
        self.desks.retain(|_, desk| {
            let before = desk.open.len();
            desk.open.retain(|to| to.conn != conn);
            // A full queue without requests means that the observer is gone. Dropped messages are resent.
            let is_left = before == 0 && desk.waiting.len() == WAITING_MAX;
            (before == desk.open.len() || !desk.open.is_empty()) && !is_left
        });
    }
}

impl Broker {
    /// Holds an observer's request until there is a message for it.
    pub fn observer_waits(&mut self, observer: Peer, to: ReplyTo) {
        let desks = &mut self.observing.desks;
        let is_its = |open: &ReplyTo| open.conn == to.conn;
        if !desks.get(&observer).is_some_and(|desk| desk.open.iter().any(is_its)) {
            // A node's peer id changes when it bootstraps the cluster. Its earlier requests must be answered first.
            let before = desks.extract_if(.., |_, desk| desk.open.iter().any(is_its));
            let asked: Vec<ReplyTo> = before.flat_map(|(_, desk)| desk.open).collect();
            desks.entry(observer).or_default().open.extend(asked);
        }
        desks.entry(observer).or_default().open.push_back(to);
    }

    /// The next response to an observer. It is empty if it only releases a surplus request.
    pub fn next_observer_answer(&mut self) -> Option<(ReplyTo, Vec<Vec<u8>>)> {
        let due = |desk: &&mut Desk| desk.open.len() > OPEN_MAX || (!desk.open.is_empty() && !desk.waiting.is_empty());
        let desk = self.observing.desks.values_mut().find(due)?;
        let to = desk.open.pop_front()?;
        let (mut messages, mut bytes) = (Vec::new(), 0);
        while let Some(next) = desk.waiting.pop_front() {
            bytes += next.len();
            if !messages.is_empty() && bytes > ANSWER_BYTES_MAX {
                desk.waiting.push_front(next);
                break;
            }
            messages.push(next);
        }
        Some((to, messages))
    }

    /// The next request that this node sends as an observer: destination, own peer id and messages.
    pub fn next_ask(&mut self) -> Option<(NodeId, Peer, Vec<Vec<u8>>)> {
        let Some(MetaLog::Quorum(quorum)) = &self.meta.log else { return None };
        let (peer, votes, leader) = (quorum.peer(), quorum.votes(), quorum.leader());
        let Broker { observing, lanes, .. } = self;
        while let Some((node, messages)) = observing.asks.pop_first() {
            if lanes.is_told(node, crate::event::Lane::Observe) {
                *observing.open.entry(node).or_default() += 1;
                return Some((node, peer, messages));
            }
        }
        let leader = leader.filter(|id| !votes && lanes.is_told(*id, crate::event::Lane::Observe))?;
        let open = observing.open.entry(leader).or_default();
        (*open < OPEN_MAX).then(|| {
            *open += 1;
            (leader, peer, Vec::new())
        })
    }

    /// Counts a response. Returns false if no request was outstanding.
    pub fn ask_answered(&mut self, node: NodeId) -> bool {
        let open = self.observing.open.get_mut(&node).filter(|open| **open > 0);
        open.map(|open| *open -= 1).is_some()
    }

    /// Handles the loss of this node's observer connection to `node`.
    pub fn asks_lost(&mut self, node: NodeId, loss: Loss) {
        self.observing.open.remove(&node);
        if let Some(quorum) = self.quorum_mut() {
            quorum.turned_away(node, loss);
        }
    }
}
