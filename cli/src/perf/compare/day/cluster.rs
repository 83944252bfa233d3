//! Starts and stops the brokers on their limited hosts, and records which changes the benchmark has asked for.

use super::actions::{Intent, Operation, is_logged_action};
use super::client::METADATA_TIMEOUT;
use super::hosts::Hosts;
use crate::compare::bench::Bench;
use crate::compare::broker::{Broker, BrokerSetup, Kind, PROBE, cannot_write};
use crate::compare::broker_config::{NodePorts, allocate_ports};
use crate::compare::child::check_interrupt;
use crate::compare::cluster_security::{ClusterSecurity, create_user};
use crate::compare::disk::{copy, recreate_dir};
use crate::compare::plan::Durability;
use crate::compare::readiness::ReadinessCheck;
use crate::compare::trio::BROKERS;
use kq::client::Partition;
use kq_base::types::NodeId;
use kq_cli_base::failure::Failure;
use kq_cli_base::wait::Wait;
use kq_client::admin::demotion::list_demotions;
use kq_client::admin::moves::elect_leaders;
use kq_client::connection::{Kafka, Settings, TopicPartition};
use kq_client::procedures::demotion::{ManualDemotion, set_demoted};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// With the default intervals, an event would wait minutes for its background work to start.
const TIMER_SETTINGS: &str =
    "log.initial.task.delay.ms=1000\nlog.retention.check.interval.ms=3000\nlog.cleaner.backoff.ms=3000\n";
const READINESS_CHECK: ReadinessCheck<'_> = ReadinessCheck { topic: PROBE, partition: 0, brokers: BROKERS as usize };
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Time allowed for one step of an event.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);
/// Time allowed for a broker to start and rejoin all ISRs. After a crash, it may read all of its data.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The election type of ElectLeaders.
const PREFERRED_ELECTION: i8 = 0;

#[derive(Clone, Copy)]
pub(super) enum Shutdown {
    Clean,
    Kill,
}

struct Node {
    process: Option<Broker>,
    setup: BrokerSetup,
    logs: PathBuf,
    /// The number of logged actions that have been reported.
    reported_actions: usize,
}

pub(super) struct DayCluster<'a> {
    pub bench: &'a Bench<'a>,
    pub kind: Kind,
    /// The settings of the load's clients, which log in.
    pub load_settings: Settings,
    /// Dropped before `nodes`, because a killed broker cannot exit while its writes wait for a limited volume.
    pub hosts: Hosts,
    pub operations: Vec<Operation>,
    nodes: Vec<Node>,
    admin: Kafka,
    /// The peak memory of the processes that the current event has stopped.
    stopped_peak_mib: f64,
}

impl<'a> DayCluster<'a> {
    pub(crate) fn start(bench: &'a Bench<'a>, kind: Kind, logs: &Path) -> Result<DayCluster<'a>, Failure> {
        let hosts = Hosts::create(&bench.work)?;
        let ports = allocate_ports(BROKERS)?;
        let nodes = (0..ports.len()).map(|at| Node::new(bench, kind, &hosts, &ports, at, logs));
        let mut nodes = nodes.collect::<Result<Vec<Node>, Failure>>()?;
        let addresses: Vec<_> = hosts.all.iter().map(|host| host.address).collect();
        let security = ClusterSecurity::new(bench, kind, &addresses)?;

        for node in &mut nodes {
            security.configure(&node.setup)?;
            node.process = Some(node.setup.launch(bench)?);
        }
        for node in &mut nodes {
            let process = node.process.as_mut().expect("every broker has been launched");
            node.setup.await_ready(bench, process, &READINESS_CHECK)?;
        }

        let addresses: Vec<String> = nodes.iter().map(|node| node.setup.address.to_string()).collect();
        let mut admin = Kafka::with_bootstrap(&addresses.join(","), REQUEST_TIMEOUT)?;
        create_user(&mut admin)?;
        let load_settings = security.client_settings(METADATA_TIMEOUT)?;
        Ok(DayCluster {
            bench,
            kind,
            load_settings,
            hosts,
            operations: Vec::new(),
            nodes,
            admin,
            stopped_peak_mib: 0.0,
        })
    }

    /// The admin client, with a new deadline.
    pub(crate) fn admin(&mut self) -> &mut Kafka {
        self.admin.reset_deadline();
        &mut self.admin
    }

    /// Polls until `is_done` returns true. Its errors are retried.
    pub(crate) fn wait_for(
        &mut self,
        goal: &str,
        is_done: impl FnMut(&mut Self) -> Result<bool, Failure>,
    ) -> Result<(), Failure> {
        self.wait_within(STEP_TIMEOUT, goal, is_done)
    }

    /// Runs `work`, and records that the changes which `intent` implies are not automatic meanwhile.
    pub(crate) fn operate<T>(&mut self, intent: Intent, work: impl FnOnce(&mut Self) -> T) -> T {
        let began = Instant::now();
        let result = work(self);
        self.operations.push(Operation { intent, period: began..Instant::now() });
        result
    }

    /// Stops a broker, and waits until the cluster has noticed.
    pub(crate) fn stop(&mut self, id: NodeId, shutdown: Shutdown) -> Result<(), Failure> {
        self.stopped_peak_mib = self.peak_memory_mib();
        let process = self.nodes.iter_mut().find(|node| node.setup.id == id).and_then(|node| node.process.take());
        let process = process.ok_or_else(|| Failure::new("BROKER", format!("broker {id} is not running")))?;
        match shutdown {
            Shutdown::Clean => process.stop(self.bench)?,
            Shutdown::Kill => drop(process),
        }
        self.wait_for(&format!("broker {id} to leave the ISRs"), |cluster| {
            Ok(cluster.partitions_where(|partition| partition.isr.contains(&id))?.is_empty())
        })
    }

    /// Starts the stopped broker, and waits until it is in all of its ISRs.
    pub(crate) fn rejoin(&mut self) -> Result<(), Failure> {
        self.launch_stopped()?;
        self.wait_within(REJOIN_TIMEOUT, "the restarted broker to rejoin the ISRs", |cluster| {
            Ok(cluster.partitions_where(Partition::is_under_replicated)?.is_empty())
        })
    }

    /// Returns to running brokers, full ISRs and preferred leaders, so that one event does not distort the next. A
    /// broker that has exited by itself is restarted, and reported as a failure.
    pub(crate) fn restore(&mut self) -> Result<(), Failure> {
        check_interrupt(&self.bench.stop)?;
        let exits = self.check_exits();
        self.launch_stopped()?;
        self.operate(Intent::PreferredElection, |cluster| {
            cluster.wait_for("full ISRs and preferred leaders", Self::elect_preferred_leaders)
        })?;
        exits
    }

    /// kqd's log messages about automatic actions since the last call.
    pub(crate) fn take_logged_actions(&mut self) -> Vec<String> {
        let mut messages = Vec::new();
        for node in &mut self.nodes {
            for line in node.logged_actions().iter().skip(node.reported_actions) {
                messages.push(format!("node {}: {line}", node.setup.id));
                node.reported_actions += 1;
            }
        }
        messages
    }

    pub(crate) fn reset_peak_memory(&mut self) {
        self.stopped_peak_mib = 0.0;
        self.processes().for_each(Broker::reset_peak_memory);
    }

    /// The highest resident memory of any broker since the reset.
    pub(crate) fn peak_memory_mib(&self) -> f64 {
        self.processes().map(|process| process.memory_mib().1).fold(self.stopped_peak_mib, f64::max)
    }

    fn processes(&self) -> impl Iterator<Item = &Broker> {
        self.nodes.iter().filter_map(|node| node.process.as_ref())
    }

    fn wait_within(
        &mut self,
        timeout: Duration,
        goal: &str,
        mut is_done: impl FnMut(&mut Self) -> Result<bool, Failure>,
    ) -> Result<(), Failure> {
        let bench = self.bench;
        let wait = Wait::every(POLL_INTERVAL).within(timeout).stop_on(&bench.stop);
        loop {
            let result = is_done(self);
            if matches!(result, Ok(true)) {
                return Ok(());
            }
            if wait.is_expired() {
                let mut failure = Failure::timed_out(format!("timed out after {timeout:?} waiting for {goal}"));
                failure.causes.extend(result.err().map(|last| last.message));
                return Err(failure.hint("see the brokers' logs"));
            }
            wait.pause();
            check_interrupt(&bench.stop)?;
            self.check_exits()?;
        }
    }

    fn check_exits(&mut self) -> Result<(), Failure> {
        for node in &mut self.nodes {
            if let Some(status) = node.process.as_mut().and_then(Broker::exit_status) {
                node.process = None;
                let failure = Failure::new("BROKER", format!("broker {} exited: {status}", node.setup.id));
                return Err(failure.hint(format!("see its logs in {}", node.logs.display())));
            }
        }
        Ok(())
    }

    fn launch_stopped(&mut self) -> Result<(), Failure> {
        for node in self.nodes.iter_mut().filter(|node| node.process.is_none()) {
            node.process = Some(node.setup.launch(self.bench)?);
        }
        Ok(())
    }

    fn partitions_where(&mut self, test: impl Fn(&Partition) -> bool) -> Result<Vec<TopicPartition>, Failure> {
        self.admin().refresh_all()?;
        let mut found = Vec::new();
        for topic in self.admin.cluster.topics.values() {
            for partition in &topic.partitions {
                if test(partition) {
                    found.push((topic.name.clone(), partition.index));
                }
            }
        }
        Ok(found)
    }

    /// Takes the next step towards preferred leaders, and returns whether all partitions have them.
    fn elect_preferred_leaders(&mut self) -> Result<bool, Failure> {
        // An automatic demotion would last for minutes.
        let demoted = list_demotions(self.admin())?;
        for id in demoted.into_keys() {
            set_demoted(self.admin(), id, ManualDemotion::None)?;
        }

        if !self.partitions_where(Partition::is_under_replicated)?.is_empty() {
            return Ok(false);
        }
        let displaced = self.partitions_where(|partition| partition.leader != partition.replicas.first().copied())?;
        if !displaced.is_empty() {
            elect_leaders(self.admin(), PREFERRED_ELECTION, &displaced)?;
        }
        Ok(displaced.is_empty())
    }
}

impl Node {
    /// Sets up the broker `ports[at]` with the address and the volume of its host.
    fn new(
        bench: &Bench<'_>,
        kind: Kind,
        hosts: &Hosts,
        ports: &[NodePorts],
        at: usize,
        logs: &Path,
    ) -> Result<Node, Failure> {
        let host = &hosts.all[at];
        let mut setup = BrokerSetup::in_cluster(bench, kind, Durability::Defaults, "day", (ports, at))?;
        setup.address.set_ip(host.address.into());
        setup.wrapper = host.wrapper();
        for (peer, peer_ports) in hosts.all.iter().zip(ports) {
            for port in [peer_ports.port, peer_ports.other_port] {
                setup.replace_in_config(&format!("127.0.0.1:{port}"), &format!("{}:{port}", peer.address))?;
            }
        }
        setup.replace_in_config(&setup.data().to_string_lossy(), &host.data().to_string_lossy())?;
        setup.add_settings(TIMER_SETTINGS)?;

        let logs = logs.join(format!("{kind}-{}", setup.id));
        recreate_dir(&logs)?;
        let output = setup.output();
        std::os::unix::fs::symlink(logs.join("output.log"), &output).map_err(cannot_write(&output))?;

        match kind {
            Kind::Kqd => setup.add_settings(&format!("server.log.dir={}\n", logs.display()))?,
            Kind::Kafka => copy(&setup.data(), &host.data())?,
        }
        Ok(Node { process: None, setup, logs, reported_actions: 0 })
    }

    /// Empty for Kafka, which writes only `output.log`.
    fn logged_actions(&self) -> Vec<String> {
        let text = std::fs::read_to_string(self.logs.join("server.log")).unwrap_or_default();
        text.lines().filter(|line| is_logged_action(line)).map(String::from).collect()
    }
}
