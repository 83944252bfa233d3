//! Log truncation: a follower discards records that its leader does not have.
//!
//! The caller must first durably lower the checkpointed recovery point to the truncation offset or below. After a power
//! failure, recovery then scans from there (rule 19) and discards everything after a missing segment. The truncated log
//! must be synced before it is used again. Until then, a crash may leave it ending anywhere between the new and the old
//! end offset.

use super::disk::{Disk, DiskFile, DiskResult};
use super::names::{INDEX, LOG, SNAPSHOT, START, TIME_INDEX, parse_file_name, remove_optional, segment_path};
use super::partition::Log;
use super::recover::Recovered;
use crate::types::{Millis, Offset};

/// The extent of a truncation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Truncation {
    /// Truncate everything at and above this offset. A batch that contains the offset is removed whole.
    From(Offset),
    /// Truncate fully and start an empty log at this offset.
    All(Offset),
}

impl<D: Disk> Log<D> {
    /// Truncates and syncs the log, along with its producer snapshots, leader epochs and transaction indexes. Call
    /// [`Log::reload_state`] afterwards.
    ///
    /// # Errors
    /// Any disk error, including no space for the leader epoch checkpoint. The log must then be reopened.
    pub fn apply_truncation(&mut self, truncation: Truncation, now: Millis) -> DiskResult<()> {
        self.checkpoints.finish_write();
        // A swap that was completed later would bring back truncated records.
        self.complete_swap()?;
        match truncation {
            // Retention has moved the log start past `to`, so nothing remains.
            Truncation::From(to) if to < self.start => self.truncate_fully_and_start_at(to, now)?,
            Truncation::From(to) => self.truncate(to)?,
            Truncation::All(start) => self.truncate_fully_and_start_at(start, now)?,
        }
        let dirty = self.take_dirty();
        dirty.sync(&self.disk)?;
        self.synced(dirty.end);
        self.check_epochs()
    }

    fn truncate(&mut self, to: Offset) -> DiskResult<()> {
        if to >= self.end {
            return Ok(());
        }
        let i = self.segment_floor(to);
        let file = self.segment_file(self.segments[i].base)?;
        let (mut segment, mut end) = self.index_up_to(i, to)?;
        // A damaged header must not take the intact batches after it.
        if end < to && self.damage.is_kept && self.mark_segment(i, Some(self.end), &|found| found.end <= to)? {
            (segment, end) = self.index_batches(i, to)?;
        }
        self.prune_damaged_regions(end);
        // Compaction may have left a gap before `to`, so the log ends after its last batch.
        let end = end.max(self.start);
        self.recovery_point = self.recovery_point.min(end);
        for removed in self.segments.drain(i + 1..) {
            for ext in [LOG, INDEX, TIME_INDEX] {
                remove_optional(&self.disk, &segment_path(&self.dir, removed.base, ext))?;
            }
        }
        file.set_len(u64::from(segment.size))?;
        self.dirty.extend(segment.overwrite_indexes(&self.disk, &self.dir)?);
        self.segments[i] = segment;
        self.sizes_bytes = self.segments.iter().map(|s| u64::from(s.size)).sum();
        self.active = file;
        self.end = end;
        self.truncate_metadata(end)
    }

    fn truncate_fully_and_start_at(&mut self, start: Offset, now: Millis) -> DiskResult<()> {
        self.recovery_point = self.recovery_point.min(start);
        for pending in std::mem::take(&mut self.pending_deletes) {
            for ext in [LOG, INDEX, TIME_INDEX] {
                remove_optional(&self.disk, &segment_path(&self.dir, pending.base, ext))?;
            }
        }
        self.restart_at(start, now)?;
        self.truncate_metadata(-1)
    }

    /// Rebuilds the log's state. After a truncation, producer state reflects only the remaining batches (rule 25).
    ///
    /// # Errors
    /// Any disk error.
    pub fn reload_state(&mut self) -> DiskResult<Recovered> {
        let mut found = Recovered { start: self.start, end: self.end, ..Recovered::default() };
        let had_gap = self.has_state_gap();
        let replayed_from = self.load_producers(&mut found)?;
        if had_gap {
            // The aborts in memory are incomplete.
            self.load_transactions(replayed_from, &mut found)?;
        } else {
            self.reload_transactions(&mut found.producers);
        }
        found.epochs = self.epochs.entries.clone();
        Ok(found)
    }

    /// Resumes after a failed append without reopening the log, which matters on a full disk, where appends fail
    /// repeatedly. Returns `None` if the active file extends past its known batches or the log start is not `durable`
    /// yet.
    ///
    /// # Errors
    /// Any disk error.
    pub fn resume_after_failed_append(&mut self, durable: Offset) -> DiskResult<Option<Recovered>> {
        // Segments pending deletion are still on disk, and a restart would load them.
        let first = self.pending_deletes.first().map_or(self.segments[0].base, |pending| pending.base);
        let is_start_durable = self.start <= durable.max(first);
        if !is_start_durable || self.preallocated || self.active.len()? != u64::from(self.active_segment().size) {
            return Ok(None);
        }
        let epochs = self.epochs.clone();
        let mut found = self.reload_state()?;
        found.epochs = self.inherit_epochs(epochs);
        Ok(Some(found))
    }

    /// Drops snapshots, [`START`] files, leader epochs and aborts above `end` (all of them for -1), and clears cached read
    /// positions.
    fn truncate_metadata(&mut self, end: Offset) -> DiskResult<()> {
        for name in self.disk.list(&self.dir)? {
            if let Some((offset, ext @ (SNAPSHOT | START))) = parse_file_name(&name)
                && offset > end
            {
                remove_optional(&self.disk, &segment_path(&self.dir, offset, ext))?;
            }
        }
        self.drop_checkpoints_above(end)?;
        self.epochs.entries.retain(|(_, offset)| *offset < end);
        // Rewrite the checkpoint even if unchanged, because an older staged version may be about to replace it.
        self.epochs.due = true;
        self.read_positions.clear();
        let active = self.active_segment().base;
        self.open_files.retain(|(base, _)| *base < active);
        self.cleaned_to = self.cleaned_to.min(self.end);
        self.active_dirty = true;
        self.dir_dirty = true;
        if self.has_transactions() {
            self.invalidate_txn_checkpoint()?;
        }
        self.rewrite_txn_indexes()
    }
}
