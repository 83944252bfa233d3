//! Replicas in a log directory that has only its reserve left. They take no records, and leave the ISR when one arrives.
//! Internal topics may use the reserve, but commits [leave the space for a compaction](super::coordinator_logs).

use super::cleanup::request_cleanup;
use super::metadata_delta::effective_min_isr;
use super::{BatchRejection, HostedReplica, ReplicaManager, State};
use crate::broker::context::Cx;
use crate::broker::context::NodeState;
use crate::collections::SmallMap;
use crate::error::ErrorCode;
use crate::group::OFFSETS_TOPIC;
use crate::health::DirHealth;
use crate::meta::backup_state::ClusterKey;
use crate::replica::{FOLLOW_BACKOFF_MS, FetchPartitionResponse};
use crate::share::SHARE_STATE_TOPIC;
use crate::step::Effect;
use crate::txn::STATE_TOPIC;
use crate::types::{LogId, Millis};

/// The number of logs that get a retention check with each report of a full directory.
const CLEANUPS_PER_REPORT: usize = 100;
/// The rate at which all followers together fetch batches that they drop, unless that takes longer pauses than the maximum.
const DROPPED_BYTES_PER_MS: usize = 16 << 10;
const PAUSE_MS_MAX: Millis = 10 * FOLLOW_BACKOFF_MS;
const REOPEN_MS: Millis = 3_000;

#[derive(Debug, Default)]
pub(super) struct FullDirs {
    /// The log after which each directory's retention checks resume.
    cursors: SmallMap<usize, LogId>,
    /// When the batches dropped so far are within the rate.
    dropped_until: Millis,
    /// What coordinators have appended since the last report of free space.
    internal_bytes: u64,
    /// When to retry the logs that have failed to open for lack of space.
    reopen_at: Option<Millis>,
}

impl FullDirs {
    pub fn deadline(&self) -> Option<Millis> {
        self.reopen_at
    }

    pub fn schedule_reopen(&mut self, now: Millis) {
        self.reopen_at.get_or_insert(now.saturating_add(REOPEN_MS));
    }

    pub fn cancel_reopen(&mut self) {
        self.reopen_at = None;
    }

    pub fn count_internal(&mut self, bytes: usize) {
        self.internal_bytes += bytes as u64;
    }

    pub fn internal_bytes(&self) -> u64 {
        self.internal_bytes
    }
}

/// The health of a replica's directory, if that is full.
pub(super) fn full_dir<'s>(cx: &Cx<'s, '_>, hosted: &HostedReplica) -> Option<&'s DirHealth> {
    cx.state.dir_health.get(&hosted.dir?).filter(|health| health.is_full)
}

/// Whether a replica's directory is full, and it may not use the reserve.
pub(super) fn lacks_space(cx: &Cx<'_, '_>, hosted: &HostedReplica) -> bool {
    full_dir(cx, hosted).is_some() && !is_internal(cx.state, hosted)
}

/// Whether a coordinator or the schema registry writes the replica's topic.
pub(super) fn is_internal(state: &NodeState, hosted: &HostedReplica) -> bool {
    let topic = hosted.name.topic.as_str();
    [OFFSETS_TOPIC, STATE_TOPIC, SHARE_STATE_TOPIC].contains(&topic) || state.settings.is_registry_topic(topic)
}

impl ReplicaManager {
    /// Handles a report of a directory's health.
    pub(crate) fn on_dir_space(&mut self, cx: &mut Cx<'_, '_>, dir: usize) {
        self.full_dirs.internal_bytes = 0;
        if !self.retention.has_begun() {
            return;
        }
        if cx.state.dir_health.get(&dir).is_some_and(|health| health.is_full) {
            self.clean_full_dir(cx, dir);
        }
        if cx.state.dir_health.get(&dir).is_some_and(DirHealth::is_nearly_full) {
            self.compact_coordinator_logs(cx, dir);
        }
        let may_heal = cx.state.settings.healing.is_enabled && cx.status.is_ready() && cx.state.dir_health.len() > 1;
        if may_heal && !cx.image.tables().healing_state.get_or_default(&ClusterKey).is_paused {
            cx.out.push(Effect::RelieveDir { dir });
        }
    }

    /// Applies a log's retention now.
    pub(crate) fn clean_now(&self, cx: &mut Cx<'_, '_>, log: LogId) {
        if let Some(hosted) =
            self.replicas.hosted(log).filter(|hosted| self.retention.has_begun() && hosted.open_replica().is_some())
        {
            request_cleanup(cx, log, hosted);
        }
    }

    /// A lower retention must not wait for `log.retention.check.interval.ms`.
    fn clean_full_dir(&mut self, cx: &mut Cx<'_, '_>, dir: usize) {
        let after = self.full_dirs.cursors.remove(&dir);
        let logs = self.replicas.all_hosted().filter(|(log, hosted)| {
            let is_open = matches!(hosted.state, State::Leading(_) | State::Following(_));
            Some(*log) > after && hosted.dir == Some(dir) && hosted.settings.delete && is_open
        });
        let logs: Vec<LogId> = logs.map(|(log, _)| log).take(CLEANUPS_PER_REPORT).collect();
        if let Some(last) = logs.get(CLEANUPS_PER_REPORT - 1) {
            self.full_dirs.cursors.insert(dir, *last);
        }
        for log in logs {
            request_cleanup(cx, log, self.replicas.expect(log));
        }
    }

    /// Refuses a producer's batch, and hands over leadership if enough replicas remain.
    pub(super) fn refuse_for_space(&mut self, now: Millis, log: LogId) -> BatchRejection {
        self.resignations.failed(now, log);
        BatchRejection::new(ErrorCode::KafkaStorageError, "the log directory is full")
    }

    /// Drops the batches that a follower has no space for, and pauses it. It must still fetch now and then, because only
    /// the leader's log start offset lets a trim free this disk.
    pub(super) fn drop_batches_if_full<'a>(
        &mut self,
        cx: &Cx<'_, '_>,
        log: LogId,
        response: FetchPartitionResponse<'a>,
    ) -> FetchPartitionResponse<'a> {
        let Some(hosted) =
            self.replicas.hosted(log).filter(|hosted| !response.batches.is_empty() && lacks_space(cx, hosted))
        else {
            return response;
        };
        // Without this replica, markers and the leader's last records are not committed, and so cannot be deleted.
        let is_needed = cx.image.partition(hosted.name.topic_id, hosted.name.partition).is_some_and(|known| {
            known.isr.contains(&cx.node) && known.isr.len() <= effective_min_isr(&hosted.settings, Some(known))
        });
        let healing = &cx.state.settings.healing;
        let space = full_dir(cx, hosted).and_then(|health| health.space);
        if is_needed && space.is_some_and(|space| !healing.is_reserve_low(space.total_bytes, space.usable_bytes)) {
            return response;
        }
        let cost_ms = (response.batches.len() / DROPPED_BYTES_PER_MS) as Millis;
        self.full_dirs.dropped_until = (self.full_dirs.dropped_until.max(cx.now) + cost_ms).min(cx.now + PAUSE_MS_MAX);
        let until = self.full_dirs.dropped_until.max(cx.now + FOLLOW_BACKOFF_MS);
        self.replicas.pause_follower(log, until);
        self.resignations.failed(cx.now, log);
        FetchPartitionResponse { batches: &[], ..response }
    }
}
