//! [`StorageManager`]: all partition logs of a node, across its log directories.
//!
//! The manager carries out the node's storage effects. Lookups that only touch the page cache are done at once, and so
//! are appends unless the driver calls [`StorageManager::use_writers`]. Work that may block is returned as a [`Job`]: the
//! daemon runs jobs on threads, and the simulator runs them after seeded delays and may crash between any two.
//!
//! A driver repeats these steps:
//!
//! 1. [`StorageManager::submit`] each effect, then [`StorageManager::end_pass`].
//! 2. Drain [`StorageManager::output`]: start the jobs, step the node with the inputs, and write the log events.
//! 3. Pass each job's result to [`StorageManager::complete`], and call [`StorageManager::tick`] at [`StorageManager::deadline`].

mod append;
mod balance;
mod batch;
mod checkpoint;
mod cleaner;
mod compaction;
mod context;
mod delete;
mod detach;
mod dir;
mod flush;
mod hold;
mod invariants;
mod job;
mod log_checkpoints;
mod lookup;
mod loss;
mod monitoring;
mod moves;
mod open;
mod probe;
mod query;
mod read_job;
mod recover;
mod reserve;
mod roll;
mod routing;
mod scrub;
mod set_aside;
mod shutdown;
mod start_reasons;
mod strays;
mod sweep;
#[cfg(test)]
mod tests;
mod truncate;
mod wal;
mod watch;
mod write;

pub use append::Pass;
pub use batch::SharedBytes;
pub use dir::LogDir;
pub use job::{Job, JobResult, Worker, WriteInfo};
pub use monitoring::MetricsCursor;

use crate::change_log::ChangeLog;
use crate::config::BrokerSettings;
use crate::event::{Level, LogName, Opened, QueryResult, StorageError};
use crate::flow::Tuning;
use crate::log::{Disk, DiskError, DiskErrorKind, DiskResult, Log, Truncation, WholeLog};
use crate::removal::{Cause, LogStart};
use crate::step::{Effect, Input};
use crate::types::{FileRange, LogId, Millis, Offset, Partition};
use context::cx;
use job::{Outcome, Work};
use open::OpenRequest;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// What the driver has to do next.
pub struct StorageOutput<D: Disk> {
    /// Completions for the node, in order.
    pub inputs: Vec<Input<'static>>,
    /// Blocking work, in order.
    pub jobs: Vec<Job<D>>,
    pub log_events: Vec<(Level, String)>,
}

/// Counters since startup.
#[derive(Clone, Copy, Debug, Default)]
pub struct StorageCounters {
    pub batches_appended: u64,
    pub append_writes: u64,
}

/// See the [module documentation](self).
pub struct StorageManager<D: Disk> {
    dirs: Vec<LogDir<D>>,
    /// Configured directories that could not be used at startup.
    unusable_dirs: Vec<PathBuf>,
    /// The real path of each entry of `log.dirs`, resolved once: a cordoned disk may be one that hangs.
    real_paths: Vec<PathBuf>,
    /// Indexed by [`LogId`].
    entries: Vec<Option<Box<Entry<D>>>>,
    /// Partition directories that are being deleted, with the open requests that wait for each name.
    deleting: BTreeMap<String, Vec<OpenRequest>>,
    /// The emptied directory of each deleted log, by its former name. It is removed once no checkpoint mentions the log.
    emptied: BTreeMap<String, String>,
    /// The logs that are set aside before their deletion, by name.
    setting_aside: BTreeMap<String, WholeLog>,
    /// The metadata is at least as new as the logs, so a directory with another topic ID belongs to no live topic.
    metadata_is_current: bool,
    /// Number of recovered logs that wait for their first sync.
    awaiting_sync: usize,
    /// Logs whose segments a job is reading, for compaction or for a move. A log has one such job at a time.
    busy: BTreeSet<LogId>,
    cleaner: compaction::Cleaner<D>,
    scrubber: scrub::Scrubber,
    moves: moves::Moves<D>,
    healing: crate::config::HealingSettings,

    /// Short ranges that were read while they were located in this pass.
    loaded: Vec<(FileRange, Vec<u8>)>,
    holds: hold::Holds<D>,
    watch: watch::Watch,
    /// Appends and index writes are jobs.
    uses_writers: bool,
    wal_limits: wal::Limits,
    tuning: Tuning,
    copies: crate::log::CopyRing,
    /// `None` if the node takes no log checkpoints.
    checkpoint_interval_bytes: Option<u64>,
    timers: Timers,
    /// No other node has replicas.
    is_standalone: bool,
    /// No other node has the metadata, and the operator has not accepted a loss of it.
    refuses_damaged_metadata: bool,
    /// Why the end of a damaged metadata log is set aside.
    metadata_cause: Cause,
    /// The clock that record timestamps are compared with. Delays use the monotonic `now` instead.
    record_clock: Millis,
    counters: StorageCounters,
    changes: ChangeLog,
    out: StorageOutput<D>,
}

struct Timers {
    checkpoint_delay_ms: Millis,
    checkpoint_at: Option<Millis>,
    /// When the files of deleted segments may be removed.
    sweep_at: Option<Millis>,
    /// When checkpoints that failed on a full disk are written again.
    retry_at: Option<Millis>,
    /// When a roll may have held appends for too long.
    roll_at: Option<Millis>,
}

struct Entry<D: Disk> {
    generation: u32,
    name: LogName,
    dir: usize,
    log: Option<Log<D>>,
    /// The checkpointed log start offset. The log is reopened with it, and the checkpoint keeps it meanwhile.
    start: Option<Offset>,
    /// `None` until the log has been open.
    start_reason: Option<LogStart>,
    /// The recovery point that the checkpoint keeps while the log is not open, so that an interrupted startup does not
    /// make the next one scan the whole log.
    recovery_point: Option<Offset>,
    /// For a log that lost flushed data: its end offset, and the recovery point that proves the loss. The checkpoint
    /// keeps that recovery point until the log is written to.
    missing_range: Option<(Offset, Offset)>,
    /// The loss of `missing_range` is neither repaired nor accepted.
    keeps_loss: bool,
    /// The result of recovery, withheld from the node until the recovered data is on disk.
    unsynced_recovery: Option<Box<Opened>>,
    /// The checkpoint on disk has a recovery point above 0, so a start would notice that the log's directory is missing.
    is_checkpointed: bool,
    /// A job is opening, truncating or promoting the log.
    in_job: bool,
    /// The source directory, while the log is being promoted in `dir`. The other one, if that ended in a disk error.
    leaving: Option<usize>,
    /// Counts the promotions, which reopen the log within a generation.
    promotions: u32,
    /// The target of a move that starts once the current job is done.
    deferred_move: Option<usize>,
}

impl<D: Disk> StorageManager<D> {
    /// `real_paths` has the canonical path of each entry of `log.dirs`; `unusable_dirs` are those that did not load.
    pub fn new(
        dirs: Vec<LogDir<D>>,
        unusable_dirs: Vec<PathBuf>,
        real_paths: Vec<PathBuf>,
        settings: &BrokerSettings,
    ) -> Self {
        let mut manager = StorageManager {
            watch: watch::Watch::new(dirs.len()),
            dirs,
            unusable_dirs,
            real_paths,
            entries: Vec::new(),
            deleting: BTreeMap::new(),
            emptied: BTreeMap::new(),
            setting_aside: BTreeMap::new(),
            metadata_is_current: false,
            awaiting_sync: 0,
            busy: BTreeSet::new(),
            cleaner: compaction::Cleaner::default(),
            scrubber: scrub::Scrubber::default(),
            moves: moves::Moves::new(),
            healing: settings.healing,

            loaded: Vec::new(),
            holds: hold::Holds::default(),
            uses_writers: false,
            checkpoint_interval_bytes: None,
            wal_limits: wal::Limits { total_bytes: settings.write_ahead_max_bytes },
            tuning: Tuning::DEFAULT,
            copies: Default::default(),
            timers: Timers {
                checkpoint_delay_ms: settings.checkpoint_delay_ms,
                checkpoint_at: None,
                sweep_at: None,
                retry_at: None,
                roll_at: None,
            },
            is_standalone: !settings.cluster.is_cluster(),
            refuses_damaged_metadata: false,
            metadata_cause: Cause::Damage,
            record_clock: 0,
            counters: StorageCounters::default(),
            changes: ChangeLog::default(),
            out: StorageOutput { inputs: Vec::new(), jobs: Vec::new(), log_events: Vec::new() },
        };
        manager.configure(settings);
        for dir in 0..manager.dirs.len() {
            // An empty round marks the directory as in use. Startup continues meanwhile: reading needs no mark.
            manager.start_flush(dir);
            if let logs @ 1.. = manager.dirs[dir].replayed.logs {
                let path = manager.dirs[dir].path.display();
                manager.report(Level::Info, format!("replayed the write-ahead log in {path} for {logs} partitions"));
            }
            for warning in std::mem::take(&mut manager.dirs[dir].replayed.warnings) {
                let path = manager.dirs[dir].path.display();
                manager.report(Level::Warn, format!("the write-ahead log in {path} {warning}"));
            }
            if manager.dirs[dir].replayed.is_damaged {
                let message = format!(
                    "the write-ahead log in {} is damaged, so any partition there may have lost its last records; those \
                     with other replicas copy them from there (hint: check the disk, and never delete write-ahead.* files)",
                    manager.dirs[dir].path.display()
                );
                manager.report(Level::Error, message);
            }
            for removal in std::mem::take(&mut manager.dirs[dir].leftovers) {
                manager.spawn(Worker::Recovery(dir), Work::Remove(removal));
            }
        }
        manager
    }

    /// Applies the broker settings, at startup and after each change.
    pub fn configure(&mut self, settings: &BrokerSettings) {
        self.watch.configure(settings);
        self.cleaner.configure(settings);
        self.scrubber.configure(self.dirs.len(), settings);
        for dir in &mut self.dirs {
            let mut entries = settings.log_dirs.iter().zip(&self.real_paths);
            dir.cordoned = entries.any(|(entry, path)| *path == dir.path && settings.is_cordoned(entry));
        }
        self.moves.configure(settings);
        self.healing = settings.healing;
    }

    /// For a node that has the only copy of the metadata.
    pub(crate) fn guard_metadata(&mut self, accepts_damage: bool) {
        self.refuses_damaged_metadata = !accepts_damage;
        self.metadata_cause = if accepts_damage { Cause::DamagedMetadata } else { Cause::Damage };
    }

    /// Replaces `log.flush.offset.checkpoint.interval.ms`.
    pub fn set_checkpoint_delay(&mut self, delay_ms: Millis) {
        self.timers.checkpoint_delay_ms = delay_ms;
    }

    pub fn set_tuning(&mut self, tuning: Tuning) {
        self.tuning = tuning;
    }

    /// Lets the small loads of a simulation reach log checkpoints.
    pub fn scale_checkpoint_interval(&mut self) {
        self.checkpoint_interval_bytes =
            self.checkpoint_interval_bytes.and(Some(log_checkpoints::SCALED_INTERVAL_BYTES));
    }

    /// Replaces `log.write.ahead.max.bytes`, before the first append.
    pub fn limit_write_ahead_log(&mut self, bytes: u64) {
        self.wal_limits.total_bytes = bytes;
    }

    /// Sets the time that retention and compaction compare record timestamps with.
    pub fn set_record_clock(&mut self, clock: Millis) {
        self.record_clock = clock;
    }

    /// Carries out a storage effect, and returns any other effect. Appends and syncs are collected in `pass`.
    pub fn submit<'a>(&mut self, now: Millis, effect: Effect<'a>, pass: &mut Pass<'a>) -> Option<Effect<'a>> {
        match effect {
            Effect::Append { log, generation, base_offset, epoch, batch } => {
                let batch = batch::BatchBytes::Plain(batch);
                pass.appends.push(batch::PendingAppend { log, generation, base_offset, epoch, batch });
            }
            Effect::Sync { log, generation } => pass.syncs.push((log, generation)),
            Effect::Checkpoint { log, generation, checkpoint, high_watermark, is_urgent } => {
                self.add_checkpoint(now, (log, generation), checkpoint, high_watermark, is_urgent);
            }
            Effect::Scrub(command) => {
                self.scrubber.on_command(cx!(self), now, *command);
                self.run_scrubber(now);
            }
            Effect::SetAside(command) => self.on_set_aside_command(now, *command),
            Effect::Process { token, job } => self.spawn(Worker::Validator, job::Work::Process { token, job }),
            Effect::Query { token, question } => self.query(now, token, question),
            Effect::FindRecord { token, log, search } => self.find_record(token, log, *search),
            Effect::Retain { log, generation, cleanup, tombstones }
                if self.postpone_cleanup(log, generation, cleanup, tombstones) => {}
            Effect::Settings { ref settings } => {
                self.configure(settings);
                self.run_cleaner(now);
                self.scrubber.wake(now);
                self.run_scrubber(now);
                return Some(effect);
            }
            Effect::Remote(mut job) => {
                if let Some((log, generation)) = job.log {
                    self.write_appends(now, pass);
                    job.set_snapshot(self.open_log(log, generation).ok().map(|(_, open)| open.export()));
                }
                return Some(Effect::Remote(job));
            }
            Effect::Reply { .. }
            | Effect::Source(_)
            | Effect::Telemetry(_)
            | Effect::AwaitSent { .. }
            | Effect::Admit { .. }
            | Effect::Close { .. }
            | Effect::Redispatch { .. }
            | Effect::Peer { .. }
            | Effect::Send { .. }
            | Effect::ZooKeeper(_)
            | Effect::Log { .. }
            | Effect::Fatal { .. }
            | Effect::Stopped => return Some(effect),
            _ => {
                // Every other operation must see the appends that came before it.
                self.write_appends(now, pass);
                let other = self.change_or_hold(now, effect);
                self.run_cleaner(now);
                return other;
            }
        }
        None
    }

    fn change_log<'a>(&mut self, now: Millis, effect: Effect<'a>) -> Option<Effect<'a>> {
        match effect {
            Effect::Open { log, generation, name, dir, config, replay, must_exist } => {
                self.open(
                    now,
                    OpenRequest { log, generation, name, dir, config, replay, must_exist, searched: Vec::new() },
                );
            }
            Effect::CopyToFutureLog { log, generation, dir } => self.moves.start(cx!(self), log, generation, dir),
            Effect::RelieveDir { dir } => self.moves.relieve_dir(cx!(self), now, dir),
            Effect::PromoteFutureLog { log, generation } => self.moves.promote_future_log(cx!(self), log, generation),
            Effect::Configure { log, config } => self.moves.configure_log(cx!(self), log, config),
            Effect::Trim { log, generation, trim } => self.advance_log_start(log, generation, trim),
            Effect::KeepLoss { log } => self.keep_loss(log),
            Effect::ForgetLoss { log } => self.forget_loss(log),
            Effect::MarkOlderRecords { log, are_kept } => self.mark_older_records(log, are_kept),
            Effect::SaveDirEpoch { dir, epoch } => self.save_dir_epoch(dir, epoch),
            Effect::Retain { log, generation, cleanup, tombstones } => {
                self.clean(now, log, generation, cleanup, tombstones)
            }
            Effect::SaveProducers { log, generation, offset, bytes } => {
                self.save_producers(now, log, generation, offset, bytes);
            }
            Effect::SaveEpochs { log, generation, epochs } => {
                if let Ok((_, open)) = self.open_log(log, generation) {
                    open.save_epochs(epochs);
                }
            }
            Effect::Truncate { log, generation, to, removal } => {
                self.truncate(now, log, generation, Truncation::From(to), None, removal)
            }
            Effect::Restart { log, generation, start, seed, removal } => {
                self.truncate(now, log, generation, Truncation::All(start), seed.map(|seed| *seed), removal)
            }
            Effect::SaveHighWatermarks { offsets } => self.save_high_watermarks(&offsets),
            other => return Some(other),
        }
        None
    }

    /// Takes the result of a job.
    pub fn complete(&mut self, now: Millis, result: JobResult<D>) {
        self.holds.now = now;
        match result.0 {
            Outcome::Opened(result) => self.opened(*result),
            Outcome::Foreign { dir, request } => self.found_foreign(now, dir, request),
            Outcome::Flushed(result) => {
                self.flushed(now, *result);
                self.queue_synced_logs(now);
            }
            // Most completions are writes, so they skip the cleaner and the other directories.
            Outcome::Written { dir, log, id } if self.holds.has_only_appends(log) => {
                self.job_done(now, log, id);
                return self.start_due_flush(dir);
            }
            Outcome::Written { log, id, .. } | Outcome::Rolled { log, id } => self.job_done(now, log, id),
            Outcome::WriteAhead(done) => self.write_ahead_job_done(now, *done),
            Outcome::CheckpointStored { dir, log, result } => self.log_checkpoint_stored(now, dir, log, result),
            Outcome::Truncated(log, result) => self.truncated(log, result),
            Outcome::Copied(future) => self.moves.copied(cx!(self), *future),
            Outcome::CopyPaused(job) => self.moves.copy_paused(cx!(self), now, job),
            Outcome::Space(sample) => self.space_job_done(now, sample),
            Outcome::Compacted(result) => self.compaction_stepped(now, *result),
            Outcome::Scrubbed(job) => self.scrub_job_done(now, *job),
            Outcome::Discarded { dir, name, renamed, warning } => {
                self.report_set_aside(dir, warning);
                self.discarded(now, dir, &name, renamed);
            }
            Outcome::Processed { token, result } => self.out.inputs.push(Input::Processed { token, result }),
            Outcome::Answer { token, answer } => self.answer(token, answer),
            Outcome::Read { token, range, result } => {
                if let Err(error) = &result {
                    self.report_failed_read(error);
                    self.scrubber.suspect_damage(cx!(self), range.log, range.segment..range.segment);
                }
                self.answer(token, QueryResult::Content(result));
            }
            Outcome::SetAside(event) => self.on_set_aside_job(*event),
            Outcome::LookedUp(lookup) => self.looked_up(now, *lookup),
            Outcome::Warnings(warnings) => warnings.into_iter().for_each(|warning| self.report(Level::Warn, warning)),
        }
        self.run_cleaner(now);
        self.run_scrubber(now);
        self.run_write_ahead_jobs(now);
        self.start_flushes();
    }

    /// When [`StorageManager::tick`] is due.
    pub fn deadline(&self) -> Option<Millis> {
        [self.timers.checkpoint_at, self.timers.sweep_at, self.timers.retry_at, self.changes.deadline()]
            .into_iter()
            .flatten()
            .chain(self.timers.roll_at)
            .chain(self.watch.check_at)
            .chain(self.moves.deadline())
            .chain(self.dirs.iter().filter_map(|dir| dir.reserve.sample_at))
            .chain(self.dirs.iter().filter_map(|dir| dir.log_checkpoints.deadline()))
            .chain(self.cleaner.deadline())
            .chain(self.scrubber.deadline())
            .chain(self.dirs.iter().filter(|dir| dir.online).filter_map(|dir| dir.wal.deadline()))
            .chain(self.dirs.iter().filter_map(|dir| dir.gathering.deadline(&self.tuning.gather)))
            .min()
    }

    /// Writes checkpoints and removes deleted segments, as far as that is due.
    pub fn tick(&mut self, now: Millis) {
        self.holds.now = now;
        self.postpone_slow_rolls(now);
        self.check_dirs(now);
        if self.timers.checkpoint_at.take_if(|at| *at <= now).is_some() {
            self.checkpoint_recovery_points();
            self.choose_log_checkpoints();
        }
        self.store_due_log_checkpoints(now);
        if self.timers.retry_at.take_if(|at| *at <= now).is_some() {
            self.retry_checkpoints();
        }
        self.sample_due_space(now);
        self.moves.pace(cx!(self), now);
        if self.timers.sweep_at.is_some_and(|at| at <= now) {
            self.sweep(now, now, None);
        }
        self.run_cleaner(now);
        self.run_scrubber(now);
        self.run_write_ahead_jobs(now);
        self.run_gathered_syncs(now);
        self.out.log_events.extend(self.changes.take(now));
        self.start_flushes();
    }

    pub fn output(&mut self) -> &mut StorageOutput<D> {
        &mut self.out
    }

    /// Reports that the driver failed to read a segment file.
    pub fn read_failed(&mut self, path: &Path, error: &DiskError) {
        if error.kind == DiskErrorKind::Damaged {
            return self.scrubber.suspect_segment(cx!(self), path);
        }
        // The last directory of a standalone node stays online: its other records can still be read.
        let may_fail = !self.is_standalone || self.dirs.iter().filter(|dir| dir.serves_partitions()).count() > 1;
        if may_fail && let Some(dir) = self.dirs.iter().position(|dir| path.starts_with(&dir.path)) {
            self.disk_failed(dir, error);
        }
    }

    pub fn all_dirs_offline(&self) -> bool {
        self.dirs.iter().all(|dir| !dir.serves_partitions())
    }

    /// The path of each configured directory, and whether it is online.
    pub fn dir_states(&self) -> impl Iterator<Item = (&Path, bool)> {
        let loaded = self.dirs.iter().map(|dir| (dir.path.as_path(), dir.online));
        loaded.chain(self.unusable_dirs.iter().map(|path| (path.as_path(), false)))
    }

    /// Every open log, with the index of its directory.
    pub fn logs(&self) -> impl Iterator<Item = (LogId, usize, &Log<D>)> {
        self.logs_from(LogId(0))
    }

    /// As [`StorageManager::logs`], from `first` on.
    pub fn logs_from(&self, first: LogId) -> impl Iterator<Item = (LogId, usize, &Log<D>)> {
        context::logs_from(&self.entries, first)
    }

    /// An open log, for reading.
    pub fn log_mut(&mut self, log: LogId) -> Option<&mut Log<D>> {
        self.entry(log)?.log.as_mut()
    }

    pub fn counters(&self) -> StorageCounters {
        self.counters
    }

    /// Panics if a write-ahead log breaks one of its rules. It waits for the flushers, so only tests call it.
    pub fn check_invariants(&self) {
        self.dirs.iter().for_each(|dir| flush::Flusher::check_invariants(&dir.flusher));
    }

    fn entry(&mut self, log: LogId) -> Option<&mut Entry<D>> {
        self.entries.get_mut(log.0 as usize)?.as_deref_mut()
    }

    fn entries_in(&self, dir: usize) -> impl Iterator<Item = &Entry<D>> {
        self.entries.iter().flatten().map(|entry| &**entry).filter(move |entry| entry.dir == dir)
    }

    /// A log and its directory, if that generation of it is open and online.
    fn open_log(&mut self, log: LogId, generation: u32) -> Result<(usize, &mut Log<D>), StorageError> {
        context::open_log(&mut self.entries, &self.dirs, log, generation)
    }

    /// Logs a disk error. An IO error also takes the directory offline; a full disk does not.
    fn disk_failed(&mut self, dir: usize, error: &DiskError) {
        self.report(Level::Error, error.what.clone());
        self.sample_space_after(dir, error);
        if error.kind == DiskErrorKind::Io && self.dirs[dir].online {
            self.take_dir_offline(dir);
            let path = self.dirs[dir].path.display();
            let message =
                format!("log directory {path} is offline until restart (hint: check the disk, then restart kqd)");
            self.report(Level::Error, message);
            self.out.inputs.push(Input::DirFailed { dir });
        }
    }

    fn spawn(&mut self, worker: Worker, work: Work<D>) {
        self.out.jobs.push(Job { worker, work });
    }

    fn report(&mut self, level: Level, message: String) {
        self.out.log_events.push((level, message));
    }
}

/// A log's key in the checkpoint files.
fn checkpoint_key(name: &LogName) -> (String, Partition) {
    (name.topic.clone(), name.partition)
}

fn storage_error(error: &DiskError) -> StorageError {
    StorageError { passes: error.kind == DiskErrorKind::Full, ..StorageError::new(error.what.clone()) }
}

/// A log that was deleted or moved to another directory meanwhile has nothing left to sync here.
fn ignore_missing(result: DiskResult<()>) -> DiskResult<()> {
    result.or_else(|error| if error.kind == DiskErrorKind::NotFound { Ok(()) } else { Err(error) })
}
