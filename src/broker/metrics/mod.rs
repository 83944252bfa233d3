//! Collects the node's metrics in slices of bounded size, so that a scrape does not stall the event loop.
//!
//! The state may change between slices. A cursor therefore holds names and not positions, and a total may include one
//! partition before a change and another after it.

mod counters;
mod end_offsets;
mod groups;
mod lag_times;
mod partitions;
mod share;

pub(crate) use counters::Counters;
pub(crate) use end_offsets::EndOffsets;

use super::backup::Backups;
use super::context::NodeState;
use super::remote::RemoteLogManager;
use super::share::SharePartitionManager;
use super::share::dead_letter::DeadLetterWriter;
use super::{GroupCoordinator, MetadataLog, ReplicaManager, TxnCoordinator};
use groups::GroupScan;
use kq_base::monitoring::metrics::{self, Metric, Sink};
use kq_base::types::{Millis, Partition};
use kq_meta::stored_features::StoredFeatures;
use lag_times::LagTimeScan;
use partitions::PartitionScan;
use share::ShareScan;

/// The work in one slice: visiting a partition, an offset or a transactional id counts one, and so does a sample.
const SLICE_WORK_MAX: usize = 500;
/// Maximum number of series of one metric whose labels are names that clients choose.
const SERIES_MAX: usize = 10_000;
/// Maximum time that a scrape waits for the end offsets of partitions on other brokers, and for newer lag times.
const END_OFFSETS_WAIT_MS: Millis = 250;
/// Interval between checks for their arrival.
const END_OFFSETS_POLL_MS: Millis = 5;
/// Up to this age, a scrape also waits for lag times without which it would omit a series. Its request fails after 8 s.
const FIRST_LAG_TIMES_WAIT_MS: Millis = 3_000;

/// The progress of one scrape.
#[derive(Debug, Default)]
pub struct MetricsCursor {
    phase: Phase,
    started_at: Millis,
    partitions: PartitionScan,
    groups: GroupScan,
    share: ShareScan,
    lag_times: LagTimeScan,
    transactions: TransactionScan,
}

#[derive(Clone, Copy, Debug, Default)]
enum Phase {
    #[default]
    Start,
    Groups,
    ShareStates,
    Partitions,
    Share,
    Transactions,
    EndOffsets {
        until: Millis,
    },
    Lag,
    LagTimes,
    Done,
}

/// The components that have metrics.
pub(super) struct Sources<'a> {
    pub state: &'a NodeState,
    pub is_controller: bool,
    pub counters: &'a Counters,
    pub replicas: &'a ReplicaManager,
    pub metadata: &'a MetadataLog,
    pub groups: &'a GroupCoordinator,
    pub txns: &'a TxnCoordinator,
    pub share_partitions: &'a SharePartitionManager,
    pub dead_letters: &'a DeadLetterWriter,
    pub remote: &'a RemoteLogManager,
    pub backups: &'a Backups,
    pub repairs: &'a super::repair::Repairs,
    pub end_offsets: &'a mut EndOffsets,
    pub share_coordinator: &'a super::ShareCoordinator,
    pub lag_times: &'a mut super::lag::LagTimes,
}

/// The sink, and the work that this slice has done.
struct Slice<'a> {
    sink: &'a mut dyn Sink,
    work: usize,
}

impl Slice<'_> {
    fn is_full(&self) -> bool {
        self.work >= SLICE_WORK_MAX
    }

    fn labeled(&mut self, metric: &'static Metric, labels: &[(&'static str, &str)], value: f64) {
        self.work += 1;
        self.sink.sample(metric, labels, value);
    }

    fn count(&mut self, metric: &'static Metric, value: u64) {
        self.labeled(metric, &[], value as f64);
    }
}

impl MetricsCursor {
    /// Collects one slice. Returns when the next one is due, or `None` once the scrape is complete.
    pub(super) fn collect(&mut self, sources: &mut Sources<'_>, sink: &mut dyn Sink) -> Option<Millis> {
        let now = sources.state.now;
        let slice = &mut Slice { sink, work: 0 };
        while !slice.is_full() {
            self.phase = match self.phase {
                Phase::Start => {
                    self.started_at = now;
                    collect_totals(sources, slice);
                    sources.end_offsets.expire(now);
                    sources.lag_times.begin_scrape(now);
                    self.partitions = PartitionScan::new(sources.is_controller);
                    self.groups = GroupScan::new(now, sources.state.memory.free_bytes());
                    Phase::Groups
                }
                // Groups come first, so that the other brokers answer while the rest is collected.
                Phase::Groups if self.groups.scan(sources, &mut self.lag_times, slice) => Phase::ShareStates,
                Phase::ShareStates if self.lag_times.scan_share_states(sources, slice) => Phase::Partitions,
                Phase::Partitions if self.partitions.scan(sources, slice) => Phase::Share,
                Phase::Share if self.share.scan(sources, slice) => Phase::Transactions,
                Phase::Transactions if self.transactions.scan(sources, slice) => {
                    Phase::EndOffsets { until: now.saturating_add(END_OFFSETS_WAIT_MS) }
                }
                Phase::EndOffsets { until } if self.awaits_leaders(sources, until) => {
                    return Some(now.saturating_add(END_OFFSETS_POLL_MS));
                }
                Phase::EndOffsets { .. } => Phase::Lag,
                Phase::Lag if self.groups.report_lag(sources, slice) => Phase::LagTimes,
                Phase::LagTimes if self.lag_times.report(sources, slice) => Phase::Done,
                Phase::Done => return None,
                Phase::Groups
                | Phase::ShareStates
                | Phase::LagTimes
                | Phase::Partitions
                | Phase::Share
                | Phase::Transactions
                | Phase::Lag => break,
            };
        }
        Some(now)
    }

    fn awaits_leaders(&self, sources: &Sources<'_>, until: Millis) -> bool {
        let now = sources.state.now;
        if now < until {
            return sources.end_offsets.is_waiting() || sources.lag_times.is_waiting();
        }
        now.saturating_sub(self.started_at) < FIRST_LAG_TIMES_WAIT_MS && sources.lag_times.expects_first_answers(now)
    }
}

/// Collects the metrics that need no scan.
fn collect_totals(sources: &Sources<'_>, slice: &mut Slice<'_>) {
    let state = sources.state;
    let is_controller = sources.is_controller;
    let brokers = |fenced: bool| state.image.brokers().filter(|b| is_controller && b.fenced == fenced).count() as u64;
    let (bytes_in, bytes_out) = sources.replicas.traffic().replication_bytes();
    let (failed_logins, denials) = state.audit.borrow().failure_counts();
    let stored = StoredFeatures::of(&state.image);
    for (metric, value) in [
        (&metrics::ACTIVE_CONTROLLER, u64::from(is_controller)),
        (&metrics::ACTIVE_BROKERS, brokers(false)),
        (&metrics::FENCED_BROKERS, brokers(true)),
        (&metrics::REPLICATION_BYTES_IN, bytes_in),
        (&metrics::REPLICATION_BYTES_OUT, bytes_out),
        (&metrics::GROUP_REBALANCES, sources.groups.rebalances()),
        (&metrics::STREAMS_GROUPS_ENABLED, u64::from(stored.has_streams_groups)),
        (&metrics::FAILED_LOGINS, failed_logins),
        (&metrics::DENIALS, denials),
        (&metrics::REVERSED_TOPICS, stored.reversed_topics as u64),
        (&metrics::ADOPTED_TOPICS, stored.adopted_topics as u64),
        (&metrics::SHARE_GROUPS_WITH_WAITS, stored.groups_with_waits as u64),
        (&metrics::GUARD_RAILS, stored.guard_rails as u64),
        (&metrics::COMMIT_SETS, stored.commit_sets as u64),
        (&metrics::TABLE_ROWS, stored.table_rows as u64),
    ] {
        slice.count(metric, value);
    }
    sources.metadata.collect_metrics(state.node, slice.sink);
    sources.remote.collect_metrics(state, sources.replicas.table(), slice.sink);
    sources.repairs.collect_metrics(slice.sink);
    sources.backups.collect_metrics(state.now, slice.sink);
    sources.counters.collect(slice);
}

#[derive(Debug, Default)]
struct TransactionScan {
    /// The partition of the state topic and the transactional id to visit next.
    next: (Partition, String),
    open: u64,
    oldest_ms: Millis,
}

impl TransactionScan {
    /// Returns whether the scan is complete.
    fn scan(&mut self, sources: &Sources<'_>, slice: &mut Slice<'_>) -> bool {
        let now = sources.state.clocks().1;
        let (first, first_id) = std::mem::take(&mut self.next);
        for (partition, shard) in sources.txns.loaded_shards(first) {
            for (id, started_at) in shard.start_times_from(if partition == first { first_id.as_str() } else { "" }) {
                if slice.is_full() {
                    self.next = (partition, id.to_owned());
                    return false;
                }
                slice.work += 1;
                if let Some(started_at) = started_at {
                    self.open += 1;
                    self.oldest_ms = self.oldest_ms.max(now.saturating_sub(started_at));
                }
            }
        }
        slice.count(&metrics::OPEN_TRANSACTIONS, self.open);
        slice.labeled(&metrics::OLDEST_TRANSACTION, &[], self.oldest_ms as f64 / 1000.0);
        true
    }
}
