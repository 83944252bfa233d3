//! The daemon's counters, and the values that it samples for a scrape.

pub(crate) mod histogram;
pub(crate) mod page;

use crate::metrics::histogram::Histogram;
use crate::metrics::page::Page;
use kq::api::observe_quorum::ObserveQuorumRequest;
use kq::api::quorum_message::QuorumMessageRequest;
use kq::api::{OWN, TABLE};
use kq_base::wire::Message;
use std::collections::BTreeMap;

/// Counters and histograms accumulated since startup.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    /// Bytes received from clients.
    pub bytes_in: u64,
    /// Bytes sent to clients.
    pub bytes_out: u64,
    /// Accepted connections.
    pub connections_accepted: u64,
    /// Connections refused because of a limit.
    pub connections_refused: u64,
    /// Connections closed because of an invalid request.
    pub protocol_errors: u64,
    /// Record batches appended to logs.
    pub batches_appended: u64,
    /// Writes used to append those batches.
    pub append_writes: u64,
    /// Reads that had to wait for the disk.
    pub cold_reads: u64,
    /// Large requests that were throttled by the request memory budget.
    pub requests_crowded: u64,
    /// Latency from a request's last byte until its response is queued, for the APIs of `TABLE` and then those of
    /// `own_apis`. The last entry covers unknown API keys.
    requests: Vec<Histogram>,
    /// Duration of flush rounds, by log directory.
    syncs: BTreeMap<usize, Histogram>,
}

/// Metrics of one partition log.
#[derive(Clone, Debug)]
pub struct LogMetrics {
    pub topic: String,
    pub partition: i32,
    /// Total size of the segments.
    pub bytes: u64,
    /// Log start offset and log end offset.
    pub offsets: (i64, i64),
}

/// Values sampled at scrape time.
#[derive(Debug, Default)]
pub struct MetricsSnapshot {
    /// Open client connections.
    pub connections: usize,
    /// Open connections to other nodes.
    pub peers: usize,
    /// Delayed requests in the core's purgatory.
    pub parked: usize,
    /// Unclean leader elections by this node, which may have lost acknowledged records.
    pub unclean_elections: u64,
    /// When the process started, in seconds since the Unix epoch.
    pub started_seconds: f64,
    /// Metrics of every log.
    pub logs: Vec<LogMetrics>,
    /// Log directories, and whether each is online.
    pub dirs: Vec<(String, bool)>,
}

impl Metrics {
    /// Records the latency of a completed request, in microseconds.
    pub fn answered(&mut self, api_key: i16, us: u64) {
        if self.requests.is_empty() {
            self.requests = vec![Histogram::default(); TABLE.len() + own_apis().count() + 1];
        }
        let row = TABLE
            .binary_search_by_key(&api_key, |row| row.key)
            .unwrap_or_else(|_| TABLE.len() + own_apis().take_while(|(key, _)| *key != api_key).count());
        self.requests[row].record(us);
    }

    /// Adds the counters that a processor keeps.
    pub(crate) fn add_network(&mut self, other: &Metrics) {
        self.bytes_in += other.bytes_in;
        self.bytes_out += other.bytes_out;
        self.requests_crowded += other.requests_crowded;
        self.requests.resize(self.requests.len().max(other.requests.len()), Histogram::default());
        self.requests.iter_mut().zip(&other.requests).for_each(|(total, more)| total.add(more));
    }

    /// Records the duration of a flush round, in microseconds.
    pub fn synced(&mut self, dir: usize, us: u64) {
        self.syncs.entry(dir).or_default().record(us);
    }

    /// Kafka's name and the histogram for every API that has received a request.
    fn by_api(&self) -> impl Iterator<Item = (&'static str, &Histogram)> {
        let names = TABLE.iter().map(|row| row.name).chain(own_apis().map(|(_, name)| name)).chain(["unknown"]);
        names.zip(&self.requests).filter(|(_, histogram)| histogram.count() > 0)
    }

    /// Renders these counters and `now` in the Prometheus text format. `/metrics` has further series.
    pub fn render(&self, now: &MetricsSnapshot) -> String {
        let mut page = Page::default();
        self.add_to(now, &mut page);
        page.encode()
    }

    pub(crate) fn add_to(&self, now: &MetricsSnapshot, page: &mut Page) {
        let family = page.counter("kqd_requests_total", "Requests answered, by API.");
        self.by_api().for_each(|(api, histogram)| family.add(&[("api", api)], histogram.count() as f64));
        let family = page.histogram("kqd_request_seconds", "Time from receiving a request to its response, by API.");
        self.by_api().for_each(|(api, histogram)| family.add_histogram(&[("api", api)], histogram));
        let family = page.histogram("kqd_fsync_seconds", "Duration of group commit rounds, by log directory.");
        for (dir, histogram) in &self.syncs {
            let path = now.dirs.get(*dir).map_or("", |(path, _)| path.as_str());
            family.add_histogram(&[("dir", path)], histogram);
        }
        for (name, help, value) in [
            ("kqd_bytes_in_total", "Bytes received from clients.", self.bytes_in),
            ("kqd_bytes_out_total", "Bytes sent to clients.", self.bytes_out),
            ("kqd_connections_accepted_total", "Connections accepted.", self.connections_accepted),
            ("kqd_connections_refused_total", "Connections refused by a limit.", self.connections_refused),
            ("kqd_protocol_errors_total", "Connections closed for invalid requests.", self.protocol_errors),
            ("kqd_batches_appended_total", "Record batches appended.", self.batches_appended),
            ("kqd_append_writes_total", "Writes used to append record batches.", self.append_writes),
            ("kqd_requests_crowded_total", "Large requests that waited for memory.", self.requests_crowded),
            ("kqd_cold_reads_total", "Reads that needed the disk, including read-ahead.", self.cold_reads),
            ("kqd_unclean_elections_total", "Elections that may have lost records.", now.unclean_elections),
        ] {
            page.counter(name, help).add(&[], value as f64);
        }
        for (name, help, value) in [
            ("kqd_connections", "Open client connections.", now.connections as f64),
            ("kqd_peer_connections", "Open connections to other nodes.", now.peers as f64),
            ("kqd_requests_parked", "Requests waiting for data, disk or a timeout.", now.parked as f64),
            ("process_start_time_seconds", "When the process started, Unix time.", now.started_seconds),
        ] {
            page.gauge(name, help).add(&[], value);
        }
        page.gauge("kqd_build_info", "Version of this build.").add(&[("version", env!("CARGO_PKG_VERSION"))], 1.0);
        let family = page.gauge("kqd_log_dir_online", "Whether a log directory is online.");
        for (path, online) in &now.dirs {
            family.add(&[("dir", path.as_str())], f64::from(u8::from(*online)));
        }
        let mut per_log = |name: &'static str, help: &'static str, value: fn(&LogMetrics) -> f64| {
            let family = page.gauge(name, help);
            for log in &now.logs {
                let partition = log.partition.to_string();
                family.add(&[("topic", log.topic.as_str()), ("partition", partition.as_str())], value(log));
            }
        };
        per_log("kqd_log_size_bytes", "Total size of a partition's segments.", |log| log.bytes as f64);
        per_log("kqd_log_start_offset", "Log start offset of a partition.", |log| log.offsets.0 as f64);
        per_log("kqd_log_end_offset", "Log end offset of a partition.", |log| log.offsets.1 as f64);
    }
}

/// The keys and names of the APIs that only kq has. The quorum's requests have no row in an API table.
fn own_apis() -> impl Iterator<Item = (i16, &'static str)> {
    let quorum = [(QuorumMessageRequest::KEY, "QuorumMessage"), (ObserveQuorumRequest::KEY, "ObserveQuorum")];
    quorum.into_iter().chain(OWN.iter().map(|row| (row.key, row.name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_has_the_recorded_metrics() {
        let mut metrics = Metrics { bytes_in: 12, ..Metrics::default() };
        metrics.answered(0, 150);
        [9999, 16000, 16001, 16002].into_iter().for_each(|key| metrics.answered(key, 1));
        metrics.synced(0, 300);
        let log = LogMetrics { topic: "t".into(), partition: 3, bytes: 70, offsets: (1, 9) };
        let dirs = vec![("/d\"1".to_owned(), true)];
        let text =
            metrics.render(&MetricsSnapshot { connections: 2, logs: vec![log], dirs, ..MetricsSnapshot::default() });
        for line in [
            "kqd_requests_total{api=\"Produce\"} 1",
            "kqd_requests_total{api=\"unknown\"} 1",
            "kqd_requests_total{api=\"QuorumMessage\"} 1",
            "kqd_requests_total{api=\"ObserveQuorum\"} 1",
            "kqd_requests_total{api=\"TransferQuorumLeader\"} 1",
            "# TYPE kqd_requests_total counter",
            "kqd_request_seconds_bucket{api=\"Produce\",le=\"0.0002\"} 1",
            "kqd_fsync_seconds_count{dir=\"/d\\\"1\"} 1",
            "kqd_bytes_in_total 12",
            "kqd_connections 2",
            "kqd_log_size_bytes{topic=\"t\",partition=\"3\"} 70",
            "kqd_log_end_offset{topic=\"t\",partition=\"3\"} 9",
            "kqd_log_dir_online{dir=\"/d\\\"1\"} 1",
        ] {
            assert!(text.lines().any(|l| l == line), "{line} is missing in\n{text}");
        }
    }
}
