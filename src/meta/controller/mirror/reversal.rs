//! Makes topics that this cluster already has follow a source: they are fenced, and then truncated where they diverge.

use super::entries::adopt_local_entries;
use super::settings::is_local_setting;
use super::{Topics, configure_mirror, create_mirror, position, refuse};
use crate::controller::ControllerContext;
use crate::mirror::{Mirror, MirrorAction, MirrorChange, MirroredTopic, State};
use crate::{Image, MetadataRecord, Refusal, ResourceType};
use kq_base::types::{ErrorCode, Millis, Offset, Partition, has_epoch_ranges_left};
use kq_config::{TopicSettings, excerpt};
use std::collections::{BTreeMap, BTreeSet};

const COORDINATOR_TOPICS: [&str; 3] = ["__consumer_offsets", "__share_group_state", "__transaction_state"];

pub(super) fn fence_topics(
    cx: &ControllerContext,
    at: Millis,
    stored: Option<Mirror>,
    change: &MirrorChange,
) -> Result<Vec<MetadataRecord>, Refusal> {
    let image = cx.image();
    let name = change.name.as_str();
    let is_new = stored.as_ref().is_none_or(|stored| stored.state == State::Stopped);
    let mut mirror = match stored {
        Some(stored) if !is_new => stored,
        Some(stored) => Mirror {
            created_at: at.max(stored.created_at + 1),
            source_cluster: None,
            is_source_rebuilt: false,
            promotions: 0,
            refusal: None,
            wants_merge: false,
            is_merged: false,
            ..stored
        },
        None => {
            create_mirror(cx, at, None, change)?;
            Mirror { created_at: at, is_reverse: true, ..Mirror::default() }
        }
    };
    let is_stopping = image.mirrored_topics(name).any(|(_, row)| matches!(row.state, State::Stopping | State::Sealing));
    if is_stopping || mirror.promotion.is_some() {
        return Err(refuse("A promotion or a failover of this mirror is in progress. Wait for it.".to_owned()));
    }
    let mut records = configure_mirror(cx, &mut mirror, change)?;
    let named: BTreeSet<&str> = change.topics.iter().map(String::as_str).collect();
    if is_new {
        mirror.state = State::Fenced;
        for (topic, _) in image.mirrored_rows(name).filter(|(topic, _)| !named.contains(topic)) {
            records.extend(image.tables().mirrored_topics.delete(topic));
        }
    }
    records.extend(mirror.records(image, name));
    for topic in named {
        records.extend(fenced_row(image, name, topic)?.records(image, topic));
    }
    Ok(records)
}

fn fenced_row(image: &Image, mirror: &str, name: &str) -> Result<MirroredTopic, Refusal> {
    let topic = image.topic(name).filter(|_| !COORDINATOR_TOPICS.contains(&name)).ok_or_else(|| {
        Refusal::new(ErrorCode::UnknownTopicOrPartition, format!("There is no topic '{}' to fence.", excerpt(name)))
    })?;
    let stopped = match image.mirrored_row(name).filter(|row| row.id == topic.id) {
        Some(row) if row.state == State::Stopped => row,
        Some(row) if row.mirror == mirror => return Ok(row),
        Some(row) => {
            return Err(refuse(format!("Topic '{name}' is copied by mirror '{}'. Stop it there first.", row.mirror)));
        }
        None => MirroredTopic::default(),
    };
    if !topic.partitions.iter().all(|partition| has_epoch_ranges_left(partition.leader_epoch)) {
        return Err(refuse(format!(
            "Topic '{name}' has used up its leader epochs, so it cannot move again. Exclude it from the mirror."
        )));
    }
    Ok(MirroredTopic {
        mirror: mirror.to_owned(),
        id: topic.id,
        state: State::Fencing,
        own_settings: stopped.own_settings,
        held_settings: stopped.held_settings,
        is_adopted: true,
        ..MirroredTopic::default()
    })
}

pub(super) fn request_merge(mirror: &mut Mirror) -> Result<(), Refusal> {
    if mirror.state != State::Stopped {
        return Err(refuse("The mirror has not stopped. Promote it or fail it over first.".to_owned()));
    }
    mirror.wants_merge = true;
    Ok(())
}

/// `change.skips` has the offsets where the partitions diverge, and `change.topics` the topics to copy afresh.
/// `change.settings` pairs topics with the settings that the source keeps for itself.
pub(super) fn reverse(
    cx: &ControllerContext,
    mirror: &mut Mirror,
    topics: &mut Topics,
    change: &MirrorChange,
    at: Millis,
) -> Result<Vec<MetadataRecord>, Refusal> {
    let mut wanted: BTreeMap<usize, BTreeMap<Partition, Offset>> = BTreeMap::new();
    for (topic, index, offset) in &change.skips {
        wanted.entry(position(topics, &change.name, topic)?).or_default().insert(*index, *offset);
    }
    // A standby has recorded its own settings, and follows the primary in all others.
    let is_standby = mirror.switch_epoch.is_some() && !mirror.is_primary && !mirror.is_reverse;
    for (topic, setting) in change.settings.iter().filter(|_| !is_standby) {
        let at = position(topics, &change.name, topic)?;
        let own = &mut topics[at].1.own_settings;
        let is_new =
            |name: &String| kq_config::topic::find(name).is_some() && !is_local_setting(name) && !own.contains(name);
        let new = setting.clone().filter(is_new);
        own.extend(new);
    }
    for (position, offsets) in wanted {
        let (name, row) = &mut topics[position];
        if !row.state.is_fenced() {
            // The request is a repetition.
            continue;
        }
        let is_within = |(index, offset)| row.ends.get(index).is_some_and(|end| (0..=*end).contains(offset));
        if offsets.len() != row.ends.len() || !offsets.iter().all(is_within) {
            return Err(refuse(format!("Topic '{name}' must be fenced, and needs an offset within each partition.")));
        }
        // Compaction may have removed a key's record because of a later one that is truncated.
        let is_compacted =
            TopicSettings::in_force(cx.settings(), cx.image().overrides(ResourceType::Topic, name)).compact;
        row.is_copied_afresh = change.topics.contains(name) || (is_compacted && offsets != row.ends);
        row.is_replacing = row.is_copied_afresh;
        row.replaced_at = (!row.is_copied_afresh && offsets != row.ends).then_some(at);
        row.state = State::Truncating;
        row.ends = offsets;
        // A log that is kept has been behind since the source's cutover, if the plan has recorded that time.
        if row.is_copied_afresh {
            row.attempt_at = at;
        }
    }
    if mirror.state != State::Fenced {
        return Ok(Vec::new());
    }
    mirror.state = State::Mirroring;
    Ok(adopt_local_entries(cx, &change.name, mirror))
}

/// Refuses the actions that would skip a step of a reversal.
pub(super) fn check_not_reversing(
    mirror: &Mirror,
    topics: &Topics,
    chosen: &[usize],
    action: MirrorAction,
) -> Result<(), Refusal> {
    let mut rows = chosen.iter().map(|at| &topics[*at].1);
    let is_refused = match action {
        MirrorAction::Pause | MirrorAction::Promote => {
            mirror.state == State::Fenced || rows.any(|row| row.state < State::Mirroring)
        }
        MirrorAction::Resume => mirror.state == State::Fenced,
        MirrorAction::Failover => rows.any(|row| row.truncation(0).is_some()),
        _ => false,
    };
    let message = "The mirror is being reversed. Repeat `kq mirror failback` or `kq mirror switch` to finish that.";
    if is_refused { Err(refuse(message.to_owned())) } else { Ok(()) }
}
