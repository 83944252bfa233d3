//! Log compaction (rule 23): keeps the last record of each key in the closed segments. Offsets never change.
//!
//! Compaction has three steps. [`Log::compaction_plan`] selects closed, synced segments. [`CompactionPlan::run`], on
//! any thread, writes the retained records to `.cleaned` files and syncs them. [`Log::install`] swaps them in so
//! that a crash at any point leaves either the old segments or the new one:
//!
//! ```text
//!  X.log.cleaned -> X.log.swap          sync directory    commits the new segment
//!  delete the group's other segments    sync directory    the new segment has their records
//!  X.log.swap -> X.log                  sync directory
//! ```
//!
//! Compaction also keeps tombstones until their batch's delete horizon (KIP-534), the last batches of each active
//! producer (as many as it may have in flight and retry), and the last batch of each segment group. Such batches are
//! kept even if empty, to preserve sequence numbers and the segment's end offset.
//!
//! Compaction stops at the last stable offset, and removes an aborted transaction in three rounds. The first removes
//! its records, which never enter the key map. The first round that finds none of its batches, not even an empty one,
//! drops its index entry and sets its marker's delete horizon. A round after that horizon removes the marker. A commit
//! marker takes the last two steps.

mod key_map;
mod round;
mod swap;

pub(crate) use round::Round;
pub(crate) use swap::PendingSwap;
pub(super) use swap::UnfinishedSwap;

use super::config::LogConfig;
use super::disk::{Disk, DiskResult};
use super::partition::Log;
use super::segment::Segment;
use crate::collections::CollectMap;
use crate::event::Tombstones;
use crate::types::{Millis, Offset, ProducerId};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Default memory limit for the key map of one round. Keys that do not fit are left for the next round.
pub const KEYS_BYTES_MAX: usize = 128 << 20;

/// The plan for one round of compaction, created by [`Log::compaction_plan`].
pub struct CompactionPlan<D: Disk> {
    disk: D,
    dir: String,
    config: Arc<LogConfig>,
    now: Millis,
    /// Closed segments, oldest first.
    sources: Vec<Source<D>>,
    /// Offsets below this are already compacted.
    cleaned_to: Offset,
    keys_bytes_max: usize,
    tombstones: Tombstones,
    /// No tombstone or marker expires from this offset on.
    tombstones_upto: Offset,
    /// The first offset of each aborted transaction in the sources, by producer and marker offset.
    aborted: BTreeMap<(ProducerId, Offset), Offset>,
    /// The round fails at a damaged batch, so that it is repaired where it is.
    fails_at_damage: bool,
}

struct Source<D: Disk> {
    base: Offset,
    end: Offset,
    size: u32,
    created: Millis,
    /// `None` once its replacement was taken.
    file: Option<D::File>,
}

impl<D: Disk> Source<D> {
    fn file(&self) -> D::File {
        self.file.clone().expect("a source is read before it is replaced")
    }
}

/// The result of a round of compaction, to be passed to [`Log::install`].
pub struct Compacted {
    outputs: Vec<Output>,
    /// Offsets below this are compacted.
    cleaned_to: Offset,
    /// The ascending marker offsets of the aborted transactions that have no batch left.
    removed_aborts: Vec<Offset>,
    /// The offset of the last marker that was removed.
    last_removed_marker: Option<Offset>,
    /// Number of records retained in the rewritten segments.
    pub records_kept: u64,
    /// Number of records removed.
    pub records_dropped: u64,
    /// Warnings for `server.log`, one line each.
    pub notes: Vec<String>,
}

impl Compacted {
    /// The ascending marker offsets of the aborted transactions that have no batch left. They must no longer be
    /// reported to consumers, because a later round removes their markers.
    pub fn removed_aborts(&self) -> &[Offset] {
        &self.removed_aborts
    }
}

struct Output {
    /// Base offsets of the replaced segments. The first is also the new segment's base offset.
    covers: Vec<Offset>,
    segment: Segment,
}

impl<D: Disk> Log<D> {
    /// Plans compaction below the last stable offset for the high watermark `upto`. Returns `None` if there is too
    /// little to gain. Only one plan per log may be in progress.
    ///
    /// # Errors
    /// Any disk error.
    pub fn compaction_plan(&mut self, now: Millis, upto: Offset) -> DiskResult<Option<CompactionPlan<D>>> {
        self.complete_swap()?;
        let last = self.segments_to_compact(now, upto)?;
        if last == 0 {
            return Ok(None);
        }
        let cleaned_to = self.cleaned_to.clamp(self.start, self.end);
        let mut sources = Vec::with_capacity(last);
        for i in 0..last {
            let base = self.segments[i].base;
            let end = self.segment_end(i);
            let size = self.segments[i].size;
            let created = self.segments[i].created;
            sources.push(Source { base, end, size, created, file: Some(self.segment_file(base)?) });
        }
        let disk = self.disk.clone();
        let dir = self.dir.clone();
        let config = self.config.clone();
        let keys_bytes_max = KEYS_BYTES_MAX;
        let tombstones = Tombstones::Expire;
        // The marker may be in a later segment than the sources.
        let aborts = (0..self.segments.len()).flat_map(|i| self.aborts_of(i));
        let aborted = aborts
            .filter(|entry| entry.first_offset < self.segments[last].base)
            .map(|entry| ((entry.producer_id, entry.marker_offset), entry.first_offset))
            .collect_map();
        self.damage.is_new = false;
        let fails_at_damage = self.damage.is_kept;
        Ok(Some(CompactionPlan {
            disk,
            dir,
            config,
            now,
            sources,
            cleaned_to,
            keys_bytes_max,
            tombstones,
            tombstones_upto: Offset::MAX,
            aborted,
            fails_at_damage,
        }))
    }

    /// The number of leading segments that a round would cover, or 0 if there is too little to gain.
    pub(crate) fn segments_to_compact(&mut self, now: Millis, upto: Offset) -> DiskResult<usize> {
        if !self.config.compact {
            return Ok(0);
        }
        // A marker that is not synced could still be lost.
        let upto = upto.min(self.recovery_point);
        // Damaged records may be those that a later tombstone or marker is kept for.
        let upto = self.damage.marks.first().map_or(upto, |mark| upto.min(mark.segment));
        let stable = self.transactions.as_ref().map_or(upto, |transactions| transactions.last_stable_offset(upto));
        let last = self.last_cleanable(now, stable)?;
        let cleaned_to = self.cleaned_to.clamp(self.start, self.end);
        let bytes = |from: Offset| -> u64 {
            let dirty = self.segments[..last].iter().enumerate().filter(|(i, _)| self.segment_end(*i) > from);
            dirty.map(|(_, s)| u64::from(s.size)).sum()
        };
        let dirty = bytes(cleaned_to);
        let all = bytes(0);
        if dirty == 0 {
            return Ok(0);
        }
        let is_early = self.early_roll.is_some_and(|rule| dirty * u64::from(rule.closed_divisor) >= all - dirty);
        let dirty_enough = is_early || dirty as f64 / all as f64 >= self.config.min_cleanable_dirty_ratio;
        if !dirty_enough && !self.overdue(now, cleaned_to, last)? {
            return Ok(0);
        }
        Ok(last)
    }

    /// The offset at which the closed segments end.
    pub(crate) fn closed_end(&self) -> Offset {
        self.active_segment().base
    }

    /// Number of leading segments that are closed, synced, below `upto` and older than `min.compaction.lag.ms`.
    fn last_cleanable(&mut self, now: Millis, upto: Offset) -> DiskResult<usize> {
        let closed = self.segments.len() - 1;
        let lag = self.config.min_compaction_lag_ms;
        for i in 0..closed {
            if self.segment_end(i) > upto {
                return Ok(i);
            }
            if lag > 0 {
                self.ensure_indexed(i)?;
                if self.segments[i].size > 0 && self.newest_time(i, now)? > now.saturating_sub(lag) {
                    return Ok(i);
                }
            }
        }
        Ok(closed)
    }

    /// Whether an uncompacted record is older than `max.compaction.lag.ms`.
    fn overdue(&mut self, now: Millis, cleaned_to: Offset, last: usize) -> DiskResult<bool> {
        if self.config.max_compaction_lag_ms == i64::MAX {
            return Ok(false);
        }
        let first = self.segment_floor(cleaned_to);
        if first >= last {
            return Ok(false);
        }
        let oldest = self.first_batch(first, cleaned_to)?.map(|(_, head)| head.max_timestamp);
        Ok(oldest.is_some_and(|oldest| now.saturating_sub(oldest) > self.config.max_compaction_lag_ms))
    }

    /// The offset up to which the log is compacted, for `cleaner-offset-checkpoint`.
    pub fn cleaned_to(&self) -> Offset {
        self.cleaned_to
    }

    /// Restores the offset from `cleaner-offset-checkpoint` after opening the log.
    pub fn set_cleaned_to(&mut self, offset: Offset) {
        self.cleaned_to = offset;
    }
}

impl<D: Disk> CompactionPlan<D> {
    /// Sets the memory limit for the key map. The default is [`KEYS_BYTES_MAX`].
    pub fn with_keys_bytes_max(mut self, bytes: usize) -> Self {
        self.keys_bytes_max = bytes;
        self
    }

    /// Sets the policy for old tombstones. The default is [`Tombstones::Expire`].
    pub fn with_tombstones(mut self, tombstones: Tombstones) -> Self {
        self.tombstones = tombstones;
        self
    }

    /// Keeps the tombstones and markers from `offset` on, whatever the policy.
    pub(crate) fn with_tombstones_upto(mut self, offset: Offset) -> Self {
        self.tombstones_upto = offset;
        self
    }

    /// Whether the tombstones or the marker of the batch that ends at `last_offset` may go once their horizon has passed.
    fn lets_expire(&self, last_offset: Offset) -> bool {
        self.tombstones == Tombstones::Expire && last_offset < self.tombstones_upto
    }

    /// Writes the compacted segments. The log may be read and appended to concurrently.
    ///
    /// # Errors
    /// Any disk error. Partial output is removed immediately, because it may have taken the last free space.
    pub fn run(self) -> DiskResult<Compacted> {
        let mut round = Round::new(self);
        round.step(u64::MAX)?;
        Ok(round.finish())
    }
}
