//! The commits of a local leader. A follower's position, a new ISR or a new commit set may advance the high watermark, and
//! each of them ends in [`ReplicaManager::on_leader_progress`], which acknowledges the waiting requests.

use super::ReplicaManager;
use crate::broker::context::{Cx, Event};
use crate::broker::fetch::FollowerFetchSessions;
use kq_base::simulation::Flaw;
use kq_base::types::{ErrorCode, LogId, NodeId, Offset};
use kq_meta::Reply;
use kq_replica::{IsrChange, Moved};
use kq_step::Effect;

impl ReplicaManager {
    /// Records a follower's fetch at `offset`, of which it has `synced` a part. Its log must match the leader's below that
    /// offset.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER if the node is not a known replica.
    pub(crate) fn record_follower_fetch(
        &mut self,
        cx: &mut Cx<'_, '_>,
        log: LogId,
        node: NodeId,
        broker_epoch: i64,
        (start, synced, offset): (Offset, Offset, Offset),
    ) -> Result<(), ErrorCode> {
        let hosted = self.replicas.hosted_mut(log).ok_or(ErrorCode::NotLeaderOrFollower)?;
        let leader = hosted.leader_mut()?;
        let synced = if Flaw::FetchedTakenForSynced.is_planted() { offset } else { synced };
        let moved = leader.on_follower_fetch(cx.now, node, broker_epoch, offset, synced)?;
        leader.set_follower_start(node, start);
        self.on_follower_progress(cx, log, node, moved);
        let hosted = self.replicas.expect_mut(log);
        hosted.waiters.log_start_advanced(cx, &hosted.state);
        Ok(())
    }

    /// Records that a follower has synced more of what it had at its last fetch.
    pub(crate) fn record_follower_sync(
        &mut self,
        cx: &mut Cx<'_, '_>,
        log: LogId,
        node: NodeId,
        broker_epoch: i64,
        synced: Offset,
    ) {
        if let Some(leader) = self.replicas.hosted_mut(log).and_then(|hosted| hosted.leader_mut().ok()) {
            let moved = leader.synced_by(cx.now, node, broker_epoch, synced);
            self.on_follower_progress(cx, log, node, moved);
        }
    }

    fn on_follower_progress(&mut self, cx: &mut Cx<'_, '_>, log: LogId, node: NodeId, moved: Moved) {
        let leader = self.replicas.expect(log).leader().expect("only a leader has followers");
        let may_grow = leader.may_grow_by(node);
        if leader.has_outdated_commit_set() {
            self.commit_sets.schedule_review(log);
        }
        if may_grow {
            self.proposals.check([log]);
        }
        if moved.high_watermark {
            self.on_leader_progress(cx, log, moved);
        }
    }

    /// Reacts to a leader's progress: requests a flush, and completes produce requests.
    pub(super) fn on_leader_progress(&mut self, cx: &mut Cx<'_, '_>, log: LogId, moved: Moved) {
        let hosted = self.replicas.expect_mut(log);
        let leader = hosted.leader().expect("only a leader commits");
        let appended = leader.appended();

        if moved.sync {
            cx.out.push(Effect::Sync { log, generation: hosted.generation() });
        }
        if leader.has_followers() && leader.has_outdated_commit_set() {
            self.commit_sets.schedule_review(log);
        }
        self.flow.count_committed(cx.state, hosted);
        hosted.waiters.leader_advanced(cx, &hosted.state, moved);
        cx.emit(Event::LeaderAdvanced { log, appended, committed: moved.high_watermark });
    }

    /// Runs after every step: proposes the ISR changes that are due.
    pub(crate) fn send_proposals(&mut self, cx: &mut Cx<'_, '_>, followers: &FollowerFetchSessions) {
        let mut advanced = Vec::new();
        let proposed = self.proposals.take_changes(cx, &mut self.replicas, followers, &mut advanced);
        for (log, moved) in advanced {
            self.on_leader_progress(cx, log, moved);
        }
        self.proposals.send(cx, &self.replicas, proposed);
    }

    pub(crate) fn on_alter_partition_response(
        &mut self,
        cx: &mut Cx<'_, '_>,
        proposed: Vec<(LogId, IsrChange)>,
        reply: Option<Reply>,
    ) {
        let results = self.proposals.on_response(proposed.len(), reply);
        for ((log, change), result) in proposed.into_iter().zip(results) {
            if let Some(moved) = self.proposals.apply_result(cx, &mut self.replicas, log, &change, result) {
                self.on_leader_progress(cx, log, moved);
            }
        }
    }

    pub(super) fn review_commit_sets(&mut self, cx: &mut Cx<'_, '_>) {
        let mut has_proposed = false;
        for log in self.commit_sets.take_due() {
            let Some(review) = self.commit_sets.review(cx.state, &mut self.replicas, log) else { continue };
            if review.moved.high_watermark {
                self.on_leader_progress(cx, log, review.moved);
            }
            has_proposed |= review.has_proposed;
        }
        if has_proposed {
            cx.emit(Event::HeartbeatDue);
        }
    }

    /// Counts bytes sent to a follower, and charges them against the leader throttle.
    pub(crate) fn record_bytes_sent(&mut self, cx: &Cx<'_, '_>, log: LogId, node: NodeId, bytes: u64) {
        self.traffic.count_sent_to_follower(bytes);
        self.throttles.charge_leader(cx, &self.replicas, log, node, bytes);
    }

    /// Counts record bytes in a response to a consumer. The replica may have been removed during the read.
    pub(crate) fn count_consumed(&mut self, log: LogId, bytes: u64) {
        if let Some(hosted) = self.replicas.hosted_mut(log) {
            hosted.flow.on_consumed();
            self.traffic.count_consumed(hosted.name.topic_id, bytes);
        }
    }
}
