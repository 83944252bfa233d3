//! Share group simulation (KIP-932): producers fill one topic, and share consumers drain it. Some groups have a
//! dead-letter topic (KIP-1191). Its fault profiles permit no loss of acknowledged data.

mod admin;
mod consumer;
mod member;
pub mod waiting;

pub use admin::ShareAdmin;
pub use consumer::ShareConsumer;
pub use member::ShareMember;

use super::client_conn::AnyClient;
use super::ensemble::SimZooKeeper;
use super::fault_profile::FaultProfile;
use super::host::Role;
use super::invariants::from;
use super::observer::Observer;
use super::reassigner::Reassigner;
use super::{Cluster, ENSEMBLE_ONE_IN, run_scenario, topic};
use crate::admin::Admin;
use crate::client::Topic;
use crate::oracle::Cleanup;
use crate::oracle::shares::{LOCK_MS, LeaderView, Tenure};
use crate::producer::Producer;
use crate::rng::Rng;
use crate::storage::{Content, DEAD_LETTER_TOPIC};
use crate::world::{Summary, Verbosity};
use kq::record::decode;
use kq::share::SHARE_STATE_TOPIC;
use kq::types::{Millis, Offset, Partition};
use std::collections::{BTreeMap, BTreeSet};

pub const GROUP: &str = "workers";
/// Index of the topic that the group consumes.
pub const QUEUE: usize = 0;
/// Index of the dead-letter topic, if there is one.
const DEAD_LETTERS: usize = 1;
/// Time limit for the lag to reach 0 after the producers have stopped, in milliseconds.
const DRAIN_MS_MAX: Millis = 20_000;

/// Runs the share group simulation for one seed.
///
/// # Errors
/// The first violated invariant.
pub fn run(seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    run_scenario(new_cluster(seed), verbosity, run_with_faults)
}

pub(super) fn run_with_faults(cluster: &mut Cluster) {
    cluster.run_with_short_faults(|cluster| cluster.oracle.reads > 0);
    for connection in &mut cluster.clients {
        if let AnyClient::ShareConsumer(consumer) = &mut connection.client {
            consumer.only_accepts = true;
        }
    }
}

pub(super) fn new_cluster(seed: u64) -> Cluster {
    let mut rng = Rng::new(seed);
    let brokers = if rng.one_in(8) { 5 } else { 3 };
    let profile = FaultProfile::of_transactions(seed);
    let partitions = if rng.one_in(4) { 2 } else { 1 };
    let mut topics = vec![topic(QUEUE, partitions, Cleanup::Delete)];
    if rng.one_in(3) {
        topics.push(Topic { name: DEAD_LETTER_TOPIC.to_owned(), ..topic(DEAD_LETTERS, 1, Cleanup::Delete) });
    }
    let mut clients = vec![
        AnyClient::Admin(Admin::creating_only()),
        AnyClient::Observer(Observer::default()),
        AnyClient::ShareAdmin(ShareAdmin::default()),
        AnyClient::ShareMember(ShareMember::default()),
    ];
    let stalls = rng.one_in(4);
    for partition in 0..partitions {
        for _ in 0..2 {
            clients.push(AnyClient::Producer(Producer::plain(clients.len(), QUEUE, partition, -1)));
        }
        for _ in 0..2 + rng.below(3) {
            let version = if rng.one_in(3) { 1 } else { 2 };
            clients.push(AnyClient::ShareConsumer(ShareConsumer::new(clients.len(), partition, version, stalls)));
        }
    }
    let reassigner = |pause_ms| Reassigner::with_state_topic(brokers, pause_ms, SHARE_STATE_TOPIC);
    clients.extend(profile.moves_ms.map(reassigner).map(AnyClient::Reassigner));
    let zookeeper = (seed % ENSEMBLE_ONE_IN == 2).then(|| SimZooKeeper::new(brokers, 60 + rng.below(140)));
    // With a high limit, a skipped record cannot be mistaken for one that unanswered fetches have exhausted.
    let delivery_limit = [2, 5, 10, 10][rng.below(4) as usize];
    let tuning = tuning(&mut rng, delivery_limit);
    let roles = vec![Role::Both; brokers];
    let mut cluster = Cluster { profile, zookeeper, ..Cluster::with(seed, rng, &roles, topics, clients) };
    cluster.tuning += &tuning;
    cluster.oracle.shares.delivery_limit = delivery_limit;
    cluster
}

fn tuning(rng: &mut Rng, delivery_limit: i16) -> String {
    let mut text = String::new();
    let mut set = |name: &str, value: i64| text.push_str(&format!("{name}={value}\n"));
    for bound in ["", "min."] {
        set(&format!("group.share.{bound}record.lock.duration.ms"), LOCK_MS);
        set(&format!("group.share.{bound}heartbeat.interval.ms"), 50);
        set(&format!("group.share.{bound}session.timeout.ms"), 400);
    }
    set("group.share.assignment.interval.ms", 0);
    set("group.share.initialize.retry.interval.ms", 200);
    set("group.share.delivery.count.limit", delivery_limit.into());
    set("group.share.partition.max.record.locks", if rng.one_in(2) { 100 } else { 2_000 });
    set("share.coordinator.state.topic.num.partitions", 1 + rng.below(2));
    set("share.coordinator.state.topic.replication.factor", 3);
    set("share.coordinator.state.topic.min.isr", 2);
    set("share.coordinator.state.topic.prune.interval.ms", 50 + rng.below(400));
    set("share.coordinator.cold.partition.snapshot.interval.ms", 100 + rng.below(400));
    set("share.coordinator.snapshot.update.records.per.snapshot", rng.below(30));
    set("share.coordinator.write.timeout.ms", 100 + rng.below(400));
    // The long fetch wait keeps idle partitions cheap.
    set("replica.fetch.wait.max.ms", 30);
    text
}

impl Cluster {
    /// Reports to the oracle what share consumers cannot see: the log start offsets, and their leaders' tenures.
    pub(super) fn observe_share_leaders(&mut self) {
        let Some(topic_id) = self.topics[QUEUE].id else { return };
        // A tiered topic keeps its records in the bucket.
        let is_tiered = self.topics[QUEUE].is_tiered();
        for process in self.hosts.iter().filter_map(|host| host.process.as_ref()).filter(|_| !is_tiered) {
            for partition in 0..self.topics[QUEUE].partitions {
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
                let (incarnation, unloads) = (host.incarnation, process.share_unloads);
                let tenure = Tenure { host: conn.server, incarnation, leader_epoch, log_generation, unloads };
                leaders.insert(*id, LeaderView { tenure, clock: self.now + host.skew_ms, is_open: conn.is_accepted() });
            }
        }
        self.oracle.shares.observe_leaders(self.now, leaders);
    }

    /// Waits until the share group has no lag, and checks that it has skipped no record.
    pub(super) fn drain_share_group(&mut self) {
        if !self.clients.iter().any(|connection| matches!(connection.client, AnyClient::ShareAdmin(_))) {
            return;
        }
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
        let Some(topic_id) = self.topics[QUEUE].id else { return };
        for partition in 0..self.topics[QUEUE].partitions {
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

    /// Checks the dead-letter topic of a drained group, once its replicas are identical.
    pub(super) fn audit_dead_letters(&mut self) {
        let Some(topic_id) = self.topics[QUEUE].id.filter(|_| self.oracle.shares.is_drained) else { return };
        let processes = self.hosts.iter_mut().filter_map(|host| host.process.as_mut());
        let mut logs = processes.flat_map(|process| process.store.contents().expect("working disks"));
        let Some(log) = logs.find(|log| log.name.topic == DEAD_LETTER_TOPIC) else { return };
        let origins = origins(&log);
        self.summary.dead_letters = origins.len() as u64;
        for partition in 0..self.topics[QUEUE].partitions {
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
