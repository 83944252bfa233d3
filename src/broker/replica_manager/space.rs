//! [`FullDirs`]: log directories that have only their reserve left. Their replicas take no records, and leave the ISR when one
//! arrives. Internal topics may use the reserve, but commits [leave the space for a compaction](super::coordinator_logs).

use super::cleanup::{CleanupSchedule, request_cleanup};
use super::partition::effective_min_isr;
use super::{HostedReplica, Replicas, State, coordinator_logs};
use crate::broker::context::{Cx, NodeState};
use kq_base::collections::SmallMap;
use kq_base::monitoring::health::DirHealth;
use kq_base::types::{LogId, Millis, Partition};
use kq_group::OFFSETS_TOPIC;
use kq_meta::backup_state::ClusterKey;
use kq_replica::FOLLOW_BACKOFF_MS;
use kq_share::SHARE_STATE_TOPIC;
use kq_step::Effect;
use kq_txn::STATE_TOPIC;

/// The number of logs that get a retention check with each report of a full directory.
const CLEANUPS_PER_REPORT: usize = 100;
/// The rate at which all followers together fetch batches that they drop, unless that takes longer pauses than the maximum.
const DROPPED_BYTES_PER_MS: usize = 16 << 10;
const PAUSE_MS_MAX: Millis = 10 * FOLLOW_BACKOFF_MS;
const REOPEN_MS: Millis = 3_000;
/// The space that a compaction needs besides the live records.
const WORKING_BYTES: u64 = 1 << 20;

#[derive(Debug, Default)]
pub(crate) struct FullDirs {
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
    pub(super) fn deadline(&self) -> Option<Millis> {
        self.reopen_at
    }

    pub(super) fn schedule_reopen(&mut self, now: Millis) {
        self.reopen_at.get_or_insert(now.saturating_add(REOPEN_MS));
    }

    /// Retries the logs that failed to open for lack of space.
    pub(super) fn retry_failed_opens(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut Replicas) {
        self.reopen_at = None;
        if !cx.status.logs_loaded() {
            // Startup is counting the logs that it waits for.
            return self.schedule_reopen(cx.now);
        }
        for log in replicas.select(|hosted| matches!(&hosted.state, State::Offline(fault) if fault.passes)) {
            replicas.reopen_offline_log(cx, log, None);
        }
    }

    pub(super) fn count_internal(&mut self, bytes: usize) {
        self.internal_bytes += bytes as u64;
    }

    /// Frees space after a report that a directory is full or nearly so.
    pub(crate) fn on_dir_health(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &Replicas,
        cleanups: &CleanupSchedule,
        dir: usize,
    ) {
        self.internal_bytes = 0;
        if !cleanups.has_begun() {
            return;
        }
        if cx.state.dir_health.get(&dir).is_some_and(|health| health.is_full) {
            self.clean_full_dir(cx, replicas, dir);
        }
        if cx.state.dir_health.get(&dir).is_some_and(DirHealth::is_nearly_full) {
            coordinator_logs::compact(cx, replicas, dir);
        }
        let may_heal = cx.state.settings.healing.is_enabled && cx.status.is_ready() && cx.state.dir_health.len() > 1;
        if may_heal && !cx.image.tables().healing_state.get_or_default(&ClusterKey).is_paused {
            cx.out.push(Effect::RelieveDir { dir });
        }
    }

    /// A lower retention must not wait for `log.retention.check.interval.ms`.
    fn clean_full_dir(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, dir: usize) {
        let after = self.cursors.remove(&dir);
        let logs = replicas.all_hosted().filter(|(log, hosted)| {
            let is_open = matches!(hosted.state, State::Leading(_) | State::Following(_));
            Some(*log) > after && hosted.dir == Some(dir) && hosted.settings.delete && is_open
        });
        let logs: Vec<LogId> = logs.map(|(log, _)| log).take(CLEANUPS_PER_REPORT).collect();
        if let Some(last) = logs.get(CLEANUPS_PER_REPORT - 1) {
            self.cursors.insert(dir, *last);
        }
        for log in logs {
            request_cleanup(cx, log, replicas.expect(log));
        }
    }

    /// The log of a partition of `__consumer_offsets`, if a commit to it would take the space that its compaction needs.
    pub(super) fn full_offsets_log(
        &self,
        cx: &Cx<'_, '_>,
        replicas: &Replicas,
        partition: Partition,
        live_bytes: impl FnOnce() -> usize,
    ) -> Option<LogId> {
        if !cx.state.dir_health.values().any(|dir| dir.is_full) {
            return None;
        }
        let log = replicas.find(cx.image.topic(OFFSETS_TOPIC)?.id, partition)?;
        let space = full_dir(cx, replicas.expect(log))?.space?;
        // A compaction that needs more cannot be helped by refusing commits.
        let kept_bytes_max = cx.state.settings.healing.reserve_of(space.total_bytes) / 2;
        let usable_bytes = space.usable_bytes.saturating_sub(self.internal_bytes);
        if usable_bytes < (live_bytes() as u64 + WORKING_BYTES).min(kept_bytes_max) { Some(log) } else { None }
    }

    /// If a follower has no space for `bytes` of fetched batches, counts them as dropped and returns when it may fetch
    /// again. It must still fetch now and then, because only the leader's log start offset lets a trim free this disk.
    pub(super) fn drop_fetched(
        &mut self,
        cx: &Cx<'_, '_>,
        replicas: &Replicas,
        log: LogId,
        bytes: usize,
    ) -> Option<Millis> {
        let hosted = replicas.hosted(log).filter(|hosted| bytes > 0 && lacks_space(cx, hosted))?;
        // Without this replica, markers and the leader's last records are not committed, and so cannot be deleted.
        let is_needed = cx.image.partition(hosted.name.topic_id, hosted.name.partition).is_some_and(|known| {
            known.isr.contains(&cx.node) && known.isr.len() <= effective_min_isr(&hosted.settings, Some(known))
        });
        let healing = &cx.state.settings.healing;
        let space = full_dir(cx, hosted).and_then(|health| health.space);
        if is_needed && space.is_some_and(|space| !healing.is_reserve_low(space.total_bytes, space.usable_bytes)) {
            return None;
        }
        let cost_ms = (bytes / DROPPED_BYTES_PER_MS) as Millis;
        self.dropped_until = (self.dropped_until.max(cx.now) + cost_ms).min(cx.now + PAUSE_MS_MAX);
        Some(self.dropped_until.max(cx.now + FOLLOW_BACKOFF_MS))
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
