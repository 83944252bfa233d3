//! The log directories: made when missing, locked against a second kqd, and marked with whose they are. A node that has
//! begun once goes on without one that cannot be used (KIP-112), unless it is the one with the metadata.

use super::claim::{Refused, lock, refuse_foreign};
use crate::disk::RealDisk;
use crate::flusher::{Flusher, Task};
use crate::helpers::Helpers;
use crate::mailbox::Mailbox;
use crate::store::{Done, Entry, Store};
use kq::config::BrokerSettings;
use kq::log::checkpoint::{
    CACHE_TRUSTED, CLEANED, HIGH_WATERMARKS, LOG_STARTS, META_PROPERTIES, MetaProperties, Offsets, RECOVERY_POINTS,
    read_offsets, remove_clean_shutdown, write_clean_shutdown, write_offsets,
};
use kq::log::{Disk, DiskResult, Log, is_deleted_dir, parse_dir_name};
use kq::meta::METADATA_TOPIC;
use kq::types::{Offset, Uuid};
use rustix::fd::OwnedFd;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A log directory in service.
pub struct LogDir {
    /// Its absolute path.
    pub path: PathBuf,
    /// Its files.
    pub disk: RealDisk,
    /// Whether it is in service: an IO error ends that for good.
    pub online: bool,
    /// Whether the last stop was clean.
    pub clean: bool,
    /// Up to where each log is known to be on disk, as of the start.
    pub recovery_points: Arc<Offsets>,
    /// Log starts that are not simply a first segment, as of the last checkpoint.
    pub starts: Arc<Offsets>,
    /// Up to where each log was compacted.
    pub cleaned: Offsets,
    /// High watermarks of logs with several replicas, as last written.
    pub high_watermarks: Offsets,
    /// Folders of logs found at the start that no one has opened yet.
    pub found: BTreeSet<String>,
    /// Logs in it.
    pub logs: usize,
    /// It is durably marked as in use: it may change.
    pub begun: bool,
    /// The recovery points are to be written with the next tasks: once, however many logs are cut.
    pub points_due: bool,
    /// The same of the logs' starts.
    pub starts_due: bool,
    /// They could not be written last time.
    pub starts_missing: bool,
    /// The same of how far logs are compacted.
    pub cleaned_due: bool,
    /// What is to mark it, when it is new.
    unwritten: Option<MetaProperties>,
    /// Its flusher thread.
    pub flusher: Flusher,
    /// Its threads for opening and recovering logs.
    pub openers: Helpers,
    /// Its thread for logs that come from another directory: one after the other, so that the first are there soon; a stop does
    /// not wait for them.
    pub movers: Helpers,
    _lock: OwnedFd,
}

/// What the directories say they belong to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The cluster's id.
    pub cluster_id: Uuid,
    /// The ids of the directories (KIP-858), in their order.
    pub log_dirs: Vec<Uuid>,
    /// Path of each directory that cannot be used, and why.
    pub unusable: Vec<(PathBuf, String)>,
}

/// Makes an id that nobody has.
type NewId<'a> = &'a mut dyn FnMut() -> Result<Uuid, String>;

/// Opens all log directories. `cluster_id` tells which cluster they are to belong to, given the one that they belong to
/// already.
///
/// # Errors
/// One line: which directory, what is wrong with it, what to do.
pub fn open_all(
    settings: &BrokerSettings,
    mailbox: &Mailbox<Done>,
    cluster_id: impl FnOnce(&BrokerSettings, Option<Uuid>, NewId<'_>) -> Result<Uuid, String>,
    mut new_id: impl FnMut() -> Result<Uuid, String>,
) -> Result<(Vec<LogDir>, Identity), String> {
    let (mut dirs, mut unusable) = (Vec::new(), Vec::new());
    for path in &settings.log_dirs {
        refuse_foreign(Path::new(path))?;
    }
    for path in settings.log_dirs.iter().map(Path::new) {
        match open_one(dirs.len(), path, settings, mailbox) {
            Ok(dir) => dirs.push(dir),
            Err(Refused::Unusable(why)) => unusable.push((path.to_owned(), why)),
            Err(Refused::Whole(why)) => return Err(why),
        }
    }
    let begun = dirs.iter().any(|dir| dir.disk.open(META_PROPERTIES).is_ok());
    if let Some((_, why)) = unusable.first().filter(|_| !begun) {
        return Err(why.clone());
    }
    look_for_metadata(&dirs, settings, begun && unusable.is_empty())?;
    let mut identity = identify(&mut dirs, settings, cluster_id, &mut new_id)?;
    for dir in &mut dirs {
        dir.read_state().map_err(|fault| fault.what)?;
    }
    let metadata = format!("{METADATA_TOPIC}-0");
    if let Some((_, why)) = unusable.first().filter(|_| !dirs.iter().any(|dir| dir.found.contains(&metadata))) {
        return Err(format!("{why}; the metadata log is there (hint: check the disk)"));
    }
    identity.unusable = unusable;
    for dir in &mut dirs {
        // The start goes on meanwhile: reading needs no mark.
        dir.flusher.add([Task::Begin(dir.unwritten.take())]);
    }
    Ok((dirs, identity))
}

fn open_one(index: usize, path: &Path, settings: &BrokerSettings, mailbox: &Mailbox<Done>) -> Result<LogDir, Refused> {
    let unusable =
        |what: &str, e| Refused::Unusable(format!("cannot {what} the log directory {}: {e}", path.display()));
    std::fs::create_dir_all(path).map_err(|e| unusable("make", e))?;
    let path = path.canonicalize().map_err(|e| unusable("use", e))?;
    let lock = lock(&path)?;
    let disk = RealDisk::open_root(&path).map_err(|fault| Refused::Unusable(fault.what))?;
    // What cannot be read here is this directory's trouble, not the node's.
    let checkpoints = [RECOVERY_POINTS, LOG_STARTS, CLEANED, HIGH_WATERMARKS];
    let read = disk.list("").map(drop);
    read.and_then(|()| checkpoints.iter().try_for_each(|name| read_offsets(&disk, name).map(drop)))
        .map_err(|fault| Refused::Unusable(fault.what))?;
    let threads = usize::try_from(settings.num_recovery_threads_per_data_dir).unwrap_or(1);
    Ok(LogDir {
        flusher: Flusher::start(index, disk.clone(), mailbox.clone()).map_err(Refused::Whole)?,
        openers: Helpers::new(&format!("kqd-open-{index}"), threads),
        movers: Helpers::new(&format!("kqd-move-{index}"), 1),
        path,
        disk,
        online: true,
        clean: false,
        recovery_points: Arc::default(),
        starts: Arc::default(),
        cleaned: Offsets::new(),
        high_watermarks: Offsets::new(),
        found: BTreeSet::new(),
        logs: 0,
        begun: false,
        points_due: false,
        starts_due: false,
        starts_missing: false,
        cleaned_due: false,
        unwritten: None,
        _lock: lock,
    })
}

/// A single node without its metadata would take every partition for a stray.
fn look_for_metadata(dirs: &[LogDir], settings: &BrokerSettings, begun: bool) -> Result<(), String> {
    let metadata = format!("{METADATA_TOPIC}-0");
    let (mut is_there, mut logs) = (false, None);
    for dir in dirs {
        let names = dir.disk.list("").map_err(|fault| fault.what)?;
        is_there |= names.contains(&metadata);
        logs = logs.or(names.iter().any(|name| parse_dir_name(name).is_some()).then_some(&dir.path));
    }
    match logs {
        Some(path) if begun && !is_there && !settings.cluster.is_cluster() => Err(format!(
            "{} holds logs, and no log directory holds the metadata that say whose they are (hint: is one of log.dirs not \
             mounted, or left out?)",
            path.display()
        )),
        _ => Ok(()),
    }
}

/// All directories must belong to one node of one cluster; those without a mark get it.
fn identify(
    dirs: &mut [LogDir],
    settings: &BrokerSettings,
    cluster_id: impl FnOnce(&BrokerSettings, Option<Uuid>, NewId<'_>) -> Result<Uuid, String>,
    new_id: NewId<'_>,
) -> Result<Identity, String> {
    let mut known: Option<(String, PathBuf)> = None;
    let mut unmarked = Vec::new();
    // In the order of log.dirs: the first one has the metadata.
    let mut log_dirs = vec![Uuid::ZERO; dirs.len()];
    for (index, dir) in dirs.iter_mut().enumerate() {
        let mark =
            MetaProperties::read(&dir.disk).map_err(|fault| format!("{}: {}", dir.path.display(), fault.what))?;
        let Some(mark) = mark else {
            unmarked.push((index, dir));
            continue;
        };
        if mark.node_id != settings.node_id {
            return Err(format!(
                "the log directory {} belongs to node {}, but node.id is {} (hint: set node.id = {})",
                dir.path.display(),
                mark.node_id,
                settings.node_id,
                mark.node_id
            ));
        }
        match &known {
            Some((id, other)) if *id != mark.cluster_id => {
                return Err(format!(
                    "the log directories {} and {} belong to different clusters ({id} and {})",
                    other.display(),
                    dir.path.display(),
                    mark.cluster_id
                ));
            }
            _ => known = Some((mark.cluster_id, dir.path.clone())),
        }
        log_dirs[index] = mark.directory_id;
    }
    let read = |(text, path): (String, PathBuf)| {
        Uuid::from_text(&text).ok_or_else(|| {
            format!(
                "{}: cluster.id {text} is not 22 characters of URL-safe base64",
                path.join("meta.properties").display()
            )
        })
    };
    let cluster_id = cluster_id(settings, known.map(read).transpose()?, new_id)?;
    for (index, dir) in unmarked {
        let mark =
            MetaProperties { cluster_id: cluster_id.to_text(), node_id: settings.node_id, directory_id: new_id()? };
        log_dirs[index] = mark.directory_id;
        dir.unwritten = Some(mark);
    }
    Ok(Identity { cluster_id, log_dirs, unusable: Vec::new() })
}

impl LogDir {
    /// To be called before anything in the directory changes: waits, the first time, for what marks it as in use.
    pub fn begin(&mut self) -> DiskResult<()> {
        if !self.begun {
            self.flusher.wait_begun()?;
            self.begun = true;
        }
        Ok(())
    }

    /// What a checkpoint, as it was at the start, says of logs that nobody has opened yet: a node may be stopped before it
    /// knows its topics.
    pub fn of_unopened(&self, offsets: &Offsets) -> Vec<((String, i32), Offset)> {
        let names = self.found.iter().filter_map(|name| parse_dir_name(name));
        let keys = names.map(|(topic, partition)| (topic.to_owned(), partition));
        keys.filter_map(|key| Some((key.clone(), *offsets.get(&key)?))).collect()
    }

    /// The recovery points of logs that were closed by an earlier life, and not opened since.
    pub fn closed_before(&self) -> Offsets {
        if self.clean { self.of_unopened(&self.recovery_points).into_iter().collect() } else { Offsets::new() }
    }

    /// Nothing was begun with after all: the mark of a clean stop holds on.
    pub fn let_go(&self) {
        if self.clean {
            // Without it the next start looks at the logs, and finds them good.
            let _ = write_clean_shutdown(&self.disk);
        }
    }

    /// The directory has failed. The page cache may still hold what never got to the disk, and take it for written: the next
    /// start must not believe it.
    pub fn fail(&mut self) {
        self.online = false;
        // There is room for that on a full disk. Where it cannot be done, the file system is to be mounted anew, which empties
        // the cache.
        let _ = self.disk.remove(CACHE_TRUSTED);
    }

    /// After a failure: has everything read from the disk again, whatever the page cache says.
    fn distrust_cache(&self) -> DiskResult<()> {
        if self.disk.open(CACHE_TRUSTED).is_ok() {
            return Ok(());
        }
        for folder in self.disk.log_folders()? {
            for name in self.disk.list(&folder)? {
                let path = format!("{folder}/{name}");
                if !self.disk.is_folder(&path) {
                    self.disk.open(&path)?.forget_cached();
                }
            }
        }
        // Where there is no room for it, the next start reads from the disk, too.
        drop(self.disk.create(CACHE_TRUSTED));
        Ok(())
    }

    fn read_state(&mut self) -> DiskResult<()> {
        self.distrust_cache()?;
        self.recovery_points = Arc::new(read_offsets(&self.disk, RECOVERY_POINTS)?);
        self.starts = Arc::new(read_offsets(&self.disk, LOG_STARTS)?);
        self.cleaned = read_offsets(&self.disk, CLEANED)?;
        self.high_watermarks = read_offsets(&self.disk, HIGH_WATERMARKS)?;
        let (gone, names): (Vec<String>, Vec<String>) =
            self.disk.list("")?.into_iter().partition(|name| is_deleted_dir(name));
        // The checkpoints may still speak of them.
        let known = self.recovery_points.len();
        for (topic, partition) in gone.iter().filter_map(|name| parse_dir_name(name.rsplit_once('.')?.0)) {
            if !names.contains(&format!("{topic}-{partition}")) {
                Arc::make_mut(&mut self.recovery_points).remove(&(topic.to_owned(), partition));
            }
        }
        let forgotten = self.recovery_points.len() < known;
        let told = !forgotten || write_offsets(&self.disk, RECOVERY_POINTS, &self.recovery_points).is_ok();
        for name in gone {
            let disk = self.disk.clone();
            // What cannot be removed now is tried again at the next start.
            self.openers.run(move || match told {
                true => drop(disk.remove_dir(&name)),
                // The folder itself shows that the checkpoint speaks of a deleted log; its files only take room.
                false => empty_folder(&disk, &name),
            });
        }
        self.found.extend(names.into_iter().filter(|name| parse_dir_name(name).is_some()));
        self.logs = self.found.len();
        // Last: from here on a crash is seen as one, durably once the flusher has begun.
        self.clean = remove_clean_shutdown(&self.disk)?;
        Ok(())
    }
}

/// Removes the files of a folder that nobody uses, as far as that is possible.
pub(super) fn empty_folder(disk: &RealDisk, name: &str) {
    for file in disk.list(name).unwrap_or_default() {
        drop(disk.remove(&format!("{name}/{file}")));
    }
}

/// What is told of directories: by their checkpoints, and to operators.
impl Store {
    /// Has the recovery points written.
    pub fn checkpoint(&mut self) {
        self.synced_since_checkpoint = false;
        for dir in 0..self.dirs.len() {
            if self.dirs[dir].online {
                let points = self.recovery_points_of(dir);
                self.tasks[dir].push(Task::Checkpoint(RECOVERY_POINTS, points));
                self.dirs[dir].starts_due |= std::mem::take(&mut self.dirs[dir].starts_missing);
            }
        }
        self.hand_over();
    }

    /// Path and state of each directory.
    pub fn dir_states(&self) -> Vec<(String, bool)> {
        let there = self.dirs.iter().map(|dir| (dir.path.display().to_string(), dir.online));
        there.chain(self.unusable.iter().map(|path| (path.display().to_string(), false))).collect()
    }

    pub(super) fn starts_of(&self, dir: usize) -> Offsets {
        let entries = self.entries.iter().flatten().filter(|entry| entry.dir == dir);
        let known = entries.filter_map(|entry| Some((entry, entry.log.as_ref().map(Log::start).or(entry.start)?)));
        let known = known.map(|(entry, start)| ((entry.name.topic.clone(), entry.name.partition), start));
        known.chain(self.dirs[dir].of_unopened(&self.dirs[dir].starts)).collect()
    }

    pub(super) fn recovery_points_of(&self, dir: usize) -> Offsets {
        let entries = self.entries.iter().flatten().filter(|entry| entry.dir == dir);
        let point = |entry: &Entry| {
            let log = entry.log.as_ref()?;
            Some(entry.point_with(log.end(), log.recovery_point()))
        };
        let known = entries.filter_map(|entry| Some((entry, point(entry).or(entry.point)?)));
        let known = known.map(|(entry, point)| ((entry.name.topic.clone(), entry.name.partition), point));
        known.chain(self.dirs[dir].of_unopened(&self.dirs[dir].recovery_points)).collect()
    }

    /// Up to where logs are compacted; of those that are not open, what was known at the start.
    pub(super) fn cleaned_of(&self, dir: usize) -> Offsets {
        let entries = self.entries.iter().flatten().filter(|entry| entry.dir == dir);
        let open = entries.filter_map(|entry| Some((entry, entry.log.as_ref()?)));
        let mut all = self.dirs[dir].cleaned.clone();
        all.extend(open.map(|(entry, log)| ((entry.name.topic.clone(), entry.name.partition), log.cleaned_to())));
        all
    }
}
