//! A broker returns after a clean stop, and fetches a backlog. That delays the partitions in which it is already in sync.
//! It must not be marked as slow, and must rejoin all ISRs.

use super::{LIVE_TOPIC, Setup, play};
use crate::scenario::Scenario;
use crate::world::Cluster;
use crate::world::links::Side;
use kq_base::types::{Millis, NodeId};
use std::ops::Range;

/// With three partitions, both other brokers lead a part of each topic.
const SETUP: Setup = Setup { partitions: &[3, 3], disk_bytes_per_ms: 2_500..8_000, fetch_bytes: 96 << 10 };
const LINK_BYTES_PER_MS: Range<usize> = 800..2_000;
const PADDING_BYTES: usize = 3_000;
/// The backlog of each partition, which takes about 16 fetches.
const BACKLOG_BYTES: usize = 1_500_000;

pub fn catch_up(scenario: Scenario) -> Result<(), String> {
    play(scenario, SETUP, |cluster| {
        let host = cluster.rng.below(cluster.brokers);
        cluster.hosts[host].stays_down = true;
        cluster.shut_down(host);
        cluster.fill_bulk_topic(PADDING_BYTES, BACKLOG_BYTES);

        // A follower with slow fetches reaches the high watermark only during a pause of the producers.
        cluster.busy = false;
        cluster.await_idle();
        let link_bytes_per_ms = cluster.limit_links(LINK_BYTES_PER_MS);
        cluster.hosts[host].stays_down = false;
        cluster.start(host);
        cluster.expect("the broker does not rejoin the live topic's ISRs", |cluster| is_in_live_isrs(cluster, host));

        cluster.busy = true;
        cluster.await_service("after the broker has returned");
        cluster.expect("the broker does not rejoin all ISRs", |cluster| {
            cluster.invariants.last().is_some_and(|seen| seen.in_sync)
        });
        // This is a third of the time that the whole backlog needs on the link.
        cluster.require_saturation(Side::Ingress(host), (BACKLOG_BYTES / link_bytes_per_ms) as Millis);
    })
}

fn is_in_live_isrs(cluster: &Cluster, host: usize) -> bool {
    let id = cluster.partition().0;
    (0..cluster.topics[LIVE_TOPIC].partitions).all(|partition| {
        cluster.invariants.observed((id, partition)).is_some_and(|seen| seen.isr.contains(&(host as NodeId + 1)))
    })
}
