//! The logs on real files. Everything the loop asks of storage goes through here; what may block goes to helper threads
//! and comes back as [`Done`].

mod answer;
mod carry;
mod claim;
mod clean;
mod close;
mod cut;
mod dirs;
mod done;
mod open;

pub use dirs::{Identity, LogDir, open_all};
pub use done::Done;

use crate::disk::{RealDisk, RealFile};
use crate::flusher::{CutLog, Round, Task};
use crate::helpers::Helpers;
use crate::mailbox::Mailbox;
use crate::metrics::LogFigures;
use kq::broker::META_LOG;
use kq::event::{Effect, Input, Level, LogName, Opened, StorageFault};
use kq::log::checkpoint::{CLEANED, HIGH_WATERMARKS, RECOVERY_POINTS};
use kq::log::{AppendBatch, Cut, Disk, DiskError, DiskErrorKind, DiskResult, Log, LogConfig};
use kq::types::{Epoch, FileRange, LogId, Millis, Offset, TopicId};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

/// From so many logs on a stop syncs their file system first.
const SYNC_TOGETHER_LOGS: usize = 64;
/// Checkpoints that there was no room for are written again after this, in milliseconds.
const AGAIN_MS: Millis = 1_000;
/// Recovered logs whose files stay open until they are synced; with more the file system is synced as a whole.
const HELD_FILES_LOGS_MAX: usize = 1024;

/// A log that was opened, or not.
pub struct OpenDone {
    log: LogId,
    generation: u32,
    name: String,
    topic_id: TopicId,
    dir: usize,
    result: DiskResult<(Log<RealDisk>, Opened)>,
    /// It had given way to one of another topic.
    taken_back: bool,
    notes: Vec<String>,
}

/// All logs.
pub struct Store {
    dirs: Vec<LogDir>,
    /// Configured directories that could not be used at the start.
    unusable: Vec<PathBuf>,
    entries: Vec<Option<Box<Entry>>>,
    /// Folders that are being moved away, and who waits for their names.
    deleting: BTreeMap<String, Vec<OpenRequest>>,
    /// The metadata are as new as the logs: one that lies where another topic's belongs is a deleted one's.
    knows_topics: bool,
    mailbox: Mailbox<Done>,
    /// Tasks of this pass, by directory.
    tasks: Vec<Vec<Task>>,
    /// Logs whose starts moved in this pass, by directory.
    moved: Vec<Vec<(LogId, u32, Offset)>>,
    /// Names of deleted logs that the checkpoints still mention, by directory.
    released: Vec<Vec<String>>,
    /// Those that the checkpoints could not be rid of, with their directories: that is tried again.
    unreleased: Vec<(usize, String)>,
    /// The same of starts that moved.
    unmoved: Vec<(usize, (LogId, u32, Offset))>,
    /// When.
    release_at: Option<Millis>,
    /// Folders of deleted logs, without files by now, by the names that they had.
    emptied: BTreeMap<String, String>,
    notes: Vec<(Level, String)>,
    /// When a removed segment's files may go.
    sweep_at: Option<Millis>,
    synced_since_checkpoint: bool,
    /// Recovered logs that wait for their first sync.
    held: usize,
    /// Logs that are being compacted, or copied to another directory.
    compacting: BTreeSet<LogId>,
    /// Logs that are nearly copied.
    carried: BTreeMap<LogId, carry::Carried>,
    /// Logs that are compacted, or wait for that, since when.
    cleaning: BTreeMap<LogId, Millis>,
    /// Logs that move, and the directory that they move to.
    copying: BTreeMap<LogId, usize>,
    cleaners: Helpers,
    /// Short ranges that were located in this pass, with their bytes.
    loaded: Vec<(FileRange, Vec<u8>)>,
    /// `log.cleaner.enable`.
    pub compaction_enabled: bool,
    /// The real path of each entry of `log.dirs`, resolved at the start: a cordoned disk may be one that hangs.
    pub real_paths: Vec<PathBuf>,
    /// The real paths of the directories that take no new logs.
    cordoned: Vec<PathBuf>,
    /// This node is not part of a cluster: nobody else has copies.
    pub is_alone: bool,
    /// By which records are old: what waits goes by another clock, which never turns back.
    pub clock: Millis,
}

struct Entry {
    generation: u32,
    name: LogName,
    dir: usize,
    log: Option<Log<RealDisk>>,
    /// Its start as the checkpoint has it: what it is opened again with, and what the checkpoint keeps meanwhile.
    start: Option<Offset>,
    /// Up to where it is on disk as the checkpoint has it, while it is being opened for the first time: a start that is broken
    /// off must not make the next one look through everything.
    point: Option<Offset>,
    /// A damaged log that ends at the first is to be on disk up to the second: that is not forgotten before it is written to.
    lacks: Option<(Offset, Offset)>,
    /// What recovery found, while it is not on disk yet: nobody may be shown it.
    held: Option<Box<Opened>>,
    /// A helper has its files: it is being opened or cut.
    away: bool,
    /// The directory that it moves to once that is over, or its compaction.
    wished: Option<usize>,
}

impl Entry {
    /// What the checkpoint is to say of a log that ends there and is on disk up to a point: damage is not forgotten.
    fn point_with(&self, end: Offset, point: Offset) -> Offset {
        self.lacks.filter(|lacks| lacks.0 == end).map_or(point, |lacks| lacks.1)
    }
}

/// [`Effect::Open`].
struct OpenRequest {
    log: LogId,
    generation: u32,
    name: LogName,
    dir: Option<usize>,
    config: Arc<LogConfig>,
    replay: bool,
    must_exist: bool,
}

/// A batch of a pass that is to be appended.
pub struct PendingAppend<'a> {
    /// The log.
    pub log: LogId,
    /// Its generation.
    pub generation: u32,
    /// The offset of the batch's first record.
    pub base_offset: Offset,
    /// The leader epoch.
    pub epoch: Epoch,
    /// The batch.
    pub batch: std::borrow::Cow<'a, [u8]>,
}

impl Store {
    /// A store over directories that [`open_all`] has opened.
    /// `unusable` are those that it could not open.
    pub fn new(dirs: Vec<LogDir>, unusable: Vec<PathBuf>, mailbox: Mailbox<Done>) -> Store {
        let count = dirs.len();
        Store {
            dirs,
            unusable,
            entries: Vec::new(),
            deleting: BTreeMap::new(),
            knows_topics: false,
            mailbox,
            tasks: (0..count).map(|_| Vec::new()).collect(),
            moved: vec![Vec::new(); count],
            released: vec![Vec::new(); count],
            unreleased: Vec::new(),
            unmoved: Vec::new(),
            release_at: None,
            emptied: BTreeMap::new(),
            notes: Vec::new(),
            sweep_at: None,
            synced_since_checkpoint: false,
            held: 0,
            compacting: BTreeSet::new(),
            carried: BTreeMap::new(),
            cleaning: BTreeMap::new(),
            copying: BTreeMap::new(),
            cleaners: Helpers::new("kqd-clean", 1),
            loaded: Vec::new(),
            compaction_enabled: true,
            real_paths: Vec::new(),
            cordoned: Vec::new(),
            is_alone: false,
            clock: 0,
        }
    }

    /// Takes over the broker's settings, at the start and whenever they change.
    pub fn configure(&mut self, settings: &kq::config::BrokerSettings) {
        self.compaction_enabled = settings.log_cleaner_enable;
        let dirs = settings.log_dirs.iter().zip(&self.real_paths);
        self.cordoned = dirs.filter(|(entry, _)| settings.is_cordoned(entry)).map(|(_, path)| path.clone()).collect();
    }

    /// Appends one log's batches of a pass in one write. `batches` all name the same log, in order.
    pub fn append<'a>(&mut self, now: Millis, batches: &[PendingAppend<'_>], inputs: &mut Vec<Input<'a>>) {
        let Some(PendingAppend { log, generation, base_offset, .. }) = batches.first() else { return };
        let (log, generation, base_offset) = (*log, *generation, *base_offset);
        let answer = |result| Input::Appended { log, generation, result };
        let (dir, open) = match self.ready(log, generation) {
            Ok(ready) => ready,
            Err(fault) => return inputs.push(answer(Err(fault))),
        };
        let before = open.end();
        if before != base_offset {
            // The batches were placed before the core heard of an append that failed.
            let message = format!("{} ends at {before}, not {base_offset}", open.name().dir_name());
            return inputs.push(answer(Err(StorageFault::new(message))));
        }
        let list: Vec<AppendBatch<'_>> = batches
            .iter()
            .map(|b| AppendBatch { base_offset: b.base_offset, epoch: b.epoch, bytes: &b.batch })
            .collect();
        let appended = match self.dirs[dir].begin() {
            Ok(()) => self.ready(log, generation).map(|(_, open)| open.append(now, &list)),
            Err(error) => Ok(Err(error)),
        };
        let appended = match appended {
            Ok(appended) => appended,
            Err(fault) => return inputs.push(answer(Err(fault))),
        };
        match appended {
            Ok(done) => {
                if done.rolled && log == META_LOG {
                    self.reserve_metadata();
                }
                inputs.push(answer(Ok(done)));
            }
            Err(error) => {
                inputs.push(answer(Err(storage_fault(&error))));
                // The core notes what it was answered; lack of space is nothing more than that.
                if error.kind != DiskErrorKind::Full {
                    self.disk_failed(dir, &error, inputs);
                }
            }
        }
    }

    /// Puts a log's files into the next round of its directory's flusher.
    pub fn sync(&mut self, log: LogId, generation: u32, inputs: &mut Vec<Input<'_>>) {
        match self.ready(log, generation) {
            Ok((_, open)) if open.recovery_point() == open.end() => {
                inputs.push(Input::Synced { log, generation, result: Ok(open.end()) });
            }
            Ok((dir, open)) => {
                let dirty = open.take_dirty();
                self.tasks[dir].push(Task::Sync { log, generation, dirty });
            }
            Err(fault) => inputs.push(Input::Synced { log, generation, result: Err(fault) }),
        }
    }

    /// Performs every effect on a log that is neither an append nor a sync. Others are ignored.
    pub fn perform(&mut self, now: Millis, effect: Effect<'_>, inputs: &mut Vec<Input<'_>>) {
        match effect {
            Effect::Open { log, generation, name, dir, config, replay, must_exist } => {
                self.open(now, OpenRequest { log, generation, name, dir, config, replay, must_exist }, inputs);
            }
            Effect::Carry { log, generation, dir } => self.carry(log, generation, dir),
            Effect::Settle { log, generation } => self.settle(now, log, generation, inputs),
            Effect::Delete { log } => self.delete(log),
            Effect::Configure { log, config } => {
                if let Some(open) = self.entry(log).and_then(|entry| entry.log.as_mut()) {
                    open.configure(config);
                }
            }
            Effect::Trim { log, generation, start } => match self.ready(log, generation) {
                Ok((dir, open)) => {
                    let start = open.trim(start);
                    // What was written down of the records that go is on disk before they are.
                    let dirty = open.is_dirty().then(|| open.take_dirty());
                    self.moved[dir].push((log, generation, start));
                    self.tasks[dir].extend(dirty.map(|dirty| Task::Sync { log, generation, dirty }));
                }
                Err(fault) => inputs.push(Input::Trimmed { log, generation, result: Err(fault) }),
            },
            Effect::Retain { log, generation, upto, tombstones } => {
                self.retain(now, log, generation, upto, tombstones, inputs)
            }
            Effect::SaveProducers { log, generation, offset, bytes } => {
                self.attempt(log, generation, inputs, |open| open.save_producers(offset, &bytes));
            }
            Effect::SaveEpochs { log, generation, epochs } => {
                if let Ok((_, open)) = self.ready(log, generation) {
                    open.save_epochs(epochs);
                }
            }
            Effect::Truncate { log, generation, to } => self.cut(now, log, generation, Cut::From(to), inputs),
            Effect::Restart { log, generation, start } => self.cut(now, log, generation, Cut::All(start), inputs),
            Effect::SaveHighWatermarks { offsets } => self.save_high_watermarks(&offsets),
            _ => {}
        }
    }

    /// Hands what this pass has collected to the flushers.
    pub fn hand_over(&mut self) {
        for dir in 0..self.dirs.len() {
            let (moved, released) = (std::mem::take(&mut self.moved[dir]), std::mem::take(&mut self.released[dir]));
            let starts_due = std::mem::take(&mut self.dirs[dir].starts_due);
            if starts_due || !moved.is_empty() || !released.is_empty() {
                let starts = self.starts_of(dir);
                self.tasks[dir].push(Task::Starts { starts, moved });
            }
            if std::mem::take(&mut self.dirs[dir].points_due) {
                let points = self.recovery_points_of(dir);
                self.tasks[dir].push(Task::Checkpoint(RECOVERY_POINTS, points));
            }
            if std::mem::take(&mut self.dirs[dir].cleaned_due) || !released.is_empty() {
                let cleaned = self.cleaned_of(dir);
                self.tasks[dir].push(Task::Checkpoint(CLEANED, cleaned));
            }
            if !released.is_empty() {
                // A later topic of the same name must not inherit what the checkpoints say of this one.
                let points = self.recovery_points_of(dir);
                self.tasks[dir].push(Task::Checkpoint(RECOVERY_POINTS, points));
                if self.forget_high_watermarks(dir, &released) {
                    let offsets = self.dirs[dir].high_watermarks.clone();
                    self.tasks[dir].push(Task::Checkpoint(HIGH_WATERMARKS, offsets));
                }
                self.tasks[dir].extend(released.into_iter().map(Task::Release));
            }
            if !self.tasks[dir].is_empty() {
                self.dirs[dir].flusher.add(self.tasks[dir].drain(..));
            }
        }
    }

    /// Takes in what a helper has finished. Rounds are handed back, for the metrics.
    pub fn done(&mut self, now: Millis, done: Done, inputs: &mut Vec<Input<'_>>) -> Option<Round> {
        match done {
            Done::Opened(done) => {
                let log = done.log;
                self.copying.remove(&log);
                self.opened(*done, inputs);
                self.carry_as_wished(log);
            }
            Done::Round(mut round) => {
                let cut = std::mem::take(&mut round.cut);
                self.round(now, &round, inputs);
                for (log, outcome) in cut {
                    self.was_cut(*log, outcome, inputs);
                }
                return Some(round);
            }
            Done::Carried(done) => self.carried(*done, inputs),
            Done::Compacted { log, generation, result } => {
                self.compacted(log, generation, result, inputs);
                self.carry_as_wished(log);
            }
            Done::ClearedAway { dir, name, gone: Ok(Some(gone)) } => self.moved_away(dir, &name, &gone),
            Done::ClearedAway { name, gone: Ok(None), .. } => self.name_is_free(now, &name, inputs),
            Done::ClearedAway { dir, name, gone: Err(error) } => {
                self.disk_failed(dir, &error, inputs);
                self.name_is_free(now, &name, inputs);
            }
            Done::Warmed { path, failure: Some(error), .. } => {
                // A read error does not take the last directory of a node alone out of service: its other records can be read.
                let may_fail = !self.is_alone || self.dirs.iter().filter(|dir| dir.online).count() > 1;
                if let Some(dir) = self.dirs.iter().position(|dir| path.starts_with(&dir.path)).filter(|_| may_fail) {
                    self.disk_failed(dir, &error, inputs);
                }
            }
            Done::Warmed { .. }
            | Done::Answer { .. }
            | Done::Resolved { .. }
            | Done::Ensemble(_)
            | Done::Note { .. } => {}
        }
        None
    }

    fn round(&mut self, now: Millis, round: &Round, inputs: &mut Vec<Input<'_>>) {
        self.synced_since_checkpoint |= !round.synced.is_empty();
        let fault = round.failure.as_ref().map(storage_fault);
        for (log, generation, end) in &round.synced {
            let (log, generation) = (*log, *generation);
            if let (None, Ok((_, open))) = (&fault, self.ready(log, generation)) {
                open.synced(*end);
            }
            let held = self.entry(log).filter(|entry| entry.generation == generation).and_then(|e| e.held.take());
            let result = fault.clone().map_or(Ok(()), Err);
            inputs.push(match held {
                Some(opened) => {
                    self.held -= 1;
                    Input::Opened { log, generation, result: result.map(|()| *opened) }
                }
                None => Input::Synced { log, generation, result: result.map(|()| *end) },
            });
        }
        for (name, gone) in &round.deleted {
            self.moved_away(round.dir, name, gone);
        }
        let unmoved = fault.or_else(|| round.checkpoint_failure.as_ref().map(storage_fault));
        for (log, generation, start) in &round.moved {
            let result = unmoved.clone().map_or(Ok(*start), Err);
            if let (Ok(start), Some(entry)) = (&result, self.entry(*log)) {
                entry.start = entry.start.max(Some(*start));
            }
            inputs.push(Input::Trimmed { log: *log, generation: *generation, result });
        }
        match (&round.failure, &round.checkpoint_failure) {
            // Whatever its kind: what was not synced may be lost, also when it was space that was missing.
            (Some(error), _) => {
                let error = DiskError { kind: DiskErrorKind::Io, ..error.clone() };
                self.disk_failed(round.dir, &error, inputs);
            }
            // A full disk may refuse the small checkpoint files: nothing was promised, nothing is lost.
            (None, Some(error)) => {
                self.dirs[round.dir].starts_missing = true;
                self.disk_failed(round.dir, error, inputs);
                if error.kind == DiskErrorKind::Full {
                    // What retention has taken out of the logs makes room. Where they begin now is written down then.
                    self.sweep_until(now, Millis::MAX, Some(round.dir), inputs);
                    self.unmoved.extend(round.moved.iter().map(|moved| (round.dir, *moved)));
                    self.try_again(now);
                }
            }
            (None, None) if !round.moved.is_empty() => self.sweep(now, inputs),
            (None, None) => {}
        }
        for name in &round.released {
            if self.dirs[round.dir].online && round.checkpoint_failure.is_some() {
                // The checkpoints still speak of the deleted log: a crash would take the next one of its name for that.
                self.unreleased.push((round.dir, name.clone()));
                self.try_again(now);
                continue;
            }
            if let Some(gone) = self.emptied.remove(name) {
                let disk = self.dirs[round.dir].disk.clone();
                self.dirs[round.dir].openers.run(move || drop(disk.remove_dir(&gone)));
            }
            self.name_is_free(now, name, inputs);
        }
    }

    /// What there was no room to write down is tried again, after a while.
    fn try_again(&mut self, now: Millis) {
        let at = *self.release_at.get_or_insert(now + AGAIN_MS);
        self.sweep_at = Some(self.sweep_at.map_or(at, |due| due.min(at)));
    }

    /// When [`Store::sweep`] has something to do; asked once.
    pub fn take_sweep_at(&mut self) -> Option<Millis> {
        self.sweep_at.take()
    }

    /// Whether anything was synced since the recovery points were last written.
    pub fn wants_checkpoint(&self) -> bool {
        self.synced_since_checkpoint
    }

    /// The file behind a range that was located in this pass.
    ///
    /// # Errors
    /// One line, when there is none any more.
    pub fn file_of(&mut self, range: &FileRange) -> Result<RealFile, String> {
        let entry = self.entries.get_mut(range.log.0 as usize).and_then(Option::as_mut);
        let Some(open) = entry.and_then(|entry| entry.log.as_mut()) else {
            return Err("the log is not open any more".into());
        };
        match open.file_of(range) {
            Ok(Some(file)) => Ok(file),
            Ok(None) => Err(format!("segment {} of {} is gone", range.segment, open.name().dir_name())),
            Err(error) => Err(error.what),
        }
    }

    /// Notes that came up since the last call.
    pub fn take_notes(&mut self) -> Vec<(Level, String)> {
        std::mem::take(&mut self.notes)
    }

    /// True when no directory is left.
    pub fn is_lost(&self) -> bool {
        self.dirs.iter().all(|dir| !dir.online)
    }

    /// What `/metrics` tells of each log.
    pub fn figures(&self) -> Vec<LogFigures> {
        let open = self.entries.iter().flatten().filter_map(|entry| Some((entry, entry.log.as_ref()?)));
        open.map(|(entry, log)| LogFigures {
            topic: entry.name.topic.clone(),
            partition: entry.name.partition,
            bytes: log.size_bytes(),
            offsets: (log.start(), log.end()),
        })
        .collect()
    }

    fn entry(&mut self, log: LogId) -> Option<&mut Entry> {
        self.entries.get_mut(log.0 as usize)?.as_deref_mut()
    }

    /// A log that can be worked with, and its directory.
    fn ready(&mut self, log: LogId, generation: u32) -> Result<(usize, &mut Log<RealDisk>), StorageFault> {
        let Some(entry) = self.entries.get_mut(log.0 as usize).and_then(Option::as_mut) else {
            return Err(StorageFault::new("the log is deleted"));
        };
        if entry.generation != generation {
            return Err(StorageFault::new(format!("{} was opened anew", entry.name.dir_name())));
        }
        if !self.dirs[entry.dir].online {
            return Err(StorageFault::new(format!("{} is out of service", self.dirs[entry.dir].path.display())));
        }
        match &mut entry.log {
            Some(open) => Ok((entry.dir, open)),
            None => Err(StorageFault::new(format!("{} is not open", entry.name.dir_name()))),
        }
    }

    fn attempt(
        &mut self,
        log: LogId,
        generation: u32,
        inputs: &mut Vec<Input<'_>>,
        work: impl FnOnce(&mut Log<RealDisk>) -> DiskResult<()>,
    ) {
        if let Ok((dir, open)) = self.ready(log, generation)
            && let Err(error) = work(open)
        {
            self.disk_failed(dir, &error, inputs);
        }
    }

    /// An operation failed. Lack of space passes; anything else takes the directory out of service.
    fn disk_failed(&mut self, dir: usize, error: &DiskError, inputs: &mut Vec<Input<'_>>) {
        self.note(Level::Error, error.what.clone());
        if error.kind == DiskErrorKind::Io && self.dirs[dir].online {
            self.dirs[dir].fail();
            let path = self.dirs[dir].path.display();
            let message =
                format!("{path} is out of service until the next start (hint: check the disk, then restart kqd)");
            self.note(Level::Error, message);
            inputs.push(Input::DirFailed { dir });
        }
    }

    fn note(&mut self, level: Level, message: String) {
        self.notes.push((level, message));
    }
}

/// What the core is told of a disk error.
fn storage_fault(error: &DiskError) -> StorageFault {
    StorageFault { passes: error.kind == DiskErrorKind::Full, ..StorageFault::new(error.what.clone()) }
}
