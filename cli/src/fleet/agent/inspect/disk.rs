//! The file system of a directory, and the cluster and node that it belongs to.

use kq::log::checkpoint::META_PROPERTIES;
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
}

pub fn inspect(path: PathBuf) -> Disk {
    let there = path.ancestors().find(|path| path.is_dir()).unwrap_or(Path::new("/"));
    let there = fs::canonicalize(there).unwrap_or_else(|_| there.to_owned());
    let room = statvfs(&there).ok();
    let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let (mount, kind) = mount_of(&there, &mounts).unwrap_or_default();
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
        path,
    }
}

/// The deepest mount point that contains `path`, and its type. Of several mounts at one point, the last wins.
fn mount_of(path: &Path, mounts: &str) -> Option<(PathBuf, String)> {
    let mount = |line: &str| {
        let (left, right) = line.split_once(" - ")?;
        let point = left.split(' ').nth(4)?.replace("\\040", " ");
        path.starts_with(&point).then(|| (PathBuf::from(point), right.split(' ').next().unwrap_or_default().to_owned()))
    };
    mounts.lines().filter_map(mount).max_by_key(|(point, _)| point.components().count())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_deepest_mount_is_found() {
        let mounts = "22 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw\n\
                      30 22 8:2 / /data rw - xfs /dev/sdb1 rw\n31 22 0:5 / /data/my\\040disk rw - tmpfs none rw\n";
        let check = |path: &str, want: (&str, &str)| {
            let (point, kind) = mount_of(Path::new(path), mounts).unwrap();
            assert_eq!((point.to_str().unwrap(), kind.as_str()), want);
        };
        check("/data/kq", ("/data", "xfs"));
        check("/database", ("/", "ext4"));
        check("/data/my disk/x", ("/data/my disk", "tmpfs"));
    }
}
