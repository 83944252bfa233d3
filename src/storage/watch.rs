//! Watches the log directories: [probes](super::probe) them, and notices work that does not end.
//!
//! A directory has three queues: flushes, writes and rolls. It is stalled once one of them has not advanced for
//! `log.dir.stall.timeout.ms`, so a long queue that moves is no stall. The queues are sampled, which costs a job only a
//! timestamp. The time by which a check is late does not count, because the whole process may have been paused.

use super::StorageManager;
use super::detach::DetachedMemory;
use super::flush::{FlushResult, Task};
use super::probe::Probe;
use crate::config::BrokerSettings;
use crate::event::DirUse;
use crate::log::{Disk, DiskErrorKind};
use crate::memory::MemoryLimit;
use crate::step::Input;
use crate::types::{LogId, META_LOG, Millis};
use std::collections::VecDeque;
use std::path::Path;

/// The number of probes whose median is reported.
const RECENT_PROBES: usize = 5;

#[derive(Clone, Copy)]
pub(super) enum Queue {
    Flushes,
    Writes,
    Rolls,
}

/// The oldest job of a queue.
#[derive(Clone, Copy)]
pub(super) struct Head {
    /// Changes when the queue advances.
    pub id: u64,
    pub since: Millis,
}

/// By [`Queue`].
type Heads = [Option<Head>; 3];

#[derive(Default)]
pub(super) struct Watch {
    /// `None` until the driver enables the watch.
    pub check_at: Option<Millis>,
    checked_at: Option<Millis>,
    probe_at: Millis,
    timeout_ms: Millis,
    interval_ms: Millis,
    dirs: Vec<DirWatch>,
    /// The writes and rolls whose end may end a stall.
    stalled_jobs: Vec<u64>,
    detached: DetachedMemory,
}

#[derive(Default)]
struct DirWatch {
    /// As of the last check.
    heads: Heads,
    flushes_started: u64,
    flushes_done: u64,
    round_started_at: Millis,
    is_probing: bool,
    /// Whether the last probe could ask for the file system's size. `None` before the first.
    is_accessible: Option<bool>,
    /// As Kafka reports it, with the space for privileged users.
    total_bytes: u64,
    probes_us: VecDeque<u64>,
}

impl Watch {
    pub fn new(dirs: usize) -> Watch {
        Watch { dirs: (0..dirs).map(|_| DirWatch::default()).collect(), ..Watch::default() }
    }

    pub fn configure(&mut self, settings: &BrokerSettings) {
        let healing = settings.healing;
        self.timeout_ms = healing.stall_timeout_ms.max(1);
        self.interval_ms = healing.probe_interval_ms();
        self.detached.configure(settings.queued_max_request_bytes);
        if let Some(at) = self.checked_at {
            self.probe_at = self.probe_at.min(at + self.interval_ms);
            self.check_by(self.probe_at);
        }
    }

    pub fn flush_started(&mut self, now: Millis, dir: usize) {
        let watch = &mut self.dirs[dir];
        if watch.flushes_started == watch.flushes_done {
            watch.round_started_at = now;
        }
        watch.flushes_started += 1;
    }

    pub fn job_done(&mut self, now: Millis, id: u64) {
        if self.stalled_jobs.contains(&id) {
            self.check_by(now);
        }
    }

    fn check_by(&mut self, time: Millis) {
        self.check_at = self.check_at.map(|at| at.min(time));
    }
}

impl<D: Disk> StorageManager<D> {
    /// Probes the directories from the next tick on, and reports [`Input::DirHealth`] and [`Input::LogSizes`].
    pub(crate) fn watch_dirs(&mut self) {
        self.watch.check_at = Some(0);
        for (index, dir) in (0..).zip(&mut self.dirs) {
            dir.health.path = dir.path.display().to_string();
            dir.health.file_system = index;
        }
    }

    pub(crate) fn set_memory_limit(&mut self, limit: MemoryLimit) {
        self.watch.detached.memory = limit;
    }

    pub(super) fn memory_limit(&self) -> MemoryLimit {
        self.watch.detached.memory
    }

    /// `log.dir.stall.timeout.ms`.
    pub fn stall_timeout_ms(&self) -> Millis {
        self.watch.timeout_ms
    }

    /// The first directory that is stalled. [`StorageManager::close`] would wait for it.
    pub fn stalled_dir(&self) -> Option<&Path> {
        self.dirs.iter().find(|dir| dir.health.stalled_since.is_some()).map(|dir| dir.path.as_path())
    }

    /// The log that self-healing is moving to another log directory, or has just moved.
    pub fn relieving_log(&self) -> Option<LogId> {
        self.moves.relieving_log()
    }

    pub fn disks(&self) -> Vec<D> {
        self.dirs.iter().map(|dir| dir.disk.clone()).collect()
    }

    pub(super) fn report_dir_health(&mut self, dir: usize) {
        self.dirs[dir].health.has_metadata = self.holds_metadata(dir);
        self.out.inputs.push(Input::DirHealth { dir, health: Box::new(self.dirs[dir].health.clone()) });
    }

    /// Queues a probe, unless one is under way.
    fn probe_dir(&mut self, dir: usize) {
        if self.dirs[dir].online && !std::mem::replace(&mut self.watch.dirs[dir].is_probing, true) {
            self.dirs[dir].tasks.push(Task::Probe);
        }
    }

    /// Looks for stalls and starts probes, if that is due.
    pub(super) fn check_dirs(&mut self, now: Millis) {
        let Some(due) = self.watch.check_at.filter(|at| *at <= now) else { return };
        let previous = self.watch.checked_at.replace(now);
        let late_ms = now - due;
        let is_probe_due = self.watch.probe_at <= now;
        if is_probe_due {
            self.watch.probe_at = now + self.watch.interval_ms;
        }
        self.watch.check_at = Some(self.watch.probe_at);
        self.watch.stalled_jobs.clear();
        for (dir, mut heads) in self.sample_queues().into_iter().enumerate() {
            for (head, earlier) in heads.iter_mut().zip(self.watch.dirs[dir].heads) {
                let Some(head) = head else { continue };
                // Another head has reached the front since the previous check.
                let earliest = earlier.filter(|earlier| earlier.id == head.id).map(|same| same.since).or(previous);
                head.since = earliest.map_or(now, |at| head.since.max(at + late_ms).min(now));
            }
            self.watch.dirs[dir].heads = heads;
            let has_changed = self.update_stall(now, dir);
            // A probe that ends in time is reported with its result.
            if has_changed || previous.is_none() || (is_probe_due && self.watch.dirs[dir].is_probing) {
                self.report_dir_health(dir);
            }
            if is_probe_due {
                self.probe_dir(dir);
            }
        }
        if self.stalled_dir().is_some() {
            self.holds.detach(&self.watch.detached, |log| {
                let entry = self.entries.get(log.0 as usize).and_then(Option::as_ref);
                entry.is_some_and(|entry| self.dirs[entry.dir].health.stalled_since.is_some())
            });
        }
        // During startup, logs would be missing.
        if is_probe_due && self.metadata_is_current {
            let sizes = self.logs().map(|(id, _, log)| (id, log.size_bytes())).collect();
            self.out.inputs.push(Input::LogSizes(sizes));
        }
    }

    pub(super) fn watch_round(&mut self, now: Millis, result: &mut FlushResult<D>) {
        let watch = &mut self.watch.dirs[result.dir];
        let health = &mut self.dirs[result.dir].health;
        watch.flushes_done += result.jobs;
        watch.round_started_at = now;
        if result.failure.is_none() && !result.synced.is_empty() {
            health.synced_at = Some(now);
        }
        let head = watch.heads[Queue::Flushes as usize];
        if head.is_some_and(|head| now - head.since >= self.watch.timeout_ms) {
            self.watch.check_by(now);
        }
        if let Some(probe) = result.probe.take() {
            self.probed(now, result.dir, probe);
        }
    }

    /// Fills in the sizes from the last probes, because a hung file system may not answer. Returns false without them.
    pub(super) fn fill_probed_space(&self, usages: &mut [DirUse]) -> bool {
        let dirs = || self.dirs.iter().zip(&self.watch.dirs);
        let is_starting = dirs()
            .any(|(dir, watch)| dir.online && dir.health.stalled_since.is_none() && watch.is_accessible.is_none());
        if self.watch.check_at.is_none() || is_starting {
            return false;
        }
        for (usage, (dir, watch)) in usages.iter_mut().zip(dirs()) {
            usage.online &= watch.is_accessible != Some(false);
            if let Some(space) = dir.health.space {
                usage.total_bytes = i64::try_from(watch.total_bytes).unwrap_or(i64::MAX);
                usage.usable_bytes = i64::try_from(space.usable_bytes).unwrap_or(i64::MAX);
            }
        }
        true
    }

    /// A failing disk may hang as well, so its flusher does the I/O, unless the node is about to exit.
    pub(super) fn take_dir_offline(&mut self, dir: usize) {
        self.dirs[dir].online = false;
        if self.watch.check_at.is_none() {
            self.dirs[dir].take_offline();
        } else if self.all_dirs_offline() || self.holds_metadata(dir) {
            self.dirs.iter_mut().filter(|dir| !dir.online).for_each(|dir| dir.take_offline());
        } else {
            self.dirs[dir].tasks.push(Task::DistrustCache);
        }
    }

    fn holds_metadata(&self, dir: usize) -> bool {
        self.entries.get(META_LOG.0 as usize).and_then(Option::as_ref).is_some_and(|entry| entry.dir == dir)
    }

    fn sample_queues(&self) -> Vec<Heads> {
        let mut all = vec![Heads::default(); self.dirs.len()];
        for ((heads, dir), watch) in all.iter_mut().zip(&self.dirs).zip(&self.watch.dirs) {
            if watch.flushes_done < watch.flushes_started {
                let id = watch.flushes_done.wrapping_add(dir.disk.flush_progress());
                heads[Queue::Flushes as usize] = Some(Head { id, since: watch.round_started_at });
            }
        }
        for (log, queue, job) in self.holds.jobs() {
            let Some(Some(entry)) = self.entries.get(log.0 as usize) else { continue };
            let head = &mut all[entry.dir][queue as usize];
            if head.is_none_or(|head| job.id < head.id) {
                *head = Some(job);
            }
        }
        all
    }

    /// Returns whether the node needs a report: a stall has begun or ended, or it is one that the node may be tolerating.
    fn update_stall(&mut self, now: Millis, dir: usize) -> bool {
        let heads = self.watch.dirs[dir].heads;
        let timeout_ms = self.watch.timeout_ms;
        let oldest = heads.iter().flatten().map(|head| head.since).min();
        let stalled_since = oldest.filter(|since| now - *since >= timeout_ms);
        if stalled_since.is_some() {
            let jobs = heads[Queue::Writes as usize..].iter().flatten();
            self.watch.stalled_jobs.extend(jobs.filter(|job| now - job.since >= timeout_ms).map(|job| job.id));
        } else if let Some(since) = oldest {
            self.watch.check_by(since.saturating_add(timeout_ms));
        }
        let mut writes = heads[Queue::Writes as usize..].iter().flatten();
        let only_syncs_stall = stalled_since.is_some() && writes.all(|job| now - job.since < self.tuning.slow_ms);
        if only_syncs_stall {
            self.watch.check_by(now + self.tuning.slow_ms);
        }

        let health = &mut self.dirs[dir].health;
        let had_only_stalled_syncs = std::mem::replace(&mut health.only_syncs_stall, only_syncs_stall);
        let has_changed = health.stalled_since.is_some() != stalled_since.is_some();
        if has_changed {
            health.stalled_since = stalled_since;
        }
        has_changed || had_only_stalled_syncs
    }

    fn probed(&mut self, now: Millis, dir: usize, probe: Probe) {
        let watch = &mut self.watch.dirs[dir];
        let health = &mut self.dirs[dir].health;
        watch.is_probing = false;
        watch.is_accessible = Some(probe.space.is_ok());
        let space = probe.space.ok().flatten();
        watch.total_bytes = space.map_or(0, |space| space.total_bytes);
        health.space = space.map(|space| space.without(probe.privileged_bytes));
        health.allocation_error = probe.allocation.err().map(|error| error.what);
        health.file_system = probe.file_system.unwrap_or(health.file_system);
        match probe.elapsed_us {
            Ok(us) => {
                watch.probes_us.push_front(us);
                watch.probes_us.truncate(RECENT_PROBES);
                let mut sorted: Vec<u64> = watch.probes_us.iter().copied().collect();
                sorted.sort_unstable();
                health.probe_ms = (sorted[(sorted.len() - 1) / 2] / 1000) as Millis;
                health.synced_at = Some(now);
            }
            // The disk has answered, and lacks only space or a descriptor.
            Err(error) if error.kind == DiskErrorKind::Full => health.synced_at = Some(now),
            // Any other error means that no file can be written, as in a directory that was removed.
            Err(error) => self.disk_failed(dir, &error.unsynced()),
        }
        self.on_space_sampled(now, dir);
        self.write_due_dir_epoch(dir);
        if self.dirs[dir].strays.has_any() {
            self.list_strays(dir);
        }
        self.report_dir_health(dir);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::memory::MemoryDisk;
    use crate::storage::{Job, LogDir, Worker};

    const START: Millis = 1_000_000;

    /// A manager whose first probe is queued.
    fn start(disk: &MemoryDisk) -> StorageManager<MemoryDisk> {
        let dirs = vec![LogDir::load("/data".into(), disk.clone(), None).unwrap()];
        let mut manager = StorageManager::new(dirs, Vec::new(), Vec::new(), &BrokerSettings::default());
        manager.watch_dirs();
        manager.tick(START);
        manager
    }

    fn flush(manager: &mut StorageManager<MemoryDisk>, now: Millis) {
        let jobs = manager.output().jobs.drain(..).filter(|job| job.worker() == Worker::Flusher(0));
        let result = jobs.reduce(Job::merge).unwrap().run();
        manager.complete(now, result);
    }

    #[test]
    fn a_stall_begins_at_the_timeout_and_ends_with_the_round() {
        let disk = MemoryDisk::new();
        disk.set_sync_us(7_000);
        let mut manager = start(&disk);
        for elapsed_ms in [5_000, 10_000, 15_000] {
            assert_eq!(manager.stalled_dir(), None);
            manager.tick(START + elapsed_ms);
        }
        assert_eq!(manager.dirs[0].health.stalled_since, Some(START));
        flush(&mut manager, START + 16_000);
        manager.tick(START + 16_000);
        assert_eq!((manager.stalled_dir(), manager.dirs[0].health.probe_ms), (None, 7));
    }

    #[test]
    fn a_pause_and_a_full_disk_are_no_failures() {
        let disk = MemoryDisk::new();
        let mut manager = start(&disk);
        disk.set_capacity(Some(0));
        manager.tick(START + 60_000);
        assert_eq!(manager.stalled_dir(), None);
        flush(&mut manager, START + 60_001);
        assert_eq!((manager.dirs[0].online, manager.dirs[0].health.synced_at), (true, Some(START + 60_001)));
    }
}
