//! Chooses the share-partitions that a round copies, and those that a cutover clamps.

use super::read::GroupOffsets;
use super::{GroupSync, Round, Writes, offsets_partitions, shard};
use crate::broker::procedures::mirrored_shares::{Position, write_positions};
use crate::broker::{MirrorInput, to_mirrors};
use crate::mirror::Cx;
use crate::mirror::task::Plan;
use kq_base::collections::CollectMap;
use kq_base::record::crc::crc32c;
use kq_base::types::{ErrorCode, Offset, Partition};
use kq_config::excerpt;
use kq_group::partition_of;
use kq_group::share::{MirrorWrite, ShareGroup, TopicPartition};
use kq_meta::mirror::{MirroredTopic, State};
use kq_share::SharePartitionKey;
use kq_share::state::{clip, to_text};
use std::collections::{BTreeMap, BTreeSet};

type Positions = BTreeMap<TopicPartition, Position>;

impl Writes {
    pub(super) fn alter(&mut self, cx: &mut Cx<'_, '_>, group: &str, write: MirrorWrite, positions: Positions) {
        if positions.is_empty() {
            return;
        }
        let token = self.token;
        let name = group.to_owned();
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
        let GroupOffsets { group, offsets, states, .. } = found;
        let Some(shard) = shard(cx, partition_of(&group, offsets_partitions(cx).max(1))) else { return };
        let local = shard.share_group(&group);
        // The id belongs to a group of another type, or to members of this cluster.
        let is_forced = round.ends_switch(plan);
        if local.map_or(shard.has_group(&group), |local| local.size() > 0 && !is_forced) {
            return;
        }
        let mut starts: BTreeMap<_, _> =
            offsets.into_iter().map(|(name, index, offset, _)| ((name, index), offset)).collect_map();
        if let Some(states) = &states {
            // A partition without state was added to a topic that the group reads, and begins at its first record.
            let names: BTreeSet<String> = starts.keys().map(|(name, _)| name.clone()).collect();
            for topic in names.iter().filter_map(|name| cx.image().topic(name)) {
                for key in (0..topic.partitions.len() as Partition).map(|index| (topic.name.clone(), index)) {
                    let start = states.get(&key).map_or(0, |state| state.start_offset);
                    starts.insert(key, start);
                }
            }
        }
        let mut positions = Positions::new();
        let mut is_copied = false;
        for (place, offset) in starts {
            let Some(topic) = plan.topics.get(&place.0).filter(|topic| plan.copies(topic)) else { continue };
            // A source shows no start offset for an empty partition, whose first records the reset policy would skip.
            let Some(end) = self.copied_end(topic, place.1).filter(|end| offset >= 0 || *end == 0) else { continue };
            let state = states.as_ref().and_then(|states| states.get(&place));
            let batches = state.map(|state| clip(&state.batches, end)).unwrap_or_default();
            let key = SharePartitionKey { group: group.as_str().into(), topic_id: topic.id, partition: place.1 };
            let checksum = crc32c(to_text(&batches, usize::MAX).as_bytes());
            let position =
                Position { batches, is_forced, ..position(local, (topic.id, place.1), offset.clamp(0, end)) };
            if position.mirrored != Some(position.wanted)
                || (state.is_some() && self.checksums.get(&key) != Some(&checksum))
            {
                self.checksums.remove(&key);
                positions.insert((topic.id, place.1), position);
            }
            round.checksums.insert(key, checksum);
            is_copied = true;
        }
        if !is_copied {
            return;
        }
        let write = MirrorWrite::Copy { epoch: local.map(ShareGroup::epoch) };
        round.writes.alter(cx, &group, write, positions);
        round.groups.insert(group.clone());
        self.seen.insert(group);
    }
}

/// A truncation clamps every share-partition, and a stop those that the mirror has written.
pub(super) fn to_clamp<'t>(group: &ShareGroup, topics: impl Iterator<Item = &'t MirroredTopic>) -> Positions {
    let mut positions = Positions::new();
    for topic in topics {
        for (&index, &end) in &topic.ends {
            let is_forced = topic.state == State::Truncating;
            let position = Position { is_forced, ..position(Some(group), (topic.id, index), end) };
            if position.is_initialized && (is_forced || position.mirrored.is_some()) {
                positions.insert((topic.id, index), position);
            }
        }
    }
    positions
}

fn position(group: Option<&ShareGroup>, key: TopicPartition, wanted: Offset) -> Position {
    let is_initialized = group.is_some_and(|group| group.is_initialized(key.0, key.1));
    Position {
        wanted,
        is_initialized,
        mirrored: group.and_then(|group| group.mirrored_offset(key)),
        ..Position::default()
    }
}
