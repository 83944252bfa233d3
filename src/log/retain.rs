//! Retention: deletes the oldest segments by age or size (`retention.ms`, `retention.bytes`), or below a log start
//! offset set by DeleteRecords (KIP-107). The log start offset advances first, and the files are deleted only once it
//! is checkpointed (rule 22). If a full disk refuses the checkpoint, the name of an empty file records the offset.
//!
//! [`deletable`] has the rules for which segments go, and [`DeletedSegments`] has them until their files are removed.

use super::disk::{Disk, DiskErrorKind, DiskResult};
use super::names::{LOG, SNAPSHOT, START, TXN_INDEX, parse_file_name, remove_optional, segment_path};
use super::segment::{LastBatches, Segment, remove_segment};
use super::segments::Segments;
use kq_base::simulation::Flaw;
use kq_base::types::{Millis, Offset};
use std::collections::BTreeSet;

/// The segments that have left the log and whose files await deletion, oldest first. They remain readable until then.
#[derive(Default)]
pub struct DeletedSegments {
    pending: Vec<PendingDelete>,
}

struct PendingDelete {
    base: Offset,
    since: Millis,
}

/// The removal of the files of deleted segments.
pub(super) struct Sweep {
    pub segments: usize,
    /// Segments below this offset are removed, including any that an earlier sweep failed to remove.
    pub below: Offset,
    /// The base offset of the log's first segment.
    first_base: Offset,
    /// A new active segment's directory entry must be durable before old segments are deleted, or the log end offset
    /// could be lost. It is already durable if the segment has a synced record.
    syncs_first: bool,
    /// The checkpointed log start offset is lower than `below`, so recovery would take the segments for lost.
    pub precedes_checkpoint: bool,
}

impl DeletedSegments {
    /// The base offset of the oldest segment that a restart would load.
    pub(super) fn first_base_on_disk<D: Disk>(&self, segments: &Segments<D>) -> Offset {
        self.pending.first().map_or(segments.all()[0].base, |pending| pending.base)
    }

    /// When the next sweep is due.
    pub fn sweep_due<D: Disk>(&self, segments: &Segments<D>) -> Option<Millis> {
        self.pending.first().map(|pending| pending.since.saturating_add(segments.config().file_delete_delay_ms))
    }

    pub(super) fn add(&mut self, removed: &[Segment], now: Millis) {
        self.pending.extend(removed.iter().map(|segment| PendingDelete { base: segment.base, since: now }));
    }

    /// The renames of a compaction bring back any of its new segments, `bases`, that was deleted in the meantime.
    pub(super) fn on_swapped<D: Disk>(&mut self, segments: &Segments<D>, bases: &[Offset]) {
        let first = self.first_base_on_disk(segments);
        let deleted = bases.iter().filter(|base| **base < first);
        self.pending.splice(..0, deleted.map(|&base| PendingDelete { base, since: 0 }));
    }

    /// Takes the segments that were removed at least `file.delete.delay.ms` ago.
    pub(super) fn take_sweep<D: Disk>(
        &mut self,
        segments: &Segments<D>,
        recovery_point: Offset,
        now: Millis,
    ) -> Option<Sweep> {
        let delay = segments.config().file_delete_delay_ms;
        let count = self.pending.iter().take_while(|pending| now.saturating_sub(pending.since) >= delay).count();
        if count == 0 {
            return None;
        }
        self.pending.drain(..count);
        Some(Sweep {
            segments: count,
            below: self.first_base_on_disk(segments),
            first_base: segments.all()[0].base,
            syncs_first: recovery_point <= segments.active().base,
            precedes_checkpoint: false,
        })
    }

    /// Removes all files at once, for a full truncation. Blocks.
    pub(super) fn remove_all<D: Disk>(&mut self, disk: &D, dir: &str) -> DiskResult<()> {
        std::mem::take(&mut self.pending).iter().try_for_each(|pending| remove_segment(disk, dir, pending.base))
    }
}

impl Sweep {
    pub(super) fn run<D: Disk>(&self, disk: &D, dir: &str) -> DiskResult<()> {
        if self.syncs_first {
            disk.sync_dir(dir)?;
        }
        let names = disk.list(dir)?;
        let files = || names.iter().filter_map(|name| parse_file_name(name));
        let below = |wanted| files().filter(move |(at, ext)| *ext == wanted && *at < self.below).map(|(at, _)| at);
        self.record_start(disk, dir)?;
        for base in below(LOG).collect::<BTreeSet<_>>() {
            remove_segment(disk, dir, base)?;
            self.record_start(disk, dir)?;
        }
        for offset in below(START) {
            remove_optional(disk, &segment_path(dir, offset, START))?;
        }
        for (offset, ext) in files().filter(|(at, ext)| [SNAPSHOT, TXN_INDEX].contains(ext) && *at < self.first_base) {
            remove_optional(disk, &segment_path(dir, offset, ext))?;
        }
        Ok(())
    }

    /// Stands in for the checkpoint. It is repeated after each segment: even an empty file may need that space, and the
    /// sync keeps a power cut from bringing back an older segment without the next one.
    fn record_start<D: Disk>(&self, disk: &D, dir: &str) -> DiskResult<()> {
        if !self.precedes_checkpoint {
            return Ok(());
        }
        let path = segment_path(dir, self.below, START);
        match disk.open(&path).or_else(|_| disk.create(&path)) {
            Err(error) if error.kind != DiskErrorKind::Full => Err(error),
            _ => disk.sync_dir(dir),
        }
    }
}

/// Number of leading segments that are below the log start offset or breach retention. It may include the active one.
pub(super) fn deletable<D: Disk>(
    segments: &mut Segments<D>,
    clock: Millis,
    upto: Offset,
    by_size_upto: Offset,
) -> DiskResult<usize> {
    let mut count = (0..segments.all().len()).take_while(|i| segments.end_of(*i) <= segments.start()).count();
    if !is_fully_trimmed(segments) {
        count = count.min(segments.all().len() - 1);
    }
    if segments.config().delete {
        count = count.max(breaching(segments, clock, upto, by_size_upto)?);
    }
    Ok(count)
}

/// The first segment whose timestamps retention or compaction needs at `clock`, and whose indexes are not loaded.
pub fn unindexed_for_cleanup<D: Disk>(segments: &Segments<D>, clock: Millis) -> Option<usize> {
    let config = segments.config();
    let retention_ms = if config.delete && config.retention_ms >= 0 { Some(config.retention_ms) } else { None };
    let lag_ms =
        if config.compact && config.min_compaction_lag_ms > 0 { Some(config.min_compaction_lag_ms) } else { None };
    let age_ms = retention_ms.into_iter().chain(lag_ms).min()?;
    // Both stop at the first segment that is too young.
    let is_young = |(timestamp, _): (Millis, Offset)| clock.saturating_sub(timestamp) < age_ms;
    let i = segments.all().iter().position(|segment| !segment.indexed || segment.max.is_some_and(is_young))?;
    if !segments.all()[i].indexed { Some(i) } else { None }
}

/// Whether the active segment has records and is [`deletable`], so that it must be rolled first.
pub(super) fn is_active_deletable<D: Disk>(
    segments: &mut Segments<D>,
    clock: Millis,
    upto: Offset,
) -> DiskResult<bool> {
    if is_fully_trimmed(segments) {
        return Ok(true);
    }
    let may_expire = segments.config().delete && segments.active().size > 0 && segments.end() <= upto;
    Ok(may_expire && breaching(segments, clock, upto, upto)? == segments.all().len())
}

/// Whether the active segment is below the log start offset. It would otherwise keep its space until it expires,
/// or forever in a log without a cleanup policy, such as the local part of a tiered one.
fn is_fully_trimmed<D: Disk>(segments: &Segments<D>) -> bool {
    (segments.config().delete || !segments.config().compact)
        && segments.active().size > 0
        && segments.end() <= segments.start()
}

/// Number of leading segments that breach retention. An empty one may have lost its records, whose age and size are
/// then unknown, so it goes only with a later segment.
fn breaching<D: Disk>(
    segments: &mut Segments<D>,
    clock: Millis,
    upto: Offset,
    by_size_upto: Offset,
) -> DiskResult<usize> {
    let last_expired =
        (0..expired(segments, clock, upto)?).rfind(|i| segments.all()[*i].size > 0 && has_known_age(segments, *i));
    let count = last_expired.map_or(0, |last| last + 1).max(excess(segments, by_size_upto));
    Ok(segments.all()[..count].iter().rposition(|segment| segment.size > 0).map_or(0, |last| last + 1))
}

/// Number of leading segments older than `retention.ms`.
fn expired<D: Disk>(segments: &mut Segments<D>, now: Millis, upto: Offset) -> DiskResult<usize> {
    if segments.config().retention_ms < 0 {
        return Ok(0);
    }
    for i in 0..segments.all().len() {
        if segments.all()[i].size == 0 && i + 1 == segments.all().len() || segments.end_of(i) > upto {
            return Ok(i);
        }
        match segments.ensure_indexed(i) {
            // A corrupt segment must not block retention forever.
            Err(error) if error.kind != DiskErrorKind::Damaged => return Err(error),
            Ok(()) | Err(_) => {}
        }
        if segments.all()[i].size > 0
            && now.saturating_sub(segments.newest_time(i, now)?) <= segments.config().retention_ms
        {
            return Ok(i);
        }
    }
    Ok(segments.all().len())
}

/// Whether the timestamps of segment `i` cover its last records.
fn has_known_age<D: Disk>(segments: &Segments<D>, i: usize) -> bool {
    if !segments.must_reach_next_segment(i) || Flaw::GapExpired.is_planted() {
        return true;
    }
    let end = segments.end_of(i);
    segments.all()[i].last_batches == LastBatches::Indexed && segments.damage().first_overlap(end - 1..end).is_none()
}

/// Number of leading segments that can be deleted without leaving less than `retention.bytes`.
fn excess<D: Disk>(segments: &Segments<D>, upto: Offset) -> usize {
    if segments.config().retention_bytes < 0 {
        return 0;
    }
    let mut over = segments.size_bytes() as i64 - segments.config().retention_bytes;
    let mut delete_count = 0;
    for (i, segment) in segments.all().iter().enumerate() {
        over -= i64::from(segment.size);
        let last_empty = segment.size == 0 && i + 1 == segments.all().len();
        if over < 0 || segments.end_of(i) > upto || last_empty {
            break;
        }
        delete_count += 1;
    }
    delete_count
}
