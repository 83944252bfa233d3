//! The changes that follow from a mirror's source and from its brokers' progress. They were planned on committed
//! metadata, so each checks the latest state again.

use super::cancel_promotion;
use super::settings::{end_reversal, follow_settings, followed_settings, raised_min_isr, standby_defaults};
use crate::controller::ControllerContext;
use crate::controller::configs::decide_configs;
use crate::controller::topics::{decide_more_partitions, decide_one_topic};
use crate::image::{Overrides, ResourceType, TopicImage};
use crate::kind::Kind;
use crate::mirror::{Mirror, MirroredTopic, State, is_recreated};
use crate::snapshot::full_partition_record;
use crate::{ConfigChange, MetadataRecord, MorePartitions, NewTopic, PartitionImage, Refusal, Reply};
use kq_base::types::{Millis, Partition, TopicId, next_epoch_range};

/// A topic as its source describes it.
pub struct SourceTopic {
    pub name: String,
    pub id: TopicId,
    pub partitions: i32,
    pub replication_factor: i16,
    pub min_isr: Option<usize>,
    pub settings: Overrides,
    /// The names in `settings` that are the source's defaults.
    pub default_settings: Vec<String>,
    /// The values of all settings that could be copied, including defaults.
    pub effective_settings: Overrides,
    pub skipped_settings: Vec<String>,
}

/// The records that change a mirror and its existing topics as `change` does.
pub fn decide_mirror_rows(
    cx: &ControllerContext,
    name: &str,
    change: impl FnOnce(&mut Mirror, &mut Vec<(String, MirroredTopic)>),
) -> Vec<MetadataRecord> {
    let image = cx.image();
    let Some(mut mirror) = image.mirror(name) else { return Vec::new() };
    let mut topics = image.mirrored_topics(name).map(|(topic, row)| (topic.name.clone(), row)).collect();
    change(&mut mirror, &mut topics);
    let mut records = [image.standby_records(name, &mirror), mirror.records(image, name)].concat();
    for (topic, row) in &mut topics {
        let before = image.mirror_state(topic);
        if before.is_some() && row.state == State::Stopped {
            records.extend(end_reversal(cx, &mirror, topic, row));
        }
        // The records that follow have another cluster's producers.
        if before.is_some_and(|before| {
            row.state == State::Stopped || (before, row.state) == (State::Truncating, State::Mirroring)
        }) {
            records.extend(image.topic(topic).into_iter().flat_map(promoted_partitions));
        }
        records.extend(row.records(image, topic));
    }
    checked(records)
}

pub fn decide_promotion_refused(cx: &ControllerContext, name: &str, promotion: i32, why: &str) -> Vec<MetadataRecord> {
    decide_mirror_rows(cx, name, |mirror, topics| {
        if mirror.promotions == promotion && mirror.promotion.is_some() {
            cancel_promotion(mirror, topics, why);
        }
    })
}

/// Creates the mirror's copy of a topic, or makes it follow the source's settings and partitions.
pub fn decide_mirrored_topic(
    cx: &mut ControllerContext,
    mirror: &str,
    factor: Option<i16>,
    wall_clock: Millis,
    source: SourceTopic,
) -> Result<Vec<MetadataRecord>, Refusal> {
    if cx.image().mirror(mirror).is_none_or(|mirror| mirror.state != State::Mirroring) {
        return Ok(Vec::new());
    }

    let exists = |row: &MirroredTopic| cx.image().topic_by_id(row.id).is_some();
    match cx.image().mirrored_row(&source.name).filter(|row| row.mirror == mirror) {
        Some(row) if exists(&row) && row.state >= State::Stopping => Ok(Vec::new()),
        Some(row) if exists(&row) => follow_source(cx, row, source).map(checked),
        Some(row) if row.is_promoted && !is_recreated(row.source_id, source.id) => Ok(Vec::new()),
        _ => create_copy(cx, mirror, factor, wall_clock, source).map(checked),
    }
}

fn create_copy(
    cx: &mut ControllerContext,
    mirror: &str,
    factor: Option<i16>,
    at: Millis,
    source: SourceTopic,
) -> Result<Vec<MetadataRecord>, Refusal> {
    let brokers = i16::try_from(cx.image().brokers().count().max(1)).unwrap_or(i16::MAX);
    let default = i16::try_from(cx.settings().default_replication_factor).unwrap_or(i16::MAX);
    let settings = followed_settings(cx, mirror, &source);
    let replication_factor = factor.unwrap_or(default.max(source.replication_factor.min(brokers)));
    let mut row = MirroredTopic {
        mirror: mirror.to_owned(),
        source_id: source.id,
        attempt_at: at,
        temporary_settings: standby_defaults(cx.image(), mirror, &source, &settings),
        copied_settings: settings.keys().cloned().collect(),
        skipped_settings: source.skipped_settings.clone(),
        ..MirroredTopic::default()
    };
    let min_isr = raised_min_isr(cx, &mut row, &source, (&settings, replication_factor.max(1) as usize));
    let topic = NewTopic {
        name: source.name.clone(),
        partitions: source.partitions,
        replication_factor,
        configs: settings.into_iter().map(|(name, value)| (name, Some(value))).chain(min_isr).collect(),
        ..NewTopic::default()
    };
    let mut created = Vec::new();
    row.id = decide_one_topic(cx, topic, &mut Default::default(), &mut created)?.id;
    // The row comes first, so that no replica ever takes the topic for writable.
    Ok([row.records(cx.image(), &source.name), created].concat())
}

fn follow_source(
    cx: &mut ControllerContext,
    mut row: MirroredTopic,
    source: SourceTopic,
) -> Result<Vec<MetadataRecord>, Refusal> {
    let values = follow_settings(cx, &mut row, &source);
    let mut records = Vec::new();
    if !values.is_empty() {
        let change = ConfigChange { resource: ResourceType::Topic, name: source.name.clone(), values };
        records = accepted(decide_configs(cx, vec![change]))?;
    }
    let have = cx.image().topic_by_id(row.id).map_or(0, |topic| topic.partitions.len());
    if usize::try_from(source.partitions).is_ok_and(|total| total > have) && !row.state.is_in_cutover() {
        let more = MorePartitions { topic: source.name.clone(), total: source.partitions, assignments: None };
        decide_more_partitions(cx, more, &mut Default::default(), &mut records)?;
    }
    records.extend(row.records(cx.image(), &source.name));
    Ok(records)
}

pub(super) fn accepted((records, reply): (Vec<MetadataRecord>, Reply)) -> Result<Vec<MetadataRecord>, Refusal> {
    match reply {
        Reply::Refused(refusal) => Err(refusal),
        _ => Ok(records),
    }
}

fn promoted_partitions(topic: &TopicImage) -> impl Iterator<Item = MetadataRecord> {
    topic.partitions.iter().enumerate().map(|(index, partition)| {
        let leader_epoch = next_epoch_range(partition.leader_epoch);
        let promoted =
            PartitionImage { leader_epoch, partition_epoch: partition.partition_epoch + 1, ..partition.clone() };
        full_partition_record(topic.id, index as Partition, &promoted)
    })
}

/// Asserts that a mirror writes only the kinds of records that [`Kind::handling`] allows it.
pub(super) fn checked(records: Vec<MetadataRecord>) -> Vec<MetadataRecord> {
    for kind in records.iter().map(Kind::of) {
        assert!(kind.is_changed_by_mirrors(), "a mirror leaves {kind:?} untouched");
    }
    records
}
