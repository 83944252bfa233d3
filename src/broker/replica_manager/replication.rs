//! What a leader learns of its followers, and what follows from a change of role.

use super::loss::partition_of;
use super::replicas::Role;
use super::{ReplicaManager, State};
use crate::broker::context::{Cx, Event};
use crate::error::ErrorCode;
use crate::planted::Flaw;
use crate::replica::Moved;
use crate::types::{LogId, NodeId, Offset};

impl ReplicaManager {
    /// Handles a change in broker registrations. Until this process's own registration appears, leader epochs may
    /// belong to a previous incarnation. Returns whether it has just appeared.
    pub fn brokers_changed(&mut self, cx: &Cx<'_, '_>, has_crashed: bool) -> bool {
        self.check_all_isrs();
        self.check_all_commit_sets(cx.state);
        let has_appeared = cx.state.is_registered() && !self.startup.is_registered();
        if has_appeared {
            self.startup.registration_replayed();
            self.judge_earlier_replicas(cx, has_crashed);
        }
        has_appeared
    }

    /// A follower that was fenced or slow may be eligible for the ISR again, but will not resend its position.
    pub(crate) fn check_all_isrs(&mut self) {
        self.proposals.check(self.replicas.led().iter().copied());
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
        let hosted = self.replicas.hosted_mut(log).ok_or(ErrorCode::NotLeaderOrFollower)?;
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
        if let Some(leader) = self.replicas.hosted_mut(log).and_then(|hosted| hosted.leader_mut().ok()) {
            let moved = leader.synced_by(cx.now, node, broker_epoch, synced);
            self.on_follower_progress(cx, log, node, moved);
        }
    }

    fn on_follower_progress(&mut self, cx: &mut Cx<'_, '_>, log: LogId, node: NodeId, moved: Moved) {
        let leader = self.replicas.expect(log).leader().expect("only a leader has followers");
        let may_grow = leader.may_grow_by(node);
        if leader.has_outdated_commit_set() {
            self.commit_sets.review(log);
        }
        if may_grow {
            self.proposals.check([log]);
        }
        if moved.high_watermark {
            self.on_leader_progress(cx, log, moved);
        }
    }

    /// Brings all parts up to date after a replica has changed its role, or has been removed.
    pub(super) fn update_role_index(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        self.replicas.note_change();
        self.update_remote_role(cx, log);
        self.commit_sets.review(log);
        self.throttles.forget_lag(log);
        self.flow.note_role_change();
        let Some(hosted) = self.replicas.hosted_mut(log) else { return self.replicas.set_role(log, Role::None) };

        if hosted.open_replica().is_none() {
            self.flow.close(cx.state, hosted);
        }
        self.flow.count_committed(cx.state, hosted);
        if partition_of(cx.state, hosted).is_some_and(|known| known.recovering && known.leader == cx.node) {
            // A leader from an unclean election may lack records, so its producer state is incomplete too.
            hosted.producers_complete_from = hosted.producers_complete_from.max(cx.image.next_producer_id());
        }

        let role = match &hosted.state {
            State::Leading(leader) if leader.has_followers() => Role::Leads,
            State::Following(follower) if follower.leader >= 0 && follower.leader != cx.node => {
                cx.emit(Event::FollowerChanged(log));
                Role::Follows(follower.leader)
            }
            _ => Role::None,
        };
        self.replicas.set_role(log, role);
        if role != Role::None {
            self.checkpoints.schedule(cx);
        }
    }
}
