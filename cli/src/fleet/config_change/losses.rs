//! Finds what the hosts' new configurations would cost, before any of them is written.

use crate::agent::losses::{CountRetentionLoss, ListPlaintextClients};
use crate::agent::service::{Configs, InspectData, ReadConfigs};
use crate::known_cluster::KnownCluster;
use crate::plan::{HostContext, Hosts};
use crate::topology::{BrokerAccess, Role, SecurityStage, Topology};
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::{Loss, LossKind};
use kq_client::procedures::retention::{Before, FileChange, file_keeps_fewer, unknown_loss};
use kq_config::guard_rails::is_retention_default;
use kq_config::{Entry, parse_properties};

/// The losses from writing the configuration of the nodes with the IDs in `deploying`, from restarting those in
/// `restarting`, and from starting the stopped ones in `starting`. All compare with what kqd has in effect, because an
/// earlier run may have written the file. If that is unknown, kqd is asked.
///
/// # Errors
/// A host does not respond.
pub(crate) fn losses(
    topology: &Topology,
    hosts: &Hosts<'_>,
    deploying: &[i32],
    restarting: &[i32],
    starting: &[i32],
) -> Result<Vec<Loss>, Failure> {
    if deploying.is_empty() && starting.is_empty() {
        return Ok(Vec::new());
    }
    let latest = KnownCluster::load(topology).latest.and_then(|latest| latest.in_place_of(topology).ok());
    let configs = hosts.each(|host| {
        let configs = host.agent.call(&ReadConfigs(host.deployment.clone()))?;
        let render = |topology: &Topology| Some(topology.server_properties(topology.node(&host.node.host)?));
        let written =
            configs.deployed.clone().or_else(|| latest.as_ref().and_then(render)).or_else(|| render(topology));
        let retention = retention_so_far(host.node.id, &configs, &written.unwrap_or_default(), deploying);
        let Configs { file, deployed, in_effect, .. } = configs;
        Ok(HostConfig {
            node: host.node.id,
            is_running: in_effect.is_some(),
            likely: in_effect.and_then(|it| it.text.or(deployed)).or(file.clone()),
            retention,
            file,
        })
    });
    let configs = configs.into_iter().collect::<Result<Vec<_>, _>>()?;
    // A new node takes over partitions from the others, so its file is compared with one of theirs.
    let Some(deployed) = configs.iter().position(|config| config.likely.is_some()) else { return Ok(Vec::new()) };

    let mut files = Vec::new();
    let mut closes_plaintext = false;
    let mut closes_registry = false;
    for node in topology.nodes.iter().filter(|node| node.is(Role::Broker)) {
        let own = configs.iter().find(|config| config.node == node.id);
        let before = own.and_then(|config| config.likely.as_ref());
        let is_stopped = own.is_some_and(|config| !config.is_running);
        let after = match own.and_then(|config| config.file.clone()) {
            _ if deploying.contains(&node.id) => topology.server_properties(node),
            Some(file) if restarting.contains(&node.id) || (is_stopped && starting.contains(&node.id)) => file,
            _ => continue,
        };
        let compared = own.filter(|config| config.likely.is_some()).unwrap_or(&configs[deployed]);
        files.push(FileChange {
            broker: node.id,
            before: compared.retention.clone(),
            after: retention_settings(&after),
        });
        let Some(before) = before else { continue };
        let stage = SecurityStage::of(&after);
        // A later check refuses to take a running node there in one step.
        let skips_stages =
            own.is_some_and(|config| config.is_running) && SecurityStage::of(before) == SecurityStage::Plaintext;
        closes_plaintext |=
            !skips_stages && SecurityStage::of(before) < SecurityStage::Secured && stage == SecurityStage::Secured;
        closes_registry |= has_registry(before)
            && SecurityStage::of(before) == SecurityStage::Plaintext
            && stage > SecurityStage::Plaintext;
    }
    files.retain(file_keeps_fewer);
    if (files.is_empty() && !closes_plaintext && !closes_registry) || !has_been_used(hosts)? {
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
    if closes_registry {
        let details = vec!["each serializer needs an https:// URL, the CA and a login".to_owned()];
        losses.extend(Loss::of(LossKind::PlaintextClients, "the schema registry stops serving plain HTTP", details));
    }
    Ok(losses)
}

struct HostConfig {
    node: i32,
    is_running: bool,
    file: Option<String>,
    /// What kqd most likely runs with, or else the file.
    likely: Option<String>,
    retention: Before,
}

/// The retention that has applied to the node's records until now. `written` is the file as kq last wrote it.
fn retention_so_far(node: i32, configs: &Configs, written: &str, deploying: &[i32]) -> Before {
    if let Some(in_effect) = &configs.in_effect {
        return in_effect.text.as_deref().map(retention_settings).map_or(Before::InEffectOn(node), Before::Known);
    }
    let in_file = retention_settings(configs.file.as_deref().unwrap_or(written));
    // The command that wrote a file has already asked about it.
    let is_edited = in_file != retention_settings(written);
    if is_edited && !deploying.contains(&node) {
        Before::Known(retention_settings(configs.last_run.as_deref().unwrap_or(written)))
    } else {
        Before::Known(in_file)
    }
}

fn retention_settings(config: &str) -> Vec<(String, String)> {
    let entries = parse_properties(config).unwrap_or_default().into_iter();
    entries.filter(|entry| is_retention_default(&entry.key)).map(|entry| (entry.key, entry.value)).collect()
}

fn has_registry(config: &str) -> bool {
    let is_on = |entry: &Entry| {
        entry.key == kq_config::declared!(Broker, "schema.registry.listener") && !entry.value.is_empty()
    };
    parse_properties(config).unwrap_or_default().iter().any(is_on)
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::service::InEffect;

    #[test]
    fn a_running_kqd_is_asked_if_its_file_has_changed() {
        let text = |hours: &str| format!("log.retention.hours={hours}");
        let unknown = Some(InEffect::default());
        let known = Some(InEffect { text: Some(text("5")), is_exact: true });
        for (in_effect, file, last_run, expected) in [
            (known, "1", None, Some("5")),
            (unknown, "1", Some("9000"), None),
            (None, "1", None, Some("168")),
            (None, "1", Some("1"), Some("1")),
            (None, "500", Some("9000"), Some("9000")),
            (None, "168", Some("9000"), Some("168")),
        ] {
            let configs =
                Configs { file: Some(text(file)), in_effect, last_run: last_run.map(text), ..Configs::default() };
            let expected =
                expected.map_or(Before::InEffectOn(1), |hours| Before::Known(retention_settings(&text(hours))));
            assert_eq!(retention_so_far(1, &configs, &text("168"), &[]), expected);
        }
    }
}
