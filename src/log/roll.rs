//! Rolls the active segment, in two steps so that a worker can create the files.
//!
//! The worker first syncs the old segment, which takes long on a busy disk. The roll can be postponed until that has ended,
//! and the segment then grows beyond its limits.

use super::deferred::Deferred;
use super::disk::{Disk, DiskError, DiskErrorKind, DiskFile, DiskResult};
use super::names::{INDEX, TIME_INDEX, segment_path};
use super::partition::{Log, create_segment};
use super::scanner::{BatchScanner, HEADER_BYTES};
use super::segment::{Segment, open_or_create};
use super::side_writes::IndexFile;
use crate::removal::EarlyRoll;
use crate::types::Millis;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

/// Minimum time since a segment was created or opened before the periodic check rolls it for record age.
const ROLL_AGAIN_MS: Millis = 3_600_000;

/// The blocking part of a roll. A postponed roll has no files.
pub(crate) type PendingRoll<D> = Arc<Deferred<DiskResult<Option<RollFiles<<D as Disk>::File>>>>>;

/// What the log and the worker know of each other during a roll.
#[derive(Debug, Default)]
pub(super) struct RollRace {
    /// Set by the first of them to decide: the worker creates the files, or the log postpones the roll.
    is_decided: AtomicBool,
    has_synced: AtomicBool,
}

/// The old segment's indexes and the new segment's file.
#[derive(Clone)]
pub(crate) struct RollFiles<F> {
    index: F,
    time_index: F,
    next: F,
    preallocated: bool,
}

impl<D: Disk> Log<D> {
    /// Rolls the active segment if it is old enough, so that retention and compaction also reach idle logs. Returns
    /// whether it rolled.
    ///
    /// # Errors
    /// Any disk error.
    pub fn roll_if_due(&mut self, now: Millis) -> DiskResult<bool> {
        let due = self.is_roll_due(now);
        if due {
            self.roll(now)?;
        }
        Ok(due)
    }

    pub(super) fn is_roll_due(&self, now: Millis) -> bool {
        let segment = self.active_segment();
        let roll_ms = self.roll_ms();
        // Record age matters because the segment may predate this process. `ROLL_AGAIN_MS` keeps a producer of old
        // timestamps from causing a roll at every check.
        let created_age_ms = now.saturating_sub(segment.created);
        let is_old = created_age_ms > roll_ms || (created_age_ms > ROLL_AGAIN_MS && segment.age(now, now) > roll_ms);
        segment.size > 0 && is_old
    }

    /// Returns whether the active segment is due by this rule. Compaction then takes a log with that much of it dirty.
    pub(crate) fn plan_early_roll(&mut self, rule: Option<EarlyRoll>) -> bool {
        self.early_roll = rule;
        let active = u64::from(self.active_segment().size);
        let closed = self.size_bytes() - active;
        rule.is_some_and(|rule| {
            active >= u64::from(rule.bytes_min) && active * u64::from(rule.closed_divisor) >= closed
        })
    }

    /// Reads the active segment's first timestamp when the log is opened. If that fails, its age counts from now.
    pub(super) fn load_first_timestamp(&mut self) {
        let segment = self.active_segment();
        if segment.first_timestamp.is_none() && segment.size > 0 {
            let first = BatchScanner::new(&self.active, 0, u64::from(segment.size), HEADER_BYTES).next();
            let time = first.ok().flatten().map_or(-1, |(_, head)| head.max_timestamp);
            self.active_mut().first_timestamp = Some(time);
        }
    }

    pub(super) fn roll_ms(&self) -> i64 {
        let seed = self.name.partition as u64 ^ (self.active_segment().base as u64).rotate_left(17);
        self.config.roll_ms(self.name.topic.bytes().fold(seed, |h, b| h.wrapping_mul(31).wrapping_add(u64::from(b))))
    }

    /// Closes the active segment and starts a new one at the log end offset.
    pub(super) fn roll(&mut self, now: Millis) -> DiskResult<()> {
        self.roll_over(now, false)
    }

    /// Like `roll`. `is_expired` means that the old segment is about to be deleted, so its indexes may be left
    /// incomplete if the disk is full.
    pub(super) fn roll_over(&mut self, now: Millis, is_expired: bool) -> DiskResult<()> {
        let base = self.end;
        let old = self.active_mut();
        if old.base == base {
            return Ok(());
        }
        old.seal();
        let last = self.segments.len() - 1;
        match self.segments[last].flush_indexes(&self.disk, &self.dir) {
            Err(error) if error.kind == DiskErrorKind::Full && is_expired => {}
            flushed => drop(flushed?),
        }
        self.begin_roll();
        self.finish_roll(now)?;
        self.write_side_files()
    }

    /// Returns the work that creates the next segment's files. Call [`Log::finish_roll`] before the next append.
    pub(crate) fn begin_roll(&mut self) -> PendingRoll<D> {
        self.begin_roll_with(|_, _| false)
    }

    /// Like [`Log::begin_roll`]. A failure to create the files is retried while `remedy` returns true.
    pub(crate) fn begin_roll_with(
        &mut self,
        remedy: impl Fn(&D, &DiskError) -> bool + Send + 'static,
    ) -> PendingRoll<D> {
        if let Some(roll) = &self.pending_roll {
            return Arc::clone(roll);
        }
        let base = self.end;
        let old_base = self.active_segment().base;
        let old_size = self.active_segment().size;
        assert_ne!(old_base, base, "a roll must not replace the active segment's file");
        let oversized = if self.preallocated { Some(self.active.clone()) } else { None };
        let disk = self.disk.clone();
        let dir = self.dir.clone();
        let config = Arc::clone(&self.config);
        let tail = self.unsynced_tail();
        self.has_begun_roll = true;
        let race = Arc::clone(self.roll_race.insert(Arc::default()));
        let roll = Deferred::shared(move || -> DiskResult<Option<RollFiles<D::File>>> {
            let synced = tail.map_or(Ok(()), |tail| tail.sync());
            race.has_synced.store(true, SeqCst);
            synced?;
            if race.is_decided.swap(true, SeqCst) {
                return Ok(None);
            }
            if let Some(file) = oversized {
                file.set_len(u64::from(old_size))?;
            }
            let create = || -> DiskResult<RollFiles<D::File>> {
                let index = open_or_create(&disk, &segment_path(&dir, old_base, INDEX))?;
                let time_index = open_or_create(&disk, &segment_path(&dir, old_base, TIME_INDEX))?;
                // This is the last fallible step: once the new file exists, further appends must go to it.
                let next = create_segment(&disk, &dir, base, &config)?;
                Ok(RollFiles { index, time_index, next, preallocated: config.preallocate })
            };
            loop {
                match create() {
                    Err(error) if remedy(&disk, &error) => {}
                    created => break created.map(Some),
                }
            }
        });
        self.pending_roll = Some(Arc::clone(&roll));
        roll
    }

    /// Gives up the pending roll, unless its files are being created. Returns whether so.
    pub(crate) fn postpone_roll(&mut self) -> bool {
        let is_postponed = self.pending_roll.is_some()
            && self.roll_race.as_ref().is_some_and(|race| !race.is_decided.swap(true, SeqCst));
        if is_postponed {
            self.pending_roll = None;
        }
        is_postponed
    }

    /// Whether a roll would still have to wait for the sync that has made the last one too slow.
    pub(crate) fn is_roll_postponed(&self) -> bool {
        self.pending_roll.is_none() && self.roll_race.as_ref().is_some_and(|race| !race.has_synced.load(SeqCst))
    }

    /// Makes the new segment the active one. Blocks unless the work of [`Log::begin_roll`] has run. The rest of
    /// the old segment's indexes is queued as [side writes](super::side_writes).
    pub(crate) fn finish_roll(&mut self, now: Millis) -> DiskResult<()> {
        // A blocking roll may have finished it already.
        let Some(roll) = self.pending_roll.take() else { return Ok(()) };
        self.roll_race = None;
        let RollFiles { index, time_index, next, preallocated } = roll.run()?.expect("a pending roll is not postponed");
        let base = self.end;
        let old = self.active_mut();
        old.seal();
        let old_base = old.base;
        self.queue_indexes(self.segments.len() - 1, [IndexFile::Closed(index), IndexFile::Closed(time_index)]);
        let old_file = std::mem::replace(&mut self.active, next);
        self.preallocated = preallocated;
        self.has_begun_roll = false;
        self.tail_position = None;
        self.dirty.push(old_file.clone());
        self.keep_open(old_base, old_file);
        self.segments.push(Segment::empty(base, now));
        self.dir_dirty = true;
        Ok(())
    }
}
