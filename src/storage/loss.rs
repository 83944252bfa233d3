//! The evidence of a loss that must outlive the process: the checkpoint entries of a log that has lost records, and the
//! [epoch](DirEpoch) that shows an outdated copy of a log directory.

use super::StorageManager;
use super::flush::Task;
use crate::log::{DirEpoch, Disk, DiskErrorKind, DiskResult};
use crate::types::LogId;

impl<D: Disk> StorageManager<D> {
    /// What each directory had stored at startup. Release 0.5.0 has left an epoch only at a clean shutdown.
    pub(crate) fn dir_epochs(&self) -> Vec<Option<DirEpoch>> {
        let of_shutdown = |epoch| DirEpoch { epoch, ..DirEpoch::default() };
        self.dirs.iter().map(|dir| dir.epoch.clone().or(dir.last_run.broker_epoch.map(of_shutdown))).collect()
    }

    pub(super) fn save_dir_epoch(&mut self, dir: usize, epoch: DirEpoch) {
        self.dirs[dir].epoch = Some(epoch);
        self.dirs[dir].is_epoch_due = true;
        self.write_due_dir_epoch(dir);
    }

    pub(super) fn write_due_dir_epoch(&mut self, dir: usize) {
        let state = &mut self.dirs[dir];
        if std::mem::take(&mut state.is_epoch_due) && state.online {
            // Once it has an epoch, a directory needs reasons for its log start offsets.
            state.due.log_starts = true;
            state.tasks.extend(state.epoch.clone().map(Task::DirEpoch));
        }
    }

    pub(super) fn dir_epoch_written(&mut self, dir: usize, result: DiskResult<DirEpoch>) {
        match result {
            Ok(written) => {
                let health = &mut self.dirs[dir].health;
                health.epoch = Some(written.epoch);
                health.has_outdated_logs = !written.outdated_logs.is_empty();
                self.report_dir_health(dir);
            }
            // The next probe tries again.
            Err(error) if error.kind == DiskErrorKind::Full => self.dirs[dir].is_epoch_due = true,
            Err(error) => self.disk_failed(dir, &error),
        }
    }

    pub(super) fn keep_loss(&mut self, log: LogId) {
        // A log that was deleted, or that found no directory, has no checkpoint entries.
        let Some(entry) = self.entry(log) else { return };
        entry.keeps_loss = true;
        let dir = entry.dir;
        self.rewrite_checkpoints(dir);
    }

    pub(super) fn forget_loss(&mut self, log: LogId) {
        let Some(entry) = self.entry(log).filter(|entry| entry.keeps_loss || entry.missing_range.is_some()) else {
            return;
        };
        entry.keeps_loss = false;
        entry.missing_range = None;
        let dir = entry.dir;
        self.rewrite_checkpoints(dir);
    }

    fn rewrite_checkpoints(&mut self, dir: usize) {
        let due = &mut self.dirs[dir].due;
        due.log_starts = true;
        due.recovery_points = true;
    }
}
