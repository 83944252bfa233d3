//! Benchmarks with many replicated partitions: leader election time after topic creation and after a broker failure,
//! and idle resource usage.

use super::cluster::LocalCluster;
use crate::compare::bench::Bench;
use crate::compare::broker::Broker;
use crate::compare::child::{check_interrupt, pause};
use crate::compare::load::LoadTarget;
use crate::compare::measure::Measure::*;
use crate::compare::readiness::{client, create};
use crate::compare::target::Sample;
use kq::api::list_offsets::{ListOffsets, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::Failure;
use kq_cli_base::wait::Wait;
use kq_client::connection::{Kafka, To};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

const TOPIC: &str = "wide";
/// Time allowed for all partitions to get a leader.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(120);
/// Interval between checks. Polling faster would add load to the brokers.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Delay between creating the topic and starting a measurement.
const SETTLE_TIME: Duration = Duration::from_secs(5);
/// How long idle brokers are observed. CPU time has a resolution of 10 ms, and they use only a few ticks.
const IDLE_SAMPLE_TIME: Duration = Duration::from_secs(20);
/// The ListOffsets timestamp that selects the latest offset.
const LATEST: i64 = -1;

/// Creates a topic and waits until all its partitions have a leader.
pub(crate) fn measure_creation(bench: &Bench<'_>, fleet: &LocalCluster, partitions: u32) -> Result<Sample, Failure> {
    let began = Instant::now();
    make(bench, fleet, partitions)?;
    Ok(Sample::from([(LeadersElected, began.elapsed().as_secs_f64() * 1e3)]))
}

/// Kills a broker and waits until all partitions have a leader among the remaining brokers.
pub(crate) fn measure_reelection(
    bench: &Bench<'_>,
    fleet: &mut LocalCluster,
    partitions: u32,
) -> Result<Sample, Failure> {
    make(bench, fleet, partitions)?;
    fleet.await_in_sync(bench, TOPIC)?;
    pause(SETTLE_TIME, &bench.stop)?;
    let victim = fleet.partition(TOPIC, 0)?.leader.unwrap_or(1);
    let began = Instant::now();
    fleet.kill(victim);
    await_leaders(bench, fleet, partitions)?;
    Ok(Sample::from([(LeadersReelected, began.elapsed().as_secs_f64() * 1e3)]))
}

/// Measures the memory of empty brokers and their idle CPU usage with `partitions` partitions. Reports the maximum over
/// the brokers.
pub(crate) fn idle(bench: &Bench<'_>, fleet: &LocalCluster, partitions: u32) -> Result<Sample, Failure> {
    pause(Duration::from_secs(1), &bench.stop)?;
    let memory = fleet.up().map(|broker| broker.memory_mib().0).fold(0.0, f64::max);
    make(bench, fleet, partitions)?;
    fleet.await_in_sync(bench, TOPIC)?;
    pause(SETTLE_TIME, &bench.stop)?;
    let before: Vec<f64> = fleet.up().map(Broker::cpu_seconds).collect();
    let began = Instant::now();
    pause(IDLE_SAMPLE_TIME, &bench.stop)?;
    let used = fleet.up().zip(before).map(|(broker, before)| broker.cpu_seconds() - before).fold(0.0, f64::max);
    Ok(Sample::from([(IdleMemory, memory), (IdleCpu, 100.0 * used / began.elapsed().as_secs_f64())]))
}

fn make(bench: &Bench<'_>, fleet: &LocalCluster, partitions: u32) -> Result<(), Failure> {
    create(&mut fleet.client()?, TOPIC, partitions)?;
    await_leaders(bench, fleet, partitions)
}

/// Waits until every running broker reports a live leader for each partition and the leaders serve requests.
fn await_leaders(bench: &Bench<'_>, fleet: &LocalCluster, partitions: u32) -> Result<(), Failure> {
    let up = fleet.ids_up();
    let mut clients = fleet.up().map(|broker| client(broker.bootstrap())).collect::<Result<Vec<Kafka>, Failure>>()?;
    let wait = Wait::every(POLL_INTERVAL).within(ELECTION_TIMEOUT).stop_on(&bench.stop);
    loop {
        let mut led = true;
        for kafka in &mut clients {
            led = led && has_all_leaders(kafka, &up, partitions as usize)?;
        }
        if led && clients.first_mut().is_some_and(|kafka| leaders_answer(kafka).unwrap_or(false)) {
            return Ok(());
        }
        if wait.is_expired() {
            return Err(Failure::timed_out(format!(
                "not all {partitions} partitions had a leader within {ELECTION_TIMEOUT:?}"
            )));
        }
        wait.pause();
        check_interrupt(&bench.stop)?;
    }
}

fn has_all_leaders(kafka: &mut Kafka, up: &[NodeId], partitions: usize) -> Result<bool, Failure> {
    kafka.refresh(&[TOPIC])?;
    let Some(topic) = kafka.cluster.topics.get(TOPIC) else { return Ok(false) };
    let led = |leader: Option<NodeId>| leader.is_some_and(|id| up.contains(&id));
    Ok(topic.partitions.len() == partitions && topic.partitions.iter().all(|partition| led(partition.leader)))
}

/// Whether all leaders answer ListOffsets. A new leader does not return its latest offset until its high watermark has
/// caught up (KIP-207).
fn leaders_answer(kafka: &mut Kafka) -> Result<bool, Failure> {
    let mut wanted: BTreeMap<NodeId, Vec<ListOffsetsPartition>> = BTreeMap::new();
    for partition in &kafka.topic(TOPIC)?.partitions {
        wanted.entry(partition.leader.unwrap_or(-1)).or_default().push(ListOffsetsPartition {
            partition_index: partition.index,
            current_leader_epoch: partition.leader_epoch,
            timestamp: LATEST,
            ..Default::default()
        });
    }
    for (leader, partitions) in wanted {
        let topics = vec![ListOffsetsTopic { name: TOPIC.into(), partitions }];
        let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
        let answer = kafka.call::<ListOffsets>(To::Broker(leader), &request)?;
        let response = answer.read()?;
        if response
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .any(|partition| !ErrorCode::from_code(partition.error_code).is_none())
        {
            return Ok(false);
        }
    }
    Ok(true)
}
