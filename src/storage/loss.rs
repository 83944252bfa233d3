//! The evidence of a loss that must outlive the process: the checkpoint entries of a log that has lost records, and the
//! [epoch](DirEpoch) that shows an outdated copy of a log directory.

use super::context::Cx;
use super::flush::Task;
use kq_base::event::Opened;
use kq_base::types::{LogId, Offset};
use kq_log::{DirEpoch, Disk, DiskErrorKind, DiskResult};

/// The flushed records that one log has lost.
#[derive(Default)]
pub(crate) struct Loss {
    /// The log end offset, and the recovery point that proves the loss. The checkpoint keeps that recovery point until
    /// the log is written to.
    missing_range: Option<(Offset, Offset)>,
    is_unresolved: bool,
}

impl Loss {
    /// Whether the log was found to lack flushed records when it was opened.
    pub(crate) fn has_missing_records(&self) -> bool {
        self.missing_range.is_some()
    }

    /// Whether the node has asked to keep the evidence, because the loss is neither repaired nor accepted.
    pub(crate) fn is_unresolved(&self) -> bool {
        self.is_unresolved
    }

    /// The recovery point to checkpoint for a log that ends at `end` and is synced up to `synced`.
    pub(crate) fn recovery_point(&self, end: Offset, synced: Offset) -> Offset {
        self.missing_range.filter(|range| range.0 == end).map_or(synced, |range| range.1)
    }

    /// `recovery_point` is the one that the checkpoint had before the log was opened.
    pub(crate) fn on_opened(&mut self, opened: &Opened, recovery_point: Offset) {
        self.missing_range = if opened.damaged { Some((opened.end, recovery_point.max(opened.end + 1))) } else { None };
    }
}

/// A log directory's epoch, and the progress of its write.
pub(super) struct EpochFile {
    latest: Option<DirEpoch>,
    is_due: bool,
    written_epoch: Option<i64>,
    has_outdated_logs: bool,
}

impl EpochFile {
    pub(crate) fn new(found: Option<DirEpoch>) -> EpochFile {
        EpochFile { latest: found, is_due: false, written_epoch: None, has_outdated_logs: false }
    }

    /// As it was found, and then as the node wants it stored.
    pub(crate) fn latest(&self) -> Option<&DirEpoch> {
        self.latest.as_ref()
    }

    /// The broker epoch that this process has written.
    pub(crate) fn written_epoch(&self) -> Option<i64> {
        self.written_epoch
    }

    /// Whether that write has listed logs from an outdated copy of the directory.
    pub(crate) fn has_outdated_logs(&self) -> bool {
        self.has_outdated_logs
    }
}

pub(super) fn save_dir_epoch<D: Disk>(cx: &mut Cx<'_, D>, dir: usize, epoch: DirEpoch) {
    cx.dirs[dir].epoch.latest = Some(epoch);
    cx.dirs[dir].epoch.is_due = true;
    write_due_dir_epoch(cx, dir);
}

pub(super) fn write_due_dir_epoch<D: Disk>(cx: &mut Cx<'_, D>, dir: usize) {
    let state = &mut cx.dirs[dir];
    if std::mem::take(&mut state.epoch.is_due) && state.is_online() {
        // Once it has an epoch, a directory needs reasons for its log start offsets.
        state.checkpoints.request_log_starts();
        state.tasks.extend(state.epoch.latest.clone().map(Task::DirEpoch));
    }
}

pub(super) fn dir_epoch_written<D: Disk>(cx: &mut Cx<'_, D>, dir: usize, result: DiskResult<DirEpoch>) {
    match result {
        Ok(written) => {
            let file = &mut cx.dirs[dir].epoch;
            file.written_epoch = Some(written.epoch);
            file.has_outdated_logs = !written.outdated_logs.is_empty();
            cx.report_dir_health(dir);
        }
        // The next probe tries again.
        Err(error) if error.kind == DiskErrorKind::Full => cx.dirs[dir].epoch.is_due = true,
        Err(error) => cx.disk_failed(dir, &error),
    }
}

pub(super) fn keep_loss<D: Disk>(cx: &mut Cx<'_, D>, log: LogId) {
    // A log that was deleted, or that found no directory, has no checkpoint entries.
    let Some(entry) = cx.entry(log) else { return };
    entry.loss.is_unresolved = true;
    let dir = entry.dir();
    rewrite_checkpoints(cx, dir);
}

pub(super) fn forget_loss<D: Disk>(cx: &mut Cx<'_, D>, log: LogId) {
    let Some(entry) = cx.entry(log).filter(|entry| entry.loss.is_unresolved || entry.loss.has_missing_records()) else {
        return;
    };
    entry.loss = Loss::default();
    let dir = entry.dir();
    rewrite_checkpoints(cx, dir);
}

fn rewrite_checkpoints<D: Disk>(cx: &mut Cx<'_, D>, dir: usize) {
    cx.dirs[dir].checkpoints.request_log_starts();
    cx.dirs[dir].checkpoints.request_recovery_points();
}
