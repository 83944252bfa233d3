//! Three brokers of one kind, as a cluster on this machine.

use crate::cmd::bench::compare::Bench;
use crate::cmd::bench::compare::broker::{Broker, Kind, PROBE, Site};
use crate::cmd::bench::compare::child::pause;
use crate::cmd::bench::compare::load::Loaded;
use crate::cmd::bench::compare::plan::Promise;
use crate::cmd::bench::compare::seat::seats;
use crate::cmd::bench::compare::serving::{Sign, client};
use crate::failure::Failure;
use crate::kafka::Kafka;
use kq::client::Partition;
use kq::types::NodeId;
use std::time::{Duration, Instant};

/// How many.
pub const BROKERS: u16 = 3;
/// Each of them knows the others, and a record is written to all.
const SIGN: Sign<'_> = Sign { topic: PROBE, partition: 0, brokers: BROKERS as usize };
/// How long a cluster may take to be as it should be.
const PATIENCE: Duration = Duration::from_secs(120);
/// Between two looks at it.
const LOOK: Duration = Duration::from_millis(20);

/// The brokers; those that are down have none.
pub struct Fleet {
    /// Which.
    pub kind: Kind,
    sites: Vec<Site>,
    brokers: Vec<Option<Broker>>,
    /// From the first process to the last that serves.
    pub started: Duration,
}

impl Loaded for Fleet {
    fn kind(&self) -> Kind {
        self.kind
    }

    fn bootstrap(&self) -> String {
        let addresses: Vec<String> = self.sites.iter().map(|site| site.address.to_string()).collect();
        addresses.join(",")
    }

    fn cpu_seconds(&self) -> f64 {
        self.up().map(Broker::cpu_seconds).sum()
    }

    fn compiler_seconds(&self) -> f64 {
        self.up().map(Broker::compiler_seconds).sum()
    }
}

impl Fleet {
    /// Brokers that have never run, started at the same time; they serve when this returns.
    ///
    /// # Errors
    /// When one of them does not.
    pub fn start(bench: &Bench<'_>, kind: Kind, promise: Promise) -> Result<Fleet, Failure> {
        let seats = seats(BROKERS)?;
        let site = |at| Site::among(bench, kind, promise, "fleet", (&seats, at));
        let sites = (0..seats.len()).map(site).collect::<Result<Vec<Site>, Failure>>()?;
        let began = Instant::now();
        let mut brokers = sites.iter().map(|site| site.launch(bench)).collect::<Result<Vec<Broker>, Failure>>()?;
        for (site, broker) in sites.iter().zip(&mut brokers) {
            site.await_serving(bench, broker, &SIGN)?;
        }
        let started = began.elapsed();
        Ok(Fleet { kind, sites, brokers: brokers.into_iter().map(Some).collect(), started })
    }

    /// Those that run.
    pub fn up(&self) -> impl Iterator<Item = &Broker> {
        self.brokers.iter().flatten()
    }

    /// The ids of those that run.
    pub fn ids_up(&self) -> Vec<NodeId> {
        let up = self.sites.iter().zip(&self.brokers).filter(|(_, broker)| broker.is_some());
        up.map(|(site, _)| site.id).collect()
    }

    /// A client that begins with any of them.
    ///
    /// # Errors
    /// None for addresses of loopback.
    pub fn client(&self) -> Result<Kafka, Failure> {
        let up: Vec<String> = self.up().map(Broker::bootstrap).collect();
        client(up.join(","))
    }

    /// What the cluster says of a partition.
    ///
    /// # Errors
    /// When it says nothing.
    pub fn partition(&self, topic: &str, index: usize) -> Result<Partition, Failure> {
        let mut kafka = self.client()?;
        kafka.require_topics(&[topic])?;
        let found = kafka.topic(topic)?.partitions.get(index).cloned();
        found.ok_or_else(|| Failure::new("LOAD", format!("topic {topic} has no partition {index}")))
    }

    /// Ends a broker with SIGKILL.
    pub fn kill(&mut self, id: NodeId) {
        if let Some(at) = self.place(id) {
            drop(self.brokers[at].take());
        }
    }

    /// Stops a broker cleanly, and waits for its end.
    ///
    /// # Errors
    /// When it does not stop.
    pub fn stop(&mut self, bench: &Bench<'_>, id: NodeId) -> Result<(), Failure> {
        let broker = self.place(id).and_then(|at| self.brokers[at].take());
        broker.map_or(Ok(()), |broker| broker.stop(bench))
    }

    /// Waits until `topic` is led everywhere and all replicas are in sync.
    ///
    /// # Errors
    /// When that takes too long.
    pub fn await_in_sync(&self, bench: &Bench<'_>, topic: &str) -> Result<(), Failure> {
        let end = Instant::now() + PATIENCE;
        let mut kafka = self.client()?;
        loop {
            kafka.await_topics(&[topic])?;
            if !kafka.topic(topic)?.partitions.iter().any(Partition::is_under_replicated) {
                return Ok(());
            }
            if Instant::now() > end {
                return Err(Failure::timed_out(format!(
                    "the replicas of {topic} were not in sync within {PATIENCE:?}"
                )));
            }
            pause(LOOK, &bench.stop)?;
        }
    }

    fn place(&self, id: NodeId) -> Option<usize> {
        self.sites.iter().position(|site| site.id == id)
    }
}
