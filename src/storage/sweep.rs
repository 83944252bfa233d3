//! [`Sweeper`]: has the flusher remove the files of deleted segments once `file.delete.delay.ms` has passed, or the disk
//! is full. Each log knows its own files, so the sweeper only keeps the earliest time at which any is due.

use super::context::Cx;
use super::flush::Task;
use kq_base::types::Millis;
use kq_log::Disk;

/// The number of logs that one tick sweeps. Each adds directory syncs to a round of group commit.
const SWEEP_LOGS_MAX: usize = 16;
/// The pause before the next logs are swept.
const SWEEP_PAUSE_MS: Millis = 10;

#[derive(Default)]
pub(super) struct Sweeper {
    due_at: Option<Millis>,
}

impl Sweeper {
    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.due_at
    }

    pub(crate) fn tick<D: Disk>(&mut self, cx: &mut Cx<'_, D>, now: Millis) {
        if self.due_at.is_some_and(|at| at <= now) {
            self.sweep_all_dirs(cx, now);
        }
    }

    /// Removes the files that are due. Call this when a log start offset has become durable, or a disk has become full.
    pub(crate) fn sweep_all_dirs<D: Disk>(&mut self, cx: &mut Cx<'_, D>, now: Millis) {
        self.due_at = None;
        self.sweep(cx, now, now, None);
    }

    /// Removes one directory's files without their delay.
    pub(crate) fn free_space<D: Disk>(&mut self, cx: &mut Cx<'_, D>, now: Millis, dir: usize) {
        self.sweep(cx, now, Millis::MAX, Some(dir));
    }

    /// Removes the files of deleted segments whose delay ends by `due`, in one directory or in all.
    fn sweep<D: Disk>(&mut self, cx: &mut Cx<'_, D>, now: Millis, due: Millis, only_dir: Option<usize>) {
        let mut budget = SWEEP_LOGS_MAX;
        for entry in cx.logs.entries_mut() {
            let dir = entry.dir();
            let start = entry.checkpointed_start();
            let Some(open) = entry.log_mut() else { continue };
            let state = &mut cx.dirs[dir];
            if !state.is_online() || only_dir.is_some_and(|only| only != dir) {
                continue;
            }
            let is_checkpointed = start >= Some(open.start());
            let due = if state.reserve.is_full() && is_checkpointed { Millis::MAX } else { due };
            if open.deleted.sweep_due(&open.segments).is_some_and(|at| at <= due) {
                if budget == 0 {
                    self.due_at = Some(now + SWEEP_PAUSE_MS);
                    return;
                }
                budget -= 1;
            }
            if let Some(removal) = open.defer_sweep(due, start) {
                state.tasks.push(Task::Deferred(removal));
                state.checkpoints.on_sweep_queued(is_checkpointed);
            }
            if let Some(next) = open.deleted.sweep_due(&open.segments).map(|next| next.max(now + 1)) {
                self.due_at = Some(self.due_at.map_or(next, |at| at.min(next)));
            }
        }
    }
}
