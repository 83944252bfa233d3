//! The transaction benchmark: measures commits on a warm broker, then reads all records back with `read_committed`.

use super::bench::Bench;
use super::broker::Broker;
use super::child::check_interrupt;
use super::load::measure_cpu;
use super::measure::Measure::*;
use super::plan::Transactions;
use super::readiness::{client, create, delete_topic, end_offsets, temporary_topic_name};
use super::shared::SharedBroker;
use super::target::Sample;
use super::throughput::prepare_page_cache;
use super::warm_up::{measure_warm, warm_up};
use crate::engine::Engine;
use crate::transactions::{TRANSACTION_TIMEOUT_MS, TransactionLoad, TransactionalProducer, is_supported};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_client::connection::{Kafka, To};
use kq_client::records::consumer::fetcher::{Fetched, Fetcher, Next};
use kq_client::records::consumer::limits::{Limits, OutOfRange};
use kq_client::records::offsets::{LATEST, list_offsets, select_partitions};
use kq_client::records::transactions::init_transactional_id;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Upper bound on the bytes that a run writes.
const WRITTEN_BYTES: u64 = 128 << 20;
/// How long the `read_committed` consumer may wait for its next record.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs the row once. Returns `None` if the broker does not support the second transaction protocol.
///
/// # Errors
/// Fails if the broker or a transaction fails, or if the records of the acknowledged commits cannot be read.
pub(crate) fn sample(
    reporter: &dyn Reporter,
    bench: &Bench<'_>,
    shared: &SharedBroker,
    plan: &Transactions,
) -> Result<Option<Sample>, Failure> {
    // Kafka's `__transaction_state` inherits the broker's flush setting, so both brokers sync it as well as the topic.
    let broker = &shared.process;
    let kind = shared.process.kind;
    let topic = temporary_topic_name();
    let mut kafka = client(broker.address)?;
    if !is_supported(kafka.link(To::Any)?.connection()) {
        return Ok(None);
    }
    create(&mut kafka, &topic, plan.partitions)?;
    end_offsets(&mut kafka, &topic)?;
    let records = records_per_partition(plan);
    let (mut engine, mut load) = connect(&mut kafka, &topic, plan, &records)?;
    let mut commits: u64 = 0;
    let mut run = |seconds: f64| -> Result<Sample, Failure> {
        let (sample, count) = measure(bench, broker, &mut engine, &mut load, seconds)?;
        commits += count;
        Ok(sample)
    };
    if shared.previous.is_none() {
        warm_up(bench, shared, &mut run)?;
    }
    prepare_page_cache(bench, WRITTEN_BYTES)?;
    let sample = measure_warm(bench, || run(bench.seconds))?;

    let expected: Vec<u64> = records.iter().map(|count| count * commits).collect();
    let found = count_committed(reporter, bench, &mut kafka, &topic)?;
    if found != expected {
        let message = format!("{kind} acknowledged {commits} commits, but a read_committed consumer disagrees");
        let cause = format!("records per partition of topic {topic}: expected {expected:?}, read {found:?}");
        return Err(Failure::new("LOAD", message).because(cause));
    }
    delete_topic(&mut kafka, &topic)?;
    Ok(Some(sample))
}

/// The number of records that one transaction writes to each partition, round-robin.
fn records_per_partition(plan: &Transactions) -> Vec<u64> {
    let count = |index: u32| plan.records.saturating_sub(index).div_ceil(plan.partitions);
    (0..plan.partitions).map(count).map(u64::from).collect()
}

/// Initializes the producers and opens a connection for each.
fn connect(
    kafka: &mut Kafka,
    topic: &str,
    plan: &Transactions,
    records: &[u64],
) -> Result<(Engine, TransactionLoad), Failure> {
    let leader = kafka.cluster.leader(topic, 0).map_err(|code| Failure::from_error_code(code, topic, None))?.id;
    let mut producers = Vec::new();
    let mut streams = Vec::new();
    for index in 0..plan.producers {
        let id = format!("compare-{index}");
        let id_and_epoch = init_transactional_id(kafka, &id, TRANSACTION_TIMEOUT_MS)?;
        producers.push(TransactionalProducer::new(id, id_and_epoch));
        streams.push(kafka.open(leader)?.into_stream());
    }
    let load = TransactionLoad::new(topic, kafka.settings().client_id(), records, plan.record_bytes, producers);
    Ok((Engine::new(streams)?, load))
}

/// Runs the workload for `seconds`. Returns its metrics and the number of commits.
fn measure(
    bench: &Bench<'_>,
    broker: &Broker,
    engine: &mut Engine,
    load: &mut TransactionLoad,
    seconds: f64,
) -> Result<(Sample, u64), Failure> {
    let ((latencies, elapsed), cpu) = measure_cpu(broker, || {
        let began = Instant::now();
        let latencies = load.run(engine, Duration::from_secs_f64(seconds), &bench.stop)?;
        Ok((latencies, began.elapsed()))
    })?;
    check_interrupt(&bench.stop)?;
    let commits = latencies.count();
    let mut sample = Sample::from([
        (CommitsPerSec, commits as f64 / elapsed.as_secs_f64()),
        (P50, latencies.quantile_ms(0.5)),
        (P99, latencies.quantile_ms(0.99)),
        (P999, latencies.quantile_ms(0.999)),
        (CpuPerCommit, cpu.seconds * 1e6 / commits as f64),
    ]);
    sample.extend(cpu.compiling_percent.map(|percent| (Compiling, percent)));
    Ok((sample, commits))
}

/// Counts each partition's records with `read_committed`, up to the high watermark. Stops early if no more arrive,
/// which means that a transaction was left open.
fn count_committed(
    reporter: &dyn Reporter,
    bench: &Bench<'_>,
    kafka: &mut Kafka,
    topic: &str,
) -> Result<Vec<u64>, Failure> {
    kafka.reset_deadline();
    let partitions = select_partitions(kafka, topic, &[])?;
    let mut from = BTreeMap::new();
    let mut to = BTreeMap::new();
    for (partition, result) in list_offsets(kafka, &partitions, LATEST)? {
        let (end, _) =
            result.map_err(|code| Failure::from_error_code(code, format!("{topic}-{}", partition.1), None))?;
        from.insert(partition.clone(), 0);
        to.insert(partition, end);
    }
    let defaults = Limits::from_settings(kafka.settings(), None)?;
    let limits = Limits { isolation_level: 1, out_of_range: OutOfRange::Fail, ..defaults };
    let mut fetcher = Fetcher::at(from, Some(to), limits);
    let mut counts = vec![0u64; partitions.len()];
    let mut progress_at = Instant::now();
    loop {
        check_interrupt(&bench.stop)?;
        let before = counts.clone();
        let mut count_record = |fetched: Fetched<'_>| -> Result<Next, Failure> {
            if let Some(count) = counts.get_mut(fetched.partition as usize) {
                *count += 1;
            }
            Ok(Next::More)
        };
        let next = fetcher.poll(kafka, reporter, &mut count_record)?;
        if counts != before {
            progress_at = Instant::now();
        }
        if next == Next::Done || progress_at.elapsed() > STALL_TIMEOUT {
            return Ok(counts);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_spread_evenly_over_the_partitions() {
        for (records, expected) in [(10, [4, 3, 3]), (11, [4, 4, 3]), (3, [1, 1, 1])] {
            let plan = Transactions { producers: 1, records, record_bytes: 1, partitions: 3 };
            assert_eq!(records_per_partition(&plan), expected);
        }
    }
}
