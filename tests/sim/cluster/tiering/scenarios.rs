//! Scripted scenarios of tiered storage: an unclean election, an outage of the store, and the loss of the cluster.

use super::disasters::{Disaster, SHORT_RETENTION};
use super::restore;
use crate::admin::Admin;
use crate::cluster::client_conn::AnyClient;
use crate::cluster::ensemble::SimZooKeeper;
use crate::cluster::faults::both_ways;
use crate::cluster::final_checks::SETTLE_MS_MAX;
use crate::cluster::host::{Role, StopKind};
use crate::cluster::observer::Observer;
use crate::cluster::{Cluster, ENSEMBLE_ONE_IN, Event, lost_quorum, run_scenario, topic, transactions};
use crate::consumer::Consumer;
use crate::oracle::Cleanup;
use crate::producer::Producer;
use crate::rng::Rng;
use crate::world::{Summary, Verbosity};
use kq::types::Millis;

const BROKERS: usize = 3;
/// A broker that is stopped for this long is started by the scenario.
const STOPPED_MS: Millis = 1_000_000;

/// Runs one scenario.
///
/// # Errors
/// The first violated invariant.
pub fn run(seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    match seed % 7 {
        0 => unclean_election(seed, verbosity),
        1 => run_scenario(new_cluster(seed, &[Cleanup::Delete]), verbosity, Cluster::outage),
        5 => lost_during_transactions(seed, verbosity),
        6 => chained_disasters(seed, verbosity),
        kind => lost_cluster(seed, kind, verbosity),
    }
}

/// A replica that is empty, behind or diverged becomes the leader when all records are in the bucket. None is lost.
fn unclean_election(seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    let mut cluster = new_cluster(seed, &[Cleanup::Delete]);
    cluster.topics[0].configs.push(("unclean.leader.election.enable", "true".to_owned()));
    run_scenario(cluster, verbosity, |cluster| {
        let Some(leader) = cluster.await_first_uploads() else { return };
        let stale = cluster.rng.below(BROKERS);
        if stale == leader {
            // Its log ends in records that no other replica has.
            let others: Vec<usize> = (0..cluster.hosts.len()).filter(|h| *h != stale).collect();
            cluster.cut(both_ways(&[stale], &others), 30);
            cluster.advance(cluster.now + 25);
        }
        cluster.end(stale, StopKind::Kill, STOPPED_MS);
        let is_wiped = cluster.rng.one_in(2);
        if is_wiped {
            cluster.replace_disks(stale, 0);
        }
        cluster.await_acks("without one replica");
        cluster.busy = false;
        cluster
            .expect("the records are not uploaded", |cluster| cluster.is_idle() && cluster.missing_upload().is_none());
        (0..BROKERS).for_each(|h| cluster.end(h, StopKind::Kill, STOPPED_MS));
        cluster.start(stale);
        let is_elected = |cluster: &mut Cluster| cluster.first_leader() == Some(stale) && cluster.leads(stale);
        // The controller accepts a new disk only until it has fenced the last leader. After that, it waits for an operator.
        if !cluster.advance_until(SETTLE_MS_MAX, is_elected) && !is_wiped {
            cluster.oracle.violated("no unclean election".to_owned());
        }
        // The consumer reads from the new leader.
        cluster.advance(cluster.now + 200);
        (0..BROKERS).for_each(|h| cluster.start(h));
    })
}

/// All nodes are lost: after the last upload, under load, or after the last upload of transactions.
fn lost_cluster(seed: u64, kind: u64, verbosity: Verbosity) -> Result<Summary, String> {
    let mut lost = match kind {
        4 => {
            let mut cluster = transactions::new_cluster(seed);
            cluster.add_store();
            cluster.tier_topics(false);
            cluster
        }
        _ => new_cluster(
            seed,
            &[Cleanup::Delete, if seed.is_multiple_of(2) { Cleanup::Compact } else { Cleanup::Delete }],
        ),
    };
    lost.oracle.tracing = verbosity == Verbosity::Trace;
    let disaster = match (kind, seed / 7 % 2) {
        (2, 0) => Disaster::FormerClusterReturns,
        (2, _) => Disaster::OtherDefaults,
        (3, _) => *lost.rng.pick(&[Disaster::None, Disaster::LostSegment, Disaster::DamagedSegment]),
        _ => Disaster::None,
    };
    if disaster == Disaster::OtherDefaults {
        lost.hosts[BROKERS..].iter_mut().for_each(|controller| controller.tuning = SHORT_RETENTION);
    }
    if kind == 4 {
        transactions::run_with_faults(&mut lost);
    } else if lost.await_first_uploads().is_some() {
        lost.at(lost.now, Event::InjectFault);
        let until = lost.now + lost.rng.below(800);
        lost.watch_backup_status(until);
    }
    if kind != 3 {
        lost.finish();
    }
    restore::run(seed, lost, disaster, verbosity)
}

/// All nodes are lost under transactions and faults. Each transaction comes back whole or not at all, and those from
/// before a restore point come back.
fn lost_during_transactions(seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    let mut lost = transactions::new_cluster(seed);
    lost.add_store();
    lost.tier_topics(false);
    lost.oracle.tracing = verbosity == Verbosity::Trace;
    transactions::run_with_faults(&mut lost);
    let kept = lost.oracle.transactions.commits();
    if lost.topics.iter().all(|topic| topic.id.is_some()) && lost.await_point(SETTLE_MS_MAX) {
        let until = lost.now + lost.rng.below(200);
        lost.advance(until);
        lost.oracle.transactions.forget_commits(&kept);
    } else {
        lost.finish();
    }
    restore::run(seed, lost, Disaster::None, verbosity)
}

/// The quorum is lost and recovered. Then all nodes are lost, and a manifest too.
fn chained_disasters(seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    let mut lost = lost_quorum::new_cluster(seed);
    lost.add_store();
    lost.tier_topics(false);
    lost.oracle.tracing = verbosity == Verbosity::Trace;
    lost_quorum::lose_and_recover(&mut lost);
    lost.finish();
    restore::run(seed, lost, Disaster::LostManifest, verbosity)
}

/// Three brokers with dedicated controllers or ZooKeeper, and topics of one partition.
fn new_cluster(seed: u64, cleanups: &[Cleanup]) -> Cluster {
    let topics: Vec<_> = cleanups.iter().enumerate().map(|(index, cleanup)| topic(index, 1, *cleanup)).collect();
    let mut clients = vec![AnyClient::Admin(Admin::creating_only()), AnyClient::Observer(Observer::default())];
    for index in 0..topics.len() {
        clients.push(AnyClient::Producer(Producer::idempotent(clients.len(), index, 0)));
        clients.push(AnyClient::Consumer(Consumer::for_cluster(index, 0)));
    }
    let zookeeper = (seed % ENSEMBLE_ONE_IN == 2).then(|| SimZooKeeper::new(BROKERS, 100));
    let roles = match zookeeper {
        Some(_) => vec![Role::Both; BROKERS],
        None => vec![Role::Broker, Role::Broker, Role::Broker, Role::Controller],
    };
    let mut cluster =
        Cluster { zookeeper, keeps_disks: true, ..Cluster::with(seed, Rng::new(seed), &roles, topics, clients) };
    cluster.add_store();
    cluster.tier_topics(true);
    cluster
}

impl Cluster {
    /// While the store is down, writes continue, also on a new leader, and no local record is deleted.
    fn outage(&mut self) {
        let Some(leader) = self.await_first_uploads() else { return };
        let store = self.store();
        (store.fault_one_in, store.down_until) = (0, Millis::MAX);
        self.await_acks("while the store is down");
        self.end(leader, StopKind::Kill, 200);
        self.await_acks("from a new leader while the store is down");
        self.check_local_logs();
        let reports = |cluster: &mut Cluster| {
            let mut processes = cluster.hosts[..BROKERS].iter().filter_map(|host| host.process.as_ref());
            processes.all(|process| process.node.status().remote_error().is_some())
        };
        self.expect("a broker does not report the outage", reports);
        self.store().down_until = 0;
    }

    /// Starts the cluster, and waits until the bucket has its metadata and the only copy of some records. Returns the
    /// leader of the first partition.
    fn await_first_uploads(&mut self) -> Option<usize> {
        self.begin();
        let one_in = std::mem::take(&mut self.store().fault_one_in);
        self.expect("no local segment is deleted", |cluster| {
            let Some(id) = cluster.topics[0].id else { return false };
            cluster.topics.iter().all(|topic| topic.id.is_some())
                && cluster.invariants.last().is_some_and(|observation| observation.in_sync)
                && cluster.local_logs((id, 0)).filter(|(_, log)| log.start > 0).count() == BROKERS
        });
        // The bound on the age of the backup.
        self.advance(self.now + 300);
        self.store().fault_one_in = one_in;
        self.first_leader()
    }

    fn first_leader(&self) -> Option<usize> {
        usize::try_from(self.invariants.leader((self.topics[0].id?, 0))? - 1).ok()
    }

    fn leads(&self, h: usize) -> bool {
        let process = self.hosts[h].process.as_ref().zip(self.topics[0].id);
        process.is_some_and(|(process, id)| process.node.status().leadership(id, 0).is_some())
    }

    /// Waits for more records than a segment holds.
    fn await_acks(&mut self, when: &str) {
        let wanted = self.oracle.acks + 100;
        self.expect(&format!("no write succeeds {when}"), |cluster| cluster.oracle.acks >= wanted);
    }

    pub(super) fn expect(&mut self, failure: &str, done: impl Fn(&mut Cluster) -> bool) {
        if !self.advance_until(SETTLE_MS_MAX, done) {
            self.oracle.violated(format!("after {SETTLE_MS_MAX} ms: {failure}"));
        }
    }
}
