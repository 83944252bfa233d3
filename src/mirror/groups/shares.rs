//! Chooses the share-partitions that a round copies, and those that a cutover clamps.

use super::read::GroupOffsets;
use super::{GroupSync, Round, Writes, offsets_partitions, shard};
use crate::api::alter_share_group_offsets::mirrored::{Position, write_positions};
use crate::broker::{MirrorInput, to_mirrors};
use crate::config::excerpt;
use crate::error::ErrorCode;
use crate::group::partition_of;
use crate::group::share::{MirrorWrite, ShareGroup, TopicPartition};
use crate::meta::mirror::{MirroredTopic, State};
use crate::mirror::Cx;
use crate::mirror::task::Plan;
use crate::types::Offset;
use std::collections::BTreeMap;

type Positions = BTreeMap<TopicPartition, Position>;

impl Writes {
    pub(super) fn alter(&mut self, cx: &mut Cx<'_, '_>, group: &str, write: MirrorWrite, positions: Positions) {
        if positions.is_empty() {
            return;
        }
        let (token, name) = (self.token, group.to_owned());
        let then = to_mirrors(move |result: Result<(), ErrorCode>| {
            let explain = |code| format!("this cluster refuses share group {} with {code}", excerpt(&name));
            MirrorInput::OffsetsWritten { token, result: result.map_err(explain) }
        });
        self.pending += 1;
        write_positions(&mut cx.base, group.into(), write, positions, then);
    }
}

impl GroupSync {
    pub(super) fn copy_share_group(
        &mut self,
        cx: &mut Cx<'_, '_>,
        plan: &Plan,
        round: &mut Round,
        found: GroupOffsets,
    ) {
        let GroupOffsets { group, offsets, .. } = found;
        let Some(shard) = shard(cx, partition_of(&group, offsets_partitions(cx).max(1))) else { return };
        let local = shard.share_group(&group);
        // The id belongs to a group of another type, or to members of this cluster.
        if local.map_or(shard.has_group(&group), |local| local.size() > 0) {
            return;
        }
        let mut positions = Positions::new();
        for (name, index, offset, _) in offsets {
            let Some(topic) = plan.topics.get(&name).filter(|topic| plan.copies(topic)) else { continue };
            // A source shows no start offset for an empty partition, whose first records the reset policy would skip.
            let Some(end) = self.copied_end(topic, index).filter(|end| offset >= 0 || *end == 0) else { continue };
            positions.insert((topic.id, index), position(local, (topic.id, index), offset.clamp(0, end)));
        }
        if positions.is_empty() {
            return;
        }
        positions.retain(|_, position| position.mirrored != Some(position.wanted));
        let write = MirrorWrite::Copy { epoch: local.map(ShareGroup::epoch) };
        round.writes.alter(cx, &group, write, positions);
        round.groups.insert(group.clone());
        self.seen.insert(group);
    }
}

/// A truncation clamps every share-partition. A stop clamps only those that the mirror has set beyond the end, so that
/// a failover seldom waits for the share coordinator.
pub(super) fn to_clamp<'t>(group: &ShareGroup, topics: impl Iterator<Item = &'t MirroredTopic>) -> Positions {
    let mut positions = Positions::new();
    for topic in topics {
        for (&index, &end) in &topic.ends {
            let position = position(Some(group), (topic.id, index), end);
            if position.is_initialized && (topic.state == State::Truncating || position.mirrored > Some(end)) {
                positions.insert((topic.id, index), position);
            }
        }
    }
    positions
}

fn position(group: Option<&ShareGroup>, key: TopicPartition, wanted: Offset) -> Position {
    let is_initialized = group.is_some_and(|group| group.is_initialized(key.0, key.1));
    Position { wanted, is_initialized, mirrored: group.and_then(|group| group.mirrored_offset(key)) }
}
