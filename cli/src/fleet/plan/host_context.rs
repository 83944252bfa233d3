//! Per-host state during a run.

use super::Step;
use super::interrupt::{Interrupt, interrupted};
use super::journal::{Outcome, StepResult};
use super::lock::HostLock;
use super::progress::RunProgress;
use crate::agent::AgentRequest;
use crate::agent::lock::Holder;
use crate::agent::service::{CONFIG_CHANGED, Config, Deployment, InspectRunAs, ServiceStatus, State};
use crate::host::{Agent, ConnectOptions, Host, connect};
use crate::topology::{Node, Service, Topology, cluster_of};
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::time::now_ms;
use std::sync::Arc;

const STOPPED_WAITING: &str = "stopped waiting";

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
    progress: &'a dyn RunProgress,
    interrupt: &'a Interrupt,
}

/// Reports progress and watches for Ctrl-C while the agent is borrowed for a request.
#[derive(Clone, Copy)]
pub(crate) struct Observer<'a> {
    host: &'a str,
    progress: &'a dyn RunProgress,
    interrupt: &'a Interrupt,
}

impl Observer<'_> {
    /// See [`HostContext::report`].
    pub(crate) fn report(&self, text: &str) {
        self.progress.host_message(self.host, text);
    }

    /// See [`HostContext::is_interrupted`].
    pub(crate) fn is_interrupted(&self) -> bool {
        self.interrupt.is_requested()
    }
}

/// Changes to a host that a dry run has simulated.
#[derive(Debug, Default)]
pub struct PlannedChanges {
    /// The configuration was rewritten.
    pub config: bool,
    /// kqd reloaded the configuration, and no setting needs a restart.
    pub reloaded: bool,
    /// This release was activated.
    pub release: Option<String>,
    /// kqd was stopped.
    pub stopped: bool,
    /// kqd was started. [`HostContext::state`] does not reflect this, because there is no process to describe.
    pub started: bool,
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
pub(crate) fn start_agent(
    cluster: &Topology,
    node: &Node,
    host: &Arc<dyn Host>,
) -> Result<(Agent, Deployment), Failure> {
    let (agent, deployment, sudo_failure) = start_with_sudo(cluster, node, host)?;
    sudo_failure.map_or_else(|| check_same_cluster(agent, deployment), Err)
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
    let (agent, deployment, _) = start_with_sudo(cluster, node, &connect(&node.host, reach)?)?;
    check_same_cluster(agent, deployment)
}

/// Starts an agent for requests to the brokers. It uses sudo only if it needs the node's credentials.
///
/// # Errors
/// As for [`start_agent_read_only`].
pub fn start_client_agent(cluster: &Topology, node: &Node, options: ConnectOptions) -> Result<Agent, Failure> {
    if cluster.access(node).needs_credentials() {
        return start_agent_read_only(cluster, node, options).map(|(agent, _)| agent);
    }
    Agent::start(&connect(&node.host, options)?)
}

/// Starts the agent, with sudo if the deployment needs it. If sudo fails, returns the login user's agent and the failure.
fn start_with_sudo(
    cluster: &Topology,
    node: &Node,
    host: &Arc<dyn Host>,
) -> Result<(Agent, Deployment, Option<Failure>), Failure> {
    let mut agent = Agent::start(host)?;
    let existing = agent.call(&InspectRunAs(Deployment::of(cluster, node, false)))?;
    let login = agent.facts.user.clone();
    // Without `user` in the topology, the first deployment decides the user and the service manager.
    let is_or_will_be = |name: &&String| existing.user.as_ref().map_or(agent.facts.uid == 0, |user| user == *name);
    let named_user = cluster.global.user.as_ref().or(cluster.global.instead_of_root.as_ref().filter(is_or_will_be));
    let kept_user = existing.user.clone().filter(|user| named_user.is_none() && *user != login);
    let systemd = match cluster.global.service {
        Service::Auto => agent.facts.systemd && (kept_user.is_none() || existing.has_unit || !existing.is_deployed),
        Service::Systemd => true,
        Service::Process => false,
    };
    let user = named_user.or(kept_user.as_ref());
    let other_user = user.is_some_and(|user| *user != login);
    let mut deployment = Deployment::of(cluster, node, systemd);
    deployment.user = named_user.cloned().or(kept_user.clone().filter(|user| user != "root"));
    if agent.facts.uid == 0 || !(systemd || other_user) {
        return Ok((agent, deployment, None));
    }
    if user.is_none() {
        // Root is only used for setup; kqd runs as the login user.
        deployment.user = Some(login.clone());
    }
    let failure = match Agent::start_as_root(host) {
        Ok(root) => return Ok((root, deployment, None)),
        Err(failure) => failure,
    };
    // A user without sudo cannot install a unit, but can run kq's supervisor.
    let may_supervise = cluster.global.service == Service::Auto && !other_user && failure.kind != Kind::Unreachable;
    if may_supervise && !existing.has_unit {
        return Ok((agent, Deployment::of(cluster, node, false), None));
    }
    let failure = match existing.user.filter(|user| cluster.global.user.is_none() && *user != login) {
        Some(user) => failure.and_hint(&format!("kqd runs as {user} there, who can also log in with --ssh-user")),
        None => failure,
    };
    Ok((agent, deployment, Some(failure)))
}

/// Two clusters in the same directories would stop, overwrite and delete each other.
fn check_same_cluster(mut agent: Agent, deployment: Deployment) -> Result<(Agent, Deployment), Failure> {
    let there = agent.call(&Config(deployment.clone()))?;
    match there.as_deref().and_then(cluster_of).filter(|other| *other != deployment.cluster) {
        None => Ok((agent, deployment)),
        Some(other) => {
            let dir = deployment.deploy_dir.display();
            let config = deployment.config();
            let message = format!("{dir} belongs to cluster {other}, not {}", deployment.cluster);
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
    /// Connects to the host.
    pub(super) fn open(
        cluster: &'a Topology,
        node: &'a Node,
        begin: RunParams<'_>,
        progress: &'a dyn RunProgress,
        interrupt: &'a Interrupt,
    ) -> Result<HostContext<'a>, Failure> {
        let host = connect(&node.host, begin.reach)?;
        let (agent, deployment) = start_agent(cluster, node, &host)?;
        let of_host = begin.earlier.iter().filter(|outcome| outcome.host == node.host);
        let through = of_host.filter(|outcome| matches!(outcome.result, StepResult::Done | StepResult::Already));
        let through = through.map(|outcome| outcome.step.clone()).collect();
        let resumed = begin.resumed;
        Ok(HostContext {
            cluster,
            node,
            agent,
            deployment,
            resumed,
            planned: PlannedChanges::default(),
            completed_steps: through,
            began_ms: begin.at_ms,
            lock: None,
            progress,
            interrupt,
        })
    }

    /// Takes the host's lock through a second agent, and holds it until the context is dropped.
    pub(super) fn take_lock(&mut self, agent: Agent, holder: &Holder) -> Result<(), Failure> {
        self.lock = Some(HostLock::take(agent, &self.cluster.name, holder)?);
        Ok(())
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
            state.running = None;
            state.kept = false;
            state.restarting = false;
        }
        if let Some(running) = state.running.as_mut().filter(|_| planned.config) {
            running.outdated.get_or_insert_with(|| CONFIG_CHANGED.to_owned());
        }
        if let Some(running) = state.running.as_mut().filter(|_| planned.reloaded) {
            running.outdated.take_if(|reason| reason.as_str() == CONFIG_CHANGED);
        }
        Ok(state)
    }

    /// Runs a step unless it is done, and returns its result and description.
    pub(super) fn run(&mut self, step: &dyn Step, dry_run: bool) -> Result<(StepResult, String), Failure> {
        self.check_lock()?;
        Ok(match step.done(self)? {
            Some(why) => (StepResult::Already, why),
            None if dry_run => (StepResult::Due, step.dry_run(self)?),
            None => (StepResult::Done, step.apply(self)?),
        })
    }

    /// Runs a step outside a plan, and returns whether it had anything to do.
    ///
    /// # Errors
    /// The step failed.
    pub fn ensure(&mut self, step: &dyn Step, dry_run: bool) -> Result<bool, Failure> {
        Ok(!matches!(self.run(step, dry_run)?.0, StepResult::Already))
    }

    /// Reports a progress message in the middle of a step.
    pub fn report(&self, text: &str) {
        self.progress.host_message(&self.node.host, text);
    }

    /// Borrows the agent for a request that reports progress or can be interrupted.
    pub(crate) fn agent_and_observer(&mut self) -> (&mut Agent, Observer<'a>) {
        let observer = Observer { host: &self.node.host, progress: self.progress, interrupt: self.interrupt };
        (&mut self.agent, observer)
    }

    /// Whether the host completed a step whose title starts with `title` before the run was resumed.
    pub(crate) fn completed_earlier(&self, title: &str) -> bool {
        self.completed_steps.iter().any(|step| step.starts_with(title))
    }

    /// Milliseconds since the run was first started.
    pub(crate) fn run_age_ms(&self) -> u64 {
        u64::try_from(now_ms() - self.began_ms).unwrap_or(0)
    }

    /// Whether Ctrl-C or SIGTERM has asked the run to stop. The run stops after the current step in any case. A step
    /// that waits for a long time, and can be left unfinished safely, should check this.
    pub fn is_interrupted(&self) -> bool {
        self.interrupt.is_requested()
    }

    /// Ends the step if the run is interrupted.
    ///
    /// # Errors
    /// A [`Kind::Interrupted`] failure. The run records no outcome for a step that returns one.
    pub fn check_interrupt(&self) -> Result<(), Failure> {
        if self.is_interrupted() { Err(interrupted(STOPPED_WAITING)) } else { Ok(()) }
    }

    /// Sends a request to the agent, but stops waiting for the response if the run is interrupted. The request must be
    /// safe to abandon, and the agent cannot be used afterwards.
    ///
    /// # Errors
    /// Those of [`Agent::call`] and [`HostContext::check_interrupt`].
    pub(crate) fn call_interruptible<A: AgentRequest>(&mut self, request: &A) -> Result<A::Response, Failure> {
        self.agent.call_unless(request, self.interrupt.flag())?.ok_or_else(|| interrupted(STOPPED_WAITING))
    }

    /// Records that kqd is about to stop or start, so that an interrupted run reports that it may be down.
    pub(crate) fn mark_down(&self) {
        self.interrupt.mark_down(self.node);
    }

    /// Reverses [`HostContext::mark_down`] once kqd is ready.
    pub(crate) fn mark_up(&self) {
        self.interrupt.mark_up(self.node);
    }

    /// Checks that the host's lock is still held.
    pub(crate) fn check_lock(&self) -> Result<(), Failure> {
        self.lock.as_ref().map_or(Ok(()), HostLock::check)
    }
}
