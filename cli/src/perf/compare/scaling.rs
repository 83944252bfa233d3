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
use crate::output::failure::Failure;
use std::time::Instant;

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
pub fn sample(bench: &Bench<'_>, kind: Kind, topics: u32, partitions: u32) -> Result<Sample, Failure> {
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
        end_offsets(&mut kafka, name)?;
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
        if let Some(index) = end_offsets(&mut kafka, name)?.iter().position(|end| *end != 1) {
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
