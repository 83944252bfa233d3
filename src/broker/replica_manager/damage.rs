//! Logs that turn out, when opened, to have lost flushed records. Only this node can detect the loss.
//!
//! Such a replica must not lead while other replicas are in the ISR or ELR, because they would truncate the records it
//! lacks. The broker reports the replica to the controller as lost, as for a failed log directory, and then as a new
//! replica, which catches up from the leader. If no other replica can lead, the operator must decide.
//!
//! A follower whose damaged ranges cannot be repaired in place copies its whole log again in the same way. It discards the
//! log only once it is out of the ISR, and stays lost until the leader has seen its new position, because the old one would
//! put it back into the ISR.

use super::log_dirs::LogDirs;
use super::partition::effective_min_isr;
use super::state::Transition;
use super::{HostedReplica, Replicas, State, truncation};
use crate::broker::context::{Cx, Event};
use kq_base::event::Level;
use kq_base::monitoring::health::DamagedRange;
use kq_base::record::BatchHeader;
use kq_base::record::producer::SequenceCheck;
use kq_base::simulation::Flaw;
use kq_base::types::{ErrorCode, LogId, NodeId, Offset};
use kq_log::Truncation;
use kq_log::removal::{Cause, Removal};
use kq_meta::{PartitionImage, directory};
use kq_step::{Effect, Findings};

/// Number of rejections by the controller before an error is logged. Attempts are half a second apart.
const REJECTIONS_BEFORE_ERROR: u32 = 20;

/// The outcome of [`update`].
#[must_use]
pub(super) enum DamageUpdate {
    /// The replica is neither damaged nor lost.
    Intact,
    /// The controller may have to learn that the replica is lost, or that it is back.
    Report,
    /// The log is being emptied, to be copied again.
    Emptied(Transition),
}

impl HostedReplica {
    /// Whether some producers must wait until the damage is repaired or given up.
    pub(crate) fn holds_producers(&self) -> bool {
        self.leader().is_ok() && self.integrity.findings().is_some_and(|findings| findings.state_gap_end.is_some())
    }

    /// Whether a batch may be the retry or the successor of a damaged one, which the producer state lacks.
    #[cold]
    pub(super) fn must_await_repair(&self, batch: &BatchHeader) -> bool {
        let (Some(findings), Ok(leader)) = (self.integrity.findings(), self.leader()) else { return false };
        if !findings.lacks_batches || !batch.has_producer() || Flaw::DamagedBatchRetried.is_planted() {
            return false;
        }
        match leader.producers().check(batch) {
            Ok(SequenceCheck::New) => {
                let last_offset = leader.producers().get(batch.producer_id).map_or(-1, |known| known.last_offset());
                self.producer_gaps.may_lack(batch.producer_id)
                    && findings.state_gap_end.is_some_and(|end| last_offset < end)
            }
            Ok(SequenceCheck::Duplicate { .. } | SequenceCheck::Past { .. }) => false,
            Err(code) => code == ErrorCode::OutOfOrderSequenceNumber,
        }
    }
}

/// Whether another node's replica is in the ISR or ELR, and so has all acknowledged records.
pub(super) fn has_other_eligible_replica(cx: &Cx<'_, '_>, known: &PartitionImage) -> bool {
    known.isr.iter().chain(&known.elr).any(|id| *id != cx.node)
}

/// Updates the damage state after a log is opened or its partition changes.
pub(super) fn update(cx: &mut Cx<'_, '_>, replicas: &mut Replicas, log: LogId) -> DamageUpdate {
    let hosted = replicas.expect(log);
    // The image lacks a topic that is being deleted.
    let Some(known) = cx.image.partition(hosted.name.topic_id, hosted.name.partition) else {
        return DamageUpdate::Intact;
    };
    let is_lost = known.directory(cx.node) == directory::LOST;
    if !hosted.integrity.is_damaged() && !is_lost {
        return DamageUpdate::Intact;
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
        replicas.expect_mut(log).integrity.emptied();
        let removal = Removal::of_recopy(start, leader_start);
        return DamageUpdate::Emptied(truncation::truncate(cx, replicas, log, Truncation::All(start), removal));
    }

    let hosted = replicas.expect_mut(log);
    let awaits_leader = hosted.leader_start().is_none();
    let integrity = &mut hosted.integrity;
    if matches!(hosted.state, State::Leading(_)) {
        // A log that was only going to be copied again is still complete.
        if integrity.elected() && recopy_leader.is_none() {
            let name = hosted.name.dir_name();
            let message = format!("{name}: a damaged replica is the leader; acknowledged records may be lost");
            cx.log(Level::Error, message);
            cx.out.push(Effect::ForgetLoss { log });
        }
    } else if !cx.state.is_registered() {
        // A mark from before the registration, and its removal, belong to an earlier loss.
    } else if !is_lost {
        integrity.not_marked_lost();
    } else if recopy_leader != Some(known.leader) || !awaits_leader {
        integrity.marked_lost();
    }

    let needs_response = integrity.is_emptied() || (integrity.is_damaged() && awaits_leader);
    if needs_response && let State::Following(follower) = &mut hosted.state {
        follower.request_answer();
    }
    cx.emit(Event::FollowerChanged(log));
    DamageUpdate::Report
}

/// Counts a refusal to accept a damaged replica as new: the partition has no leader, and other replicas may have
/// the missing records.
pub(super) fn on_return_refused(cx: &mut Cx<'_, '_>, replicas: &mut Replicas, log: LogId) {
    if let Some(hosted) = replicas.hosted_mut(log)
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

/// Records what storage has found missing in a log that it is opening.
pub(crate) fn set_findings(replicas: &mut Replicas, log: LogId, generation: u32, findings: Findings) {
    // The producer state outlives a move to another log directory.
    if let Some(hosted) = replicas.hosted_mut(log).filter(|hosted| hosted.open_replica().is_none()) {
        hosted.integrity.inspected(generation, findings);
    }
}

pub(crate) fn set_damaged_ranges(cx: &mut Cx<'_, '_>, replicas: &mut Replicas, log: LogId, ranges: Vec<DamagedRange>) {
    // Storage's report may follow the removal of the replica.
    let Some(hosted) = replicas.hosted_mut(log) else { return };
    hosted.integrity.damaged_ranges_changed(ranges);
    if let Ok(leader) = hosted.leader() {
        // More may be readable, so a coordinator continues its load.
        cx.emit(Event::LeaderAdvanced { log, appended: leader.appended(), committed: true });
    }
}

/// Reopens a log, so that its producer state includes the repaired batches.
pub(super) fn reload_producers(
    cx: &mut Cx<'_, '_>,
    replicas: &mut Replicas,
    log: LogId,
    generation: u32,
) -> Transition {
    if replicas.in_generation(log, generation).is_none_or(|hosted| hosted.open_replica().is_none()) {
        return Transition::None;
    }
    let generation = replicas.prepare_reopen(log);
    replicas.request_open(cx, log, generation);
    Transition::Interrupted(ErrorCode::NotLeaderOrFollower)
}

/// The leader, if this is a follower that `min.insync.replicas` does not need.
pub(crate) fn recopy_source(cx: &Cx<'_, '_>, replicas: &Replicas, dirs: &LogDirs, log: LogId) -> Option<NodeId> {
    if !dirs.have_ids() {
        return None;
    }
    let hosted = replicas.hosted(log)?;
    let known = cx.image.partition(hosted.name.topic_id, hosted.name.partition)?;
    let others = known.isr.iter().filter(|id| **id != cx.node).count();
    let is_eligible = known.isr.contains(&cx.node) || known.elr.contains(&cx.node);
    let is_needed = is_eligible && others < effective_min_isr(&hosted.settings, Some(known));
    let follows = matches!(hosted.state, State::Following(_)) && known.leader >= 0 && known.leader != cx.node;
    if follows && !is_needed { Some(known.leader) } else { None }
}

/// Truncates a leader's log at damage that no follower has or can pass, as a change of leader would. Records of
/// earlier epochs are kept, because they may be committed even above the high watermark.
pub(super) fn discard_uncommitted(cx: &mut Cx<'_, '_>, replicas: &mut Replicas, log: LogId, to: Offset) -> Transition {
    // Another leader has truncated the damage, or is going to.
    let Ok(leader) = replicas.leader_at(log, -1) else { return Transition::None };
    if !(leader.high_watermark()..leader.appended()).contains(&to) || leader.epochs().of(to) != leader.epoch {
        return Transition::None;
    }
    let name = replicas.expect(log).name.dir_name();
    let last = leader.end() - 1;
    let message = format!("{name}: damage blocks replication; discarding the uncommitted offsets {to} to {last}");
    cx.log(Level::Error, message);
    let generation = replicas.prepare_reopen(log);
    cx.out.push(Effect::Truncate { log, generation, to, removal: Removal::setting_aside(Cause::Damage) });
    Transition::Interrupted(ErrorCode::NotLeaderOrFollower)
}
