//! Applies the [guard rails](kq_config::guard_rails) to clients' changes. Restores, mirrors and self-healing do not
//! come this way.

use super::{Image, Overrides, Refusal, ResourceType};
use kq_base::types::ErrorCode;
use kq_config::guard_rails::{LIMITS, PROTECTION, TopicLimits, is_protected, is_retention_default, protection_message};
use kq_config::{BrokerSettings, Reload, TopicSettings, declared};
use kq_security::authorizer::SAVED_TOPIC_SUFFIX;

/// A broker that registers this enforces the guard rails.
pub(crate) const GUARD_RAILS_FEATURE: &str = "kq.guard.rails";

pub(crate) fn violation(message: String) -> Refusal {
    Refusal::new(ErrorCode::PolicyViolation, message)
}

impl Image {
    /// The limits that apply to a topic. The topics that kq creates for itself have none.
    pub(crate) fn limits_for(&self, settings: &BrokerSettings, topic: &str) -> TopicLimits {
        let is_own = kq_base::types::is_coordinator_topic(topic)
            || settings.registry_topic == topic
            || topic.strip_suffix(SAVED_TOPIC_SUFFIX).is_some_and(|copied| self.mirrored_row(copied).is_some());
        if is_own { TopicLimits::default() } else { settings.topic_limits }
    }

    /// Refuses `action` if the topic is protected.
    pub fn check_unprotected(&self, topic: &str, action: &str) -> Result<(), Refusal> {
        match is_protected(self.overrides(ResourceType::Topic, topic)) {
            true => Err(violation(protection_message(topic, action))),
            false => Ok(()),
        }
    }

    /// What a node that runs with `running` takes from a reloaded file. While a topic is protected, the defaults for
    /// retention need a restart, so that the controller sees them before they apply.
    pub fn reload(&self, running: &BrokerSettings, file: &BrokerSettings) -> (BrokerSettings, Reload) {
        running.reloaded_except(file, |name| is_retention_default(name) && self.protected_topics().next().is_some())
    }

    /// Each protected topic's name and overrides.
    pub(crate) fn protected_topics(&self) -> impl Iterator<Item = (&str, &Overrides)> {
        let protected = self.configs().filter(|(kind, _, own)| *kind == ResourceType::Topic && is_protected(own));
        protected.map(|(_, topic, own)| (topic, own))
    }

    /// The number of stored settings that are guard rails.
    pub(crate) fn guard_rail_count(&self) -> usize {
        let limits = LIMITS.iter().filter(|name| self.overrides(ResourceType::Broker, "").contains_key(**name));
        let topics =
            self.configs().filter(|(kind, _, own)| *kind == ResourceType::Topic && own.contains_key(PROTECTION));
        limits.count() + topics.count()
    }

    /// Checks that a topic's overrides may become `after`. A topic that is below a limit may move towards it.
    pub fn check_topic_change(&self, settings: &BrokerSettings, topic: &str, after: &Overrides) -> Result<(), Refusal> {
        let before = self.overrides(ResourceType::Topic, topic);
        if is_protected(before) {
            self.check_topic_retention(topic, after).map_err(violation)?;
        } else if is_protected(after) {
            self.check_retention_agrees(topic, after).map_err(violation)?;
        }
        let [old, new] = [before, after].map(|own| self.lowest_min_isr(settings, own));
        if new < old { self.limits_for(settings, topic).check_min_isr(new).map_err(violation) } else { Ok(()) }
    }

    /// Checks a change of the brokers' defaults against the topics that inherit them. `overrides` are the new dynamic
    /// configs of the broker `name`, or of the cluster.
    pub fn check_default_change(
        &self,
        (before, after): (&BrokerSettings, &BrokerSettings),
        name: &str,
        overrides: &Overrides,
    ) -> Result<(), Refusal> {
        let min_isr = after.topic.min_insync_replicas;
        if min_isr < before.topic.min_insync_replicas {
            after.topic_limits.check_min_isr(min_isr as usize).map_err(violation)?;
        }
        self.check_default_retention(name, overrides).map_err(violation)
    }

    /// The lowest `min.insync.replicas` that a broker applies to a topic with these overrides.
    pub fn lowest_min_isr(&self, settings: &BrokerSettings, own: &Overrides) -> usize {
        const NAME: &str = declared!(Topic, "min.insync.replicas");
        let is_from_files = !own.contains_key(NAME) && !self.overrides(ResourceType::Broker, "").contains_key(NAME);
        let in_files = self.brokers().filter(|_| is_from_files).filter_map(super::controller::static_min_isr).min();
        in_files.unwrap_or_else(|| TopicSettings::in_force(settings, own).min_insync_replicas as usize)
    }
}
