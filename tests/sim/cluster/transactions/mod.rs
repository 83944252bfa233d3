//! Transaction simulation: a cluster with transactional writers of both protocols, `read_committed` consumers and
//! `require_stable` offset readers. Its fault profiles permit no loss of acknowledged data.

mod offset_reader;
mod plan;
mod reader;
mod writer;

pub use offset_reader::OffsetReader;
pub use reader::TxnReader;
pub use writer::TxnWriter;

use super::client_conn::AnyClient;
use super::ensemble::SimZooKeeper;
use super::fault_profile::FaultProfile;
use super::final_checks::SETTLE_MS_MAX;
use super::host::{DATA_PORT, Role};
use super::invariants::outcomes;
use super::observer::Observer;
use super::reassigner::Reassigner;
use super::{Cluster, ENSEMBLE_ONE_IN, Event, run_scenario, topic};
use crate::admin::Admin;
use crate::oracle::Cleanup;
use crate::rng::Rng;
use crate::world::{Summary, Verbosity};
use kq::engine::Input;
use kq::event::Peer;
use kq::txn::{Protocol, STATE_TOPIC};
use kq::types::{ConnId, Millis};
use reader::Audit;

/// The topic for whose first partition the writers commit offsets.
const OFFSETS_OF_TOPIC: &str = "topic-0";
/// Minimum transaction timeout, in milliseconds. The maximum is twice this.
const TIMEOUT_MS: Millis = 200;
/// Minimum duration of fault injection, in milliseconds. The maximum is three times this. It sets the cost of a seed.
const FAULTS_MS: Millis = 300;
/// Maximum delay of a late request, in milliseconds. It spans the end of a transaction and most of the next.
const LATE_MS_MAX: Millis = 150;

/// Runs the transaction simulation for one seed.
///
/// # Errors
/// The first violated invariant.
pub fn run(seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    run_scenario(new_cluster(seed), verbosity, run_with_faults)
}

pub(super) fn run_with_faults(cluster: &mut Cluster) {
    let critical_fault_one_in = 4 + cluster.rng.below(12);
    cluster.begin();
    // In the other runs, faults hit the first use of transactions, which creates the state topic.
    if !cluster.rng.one_in(6) {
        cluster.advance_until(SETTLE_MS_MAX, |cluster| cluster.oracle.acks > 0);
    }
    cluster.critical_fault_one_in = critical_fault_one_in;
    let first_fault_at = cluster.now + cluster.rng.below(150);
    cluster.at(first_fault_at, Event::InjectFault);
    let until = first_fault_at + FAULTS_MS + cluster.rng.below(2 * FAULTS_MS);
    cluster.advance(until);
    for connection in &mut cluster.clients {
        if let AnyClient::TxnWriter(writer) = &mut connection.client {
            writer.only_commits = true;
        }
    }
}

pub(super) fn new_cluster(seed: u64) -> Cluster {
    let mut rng = Rng::new(seed);
    let brokers = if rng.one_in(8) { 5 } else { 3 };
    let profile = FaultProfile::of_transactions(seed);
    let cleanup = if rng.one_in(2) { Cleanup::Compact } else { Cleanup::Delete };
    let topics = vec![topic(0, 1 + rng.below(2), Cleanup::Delete), topic(1, 1, cleanup)];
    let mut clients = vec![AnyClient::Admin(Admin::creating_only()), AnyClient::Observer(Observer::default())];
    for index in 0..2 + rng.below(2) {
        let protocol = if index == 0 || (index == 2 && rng.one_in(2)) { Protocol::V1 } else { Protocol::V2 };
        let (id, timeout_ms) = (format!("writer-{index}"), TIMEOUT_MS + rng.below(TIMEOUT_MS));
        clients.push(AnyClient::OffsetReader(OffsetReader::new(id.clone())));
        clients.push(AnyClient::TxnWriter(TxnWriter::new(id, protocol, timeout_ms, rng.one_in(5))));
    }
    for (index, topic) in topics.iter().enumerate() {
        clients.extend((0..topic.partitions).map(|partition| AnyClient::TxnReader(TxnReader::new((index, partition)))));
    }
    let reassigner = |pause_ms| Reassigner::with_state_topic(brokers, pause_ms, STATE_TOPIC);
    clients.extend(profile.moves_ms.map(reassigner).map(AnyClient::Reassigner));
    let zookeeper = (seed % ENSEMBLE_ONE_IN == 2).then(|| SimZooKeeper::new(brokers, 60 + rng.below(140)));
    let state_partitions = 1 + rng.below(2);
    let roles = vec![Role::Both; brokers];
    let mut cluster = Cluster { profile, zookeeper, ..Cluster::with(seed, rng, &roles, topics, clients) };
    // With clocks that are hours apart, a new coordinator often finds that a transaction has timed out.
    if cluster.rng.one_in(2) {
        cluster.hosts.iter_mut().for_each(|host| host.skew_ms = 0);
    }
    // The long fetch wait keeps idle partitions cheap.
    cluster.tuning += &format!(
        "transaction.state.log.num.partitions={state_partitions}\ntransaction.state.log.replication.factor=3\n\
         transaction.state.log.min.isr=2\nreplica.fetch.wait.max.ms=30\n"
    );
    cluster
}

impl Cluster {
    /// Lets a request reach a node long after its sender has given up on it.
    pub(super) fn delay_request(&mut self, host: usize, bytes: Vec<u8>) {
        let at = self.now + self.rng.below(LATE_MS_MAX);
        self.at(at, Event::LateRequest { host, bytes });
    }

    /// Delivers a late request on a connection of its own. The response is dropped.
    pub(super) fn deliver_late_request(&mut self, host: usize, bytes: &[u8]) {
        // The final checks need logs that no longer change.
        let Some(listener) = self.hosts[host].listener(DATA_PORT).filter(|_| self.busy) else { return };
        self.next_conn += 1;
        let (conn, incarnation) = (self.next_conn, self.hosts[host].incarnation);
        self.oracle.trace(|| format!("{} n{} late request on {conn}: key {:?}", self.now, host + 1, &bytes[..2]));
        let peer = Peer { listener, host: "late".to_owned() };
        self.step(host, Input::Frame { conn: ConnId(conn), slot: 0, peer: &peer, bytes, summary: None });
        self.at(self.now + LATE_MS_MAX, Event::Gone { host, incarnation, conn });
    }

    /// Waits until every transaction has a marker on every replica, also in the offsets topic.
    pub(super) fn await_transaction_ends(&mut self) {
        if !self.oracle.transactions.is_empty()
            && !self.advance_until(SETTLE_MS_MAX, |cluster| cluster.open_transaction().is_none())
            && let Some(open) = self.open_transaction()
        {
            self.oracle.violated(format!("hanging transaction: {SETTLE_MS_MAX} ms after the last request, {open}"));
        }
    }

    /// Describes a batch that no marker follows.
    fn open_transaction(&mut self) -> Option<String> {
        for (index, host) in self.hosts.iter_mut().enumerate() {
            let Some(process) = &mut host.process else { continue };
            for log in process.store.contents().expect("working disks") {
                let batches = outcomes(&log, log.start);
                let Some((header, ..)) = batches.iter().find(|(.., committed)| committed.is_none()) else { continue };
                let (id, epoch, offset) = (header.producer_id, header.producer_epoch, header.base_offset);
                let topic = self.topics.iter().position(|topic| topic.name == log.name.topic);
                let transaction =
                    topic.and_then(|topic| self.oracle.transactions.describe_at((topic, log.name.partition), offset));
                return Some(format!(
                    "{}@{offset} of producer id {id}, epoch {epoch} has no marker on n{}; {}",
                    log.name.dir_name(),
                    index + 1,
                    transaction.as_deref().unwrap_or("it is an offset commit or was not acknowledged")
                ));
            }
        }
        None
    }

    /// Reads every replica of every partition to its end, and every group's stable offset.
    pub(super) fn audit_transactions(&mut self) {
        let started_at = self.now;
        for index in 0..self.clients.len() {
            let AnyClient::TxnReader(reader) = &mut self.clients[index].client else { continue };
            let Some(topic_id) = self.topics[reader.partition.0].id else { continue };
            let acked_end = self.oracle.transactions.acked_end(reader.partition);
            for (host, machine) in self.hosts.iter().enumerate() {
                let store = machine.process.as_ref().map(|process| &process.store);
                if let Some(offsets) = store.and_then(|store| store.offsets((topic_id, reader.partition.1))) {
                    let (position, end) = (offsets.start, offsets.end.max(acked_end));
                    reader.audits.push_back(Audit { host: Some(host), position, end });
                }
            }
            if self.topics[reader.partition.0].is_tiered() {
                reader.audits.push_back(Audit { host: None, position: 0, end: acked_end });
            }
            self.leave(index);
            self.at(self.now, Event::Bootstrap { client_index: index });
        }
        let is_done = |cluster: &mut Cluster| {
            cluster.follow_log_starts();
            cluster.unfinished_audit(started_at).is_none()
        };
        if !self.advance_until(SETTLE_MS_MAX, is_done)
            && let Some(unfinished) = self.unfinished_audit(started_at)
        {
            self.oracle.violated(unfinished);
        }
    }

    /// Moves the final reads past the records that retention deletes meanwhile.
    fn follow_log_starts(&mut self) {
        for connection in &mut self.clients {
            if let AnyClient::TxnReader(reader) = &mut connection.client
                && let Some(topic_id) = self.topics[reader.partition.0].id
                && let Some(audit) = reader.audits.front_mut()
                && let Some(host) = audit.host
                && let Some(process) = &self.hosts[host].process
                && let Some(offsets) = process.store.offsets((topic_id, reader.partition.1))
            {
                audit.position = audit.position.max(offsets.start);
            }
        }
    }

    fn unfinished_audit(&self, started_at: Millis) -> Option<String> {
        self.clients.iter().find_map(|connection| match &connection.client {
            AnyClient::TxnReader(reader) => reader.unfinished_audit(),
            AnyClient::OffsetReader(reader) if reader.checked_at <= started_at => {
                Some(format!("group {} has no stable offset after all transactions have ended", reader.group))
            }
            _ => None,
        })
    }
}
