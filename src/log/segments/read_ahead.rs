//! Read-ahead for a sequential reader of old data. A job loads and verifies the next part of a segment while the reader
//! still fetches the previous one, so that the disk and the network work at the same time.
//!
//! The job reads sequentially, and so leaves the loading to the kernel's readahead, which is twice as fast as
//! [`DiskFile::prefetch`](crate::disk::DiskFile::prefetch). The kernel also loads bytes after the job's, and those are
//! unverified. A read that leaves its reader's load therefore counts as missing, until a load has reached the segment's end.
//!
//! A log reads ahead for one reader at a time. Its other readers wait for the disk when they [need it](super::probe).

use super::Segments;
use super::snapshot::RANGES_MAX;
use crate::disk::Disk;
use kq_base::types::Offset;
use std::ops::Range;
use std::sync::{Arc, Weak};

/// The bytes that one job loads.
#[derive(Debug)]
pub struct ReadAhead {
    segment: Offset,
    pub(super) reader_position: u64,
    pub(super) bytes: Range<u64>,
}

/// What jobs have loaded for a log's readers.
#[derive(Clone, Debug, Default)]
pub(super) struct Loads {
    /// For each reader, oldest first: its segment, and the bytes from its position to the end of its latest load.
    ended: Vec<(Offset, Range<u64>)>,
    pub running: Weak<ReadAhead>,
}

impl Loads {
    /// Replaces the loads that `new` overlaps or continues, which are the reader's earlier ones or may have left the page
    /// cache. A load that has reached `segment_bytes` is forgotten, because later appends go through the page cache.
    pub(super) fn insert(&mut self, segment: Offset, new: Range<u64>, segment_bytes: u64) {
        self.ended.retain(|(base, old)| *base != segment || old.end < new.start || new.end < old.start);
        if new.end >= segment_bytes {
            return;
        }
        if self.ended.len() == RANGES_MAX {
            self.ended.remove(0);
        }
        self.ended.push((segment, new));
    }

    /// The end of the load that contains `position`.
    fn end(&self, segment: Offset, position: u64) -> Option<u64> {
        let (_, bytes) = self.ended.iter().find(|(base, bytes)| *base == segment && bytes.contains(&position))?;
        Some(bytes.end)
    }

    /// Whether `read` begins in a load or at its end, and reaches beyond it.
    pub(super) fn is_left_by(&self, segment: Offset, read: Range<u64>) -> bool {
        self.ended.iter().any(|(base, load)| *base == segment && load.start <= read.start && read.contains(&load.end))
    }

    /// The start of the bytes that are being read ahead in `segment`, unless `position` is past their end.
    pub(super) fn running_start(&self, segment: Offset, position: u64) -> Option<u64> {
        let running = self.running.upgrade()?;
        if running.segment == segment && position < running.bytes.end { Some(running.bytes.start) } else { None }
    }
}

impl ReadAhead {
    pub fn bytes(&self) -> u64 {
        self.bytes.end - self.bytes.start
    }
}

impl<D: Disk> Segments<D> {
    /// The read-ahead that is due if fewer than `ahead_bytes` are loaded after the `read` bytes of segment `i`.
    pub(super) fn due_read_ahead(&self, i: usize, read: Range<u64>, ahead_bytes: u64) -> Option<ReadAhead> {
        let segment = self.list[i].base;
        let size = u64::from(self.list[i].size);
        let loaded_end = self.read_positions.loads.end(segment, read.start)?;
        if loaded_end >= size.min(read.end + ahead_bytes) {
            return None;
        }

        let end = size.min(read.end + ahead_bytes + ahead_bytes / 2);
        let is_near_log_end = i + 1 == self.list.len() && end + ahead_bytes >= size;
        if is_near_log_end {
            // Followers and consumers at the log end must never wait for a job.
            return None;
        }
        Some(ReadAhead { segment, reader_position: read.start, bytes: loaded_end..end })
    }

    /// The bytes count as missing until the result is dropped, because they are not verified when they enter the page cache.
    pub fn begin_read_ahead(&mut self, due: ReadAhead) -> Arc<ReadAhead> {
        let running = Arc::new(due);
        self.read_positions.loads.running = Arc::downgrade(&running);
        running
    }
}
