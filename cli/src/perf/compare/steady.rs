//! The `steady`, `light` and `tail` rows: records at a fixed rate, from a librdkafka producer to librdkafka consumers.

use super::bench::Bench;
use super::broker::cannot_write;
use super::child::{check_interrupt, last_lines, run};
use super::device::count_writes;
use super::kernel_counts::KernelCounter;
use super::load::{LoadTarget, measure_cpu};
use super::measure::Measure::*;
use super::readiness::{client, end_offsets, with_new_topic};
use super::target::Sample;
use super::throughput::prepare_page_cache;
use super::warm_up::warm_up;
use kq_cli_base::failure::Failure;
use serde_json::{Value, json};
use std::process::Command;
use std::time::Duration;

/// The rate of the rows that name no other.
pub(super) const RECORDS_PER_SEC: u32 = 3_000;
const RECORD_BYTES: u32 = 1_024;
/// Time that the script may take beyond its planned duration, for a broker that falls behind.
const GRACE_PERIOD: Duration = Duration::from_secs(180);
/// Duration of the unmeasured run that makes the brokers create every partition's files.
const FIRST_RUN_SECONDS: f64 = 0.1;

/// Who reads the records.
#[derive(Clone, Copy)]
pub(crate) enum Readers {
    /// The latency is from the producer to the consumer.
    One,
    /// This many groups with one consumer each. The latency is the producer's.
    Groups(u32),
}

/// Checks that the script can run.
///
/// # Errors
/// Fails if Python or its `confluent_kafka` package is missing.
pub fn require_client(bench: &Bench<'_>) -> Result<(), Failure> {
    let mut command = Command::new(&bench.python);
    command.args(["-c", "import confluent_kafka"]);
    let causes = match run(&mut command, GRACE_PERIOD, &bench.stop) {
        Ok(ended) if ended.status.success() => return Ok(()),
        Ok(ended) => last_lines(&ended.stderr).pop().into_iter().collect::<Vec<String>>(),
        Err(failure) => [failure.message].into_iter().chain(failure.causes).collect(),
    };
    check_interrupt(&bench.stop)?;
    let mut failure = Failure::new("PYTHON", "this row needs Python with the confluent_kafka package")
        .hint("run `pip install confluent-kafka`, or name a Python that has it with --python FILE (or KQ_PYTHON)");
    failure.causes.extend(causes);
    Err(failure)
}

/// Measures one run on a new topic. The run is long, so JIT compilation is reported but does not cause a repeat.
///
/// # Errors
/// Fails if a broker or the script fails, or a record does not reach the consumer.
pub(crate) fn sample(
    bench: &Bench<'_>,
    brokers: &dyn LoadTarget,
    partitions: u32,
    records_per_sec: u32,
    readers: Readers,
    is_warm: bool,
) -> Result<Sample, Failure> {
    with_new_topic(bench, brokers, partitions, |topic| {
        let load = |seconds: f64| run_script(bench, brokers, topic, records_per_sec, readers, seconds);
        load(FIRST_RUN_SECONDS)?;
        if !is_warm {
            warm_up(bench, brokers, load)?;
        }
        let stored_per_sec = f64::from(records_per_sec * RECORD_BYTES) * f64::from(brokers.broker_count());
        prepare_page_cache(bench, (2.0 * stored_per_sec * bench.steady_seconds) as u64)?;
        load(bench.steady_seconds)
    })
}

fn run_script(
    bench: &Bench<'_>,
    brokers: &dyn LoadTarget,
    topic: &str,
    records_per_sec: u32,
    readers: Readers,
    seconds: f64,
) -> Result<Sample, Failure> {
    let script = bench.work.join("steady.py");
    let (source, groups) = match readers {
        Readers::One => (include_str!("steady.py"), None),
        Readers::Groups(groups) => (include_str!("tail.py"), Some(groups.to_string())),
    };
    std::fs::write(&script, source).map_err(cannot_write(&script))?;
    let ends = end_offsets(&mut client(brokers.bootstrap())?, topic)?;
    let counter = KernelCounter::new(bench, &brokers.process_ids());
    let mut command =
        counter.as_ref().map_or_else(|| Command::new(&bench.python), |it| it.command(bench.python.as_ref()));
    command.arg(&script).arg(brokers.bootstrap()).arg(topic);
    command.args([records_per_sec.to_string(), RECORD_BYTES.to_string(), seconds.to_string(), json!(ends).to_string()]);
    command.args(groups);
    let timeout = Duration::from_secs_f64(seconds) + GRACE_PERIOD;
    let ((ended, cpu), writes) =
        count_writes(bench, || measure_cpu(brokers, || run(&mut command, timeout, &bench.stop)))?;
    let result: Value = serde_json::from_str(&ended.stdout).unwrap_or_default();
    let fields = ["p50_ms", "p99_ms", "bytes", "seconds"].map(|name| result[name].as_f64());
    let [Some(p50), Some(p99), Some(bytes), Some(took)] = fields else {
        let mut failure = Failure::new("LOAD", format!("the workload on {} failed: {}", brokers.kind(), ended.status));
        failure.causes.extend(last_lines(&ended.stderr));
        return Err(failure);
    };
    let records = bytes / f64::from(RECORD_BYTES);
    let cpu_percent = 100.0 * cpu.seconds / (records / f64::from(records_per_sec));
    let mut sample = Sample::from([(P50, p50), (P99, p99), (SteadyCpu, cpu_percent)]);
    if let Some((calls, switches)) = counter.and_then(|counter| counter.take_counts()) {
        sample.extend([(CallsPerRecord, calls / records), (SwitchesPerRecord, switches / records)]);
    }
    sample.extend(cpu.compiling_percent.map(|percent| (Compiling, percent)));
    if let Some(writes) = writes {
        let count = f64::from(brokers.broker_count());
        sample.insert(DiskWritesPerSec, writes.requests / took / count);
        sample.insert(DiskBytesPerByte, writes.bytes / bytes / count);
    }
    Ok(sample)
}
