//! Finds the command that puts a deployment into effect.

use crate::agent::service::State;
use crate::host::each;
use crate::plan::start_agent_read_only;
use crate::topology::{HostArgs, Node, Topology};

/// The command that makes `nodes` run what is deployed, or `None` if they do. A host that does not respond counts as stopped.
pub fn command_after_deploy(topology: &Topology, nodes: &[&Node], hosts: &HostArgs) -> Option<&'static str> {
    let running = each(nodes, hosts.concurrency(), |node| {
        let (mut agent, deployment) = start_agent_read_only(topology, node, hosts.connect_options()).ok()?;
        agent.call(&State(deployment)).ok()?.running
    });
    let is_any_stopped = running.iter().any(Option::is_none);
    let is_any_outdated = running.iter().flatten().any(|kqd| kqd.outdated.is_some());
    match (is_any_stopped, is_any_outdated) {
        (true, true) => Some("kq cluster start, then kq cluster restart --rolling"),
        (true, false) => Some("kq cluster start"),
        (false, true) => Some("kq cluster restart --rolling"),
        (false, false) => None,
    }
}
