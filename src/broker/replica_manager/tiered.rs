//! The replicas' part in tiered storage: a leader that waits for the remote store, local retention, and restarts.
//!
//! A leader that may lack committed records does not serve until it has compared its log with the bucket. Otherwise it
//! could assign offsets that the bucket already has.

use super::state::Transition;
use super::{HostedReplica, Replicas, State, log_start, truncation};
use crate::broker::context::{Cx, Event};
use kq_base::simulation::Flaw;
use kq_base::types::{Epoch, LogId};
use kq_config::remote::TopicRemoteSettings;
use kq_log::removal::{Cause, Removal, Retention, Trim};
use kq_log::{LogSeed, Truncation};
use kq_meta::mirror::State as MirrorState;
use kq_remote::Manifest;
use kq_step::Effect;
use std::sync::Arc;

/// A replica's state with regard to the remote store.
#[derive(Debug, Default)]
pub(crate) struct RemoteState {
    pub settings: TopicRemoteSettings,
    /// This node is the leader, but acts as a follower until its log is compared with the bucket.
    pub is_held: bool,
    /// What the leader serves from the bucket, once that is known.
    pub manifest: Option<Arc<Manifest>>,
    pub holds: super::holds::PointHolds,
    /// The shortest retention since this replica last updated the bucket. It may have been raised again meanwhile.
    pub shortest_retention: Option<Retention>,
    /// The log has lost records, and has not been compared or followed another leader since.
    is_damaged: bool,
    /// The leader epoch in which the log was compared.
    checked_epoch: Option<Epoch>,
}

impl HostedReplica {
    /// Whether a reversed mirror is removing the partition's tail, so that uploads and retention wait.
    pub(crate) fn is_truncating(&self) -> bool {
        self.mirror_state == Some(MirrorState::Truncating)
    }

    /// Decides whether a replica that is elected and could lead (`may_lead`) must wait for the remote store.
    pub(super) fn hold_for_remote_store(&mut self, cx: &Cx<'_, '_>, may_lead: bool) -> bool {
        self.remote.is_held = false;
        if !self.remote.settings.is_tiered || Flaw::BucketIgnoredByUncleanLeader.is_planted() {
            return false;
        }
        let Some(known) = cx.image.partition(self.name.topic_id, self.name.partition) else { return false };
        if !may_lead || self.leader().is_ok_and(|leader| leader.epoch == known.leader_epoch) {
            self.remote.is_damaged &= known.leader < 0 || known.leader == cx.node;
            return false;
        }
        // No other replica can lead, so reporting the damage would only leave the partition without a leader.
        self.remote.is_damaged |= self.integrity.elected();
        let is_unchecked = known.recovering && self.remote.checked_epoch != Some(known.leader_epoch);
        self.remote.is_held = is_unchecked || self.remote.is_damaged;
        self.remote.is_held
    }
}

/// Applies a replica's new role or settings, and notifies the remote log manager.
pub(super) fn update_role(cx: &mut Cx<'_, '_>, replicas: &mut Replicas, log: LogId) {
    let Some(hosted) = replicas.hosted_mut(log) else { return cx.emit(Event::RemoteRoleChanged(log)) };
    let is_tiered = hosted.remote.settings.is_tiered;
    match &mut hosted.state {
        State::Leading(leader) => leader.set_tiered(is_tiered),
        State::Following(follower) => follower.set_tiered(is_tiered),
        State::Opening | State::Offline(_) => {}
    }
    if !is_tiered || hosted.leader().is_err() {
        hosted.remote.manifest = None;
    }
    if hosted.remote.settings != TopicRemoteSettings::default() {
        cx.emit(Event::RemoteRoleChanged(log));
    }
}

/// The bucket has recorded that the retention was as short as `seen`.
pub(crate) fn forget_short_retention(replicas: &mut Replicas, log: LogId, seen: Option<Retention>) {
    if let Some(hosted) = replicas.hosted_mut(log) {
        hosted.remote.shortest_retention.take_if(|shortest| Some(*shortest) == seen);
    }
}

/// Ends a leader's wait for the remote store. Returns whether it was waiting, and so must be given its role again.
#[must_use]
pub(super) fn end_hold(replicas: &mut Replicas, log: LogId) -> bool {
    // The replica may have been deposed or closed while the bucket was read.
    let Some(hosted) = replicas.hosted_mut(log).filter(|hosted| hosted.remote.is_held) else { return false };
    let State::Following(follower) = &mut hosted.state else { return false };
    hosted.remote.checked_epoch = Some(follower.epoch);
    hosted.remote.is_damaged = false;
    // The replica has only waited in this epoch, so it takes over as it would have from the one before.
    follower.epoch -= 1;
    true
}

/// Empties the log of a follower or a held leader, and continues it after the remote records that `seed` describes.
pub(super) fn restart_with(cx: &mut Cx<'_, '_>, replicas: &mut Replicas, log: LogId, seed: LogSeed) -> Transition {
    let Some(hosted) = replicas.hosted(log).filter(|hosted| matches!(hosted.state, State::Following(_))) else {
        return Transition::None;
    };
    // Only a reversed mirror ends the bucket's records before the local ones.
    let cause = if hosted.is_truncating() { Cause::FailBack } else { Cause::Election };
    let generation = truncation::close_follower(cx, replicas, log, Truncation::All(seed.start));
    cx.out.push(Effect::Restart {
        log,
        generation,
        start: seed.start,
        seed: Some(Box::new(seed)),
        removal: Removal::setting_aside(cause),
    });
    Transition::Truncating
}

/// Lets a tiered leader serve from `manifest`, and deletes the local records below its start.
pub(crate) fn publish_manifest(cx: &mut Cx<'_, '_>, replicas: &mut Replicas, log: LogId, manifest: Arc<Manifest>) {
    // The role or the settings may have changed during the work on the bucket.
    let Some(hosted) = replicas.hosted_mut(log).filter(|hosted| hosted.remote.settings.is_tiered) else {
        return;
    };
    let State::Leading(leader) = &mut hosted.state else { return };
    let before = leader.log_start();
    leader.set_remote_start(manifest.start);
    let has_moved = leader.log_start() != before;
    let trim = Trim::of_source(manifest.start, leader.high_watermark());
    let is_trim_due = trim.start() > leader.start();
    hosted.remote.manifest = Some(manifest);
    if is_trim_due {
        log_start::trim(cx, replicas, log, trim);
    }
    if has_moved {
        let hosted = replicas.expect_mut(log);
        hosted.waiters.log_start_advanced(cx, &hosted.state);
        let is_awaited = hosted.waiters.awaits_log_start();
        cx.emit(Event::LogStartAdvanced { log, is_awaited });
    }
}

/// Deletes the local records of a tiered partition that the remote store has.
pub(crate) fn trim_local(cx: &mut Cx<'_, '_>, replicas: &mut Replicas, log: LogId, trim: Trim) {
    let start = trim.start();
    // The role or the settings may have changed during the work on the bucket.
    let Some(hosted) = replicas.hosted_mut(log).filter(|hosted| hosted.remote.settings.is_tiered) else {
        return;
    };
    if hosted.is_truncating() {
        return;
    }
    // Readers turn to the remote store before storage deletes anything.
    match &mut hosted.state {
        State::Leading(leader) if start > leader.start() => leader.trimmed_to(start),
        State::Following(follower) if start > follower.start() => {
            follower.trimmed_to(start);
            // A later DeleteRecords waits for the start that the leader knows.
            cx.emit(Event::FollowerChanged(log));
        }
        _ => return,
    }
    // The log start offset moves too, if the local one was below the remote store's.
    cx.emit(Event::ReplicaChanged(log));
    log_start::trim(cx, replicas, log, trim);
}

/// Syncs a leader's log although its durability setting does not require it, because only synced records are
/// uploaded.
pub(crate) fn sync_for_upload(cx: &mut Cx<'_, '_>, replicas: &mut Replicas, log: LogId) {
    if let Some(Ok(leader)) = replicas.hosted_mut(log).map(HostedReplica::leader_mut)
        && leader.request_sync()
    {
        cx.out.push(Effect::Sync { log, generation: leader.generation });
    }
}
