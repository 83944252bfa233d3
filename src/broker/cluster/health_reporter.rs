//! Builds the health report that accompanies this broker's heartbeats. It reads only memory, so a hung disk is reported.

use crate::broker::fetch::Fetch;
use crate::broker::repair::Repairs;
use crate::broker::replica_manager::{commit_sets, log_start};
use crate::broker::{Cx, NodeState, ReplicaManager, Replicas};
use kq_base::collections::CollectMap;
use kq_base::types::{LogId, Millis, NodeId, Partition, TopicId};
use kq_flow::Backlog;
use kq_meta::healing::{DirReport, HealthReport, MovedBytes, REPORTED_REPLICAS_MAX};
use std::cmp::Reverse;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(crate) struct HealthReporter {
    /// The report for the current heartbeat. It has no directories if they are not watched.
    report: HealthReport,
    /// The controller that was last sent the sizes, and the broker epoch at that time.
    sizes_sent_to: (Option<NodeId>, i64),
    sizes_due: Millis,
    /// What each log directory had moved at the last report, by its index.
    dir_bytes: BTreeMap<usize, u64>,
    /// See [`MovedBytes::disk`].
    disk_bytes: u64,
}

impl HealthReporter {
    pub(crate) fn report(&self) -> &HealthReport {
        &self.report
    }

    /// Renews the report for a heartbeat.
    pub(crate) fn renew(
        &mut self,
        cx: &Cx<'_, '_>,
        replicas: &ReplicaManager,
        fetch: &Fetch,
        repairs: &Repairs,
        used_topics: Vec<TopicId>,
    ) {
        if !cx.state.dir_health.is_empty() {
            self.report = self.build(cx, replicas, fetch, repairs);
        }
        self.report.used_topics = used_topics;
        self.report.offers = replicas.handovers().offers(cx.state, replicas.table());
        self.report.commit_sets = replicas.commit_sets().pending_changes(cx.state);
        self.report.final_ends = commit_sets::final_ends(cx.state, replicas.table());
        self.report.shortened_starts = log_start::unrecorded_starts(cx.state, replicas.table());
    }

    /// Whether a directory has stalled, filled, recovered or stored its epoch since the last heartbeat.
    pub(crate) fn has_dir_changes(&self, state: &NodeState, replicas: &ReplicaManager) -> bool {
        let flags = |dir: &DirReport| (dir.is_stalled, dir.is_full, dir.epoch);
        !dir_reports(state, replicas).iter().map(flags).eq(self.report.dirs.iter().map(flags))
    }

    /// Builds a report. Any sizes in it count as sent.
    pub(crate) fn build(
        &mut self,
        cx: &Cx<'_, '_>,
        replicas: &ReplicaManager,
        fetch: &Fetch,
        repairs: &Repairs,
    ) -> HealthReport {
        let state = cx.state;
        let (unreachable, reachable) = fetch.fetcher.leader_contact(state);
        let damaged = repairs.damaged_logs().filter_map(|log| reported_partition(replicas.table(), log));
        let damaged = damaged.take(REPORTED_REPLICAS_MAX).collect();
        let mut report =
            HealthReport { dirs: dir_reports(state, replicas), unreachable, reachable, damaged, ..Default::default() };
        report.follower_waits_ms = replicas.flow().commit_waits(state);
        report.own_wait_ms = report.follower_waits_ms.remove(&state.node);
        let backlogs = state.dir_health.keys().filter_map(|dir| replicas.flow().backlog(*dir));
        report.sync_wait_ms =
            backlogs.map(|backlog| backlog.recent_wait_ms(state.now, &state.tuning)).max().unwrap_or(0);
        let (written, sent) = replicas.traffic().network_bytes();
        report.moved = MovedBytes { written, sent, disk: self.count_disk_bytes(state, replicas) };
        let recipient = (cx.status.controller, cx.status.broker_epoch);
        let knows_sizes = !state.log_sizes.all().is_empty() || replicas.table().all_hosted().next().is_none();
        let has_sizes = knows_sizes && cx.status.is_ready();
        if has_sizes && (self.sizes_sent_to != recipient || self.sizes_due <= state.now) {
            self.sizes_sent_to = recipient;
            self.sizes_due = state.now.saturating_add(3 * state.settings.healing.probe_interval_ms());
            add_largest_sizes(state, replicas.table(), &mut report);
        }
        report
    }

    /// The load on a fast log directory does not explain the waits in a slow one, so it is left out.
    fn count_disk_bytes(&mut self, state: &NodeState, replicas: &ReplicaManager) -> u64 {
        let slowest_ms = state.dir_health.values().map(|health| health.probe_ms).max().unwrap_or(0);
        let has_slow_dir = slowest_ms > state.tuning.slow_ms;
        for (index, health) in state.dir_health.iter() {
            let total = replicas.flow().appended_bytes(*index) + health.loaded_bytes;
            let before = self.dir_bytes.insert(*index, total).unwrap_or(0);
            if !has_slow_dir || health.probe_ms.saturating_mul(state.tuning.slow_factor) > slowest_ms {
                self.disk_bytes += total.saturating_sub(before);
            }
        }
        self.disk_bytes
    }
}

fn add_largest_sizes(state: &NodeState, replicas: &Replicas, report: &mut HealthReport) {
    let mut sizes: Vec<_> = state.log_sizes.all().iter().map(|size| (size.log, size.bytes)).collect();
    if sizes.len() > REPORTED_REPLICAS_MAX {
        sizes.select_nth_unstable_by_key(REPORTED_REPLICAS_MAX, |&(log, bytes)| (Reverse(bytes), log));
    }
    report.other_bytes_max = Some(sizes.get(REPORTED_REPLICAS_MAX).map_or(0, |(_, bytes)| *bytes));
    let largest = sizes.into_iter().take(REPORTED_REPLICAS_MAX);
    report.sizes = largest.filter_map(|(log, bytes)| Some((reported_partition(replicas, log)?, bytes))).collect_map();
}

fn dir_reports(state: &NodeState, replicas: &ReplicaManager) -> Vec<DirReport> {
    let withholds_epochs = replicas.dirs().has_unrecorded_suspect(state, replicas.table())
        || replicas.losses().is_saving_dir_epochs(state, replicas.dirs());
    let reports = state.dir_health.iter().filter_map(|(index, health)| {
        Some(DirReport {
            id: replicas.dirs().id_if_online(*index)?,
            path: health.path.clone(),
            is_stalled: health.stalled_since.is_some(),
            is_lagging: replicas.flow().backlog(*index).is_some_and(Backlog::is_at_limit),
            is_full: health.is_full,
            is_cordoned: !replicas.dirs().is_for_partitions(*index)
                || replicas.dirs().is_cordoned(&state.settings, &health.path),
            has_metadata: health.has_metadata,
            probe_ms: health.probe_ms,
            space: health.space,
            file_system: health.file_system,
            epoch: if withholds_epochs { None } else { health.epoch },
            has_outdated_logs: health.has_outdated_logs,
        })
    });
    reports.collect()
}

fn reported_partition(replicas: &Replicas, log: LogId) -> Option<(TopicId, Partition)> {
    replicas.hosted(log).map(|hosted| (hosted.name.topic_id, hosted.name.partition))
}
