//! Retention and compaction. Retention moves a log's start on the loop; compaction is planned and put in place on the
//! loop, its work is done on a helper thread, one log at a time.

use super::{Done, Entry, Store};
use crate::flusher::Task;
use kq::broker::META_LOG;
use kq::event::{Appended, Input, Level, Tombstones};
use kq::log::{Compacted, DiskErrorKind, DiskResult};
use kq::types::{LogId, Millis, Offset};

/// Retention waits so long for a log that is compacted, or waits for that, in milliseconds.
const CLEANING_MS: Millis = 3_600_000;
/// Logs whose old files are removed in one go, each with syncs of its folder ...
const SWEPT_AT_A_TIME: usize = 16;
/// ... and until the next ones, in milliseconds.
const SWEEP_PAUSE_MS: Millis = 10;

impl Store {
    pub(super) fn retain(
        &mut self,
        now: Millis,
        log: LogId,
        generation: u32,
        upto: Offset,
        tombstones: Tombstones,
        inputs: &mut Vec<Input<'_>>,
    ) {
        if self.cleaning.get(&log).is_some_and(|since| now.saturating_sub(*since) < CLEANING_MS) {
            // What is being made of segments that go meanwhile would be made in vain, again and again.
            return;
        }
        let Ok((dir, _)) = self.ready(log, generation) else { return };
        if let Err(error) = self.dirs[dir].begin() {
            return self.disk_failed(dir, &error, inputs);
        }
        let clock = self.clock;
        let Ok((_, open)) = self.ready(log, generation) else { return };
        match open.retain(now, clock, upto) {
            Ok(None) => {}
            Ok(Some(start)) => {
                let name = open.name().dir_name();
                self.moved[dir].push((log, generation, start));
                self.note(Level::Info, format!("{name}: retention took segments away; the log starts at {start}"));
            }
            Err(error) => return self.disk_failed(dir, &error, inputs),
        }
        if self.compaction_enabled
            && let Err((dir, error)) = self.compact(now, log, generation, upto, tombstones, inputs)
        {
            return self.disk_failed(dir, &error, inputs);
        }
        self.sync_what_is_left(log, generation);
    }

    /// Removes files of segments that have left their logs long enough ago.
    pub fn sweep(&mut self, now: Millis, inputs: &mut Vec<Input<'_>>) {
        if self.release_at.is_some_and(|at| at <= now) {
            self.release_at = None;
            for (dir, name) in std::mem::take(&mut self.unreleased) {
                self.released[dir].push(name);
            }
            for (dir, moved) in std::mem::take(&mut self.unmoved) {
                if self.entry(moved.0).is_some_and(|entry| entry.generation == moved.1) {
                    self.moved[dir].push(moved);
                }
            }
        }
        self.sweep_until(now, now, None, inputs);
    }

    /// The same for segments that left their logs so long before `due`, in one directory or all: on a full disk nothing waits.
    pub(super) fn sweep_until(&mut self, now: Millis, due: Millis, only: Option<usize>, inputs: &mut Vec<Input<'_>>) {
        self.sweep_at = self.release_at;
        let mut left = SWEPT_AT_A_TIME;
        for index in 0..self.entries.len() {
            let Some(Entry { dir, log: Some(open), .. }) = self.entries[index].as_deref_mut() else { continue };
            if !self.dirs[*dir].online || only.is_some_and(|only| only != *dir) {
                continue;
            }
            if open.sweep_due().is_some_and(|at| at <= due) {
                if left == 0 {
                    self.sweep_at = Some(now + SWEEP_PAUSE_MS);
                    return;
                }
                left -= 1;
            }
            let (dir, swept) = (*dir, open.sweep(due));
            // Where there was no room to write down where the log starts now, there may be some.
            if swept.as_ref().is_ok_and(|count| *count > 0) {
                self.dirs[dir].starts_due |= std::mem::take(&mut self.dirs[dir].starts_missing);
            }
            if let Some(due) = open.sweep_due() {
                self.sweep_at = Some(self.sweep_at.map_or(due, |at| at.min(due)));
            }
            if let Err(error) = swept {
                self.disk_failed(dir, &error, inputs);
            }
        }
    }

    /// A log that is written seldom, or whose promise is the page cache, may have files that nobody asks to be synced: only
    /// what is on disk is compacted next time, and a file that is held keeps its room after it was deleted.
    fn sync_what_is_left(&mut self, log: LogId, generation: u32) {
        if let Ok((dir, open)) = self.ready(log, generation)
            && log != META_LOG
            && open.is_dirty()
        {
            let dirty = open.take_dirty();
            self.tasks[dir].push(Task::Sync { log, generation, dirty });
        }
    }

    fn compact(
        &mut self,
        now: Millis,
        log: LogId,
        generation: u32,
        upto: Offset,
        tombstones: Tombstones,
        inputs: &mut Vec<Input<'_>>,
    ) -> Result<(), (usize, kq::log::DiskError)> {
        let (clock, under_way) = (self.clock, self.compacting.contains(&log));
        let Ok((dir, open)) = self.ready(log, generation) else { return Ok(()) };
        if under_way || !open.config().compact {
            return Ok(());
        }
        if open.roll_if_due(now).map_err(|error| (dir, error))? {
            // As after any other roll, the producers' state is saved: compaction may take away what it would be made from.
            inputs.push(Input::Appended { log, generation, result: Ok(Appended { end: open.end(), rolled: true }) });
        }
        let plan = open.compaction_plan(clock, upto).map_err(|error| (dir, error))?;
        let Some(plan) = plan else { return Ok(()) };
        self.compacting.insert(log);
        self.cleaning.insert(log, now);
        let mailbox = self.mailbox.clone();
        self.cleaners.run(move || {
            let result = plan.with_tombstones(tombstones).run();
            mailbox.post(Done::Compacted { log, generation, result });
        });
        Ok(())
    }

    pub(super) fn compacted(
        &mut self,
        log: LogId,
        generation: u32,
        result: DiskResult<Compacted>,
        inputs: &mut Vec<Input<'_>>,
    ) {
        self.compacting.remove(&log);
        self.cleaning.remove(&log);
        // Deleted or opened anew meanwhile: what was made belongs to nothing.
        let Ok((dir, open)) = self.ready(log, generation) else { return };
        let name = open.name().dir_name();
        let installed = result.and_then(|mut made| {
            let notes = std::mem::take(&mut made.notes);
            let (kept, dropped) = (made.records_kept, made.records_dropped);
            Ok((open.install(made)?, kept, dropped, notes))
        });
        match installed {
            Ok((freed, kept, dropped, notes)) => {
                for line in notes {
                    self.note(Level::Warn, line);
                }
                let what = format!("{name}: compaction dropped {dropped} records, kept {kept}, freed {freed} bytes");
                self.note(Level::Info, what);
                let done = self.entry(log).and_then(|entry| {
                    let key = (entry.name.topic.clone(), entry.name.partition);
                    Some((key, entry.log.as_ref()?.cleaned_to()))
                });
                self.dirs[dir].cleaned.extend(done);
                self.dirs[dir].cleaned_due = true;
            }
            Err(error) if error.kind == DiskErrorKind::Full => {
                self.note(Level::Warn, format!("{name}: no room to compact: {error}"));
            }
            Err(error) => self.disk_failed(dir, &error, inputs),
        }
    }
}
