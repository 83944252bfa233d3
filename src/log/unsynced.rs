//! `Unsynced`: the recovery point, and the files and directories that have changed since the last sync was requested.
//!
//! Every change to a file is reported here. A sync takes the changed files, runs on another thread, and advances the
//! recovery point when it has ended. If only the active segment has grown, the write-ahead log can take that
//! [tail](super::tail) instead.

use super::disk::{Disk, DiskError, DiskFile, DiskResult};
use super::epochs::StagedEpochs;
use super::segments::Segments;
use super::tail::{TailAppend, UnsyncedTail};
use kq_base::types::Offset;
use std::sync::Arc;

pub struct Unsynced<F> {
    /// All lower offsets are synced.
    recovery_point: Offset,
    is_active_dirty: bool,
    /// The position in the active segment up to which syncs were requested. `None` until one has covered that file.
    tail_position: Option<u32>,
    tail: Option<Arc<UnsyncedTail<F>>>,
    /// Closed segment files, indexes and snapshots.
    files: Vec<F>,
    /// The transaction index that was extended, with its base offset. Recovery replays the aborts that its checkpoint
    /// does not cover, so it does not keep an append from the write-ahead log.
    txn_index: Option<(Offset, F)>,
    /// The directory's entries have changed.
    is_dir_dirty: bool,
    /// The directory's own entry in its parent is not synced yet.
    is_parent_dirty: bool,
    /// The log has never been synced.
    is_fresh: bool,
}

/// The files and directories to sync to make all offsets below `end` durable.
pub struct DirtyFiles<D: Disk> {
    /// Files, oldest data first.
    pub files: Vec<D::File>,
    /// Directories to pass to [`Disk::sync_dir`].
    pub dirs: Vec<String>,
    /// The checkpoint to rename into place after syncing the files and before syncing the directories.
    pub epochs: Option<StagedEpochs>,
    /// The offset to pass to [`Log::synced`](super::Log::synced) afterwards.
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

/// The state.
impl<F: DiskFile> Unsynced<F> {
    pub(super) fn new(recovery_point: Offset) -> Self {
        Unsynced {
            recovery_point,
            is_active_dirty: false,
            tail_position: None,
            tail: None,
            files: Vec::new(),
            txn_index: None,
            is_dir_dirty: false,
            is_parent_dirty: false,
            is_fresh: false,
        }
    }

    pub(super) fn recovery_point(&self) -> Offset {
        self.recovery_point
    }

    pub(super) fn is_fresh(&self) -> bool {
        self.is_fresh
    }

    pub(super) fn is_dirty(&self) -> bool {
        self.is_active_dirty || self.txn_index.is_some() || self.has_dirty_side_files()
    }

    /// Whether anything other than the active segment and its transaction index needs a sync.
    fn has_dirty_side_files(&self) -> bool {
        self.is_dir_dirty || self.is_parent_dirty || !self.files.is_empty()
    }

    /// The bytes that the active segment has gained since its last sync was queued. 0 if that is unknown.
    pub fn unqueued_bytes<D: Disk>(&self, segments: &Segments<D>) -> u64 {
        self.tail_position.map_or(0, |position| u64::from(segments.active().size.saturating_sub(position)))
    }

    pub fn tail(&self) -> Option<Arc<UnsyncedTail<F>>> {
        self.tail.clone()
    }

    /// Afterwards, no other thread syncs the active segment until the next tail is taken.
    pub fn sync_tail(&self) -> DiskResult<()> {
        self.tail.as_ref().map_or(Ok(()), |tail| tail.sync())
    }
}

/// Changes to the files.
impl<F: DiskFile> Unsynced<F> {
    pub(super) fn on_created(&mut self) {
        self.is_parent_dirty = true;
        self.is_fresh = true;
    }

    /// Recovery has scanned these files, which the crashed process may have left in the page cache.
    pub(super) fn on_scanned(&mut self, files: Vec<F>) {
        self.files.extend(files);
        self.is_dir_dirty = true;
        self.is_parent_dirty = true;
    }

    pub(super) fn on_active_written(&mut self) {
        self.is_active_dirty = true;
    }

    pub(super) fn on_files_written(&mut self, files: impl IntoIterator<Item = F>) {
        self.files.extend(files);
    }

    pub(super) fn on_dir_changed(&mut self) {
        self.is_dir_dirty = true;
    }

    pub(super) fn on_rolled(&mut self, closed: F) {
        self.tail_position = None;
        self.files.push(closed);
        self.is_dir_dirty = true;
    }

    pub(super) fn on_txn_index_extended(&mut self, base: Offset, file: F) {
        let earlier = self.txn_index.replace((base, file)).filter(|(other, _)| *other != base);
        self.files.extend(earlier.map(|(_, file)| file));
    }

    pub(super) fn on_txn_index_removed(&mut self) {
        self.files.extend(self.txn_index.take().map(|(_, file)| file));
        self.is_dir_dirty = true;
    }
}

/// Syncs and the recovery point.
impl<F: DiskFile> Unsynced<F> {
    /// Takes everything that has changed. The next sync cannot use the write-ahead log.
    pub(super) fn take<D: Disk<File = F>>(&mut self, segments: &Segments<D>) -> DirtyFiles<D> {
        let mut files = std::mem::take(&mut self.files);
        files.extend(self.txn_index.take().map(|(_, file)| file));
        self.tail_position = None;
        if std::mem::take(&mut self.is_active_dirty) {
            files.push(segments.active_file().clone());
        }
        let mut dirs = Vec::new();
        if std::mem::take(&mut self.is_dir_dirty) {
            dirs.push(segments.dir().to_owned());
        }
        if std::mem::take(&mut self.is_parent_dirty) {
            dirs.push(String::new());
        }
        DirtyFiles { files, dirs, epochs: None, end: segments.end() }
    }

    /// Like `take`, for a sync by the flusher. That also writes the write-ahead log, so the next tail can follow it.
    pub(super) fn take_for_flusher<D: Disk<File = F>>(&mut self, segments: &Segments<D>) -> DirtyFiles<D> {
        let position = if self.is_active_dirty { Some(segments.active().size) } else { self.tail_position };
        let dirty = self.take(segments);
        self.tail_position = position;
        dirty
    }

    /// Takes the new part of the active segment, if it has at most `bytes_max` and no other file has changed.
    pub(super) fn take_tail<D: Disk<File = F>>(
        &mut self,
        segments: &Segments<D>,
        bytes_max: u64,
    ) -> Option<TailAppend<F>> {
        let base = segments.active().base;
        let size = segments.active().size;
        let positions = self.tail_position?..size;
        let bytes = positions.len() as u64;
        if self.has_dirty_side_files() || !(1..=bytes_max).contains(&bytes) {
            return None;
        }
        let new_tail = || Arc::new(UnsyncedTail::new(segments.dir().to_owned(), segments.name().topic_id));
        let tail = Arc::clone(self.tail.get_or_insert_with(new_tail));
        let file = segments.active_file().clone();
        tail.add(file.clone(), bytes);
        self.tail_position = Some(size);
        self.is_active_dirty = false;
        Some(TailAppend { tail, file, base, positions, copy: None, end: segments.end() })
    }

    /// Advances the recovery point, because all offsets below `end` are durable.
    pub(super) fn on_synced<D: Disk>(&mut self, segments: &Segments<D>, end: Offset) {
        assert!(end <= segments.end(), "synced offset is beyond the log end offset");
        assert!(self.recovery_point <= segments.end(), "a truncation lowers the recovery point first");
        self.is_fresh = false;
        self.recovery_point = self.recovery_point.max(end);
    }

    /// Sets the recovery point of a log that is being opened.
    pub(super) fn restore_recovery_point(&mut self, offset: Offset) {
        self.recovery_point = offset;
    }

    /// Lowers the recovery point before the log is truncated to `end`.
    pub(super) fn before_truncation(&mut self, end: Offset) {
        self.recovery_point = self.recovery_point.min(end);
    }
}
