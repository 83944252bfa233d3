//! Selects the offsets to delete, and predicts the result for a dry run.

use crate::admin::groups::select::{TopicSelection, filter_selected};
use crate::admin::groups::{GroupDescription, OffsetKind};
use crate::connection::{Kafka, TopicPartition};
use kq_base::collections::CollectSet;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use std::collections::BTreeSet;

/// Returns the partitions whose offsets are to be deleted, out of those for which the group has `stored` some.
///
/// # Errors
/// If a selected topic has no offsets, or single partitions of a share group are selected.
pub fn partitions_to_delete(
    group: &str,
    kind: OffsetKind,
    topics: &[TopicSelection],
    stored: BTreeSet<TopicPartition>,
) -> Result<Vec<TopicPartition>, Failure> {
    if kind == OffsetKind::ShareStart && topics.iter().any(|selected| !selected.partitions.is_empty()) {
        return Err(Failure::usage(format!("{group} is a share group, whose offsets are deleted by topic"))
            .hint("leave out the partitions, or reset them with `kq group seek`"));
    }
    // Explicitly listed partitions are always included. A whole topic selects only its partitions with a committed
    // offset.
    let mut partitions: BTreeSet<TopicPartition> =
        filter_selected(topics, stored.into_iter()).into_iter().collect_set();
    for selected in topics {
        partitions.extend(selected.partitions.iter().map(|partition| (selected.topic.clone(), *partition)));
        if !partitions.iter().any(|topic_partition| topic_partition.0 == selected.topic) {
            let what = format!("group {group} has no {} for topic {}", kind.plural(), selected.topic);
            let hint = format!("run `kq group describe` to see the {}", kind.plural());
            return Err(Failure::new("NO_OFFSET", what).hint(hint));
        }
    }
    Ok(partitions.into_iter().collect())
}

/// Returns the error that the coordinator would report for this partition, based on the cached metadata.
pub fn predict_error(kafka: &Kafka, group: &GroupDescription, partition: &TopicPartition) -> Option<ErrorCode> {
    if group.is_share() && !group.is_inactive() {
        return Some(ErrorCode::NonEmptyGroup);
    }
    let topic = &partition.0;
    let exists = kafka.partition(partition).is_some();
    let is_read = group.members.iter().any(|m| m.subscribed.contains(topic) || m.assigned.contains_key(topic));
    match exists {
        false => Some(ErrorCode::UnknownTopicOrPartition),
        true => is_read.then_some(ErrorCode::GroupSubscribedToTopic),
    }
}
