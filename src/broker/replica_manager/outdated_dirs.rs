//! Finds the log directories that are outdated copies, as when an old disk or a snapshot is back in its place.
//!
//! Each run stores its broker epoch in the directories that it uses, and the controller records that afterwards. A crash,
//! or a run without the disk, therefore never leaves a directory behind the metadata.

use super::ReplicaManager;
use super::integrity::Loss;
use super::log_dirs::LogLocation;
use super::loss::{is_sole, partition_of};
use crate::broker::context::{Cx, NodeState};
use crate::log::DirEpoch;
use crate::meta::{NO_LEADER, directory};
use crate::planted::Flaw;
use crate::step::Effect;
use crate::types::{LogId, Millis};
use std::collections::BTreeMap;

/// The time over which changes to the lists of outdated logs are collected for one write.
const SAVE_DELAY_MS: Millis = 20;

#[derive(Debug, Default)]
pub(super) struct OutdatedDirs {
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

impl OutdatedDirs {
    pub fn deadline(&self) -> Option<Millis> {
        self.save_at
    }

    pub fn has_work(&self) -> bool {
        !self.is_checked || self.save_at.is_some()
    }

    pub fn is_checked(&self) -> bool {
        self.is_checked
    }

    pub fn schedule_save(&mut self, now: Millis) {
        if self.is_checked {
            self.save_at.get_or_insert(now + SAVE_DELAY_MS);
        }
    }
}

impl ReplicaManager {
    pub(crate) fn set_dir_epochs(&mut self, epochs: Vec<Option<DirEpoch>>) {
        self.outdated_dirs.stored = epochs;
    }

    pub(crate) fn mark_metadata_dir_outdated(&mut self) {
        self.outdated_dirs.has_lost_metadata = true;
    }

    /// Whether a working directory has yet to store its epoch. The directories of one run must report theirs together,
    /// because only equal epochs show that a log can have moved from one to the other afterwards.
    pub(crate) fn is_saving_dir_epochs(&self, state: &NodeState) -> bool {
        state.dir_health.iter().any(|(dir, health)| {
            let is_working =
                self.dirs.id_if_online(*dir).is_some() && health.stalled_since.is_none() && !health.is_full;
            is_working && health.epoch != self.outdated_dirs.requested.get(dir).copied()
        })
    }

    /// Checks all logs once the broker has registered, in the step before it asks to be unfenced.
    #[cold]
    pub(super) fn poll_outdated_dirs(&mut self, cx: &mut Cx<'_, '_>) {
        if self.outdated_dirs.save_at.take_if(|at| *at <= cx.now).is_some() {
            self.save_dir_epochs(cx);
        }
        if self.outdated_dirs.is_checked || !self.startup.is_registered() || self.replicas.is_opening_logs() {
            return;
        }

        let mut logs = self.replicas.logs();
        logs.iter().for_each(|log| self.hold_if_outdated(cx, *log));
        self.outdated_dirs.is_checked = true;

        logs.retain(|log| self.replicas.expect(*log).integrity.is_damaged());
        for log in logs {
            self.accept_loss_at_startup(cx, log);
            self.change_role(cx, log);
        }
        self.save_dir_epochs(cx);
    }

    pub(super) fn hold_if_outdated(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        if self.outdated_dirs.is_checked || Flaw::OutdatedLogServed.is_planted() {
            return;
        }
        if let Some(dir) = self.outdated_dir_of(cx, log) {
            self.hold_incomplete(cx, log, Loss::Outdated { dir });
        }
    }

    fn outdated_dir_of(&self, cx: &Cx<'_, '_>, log: LogId) -> Option<usize> {
        let hosted = self.replicas.expect(log);
        let key = (hosted.name.topic_id, hosted.name.partition);
        let stored = &self.outdated_dirs.stored;
        let listed = stored.iter().position(|dir| dir.as_ref().is_some_and(|dir| dir.outdated_logs.contains(&key)));
        if listed.is_some() {
            return listed;
        }

        let known = partition_of(cx.state, hosted)?;
        let dir = match (hosted.dir, self.dirs.locate(known.directory(cx.node))) {
            (Some(dir), _) | (None, LogLocation::In(dir)) => dir,
            (None, _) => return None,
        };
        let id = self.dirs.id_if_online(dir)?;
        let epoch = stored.get(dir)?.as_ref()?.epoch;
        let recorded = cx.image.dir_epochs(cx.node);

        // A former disk is back, and the only replica has since been served from the one that had replaced it.
        let assigned = known.directory(cx.node);
        if is_sole(cx.state, hosted) && self.dirs.is_missing(assigned) && recorded.served.get(&assigned) > Some(&epoch)
        {
            return Some(dir);
        }

        // The right disk is back, and the partition has been offline for as long as the outdated copy was in its place.
        let is_offline = known.leader == NO_LEADER && known.directory(cx.node) == directory::LOST;
        let is_latest = is_offline && recorded.complete.get(&id) == Some(&epoch);
        // The right disk lacks the entries of that time too, so the check needs current metadata.
        let has_lost_metadata =
            self.startup.is_registered() && self.outdated_dirs.has_lost_metadata && id == self.dirs.metadata_dir_id();
        let is_old_copy = has_lost_metadata || recorded.served.get(&id) > Some(&epoch);
        if is_old_copy && !is_latest { Some(dir) } else { None }
    }

    fn save_dir_epochs(&mut self, cx: &mut Cx<'_, '_>) {
        let broker_epoch = cx.image.broker(cx.node).map_or(0, |own| own.epoch);
        for dir in 0..self.outdated_dirs.stored.len() {
            let outdated = self
                .replicas
                .all_hosted()
                .filter(|(_, hosted)| hosted.integrity.loss() == Some(Loss::Outdated { dir }));
            let outdated_logs = outdated.map(|(_, hosted)| (hosted.name.topic_id, hosted.name.partition)).collect();

            // The metadata may be a restored copy, whose broker epochs are lower.
            let stored = &mut self.outdated_dirs.stored[dir];
            let epoch =
                DirEpoch { epoch: stored.as_ref().map_or(0, |stored| stored.epoch).max(broker_epoch), outdated_logs };
            if stored.as_ref() != Some(&epoch) {
                *stored = Some(epoch.clone());
                self.outdated_dirs.requested.insert(dir, epoch.epoch);
                cx.out.push(Effect::SaveDirEpoch { dir, epoch });
            }
        }
    }
}
