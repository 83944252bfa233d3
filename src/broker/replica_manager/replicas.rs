//! [`Replicas`]: the table of this node's replicas, indexed by log, by partition and by role.
//!
//! A [`LogId`] is never used twice, and only a metadata change removes a replica. So a caller that has found a replica in this
//! step may [expect](Replicas::expect) it. A completion, a response or a timer may come after the removal, and
//! is then dropped.

use super::state::Transition;
use super::{HostedReplica, State};
use crate::broker::context::{Cx, Event, NodeState};
use kq_base::collections::SmallMap;
use kq_base::event::{Level, StorageError};
use kq_base::limits::Pool;
use kq_base::record::producer::Producers;
use kq_base::record::transactions::AbortedTxn;
use kq_base::types::{Epoch, ErrorCode, LogId, Millis, NodeId, Partition, TopicId};
use kq_log::removal::LogStart;
use kq_replica::{Leader, ReplicaView};
use kq_step::Effect;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// The leader of a partition that has other replicas.
    Leads,
    Follows(NodeId),
    /// The replica is the only one, is not open, or has no leader.
    None,
}

#[derive(Debug)]
pub(crate) struct Replicas {
    /// Indexed by [`LogId`]. The first entry is reserved for the metadata log.
    slots: Vec<Option<Box<HostedReplica>>>,
    /// Logs by topic and partition; `None` if this node has no replica.
    by_topic: BTreeMap<TopicId, Vec<Option<LogId>>>,
    /// The logs that this node leads, and that have other replicas.
    led: BTreeSet<LogId>,
    /// Followed logs, by leader.
    followed: SmallMap<NodeId, BTreeSet<LogId>>,
    /// When followers in backoff fetch again. The fetcher polls after every step, so these only have to cause a step.
    backoffs: BTreeSet<(Millis, LogId)>,
    /// The logs that have lacked their first records at some time since startup.
    shortened: BTreeSet<LogId>,
    last_generation: u32,
    /// Counts the changes of any replica's role or availability.
    version: u64,
}

impl Default for Replicas {
    fn default() -> Self {
        Replicas {
            slots: vec![None],
            by_topic: BTreeMap::new(),
            led: BTreeSet::new(),
            followed: SmallMap::new(),
            backoffs: BTreeSet::new(),
            shortened: BTreeSet::new(),
            last_generation: 0,
            version: 0,
        }
    }
}

/// The lookups of all components.
impl Replicas {
    /// The log of a partition, if this node has a replica.
    #[inline]
    pub(crate) fn find(&self, topic: TopicId, partition: Partition) -> Option<LogId> {
        *self.by_topic.get(&topic)?.get(usize::try_from(partition).ok()?)?
    }

    #[inline]
    pub(crate) fn hosted(&self, log: LogId) -> Option<&HostedReplica> {
        self.slots.get(log.0 as usize)?.as_deref()
    }

    pub(crate) fn all_hosted(&self) -> impl DoubleEndedIterator<Item = (LogId, &HostedReplica)> {
        self.slots.iter().enumerate().filter_map(|(index, slot)| Some((LogId(index as u32), slot.as_deref()?)))
    }

    /// The local leader of a partition, validated against the client's leader epoch (KIP-320). -1 skips the validation.
    ///
    /// # Errors
    /// The error code for the client.
    pub(crate) fn leader_at(&self, log: LogId, current_epoch: Epoch) -> Result<&Leader, ErrorCode> {
        let leader = self.hosted(log).ok_or(ErrorCode::UnknownTopicOrPartition)?.leader()?;
        match current_epoch {
            -1 => Ok(leader),
            epoch if epoch < leader.epoch => Err(ErrorCode::FencedLeaderEpoch),
            epoch if epoch > leader.epoch => Err(ErrorCode::UnknownLeaderEpoch),
            _ => Ok(leader),
        }
    }

    /// The local replica for consumers that may fetch from followers (KIP-392), validated against the client's leader
    /// epoch. A follower without a known leader serves no reads.
    ///
    /// # Errors
    /// The error code for the client.
    pub(crate) fn replica_at(
        &self,
        node: NodeId,
        log: LogId,
        current_epoch: Epoch,
    ) -> Result<ReplicaView<'_>, ErrorCode> {
        let hosted = self.hosted(log).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        match &hosted.state {
            State::Following(_) if hosted.integrity.loss().is_some() => Err(ErrorCode::NotLeaderOrFollower),
            State::Following(follower) if follower.leader >= 0 && follower.leader != node => match current_epoch {
                -1 => Ok(ReplicaView::Follower(follower)),
                epoch if epoch < follower.epoch => Err(ErrorCode::FencedLeaderEpoch),
                epoch if epoch > follower.epoch => Err(ErrorCode::UnknownLeaderEpoch),
                _ => Ok(ReplicaView::Follower(follower)),
            },
            _ => self.leader_at(log, current_epoch).map(ReplicaView::Leader),
        }
    }

    /// Whether this node follows `leader` in this leader epoch.
    pub(crate) fn follows(&self, log: LogId, leader: NodeId, epoch: Epoch) -> bool {
        let state = self.hosted(log).map(|hosted| &hosted.state);
        matches!(state, Some(State::Following(follower)) if follower.leader == leader && follower.epoch == epoch)
    }

    /// Whether this node leads the partition and its ISR has no other member.
    pub(crate) fn is_only_in_sync_replica(&self, log: LogId) -> bool {
        self.leader_at(log, -1).is_ok_and(|leader| leader.isr().len() == 1)
    }

    /// Whether any log is being opened, truncated or moved.
    pub(crate) fn is_opening_logs(&self) -> bool {
        // Logs open in order, so the search ends at once from this side.
        self.all_hosted().rev().any(|(_, hosted)| matches!(hosted.state, State::Opening))
    }

    /// Fails with NOT_LEADER_OR_FOLLOWER if the replica is suspended.
    pub(crate) fn check_not_suspended(&self, log: LogId) -> Result<(), ErrorCode> {
        match self.hosted(log).is_some_and(HostedReplica::is_suspended) {
            true => Err(ErrorCode::NotLeaderOrFollower),
            false => Ok(()),
        }
    }

    pub(crate) fn serves_committed_only(&self, log: LogId) -> bool {
        self.hosted(log).is_some_and(HostedReplica::serves_committed_only)
    }

    pub(crate) fn is_stalled(&self, log: LogId) -> bool {
        self.hosted(log).is_some_and(|hosted| hosted.suspension.is_stalled())
    }

    pub(crate) fn is_recopying(&self, log: LogId) -> bool {
        self.hosted(log).is_some_and(|hosted| hosted.integrity.is_recopying())
    }

    /// Whether a log's directory has only its reserve left, so that no mirror may write to it.
    pub(crate) fn is_at_reserve(&self, state: &NodeState, log: LogId) -> bool {
        self.hosted(log).and_then(|hosted| state.dir_health.get(&hosted.dir?)).is_some_and(|health| health.is_full)
    }

    /// Whether a restore must leave the remaining space of a log's directory to producers.
    pub(crate) fn lacks_space_for_restore(&self, state: &NodeState, log: LogId) -> bool {
        let space = self.hosted(log).and_then(|hosted| state.dir_health.get(&hosted.dir?)?.space);
        space.is_some_and(|space| !state.settings.healing.has_space_for_restores(space.total_bytes, space.usable_bytes))
    }

    /// The number of log ids in use, including those of removed replicas, and the estimated memory of all producers.
    pub(crate) fn count_producer_bytes(&self) -> (usize, usize) {
        let bytes = self.all_hosted().filter_map(|(_, hosted)| hosted.state.producer_bytes()).sum();
        (self.slots.len(), bytes)
    }

    /// The number of recent aborts that each replica may keep in memory. All share a sixteenth of the state's pool.
    pub(super) fn recent_aborts_max(&self, state: &NodeState) -> usize {
        // A replica needs a few, so that consumers at the end of its log never wait for an index.
        const COUNT_MIN: usize = 16;
        // A growing list may have room for twice its entries.
        const ENTRY_BYTES: usize = 2 * size_of::<AbortedTxn>();

        let total = state.memory.limit.of(Pool::State) / 16 / ENTRY_BYTES;
        let share = total / self.slots.len().max(1);
        share.max(COUNT_MIN).min(state.tuning.recent_aborts_max)
    }

    /// The logs that this node replicates from `leader`.
    pub(crate) fn followed_from(&self, leader: NodeId) -> Option<&BTreeSet<LogId>> {
        self.followed.get(&leader)
    }

    /// Changes with the role or the availability of any replica.
    pub(crate) fn state_version(&self) -> u64 {
        self.version
    }

    pub(crate) fn check_invariants(&self) {
        for (log, hosted) in self.all_hosted() {
            if let Some((replica, _)) = hosted.open_replica() {
                assert_eq!(replica.log(), log, "a replica belongs to its log");
                replica.check_invariants();
            }
            assert_eq!(self.find(hosted.name.topic_id, hosted.name.partition), Some(log), "a replica can be found");

            let leader = hosted.leader().ok();
            assert_eq!(self.led.contains(&log), leader.is_some_and(Leader::has_followers), "the role is indexed");
            hosted.waiters.check_invariants(leader);
        }
    }
}

/// The lookups of the replica manager's parts.
impl Replicas {
    #[inline]
    #[track_caller]
    pub(super) fn expect(&self, log: LogId) -> &HostedReplica {
        self.hosted(log).expect("the partition is hosted")
    }

    /// All logs, for a caller that goes on to change them.
    pub(super) fn logs(&self) -> Vec<LogId> {
        self.all_hosted().map(|(log, _)| log).collect()
    }

    /// The logs of the replicas that pass a test.
    pub(super) fn select(&self, passes: impl Fn(&HostedReplica) -> bool) -> Vec<LogId> {
        self.all_hosted().filter(|(_, hosted)| passes(hosted)).map(|(log, _)| log).collect()
    }

    /// The logs of a topic, in the order of its partitions.
    pub(super) fn of_topic(&self, topic: TopicId) -> impl Iterator<Item = LogId> {
        self.by_topic.get(&topic).into_iter().flatten().flatten().copied()
    }

    /// The logs that this node leads, and that have other replicas.
    pub(super) fn led(&self) -> &BTreeSet<LogId> {
        &self.led
    }

    pub(super) fn shortened(&self) -> &BTreeSet<LogId> {
        &self.shortened
    }

    pub(super) fn follows_any(&self) -> bool {
        !self.followed.is_empty()
    }

    /// The end of the first follower's backoff.
    pub(super) fn backoff_deadline(&self) -> Option<Millis> {
        self.backoffs.first().map(|(at, _)| *at)
    }

    #[inline]
    pub(super) fn hosted_mut(&mut self, log: LogId) -> Option<&mut HostedReplica> {
        self.slots.get_mut(log.0 as usize)?.as_deref_mut()
    }

    /// The replica that a completion is for. `None` if its log has been removed or reopened since the effect.
    #[inline]
    pub(super) fn in_generation(&mut self, log: LogId, generation: u32) -> Option<&mut HostedReplica> {
        self.hosted_mut(log).filter(|hosted| hosted.generation() == generation)
    }

    #[inline]
    #[track_caller]
    pub(super) fn expect_mut(&mut self, log: LogId) -> &mut HostedReplica {
        self.hosted_mut(log).expect("the partition is hosted")
    }

    pub(super) fn iter_mut_from(&mut self, first: LogId) -> impl Iterator<Item = (LogId, &mut HostedReplica)> {
        let slots = self.slots.iter_mut().enumerate().skip(first.0 as usize);
        slots.filter_map(|(index, slot)| Some((LogId(index as u32), slot.as_deref_mut()?)))
    }
}

/// The changes of the table and its indexes.
impl Replicas {
    pub(super) fn insert(&mut self, hosted: HostedReplica) -> LogId {
        let log = LogId(self.slots.len() as u32);
        let index = hosted.name.partition as usize;
        let logs = self.by_topic.entry(hosted.name.topic_id).or_default();
        logs.resize(logs.len().max(index + 1), None);
        logs[index] = Some(log);
        self.slots.push(Some(Box::new(hosted)));
        log
    }

    pub(super) fn remove(&mut self, log: LogId) -> Box<HostedReplica> {
        let hosted = self.slots[log.0 as usize].take().expect("the partition is hosted");
        let logs = self.by_topic.get_mut(&hosted.name.topic_id).expect("a hosted partition's topic is listed");
        logs[hosted.name.partition as usize] = None;
        self.shortened.remove(&log);
        hosted
    }

    /// Call once the replicas of a deleted topic are removed.
    pub(super) fn forget_topic(&mut self, topic: TopicId) {
        self.by_topic.remove(&topic);
    }

    pub(super) fn next_generation(&mut self) -> u32 {
        self.last_generation += 1;
        self.last_generation
    }

    /// Call when a replica's role or availability changes.
    pub(super) fn note_change(&mut self) {
        self.version += 1;
    }

    /// Indexes the current role of a replica, which may have been removed. Wakes the fetcher for a follower.
    pub(super) fn index_role(&mut self, cx: &mut Cx<'_, '_>, log: LogId) -> Role {
        let role = match self.hosted(log).map(|hosted| &hosted.state) {
            Some(State::Leading(leader)) if leader.has_followers() => Role::Leads,
            Some(State::Following(follower)) if follower.leader >= 0 && follower.leader != cx.node => {
                cx.emit(Event::FollowerChanged(log));
                Role::Follows(follower.leader)
            }
            _ => Role::None,
        };

        self.followed.retain(|leader, logs| {
            if role != Role::Follows(*leader) {
                logs.remove(&log);
            }
            !logs.is_empty()
        });
        if let Role::Follows(leader) = role {
            self.followed.get_or_insert_default(leader).insert(log);
        }
        if role == Role::Leads {
            self.led.insert(log);
        } else {
            self.led.remove(&log);
        }
        role
    }

    /// Keeps a follower from fetching before `until`.
    pub(super) fn pause_follower(&mut self, log: LogId, until: Millis) {
        if let State::Following(follower) = &mut self.expect_mut(log).state {
            follower.pause_until(until);
            self.back_off(log, until);
        }
    }

    /// Sets the timer for a follower that is already paused.
    pub(super) fn back_off(&mut self, log: LogId, until: Millis) {
        self.backoffs.insert((until, log));
    }

    pub(super) fn end_backoffs(&mut self, now: Millis) {
        while self.backoff_deadline().is_some_and(|at| at <= now) {
            self.backoffs.pop_first();
        }
    }

    /// Records storage's report of why a log starts where it does.
    pub(crate) fn set_start_reason(&mut self, log: LogId, start: LogStart) {
        if let Some(hosted) = self.hosted_mut(log) {
            hosted.starts.storage_reported(start);
            if hosted.lost_from().is_some() {
                self.shortened.insert(log);
            }
        }
    }
}

/// The transitions that close and reopen a log.
impl Replicas {
    /// Prepares a log for reopening and returns its new generation. Producer state is saved for batches still in
    /// flight.
    pub(super) fn prepare_reopen(&mut self, log: LogId) -> u32 {
        self.note_change();
        let generation = self.next_generation();
        let hosted = self.expect_mut(log);
        assert!(hosted.open_replica().is_some(), "only an open log is closed");
        let in_flight = match hosted.leader() {
            // A source's producers send nothing here.
            Ok(leader) if !hosted.is_read_only() => leader.producers().without_transactions(),
            _ => Producers::default(),
        };
        hosted.producer_gaps.set_rejected(in_flight);
        hosted.close_for_reopen(generation);
        generation
    }

    pub(super) fn request_open(&self, cx: &mut Cx<'_, '_>, log: LogId, generation: u32) {
        self.request_open_in(cx, log, generation, None);
    }

    /// `assigned` is the directory for a log that has not been open yet.
    fn request_open_in(&self, cx: &mut Cx<'_, '_>, log: LogId, generation: u32, assigned: Option<usize>) {
        let hosted = self.expect(log);
        let config = hosted.log_config(cx.settings.producer_id_expiration_ms);
        let name = hosted.name.clone();
        let dir = hosted.dir.or(assigned);
        cx.out.push(Effect::Open {
            log,
            generation,
            name,
            dir,
            config,
            replay: false,
            must_exist: hosted.integrity.must_exist(),
        });
    }

    /// Retries opening an offline log.
    pub(super) fn reopen_offline_log(&mut self, cx: &mut Cx<'_, '_>, log: LogId, assigned: Option<usize>) {
        let generation = self.next_generation();
        let hosted = self.expect_mut(log);
        assert!(matches!(hosted.state, State::Offline(_)), "an open log is closed before it is reopened");
        hosted.begin_open(generation);
        self.request_open_in(cx, log, generation, assigned);
    }

    pub(super) fn take_offline(&mut self, cx: &mut Cx<'_, '_>, log: LogId, fault: StorageError) -> Transition {
        let hosted = self.expect_mut(log);
        if matches!(hosted.state, State::Offline(_)) {
            return Transition::None;
        }
        let message = format!("{} is offline: {}", hosted.name.dir_name(), fault.message);
        cx.log(Level::Error, message);
        hosted.take_offline(fault);
        Transition::Interrupted(ErrorCode::KafkaStorageError)
    }

    /// Fails the requests that wait for a log's leader.
    pub(super) fn fail_waiters(&mut self, cx: &mut Cx<'_, '_>, log: LogId, code: ErrorCode) {
        self.note_change();
        cx.emit(Event::LeaderLost(log));
        self.expect_mut(log).waiters.leader_lost(cx, code);
    }
}
