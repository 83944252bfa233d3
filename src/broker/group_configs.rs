//! Per-group config overrides, cached for the coordinators. A change applies from the group's next operation, so an
//! existing member gets a new heartbeat interval or session timeout with its next heartbeat.

use super::Broker;
use crate::config::group_config;
use crate::meta::ResourceType;

impl Broker {
    /// Recomputes one group's settings after its configs change.
    pub(super) fn configure_group(&mut self, group: &str) {
        let own = self.image.overrides(ResourceType::Group, group);
        if own.is_empty() {
            self.groups.overrides.remove(group);
        } else {
            let settings = group_config::effective(&self.settings.groups, own);
            self.groups.overrides.insert(group.to_owned(), settings);
        }
    }

    /// Recomputes all groups' settings after the broker's settings change or the metadata is loaded.
    pub(super) fn configure_groups(&mut self) {
        let names: Vec<String> = self.image.configured(ResourceType::Group).map(str::to_owned).collect();
        for name in names {
            self.configure_group(&name);
        }
    }
}
