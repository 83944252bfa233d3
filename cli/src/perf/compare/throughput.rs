//! The produce and fetch benchmarks on a shared broker.

use super::bench::Bench;
use super::device::count_writes;
use super::disk::{evict_from_page_cache, sync_filesystem, warm_page_cache};
use super::load::{Length, LoadTarget, MB, consume, consume_once, produce};
use super::measure::Measure::*;
use super::plan::Produce;
use super::readiness::{client, end_offsets, has_groups, with_new_topic};
use super::rows::ONE;
use super::shared::SharedBroker;
use super::target::Sample;
use super::tools::{consumer_tool, producer_tool};
use super::warm_up::{measure_warm, warm_up, warm_up_producing};
use kq_base::record::Codec;
use kq_cli_base::failure::Failure;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

/// The topic of the fetch rows.
const FETCHED_TOPIC: &str = "fetched";
/// Number of 1 KB records in it (half a gigabyte).
const FETCHED_RECORDS: u64 = 512 << 10;
const CONSUMER_TOOL_TOPIC: &str = "consumer-tool";
/// Fetch size of the consumers whose row does not name one.
const FETCH_BYTES: u32 = 1 << 20;
/// Upper bound on the bytes that the log adds to the value of a record.
const RECORD_OVERHEAD_BYTES: u32 = 80;
/// The multiple of a previous run's bytes that is pre-faulted. A warm-up runs without pre-faulting, so it is slower.
const MARGIN_AFTER_RUN: f64 = 1.5;
const MARGIN_AFTER_WARM_UP: f64 = 2.0;
/// Lower bound on the compression ratio of the JSON events.
const COMPRESSION_RATIO_MIN: f64 = 2.0;
/// Four of these batches nearly fill a 64 KB fetch.
pub(crate) const FOUR_IN_64K: Produce = Produce { records_per_batch: 15, ..ONE };

/// Measures pipelined Produce requests to a new topic.
///
/// # Errors
/// Fails if the broker or the workload fails.
pub(crate) fn measure_produce(bench: &Bench<'_>, broker: &SharedBroker, plan: &Produce) -> Result<Sample, Failure> {
    let needed = prepare_produce(bench, broker, plan, broker.previous.as_ref())?;
    measure_warm(bench, || {
        with_new_topic(bench, broker, plan.partitions, |topic| {
            prepare_page_cache(bench, needed)?;
            produce(bench, broker, topic, plan, Length::Time(bench.seconds))
        })
    })
}

/// Like [`measure_produce`], and also measures the bytes that the disk writes for each byte sent.
///
/// # Errors
/// Fails if the broker or the workload fails.
pub(crate) fn measure_disk_bytes(bench: &Bench<'_>, broker: &SharedBroker, plan: &Produce) -> Result<Sample, Failure> {
    let needed = prepare_produce(bench, broker, plan, broker.previous.as_ref())?;
    measure_warm(bench, || {
        with_new_topic(bench, broker, plan.partitions, |topic| {
            prepare_page_cache(bench, needed)?;
            let (mut sample, writes) =
                count_writes(bench, || produce(bench, broker, topic, plan, Length::Time(bench.seconds)))?;
            let records: i64 = end_offsets(&mut client(broker.bootstrap())?, topic)?.iter().sum();
            let bytes = records as f64 * f64::from(plan.record_bytes);
            sample.extend(writes.map(|writes| (DiskBytesPerByte, writes.bytes / bytes)));
            Ok(sample)
        })
    })
}

/// Warms the brokers up, unless they have a `previous` result for this workload. Returns the bytes to pre-fault for a
/// run. Pre-faulting takes seconds, so it is limited to what the run is expected to write, with a margin.
///
/// # Errors
/// Fails if the warm-up fails.
pub(crate) fn prepare_produce(
    bench: &Bench<'_>,
    brokers: &dyn LoadTarget,
    plan: &Produce,
    previous: Option<&Sample>,
) -> Result<u64, Failure> {
    let (rate, margin) = match previous {
        Some(sample) => (sample.get(&RequestsPerSec).copied(), MARGIN_AFTER_RUN),
        None => (warm_up_producing(bench, brokers, plan)?.get(&RequestsPerSec).copied(), MARGIN_AFTER_WARM_UP),
    };
    let batch_bytes = f64::from(plan.records_per_batch) * f64::from(plan.record_bytes + RECORD_OVERHEAD_BYTES);
    let ratio = if plan.codec == Codec::None { 1.0 } else { COMPRESSION_RATIO_MIN };
    let stored_bytes = batch_bytes / ratio * f64::from(brokers.broker_count());
    Ok(rate.map_or(u64::MAX, |rate| (margin * rate * bench.seconds * stored_bytes) as u64))
}

/// Writes all dirty pages, and pre-faults memory for a run that writes up to `bytes`.
///
/// # Errors
/// Fails if the disk is full or the user interrupts.
pub(crate) fn prepare_page_cache(bench: &Bench<'_>, bytes: u64) -> Result<(), Failure> {
    bench.data_dirs().iter().for_each(|dir| sync_filesystem(dir));
    warm_page_cache(&bench.work, bytes.min(bench.warm_bytes), &bench.stop)
}

/// Measures fetches from the page cache. `fill` determines the size of the batches.
///
/// # Errors
/// Fails if the broker or the workload fails.
pub(crate) fn measure_fetch(
    bench: &Bench<'_>,
    broker: &SharedBroker,
    fill: &Produce,
    fetch_bytes: u32,
    connections: u32,
) -> Result<Sample, Failure> {
    broker.fill_once(bench, FETCHED_TOPIC, fill, FETCHED_RECORDS)?;
    sync_filesystem(&bench.work);
    let run = |seconds: f64| consume(bench, broker, FETCHED_TOPIC, fetch_bytes, connections, seconds);
    if broker.previous.is_none() {
        warm_up(bench, broker, run)?;
    }
    measure_warm(bench, || run(bench.seconds))
}

/// Measures a producer's latency while a consumer reads another topic from the disk.
///
/// # Errors
/// Fails if the broker, the producer or the consumer fails.
pub(crate) fn measure_cold_read(bench: &Bench<'_>, broker: &SharedBroker, plan: &Produce) -> Result<Sample, Failure> {
    broker.fill_once(bench, FETCHED_TOPIC, &FOUR_IN_64K, FETCHED_RECORDS)?;
    let run = |seconds: f64| {
        with_new_topic(bench, broker, plan.partitions, |topic| {
            produce_during_cold_read(bench, broker, topic, plan, seconds)
        })
    };
    if broker.previous.is_none() {
        warm_up_producing(bench, broker, &Produce { rate: None, ..*plan })?;
        warm_up(bench, broker, run)?;
    }
    measure_warm(bench, || run(bench.seconds))
}

/// The consumer reads its topic repeatedly, and the topic is evicted from the page cache before each pass.
fn produce_during_cold_read(
    bench: &Bench<'_>,
    broker: &SharedBroker,
    topic: &str,
    plan: &Produce,
    seconds: f64,
) -> Result<Sample, Failure> {
    let partition = broker.setup.data().join(format!("{FETCHED_TOPIC}-0"));
    // Only clean pages can be evicted.
    sync_filesystem(&bench.work);
    evict_from_page_cache(&partition)?;
    let is_done = AtomicBool::new(false);
    let read_before = broker.process.disk_read_bytes();
    let began = Instant::now();
    std::thread::scope(|scope| {
        let consumer = scope.spawn(|| -> Result<(), Failure> {
            while !is_done.load(Ordering::Relaxed) {
                consume_once(bench, broker, FETCHED_TOPIC, FETCH_BYTES, seconds)?;
                evict_from_page_cache(&partition)?;
            }
            Ok(())
        });
        let produced = produce(bench, broker, topic, plan, Length::Time(seconds));
        is_done.store(true, Ordering::Relaxed);
        let read = broker.process.disk_read_bytes().zip(read_before);
        let read_rate = read.map(|(after, before)| (after - before) / MB / began.elapsed().as_secs_f64());
        consumer.join().unwrap_or_else(|_| Err(Failure::new("LOAD", "the consumer's thread panicked")))?;
        let mut sample = produced?;
        // The CPU time includes the consumer's requests, so it says nothing about the producer's.
        sample.retain(|measure, _| !matches!(measure, CpuPerRequest | CpuPerGb | LoopCpuPerRequest));
        sample.extend(read_rate.map(|rate| (DiskRead, rate)));
        Ok(sample)
    })
}

/// Runs Kafka's `ProducerPerformance` on a new topic.
///
/// # Errors
/// Fails if the broker or the tool fails.
pub(crate) fn measure_producer_tool(
    bench: &Bench<'_>,
    broker: &SharedBroker,
    (records, bytes): (u32, u32),
    partitions: u32,
) -> Result<Sample, Failure> {
    if broker.previous.is_none() {
        warm_up_producing(bench, broker, &Produce { idempotent: true, ..ONE })?;
    }
    let run = || {
        with_new_topic(bench, broker, partitions, |topic| {
            prepare_page_cache(bench, 2 * u64::from(records) * u64::from(bytes))?;
            producer_tool(bench, &broker.process, topic, (records, bytes))
        })
    };
    // With many partitions, Kafka's run takes too long to repeat.
    if partitions == 1 { measure_warm(bench, run) } else { run() }
}

/// Runs Kafka's `ConsumerPerformance`. Returns `None` if the broker does not support consumer groups.
///
/// # Errors
/// Fails if the broker or the tool fails.
pub(crate) fn measure_consumer_tool(
    bench: &Bench<'_>,
    broker: &SharedBroker,
    records: u32,
    record_bytes: u32,
) -> Result<Option<Sample>, Failure> {
    if !has_groups(broker.process.address)? {
        return Ok(None);
    }
    broker.fill_once(bench, CONSUMER_TOOL_TOPIC, &Produce { record_bytes, ..ONE }, records.into())?;
    sync_filesystem(&bench.work);
    if broker.previous.is_none() {
        warm_up(bench, broker, |seconds| consume(bench, broker, CONSUMER_TOOL_TOPIC, FETCH_BYTES, 1, seconds))?;
    }
    measure_warm(bench, || consumer_tool(bench, &broker.process, CONSUMER_TOOL_TOPIC, records)).map(Some)
}
