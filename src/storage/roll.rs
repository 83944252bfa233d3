//! Segment rolls. A job creates the next segment's files, and the log's appends are [held](super::hold) until it is
//! done, or until that has taken too long and the roll is postponed. The log stays readable.

use super::hold::{Awaited, Held};
use super::job::{Work, Worker};
use super::reserve::release_part;
use super::watch::Queue;
use super::{Entry, StorageManager, storage_error};
use crate::event::Appended;
use crate::log::{Disk, DiskError, DiskErrorKind, Log};
use crate::removal::Cleanup;
use crate::step::Input;
use crate::types::{LogId, META_LOG, Millis};
use std::collections::VecDeque;

impl<D: Disk> StorageManager<D> {
    /// Starts the roll that retention or compaction would otherwise do on the event loop. Returns false if they have to wait
    /// for their next turn, because the disk is too busy for a roll.
    pub(super) fn roll_before_cleaning(&mut self, now: Millis, log: LogId, generation: u32, cleanup: Cleanup) -> bool {
        if self.holds.contains(log) || self.cleaner.is_swapping(log, 0) {
            return true;
        }
        let clock = self.record_clock;
        // A log that was closed meanwhile needs no roll, and its cleaning does nothing.
        let Ok((dir, open)) = self.open_log(log, generation) else { return true };
        // A roll for compaction alone frees nothing.
        let frees_space = open.config().delete || !open.config().compact;
        let is_early = open.plan_early_roll(cleanup.early_roll());
        match open.must_roll_for_cleaning(now, clock, cleanup.upto()).map(|is_due| is_due || is_early) {
            Ok(true) if open.is_roll_postponed() => return false,
            // Cleaning reports a failed mark.
            Ok(true) if self.dirs[dir].mark_in_use().is_ok() => self.spawn_roll(log, generation, frees_space),
            Ok(_) => {}
            Err(error) => self.disk_failed(dir, &error),
        }
        true
    }

    /// Lets the appends go on that have waited too long for the sync of a full segment.
    pub(super) fn postpone_slow_rolls(&mut self, now: Millis) {
        if self.timers.roll_at.take_if(|at| *at <= now).is_none() {
            return;
        }
        let rolls = self.holds.jobs().filter(|(log, queue, _)| matches!(queue, Queue::Rolls) && *log != META_LOG);
        for (log, due) in rolls.map(|(log, _, job)| (log, job.since + self.tuning.slow_ms)).collect::<Vec<_>>() {
            if due > now {
                self.timers.roll_at = Some(self.timers.roll_at.map_or(due, |at| at.min(due)));
            } else if self.log_mut(log).is_some_and(Log::postpone_roll) {
                self.release_without_roll(now, log);
            }
        }
    }

    pub(super) fn start_roll(&mut self, log: LogId, generation: u32) {
        self.spawn_roll(log, generation, false);
    }

    fn spawn_roll(&mut self, log: LogId, generation: u32, frees_space: bool) {
        let (dir, open) = self.expect_open(log, generation);
        let files = open.begin_roll_with(move |disk: &D, error: &DiskError| frees_space && release_part(disk, error));
        let id = self.holds.begin(log, generation, Awaited::Roll);
        self.timers.roll_at.get_or_insert(self.holds.now + self.tuning.slow_ms);
        self.spawn(Worker::Roller(dir), Work::Roll { log, id, files });
    }

    /// Makes the new segment the active one. After a failure, the appends that needed it are taken out of `held`.
    pub(super) fn finish_roll(&mut self, now: Millis, log: LogId, generation: u32, held: &mut VecDeque<Held>) {
        let Some(Entry { dir, log: Some(open), .. }) = self.entry(log) else {
            return self.out.report_bug(log, "the log was closed during a roll");
        };
        let dir = *dir;
        let rolled = open.finish_roll(now);
        let end = open.end();
        match rolled.and_then(|()| self.write_side_files(log)) {
            Ok(()) => {
                self.out.inputs.push(Input::Appended { log, generation, result: Ok(Appended { end, rolled: true }) });
                if log == META_LOG {
                    self.reserve_metadata_space();
                }
            }
            Err(error) => {
                // Later appends then fail too, because they do not start at the log end offset.
                if let Some(Held::Appends(failed)) = held.pop_front_if(|first| matches!(first, Held::Appends(_))) {
                    self.holds.forget(&failed);
                    self.make_room_after(dir, &error);
                    self.out.inputs.push(Input::Appended { log, generation, result: Err(storage_error(&error)) });
                }
                // The node itself logs an append that failed for lack of space, and cleaning tries again.
                if error.kind != DiskErrorKind::Full {
                    self.disk_failed(dir, &error);
                }
            }
        }
    }
}
