//! The links to `kq` in a release's `bin` directory. Up to 0.5.0, they included Kafka's scripts. `LINKS` lists their
//! paths, one per line. That file is in the manifest, so the signature covers it. Every link has the same target.

use super::home::{cannot, sync};
use super::{Home, Manifest};
use kq_cli_base::failure::Failure;
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, utimensat};
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

/// The file name of the list in a release.
pub(crate) const FILE: &str = "LINKS";
/// The target of every link, relative to `bin`.
pub(crate) const TARGET: &str = "kq";
/// Maximum size of the list in bytes.
const BYTES_MAX: u64 = 1 << 20;

/// The commands that are links, so that a copy in another directory works too.
pub const NAMES: &[&str] = &["xcall.sh", "xsync"];

/// The links of this kq's release.
pub(crate) fn own_paths() -> Vec<String> {
    NAMES.iter().map(|name| format!("bin/{name}")).collect()
}

/// The contents of `LINKS` for this kq's release.
pub(crate) fn own_list() -> String {
    own_paths().join("\n") + "\n"
}

/// The links of the release in `dir`, whose files have been verified. Another release may have other links than this
/// kq, or none.
///
/// # Errors
/// The list cannot be read, or a link is outside `bin` or would replace a file.
pub(crate) fn listed(dir: &Path, manifest: &Manifest) -> Result<Vec<String>, Failure> {
    if !manifest.files.contains_key(FILE) {
        return Ok(Vec::new());
    }
    let file = dir.join(FILE);
    let list = kq_connect::input::read_bytes(&file, BYTES_MAX).map_err(|error| cannot("read", &file, &error))?;
    let is_plain = |name: &str| {
        name.starts_with(|c: char| c.is_ascii_alphanumeric())
            && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-".contains(&b))
    };
    let check = |path: &str| match path.strip_prefix("bin/").is_some_and(is_plain) && !manifest.files.contains_key(path)
    {
        true => Ok(path.to_owned()),
        false => Err(Failure::new("ARCHIVE", format!("{FILE}: `{}` is not a valid link", kq_config::excerpt(path)))
            .hint("do not use this release; pack it again with `kq release pack`")),
    };
    String::from_utf8_lossy(&list).lines().map(check).collect()
}

/// Creates the links that are missing, and returns whether there were any.
///
/// # Errors
/// A link cannot be created.
pub(crate) fn create(dir: &Path, paths: &[String]) -> Result<bool, Failure> {
    let missing: Vec<_> = paths.iter().map(|path| dir.join(path)).filter(|link| !link.is_symlink()).collect();
    // A fixed time lets a later copy to the hosts see the links as unchanged.
    let epoch = Timespec { tv_sec: 0, tv_nsec: 0 };
    let times = Timestamps { last_access: epoch, last_modification: epoch };
    for link in &missing {
        symlink(TARGET, link)
            .and_then(|()| utimensat(CWD, link.as_path(), &times, AtFlags::SYMLINK_NOFOLLOW).map_err(io::Error::from))
            .map_err(|error| cannot("create", link, &error))?;
    }
    if missing.is_empty() {
        return Ok(false);
    }
    let bin = dir.join("bin");
    sync(&bin).map(|()| true).map_err(|error| cannot("sync", &bin, &error))
}

/// The first link that was replaced by a file or has another target. A missing link is not reported, because kq 0.1.0
/// installs a release without them.
pub(crate) fn first_replaced(dir: &Path, manifest: &Manifest) -> Option<String> {
    let Ok(paths) = listed(dir, manifest) else { return Some(FILE.to_owned()) };
    paths.into_iter().find(|path| match fs::read_link(dir.join(path)) {
        Ok(target) => target != Path::new(TARGET),
        Err(error) => error.kind() != ErrorKind::NotFound,
    })
}

/// Links the commands that people type into `dir`, so that they run the active release of `home`. Returns the paths
/// that are kept because they belong to something else.
///
/// # Errors
/// A link cannot be created.
pub fn link_commands(home: &Home, dir: &Path) -> Result<Vec<PathBuf>, Failure> {
    let bin = std::path::absolute(home.dir()).map_err(|error| cannot("find", home.dir(), &error))?.join("current/bin");
    fs::create_dir_all(dir).map_err(|error| cannot("create", dir, &error))?;
    let mut kept = Vec::new();
    for name in ["kq", "xcall.sh", "xsync"] {
        // The target is kq in each case, because an older release may lack a script.
        let link = dir.join(name);
        let target = bin.join(TARGET);
        match symlink(&target, &link) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(cannot("create", &link, &error)),
            _ if fs::read_link(&link).is_ok_and(|existing| existing == target) => {}
            _ => kept.push(link),
        }
    }
    Ok(kept)
}
