//! The replica fetcher: one fetch session per leader (KIP-227). A follower sends its position in a partition once, and
//! again after that fetch is completed.
//!
//! One fetch to each leader is always in flight, waiting there for data. The next is sent once the data from the last
//! one is persisted (written, and flushed if the topic requires it). Partitions that become ready earlier go in a
//! second fetch, which makes the leader answer the first. A partition with an error backs off without delaying the
//! others.

use super::damage::Damage;
use super::replication::bytes_per_second;
use super::{Broker, HostedPartition, State, next_epoch};
use crate::error::ErrorCode;
use crate::event::{Effect, Level, PeerChannel};
use crate::replica::Position;
use crate::types::{LogId, Millis, NodeId, Partition, TopicId};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;

/// Maximum number of in-flight fetches per leader.
const FETCHES_MAX: usize = 2;
/// Maximum time that a partition with unpersisted data delays the next fetch, in milliseconds.
const PERSIST_WAIT_MS: i64 = 100;
/// Backoff after a connection failure, in milliseconds.
const RECONNECT_BACKOFF_MS: i64 = 50;
/// Interval at which a throttled partition is checked again, in milliseconds.
const THROTTLE_RECHECK_MS: i64 = 1_000;

/// Fetch state for all leaders.
#[derive(Debug, Default)]
pub(super) struct ReplicaFetcher {
    leaders: BTreeMap<NodeId, LeaderFetchState>,
    /// Logs that have yet to send their position to their current leader.
    changed: BTreeSet<LogId>,
    correlation_id: i32,
}

/// Fetch state for one leader.
#[derive(Debug, Default)]
struct LeaderFetchState {
    /// Session id and next session epoch. `(0, 0)` starts a new session.
    session: (i32, i32),
    /// The broker epoch under which the positions were sent.
    broker_epoch: i64,
    /// In-flight requests, oldest first.
    sent: VecDeque<SentFetch>,
    /// Sequence number of the latest request.
    request_seq: u64,
    /// Positions that were sent and not yet completed.
    positions: BTreeMap<(TopicId, Partition), FetchPart>,
    /// Logs that have a position to send.
    due: BTreeSet<LogId>,
    /// Logs waiting for an append or flush to complete. They delay the next fetch.
    unpersisted: BTreeSet<LogId>,
    /// End of that delay; 0 if there is none.
    persist_deadline: Millis,
    /// Number of unpersisted logs that have already used up the delay.
    slow: usize,
    /// Partitions in backoff, with its end. A stale entry is harmless: an unchanged position is not sent twice.
    backoffs: BTreeSet<(Millis, LogId)>,
    /// End of the backoff for this leader; 0 if there is none.
    not_before: Millis,
}

/// An in-flight fetch request.
#[derive(Debug)]
pub struct SentFetch {
    pub correlation_id: i32,
    /// Session id and session epoch.
    pub session: (i32, i32),
    request_seq: u64,
    at: Millis,
}

/// Whether a partition's response applies to the latest position sent.
pub enum ResponseFreshness {
    /// It does, and this is that position.
    Holds(FetchPart),
    /// It is stale: a newer position has been sent.
    Anew,
}

/// A partition's position as sent to its leader.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct FetchPart {
    pub log: LogId,
    pub topic: TopicId,
    pub partition: Partition,
    pub position: Position,
    pub max_bytes: i32,
    /// This broker's epoch at the time.
    broker_epoch: i64,
    /// Sequence number of the request that carried it.
    request_seq: u64,
}

impl ReplicaFetcher {
    /// Marks a log whose leader or position has changed, so that its position is sent.
    pub(super) fn mark_changed(&mut self, log: LogId) {
        self.changed.insert(log);
    }

    /// Marks a follower's data as persisted, so that it can fetch again.
    pub(super) fn mark_persisted(&mut self, log: LogId, leader: NodeId) {
        if let Some(lane) = self.leaders.get_mut(&leader)
            && lane.unpersisted.remove(&log)
        {
            lane.due.insert(log);
        }
    }

    /// The next time a timeout or backoff expires.
    pub(super) fn deadline(&self, timeout_ms: i64) -> Option<Millis> {
        self.leaders.values().filter_map(|lane| lane.deadline(timeout_ms)).min()
    }

    /// Leaders whose oldest fetch has timed out.
    fn timed_out(&self, now: Millis, timeout_ms: i64) -> Vec<NodeId> {
        let late =
            |lane: &LeaderFetchState| lane.sent.front().is_some_and(|sent| sent.at.saturating_add(timeout_ms) <= now);
        self.leaders.iter().filter(|(_, lane)| late(lane)).map(|(node, _)| *node).collect()
    }
}

impl LeaderFetchState {
    fn deadline(&self, timeout_ms: i64) -> Option<Millis> {
        let silent = self.sent.front().map(|sent| sent.at.saturating_add(timeout_ms));
        let held = (!self.unpersisted.is_empty() && self.persist_deadline > 0).then_some(self.persist_deadline);
        let lost = (self.not_before > 0).then_some(self.not_before);
        let alone = self.backoffs.first().map(|(at, _)| *at);
        [silent, held, lost, alone].into_iter().flatten().min()
    }

    /// Discards the session. The next fetch starts a new one.
    fn reset_session(&mut self) {
        (self.session, self.positions) = ((0, 0), BTreeMap::new());
    }

    /// Whether another fetch may be sent.
    fn can_send(&self) -> bool {
        // A second request needs the session id from the first response.
        let most = if self.session.0 == 0 { 1 } else { FETCHES_MAX };
        self.not_before == 0 && self.sent.len() < most
    }
}

impl Broker {
    /// Returns the next fetch that is due, with its partitions, and marks it as in flight.
    pub fn next_fetch(&mut self, now: Millis) -> Option<(NodeId, &SentFetch, Vec<FetchPart>)> {
        let mut next = self.replica_fetcher.leaders.first_key_value().map(|(node, _)| *node);
        let (node, parts) = loop {
            let node = next?;
            if let Some(parts) = self.build_fetch(now, node) {
                break (node, parts);
            }
            next = self
                .replica_fetcher
                .leaders
                .range((Bound::Excluded(node), Bound::Unbounded))
                .next()
                .map(|(node, _)| *node);
        };
        self.replica_fetcher.correlation_id = self.replica_fetcher.correlation_id.wrapping_add(1) & i32::MAX;
        let correlation_id = self.replica_fetcher.correlation_id;
        let lane = self.replica_fetcher.leaders.get_mut(&node)?;
        lane.positions.extend(parts.iter().map(|part| ((part.topic, part.partition), *part)));
        let session = lane.session;
        if session.0 > 0 {
            lane.session.1 = next_epoch(session.1);
        }
        lane.sent.push_back(SentFetch { correlation_id, session, request_seq: lane.request_seq, at: now });
        Some((node, lane.sent.back()?, parts))
    }

    /// Takes the request that a node's next response answers.
    pub fn take_sent_fetch(&mut self, now: Millis, node: NodeId) -> Option<SentFetch> {
        let lane = self.replica_fetcher.leaders.get_mut(&node)?;
        let sent = lane.sent.pop_front()?;
        if let Some(next) = lane.sent.front_mut() {
            next.at = now;
        }
        lane.persist_deadline = now.saturating_add(PERSIST_WAIT_MS);
        Some(sent)
    }

    /// Records the id of a session that the leader has created.
    pub fn set_fetch_session_id(&mut self, node: NodeId, sent: &SentFetch, id: i32) {
        if let Some(lane) = self.replica_fetcher.leaders.get_mut(&node).filter(|_| sent.session.0 == 0) {
            lane.session = (id, 1);
        }
    }

    /// Matches a partition in the response to `sent` with its pending position. `None` if the partition was not
    /// requested.
    pub fn match_fetch_response(
        &self,
        node: NodeId,
        sent: &SentFetch,
        key: (TopicId, Partition),
    ) -> Option<ResponseFreshness> {
        let said = self.replica_fetcher.leaders.get(&node)?.positions.get(&key)?;
        Some(if said.request_seq <= sent.request_seq {
            ResponseFreshness::Holds(*said)
        } else {
            ResponseFreshness::Anew
        })
    }

    /// Schedules a partition's position to be sent again, because its fetch was completed (`ends`) or the follower
    /// could not process the response. Unless `ends` is set, further responses for the old position may arrive.
    pub fn reschedule_fetch(&mut self, now: Millis, node: NodeId, part: &FetchPart, ends: bool) {
        let (log, key) = (part.log, (part.topic, part.partition));
        if let Some(lane) = self.replica_fetcher.leaders.get_mut(&node) {
            match lane.positions.get_mut(&key).filter(|_| !ends) {
                Some(said) => said.position.offset = -1,
                None => _ = lane.positions.remove(&key),
            }
        }
        let Some(State::Following(follower)) = self.hosted(log).map(|hosted| &hosted.state) else {
            // The log is being truncated or is no longer a follower.
            return self.replica_fetcher.mark_changed(log);
        };
        let (ready, retry_at) = (follower.position(now).is_some(), follower.retry_at());
        let Some(lane) = self.replica_fetcher.leaders.get_mut(&node) else { return };
        if retry_at > now {
            lane.backoffs.insert((retry_at, log));
        } else if ready {
            lane.due.insert(log);
        } else {
            lane.unpersisted.insert(log);
        }
    }

    /// Resets the session and backs off after a connection failure or timeout.
    pub fn on_fetch_disconnect(&mut self, now: Millis, node: NodeId) {
        if let Some(lane) = self.replica_fetcher.leaders.get_mut(&node) {
            lane.sent.clear();
            lane.reset_session();
            lane.not_before = now.saturating_add(RECONNECT_BACKOFF_MS);
        }
    }

    /// Handles a top-level error in a fetch response.
    pub fn on_fetch_error(&mut self, now: Millis, node: NodeId, code: ErrorCode, out: &mut Vec<Effect<'_>>) {
        let pause_ms = self.settings.cluster.replica.fetch_backoff_ms;
        let Some(lane) = self.replica_fetcher.leaders.get_mut(&node) else { return };
        lane.reset_session();
        if matches!(code, ErrorCode::FetchSessionIdNotFound | ErrorCode::InvalidFetchSessionEpoch) {
            return;
        }
        lane.not_before = now.saturating_add(pause_ms);
        let message = format!("replica fetch from node {node} failed: {code}");
        out.push(Effect::Note { level: Level::Warn, message });
    }

    /// Runs after every step: schedules new followers and detects timeouts.
    pub(super) fn poll_replica_fetcher(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        if !self.replica_fetcher.changed.is_empty() {
            self.schedule_changed_followers();
        }
        let timeout_ms = self.settings.cluster.replica.socket_timeout_ms.max(1);
        for node in self.replica_fetcher.timed_out(now, timeout_ms) {
            self.reset_channel(node, PeerChannel::Fetch, out);
            self.on_fetch_disconnect(now, node);
        }
    }

    /// Schedules changed followers with their leaders. A log that is being opened is marked again when it gets its
    /// role.
    fn schedule_changed_followers(&mut self) {
        for log in std::mem::take(&mut self.replica_fetcher.changed) {
            let Some(State::Following(follower)) = self.hosted(log).map(|hosted| &hosted.state) else { continue };
            let leader = follower.leader;
            if leader >= 0 && leader != self.node {
                self.replica_fetcher.leaders.entry(leader).or_default().due.insert(log);
            }
        }
    }

    /// The partitions for the next fetch from a leader; `None` if no fetch is due.
    fn build_fetch(&mut self, now: Millis, node: NodeId) -> Option<Vec<FetchPart>> {
        let (broker_epoch, reachable) = (self.broker_epoch(), self.is_reachable(node, PeerChannel::Fetch));
        let Broker { replica_fetcher: fetching, hosted, replication, image, node: me, settings, dirs, .. } = self;
        let replica = &settings.cluster.replica;
        let lane = fetching.leaders.get_mut(&node)?;
        // Clear expired deadlines.
        for at in [&mut lane.not_before, &mut lane.persist_deadline] {
            *at = if *at <= now { 0 } else { *at };
        }
        while let Some((at, log)) = lane.backoffs.first().copied()
            && at <= now
        {
            lane.backoffs.pop_first();
            lane.due.insert(log);
        }
        if !reachable || !lane.can_send() {
            return None;
        }
        // A damaged replica must be reported to the controller first, because fetching would hide the loss.
        let is_told = |hosted: &HostedPartition| hosted.damage != Damage::Unreported || dirs.ids.is_empty();
        let follower = |log: &LogId| match hosted.get(log.0 as usize)?.as_deref().filter(|hosted| is_told(hosted)) {
            Some(hosted @ HostedPartition { state: State::Following(follower), .. }) if follower.leader == node => {
                Some((follower, hosted))
            }
            _ => None,
        };
        // Most logs are removed as they are persisted, so avoid scanning the whole set after every step.
        while let Some(log) = lane.unpersisted.first()
            && follower(log).is_none_or(|(follower, _)| follower.position(now).is_some())
        {
            lane.due.extend(lane.unpersisted.pop_first());
        }
        // A slow log delays the others once, not after every response.
        let waits = lane.unpersisted.len();
        lane.slow = if lane.persist_deadline == 0 { waits } else { lane.slow.min(waits) };
        if lane.sent.is_empty() && waits > lane.slow {
            return None;
        }
        let followed = replication.followed.get(&node);
        if lane.session.0 == 0 || lane.broker_epoch != broker_epoch {
            // A new session or broker epoch needs all positions again.
            lane.due.extend(followed.into_iter().flatten());
            lane.broker_epoch = broker_epoch;
        }
        lane.request_seq += 1;
        let copying_at = replication.follower_throttle.free_at(now);
        let mut parts = Vec::new();
        lane.due.retain(|log| {
            let Some((follower, hosted)) = follower(log) else { return false };
            let Some(position) = follower.position(now) else {
                // It is rescheduled when its backoff ends or its append or flush completes.
                match follower.retry_at() {
                    at if at > now => lane.backoffs.insert((at, *log)),
                    _ => lane.unpersisted.insert(*log),
                };
                return false;
            };
            let mut max_bytes = replica.fetch_max_bytes;
            if Broker::is_follower_throttled(image, *me, hosted) {
                if copying_at > now && !follower.keeps_up() {
                    // The throttle rate may change meanwhile.
                    lane.backoffs.insert((copying_at.min(now.saturating_add(THROTTLE_RECHECK_MS)), *log));
                    return false;
                }
                let second = bytes_per_second(replica.follower_throttled_rate);
                max_bytes = max_bytes.min(i32::try_from(second).unwrap_or(i32::MAX));
            }
            let key = (hosted.name.topic_id, hosted.name.partition);
            let said = lane.positions.get(&key);
            if said.is_none_or(|said| (said.position, said.broker_epoch) != (position, broker_epoch)) {
                let (topic, partition) = key;
                let count = lane.request_seq;
                parts.push(FetchPart {
                    log: *log,
                    topic,
                    partition,
                    position,
                    max_bytes,
                    broker_epoch,
                    request_seq: count,
                });
            }
            false
        });
        // While a fetch is in flight, send a second one only for new positions.
        let is_due = !parts.is_empty() || (lane.sent.is_empty() && followed.is_some());
        is_due.then_some(parts)
    }
}
