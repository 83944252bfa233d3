//! The topics and clients of a scenario. They all run together, and most share the first topics.

pub mod auditor;
pub mod client;
pub mod committer;
pub mod consumer;
pub mod deleter;
pub mod leader_poller;
pub mod member;
pub mod observer;
pub mod producer;
pub mod shares;
pub mod streams;
pub mod transactions;

use crate::checks::oracle::offsets::RETENTION_MS;
use crate::checks::oracle::shares::LOCK_MS;
use crate::checks::oracle::{Cleanup, Durability};
use crate::operators::admin::Admin;
use crate::operators::config_admin::ConfigAdmin;
use crate::operators::quorum_admin::QuorumAdmin;
use crate::operators::reassigner::Reassigner;
use crate::scenario::{Part, Scenario};
use crate::world::Cluster;
use crate::world::client_conn::AnyClient;
use client::{Purpose, Topic};
use committer::Committer;
use consumer::Consumer;
use kq_base::types::Millis;
use producer::Producer;

/// The smallest `retention.bytes` of a tiered topic.
const TIERED_BYTES_MIN: i64 = 12_000;

/// The settings that the members of groups rely on.
pub fn group_settings(pace: Millis) -> String {
    let times = [
        ("consumer", "session.timeout", member::CONSUMER_SESSION_TIMEOUT_MS * pace),
        ("consumer", "heartbeat.interval", 20 * pace),
        ("share", "record.lock.duration", LOCK_MS),
        ("share", "heartbeat.interval", 50),
        ("share", "session.timeout", 400),
        ("streams", "heartbeat.interval", streams::HEARTBEAT_MS),
        ("streams", "session.timeout", streams::SESSION_MS),
    ];
    let mut text = times
        .map(|(kind, name, ms)| format!("group.{kind}.{name}.ms={ms}\ngroup.{kind}.min.{name}.ms={ms}\n"))
        .concat();
    if pace > 1 {
        text += &format!(
            "offsets.retention.minutes={}\noffsets.retention.check.interval.ms={}\n\
             group.consumer.regex.refresh.interval.ms=10000\n",
            RETENTION_MS / 60_000,
            member::EXPIRY_INTERVAL_MS
        );
    }
    text
}

/// A topic with small segments, and the retention or tiering that the scenario draws for it.
pub fn topic(scenario: &Scenario, name: &str, purpose: Purpose, partitions: i32, cleanup: Cleanup) -> Topic {
    let mut rng = scenario.stream(name);
    let mut configs = vec![("internal.segment.bytes", 600 + rng.below(4_000))];
    let is_first = name == "topic-0";
    let may_expire = cleanup == Cleanup::Delete && purpose != Purpose::DeadLetters;
    let mut is_chosen = |part: Part| (rng.one_in(2) || is_first) && may_expire && scenario.has(part);
    let is_tiered = is_chosen(Part::TieredTopics);
    let expires = is_chosen(Part::Retention);
    if is_tiered {
        configs.push(("local.retention.bytes", 1 + rng.below(3_000)));
    }
    if expires && !(is_tiered && purpose == Purpose::Queue) {
        configs.push(("retention.bytes", if is_tiered { TIERED_BYTES_MIN } else { 4_000 } + rng.below(8_000)));
    }
    let mut configs: Vec<_> = configs.into_iter().map(|(name, value): (_, i64)| (name, value.to_string())).collect();
    configs.extend(is_tiered.then(|| ("remote.storage.enable", "true".to_owned())));
    let is_lazy = scenario.has(Part::LazyFlush) && (name == "topic-1" || purpose == Purpose::Queue);
    let durability = if is_lazy { Durability::PageCache } else { Durability::Disk };
    Topic {
        name: name.to_owned(),
        id: None,
        purpose,
        partitions,
        replicas: scenario.replicas(),
        durability,
        cleanup,
        configs,
    }
}

impl Cluster {
    pub fn with_workloads(scenario: Scenario) -> Cluster {
        let mut cluster = Cluster::new(scenario.clone());
        let has = |part: Part| scenario.has(part);
        let mut rng = scenario.stream("topics");
        let partitions = 1 + rng.below(if has(Part::ConsumerGroups) || has(Part::StreamsGroup) { 3 } else { 2 });
        cluster.add_topic(topic(&scenario, "topic-0", Purpose::Records, partitions, Cleanup::Delete));
        if rng.one_in(3) || [Part::Compaction, Part::LazyFlush, Part::Transactions].into_iter().any(has) {
            let cleanup = if has(Part::Compaction) { Cleanup::Compact } else { Cleanup::Delete };
            cluster.add_topic(topic(&scenario, "topic-1", Purpose::Records, 1, cleanup));
        }
        if has(Part::Recreate) || has(Part::AddPartitions) {
            // Members know topics by name, and in a cluster the nodes disagree for a while on what a name stands for.
            let is_subscribed = cluster.hosts.len() == 1 || !has(Part::Recreate);
            let name = if is_subscribed { format!("topic-{}", cluster.topics.len()) } else { "scratch".to_owned() };
            cluster.add_topic(topic(&scenario, &name, Purpose::Changing, 1, Cleanup::Delete));
        }
        for (index, topic) in cluster.topics.clone().iter().enumerate() {
            (0..topic.partitions).for_each(|partition| cluster.add_producers(index, partition));
        }
        if has(Part::Commits) {
            cluster.add_client(AnyClient::Committer(Committer::new(0)));
        }
        if has(Part::Transactions) {
            cluster.add_transactions();
        }
        let groups = if has(Part::ConsumerGroups) { cluster.add_consumer_groups() } else { Vec::new() };
        if has(Part::ShareGroup) {
            cluster.add_share_group();
        }
        if has(Part::StreamsGroup) {
            cluster.add_streams_group();
        }
        if has(Part::Tombstones) {
            cluster.add_table();
        }
        cluster.add_client(AnyClient::Admin(Admin::new(&scenario, groups)));
        cluster.add_operators();
        cluster
    }

    pub fn add_topic(&mut self, topic: Topic) {
        if topic.cleanup == Cleanup::Compact {
            self.invariants.compacted.push(topic.name.clone());
        }
        self.topics.push(topic);
    }

    /// Adds a consumer, an idempotent producer, and the further producers that the scenario draws.
    pub fn add_producers(&mut self, topic: usize, partition: i32) {
        self.add_client(AnyClient::Consumer(Consumer::new(topic, partition, self.brokers > 1)));
        self.add_client(AnyClient::Producer(Producer::idempotent(self.producer_number(), topic, partition)));
        let mut rng = self.scenario.stream((Part::Producers, topic, partition));
        for _ in 0..if self.scenario.has(Part::Producers) { rng.below(3) } else { 0 } {
            let id = self.producer_number();
            let acks = *rng.pick(&[0, 1, 1, -1, -1]);
            self.add_client(AnyClient::Producer(Producer::plain(id, topic, partition, acks)));
        }
    }

    /// Producers put their number into their values, so it must differ also from those of another cluster.
    pub fn producer_number(&self) -> usize {
        (self.scenario.seed % 1_000) as usize * 100 + self.clients.len()
    }

    /// Adds the operators that need no knowledge of the workloads.
    pub fn add_operators(&mut self) {
        if self.scenario.has(Part::Reassign) {
            self.add_client(AnyClient::Reassigner(Reassigner::new(self.brokers, self.scenario.moves_ms)));
        }
        if self.scenario.has(Part::ChangeVoters) {
            self.add_client(AnyClient::QuorumAdmin(QuorumAdmin::default()));
        }
        if self.scenario.has(Part::ChangeConfigs) {
            self.add_client(AnyClient::ConfigAdmin(ConfigAdmin::default()));
        }
    }

    pub fn is_every_workload_running(&mut self) -> bool {
        self.clients.iter_mut().all(|conn| conn.client.client().progress() != Some(0))
    }
}
