//! A majority of the quorum loses its disks, and the operator recovers the cluster. Every acknowledged record and offset
//! must come back, because a replica with all of them survives.
//!
//! With dedicated controllers, the loss comes in the middle of random faults, and may take all controllers and
//! metadata that no broker has seen. With three combined nodes, two are lost while all replicas are in sync.

use crate::coverage;
use crate::world::host::{Role, StopKind};
use crate::world::{Cluster, Event};
use kq_base::types::{NodeId, Uuid};
use kq_meta::recovery::{RecoveringNode, StoredMetadata, rejoin_quorum};

impl Cluster {
    pub fn lose_and_recover_quorum(&mut self) {
        let is_dedicated = self.hosts.len() > self.brokers;
        let has_changing_metadata = self.topics.iter().any(|topic| topic.id.is_none()) || !self.is_idle();
        if !is_dedicated || has_changing_metadata || self.hosts.iter().any(|host| host.has_lost_data) {
            self.end_faults();
            self.await_service("after all faults healed");
            self.await_whole();
        }
        if self.oracle.violation.is_some() {
            return;
        }
        self.end_faults();
        self.is_recovering = true;
        (0..self.hosts.len()).for_each(|h| self.end(h, StopKind::PowerCut, 0));
        let mut lost: Vec<usize> = (self.hosts.len() - 3..self.hosts.len()).collect();
        if !is_dedicated || self.rng.one_in(2) {
            // The victim's copies may be damaged.
            let survivors: Vec<usize> = lost.iter().copied().filter(|h| *h != self.faults.victim).collect();
            let survivor = *self.rng.pick(&survivors);
            lost.retain(|h| *h != survivor);
        }
        self.trace(|| format!("the disks of {lost:?} are lost"));
        lost.iter().for_each(|h| self.hosts[*h].replace_disks(0, &mut self.rng));
        self.advance(self.now + 20);
        self.recover_quorum(&lost);
        coverage::work("quorum recoveries", 1);
        self.await_whole();
    }

    /// Does what `kqd --recover-quorum` does on each survivor, and starts the recovered voter and then the others.
    fn recover_quorum(&mut self, lost: &[usize]) {
        let mut survivors: Vec<usize> = (0..self.hosts.len()).filter(|h| !lost.contains(h)).collect();
        let read = |h: &usize| StoredMetadata::read(&self.hosts[*h].disks[0], Uuid::ZERO).ok().flatten();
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
