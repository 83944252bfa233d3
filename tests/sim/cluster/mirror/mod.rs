//! Mirror simulation: a source with producers, transactional writers and committers, and a target that copies it. Each
//! cluster has its own faults, of the profiles that permit no loss of acknowledged data. The run ends with a promotion
//! or a failover, with crashes at its steps, and new clients then write to the target.

mod checks;
pub mod failback;
mod link;
mod operator;

use super::client_conn::{AnyClient, ClientConn};
use super::committer::Committer;
use super::ensemble::SimZooKeeper;
use super::fault_profile::FaultProfile;
use super::final_checks::SETTLE_MS_MAX;
use super::host::Role;
use super::observer::Observer;
use super::reassigner::Reassigner;
use super::transactions::TxnWriter;
use super::{Cluster, ENSEMBLE_ONE_IN, Event, topic};
use crate::admin::Admin;
use crate::client::Topic;
use crate::oracle::Cleanup;
use crate::producer::Producer;
use crate::rng::Rng;
use crate::world::{Summary, Verbosity};
use kq::api::alter_mirror::MirrorAction;
use kq::txn::Protocol;
use kq::types::{Millis, Offset, Uuid};
use link::Link;

/// Minimum transaction timeout, in milliseconds. The maximum is twice this.
const TIMEOUT_MS: Millis = 200;
/// Minimum time of copying under faults, in milliseconds. The maximum is three times this.
const COPYING_MS: Millis = 200;
/// The groups of the source's committer and transactional writers.
const GROUPS: [&str; 3] = ["committer-0", "writer-0", "writer-1"];

/// Both clusters, and the connections between them.
struct Pair {
    source: Cluster,
    target: Cluster,
    link: Link,
    /// From the source's nodes to the target, for a reversed mirror.
    reverse_link: Link,
    rng: Rng,
    /// Offsets at which the target has accepted the operator's writes during the cutover.
    early_writes: Vec<Offset>,
}

/// Runs the mirror simulation for one seed.
///
/// # Errors
/// The first violated invariant.
pub fn run(seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    let mut pair = Pair::new(seed);
    pair.target.oracle.tracing = verbosity == Verbosity::Trace;
    let result = pair.migrate(if seed % 2 == 1 { MirrorAction::Failover } else { MirrorAction::Promote });
    // A violation stops its cluster, so it is the cause of any other error.
    pair.check_violations().and(result)?;
    let (source, target) = (pair.source.summary, pair.target.summary);
    let (fingerprint, crashes) = (source.fingerprint ^ target.fingerprint, source.crashes + target.crashes);
    Ok(Summary { fingerprint, crashes, acks: pair.target.oracle.acks, ..target })
}

/// A cluster of three or four brokers, without clients that write.
fn new_cluster(seed: u64, topics: Vec<Topic>, mut clients: Vec<AnyClient>) -> Cluster {
    let mut rng = Rng::new(seed);
    let brokers = if rng.one_in(6) { 4 } else { 3 };
    let profile = FaultProfile::of_transactions(rng.bits());
    let with_ensemble = rng.below(ENSEMBLE_ONE_IN) == 0;
    let mut roles = vec![Role::Both; 3];
    roles.resize(brokers, if with_ensemble { Role::Both } else { Role::Broker });
    clients.push(AnyClient::Observer(Observer::default()));
    clients.extend(profile.moves_ms.map(|pause_ms| AnyClient::Reassigner(Reassigner::new(brokers, pause_ms))));
    let zookeeper = with_ensemble.then(|| SimZooKeeper::new(brokers, 60 + rng.below(140)));
    let mut cluster = Cluster { profile, zookeeper, ..Cluster::with(seed, rng, &roles, topics, clients) };
    // The long fetch wait keeps idle partitions cheap.
    cluster.tuning += "transaction.state.log.num.partitions=1\ntransaction.state.log.replication.factor=3\n\
                       transaction.state.log.min.isr=2\nreplica.fetch.wait.max.ms=30\n";
    cluster
}

/// An idempotent producer for each partition, a transactional writer of each protocol, and a committer.
fn writers(topics: &[Topic], rng: &mut Rng) -> Vec<AnyClient> {
    let mut clients = vec![AnyClient::Committer(Committer::new(0))];
    for (index, topic) in topics.iter().enumerate() {
        for partition in 0..topic.partitions {
            clients.push(AnyClient::Producer(Producer::idempotent(clients.len(), index, partition)));
        }
    }
    for (id, protocol) in GROUPS[1..].iter().zip([Protocol::V1, Protocol::V2]) {
        let timeout_ms = TIMEOUT_MS + rng.below(TIMEOUT_MS);
        clients.push(AnyClient::TxnWriter(TxnWriter::new((*id).to_owned(), protocol, timeout_ms, false)));
    }
    clients
}

impl Cluster {
    fn start_faults(&mut self) {
        (self.faults_ended, self.critical_fault_one_in) = (false, 4 + self.rng.below(12));
        let at = self.now + self.rng.below(150);
        self.at(at, Event::InjectFault);
    }

    fn end_faults(&mut self) {
        self.faults_ended = true;
        self.heal_all();
        self.hosts.iter_mut().for_each(|host| host.loses_mount = false);
    }
}

impl Pair {
    fn new(seed: u64) -> Pair {
        let mut rng = Rng::new(seed);
        let cleanup = if rng.one_in(2) { Cleanup::Compact } else { Cleanup::Delete };
        let topics = vec![topic(0, 1 + rng.below(2), Cleanup::Delete), topic(1, 1, cleanup)];
        let mut clients = writers(&topics, &mut rng);
        clients.push(AnyClient::Admin(Admin::creating_only()));
        let mut source = new_cluster(rng.bits(), topics.clone(), clients);
        // In ZooKeeper mode, all simulated clusters would have the same id.
        if source.zookeeper.is_some() {
            source.hosts.iter_mut().for_each(|host| host.cluster_id = Some(Uuid([8; 16])));
        }
        let target = new_cluster(rng.bits(), topics, Vec::new());
        Pair { source, target, link: Link::default(), reverse_link: Link::default(), rng, early_writes: Vec::new() }
    }

    fn migrate(&mut self, cutover: MirrorAction) -> Result<(), String> {
        self.source.begin();
        self.target.begin();
        // In the other runs, the mirror is created before the source's topics.
        if !self.rng.one_in(4) {
            self.await_that("the source accepts no record", |pair| pair.source.oracle.acks > 0)?;
            let backlog_ms = self.rng.below(200);
            self.advance(backlog_ms);
        }
        // In these runs, faults also hit the creation of the mirror and its first copy.
        if self.rng.one_in(3) {
            self.source.start_faults();
            self.target.start_faults();
        }
        self.create_mirror(&[])?;
        self.await_topics()?;
        self.await_first_copies()?;
        for cluster in [&mut self.source, &mut self.target] {
            if cluster.faults_ended || cluster.critical_fault_one_in == 0 {
                cluster.start_faults();
            }
        }
        let copying_ms = COPYING_MS + self.rng.below(2 * COPYING_MS);
        self.advance(copying_ms);
        if self.rng.one_in(4) {
            self.pause_and_resume()?;
        }
        let mut offsets_before = None;
        if cutover == MirrorAction::Promote {
            self.stop_source_clients()?;
            offsets_before = Some(self.source_offsets()?);
        } else {
            self.link.is_cut = self.rng.one_in(2);
        }
        let ends = self.cut_over(cutover)?;
        self.target.end_faults();
        self.stop_source_clients()?;
        self.source.end_faults();
        self.check_offsets(offsets_before, ends[0].1)?;
        self.check_copies(&ends, cutover)?;
        self.write_to_target(&ends)
    }

    /// Waits until every partition has records on some replica, so that a failover leaves something to check.
    fn await_first_copies(&mut self) -> Result<(), String> {
        self.retry(|pair| {
            for topic in &pair.target.topics {
                for partition in 0..topic.partitions {
                    let running = pair.target.hosts.iter().filter_map(|host| host.process.as_ref());
                    let mut logs = running.filter_map(|process| process.store.offsets((topic.id?, partition)));
                    logs.find(|log| !log.is_empty()).ok_or_else(|| format!("{}-{partition} is empty", topic.name))?;
                }
            }
            Ok(())
        })
    }

    fn stop_source_clients(&mut self) -> Result<(), String> {
        self.source.busy = false;
        // Faults can keep a client from finishing for any time.
        if !self.advance_until(500, |pair| pair.source.is_idle()) {
            self.source.end_faults();
        }
        self.await_that("the source's clients never finish", |pair| pair.source.is_idle())
    }

    /// Starts new clients on the target. Their producer ids begin at 0, as those of the source did.
    fn add_target_clients(&mut self) {
        let location = self.target.hosts.len();
        for mut client in writers(&self.target.topics, &mut self.rng) {
            match &mut client {
                // Its group has the source's offsets, which it would take for wrong.
                AnyClient::Committer(_) => continue,
                AnyClient::TxnWriter(writer) => writer.only_commits = true,
                _ => {}
            }
            self.target.at(self.target.now, Event::Bootstrap { client_index: self.target.clients.len() });
            self.target.clients.push(ClientConn::new(client, location));
        }
    }

    fn check_violations(&self) -> Result<(), String> {
        let of_source = self.source.oracle.violation.as_ref().map(|what| format!("source: {what}"));
        of_source.or_else(|| self.target.oracle.violation.clone()).map_or(Ok(()), Err)
    }

    /// Advances both clusters in steps of a millisecond.
    fn advance(&mut self, ms: Millis) {
        for _ in 0..ms {
            self.source.advance(self.source.now + 1);
            self.target.advance(self.target.now + 1);
            self.link.exchange(&mut self.source, &mut self.target);
            self.reverse_link.exchange(&mut self.target, &mut self.source);
        }
    }

    /// Advances until `done` holds, for at most `limit_ms`. Returns whether it held.
    fn advance_until(&mut self, limit_ms: Millis, done: impl Fn(&mut Pair) -> bool) -> bool {
        for _ in 0..limit_ms {
            if done(self) {
                return true;
            }
            self.advance(1);
        }
        false
    }

    fn await_that(&mut self, failure: &str, done: impl Fn(&mut Pair) -> bool) -> Result<(), String> {
        if self.advance_until(SETTLE_MS_MAX, done) { Ok(()) } else { Err(failure.to_owned()) }
    }
}
