//! A broker restarts or hangs under a heavy `acks=1` load.

use super::handover::restart_leader;
use super::{BULK_TOPIC, LIVE_TOPIC, Setup, draw, play};
use crate::scenario::Scenario;
use crate::workloads::producer::{Producer, Schedule};
use crate::world::Cluster;
use crate::world::client_conn::AnyClient;
use kq_base::types::Millis;
use std::ops::Range;

/// Either may be the bottleneck. A leader sends each byte twice, and flow control is sized for links of at least 3 MB/s.
const DISK_BYTES_PER_MS: Range<usize> = 1_500..5_000;
const LINK_BYTES_PER_MS: Range<usize> = 3_000..8_000;
const FETCH_BYTES: i64 = 96 << 10;
/// A producer offers 1 to 3 KB in a millisecond, and its batches fit in a fetch.
const PADDING_BYTES: Range<usize> = 12 << 10..30 << 10;
const PRODUCERS_PER_PARTITION: usize = 3;
const LOAD_MS: Range<usize> = 800..2_000;
const DOWN_MS: Range<usize> = 200..600;
/// The time in which a broker must be back in the ISRs, as a multiple of its absence. Producers that give it half of the
/// bandwidth need the factor one, and the rest covers its start and the measurement.
const REJOIN_FACTOR: Millis = 10;
/// Shorter than a session.
const HUNG_MS: Millis = 500;
/// The producer sends at fixed times, so that its rate in so short a span is no matter of chance.
const HUNG_INTERVAL_MS: Millis = 10;

fn add_load(cluster: &mut Cluster, topic: usize) {
    cluster.limit_links(LINK_BYTES_PER_MS);
    let padding_bytes = draw(&cluster.scenario, "padding", PADDING_BYTES);
    for partition in 0..cluster.topics[topic].partitions {
        for _ in 0..PRODUCERS_PER_PARTITION {
            cluster.add_heavy_producer(topic, partition, padding_bytes, None);
        }
    }
    let load_ms = draw(&cluster.scenario, "load", LOAD_MS);
    cluster.advance(cluster.now + load_ms as Millis);
    cluster.require_load("bytes with acks=1", cluster.acked_bytes(1), load_ms * DISK_BYTES_PER_MS.start / 3);
}

/// The followers must be close enough behind that a clean stop loses nothing.
pub fn full_stop(scenario: Scenario) -> Result<(), String> {
    let setup = Setup { partitions: &[1], disk_bytes_per_ms: DISK_BYTES_PER_MS, fetch_bytes: FETCH_BYTES };
    play(scenario, setup, |cluster| {
        add_load(cluster, LIVE_TOPIC);
        let leader = cluster.leader().unwrap_or(0);
        restart_leader(cluster, leader);
    })
}

/// The broker must gain on the leaders, although the producers would use all of its bandwidth.
pub fn busy_rejoin(scenario: Scenario) -> Result<(), String> {
    let setup = Setup { partitions: &[1, 3], disk_bytes_per_ms: DISK_BYTES_PER_MS, fetch_bytes: FETCH_BYTES };
    play(scenario, setup, |cluster| {
        add_load(cluster, BULK_TOPIC);
        let host = cluster.rng.below(cluster.brokers);
        let stopped_at = cluster.now;
        cluster.hosts[host].stays_down = true;
        cluster.shut_down(host);
        cluster.advance(cluster.now + draw(&cluster.scenario, "down", DOWN_MS) as Millis);
        cluster.hosts[host].stays_down = false;
        cluster.start(host);

        let started_at = cluster.now;
        let limit_ms = REJOIN_FACTOR * (cluster.now - stopped_at);
        let is_whole = |it: &mut Cluster| it.invariants.last().is_some_and(|it| it.in_sync && it.asked_at > started_at);
        if cluster.advance_until(limit_ms, is_whole) {
            return;
        }
        let broken = cluster.invariants.broken().to_owned();
        cluster.oracle.violated(format!("the broker does not rejoin in time: after {limit_ms} ms, {broken}"));
    })
}

/// A follower hangs. Until it leaves the ISR, that must not slow down the `acks=1` producers.
pub fn hung_follower(scenario: Scenario) -> Result<(), String> {
    let setup = Setup { partitions: &[1], disk_bytes_per_ms: 8_000..16_000, fetch_bytes: FETCH_BYTES };
    play(scenario, setup, |cluster| {
        cluster.oracle.is_fault_free = false;
        let mut producer = Producer::plain(cluster.producer_number(), LIVE_TOPIC, 0, 1);
        producer.padding_bytes = draw(&cluster.scenario, "padding", PADDING_BYTES);
        producer.schedule = Some(Schedule { interval_ms: HUNG_INTERVAL_MS, ..Schedule::default() });
        cluster.add_client(AnyClient::Producer(producer));
        cluster.advance(cluster.now + draw(&cluster.scenario, "load", LOAD_MS) as Millis);
        let bytes_in_span = |cluster: &mut Cluster| {
            let before = cluster.acked_bytes(1);
            cluster.advance(cluster.now + HUNG_MS);
            cluster.acked_bytes(1) - before
        };
        let usual_bytes = bytes_in_span(cluster);

        let follower = (cluster.leader().unwrap_or(0) + 1) % cluster.brokers;
        cluster.pause(follower, HUNG_MS);
        let bytes = bytes_in_span(cluster);
        if bytes < usual_bytes * 2 / 3 {
            let what = format!("a hung follower leaves acks=1 less than two thirds: {bytes} of {usual_bytes} bytes");
            cluster.oracle.violated(what);
        }
    })
}
