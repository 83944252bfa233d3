//! `Roller`: decides where the active segment ends, and has a worker create the files of the next one.
//!
//! A roll begins, runs on the worker, and finishes. Nothing is appended in between. The worker first syncs the old
//! segment, which takes long on a busy disk. The roll can be postponed until that has ended, and the segment then grows
//! beyond its limits.

use super::append::{AppendBatch, head_of};
use super::deferred::Deferred;
use super::disk::{Disk, DiskError, DiskFile, DiskResult};
use super::names::{INDEX, TIME_INDEX, segment_path};
use super::segment::{Pending, create_segment, open_or_create};
use super::segments::Segments;
use super::tail::UnsyncedTail;
use kq_base::types::Millis;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;

/// Minimum time since a segment was created or opened before the periodic check rolls it for record age.
const SEGMENT_AGE_MS_MIN: Millis = 3_600_000;

/// The blocking part of a roll. A postponed roll has no files.
pub type PendingRoll<D> = Arc<Deferred<DiskResult<Option<RollFiles<<D as Disk>::File>>>>>;

/// The state that the log and the worker share during a roll.
#[derive(Debug, Default)]
struct RollRace {
    /// Set by the first of them to decide: the worker creates the files, or the log postpones the roll.
    is_decided: AtomicBool,
    has_synced: AtomicBool,
}

#[derive(Clone)]
pub struct RollFiles<F> {
    /// The old segment's offset index and time index.
    pub(super) indexes: [F; 2],
    /// The new segment's file.
    pub(super) next: F,
    is_preallocated: bool,
}

pub struct Roller<D: Disk> {
    is_preallocated: bool,
    has_begun: bool,
    /// The roll whose files a worker is creating.
    pending: Option<PendingRoll<D>>,
    race: Option<Arc<RollRace>>,
}

impl<D: Disk> Roller<D> {
    pub(super) fn new(is_preallocated: bool) -> Self {
        Roller { is_preallocated, has_begun: false, pending: None, race: None }
    }

    /// Whether the active segment's file may end in unused space (`preallocate`).
    pub fn is_preallocated(&self) -> bool {
        self.is_preallocated
    }

    /// Whether a roll is in progress or has failed, so that the directory may have a segment after the active one.
    pub(super) fn has_begun(&self) -> bool {
        self.has_begun
    }

    pub(super) fn is_pending(&self) -> bool {
        self.pending.is_some()
    }

    /// Whether a roll would still have to wait for the sync that has made the last one too slow.
    pub fn is_postponed(&self) -> bool {
        self.pending.is_none() && self.race.as_ref().is_some_and(|race| !race.has_synced.load(SeqCst))
    }

    /// The number of leading batches that fit into the active segment. The log must roll if there is none.
    pub fn run_length<'a>(
        &self,
        segments: &Segments<D>,
        now: Millis,
        batches: impl Iterator<Item = AppendBatch<'a>>,
    ) -> usize {
        if self.pending.is_some() {
            return 0;
        }
        let segment = segments.active();
        let roll_ms = roll_ms(segments);
        let mut pending = Pending::default();
        let mut end = segments.end();
        for batch in batches {
            let head = head_of(&batch);
            assert_eq!(head.base_offset, end, "appended batches must follow the log end offset without a gap");
            if end != segment.base
                && segment.must_roll(&head, pending, now, roll_ms, segments.config())
                && !(self.is_postponed() && segment.can_hold(&head, pending))
            {
                break;
            }
            pending.batches += 1;
            pending.bytes += head.size;
            end = head.last_offset + 1;
        }
        pending.batches as usize
    }

    /// Returns the work that syncs `tail` and creates the next segment's files. A failure to create them is retried
    /// while `remedy` returns true.
    pub(super) fn begin(
        &mut self,
        segments: &Segments<D>,
        tail: Option<Arc<UnsyncedTail<D::File>>>,
        remedy: impl Fn(&D, &DiskError) -> bool + Send + 'static,
    ) -> PendingRoll<D> {
        if let Some(roll) = &self.pending {
            return Arc::clone(roll);
        }
        let base = segments.end();
        let old_base = segments.active().base;
        let old_size = segments.active().size;
        assert_ne!(old_base, base, "a roll must not replace the active segment's file");
        let oversized = if self.is_preallocated { Some(segments.active_file().clone()) } else { None };
        let disk = segments.disk().clone();
        let dir = segments.dir().to_owned();
        let config = Arc::clone(segments.config());
        self.has_begun = true;
        let race = Arc::clone(self.race.insert(Arc::default()));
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
                Ok(RollFiles { indexes: [index, time_index], next, is_preallocated: config.preallocate })
            };
            loop {
                match create() {
                    Err(error) if remedy(&disk, &error) => {}
                    created => break created.map(Some),
                }
            }
        });
        self.pending = Some(Arc::clone(&roll));
        roll
    }

    /// Cancels the pending roll, unless its files are being created. Returns whether it was cancelled.
    pub fn postpone(&mut self) -> bool {
        let is_postponed =
            self.pending.is_some() && self.race.as_ref().is_some_and(|race| !race.is_decided.swap(true, SeqCst));
        if is_postponed {
            self.pending = None;
        }
        is_postponed
    }

    /// Ends the pending roll, if there is one, and returns its files. Blocks unless its work has run.
    pub(super) fn finish(&mut self) -> DiskResult<Option<RollFiles<D::File>>> {
        let Some(roll) = self.pending.take() else { return Ok(None) };
        self.race = None;
        let files = roll.run()?.expect("a pending roll is not postponed");
        self.is_preallocated = files.is_preallocated;
        self.has_begun = false;
        Ok(Some(files))
    }

    /// Does the work of the pending roll, or waits for it. Its job reports any error.
    pub(super) fn run_pending(&self) {
        if let Some(roll) = &self.pending {
            let _ = roll.run();
        }
    }

    /// Notes that the active segment's file was replaced without a roll, or cut to its size.
    pub(super) fn set_preallocated(&mut self, is_preallocated: bool) {
        self.is_preallocated = is_preallocated;
    }
}

/// Whether the active segment is old enough to be rolled without an append.
pub(super) fn is_roll_due<D: Disk>(segments: &Segments<D>, now: Millis) -> bool {
    let segment = segments.active();
    let roll_ms = roll_ms(segments);
    // Record age matters because the segment may predate this process. `SEGMENT_AGE_MS_MIN` keeps a producer of old
    // timestamps from causing a roll at every check.
    let created_age_ms = now.saturating_sub(segment.created);
    let is_old = created_age_ms > roll_ms || (created_age_ms > SEGMENT_AGE_MS_MIN && segment.age(now, now) > roll_ms);
    segment.size > 0 && is_old
}

fn roll_ms<D: Disk>(segments: &Segments<D>) -> i64 {
    let seed = segments.name().partition as u64 ^ (segments.active().base as u64).rotate_left(17);
    let hash = segments.name().topic.bytes().fold(seed, |h, b| h.wrapping_mul(31).wrapping_add(u64::from(b)));
    segments.config().roll_ms(hash)
}
