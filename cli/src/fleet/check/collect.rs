//! Collects facts from the hosts and applies fixes.

use super::Fix;
use crate::agent::inspect::{Clock, HostInspection, Inspect, Tune};
use crate::agent::remote_store::CheckStore;
use crate::agent::service::{CloseDirs, Deployment, FindOpenDirs, OpenDir, Prepare};
use crate::agent::zookeeper::{EnsembleInspection, InspectEnsemble};
use crate::host::{Agent, ConnectOptions, connect, each};
use crate::peers::{Participant, Scope, View, observe};
use crate::plan;
use crate::plan::Record;
use crate::topology::Topology;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::now_us;
use kq_config::StoreKind;
use std::time::{Duration, Instant};

/// Number of clock samples. The one with the shortest round trip is the most accurate.
const CLOCK_SAMPLES: usize = 8;

/// The facts collected about one host.
pub struct HostFacts {
    pub host: String,
    /// Time from the start of the connection to the agent's first response.
    pub connect_time: Duration,
    pub inspection: HostInspection,
    /// Missing directories and users, or the reason they cannot be created.
    pub missing_dirs: Result<Vec<String>, Failure>,
    /// Whether systemd will run kqd. If so, the unit file sets the limits.
    pub open_dirs: Vec<OpenDir>,
    pub systemd: bool,
    pub clock: ClockOffset,
    pub peers: View,
    /// The ZooKeeper ensemble as this host sees it, if the cluster has one.
    pub zookeeper: Option<EnsembleInspection>,
    /// The result of testing the bucket from this host, if the node has one.
    pub remote_store: Option<Result<(), String>>,
}

/// How far a clock is ahead of this machine's, in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockOffset {
    pub us: i64,
    /// Maximum measurement error in either direction.
    pub error_us: i64,
}

/// Starts the agent as the user that deploys the cluster.
fn start_agent(topology: &Topology, host: &str, reach: ConnectOptions) -> Result<(Agent, Deployment), Failure> {
    plan::start_agent(topology, topology.member(host)?, &connect(host, reach)?)
}

/// Inspects all hosts in parallel, and the network between them.
pub fn collect(
    topology: &Topology,
    hosts: &[String],
    reach: ConnectOptions,
    concurrency: usize,
) -> Vec<Result<HostFacts, Failure>> {
    let mut sessions = each(hosts, concurrency, |host| -> Result<(Agent, HostFacts), Failure> {
        let began = Instant::now();
        let (mut agent, deployment) = start_agent(topology, host, reach)?;
        let took = began.elapsed();
        let node = topology.node(host).expect("the agent started, so the host is a node");
        let clock = clock(&mut agent)?;
        let ensemble = topology.zookeeper().map(|connect| InspectEnsemble(connect.to_owned(), topology.settings(node)));
        let zookeeper = ensemble.map(|request| agent.call(&request)).transpose()?;
        // A test of a directory would create it with the agent's user as its owner.
        let bucket = topology.remote_store(node).filter(|store| store.kind != StoreKind::Directory);
        let remote_store = bucket.map(|_| agent.call(&CheckStore(topology.settings(node)))).transpose()?;
        let found = agent.call(&Inspect { deployment: deployment.clone() })?;
        let open_dirs = agent.call(&FindOpenDirs(deployment.clone()))?;
        let systemd = deployment.systemd;
        let directories = agent.call(&Prepare { place: deployment, dry_run: true });
        Ok((
            agent,
            HostFacts {
                host: host.clone(),
                connect_time: took,
                inspection: found,
                missing_dirs: directories,
                open_dirs,
                systemd,
                clock,
                peers: View::default(),
                zookeeper,
                remote_store,
            },
        ))
    });
    let participants = sessions
        .iter_mut()
        .flatten()
        .filter_map(|(agent, facts)| Some(Participant { node: topology.node(&facts.host)?, agent, may_listen: true }));
    let mut views = observe(topology, participants.collect(), Scope::All, concurrency).into_iter();
    let complete = |session: Result<(Agent, HostFacts), Failure>| {
        let (_, facts) = session?;
        Ok(HostFacts { peers: views.next().expect("each agent has taken part")?, ..facts })
    };
    sessions.into_iter().map(complete).collect()
}

/// Measures the clock offset. The host reads its clock between request and response, so half the round trip is both the
/// estimated delay and the error bound.
fn clock(agent: &mut Agent) -> Result<ClockOffset, Failure> {
    let mut best = ClockOffset { us: 0, error_us: i64::MAX };
    for _ in 0..CLOCK_SAMPLES {
        let asked = now_us();
        let began = Instant::now();
        let there = agent.call(&Clock)?;
        let way = i64::try_from(began.elapsed().as_micros()).unwrap_or(i64::MAX);
        if way / 2 < best.error_us {
            best = ClockOffset { us: there - asked - way / 2, error_us: way / 2 };
        }
    }
    Ok(best)
}

/// Applies the given fixes to one host.
pub fn repair(
    topology: &Topology,
    host: &str,
    reach: ConnectOptions,
    record: &Record,
    fixes: &[&Fix],
) -> Result<(), Failure> {
    let (mut agent, deployment) = start_agent(topology, host, reach)?;
    let _lock = record.lock(agent.host(), topology)?;
    if fixes.contains(&&Fix::Close) {
        agent.call(&CloseDirs(deployment.clone()))?;
    }
    if fixes.contains(&&Fix::Prepare) {
        agent.call(&Prepare { place: deployment, dry_run: false })?;
    }
    let tunes: Vec<(&str, u64)> = fixes
        .iter()
        .filter_map(|fix| if let Fix::Tune(name, value) = fix { Some((*name, *value)) } else { None })
        .collect();
    if !tunes.is_empty() && agent.facts.uid != 0 {
        let host = std::sync::Arc::clone(agent.host());
        agent = Agent::start_as_root(&host)?;
    }
    tunes.into_iter().try_for_each(|(name, value)| agent.call(&Tune { name: name.to_owned(), value }))
}
