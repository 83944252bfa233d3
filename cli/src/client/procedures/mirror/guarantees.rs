//! Names the guarantees that a cutover weakens, by comparing the values in force in both clusters.

use super::differences::line;
use super::plan::PlannedTopic;
use super::source::at_source;
use crate::admin::configs::{Documented, Entity, Setting, describe_configs};
use crate::connection::Kafka;
use kq_base::collections::{CollectMap, CollectSet};
use kq_cli_base::failure::Failure;
use kq_config::guard_rails::PROTECTION;
use std::collections::{BTreeMap, BTreeSet};

const REPLICAS: &str = "the replication factor";
const RACKS: &str = "the number of racks";
const BUCKET: &str = "having a bucket for backups";
const ALLOW_EVERYONE: &str = kq_config::declared!(Broker, "allow.everyone.if.no.acl.found");
/// Stands for a value that is set, and that the broker does not reveal.
const HIDDEN: &str = "a hidden value";

/// The change of a value that weakens a guarantee.
#[derive(Clone, Copy)]
enum Weaker {
    Lower,
    Higher,
    On,
    Off,
    Different,
}

const OF_TOPICS: [(&str, Weaker); 14] = [
    (REPLICAS, Weaker::Lower),
    (RACKS, Weaker::Lower),
    (kq_config::declared!(Topic, "min.insync.replicas"), Weaker::Lower),
    (kq_config::declared!(Topic, "unclean.leader.election.enable"), Weaker::On),
    (kq_config::declared!(Topic, "flush.messages"), Weaker::Higher),
    (kq_config::declared!(Topic, "flush.ms"), Weaker::Higher),
    (kq_config::declared!(Topic, "retention.ms"), Weaker::Lower),
    (kq_config::declared!(Topic, "retention.bytes"), Weaker::Lower),
    (kq_config::declared!(Topic, "cleanup.policy"), Weaker::Different),
    (kq_config::declared!(Topic, "delete.retention.ms"), Weaker::Lower),
    (kq_config::declared!(Topic, "min.compaction.lag.ms"), Weaker::Lower),
    (kq_config::declared!(Topic, "remote.storage.enable"), Weaker::Off),
    (kq_config::declared!(Topic, "remote.backup.enable"), Weaker::Off),
    (PROTECTION, Weaker::Off),
];

const OF_CLUSTERS: [(&str, Weaker); 11] = [
    (BUCKET, Weaker::Off),
    // One direction opens resources to every user, and the other locks applications out.
    (ALLOW_EVERYONE, Weaker::Different),
    (kq_config::declared!(Broker, "offsets.retention.minutes"), Weaker::Lower),
    (kq_config::declared!(Broker, "offsets.topic.replication.factor"), Weaker::Lower),
    (kq_config::declared!(Broker, "share.coordinator.state.topic.replication.factor"), Weaker::Lower),
    (kq_config::declared!(Broker, "share.coordinator.state.topic.min.isr"), Weaker::Lower),
    (kq_config::declared!(Broker, "transaction.state.log.replication.factor"), Weaker::Lower),
    (kq_config::declared!(Broker, "transaction.state.log.min.isr"), Weaker::Lower),
    (kq_config::declared!(Broker, "transaction.max.timeout.ms"), Weaker::Lower),
    (kq_config::declared!(Broker, "transactional.id.expiration.ms"), Weaker::Lower),
    (kq_config::declared!(Broker, "producer.id.expiration.ms"), Weaker::Lower),
];

/// The topic settings that a new copy takes from its brokers, with their names there.
const INHERITED: [(&str, &str); 4] = [
    (kq_config::declared!(Topic, "min.insync.replicas"), kq_config::declared!(Topic, "min.insync.replicas")),
    (
        kq_config::declared!(Topic, "unclean.leader.election.enable"),
        kq_config::declared!(Topic, "unclean.leader.election.enable"),
    ),
    (kq_config::declared!(Topic, "flush.messages"), kq_config::declared!(Broker, "log.flush.interval.messages")),
    (kq_config::declared!(Topic, "remote.backup.enable"), kq_config::declared!(Broker, "log.remote.backup.enable")),
];

type Values = BTreeMap<String, String>;
type ByTopic = BTreeMap<String, Result<Values, Failure>>;

/// One line for each guarantee that is weaker in `target`, and for what could not be compared.
pub fn weakened(target: &mut Kafka, source: &mut Kafka, topics: &[String]) -> Vec<String> {
    let copies = of_topics(target, topics);
    compare(target, source, copies)
}

/// Like [`weakened`], for copies that have yet to be created.
pub(super) fn weakened_by_plan(target: &mut Kafka, source: &mut Kafka, topics: &[PlannedTopic]) -> Vec<String> {
    let broker = of_cluster(target).unwrap_or_default();
    let racks: BTreeSet<_> = target.cluster.brokers.values().map(|broker| broker.rack.clone()).collect_set();

    let mut copies = ByTopic::new();
    for topic in topics {
        let inherited = INHERITED.iter().filter_map(|&(name, from)| Some((name.to_owned(), broker.get(from)?.clone())));
        let mut values: Values = inherited.collect_map();
        values.insert(kq_config::declared!(Topic, "remote.storage.enable").to_owned(), "false".to_owned());
        if let Some(min_isr) = values.get_mut(kq_config::declared!(Topic, "min.insync.replicas")) {
            *min_isr = min_isr.parse().unwrap_or(1).max(topic.min_isr).to_string();
        }
        values.insert(REPLICAS.to_owned(), topic.replication_factor.to_string());
        values.insert(RACKS.to_owned(), racks.len().min(topic.replication_factor).to_string());
        copies.insert(topic.name.clone(), Ok(values));
    }
    compare(target, source, Ok(copies))
}

fn compare(target: &mut Kafka, source: &mut Kafka, copies: Result<ByTopic, Failure>) -> Vec<String> {
    let mut lines = copies
        .and_then(|copies| compare_topics(source, copies))
        .unwrap_or_else(|failure| vec![format!("not compared: the topics' guarantees: {failure}")]);

    match (of_cluster(source).map_err(at_source), of_cluster(target)) {
        (Ok(old), Ok(new)) => lines.extend(changes(&OF_CLUSTERS, &old, &new)),
        (Err(failure), _) | (_, Err(failure)) => lines.push(format!("not compared: the brokers' settings: {failure}")),
    }

    let old = source.settings().security.config();
    let new = target.settings().security.config();
    if old.tls.is_some() && new.tls.is_none() {
        lines.push("weaker: this command reaches the source with TLS, and the target without".to_owned());
    }
    lines
}

fn compare_topics(source: &mut Kafka, copies: ByTopic) -> Result<Vec<String>, Failure> {
    let names: Vec<String> = copies.keys().cloned().collect();
    let mut originals = of_topics(source, &names).map_err(at_source)?;

    let mut by_change: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (topic, copy) in copies {
        let found = match (originals.remove(&topic), copy) {
            (Some(Ok(old)), Ok(new)) => changes(&OF_TOPICS, &old, &new),
            _ => vec!["not compared: the guarantees".to_owned()],
        };
        for change in found {
            by_change.entry(change).or_default().push(topic.clone());
        }
    }
    Ok(by_change.iter().filter_map(|(change, topics)| line(&format!("{change} for these topics"), topics)).collect())
}

fn changes(rules: &[(&str, Weaker)], old: &Values, new: &Values) -> Vec<String> {
    // A negative limit means that there is none.
    let limit = |value: &str| value.parse::<u64>().unwrap_or(u64::MAX);
    let syncs_every_write = new.get(kq_config::declared!(Topic, "flush.messages")).is_some_and(|count| count == "1");

    let mut lines = Vec::new();
    for &(name, weaker) in rules {
        let Some((old, new)) = old.get(name).zip(new.get(name)) else { continue };
        let is_weaker = match weaker {
            _ if name == kq_config::declared!(Topic, "flush.ms") && syncs_every_write => false,
            Weaker::Lower => limit(new) < limit(old),
            Weaker::Higher => limit(new) > limit(old),
            Weaker::On => old == "false" && new == "true",
            Weaker::Off => old == "true" && new == "false",
            Weaker::Different => old != new,
        };
        if is_weaker {
            let prefix = if matches!(weaker, Weaker::Different) { "" } else { "weaker: " };
            lines.push(format!("{prefix}{name} changes from {old} to {new}"));
        }
    }
    lines
}

fn of_topics(kafka: &mut Kafka, names: &[String]) -> Result<ByTopic, Failure> {
    kafka.reset_deadline();
    kafka.refresh(names)?;
    let entities: Vec<Entity> = names.iter().cloned().map(Entity::Topic).collect();
    let described = describe_configs(kafka, &entities, Documented::No)?;

    let cluster = &kafka.cluster;
    let with_placement = |name: &String, settings: Vec<Setting>| {
        let mut values = values_of(
            settings,
            &[(PROTECTION, "false"), (kq_config::declared!(Topic, "remote.backup.enable"), "true")],
        );
        let partitions = || cluster.topics.get(name).into_iter().flat_map(|topic| &topic.partitions);
        let replicas = partitions().map(|partition| partition.replicas.len()).min();
        let racks = partitions().map(|partition| {
            let brokers = partition.replicas.iter().filter_map(|id| cluster.brokers.get(id));
            brokers.map(|broker| &broker.rack).collect_set().len()
        });
        values.extend(replicas.map(|count| (REPLICAS.to_owned(), count.to_string())));
        values.extend(racks.min().map(|count| (RACKS.to_owned(), count.to_string())));
        values
    };
    let results = names.iter().zip(described);
    Ok(results
        .map(|(name, result)| (name.clone(), result.map(|settings| with_placement(name, settings))))
        .collect_map())
}

/// The settings of the first broker.
fn of_cluster(kafka: &mut Kafka) -> Result<Values, Failure> {
    kafka.reset_deadline();
    let broker: Vec<Entity> = kafka.cluster.brokers.keys().take(1).map(|id| Entity::Broker(*id)).collect();
    let settings = describe_configs(kafka, &broker, Documented::No)?.pop().transpose()?.unwrap_or_default();

    let mut values = values_of(settings, &[(ALLOW_EVERYONE, "false")]);
    let has_bucket =
        values.get(kq_config::declared!(Broker, "remote.log.storage.url")).is_some_and(|url| !url.is_empty());
    values.insert(BUCKET.to_owned(), has_bucket.to_string());
    Ok(values)
}

/// `defaults` has the settings that a broker describes only if they are set.
fn values_of(settings: Vec<Setting>, defaults: &[(&str, &str)]) -> Values {
    let mut values: Values = defaults.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect_map();
    for Setting { name, value, sensitive, .. } in settings {
        let value = value.as_deref().or(sensitive.then_some(HIDDEN));
        values.extend(value.map(|value| (name, value.trim().to_lowercase())));
    }
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_weakening_direction_is_named() {
        for (name, strong, weak) in [
            (REPLICAS, "10", "3"),
            ("retention.ms", "-1", "86400000"),
            ("flush.messages", "1", "9223372036854775807"),
            ("unclean.leader.election.enable", "false", "true"),
            (PROTECTION, "true", "false"),
        ] {
            let values = |value: &str| Values::from([(name.to_owned(), value.to_owned())]);
            let expected = format!("weaker: {name} changes from {strong} to {weak}");
            assert_eq!(changes(&OF_TOPICS, &values(strong), &values(weak)), [expected]);
            assert!(changes(&OF_TOPICS, &values(weak), &values(strong)).is_empty());
            assert!(changes(&OF_TOPICS, &values(weak), &values(weak)).is_empty());
        }
    }
}
