//! Consumers of old records fill a leader's link, so its followers lag. The leader is busy, and must not be demoted.

use super::{LIVE_TOPIC, Setup, draw, play};
use crate::scenario::Scenario;
use crate::workloads::consumer::{Backfill, Consumer};
use crate::world::client_conn::AnyClient;
use crate::world::links::Side;
use kq_base::types::Millis;
use std::ops::Range;

const SETUP: Setup = Setup { partitions: &[1], disk_bytes_per_ms: 4_000..16_000, fetch_bytes: 32 << 10 };
const LINK_BYTES_PER_MS: Range<usize> = 800..2_000;
const CONSUMERS: Range<usize> = 10..20;
const CONSUMER_FETCH_BYTES: i32 = 32 << 10;
const OLD_BYTES: usize = 200 << 10;
const BACKFILL_MS: Millis = 4_000;

pub fn backfill(scenario: Scenario) -> Result<(), String> {
    play(scenario, SETUP, |cluster| {
        let link_bytes_per_ms = cluster.limit_links(LINK_BYTES_PER_MS);
        // The producer takes about 9 % of the link, which is more than the share of a follower on the full link.
        cluster.add_heavy_producer(LIVE_TOPIC, 0, link_bytes_per_ms * 4 / 5, None);
        cluster.expect("the old records are not written", |cluster| cluster.acked_bytes(1) >= OLD_BYTES);

        let leader = cluster.leader().unwrap_or(0);
        let backfill = Backfill { end: cluster.log_end(leader), fetch_bytes: CONSUMER_FETCH_BYTES };
        for _ in 0..draw(&cluster.scenario, "consumers", CONSUMERS) {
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
