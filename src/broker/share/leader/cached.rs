//! One cached share-partition: loads its state, resolves its start offset, and performs its writes and dead letters.

use super::handover::HANDOVER_WAIT_MS;
use super::waits::WaitState;
use super::{CacheId, CallResult, RequestId, Timers, callback};
use crate::broker::Cx;
use crate::broker::context::Event;
use crate::broker::replica_manager::Replicas;
use crate::broker::share::dead_letter::{DeadLetterCause, DeadLetters};
use kq_base::event::StorageQuery;
use kq_base::simulation::Flaw;
use kq_base::types::{Epoch, LogId, Millis, Offset};
use kq_config::{ShareGroupSettings, ShareOffsetReset};
use kq_meta::Image;
use kq_meta::mirror::State;
use kq_replica::Leader;
use kq_share::partition::{DeliverySettings, Drops, SharePartition, WriteId};
use kq_share::{LogEpochs, SharePartitionKey, ShareState, StateBatch, StateCommand, StateRequest};
use std::collections::BTreeMap;

/// The pause after the share coordinator was unavailable, in milliseconds.
const RETRY_BACKOFF_MS: Millis = 500;
/// Bounds on how long fetches wait for the share coordinator before they pass over a partition, in milliseconds.
/// Between them, the wait is twice the duration of the last write.
const COORDINATOR_WAIT_MS_MIN: Millis = 1_000;
const COORDINATOR_WAIT_MS_MAX: Millis = 10_000;
/// Number of writes in flight at which leadership checks wait for one to complete.
const CHECKS_IN_FLIGHT_MAX: usize = 32;
/// A new session has the cached state checked if there was no write for this long, in milliseconds.
const REVALIDATE_AFTER_MS: Millis = 10_000;
/// How often state that only waiting records keep cached is checked, since its group may be deleted, in milliseconds.
const UNUSED_CHECK_INTERVAL_MS: Millis = 60_000;

#[derive(Debug)]
enum Phase {
    Unloaded,
    /// The coordinator has compared the state with the log.
    Reconciled,
    /// The state is being reconciled or read, or the start offset is being looked up.
    Loading,
    /// The state is read. If it has no start offset, the reset waits until the high watermark is known.
    Loaded(ShareState),
    Ready(Box<SharePartition>),
}

/// The acknowledgements of one request, which wait for their write.
#[derive(Debug)]
pub(super) struct PendingAcknowledgement {
    pub request: RequestId,
    /// The number of offsets, by acknowledgement type.
    pub counts: [u64; 5],
}

/// The records that a fetch could acquire now.
#[derive(Clone, Copy, Debug)]
pub(super) struct Backlog {
    pub first_offset: Offset,
    /// The end of what the group may read: the high watermark or the last stable offset.
    pub visible_end: Offset,
    /// A read beyond this offset would be wasted, because the locks do not reach it.
    pub read_end: Offset,
    /// The approximate number of records.
    pub count: i64,
}

#[derive(Debug)]
pub(super) struct CachedPartition {
    pub id: CacheId,
    pub key: SharePartitionKey,
    pub log: LogId,
    generation: u32,
    /// The state and its locks are kept through consecutive epochs of this leader.
    leader_epoch: Epoch,
    phase: Phase,
    is_start_stored: bool,
    /// The writes in flight, with the time at which each began.
    writes: BTreeMap<WriteId, Millis>,
    /// The latest write that has succeeded.
    confirmed: Option<WriteId>,
    /// When the coordinator last accepted a call, and how long the last successful write took.
    confirmed_at: Millis,
    write_ms: Millis,
    /// The end of the backoff after a failed call.
    retry_at: Millis,
    /// When fetches stop waiting for the coordinator.
    stalls_at: Option<Millis>,
    /// This share-partition's entry in [`Timers`].
    timer: Option<Millis>,
    pub acknowledgements: BTreeMap<WriteId, Vec<PendingAcknowledgement>>,
    /// The fetches that include this partition, each with the partition's index in the fetch.
    pub fetches: BTreeMap<RequestId, usize>,
    /// One fetch reads at a time, because the next read starts where this one's acquisition ends.
    pub is_reading: bool,
    /// The last read found no batch, so the next one only looks for the end of the gap.
    pub is_in_gap: bool,
    /// As of the last read.
    pub bytes_per_offset: Option<u64>,
    pub wait_state: WaitState,
    /// When the state is checked next, while it outlasts the group's sessions.
    unused_check_at: Option<Millis>,
    /// Nothing is delivered until this write or a later one has succeeded.
    required_write: Option<WriteId>,
    /// Where the next fetch reads after it has taken the first ready records.
    sweep_from: Offset,
    /// Set once this broker gives the partition up: the time until which it takes acknowledgements, and then the time
    /// until which it waits for the write of the remaining locks.
    pub handover_at: Option<Millis>,
    pub is_storing_locks: bool,
}

impl CachedPartition {
    pub(crate) fn check_invariants(&self, timers: &Timers) {
        assert!(self.timer.is_none_or(|at| timers.contains(&(at, self.id))), "the timer is set");
        if let Phase::Ready(partition) = &self.phase {
            partition.check_invariants();
        }
    }

    /// `None` unless this broker leads the log.
    pub(crate) fn new(id: CacheId, key: SharePartitionKey, log: LogId, replicas: &Replicas) -> Option<Self> {
        let hosted = replicas.hosted(log)?;
        Some(CachedPartition {
            id,
            key,
            log,
            generation: hosted.generation(),
            leader_epoch: hosted.leader().ok()?.epoch,
            phase: Phase::Unloaded,
            is_start_stored: false,
            writes: BTreeMap::new(),
            confirmed: None,
            confirmed_at: Millis::MIN,
            write_ms: 0,
            retry_at: Millis::MIN,
            stalls_at: None,
            timer: None,
            acknowledgements: BTreeMap::new(),
            fetches: BTreeMap::new(),
            is_reading: false,
            is_in_gap: false,
            bytes_per_offset: None,
            wait_state: WaitState::default(),
            unused_check_at: None,
            required_write: None,
            sweep_from: 0,
            handover_at: None,
            is_storing_locks: false,
        })
    }

    /// `None` once this broker no longer leads the log or has reopened it, and after a gap in its epochs, which another
    /// leader or a mirror's cutover leaves.
    pub(crate) fn leader<'r>(&self, replicas: &'r Replicas) -> Option<&'r Leader> {
        let hosted = replicas.hosted(self.log).filter(|hosted| hosted.generation() == self.generation)?;
        hosted.leader().ok().filter(|leader| self.handover_at.is_none() && leader.epoch - self.leader_epoch <= 1)
    }

    pub(crate) fn is_of_current_epoch(&self, replicas: &Replicas) -> bool {
        self.leader(replicas).is_some_and(|leader| leader.epoch == self.leader_epoch)
    }

    /// Whether a mirror may be clamping the stored state, which an acknowledgement would undo. A fenced topic counts,
    /// because the group's coordinator may learn of the truncation before this broker.
    pub(crate) fn awaits_truncation(&self, image: &Image) -> bool {
        let state = image.topic_by_id(self.key.topic_id).and_then(|topic| image.mirror_state(&topic.name));
        matches!(state, Some(State::Fenced | State::Truncating))
    }

    pub(crate) fn partition(&self) -> Option<&SharePartition> {
        if let Phase::Ready(partition) = &self.phase { Some(partition.as_ref()) } else { None }
    }

    pub(crate) fn partition_mut(&mut self) -> Option<&mut SharePartition> {
        if let Phase::Ready(partition) = &mut self.phase { Some(partition.as_mut()) } else { None }
    }

    pub(crate) fn take_drops(&mut self) -> Drops {
        self.partition_mut().map(SharePartition::take_drops).unwrap_or_default()
    }

    /// Whether the state is loaded and its start offset is stored.
    pub(crate) fn is_initialized(&self) -> bool {
        self.is_start_stored && self.partition().is_some()
    }

    /// Whether nothing is lost by dropping the state.
    pub(crate) fn is_idle(&self) -> bool {
        self.writes.is_empty() && self.acknowledgements.is_empty() && self.partition().is_none_or(|p| p.is_idle())
    }

    pub(crate) fn is_writing(&self) -> bool {
        !self.writes.is_empty()
    }

    /// The first write that begins after this call.
    pub(crate) fn next_write_id(&self) -> WriteId {
        self.partition().map_or(WriteId(0), |partition| partition.next_write_id())
    }

    pub(crate) fn backlog(
        &self,
        leader: &Leader,
        settings: &ShareGroupSettings,
        from: Offset,
        max_records: i32,
    ) -> Option<Backlog> {
        let partition = self.partition()?;
        let delivery = delivery_settings(settings);
        let visible_end = if settings.read_committed { leader.last_stable_offset() } else { leader.high_watermark() };
        if partition.may_wait() {
            let (offsets, count) = partition.next_read(from..visible_end, i64::from(max_records), &delivery)?;
            return Some(Backlog { first_offset: offsets.start, visible_end, read_end: offsets.end, count });
        }
        let first_offset = partition.next_fetch_offset(&delivery).filter(|offset| *offset < visible_end)?;
        let count = partition.acquirable(&delivery).clamp(1, visible_end - first_offset);
        let locks_end = partition.start_offset().saturating_add(delivery.max_record_locks);
        let read_end = locks_end.clamp(first_offset + count, visible_end);
        Some(Backlog { first_offset, visible_end, read_end, count })
    }

    /// Where a fetch that has read from `read_from` to `end` reads next, or 0. A busy key always has the first ready
    /// record, and one read does not reach far. So under key order, a second read visits the later ones in turn.
    pub(crate) fn next_sweep(&mut self, read_from: Offset, end: Offset, settings: &DeliverySettings) -> Offset {
        if read_from > 0 {
            self.sweep_from = end;
            return 0;
        }
        let Some(partition) = self.partition().filter(|partition| partition.orders_by_key()) else { return 0 };
        let has_records = |from: &Offset| partition.next_read(*from..Offset::MAX, 1, settings).is_some();
        [self.sweep_from.max(end), end].into_iter().find(has_records).unwrap_or(0)
    }

    /// Whether a fetch that arrived before write `since` may get records. A deposed leader does not know what its
    /// successor has accepted, and its writes are fenced. A partition with one replica has no successor.
    pub(crate) fn may_deliver(&self, leader: &Leader, since: WriteId) -> bool {
        let is_only_leader = !leader.has_followers() && leader.epoch == self.leader_epoch;
        self.is_initialized()
            && self.confirmed >= self.required_write
            && (is_only_leader || self.confirmed >= Some(since))
    }

    /// Starts the write that [`CachedPartition::may_deliver`] needs, unless one is in flight. Returns false if the
    /// coordinator is failing or too slow to wait for.
    pub(crate) fn await_coordinator(&mut self, cx: &mut Cx<'_, '_>, since: WriteId, timers: &mut Timers) -> bool {
        if cx.now < self.retry_at {
            return false;
        }
        let is_in_flight = self.writes.range(since..).next().is_some();
        if self.is_initialized() && !is_in_flight && self.writes.len() < CHECKS_IN_FLIGHT_MAX {
            self.write(cx);
        }
        let wait_ms = self.write_ms.saturating_mul(2).clamp(COORDINATOR_WAIT_MS_MIN, COORDINATOR_WAIT_MS_MAX);
        let stalls_at = *self.stalls_at.get_or_insert(cx.now.saturating_add(wait_ms));
        self.schedule(cx.now, timers);
        cx.now < stalls_at
    }

    /// Checks that the stored state has not been replaced. The session of an expired member keeps the state cached
    /// although the group is empty and its offsets can be altered, and only a fenced write reveals that.
    pub(crate) fn revalidate(&mut self, cx: &mut Cx<'_, '_>) {
        if self.writes.is_empty() && cx.now.saturating_sub(self.confirmed_at) >= REVALIDATE_AFTER_MS {
            self.write(cx);
        }
    }

    /// Checks state that waiting records keep cached beyond the group's last session: from time to time, and before the
    /// next delivery. The group's offsets can be altered or deleted meanwhile.
    pub(crate) fn check_unused(&mut self, cx: &mut Cx<'_, '_>, has_sessions: bool) {
        let next = cx.now.saturating_add(UNUSED_CHECK_INTERVAL_MS);
        if has_sessions {
            if self.unused_check_at.take().is_some() {
                self.required_write = Some(self.next_write_id());
                self.write(cx);
            }
        } else if *self.unused_check_at.get_or_insert(next) <= cx.now {
            self.unused_check_at = Some(next);
            self.write(cx);
        }
    }

    /// Does all work that is due, after any change. Returns the number of offsets whose lock has expired.
    pub(crate) fn maintain(&mut self, cx: &mut Cx<'_, '_>, leader: &Leader) -> u64 {
        self.load(cx, leader);
        let Phase::Ready(partition) = &mut self.phase else { return 0 };
        // The coordinator relies on the stored epoch covering every record in the state.
        self.leader_epoch = leader.epoch;
        partition.continue_in(leader.epoch);
        let id = self.id;
        let mut expired = 0;
        partition.advance_log_start(leader.log_start());
        if partition.deadline().is_some_and(|deadline| deadline <= cx.now) {
            expired = partition.tick(cx.now, &delivery_settings(&cx.state.share_group_settings(&self.key.group)));
            // With key order, a lock outlasts the deletion of its record.
            if partition.may_wait() {
                partition.advance_log_start(leader.log_start());
            }
        }
        while let Some(range) = partition.take_dead_letters() {
            let letters = DeadLetters {
                key: self.key.clone(),
                first_offset: range.first_offset,
                last_offset: range.last_offset,
                delivery_count: range.delivery_count,
                cause: if range.rejected { DeadLetterCause::Rejected } else { DeadLetterCause::DeliveryLimit },
            };
            cx.write_dead_letters(letters, callback(move |result| CallResult::DeadLetters(id, range, result)));
        }
        self.write_changes(cx);
        expired
    }

    pub(crate) fn write_changes(&mut self, cx: &mut Cx<'_, '_>) {
        if self
            .partition()
            .is_some_and(|it| it.needs_write() || self.acknowledgements.contains_key(&it.next_write_id()))
        {
            self.write(cx);
        }
    }

    /// Moves this share-partition's timer to its next deadline.
    pub(crate) fn schedule(&mut self, now: Millis, timers: &mut Timers) {
        let waits =
            [Some(self.retry_at), self.stalls_at, self.wait_state.scan_at, self.unused_check_at, self.handover_at];
        let waits = waits.into_iter().flatten().filter(|at| *at > now);
        let partition = self.partition().filter(|_| self.handover_at.is_none());
        let next = waits.chain(partition.and_then(|partition| partition.deadline())).min();
        // A due timer stays, because the fetches that it wakes have not run yet.
        if next != self.timer && self.timer.is_none_or(|at| at > now) {
            self.cancel_timer(timers);
            self.timer = next;
            timers.extend(next.map(|at| (at, self.id)));
        }
    }

    pub(crate) fn cancel_timer(&mut self, timers: &mut Timers) {
        if let Some(at) = self.timer.take() {
            timers.remove(&(at, self.id));
        }
    }

    pub(crate) fn complete_reconciliation(&mut self, now: Millis, succeeded: bool) {
        self.record_call(now, succeeded);
        self.phase = if succeeded { Phase::Reconciled } else { Phase::Unloaded };
    }

    /// Takes the result of the read: `None` if the coordinator was unavailable.
    pub(crate) fn complete_load(&mut self, now: Millis, stored: Option<ShareState>) {
        self.record_call(now, stored.is_some());
        self.phase = stored.map_or(Phase::Unloaded, Phase::Loaded);
    }

    /// Builds the share-partition. `reset_offset` applies if the stored state has no start offset.
    pub(crate) fn initialize(&mut self, stored: &ShareState, reset_offset: Offset, settings: &ShareGroupSettings) {
        let partition = SharePartition::load(stored, self.leader_epoch, reset_offset, &delivery_settings(settings));
        self.is_start_stored = stored.start_offset >= 0;
        self.phase = Phase::Ready(Box::new(partition));
    }

    /// Returns the acknowledgements that the write answers.
    pub(crate) fn complete_write(
        &mut self,
        now: Millis,
        write: WriteId,
        succeeded: bool,
    ) -> Vec<PendingAcknowledgement> {
        let started_at = self.writes.remove(&write).unwrap_or(now);
        self.record_call(now, succeeded);
        if succeeded {
            self.confirmed = self.confirmed.max(Some(write));
            self.write_ms = now.saturating_sub(started_at);
            self.is_start_stored = true;
        }
        if let Some(partition) = self.partition_mut() {
            partition.complete_write(now, write, succeeded);
        }
        self.acknowledgements.remove(&write).unwrap_or_default()
    }

    fn record_call(&mut self, now: Millis, succeeded: bool) {
        if succeeded {
            self.confirmed_at = now;
            self.retry_at = Millis::MIN;
            self.stalls_at = None;
        } else {
            self.retry_at = now.saturating_add(RETRY_BACKOFF_MS);
        }
    }

    fn load(&mut self, cx: &mut Cx<'_, '_>, leader: &Leader) {
        let id = self.id;
        let end = leader.high_watermark();
        match &mut self.phase {
            Phase::Unloaded if cx.now < self.retry_at => {}
            // A load would fence the previous leader, which is still handing its locks over.
            Phase::Unloaded
                if leader.took_over_within(cx.now, HANDOVER_WAIT_MS)
                    && cx.state.share_group_settings(&self.key.group).orders_by_key =>
            {
                self.retry_at = cx.now.saturating_add(HANDOVER_WAIT_MS / 10);
            }
            Phase::Unloaded if !Flaw::ShareStateAheadOfLog.is_planted() => {
                self.phase = Phase::Loading;
                self.leader_epoch = leader.epoch;
                let log = LogEpochs {
                    leader_epoch: leader.epoch,
                    starts: leader.epochs().entries().to_vec(),
                    end: leader.end(),
                };
                let operation = callback(move |result| CallResult::Reconciled(id, result));
                cx.call_share_coordinator(self.key.clone(), StateRequest::Reconcile(log), operation);
            }
            Phase::Unloaded | Phase::Reconciled => {
                self.phase = Phase::Loading;
                let command = StateCommand::Read { leader_epoch: self.leader_epoch };
                let operation = callback(move |result| CallResult::Loaded(id, result));
                cx.call_share_coordinator(self.key.clone(), command, operation);
            }
            Phase::Loaded(stored) => {
                let settings = cx.state.share_group_settings(&self.key.group);
                let reset =
                    if stored.start_offset < 0 { settings.auto_offset_reset } else { ShareOffsetReset::Earliest };
                // A new leader's high watermark may lag (KIP-207).
                if reset != ShareOffsetReset::Earliest && !leader.knows_high_watermark() {
                    return;
                }
                let stored = std::mem::take(stored);
                match reset {
                    ShareOffsetReset::Earliest => self.initialize(&stored, leader.log_start(), &settings),
                    ShareOffsetReset::Latest => self.initialize(&stored, end, &settings),
                    ShareOffsetReset::ByDuration(age_ms) => {
                        self.phase = Phase::Loading;
                        let now = if cx.state.wall_clock > 0 { cx.state.wall_clock } else { cx.now };
                        let timestamp = now.saturating_sub(age_ms).max(0);
                        let operation = callback(move |found| CallResult::Reset { id, stored, end, found });
                        if leader.is_tiered() {
                            return cx.emit(Event::FindTieredTime(Box::new((self.log, timestamp, end)), operation));
                        }
                        cx.query_storage_then(
                            StorageQuery::FindTime { log: self.log, timestamp, upto: end },
                            operation,
                        );
                    }
                }
            }
            Phase::Loading | Phase::Ready(_) => {}
        }
    }

    fn write(&mut self, cx: &mut Cx<'_, '_>) {
        self.write_with(cx, Vec::new());
    }

    /// Writes `locks` besides the changes.
    pub(crate) fn write_with(&mut self, cx: &mut Cx<'_, '_>, locks: Vec<StateBatch>) {
        let Some(partition) = self.partition_mut() else { return };
        let (write, mut state) = partition.start_write();
        state.batches.extend(locks);
        self.writes.insert(write, cx.now);
        let id = self.id;
        let operation = callback(move |result| CallResult::Written(id, write, result));
        cx.call_share_coordinator(self.key.clone(), StateCommand::Write(state), operation);
    }
}

pub(super) fn delivery_settings(settings: &ShareGroupSettings) -> DeliverySettings {
    DeliverySettings {
        lock_duration_ms: Millis::from(settings.record_lock_duration_ms),
        delivery_count_limit: settings.delivery_count_limit,
        max_record_locks: i64::from(settings.partition_max_record_locks),
        renew_enabled: settings.renew_acknowledge_enable,
        dead_letters: settings.dead_letter_topic.is_some(),
    }
}
