//! [`Deletions`] removes logs in an order that survives a crash at any point:
//!
//! 1. The flusher renames the log's directory.
//! 2. Its files are removed, and the checkpoints are rewritten without the log.
//! 3. The empty directory is removed, and a new log may take the name. Until then, the directory tells the next startup
//!    that the checkpoint entries are stale.
//!
//! The log's name is reserved through all three steps, and requests to open a log of that name wait here.

use super::checkpoint_key;
use super::context::Cx;
use super::flush::Task;
use super::job::{Outcome, Work, Worker};
use super::open::OpenRequest;
use super::recover::OpenResult;
use super::set_aside::{deletion_message, list_strays};
use kq_base::event::{Level, LogName};
use kq_base::types::{LogId, Millis, Offset, TopicId};
use kq_log::removal::Removal;
use kq_log::{
    Disk, DiskErrorKind, DiskResult, Stray, WholeLog, has_records, is_future_dir, is_same_topic, is_stray_dir,
    move_away, topic_id_of,
};
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct Deletions {
    /// Partition directories that are being deleted, with the open requests that wait for each name.
    deleting: BTreeMap<String, Vec<OpenRequest>>,
    /// The emptied directory of each deleted log, by its former name. It is removed once no checkpoint mentions the log.
    emptied: BTreeMap<String, String>,
    /// The logs that are set aside before their deletion, by name.
    setting_aside: BTreeMap<String, WholeLog>,
}

/// The directories of deleted logs and of unfinished copies that were found at startup.
#[derive(Default)]
pub(super) struct Leftovers {
    pub folders: Vec<String>,
    /// The recovery points on disk no longer mention their logs.
    pub is_checkpointed: bool,
}

/// Removes a directory that no log uses. The next startup retries whatever fails.
pub(crate) struct DirRemoval<D: Disk> {
    disk: D,
    name: String,
    keeps_dir: bool,
}

impl<D: Disk> DirRemoval<D> {
    pub(crate) fn with_directory(disk: D, name: String) -> Self {
        DirRemoval { disk, name, keeps_dir: false }
    }

    pub(crate) fn files_only(disk: D, name: String) -> Self {
        DirRemoval { disk, name, keeps_dir: true }
    }

    /// Returns warnings.
    pub(crate) fn run(self) -> Vec<String> {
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
pub(crate) struct DiscardJob<D: Disk> {
    disk: D,
    dir: usize,
    name: LogName,
    kept: Option<WholeLog>,
}

impl<D: Disk> DiscardJob<D> {
    pub(crate) fn run(self) -> Outcome<D> {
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

impl Deletions {
    /// Whether a deletion has reserved the name of this partition directory.
    pub(crate) fn is_deleting(&self, name: &str) -> bool {
        self.deleting.contains_key(name)
    }

    /// Returns the request if its name is free. Otherwise it waits for [`Deletions::release_name`].
    pub(crate) fn admit(&mut self, request: OpenRequest) -> Option<OpenRequest> {
        let Some(waiting) = self.deleting.get_mut(&request.name.dir_name()) else { return Some(request) };
        waiting.push(request);
        None
    }

    pub(crate) fn reserve_name(&mut self, name: String) {
        self.deleting.entry(name).or_default();
    }

    /// Frees a name, and returns the requests that have waited for it.
    pub(crate) fn release_name(&mut self, name: &str) -> Vec<OpenRequest> {
        self.deleting.remove(name).unwrap_or_default()
    }

    /// Notes whether a log that is about to be deleted must be set aside first.
    pub(crate) fn prepare<D: Disk>(&mut self, cx: &mut Cx<'_, D>, now: Millis, log: LogId, removal: Removal) {
        // A log that waits for its name, or that found no directory, has no files.
        let Some(entry) = cx.entry(log) else { return };
        let name = entry.name().dir_name();
        let start = entry.checkpointed_start().unwrap_or(0);
        cx.report(Level::Debug, format!("{name}: deleting the log, because {removal}"));
        self.note_removal(now, name, start, removal);
    }

    fn note_removal(&mut self, now: Millis, name: String, start: Offset, removal: Removal) {
        match removal.cause() {
            Some(cause) => self.setting_aside.insert(name, WholeLog { cause, start, now }),
            None => self.setting_aside.remove(&name),
        };
    }

    /// Removes the log's entry, and starts step 1 unless a job has the log.
    pub(crate) fn delete<D: Disk>(&mut self, cx: &mut Cx<'_, D>, log: LogId) {
        cx.logs.clear_copies();
        let Some(mut entry) = cx.logs.remove(log) else {
            // The log may still be waiting for its name.
            return self.deleting.values_mut().for_each(|waiting| waiting.retain(|request| request.log != log));
        };
        // In every directory, because the log may have moved.
        let key = checkpoint_key(entry.name());
        cx.dirs.iter_mut().for_each(|dir| dir.checkpoints.drop_entries(&key));
        let dir = &mut cx.dirs[entry.dir()];
        let name = entry.name().dir_name();
        self.deleting.get_mut(&name).into_iter().for_each(|waiting| waiting.retain(|request| request.log != log));
        dir.inventory.on_log_removed();
        if entry.log().is_none() {
            // There may be no directory to rename, and then nothing rewrites the checkpoints.
            dir.checkpoints.rewrite_before_reuse(key);
        }
        match entry.close() {
            Some(open) => {
                self.deleting.insert(name.clone(), Vec::new());
                dir.tasks.push(Task::Delete(Box::new(open), self.setting_aside.remove(&name)));
            }
            // The deletion continues when the job is done.
            None if entry.is_in_job() => _ = self.deleting.insert(name, Vec::new()),
            None if dir.is_online() => self.discard(cx, entry.dir(), entry.name().clone()),
            None => {}
        }
    }

    /// Continues the deletion of a log that a job had at the time.
    pub(crate) fn delete_after_job<D: Disk>(&mut self, cx: &mut Cx<'_, D>, done: OpenResult<D>) {
        match done.result {
            Ok((open, _)) => {
                let kept = self.setting_aside.remove(&done.name.dir_name());
                cx.dirs[done.dir].tasks.push(Task::Delete(Box::new(open), kept));
            }
            Err(_) => self.discard(cx, done.dir, done.name),
        }
    }

    /// Deletes a directory that is [set aside](super::set_aside), or sets aside one that the node has not opened.
    pub(crate) fn discard_stray<D: Disk>(
        &mut self,
        cx: &mut Cx<'_, D>,
        now: Millis,
        dir: usize,
        folder: &str,
        removal: Removal,
    ) {
        let state = &mut cx.dirs[dir];
        if !state.is_online() {
            return;
        }
        // The broker decides from a listing, which may be outdated.
        let Some(stray) = state.strays.find(folder).cloned() else { return };
        let deletes = removal.cause().is_none();
        if is_stray_dir(folder) {
            if deletes {
                state.strays.queue_discard(stray, removal);
            }
        } else if !state.inventory.unopened().contains(folder) {
            return;
        } else if self.discard_unopened(cx, now, dir, stray.name.clone(), removal) {
            if deletes {
                cx.report(Level::Warn, deletion_message(&stray, removal));
            }
        } else {
            match cx.dirs[dir].rename_to_stray(folder) {
                Ok(_) if !deletes => {}
                Ok(folder) => cx.dirs[dir].strays.queue_discard(Stray { folder, ..stray }, removal),
                Err(error) => cx.disk_failed(dir, &error),
            }
        }
        list_strays(cx, dir);
    }

    /// Deletes a partition directory that the node has not opened. Returns false if a log has its name.
    fn discard_unopened<D: Disk>(
        &mut self,
        cx: &mut Cx<'_, D>,
        now: Millis,
        dir: usize,
        name: LogName,
        removal: Removal,
    ) -> bool {
        let key = checkpoint_key(&name);
        let folder = name.dir_name();
        if self.deleting.contains_key(&folder) || cx.logs.entries().any(|entry| checkpoint_key(entry.name()) == key) {
            return false;
        }
        let state = &mut cx.dirs[dir];
        state.inventory.claim(&folder);
        state.inventory.on_log_removed();
        let start = state.checkpoints.stored().log_starts.get(&key).copied().unwrap_or(0);
        state.checkpoints.invalidate(key);
        self.note_removal(now, folder, start, removal);
        self.discard(cx, dir, name);
        true
    }

    /// Deletes a log that could not be opened.
    pub(crate) fn discard<D: Disk>(&mut self, cx: &mut Cx<'_, D>, dir: usize, name: LogName) {
        self.reserve_name(name.dir_name());
        let kept = self.setting_aside.remove(&name.dir_name());
        let job = DiscardJob { disk: cx.dirs[dir].disk.clone(), dir, name, kept };
        cx.spawn(Worker::Recovery(dir), Work::Discard(job));
    }

    /// Takes the result of a [`DiscardJob`]. Returns the requests that may go on because the deletion has ended.
    pub(crate) fn discarded<D: Disk>(
        &mut self,
        cx: &mut Cx<'_, D>,
        dir: usize,
        name: String,
        renamed: DiskResult<Option<String>>,
    ) -> Vec<OpenRequest> {
        match renamed {
            Ok(Some(renamed)) => {
                self.renamed(cx, dir, name, renamed);
                return Vec::new();
            }
            Ok(None) => {}
            Err(error) => cx.disk_failed(dir, &error),
        }
        self.release_name(&name)
    }

    /// Continues the deletions that the last run did not finish.
    pub(crate) fn resume<D: Disk>(&mut self, cx: &mut Cx<'_, D>, dir: usize) {
        let Leftovers { folders, is_checkpointed } = std::mem::take(&mut cx.dirs[dir].leftovers);
        let remove = if is_checkpointed { DirRemoval::with_directory } else { DirRemoval::files_only };
        for folder in folders {
            // By the time of step 3, a new copy could have the name of a future log.
            if is_checkpointed || is_future_dir(&folder) {
                let removal = remove(cx.dirs[dir].disk.clone(), folder);
                cx.spawn(Worker::Recovery(dir), Work::Remove(removal));
            } else {
                // The log's own name is not reserved, because another directory may have the log.
                self.renamed(cx, dir, folder.clone(), folder);
            }
        }
    }

    /// Starts step 2.
    pub(crate) fn renamed<D: Disk>(&mut self, cx: &mut Cx<'_, D>, dir: usize, name: String, renamed: String) {
        cx.dirs[dir].checkpoints.on_deleted(name.clone());
        self.emptied.insert(name, renamed.clone());
        let removal = DirRemoval::files_only(cx.dirs[dir].disk.clone(), renamed);
        cx.spawn(Worker::Recovery(dir), Work::Remove(removal));
    }

    /// Step 3. The empty directory stays unless the checkpoints were rewritten. Returns the requests that have waited.
    pub(crate) fn finish<D: Disk>(
        &mut self,
        cx: &mut Cx<'_, D>,
        dir: usize,
        name: &str,
        is_checkpointed: bool,
    ) -> Vec<OpenRequest> {
        if let Some(emptied) = self.emptied.remove(name)
            && is_checkpointed
        {
            let removal = DirRemoval::with_directory(cx.dirs[dir].disk.clone(), emptied);
            cx.spawn(Worker::Recovery(dir), Work::Remove(removal));
        }
        self.release_name(name)
    }
}
