//! Opens the log directories: creates missing ones, locks them, and checks that they belong to this node. A node that
//! has run before starts without an unusable directory (KIP-112), unless it holds the metadata log.

use super::lock::{OpenError, lock, refuse_foreign};
use super::metadata_dir::{self, Location};
use super::real::METADATA_DIR_MODE;
use super::{RealDisk, node_id, tmpfs};
use kq_base::types::{NodeId, Uuid};
use kq_config::BrokerSettings;
use kq_connect::mounts::Mount;
use kq_log::checkpoint::{
    CLEANED, HIGH_WATERMARKS, LOG_STARTS, META_PROPERTIES, MetaProperties, RECOVERY_POINTS, read_offsets,
};
use kq_log::{Disk, DiskError, DiskErrorKind, parse_dir_name};
use kq_meta::METADATA_TOPIC;
use kq_storage::LogDir;
use rustix::fd::OwnedFd;
use rustix::fs::{Mode, chmod};
use rustix::io::Errno;
use std::path::{Path, PathBuf};

pub(crate) struct LogDirs {
    pub cluster_id: Uuid,
    /// The first has the metadata log. The others are in the order of `log.dirs`.
    pub loaded: Vec<LogDir<RealDisk>>,
    /// The ID of each loaded directory (KIP-858).
    pub ids: Vec<Uuid>,
    /// The path of each directory that cannot be used, and the reason.
    pub unusable: Vec<(PathBuf, String)>,
    /// The directories stay locked while these are open.
    pub locks: Vec<OwnedFd>,
    /// The node that the directories belonged to until this start, if it was another one.
    pub former_node_id: Option<NodeId>,
    /// Whether the node has run before and has partitions.
    pub has_partitions: bool,
    /// The directories whose `meta.properties` has the placeholder for the cluster ID.
    pub placeholders: Placeholders,
}

/// Directories that were formatted before their cluster had its ID.
#[derive(Default)]
pub(crate) struct Placeholders(Vec<(RealDisk, MetaProperties)>);

impl Placeholders {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Stores the cluster ID. After a crash, the next start does so for the remaining directories.
    pub(crate) fn replace(&mut self, cluster_id: &str) -> Result<(), String> {
        for (disk, meta) in self.0.drain(..).filter(|(_, meta)| meta.cluster_id != cluster_id) {
            let written = MetaProperties { cluster_id: cluster_id.to_owned(), ..meta }.write(&disk);
            written.map_err(|error| format!("cannot store the cluster ID: {}", error.what))?;
        }
        Ok(())
    }
}

impl LogDirs {
    /// Records in the other directories which one has the metadata log. A failure is retried at the next start.
    pub(crate) fn record_metadata_dir(&self) {
        let holder = &self.loaded[0];
        // The record must not name a directory ID that a crash could lose. Storage reports a failure.
        if self.loaded.len() > 1 && holder.store_identity().is_err() {
            return;
        }

        let location = Location {
            directory_id: self.ids[0],
            is_separate: holder.is_metadata_only(),
            path: holder.path().to_owned(),
        };
        for dir in &self.loaded {
            if let Err(why) = location.write(dir.path()) {
                tracing::warn!("cannot record in {} where the metadata log is: {why}", dir.path().display());
            }
        }
    }

    /// Denies other users access to a metadata log that an earlier release created readable for all.
    pub(crate) fn protect_metadata_log(&self) {
        for path in self.loaded.iter().map(|dir| dir.path().join(format!("{METADATA_TOPIC}-0"))) {
            match chmod(&path, Mode::from_raw_mode(METADATA_DIR_MODE)) {
                Ok(()) | Err(Errno::NOENT) => {}
                Err(e) => tracing::warn!(
                    "other users may be able to read the credentials in {}: {e} (hint: run chmod 700 on it)",
                    path.display()
                ),
            }
        }
    }
}

/// The cluster that the log directories belong to.
#[derive(Clone, Debug)]
pub(crate) struct StoredCluster {
    /// `None` if no directory is formatted.
    pub id: Option<Uuid>,
    /// Whether a directory holds a partition or the metadata log. If not, the cluster may not exist yet.
    pub has_logs: bool,
    /// Why the node must not create the cluster, if something other than its logs shows that the cluster exists.
    pub refusal: Option<String>,
}

pub(super) struct LockedDir {
    pub path: PathBuf,
    pub disk: RealDisk,
    lock: OwnedFd,
}

/// Generates a random ID.
type NewId<'a> = &'a mut dyn FnMut() -> Result<Uuid, String>;

/// Whether systemd deletes the directory when the unit that runs this process stops.
pub(crate) fn is_in_private_tmp(path: &Path) -> bool {
    Mount::of(path, Path::new("/proc/self")).is_some_and(|mount| mount.is_private_tmp())
}

/// Whether systemd has started this process, directly or through shell scripts.
fn is_service() -> bool {
    let mut pid = rustix::process::getppid().map_or(0, |parent| parent.as_raw_pid());
    while pid > 1 {
        let program = std::fs::read_link(format!("/proc/{pid}/exe")).unwrap_or_default();
        let is_shell = ["sh", "bash", "dash"].iter().any(|shell| program.ends_with(shell));
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
        let parent = status.lines().find_map(|line| line.strip_prefix("PPid:")?.trim().parse().ok());
        pid = parent.filter(|_| is_shell).unwrap_or(0);
    }
    pid == 1
}

/// A broker that another program starts for a while, such as in a test, may use that program's temporary files. It only
/// logs a warning.
fn refuse_private_tmp(path: &Path) -> Result<(), String> {
    if is_in_private_tmp(path) && is_service() {
        return Err(format!(
            "systemd deletes the log directory {} whenever kqd stops, because the unit has PrivateTmp or DynamicUser \
             (hint: choose a directory outside /tmp and /var/tmp, or run `kq cluster apply` to update the unit)",
            path.display()
        ));
    }
    Ok(())
}

/// `cluster_id` is given the cluster that the directories already belong to, if any, and returns the one to use.
pub(crate) fn open_all(
    settings: &BrokerSettings,
    accepts_lost_logs: bool,
    cluster_id: impl FnOnce(StoredCluster, NewId<'_>) -> Result<Uuid, String>,
    mut new_id: impl FnMut() -> Result<Uuid, String>,
) -> Result<LogDirs, String> {
    let mut dirs = Vec::new();
    let mut unusable = Vec::new();
    let paths = metadata_dir::storage_dirs(settings);
    let is_separate = !settings.log_dirs.contains(&paths[0]);
    if is_separate {
        metadata_dir::check_separate(Path::new(&paths[0]), &settings.log_dirs)?;
    }
    for path in &paths {
        refuse_foreign(Path::new(path))?;
        refuse_private_tmp(Path::new(path))?;
    }
    for path in paths.iter().map(Path::new) {
        match open_one(path) {
            Ok(dir) => dirs.push(dir),
            Err(OpenError::Unusable(reason)) => unusable.push((path.to_owned(), reason)),
            Err(OpenError::Fatal(reason)) => return Err(reason),
        }
    }
    let has_run = dirs.iter().any(|dir| dir.disk.open(META_PROPERTIES).is_ok());
    if let Some((_, reason)) = unusable.first().filter(|_| !has_run) {
        return Err(reason.clone());
    }
    metadata_dir::refuse_two_logs(&paths)?;
    let may_fetch_metadata = accepts_lost_logs && settings.has_peers();
    if unusable.is_empty() && !may_fetch_metadata && !metadata_dir::has_metadata_log(Path::new(&paths[0])) {
        metadata_dir::refuse_missing(&dirs, settings)?;
    }
    check_metadata_log(&dirs, settings, has_run, unusable.first().map(|(_, reason)| reason))?;
    let metas = dirs.iter().map(read_meta).collect::<Result<Vec<_>, _>>()?;
    let contents = node_id::Contents::of(&dirs)?;
    let mut owners = dirs.iter().zip(&metas).filter_map(|(dir, meta)| Some((&dir.path, meta.as_ref()?.node_id)));
    let former = owners.find(|(_, owner)| *owner != settings.node_id);
    if let Some((path, owner)) = former {
        node_id::check_change(settings, path, owner, contents, unusable.is_empty())?;
    }
    let former_node_id = former.map(|(_, owner)| owner);
    let has_logs = contents.has_partitions || contents.has_metadata_log;
    let placeholder = settings.cluster.new_cluster_id().map(Uuid::to_text);
    let id = stored_cluster_id(&dirs, &metas, placeholder.as_deref())?;
    let cluster_id = cluster_id(StoredCluster { id, has_logs, refusal: None }, &mut new_id)?;
    let mut all = LogDirs {
        cluster_id,
        loaded: Vec::new(),
        ids: Vec::new(),
        unusable,
        locks: Vec::new(),
        former_node_id,
        has_partitions: has_run && contents.has_partitions,
        placeholders: Placeholders::default(),
    };
    let disks: Vec<RealDisk> = dirs.iter().map(|dir| dir.disk.clone()).collect();
    let mut failure = None;
    for (dir, mut meta) in dirs.into_iter().zip(metas) {
        if let Some(meta) = meta.as_mut().filter(|meta| meta.node_id != settings.node_id) {
            // The directory of the metadata log gets a new ID as well.
            metadata_dir::forget_location(&dir.path)?;
            let changed = node_id::change(&dir.disk, meta, settings, new_id()?);
            changed.map_err(|error| format!("{}: {}", dir.path.display(), error.what))?;
        }
        let directory_id = meta.as_ref().map_or_else(&mut new_id, |meta| Ok(meta.directory_id))?;
        let new_meta = MetaProperties { cluster_id: cluster_id.to_text(), node_id: settings.node_id, directory_id };
        if Some(&meta.as_ref().unwrap_or(&new_meta).cluster_id) == placeholder.as_ref() {
            if meta.is_none() {
                // Storage would write the file later, possibly after the placeholder has been replaced.
                new_meta.write(&dir.disk).map_err(|error| format!("{}: {}", dir.path.display(), error.what))?;
            }
            let stored = meta.get_or_insert(new_meta.clone());
            all.placeholders.0.push((dir.disk.clone(), stored.clone()));
        }
        let accepts_damage = accepts_lost_logs || settings.has_peers();
        let has_metadata = all.loaded.is_empty();
        let loaded = LogDir::load_with(
            dir.path.clone(),
            dir.disk.clone(),
            meta.is_none().then_some(new_meta),
            &disks,
            accepts_damage,
        );
        match loaded {
            Ok(loaded) if has_metadata && is_separate => all.loaded.push(loaded.for_metadata_only()),
            Ok(loaded) => all.loaded.push(loaded),
            Err(error) if has_metadata || !has_run || error.kind == DiskErrorKind::Damaged => {
                failure = Some(load_failure(&dir.path, error));
                break;
            }
            Err(error) => {
                all.placeholders.0.retain(|(_, meta)| meta.directory_id != directory_id);
                all.unusable.push((dir.path.clone(), load_failure(&dir.path, error)));
                all.locks.push(dir.lock);
                continue;
            }
        }
        all.ids.push(directory_id);
        all.locks.push(dir.lock);
    }
    if failure.is_none() && all.loaded.iter().all(LogDir::is_metadata_only) {
        failure = all
            .unusable
            .first()
            .map(|(_, why)| format!("{why}; no entry of log.dirs is usable (hint: check the disk)"));
    }
    let Some(failure) = failure else { return Ok(all) };
    all.loaded.iter().for_each(LogDir::abandon);
    Err(failure)
}

fn load_failure(path: &Path, error: DiskError) -> String {
    let hint = match error.kind {
        DiskErrorKind::Damaged => {
            "nothing was changed; restore the write-ahead.* files, or start kqd once with --accept-lost-logs to give up \
             the partitions' last records"
        }
        DiskErrorKind::Full => "free as much space as the write-ahead.* files take, but never delete those",
        _ => return error.what,
    };
    format!("{}: {error} (hint: {hint})", path.display())
}

/// Opens one directory, which is created if it is missing. It stays locked while the descriptor is open.
pub(crate) fn lock_one(path: &Path) -> Result<(RealDisk, OwnedFd), String> {
    let dir = open_one(path).map_err(|(OpenError::Unusable(why) | OpenError::Fatal(why))| why)?;
    Ok((dir.disk, dir.lock))
}

fn open_one(path: &Path) -> Result<LockedDir, OpenError> {
    let unusable =
        |verb: &str, e| OpenError::Unusable(format!("cannot {verb} the log directory {}: {e}", path.display()));
    std::fs::create_dir_all(path).map_err(|e| unusable("create", e))?;
    let path = path.canonicalize().map_err(|e| unusable("use", e))?;
    let lock = lock(&path)?;
    tmpfs::register(&path);
    // A directory that cannot be read is unusable by itself; it does not stop the node.
    let disk = RealDisk::open_root(&path).and_then(|disk| {
        disk.list("")?;
        for name in [RECOVERY_POINTS, LOG_STARTS, CLEANED, HIGH_WATERMARKS] {
            read_offsets(&disk, name)?;
        }
        Ok(disk)
    });
    Ok(LockedDir { path, disk: disk.map_err(|error| OpenError::Unusable(error.what))?, lock })
}

/// Refuses to start without the metadata log: a standalone node would take every partition for a stray.
fn check_metadata_log(
    dirs: &[LockedDir],
    settings: &BrokerSettings,
    has_run: bool,
    unusable: Option<&String>,
) -> Result<(), String> {
    let metadata = format!("{METADATA_TOPIC}-0");
    let mut dir_with_logs = None;
    for dir in dirs {
        let names = dir.disk.list("").map_err(|error| error.what)?;
        if names.contains(&metadata) {
            return Ok(());
        }
        dir_with_logs = dir_with_logs.or(names.iter().any(|name| parse_dir_name(name).is_some()).then_some(&dir.path));
    }
    match (unusable, dir_with_logs) {
        (Some(reason), _) => Err(format!("{reason}; the metadata log is there (hint: check the disk)")),
        (None, Some(path)) if has_run && !settings.cluster.is_cluster() => Err(format!(
            "{} holds partition logs, but no log directory holds the metadata log (hint: check that every disk is \
             mounted and listed in log.dirs or metadata.log.dir)",
            path.display()
        )),
        _ => Ok(()),
    }
}

fn read_meta(dir: &LockedDir) -> Result<Option<MetaProperties>, String> {
    MetaProperties::read(&dir.disk).map_err(|error| format!("{}: {}", dir.path.display(), error.what))
}

/// The one cluster that all formatted directories belong to. A directory without logs may still have the placeholder.
fn stored_cluster_id(
    dirs: &[LockedDir],
    metas: &[Option<MetaProperties>],
    placeholder: Option<&str>,
) -> Result<Option<Uuid>, String> {
    let formatted = dirs.iter().zip(metas).filter_map(|(dir, meta)| Some((dir, &meta.as_ref()?.cluster_id)));
    let has_id = formatted.clone().any(|(_, id)| Some(id.as_str()) != placeholder);
    let is_outdated = |dir: &LockedDir, id: &str| {
        let is_empty = |found: node_id::Contents| !found.has_partitions && !found.has_metadata_log;
        has_id && Some(id) == placeholder && node_id::Contents::of(std::slice::from_ref(dir)).is_ok_and(is_empty)
    };
    let mut ids = formatted.filter(|(dir, id)| !is_outdated(dir, id)).map(|(dir, id)| (&dir.path, id));
    let Some((path, id)) = ids.next() else { return Ok(None) };
    if let Some((other_path, other)) = ids.find(|(_, other)| *other != id) {
        let path = path.display();
        let other_path = other_path.display();
        return Err(format!(
            "the log directories {path} and {other_path} belong to different clusters ({id} and {other})"
        ));
    }
    let file = path.join(META_PROPERTIES);
    let invalid = || format!("{}: cluster.id {id} is not 22 characters of URL-safe base64", file.display());
    Uuid::from_text(id).map(Some).ok_or_else(invalid)
}
