//! Faults that last: hung and slow disks, cut ports, flipped bits and a destroyed host. Service must return while the
//! fault is still there, and health must not be good while writes fail. Times are a fiftieth of the defaults.

use super::client_conn::{AnyClient, ClientConn};
use super::committer::Committer;
use super::ensemble::SimZooKeeper;
use super::faults::both_ways;
use super::host::{CONTROLLER_PORT, DATA_PORT, Role, StopKind};
use super::observer::Observer;
use super::{CLIENT_LOCATIONS, Cluster, run_scenario, topic};
use crate::admin::Admin;
use crate::consumer::Consumer;
use crate::oracle::Cleanup;
use crate::producer::Producer;
use crate::rng::Rng;
use crate::world::{Summary, Verbosity};
use kq::health::Problem;
use kq::record::batch::{batches, check};
use kq::types::{Millis, NodeId};

const TIMES: &str = "broker.heartbeat.interval.ms=40\nbroker.session.timeout.ms=180\nreplica.lag.time.max.ms=600\n\
                     replica.socket.timeout.ms=600\nreplica.fetch.wait.max.ms=10\n";
const HEALING: &str = "log.dir.stall.timeout.ms=300\nlog.scrub.interval.ms=200\nself.healing.enable=true\n";
/// How long health is watched after a fault.
const WATCH_MS: Millis = 1_100;
/// The time in which clients must have found the new leaders, after some timeouts of their own.
const SERVICE_MS: Millis = 4_000;
/// How long writes may fail before health has to show it.
const UNNOTICED_MS: Millis = 600;
/// How long the metadata log is watched while a disk hangs, and by how much it may grow.
const QUIET_MS: Millis = 500;
const QUIET_ENTRIES_MAX: i64 = 20;
const SLOW_SYNC_MS: Millis = 120;
const FOREVER_MS: Millis = 1_000_000;
const PARTITIONS: i32 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    None,
    HungDisk,
    SlowDisk,
    CutPort(u16),
    Isolation,
    FlippedBits,
    DestroyedHost,
    /// The faults of the cluster simulation, which self-healing must not make worse.
    Random,
}

const FAULTS: [Fault; 10] = [
    Fault::None,
    Fault::HungDisk,
    Fault::HungDisk,
    Fault::SlowDisk,
    Fault::CutPort(DATA_PORT),
    Fault::CutPort(CONTROLLER_PORT),
    Fault::Isolation,
    Fault::FlippedBits,
    Fault::DestroyedHost,
    Fault::Random,
];

/// A log directory whose jobs are delayed.
#[derive(Clone, Copy)]
pub struct SickDisk {
    pub host: usize,
    pub dir: usize,
    is_hung: bool,
}

impl SickDisk {
    /// When a job that is due `now` is looked at again.
    pub fn resumes_at(self, now: Millis) -> Millis {
        if self.is_hung { now + 20 } else { now + (-now).rem_euclid(SLOW_SYNC_MS) }
    }
}

pub fn run(seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    let fault = FAULTS[seed as usize % FAULTS.len()];
    let mut cluster = if fault == Fault::Random { Cluster::new(seed) } else { steady_cluster(seed, fault) };
    let delay_ms = if matches!(fault, Fault::DestroyedHost | Fault::Random) { 300 } else { 18_000 };
    cluster.tuning += &format!("{HEALING}self.healing.delay.ms={delay_ms}\n");
    cluster.shape.heal();
    run_scenario(cluster, verbosity, |cluster| match fault {
        Fault::Random => cluster.run_with_faults(),
        _ => cluster.endure(fault).unwrap_or_else(|what| cluster.oracle.violated(format!("{fault:?}: {what}"))),
    })
}

fn steady_cluster(seed: u64, fault: Fault) -> Cluster {
    let mut rng = Rng::new(seed);
    let brokers = if fault == Fault::DestroyedHost || rng.one_in(3) { 4 } else { 3 };
    let roles = match seed % 3 {
        1 => [vec![Role::Broker; brokers], vec![Role::Controller; 3]].concat(),
        _ => vec![Role::Both; brokers],
    };
    let mut clients = vec![
        AnyClient::Admin(Admin::of_cluster()),
        AnyClient::Observer(Observer::default()),
        AnyClient::Committer(Committer::new(0)),
    ];
    for partition in 0..PARTITIONS {
        clients.push(AnyClient::Producer(Producer::idempotent(clients.len(), 0, partition)));
        clients.push(AnyClient::Consumer(Consumer::for_cluster(0, partition)));
    }
    let mut cluster = Cluster::with(seed, rng, &roles, vec![topic(0, PARTITIONS, Cleanup::Delete)], clients);
    cluster.zookeeper = (seed % 3 == 2).then(|| SimZooKeeper::new(brokers, 360));
    cluster.shape.keeps_records = true;
    cluster.tuning += TIMES;
    cluster
}

impl Cluster {
    fn endure(&mut self, fault: Fault) -> Result<(), String> {
        self.begin();
        self.await_state("the cluster does not start", |cluster| {
            cluster.acks().iter().all(|acks| *acks > 30) && cluster.is_in_sync() && cluster.problems().is_empty()
        })?;
        let id = self.watched_leader().ok_or("the partition has no leader")?;
        let host = id as usize - 1;
        match fault {
            Fault::None | Fault::Random => return self.stay_calm(id),
            Fault::FlippedBits => return self.flip_bits(),
            Fault::HungDisk | Fault::SlowDisk => {
                let has_log = |disk| kq::log::Disk::is_dir(disk, "topic-0-0");
                let dir = self.hosts[host].disks.iter().position(has_log).expect("the leader has the log");
                self.hosts[host].disks[dir].set_sync_us(if fault == Fault::SlowDisk {
                    SLOW_SYNC_MS as u64 * 1000
                } else {
                    0
                });
                self.sick_disk = Some(SickDisk { host, dir, is_hung: fault == Fault::HungDisk });
            }
            Fault::CutPort(DATA_PORT) => self.links.cut_port = Some((host, DATA_PORT)),
            Fault::CutPort(port) => {
                let voters: Vec<usize> =
                    (0..self.hosts.len()).filter(|h| self.hosts[*h].role != Role::Broker).collect();
                self.links.cut_port = Some((voters[self.rng.below(voters.len() as i64) as usize], port));
            }
            Fault::Isolation => {
                let zookeeper = self.hosts.len() + CLIENT_LOCATIONS;
                let others: Vec<usize> = (0..self.hosts.len()).filter(|h| *h != host).chain([zookeeper]).collect();
                self.cut(both_ways(&[host], &others), FOREVER_MS);
            }
            Fault::DestroyedHost => self.end(host, StopKind::PowerCut, FOREVER_MS),
        }
        self.oracle.trace(|| format!("{} fault: {fault:?}, leader n{id}", self.now));
        self.watch_health(WATCH_MS)?;
        if fault != Fault::CutPort(CONTROLLER_PORT) {
            let has_moved = |cluster: &mut Cluster| cluster.watched_leader().is_some_and(|leader| leader != id);
            self.await_state("the sick broker keeps leading", has_moved)?;
            if fault != Fault::DestroyedHost && !self.problems().iter().any(|problem| problem.node == id) {
                return Err(format!("no problem names broker {id}: {:?}", self.problems()));
            }
        }
        let before = self.acks();
        let writes = |cluster: &mut Cluster| cluster.acks().iter().zip(&before).all(|(now, then)| *now > then + 5);
        self.await_state("writes do not resume", writes)?;
        if fault == Fault::HungDisk {
            self.check_quiet_metadata()?;
        }
        if fault == Fault::DestroyedHost {
            self.await_state("the lost replicas do not return", |cluster| {
                cluster.invariants.is_replicated_without(id)
            })?;
            self.start(host);
        }
        (self.sick_disk, self.links.cut_port) = (None, None);
        self.hosts[host].disks.iter().for_each(|disk| disk.set_sync_us(0));
        self.heal_all();
        self.resume_pipes();
        // A fetch returns one segment at most, so with tiny ones a follower may catch up only without the load.
        self.busy &= self.advance_until(SERVICE_MS, |cluster| cluster.is_in_sync());
        self.await_state("health does not return", |cluster| cluster.is_in_sync() && cluster.is_reported_healthy())
    }

    /// Health must not be good while a producer makes no progress.
    fn watch_health(&mut self, ms: Millis) -> Result<(), String> {
        let mut progress: Vec<(u64, Millis)> = self.acks().into_iter().map(|acks| (acks, self.now)).collect();
        for _ in 0..ms / 20 {
            self.advance(self.now + 20);
            for (acks, (known, since)) in self.acks().into_iter().zip(&mut progress) {
                if acks > *known {
                    (*known, *since) = (acks, self.now);
                } else if self.now - *since > UNNOTICED_MS && self.is_reported_healthy() {
                    return Err(format!("health is good, but writes have failed for {} ms", self.now - *since));
                }
            }
        }
        Ok(())
    }

    /// Leaders must not keep proposing a stalled replica, because each refusal is a metadata record.
    fn check_quiet_metadata(&mut self) -> Result<(), String> {
        let end = |cluster: &Cluster| {
            let processes = cluster.hosts.iter().filter_map(|host| host.process.as_ref());
            processes.map(|process| process.node.status().metadata_end()).max().unwrap_or(0)
        };
        let before = end(self);
        self.advance(self.now + QUIET_MS);
        let added = end(self) - before;
        if added > QUIET_ENTRIES_MAX { Err(format!("{added} metadata entries in {QUIET_MS} ms")) } else { Ok(()) }
    }

    fn stay_calm(&mut self, leader: NodeId) -> Result<(), String> {
        let is_disturbed =
            |cluster: &mut Cluster| !cluster.problems().is_empty() || cluster.watched_leader() != Some(leader);
        if self.advance_until(1_500, is_disturbed) { Err(format!("{:?}", self.problems())) } else { Ok(()) }
    }

    /// Damages another batch in each replica, in its header or in its records. No client reads them meanwhile: a broker
    /// cannot withhold damage that it has not found yet.
    fn flip_bits(&mut self) -> Result<(), String> {
        let nodes: Vec<usize> = (0..self.hosts.len()).collect();
        let clients: Vec<usize> = (nodes.len()..nodes.len() + CLIENT_LOCATIONS).collect();
        self.cut(both_ways(&nodes, &clients), FOREVER_MS);
        self.advance(self.now + 50);
        let (mut originals, step) = (Vec::new(), 1 + self.rng.below(8) as usize);
        for disk in self.hosts.iter().flat_map(|host| &host.disks) {
            let files = disk.image();
            let segments = files.iter().filter(|(path, _)| path.starts_with("topic-0-0/") && path.ends_with(".log"));
            let mut all = segments.flat_map(|(path, bytes)| {
                batches(bytes).map_while(Result::ok).map(move |(_, batch)| (path, bytes, batch))
            });
            let Some((path, bytes, batch)) = all.nth(originals.len() * step) else { continue };
            assert!(check(batch).is_ok());
            let within = if self.rng.one_in(2) { 21 } else { batch.len() as i64 };
            let at = batch.as_ptr().addr() - bytes.as_ptr().addr() + self.rng.below(within) as usize;
            let bit = 1 << self.rng.below(8);
            self.oracle.trace(|| format!("{} fault: flipping {bit} at {at} in {path}", self.now));
            disk.tamper(path, |bytes| bytes[at] ^= bit);
            originals.push((disk.clone(), path.clone(), bytes.clone()));
        }
        assert_eq!(originals.len(), 3);
        self.await_state("the damage is not repaired", |cluster| {
            originals.iter().all(|(disk, path, bytes)| disk.image()[path].starts_with(bytes))
                && cluster.is_reported_healthy()
        })
    }

    fn await_state(&mut self, failure: &str, done: impl Fn(&mut Cluster) -> bool) -> Result<(), String> {
        if self.advance_until(SERVICE_MS, done) { Ok(()) } else { Err(format!("{failure}: {:?}", self.problems())) }
    }

    fn watched_leader(&self) -> Option<NodeId> {
        self.invariants.leader((self.topics[0].id?, 0)).filter(|leader| *leader > 0)
    }

    fn is_in_sync(&self) -> bool {
        self.invariants.last().is_some_and(|seen| seen.in_sync && seen.brokers == self.brokers)
    }

    /// The number of acknowledgements of each producer.
    fn acks(&self) -> Vec<u64> {
        let acks = |conn: &ClientConn| match &conn.client {
            AnyClient::Producer(producer) => Some(producer.acked),
            _ => None,
        };
        self.clients.iter().filter_map(acks).collect()
    }

    fn problems(&self) -> Vec<Problem> {
        let processes = self.hosts.iter().filter_map(|host| host.process.as_ref());
        processes.flat_map(|process| process.node.status().problems()).collect()
    }

    fn is_reported_healthy(&self) -> bool {
        self.hosts.iter().all(|host| host.process.is_some()) && self.problems().iter().all(|problem| problem.is_warning)
    }
}
