//! The effective replication policy of a topic: its settings, combined with each broker's static config.
//!
//! Without a topic or cluster-wide override, each broker uses its own config file, and the files can differ, for
//! example during a rolling change. The ELR (KIP-966) depends on how records were acknowledged. Each broker therefore
//! registers two static settings as features: its `min.insync.replicas`, and whether it flushes records before
//! acknowledging them.

use super::ControllerContext;
use super::command::{ConfigChange, Refusal, Registration};
use super::elect::{BrokerLogs, LeaderRanks};
use super::guard_rails::pin_retention;
use crate::image::{BrokerImage, Image, ResourceType, TopicImage};
use crate::retention_defaults::{is_retention_feature, registered_retention};
use crate::{MetadataRecord, NO_LEADER};
use kq_base::types::{ErrorCode, NodeId};
use kq_config::{BrokerSettings, TopicSettings, declared};
use std::collections::BTreeSet;
use std::sync::Arc;

const MIN_ISR: &str = declared!(Topic, "min.insync.replicas");
const UNCLEAN_ELECTIONS: &str = declared!(Broker, "unclean.leader.election.enable");
const MIN_ISR_FEATURE: &str = "kq.min.insync.replicas";
const FLUSH_BEFORE_ACK_FEATURE: &str = "kq.acknowledged.on.disk";
/// The `flush.messages` value at which records are flushed before they are acknowledged.
const FLUSH_EVERY_MESSAGE: i64 = 1;
/// The topic-level and broker-level names of that setting.
const FLUSH: [&str; 2] = [declared!(Topic, "flush.messages"), declared!(Broker, "log.flush.interval.messages")];

type Features = [(String, i16, i16)];

/// The features that a broker uses to register its static replication settings.
pub fn static_config_features(file: &BrokerSettings) -> [(String, i16, i16); 2] {
    let min_isr = registered_min_isr(file) as i16;
    let on_disk = i16::from(file.topic.flush_messages == FLUSH_EVERY_MESSAGE);
    [(MIN_ISR_FEATURE.to_owned(), min_isr, min_isr), (FLUSH_BEFORE_ACK_FEATURE.to_owned(), on_disk, on_disk)]
}

/// The `min.insync.replicas` that a broker with this file registers.
pub fn registered_min_isr(file: &BrokerSettings) -> usize {
    file.topic.min_insync_replicas.clamp(0, i16::MAX.into()) as usize
}

fn flushes_every_message(value: &str) -> bool {
    value.trim().parse() == Ok(FLUSH_EVERY_MESSAGE)
}

fn feature_level(features: &Features, feature: &str) -> Option<usize> {
    let (.., level) = features.iter().find(|(name, ..)| name == feature)?;
    usize::try_from(*level).ok()
}

/// The `min.insync.replicas` in a broker's config file.
pub fn static_min_isr(broker: &BrokerImage) -> Option<usize> {
    feature_level(&broker.features, MIN_ISR_FEATURE)
}

/// Whether a broker's config file puts its replicas of a topic in page-cache mode.
pub fn selects_page_cache(image: &Image, topic: &str, broker: &BrokerImage) -> bool {
    feature_level(&broker.features, FLUSH_BEFORE_ACK_FEATURE) == Some(0) && is_static(image, topic, &FLUSH)
}

/// Whether no dynamic config overrides the brokers' files for a topic. `names` are the names of one setting.
fn is_static(image: &Image, topic: &str, names: &[&str]) -> bool {
    let own = image.overrides(ResourceType::Topic, topic);
    let all = image.overrides(ResourceType::Broker, "");
    !names.iter().any(|name| own.contains_key(*name) || all.contains_key(*name))
}

/// The replication policy of one topic.
#[derive(Clone, Debug)]
pub(super) struct ReplicationPolicy {
    pub settings: TopicSettings,
    pub logs: BrokerLogs,
    pub ranks: Arc<LeaderRanks>,
    /// A mirror writes the topic. A reversal truncates it without a new epoch in the log.
    pub has_mirror: bool,
    /// Each broker's static `min.insync.replicas`. Empty if a dynamic override applies.
    static_min_isr: Vec<(NodeId, usize)>,
    /// Whether the flush setting comes from the brokers' static configs.
    flush_is_static: bool,
}

impl ReplicationPolicy {
    pub(crate) fn of(cx: &ControllerContext, topic: &str) -> ReplicationPolicy {
        let settings = topic_settings(cx, topic);
        let by_file = |names: &[&str]| is_static(cx.image(), topic, names);
        let in_sync = |broker: &BrokerImage| Some((broker.id, static_min_isr(broker)?));
        let static_min_isr =
            if by_file(&[MIN_ISR]) { cx.image().brokers().filter_map(in_sync).collect() } else { Vec::new() };
        ReplicationPolicy {
            settings,
            logs: cx.elections().logs(cx),
            ranks: cx.elections().ranks(),
            has_mirror: cx.image().mirror_state(topic).is_some(),
            static_min_isr,
            flush_is_static: by_file(&FLUSH),
        }
    }

    /// The minimum ISR size that this leader needs to acknowledge writes. For `NO_LEADER`, the maximum over all
    /// brokers.
    pub(crate) fn min_isr_for(&self, leader: NodeId) -> usize {
        let configured = self
            .static_min_isr
            .iter()
            .filter(|(id, _)| *id == leader || leader == NO_LEADER)
            .map(|(_, configured)| *configured);
        configured.max().unwrap_or_else(|| usize::try_from(self.settings.min_insync_replicas).unwrap_or(1)).max(1)
    }

    /// Whether the broker's previous incarnation flushed records before acknowledging them.
    pub(crate) fn flushed_before_ack(&self, before: &BrokerImage) -> bool {
        match feature_level(&before.features, FLUSH_BEFORE_ACK_FEATURE).filter(|_| self.flush_is_static) {
            Some(level) => level == 1,
            None => self.settings.flush_messages == FLUSH_EVERY_MESSAGE,
        }
    }
}

/// The records for a running broker that registers again, because a reload has changed its defaults for retention or has
/// raised its minimum ISR.
pub(super) fn update_reloaded_defaults(
    cx: &mut ControllerContext,
    mut broker: BrokerImage,
    registration: &Registration,
) -> Vec<MetadataRecord> {
    let min_isr = |features: &Features| feature_level(features, MIN_ISR_FEATURE);
    let has_same_retention = registered_retention(&broker.features) == registered_retention(&registration.features);
    if has_same_retention && min_isr(&broker.features) >= min_isr(&registration.features) {
        return Vec::new();
    }
    let is_reloaded = |feature: &(String, i16, i16)| is_retention_feature(feature) || feature.0 == MIN_ISR_FEATURE;
    broker.features.retain(|feature| !is_reloaded(feature));
    broker.features.extend(registration.features.iter().filter(|feature| is_reloaded(feature)).cloned());
    let mut records = pin_retention(cx, registration);
    records.push(broker.record());
    records
}

fn topic_settings(cx: &ControllerContext, topic: &str) -> TopicSettings {
    let overrides = cx.image().overrides(ResourceType::Topic, topic);
    if overrides.is_empty() {
        return cx.settings().topic.clone();
    }
    TopicSettings::in_force(cx.settings(), overrides)
}

/// Whether only the file of this controller, which is no broker, may allow unclean elections. Leaders cannot know of that.
pub(super) fn has_own_unclean_elections(cx: &ControllerContext) -> bool {
    let is_overridden = cx.image().overrides(ResourceType::Broker, "").contains_key(UNCLEAN_ELECTIONS);
    cx.settings().topic.unclean_leader_election_enable && !cx.settings().cluster.roles.broker && !is_overridden
}

/// The topics whose flush setting these changes may replace with a value for which `is_wanted` holds. `None` stands for
/// the removal of an override.
fn topics_with_new_flush_setting<'a>(
    image: &'a Image,
    changes: &[ConfigChange],
    is_wanted: impl Fn(Option<&str>) -> bool,
) -> Vec<&'a TopicImage> {
    let matches =
        |(name, value): &(String, Option<String>)| FLUSH.contains(&name.as_str()) && is_wanted(value.as_deref());
    let mut topics = Vec::new();
    for change in changes.iter().filter(|change| change.values.iter().any(matches)) {
        let has_no_override =
            |topic: &&TopicImage| !image.overrides(ResourceType::Topic, &topic.name).contains_key(FLUSH[0]);
        match change.resource {
            ResourceType::Topic => topics.extend(image.topic(&change.name)),
            _ => topics.extend(image.topics().filter(has_no_override)),
        }
    }
    topics
}

/// The topics that these changes may put in disk mode.
fn topics_set_to_disk_mode<'a>(cx: &'a ControllerContext, changes: &[ConfigChange]) -> Vec<&'a TopicImage> {
    let by_file = || {
        let flushes_before_ack =
            |broker: &BrokerImage| feature_level(&broker.features, FLUSH_BEFORE_ACK_FEATURE) == Some(1);
        cx.settings().topic.flush_messages == FLUSH_EVERY_MESSAGE || cx.image().brokers().any(flushes_before_ack)
    };
    topics_with_new_flush_setting(cx.image(), changes, |value| value.map_or_else(by_file, flushes_every_message))
}

/// Starts a new leader epoch wherever these changes let a leader and a follower disagree on what a sync is. A follower in
/// page-cache mode reports unsynced records as synced, and the new epoch keeps those fetches from counting while only one
/// of the two has read the change.
pub(super) fn fence_page_cache_followers(cx: &ControllerContext, changes: &[ConfigChange]) -> Vec<MetadataRecord> {
    let mut fenced = BTreeSet::new();
    for topic in topics_set_to_disk_mode(cx, changes) {
        let policy = ReplicationPolicy::of(cx, &topic.name);
        let was_in_page_cache_mode =
            |id: &NodeId| cx.image().broker(*id).is_some_and(|broker| !policy.flushed_before_ack(broker));
        for (index, partition) in (0..).zip(&topic.partitions) {
            if partition.replicas.len() > 1 && partition.replicas.iter().any(was_in_page_cache_mode) {
                fenced.insert((topic.id, index, partition.leader));
            }
        }
    }

    // In the other direction, only a leader that spares its own sync relies on those of its followers.
    for topic in topics_with_new_flush_setting(cx.image(), changes, |value| !value.is_some_and(flushes_every_message)) {
        for (index, partition) in (0..).zip(&topic.partitions) {
            if !cx.image().commit_set(topic.id, index).is_empty() {
                fenced.insert((topic.id, index, partition.leader));
            }
        }
    }

    let with_leader = fenced.into_iter().filter(|(.., leader)| *leader != NO_LEADER);
    with_leader.map(|(topic, index, leader)| MetadataRecord::new_leader(topic, index, leader)).collect()
}

/// Rejects enabling flush-before-acknowledge while an ISR or ELR member that acknowledged without flushing is down.
/// That broker would be assumed to have all its records on disk, and could be elected without them.
pub(super) fn check_flush_change(cx: &ControllerContext, changes: &[ConfigChange]) -> Option<Refusal> {
    let mut down = BTreeSet::new();
    for topic in topics_set_to_disk_mode(cx, changes) {
        let policy = ReplicationPolicy::of(cx, &topic.name);
        let lost = |id: &NodeId| {
            cx.image().broker(*id).is_some_and(|broker| !broker.is_active() && !policy.flushed_before_ack(broker))
        };
        let eligible = topic.partitions.iter().flat_map(|p| p.isr.iter().chain(&p.elr)).copied();
        down.extend(eligible.filter(lost));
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
