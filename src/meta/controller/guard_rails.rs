//! The controller's checks of new topics and of registrations against the [guard rails](crate::meta::guard_rails).

use super::{Controller, NewTopic, Refusal, Registration};
use crate::config::BrokerSettings;
use crate::config::guard_rails::{Configs, check_retention, inherited_retention, retention_in_file};
use crate::error::ErrorCode;
use crate::meta::guard_rails::{GUARD_RAILS_FEATURE, violation};
use crate::meta::{Overrides, ResourceType};

/// A broker registers each default for retention that its file sets as a feature named `PREFIX` + `NAME=VALUE`.
const PREFIX: &str = "kq.retention.default:";

pub(crate) fn retention_features(file: &BrokerSettings) -> impl Iterator<Item = (String, i16, i16)> {
    retention_in_file(file).into_iter().map(|(name, value)| (format!("{PREFIX}{name}={value}"), 1, 1))
}

fn registered_retention(features: &[(String, i16, i16)]) -> Configs {
    let pairs = features.iter().filter_map(|(name, ..)| name.strip_prefix(PREFIX)?.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

impl Controller {
    /// Checks a client's new topic. What is invalid anyway passes, so that it gets Kafka's error.
    pub(super) fn check_new_topic(&self, topic: &NewTopic) -> Result<(), Refusal> {
        if self.state.topic(&topic.name).is_some() {
            return Ok(());
        }
        self.state.check_guard_rail_support(self.node, topic.configs.iter().map(|(name, _)| name))?;
        let limits = self.state.limits_for(&self.settings, &topic.name);
        if limits.is_off() {
            return Ok(());
        }
        let or_default = |value: i32, default: i32| usize::try_from(if value == -1 { default } else { value }).ok();
        let (partitions, factor) = match topic.assignments.first() {
            Some((_, replicas)) => (Some(topic.assignments.len()), Some(replicas.len())),
            None => (
                or_default(topic.partitions, self.settings.num_partitions),
                or_default(topic.replication_factor.into(), self.settings.default_replication_factor),
            ),
        };
        let (Some(partitions), Some(factor @ 1..)) = (partitions, factor) else { return Ok(()) };
        let own: Overrides =
            topic.configs.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?))).collect();
        limits
            .check_partitions(partitions)
            .and_then(|()| limits.check_replication_factor(factor))
            .and_then(|()| limits.check_min_isr(self.state.lowest_min_isr(&self.settings, &own)))
            .map_err(violation)
    }

    /// Refuses a broker whose file would make a protected topic keep fewer records: fewer than before its restart, or
    /// for a new broker, fewer than on every other.
    pub(super) fn check_retention_of(&self, registration: &Registration) -> Result<(), Refusal> {
        let (id, after) = (registration.id, registered_retention(&registration.features));
        let is_new = self.state.broker(id).is_none();
        // An older release registers no defaults, and runs only while no topic is protected.
        let known = self.state.brokers().filter(|broker| is_new || broker.id == id);
        let known = known.filter(|broker| broker.features.iter().any(|(name, ..)| name == GUARD_RAILS_FEATURE));
        let before: Vec<Configs> = known.map(|broker| registered_retention(&broker.features)).collect();
        if before.is_empty() || before.contains(&after) {
            return Ok(());
        }
        let dynamic = [id.to_string(), String::new()].map(|name| self.state.overrides(ResourceType::Broker, &name));
        for (topic, own) in self.state.protected_topics() {
            let inherited = |in_file: &Configs| inherited_retention(in_file, dynamic, own);
            let checks = before.iter().map(|before| check_retention(topic, &inherited(before), &inherited(&after)));
            if let Some(Err(message)) = checks.reduce(Result::or) {
                return Err(violation(format!(
                    "{message} The topic takes that value from the configuration file of broker {id}. Restore the file's \
                 value and restart the broker, or set the config on the topic."
                )));
            }
        }
        Ok(())
    }

    /// Refuses a broker that would ignore the guard rails.
    pub(super) fn check_guard_rails_of(&self, registration: &Registration) -> Result<(), Refusal> {
        let is_supported = registration.features.iter().any(|(name, ..)| name == GUARD_RAILS_FEATURE);
        if is_supported || self.state.guard_rail_count() == 0 {
            return Ok(());
        }
        let message = format!(
            "The cluster has topic.policy settings or topics with deletion.protection.enable, which broker {} does \
             not support. Upgrade the broker, or unset those configs.",
            registration.id
        );
        Err(Refusal::new(ErrorCode::UnsupportedVersion, message))
    }
}
