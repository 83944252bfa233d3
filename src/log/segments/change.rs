//! The transitions of [`Segments`]: appends, rolls, retention, compaction and truncation.
//!
//! Positions in a segment stay valid across appends. Whatever replaces or cuts a segment of a log in use also clears the
//! read positions, which tells every snapshot that it is outdated.

use super::{Indexer, Segments};
use crate::compact::Output;
use crate::config::LogConfig;
use crate::disk::{Disk, DiskFile, DiskResult};
use crate::scanner::BatchSummary;
use crate::segment::{Segment, create_segment, remove_segment};
use crate::side_writes::{IndexFile, SideWriteQueue};
use kq_base::types::{Millis, Offset};
use std::ops::Range;
use std::sync::Arc;

/// Where a truncation cuts the log.
pub(crate) struct TruncationPoint<F> {
    /// The new log end offset.
    pub end: Offset,
    /// The segment that becomes the active one: its place in the list, its file, and the part that remains.
    i: usize,
    file: F,
    segment: Segment,
}

impl<D: Disk> Segments<D> {
    /// Applies new settings immediately.
    pub fn configure(&mut self, config: Arc<LogConfig>) {
        self.config = config;
    }

    /// Returns the position in the active segment at which the write starts.
    pub(crate) fn begin_write(&mut self, now: Millis) -> u32 {
        self.active_mut().last_write = Some(now);
        let Segment { base, size, .. } = *self.active();
        self.read_positions.copies.begin_write(base, size);
        size
    }

    /// Records where the [`CopyRing`](super::CopyRing) has the write at `position` in the active segment.
    pub fn record_copy(&mut self, position: u32, in_ring: Range<u64>) {
        let base = self.active().base;
        self.read_positions.copies.push(base, position, in_ring);
    }

    /// Adds a batch that has been written to the active segment. Returns true if the indexes should be flushed.
    #[inline]
    pub(crate) fn commit_batch(&mut self, head: &BatchSummary) -> bool {
        assert_eq!(head.base_offset, self.end, "the log has changed during a write");
        let Segment { base, size, .. } = *self.active();
        self.read_positions.recent.push(base, size, head);
        let interval = self.config.index_interval_bytes;
        let is_index_due = self.active_mut().track_batch(head, interval);
        self.end = head.last_offset + 1;
        self.size_bytes += u64::from(head.size);
        is_index_due
    }

    /// Closes the active segment, and queues the rest of its `indexes`. A new segment at the log end offset takes its
    /// place, with the file `next`. Returns the old segment's file.
    pub(crate) fn roll(
        &mut self,
        queue: &mut SideWriteQueue<D::File>,
        indexes: [D::File; 2],
        next: D::File,
        now: Millis,
    ) -> D::File {
        self.active_mut().seal();
        queue.push_indexes(self.active(), indexes.map(IndexFile::Closed));
        let old_base = self.active().base;
        let old_file = std::mem::replace(&mut self.active_file, next);
        self.open_files.insert(old_base, old_file.clone());
        self.list.push(Segment::empty(self.end, now));
        old_file
    }

    /// Advances the log start offset to `start` for DeleteRecords and returns the resulting offset. Checkpoint it
    /// before responding. The next [`Log::retain`](crate::Log::retain) removes the segments.
    pub fn trim(&mut self, start: Offset) -> Offset {
        self.start = self.start.max(start.min(self.end));
        self.start
    }

    /// Removes the first `count` segments from the list, and advances the log start offset. Their files stay.
    pub(crate) fn remove_oldest(&mut self, count: usize) {
        assert!(count < self.list.len(), "the active segment is rolled before it is removed");
        for segment in self.list.drain(..count) {
            self.size_bytes -= u64::from(segment.size);
        }
        // DeleteRecords may already have advanced the start further.
        self.start = self.start.max(self.list[0].base);
    }

    /// Replaces the sources of a compaction with its outputs, whose files have temporary names until `finish_swap`.
    pub(crate) fn begin_swap(&mut self, outputs: Vec<Output>) {
        let mut bases = Vec::new();
        let mut end = 0;
        for Output { covers, mut segment } in outputs {
            let at = self.position_of_run(&covers).expect("a result that is not stale has all its sources");
            segment.is_staged = true;
            // Records without a timestamp age from their last write, which the new file's time would postpone.
            let mut sources = self.list[at..at + covers.len()].iter();
            segment.last_write = sources.try_fold(0, |latest, source| Some(source.last_write?.max(latest)));
            bases.push(segment.base);
            let replaced = self.list.splice(at..at + covers.len(), [segment]);
            let replaced_bytes: u64 = replaced.map(|s| u64::from(s.size)).sum();
            self.size_bytes = self.size_bytes - replaced_bytes + u64::from(self.list[at].size);
            end = self.end_of(at);
        }
        self.staged = Some(bases);
        self.forget_files_below(end);
    }

    /// Notes that the new segments, which end at `end`, have their final names. Returns their base offsets.
    pub(crate) fn finish_swap(&mut self, end: Offset) -> Vec<Offset> {
        self.list.iter_mut().for_each(|segment| segment.is_staged = false);
        self.forget_files_below(end);
        self.staged.take().expect("a swap begins before it finishes")
    }

    /// Drops what is cached about the files of the segments below `end`.
    fn forget_files_below(&mut self, end: Offset) {
        if end > 0 {
            self.read_positions.clear();
            self.close_files_below(end);
        }
    }

    /// Finds the last batch that ends below `to`, and drops the damaged regions after it. Changes no batch.
    pub(crate) fn plan_truncation(&mut self, to: Offset) -> DiskResult<TruncationPoint<D::File>> {
        assert!((self.start..self.end).contains(&to), "a partial truncation cuts within the log");
        let i = self.floor(to);
        let file = self.file(self.list[i].base)?;
        let (mut segment, mut end) = Indexer::new(self, i).index_up_to(to)?;
        let log_end = Some(self.end);
        // A damaged header must not take the intact batches after it.
        if end < to && self.damage.is_kept() && self.damage_mut().check_segment(i, log_end, &|found| found.end <= to)? {
            (segment, end) = Indexer::new(self, i).index_batches(to)?;
        }
        self.damage_mut().prune(end);
        // Compaction may have left a gap before `to`, so the log ends after its last batch.
        let end = end.max(self.start);
        assert!(end <= to, "a truncation keeps no record at or above its offset");
        Ok(TruncationPoint { end, i, file, segment })
    }

    /// Cuts the files, and returns the rewritten indexes, unsynced. Call `forget_truncated` afterwards.
    pub(crate) fn truncate(&mut self, point: TruncationPoint<D::File>) -> DiskResult<[D::File; 2]> {
        let TruncationPoint { end, i, file, mut segment } = point;
        for removed in self.list.drain(i + 1..) {
            remove_segment(&self.disk, &self.dir, removed.base)?;
        }
        file.set_len(u64::from(segment.size))?;
        let indexes = segment.overwrite_indexes(&self.disk, &self.dir)?;
        self.list[i] = segment;
        self.size_bytes = self.list.iter().map(|s| u64::from(s.size)).sum();
        self.active_file = file;
        self.end = end;
        Ok(indexes)
    }

    /// Durably replaces all segments with an empty one at `start`.
    pub(crate) fn replace_all(&mut self, start: Offset, now: Millis) -> DiskResult<()> {
        let active = create_segment(&self.disk, &self.dir, start, &self.config)?;
        self.disk.sync_dir(&self.dir)?;
        for segment in std::mem::take(&mut self.list) {
            if segment.base != start {
                remove_segment(&self.disk, &self.dir, segment.base)?;
            }
        }
        self.disk.sync_dir(&self.dir)?;
        self.list.push(Segment::empty(start, now));
        self.active_file = active;
        self.start = start;
        self.end = start;
        self.size_bytes = 0;
        self.open_files.clear();
        self.damage_mut().prune(-1);
        Ok(())
    }

    /// Drops the read positions and the open files that a truncation has made invalid.
    pub(crate) fn forget_truncated(&mut self) {
        self.read_positions.clear();
        let active = self.active().base;
        self.open_files.close_from(active);
    }
}
