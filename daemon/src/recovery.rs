//! Reads a node's stored metadata, and rebuilds a quorum that has lost its majority. See [`kq_meta::recovery`].

mod zookeeper;

use crate::bootstrap::active_controller;
use crate::disk::metadata_dir::{forget_location, has_metadata_log, refuse_two_logs};
use crate::disk::{self, RealDisk, format};
use crate::input::read_bytes;
use crate::random::Random;
use kq_base::types::{NodeId, Uuid};
use kq_config::BrokerSettings;
use kq_meta::recovery::{MetadataSummary, RecoveringNode, StoredMetadata, rejoin_quorum};
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Maximum size of an export: that of a batch of metadata records.
const EXPORT_BYTES_MAX: u64 = 256 << 20;

/// Describes the metadata in these log directories, whether or not kqd runs. Returns `None` if they hold no entry of a
/// Raft quorum.
///
/// # Errors
/// The metadata cannot be read.
pub fn describe(log_dirs: &[String]) -> Result<Option<MetadataSummary>, String> {
    Ok(read(log_dirs)?.map(|stored| stored.summary().clone()))
}

/// The metadata in these log directories as one file. It holds the SCRAM credentials.
///
/// # Errors
/// There is no metadata, or it cannot be read.
pub fn export(log_dirs: &[String]) -> Result<Vec<u8>, String> {
    Ok(read(log_dirs)?.ok_or_else(|| no_metadata(log_dirs))?.export())
}

fn read(log_dirs: &[String]) -> Result<Option<StoredMetadata>, String> {
    read_with(log_dirs, StoredMetadata::read)
}

/// Calls `read` with the log directory that holds the metadata log, and its cluster id.
fn read_with<T>(
    log_dirs: &[String],
    read: impl FnOnce(&RealDisk, Uuid) -> Result<Option<T>, String>,
) -> Result<Option<T>, String> {
    let Some(dir) = metadata_dir(log_dirs) else { return Ok(None) };
    let Some(meta) = format::read(dir)? else { return Ok(None) };
    let failed = |why: String| format!("cannot read the metadata log in {}: {why}", dir.display());
    let id =
        Uuid::from_text(&meta.cluster_id).ok_or_else(|| failed("meta.properties has no valid cluster.id".into()))?;
    read(&RealDisk::open_root(dir).map_err(|error| failed(error.what))?, id).map_err(failed)
}

fn metadata_dir(log_dirs: &[String]) -> Option<&Path> {
    log_dirs.iter().map(Path::new).find(|dir| has_metadata_log(dir))
}

/// The node's directories, beginning with that of its only metadata log.
fn node_dirs(settings: &BrokerSettings) -> Result<Vec<String>, String> {
    let dirs = disk::storage_dirs(settings);
    refuse_two_logs(&dirs)?;
    Ok(dirs)
}

fn no_metadata(log_dirs: &[String]) -> String {
    format!("there is no metadata of a Raft quorum in {}", log_dirs.join(", "))
}

/// The output of `--describe-metadata`.
pub(crate) fn description(settings: &BrokerSettings) -> Result<String, String> {
    if settings.cluster.zookeeper.is_some() {
        return zookeeper::description(settings);
    }
    let dirs = node_dirs(settings)?;
    let summary = describe(&dirs)?.ok_or_else(|| no_metadata(&dirs))?;
    let MetadataSummary { cluster_id, first_formation, formation, term, index, voters, image, .. } = &summary;
    Ok(format!(
        "node: {}\ncluster id: {cluster_id}\nfirst formation: {first_formation}\nformation: {formation}\nterm: {term}\nindex: {index}\nwritten: {}\n\
         voters: {}\ntopics: {}",
        settings.node_id,
        time(summary.written_ms),
        list(voters),
        image.topics().count()
    ))
}

/// Carries out `--export-metadata`.
pub(crate) fn export_to(settings: &BrokerSettings, path: &Path) -> Result<String, String> {
    let bytes = match settings.cluster.zookeeper {
        Some(_) => zookeeper::export(settings)?,
        None => export(&node_dirs(settings)?)?,
    };
    write_private(path, &bytes)?;
    Ok(format!("exported the metadata of node {} to {}", settings.node_id, path.display()))
}

/// Carries out `--recover-quorum`, and returns what it did. The first of `survivors` becomes the only voter.
pub(crate) fn recover(settings: &BrokerSettings, survivors: &[NodeId], from: Option<&Path>) -> Result<String, String> {
    let id = settings.node_id;
    let voter = survivors[0];
    check_node(settings, survivors)?;
    if let Some(ensemble) = &settings.cluster.zookeeper {
        return zookeeper::recover(settings, ensemble, survivors, from);
    }
    let imported = from.filter(|_| id == voter).map(|path| import(path, StoredMetadata::import)).transpose()?;
    let dirs = &node_dirs(settings)?;
    let dir = Path::new(&dirs[0]);
    if id == voter && imported.is_none() && metadata_dir(dirs).is_none() {
        return Err(no_source(dirs));
    }
    let (disk, lock) = disk::lock_one(dir)?;
    // A node that drops its metadata does not need to read it.
    let own = read(dirs).or_else(|why| if id == voter && imported.is_none() { Err(why) } else { Ok(None) })?;
    let source =
        if id == voter { Some(imported.as_ref().or(own.as_ref()).ok_or_else(|| no_source(dirs))?) } else { None };
    if let Some(source) = source {
        let cluster_id = source.summary().cluster_id;
        if let Some(controller) = active_controller(settings, cluster_id) {
            return Err(format!(
                "cluster {cluster_id} has a working quorum, led by node {controller}, so nothing was changed (hint: \
                 start this node as usual; if it was not part of a recovery, list node {controller} first)"
            ));
        }
        claim_dir(settings, &disk, dir, cluster_id, own.is_some())?;
    }
    let Some(meta) = format::read(dir)? else {
        let has_data = dirs.iter().any(|other| format::read(Path::new(other)).is_ok_and(|meta| meta.is_some()));
        let lost = if has_data { "metadata" } else { "data" };
        // The recovery replaces the metadata, so the node may start without the directory that had it.
        dirs.iter().try_for_each(|other| forget_location(Path::new(other)))?;
        return Ok(format!("node {id} has no {lost}, so it needs no recovery: start it after node {voter}"));
    };
    if meta.node_id != id {
        return Err(format!("{} belongs to node {}, but node.id is {id}", dir.display(), meta.node_id));
    }
    let now = jiff::Timestamp::now();
    let mut lines = Vec::new();
    if let Some(own) = &own {
        lines.push(save_before_recovery(dir, id, now, &own.export())?);
    }
    let seed = Random::open()?.number()?;
    let node = RecoveringNode { id, directory: meta.directory_id, now: now.as_millisecond(), seed };
    let written = match source {
        Some(source) => source.rebuild_quorum(&disk, node, survivors),
        None => rejoin_quorum(&disk, node, voter),
    };
    written.map_err(|error| format!("cannot write the metadata log: {} (hint: run the command again)", error.what))?;
    drop(lock);
    lines.push(match source.map(StoredMetadata::summary) {
        Some(summary) => format!(
            "node {id} is the only voter of cluster {}; metadata changes after {} are lost\nstart it first, and then \
             the other nodes",
            summary.cluster_id,
            time(summary.written_ms)
        ),
        None => format!("node {id} keeps its partitions and will fetch the metadata: start it after node {voter}"),
    });
    Ok(lines.join("\n"))
}

/// Keeps an export of the metadata that a recovery replaces. Returns a line for the operator.
fn save_before_recovery(dir: &Path, id: NodeId, now: jiff::Timestamp, export: &[u8]) -> Result<String, String> {
    let path = dir.join(format!("metadata-before-recovery-{}", now.strftime("%Y%m%dT%H%M%S%.3fZ")));
    write_private(&path, export)?;
    Ok(format!("saved the metadata of node {id} as {}", path.display()))
}

fn check_node(settings: &BrokerSettings, survivors: &[NodeId]) -> Result<(), String> {
    let id = settings.node_id;
    let cluster = &settings.cluster;
    if !cluster.is_cluster() {
        return Err("this node has no Raft quorum to recover (hint: pass the configuration that it runs with)".into());
    }
    if !survivors.contains(&id) {
        return Err(format!(
            "this is node {id}, which is not in the list {} (hint: list every node that still has its data)",
            list(survivors)
        ));
    }
    if id == survivors[0] && !cluster.roles.controller && cluster.zookeeper.is_none() {
        return Err(format!(
            "node {id} is not a controller, so it cannot be first in the list (hint: run kqd --export-metadata FILE \
             here, list a controller first, and pass it the file with --recover-from)"
        ));
    }
    Ok(())
}

fn no_source(log_dirs: &[String]) -> String {
    format!("{} (hint: list the node with the latest metadata first, or pass --recover-from)", no_metadata(log_dirs))
}

fn import<T>(path: &Path, decode: impl FnOnce(&[u8]) -> Result<T, String>) -> Result<T, String> {
    let bytes = read_bytes(path, EXPORT_BYTES_MAX).map_err(|error| error.to_string());
    bytes.and_then(|bytes| decode(&bytes)).map_err(|why| {
        format!("cannot recover from {}: {why} (hint: copy a file of kqd --export-metadata unchanged)", path.display())
    })
}

/// Checks that a directory belongs to the recovered cluster, and formats it if it belongs to none.
fn claim_dir(
    settings: &BrokerSettings,
    disk: &RealDisk,
    dir: &Path,
    id: Uuid,
    has_metadata: bool,
) -> Result<(), String> {
    let is_placeholder = |text: &str| !has_metadata && Uuid::from_text(text) == settings.cluster.new_cluster_id();
    match format::read(dir)? {
        None => format::write_meta(disk, dir, id, settings.node_id),
        // The next start replaces a placeholder.
        Some(meta) if meta.cluster_id == id.to_text() || is_placeholder(&meta.cluster_id) => Ok(()),
        Some(meta) => Err(format!(
            "{} belongs to cluster {}, but the metadata to cluster {id} (hint: if this node has formed a new cluster \
             after it lost its disk, move its log directories away)",
            dir.display(),
            meta.cluster_id
        )),
    }
}

/// Creates a file that only its owner can read, and syncs it.
fn write_private(path: &Path, bytes: &[u8]) -> Result<(), String> {
    let file = File::options().write(true).create_new(true).mode(0o600).open(path);
    let written = file.and_then(|mut file| file.write_all(bytes).and_then(|()| file.sync_all()));
    written.map_err(|error| format!("cannot write {}: {error}", path.display()))
}

fn list(ids: &[NodeId]) -> String {
    ids.iter().map(NodeId::to_string).collect::<Vec<_>>().join(",")
}

fn time(ms: i64) -> String {
    jiff::Timestamp::from_millisecond(ms).map_or_else(|_| ms.to_string(), |time| time.to_string())
}
