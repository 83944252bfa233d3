//! Logs that turn out, when opened, to have lost flushed records. Only this node can detect the loss.
//!
//! Such a replica must not lead while other replicas are in the ISR or ELR, because they would truncate the records it
//! lacks. The broker reports the replica to the controller as lost, as for a failed log directory, and then as a new
//! replica, which catches up from the leader. If no other replica can lead, the operator must decide.

use super::{ReplicaManager, State};
use crate::broker::context::{Cx, Event};
use crate::event::Level;
use crate::log::Truncation;
use crate::meta::{PartitionImage, directory};
use crate::removal::Removal;
use crate::step::Effect;
use crate::types::LogId;

/// Number of rejections by the controller before an error is logged. Attempts are half a second apart.
const REJECTIONS_BEFORE_ERROR: u32 = 20;

impl ReplicaManager {
    /// Whether another node's replica is in the ISR or ELR, and so has all acknowledged records.
    pub(super) fn has_other_eligible_replica(&self, cx: &Cx<'_, '_>, known: &PartitionImage) -> bool {
        known.isr.iter().chain(&known.elr).any(|id| *id != cx.node)
    }

    /// Updates the damage state after a log is opened or its partition changes.
    pub(super) fn update_damage_state(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        self.repair_loss(cx, log);
        let hosted = self.replicas.expect(log);
        // The image lacks a topic that is being deleted.
        let Some(known) = cx.image.partition(hosted.name.topic_id, hosted.name.partition) else { return };
        let is_lost = known.directory(cx.node) == directory::LOST;
        if !hosted.integrity.is_damaged() && !is_lost {
            return;
        }
        let recopy_leader = hosted.integrity.recopy_leader();
        if let State::Following(follower) = &hosted.state
            && is_lost
            && recopy_leader == Some(known.leader)
            && !known.isr.contains(&cx.node)
            && !known.elr.contains(&cx.node)
            && let Some(leader_start) = hosted.leader_start()
        {
            let start = follower.log_start();
            self.replicas.expect_mut(log).integrity.emptied();
            return self.truncate_follower_log(
                cx,
                log,
                Truncation::All(start),
                Removal::of_recopy(start, leader_start),
            );
        }

        let hosted = self.replicas.expect_mut(log);
        let is_unanswered = hosted.leader_start().is_none();
        let integrity = &mut hosted.integrity;
        if matches!(hosted.state, State::Leading(_)) {
            // A log that was only going to be copied again is still complete.
            if integrity.elected() && recopy_leader.is_none() {
                let name = hosted.name.dir_name();
                let message = format!("{name}: a damaged replica is the leader; acknowledged records may be lost");
                cx.log(Level::Error, message);
                cx.out.push(Effect::ForgetLoss { log });
            }
        } else if !is_lost {
            integrity.not_marked_lost();
        } else if recopy_leader != Some(known.leader) || !is_unanswered {
            integrity.marked_lost();
        }

        let needs_answer = integrity.is_emptied() || (integrity.is_damaged() && is_unanswered);
        if needs_answer && let State::Following(follower) = &mut hosted.state {
            follower.request_answer();
        }
        cx.emit(Event::FollowerChanged(log));
        self.queue_dir_assignment(log);
    }

    /// Counts a refusal to accept a damaged replica as new: the partition has no leader, and other replicas may have
    /// the missing records.
    pub(super) fn on_damaged_replica_rejected(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        if let Some(hosted) = self.replicas.hosted_mut(log)
            && hosted.integrity.return_refused() == Some(REJECTIONS_BEFORE_ERROR)
        {
            let topic = &hosted.name.topic;
            let partition = hosted.name.partition;
            let message = format!(
                "{topic}-{partition} has no leader: the local replica is damaged and is waiting for another replica \
                 (hint: if none returns, `kq topic elect-leaders {topic} -p {partition} --type unclean` continues \
                 with the remaining data)"
            );
            cx.log(Level::Error, message);
        }
    }
}
