//! Tests from each host that every node's name leads to that node, and that its ports are open. `kq cluster check`
//! shows the result, and a start makes the test before it waits for the cluster.

mod advice;
mod problems;
#[cfg(test)]
mod tests;

pub(crate) use advice::advice;
pub(crate) use problems::{Problem, problems};

use crate::agent::inspect::{HostNetwork, InspectNetwork, NoConnection, ReleasePorts, TryConnect};
use crate::host::{Agent, each, open_files, split_results};
use crate::plan::{Hosts, RunOptions, start_agent_read_only};
use crate::topology::{Endpoint, Node, Role, Topology};
use kq_base::collections::CollectSet;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use std::sync::{Mutex, PoisonError};

/// A failure lists at most this many problems.
const CAUSES_MAX: usize = 12;

/// The ports to test.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Those that the nodes need from each other.
    BetweenNodes,
    /// Also those for clients.
    All,
}

/// A host that takes part in the test.
pub(crate) struct Participant<'a> {
    pub node: &'a Node,
    pub agent: &'a mut Agent,
    /// Whether the agent may listen on kqd's ports meanwhile, which would make a start of kqd fail.
    pub may_listen: bool,
}

/// What one host has observed.
#[derive(Clone, Debug, Default)]
pub struct View {
    pub node_id: i32,
    pub network: HostNetwork,
    /// The endpoints that the host needs, each with its connection error if it was tried and has failed.
    pub endpoints: Vec<(Endpoint, Option<NoConnection>)>,
}

/// Makes the test. The ports are free again when this returns, on every host that still responds.
pub(crate) fn observe(
    topology: &Topology,
    participants: Vec<Participant<'_>>,
    scope: Scope,
    concurrency: usize,
) -> Vec<Result<View, Failure>> {
    let all: Vec<(Role, Endpoint)> = topology.nodes.iter().flat_map(|node| endpoints(topology, node, scope)).collect();
    let participants: Vec<_> =
        participants.into_iter().map(|it| (it.node, it.may_listen, Mutex::new(it.agent))).collect();
    let networks = each(&participants, concurrency, |(node, may_listen, agent)| {
        let names = all.iter().map(|(_, endpoint)| endpoint.name.clone()).collect_set();
        // An agent that disconnects after each request cannot keep a port open.
        let listens = *may_listen && open_files::batch_max().is_none();
        let ports = node.ports().map(|(_, port)| port).filter(|_| listens).collect();
        agent.lock().unwrap_or_else(PoisonError::into_inner).call(&InspectNetwork { names, ports })
    });
    let sessions: Vec<_> = participants.iter().zip(networks).collect();
    let present: Vec<i32> =
        sessions.iter().filter(|(_, network)| network.is_ok()).map(|((node, ..), _)| node.id).collect();
    let views = each(&sessions, concurrency, |((node, _, agent), network)| -> Result<View, Failure> {
        let network = network.clone()?;
        // A dedicated controller connects to no broker.
        let is_needed = |role: Role| scope == Scope::All || role == Role::Controller || node.is(Role::Broker);
        let needed = all.iter().filter(|(role, _)| is_needed(*role)).map(|(_, endpoint)| endpoint.clone());
        let (tried, untried): (Vec<_>, Vec<_>) =
            needed.partition(|to| to.node_id != node.id && present.contains(&to.node_id));
        let request = TryConnect(tried.iter().map(|to| (to.name.clone(), to.port)).collect());
        let errors = agent.lock().unwrap_or_else(PoisonError::into_inner).call(&request)?;
        let endpoints = tried.into_iter().zip(errors).chain(untried.into_iter().map(|to| (to, None))).collect();
        Ok(View { node_id: node.id, network, endpoints })
    });
    // An agent outlives its connection for a moment, so the next command could find the ports in use.
    let released = each(&participants, concurrency, |(.., agent)| {
        agent.lock().unwrap_or_else(PoisonError::into_inner).call(&ReleasePorts)
    });
    views.into_iter().zip(released).map(|(view, released)| view.and_then(|view| released.map(|()| view))).collect()
}

fn endpoints(topology: &Topology, node: &Node, scope: Scope) -> Vec<(Role, Endpoint)> {
    let mut all = topology.peer_endpoints(node);
    for (role, port) in node.ports().filter(|_| scope == Scope::All) {
        let endpoint = (role, Endpoint { node_id: node.id, name: node.address.clone(), port, bound_port: port });
        if !all.contains(&endpoint) {
            all.push(endpoint);
        }
    }
    all
}

/// Tests the network of a run that starts kqd. Hosts outside the run take part, but their problems are only warnings.
///
/// # Errors
/// One host of the run cannot reach another.
pub(crate) fn check_before_start(
    reporter: &dyn Reporter,
    topology: &Topology,
    hosts: &Hosts<'_>,
    options: &RunOptions<'_>,
) -> Result<(), Failure> {
    let is_idle = hosts.each(|host| host.state().map(|state| state.running.is_none() && !state.kept));
    let mut selected = hosts.all();
    let ids: Vec<i32> = selected.iter().map(|host| host.node.id).collect();
    let outside: Vec<&Node> = topology.nodes.iter().filter(|node| !ids.contains(&node.id)).collect();
    let (mut others, down) = split_results(each(&outside, options.hosts.concurrency(), |node| {
        let started = start_agent_read_only(topology, node, options.hosts.connect_options());
        started.map(|(agent, _)| (*node, agent)).map_err(|failure| failure.on(&node.host))
    }));
    for failure in down {
        let message = failure.message_with_host();
        reporter.warn(&format!(
            "going on without a host: {}",
            kq_cli_base::stall::describe(&Failure { message, ..failure })
        ));
    }
    let mut participants = Vec::new();
    for (host, is_idle) in selected.iter_mut().zip(is_idle) {
        // A dry run holds no lock, so another operator may be starting kqd.
        let may_listen = is_idle? && !options.dry_run;
        participants.push(Participant { node: host.node, agent: &mut host.agent, may_listen });
    }
    participants.extend(others.iter_mut().map(|(node, agent)| Participant { node, agent, may_listen: false }));
    // A host that has stopped responding fails the first step.
    let (views, _) = split_results(observe(topology, participants, Scope::BetweenNodes, options.hosts.concurrency()));
    let found = problems(topology, &views);
    let (errors, warnings): (Vec<&Problem>, Vec<&Problem>) =
        found.iter().partition(|problem| ids.contains(&problem.from.id) && ids.contains(&problem.to.id));
    if errors.is_empty() {
        if !warnings.is_empty() {
            reporter.warn(&format!("{} (hint: {})", causes(&warnings).join("; "), advice(&warnings)));
        }
        return Ok(());
    }
    let message = format!("the hosts of cluster {} cannot reach each other; nothing was changed", topology.name);
    Err(Failure { causes: causes(&errors), ..Failure::refusal("NETWORK", message) }.hint(advice(&errors)))
}

fn causes(problems: &[&Problem]) -> Vec<String> {
    let mut causes: Vec<String> = problems.iter().take(CAUSES_MAX).map(ToString::to_string).collect();
    causes.extend(
        (problems.len() > CAUSES_MAX)
            .then(|| format!("{} more, which `kq cluster check` lists", problems.len() - CAUSES_MAX)),
    );
    causes
}
