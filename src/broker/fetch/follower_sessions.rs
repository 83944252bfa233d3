//! The leader side of replication: one fetch session per follower node (KIP-227).
//!
//! - A follower sends its position in a partition once. That fetch stays pending until it is completed with records, an
//!   error or a diverging epoch. The follower then sends its position again.
//! - A response examines only partitions that have changed, so idle partitions cost nothing.
//! - A node's requests are served in order, so a later request cannot affect the response to an earlier one.

use super::SyncedPart;
use super::contact::FollowerContact;
use crate::broker::continuation::StorageCall;
use crate::broker::purgatory::{Callback, Token, Waiting, WakeReason};
use crate::broker::{Cx, ReplicaManager, ReplyTo};
use kq_base::collections::{CollectMap, LookupMap};
use kq_base::event::StorageQuery;
use kq_base::simulation::Flaw;
use kq_base::types::{ConnId, Epoch, LogId, Millis, NodeId, Offset, Partition, TopicId};
use kq_replica::Leader;
use std::collections::{BTreeMap, VecDeque};

/// Maximum number of queued requests per node. A well-behaved follower stays below it.
const QUEUED_MAX: usize = 8;
/// How often a follower that stays behind gets a partition's producers again. The list may be longer than the records.
const PRODUCER_LIST_INTERVAL_MS: Millis = 60_000;

/// A follower's position in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FetchPosition {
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
pub(crate) struct FollowerFetchRequest {
    pub to: ReplyTo,
    pub node: NodeId,
    pub broker_epoch: i64,
    /// Session id and session epoch. Epoch 0 starts a new session.
    pub session: (i32, i32),
    /// Positions for partitions that are new to the session or whose last fetch was completed, each with its synced offset.
    pub positions: Vec<(FetchPosition, Offset)>,
    /// The partitions that have synced more of what they had at their last position.
    pub syncs: Vec<SyncedPart>,
    /// When the response is due at the latest.
    pub deadline: Millis,
    /// Respond as soon as this many bytes are available.
    pub min_bytes: u64,
    pub max_bytes: u32,
}

/// A partition fetch that has not been completed yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingFetch {
    pub position: FetchPosition,
    /// The offset that every member has synced, as last sent to the follower.
    pub(crate) known_synced_by_all: Option<Offset>,
    synced: Offset,
    order: u64,
    /// The partition is in its session's `due`.
    is_due: bool,
}

/// The last list of a partition's producers that a follower was sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SentProducerList {
    /// The log's generation and its leader epoch.
    pub leadership: (u32, Epoch),
    /// The list covers the batches below this offset.
    pub below: Offset,
    pub sent_at: Millis,
    /// The fetch offset of the last response that had the list or referred to it.
    pub fetch_offset: Offset,
}

/// The fetch session of one follower node.
#[derive(Debug)]
struct FollowerSession {
    session: i32,
    next_epoch: i32,
    conn: ConnId,
    broker_epoch: i64,
    pending: LookupMap<LogId, PendingFetch>,
    /// The keys of `pending` by partition. A reassignment can remove a log, or give its partition another one.
    logs: LookupMap<(TopicId, Partition), LogId>,
    /// Pending fetches that may have something to return, and some that are completed.
    due: Vec<LogId>,
    last_order: u64,
    producer_lists: LookupMap<LogId, SentProducerList>,
    /// The request that is waiting for data.
    waiting: Option<Token>,
    /// A wakeup is scheduled for after this pass's writes.
    wakeup_scheduled: bool,
    /// A request is being served, so later ones are queued.
    busy: bool,
    queue: VecDeque<FollowerFetchRequest>,
}

impl FollowerSession {
    /// Returns the position of the log's pending fetch, if there is one.
    fn mark_due(&mut self, log: LogId) -> Option<&FetchPosition> {
        let pending = self.pending.get_mut(&log)?;
        if !std::mem::replace(&mut pending.is_due, true) {
            self.due.push(log);
        }
        Some(&pending.position)
    }
}

/// The fetch sessions of all follower nodes.
#[derive(Debug, Default)]
pub(crate) struct FollowerFetchSessions {
    by_node: BTreeMap<NodeId, FollowerSession>,
    last_session_id: i32,
    contact: FollowerContact,
}

impl FollowerFetchSessions {
    /// Starts a session, replacing the node's previous one.
    pub(crate) fn begin(&mut self, request: &FollowerFetchRequest) -> i32 {
        self.last_session_id = (self.last_session_id & (i32::MAX >> 1)) + 1;
        let follower = FollowerSession {
            session: self.last_session_id,
            next_epoch: 1,
            conn: request.to.conn,
            broker_epoch: request.broker_epoch,
            pending: LookupMap::default(),
            logs: LookupMap::default(),
            due: Vec::new(),
            last_order: 0,
            producer_lists: LookupMap::default(),
            waiting: None,
            wakeup_scheduled: false,
            busy: false,
            queue: VecDeque::new(),
        };
        self.by_node.insert(request.node, follower);
        self.last_session_id
    }

    /// Whether this is the session's next request. If so, advances the session epoch.
    pub(crate) fn advance(&mut self, request: &FollowerFetchRequest) -> bool {
        let follower = self.by_node.get_mut(&request.node);
        let Some(follower) = follower.filter(|follower| (follower.session, follower.next_epoch) == request.session)
        else {
            return false;
        };
        follower.next_epoch = super::next_epoch(follower.next_epoch);
        follower.broker_epoch = request.broker_epoch;
        true
    }

    /// The id of a node's session, if it has one.
    pub(crate) fn session(&self, node: NodeId) -> Option<i32> {
        self.by_node.get(&node).map(|follower| follower.session)
    }

    /// Notes the followers whose sessions have advanced since the last call. Returns those that were silent before.
    pub(crate) fn check_contact(&mut self) -> Vec<NodeId> {
        let sessions = self.by_node.iter().map(|(node, follower)| (*node, (follower.session, follower.next_epoch)));
        self.contact.check(sessions.collect_map())
    }

    /// Like [`Self::is_fetching`], but also counts the fetches since the last check.
    pub(crate) fn is_live(&self, node: NodeId) -> bool {
        self.contact.is_live(node, self.by_node.get(&node).map(|follower| (follower.session, follower.next_epoch)))
    }

    /// Whether a follower has recently sent a fetch.
    pub(crate) fn is_fetching(&self, node: NodeId) -> bool {
        self.contact.is_fetching(node)
    }

    pub(super) fn is_any_fetching(&self) -> bool {
        self.contact.is_any_fetching()
    }

    /// Whether a follower waits for records of a log.
    pub(crate) fn is_pending(&self, node: NodeId, log: LogId) -> bool {
        self.by_node.get(&node).is_some_and(|follower| follower.pending.contains_key(&log))
    }

    /// Records a follower's position.
    pub(crate) fn set_position(&mut self, node: NodeId, log: LogId, position: FetchPosition, synced: Offset) {
        self.forget(node, &position);
        self.complete(node, log);
        let Some(follower) = self.by_node.get_mut(&node) else { return };
        follower.logs.insert((position.topic, position.partition), log);
        follower.last_order += 1;
        let order = follower.last_order;
        follower
            .pending
            .insert(log, PendingFetch { position, known_synced_by_all: None, synced, order, is_due: false });
        follower.mark_due(log);
    }

    pub(crate) fn set_synced(&mut self, node: NodeId, log: LogId, synced: SyncedPart) {
        let pending = self.by_node.get_mut(&node).and_then(|follower| follower.pending.get_mut(&log));
        if let Some(pending) = pending.filter(|pending| pending.position.epoch == synced.epoch) {
            pending.synced = pending.synced.max(synced.offset);
        }
    }

    /// Takes the pending fetches that may have something to return, oldest first.
    pub(crate) fn take_due(&mut self, node: NodeId) -> Vec<(LogId, PendingFetch)> {
        let Some(follower) = self.by_node.get_mut(&node) else { return Vec::new() };
        follower.waiting = None;
        let mut due = Vec::with_capacity(follower.due.len());
        for log in follower.due.drain(..) {
            if let Some(pending) = follower.pending.get_mut(&log).filter(|pending| pending.is_due) {
                pending.is_due = false;
                due.push((log, *pending));
            }
        }
        due.sort_unstable_by_key(|(_, pending)| pending.order);
        due
    }

    /// Marks a pending fetch as still having something to return.
    pub(crate) fn mark_due(&mut self, node: NodeId, log: LogId) {
        if let Some(follower) = self.by_node.get_mut(&node) {
            follower.mark_due(log);
        }
    }

    /// Records the high watermark and log start offset sent to the follower.
    pub(crate) fn set_known_offsets(&mut self, node: NodeId, log: LogId, offsets: (Offset, Offset)) {
        if let Some(pending) = self.by_node.get_mut(&node).and_then(|follower| follower.pending.get_mut(&log)) {
            pending.position.known_offsets = offsets;
        }
    }

    /// Records the offset that every member has synced, as sent to the follower.
    pub(crate) fn set_known_synced_by_all(&mut self, node: NodeId, log: LogId, offset: Option<Offset>) {
        if let Some(pending) = self.by_node.get_mut(&node).and_then(|follower| follower.pending.get_mut(&log)) {
            pending.known_synced_by_all = offset;
        }
    }

    /// Returns the `below` of an earlier list that the follower can still use. Otherwise the caller must send `new`.
    pub(crate) fn reuse_producer_list(&mut self, node: NodeId, log: LogId, new: SentProducerList) -> Option<Offset> {
        let lists = &mut self.by_node.get_mut(&node)?.producer_lists;
        // A follower that has not advanced has dropped the last response, or has begun again.
        let earlier = lists.get(&log).copied().filter(|earlier| {
            earlier.leadership == new.leadership
                && earlier.fetch_offset < new.fetch_offset
                && new.sent_at - earlier.sent_at < PRODUCER_LIST_INTERVAL_MS
        });
        lists.insert(log, SentProducerList { fetch_offset: new.fetch_offset, ..earlier.unwrap_or(new) });
        earlier.map(|earlier| earlier.below)
    }

    /// Completes a pending fetch.
    pub(crate) fn complete(&mut self, node: NodeId, log: LogId) {
        if let Some(follower) = self.by_node.get_mut(&node)
            && let Some(PendingFetch { position, .. }) = follower.pending.remove(&log)
        {
            follower.logs.remove(&(position.topic, position.partition));
        }
    }

    /// Drops the pending fetch that a new position replaces. The follower expects only one response for both.
    pub(crate) fn forget(&mut self, node: NodeId, position: &FetchPosition) {
        if let Some(follower) = self.by_node.get_mut(&node)
            && let Some(log) = follower.logs.remove(&(position.topic, position.partition))
        {
            follower.pending.remove(&log);
        }
    }

    /// The pending fetches for a log, each with its node and broker epoch.
    pub(crate) fn positions_for(&self, log: LogId) -> Vec<(NodeId, i64, PendingFetch)> {
        let pending = |(node, follower): (&NodeId, &FollowerSession)| {
            Some((*node, follower.broker_epoch, *follower.pending.get(&log)?))
        };
        self.by_node.iter().filter_map(pending).collect()
    }

    pub(crate) fn uses(&self, conn: ConnId) -> bool {
        self.by_node.values().any(|follower| follower.conn == conn)
    }

    /// Drops the sessions of a closed connection.
    pub(crate) fn disconnected(&mut self, conn: ConnId) {
        self.by_node.retain(|_, follower| follower.conn != conn);
    }

    /// Returns the request if it can be served immediately. Otherwise queues it and returns `None`.
    pub(crate) fn admit(&mut self, request: FollowerFetchRequest) -> Option<FollowerFetchRequest> {
        match self.by_node.get_mut(&request.node).filter(|follower| follower.busy && follower.conn == request.to.conn) {
            Some(follower) if follower.queue.len() < QUEUED_MAX => {
                follower.queue.push_back(request);
                None
            }
            _ => Some(request),
        }
    }

    /// Like [`Self::admit`], for a sync report. It waits only for queued requests, whose positions it may concern.
    pub(crate) fn admit_report(&mut self, report: FollowerFetchRequest) -> Option<FollowerFetchRequest> {
        let Some(follower) = self.by_node.get_mut(&report.node) else { return Some(report) };
        match follower.queue.back_mut() {
            None => return Some(report),
            Some(earlier) if earlier.session == report.session => earlier.syncs.extend(report.syncs),
            Some(_) => follower.queue.push_back(report),
        }
        None
    }
}

impl FollowerFetchSessions {
    /// Ends the wait of a node's delayed request, which is then answered with the available data.
    pub(crate) fn expire_waiting(&mut self, cx: &mut Cx<'_, '_>, node: NodeId) {
        if let Some(token) = self.by_node.get_mut(&node).and_then(|follower| follower.waiting.take()) {
            cx.complete_fetch(token, WakeReason::Late);
        }
    }

    /// Marks a session as busy while its request waits for storage.
    pub(crate) fn mark_follower_fetch_busy(&mut self, node: NodeId) {
        if let Some(follower) = self.by_node.get_mut(&node) {
            follower.busy = true;
        }
    }

    /// Returns the next queued request, once the current one is answered or delayed.
    pub(crate) fn next_follower_fetch(&mut self, node: NodeId) -> Option<FollowerFetchRequest> {
        let follower = self.by_node.get_mut(&node)?;
        follower.busy = false;
        follower.queue.pop_front()
    }

    /// Delays a request until there is new data.
    pub(crate) fn delay_follower_fetch(
        &mut self,
        cx: &mut Cx<'_, '_>,
        node: NodeId,
        deadline: Millis,
        operation: Callback<WakeReason>,
    ) {
        let token = cx.purgatory.put(Waiting::Fetch { operation }, Some(deadline));
        if let Some(follower) = self.by_node.get_mut(&node) {
            follower.waiting = Some(token);
        }
    }

    /// Marks a log's high watermark or start offset as changed, without waking any follower.
    pub(crate) fn mark_follower_fetches_due(&mut self, log: LogId) {
        for follower in self.by_node.values_mut() {
            follower.mark_due(log);
        }
    }

    /// The log has grown to `end`: answers followers waiting below that offset, after all writes of this pass.
    pub(crate) fn schedule_follower_wakeups(&mut self, cx: &mut Cx<'_, '_>, log: LogId, end: Offset) {
        for (node, follower) in &mut self.by_node {
            if follower.mark_due(log).is_some_and(|position| position.offset < end)
                && follower.waiting.is_some()
                && !std::mem::replace(&mut follower.wakeup_scheduled, true)
            {
                // Storage answers queries after its pending writes, so an empty query marks the end of this pass.
                let query = StorageQuery::Locate { reads: Vec::new(), max_bytes: 0 };
                cx.query_storage(query, StorageCall::WakeFollower(*node));
            }
        }
    }

    pub(crate) fn wake_follower_fetch(&mut self, cx: &mut Cx<'_, '_>, node: NodeId) {
        let Some(follower) = self.by_node.get_mut(&node) else { return };
        follower.wakeup_scheduled = false;
        if let Some(token) = follower.waiting.take() {
            cx.complete_fetch(token, WakeReason::Grown);
        }
    }

    /// Answers the waiting followers of a log immediately, even without records.
    pub(crate) fn complete_follower_fetches(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        let followers = self.by_node.values_mut().filter(|follower| follower.pending.contains_key(&log));
        followers
            .filter_map(|follower| follower.waiting.take())
            .for_each(|token| cx.complete_fetch(token, WakeReason::Late));
    }

    /// Reapplies the pending fetch positions after the leader has lost its follower state. Followers have no reason to
    /// resend them.
    pub(crate) fn reapply_follower_positions(&self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, log: LogId) {
        for (node, broker_epoch, PendingFetch { position, synced, .. }) in self.positions_for(log) {
            let leader = replicas.table().leader_at(log, position.epoch);
            if leader.is_ok_and(|leader| is_prefix_of_leader(leader, &position)) {
                // Only a previous incarnation of the node is rejected here.
                let has = (position.start, synced, position.offset);
                let _ = replicas.record_follower_fetch(cx, log, node, broker_epoch, has);
            }
        }
    }
}

/// The epoch and offset at which a follower's log diverges, or may diverge, from the leader's.
pub(crate) fn diverging_epoch(leader: &Leader, position: &FetchPosition) -> Option<(Epoch, Offset)> {
    if position.last_epoch < 0 {
        return None;
    }
    // The follower's last records are not known to be committed, and the leader has deleted that range with its epochs.
    // If the records differed, the follower would later treat producer retries as duplicates and acknowledge records
    // that no replica has.
    let is_unverifiable = position.offset == leader.start()
        && position.known_offsets.0 < position.offset
        && leader.epochs().end_of(position.last_epoch, leader.end()).is_none();
    match leader.diverging(position.last_epoch, position.offset) {
        None if is_unverifiable => Some((position.last_epoch, position.offset)),
        diverging => diverging,
    }
}

/// Whether a follower's log is a prefix of the leader's.
pub(crate) fn is_prefix_of_leader(leader: &Leader, position: &FetchPosition) -> bool {
    (diverging_epoch(leader, position).is_none() || Flaw::EarlierFetchCounted.is_planted())
        && position.offset >= leader.start()
        && position.offset <= leader.appended()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_has_one_pending_fetch_when_its_log_changes_or_goes() {
        let mut sessions = FollowerFetchSessions::default();
        let to = ReplyTo { conn: ConnId(1), slot: 0, version: 18, correlation_id: 0 };
        sessions.begin(&FollowerFetchRequest {
            to,
            node: 2,
            broker_epoch: 1,
            session: (0, 0),
            positions: Vec::new(),
            syncs: Vec::new(),
            deadline: 0,
            min_bytes: 1,
            max_bytes: 1,
        });
        let position = FetchPosition {
            topic: TopicId::default(),
            partition: 0,
            offset: 0,
            last_epoch: -1,
            epoch: 0,
            start: 0,
            known_offsets: (0, 0),
            max_bytes: 1,
        };
        sessions.set_position(2, LogId(1), position, 0);
        sessions.set_position(2, LogId(5), position, 0);
        sessions.set_position(2, LogId(5), position, 0);
        assert_eq!(sessions.take_due(2).iter().map(|(log, _)| *log).collect::<Vec<_>>(), [LogId(5)]);
        sessions.forget(2, &position);
        assert!(sessions.positions_for(LogId(5)).is_empty());
    }
}
