//! The share group benchmark: measures acknowledged records on a warm broker that syncs each acknowledgement.
//!
//! The partition is filled once. Whenever a group has drained it, a new group starts at offset 0. The time between two
//! groups is not measured.

use super::bench::Bench;
use super::broker::{Broker, Kind};
use super::child::check_interrupt;
use super::disk::sync_filesystem;
use super::load::measure_cpu;
use super::measure::Measure::*;
use super::plan::{Produce, ShareConsumers};
use super::readiness::client;
use super::rows::ONE;
use super::shared::SharedBroker;
use super::target::Sample;
use super::warm_up::{measure_warm, warm_up};
use crate::engine::Engine;
use crate::share::{FilledPartition, ShareLoad, Totals};
use kq::api::share_fetch::ShareFetch;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::now_ms;
use kq_client::admin::configs::{Change, Documented, Entity, ValidateOnly, alter_configs, describe_configs};
use kq_client::admin::groups::share::set_start_offsets;
use kq_client::connection::{Kafka, To};
use kq_client::records::commits::{Committed, Offsets};
use kq_share::SHARE_STATE_TOPIC;
use std::time::Duration;

pub(super) const TOPIC: &str = "share";
/// Batches to write beforehand for each second of a run, and the bounds of their total.
const BATCHES_PER_SECOND: f64 = 4_000.0;
const BATCHES_MIN: usize = 100;
const BATCHES_MAX: usize = 10_000;

/// The connections of the consumers, and the partition that one group after another reads.
pub(super) struct Consumers {
    pub kafka: Kafka,
    pub engine: Engine,
    count: usize,
    pub partition: FilledPartition,
    groups_created: u32,
}

/// Runs the row once. Returns `None` if the broker does not support share groups.
///
/// # Errors
/// Fails if the broker or a request fails, or if an offset is delivered twice or skipped.
pub(crate) fn sample(
    bench: &Bench<'_>,
    shared: &SharedBroker,
    plan: &ShareConsumers,
) -> Result<Option<Sample>, Failure> {
    let broker = &shared.process;
    let mut kafka = client(broker.address)?;
    if kafka.link(To::Any)?.connection().version_of::<ShareFetch>().is_err() {
        return Ok(None);
    }
    let records = records_for_run(bench, plan);
    let fill = Produce { record_bytes: plan.record_bytes, records_per_batch: plan.records_per_batch.into(), ..ONE };
    shared.fill_once(bench, TOPIC, &fill, records as u64)?;

    let mut consumers = Consumers::connect(kafka, plan, records)?;
    // The first group makes the broker create its internal topics, which must not be measured.
    consumers.create_group(None)?;
    check_state_is_synced(&mut consumers.kafka, broker.kind)?;
    if shared.previous.is_none() {
        warm_up(bench, shared, |seconds| consumers.measure(bench, broker, seconds))?;
    }
    sync_filesystem(&bench.work);
    measure_warm(bench, || consumers.measure(bench, broker, bench.seconds)).map(Some)
}

/// The number of records to write beforehand, in whole batches.
pub(super) fn records_for_run(bench: &Bench<'_>, plan: &ShareConsumers) -> usize {
    let batches = ((bench.seconds * BATCHES_PER_SECOND) as usize).clamp(BATCHES_MIN, BATCHES_MAX);
    batches * usize::from(plan.records_per_batch)
}

/// The state topic inherits the broker's flush setting. With `flush.messages=1`, Kafka syncs within the append, before
/// the high watermark advances and its share coordinator responds.
fn check_state_is_synced(kafka: &mut Kafka, kind: Kind) -> Result<(), Failure> {
    let settings = describe_configs(kafka, &[Entity::Topic(SHARE_STATE_TOPIC.into())], Documented::No)?.remove(0)?;
    if settings.iter().any(|setting| {
        setting.name == kq_config::declared!(Topic, "flush.messages") && setting.value.as_deref() == Some("1")
    }) {
        return Ok(());
    }
    let message = format!("{kind} does not sync acknowledgements: flush.messages of {SHARE_STATE_TOPIC} is not 1");
    Err(Failure::new("BROKER", message))
}

impl Consumers {
    /// Connects to the leader of the filled topic.
    pub(crate) fn connect(mut kafka: Kafka, plan: &ShareConsumers, records: usize) -> Result<Consumers, Failure> {
        kafka.reset_deadline();
        kafka.require_topics(&[TOPIC])?;
        let leader = kafka.cluster.leader(TOPIC, 0).map_err(|code| Failure::from_error_code(code, TOPIC, None))?.id;
        let mut streams = Vec::new();
        for _ in 0..plan.consumers {
            streams.push(kafka.open(leader)?.into_stream());
        }
        let topic_id = kafka.topic(TOPIC)?.id;
        Ok(Consumers {
            kafka,
            engine: Engine::new(streams)?,
            count: plan.consumers,
            partition: FilledPartition { topic_id, records, records_per_batch: plan.records_per_batch },
            groups_created: 0,
        })
    }

    /// Creates a share group whose start offset is 0, and returns its id.
    pub(crate) fn create_group(&mut self, setting: Option<(&str, &str)>) -> Result<String, Failure> {
        self.groups_created += 1;
        let group = format!("compare-{}-{}", now_ms(), self.groups_created);
        let offsets = Offsets::from([((TOPIC.to_string(), 0), Committed::at(0))]);
        self.kafka.reset_deadline();
        if let Some((name, value)) = setting {
            let change = (Change::Set, name.to_owned(), Some(value.to_owned()));
            alter_configs(&mut self.kafka, &Entity::Group(group.clone()), &[change], ValidateOnly::No)?;
        }
        set_start_offsets(&mut self.kafka, &group, &offsets)?.into_values().collect::<Result<(), Failure>>()?;
        Ok(group)
    }

    /// Consumes for `seconds` in total. Given the partition's number of keys, the groups order by key.
    pub(crate) fn consume(
        &mut self,
        bench: &Bench<'_>,
        kind: Kind,
        seconds: f64,
        ordered_keys: Option<usize>,
    ) -> Result<Totals, Failure> {
        let duration = Duration::from_secs_f64(seconds);
        let mut totals = Totals::default();
        let setting = ordered_keys.map(|_| (kq_config::declared!(Group, "share.ordering"), "key"));
        while totals.elapsed < duration {
            let group = self.create_group(setting)?;
            let remaining = duration - totals.elapsed;
            let client_id = self.kafka.settings().client_id();
            let mut load = ShareLoad::new(&group, client_id, self.partition, self.count, &mut totals);
            load.ordered_keys = ordered_keys;
            load.run(&mut self.engine, remaining, &bench.stop)?;
            check_interrupt(&bench.stop)?;
        }
        if totals.acknowledged == 0 {
            return Err(Failure::new("LOAD", format!("{kind} delivered no records in {:?}", totals.elapsed)));
        }
        Ok(totals)
    }

    /// Measures groups with default settings for `seconds` in total.
    pub(crate) fn measure(&mut self, bench: &Bench<'_>, broker: &Broker, seconds: f64) -> Result<Sample, Failure> {
        let (totals, cpu) = measure_cpu(broker, || self.consume(bench, broker.kind, seconds, None))?;
        let latencies = &totals.latencies;
        let mut sample = Sample::from([
            (RecordsPerSec, totals.rate()),
            (P50, latencies.quantile_ms(0.5)),
            (P99, latencies.quantile_ms(0.99)),
            (P999, latencies.quantile_ms(0.999)),
            (CpuPerRequest, cpu.seconds * 1e6 / latencies.count() as f64),
        ]);
        sample.extend(cpu.compiling_percent.map(|percent| (Compiling, percent)));
        Ok(sample)
    }
}
