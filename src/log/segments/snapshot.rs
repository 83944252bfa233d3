//! `LogSnapshot`: a copy of a log's [`Segments`], on which another thread does the reads that may wait for the disk.
//!
//! A snapshot writes no file, and the log stays open for appends meanwhile. The log then adopts the indexes that the
//! snapshot has loaded and the damage that it has found, unless its segments were rewritten in between.
//!
//! A snapshot verifies batches on their way from the disk into the page cache, and before those of an earlier process
//! are first served. Fetch responses are sent from the file, so nothing else would notice damage before the scrub does.

use super::{CheckStep, Segments};
use crate::damage::DamagedRegion;
use crate::disk::{Disk, DiskFile, DiskResult};
use crate::names::INDEX;
use crate::retain::unindexed_for_cleanup;
use crate::scanner::{BatchScanner, SCAN_BYTES};
use crate::side_writes::{IndexFile, SideWriteQueue};
use kq_base::event::{LogName, Read};
use kq_base::record::batch::check;
use kq_base::types::{Millis, Offset};
use std::ops::Range;

/// The number of readers of one log whose progress is remembered.
pub(super) const RANGES_MAX: usize = 16;
/// The part of a damaged segment that is in memory at a time.
const STEP_BYTES: u64 = 1 << 20;

/// A read-only copy of a log.
pub struct LogSnapshot<D: Disk> {
    pub segments: Segments<D>,
    /// The damage that prefetching has found.
    found: Vec<DamagedRegion>,
    /// The bytes that it has loaded and verified, by segment.
    loaded: Vec<(Offset, Range<u64>)>,
}

/// Positions that were verified, by segment, oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct VerifiedRanges(Vec<(Offset, Range<u64>)>);

impl VerifiedRanges {
    /// Where the verified bytes from `position` on end.
    pub(crate) fn end(&self, segment: Offset, position: u64) -> u64 {
        let found = self.0.iter().filter(|(base, range)| *base == segment && range.contains(&position));
        found.map(|(_, range)| range.end).max().unwrap_or(position)
    }

    fn insert(&mut self, segment: Offset, mut new: Range<u64>) {
        self.0.retain(|(base, old)| {
            let touches = *base == segment && old.start <= new.end && new.start <= old.end;
            if touches {
                new = old.start.min(new.start)..old.end.max(new.end);
            }
            !touches
        });
        self.0.drain(..(self.0.len() + 1).saturating_sub(RANGES_MAX));
        self.0.push((segment, new));
    }
}

impl<D: Disk> LogSnapshot<D> {
    pub fn name(&self) -> &LogName {
        &self.segments.name
    }

    /// The log start offset when the snapshot was taken.
    pub fn start(&self) -> Offset {
        self.segments.start
    }

    /// The log end offset when the snapshot was taken.
    pub fn end(&self) -> Offset {
        self.segments.end
    }

    /// Loads the indexes that retention and compaction need at `clock`. Blocks.
    pub fn index_for_cleanup(&mut self, clock: Millis) -> DiskResult<()> {
        while let Some(i) = unindexed_for_cleanup(&self.segments, clock) {
            self.segments.ensure_indexed(i)?;
        }
        Ok(())
    }

    /// Loads the indexes and batches of `read`, and `ahead_bytes` after them, into the page cache. Blocks.
    pub fn prefetch(&mut self, read: &Read, ahead_bytes: u64) -> DiskResult<()> {
        if read.offset >= self.segments.end {
            return Ok(());
        }
        let i = self.segments.floor(read.offset);
        let left = self.prefetch_segment(i, read, ahead_bytes)?;
        if self.segments.may_skip_segment(i, left, read) {
            self.prefetch_segment(i + 1, read, ahead_bytes)?;
        }
        Ok(())
    }

    /// Returns the bytes from the start of `read` to the end of segment `i`.
    fn prefetch_segment(&mut self, i: usize, read: &Read, ahead_bytes: u64) -> DiskResult<u64> {
        self.segments.ensure_indexed(i)?;
        let segment = &self.segments.list[i];
        let size = u64::from(segment.size);
        let index_bytes = segment.offsets.stored_bytes();
        if index_bytes > 0 {
            segment.open_file(&self.segments.disk, &self.segments.dir, INDEX)?.prefetch(0, index_bytes);
        }
        let position = self.segments.start_position(i, read.offset)?;
        let left = size - position;
        let end = position + left.min(u64::from(read.max_bytes) + ahead_bytes);

        let base = segment.base;
        let file = self.segments.file(base)?;
        let verified_end = self.segments.read_positions.verified.end(base, position);
        let from = if file.is_cached(position, verified_end - position) { verified_end } else { position };
        file.prefetch(from, end.saturating_sub(from));
        self.verify(i, read, position..end, from)?;
        Ok(left)
    }

    /// Does the [read-ahead](super::read_ahead) that had just begun for `read` when the snapshot was taken. Blocks.
    pub fn read_ahead(&mut self, read: &Read) -> DiskResult<()> {
        let Some(running) = self.segments.read_positions.loads.running.upgrade() else { return Ok(()) };
        let bytes = running.reader_position..running.bytes.end;
        self.verify(self.segments.floor(read.offset), read, bytes, running.bytes.start)
    }

    /// Verifies the batches that begin in `bytes` of segment `i`, which holds the batch of `read`. Those before `from` are
    /// verified already. Blocks.
    fn verify(&mut self, i: usize, read: &Read, bytes: Range<u64>, from: u64) -> DiskResult<()> {
        if !self.segments.damage.is_kept() {
            return Ok(());
        }
        let base = self.segments.list[i].base;
        let size = u64::from(self.segments.list[i].size);
        let file = self.segments.file(base)?;
        let regions = self.segments.damage.regions_in(base);
        let mut walk = BatchScanner::new(&file, from, size, SCAN_BYTES).skipping(regions);
        let mut is_intact = true;
        while is_intact && walk.position() < bytes.end {
            is_intact = match walk.next()? {
                Some((at, head)) => walk.batch(at, &head)?.is_some_and(|batch| check(batch).is_ok()),
                None => walk.position() == size,
            };
        }
        let mut end = walk.position();
        if !is_intact {
            self.find_damage(read.offset.max(base)..self.segments.end_of(i))?;
            end = size;
        }
        self.loaded.push((base, bytes.start..end));
        Ok(())
    }

    /// Records all damage in `offsets`, which reach to the end of one segment.
    fn find_damage(&mut self, offsets: Range<Offset>) -> DiskResult<()> {
        let mut step =
            CheckStep { offsets, cursor: None, bytes: STEP_BYTES, bypasses_cache: false, rebuilds_indexes: false };
        loop {
            let checked = self.check_step(&step, &[])?;
            self.found.extend(checked.regions);
            if checked.cursor.is_none() || checked.next <= step.offsets.start {
                return Ok(());
            }
            step.offsets.start = checked.next;
            step.cursor = checked.cursor;
        }
    }
}

impl<D: Disk> Segments<D> {
    /// A copy of the log from the segment of offset `from` on.
    pub fn snapshot(&self, from: Offset) -> LogSnapshot<D> {
        let list = self.list[self.floor(from)..].to_vec();
        let segments = Segments {
            open_files: self.open_files.clone(),
            start: self.start,
            end: self.end,
            read_positions: self.read_positions.clone(),
            damage: self.damage.snapshot(),
            writes_rebuilt_indexes: false,
            ..Segments::new(self.disk.clone(), &self.name, self.config.clone(), list, self.active_file.clone())
        };
        LogSnapshot { segments, found: Vec::new(), loaded: Vec::new() }
    }

    /// Whether segments were replaced or truncated since `snapshot` was taken, which invalidates its results.
    pub fn was_rewritten_since(&self, snapshot: &LogSnapshot<D>) -> bool {
        self.read_positions.version() != snapshot.segments.read_positions.version()
    }

    /// Whether these are the segments of a snapshot whose log has been rewritten since. Any thread may ask.
    pub(crate) fn is_outdated(&self) -> bool {
        self.read_positions.is_outdated()
    }

    /// Takes over the indexes that `snapshot` has loaded, and queues the writes of those that it has rebuilt.
    pub fn adopt_indexes(&mut self, queue: &mut SideWriteQueue<D::File>, snapshot: &LogSnapshot<D>) {
        if self.was_rewritten_since(snapshot) {
            return;
        }
        for loaded in snapshot.segments.list.iter().filter(|segment| segment.indexed) {
            let i = self.floor(loaded.base);
            let current = &self.list[i];
            if current.indexed || (current.base, current.size) != (loaded.base, loaded.size) {
                continue;
            }
            let mut segment = loaded.clone();
            segment.last_write = current.last_write;
            let is_rebuilt = segment.offsets.stored_bytes() == 0 && segment.times.stored_bytes() == 0;
            self.list[i] = segment;
            if is_rebuilt {
                self.list[i].seal();
                queue.push_indexes(&self.list[i], [IndexFile::Rebuilt, IndexFile::Rebuilt]);
            }
        }
    }

    /// Takes over what `snapshot` has verified. Returns the offsets of the damage that is new.
    pub fn adopt_verified(&mut self, snapshot: &LogSnapshot<D>) -> Vec<Range<Offset>> {
        if self.was_rewritten_since(snapshot) {
            return Vec::new();
        }
        let regions = snapshot.found.iter().filter(|region| self.damage_mut().add_region((*region).clone()));
        let found = regions.map(|region| region.offsets.clone()).collect();
        for (segment, bytes) in &snapshot.loaded {
            self.read_positions.verified.insert(*segment, bytes.clone());
            let segment_bytes = snapshot.segments.list[snapshot.segments.floor(*segment)].size;
            self.read_positions.loads.insert(*segment, bytes.clone(), u64::from(segment_bytes));
        }
        found
    }
}
