//! One scrape of `/metrics`. The event loop samples the core and the logs in short slices, and a worker thread encodes
//! the page.

use crate::admin::resources::{DiskSpace, add_process_metrics};
use crate::disk::RealDisk;
use crate::metrics::histogram::Histogram;
use crate::metrics::page::Page;
use crate::metrics::{LogMetrics, Metrics, MetricsSnapshot};
use crate::remote::WithSentRequests;
use kq::engine::Engine;
use kq_base::types::{LogId, Millis};
use kq_storage::StorageManager;
use std::time::{Duration, Instant};

/// A slice ends with the first step that takes it past this duration.
const SLICE: Duration = Duration::from_millis(1);
/// Logs sampled in one step.
const STEP_LOGS_MAX: usize = 500;
/// A pass of the event loop that takes this long counts as a stall.
const STALL_US: u64 = 100_000;

/// The durations of the event loop's passes, without the wait for events.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PassTimes {
    durations: Histogram,
    stalls: u64,
}

/// A scrape that the event loop is still sampling.
pub(crate) struct Scrape {
    samples: Samples,
    phase: Phase,
    /// When the next slice is due.
    due: Millis,
}

enum Phase {
    /// Sampling the logs, from this id on.
    Logs(LogId),
    Storage(Box<kq_storage::MetricsCursor>),
    Core(Box<kq::engine::MetricsCursor>),
    Complete,
}

/// Everything that a scrape takes from the event loop.
pub(crate) struct Samples {
    metrics: Metrics,
    snapshot: MetricsSnapshot,
    passes: PassTimes,
    are_transactions_enabled: bool,
    are_share_groups_enabled: bool,
    security_entries: usize,
    core: Page,
    longest_slice: Duration,
}

impl PassTimes {
    pub(crate) fn record(&mut self, us: u64) {
        self.durations.record(us);
        self.stalls += u64::from(us >= STALL_US);
    }

    fn add_to(&self, page: &mut Page) {
        page.counter("kqd_event_loop_stalls_total", "Passes of the event loop that took 100 ms or more.")
            .add(&[], self.stalls as f64);
        page.counter("kqd_event_loop_busy_seconds_total", "Time in which the event loop was not waiting for events.")
            .add(&[], self.durations.sum_seconds());
        page.histogram("kqd_event_loop_pass_seconds", "Duration of the event loop's passes.")
            .add_histogram(&[], &self.durations);
    }
}

impl Scrape {
    /// Starts with the daemon's own values. The slices fill in `snapshot.logs`.
    pub(crate) fn new(
        now: Millis,
        metrics: Metrics,
        snapshot: MetricsSnapshot,
        passes: PassTimes,
        node: &Engine,
    ) -> Scrape {
        let samples = Samples {
            metrics,
            snapshot,
            passes,
            are_transactions_enabled: node.status().transactions_enabled(),
            are_share_groups_enabled: node.status().share_groups_enabled(),
            security_entries: node.status().security_entries(),
            core: Page::for_core(),
            longest_slice: Duration::ZERO,
        };
        Scrape { samples, phase: Phase::Logs(LogId(0)), due: now }
    }

    pub(crate) fn deadline(&self) -> Millis {
        self.due
    }

    /// Runs one slice if it is due. Returns whether all samples are taken.
    pub(crate) fn advance(&mut self, now: Millis, node: &mut Engine, storage: &StorageManager<RealDisk>) -> bool {
        let started = Instant::now();
        while !matches!(self.phase, Phase::Complete) && self.due <= now && started.elapsed() < SLICE {
            self.step(now, node, storage);
        }
        self.samples.longest_slice = self.samples.longest_slice.max(started.elapsed());
        matches!(self.phase, Phase::Complete)
    }

    pub(crate) fn into_samples(self) -> Samples {
        self.samples
    }

    fn step(&mut self, now: Millis, node: &mut Engine, storage: &StorageManager<RealDisk>) {
        let Samples { snapshot, core, .. } = &mut self.samples;
        match &mut self.phase {
            Phase::Logs(first) => {
                let mut logs = storage.logs_from(*first);
                snapshot.logs.extend(logs.by_ref().take(STEP_LOGS_MAX).map(|(_, _, log)| LogMetrics {
                    topic: log.name().topic.clone(),
                    partition: log.name().partition,
                    bytes: log.size_bytes(),
                    offsets: (log.start(), log.end()),
                }));
                self.phase = logs.next().map_or_else(|| Phase::Storage(Box::default()), |(id, _, _)| Phase::Logs(id));
            }
            Phase::Storage(cursor) => {
                if storage.collect_metrics(now, cursor, core) {
                    self.phase = Phase::Core(Box::default());
                }
            }
            Phase::Core(cursor) => match node.collect_metrics(now, cursor, &mut WithSentRequests(core)) {
                Some(at) => self.due = at,
                None => self.phase = Phase::Complete,
            },
            Phase::Complete => {}
        }
    }
}

impl Samples {
    /// Adds the operating system's values and returns the body of `/metrics`. It may block.
    pub(crate) fn encode(self, disk_space: &DiskSpace) -> String {
        let mut page = Page::default();
        page.gauge("kqd_transactions_enabled", "Whether the cluster has enabled transactions.")
            .add(&[], f64::from(u8::from(self.are_transactions_enabled)));
        page.gauge("kqd_share_groups_enabled", "Whether the cluster has enabled share groups.")
            .add(&[], f64::from(u8::from(self.are_share_groups_enabled)));
        page.gauge("kqd_security_entries", "ACLs, quotas and SCRAM entries in the metadata.")
            .add(&[], self.security_entries as f64);
        self.metrics.add_to(&self.snapshot, &mut page);
        self.passes.add_to(&mut page);
        page.gauge("kqd_scrape_slice_max_seconds", "Longest time for which this scrape held the event loop.")
            .add(&[], self.longest_slice.as_secs_f64());
        page.counter("kqd_failed_tls_handshakes_total", "Failed TLS handshakes, incoming and outgoing.")
            .add(&[], crate::tls::failed_handshakes() as f64);
        let counts = crate::logging::message_counts();
        let family = page.counter("kqd_log_messages_total", "Warnings and errors written to server.log, by level.");
        family.add(&[("level", "warn")], counts.warnings as f64);
        family.add(&[("level", "error")], counts.errors as f64);
        page.counter("kqd_log_messages_suppressed_total", "Log messages that a rate limit lowered to DEBUG.")
            .add(&[], counts.suppressed as f64);
        page.counter("kqd_log_messages_dropped_total", "Lines lost because server.log or stderr was blocked.")
            .add(&[], counts.dropped as f64);
        crate::telemetry::add_metrics(&mut page);
        add_process_metrics(&mut page);
        let online = self.snapshot.dirs.into_iter().filter(|(_, is_online)| *is_online).map(|(path, _)| path);
        disk_space.add_metrics(online.collect(), &mut page);
        page.append(self.core);
        page.encode()
    }
}
