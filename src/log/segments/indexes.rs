//! Loads, rebuilds and writes the offset and time indexes. Those of a closed segment are loaded when first needed.
//!
//! Loading also notices a segment that is missing in the middle of the log. Its offsets seem to belong to the segment
//! before it, but they are younger, so retention must not delete them with that one. Otherwise the followers would
//! delete theirs.

use super::Segments;
use crate::disk::{Disk, DiskErrorKind, DiskFile, DiskResult};
use crate::names::{INDEX, LOG, segment_path};
use crate::scanner::{BatchScanner, HEADER_SCAN_BYTES};
use crate::segment::{LastBatches, Segment};
use kq_base::simulation::Flaw;
use kq_base::types::{Millis, Offset};

/// Builds the indexes of segment `i`, from their files or from its batches. Blocks.
pub(crate) struct Indexer<'a, D: Disk> {
    segments: &'a mut Segments<D>,
    i: usize,
}

impl<'a, D: Disk> Indexer<'a, D> {
    pub(crate) fn new(segments: &'a mut Segments<D>, i: usize) -> Self {
        Indexer { segments, i }
    }

    /// Loads the indexes, rebuilding them if they are missing or corrupt.
    fn load(&mut self) -> DiskResult<()> {
        let Segments { disk, dir, config, list, .. } = &mut *self.segments;
        if list[self.i].load_indexes(&*disk, dir, config.index_interval_bytes)? {
            return self.find_end();
        }
        let Segment { base, size, .. } = list[self.i];
        let (segment, end) = self.index_batches(Offset::MAX)?;
        if segment.size != size {
            let message = format!("segment {base} is corrupt at byte {}: invalid batch header", segment.size);
            return Err(self.segments.corruption_error(&message));
        }
        self.store_rebuilt(segment)?;
        self.note_end(end);
        Ok(())
    }

    /// Replaces the segment with one whose index entries are all in memory, and writes them.
    fn store_rebuilt(&mut self, mut segment: Segment) -> DiskResult<()> {
        let segments = &mut *self.segments;
        if !segments.writes_rebuilt_indexes {
            segment.seal();
            segments.list[self.i] = segment;
            return Ok(());
        }
        match segment.rewrite_indexes(&segments.disk, &segments.dir) {
            // On a full disk, the in-memory entries are enough for reads and retention.
            Err(error) if error.kind != DiskErrorKind::Full => return Err(error),
            Ok(_) | Err(_) => segments.list[self.i] = segment,
        }
        Ok(())
    }

    /// Indexes the segment again, up to offset `to` or an invalid header outside the damaged regions. Also returns its
    /// end offset.
    pub(super) fn index_batches(&mut self, to: Offset) -> DiskResult<(Segment, Offset)> {
        let Segment { base, created, .. } = self.segments.list[self.i];
        self.extend(Segment::empty(base, created), to)
    }

    /// Like [`Indexer::index_batches`], but keeps the index entries below `to`, and reads only the batches after them.
    pub(crate) fn index_up_to(&mut self, to: Offset) -> DiskResult<(Segment, Offset)> {
        let loaded = self.segments.ensure_indexed(self.i);
        let segments = &*self.segments;
        let rewound = loaded.and_then(|()| segments.list[self.i].rewound(&segments.disk, &segments.dir, to));
        match rewound {
            Ok(segment) if segments.damage.regions_in(segment.base).is_empty() => self.extend(segment, to),
            Err(error) if error.kind == DiskErrorKind::Io => Err(error),
            Ok(_) | Err(_) => self.index_batches(to),
        }
    }

    /// Extends `segment`, which is the first part of segment `i`.
    fn extend(&mut self, mut segment: Segment, to: Offset) -> DiskResult<(Segment, Offset)> {
        let Segment { base, size, .. } = self.segments.list[self.i];
        let file = self.segments.file(base)?;
        let damage = &self.segments.damage;
        let mut walk = BatchScanner::new(&file, segment.size.into(), size.into(), HEADER_SCAN_BYTES)
            .skipping(damage.regions_in(base));
        let mut end = damage.skip_regions(&mut segment, to).unwrap_or(base);
        while let Some((_, head)) = walk.next()? {
            if head.last_offset >= to {
                break;
            }
            segment.track_batch(&head, self.segments.config.index_interval_bytes);
            end = damage.skip_regions(&mut segment, to).unwrap_or(head.last_offset + 1);
        }
        Ok((segment, end))
    }

    /// Reads the batches after the last entry of the indexes, which were just loaded.
    fn find_end(&mut self) -> DiskResult<()> {
        let segments = &*self.segments;
        if !segments.must_reach_next_segment(self.i) {
            return Ok(());
        }
        let Segment { base, size, .. } = segments.list[self.i];
        let position = segments.list[self.i].last_indexed(&segments.disk, &segments.dir)?;
        let file = segments.disk.open(&segment_path(&segments.dir, base, LOG))?;
        match Segment::unread(base, size, 0).catch_up(&file, position) {
            Err(error) if error.kind != DiskErrorKind::Damaged => return Err(error),
            end => self.note_end(end.ok().flatten().unwrap_or(base)),
        }
        Ok(())
    }

    /// `end` follows the segment's last batch.
    pub(super) fn note_end(&mut self, end: Offset) {
        let segments = &mut *self.segments;
        if segments.must_reach_next_segment(self.i) && end < segments.end_of(self.i) && !Flaw::GapExpired.is_planted() {
            segments.list[self.i].last_batches = LastBatches::Missing;
        }
    }
}

impl<D: Disk> Segments<D> {
    /// Loads a closed segment's indexes, rebuilding them if they are missing or corrupt.
    pub(crate) fn ensure_indexed(&mut self, i: usize) -> DiskResult<()> {
        if self.list[i].indexed { Ok(()) } else { Indexer::new(self, i).load() }
    }

    /// The last missing offset of a gap that has not been reported yet.
    pub fn take_new_gap(&mut self) -> Option<Offset> {
        let i = self.list.iter().position(|segment| segment.last_batches == LastBatches::Missing)?;
        self.list[i].last_batches = LastBatches::Unindexed;
        if self.must_reach_next_segment(i) { Some(self.end_of(i) - 1) } else { None }
    }

    /// The time from which the indexed segment `i` ages. A record without a timestamp is as old as the segment's last
    /// write; after a restart that is the file's modification time.
    pub(crate) fn newest_time(&mut self, i: usize, now: Millis) -> DiskResult<Millis> {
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
    pub(crate) fn on_index_stored(&mut self, base: Offset, ext: &str, bytes: u64) {
        let Ok(i) = self.list.binary_search_by_key(&base, |segment| segment.base) else { return };
        match ext {
            INDEX => self.list[i].offsets.on_stored(bytes),
            _ => self.list[i].times.on_stored(bytes),
        }
    }

    /// Seals the active segment and writes its buffered index entries. Returns the files written. Blocks.
    pub(crate) fn flush_active_indexes(&mut self) -> DiskResult<Vec<D::File>> {
        let last = self.list.len() - 1;
        self.list[last].seal();
        self.list[last].flush_indexes(&self.disk, &self.dir)
    }

    /// Like `flush_active_indexes`, but returns every index file that must be synced before a clean shutdown.
    pub(crate) fn finish_active_indexes(&mut self) -> DiskResult<Vec<D::File>> {
        if self.active().offsets.stored_bytes() == 0 {
            return self.flush_active_indexes();
        }
        // Earlier entries were written without a sync.
        let last = self.list.len() - 1;
        self.list[last].seal();
        Ok(Vec::from(self.list[last].overwrite_indexes(&self.disk, &self.dir)?))
    }
}
