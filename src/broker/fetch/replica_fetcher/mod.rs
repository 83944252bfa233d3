//! The replica fetcher: one fetch session per leader (KIP-227). A follower sends its position in a partition once, and
//! again after that fetch is completed.
//!
//! One fetch to each leader is always in flight, waiting there for data. The next is sent once the data from the last
//! one is written, or after a bounded wait without those partitions. Partitions that become ready later go in a second
//! fetch, which makes the leader answer the first. A partition with an error backs off without delaying the others.
//!
//! A position says how much of it is synced. The rest follows in a later fetch, or in a report that leaves the waiting fetch
//! alone. The leader announces in each session which of these it understands. One that would take the fetch offset for the
//! synced one gets a position only after the sync.

mod next;

use super::contact::LeaderContact;
use super::leaders::Leaders;
use super::next_epoch;
use crate::broker::cluster::PeerAddresses;
use crate::broker::context::{Cx, NodeState};
use crate::broker::replica_manager::{ReplicaManager, Replicas, State};
use kq_base::collections::LookupMap;
use kq_base::event::Level;
use kq_base::types::{Epoch, ErrorCode, LogId, Millis, NodeId, Offset, Partition, TopicId};
use kq_meta::Image;
use kq_replica::{Position, ReplicaView};
use kq_step::Channel;
use std::collections::{BTreeSet, VecDeque};

/// Maximum number of in-flight fetches per leader.
const FETCHES_MAX: usize = 2;
/// Maximum time that a partition with unpersisted data delays the next fetch, in milliseconds.
const PERSIST_WAIT_MS: i64 = 100;
/// The same after a response below [`SMALL_RESPONSE_BYTES`]. That wait includes the sync, because one that is so quick
/// then needs no fetch of its own.
const SHORT_PERSIST_WAIT_MS: i64 = 1;
const SMALL_RESPONSE_BYTES: usize = 64 << 10;
/// Backoff after a connection failure, in milliseconds.
const RECONNECT_BACKOFF_MS: i64 = 50;
/// The session id with which a fetch asks for a new session (KIP-227).
const NO_SESSION_ID: i32 = 0;
/// The offset of a position that must be sent again. No log ends there, so the responses that still arrive are ignored.
const VOID_OFFSET: Offset = -1;

/// Fetch state for all leaders.
#[derive(Debug, Default)]
pub(crate) struct ReplicaFetcher {
    leaders: Leaders<LeaderFetchState>,
    /// This broker's epoch when the leaders went to sleep.
    broker_epoch: i64,
    /// Logs that have yet to send their position to their current leader.
    changed: BTreeSet<LogId>,
    correlation_id: i32,
    reports: Vec<SyncReport>,
}

/// Syncs for a leader whose fetch is waiting.
#[derive(Debug)]
pub(crate) struct SyncReport {
    pub leader: NodeId,
    pub session_id: i32,
    pub syncs: Vec<SyncedPart>,
}

/// Fetch state for one leader.
#[derive(Debug, Default)]
struct LeaderFetchState {
    /// Session id and next session epoch.
    session: (i32, i32),
    /// The broker epoch under which the positions were sent.
    broker_epoch: i64,
    /// In-flight requests, oldest first.
    sent: VecDeque<SentFetch>,
    /// Sequence number of the latest request.
    request_seq: u64,
    /// Positions that were sent and not yet completed.
    positions: LookupMap<(TopicId, Partition), FetchPart>,
    /// Logs that have a position to send.
    due: BTreeSet<LogId>,
    /// Logs waiting for an append or flush to complete. They delay the next fetch.
    unpersisted: BTreeSet<LogId>,
    /// The end of the delay for unpersisted logs.
    persist_deadline: Option<Millis>,
    /// The last response was small.
    awaits_syncs: bool,
    /// The leader has confirmed in this session that it reads the synced offsets, also from sync reports.
    reads_synced: bool,
    /// Logs that may have synced more than their position in `positions` says.
    synced: BTreeSet<LogId>,
    /// Number of unpersisted logs that have already used up the delay.
    slow: usize,
    /// Partitions in backoff, with its end. A stale entry is harmless: an unchanged position is not sent twice.
    backoffs: BTreeSet<(Millis, LogId)>,
    /// The end of the backoff for this leader.
    not_before: Option<Millis>,
    contact: LeaderContact,
}

/// An in-flight fetch request.
#[derive(Debug)]
pub(crate) struct SentFetch {
    pub correlation_id: i32,
    /// Session id and session epoch.
    pub session: (i32, i32),
    request_seq: u64,
    at: Millis,
}

/// Whether a partition's response applies to the latest position sent.
pub(crate) enum ResponseFreshness {
    /// The response is for this position.
    Current(FetchPart),
    /// A newer position has been sent.
    Stale,
}

/// A partition's position as sent to its leader.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct FetchPart {
    pub log: LogId,
    pub topic: TopicId,
    pub partition: Partition,
    pub position: Position,
    /// The log meets its durability setting below this offset, as last reported to the leader.
    pub synced: Offset,
    pub max_bytes: i32,
    generation: u32,
    /// This broker's epoch at the time.
    broker_epoch: i64,
    /// Sequence number of the request that carried it.
    request_seq: u64,
}

/// How far a follower has synced a partition in a leader epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SyncedPart {
    pub topic: TopicId,
    pub partition: Partition,
    pub epoch: Epoch,
    pub offset: Offset,
}

/// The positions of a fetch, and the syncs of the partitions that keep theirs.
type FetchParts = (Vec<FetchPart>, Vec<SyncedPart>);

impl ReplicaFetcher {
    /// Marks a log whose leader or position has changed, so that its position is sent.
    pub(crate) fn mark_changed(&mut self, log: LogId) {
        self.changed.insert(log);
    }

    /// Marks a follower's data as written, so that it can fetch again or report its sync.
    pub(crate) fn mark_persisted(&mut self, log: LogId, leader: NodeId, is_synced: bool) {
        let Some(state) = self.leaders.get_mut(leader).filter(|state| is_synced || state.reads_synced) else { return };
        if state.unpersisted.remove(&log) {
            state.due.insert(log);
        } else if state.reads_synced && !state.due.contains(&log) {
            state.synced.insert(log);
        }
    }

    /// The next time a timeout or backoff expires.
    pub(crate) fn deadline(&self, timeout_ms: i64) -> Option<Millis> {
        let awake = self.leaders.awake().filter_map(|(_, state)| state.deadline(timeout_ms));
        awake.chain(self.leaders.first_timeout(timeout_ms)).min()
    }

    /// The active brokers that have answered no fetch or no call for about a session timeout, and those that answer.
    pub(crate) fn leader_contact(&self, state: &NodeState) -> (Vec<NodeId>, Vec<NodeId>) {
        let select = |holds: fn(&LeaderContact) -> bool| -> Vec<NodeId> {
            let nodes = self.leaders.iter().filter(|(_, leader)| holds(&leader.contact)).map(|(node, _)| node);
            nodes.filter(|node| state.image.broker(*node).is_some_and(|broker| broker.is_active())).collect()
        };
        (select(LeaderContact::is_unreachable), select(LeaderContact::is_reachable))
    }

    pub(super) fn reaches_any_leader(&self) -> bool {
        self.leaders.iter().any(|(_, state)| state.contact.is_reachable())
    }

    /// Notes the leaders that have answered since the last call. Returns those whose channel must be reset.
    pub(crate) fn check_contact(&mut self, image: &Image, replicas: &Replicas) -> Vec<NodeId> {
        let mut silent = Vec::new();
        for (node, state) in self.leaders.wake_all() {
            let epoch = image.broker(node).filter(|broker| broker.is_active()).map(|broker| broker.epoch);
            if state.contact.check(epoch, replicas.followed_from(node).is_some()) {
                silent.push(node);
            }
        }
        silent
    }

    /// Leaders whose oldest fetch has timed out.
    pub(crate) fn timed_out(&mut self, now: Millis, timeout_ms: i64) -> Vec<NodeId> {
        if self.leaders.first_timeout(timeout_ms).is_some_and(|at| at <= now) {
            _ = self.leaders.wake_all();
        }
        let late =
            |state: &LeaderFetchState| state.sent.front().is_some_and(|sent| sent.at.saturating_add(timeout_ms) <= now);
        self.leaders.awake().filter(|(_, state)| late(state)).map(|(node, _)| node).collect()
    }

    /// A connection has failed while calls on it were waiting.
    pub(crate) fn on_call_failure(&mut self, node: NodeId, channel: Channel) {
        self.leaders.get_or_insert(node).contact.on_call_failure(channel);
    }

    pub(crate) fn on_call_response(&mut self, node: NodeId, channel: Channel) {
        if self.leaders.get(node).is_some_and(|state| state.contact.has_failed_calls()) {
            self.leaders.get_or_insert(node).contact.on_call_response(channel);
        }
    }
}

impl LeaderFetchState {
    fn deadline(&self, timeout_ms: i64) -> Option<Millis> {
        let timeout = self.sent.front().map(|sent| sent.at.saturating_add(timeout_ms));
        let is_waiting = !self.unpersisted.is_empty() || !self.due.is_empty();
        let persist = if is_waiting { self.persist_deadline } else { None };
        let backoff = self.backoffs.first().map(|(at, _)| *at);
        [timeout, persist, self.not_before, backoff].into_iter().flatten().min()
    }

    fn has_session(&self) -> bool {
        self.session.0 != NO_SESSION_ID
    }

    /// Discards the session. The next fetch starts a new one.
    fn reset_session(&mut self) {
        self.session = (NO_SESSION_ID, 0);
        self.positions = LookupMap::default();
        self.reads_synced = false;
    }

    /// The syncs that the leader has yet to learn of. Sending the positions again would make their responses stale.
    fn take_syncs(&mut self, replicas: &Replicas) -> Vec<SyncedPart> {
        let report = |log: LogId| {
            let hosted = replicas.hosted(log)?;
            let State::Following(follower) = &hosted.state else { return None };
            let sent = self.positions.get_mut(&(hosted.name.topic_id, hosted.name.partition))?;
            let offset = ReplicaView::Follower(follower).synced().min(sent.position.offset);
            let is_current = (sent.generation, sent.position.epoch) == (hosted.generation(), follower.epoch);
            if !is_current || offset <= sent.synced || hosted.suspension.is_stalled() {
                return None;
            }
            sent.synced = offset;
            Some(SyncedPart { topic: sent.topic, partition: sent.partition, epoch: follower.epoch, offset })
        };
        std::mem::take(&mut self.synced).into_iter().filter_map(report).collect()
    }

    /// Whether only a change of this state, or a timeout, can make a fetch due. `is_wanted`: one should be in flight.
    fn is_idle(&self, is_wanted: impl FnOnce() -> bool) -> bool {
        let has_logs = !(self.due.is_empty() && self.unpersisted.is_empty() && self.synced.is_empty());
        let has_timer = self.not_before.is_some() || !self.backoffs.is_empty();
        !has_logs && !has_timer && (!self.sent.is_empty() || !is_wanted())
    }

    /// Whether another fetch may be sent.
    fn can_send(&self) -> bool {
        // A second request needs the session id from the first response.
        let in_flight_max = if self.has_session() { FETCHES_MAX } else { 1 };
        self.not_before.is_none() && self.sent.len() < in_flight_max
    }
}

impl ReplicaFetcher {
    /// Returns the next fetch that is due, with its partitions, and marks it as in flight.
    pub(crate) fn next_fetch(
        &mut self,
        cx: &Cx<'_, '_>,
        replicas: &ReplicaManager,
        peers: &PeerAddresses,
    ) -> Option<(NodeId, &SentFetch, FetchParts)> {
        if std::mem::replace(&mut self.broker_epoch, cx.status.broker_epoch) != cx.status.broker_epoch {
            _ = self.leaders.wake_all();
        }
        let mut index = 0;
        let (node, parts) = loop {
            let node = self.leaders.awake_at(index)?;
            if let Some(parts) = self.build_fetch(cx, replicas, peers, node) {
                break (node, parts);
            }
            let state = self.leaders.get(node)?;
            if state.is_idle(|| replicas.table().followed_from(node).is_some() || state.contact.needs_probe()) {
                self.leaders.sleep(index, state.sent.front().map(|sent| sent.at));
            } else {
                index += 1;
            }
        };
        self.correlation_id = self.correlation_id.wrapping_add(1) & i32::MAX;
        let correlation_id = self.correlation_id;
        let state = self.leaders.get_mut(node)?;
        for part in &parts.0 {
            state.positions.insert((part.topic, part.partition), *part);
        }
        let session = state.session;
        if session.0 > 0 {
            state.session.1 = next_epoch(session.1);
        }
        state.sent.push_back(SentFetch { correlation_id, session, request_seq: state.request_seq, at: cx.now });
        Some((node, state.sent.back()?, parts))
    }

    /// Takes the request that a node's next response answers.
    pub(crate) fn take_sent_fetch(&mut self, now: Millis, node: NodeId) -> Option<SentFetch> {
        let state = self.leaders.get_mut(node)?;
        let sent = state.sent.pop_front()?;
        state.contact.has_response = true;
        if let Some(next) = state.sent.front_mut() {
            next.at = now;
        }
        state.persist_deadline = Some(now.saturating_add(PERSIST_WAIT_MS));
        state.awaits_syncs = false;
        Some(sent)
    }

    /// Shortens the wait for the data of the response that was just taken, if there is little of it.
    pub(crate) fn note_response_size(&mut self, now: Millis, node: NodeId, bytes: usize) {
        if bytes < SMALL_RESPONSE_BYTES
            && let Some(state) = self.leaders.get_mut(node)
        {
            state.persist_deadline = Some(now.saturating_add(SHORT_PERSIST_WAIT_MS));
            state.awaits_syncs = true;
        }
    }

    /// A response that is still arriving shows that its leader works, and does not time out.
    pub(crate) fn on_progress(&mut self, now: Millis, node: NodeId) {
        if let Some(state) = self.leaders.get_mut(node) {
            state.contact.has_response = true;
            state.sent.iter_mut().for_each(|sent| sent.at = now);
        }
    }

    pub(crate) fn on_refusal(&mut self, node: NodeId) {
        self.leaders.get_or_insert(node).contact.has_refusal = true;
    }

    /// Records the id of a session that the leader has created.
    pub(crate) fn set_fetch_session_id(&mut self, node: NodeId, sent: &SentFetch, id: i32, reads_synced: bool) {
        if sent.session.0 == NO_SESSION_ID
            && let Some(state) = self.leaders.get_mut(node)
        {
            state.session = (id, 1);
            state.reads_synced = reads_synced;
        }
    }

    /// Takes a report that [`Self::next_fetch`] has found to be due.
    pub(crate) fn next_report(&mut self) -> Option<SyncReport> {
        self.reports.pop()
    }

    /// Matches a partition in the response to `sent` with its pending position. `None` if the partition was not
    /// requested.
    pub(crate) fn match_fetch_response(
        &self,
        node: NodeId,
        sent: &SentFetch,
        key: (TopicId, Partition),
    ) -> Option<ResponseFreshness> {
        let sent_part = self.leaders.get(node)?.positions.get(&key)?;
        Some(if sent_part.request_seq <= sent.request_seq {
            ResponseFreshness::Current(*sent_part)
        } else {
            ResponseFreshness::Stale
        })
    }

    /// Schedules a partition's position to be sent again, because its fetch was completed (`ends`) or the follower
    /// could not process the response. Unless `ends` is set, further responses for the old position may arrive.
    pub(crate) fn reschedule_fetch(
        &mut self,
        now: Millis,
        replicas: &Replicas,
        node: NodeId,
        part: &FetchPart,
        ends: bool,
    ) {
        let log = part.log;
        let key = (part.topic, part.partition);
        if let Some(state) = self.leaders.get_mut(node) {
            if ends {
                state.positions.remove(&key);
            } else if let Some(sent_part) = state.positions.get_mut(&key) {
                sent_part.position.offset = VOID_OFFSET;
            }
        }
        let Some(State::Following(follower)) = replicas.hosted(log).map(|hosted| &hosted.state) else {
            // The log is being truncated or is no longer a follower.
            return self.mark_changed(log);
        };
        let ready = follower.position_ahead(now).is_some();
        let retry_at = follower.retry_at();
        let Some(state) = self.leaders.get_mut(node) else { return };
        if retry_at > now {
            state.backoffs.insert((retry_at, log));
        } else if ready {
            state.due.insert(log);
        } else {
            state.unpersisted.insert(log);
        }
    }

    /// Resets the session and backs off after a connection failure or timeout.
    pub(crate) fn on_fetch_disconnect(&mut self, now: Millis, node: NodeId) {
        if let Some(state) = self.leaders.get_mut(node) {
            state.sent.clear();
            state.reset_session();
            state.not_before = Some(now.saturating_add(RECONNECT_BACKOFF_MS));
        }
    }

    /// Handles a top-level error in a fetch response.
    pub(crate) fn on_fetch_error(&mut self, cx: &mut Cx<'_, '_>, node: NodeId, code: ErrorCode) {
        let pause_ms = cx.settings.cluster.replica.fetch_backoff_ms;
        let Some(state) = self.leaders.get_mut(node) else { return };
        state.reset_session();
        if matches!(code, ErrorCode::FetchSessionIdNotFound | ErrorCode::InvalidFetchSessionEpoch) {
            return;
        }
        state.not_before = Some(cx.now.saturating_add(pause_ms));
        let message = format!("replica fetch from node {node} failed: {code}");
        cx.log(Level::Warn, message);
    }

    /// Schedules changed followers with their leaders. A log that is being opened is scheduled again when it gets its
    /// role.
    pub(crate) fn schedule_changed_followers(&mut self, cx: &Cx<'_, '_>, replicas: &Replicas) {
        for log in std::mem::take(&mut self.changed) {
            let Some(State::Following(follower)) = replicas.hosted(log).map(|hosted| &hosted.state) else { continue };
            let leader = follower.leader;
            if leader >= 0 && leader != cx.node {
                self.leaders.get_or_insert(leader).due.insert(log);
            }
        }
    }
}
