//! [`OffsetCheckpoints`]: the entries of one log directory's checkpoint files, and which of those files are out of
//! date.
//!
//! The parts report events here, and write no checkpoint of their own accord. Before each round of group commit,
//! [`checkpoint`](super::checkpoint) takes the due files and builds them from the logs, so that a file is written once
//! however many logs have changed. A change to the high watermarks is a task at once, because no log has that offset.
//!
//! An entry identifies a log only by its name. Entries that describe an earlier topic of that name are stale: the files
//! are rewritten before the name is used again, or a crash would let the new log inherit them.

use super::flush::{LogOffset, Task};
use super::recover::OpenJob;
use kq_base::event::Opened;
use kq_base::types::{LogId, Offset, Partition};
use kq_log::checkpoint::{HIGH_WATERMARKS, Offsets};
use kq_log::start_reasons::StartReasons;
use kq_log::{Disk, parse_dir_name};
use std::collections::BTreeSet;

/// A topic and a partition.
pub(super) type CheckpointKey = (String, Partition);

pub(super) struct OffsetCheckpoints<D: Disk> {
    stored: StoredOffsets,
    /// Partitions that may have stale entries on disk.
    stale: BTreeSet<CheckpointKey>,
    due: DueCheckpoints<D>,
    /// A round is writing advanced log start offsets. The next ones wait for it, and share one checkpoint.
    is_writing_starts: bool,
    postponed: Postponed,
}

/// The entries of the files. An open log has newer values of all but its high watermark.
pub(super) struct StoredOffsets {
    /// As of startup.
    pub recovery_points: Offsets,
    /// As of startup.
    pub log_starts: Offsets,
    /// As of startup.
    pub start_reasons: StartReasons,
    /// The offset up to which each log is compacted.
    pub cleaner_offsets: Offsets,
    /// As last written. Only logs with several replicas have one.
    pub high_watermarks: Offsets,
}

/// The files that the next round rewrites, and the work that waits for them.
pub(super) struct DueCheckpoints<D: Disk> {
    pub recovery_points: bool,
    pub log_starts: bool,
    pub cleaner_offsets: bool,
    pub high_watermarks: bool,
    /// Log start offsets that are reported to the node once they are durable.
    pub advanced_starts: Vec<LogOffset>,
    /// The first syncs of sole replicas, which are reported once the recovery points are durable.
    pub first_syncs: Vec<LogOffset>,
    /// The names of deleted logs that the files still mention.
    pub deleted: Vec<String>,
    /// The jobs that create a log whose name has stale entries.
    pub opens: Vec<Box<OpenJob<D>>>,
}

/// Updates that wait for a timer, mostly because they have failed on a full disk.
#[derive(Default)]
struct Postponed {
    log_starts: bool,
    advanced_starts: Vec<LogOffset>,
    deleted: Vec<String>,
}

impl<D: Disk> Default for DueCheckpoints<D> {
    fn default() -> Self {
        DueCheckpoints {
            recovery_points: false,
            log_starts: false,
            cleaner_offsets: false,
            high_watermarks: false,
            advanced_starts: Vec::new(),
            first_syncs: Vec::new(),
            deleted: Vec::new(),
            opens: Vec::new(),
        }
    }
}

/// The state, and the writes of the files.
impl<D: Disk> OffsetCheckpoints<D> {
    pub(crate) fn new(stored: StoredOffsets, stale: BTreeSet<CheckpointKey>) -> Self {
        let due = DueCheckpoints::default();
        OffsetCheckpoints { stored, stale, due, is_writing_starts: false, postponed: Postponed::default() }
    }

    pub(crate) fn stored(&self) -> &StoredOffsets {
        &self.stored
    }

    /// A log without a recorded high watermark has a single replica, and is never truncated.
    pub(crate) fn recorded_high_watermark(&self, key: &CheckpointKey) -> Offset {
        self.stored.high_watermarks.get(key).copied().unwrap_or(Offset::MAX)
    }

    pub(crate) fn high_watermarks_task(&self) -> Task<D> {
        Task::Checkpoint(HIGH_WATERMARKS, self.stored.high_watermarks.clone())
    }

    pub(crate) fn request_recovery_points(&mut self) {
        self.due.recovery_points = true;
    }

    pub(crate) fn request_log_starts(&mut self) {
        self.due.log_starts = true;
    }

    /// The files for the next round. `None` if none is due. Advanced log start offsets alone wait for earlier ones.
    pub(crate) fn take_due(&mut self) -> Option<DueCheckpoints<D>> {
        let has_deletions = !self.due.deleted.is_empty() || !self.due.opens.is_empty();
        let has_other_files = self.due.recovery_points || self.due.log_starts || self.due.cleaner_offsets;
        let has_starts = !self.due.advanced_starts.is_empty() && !self.is_writing_starts;
        if !has_starts && !has_deletions && !has_other_files {
            return None;
        }

        let mut due = std::mem::take(&mut self.due);
        self.is_writing_starts |= !due.advanced_starts.is_empty();
        // A later topic of the same name must not inherit any entry of a deleted one.
        due.log_starts |= has_deletions || !due.advanced_starts.is_empty();
        due.recovery_points |= has_deletions;
        due.cleaner_offsets |= has_deletions;
        due.high_watermarks = !due.opens.is_empty();
        for (topic, partition) in due.deleted.iter().filter_map(|name| parse_dir_name(name)) {
            due.high_watermarks |= self.stored.high_watermarks.remove(&(topic.to_owned(), partition)).is_some();
        }
        Some(due)
    }

    /// A round has ended that had these `advanced` log start offsets.
    pub(crate) fn on_round_done(&mut self, advanced: &[LogOffset]) {
        self.is_writing_starts &= advanced.is_empty();
    }

    /// A round could not write its checkpoints. The log start offsets in `advanced` are to be tried again.
    pub(crate) fn on_write_failed(&mut self, advanced: Vec<LogOffset>) {
        self.postponed.log_starts = true;
        self.postponed.advanced_starts.extend(advanced);
    }

    /// A round could not remove the entries of the deleted log of this name.
    pub(crate) fn on_deletion_failed(&mut self, name: String) {
        self.postponed.deleted.push(name);
    }

    /// Makes the failed updates due again. A log start offset is dropped unless its log and generation `is_current`.
    pub(crate) fn retry(&mut self, is_current: impl Fn(LogId, u32) -> bool) {
        let starts = std::mem::take(&mut self.postponed.advanced_starts).into_iter();
        self.due.advanced_starts.extend(starts.filter(|&(log, generation, _)| is_current(log, generation)));
        self.due.deleted.append(&mut self.postponed.deleted);
    }

    /// `log.flush.offset.checkpoint.interval.ms` has passed.
    pub(crate) fn on_interval(&mut self) {
        self.due.recovery_points = true;
        self.due.log_starts |= std::mem::take(&mut self.postponed.log_starts);
    }
}

/// Changes to a log's offsets.
impl<D: Disk> OffsetCheckpoints<D> {
    /// Corrects the entries that contradict a log that was opened and ends at `end`. Returns the write that removes an
    /// earlier topic's high watermark, if there was one.
    #[must_use]
    pub(crate) fn on_opened(&mut self, key: &CheckpointKey, opened: &Opened, end: Offset) -> Option<Task<D>> {
        let stored = &mut self.stored;
        let mut had_high_watermark = false;
        if end == 0 && !opened.damaged {
            // The checkpoints may have entries of an earlier topic of this name.
            self.due.recovery_points |= stored.recovery_points.get(key).is_some_and(|point| *point > 0);
            self.due.cleaner_offsets |= stored.cleaner_offsets.remove(key).is_some_and(|offset| offset > 0);
            had_high_watermark =
                opened.high_watermark == 0 && stored.high_watermarks.remove(key).is_some_and(|offset| offset > 0);
        }
        // So may the log start checkpoint, if a crash interrupted the deletion of that topic.
        self.due.log_starts |= stored.log_starts.get(key).is_some_and(|start| *start > opened.start);
        // Only a recorded start shows that segments are missing. The next periodic checkpoint adds it.
        self.postponed.log_starts |= !stored.log_starts.contains_key(key);
        self.on_tail_removed(key, end);
        if had_high_watermark { Some(self.high_watermarks_task()) } else { None }
    }

    /// A sole replica has synced its first records.
    pub(crate) fn on_first_sync(&mut self, synced: LogOffset) {
        self.due.recovery_points = true;
        self.due.first_syncs.push(synced);
    }

    pub(crate) fn on_start_advanced(&mut self, start: LogOffset) {
        self.due.advanced_starts.push(start);
    }

    /// The next round removes the files of deleted segments. `is_checkpointed` is about their log's start offset.
    pub(crate) fn on_sweep_queued(&mut self, is_checkpointed: bool) {
        // The files must not go a round before their checkpoint.
        self.due.log_starts |= !is_checkpointed && !self.due.advanced_starts.is_empty();
        // There may then be space for a log start checkpoint that failed.
        self.due.log_starts |= std::mem::take(&mut self.postponed.log_starts);
    }

    pub(crate) fn on_compacted(&mut self, key: CheckpointKey, cleaned_to: Offset) {
        self.stored.cleaner_offsets.insert(key, cleaned_to);
        self.due.cleaner_offsets = true;
    }

    /// A log is about to be truncated to `end`. Returns the write that lowers its high watermark, if that is needed:
    /// after a crash, a log that ends below it would count as damaged.
    #[must_use]
    pub(crate) fn before_truncation(&mut self, key: &CheckpointKey, end: Offset) -> Option<Task<D>> {
        self.due.recovery_points = true;
        let high_watermark = self.stored.high_watermarks.get_mut(key).filter(|offset| **offset > end)?;
        *high_watermark = end;
        Some(self.high_watermarks_task())
    }

    /// A log may have lost the records from `end` on. Those that replace them are not compacted.
    pub(crate) fn on_tail_removed(&mut self, key: &CheckpointKey, end: Offset) {
        if let Some(cleaned_to) = self.stored.cleaner_offsets.get_mut(key).filter(|offset| **offset > end) {
            *cleaned_to = end;
            self.due.cleaner_offsets = true;
        }
    }

    /// Replaces all high watermarks. Returns their write, unless they are unchanged.
    #[must_use]
    pub(crate) fn replace_high_watermarks(&mut self, offsets: Offsets) -> Option<Task<D>> {
        if self.stored.high_watermarks == offsets {
            return None;
        }
        self.stored.high_watermarks = offsets;
        Some(self.high_watermarks_task())
    }
}

/// Logs that leave the directory, and the reuse of their names.
impl<D: Disk> OffsetCheckpoints<D> {
    /// Drops a log's entries except its high watermark, so that a later log of the same name does not inherit them.
    pub(crate) fn drop_entries(&mut self, key: &CheckpointKey) {
        let stored = &mut self.stored;
        stored.start_reasons.remove(key);
        let files = [&mut stored.recovery_points, &mut stored.log_starts, &mut stored.cleaner_offsets];
        if files.map(|offsets| offsets.remove(key)).iter().any(Option::is_some) {
            self.stale.insert(key.clone());
        }
    }

    /// The files are rewritten before another log of this name is created.
    pub(crate) fn rewrite_before_reuse(&mut self, key: CheckpointKey) {
        self.stale.insert(key);
    }

    /// Drops all entries of a name, because they describe no log that is here.
    pub(crate) fn invalidate(&mut self, key: CheckpointKey) {
        self.drop_entries(&key);
        self.stored.high_watermarks.remove(&key);
        self.stale.insert(key);
    }

    /// Invalidates the entries of a new log's name, if they are those of a partition that was never flushed here.
    pub(crate) fn invalidate_if_orphaned(&mut self, key: &CheckpointKey) {
        let StoredOffsets { recovery_points, log_starts, cleaner_offsets, high_watermarks, .. } = &self.stored;
        let has = |offsets: &Offsets| offsets.get(key).is_some_and(|offset| *offset > 0);
        if !has(recovery_points) && [log_starts, cleaner_offsets, high_watermarks].into_iter().any(has) {
            self.invalidate(key.clone());
        }
    }

    /// A deleted log's directory, which had this name, has been renamed.
    pub(crate) fn on_deleted(&mut self, name: String) {
        self.due.deleted.push(name);
    }

    /// A move has taken a log or a future log away, or is about to bring one.
    pub(crate) fn on_moved(&mut self, key: &CheckpointKey) {
        self.drop_entries(key);
        self.stored.high_watermarks.remove(key);
        self.due.log_starts = true;
        self.due.recovery_points = true;
        self.due.cleaner_offsets = true;
    }

    pub(crate) fn on_renamed_to_stray(&mut self, key: &CheckpointKey) {
        self.drop_entries(key);
        self.due.recovery_points = true;
        self.due.log_starts = true;
    }

    /// Returns the job if it may run now. Otherwise it follows the round that removes the stale entries of its name.
    #[must_use]
    pub(crate) fn admit_open(&mut self, key: &CheckpointKey, job: Box<OpenJob<D>>) -> Option<Box<OpenJob<D>>> {
        if self.stale.contains(key) && job.is_empty_by_checkpoints() {
            self.due.opens.push(job);
            return None;
        }
        Some(job)
    }

    /// The round that such a job has waited for has succeeded.
    pub(crate) fn on_stale_entries_removed(&mut self, key: &CheckpointKey) {
        self.stale.remove(key);
    }
}
