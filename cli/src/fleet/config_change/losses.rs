//! Finds what the hosts' new configurations would cost, before any of them is written.

use crate::client::procedures::retention::{FileChange, file_keeps_fewer, unknown_loss};
use crate::failure::Failure;
use crate::fleet::agent::losses::{CountRetentionLoss, ListPlaintextClients};
use crate::fleet::agent::service::{Config, InspectData};
use crate::fleet::plan::{HostContext, Hosts};
use crate::fleet::topology::{BrokerAccess, Role, SecurityStage, Topology};
use crate::loss::{Loss, LossKind};
use kq::config::guard_rails::is_retention_default;
use kq::config::{Entry, parse_properties};

/// The losses from writing the configuration of the nodes with the IDs in `deploying`.
///
/// # Errors
/// A host does not respond.
pub fn losses(topology: &Topology, hosts: &Hosts<'_>, deploying: &[i32]) -> Result<Vec<Loss>, Failure> {
    if deploying.is_empty() {
        return Ok(Vec::new());
    }
    let configs = hosts.each(|host| Ok((host.node.id, host.agent.call(&Config(host.deployment.clone()))?)));
    let configs = configs.into_iter().collect::<Result<Vec<_>, _>>()?;
    // A new node takes over partitions from the others, so its file is compared with one of theirs.
    let first = configs.iter().enumerate().find_map(|(index, (_, config))| Some((index, config.as_ref()?)));
    let Some((deployed, of_any)) = first else { return Ok(Vec::new()) };

    let mut files = Vec::new();
    let mut closes_plaintext = false;
    for node in topology.nodes.iter().filter(|node| deploying.contains(&node.id) && node.is(Role::Broker)) {
        let own = configs.iter().find(|(id, _)| *id == node.id).and_then(|(_, config)| config.as_ref());
        let before = retention_settings(parse_properties(own.unwrap_or(of_any)).unwrap_or_default());
        files.push(FileChange { broker: node.id, before, after: retention_settings(topology.entries(node)) });
        let was_open = own.is_some_and(|config| SecurityStage::of(config) < SecurityStage::Secured);
        closes_plaintext |= was_open && node.security_stage() == SecurityStage::Secured;
    }
    files.retain(file_keeps_fewer);
    if (files.is_empty() && !closes_plaintext) || !has_been_used(hosts)? {
        return Ok(Vec::new());
    }

    let mut host = hosts.get(deployed);
    let access = host.cluster.access(host.node);
    let mut losses = Vec::new();
    if !files.is_empty() {
        let counted = host.agent.call(&CountRetentionLoss { access: access.clone(), files });
        losses.extend(counted.unwrap_or_else(|failure| unknown_loss(&failure)));
    }
    if closes_plaintext {
        losses.extend(plaintext_clients(&mut host, access));
    }
    Ok(losses)
}

fn retention_settings(entries: Vec<Entry>) -> Vec<(String, String)> {
    entries.into_iter().filter(|entry| is_retention_default(&entry.key)).map(|entry| (entry.key, entry.value)).collect()
}

/// Whether a host has partitions, or kqd runs and may have clients.
fn has_been_used(hosts: &Hosts<'_>) -> Result<bool, Failure> {
    let used = hosts.each(|host| {
        Ok(host.state()?.running.is_some() || host.agent.call(&InspectData(host.deployment.clone()))?.has_partitions)
    });
    let has_all_hosts = used.len() >= hosts.get(0).cluster.nodes.len();
    Ok(used.into_iter().collect::<Result<Vec<bool>, _>>()?.contains(&true) || !has_all_hosts)
}

fn plaintext_clients(host: &mut HostContext<'_>, access: BrokerAccess) -> Option<Loss> {
    let listed = host.agent.call(&ListPlaintextClients(access));
    let clients = listed.unwrap_or_else(|failure| vec![format!("the clients are not known: {failure}")]);
    Loss::of(LossKind::PlaintextClients, "the stage secured cuts off the clients that have no login", clients)
}
