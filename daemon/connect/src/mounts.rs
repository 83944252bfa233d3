//! The mount that a path is on, from `/proc/PID/mountinfo`.

use std::path::{Path, PathBuf};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mount {
    pub point: PathBuf,
    /// The type of the file system, as `mount` shows it.
    pub kind: String,
    /// The directory of the file system that is mounted.
    root: String,
    source: String,
}

impl Mount {
    /// The mount of `path`, or of its nearest existing ancestor. `process` is a directory in `/proc`.
    pub fn of(path: &Path, process: &Path) -> Option<Mount> {
        let real = path.ancestors().find_map(|path| std::fs::canonicalize(path).ok())?;
        deepest(&real, &std::fs::read_to_string(process.join("mountinfo")).ok()?)
    }

    /// What is mounted, such as `/dev/sda1`.
    pub fn source(&self) -> &str {
        &self.source
    }

    /// Whether this is the `/tmp` or `/var/tmp` of a unit with `PrivateTmp`, which systemd deletes when the unit stops.
    pub fn is_private_tmp(&self) -> bool {
        self.root.contains("/systemd-private-")
    }
}

/// Of several mounts at one point, the last wins.
fn deepest(path: &Path, mounts: &str) -> Option<Mount> {
    let mount = |line: &str| {
        let (left, right) = line.split_once(" - ")?;
        let mut fields = left.split(' ').skip(3).map(|field| field.replace("\\040", " "));
        let root = fields.next()?;
        let point = PathBuf::from(fields.next()?);
        let mut words = right.split(' ').map(str::to_owned);
        let kind = words.next()?;
        let source = words.next()?;
        path.starts_with(&point).then_some(Mount { point, kind, root, source })
    };
    mounts.lines().filter_map(mount).max_by_key(|mount| mount.point.components().count())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_deepest_mount_is_found() {
        let mounts = "22 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw\n\
                      30 22 8:2 / /data rw - xfs /dev/sdb1 rw\n31 22 0:5 / /data/my\\040disk rw - tmpfs none rw\n\
                      32 22 8:1 /var/tmp/systemd-private-1f-kqd.service-a/tmp /var/tmp rw - ext4 /dev/sda1 rw\n";
        let check = |path: &str, expected: (&str, &str, bool)| {
            let mount = deepest(Path::new(path), mounts).unwrap();
            assert_eq!((mount.point.to_str().unwrap(), mount.kind.as_str(), mount.is_private_tmp()), expected);
        };
        check("/data/kq", ("/data", "xfs", false));
        check("/database", ("/", "ext4", false));
        check("/data/my disk/x", ("/data/my disk", "tmpfs", false));
        check("/var/tmp/kq", ("/var/tmp", "ext4", true));
    }
}
