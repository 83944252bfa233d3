//! `SavedEpochs`: the leader epochs and their checkpoint file. The file is staged when a sync is requested and renamed
//! into place during that sync, so it is durable before the recovery point passes the batches that it describes.

use super::checkpoint::{format_epochs, parse_epochs};
use super::deferred::{DeferredIo, DeferredQueue};
use super::disk::{Disk, DiskError, DiskErrorKind, DiskFile, DiskResult};
use super::names::{EPOCHS_FILE, read_optional, remove_optional};
use super::segments::Segments;
use kq_base::types::{Epoch, Offset};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Maximum size of a leader epoch checkpoint that is read.
const FILE_BYTES_MAX: usize = 256 << 20;

/// Leader epochs with their start offsets, oldest first, and the state of their checkpoint file.
#[derive(Clone, Debug, Default)]
pub struct SavedEpochs {
    entries: Vec<(Epoch, Offset)>,
    /// The checkpoint file is out of date.
    due: bool,
    /// Where the first epoch begins that the file lacks, while it is out of date.
    unrecorded_from: Option<Offset>,
    /// Makes staged file names unique, because an earlier staged file may still await its rename.
    serial: u32,
    /// A worker could not stage the checkpoint, so it is due again.
    failed: Arc<AtomicBool>,
}

impl SavedEpochs {
    pub fn entries(&self) -> &[(Epoch, Offset)] {
        &self.entries
    }

    pub(super) fn is_due(&self) -> bool {
        self.due || self.failed.load(Ordering::Acquire)
    }

    /// The recovery point for the checkpoint file. Recovery takes an unknown epoch below it for damage, so it waits for
    /// the leader epochs, which a full disk can delay.
    pub(super) fn limit_recovery_point(&self, recovery_point: Offset) -> Offset {
        match self.unrecorded_from {
            Some(limit) if self.is_due() => recovery_point.min(limit),
            _ => recovery_point,
        }
    }

    /// Fails if the checkpoint could not be written, because a clean open would trust the stale file.
    pub(super) fn check_written(&self, dir: &str) -> DiskResult<()> {
        if self.due {
            let message = format!("{dir}: no disk space for the leader epoch checkpoint");
            return Err(DiskError { kind: DiskErrorKind::Full, what: message });
        }
        Ok(())
    }

    /// Sets the leader epochs and their start offsets, oldest first. The next sync writes the checkpoint.
    pub fn save(&mut self, entries: Vec<(Epoch, Offset)>) {
        let latest = self.entries.last().map(|(epoch, _)| *epoch);
        self.replace(entries, latest);
        self.due = true;
    }

    /// Sets the epochs that recovery has found. `stored` are those in the file.
    pub(super) fn restore(&mut self, entries: Vec<(Epoch, Offset)>, stored: &[(Epoch, Offset)]) {
        self.due = entries != stored;
        self.replace(entries, stored.last().map(|(epoch, _)| *epoch));
    }

    /// Replaces the entries. `recorded` is the latest epoch that the file has, or is about to get.
    fn replace(&mut self, entries: Vec<(Epoch, Offset)>, recorded: Option<Epoch>) {
        let first = entries.iter().find(|(epoch, _)| recorded.is_some_and(|latest| latest < *epoch));
        self.unrecorded_from = self.unrecorded_from.into_iter().chain(first.map(|(_, offset)| *offset)).min();
        self.entries = entries;
    }

    /// Adopts the epochs of this log's previous handle, whose checkpoint may still be in flight. Returns those that
    /// start below the log end offset.
    pub fn inherit<D: Disk>(&mut self, segments: &Segments<D>, before: SavedEpochs) -> Vec<(Epoch, Offset)> {
        *self = before;
        self.entries.retain(|(_, offset)| *offset < segments.end());
        self.due = !self.entries.is_empty();
        self.entries.clone()
    }

    /// Drops the epochs that start at or above `end`.
    pub(super) fn truncate(&mut self, end: Offset) {
        self.entries.retain(|(_, offset)| *offset < end);
        // Rewrite the checkpoint even if unchanged, because an older staged version may be about to replace it.
        self.due = true;
    }

    /// Makes the checkpoint due, because the sync that was to rename the staged file may never run.
    pub(super) fn stage_again(&mut self) {
        self.due |= !self.entries.is_empty();
    }

    /// Makes the checkpoint due if a worker could not stage it.
    pub(super) fn retry_if_failed(&mut self) {
        self.due |= self.failed.swap(false, Ordering::AcqRel);
    }

    pub(super) fn on_synced(&mut self) {
        if !self.is_due() {
            self.unrecorded_from = None;
        }
    }

    /// Writes the new checkpoint to a temporary file and returns it for syncing. On failure, such as a full disk, the
    /// checkpoint stays pending, so that it does not fail records that were already written.
    pub(super) fn stage<D: Disk>(&mut self, disk: &D, dir: &str) -> Option<(D::File, StagedEpochs)> {
        if !self.due {
            return None;
        }
        self.serial = self.serial.wrapping_add(1);
        let staged = StagedEpochs { folder: dir.to_owned(), serial: self.serial };
        let path = staged_path(dir, staged.serial);
        let text = format_epochs(&self.entries);
        match write_staged(disk, &path, &text) {
            Ok(file) => {
                self.due = false;
                Some((file, staged))
            }
            Err(_) => {
                let _ = disk.remove(&path);
                None
            }
        }
    }

    /// Like `stage`, but leaves the file to a worker. The work must run before the sync.
    pub(super) fn defer_stage<D: Disk>(
        &mut self,
        segments: &Segments<D>,
        queue: &mut DeferredQueue<D>,
    ) -> Option<(DeferredIo<D>, StagedEpochs)> {
        self.retry_if_failed();
        if !std::mem::take(&mut self.due) {
            return None;
        }
        self.serial = self.serial.wrapping_add(1);
        let serial = self.serial;
        let failed = Arc::clone(&self.failed);
        let text = format_epochs(&self.entries);
        let staging = queue.push(segments, move |disk: &D, dir: &str| {
            let path = staged_path(dir, serial);
            if let Ok(file) = write_staged(disk, &path, &text) {
                return Ok(vec![file]);
            }
            failed.store(true, Ordering::Release);
            // The sync would rename a partial file over the checkpoint.
            remove_optional(disk, &path).map(|()| Vec::new()).map_err(DiskError::unsynced)
        });
        Some((staging, StagedEpochs { folder: segments.dir().to_owned(), serial }))
    }
}

/// A temporary file that is ready to replace a log's leader epoch checkpoint.
#[derive(Debug)]
pub struct StagedEpochs {
    /// The log's directory, which must be synced after [`StagedEpochs::put_in_place`].
    pub folder: String,
    serial: u32,
}

impl StagedEpochs {
    /// Renames the staged file over the checkpoint. The staged file must already be synced.
    ///
    /// # Errors
    /// Any disk error.
    pub fn put_in_place<D: Disk>(&self, disk: &D) -> DiskResult<()> {
        disk.rename(&staged_path(&self.folder, self.serial), &format!("{}/{EPOCHS_FILE}", self.folder))
    }
}

/// The entries of the checkpoint file, unless it is missing or invalid.
pub(super) fn read_epochs<D: Disk>(disk: &D, dir: &str) -> DiskResult<Option<Vec<(Epoch, Offset)>>> {
    let bytes = read_optional(disk, &format!("{dir}/{EPOCHS_FILE}"), FILE_BYTES_MAX)?;
    Ok(bytes.and_then(|bytes| parse_epochs(&String::from_utf8_lossy(&bytes))))
}

/// Adds the epoch of a batch at `offset`, if it is a new one.
pub(super) fn note_epoch(epochs: &mut Vec<(Epoch, Offset)>, epoch: Epoch, offset: Offset) {
    if epoch >= 0 && epochs.last().is_none_or(|last| last.0 < epoch && last.1 <= offset) {
        epochs.push((epoch, offset));
    }
}

fn staged_path(folder: &str, serial: u32) -> String {
    format!("{folder}/{EPOCHS_FILE}.{serial}.tmp")
}

fn write_staged<D: Disk>(disk: &D, path: &str, text: &str) -> DiskResult<D::File> {
    let file = disk.create(path)?;
    file.write_at(&[text.as_bytes()], 0)?;
    Ok(file)
}
