//! The recorded ID of a cluster. It shows that the cluster existed even if none of its data can be reached.

use crate::known_cluster::KnownCluster;
use crate::topology::Topology;
use kq_cli_base::report::Reporter;

/// The ID that this machine has recorded, or else the one in the hosts' latest revision.
pub fn load(topology: &Topology) -> Option<String> {
    let known = KnownCluster::load(topology);
    known.id.or_else(|| known.latest?.cluster_id)
}

/// Records the ID. A failure is only a warning, because the hosts' data still shows that the cluster exists.
pub fn save(reporter: &dyn Reporter, topology: &Topology, id: &str) {
    if let Err(failure) = KnownCluster::update(topology, |known| known.id = Some(id.to_owned())) {
        reporter.warn(&format!("the cluster's ID is not recorded: {failure}"));
    }
}
