//! Applies [retention](crate::retain) and [compaction](crate::compact) to the parts of a log.

use super::Log;
use crate::compact::{Compacted, CompactionPlan, RemainingAborts};
use crate::deferred::DeferredIo;
use crate::disk::{Disk, DiskErrorKind, DiskResult};
use crate::retain::{Sweep, deletable, is_active_deletable};
use crate::roll::is_roll_due;
use kq_base::types::{Millis, Offset};

/// Retention.
impl<D: Disk> Log<D> {
    /// Advances the log start offset past all segments that breach retention, but not past `upto`. If any segment was
    /// removed, returns the log start offset: checkpoint it, then call [`Log::sweep`] periodically.
    ///
    /// A fully expired active segment is rolled and removed too. Record age is measured by `clock`, because `now` may
    /// be ahead and would then expire new records.
    ///
    /// # Errors
    /// Any disk error.
    pub fn retain(&mut self, now: Millis, clock: Millis, upto: Offset) -> DiskResult<Option<Offset>> {
        self.retain_below(now, clock, upto, upto)
    }

    /// As [`Log::retain`], with a lower limit for deletion by size.
    pub fn retain_below(
        &mut self,
        now: Millis,
        clock: Millis,
        upto: Offset,
        by_size_upto: Offset,
    ) -> DiskResult<Option<Offset>> {
        self.txn_index.forget_committed(upto);
        let mut delete_count = deletable(&mut self.segments, clock, upto, by_size_upto)?;
        if delete_count == 0 {
            return Ok(None);
        }
        if delete_count == self.segments.all().len()
            && let Err(error) = self.roll(now, true)
        {
            delete_count -= 1;
            if error.kind != DiskErrorKind::Full || delete_count == 0 {
                return Err(error);
            }
            // There is no space for a new segment. Still remove the closed ones, which frees some.
        }
        self.deleted.add(&self.segments.all()[..delete_count], now);
        self.segments.remove_oldest(delete_count);
        self.txn_index.on_segments_removed(&self.segments);
        Ok(Some(self.start()))
    }

    /// Whether the active segment must be rolled, so that retention or compaction also reaches an idle log.
    pub fn must_roll_for_cleaning(&mut self, now: Millis, clock: Millis, upto: Offset) -> DiskResult<bool> {
        if self.config().compact && is_roll_due(&self.segments, now) {
            return Ok(true);
        }
        is_active_deletable(&mut self.segments, clock, upto)
    }

    /// Deletes the files of segments removed at least `file.delete.delay.ms` ago. The log start offset must already be
    /// checkpointed. Returns the number of segments deleted.
    ///
    /// # Errors
    /// Any disk error.
    pub fn sweep(&mut self, now: Millis) -> DiskResult<usize> {
        let Some(sweep) = self.take_sweep(now) else { return Ok(0) };
        self.unsynced.on_dir_changed();
        sweep.run(self.segments.disk(), self.segments.dir()).map(|()| sweep.segments)
    }

    /// Like [`Log::sweep`], but leaves the files to a worker, and may precede the checkpoint.
    pub fn defer_sweep(&mut self, now: Millis, checkpointed_start: Option<Offset>) -> Option<DeferredIo<D>> {
        let mut sweep = self.take_sweep(now)?;
        sweep.precedes_checkpoint = self.segments.damage().is_kept() && checkpointed_start < Some(sweep.below);
        Some(self.deferred.push(&self.segments, move |disk, dir| sweep.run(disk, dir).map(|()| Vec::new())))
    }

    fn take_sweep(&mut self, now: Millis) -> Option<Sweep> {
        let sweep = self.deleted.take_sweep(&self.segments, self.unsynced.recovery_point(), now)?;
        self.segments.close_files_below(sweep.below);
        Some(sweep)
    }
}

/// Compaction.
impl<D: Disk> Log<D> {
    /// Plans compaction below the last stable offset for the high watermark `upto`. Returns `None` if there is too
    /// little to gain. Only one plan per log may be in progress.
    ///
    /// # Errors
    /// Any disk error.
    pub fn compaction_plan(&mut self, now: Millis, upto: Offset) -> DiskResult<Option<CompactionPlan<D>>> {
        self.complete_swap()?;
        let last = self.segments_to_compact(now, upto)?;
        if last == 0 {
            return Ok(None);
        }
        self.compactor.plan(&mut self.segments, &self.txn_index, now, last).map(Some)
    }

    /// The number of leading segments that a round would cover, or 0 if there is too little to gain.
    pub fn segments_to_compact(&mut self, now: Millis, upto: Offset) -> DiskResult<usize> {
        let recovery_point = self.recovery_point();
        self.compactor.segments_to_compact(&mut self.segments, &self.txn_index, recovery_point, now, upto)
    }

    /// Replaces the source segments with the compacted ones. Discards the result if any source segment has left the log
    /// in the meantime. Returns the number of bytes freed. Blocks.
    ///
    /// # Errors
    /// Any disk error. After [`DiskErrorKind::Full`] the log remains usable, and the next [`Log::compaction_plan`]
    /// completes the installation. After any other, the log must be closed and reopened.
    pub fn install(&mut self, compacted: Compacted) -> DiskResult<u64> {
        let freed_bytes = self.start_swap(compacted);
        self.complete_swap().map(|()| freed_bytes)
    }

    /// Applies a result in memory, and returns the number of bytes freed. `Compactor::defer_swap` changes the files.
    pub fn start_swap(&mut self, compacted: Compacted) -> u64 {
        let before = self.size_bytes();
        if self.compactor.begin_swap(&self.segments, &compacted) {
            let (outputs, remaining) = compacted.into_changes();
            self.segments.begin_swap(outputs);
            if let Some(RemainingAborts { end, aborts }) = remaining {
                self.txn_index.on_compacted(&self.segments, end, aborts);
            }
        } else {
            self.segments.begin_swap(Vec::new());
        }
        before.saturating_sub(self.size_bytes())
    }

    /// Runs the remaining steps of the unfinished swap, if there is one, and finishes it. Blocks.
    pub fn complete_swap(&mut self) -> DiskResult<()> {
        if !self.compactor.has_unfinished_swap() {
            return Ok(());
        }
        self.run_deferred()?;
        self.compactor.run_swap(self.segments.disk(), self.segments.dir())?;
        self.rewrite_txn_indexes()?;
        self.finish_swap();
        Ok(())
    }

    /// Ends a swap whose steps have all run. Call [`Log::queue_txn_indexes`] first.
    pub fn finish_swap(&mut self) {
        // `complete_swap` may have overtaken the flusher.
        let Some(end) = self.compactor.finish_swap() else { return };
        let bases = self.segments.finish_swap(end);
        self.deleted.on_swapped(&self.segments, &bases);
    }
}
