//! Warm-up load before a measurement. Until JIT compilation settles, a benchmark measures the compiler and unoptimized
//! code. Three JVMs on two cores need minutes to warm up.

use super::broker::Kind;
use super::load::{Length, LoadTarget, produce};
use super::measure::Measure::Compiling;
use super::plan::Produce;
use super::readiness::with_new_topic;
use super::rows::SERIAL_PARTITIONS;
use super::target::Sample;
use crate::compare::bench::Bench;
use kq_cli_base::failure::Failure;
use std::time::{Duration, Instant};

/// Brokers are warm when JIT compilation takes less than this percentage of their CPU time.
pub(crate) const COMPILING_MAX: f64 = 5.0;
/// A JVM that has used this much CPU time has compiled the code that all workloads have in common.
const WARM_CPU_SECONDS: f64 = 60.0;
/// Maximum warm-up time for each further workload of such a JVM.
const FURTHER_WARM_UP_TIME_MAX: Duration = Duration::from_secs(60);
/// Maximum number of runs for one sample.
const ATTEMPTS_MAX: u32 = 3;

fn is_cold(sample: &Sample) -> bool {
    sample.get(&Compiling).is_some_and(|percent| *percent >= COMPILING_MAX)
}

/// Calls `load` with a duration in seconds until the brokers are warm, and returns its last result. Does nothing with
/// `--warm-seconds 0`. A JVM that is warm from other workloads has little left to compile, so it is checked twice as
/// often.
///
/// # Errors
/// Fails if the workload fails.
pub(crate) fn warm_up(
    bench: &Bench<'_>,
    brokers: &dyn LoadTarget,
    mut load: impl FnMut(f64) -> Result<Sample, Failure>,
) -> Result<Sample, Failure> {
    // After this time the brokers are measured anyway, and the sample shows the remaining compilation.
    let limit = Duration::from_secs_f64(bench.warm_max_seconds);
    let cpu_seconds_each = brokers.cpu_seconds() / f64::from(brokers.broker_count());
    let (seconds, time_max) = if brokers.kind() == Kind::Kafka && cpu_seconds_each >= WARM_CPU_SECONDS {
        (bench.warm_seconds(Kind::Kafka) / 2.0, limit.min(FURTHER_WARM_UP_TIME_MAX))
    } else {
        (bench.warm_seconds(brokers.kind()), limit)
    };
    let deadline = Instant::now() + time_max;
    if seconds <= 0.0 {
        return Ok(Sample::new());
    }
    loop {
        let sample = load(seconds)?;
        if !is_cold(&sample) || Instant::now() >= deadline {
            return Ok(sample);
        }
    }
}

/// Warms the brokers up for a produce workload: first unthrottled, then at the workload's rate if it has one. Returns
/// the last result.
///
/// # Errors
/// Fails if the workload fails.
pub(crate) fn warm_up_producing(
    bench: &Bench<'_>,
    brokers: &dyn LoadTarget,
    plan: &Produce,
) -> Result<Sample, Failure> {
    let paced = plan.rate.map(|_| *plan);
    // Several partitions make every broker of a cluster a leader. Thousands would take long to create.
    let partitions = plan.partitions.min(SERIAL_PARTITIONS);
    let mut last = Sample::new();
    for plan in [Produce { rate: None, ..*plan }].into_iter().chain(paced) {
        last = warm_up(bench, brokers, |seconds| {
            with_new_topic(bench, brokers, partitions, |topic| {
                produce(bench, brokers, topic, &plan, Length::Time(seconds))
            })
        })?;
    }
    Ok(last)
}

/// Calls `run`, and repeats it if JIT compilation disturbed it: a new topic or connection can make a warm JVM discard
/// compiled code. Nothing is repeated with `--warm-seconds 0`.
///
/// # Errors
/// Fails if the workload fails.
pub(crate) fn measure_warm(
    bench: &Bench<'_>,
    mut run: impl FnMut() -> Result<Sample, Failure>,
) -> Result<Sample, Failure> {
    let mut sample = run()?;
    for _ in 1..ATTEMPTS_MAX {
        if is_cold(&sample) && bench.warm_seconds(Kind::Kafka) > 0.0 {
            sample = run()?;
        }
    }
    Ok(sample)
}
