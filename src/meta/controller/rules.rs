//! What a topic's replicas go by: its settings, as far as the brokers' own files do not say otherwise.
//!
//! Where neither the topic nor the cluster says it, each broker's file does, and those may differ: at least while they are
//! changed one after the other. Who stays eligible to lead (KIP-966) rests on what was acknowledged, and on how. So each
//! broker tells two things about its file when it registers, as features: its `min.insync.replicas`, and whether what it
//! acknowledges is on its disk.

use super::Controller;
use super::command::{ConfigChange, LogEnds, Refusal};
use crate::config::{BrokerSettings, TopicSettings};
use crate::error::ErrorCode;
use crate::meta::NO_LEADER;
use crate::meta::image::{BrokerImage, ResourceType, TopicImage};
use crate::types::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const MIN_ISR: &str = "min.insync.replicas";
const TOLD_MIN_ISR: &str = "kq.min.insync.replicas";
const TOLD_ON_DISK: &str = "kq.acknowledged.on.disk";
/// A topic's `flush.messages` that means: acknowledged is on disk.
const ON_DISK: i64 = 1;
/// The names of that setting: a topic's, and a broker's.
const FLUSH: [&str; 2] = ["flush.messages", "log.flush.interval.messages"];

type Features = [(String, i16, i16)];

/// The features by which a broker tells what its file says.
pub fn told_by_file(file: &BrokerSettings) -> [(String, i16, i16); 2] {
    let min_isr = i16::try_from(file.topic.min_insync_replicas).unwrap_or(i16::MAX);
    let on_disk = i16::from(file.topic.flush_messages == ON_DISK);
    [(TOLD_MIN_ISR.to_owned(), min_isr, min_isr), (TOLD_ON_DISK.to_owned(), on_disk, on_disk)]
}

fn told(features: &Features, what: &str) -> Option<usize> {
    let (.., level) = features.iter().find(|(name, ..)| name == what)?;
    usize::try_from(*level).ok()
}

/// See the module.
#[derive(Clone, Debug)]
pub(super) struct Rules {
    pub settings: TopicSettings,
    /// How far each broker said that its logs reach.
    pub log_ends: Arc<BTreeMap<NodeId, LogEnds>>,
    /// How many in sync each broker's file asks for, where it is the files that say it.
    by_file: Vec<(NodeId, usize)>,
    /// Whether it is the files that say when something is acknowledged.
    flush_by_file: bool,
}

impl Rules {
    /// How many must be in sync for this leader to acknowledge anything; under nobody, as many as any leader asked for.
    pub fn enough_under(&self, leader: NodeId) -> usize {
        let told = self.by_file.iter().filter(|(id, _)| *id == leader || leader == NO_LEADER).map(|(_, told)| *told);
        told.max().unwrap_or_else(|| usize::try_from(self.settings.min_insync_replicas).unwrap_or(1)).max(1)
    }

    /// Whether what a broker acknowledged in its last life was on its disk.
    pub fn was_on_disk(&self, before: &BrokerImage) -> bool {
        match told(&before.features, TOLD_ON_DISK).filter(|_| self.flush_by_file) {
            Some(told) => told == 1,
            None => self.settings.flush_messages == ON_DISK,
        }
    }
}

impl Controller {
    /// What a topic's replicas go by.
    pub(super) fn rules(&self, topic: &str) -> Rules {
        let settings = self.topic_settings(topic);
        let (own, all) =
            (self.state.overrides(ResourceType::Topic, topic), self.state.overrides(ResourceType::Broker, ""));
        let by_file = |names: &[&str]| !names.iter().any(|name| own.contains_key(*name) || all.contains_key(*name));
        let in_sync = |broker: &BrokerImage| Some((broker.id, told(&broker.features, TOLD_MIN_ISR)?));
        let told = if by_file(&[MIN_ISR]) { self.state.brokers().filter_map(in_sync).collect() } else { Vec::new() };
        Rules { settings, log_ends: self.log_ends.clone(), by_file: told, flush_by_file: by_file(&FLUSH) }
    }

    /// Why acknowledged cannot mean "on disk" from now on: a broker that is down, and acknowledged before that, would be taken
    /// for one that had everything there, and might lead without it.
    pub(super) fn refuse_flush(&self, changes: &[ConfigChange]) -> Option<Refusal> {
        let by_file = || {
            let told = |broker: &BrokerImage| told(&broker.features, TOLD_ON_DISK) == Some(1);
            self.settings.topic.flush_messages == ON_DISK || self.state.brokers().any(told)
        };
        let to_disk = |(name, value): &(String, Option<String>)| {
            let is_one = |value: &str| value.trim().parse() == Ok(ON_DISK);
            FLUSH.contains(&name.as_str()) && value.as_deref().map_or_else(by_file, is_one)
        };
        let mut down = BTreeSet::new();
        for change in changes.iter().filter(|change| change.values.iter().any(to_disk)) {
            let concerns = |topic: &&TopicImage| match change.resource {
                ResourceType::Topic => topic.name == change.name,
                _ => !self.state.overrides(ResourceType::Topic, &topic.name).contains_key(FLUSH[0]),
            };
            for topic in self.state.topics().filter(concerns) {
                let rules = self.rules(&topic.name);
                let lost = |id: &NodeId| {
                    self.state.broker(*id).is_some_and(|broker| !broker.is_active() && !rules.was_on_disk(broker))
                };
                let eligible = topic.partitions.iter().flat_map(|p| p.isr.iter().chain(&p.elr)).copied();
                down.extend(eligible.filter(lost));
            }
        }
        let names: Vec<String> = down.iter().map(NodeId::to_string).collect();
        (!names.is_empty()).then(|| {
            let message = format!(
                "flush.messages = 1 has to wait until these brokers are back, which acknowledged before they had it on disk: \
                 {} (hint: kq broker decommission takes one away for good)",
                names.join(", ")
            );
            Refusal::new(ErrorCode::InvalidConfig, message)
        })
    }
}
