//! Benchmark statistics, and their output in Kafka's text format and as JSON.

use super::histogram::Histogram;
use jiff::Timestamp;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

const MB: f64 = 1_048_576.0;

/// Throughput and latency of completed requests.
#[derive(Clone, Default)]
pub struct Stats {
    pub records: u64,
    pub requests: u64,
    pub bytes: u64,
    /// One sample per record or per request, depending on the command.
    pub latencies: Histogram,
    /// When the first request was sent or scheduled.
    pub began: Option<Instant>,
    /// When the last response arrived.
    pub ended: Option<Instant>,
}

impl Stats {
    /// Records one completed request.
    pub fn add(&mut self, began: Instant, ended: Instant, records: u64, bytes: u64, weight: u64) {
        self.records += records;
        self.requests += 1;
        self.bytes += bytes;
        self.latencies.add(ended.saturating_duration_since(began), weight);
        self.began = Some(self.began.map_or(began, |first| first.min(began)));
        self.ended = Some(self.ended.map_or(ended, |last| last.max(ended)));
    }

    /// Time from the first request to the last response.
    pub fn elapsed(&self) -> Duration {
        self.began.zip(self.ended).map_or(Duration::ZERO, |(began, ended)| ended.saturating_duration_since(began))
    }

    pub(crate) fn records_per_sec(&self) -> f64 {
        self.records as f64 / self.elapsed().as_secs_f64().max(1e-9)
    }

    /// Megabytes (1048576 bytes) per second.
    pub(crate) fn mb_per_sec(&self) -> f64 {
        self.bytes as f64 / MB / self.elapsed().as_secs_f64().max(1e-9)
    }

    /// Total megabytes (1048576 bytes).
    pub(crate) fn mb(&self) -> f64 {
        self.bytes as f64 / MB
    }

    /// The summary line of Kafka's `ProducerPerformance`. `which` is `""` or `" steady state"`.
    pub fn producer_line(&self, which: &str) -> String {
        let [p50, p95, p99, p999] = [0.5, 0.95, 0.99, 0.999].map(|part| self.latencies.quantile_ms(part) as i64);
        format!(
            "{}{which} records sent, {:.6} records/sec ({:.2} MB/sec), {:.2} ms avg latency, {:.2} ms max latency, \
             {p50} ms 50th, {p95} ms 95th, {p99} ms 99th, {p999} ms 99.9th.\n",
            self.records,
            self.records_per_sec(),
            self.mb_per_sec(),
            self.latencies.mean_ms(),
            self.latencies.max_ms()
        )
    }

    /// Percentiles with sub-millisecond precision, which Kafka's format lacks, followed by the histogram.
    pub fn latency_report(&self, of: &str) -> String {
        let [p50, p95, p99, p999] = [0.5, 0.95, 0.99, 0.999].map(|part| self.latencies.quantile_ms(part));
        let bars = self.latencies.bars();
        let numbers = format!("{of}: p50 {p50:.3} ms, p95 {p95:.3} ms, p99 {p99:.3} ms, p99.9 {p999:.3} ms");
        format!("{numbers}\n{}", bars.trim_end())
    }

    /// All statistics as fields of a JSON object.
    pub fn to_json(&self) -> Map<String, Value> {
        let seconds = self.elapsed().as_secs_f64();
        let mut fields = Map::new();
        let mut put = |name: &str, value: Value| drop(fields.insert(name.into(), value));
        put("records", json!(self.records));
        put("requests", json!(self.requests));
        put("bytes", json!(self.bytes));
        put("seconds", json!(seconds));
        put("records_per_sec", json!(self.records_per_sec()));
        put("requests_per_sec", json!(self.requests as f64 / seconds.max(1e-9)));
        put("mb_per_sec", json!(self.mb_per_sec()));
        fields.extend(self.latencies.to_json());
        fields
    }
}

/// The description of [`Stats::to_json`] for `-o schema`.
pub const SCHEMA: &str = "\
records            integer: records acknowledged or consumed
requests           integer: completed requests
bytes              integer: size of the record values (produce) or record batches (consume)
seconds            number: time from the first request to the last response
records_per_sec    number
requests_per_sec   number
mb_per_sec         number: in units of 1048576 bytes
avg_ms             number: mean latency per record (produce) or per request (consume)
min_ms, max_ms     number
p50_ms, p90_ms, p95_ms, p99_ms, p999_ms, p9999_ms  number: latency percentiles
errors             object: number of failed requests, by Kafka error name
connections        integer
client_cpu_seconds number or null: CPU time of this client; if close to `seconds`, the client was the bottleneck
";

/// Number of failed requests, by Kafka error name.
pub type Errors = BTreeMap<String, u64>;

/// Returns the most frequent error and a summary of all errors.
pub fn summarize_errors(errors: &Errors) -> Option<(&str, String)> {
    let most = errors.iter().max_by_key(|(_, count)| **count)?;
    let words: Vec<String> = errors.iter().map(|(name, count)| format!("{name} ×{count}")).collect();
    Some((most.0, words.join(", ")))
}

/// The names of [`Consumed::columns`].
pub const CONSUMER_COLUMNS: &str = "data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms, \
                                    fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec";
/// The default time format of Kafka's `ConsumerPerformance`, in `strftime` notation.
pub const CONSUMER_TIME_FORMAT: &str = "%Y-%m-%d %H:%M:%S:%3f";

/// Formats milliseconds since the Unix epoch in UTC. Kafka's tool prints local time.
pub fn consumer_time(format: &str, ms: i64) -> String {
    Timestamp::from_millisecond(ms).map_or_else(|_| ms.to_string(), |time| time.strftime(format).to_string())
}

/// The amount that a consumer has read.
#[derive(Clone, Copy, Default)]
pub struct Consumed {
    pub records: u64,
    pub bytes: u64,
}

impl Consumed {
    /// The figures of Kafka's `ConsumerPerformance`: the totals, and the rates since `before`. The `elapsed` time
    /// includes the `rebalance`.
    pub fn columns(self, before: Consumed, elapsed: Duration, rebalance: Duration) -> String {
        let mb = (self.bytes - before.bytes) as f64 / MB;
        let records = (self.records - before.records) as f64;
        let fetch = elapsed.saturating_sub(rebalance);
        let [seconds, fetch_seconds] = [elapsed, fetch].map(|time| time.as_secs_f64().max(1e-9));
        format!(
            "{:.4}, {:.4}, {}, {:.4}, {}, {}, {:.4}, {:.4}",
            self.bytes as f64 / MB,
            mb / seconds,
            self.records,
            records / seconds,
            rebalance.as_millis(),
            fetch.as_millis(),
            mb / fetch_seconds,
            records / fetch_seconds
        )
    }
}

/// Receives the number of completed records, and at the end of each interval a line with its statistics.
type OnProgress = Box<dyn FnMut(u64, Option<&str>)>;

/// Reports the progress of a workload.
pub struct Reporter {
    on_progress: OnProgress,
    interval: Duration,
    next: Option<Instant>,
    window: Stats,
}

impl Reporter {
    pub fn new(interval: Duration, on_progress: impl FnMut(u64, Option<&str>) + 'static) -> Reporter {
        Reporter { on_progress: Box::new(on_progress), interval, next: None, window: Stats::default() }
    }

    pub fn add(&mut self, began: Instant, ended: Instant, records: u64, bytes: u64) {
        self.window.add(began, ended, records, bytes, records);
    }

    /// Reports the progress, with a line if one is due. `verb` describes the records, such as "sent".
    pub fn at(&mut self, now: Instant, done: u64, verb: &str) {
        let next = *self.next.get_or_insert(now + self.interval);
        if now < next {
            return (self.on_progress)(done, None);
        }
        self.next = Some(now + self.interval);
        let window = std::mem::take(&mut self.window);
        let seconds = (self.interval + (now - next)).as_secs_f64();
        let line = format!(
            "{} records {verb}, {:.1} records/sec ({:.2} MB/sec), {:.1} ms avg latency, {:.1} ms max latency.",
            window.records,
            window.records as f64 / seconds,
            window.mb() / seconds,
            window.latencies.mean_ms(),
            window.latencies.max_ms()
        );
        (self.on_progress)(done, Some(&line));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_is_kafkas() {
        let mut stats = Stats::default();
        let began = Instant::now();
        for n in 1..=10u64 {
            stats.add(began, began + Duration::from_millis(n * 100), 10, 1_048_576, 10);
        }
        let line = stats.producer_line("");
        let start =
            "100 records sent, 100.000000 records/sec (10.00 MB/sec), 550.00 ms avg latency, 1000.00 ms max latency, ";
        assert!(line.starts_with(start), "{line}");
        let shape = regex::Regex::new(r"latency, \d+ ms 50th, \d+ ms 95th, \d+ ms 99th, \d+ ms 99\.9th\.\n$").unwrap();
        assert!(shape.is_match(&line), "{line}");
        assert!(stats.producer_line(" steady state").starts_with("100 steady state records sent, "));
    }

    #[test]
    fn consumer_rates_cover_the_interval_and_fetch_rates_exclude_the_rebalance() {
        let before = Consumed { records: 10, bytes: 1 << 20 };
        let total = Consumed { records: 50, bytes: 9 << 20 };
        let columns = total.columns(before, Duration::from_secs(4), Duration::from_secs(3));
        assert_eq!(columns, "9.0000, 2.0000, 50, 10.0000, 3000, 1000, 8.0000, 40.0000");
        assert_eq!(consumer_time(CONSUMER_TIME_FORMAT, 951_782_400_000), "2000-02-29 00:00:00:000");
    }

    #[test]
    fn the_schema_names_every_field() {
        for name in Stats::default().to_json().keys() {
            assert!(SCHEMA.contains(name.as_str()), "{name}");
        }
        let errors = Errors::from([("A".into(), 1), ("B".into(), 3)]);
        assert_eq!(summarize_errors(&errors), Some(("B", "A ×1, B ×3".into())));
    }
}
