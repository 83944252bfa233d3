//! Finds the directories in which a host has deployments. With an edited `deploy_dir`, a command would otherwise take a
//! running cluster for one that was never deployed.

use super::edits::{REDEPLOY_HINT, unsupported};
use crate::agent::daemons::Daemons;
use crate::agent::service::{CONFIG, Config, Deployment, InspectData};
use crate::host::Agent;
use crate::known_cluster::KnownCluster;
use crate::topology::{DEPLOY_DIR, Topology, cluster_of};
use kq_base::collections::CollectSet;
use kq_cli_base::failure::Failure;
use kq_config::{parse_properties, setting};
use std::collections::BTreeSet;
use std::path::PathBuf;

/// The default `deploy_dir`, and that of each running kqd.
pub(super) fn candidates(agent: &mut Agent) -> Result<BTreeSet<PathBuf>, Failure> {
    let daemons = agent.call(&Daemons)?;
    let configs = daemons.iter().filter_map(|daemon| daemon.command.split_once(" --config "));
    let running = configs.filter_map(|(_, rest)| Some(rest.split_once(CONFIG)?.0.trim_end_matches('/')));
    Ok(running.chain([DEPLOY_DIR]).map(PathBuf::from).collect_set())
}

/// The refusal of the file, if the node has data and is deployed in another directory than that of `wanted`. Another
/// cluster of the same name has its own file and its own data directories.
pub(super) fn refusal(topology: &Topology, agent: &mut Agent, wanted: &Deployment) -> Option<Failure> {
    let mut recorded = BTreeSet::new();
    for deployed in KnownCluster::revisions_of_file(topology).iter().filter_map(|revision| revision.topology().ok()) {
        recorded.insert(PathBuf::from(deployed.get("global", "deploy_dir").unwrap_or(DEPLOY_DIR)));
    }

    let found = candidates(agent).unwrap_or_default();
    let dir = found.union(&recorded).find(|dir| {
        let other = Deployment { deploy_dir: dir.to_path_buf(), ..wanted.clone() };
        let Ok(Some(config)) = agent.call(&Config(other.clone())) else { return false };
        let data_dirs = log_dirs(&config);
        let shares_data = data_dirs.iter().any(|data| wanted.data_dirs.contains(data));
        let is_same = cluster_of(&config) == Some(topology.name.as_str()) && (shares_data || recorded.contains(*dir));
        let request = InspectData(Deployment { data_dirs, ..other });
        is_same && agent.call(&request).is_ok_and(|stored| stored.cluster_id.is_some())
    })?;
    let reason = format!("cluster {} is deployed in {}", topology.name, dir.display());
    Some(unsupported(topology, "deploy_dir", &reason).hint(REDEPLOY_HINT))
}

fn log_dirs(config: &str) -> Vec<PathBuf> {
    let entries = parse_properties(config).unwrap_or_default();
    let dirs = entries.iter().rfind(|entry| entry.key == kq_config::declared!(Broker, "log.dirs"));
    dirs.into_iter().flat_map(|dirs| setting::list(&dirs.value)).map(PathBuf::from).collect()
}
