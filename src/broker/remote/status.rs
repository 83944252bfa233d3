//! The state of tiered storage for operators: metrics, and the partitions of DescribeRemoteLogs.

use super::{RemoteLogManager, Tracked};
use crate::broker::context::NodeState;
use crate::broker::replica_manager::{HostedReplica, Replicas};
use kq_base::monitoring::metrics::{self, Sink};
use kq_base::types::{LogId, Millis, Offset};
use kq_remote::Mode;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Operation {
    Copy,
    Fetch,
    Delete,
    Metadata,
}

const OPERATIONS: [&str; 4] = ["copy", "fetch", "delete", "metadata"];

/// Requests, bytes and errors, by operation.
#[derive(Debug, Default)]
pub(super) struct Counters([(u64, u64, u64); 4]);

/// A partition that this broker leads and uploads.
#[derive(Debug)]
pub(crate) struct PartitionSummary<'a> {
    pub hosted: &'a HostedReplica,
    /// `None` before the partition is claimed.
    pub remote_end: Option<Offset>,
    pub local_bytes: u64,
    pub remote_bytes: u64,
    pub remote_segments: u64,
    pub copy_lag_bytes: u64,
    pub copy_lag_segments: u64,
    /// The time for which a stable record may have been missing from the bucket.
    pub backup_age_ms: Millis,
    pub error: Option<&'a str>,
}

impl Counters {
    pub(crate) fn count(&mut self, operation: Operation, requests: u64, bytes: u64, has_failed: bool) {
        let counts = &mut self.0[operation as usize];
        *counts = (counts.0 + requests, counts.1 + bytes, counts.2 + u64::from(has_failed));
    }
}

impl RemoteLogManager {
    pub(crate) fn summaries<'a>(&'a self, state: &NodeState, replicas: &'a Replicas) -> Vec<PartitionSummary<'a>> {
        let now = state.clocks().0;
        let summarize = |(log, tracked): (&LogId, &Tracked)| {
            let hosted = replicas.hosted(*log).filter(|_| tracked.role.is_leader)?;
            let state = &tracked.leader;
            let remote = &hosted.remote.settings;
            let uploads = Mode::of(remote) != Some(Mode::Purge) && !(remote.is_tiered && remote.is_copy_disabled);
            let is_behind = hosted.leader().is_ok_and(|leader| !state.is_complete(leader));
            let is_aging = uploads && remote.is_backed_up && is_behind;
            Some(PartitionSummary {
                hosted,
                remote_end: state.manifest.as_ref().map(|manifest| manifest.end),
                local_bytes: state.backlog.local_bytes,
                remote_bytes: state.remote_size.1,
                remote_segments: state.remote_size.0,
                copy_lag_bytes: if uploads { state.backlog.bytes } else { 0 },
                copy_lag_segments: if uploads { state.backlog.segments } else { 0 },
                backup_age_ms: if is_aging { now.saturating_sub(state.complete_at).max(0) } else { 0 },
                error: self.health.error_of(*log).or(self.health.store_error()),
            })
        };
        self.partitions.iter().filter_map(summarize).collect()
    }

    pub(crate) fn collect_metrics(&self, state: &NodeState, replicas: &Replicas, sink: &mut dyn Sink) {
        if self.settings.is_none() {
            return;
        }
        for (operation, (requests, bytes, errors)) in OPERATIONS.into_iter().zip(self.counters.0) {
            let labels = [("operation", operation)];
            sink.sample(&metrics::REMOTE_REQUESTS, &labels, requests as f64);
            sink.sample(&metrics::REMOTE_ERRORS, &labels, errors as f64);
            if matches!(operation, "copy" | "fetch") {
                sink.sample(&metrics::REMOTE_BYTES, &labels, bytes as f64);
            }
        }
        let summaries = self.summaries(state, replicas);
        let sum = |value: fn(&PartitionSummary<'_>) -> u64| summaries.iter().map(value).sum::<u64>();
        let leaders = || self.partitions.values().map(|tracked| &tracked.leader);
        for (metric, value) in [
            (&metrics::REMOTE_HEALTHY, u64::from(self.error().is_none())),
            (&metrics::REMOTE_FAILING, self.health.failing_partitions() as u64),
            (&metrics::REMOTE_SIZE, sum(|summary| summary.remote_bytes)),
            (&metrics::REMOTE_SEGMENTS, sum(|summary| summary.remote_segments)),
            (&metrics::REMOTE_COPY_LAG_BYTES, sum(|summary| summary.copy_lag_bytes)),
            (&metrics::REMOTE_COPY_LAG_SEGMENTS, sum(|summary| summary.copy_lag_segments)),
            (&metrics::REMOTE_DELETE_LAG_BYTES, leaders().map(|leader| leader.undeleted.1).sum()),
            (&metrics::REMOTE_DELETE_LAG_SEGMENTS, leaders().map(|leader| leader.undeleted.0).sum()),
        ] {
            sink.sample(metric, &[], value as f64);
        }
        let age_ms = summaries.iter().map(|summary| summary.backup_age_ms).max().unwrap_or(0);
        sink.sample(&metrics::REMOTE_BACKUP_AGE, &[("kind", "records")], age_ms as f64 / 1000.0);
    }
}
