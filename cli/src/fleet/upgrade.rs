//! Plans a switch to another release: the state of the hosts, their order and the restarts.

use crate::agent::service::{Probe, Releases, ServiceStatus, State};
use crate::host::{each, split_results};
use crate::plan::{Plan, start_agent_read_only};
use crate::release::Version;
use crate::rolling::{Turn, add_turns, by_host, by_rack};
use crate::step::{Drain, ElectLeaders, Healthy, Hooks, Restart, RestartPolicy, Start, Stop, Switch};
use crate::topology::{HostArgs, Node, Role, Topology};
use kq_base::collections::{CollectSet, SharedSort};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_cli_base::safety::Override;
use std::collections::BTreeSet;
use std::time::Duration;

/// State of a host before the upgrade or rollback.
pub struct HostState<'a> {
    pub node: &'a Node,
    service: ServiceStatus,
    releases: Vec<Version>,
    /// Partitions whose only replica is on this host, or why its broker has not named them.
    pub single_replica_partitions: Result<Vec<String>, Failure>,
}

impl HostState<'_> {
    pub fn running_version(&self) -> Option<Version> {
        self.service.running.as_ref()?.release.as_ref()?.parse().ok()
    }

    /// Returns the running release, or the installed one if kqd is down.
    fn version(&self) -> Option<Version> {
        let running = self.service.running.as_ref().and_then(|running| running.release.as_ref());
        running.or(self.service.release.as_ref())?.parse().ok()
    }
}

/// How the hosts are restarted.
pub struct RestartOptions<'a> {
    /// Stop all hosts at once instead of restarting one at a time.
    pub offline: bool,
    pub skip_probe: bool,
    pub unchecked: Override<'static>,
    pub hooks: &'a Hooks,
    /// Timeout of each step that waits.
    pub within: Duration,
}

/// The newest release that all hosts have and that is older than the newest in use.
pub fn previous_release(seen: &[HostState<'_>]) -> Option<Version> {
    let newest = seen.iter().filter_map(HostState::version).max()?;
    let (first, others) = seen.split_first()?;
    let on_all = |version: &&Version| others.iter().all(|seen| seen.releases.contains(version));
    first.releases.iter().filter(|version| **version < newest).find(on_all).cloned()
}

/// Fetches the state of the selected hosts.
pub fn fetch_hosts<'a>(
    reporter: &dyn Reporter,
    hosts: &HostArgs,
    topology: &'a Topology,
) -> Result<Vec<HostState<'a>>, Failure> {
    let nodes = hosts.nodes(topology)?;
    let seen = each(&nodes, hosts.concurrency(), |node| {
        let (mut agent, deployment) = start_agent_read_only(topology, node, hosts.connect_options())?;
        let service = agent.call(&State(deployment.clone()))?;
        let releases = agent.call(&Releases(deployment.clone()))?;
        // A failed probe refuses nothing here. It is repeated before the node restarts.
        let single_replica_partitions = if service.running.is_some() && node.is(Role::Broker) {
            let probe = agent.call(&Probe::before(&deployment, Duration::ZERO));
            probe.map(|probe| serde_json::from_value(probe["single_replica"]["partitions"].clone()).unwrap_or_default())
        } else {
            Ok(Vec::new())
        };
        Ok(HostState { node, service, releases, single_replica_partitions })
    });
    let (found, failures) = split_results(seen);
    Failure::of_hosts(reporter, failures, nodes.len())?;
    Ok(found)
}

/// Sorts the hosts: stopped nodes first, then the canary, and the active controller last.
pub fn order(seen: &mut [HostState<'_>], canary: Option<i32>, leader: Option<i32>) -> Result<(), Failure> {
    if let Some(canary) = canary.filter(|canary| !seen.iter().any(|seen| seen.node.id == *canary)) {
        return Err(Failure::usage(format!("--canary {canary}: this node is not among the selected nodes")));
    }
    seen.shared_sort_by_key(|seen| {
        let id = Some(seen.node.id);
        (seen.service.running.is_some(), id != canary, id == leader)
    });
    Ok(())
}

/// Returns the releases in use, other than `version`.
pub fn other_releases(seen: &[HostState<'_>], version: &Version) -> BTreeSet<Version> {
    seen.iter().filter_map(HostState::version).filter(|from| from != version).collect_set()
}

/// The turns of a switch by rack. Stopped hosts and the first running one go alone, and so do those that only need a check.
///
/// # Errors
/// The topology has no racks.
pub fn rack_turns<'a>(
    topology: &Topology,
    seen: &[HostState<'a>],
    version: &Version,
    leader: Option<i32>,
) -> Result<Vec<Turn<'a>>, Failure> {
    let is_switched = |host: &HostState<'_>| host.service.running.is_some() && host.version().as_ref() == Some(version);
    let canary = seen.iter().find(|host| host.service.running.is_some() && !is_switched(host)).map(|it| it.node.id);
    let goes_alone =
        |host: &HostState<'_>| host.service.running.is_none() || is_switched(host) || Some(host.node.id) == canary;
    let nodes = |alone: bool| -> Vec<&Node> {
        seen.iter().filter(|host| goes_alone(host) == alone).map(|host| host.node).collect()
    };
    by_rack(topology, &nodes(true), &nodes(false), leader)
}

pub fn host_turns<'a>(seen: &[HostState<'a>]) -> Vec<Turn<'a>> {
    by_host(&seen.iter().map(|host| host.node).collect::<Vec<_>>())
}

/// Adds the steps that restart the hosts with the release.
pub fn add_restarts(
    plan: Plan,
    topology: &Topology,
    seen: &[HostState<'_>],
    turns: &[Turn<'_>],
    version: &Version,
    options: &RestartOptions<'_>,
) -> Plan {
    let within = options.within;
    let mut plan = if options.offline {
        let version = version.to_string();
        let stop = Stop { within, force: false, gives_up_data: false, unless: Some(version.clone()) };
        let nodes: Vec<_> = seen.iter().map(|host| host.node).collect();
        Drain::before_stop(plan, &nodes, within).all(stop).all(Switch { version }).all(Start { within })
    } else {
        add_turns(plan, turns, options.unchecked, |position| Restart {
            when: RestartPolicy::OtherRelease,
            probes: !options.skip_probe,
            release: Some(version.to_string()),
            within,
            force: false,
            position: Some(position),
            hooks: options.hooks.clone(),
        })
    };
    if seen.len() == topology.nodes.len() {
        plan = plan.one(seen[0].node.id, Healthy { within });
    }
    plan.one(seen[0].node.id, ElectLeaders { within })
}

/// Formats the turns for the plan title.
pub fn describe_turns(turns: &[Turn<'_>], seen: &[HostState<'_>], leader: Option<i32>) -> String {
    let describe = |(at, turn): (usize, &Turn<'_>)| match turn.rack {
        Some(rack) => Some(format!("rack {rack}")),
        None => seen.iter().find(|host| host.node.id == turn.nodes[0].id).map(|host| describe_host(host, at, leader)),
    };
    turns.iter().enumerate().filter_map(describe).collect::<Vec<_>>().join(", ")
}

/// Formats a host for the plan title, with its role in the restart order.
fn describe_host(seen: &HostState<'_>, at: usize, leader: Option<i32>) -> String {
    let what = match seen {
        _ if seen.service.running.is_none() => " (down)",
        // With ZooKeeper, the active controller is a broker and there is no quorum.
        _ if Some(seen.node.id) == leader && !seen.node.is(Role::Controller) => " (active controller)",
        _ if Some(seen.node.id) == leader => " (controller)",
        _ if at == 0 => " (canary)",
        _ => "",
    };
    format!("{}{what}", seen.node.host)
}
