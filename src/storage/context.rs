//! [`Cx`]: what the manager lends to the scrubber and to the moves. They see nothing else of it.

use super::hold::Holds;
use super::job::{Job, Work, Worker};
use super::{Entry, LogDir, StorageOutput};
use crate::config::HealingSettings;
use crate::event::{Level, StorageError};
use crate::log::{Disk, Log};
use crate::types::LogId;
use std::collections::BTreeSet;

/// Indexed by [`LogId`].
pub(super) type Entries<D> = [Option<Box<Entry<D>>>];

pub(super) struct Cx<'a, D: Disk> {
    pub entries: &'a mut Entries<D>,
    pub dirs: &'a mut [LogDir<D>],
    pub holds: &'a mut Holds<D>,
    /// Logs whose segments a job is reading, for compaction or for a move.
    pub busy: &'a mut BTreeSet<LogId>,
    pub healing: &'a HealingSettings,
    pub out: &'a mut StorageOutput<D>,
}

/// Borrows a manager's [`Cx`], and leaves its components free to be borrowed too.
macro_rules! cx {
    ($manager:expr) => {
        &mut $crate::storage::context::Cx {
            entries: &mut $manager.entries,
            dirs: &mut $manager.dirs,
            holds: &mut $manager.holds,
            busy: &mut $manager.busy,
            healing: &$manager.healing,
            out: &mut $manager.out,
        }
    };
}
pub(super) use cx;

impl<D: Disk> Cx<'_, D> {
    pub fn entry(&mut self, log: LogId) -> Option<&mut Entry<D>> {
        self.entries.get_mut(log.0 as usize)?.as_deref_mut()
    }

    pub fn log_mut(&mut self, log: LogId) -> Option<&mut Log<D>> {
        self.entry(log)?.log.as_mut()
    }

    pub fn open_log(&mut self, log: LogId, generation: u32) -> Result<(usize, &mut Log<D>), StorageError> {
        open_log(self.entries, self.dirs, log, generation)
    }

    pub fn logs(&self) -> impl Iterator<Item = (LogId, usize, &Log<D>)> {
        logs_from(self.entries, LogId(0))
    }

    pub fn spawn(&mut self, worker: Worker, work: Work<D>) {
        self.out.jobs.push(Job { worker, work });
    }

    pub fn report(&mut self, level: Level, message: String) {
        self.out.log_events.push((level, message));
    }
}

/// Every open log from `first` on, with the index of its directory.
pub(super) fn logs_from<D: Disk>(entries: &Entries<D>, first: LogId) -> impl Iterator<Item = (LogId, usize, &Log<D>)> {
    (first.0..).zip(entries.get(first.0 as usize..).unwrap_or_default()).filter_map(|(id, entry)| {
        let entry = entry.as_ref()?;
        Some((LogId(id), entry.dir, entry.log.as_ref()?))
    })
}

/// A log and its directory, if that generation of it is open and online.
///
/// An effect or a completion may arrive after its log was deleted, reopened or taken offline. The node learns of that
/// separately, so work that needs no answer is dropped when this fails.
pub(super) fn open_log<'a, D: Disk>(
    entries: &'a mut Entries<D>,
    dirs: &[LogDir<D>],
    log: LogId,
    generation: u32,
) -> Result<(usize, &'a mut Log<D>), StorageError> {
    let Some(entry) = entries.get_mut(log.0 as usize).and_then(Option::as_mut) else {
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
