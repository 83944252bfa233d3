//! [`Losses`]: replicas that are known to be incomplete, because the log ends before its synced records, or comes from an
//! outdated copy of its log directory.
//!
//! Such a replica serves no clients, and the controller counts it as lost. That ends when another replica leads, from which it
//! copies, or when the operator accepts the loss with an unclean election or `--accept-lost-logs`.

use super::integrity::Loss;
use super::log_dirs::{LogDirs, LogLocation};
use super::partition::partition_of;
use super::startup::Startup;
use super::state::Transition;
use super::{HostedReplica, Replicas, State, truncation};
use crate::broker::context::{Cx, NodeState};
use kq_base::event::Level;
use kq_base::monitoring::health::Problem;
use kq_base::simulation::Flaw;
use kq_base::types::{ErrorCode, LogId, Millis};
use kq_log::removal::{Cause, Removal};
use kq_log::{DirEpoch, Truncation};
use kq_meta::election_waits::lost_replica_hint;
use kq_meta::{NO_LEADER, PartitionImage, directory};
use kq_step::Effect;
use std::collections::BTreeMap;

/// The time over which changes to the lists of outdated logs are collected for one write.
const SAVE_DELAY_MS: Millis = 20;

#[derive(Debug, Default)]
pub(crate) struct Losses {
    /// By directory: as found at startup, and from the check on as last saved.
    stored: Vec<Option<DirEpoch>>,
    /// By directory: the last epoch that this process has asked storage to save.
    requested: BTreeMap<usize, i64>,
    /// The metadata log shows that its directory is an old copy, possibly from the same broker epoch.
    has_lost_metadata: bool,
    /// All logs have been checked against metadata that is current.
    is_checked: bool,
    save_at: Option<Millis>,
}

impl Loss {
    fn describe(self) -> &'static str {
        match self {
            Loss::Short => "has lost records that were on disk",
            Loss::Outdated { .. } => "is in an outdated copy of its log directory",
        }
    }
}

/// The beginning and the end of a loss.
impl Losses {
    /// Keeps a replica from serving, unless the operator has accepted the loss.
    pub(super) fn mark_incomplete(
        &mut self,
        cx: &mut Cx<'_, '_>,
        log: LogId,
        hosted: &mut HostedReplica,
        dirs: &LogDirs,
        loss: Loss,
    ) -> Transition {
        if loss == Loss::Short {
            cx.out.push(Effect::KeepLoss { log });
        }

        if !hosted.integrity.loss_found(loss) {
            return Transition::None;
        }
        let name = hosted.name.dir_name();
        if is_sole(cx.state, hosted) && dirs.accepts_lost_logs() && !cx.status.is_ready() {
            self.accept(cx, log, hosted);
            return Transition::None;
        }

        let message = format!(
            "{name} {}, and is not served until it is copied again or the loss is accepted (hint: kq cluster health)",
            loss.describe()
        );
        cx.log(Level::Error, message);

        let State::Leading(leader) = &hosted.state else { return Transition::None };
        let epoch = leader.epoch;
        hosted.step_down(epoch, cx.node);
        Transition::Interrupted(ErrorCode::NotLeaderOrFollower)
    }

    /// Applies `--accept-lost-logs` to a sole replica. Among several, only an election can compare the logs.
    pub(super) fn accept_at_startup(
        &mut self,
        cx: &mut Cx<'_, '_>,
        log: LogId,
        hosted: &mut HostedReplica,
        dirs: &LogDirs,
    ) {
        if dirs.accepts_lost_logs() && is_sole(cx.state, hosted) {
            self.accept(cx, log, hosted);
        }
    }

    /// Only an operator's unclean election makes a lost replica the leader.
    pub(super) fn accept_if_elected(&mut self, cx: &mut Cx<'_, '_>, log: LogId, hosted: &mut HostedReplica) {
        if self.reported_loss(cx, hosted).is_some_and(|known| known.leader == cx.node) {
            self.accept(cx, log, hosted);
        }
    }

    /// Begins to copy from the leader, once a fetch response has shown that the leader is not incomplete too.
    pub(super) fn repair(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut Replicas, log: LogId) -> Transition {
        let hosted = replicas.expect_mut(log);
        let Some(known) = self.reported_loss(cx, hosted) else { return Transition::None };

        let State::Following(follower) = &hosted.state else { return Transition::None };
        if hosted.leader_start().is_none() || known.isr.contains(&cx.node) {
            return Transition::None;
        }
        if hosted.integrity.loss() == Some(Loss::Short) || follower.start() == follower.end() {
            self.end(cx, log, hosted);
            return Transition::None;
        }
        let all = Truncation::All(follower.log_start());
        hosted.integrity.emptied();
        truncation::truncate(cx, replicas, log, all, Removal::setting_aside(Cause::Outdated))
    }

    /// The partition of an incomplete replica, once the controller counts that as lost.
    fn reported_loss<'s>(&self, cx: &Cx<'s, '_>, hosted: &HostedReplica) -> Option<&'s PartitionImage> {
        if hosted.integrity.loss().is_none() || !self.is_checked {
            return None;
        }
        partition_of(cx.state, hosted).filter(|known| known.directory(cx.node) == directory::LOST)
    }

    fn accept(&mut self, cx: &mut Cx<'_, '_>, log: LogId, hosted: &mut HostedReplica) {
        if let Some(loss) = hosted.integrity.loss() {
            let message = format!("{} {}; the operator has accepted the loss", hosted.name.dir_name(), loss.describe());
            cx.log(Level::Warn, message);
            self.end(cx, log, hosted);
        }
    }

    fn end(&mut self, cx: &mut Cx<'_, '_>, log: LogId, hosted: &mut HostedReplica) {
        if let Some(Loss::Outdated { .. }) = hosted.integrity.loss_ended() {
            self.schedule_save(cx.now);
        }
        cx.out.push(Effect::ForgetLoss { log });
    }
}

/// The check for outdated copies of log directories, as when an old disk or a snapshot is back in its place.
///
/// Each run stores its broker epoch in the directories that it uses, and the controller records that afterwards. A crash,
/// or a run without the disk, therefore never leaves a directory behind the metadata.
impl Losses {
    pub(super) fn deadline(&self) -> Option<Millis> {
        self.save_at
    }

    pub(super) fn has_work(&self) -> bool {
        !self.is_checked || self.save_at.is_some()
    }

    pub(super) fn is_checked(&self) -> bool {
        self.is_checked
    }

    fn schedule_save(&mut self, now: Millis) {
        if self.is_checked {
            self.save_at.get_or_insert(now + SAVE_DELAY_MS);
        }
    }

    pub(crate) fn set_dir_epochs(&mut self, epochs: Vec<Option<DirEpoch>>) {
        self.stored = epochs;
    }

    pub(crate) fn mark_metadata_dir_outdated(&mut self) {
        self.has_lost_metadata = true;
    }

    /// Whether a working directory has yet to store its epoch. The directories of one run must report theirs together,
    /// because only equal epochs show that a log can have moved from one to the other afterwards.
    pub(crate) fn is_saving_dir_epochs(&self, state: &NodeState, dirs: &LogDirs) -> bool {
        state.dir_health.iter().any(|(dir, health)| {
            let is_working = dirs.id_if_online(*dir).is_some() && health.stalled_since.is_none() && !health.is_full;
            is_working && health.epoch != self.requested.get(dir).copied()
        })
    }

    pub(super) fn mark_if_outdated(
        &mut self,
        cx: &mut Cx<'_, '_>,
        log: LogId,
        hosted: &mut HostedReplica,
        dirs: &LogDirs,
        startup: &Startup,
    ) -> Transition {
        if self.is_checked || Flaw::OutdatedLogServed.is_planted() {
            return Transition::None;
        }
        match self.outdated_dir_of(cx, hosted, dirs, startup) {
            Some(dir) => self.mark_incomplete(cx, log, hosted, dirs, Loss::Outdated { dir }),
            None => Transition::None,
        }
    }

    /// All logs have been through [`Losses::mark_if_outdated`] with current metadata.
    pub(super) fn check_ended(&mut self) {
        self.is_checked = true;
    }

    fn outdated_dir_of(
        &self,
        cx: &Cx<'_, '_>,
        hosted: &HostedReplica,
        dirs: &LogDirs,
        startup: &Startup,
    ) -> Option<usize> {
        let key = (hosted.name.topic_id, hosted.name.partition);
        let stored = &self.stored;
        let listed = stored.iter().position(|dir| dir.as_ref().is_some_and(|dir| dir.outdated_logs.contains(&key)));
        if listed.is_some() {
            return listed;
        }

        let known = partition_of(cx.state, hosted)?;
        let dir = match (hosted.dir, dirs.locate(known.directory(cx.node))) {
            (Some(dir), _) | (None, LogLocation::In(dir)) => dir,
            (None, _) => return None,
        };
        let id = dirs.id_if_online(dir)?;
        let epoch = stored.get(dir)?.as_ref()?.epoch;
        let recorded = cx.image.dir_epochs(cx.node);

        // A former disk is back, and the only replica has since been served from the one that had replaced it.
        let assigned = known.directory(cx.node);
        if is_sole(cx.state, hosted) && dirs.is_missing(assigned) && recorded.served.get(&assigned) > Some(&epoch) {
            return Some(dir);
        }

        // The right disk is back, and the partition has been offline for as long as the outdated copy was in its place.
        let is_offline = known.leader == NO_LEADER && known.directory(cx.node) == directory::LOST;
        let is_latest = is_offline && recorded.complete.get(&id) == Some(&epoch);
        // The right disk lacks the entries of that time too, so the check needs current metadata.
        let has_lost_metadata = startup.is_registered() && self.has_lost_metadata && id == dirs.metadata_dir_id();
        let is_old_copy = has_lost_metadata || recorded.served.get(&id) > Some(&epoch);
        if is_old_copy && !is_latest { Some(dir) } else { None }
    }

    pub(super) fn save_if_due(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas) {
        if self.save_at.take_if(|at| *at <= cx.now).is_some() {
            self.save_dir_epochs(cx, replicas);
        }
    }

    pub(super) fn save_dir_epochs(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas) {
        let broker_epoch = cx.image.broker(cx.node).map_or(0, |own| own.epoch);
        for dir in 0..self.stored.len() {
            let outdated =
                replicas.all_hosted().filter(|(_, hosted)| hosted.integrity.loss() == Some(Loss::Outdated { dir }));
            let outdated_logs = outdated.map(|(_, hosted)| (hosted.name.topic_id, hosted.name.partition)).collect();

            // The metadata may be a restored copy, whose broker epochs are lower.
            let stored = &mut self.stored[dir];
            let epoch =
                DirEpoch { epoch: stored.as_ref().map_or(0, |stored| stored.epoch).max(broker_epoch), outdated_logs };
            if stored.as_ref() != Some(&epoch) {
                *stored = Some(epoch.clone());
                self.requested.insert(dir, epoch.epoch);
                cx.out.push(Effect::SaveDirEpoch { dir, epoch });
            }
        }
    }
}

pub(crate) fn loss_problem(state: &NodeState, replicas: &Replicas) -> Option<Problem> {
    let mut found = replicas.all_hosted().filter_map(|(_, hosted)| Some((hosted, describe_loss(state, hosted)?)));
    let (hosted, description) = found.next()?;
    let name = &hosted.name;
    let mut cause = format!("{} {description}, and waits for a complete replica", name.dir_name());
    if let others @ 1.. = found.count() {
        cause += &format!("; so do {others} more partition(s)");
    }

    let hint = loss_hint(state, hosted);
    Some(Problem { node: state.node, kind: "log_incomplete", is_warning: false, cause, hint })
}

fn loss_hint(state: &NodeState, hosted: &HostedReplica) -> String {
    let election =
        format!("`kq topic elect-leaders {} -p {} --type unclean`", hosted.name.topic, hosted.name.partition);
    let has_incomplete_log = hosted.integrity.loss().is_some();
    if is_sole(state, hosted) {
        let mut hint = lost_replica_hint(state.node);
        if has_incomplete_log {
            hint += &format!("; {election} accepts the loss for this partition only, without a restart");
        }
        return hint;
    }

    let mut hint = "start any broker that is down".to_owned();
    if has_incomplete_log {
        hint += ", or stop this one and replace the directory with the right one";
    }
    format!("{hint}; to continue with the longest log that remains, run {election}")
}

fn is_sole(state: &NodeState, hosted: &HostedReplica) -> bool {
    partition_of(state, hosted).is_some_and(|known| known.replicas == [state.node])
}

/// The controller takes a lost replica back only under a leader, even if its files have been put back.
fn describe_loss(state: &NodeState, hosted: &HostedReplica) -> Option<&'static str> {
    let known = partition_of(state, hosted)?;
    let is_distrusted = known.leader == NO_LEADER && known.directory(state.node) == directory::LOST;
    match hosted.integrity.loss() {
        Some(loss) => Some(loss.describe()),
        None if is_distrusted => Some("has been reported as lost"),
        None => None,
    }
}
