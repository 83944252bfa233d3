//! Remembers the partitions that a replacement has left on fewer racks, so that they can be spread again. An operator's
//! own assignment is left alone.

use crate::controller::ControllerContext;
use crate::healing::{HealingMoveField, HealingMoves};
use crate::healing_move::HealingMove;
use crate::rows::TableRow;
use crate::{MetadataRecord, PartitionImage};
use kq_base::types::{NodeId, Partition, TopicId};
use std::collections::BTreeSet;

/// The record of a partition's spread, if this move is the first to narrow it.
pub(super) fn record_spread(
    cx: &ControllerContext,
    topic: TopicId,
    index: Partition,
    planned: HealingMove,
) -> Option<MetadataRecord> {
    let replicas = &cx.image().partition(topic, index)?.replicas;
    let before = count_racks(cx, replicas.iter().copied());
    let after = count_racks(cx, replicas.iter().map(|id| if *id == planned.from { planned.to } else { *id }));
    (after < before && former_spread(cx, topic, index).is_none()).then(|| row(topic, index, Some(before)))
}

/// Forgets the partitions that are spread again, gone or reassigned by an operator, or with `all` every one.
pub(super) fn review_spreads(cx: &mut ControllerContext, all: bool) {
    let mut records = Vec::new();
    for (topic, recorded) in cx.image().tables().healing_moves.iter() {
        for (index, racks) in &recorded.racks {
            let is_narrow = |partition: &PartitionImage| match partition.is_moving() {
                true => cx.image().healing_move(*topic, *index).is_some(),
                false => {
                    count_racks(cx, partition.replicas.iter().copied()) < (*racks).min(partition.replicas.len() as i32)
                }
            };
            if all || !cx.image().partition(*topic, *index).is_some_and(is_narrow) {
                records.push(row(*topic, *index, None));
            }
        }
    }
    cx.apply(records);
}

pub(super) fn has_narrowed_partitions(cx: &ControllerContext) -> bool {
    cx.image().tables().healing_moves.iter().any(|(_, recorded)| !recorded.racks.is_empty())
}

/// The last replica of a narrowed partition that shares its rack with another.
pub(super) fn crowded_replica(
    cx: &ControllerContext,
    topic: TopicId,
    index: Partition,
    partition: &PartitionImage,
) -> Option<NodeId> {
    former_spread(cx, topic, index).filter(|racks| count_racks(cx, partition.replicas.iter().copied()) < *racks)?;
    let is_shared =
        |id: &NodeId| partition.replicas.iter().any(|other| other != id && rack(cx, *other) == rack(cx, *id));
    partition.replicas.iter().copied().rfind(is_shared).filter(|_| !partition.is_moving())
}

fn former_spread(cx: &ControllerContext, topic: TopicId, index: Partition) -> Option<i32> {
    cx.image().tables().healing_moves.get(&topic)?.racks.get(&index).copied()
}

/// `None` for a broker that is not registered. Those without a rack share one.
fn rack(cx: &ControllerContext, id: NodeId) -> Option<Option<&str>> {
    cx.image().broker(id).map(|broker| broker.rack.as_deref())
}

fn count_racks(cx: &ControllerContext, replicas: impl Iterator<Item = NodeId>) -> i32 {
    replicas.filter_map(|id| rack(cx, id)).collect::<BTreeSet<_>>().len() as i32
}

fn row(topic: TopicId, index: Partition, racks: Option<i32>) -> MetadataRecord {
    HealingMoves::record(topic, HealingMoveField::Racks((index, racks)))
}
