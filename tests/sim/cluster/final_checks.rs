//! Final checks of a run. After all faults heal, clients must make progress within a time limit, replicas must
//! converge, and all acknowledged records must be readable.

use super::client_conn::AnyClient;
use super::host::StopKind;
use super::invariants::{compare, compare_keys, from};
use super::{Cluster, Event};
use crate::storage::Content;
use kq::group::OFFSETS_TOPIC;
use kq::share::SHARE_STATE_TOPIC;
use kq::txn::STATE_TOPIC;
use kq::types::Millis;
use std::collections::BTreeMap;

/// Time limit for all clients to make progress after the faults heal, in milliseconds.
const RECOVERY_MS_MAX: Millis = 5_000;
/// Extra time for a producer with no records left in the log, in milliseconds. The leader may assume that its first
/// batch is still in flight.
const FORGOTTEN_MS: Millis = 30_000;
/// Number of successive leaders that may each impose that wait.
const LEADERS_MAX: Millis = 4;
/// Time limit for clients to finish, replicas to converge and consumers to make progress, in milliseconds.
pub const SETTLE_MS_MAX: Millis = 5_000;

impl Cluster {
    pub(super) fn finish(&mut self) {
        (self.busy, self.faults_ended) = (true, true);
        self.heal_all();
        self.hosts.iter_mut().for_each(|host| host.loses_mount = false);
        let resumes_at = self.hosts.iter().map(|host| host.paused_until).max();
        self.advance(resumes_at.unwrap_or(0));
        if self.hosts.iter().any(|host| host.has_bad_disk) {
            self.advance(self.now + self.profile.fault_ms);
        }
        self.recover();
        // After a restart under load, an unclean election may lose acknowledged records, as the setting allows.
        let is_unclean = self.topics.iter().any(|topic| topic.config("unclean.leader.election.enable").is_some());
        if self.oracle.violation.is_none() && self.rng.one_in(3) && !is_unclean {
            self.restart_all();
            self.recover();
        }
        if self.oracle.violation.is_some() {
            return;
        }
        self.busy = false;
        self.await_idle();
        self.await_transaction_ends();
        self.drain_share_group();
        self.await_convergence();
        self.invariants.converged();
        self.await_stable_streams_group();
        self.await_uploads();
        self.read_everything();
        self.check_retention();
        self.audit_transactions();
        self.audit_dead_letters();
    }

    pub(super) fn await_idle(&mut self) {
        if !self.advance_until(SETTLE_MS_MAX, Cluster::is_idle) {
            let waiting = self.clients.iter_mut().map(|conn| conn.client.client()).find(|client| !client.is_idle());
            let name = waiting.map(|client| client.name()).unwrap_or_default();
            self.oracle.violated(format!("{name} never finishes"));
        }
    }

    pub(super) fn is_idle(&mut self) -> bool {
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
        let all_serve = |cluster: &mut Cluster| {
            cluster.hosts.iter().all(|host| host.process.as_ref().is_some_and(|process| !process.stopping))
        };
        if !self.advance_until(SETTLE_MS_MAX, all_serve) {
            self.oracle.violated("a node did not complete its shutdown".to_owned());
        }
    }

    /// Waits until every acks=all producer, committer, transactional writer and streams member is acknowledged again.
    fn recover(&mut self) {
        let started_at = self.now;
        let before: Vec<Option<u64>> = self.clients.iter().map(|conn| acked(&conn.client)).collect();
        let behind = |cluster: &Cluster| -> Vec<usize> {
            let mut indexes: Vec<usize> = (0..before.len()).collect();
            indexes
                .retain(|index| before[*index].is_some() && acked(&cluster.clients[*index].client) <= before[*index]);
            indexes
        };
        let topics = |cluster: &Cluster| cluster.topics.iter().position(|topic| topic.id.is_none());
        let done = |cluster: &mut Cluster| behind(cluster).is_empty() && topics(cluster).is_none();
        let mut timeout_ms = RECOVERY_MS_MAX;
        let mut is_done = self.advance_until(timeout_ms, done);
        // Each new leader restarts the wait, and repeated fencing changes the leader often.
        while !is_done
            && timeout_ms < FORGOTTEN_MS * LEADERS_MAX
            && topics(self).is_none()
            && behind(self).into_iter().all(|index| self.is_forgotten(index))
        {
            timeout_ms += FORGOTTEN_MS;
            is_done = self.advance_until(FORGOTTEN_MS, done);
        }
        if is_done {
            self.summary.slowest_ms = self.summary.slowest_ms.max((self.now - started_at) as u64);
            return;
        }
        if let Some(topic) = topics(self) {
            let name = &self.topics[topic].name;
            self.oracle.violated(format!("{timeout_ms} ms after all faults healed, {name} does not exist"));
        }
        if let Some(index) = behind(self).first() {
            let name = self.clients[*index].client.client().name();
            self.oracle.violated(format!("{timeout_ms} ms after all faults healed, {name} makes no progress"));
        }
    }

    /// Whether the client is an idempotent producer with no records left on any replica.
    fn is_forgotten(&mut self, client_index: usize) -> bool {
        let AnyClient::Producer(producer) = &self.clients[client_index].client else { return false };
        let (Some(id), (topic, partition)) = (producer.producer_id(), producer.of()) else { return false };
        let topic_id = self.topics[topic].id;
        self.hosts.iter_mut().filter_map(|host| host.process.as_mut()).all(|process| {
            let mut contents = process.store.contents().expect("working disks").into_iter();
            let log = contents.find(|log| Some(log.name.topic_id) == topic_id && log.name.partition == partition);
            log.is_none_or(|log| from(&log, log.start).all(|(header, _)| header.producer_id != id))
        })
    }

    /// Restarts with `--accept-lost-logs` the nodes that ask for it, as an operator would. That is needed if a disk is
    /// replaced before the controller knows that a replica has moved to it. Returns whether any node asked.
    fn accept_lost_logs(&mut self) -> bool {
        let asks = |h: &usize| self.hosts[*h].process.as_ref().is_some_and(|process| process.misses_logs);
        let asking: Vec<usize> = (0..self.hosts.len()).filter(asks).collect();
        for &h in &asking {
            self.hosts[h].accepts_lost_logs = true;
            self.request_shutdown(h);
        }
        !asking.is_empty()
    }

    /// Waits until all replicas are in sync and then identical.
    pub(super) fn await_convergence(&mut self) {
        let started_at = self.now;
        let nodes = self.brokers;
        let whole = |cluster: &mut Cluster| {
            let observation = cluster.invariants.last().filter(|observation| observation.asked_at > started_at);
            observation.is_some_and(|observation| observation.in_sync && observation.brokers == nodes)
        };
        let is_whole = self.advance_until(SETTLE_MS_MAX, whole)
            || (self.accept_lost_logs() && self.advance_until(SETTLE_MS_MAX, whole));
        if !is_whole {
            let what = format!("{SETTLE_MS_MAX} ms after all faults healed, {}", self.invariants.broken());
            return self.oracle.violated(what);
        }
        if !self.advance_until(SETTLE_MS_MAX, |cluster| cluster.compare().is_ok())
            && let Err(what) = self.compare()
        {
            self.oracle.violated(what);
        }
    }

    fn compare(&mut self) -> Result<(), String> {
        let mut logs: BTreeMap<String, Vec<(usize, Content)>> = BTreeMap::new();
        for (h, host) in self.hosts.iter_mut().enumerate() {
            let Some(process) = &mut host.process else { return Err(format!("n{} is not running", h + 1)) };
            for content in process.store.contents().expect("working disks") {
                // A damaged replica stays in the ISR while it is repaired.
                if kq::record::batches(&content.bytes)
                    .any(|batch| batch.and_then(|(_, it)| kq::record::check(it)).is_err())
                {
                    return Err(format!("{} is damaged on n{}", content.name.dir_name(), h + 1));
                }
                let known = self.topics.iter().any(|topic| topic.id == Some(content.name.topic_id));
                if known || [OFFSETS_TOPIC, STATE_TOPIC, SHARE_STATE_TOPIC].contains(&content.name.topic.as_str()) {
                    logs.entry(content.name.dir_name()).or_default().push((h, content));
                }
            }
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
                // The consumer may have no wake-up pending, so make it reconnect.
                self.leave(client_index);
                self.at(self.now, Event::Bootstrap { client_index });
            }
        }
        let audited = |cluster: &mut Cluster| {
            cluster.clients.iter().all(|conn| match &conn.client {
                AnyClient::Consumer(consumer) => consumer.audited().is_some(),
                _ => true,
            })
        };
        // Logs may be long, so keep waiting while any consumer makes progress.
        let mut read = 0;
        while !self.advance_until(SETTLE_MS_MAX, audited) && self.oracle.violation.is_none() {
            let consumers = self.clients.iter().filter_map(|conn| match &conn.client {
                AnyClient::Consumer(consumer) => Some(consumer.read_so_far()),
                _ => None,
            });
            let now = consumers.sum();
            if now <= read {
                break;
            }
            read = now;
        }
        for conn in &self.clients {
            let AnyClient::Consumer(consumer) = &conn.client else { continue };
            match consumer.audited() {
                Some((partition_id, audit)) => {
                    let end = audit.end.unwrap_or_default();
                    self.oracle.check(partition_id, audit.start, end, &audit.content);
                }
                None => self.oracle.violated(format!("partition {:?} cannot be read to its end", consumer.of())),
            }
        }
    }
}

/// Number of acknowledgements, for clients that wait for the ISR.
fn acked(client: &AnyClient) -> Option<u64> {
    match client {
        AnyClient::Producer(producer) => producer.wants_all().then_some(producer.acked),
        AnyClient::Committer(committer) => Some(committer.acked),
        AnyClient::TxnWriter(writer) => Some(writer.commits),
        AnyClient::StreamsMember(member) => Some(member.accepted),
        _ => None,
    }
}
