//! Spreads logs over a node's directories by capacity: places new logs, and relieves a file system that is nearly full.

use super::{LogDir, StorageManager};
use crate::event::Level;
use crate::log::{Disk, DiskSpace};
use crate::types::{LogId, META_LOG, Millis};
use std::collections::BTreeSet;

/// Relief ends this many points below `self.healing.disk.percent`, and fills no target beyond that.
const MARGIN_PERCENT: u64 = 10;
/// A log is not worth a move if its file system could hold this many of its size.
const NEGLIGIBLE_FACTOR: u64 = 100_000;

#[derive(Default)]
pub(super) struct Relief {
    /// Directories that have exceeded the limit, and are not yet below it by the margin.
    sources: BTreeSet<usize>,
    /// The latest move: the log and its target.
    pub current: Option<(LogId, usize)>,
    not_before: Millis,
}

fn used_bytes(space: DiskSpace) -> u64 {
    space.total_bytes.saturating_sub(space.usable_bytes)
}

fn share(space: DiskSpace, percent: u64) -> u64 {
    space.total_bytes / 100 * percent
}

/// The smallest log that frees `excess` bytes, or else the largest.
fn choose_log(sizes: impl Iterator<Item = (LogId, u64)>, excess: u64) -> Option<(LogId, u64)> {
    sizes.min_by_key(|(_, bytes)| (*bytes < excess, bytes.abs_diff(excess)))
}

impl<D: Disk> LogDir<D> {
    fn is_responsive(&self) -> bool {
        self.online && self.health.stalled_since.is_none()
    }
}

impl<D: Disk> StorageManager<D> {
    /// The directory with the fewest logs for its capacity. Full, stalled and cordoned ones are a last resort.
    pub(super) fn dir_for_new_log(&self, log: LogId) -> Option<usize> {
        let online = || self.dirs.iter().enumerate().filter(|(_, dir)| dir.online);
        if log == META_LOG {
            // Its place must not depend on which samples have arrived during startup.
            return online().min_by_key(|(_, dir)| (dir.cordoned, dir.log_count)).map(|(index, _)| index);
        }
        let has_sizes = online().all(|(_, dir)| dir.health.space.is_some());
        let load = |dir: &LogDir<D>| {
            let Some(space) = dir.health.space.filter(|_| has_sizes) else { return dir.log_count as u128 };
            let sharing = online().filter(|(_, other)| other.health.file_system == dir.health.file_system).count();
            (((dir.log_count * sharing) as u128) << 64) / u128::from(space.total_bytes.max(1))
        };
        let best = online().min_by_key(|&(_, dir)| (dir.cordoned, !dir.is_responsive(), dir.health.is_full, load(dir)));
        best.map(|(index, _)| index)
    }

    /// Carries out an [`Effect::RelieveDir`](crate::step::Effect::RelieveDir).
    pub(super) fn relieve_dir(&mut self, now: Millis, from: usize) {
        let Some(space) = self.dirs[from].health.space else { return };
        let limit = self.healing.disk_percent.min(100);
        let goal = limit.saturating_sub(MARGIN_PERCENT);
        let excess = used_bytes(space).saturating_sub(share(space, goal));
        if excess == 0 || limit == 100 {
            self.relief.sources.remove(&from);
        } else if used_bytes(space) > share(space, limit) {
            self.relief.sources.insert(from);
        }
        if !self.may_start_relief(now) || !self.relief.sources.contains(&from) || !self.dirs[from].is_responsive() {
            return;
        }
        let Some((bytes_max, to)) = self.relief_target(from, goal) else { return };
        let worthwhile = (space.total_bytes / NEGLIGIBLE_FACTOR).max(1)..=bytes_max;
        let sizes = self
            .logs()
            .filter(|(log, dir, _)| *dir == from && *log != META_LOG && !self.is_busy(*log))
            .filter(|(_, _, open)| worthwhile.contains(&open.size_bytes()) && !open.has_unfinished_swap())
            .map(|(log, _, open)| (log, open.size_bytes()));
        let Some((log, bytes)) = choose_log(sizes, excess) else { return };
        let Some(entry) = self.entry(log) else { return };
        let (name, generation) = (entry.name.dir_name(), entry.generation);
        let message = format!(
            "self-healing moves {name} ({bytes} bytes) out of {}: its disk has exceeded \
             self.healing.disk.percent={limit}, and is {}% full",
            self.dirs[from].path.display(),
            used_bytes(space) / share(space, 1).max(1)
        );
        self.report(Level::Info, message);
        self.relief.current = Some((log, to));
        self.start_move(log, generation, to);
    }

    /// Whether no move is running, and the samples show the effect of the last one.
    fn may_start_relief(&mut self, now: Millis) -> bool {
        if !self.move_targets.is_empty() || self.relief.current.is_some_and(|(log, _)| self.is_busy(log)) {
            return false;
        }
        if let Some((log, to)) = self.relief.current.take() {
            let has_failed = self.entry(log).is_some_and(|entry| entry.dir != to);
            let backoff_ms = if has_failed { self.healing.delay_ms } else { 0 };
            self.relief.not_before = now.saturating_add(backoff_ms.max(self.healing.stall_timeout_ms / 2));
        }
        now >= self.relief.not_before
    }

    /// The most bytes that another file system can take within `goal` percent, and its directory.
    fn relief_target(&self, from: usize, goal: u64) -> Option<(u64, usize)> {
        let file_system = self.dirs[from].health.file_system;
        let targets = self.dirs.iter().enumerate().filter_map(|(index, dir)| {
            let is_eligible = dir.is_responsive() && !dir.cordoned && !dir.health.is_full;
            let space = dir.health.space.filter(|_| is_eligible && dir.health.file_system != file_system)?;
            let above_reserve = space.usable_bytes.saturating_sub(self.healing.reserve_of(space.total_bytes));
            Some((share(space, goal).saturating_sub(used_bytes(space)).min(above_reserve), index))
        });
        targets.max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::BrokerSettings;
    use crate::log::memory::MemoryDisk;

    /// Each disk has its total and its free GiB.
    fn manager(disks: &[(u64, u64)]) -> StorageManager<MemoryDisk> {
        let dirs = (0_u64..).zip(disks).map(|(index, &(total, free))| {
            let mut dir = LogDir::load(format!("/disk{index}").into(), MemoryDisk::new(), None).unwrap();
            dir.health.space = Some(DiskSpace { total_bytes: total << 30, usable_bytes: free << 30 });
            dir.health.file_system = index;
            dir
        });
        StorageManager::new(dirs.collect(), Vec::new(), Vec::new(), &BrokerSettings::default())
    }

    #[test]
    fn new_logs_follow_capacity_and_avoid_a_full_directory() {
        let mut manager = manager(&[(100, 50), (300, 50), (900, 0)]);
        manager.dirs[2].health.is_full = true;
        for _ in 0..40 {
            let dir = manager.dir_for_new_log(LogId(1)).unwrap();
            manager.dirs[dir].log_count += 1;
        }
        assert_eq!([0, 1, 2].map(|dir| manager.dirs[dir].log_count), [10, 30, 0]);
    }

    #[test]
    fn relief_moves_little_and_keeps_the_target_below_the_goal() {
        let mut manager = manager(&[(100, 10), (100, 35), (100, 90)]);
        manager.dirs[2].cordoned = true;
        assert_eq!(manager.relief_target(0, 70), Some((5 << 30, 1)));
        let chosen = |excess| choose_log([9, 20, 50].into_iter().map(|bytes| (LogId(1), bytes)), excess).unwrap().1;
        assert_eq!([10, 99].map(chosen), [20, 50]);
    }
}
