//! [`LogDir`]: one log directory. It is loaded at startup, and then has the state that each part of the manager keeps
//! for it, and the queue of its flusher.

use super::context::Options;
use super::delete::Leftovers;
use super::flush::{FlushJob, FlushResult, Flusher, Task};
use super::ignore_missing;
use super::inventory::Inventory;
use super::log_checkpoints::CheckpointQueue;
use super::loss::EpochFile;
use super::offset_checkpoints::{OffsetCheckpoints, StoredOffsets};
use super::reserve::{Purpose, Reserve, ensure_working_space, release_file};
use super::set_aside::Strays;
use super::wal::{self, Background};
use super::watch::Observations;
use kq_base::event::StorageError;
use kq_base::types::Millis;
use kq_flow::Gathering;
use kq_log::checkpoint::{
    CACHE_TRUSTED, CLEAN_SHUTDOWN, CLEANED, HIGH_WATERMARKS, LOG_STARTS, LastRun, MetaProperties, RECOVERY_POINTS,
    read_last_run, read_offsets, remove_clean_shutdown, write_clean_shutdown, write_offsets,
};
use kq_log::{DirEpoch, Disk, DiskErrorKind, DiskFile, DiskResult, is_deleted_dir, parse_dir_name, start_reasons};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};

/// A loaded log directory.
pub struct LogDir<D: Disk> {
    pub(super) path: PathBuf,
    pub(super) disk: D,
    /// An IO error takes the directory offline until restart.
    online: bool,
    /// A `metadata.log.dir` outside `log.dirs`, which gets no partitions.
    is_metadata_only: bool,
    was_clean: bool,
    /// About how many bytes fetches have loaded from the disk.
    loaded_bytes: u64,

    // The state of the parts, whose fields are private to their modules. `Cx` lends it to every part. Many parts change
    // the checkpoint state, but only through its named transitions.
    pub(super) inventory: Inventory,
    pub(super) checkpoints: OffsetCheckpoints<D>,
    pub(super) log_checkpoints: CheckpointQueue,
    pub(super) epoch: EpochFile,
    pub(super) observed: Observations,
    pub(super) reserve: Reserve,
    pub(super) strays: Strays,
    pub(super) replayed: wal::Replayed,
    pub(super) wal: Background<D::File>,
    pub(super) gathering: Gathering,

    // What the manager itself sets.
    /// New logs go elsewhere if possible.
    pub(super) cordoned: bool,
    /// From the clean-shutdown file that was found, and then for the next one.
    pub(super) last_run: LastRun,
    pub(super) leftovers: Leftovers,

    // The flusher.
    /// Tasks for the next flush job. Any part may add to them.
    pub(super) tasks: Vec<Task<D>>,
    pub(super) first_write: Arc<FirstWrite>,
    /// Locked by the running flush job.
    pub(super) flusher: Arc<Mutex<Flusher<D>>>,
}

/// The first write to a directory: `meta.properties` if the directory is new, and a sync that makes the removal of the
/// clean-shutdown file durable. The flusher normally does it long before the event loop needs it.
pub(crate) struct FirstWrite {
    meta: Option<MetaProperties>,
    result: OnceLock<DiskResult<()>>,
}

impl FirstWrite {
    /// Does that first write, or waits for the thread that is doing it.
    pub(crate) fn ensure<D: Disk>(&self, disk: &D) -> DiskResult<()> {
        let write = || self.meta.as_ref().map_or(Ok(()), |meta| meta.write(disk)).and_then(|()| disk.sync_dir(""));
        self.result.get_or_init(write).clone()
    }
}

impl<D: Disk> LogDir<D> {
    /// Replays the write-ahead log, reads the checkpoints and removes the clean-shutdown file. `new_meta` is written if
    /// the directory has no `meta.properties` yet.
    ///
    /// # Errors
    /// Any disk error.
    pub fn load(path: PathBuf, disk: D, new_meta: Option<MetaProperties>) -> DiskResult<Self> {
        Self::load_with(path, disk, new_meta, &[], true)
    }

    /// `others` are all of the node's log directories, to which an operator may have moved a log. Without
    /// `accepts_damage`, a write-ahead log that has lost entries is an error of the kind `Damaged`.
    pub fn load_with(
        path: PathBuf,
        disk: D,
        new_meta: Option<MetaProperties>,
        others: &[D],
        accepts_damage: bool,
    ) -> DiskResult<Self> {
        ensure_working_space(&disk, Purpose::Writing);
        let stored = DirEpoch::read(&disk)?;
        if stored.has_old_dot_files {
            remove_old_evidence(&disk, stored.latest.as_ref())?;
        }
        drop_untrusted_cache(&disk)?;
        let replayed = match wal::replay(&disk, others, accepts_damage) {
            Err(error) if error.kind == DiskErrorKind::Full && release_file(&disk).is_ok() => {
                wal::replay(&disk, others, accepts_damage)?
            }
            replayed => replayed?,
        };
        let mut recovery_points = read_offsets(&disk, RECOVERY_POINTS)?;
        let (deleted, names): (Vec<String>, Vec<String>) =
            disk.list("")?.into_iter().partition(|name| is_deleted_dir(name));
        // A crash may have interrupted a deletion before the checkpoint was rewritten.
        let mut stale = BTreeSet::new();
        for (topic, partition) in deleted.iter().filter_map(|name| parse_dir_name(name.rsplit_once('.')?.0)) {
            if names.binary_search(&format!("{topic}-{partition}")).is_err() {
                stale.extend(recovery_points.remove_entry(&(topic.to_owned(), partition)).map(|(key, _)| key));
            }
        }
        let is_checkpointed = stale.is_empty() || write_offsets(&disk, RECOVERY_POINTS, &recovery_points).is_ok();
        let unopened: BTreeSet<String> = names.into_iter().filter(|name| parse_dir_name(name).is_some()).collect();
        let log_starts = read_offsets(&disk, LOG_STARTS)?;
        let epoch = stored.latest;
        let last_run = read_last_run(&disk);
        let lacks_start_reasons =
            stored.has_old_dot_files || epoch.as_ref().is_none_or(|stored| last_run.broker_epoch > Some(stored.epoch));
        let offsets = StoredOffsets {
            recovery_points,
            start_reasons: start_reasons::read(&disk, &log_starts, lacks_start_reasons)?,
            log_starts,
            cleaner_offsets: read_offsets(&disk, CLEANED)?,
            high_watermarks: read_offsets(&disk, HIGH_WATERMARKS)?,
        };
        Ok(LogDir {
            path,
            online: true,
            observed: Observations::default(),
            loaded_bytes: 0,
            cordoned: false,
            is_metadata_only: false,
            replayed,
            wal: Background::new(),
            gathering: Gathering::default(),
            log_checkpoints: CheckpointQueue::default(),
            checkpoints: OffsetCheckpoints::new(offsets, stale),
            epoch: EpochFile::new(epoch),
            inventory: Inventory::new(unopened),
            strays: Strays::default(),
            reserve: Reserve::default(),
            leftovers: Leftovers { folders: deleted, is_checkpointed },
            tasks: Vec::new(),
            first_write: Arc::new(FirstWrite { meta: new_meta, result: OnceLock::new() }),
            flusher: Arc::new(Mutex::new(Flusher::new())),
            last_run,
            // Last, because from here on the next startup sees a crash.
            was_clean: remove_clean_shutdown(&disk)?,
            disk,
        })
    }

    /// Keeps partitions out of this directory, which must be the node's first.
    #[must_use]
    pub fn for_metadata_only(mut self) -> Self {
        self.is_metadata_only = true;
        self
    }

    pub fn is_metadata_only(&self) -> bool {
        self.is_metadata_only
    }

    /// Writes the `meta.properties` of a new directory now, instead of with the first flush.
    pub fn store_identity(&self) -> DiskResult<()> {
        if self.first_write.meta.is_some() { self.first_write.ensure(&self.disk) } else { Ok(()) }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Whether the last shutdown was clean.
    pub fn was_clean(&self) -> bool {
        self.was_clean
    }

    /// The names of the partition directories that were found.
    pub fn partitions(&self) -> &BTreeSet<String> {
        self.inventory.unopened()
    }

    /// Restores the clean-shutdown file when startup is abandoned before any log was opened.
    pub fn abandon(&self) {
        if self.was_clean {
            // If this fails, the next startup only recovers logs that did not need it.
            let _ = write_clean_shutdown(&self.disk, self.last_run);
        }
    }

    pub(super) fn is_online(&self) -> bool {
        self.online
    }

    pub(super) fn serves_partitions(&self) -> bool {
        self.online && !self.is_metadata_only
    }

    pub(super) fn is_responsive(&self) -> bool {
        self.online && !self.observed.is_stalled()
    }

    pub(super) fn loaded_bytes(&self) -> u64 {
        self.loaded_bytes
    }

    /// Counts the bytes of a fetch that missed the page cache.
    pub(super) fn record_cold_read(&mut self, bytes: u64) {
        self.loaded_bytes += bytes;
    }

    pub(super) fn offline_error(&self) -> StorageError {
        StorageError::new(format!("log directory {} is offline", self.path.display()))
    }

    /// Must be called before a log in the directory is changed.
    pub(super) fn prepare_for_writes(&self) -> DiskResult<()> {
        self.first_write.ensure(&self.disk)
    }

    /// Takes the queued tasks for a round of group commit. `index` is that of this directory.
    pub(super) fn start_round(&mut self, index: usize, options: &Options) -> FlushJob<D> {
        self.gathering.note_job();
        FlushJob {
            dir: index,
            disk: self.disk.clone(),
            first_write: Arc::clone(&self.first_write),
            flusher: Arc::clone(&self.flusher),
            wal_limits: options.wal_limits,
            background_waits: self.wal.waits(),
            tasks: std::mem::take(&mut self.tasks),
            jobs: 1,
        }
    }

    /// Ends the waits for a round.
    pub(super) fn round_done(&mut self, now: Millis, result: &FlushResult<D>) {
        self.checkpoints.on_round_done(&result.advanced_starts);
        if result.has_recorded_recovery_points {
            self.log_checkpoints.recovery_points_recorded();
        }
        let copy_round_us = result.wal.as_ref().and_then(|report| report.copy_round_us);
        self.gathering.note_round(now, result.jobs, copy_round_us);
    }

    /// The directory stays offline until restart. [`LogDir::distrust_cache`] has to follow, on any thread.
    pub(super) fn take_offline(&mut self) {
        self.online = false;
    }

    /// After a failed write, the page cache may hold data that never reached the disk and treat it as clean. Removing
    /// the marker makes the next startup read from the disk.
    pub(super) fn distrust_cache(&self) {
        // This works on a full disk. If it fails, the file system needs a remount, which empties the cache anyway.
        let _ = self.disk.remove(CACHE_TRUSTED);
    }
}

/// Removes the dot files that describe an earlier run than the last one, so that the logs recover as after a crash.
fn remove_old_evidence<D: Disk>(disk: &D, latest: Option<&DirEpoch>) -> DiskResult<()> {
    // Release 0.5.0 records its epoch only there.
    let is_shutdown_later = read_last_run(disk).broker_epoch > latest.map(|latest| latest.epoch);
    let shutdown = if is_shutdown_later { None } else { Some(CLEAN_SHUTDOWN) };
    for name in [CACHE_TRUSTED, start_reasons::FILE].into_iter().chain(shutdown) {
        match disk.remove(name) {
            Err(error) if error.kind != DiskErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

fn drop_untrusted_cache<D: Disk>(disk: &D) -> DiskResult<()> {
    if disk.open(CACHE_TRUSTED).is_ok() {
        return Ok(());
    }
    for dir in partition_dirs(disk)? {
        for path in files_in(disk, &dir)? {
            disk.open(&path)?.drop_cache();
        }
    }
    // Without space for the marker, the next startup drops the cache again.
    let _ = disk.create(CACHE_TRUSTED);
    Ok(())
}

/// Puts everything in a log directory on disk.
pub(super) fn sync_everything<D: Disk>(disk: &D) -> DiskResult<()> {
    if disk.try_sync_file_system() { Ok(()) } else { sync_each_log(disk) }
}

/// Syncs the files and the directory of every log. Files beside the logs are synced when they are written.
pub(super) fn sync_each_log<D: Disk>(disk: &D) -> DiskResult<()> {
    for dir in partition_dirs(disk)? {
        let paths = match files_in(disk, &dir) {
            Err(error) if error.kind == DiskErrorKind::NotFound => continue,
            paths => paths?,
        };
        for path in paths {
            ignore_missing(disk.open(&path).and_then(|file| file.sync()))?;
        }
        ignore_missing(disk.sync_dir(&dir))?;
    }
    disk.sync_dir("")
}

fn partition_dirs<D: Disk>(disk: &D) -> DiskResult<Vec<String>> {
    let mut names = disk.list("")?;
    names.retain(|name| parse_dir_name(name).is_some() && disk.is_dir(name));
    Ok(names)
}

fn files_in<D: Disk>(disk: &D, dir: &str) -> DiskResult<Vec<String>> {
    Ok(disk.list(dir)?.iter().map(|name| format!("{dir}/{name}")).filter(|path| !disk.is_dir(path)).collect())
}
