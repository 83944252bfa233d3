//! Retention: deletes the oldest segments by age or size (`retention.ms`, `retention.bytes`), or below a log start
//! offset set by DeleteRecords (KIP-107). The log start offset advances first, and the files are deleted only once it
//! is checkpointed (rule 22). If a full disk refuses the checkpoint, the name of an empty file records the offset.

use super::deferred::DeferredIo;
use super::disk::{Disk, DiskErrorKind, DiskFile, DiskResult};
use super::names::{
    INDEX, LOG, SNAPSHOT, START, TIME_INDEX, TXN_INDEX, parse_file_name, remove_optional, segment_path,
};
use super::partition::{Log, PendingDelete};
use crate::types::{Millis, Offset};
use std::collections::BTreeSet;

/// The removal of the files of deleted segments.
struct Sweep {
    segments: usize,
    /// Segments below this offset are removed, including any that an earlier sweep failed to remove.
    below: Offset,
    /// The base offset of the log's first segment.
    first_base: Offset,
    /// A new active segment's directory entry must be durable before old segments are deleted, or the log end offset
    /// could be lost. It is already durable if the segment has a synced record.
    syncs_first: bool,
    /// The checkpointed log start offset is lower than `below`, so recovery would take the segments for lost.
    precedes_checkpoint: bool,
}

impl Sweep {
    fn run<D: Disk>(&self, disk: &D, dir: &str) -> DiskResult<()> {
        if self.syncs_first {
            disk.sync_dir(dir)?;
        }
        let names = disk.list(dir)?;
        let files = || names.iter().filter_map(|name| parse_file_name(name));
        let below = |wanted| files().filter(move |(at, ext)| *ext == wanted && *at < self.below).map(|(at, _)| at);
        self.record_start(disk, dir)?;
        for base in below(LOG).collect::<BTreeSet<_>>() {
            for ext in [LOG, INDEX, TIME_INDEX] {
                remove_optional(disk, &segment_path(dir, base, ext))?;
            }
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

impl<D: Disk> Log<D> {
    /// Advances the log start offset past all segments that breach retention, but not past `upto`. If any segment was
    /// removed, returns the log start offset: checkpoint it, then call [`Log::sweep`] periodically.
    ///
    /// A fully expired active segment is rolled and removed too. Record age is measured by `clock`, because `now` may
    /// be ahead and would then expire new records.
    ///
    /// # Errors
    /// Any disk error.
    pub fn retain(&mut self, now: Millis, clock: Millis, upto: Offset) -> DiskResult<Option<Offset>> {
        self.retain_below(now, clock, upto, upto)
    }

    /// As [`Log::retain`], with a lower limit for deletion by size.
    pub(crate) fn retain_below(
        &mut self,
        now: Millis,
        clock: Millis,
        upto: Offset,
        by_size_upto: Offset,
    ) -> DiskResult<Option<Offset>> {
        if let Some(transactions) = &mut self.transactions {
            transactions.forget_committed(upto);
            transactions.trim(self.segments[0].base);
        }
        let mut delete_count =
            self.segments.iter().enumerate().take_while(|(i, _)| self.segment_end(*i) <= self.start).count();
        if !self.is_fully_trimmed() {
            delete_count = delete_count.min(self.segments.len() - 1);
        }
        if self.config.delete {
            delete_count = delete_count.max(self.breaching(clock, upto, by_size_upto)?);
        }
        if delete_count == 0 {
            return Ok(None);
        }
        if delete_count == self.segments.len()
            && let Err(error) = self.roll_over(now, true)
        {
            delete_count -= 1;
            if error.kind != DiskErrorKind::Full || delete_count == 0 {
                return Err(error);
            }
            // There is no space for a new segment. Still remove the closed ones, which frees some.
        }
        for segment in self.segments.drain(..delete_count) {
            self.sizes_bytes -= u64::from(segment.size);
            self.pending_deletes.push(PendingDelete { base: segment.base, since: now });
        }
        // DeleteRecords may already have advanced the start further.
        self.start = self.start.max(self.segments[0].base);
        Ok(Some(self.start))
    }

    /// Whether [`Log::retain`], or [`Log::roll_if_due`] before compaction, would roll the active segment.
    pub(crate) fn must_roll_for_cleaning(&mut self, now: Millis, clock: Millis, upto: Offset) -> DiskResult<bool> {
        if (self.config.compact && self.is_roll_due(now)) || self.is_fully_trimmed() {
            return Ok(true);
        }
        let may_expire = self.config.delete && self.active_segment().size > 0 && self.end <= upto;
        Ok(may_expire && self.breaching(clock, upto, upto)? == self.segments.len())
    }

    /// Advances the log start offset to `start` for DeleteRecords and returns the resulting offset. Checkpoint it
    /// before responding. The next [`Log::retain`] removes the segments.
    pub fn trim(&mut self, start: Offset) -> Offset {
        self.start = self.start.max(start.min(self.end));
        self.start
    }

    /// Deletes the files of segments removed at least `file.delete.delay.ms` ago. The log start offset must already be
    /// checkpointed. Returns the number of segments deleted.
    ///
    /// # Errors
    /// Any disk error.
    pub fn sweep(&mut self, now: Millis) -> DiskResult<usize> {
        let Some(sweep) = self.take_sweep(now) else { return Ok(0) };
        self.dir_dirty = true;
        sweep.run(&self.disk, &self.dir).map(|()| sweep.segments)
    }

    /// Like [`Log::sweep`], but leaves the files to a worker, and may precede the checkpoint.
    pub(crate) fn defer_sweep(&mut self, now: Millis, checkpointed_start: Option<Offset>) -> Option<DeferredIo<D>> {
        let mut sweep = self.take_sweep(now)?;
        sweep.precedes_checkpoint = self.damage.is_kept && checkpointed_start < Some(sweep.below);
        Some(self.defer(move |disk, dir| sweep.run(disk, dir).map(|()| Vec::new())))
    }

    fn take_sweep(&mut self, now: Millis) -> Option<Sweep> {
        let delay = self.config.file_delete_delay_ms;
        let segments = self.pending_deletes.iter().take_while(|d| now.saturating_sub(d.since) >= delay).count();
        if segments == 0 {
            return None;
        }
        self.pending_deletes.drain(..segments);
        let first_base = self.segments[0].base;
        let below = self.pending_deletes.first().map_or(first_base, |next| next.base);
        self.open_files.retain(|(base, _)| *base >= below);
        let syncs_first = self.recovery_point <= self.active_segment().base;
        Some(Sweep { segments, below, first_base, syncs_first, precedes_checkpoint: false })
    }

    /// When [`Log::sweep`] is next due.
    pub fn sweep_due(&self) -> Option<Millis> {
        self.pending_deletes.first().map(|d| d.since.saturating_add(self.config.file_delete_delay_ms))
    }

    /// Whether the active segment is below the log start offset. It would otherwise keep its space until it expires,
    /// or forever in a log without a cleanup policy, such as the local part of a tiered one.
    fn is_fully_trimmed(&self) -> bool {
        (self.config.delete || !self.config.compact) && self.active_segment().size > 0 && self.end <= self.start
    }

    /// Number of leading segments that breach retention. An empty one may have lost its records, whose age and size are
    /// then unknown, so it goes only with a later segment.
    fn breaching(&mut self, clock: Millis, upto: Offset, by_size_upto: Offset) -> DiskResult<usize> {
        let last_expired =
            (0..self.expired(clock, upto)?).rfind(|i| self.segments[*i].size > 0 && self.has_known_age(*i));
        let count = last_expired.map_or(0, |last| last + 1).max(self.excess(by_size_upto));
        Ok(self.segments[..count].iter().rposition(|segment| segment.size > 0).map_or(0, |last| last + 1))
    }

    /// Number of leading segments older than `retention.ms`.
    fn expired(&mut self, now: Millis, upto: Offset) -> DiskResult<usize> {
        if self.config.retention_ms < 0 {
            return Ok(0);
        }
        for i in 0..self.segments.len() {
            if self.segments[i].size == 0 && i + 1 == self.segments.len() || self.segment_end(i) > upto {
                return Ok(i);
            }
            match self.ensure_indexed(i) {
                // A corrupt segment must not block retention forever.
                Err(error) if error.kind != DiskErrorKind::Damaged => return Err(error),
                Ok(()) | Err(_) => {}
            }
            if self.segments[i].size > 0 && now.saturating_sub(self.newest_time(i, now)?) <= self.config.retention_ms {
                return Ok(i);
            }
        }
        Ok(self.segments.len())
    }

    /// The time from which the indexed segment `i` ages. A record without a timestamp is as old as the segment's last
    /// write; after a restart that is the file's modification time.
    pub(super) fn newest_time(&mut self, i: usize, now: Millis) -> DiskResult<Millis> {
        let segment = &self.segments[i];
        let stamped = segment.max.map(|(timestamp, _)| timestamp);
        if let Some(timestamp) = stamped
            && !segment.has_untimed
        {
            return Ok(timestamp);
        }
        let written = match segment.last_write {
            Some(written) => written,
            None => self.segment_file(segment.base)?.modified()?.unwrap_or(now),
        };
        self.segments[i].last_write = Some(written);
        Ok(written.max(stamped.unwrap_or(written)))
    }

    /// Number of leading segments that can be deleted without leaving less than `retention.bytes`.
    fn excess(&self, upto: Offset) -> usize {
        if self.config.retention_bytes < 0 {
            return 0;
        }
        let mut over = self.sizes_bytes as i64 - self.config.retention_bytes;
        let mut delete_count = 0;
        for (i, segment) in self.segments.iter().enumerate() {
            over -= i64::from(segment.size);
            let last_empty = segment.size == 0 && i + 1 == self.segments.len();
            if over < 0 || self.segment_end(i) > upto || last_empty {
                break;
            }
            delete_count += 1;
        }
        delete_count
    }
}
