//! `Segments`: the batches of one log, and everything that is needed to read them.
//!
//! It has the list of segments, their open files and indexes, the start and end offsets, and the known [`Damage`]. It
//! does not know what is synced. Reads take `&mut self` because they fill caches and load indexes, but they change
//! neither the batches nor the offsets. Only the transitions in `change` and the recovery in `scan` do that.
//!
//! A thread that may wait for the disk reads from a copy, the [`LogSnapshot`]. Procedures of several steps are types
//! that borrow the segments:
//!
//! | Type | Work |
//! |---|---|
//! | [`DamageMut`] | Finds damage, and records its repair |
//! | [`Indexer`] | Loads or rebuilds the indexes of one segment |
//! | [`RecoveryScan`] | Validates the batches after a crash |
//! | [`TimeLookup`] | Finds an offset by its timestamp |
//! | `read::RunSearch` | Finds the batches of one read |
//! | `probe::CacheProbe` | Tells whether a read is in the page cache |

mod cached_ranges;
mod change;
mod check;
mod copies;
mod damage;
mod indexes;
mod open_files;
mod probe;
mod read;
mod read_ahead;
mod read_positions;
mod recent_batches;
mod scan;
mod snapshot;
mod time_lookup;

pub use check::{CheckStep, Checked, SegmentCursor};
pub use copies::CopyRing;
pub(super) use indexes::Indexer;
pub use probe::{CacheMiss, CachedRead};
pub use read_ahead::ReadAhead;
pub(super) use scan::RecoveryScan;
pub use snapshot::LogSnapshot;
pub(super) use time_lookup::DECODED_BYTES_MAX;
pub use time_lookup::TimeLookup;

use super::config::LogConfig;
use super::damage::Damage;
use super::disk::{Disk, DiskError, DiskErrorKind, DiskResult};
use super::names::{LOG, segment_path};
use super::segment::{Segment, open_segment_file};
use damage::DamageMut;
use kq_base::event::LogName;
use kq_base::types::{FileRange, Offset};
use open_files::OpenFiles;
use read_positions::ReadPositionCache;
use std::ops::Range;
use std::sync::Arc;

/// The segments of one log. A parameter `i` is a position in the list, and `base` is a segment's base offset.
pub struct Segments<D: Disk> {
    disk: D,
    name: LogName,
    /// The directory name, `topic-partition`.
    dir: String,
    config: Arc<LogConfig>,
    /// Oldest first and never empty. The last one is the active segment.
    list: Vec<Segment>,
    active_file: D::File,
    open_files: OpenFiles<D::File>,
    start: Offset,
    end: Offset,
    size_bytes: u64,
    /// Positions at which recent reads ended.
    read_positions: ReadPositionCache,
    damage: Damage,
    /// Another process has written the lower offsets, so a snapshot verifies them before they are first served.
    inherited_end: Offset,
    /// While a compaction is being swapped in, the ascending base offsets of its new segments.
    staged: Option<Vec<Offset>>,
    /// False in a snapshot, whose files may belong to another segment by now.
    writes_rebuilt_indexes: bool,
}

impl<D: Disk> Segments<D> {
    /// The log starts and ends at the first base offset, until recovery has found its real offsets.
    pub(super) fn new(
        disk: D,
        name: &LogName,
        config: Arc<LogConfig>,
        list: Vec<Segment>,
        active_file: D::File,
    ) -> Segments<D> {
        let start = list.first().expect("a log has a segment").base;
        let size_bytes = list.iter().map(|segment| u64::from(segment.size)).sum();
        Segments {
            disk,
            name: name.clone(),
            dir: name.dir_name(),
            config,
            list,
            active_file,
            open_files: OpenFiles::new(),
            start,
            end: start,
            size_bytes,
            read_positions: ReadPositionCache::default(),
            damage: Damage::default(),
            inherited_end: 0,
            staged: None,
            writes_rebuilt_indexes: true,
        }
    }

    pub(super) fn disk(&self) -> &D {
        &self.disk
    }

    pub(super) fn name(&self) -> &LogName {
        &self.name
    }

    pub(super) fn dir(&self) -> &str {
        &self.dir
    }

    pub(super) fn config(&self) -> &Arc<LogConfig> {
        &self.config
    }

    pub(super) fn start(&self) -> Offset {
        self.start
    }

    pub(super) fn end(&self) -> Offset {
        self.end
    }

    pub(super) fn size_bytes(&self) -> u64 {
        self.size_bytes
    }

    pub fn damage(&self) -> &Damage {
        &self.damage
    }

    pub fn damage_mut(&mut self) -> DamageMut<'_, D> {
        DamageMut { segments: self }
    }

    /// Oldest first and never empty.
    pub(super) fn all(&self) -> &[Segment] {
        &self.list
    }

    /// Base offsets and sizes of all segments, oldest first.
    pub fn sizes(&self) -> impl Iterator<Item = (Offset, u32)> {
        self.list.iter().map(|segment| (segment.base, segment.size))
    }

    pub(super) fn active(&self) -> &Segment {
        self.list.last().expect("a log has a segment")
    }

    fn active_mut(&mut self) -> &mut Segment {
        self.list.last_mut().expect("a log has a segment")
    }

    pub(super) fn active_file(&self) -> &D::File {
        &self.active_file
    }

    /// The offset at which the closed segments end.
    pub fn closed_end(&self) -> Offset {
        self.active().base
    }

    /// Where the next write goes in the active segment.
    pub fn write_position(&self) -> u32 {
        self.active().size
    }

    /// The index of the segment that contains `offset`, or 0 if it precedes all segments.
    pub(super) fn floor(&self, offset: Offset) -> usize {
        self.list.partition_point(|s| s.base <= offset).saturating_sub(1)
    }

    /// The exclusive end offset of a segment.
    pub(super) fn end_of(&self, i: usize) -> Offset {
        self.list.get(i + 1).map_or(self.end, |next| next.base)
    }

    /// The offsets of the segments that hold `offsets`.
    pub fn whole_segments(&self, offsets: &Range<Offset>) -> Range<Offset> {
        let last = self.floor(offsets.end.saturating_sub(1).max(offsets.start));
        self.list[self.floor(offsets.start)].base..self.end_of(last)
    }

    /// Changes whenever positions in the segments may become invalid.
    pub fn layout_version(&self) -> u32 {
        self.read_positions.version()
    }

    /// The index of this run of consecutive segments, or `None` if it has changed or includes the active segment.
    pub(super) fn position_of_run(&self, bases: &[Offset]) -> Option<usize> {
        let closed = &self.list[..self.list.len() - 1];
        let at = closed.binary_search_by_key(bases.first()?, |s| s.base).ok()?;
        let current = closed.get(at..at + bases.len())?;
        if current.iter().map(|s| s.base).eq(bases.iter().copied()) { Some(at) } else { None }
    }

    /// Whether missing offsets at the end of segment `i` are damage. A closed segment ends where the next one begins,
    /// because compaction keeps its last batch, and replicas fill gaps with empty batches.
    pub(super) fn must_reach_next_segment(&self, i: usize) -> bool {
        self.damage.is_kept() && i + 1 < self.list.len()
    }

    /// The damaged offsets that end after the log start offset.
    pub(super) fn damaged_ranges(&self) -> impl Iterator<Item = Range<Offset>> {
        self.damage.ranges_from(self.start)
    }

    /// Fails if any of these offsets is known to be damaged.
    pub fn check_readable(&self, offsets: Range<Offset>) -> DiskResult<()> {
        let Some(region) = self.damage.first_overlap(offsets) else { return Ok(()) };
        let offsets = &region.offsets;
        Err(self.corruption_error(&format!("offsets {} to {} are damaged", offsets.start, offsets.end - 1)))
    }

    pub(super) fn corruption_error(&self, message: &str) -> DiskError {
        DiskError { kind: DiskErrorKind::Damaged, what: format!("log {}: {message}", self.dir) }
    }

    /// The file for a range that [`Segments::locate`] returned in this pass, or `None` if the segment was deleted.
    ///
    /// # Errors
    /// Any disk error other than a missing file.
    pub fn file_of(&mut self, range: &FileRange) -> DiskResult<Option<D::File>> {
        match self.file(range.segment) {
            Ok(file) => Ok(Some(file)),
            Err(error) if error.kind == DiskErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// A segment's `.log` file, opened on demand.
    pub(super) fn file(&mut self, base: Offset) -> DiskResult<D::File> {
        if base == self.active().base {
            return Ok(self.active_file.clone());
        }
        if let Some(file) = self.open_files.get(base) {
            return Ok(file);
        }
        let file = open_segment_file(&self.disk, &segment_path(&self.dir, base, LOG), self.is_staged(base))?;
        self.open_files.insert(base, file.clone());
        Ok(file)
    }

    /// Closes the files of the segments below `base`, so that deleting them frees their space.
    pub(super) fn close_files_below(&mut self, base: Offset) {
        self.open_files.close_below(base);
    }

    /// Whether the files of a segment, which may await deletion, can have temporary names.
    fn is_staged(&self, base: Offset) -> bool {
        match &self.staged {
            Some(bases) => bases.binary_search(&base).is_ok(),
            // A snapshot has only the flags of its segments.
            None => self.list[self.floor(base)].is_staged,
        }
    }
}

#[cfg(test)]
impl<D: Disk> Segments<D> {
    pub(super) fn cached_position(&self, base: Offset, offset: Offset) -> Option<u32> {
        self.read_positions.peek(base, offset)
    }

    pub(super) fn recent_position(&self, i: usize, offset: Offset) -> Option<u32> {
        self.read_positions.recent.position(&self.list[i], offset)
    }

    pub(super) fn clear_read_positions(&mut self) {
        self.read_positions.clear();
    }

    pub(super) fn unload_indexes(&mut self, i: usize) {
        self.list[i].indexed = false;
    }
}
