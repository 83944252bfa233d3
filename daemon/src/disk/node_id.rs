//! Changes the node id of log directories that hold no partitions. This lets an operator correct an id that was copied
//! from another host, with the configuration file or with the directory itself.

use super::RealDisk;
use super::log_dirs::LockedDir;
use kq_base::types::{NodeId, Uuid};
use kq_config::BrokerSettings;
use kq_log::checkpoint::{CLEAN_SHUTDOWN, CLEANED, HIGH_WATERMARKS, LOG_STARTS, MetaProperties, RECOVERY_POINTS};
use kq_log::{Disk, DiskErrorKind, DiskResult, METADATA_FILE, parse_dir_name};
use kq_meta::METADATA_TOPIC;
use std::path::Path;

/// The kinds of logs in a node's directories.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Contents {
    /// Includes partitions that were set aside or are being moved.
    pub has_partitions: bool,
    pub has_metadata_log: bool,
}

impl Contents {
    pub(crate) fn of(dirs: &[LockedDir]) -> Result<Contents, String> {
        let mut contents = Contents::default();
        let metadata = metadata_dir_name();
        for dir in dirs {
            let names = dir.disk.list("").map_err(|error| error.what)?;
            let is_partition = |name: &String| {
                let is_log = parse_dir_name(name).is_some() || dir.path.join(name).join(METADATA_FILE).exists();
                is_log && !name.starts_with(&metadata) && dir.disk.is_dir(name)
            };
            contents.has_partitions |= names.iter().any(is_partition);
            contents.has_metadata_log |= names.contains(&metadata);
        }
        Ok(contents)
    }
}

fn metadata_dir_name() -> String {
    format!("{METADATA_TOPIC}-0")
}

/// Checks that this node may take over directories of which `path` belongs to node `owner`. `is_complete` is false if
/// a directory is unusable, and may therefore hold partitions.
pub(super) fn check_change(
    settings: &BrokerSettings,
    path: &Path,
    owner: NodeId,
    contents: Contents,
    is_complete: bool,
) -> Result<(), String> {
    let cluster = &settings.cluster;
    let node = settings.node_id;
    // A dedicated controller never has partitions, and no other node may have the metadata of a sole voter.
    let can_fetch_metadata = cluster.zookeeper.is_some() || (cluster.roles.broker && cluster.founders(node) != [node]);
    if is_complete && !contents.has_partitions && (can_fetch_metadata || !contents.has_metadata_log) {
        return Ok(());
    }
    let if_copied = match cluster.is_cluster() {
        true => "; if the directory is a copy of that node's, empty it instead",
        false => "",
    };
    Err(format!(
        "the log directory {} belongs to node {owner}, but node.id is {node} (hint: set node.id = {owner}{if_copied})",
        path.display()
    ))
}

/// Gives a directory to this node, under a new directory id because it may be a copy. `meta.properties` is written
/// last, so that the next start repeats an interrupted change.
pub(super) fn change(
    disk: &RealDisk,
    meta: &mut MetaProperties,
    settings: &BrokerSettings,
    directory_id: Uuid,
) -> DiskResult<()> {
    let metadata = metadata_dir_name();
    // A Raft log holds the former node's votes. It is renamed, and the node joins as it does with a replaced disk.
    if settings.cluster.zookeeper.is_none() && disk.is_dir(&metadata) {
        for name in [CLEAN_SHUTDOWN, RECOVERY_POINTS, LOG_STARTS, CLEANED, HIGH_WATERMARKS] {
            disk.remove(name)
                .or_else(|error| if error.kind == DiskErrorKind::NotFound { Ok(()) } else { Err(error) })?;
        }
        disk.sync_dir("")?;
        disk.rename(&metadata, &format!("{metadata}.{}.old", meta.directory_id))?;
        disk.sync_dir("")?;
    }
    meta.node_id = settings.node_id;
    meta.directory_id = directory_id;
    meta.write(disk)
}
