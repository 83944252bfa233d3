//! Opens and recovers an existing log. After a clean shutdown, only the last index entries and the batches after them
//! are read. Otherwise every batch from the recovery point on is validated, and the log is truncated at the first invalid
//! one, unless that is known damage. Later intact batches are set aside (rule 19), and the indexes of the scanned segments
//! are rebuilt. The scan starts at the [checkpoint](super::resume) if there is one in the segment of the recovery point,
//! and otherwise with that segment.
//!
//! The broker's entry point is [`Log::open_with_damaged_regions`]. [`Log::open`] keeps no damage and sets nothing aside.
//! `LogLoader::recover` has the steps in order. `LogLoader::reload` rebuilds the producer state after a truncation.

mod replay;

use super::config::LogConfig;
use super::damage::record_lost_start;
use super::disk::{Disk, DiskErrorKind, DiskFile, DiskResult};
use super::epochs::{note_epoch, read_epochs};
use super::names::{
    CLEANED, DELETED, EPOCHS_FILE, INDEX, LOG, METADATA_FILE, SWAP, TIME_INDEX, parse_file_name, remove_optional,
    segment_path,
};
use super::partition::Log;
use super::producer_snapshot::remove_snapshots_above;
use super::resume::StoredCheckpoint;
use super::scanner::{BatchScanner, HEADER_SCAN_BYTES};
use super::segment::{Segment, create_segment, open_optional, remove_segment};
use super::segments::{RecoveryScan, Segments};
use crate::removal::Cause;
use kq_base::event::LogName;
use kq_base::record::producer::Producers;
use kq_base::types::{Epoch, Millis, Offset};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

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
pub struct Checks {
    /// A checkpoint has the log start offset.
    pub is_start_recorded: bool,
    /// Every batch is needed, so all are validated, and the log ends at the first damage.
    pub reads_all: bool,
    /// A log that has lost synced records is an error, and stays as it is.
    pub refuses_loss: bool,
    /// What recovery cuts is set aside for this cause.
    pub sets_aside: Option<Cause>,
}

/// Fills the parts of a log from its files, and collects what it finds.
struct LogLoader<'a, D: Disk> {
    log: &'a mut Log<D>,
    found: Recovered,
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
        let (mut log, found) =
            Log::open_with_damaged_regions(disk, name, config, opening, now, None, Checks::default())?;
        let dirty = log.take_dirty();
        dirty.sync(log.segments.disk())?;
        log.synced(dirty.end);
        Ok((log, found))
    }

    /// Like [`Log::open`], but without the sync, so that many logs can share one. Data above the recovery point must
    /// not be exposed until then.
    ///
    /// With `suspects`, the segments to check besides those with known damage, damage that is known or lies below the
    /// recovery point is kept if batches follow it.
    pub fn open_with_damaged_regions(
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
            record_lost_start(&disk, &dir, &mut bases, opening, checks.is_start_recorded)?;
        }
        let (mut segments, file) = stat(&disk, &dir, &bases, opening.log_start, &config, now)?;
        let clean_end = match opening.clean {
            // Compare with the end offset checkpointed at shutdown, because the CRC does not cover base offsets.
            true => end_offset_from_indexes(&disk, &dir, &mut segments, &file, config.index_interval_bytes)?
                .filter(|end| *end == opening.recovery_point),
            false => None,
        };
        let mut log = Log::with_segments(Segments::new(disk, name, config, segments, file));
        let found = LogLoader { log: &mut log, found }.recover(opening, clean_end, suspects, checks, now)?;
        Ok((log, found))
    }

    /// Rebuilds the log's state. After a truncation, producer state reflects only the remaining batches (rule 25).
    ///
    /// # Errors
    /// Any disk error.
    pub fn reload_state(&mut self) -> DiskResult<Recovered> {
        let found = Recovered { start: self.start(), end: self.end(), ..Recovered::default() };
        LogLoader { log: self, found }.reload()
    }

    /// Resumes after a failed append without reopening the log, which matters on a full disk, where appends fail
    /// repeatedly. Returns `None` if the active file extends past its known batches or the log start is not `durable`
    /// yet.
    ///
    /// # Errors
    /// Any disk error.
    pub fn resume_after_failed_append(&mut self, durable: Offset) -> DiskResult<Option<Recovered>> {
        let is_start_durable = self.start() <= durable.max(self.deleted.first_base_on_disk(&self.segments));
        if !is_start_durable
            || self.roller.is_preallocated()
            || self.segments.active_file().len()? != u64::from(self.segments.active().size)
        {
            return Ok(None);
        }
        let epochs = self.epochs.clone();
        let mut found = self.reload_state()?;
        found.epochs = self.epochs.inherit(&self.segments, epochs);
        Ok(Some(found))
    }
}

impl<D: Disk> LogLoader<'_, D> {
    /// `clean_end` is the log end offset if the indexes confirm a clean shutdown.
    fn recover(
        mut self,
        opening: Opening,
        clean_end: Option<Offset>,
        suspects: Option<BTreeSet<Offset>>,
        checks: Checks,
        now: Millis,
    ) -> DiskResult<Recovered> {
        let mut checkpointed = None;
        if let Some(suspects) = suspects {
            self.log.segments.damage_mut().load(suspects, clean_end, opening.recovery_point)?;
            checkpointed = self.load_checkpoint(opening.recovery_point, now)?;
        } else if self.log.name().topic_id.is_zero() && self.log.start() < opening.log_start {
            // The metadata log stores no damaged regions, and the damage that a snapshot has replaced must not end it.
            self.log.segments.damage_mut().check_segment(0, clean_end, &|damage| damage.end <= opening.log_start)?;
        }

        let trusted_end = if checks.reads_all { None } else { clean_end };
        self.log.segments.restore_offsets(opening.log_start, trusted_end);
        let known_damage: Vec<_> = self.log.segments.damaged_ranges().collect();
        if trusted_end.is_none() {
            self.scan(opening.recovery_point, checkpointed, checks, now)?;
        }
        let end = self.log.end();
        self.log.segments.damage_mut().prune(end);
        self.report_losses(opening, &known_damage);

        let start = self.log.start();
        if start > end {
            let dir = self.log.segments.dir();
            let note =
                format!("{dir}: log end offset {end} is below log start offset {start}: truncating the whole log");
            self.found.notes.push(note);
            self.log.restart_at(start, now)?;
        }
        let end = self.log.end();
        let recovery_point = if self.found.scanned { opening.recovery_point.min(end) } else { end };
        self.log.unsynced.restore_recovery_point(recovery_point);
        self.log.segments.load_first_timestamp();

        self.load_epochs()?;
        let replayed_from = self.load_producers()?;
        self.load_transactions(replayed_from)?;
        self.log.segments.on_recovered();
        Ok(Recovered { start, end, ..self.found })
    }

    /// Rebuilds the producer state of a log that has been open.
    fn reload(mut self) -> DiskResult<Recovered> {
        let had_gap = self.log.gaps.has_state_gap();
        let replayed_from = self.load_producers()?;
        if had_gap || self.log.txn_index.is_damaged() {
            // The transaction indexes are incomplete.
            self.load_transactions(replayed_from)?;
        } else if self.log.txn_index.has_transactions() {
            self.log.txn_index.restore(&self.log.segments, &self.log.gaps, &mut self.found.producers)?;
        }
        Ok(Recovered { epochs: self.log.epochs.entries().to_vec(), ..self.found })
    }

    /// Reads the stored checkpoint, and returns the part of its segment that needs no scan.
    fn load_checkpoint(&mut self, recovery_point: Offset, now: Millis) -> DiskResult<Option<Segment>> {
        let disk = self.log.segments.disk();
        let dir = self.log.segments.dir();
        let Some(stored) = StoredCheckpoint::read(disk, dir, now)? else { return Ok(None) };
        if !stored.is_usable(recovery_point, &read_epochs(disk, dir)?.unwrap_or_default()) {
            return self.log.remove_checkpoint_file().map(|()| None);
        }

        if stored.has_transactions {
            self.log.txn_index.enable();
        }
        self.log.checkpoints.restore(&stored);
        Ok(Some(stored.segment).filter(|segment| self.log.segments.damage().regions_in(segment.base).is_empty()))
    }

    /// Finds the log end offset by validating the batches from the recovery point on.
    fn scan(
        &mut self,
        recovery_point: Offset,
        checkpointed: Option<Segment>,
        checks: Checks,
        now: Millis,
    ) -> DiskResult<()> {
        self.found.scanned = true;
        let mut scan = RecoveryScan::new(&mut self.log.segments);
        let mut files = scan.run(recovery_point, checkpointed, checks, now, &mut self.found)?;
        if scan.has_transactions() {
            self.log.txn_index.enable();
        }

        let segments = &self.log.segments;
        remove_snapshots_above(segments, segments.end())?;
        // The process that created the log may have stopped before its first sync.
        files.extend(open_optional(segments.disk(), &format!("{}/{METADATA_FILE}", segments.dir()))?);
        self.log.unsynced.on_scanned(files);
        Ok(())
    }

    /// Notes the damaged regions, and whether synced records may be lost.
    fn report_losses(&mut self, opening: Opening, known_damage: &[Range<Offset>]) {
        let segments = &self.log.segments;
        let found = &mut self.found;
        let dir = segments.dir();
        for range in segments.damaged_ranges() {
            found.notes.push(format!("{dir}: offsets {} to {} are damaged", range.start, range.end - 1));
            // Nothing records where the log ended at the crash, so the same fault may have taken its end unnoticed.
            found.damaged |= !opening.clean && !known_damage.contains(&range);
        }
        let is_trimmed = segments.damage().is_kept() && opening.recovery_point <= opening.log_start;
        if segments.end() < opening.recovery_point && !is_trimmed {
            found.damaged = true;
            found.notes.push(format!(
                "{dir}: the log ends at offset {}, below its recovery point {}: the disk is damaged",
                segments.end(),
                opening.recovery_point
            ));
        }
    }

    /// Loads the checkpointed leader epochs below the log end offset, and adds those found by the recovery scan.
    fn load_epochs(&mut self) -> DiskResult<()> {
        let segments = &mut self.log.segments;
        let found = &mut self.found;
        let stored = read_epochs(segments.disk(), segments.dir())?;
        // Rebuild a lost checkpoint from the batches, because divergence checks need it. The metadata log has none.
        let is_lost =
            stored.is_none() && segments.end() > segments.all()[0].base && !segments.name().topic_id.is_zero();
        let stored = stored.unwrap_or_default();
        let mut epochs = if is_lost { epochs_of_batches(segments)? } else { stored.clone() };
        epochs.retain(|(_, offset)| *offset < segments.end());
        let scanned = std::mem::take(&mut found.epochs);
        for (epoch, offset) in scanned {
            note_epoch(&mut epochs, epoch, offset);
        }
        self.log.epochs.restore(epochs.clone(), &stored);
        found.epochs = epochs;
        Ok(())
    }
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

fn epochs_of_batches<D: Disk>(segments: &mut Segments<D>) -> DiskResult<Vec<(Epoch, Offset)>> {
    let mut epochs = Vec::new();
    for i in 0..segments.all().len() {
        let file = segments.file(segments.all()[i].base)?;
        let size = u64::from(segments.all()[i].size);
        let mut walk = BatchScanner::new(&file, 0, size, HEADER_SCAN_BYTES)
            .skipping(segments.damage().regions_in(segments.all()[i].base));
        while let Some((_, head)) = walk.next()? {
            note_epoch(&mut epochs, head.epoch, head.base_offset);
        }
    }
    Ok(epochs)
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
