//! Formats log directories before the first start, for `kafka-storage.sh`. kqd formats new directories itself, so this
//! is only needed to choose the cluster id, the feature levels or the first SCRAM users.

use super::lock::refuse_foreign;
use super::log_dirs::lock_one;
use super::{RealDisk, initial_features, initial_users};
use crate::random::Random;
use aws_lc_rs::digest::{SHA256, digest};
use kq_base::types::{NodeId, Uuid};
use kq_config::excerpt;
use kq_log::checkpoint::MetaProperties;
use kq_meta::{InitialCredential, InitialFeatures};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// The longest text that names a cluster.
const CLUSTER_NAME_BYTES_MAX: usize = 255;

/// The id of the cluster with this name: the UUID that it spells, or else one that is derived from it. Kafka takes any
/// text as a cluster id, whereas kq stores a UUID.
///
/// # Errors
/// The name is blank, is too long or contains a control character.
pub fn named_id(name: &str) -> Result<Uuid, String> {
    if name.trim().is_empty() || name.len() > CLUSTER_NAME_BYTES_MAX || name.contains(char::is_control) {
        return Err(format!(
            "`{}` is not a cluster ID, which is one line of 1 to {CLUSTER_NAME_BYTES_MAX} bytes (hint: \
             kafka-storage.sh random-uuid)",
            excerpt(name)
        ));
    }
    Ok(Uuid::from_text(name).filter(|id| !id.is_zero()).unwrap_or_else(|| {
        let mut bytes = [0; 16];
        bytes.copy_from_slice(&digest(&SHA256, name.as_bytes()).as_ref()[..16]);
        // The text must not start with a dash, which tools would parse as a flag.
        bytes[0] &= 0x7f;
        Uuid(bytes)
    }))
}

/// Generates a cluster id.
///
/// # Errors
/// `/dev/urandom` cannot be read.
pub fn random_id() -> Result<Uuid, String> {
    Random::open()?.id()
}

/// Reads a directory's `meta.properties`. Returns `None` if the directory is missing or not formatted.
///
/// # Errors
/// The file is unreadable or malformed, or Apache Kafka has used the directory.
pub fn read(dir: &Path) -> Result<Option<MetaProperties>, String> {
    if !dir.exists() {
        return Ok(None);
    }
    refuse_foreign(dir)?;
    let meta = RealDisk::open_root(dir).and_then(|disk| MetaProperties::read(&disk));
    meta.map_err(|error| format!("{}: {}", dir.display(), error.what))
}

/// Creates a directory if it is missing, and writes its `meta.properties`.
///
/// # Errors
/// The directory is already formatted, is in use or cannot be written, or Apache Kafka has used it.
pub fn write(dir: &Path, cluster_id: Uuid, node_id: NodeId) -> Result<(), String> {
    write_with_users(dir, cluster_id, node_id, &[])
}

/// Like [`write()`], and stores SCRAM users for the node to create when it becomes the controller.
///
/// # Errors
/// See [`write()`].
pub(crate) fn write_with_users(
    dir: &Path,
    cluster_id: Uuid,
    node_id: NodeId,
    users: &[InitialCredential],
) -> Result<(), String> {
    write_with_features(dir, cluster_id, node_id, users, &InitialFeatures::default())
}

/// Like [`write_with_users`], and stores the feature levels of a new cluster.
///
/// # Errors
/// See [`write()`].
pub fn write_with_features(
    dir: &Path,
    cluster_id: Uuid,
    node_id: NodeId,
    users: &[InitialCredential],
    features: &InitialFeatures,
) -> Result<(), String> {
    if read(dir)?.is_some() {
        return Err(format!("the log directory {} is already formatted", dir.display()));
    }
    let (disk, _lock) = lock_one(dir)?;
    // These files come first, so that a formatted directory always has them.
    initial_users::write(dir, users)?;
    initial_features::write(dir, features)?;
    write_meta(&disk, dir, cluster_id, node_id)
}

/// Writes the `meta.properties` of a new directory that the caller has locked.
pub(crate) fn write_meta(disk: &RealDisk, dir: &Path, cluster_id: Uuid, node_id: NodeId) -> Result<(), String> {
    let meta = MetaProperties { cluster_id: cluster_id.to_text(), node_id, directory_id: random_id()? };
    meta.write(disk).map_err(|error| format!("{}: {}", dir.display(), error.what))
}

/// Replaces a file with one that only its owner can read. Without text, there is no file.
pub(super) fn replace_file(path: &Path, text: &str) -> Result<(), String> {
    let failed = |error: io::Error| format!("cannot write {}: {error}", path.display());
    // An existing file would keep its mode.
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(failed(error)),
        _ if text.is_empty() => return Ok(()),
        _ => {}
    }
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(path).map_err(failed)?;
    file.write_all(text.as_bytes()).and_then(|()| file.sync_all()).map_err(failed)
}
