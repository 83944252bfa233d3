//! `Segment`: in-memory state of one segment file. Appends and recovery scans share the same indexing code.

use super::config::LogConfig;
use super::disk::{Disk, DiskFile, DiskResult};
use super::index::{OffsetIndex, TimeIndex, offset_entry, read_offset_entry, read_time_entry, time_entry};
use super::names::{CLEANED, INDEX, LOG, SWAP, TIME_INDEX, remove_optional, segment_path};
use super::scanner::{BatchScanner, BatchSummary, HEADER_BYTES, HEADER_SCAN_BYTES};
use kq_base::types::{Millis, Offset};

/// Maximum segment size, because index positions are signed 32-bit integers.
pub(super) const SEGMENT_BYTES_MAX: u64 = i32::MAX as u64;

/// Slack in the distance from the last index entry to the segment's end, beyond which the index counts as truncated.
const INDEX_SLACK_BYTES: u64 = 1 << 20;
/// Maximum number of batch headers checked against a closed segment's indexes when they are loaded.
const BATCHES_CHECKED_MAX: usize = 4096;

#[derive(Clone, Debug)]
pub(super) struct Segment {
    /// The base offset, as in the file name.
    pub base: Offset,
    /// Total size of the batches in bytes.
    pub size: u32,
    /// False until an existing segment's indexes are loaded.
    pub indexed: bool,
    pub offsets: OffsetIndex,
    pub times: TimeIndex,
    /// The largest timestamp and the last offset of the first batch that has it; known when `indexed`.
    pub max: Option<(Millis, Offset)>,
    /// Timestamp of the last time index entry.
    last_time: Millis,
    since_index_bytes: u32,
    /// Largest timestamp of the first batch, once known: time-based rolling counts from here.
    pub first_timestamp: Option<Millis>,
    /// When this process created or opened the segment.
    pub created: Millis,
    /// Time of the last append, if known.
    pub last_write: Option<Millis>,
    /// Whether a batch has no timestamp. For an existing segment, only batches after the max timestamp are checked.
    pub has_untimed: bool,
    /// The segment is the output of a compaction, and its files may still have temporary names.
    pub is_staged: bool,
    pub last_batches: LastBatches,
}

/// Whether a closed segment's indexes reach the next segment. If not, the age of its last records is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LastBatches {
    Indexed,
    /// The gap has not been reported to the scrubber yet.
    Missing,
    Unindexed,
}

impl Segment {
    /// Creates an empty segment.
    pub(super) fn empty(base: Offset, now: Millis) -> Segment {
        Segment {
            base,
            size: 0,
            indexed: true,
            offsets: OffsetIndex::default(),
            times: TimeIndex::default(),
            max: None,
            last_time: -1,
            since_index_bytes: 0,
            first_timestamp: None,
            created: now,
            last_write: None,
            has_untimed: false,
            is_staged: false,
            last_batches: LastBatches::Indexed,
        }
    }

    /// An existing segment whose indexes are loaded on demand.
    pub(super) fn unread(base: Offset, size: u32, now: Millis) -> Segment {
        Segment { size, indexed: false, ..Segment::empty(base, now) }
    }

    /// Accounts for a batch at the segment's end and indexes it. Returns true if the indexes should be flushed.
    #[inline]
    pub(super) fn track_batch(&mut self, head: &BatchSummary, index_interval_bytes: u32) -> bool {
        self.has_untimed |= head.max_timestamp < 0;
        if self.first_timestamp.is_none() {
            self.first_timestamp = Some(head.max_timestamp);
        }
        if head.max_timestamp > self.max.map_or(-1, |(timestamp, _)| timestamp) {
            self.max = Some((head.max_timestamp, head.last_offset));
        }
        let mut full = false;
        if self.since_index_bytes > index_interval_bytes {
            full = self.offsets.push(offset_entry((head.last_offset - self.base) as u32, self.size));
            full |= self.push_time();
            self.since_index_bytes = 0;
        }
        self.since_index_bytes = self.since_index_bytes.saturating_add(head.size);
        self.size += head.size;
        full
    }

    fn push_time(&mut self) -> bool {
        match self.max {
            Some((timestamp, offset)) if timestamp > self.last_time => {
                self.last_time = timestamp;
                self.times.push(time_entry(timestamp, (offset - self.base) as u32))
            }
            _ => false,
        }
    }

    /// Sets the largest timestamp to that of the last time index entry.
    pub(super) fn set_indexed_max(&mut self, max: Option<(Millis, Offset)>) {
        self.max = max;
        self.last_time = max.map_or(-1, |(timestamp, _)| timestamp);
    }

    /// This segment, cut before its last indexed batch that ends below `offset`. Tracking the batches from that one on
    /// gives the same indexes as tracking all. The result is empty if the indexes do not match the batches.
    pub(super) fn rewound<D: Disk>(&self, disk: &D, dir: &str, offset: Offset) -> DiskResult<Segment> {
        let mut segment = Segment::empty(self.base, self.created);
        let offset_index = || self.open_file(disk, dir, INDEX);
        let time_index = || self.open_file(disk, dir, TIME_INDEX);

        let offsets =
            self.offsets.prefix_where(offset_index, |e| self.base + i64::from(read_offset_entry(e).0) < offset)?;
        let Some((relative, position)) = offsets.last(offset_index)?.map(|e| read_offset_entry(&e)) else {
            return Ok(segment);
        };
        let times = self.times.prefix_where(time_index, |e| read_time_entry(e).1 <= i64::from(relative))?;
        let max =
            times.last(time_index)?.map(|e| read_time_entry(&e)).map(|(timestamp, at)| (timestamp, self.base + at));

        let file = self.open_file(disk, dir, LOG)?;
        let head_at = |position: u32| BatchScanner::new(&file, position.into(), self.size.into(), HEADER_BYTES).next();
        let matches = head_at(position)?.is_some_and(|(_, head)| {
            head.last_offset == self.base + i64::from(relative)
                && head.max_timestamp <= max.map_or(-1, |(timestamp, _)| timestamp)
        });
        if position == 0 || !matches {
            return Ok(segment);
        }

        segment.size = position;
        segment.offsets = offsets;
        segment.times = times;
        segment.has_untimed = self.has_untimed;
        segment.set_indexed_max(max);
        segment.first_timestamp = match self.first_timestamp {
            None => Some(head_at(0)?.map_or(-1, |(_, head)| head.max_timestamp)),
            known => known,
        };
        Ok(segment)
    }

    /// Adds a time index entry for the segment's largest timestamp. Called when the segment is closed.
    pub(super) fn seal(&mut self) {
        self.push_time();
    }

    /// Writes buffered index entries and returns the files written.
    pub(super) fn flush_indexes<D: Disk>(&mut self, disk: &D, dir: &str) -> DiskResult<Vec<D::File>> {
        let mut written = Vec::new();
        if !self.offsets.is_flushed() {
            let file = open_or_create(disk, &segment_path(dir, self.base, INDEX))?;
            self.offsets.flush(&file)?;
            written.push(file);
        }
        if !self.times.is_flushed() {
            let file = open_or_create(disk, &segment_path(dir, self.base, TIME_INDEX))?;
            self.times.flush(&file)?;
            written.push(file);
        }
        Ok(written)
    }

    /// Whether the log must roll before appending the batch `head`, given the `pending` batches ahead of it.
    #[inline]
    pub(super) fn must_roll(
        &self,
        head: &BatchSummary,
        pending: Pending,
        now: Millis,
        roll_ms: i64,
        c: &LogConfig,
    ) -> bool {
        let size = u64::from(self.size) + u64::from(pending.bytes);
        if size == 0 {
            // Roll an empty segment only if the relative offset would overflow the index.
            return head.last_offset - self.base > i64::from(i32::MAX);
        }
        let entries = self.offsets.len().max(self.times.len() + 1) + pending.batches;
        size + u64::from(head.size) > u64::from(c.segment_bytes).min(SEGMENT_BYTES_MAX)
            || self.age(head.max_timestamp, now) > roll_ms
            || entries >= c.segment_index_bytes / 12
            || head.last_offset - self.base > i64::from(i32::MAX)
    }

    /// Whether the format allows another batch, whatever the settings say.
    pub(super) fn can_hold(&self, head: &BatchSummary, pending: Pending) -> bool {
        u64::from(self.size) + u64::from(pending.bytes) + u64::from(head.size) <= SEGMENT_BYTES_MAX
            && head.last_offset - self.base <= i64::from(i32::MAX)
    }

    /// The time from the first batch to `timestamp`, or since creation if either timestamp is missing.
    #[inline]
    pub(super) fn age(&self, timestamp: Millis, now: Millis) -> i64 {
        match self.first_timestamp {
            Some(first) if first >= 0 && timestamp >= 0 => timestamp - first,
            _ => now - self.created,
        }
    }

    /// Opens the segment's file with the extension `ext`.
    pub(super) fn open_file<D: Disk>(&self, disk: &D, dir: &str, ext: &str) -> DiskResult<D::File> {
        open_segment_file(disk, &segment_path(dir, self.base, ext), self.is_staged)
    }

    /// The position from which to scan for `offset`: at or before the batch that contains it.
    pub(super) fn position_of<D: Disk>(&self, disk: &D, dir: &str, offset: Offset) -> DiskResult<u32> {
        let relative = (offset - self.base).clamp(0, i64::from(u32::MAX)) as u32;
        let open = || self.open_file(disk, dir, INDEX);
        let entry = self.offsets.last_where(open, |e| read_offset_entry(e).0 <= relative)?;
        Ok(entry.map_or(0, |e| read_offset_entry(&e).1))
    }

    /// The last indexed batch that begins at or before `position` and ends below `upto`.
    pub(super) fn indexed_before<D: Disk>(&self, disk: &D, dir: &str, position: u32, upto: Offset) -> DiskResult<u32> {
        let relative = (upto - self.base).clamp(0, i64::from(u32::MAX)) as u32;
        let open = || self.open_file(disk, dir, INDEX);
        let entry = self.offsets.last_where(open, |e| {
            let (last_offset, at) = read_offset_entry(e);
            at <= position && last_offset < relative
        })?;
        Ok(entry.map_or(0, |e| read_offset_entry(&e).1))
    }

    /// The last time index entry that satisfies `holds`, as timestamp and offset.
    pub(super) fn time_floor<D: Disk>(
        &self,
        disk: &D,
        dir: &str,
        holds: impl Fn(Millis, Offset) -> bool,
    ) -> DiskResult<Option<(Millis, Offset)>> {
        let open = || self.open_file(disk, dir, TIME_INDEX);
        let entry = self.times.last_where(open, |e| {
            let (timestamp, relative) = read_time_entry(e);
            holds(timestamp, self.base + relative)
        })?;
        Ok(entry.map(|e| read_time_entry(&e)).map(|(timestamp, relative)| (timestamp, self.base + relative)))
    }

    /// Seals the segment and recreates both index files from the entries in memory.
    pub(super) fn rewrite_indexes<D: Disk>(&mut self, disk: &D, dir: &str) -> DiskResult<[D::File; 2]> {
        self.seal();
        self.write_indexes(disk, dir, "")
    }

    /// Makes both files match the indexes, in place, and keeps their stored entries. A crash may leave a mix of old and
    /// new entries after those, so this is only for a segment that recovery would scan again.
    pub(super) fn overwrite_indexes<D: Disk>(&mut self, disk: &D, dir: &str) -> DiskResult<[D::File; 2]> {
        let offsets = open_or_create(disk, &segment_path(dir, self.base, INDEX))?;
        self.offsets.overwrite(&offsets)?;
        let times = open_or_create(disk, &segment_path(dir, self.base, TIME_INDEX))?;
        self.times.overwrite(&times)?;
        Ok([offsets, times])
    }

    /// Seals the segment and writes both index files with `suffix` appended to their names.
    pub(super) fn create_indexes<D: Disk>(&mut self, disk: &D, dir: &str, suffix: &str) -> DiskResult<[D::File; 2]> {
        self.seal();
        self.write_indexes(disk, dir, suffix)
    }

    fn write_indexes<D: Disk>(&mut self, disk: &D, dir: &str, suffix: &str) -> DiskResult<[D::File; 2]> {
        let offsets = disk.create(&format!("{}{suffix}", segment_path(dir, self.base, INDEX)))?;
        self.offsets.flush(&offsets)?;
        let times = disk.create(&format!("{}{suffix}", segment_path(dir, self.base, TIME_INDEX)))?;
        self.times.flush(&times)?;
        Ok([offsets, times])
    }

    /// Loads the indexes with cheap sanity checks. Returns false if they are missing or inconsistent.
    pub(super) fn load_indexes<D: Disk>(&mut self, disk: &D, dir: &str, index_interval_bytes: u32) -> DiskResult<bool> {
        let Some(offsets) = open_optional(disk, &segment_path(dir, self.base, INDEX))? else { return Ok(false) };
        let Some(times) = open_optional(disk, &segment_path(dir, self.base, TIME_INDEX))? else { return Ok(false) };
        let (Some(offset_index), Some(time_index)) =
            (OffsetIndex::stored(offsets.len()?), TimeIndex::stored(times.len()?))
        else {
            return Ok(false);
        };
        let mut position = 0;
        if let Some(entry) = offset_index.last(|| Ok(offsets.clone()))? {
            let relative;
            (relative, position) = read_offset_entry(&entry);
            if position == 0 || position >= self.size || relative == 0 {
                return Ok(false);
            }
        }
        let mut max = None;
        if let Some(entry) = time_index.last(|| Ok(times))? {
            let (timestamp, at) = read_time_entry(&entry);
            if timestamp < 0 {
                return Ok(false);
            }
            max = Some((timestamp, self.base + at));
        }
        // Detect truncated indexes: only a few batches may follow the last entry, and none may be newer than the last
        // time index entry. The number of batches checked is limited to keep this cheap.
        let by_time = match max {
            Some((_, at)) => {
                let relative = (at - self.base) as u32;
                let entry = offset_index.last_where(|| Ok(offsets.clone()), |e| read_offset_entry(e).0 <= relative)?;
                entry.map_or(0, |e| read_offset_entry(&e).1)
            }
            None => 0,
        };
        let file = disk.open(&segment_path(dir, self.base, LOG))?;
        let mut walk =
            BatchScanner::new(&file, u64::from(by_time.min(position)), u64::from(self.size), HEADER_SCAN_BYTES);
        let mut seen = 0;
        let mut after = 0u64;
        while let Some((at, head)) = walk.next()? {
            self.has_untimed |= head.max_timestamp < 0;
            if head.max_timestamp > max.map_or(-1, |(timestamp, _)| timestamp) {
                return Ok(false);
            }
            if at > u64::from(position) {
                after += 1;
                if after > 2 && at - u64::from(position) > 2 * u64::from(index_interval_bytes) + INDEX_SLACK_BYTES {
                    return Ok(false);
                }
            }
            seen += 1;
            if seen == BATCHES_CHECKED_MAX {
                break;
            }
        }
        self.since_index_bytes = self.size - position;
        self.set_indexed_max(max);
        self.offsets = offset_index;
        self.times = time_index;
        self.indexed = true;
        Ok(true)
    }

    /// Accounts for the unindexed batches from `position` on. Returns the offset after the last batch, or `None` if the
    /// file does not end on a batch boundary.
    pub(super) fn catch_up<F: DiskFile>(&mut self, file: &F, position: u32) -> DiskResult<Option<Offset>> {
        let mut walk = BatchScanner::new(file, u64::from(position), u64::from(self.size), HEADER_SCAN_BYTES);
        let mut end = None;
        while let Some((_, head)) = walk.next()? {
            end = Some(head.last_offset + 1);
            self.has_untimed |= head.max_timestamp < 0;
            if head.max_timestamp > self.max.map_or(-1, |(timestamp, _)| timestamp) {
                self.max = Some((head.max_timestamp, head.last_offset));
            }
        }
        let is_complete = walk.position() == u64::from(self.size);
        Ok(if is_complete { Some(end.unwrap_or(self.base)) } else { None })
    }

    /// The position of the last offset index entry, or 0 if there is none.
    pub(super) fn last_indexed<D: Disk>(&self, disk: &D, dir: &str) -> DiskResult<u32> {
        let entry = self.offsets.last(|| disk.open(&segment_path(dir, self.base, INDEX)))?;
        Ok(entry.map_or(0, |e| read_offset_entry(&e).1))
    }
}

/// Batches that are about to be written to a segment.
#[derive(Clone, Copy, Default)]
pub(super) struct Pending {
    pub batches: u32,
    pub bytes: u32,
}

/// Creates a segment's empty log and index files.
pub(super) fn create_segment<D: Disk>(disk: &D, dir: &str, base: Offset, config: &LogConfig) -> DiskResult<D::File> {
    disk.create(&segment_path(dir, base, INDEX))?;
    disk.create(&segment_path(dir, base, TIME_INDEX))?;
    let file = disk.create(&segment_path(dir, base, LOG))?;
    if config.preallocate {
        file.set_len(u64::from(config.segment_bytes))?;
    }
    Ok(file)
}

/// Removes a segment's log and index files.
pub(super) fn remove_segment<D: Disk>(disk: &D, dir: &str, base: Offset) -> DiskResult<()> {
    for ext in [LOG, INDEX, TIME_INDEX] {
        remove_optional(disk, &segment_path(dir, base, ext))?;
    }
    Ok(())
}

/// Opens a file of a segment. The names of a staged file are tried in the order in which it gets them, so a concurrent
/// rename cannot hide it.
pub(super) fn open_segment_file<D: Disk>(disk: &D, path: &str, is_staged: bool) -> DiskResult<D::File> {
    if is_staged {
        for suffix in [CLEANED, SWAP] {
            if let Some(file) = open_optional(disk, &format!("{path}{suffix}"))? {
                return Ok(file);
            }
        }
    }
    disk.open(path)
}

/// Opens a file, creating it if it does not exist.
pub(super) fn open_or_create<D: Disk>(disk: &D, path: &str) -> DiskResult<D::File> {
    match open_optional(disk, path)? {
        Some(file) => Ok(file),
        None => disk.create(path),
    }
}

/// Opens a file if it exists.
pub(super) fn open_optional<D: Disk>(disk: &D, path: &str) -> DiskResult<Option<D::File>> {
    match disk.open(path) {
        Ok(file) => Ok(Some(file)),
        Err(error) if error.kind == super::disk::DiskErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}
