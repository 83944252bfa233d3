//! The three-broker comparison. Each run starts a cluster, runs the row's workload and stops the cluster. The exception
//! is Kafka under produce load: it takes minutes to warm up, so one cluster is reused and sits idle during kqd's runs.

mod cluster;
mod coordinator_failover;
mod kcat;
mod many_partitions;
mod perf_tools;
pub mod rows;
mod syncs;

pub use cluster::BROKERS;
pub(crate) use cluster::LocalCluster;

use super::broker::{Broker, BrokerSetup, Kind};
use super::child::pause;
use super::load::{Length, produce};
use super::measure::Measure::*;
use super::plan::{ClusterWorkload, Durability, Produce, ToolSetup};
use super::readiness::{make_topic, with_new_topic};
use super::target::Sample;
use super::throughput::{prepare_page_cache, prepare_produce};
use super::warm_up::measure_warm;
use super::{serial, steady};
use crate::compare::bench::Bench;
use kcat::{KcatProducer, longest_gap};
use kq_cli_base::failure::Failure;
use std::time::{Duration, Instant};

const TOPIC: &str = "compare";
/// How long the producer writes before the fault is injected.
const STEADY_BEFORE_FAULT: Duration = Duration::from_secs(3);
/// How long acknowledgements must arrive steadily after the fault for the outage to be over.
const STEADY_AFTER_FAULT: Duration = Duration::from_secs(2);
/// Longest interval between acknowledgements that still counts as steady.
const ACK_GAP_MAX: Duration = Duration::from_millis(250);
/// Time allowed for acknowledgements to resume.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// A Kafka cluster that has run a produce workload.
pub(crate) struct WarmCluster {
    cluster: LocalCluster,
    /// The latest workload and its result.
    load: WarmLoad,
    sample: Sample,
}

#[derive(Clone, Copy, PartialEq)]
enum WarmLoad {
    Produce(Produce),
    Steady,
    Tools { has_tls: bool },
}

/// Runs the row once. `jvms` holds the Kafka cluster that is reused between produce runs. Remarks on the run
/// are added to `notes`.
///
/// # Errors
/// Fails if a broker or the workload fails.
pub(crate) fn sample(
    bench: &Bench<'_>,
    kind: Kind,
    work: ClusterWorkload,
    jvms: &mut Option<WarmCluster>,
    notes: &mut Vec<String>,
) -> Result<Sample, Failure> {
    let cached = || LocalCluster::start(bench, kind, Durability::PageCache, None);
    if !matches!(
        work,
        ClusterWorkload::Produce(..)
            | ClusterWorkload::Serial(_)
            | ClusterWorkload::Keyed(_)
            | ClusterWorkload::Steady { .. }
            | ClusterWorkload::Tools(_)
            | ClusterWorkload::LeaderFailover
    ) {
        *jvms = None;
    }
    match work {
        ClusterWorkload::Produce(plan, durability) if kind == Kind::Kqd => {
            measure_produce(bench, &LocalCluster::start(bench, kind, durability, None)?, &plan, None)
        }
        ClusterWorkload::Serial(plan) if kind == Kind::Kqd => serial::measure_kqd(notes, |cores| {
            let cluster = LocalCluster::start(bench, kind, Durability::PageCache, Some(cores))?;
            serial::run_produce(bench, &cluster, &plan, None)
        }),
        ClusterWorkload::Keyed(plan) if kind == Kind::Kqd => {
            let cluster = LocalCluster::start(bench, kind, Durability::Defaults, Some(serial::MANY_CORES))?;
            measure_produce(bench, &cluster, &plan, None)
        }
        // Kafka always runs with its default durability.
        ClusterWorkload::Produce(plan, _) | ClusterWorkload::Serial(plan) | ClusterWorkload::Keyed(plan) => {
            let (cluster, previous) = match jvms.take() {
                Some(warm) => (warm.cluster, (warm.load == WarmLoad::Produce(plan)).then_some(warm.sample)),
                None => (cached()?, None),
            };
            let sample = measure_produce(bench, &cluster, &plan, previous.as_ref())?;
            *jvms = Some(WarmCluster { cluster, load: WarmLoad::Produce(plan), sample: sample.clone() });
            Ok(sample)
        }
        ClusterWorkload::Steady { partitions, records_per_sec, cores } => {
            let (cluster, is_warm) = match jvms.take_if(|_| kind == Kind::Kafka) {
                Some(warm) => (warm.cluster, warm.load == WarmLoad::Steady),
                None => (LocalCluster::start(bench, kind, Durability::Defaults, cores)?, false),
            };
            let sample = steady::sample(bench, &cluster, partitions, records_per_sec, steady::Readers::One, is_warm)?;
            if kind == Kind::Kafka {
                *jvms = Some(WarmCluster { cluster, load: WarmLoad::Steady, sample: sample.clone() });
            }
            Ok(sample)
        }
        ClusterWorkload::Tools(setup) => measure_tools(bench, kind, setup, jvms),
        ClusterWorkload::Syncs => {
            syncs::require_strace(bench)?;
            let delay = |setup: &mut BrokerSetup| {
                setup.wrapper = syncs::wrapper();
                Ok(())
            };
            syncs::measure(bench, &LocalCluster::start_with(bench, kind, Durability::Defaults, delay)?)
        }
        ClusterWorkload::LeaderFailover => {
            let warm = jvms.take_if(|_| kind == Kind::Kafka).map(|warm| warm.cluster);
            let killed = gap(bench, &mut warm.map_or_else(cached, Ok)?, Fault::Kill)?;
            let stopped = gap(bench, &mut cached()?, Fault::Stop)?;
            Ok(Sample::from([(GapKilled, killed), (GapStopped, stopped)]))
        }
        ClusterWorkload::Coordinator(members) => coordinator_failover::measure_failover(bench, &mut cached()?, members),
        ClusterWorkload::Start => Ok(Sample::from([(StartEmpty, cached()?.started.as_secs_f64() * 1e3)])),
        ClusterWorkload::CreateTopic(partitions) => many_partitions::measure_creation(bench, &cached()?, partitions),
        ClusterWorkload::KillBroker(partitions) => {
            many_partitions::measure_reelection(bench, &mut cached()?, partitions)
        }
        ClusterWorkload::Idle(partitions) => many_partitions::idle(bench, &cached()?, partitions),
    }
}

fn measure_tools(
    bench: &Bench<'_>,
    kind: Kind,
    setup: ToolSetup,
    jvms: &mut Option<WarmCluster>,
) -> Result<Sample, Failure> {
    let load = WarmLoad::Tools { has_tls: setup == ToolSetup::Tls };
    drop(jvms.take_if(|warm| warm.load != load));
    let cluster = match jvms.take_if(|_| kind == Kind::Kafka) {
        Some(warm) => warm.cluster,
        None => perf_tools::start(bench, kind, setup)?,
    };
    let sample = perf_tools::measure(bench, &cluster, bench.steady_seconds)?;
    if kind == Kind::Kafka {
        *jvms = Some(WarmCluster { cluster, load, sample: sample.clone() });
    }
    Ok(sample)
}

fn measure_produce(
    bench: &Bench<'_>,
    fleet: &LocalCluster,
    plan: &Produce,
    previous: Option<&Sample>,
) -> Result<Sample, Failure> {
    let needed = prepare_produce(bench, fleet, plan, previous)?;
    let mut sample = measure_warm(bench, || {
        with_new_topic(bench, fleet, plan.partitions, |topic| {
            fleet.await_in_sync(bench, topic)?;
            prepare_page_cache(bench, needed)?;
            produce(bench, fleet, topic, plan, Length::Time(bench.seconds))
        })
    })?;
    sample.insert(PeakMemory, fleet.up().map(|broker: &Broker| broker.memory_mib().1).fold(0.0, f64::max));
    Ok(sample)
}

/// The fault injected into the leader.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    Kill,
    Stop,
}

/// Kills or stops a producer's leader and returns the longest time without an acknowledgement, in milliseconds.
fn gap(bench: &Bench<'_>, fleet: &mut LocalCluster, fault: Fault) -> Result<f64, Failure> {
    make_topic(&mut fleet.client()?, TOPIC, 1)?;
    fleet.await_in_sync(bench, TOPIC)?;
    let writer = KcatProducer::start(&super::load::LoadTarget::bootstrap(fleet), TOPIC)?;
    await_steady_acks(bench, &writer, STEADY_BEFORE_FAULT)?;
    let leader = fleet.partition(TOPIC, 0)?.leader.unwrap_or(1);
    let began = Instant::now();
    match fault {
        Fault::Kill => fleet.kill(leader),
        Fault::Stop => fleet.stop(bench, leader)?,
    }
    pause(STEADY_AFTER_FAULT, &bench.stop)?;
    await_steady_acks(bench, &writer, STEADY_AFTER_FAULT)?;
    Ok(longest_gap(&writer.acknowledged(), began, Instant::now()).as_secs_f64() * 1e3)
}

/// Waits until acknowledgements have arrived steadily for `time`.
fn await_steady_acks(bench: &Bench<'_>, writer: &KcatProducer, time: Duration) -> Result<(), Failure> {
    let end = Instant::now() + RECOVERY_TIMEOUT;
    loop {
        pause(ACK_GAP_MAX, &bench.stop)?;
        let now = Instant::now();
        let since = now.checked_sub(time).unwrap_or(now);
        if longest_gap(&writer.acknowledged(), since, now) <= ACK_GAP_MAX {
            return Ok(());
        }
        if now > end {
            return Err(Failure::timed_out(format!(
                "kcat's records were not acknowledged within {RECOVERY_TIMEOUT:?}"
            )));
        }
    }
}
