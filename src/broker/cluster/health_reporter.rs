//! Builds the health report that accompanies this broker's heartbeats. It reads only memory, so a hung disk is reported.

use crate::broker::{Broker, cx};
use crate::meta::Command;
use crate::meta::healing::{DirReport, HealthReport, REPORTED_REPLICAS_MAX};
use crate::step::Effect;
use crate::types::{LogId, Millis, NodeId, Partition, TopicId};
use std::cmp::Reverse;

#[derive(Debug, Default)]
pub struct HealthReporter {
    /// The report for the current heartbeat. It has no directories if they are not watched.
    pub(crate) report: HealthReport,
    /// The controller that was last sent the sizes, and the broker epoch at that time.
    sizes_sent_to: (Option<NodeId>, i64),
    sizes_due: Millis,
}

impl Broker {
    /// Renews the report if the command is a heartbeat.
    pub(crate) fn prepare_health_report(&mut self, command: &Command) {
        if matches!(command, Command::Heartbeat(_)) && !self.state.dir_health.is_empty() {
            self.cluster.reporter.report = self.build_health_report();
        }
    }

    /// Passes the report to the local controller if the command is this broker's heartbeat.
    pub(crate) fn deliver_health_report(&mut self, command: &Command, out: &mut Vec<Effect<'_>>) {
        if let Command::Heartbeat(heartbeat) = command
            && heartbeat.id == self.state.node
        {
            let report = self.cluster.reporter.report.clone();
            self.metadata.on_health_report(cx!(self, out), heartbeat.id, heartbeat.epoch, report);
        }
    }

    /// Reports at once that a directory has stalled, filled or recovered.
    pub(crate) fn report_dir_changes(&mut self, out: &mut Vec<Effect<'_>>) {
        let (node, epoch) = (self.state.node, self.cluster.lifecycle.broker_epoch());
        if epoch < 0 {
            return;
        }
        if !self.state.settings.cluster.is_cluster() {
            // A standalone node sends no heartbeats.
            let report = self.build_health_report();
            return self.metadata.on_health_report(cx!(self, out), node, epoch, report);
        }
        let flags = |dir: &DirReport| (dir.is_stalled, dir.is_full);
        if !self.dir_reports().iter().map(flags).eq(self.cluster.reporter.report.dirs.iter().map(flags)) {
            self.cluster.lifecycle.expedite_heartbeat(self.state.now);
        }
    }

    fn build_health_report(&mut self) -> HealthReport {
        let (unreachable, reachable) = self.fetch.fetcher.leader_contact(&self.state);
        let damaged = self.repairs.damaged_logs().filter_map(|log| self.reported_partition(log));
        let damaged = damaged.take(REPORTED_REPLICAS_MAX).collect();
        let mut report =
            HealthReport { dirs: self.dir_reports(), unreachable, reachable, damaged, ..Default::default() };
        let recipient = (self.status().controller, self.cluster.lifecycle.broker_epoch());
        let knows_sizes = !self.state.log_sizes.is_empty() || self.replicas.all_hosted().next().is_none();
        let has_sizes = knows_sizes && self.status().is_ready();
        let reporter = &mut self.cluster.reporter;
        if has_sizes && (reporter.sizes_sent_to != recipient || reporter.sizes_due <= self.state.now) {
            reporter.sizes_sent_to = recipient;
            reporter.sizes_due = self.state.now.saturating_add(self.state.internal.healing.stall_timeout_ms);
            self.add_largest_sizes(&mut report);
        }
        report
    }

    fn add_largest_sizes(&self, report: &mut HealthReport) {
        let mut sizes = self.state.log_sizes.clone();
        if sizes.len() > REPORTED_REPLICAS_MAX {
            sizes.select_nth_unstable_by_key(REPORTED_REPLICAS_MAX, |&(log, bytes)| (Reverse(bytes), log));
        }
        report.other_bytes_max = Some(sizes.get(REPORTED_REPLICAS_MAX).map_or(0, |(_, bytes)| *bytes));
        let largest = sizes.into_iter().take(REPORTED_REPLICAS_MAX);
        report.sizes = largest.filter_map(|(log, bytes)| Some((self.reported_partition(log)?, bytes))).collect();
    }

    fn dir_reports(&self) -> Vec<DirReport> {
        let reports = self.state.dir_health.iter().filter_map(|(index, health)| {
            Some(DirReport {
                id: self.replicas.dirs().id_if_online(*index)?,
                path: health.path.clone(),
                is_stalled: health.stalled_since.is_some(),
                is_full: health.is_full,
                is_cordoned: self.replicas.is_cordoned(&self.state.settings, &health.path),
                has_metadata: health.has_metadata,
                probe_ms: health.probe_ms,
                space: health.space,
                file_system: health.file_system,
            })
        });
        reports.collect()
    }

    fn reported_partition(&self, log: LogId) -> Option<(TopicId, Partition)> {
        self.replicas.hosted(log).map(|hosted| (hosted.name.topic_id, hosted.name.partition))
    }
}
