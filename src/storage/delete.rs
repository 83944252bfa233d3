//! Deleting logs, in an order that survives a crash at any point:
//!
//! 1. The flusher renames the log's directory.
//! 2. Its files are removed, and the checkpoints are rewritten without the log.
//! 3. The empty directory is removed, and a new log may take the name. Until then, the directory tells the next startup
//!    that the checkpoint entries are stale.

use super::context::cx;
use super::flush::Task;
use super::job::{Outcome, Work, Worker};
use super::{StorageManager, checkpoint_key};
use crate::event::{Level, LogName};
use crate::log::{Disk, DiskErrorKind, DiskResult, is_same_topic, move_away, topic_id_of};
use crate::log::{WholeLog, has_records};
use crate::removal::Removal;
use crate::types::{LogId, Millis};
use crate::types::{Offset, TopicId};

/// Removes a directory that no log uses. The next startup retries whatever fails.
pub(super) struct DirRemoval<D: Disk> {
    disk: D,
    name: String,
    keeps_dir: bool,
}

impl<D: Disk> DirRemoval<D> {
    pub fn with_directory(disk: D, name: String) -> Self {
        DirRemoval { disk, name, keeps_dir: false }
    }

    pub fn files_only(disk: D, name: String) -> Self {
        DirRemoval { disk, name, keeps_dir: true }
    }

    /// Returns warnings.
    pub fn run(self) -> Vec<String> {
        if self.keeps_dir {
            for file in self.disk.list(&self.name).unwrap_or_default() {
                let _ = self.disk.remove(&format!("{}/{file}", self.name));
            }
            return Vec::new();
        }
        let failure = self.disk.remove_dir(&self.name).err().filter(|error| error.kind != DiskErrorKind::NotFound);
        failure.map(|error| error.what).into_iter().collect()
    }
}

/// Renames the directory of a deleted log that could not be opened, if it provably belongs to the deleted topic.
pub(super) struct DiscardJob<D: Disk> {
    disk: D,
    dir: usize,
    name: LogName,
    kept: Option<WholeLog>,
}

impl<D: Disk> DiscardJob<D> {
    pub fn run(self) -> Outcome<D> {
        let name = self.name.dir_name();
        let mut warning = None;
        let renamed = topic_id_of(&self.disk, &name).and_then(|id| {
            // A full disk may have left a directory with neither an ID nor records.
            let is_empty = || id.is_none() && has_records(&self.disk, &name) == Ok(false);
            if !is_same_topic(id.unwrap_or(TopicId::ZERO), self.name.topic_id) && !is_empty() {
                return Ok(None);
            }
            if let Some(kept) = self.kept {
                warning = kept.set_aside(&self.disk, &self.name)?;
            }
            let renamed = move_away(&self.disk, &self.name)?;
            self.disk.sync_dir("").map(|()| Some(renamed))
        });
        Outcome::Discarded { dir: self.dir, name, renamed, warning }
    }
}

impl<D: Disk> StorageManager<D> {
    /// Notes whether a log that is about to be deleted must be set aside first.
    pub(super) fn prepare_deletion(&mut self, now: Millis, log: LogId, removal: Removal) {
        // A log that waits for its name, or that found no directory, has no files.
        let Some(entry) = self.entry(log) else { return };
        let name = entry.name.dir_name();
        let start = entry.start.unwrap_or(0);
        self.report(Level::Debug, format!("{name}: deleting the log, because {removal}"));
        self.note_removal(now, name, start, removal);
    }

    fn note_removal(&mut self, now: Millis, name: String, start: Offset, removal: Removal) {
        match removal.cause() {
            Some(cause) => self.setting_aside.insert(name, WholeLog { cause, start, now }),
            None => self.setting_aside.remove(&name),
        };
    }

    pub(super) fn delete(&mut self, log: LogId) {
        self.copies.clear();
        self.moves.abandon_future_log(cx!(self), log);
        let Some(entry) = self.entries.get_mut(log.0 as usize).and_then(Option::take) else {
            // The log may still be waiting for its name.
            return self.deleting.values_mut().for_each(|waiting| waiting.retain(|request| request.log != log));
        };
        // In every directory, because the log may have moved.
        let key = checkpoint_key(&entry.name);
        self.dirs.iter_mut().for_each(|dir| dir.forget(&key));
        self.awaiting_sync -= usize::from(entry.unsynced_recovery.is_some());
        let dir = &mut self.dirs[entry.dir];
        let name = entry.name.dir_name();
        self.deleting.get_mut(&name).into_iter().for_each(|waiting| waiting.retain(|request| request.log != log));
        dir.log_count = dir.log_count.saturating_sub(1);
        if entry.log.is_none() {
            // There may be no directory to rename, and then nothing rewrites the checkpoints.
            dir.stale.insert(key);
        }
        match entry.log {
            Some(open) => {
                self.deleting.insert(name.clone(), Vec::new());
                dir.tasks.push(Task::Delete(Box::new(open), self.setting_aside.remove(&name)));
            }
            // The deletion continues when the job is done.
            None if entry.in_job => _ = self.deleting.insert(name, Vec::new()),
            None if dir.online => self.discard(entry.dir, entry.name),
            None => {}
        }
    }

    /// Deletes a partition directory that the node has not opened. Returns false if a log has its name.
    pub(super) fn discard_unopened(&mut self, now: Millis, dir: usize, name: LogName, removal: Removal) -> bool {
        let key = checkpoint_key(&name);
        let folder = name.dir_name();
        if self.deleting.contains_key(&folder)
            || self.entries.iter().flatten().any(|entry| checkpoint_key(&entry.name) == key)
        {
            return false;
        }
        let state = &mut self.dirs[dir];
        state.unopened.remove(&folder);
        state.log_count = state.log_count.saturating_sub(1);
        let start = state.log_starts.get(&key).copied().unwrap_or(0);
        state.mark_stale(key);
        self.note_removal(now, folder, start, removal);
        self.discard(dir, name);
        true
    }

    /// Deletes a log that could not be opened.
    pub(super) fn discard(&mut self, dir: usize, name: LogName) {
        self.deleting.entry(name.dir_name()).or_default();
        let kept = self.setting_aside.remove(&name.dir_name());
        let job = DiscardJob { disk: self.dirs[dir].disk.clone(), dir, name, kept };
        self.spawn(Worker::Recovery(dir), Work::Discard(job));
    }

    pub(super) fn discarded(&mut self, now: Millis, dir: usize, name: &str, renamed: DiskResult<Option<String>>) {
        match renamed {
            Ok(Some(renamed)) => return self.renamed_for_deletion(dir, name.to_owned(), renamed),
            Ok(None) => {}
            Err(error) => self.disk_failed(dir, &error),
        }
        self.release_name(now, name);
    }

    pub(super) fn renamed_for_deletion(&mut self, dir: usize, name: String, renamed: String) {
        self.dirs[dir].due.deleted.push(name.clone());
        self.emptied.insert(name, renamed.clone());
        let removal = DirRemoval::files_only(self.dirs[dir].disk.clone(), renamed);
        self.spawn(Worker::Recovery(dir), Work::Remove(removal));
    }

    /// Opens the logs that waited for the name of a deleted one.
    pub(super) fn release_name(&mut self, now: Millis, name: &str) {
        for request in self.deleting.remove(name).unwrap_or_default() {
            self.open(now, request);
        }
    }
}
