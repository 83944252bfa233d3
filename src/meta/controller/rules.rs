//! The effective replication policy of a topic: its settings, combined with each broker's static config.
//!
//! Without a topic or cluster-wide override, each broker uses its own config file, and the files can differ, for
//! example during a rolling change. The ELR (KIP-966) depends on how records were acknowledged. Each broker therefore
//! registers two static settings as features: its `min.insync.replicas`, and whether it flushes records before
//! acknowledging them.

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
/// The `flush.messages` value at which records are flushed before they are acknowledged.
const ON_DISK: i64 = 1;
/// The topic-level and broker-level names of that setting.
const FLUSH: [&str; 2] = ["flush.messages", "log.flush.interval.messages"];

type Features = [(String, i16, i16)];

/// The features that a broker uses to register its static replication settings.
pub fn told_by_file(file: &BrokerSettings) -> [(String, i16, i16); 2] {
    let min_isr = i16::try_from(file.topic.min_insync_replicas).unwrap_or(i16::MAX);
    let on_disk = i16::from(file.topic.flush_messages == ON_DISK);
    [(TOLD_MIN_ISR.to_owned(), min_isr, min_isr), (TOLD_ON_DISK.to_owned(), on_disk, on_disk)]
}

fn told(features: &Features, what: &str) -> Option<usize> {
    let (.., level) = features.iter().find(|(name, ..)| name == what)?;
    usize::try_from(*level).ok()
}

/// The replication policy of one topic.
#[derive(Clone, Debug)]
pub(super) struct Rules {
    pub settings: TopicSettings,
    /// The log ends reported by each broker.
    pub log_ends: Arc<BTreeMap<NodeId, LogEnds>>,
    /// Each broker's static `min.insync.replicas`. Empty if a dynamic override applies.
    by_file: Vec<(NodeId, usize)>,
    /// Whether the flush setting comes from the brokers' static configs.
    flush_by_file: bool,
}

impl Rules {
    /// The minimum ISR size that this leader needs to acknowledge writes. For `NO_LEADER`, the maximum over all
    /// brokers.
    pub fn enough_under(&self, leader: NodeId) -> usize {
        let told = self.by_file.iter().filter(|(id, _)| *id == leader || leader == NO_LEADER).map(|(_, told)| *told);
        told.max().unwrap_or_else(|| usize::try_from(self.settings.min_insync_replicas).unwrap_or(1)).max(1)
    }

    /// Whether the broker's previous incarnation flushed records before acknowledging them.
    pub fn was_on_disk(&self, before: &BrokerImage) -> bool {
        match told(&before.features, TOLD_ON_DISK).filter(|_| self.flush_by_file) {
            Some(told) => told == 1,
            None => self.settings.flush_messages == ON_DISK,
        }
    }
}

impl Controller {
    /// The replication policy of a topic.
    pub(super) fn rules(&self, topic: &str) -> Rules {
        let settings = self.topic_settings(topic);
        let (own, all) =
            (self.state.overrides(ResourceType::Topic, topic), self.state.overrides(ResourceType::Broker, ""));
        let by_file = |names: &[&str]| !names.iter().any(|name| own.contains_key(*name) || all.contains_key(*name));
        let in_sync = |broker: &BrokerImage| Some((broker.id, told(&broker.features, TOLD_MIN_ISR)?));
        let told = if by_file(&[MIN_ISR]) { self.state.brokers().filter_map(in_sync).collect() } else { Vec::new() };
        Rules { settings, log_ends: self.log_ends.clone(), by_file: told, flush_by_file: by_file(&FLUSH) }
    }

    /// Rejects enabling flush-before-acknowledge while an ISR or ELR member that acknowledged without flushing is down.
    /// That broker would be assumed to have all its records on disk, and could be elected without them.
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
                "cannot set flush.messages = 1 while these brokers are down, because they may have lost unflushed \
                 records: {} (hint: start them, or remove them permanently with kq broker decommission)",
                names.join(", ")
            );
            Refusal::new(ErrorCode::InvalidConfig, message)
        })
    }
}
