//! What followers elsewhere want of the partitions led here: one feed a node, as a fetch session (KIP-227).
//!
//! - A follower says once where it stands with a partition. That ask is open until it is answered: with records, with an
//!   error, or with where the logs part. Then it is said again.
//! - An answer looks only at asks that have news, so that a quiet partition costs nothing.
//! - A node's requests are answered one after the other: what a later one says changes no answer to an earlier one.

use super::{Broker, ReplyTo};
use crate::event::{Effect, Question};
use crate::flaw::Flaw;
use crate::parked::{Then, Token, Waiting, Woken};
use crate::replica::Leader;
use crate::types::{ConnId, Epoch, LogId, Millis, NodeId, Offset, Partition, TopicId};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Requests of one node that wait for their turn; a node that sends more does not keep to the rules.
const QUEUED_MAX: usize = 8;

/// Where a follower stands with a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ask {
    /// The topic.
    pub topic: TopicId,
    /// The partition.
    pub partition: Partition,
    /// It has everything below.
    pub offset: Offset,
    /// The leader epoch of its last record; -1 without one.
    pub last_epoch: Epoch,
    /// The leader epoch it is in.
    pub epoch: Epoch,
    /// Where its log begins.
    pub start: Offset,
    /// The high watermark that it knows, and the start of its log; then what it was told of them.
    pub told: (Offset, Offset),
    /// Bytes at most.
    pub max_bytes: u32,
}

/// A request for more.
#[derive(Debug)]
pub struct FeedRequest {
    /// Whom to answer.
    pub to: ReplyTo,
    /// The node.
    pub node: NodeId,
    /// The epoch of its registration.
    pub broker_epoch: i64,
    /// The session, and the request's number in it; number 0 begins one.
    pub session: (i32, i32),
    /// Where it stands with partitions that were answered for, or never said.
    pub asks: Vec<Ask>,
    /// To be answered by then.
    pub deadline: Millis,
    /// Bytes that make an answer worth its while.
    pub min_bytes: u64,
    /// Bytes at most.
    pub max_bytes: u32,
}

/// An ask that is open.
#[derive(Clone, Copy, Debug)]
pub struct Opened {
    /// What was said.
    pub ask: Ask,
    turn: u64,
}

/// One node's.
#[derive(Debug)]
struct Feed {
    session: i32,
    next: i32,
    conn: ConnId,
    broker_epoch: i64,
    open: BTreeMap<LogId, Opened>,
    /// Asks that there may be news for.
    due: BTreeSet<LogId>,
    turns: u64,
    /// The request that waits for news.
    waiting: Option<Token>,
    /// It is to be looked at once this pass has written all that it writes.
    called: bool,
    /// A request is being answered: others wait.
    busy: bool,
    queue: VecDeque<FeedRequest>,
}

/// All feeds.
#[derive(Debug, Default)]
pub struct Feeds {
    by_node: BTreeMap<NodeId, Feed>,
    sessions: i32,
}

impl Feeds {
    /// Begins a session, in the place of the one before.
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

    /// Whether this is the session's next request; it counts as taken then.
    pub fn goes_on(&mut self, request: &FeedRequest) -> bool {
        let feed = self.by_node.get_mut(&request.node);
        let Some(feed) = feed.filter(|feed| (feed.session, feed.next) == request.session) else { return false };
        feed.next = super::next_epoch(feed.next);
        feed.broker_epoch = request.broker_epoch;
        true
    }

    /// The session of a node, while it has one.
    pub fn session(&self, node: NodeId) -> Option<i32> {
        self.by_node.get(&node).map(|feed| feed.session)
    }

    /// Takes in where a follower stands.
    pub fn say(&mut self, node: NodeId, log: LogId, ask: Ask) {
        let Some(feed) = self.by_node.get_mut(&node) else { return };
        feed.turns += 1;
        feed.open.insert(log, Opened { ask, turn: feed.turns });
        feed.due.insert(log);
    }

    /// Asks that there may be news for, each once, those first that have waited longest.
    pub fn take_due(&mut self, node: NodeId) -> Vec<(LogId, Opened)> {
        let Some(feed) = self.by_node.get_mut(&node) else { return Vec::new() };
        feed.waiting = None;
        let due = std::mem::take(&mut feed.due);
        let mut due: Vec<(LogId, Opened)> =
            due.into_iter().filter_map(|log| Some((log, *feed.open.get(&log)?))).collect();
        due.sort_by_key(|(_, open)| open.turn);
        due
    }

    /// There is still something for an ask.
    pub fn put_back(&mut self, node: NodeId, log: LogId) {
        if let Some(feed) = self.by_node.get_mut(&node) {
            feed.due.insert(log);
        }
    }

    /// The follower is told high watermark and log start.
    pub fn told(&mut self, node: NodeId, log: LogId, told: (Offset, Offset)) {
        if let Some(open) = self.by_node.get_mut(&node).and_then(|feed| feed.open.get_mut(&log)) {
            open.ask.told = told;
        }
    }

    /// An ask is answered.
    pub fn answered(&mut self, node: NodeId, log: LogId) {
        if let Some(feed) = self.by_node.get_mut(&node) {
            feed.open.remove(&log);
        }
    }

    /// What followers of a log have said of it last: node, broker epoch, ask.
    pub fn asks_for(&self, log: LogId) -> Vec<(NodeId, i64, Ask)> {
        let ask = |(node, feed): (&NodeId, &Feed)| Some((*node, feed.broker_epoch, feed.open.get(&log)?.ask));
        self.by_node.iter().filter_map(ask).collect()
    }

    /// A connection is gone, and what was asked on it.
    pub fn disconnected(&mut self, conn: ConnId) {
        self.by_node.retain(|_, feed| feed.conn != conn);
    }

    /// A request begins to be answered; a later one waits in line. `None` where this one has to wait.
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
    /// Takes a follower's request in its turn: the one before, where it still waits, is answered with what there is.
    pub fn feed(&mut self, request: FeedRequest, out: &mut Vec<Effect<'_>>) -> Option<FeedRequest> {
        let token = self.feeds.by_node.get_mut(&request.node).and_then(|feed| feed.waiting.take());
        if let Some(waiting) = token.and_then(|token| self.parked.take(token)) {
            self.run_late(0, waiting, out);
        }
        self.feeds.enter(request)
    }

    /// A request is being answered, and needs to look into files for that.
    pub fn feed_reads(&mut self, node: NodeId) {
        if let Some(feed) = self.feeds.by_node.get_mut(&node) {
            feed.busy = true;
        }
    }

    /// A request is answered, or waits: the next one in line.
    pub fn feed_next(&mut self, node: NodeId) -> Option<FeedRequest> {
        let feed = self.feeds.by_node.get_mut(&node)?;
        feed.busy = false;
        feed.queue.pop_front()
    }

    /// A request waits for news.
    pub fn park_feed(&mut self, node: NodeId, deadline: Millis, then: Then<Woken>) {
        let token = self.parked.put(Waiting::Any { logs: Vec::new(), then }, Some(deadline));
        if let Some(feed) = self.feeds.by_node.get_mut(&node) {
            feed.waiting = Some(token);
        }
    }

    /// Something can be said of a log that is of no hurry: its high watermark, or its start.
    pub(super) fn feeds_have_news(&mut self, log: LogId) {
        for feed in self.feeds.by_node.values_mut().filter(|feed| feed.open.contains_key(&log)) {
            feed.due.insert(log);
        }
    }

    /// A log reaches `end`: who waits for records below that is answered, once everything that this pass writes is written.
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
            // Storage answers after what it is doing: an answer to no question is the end of this pass's writes.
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

    /// Followers of a log hear at once what is new of it, records or not.
    pub(super) fn feeds_tell(&mut self, log: LogId, out: &mut Vec<Effect<'_>>) {
        let feeds = self.feeds.by_node.values_mut().filter(|feed| feed.open.contains_key(&log));
        let tokens: Vec<Token> = feeds.filter_map(|feed| feed.waiting.take()).collect();
        for token in tokens {
            if let Some(Waiting::Any { then, .. }) = self.parked.take(token) {
                then(self, Woken::Late, out);
            }
        }
    }

    /// What the followers of a log have said counts again: it was forgotten here, and they have no reason to repeat it.
    pub(super) fn hear_followers_again(&mut self, log: LogId, out: &mut Vec<Effect<'_>>) {
        for (node, broker_epoch, ask) in self.feeds.asks_for(log) {
            if self.leader_at(log, ask.epoch).is_ok_and(|leader| agrees(leader, &ask)) {
                // Who is refused here is an earlier life of that node.
                let _ = self.fetched_by(log, node, broker_epoch, (ask.start, ask.offset), out);
            }
        }
    }
}

/// Where a follower's log parts from the leader's, if it does, or may.
pub fn parting(leader: &Leader, ask: &Ask) -> Option<(Epoch, Offset)> {
    if ask.last_epoch < 0 {
        return None;
    }
    // Its last records are not known to be committed, and what stood in their place here is deleted, epochs and all. If they
    // were others, it would go on to take their producers' retries for duplicates, and acknowledge what nobody has.
    let is_in_doubt = ask.offset == leader.start()
        && ask.told.0 < ask.offset
        && leader.epochs().end_of(ask.last_epoch, leader.end()).is_none();
    leader.diverging(ask.last_epoch, ask.offset).or(is_in_doubt.then_some((ask.last_epoch, ask.offset)))
}

/// Whether a follower's log is a beginning of the leader's.
pub fn agrees(leader: &Leader, ask: &Ask) -> bool {
    (parting(leader, ask).is_none() || Flaw::EarlierFetchCounted.is_planted())
        && ask.offset >= leader.start()
        && ask.offset <= leader.appended()
}
