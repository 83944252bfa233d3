//! Opens and recovers an existing log. After a clean shutdown, only the last index entries and the batches after them
//! are read. Otherwise every batch from the recovery point on is validated, the log is truncated at the first invalid
//! one, later segments are removed (rule 19), and the indexes of the scanned segments are rebuilt. The scan starts at
//! the [checkpoint](super::resume) if there is one in the segment of the recovery point, and otherwise with that segment.

use super::checkpoint::parse_epochs;
use super::config::LogConfig;
use super::damage::mark_lost_start;
use super::disk::{Disk, DiskErrorKind, DiskFile, DiskResult};
use super::names::{
    CLEANED, DELETED, EPOCHS_FILE, INDEX, LOG, METADATA_FILE, SNAPSHOT, SWAP, TIME_INDEX, parse_file_name,
    read_optional, remove_optional, segment_path,
};
use super::partition::{Log, create_segment};
use super::scanner::{BatchScanner, HEADER_SCAN_BYTES, SCAN_BYTES};
use super::segment::{SEGMENT_BYTES_MAX, Segment, open_optional};
use crate::event::LogName;
use crate::record::batch;
use crate::record::producer::Producers;
use crate::removal::Cause;
use crate::types::{Epoch, Millis, Offset};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Maximum size of a leader epoch checkpoint that is read.
const SIDE_FILE_BYTES_MAX: usize = 256 << 20;
/// Maximum size of a producer snapshot that is read.
pub(super) const SNAPSHOT_BYTES_MAX: usize = 16 << 30;

/// A log's state according to its directory's checkpoints, used to open it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Opening {
    /// The log directory has the clean shutdown marker.
    pub clean: bool,
    /// All lower offsets were synced. 0 if unknown.
    pub recovery_point: Offset,
    /// The log start offset, or 0 if unknown.
    pub log_start: Offset,
}

/// The state found when opening a log.
#[derive(Clone, Debug, Default)]
pub struct Recovered {
    /// The log start offset.
    pub start: Offset,
    /// The log end offset.
    pub end: Offset,
    /// Producer state as of `end`.
    pub producers: Producers,
    /// Leader epochs with their start offsets, oldest first.
    pub epochs: Vec<(Epoch, Offset)>,
    /// The log ends below its recovery point, or a crash has left new damage there, so synced data may be lost.
    pub damaged: bool,
    /// Whether the log needed a recovery scan.
    pub scanned: bool,
    /// Bytes whose checksums were verified.
    pub scanned_bytes: u64,
    /// Bytes truncated as invalid, including dropped segments.
    pub truncated_bytes: u64,
    /// Segments deleted because they followed the truncation point.
    pub dropped_segments: usize,
    /// Segments whose indexes were rebuilt.
    pub rebuilt_indexes: usize,
    /// Batches replayed into `producers` after the newest snapshot.
    pub replayed_batches: u64,
    /// Warnings for `server.log`, one line each.
    pub notes: Vec<String>,
}

/// What a broker's recovery does beyond [`Log::open`].
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Checks {
    /// A checkpoint has the log start offset.
    pub is_start_recorded: bool,
    /// Every batch is needed, so all are validated, and the log ends at the first damage.
    pub reads_all: bool,
    /// A log that has lost synced records is an error, and stays as it is.
    pub refuses_loss: bool,
    /// What recovery cuts is set aside for this cause.
    pub sets_aside: Option<Cause>,
}

impl<D: Disk> Log<D> {
    /// Opens a log whose directory exists, and syncs it.
    ///
    /// # Errors
    /// Any disk error. Corruption is expected after a crash, so it is truncated and reported rather than returned as an
    /// error.
    pub fn open(
        disk: D,
        name: &LogName,
        config: Arc<LogConfig>,
        opening: Opening,
        now: Millis,
    ) -> DiskResult<(Log<D>, Recovered)> {
        let (mut log, found) = Log::open_unsynced(disk, name, config, opening, now)?;
        let dirty = log.take_dirty();
        dirty.sync(&log.disk)?;
        log.synced(dirty.end);
        Ok((log, found))
    }

    /// Like [`Log::open`], but without the sync, so that many logs can share one. Data above the recovery point must
    /// not be exposed until then.
    ///
    /// # Errors
    /// See [`Log::open`].
    pub fn open_unsynced(
        disk: D,
        name: &LogName,
        config: Arc<LogConfig>,
        opening: Opening,
        now: Millis,
    ) -> DiskResult<(Log<D>, Recovered)> {
        Log::open_with_damaged_regions(disk, name, config, opening, now, None, Checks::default())
    }

    /// Like [`Log::open_unsynced`]. With `suspects`, the segments to check besides the marked ones, damage that is marked
    /// or lies below the recovery point is kept if batches follow it.
    pub(crate) fn open_with_damaged_regions(
        disk: D,
        name: &LogName,
        config: Arc<LogConfig>,
        opening: Opening,
        now: Millis,
        suspects: Option<BTreeSet<Offset>>,
        checks: Checks,
    ) -> DiskResult<(Log<D>, Recovered)> {
        let dir = name.dir_name();
        let mut found = Recovered { scanned: !opening.clean, ..Recovered::default() };
        let bases = finish_interrupted_operations(&disk, &dir, opening.clean, &mut found)?;
        let mut bases = drop_below_start(&disk, &dir, bases, opening.log_start)?;
        if suspects.is_some() {
            mark_lost_start(&disk, &dir, &mut bases, opening, checks.is_start_recorded)?;
        }
        let (mut segments, file) = stat(&disk, &dir, &bases, opening.log_start, &config, now)?;
        let end = match opening.clean {
            // Compare with the end offset checkpointed at shutdown, because the CRC does not cover base offsets.
            true => end_offset_from_indexes(&disk, &dir, &mut segments, &file, config.index_interval_bytes)?
                .filter(|end| *end == opening.recovery_point),
            false => None,
        };
        let mut log = Log::with_segments(disk, name, config, segments, file);
        log.preallocated = log.config.preallocate;
        let mut checkpointed = None;
        if let Some(suspects) = suspects {
            log.load_damaged_regions(suspects, end, opening.recovery_point)?;
            checkpointed = log.load_checkpoint(opening.recovery_point, now)?;
        } else if name.topic_id.is_zero() && log.start < opening.log_start {
            // The metadata log stores no marks, and the damage that a snapshot has replaced must not end it.
            log.mark_segment(0, end, &|damage| damage.end <= opening.log_start)?;
        }
        log.start = log.start.max(opening.log_start);
        let known: Vec<_> = log.damaged_ranges().collect();
        match end {
            Some(end) if !checks.reads_all => log.end = end,
            _ => {
                found.scanned = true;
                log.scan(opening.recovery_point, checkpointed, checks, now, &mut found)?;
            }
        }
        log.prune_damaged_regions(log.end);
        for range in log.damaged_ranges() {
            found.notes.push(format!("{dir}: offsets {} to {} are damaged", range.start, range.end - 1));
            // Nothing records where the log ended at the crash, so the same fault may have taken its end unnoticed.
            found.damaged |= !opening.clean && !known.contains(&range);
        }
        let is_trimmed = log.damage.is_kept && opening.recovery_point <= opening.log_start;
        if log.end < opening.recovery_point && !is_trimmed {
            found.damaged = true;
            found.notes.push(format!(
                "{dir}: the log ends at offset {}, below its recovery point {}: the disk is damaged",
                log.end, opening.recovery_point
            ));
        }
        if log.start > log.end {
            found.notes.push(format!(
                "{dir}: log end offset {} is below log start offset {}: truncating the whole log",
                log.end, log.start
            ));
            log.restart_at(log.start, now)?;
        }
        log.recovery_point = if found.scanned { opening.recovery_point.min(log.end) } else { log.end };
        log.load_first_timestamp();
        log.load_epochs(&mut found)?;
        let replayed_from = log.load_producers(&mut found)?;
        log.load_transactions(replayed_from, &mut found)?;
        found.start = log.start;
        found.end = log.end;
        log.damage.inherited_end = if log.damage.is_kept { log.end } else { 0 };
        Ok((log, found))
    }

    /// Validates the log from the recovery point on and truncates it at the first invalid batch. Does not sync.
    fn scan(
        &mut self,
        recovery_point: Offset,
        mut checkpointed: Option<Segment>,
        checks: Checks,
        now: Millis,
        found: &mut Recovered,
    ) -> DiskResult<()> {
        // Include a segment that ends at the recovery point: if it rolled after the sync, its indexes are unsynced.
        let first = if checks.reads_all { 0 } else { self.segment_floor(recovery_point.saturating_sub(1)) };
        // Invalid bytes below the log start offset must not cost the batches after them.
        let kept_to = recovery_point.max(self.start);
        let mut cut = None;
        let mut files = Vec::new();
        for i in first..self.segments.len() {
            let base = self.segments[i].base;
            // kq's compaction leaves no gaps between segments and never touches offsets above the recovery point.
            if i > first && base != self.end && (base > recovery_point || checks.reads_all) {
                found.notes.push(format!("{}: offsets {} to {base} are missing", self.dir, self.end));
                cut = Some(i - 1);
                break;
            }
            let file = self.disk.open(&segment_path(&self.dir, base, LOG))?;
            let length = file.len()?;
            let next_base = self.segments.get(i + 1).map(|next| next.base);
            let epochs = found.epochs.clone();
            let known = checkpointed.take_if(|segment| segment.base == base).unwrap_or(Segment::empty(base, now));
            let is_resumed = known.size > 0;
            let mut segment = self.scan_segment(&file, known, next_base, found)?;
            if is_resumed && self.end < recovery_point {
                // The indexes may describe batches that are gone.
                found.epochs.clone_from(&epochs);
                segment = self.scan_segment(&file, Segment::empty(base, now), next_base, found)?;
            }
            let is_whole = u64::from(segment.size) == length;
            let is_suspect = !is_whole && self.end < kept_to;
            // The end of a whole segment is known, so a wrong leader epoch in its last batch gets a mark, too.
            let end = if is_whole { Some(self.end) } else { None };
            if self.damage.is_kept
                && (is_suspect || self.has_unknown_epoch(&found.epochs[epochs.len()..], recovery_point)?)
                && self.mark_segment(i, end, &|damage| damage.end <= kept_to)?
            {
                found.epochs = epochs;
                segment = self.scan_segment(&file, Segment::empty(base, now), next_base, found)?;
            }
            let good = u64::from(segment.size);
            files.push(file.clone());
            found.rebuilt_indexes += 1;
            self.sizes_bytes = self.sizes_bytes + good - u64::from(self.segments[i].size);
            self.segments[i] = segment;
            self.note_segment_end(i, self.end);
            if good < length {
                found.truncated_bytes += length - good;
                found.notes.push(format!("{}: segment {base} truncated to {good} of {length} bytes", self.dir));
                cut = Some(i);
                break;
            }
        }
        if checks.refuses_loss && self.end < recovery_point {
            return Err(self.corruption_error(&format!(
                "it is damaged at offset {}, and was on disk up to {recovery_point}",
                self.end
            )));
        }
        if let Some(i) = cut {
            let base = self.segments[i].base;
            let good = u64::from(self.segments[i].size);
            if let Some(cause) = checks.sets_aside {
                let (warning, is_readable) = self.set_aside_cut((i, good), recovery_point, cause, now)?;
                found.notes.extend(warning);
                found.damaged |= !is_readable;
                self.open_files.clear();
            }
            let file = self.disk.open(&segment_path(&self.dir, base, LOG))?;
            file.set_len(good)?;
            files.push(file);
            self.drop_from(i + 1, found)?;
        }
        let last = self.segments.len() - 1;
        for i in first..self.segments.len() {
            if i < last {
                self.segments[i].seal();
            }
            match self.segments[i].overwrite_indexes(&self.disk, &self.dir) {
                Ok(renewed) => files.extend(renewed),
                // Keep the entries in memory. The files are rebuilt when the log is next opened.
                Err(error) if error.kind == DiskErrorKind::Full => found.notes.push(format!("{}: {error}", self.dir)),
                Err(error) => return Err(error),
            }
        }
        self.active = self.disk.open(&segment_path(&self.dir, self.segments[last].base, LOG))?;
        self.drop_snapshots_above(self.end)?;
        // The process that created the log may have stopped before its first sync.
        files.extend(open_optional(&self.disk, &format!("{}/{METADATA_FILE}", self.dir))?);
        self.dirty = files;
        self.dir_dirty = true;
        self.parent_dirty = true;
        Ok(())
    }

    /// Whether a synced batch has a newer leader epoch than the checkpoint, which must not adopt a damaged one.
    fn has_unknown_epoch(&self, scanned: &[(Epoch, Offset)], recovery_point: Offset) -> DiskResult<bool> {
        let Some((epoch, _)) = scanned.iter().rfind(|(_, offset)| *offset < recovery_point) else { return Ok(false) };
        Ok(self.stored_epochs()?.unwrap_or_default().last().is_some_and(|(latest, _)| latest < epoch))
    }

    pub(super) fn stored_epochs(&self) -> DiskResult<Option<Vec<(Epoch, Offset)>>> {
        read_epochs(&self.disk, &self.dir)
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
        let mut walk = BatchScanner::new(file, start, length, SCAN_BYTES).skipping(self.damaged_regions_of(base));
        self.end = self.skip_damaged_regions(&mut segment, Offset::MAX).unwrap_or(base);
        while let Some((at, head)) = walk.next()? {
            if at == start && start > 0 {
                // The checkpoint's fingerprint covers this header.
                self.end = head.base_offset;
            }
            let good = walk.batch(at, &head)?.is_some_and(|bytes| batch::check(bytes).is_ok());
            if !good || head.base_offset < self.end || head.last_offset - base > i64::from(i32::MAX) {
                break;
            }
            // The CRC does not cover the base offset. Accept a gap (from compaction) only if the next batch or segment
            // is consistent with it.
            if head.base_offset > self.end && self.damaged_region_at(base, walk.position()).is_none() {
                let next = BatchScanner::new(file, walk.position(), length, HEADER_SCAN_BYTES)
                    .next()?
                    .map(|(_, next)| next.base_offset);
                let fits = next.map_or(next_base == Some(head.last_offset + 1), |next| next > head.last_offset);
                if !fits {
                    break;
                }
            }
            segment.track_batch(&head, self.config.index_interval_bytes);
            if head.is_transactional() {
                // The crash may have taken every other trace of the log's first transactions.
                self.transactions.get_or_insert_default();
            }
            self.end = self.skip_damaged_regions(&mut segment, Offset::MAX).unwrap_or(head.last_offset + 1);
            note_epoch(&mut found.epochs, head.epoch, head.base_offset);
        }
        found.scanned_bytes += u64::from(segment.size) - start;
        Ok(segment)
    }

    /// Removes all segments from the `i`-th on.
    fn drop_from(&mut self, i: usize, found: &mut Recovered) -> DiskResult<()> {
        for segment in self.segments.drain(i.max(1)..) {
            self.sizes_bytes -= u64::from(segment.size);
            found.truncated_bytes += u64::from(segment.size);
            found.dropped_segments += 1;
            found.notes.push(format!("{}: segment {} dropped", self.dir, segment.base));
            remove_segment(&self.disk, &self.dir, segment.base)?;
        }
        Ok(())
    }

    /// Truncates the log fully and starts it at `start`.
    pub(super) fn restart_at(&mut self, start: Offset, now: Millis) -> DiskResult<()> {
        self.replace_segments(start, now)?;
        self.drop_checkpoints_above(-1)?;
        self.drop_snapshots_above(-1)
    }

    /// Durably replaces all segments with an empty one at `start`.
    pub(super) fn replace_segments(&mut self, start: Offset, now: Millis) -> DiskResult<()> {
        let active = create_segment(&self.disk, &self.dir, start, &self.config)?;
        self.disk.sync_dir(&self.dir)?;
        for segment in std::mem::take(&mut self.segments) {
            if segment.base != start {
                remove_segment(&self.disk, &self.dir, segment.base)?;
            }
        }
        self.disk.sync_dir(&self.dir)?;
        self.segments.push(Segment::empty(start, now));
        self.active = active;
        self.start = start;
        self.end = start;
        self.sizes_bytes = 0;
        self.preallocated = self.config.preallocate;
        self.open_files.clear();
        self.prune_damaged_regions(-1);
        Ok(())
    }

    /// Loads the checkpointed leader epochs below the log end offset, and adds those found by the recovery scan.
    fn load_epochs(&mut self, found: &mut Recovered) -> DiskResult<()> {
        let stored = self.stored_epochs()?;
        // Rebuild a lost checkpoint from the batches, because divergence checks need it. The metadata log has none.
        let is_lost = stored.is_none() && self.end > self.segments[0].base && !self.name.topic_id.is_zero();
        let stored = stored.unwrap_or_default();
        let mut epochs = if is_lost { self.epochs_of_batches()? } else { stored.clone() };
        epochs.retain(|(_, offset)| *offset < self.end);
        let scanned = std::mem::take(&mut found.epochs);
        for (epoch, offset) in scanned {
            note_epoch(&mut epochs, epoch, offset);
        }
        self.epochs.due = epochs != stored;
        self.epochs.replace(epochs.clone(), stored.last().map(|(epoch, _)| *epoch));
        found.epochs = epochs;
        Ok(())
    }

    fn epochs_of_batches(&mut self) -> DiskResult<Vec<(Epoch, Offset)>> {
        let mut epochs = Vec::new();
        for i in 0..self.segments.len() {
            let file = self.segment_file(self.segments[i].base)?;
            let size = u64::from(self.segments[i].size);
            let mut walk = BatchScanner::new(&file, 0, size, HEADER_SCAN_BYTES)
                .skipping(self.damaged_regions_of(self.segments[i].base));
            while let Some((_, head)) = walk.next()? {
                note_epoch(&mut epochs, head.epoch, head.base_offset);
            }
        }
        Ok(epochs)
    }

    /// The offsets of the producer snapshots, ascending.
    pub(super) fn snapshots(&self) -> DiskResult<Vec<Offset>> {
        Ok(snapshot_offsets(&self.disk.list(&self.dir)?))
    }

    fn drop_snapshots_above(&self, end: Offset) -> DiskResult<()> {
        for offset in self.snapshots()?.into_iter().filter(|offset| *offset > end) {
            remove_optional(&self.disk, &segment_path(&self.dir, offset, SNAPSHOT))?;
        }
        Ok(())
    }
}

pub(super) fn read_epochs<D: Disk>(disk: &D, dir: &str) -> DiskResult<Option<Vec<(Epoch, Offset)>>> {
    let bytes = read_optional(disk, &format!("{dir}/{EPOCHS_FILE}"), SIDE_FILE_BYTES_MAX)?;
    Ok(bytes.and_then(|bytes| parse_epochs(&String::from_utf8_lossy(&bytes))))
}

pub(super) fn snapshot_offsets(names: &[String]) -> Vec<Offset> {
    let files = names.iter().filter_map(|name| parse_file_name(name));
    let mut offsets: Vec<Offset> = files.filter(|(_, ext)| *ext == SNAPSHOT).map(|(offset, _)| offset).collect();
    offsets.sort_unstable();
    offsets
}

/// Completes or rolls back interrupted file operations. Idempotent (rule 21). Returns the sorted segment base offsets.
fn finish_interrupted_operations<D: Disk>(
    disk: &D,
    dir: &str,
    clean: bool,
    found: &mut Recovered,
) -> DiskResult<Vec<Offset>> {
    let names = disk.list(dir)?;
    let mut changed = false;
    let mut swapped = Vec::new();
    let mut bases = Vec::new();
    for name in &names {
        let path = format!("{dir}/{name}");
        // If the log is reopened without a restart, a staged epoch checkpoint may still await its rename.
        let staged = name.ends_with(".tmp") && !(clean && name.starts_with(EPOCHS_FILE));
        if name.ends_with(DELETED) || name.ends_with(CLEANED) || staged {
            remove_optional(disk, &path)?;
            changed = true;
            continue;
        }
        let Some((base, ext)) = parse_file_name(name) else { continue };
        match ext.strip_suffix(SWAP) {
            Some(LOG) => swapped.push(base),
            Some(_) => {
                // The existing indexes may not match the `.log` file, whether or not that was swapped.
                for ext in [INDEX, TIME_INDEX] {
                    remove_optional(disk, &segment_path(dir, base, ext))?;
                }
                disk.sync_dir(dir)?;
                remove_optional(disk, &path)?;
                found.rebuilt_indexes += 1;
                changed = true;
            }
            None if ext == LOG => bases.push(base),
            None => {}
        }
    }
    for base in swapped {
        let path = format!("{}{SWAP}", segment_path(dir, base, LOG));
        let file = disk.open(&path)?;
        let mut walk = BatchScanner::new(&file, 0, file.len()?, HEADER_SCAN_BYTES);
        let mut last = base;
        while let Some((_, head)) = walk.next()? {
            last = head.last_offset;
        }
        for covered in bases.extract_if(.., |b| *b > base && *b <= last) {
            remove_segment(disk, dir, covered)?;
        }
        for ext in [INDEX, TIME_INDEX] {
            remove_optional(disk, &segment_path(dir, base, ext))?;
        }
        disk.sync_dir(dir)?;
        disk.rename(&path, &segment_path(dir, base, LOG))?;
        found.notes.push(format!("{dir}: completed the interrupted swap of compacted segment {base}"));
        if !bases.contains(&base) {
            bases.push(base);
        }
        changed = true;
    }
    if changed {
        disk.sync_dir(dir)?;
    }
    bases.sort_unstable();
    Ok(bases)
}

/// Deletes segments entirely below the log start offset, which retention had not deleted before the shutdown.
fn drop_below_start<D: Disk>(disk: &D, dir: &str, mut bases: Vec<Offset>, start: Offset) -> DiskResult<Vec<Offset>> {
    let below_start = bases.partition_point(|base| *base <= start).saturating_sub(1);
    for base in bases.drain(..below_start) {
        remove_segment(disk, dir, base)?;
    }
    Ok(bases)
}

/// Builds the segment list from file sizes and opens the last file. Creates a segment if there is none.
fn stat<D: Disk>(
    disk: &D,
    dir: &str,
    bases: &[Offset],
    log_start: Offset,
    config: &LogConfig,
    now: Millis,
) -> DiskResult<(Vec<Segment>, D::File)> {
    let mut segments = Vec::with_capacity(bases.len().max(1));
    let mut last = None;
    for base in bases {
        let file = disk.open(&segment_path(dir, *base, LOG))?;
        let size = file.len()?.min(u64::from(u32::MAX)) as u32;
        segments.push(Segment::unread(*base, size, now));
        last = Some(file);
    }
    match last {
        Some(file) => Ok((segments, file)),
        None => {
            let base = log_start.max(0);
            let file = create_segment(disk, dir, base, config)?;
            disk.sync_dir(dir)?;
            Ok((vec![Segment::empty(base, now)], file))
        }
    }
}

/// Finds the log end offset after a clean shutdown from the last segment's indexes and the batches after their last
/// entries. Returns `None` if they are inconsistent and the log needs a recovery scan.
fn end_offset_from_indexes<D: Disk>(
    disk: &D,
    dir: &str,
    segments: &mut [Segment],
    file: &D::File,
    index_interval_bytes: u32,
) -> DiskResult<Option<Offset>> {
    let last = segments.last_mut().expect("a log without a segment is given an empty one");
    if !last.load_indexes(disk, dir, index_interval_bytes)? {
        return Ok(None);
    }
    let position = last.last_indexed(disk, dir)?;
    last.catch_up(file, position)
}

fn note_epoch(epochs: &mut Vec<(Epoch, Offset)>, epoch: Epoch, offset: Offset) {
    if epoch >= 0 && epochs.last().is_none_or(|last| last.0 < epoch && last.1 <= offset) {
        epochs.push((epoch, offset));
    }
}

fn remove_segment<D: Disk>(disk: &D, dir: &str, base: Offset) -> DiskResult<()> {
    for ext in [LOG, INDEX, TIME_INDEX] {
        remove_optional(disk, &segment_path(dir, base, ext))?;
    }
    Ok(())
}

/// Whether the partition's directory contains a log.
///
/// # Errors
/// Any disk error other than a missing directory.
pub fn exists<D: Disk>(disk: &D, name: &LogName) -> DiskResult<bool> {
    let dir = name.dir_name();
    // Open by name, to avoid listing a log directory of ten thousand logs once per log.
    if open_optional(disk, &format!("{dir}/{METADATA_FILE}"))?.is_some() {
        return Ok(true);
    }
    // Segments without a metadata file still count, so that they are not overwritten.
    match disk.list(&dir) {
        Ok(names) => Ok(names.iter().any(|name| matches!(parse_file_name(name), Some((_, LOG))))),
        Err(error) if error.kind == DiskErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}
