//! Keeps disk reads off the event loop. The loop probes the page cache before a read, and a worker thread does
//! whatever would block, on a snapshot of the log.
//!
//! The kernel runs readahead in the thread that reads close to a missing page, even if that read is served from the
//! cache. A read therefore counts as cached only if a margin after it is cached too.

use super::disk::{Disk, DiskFile, DiskResult};
use super::index::read_offset_entry;
use super::names::{INDEX, LOG};
use super::partition::Log;
use super::read::WALKED_BYTES_MAX;
use super::side_writes::IndexFile;
use crate::event::Read;
use crate::types::{Millis, Offset};

impl<D: Disk> Log<D> {
    /// If `read` can be located and sent without waiting for the disk, returns its approximate length. The margin is
    /// half of `ahead_bytes`, so that one [`Log::prefetch`] serves several reads.
    pub(crate) fn probe(&mut self, now: Millis, read: &Read, ahead_bytes: u64) -> Option<u64> {
        if read.offset >= read.upto.min(self.end) {
            return Some(0);
        }
        let i = self.segment_floor(read.offset);
        let left = self.probe_segment(now, i, read, ahead_bytes)?;
        if self.may_skip_segment(i, left, read) {
            self.probe_segment(now, i + 1, read, ahead_bytes)?;
        }
        Some(left.min(u64::from(read.max_bytes)))
    }

    /// Loads the indexes and batches of `read`, and `ahead_bytes` after them, into the page cache. Blocks.
    pub(crate) fn prefetch(&mut self, read: &Read, ahead_bytes: u64) -> DiskResult<()> {
        if read.offset >= self.end {
            return Ok(());
        }
        let i = self.segment_floor(read.offset);
        let left = self.prefetch_segment(i, read, ahead_bytes)?;
        if self.may_skip_segment(i, left, read) {
            self.prefetch_segment(i + 1, read, ahead_bytes)?;
        }
        Ok(())
    }

    /// A copy of the log from the segment of offset `from` on, for lookups on another thread. It must only be read.
    /// Indexes that it rebuilds stay in memory until [`Log::adopt_indexes`].
    pub(crate) fn read_snapshot(&self, from: Offset) -> Log<D> {
        let segments = self.segments[self.segment_floor(from)..].to_vec();
        let mut snapshot =
            Log::with_segments(self.disk.clone(), &self.name, self.config.clone(), segments, self.active.clone());
        snapshot.start = self.start;
        snapshot.end = self.end;
        snapshot.is_snapshot = true;
        snapshot.damage.marks.clone_from(&self.damage.marks);
        snapshot.damage.is_kept = self.damage.is_kept;
        snapshot.cleaned_to = self.cleaned_to;
        snapshot.dir.clone_from(&self.dir);
        snapshot.open_files.clone_from(&self.open_files);
        snapshot.read_positions.clone_from(&self.read_positions);
        snapshot
    }

    /// Whether segments were replaced or truncated since `snapshot` was taken, which invalidates its results.
    pub(crate) fn was_rewritten_since(&self, snapshot: &Log<D>) -> bool {
        self.read_positions.version() != snapshot.read_positions.version()
    }

    /// Takes over the indexes that `snapshot` has loaded, and queues the writes of those that it has rebuilt.
    pub(crate) fn adopt_indexes(&mut self, snapshot: &Log<D>) {
        if self.was_rewritten_since(snapshot) {
            return;
        }
        for loaded in snapshot.segments.iter().filter(|segment| segment.indexed) {
            let i = self.segment_floor(loaded.base);
            let current = &self.segments[i];
            if current.indexed || (current.base, current.size) != (loaded.base, loaded.size) {
                continue;
            }
            let mut segment = loaded.clone();
            segment.last_write = current.last_write;
            let is_rebuilt = segment.offsets.stored_bytes() == 0 && segment.times.stored_bytes() == 0;
            self.segments[i] = segment;
            if is_rebuilt {
                self.segments[i].seal();
                self.queue_indexes(i, [IndexFile::Rebuilt, IndexFile::Rebuilt]);
            }
        }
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
        let i = self.segments.iter().position(|segment| !segment.indexed || segment.max.is_some_and(is_young))?;
        if !self.segments[i].indexed { Some(i) } else { None }
    }

    /// Loads the indexes that retention and compaction need at `clock`. Blocks.
    pub(crate) fn index_for_cleanup(&mut self, clock: Millis) -> DiskResult<()> {
        while let Some(i) = self.unindexed_for_cleanup(clock) {
            self.ensure_indexed(i)?;
        }
        Ok(())
    }

    /// Whether compaction may have removed the rest of segment `i`, so that `read` starts in the next one.
    fn may_skip_segment(&self, i: usize, left_bytes: u64, read: &Read) -> bool {
        self.config.compact && left_bytes <= u64::from(read.max_bytes) && i + 1 < self.segments.len()
    }

    /// If the part of segment `i` that `read` needs is cached, returns the bytes from there to the segment's end.
    fn probe_segment(&mut self, now: Millis, i: usize, read: &Read, ahead_bytes: u64) -> Option<u64> {
        let segment = &self.segments[i];
        if !segment.indexed {
            return None;
        }
        let base = segment.base;
        let size = u64::from(segment.size);
        let known = self.read_positions.peek(base, read.offset).map(u64::from);
        let recent = self.read_positions.recent.position(segment, read.offset).map(u64::from);
        let reads_index = recent.is_none()
            && known.is_none_or(|position| size.saturating_sub(position) > WALKED_BYTES_MAX)
            && !segment.offsets.is_buffered(|entry| base + i64::from(read_offset_entry(entry).0) <= read.offset);
        if reads_index && !self.is_index_cached(now, i) {
            return None;
        }
        let position = recent.or_else(|| self.start_position(i, read.offset).ok())?;
        if read.offset < self.damage.inherited_end
            && self.read_positions.verified.end(base, position) < size.min(position + u64::from(read.max_bytes))
        {
            return None;
        }
        let needed = size.min(position + u64::from(read.max_bytes) + ahead_bytes / 2);
        let probed = self.read_positions.cached.end(now, (base, LOG), position).unwrap_or(position);
        if probed < needed {
            // Probe further than needed, so that the next reads make no system call.
            let end = size.min(needed + ahead_bytes / 8);
            if !self.segment_file(base).ok()?.is_cached(probed, end - probed) {
                return None;
            }
            // Later appends go through the page cache.
            let end = if end == size { u64::MAX } else { end };
            self.read_positions.cached.insert(now, (base, LOG), position..end);
        }
        Some(size - position)
    }

    fn is_index_cached(&mut self, now: Millis, i: usize) -> bool {
        let base = self.segments[i].base;
        let bytes = self.segments[i].offsets.stored_bytes();
        if self.read_positions.cached.end(now, (base, INDEX), 0).is_some() {
            return true;
        }
        let index = self.segments[i].open_file(&self.disk, &self.dir, INDEX);
        let is_cached = index.is_ok_and(|index| index.is_cached(0, bytes));
        if is_cached {
            self.read_positions.cached.insert(now, (base, INDEX), 0..u64::MAX);
        }
        is_cached
    }

    /// Returns the bytes from the start of `read` to the end of segment `i`.
    fn prefetch_segment(&mut self, i: usize, read: &Read, ahead_bytes: u64) -> DiskResult<u64> {
        self.ensure_indexed(i)?;
        let segment = &self.segments[i];
        let size = u64::from(segment.size);
        let index_bytes = segment.offsets.stored_bytes();
        if index_bytes > 0 {
            segment.open_file(&self.disk, &self.dir, INDEX)?.prefetch(0, index_bytes);
        }
        let position = self.start_position(i, read.offset)?;
        let left = size - position;
        self.verify_ahead(i, read, position..position + left.min(u64::from(read.max_bytes) + ahead_bytes))?;
        Ok(left)
    }

    /// The position at which the search for `offset` starts in the indexed segment `i`.
    fn start_position(&self, i: usize, offset: Offset) -> DiskResult<u64> {
        let segment = &self.segments[i];
        let position = match self.read_positions.peek(segment.base, offset) {
            Some(position) => position,
            None => segment.position_of(&self.disk, &self.dir, offset)?,
        };
        Ok(u64::from(position.min(segment.size)))
    }
}
