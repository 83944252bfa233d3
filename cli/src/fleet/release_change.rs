//! Refuses the changes of release that a cluster would not survive.
//!
//! A release reads the data of all earlier ones, but runs only beside those from [`OLDEST_PEER`] on. No release before
//! that one can be trusted with what a later one has stored.

use crate::agent::service::State;
use crate::host::each;
use crate::plan::start_agent_read_only;
use crate::release::Version;
use crate::topology::{HostArgs, Topology};
use kq_cli_base::failure::Failure;

const OLDEST_PEER: &str = "0.8.0";

/// Whether the version precedes a release and all its pre-releases.
fn is_before(version: &Version, release: &str) -> bool {
    *version < format!("{release}-0").parse().expect("a version")
}

/// Checks a release that the selected hosts are going to get.
///
/// # Errors
/// The release cannot read what the cluster has stored, or a selected host cannot be asked.
pub fn check_release(hosts: &HostArgs, topology: &Topology, version: &Version) -> Result<(), Failure> {
    check_digest_login(topology, version)?;
    if !is_before(version, OLDEST_PEER) {
        return Ok(());
    }

    let nodes = hosts.nodes(topology)?;
    let results = each(&nodes, hosts.concurrency(), |node| -> Result<(), Failure> {
        let (mut agent, deployment) = start_agent_read_only(topology, node, hosts.connect_options())?;
        let state = agent.call(&State(deployment))?;
        let running = state.running.and_then(|running| running.release);
        let in_use = state.release.into_iter().chain(running).filter_map(|name| name.parse::<Version>().ok()).max();
        let Some(newer) = in_use.filter(|in_use| in_use > version) else { return Ok(()) };
        let message = format!("cannot go back to release {version}, because {} has {newer}", node.host);
        Err(Failure::refusal("RELEASE_TOO_OLD", message)
            .because(format!("a release before {OLDEST_PEER} may not read what the cluster has stored"))
            .hint(format!("choose release {OLDEST_PEER} or later")))
    });
    results.into_iter().collect()
}

/// Checks that a node can go from the release `running` to `next` while the other nodes go on running.
///
/// # Errors
/// The two releases cannot form a cluster.
pub fn check_rolling(host: &str, running: &Version, next: &Version) -> Result<(), Failure> {
    if !is_before(running, OLDEST_PEER) || is_before(next, "0.9.0") {
        return Ok(());
    }
    let message = format!("{host} runs release {running}, which cannot form a cluster with {next}");
    Err(Failure::refusal("RELEASE_TOO_OLD", message)
        .hint(format!("upgrade to {OLDEST_PEER} first, or accept downtime with `kq cluster upgrade {next} --offline`")))
}

/// An earlier kqd cannot log in to ZooKeeper, and so cannot read the protected znodes.
fn check_digest_login(topology: &Topology, version: &Version) -> Result<(), Failure> {
    const SETTING: &str = kq_config::declared!(Broker, "zookeeper.digest.login");
    let has_login = topology.nodes.iter().flat_map(|node| topology.entries(node)).any(|entry| entry.key == SETTING);
    if !has_login || !is_before(version, "0.9.0") {
        return Ok(());
    }
    let message = format!("cluster {} has {SETTING}, which release {version} lacks", topology.name);
    Err(Failure::refusal("DIGEST_LOGIN_IN_USE", message).hint("use release 0.9.0 or later"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rolling_upgrade_passes_through_the_oldest_peer() {
        for (running, next, is_allowed) in [
            ("0.7.0", "0.8.0", true),
            ("0.7.0", "0.9.0-rc.1", false),
            ("0.1.0", "0.10.0", false),
            ("0.8.0", "0.9.0", true),
            ("0.9.0", "0.8.0", true),
        ] {
            let checked = check_rolling("kq1", &running.parse().unwrap(), &next.parse().unwrap());
            assert_eq!(checked.is_ok(), is_allowed, "from {running} to {next}");
        }
    }
}
