//! Scripted scenarios that random runs hit once in ten thousand seeds or never. No other faults are injected. They
//! combine two leader changes, a delayed response and a crash, so a node that trusts state from an earlier leader epoch
//! loses records.

use super::client_conn::{AnyClient, ClientConn, Stage};
use super::config_admin::ConfigAdmin;
use super::faults::{NodeFault, both_ways};
use super::host::{Role, StopKind};
use super::observer::Observer;
use super::reassigner::Reassigner;
use super::{Cluster, Event, run_scenario, topic};
use crate::admin::Admin;
use crate::consumer::Consumer;
use crate::oracle::Cleanup;
use crate::producer::Producer;
use crate::rng::Rng;
use crate::world::{Summary, Verbosity};
use kq::types::{Millis, NodeId};

/// Number of nodes. Each has a replica.
const NODES: usize = 3;
/// Timeout of each scenario step, in milliseconds.
const STEP_MS_MAX: Millis = 3_000;
/// The long lag time keeps a delayed response from shrinking the ISR.
const TUNING: &str = "replica.lag.time.max.ms=10000\nbroker.heartbeat.interval.ms=10\nbroker.session.timeout.ms=60\n";

/// Number of create, alter and delete rounds that the config client must complete.
const ROUNDS: u64 = 5;

/// Host index of each role in a scenario.
struct Roles {
    /// The initial leader.
    first: usize,
    /// The lagging replica, which leads briefly.
    lags: usize,
    /// The final leader.
    last: usize,
}

/// A follower fetched far in an earlier leader epoch. The next leader had less of that log and has since overwritten
/// it. The follower is unaware of this and must not rejoin the ISR based on its log end offset.
pub fn earlier_fetch(seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    run_scenario(scenario_cluster(seed), verbosity, |cluster| {
        let Some(Roles { first, lags, last }) = cluster.open() else { return };
        cluster.hold_fetch_responses(first, lags);
        cluster.write_for(300);
        let cut = cluster.isolate_and_wait(last);
        cluster.elect([lags, last, first]);
        cluster.release_fetch_responses(first, lags);
        cluster.advance(cluster.now + 20);
        cluster.elect([first, last, lags]);
        // The first leader is back and writes past its earlier log end, but none of that is committed yet.
        cluster.hold_fetch_responses(first, lags);
        cluster.write_for(600);
        // The follower returns and reports its offset, but does not receive the divergence response.
        cluster.hold_fetch_responses(first, last);
        cluster.hold_fetch_responses(lags, last);
        cluster.heal(cut);
        cluster.wait_for(NODES);
        // The follower takes a while to detect its broken connection.
        cluster.advance(cluster.now + 700);
        cluster.release_fetch_responses(first, lags);
        cluster.advance(cluster.now + 60);
        cluster.end(first, StopKind::Kill, 300);
        cluster.advance(cluster.now + 200);
        cluster.release_fetch_responses(first, last);
        cluster.release_fetch_responses(lags, last);
        cluster.write_for(100);
    })
}

/// A leader with a shorter log tells a follower to truncate, and loses leadership before the response arrives.
/// Truncating at that point would remove committed records.
pub fn late_answer(seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    run_scenario(scenario_cluster(seed), verbosity, |cluster| {
        let Some(Roles { first, lags, last }) = cluster.open() else { return };
        cluster.hold_fetch_responses(first, lags);
        cluster.write_for(100);
        cluster.hold_fetch_responses(lags, first);
        cluster.hold_fetch_responses(lags, last);
        cluster.elect([lags, first, last]);
        cluster.release_fetch_responses(first, lags);
        cluster.advance(cluster.now + 30);
        cluster.elect([first, last, lags]);
        cluster.write_for(60);
        // The stale response arrives, and the follower then loses contact with the leader.
        cluster.hold_fetch_responses(first, last);
        cluster.release_fetch_responses(lags, last);
        cluster.advance(cluster.now + 10);
        cluster.end(first, StopKind::Kill, 300);
        cluster.advance(cluster.now + 200);
        cluster.release_fetch_responses(first, last);
        cluster.release_fetch_responses(lags, first);
        cluster.write_for(100);
    })
}

/// The last replica in the ISR acknowledged from its page cache, and returns from a power cut before the others do. It
/// must not lead, because only they have all committed records.
pub fn lost_page_cache(seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    let mut cluster = cluster_of(seed, &[[Role::Broker; NODES], [Role::Controller; NODES]].concat());
    cluster.profile.page_cache = true;
    // A retention check would sync the log, and a checkpointed high watermark would reveal the loss.
    cluster.tuning += "log.retention.check.interval.ms=60000\nreplica.high.watermark.checkpoint.interval.ms=60000\n";
    cluster.tuning += &format!("log.flush.interval.messages={}\n", i64::MAX);
    last_replica_returns_first(cluster, false, verbosity)
}

/// The same with a replica whose disk has lost synced records.
pub fn lost_synced_data(seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    last_replica_returns_first(
        cluster_of(seed, &[[Role::Broker; NODES], [Role::Controller; NODES]].concat()),
        true,
        verbosity,
    )
}

fn last_replica_returns_first(cluster: Cluster, is_damaged: bool, verbosity: Verbosity) -> Result<Summary, String> {
    run_scenario(cluster, verbosity, |cluster| {
        if cluster.open().is_none() {
            return;
        }
        cluster.elect([0, 1, 2]);
        cluster.write_for(100);
        let cut = cluster.cut(both_ways(&[1, 2], &[0, 3, 4, 5]), STEP_MS_MAX);
        cluster.advance(cluster.now + 300);
        cluster.hosts[0].is_damaged = is_damaged;
        cluster.end(0, StopKind::PowerCut, 100);
        cluster.advance(cluster.now + 600);
        cluster.heal(cut);
        cluster.write_for(100);
    })
}

/// Changes a config while the previous change is not durable yet, and while its topic is being deleted.
pub fn meeting_changes(seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    let mut cluster = scenario_cluster(seed);
    cluster.clients.push(ClientConn::new(AnyClient::ConfigAdmin(ConfigAdmin::default()), NODES));
    run_scenario(cluster, verbosity, |cluster| {
        if cluster.open().is_none() {
            return;
        }
        cluster.busy = true;
        let is_done =
            |conn: &ClientConn| matches!(&conn.client, AnyClient::ConfigAdmin(tuner) if tuner.rounds >= ROUNDS);
        if !cluster.advance_until(STEP_MS_MAX, |cluster| cluster.clients.iter().any(is_done)) {
            cluster.oracle.violated("the config client makes no progress".to_owned());
        }
    })
}

/// Brokers are killed again and again while a topic is deleted and created, so that they miss deletions and stop while
/// they replace its logs. The controllers stay up. Each new partition must get a leader.
pub fn recreated_topic(seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    let clients = vec![
        AnyClient::Admin(Admin::of_cluster()),
        AnyClient::Observer(Observer::default()),
        AnyClient::Producer(Producer::plain(2, 1, 0, -1)),
        AnyClient::Consumer(Consumer::for_cluster(1, 0)),
    ];
    let roles = [[Role::Broker; NODES], [Role::Controller; NODES]].concat();
    let topics = (0..2).map(|index| topic(index, 1, Cleanup::Delete)).collect();
    run_scenario(Cluster::with(seed, Rng::new(seed), &roles, topics, clients), verbosity, |cluster| {
        cluster.begin();
        for _ in 0..12 {
            // Wait for a deletion, which the admin client follows with a creation.
            cluster.advance_until(STEP_MS_MAX, |cluster| cluster.topics[1].id.is_some());
            cluster.advance_until(STEP_MS_MAX, |cluster| cluster.topics[1].id.is_none());
            for host in (0..NODES).chain(0..NODES) {
                let ending = if cluster.rng.one_in(2) { StopKind::PowerCut } else { StopKind::Kill };
                let at = cluster.now + cluster.rng.below(80);
                cluster.at(at, Event::NodeFault { host, fault: NodeFault::Crash(ending) });
            }
        }
    })
}

/// Creates three nodes and one partition, with acks=1 and acks=all producers, a consumer and a reassignment client.
fn scenario_cluster(seed: u64) -> Cluster {
    cluster_of(seed, &[Role::Both; NODES])
}

fn cluster_of(seed: u64, roles: &[Role]) -> Cluster {
    let mut clients = vec![
        AnyClient::Admin(Admin::of_cluster()),
        AnyClient::Observer(Observer::default()),
        AnyClient::Reassigner(Reassigner::scripted()),
        AnyClient::Consumer(Consumer::for_cluster(0, 0)),
    ];
    clients.extend((4..8).map(|id| AnyClient::Producer(Producer::plain(id, 0, 0, 1))));
    clients.extend((8..10).map(|id| AnyClient::Producer(Producer::idempotent(id, 0, 0))));
    let mut cluster = Cluster::with(seed, Rng::new(seed), roles, vec![topic(0, 1, Cleanup::Delete)], clients);
    cluster.tuning.push_str(TUNING);
    cluster
}

impl Cluster {
    /// Waits until all nodes are in sync, stops the producers and assigns the roles.
    fn open(&mut self) -> Option<Roles> {
        self.begin();
        let whole = |cluster: &mut Cluster| {
            let observation =
                cluster.invariants.last().filter(|observation| observation.in_sync && observation.brokers == NODES);
            observation.is_some() && cluster.leader().is_some()
        };
        // A fetch returns one segment at most, so with tiny ones a late follower may catch up only without the load.
        self.busy = self.advance_until(STEP_MS_MAX / 3, whole);
        if !self.advance_until(STEP_MS_MAX, whole) {
            let what = format!("the cluster is not ready for the scenario: {}", self.invariants.broken());
            self.oracle.violated(what);
            return None;
        }
        self.busy = false;
        let first = self.leader()?;
        let other = 1 + self.rng.below(2) as usize;
        Some(Roles { first, lags: (first + other) % NODES, last: (first + NODES - other) % NODES })
    }

    fn leader(&self) -> Option<usize> {
        let leader = self.invariants.leader((self.topics[0].id?, 0))?;
        usize::try_from(leader - 1).ok()
    }

    /// Partitions a node from the others and waits until they have fenced it.
    fn isolate_and_wait(&mut self, host: usize) -> u64 {
        let others: Vec<usize> = (0..NODES).filter(|other| *other != host).collect();
        let cut = self.cut(both_ways(&[host], &others), STEP_MS_MAX);
        self.wait_for(NODES - 1);
        cut
    }

    /// Waits until the metadata lists this many brokers.
    fn wait_for(&mut self, nodes: usize) {
        let known =
            |cluster: &mut Cluster| cluster.invariants.last().is_some_and(|observation| observation.brokers == nodes);
        if !self.advance_until(STEP_MS_MAX, known) {
            self.oracle.violated(format!("the metadata does not list {nodes} brokers"));
        }
    }

    /// Lets producers write for a while.
    fn write_for(&mut self, ms: Millis) {
        self.busy = true;
        self.advance(self.now + ms);
        self.busy = false;
    }

    /// Reorders the partition's replicas and elects the first as leader.
    fn elect(&mut self, order: [usize; NODES]) {
        let order = order.map(|host| host as NodeId + 1);
        let is_reassigner = |conn: &ClientConn| matches!(conn.client, AnyClient::Reassigner(_));
        let reassigner_index = self.clients.iter().position(is_reassigner).expect("a reassignment client");
        // The node it was connected to may be paused.
        self.leave(reassigner_index);
        self.connect_client(reassigner_index, order[0] as usize - 1, Stage::Connected);
        let AnyClient::Reassigner(known) = &mut self.clients[reassigner_index].client else { return };
        known.command(order.to_vec());
        let is_reassigned = |cluster: &mut Cluster| match &cluster.clients[reassigner_index].client {
            AnyClient::Reassigner(known) => known.is_command_done(),
            _ => false,
        };
        if !self.advance_until(STEP_MS_MAX, is_reassigned) {
            self.oracle.violated(format!("the replica order did not change to {order:?}"));
        }
    }
}
