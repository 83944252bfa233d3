//! The checks that every run ends with. Clients check each response against the [`oracle`] all along.
//!
//! 1. Acknowledged records, commits and job outcomes stay, and damage to one copy removes no other ([`removal`]).
//! 2. Consumers see no duplicate, aborted, reordered or changed record beyond what their mode allows.
//! 3. Service and its usual latency return while a fault lasts ([`service`]).
//! 4. Health is not good while service is out, and becomes good after the faults.
//! 5. Memory, files and objects do not leak ([`leaks`]).
//! 6. Load alone causes no automatic action ([`marks`]).
//! 7. Committed records are on enough disks at all times ([`commits`]).

mod bucket;
pub mod commits;
pub mod exemptions;
pub mod groups;
pub mod invariants;
mod leaks;
mod marks;
pub mod oracle;
mod removal;
mod service;
pub mod uncreated_logs;

use crate::world::client_conn::AnyClient;
use crate::world::host::StopKind;
use crate::world::storage::Content;
use crate::world::{Cluster, SETTLE_MS_MAX};
use exemptions::Exemption;
use invariants::{compare, compare_keys};
use std::collections::BTreeMap;

impl Cluster {
    /// Ends the passing faults, and waits until clients are served.
    pub fn recover_from_faults(&mut self) {
        self.busy = true;
        self.end_faults();
        self.advance(self.hosts.iter().map(|host| host.paused_until).max().unwrap_or(0));
        self.expect("a node does not start", |cluster| cluster.hosts.iter().all(|host| host.process.is_some()));
        self.await_service("after all faults healed");
    }

    pub fn finish(&mut self) {
        self.recover_from_faults();
        // After a restart under load, an unclean election may lose acknowledged records, as the setting allows.
        let is_unclean = self.topics.iter().any(|topic| topic.config("unclean.leader.election.enable").is_some());
        if self.scenario.stream("restart").one_in(3) && !is_unclean && !self.oracle.is_fault_free {
            self.await_whole();
            self.restart_all();
            self.await_service("after all nodes restarted");
        }
        if let Some(fault) = self.scenario.lasting_fault {
            self.endure(fault);
        }
        self.busy = false;
        self.await_idle();
        self.await_transaction_ends();
        self.drain_share_group();
        self.await_stable_groups();
        self.await_stable_streams_group();
        let is_permanent = self.faults.afflicted.is_some();
        if !Exemption::AfflictedNode.when(is_permanent) {
            self.await_convergence();
            self.await_uploads();
        }
        self.read_everything();
        self.check_retention();
        self.audit_transactions();
        self.audit_groups();
        self.audit_dead_letters();
        if !is_permanent {
            self.expect("health does not become good", |cluster| cluster.is_reported_healthy());
            self.check_leaks();
        }
    }

    pub fn await_idle(&mut self) {
        self.await_none(|cluster| {
            let waiting = cluster.clients.iter_mut().map(|conn| conn.client.client()).find(|client| !client.is_idle());
            waiting.map(|client| format!("{} does not finish", client.name()))
        });
    }

    pub fn is_idle(&mut self) -> bool {
        self.clients.iter_mut().all(|conn| conn.client.client().is_idle())
    }

    /// Restarts all nodes at about the same time.
    fn restart_all(&mut self) {
        for h in 0..self.hosts.len() {
            let down_ms = 1 + self.rng.below(60);
            match self.rng.below(3) {
                0 => self.end(h, StopKind::Kill, down_ms),
                1 => self.end(h, StopKind::PowerCut, down_ms),
                _ => self.request_shutdown(h),
            }
        }
        self.expect("a node does not complete its restart", |cluster| {
            cluster.processes().filter(|(_, process)| !process.stopping).count() == cluster.hosts.len()
        });
    }

    /// Restarts with `--accept-lost-logs` the nodes that ask for it, as an operator would. That is needed if a disk is
    /// replaced before the controller knows that a replica has moved to it.
    fn accept_lost_logs(&mut self) {
        let h = self.faults.victim;
        let asks = self.hosts[h].process.as_ref().is_some_and(|process| process.misses_logs);
        if Exemption::AcceptedLostLogs.when(asks && self.hosts[h].has_lost_data) {
            self.hosts[h].accepts_lost_logs = true;
            self.request_shutdown(h);
        }
    }

    /// Like [`Cluster::accept_lost_logs`], for a log that a crash kept from being created. If a disk was not mounted at the
    /// next start, the node cannot know that it never existed. Returns whether a node restarts.
    fn accept_uncreated_logs(&mut self) -> bool {
        let excused = self.hosts.iter().position(|host| {
            let asks = host.process.as_ref().is_some_and(|process| process.misses_logs);
            Exemption::AcceptedLostLogs.when(asks && host.log_history.misses_only_uncreated())
        });
        let Some(h) = excused else { return false };

        self.hosts[h].accepts_lost_logs = true;
        self.request_shutdown(h);
        true
    }

    /// Waits until all nodes serve, and all replicas are in sync.
    pub fn await_whole(&mut self) {
        let started_at = self.now;
        let missing = |cluster: &mut Cluster| {
            let seen = cluster.invariants.last().filter(|seen| seen.asked_at > started_at);
            if !seen.is_some_and(|seen| seen.in_sync && seen.brokers == cluster.brokers) {
                return Some(format!("a replica stays out of the ISR: {}", cluster.invariants.broken()));
            }
            let h = cluster.hosts.iter().position(|host| !host.is_settled())?;
            let reasons = cluster.hosts[h].process.as_ref().map(|it| it.node.status().after_restart().reasons);
            Some(format!("n{} does not catch up: {reasons:?}", h + 1))
        };
        // A fetch returns one segment at most, so with tiny ones a follower may catch up only without the load.
        if !self.advance_until(SETTLE_MS_MAX / 4, |cluster| missing(cluster).is_none()) {
            let was_busy = std::mem::replace(&mut self.busy, false);
            self.accept_lost_logs();
            self.accept_uncreated_logs();
            self.await_none(missing);
            self.resume_clients(was_busy);
        }
    }

    /// Waits until all replicas are in sync and then identical.
    pub fn await_convergence(&mut self) {
        self.await_whole();
        self.await_none(|cluster| cluster.compare().err());
        self.invariants.converged();
    }

    /// The open logs of the nodes that have no lasting fault, with their hosts.
    pub fn logs(&mut self) -> Vec<(usize, Content)> {
        let hosts = self.hosts.iter_mut().enumerate().filter(|(h, _)| !self.faults.afflicts(*h));
        let stores = hosts.filter_map(|(h, host)| Some((h, &mut host.process.as_mut()?.store)));
        stores.flat_map(|(h, store)| store.contents().into_iter().map(move |log| (h, log))).collect()
    }

    fn compare(&mut self) -> Result<(), String> {
        let mut logs: BTreeMap<String, Vec<(usize, Content)>> = BTreeMap::new();
        for (h, log) in self.logs() {
            if log.is_damaged {
                return Err(format!("{} stays damaged on n{}", log.name.dir_name(), h + 1));
            }
            logs.entry(log.name.dir_name()).or_default().push((h, log));
        }
        for topic in &self.topics {
            for partition in 0..topic.partitions {
                let name = format!("{}-{partition}", topic.name);
                let copies = logs.get(&name).map_or(0, Vec::len);
                if copies != topic.replicas as usize {
                    return Err(format!("{name} has {copies} replicas"));
                }
            }
        }
        for copies in logs.values() {
            let compare = if self.invariants.is_compacted(&copies[0].1.name.topic) { compare_keys } else { compare };
            for pair in copies.windows(2) {
                compare((pair[0].0, &pair[0].1), (pair[1].0, &pair[1].1))?;
            }
        }
        Ok(())
    }

    fn read_everything(&mut self) {
        for client_index in 0..self.clients.len() {
            if let AnyClient::Consumer(consumer) = &mut self.clients[client_index].client {
                consumer.audit();
                // The consumer may have no wake-up pending.
                self.reconnect(client_index);
            }
        }
        // A long log takes many fetches from the bucket.
        let position = |cluster: &mut Cluster| cluster.consumers().filter_map(|it| it.offset).sum::<i64>();
        self.await_with_progress(position, |cluster| {
            let unfinished = cluster.consumers().find(|consumer| consumer.audited().is_none())?;
            Some(format!("partition {:?} cannot be read to its end", unfinished.of()))
        });
        for conn in &self.clients {
            if let AnyClient::Consumer(consumer) = &conn.client
                && let Some((partition_id, audit)) = consumer.audited()
            {
                self.oracle.check(partition_id, audit.start, audit.end.unwrap_or_default(), &audit.content);
            }
        }
    }

    fn consumers(&self) -> impl Iterator<Item = &crate::workloads::consumer::Consumer> {
        self.clients.iter().filter_map(|conn| match &conn.client {
            AnyClient::Consumer(consumer) => Some(consumer),
            _ => None,
        })
    }
}
