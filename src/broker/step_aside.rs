//! Makes a broker step aside when a disk stalls or it loses the other nodes, and leads its clients to other brokers.

use super::fetch::{CONTACT_CHECKS, contact_timeout_ms};
use super::replica_manager::MetadataContact;
use super::{Broker, cx};
use crate::event::{CloseKind, PeerChannel};
use crate::step::Effect;
use crate::types::{ConnId, Millis};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct StepAside {
    check_at: Option<Millis>,
    /// The controller's last response, and the number of checks since then.
    controller_contact_at: Option<Millis>,
    silent_checks: u32,
    /// The Raft log is in a stalled directory, so the image cannot advance.
    is_metadata_stalled: bool,
    /// When each connection was first answered from an image that may be stale.
    stale_since: BTreeMap<ConnId, Millis>,
}

impl StepAside {
    pub fn deadline(&self) -> Option<Millis> {
        self.check_at
    }

    pub fn disconnected(&mut self, conn: ConnId) {
        self.stale_since.remove(&conn);
    }
}

impl Broker {
    pub(super) fn on_dir_health(&mut self, dir: usize, out: &mut Vec<Effect<'_>>) {
        for leader in self.replicas.update_stalled_replicas(cx!(self, out)) {
            // A new fetch session omits the stalled replicas, whose positions would bring them back into the ISR.
            self.reset_channel(leader, PeerChannel::Fetch, out);
        }
        let is_stalled = self.metadata.quorum().is_some()
            && self.state.dir_health.values().any(|health| health.has_metadata && health.stalled_since.is_some());
        if std::mem::replace(&mut self.step_aside.is_metadata_stalled, is_stalled) || is_stalled {
            self.metadata.set_stalled(cx!(self, out), is_stalled);
        }
        self.replicas.on_dir_space(cx!(self, out), dir);
    }

    /// Checks the contact with the controller, the leaders and the followers, if that is due.
    pub(super) fn check_contact(&mut self, out: &mut Vec<Effect<'_>>) {
        if self.step_aside.check_at.is_some_and(|at| at > self.state.now) {
            return;
        }
        let status = self.status();
        let is_serving = self.state.settings.cluster.roles.broker && status.is_ready() && !status.is_shut_down;
        self.step_aside.check_at = is_serving.then(|| self.state.now.saturating_add(self.contact_interval_ms()));
        if !is_serving {
            return;
        }
        self.fetch.followers.check_contact();
        for node in self.fetch.fetcher.check_contact(&self.state.image, &self.replicas) {
            self.reset_channel(node, PeerChannel::Fetch, out);
        }
        let cx = cx!(self, out);
        let (aside, contact_at) = (&mut self.step_aside, self.cluster.lifecycle.controller_contact_at());
        let is_silent = std::mem::replace(&mut aside.controller_contact_at, contact_at) == contact_at;
        aside.silent_checks = if is_silent { aside.silent_checks.saturating_add(1) } else { 0 };
        // The controller unfences a returning broker once it has caught up on metadata.
        let is_returning = self.replicas.is_cut_off() && self.cluster.lifecycle.is_fenced();
        let contact = if aside.silent_checks >= CONTACT_CHECKS {
            MetadataContact::Lost
        } else if aside.is_metadata_stalled || is_returning || self.metadata.is_zookeeper_unresponsive(cx) {
            MetadataContact::Stale
        } else {
            MetadataContact::Current
        };
        self.replicas.update_isolation(cx, contact, &self.fetch);
        if !self.may_mislead_clients() {
            self.step_aside.stale_since.clear();
        }
    }

    /// Closes a connection that keeps asking for leaders or coordinators while the image may be stale, so that its
    /// client asks another broker. Returns whether so. The first requests are answered, because this broker may be the
    /// last one running.
    pub(crate) fn close_if_stale(&mut self, conn: ConnId, out: &mut Vec<Effect<'_>>) -> bool {
        if !self.may_mislead_clients() {
            return false;
        }
        let since = *self.step_aside.stale_since.entry(conn).or_insert(self.state.now);
        let is_stuck = self.state.now.saturating_sub(since) >= self.contact_interval_ms();
        if is_stuck {
            out.push(Effect::close(conn, CloseKind::StaleMetadata, "the client should ask another broker"));
        }
        is_stuck
    }

    fn may_mislead_clients(&self) -> bool {
        (self.step_aside.is_metadata_stalled || self.replicas.is_cut_off())
            && self.state.image.brokers().any(|broker| broker.id != self.state.node)
    }

    fn contact_interval_ms(&self) -> Millis {
        (contact_timeout_ms(&self.state.settings) / Millis::from(CONTACT_CHECKS)).max(1)
    }
}
