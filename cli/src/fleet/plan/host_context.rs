//! Per-host state during a run.

use super::journal::{Outcome, StepResult};
use super::lock::HostLock;
use super::progress::RunReporter;
use crate::fleet::agent::lock::Holder;
use crate::fleet::agent::service::{Config, Deployment, ServiceStatus, State};
use crate::fleet::host::{Agent, ConnectOptions, Host, connect};
use crate::fleet::topology::{Node, Service, Topology, cluster_of};
use crate::output::failure::{Failure, Kind};
use crate::time::now_ms;
use std::sync::Arc;

/// A host in a run: its node and its agent.
pub struct HostContext<'a> {
    pub cluster: &'a Topology,
    /// The node on this host.
    pub node: &'a Node,
    /// Runs as root if necessary.
    pub agent: Agent,
    pub deployment: Deployment,
    /// Whether the run is being resumed after an interruption.
    pub resumed: bool,
    /// In a dry run, what earlier steps would have changed.
    pub planned: PlannedChanges,
    /// Titles of the steps that this host completed before the run was resumed.
    completed_steps: Vec<String>,
    began_ms: i64,
    lock: Option<HostLock>,
    reporter: &'a RunReporter<'a>,
}

/// Changes to a host that a dry run has simulated.
#[derive(Debug, Default)]
pub struct PlannedChanges {
    /// The configuration was rewritten.
    pub config: bool,
    /// This release was activated.
    pub release: Option<String>,
    /// kqd was stopped.
    pub stopped: bool,
}

/// Parameters of the run that are the same for all hosts.
#[derive(Clone, Copy)]
pub(super) struct RunParams<'a> {
    pub reach: ConnectOptions,
    pub at_ms: i64,
    pub resumed: bool,
    /// The outcomes recorded before the run was resumed.
    pub earlier: &'a [Outcome],
}

/// Starts the agent on a node's host and returns it with the node's deployment. The agent runs as root if the login
/// user cannot manage kqd.
///
/// # Errors
/// The host is unusable, sudo requires a password, or another cluster is deployed there.
pub fn start_agent(cluster: &Topology, node: &Node, host: &Arc<dyn Host>) -> Result<(Agent, Deployment), Failure> {
    let (agent, place, as_root) = start_login_agent(cluster, node, host)?;
    check_same_cluster(if as_root { Agent::start_as_root(host)? } else { agent }, place)
}

/// Like [`start_agent`], for read-only use. Falls back to the login user if sudo fails.
///
/// # Errors
/// The host is unusable, or another cluster is deployed there.
pub fn start_agent_read_only(
    cluster: &Topology,
    node: &Node,
    reach: ConnectOptions,
) -> Result<(Agent, Deployment), Failure> {
    let host = connect(&node.host, reach)?;
    let (agent, place, as_root) = start_login_agent(cluster, node, &host)?;
    let root = if as_root { Agent::start_as_root(&host).ok() } else { None };
    check_same_cluster(root.unwrap_or(agent), place)
}

fn start_login_agent(
    cluster: &Topology,
    node: &Node,
    host: &Arc<dyn Host>,
) -> Result<(Agent, Deployment, bool), Failure> {
    let agent = Agent::start(host)?;
    let systemd = match cluster.global.service {
        Service::Auto => agent.facts.systemd,
        Service::Systemd => true,
        Service::Process => false,
    };
    let other_user = cluster.global.user.as_ref().is_some_and(|user| *user != agent.facts.user);
    let as_root = agent.facts.uid != 0 && (systemd || other_user);
    let mut place = Deployment::of(cluster, node, systemd);
    if as_root {
        // Root is only used for setup; kqd runs as the login user.
        place.user.get_or_insert_with(|| agent.facts.user.clone());
    }
    Ok((agent, place, as_root))
}

/// Two clusters in the same directories would stop, overwrite and delete each other.
fn check_same_cluster(mut agent: Agent, place: Deployment) -> Result<(Agent, Deployment), Failure> {
    let there = agent.call(&Config(place.clone()))?;
    match there.as_deref().and_then(cluster_of).filter(|other| *other != place.cluster) {
        None => Ok((agent, place)),
        Some(other) => {
            let (dir, config) = (place.deploy_dir.display(), place.config());
            let message = format!("{dir} belongs to cluster {other}, not {}", place.cluster);
            let hint = format!(
                "choose other directories and ports in the topology, or, if the cluster was only renamed, remove {}",
                config.display()
            );
            let failure = Failure { kind: Kind::Preflight, ..Failure::new("OTHER_CLUSTER", message) };
            Err(failure.hint(hint).on(agent.host().name()))
        }
    }
}

impl<'a> HostContext<'a> {
    /// Connects to the host, and takes its lock if `holder` is given.
    pub(super) fn open(
        cluster: &'a Topology,
        node: &'a Node,
        begin: RunParams<'_>,
        holder: Option<&Holder>,
        reporter: &'a RunReporter<'a>,
    ) -> Result<HostContext<'a>, Failure> {
        let host = connect(&node.host, begin.reach)?;
        let (agent, place) = start_agent(cluster, node, &host)?;
        let lock = holder.map(|holder| HostLock::take(&host, &cluster.name, holder)).transpose()?;
        let of_host = begin.earlier.iter().filter(|outcome| outcome.host == node.host);
        let through = of_host.filter(|outcome| matches!(outcome.result, StepResult::Done | StepResult::Already));
        let through = through.map(|outcome| outcome.step.clone()).collect();
        let resumed = begin.resumed;
        Ok(HostContext {
            cluster,
            node,
            agent,
            deployment: place,
            resumed,
            planned: PlannedChanges::default(),
            completed_steps: through,
            began_ms: begin.at_ms,
            lock,
            reporter,
        })
    }

    /// The status of kqd on the host. In a dry run, includes the simulated effects of earlier steps.
    ///
    /// # Errors
    /// The host does not respond.
    pub fn state(&mut self) -> Result<ServiceStatus, Failure> {
        let mut state = self.agent.call(&State(self.deployment.clone()))?;
        let planned = &self.planned;
        state.release = planned.release.clone().or(state.release);
        state.whole |= state.release.is_some() && (planned.config || planned.release.is_some());
        if planned.stopped {
            (state.running, state.kept, state.restarting) = (None, false, false);
        }
        if let Some(running) = state.running.as_mut().filter(|_| planned.config) {
            running.outdated.get_or_insert_with(|| "its configuration was changed".to_owned());
        }
        Ok(state)
    }

    /// Prints a progress message in the middle of a step.
    pub fn report(&self, text: &str) {
        self.reporter.host_message(&self.node.host, text);
    }

    /// Whether the host completed a step whose title starts with `title` before the run was resumed.
    pub fn completed_earlier(&self, title: &str) -> bool {
        self.completed_steps.iter().any(|step| step.starts_with(title))
    }

    /// Milliseconds since the run was first started.
    pub fn run_age_ms(&self) -> u64 {
        u64::try_from(now_ms() - self.began_ms).unwrap_or(0)
    }

    /// Checks that the host's lock is still held.
    pub fn check_lock(&self) -> Result<(), Failure> {
        self.lock.as_ref().map_or(Ok(()), HostLock::check)
    }
}
