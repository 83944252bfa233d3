//! Checks that the bucket still has the records that a restore point describes.
//!
//! A failback truncates a partition and gives its offsets to other records, which have a new range of leader epochs. A
//! point stores its epochs, so the manifest shows where those records begin, as in KIP-101. A point that reaches beyond
//! that is invalid as a whole: a job's input offsets would not match its truncated output.

use super::stored::{self, Contents, Found};
use crate::broker::backup::REQUESTS_MAX;
use kq_base::types::{
    Epoch, Millis, Offset, PROMOTED_EPOCH, Partition, TopicId, Uuid, changes_producers, next_epoch_range,
};
use kq_meta::Image;
use kq_remote::format::confirmed;
use kq_remote::{Store, StoreErrorKind, StoreResult, join_all, load_manifest};
use kq_share::state::from_text;
use std::collections::{BTreeMap, BTreeSet};

/// The leader epochs of the partitions that have left their first range.
pub(super) type Epochs = BTreeMap<(TopicId, Partition), Epoch>;

/// The leader epochs and their start offsets in the manifests of such partitions.
type Histories = BTreeMap<(TopicId, Partition), Vec<(Epoch, Offset)>>;

pub(super) fn epochs_of(image: &Image) -> Epochs {
    let mut epochs = Epochs::new();
    for topic in image.topics() {
        let promoted = (0..).zip(&topic.partitions).filter(|(_, known)| known.leader_epoch >= PROMOTED_EPOCH);
        epochs.extend(promoted.map(|(index, known)| ((topic.id, index), known.leader_epoch)));
    }
    epochs
}

/// Changes whenever a mirror has truncated or promoted a topic.
pub(super) fn sum_of_epoch_ranges(image: &Image) -> i64 {
    let rows = image.tables().mirrored_topics.iter();
    let partitions = rows.filter_map(|(_, row)| image.partition(row.id, 0));
    partitions.map(|known| i64::from(next_epoch_range(known.leader_epoch) - PROMOTED_EPOCH)).sum()
}

/// Like [`stored::newest`], without the points that a truncation of one of the `topics` has invalidated.
pub(crate) async fn newest_valid(
    store: Store,
    backup: Uuid,
    last: i64,
    until: Option<Millis>,
    topics: Vec<TopicId>,
) -> StoreResult<Found> {
    let mut found = stored::newest(store.clone(), backup, last, until).await?;
    let Some(newest) = &found.point else { return Ok(found) };
    let newest_at = newest.taken_at;
    let histories = read_histories(&store, &newest.contents, topics.into_iter().collect()).await?;
    if histories.is_empty() {
        return Ok(found);
    }

    while let Some(point) = &found.point {
        let cause = match stored::read_epochs(&store, backup, point.number).await {
            Ok(Some(epochs)) if is_truncated(&point.contents, &epochs, &histories) => {
                "a fail-back has truncated records of the last restore point".to_owned()
            }
            Ok(_) => break,
            Err(error) if error.is_lost_object() => error.message,
            Err(error) => return Err(error),
        };
        let before = point.number - 1;
        let earlier = stored::newest(store.clone(), backup, before, until).await?;
        let effect = match &earlier.point {
            Some(used) => format!("return to a point that is {} s older", (newest_at - used.taken_at).max(0) / 1000),
            None => "begin at the first record".to_owned(),
        };
        found.warning = Some(format!("{cause}, so groups {effect}"));
        found.damaged.extend(earlier.damaged);
        found.point = earlier.point;
    }
    Ok(found)
}

async fn read_histories(store: &Store, point: &Contents, topics: BTreeSet<TopicId>) -> StoreResult<Histories> {
    let partitions: Vec<_> = point.cuts.keys().filter(|(topic, _)| topics.contains(topic)).copied().collect();
    let reads = partitions.iter().map(|(topic, index)| read_history(store, *topic, *index)).collect();
    let results = join_all(reads, REQUESTS_MAX).await;

    let mut histories = Histories::new();
    for (partition, result) in partitions.into_iter().zip(results) {
        histories.extend(result?.map(|history| (partition, history)));
    }
    Ok(histories)
}

async fn read_history(store: &Store, topic: TopicId, index: Partition) -> StoreResult<Option<Vec<(Epoch, Offset)>>> {
    match confirmed(async || load_manifest(store, topic, index).await).await {
        Ok(Some((mut manifest, _))) if manifest.leader_epoch >= PROMOTED_EPOCH && !manifest.segments.is_empty() => {
            // The last leader may not have uploaded a record yet.
            manifest.epochs.push((manifest.leader_epoch, manifest.end));
            Ok(Some(manifest.epochs))
        }
        // The topic's plan reports a manifest that cannot be decoded.
        Err(error) if error.kind != StoreErrorKind::Damaged => Err(error),
        _ => Ok(None),
    }
}

/// Whether the point includes an offset that belongs to a later range of leader epochs now.
fn is_truncated(point: &Contents, epochs: &Epochs, histories: &Histories) -> bool {
    // The cut of a read-only partition has no end.
    let logs = point.cuts.iter().filter_map(|(key, cut)| Some((*key, cut.end.min(point.uploaded.get(key)?.end))));
    // During a truncation, the groups may still be ahead of the log.
    let groups = point.committed.iter().map(|one| ((one.topic_id, one.partition), one.offset));
    let share_groups = point.share.iter().map(|one| {
        let ends = from_text(&one.metadata).into_iter().flatten().map(|batch| batch.last_offset + 1);
        ((one.topic_id, one.partition), ends.fold(one.offset, Offset::max))
    });
    logs.chain(groups).chain(share_groups).any(|(key, end)| {
        let then = epochs.get(&key).copied().unwrap_or(0);
        histories.get(&key).into_iter().flatten().any(|(epoch, start)| *start < end && changes_producers(then, *epoch))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::backup::offsets::GroupOffset;
    use kq_base::record::transactions::Cut;

    /// Checks a point of this leader epoch against a partition that a failback has truncated to offset 100.
    fn is_valid(epoch: Epoch, cut: Offset, uploaded: Offset, offset: Offset) -> bool {
        let key = (Uuid::ZERO, 0);
        let group = GroupOffset { group: "g".into(), topic_id: key.0, partition: 0, offset, metadata: String::new() };
        let point = Contents {
            committed: vec![group],
            share: Vec::new(),
            cuts: [(key, Cut::at(cut))].into(),
            uploaded: [(key, 0..uploaded)].into(),
        };
        let histories = Histories::from([(key, vec![(0, 0), (3, 40), (PROMOTED_EPOCH + 1, 100)])]);
        !is_truncated(&point, &Epochs::from([(key, epoch)]), &histories)
    }

    #[test]
    fn a_truncation_invalidates_the_earlier_points_that_reach_beyond_it() {
        assert!(is_valid(0, 100, 150, 100));
        assert!(!is_valid(0, 101, 150, 0));
        assert!(is_valid(0, Offset::MAX, 100, 100));
        assert!(!is_valid(0, Offset::MAX, 150, 0));
        assert!(!is_valid(0, Offset::MAX, 100, 150));
        assert!(is_valid(PROMOTED_EPOCH, 180, 180, 150));
    }
}
