//! Checks that clients are served after the faults and during a lasting one, and that health shows when they are not.

use super::exemptions::Exemption;
use super::invariants::from;
use crate::coverage::{self, Counter};
use crate::faults::Condition;
use crate::scenario::Part;
use crate::workloads::client::Topic;
use crate::workloads::producer::Producer;
use crate::world::client_conn::{AnyClient, ClientConn};
use crate::world::host::Role;
use crate::world::{Cluster, FOREVER_MS, SETTLE_MS_MAX};
use kq_base::monitoring::health::Problem;
use kq_base::types::{Millis, NodeId};
use kq_meta::healing::ManualDemotion;

/// Extra time for a producer with no records left in the log, in milliseconds. Each new leader may assume for 35 s that
/// the producer's first batch is still in flight.
const FORGOTTEN_MS: Millis = 120_000;
/// The time after which every timer that reacts to a lasting fault has fired.
const REACTION_MS: Millis = 800;
/// The time over which latency is measured.
const WINDOW_MS: Millis = 300;
/// How long writes may fail before health has to show it. A client may lose two request timeouts to a dead connection.
const UNNOTICED_MS: Millis = 1_200;
/// The number of metadata records in a window, once the cluster has adapted to a lasting fault.
const QUIET_ENTRIES_MAX: i64 = 20;

impl Cluster {
    /// Waits until every client that depends on the cluster's service has succeeded again.
    pub fn await_service(&mut self, when: &str) {
        let before = self.progress();
        let behind = |cluster: &mut Cluster| -> Vec<usize> {
            let counts = cluster.progress().into_iter().zip(&before).enumerate();
            counts.filter(|(_, (now, then))| now.is_some() && now <= *then).map(|(index, _)| index).collect()
        };
        if self.advance_until(SETTLE_MS_MAX, |cluster| behind(cluster).is_empty()) {
            return;
        }
        if self.accept_uncreated_logs() {
            self.advance_until(SETTLE_MS_MAX, |cluster| behind(cluster).is_empty());
        }
        if Exemption::ForgottenProducer.when(behind(self).into_iter().all(|index| self.is_forgotten(index))) {
            self.busy = false;
            self.advance_until(FORGOTTEN_MS, |cluster| behind(cluster).is_empty());
            self.resume_clients(true);
        }
        if let Some(&index) = behind(self).first() {
            let name = self.clients[index].client.client().name();
            let health = self.problems();
            self.oracle.violated(format!("{SETTLE_MS_MAX} ms {when}, {name} makes no progress; health: {health:?}"));
        }
    }

    /// Puts a fault in place, and checks service and health. The fault then ends, unless it is permanent.
    pub fn endure(&mut self, fault: Part) {
        self.await_whole();
        let mut rng = self.scenario.stream((fault, "lasts"));
        let (usual_ms, _) = self.watch_writes(&mut Vec::new());
        // The majority of the voters must stay healthy.
        let voters = self.hosts.iter().filter(|host| host.role != Role::Broker).count();
        let h = rng.below(if voters < 3 { self.brokers } else { self.hosts.len() });
        let h = if self.keeps_page_cache(h) { self.faults.victim } else { h };
        if self.oracle.violation.is_some() {
            return;
        }
        self.faults.afflicted = Some(h).filter(|_| fault != Part::BucketOutage);
        if fault == Part::LostDisk {
            self.lose_host(h)
        } else {
            self.inject_at(h, fault, &mut rng, FOREVER_MS)
        }
        self.count_fault(fault);
        coverage::add(Counter::Lasted(fault), 1);
        let kinds = [Part::LastingFault, Part::PermanentFault].into_iter().filter(|kind| self.scenario.has(*kind));
        kinds.for_each(|kind| coverage::injected(&self.scenario, kind));
        // Narrow links come in every degree, and a broker counts as slow only at five times the others' time.
        let factor = if fault == Part::NarrowLinks { 5 } else { 3 };
        let when = format!("into a lasting {fault:?} of n{}", h + 1);
        let started_at = self.now;
        let mut acks = Vec::new();
        let mut is_demoted = false;
        while self.oracle.violation.is_none() {
            let (latency_ms, entries) = self.watch_writes(&mut acks);
            self.trace(|| format!("writes take {latency_ms:?} ms, and the metadata log has gained {entries} records"));
            let is_overdue = self.now > started_at + SETTLE_MS_MAX;
            let failure = match (latency_ms, usual_ms) {
                _ if self.now < started_at + REACTION_MS => continue,
                // The controller only warns of a narrow link, and the operator then repairs it.
                _ if fault == Part::NarrowLinks && self.advises_demotion(h) => {
                    self.heal_where(|condition| matches!(condition, Condition::Narrow(..)));
                    break;
                }
                (None, _) => "writes fail".to_owned(),
                (Some(ms), Some(usual)) if ms > factor * usual + 10 => {
                    format!("writes take {ms} ms instead of {usual}")
                }
                _ if entries > QUIET_ENTRIES_MAX => {
                    format!("the metadata log gains {entries} records in {WINDOW_MS} ms")
                }
                _ => break,
            };
            if fault == Part::SlowDisk && !is_demoted && self.advises_demotion(h) {
                is_demoted = true;
                self.set_demoted(h, ManualDemotion::LeavesIsrs);
            } else if is_overdue {
                self.oracle.violated(format!("{SETTLE_MS_MAX} ms {when}, {failure}; health: {:?}", self.problems()));
            }
        }
        self.await_service(&when);
        if fault == Part::LostDisk && self.scenario.has(Part::SelfHealing) && self.brokers > 3 {
            self.expect("self-healing does not replace the lost replicas", |cluster| {
                cluster.invariants.is_replicated_without(h as NodeId + 1)
            });
        }
        if [Part::HungDisk, Part::FullDisk].contains(&fault) && self.is_reported_healthy() && self.is_disk_out(h) {
            self.oracle.violated(format!("{when}, health is good"));
        }
        if !self.scenario.has(Part::PermanentFault) || fault == Part::BucketOutage {
            self.end_faults();
            self.start(h);
            if is_demoted {
                self.set_demoted(h, ManualDemotion::None);
            }
            self.await_service("after the lasting fault has ended");
        }
    }

    fn is_disk_out(&self, h: usize) -> bool {
        use kq_log::Disk;
        let is_full =
            |disk: &kq_log::memory::MemoryDisk| disk.space().is_ok_and(|it| it.is_some_and(|it| it.usable_bytes == 0));
        !self.faults.has_full_disk(h) || self.hosts[h].disks.iter().any(is_full)
    }

    /// Runs for one window. Returns the mean latency of the slowest producer, unless one had no acknowledgement, and the
    /// growth of the metadata log. `acks` has each producer's count, and the time at which it last grew.
    fn watch_writes(&mut self, acks: &mut Vec<(u64, Millis)>) -> (Option<Millis>, i64) {
        let totals =
            |cluster: &Cluster| cluster.producers().map(|it| (it.acked, it.latency_sum_ms)).collect::<Vec<_>>();
        let end =
            |cluster: &Cluster| cluster.processes().map(|(_, it)| it.node.status().metadata_end()).max().unwrap_or(0);
        let before = totals(self);
        let end_before = end(self);
        acks.resize(before.len(), (0, self.now));
        for _ in 0..WINDOW_MS / 20 {
            self.advance(self.now + 20);
            for ((count, _), (known, since)) in totals(self).into_iter().zip(&mut *acks) {
                if count > *known {
                    *known = count;
                    *since = self.now;
                } else if self.now - *since > UNNOTICED_MS && self.is_reported_healthy() {
                    let ms = self.now - *since;
                    let fault = self.scenario.lasting_fault;
                    self.oracle.violated(format!("health is good, but writes have failed for {ms} ms with {fault:?}"));
                }
            }
        }
        let mean = |((count, sum), (count_before, sum_before)): ((u64, Millis), (u64, Millis))| {
            (sum - sum_before).checked_div((count - count_before) as Millis)
        };
        let means: Option<Vec<Millis>> = totals(self).into_iter().zip(before).map(mean).collect();
        (means.and_then(|means| means.into_iter().max()), end(self) - end_before)
    }

    fn progress(&mut self) -> Vec<Option<u64>> {
        let lacks_bucket = self.faults.has(&Condition::BucketOutage) && self.topics.iter().any(Topic::is_tiered);
        let progress = |conn: &mut ClientConn| match conn.client {
            AnyClient::Consumer(_) | AnyClient::ShareConsumer(_) if Exemption::TieredRead.when(lacks_bucket) => None,
            _ => conn.client.client().progress(),
        };
        self.clients.iter_mut().map(progress).collect()
    }

    /// The producers that wait for the ISR.
    fn producers(&self) -> impl Iterator<Item = &Producer> {
        self.clients.iter().filter_map(|conn| match &conn.client {
            AnyClient::Producer(producer) if producer.acks == -1 => Some(producer),
            _ => None,
        })
    }

    /// Whether the client is an idempotent producer with no records left on any replica.
    fn is_forgotten(&mut self, client_index: usize) -> bool {
        let AnyClient::Producer(producer) = &self.clients[client_index].client else { return false };
        let (Some(id), (topic, partition)) = (producer.producer_id(), producer.of()) else { return false };
        let topic_id = self.topics[topic].id;
        let mut logs = self.logs().into_iter().map(|(_, log)| log);
        let has_none = |log| from(&log, log.start).all(|(header, _)| header.producer_id != id);
        logs.all(|log| (Some(log.name.topic_id), log.name.partition) != (topic_id, partition) || has_none(log))
    }

    /// The problems that the running nodes report, without the warnings, and the errors of nodes that have not recovered.
    pub fn problems(&self) -> Vec<String> {
        let all = self.processes().flat_map(|(_, process)| process.node.status().problems());
        let describe = |Problem { node, kind, cause, .. }| format!("n{node} {kind}: {cause}");
        let stopped = (1..).zip(&self.hosts).filter(|(_, host)| !host.last_error.is_empty() && !host.is_settled());
        let stopped = stopped.map(|(id, host)| format!("n{id} has exited: {}", host.last_error));
        all.filter(|problem| !problem.is_warning).map(describe).chain(stopped).collect()
    }

    /// Whether `kq cluster health` would pass.
    pub fn is_reported_healthy(&self) -> bool {
        let is_in_sync = self.invariants.last().is_some_and(|seen| seen.in_sync && seen.brokers == self.brokers);
        is_in_sync && self.processes().count() == self.hosts.len() && self.problems().is_empty()
    }
}
