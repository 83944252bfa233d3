//! [`Cx`]: the state that all parts of the manager work on, which the manager lends to one part at a time.

use super::flush::Task;
use super::in_flight::{InFlightJobs, Operation};
use super::job::{Job, Work, Worker};
use super::logs::{Entry, Logs};
use super::reserve::sample_space_after;
use super::suspects::Suspects;
use super::{LogDir, StorageOutput, wal};
use kq_base::event::{Level, StorageError};
use kq_base::monitoring::health::DirHealth;
use kq_base::types::{LogId, META_LOG, Millis, Offset};
use kq_config::HealingSettings;
use kq_flow::Tuning;
use kq_log::{Disk, DiskError, DiskErrorKind, Log};
use kq_step::Input;
use std::ops::Range;
use std::path::PathBuf;

/// The values that the driver and the broker's settings decide. The parts only read them.
pub(crate) struct Options {
    pub healing: HealingSettings,
    pub tuning: Tuning,
    pub wal_limits: wal::Limits,
    /// Appends and index writes are jobs.
    pub uses_writers: bool,
    /// The directories are probed and checked for stalls.
    pub watches_dirs: bool,
    /// `None` if the node takes no log checkpoints.
    pub checkpoint_interval_bytes: Option<u64>,
    /// The clock that record timestamps are compared with. Delays use the monotonic `now` instead.
    pub record_clock: Millis,
    /// Configured directories that could not be used at startup.
    pub unusable_dirs: Vec<PathBuf>,
}

pub(crate) struct Cx<'a, D: Disk> {
    pub logs: &'a mut Logs<D>,
    pub dirs: &'a mut [LogDir<D>],
    pub in_flight: &'a mut InFlightJobs<D>,
    pub suspects: &'a mut Suspects,
    pub options: &'a Options,
    pub out: &'a mut StorageOutput<D>,
}

/// Borrows a manager's [`Cx`], and leaves its parts free to be borrowed too.
macro_rules! cx {
    ($manager:expr) => {
        &mut $crate::context::Cx {
            logs: &mut $manager.logs,
            dirs: &mut $manager.dirs,
            in_flight: &mut $manager.in_flight,
            suspects: &mut $manager.suspects,
            options: &$manager.options,
            out: &mut $manager.out,
        }
    };
}
pub(super) use cx;

impl<D: Disk> Cx<'_, D> {
    pub(crate) fn entry(&mut self, log: LogId) -> Option<&mut Entry<D>> {
        self.logs.get_mut(log)
    }

    pub(crate) fn log_mut(&mut self, log: LogId) -> Option<&mut Log<D>> {
        self.logs.log_mut(log)
    }

    /// See [`Logs::open_log`].
    pub(crate) fn open_log(&mut self, log: LogId, generation: u32) -> Result<(usize, &mut Log<D>), StorageError> {
        self.logs.open_log(self.dirs, log, generation)
    }

    /// A log and its directory, after [`Cx::open_log`] has found it in the same call.
    #[track_caller]
    pub(crate) fn expect_open(&mut self, log: LogId, generation: u32) -> (usize, &mut Log<D>) {
        self.open_log(log, generation).expect("the log was just found open")
    }

    /// Like [`InFlightJobs::admit`], for an operation that never has to wait unless there are writers.
    #[must_use]
    pub(crate) fn admit_after_writes(&mut self, log: LogId, operation: Operation) -> Option<Operation> {
        if self.options.uses_writers { self.in_flight.admit(log, operation) } else { Some(operation) }
    }

    pub(crate) fn spawn(&mut self, worker: Worker, work: Work<D>) {
        self.out.jobs.push(Job { worker, work });
    }

    pub(crate) fn report(&mut self, level: Level, message: String) {
        self.out.log_events.push((level, message));
    }

    pub(crate) fn report_dir_health(&mut self, dir: usize) {
        let state = &self.dirs[dir];
        let health = DirHealth {
            space: state.reserve.space(),
            is_full: state.reserve.is_full(),
            has_metadata: self.logs.dir_of(META_LOG) == Some(dir),
            loaded_bytes: state.loaded_bytes(),
            epoch: state.epoch.written_epoch(),
            has_outdated_logs: state.epoch.has_outdated_logs(),
            ..state.observed.health()
        };
        self.out.inputs.push(Input::DirHealth { dir, health: Box::new(health) });
    }

    /// Asks the scrubber to check the segments of offsets that a reader has failed on.
    pub(crate) fn suspect_damage(&mut self, log: LogId, offsets: Range<Offset>) {
        self.suspects.add(self.in_flight.last_pass(), self.logs, log, &offsets);
    }

    /// Logs a disk error. An IO error also takes the directory offline; a full disk does not.
    pub(crate) fn disk_failed(&mut self, dir: usize, error: &DiskError) {
        self.report(Level::Error, error.what.clone());
        sample_space_after(self, dir, error);
        if error.kind == DiskErrorKind::Io && self.dirs[dir].is_online() {
            self.take_dir_offline(dir);
            let path = self.dirs[dir].path.display();
            let message =
                format!("log directory {path} is offline until restart (hint: check the disk, then restart kqd)");
            self.report(Level::Error, message);
            self.out.inputs.push(Input::DirFailed { dir });
        }
    }

    /// A failing disk may hang as well, so its flusher does the I/O, unless the node is about to exit.
    fn take_dir_offline(&mut self, dir: usize) {
        self.dirs[dir].take_offline();
        if !self.options.watches_dirs {
            self.dirs[dir].distrust_cache();
        } else if !self.dirs.iter().any(LogDir::serves_partitions) || self.logs.dir_of(META_LOG) == Some(dir) {
            self.dirs.iter().filter(|dir| !dir.is_online()).for_each(|dir| dir.distrust_cache());
        } else {
            self.dirs[dir].tasks.push(Task::DistrustCache);
        }
    }
}
