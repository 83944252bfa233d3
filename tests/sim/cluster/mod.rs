//! Cluster simulation: three or five brokers, each with its own storage, clock and faults, a network that delays,
//! disconnects and partitions, and clients that follow leaders. All activity comes from one event queue and all
//! randomness from the seed.

mod client_conn;
mod committer;
mod config_admin;
mod ensemble;
mod fault_profile;
mod faults;
mod final_checks;
pub mod healing;
mod host;
mod invariants;
pub mod lost_quorum;
pub mod mirror;
mod net;
mod observer;
mod quorum_admin;
mod reassigner;
pub mod scenarios;
pub mod shares;
pub mod streams;
pub mod tiering;
pub mod transactions;

use crate::admin::Admin;
use crate::client::Topic;
use crate::consumer::Consumer;
use crate::oracle::{Cleanup, Durability, Oracle};
use crate::producer::Producer;
use crate::rng::Rng;
use crate::storage::{Shape, StorageEvent};
use crate::world::{Summary, Verbosity};
use client_conn::{AnyClient, ClientConn};
use committer::Committer;
use ensemble::SimZooKeeper;
use fault_profile::FaultProfile;
use faults::{Cut, NodeFault};
use final_checks::SETTLE_MS_MAX;
use host::{Host, Role};
use invariants::InvariantChecker;
use kq::engine::Input;
use kq::event::{ZkEvent, ZkRequest};
use kq::types::{Millis, Uuid};
use net::{Conn, Direction, Links, Packet};
use observer::Observer;
use quorum_admin::QuorumAdmin;
use reassigner::Reassigner;
use std::collections::{BTreeMap, VecDeque};
use tiering::{BucketRequest, RemoteEvent, SimStore};

/// Maximum number of events in a run. Exceeding it indicates a livelock.
const EVENTS_MAX: u64 = 1_000_000;
/// Maximum number of ticks at one instant.
const TICKS_MAX: u64 = 100;
/// Number of network locations for clients, so that some can be partitioned together with a node.
const CLIENT_LOCATIONS: usize = 2;

/// One in this many clusters keeps its metadata in ZooKeeper.
const ENSEMBLE_ONE_IN: u64 = 3;
/// One in this many of the other clusters has dedicated controllers.
const DEDICATED_CONTROLLERS_ONE_IN: i64 = 3;
const CONTROLLERS: usize = 3;

/// Minimum duration of fault injection in a short run. The maximum is three times this. It sets the cost of a seed.
const SHORT_FAULTS_MS: Millis = 300;
/// Start time of a run, large enough that no skewed clock is negative.
const START_MS: Millis = 1_000_000_000;

enum Event {
    Arrive { conn: u64, way: Direction, packet: Packet },
    Release { conn: u64, way: Direction },
    Stuck { conn: u64, since: Millis },
    Wake { client_index: usize, conn: u64 },
    RequestTimeout { client_index: usize, conn: u64, asked: u64 },
    Bootstrap { client_index: usize },
    LateRequest { host: usize, bytes: Vec<u8> },
    Storage { host: usize, incarnation: u64, event: StorageEvent },
    Remote { host: usize, incarnation: u64, event: RemoteEvent },
    Bucket(BucketRequest),
    MoveReplica { host: usize, incarnation: u64 },
    Gone { host: usize, incarnation: u64, conn: u64 },
    Start { host: usize },
    KillIfRunning { host: usize, incarnation: u64 },
    InjectFault,
    NodeFault { host: usize, fault: NodeFault },
    Heal { cut: u64 },
    FreeDiskSpace { host: usize, incarnation: u64 },
    ZkPoll { host: usize, incarnation: u64, number: u64 },
    ZkRequest { host: usize, number: u64, request: ZkRequest },
    ZkDelivery { host: usize, incarnation: u64, number: u64, event: ZkEvent },
    Expiry { session: i64 },
}

pub struct Cluster {
    rng: Rng,
    shape: Shape,
    now: Millis,
    /// Boxed, because an insertion moves the later entries.
    events: BTreeMap<(Millis, u64), Box<Event>>,
    event_count: u64,
    /// Time of the last tick. `ticks` counts the ticks at that instant.
    ticked_at: Millis,
    ticks: u64,
    hosts: Vec<Host>,
    /// Number of brokers. They come first in `hosts`.
    brokers: usize,
    conns: BTreeMap<u64, Conn>,
    next_conn: u64,
    /// Responses that have arrived on connections from outside. `None` is the end of a connection.
    outbox: BTreeMap<u64, VecDeque<Option<Vec<u8>>>>,
    links: Links,
    /// The ZooKeeper ensemble, in ZooKeeper mode.
    zookeeper: Option<SimZooKeeper>,
    /// The remote store, if the nodes have one.
    store: Option<SimStore>,
    cuts: BTreeMap<u64, Cut>,
    sick_disk: Option<healing::SickDisk>,
    profile: FaultProfile,
    /// A fault is injected at one in this many critical points. 0 disables this.
    critical_fault_one_in: i64,
    next_critical_fault_at: Millis,
    /// No disk is replaced or corrupted by a random fault.
    keeps_disks: bool,
    /// The operator keeps all nodes stopped.
    is_recovering: bool,
    /// The cluster id that a node has reported.
    cluster_id: Option<Uuid>,
    /// Time of the last disk loss.
    lost_disk_at: Millis,
    clients: Vec<ClientConn>,
    topics: Vec<Topic>,
    oracle: Oracle,
    invariants: InvariantChecker,
    /// Producers, committers and the admin client may start new work.
    busy: bool,
    /// No more faults are injected and no topics are deleted.
    faults_ended: bool,
    /// Settings shared by all nodes.
    tuning: String,
    summary: Summary,
}

/// Runs the cluster simulation for one seed.
///
/// # Errors
/// The first violated invariant.
pub fn run(seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    run_scenario(Cluster::new(seed), verbosity, Cluster::run_with_faults)
}

/// Runs `scenario` on the cluster, then heals all faults and runs the final checks.
fn run_scenario(
    mut cluster: Cluster,
    verbosity: Verbosity,
    scenario: impl FnOnce(&mut Cluster),
) -> Result<Summary, String> {
    cluster.oracle.tracing = verbosity == Verbosity::Trace;
    scenario(&mut cluster);
    cluster.finish();
    cluster.oracle.trace(|| format!("{} finished after {} events", cluster.now, cluster.event_count));
    let (uploads, remote_reads) = cluster.store.as_ref().map_or((0, 0), SimStore::counts);
    match cluster.oracle.violation.take() {
        Some(what) => Err(what),
        None => Ok(Summary {
            acks: cluster.oracle.acks,
            reads: cluster.oracle.reads,
            assignments: cluster.oracle.assignments,
            commits: cluster.oracle.commits,
            transactions: cluster.oracle.transactions.committed(),
            dropped: cluster.oracle.transactions.dropped,
            waits: cluster.oracle.shares.waits.checks,
            uploads,
            remote_reads,
            ..cluster.summary
        }),
    }
}

/// Short timeouts, so that a short run covers many state changes.
fn tuning(rng: &mut Rng) -> String {
    let mut text = String::new();
    let mut set = |name: &str, value: i64| text.push_str(&format!("{name}={value}\n"));
    set("log.retention.check.interval.ms", 50);
    set("min.insync.replicas", 2);
    set("offsets.topic.replication.factor", 3);
    set("offsets.topic.num.partitions", 1 + rng.below(2));
    let heartbeat_ms = 10 + rng.below(20);
    set("broker.heartbeat.interval.ms", heartbeat_ms);
    set("broker.session.timeout.ms", heartbeat_ms * (3 + rng.below(6)));
    let election_ms = 40 + rng.below(80);
    set("controller.quorum.election.timeout.ms", election_ms);
    set("controller.quorum.fetch.timeout.ms", election_ms * 2);
    set("controller.quorum.request.timeout.ms", 100);
    set("replica.lag.time.max.ms", 40 + rng.below(200));
    set("replica.fetch.wait.max.ms", 1 + rng.below(30));
    set("replica.fetch.backoff.ms", 1 + rng.below(20));
    set("replica.high.watermark.checkpoint.interval.ms", 30 + rng.below(100));
    // Clocks are hours apart.
    set("log.message.timestamp.after.max.ms", i64::MAX);
    text.push_str("auto.create.topics.enable=false\n");
    text
}

/// A topic with replication factor 3.
fn topic(index: usize, partitions: i32, cleanup: Cleanup) -> Topic {
    let name = format!("topic-{index}");
    Topic { name, id: None, partitions, replicas: 3, durability: Durability::Disk, cleanup, configs: Vec::new() }
}

impl Cluster {
    fn new(seed: u64) -> Cluster {
        let mut rng = Rng::new(seed);
        let brokers = if rng.one_in(4) { 5 } else { 3 };
        let with_ensemble = seed % ENSEMBLE_ONE_IN == 2;
        let apart = !with_ensemble && rng.one_in(DEDICATED_CONTROLLERS_ONE_IN);
        let mut roles = vec![if apart { Role::Broker } else { Role::Both }; brokers];
        roles.extend([Role::Controller; CONTROLLERS].iter().filter(|_| apart));
        let mut topics = Vec::new();
        let profile = FaultProfile::of(seed);
        let admin = if profile.deletes_records { Admin::with_record_deletion() } else { Admin::of_cluster() };
        let mut clients = vec![AnyClient::Admin(admin), AnyClient::Observer(Observer::default())];
        if !with_ensemble {
            clients.push(AnyClient::QuorumAdmin(QuorumAdmin::default()));
        }
        clients.extend((0..=rng.below(2)).map(|id| AnyClient::Committer(Committer::new(id))));
        for index in 0..=rng.below(2) as usize {
            let cleanup = if rng.one_in(6) { Cleanup::Compact } else { Cleanup::Delete };
            let partitions = 1 + rng.below(2);
            topics.push(topic(index, partitions, cleanup));
            for partition in 0..partitions {
                for _ in 0..=rng.below(2) {
                    let id = clients.len();
                    clients.push(AnyClient::Producer(match rng.below(5) {
                        0 => Producer::plain(id, index, partition, 1),
                        1 => Producer::plain(id, index, partition, -1),
                        _ => Producer::idempotent(id, index, partition),
                    }));
                }
                clients.push(AnyClient::Consumer(Consumer::for_cluster(index, partition)));
            }
        }
        clients.extend(profile.moves_ms.map(|rest_ms| AnyClient::Reassigner(Reassigner::new(brokers, rest_ms))));
        let zookeeper = with_ensemble.then(|| SimZooKeeper::new(brokers, 60 + rng.below(140)));
        let critical_fault_one_in = rng.below(5);
        let snapshot_bytes = rng.one_in(3).then(|| 1000 + rng.below(4000));
        let mut cluster =
            Cluster { profile, zookeeper, critical_fault_one_in, ..Cluster::with(seed, rng, &roles, topics, clients) };
        if let Some(bytes) = snapshot_bytes {
            cluster.tuning += &format!("metadata.log.max.record.bytes.between.snapshots={bytes}\n");
        }
        if profile.page_cache {
            cluster.tuning += &format!("log.flush.interval.messages={}\n", i64::MAX);
        }
        cluster
    }

    /// Creates a fault-free quorum-mode cluster with these roles. Brokers must come first.
    fn with(seed: u64, mut rng: Rng, roles: &[Role], topics: Vec<Topic>, clients: Vec<AnyClient>) -> Cluster {
        let shape = Shape::new(seed, &mut rng);
        let hosts: Vec<Host> = roles.iter().map(|role| Host::new(*role, &mut rng)).collect();
        let size = hosts.len();
        let compacted = topics.iter().filter(|topic: &&Topic| topic.cleanup == Cleanup::Compact);
        let compacted = compacted.map(|topic| topic.name.clone()).collect();
        let mut location = || size + rng.below(CLIENT_LOCATIONS as i64) as usize;
        let connections: Vec<ClientConn> =
            clients.into_iter().map(|client| ClientConn::new(client, location())).collect();
        Cluster {
            tuning: tuning(&mut rng),
            critical_fault_one_in: 0,
            rng,
            shape,
            now: START_MS,
            events: BTreeMap::new(),
            event_count: 0,
            ticked_at: 0,
            ticks: 0,
            hosts,
            brokers: roles.iter().filter(|role| **role != Role::Controller).count(),
            conns: BTreeMap::new(),
            next_conn: 0,
            outbox: BTreeMap::new(),
            links: Links::new(size + CLIENT_LOCATIONS + 1),
            zookeeper: None,
            store: None,
            cuts: BTreeMap::new(),
            sick_disk: None,
            profile: FaultProfile::of(0),
            next_critical_fault_at: 0,
            keeps_disks: false,
            is_recovering: false,
            cluster_id: None,
            lost_disk_at: 0,
            clients: connections,
            topics,
            oracle: Oracle::of_replicas(),
            invariants: InvariantChecker::new(compacted),
            busy: true,
            faults_ended: false,
            summary: Summary::default(),
        }
    }

    /// Partition count of the offsets topic.
    fn offsets_partitions(&self) -> i32 {
        let configured = self.tuning.lines().find_map(|line| line.strip_prefix("offsets.topic.num.partitions="));
        configured.and_then(|count| count.parse().ok()).expect("offsets.topic.num.partitions is set")
    }

    /// Schedules the start of all nodes and clients.
    fn begin(&mut self) {
        for host in 0..self.hosts.len() {
            let at = self.now + self.rng.below(30);
            self.at(at, Event::Start { host });
        }
        for client_index in 0..self.clients.len() {
            let at = self.now + self.rng.below(60);
            self.at(at, Event::Bootstrap { client_index });
        }
    }

    /// Runs from the first start to the end of fault injection.
    fn run_with_faults(&mut self) {
        self.begin();
        let first = self.now + self.rng.below(300);
        self.at(first, Event::InjectFault);
        let until = first + 200 + self.rng.below(1500);
        self.advance(until);
    }

    /// Like [`Cluster::run_with_faults`], but shorter. In most runs, faults begin once `is_working` holds.
    fn run_with_short_faults(&mut self, is_working: impl Fn(&mut Cluster) -> bool) {
        let critical_fault_one_in = 10 + self.rng.below(40);
        self.begin();
        // In the other runs, faults hit the first use of a group type, which creates its topics.
        if !self.rng.one_in(6) {
            self.advance_until(SETTLE_MS_MAX, is_working);
        }
        self.critical_fault_one_in = critical_fault_one_in;
        let first_fault_at = self.now + self.rng.below(150);
        self.at(first_fault_at, Event::InjectFault);
        let until = first_fault_at + SHORT_FAULTS_MS + self.rng.below(2 * SHORT_FAULTS_MS);
        self.advance(until);
    }

    fn at(&mut self, time: Millis, event: Event) {
        self.event_count += 1;
        self.events.insert((time.max(self.now), self.event_count), Box::new(event));
    }

    /// Advances time to `until`, or to the first violation.
    fn advance(&mut self, until: Millis) {
        while self.oracle.violation.is_none() && self.pass(until) {}
        self.now = self.now.max(until);
    }

    /// Advances time until `done` holds, for at most `limit_ms`. Returns whether it held.
    fn advance_until(&mut self, limit_ms: Millis, done: impl Fn(&mut Cluster) -> bool) -> bool {
        let limit = self.now + limit_ms;
        while self.oracle.violation.is_none() && self.now < limit {
            if done(self) {
                return true;
            }
            self.advance((self.now + 20).min(limit));
        }
        false
    }

    /// Processes all events of the next instant. Returns false if that instant is after `until`.
    fn pass(&mut self, until: Millis) -> bool {
        assert!(self.event_count < EVENTS_MAX, "livelock: too many events");
        let next = self.events.first_key_value().map(|((at, _), _)| *at);
        let now = self.now;
        let ticks = self.hosts.iter_mut().enumerate().filter_map(|(h, host)| Some((host.deadline(now)?, h)));
        let tick = ticks.min();
        let Some(at) = next.into_iter().chain(tick.map(|tick| tick.0)).min().filter(|at| *at <= until) else {
            return false;
        };
        self.now = at;
        if let Some((_, host)) = tick.filter(|tick| tick.0 == at) {
            self.ticks = if at == self.ticked_at { self.ticks + 1 } else { 0 };
            self.ticked_at = at;
            if self.ticks > TICKS_MAX {
                self.oracle.violated(format!("n{} keeps requesting ticks at the same instant", host + 1));
                return false;
            }
            self.step(host, Input::Tick);
        }
        while let Some(entry) = self.events.first_entry()
            && entry.key().0 <= at
        {
            let (key, event) = entry.remove_entry();
            match self.sleeps_until(&event) {
                Some(later) if later > at => {
                    self.events.insert((later, key.1), event);
                }
                _ => self.handle_event(*event),
            }
        }
        for host in 0..self.hosts.len() {
            self.flush(host);
        }
        true
    }

    /// Returns the time until which the event's node is paused, or its disk is busy.
    fn sleeps_until(&self, event: &Event) -> Option<Millis> {
        if let (Event::Storage { host, event, .. }, Some(sick)) = (event, self.sick_disk)
            && (*host, event.dir()) == (sick.host, Some(sick.dir))
        {
            return Some(sick.resumes_at(self.now));
        }
        let host = match event {
            Event::Arrive { conn, way, .. } | Event::Release { conn, way } => self.conns.get(conn)?.host_at(*way)?,
            Event::Storage { host, .. }
            | Event::Remote { host, .. }
            | Event::MoveReplica { host, .. }
            | Event::Gone { host, .. }
            | Event::LateRequest { host, .. }
            | Event::ZkPoll { host, .. }
            | Event::ZkDelivery { host, .. } => *host,
            _ => return None,
        };
        Some(self.hosts[host].paused_until)
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Arrive { conn, way, packet } => self.arrive(conn, way, packet),
            Event::Release { conn, way } => self.release(conn, way),
            Event::Stuck { conn, since } => self.stuck(conn, since),
            Event::Wake { client_index, conn } => self.wake(client_index, conn),
            Event::RequestTimeout { client_index, conn, asked } => self.request_timed_out(client_index, conn, asked),
            Event::Bootstrap { client_index } => self.bootstrap(client_index),
            Event::LateRequest { host, bytes } => self.deliver_late_request(host, &bytes),
            Event::Storage { host, incarnation, event } => self.storage_event(host, incarnation, event),
            Event::Remote { host, incarnation, event } => self.remote_event(host, incarnation, event),
            Event::Bucket(request) => self.apply_to_bucket(request),
            Event::MoveReplica { host, incarnation } => self.move_replica(host, incarnation),
            Event::Gone { host, incarnation, conn } => self.gone(host, incarnation, conn),
            Event::Start { host } => self.start(host),
            Event::KillIfRunning { host, incarnation } => self.kill_if_running(host, incarnation),
            Event::InjectFault => self.inject_fault(),
            Event::NodeFault { host, fault } => self.apply_node_fault(host, fault),
            Event::FreeDiskSpace { host, incarnation } => self.free_disk_space(host, incarnation),
            Event::Heal { cut } => self.heal(cut),
            Event::ZkPoll { host, incarnation, number } => self.poll_zk_connection(host, incarnation, number),
            Event::ZkRequest { host, number, request } => self.handle_zk_request(host, number, request),
            Event::ZkDelivery { host, incarnation, number, event } => {
                self.deliver_zk_event(host, incarnation, number, event)
            }
            Event::Expiry { session } => self.expire_if_silent(session),
        }
    }
}
