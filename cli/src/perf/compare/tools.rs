//! Runs Kafka's unmodified performance tools, and times complete commands.

use super::child::{ChildOutput, last_lines, run};
use super::load::{GB, LoadTarget, measure_cpu};
use super::measure::Measure::*;
use super::target::Sample;
use crate::compare::bench::Bench;
use kq_cli_base::failure::Failure;
use std::process::Command;
use std::time::Duration;

/// Timeout for one run. It allows for the producer's two-minute delivery timeout.
const TOOL_TIMEOUT: Duration = Duration::from_secs(240);

fn tool(bench: &Bench<'_>, broker: &dyn LoadTarget, class: &str, words: &[&str]) -> Result<ChildOutput, Failure> {
    let mut command = bench.jars()?.tool(class);
    command.args(broker.tool_args()).args(words);
    run(&mut command, TOOL_TIMEOUT, &bench.stop)
}

fn bad_tool(name: &str, ended: &ChildOutput) -> Failure {
    let mut failure = Failure::new("LOAD", format!("{name} exited without a result: {}", ended.status));
    failure.causes.extend(last_lines(&ended.stderr));
    failure
}

/// Extracts all numbers from a line, in order.
fn numbers(line: &str) -> Vec<f64> {
    line.split(|c: char| !(c.is_ascii_digit() || c == '.')).filter_map(|word| word.parse().ok()).collect()
}

/// Parses the summary line of `ProducerPerformance`: records, records/s, MB/s, p50, p99 and p99.9.
fn producer_line(stdout: &str) -> Option<[f64; 6]> {
    let line = stdout.lines().rfind(|line| line.contains(" records sent, ") && line.contains("99.9th"))?;
    // 5 records sent, 6 records/sec (7 MB/sec), 8 ms avg latency, 9 ms max latency, 1 ms 50th, 2 ms 95th, …
    match numbers(line)[..] {
        [records, per_sec, mb, _, _, p50, _, _, _, p99, _, p999, _] => Some([records, per_sec, mb, p50, p99, p999]),
        _ => None,
    }
}

/// Runs Kafka's `ProducerPerformance` with default settings and the given record count and size.
///
/// # Errors
/// Fails if it prints no result.
pub(crate) fn producer_tool(
    bench: &Bench<'_>,
    broker: &dyn LoadTarget,
    topic: &str,
    (records, bytes): (u32, u32),
) -> Result<Sample, Failure> {
    let class = "org.apache.kafka.tools.ProducerPerformance";
    let count = records.to_string();
    let size = bytes.to_string();
    let words = ["--topic", topic, "--num-records", &count, "--record-size", &size, "--throughput", "-1"];
    let (ended, cpu) = measure_cpu(broker, || tool(bench, broker, class, &words))?;
    let line = producer_line(&ended.stdout).ok_or_else(|| bad_tool("ProducerPerformance", &ended))?;
    let [sent, per_sec, mb, p50, p99, p999] = line;
    let written = (sent * f64::from(bytes)).max(1.0);
    let mut sample = Sample::from([
        (RecordsPerSec, per_sec),
        (MbPerSec, mb),
        (P50, p50),
        (P99, p99),
        (P999, p999),
        (CpuPerGb, cpu.seconds * GB / written),
        (FailedRecords, f64::from(records) - sent),
    ]);
    sample.extend(cpu.compiling_percent.map(|percent| (Compiling, percent)));
    Ok(sample)
}

/// Runs Kafka's `ConsumerPerformance`, which uses a consumer group.
///
/// # Errors
/// Fails if it prints no result.
pub(crate) fn consumer_tool(
    bench: &Bench<'_>,
    broker: &dyn LoadTarget,
    topic: &str,
    records: u32,
) -> Result<Sample, Failure> {
    let class = "org.apache.kafka.tools.ConsumerPerformance";
    let count = records.to_string();
    let words = ["--topic", topic, "--num-records", &count, "--hide-header"];
    let (ended, cpu) = measure_cpu(broker, || tool(bench, broker, class, &words))?;
    // start, end, MB, MB/s, records, records/s, rebalance ms, fetch ms, fetch MB/s, fetch records/s
    let line = ended.stdout.lines().rfind(|line| line.split(", ").count() == 10);
    let fields: Vec<f64> = line.unwrap_or_default().split(", ").filter_map(|field| field.parse().ok()).collect();
    let [mb, _, got, _, _, _, fetch_mb, fetch_records] = fields[..] else {
        return Err(bad_tool("ConsumerPerformance", &ended));
    };
    let mut sample = Sample::from([
        (RecordsPerSec, fetch_records),
        (MbPerSec, fetch_mb),
        (CpuPerGb, cpu.seconds * 1024.0 / mb.max(1e-9)),
        (FailedRecords, (f64::from(records) - got).max(0.0)),
    ]);
    sample.extend(cpu.compiling_percent.map(|percent| (Compiling, percent)));
    Ok(sample)
}

/// Measures a command's wall-clock time from start to exit, in milliseconds.
///
/// # Errors
/// Fails if the command fails.
pub(crate) fn whole_process(bench: &Bench<'_>, command: &mut Command) -> Result<f64, Failure> {
    let ended = run(command, TOOL_TIMEOUT, &bench.stop)?;
    if !ended.status.success() {
        let mut failure = Failure::new("LOAD", format!("listing topics failed: {}", ended.status));
        failure.causes.extend(last_lines(&ended.stderr));
        return Err(failure);
    }
    Ok(ended.took.as_secs_f64() * 1e3)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kafkas_last_line_is_read() {
        let text = "50 records sent, 10.0 records/sec (0.1 MB/sec), 6.0 ms avg latency, 9.0 ms max latency.\n\
             50000 records sent, 59952.038369 records/sec (5.72 MB/sec), 61.67 ms avg latency, 295.00 ms max latency, \
             63 ms 50th, 81 ms 95th, 93 ms 99th, 100 ms 99.9th.\n";
        assert_eq!(producer_line(text), Some([50_000.0, 59_952.038369, 5.72, 63.0, 93.0, 100.0]));
        assert_eq!(producer_line("nothing"), None);
    }
}
