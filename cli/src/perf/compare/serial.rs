//! The serial figure: a warm Kafka's CPU time per request divided by that of kqd's event loop. All of Kafka's work is
//! taken to spread over cores, and the loop's cannot, so the figure estimates how many cores Kafka needs to catch up.

use super::bench::Bench;
use super::disk::sync_filesystem;
use super::load::{Length, LoadTarget, consume, measure_cpu, produce};
use super::measure::Measure::*;
use super::plan::{Produce, SerialLoad};
use super::process::ThreadTime;
use super::readiness::with_new_topic;
use super::rows::SERIAL_PARTITIONS;
use super::shared::SharedBroker;
use super::target::{Sample, median};
use super::throughput::{FOUR_IN_64K, prepare_page_cache, prepare_produce};
use super::warm_up::{measure_warm, warm_up};
use kq_base::collections::SharedSort;
use kq_cli_base::failure::Failure;

/// With this many cores, kqd hands all the work that it can to other threads.
pub(crate) const MANY_CORES: u32 = 8;
const FETCHED_TOPIC: &str = "serial";
/// Number of 1 KB records in it. It is small, because every run of kqd fills it again.
const FETCHED_RECORDS: u64 = 128 << 10;
/// Number of threads that a note names.
const NAMED_THREADS_MAX: usize = 4;

/// The result of one run.
pub(crate) struct Run {
    pub sample: Sample,
    /// The CPU time that each of kqd's threads used.
    threads: Vec<ThreadTime>,
}

/// Measures kqd twice by calling `run` with a number of cores: with many and with one. Adds a note that names the
/// busiest threads.
///
/// # Errors
/// Fails if `run` fails.
pub(crate) fn measure_kqd(
    notes: &mut Vec<String>,
    run: impl Fn(u32) -> Result<Run, Failure>,
) -> Result<Sample, Failure> {
    let Run { mut sample, threads } = run(MANY_CORES)?;
    if let Some(inline) = run(1)?.sample.get(&CpuPerRequest).copied().filter(|micros| *micros > 0.0) {
        let overhead = sample.get(&CpuPerRequest).map(|micros| (ThreadOverhead, micros / inline));
        sample.extend(overhead);
        sample.insert(InlineCpuPerRequest, inline);
    }
    let shares = other_thread_shares(&threads);
    if let Some((_, percent)) = shares.first() {
        sample.insert(BusiestThread, *percent);
        let named: Vec<String> =
            shares.iter().take(NAMED_THREADS_MAX).map(|(name, percent)| format!("{name} {percent:.0} %")).collect();
        notes.push(format!("the busiest threads besides the event loop: {}", named.join(", ")));
    }
    Ok(sample)
}

/// The threads other than the event loops, each with its percentage of its own broker's CPU time, busiest first.
fn other_thread_shares(threads: &[ThreadTime]) -> Vec<(&str, f64)> {
    let mut shares: Vec<(&str, f64)> = Vec::new();
    for thread in threads.iter().filter(|thread| !thread.is_main() && thread.seconds > 0.0) {
        let siblings = threads.iter().filter(|other| other.process_id == thread.process_id);
        let total: f64 = siblings.map(|other| other.seconds).sum();
        shares.push((thread.name.as_str(), 100.0 * thread.seconds / total));
    }
    shares.shared_sort_by(|a, b| b.1.total_cmp(&a.1));
    shares
}

/// Adds the serial figure to each of kqd's samples, if Kafka was measured.
pub fn add_figure(kqd: &mut [Sample], kafka: &[Sample]) {
    let micros: Vec<f64> = kafka.iter().filter_map(|sample| sample.get(&CpuPerRequest)).copied().collect();
    let Some(kafka_micros) = median(&micros) else { return };
    for sample in kqd {
        let figure = sample.get(&LoopCpuPerRequest).map(|loop_micros| (SerialFigure, kafka_micros / loop_micros));
        sample.extend(figure);
    }
}

/// Runs the workload once on a single broker, after a warm-up if it needs one.
///
/// # Errors
/// Fails if the broker or the workload fails.
pub(crate) fn run(bench: &Bench<'_>, broker: &SharedBroker, load: SerialLoad) -> Result<Run, Failure> {
    match load {
        SerialLoad::Produce(plan) => run_produce(bench, broker, &plan, broker.previous.as_ref()),
        SerialLoad::Fetch(bytes) => run_fetch(bench, broker, bytes),
    }
}

/// Produces to a new topic, after a warm-up unless the brokers have a `previous` result.
///
/// # Errors
/// Fails if a broker or the workload fails.
pub(crate) fn run_produce(
    bench: &Bench<'_>,
    brokers: &dyn LoadTarget,
    plan: &Produce,
    previous: Option<&Sample>,
) -> Result<Run, Failure> {
    let needed = prepare_produce(bench, brokers, plan, previous)?;
    let mut threads = Vec::new();
    let sample = measure_warm(bench, || {
        let (sample, cpu) = with_new_topic(bench, brokers, plan.partitions, |topic| {
            prepare_page_cache(bench, needed)?;
            measure_cpu(brokers, || produce(bench, brokers, topic, plan, Length::Time(bench.seconds)))
        })?;
        threads = cpu.threads;
        Ok(sample)
    })?;
    Ok(Run { sample, threads })
}

fn run_fetch(bench: &Bench<'_>, broker: &SharedBroker, fetch_bytes: u32) -> Result<Run, Failure> {
    let fill = Produce { partitions: SERIAL_PARTITIONS, ..FOUR_IN_64K };
    broker.fill_once(bench, FETCHED_TOPIC, &fill, FETCHED_RECORDS)?;
    sync_filesystem(&bench.work);
    let fetch = |seconds: f64| consume(bench, broker, FETCHED_TOPIC, fetch_bytes, SERIAL_PARTITIONS, seconds);
    if broker.previous.is_none() {
        warm_up(bench, broker, fetch)?;
    }
    let (sample, cpu) = measure_cpu(broker, || measure_warm(bench, || fetch(bench.seconds)))?;
    Ok(Run { sample, threads: cpu.threads })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_figures_come_from_both_modes_and_from_kafka() {
        let thread = |process_id, id, name: &str, seconds| ThreadTime { process_id, id, name: name.into(), seconds };
        let threads = vec![
            thread(1, 1, "kqd", 6.0),
            thread(1, 2, "kqd-net", 2.0),
            thread(1, 3, "kqd-idle", 0.0),
            thread(4, 4, "kqd", 1.0),
            thread(4, 5, "kqd-flush-0", 1.0),
        ];
        let mut notes = Vec::new();
        let sample = measure_kqd(&mut notes, |cores| {
            let (all, event_loop) = if cores == 1 { (8.0, 8.0) } else { (10.0, 2.0) };
            let sample = Sample::from([(CpuPerRequest, all), (LoopCpuPerRequest, event_loop)]);
            Ok(Run { sample, threads: threads.clone() })
        });
        let mut kqd = [sample.unwrap()];
        assert_eq!(notes, ["the busiest threads besides the event loop: kqd-flush-0 50 %, kqd-net 25 %"]);
        add_figure(&mut kqd, &[]);
        assert!(!kqd[0].contains_key(&SerialFigure));
        add_figure(&mut kqd, &[40.0, 60.0].map(|micros| Sample::from([(CpuPerRequest, micros)])));
        let got = [SerialFigure, InlineCpuPerRequest, ThreadOverhead, BusiestThread].map(|measure| kqd[0][&measure]);
        assert_eq!(got, [25.0, 8.0, 1.25, 50.0]);
    }
}
