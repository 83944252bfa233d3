//! The released [`LogManager`], which speaks the released inputs and effects.

use super::event::{Effect, Input};
use crate::config::BrokerSettings;
use crate::event::Level;
use crate::flow::Tuning;
use crate::log::{Disk, DiskError, Log};
use crate::metrics::Sink;
use crate::storage::{Job, JobResult, LogDir, MetricsCursor, Pass, StorageCounters, StorageManager};
use crate::types::{FileRange, LogId, Millis};
use std::path::{Path, PathBuf};

/// What the driver has to do next.
pub struct Output<D: Disk> {
    /// Completions for the node, in order.
    pub inputs: Vec<Input<'static>>,
    /// Blocking work, in order.
    pub jobs: Vec<Job<D>>,
    pub log_events: Vec<(Level, String)>,
}

/// All partition logs of a node, across its log directories.
pub struct LogManager<D: Disk> {
    inner: StorageManager<D>,
    output: Output<D>,
}

impl<D: Disk> StorageManager<D> {
    #[doc(hidden)]
    #[deprecated(note = "use `set_tuning` and `scale_checkpoint_interval`")]
    pub fn scale_bulk_thresholds(&mut self) {
        const DIVISOR: u64 = 64;
        self.set_tuning(Tuning { bypass: Tuning::scaled(DIVISOR, DIVISOR).bypass, ..Tuning::DEFAULT });
        self.scale_checkpoint_interval();
    }
}

impl<D: Disk> LogManager<D> {
    /// `real_paths` has the canonical path of each entry of `log.dirs`; `unusable_dirs` are those that did not load.
    pub fn new(
        dirs: Vec<LogDir<D>>,
        unusable_dirs: Vec<PathBuf>,
        real_paths: Vec<PathBuf>,
        settings: &BrokerSettings,
    ) -> Self {
        let output = Output { inputs: Vec::new(), jobs: Vec::new(), log_events: Vec::new() };
        let mut inner = StorageManager::new(dirs, unusable_dirs, real_paths, settings);
        // Its users may open a log after a crash without loading its directory, and so without a replay.
        inner.limit_write_ahead_log(0);
        LogManager { inner, output }
    }

    /// Writes the appends of a pass or starts their jobs, and starts a flush job for each directory that has work.
    pub fn end_pass(&mut self, now: Millis, pass: &mut Pass<'_>) {
        self.inner.end_pass(now, pass)
    }

    /// The size of the batches that wait for a write and lie in no [shared](super::Pass::share) buffer, such as those
    /// that the broker has recompressed. A driver with writers must limit it, by reading no more requests.
    pub fn unshared_bytes(&self) -> usize {
        self.inner.unshared_bytes()
    }

    /// Applies the broker settings, at startup and after each change.
    pub fn configure(&mut self, settings: &BrokerSettings) {
        self.inner.configure(settings)
    }

    /// Sets the delay from a sync to the checkpoint of the recovery points.
    pub fn set_checkpoint_delay(&mut self, delay_ms: Millis) {
        self.inner.set_checkpoint_delay(delay_ms)
    }

    /// Sets the time that retention and compaction compare record timestamps with.
    pub fn set_record_clock(&mut self, clock: Millis) {
        self.inner.set_record_clock(clock)
    }

    /// Carries out a storage effect, and returns any other effect. Appends and syncs are collected in `pass`.
    pub fn submit<'a>(&mut self, now: Millis, effect: Effect<'a>, pass: &mut Pass<'a>) -> Option<Effect<'a>> {
        self.inner.submit(now, effect.into_internal(), pass).and_then(Effect::from_internal)
    }

    /// Takes the result of a job.
    pub fn complete(&mut self, now: Millis, result: JobResult<D>) {
        self.inner.complete(now, result)
    }

    /// When [`LogManager::tick`] is due.
    pub fn deadline(&self) -> Option<Millis> {
        self.inner.deadline()
    }

    /// Writes checkpoints and removes deleted segments, as far as that is due.
    pub fn tick(&mut self, now: Millis) {
        self.inner.tick(now)
    }

    pub fn output(&mut self) -> &mut Output<D> {
        let new = self.inner.output();
        self.output.inputs.extend(new.inputs.drain(..).filter_map(Input::from_internal));
        self.output.jobs.append(&mut new.jobs);
        self.output.log_events.append(&mut new.log_events);
        &mut self.output
    }

    /// Reports that the driver failed to read a segment file.
    pub fn read_failed(&mut self, path: &Path, error: &DiskError) {
        self.inner.read_failed(path, error)
    }

    pub fn all_dirs_offline(&self) -> bool {
        self.inner.all_dirs_offline()
    }

    /// The path of each configured directory, and whether it is online.
    pub fn dir_states(&self) -> impl Iterator<Item = (&Path, bool)> {
        self.inner.dir_states()
    }

    /// Every open log, with the index of its directory.
    pub fn logs(&self) -> impl Iterator<Item = (LogId, usize, &Log<D>)> {
        self.inner.logs()
    }

    /// As [`LogManager::logs`], from `first` on.
    pub fn logs_from(&self, first: LogId) -> impl Iterator<Item = (LogId, usize, &Log<D>)> {
        self.inner.logs_from(first)
    }

    /// An open log, for reading.
    pub fn log_mut(&mut self, log: LogId) -> Option<&mut Log<D>> {
        self.inner.log_mut(log)
    }

    pub fn counters(&self) -> StorageCounters {
        self.inner.counters()
    }

    /// Collects one slice of the metrics. Returns whether they are complete.
    pub fn collect_metrics(&self, now: Millis, cursor: &mut MetricsCursor, sink: &mut dyn Sink) -> bool {
        self.inner.collect_metrics(now, cursor, sink)
    }

    /// The file of a range that was located in this pass.
    ///
    /// # Errors
    /// The reason why the range can no longer be read.
    pub fn file_of(&mut self, range: &FileRange) -> Result<D::File, String> {
        self.inner.file_of(range)
    }

    /// The bytes of a range, if they were read when it was located in this pass.
    pub fn take_loaded(&mut self, range: &FileRange) -> Option<Vec<u8>> {
        self.inner.take_loaded(range)
    }

    /// Drops the loaded bytes that no response of this pass took.
    pub fn drop_loaded(&mut self) {
        self.inner.drop_loaded()
    }

    /// Whether [`LogManager::close`] may be called. A node that never became ready after a crash or a data loss must
    /// not leave a clean-shutdown file, which would hide that from the controller.
    pub fn may_close_cleanly(&self, logs_loaded: bool) -> bool {
        self.inner.may_close_cleanly(logs_loaded)
    }

    /// Closes every log. Blocks. Every job whose worker [blocks shutdown](super::Worker::blocks_shutdown) must have
    /// run; its result may be dropped. Writes that have not run or completed are finished here.
    ///
    /// # Errors
    /// What failed. Those directories get no clean-shutdown file.
    pub fn close(self) -> Result<(), String> {
        self.inner.close()
    }

    /// Call once, when the node becomes ready: its metadata is now at least as new as its logs.
    pub fn metadata_caught_up(&mut self) {
        self.inner.metadata_caught_up()
    }

    /// Renames every log that the node has not opened. For `--accept-damaged-metadata`: the metadata may have lost
    /// their topics, and a new topic of the same name must not replace them. Blocks.
    pub fn rename_unopened_logs(&mut self) {
        self.inner.rename_unopened_logs()
    }

    /// Returns appends and index writes as jobs from now on, instead of doing them at once. The driver must start a job
    /// that has [`Job::as_write`](super::Job::as_write) on a thread for writes, whatever its worker.
    ///
    /// Appends then wait in memory for as long as their disk stalls. The driver must limit the memory of the buffers
    /// that it [shares](super::Pass::share), and [`LogManager::unshared_bytes`].
    pub fn use_writers(&mut self) {
        self.inner.use_writers()
    }

    pub(super) fn inner_mut(&mut self) -> &mut StorageManager<D> {
        &mut self.inner
    }
}
