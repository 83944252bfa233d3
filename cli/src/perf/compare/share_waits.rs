//! The benchmarks of a share group's back-off and key order, which only kqd has. Each run starts its own broker.

use super::bench::Bench;
use super::broker::{BrokerSetup, Kind, PROBE};
use super::child::check_interrupt;
use super::disk::sync_filesystem;
use super::load::{Length, produce};
use super::measure::Measure::*;
use super::plan::{Durability, Produce, ShareConsumers};
use super::readiness::{Acks, client, end_offsets, make_topic, write_batch};
use super::rows::ONE;
use super::share::{Consumers, TOPIC, records_for_run};
use super::target::Sample;
use super::warm_up::warm_up;
use crate::payload::text;
use crate::share::{ShareLoad, Totals, key_of};
use kq_base::record::{Builder, Codec};
use kq_cli_base::failure::Failure;
use kq_cli_base::time::now_ms;
use kq_client::connection::Kafka;
use std::cell::Cell;
use std::time::Duration;

/// The time allowed for the records that pass the waiting one.
const PASS_TIMEOUT: Duration = Duration::from_secs(300);
/// Longer than [`PASS_TIMEOUT`], so that a second delivery is an error.
const BACKOFF: (&str, &str) = (kq_config::declared!(Group, "share.retry.backoff.ms"), "600000");

/// Releases the first record, and accepts at least `others` while it waits.
///
/// # Errors
/// Fails if the broker or a request fails, if the released record returns, or if it stops the others.
pub(super) fn measure_waiting(bench: &Bench<'_>, plan: &ShareConsumers, others: usize) -> Result<Sample, Failure> {
    let setup = BrokerSetup::new(bench, Kind::Kqd, Durability::Synced, "run")?;
    let broker = setup.start(bench, PROBE, 0)?;
    let mut kafka = client(broker.address)?;
    make_topic(&mut kafka, TOPIC, 1)?;
    // The consumers stop when there is less than a batch for each.
    let records = others + plan.consumers * usize::from(plan.records_per_batch);
    let fill = Produce { record_bytes: plan.record_bytes, records_per_batch: plan.records_per_batch.into(), ..ONE };
    produce(bench, &broker, TOPIC, &fill, Length::Records(records as u64))?;
    let mut consumers = Consumers::connect(kafka, plan, records)?;
    let group = consumers.create_group(Some(BACKOFF))?;
    sync_filesystem(&bench.work);

    broker.reset_peak_memory();
    let early_peak = Cell::new(0.0);
    let read_early_peak = || early_peak.set(broker.memory_mib().1);
    let mut totals = Totals::default();
    let client_id = consumers.kafka.settings().client_id();
    let mut load = ShareLoad::new(&group, client_id, consumers.partition, plan.consumers, &mut totals);
    load.releases_first = true;
    load.after_a_tenth = Some(&read_early_peak);
    load.run(&mut consumers.engine, PASS_TIMEOUT, &bench.stop)?;
    check_interrupt(&bench.stop)?;
    if totals.acknowledged < others {
        let message = format!("only {} of {others} records were accepted in {PASS_TIMEOUT:?}", totals.acknowledged);
        return Err(Failure::timed_out(message));
    }
    let peak = broker.memory_mib().1;
    Ok(Sample::from([(RecordsPerSec, totals.rate()), (PeakMemory, peak), (MemoryGrowth, peak / early_peak.get())]))
}

/// Reads the same keyed records without ordering, and then with `share.ordering=key`.
///
/// # Errors
/// Fails if the broker or a request fails, or if an offset is delivered twice or skipped.
pub(super) fn measure_keys(bench: &Bench<'_>, plan: &ShareConsumers, keys: usize) -> Result<Sample, Failure> {
    let setup = BrokerSetup::new(bench, Kind::Kqd, Durability::Synced, "run")?;
    let broker = setup.start(bench, PROBE, 0)?;
    let mut kafka = client(broker.address)?;
    let records = records_for_run(bench, plan);
    let bytes_per_record = fill_with_keys(bench, &mut kafka, plan, records, keys)? as f64 / records as f64;
    let mut consumers = Consumers::connect(kafka, plan, records)?;
    warm_up(bench, &broker, |seconds| consumers.measure(bench, &broker, seconds))?;
    sync_filesystem(&bench.work);
    let unordered = consumers.consume(bench, Kind::Kqd, bench.seconds, None)?;
    sync_filesystem(&bench.work);
    let ordered = consumers.consume(bench, Kind::Kqd, bench.seconds, Some(keys))?;
    Ok(Sample::from([
        (RecordsPerSec, ordered.rate()),
        (P50, ordered.latencies.quantile_ms(0.5)),
        (P99, ordered.latencies.quantile_ms(0.99)),
        (ShareOfUnordered, 100.0 * ordered.rate() / unordered.rate()),
        (SentBytesPerByte, ordered.batch_bytes as f64 / (ordered.acknowledged as f64 * bytes_per_record)),
    ]))
}

/// Creates and fills the topic. Returns the total size of its batches.
fn fill_with_keys(
    bench: &Bench<'_>,
    kafka: &mut Kafka,
    plan: &ShareConsumers,
    records: usize,
    keys: usize,
) -> Result<usize, Failure> {
    make_topic(kafka, TOPIC, 1)?;
    end_offsets(kafka, TOPIC)?;
    let value = text(plan.record_bytes as usize, 7);
    let per_batch = usize::from(plan.records_per_batch);
    let mut bytes = 0;
    for first in (0..records).step_by(per_batch) {
        check_interrupt(&bench.stop)?;
        let mut batch = Builder::new(Codec::None, None);
        let now = now_ms();
        for offset in first..first + per_batch {
            batch.push(now, Some(key_of(offset, keys).to_be_bytes().as_slice()), Some(value.as_slice()), &[]);
        }
        let batch = batch.finish();
        bytes += batch.len();
        kafka.reset_deadline();
        write_batch(kafka, TOPIC, 0, &batch, Acks::All)?;
    }
    Ok(bytes)
}
