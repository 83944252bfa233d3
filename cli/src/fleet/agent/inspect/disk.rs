//! The file system of a directory, and the cluster and node that it belongs to.

use kq_connect::mounts::Mount;
use kq_log::checkpoint::META_PROPERTIES;
use rustix::fs::statvfs;
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::{Path, PathBuf};

/// A directory that kqd writes to. If it does not exist, the file system fields describe its nearest existing ancestor.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Disk {
    pub path: PathBuf,
    /// Space available to unprivileged users.
    pub free_bytes: u64,
    pub total_bytes: u64,
    /// File system type, as shown by `mount`: ext4, xfs, …
    pub kind: String,
    /// The mount point.
    pub mount: PathBuf,
    /// `cluster.id` from `meta.properties`, if present.
    pub cluster: Option<String>,
    /// `node.id` from `meta.properties`, if present.
    pub node: Option<i32>,
    /// Whether the directory holds the data of Apache Kafka.
    pub is_foreign: bool,
    /// Whether kqd stores partitions or the metadata log there.
    pub is_for_logs: bool,
}

pub(crate) fn inspect(path: PathBuf) -> Disk {
    let there = path.ancestors().find(|path| path.is_dir()).unwrap_or(Path::new("/"));
    let there = fs::canonicalize(there).unwrap_or_else(|_| there.to_owned());
    let room = statvfs(&there).ok();
    let Mount { point: mount, kind, .. } = Mount::of(&there, Path::new("/proc/self")).unwrap_or_default();
    let meta = fs::read_to_string(path.join(META_PROPERTIES)).unwrap_or_default();
    let value = |key: &str| meta.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
    Disk {
        free_bytes: room.as_ref().map_or(0, |room| room.f_bavail * room.f_frsize),
        total_bytes: room.map_or(0, |room| room.f_blocks * room.f_frsize),
        kind,
        mount,
        cluster: value("cluster.id").map(str::to_owned),
        node: value("node.id").and_then(|id| id.trim().parse().ok()),
        is_foreign: kqd::refuse_foreign(&path).is_err(),
        is_for_logs: false,
        path,
    }
}
