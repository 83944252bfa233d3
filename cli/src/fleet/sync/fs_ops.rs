//! File system operations on individual entries on a host.

use super::entry::{Kind, Meta};
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, UTIME_OMIT, utimensat};
use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::Path;

/// Runs `work`, creating the parent directory of `path` and retrying if it is missing.
pub(crate) fn with_parent<T>(path: &Path, mut work: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    match work() {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            fs::create_dir_all(path.parent().unwrap_or(Path::new("/")))?;
            work()
        }
        done => done,
    }
}

/// Creates a directory. Its final permissions are set later, after its contents have been written.
pub(crate) fn make_folder(path: &Path) -> io::Result<()> {
    if fs::symlink_metadata(path).is_ok_and(|there| !there.is_dir()) {
        fs::remove_file(path)?;
    }
    with_parent(path, || fs::DirBuilder::new().mode(0o700).create(path))
}

/// Sets the permissions and modification time.
pub(crate) fn touch(path: &Path, kind: &Kind, meta: &Meta) -> io::Result<()> {
    if !matches!(kind, Kind::Link(_)) {
        fs::set_permissions(path, Permissions::from_mode(meta.mode))?;
    }
    let last_access = Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT };
    let last_modification = Timespec { tv_sec: meta.mtime_s, tv_nsec: meta.mtime_ns.into() };
    Ok(utimensat(CWD, path, &Timestamps { last_access, last_modification }, AtFlags::SYMLINK_NOFOLLOW)?)
}

/// Removes a path recursively, without following symlinks.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    if fs::symlink_metadata(path)?.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }
}
