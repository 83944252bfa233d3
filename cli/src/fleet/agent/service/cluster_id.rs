//! Keeps the cluster's ID beside a host's configuration. kqd then forms no new cluster if it boots without its disks.

use super::prepare::replace_private;
use super::stored::{has_partitions, identity, log_dirs};
use super::{Deployment, http};
use crate::agent::{AgentRequest, Link};
use kq_cli_base::failure::Failure;
use serde::{Deserialize, Serialize};
use std::path::Path;

/// Request: record the ID of the cluster that the host's data belongs to, unless the host has recorded one. A host
/// without data gets an empty file, which kqd fills even if it first starts at a boot.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct KeepClusterId(pub Deployment);

impl AgentRequest for KeepClusterId {
    const NAME: &'static str = "keep-cluster-id";
    type Response = ();

    fn handle(self, _: &mut Link) -> Result<(), Failure> {
        let deployment = self.0;
        let recorded = std::fs::read_to_string(deployment.cluster_id_file()).ok();
        if recorded.as_ref().is_some_and(|id| !id.trim().is_empty()) || !deployment.config().exists() {
            return Ok(());
        }
        match formed_cluster(&deployment) {
            Some(id) => write(&deployment, &format!("{id}\n")),
            None if recorded.is_none() => write(&deployment, ""),
            None => Ok(()),
        }
    }
}

/// Request: record this ID in place of any other.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReplaceClusterId(pub Deployment, pub String);

impl AgentRequest for ReplaceClusterId {
    const NAME: &'static str = "replace-cluster-id";
    type Response = ();

    fn handle(self, _: &mut Link) -> Result<(), Failure> {
        write(&self.0, &format!("{}\n", self.1))
    }
}

/// The voters of a new quorum store a placeholder first. It is also the ID of a cluster that was formed before 0.3.0.
fn formed_cluster(deployment: &Deployment) -> Option<String> {
    let placeholder = http::settings(deployment).ok()?.cluster.new_cluster_id().map(|id| id.to_text());
    log_dirs(deployment).iter().map(Path::new).find_map(|dir| {
        let id = identity(dir)?.cluster_id;
        let is_formed = has_partitions(dir) || (kqd::has_metadata_log(dir) && Some(&id) != placeholder.as_ref());
        is_formed.then_some(id)
    })
}

fn write(deployment: &Deployment, text: &str) -> Result<(), Failure> {
    let path = deployment.cluster_id_file();
    replace_private(deployment, &path, text)
        .map_err(|error| Failure::new("FILE", format!("cannot write {}", path.display())).because(error))
}
