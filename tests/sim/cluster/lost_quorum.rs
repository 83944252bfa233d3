//! A majority of the quorum loses its disks, and the operator recovers the cluster. Every acknowledged record and offset
//! must come back, because a replica with all of them survives.
//!
//! With dedicated controllers, the loss comes in the middle of random faults, and may take all three controllers and
//! metadata that no broker has seen. With three combined nodes, two are lost while all replicas are in sync.

use super::client_conn::AnyClient;
use super::committer::Committer;
use super::fault_profile::FaultProfile;
use super::final_checks::SETTLE_MS_MAX;
use super::host::{Host, Role, StopKind};
use super::observer::Observer;
use super::{Cluster, Event, run_scenario, topic};
use crate::admin::Admin;
use crate::consumer::Consumer;
use crate::oracle::Cleanup;
use crate::producer::Producer;
use crate::rng::Rng;
use crate::world::{Summary, Verbosity};
use kq::meta::recovery::{RecoveringNode, StoredMetadata, rejoin_quorum};
use kq::types::{Millis, NodeId, Uuid};

const BROKERS: usize = 3;
/// The time allowed for copying a record to an empty disk. Segments are so small that a fetch returns only a few.
const COPY_MS_PER_RECORD: Millis = 3;

/// Runs the simulation for one seed.
///
/// # Errors
/// The first violated invariant.
pub fn run(seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    run_scenario(new_cluster(seed), verbosity, lose_and_recover)
}

pub(super) fn lose_and_recover(cluster: &mut Cluster) {
    cluster.begin();
    cluster.await_in_sync();
    for _ in 0..=cluster.rng.below(2) {
        if cluster.oracle.violation.is_none() {
            let lost = cluster.lose_majority();
            cluster.recover_quorum(&lost);
            cluster.await_in_sync();
        }
    }
}

pub(super) fn new_cluster(seed: u64) -> Cluster {
    let mut roles = vec![if seed.is_multiple_of(2) { Role::Both } else { Role::Broker }; BROKERS];
    roles.extend([Role::Controller; 3].iter().filter(|_| !seed.is_multiple_of(2)));
    let mut clients = vec![
        AnyClient::Admin(Admin::creating_only()),
        AnyClient::Observer(Observer::default()),
        AnyClient::Committer(Committer::new(0)),
    ];
    for partition in 0..2 {
        clients.push(AnyClient::Producer(Producer::idempotent(clients.len(), 0, partition)));
        clients.push(AnyClient::Producer(Producer::plain(clients.len(), 0, partition, -1)));
        clients.push(AnyClient::Consumer(Consumer::for_cluster(0, partition)));
    }
    let cluster = Cluster::with(seed, Rng::new(seed), &roles, vec![topic(0, 2, Cleanup::Delete)], clients);
    Cluster { profile: FaultProfile::of(0), ..cluster }
}

impl Cluster {
    /// Waits until records and offsets are acknowledged, all replicas are in sync and all controllers vote.
    fn await_in_sync(&mut self) {
        let (started_at, acks, commits) = (self.now, self.oracle.acks, self.oracle.commits);
        let is_whole = |cluster: &mut Cluster| {
            let seen = cluster
                .invariants
                .last()
                .is_some_and(|observation| observation.in_sync && observation.asked_at > started_at);
            let has_progress = cluster.oracle.acks > acks && cluster.oracle.commits > commits;
            seen && has_progress && cluster.hosts.iter().all(Host::is_settled)
        };
        if !self.advance_until(SETTLE_MS_MAX + COPY_MS_PER_RECORD * acks as Millis, is_whole) {
            self.oracle.violated(format!("the cluster does not become whole: {}", self.invariants.broken()));
        }
    }

    /// Cuts the power of all nodes after a time of faults, and replaces the disks of those that it returns.
    fn lose_majority(&mut self) -> Vec<usize> {
        let is_dedicated = self.hosts.len() > BROKERS;
        (self.faults_ended, self.keeps_disks) = (false, true);
        self.at(self.now, Event::InjectFault);
        let until = self.now + self.rng.below(600);
        self.advance(until);
        self.faults_ended = true;
        if !is_dedicated {
            self.heal_all();
            self.advance(self.now + self.profile.fault_ms);
            self.await_in_sync();
        }
        self.is_recovering = true;
        (0..self.hosts.len()).for_each(|h| self.end(h, StopKind::PowerCut, 0));
        self.heal_all();
        let first_voter = if is_dedicated { BROKERS } else { 0 };
        let mut lost: Vec<usize> = (first_voter..self.hosts.len()).collect();
        if !is_dedicated || self.rng.one_in(2) {
            lost.remove(self.rng.below(3) as usize);
        }
        lost.iter().for_each(|h| self.replace_disks(*h, 0));
        self.advance(self.now + 20);
        lost
    }

    /// Does what `kqd --recover-quorum` does on each survivor, and starts the recovered voter and then the others.
    fn recover_quorum(&mut self, lost: &[usize]) {
        let mut survivors: Vec<usize> = (0..self.hosts.len()).filter(|h| !lost.contains(h)).collect();
        let read = |h: &usize| StoredMetadata::read(&self.hosts[*h].disks[0], Uuid::ZERO).expect("a readable log");
        let position = |stored: &StoredMetadata| {
            let summary = stored.summary();
            (summary.formation, summary.term, summary.index)
        };
        let latest = survivors.iter().filter_map(read).max_by_key(position).expect("a survivor has metadata");
        let latest = StoredMetadata::import(&latest.export()).expect("a valid export");
        let voter = survivors.iter().chain(lost).copied().find(|h| self.hosts[*h].role != Role::Broker);
        let voter = voter.expect("a controller");
        survivors.retain(|h| *h != voter);
        survivors.insert(0, voter);
        let ids: Vec<NodeId> = survivors.iter().map(|h| *h as NodeId + 1).collect();
        for (h, id) in survivors.into_iter().zip(ids.iter().copied()) {
            let host = &self.hosts[h];
            let now = self.now + host.skew_ms;
            let node = RecoveringNode { id, directory: host.disk_ids[0], now, seed: self.rng.bits() };
            let written = match h == voter {
                true => latest.rebuild_quorum(&host.disks[0], node, &ids),
                false => rejoin_quorum(&host.disks[0], node, ids[0]),
            };
            written.expect("working disks");
            self.hosts[h].disks[0] = self.hosts[h].disks[0].power_cut(&mut || self.rng.bits());
        }
        self.is_recovering = false;
        self.start(voter);
        for host in 0..self.hosts.len() {
            let at = self.now + 1 + self.rng.below(300);
            self.at(at, Event::Start { host });
        }
    }
}
