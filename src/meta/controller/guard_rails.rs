//! The controller's checks of new topics and of registrations against the [guard rails](crate::meta::guard_rails).

use super::{Controller, NewTopic, Refusal, Registration};
use crate::error::ErrorCode;
use crate::meta::Overrides;
use crate::meta::guard_rails::{GUARD_RAILS_FEATURE, violation};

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
