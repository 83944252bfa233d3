//! An `acks=1` producer writes faster than the disk syncs. The disk is busy, and must not count as stalled.

use super::{Setup, draw, play};
use crate::scenario::Scenario;
use crate::world::Cluster;
use std::ops::Range;

/// The disk syncs 3 MB in a stall timeout at most.
const SETUP: Setup = Setup { partitions: &[1, 1], disk_bytes_per_ms: 1_000..2_000, fetch_bytes: 256 << 10 };
/// The producer offers at least three times the disk's bandwidth.
const PADDING_BYTES: Range<usize> = 64 << 10..96 << 10;
/// Unless the producer is slowed down, each sync is three times as large as the last, and one exceeds 3 MB.
const TOTAL_BYTES: usize = 9 << 20;

pub fn bulk_load(scenario: Scenario) -> Result<(), String> {
    play(scenario, SETUP, |cluster| {
        let started_at = cluster.now;
        let busy_before_ms = busiest_disk_ms(cluster);
        let light_before = cluster.acked_bytes(-1);

        cluster.fill_bulk_topic(draw(&cluster.scenario, "padding", PADDING_BYTES), TOTAL_BYTES);
        let load_ms = (cluster.now - started_at) as usize;
        let busy_ms = busiest_disk_ms(cluster).saturating_sub(busy_before_ms);

        // The last syncs are the longest.
        cluster.advance(cluster.now + 2 * cluster.scenario.settings["log.dir.stall.timeout.ms"]);
        cluster.require_load("ms with a busy disk", busy_ms, load_ms / 2);
        cluster.require_load("bytes with acks=all", cluster.acked_bytes(-1) - light_before, 2_000);
    })
}

/// The longest total time that any disk has spent on syncing bytes.
fn busiest_disk_ms(cluster: &Cluster) -> usize {
    let volumes = cluster.processes().flat_map(|(_, process)| process.store.manager.disks());
    volumes.map(|volume| volume.transfer_us() as usize / 1_000).max().unwrap_or(0)
}
