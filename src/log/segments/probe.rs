//! Keeps disk reads off the event loop. The loop probes the page cache before a read, and a worker thread does
//! whatever would block, on a [snapshot](super::snapshot).
//!
//! The kernel runs readahead in the thread that reads close to a missing page, even if that read is served from the
//! cache. A read therefore counts as cached only if a margin after it is cached too.

use super::Segments;
use super::read::WALKED_BYTES_MAX;
use super::read_ahead::ReadAhead;
use crate::disk::{Disk, DiskFile, DiskResult};
use crate::index::read_offset_entry;
use crate::names::{INDEX, LOG};
use kq_base::event::Read;
use kq_base::types::{Millis, Offset};

/// A read that can be located and sent without waiting for the disk.
#[derive(Debug)]
pub struct CachedRead {
    /// Its approximate length.
    pub bytes: u64,
    pub due_read_ahead: Option<ReadAhead>,
}

/// Why a read has to wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CacheMiss {
    NotLoaded,
    /// The reader has caught up with the log's read-ahead.
    Loading,
}

impl<D: Disk> Segments<D> {
    /// The margin is half of `ahead_bytes`, so that one prefetch serves several reads.
    pub fn probe(&mut self, now: Millis, read: &Read, ahead_bytes: u64) -> Result<CachedRead, CacheMiss> {
        if read.offset >= read.upto.min(self.end) {
            return Ok(CachedRead { bytes: 0, due_read_ahead: None });
        }
        let i = self.floor(read.offset);
        let mut probe = CacheProbe { segments: self, now, read, ahead_bytes };
        let position = probe.probe_segment(i)?;
        let left = u64::from(probe.segments.list[i].size) - position;
        if probe.segments.may_skip_segment(i, left, read) {
            probe.probe_segment(i + 1)?;
        }
        let bytes = left.min(u64::from(read.max_bytes));
        Ok(CachedRead { bytes, due_read_ahead: self.due_read_ahead(i, position..position + bytes, ahead_bytes) })
    }

    /// Whether compaction may have removed the rest of segment `i`, so that `read` starts in the next one.
    pub(super) fn may_skip_segment(&self, i: usize, left_bytes: u64, read: &Read) -> bool {
        self.config.compact && left_bytes <= u64::from(read.max_bytes) && i + 1 < self.list.len()
    }

    /// The position at which the search for `offset` starts in the indexed segment `i`.
    pub(super) fn start_position(&self, i: usize, offset: Offset) -> DiskResult<u64> {
        let segment = &self.list[i];
        let position = match self.read_positions.peek(segment.base, offset) {
            Some(position) => position,
            None => segment.position_of(&self.disk, &self.dir, offset)?,
        };
        Ok(u64::from(position.min(segment.size)))
    }
}

/// The probe of one read.
struct CacheProbe<'a, D: Disk> {
    segments: &'a mut Segments<D>,
    now: Millis,
    read: &'a Read,
    ahead_bytes: u64,
}

impl<D: Disk> CacheProbe<'_, D> {
    /// If the part of segment `i` that `read` needs is cached, returns its position.
    fn probe_segment(&mut self, i: usize) -> Result<u64, CacheMiss> {
        let CacheProbe { now, read, ahead_bytes, .. } = *self;
        let segment = &self.segments.list[i];
        if !segment.indexed {
            return Err(CacheMiss::NotLoaded);
        }
        let base = segment.base;
        let size = u64::from(segment.size);
        let known = self.segments.read_positions.peek(base, read.offset).map(u64::from);
        let recent = self.segments.read_positions.recent.position(segment, read.offset).map(u64::from);
        let reads_index = recent.is_none()
            && known.is_none_or(|position| size.saturating_sub(position) > WALKED_BYTES_MAX)
            && !segment.offsets.is_buffered(|entry| base + i64::from(read_offset_entry(entry).0) <= read.offset);
        if reads_index && !self.is_index_cached(i) {
            return Err(CacheMiss::NotLoaded);
        }
        let position =
            recent.or_else(|| self.segments.start_position(i, read.offset).ok()).ok_or(CacheMiss::NotLoaded)?;
        let read_end = size.min(position + u64::from(read.max_bytes));
        let usable_end = self.segments.read_positions.loads.running_start(base, position).unwrap_or(size);
        // A position from the index lies a little before the read.
        if usable_end < size.min(read_end + ahead_bytes / 8) {
            return Err(CacheMiss::Loading);
        }
        let is_inherited = read.offset < self.segments.inherited_end;
        if is_inherited && self.segments.read_positions.verified.end(base, position) < read_end {
            return Err(CacheMiss::NotLoaded);
        }
        if self.segments.read_positions.loads.is_left_by(base, position..read_end) {
            return Err(CacheMiss::NotLoaded);
        }

        let needed = usable_end.min(read_end + ahead_bytes / 2);
        let probed = self.segments.read_positions.cached.end(now, (base, LOG), position).unwrap_or(position);
        if probed < needed {
            // Probe further than needed, so that the next reads make no system call.
            let end = usable_end.min(needed + ahead_bytes / 8);
            if !self.segments.file(base).is_ok_and(|file| file.is_cached(probed, end - probed)) {
                return Err(CacheMiss::NotLoaded);
            }
            // Later appends go through the page cache.
            let end = if end == size { u64::MAX } else { end };
            self.segments.read_positions.cached.insert(now, (base, LOG), position..end);
        }
        Ok(position)
    }

    fn is_index_cached(&mut self, i: usize) -> bool {
        let now = self.now;
        let base = self.segments.list[i].base;
        let bytes = self.segments.list[i].offsets.stored_bytes();
        if self.segments.read_positions.cached.end(now, (base, INDEX), 0).is_some() {
            return true;
        }
        let index = self.segments.list[i].open_file(&self.segments.disk, &self.segments.dir, INDEX);
        let is_cached = index.is_ok_and(|index| index.is_cached(0, bytes));
        if is_cached {
            self.segments.read_positions.cached.insert(now, (base, INDEX), 0..u64::MAX);
        }
        is_cached
    }
}
