//! Records why each log start offset has moved, for the next start and for the node.

use super::checkpoint_key;
use super::context::Cx;
use kq_base::types::{LogId, META_LOG, Offset};
use kq_log::Disk;
use kq_log::checkpoint::Offsets;
use kq_log::removal::{LogStart, StartReason};
use kq_log::start_reasons::StartReasons;
use kq_step::Input;

/// A log's start offset with its reason. `None` until the log has been open.
#[derive(Clone, Copy, Default)]
pub(crate) struct KnownStart(Option<LogStart>);

impl KnownStart {
    pub(crate) fn offset(self) -> Offset {
        self.0.unwrap_or_default().offset()
    }
}

/// Call this when the records below `offset` leave a log.
pub(super) fn record_moved_start<D: Disk>(cx: &mut Cx<'_, D>, log: LogId, offset: Offset, reason: StartReason) {
    update_start_reason(cx, log, |known| known.moved_to(offset, reason));
}

/// Call this when a log has been opened.
pub(super) fn record_found_start<D: Disk>(cx: &mut Cx<'_, D>, log: LogId, offset: Offset) {
    update_start_reason(cx, log, |known| known.found_at(offset));
}

pub(super) fn record_older_records<D: Disk>(cx: &mut Cx<'_, D>, log: LogId, are_kept: bool) {
    update_start_reason(cx, log, |known| known.before_leader(are_kept));
    if let Some(dir) = cx.entry(log).map(|entry| entry.dir()) {
        cx.dirs[dir].checkpoints.request_log_starts();
    }
}

/// The reasons for a directory's checkpoint of `starts`.
pub(super) fn start_reasons<D: Disk>(cx: &Cx<'_, D>, dir: usize, starts: &Offsets) -> StartReasons {
    let mut reasons = cx.dirs[dir].checkpoints.stored().start_reasons.clone();
    for entry in cx.logs.entries().filter(|entry| !entry.loss.is_unresolved()) {
        reasons.extend(entry.known_start.0.map(|start| (checkpoint_key(entry.name()), start)));
    }
    reasons.retain(|key, start| (start.offset() > 0 || start.is_before_leader()) && starts.contains_key(key));
    reasons
}

fn update_start_reason<D: Disk>(cx: &mut Cx<'_, D>, log: LogId, change: impl FnOnce(LogStart) -> LogStart) {
    // The metadata log has no reasons.
    if log == META_LOG {
        return;
    }
    // An effect may follow the deletion of its log.
    let Some(entry) = cx.logs.get_mut(log) else { return };
    let stored = || cx.dirs[entry.dir()].checkpoints.stored().start_reasons.get(&checkpoint_key(entry.name())).copied();
    let start = change(entry.known_start.0.or_else(stored).unwrap_or_default());
    if entry.known_start.0.replace(start).unwrap_or_default() != start {
        cx.out.inputs.push(Input::StartReason { log, start });
    }
}
