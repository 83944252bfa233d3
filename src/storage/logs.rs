//! [`Logs`]: the table of the node's logs. A log has an [`Entry`] from its first open to its deletion.
//!
//! The entry has the [`Log`] itself only while the log is open. A job that opens, truncates or promotes the log takes it
//! out, and the entry meanwhile keeps the offsets that the directory's checkpoints must not lose.

use super::LogDir;
use crate::event::{LogName, Opened, StorageError};
use crate::log::{CopyRing, Disk, Log};
use crate::planted::Flaw;
use crate::removal::LogStart;
use crate::types::{LogId, Offset};
use std::collections::BTreeSet;

pub(super) struct Logs<D: Disk> {
    /// Indexed by [`LogId`].
    entries: Vec<Option<Box<Entry<D>>>>,
    /// Number of recovered logs that wait for their first sync.
    awaiting_sync: usize,
    /// Logs whose segments a job is reading, for compaction or for a move. A log has one such job at a time.
    locked: BTreeSet<LogId>,
    /// Copies of recent small writes, shared by all logs.
    copies: CopyRing,
}

pub(super) struct Entry<D: Disk> {
    pub generation: u32,
    pub name: LogName,
    pub dir: usize,
    pub log: Option<Log<D>>,
    /// The checkpointed log start offset. The log is reopened with it, and the checkpoint keeps it meanwhile.
    pub start: Option<Offset>,
    /// `None` until the log has been open.
    pub start_reason: Option<LogStart>,
    /// The recovery point that the checkpoint keeps while the log is not open, so that an interrupted startup does not
    /// make the next one scan the whole log.
    pub recovery_point: Option<Offset>,
    /// For a log that lost flushed data: its end offset, and the recovery point that proves the loss. The checkpoint
    /// keeps that recovery point until the log is written to.
    pub missing_range: Option<(Offset, Offset)>,
    /// The loss of `missing_range` is neither repaired nor accepted.
    pub keeps_loss: bool,
    /// The result of recovery, withheld from the node until the recovered data is on disk.
    pub unsynced_recovery: Option<Box<Opened>>,
    /// The checkpoint on disk has a recovery point above 0, so a start would notice that the log's directory is missing.
    pub is_checkpointed: bool,
    /// A job is opening, truncating or promoting the log.
    pub in_job: bool,
    /// The source directory, while the log is being promoted in `dir`. The other one, if that ended in a disk error.
    pub leaving: Option<usize>,
    /// Counts the promotions, which reopen the log within a generation.
    pub promotions: u32,
    /// The target of a move that starts once the current job is done.
    pub deferred_move: Option<usize>,
}

impl<D: Disk> Entry<D> {
    /// Whether the log's records could vanish with its directory, and leave no trace.
    pub fn needs_checkpoint(&self) -> bool {
        let is_sole_replica = self.log.as_ref().is_some_and(|log| log.config().is_sole_replica);
        is_sole_replica
            && !self.is_checkpointed
            && self.unsynced_recovery.is_none()
            && !Flaw::FirstSyncUnrecorded.is_planted()
    }

    /// The recovery point to checkpoint for a log that ends at `end` and is synced up to `synced`.
    pub fn checkpointed_point(&self, end: Offset, synced: Offset) -> Offset {
        self.missing_range.filter(|range| range.0 == end).map_or(synced, |range| range.1)
    }
}

impl<D: Disk> Logs<D> {
    pub fn new() -> Self {
        Logs { entries: Vec::new(), awaiting_sync: 0, locked: BTreeSet::new(), copies: CopyRing::default() }
    }

    pub fn get(&self, log: LogId) -> Option<&Entry<D>> {
        self.entries.get(log.0 as usize)?.as_deref()
    }

    pub fn get_mut(&mut self, log: LogId) -> Option<&mut Entry<D>> {
        self.entries.get_mut(log.0 as usize)?.as_deref_mut()
    }

    pub fn log_mut(&mut self, log: LogId) -> Option<&mut Log<D>> {
        self.get_mut(log)?.log.as_mut()
    }

    /// The index of a log's directory.
    pub fn dir_of(&self, log: LogId) -> Option<usize> {
        self.get(log).map(|entry| entry.dir)
    }

    pub fn entries(&self) -> impl Iterator<Item = &Entry<D>> {
        self.entries.iter().filter_map(|entry| entry.as_deref())
    }

    pub fn entries_mut(&mut self) -> impl Iterator<Item = &mut Entry<D>> {
        self.entries.iter_mut().filter_map(|entry| entry.as_deref_mut())
    }

    pub fn with_ids(&self) -> impl Iterator<Item = (LogId, &Entry<D>)> {
        (0..).map(LogId).zip(&self.entries).filter_map(|(id, entry)| Some((id, entry.as_deref()?)))
    }

    pub fn with_ids_mut(&mut self) -> impl Iterator<Item = (LogId, &mut Entry<D>)> {
        (0..).map(LogId).zip(&mut self.entries).filter_map(|(id, entry)| Some((id, entry.as_deref_mut()?)))
    }

    /// Every open log, with the index of its directory.
    pub fn open_logs(&self) -> impl Iterator<Item = (LogId, usize, &Log<D>)> {
        self.open_logs_from(LogId(0))
    }

    pub fn open_logs_from(&self, first: LogId) -> impl Iterator<Item = (LogId, usize, &Log<D>)> {
        (first.0..).zip(self.entries.get(first.0 as usize..).unwrap_or_default()).filter_map(|(id, entry)| {
            let entry = entry.as_ref()?;
            Some((LogId(id), entry.dir, entry.log.as_ref()?))
        })
    }

    /// A log and its directory, if that generation of it is open and online.
    ///
    /// An effect or a completion may arrive after its log was deleted, reopened or taken offline. The node learns of that
    /// separately, so work that needs no answer is dropped when this fails.
    pub fn open_log(
        &mut self,
        dirs: &[LogDir<D>],
        log: LogId,
        generation: u32,
    ) -> Result<(usize, &mut Log<D>), StorageError> {
        let Some(entry) = self.get_mut(log) else {
            return Err(StorageError::new("the log was deleted"));
        };
        if entry.generation != generation {
            return Err(StorageError::new(format!("{} was reopened", entry.name.dir_name())));
        }
        let dir = &dirs[entry.dir];
        if !dir.online {
            return Err(dir.offline_error());
        }
        match &mut entry.log {
            Some(open) => Ok((entry.dir, open)),
            None => Err(StorageError::new(format!("{} is not open", entry.name.dir_name()))),
        }
    }

    pub fn insert(&mut self, log: LogId, entry: Entry<D>) {
        let index = log.0 as usize;
        if self.entries.len() <= index {
            self.entries.resize_with(index + 1, || None);
        }
        self.entries[index] = Some(Box::new(entry));
    }

    /// Removes the entry of a log that is about to be opened again.
    pub fn take_for_reopening(&mut self, log: LogId) -> Option<Box<Entry<D>>> {
        self.entries.get_mut(log.0 as usize)?.take()
    }

    /// Removes the entry of a deleted log.
    pub fn remove(&mut self, log: LogId) -> Option<Box<Entry<D>>> {
        let entry = self.entries.get_mut(log.0 as usize)?.take()?;
        self.awaiting_sync -= usize::from(entry.unsynced_recovery.is_some());
        Some(entry)
    }

    /// The number of [withheld](Logs::withhold_recovery) results that were neither released nor deleted.
    pub fn awaiting_sync(&self) -> usize {
        self.awaiting_sync
    }

    /// Keeps the result of a log's recovery from the node until the recovered data is on disk.
    pub fn withhold_recovery(&mut self, log: LogId, opened: Opened) {
        self.get_mut(log).expect("a recovered log has an entry").unsynced_recovery = Some(Box::new(opened));
        self.awaiting_sync += 1;
    }

    /// Takes the withheld result of that generation, after its sync.
    pub fn release_recovery(&mut self, log: LogId, generation: u32) -> Option<Box<Opened>> {
        let opened = self.get_mut(log).filter(|entry| entry.generation == generation)?.unsynced_recovery.take()?;
        self.awaiting_sync -= 1;
        Some(opened)
    }

    /// Reserves a log's segments for one round of compaction or one copy. The lock outlasts a deletion of the log.
    pub fn lock_segments(&mut self, log: LogId) {
        self.locked.insert(log);
    }

    pub fn unlock_segments(&mut self, log: LogId) {
        self.locked.remove(&log);
    }

    pub fn are_segments_locked(&self, log: LogId) -> bool {
        self.locked.contains(&log)
    }

    /// An open log, and the copies of recent writes.
    pub fn with_copies(&mut self, log: LogId) -> Option<(&mut Log<D>, &mut CopyRing)> {
        let open = self.entries.get_mut(log.0 as usize)?.as_mut()?.log.as_mut()?;
        Some((open, &mut self.copies))
    }

    pub fn clear_copies(&mut self) {
        self.copies.clear();
    }
}
