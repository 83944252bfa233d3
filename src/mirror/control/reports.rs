//! The latest reports of the brokers for one mirror.

use crate::api::report_mirrors::{
    MirrorProgress, MirrorReport, NeededLimit, OffsetsPartition, PartitionReport, TopicProgress,
};
use crate::broker::NodeState;
use crate::mirror::task::Plan;
use kq_base::collections::{CollectMap, SmallMap};
use kq_base::types::{Epoch, Millis, NodeId, Offset, Partition, TopicId};
use kq_base::wire::Str;
use kq_group::OFFSETS_TOPIC;
use kq_meta::Image;
use kq_meta::mirror::{MirroredTopic, State};
use std::collections::{BTreeMap, BTreeSet};

/// A broker's report counts for this long.
const FRESH_MS: Millis = 5_000;

#[derive(Debug)]
pub(super) struct PartitionEntry {
    pub at: Millis,
    /// The topic's state and attempt as the leader knew them.
    pub state: i8,
    pub attempt: i32,
    pub report: PartitionReport<'static>,
    /// The source's end in the same leader's previous report.
    earlier_source_end: Option<Offset>,
}

#[derive(Debug)]
pub(super) struct BrokerEntry {
    pub at: Millis,
    pub bytes_per_second: i64,
    pub groups: i32,
    pub group_sync_age_ms: Millis,
    group_problem: Option<String>,
    is_busy: bool,
    /// The `retention.bytes` of the topics that need more than they have.
    needed_limits: BTreeMap<TopicId, i64>,
    promotion: i32,
    synced: Vec<OffsetsPartition>,
    /// By topic, and by whether the clamp was for a truncation.
    clamped: BTreeMap<(TopicId, bool), Vec<OffsetsPartition>>,
}

#[derive(Debug, Default)]
pub(super) struct Reports {
    partitions: BTreeMap<(TopicId, Partition), PartitionEntry>,
    brokers: SmallMap<NodeId, BrokerEntry>,
}

impl Reports {
    pub(crate) fn on_report(
        &mut self,
        state: &NodeState,
        broker: NodeId,
        report: &MirrorReport<'_>,
        needed_limits: &[NeededLimit],
    ) {
        let mut is_busy = report.bytes_per_second > 0;
        for topic in &report.topics {
            for partition in &topic.partitions {
                let key = (topic.topic_id, partition.partition_index);
                // A deposed leader may still report.
                if state.image.partition(key.0, key.1).is_none_or(|known| known.leader_epoch != partition.leader_epoch)
                {
                    continue;
                }
                is_busy |= partition.is_verified && partition.high_watermark < partition.source_end_offset;
                let mut report = owned(partition);
                if let Some(earlier) = self.partitions.get(&key).filter(|_| report.source_end_offset < 0) {
                    // A new leader has had no response from the source, which may be gone for good.
                    report.source_start_offset = report.source_start_offset.max(earlier.report.source_start_offset);
                    report.source_end_offset = earlier.report.source_end_offset;
                }
                let earlier = self.partitions.get(&key).map(|earlier| &earlier.report);
                let earlier =
                    earlier.filter(|earlier| earlier.is_verified && earlier.leader_epoch == report.leader_epoch);
                let earlier_source_end = earlier.map(|earlier| earlier.source_end_offset);
                self.partitions.insert(
                    key,
                    PartitionEntry {
                        at: state.now,
                        state: topic.state,
                        attempt: topic.attempt,
                        report,
                        earlier_source_end,
                    },
                );
            }
        }
        self.partitions.retain(|(topic, _), _| state.image.topic_by_id(*topic).is_some());
        let clamped = report.topics.iter().filter(|topic| !topic.clamped.is_empty());
        let entry = BrokerEntry {
            at: state.now,
            bytes_per_second: report.bytes_per_second,
            groups: report.groups,
            group_sync_age_ms: report.group_sync_age_ms,
            group_problem: report.group_problem.as_deref().map(str::to_owned),
            is_busy,
            needed_limits: needed_limits.iter().map(|limit| (limit.topic_id, limit.retention_bytes)).collect_map(),
            promotion: report.promotion,
            synced: report.synced.clone(),
            clamped: clamped
                .map(|topic| ((topic.topic_id, topic.state == State::Truncating as i8), topic.clamped.clone()))
                .collect_map(),
        };
        self.brokers.insert(broker, entry);
    }

    /// The answer to a report.
    pub(crate) fn progress(&self, state: &NodeState, plan: &Plan) -> MirrorProgress<'static> {
        let of_topic = |topic: &MirroredTopic| {
            let high_watermark = |index| self.last(topic.id, index).map_or(-1, |entry| entry.report.high_watermark);
            TopicProgress {
                topic_id: topic.id,
                high_watermarks: indexes(&state.image, topic).map(high_watermark).collect(),
            }
        };
        MirrorProgress {
            name: plan.name.clone().into(),
            busy_brokers: self.fresh_brokers(state.now).filter(|broker| broker.is_busy).count() as i32,
            topics: plan.topics.values().filter(|topic| plan.copies(topic)).map(of_topic).collect(),
        }
    }

    pub(crate) fn fresh_brokers(&self, now: Millis) -> impl Iterator<Item = &BrokerEntry> {
        self.brokers.values().filter(move |broker| now - broker.at < FRESH_MS)
    }

    pub(crate) fn group_problems(&self, now: Millis) -> impl Iterator<Item = String> {
        self.fresh_brokers(now).filter_map(|broker| broker.group_problem.clone())
    }

    /// The `retention.bytes` that a topic needs, if it has less.
    pub(crate) fn needed_limit(&self, now: Millis, topic: TopicId) -> Option<i64> {
        self.fresh_brokers(now).filter_map(|broker| broker.needed_limits.get(&topic).copied()).max()
    }

    /// The last report of a partition, by any leader.
    pub(crate) fn last(&self, topic: TopicId, index: Partition) -> Option<&PartitionEntry> {
        self.partitions.get(&(topic, index))
    }

    /// The report of a partition's present leader, made in the topic's present state. A later leader learns of that
    /// state before it learns of its election.
    pub(crate) fn current(
        &self,
        image: &Image,
        topic: &MirroredTopic,
        index: Partition,
    ) -> Option<&PartitionReport<'static>> {
        let entry = self.last(topic.id, index)?;
        let known = image.partition(topic.id, index)?;
        let is_current = (entry.report.leader_epoch, entry.state, entry.attempt)
            == (known.leader_epoch, topic.state as i8, topic.attempt);
        is_current.then_some(&entry.report)
    }

    /// Whether a partition has what its source had at the previous report. A busy one never has everything.
    pub(crate) fn has_caught_up(&self, image: &Image, topic: &MirroredTopic, index: Partition) -> bool {
        let earlier_end = self.last(topic.id, index).and_then(|entry| entry.earlier_source_end);
        self.current(image, topic, index).is_some_and(|report| {
            report.is_verified && report.high_watermark >= earlier_end.unwrap_or(report.source_end_offset)
        })
    }

    /// Whether every group coordinator has completed the last sync for a promotion.
    pub(crate) fn has_synced_groups(&self, image: &Image, promotion: i32) -> bool {
        let reports = self.brokers.values().filter(|broker| broker.promotion == promotion);
        image.topic(OFFSETS_TOPIC).is_some() && covers_all_groups(image, reports.flat_map(|broker| &broker.synced))
    }

    pub(crate) fn has_clamped_groups(&self, image: &Image, topic: &MirroredTopic) -> bool {
        let key = (topic.id, topic.state == State::Truncating);
        let clamped = self.brokers.values().filter_map(|broker| broker.clamped.get(&key)).flatten();
        covers_all_groups(image, clamped)
    }
}

/// The indexes of a topic's partitions.
pub(super) fn indexes(image: &Image, topic: &MirroredTopic) -> std::ops::Range<Partition> {
    0..image.topic_by_id(topic.id).map_or(0, |known| known.partitions.len() as Partition)
}

/// Whether the present leader of every partition of the offsets topic is among `done`.
fn covers_all_groups<'a>(image: &Image, done: impl Iterator<Item = &'a OffsetsPartition>) -> bool {
    let done: BTreeSet<(Partition, Epoch)> = done.map(|shard| (shard.partition_index, shard.leader_epoch)).collect();
    let mut all = image.topic(OFFSETS_TOPIC).into_iter().flat_map(|topic| (0..).zip(&topic.partitions));
    all.all(|(index, partition)| done.contains(&(index, partition.leader_epoch)))
}

fn owned(report: &PartitionReport<'_>) -> PartitionReport<'static> {
    let text = |text: &Option<Str<'_>>| text.as_deref().map(|text| Str::from(text.to_owned()));
    PartitionReport {
        partition_index: report.partition_index,
        leader_epoch: report.leader_epoch,
        high_watermark: report.high_watermark,
        is_committed: report.is_committed,
        is_verified: report.is_verified,
        source_start_offset: report.source_start_offset,
        source_end_offset: report.source_end_offset,
        lag_ms: report.lag_ms,
        contact_age_ms: report.contact_age_ms,
        failure: text(&report.failure),
        delay: text(&report.delay),
    }
}
