//! Runs `kq bench` workloads in a child process and turns their results into samples.

use super::broker::{Kind, cannot_write};
use super::child::{last_lines, run};
use super::events;
use super::measure::Measure::*;
use super::plan::Produce;
use super::process::{ThreadTime, used_since};
use super::target::Sample;
use crate::compare::bench::Bench;
use kq_base::collections::CollectMap;
use kq_base::record::Codec;
use kq_cli_base::failure::Failure;
use serde_json::Value;
use std::ffi::OsString;
use std::time::Duration;

/// Time that a workload may take beyond its planned duration.
const GRACE_PERIOD: Duration = Duration::from_secs(60);
/// Bytes per gigabyte, for the CPU per GB metric.
pub(crate) const GB: f64 = 1_073_741_824.0;
pub(crate) const MB: f64 = 1_048_576.0;
/// Number of distinct values in a compressed workload.
const EVENT_VALUES: usize = 1_024;

/// The target of a workload: a single broker or a cluster.
pub(crate) trait LoadTarget {
    fn kind(&self) -> Kind;
    /// The bootstrap servers, as `host:port,…`.
    fn bootstrap(&self) -> String;
    /// The flag with which the measured load connects.
    fn connect_args(&self) -> [OsString; 2] {
        ["-b".into(), self.bootstrap().into()]
    }
    /// The flags with which Kafka's tools connect.
    fn tool_args(&self) -> Vec<OsString> {
        vec!["--bootstrap-server".into(), self.bootstrap().into()]
    }
    /// Total CPU time of all brokers so far, in seconds.
    fn cpu_seconds(&self) -> f64;
    /// The part of that CPU time spent in JIT compiler threads.
    fn compiler_seconds(&self) -> f64;
    /// The CPU time of each of kqd's threads so far, if it is measured.
    fn threads(&self) -> Vec<ThreadTime> {
        Vec::new()
    }
    /// The processes whose system calls and context switches are counted.
    fn process_ids(&self) -> Vec<u32> {
        Vec::new()
    }
    /// The number of broker processes.
    fn broker_count(&self) -> u16 {
        1
    }
    /// Waits until the work that earlier workloads left behind cannot disturb the next one.
    fn settle(&self, _bench: &Bench<'_>) -> Result<(), Failure> {
        Ok(())
    }
}

/// The CPU time that the brokers used during a workload.
pub(crate) struct CpuUsage {
    pub seconds: f64,
    /// The percentage of it that went to JIT compilation. Only Kafka has one.
    pub compiling_percent: Option<f64>,
    /// The time of each of kqd's threads.
    pub threads: Vec<ThreadTime>,
}

/// Runs `work` and measures the brokers' CPU time meanwhile.
///
/// # Errors
/// Fails if `work` fails.
pub(crate) fn measure_cpu<T>(
    brokers: &dyn LoadTarget,
    work: impl FnOnce() -> Result<T, Failure>,
) -> Result<(T, CpuUsage), Failure> {
    let cpu_before = brokers.cpu_seconds();
    let compilers_before = brokers.compiler_seconds();
    let threads_before = brokers.threads();
    let result = work()?;
    let threads = used_since(&threads_before, brokers.threads());
    let seconds = brokers.cpu_seconds() - cpu_before;
    // The difference can be negative, because compiler threads that have exited are no longer counted.
    let compilers = (brokers.compiler_seconds() - compilers_before).max(0.0);
    let compiling_percent = (brokers.kind() == Kind::Kafka && seconds > 0.0).then(|| 100.0 * compilers / seconds);
    Ok((result, CpuUsage { seconds, compiling_percent, threads }))
}

/// When a workload stops.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Length {
    /// Duration in seconds.
    Time(f64),
    Records(u64),
}

fn length_args(length: Length) -> [String; 2] {
    match length {
        Length::Time(seconds) => ["--duration".into(), format!("{}ms", (seconds * 1000.0).round())],
        Length::Records(records) => ["--num-records".into(), records.to_string()],
    }
}

fn produce_args(plan: &Produce, length: Length) -> Vec<String> {
    let mut words: Vec<String> = vec!["bench".into(), "produce".into(), "--acks".into(), "all".into()];
    let rate = plan.rate.map(|requests| u64::from(requests) * u64::from(plan.records_per_batch));
    for (flag, value) in [
        ("--record-size", (plan.codec == Codec::None).then_some(u64::from(plan.record_bytes))),
        ("--records-per-batch", Some(plan.records_per_batch.into())),
        ("--connections", Some(plan.connections.into())),
        ("--in-flight", Some(plan.in_flight.into())),
        ("--throughput", rate),
    ] {
        words.extend(value.into_iter().flat_map(|value| [flag.to_string(), value.to_string()]));
    }
    if plan.codec != Codec::None {
        words.extend(["--compression", plan.codec.name()].map(String::from));
    }
    words.extend(plan.idempotent.then(|| "--idempotent".to_string()));
    words.extend(length_args(length));
    words
}

/// Runs `kq` against the broker.
fn run_kq_bench(
    bench: &Bench<'_>,
    broker: &dyn LoadTarget,
    topic: &str,
    words: &[String],
    length: Length,
) -> Result<Sample, Failure> {
    let mut command = bench.kq();
    command.args(words).args(["-q", "-o", "json", "--reporting-interval", "60000"]);
    command.args(["-t", topic]).args(broker.connect_args());
    let planned = match length {
        Length::Time(seconds) => Duration::from_secs_f64(seconds),
        Length::Records(_) => Duration::ZERO,
    };
    let (ended, cpu) = measure_cpu(broker, || run(&mut command, planned + GRACE_PERIOD, &bench.stop))?;
    let document: Value = serde_json::from_str(&ended.stdout).unwrap_or_default();
    if !ended.status.success() {
        let mut failure = Failure::new("LOAD", format!("the workload on {} failed: {}", broker.kind(), ended.status));
        failure.causes.extend(last_lines(&ended.stderr));
        return Err(failure);
    }
    let mut sample = sample(&document["data"], &cpu);
    sample.extend(cpu.compiling_percent.map(|percent| (Compiling, percent)));
    Ok(sample)
}

/// Builds a sample from the JSON output of `kq bench` and the CPU time that the broker used.
fn sample(data: &Value, cpu: &CpuUsage) -> Sample {
    let names = [
        (RequestsPerSec, "requests_per_sec"),
        (MbPerSec, "mb_per_sec"),
        (P50, "p50_ms"),
        (P99, "p99_ms"),
        (P999, "p999_ms"),
    ];
    let mut sample: Sample =
        names.into_iter().filter_map(|(measure, name)| Some((measure, data[name].as_f64()?))).collect_map();
    let requests = data["requests"].as_f64().unwrap_or(0.0);
    let bytes = data["bytes"].as_f64().unwrap_or(0.0);
    if requests > 0.0 {
        sample.insert(CpuPerRequest, cpu.seconds * 1e6 / requests);
    }
    if bytes > 0.0 {
        sample.insert(CpuPerGb, cpu.seconds * GB / bytes);
    }
    let loop_seconds: f64 = cpu.threads.iter().filter(|thread| thread.is_main()).map(|thread| thread.seconds).sum();
    if loop_seconds > 0.0 && requests > 0.0 {
        let all_seconds: f64 = cpu.threads.iter().map(|thread| thread.seconds).sum();
        sample.insert(StateThread, 100.0 * loop_seconds / all_seconds);
        sample.insert(LoopCpuPerRequest, loop_seconds * 1e6 / requests);
    }
    sample
}

/// Sends pipelined Produce requests to an existing topic.
///
/// # Errors
/// Fails if any request fails.
pub(crate) fn produce(
    bench: &Bench<'_>,
    broker: &dyn LoadTarget,
    topic: &str,
    plan: &Produce,
    length: Length,
) -> Result<Sample, Failure> {
    let mut words = produce_args(plan, length);
    if plan.codec != Codec::None {
        let path = bench.work.join("events.json");
        std::fs::write(&path, events::lines(plan.record_bytes as usize, EVENT_VALUES)).map_err(cannot_write(&path))?;
        words.extend(["--payload-file".to_owned(), path.display().to_string()]);
    }
    run_kq_bench(bench, broker, topic, &words, length)
}

/// Repeatedly reads the topic from the beginning over each connection.
///
/// # Errors
/// Fails if any request fails.
pub(crate) fn consume(
    bench: &Bench<'_>,
    broker: &dyn LoadTarget,
    topic: &str,
    fetch_bytes: u32,
    connections: u32,
    seconds: f64,
) -> Result<Sample, Failure> {
    let mut words = consume_args(fetch_bytes, seconds);
    words.extend(["--repeat".into(), "--connections".into(), connections.to_string()]);
    run_kq_bench(bench, broker, topic, &words, Length::Time(seconds))
}

/// Like [`consume`] with one connection, but also stops at the end of the topic.
///
/// # Errors
/// Fails if any request fails.
pub(crate) fn consume_once(
    bench: &Bench<'_>,
    broker: &dyn LoadTarget,
    topic: &str,
    fetch_bytes: u32,
    seconds: f64,
) -> Result<Sample, Failure> {
    run_kq_bench(bench, broker, topic, &consume_args(fetch_bytes, seconds), Length::Time(seconds))
}

fn consume_args(fetch_bytes: u32, seconds: f64) -> Vec<String> {
    let mut words: Vec<String> = ["bench", "consume", "--fetch-size"].map(String::from).to_vec();
    words.push(fetch_bytes.to_string());
    words.extend(length_args(Length::Time(seconds)));
    words
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_flags_are_those_of_the_row() {
        let plan = Produce {
            record_bytes: 100,
            records_per_batch: 2,
            connections: 64,
            in_flight: 3,
            partitions: 1,
            rate: Some(2_000),
            idempotent: true,
            codec: Codec::None,
        };
        assert_eq!(
            produce_args(&plan, Length::Time(1.5)).join(" "),
            "bench produce --acks all --record-size 100 --records-per-batch 2 --connections 64 --in-flight 3 \
             --throughput 4000 --idempotent --duration 1500ms"
        );
        let words = produce_args(&Produce { rate: None, idempotent: false, ..plan }, Length::Records(7));
        assert!(words.ends_with(&["--in-flight".into(), "3".into(), "--num-records".into(), "7".into()]));
        // The values come from a payload file, which conflicts with a record size.
        let line = produce_args(&Produce { codec: Codec::Zstd, ..plan }, Length::Records(7)).join(" ");
        assert!(line.contains(" --compression zstd ") && !line.contains("--record-size"), "{line}");
    }

    #[test]
    fn cpu_time_is_reported_per_request_and_per_gigabyte() {
        let data = json!({"requests": 2_000_000, "bytes": 536_870_912, "requests_per_sec": 5.0, "p50_ms": 0.25});
        let mut cpu = CpuUsage { seconds: 3.0, compiling_percent: None, threads: Vec::new() };
        let got = sample(&data, &cpu);
        assert_eq!(got, Sample::from([(RequestsPerSec, 5.0), (P50, 0.25), (CpuPerRequest, 1.5), (CpuPerGb, 6.0)]));
        // The event loops of two brokers count together.
        let thread = |process_id, id, seconds| ThreadTime { process_id, id, name: "kqd".into(), seconds };
        cpu.threads = vec![thread(1, 1, 0.5), thread(1, 2, 2.25), thread(3, 3, 0.25)];
        let got = sample(&data, &cpu);
        assert_eq!((got[&StateThread], got[&LoopCpuPerRequest]), (25.0, 0.375));
    }
}
