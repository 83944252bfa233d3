//! Relieves a file system that is nearly full, by moving logs to the node's other directories.

use super::Moves;
use crate::LogDir;
use crate::context::Cx;
use kq_base::event::Level;
use kq_base::types::{DiskSpace, LogId, META_LOG, Millis};
use kq_config::HealingSettings;
use kq_log::Disk;
use kq_placement::Usage;
use std::collections::BTreeSet;

#[derive(Default)]
pub(super) struct Relief {
    /// Directories that have exceeded the limit, and are not yet below it by the margin.
    sources: BTreeSet<usize>,
    /// The latest move: the log and its target.
    pub current: Option<(LogId, usize)>,
    not_before: Millis,
}

fn usage_of(space: DiskSpace) -> Option<Usage> {
    Usage::new(space.total_bytes, space.usable_bytes)
}

/// The smallest log that frees `excess` bytes, or else the largest.
fn choose_log(sizes: impl Iterator<Item = (LogId, u64)>, excess: u64) -> Option<(LogId, u64)> {
    sizes.min_by_key(|(_, bytes)| (*bytes < excess, bytes.abs_diff(excess)))
}

impl<D: Disk> Moves<D> {
    pub(crate) fn relieving_log(&self) -> Option<LogId> {
        self.relief.current.map(|(log, _)| log)
    }

    /// Carries out an [`Effect::RelieveDir`](kq_step::Effect::RelieveDir).
    pub(crate) fn relieve_dir(&mut self, cx: &mut Cx<'_, D>, now: Millis, from: usize) {
        let Some(usage) = cx.dirs[from].reserve.space().and_then(usage_of) else { return };
        let limit = cx.options.healing.disk_limit.percent();
        let goal = cx.options.healing.disk_limit.relieved_percent();
        let excess = usage.bytes_above(goal);
        if excess == 0 || limit == 100 {
            self.relief.sources.remove(&from);
        } else if usage.bytes_above(limit) > 0 {
            self.relief.sources.insert(from);
        }
        if !self.may_start_relief(cx, now) || !self.relief.sources.contains(&from) || !cx.dirs[from].is_responsive() {
            return;
        }
        let Some((bytes_max, to)) = relief_target(cx.dirs, &cx.options.healing, from, goal) else { return };
        let is_worthwhile = |bytes: u64| usage.is_relieved_by(bytes) && bytes <= bytes_max;
        let sizes = cx
            .logs
            .open_logs()
            .filter(|(log, dir, _)| *dir == from && *log != META_LOG && !self.is_busy(cx.logs, *log))
            .filter(|(_, _, open)| is_worthwhile(open.size_bytes()) && !open.compactor.has_unfinished_swap())
            .map(|(log, _, open)| (log, open.size_bytes()));
        let Some((log, bytes)) = choose_log(sizes, excess) else { return };
        let entry = cx.entry(log).expect("an open log has an entry");
        let name = entry.name().dir_name();
        let generation = entry.generation();
        let message = format!(
            "self-healing moves {name} ({bytes} bytes) out of {}: its disk has exceeded \
             self.healing.disk.percent={limit}, and is {}% full",
            cx.dirs[from].path.display(),
            usage.percent()
        );
        cx.report(Level::Info, message);
        self.relief.current = Some((log, to));
        self.start(cx, log, generation, to);
    }

    /// Whether no move is running, and the samples show the effect of the last one.
    fn may_start_relief(&mut self, cx: &mut Cx<'_, D>, now: Millis) -> bool {
        if !self.targets.is_empty() || self.relief.current.is_some_and(|(log, _)| self.is_busy(cx.logs, log)) {
            return false;
        }
        if let Some((log, to)) = self.relief.current.take() {
            let has_failed = cx.entry(log).is_some_and(|entry| entry.dir() != to);
            let backoff_ms = if has_failed { cx.options.healing.delay_ms } else { 0 };
            self.relief.not_before = now.saturating_add(backoff_ms.max(cx.options.healing.probe_interval_ms() * 3 / 2));
        }
        now >= self.relief.not_before
    }
}

/// The most bytes that another file system can take within `goal` percent, and its directory.
pub(crate) fn relief_target<D: Disk>(
    dirs: &[LogDir<D>],
    healing: &HealingSettings,
    from: usize,
    goal: u64,
) -> Option<(u64, usize)> {
    let file_system = dirs[from].observed.file_system();
    let targets = dirs.iter().enumerate().filter_map(|(index, dir)| {
        let is_eligible = dir.is_responsive() && !dir.is_metadata_only() && !dir.cordoned && !dir.reserve.is_full();
        if !is_eligible || dir.observed.file_system() == file_system {
            return None;
        }
        let space = dir.reserve.space()?;
        let above_reserve = space.usable_bytes.saturating_sub(healing.reserve_of(space.total_bytes));
        Some((usage_of(space)?.bytes_below(goal).min(above_reserve), index))
    });
    targets.max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relief_moves_little() {
        let chosen = |excess| choose_log([9, 20, 50].into_iter().map(|bytes| (LogId(1), bytes)), excess).unwrap().1;
        assert_eq!([10, 99].map(chosen), [20, 50]);
    }
}
