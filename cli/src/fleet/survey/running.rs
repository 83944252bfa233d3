//! Checks whether kqd runs on a host that ssh cannot reach.

use crate::agent::health::HealthReport;
use crate::agent::inspect::TryConnect;
use crate::host::Agent;
use crate::topology::{Node, Role};
use kq_cli_base::failure::Failure;

/// Asks the cluster about a broker, and tries the ports from the host of `agent`, which belongs to another node. A controller
/// is not listed among the brokers, and may vote while its broker is fenced.
///
/// # Errors
/// The agent fails, or neither the host nor the cluster says that the node is down.
pub fn is_seen_running(node: &Node, cluster: Option<&HealthReport>, agent: &mut Agent) -> Result<bool, Failure> {
    if cluster.is_some_and(|report| report.is_active(node.id)) {
        return Ok(true);
    }
    let mut ports = Vec::new();
    if node.is(Role::Controller) {
        ports.push((node.address.clone(), node.voter_port()));
    }
    if node.is(Role::Broker) && cluster.is_none() {
        ports.push((node.address.clone(), node.client_port()));
    }
    let attempts = agent.call(&TryConnect(ports))?;
    if attempts.contains(&None) {
        return Ok(true);
    }

    // A port that does not answer may be closed only to this host.
    let is_down_voter = cluster.is_some_and(|report| report.down_voters.contains(&node.id));
    match attempts.into_iter().flatten().find(|attempt| !attempt.is_refused) {
        Some(attempt) if !is_down_voter => {
            let message = format!("{} does not answer, and the cluster does not report it as down", node.address);
            Err(Failure::new("UNREACHABLE", message).because(attempt.reason))
        }
        _ => Ok(false),
    }
}
