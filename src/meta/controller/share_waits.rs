//! Keeps share groups that have a back-off, a delay or key order apart from brokers that would ignore those settings.

use super::{ConfigChange, Controller, Refusal, Registration};
use crate::config::{excerpt, share_waits};
use crate::error::ErrorCode;
use crate::meta::{Image, ResourceType};

pub(super) const WAITS_FEATURE: &str = "kq.share.waits";

fn supports_waits(features: &[(String, i16, i16)]) -> bool {
    features.iter().any(|(name, ..)| name == WAITS_FEATURE)
}

impl Image {
    /// The groups that have a setting for back-off, delay or key order.
    pub(crate) fn groups_with_waits(&self) -> impl Iterator<Item = &str> {
        self.configured(ResourceType::Group)
            .filter(move |group| share_waits::are_set(self.overrides(ResourceType::Group, group)))
    }
}

impl Controller {
    /// Refuses to set these configs while a broker would ignore them. They can always be removed.
    pub(super) fn check_wait_change(&self, changes: &[ConfigChange]) -> Option<Refusal> {
        let of_groups = changes.iter().filter(|change| change.resource == ResourceType::Group);
        let mut values = of_groups.flat_map(|change| &change.values);
        let (name, _) = values.find(|(name, value)| value.is_some() && share_waits::NAMES.contains(&name.as_str()))?;
        // This node's registration may be from before its upgrade.
        let old = self.state.brokers().find(|broker| broker.id != self.node && !supports_waits(&broker.features))?;
        let message = format!(
            "Broker {} runs a release that ignores {name}, and would deliver records early. Upgrade or unregister it \
             first.",
            old.id
        );
        Some(Refusal::new(ErrorCode::InvalidConfig, message))
    }

    /// Refuses a broker that would ignore a group's settings.
    pub(super) fn check_wait_support(&self, registration: &Registration) -> Result<(), Refusal> {
        if supports_waits(&registration.features) {
            return Ok(());
        }
        let Some(group) = self.state.groups_with_waits().next() else { return Ok(()) };
        let message = format!(
            "Group {} has a back-off, a delay or key order, which broker {} does not support. Upgrade the broker, or \
             unset those configs.",
            excerpt(group),
            registration.id
        );
        Err(Refusal::new(ErrorCode::UnsupportedVersion, message))
    }
}
