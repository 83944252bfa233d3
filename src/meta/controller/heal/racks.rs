//! Remembers the partitions that a replacement has left on fewer racks, so that they can be spread again. An operator's
//! own assignment is left alone.

use crate::meta::healing::{HealingMoveField, HealingMoves};
use crate::meta::healing_move::HealingMove;
use crate::meta::rows::TableRow;
use crate::meta::{Controller, MetadataRecord, PartitionImage};
use crate::types::{NodeId, Partition, TopicId};
use std::collections::BTreeSet;

impl Controller {
    /// The record of a partition's spread, if this move is the first to narrow it.
    pub(super) fn record_spread(
        &self,
        topic: TopicId,
        index: Partition,
        planned: HealingMove,
    ) -> Option<MetadataRecord> {
        let replicas = &self.state.partition(topic, index)?.replicas;
        let before = self.count_racks(replicas.iter().copied());
        let after = self.count_racks(replicas.iter().map(|id| if *id == planned.from { planned.to } else { *id }));
        (after < before && self.former_spread(topic, index).is_none()).then(|| row(topic, index, Some(before)))
    }

    /// Forgets the partitions that are spread again, gone or reassigned by an operator, or with `all` every one.
    pub(super) fn review_spreads(&mut self, all: bool) {
        let mut records = Vec::new();
        for (topic, recorded) in self.state.tables().healing_moves.iter() {
            for (index, racks) in &recorded.racks {
                let is_narrow = |partition: &PartitionImage| match partition.is_moving() {
                    true => self.state.healing_move(*topic, *index).is_some(),
                    false => {
                        self.count_racks(partition.replicas.iter().copied())
                            < (*racks).min(partition.replicas.len() as i32)
                    }
                };
                if all || !self.state.partition(*topic, *index).is_some_and(is_narrow) {
                    records.push(row(*topic, *index, None));
                }
            }
        }
        self.apply(records);
    }

    pub(super) fn has_narrowed_partitions(&self) -> bool {
        self.state.tables().healing_moves.iter().any(|(_, recorded)| !recorded.racks.is_empty())
    }

    /// The last replica of a narrowed partition that shares its rack with another.
    pub(super) fn crowded_replica(
        &self,
        topic: TopicId,
        index: Partition,
        partition: &PartitionImage,
    ) -> Option<NodeId> {
        self.former_spread(topic, index)
            .filter(|racks| self.count_racks(partition.replicas.iter().copied()) < *racks)?;
        let is_shared =
            |id: &NodeId| partition.replicas.iter().any(|other| other != id && self.rack(*other) == self.rack(*id));
        partition.replicas.iter().copied().rfind(is_shared).filter(|_| !partition.is_moving())
    }

    fn former_spread(&self, topic: TopicId, index: Partition) -> Option<i32> {
        self.state.tables().healing_moves.get(&topic)?.racks.get(&index).copied()
    }

    fn rack(&self, id: NodeId) -> Option<&str> {
        self.state.broker(id)?.rack.as_deref()
    }

    fn count_racks(&self, replicas: impl Iterator<Item = NodeId>) -> i32 {
        replicas.filter_map(|id| self.rack(id)).collect::<BTreeSet<_>>().len() as i32
    }
}

fn row(topic: TopicId, index: Partition, racks: Option<i32>) -> MetadataRecord {
    HealingMoves::record(topic, HealingMoveField::Racks((index, racks)))
}
