//! The simulated world: the nodes of a scenario, each with its own storage and clock, a network, and clients that follow
//! leaders. All activity comes from one event queue, and all randomness from the seed.

pub mod bucket;
pub mod client_conn;
mod ensemble;
pub mod host;
pub mod links;
pub mod net;
mod network_thread;
mod step;
pub mod storage;
mod volume;

use crate::checks::commits::SyncedEnds;
use crate::checks::invariants::InvariantChecker;
use crate::checks::oracle::Oracle;
use crate::coverage::{self, Counter};
use crate::faults::{Faults, NodeFault};
use crate::rng::Rng;
use crate::scenario::{Part, Scenario};
use crate::workloads::client::Topic;
use crate::workloads::observer::Observer;
use bucket::{BucketRequest, RemoteEvent, SimStore};
use client_conn::{AnyClient, ClientConn};
use ensemble::SimZooKeeper;
use host::Host;
use kq_base::event::{ZkEvent, ZkRequest};
use kq_base::types::{Millis, Uuid};
use kq_step::Input;
use links::Links;
use net::{Conn, Direction, Packet};
use std::collections::{BTreeMap, VecDeque};
use storage::StorageEvent;

/// Maximum number of events in a run. Exceeding it indicates a livelock.
const EVENTS_MAX: u64 = 6_000_000;
/// Maximum number of ticks at one instant.
const TICKS_MAX: u64 = 100;
/// Number of network locations for clients, so that some can be partitioned together with a node.
pub const CLIENT_LOCATIONS: usize = 2;
/// Start time of a run, large enough that no skewed clock is negative.
const START_MS: Millis = 1_000_000_000;
/// Time limit for a cluster to start, clients to finish and replicas to converge, in milliseconds.
pub const SETTLE_MS_MAX: Millis = 6_000;
/// Longer than any run.
pub const FOREVER_MS: Millis = 100_000_000;

pub enum Event {
    Transmit,
    Arrive { conn: u64, way: Direction, packet: Packet },
    Release { conn: u64, way: Direction },
    FetchProgress { conn: u64 },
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
    AwaitSent { host: usize, incarnation: u64, conn: u64 },
    ReaderTurn { host: usize, incarnation: u64 },
    Start { host: usize },
    KillIfRunning { host: usize, incarnation: u64 },
    Inject { fault: Part, rng: Rng },
    NodeFault { host: usize, fault: NodeFault },
    Heal { condition: u64 },
    ZkPoll { host: usize, incarnation: u64, number: u64 },
    ZkRequest { host: usize, number: u64, request: ZkRequest },
    ZkDelivery { host: usize, incarnation: u64, number: u64, event: ZkEvent },
    Expiry { session: i64 },
}

pub struct Cluster {
    pub scenario: Scenario,
    /// For the delays of the network and the disks. Clients and faults have their own streams.
    pub rng: Rng,
    pub now: Millis,
    /// Boxed, because an insertion moves the later entries.
    events: BTreeMap<(Millis, u64), Box<Event>>,
    event_count: u64,
    /// Time of the last tick. `ticks` counts the ticks at that instant.
    ticked_at: Millis,
    ticks: u64,
    pub hosts: Vec<Host>,
    /// Number of brokers. They come first in `hosts`.
    pub brokers: usize,
    pub conns: BTreeMap<u64, Conn>,
    next_conn: u64,
    /// `None` if the bandwidth of the network is unlimited.
    pub links: Option<Links>,
    /// Responses that have arrived on connections from outside. `None` is the end of a connection.
    pub outbox: BTreeMap<u64, VecDeque<Option<Vec<u8>>>>,
    zookeeper: Option<SimZooKeeper>,
    pub store: Option<SimStore>,
    pub faults: Faults,
    /// The operator keeps all nodes stopped.
    pub is_recovering: bool,
    /// The id in the nodes' directories, unless they agree on one at their first start.
    pub formatted_id: Uuid,
    /// The cluster id that a node has reported.
    cluster_id: Option<Uuid>,
    pub clients: Vec<ClientConn>,
    pub topics: Vec<Topic>,
    pub oracle: Oracle,
    pub invariants: InvariantChecker,
    pub synced_ends: SyncedEnds,
    /// Clients may start new work.
    pub busy: bool,
    /// Clients of this kind do nothing at all.
    pub is_silenced: fn(&AnyClient) -> bool,
    /// Group members do not commit.
    pub commits_paused: bool,
    fingerprint: u64,
}

impl Cluster {
    /// Nodes that have not started, with no topics and no client but the observer.
    pub fn new(scenario: Scenario) -> Cluster {
        let brokers = scenario.brokers();
        let mut rng = scenario.stream("hosts");
        let session_ms = scenario.settings["zookeeper.session.timeout.ms"];
        let mut cluster = Cluster {
            rng: scenario.stream("world"),
            now: START_MS,
            events: BTreeMap::new(),
            event_count: 0,
            ticked_at: 0,
            ticks: 0,
            hosts: (0..scenario.roles.len()).map(|h| Host::new(&scenario, h, &mut rng)).collect(),
            brokers,
            conns: BTreeMap::new(),
            next_conn: 0,
            links: None,
            outbox: BTreeMap::new(),
            zookeeper: scenario.has(Part::ZooKeeper).then(|| SimZooKeeper::new(brokers, session_ms)),
            store: scenario.has(Part::Bucket).then(SimStore::default),
            faults: Faults::new(&scenario),
            is_recovering: false,
            formatted_id: Uuid([7; 16]),
            cluster_id: None,
            clients: Vec::new(),
            topics: Vec::new(),
            oracle: Oracle::new(brokers > 1),
            synced_ends: SyncedEnds::default(),
            invariants: InvariantChecker::default(),
            busy: true,
            is_silenced: |_| false,
            commits_paused: false,
            fingerprint: 0,
            scenario,
        };
        cluster.add_client(AnyClient::Observer(Observer::default()));
        cluster
    }

    /// Schedules the start of all nodes.
    pub fn begin(&mut self) {
        for host in 0..self.hosts.len() {
            let at = self.now + self.rng.below(30);
            self.at(at, Event::Start { host });
        }
    }

    /// The first violation.
    pub fn result(&self) -> Result<(), String> {
        self.oracle.violation.clone().map_or(Ok(()), Err)
    }

    pub fn trace(&self, line: impl FnOnce() -> String) {
        self.oracle.trace(|| format!("{} {}", self.now, line()));
    }

    pub fn at(&mut self, time: Millis, event: Event) {
        self.event_count += 1;
        self.events.insert((time.max(self.now), self.event_count), Box::new(event));
    }

    /// Delays what is scheduled so far. Before [`Cluster::begin`], that is the start of the clients.
    pub fn postpone_events(&mut self, ms: Millis) {
        let events = std::mem::take(&mut self.events).into_iter();
        self.events = events.map(|((at, number), event)| ((at + ms, number), event)).collect();
    }

    /// Advances time to `until`, or to the first violation.
    pub fn advance(&mut self, until: Millis) {
        while self.oracle.violation.is_none() && self.pass(until) {}
        self.now = self.now.max(until);
    }

    /// Advances time until `done` holds, for at most `limit_ms`. Returns whether it held.
    pub fn advance_until(&mut self, limit_ms: Millis, done: impl Fn(&mut Cluster) -> bool) -> bool {
        let limit = self.now + limit_ms * self.scenario.pace;
        while self.oracle.violation.is_none() && self.now < limit {
            if done(self) {
                return true;
            }
            self.advance((self.now + 20 * self.scenario.pace).min(limit));
        }
        false
    }

    /// Advances time until `missing` has nothing left to describe. It is a violation if that takes too long.
    pub fn await_none(&mut self, missing: impl Fn(&mut Cluster) -> Option<String>) {
        if !self.advance_until(SETTLE_MS_MAX, |cluster| missing(cluster).is_none())
            && self.oracle.violation.is_none()
            && let Some(what) = missing(self)
        {
            self.oracle.violated(format!("{what}, after {SETTLE_MS_MAX} ms; health: {:?}", self.problems()));
        }
    }

    /// Like [`Cluster::await_none`], for work that grows with the logs. It may take longer while `progress` changes.
    pub fn await_with_progress<T: PartialEq>(
        &mut self,
        progress: impl Fn(&mut Cluster) -> T,
        missing: impl Fn(&mut Cluster) -> Option<String>,
    ) {
        loop {
            let before = progress(self);
            if self.advance_until(SETTLE_MS_MAX, |cluster| missing(cluster).is_none()) || progress(self) == before {
                return self.await_none(missing);
            }
        }
    }

    pub fn expect(&mut self, failure: &str, done: impl Fn(&mut Cluster) -> bool) {
        self.await_none(|cluster| (!done(cluster)).then(|| failure.to_owned()));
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
        if let Event::Storage { host, event, .. } = event
            && let Some(later) = self.faults.disk_resumes_at(self.now, *host, event)
        {
            return Some(later.max(self.hosts[*host].paused_until));
        }
        let host = match event {
            Event::Arrive { conn, way, .. } | Event::Release { conn, way } => self.conns.get(conn)?.host_at(*way)?,
            Event::FetchProgress { conn } => self.conns.get(conn)?.host_at(Direction::ToClient)?,
            Event::Storage { host, .. }
            | Event::Remote { host, .. }
            | Event::MoveReplica { host, .. }
            | Event::Gone { host, .. }
            | Event::AwaitSent { host, .. }
            | Event::ReaderTurn { host, .. }
            | Event::LateRequest { host, .. }
            | Event::ZkPoll { host, .. }
            | Event::ZkDelivery { host, .. } => *host,
            _ => return None,
        };
        Some(self.hosts[host].paused_until)
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Transmit => self.transmit(),
            Event::Arrive { conn, way, packet } => self.arrive(conn, way, packet),
            Event::Release { conn, way } => self.release(conn, way),
            Event::FetchProgress { conn } => self.report_progress(conn),
            Event::Stuck { conn, since } => self.stuck(conn, since),
            Event::Wake { client_index, conn } => self.wake(client_index, conn),
            Event::RequestTimeout { client_index, conn, asked } => self.request_timed_out(client_index, conn, asked),
            Event::Bootstrap { client_index } => self.bootstrap(client_index),
            Event::LateRequest { host, bytes } if self.busy => self.request_once(host, &bytes),
            // The final checks need logs that no longer change.
            Event::LateRequest { .. } => {}
            Event::Storage { host, incarnation, event } => self.storage_event(host, incarnation, event),
            Event::Remote { host, incarnation, event } => self.remote_event(host, incarnation, event),
            Event::Bucket(request) => self.apply_to_bucket(request),
            Event::MoveReplica { host, incarnation } => self.move_replica(host, incarnation),
            Event::Gone { host, incarnation, conn } => self.gone(host, incarnation, conn),
            Event::AwaitSent { host, incarnation, conn } => self.report_sent(host, incarnation, conn),
            Event::ReaderTurn { host, incarnation } => self.give_reader_turn(host, incarnation),
            Event::Start { host } => self.start(host),
            Event::KillIfRunning { host, incarnation } => self.kill_if_running(host, incarnation),
            Event::Inject { fault, rng } => self.inject_next(fault, rng),
            Event::NodeFault { host, fault } => self.apply_node_fault(host, fault),
            Event::Heal { condition } => self.heal(condition),
            Event::ZkPoll { host, incarnation, number } => self.poll_zk_connection(host, incarnation, number),
            Event::ZkRequest { host, number, request } => self.handle_zk_request(host, number, request),
            Event::ZkDelivery { host, incarnation, number, event } => {
                self.deliver_zk_event(host, incarnation, number, event)
            }
            Event::Expiry { session } => self.expire_if_silent(session),
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        coverage::add(Counter::Fingerprint, self.fingerprint);
        self.oracle.count_work();
    }
}
