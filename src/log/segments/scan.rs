//! What [recovery](crate::recover) does to the segments: after a crash, it validates the batches and cuts the log
//! at the first invalid one.

use super::{Indexer, Segments};
use crate::disk::{Disk, DiskErrorKind, DiskFile, DiskResult};
use crate::epochs::{note_epoch, read_epochs};
use crate::names::{LOG, segment_path};
use crate::recover::{Checks, Recovered};
use crate::scanner::{BatchScanner, HEADER_BYTES, HEADER_SCAN_BYTES, SCAN_BYTES};
use crate::segment::{SEGMENT_BYTES_MAX, Segment, remove_segment};
use crate::stray::set_aside_cut;
use kq_base::record::batch;
use kq_base::types::{Epoch, Millis, Offset};

/// Validates a log from its recovery point on, and truncates it at the first invalid batch. It does not sync.
pub(crate) struct RecoveryScan<'a, D: Disk> {
    segments: &'a mut Segments<D>,
    has_transactions: bool,
}

impl<'a, D: Disk> RecoveryScan<'a, D> {
    pub(crate) fn new(segments: &'a mut Segments<D>) -> Self {
        RecoveryScan { segments, has_transactions: false }
    }

    /// Whether a scanned batch was transactional. The crash may have taken every other trace of the log's first
    /// transactions.
    pub(crate) fn has_transactions(&self) -> bool {
        self.has_transactions
    }

    /// `checkpointed` is the part of a segment that needs no scan. Returns the files to sync.
    pub(crate) fn run(
        &mut self,
        recovery_point: Offset,
        mut checkpointed: Option<Segment>,
        checks: Checks,
        now: Millis,
        found: &mut Recovered,
    ) -> DiskResult<Vec<D::File>> {
        // Include a segment that ends at the recovery point: if it rolled after the sync, its indexes are unsynced.
        let first = if checks.reads_all { 0 } else { self.segments.floor(recovery_point.saturating_sub(1)) };
        // Invalid bytes below the log start offset must not cost the batches after them.
        let kept_to = recovery_point.max(self.segments.start);
        let mut cut = None;
        let mut files = Vec::new();
        for i in first..self.segments.list.len() {
            let base = self.segments.list[i].base;
            // kq's compaction leaves no gaps between segments and never touches offsets above the recovery point.
            if i > first && base != self.segments.end && (base > recovery_point || checks.reads_all) {
                found.notes.push(format!("{}: offsets {} to {base} are missing", self.segments.dir, self.segments.end));
                cut = Some(i - 1);
                break;
            }
            let file = self.segments.disk.open(&segment_path(&self.segments.dir, base, LOG))?;
            let length = file.len()?;
            let next_base = self.segments.list.get(i + 1).map(|next| next.base);
            let epochs = found.epochs.clone();
            let known = checkpointed.take_if(|segment| segment.base == base).unwrap_or(Segment::empty(base, now));
            let is_resumed = known.size > 0;
            let mut segment = self.scan_segment(&file, known, next_base, found)?;
            if is_resumed && self.segments.end < recovery_point {
                // The indexes may describe batches that are gone.
                found.epochs.clone_from(&epochs);
                segment = self.scan_segment(&file, Segment::empty(base, now), next_base, found)?;
            }
            let is_whole = u64::from(segment.size) == length;
            let is_suspect = !is_whole && self.segments.end < kept_to;
            // The end of a whole segment is known, so a wrong leader epoch in its last batch counts as damage, too.
            let end = if is_whole { Some(self.segments.end) } else { None };
            if self.segments.damage.is_kept()
                && (is_suspect || self.has_unknown_epoch(&found.epochs[epochs.len()..], recovery_point)?)
                && self.segments.damage_mut().check_segment(i, end, &|damage| damage.end <= kept_to)?
            {
                found.epochs = epochs;
                segment = self.scan_segment(&file, Segment::empty(base, now), next_base, found)?;
            }
            let good = u64::from(segment.size);
            files.push(file.clone());
            found.rebuilt_indexes += 1;
            self.segments.size_bytes = self.segments.size_bytes + good - u64::from(self.segments.list[i].size);
            self.segments.list[i] = segment;
            let scanned_end = self.segments.end;
            Indexer::new(self.segments, i).note_end(scanned_end);
            if good < length {
                found.truncated_bytes += length - good;
                found
                    .notes
                    .push(format!("{}: segment {base} truncated to {good} of {length} bytes", self.segments.dir));
                cut = Some(i);
                break;
            }
        }
        if checks.refuses_loss && self.segments.end < recovery_point {
            return Err(self.segments.corruption_error(&format!(
                "it is damaged at offset {}, and was on disk up to {recovery_point}",
                self.segments.end
            )));
        }
        if let Some(i) = cut {
            let base = self.segments.list[i].base;
            let good = u64::from(self.segments.list[i].size);
            if let Some(cause) = checks.sets_aside {
                let (warning, is_readable) = set_aside_cut(self.segments, (i, good), recovery_point, cause, now)?;
                found.notes.extend(warning);
                found.damaged |= !is_readable;
                self.segments.open_files.clear();
            }
            let file = self.segments.disk.open(&segment_path(&self.segments.dir, base, LOG))?;
            file.set_len(good)?;
            files.push(file);
            self.drop_from(i + 1, found)?;
        }
        let last = self.segments.list.len() - 1;
        for i in first..self.segments.list.len() {
            if i < last {
                self.segments.list[i].seal();
            }
            match self.segments.list[i].overwrite_indexes(&self.segments.disk, &self.segments.dir) {
                Ok(renewed) => files.extend(renewed),
                // Keep the entries in memory. The files are rebuilt when the log is next opened.
                Err(error) if error.kind == DiskErrorKind::Full => {
                    found.notes.push(format!("{}: {error}", self.segments.dir))
                }
                Err(error) => return Err(error),
            }
        }
        self.segments.active_file =
            self.segments.disk.open(&segment_path(&self.segments.dir, self.segments.list[last].base, LOG))?;
        Ok(files)
    }

    /// Whether a synced batch has a newer leader epoch than the checkpoint, which must not adopt a damaged one.
    fn has_unknown_epoch(&self, scanned: &[(Epoch, Offset)], recovery_point: Offset) -> DiskResult<bool> {
        let Some((epoch, _)) = scanned.iter().rfind(|(_, offset)| *offset < recovery_point) else { return Ok(false) };
        Ok(read_epochs(&self.segments.disk, &self.segments.dir)?
            .unwrap_or_default()
            .last()
            .is_some_and(|(latest, _)| latest < epoch))
    }

    /// Extends `segment` by the valid batches that follow it in its file, and sets the log end offset after the last one.
    fn scan_segment(
        &mut self,
        file: &D::File,
        mut segment: Segment,
        next_base: Option<Offset>,
        found: &mut Recovered,
    ) -> DiskResult<Segment> {
        let base = segment.base;
        let start = u64::from(segment.size);
        let length = file.len()?.min(SEGMENT_BYTES_MAX);
        let mut walk =
            BatchScanner::new(file, start, length, SCAN_BYTES).skipping(self.segments.damage.regions_in(base));
        self.segments.end = self.segments.damage.skip_regions(&mut segment, Offset::MAX).unwrap_or(base);
        while let Some((at, head)) = walk.next()? {
            if at == start && start > 0 {
                // The checkpoint's fingerprint covers this header.
                self.segments.end = head.base_offset;
            }
            let good = walk.batch(at, &head)?.is_some_and(|bytes| batch::check(bytes).is_ok());
            if !good || head.base_offset < self.segments.end || head.last_offset - base > i64::from(i32::MAX) {
                break;
            }
            // The CRC does not cover the base offset. Accept a gap (from compaction) only if the next batch or segment
            // is consistent with it.
            if head.base_offset > self.segments.end && self.segments.damage.region_at(base, walk.position()).is_none() {
                let next = BatchScanner::new(file, walk.position(), length, HEADER_SCAN_BYTES)
                    .next()?
                    .map(|(_, next)| next.base_offset);
                let fits = next.map_or(next_base == Some(head.last_offset + 1), |next| next > head.last_offset);
                if !fits {
                    break;
                }
            }
            segment.track_batch(&head, self.segments.config.index_interval_bytes);
            self.has_transactions |= head.is_transactional();
            self.segments.end =
                self.segments.damage.skip_regions(&mut segment, Offset::MAX).unwrap_or(head.last_offset + 1);
            note_epoch(&mut found.epochs, head.epoch, head.base_offset);
        }
        found.scanned_bytes += u64::from(segment.size) - start;
        Ok(segment)
    }

    /// Removes all segments from the `i`-th on.
    fn drop_from(&mut self, i: usize, found: &mut Recovered) -> DiskResult<()> {
        for segment in self.segments.list.drain(i.max(1)..) {
            self.segments.size_bytes -= u64::from(segment.size);
            found.truncated_bytes += u64::from(segment.size);
            found.dropped_segments += 1;
            found.notes.push(format!("{}: segment {} dropped", self.segments.dir, segment.base));
            remove_segment(&self.segments.disk, &self.segments.dir, segment.base)?;
        }
        Ok(())
    }
}

impl<D: Disk> Segments<D> {
    /// Sets the checkpointed log start offset, and the log end offset unless a scan has to find it.
    pub(crate) fn restore_offsets(&mut self, log_start: Offset, end: Option<Offset>) {
        self.start = self.start.max(log_start);
        self.end = end.unwrap_or(self.end);
    }

    /// Reads the active segment's first timestamp when the log is opened. If that fails, its age counts from now.
    pub(crate) fn load_first_timestamp(&mut self) {
        let segment = self.active();
        if segment.first_timestamp.is_none() && segment.size > 0 {
            let first = BatchScanner::new(&self.active_file, 0, u64::from(segment.size), HEADER_BYTES).next();
            let time = first.ok().flatten().map_or(-1, |(_, head)| head.max_timestamp);
            self.active_mut().first_timestamp = Some(time);
        }
    }

    /// Notes that the batches so far come from an earlier process, once recovery is complete.
    pub(crate) fn on_recovered(&mut self) {
        assert!(self.start <= self.end, "recovery empties a log that ends below its start offset");
        self.inherited_end = if self.damage.is_kept() { self.end } else { 0 };
    }
}
