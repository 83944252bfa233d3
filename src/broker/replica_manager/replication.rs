//! Bookkeeping for replicated partitions: this node's role in each, replication throttling, and high watermark
//! checkpoints.

use super::healing_throttle::HealingThrottle;
use super::{HostedReplica, ReplicaManager, State};
use crate::broker::context::{Cx, Event};
use crate::collections::SmallMap;
use crate::error::ErrorCode;
use crate::meta::Image;
use crate::pacing::RateLimiter;
use crate::planted::Flaw;
use crate::replica::Moved;
use crate::step::Effect;
use crate::types::{LogId, Millis, NodeId, Offset};
use std::collections::BTreeSet;

#[derive(Debug, Default)]
pub(super) struct Replication {
    /// This incarnation's registration has been replayed, so later leader epochs belong to it.
    pub registered: bool,
    /// Followed logs, by leader.
    pub followed: SmallMap<NodeId, BTreeSet<LogId>>,
    /// When followers in backoff fetch again.
    pub follow_at: BTreeSet<(Millis, LogId)>,
    /// Logs that this node leads and that have followers.
    pub led: BTreeSet<LogId>,
    /// Replication throttles for the leader side and the follower side.
    pub leader_throttle: RateLimiter,
    pub follower_throttle: RateLimiter,
    pub healing_throttle: HealingThrottle,
    checkpoint_at: Option<Millis>,
    checkpointed: Vec<(LogId, Offset)>,
}

impl Replication {
    pub(super) fn deadline(&self) -> Option<Millis> {
        [self.checkpoint_at, self.follow_at.first().map(|(at, _)| *at)].into_iter().flatten().min()
    }
}

impl ReplicaManager {
    /// Handles a change in broker registrations. Until this process's own registration appears, leader epochs may
    /// belong to a previous incarnation. Returns whether it has just appeared.
    pub fn brokers_changed(&mut self, cx: &Cx<'_, '_>, has_crashed: bool) -> bool {
        self.check_all_isrs();
        self.check_all_commit_sets(cx.state);
        let has_appeared = cx.state.is_registered() && !std::mem::replace(&mut self.replication.registered, true);
        if has_appeared {
            self.judge_earlier_replicas(cx, has_crashed);
        }
        has_appeared
    }

    /// A follower that was fenced or slow may be eligible for the ISR again, but will not resend its position.
    pub(crate) fn check_all_isrs(&mut self) {
        self.proposals.due.extend(&self.replication.led);
    }

    /// The logs that this node replicates from `leader`.
    pub fn followed_from(&self, leader: NodeId) -> Option<&BTreeSet<LogId>> {
        self.replication.followed.get(&leader)
    }

    /// When throttled followers may fetch again.
    pub fn follower_throttle_free_at(&self, now: Millis) -> Millis {
        self.replication.follower_throttle.free_at(now)
    }

    /// Forgets the bytes replicated so far, so that they are not charged against a new rate.
    pub fn reset_throttles(&mut self) {
        (self.replication.leader_throttle, self.replication.follower_throttle) = Default::default();
    }

    /// Whether this node leads any partition that has followers.
    pub(super) fn has_followers(&self) -> bool {
        !self.replication.led.is_empty()
    }

    /// When a follower may be sent more data, and how many bytes at once. In-sync followers are never throttled.
    pub fn follower_quota(&self, cx: &Cx<'_, '_>, log: LogId, node: NodeId) -> (Millis, u32) {
        match self.is_throttled(cx, log, node) {
            true => {
                let rate = cx.settings.cluster.replica.leader_throttled_rate;
                (self.replication.leader_throttle.free_at(cx.now), bytes_per_second(rate))
            }
            false => (cx.now, u32::MAX),
        }
    }

    /// Counts bytes sent to a follower, and charges them against the leader throttle.
    pub fn record_bytes_sent(&mut self, cx: &Cx<'_, '_>, log: LogId, node: NodeId, bytes: u64) {
        self.traffic.replication_bytes_out += bytes;
        if self.is_throttled(cx, log, node) {
            let rate = cx.settings.cluster.replica.leader_throttled_rate;
            self.replication.leader_throttle.charge(cx.now, rate, bytes);
        }
    }

    fn is_throttled(&self, cx: &Cx<'_, '_>, log: LogId, node: NodeId) -> bool {
        let Some(hosted) = self.hosted(log) else { return false };
        hosted.settings.leader_throttled.has(hosted.name.partition, cx.node)
            && hosted.leader().is_ok_and(|leader| !leader.waits_for(node))
    }

    /// Whether this node's replication of a partition is throttled. An in-sync replica is not.
    pub fn is_follower_throttled(image: &Image, node: NodeId, hosted: &HostedReplica) -> bool {
        let name = &hosted.name;
        hosted.settings.follower_throttled.has(name.partition, node)
            && image.partition(name.topic_id, name.partition).is_some_and(|known| !known.isr.contains(&node))
    }

    /// Records a follower's fetch at `offset`, of which it has `synced` a part. Its log must match the leader's below that
    /// offset.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER if the node is not a known replica.
    pub fn record_follower_fetch(
        &mut self,
        cx: &mut Cx<'_, '_>,
        log: LogId,
        node: NodeId,
        broker_epoch: i64,
        (start, synced, offset): (Offset, Offset, Offset),
    ) -> Result<(), ErrorCode> {
        let hosted = self.hosted_mut(log).ok_or(ErrorCode::NotLeaderOrFollower)?;
        let leader = hosted.leader_mut()?;
        let synced = if Flaw::FetchedTakenForSynced.is_planted() { offset } else { synced };
        let moved = leader.fetched_ahead(cx.now, node, broker_epoch, offset, synced)?;
        leader.set_follower_start(node, start);
        self.on_follower_progress(cx, log, node, moved);
        self.complete_delete_records(cx, log);
        Ok(())
    }

    /// Records that a follower has synced more of what it had at its last fetch.
    pub fn record_follower_sync(
        &mut self,
        cx: &mut Cx<'_, '_>,
        log: LogId,
        node: NodeId,
        broker_epoch: i64,
        synced: Offset,
    ) {
        if let Some(leader) = self.hosted_mut(log).and_then(|hosted| hosted.leader_mut().ok()) {
            let moved = leader.synced_by(cx.now, node, broker_epoch, synced);
            self.on_follower_progress(cx, log, node, moved);
        }
    }

    fn on_follower_progress(&mut self, cx: &mut Cx<'_, '_>, log: LogId, node: NodeId, moved: Moved) {
        let Ok(leader) = self.expect_hosted(log).leader() else { return };
        let may_grow = leader.may_grow_by(node);
        if leader.has_outdated_commit_set() {
            self.commit_sets.due.insert(log);
        }
        if may_grow {
            self.schedule_isr_check(log);
        }
        if moved.high_watermark {
            self.on_leader_progress(cx, log, moved);
        }
    }

    /// Updates the sets of led and followed logs after a role change.
    pub(super) fn update_role_index(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        self.state_version += 1;
        self.update_remote_role(cx, log);
        if self.hosted(log).is_some_and(|hosted| hosted.open_replica().is_none()) {
            self.close_flow(cx.state, log);
        }
        self.count_committed(cx.state, log);
        self.flow.has_role_changes = true;
        self.commit_sets.due.insert(log);
        let issued = cx.image.next_producer_id();
        let partition = self.hosted(log).and_then(|h| cx.image.partition(h.name.topic_id, h.name.partition));
        if partition.is_some_and(|known| known.recovering && known.leader == cx.node)
            && let Some(hosted) = self.hosted_mut(log)
        {
            // A leader from an unclean election may lack records, so its producer state is incomplete too.
            hosted.producers_complete_from = hosted.producers_complete_from.max(issued);
        }
        let state = self.hosted.get(log.0 as usize).and_then(Option::as_ref).map(|hosted| &hosted.state);
        let (leads, follows) = match state {
            Some(State::Online(leader)) => (leader.has_followers(), None),
            Some(State::Following(follower)) => (false, Some(follower.leader)),
            _ => (false, None),
        };
        let follows = follows.filter(|leader| *leader >= 0 && *leader != cx.node);
        let interval = cx.settings.cluster.replica.high_watermark_checkpoint_interval_ms.max(1);
        let replication = &mut self.replication;
        replication.healing_throttle.lowest_lags.remove(&log);
        replication.followed.retain(|leader, logs| {
            if follows != Some(*leader) {
                logs.remove(&log);
            }
            !logs.is_empty()
        });
        if let Some(leader) = follows {
            replication.followed.get_or_insert_default(leader).insert(log);
            cx.emit(Event::FollowerChanged(log));
        }
        if leads {
            replication.led.insert(log);
        } else {
            replication.led.remove(&log);
        }
        if leads || follows.is_some() {
            replication.checkpoint_at.get_or_insert(cx.now.saturating_add(interval));
        }
    }

    /// Runs due timers.
    pub(super) fn tick_replication(&mut self, cx: &mut Cx<'_, '_>) {
        // The fetcher polls after every step, so these deadlines only have to trigger a step.
        while self.replication.follow_at.first().is_some_and(|(at, _)| *at <= cx.now) {
            self.replication.follow_at.pop_first();
        }
        if self.replication.checkpoint_at.is_some_and(|at| at <= cx.now) {
            self.save_high_watermarks(cx);
            let any = self.has_followers() || !self.replication.followed.is_empty();
            let interval = cx.settings.cluster.replica.high_watermark_checkpoint_interval_ms.max(1);
            self.replication.checkpoint_at = any.then(|| cx.now.saturating_add(interval));
        }
    }

    /// Checkpoints the high watermarks of replicated partitions if any has changed. A single replica needs none,
    /// because its whole log is committed.
    pub(super) fn save_high_watermarks(&mut self, cx: &mut Cx<'_, '_>) {
        // After a crash, a log that ends below its checkpoint counts as damaged.
        let durable = |log: LogId, hosted: &HostedReplica| match hosted.open_replica() {
            Some((replica, _)) => replica.durable_high_watermark(),
            None => {
                let checkpointed = &self.replication.checkpointed;
                let index = checkpointed.binary_search_by_key(&log, |(other, _)| *other);
                index.map_or(-1, |index| checkpointed[index].1.min(hosted.high_watermark))
            }
        };
        let offsets: Vec<(LogId, Offset)> = self
            .all_hosted()
            .filter(|(_, hosted)| !matches!(&hosted.state, State::Online(leader) if !leader.has_followers()))
            .map(|(log, hosted)| (log, durable(log, hosted)))
            .filter(|(_, offset)| *offset >= 0)
            .collect();
        if offsets != self.replication.checkpointed {
            self.replication.checkpointed.clone_from(&offsets);
            cx.out.push(Effect::SaveHighWatermarks { offsets });
        }
    }
}

/// One second's worth of bytes at `rate`. Capping each fetch at this enforces the rate from the first byte.
pub fn bytes_per_second(rate: i64) -> u32 {
    u32::try_from(rate.max(1)).unwrap_or(u32::MAX)
}
