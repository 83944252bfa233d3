//! `Log`: one partition's log. Appends go only to the active segment. Appended data is never modified, only removed:
//! from the start by retention, by compaction, or from the end by truncation and crash recovery.
//! Only [damaged](super::damage) bytes are overwritten.

use super::aside::move_away;
use super::compact::UnfinishedSwap;
use super::config::LogConfig;
use super::damage::Damage;
use super::deferred::DeferredWrite;
use super::disk::{Disk, DiskError, DiskErrorKind, DiskFile, DiskResult};
use super::epochs::{SavedEpochs, StagedEpochs};
use super::names::{INDEX, LOG, METADATA_FILE, TIME_INDEX, metadata_text, segment_path};
use super::read_positions::ReadPositionCache;
use super::resume::Checkpoints;
use super::roll::PendingRoll;
use super::segment::{Segment, open_or_create, open_segment_file};
use super::side_writes::SideWrite;
use super::tail::UnsyncedTail;
use crate::event::LogName;
use crate::record::transactions::Transactions;
use crate::types::{FileRange, Millis, Offset};
use std::sync::{Arc, Weak};

/// Maximum number of closed segments per log whose files are kept open for reading.
const OPEN_SEGMENTS_MAX: usize = 4;

/// One partition's log.
pub struct Log<D: Disk> {
    pub(super) disk: D,
    pub(super) name: LogName,
    /// The directory name, `topic-partition`.
    pub(super) dir: String,
    pub(super) config: Arc<LogConfig>,
    /// Oldest first and never empty. The last one is the active segment.
    pub(super) segments: Vec<Segment>,
    /// The active segment's file.
    pub(super) active: D::File,
    /// Open files of closed segments, least recently used first.
    pub(super) open_files: Vec<(Offset, D::File)>,
    pub(super) start: Offset,
    pub(super) end: Offset,
    /// All lower offsets are synced.
    pub(super) recovery_point: Offset,
    pub(super) active_dirty: bool,
    /// The position in the active segment up to which syncs were requested. `None` until one has covered that file.
    pub(super) tail_position: Option<u32>,
    pub(super) tail: Option<Arc<UnsyncedTail<D::File>>>,
    /// A roll is in progress or has failed, so the directory may have a segment after the active one.
    pub(super) has_begun_roll: bool,
    /// The active file may be preallocated, and so longer than its batches.
    pub(super) preallocated: bool,
    /// The directory's entries changed since the last sync.
    pub(super) dir_dirty: bool,
    /// The directory's own entry in its parent is not synced yet.
    pub(super) parent_dirty: bool,
    /// The log has never been synced.
    fresh: bool,
    /// Unsynced closed segment files and snapshots.
    pub(super) dirty: Vec<D::File>,
    /// Segments below the log start offset. They remain readable until [`Log::sweep`] deletes them.
    pub(super) pending_deletes: Vec<PendingDelete>,
    pub(super) sizes_bytes: u64,
    /// Positions at which recent reads ended.
    pub(super) read_positions: ReadPositionCache,
    /// This is a copy for lookups on another thread, and must not write.
    pub(super) is_snapshot: bool,
    /// All lower offsets are compacted.
    pub(super) cleaned_to: Offset,
    pub(super) early_roll: Option<crate::removal::EarlyRoll>,
    /// The compaction whose files are not all in place yet.
    pub(super) swap: Option<Box<UnfinishedSwap>>,
    pub(super) epochs: SavedEpochs,
    pub(super) damage: Damage,
    pub(super) checkpoints: Checkpoints,
    /// `None` until the log has seen a transaction.
    pub(super) transactions: Option<Box<Transactions>>,
    /// The transaction index that was extended since the last sync, with its base offset. Recovery replays the aborts
    /// that its checkpoint does not cover, so it does not keep an append from the write-ahead log.
    pub(super) dirty_txn_index: Option<(Offset, D::File)>,
    /// The base offset of the transaction index that was last extended, and its entries once `side_writes` are done.
    pub(super) indexed_aborts: Option<(Offset, usize)>,
    /// Writes to the indexes that no thread has taken yet.
    pub(super) side_writes: Vec<SideWrite<D::File>>,
    /// The roll whose files a worker is creating. Nothing is appended meanwhile.
    pub(super) pending_roll: Option<PendingRoll<D>>,
    pub(super) roll_race: Option<Arc<super::roll::RollRace>>,
    /// Changes to the directory that were handed to the flusher, oldest first.
    pub(super) deferred: Vec<Weak<DeferredWrite<D>>>,
}

/// A segment that was removed from the log and whose files await deletion.
pub(super) struct PendingDelete {
    pub base: Offset,
    pub since: Millis,
}

/// The files and directories to sync to make all offsets below `end` durable.
pub struct DirtyFiles<D: Disk> {
    /// Files, oldest data first.
    pub files: Vec<D::File>,
    /// Directories to pass to [`Disk::sync_dir`].
    pub dirs: Vec<String>,
    /// The checkpoint to rename into place after syncing the files and before syncing the directories.
    pub epochs: Option<StagedEpochs>,
    /// The offset to pass to [`Log::synced`] afterwards.
    pub end: Offset,
}

impl<D: Disk> DirtyFiles<D> {
    /// Whether there is nothing to sync.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty() && self.dirs.is_empty() && self.epochs.is_none()
    }

    /// Syncs everything in order. May run on any thread.
    ///
    /// # Errors
    /// The first failure. None of the data may then be considered durable, even after a retry.
    pub fn sync(&self, disk: &D) -> DiskResult<()> {
        self.files.iter().try_for_each(DiskFile::sync).map_err(DiskError::unsynced)?;
        if let Some(epochs) = &self.epochs {
            epochs.put_in_place(disk)?;
        }
        self.dirs.iter().try_for_each(|dir| disk.sync_dir(dir))
    }
}

impl<D: Disk> Log<D> {
    /// Creates an empty log: its directory, topic id file and first segment. They become durable with the first sync,
    /// no later than any record. A crash before then leaves a directory that can be reused or recreated.
    ///
    /// # Errors
    /// Any disk error.
    pub fn create(disk: D, name: &LogName, config: Arc<LogConfig>, now: Millis) -> DiskResult<Log<D>> {
        let dir = name.dir_name();
        disk.create_dir(&dir)?;
        let active = create_segment(&disk, &dir, 0, &config)?;
        let segments = vec![Segment::empty(0, now)];
        let mut log = Log::with_segments(disk, name, config, segments, active);
        log.write_topic_id()?;
        log.parent_dirty = true;
        log.fresh = true;
        log.preallocated = log.config.preallocate;
        Ok(log)
    }

    /// Writes the topic id to the log's directory. The id may be missing after a crash, or if a Kafka version without
    /// topic ids created the directory. Durable after the next sync.
    ///
    /// # Errors
    /// Any disk error.
    pub fn write_topic_id(&mut self) -> DiskResult<()> {
        let file = self.disk.create(&format!("{}/{METADATA_FILE}", self.dir))?;
        file.write_at(&[metadata_text(self.name.topic_id).as_bytes()], 0)?;
        self.dirty.push(file);
        self.dir_dirty = true;
        Ok(())
    }

    pub(super) fn with_segments(
        disk: D,
        name: &LogName,
        config: Arc<LogConfig>,
        segments: Vec<Segment>,
        active: D::File,
    ) -> Log<D> {
        let start = segments.first().map_or(0, |s| s.base);
        let sizes_bytes = segments.iter().map(|s| u64::from(s.size)).sum();
        Log {
            disk,
            dir: name.dir_name(),
            name: name.clone(),
            config,
            segments,
            active,
            open_files: Vec::new(),
            start,
            end: start,
            recovery_point: start,
            active_dirty: false,
            tail_position: None,
            tail: None,
            has_begun_roll: false,
            preallocated: false,
            dir_dirty: false,
            parent_dirty: false,
            fresh: false,
            dirty: Vec::new(),
            pending_deletes: Vec::new(),
            sizes_bytes,
            read_positions: ReadPositionCache::default(),
            is_snapshot: false,
            cleaned_to: 0,
            early_roll: None,
            swap: None,
            epochs: SavedEpochs::default(),
            damage: Damage::default(),
            checkpoints: Checkpoints::default(),
            transactions: None,
            dirty_txn_index: None,
            indexed_aborts: None,
            side_writes: Vec::new(),
            pending_roll: None,
            roll_race: None,
            deferred: Vec::new(),
        }
    }

    /// The log's topic and partition.
    pub fn name(&self) -> &LogName {
        &self.name
    }

    pub fn config(&self) -> &Arc<LogConfig> {
        &self.config
    }

    /// The log start offset.
    pub fn start(&self) -> Offset {
        self.start
    }

    /// The log end offset.
    pub fn end(&self) -> Offset {
        self.end
    }

    /// The offset below which everything is synced, for `recovery-point-offset-checkpoint`.
    pub fn recovery_point(&self) -> Offset {
        self.recovery_point
    }

    /// Total size of all segments.
    pub fn size_bytes(&self) -> u64 {
        self.sizes_bytes
    }

    /// Whether the active segment's file may end in unused preallocated space (`preallocate`).
    pub fn has_spare_room(&self) -> bool {
        self.preallocated
    }

    /// Base offsets and sizes of all segments, oldest first.
    pub fn segments(&self) -> impl Iterator<Item = (Offset, u32)> {
        self.segments.iter().map(|s| (s.base, s.size))
    }

    /// Applies new settings immediately.
    pub fn configure(&mut self, config: Arc<LogConfig>) {
        self.config = config;
    }

    /// Takes the files to sync to make all appends so far durable. Pass their `end` to [`Log::synced`] afterwards.
    pub fn take_dirty(&mut self) -> DirtyFiles<D> {
        let mut files = std::mem::take(&mut self.dirty);
        files.extend(self.dirty_txn_index.take().map(|(_, file)| file));
        self.tail_position = None;
        if std::mem::take(&mut self.active_dirty) {
            files.push(self.active.clone());
        }
        let mut dirs = Vec::new();
        if std::mem::take(&mut self.dir_dirty) {
            dirs.push(self.dir.clone());
        }
        if std::mem::take(&mut self.parent_dirty) {
            dirs.push(String::new());
        }
        let epochs = self.stage_epochs().map(|(file, staged)| {
            files.push(file);
            staged
        });
        if epochs.is_some() && !dirs.contains(&self.dir) {
            dirs.push(self.dir.clone());
        }
        DirtyFiles { files, dirs, epochs, end: self.end }
    }

    /// Whether [`Log::take_dirty`] would return anything.
    pub fn is_dirty(&self) -> bool {
        self.active_dirty || self.dirty_txn_index.is_some() || self.has_dirty_side_files()
    }

    /// Whether anything other than the active segment and its transaction index needs a sync.
    pub(super) fn has_dirty_side_files(&self) -> bool {
        self.dir_dirty || self.parent_dirty || self.epochs.is_due() || !self.dirty.is_empty()
    }

    /// Advances the recovery point to `end` after a sync.
    pub fn synced(&mut self, end: Offset) {
        assert!(end <= self.end, "synced offset is beyond the log end offset");
        self.fresh = false;
        self.recovery_point = self.recovery_point.max(end);
        if !self.epochs.is_due() {
            self.epochs.unrecorded_from = None;
        }
    }

    /// The file for a range that [`Log::locate`] returned in this pass, or `None` if the segment was deleted.
    ///
    /// # Errors
    /// Any disk error other than a missing file.
    pub fn file_of(&mut self, range: &FileRange) -> DiskResult<Option<D::File>> {
        match self.segment_file(range.segment) {
            Ok(file) => Ok(Some(file)),
            Err(error) if error.kind == DiskErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// A segment's `.log` file, opened on demand.
    pub(super) fn segment_file(&mut self, base: Offset) -> DiskResult<D::File> {
        if base == self.active_segment().base {
            return Ok(self.active.clone());
        }
        if let Some(i) = self.open_files.iter().position(|(open, _)| *open == base) {
            let entry = self.open_files.remove(i);
            let file = entry.1.clone();
            self.open_files.push(entry);
            return Ok(file);
        }
        let file = open_segment_file(&self.disk, &segment_path(&self.dir, base, LOG), self.is_staged(base))?;
        self.keep_open(base, file.clone());
        Ok(file)
    }

    pub(super) fn keep_open(&mut self, base: Offset, file: D::File) {
        if self.open_files.len() >= OPEN_SEGMENTS_MAX {
            self.open_files.remove(0);
        }
        self.open_files.push((base, file));
    }

    /// Syncs everything, including files already returned by [`Log::take_dirty`], whose sync may not have run. The
    /// leader epochs are left for the next sync.
    ///
    /// # Errors
    /// Any disk error. Nothing above the recovery point may then be considered durable.
    pub fn sync_all(&mut self) -> DiskResult<()> {
        self.sync_tail()?;
        self.run_deferred()?;
        let due = std::mem::take(&mut self.epochs.due);
        let dirty = self.take_dirty();
        self.epochs.due = due;
        if self.recovery_point < self.end || !dirty.is_empty() || self.fresh {
            self.epochs.due |= !self.epochs.entries.is_empty();
            let last = self.segments.len() - 1;
            for i in self.segment_floor(self.recovery_point.saturating_sub(1))..last {
                for ext in [LOG, INDEX, TIME_INDEX] {
                    let file = open_or_create(&self.disk, &segment_path(&self.dir, self.segments[i].base, ext))?;
                    file.sync().map_err(DiskError::unsynced)?;
                }
            }
            self.active.sync().map_err(DiskError::unsynced)?;
            self.sync_txn_indexes()?;
            dirty.sync(&self.disk)?;
            self.disk.sync_dir(&self.dir)?;
            if self.fresh {
                open_or_create(&self.disk, &format!("{}/{METADATA_FILE}", self.dir))?.sync()?;
                self.disk.sync_dir("")?;
            }
        }
        self.recovery_point = self.end;
        self.fresh = false;
        Ok(())
    }

    /// Syncs and closes the log so that it can be reopened without recovery. Returns the log end offset.
    ///
    /// # Errors
    /// Any disk error. The shutdown must then be treated as unclean.
    pub fn close(mut self) -> DiskResult<Offset> {
        self.finish()?.sync(&self.disk)?;
        self.sync_all()?;
        self.take_dirty().sync(&self.disk)?;
        self.check_epochs()?;
        Ok(self.end)
    }

    /// Fails if the leader epoch checkpoint could not be written, because a clean open would trust the stale file.
    pub(super) fn check_epochs(&self) -> DiskResult<()> {
        if self.epochs.due {
            let message = format!("{}: no disk space for the leader epoch checkpoint", self.dir);
            return Err(DiskError { kind: DiskErrorKind::Full, what: message });
        }
        Ok(())
    }

    /// Writes all buffered state without syncing, for closing many logs together. The log can be reopened without
    /// recovery once the returned files and all those returned earlier are synced.
    ///
    /// # Errors
    /// See [`Log::close`].
    pub fn finish(&mut self) -> DiskResult<DirtyFiles<D>> {
        self.run_deferred()?;
        let last = self.segments.len() - 1;
        self.segments[last].seal();
        let indexes = match self.segments[last].offsets.stored_bytes() {
            0 => self.segments[last].flush_indexes(&self.disk, &self.dir)?,
            // Earlier entries were written without a sync.
            _ => self.segments[last].overwrite_indexes(&self.disk, &self.dir)?.into(),
        };
        if self.preallocated {
            self.active.set_len(u64::from(self.segments[last].size))?;
            self.preallocated = false;
            self.active_dirty = true;
        }
        let mut dirty = self.take_dirty();
        dirty.files.extend(indexes);
        self.check_epochs()?;
        Ok(dirty)
    }

    /// Durably renames the log's directory for deletion and returns the new name. Remove it with [`Disk::remove_dir`]
    /// on a thread that may block. Also remove such directories found at startup ([`super::is_deleted_dir`]).
    ///
    /// # Errors
    /// Any disk error.
    pub fn delete(self) -> DiskResult<String> {
        let disk = self.disk.clone();
        let deleted = self.move_away()?;
        disk.sync_dir("")?;
        Ok(deleted)
    }

    /// Like [`Log::delete`], but durable only after [`Disk::sync_dir`] of the log directory, so deletions can share a
    /// sync.
    ///
    /// # Errors
    /// Any disk error.
    pub fn move_away(self) -> DiskResult<String> {
        self.move_folder_away()
    }

    /// Like [`Log::move_away`], but keeps the handle.
    ///
    /// # Errors
    /// Any disk error.
    pub fn move_folder_away(&self) -> DiskResult<String> {
        if let Some(roll) = &self.pending_roll {
            // Run later, it could create its files in a new log of the same name.
            let _ = roll.run();
        }
        self.checkpoints.finish_write();
        move_away(&self.disk, &self.name)
    }

    pub(super) fn active_segment(&self) -> &Segment {
        self.segments.last().expect("a log has a segment")
    }

    pub(super) fn active_mut(&mut self) -> &mut Segment {
        self.segments.last_mut().expect("a log has a segment")
    }

    pub(super) fn corruption_error(&self, message: &str) -> DiskError {
        DiskError { kind: DiskErrorKind::Damaged, what: format!("log {}: {message}", self.dir) }
    }
}

/// Creates a segment's empty log and index files.
pub(super) fn create_segment<D: Disk>(disk: &D, dir: &str, base: Offset, config: &LogConfig) -> DiskResult<D::File> {
    disk.create(&segment_path(dir, base, INDEX))?;
    disk.create(&segment_path(dir, base, TIME_INDEX))?;
    let file = disk.create(&segment_path(dir, base, LOG))?;
    if config.preallocate {
        file.set_len(u64::from(config.segment_bytes))?;
    }
    Ok(file)
}
