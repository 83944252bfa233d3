//! A share group (KIP-932): producers fill one topic, and share consumers drain it. It may have a dead-letter topic
//! (KIP-1191), a back-off, a delay and order by key.

mod admin;
mod consumer;
mod member;

pub use admin::ShareAdmin;
pub use consumer::ShareConsumer;
pub use member::ShareMember;

use super::client::Purpose;
use super::producer::Producer;
use super::topic;
use crate::checks::invariants::from;
use crate::checks::oracle::Cleanup;
use crate::checks::oracle::shares::waits::WaitSettings;
use crate::checks::oracle::shares::{LeaderView, Tenure};
use crate::coverage;
use crate::rng::Rng;
use crate::scenario::Part;
use crate::world::Cluster;
use crate::world::client_conn::AnyClient;
use crate::world::storage::Content;
use kq_base::record::decode;
use kq_base::types::{Millis, Offset, Partition, TopicId};
use std::collections::{BTreeMap, BTreeSet};

pub const GROUP: &str = "workers";
const DEAD_LETTER_TOPIC: &str = "dlq.workers";
/// Time limit for the lag to reach 0 after the producers have stopped, in milliseconds.
const DRAIN_MS_MAX: Millis = 20_000;

/// Turns at least one setting on.
fn wait_settings(rng: &mut Rng) -> WaitSettings {
    let bits = 1 + rng.below(7_u8);
    // Short waits double several times in a run, and long ones outlast a failover.
    let (backoff_ms, backoff_max_ms): (Millis, Millis) =
        if bits & 1 == 0 { (0, 0) } else { *rng.pick(&[(10, 100), (60, 400), (400, 1_000), (800, 800)]) };
    let delay_ms = if bits & 2 == 0 { 0 } else { 20 + rng.below(300_i64) };
    WaitSettings { backoff_ms, backoff_max_ms, delay_ms, orders_by_key: bits & 4 != 0 }
}

impl Cluster {
    pub fn add_share_group(&mut self) {
        let scenario = self.scenario.clone();
        let mut rng = self.scenario.stream(Part::ShareGroup);
        let index = self.topics.len();
        let partitions = if rng.one_in(4) { 2 } else { 1 };
        let stalls = rng.one_in(4);
        let mut queue = topic(&scenario, "jobs", Purpose::Queue, partitions, Cleanup::Delete);
        let mut keys = None;
        if scenario.has(Part::WaitingRecords) {
            let mut rng = scenario.stream(Part::WaitingRecords);
            self.oracle.shares.waits.settings = wait_settings(&mut rng);
            keys = Some(4 + rng.below(12_usize));
            queue.configs.extend((!rng.one_in(3)).then(|| ("message.timestamp.type", "LogAppendTime".to_owned())));
        }
        self.add_topic(queue);
        if scenario.has(Part::DeadLetters) {
            self.add_topic(topic(&scenario, DEAD_LETTER_TOPIC, Purpose::DeadLetters, 1, Cleanup::Delete));
        }
        self.oracle.shares.delivery_limit = scenario.settings["group.share.delivery.count.limit"] as i16;
        self.add_client(AnyClient::ShareAdmin(ShareAdmin::default()));
        self.add_client(AnyClient::ShareMember(ShareMember::default()));
        for partition in 0..partitions {
            for _ in 0..2 {
                let mut producer = Producer::plain(self.producer_number(), index, partition, -1);
                producer.keys = keys;
                self.add_client(AnyClient::Producer(producer));
            }
            for _ in 0..2 + rng.below(3) {
                let version = if rng.one_in(3) { 1 } else { 2 };
                let consumer = ShareConsumer::new(self.clients.len(), (index, partition), version, stalls);
                self.add_client(AnyClient::ShareConsumer(consumer));
            }
        }
    }

    /// The id and the number of partitions of the queue, once it exists, and whether it is tiered.
    fn queue(&self) -> Option<(TopicId, Partition, bool)> {
        let queue = self.topics.iter().find(|topic| topic.purpose == Purpose::Queue)?;
        Some((queue.id?, queue.partitions, queue.is_tiered()))
    }

    /// Reports to the oracle what share consumers cannot see: the log start offsets, and their leaders' tenures.
    pub fn observe_share_leaders(&mut self) {
        let Some((topic_id, partitions, is_tiered)) = self.queue() else { return };
        // A tiered topic keeps its records in the bucket.
        for process in self.hosts.iter().filter_map(|host| host.process.as_ref()).filter(|_| !is_tiered) {
            for partition in 0..partitions {
                let start = process.store.offsets((topic_id, partition)).map_or(0, |offsets| offsets.start);
                self.oracle.shares.observe_log_start(partition, start);
            }
        }
        let mut leaders = BTreeMap::new();
        for (id, conn) in &self.conns {
            let host = &self.hosts[conn.server];
            if let Some(index) = conn.client()
                && let AnyClient::ShareConsumer(consumer) = &self.clients[index].client
                && let Some(process) = &host.process
                && let Some((leader_epoch, log_generation)) =
                    process.node.status().leadership(topic_id, consumer.partition)
            {
                let incarnation = host.incarnation;
                let unloads = process.share_unloads;
                let tenure = Tenure { host: conn.server, incarnation, leader_epoch, log_generation, unloads };
                leaders.insert(*id, LeaderView { tenure, clock: self.now + host.skew_ms, is_open: conn.is_accepted() });
            }
        }
        self.oracle.shares.observe_leaders(self.now, leaders);
    }

    /// Waits until the share group has no lag, and checks that it has skipped no record.
    pub fn drain_share_group(&mut self) {
        let Some((topic_id, partitions, _)) = self.queue() else { return };
        let started_at = self.now;
        let is_drained = |cluster: &mut Cluster| {
            let mut clients = cluster.clients.iter().map(|connection| &connection.client);
            clients.any(|client| matches!(client, AnyClient::ShareAdmin(admin) if admin.drained_at > started_at))
        };
        if !self.advance_until(DRAIN_MS_MAX, is_drained) {
            let last = self.last_share_responses();
            return self.oracle.violated(format!("the lag is not 0 {DRAIN_MS_MAX} ms after the last write: {last}"));
        }
        self.oracle.shares.is_drained = true;
        self.observe_share_leaders();
        for partition in 0..partitions {
            let result = self.oracle.check_share_progress((topic_id, partition), Offset::MAX);
            self.oracle.check_result("the final lag is 0", result);
        }
    }

    fn last_share_responses(&self) -> String {
        let last = self.clients.iter().enumerate().filter_map(|(index, connection)| match &connection.client {
            AnyClient::ShareAdmin(admin) => Some(format!("admin client: {}", admin.last_response)),
            AnyClient::ShareMember(member) => Some(format!("member: {}", member.last_response)),
            AnyClient::ShareConsumer(consumer) => Some(format!("consumer {index}: {}", consumer.last_response)),
            _ => None,
        });
        last.collect::<Vec<_>>().join("; ")
    }

    /// Checks that every job of a drained group that was not accepted has a dead letter or is counted.
    pub fn audit_dead_letters(&mut self) {
        let Some((topic_id, partitions, _)) = self.queue().filter(|_| self.oracle.shares.is_drained) else { return };
        let logs = self.logs().into_iter().map(|(_, log)| log).filter(|log| log.name.topic == DEAD_LETTER_TOPIC);
        let origins = logs.max_by_key(|log| log.end).map(|log| origins(&log));
        let dropped = self.oracle.check_drops(topic_id, &origins.clone().unwrap_or_default());
        self.oracle.check_result("the final lag is 0", dropped.map(|count| coverage::work("dropped jobs", count)));
        let Some(origins) = origins else { return };
        coverage::work("dead letters", origins.len() as u64);
        for partition in 0..partitions {
            let offsets = origins.iter().filter(|origin| origin.0 == partition).map(|origin| origin.1).collect();
            let result = self.oracle.check_dead_letters((topic_id, partition), &offsets);
            self.oracle.check_result("the final lag is 0", result);
        }
    }
}

/// The source partitions and offsets of the records in a dead-letter log.
fn origins(log: &Content) -> BTreeSet<(Partition, Offset)> {
    let mut origins = BTreeSet::new();
    for (_, batch) in from(log, log.start) {
        for record in &decode(batch, usize::MAX).expect("decodable batches") {
            let headers = record.expect("decodable records").headers;
            let number = |name: &str| -> i64 {
                let value = headers.clone().find(|(key, _)| *key == name.as_bytes()).and_then(|(_, value)| value);
                String::from_utf8_lossy(value.unwrap_or_default()).parse().expect("a number in each origin header")
            };
            origins.insert((number("__dlq.errors.partition") as Partition, number("__dlq.errors.offset")));
        }
    }
    origins
}
