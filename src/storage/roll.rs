//! Segment rolls. A job creates the next segment's files, and the log's appends are held until it is done. The log
//! stays readable, and other logs are not affected. A [promotion](super::promotion) holds a log's operations in the
//! same way, and counts as a roll here.

use super::append::PendingAppend;
use super::job::{Work, Worker};
use super::{LogManager, storage_error};
use crate::event::{Appended, Effect, Input};
use crate::log::{Disk, DiskErrorKind};
use crate::types::{LogId, META_LOG, Millis, Offset};
use std::collections::{BTreeMap, VecDeque};

/// The size of all held batches at which the event loop waits for a roll. Nothing else slows an `acks=0` producer.
const HELD_BYTES_MAX: usize = 64 << 20;

/// The rolls in progress.
#[derive(Default)]
pub(super) struct Rolls {
    by_log: BTreeMap<LogId, Roll>,
    last_id: u64,
    held_bytes: usize,
}

impl Rolls {
    pub fn is_pending(&self, log: LogId) -> bool {
        self.by_log.contains_key(&log)
    }

    pub fn is_over_limit(&self) -> bool {
        self.held_bytes > HELD_BYTES_MAX
    }

    pub fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Starts to hold a log's operations. Returns the id that the job has to report.
    pub fn begin(&mut self, now: Millis, log: LogId, generation: u32) -> u64 {
        let id = self.next_id();
        self.by_log.insert(log, Roll { id, generation, since: now, held: VecDeque::new() });
        id
    }

    fn remove(&mut self, log: LogId) -> Option<Roll> {
        let roll = self.by_log.remove(&log)?;
        self.held_bytes -= roll.held.iter().map(Held::bytes).sum::<usize>();
        Some(roll)
    }
}

struct Roll {
    id: u64,
    generation: u32,
    since: Millis,
    held: VecDeque<Held>,
}

/// An operation that must follow the earlier appends to its log.
pub(super) enum Held {
    Appends(Vec<PendingAppend<'static>>),
    Sync { generation: u32 },
    Effect(Box<Effect<'static>>),
}

impl Held {
    fn bytes(&self) -> usize {
        match self {
            Held::Appends(batches) => batches.iter().map(|append| append.batch.len()).sum(),
            Held::Sync { .. } | Held::Effect(_) => 0,
        }
    }
}

impl<D: Disk> LogManager<D> {
    /// Carries out an effect other than an append or a sync, in order with a roll of its log.
    pub(super) fn change_or_hold<'a>(&mut self, now: Millis, effect: Effect<'a>) -> Option<Effect<'a>> {
        let (log, effect): (LogId, Effect<'static>) = match effect {
            Effect::Retain { log, generation, upto, tombstones } => {
                self.roll_before_cleaning(now, log, generation, upto);
                (log, Effect::Retain { log, generation, upto, tombstones })
            }
            Effect::Trim { log, generation, start } => (log, Effect::Trim { log, generation, start }),
            Effect::SaveEpochs { log, generation, epochs } => (log, Effect::SaveEpochs { log, generation, epochs }),
            Effect::SaveProducers { log, generation, offset, bytes } => {
                (log, Effect::SaveProducers { log, generation, offset, bytes })
            }
            Effect::Delete { log } => {
                // The flusher waits for the roll before it renames the directory. The held operations fail.
                let held = self.rolls.remove(log).map(|roll| roll.held).unwrap_or_default();
                self.finish_promotion(now, log);
                self.delete(log);
                held.into_iter().for_each(|operation| self.run_or_hold(now, log, operation));
                return None;
            }
            // These hand the log to another job, which must not meet a half-created segment.
            Effect::Open { log, .. } | Effect::Truncate { log, .. } | Effect::Restart { log, .. } => {
                self.wait_for_roll(now, log);
                return self.change_log(now, effect);
            }
            _ => return self.change_log(now, effect),
        };
        self.run_or_hold(now, log, Held::Effect(Box::new(effect)));
        None
    }

    pub(super) fn run_or_hold(&mut self, now: Millis, log: LogId, operation: Held) {
        if let Some(roll) = self.rolls.by_log.get_mut(&log) {
            self.rolls.held_bytes += operation.bytes();
            return roll.held.push_back(operation);
        }
        match operation {
            Held::Appends(batches) => self.append_or_hold(now, &batches),
            Held::Sync { generation } => self.sync(log, generation),
            Held::Effect(effect) => _ = self.change_log(now, *effect),
        }
    }

    /// Starts the roll that retention or compaction would otherwise do on the event loop.
    fn roll_before_cleaning(&mut self, now: Millis, log: LogId, generation: u32, upto: Offset) {
        if self.rolls.is_pending(log) || self.cleaner.is_swapping(log, 0) {
            return;
        }
        let clock = self.record_clock;
        let Ok((dir, open)) = self.open_log(log, generation) else { return };
        match open.must_roll_for_cleaning(now, clock, upto) {
            // Cleaning reports a failed mark.
            Ok(true) if self.dirs[dir].mark_in_use().is_ok() => self.start_roll(now, log, generation),
            Ok(_) => {}
            Err(error) => self.disk_failed(dir, &error),
        }
    }

    pub(super) fn start_roll(&mut self, now: Millis, log: LogId, generation: u32) {
        let Ok((dir, open)) = self.open_log(log, generation) else { return };
        let files = open.begin_roll();
        let id = self.rolls.begin(now, log, generation);
        self.spawn(Worker::Roller(dir), Work::Roll { log, id, files });
    }

    /// The job of roll `id` is done. The event loop may have finished that roll already.
    pub(super) fn roll_files_created(&mut self, now: Millis, log: LogId, id: u64) {
        if self.rolls.by_log.get(&log).is_some_and(|roll| roll.id == id) {
            self.finish_roll(now, log);
        }
    }

    /// Blocks until the log holds no operation.
    pub(super) fn wait_for_roll(&mut self, now: Millis, log: LogId) {
        while self.rolls.is_pending(log) {
            self.finish_roll(now, log);
        }
    }

    /// Writes the held appends at shutdown. Blocks. Operations that need another job are dropped.
    pub(super) fn finish_all_rolls(&mut self) {
        let is_kept = |operation: &Held| match operation {
            Held::Appends(_) => true,
            Held::Sync { .. } => false,
            Held::Effect(effect) => matches!(**effect, Effect::SaveEpochs { .. }),
        };
        while let Some((&log, roll)) = self.rolls.by_log.iter_mut().next() {
            roll.held.retain(is_kept);
            let now = roll.since;
            self.finish_roll(now, log);
        }
    }

    fn finish_roll(&mut self, now: Millis, log: LogId) {
        let Some(Roll { generation, mut held, .. }) = self.rolls.remove(log) else { return };
        if self.finish_promotion(now, log) {
            return held.into_iter().for_each(|operation| self.run_or_hold(now, log, operation));
        }
        let Some(entry) = self.entry(log) else { return };
        let dir = entry.dir;
        let Some(open) = &mut entry.log else { return };
        match open.finish_roll(now).map(|()| open.end()) {
            Ok(end) => {
                self.out.inputs.push(Input::Appended { log, generation, result: Ok(Appended { end, rolled: true }) });
                if log == META_LOG {
                    self.reserve_metadata_space();
                }
            }
            Err(error) => {
                // Later appends then fail too, because they do not start at the log end offset.
                let failed = held.pop_front_if(|first| matches!(first, Held::Appends(_)));
                if failed.is_some() {
                    self.out.inputs.push(Input::Appended { log, generation, result: Err(storage_error(&error)) });
                }
                // The node itself logs an append that failed for lack of space, and cleaning tries again.
                if error.kind != DiskErrorKind::Full {
                    self.disk_failed(dir, &error);
                }
            }
        }
        for operation in held {
            self.run_or_hold(now, log, operation);
        }
    }
}
