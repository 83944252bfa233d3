//! The partition scaling benchmark: on a new broker, creates partitions, writes to each, and restarts after kill -9. It
//! does so with one topic and with several, and reports by which factor the costs grow.

use super::bench::Bench;
use super::broker::{BrokerSetup, Kind, PROBE};
use super::disk::sync_filesystem;
use super::load::{Length, produce};
use super::measure::Measure::{self, *};
use super::plan::{Durability, Produce};
use super::readiness::{client, create, end_offsets};
use super::rows::TINY;
use super::target::Sample;
use kq::api::list_offsets::{ListOffsets, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::wait;
use kq_client::connection::{Kafka, To};
use kq_client::records::offsets::LATEST;
use std::time::{Duration, Instant};

/// Delay between two checks of whether a topic's last partition is open.
const POLL_PAUSE: Duration = Duration::from_millis(5);

/// Each cost, and the metric for its growth.
const GROWTH: [(Measure, Measure); 4] = [
    (LeadersElected, CreateGrowth),
    (WrittenToEach, WriteGrowth),
    (StartKilled, RestartGrowth),
    (PeakMemory, MemoryGrowth),
];

/// Runs the row once. The absolute values are those with `topics` topics of `partitions` partitions each.
///
/// # Errors
/// Fails if the broker or the workload fails, or if a partition has lost its record after the restart.
pub(crate) fn sample(bench: &Bench<'_>, kind: Kind, topics: u32, partitions: u32) -> Result<Sample, Failure> {
    let small = measure(bench, kind, 1, partitions)?;
    Ok(with_growth(&small, measure(bench, kind, topics, partitions)?))
}

fn with_growth(small: &Sample, mut large: Sample) -> Sample {
    for (cost, growth) in GROWTH {
        let values = large.get(&cost).zip(small.get(&cost).filter(|value| **value > 0.0));
        let factor = values.map(|(large, small)| large / small);
        large.extend(factor.map(|factor| (growth, factor)));
    }
    large
}

fn measure(bench: &Bench<'_>, kind: Kind, topics: u32, partitions: u32) -> Result<Sample, Failure> {
    let names: Vec<String> = (0..topics).map(|index| format!("wide-{index}")).collect();
    let ms_since = |began: Instant| began.elapsed().as_secs_f64() * 1e3;
    let setup = BrokerSetup::new(bench, kind, Durability::Synced, "run")?;
    let broker = setup.start(bench, PROBE, 0)?;
    let mut kafka = client(broker.address)?;
    sync_filesystem(&bench.work);

    let began = Instant::now();
    for name in &names {
        kafka.reset_deadline();
        create(&mut kafka, name, partitions)?;
        await_end_offsets(&mut kafka, name, partitions)?;
    }
    let created = ms_since(began);

    // A single connection writes round-robin, so each partition receives exactly one record.
    let plan = Produce { connections: 1, in_flight: 64, partitions, ..TINY };
    let began = Instant::now();
    for name in &names {
        produce(bench, &broker, name, &plan, Length::Records(partitions.into()))?;
    }
    let written = ms_since(began);
    let memory = broker.memory_mib().1;
    drop(broker);

    let began = Instant::now();
    let broker = setup.start(bench, PROBE, 0)?;
    let mut kafka = client(broker.address)?;
    for name in &names {
        if let Some(index) = await_end_offsets(&mut kafka, name, partitions)?.iter().position(|end| *end != 1) {
            let message = format!("after kill -9 of {kind}, {name}-{index} does not contain exactly one record");
            return Err(Failure::new("LOAD", message));
        }
    }
    Ok(Sample::from([
        (LeadersElected, created),
        (WrittenToEach, written),
        (StartKilled, ms_since(began)),
        (PeakMemory, memory.max(broker.memory_mib().1)),
    ]))
}

/// Like [`end_offsets`], but first polls the last partition, which is opened last, at a fixed rate. The client's
/// exponential backoff would round each measured time up by as much as a factor of two.
fn await_end_offsets(kafka: &mut Kafka, topic: &str, partitions: u32) -> Result<Vec<i64>, Failure> {
    kafka.reset_deadline();
    let partition_index = i32::try_from(partitions).unwrap_or(i32::MAX) - 1;
    let last = ListOffsetsPartition { partition_index, timestamp: LATEST, ..Default::default() };
    let topics = vec![ListOffsetsTopic { name: topic.into(), partitions: vec![last] }];
    let request = ListOffsetsRequest { replica_id: -1, topics, timeout_ms: kafka.timeout_ms(), ..Default::default() };
    while Instant::now() < kafka.deadline() {
        let answer = kafka.call::<ListOffsets>(To::Any, &request)?;
        let response = answer.read()?;
        let mut results = response.topics.iter().flat_map(|topic| &topic.partitions);
        if !results.any(|result| ErrorCode::from_code(result.error_code).is_retriable()) {
            break;
        }
        wait::pause(POLL_PAUSE);
    }
    end_offsets(kafka, topic)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn growth_is_the_large_cost_divided_by_the_small_one() {
        let small = Sample::from([(LeadersElected, 10.0), (StartKilled, 4.0), (PeakMemory, 0.0)]);
        let large = Sample::from([(LeadersElected, 150.0), (StartKilled, 32.0), (PeakMemory, 9.0)]);
        let mut expected = large.clone();
        expected.extend([(CreateGrowth, 15.0), (RestartGrowth, 8.0)]);
        assert_eq!(with_growth(&small, large), expected);
    }
}
