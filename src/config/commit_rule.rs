//! `flush.replicas`: which replicas must sync a record before it is committed.

use super::broker::BrokerSettings;
use super::key::declared;
use std::collections::BTreeMap;

/// Which members of the ISR must have synced a record before it is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitRule {
    All,
    AllButOne,
}

impl CommitRule {
    /// The name of the topic's setting, and that of the broker's.
    pub const SETTINGS: [&str; 2] = [declared!(Topic, "flush.replicas"), declared!(Broker, "log.flush.replicas")];

    pub fn name(self) -> &'static str {
        match self {
            CommitRule::All => "all",
            CommitRule::AllButOne => "all-but-one",
        }
    }

    pub fn parse(text: &str) -> Option<CommitRule> {
        [CommitRule::All, CommitRule::AllButOne].into_iter().find(|rule| rule.name() == text.trim())
    }

    /// The rule that a topic with these overrides, or its broker, has been given.
    pub(super) fn configured(broker: &BrokerSettings, overrides: &BTreeMap<String, String>) -> Option<CommitRule> {
        let [of_topic, of_broker] = CommitRule::SETTINGS;
        let own = overrides.get(of_topic).and_then(|text| CommitRule::parse(text));
        own.or_else(|| CommitRule::parse(broker.layers().into_iter().find_map(|layer| layer.get(of_broker))?))
    }
}
