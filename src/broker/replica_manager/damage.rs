//! Logs that turn out, when opened, to have lost flushed records. Only this node can detect the loss.
//!
//! Such a replica must not lead while other replicas are in the ISR or ELR, because they would truncate the records it
//! lacks. The broker reports the replica to the controller as lost, as for a failed log directory, and then as a new
//! replica, which catches up from the leader. If no other replica can lead, the operator must decide.

use super::{ReplicaManager, State};
use crate::broker::context::{Cx, Event};
use crate::event::{Level, Opened};
use crate::log::Truncation;
use crate::meta::{PartitionImage, directory};
use crate::planted::Flaw;
use crate::removal::Removal;
use crate::replica::Durability;
use crate::step::Effect;
use crate::types::{LogId, NodeId};

/// Number of rejections by the controller before an error is logged. Attempts are half a second apart.
const REJECTIONS_BEFORE_ERROR: u32 = 20;

/// Progress of reporting a damaged log to the controller.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Damage {
    /// The log is intact, or the damage has been dealt with.
    #[default]
    None,
    /// The controller still considers this replica complete.
    Unreported,
    /// The controller has marked the replica as lost. Counts how often it has refused to accept it as a new replica
    /// because the partition has no leader.
    Reported(u32),
    /// The log is complete, but is copied again from this leader once the controller has marked it as lost.
    Leaving(NodeId),
    /// The log has been discarded for that, and the leader may not know yet.
    Emptied,
}

impl Damage {
    /// Whether the controller should consider the replica lost.
    pub(super) fn counts_as_lost(self) -> bool {
        matches!(self, Damage::Unreported | Damage::Leaving(_) | Damage::Emptied)
    }
}

/// Whether a log has lost flushed records.
pub(super) fn is_damaged(opened: &Opened, durability: Durability) -> bool {
    // With disk durability, every committed record had been flushed here.
    let lacks_committed = opened.unclean && durability == Durability::Disk && opened.high_watermark > opened.end;
    (opened.damaged || lacks_committed) && !Flaw::DamageUntold.is_planted()
}

impl ReplicaManager {
    /// Whether another node's replica is in the ISR or ELR, and so has all acknowledged records.
    pub(super) fn has_other_eligible_replica(&self, cx: &Cx<'_, '_>, known: &PartitionImage) -> bool {
        known.isr.iter().chain(&known.elr).any(|id| *id != cx.node)
    }

    /// Updates the damage state after a log is opened or its partition changes.
    pub(super) fn update_damage_state(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        self.repair_loss(cx, log);
        let Some(hosted) = self.hosted(log) else { return };
        let Some(known) = cx.image.partition(hosted.name.topic_id, hosted.name.partition) else { return };
        let is_lost = known.directory(cx.node) == directory::LOST;
        if hosted.damage == Damage::None && !is_lost {
            return;
        }
        if let (State::Following(follower), Damage::Leaving(leader)) = (&hosted.state, hosted.damage)
            && is_lost
            && known.leader == leader
            && !known.isr.contains(&cx.node)
            && !known.elr.contains(&cx.node)
            && let Some(leader_start) = hosted.leader_start()
        {
            let start = follower.log_start();
            self.expect_hosted_mut(log).damage = Damage::Emptied;
            return self.truncate_follower_log(
                cx,
                log,
                Truncation::All(start),
                Removal::of_recopy(start, leader_start),
            );
        }
        let damage = match (&hosted.state, hosted.damage) {
            (_, Damage::None) | (State::Online(_), Damage::Leaving(_)) => Damage::None,
            (State::Online(_), _) => {
                let name = hosted.name.dir_name();
                let message = format!("{name}: a damaged replica is the leader; acknowledged records may be lost");
                cx.log(Level::Error, message);
                cx.out.push(Effect::ForgetLoss { log });
                Damage::None
            }
            (_, Damage::Leaving(leader)) if known.leader == leader && hosted.leader_start().is_none() => hosted.damage,
            (_, Damage::Unreported | Damage::Leaving(_)) if is_lost => Damage::Reported(0),
            (_, Damage::Reported(_)) if !is_lost => Damage::None,
            // The ISR or ELR may have changed.
            (_, damage) => damage,
        };
        if let Some(hosted) = self.hosted_mut(log) {
            hosted.damage = damage;
            let needs_answer = damage == Damage::Emptied || (damage != Damage::None && hosted.leader_start().is_none());
            if needs_answer && let State::Following(follower) = &mut hosted.state {
                follower.request_answer();
            }
        }
        cx.emit(Event::FollowerChanged(log));
        self.queue_dir_assignment(log);
    }

    /// Counts a refusal to accept a damaged replica as new: the partition has no leader, and other replicas may have
    /// the missing records.
    pub(super) fn on_damaged_replica_rejected(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        let Some(hosted) = self.hosted_mut(log) else { return };
        let Damage::Reported(refusals) = &mut hosted.damage else { return };
        *refusals = refusals.saturating_add(1);
        if *refusals == REJECTIONS_BEFORE_ERROR {
            let (topic, partition) = (&hosted.name.topic, hosted.name.partition);
            let message = format!(
                "{topic}-{partition} has no leader: the local replica is damaged and is waiting for another replica \
                 (hint: if none returns, `kq topic elect-leaders {topic} -p {partition} --type unclean` continues \
                 with the remaining data)"
            );
            cx.log(Level::Error, message);
        }
    }
}
