//! Identifies the files that belong to kq or kqd. A cluster's directories may predate it and contain unrelated files.

use super::Deployment;
use kq_config::REMOTE_CACHE_DIR;
use kq_log::checkpoint::{CLEAN_SHUTDOWN, META_PROPERTIES, WRITE_AHEAD_PREFIX};
use kq_log::{METADATA_FILE, is_deleted_dir, parse_dir_name};
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Prefix of the file in which `kqd --recover-quorum` saves the old metadata.
const METADATA_BACKUP: &str = "metadata-before-recovery-";

/// Whether this entry of a data directory was created by kqd.
pub(crate) fn is_data(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let name = name.strip_suffix(".tmp").unwrap_or(&name);
    let of_partition = parse_dir_name(name).is_some() && path.join(METADATA_FILE).is_file();
    let file = name.ends_with("-checkpoint")
        || name.starts_with(".kq_")
        || name.starts_with(WRITE_AHEAD_PREFIX)
        || [META_PROPERTIES, CLEAN_SHUTDOWN, ".lock"].contains(&name);
    of_partition || is_deleted_dir(name) || file || name == REMOTE_CACHE_DIR || name.starts_with(METADATA_BACKUP)
}

/// Whether this entry of the server log directory was written by kqd.
pub(crate) fn is_log(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.starts_with("server.log") || name.starts_with("kqd.err")
}

fn is_deployed(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default();
    ["releases", "config", "current", "current.partial", "downloads", "targets"].iter().any(|own| name == *own)
}

/// Finds an entry in one of the deployment's directories that belongs to neither kq nor kqd.
///
/// # Errors
/// The directory cannot be read.
pub(crate) fn find_foreign_entry(deployment: &Deployment, directory: &Path) -> io::Result<Option<PathBuf>> {
    let of_data = deployment.storage_dirs().iter().any(|dir| dir == directory);
    let of_log = deployment.log_dir == directory;
    let below = |path: &Path| deployment.directories().any(|own| own.starts_with(path));
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let ours = of_data && is_data(&path)
            || of_log && is_log(&path)
            || deployment.deploy_dir == directory && is_deployed(&path)
            || below(&path)
            || path.ends_with("lost+found");
        if !ours {
            return Ok(Some(path));
        }
    }
    Ok(None)
}
