//! Takes a replica out of its role because its log is damaged, outdated or has diverged, and brings it back afterwards.

use super::damage::{self, DamageUpdate};
use super::{ReplicaManager, mirrored, tiered, truncation};
use crate::broker::context::Cx;
use kq_base::types::{LogId, NodeId, Offset};
use kq_log::removal::{Cause, Removal};
use kq_log::{LogSeed, Truncation};

impl ReplicaManager {
    /// Call after a log is opened or its partition changes.
    pub(super) fn update_damage_state(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        let transition = self.losses.repair(cx, &mut self.replicas, log);
        self.on_transition(cx, log, transition);

        match damage::update(cx, &mut self.replicas, log) {
            DamageUpdate::Intact => {}
            DamageUpdate::Report => self.dirs.queue_assignment(log),
            DamageUpdate::Emptied(transition) => self.on_transition(cx, log, transition),
        }
    }

    /// Checks all logs once the broker has registered, in the step before it asks to be unfenced.
    #[cold]
    pub(super) fn check_outdated_dirs(&mut self, cx: &mut Cx<'_, '_>) {
        self.losses.save_if_due(cx, &self.replicas);
        if self.losses.is_checked() || !self.startup.is_registered() || self.replicas.is_opening_logs() {
            return;
        }

        let mut logs = self.replicas.logs();
        for log in &logs {
            self.mark_if_outdated(cx, *log);
        }
        self.losses.check_ended();

        logs.retain(|log| self.replicas.expect(*log).integrity.is_damaged());
        for log in logs {
            self.losses.accept_at_startup(cx, log, self.replicas.expect_mut(log), &self.dirs);
            self.change_role(cx, log);
        }
        self.losses.save_dir_epochs(cx, &self.replicas);
    }

    pub(super) fn mark_if_outdated(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        let hosted = self.replicas.expect_mut(log);
        let transition = self.losses.mark_if_outdated(cx, log, hosted, &self.dirs, &self.startup);
        self.on_transition(cx, log, transition);
    }

    /// Copies the whole log again from `leader`, which has verified its own, unless the partition has changed.
    pub(crate) fn begin_recopy(&mut self, cx: &mut Cx<'_, '_>, log: LogId, leader: NodeId) {
        let source = damage::recopy_source(cx, &self.replicas, &self.dirs, log);
        if source == Some(leader) && self.replicas.expect_mut(log).integrity.recopy_chosen(leader) {
            self.update_damage_state(cx, log);
        }
    }

    /// Reopens a log after a repair.
    pub(crate) fn reload_producers(&mut self, cx: &mut Cx<'_, '_>, log: LogId, generation: u32) {
        let transition = damage::reload_producers(cx, &mut self.replicas, log, generation);
        self.on_transition(cx, log, transition);
    }

    /// Truncates a leader's log at damage that blocks its replication.
    pub(crate) fn discard_uncommitted(&mut self, cx: &mut Cx<'_, '_>, log: LogId, to: Offset) {
        let transition = damage::discard_uncommitted(cx, &mut self.replicas, log, to);
        self.on_transition(cx, log, transition);
    }

    /// Empties a tiered log, and continues it after the remote records that `seed` describes.
    pub(crate) fn restart_with(&mut self, cx: &mut Cx<'_, '_>, log: LogId, seed: LogSeed) {
        let transition = tiered::restart_with(cx, &mut self.replicas, log, seed);
        self.on_transition(cx, log, transition);
    }

    /// Makes the read-only leader of a reversed mirror step down, so that its log can be truncated.
    pub(crate) fn suspend_leader(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        let transition = mirrored::suspend_leader(cx, self.replicas.expect_mut(log));
        self.on_transition(cx, log, transition);
    }

    /// Truncates the log of a read-only leader, which leads again afterwards. Its followers then find that they diverge.
    pub(crate) fn truncate_leader(&mut self, cx: &mut Cx<'_, '_>, log: LogId, to: Truncation) {
        self.suspend_leader(cx, log);
        let removal = Removal::setting_aside(Cause::FailBack);
        let transition = truncation::truncate(cx, &mut self.replicas, log, to, removal);
        self.on_transition(cx, log, transition);
    }
}
