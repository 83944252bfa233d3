//! Measures one point of a curve: sets up the state in kqd and then runs the workload.

use super::super::compare::broker::{Broker, BrokerSetup, Kind, PROBE};
use super::super::compare::disk::{sync_filesystem, warm_page_cache};
use super::super::compare::load::{Length, produce};
use super::super::compare::measure::Measure;
use super::super::compare::plan::{Durability, Produce};
use super::{Curve, idle_clients, sparse};
use crate::compare::bench::Bench;
use crate::compare::readiness::{client, make_topic};
use kq_base::record::Codec;
use kq_cli_base::failure::Failure;

const TOPIC: &str = "curve";
/// A topic whose partitions are not written during the measurement.
const IDLE_TOPIC: &str = "idle";
/// Duration of the warm-up load.
const WARM_SECONDS: f64 = 0.5;

/// Number of requests sent to each partition before the measurement.
const FIRST_REQUESTS: u32 = 4;

/// The workload used at every point.
pub fn load(record_bytes: u32, records_per_batch: u32) -> Produce {
    let connections = 16;
    let in_flight = 8;
    let partitions = 1;
    Produce {
        record_bytes,
        records_per_batch,
        connections,
        in_flight,
        partitions,
        rate: None,
        idempotent: false,
        codec: Codec::None,
    }
}

/// Returns requests per second and the broker's CPU time per request, in microseconds.
///
/// # Errors
/// Fails if the broker or the workload fails.
pub fn measure(bench: &Bench<'_>, curve: Curve, grown: u32, load: &Produce) -> Result<(f64, f64), Failure> {
    let site = BrokerSetup::new(bench, Kind::Kqd, Durability::PageCache, "curve")?;
    let mut broker = site.start(bench, PROBE, 0)?;
    let partitions = if curve == Curve::Partitions { grown } else { 1 };
    make_topic(&mut client(broker.address)?, TOPIC, partitions)?;
    if curve == Curve::IdlePartitions {
        make_topic(&mut client(broker.address)?, IDLE_TOPIC, grown)?;
        let once = Produce { partitions: grown, ..*load };
        produce(bench, &broker, IDLE_TOPIC, &once, Length::Records(u64::from(grown * load.records_per_batch)))?;
    }
    if curve == Curve::Log {
        broker.stop(bench)?;
        sparse::grow(&site.data().join(format!("{TOPIC}-0")), grown)?;
        broker = site.start(bench, TOPIC, 0)?;
    }
    // The connections stay open until the measurement is done.
    let _idle = match curve {
        Curve::Connections => idle_clients::open_idle_connections(broker.address, grown)?,
        _ => Vec::new(),
    };
    if curve == Curve::Producers {
        idle_clients::register_producers(broker.address, TOPIC, grown)?;
    }
    let plan = Produce { partitions, idempotent: curve == Curve::Producers, ..*load };
    run_workload(bench, &broker, &plan)
}

fn run_workload(bench: &Bench<'_>, broker: &Broker, plan: &Produce) -> Result<(f64, f64), Failure> {
    // Exclude the first append to each log, which has a one-time cost.
    produce(
        bench,
        broker,
        TOPIC,
        plan,
        Length::Records(u64::from(plan.partitions * plan.records_per_batch * FIRST_REQUESTS)),
    )?;
    produce(bench, broker, TOPIC, plan, Length::Time(WARM_SECONDS))?;
    sync_filesystem(&bench.work);
    warm_page_cache(&bench.work, bench.warm_bytes, &bench.stop)?;
    let sample = produce(bench, broker, TOPIC, plan, Length::Time(bench.seconds))?;
    let of = |measure: Measure| sample.get(&measure).copied().unwrap_or(0.0);
    Ok((of(Measure::RequestsPerSec), of(Measure::CpuPerRequest)))
}
