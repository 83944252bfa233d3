//! Every replica is damaged, but every batch keeps an intact copy. The replicas must repair each other while nodes fail.

use super::{NODES, one_partition, run};
use crate::faults::DelicateState;
use crate::rng::Rng;
use crate::scenario::Scenario;
use crate::world::host::Host;
use kq_base::record::{HEADER_BYTES, batches};
use kq_base::types::Offset;
use kq_log::checkpoint::{RECOVERY_POINTS, read_offsets};
use std::ops::Range;

const TOPIC: &str = "topic-0";
const RANGES_MAX: usize = 2 * NODES;
/// The most batches in a damaged range, and between two of them.
const RANGE_BATCHES_MAX: usize = 3;
/// Enough batches for all ranges.
const BATCHES_MIN: usize = 2 * RANGES_MAX * RANGE_BATCHES_MAX;

/// The place of a batch's records on a host.
struct BatchLocation {
    dir: usize,
    path: String,
    records: Range<usize>,
}

pub fn scattered_damage(scenario: Scenario) -> Result<(), String> {
    let mut rng = scenario.stream("scattered damage");
    run(one_partition(scenario), "", |cluster| {
        cluster.busy = true;
        cluster.expect("too few segments are closed and checkpointed", |cluster| {
            cluster.hosts[..NODES].iter().all(|host| closed_batches(host).len() >= BATCHES_MIN)
        });
        if cluster.result().is_err() {
            return;
        }

        // The logs are equal and nothing is deleted, so an index stands for the same batch on every replica.
        let locations: Vec<_> = cluster.hosts[..NODES].iter().map(closed_batches).collect();
        for (h, range) in draw_ranges(&mut rng) {
            cluster.trace(|| format!("fault: the batches {range:?} are damaged on n{}", h + 1));
            for location in &locations[h][range] {
                damage(&mut cluster.hosts[h], location, &mut rng);
            }
        }

        // No replica has lost its log end, so any node may fail, unlike after a destructive fault.
        cluster.inject_only_in(DelicateState::Repair);
        cluster.start_faults();
        cluster.write_for(cluster.scenario.settings["log.scrub.interval.ms"] + cluster.scenario.faults_for_ms);
    })
}

/// Hosts with ranges of batch indexes. Each host has a range, and a range is on two hosts at most.
fn draw_ranges(rng: &mut Rng) -> Vec<(usize, Range<usize>)> {
    let count = NODES + rng.below(RANGES_MAX - NODES + 1);
    let mut ranges = Vec::new();
    let mut start = rng.below(RANGE_BATCHES_MAX);
    for index in 0..count {
        let end = start + 1 + rng.below(RANGE_BATCHES_MAX);
        ranges.push((index % NODES, start..end));
        if rng.one_in(2) {
            ranges.push(((index + 1) % NODES, start..end));
        }
        // Adjacent ranges would merge into one that may have no single source.
        start = end + 1 + rng.below(RANGE_BATCHES_MAX);
    }
    ranges
}

/// The batches of the closed segments below the recovery point, in order. Recovery would take later damage for a torn
/// write, and truncate the intact copies of other ranges with it.
fn closed_batches(host: &Host) -> Vec<BatchLocation> {
    let prefix = format!("{TOPIC}-0/");
    let base_of = |path: &str| path.strip_prefix(&prefix)?.strip_suffix(".log")?.parse::<Offset>().ok();

    let mut locations = Vec::new();
    for (dir, disk) in host.disks.iter().enumerate() {
        let points = read_offsets(disk, RECOVERY_POINTS).expect("a working disk");
        let Some(&point) = points.get(&(TOPIC.to_owned(), 0)) else { continue };

        let mut segments = disk.image();
        segments.retain(|path, _| base_of(path).is_some_and(|base| base < point));
        segments.pop_last();
        for (path, bytes) in &segments {
            let mut start = 0;
            for (_, batch) in batches(bytes).map_while(Result::ok) {
                let end = start + batch.len();
                locations.push(BatchLocation { dir, path: path.clone(), records: start + HEADER_BYTES..end });
                start = end;
            }
        }
    }
    locations
}

fn damage(host: &mut Host, location: &BatchLocation, rng: &mut Rng) {
    let at = location.records.start + rng.below(location.records.len());
    host.disks[location.dir].tamper(&location.path, |bytes| bytes[at] ^= 1_u8 << rng.below(8_u8));
    host.has_lost_data = true;
}
