//! Plans that add, replace or remove hosts of a running cluster, without restarting the others. Each checks its input
//! before any host changes. A resumed run skips the checks that its own earlier steps would fail.

mod defaults;
mod grow;
mod join;
mod replace;
mod shrink;

pub use grow::{NewHosts, scale_out};
pub use replace::{Replacement, replace};
pub use shrink::{Leaving, scale_in};

use super::agent::health::{Health, HealthReport};
use super::host::Agent;
use super::plan::start_client_agent;
use super::topology::{HostArgs, Node, Topology};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use std::time::Duration;

/// The options that these plans share.
pub struct ScaleOptions<'a> {
    pub hosts: &'a HostArgs,
    /// Replication limit in bytes per second for each broker.
    pub throttle: Option<u64>,
    /// Timeout of each step that waits, except for the replica moves.
    pub within: Duration,
    pub resumed: bool,
}

/// Connects to a member of the cluster and reads the cluster's state from there.
fn inspect(topology: &Topology, member: &Node, options: &ScaleOptions<'_>) -> Result<(Agent, HealthReport), Failure> {
    let mut agent = start_client_agent(topology, member, options.hosts.connect_options())?;
    let report = agent.call(&Health { access: topology.access(member), brokers: Vec::new(), within: Duration::ZERO });
    let report = report.map_err(|failure| {
        Failure::refusal("NOT_RUNNING", format!("cluster {} is not running", topology.name))
            .because(failure)
            .hint("start it with `kq cluster start`; before the first start, edit the topology file instead")
    })?;
    Ok((agent, report))
}

/// Refuses a cluster that has no controller, or in which a broker other than `excused` is down.
fn require_running(topology: &Topology, report: &HealthReport, excused: &[i32]) -> Result<(), Failure> {
    let is_down = |id: &i32| report.health.fenced.contains(id) && !excused.contains(id);
    if report.health.controller.is_some() && !report.health.fenced.iter().any(is_down) {
        return Ok(());
    }
    Err(Failure::refusal("UNHEALTHY", format!("cluster {} is not healthy; nothing was changed", topology.name))
        .because(report.reasons.join("; "))
        .hint(
            "run `kq cluster start`; for a host that is gone for good, run `kq cluster replace OLD NEW`, or remove it \
             with `kq cluster scale-in --dead HOST`",
        ))
}

/// Explains that the topology would be invalid after the change, although the file itself is valid.
fn invalid_result(message: String, mut failure: Failure) -> Failure {
    failure.causes.insert(0, format!("the result would be invalid: {}", failure.message));
    Failure { message, ..failure }
}

/// `after` is the topology once the change is made.
fn warn_of_vital_rack(reporter: &dyn Reporter, after: &Topology) {
    if let Some(rack) = after.vital_rack() {
        reporter.warn(&format!("afterwards, {} (hint: {})", rack.cause(), after.voter_advice()));
    }
}

/// Whether the other nodes' `server.properties` depend on these nodes, as the list of voters does.
fn affects_others(topology: &Topology, ids: &[i32]) -> bool {
    let mut without = topology.clone();
    without.nodes.retain(|node| !ids.contains(&node.id));
    without.nodes.iter().any(|node| without.server_properties(node) != topology.server_properties(node))
}
