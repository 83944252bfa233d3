//! Log compaction (rule 23): keeps the last record of each key in the closed segments. Offsets never change.
//!
//! Compaction has three steps. `Log::compaction_plan` selects closed, synced segments. [`CompactionPlan::run`], on
//! any thread, writes the retained records to `.cleaned` files and syncs them. `Log::install` swaps them in so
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

pub use round::Round;
pub use swap::PendingSwap;

use super::config::LogConfig;
use super::disk::{Disk, DiskResult};
use super::segment::Segment;
use super::segments::Segments;
use super::txn_index::{AbortReader, TxnIndex};
use crate::removal::EarlyRoll;
use kq_base::event::Tombstones;
use kq_base::record::transactions::AbortedTxn;
use kq_base::types::{Millis, Offset};
use std::sync::Arc;
use swap::UnfinishedSwap;

/// Default memory limit for the key map of one round. Keys that do not fit are left for the next round.
pub(crate) const KEYS_BYTES_MAX: usize = 128 << 20;

/// How far a log is compacted, and the round that is in progress. It plans a round, and keeps the file operations of
/// its result until all of them have run.
///
/// Planning only reads the [`Segments`]. It borrows them mutably because their reads open files and load indexes on demand.
#[derive(Default)]
pub struct Compactor {
    /// All lower offsets are compacted.
    cleaned_to: Offset,
    early_roll: Option<EarlyRoll>,
    /// The number of damaged regions that had been found when the last round was planned.
    damage_count: u64,
    /// The compaction whose files are not all in place yet.
    swap: Option<Box<UnfinishedSwap>>,
}

/// The plan for one round of compaction, created by `Log::compaction_plan`.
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
    aborts: AbortReader<D>,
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

/// The result of a round of compaction, to be passed to `Log::install`.
pub struct Compacted {
    outputs: Vec<Output>,
    /// Offsets below this are compacted.
    cleaned_to: Offset,
    /// The ascending marker offsets of the aborted transactions that have no batch left.
    removed_aborts: Vec<Offset>,
    remaining_aborts: RemainingAborts,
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

    /// The new segments, and the aborts unless the result leaves the transaction indexes as they are.
    pub(super) fn into_changes(self) -> (Vec<Output>, Option<RemainingAborts>) {
        let is_unchanged = self.outputs.is_empty() && self.removed_aborts.is_empty();
        let aborts = if is_unchanged { None } else { Some(self.remaining_aborts) };
        (self.outputs, aborts)
    }
}

/// All aborted transactions that begin below `end`, where a round's sources end, except those that it removes.
#[derive(Clone, Default)]
pub(super) struct RemainingAborts {
    pub end: Offset,
    /// In marker order.
    pub aborts: Vec<AbortedTxn>,
}

pub(super) struct Output {
    /// Base offsets of the replaced segments. The first is also the new segment's base offset.
    pub covers: Vec<Offset>,
    pub segment: Segment,
}

impl Compactor {
    /// The offset up to which the log is compacted, for `cleaner-offset-checkpoint`.
    pub fn cleaned_to(&self) -> Offset {
        self.cleaned_to
    }

    /// Restores the offset from `cleaner-offset-checkpoint` after opening the log.
    pub fn set_cleaned_to(&mut self, offset: Offset) {
        self.cleaned_to = offset;
    }

    pub(super) fn on_truncated(&mut self, end: Offset) {
        self.cleaned_to = self.cleaned_to.min(end);
    }

    /// Returns whether the active segment is due by this rule. Compaction then takes a log with that much of it dirty.
    pub fn plan_early_roll<D: Disk>(&mut self, segments: &Segments<D>, rule: Option<EarlyRoll>) -> bool {
        self.early_roll = rule;
        let active = u64::from(segments.active().size);
        let closed = segments.size_bytes() - active;
        rule.is_some_and(|rule| {
            active >= u64::from(rule.bytes_min) && active * u64::from(rule.closed_divisor) >= closed
        })
    }

    /// The number of leading segments that a round would cover, or 0 if there is too little to gain.
    pub(super) fn segments_to_compact<D: Disk>(
        &self,
        segments: &mut Segments<D>,
        txn_index: &TxnIndex,
        recovery_point: Offset,
        now: Millis,
        upto: Offset,
    ) -> DiskResult<usize> {
        if !segments.config().compact {
            return Ok(0);
        }
        // A marker that is not synced could still be lost.
        let upto = upto.min(recovery_point);
        // Damaged records may be those that a later tombstone or marker is kept for.
        let upto = segments.damage().regions().first().map_or(upto, |region| upto.min(region.segment));
        let stable = txn_index.last_stable_offset(upto);
        let last = last_cleanable(segments, now, stable)?;
        let cleaned_to = self.cleaned_to.clamp(segments.start(), segments.end());
        let bytes = |from: Offset| -> u64 {
            let dirty = segments.all()[..last].iter().enumerate().filter(|(i, _)| segments.end_of(*i) > from);
            dirty.map(|(_, s)| u64::from(s.size)).sum()
        };
        let dirty = bytes(cleaned_to);
        let all = bytes(0);
        if dirty == 0 {
            return Ok(0);
        }
        let is_early = self.early_roll.is_some_and(|rule| dirty * u64::from(rule.closed_divisor) >= all - dirty);
        let dirty_enough = is_early || dirty as f64 / all as f64 >= segments.config().min_cleanable_dirty_ratio;
        if !dirty_enough && !overdue(segments, now, cleaned_to, last)? {
            return Ok(0);
        }
        Ok(last)
    }

    /// Plans a round for the segments before the `last`-th.
    pub(super) fn plan<D: Disk>(
        &mut self,
        segments: &mut Segments<D>,
        txn_index: &TxnIndex,
        now: Millis,
        last: usize,
    ) -> DiskResult<CompactionPlan<D>> {
        assert!(last < segments.all().len(), "the active segment is never compacted");
        let cleaned_to = self.cleaned_to.clamp(segments.start(), segments.end());
        let mut sources = Vec::with_capacity(last);
        for i in 0..last {
            let base = segments.all()[i].base;
            let end = segments.end_of(i);
            let size = segments.all()[i].size;
            let created = segments.all()[i].created;
            sources.push(Source { base, end, size, created, file: Some(segments.file(base)?) });
        }
        let disk = segments.disk().clone();
        let dir = segments.dir().to_owned();
        let config = segments.config().clone();
        let keys_bytes_max = KEYS_BYTES_MAX;
        let tombstones = Tombstones::Expire;
        let aborts = txn_index.reader(segments, 0);
        self.damage_count = segments.damage().added_count();
        let fails_at_damage = segments.damage().is_kept();
        Ok(CompactionPlan {
            disk,
            dir,
            config,
            now,
            sources,
            cleaned_to,
            keys_bytes_max,
            tombstones,
            tombstones_upto: Offset::MAX,
            aborts,
            fails_at_damage,
        })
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
    pub fn with_tombstones_upto(mut self, offset: Offset) -> Self {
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

/// Number of leading segments that are closed, synced, below `upto` and older than `min.compaction.lag.ms`.
fn last_cleanable<D: Disk>(segments: &mut Segments<D>, now: Millis, upto: Offset) -> DiskResult<usize> {
    let closed = segments.all().len() - 1;
    let lag = segments.config().min_compaction_lag_ms;
    for i in 0..closed {
        if segments.end_of(i) > upto {
            return Ok(i);
        }
        if lag > 0 {
            segments.ensure_indexed(i)?;
            if segments.all()[i].size > 0 && segments.newest_time(i, now)? > now.saturating_sub(lag) {
                return Ok(i);
            }
        }
    }
    Ok(closed)
}

/// Whether an uncompacted record is older than `max.compaction.lag.ms`.
fn overdue<D: Disk>(segments: &mut Segments<D>, now: Millis, cleaned_to: Offset, last: usize) -> DiskResult<bool> {
    if segments.config().max_compaction_lag_ms == i64::MAX {
        return Ok(false);
    }
    let first = segments.floor(cleaned_to);
    if first >= last {
        return Ok(false);
    }
    let oldest = segments.first_batch(first, cleaned_to)?.map(|(_, head)| head.max_timestamp);
    Ok(oldest.is_some_and(|oldest| now.saturating_sub(oldest) > segments.config().max_compaction_lag_ms))
}
