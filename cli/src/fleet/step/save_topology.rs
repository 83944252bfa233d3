//! Step: change the nodes in the topology file, on the operator's machine.

use crate::plan::{HostContext, Step, TopologyChange};
use crate::topology::Edit;
use kq_cli_base::failure::Failure;

/// Edits the topology file and updates the cluster's profile. It is a step so that it happens under the hosts' locks.
pub(crate) struct SaveTopology(pub Edit);

impl Step for SaveTopology {
    fn title(&self) -> String {
        "Update the topology file and the profile".to_owned()
    }

    fn topology_change(&self) -> Option<TopologyChange> {
        Some(TopologyChange::Saves)
    }

    fn done(&self, _: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        Ok(None)
    }

    fn apply(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        let topology = self.0.save(&host.cluster.path)?;
        topology.save_profile()?;
        Ok(format!("{} on this machine lists {} nodes", topology.path.display(), topology.nodes.len()))
    }
}
