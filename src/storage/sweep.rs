//! Has the flusher remove the files of deleted segments once `file.delete.delay.ms` has passed, or the disk is full.

use super::flush::Task;
use super::{Entry, StorageManager};
use crate::log::Disk;
use crate::types::Millis;

/// The number of logs that one tick sweeps. Each adds directory syncs to a round of group commit.
const SWEEP_LOGS_MAX: usize = 16;
/// The pause before the next logs are swept.
const SWEEP_PAUSE_MS: Millis = 10;

impl<D: Disk> StorageManager<D> {
    /// Removes the files of deleted segments whose delay ends by `due`, in one directory or in all.
    pub(super) fn sweep(&mut self, now: Millis, due: Millis, only_dir: Option<usize>) {
        if only_dir.is_none() {
            self.timers.sweep_at = None;
        }
        let mut budget = SWEEP_LOGS_MAX;
        for entry in &mut self.entries {
            let Some(Entry { dir, log: Some(open), start, .. }) = entry.as_deref_mut() else { continue };
            let state = &mut self.dirs[*dir];
            if !state.online || only_dir.is_some_and(|only| only != *dir) {
                continue;
            }
            let is_checkpointed = *start >= Some(open.start());
            let due = if state.health.is_full && is_checkpointed { Millis::MAX } else { due };
            if open.sweep_due().is_some_and(|at| at <= due) {
                if budget == 0 {
                    self.timers.sweep_at = Some(now + SWEEP_PAUSE_MS);
                    return;
                }
                budget -= 1;
            }
            if let Some(removal) = open.defer_sweep(due, *start) {
                state.tasks.push(Task::Deferred(removal));
                // The files must not go a round before their checkpoint.
                state.due.log_starts |= !is_checkpointed && !state.due.advanced_starts.is_empty();
                // There may then be space for a log start checkpoint that failed.
                state.due.log_starts |= std::mem::take(&mut state.failed.log_starts);
            }
            if let Some(next) = open.sweep_due().map(|next| next.max(now + 1)) {
                self.timers.sweep_at = Some(self.timers.sweep_at.map_or(next, |at| at.min(next)));
            }
        }
    }
}
