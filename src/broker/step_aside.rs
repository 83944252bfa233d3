//! Makes a broker step aside when a disk stalls or it loses the other nodes, and leads its clients to other brokers.

use super::cluster::BrokerLifecycle;
use super::context::Event;
use super::fetch::{CONTACT_CHECKS, Fetch, contact_timeout_ms};
use super::replica_manager::MetadataContact;
use super::{Cx, MetadataLog, NodeState, ReplicaManager};
use kq_base::event::CloseKind;
use kq_base::types::{ConnId, Millis};
use kq_step::Effect;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct StepAside {
    check_at: Option<Millis>,
    /// The controller's last response, and the number of checks since then.
    controller_contact_at: Option<Millis>,
    silent_checks: u32,
    /// The Raft log is in a stalled directory, so the image cannot advance.
    is_metadata_stalled: bool,
    /// The Raft log cannot store the latest changes, as on a full or slow disk.
    is_metadata_behind: bool,
    /// When each connection was first answered from an image that may be stale.
    stale_since: BTreeMap<ConnId, Millis>,
}

impl StepAside {
    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.check_at
    }

    pub(crate) fn disconnected(&mut self, conn: ConnId) {
        self.stale_since.remove(&conn);
    }

    /// Passes on to the metadata log whether its directory is stalled.
    pub(crate) fn on_dir_health(&mut self, cx: &mut Cx<'_, '_>, metadata: &mut MetadataLog) {
        let is_stalled = metadata.quorum().is_some()
            && cx.state.dir_health.values().any(|health| health.has_metadata && health.stalled_since.is_some());
        if std::mem::replace(&mut self.is_metadata_stalled, is_stalled) || is_stalled {
            metadata.set_stalled(cx, is_stalled);
        }
    }

    /// Whether a check of the contact may be due.
    pub(crate) fn is_due(&self, now: Millis) -> bool {
        self.check_at.is_none_or(|at| at <= now)
    }

    /// Schedules the next check if this broker serves clients. Returns whether so.
    pub(crate) fn schedule_check(&mut self, cx: &Cx<'_, '_>) -> bool {
        let is_serving = cx.settings.cluster.roles.broker && cx.status.is_ready() && !cx.status.is_shut_down;
        self.check_at = is_serving.then(|| cx.now.saturating_add(contact_interval_ms(cx.state)));
        is_serving
    }

    /// Checks the contact with the controller, and suspends or resumes replicas accordingly.
    pub(crate) fn check_contact(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        lifecycle: &BrokerLifecycle,
        metadata: &MetadataLog,
        fetch: &Fetch,
    ) {
        let contact_at = lifecycle.controller_contact_at();
        let is_silent = std::mem::replace(&mut self.controller_contact_at, contact_at) == contact_at;
        self.silent_checks = if is_silent { self.silent_checks.saturating_add(1) } else { 0 };
        // The controller unfences a returning broker once it has caught up on metadata.
        let is_returning = replicas.suspensions().is_cut_off() && lifecycle.is_fenced();
        let behind_since = metadata.quorum().and_then(|quorum| quorum.left_behind_since());
        let is_slow = behind_since.is_some_and(|since| cx.now - since >= cx.state.tuning.slow_ms);
        let cannot_advance =
            is_slow || self.is_metadata_stalled || metadata.is_stuck() || metadata.is_zookeeper_unresponsive(cx);
        let contact = if self.silent_checks >= CONTACT_CHECKS {
            MetadataContact::Lost
        } else if cannot_advance || is_returning {
            MetadataContact::Stale
        } else {
            MetadataContact::Current
        };
        let parts = replicas.parts_mut();
        parts.suspensions.update_isolation(cx, parts.table, contact, fetch, parts.handovers);
        // Every metadata change waits for the disk of the quorum's leader.
        if cx.status.is_controller && cx.image.is_slow_broker(cx.node) && metadata.has_sound_voter(cx.image) {
            cx.emit(Event::TransferQuorumLeadership);
        }
        self.is_metadata_behind =
            is_slow || metadata.has_missed_changes(cx.now.saturating_sub(contact_timeout_ms(cx.settings)));
        if !self.may_mislead_clients(cx.state, replicas) {
            self.stale_since.clear();
        }
    }

    /// Closes a connection that keeps asking for leaders or coordinators while the image may be stale, so that its
    /// client asks another broker. Returns whether so. The first requests are answered, because this broker may be the
    /// last one running.
    pub(crate) fn close_if_stale(
        &mut self,
        state: &NodeState,
        replicas: &ReplicaManager,
        conn: ConnId,
        out: &mut Vec<Effect<'_>>,
    ) -> bool {
        if !self.may_mislead_clients(state, replicas) {
            return false;
        }
        let since = *self.stale_since.entry(conn).or_insert(state.now);
        let is_stuck = state.now.saturating_sub(since) >= contact_interval_ms(state);
        if is_stuck {
            out.push(Effect::close(conn, CloseKind::StaleMetadata, "the client should ask another broker"));
        }
        is_stuck
    }

    pub(crate) fn may_mislead_clients(&self, state: &NodeState, replicas: &ReplicaManager) -> bool {
        (self.is_metadata_stalled || self.is_metadata_behind || replicas.suspensions().is_cut_off())
            && state.image.brokers().any(|broker| broker.id != state.node)
    }
}

fn contact_interval_ms(state: &NodeState) -> Millis {
    (contact_timeout_ms(&state.settings) / Millis::from(CONTACT_CHECKS)).max(1)
}
