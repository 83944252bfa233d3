//! Loads, rebuilds and writes the offset and time indexes. Those of a closed segment are loaded when first needed.
//!
//! Loading also notices a segment that is missing in the middle of the log. Its offsets seem to belong to the segment
//! before it, but they are younger, so retention must not delete them with that one. Otherwise the followers would
//! delete theirs.

use super::Segments;
use crate::log::disk::{Disk, DiskErrorKind, DiskFile, DiskResult};
use crate::log::names::{INDEX, LOG, segment_path};
use crate::log::scanner::{BatchScanner, HEADER_SCAN_BYTES};
use crate::log::segment::{LastBatches, Segment};
use crate::planted::Flaw;
use crate::types::{Millis, Offset};

impl<D: Disk> Segments<D> {
    /// Loads a closed segment's indexes, rebuilding them if they are missing or corrupt.
    pub(in crate::log) fn ensure_indexed(&mut self, i: usize) -> DiskResult<()> {
        let interval = self.config.index_interval_bytes;
        if self.list[i].indexed {
            return Ok(());
        }
        if self.list[i].load_indexes(&self.disk, &self.dir, interval)? {
            return self.find_segment_end(i);
        }
        let base = self.list[i].base;
        let size = self.list[i].size;
        let (segment, end) = self.index_batches(i, Offset::MAX)?;
        if segment.size != size {
            let at = segment.size;
            return Err(self.corruption_error(&format!("segment {base} is corrupt at byte {at}: invalid batch header")));
        }
        self.store_rebuilt_indexes(i, segment)?;
        self.note_segment_end(i, end);
        Ok(())
    }

    /// Replaces segment `i` with one whose index entries are all in memory, and writes them.
    fn store_rebuilt_indexes(&mut self, i: usize, mut segment: Segment) -> DiskResult<()> {
        if !self.writes_rebuilt_indexes {
            segment.seal();
            self.list[i] = segment;
            return Ok(());
        }
        match segment.rewrite_indexes(&self.disk, &self.dir) {
            // On a full disk, the in-memory entries are enough for reads and retention.
            Err(error) if error.kind != DiskErrorKind::Full => return Err(error),
            Ok(_) | Err(_) => self.list[i] = segment,
        }
        Ok(())
    }

    /// Indexes segment `i` again, up to offset `to` or an invalid header outside the damaged regions. Also
    /// returns its end offset.
    pub(super) fn index_batches(&mut self, i: usize, to: Offset) -> DiskResult<(Segment, Offset)> {
        self.index_batches_after(Segment::empty(self.list[i].base, self.list[i].created), i, to)
    }

    /// Like [`Segments::index_batches`], but keeps the index entries below `to`, and reads only the batches after them.
    pub(in crate::log) fn index_up_to(&mut self, i: usize, to: Offset) -> DiskResult<(Segment, Offset)> {
        let rewound = self.ensure_indexed(i).and_then(|()| self.list[i].rewound(&self.disk, &self.dir, to));
        match rewound {
            Ok(segment) if self.damage.regions_in(segment.base).is_empty() => self.index_batches_after(segment, i, to),
            Err(error) if error.kind == DiskErrorKind::Io => Err(error),
            Ok(_) | Err(_) => self.index_batches(i, to),
        }
    }

    /// Extends `segment`, which is the first part of segment `i`.
    fn index_batches_after(&mut self, mut segment: Segment, i: usize, to: Offset) -> DiskResult<(Segment, Offset)> {
        let Segment { base, size, .. } = self.list[i];
        let file = self.file(base)?;
        let mut walk = BatchScanner::new(&file, segment.size.into(), size.into(), HEADER_SCAN_BYTES)
            .skipping(self.damage.regions_in(base));
        let mut end = self.damage.skip_regions(&mut segment, to).unwrap_or(base);
        while let Some((_, head)) = walk.next()? {
            if head.last_offset >= to {
                break;
            }
            segment.track_batch(&head, self.config.index_interval_bytes);
            end = self.damage.skip_regions(&mut segment, to).unwrap_or(head.last_offset + 1);
        }
        Ok((segment, end))
    }

    /// Reads the batches after the last index entry of segment `i`, whose indexes were just loaded.
    fn find_segment_end(&mut self, i: usize) -> DiskResult<()> {
        if !self.must_reach_next_segment(i) {
            return Ok(());
        }
        let Segment { base, size, .. } = self.list[i];
        let position = self.list[i].last_indexed(&self.disk, &self.dir)?;
        let file = self.disk.open(&segment_path(&self.dir, base, LOG))?;
        match Segment::unread(base, size, 0).catch_up(&file, position) {
            Err(error) if error.kind != DiskErrorKind::Damaged => return Err(error),
            end => self.note_segment_end(i, end.ok().flatten().unwrap_or(base)),
        }
        Ok(())
    }

    /// `end` follows the last batch of segment `i`.
    pub(super) fn note_segment_end(&mut self, i: usize, end: Offset) {
        if self.must_reach_next_segment(i) && end < self.end_of(i) && !Flaw::GapExpired.is_planted() {
            self.list[i].last_batches = LastBatches::Missing;
        }
    }

    /// The last missing offset of a gap that has not been reported yet.
    pub(crate) fn take_new_gap(&mut self) -> Option<Offset> {
        let i = self.list.iter().position(|segment| segment.last_batches == LastBatches::Missing)?;
        self.list[i].last_batches = LastBatches::Unindexed;
        if self.must_reach_next_segment(i) { Some(self.end_of(i) - 1) } else { None }
    }

    /// The first segment whose timestamps retention or compaction needs at `clock`, and whose indexes are not loaded.
    pub(crate) fn unindexed_for_cleanup(&self, clock: Millis) -> Option<usize> {
        let config = &self.config;
        let retention_ms = if config.delete && config.retention_ms >= 0 { Some(config.retention_ms) } else { None };
        let lag_ms =
            if config.compact && config.min_compaction_lag_ms > 0 { Some(config.min_compaction_lag_ms) } else { None };
        let age_ms = retention_ms.into_iter().chain(lag_ms).min()?;
        // Both stop at the first segment that is too young.
        let is_young = |(timestamp, _): (Millis, Offset)| clock.saturating_sub(timestamp) < age_ms;
        let i = self.list.iter().position(|segment| !segment.indexed || segment.max.is_some_and(is_young))?;
        if !self.list[i].indexed { Some(i) } else { None }
    }

    /// The time from which the indexed segment `i` ages. A record without a timestamp is as old as the segment's last
    /// write; after a restart that is the file's modification time.
    pub(in crate::log) fn newest_time(&mut self, i: usize, now: Millis) -> DiskResult<Millis> {
        let segment = &self.list[i];
        let stamped = segment.max.map(|(timestamp, _)| timestamp);
        if let Some(timestamp) = stamped
            && !segment.has_untimed
        {
            return Ok(timestamp);
        }
        let written = match segment.last_write {
            Some(written) => written,
            None => self.file(segment.base)?.modified()?.unwrap_or(now),
        };
        self.list[i].last_write = Some(written);
        Ok(written.max(stamped.unwrap_or(written)))
    }

    /// Notes that the index file with the extension `ext` now has `bytes` of entries.
    pub(in crate::log) fn on_index_stored(&mut self, base: Offset, ext: &str, bytes: u64) {
        let Ok(i) = self.list.binary_search_by_key(&base, |segment| segment.base) else { return };
        match ext {
            INDEX => self.list[i].offsets.mark_stored(bytes),
            _ => self.list[i].times.mark_stored(bytes),
        }
    }

    /// Seals the active segment and writes its buffered index entries. Returns the files written. Blocks.
    pub(in crate::log) fn flush_active_indexes(&mut self) -> DiskResult<Vec<D::File>> {
        let last = self.list.len() - 1;
        self.list[last].seal();
        self.list[last].flush_indexes(&self.disk, &self.dir)
    }

    /// Like `flush_active_indexes`, but returns every index file that must be synced before a clean shutdown.
    pub(in crate::log) fn finish_active_indexes(&mut self) -> DiskResult<Vec<D::File>> {
        if self.active().offsets.stored_bytes() == 0 {
            return self.flush_active_indexes();
        }
        // Earlier entries were written without a sync.
        let last = self.list.len() - 1;
        self.list[last].seal();
        Ok(Vec::from(self.list[last].overwrite_indexes(&self.disk, &self.dir)?))
    }
}
