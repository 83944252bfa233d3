//! The topics and producers of an ordinary cluster. Each partition with a load has one producer.

use super::hardware::Hardware;
use super::{bytes, ms};
use crate::checks::oracle::Cleanup;
use crate::operators::admin::Admin;
use crate::rng::Rng;
use crate::workloads::client::Purpose;
use crate::workloads::producer::{Producer, Schedule};
use crate::workloads::topic;
use crate::world::Cluster;
use crate::world::client_conn::AnyClient;
use kq_base::types::Millis;

const REPLICAS_MAX: usize = 5;
const LIGHT_INTERVAL_MS: Millis = ms(500);
const STEADY_INTERVAL_MS: Millis = ms(100);
const LARGEST_BATCH_BYTES: usize = bytes(1_000_000);
const IDLE_PARTITIONS: i32 = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Idle,
    Light,
    Steady,
    Bulk,
}

/// The load of one topic.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    pub kind: Kind,
    partitions: i32,
    pub replicas: usize,
    pub min_isr: usize,
    acks: i16,
    batch_bytes: usize,
}

impl Load {
    fn draw(kind: Kind, partitions: usize, brokers: usize, rng: &mut Rng) -> Load {
        let replicas_max = brokers.min(REPLICAS_MAX);
        let any_replicas = 1 + rng.below(replicas_max);
        let replicas = *rng.pick(&[any_replicas, any_replicas, 3, replicas_max]);
        let any_min_isr = 1 + rng.below(replicas);
        let min_isr = *rng.pick(&[any_min_isr, replicas / 2 + 1]);
        let acks = if kind != Kind::Light && rng.one_in(2) { 1 } else { -1 };
        Load { kind, partitions: partitions as i32, replicas, min_isr, acks, batch_bytes: 0 }
    }

    /// Sets the batches of a steady load, so that it takes about this part of the slowest disk.
    fn taking_percent(self, percent: usize, hardware: &Hardware) -> Load {
        let slowest = hardware.slowest_disk();
        let replicas_per_broker = (self.partitions as usize * self.replicas).div_ceil(hardware.brokers());
        Load { batch_bytes: slowest * percent / 100 * STEADY_INTERVAL_MS as usize / replicas_per_broker, ..self }
    }
}

/// The first topic has a light load.
pub fn draw_mix(hardware: &Hardware, rng: &mut Rng) -> Vec<Load> {
    let brokers = hardware.brokers();
    let mut loads = vec![
        Load::draw(Kind::Light, 3, brokers, rng),
        Load::draw(Kind::Light, 3, brokers, rng),
        Load::draw(Kind::Idle, IDLE_PARTITIONS as usize, brokers, rng),
    ];
    let has_bulk = !rng.one_in(6);
    if !has_bulk || rng.one_in(3) {
        loads.push(Load::draw(Kind::Steady, 3, brokers, rng).taking_percent(10 + rng.below(20_usize), hardware));
    }
    if has_bulk {
        // No broker has more of the job's replicas than another one that has any.
        let partitions = *rng.pick(&[1, brokers, brokers]);
        // With smaller batches, a lone producer's requests in flight would be the bottleneck.
        let batch_bytes = LARGEST_BATCH_BYTES / if partitions == 1 { 1 } else { 1 + rng.below(4_usize) };
        loads.push(Load { batch_bytes, ..Load::draw(Kind::Bulk, partitions, brokers, rng) });
    }
    loads
}

pub fn steady_and_idle(hardware: &Hardware) -> Vec<Load> {
    let idle =
        Load { kind: Kind::Idle, partitions: IDLE_PARTITIONS, replicas: 3, min_isr: 2, acks: -1, batch_bytes: 0 };
    vec![Load { kind: Kind::Steady, ..idle }.taking_percent(55, hardware), idle]
}

pub fn light_and_bulk(hardware: &Hardware, rng: &mut Rng) -> Vec<Load> {
    let partitions = hardware.brokers() as i32;
    let light = Load { kind: Kind::Light, partitions, replicas: 3, min_isr: 2, acks: -1, batch_bytes: 0 };
    let batch_bytes = LARGEST_BATCH_BYTES / (1 + rng.below(4_usize));
    vec![light, Load { kind: Kind::Bulk, acks: *rng.pick(&[1, -1]), batch_bytes, ..light }]
}

pub fn add_topics(cluster: &mut Cluster, loads: &[Load]) {
    for (index, load) in loads.iter().enumerate() {
        let name = format!("topic-{index}");
        let mut topic = topic(&cluster.scenario, &name, Purpose::Records, load.partitions, Cleanup::Delete);
        topic.replicas = load.replicas as i16;
        topic.configs.push(("min.insync.replicas", load.min_isr.to_string()));
        topic.use_large_segments();
        cluster.add_topic(topic);
    }
    cluster.add_client(AnyClient::Admin(Admin::default()));
}

/// The topic index and the partition of each partition that has a load.
fn loaded_partitions(loads: &[Load]) -> impl Iterator<Item = (usize, i32)> {
    let loaded = loads.iter().enumerate().filter(|(_, load)| load.kind != Kind::Idle);
    loaded.flat_map(|(topic, load)| (0..load.partitions).map(move |partition| (topic, partition)))
}

pub fn start(cluster: &mut Cluster, loads: &[Load]) {
    for (topic, partition) in loaded_partitions(loads) {
        let Load { kind, acks, batch_bytes, .. } = loads[topic];
        let id = cluster.producer_number();
        let mut producer = match acks {
            -1 => Producer::idempotent(id, topic, partition),
            _ => Producer::plain(id, topic, partition, acks),
        };
        let interval_ms = match kind {
            Kind::Light => LIGHT_INTERVAL_MS,
            Kind::Steady => STEADY_INTERVAL_MS,
            Kind::Bulk | Kind::Idle => 0,
        };
        // The producer has found its leader by then.
        let due_at = cluster.now + ms(1_000) + cluster.rng.below(interval_ms);
        producer.schedule = Some(Schedule { interval_ms, catches_up: kind == Kind::Steady, due_at, waits: Vec::new() });
        producer.padding_bytes = batch_bytes;
        producer.keys = Some(1);
        cluster.add_client(AnyClient::Producer(producer));
    }
}

/// Makes all producers light, and adds the clients that commit and read the last records.
pub fn prepare_final_checks(cluster: &mut Cluster, loads: &[Load]) {
    for conn in &mut cluster.clients {
        if let AnyClient::Producer(producer) = &mut conn.client {
            producer.schedule = None;
            producer.padding_bytes = 0;
        }
    }
    loaded_partitions(loads).for_each(|(topic, partition)| cluster.add_producers(topic, partition));
}
