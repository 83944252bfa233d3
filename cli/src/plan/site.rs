//! Per-host state during a run.

use super::journal::{Outcome, Word};
use super::lock::Held;
use super::story::Story;
use crate::agent::lock::Holder;
use crate::agent::service::{Config, Place, Standing, State};
use crate::failure::{Failure, Kind};
use crate::host::{Agent, Host, Reach, connect};
use crate::time::now_ms;
use crate::topology::{Node, Service, Topology, cluster_of};
use std::sync::Arc;

/// A host in a run: its node and its agent.
pub struct Site<'a> {
    pub cluster: &'a Topology,
    /// The node on this host.
    pub node: &'a Node,
    /// Runs as root if necessary.
    pub agent: Agent,
    pub place: Place,
    /// Whether the run is being resumed after an interruption.
    pub resumed: bool,
    /// In a dry run, what earlier steps would have changed.
    pub planned: PlannedChanges,
    /// Titles of the steps that this host completed before the run was resumed.
    through: Vec<String>,
    began_ms: i64,
    lock: Option<Held>,
    story: &'a Story<'a>,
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
pub(super) struct Begin<'a> {
    pub reach: Reach,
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
pub fn enter(cluster: &Topology, node: &Node, host: &Arc<dyn Host>) -> Result<(Agent, Place), Failure> {
    let (agent, place, as_root) = arrive(cluster, node, host)?;
    only_ours(if as_root { Agent::start_as_root(host)? } else { agent }, place)
}

/// Like [`start_agent`], for read-only use. Falls back to the login user if sudo fails.
///
/// # Errors
/// The host is unusable, or another cluster is deployed there.
pub fn visit(cluster: &Topology, node: &Node, reach: Reach) -> Result<(Agent, Place), Failure> {
    let host = connect(&node.host, reach)?;
    let (agent, place, as_root) = arrive(cluster, node, &host)?;
    let root = if as_root { Agent::start_as_root(&host).ok() } else { None };
    only_ours(root.unwrap_or(agent), place)
}

fn arrive(cluster: &Topology, node: &Node, host: &Arc<dyn Host>) -> Result<(Agent, Place, bool), Failure> {
    let agent = Agent::start(host)?;
    let systemd = match cluster.global.service {
        Service::Auto => agent.facts.systemd,
        Service::Systemd => true,
        Service::Process => false,
    };
    let other_user = cluster.global.user.as_ref().is_some_and(|user| *user != agent.facts.user);
    let as_root = agent.facts.uid != 0 && (systemd || other_user);
    let mut place = Place::of(cluster, node, systemd);
    if as_root {
        // Root is only used for setup; kqd runs as the login user.
        place.user.get_or_insert_with(|| agent.facts.user.clone());
    }
    Ok((agent, place, as_root))
}

/// Two clusters in the same directories would stop, overwrite and delete each other.
fn only_ours(mut agent: Agent, place: Place) -> Result<(Agent, Place), Failure> {
    let there = agent.ask(&Config(place.clone()))?;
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

impl<'a> Site<'a> {
    /// Connects to the host, and takes its lock if `holder` is given.
    pub(super) fn open(
        cluster: &'a Topology,
        node: &'a Node,
        begin: Begin<'_>,
        holder: Option<&Holder>,
        story: &'a Story<'a>,
    ) -> Result<Site<'a>, Failure> {
        let host = connect(&node.host, begin.reach)?;
        let (agent, place) = enter(cluster, node, &host)?;
        let lock = holder.map(|holder| Held::take(&host, &cluster.name, holder)).transpose()?;
        let of_host = begin.earlier.iter().filter(|outcome| outcome.host == node.host);
        let through = of_host.filter(|outcome| matches!(outcome.result, Word::Done | Word::Already));
        let through = through.map(|outcome| outcome.step.clone()).collect();
        let resumed = begin.resumed;
        Ok(Site {
            cluster,
            node,
            agent,
            place,
            resumed,
            planned: PlannedChanges::default(),
            through,
            began_ms: begin.at_ms,
            lock,
            story,
        })
    }

    /// The status of kqd on the host. In a dry run, includes the simulated effects of earlier steps.
    ///
    /// # Errors
    /// The host does not respond.
    pub fn state(&mut self) -> Result<Standing, Failure> {
        let mut state = self.agent.ask(&State(self.place.clone()))?;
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
    pub fn say(&self, text: &str) {
        self.story.say(&self.node.host, text);
    }

    /// Whether the host completed a step whose title starts with `title` before the run was resumed.
    pub fn was_through(&self, title: &str) -> bool {
        self.through.iter().any(|step| step.starts_with(title))
    }

    /// Milliseconds since the run was first started.
    pub fn run_age_ms(&self) -> u64 {
        u64::try_from(now_ms() - self.began_ms).unwrap_or(0)
    }

    /// Checks that the host's lock is still held.
    pub fn check_lock(&self) -> Result<(), Failure> {
        self.lock.as_ref().map_or(Ok(()), Held::check)
    }
}
