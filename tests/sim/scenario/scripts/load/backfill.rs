//! Consumers of old records fill a leader's link, so its followers lag. The leader is busy, and must not be demoted.

use super::{LIVE_TOPIC, Setup, play};
use crate::scenario::Scenario;
use crate::workloads::consumer::{Backfill, Consumer};
use crate::world::client_conn::AnyClient;
use crate::world::links::{Links, Side};
use kq::types::Millis;

const SETUP: Setup = Setup { partitions: &[1], disk_bytes_per_ms: 8_000, fetch_bytes: 32 << 10 };
const LINK_BYTES_PER_MS: usize = 1_000;
const CONSUMERS: usize = 12;
const CONSUMER_FETCH_BYTES: i32 = 32 << 10;
/// The producer writes about 90 bytes in a millisecond, and a follower's share of the full link is about 70.
const PADDING_BYTES: usize = 800;
const OLD_BYTES: usize = 200 << 10;
const BACKFILL_MS: Millis = 4_000;

pub fn backfill(scenario: Scenario) -> Result<(), String> {
    play(scenario, SETUP, |cluster| {
        cluster.links = Some(Links::new(LINK_BYTES_PER_MS));
        cluster.add_heavy_producer(LIVE_TOPIC, 0, PADDING_BYTES, None);
        cluster.expect("the old records are not written", |cluster| cluster.acked_bytes(1) >= OLD_BYTES);

        let leader = cluster.leader().unwrap_or(0);
        let backfill = Backfill { end: cluster.log_end(leader), fetch_bytes: CONSUMER_FETCH_BYTES };
        for _ in 0..CONSUMERS {
            cluster.add_client(AnyClient::Consumer(Consumer::new(LIVE_TOPIC, 0, true).backfilling(backfill)));
        }

        let heavy_before = cluster.acked_bytes(1);
        let light_before = cluster.acked_bytes(-1);
        cluster.advance(cluster.now + BACKFILL_MS);

        cluster.require_saturation(Side::Egress(leader), BACKFILL_MS / 2);
        cluster.require_load("bytes with acks=1", cluster.acked_bytes(1) - heavy_before, OLD_BYTES / 2);
        cluster.require_load("bytes with acks=all", cluster.acked_bytes(-1) - light_before, 2_000);
    })
}
