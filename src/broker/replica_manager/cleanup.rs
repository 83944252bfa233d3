//! [`CleanupSchedule`]: decides when storage applies retention and compaction to each log. Both work in small steps, so that
//! many partitions do not delay requests. [`request_cleanup`] decides what storage may remove.

use super::{HostedReplica, Replicas, State};
use crate::broker::context::Cx;
use kq_base::event::Tombstones;
use kq_base::record::producer::RETRY_MS;
use kq_base::simulation::Flaw;
use kq_base::types::{LogId, Millis, Offset};
use kq_config::guard_rails::is_protected;
use kq_log::removal::{Cleanup, CommittedLog};
use kq_meta::ResourceType;
use kq_meta::backup::RestoredTopic;
use kq_step::Effect;
use std::collections::BTreeMap;

/// Maximum delay between the broker becoming ready and the first retention pass, as in Kafka.
const FIRST_DELAY_MS: Millis = 30_000;
/// A step of the retention pass visits few logs, because their indexes may have to be read from disk.
const LOGS_PER_STEP: usize = 100;
/// The time between two passes that expire producers early.
const EARLY_EXPIRY_INTERVAL_MS: Millis = 10_000;
/// The shortest interval between two compaction checks, whatever `log.cleaner.backoff.ms` is.
const BACKOFF_MS_MIN: Millis = 100;
/// The number of logs that one step of a compaction check visits.
const VISITS_PER_STEP: usize = 2_000;
/// The number of logs that one step passes to storage.
const REQUESTS_PER_STEP: usize = 100;
/// The pause between two steps of a pass or a check.
const STEP_PAUSE_MS: Millis = 10;

#[derive(Debug, Default)]
pub(crate) struct CleanupSchedule {
    retention: RetentionPass,
    compaction: CompactionChecks,
}

impl CleanupSchedule {
    pub(super) fn deadline(&self) -> Option<Millis> {
        [self.retention.next_at, self.compaction.next_at].into_iter().flatten().min()
    }

    /// Nothing is deleted or compacted during startup.
    pub(super) fn has_begun(&self) -> bool {
        self.retention.next_at.is_some()
    }

    /// Schedules the first retention pass.
    pub(crate) fn begin(&mut self, cx: &Cx<'_, '_>) {
        if !self.has_begun() {
            let delay = cx.settings.log_retention_check_interval_ms.clamp(1, FIRST_DELAY_MS);
            self.retention.schedule(cx, cx.now.saturating_add(delay));
        }
    }

    #[inline]
    pub(super) fn tick(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut Replicas) {
        if self.retention.next_at.is_some_and(|at| at <= cx.now) {
            self.retention.run(cx, replicas);
        }
        if self.compaction.next_at.is_some_and(|at| at <= cx.now) {
            if self.has_begun() {
                self.compaction.run(cx, replicas);
            } else {
                self.compaction.next_at = Some(next_check(cx));
            }
        }
    }

    /// Includes a log that was opened or reconfigured in the next check, if it is compacted.
    pub(super) fn watch(&mut self, cx: &Cx<'_, '_>, log: LogId, hosted: &HostedReplica) {
        if hosted.settings.compact {
            self.compaction.logs.insert(log, None);
            self.compaction.next_at = self.compaction.next_at.or(Some(next_check(cx)));
        }
    }

    /// Applies changed broker settings: checks every compacted log again, without waiting out a longer backoff.
    pub(crate) fn reschedule_compaction(&mut self, cx: &Cx<'_, '_>) {
        self.compaction.logs.values_mut().for_each(|requested| *requested = None);
        self.compaction.next_at = self.compaction.next_at.map(|at| at.min(next_check(cx)));
    }

    /// Brings the next pass over the producers forward. Retention keeps its time.
    pub(crate) fn expire_producers_soon(&mut self, cx: &Cx<'_, '_>) {
        let soon = cx.now + EARLY_EXPIRY_INTERVAL_MS;
        if let Some(due) = self.retention.next_at.filter(|at| *at > soon) {
            self.retention.postponed_until.get_or_insert(due);
            self.retention.next_at = Some(soon);
        }
    }

    /// Applies a log's retention now.
    pub(crate) fn clean_now(&self, cx: &mut Cx<'_, '_>, replicas: &Replicas, log: LogId) {
        if let Some(hosted) = replicas.hosted(log).filter(|hosted| self.has_begun() && hosted.open_replica().is_some())
        {
            request_cleanup(cx, log, hosted);
        }
    }
}

/// Visits all logs in steps, to apply their retention and to expire their idle producers.
#[derive(Debug, Default)]
struct RetentionPass {
    next_at: Option<Millis>,
    /// When retention is due, if the next pass only expires idle producers.
    postponed_until: Option<Millis>,
    /// The log at which the pass resumes.
    cursor: u32,
}

impl RetentionPass {
    fn run(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut Replicas) {
        let expire_ms = producer_expiration_ms(cx);
        let recent_aborts_max = replicas.recent_aborts_max(cx.state);
        let rest = replicas.iter_mut_from(LogId(std::mem::take(&mut self.cursor)));
        let open = rest.filter(|(_, hosted)| matches!(hosted.state, State::Leading(_) | State::Following(_)));
        for (visits, (log, hosted)) in open.enumerate() {
            if visits == LOGS_PER_STEP {
                self.cursor = log.0;
                self.next_at = Some(cx.now.saturating_add(STEP_PAUSE_MS));
                return;
            }
            // The share of an idle replica shrinks when others are added.
            hosted.state.limit_aborts(recent_aborts_max);
            if hosted.producer_gaps.expire_idle(&mut hosted.state, cx.now, expire_ms) {
                cx.out.extend(hosted.checkpoint(true));
            }
            if self.postponed_until.is_none() {
                request_cleanup(cx, log, hosted);
            }
        }
        let next = cx.now.saturating_add(cx.settings.log_retention_check_interval_ms.max(1));
        self.schedule(cx, self.postponed_until.unwrap_or(next));
    }

    /// Schedules retention for `due`. If idle producers must be checked before then, a pass for them alone comes first.
    fn schedule(&mut self, cx: &Cx<'_, '_>, due: Millis) {
        let check = cx.now.saturating_add(cx.settings.transactions.producer_id_check_interval_ms.max(1));
        self.postponed_until = if check < due { Some(due) } else { None };
        self.next_at = Some(due.min(check));
    }
}

/// Asks storage to check the compacted logs for work every `log.cleaner.backoff.ms`.
///
/// Storage repeats rounds by itself while there is work. A check skips the logs that cannot have gained any, so idle
/// partitions cost almost nothing. The retention pass covers every log, and so retries a round that failed.
#[derive(Debug, Default)]
struct CompactionChecks {
    /// The compacted logs, each with its high watermark at the last request.
    logs: BTreeMap<LogId, Option<Offset>>,
    /// The log at which the check resumes.
    cursor: u32,
    next_at: Option<Millis>,
}

impl CompactionChecks {
    fn run(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas) {
        let mut requests = 0;
        let mut removed = Vec::new();
        let mut resume_at = None;
        for (visits, (&log, requested)) in self.logs.range_mut(LogId(self.cursor)..).enumerate() {
            if visits == VISITS_PER_STEP || requests == REQUESTS_PER_STEP {
                resume_at = Some(log.0);
                break;
            }
            let Some(hosted) = replicas.hosted(log).filter(|hosted| hosted.settings.compact) else {
                removed.push(log);
                continue;
            };
            let upto = Some(hosted.cleanable_end(cx.state));
            // With a compaction lag, work also arises as time passes.
            let has_lag = hosted.settings.min_compaction_lag_ms > 0 || hosted.settings.max_compaction_lag_ms < i64::MAX;
            if (has_lag || *requested != upto) && !matches!(hosted.state, State::Opening | State::Offline(_)) {
                *requested = upto;
                requests += 1;
                request_cleanup(cx, log, hosted);
            }
        }
        for log in removed {
            self.logs.remove(&log);
        }
        self.cursor = resume_at.unwrap_or(0);
        self.next_at = match resume_at {
            Some(_) => Some(cx.now.saturating_add(STEP_PAUSE_MS)),
            None if self.logs.is_empty() => None,
            None => Some(next_check(cx)),
        };
    }
}

impl CommittedLog for HostedReplica {
    fn durable_high_watermark(&self) -> Offset {
        self.open_replica().map_or(self.high_watermark_at_close(), |(replica, _)| replica.durable_high_watermark())
    }
}

/// Asks storage to apply retention and compaction below the high watermark.
pub(super) fn request_cleanup(cx: &mut Cx<'_, '_>, log: LogId, hosted: &HostedReplica) {
    if hosted.remote.settings.is_backed_up && cx.image.awaits_backup_merge() {
        return;
    }
    // A change of settings for all topics must not erase the schemas.
    if hosted.settings.delete && cx.state.settings.is_registry_topic(&hosted.name.topic) {
        return;
    }
    if !cx.state.is_registered() && must_await_registration(cx, hosted) {
        return;
    }
    let known = cx.image.partition(hosted.name.topic_id, hosted.name.partition);
    let all_in_sync = known.is_some_and(|known| known.replicas.iter().all(|id| known.isr.contains(id)));
    // A restored tombstone is old already, and the new backup may have its value.
    let awaits_backup = hosted.remote.settings.is_backed_up
        && RestoredTopic::copying(cx.image, hosted.name.topic_id, hosted.name.partition).is_some();
    let tombstones = if all_in_sync && !awaits_backup { Tombstones::Expire } else { Tombstones::Stay };
    let mut cleanup = Cleanup::of_topic(hosted, hosted.longest_retention(cx.state));
    cleanup = cleanup.sparing(hosted.cleanable_end(cx.state));
    if !Flaw::UnsyncedTombstoneExpires.is_planted() {
        // A member that loses a tombstone in a crash must be able to fetch it again.
        cleanup = cleanup.sparing_tombstones(hosted.synced_by_all(cx.state));
    }
    if hosted.has_copied_size_limit(cx.image) {
        cleanup = cleanup.sparing_by_size(hosted.starts.source());
    }
    cleanup = cleanup.rolling_early(super::coordinator_logs::early_roll(cx.state, hosted));
    cx.out.push(Effect::Retain { log, generation: hosted.generation(), cleanup, tombstones });
}

/// Whether a log is left alone by a node that frees space in order to start.
fn must_await_registration(cx: &Cx<'_, '_>, hosted: &HostedReplica) -> bool {
    // The settings may have changed while this node was down, and no other replica would undo the removal.
    let may_be_outdated = cx.settings.has_peers() && (hosted.is_sole_replica || hosted.settings.compact);
    // With the registration, the controller keeps this broker's file from shortening a protected topic's retention.
    may_be_outdated || is_protected(cx.image.overrides(ResourceType::Topic, &hosted.name.topic))
}

/// Stops reporting the aborted transactions with these marker offsets, whose batches compaction has removed.
pub(crate) fn on_aborts_removed(replicas: &mut Replicas, log: LogId, generation: u32, markers: &[Offset]) {
    let Some(hosted) = replicas.in_generation(log, generation) else { return };
    match &mut hosted.state {
        State::Leading(leader) => leader.forget_aborts(markers),
        State::Following(follower) => follower.forget_aborts(markers),
        State::Opening | State::Offline(_) => {}
    }
}

/// How long a producer may be idle.
fn producer_expiration_ms(cx: &Cx<'_, '_>) -> Millis {
    let configured = cx.settings.producer_id_expiration_ms;
    if cx.state.memory.expires_producers_early() { configured.min(RETRY_MS) } else { configured }
}

fn next_check(cx: &Cx<'_, '_>) -> Millis {
    cx.now.saturating_add(cx.settings.log_cleaner_backoff_ms.max(BACKOFF_MS_MIN))
}
