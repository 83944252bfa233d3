//! [`StorageManager`]: all partition logs of a node, across its log directories.
//!
//! Begin with `routing.rs`, which passes each effect to a part.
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
//!
//! The manager only routes. It lends the logs, their directories and their queued operations to one part at a time, as
//! a `context::Cx`. A part may read another part, but never changes one: it returns what has to happen next, and
//! `routing` passes that on. A step with no state of its own, such as a sync, a roll or a truncation, is a function of
//! the `Cx`.
//!
//! State for each directory or log lies in its [`LogDir`] or `logs::Entry`, in types with private fields, and the `Cx`
//! lends it to each part. So a directory's checkpoint state is shared: the parts that open, truncate, move or delete a
//! log all change it, but only through its named transitions. Any part may also queue a task for the flusher.
//!
//! | Part | Decides |
//! |---|---|
//! | `open::Opener` | In which directory a log is opened, and how much of it is recovered |
//! | `append::Appender` | Which batches form a write |
//! | `reads::Reads` | Whether a query is answered at once, needs a job, or waits |
//! | `checkpoint::Checkpoints` | When the recovery points are recorded |
//! | `compaction::Cleaner` | When retention and compaction run |
//! | `sweep::Sweeper` | When the files of deleted segments are removed |
//! | `delete::Deletions` | When the name of a deleted log is free again |
//! | `moves::Moves` | When a log is copied to another directory, and replaced by the copy |
//! | `scrub::Scrubber` | Which segments are checked for damage |
//! | `watch::Watch` | Whether a directory is stalled |

#![warn(unreachable_pub)]

mod aborts;
mod append;
mod balance;
mod batch;
mod checkpoint;
mod compaction;
mod context;
mod delete;
mod detach;
mod dir;
mod flush;
mod in_flight;
mod invariants;
mod inventory;
mod job;
mod log_checkpoints;
mod logs;
mod lookup;
mod loss;
mod monitoring;
mod moves;
mod offset_checkpoints;
mod open;
mod probe;
mod read_job;
mod reads;
mod recover;
mod reserve;
mod retention;
mod roll;
mod routing;
mod scrub;
mod set_aside;
mod shutdown;
mod start_reasons;
mod strays;
mod suspects;
mod sweep;
mod sync;
#[cfg(test)]
mod tests;
mod truncate;
mod wal;
mod watch;
mod write;

pub use append::Pass;
pub use batch::SharedBytes;
pub use dir::LogDir;
pub use job::{Job, JobResult, Worker};
pub use monitoring::MetricsCursor;

use compaction::CleanRequest;
use context::{Options, cx};
use job::{Outcome, Work};
use kq_base::event::{Level, LogName, StorageError};
use kq_base::limits::MemoryLimit;
use kq_base::types::{FileRange, LogId, Millis};
use kq_config::BrokerSettings;
use kq_flow::Tuning;
use kq_log::{DirEpoch, Disk, DiskError, DiskErrorKind, DiskResult, Log};
use kq_step::{Effect, Input};
use offset_checkpoints::CheckpointKey;
use reads::parts;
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
    // The state that the parts share.
    logs: logs::Logs<D>,
    dirs: Vec<LogDir<D>>,
    in_flight: in_flight::InFlightJobs<D>,
    suspects: suspects::Suspects,
    options: Options,
    out: StorageOutput<D>,

    // The parts.
    opener: open::Opener,
    appender: append::Appender,
    reads: reads::Reads<D>,
    checkpoints: checkpoint::Checkpoints,
    cleaner: compaction::Cleaner<D>,
    sweeper: sweep::Sweeper,
    deletions: delete::Deletions,
    moves: moves::Moves<D>,
    scrubber: scrub::Scrubber,
    watch: watch::Watch,

    /// The real path of each entry of `log.dirs`, resolved once: a cordoned disk may be one that hangs.
    real_paths: Vec<PathBuf>,
    /// No other node has replicas.
    is_standalone: bool,
}

/// Startup and settings.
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
            logs: logs::Logs::new(),
            dirs,
            in_flight: in_flight::InFlightJobs::default(),
            suspects: suspects::Suspects::default(),
            options: Options {
                healing: settings.healing,
                tuning: Tuning::DEFAULT,
                wal_limits: wal::Limits { total_bytes: settings.write_ahead_max_bytes },
                uses_writers: false,
                watches_dirs: false,
                checkpoint_interval_bytes: None,
                record_clock: 0,
                unusable_dirs,
            },
            out: StorageOutput { inputs: Vec::new(), jobs: Vec::new(), log_events: Vec::new() },
            opener: open::Opener::new(),
            appender: append::Appender::default(),
            reads: reads::Reads::new(),
            checkpoints: checkpoint::Checkpoints::new(settings.checkpoint_delay_ms),
            cleaner: compaction::Cleaner::default(),
            sweeper: sweep::Sweeper::default(),
            deletions: delete::Deletions::default(),
            moves: moves::Moves::new(),
            scrubber: scrub::Scrubber::default(),
            real_paths,
            is_standalone: !settings.cluster.is_cluster(),
        };
        manager.configure(settings);
        for dir in 0..manager.dirs.len() {
            // An empty round does the directory's first write. Startup continues meanwhile: reads do not depend on it.
            manager.start_flush(dir);
            let cx = cx!(manager);
            let state = &mut cx.dirs[dir];
            cx.out.log_events.extend(state.replayed.take_log_events(&state.path));
            manager.deletions.resume(cx, dir);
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
        self.options.healing = settings.healing;
    }

    /// Returns appends and index writes as jobs from now on, instead of doing them at once. The driver must start a job
    /// that has [`Job::as_write`] on a thread for writes, whatever its worker.
    ///
    /// Appends then wait in memory for as long as their disk stalls. The driver must limit the memory of the buffers
    /// that it [shares](Pass::share), and [`StorageManager::unshared_bytes`].
    pub fn use_writers(&mut self) {
        self.options.uses_writers = true;
    }

    /// Reports [`Input::CheckpointDue`] from now on.
    pub fn use_log_checkpoints(&mut self) {
        self.options.checkpoint_interval_bytes = Some(log_checkpoints::INTERVAL_BYTES);
    }

    /// Enables background scrubs. `seed` decides the order of the logs, which should differ between replicas.
    pub fn use_scrubber(&mut self, seed: u64) {
        self.scrubber.start(cx!(self), seed);
    }

    /// Probes the directories from the next tick on, and reports [`Input::DirHealth`] and [`Input::LogSizes`].
    pub fn watch_dirs(&mut self) {
        self.options.watches_dirs = true;
        self.watch.start(cx!(self));
    }

    /// For a node that has the only copy of the metadata.
    pub fn guard_metadata(&mut self, accepts_damage: bool) {
        self.opener.guard_metadata(accepts_damage);
    }

    pub fn set_memory_limit(&mut self, limit: MemoryLimit) {
        self.watch.set_memory_limit(limit);
    }

    /// Replaces `log.flush.offset.checkpoint.interval.ms`.
    pub fn set_checkpoint_delay(&mut self, delay_ms: Millis) {
        self.checkpoints.set_delay(delay_ms);
    }

    pub fn set_tuning(&mut self, tuning: Tuning) {
        self.options.tuning = tuning;
    }

    /// Lets the small loads of a simulation reach log checkpoints.
    pub fn scale_checkpoint_interval(&mut self) {
        self.options.checkpoint_interval_bytes =
            self.options.checkpoint_interval_bytes.and(Some(log_checkpoints::SCALED_INTERVAL_BYTES));
    }

    /// Replaces `log.write.ahead.max.bytes`, before the first append.
    pub fn limit_write_ahead_log(&mut self, bytes: u64) {
        self.options.wal_limits.total_bytes = bytes;
    }

    /// Sets the time that retention and compaction compare record timestamps with.
    pub fn set_record_clock(&mut self, clock: Millis) {
        self.options.record_clock = clock;
    }

    /// Call once, when the node becomes ready: its metadata is now at least as new as its logs.
    pub fn metadata_caught_up(&mut self) {
        self.opener.metadata_caught_up();
        strays::find_strays(cx!(self));
    }

    /// Renames every log that the node has not opened. For `--accept-damaged-metadata`: the metadata may have lost
    /// their topics, and a new topic of the same name must not replace them. Blocks.
    pub fn rename_unopened_logs(&mut self) {
        strays::rename_unopened_logs(cx!(self));
    }
}

/// The driver's loop.
impl<D: Disk> StorageManager<D> {
    /// Carries out a storage effect, and returns any other effect. Appends and syncs are collected in `pass`.
    pub fn submit<'a>(&mut self, now: Millis, effect: Effect<'a>, pass: &mut Pass<'a>) -> Option<Effect<'a>> {
        match effect {
            Effect::Append { log, generation, base_offset, epoch, batch } => {
                let batch = batch::BatchBytes::Plain(batch);
                pass.appends.push(batch::PendingAppend { log, generation, base_offset, epoch, batch });
            }
            Effect::Sync { log, generation } => pass.syncs.push((log, generation)),
            Effect::Checkpoint { log, generation, checkpoint, high_watermark, is_urgent } => {
                let cx = cx!(self);
                self.checkpoints.add_log_checkpoint(cx, now, (log, generation), checkpoint, high_watermark, is_urgent);
            }
            Effect::Scrub(command) => {
                self.scrubber.on_command(cx!(self), now, *command);
                self.scrubber.run(cx!(self), now, &self.moves);
            }
            Effect::SetAside(command) => self.on_set_aside_command(now, *command),
            Effect::Process { token, job } => {
                self.out.jobs.push(Job { worker: Worker::Validator, work: Work::Process { token, job } });
            }
            Effect::Query { token, question } => self.reads.query(cx!(self), parts!(self), now, token, question),
            Effect::FindRecord { token, log, search } => {
                self.reads.find_record(cx!(self), parts!(self), token, log, *search)
            }
            Effect::Retain { log, generation, cleanup, tombstones } => {
                // Compaction and uploads read the transaction indexes too.
                self.scrubber.check_txn_index(cx!(self), log);
                let request = CleanRequest { generation, cleanup, tombstones };
                if !self.reads.load_indexes_for(cx!(self), parts!(self), log, request) {
                    self.write_appends(now, pass);
                    self.cleaner.check(cx!(self), &self.moves, now, log, request);
                    self.run_cleaner(now);
                }
            }
            Effect::Settings { ref settings } => {
                self.configure(settings);
                self.run_cleaner(now);
                self.scrubber.wake(now);
                self.scrubber.run(cx!(self), now, &self.moves);
                return Some(effect);
            }
            Effect::Remote(mut job) => {
                if let Some((log, generation)) = job.log {
                    self.write_appends(now, pass);
                    let snapshot = self.logs.open_log(&self.dirs, log, generation).ok().map(|(_, open)| open.export());
                    job.set_snapshot(snapshot);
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
                let other = self.change_or_queue(now, effect);
                self.run_cleaner(now);
                return other;
            }
        }
        None
    }

    /// Writes the appends of a pass or starts their jobs, and starts a flush job for each directory that has work.
    pub fn end_pass(&mut self, now: Millis, pass: &mut Pass<'_>) {
        self.in_flight.set_last_pass(now);
        self.write_appends(now, pass);
        let cx = cx!(self);
        for (log, generation) in pass.syncs.drain(..) {
            sync::request_sync(cx, now, log, generation);
        }
        sync::run_gathered_syncs(cx, now);
        self.start_flushes();
    }

    /// Takes the result of a job.
    pub fn complete(&mut self, now: Millis, result: JobResult<D>) {
        self.in_flight.set_now(now);
        match result.0 {
            Outcome::Opened(result) => self.opened(*result),
            Outcome::Foreign { dir, request } => self.found_foreign(now, dir, request),
            Outcome::Flushed(result) => {
                self.flushed(now, *result);
                self.cleaner.queue_synced_logs(cx!(self), &self.moves, now);
            }
            // Most completions are writes, so they skip the cleaner and the other directories.
            Outcome::Written { dir, log, id } if self.in_flight.has_only_appends(log) => {
                self.job_done(now, log, id);
                return self.start_due_flush(dir);
            }
            Outcome::Written { log, id, .. } | Outcome::Rolled { log, id } => self.job_done(now, log, id),
            Outcome::WriteAhead(done) => self.write_ahead_job_done(now, *done),
            Outcome::CheckpointStored { dir, log, result } => {
                self.checkpoints.log_checkpoint_stored(cx!(self), now, dir, log, result)
            }
            Outcome::Truncated(log, result) => self.truncated(log, result),
            Outcome::Copied(future) => self.moves.copied(cx!(self), *future),
            Outcome::CopyPaused(job) => self.moves.copy_paused(cx!(self), now, job),
            Outcome::Space(sample) => {
                if reserve::space_job_done(cx!(self), now, sample) {
                    self.sweeper.sweep_all_dirs(cx!(self), now);
                }
            }
            Outcome::Compacted(result) => {
                let ended = self.cleaner.job_done(cx!(self), now, *result);
                self.after_compaction(now, ended);
            }
            Outcome::Scrubbed(job) => self.scrub_job_done(now, *job),
            Outcome::Discarded { dir, name, renamed, warning } => {
                set_aside::report_set_aside(cx!(self), dir, warning);
                let waiting = self.deletions.discarded(cx!(self), dir, name, renamed);
                self.open_logs(now, waiting);
            }
            Outcome::Processed { token, result } => self.out.inputs.push(Input::Processed { token, result }),
            Outcome::Answer { token, answer } => reads::answer(cx!(self), token, answer),
            Outcome::Read { token, range, result } => reads::read_done(cx!(self), token, range, result),
            Outcome::SetAside(event) => set_aside::job_done(cx!(self), *event),
            Outcome::LookedUp(lookup) => self.looked_up(now, *lookup),
            Outcome::Warnings(warnings) => {
                self.out.log_events.extend(warnings.into_iter().map(|warning| (Level::Warn, warning)));
            }
        }
        self.run_cleaner(now);
        self.scrubber.run(cx!(self), now, &self.moves);
        self.run_write_ahead_jobs(now);
        self.start_flushes();
    }

    /// When [`StorageManager::tick`] is due.
    pub fn deadline(&self) -> Option<Millis> {
        [self.checkpoints.deadline(), self.sweeper.deadline(), self.in_flight.deadline(), self.suspects.deadline()]
            .into_iter()
            .flatten()
            .chain(self.cleaner.changes_deadline())
            .chain(self.watch.deadline())
            .chain(self.moves.deadline())
            .chain(self.dirs.iter().filter_map(|dir| dir.reserve.deadline()))
            .chain(self.dirs.iter().filter_map(|dir| dir.log_checkpoints.deadline()))
            .chain(self.cleaner.deadline())
            .chain(self.scrubber.deadline())
            .chain(self.dirs.iter().filter(|dir| dir.is_online()).filter_map(|dir| dir.wal.deadline()))
            .chain(self.dirs.iter().filter_map(|dir| dir.gathering.deadline(&self.options.tuning.gather)))
            .min()
    }

    /// Writes checkpoints and removes deleted segments, as far as that is due.
    pub fn tick(&mut self, now: Millis) {
        self.in_flight.set_now(now);
        self.postpone_slow_rolls(now);
        self.watch.tick(cx!(self), now, self.opener.is_metadata_current());
        self.checkpoints.tick(cx!(self), now);
        reserve::sample_due_space(cx!(self), now);
        self.moves.pace(cx!(self), now);
        self.sweeper.tick(cx!(self), now);
        self.run_cleaner(now);
        self.scrubber.run(cx!(self), now, &self.moves);
        self.run_write_ahead_jobs(now);
        sync::run_gathered_syncs(cx!(self), now);
        self.cleaner.log_changes(cx!(self), now);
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
            let cx = cx!(self);
            cx.disk_failed(dir, error);
        }
    }

    /// The file of a range that was located in this pass.
    ///
    /// # Errors
    /// The reason why the range can no longer be read.
    pub fn file_of(&mut self, range: &FileRange) -> Result<D::File, String> {
        reads::file_of(&mut self.logs, range)
    }

    /// The bytes of a range, if they were read when it was located in this pass.
    pub fn take_loaded(&mut self, range: &FileRange) -> Option<Vec<u8>> {
        self.reads.take_loaded(range)
    }

    /// Drops the loaded bytes that no response of this pass took.
    pub fn drop_loaded(&mut self) {
        self.reads.drop_loaded();
    }
}

/// The state that a driver may look at.
impl<D: Disk> StorageManager<D> {
    pub fn all_dirs_offline(&self) -> bool {
        self.dirs.iter().all(|dir| !dir.serves_partitions())
    }

    /// The path of each configured directory, and whether it is online.
    pub fn dir_states(&self) -> impl Iterator<Item = (&Path, bool)> {
        let loaded = self.dirs.iter().map(|dir| (dir.path.as_path(), dir.is_online()));
        loaded.chain(self.options.unusable_dirs.iter().map(|path| (path.as_path(), false)))
    }

    /// What each directory had stored at startup. Release 0.5.0 has left an epoch only at a clean shutdown.
    pub fn dir_epochs(&self) -> Vec<Option<DirEpoch>> {
        let of_shutdown = |epoch| DirEpoch { epoch, ..DirEpoch::default() };
        self.dirs.iter().map(|dir| dir.epoch.latest().cloned().or(dir.last_run.broker_epoch.map(of_shutdown))).collect()
    }

    pub fn disks(&self) -> Vec<D> {
        self.dirs.iter().map(|dir| dir.disk.clone()).collect()
    }

    /// The first directory that is stalled. [`StorageManager::close`] would wait for it.
    pub fn stalled_dir(&self) -> Option<&Path> {
        self.dirs.iter().find(|dir| dir.observed.is_stalled()).map(|dir| dir.path.as_path())
    }

    /// `log.dir.stall.timeout.ms`.
    pub fn stall_timeout_ms(&self) -> Millis {
        self.watch.stall_timeout_ms()
    }

    /// The log that self-healing is moving to another log directory, or has just moved.
    pub fn relieving_log(&self) -> Option<LogId> {
        self.moves.relieving_log()
    }

    /// Every open log, with the index of its directory.
    pub fn logs(&self) -> impl Iterator<Item = (LogId, usize, &Log<D>)> {
        self.logs.open_logs()
    }

    /// As [`StorageManager::logs`], from `first` on.
    pub fn logs_from(&self, first: LogId) -> impl Iterator<Item = (LogId, usize, &Log<D>)> {
        self.logs.open_logs_from(first)
    }

    /// An open log, for reading.
    pub fn log_mut(&mut self, log: LogId) -> Option<&mut Log<D>> {
        self.logs.log_mut(log)
    }

    /// The size of the batches that wait for a write and lie in no [shared](Pass::share) buffer, such as those
    /// that the broker has recompressed. A driver with writers must limit it, by reading no more requests.
    pub fn unshared_bytes(&self) -> usize {
        self.in_flight.unshared_bytes()
    }

    pub fn counters(&self) -> StorageCounters {
        self.appender.counters()
    }

    /// Panics if a write-ahead log breaks one of its rules. It waits for the flushers, so only tests call it.
    pub fn check_invariants(&self) {
        self.dirs.iter().for_each(|dir| flush::Flusher::check_invariants(&dir.flusher));
    }
}

/// A log's key in the checkpoint files.
fn checkpoint_key(name: &LogName) -> CheckpointKey {
    (name.topic.clone(), name.partition)
}

fn storage_error(error: &DiskError) -> StorageError {
    StorageError { passes: error.kind == DiskErrorKind::Full, ..StorageError::new(error.what.clone()) }
}

/// A log that was deleted or moved to another directory meanwhile has nothing left to sync here.
fn ignore_missing(result: DiskResult<()>) -> DiskResult<()> {
    result.or_else(|error| if error.kind == DiskErrorKind::NotFound { Ok(()) } else { Err(error) })
}
