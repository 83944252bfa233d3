//! Adds the [history](crate::topic_history) of a topic to every decision that deletes it, moves a replica, or
//! elects a leader whose log may be incomplete.

use super::ControllerContext;
use crate::rows::TableRow;
use crate::topic_history::{ShortenedStart, TopicHistory, TopicHistoryField};
use crate::{Image, MetadataRecord};
use kq_base::types::NodeId;

/// The number of deleted topics that are remembered. A directory of an earlier one stays until an operator discards it.
const DELETED_TOPICS_MAX: usize = 10_000;

/// The records that follow `record`, which is not applied yet.
pub(super) fn history_records(cx: &ControllerContext, record: &MetadataRecord) -> Vec<MetadataRecord> {
    let history = &cx.image().tables().topic_history;
    match record {
        // A restore can bring a topic back under its id.
        MetadataRecord::Topic(topic) => history.delete(topic.topic_id),
        MetadataRecord::RemoveTopic(topic) => {
            let deleted = TopicHistory { deleted_at: Some(cx.now()), ..TopicHistory::default() };
            [forget_oldest_deletions(cx.image()), history.replace(topic.topic_id, &deleted)].concat()
        }
        MetadataRecord::PartitionChange(change) if change.leader >= 0 || change.replicas.is_some() => {
            let id = change.topic_id;
            let index = change.partition_id;
            let Some(before) = cx.image().partition(id, index) else { return Vec::new() };
            let mut after = before.clone();
            after.replay(change);
            let moved = |node: &i32| (index, i64::from(*node));
            let removed = before.replicas.iter().filter(|node| !after.replicas.contains(node)).map(moved);
            let back = after.replicas.iter().map(moved).filter(|key| history.get_or_default(&id).moved.contains(key));
            let mut fields: Vec<_> = removed
                .map(|key| (key, true))
                .chain(back.map(|key| (key, false)))
                .map(TopicHistoryField::Moved)
                .collect();
            // A new controller cannot rule out a crash before the broker's first heartbeat.
            let may_have_crashed =
                cx.elections().log_ends(after.leader).is_none_or(|ends| ends.contains_key(&(id, index)));
            let has_others = before.replicas.len().max(after.replicas.len()) > 1;
            if change.leader >= 0 && has_others && (after.recovering || may_have_crashed) {
                fields.push(TopicHistoryField::UnverifiedEpoch((index, Some(after.leader_epoch))));
            }
            fields.into_iter().map(|field| TopicHistory::record(id, field)).collect()
        }
        _ => Vec::new(),
    }
}

pub(super) fn record_shortened_starts(cx: &mut ControllerContext, id: NodeId, epoch: i64, starts: &[ShortenedStart]) {
    if cx.check_broker_epoch(id, epoch).is_err() {
        return;
    }
    let is_new = |start: &&ShortenedStart| {
        cx.image().partition(start.topic, start.partition).is_some() && !cx.image().has_recorded(id, start)
    };
    let records = starts.iter().filter(is_new).map(|start| {
        let replica = (start.partition, i64::from(id));
        TopicHistory::record(start.topic, TopicHistoryField::Shortened((replica, start.offset)))
    });
    let records = records.collect();
    cx.apply(records);
}

/// Forgets a tenth at a time, so that few deletions have to sort.
fn forget_oldest_deletions(image: &Image) -> Vec<MetadataRecord> {
    let history = &image.tables().topic_history;
    if history.count() < DELETED_TOPICS_MAX || history.count() < DELETED_TOPICS_MAX + image.topics().count() {
        return Vec::new();
    }
    let mut deleted: Vec<_> = history.iter().filter_map(|(id, row)| Some((row.deleted_at?, *id))).collect();
    deleted.sort_unstable();
    deleted.into_iter().take(DELETED_TOPICS_MAX / 10).flat_map(|(_, id)| history.delete(id)).collect()
}
