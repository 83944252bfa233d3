//! The leader epoch checkpoint. It is staged when a sync is requested and renamed into place during that sync, so it is
//! durable before the recovery point passes the batches that it describes.

use super::checkpoint::format_epochs;
use super::deferred::DeferredIo;
use super::disk::{Disk, DiskError, DiskFile, DiskResult};
use super::names::{EPOCHS_FILE, remove_optional};
use super::partition::{DirtyFiles, Log};
use crate::types::{Epoch, Offset};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Leader epochs with their start offsets, oldest first, and the state of their checkpoint file.
#[derive(Clone, Debug, Default)]
pub struct SavedEpochs {
    pub(super) entries: Vec<(Epoch, Offset)>,
    /// The checkpoint file is out of date.
    pub(super) due: bool,
    /// Where the first epoch begins that the file lacks, while it is out of date.
    pub(super) unrecorded_from: Option<Offset>,
    /// Makes staged file names unique, because an earlier staged file may still await its rename.
    serial: u32,
    /// A worker could not stage the checkpoint, so it is due again.
    failed: Arc<AtomicBool>,
}

impl SavedEpochs {
    pub(crate) fn entries(&self) -> &[(Epoch, Offset)] {
        &self.entries
    }

    pub(super) fn is_due(&self) -> bool {
        self.due || self.failed.load(Ordering::Acquire)
    }

    /// Replaces the entries. `recorded` is the latest epoch that the file has, or is about to get.
    pub(super) fn replace(&mut self, entries: Vec<(Epoch, Offset)>, recorded: Option<Epoch>) {
        let first = entries.iter().find(|(epoch, _)| recorded.is_some_and(|latest| latest < *epoch));
        self.unrecorded_from = self.unrecorded_from.into_iter().chain(first.map(|(_, offset)| *offset)).min();
        self.entries = entries;
    }

    pub(super) fn take_failure(&self) -> bool {
        self.failed.swap(false, Ordering::AcqRel)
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

fn staged_path(folder: &str, serial: u32) -> String {
    format!("{folder}/{EPOCHS_FILE}.{serial}.tmp")
}

fn write_staged<D: Disk>(disk: &D, path: &str, text: &str) -> DiskResult<D::File> {
    let file = disk.create(path)?;
    file.write_at(&[text.as_bytes()], 0)?;
    Ok(file)
}

impl<D: Disk> Log<D> {
    /// Sets the leader epochs and their start offsets, oldest first. The next sync writes the checkpoint.
    pub fn save_epochs(&mut self, epochs: Vec<(Epoch, Offset)>) {
        let latest = self.epochs.entries.last().map(|(epoch, _)| *epoch);
        self.epochs.replace(epochs, latest);
        self.epochs.due = true;
    }

    /// The recovery point for the checkpoint file. Recovery takes an unknown epoch below it for damage, so it waits for
    /// the leader epochs, which a full disk can hold up.
    pub(crate) fn recordable_recovery_point(&self) -> Offset {
        match self.epochs.unrecorded_from {
            Some(limit) if self.epochs.is_due() => self.recovery_point.min(limit),
            _ => self.recovery_point,
        }
    }

    /// The leader epochs as last set or recovered.
    pub fn epochs(&self) -> &SavedEpochs {
        &self.epochs
    }

    /// Adopts the epochs of this log's previous handle, whose checkpoint may still be in flight. Returns those that
    /// start below the log end offset.
    pub fn inherit_epochs(&mut self, mut before: SavedEpochs) -> Vec<(Epoch, Offset)> {
        before.entries.retain(|(_, offset)| *offset < self.end);
        before.due = !before.entries.is_empty();
        self.epochs = before;
        self.epochs.entries.clone()
    }

    /// Like [`Log::take_dirty`], but a checkpoint that is due is staged by the returned work, which must run first.
    pub(crate) fn take_dirty_deferred(&mut self) -> (DirtyFiles<D>, Option<DeferredIo<D>>) {
        let is_due = std::mem::take(&mut self.epochs.due) | self.epochs.take_failure();
        let position = if self.active_dirty { Some(self.active_segment().size) } else { self.tail_position };
        let mut dirty = self.take_dirty();
        self.tail_position = position;
        if !is_due {
            return (dirty, None);
        }
        self.epochs.serial = self.epochs.serial.wrapping_add(1);
        let serial = self.epochs.serial;
        let failed = Arc::clone(&self.epochs.failed);
        dirty.epochs = Some(StagedEpochs { folder: self.dir.clone(), serial });
        let text = format_epochs(&self.epochs.entries);
        let staging = self.defer(move |disk, dir| {
            let path = staged_path(dir, serial);
            if let Ok(file) = write_staged(disk, &path, &text) {
                return Ok(vec![file]);
            }
            failed.store(true, Ordering::Release);
            // The sync would rename a partial file over the checkpoint.
            remove_optional(disk, &path).map(|()| Vec::new()).map_err(DiskError::unsynced)
        });
        (dirty, Some(staging))
    }

    /// Writes the new checkpoint to a temporary file and returns it for syncing. On failure, such as a full disk, the
    /// checkpoint stays pending, so that it does not fail records that were already written.
    pub(super) fn stage_epochs(&mut self) -> Option<(D::File, StagedEpochs)> {
        if !self.epochs.due {
            return None;
        }
        self.epochs.serial = self.epochs.serial.wrapping_add(1);
        let staged = StagedEpochs { folder: self.dir.clone(), serial: self.epochs.serial };
        let path = staged_path(&self.dir, staged.serial);
        let text = format_epochs(&self.epochs.entries);
        match write_staged(&self.disk, &path, &text) {
            Ok(file) => {
                self.epochs.due = false;
                Some((file, staged))
            }
            Err(_) => {
                let _ = self.disk.remove(&path);
                None
            }
        }
    }
}
