//! [`SharePartitionManager`]: the share sessions of this broker, and the share-partitions of the partitions it leads.
//!
//! Every call queues the share-partitions that it has changed and the requests that can continue, and then runs both.
//! Requests run oldest first, so the members that wait for a partition are served in turn.

mod batches;
mod cached;
mod delivery;
mod drops;
mod fetch;
mod handover;
mod request;
mod results;
mod waits;

pub(crate) use request::{FetchLimits, PartitionResult, Requester, ShareRequest, ShareResult};

use super::ShareWaits;
use crate::broker::purgatory::Waiting;
use crate::broker::reader_turns::{ReaderTask, ReaderTurns};
use crate::broker::replica_manager::{ReplicaManager, Replicas};
use crate::broker::{Callback, Cx, WakeReason, map};
use kq_base::types::ErrorCode;

use cached::{CachedPartition, PendingAcknowledgement, delivery_settings};
use drops::DropLedger;
use fetch::Fetch;
use handover::Stop;
use kq_base::simulation::Flaw;
use kq_base::types::{ConnId, LogId, Millis, Offset, Partition, Uuid};
use kq_share::partition::{AcknowledgeType, Acknowledged, AcknowledgementBatch, Budget, validate_acknowledgements};
use kq_share::session::{FINAL_EPOCH, INITIAL_EPOCH, ShareSessionKey, ShareSessions, TopicPartition};
use kq_share::{ShareError, SharePartitionKey};
use request::LogFinder;
use results::callback;
pub(crate) use results::{CallResult, SharePartitionCall};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// Maximum number of cached share-partitions.
const SHARE_PARTITIONS_MAX: usize = 200_000;
/// Maximum number of a session's earlier fetches that continue when its next request arrives.
const PIPELINED_FETCHES_MAX: usize = 3;

/// Identifies a request. Later requests have greater ids.
type RequestId = u64;
/// Identifies one load of a share-partition, so that a late result for an earlier load is ignored.
type CacheId = u64;
type Timers = BTreeSet<(Millis, CacheId)>;

#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaderStats {
    /// Offsets that were acknowledged successfully, by type.
    pub accepted: u64,
    pub released: u64,
    pub rejected: u64,
    pub renewed: u64,
    /// Offsets whose lock has expired.
    pub expired_locks: u64,
    pub sessions: usize,
    pub share_partitions: usize,
}

/// A request that is answered once its acknowledgements are stored and its fetch is complete.
#[derive(Debug)]
struct PendingRequest {
    operation: Callback<ShareResult>,
    results: BTreeMap<TopicPartition, PartitionResult>,
    /// The number of partitions whose acknowledgements are being written.
    open_writes: usize,
    fetch: Option<Fetch>,
}

#[derive(Debug, Default)]
pub(crate) struct SharePartitionManager {
    sessions: ShareSessions,
    cache: BTreeMap<CacheId, CachedPartition>,
    by_key: BTreeMap<SharePartitionKey, CacheId>,
    by_log: BTreeSet<(LogId, CacheId)>,
    timers: Timers,
    requests: BTreeMap<RequestId, PendingRequest>,
    /// The requests of each session that are still fetching, oldest first.
    fetches: BTreeMap<ShareSessionKey, Vec<RequestId>>,
    /// The work for [`SharePartitionManager::run`]. Both are empty between calls.
    changed: BTreeSet<CacheId>,
    runnable: BTreeSet<RequestId>,
    /// The share-partitions that wait for their turn.
    committed: BTreeSet<CacheId>,
    last_id: u64,
    /// Offsets, indexed by [`AcknowledgeType`].
    acknowledged: [u64; 5],
    budget_used: Budget,
    drops: DropLedger,
    expired_locks: u64,
    stop: Stop,
}

impl SharePartitionManager {
    pub(crate) fn check_invariants(&self) {
        assert!(self.changed.is_empty() && self.runnable.is_empty(), "no work is left between calls");
        assert_eq!([self.by_key.len(), self.by_log.len()], [self.cache.len(); 2], "the cache is indexed");
        assert!(self.timers.len() <= self.cache.len() && self.budget_used.records >= 0);
        assert!(self.fetches.values().flatten().all(|id| self.requests.contains_key(id)), "a fetch has its request");
        self.cache.values().for_each(|cached| cached.check_invariants(&self.timers));
    }

    /// Handles a request. Its session change and acknowledgements take effect in this call, which keeps the requests
    /// of a connection in order.
    pub(crate) fn submit(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        request: ShareRequest,
        operation: Callback<ShareResult>,
    ) {
        match (self.update_session(cx, &request), request.fetch) {
            (Ok(()), _) => {
                self.begin_request(cx, replicas.table(), request, operation);
                self.run(cx, replicas);
            }
            // The client retries at once, so this error is delayed as an empty response would be.
            (Err(code @ ErrorCode::ShareSessionLimitReached), Some(limits)) => {
                let operation = map(operation, move |_: WakeReason| Err(code));
                cx.purgatory.put(Waiting::Fetch { operation }, Some(limits.deadline));
            }
            (Err(code), _) => cx.complete(operation, Err(code)),
        }
    }

    /// The log's start offset has advanced.
    pub(crate) fn on_log_changed(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, log: LogId) {
        if !self.by_log.is_empty() {
            self.changed.extend(self.by_log.range((log, 0)..=(log, CacheId::MAX)).map(|(_, id)| *id));
            self.run(cx, replicas);
        }
    }

    /// Queues the log's share-partitions for a turn, after its high watermark has advanced.
    #[inline]
    pub(crate) fn mark_committed(&mut self, log: LogId, turns: &mut ReaderTurns) {
        if self.by_log.is_empty() {
            return;
        }
        for (_, id) in self.by_log.range((log, 0)..=(log, CacheId::MAX)) {
            if self.committed.insert(*id) {
                turns.push(ReaderTask::SharePartition(*id));
            }
        }
    }

    /// Serves the fetches of a share-partition whose turn has come.
    pub(crate) fn serve_committed(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, id: CacheId) {
        self.committed.remove(&id);
        self.changed.insert(id);
        self.run(cx, replicas);
    }

    /// Drops the log's share-partitions. Their locks end, and the next leader loads the stored state.
    pub(crate) fn on_leader_lost(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, log: LogId) {
        let ids: Vec<CacheId> = self.by_log.range((log, 0)..=(log, CacheId::MAX)).map(|(_, id)| *id).collect();
        let is_suspended = replicas.table().check_not_suspended(log).is_err();
        for id in ids {
            // A suspended leader may resume, and its members still hold their locks then.
            if let Some(cached) =
                self.cache.get_mut(&id).filter(|c| is_suspended && c.is_of_current_epoch(replicas.table()))
            {
                let fetches = std::mem::take(&mut cached.fetches);
                self.fail_fetches(cx, fetches, &ErrorCode::NotLeaderOrFollower.into());
                continue;
            }
            if self.hand_over(cx, id) {
                continue;
            }
            let is_deleted = self.cache.get(&id).is_some_and(|c| cx.image.topic_by_id(c.key.topic_id).is_none());
            let code = if is_deleted { ErrorCode::UnknownTopicId } else { ErrorCode::NotLeaderOrFollower };
            self.evict(cx, id, &code.into());
        }
        self.run(cx, replicas);
    }

    pub(crate) fn limit_sessions(&mut self, bytes_max: usize) {
        self.sessions.set_bytes_max(bytes_max);
    }

    pub(crate) fn session_bytes(&self) -> usize {
        self.sessions.memory_bytes()
    }

    /// Closes the sessions that were opened on the connection, and ends its fetches in any other session.
    pub(crate) fn disconnected(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, conn: ConnId) {
        let is_lost = |pending: &PendingRequest| pending.fetch.as_ref().is_some_and(|fetch| fetch.conn() == conn);
        let lost: Vec<RequestId> = self.requests.iter().filter(|(_, p)| is_lost(p)).map(|(id, _)| *id).collect();
        for request in lost {
            self.cancel_fetch(cx, request);
        }
        for session in self.sessions.opened_on(conn) {
            self.close_session(cx, &session);
        }
        self.run(cx, replicas);
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.timers.first().map(|(at, _)| *at)
    }

    /// Expires locks and retries failed calls.
    pub(crate) fn tick(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager) {
        while let Some(&(at, id)) = self.timers.first()
            && at <= cx.now
        {
            self.timers.pop_first();
            if let Some(cached) = self.cache.get_mut(&id) {
                cached.cancel_timer(&mut self.timers);
            }
            self.changed.insert(id);
        }
        self.run(cx, replicas);
    }

    pub(crate) fn stats(&self) -> LeaderStats {
        let count = |kind: AcknowledgeType| self.acknowledged[kind as usize];
        LeaderStats {
            accepted: count(AcknowledgeType::Accept),
            released: count(AcknowledgeType::Release),
            rejected: count(AcknowledgeType::Reject),
            renewed: count(AcknowledgeType::Renew),
            expired_locks: self.expired_locks,
            sessions: self.sessions.count(),
            share_partitions: self.cache.len(),
        }
    }

    pub(crate) fn drops(&self) -> &DropLedger {
        &self.drops
    }

    /// The loaded share-partitions from `first` on, each with its log, start offset and delivery complete count.
    pub(crate) fn progress_from(
        &self,
        first: Option<&SharePartitionKey>,
    ) -> impl Iterator<Item = (&SharePartitionKey, LogId, Offset, i32)> {
        let start = first.cloned().map_or(Bound::Unbounded, Bound::Included);
        self.by_key.range::<SharePartitionKey, _>((start, Bound::Unbounded)).filter_map(move |(key, id)| {
            let cached = self.cache.get(id)?;
            let partition = cached.partition()?;
            Some((key, cached.log, partition.start_offset(), partition.delivery_complete_count()))
        })
    }

    /// The waiting records of a loaded share-partition, if its group has a back-off, a delay or key order.
    pub(crate) fn waits_of(&self, key: &SharePartitionKey) -> Option<ShareWaits> {
        let cached = self.cache.get(self.by_key.get(key)?)?;
        Some(ShareWaits { is_paused: cached.wait_state.is_paused, ..cached.partition()?.waits()? })
    }

    /// The topics that a session fetches from.
    pub(crate) fn topics_of(&self, session: &ShareSessionKey) -> Vec<Uuid> {
        self.sessions.topics_of(session)
    }

    /// The first offset of a loaded share-partition that is not complete, and waits neither for a retry nor for its key.
    pub(crate) fn first_due_offset(&self, key: &SharePartitionKey) -> Option<Offset> {
        Some(self.cache.get(self.by_key.get(key)?)?.partition()?.first_due_offset())
    }

    /// Whether a share-partition is at the limit of waiting records. Unlike `waits_of`, it scans no keys.
    pub(crate) fn is_paused(&self, key: &SharePartitionKey) -> bool {
        self.by_key.get(key).and_then(|id| self.cache.get(id)).is_some_and(|cached| cached.wait_state.is_paused)
    }

    fn update_session(&mut self, cx: &Cx<'_, '_>, request: &ShareRequest) -> Result<(), ErrorCode> {
        let ShareRequest { session, epoch, partitions, .. } = request;
        if request.fetch.is_none() {
            return self.sessions.update(session, *epoch, &[], &[]);
        }
        let requested: Vec<TopicPartition> = partitions.keys().copied().collect();
        if *epoch != INITIAL_EPOCH {
            return self.sessions.update(session, *epoch, &requested, &request.forgotten);
        }
        if partitions.values().any(|batches| !batches.is_empty()) {
            return Err(ErrorCode::InvalidRequest);
        }
        let sessions_max = usize::try_from(cx.settings.share.max_share_sessions).unwrap_or(0);
        self.sessions.open(session, request.requester.conn, &requested, sessions_max)
    }

    fn begin_request(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &Replicas,
        request: ShareRequest,
        operation: Callback<ShareResult>,
    ) {
        let ShareRequest { session, epoch, requester, may_renew, partitions, fetch, .. } = request;
        // Responses leave in order, so an earlier fetch that goes on waiting would hold back this request's.
        self.end_fetches(cx, &session, if epoch == INITIAL_EPOCH { 0 } else { PIPELINED_FETCHES_MAX });
        let id = self.next_id();
        let mut pending = PendingRequest { operation, results: BTreeMap::new(), open_writes: 0, fetch: None };
        let mut logs = LogFinder::new(cx.state, replicas);
        for (partition, batches) in partitions {
            if batches.is_empty() && fetch.is_some() {
                continue;
            }
            let found = logs.find(&requester, partition).map(drop).or_else(|code| {
                let cached = self.by_key.get(&key_of(&session.group, partition)).and_then(|id| self.cache.get(id));
                let is_handed_over = cached.is_some_and(|cached| cached.handover_at.is_some());
                if code == ErrorCode::NotLeaderOrFollower && is_handed_over { Ok(()) } else { Err(code) }
            });
            let result = found.map_err(ShareError::from).and_then(|()| {
                if batches.is_empty() {
                    return Ok(false);
                }
                validate_acknowledgements(&batches, may_renew)?;
                self.acknowledge(cx, id, &session, partition, &batches)
            });
            pending.open_writes += usize::from(result == Ok(true));
            pending.results.entry(partition).or_default().acknowledge_error = result.err();
        }
        if epoch == FINAL_EPOCH {
            self.close_session(cx, &session);
        } else if let Some(limits) = fetch.filter(|limits| limits.acquire.max_records > 0 && limits.max_bytes > 0) {
            let session = (session, epoch == INITIAL_EPOCH);
            pending.fetch = Some(self.begin_fetch(cx, replicas, &mut logs, (id, requester), session, limits));
        }
        self.requests.insert(id, pending);
        self.runnable.insert(id);
    }

    /// Applies one partition's acknowledgements. Returns whether the request must wait for a write.
    fn acknowledge(
        &mut self,
        cx: &Cx<'_, '_>,
        request: RequestId,
        session: &ShareSessionKey,
        partition: TopicPartition,
        batches: &[AcknowledgementBatch],
    ) -> Result<bool, ShareError> {
        let not_held = || {
            let message = "The member holds no records of this partition. A leader change ends all locks.";
            ShareError::new(ErrorCode::InvalidRecordState, message)
        };
        let id = self.by_key.get(&key_of(&session.group, partition)).copied();
        let is_stopping = self.stop != Stop::NotRequested;
        let cached = id.and_then(|id| self.change(id));
        if cached.as_ref().map_or(is_stopping, |cached| cached.is_storing_locks) {
            return Err(ErrorCode::NotLeaderOrFollower.into());
        }
        let cached = cached.ok_or_else(not_held)?;
        let settings = delivery_settings(&cx.state.share_group_settings(&session.group));
        let Acknowledged { write, counts } =
            cached.partition_mut().ok_or_else(not_held)?.acknowledge(cx.now, &session.member, batches, &settings)?;
        // Offsets below the start offset change nothing, but that start offset may not be stored yet.
        let only_renews =
            batches.iter().flat_map(|batch| &batch.types).all(|code| *code == AcknowledgeType::Renew as i8);
        let write = write.or((!only_renews).then_some(cached.next_write_id()));
        let write = write.filter(|_| !Flaw::AcceptAnsweredBeforeWrite.is_planted());
        match write {
            Some(write) => {
                cached.acknowledgements.entry(write).or_default().push(PendingAcknowledgement { request, counts });
            }
            None => self.count_acknowledged(counts),
        }
        Ok(write.is_some())
    }

    fn complete_acknowledgements(
        &mut self,
        partition: TopicPartition,
        waiting: Vec<PendingAcknowledgement>,
        error: Option<&ShareError>,
    ) {
        for PendingAcknowledgement { request, counts } in waiting {
            if error.is_none() {
                self.count_acknowledged(counts);
            }
            if let Some(pending) = self.requests.get_mut(&request) {
                pending.results.entry(partition).or_default().acknowledge_error = error.cloned();
                pending.open_writes -= 1;
                self.runnable.insert(request);
            }
        }
    }

    fn count_acknowledged(&mut self, counts: [u64; 5]) {
        for (total, count) in self.acknowledged.iter_mut().zip(counts) {
            *total = total.saturating_add(count);
        }
    }

    /// Releases everything that the member holds, also in partitions that the session has forgotten.
    fn close_session(&mut self, cx: &mut Cx<'_, '_>, session: &ShareSessionKey) {
        self.end_fetches(cx, session, 0);
        self.sessions.close(session);
        let settings = delivery_settings(&cx.state.share_group_settings(&session.group));
        let first = key_of(&session.group, (Uuid::ZERO, Partition::MIN));
        for (_, id) in self.by_key.range(first..).take_while(|(key, _)| key.group == session.group) {
            // A member leaves a former leader although it is still working on that leader's records.
            let cached = self.cache.get_mut(id).filter(|cached| cached.handover_at.is_none());
            if let Some(partition) = cached.and_then(|cached| cached.partition_mut()) {
                partition.release_member(cx.now, &session.member, &settings);
            }
            self.changed.insert(*id);
        }
    }

    /// Lets the latest `kept` fetches of a session finish without waiting for new records, and cancels the others.
    fn end_fetches(&mut self, cx: &mut Cx<'_, '_>, session: &ShareSessionKey, keep_count: usize) {
        let requests = self.fetches.get(session).cloned().unwrap_or_default();
        for (age, request) in requests.into_iter().rev().enumerate() {
            if age < keep_count {
                self.expire_fetch(cx, request);
            } else {
                self.cancel_fetch(cx, request);
            }
        }
    }

    fn expire_fetch(&mut self, cx: &mut Cx<'_, '_>, request: RequestId) {
        if let Some(fetch) = self.requests.get_mut(&request).and_then(|pending| pending.fetch.as_mut()) {
            fetch.expire(cx);
            self.runnable.insert(request);
        }
    }

    /// Finds a share-partition in the cache, or adds it to be loaded.
    fn cache_partition(
        &mut self,
        replicas: &Replicas,
        session: &ShareSessionKey,
        partition: TopicPartition,
        log: LogId,
    ) -> Result<CacheId, ShareError> {
        let key = key_of(&session.group, partition);
        if let Some(&id) = self.by_key.get(&key) {
            if self.cache.get(&id).is_some_and(|cached| cached.leader(replicas).is_none()) {
                self.changed.insert(id);
            }
            return Ok(id);
        }
        if self.cache.len() >= SHARE_PARTITIONS_MAX {
            let message = format!("The broker has reached its limit of {SHARE_PARTITIONS_MAX} share-partitions.");
            return Err(ShareError::new(ErrorCode::UnknownServerError, message));
        }
        let id = self.next_id();
        let cached = CachedPartition::new(id, key.clone(), log, replicas).ok_or(ErrorCode::NotLeaderOrFollower)?;
        self.cache.insert(id, cached);
        self.by_key.insert(key, id);
        self.by_log.insert((log, id));
        self.changed.insert(id);
        Ok(id)
    }

    /// A cached share-partition that the caller is about to change.
    fn change(&mut self, id: CacheId) -> Option<&mut CachedPartition> {
        self.changed.insert(id);
        self.cache.get_mut(&id)
    }

    /// Drops a share-partition and fails the requests that wait for it. Acknowledgements fail even if their write
    /// succeeds later, because the next load may overtake that write.
    fn evict(&mut self, cx: &mut Cx<'_, '_>, id: CacheId, error: &ShareError) {
        let Some(mut cached) = self.cache.remove(&id) else { return };
        cached.cancel_timer(&mut self.timers);
        self.budget_used = self.budget_used.minus(cached.wait_state.budget_used);
        let drops = cached.take_drops();
        self.drops.add(cx, &cached.key, drops);
        self.by_key.remove(&cached.key);
        self.by_log.remove(&(cached.log, id));
        let partition = (cached.key.topic_id, cached.key.partition);
        self.complete_acknowledgements(
            partition,
            cached.acknowledgements.into_values().flatten().collect(),
            Some(error),
        );
        self.fail_fetches(cx, cached.fetches, error);
    }

    fn fail_fetches(&mut self, cx: &mut Cx<'_, '_>, fetches: BTreeMap<RequestId, usize>, error: &ShareError) {
        for (request, index) in fetches {
            if let Some(fetch) = self.requests.get_mut(&request).and_then(|pending| pending.fetch.as_mut()) {
                fetch.fail(cx, index, error.clone());
                self.runnable.insert(request);
            }
        }
    }

    fn run(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager) {
        loop {
            if let Some(id) = self.changed.pop_first() {
                self.maintain(cx, replicas.table(), id);
            } else if let Some(request) = self.runnable.pop_first() {
                self.advance(cx, replicas, request);
            } else {
                return self.advance_stop(cx);
            }
        }
    }

    fn maintain(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, id: CacheId) {
        let partitions = self.cache.len();
        let Some(cached) = self.cache.get_mut(&id) else { return };
        // A group's offsets can be altered while it is empty, so its state is not kept beyond its last session.
        let is_unused = cached.fetches.is_empty() && !self.sessions.has_group(&cached.key.group) && cached.is_idle();
        let is_stopped =
            self.stop != Stop::NotRequested && cx.state.share_group_settings(&cached.key.group).orders_by_key;
        let is_served = !is_unused && !is_stopped && !cached.awaits_truncation(cx.image);
        let Some(leader) = cached.leader(replicas).filter(|_| is_served) else {
            // The node may stop before a handover ends.
            let drops = cached.take_drops();
            self.drops.add(cx, &cached.key, drops);
            if !self.hand_over(cx, id) {
                self.evict(cx, id, &ErrorCode::NotLeaderOrFollower.into());
            }
            return;
        };
        self.expired_locks = self.expired_locks.saturating_add(cached.maintain(cx, leader));
        if cached.may_wait() {
            cached.check_unused(cx, self.sessions.has_group(&cached.key.group));
        }
        cached.maintain_window(cx, leader, &mut self.budget_used, partitions);
        let drops = cached.take_drops();
        self.drops.add(cx, &cached.key, drops);
        cached.schedule(cx.now, &mut self.timers);
        if !cached.is_reading {
            self.runnable.extend(cached.fetches.keys().copied());
        }
    }

    fn advance(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, request: RequestId) {
        if self.poll_fetch(cx, replicas.table(), request) {
            self.finish_fetch(cx, replicas, request);
        }
        if self.requests.get(&request).is_some_and(|pending| pending.open_writes == 0 && pending.fetch.is_none())
            && let Some(pending) = self.requests.remove(&request)
        {
            cx.complete(pending.operation, Ok(pending.results));
        }
    }

    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }
}

fn key_of(group: &Arc<str>, (topic_id, partition): TopicPartition) -> SharePartitionKey {
    SharePartitionKey { group: Arc::clone(group), topic_id, partition }
}
