//! The leader side of replication: one fetch session per follower node (KIP-227).
//!
//! - A follower sends its position in a partition once. That fetch stays pending until it is completed with records, an
//!   error or a diverging epoch. The follower then sends its position again.
//! - A response examines only partitions that have changed, so idle partitions cost nothing.
//! - A node's requests are served in order, so a later request cannot affect the response to an earlier one.

use super::{Broker, ReplyTo};
use crate::event::{Effect, StorageQuery};
use crate::flaw::Flaw;
use crate::purgatory::{Callback, Token, Waiting, WakeReason};
use crate::replica::Leader;
use crate::types::{ConnId, Epoch, LogId, Millis, NodeId, Offset, Partition, TopicId};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Maximum number of queued requests per node. A well-behaved follower stays below it.
const QUEUED_MAX: usize = 8;

/// A follower's position in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchPosition {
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
    pub known_offsets: (Offset, Offset),
    pub max_bytes: u32,
}

/// A follower's Fetch request.
#[derive(Debug)]
pub struct FollowerFetchRequest {
    pub to: ReplyTo,
    pub node: NodeId,
    pub broker_epoch: i64,
    /// Session id and session epoch. Epoch 0 starts a new session.
    pub session: (i32, i32),
    /// Positions for partitions that are new to the session or whose last fetch was completed.
    pub positions: Vec<FetchPosition>,
    /// When the response is due at the latest.
    pub deadline: Millis,
    /// Respond as soon as this many bytes are available.
    pub min_bytes: u64,
    pub max_bytes: u32,
}

/// A partition fetch that has not been completed yet.
#[derive(Clone, Copy, Debug)]
pub struct PendingFetch {
    pub position: FetchPosition,
    order: u64,
}

/// The fetch session of one follower node.
#[derive(Debug)]
struct FollowerSession {
    session: i32,
    next_epoch: i32,
    conn: ConnId,
    broker_epoch: i64,
    pending: BTreeMap<LogId, PendingFetch>,
    /// Pending fetches that may have something to return.
    due: BTreeSet<LogId>,
    last_order: u64,
    /// The request that is waiting for data.
    waiting: Option<Token>,
    /// A wakeup is scheduled for after this pass's writes.
    wakeup_scheduled: bool,
    /// A request is being served, so later ones are queued.
    busy: bool,
    queue: VecDeque<FollowerFetchRequest>,
}

/// The fetch sessions of all follower nodes.
#[derive(Debug, Default)]
pub struct FollowerFetchSessions {
    by_node: BTreeMap<NodeId, FollowerSession>,
    last_session_id: i32,
}

impl FollowerFetchSessions {
    /// Starts a session, replacing the node's previous one.
    pub fn begin(&mut self, request: &FollowerFetchRequest) -> i32 {
        self.last_session_id = (self.last_session_id & (i32::MAX >> 1)) + 1;
        let feed = FollowerSession {
            session: self.last_session_id,
            next_epoch: 1,
            conn: request.to.conn,
            broker_epoch: request.broker_epoch,
            pending: BTreeMap::new(),
            due: BTreeSet::new(),
            last_order: 0,
            waiting: None,
            wakeup_scheduled: false,
            busy: false,
            queue: VecDeque::new(),
        };
        self.by_node.insert(request.node, feed);
        self.last_session_id
    }

    /// Whether this is the session's next request. If so, advances the session epoch.
    pub fn advance(&mut self, request: &FollowerFetchRequest) -> bool {
        let feed = self.by_node.get_mut(&request.node);
        let Some(feed) = feed.filter(|feed| (feed.session, feed.next_epoch) == request.session) else { return false };
        feed.next_epoch = super::next_epoch(feed.next_epoch);
        feed.broker_epoch = request.broker_epoch;
        true
    }

    /// The id of a node's session, if it has one.
    pub fn session(&self, node: NodeId) -> Option<i32> {
        self.by_node.get(&node).map(|feed| feed.session)
    }

    /// Records a follower's position.
    pub fn set_position(&mut self, node: NodeId, log: LogId, ask: FetchPosition) {
        let Some(feed) = self.by_node.get_mut(&node) else { return };
        feed.last_order += 1;
        feed.pending.insert(log, PendingFetch { position: ask, order: feed.last_order });
        feed.due.insert(log);
    }

    /// Takes the pending fetches that may have something to return, oldest first.
    pub fn take_due(&mut self, node: NodeId) -> Vec<(LogId, PendingFetch)> {
        let Some(feed) = self.by_node.get_mut(&node) else { return Vec::new() };
        feed.waiting = None;
        let due = std::mem::take(&mut feed.due);
        let mut due: Vec<(LogId, PendingFetch)> =
            due.into_iter().filter_map(|log| Some((log, *feed.pending.get(&log)?))).collect();
        due.sort_by_key(|(_, open)| open.order);
        due
    }

    /// Marks a pending fetch as still having something to return.
    pub fn mark_due(&mut self, node: NodeId, log: LogId) {
        if let Some(feed) = self.by_node.get_mut(&node) {
            feed.due.insert(log);
        }
    }

    /// Records the high watermark and log start offset sent to the follower.
    pub fn set_known_offsets(&mut self, node: NodeId, log: LogId, told: (Offset, Offset)) {
        if let Some(open) = self.by_node.get_mut(&node).and_then(|feed| feed.pending.get_mut(&log)) {
            open.position.known_offsets = told;
        }
    }

    /// Completes a pending fetch.
    pub fn complete(&mut self, node: NodeId, log: LogId) {
        if let Some(feed) = self.by_node.get_mut(&node) {
            feed.pending.remove(&log);
        }
    }

    /// The pending fetches for a log, as node, broker epoch and position.
    pub fn positions_for(&self, log: LogId) -> Vec<(NodeId, i64, FetchPosition)> {
        let ask = |(node, feed): (&NodeId, &FollowerSession)| {
            Some((*node, feed.broker_epoch, feed.pending.get(&log)?.position))
        };
        self.by_node.iter().filter_map(ask).collect()
    }

    /// Drops the sessions of a closed connection.
    pub fn disconnected(&mut self, conn: ConnId) {
        self.by_node.retain(|_, feed| feed.conn != conn);
    }

    /// Returns the request if it can be served immediately. Otherwise queues it and returns `None`.
    fn admit(&mut self, request: FollowerFetchRequest) -> Option<FollowerFetchRequest> {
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
    pub fn admit_follower_fetch(
        &mut self,
        request: FollowerFetchRequest,
        out: &mut Vec<Effect<'_>>,
    ) -> Option<FollowerFetchRequest> {
        let token = self.follower_sessions.by_node.get_mut(&request.node).and_then(|feed| feed.waiting.take());
        if let Some(waiting) = token.and_then(|token| self.purgatory.take(token)) {
            self.expire_request(0, waiting, out);
        }
        self.follower_sessions.admit(request)
    }

    /// Marks a session as busy while its request waits for storage.
    pub fn mark_follower_fetch_busy(&mut self, node: NodeId) {
        if let Some(feed) = self.follower_sessions.by_node.get_mut(&node) {
            feed.busy = true;
        }
    }

    /// Returns the next queued request, once the current one is answered or delayed.
    pub fn next_follower_fetch(&mut self, node: NodeId) -> Option<FollowerFetchRequest> {
        let feed = self.follower_sessions.by_node.get_mut(&node)?;
        feed.busy = false;
        feed.queue.pop_front()
    }

    /// Delays a request until there is new data.
    pub fn delay_follower_fetch(&mut self, node: NodeId, deadline: Millis, then: Callback<WakeReason>) {
        let token = self.purgatory.put(Waiting::Any { logs: Vec::new(), then }, Some(deadline));
        if let Some(feed) = self.follower_sessions.by_node.get_mut(&node) {
            feed.waiting = Some(token);
        }
    }

    /// Marks a log's high watermark or start offset as changed, without waking any follower.
    pub(super) fn mark_follower_fetches_due(&mut self, log: LogId) {
        for feed in self.follower_sessions.by_node.values_mut().filter(|feed| feed.pending.contains_key(&log)) {
            feed.due.insert(log);
        }
    }

    /// The log has grown to `end`: answers followers waiting below that offset, after all writes of this pass.
    pub(super) fn schedule_follower_wakeups(&mut self, log: LogId, end: Offset, out: &mut Vec<Effect<'_>>) {
        let mut calls = Vec::new();
        for (node, feed) in &mut self.follower_sessions.by_node {
            let Some(open) = feed.pending.get(&log) else { continue };
            feed.due.insert(log);
            if open.position.offset < end
                && feed.waiting.is_some()
                && !std::mem::replace(&mut feed.wakeup_scheduled, true)
            {
                calls.push(*node);
            }
        }
        for node in calls {
            // Storage answers queries after its pending writes, so an empty query marks the end of this pass.
            let then = move |broker: &mut Broker, _, out: &mut Vec<Effect<'_>>| broker.wake_follower_fetch(node, out);
            self.query_storage(StorageQuery::Locate { reads: Vec::new(), max_bytes: 0 }, Box::new(then), out);
        }
    }

    fn wake_follower_fetch(&mut self, node: NodeId, out: &mut Vec<Effect<'_>>) {
        let Some(feed) = self.follower_sessions.by_node.get_mut(&node) else { return };
        feed.wakeup_scheduled = false;
        let token = feed.waiting.take();
        if let Some(Waiting::Any { then, .. }) = token.and_then(|token| self.purgatory.take(token)) {
            then(self, WakeReason::Grown, out);
        }
    }

    /// Answers the waiting followers of a log immediately, even without records.
    pub(super) fn complete_follower_fetches(&mut self, log: LogId, out: &mut Vec<Effect<'_>>) {
        let feeds = self.follower_sessions.by_node.values_mut().filter(|feed| feed.pending.contains_key(&log));
        let tokens: Vec<Token> = feeds.filter_map(|feed| feed.waiting.take()).collect();
        for token in tokens {
            if let Some(Waiting::Any { then, .. }) = self.purgatory.take(token) {
                then(self, WakeReason::Late, out);
            }
        }
    }

    /// Reapplies the pending fetch positions after the leader has lost its follower state. Followers have no reason to
    /// resend them.
    pub(super) fn reapply_follower_positions(&mut self, log: LogId, out: &mut Vec<Effect<'_>>) {
        for (node, broker_epoch, ask) in self.follower_sessions.positions_for(log) {
            if self.leader_at(log, ask.epoch).is_ok_and(|leader| is_prefix_of_leader(leader, &ask)) {
                // Only a previous incarnation of the node is rejected here.
                let _ = self.record_follower_fetch(log, node, broker_epoch, (ask.start, ask.offset), out);
            }
        }
    }
}

/// The epoch and offset at which a follower's log diverges, or may diverge, from the leader's.
pub fn diverging_epoch(leader: &Leader, ask: &FetchPosition) -> Option<(Epoch, Offset)> {
    if ask.last_epoch < 0 {
        return None;
    }
    // The follower's last records are not known to be committed, and the leader has deleted that range with its epochs.
    // If the records differed, the follower would later treat producer retries as duplicates and acknowledge records
    // that no replica has.
    let is_in_doubt = ask.offset == leader.start()
        && ask.known_offsets.0 < ask.offset
        && leader.epochs().end_of(ask.last_epoch, leader.end()).is_none();
    leader.diverging(ask.last_epoch, ask.offset).or(is_in_doubt.then_some((ask.last_epoch, ask.offset)))
}

/// Whether a follower's log is a prefix of the leader's.
pub fn is_prefix_of_leader(leader: &Leader, ask: &FetchPosition) -> bool {
    (diverging_epoch(leader, ask).is_none() || Flaw::EarlierFetchCounted.is_planted())
        && ask.offset >= leader.start()
        && ask.offset <= leader.appended()
}
