//! Asks storage to check compacted logs for work every `log.cleaner.backoff.ms`.
//!
//! Storage repeats rounds by itself while there is work. A check skips the logs that cannot have gained any, so idle
//! partitions cost almost nothing. The retention pass covers every log, and so retries a round that failed.

use super::Replicas;
use super::retention::RetentionPass;
use super::{HostedReplica, ReplicaManager, State};
use crate::broker::context::Cx;
use crate::config::guard_rails::is_protected;
use crate::event::Tombstones;
use crate::meta::ResourceType;
use crate::meta::backup::RestoredTopic;
use crate::planted::Flaw;
use crate::removal::{Cleanup, CommittedLog};
use crate::step::Effect;
use crate::types::{LogId, Millis, Offset};
use std::collections::BTreeMap;

/// The shortest interval between two checks, whatever `log.cleaner.backoff.ms` is.
const BACKOFF_MS_MIN: Millis = 100;
/// The number of logs that one step visits.
const VISITS_PER_STEP: usize = 2_000;
/// The number of logs that one step passes to storage.
const REQUESTS_PER_STEP: usize = 100;
/// The pause between two steps of a check.
const STEP_PAUSE_MS: Millis = 10;

#[derive(Debug, Default)]
pub(super) struct CompactionChecks {
    /// The compacted logs, each with its high watermark at the last request.
    logs: BTreeMap<LogId, Option<Offset>>,
    /// The log at which the check resumes.
    cursor: u32,
    next_at: Option<Millis>,
}

impl CompactionChecks {
    pub fn deadline(&self) -> Option<Millis> {
        self.next_at
    }

    /// Includes a log that was opened or reconfigured in the next check, if it is compacted.
    pub fn watch(&mut self, cx: &Cx<'_, '_>, log: LogId, hosted: &HostedReplica) {
        if hosted.settings.compact {
            self.logs.insert(log, None);
            self.next_at = self.next_at.or(Some(next_check(cx)));
        }
    }

    pub fn run(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, retention: &RetentionPass) {
        if !retention.has_begun() {
            self.next_at = Some(next_check(cx));
            return;
        }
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
        self.open_replica().map_or(self.high_watermark, |(replica, _)| replica.durable_high_watermark())
    }
}

impl ReplicaManager {
    /// Applies changed broker settings: checks every compacted log again, without waiting out a longer backoff.
    pub fn reschedule_compaction(&mut self, cx: &Cx<'_, '_>) {
        self.compaction.logs.values_mut().for_each(|requested| *requested = None);
        self.compaction.next_at = self.compaction.next_at.map(|at| at.min(next_check(cx)));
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
    // With the registration, the controller keeps this broker's file from shortening a protected topic's retention.
    let is_registered = cx.image.broker(cx.node).is_some_and(|own| own.incarnation == cx.state.incarnation);
    if !is_registered && is_protected(cx.image.overrides(ResourceType::Topic, &hosted.name.topic)) {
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
        cleanup = cleanup.sparing_by_size(hosted.source_start);
    }
    cleanup = cleanup.rolling_early(super::coordinator_logs::early_roll(cx.state, hosted));
    cx.out.push(Effect::Retain { log, generation: hosted.generation, cleanup, tombstones });
}

fn next_check(cx: &Cx<'_, '_>) -> Millis {
    cx.now.saturating_add(cx.settings.log_cleaner_backoff_ms.max(BACKOFF_MS_MIN))
}
