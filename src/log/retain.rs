//! Retention: segments at the log's start go when they are too old or too many (`retention.ms`, `retention.bytes`), or
//! below a start that a client set (DeleteRecords, KIP-107). In two steps: first the start moves, then, once it is
//! in the log-start checkpoint (rule 22), the files go.

use super::disk::{Disk, DiskErrorKind, DiskFile, DiskResult};
use super::names::{INDEX, LOG, SNAPSHOT, TIME_INDEX, parse_file_name, remove_optional, segment_path};
use super::partition::{Doomed, Log};
use crate::types::{Millis, Offset};

impl<D: Disk> Log<D> {
    /// Moves the log's start over all segments that retention no longer keeps; nothing at or above `upto` goes. Returns
    /// the log's start when some went: write it to the log-start checkpoint, then call [`Log::sweep`] from time to time.
    ///
    /// Even the active segment goes when all of it is too old: it is closed first. Records are as old as `clock` says,
    /// which may be another one than `now`'s: that goes on where it is ahead, and would have new records go.
    ///
    /// # Errors
    /// Any disk error.
    pub fn retain(&mut self, now: Millis, clock: Millis, upto: Offset) -> DiskResult<Option<Offset>> {
        let mut gone = self.segments.iter().enumerate().take_while(|(i, _)| self.segment_end(*i) <= self.start).count();
        gone = gone.min(self.segments.len() - 1);
        if self.config.delete {
            gone = gone.max(self.expired(clock, upto)?).max(self.excess(upto));
        }
        if gone == 0 {
            return Ok(None);
        }
        if gone == self.segments.len()
            && let Err(error) = self.roll_over(now, true)
        {
            gone -= 1;
            if error.kind != DiskErrorKind::Full || gone == 0 {
                return Err(error);
            }
            // There is no room for a new segment: the closed ones go all the same, and make some.
        }
        for segment in self.segments.drain(..gone) {
            self.sizes_bytes -= u64::from(segment.size);
            self.doomed.push(Doomed { base: segment.base, since: now });
        }
        // A client may have moved it as far before.
        self.start = self.start.max(self.segments[0].base);
        Ok(Some(self.start))
    }

    /// Moves the log's start up to `start`, for DeleteRecords. Write it to the log-start checkpoint before answering.
    /// Returns the start, which may have been there already; files go with the next [`Log::retain`].
    pub fn trim(&mut self, start: Offset) -> Offset {
        self.start = self.start.max(start.min(self.end));
        self.start
    }

    /// Removes the files of segments that left the log at least `file.delete.delay.ms` ago. The log's start must be
    /// in the log-start checkpoint by now. Returns how many segments went.
    ///
    /// # Errors
    /// Any disk error.
    pub fn sweep(&mut self, now: Millis) -> DiskResult<usize> {
        let delay = self.config.file_delete_delay_ms;
        let due = self.doomed.iter().take_while(|d| now.saturating_sub(d.since) >= delay).count();
        if due == 0 {
            return Ok(0);
        }
        // The segment that carries the log's end may be new: its name must outlive the names that go. Where a record in
        // it is on disk, so is its name; that spares whoever waits for this thread.
        if self.recovery_point <= self.active_segment().base {
            self.disk.sync_dir(&self.dir)?;
        }
        for doomed in self.doomed.drain(..due) {
            for ext in [LOG, INDEX, TIME_INDEX] {
                remove_optional(&self.disk, &segment_path(&self.dir, doomed.base, ext))?;
            }
            self.open_files.retain(|(base, _)| *base != doomed.base);
        }
        for name in self.disk.list(&self.dir)? {
            if let Some((offset, SNAPSHOT)) = parse_file_name(&name)
                && offset < self.segments[0].base
            {
                remove_optional(&self.disk, &segment_path(&self.dir, offset, SNAPSHOT))?;
            }
        }
        self.dir_dirty = true;
        Ok(due)
    }

    /// When [`Log::sweep`] has something to do next.
    pub fn sweep_due(&self) -> Option<Millis> {
        self.doomed.first().map(|d| d.since.saturating_add(self.config.file_delete_delay_ms))
    }

    /// How many segments at the start are older than `retention.ms`.
    fn expired(&mut self, now: Millis, upto: Offset) -> DiskResult<usize> {
        if self.config.retention_ms < 0 {
            return Ok(0);
        }
        for i in 0..self.segments.len() {
            if self.segments[i].size == 0 && i + 1 == self.segments.len() || self.segment_end(i) > upto {
                return Ok(i);
            }
            match self.ensure_indexed(i) {
                // What cannot be read any more must not keep the rest for ever.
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
        if let Some(timestamp) = stamped.filter(|_| !segment.has_untimed) {
            return Ok(timestamp);
        }
        let written = match segment.last_write {
            Some(written) => written,
            None => self.segment_file(segment.base)?.modified()?.unwrap_or(now),
        };
        self.segments[i].last_write = Some(written);
        Ok(written.max(stamped.unwrap_or(written)))
    }

    /// How many segments at the start can go without leaving less than `retention.bytes`.
    fn excess(&self, upto: Offset) -> usize {
        if self.config.retention_bytes < 0 {
            return 0;
        }
        let mut over = self.sizes_bytes as i64 - self.config.retention_bytes;
        let mut gone = 0;
        for (i, segment) in self.segments.iter().enumerate() {
            over -= i64::from(segment.size);
            let last_empty = segment.size == 0 && i + 1 == self.segments.len();
            if over < 0 || self.segment_end(i) > upto || last_empty {
                break;
            }
            gone += 1;
        }
        gone
    }
}
