//! [`Watch`] [probes](super::probe) the log directories, and notices work that does not end.
//!
//! A directory has three queues: flushes, writes and rolls. It is stalled once one of them has not advanced for
//! `log.dir.stall.timeout.ms`, so a long queue that moves is no stall. The queues are sampled, which costs a job only a
//! timestamp. The time by which a check is late does not count, because the whole process may have been paused.

use super::LogDir;
use super::context::Cx;
use super::detach::DetachedMemory;
use super::flush::{FlushResult, Task};
use super::probe::Probe;
use kq_base::event::DirUse;
use kq_base::limits::MemoryLimit;
use kq_base::monitoring::health::DirHealth;
use kq_base::types::Millis;
use kq_config::BrokerSettings;
use kq_log::{Disk, DiskErrorKind};
use kq_step::Input;
use std::collections::VecDeque;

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
    check_at: Option<Millis>,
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

/// What the watch has found out about a directory. The fields are those of [`DirHealth`].
#[derive(Default)]
pub(super) struct Observations {
    path: String,
    synced_at: Option<Millis>,
    stalled_since: Option<Millis>,
    only_syncs_stall: bool,
    probe_ms: Millis,
    file_system: u64,
    allocation_error: Option<String>,
}

impl Observations {
    #[cfg(test)]
    pub(crate) fn on_file_system(file_system: u64) -> Observations {
        Observations { file_system, ..Observations::default() }
    }

    pub(crate) fn is_stalled(&self) -> bool {
        self.stalled_since.is_some()
    }

    /// Equal for the directories on one file system.
    pub(crate) fn file_system(&self) -> u64 {
        self.file_system
    }

    /// The watch's part of a health report.
    pub(crate) fn health(&self) -> DirHealth {
        DirHealth {
            path: self.path.clone(),
            synced_at: self.synced_at,
            stalled_since: self.stalled_since,
            only_syncs_stall: self.only_syncs_stall,
            probe_ms: self.probe_ms,
            file_system: self.file_system,
            allocation_error: self.allocation_error.clone(),
            ..DirHealth::default()
        }
    }
}

impl Watch {
    pub(crate) fn new(dirs: usize) -> Watch {
        Watch { dirs: (0..dirs).map(|_| DirWatch::default()).collect(), ..Watch::default() }
    }

    pub(crate) fn configure(&mut self, settings: &BrokerSettings) {
        let healing = settings.healing;
        self.timeout_ms = healing.stall_timeout_ms.max(1);
        self.interval_ms = healing.probe_interval_ms();
        self.detached.configure(settings.queued_max_request_bytes);
        if let Some(at) = self.checked_at {
            self.probe_at = self.probe_at.min(at + self.interval_ms);
            self.check_by(self.probe_at);
        }
    }

    pub(crate) fn flush_started(&mut self, now: Millis, dir: usize) {
        let watch = &mut self.dirs[dir];
        if watch.flushes_started == watch.flushes_done {
            watch.round_started_at = now;
        }
        watch.flushes_started += 1;
    }

    pub(crate) fn job_done(&mut self, now: Millis, id: u64) {
        if self.stalled_jobs.contains(&id) {
            self.check_by(now);
        }
    }

    fn check_by(&mut self, time: Millis) {
        self.check_at = self.check_at.map(|at| at.min(time));
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.check_at
    }

    pub(crate) fn stall_timeout_ms(&self) -> Millis {
        self.timeout_ms
    }

    pub(crate) fn memory_limit(&self) -> MemoryLimit {
        self.detached.memory
    }

    pub(crate) fn set_memory_limit(&mut self, limit: MemoryLimit) {
        self.detached.memory = limit;
    }

    /// Checks the directories from the next tick on.
    pub(crate) fn start<D: Disk>(&mut self, cx: &mut Cx<'_, D>) {
        self.check_at = Some(0);
        for (index, dir) in (0..).zip(cx.dirs.iter_mut()) {
            dir.observed.path = dir.path.display().to_string();
            dir.observed.file_system = index;
        }
    }

    /// Looks for stalls and starts probes, if that is due. The sizes of the logs are reported only with `has_all_logs`,
    /// which is false during startup.
    pub(crate) fn tick<D: Disk>(&mut self, cx: &mut Cx<'_, D>, now: Millis, has_all_logs: bool) {
        let Some(due) = self.check_at.filter(|at| *at <= now) else { return };
        let previous = self.checked_at.replace(now);
        let late_ms = now - due;
        let is_probe_due = self.probe_at <= now;
        if is_probe_due {
            self.probe_at = now + self.interval_ms;
        }
        self.check_at = Some(self.probe_at);
        self.stalled_jobs.clear();
        for (dir, mut heads) in self.sample_queues(cx).into_iter().enumerate() {
            for (head, earlier) in heads.iter_mut().zip(self.dirs[dir].heads) {
                let Some(head) = head else { continue };
                // Another head has reached the front since the previous check.
                let earliest = earlier.filter(|earlier| earlier.id == head.id).map(|same| same.since).or(previous);
                head.since = earliest.map_or(now, |at| head.since.max(at + late_ms).min(now));
            }
            self.dirs[dir].heads = heads;
            let has_changed = self.update_stall(cx, now, dir);
            // A probe that ends in time is reported with its result.
            if has_changed || previous.is_none() || (is_probe_due && self.dirs[dir].is_probing) {
                cx.report_dir_health(dir);
            }
            if is_probe_due {
                self.probe_dir(cx, dir);
            }
        }
        let is_stalled = |dir: usize| cx.dirs[dir].observed.is_stalled();
        if (0..cx.dirs.len()).any(is_stalled) {
            cx.in_flight.detach(&self.detached, |log| cx.logs.dir_of(log).is_some_and(is_stalled));
        }
        if is_probe_due && has_all_logs {
            let sizes = cx.logs.open_logs().map(|(id, _, log)| (id, log.size_bytes())).collect();
            cx.out.inputs.push(Input::LogSizes(sizes));
        }
    }

    /// Queues a probe, unless one is under way.
    fn probe_dir<D: Disk>(&mut self, cx: &mut Cx<'_, D>, dir: usize) {
        if cx.dirs[dir].is_online() && !std::mem::replace(&mut self.dirs[dir].is_probing, true) {
            cx.dirs[dir].tasks.push(Task::Probe);
        }
    }

    pub(crate) fn round_done<D: Disk>(&mut self, cx: &mut Cx<'_, D>, now: Millis, result: &FlushResult<D>) {
        let watch = &mut self.dirs[result.dir];
        let observed = &mut cx.dirs[result.dir].observed;
        watch.flushes_done += result.jobs;
        watch.round_started_at = now;
        if result.failure.is_none() && !result.synced.is_empty() {
            observed.synced_at = Some(now);
        }
        let head = watch.heads[Queue::Flushes as usize];
        if head.is_some_and(|head| now - head.since >= self.timeout_ms) {
            self.check_by(now);
        }
    }

    /// Fills in the sizes from the last probes, because a hung file system may not answer. Returns false without them.
    pub(crate) fn fill_probed_space<D: Disk>(&self, log_dirs: &[LogDir<D>], usages: &mut [DirUse]) -> bool {
        let dirs = || log_dirs.iter().zip(&self.dirs);
        let is_starting = dirs().any(|(dir, watch)| dir.is_responsive() && watch.is_accessible.is_none());
        if self.check_at.is_none() || is_starting {
            return false;
        }
        for (usage, (dir, watch)) in usages.iter_mut().zip(dirs()) {
            usage.online &= watch.is_accessible != Some(false);
            if let Some(space) = dir.reserve.space() {
                usage.total_bytes = i64::try_from(watch.total_bytes).unwrap_or(i64::MAX);
                usage.usable_bytes = i64::try_from(space.usable_bytes).unwrap_or(i64::MAX);
            }
        }
        true
    }

    fn sample_queues<D: Disk>(&self, cx: &Cx<'_, D>) -> Vec<Heads> {
        let mut all = vec![Heads::default(); cx.dirs.len()];
        for ((heads, dir), watch) in all.iter_mut().zip(cx.dirs.iter()).zip(&self.dirs) {
            if watch.flushes_done < watch.flushes_started {
                let id = watch.flushes_done.wrapping_add(dir.disk.flush_progress());
                heads[Queue::Flushes as usize] = Some(Head { id, since: watch.round_started_at });
            }
        }
        for (log, queue, job) in cx.in_flight.jobs() {
            let Some(dir) = cx.logs.dir_of(log) else { continue };
            let head = &mut all[dir][queue as usize];
            if head.is_none_or(|head| job.id < head.id) {
                *head = Some(job);
            }
        }
        all
    }

    /// Returns whether the node needs a report: a stall has begun or ended, or it is one that the node may be tolerating.
    fn update_stall<D: Disk>(&mut self, cx: &mut Cx<'_, D>, now: Millis, dir: usize) -> bool {
        let heads = self.dirs[dir].heads;
        let timeout_ms = self.timeout_ms;
        let oldest = heads.iter().flatten().map(|head| head.since).min();
        let stalled_since = oldest.filter(|since| now - *since >= timeout_ms);
        if stalled_since.is_some() {
            let jobs = heads[Queue::Writes as usize..].iter().flatten();
            self.stalled_jobs.extend(jobs.filter(|job| now - job.since >= timeout_ms).map(|job| job.id));
        } else if let Some(since) = oldest {
            self.check_by(since.saturating_add(timeout_ms));
        }
        let mut writes = heads[Queue::Writes as usize..].iter().flatten();
        let only_syncs_stall = stalled_since.is_some() && writes.all(|job| now - job.since < cx.options.tuning.slow_ms);
        if only_syncs_stall {
            self.check_by(now + cx.options.tuning.slow_ms);
        }

        let observed = &mut cx.dirs[dir].observed;
        let had_only_stalled_syncs = std::mem::replace(&mut observed.only_syncs_stall, only_syncs_stall);
        let has_changed = observed.stalled_since.is_some() != stalled_since.is_some();
        if has_changed {
            observed.stalled_since = stalled_since;
        }
        has_changed || had_only_stalled_syncs
    }

    /// Records a probe. Its sample of the free space is for the [reserve](super::reserve).
    pub(crate) fn probe_done<D: Disk>(&mut self, cx: &mut Cx<'_, D>, now: Millis, dir: usize, probe: Probe) {
        let watch = &mut self.dirs[dir];
        let observed = &mut cx.dirs[dir].observed;
        watch.is_probing = false;
        watch.is_accessible = Some(probe.space.is_ok());
        let space = probe.space.ok().flatten();
        watch.total_bytes = space.map_or(0, |space| space.total_bytes);
        observed.allocation_error = probe.allocation.err().map(|error| error.what);
        observed.file_system = probe.file_system.unwrap_or(observed.file_system);
        match probe.elapsed_us {
            Ok(us) => {
                watch.probes_us.push_front(us);
                watch.probes_us.truncate(RECENT_PROBES);
                let mut sorted: Vec<u64> = watch.probes_us.iter().copied().collect();
                sorted.sort_unstable();
                observed.probe_ms = (sorted[(sorted.len() - 1) / 2] / 1000) as Millis;
                observed.synced_at = Some(now);
            }
            // The disk has answered, and lacks only space or a descriptor.
            Err(error) if error.kind == DiskErrorKind::Full => observed.synced_at = Some(now),
            // Any other error means that no file can be written, as in a directory that was removed.
            Err(error) => cx.disk_failed(dir, &error.unsynced()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Job, StorageManager, Worker};
    use kq_log::memory::MemoryDisk;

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
        assert_eq!(manager.dirs[0].observed.stalled_since, Some(START));
        flush(&mut manager, START + 16_000);
        manager.tick(START + 16_000);
        assert_eq!((manager.stalled_dir(), manager.dirs[0].observed.probe_ms), (None, 7));
    }

    #[test]
    fn a_pause_and_a_full_disk_are_no_failures() {
        let disk = MemoryDisk::new();
        let mut manager = start(&disk);
        disk.set_capacity(Some(0));
        manager.tick(START + 60_000);
        assert_eq!(manager.stalled_dir(), None);
        flush(&mut manager, START + 60_001);
        assert_eq!((manager.dirs[0].is_online(), manager.dirs[0].observed.synced_at), (true, Some(START + 60_001)));
    }
}
