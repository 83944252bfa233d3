//! Collects a cluster's health summary and lists its problems.

use crate::admin::brokers::{Row, rows};
use crate::admin::configs::{Documented, Entity, Setting, describe_configs};
use crate::admin::eligible::Eligible;
use crate::admin::moves::{Reassignments, is_under_min_isr, moves_if_supported, under_replicated};
use crate::admin::problems::{NO_RESPONSE, Problem, list_problems};
use crate::admin::{quorum, remote_logs};
use crate::connection::Kafka;
use kq::client::Partition;
use kq_base::collections::CollectMap;
use kq_cli_base::failure::{Failure, PROTOCOL_ERROR};
use kq_config::setting::parse_bool;
use kq_group::OFFSETS_TOPIC;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A summary of the cluster's health.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Health {
    /// The active controller.
    pub controller: Option<i32>,
    /// Whether the controller is missing from a cluster that elects it in ZooKeeper.
    pub awaits_zookeeper: bool,
    /// Non-voting members of the quorum.
    pub observers: Vec<i32>,
    /// Voters of the quorum that are down.
    #[serde(default)]
    pub down_voters: Vec<i32>,
    /// Number of registered brokers.
    pub brokers: usize,
    /// Registered brokers that are down.
    pub fenced: Vec<i32>,
    /// Brokers that are expected but not registered.
    pub unregistered: Vec<i32>,
    /// Number of topics, including internal ones.
    pub topics: usize,
    /// Total number of partitions.
    pub partitions: usize,
    /// Partitions without a leader.
    pub leaderless: usize,
    /// Partitions below `min.insync.replicas`, which reject acks=all.
    pub under_min_isr: usize,
    /// Partitions with out-of-sync replicas.
    pub under_replicated: usize,
    /// Partitions being reassigned.
    pub moving: usize,
    /// The replication factor of `__consumer_offsets`, if the topic is missing and there are too few brokers for it.
    #[serde(default)]
    pub unmet_offsets_factor: Option<usize>,
    /// Problems with the remote store. Plans do not look for them, so that brokers can restart during an outage.
    #[serde(default)]
    pub remote_problems: Vec<String>,
    /// What the nodes report. Plans do not ask for this either, because a restart or a replacement may be the cure.
    #[serde(default)]
    pub problems: Vec<Problem>,
}

impl Health {
    /// Returns the reasons why the cluster is unhealthy, if any: first the causes, then their effects on partitions.
    pub fn reasons(&self) -> Vec<String> {
        let (unreachable, faults): (Vec<&Problem>, Vec<&Problem>) =
            self.faults().partition(|problem| problem.kind == NO_RESPONSE);
        let mut reasons: Vec<String> = unreachable.into_iter().map(Problem::to_string).collect();
        if self.awaits_zookeeper {
            reasons.push(quorum::NO_ZOOKEEPER_CONTROLLER.to_string());
        } else if self.controller.is_none() {
            reasons.push("the metadata quorum has no leader".to_string());
        }
        reasons.extend(down_reason(&self.fenced));
        reasons.extend(self.unregistered.iter().map(|id| format!("broker {id} has not registered yet")));
        let voters = self.down_voters.iter().filter(|id| !self.fenced.contains(id) && !self.unregistered.contains(id));
        reasons.extend(voters.map(|id| format!("quorum voter {id} is down, or too slow to answer")));
        reasons.extend(faults.into_iter().map(Problem::to_string));

        for (count, what) in [
            (self.leaderless, "without a leader"),
            (self.under_min_isr, "below min.insync.replicas"),
            (self.under_replicated, "with out-of-sync replicas"),
        ] {
            let partitions = if count == 1 { "partition" } else { "partitions" };
            if count > 0 {
                reasons.push(format!("{count} {partitions} {what}"));
            }
        }
        reasons.extend(self.unmet_offsets_factor.map(|factor| {
            format!(
                "consumer groups cannot work: offsets.topic.replication.factor is {factor}, but the number of \
                 brokers is {}",
                self.brokers
            )
        }));
        reasons.extend(self.remote_problems.iter().cloned());
        reasons
    }

    /// Returns the problems that make the cluster unhealthy, except that a node which is down does not respond.
    pub fn faults(&self) -> impl Iterator<Item = &Problem> {
        let faults = self.problems.iter().filter(|problem| !problem.is_warning);
        faults.filter(|problem| problem.kind != NO_RESPONSE || !self.down_voters.contains(&problem.node))
    }

    /// Returns the problems that leave the cluster healthy.
    pub fn warnings(&self) -> Vec<String> {
        self.problems.iter().filter(|problem| problem.is_warning).map(Problem::to_string).collect()
    }

    /// Adds the problems of the nodes and of the remote store. `kafka` is the client that fetched `self`.
    ///
    /// # Errors
    /// If the cluster is unreachable.
    pub fn with_problems(self, kafka: &mut Kafka) -> Result<Health, Failure> {
        Ok(Health {
            problems: list_problems(kafka, self.controller)?,
            remote_problems: remote_logs::remote_problems(kafka)?,
            ..self
        })
    }

    /// Records which of the `expected` brokers are neither up nor fenced. `kafka` is the client that fetched `self`.
    pub fn expect_brokers(&mut self, expected: &[i32], kafka: &Kafka) {
        let is_missing = |id: &i32| !kafka.cluster.brokers.contains_key(id) && !self.fenced.contains(id);
        self.unregistered = expected.iter().copied().filter(is_missing).collect();
    }
}

/// The broker of a partition's only replica, if that broker is up without the replica's log directory. The
/// offline replicas in the metadata do not show that, because they include a log whose disk has only stalled.
pub fn broker_of_lost_replica(kafka: &Kafka, partition: &Partition, eligible: &Eligible) -> Option<i32> {
    let &[id] = &partition.replicas[..] else { return None };
    let is_awaited = partition.leader.is_none() && eligible.awaited.contains(&id);
    if is_awaited && kafka.cluster.brokers.contains_key(&id) { Some(id) } else { None }
}

/// Names the brokers that are down, if there are any.
pub fn down_reason(brokers: &[i32]) -> Option<String> {
    let ids: Vec<String> = brokers.iter().map(i32::to_string).collect();
    (!ids.is_empty()).then(|| format!("down: broker {}", ids.join(", broker ")))
}

/// Fetches the health summary, including the problems of the nodes and of the remote store.
///
/// # Errors
/// If the cluster is unreachable.
pub fn fetch_health(kafka: &mut Kafka) -> Result<Health, Failure> {
    let (health, _) = fetch_health_and_brokers(kafka)?;
    health.with_problems(kafka)
}

/// Fetches the health summary and the per-broker partition counts.
///
/// # Errors
/// If the cluster is unreachable.
pub fn fetch_health_and_brokers(kafka: &mut Kafka) -> Result<(Health, Vec<Row>), Failure> {
    // This comes first, because it may lead to a broker with newer metadata.
    let leader = match quorum::leader(kafka) {
        Err(failure) if failure.code != PROTOCOL_ERROR => return Err(failure),
        leader => leader,
    };
    let brokers = rows(kafka)?;
    // ZooKeeper-mode Kafka brokers have no quorum, so take the controller from the metadata.
    let (controller, members) = leader.unwrap_or((kafka.cluster.controller, Vec::new()));
    // Only the controller can list reassignments.
    let moves = if controller.is_some() { moves_if_supported(kafka)? } else { Reassignments::new() };
    let topics: Vec<String> = kafka.cluster.topics.keys().cloned().collect();
    let min_isr = min_isr(kafka, &topics)?;
    let mut health = Health {
        controller,
        awaits_zookeeper: controller.is_none() && quorum::uses_zookeeper(kafka),
        observers: members
            .iter()
            .filter(|member| member.role == quorum::MemberRole::Observer)
            .map(|member| member.id)
            .collect(),
        down_voters: members.iter().filter(|member| member.is_down_voter()).map(|member| member.id).collect(),
        brokers: brokers.len(),
        fenced: brokers.iter().filter(|row| row.fenced).map(|row| row.broker.id).collect(),
        topics: topics.len(),
        moving: moves.len(),
        unmet_offsets_factor: unmet_offsets_factor(kafka, controller, brokers.len()),
        ..Health::default()
    };
    for topic in kafka.cluster.topics.values() {
        let min = min_isr.get(&topic.name).copied().unwrap_or(1);
        health.under_replicated += under_replicated(topic, &moves);
        for partition in &topic.partitions {
            health.partitions += 1;
            health.leaderless += usize::from(partition.leader.is_none());
            let moving = moves.get(&(topic.name.clone(), partition.index));
            health.under_min_isr += usize::from(is_under_min_isr(partition, min, moving));
        }
    }
    Ok((health, brokers))
}

/// See [`Health::unmet_offsets_factor`]. `None` also if the broker does not show its settings.
fn unmet_offsets_factor(kafka: &mut Kafka, controller: Option<i32>, brokers: usize) -> Option<usize> {
    // The controller has just responded, whereas another broker may be down.
    let controller = controller.filter(|_| !kafka.cluster.topics.contains_key(OFFSETS_TOPIC))?;
    let live = &kafka.cluster.brokers;
    let broker = if live.contains_key(&controller) { controller } else { *live.keys().next()? };
    let settings = describe_configs(kafka, &[Entity::Broker(broker)], Documented::No).ok()?.pop()?.ok()?;
    let value = |name: &str| settings.iter().find(|setting| setting.name == name)?.value.as_deref();
    let allows_fewer =
        value(kq_config::declared!(Broker, "internal.topics.allow.fewer.replicas")).and_then(parse_bool) == Some(true);
    value(kq_config::declared!(Broker, "offsets.topic.replication.factor"))?
        .parse::<usize>()
        .ok()
        .filter(|factor| *factor > brokers && !allows_fewer)
}

/// The `min.insync.replicas` of each topic whose settings can be read.
///
/// # Errors
/// If the cluster is unreachable.
pub fn min_isr(kafka: &mut Kafka, topics: &[String]) -> Result<BTreeMap<String, usize>, Failure> {
    let entities: Vec<Entity> = topics.iter().map(|name| Entity::Topic(name.clone())).collect();
    let settings = describe_configs(kafka, &entities, Documented::No)?;
    let value = |settings: &Vec<Setting>| {
        let setting =
            settings.iter().find(|setting| setting.name == kq_config::declared!(Broker, "min.insync.replicas"))?;
        setting.value.as_ref()?.parse().ok()
    };
    let known = topics.iter().zip(settings).filter_map(|(name, settings)| {
        let settings = settings.ok()?;
        Some((name.clone(), value(&settings)?))
    });
    Ok(known.collect_map())
}
