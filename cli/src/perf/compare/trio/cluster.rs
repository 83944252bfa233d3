//! A local cluster of three kqd or three Kafka brokers.

use crate::compare::bench::Bench;
use crate::compare::broker::{Broker, BrokerSetup, Kind, PROBE};
use crate::compare::broker_config::allocate_ports;
use crate::compare::child::check_interrupt;
use crate::compare::load::LoadTarget;
use crate::compare::plan::Durability;
use crate::compare::process::ThreadTime;
use crate::compare::readiness::{ReadinessCheck, client};
use crate::compare::shared::{KAFKA_SETTINGS, await_idle};
use kq::client::Partition;
use kq_base::types::NodeId;
use kq_cli_base::failure::Failure;
use kq_cli_base::wait::Wait;
use kq_client::connection::Kafka;
use std::ffi::OsString;
use std::time::{Duration, Instant};

pub const BROKERS: u16 = 3;
/// The cluster is ready when each broker lists all three and a record can be written with acks=all.
const READINESS_CHECK: ReadinessCheck<'_> = ReadinessCheck { topic: PROBE, partition: 0, brokers: BROKERS as usize };
/// Time allowed for all replicas to join the ISR.
const IN_SYNC_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A cluster under test. Stopped brokers are `None` in `brokers`.
pub(crate) struct LocalCluster {
    pub kind: Kind,
    brokers: Vec<Option<Broker>>,
    /// Deletes the files, after `brokers` has been dropped.
    setups: Vec<BrokerSetup>,
    /// Time from the start of the first process until all brokers were ready.
    pub started: Duration,
    /// See [`LoadTarget::tool_args`].
    pub(super) tool_args: Vec<OsString>,
}

impl LoadTarget for LocalCluster {
    fn kind(&self) -> Kind {
        self.kind
    }

    fn bootstrap(&self) -> String {
        let addresses: Vec<String> = self.setups.iter().map(|site| site.address.to_string()).collect();
        addresses.join(",")
    }

    fn tool_args(&self) -> Vec<OsString> {
        self.tool_args.clone()
    }

    fn cpu_seconds(&self) -> f64 {
        self.up().map(Broker::cpu_seconds).sum()
    }

    fn process_ids(&self) -> Vec<u32> {
        self.up().flat_map(Broker::process_ids).collect()
    }

    fn compiler_seconds(&self) -> f64 {
        self.up().map(Broker::compiler_seconds).sum()
    }

    fn threads(&self) -> Vec<ThreadTime> {
        self.up().flat_map(Broker::threads).collect()
    }

    fn broker_count(&self) -> u16 {
        BROKERS
    }

    fn settle(&self, bench: &Bench<'_>) -> Result<(), Failure> {
        await_idle(bench, self, &self.setups)
    }
}

impl LocalCluster {
    /// Starts three new brokers concurrently and waits until they are ready. See [`BrokerSetup::cores`].
    ///
    /// # Errors
    /// Fails if one of them does not become ready.
    pub(crate) fn start(
        bench: &Bench<'_>,
        kind: Kind,
        durability: Durability,
        cores: Option<u32>,
    ) -> Result<LocalCluster, Failure> {
        LocalCluster::start_with(bench, kind, durability, |setup| {
            setup.cores = cores;
            Ok(())
        })
    }

    pub(super) fn start_with(
        bench: &Bench<'_>,
        kind: Kind,
        durability: Durability,
        adjust: impl Fn(&mut BrokerSetup) -> Result<(), Failure>,
    ) -> Result<LocalCluster, Failure> {
        let all_ports = allocate_ports(BROKERS)?;
        let site = |at| BrokerSetup::in_cluster(bench, kind, durability, "fleet", (&all_ports, at));
        let mut sites = (0..all_ports.len()).map(site).collect::<Result<Vec<BrokerSetup>, Failure>>()?;
        sites.iter_mut().try_for_each(adjust)?;
        if kind == Kind::Kafka {
            sites.iter().try_for_each(|setup| setup.add_settings(KAFKA_SETTINGS))?;
        }
        let began = Instant::now();
        let mut brokers = sites.iter().map(|site| site.launch(bench)).collect::<Result<Vec<Broker>, Failure>>()?;
        for (site, broker) in sites.iter().zip(&mut brokers) {
            site.await_ready(bench, broker, &READINESS_CHECK)?;
        }
        let started = began.elapsed();
        let tool_args = brokers[0].tool_args();
        Ok(LocalCluster { kind, setups: sites, brokers: brokers.into_iter().map(Some).collect(), started, tool_args })
    }

    /// The running brokers.
    pub(crate) fn up(&self) -> impl Iterator<Item = &Broker> {
        self.brokers.iter().flatten()
    }

    /// The IDs of the running brokers.
    pub(crate) fn ids_up(&self) -> Vec<NodeId> {
        let up = self.setups.iter().zip(&self.brokers).filter(|(_, broker)| broker.is_some());
        up.map(|(site, _)| site.id).collect()
    }

    /// A client that bootstraps from the running brokers.
    ///
    /// # Errors
    /// Does not fail for loopback addresses.
    pub(crate) fn client(&self) -> Result<Kafka, Failure> {
        let up: Vec<String> = self.up().map(Broker::bootstrap).collect();
        client(up.join(","))
    }

    /// Fetches the metadata of a partition.
    ///
    /// # Errors
    /// Fails if the metadata is unavailable or the partition does not exist.
    pub(crate) fn partition(&self, topic: &str, index: usize) -> Result<Partition, Failure> {
        let mut kafka = self.client()?;
        kafka.require_topics(&[topic])?;
        let found = kafka.topic(topic)?.partitions.get(index).cloned();
        found.ok_or_else(|| Failure::new("LOAD", format!("topic {topic} has no partition {index}")))
    }

    /// Kills a broker with SIGKILL.
    pub(crate) fn kill(&mut self, id: NodeId) {
        if let Some(at) = self.index_of(id) {
            drop(self.brokers[at].take());
        }
    }

    /// Shuts a broker down cleanly and waits for it to exit.
    ///
    /// # Errors
    /// Fails if it does not exit in time.
    pub(crate) fn stop(&mut self, bench: &Bench<'_>, id: NodeId) -> Result<(), Failure> {
        let broker = self.index_of(id).and_then(|at| self.brokers[at].take());
        broker.map_or(Ok(()), |broker| broker.stop(bench))
    }

    /// Waits until every partition of `topic` has a leader and a full ISR.
    ///
    /// # Errors
    /// Fails on timeout.
    pub(crate) fn await_in_sync(&self, bench: &Bench<'_>, topic: &str) -> Result<(), Failure> {
        let wait = Wait::every(POLL_INTERVAL).within(IN_SYNC_TIMEOUT).stop_on(&bench.stop);
        let mut kafka = self.client()?;
        loop {
            kafka.await_topics(&[topic])?;
            if !kafka.topic(topic)?.partitions.iter().any(Partition::is_under_replicated) {
                return Ok(());
            }
            if wait.is_expired() {
                return Err(Failure::timed_out(format!(
                    "the replicas of {topic} were not in sync within {IN_SYNC_TIMEOUT:?}"
                )));
            }
            wait.pause();
            check_interrupt(&bench.stop)?;
        }
    }

    fn index_of(&self, id: NodeId) -> Option<usize> {
        self.setups.iter().position(|site| site.id == id)
    }
}
