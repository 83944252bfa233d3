//! The evidence of a loss that must outlive the process: the checkpoint entries of a log that has lost records, and the
//! [epoch](DirEpoch) that shows an outdated copy of a log directory.

use super::context::Cx;
use super::flush::Task;
use crate::log::{DirEpoch, Disk, DiskErrorKind, DiskResult};
use crate::types::LogId;

pub(super) fn save_dir_epoch<D: Disk>(cx: &mut Cx<'_, D>, dir: usize, epoch: DirEpoch) {
    cx.dirs[dir].epoch = Some(epoch);
    cx.dirs[dir].is_epoch_due = true;
    write_due_dir_epoch(cx, dir);
}

pub(super) fn write_due_dir_epoch<D: Disk>(cx: &mut Cx<'_, D>, dir: usize) {
    let state = &mut cx.dirs[dir];
    if std::mem::take(&mut state.is_epoch_due) && state.online {
        // Once it has an epoch, a directory needs reasons for its log start offsets.
        state.due.log_starts = true;
        state.tasks.extend(state.epoch.clone().map(Task::DirEpoch));
    }
}

pub(super) fn dir_epoch_written<D: Disk>(cx: &mut Cx<'_, D>, dir: usize, result: DiskResult<DirEpoch>) {
    match result {
        Ok(written) => {
            let health = &mut cx.dirs[dir].health;
            health.epoch = Some(written.epoch);
            health.has_outdated_logs = !written.outdated_logs.is_empty();
            cx.report_dir_health(dir);
        }
        // The next probe tries again.
        Err(error) if error.kind == DiskErrorKind::Full => cx.dirs[dir].is_epoch_due = true,
        Err(error) => cx.disk_failed(dir, &error),
    }
}

pub(super) fn keep_loss<D: Disk>(cx: &mut Cx<'_, D>, log: LogId) {
    // A log that was deleted, or that found no directory, has no checkpoint entries.
    let Some(entry) = cx.entry(log) else { return };
    entry.keeps_loss = true;
    let dir = entry.dir;
    rewrite_checkpoints(cx, dir);
}

pub(super) fn forget_loss<D: Disk>(cx: &mut Cx<'_, D>, log: LogId) {
    let Some(entry) = cx.entry(log).filter(|entry| entry.keeps_loss || entry.missing_range.is_some()) else {
        return;
    };
    entry.keeps_loss = false;
    entry.missing_range = None;
    let dir = entry.dir;
    rewrite_checkpoints(cx, dir);
}

fn rewrite_checkpoints<D: Disk>(cx: &mut Cx<'_, D>, dir: usize) {
    let due = &mut cx.dirs[dir].due;
    due.log_starts = true;
    due.recovery_points = true;
}
