//! The three-broker comparison. Each run starts a cluster, runs the row's workload and stops the cluster. The exception
//! is Kafka under produce load: it takes minutes to warm up, so one cluster is reused and sits idle during kqd's runs.

mod fleet;
mod kcat;
mod members;
pub mod rows;
mod wide;

pub use fleet::{BROKERS, Fleet};

use super::Bench;
use super::broker::{Broker, Kind};
use super::child::pause;
use super::disk::{settle, warm};
use super::load::{Length, produce};
use super::measure::Measure::*;
use super::plan::{Produce, Promise, Together};
use super::serving::{make_topic, with_new_topic};
use super::target::Sample;
use super::warm_up::warm_up_producing;
use crate::failure::Failure;
use kcat::{Writer, longest_gap};
use std::time::{Duration, Instant};

const TOPIC: &str = "compare";
/// How long the producer writes before the fault is injected.
const BEFORE: Duration = Duration::from_secs(3);
/// How long acknowledgements must arrive steadily after the fault for the outage to be over.
const AFTER: Duration = Duration::from_secs(2);
/// Longest interval between acknowledgements that still counts as steady.
const FLOW: Duration = Duration::from_millis(250);
/// Time allowed for acknowledgements to resume.
const PATIENCE: Duration = Duration::from_secs(60);

/// Runs the row once. `jvms` holds the Kafka cluster that is reused between produce runs.
///
/// # Errors
/// Fails if a broker or the workload fails.
pub fn sample(bench: &Bench<'_>, kind: Kind, work: Together, jvms: &mut Option<Fleet>) -> Result<Sample, Failure> {
    let cached = || Fleet::start(bench, kind, Promise::PageCache);
    if !matches!(work, Together::Produce(..)) {
        *jvms = None;
    }
    match work {
        Together::Produce(plan, promise) if kind == Kind::Kqd => {
            produced(bench, &Fleet::start(bench, kind, promise)?, &plan)
        }
        // Kafka always runs with its default durability.
        Together::Produce(plan, _) => {
            let fleet = jvms.take().map_or_else(cached, Ok)?;
            let sample = produced(bench, &fleet, &plan)?;
            *jvms = Some(fleet);
            Ok(sample)
        }
        Together::Gap => {
            let killed = gap(bench, &mut cached()?, Fault::Kill)?;
            let stopped = gap(bench, &mut cached()?, Fault::Stop)?;
            Ok(Sample::from([(GapKilled, killed), (GapStopped, stopped)]))
        }
        Together::Coordinator(members) => members::pause_of(bench, &mut cached()?, members),
        Together::Start => Ok(Sample::from([(StartEmpty, cached()?.started.as_secs_f64() * 1e3)])),
        Together::Created(partitions) => wide::created(bench, &cached()?, partitions),
        Together::LedAgain(partitions) => wide::led_again(bench, &mut cached()?, partitions),
        Together::Idle(partitions) => wide::idle(bench, &cached()?, partitions),
    }
}

fn produced(bench: &Bench<'_>, fleet: &Fleet, plan: &Produce) -> Result<Sample, Failure> {
    warm_up_producing(bench, fleet, plan)?;
    let mut sample = with_new_topic(bench, fleet, plan.partitions, |topic| {
        fleet.await_in_sync(bench, topic)?;
        settle(&bench.work);
        warm(&bench.work, bench.warm_bytes, &bench.stop)?;
        produce(bench, fleet, topic, plan, Length::Time(bench.seconds))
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
fn gap(bench: &Bench<'_>, fleet: &mut Fleet, fault: Fault) -> Result<f64, Failure> {
    make_topic(&mut fleet.client()?, TOPIC, 1)?;
    fleet.await_in_sync(bench, TOPIC)?;
    let writer = Writer::start(&super::load::Loaded::bootstrap(fleet), TOPIC)?;
    flows(bench, &writer, BEFORE)?;
    let leader = fleet.partition(TOPIC, 0)?.leader.unwrap_or(1);
    let began = Instant::now();
    match fault {
        Fault::Kill => fleet.kill(leader),
        Fault::Stop => fleet.stop(bench, leader)?,
    }
    pause(AFTER, &bench.stop)?;
    flows(bench, &writer, AFTER)?;
    Ok(longest_gap(&writer.acknowledged(), began, Instant::now()).as_secs_f64() * 1e3)
}

/// Waits until acknowledgements have arrived steadily for `time`.
fn flows(bench: &Bench<'_>, writer: &Writer, time: Duration) -> Result<(), Failure> {
    let end = Instant::now() + PATIENCE;
    loop {
        pause(FLOW, &bench.stop)?;
        let now = Instant::now();
        let since = now.checked_sub(time).unwrap_or(now);
        if longest_gap(&writer.acknowledged(), since, now) <= FLOW {
            return Ok(());
        }
        if now > end {
            return Err(Failure::timed_out(format!("kcat's records were not acknowledged within {PATIENCE:?}")));
        }
    }
}
