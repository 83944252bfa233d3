//! Checks the address of a node that listens only on it.

use crate::agent::service::FindOwnAddresses;
use crate::plan::HostContext;
use crate::topology::Bind;
use kq_cli_base::failure::{Failure, Kind};

/// # Errors
/// The host lacks the node's address, or it is a loopback address that the other hosts cannot reach.
pub(crate) fn check_bind(host: &mut HostContext<'_>) -> Result<(), Failure> {
    let node = host.node;
    if node.bind == Bind::All {
        return Ok(());
    }
    let address = &node.address;
    let own = host.agent.call(&FindOwnAddresses(address.clone()))?;
    let set_address = format!("set `address` for node {} in {}", node.id, host.cluster.path.display());
    let is_loopback_by_name = address == "localhost" || address.parse::<std::net::IpAddr>().is_ok();
    let is_meant_for_itself = host.cluster.nodes.len() == 1 && (node.host == "local" || is_loopback_by_name);
    let (problem, fix) = match own.as_slice() {
        [] => (
            format!("{} has no such address", node.host),
            format!("{set_address} to an address of the host; behind NAT, put the public one in `advertised`"),
        ),
        [first, ..] if !is_meant_for_itself && own.iter().all(|ip| ip.is_loopback()) => (
            format!("that is the loopback address {first} there, which other hosts cannot reach"),
            format!("correct the line for {address} in /etc/hosts on {}, or {set_address}", node.host),
        ),
        _ => return Ok(()),
    };
    let failure = Failure::new("BIND", format!("node {} listens only on {address}, but {problem}", node.id));
    Err(Failure { kind: Kind::Preflight, ..failure }.hint(fix))
}
