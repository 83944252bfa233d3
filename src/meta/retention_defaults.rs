//! The retention that topics inherit from the brokers, whose files may differ.
//!
//! A broker registers each default that its file sets as a feature named `kq.retention.default:NAME=VALUE`, and registers
//! again after a reload. The controller thus knows what each broker applies, whatever its own file says.

use super::guard_rails::GUARD_RAILS_FEATURE;
use super::{BrokerImage, Image, Overrides, ResourceType};
use kq_base::collections::CollectMap;
use kq_base::types::NodeId;
use kq_config::guard_rails::{
    Configs, PROTECTION, check_retention, is_retention_default, keeps_fewer, retention_in_file, retention_of,
};
use kq_config::setting::{list_contains, parse_limit};
use kq_config::{BrokerSettings, declared};
use kq_log::removal::Retention;
use std::collections::{BTreeMap, BTreeSet};

const PREFIX: &str = "kq.retention.default:";

type Feature = (String, i16, i16);

pub fn retention_features(file: &BrokerSettings) -> impl Iterator<Item = Feature> {
    retention_in_file(file).into_iter().map(|(name, value)| (format!("{PREFIX}{name}={value}"), 1, 1))
}

pub(crate) fn is_retention_feature((name, ..): &Feature) -> bool {
    name.starts_with(PREFIX)
}

/// The defaults among a broker's features, by topic config.
pub fn registered_retention(features: &[Feature]) -> Configs {
    let pairs = features.iter().filter_map(|(name, ..)| name.strip_prefix(PREFIX)?.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect_map()
}

/// The layers from which one broker takes a topic's retention.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Defaults {
    own: Configs,
    cluster: Configs,
    in_file: Configs,
}

impl Defaults {
    fn for_topic(&self, overrides: &Overrides) -> Configs {
        retention_of(&self.in_file, [&self.own, &self.cluster], overrides)
    }
}

fn only_retention(dynamic: &Overrides) -> Configs {
    dynamic
        .iter()
        .filter(|(name, _)| is_retention_default(name))
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect_map()
}

impl Image {
    fn defaults(&self, id: NodeId, features: &[Feature]) -> Defaults {
        let [own, cluster] =
            [&id.to_string(), ""].map(|name| only_retention(self.overrides(ResourceType::Broker, name)));
        Defaults { own, cluster, in_file: registered_retention(features) }
    }

    fn all_defaults(&self) -> BTreeSet<Defaults> {
        self.brokers().map(|broker| self.defaults(broker.id, &broker.features)).collect()
    }

    /// The defaults of the brokers that register them, as all do from release 0.5.0 on.
    fn registered_defaults(&self, id: NodeId) -> Option<Defaults> {
        let features = &self.broker(id)?.features;
        features.iter().any(|(name, ..)| name == GUARD_RAILS_FEATURE).then(|| self.defaults(id, features))
    }

    /// The retention of a topic on those of `replicas` whose defaults differ from those of the broker with this file.
    pub fn other_retentions(&self, file: &BrokerSettings, topic: &str, replicas: &[NodeId]) -> Vec<Retention> {
        let own = Defaults { in_file: retention_in_file(file), ..self.defaults(file.node_id, &[]) };
        let others = replicas.iter().filter(|id| **id != file.node_id).filter_map(|id| self.registered_defaults(*id));
        let overrides = self.overrides(ResourceType::Topic, topic);
        others.filter(|other| *other != own).map(|other| limits_of(&other.for_topic(overrides))).collect()
    }

    /// The values that keep most of a topic with these overrides on any broker. It is empty if none registers defaults.
    pub(super) fn longest_retention(&self, overrides: &Overrides) -> Configs {
        let all = self.brokers().filter_map(|broker| self.registered_defaults(broker.id));
        all.map(|defaults| defaults.for_topic(overrides)).reduce(keeping_most).unwrap_or_default()
    }

    /// Each default for retention on which the brokers disagree, with the brokers that have each value.
    pub fn retention_disagreements(&self) -> BTreeMap<String, BTreeMap<String, Vec<NodeId>>> {
        let mut found: BTreeMap<String, BTreeMap<String, Vec<NodeId>>> = BTreeMap::new();
        for broker in self.brokers() {
            let Some(defaults) = self.registered_defaults(broker.id) else { continue };
            for (name, value) in defaults.for_topic(&Overrides::new()) {
                found.entry(name).or_default().entry(value).or_default().push(broker.id);
            }
        }
        found.retain(|name, values| {
            let mut pairs = values.keys().zip(values.keys().skip(1));
            pairs.any(|(one, other)| keeps_fewer(name, one, other) || keeps_fewer(name, other, one))
        });
        found
    }

    /// Checks that no broker keeps fewer records of a protected topic once its overrides are `after`.
    pub(super) fn check_topic_retention(&self, topic: &str, after: &Overrides) -> Result<(), String> {
        let before = self.overrides(ResourceType::Topic, topic);
        let mut all = self.all_defaults().into_iter();
        all.try_for_each(|defaults| check_retention(topic, &defaults.for_topic(before), &defaults.for_topic(after)))
    }

    /// Refuses to protect a topic with these overrides if the brokers would keep its records for different times.
    pub(super) fn check_retention_agrees(&self, topic: &str, overrides: &Overrides) -> Result<(), String> {
        let all: Vec<Configs> = self.all_defaults().iter().map(|defaults| defaults.for_topic(overrides)).collect();
        let Some(most) = all.iter().cloned().reduce(keeping_most) else { return Ok(()) };
        let Some((name, value)) = all.iter().find_map(|one| shortened(topic, &most, one.clone()).next()) else {
            return Ok(());
        };
        Err(format!(
            "Topic '{topic}' would inherit {name}={} on some brokers and {name}={value} on others. To set \
             {PROTECTION}=true, set {name} on the topic too.",
            most[&name]
        ))
    }

    /// Checks all protected topics against the new dynamic configs of one broker, or of the cluster if `name` is empty.
    pub(super) fn check_default_retention(&self, name: &str, after: &Overrides) -> Result<(), String> {
        let change = |broker: &BrokerImage| {
            let old = self.defaults(broker.id, &broker.features);
            let new = match name {
                "" => Defaults { cluster: only_retention(after), ..old.clone() },
                _ if name == broker.id.to_string() => Defaults { own: only_retention(after), ..old.clone() },
                _ => return None,
            };
            (old != new).then_some((old, new))
        };
        let changes: BTreeSet<(Defaults, Defaults)> = self.brokers().filter_map(change).collect();
        changes.iter().try_for_each(|(old, new)| {
            let mut topics = self.protected_topics();
            topics.try_for_each(|(topic, own)| check_retention(topic, &old.for_topic(own), &new.for_topic(own)))
        })
    }

    /// The configs to set on protected topics, so that they keep their records when a broker registers these features.
    /// Each is a topic, a config's name and its value. A new broker is compared with the others.
    pub(super) fn retention_to_pin(&self, id: NodeId, features: &[Feature]) -> Vec<(String, String, String)> {
        let new = self.defaults(id, features);
        let all = self.all_defaults();
        let old = self.broker(id).map(|broker| self.defaults(id, &broker.features));
        if old.as_ref().map_or_else(|| all.contains(&new), |old| *old == new) {
            return Vec::new();
        }
        let mut pins = Vec::new();
        for (topic, own) in self.protected_topics() {
            // A topic's own value applies on all brokers, so it is the one that keeps most on any of them.
            let Some(most) = all.iter().map(|defaults| defaults.for_topic(own)).reduce(keeping_most) else { break };
            let before = old.as_ref().map_or_else(|| most.clone(), |old| old.for_topic(own));
            for (name, _) in shortened(topic, &before, new.for_topic(own)) {
                pins.push((topic.to_owned(), name.clone(), most[&name].clone()));
            }
        }
        pins
    }
}

/// The values of `after` that would each make a topic keep fewer records than with `before`.
fn shortened(topic: &str, before: &Configs, after: Configs) -> impl Iterator<Item = (String, String)> {
    after.into_iter().filter(move |(name, value)| {
        let mut changed = before.clone();
        changed.insert(name.clone(), value.clone());
        check_retention(topic, before, &changed).is_err()
    })
}

/// The retention in another broker's registered values, which are too few to build its `TopicSettings`.
fn limits_of(configs: &Configs) -> Retention {
    let deletes = configs.get(declared!(Topic, "cleanup.policy")).is_some_and(|policy| list_contains(policy, "delete"));
    let limit = |name: &str| configs.get(name).and_then(|value| parse_limit(value)).map_or(-1, |limit| limit as i64);
    if deletes {
        Retention { ms: limit(declared!(Topic, "retention.ms")), bytes: limit(declared!(Topic, "retention.bytes")) }
    } else {
        Retention::UNLIMITED
    }
}

fn keeping_most(mut one: Configs, other: Configs) -> Configs {
    for (name, value) in other {
        if one.get(&name).is_none_or(|own| keeps_fewer(&name, &value, own)) {
            one.insert(name, value);
        }
    }
    one
}
