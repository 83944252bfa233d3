//! The ID of each cluster that was started from this machine. It shows that a cluster existed even if none of its data
//! can be reached.

use crate::client::profile::{config_home, write_private};
use crate::failure::Failure;
use crate::fleet::topology::Topology;
use crate::output::Ui;
use serde::{Deserialize, Serialize};
use std::fs;
use std::io;
use std::path::PathBuf;

#[derive(PartialEq, Eq, Serialize, Deserialize)]
struct Record {
    id: String,
    /// `HOST:DEPLOY_DIR` of each node. A cluster of the same name that shares none of them is another cluster.
    locations: Vec<String>,
}

/// The file that holds the record.
pub fn path(topology: &Topology) -> PathBuf {
    config_home().join("clusters").join(format!("{}.id.json", topology.name))
}

/// The recorded ID of the cluster, if any.
pub fn load(topology: &Topology) -> Option<String> {
    read(topology).map(|record| record.id)
}

/// Records the ID and the current hosts of the cluster. A failure is only a warning, because the hosts' data still
/// shows that the cluster exists.
pub fn save(ui: &Ui, topology: &Topology, id: &str) {
    let (record, path) = (Record { id: id.to_owned(), locations: locations(topology) }, path(topology));
    let write = || -> io::Result<()> {
        fs::create_dir_all(path.with_file_name(""))?;
        write_private(&path, &serde_json::to_vec(&record)?)
    };
    if read(topology).as_ref() != Some(&record)
        && let Err(error) = write()
    {
        ui.warn(format!("cannot record the cluster's ID in {}: {error}", path.display()));
    }
}

/// Deletes the record, so that the hosts may form a new cluster.
///
/// # Errors
/// The file cannot be removed.
pub fn clear(topology: &Topology) -> Result<(), Failure> {
    if read(topology).is_none() {
        return Ok(());
    }
    let path = path(topology);
    fs::remove_file(&path)
        .map_err(|error| Failure::new("REMOVE", format!("cannot remove {}", path.display())).because(error))
}

fn read(topology: &Topology) -> Option<Record> {
    let record: Record = serde_json::from_slice(&fs::read(path(topology)).ok()?).ok()?;
    locations(topology).iter().any(|location| record.locations.contains(location)).then_some(record)
}

fn locations(topology: &Topology) -> Vec<String> {
    topology.nodes.iter().map(|node| format!("{}:{}", node.host, topology.global.deploy_dir.display())).collect()
}
