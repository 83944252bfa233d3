//! Load without any fault, on devices of limited bandwidth. No acknowledged record may be lost, even with `acks=1`, and
//! no broker or directory may be marked automatically. Each seed draws its loads, volumes and links from ranges.

mod backfill;
mod bulk_load;
mod catch_up;
mod handover;
pub mod ordinary;
mod saturation;

pub use backfill::backfill;
pub use bulk_load::bulk_load;
pub use catch_up::catch_up;
pub use handover::{cluster_stop, handover};
pub use saturation::{busy_rejoin, full_stop, hung_follower};

use crate::checks::oracle::Cleanup;
use crate::operators::admin::Admin;
use crate::scenario::Scenario;
use crate::workloads::client::Purpose;
use crate::workloads::producer::Producer;
use crate::workloads::topic;
use crate::world::client_conn::AnyClient;
use crate::world::links::{Links, Side};
use crate::world::{Cluster, FOREVER_MS};
use kq_base::types::Millis;
use std::ops::Range;

/// The factor by which timers are slower. The stall timeout is then 1,500 ms, far above the fraction of a second that a
/// sync may take under load. A session lasts 900 ms, and a producer sends about two records every 20 ms.
pub const PACE: Millis = 5;
/// The topic whose partitions each have a consumer and a light `acks=all` producer.
const LIVE_TOPIC: usize = 0;
/// The topic that has only `acks=1` producers during the load.
const BULK_TOPIC: usize = 1;
/// Only the script changes leaders.
const SETTINGS: &str = "self.healing.enable=true\nauto.leader.rebalance.enable=false\n";

struct Setup {
    /// The number of partitions of the live topic and, if there is one, of the bulk topic.
    partitions: &'static [i32],
    disk_bytes_per_ms: Range<usize>,
    /// `replica.fetch.max.bytes`, scaled down with the links so that a response arrives within a session timeout.
    fetch_bytes: i64,
}

fn draw(scenario: &Scenario, name: &str, range: Range<usize>) -> usize {
    range.start + scenario.stream(name).below(range.len())
}

/// Runs a script while the live topic's clients are busy, and ends with the usual checks.
fn play(mut scenario: Scenario, setup: Setup, script: impl FnOnce(&mut Cluster)) -> Result<(), String> {
    scenario.settings.insert("replica.fetch.max.bytes", setup.fetch_bytes);
    scenario.settings.insert("log.roll.ms", FOREVER_MS);
    let disk_bytes_per_ms = draw(&scenario, "disk", setup.disk_bytes_per_ms) as u64;
    let mut cluster = Cluster::new(scenario);
    cluster.oracle.is_fault_free = true;
    for host in &mut cluster.hosts {
        host.disk_bytes_per_ms = Some(disk_bytes_per_ms);
    }

    for (index, &partitions) in setup.partitions.iter().enumerate() {
        let name = format!("topic-{index}");
        cluster.add_topic(topic(&cluster.scenario, &name, Purpose::Records, partitions, Cleanup::Delete));
        cluster.topics[index].use_large_segments();
    }
    cluster.add_client(AnyClient::Admin(Admin::default()));
    cluster.add_light_clients(LIVE_TOPIC);

    super::run(cluster, SETTINGS, |cluster| {
        cluster.expect("a topic is not created", |cluster| cluster.topics.iter().all(|topic| topic.id.is_some()));
        cluster.await_whole();
        cluster.busy = true;
        script(cluster);
        cluster.end_load();
        // The final checks write with `acks=all` behind all other records, which are then committed.
        if cluster.topics.len() > BULK_TOPIC {
            cluster.add_light_clients(BULK_TOPIC);
        }
    })
}

impl Cluster {
    fn add_light_clients(&mut self, topic: usize) {
        for partition in 0..self.topics[topic].partitions {
            self.add_producers(topic, partition);
        }
    }

    /// Returns the bandwidth of each side in bytes per millisecond.
    fn limit_links(&mut self, range: Range<usize>) -> usize {
        let bytes_per_ms = draw(&self.scenario, "link", range);
        self.links = Some(Links::new(vec![bytes_per_ms; self.hosts.len()]));
        bytes_per_ms
    }

    /// Adds an `acks=1` producer of padded records.
    fn add_heavy_producer(&mut self, topic: usize, partition: i32, padding_bytes: usize, total_bytes: Option<usize>) {
        let mut producer = Producer::plain(self.producer_number(), topic, partition, 1);
        producer.padding_bytes = padding_bytes;
        producer.total_bytes = total_bytes;
        self.add_client(AnyClient::Producer(producer));
    }

    /// The bytes that were acknowledged to all producers with these `acks`.
    pub(in crate::scenario::scripts) fn acked_bytes(&self, acks: i16) -> usize {
        let counts = self.clients.iter().map(|conn| match &conn.client {
            AnyClient::Producer(producer) if producer.acks == acks => producer.acked_bytes,
            _ => 0,
        });
        counts.sum()
    }

    /// Writes this many bytes to each partition of the bulk topic. It is called once in a run.
    fn fill_bulk_topic(&mut self, padding_bytes: usize, partition_bytes: usize) {
        for partition in 0..self.topics[BULK_TOPIC].partitions {
            self.add_heavy_producer(BULK_TOPIC, partition, padding_bytes, Some(partition_bytes));
        }
        let total_bytes = partition_bytes * self.topics[BULK_TOPIC].partitions as usize;
        self.expect("the bulk producers do not finish", |cluster| cluster.acked_bytes(1) >= total_bytes);
    }

    /// Fails a run whose load was too light to show anything.
    fn require_load(&mut self, measure: &str, found: usize, min: usize) {
        if found < min {
            self.oracle.violated(format!("the load was too light: {found} {measure}, expected at least {min}"));
        }
    }

    fn require_saturation(&mut self, side: Side, ms_min: Millis) {
        let ms = self.links.as_ref().expect("the links are limited").saturated_ms(side);
        self.require_load("ms with a full link", ms as usize, ms_min as usize);
    }

    fn end_load(&mut self) {
        self.busy = false;
        self.await_idle();
        // On a limited link, the large fetches of the final read would time out.
        if let Some(links) = &mut self.links {
            links.bytes_per_ms.fill(usize::MAX);
        }

        // A late health report may still cause a mark.
        self.advance(self.now + self.scenario.settings["log.dir.stall.timeout.ms"]);
        self.await_whole();
    }
}
