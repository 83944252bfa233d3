//! [`RemoteLogManager`]: schedules the work on the remote store for this broker's partitions (KIP-405).
//!
//! A partition has one job at a time. A change of its role, leader epoch or log generation starts a new term, and the
//! result of an earlier term's job is ignored. That job may still be running, which the manifest's fencing makes safe.

mod erase;
mod follower;
mod health;
mod jobs;
mod leader;
mod read;
mod repair;
mod status;
mod truncate;

pub(crate) use read::{ReadFailure, ReadResult};

use super::context::{Cx, Event};
use super::replica_manager::{HostedReplica, Replicas, State};
use health::Health;
use jobs::JobQueue;
use kq_base::event::Level;
use kq_base::limits::{Backoff, RateLimiter};
use kq_base::simulation::splitmix;
use kq_base::types::{Epoch, LogId, Millis, Offset};
use kq_config::{BrokerSettings, RemoteSettings};
use kq_remote::{Cache, Mode, StoreError, StoreErrorKind};
use kq_step::{Effect, RemoteJob, RemoteResult};
use leader::LeaderState;
use status::Counters;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// Maximum number of concurrent jobs in [`Pool::Metadata`].
const METADATA_JOBS_MAX: usize = 10;
/// The number of partitions that one step visits.
const VISITS_PER_STEP: usize = 100;
/// Elections and compaction cause passing failures of some kinds. They are reported once they have repeated this often.
const PASSING_FAILURES_MAX: u32 = 3;

// The invariants that several assertions share.
const HAS_STORE: &str = "only a node with a store has remote work";
const IS_TRACKED: &str = "a partition with a task is tracked";
const IS_HOSTED: &str = "the removal of a replica ends its term before the next tick";

#[derive(Debug)]
pub(crate) struct RemoteLogManager {
    /// `None` without a store.
    settings: Option<Arc<RemoteSettings>>,
    /// The broker settings from which they were read.
    source: Arc<BrokerSettings>,
    /// The broker's metadata has caught up. An older image could have settings that delete too much.
    is_started: bool,
    /// The store may be the wrong one, or have newer metadata. No partition's task runs.
    is_paused: bool,
    has_reported_no_store: bool,
    partitions: BTreeMap<LogId, Tracked>,
    due: BTreeSet<(Millis, LogId)>,
    /// Leaders that wait for their turn to upload.
    uploaders: VecDeque<LogId>,
    running_uploads: usize,
    last_term: u64,
    jobs: JobQueue,
    /// Reads and lookups that have no result from the store yet.
    pending_reads: usize,
    cache: Cache,
    copy_quota: RateLimiter,
    fetch_quota: RateLimiter,
    health: Health,
    counters: Counters,
    random: u64,
}

/// The role of a replica that has work on the remote store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Role {
    generation: u32,
    epoch: Epoch,
    is_leader: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Due(Millis),
    /// `again`: something has changed meanwhile, so the next task follows at once.
    Running {
        again: bool,
    },
}

#[derive(Debug)]
struct Tracked {
    term: u64,
    role: Role,
    phase: Phase,
    /// It is in the queue of uploaders.
    is_queued: bool,
    failures: u32,
    leader: LeaderState,
    /// For a follower: the local log start offset of its leader, if that has refused a fetch below it.
    leader_local_start: Offset,
}

impl Role {
    fn of(hosted: &HostedReplica) -> Option<Role> {
        let mode = Mode::of(&hosted.remote.settings)?;
        let generation = hosted.generation();
        match &hosted.state {
            State::Leading(leader) => Some(Role { generation, epoch: leader.epoch, is_leader: true }),
            State::Following(follower) if mode == Mode::Tiered => {
                Some(Role { generation, epoch: follower.epoch, is_leader: hosted.remote.is_held })
            }
            _ => None,
        }
    }
}

impl RemoteLogManager {
    pub(crate) fn new(source: Arc<BrokerSettings>, seed: u64) -> Self {
        RemoteLogManager {
            settings: source.remote.clone().map(Arc::new),
            source,
            is_started: false,
            is_paused: true,
            has_reported_no_store: false,
            partitions: BTreeMap::new(),
            due: BTreeSet::new(),
            uploaders: VecDeque::new(),
            running_uploads: 0,
            last_term: 0,
            jobs: JobQueue::default(),
            pending_reads: 0,
            cache: Cache::default(),
            copy_quota: RateLimiter::default(),
            fetch_quota: RateLimiter::default(),
            health: Health::default(),
            counters: Counters::default(),
            random: seed,
        }
    }

    /// The current settings, or `None` without a store.
    pub(crate) fn settings(&self) -> Option<&RemoteSettings> {
        self.settings.as_deref()
    }

    #[inline]
    pub(crate) fn deadline(&self) -> Option<Millis> {
        let settings = self.settings.as_ref().filter(|_| self.is_started)?;
        if self.is_paused {
            return self.health.deadline();
        }
        let has_turn = !self.uploaders.is_empty() && self.running_uploads < uploads_max(settings);
        let upload = has_turn.then(|| self.copy_quota.free_at(0));
        [self.due.first().map(|(at, _)| *at), upload, self.health.deadline()].into_iter().flatten().min()
    }

    #[inline]
    pub(crate) fn tick(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut Replicas) {
        if self.settings.is_some() {
            self.run_due(cx, replicas);
        }
    }

    /// Asserts what holds at the end of every step. Only the simulator calls this.
    pub(crate) fn check_invariants(&self, replicas: &Replicas) {
        let is_idle = self.partitions.is_empty() && self.running_uploads == 0 && self.pending_reads == 0;
        assert!(self.settings.is_some() || is_idle, "{HAS_STORE}");
        let mut due = 0;
        let mut failing = 0;
        for (log, tracked) in &self.partitions {
            assert_eq!(replicas.hosted(*log).and_then(Role::of), Some(tracked.role), "a new role starts a new term");
            if let Phase::Due(at) = tracked.phase {
                assert!(self.due.contains(&(at, *log)), "a partition without a running task is scheduled");
                due += 1;
            }
            if tracked.is_queued {
                assert!(tracked.role.is_leader && self.uploaders.contains(log), "a queued leader gets its turn");
            }
            failing += usize::from(self.health.error_of(*log).is_some());
            tracked.leader.check_invariants(tracked.role);
        }
        assert_eq!(self.due.len(), due, "a partition has one task at a time");
        assert_eq!(self.health.failing_partitions(), failing, "a failure is forgotten with its term");
    }

    fn run_due(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut Replicas) {
        if !Arc::ptr_eq(&self.source, cx.settings) {
            self.reconfigure(cx);
        }
        self.is_started = cx.status.is_ready() && !cx.status.is_shut_down;
        self.is_paused = !self.is_store_known() || cx.image.awaits_backup_merge();
        if self.deadline().is_none_or(|at| at > cx.now) {
            return;
        }
        let settings = self.settings.clone().expect(HAS_STORE);
        self.check_health(cx, &settings);
        if self.is_paused {
            return;
        }
        for _ in 0..VISITS_PER_STEP {
            let Some(&(_, log)) = self.due.first().filter(|(at, _)| *at <= cx.now) else { break };
            self.set_phase(log, Phase::Running { again: false });
            match self.partitions[&log].role.is_leader {
                true => self.begin_leader_task(cx, replicas, log, &settings),
                false => self.begin_follower_task(cx, replicas, log, &settings),
            }
        }
        while self.running_uploads < uploads_max(&settings) && self.copy_quota.free_at(cx.now) <= cx.now {
            let Some(log) = self.uploaders.pop_front() else { break };
            // The term in which the partition was queued may have ended.
            let Some(tracked) = self.partitions.get_mut(&log).filter(|tracked| tracked.is_queued) else { continue };
            tracked.is_queued = false;
            if matches!(tracked.phase, Phase::Due(_)) && tracked.leader.has_claim() {
                self.set_phase(log, Phase::Running { again: false });
                self.run_leader_task(cx, replicas, log, &settings, true);
            } else {
                // It joins the queue again with its next task.
                self.expedite(cx.now, log);
            }
        }
    }

    fn reconfigure(&mut self, cx: &Cx<'_, '_>) {
        self.source = Arc::clone(cx.settings);
        // Dynamic settings come from stored records. If they describe no valid store, the last valid ones stay.
        let Some(settings) = cx.settings.remote.clone() else { return };
        let rates = |of: &RemoteSettings| (of.copy_bytes_per_second, of.fetch_bytes_per_second);
        if self.settings().map(rates) != Some(rates(&settings)) {
            // Earlier bytes are not charged against a new rate.
            (self.copy_quota, self.fetch_quota) = Default::default();
        }
        let latest = cx.now.saturating_add(interval_ms(&settings));
        let late: Vec<LogId> = self.due.iter().filter(|(at, _)| *at > latest).map(|(_, log)| *log).collect();
        late.into_iter().for_each(|log| self.set_phase(log, Phase::Due(latest)));
        self.settings = Some(Arc::new(settings));
    }

    /// A replica's role or settings have changed, or it is gone.
    pub(crate) fn on_role_changed(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, log: LogId) {
        let hosted = replicas.hosted(log);
        let is_tiered = hosted.is_some_and(|hosted| hosted.remote.settings.is_tiered);
        let Some(settings) = self.settings.clone() else {
            if is_tiered && !std::mem::replace(&mut self.has_reported_no_store, true) {
                let message = "a topic has remote.storage.enable=true, but this broker has no remote store: its remote \
                               records cannot be read, and no retention applies (hint: set remote.log.storage.url)";
                cx.log(Level::Error, message.to_owned());
            }
            return;
        };
        let role = hosted.and_then(Role::of);
        if self.partitions.get(&log).map(|tracked| tracked.role) == role {
            if role.is_some_and(|role| role.is_leader) {
                self.expedite(cx.now, log);
            }
            return;
        }
        if let Some(Tracked { phase: Phase::Due(at), .. }) = self.partitions.remove(&log) {
            self.due.remove(&(at, log));
        }
        self.health.forget(log);
        // The replica is gone, or has no work on the store in its new role.
        let (Some(hosted), Some(role)) = (hosted, role) else { return };
        self.last_term += 1;
        let leader = LeaderState::new(cx, hosted, &settings);
        let term = self.last_term;
        let phase = Phase::Running { again: false };
        let tracked = Tracked { term, role, phase, is_queued: false, failures: 0, leader, leader_local_start: 0 };
        self.partitions.insert(log, tracked);
        // Readers wait for a tiered leader's claim. All other tasks are spread over the interval.
        let spread = splitmix(&mut self.random) % interval_ms(&settings).unsigned_abs();
        let delay = if is_tiered && role.is_leader { 0 } else { spread as Millis };
        self.set_phase(log, Phase::Due(cx.now.saturating_add(delay)));
    }

    pub(crate) fn submit(&mut self, job: RemoteJob) {
        self.jobs.push(job);
    }

    /// Starts the jobs that the limits allow.
    #[inline]
    pub(crate) fn start_jobs(&mut self, out: &mut Vec<Effect<'_>>) {
        if let Some(settings) = &self.settings {
            self.jobs.start([settings.readers, settings.copiers, METADATA_JOBS_MAX, 1], out);
        }
    }

    /// Continues the operation that waits for a job.
    pub(crate) fn on_result(&mut self, cx: &mut Cx<'_, '_>, result: RemoteResult) {
        cx.emit(Event::Completed(self.jobs.finish(result)));
    }

    /// Runs a partition's next task as soon as possible, unless it is backing off after a failure.
    fn expedite(&mut self, now: Millis, log: LogId) {
        match self.partitions.get(&log).map(|tracked| (tracked.phase, tracked.failures)) {
            Some((Phase::Running { .. }, _)) => self.set_phase(log, Phase::Running { again: true }),
            Some((Phase::Due(at), 0)) => self.set_phase(log, Phase::Due(at.min(now))),
            _ => {}
        }
    }

    fn set_phase(&mut self, log: LogId, phase: Phase) {
        let tracked = self.partitions.get_mut(&log).expect(IS_TRACKED);
        if let Phase::Due(at) = std::mem::replace(&mut tracked.phase, phase) {
            self.due.remove(&(at, log));
        }
        if let Phase::Due(at) = phase {
            self.due.insert((at, log));
        }
    }

    /// The partition that a job was started for, unless its term has ended.
    fn current(&mut self, replicas: &Replicas, log: LogId, term: u64) -> Option<&mut Tracked> {
        let role = replicas.hosted(log).and_then(Role::of);
        let tracked = self.partitions.get_mut(&log).filter(|known| known.term == term && Some(known.role) == role)?;
        assert!(matches!(tracked.phase, Phase::Running { .. }), "a task runs until its job has ended");
        Some(tracked)
    }

    /// Ends a task and schedules the next one. `has_more`: it need not wait for the interval.
    fn end_task(&mut self, cx: &Cx<'_, '_>, replicas: &Replicas, log: LogId, result: Result<bool, StoreError>) {
        let settings = self.settings.as_ref().expect(HAS_STORE);
        let tracked = self.partitions.get_mut(&log).expect(IS_TRACKED);
        let delay = match result {
            Ok(has_more) => {
                tracked.failures = 0;
                self.health.forget(log);
                if has_more || tracked.phase == (Phase::Running { again: true }) { 0 } else { interval_ms(settings) }
            }
            Err(error) => {
                tracked.failures = tracked.failures.saturating_add(1);
                let is_certain = matches!(error.kind, StoreErrorKind::Unavailable | StoreErrorKind::Damaged);
                if is_certain || tracked.failures >= PASSING_FAILURES_MAX {
                    let hosted = replicas.hosted(log).expect(IS_HOSTED);
                    self.health.report(cx, log, &hosted.name, &error);
                }
                let max_ms = settings.retry_backoff_max_ms.min(interval_ms(settings));
                let backoff = Backoff::new(settings.retry_backoff_ms, max_ms).delay_ms((tracked.failures - 1).min(30));
                // Partitions that have failed together do not retry together.
                backoff - (splitmix(&mut self.random) % (backoff.unsigned_abs() / 5 + 1)) as Millis
            }
        };
        self.set_phase(log, Phase::Due(cx.now.saturating_add(delay)));
    }
}

/// The time between two tasks of a partition. Several fit into the backup's maximum age.
fn interval_ms(settings: &RemoteSettings) -> Millis {
    settings.task_interval_ms.min(settings.backup_max_age_ms / 4).max(1)
}

/// An upload is charged afterwards, so under a quota there is one at a time.
fn uploads_max(settings: &RemoteSettings) -> usize {
    if settings.copy_bytes_per_second == i64::MAX { settings.copiers } else { 1 }
}

fn closed_log() -> StoreError {
    StoreError::new(StoreErrorKind::Local, "the local log is not open")
}
