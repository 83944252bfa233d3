//! The leader side of replication: one fetch session per follower node (KIP-227).
//!
//! - A follower sends its position in a partition once. That fetch stays pending until it is completed with records, an
//!   error or a diverging epoch. The follower then sends its position again.
//! - A response examines only partitions that have changed, so idle partitions cost nothing.
//! - A node's requests are served in order, so a later request cannot affect the response to an earlier one.

use super::{Broker, ReplyTo};
use crate::event::{Effect, Question};
use crate::flaw::Flaw;
use crate::parked::{Then, Token, Waiting, Woken};
use crate::replica::Leader;
use crate::types::{ConnId, Epoch, LogId, Millis, NodeId, Offset, Partition, TopicId};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Maximum number of queued requests per node. A well-behaved follower stays below it.
const QUEUED_MAX: usize = 8;

/// A follower's position in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ask {
    pub topic: TopicId,
    pub partition: Partition,
    /// The fetch offset: the follower has all records below it.
    pub offset: Offset,
    /// The leader epoch of the follower's last record; -1 if it has none.
    pub last_epoch: Epoch,
    /// The follower's current leader epoch.
    pub epoch: Epoch,
    /// The follower's log start offset.
    pub start: Offset,
    /// The high watermark and log start offset that the follower knows: initially from its request, then as last sent
    /// to it.
    pub told: (Offset, Offset),
    pub max_bytes: u32,
}

/// A follower's Fetch request.
#[derive(Debug)]
pub struct FeedRequest {
    pub to: ReplyTo,
    pub node: NodeId,
    pub broker_epoch: i64,
    /// Session id and session epoch. Epoch 0 starts a new session.
    pub session: (i32, i32),
    /// Positions for partitions that are new to the session or whose last fetch was completed.
    pub asks: Vec<Ask>,
    /// When the response is due at the latest.
    pub deadline: Millis,
    /// Respond as soon as this many bytes are available.
    pub min_bytes: u64,
    pub max_bytes: u32,
}

/// A partition fetch that has not been completed yet.
#[derive(Clone, Copy, Debug)]
pub struct Opened {
    pub ask: Ask,
    turn: u64,
}

/// The fetch session of one follower node.
#[derive(Debug)]
struct Feed {
    session: i32,
    next: i32,
    conn: ConnId,
    broker_epoch: i64,
    open: BTreeMap<LogId, Opened>,
    /// Pending fetches that may have something to return.
    due: BTreeSet<LogId>,
    turns: u64,
    /// The request that is waiting for data.
    waiting: Option<Token>,
    /// A wakeup is scheduled for after this pass's writes.
    called: bool,
    /// A request is being served, so later ones are queued.
    busy: bool,
    queue: VecDeque<FeedRequest>,
}

/// The fetch sessions of all follower nodes.
#[derive(Debug, Default)]
pub struct Feeds {
    by_node: BTreeMap<NodeId, Feed>,
    sessions: i32,
}

impl Feeds {
    /// Starts a session, replacing the node's previous one.
    pub fn begin(&mut self, request: &FeedRequest) -> i32 {
        self.sessions = (self.sessions & (i32::MAX >> 1)) + 1;
        let feed = Feed {
            session: self.sessions,
            next: 1,
            conn: request.to.conn,
            broker_epoch: request.broker_epoch,
            open: BTreeMap::new(),
            due: BTreeSet::new(),
            turns: 0,
            waiting: None,
            called: false,
            busy: false,
            queue: VecDeque::new(),
        };
        self.by_node.insert(request.node, feed);
        self.sessions
    }

    /// Whether this is the session's next request. If so, advances the session epoch.
    pub fn goes_on(&mut self, request: &FeedRequest) -> bool {
        let feed = self.by_node.get_mut(&request.node);
        let Some(feed) = feed.filter(|feed| (feed.session, feed.next) == request.session) else { return false };
        feed.next = super::next_epoch(feed.next);
        feed.broker_epoch = request.broker_epoch;
        true
    }

    /// The id of a node's session, if it has one.
    pub fn session(&self, node: NodeId) -> Option<i32> {
        self.by_node.get(&node).map(|feed| feed.session)
    }

    /// Records a follower's position.
    pub fn say(&mut self, node: NodeId, log: LogId, ask: Ask) {
        let Some(feed) = self.by_node.get_mut(&node) else { return };
        feed.turns += 1;
        feed.open.insert(log, Opened { ask, turn: feed.turns });
        feed.due.insert(log);
    }

    /// Takes the pending fetches that may have something to return, oldest first.
    pub fn take_due(&mut self, node: NodeId) -> Vec<(LogId, Opened)> {
        let Some(feed) = self.by_node.get_mut(&node) else { return Vec::new() };
        feed.waiting = None;
        let due = std::mem::take(&mut feed.due);
        let mut due: Vec<(LogId, Opened)> =
            due.into_iter().filter_map(|log| Some((log, *feed.open.get(&log)?))).collect();
        due.sort_by_key(|(_, open)| open.turn);
        due
    }

    /// Marks a pending fetch as still having something to return.
    pub fn put_back(&mut self, node: NodeId, log: LogId) {
        if let Some(feed) = self.by_node.get_mut(&node) {
            feed.due.insert(log);
        }
    }

    /// Records the high watermark and log start offset sent to the follower.
    pub fn told(&mut self, node: NodeId, log: LogId, told: (Offset, Offset)) {
        if let Some(open) = self.by_node.get_mut(&node).and_then(|feed| feed.open.get_mut(&log)) {
            open.ask.told = told;
        }
    }

    /// Completes a pending fetch.
    pub fn answered(&mut self, node: NodeId, log: LogId) {
        if let Some(feed) = self.by_node.get_mut(&node) {
            feed.open.remove(&log);
        }
    }

    /// The pending fetches for a log, as node, broker epoch and position.
    pub fn asks_for(&self, log: LogId) -> Vec<(NodeId, i64, Ask)> {
        let ask = |(node, feed): (&NodeId, &Feed)| Some((*node, feed.broker_epoch, feed.open.get(&log)?.ask));
        self.by_node.iter().filter_map(ask).collect()
    }

    /// Drops the sessions of a closed connection.
    pub fn disconnected(&mut self, conn: ConnId) {
        self.by_node.retain(|_, feed| feed.conn != conn);
    }

    /// Returns the request if it can be served immediately. Otherwise queues it and returns `None`.
    fn enter(&mut self, request: FeedRequest) -> Option<FeedRequest> {
        match self.by_node.get_mut(&request.node).filter(|feed| feed.busy && feed.conn == request.to.conn) {
            Some(feed) if feed.queue.len() < QUEUED_MAX => {
                feed.queue.push_back(request);
                None
            }
            _ => Some(request),
        }
    }
}

impl Broker {
    /// Admits a follower's request in order. If its previous request is still waiting, that one is answered first with
    /// the available data.
    pub fn feed(&mut self, request: FeedRequest, out: &mut Vec<Effect<'_>>) -> Option<FeedRequest> {
        let token = self.feeds.by_node.get_mut(&request.node).and_then(|feed| feed.waiting.take());
        if let Some(waiting) = token.and_then(|token| self.parked.take(token)) {
            self.run_late(0, waiting, out);
        }
        self.feeds.enter(request)
    }

    /// Marks a session as busy while its request waits for storage.
    pub fn feed_reads(&mut self, node: NodeId) {
        if let Some(feed) = self.feeds.by_node.get_mut(&node) {
            feed.busy = true;
        }
    }

    /// Returns the next queued request, once the current one is answered or delayed.
    pub fn feed_next(&mut self, node: NodeId) -> Option<FeedRequest> {
        let feed = self.feeds.by_node.get_mut(&node)?;
        feed.busy = false;
        feed.queue.pop_front()
    }

    /// Delays a request until there is new data.
    pub fn park_feed(&mut self, node: NodeId, deadline: Millis, then: Then<Woken>) {
        let token = self.parked.put(Waiting::Any { logs: Vec::new(), then }, Some(deadline));
        if let Some(feed) = self.feeds.by_node.get_mut(&node) {
            feed.waiting = Some(token);
        }
    }

    /// Marks a log's high watermark or start offset as changed, without waking any follower.
    pub(super) fn feeds_have_news(&mut self, log: LogId) {
        for feed in self.feeds.by_node.values_mut().filter(|feed| feed.open.contains_key(&log)) {
            feed.due.insert(log);
        }
    }

    /// The log has grown to `end`: answers followers waiting below that offset, after all writes of this pass.
    pub(super) fn feeds_grow(&mut self, log: LogId, end: Offset, out: &mut Vec<Effect<'_>>) {
        let mut calls = Vec::new();
        for (node, feed) in &mut self.feeds.by_node {
            let Some(open) = feed.open.get(&log) else { continue };
            feed.due.insert(log);
            if open.ask.offset < end && feed.waiting.is_some() && !std::mem::replace(&mut feed.called, true) {
                calls.push(*node);
            }
        }
        for node in calls {
            // Storage answers queries after its pending writes, so an empty query marks the end of this pass.
            let then = move |broker: &mut Broker, _, out: &mut Vec<Effect<'_>>| broker.wake_feed(node, out);
            self.ask(Question::Locate { reads: Vec::new(), max_bytes: 0 }, Box::new(then), out);
        }
    }

    fn wake_feed(&mut self, node: NodeId, out: &mut Vec<Effect<'_>>) {
        let Some(feed) = self.feeds.by_node.get_mut(&node) else { return };
        feed.called = false;
        let token = feed.waiting.take();
        if let Some(Waiting::Any { then, .. }) = token.and_then(|token| self.parked.take(token)) {
            then(self, Woken::Grown, out);
        }
    }

    /// Answers the waiting followers of a log immediately, even without records.
    pub(super) fn feeds_tell(&mut self, log: LogId, out: &mut Vec<Effect<'_>>) {
        let feeds = self.feeds.by_node.values_mut().filter(|feed| feed.open.contains_key(&log));
        let tokens: Vec<Token> = feeds.filter_map(|feed| feed.waiting.take()).collect();
        for token in tokens {
            if let Some(Waiting::Any { then, .. }) = self.parked.take(token) {
                then(self, Woken::Late, out);
            }
        }
    }

    /// Reapplies the pending fetch positions after the leader has lost its follower state. Followers have no reason to
    /// resend them.
    pub(super) fn hear_followers_again(&mut self, log: LogId, out: &mut Vec<Effect<'_>>) {
        for (node, broker_epoch, ask) in self.feeds.asks_for(log) {
            if self.leader_at(log, ask.epoch).is_ok_and(|leader| agrees(leader, &ask)) {
                // Only a previous incarnation of the node is rejected here.
                let _ = self.fetched_by(log, node, broker_epoch, (ask.start, ask.offset), out);
            }
        }
    }
}

/// The epoch and offset at which a follower's log diverges, or may diverge, from the leader's.
pub fn parting(leader: &Leader, ask: &Ask) -> Option<(Epoch, Offset)> {
    if ask.last_epoch < 0 {
        return None;
    }
    // The follower's last records are not known to be committed, and the leader has deleted that range with its epochs.
    // If the records differed, the follower would later treat producer retries as duplicates and acknowledge records
    // that no replica has.
    let is_in_doubt = ask.offset == leader.start()
        && ask.told.0 < ask.offset
        && leader.epochs().end_of(ask.last_epoch, leader.end()).is_none();
    leader.diverging(ask.last_epoch, ask.offset).or(is_in_doubt.then_some((ask.last_epoch, ask.offset)))
}

/// Whether a follower's log is a prefix of the leader's.
pub fn agrees(leader: &Leader, ask: &Ask) -> bool {
    (parting(leader, ask).is_none() || Flaw::EarlierFetchCounted.is_planted())
        && ask.offset >= leader.start()
        && ask.offset <= leader.appended()
}
