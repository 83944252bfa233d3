//! The steps of a recovery that change data directories. They never count as done: a resumed recovery inspects the
//! hosts again, and plans only what is left.

use crate::agent::service::{
    self, CONFIG_MODE, Chown, ExportMetadata, FixOwnership, InspectData, RecoverQuorum, StoredData,
};
use crate::host::ConnectOptions;
use crate::plan::{HostContext, Step, start_agent_read_only};
use crate::sync::put;
use crate::topology::Node;
use kq_cli_base::failure::{Failure, Kind};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Checks under the hosts' locks that their data, by node ID, still belongs to the cluster and formation for which the
/// plan was made. Another operator may have recovered the cluster since.
pub(crate) struct IsUnchanged(pub BTreeMap<i32, StoredData>);

impl Step for IsUnchanged {
    fn title(&self) -> String {
        "Check that the plan still fits the data".to_owned()
    }

    fn done(&self, host: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        let origin = |stored: &StoredData| (stored.cluster_id.clone(), stored.copy().map(|copy| copy.formation));
        let stored = host.agent.call(&InspectData(host.deployment.clone()))?;
        if self.0.get(&host.node.id).map(origin) == Some(origin(&stored)) {
            return Ok(Some("unchanged".to_owned()));
        }
        let failure = Failure::new("DATA", "the node's cluster or formation has changed since the plan was made");
        Err(Failure { kind: Kind::Preflight, ..failure })
    }

    fn apply(&self, _: &mut HostContext<'_>) -> Result<String, Failure> {
        Ok(String::new())
    }
}

/// Moves the data of any cluster other than this one into a subdirectory.
pub(crate) struct SetAside {
    pub cluster_id: String,
}

impl Step for SetAside {
    fn title(&self) -> String {
        "Move the other cluster's data aside".to_owned()
    }

    fn done(&self, _: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        Ok(None)
    }

    fn apply(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        let request = service::SetAside { deployment: host.deployment.clone(), cluster_id: self.cluster_id.clone() };
        host.agent.call(&service::ReplaceClusterId(host.deployment.clone(), self.cluster_id.clone()))?;
        Ok(format!("kept in {}", host.agent.call(&request)?.join(", ")))
    }
}

/// Makes the first of `survivors` the only voter of a new quorum. Runs on that node.
pub(crate) struct RebuildQuorum {
    pub survivors: Vec<i32>,
    /// The node that has the latest metadata.
    pub source: Node,
    pub connect: ConnectOptions,
}

impl Step for RebuildQuorum {
    fn title(&self) -> String {
        format!("Rebuild the quorum from the metadata of {}", self.source.host)
    }

    fn done(&self, _: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        Ok(None)
    }

    fn apply(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        if self.source.id == host.node.id {
            return recover_quorum(host, &self.survivors, None);
        }
        let (mut agent, deployment) = start_agent_read_only(host.cluster, &self.source, self.connect)?;
        let export = ExportMetadata(deployment).fetch(&mut agent)?;
        let path = host.deployment.config().with_file_name("metadata-export");
        put(&mut host.agent, &path, &export, CONFIG_MODE)?;
        host.agent.call(&Chown { place: host.deployment.clone(), path: path.clone() })?;
        recover_quorum(host, &self.survivors, Some(path))
    }
}

/// Has a node give up its copy of the metadata, so that it fetches that of the rebuilt quorum. Runs on `survivors`
/// other than the first.
pub(crate) struct DropMetadata {
    pub survivors: Vec<i32>,
}

impl Step for DropMetadata {
    fn title(&self) -> String {
        "Save and drop the old metadata".to_owned()
    }

    fn done(&self, _: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        Ok(None)
    }

    fn apply(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        recover_quorum(host, &self.survivors, None)
    }
}

fn recover_quorum(host: &mut HostContext<'_>, survivors: &[i32], export: Option<PathBuf>) -> Result<String, Failure> {
    // If kqd needs a directory whose owner cannot be changed, it reports that itself.
    let _ = host.agent.call(&FixOwnership(host.deployment.clone()));
    host.agent.call(&RecoverQuorum { deployment: host.deployment.clone(), survivors: survivors.to_vec(), export })
}
